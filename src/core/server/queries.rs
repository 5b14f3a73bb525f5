//! What the admin server shows, beside the metrics and the answers to four-letter words: parts of this server's state, as values.
//!
//! Each look takes less than a millisecond. So long lists come in slices, and the caller asks for the next one.

use super::Server;
use super::admin::full_line;
use super::event::ProcessFacts;
use super::listings::{Listing, SLICE};
use crate::zab::Service;
use zkctl_proto::ids::{ConnId, SessionId, Sid};
use zkctl_proto::time::{Millis, Now};
use zkctl_proto::wire::words::{ClientLine, ServerReport, Word};
use zkctl_proto::zxid::Zxid;

/// How busy a server is.
#[derive(Clone, Copy, Debug, Default)]
pub struct Load {
    /// Requests answered since the start, or since `srst`.
    pub answered: u64,
    /// Sum of their latencies in microseconds.
    pub latency_sum: u64,
    /// Client connections.
    pub clients: usize,
    /// Requests that are not answered yet.
    pub outstanding: u64,
}

impl Server {
    /// The answer to a four-letter word that is not a list.
    pub fn word(&self, now: Now, word: Word, facts: &ProcessFacts) -> String {
        self.answer_word(now, word, facts)
    }

    /// The next slice of a list, and where it goes on.
    pub fn list(&self, now: Now, listing: Listing) -> (String, Option<Listing>) {
        let mut text = String::new();
        let next = self.list_slice(now, listing, &mut text);
        (text, next)
    }

    /// One slice of the connections with TLS or of those without, and where the next one begins.
    pub fn connections(&self, from: ConnId, is_secure: bool) -> (Vec<ClientLine>, Option<ConnId>) {
        let mut clients = self.clients.range(from..);
        let lines = clients.by_ref().take(SLICE).filter(|(_, client)| client.is_secure == is_secure);
        (lines.map(|(_, client)| full_line(client)).collect(), clients.next().map(|(conn, _)| *conn))
    }

    /// The sessions that this server can expire, by the time at which they do.
    pub fn sessions_by_deadline(&self) -> Vec<(Millis, Vec<SessionId>)> {
        let tracker = self.leader_state.as_ref().map_or(&self.local_sessions, |state| &state.tracker);
        tracker.deadlines().map(|(at, sessions)| (at, sessions.iter().copied().collect())).collect()
    }

    /// The state that `srvr` shows. `None` if this server does not serve clients.
    pub fn srvr(&self) -> Option<ServerReport> {
        self.mode().map(|mode| self.report(mode))
    }

    pub fn load(&self) -> Load {
        let latencies = &self.stats.latencies;
        Load {
            answered: latencies.count,
            latency_sum: latencies.sum(),
            clients: self.clients.len(),
            outstanding: self.outstanding as u64,
        }
    }

    /// Digests of the tree after certain zxids.
    pub fn digests(&self) -> Vec<(Zxid, u64)> {
        self.digests.iter().copied().collect()
    }

    /// The server that leads, if this one belongs to an ensemble.
    pub fn leader(&self) -> Option<Sid> {
        match self.service {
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
        let (_, synced, _) = self.zab.learner_counts()?;
        let voters = self.zab.members().quorum().voters();
        let others = voters.iter().filter(|sid| **sid != self.settings.me).count();
        Some(others.saturating_sub(synced))
    }
}
