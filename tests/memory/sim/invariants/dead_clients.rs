//! DeadClient: a leader that can propose ends a session in time after its last connection, however links flap. The trouble of other
//! servers does not delay a session that was used only at the leader.

use super::Check;
use crate::world::World;
use harness::memory::settings::TICK_MS;
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::ids::ConnId;
use zkctl_proto::zxid::Epoch;

#[derive(Default)]
pub(crate) struct SessionUse {
    /// By session: its timeout, and by server when it was last used there.
    last_used: BTreeMap<i64, (u64, BTreeMap<u64, u64>)>,
    /// The sessions whose end some leader has proposed.
    pub(super) closing: BTreeSet<i64>,
    /// By epoch: since when its leader could end sessions without a break.
    able_since: BTreeMap<Epoch, u64>,
    /// By server: the latest end of its pauses. If a pause is cut short, its timers still wait until then.
    pause_ends: BTreeMap<u64, u64>,
}

impl World {
    pub(crate) fn pause_until(&mut self, sid: u64, until: u64) {
        self.nodes.get_mut(&sid).unwrap().paused_until = until;
        let end = self.session_use.pause_ends.entry(sid).or_default();
        *end = until.max(*end);
    }

    /// A client uses, or asks for, this session at server `sid`.
    pub(crate) fn observe_use(&mut self, client: u64, sid: u64, session: i64) {
        let timeout_ms = self.clients[&client].timeout_ms();
        let (_, by_server) =
            self.session_use.last_used.entry(session).or_insert((timeout_ms, BTreeMap::new()));
        by_server.insert(sid, self.now);
    }

    /// Server `sid` has handled its deadlines.
    pub(crate) fn check_dead_clients(&mut self, sid: u64) -> Check {
        let Some(server) = &self.nodes[&sid].server else { return Ok(()) };
        let Some(epoch) = server.zab().leading_epoch() else {
            return Ok(());
        };
        let zab = server.zab();
        let was_paused =
            self.session_use.pause_ends.get(&sid).is_some_and(|end| self.now < end + 2 * TICK_MS);
        let is_unable =
            was_paused || zab.refuses_writes() || zab.is_transferring_leadership() || !zab.is_roll_complete();
        let since = self.session_use.able_since.entry(epoch).or_insert(self.now);
        if is_unable {
            *since = self.now;
        }
        let since = *since;
        self.observe_open_connections();

        let sync_ms = self.options.limits.1 * TICK_MS;
        let depth = if self.options.observer_masters { 2 } else { 1 };
        // A resumption renews its session when a quorum has confirmed it. A learner's report may be late by a lease, and each server
        // on the way may serve for another one.
        let own_delay_ms = sync_ms + 2 * TICK_MS;
        let others_delay_ms = (3 * sync_ms + 2 * TICK_MS) * depth;
        for (session, _) in self.nodes[&sid].server.as_ref().unwrap().sessions().iter() {
            let Some((timeout_ms, by_server)) = self.session_use.last_used.get(&session.0) else { continue };
            let limit = |(at, used): (&u64, &u64)| {
                let delay_ms = if *at == sid && *used > since { own_delay_ms } else { others_delay_ms };
                // A clock may be a tenth too slow.
                since.max(*used) + (timeout_ms + delay_ms) * 9 / 8
            };
            let is_late = by_server.iter().map(limit).all(|limit| self.now > limit);
            if is_late && !self.session_use.closing.contains(&session.0) {
                return Err(format!(
                    "DeadClient: {sid} could end sessions since {since}, and keeps {session} with a timeout of {timeout_ms} ms, \
                     last used at {by_server:?}"
                ));
            }
        }
        Ok(())
    }

    /// A server keeps a session alive that is connected to it through a change of the leader.
    fn observe_open_connections(&mut self) {
        for conn in self.conns.keys().copied().collect::<Vec<_>>() {
            self.observe_connection(conn);
        }
    }

    pub(crate) fn observe_connection(&mut self, conn: u64) {
        let Some((client, sid)) = self.conns.get(&conn).map(|c| (c.client, c.node)) else { return };
        if let Some(session) =
            self.nodes[&sid].server.as_ref().and_then(|server| server.session_of(ConnId(conn)))
        {
            self.observe_use(client, sid, session.0);
        }
    }
}
