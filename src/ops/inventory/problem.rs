//! An inventory error or warning, shown with its source line and carets under the offending text.

use std::fmt;
use std::ops::Range;

use super::secrets::is_secret;
use super::spans::{self, PathPart, line_and_column, line_start};
use zkctl_proto::text::raw_byte;

/// Characters of a source line that are shown on each side of the position.
const CONTEXT_CHARS_MAX: usize = 120;
/// Characters of a message, which may quote a value of any length.
const MESSAGE_CHARS_MAX: usize = 400;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InventoryProblem {
    /// The file as the user named it.
    pub file: String,
    /// Line and column, counted from 1, where they are known.
    pub place: Option<(usize, usize)>,
    pub message: String,
    /// A suggested fix.
    pub help: Option<String>,
    snippet: Option<Snippet>,
}

/// The value of an inventory that a problem is about.
pub(crate) struct Subject {
    /// The position in `nodes`, unless all nodes share the value.
    pub(crate) node: Option<usize>,
    /// The keys that lead to the value, from the node or from the top level.
    pub(crate) keys: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Snippet {
    /// Where the problem begins in the text, in bytes.
    offset: usize,
    line: String,
    before: String,
    width: usize,
}

impl InventoryProblem {
    pub(super) fn new(
        file: &str,
        text: &str,
        span: Option<Range<usize>>,
        message: String,
        help: Option<String>,
    ) -> InventoryProblem {
        let shown = |text: String| shortened(&text, MESSAGE_CHARS_MAX);
        InventoryProblem {
            file: file.into(),
            place: span.as_ref().map(|span| line_and_column(text, span.start)),
            message: shown(message),
            help: help.map(shown),
            snippet: span.map(|span| Snippet::of(text, span)),
        }
    }

    /// `text` is the inventory that has this problem.
    pub(crate) fn subject(&self, text: &str) -> Subject {
        let found = spans::parse(text).ok().flatten().zip(self.snippet.as_ref());
        let path = found.map(|(tree, snippet)| tree.path_to(snippet.offset)).unwrap_or_default();
        let mut subject = Subject { node: None, keys: Vec::new() };
        for step in path {
            match step {
                PathPart::Index(node) => subject = Subject { node: Some(node), keys: Vec::new() },
                PathPart::Key(key) => subject.keys.push(key),
            }
        }
        subject
    }
}

impl Snippet {
    fn of(text: &str, span: Range<usize>) -> Snippet {
        let (offset, start) = (span.start, line_start(text, span.start));
        let whole = text[start..].lines().next().unwrap_or("");
        // A secret may stand on the line below its key.
        let above = text[..start].trim_end();
        let above = &above[line_start(above, above.len())..];
        let is_below =
            secret_in(above).is_some_and(|at| above[at..].trim_matches([' ', '|', '>', '-']).is_empty());
        let secret = if is_below { Some(0) } else { secret_in(whole) };
        let line = secret.map_or_else(|| whole.to_owned(), |at| format!("{} (hidden)", &whole[..at]));
        let (at, width) = match (secret, span.start - start) {
            (Some(secret), at) if at >= secret => (secret + 1, "(hidden)".len()),
            (_, at) => (at.min(whole.len()), text[span].lines().next().unwrap_or("").chars().count()),
        };
        let from = line[..at].char_indices().rev().nth(CONTEXT_CHARS_MAX).map_or(0, |(from, _)| from);
        let (head, tail) =
            (shortened(&line[from..at], CONTEXT_CHARS_MAX + 1), shortened(&line[at..], CONTEXT_CHARS_MAX));
        let before = head.chars().map(|c| if c == '\t' { '\t' } else { ' ' }).collect();
        Snippet { offset, width: width.min(tail.chars().count()).max(1), line: head + &tail, before }
    }
}

/// The offset after the first key of a line whose value is a secret, and after its colon. The line may not be YAML.
fn secret_in(line: &str) -> Option<usize> {
    let mut start = 0;
    line.match_indices([':', '=', '\u{ff1a}']).find_map(|(at, colon)| {
        let key = line[start..at].trim_end().rsplit([' ', ',', '{', '/']).next().unwrap_or("");
        let key = key.trim_matches(['"', '\'']);
        start = at + colon.len();
        (is_secret(key) || key == "reconfig_auth").then_some(start)
    })
}

/// The first `most` characters of `text`, without any that a terminal would act on.
fn shortened(text: &str, most: usize) -> String {
    let printable =
        |c: char| if c != '\t' && c.is_control() || raw_byte(c).is_some() { '\u{fffd}' } else { c };
    text.chars().take(most).map(printable).chain(text.chars().nth(most).map(|_| '…')).collect()
}

impl fmt::Display for InventoryProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file)?;
        if let Some((line, column)) = self.place {
            write!(f, ":{line}:{column}")?;
        }
        write!(f, ": {}", self.message)?;
        if let (Some(snippet), Some((line, _))) = (&self.snippet, self.place) {
            let number = line.to_string();
            let margin = " ".repeat(number.len());
            write!(f, "\n {number} | {}", snippet.line)?;
            write!(f, "\n {margin} | {}{}", snippet.before, "^".repeat(snippet.width))?;
        }
        if let Some(help) = &self.help {
            write!(f, "\n   = {help}")?;
        }
        Ok(())
    }
}
