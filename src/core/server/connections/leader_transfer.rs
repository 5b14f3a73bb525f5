//! What clients notice during a leadership transfer: their writes take a moment longer.
//!
//! Connections stay open, reads go on, and writes, syncs and new sessions wait. When the next leader serves, what waits is
//! submitted to it. Nothing is written twice: the old leader has had all its proposals committed, and a server has
//! applied them before it follows the next leader. So a request that is unanswered then was never proposed.

use super::Connections;
use super::client::ClientStage;
use crate::server::common::AfterFrame;
use crate::server::writes::{Ctx, WritePath};
use zkctl_proto::ids::ConnId;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::wire::opcode::OpCode;

impl Connections {
    /// The next leader is about to take over. Handshakes that the last one has not finished wait for it.
    pub(crate) fn hold_handshakes(&mut self) {
        for client in self.clients.values_mut() {
            client.waits_for_leader = client.stage == ClientStage::OpeningSession;
        }
        if mutants::on(Mutant::WritesSubmittedAgain) {
            for conn in self.clients.keys().copied().collect::<Vec<_>>() {
                self.hold_submitted_writes(conn);
            }
        }
    }

    /// The next leader serves: it gets what the last one has not proposed.
    pub(super) fn resubmit(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath) {
        for conn in self.clients.keys().copied().collect::<Vec<_>>() {
            self.hold_submitted_writes(conn);
            let Some(client) = self.clients.get_mut(&conn) else { continue };
            client.cancel_upgrade(ctx);
            let syncs = client.pending.iter().filter(|p| p.op == OpCode::Sync && p.is_submitted());
            let syncs: Vec<_> = syncs.map(|p| (p.arrival(), p.body.clone())).collect();
            self.release(ctx, writes, conn);
            for (arrival, body) in syncs {
                if let AfterFrame::Close(_) = self.sync(ctx, writes, conn, arrival, &body) {
                    self.close(ctx, conn);
                }
            }
        }
    }

    /// The transfer has failed, and this server goes on leading: submits what has waited.
    pub(crate) fn release_all(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath) {
        for conn in self.clients.keys().copied().collect::<Vec<_>>() {
            self.release(ctx, writes, conn);
        }
    }

    /// Submits the writes that a connection holds, and opens its session if that has waited.
    fn release(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath, conn: ConnId) {
        self.write_due_replies(ctx, writes, conn);
        let Some(client) = self.clients.get_mut(&conn) else { return };
        if std::mem::take(&mut client.waits_for_leader)
            && client.stage == ClientStage::OpeningSession
            && let AfterFrame::Close(_) = self.open_global_session(ctx, writes, conn)
        {
            self.close(ctx, conn);
        }
    }
}
