//! Connections with what their sessions watch and which ephemerals they have, read from the lists of `cons`, `wchc` and `dump`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Paths that are listed of one session. It may have a million watches.
const PATHS_MAX: usize = 100;

/// The watched paths or the ephemerals of one session.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Paths {
    /// Includes the paths that were hidden.
    pub count: usize,
    /// A path on each line, which takes less memory than a string for each.
    lines: String,
}

impl Paths {
    fn push(&mut self, path: &str) {
        self.count += 1;
        self.lines.extend([path, "\n"]);
    }

    fn hide(&mut self, hidden: &BTreeSet<String>) {
        let kept = self.lines.lines().filter(|path| !hidden.contains(*path));
        self.lines = kept.flat_map(|path| [path, "\n"]).collect();
    }

    /// The paths that an answer lists. Those that contain `text` come first.
    fn first<'a>(&'a self, text: &'a str) -> impl Iterator<Item = &'a str> {
        let found = self.lines.lines().filter(move |path| path.contains(text));
        let others = self.lines.lines().filter(move |path| !path.contains(text));
        found.chain(others).take(PATHS_MAX)
    }
}

/// A client's connection. One whose `node` and `address` are empty stands for a session that owns ephemerals, and of which no
/// server has listed a connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Connection {
    pub node: String,
    pub address: String,
    /// Absent where the server does not tell.
    pub tls: Option<bool>,
    /// Absent where the server tells only the connections (`stat`).
    pub session: Option<String>,
    pub queued: u64,
    pub received: u64,
    pub sent: u64,
    /// Session timeout in milliseconds.
    timeout: Option<u64>,
    /// When this server took over the session, in milliseconds since 1970.
    since: Option<u64>,
    /// Mean latency in milliseconds.
    latency: Option<u64>,
    #[serde(skip)]
    pub watches: Paths,
    #[serde(skip)]
    pub ephemerals: Paths,
}

impl Connection {
    fn is_called(&self, name: &str) -> bool {
        self.session.as_deref().unwrap_or(&self.address) == name
    }

    /// Whether this text is in it, or in one of its paths.
    fn has(&self, text: &str) -> bool {
        self.session.as_ref().is_some_and(|session| session.contains(text))
            || self.address.contains(text)
            || self.node.contains(text)
            || self.paths().iter().any(|paths| paths.lines.contains(text))
    }

    fn paths(&self) -> [&Paths; 2] {
        [&self.watches, &self.ephemerals]
    }
}

/// Reads the answer to `cons` or `stat`.
pub fn connections(node: &str, cons: &str) -> impl Iterator<Item = Connection> {
    cons.lines().filter_map(move |line| connection(node, line))
}

/// Reads a line of `cons` or `stat`. `None` for other lines, and for the connection on which the word was asked.
fn connection(node: &str, line: &str) -> Option<Connection> {
    let (head, fields) = line.strip_prefix(" /")?.strip_suffix(')')?.split_once("](")?;
    let (address, interest) = head.rsplit_once('[')?;
    let fields: BTreeMap<&str, &str> = fields.split(',').filter_map(|field| field.split_once('=')).collect();
    let number = |key| fields.get(key).and_then(|value| value.parse().ok());
    let is_own = interest == "0" && !fields.contains_key("sid");
    (!is_own).then(|| Connection {
        node: node.to_owned(),
        address: address.to_owned(),
        tls: fields.get("tls").and_then(|value| value.parse().ok()),
        session: fields.get("sid").map(|id| (*id).to_owned()),
        queued: number("queued").unwrap_or(0),
        received: number("recved").unwrap_or(0),
        sent: number("sent").unwrap_or(0),
        timeout: number("to"),
        since: number("est"),
        latency: number("avglat"),
        ..Connection::default()
    })
}

/// Reads the paths that follow each session in `wchc` and in the second part of `dump`.
fn by_session(text: &str) -> BTreeMap<String, Paths> {
    let mut out = BTreeMap::<String, Paths>::new();
    let mut session = None;
    for line in text.lines() {
        match (line.strip_prefix('\t'), &session) {
            (Some(path), Some(session)) if path.starts_with('/') => {
                out.entry(String::clone(session)).or_default().push(path);
            }
            (Some(_), _) => {}
            (None, _) => session = line.starts_with("0x").then(|| line.trim_end_matches(':').to_owned()),
        }
    }
    out
}

/// Query of `/api/sessions`.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct SessionsWanted {
    /// Only connections with this text in their session, address or server, or in a path.
    #[serde(default)]
    pub find: String,
    /// How many rows the web UI shows.
    pub count: usize,
    /// The session or address whose paths are shown.
    #[serde(default)]
    pub open: String,
}

/// What the servers have told.
#[derive(Debug, Default)]
pub struct Sessions {
    pub connections: Vec<Connection>,
    /// Words that they do not answer.
    pub refused: Vec<&'static str>,
    /// Why sessions may be missing.
    pub problems: Vec<String>,
    /// The ephemerals of sessions that are not connected to the server that has listed them. Every server lists all ephemerals.
    owned_elsewhere: BTreeMap<String, Paths>,
    has_hidden_paths: bool,
}

impl Sessions {
    /// Adds what one server lists. Each list is empty if the server keeps it to itself.
    pub fn add(&mut self, node: &str, cons: &str, watches: &str, dump: &str) {
        let (mut watches, mut ephemerals) = (by_session(watches), by_session(dump));
        for mut connection in connections(node, cons) {
            if let Some(session) = &connection.session {
                connection.watches = watches.remove(session).unwrap_or_default();
                connection.ephemerals = ephemerals.remove(session).unwrap_or_default();
            }
            self.connections.push(connection);
        }
        self.owned_elsewhere.extend(ephemerals);
    }

    /// Adds what another server has told.
    pub fn merge(&mut self, other: Sessions) {
        self.connections.extend(other.connections);
        self.refused.extend(other.refused);
        self.problems.extend(other.problems);
        self.owned_elsewhere.extend(other.owned_elsewhere);
    }

    /// Ends the list after the last server: adds the sessions without a connection, and sorts it as the web UI shows it.
    pub fn finish(&mut self) {
        let mut unconnected = std::mem::take(&mut self.owned_elsewhere);
        for connection in &mut self.connections {
            if let Some(ephemerals) =
                connection.session.as_ref().and_then(|session| unconnected.remove(session))
            {
                connection.ephemerals = ephemerals;
            }
        }
        for (session, ephemerals) in unconnected {
            self.connections.push(Connection { session: Some(session), ephemerals, ..Connection::default() });
        }
        self.refused.sort_unstable();
        self.refused.dedup();
        self.connections
            .sort_by(|a, b| (&a.node, &a.session, &a.address).cmp(&(&b.node, &b.session, &b.address)));
    }

    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.connections.iter().flat_map(Connection::paths).flat_map(|paths| paths.lines.lines())
    }

    /// Neither lists nor searches these paths. They are counted all the same.
    pub fn hide_paths(&mut self, hidden: &BTreeSet<String>) {
        self.has_hidden_paths |= !hidden.is_empty();
        for connection in &mut self.connections {
            connection.watches.hide(hidden);
            connection.ephemerals.hide(hidden);
        }
    }

    /// The paths that the answer lists.
    pub fn listed(&self, wanted: &SessionsWanted) -> BTreeSet<String> {
        let open = self.connections.iter().filter(|connection| connection.is_called(&wanted.open));
        open.flat_map(Connection::paths)
            .flat_map(|paths| paths.first(&wanted.find))
            .map(str::to_owned)
            .collect()
    }

    /// The answer: the connections to show, and their total number. Only paths in `known` are listed.
    pub fn answer(&self, wanted: &SessionsWanted, known: Option<&BTreeSet<String>>) -> Value {
        let found: Vec<&Connection> = self.connections.iter().filter(|c| c.has(&wanted.find)).collect();
        let row = |connection: &&Connection| {
            let mut row = json!(connection);
            for (key, paths) in [("watches", &connection.watches), ("ephemerals", &connection.ephemerals)] {
                let mut first = Vec::new();
                if connection.is_called(&wanted.open) {
                    let is_known = |path: &&str| known.is_none_or(|known| known.contains(*path));
                    first.extend(paths.first(&wanted.find).filter(is_known));
                }
                row[key] = json!({ "count": paths.count, "first": first });
            }
            row
        };
        let rows: Vec<Value> = found.iter().take(wanted.count).map(row).collect();
        let mut problems = self.problems.clone();
        if self.has_hidden_paths && !wanted.find.is_empty() {
            problems.push("Paths below protected znodes were not searched.".into());
        }
        json!({
            "all": self.connections.len(),
            "unconnected": self.connections.iter().filter(|connection| connection.address.is_empty()).count(),
            "found": found.len(),
            "connections": rows,
            "refused": self.refused,
            "problems": problems,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_read_as_servers_list_them() {
        let line = " /[::1]:4711[1](queued=0,recved=12,sent=13,sid=0x1000,lop=PING,est=1795366861000,to=10000,lcxid=0x4,\
                    lzxid=0x1,lresp=5,llat=0,minlat=0,avglat=2,maxlat=9,tls=true)";
        let read = connection("zk1", line).unwrap();
        let expected = Connection {
            node: "zk1".into(),
            address: "[::1]:4711".into(),
            tls: Some(true),
            session: Some("0x1000".into()),
            received: 12,
            sent: 13,
            timeout: Some(10_000),
            since: Some(1_795_366_861_000),
            latency: Some(2),
            ..Connection::default()
        };
        assert_eq!(read, expected);
        assert_eq!(connection("zk1", " /127.0.0.1:1[0](queued=0,recved=1,sent=0)"), None);
        assert_eq!(connection("zk1", "Zookeeper version: 3.9.5"), None);
    }

    #[test]
    fn paths_belong_to_the_session_before_them() {
        let dump = "SessionTracker dump:\nSession Sets (1)/(1):\n1 expire at x:\n\t0x7\nephemeral nodes dump:\n\
                    Sessions with Ephemerals (1):\n0x7:\n\t/a\n\t/b\n";
        let read = by_session(dump);
        assert_eq!(read.len(), 1);
        assert_eq!(read["0x7"], Paths { count: 2, lines: "/a\n/b\n".into() });
        assert_eq!(by_session("0x7\n\t/a\n")["0x7"].count, 1);
    }
    #[test]
    fn only_as_many_connections_are_told_as_are_shown() {
        let mut all = Sessions::default();
        let line = |n: usize| format!(" /10.0.0.1:{n}[1](queued=0,recved=1,sent=1,sid=0x{n:x},to=10000)\n");
        let cons: String = (1..=10_000).map(line).collect();
        let watches: String = (1..=10_000).map(|n| format!("0x{n:x}\n\t/watched/{n}\n")).collect();
        all.add("zk1", &cons, &watches, "");
        all.finish();
        let first =
            all.answer(&SessionsWanted { count: 200, open: "0x1".into(), ..SessionsWanted::default() }, None);
        assert_eq!((&first["all"], &first["found"]), (&json!(10_000), &json!(10_000)));
        assert_eq!(first["connections"].as_array().unwrap().len(), 200);
        assert_eq!(first["connections"][0]["watches"], json!({ "count": 1, "first": ["/watched/1"] }));
        assert_eq!(first["connections"][1]["watches"], json!({ "count": 1, "first": [] }));
        let find = "/watched/777".to_owned();
        let found = all.answer(&SessionsWanted { count: 5, find, ..SessionsWanted::default() }, None);
        assert_eq!((&found["found"], found["connections"].as_array().unwrap().len()), (&json!(11), 5));
    }
}
