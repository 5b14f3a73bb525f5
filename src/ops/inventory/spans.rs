//! Source positions of the values in a YAML text, which serde_yaml does not keep.

use std::collections::BTreeMap;
use std::ops::Range;

use saphyr_parser::{Event, Parser, ScalarStyle};

use super::limits::{DEPTH_MAX, Excess, VALUES_MAX};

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

impl Pair {
    /// From the key to the end of the value.
    pub(super) fn span(&self) -> Range<usize> {
        self.key_span.start..if self.value.span.is_empty() { self.key_span.end } else { self.value.span.end }
    }
}

/// One component of the path to a nested value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PathPart {
    Key(String),
    Index(usize),
}

/// A key that occurs twice in one mapping.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Duplicate {
    pub(super) key: String,
    pub(super) first: usize,
    pub(super) again: Range<usize>,
    /// Whether both values are mappings or lists, so that removing one would drop its entries.
    pub(super) can_merge: bool,
}

impl Tree {
    /// The value at `path`, if any.
    pub(super) fn at(&self, path: &[PathPart]) -> Option<&Tree> {
        match (path.split_first(), &self.kind) {
            (None, _) => Some(self),
            (Some((PathPart::Key(key), rest)), Kind::Map { pairs, .. }) => {
                pairs.iter().find(|p| p.key == *key)?.value.at(rest)
            }
            (Some((PathPart::Index(i), rest)), Kind::Seq { items, .. }) => items.get(*i)?.at(rest),
            _ => None,
        }
    }

    /// The mapping entry at `path`, if the path ends in a key.
    pub(super) fn key_at(&self, path: &[PathPart]) -> Option<&Pair> {
        let (PathPart::Key(key), parent) = path.split_last()? else { return None };
        match &self.at(parent)?.kind {
            Kind::Map { pairs, .. } => pairs.iter().find(|p| p.key == *key),
            _ => None,
        }
    }

    /// The path of the innermost entry that holds the byte at `offset`.
    pub(super) fn path_to(&self, offset: usize) -> Vec<PathPart> {
        let inner = match &self.kind {
            Kind::Scalar => None,
            Kind::Map { pairs, .. } => {
                let pair = pairs.iter().find(|pair| pair.span().contains(&offset));
                pair.map(|pair| (PathPart::Key(pair.key.clone()), &pair.value))
            }
            Kind::Seq { items, .. } => {
                let at = items.iter().position(|item| item.span.contains(&offset));
                at.map(|at| (PathPart::Index(at), &items[at]))
            }
        };
        inner.map(|(step, value)| [vec![step], value.path_to(offset)].concat()).unwrap_or_default()
    }

    /// Adds the position of each `&anchor`, at any depth.
    pub(super) fn anchors(&self, text: &str, into: &mut Vec<Range<usize>>) {
        let source = &text[self.span.clone()];
        if source.starts_with('&') {
            into.push(
                self.span.start..self.span.start + source.find(char::is_whitespace).unwrap_or(source.len()),
            );
        }
        match &self.kind {
            Kind::Scalar => {}
            Kind::Seq { items, .. } => items.iter().for_each(|item| item.anchors(text, into)),
            Kind::Map { pairs, .. } => pairs.iter().for_each(|pair| pair.value.anchors(text, into)),
        }
    }

    /// All duplicate keys, at any depth.
    pub(super) fn duplicates(&self) -> Vec<Duplicate> {
        let mut out = Vec::new();
        match &self.kind {
            Kind::Scalar => {}
            Kind::Seq { items, .. } => items.iter().for_each(|item| out.extend(item.duplicates())),
            Kind::Map { pairs, .. } => {
                let mut seen = BTreeMap::new();
                for pair in pairs {
                    let first = *seen.entry(&pair.key).or_insert(pair);
                    if first.key_span != pair.key_span {
                        out.push(Duplicate {
                            key: pair.key.clone(),
                            first: first.key_span.start,
                            again: pair.key_span.clone(),
                            can_merge: first.value.kind != Kind::Scalar && pair.value.kind != Kind::Scalar,
                        });
                    }
                    out.extend(pair.value.duplicates());
                }
            }
        }
        out
    }
}

/// The offset of the line that holds byte `at`.
pub(super) fn line_start(text: &str, at: usize) -> usize {
    text[..at].rfind('\n').map_or(0, |n| n + 1)
}

/// Line and column of a byte, counted from 1; columns count characters.
pub(super) fn line_and_column(text: &str, at: usize) -> (usize, usize) {
    let line = memchr::memchr_iter(b'\n', &text.as_bytes()[..at]).count() + 1;
    (line, text[line_start(text, at)..at].chars().count() + 1)
}

/// The offset of the dash of a block list's item that starts at `at`. The dash may be on an earlier line.
pub(super) fn dash_before(text: &str, mut at: usize) -> Option<usize> {
    loop {
        let start = line_start(text, at);
        let content = text[start..at].trim_start();
        if content.starts_with('-') {
            return Some(at - content.len());
        }
        at = start.checked_sub(1)?;
    }
}

/// A mapping or sequence whose end has not been read yet.
struct Open {
    start: usize,
    flow: bool,
    is_map: bool,
    /// Alternating keys and values of a mapping, or the items of a sequence.
    children: Vec<(String, Tree)>,
}

/// Parses the first document of a text; `None` if it is empty, or is not valid YAML. It stops at the first excess, before
/// serde_yaml would load the whole text.
pub(super) fn parse(text: &str) -> Result<Option<Tree>, Excess> {
    // The parser's positions count characters, not bytes.
    let (mut bytes, mut rest) = (Vec::new(), text.char_indices());
    let mut byte = |index: usize| {
        bytes.extend(rest.by_ref().take((index + 1).saturating_sub(bytes.len())).map(|(at, _)| at));
        bytes.get(index).copied().unwrap_or(text.len())
    };
    let mut open: Vec<Open> = Vec::new();
    let (mut root, mut values) = (None, 0);
    for event in Parser::new_from_str(text) {
        let (event, span) = match event {
            Ok(event) => event,
            Err(error) if error.info().contains("recursion limit") => return Err(Excess::Depth),
            Err(_) => return Ok(None),
        };
        values += usize::from(!matches!(event, Event::SequenceEnd | Event::MappingEnd | Event::DocumentEnd));
        if values > VALUES_MAX {
            return Err(Excess::Values);
        }
        let start = byte(span.start.index());
        let source = &text[start..byte(span.end.index()).max(start)];
        let span = start..start + token_length(source, &event);
        let done = match event {
            Event::Scalar(word, ..) => (word.into_owned(), Tree { kind: Kind::Scalar, span }),
            Event::Alias(_) => (text[span.clone()].to_owned(), Tree { kind: Kind::Scalar, span }),
            Event::SequenceStart(..) | Event::MappingStart(..) => {
                let flow = content(source).starts_with(['[', '{']);
                let is_map = matches!(event, Event::MappingStart(..));
                open.push(Open { start, flow, is_map, children: Vec::new() });
                if open.len() > DEPTH_MAX {
                    return Err(Excess::Depth);
                }
                continue;
            }
            Event::SequenceEnd | Event::MappingEnd => match open.pop() {
                Some(collection) => (String::new(), collection.close(text, span.end)),
                None => return Ok(None),
            },
            _ => continue,
        };
        match open.last_mut() {
            Some(parent) => parent.children.push(done),
            None => root = root.or(Some(done.1)),
        }
    }
    Ok(root.filter(|tree| !tree.span.is_empty()))
}

/// The source of a value after its anchor and tag.
fn content(mut source: &str) -> &str {
    loop {
        source = source.trim_start();
        let end = match source.chars().next() {
            Some('&' | '!') => source.find(char::is_whitespace),
            Some('#') => source.find('\n'),
            _ => return source,
        };
        source = &source[end.unwrap_or(source.len())..];
    }
}

/// The length of an event's source. After a quote or a bracket, the parser's span also takes in the comment on that line.
fn token_length(source: &str, event: &Event<'_>) -> usize {
    let (quote, escape) = match event {
        Event::Scalar(_, ScalarStyle::SingleQuoted, ..) => (b'\'', b"''".as_slice()),
        Event::Scalar(_, ScalarStyle::DoubleQuoted, ..) => (b'"', b"\\".as_slice()),
        Event::SequenceEnd | Event::MappingEnd if source.starts_with([']', '}']) => return 1,
        _ => return source.trim_end().len(),
    };
    let mut at = source.len() - content(source).len() + 1;
    while let Some(rest) = source.as_bytes().get(at..).filter(|rest| !rest.is_empty()) {
        if rest.starts_with(escape) {
            at += 1;
        } else if rest[0] == quote {
            return at + 1;
        }
        at += 1;
    }
    source.len()
}

impl Open {
    /// `end` is where the parser detected the end, which for a block collection is at the following token.
    fn close(self, text: &str, end: usize) -> Tree {
        let last = self.children.last().map_or(self.start, |(_, tree)| tree.span.end);
        let span = match self.children.first() {
            _ if self.flow => self.start..end,
            // The parser starts an unindented list at its first item, not at the dash.
            Some((_, first)) if !self.is_map => {
                dash_before(text, first.span.start).unwrap_or(self.start)..last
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

    fn key(k: &str) -> PathPart {
        PathPart::Key(k.into())
    }

    fn at<'a>(text: &'a str, path: &[PathPart]) -> &'a str {
        let tree = parse(text).unwrap().unwrap();
        &text[tree.at(path).unwrap().span.clone()]
    }

    #[test]
    fn values_are_found_where_they_stand() {
        assert_eq!(at(TEXT, &[key("cluster")]), "prod");
        assert_eq!(at(TEXT, &[key("ssh"), key("user")]), "'o''p'");
        assert_eq!(at(TEXT, &[key("ssh"), key("jump"), PathPart::Index(1)]), "\"b:c\"");
        assert_eq!(at(TEXT, &[key("nodes"), PathPart::Index(0), key("id")]), "1");
        assert_eq!(at(TEXT, &[key("nodes"), PathPart::Index(1), key("config"), key("a.b")]), "1");
        assert_eq!(at(TEXT, &[key("nodes"), PathPart::Index(0)]), "name: zk1\n  id: 1");
        assert_eq!(at(TEXT, &[key("end")]), "z");
        let tree = parse(TEXT).unwrap().unwrap();
        let pair = tree.key_at(&[key("nodes"), PathPart::Index(1), key("name")]).unwrap();
        assert_eq!(line_and_column(TEXT, pair.key_span.start), (9, 7));
    }

    #[test]
    fn duplicates_are_seen() {
        let text = "a: 1\nb: {x: 1, x: 2}\na: 3\n";
        let found = parse(text).unwrap().unwrap().duplicates();
        let keys: Vec<&str> = found.iter().map(|d| d.key.as_str()).collect();
        assert_eq!(keys, ["x", "a"]);
        assert_eq!(line_and_column(text, found[1].again.start), (3, 1));
    }

    #[test]
    fn anchors_tags_and_long_scalars_have_places_too() {
        let text = "a: &x 1\nb: *x\nc: !t one\n  two\nd:\n";
        let found = ["a", "b", "c", "d"].map(|k| at(text, &[key(k)]));
        assert_eq!(found, ["&x 1", "*x", "!t one\n  two", ""]);
        for text in ["", "# nothing\n", "a: [\n"] {
            assert_eq!(parse(text), Ok(None), "{text:?}");
        }
    }

    #[test]
    fn a_comment_is_no_part_of_a_value() {
        let text = "a: 'x''' # it's\nb: &b \"\\\"#\" # \"\nc: [ # [\n  1 ] # ]\n";
        assert_eq!(["a", "b", "c"].map(|k| at(text, &[key(k)])), ["'x'''", "&b \"\\\"#\"", "[ # [\n  1 ]"]);
    }

    proptest::proptest! {
        #[test]
        fn any_text_ends(text in "[a-c:{}\\[\\], \n#\"'|-]{0,60}") {
            let _ = parse(&text);
        }

        #[test]
        fn what_it_reads_serde_yaml_reads_alike(keys in proptest::collection::btree_map("[a-z]{1,6}", "[a-z0-9]{1,6}", 1..6)) {
            let text: String = keys.iter().map(|(k, v)| format!("{k}: {v}\n")).collect();
            let tree = parse(&text).unwrap().unwrap();
            for (k, v) in &keys {
                let span = tree.at(&[PathPart::Key(k.clone())]).unwrap().span.clone();
                proptest::prop_assert_eq!(&text[span], v.as_str());
            }
        }
    }
}
