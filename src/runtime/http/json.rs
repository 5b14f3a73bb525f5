//! JSON of the admin server. Fields keep their order and have the layout of Apache ZooKeeper, because scripts search the
//! answers with `grep`. Objects and lists are iterators, so a long answer is never in memory as a whole.

use serde::ser::{Error as _, Serialize, Serializer};
use serde_json::ser::Formatter;
use serde_json::{Number, Value};
use std::cell::RefCell;
use std::io::{self, Write};

/// A value that can be written once.
pub(super) enum Json {
    Value(Value),
    Object(RefCell<Box<dyn Iterator<Item = Field>>>),
    List(RefCell<Box<dyn Iterator<Item = Json>>>),
    /// The main loop did not deliver this part in time. Writing fails here.
    TimedOut,
}

pub(super) type Field = (String, Json);

/// Fields from `"key" => value` pairs.
macro_rules! fields {
    ($($key:expr => $value:expr),* $(,)?) => { vec![$(($key.to_string(), Json::from($value))),*] };
}
pub(super) use fields;

impl<T: Into<Value>> From<T> for Json {
    fn from(value: T) -> Json {
        Json::Value(value.into())
    }
}

impl Json {
    pub(super) fn object(fields: impl IntoIterator<Item = Field> + 'static) -> Json {
        Json::Object(RefCell::new(Box::new(fields.into_iter())))
    }

    pub(super) fn list(items: impl IntoIterator<Item = Json> + 'static) -> Json {
        Json::List(RefCell::new(Box::new(items.into_iter())))
    }

    /// A number if the text is one, else a string.
    pub(super) fn guess(text: &str) -> Json {
        text.parse::<Number>().map_or_else(|_| text.into(), Json::from)
    }

    pub(super) fn write(&self, to: impl Write) -> io::Result<()> {
        let written = self.serialize(&mut serde_json::Serializer::with_formatter(to, Jackson::default()));
        written.map_err(|e| if e.is_io() { e.into() } else { io::ErrorKind::TimedOut.into() })
    }
}

impl Serialize for Json {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Json::Value(value) => value.serialize(serializer),
            Json::Object(fields) => serializer.collect_map(&mut *fields.borrow_mut()),
            Json::List(items) => serializer.collect_seq(&mut *items.borrow_mut()),
            Json::TimedOut => Err(S::Error::custom("timed out")),
        }
    }
}

/// The layout of Jackson's default pretty printer: a line for each field, and lists on one line.
#[derive(Default)]
struct Jackson {
    depth: usize,
    has_field: bool,
}

impl Formatter for Jackson {
    fn begin_array_value<W: ?Sized + Write>(&mut self, to: &mut W, first: bool) -> io::Result<()> {
        to.write_all(if first { b" " } else { b", " })
    }

    fn end_array<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        to.write_all(b" ]")
    }

    fn begin_object<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        (self.depth, self.has_field) = (self.depth + 1, false);
        to.write_all(b"{")
    }

    fn begin_object_key<W: ?Sized + Write>(&mut self, to: &mut W, first: bool) -> io::Result<()> {
        write!(to, "{}\n{:2$}", if first { "" } else { "," }, "", 2 * self.depth)
    }

    fn begin_object_value<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        to.write_all(b" : ")
    }

    fn end_object_value<W: ?Sized + Write>(&mut self, _: &mut W) -> io::Result<()> {
        self.has_field = true;
        Ok(())
    }

    fn end_object<W: ?Sized + Write>(&mut self, to: &mut W) -> io::Result<()> {
        self.depth -= 1;
        if self.has_field { write!(to, "\n{:1$}}}", "", 2 * self.depth) } else { to.write_all(b" }") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As Apache ZooKeeper 3.9 lays it out.
    const APACHE: &str = r#"{
  "connections" : [ {
    "session_id" : 5,
    "avg_latency" : 0.5
  }, {
    "last" : "P\"\n\\"
  } ],
  "secure_connections" : [ ],
  "watched" : [ "/a", 3 ],
  "config" : { },
  "error" : null
}"#;

    #[test]
    fn the_layout_is_the_originals() {
        let connections = [fields!["session_id" => 5, "avg_latency" => 0.5], fields!["last" => "P\"\n\\"]];
        let json = Json::object(fields![
            "connections" => Json::list(connections.map(Json::object)),
            "secure_connections" => Json::list([]),
            "watched" => Json::list(["/a", "3"].map(Json::guess)),
            "config" => Json::object([]),
            "error" => (),
        ]);
        let mut text = Vec::new();
        json.write(&mut text).unwrap();
        assert_eq!(String::from_utf8(text).unwrap(), APACHE);
    }

    #[test]
    fn a_missing_part_fails_the_answer() {
        let failed = Json::list([1.into(), Json::TimedOut]).write(io::sink());
        assert_eq!(failed.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
