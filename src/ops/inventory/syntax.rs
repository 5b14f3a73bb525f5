//! Finds the cause of a YAML error. The parser says what it was scanning, and often stops on a later line.

use super::limits::Excess;
use super::spans::line_start;
use super::yaml::{Fault, YamlError};

const QUOTE: &str = "put the whole value in single quotes";
const INDENT: &str = "indent all keys of a mapping equally, and do the same for all dashes of a list";

/// An error's position, cause and fix.
pub(super) struct Cause {
    pub(super) at: Option<usize>,
    pub(super) message: String,
    pub(super) help: &'static str,
}

impl From<Excess> for Cause {
    fn from(excess: Excess) -> Cause {
        Cause { at: None, message: excess.message(), help: "check that it is the right file" }
    }
}

fn cause(at: usize, message: impl Into<String>, help: &'static str) -> Cause {
    Cause { at: Some(at), message: message.into(), help }
}

pub(super) fn explain(text: &str, error: &YamlError) -> Cause {
    let at = error.at.unwrap_or(0);
    match error.fault {
        Fault::Excess(excess) => excess.into(),
        Fault::Tag => cause(
            at,
            "a value that starts with `!` is a YAML tag, which inventories do not support",
            "put the whole value in single quotes; a secret can also be `file:PATH`, `env:NAME` or `cmd:COMMAND`",
        ),
        Fault::DuplicateKey => {
            cause(at, "this mapping has a key twice", "write the key once, and merge its values")
        }
        Fault::SecondDocument => {
            cause(at, "`---` starts a second YAML document", "remove the line, or use one file per ensemble")
        }
        Fault::Syntax => of_line(text, at, &error.message)
            .or_else(|| of_value(text, at, &error.message))
            .unwrap_or_else(|| of_structure(text, at, &error.message)),
    }
}

fn line_at(text: &str, at: usize) -> &str {
    text[line_start(text, at)..].lines().next().unwrap_or("")
}

/// Where the construct began that the parser was reading, which its message names last.
fn context(text: &str, message: &str) -> Option<usize> {
    let (line, column) = message.rsplit_once(" at line ")?.1.split_once(" column ")?;
    let (line, column) = (line.parse::<usize>().ok()?, column.parse::<usize>().ok()?);
    let start: usize = text.split_inclusive('\n').take(line.checked_sub(1)?).map(str::len).sum();
    Some(start + text[start..].char_indices().nth(column.checked_sub(1)?)?.0)
}

/// Causes that show in the line of the error.
fn of_line(text: &str, at: usize, message: &str) -> Option<Cause> {
    let (start, line) = (line_start(text, at), line_at(text, at));
    if let Some(marker) = text.find("<<<<<<< ").filter(|marker| line_start(text, *marker) == *marker) {
        return Some(cause(
            marker,
            "this marks a merge conflict",
            "resolve the conflict, and remove its markers",
        ));
    }
    let indent = &line[..line.len() - line.trim_start_matches([' ', '\t', '-']).len()];
    let tab = indent.find('\t').map(|tab| start + tab);
    if tab.is_some() || message.contains("found a tab character") {
        return Some(cause(tab.unwrap_or(at), "YAML does not allow a tab here", "indent with spaces"));
    }
    if line.trim_start().starts_with("```") {
        return Some(cause(start, "this is a Markdown code fence, not YAML", "remove the line"));
    }
    if let Some(open) = line.find("{{").or(line.find("{%")) {
        let help = "fill in the template first; if the braces belong to a value, quote the value";
        return Some(cause(start + open, "this is the placeholder of a template", help));
    }
    let is_address = |open: &usize| {
        let inside = line[open + 1..].split(']').next().unwrap_or("");
        inside.split('%').next().is_some_and(|address| address.parse::<std::net::Ipv6Addr>().is_ok())
    };
    let open = line.match_indices('[').map(|(open, _)| open).take(8).find(is_address)?;
    let is_quoted = line[..open].matches(['"', '\'']).count() % 2 == 1;
    (!is_quoted).then(|| cause(start + open, "an IPv6 address in brackets needs quotes", QUOTE))
}

/// Values that need quotes, or other quotes.
fn of_value(text: &str, at: usize, message: &str) -> Option<Cause> {
    let begun = context(text, message).unwrap_or(at);
    let says = |part: &str| message.contains(part);
    let needs_quotes =
        |at: usize, first: char| cause(at, format!("a value that starts with `{first}` needs quotes"), QUOTE);
    if says("unknown anchor") {
        let help = "put the whole value in single quotes; if it is an alias, define its `&anchor` above it";
        return Some(Cause { help, ..needs_quotes(at, '*') });
    }
    if says("while parsing a quoted scalar") {
        let help = "double the backslash, or use single quotes";
        return Some(cause(
            at,
            "a backslash in double quotes starts an escape, and this escape is not valid",
            help,
        ));
    }
    if says("while scanning a quoted scalar") {
        return Some(cause(begun, "this quote is never closed", "add the closing quote"));
    }
    let scanned = ["an alias", "an anchor", "a tag", "a block scalar", "a directive", "the next token"];
    let is_indicator = |c: &char| "*&!|>%@`".contains(*c);
    let first = text[begun..].chars().next().filter(is_indicator);
    if let Some(first) = first.filter(|_| scanned.into_iter().any(says) || says("tag handle")) {
        return Some(needs_quotes(begun, first));
    }
    let before = text[line_start(text, at)..at].trim_end();
    let first = text[at..].chars().next().filter(|c| "-?,]}".contains(*c));
    if let Some(first) = first.filter(|_| before.ends_with(':')) {
        return Some(needs_quotes(at, first));
    }
    let is_colon = says("while parsing a flow") && before.ends_with(':') && text[at..].starts_with(':');
    if is_colon || says("found unexpected ':'") {
        return Some(cause(
            at,
            "in braces or brackets, a value that starts or ends with `:` needs quotes",
            QUOTE,
        ));
    }
    if says("did not find expected") && before.ends_with(['"', '\'']) {
        let help = "close each quote where its value ends; inside single quotes, write a single quote twice";
        return Some(cause(at, "text follows a closing quote", help));
    }
    let is_inline = says("while parsing a flow") && text[at..].starts_with(['{', '[']);
    let is_inside = is_inline && !before.trim().is_empty() && !before.ends_with(['}', ']']);
    let follows = says("did not find expected key") && before.ends_with(['}', ']']);
    (is_inside || follows).then(|| cause(at, "a value with brackets or braces needs quotes here", QUOTE))
}

/// Missing punctuation, and indentation.
fn of_structure(text: &str, at: usize, message: &str) -> Cause {
    let begun = context(text, message).unwrap_or(at);
    let says = |part: &str| message.contains(part);
    let no_key = |at| cause(at, "this line is not `key: value`", "write a colon and a space after the key");
    if says("could not find expected ':'") {
        return no_key(begun);
    }
    if says("mapping values are not allowed") {
        let start = line_start(text, at);
        if text[start..at].contains(": ") {
            return cause(at, "a value that contains `: ` or ends in `:` needs quotes", QUOTE);
        }
        // The line was taken to continue the text of the one above.
        let above = text[..start].trim_end();
        let line = line_at(above, above.len());
        if line.trim_start().strip_prefix('-').is_some_and(|rest| rest.starts_with(char::is_alphabetic)) {
            let dash = above.len() - line.trim_start().len();
            return cause(dash, "the dash of a list item needs a space after it", "write `- key: value`");
        }
        if !line.trim().is_empty() && !line.contains(": ") && !line.ends_with(':') && !line.contains('#') {
            return no_key(above.len() - line.trim_start().len());
        }
    }
    if says("while parsing a flow") {
        let help = "separate the items with commas, and close each bracket and brace";
        let open = text[begun..].chars().next().filter(|c| "[{".contains(*c));
        return match open {
            Some(open) => {
                cause(begun, format!("this `{open}` is not closed, or a comma is missing in it"), help)
            }
            None => cause(at, "a value or a closing bracket is missing here", help),
        };
    }
    if says("expected a string") {
        return cause(at, "a key is expected here, not a list or mapping", "if it is text, put it in quotes");
    }
    if says("not allowed in this context") || says("while parsing a block") || says("<document start>") {
        let line = line_at(text, at);
        let first = line_start(text, at) + line.len() - line.trim_start().len();
        return cause(first, "this line is not indented like the other lines of its block", INDENT);
    }
    cause(at, "this is not valid YAML", "check the quotes, brackets and indentation here")
}
