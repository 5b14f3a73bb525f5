//! Traverses a YAML value while tracking its path, so that each problem gets a source position.

use std::cell::RefCell;
use std::ops::{Range, RangeInclusive};

use super::earlier::Rereading;
use super::limits::PROBLEMS_MAX;
use super::problem::InventoryProblem;
use super::spans::{PathPart, Tree};
use super::yaml::{MERGE_KEY, Value};
use crate::base::finding::{Finding, Severity};
use zkctl_proto::config::nearest;

/// The inventory being read, and what has been found so far.
pub(super) struct Document<'a> {
    pub(super) text: &'a str,
    pub(super) tree: Option<Tree>,
    pub(super) problems: Findings,
    pub(super) warnings: Findings,
    pub(super) rereadings: RefCell<Vec<Rereading>>,
}

impl Document<'_> {
    pub(super) fn note(&self, rereading: Rereading) {
        self.rereadings.borrow_mut().push(rereading);
    }
}

/// A finding with its position in the text.
#[derive(PartialEq, Eq)]
struct Located {
    span: Option<Range<usize>>,
    finding: Finding,
}

/// Errors or warnings, each once: a problem with a shared setting is found for every node.
pub(super) struct Findings {
    severity: Severity,
    all: RefCell<Vec<Located>>,
}

impl Findings {
    pub(super) fn new(severity: Severity) -> Findings {
        Findings { severity, all: RefCell::default() }
    }

    /// `help` is empty if there is no fix to suggest.
    pub(super) fn add(&self, span: Option<Range<usize>>, message: String, help: impl Into<String>) {
        let finding = Located { span, finding: Finding::new(self.severity, message, help.into()) };
        if !self.is_full() && !self.all.borrow().contains(&finding) {
            self.all.borrow_mut().push(finding);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.borrow().is_empty()
    }

    fn is_full(&self) -> bool {
        self.all.borrow().len() > PROBLEMS_MAX
    }

    /// The findings in the order of the text.
    pub(super) fn take(&self, file: &str, text: &str) -> Vec<InventoryProblem> {
        let more = self.is_full().then(|| Located {
            span: None,
            finding: Finding::warning(format!("only the first {PROBLEMS_MAX} problems are shown"), ""),
        });
        let mut all = self.all.take();
        all.truncate(PROBLEMS_MAX);
        all.sort_by_key(|finding| finding.span.as_ref().map(|span| span.start));
        let problem = |Located { span, finding }| {
            let help = (!finding.fix.is_empty()).then(|| finding.fix.to_string());
            InventoryProblem::new(file, text, span, finding.what, help)
        };
        all.into_iter().chain(more).map(problem).collect()
    }
}

/// A YAML value and its path from the document root.
#[derive(Clone)]
pub(super) struct At<'a> {
    pub(super) document: &'a Document<'a>,
    pub(super) value: &'a Value,
    pub(super) path: Vec<PathPart>,
}

impl<'a> At<'a> {
    fn child(&self, step: PathPart, value: &'a Value) -> At<'a> {
        let mut path = self.path.clone();
        path.push(step);
        At { document: self.document, value, path }
    }

    /// The position of this value or its key. What came by an alias or a merge has that of the nearest written parent.
    fn span(&self, on_key: bool) -> Option<Range<usize>> {
        let tree = self.document.tree.as_ref()?;
        (0..=self.path.len()).rev().map(|length| &self.path[..length]).find_map(|path| {
            let key = tree.key_at(path).map(|p| p.key_span.clone());
            let value = tree.at(path).map(|t| t.span.clone()).filter(|s| !s.is_empty());
            if on_key { key.or(value) } else { value.or(key) }
        })
    }

    fn report(&self, into: &Findings, on_key: bool, message: String, help: String) {
        if !into.is_full() {
            into.add(self.span(on_key), message, help);
        }
    }

    /// Reports an error at this value.
    pub(super) fn problem(&self, message: impl Into<String>, help: impl Into<String>) {
        self.report(&self.document.problems, false, message.into(), help.into());
    }

    /// Reports an error at this value's key.
    pub(super) fn key_problem(&self, message: impl Into<String>, help: impl Into<String>) {
        self.report(&self.document.problems, true, message.into(), help.into());
    }

    /// Reports a warning at this value.
    pub(super) fn warning(&self, message: impl Into<String>, help: impl Into<String>) {
        self.report(&self.document.warnings, false, message.into(), help.into());
    }

    /// Reports a merge key that was not applied.
    pub(super) fn merge_problem(&self) {
        self.problem("only mappings can be merged", "write `<<: *NAME`, or `<<: [*ONE, *TWO]`");
    }

    /// The value under a key, even if it is null.
    pub(super) fn entry(&self, key: &str) -> Option<At<'a>> {
        Some(self.child(PathPart::Key(key.into()), self.value.get(key)?))
    }

    /// The value under a key; `None` when absent or null.
    pub(super) fn get(&self, key: &str) -> Option<At<'a>> {
        self.entry(key).filter(|at| !matches!(at.value, Value::Null(_)))
    }

    /// Whether this is a mapping. Reports each key that is not in `known`. At the top, keys that start with `x-` or a dot
    /// are free, to hold anchors.
    pub(super) fn expect_keys(&self, known: &[&str]) -> bool {
        let Value::Map(entries) = self.value else {
            let help = format!("write `key: value`, with the keys {}", known.join(", "));
            self.problem("a mapping is expected here", help);
            return false;
        };
        let is_top = self.path.is_empty();
        let is_free = |name: &str| is_top && (name.starts_with("x-") || name.starts_with('.'));
        for (name, value) in
            entries.iter().filter(|(name, _)| !known.contains(&name.as_str()) && !is_free(name))
        {
            let at = self.child(PathPart::Key(name.clone()), value);
            if self.document.problems.is_full() {
                break;
            } else if name == MERGE_KEY {
                at.merge_problem();
            } else if name.contains([':', '=']) {
                at.key_problem("this is not `key: value`", "write a colon and a space after the key");
            } else {
                let free = if is_top {
                    "; a key that exists only to define an anchor must start with `x-`"
                } else {
                    ""
                };
                let help = nearest(name, known.iter().copied())
                    .map(|k| format!("did you mean `{k}`?"))
                    .unwrap_or_else(|| format!("known keys: {}{free}", known.join(", ")));
                at.key_problem(format!("unknown key `{name}`"), help);
            }
        }
        true
    }

    /// The entries of a mapping.
    pub(super) fn entries(&self) -> Vec<(String, At<'a>)> {
        let Value::Map(entries) = self.value else {
            self.problem("a mapping is expected here", "write `key: value`, one on each line");
            return Vec::new();
        };
        entries
            .iter()
            .map(|(key, value)| (key.clone(), self.child(PathPart::Key(key.clone()), value)))
            .collect()
    }

    pub(super) fn items(&self) -> Vec<At<'a>> {
        let Value::List(items) = self.value else {
            self.problem("a list is expected here", "start each item with a dash and a space");
            return Vec::new();
        };
        items.iter().enumerate().map(|(i, value)| self.child(PathPart::Index(i), value)).collect()
    }

    /// The items of a list. A single value stands for a list of one.
    pub(super) fn one_or_more(&self) -> Vec<At<'a>> {
        if self.value.text().is_some() { vec![self.clone()] } else { self.items() }
    }

    /// A scalar as it was typed.
    pub(super) fn text(&self) -> Option<String> {
        let (message, help) = match self.value {
            Value::Scalar { text, .. } => return Some(text.clone()),
            Value::Null(_) => (
                "this key has no value",
                "`~`, `null`, and text that starts with `#` or `&` need quotes; inside \
                 braces, text with a comma also needs quotes",
            ),
            _ => ("a plain value is expected here", "text that starts with `[` or `{` needs quotes"),
        };
        self.problem(message, help);
        None
    }

    /// Whether this scalar is written in quotes.
    pub(super) fn is_quoted(&self) -> bool {
        self.document
            .tree
            .as_ref()
            .and_then(|tree| tree.at(&self.path))
            .is_some_and(|found| self.document.text[found.span.clone()].ends_with(['"', '\'']))
    }

    /// The scalar under a key as text, if present.
    pub(super) fn text_of(&self, key: &str) -> Option<String> {
        self.get(key)?.text()
    }

    /// The `word` under a key, if present.
    pub(super) fn word_of<T: Copy>(&self, key: &str, words: &[(&str, T)]) -> Option<T> {
        self.get(key)?.word(words)
    }

    /// This scalar as a whole number, quoted or not: `2181`, `0x885`, `2181.0`, `200_000`.
    pub(super) fn integer(&self) -> Option<i64> {
        let text = self.value.resolved().or(self.value.text())?.trim();
        let digits = text.strip_suffix(".0").unwrap_or(text);
        digits.replace('_', "").parse().ok().filter(|_| !digits.starts_with('_'))
    }

    /// An integer within `range`; anything else is reported as an invalid `what`.
    pub(super) fn number(&self, range: RangeInclusive<i64>, what: &str) -> Option<i64> {
        let number = self.integer().filter(|n| range.contains(n));
        if number.is_none() {
            let help = format!("{what} is a number from {} to {}", range.start(), range.end());
            self.problem(format!("`{}` is not a valid {what}", self.value.text().unwrap_or("this")), help);
        }
        number
    }

    pub(super) fn port(&self) -> Option<u16> {
        self.number(1..=65535, "port").and_then(|n| u16::try_from(n).ok())
    }

    /// The value that `words` pairs with this scalar. An unknown word is reported with a suggestion.
    pub(super) fn word<T: Copy>(&self, words: &[(&str, T)]) -> Option<T> {
        let found = self.text()?;
        if let Some((_, value)) = words.iter().find(|(word, _)| same_word(word, &found)) {
            return Some(*value);
        }
        let known: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
        let help = match nearest(&found, known.iter().copied()) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!("one of {}", known.join(", ")),
        };
        self.problem(format!("`{found}` is not known here"), help);
        None
    }
}

/// Compares words in any case and with any separator. All spellings of a boolean are one word.
pub(super) fn same_word(one: &str, other: &str) -> bool {
    let bare = |word: &str| match boolean(word) {
        Some(on) => on.to_string(),
        None => word.to_ascii_lowercase().replace(['-', '_', ' '], ""),
    };
    bare(one) == bare(other)
}

/// The booleans of YAML 1.1, in any case.
pub(super) fn boolean(text: &str) -> Option<bool> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "y" | "on" => Some(true),
        "false" | "no" | "n" | "off" => Some(false),
        _ => None,
    }
}
