//! Traverses a YAML value while tracking its path, so that each problem gets a source position.

use std::cell::RefCell;

use serde_yaml::Value;

use super::problem::InventoryProblem;
use super::spans::{Step, Tree};
use zkctl_proto::config::nearest;

/// The inventory being read, and the problems found so far.
pub(super) struct Document<'a> {
    pub(super) file: &'a str,
    pub(super) text: &'a str,
    pub(super) tree: Option<Tree>,
    pub(super) problems: RefCell<Vec<InventoryProblem>>,
    pub(super) warnings: RefCell<Vec<InventoryProblem>>,
}

/// A YAML value and its path from the document root.
#[derive(Clone)]
pub(super) struct At<'a> {
    pub(super) document: &'a Document<'a>,
    pub(super) value: &'a Value,
    pub(super) path: Vec<Step>,
}

impl<'a> At<'a> {
    fn child(&self, step: Step, value: &'a Value) -> At<'a> {
        let mut path = self.path.clone();
        path.push(step);
        At { document: self.document, value, path }
    }

    fn located_problem(&self, on_key: bool, message: String, help: Option<String>) -> InventoryProblem {
        let document = self.document;
        let span = document.tree.as_ref().and_then(|tree| {
            let key = tree.key_at(&self.path).map(|p| p.key_span.clone());
            let value = tree.at(&self.path).map(|t| t.span.clone()).filter(|s| !s.is_empty());
            if on_key { key.or(value) } else { value.or(key) }
        });
        InventoryProblem::new(document.file, document.text, span, message, help)
    }

    /// Reports an error at this value.
    pub(super) fn problem(&self, message: impl Into<String>, help: Option<String>) {
        self.document.problems.borrow_mut().push(self.located_problem(false, message.into(), help));
    }

    /// Reports an error at this value's key.
    pub(super) fn key_problem(&self, message: impl Into<String>, help: Option<String>) {
        self.document.problems.borrow_mut().push(self.located_problem(true, message.into(), help));
    }

    /// Reports a warning at this value.
    pub(super) fn warning(&self, message: impl Into<String>, help: Option<String>) {
        self.document.warnings.borrow_mut().push(self.located_problem(false, message.into(), help));
    }

    /// The value under a key; `None` when absent or null.
    pub(super) fn get(&self, key: &str) -> Option<At<'a>> {
        let value = self.value.get(key).filter(|v| !v.is_null())?;
        Some(self.child(Step::Key(key.into()), value))
    }

    /// Whether this is a mapping. Reports each key that is not in `known`.
    pub(super) fn expect_keys(&self, known: &[&str]) -> bool {
        let Value::Mapping(mapping) = self.value else {
            self.problem("a mapping is expected here", Some(format!("with the keys {}", known.join(", "))));
            return false;
        };
        for key in mapping.keys() {
            let name = key.as_str().map_or_else(|| plain(key).unwrap_or_default(), str::to_owned);
            if !known.contains(&name.as_str()) {
                let help = nearest(&name, known.iter().copied())
                    .map(|k| format!("did you mean `{k}`?"))
                    .unwrap_or_else(|| format!("known keys: {}", known.join(", ")));
                let at = self.child(Step::Key(name.clone()), self.value);
                at.key_problem(format!("unknown key `{name}`"), Some(help));
            }
        }
        true
    }

    /// The entries of a mapping, keys as text.
    pub(super) fn entries(&self) -> Vec<(String, At<'a>)> {
        let Value::Mapping(mapping) = self.value else {
            self.problem("a mapping is expected here", None);
            return Vec::new();
        };
        let entry = |name: String, value| (name.clone(), self.child(Step::Key(name), value));
        mapping.iter().filter_map(|(key, value)| Some(entry(plain(key)?, value))).collect()
    }

    pub(super) fn items(&self) -> Vec<At<'a>> {
        let Value::Sequence(items) = self.value else {
            self.problem("a list is expected here", None);
            return Vec::new();
        };
        items.iter().enumerate().map(|(i, value)| self.child(Step::Index(i), value)).collect()
    }

    /// A scalar as text.
    pub(super) fn text(&self) -> Option<String> {
        let text = plain(self.value);
        if text.is_none() {
            self.problem("a plain value is expected here", None);
        }
        text
    }

    /// The scalar under a key as text, if present.
    pub(super) fn text_of(&self, key: &str) -> Option<String> {
        self.get(key)?.text()
    }

    /// The `word` under a key, if present.
    pub(super) fn word_of<T: Copy>(&self, key: &str, words: &[(&str, T)]) -> Option<T> {
        self.get(key)?.word(words)
    }

    /// An integer within `range`; anything else is reported as an invalid `what`.
    pub(super) fn number(&self, range: std::ops::RangeInclusive<i64>, what: &str) -> Option<i64> {
        let number = self.value.as_i64().filter(|n| range.contains(n));
        if number.is_none() {
            let found = plain(self.value).unwrap_or_else(|| "this".into());
            let help = format!("{what} is a number from {} to {}", range.start(), range.end());
            self.problem(format!("`{found}` is no {what}"), Some(help));
        }
        number
    }

    pub(super) fn port(&self) -> Option<u16> {
        self.number(1..=65535, "port").and_then(|n| u16::try_from(n).ok())
    }

    /// The value that `words` pairs with this scalar. An unknown word is reported with a suggestion.
    pub(super) fn word<T: Copy>(&self, words: &[(&str, T)]) -> Option<T> {
        let found = self.text()?;
        if let Some((_, value)) = words.iter().find(|(word, _)| *word == found) {
            return Some(*value);
        }
        let known: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
        let help = match nearest(&found, known.iter().copied()) {
            Some(near) => format!("did you mean `{near}`?"),
            None => format!("one of {}", known.join(", ")),
        };
        self.problem(format!("`{found}` is not known here"), Some(help));
        None
    }
}

/// A scalar formatted as it is written to zoo.cfg.
pub(super) fn plain(value: &Value) -> Option<String> {
    match value {
        Value::String(s) => Some(s.clone()),
        Value::Number(n) => Some(n.to_string()),
        Value::Bool(b) => Some(b.to_string()),
        _ => None,
    }
}
