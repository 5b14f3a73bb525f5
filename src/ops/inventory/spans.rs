//! Source positions of the values in a YAML text, which serde_yaml does not keep.

use std::ops::Range;

use saphyr_parser::{Event, Parser};

/// A YAML value with its byte range in the text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Tree {
    pub(super) kind: Kind,
    pub(super) span: Range<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Scalar,
    Map { pairs: Vec<Pair>, flow: bool },
    Seq { items: Vec<Tree>, flow: bool },
}

/// A mapping entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pair {
    pub(super) key: String,
    pub(super) key_span: Range<usize>,
    pub(super) value: Tree,
}

/// One component of the path to a nested value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Key(String),
    Index(usize),
}

/// A key that occurs twice in one mapping.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Duplicate {
    pub(super) key: String,
    pub(super) first: usize,
    pub(super) again: Range<usize>,
}

impl Tree {
    /// The value at `path`, if any.
    pub(super) fn at(&self, path: &[Step]) -> Option<&Tree> {
        match (path.split_first(), &self.kind) {
            (None, _) => Some(self),
            (Some((Step::Key(key), rest)), Kind::Map { pairs, .. }) => {
                pairs.iter().find(|p| p.key == *key)?.value.at(rest)
            }
            (Some((Step::Index(i), rest)), Kind::Seq { items, .. }) => items.get(*i)?.at(rest),
            _ => None,
        }
    }

    /// The mapping entry at `path`, if the path ends in a key.
    pub(super) fn key_at(&self, path: &[Step]) -> Option<&Pair> {
        let (Step::Key(key), parent) = path.split_last()? else { return None };
        match &self.at(parent)?.kind {
            Kind::Map { pairs, .. } => pairs.iter().find(|p| p.key == *key),
            _ => None,
        }
    }

    /// All duplicate keys, at any depth.
    pub(super) fn duplicates(&self) -> Vec<Duplicate> {
        let mut out = Vec::new();
        match &self.kind {
            Kind::Scalar => {}
            Kind::Seq { items, .. } => items.iter().for_each(|item| out.extend(item.duplicates())),
            Kind::Map { pairs, .. } => {
                for (i, pair) in pairs.iter().enumerate() {
                    if let Some(first) = pairs[..i].iter().find(|p| p.key == pair.key) {
                        out.push(Duplicate {
                            key: pair.key.clone(),
                            first: first.key_span.start,
                            again: pair.key_span.clone(),
                        });
                    }
                    out.extend(pair.value.duplicates());
                }
            }
        }
        out
    }
}

/// Line and column of a byte, counted from 1; columns count characters.
pub(super) fn line_and_column(text: &str, at: usize) -> (usize, usize) {
    let before = &text[..at.min(text.len())];
    let start = before.rfind('\n').map_or(0, |n| n + 1);
    (before.matches('\n').count() + 1, before[start..].chars().count() + 1)
}

/// Maximum nesting depth, far more than any inventory needs. `parse` returns `None` beyond it.
const DEPTH_MAX: usize = 64;

/// A mapping or sequence whose end has not been read yet.
struct Open {
    start: usize,
    flow: bool,
    is_map: bool,
    /// Alternating keys and values of a mapping, or the items of a sequence.
    children: Vec<(String, Tree)>,
}

/// Parses a text; `None` if it is empty, is not valid YAML, or has several documents.
pub(super) fn parse(text: &str) -> Option<Tree> {
    // The parser's positions count characters, not bytes.
    let bytes: Vec<usize> = text.char_indices().map(|(at, _)| at).chain([text.len()]).collect();
    let mut open: Vec<Open> = Vec::new();
    let mut root = None;
    for event in Parser::new_from_str(text) {
        let (event, span) = event.ok()?;
        let span = *bytes.get(span.start.index())?..*bytes.get(span.end.index())?;
        let done = match event {
            Event::Scalar(word, ..) => (word.into_owned(), Tree { kind: Kind::Scalar, span }),
            Event::Alias(_) => (String::new(), Tree { kind: Kind::Scalar, span }),
            Event::SequenceStart(..) | Event::MappingStart(..) => {
                let flow = text[span.clone()].trim_end().ends_with(['[', '{']);
                let is_map = matches!(event, Event::MappingStart(..));
                open.push(Open { start: span.start, flow, is_map, children: Vec::new() });
                if open.len() > DEPTH_MAX {
                    return None;
                }
                continue;
            }
            Event::SequenceEnd | Event::MappingEnd => (String::new(), open.pop()?.close(text, span.end)),
            _ => continue,
        };
        match open.last_mut() {
            Some(parent) => parent.children.push(done),
            None if root.is_none() => root = Some(done.1),
            None => return None,
        }
    }
    root.filter(|tree| !tree.span.is_empty())
}

impl Open {
    /// `end` is where the parser detected the end, which for a block collection is at the following token.
    fn close(self, text: &str, end: usize) -> Tree {
        let last = self.children.last().map_or(self.start, |(_, tree)| tree.span.end);
        let span = match self.children.first() {
            _ if self.flow => self.start..end,
            // The parser starts an unindented list at its first item, not at the dash.
            Some((_, first)) if !self.is_map => {
                text[..first.span.start].rfind('-').unwrap_or(self.start)..last
            }
            _ => self.start..last,
        };
        let flow = self.flow;
        if !self.is_map {
            return Tree {
                kind: Kind::Seq { items: self.children.into_iter().map(|(_, tree)| tree).collect(), flow },
                span,
            };
        }
        let mut pairs = Vec::new();
        let mut children = self.children.into_iter();
        while let (Some((key, at)), Some((_, value))) = (children.next(), children.next()) {
            pairs.push(Pair { key, key_span: at.span, value });
        }
        Tree { kind: Kind::Map { pairs, flow }, span }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# head\ncluster: prod # name\nssh:\n  user: 'o''p'\n  jump: [a, \"b:c\"]\nnodes:\n\
        - name: zk1\n  id: 1\n-   { name: zk2, id: 2, config: { a.b: 1 } }\n# tail\nnote: |\n  x: y\nend: z\n";

    fn key(k: &str) -> Step {
        Step::Key(k.into())
    }

    fn at<'a>(text: &'a str, path: &[Step]) -> &'a str {
        let tree = parse(text).unwrap();
        &text[tree.at(path).unwrap().span.clone()]
    }

    #[test]
    fn values_are_found_where_they_stand() {
        assert_eq!(at(TEXT, &[key("cluster")]), "prod");
        assert_eq!(at(TEXT, &[key("ssh"), key("user")]), "'o''p'");
        assert_eq!(at(TEXT, &[key("ssh"), key("jump"), Step::Index(1)]), "\"b:c\"");
        assert_eq!(at(TEXT, &[key("nodes"), Step::Index(0), key("id")]), "1");
        assert_eq!(at(TEXT, &[key("nodes"), Step::Index(1), key("config"), key("a.b")]), "1");
        assert_eq!(at(TEXT, &[key("nodes"), Step::Index(0)]), "name: zk1\n  id: 1");
        assert_eq!(at(TEXT, &[key("end")]), "z");
        let tree = parse(TEXT).unwrap();
        let pair = tree.key_at(&[key("nodes"), Step::Index(1), key("name")]).unwrap();
        assert_eq!(line_and_column(TEXT, pair.key_span.start), (9, 7));
    }

    #[test]
    fn duplicates_are_seen() {
        let text = "a: 1\nb: {x: 1, x: 2}\na: 3\n";
        let found = parse(text).unwrap().duplicates();
        let keys: Vec<&str> = found.iter().map(|d| d.key.as_str()).collect();
        assert_eq!(keys, ["x", "a"]);
        assert_eq!(line_and_column(text, found[1].again.start), (3, 1));
    }

    #[test]
    fn anchors_tags_and_long_scalars_have_places_too() {
        let text = "a: &x 1\nb: *x\nc: !t one\n  two\nd:\n";
        let found = ["a", "b", "c", "d"].map(|k| at(text, &[key(k)]));
        assert_eq!(found, ["&x 1", "*x", "!t one\n  two", ""]);
        for text in ["", "# nothing\n", "a: [\n", "a: 1\n---\nb: 2\n"] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }

    proptest::proptest! {
        #[test]
        fn any_text_ends(text in "[a-c:{}\\[\\], \n#\"'|-]{0,60}") {
            let _ = parse(&text);
        }

        #[test]
        fn what_it_reads_serde_yaml_reads_alike(keys in proptest::collection::btree_map("[a-z]{1,6}", "[a-z0-9]{1,6}", 1..6)) {
            let text: String = keys.iter().map(|(k, v)| format!("{k}: {v}\n")).collect();
            let tree = parse(&text).unwrap();
            for (k, v) in &keys {
                let span = tree.at(&[Step::Key(k.clone())]).unwrap().span.clone();
                proptest::prop_assert_eq!(&text[span], v.as_str());
            }
        }
    }
}
