//! What clients notice while leadership is handed over: their writes take a moment longer.
//!
//! Connections stay open, reads go on, and writes, syncs and new sessions wait. When the next leader serves, what waits is
//! submitted to it. Nothing is written twice: a leader that hands over has had all its proposals committed, and a server has
//! applied them before it follows the next leader. So a request that is unanswered then was never proposed.

use super::client::{Client, ClientStage, RequestState};
use super::clients::AfterFrame;
use super::event::{Action, Level};
use super::{Server, Service};
use crate::zab::Message;
use zkctl_proto::ids::{ConnId, LinkId, Sid};
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Now;
use zkctl_proto::wire::opcode::OpCode;

/// A request that a learner has forwarded while this leader was handing over.
pub(super) type HeldForward = (LinkId, Sid, Message);

impl Server {
    /// Whether new writes have to wait for the next leader.
    pub(super) fn holds_writes(&self) -> bool {
        // This server may have ceased to lead in this turn, and be told in its next step what comes then.
        let has_left = matches!(self.service, Service::Leading(_)) && self.zab.leading_epoch().is_none();
        self.service == Service::Changing || self.zab.is_handing_over() || has_left
    }

    /// Whether this leader may propose something by itself, such as the end of a session.
    pub(super) fn may_propose(&self) -> bool {
        !self.zab.refuses_writes() && !self.zab.is_handing_over()
    }

    /// Has the session of a new connection created or confirmed, as soon as there is a leader for that.
    pub(super) fn open_session(&mut self, now: Now, conn: ConnId) -> AfterFrame {
        let (is_changing, holds_writes) = (self.service == Service::Changing, self.holds_writes());
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        let (session, timeout_ms) = (client.session, client.timeout_ms);
        client.waits_for_leader = if client.resumes { is_changing } else { holds_writes };
        if client.waits_for_leader {
            return AfterFrame::KeepOpen;
        }
        if client.resumes {
            return self.revalidate(now, conn, session, timeout_ms);
        }
        self.propose_session(now, conn, session, timeout_ms);
        AfterFrame::KeepOpen
    }

    /// The next leader is about to take over. Handshakes that the last one has not finished wait for it.
    pub(super) fn hold_handshakes(&mut self) {
        for client in self.clients.values_mut() {
            client.waits_for_leader = client.stage == ClientStage::OpeningSession;
            if mutants::on(Mutant::WritesSubmittedAgain) {
                client.hold_submitted_writes();
            }
        }
    }

    /// The next leader serves: it gets what the last one has not proposed.
    pub(super) fn resubmit(&mut self, now: Now, out: &mut Vec<Action>) {
        for conn in self.clients.keys().copied().collect::<Vec<_>>() {
            let Some(client) = self.clients.get_mut(&conn) else { continue };
            client.hold_submitted_writes();
            let syncs = client.submitted_syncs();
            self.take_back_upgrade(now, conn);
            self.release(now, conn, out);
            for (xid, body) in syncs {
                if let AfterFrame::Close(_) = self.submit_sync(now, conn, xid, &body) {
                    self.close_client(conn, out);
                }
            }
        }
    }

    /// Submits the writes that a connection holds, and opens its session if that has waited.
    fn release(&mut self, now: Now, conn: ConnId, out: &mut Vec<Action>) {
        self.write_due_replies(now, conn, out);
        let Some(client) = self.clients.get_mut(&conn) else { return };
        if std::mem::take(&mut client.waits_for_leader)
            && client.stage == ClientStage::OpeningSession
            && let AfterFrame::Close(_) = self.open_session(now, conn)
        {
            self.close_client(conn, out);
        }
    }

    /// The hand-over has failed, and this server leads on.
    pub(super) fn on_stays_leader(&mut self, now: Now, why: String, out: &mut Vec<Action>) {
        out.push(Action::Log(Level::Warn, format!("this server leads on: {why}")));
        self.answer_hand_over(Err(why), out);
        if std::mem::take(&mut self.stops_after_hand_over) {
            return self.stop(now, out);
        }
        for (link, sid, message) in std::mem::take(&mut self.held_forwards) {
            self.on_forwarded(now, link, Some(sid), message, out);
        }
        for conn in self.clients.keys().copied().collect::<Vec<_>>() {
            self.release(now, conn, out);
        }
    }
}

impl Client {
    /// Takes back the writes that were sent to the last leader.
    fn hold_submitted_writes(&mut self) {
        for pending in &mut self.pending {
            if pending.op.is_write() && matches!(pending.state, RequestState::Submitted) {
                pending.state = RequestState::HeldWrite(pending.body.to_vec());
            }
        }
    }

    /// The syncs that are not answered yet, each with its body.
    fn submitted_syncs(&self) -> Vec<(i32, Vec<u8>)> {
        let is_submitted = |p: &&super::client::PendingRequest| {
            p.op == OpCode::Sync && matches!(p.state, RequestState::Submitted)
        };
        self.pending.iter().filter(is_submitted).map(|p| (p.xid, p.body.to_vec())).collect()
    }
}
