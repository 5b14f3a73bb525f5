//! Admin commands on the control socket in a server's `run` directory: one line, and one line in answer.
//!
//! The socket needs no password: only the server's user and root can use it.

use super::words::{self, Word};
use crate::ids::Sid;
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

/// The name of the socket, in the directory of the server's state file.
pub const SOCKET: &str = "server.sock";

/// The socket's path through an open descriptor of its directory. The path of a socket may have 107 bytes only, and directories
/// may have longer ones.
pub fn socket_through(directory: i32) -> String {
    format!("/proc/self/fd/{directory}/{SOCKET}")
}

/// The path by which the socket in `dir` is bound and reached, while `dir` is open as the descriptor `directory`. Only Linux has
/// paths through descriptors.
pub fn socket_in(dir: &Path, directory: i32) -> PathBuf {
    if cfg!(target_os = "linux") { socket_through(directory).into() } else { dir.join(SOCKET) }
}

pub const LINE_MAX: u64 = 1 << 20;

/// An admin command for a running server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// Transfer leadership to this server; `None`: to any that can lead.
    Lead(Option<Sid>),
    /// The ensemble has these members from now on: the complete list, as dynamic configuration.
    Members(String),
    /// These servers have taken over their ids from servers on other hosts, at these times (`zkctl.joined.N`).
    Joined(BTreeMap<Sid, i64>),
    /// Servers at these hosts are about to join. Until they are members, their certificates are accepted, too.
    Expect(Vec<String>),
    /// Write a snapshot now. The answer is the path of its file.
    Snapshot,
    /// Write log lines from this level on: `error`, `warn`, `info`, `debug` or `trace`.
    LogLevel(String),
    /// The answer to a four-letter word, such as `cons`. The whitelist applies only to the network.
    List(Word),
    /// The load samples after this second, counted from 1970.
    History(u64),
}

impl Order {
    /// Parses a line that `Display` has written. The error says what is wrong with it.
    pub fn parse(line: &str) -> Result<Order, String> {
        let (name, rest) = line.trim_end().split_once(' ').unwrap_or((line.trim_end(), ""));
        match (name, rest) {
            ("lead", "") => Ok(Order::Lead(None)),
            ("lead", sid) => match sid.parse() {
                Ok(sid) => Ok(Order::Lead(Some(Sid(sid)))),
                Err(_) => Err(format!("`{sid}` is not a server id")),
            },
            ("members", list) if !list.is_empty() => Ok(Order::Members(list.replace(',', "\n"))),
            ("joined", list) => {
                let entry = |text: &str| {
                    let (sid, at) = text.split_once('=')?;
                    Some((Sid(sid.parse().ok()?), at.parse().ok()?))
                };
                let entries = list.split(',').map(entry).collect::<Option<_>>();
                entries
                    .map(Order::Joined)
                    .ok_or_else(|| format!("`{list}` is not a list of server ids with times"))
            }
            ("expect", hosts) if !hosts.is_empty() => {
                Ok(Order::Expect(hosts.split(',').map(str::to_owned).collect()))
            }
            ("snapshot", "") => Ok(Order::Snapshot),
            ("list", word) => {
                let known = words::ALL.iter().copied().find(|known| known.text() == word);
                known.map(Order::List).ok_or_else(|| format!("`{word}` is not a four-letter word"))
            }
            ("history", after) => {
                after.parse().map(Order::History).map_err(|_| format!("`{after}` is not a time"))
            }
            ("log-level", level) if !level.is_empty() => Ok(Order::LogLevel(level.to_owned())),
            _ => Err(format!(
                "this server does not know the admin command `{name}`; it may be an earlier release"
            )),
        }
    }
}

impl fmt::Display for Order {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Order::Lead(None) => f.write_str("lead"),
            Order::Lead(Some(sid)) => write!(f, "lead {sid}"),
            Order::Members(list) => write!(f, "members {}", list.trim_end().replace('\n', ",")),
            Order::Joined(servers) => {
                let entries: Vec<String> = servers.iter().map(|(sid, at)| format!("{sid}={at}")).collect();
                write!(f, "joined {}", entries.join(","))
            }
            Order::Expect(hosts) => write!(f, "expect {}", hosts.join(",")),
            Order::Snapshot => f.write_str("snapshot"),
            Order::LogLevel(level) => write!(f, "log-level {level}"),
            Order::List(word) => write!(f, "list {}", word.text()),
            Order::History(after) => write!(f, "history {after}"),
        }
    }
}

const MEMBERS_CHANGED: &str = "the members have version ";

/// What the server answers when the ensemble has a new member list.
pub fn members_changed(version: u64) -> String {
    format!("{MEMBERS_CHANGED}{version:x}")
}

/// The version in an answer that `members_changed` has written.
pub fn members_version(answer: &str) -> Option<u64> {
    u64::from_str_radix(answer.strip_prefix(MEMBERS_CHANGED)?, 16).ok()
}

/// The answer to an admin command: what was done, or why nothing was.
pub type Outcome = Result<String, String>;

/// The line for an answer.
pub fn answer(outcome: &Outcome) -> String {
    let (word, text) = match outcome {
        Ok(text) => ("done", text),
        Err(text) => ("refused", text),
    };
    format!("{word} {}\n", text.replace('\n', " "))
}

/// Parses a line that `answer` has written. `None` if the server exited before it answered.
pub fn outcome(line: &str) -> Option<Outcome> {
    let (word, text) = line.strip_suffix('\n')?.split_once(' ')?;
    match word {
        "done" => Some(Ok(text.to_owned())),
        "refused" => Some(Err(text.to_owned())),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_and_answers_survive_the_wire() {
        let members = "server.1=a:1:2;3\nserver.2=b:1:2:observer;3".to_owned();
        let orders = [
            Order::Lead(None),
            Order::Lead(Some(Sid(3))),
            Order::Members(members),
            Order::Joined(BTreeMap::from([(Sid(3), 20_261_218_183_227), (Sid(4), 1)])),
            Order::Expect(vec!["zk4".into(), "fd00::4".into()]),
            Order::Snapshot,
            Order::LogLevel("debug".into()),
            Order::List(Word::Cons),
            Order::History(1_795_366_861),
        ];
        for order in orders {
            assert_eq!(Order::parse(&format!("{order}\n")), Ok(order));
        }
        for outcome in [Ok("server 3 leads".into()), Err(String::new())] {
            assert_eq!(self::outcome(&answer(&outcome)), Some(outcome));
        }
    }

    #[test]
    fn the_answer_to_new_members_has_their_version() {
        assert_eq!(members_version(&members_changed(0x1_0000_002f)), Some(0x1_0000_002f));
        assert_eq!(members_version("server 3 leads"), None);
    }

    #[test]
    fn what_is_no_order_is_refused() {
        for line in [
            "",
            "lead x",
            "members",
            "snapshot now",
            "joined 3",
            "expect",
            "log-level",
            "list x",
            "history",
            "halt",
        ] {
            assert!(Order::parse(line).is_err(), "{line}");
        }
        for line in ["", "done", "done x", "later x\n"] {
            assert_eq!(outcome(line), None, "{line}");
        }
    }
}
