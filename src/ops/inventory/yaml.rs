//! Reads YAML with serde_yaml into values whose scalars are the text that was typed. Merge keys are applied.
//!
//! serde_yaml gives either the type of a value or its text, so the document is read twice: first for its shape, within
//! the limits, then for the text of the scalars that it took for numbers, booleans or null.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt;

use serde::de::{self, Deserialize as _, DeserializeSeed, Deserializer, EnumAccess, IgnoredAny};
use serde::de::{MapAccess, SeqAccess, VariantAccess as _, Visitor};

use super::limits::{BYTES_MAX, DEPTH_MAX, Excess, SCALAR_BYTES_MAX, VALUES_MAX};

pub(super) const MERGE_KEY: &str = "<<";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value {
    /// No value, as it was typed: nothing, `~` or `null`.
    Null(String),
    Scalar {
        text: String,
        /// The usual spelling of the number or boolean that YAML sees in `text`. Earlier releases used it instead.
        resolved: Option<String>,
    },
    List(Vec<Value>),
    Map(Vec<(String, Value)>),
}

impl Value {
    pub(super) fn get(&self, key: &str) -> Option<&Value> {
        let Value::Map(entries) = self else { return None };
        entries.iter().find(|(other, _)| other == key).map(|(_, value)| value)
    }

    pub(super) fn text(&self) -> Option<&str> {
        let Value::Scalar { text, .. } = self else { return None };
        Some(text)
    }

    /// The number or boolean that YAML sees in this scalar, if that is spelled otherwise than the scalar.
    pub(super) fn resolved(&self) -> Option<&str> {
        let Value::Scalar { text, resolved } = self else { return None };
        resolved.as_deref().filter(|resolved| resolved != text)
    }

    /// Replaces each `<<` with the entries of the mappings that it names. A mapping's own keys win, then earlier
    /// mappings. A `<<` of anything else stays, and is reported as a key.
    fn merge(&mut self) {
        let entries = match self {
            Value::List(items) => return items.iter_mut().for_each(Value::merge),
            Value::Map(entries) => entries,
            _ => return,
        };
        entries.iter_mut().for_each(|(_, value)| value.merge());
        let is_map = |value: &Value| matches!(value, Value::Map(_));
        let merges = |(key, value): &(String, Value)| {
            key == MERGE_KEY
                && (is_map(value) || matches!(value, Value::List(items) if items.iter().all(is_map)))
        };
        let Some(index) = entries.iter().position(merges) else { return };
        let sources = match entries.remove(index).1 {
            Value::List(items) => items,
            one => vec![one],
        };
        let mut seen: BTreeSet<String> = entries.iter().map(|(key, _)| key.clone()).collect();
        for source in sources {
            if let Value::Map(more) = source {
                entries.extend(more.into_iter().filter(|(key, _)| seen.insert(key.clone())));
            }
        }
    }
}

/// Why a text was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Excess(Excess),
    /// A value starts with `!`.
    Tag,
    DuplicateKey,
    SecondDocument,
    /// The parser's message says more.
    Syntax,
}

pub(super) struct YamlError {
    pub(super) fault: Fault,
    /// The byte at which the parser stopped.
    pub(super) at: Option<usize>,
    /// The parser's own words, which may quote a secret.
    pub(super) message: String,
}

/// The text with spaces for the tabs of blank lines and before comments. YAML allows these, but serde_yaml does not.
fn without_idle_tabs(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        let rest = line.trim_start_matches([' ', '\t']);
        if rest.starts_with('#') || rest.trim_end().is_empty() {
            out.extend(std::iter::repeat_n(' ', line.len() - rest.len()));
            out.push_str(rest);
        } else {
            out.push_str(line);
        }
    }
    out
}

pub(super) fn read(text: &str) -> Result<Value, YamlError> {
    read_as(text, false)
}

/// What `read_foreign` gives for a value with a tag, such as Ansible's `!vault`: a template that cannot be rendered.
pub(super) const ENCRYPTED: &str = "{{";

/// Reads another tool's YAML, in which a mapping may have a key twice, and values may have tags.
pub(super) fn read_foreign(text: &str) -> Result<Value, YamlError> {
    read_as(text, true)
}

fn read_as(text: &str, is_foreign: bool) -> Result<Value, YamlError> {
    let text = &without_idle_tabs(text);
    let budget =
        Budget { values: Cell::new(0), bytes: Cell::new(0), fault: Cell::new(Fault::Syntax), is_foreign };
    let failed = |error: serde_yaml::Error| YamlError {
        fault: budget.fault.get(),
        at: error.location().map(|place| place.index()).filter(|at| text.is_char_boundary(*at)),
        message: error.to_string(),
    };
    let mut root = None;
    for document in serde_yaml::Deserializer::from_str(text) {
        let value = Shape { budget: &budget, depth: 0 }.deserialize(document).map_err(failed)?;
        if root.is_none() {
            root = Some(value);
        } else if !matches!(value, Value::Null(_)) {
            let at = text.rfind("\n---").map(|at| at + 1);
            return Err(YamlError { fault: Fault::SecondDocument, at, message: String::new() });
        }
    }
    let mut root = root.unwrap_or(Value::Null(String::new()));
    if let (Value::Map(_), Some(document)) = (&root, serde_yaml::Deserializer::from_str(text).next()) {
        Texts(&mut root, &budget).deserialize(document).map_err(failed)?;
    }
    root.merge();
    Ok(root)
}

/// What has been read so far, and why reading was stopped.
struct Budget {
    values: Cell<usize>,
    bytes: Cell<usize>,
    fault: Cell<Fault>,
    is_foreign: bool,
}

impl Budget {
    fn stop<T, E: de::Error>(&self, fault: Fault) -> Result<T, E> {
        self.fault.set(fault);
        Err(E::custom("refused"))
    }

    /// Counts keys or values, and the bytes of one scalar.
    fn spend<E: de::Error>(&self, values: usize, bytes: usize) -> Result<(), E> {
        self.values.set(self.values.get() + values);
        self.bytes.set(self.bytes.get() + bytes);
        let limits = [
            (self.values.get() > VALUES_MAX, Excess::Values),
            (bytes > SCALAR_BYTES_MAX, Excess::ScalarBytes),
            (self.bytes.get() > BYTES_MAX, Excess::Bytes),
        ];
        let exceeded = limits.into_iter().find(|(is_over, _)| *is_over);
        exceeded.map_or(Ok(()), |(_, excess)| self.stop(Fault::Excess(excess)))
    }
}

/// The first reading.
#[derive(Clone, Copy)]
struct Shape<'a> {
    budget: &'a Budget,
    depth: usize,
}

impl Shape<'_> {
    fn resolved<E: de::Error>(self, value: impl ToString) -> Result<Value, E> {
        self.budget.spend(1, 0)?;
        Ok(Value::Scalar { text: String::new(), resolved: Some(value.to_string()) })
    }

    fn inner<E: de::Error>(self) -> Result<Self, E> {
        self.budget.spend(1, 0)?;
        if self.depth == DEPTH_MAX {
            return self.budget.stop(Fault::Excess(Excess::Depth));
        }
        Ok(Shape { depth: self.depth + 1, ..self })
    }
}

impl<'de> DeserializeSeed<'de> for Shape<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Shape<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Value, E> {
        self.resolved(value)
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<Value, E> {
        self.resolved(value)
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Value, E> {
        self.resolved(value)
    }

    fn visit_i128<E: de::Error>(self, value: i128) -> Result<Value, E> {
        self.resolved(value)
    }

    fn visit_u128<E: de::Error>(self, value: u128) -> Result<Value, E> {
        self.resolved(value)
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Value, E> {
        self.resolved(serde_yaml::Number::from(value))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Value, E> {
        self.budget.spend(1, text.len())?;
        Ok(Value::Scalar { text: text.to_owned(), resolved: None })
    }

    fn visit_unit<E: de::Error>(self) -> Result<Value, E> {
        self.budget.spend(1, 0).map(|()| Value::Null(String::new()))
    }

    fn visit_none<E: de::Error>(self) -> Result<Value, E> {
        self.visit_unit()
    }

    fn visit_enum<A: EnumAccess<'de>>(self, tagged: A) -> Result<Value, A::Error> {
        if !self.budget.is_foreign {
            return self.budget.stop(Fault::Tag);
        }
        tagged.variant::<IgnoredAny>()?.1.newtype_variant_seed(self.inner()?)?;
        self.visit_str(ENCRYPTED)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Value, A::Error> {
        let (inner, mut items) = (self.inner()?, Vec::new());
        while let Some(item) = list.next_element_seed(inner)? {
            items.push(item);
        }
        Ok(Value::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Value, A::Error> {
        let (inner, mut entries, mut seen) = (self.inner()?, Vec::new(), BTreeSet::new());
        while let Some(key) = map.next_key::<String>()? {
            self.budget.spend(1, key.len())?;
            if !seen.insert(key.clone()) && !self.budget.is_foreign {
                return self.budget.stop(Fault::DuplicateKey);
            }
            entries.push((key, map.next_value_seed(inner)?));
        }
        Ok(Value::Map(entries))
    }
}

/// The second reading, which fills in the texts.
struct Texts<'a>(&'a mut Value, &'a Budget);

impl<'de> DeserializeSeed<'de> for Texts<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        match self.0 {
            Value::Scalar { resolved: None, .. } => IgnoredAny::deserialize(deserializer).map(drop),
            Value::Null(text) | Value::Scalar { text, .. } => {
                *text = String::deserialize(deserializer)?;
                self.1.spend(0, text.len())
            }
            Value::List(_) | Value::Map(_) => deserializer.deserialize_any(self),
        }
    }
}

impl<'de> Visitor<'de> for Texts<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list or a mapping")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        let Value::List(items) = self.0 else { return Ok(()) };
        items.iter_mut().try_for_each(|item| list.next_element_seed(Texts(item, self.1)).map(drop))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let Value::Map(entries) = self.0 else { return Ok(()) };
        entries.iter_mut().try_for_each(|(_, value)| {
            map.next_key::<IgnoredAny>()?;
            map.next_value_seed(Texts(value, self.1))
        })
    }
}
