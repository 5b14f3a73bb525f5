//! The four states in which a file of a node can be found.

use std::fmt::Display;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Fact<T> {
    Known(T),
    /// The host has no such file.
    Absent,
    /// The host could not read the file, for this reason.
    Unreadable(String),
    /// The file was read, and cannot be decoded for this reason.
    Corrupt(String),
}

impl<T> Fact<T> {
    /// `None` does not show that the file is absent.
    pub(crate) fn known(&self) -> Option<&T> {
        match self {
            Fact::Known(value) => Some(value),
            Fact::Absent | Fact::Unreadable(_) | Fact::Corrupt(_) => None,
        }
    }

    /// What is wrong with the file, as in `is corrupt (REASON)`. `None` if it is known or absent.
    pub(crate) fn fault(&self) -> Option<String> {
        match self {
            Fact::Known(_) | Fact::Absent => None,
            Fact::Unreadable(why) => Some(format!("cannot be read ({why})")),
            Fact::Corrupt(why) => Some(format!("is corrupt ({why})")),
        }
    }

    /// Decodes a known value. An error makes the fact corrupt.
    pub(super) fn decode<U, E: Display>(&self, decode: impl FnOnce(&T) -> Result<U, E>) -> Fact<U> {
        match self {
            Fact::Known(value) => {
                decode(value).map_or_else(|why| Fact::Corrupt(why.to_string()), Fact::Known)
            }
            Fact::Absent => Fact::Absent,
            Fact::Unreadable(why) => Fact::Unreadable(why.clone()),
            Fact::Corrupt(why) => Fact::Corrupt(why.clone()),
        }
    }
}

impl<T> From<Option<T>> for Fact<T> {
    fn from(value: Option<T>) -> Fact<T> {
        value.map_or(Fact::Absent, Fact::Known)
    }
}
