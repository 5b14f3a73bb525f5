//! What callers can ask a server without changing it: the runtime, its admin server, and tests.
//!
//! Each query takes less than a millisecond. Long lists therefore come in slices, and the caller asks for the next one.

use super::admin::View;
use super::connections::Client;
use super::{Intake, Listing, Load, ProcessFacts, Server, Stats};
use crate::session::SessionTable;
use crate::tree::Tree;
use crate::zab::{Service, Zab};
use zkctl_proto::ids::{ConnId, SessionId, Sid};
use zkctl_proto::time::{Millis, Now};
use zkctl_proto::wire::measure::{KeyedMeasure, Measure};
use zkctl_proto::wire::words::{ClientLine, ServerReport, Word};
use zkctl_proto::zxid::Zxid;

impl Server {
    /// How often the log was synced since the start or `srst`, and how many microseconds that took.
    pub fn log_syncs(&self) -> (u64, u64) {
        let syncs = &self.stats().syncs.all;
        (syncs.count, syncs.sum)
    }

    fn view(&self) -> View<'_> {
        let Server { settings, metrics, replica, db, sessions, writes, connections, admin, .. } = self;
        View { settings, metrics, replica, db, sessions, writes, connections, admin }
    }

    pub fn zab(&self) -> &Zab {
        self.replica.zab()
    }

    /// For tests.
    pub fn tree(&self) -> &Tree {
        self.db.tree()
    }

    /// Counters since the start, or since `srst`.
    pub fn stats(&self) -> &Stats {
        self.metrics.stats()
    }

    /// The replicated sessions, for tests.
    pub fn sessions(&self) -> &SessionTable {
        self.db.sessions()
    }

    /// Whether and how clients are served: as leader, follower, observer, standalone, or not at all.
    pub fn service(&self) -> Service {
        self.replica.service()
    }

    /// The session of a client connection, if it has one.
    pub fn session_of(&self, conn: ConnId) -> Option<SessionId> {
        self.connections.get(conn).map(Client::session).filter(|session| session.0 != 0)
    }

    /// Whether the runtime should read from a client connection now.
    pub fn intake(&self, conn: ConnId) -> Intake {
        self.connections.intake(&self.settings, self.db.budget(), conn)
    }

    /// Sizes of everything that grows with clients, by name. Tests check that all of it is freed when connections and
    /// sessions end.
    pub fn client_resource_counts(&self) -> [(&'static str, usize); 15] {
        let (counts, watches) = (self.connections.counts(), self.connections.watches());
        let [barriers, syncs, revalidations] = self.writes.waiting();
        [
            ("sessions", self.sessions().len()),
            ("local sessions", self.sessions.local().len()),
            ("tracked sessions", self.sessions.global().map_or(0, |tracker| tracker.len())),
            ("ephemerals", self.tree().ephemeral_count()),
            ("sessions to be closed", self.sessions.pending_close_count()),
            ("connections", counts.connections),
            ("connections at fronts", counts.in_io_threads),
            ("connections by session", counts.sessions),
            ("addresses", counts.addresses),
            ("watches", watches.watch_count()),
            ("watched paths", watches.path_count()),
            ("requests", counts.requests),
            ("barriers", barriers),
            ("syncs of a learner", syncs),
            ("sessions asked about", revalidations),
        ]
    }

    /// All metrics, in the order in which `mntr` shows them.
    pub fn measures(&self, now: Now, facts: &ProcessFacts) -> Vec<Measure> {
        self.view().measures(now, facts)
    }

    /// The metrics of top-level znodes, if they are turned on. `mntr` shows them after the others.
    pub fn namespace_measures(&self, now: Now) -> Vec<KeyedMeasure> {
        self.metrics.namespace_measures(now.micros)
    }

    /// The answer to a four-letter word that is not a list.
    pub fn word(&self, now: Now, word: Word, facts: &ProcessFacts) -> String {
        self.view().word(now, word, facts)
    }

    /// The next slice of a list, and where it goes on.
    pub fn list(&self, now: Now, listing: Listing) -> (String, Option<Listing>) {
        self.view().list(now, listing)
    }

    /// One slice of the connections with TLS or of those without, and where the next one begins.
    pub fn connections(&self, from: ConnId, is_secure: bool) -> (Vec<ClientLine>, Option<ConnId>) {
        self.view().client_lines(from, is_secure)
    }

    /// The sessions that this server can expire, by the time at which they do.
    pub fn sessions_by_deadline(&self) -> Vec<(Millis, Vec<SessionId>)> {
        let tracker = self.sessions.global().unwrap_or(self.sessions.local());
        tracker.deadlines().map(|(at, sessions)| (at, sessions.iter().copied().collect())).collect()
    }

    /// The state that `srvr` shows. `None` if this server does not serve clients.
    pub fn srvr(&self) -> Option<ServerReport> {
        self.view().srvr()
    }

    pub fn load(&self) -> Load {
        let (latencies, counts) = (&self.stats().latencies, self.connections.counts());
        Load {
            answered: latencies.count,
            latency_sum: latencies.sum,
            clients: counts.connections,
            outstanding: counts.requests as u64,
        }
    }

    /// Digests of the tree after certain zxids.
    pub fn digests(&self) -> Vec<(Zxid, u64)> {
        self.db.digests().collect()
    }

    /// The server that leads, if this one belongs to an ensemble.
    pub fn leader(&self) -> Option<Sid> {
        match self.service() {
            Service::Leading(_) => Some(self.settings.me),
            Service::Following { leader, .. } | Service::Observing { leader, .. } => Some(leader),
            Service::Down | Service::Changing | Service::Standalone => None,
        }
    }

    pub fn sid(&self) -> Sid {
        self.settings.me
    }

    /// Where clients connect: without TLS if there is such a port. -1 if there is none.
    pub fn client_port(&self) -> i32 {
        let conf = &self.settings.conf;
        if conf.client_port > 0 { conf.client_port } else { conf.secure_client_port }
    }

    /// How many voters do not follow this server. `None` if it does not lead.
    pub fn missing_voters(&self) -> Option<usize> {
        let (_, synced, _) = self.zab().learner_counts()?;
        let voters = self.zab().members().quorum().voters();
        let others = voters.iter().filter(|sid| **sid != self.settings.me).count();
        Some(others.saturating_sub(synced))
    }
}
