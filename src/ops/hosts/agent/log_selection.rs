//! Which lines of a log the operator wants. The host selects them, and the operator again, since earlier agents send all.

use serde::{Deserialize, Serialize};

/// The level stands among the first words of a line: after the time, and in Apache's format after `[myid:1]`.
const WORDS_UP_TO_LEVEL: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LogLevel {
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

impl LogLevel {
    fn of(line: &str) -> Option<LogLevel> {
        let words = line.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| !word.is_empty());
        words.take(WORDS_UP_TO_LEVEL).find_map(|word| match word {
            "FATAL" | "ERROR" => Some(LogLevel::Error),
            "WARN" => Some(LogLevel::Warn),
            "INFO" => Some(LogLevel::Info),
            "DEBUG" => Some(LogLevel::Debug),
            "TRACE" => Some(LogLevel::Trace),
            _ => None,
        })
    }
}

/// The conditions that each line must meet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogSearch {
    /// The earliest time, in a form that sorts among the times in logs.
    pub since: Option<String>,
    /// A word of letters and digits, such as a session's id.
    pub word: Option<String>,
    /// The least severe level.
    pub level: Option<LogLevel>,
}

impl LogSearch {
    /// Whether a line has the word and the level. `last` is the level of the log's line before it, and is updated: a line without
    /// a level, such as one of a stack trace, continues that line.
    pub fn selects(&self, line: &str, last: &mut Option<LogLevel>) -> bool {
        let has_level = self.level.is_none_or(|lowest| {
            *last = LogLevel::of(line).or(*last);
            last.is_none_or(|level| level <= lowest)
        });
        let has_word = |wanted: &String| {
            line.contains(wanted)
                && line.split(|c: char| !c.is_ascii_alphanumeric()).any(|word| word == wanted)
        };
        has_level && self.word.as_ref().is_none_or(has_word)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_read_in_every_format_and_a_stack_trace_stays_with_its_line() {
        let (search, mut last) = (LogSearch { level: Some(LogLevel::Warn), ..LogSearch::default() }, None);
        for (line, is_selected) in [
            ("Error: Could not create the Java Virtual Machine.", true),
            ("2026-12-17T10:00:00.123Z [myid:1] - WARN  [main:Learner@1] - INFO is lost", true),
            ("java.io.EOFException: null", true),
            ("2026-12-17T10:00:00.123456Z  INFO ERROR is a znode's name", false),
            ("  and more", false),
            (r#"{"level":"ERROR","message":"the disk is full"}"#, true),
            ("2026-12-17T10:00:01.123Z [myid:] - INFO  [main:Learner@2] - synced", false),
        ] {
            assert_eq!(search.selects(line, &mut last), is_selected, "{line}");
        }
    }

    #[test]
    fn a_session_is_not_found_in_a_longer_id() {
        let search = LogSearch { word: Some("0x4a1".into()), ..LogSearch::default() };
        let lines = ["session 0x4a1 expired", "session 0x4a11 expired"];
        assert_eq!(lines.map(|line| search.selects(line, &mut None)), [true, false]);
    }
}
