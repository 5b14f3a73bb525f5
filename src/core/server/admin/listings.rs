//! Four-letter words that list connections, sessions, watches and requests: `stat`, `cons`, `dump`, `wchs`, `wchc`,
//! `wchp`, `reqs`.
//!
//! Long answers are made in slices, so that other clients are served in between. The next slice is made when the last
//! one is written to the client's socket. Not divided are `reqs`, and the watchers of one path in `wchp`.

use super::View;
use crate::server::connections::Client;
use crate::server::sessions::Sessions;
use crate::session::SessionTracker;
use crate::tree::EphemeralPlace;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::ops::Bound;
use std::vec;
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::time::{Millis, Now, java_date, rfc3339};
use zkctl_proto::wire::txn::TxnRecord;
use zkctl_proto::wire::words::{ClientLine, Word};

/// Lines written, or slots searched, in one slice: less than a millisecond's work.
const SLICE: usize = 2000;
/// As in Apache ZooKeeper, `dump` rounds the expiry times of connections up to multiples of this.
const EXPIRY_MS: u64 = 10_000;

/// Where a long answer continues.
#[derive(Debug)]
pub enum Listing {
    /// `stat`: from this connection on; `None` is its beginning.
    Clients(Option<ConnId>),
    /// `cons`: from this connection on.
    Connections(ConnId),
    /// `cons` with what only the operator of this host is told.
    ConnectionsWithTls(ConnId),
    /// `wchs`: from slot `next` on, with the counts so far.
    Summary { next: usize, clients: BTreeSet<ConnId>, paths: usize, watches: usize },
    /// `wchp`: from this slot on.
    WatchesByPath(usize),
    /// `wchc`: the rest of this connection's watches, by slot, then the connections after it. With `or_child` also the
    /// watches on children, which Apache ZooKeeper does not list.
    WatchesByClient { conn: ConnId, slots: vec::IntoIter<u32>, or_child: bool },
    /// `dump`, from its beginning.
    Dump,
    /// `dump`, first part: the rest of the sessions.
    Sessions(vec::IntoIter<DumpLine>),
    /// `dump`, second part: ephemerals from this place on. The session is that of the ephemeral listed last.
    Ephemerals(EphemeralPlace, Option<SessionId>),
    /// `dump`: the connections are sorted by expiry time, from this one on.
    Expiries(ConnId, BTreeMap<Millis, Vec<ConnId>>),
    /// `dump`, last part: the rest of the connections.
    ConnectionSets(vec::IntoIter<DumpLine>),
}

/// A line of `dump`. Its text is made when it is written, which takes longer than to collect all lines.
#[derive(Debug)]
pub enum DumpLine {
    Title(String),
    /// The number of sessions or connections that expire at one time.
    Set(usize, Millis),
    Session(SessionId),
    /// A session on a learner, which knows the timeout in milliseconds but not the deadline.
    GlobalSession(SessionId, i32),
    Connection(ConnId),
}

impl Listing {
    fn watches_by_client(or_child: bool) -> Listing {
        Listing::WatchesByClient { conn: ConnId(0), slots: Vec::new().into_iter(), or_child }
    }

    /// The second part of `dump`.
    pub fn ephemerals() -> Listing {
        Listing::Ephemerals(EphemeralPlace::FIRST, None)
    }

    /// Whether what follows are znodes or watches in groups: a title, and a line with a tab for each member.
    pub fn is_grouped(&self) -> bool {
        matches!(self, Listing::WatchesByPath(_) | Listing::WatchesByClient { .. } | Listing::Ephemerals(..))
    }

    /// Where the answer to `word` begins; `None` for words that are answered at once.
    pub fn of(word: Word) -> Option<Listing> {
        Some(match word {
            Word::Stat => Listing::Clients(None),
            Word::Cons => Listing::Connections(ConnId(0)),
            Word::Dump => Listing::Dump,
            Word::Wchs => Listing::Summary { next: 0, clients: BTreeSet::new(), paths: 0, watches: 0 },
            Word::Wchp => Listing::WatchesByPath(0),
            Word::Wchc => Listing::watches_by_client(false),
            _ => return None,
        })
    }

    /// The same for the operator of this host.
    pub fn for_operator(word: Word) -> Option<Listing> {
        match word {
            Word::Cons => Some(Listing::ConnectionsWithTls(ConnId(0))),
            Word::Wchc => Some(Listing::watches_by_client(true)),
            word => Listing::of(word),
        }
    }
}

impl View<'_> {
    /// The next slice of a long answer, and where it continues.
    pub(crate) fn list(&self, now: Now, listing: Listing) -> (String, Option<Listing>) {
        let mut text = String::new();
        let next = self.list_slice(now, listing, &mut text);
        (text, next)
    }

    /// One slice of the connections with TLS or of those without, and where the next one begins.
    pub(crate) fn client_lines(&self, from: ConnId, is_secure: bool) -> (Vec<ClientLine>, Option<ConnId>) {
        let mut clients = self.connections.range(from..);
        let lines = clients.by_ref().take(SLICE).filter(|(_, client)| client.is_secure() == is_secure);
        (lines.map(|(_, client)| client.cons_line()).collect(), clients.next().map(|(conn, _)| *conn))
    }

    fn list_slice(&self, now: Now, listing: Listing, text: &mut String) -> Option<Listing> {
        match listing {
            Listing::Clients(from) => self.list_clients(from, text).map(|next| Listing::Clients(Some(next))),
            Listing::Connections(from) => {
                self.list_connections(from, Client::cons_line, text).map(Listing::Connections)
            }
            Listing::ConnectionsWithTls(from) => {
                let line = |c: &Client| ClientLine { is_secure: Some(c.is_secure()), ..c.cons_line() };
                self.list_connections(from, line, text).map(Listing::ConnectionsWithTls)
            }
            Listing::Summary { next, mut clients, paths, watches } => {
                let (some, after) = self.connections.watches().data_watches(next, SLICE);
                let (paths, mut watches) = (paths + some.len(), watches);
                for (_, of_path) in some {
                    watches += of_path.len();
                    clients.extend(of_path);
                }
                if let Some(next) = after {
                    return Some(Listing::Summary { next, clients, paths, watches });
                }
                let clients = clients.len();
                _ = writeln!(text, "{clients} connections watching {paths} paths\nTotal watches:{watches}");
                None
            }
            Listing::WatchesByPath(next) => {
                let (some, after) = self.connections.watches().data_watches(next, SLICE);
                for (path, watchers) in some {
                    _ = writeln!(text, "{path}");
                    for conn in watchers {
                        _ = writeln!(text, "\t0x{:x}", self.session_of(conn));
                    }
                }
                if after.is_none() {
                    text.push('\n');
                }
                after.map(Listing::WatchesByPath)
            }
            Listing::WatchesByClient { conn, slots, or_child } => {
                self.list_watches(conn, slots, or_child, text)
            }
            Listing::Dump => Some(Listing::Sessions(self.sessions_by_expiry(text).into_iter())),
            Listing::Sessions(mut lines) => {
                if !self.put_lines(now, &mut lines, text) {
                    return Some(Listing::Sessions(lines));
                }
                _ = writeln!(text, "ephemeral nodes dump:");
                _ = writeln!(text, "Sessions with Ephemerals ({}):", self.db.tree().owner_count());
                Some(Listing::ephemerals())
            }
            Listing::Ephemerals(from, mut last) => {
                let (some, after) = self.db.tree().list_ephemerals(from, SLICE);
                for (session, path) in some {
                    if last.replace(session) != Some(session) {
                        _ = writeln!(text, "0x{:x}:", session.0);
                    }
                    _ = writeln!(text, "\t{path}");
                }
                let connections = || Listing::Expiries(ConnId(0), BTreeMap::new());
                Some(after.map_or_else(connections, |next| Listing::Ephemerals(next, last)))
            }
            Listing::Expiries(next, sets) => Some(self.sort_connections(next, sets, text)),
            Listing::ConnectionSets(mut lines) => {
                (!self.put_lines(now, &mut lines, text)).then_some(Listing::ConnectionSets(lines))
            }
        }
    }

    /// Writes one slice of these lines. True if none are left.
    fn put_lines(&self, now: Now, lines: &mut vec::IntoIter<DumpLine>, text: &mut String) -> bool {
        for line in lines.by_ref().take(SLICE) {
            match line {
                DumpLine::Title(title) => _ = writeln!(text, "{title}"),
                DumpLine::Set(size, at) => {
                    _ = writeln!(text, "{size} expire at {}:", date_of(now, at));
                }
                DumpLine::Session(session) => _ = writeln!(text, "\t0x{:x}", session.0),
                DumpLine::GlobalSession(session, timeout_ms) => {
                    _ = writeln!(text, "0x{:x}\t{timeout_ms}ms", session.0);
                }
                DumpLine::Connection(conn) => {
                    let Some(client) = self.connections.get(conn) else { continue };
                    _ = writeln!(text, "\tip: /{} sessionId: 0x{:x}", client.address(), client.session().0);
                }
            }
        }
        lines.len() == 0
    }

    fn session_of(&self, conn: ConnId) -> i64 {
        self.connections.get(conn).map_or(0, |client| client.session().0)
    }

    /// Writes one slice of `stat`. Returns where to continue.
    fn list_clients(&self, from: Option<ConnId>, text: &mut String) -> Option<ConnId> {
        let report = self.srvr()?;
        if from.is_none() {
            _ = writeln!(text, "{}Clients:", report.version_part());
        }
        let next = self.list_connections(from.unwrap_or(ConnId(0)), Client::stat_line, text);
        if next.is_none() {
            text.push_str(&report.state_part());
        }
        next
    }

    /// Writes one slice of the connections, and an empty line after the last one. Returns where to continue.
    fn list_connections(
        &self,
        from: ConnId,
        line: impl Fn(&Client) -> ClientLine,
        text: &mut String,
    ) -> Option<ConnId> {
        let mut clients = self.connections.range(from..);
        for (_, client) in clients.by_ref().take(SLICE) {
            _ = writeln!(text, "{}", line(client));
        }
        let next = clients.next().map(|(conn, _)| *conn);
        if next.is_none() {
            text.push('\n');
        }
        next
    }

    fn list_watches(
        &self,
        mut conn: ConnId,
        mut slots: vec::IntoIter<u32>,
        or_child: bool,
        text: &mut String,
    ) -> Option<Listing> {
        // Connections without watches count too, since looking at them takes time.
        for _ in 0..SLICE {
            if let Some(slot) = slots.next() {
                if let Some(path) = self.connections.watches().path_in(conn, slot, or_child) {
                    _ = writeln!(text, "\t{path}");
                }
                continue;
            }
            let mut others = self.connections.range((Bound::Excluded(conn), Bound::Unbounded));
            let Some((next, client)) = others.next() else {
                text.push('\n');
                return None;
            };
            conn = *next;
            slots = self.connections.watches().slots(conn, or_child).into_iter();
            if slots.len() > 0 {
                _ = writeln!(text, "0x{:x}", client.session().0);
            }
        }
        Some(Listing::WatchesByClient { conn, slots, or_child })
    }

    /// Begins `dump`, and returns the lines of its first part.
    fn sessions_by_expiry(&self, text: &mut String) -> Vec<DumpLine> {
        _ = writeln!(text, "SessionTracker dump:");
        let mut lines = Vec::new();
        let has_local = Sessions::are_new_ones_local(self.settings, self.replica);
        if has_local {
            put_sets(&mut lines, "Local ", self.sessions.local());
        }
        match self.sessions.global() {
            Some(tracker) => put_sets(&mut lines, if has_local { "Global " } else { "" }, tracker),
            None => {
                lines.push(DumpLine::Title(format!("Global Sessions({}):", self.db.sessions().len())));
                lines.extend(
                    self.db.sessions().iter().map(|(id, timeout)| DumpLine::GlobalSession(id, timeout)),
                );
            }
        }
        lines
    }

    /// Answers `reqs`: session, xid, operation, path and arrival time of every request in flight, by connection.
    pub(super) fn requests_in_flight(&self, now: Now) -> String {
        // A leader does not keep the bodies of its own clients' writes; their paths are in the proposals.
        let undecided = self.replica.zab().history().behind(self.replica.zab().delivered());
        let proposed: BTreeMap<(i64, i32), String> = undecided
            .filter_map(|proposal| {
                let record = TxnRecord::decode(&proposal.bytes).ok()?;
                Some(((record.header.session.0, record.header.cxid), record.txn.path()?.to_owned()))
            })
            .collect();
        let mut text = String::new();
        for (_, client) in self.connections.range(..) {
            let session = client.session().0;
            for (xid, op, since, path) in client.requests() {
                let proposed = proposed.get(&(session, client.cxid_of(xid))).map(String::as_str);
                let (op, path) = (op.name(), path.or(proposed).unwrap_or("-"));
                let since = now.wall.0 - (now.micros.saturating_sub(since) / 1000) as i64;
                let since = rfc3339((since / 1000).max(0) as u64);
                _ = writeln!(text, "0x{session:x}\t0x{xid:x}\t{op}\t{path}\t{since}");
            }
        }
        text
    }

    /// Adds one slice of the connections to `sets`. After the last one, begins the last part of `dump`.
    fn sort_connections(
        &self,
        from: ConnId,
        mut sets: BTreeMap<Millis, Vec<ConnId>>,
        text: &mut String,
    ) -> Listing {
        let mut clients = self.connections.range(from..);
        for (conn, client) in clients.by_ref().take(SLICE) {
            let at = client.idle_at(self.settings.sessionless_ms).0 / EXPIRY_MS + 1;
            sets.entry(Millis(at * EXPIRY_MS)).or_default().push(*conn);
        }
        if let Some((next, _)) = clients.next() {
            return Listing::Expiries(*next, sets);
        }
        _ = writeln!(text, "Connections dump:");
        _ = writeln!(text, "Connections Sets ({})/({}):", sets.len(), self.connections.counts().connections);
        let mut lines = Vec::new();
        for (at, conns) in sets {
            lines.push(DumpLine::Set(conns.len(), at));
            lines.extend(conns.into_iter().map(DumpLine::Connection));
        }
        Listing::ConnectionSets(lines.into_iter())
    }
}

/// Lists the sessions of a tracker by the time when they expire.
fn put_sets(lines: &mut Vec<DumpLine>, scope: &str, tracker: &SessionTracker) {
    let deadlines = tracker.deadlines();
    let title = format!("{scope}Session Sets ({})/({}):", deadlines.len(), tracker.len());
    lines.push(DumpLine::Title(title));
    for (at, sessions) in deadlines {
        lines.push(DumpLine::Set(sessions.len(), at));
        lines.extend(sessions.iter().map(|session| DumpLine::Session(*session)));
    }
}

/// The date of a moment on the monotonic clock.
fn date_of(now: Now, at: Millis) -> String {
    let wall = now.wall.0 + at.0 as i64 - now.mono.0 as i64;
    java_date((wall / 1000).max(0) as u64)
}
