//! Sessions that end although their clients left before the closeSession was decided.
//!
//! A client may close its connection without waiting for the answer. Its closeSession may be held back then, or on its way to a
//! leader that is being replaced. Without this its ephemerals would stay, and its locks be held, for a whole session timeout.

use super::Server;
use super::client::{Client, RequestState};
use bytes::Bytes;
use zkctl_proto::ids::SessionId;
use zkctl_proto::time::Now;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::TxnHeader;

/// A closeSession whose client has left.
pub(super) struct Farewell {
    cxid: i32,
    /// The present leader has it.
    is_submitted: bool,
}

impl Server {
    /// Keeps the undecided closeSession of a client that has left, if there is one.
    pub(super) fn keep_farewell(&mut self, client: &Client) {
        let close = client.pending.iter().find(|request| request.op == OpCode::CloseSession);
        let Some(close) = close else { return };
        let is_submitted = match close.state {
            RequestState::Submitted => self.has_leader(),
            RequestState::HeldWrite(_) => false,
            _ => return,
        };
        let cxid = client.cxid_of(close.xid);
        self.farewells.insert(client.session, Farewell { cxid, is_submitted });
    }

    /// There is another leader, or none.
    pub(super) fn take_back_farewells(&mut self) {
        self.farewells.values_mut().for_each(|farewell| farewell.is_submitted = false);
    }

    /// Drops what a txn has decided.
    pub(super) fn on_farewell_decided(&mut self, header: &TxnHeader) {
        let decided = |farewell: &Farewell| header.op == OpCode::CloseSession || farewell.cxid == header.cxid;
        if self.farewells.get(&header.session).is_some_and(decided) {
            self.farewells.remove(&header.session);
        }
    }

    /// Has the sessions closed, as soon as there is a leader that accepts writes.
    pub(super) fn submit_farewells(&mut self, now: Now) {
        if self.farewells.is_empty() || !self.has_leader() || self.holds_writes() || self.refuses_writes() {
            return;
        }
        let Server { farewells, sessions, .. } = self;
        farewells.retain(|session, _| sessions.contains(*session));
        let due = farewells.iter_mut().filter(|(_, farewell)| !farewell.is_submitted);
        let due: Vec<(SessionId, i32)> = due
            .map(|(session, farewell)| {
                farewell.is_submitted = true;
                (*session, farewell.cxid)
            })
            .collect();
        for (session, cxid) in due {
            let close = (session, cxid, OpCode::CloseSession);
            self.submit_for_session(now, close, Bytes::new(), Bytes::new());
        }
    }

    fn has_leader(&self) -> bool {
        self.leader_state.is_some() || self.learner_state.link.is_some()
    }
}
