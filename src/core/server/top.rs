//! What the runtime asks a server for `zkctl top` and the charts: samples of its load, and what its connections hold.

use super::{LoadSamples, Server};
use zkctl_proto::ids::ConnId;
use zkctl_proto::time::Now;
use zkctl_proto::top::ClientName;

/// Watches or connections that one call visits, about.
const SLICE: usize = 10_000;

impl Server {
    /// The latency of the slowest request since the last call, in microseconds.
    pub fn take_highest_latency(&mut self) -> u64 {
        std::mem::take(&mut self.metrics.tally().highest_latency)
    }

    /// The samples of all threads since the last call. Sampling begins with the first call, and ends unless it `goes_on`.
    pub fn take_load_samples(&mut self, now: Now, goes_on: bool) -> Vec<LoadSamples> {
        let mut all = vec![self.metrics.meter().take_samples(now.mono, goes_on)];
        self.db.visit_notes(|notes| all.push(notes.meter.take_samples(now.mono, goes_on)));
        self.lend_tree();
        all
    }

    /// The names of these connections, if they are open or were closed since the last `take_load_samples`.
    pub fn client_names(&self, conns: &[ConnId]) -> Vec<Option<ClientName>> {
        let closed = |conn: &ConnId| self.metrics.closed().iter().find(|(closed, _)| closed == conn);
        let name = |conn| match self.connections.get(conn) {
            Some(client) => Some(client.name(&self.settings.rules)),
            None => closed(&conn).map(|(_, name)| name.clone()),
        };
        conns.iter().copied().map(name).collect()
    }

    /// The connection of each watch in one slice of all watches, and where the next slice begins.
    pub fn watch_holders(&self, from: usize) -> (Vec<ConnId>, Option<usize>) {
        self.connections.watches().holders(from, SLICE)
    }

    /// Connections whose sessions have ephemerals, with their numbers, and where the next slice begins.
    pub fn ephemeral_holders(&self, from: ConnId) -> (Vec<(ConnId, usize)>, Option<ConnId>) {
        let mut all = self.connections.range(from..);
        let some = all.by_ref().take(SLICE);
        let counts = some.map(|(conn, client)| (*conn, self.tree().ephemeral_count_of(client.session())));
        (counts.filter(|(_, count)| *count > 0).collect(), all.next().map(|(conn, _)| *conn))
    }
}
