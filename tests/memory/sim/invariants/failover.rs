//! What clients may notice of a failover.
//!
//! OneHolder: no server answers a client whose session has expired, unless the client has given up on its connection.
//! Hold: a server without a leader sends its clients nothing, and closes them in time: at once if it has waited for syncLimit. After
//! the early replacement of a silent leader, they may wait for as long as their server's lease and their own patience last.
//! Moved: a client's writes take effect in order, and none of an earlier connection after it has gone to another server.

use super::Check;
use crate::world::World;
use harness::history::Witness;
use harness::memory::settings::TICK_MS;
use std::collections::{BTreeMap, BTreeSet};
use zkctl_core::server::{Action, Server};
use zkctl_core::zab::Service;
use zkctl_proto::ids::{ConnId, Sid};
use zkctl_proto::zxid::Zxid;

const CLOSE_SESSION: i32 = -11;

#[derive(Default)]
pub(crate) struct Observed {
    /// By session: the txns that would let it expire, each with the servers that its leader had to wait for.
    expiries: BTreeMap<i64, Vec<(Zxid, BTreeSet<Sid>)>>,
    /// By server: those that it had to wait for when it last began to lead.
    members: BTreeMap<u64, BTreeSet<Sid>>,
    /// By client: until when it relies on its connection without another answer.
    relies_until: BTreeMap<u64, u64>,
    /// By session: its last server, and the first xid since it came there.
    places: BTreeMap<i64, (u64, i32)>,
    /// Writes that were proposed after their session had left their server.
    late: BTreeSet<i64>,
    /// By server: since when it has not served.
    down_since: BTreeMap<u64, u64>,
    /// How often a server has kept clients through an election.
    pub(crate) holds: u64,
}

fn is_down(server: &Server) -> bool {
    server.service() == Service::Down
}

impl World {
    /// A server has taken a step.
    pub(crate) fn observe_step(&mut self, sid: u64) {
        let (node, observed) = (&self.nodes[&sid], &mut self.observed);
        if node.server.as_ref().is_some_and(is_down) {
            observed.down_since.entry(sid).or_insert(self.now);
        }
        for witness in self.invariants.sequence.fresh() {
            if witness.kind == CLOSE_SESSION {
                self.session_use.closing.insert(witness.session);
            }
            if witness.kind == CLOSE_SESSION && witness.cxid == 0 {
                let members = observed.members.get(&sid).cloned().unwrap_or_default();
                observed
                    .expiries
                    .entry(witness.session)
                    .or_default()
                    .push((Zxid(witness.zxid as u64), members));
            }
            if observed.places.get(&witness.session).is_some_and(|(_, first)| witness.cxid < *first) {
                observed.late.insert(witness.zxid);
            }
        }
    }

    pub(crate) fn observe_log(&mut self, sid: u64, line: &str) {
        if ["following server", "observing server", "leading epoch"].iter().any(|role| line.starts_with(role))
        {
            self.observed.down_since.remove(&sid);
        }
        if line.starts_with("looking for a leader") && line.ends_with("(syncLimit)") {
            self.observed.down_since.insert(sid, 0);
        }
        if self.options.lingering
            && (line.starts_with("looking for a leader") || line.starts_with("writes wait"))
        {
            self.hasten_late_requests(sid);
        }
        if line.starts_with("leading epoch") {
            let lists = self.nodes[&sid].lists();
            let members = lists.iter().flat_map(|list| &list.members).map(|member| member.sid);
            // Which servers outside the list have clients is known in memory only.
            let longest_ms = (3 * self.options.limits.1 + 1) * TICK_MS;
            let has_forgotten = self.nodes.values().any(|n| n.life > 1 && n.began + longest_ms > self.now);
            let outsiders = self.nodes.keys().filter(|_| !has_forgotten).map(|sid| Sid(*sid as i64));
            self.observed.members.insert(sid, members.chain(outsiders).collect());
        }
        self.observed.holds += u64::from(line.contains("have stayed connected"));
    }

    /// A client has got its session, for which it asked at `asked`. Its next request has `xid`.
    pub(crate) fn observe_connected(&mut self, client: u64, sid: u64, asked: u64, xid: i32) -> Check {
        let place = self.observed.places.entry(self.clients[&client].session).or_insert((sid, 0));
        if place.0 != sid {
            *place = (sid, xid);
        }
        self.observed.relies_until.insert(client, asked + self.clients[&client].timeout_ms() * 2 / 3);
        self.check_one_holder(client, sid, asked)
    }

    /// Server `sid` has answered what a client asked at `asked`.
    pub(crate) fn check_one_holder(&mut self, client: u64, sid: u64, asked: u64) -> Check {
        let (session, timeout_ms) = (self.clients[&client].session, self.clients[&client].timeout_ms());
        let Some(until) = self.observed.relies_until.get_mut(&client).filter(|until| self.now <= **until)
        else {
            return Ok(());
        };
        *until = asked + timeout_ms * 2 / 3;
        // The rule tolerates a difference between clocks that depends on the limits. Random seeds exceed it, and `locks` does not.
        let is_promised = !self.options.skew;
        let expiries = self.observed.expiries.get(&session).into_iter().flatten();
        let mut known = expiries.filter(|(_, members)| is_promised && members.contains(&Sid(sid as i64)));
        match known.find(|(zxid, _)| self.invariants.sequence.has(*zxid) == Some(true)) {
            Some((zxid, _)) => Err(format!(
                "OneHolder: {sid} answers client {client}, whose session {session:#x} has expired at {zxid}"
            )),
            None => Ok(()),
        }
    }

    /// The actions of a server's turn.
    pub(crate) fn check_held_output(&self, sid: u64, actions: &[Action]) -> Check {
        for action in actions {
            if let Action::ClientSend { conn, .. } | Action::ClientSendEvents { conn, .. } = action
                && !actions.iter().any(|other| matches!(other, Action::ClientClose(closed) if closed == conn))
            {
                self.check_may_answer(sid, conn.0)?;
            }
        }
        Ok(())
    }

    pub(crate) fn check_may_answer(&self, sid: u64, conn: u64) -> Check {
        match self.nodes[&sid].server.as_ref().is_some_and(is_down) {
            true => Err(format!("Hold: {sid} has no leader, and answers on connection {conn}")),
            false => Ok(()),
        }
    }

    /// A server has handled its deadlines.
    pub(crate) fn check_hold_ends(&self, sid: u64) -> Check {
        let server = self.nodes[&sid].server.as_ref().filter(|server| is_down(server));
        let Some(server) = server else { return Ok(()) };
        let hold_ms = self.options.failover.hold_ms;
        let held_ms = self.observed.down_since.get(&sid).map_or(0, |since| self.now - since);
        for (id, conn) in self.conns.iter().filter(|(_, conn)| conn.node == sid) {
            let (sync_ms, timeout_ms) =
                (self.options.limits.1 * TICK_MS, self.clients[&conn.client].timeout_ms());
            let limit_ms = if hold_ms > 0 && self.options.replaces_silent_leaders() {
                sync_ms.min(timeout_ms * 2 / 3)
            } else {
                sync_ms.min(hold_ms).min(timeout_ms / 3)
            };
            // Its clock may be a tenth too slow.
            let limit_ms = limit_ms * 9 / 8 + 2;
            if held_ms > limit_ms && server.session_of(ConnId(*id)).is_some() {
                return Err(format!(
                    "Hold: {sid} has had no leader for {held_ms} ms, and holds client {}",
                    conn.client
                ));
            }
        }
        Ok(())
    }

    pub(super) fn check_moved(&self, sequence: &[Witness]) -> Check {
        let mut last = BTreeMap::new();
        let is_promised = self.options.failover.hold_ms > 0;
        // The end of a session is the last thing that its client wants, wherever it is.
        let writes =
            sequence.iter().filter(|w| is_promised && w.cxid > 0 && w.err == 0 && w.kind != CLOSE_SESSION);
        for witness in writes {
            if self.observed.late.contains(&witness.zxid) {
                return Err(format!("Moved: proposed after its session had left that server: {witness:x?}"));
            }
            if last.insert(witness.session, witness.cxid).is_some_and(|before| before > witness.cxid) {
                return Err(format!("Moved: applied after a later write of its session: {witness:x?}"));
            }
        }
        Ok(())
    }
}
