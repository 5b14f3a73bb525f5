//! Applies a committed txn to the tree and the sessions, sends watch events, and answers the client that made the
//! request.
//!
//! Clients rely on the order: on every connection the watch event comes before any reply that shows the change, even on
//! the connection that has made it.

use super::client::{ClientStage, PendingRequest, SessionScope};
use super::client_table::ClientTable;
use super::event::{Action, Level};
use super::local_sessions::error_for_client;
use super::measured::{Counter, Summed};
use super::{LeaderState, Server};
use crate::auth;
use crate::pipeline::{After, AnsweredRequest, answer};
use crate::tree::{DigestCheck, Outcome, Trigger};
use crate::zab::Proposal;
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Now;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{EventKind, put_event};
use zkctl_proto::wire::txn::{Txn, TxnRecord};
use zkctl_proto::zxid::Zxid;

/// How often differing digests are reported, in milliseconds; as in the original.
pub(super) const MISMATCH_REPORT_MS: u64 = 15 * 60 * 1000;

/// How often exceeded quotas are reported, in milliseconds.
const QUOTA_REPORT_MS: u64 = 60 * 1000;

impl Server {
    pub(super) fn deliver(&mut self, now: Now, proposal: &Proposal, out: &mut Vec<Action>) {
        let record = match TxnRecord::decode(&proposal.bytes) {
            Ok(record) => record,
            Err(e) => return self.cannot_apply(&format!("{}: {e}", proposal.zxid), out),
        };
        let mut outcome = self.apply_to_tree(&record);
        self.measure_delivered(now, proposal);
        self.sessions.apply(&record.header, &record.txn);
        self.is_tree_exact |= outcome.digest == DigestCheck::Match;
        if outcome.digest == DigestCheck::Mismatch && self.is_tree_exact {
            self.report_mismatch(now, proposal.zxid, out);
        }
        self.keep_digest(proposal.zxid);
        let session = record.header.session;
        self.stats.commits += u64::from(self.leader_state.is_some());
        if let Some(leader_state) = &mut self.leader_state {
            leader_state.prepare.committed(proposal.zxid);
            match &record.txn {
                Txn::CreateSession { timeout_ms } => {
                    leader_state.tracker.track(session, *timeout_ms, now.mono)
                }
                Txn::CloseSession { .. } => leader_state.tracker.remove(session, now.mono),
                _ => {}
            }
            leader_state.report_quota(now, out);
        }
        if !self.farewells.is_empty() {
            self.on_farewell_decided(&record.header);
        }
        let Some(conn) = self.by_session.get(&session).copied() else { return };
        if matches!(record.txn, Txn::CloseSession { .. }) {
            self.tell_of_client(conn, |_| "its session is closed".into());
        }
        match &record.txn {
            Txn::CreateSession { .. } => {
                if let Some(client) = self.clients.get_mut(&conn) {
                    client.scope = SessionScope::Global;
                    // It may also be a local session that becomes global.
                    if client.stage == ClientStage::OpeningSession {
                        let (op, since) = (OpCode::CreateSession, client.handshake_at);
                        self.slow_operations.on_applied(client, op, proposal.zxid, since, now.micros);
                    }
                }
                self.finish_handshake(now, conn, true);
                self.handle_buffered(now, conn, out);
                return;
            }
            _ => self.answer_write(now, conn, &record, &mut outcome, out),
        }
        if matches!(record.txn, Txn::CloseSession { .. }) {
            // A client that is about to resume this session learns that it has expired.
            self.finish_handshake(now, conn, false);
            self.close_connection_of(session, out);
        }
    }

    /// Changes the tree, and sends the watch events.
    fn apply_to_tree(&mut self, record: &TxnRecord<'_>) -> Outcome {
        if !mutants::on(Mutant::NotedWatchMissesChange) {
            self.collect_watches();
        }
        let Server { tree, watches, clients, dirty, settings, stats, audit, .. } = self;
        let mut watchers = Vec::new();
        let ends_session = matches!(record.txn, Txn::CloseSession { .. });
        tree.change().apply(&record.header, &record.txn, record.digest, &mut |trigger| {
            if ends_session && trigger.kind == EventKind::Deleted {
                audit.ephemeral_deleted(record.header.session, trigger.path);
            }
            watches.fire(trigger.kind, trigger.path, &mut watchers);
            if !watchers.is_empty() {
                stats.sum_up(watchers_of(trigger.kind), watchers.len() as u64);
                let (sent, bytes) = send_event(&trigger, &watchers, clients, dirty, &settings.rules);
                stats.sent += sent;
                stats.count(Counter::WatchBytes, sent * bytes);
                watchers.clear();
            }
        })
    }

    /// Warns that the digest of the tree after `zxid` is not the leader's. It covers the whole tree, so the digest after
    /// every later txn differs too: these are counted, and reported rarely.
    fn report_mismatch(&mut self, now: Now, zxid: Zxid, out: &mut Vec<Action>) {
        self.stats.digest_mismatches += 1;
        let others = match self.mismatch_warning.admit(now.mono) {
            None => return,
            Some(0) => String::new(),
            Some(count) => format!(", as it did after {count} other txns since the last report"),
        };
        let text = format!(
            "this server's tree differs from the leader's: the digests after txn {zxid} differ{others}"
        );
        out.push(Action::Log(Level::Warn, text));
    }

    fn answer_write(
        &mut self,
        now: Now,
        conn: ConnId,
        record: &TxnRecord<'_>,
        outcome: &mut Outcome,
        out: &mut Vec<Action>,
    ) {
        let last = self.tree.last_zxid().wire();
        let Some(client) = self.clients.get_mut(&conn) else { return };
        let xid = client.xid_of(record.header.cxid);
        let Some(at) = client.submitted_position(xid) else { return };
        let PendingRequest { op, since, ref body, .. } = client.pending[at];
        if !is_txn_of(op, record.header.op) {
            return;
        }
        self.slow_operations.on_applied(client, op, record.header.zxid, since, now.micros);
        let request = AnsweredRequest { xid, op, body };
        outcome.err = error_for_client(outcome.err, client.scope, op, body);
        if self.audit.is_on() {
            self.audit.write(client, &self.settings.rules, &request, record, outcome);
        }
        if at > 0 {
            let mut bytes = Vec::new();
            let after = answer(&mut bytes, &request, last, record, outcome);
            self.keep_reply(conn, at, bytes, after);
            return;
        }
        let before = client.out.len();
        let after = answer(&mut client.out, &request, last, record, outcome);
        self.stats.reply.record_frame(client.out.len() - before);
        client.traffic.answered(op, xid, last, since);
        self.pop_request(conn);
        if after == After::Close {
            return self.close_client(conn, out);
        }
        self.write_due_replies(now, conn, out);
    }

    /// Closes the connection of a session that has been closed.
    fn close_connection_of(&mut self, session: SessionId, out: &mut Vec<Action>) {
        self.learner_state.touches.forget(session);
        if let Some(conn) = self.by_session.get(&session).copied()
            && self.clients.get(&conn).is_some_and(|c| c.stage != ClientStage::AwaitingHandshake)
        {
            self.close_client(conn, out);
        }
    }
}

impl LeaderState {
    /// Warns of a write that has exceeded a quota, though not of every one.
    fn report_quota(&mut self, now: Now, out: &mut Vec<Action>) {
        if now.mono >= self.next_quota_report
            && let Some(exceeded) = self.prepare.take_exceeded_limit()
        {
            self.next_quota_report = now.mono + QUOTA_REPORT_MS;
            out.push(Action::Log(Level::Warn, exceeded.to_string()));
        }
    }
}

/// Whether a txn of type `txn` can result from a request of type `op`.
fn is_txn_of(op: OpCode, txn: OpCode) -> bool {
    txn == op || txn == OpCode::Error || (op == OpCode::Reconfig && txn == OpCode::SetData)
}

fn watchers_of(kind: EventKind) -> Summed {
    match kind {
        EventKind::Created => Summed::CreatedWatchers,
        EventKind::Deleted => Summed::DeletedWatchers,
        EventKind::DataChanged => Summed::ChangedWatchers,
        EventKind::ChildrenChanged => Summed::ChildrenWatchers,
    }
}

/// Sends a watch event to all `watchers` that may READ the znode. Returns their number, and the event's size. The event is
/// serialised once.
fn send_event(
    trigger: &Trigger<'_>,
    watchers: &[ConnId],
    clients: &mut ClientTable,
    dirty: &mut Vec<ConnId>,
    rules: &auth::AuthRules,
) -> (u64, u64) {
    let mut event = Vec::new();
    put_event(&mut event, trigger.kind, trigger.path, trigger.zxid.wire());
    let mut sent = 0;
    for conn in watchers {
        let Some(client) = clients.get_mut(conn) else { continue };
        if !auth::may_read(rules, trigger.acl, &client.identities) {
            continue;
        }
        if !mutants::on(Mutant::ReadOvertakesEvent) {
            client.revoke_permit();
        }
        client.out.extend_from_slice(&event);
        client.events += event.len();
        client.traffic.sent += 1;
        sent += 1;
        if !client.dirty {
            client.dirty = true;
            dirty.push(*conn);
        }
    }
    (sent, event.len() as u64)
}
