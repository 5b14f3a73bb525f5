//! Four-letter words: recognising them, and writing their answers in Apache ZooKeeper's format.
//!
//! The answer to `srvr` can also be parsed (`report`): this is how the operator's commands learn a server's state.
//! Deliberately absent: collecting the data for the answers.

mod report;

pub use report::{ClientLine, Latency, Mode, ReportError, ServerReport, SessionPart};

use std::fmt::Write;

macro_rules! words {
    ($($(#[$doc:meta])* $name:ident = $text:literal;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Word { $($(#[$doc])* $name,)* }

        pub const ALL: &[Word] = &[$(Word::$name,)*];

        impl Word {
            pub fn text(self) -> &'static str {
                match self { $(Word::$name => $text,)* }
            }
        }
    };
}

words! {
    /// Prints the configuration.
    Conf = "conf";
    /// Lists client connections with all their counters.
    Cons = "cons";
    /// Resets the counters of the connections.
    Crst = "crst";
    /// Prints the sizes of the data directories.
    Dirs = "dirs";
    /// Lists sessions and ephemerals.
    Dump = "dump";
    /// Prints the environment.
    Envi = "envi";
    /// Prints the trace mask.
    Gtmk = "gtmk";
    /// Lists recent digests of the tree.
    Hash = "hash";
    /// Tells whether the server is read-only.
    Isro = "isro";
    /// Stops the server.
    Kill = "kill";
    /// Lists metrics.
    Mntr = "mntr";
    /// Lists requests in flight.
    Reqs = "reqs";
    /// Tells that the process is running.
    Ruok = "ruok";
    /// Resets the counters of the server.
    Srst = "srst";
    /// Prints the state of the server.
    Srvr = "srvr";
    /// Prints the state of the server and lists its clients.
    Stat = "stat";
    /// Sets the trace mask.
    Stmk = "stmk";
    /// Lists watches by session.
    Wchc = "wchc";
    /// Lists watches by path.
    Wchp = "wchp";
    /// Prints the number of watches.
    Wchs = "wchs";
}

/// Recognises a word in the first bytes of a connection. Returns it with its length, which includes a line end (`\n` or
/// `\r\n`) if one has arrived. `None` if the first four bytes are not a word, or fewer have arrived. A client's frame
/// cannot be taken for a word: its length would be far above `jute.maxbuffer`.
pub fn recognise(bytes: &[u8]) -> Option<(Word, usize)> {
    let letters = bytes.get(..4)?;
    let word = ALL.iter().copied().find(|w| w.text().as_bytes() == letters)?;
    if word == Word::Stmk {
        // The trace mask follows. Its first byte could look like a line end.
        return Some((word, 4));
    }
    let end = match &bytes[4..] {
        [b'\r', b'\n', ..] => 2,
        [b'\n', ..] => 1,
        _ => 0,
    };
    Some((word, 4 + end))
}

/// Whether these bytes are `stmk` without its complete argument of eight bytes.
pub fn is_unfinished(bytes: &[u8]) -> bool {
    bytes.starts_with(b"stmk") && bytes.len() < 12
}

/// The answer to `ruok`, without a line end.
pub const IMOK: &str = "imok";
/// What a server without a leader answers to all words except ruok, isro and envi.
pub const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests\n";

/// The answer to a word that the whitelist does not allow.
pub fn refusal(word: Word) -> String {
    format!("{} is not executed because it is not in the whitelist.\n", word.text())
}

/// The answer to `isro`, without a line end. `read_only` is `None` if the server does not serve clients.
pub fn isro(read_only: Option<bool>) -> &'static str {
    match read_only {
        Some(true) => "ro",
        Some(false) => "rw",
        None => "null",
    }
}

pub fn envi<'a>(entries: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let mut out = String::from("Environment:\n");
    for (key, value) in entries {
        let _ = writeln!(out, "{key}={value}");
    }
    out
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfReport<'a> {
    /// -1 for none.
    pub client_port: i32,
    /// The client port for TLS; -1 for none.
    pub secure_client_port: i32,
    /// The directory of the snapshots, `version-2` included.
    pub data_dir: &'a str,
    /// Total size of the files there, in bytes.
    pub data_dir_size: u64,
    /// The directory of the logs, `version-2` included.
    pub data_log_dir: &'a str,
    /// Total size of the files there, in bytes.
    pub data_log_size: u64,
    pub tick_time: u64,
    /// Largest number of connections from one client address.
    pub max_client_cnxns: i32,
    pub min_session_timeout: u64,
    pub max_session_timeout: u64,
    /// Backlog of the client port; -1 for the system's default.
    pub listen_backlog: i32,
    /// Server id, as in `myid`; 0 for a standalone server.
    pub server_id: i64,
    /// `None` for a standalone server.
    pub quorum: Option<QuorumConf<'a>>,
}

/// The part of `conf` that only members of an ensemble have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuorumConf<'a> {
    /// In ticks.
    pub init_limit: u32,
    /// In ticks.
    pub sync_limit: u32,
    /// Always 3.
    pub election_alg: i32,
    /// Election ports of this server, separated by `|`.
    pub election_port: &'a str,
    /// Quorum ports of this server, separated by `|`.
    pub quorum_port: &'a str,
    pub observer: bool,
    /// The member list, as in `/zookeeper/config`.
    pub members: &'a str,
}

impl ConfReport<'_> {
    /// The answer to `conf`. In an ensemble it ends with the member list, without a line end.
    pub fn text(&self) -> String {
        let mut out = String::new();
        let mut line = |key: &str, value: &dyn std::fmt::Display| {
            let _ = writeln!(out, "{key}={value}");
        };
        line("clientPort", &self.client_port);
        line("secureClientPort", &self.secure_client_port);
        line("dataDir", &self.data_dir);
        line("dataDirSize", &self.data_dir_size);
        line("dataLogDir", &self.data_log_dir);
        line("dataLogSize", &self.data_log_size);
        line("tickTime", &self.tick_time);
        line("maxClientCnxns", &self.max_client_cnxns);
        line("minSessionTimeout", &self.min_session_timeout);
        line("maxSessionTimeout", &self.max_session_timeout);
        line("clientPortListenBacklog", &self.listen_backlog);
        line("serverId", &self.server_id);
        if let Some(quorum) = &self.quorum {
            line("initLimit", &quorum.init_limit);
            line("syncLimit", &quorum.sync_limit);
            line("electionAlg", &quorum.election_alg);
            line("electionPort", &quorum.election_port);
            line("quorumPort", &quorum.quorum_port);
            line("peerType", &i32::from(quorum.observer));
            out.push_str("membership: \n");
            out.push_str(quorum.members);
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_recognised_with_and_without_a_line_end() {
        assert_eq!(recognise(b"srvr"), Some((Word::Srvr, 4)));
        assert_eq!(recognise(b"ruok\n"), Some((Word::Ruok, 5)));
        assert_eq!(recognise(b"mntr\r\nx"), Some((Word::Mntr, 6)));
        assert_eq!(recognise(b"srv"), None);
        assert_eq!(recognise(b"\0\0\0\x2d"), None);
        for word in ALL {
            let as_length = i32::from_be_bytes(word.text().as_bytes().try_into().unwrap());
            assert!(as_length as usize > crate::limits::JUTE_MAX_BUFFER);
        }
    }

    #[test]
    fn a_refusal_names_the_word() {
        assert_eq!(refusal(Word::Dump), "dump is not executed because it is not in the whitelist.\n");
    }

    #[test]
    fn lines_of_envi() {
        assert_eq!(envi([("os.name", "Linux")]), "Environment:\nos.name=Linux\n");
    }
}
