//! The answers to `srvr`, `stat` and `cons`. The answers to `srvr` and `stat` can also be parsed.
//!
//! Answers of all versions are parsed. Unknown lines are skipped, and missing ones give a default value; only the line
//! `Mode` is required.

use std::fmt::{self, Write};
use std::net::SocketAddr;
use thiserror::Error as ThisError;

/// The role in which a server serves clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Leader,
    Follower,
    Observer,
    /// The server is configured to run without an ensemble.
    Standalone,
    /// The server has no connection to a quorum, and serves reads only.
    ReadOnly,
}

impl Mode {
    const ALL: [Mode; 5] = [Mode::Leader, Mode::Follower, Mode::Observer, Mode::Standalone, Mode::ReadOnly];

    pub fn parse(text: &str) -> Option<Mode> {
        Mode::ALL.into_iter().find(|m| m.text() == text)
    }

    pub fn text(self) -> &'static str {
        match self {
            Mode::Leader => "leader",
            Mode::Follower => "follower",
            Mode::Observer => "observer",
            Mode::Standalone => "standalone",
            Mode::ReadOnly => "read-only",
        }
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

/// Request latencies in milliseconds since the last reset.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Latency {
    pub min: i64,
    pub avg: f64,
    pub max: i64,
}

/// A client connection, as `stat` and `cons` list it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientLine {
    pub peer: SocketAddr,
    /// What the server waits for at the socket: 1 for data to read, 4 for room to write.
    pub interest: u32,
    /// Requests that are not answered yet.
    pub queued: i64,
    pub received: i64,
    pub sent: i64,
    /// What `cons` lists in addition, if the connection has a session.
    pub session: Option<SessionPart>,
    /// Whether the connection uses TLS. Reported on the control socket only.
    pub is_secure: Option<bool>,
}

/// What `cons` lists of a connection with a session, in addition to what `stat` lists. Times are in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionPart {
    pub session: i64,
    /// The last operation, abbreviated (`OpCode::letters`); `NA` before the first.
    pub last_operation: &'static str,
    /// When this server took over the session, in milliseconds since 1970.
    pub established: i64,
    pub timeout: i32,
    /// Xid of the last request.
    pub last_cxid: Option<i32>,
    /// Zxid in the last answer; -1 before the first.
    pub last_zxid: i64,
    /// When the last answer was sent, in milliseconds since the server's start.
    pub last_response: u64,
    /// Latency of the last request.
    pub last_latency: u64,
    /// Shortest, mean and longest latency.
    pub latencies: [i64; 3],
}

impl fmt::Display for ClientLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " /{}[{:x}]", self.peer, self.interest)?;
        write!(f, "(queued={},recved={},sent={}", self.queued, self.received, self.sent)?;
        if let Some(s) = &self.session {
            write!(f, ",sid=0x{:x},lop={}", s.session, s.last_operation)?;
            write!(f, ",est={},to={}", s.established, s.timeout)?;
            if let Some(cxid) = s.last_cxid {
                write!(f, ",lcxid=0x{cxid:x}")?;
            }
            write!(f, ",lzxid=0x{:x},lresp={},llat={}", s.last_zxid, s.last_response, s.last_latency)?;
            let [min, avg, max] = s.latencies;
            write!(f, ",minlat={min},avglat={avg},maxlat={max}")?;
        }
        if let Some(is_secure) = self.is_secure {
            write!(f, ",tls={is_secure}")?;
        }
        write!(f, ")")
    }
}

/// The answer to `srvr`.
#[derive(Clone, Debug, PartialEq)]
pub struct ServerReport {
    /// Version, revision and build date: everything after `Zookeeper version: `.
    pub version: String,
    pub latency: Latency,
    pub received: i64,
    pub sent: i64,
    pub connections: i64,
    /// Requests that are not answered yet.
    pub outstanding: i64,
    /// Zxid of the last applied txn.
    pub zxid: u64,
    pub mode: Mode,
    /// Number of znodes; the root counts twice.
    pub node_count: i64,
    /// Sizes of the last, the smallest and the largest proposal in bytes; -1 before the first. Only leaders have them.
    pub proposal_sizes: Option<[i64; 3]>,
}

/// Why a server's answer is not an answer to `srvr`.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
pub enum ReportError {
    /// The process is running, but has no leader or is still loading its database.
    #[error("the server is not serving requests")]
    NotServing,
    #[error("the server does not answer this four-letter word, because the word is not in its whitelist")]
    NotAllowed,
    /// The server closed the connection without an answer.
    #[error("the server answered nothing")]
    Empty,
    /// The value in this line cannot be parsed.
    #[error("cannot read the line `{0}`")]
    Line(String),
    /// There is no line `Mode`, so this is something else than a ZooKeeper server's answer.
    #[error("the answer is not from a ZooKeeper server: it has no line `Mode`")]
    NoMode,
}

impl ServerReport {
    /// The answer to `srvr`. In the answer to `stat`, the clients are between its two parts.
    pub fn text(&self) -> String {
        self.version_part() + &self.state_part()
    }

    /// The first lines: version, and whether the server is read-only.
    pub fn version_part(&self) -> String {
        let read_only = match self.mode {
            Mode::ReadOnly => "READ-ONLY mode; serving only read-only clients\n",
            _ => "",
        };
        format!("Zookeeper version: {}\n{read_only}", self.version)
    }

    /// The lines from the latency on.
    pub fn state_part(&self) -> String {
        let mut out = String::new();
        // Writing to a String cannot fail.
        let _ = self.write_state(&mut out);
        out
    }

    fn write_state(&self, out: &mut String) -> fmt::Result {
        let Latency { min, avg, max } = self.latency;
        // Apache ZooKeeper rounds to four decimal places and always shows at least one.
        let avg = (avg * 10_000.0).round() / 10_000.0;
        writeln!(out, "Latency min/avg/max: {min}/{avg:?}/{max}")?;
        writeln!(out, "Received: {}", self.received)?;
        writeln!(out, "Sent: {}", self.sent)?;
        writeln!(out, "Connections: {}", self.connections)?;
        writeln!(out, "Outstanding: {}", self.outstanding)?;
        writeln!(out, "Zxid: 0x{:x}", self.zxid)?;
        writeln!(out, "Mode: {}", self.mode)?;
        writeln!(out, "Node count: {}", self.node_count)?;
        if let Some([last, min, max]) = self.proposal_sizes {
            writeln!(out, "Proposal sizes last/min/max: {last}/{min}/{max}")?;
        }
        Ok(())
    }

    /// Parses the answer to `srvr` or `stat` of any server since 3.4.
    pub fn parse(text: &str) -> Result<ServerReport, ReportError> {
        if text.trim().is_empty() {
            return Err(ReportError::Empty);
        }
        if text.contains("not currently serving requests") {
            return Err(ReportError::NotServing);
        }
        if text.contains("is not executed because it is not in the whitelist") {
            return Err(ReportError::NotAllowed);
        }
        let mut mode = None;
        let mut report = ServerReport {
            version: String::new(),
            latency: Latency::default(),
            received: 0,
            sent: 0,
            connections: 0,
            outstanding: 0,
            zxid: 0,
            mode: Mode::Standalone,
            node_count: 0,
            proposal_sizes: None,
        };
        for line in text.lines() {
            let Some((key, value)) = line.split_once(": ") else { continue };
            let read = match key {
                "Mode" => {
                    mode = Mode::parse(value.trim());
                    mode.is_some()
                }
                _ => report.read_line(key, value.trim()).is_some(),
            };
            if !read {
                return Err(ReportError::Line(line.to_owned()));
            }
        }
        report.mode = mode.ok_or(ReportError::NoMode)?;
        Ok(report)
    }

    /// Stores the value of a line. `None` if it cannot be parsed.
    fn read_line(&mut self, key: &str, value: &str) -> Option<()> {
        let int = || value.parse::<i64>().ok();
        match key {
            "Zookeeper version" => self.version = value.to_owned(),
            "Latency min/avg/max" => {
                let [min, avg, max] = three(value)?;
                self.latency =
                    Latency { min: min.parse().ok()?, avg: avg.parse().ok()?, max: max.parse().ok()? };
            }
            "Received" => self.received = int()?,
            "Sent" => self.sent = int()?,
            "Connections" => self.connections = int()?,
            "Outstanding" => self.outstanding = int()?,
            "Zxid" => self.zxid = u64::from_str_radix(value.strip_prefix("0x")?, 16).ok()?,
            "Node count" => self.node_count = int()?,
            "Proposal sizes last/min/max" => {
                let [last, min, max] = three(value)?;
                self.proposal_sizes = Some([last.parse().ok()?, min.parse().ok()?, max.parse().ok()?]);
            }
            _ => {}
        }
        Some(())
    }
}

fn three(value: &str) -> Option<[&str; 3]> {
    let parts: Vec<&str> = value.split('/').collect();
    parts.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: &str = "Zookeeper version: 3.9.3-c26634f34490bb0ea7a09cc51e05ede3b4e320ee, built on 2024-10-17 23:21 UTC\n\
        Latency min/avg/max: 0/1.5/4\n\
        Received: 8\n\
        Sent: 7\n\
        Connections: 1\n\
        Outstanding: 0\n\
        Zxid: 0x100000003\n\
        Mode: leader\n\
        Node count: 6\n\
        Proposal sizes last/min/max: 48/48/92\n";

    #[test]
    fn a_leaders_report_is_read_and_written_alike() {
        let report = ServerReport::parse(LEADER).unwrap();
        assert_eq!((report.mode, report.zxid, report.node_count), (Mode::Leader, 0x1_0000_0003, 6));
        assert_eq!(report.proposal_sizes, Some([48, 48, 92]));
        assert_eq!(report.text(), LEADER);
    }

    #[test]
    fn stat_lists_clients_and_is_read_too() {
        let report = ServerReport { mode: Mode::ReadOnly, ..ServerReport::parse(LEADER).unwrap() };
        let peer = "127.0.0.1:5".parse().unwrap();
        let client =
            ClientLine { peer, interest: 1, queued: 0, received: 3, sent: 2, session: None, is_secure: None };
        let text = format!("{}Clients:\n{client}\n\n{}", report.version_part(), report.state_part());
        assert!(text.contains(
            "serving only read-only clients\nClients:\n /127.0.0.1:5[1](queued=0,recved=3,sent=2)\n\nLatency"
        ));
        assert_eq!(ServerReport::parse(&text), Ok(report));
    }

    /// A line of `cons` as ZooKeeper 3.9.6 wrote it.
    #[test]
    fn a_connection_in_full() {
        let session = SessionPart {
            session: 0x100001de8340000,
            last_operation: "SETD",
            established: 1797506950661,
            timeout: 10000,
            last_cxid: Some(0xcf),
            last_zxid: 0xcc,
            last_response: 1965033,
            last_latency: 1,
            latencies: [0, 6, 57],
        };
        let peer = "127.0.0.1:47410".parse().unwrap();
        let line = ClientLine {
            peer,
            interest: 1,
            queued: 0,
            received: 208,
            sent: 209,
            session: Some(session),
            is_secure: None,
        };
        assert_eq!(
            line.to_string(),
            " /127.0.0.1:47410[1](queued=0,recved=208,sent=209,sid=0x100001de8340000,lop=SETD,\
             est=1797506950661,to=10000,lcxid=0xcf,lzxid=0xcc,lresp=1965033,llat=1,minlat=0,avglat=6,maxlat=57)"
        );
    }

    #[test]
    fn other_answers_are_told_apart() {
        for (text, error) in [
            ("", ReportError::Empty),
            (super::super::NOT_SERVING, ReportError::NotServing),
            ("srvr is not executed because it is not in the whitelist.\n", ReportError::NotAllowed),
            ("HTTP/1.1 400 Bad Request\n", ReportError::NoMode),
            ("Mode: chief\n", ReportError::Line("Mode: chief".into())),
            ("Mode: leader\nZxid: zz\n", ReportError::Line("Zxid: zz".into())),
        ] {
            assert_eq!(ServerReport::parse(text), Err(error), "{text:?}");
        }
        // A server of 3.4: an integer mean, and lines missing.
        let old = ServerReport::parse("Latency min/avg/max: 0/0/12\nMode: follower\n").unwrap();
        assert_eq!((old.latency.max, old.mode), (12, Mode::Follower));
    }
}
