//! The flows that begin with Zab or the disk and join several parts: Zab's actions, committed txns, and changes of role.

use super::writes::{Answer, WritePath};
use super::{Action, Level, Server};
use crate::storage::{BatchDone, Lane, LogItem, StorageEvent};
use crate::tree::{DigestCheck, PREFETCHED};
use crate::zab::{self, Input, Proposal, Reloaded, Service, Ticket, Zab};
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Now;
use zkctl_proto::wire::txn::TxnRecord;
use zkctl_proto::zxid::Zxid;

/// Apache ZooKeeper's exit code for a disk that failed, or corrupt files on it.
const EXIT_DISK: u8 = 1;
/// Apache ZooKeeper's exit code for a committed txn that cannot be applied.
const EXIT_UNMATCHED: u8 = 12;

fn delivered(action: &zab::Action) -> Option<&[u8]> {
    if let zab::Action::Deliver(proposal) = action { Some(&proposal.bytes) } else { None }
}

impl Server {
    /// Executes Zab's actions until there are none left; executing one may cause others.
    pub(super) fn drain(&mut self, now: Now, out: &mut Vec<Action>) {
        while let Some(mut actions) = self.replica.take_actions() {
            let mut rest = actions.drain(..);
            while let Some(action) = rest.next() {
                if rest.len().is_multiple_of(PREFETCHED) && rest.len() > 0 {
                    self.db.tree().prefetch(rest.as_slice().iter().take(PREFETCHED).filter_map(delivered));
                }
                self.execute(now, action, out);
            }
            drop(rest);
            self.replica.reuse(actions);
        }
    }

    fn execute(&mut self, now: Now, action: zab::Action, out: &mut Vec<Action>) {
        use zab::Action as Z;
        self.metrics.on_zab_action(now, self.replica.zab(), self.replica.leader_link(), &action);
        let ctx = peer_ctx!(self, now, out);
        match action {
            Z::Notify { to, notification } => self.peers.links.notify(to, &notification),
            Z::Connect(peer) => self.peers.connect(ctx, peer, false),
            Z::Reconnect(peer) => self.peers.connect(ctx, peer, true),
            Z::Listen(port) => out.push(Action::Listen(port)),
            Z::StopListening => out.push(Action::StopListening),
            Z::Dial { to, port } => self.peers.dial(ctx, to, port),
            Z::Send { link, message } => self.peers.links.send(link, &message),
            Z::SendSnapshot(link) => self.peers.send_snapshot(ctx, link),
            Z::SearchLog { link, after, upto, in_memory } => {
                self.peers.search_log(ctx, link, after, upto, in_memory)
            }
            Z::SendLog { link, after, upto } => self.peers.send_log(link, after, upto),
            Z::ReceiveSnapshot { link, zxid } => {
                self.peers.begin_receiving(ctx, link, zxid);
                self.make_room(now, Zab::give_up_tree, out);
            }
            Z::Pong { link, zxid } => {
                self.connections.collect_notes(ctx!(self, now, out));
                self.writes.pong(ctx!(self, now, out), link, zxid);
            }
            Z::CloseLink { link, reason } => {
                ctx.metrics.debug_now(ctx.out, || {
                    format!("closed a connection between leader and learner: {reason}")
                });
                self.peers.close(ctx, link);
            }
            Z::Append { ticket, proposal } => self.db.submit(ticket, LogItem::Append(proposal)),
            Z::WriteAcceptedEpoch { ticket, epoch } => self.db.submit(ticket, LogItem::AcceptedEpoch(epoch)),
            Z::WriteCurrentEpoch { ticket, epoch } => self.db.submit(ticket, LogItem::CurrentEpoch(epoch)),
            Z::Truncate { ticket, to, reload } => self.truncate(now, ticket, (to, reload), out),
            Z::InstallSnapshot { ticket, zxid, untrusted } => {
                self.db.submit(ticket, LogItem::Install { zxid, untrusted });
            }
            Z::Initialise { ticket } => self.db.submit(ticket, LogItem::Initialise),
            Z::MarkTrusted { ticket } => self.db.submit(ticket, LogItem::ClearUntrusted),
            Z::WriteMembers { ticket, stored } => {
                self.db.submit(ticket, LogItem::Members(stored));
                self.db.review_voters(self.replica.zab(), &self.settings);
                self.replica.save_members(&self.settings, Some(ticket), out);
                self.admin.review_reconfig(ctx!(self, now, out));
            }
            Z::Deliver(proposal) => self.deliver(now, &proposal, out),
            Z::Serve(service) => self.on_service(now, service, out),
            Z::LeadershipConfirmed(id) => {
                let answer = self.writes.on_leadership_confirmed(ctx!(self, now, out), id);
                self.answer_client(now, answer, out);
            }
            Z::ForClients { link, learner: Some(sid), message } => {
                self.writes.on_learner_message(ctx!(self, now, out), link, sid, message);
            }
            Z::ForClients { learner: None, message, .. } => {
                let answer = self.writes.on_leader_message(ctx!(self, now, out), message);
                self.answer_client(now, answer, out);
            }
            Z::WaitingForVoters { missing, is_new } => {
                let text = self.replica.no_leader_text(&missing, is_new, &self.settings.conf.data_dir);
                out.push(Action::Log(Level::Warn, text));
            }
            Z::KeptOut(sid, why) => self.replica.warn_kept_out(now, sid, why, out),
            Z::StaysLeader(why) => self.on_transfer_failed(now, why, out),
            Z::Note(text) => out.push(Action::Log(Level::Info, text)),
        }
    }

    fn truncate(&mut self, now: Now, ticket: Ticket, (to, reload): (Zxid, bool), out: &mut Vec<Action>) {
        self.db.submit(ticket, LogItem::Truncate { to, reload });
        if reload {
            self.make_room(now, |_| true, out);
        }
    }

    /// Another tree is about to be loaded. Drops a large one first, if `may_drop` allows it.
    fn make_room(&mut self, now: Now, may_drop: fn(&mut Zab) -> bool, out: &mut Vec<Action>) {
        self.on_tree_replaced(now, out);
        if self.db.lacks_room_for_two_trees() && self.replica.drive(|zab, _| may_drop(zab)) {
            self.db.drop_tree();
        }
    }

    /// The tree is about to change without txns. Held clients would miss watch events, and the outcomes of their writes.
    fn on_tree_replaced(&mut self, now: Now, out: &mut Vec<Action>) {
        if self.connections.hold_deadline().is_some() && !mutants::on(Mutant::HeldThroughSnapshot) {
            let why = "this server's tree is being replaced, so the clients would miss changes";
            self.connections.end_hold(ctx!(self, now, out), &mut self.writes, why);
        }
    }

    fn answer_client(&mut self, now: Now, answer: Option<Answer>, out: &mut Vec<Action>) {
        if let Some(answer) = answer {
            self.connections.on_answer(ctx!(self, now, out), &mut self.writes, answer);
        }
    }

    /// Applies a committed txn, sends its watch events, and then answers the client that asked for it.
    fn deliver(&mut self, now: Now, proposal: &Proposal, out: &mut Vec<Action>) {
        let record = match TxnRecord::decode(&proposal.bytes) {
            Ok(record) => record,
            // To go on would let the databases diverge.
            Err(e) => {
                let reason = format!("a committed txn cannot be applied: {}: {e}", proposal.zxid);
                return self.exit(EXIT_UNMATCHED, reason, out);
            }
        };
        let ctx = ctx!(self, now, out);
        self.connections.before_apply(ctx, &mut self.writes, &record.header);
        let mut outcome = self.connections.apply_with_events(ctx, &record);
        ctx.metrics.on_applied(now, proposal, ctx.replica.leads(), ctx.replica.leader_link().is_some());
        if outcome.digest == DigestCheck::Mismatch {
            ctx.db.report_mismatch(now, proposal.zxid, ctx.metrics.tally(), ctx.out);
        }
        ctx.sessions.on_applied(now, &record);
        self.writes.on_applied(ctx, proposal.zxid);
        self.connections.on_applied(ctx, &mut self.writes, &record, &mut outcome);
    }

    fn on_service(&mut self, now: Now, service: Service, out: &mut Vec<Action>) {
        out.push(Action::Log(Level::Info, service.to_string()));
        self.metrics.on_service(now, service, self.replica.zab().committed());
        self.db.review_voters(self.replica.zab(), &self.settings);
        self.db
            .on_leader_changed(now.mono, matches!(service, Service::Leading(_)).then_some(self.settings.me));
        let before = self.service();
        if !self.replica.change_service(service) {
            return;
        }
        let ctx = ctx!(self, now, out);
        self.writes = WritePath::default();
        ctx.sessions.on_leader_changed();
        self.admin.on_role_changed(ctx);
        if before == Service::Down {
            ctx.sessions.renew_local(now);
        }
        // It must not follow the next leader first: that one could count on it for a majority.
        if ctx.replica.end_transfer() {
            return self.stop(now, out);
        }
        match service {
            Service::Down => {
                ctx.metrics.tally().looking += 1;
                return self.connections.on_leader_lost(ctx, &mut self.writes, before);
            }
            Service::Changing => return self.connections.hold_handshakes(),
            Service::Leading(_) | Service::Standalone => {
                if service != Service::Standalone && !ctx.settings.leader_serves {
                    // Clients may have stayed connected through the change of the leader.
                    self.connections.close_all(ctx);
                }
                ctx.sessions.lead(now, ctx.settings, ctx.db, ctx.replica);
                self.writes.lead(now, ctx.settings, ctx.db);
                ctx.review_tree_limits();
            }
            Service::Following { .. } | Service::Observing { .. } => {}
        }
        ctx.db.on_synchronized();
        ctx.replica.assume_role(now);
        let members = ctx.replica.zab().members();
        if service != Service::Standalone && !members.is_outdated() {
            ctx.db.set_config(now, members.list());
        }
        self.connections.warn_of_real_keeper_znode(ctx);
        self.connections.on_leader_found(ctx, &mut self.writes, before);
    }

    /// The leadership transfer has failed, and this server goes on leading.
    fn on_transfer_failed(&mut self, now: Now, why: String, out: &mut Vec<Action>) {
        out.push(Action::Log(
            Level::Warn,
            format!("the leadership transfer has failed, and this server stays leader: {why}"),
        ));
        self.admin.on_transfer_ended(out, Err(why));
        if self.replica.end_transfer() {
            return self.stop(now, out);
        }
        self.writes.release_held(ctx!(self, now, out));
        self.connections.release_all(ctx!(self, now, out), &mut self.writes);
    }

    pub(super) fn on_disk(&mut self, now: Now, done: BatchDone, out: &mut Vec<Action>) {
        let is_log = done.lane == Lane::Log;
        if is_log {
            self.metrics.on_log_write_done(now, out);
        }
        for event in self.db.on_disk_done(done) {
            match event {
                StorageEvent::Done(ticket) => {
                    self.replica.save_removal(ticket, out);
                    self.replica.input(now, Input::DiskDone(ticket));
                }
                StorageEvent::Reloaded(recovered) => {
                    self.on_tree_replaced(now, out);
                    self.db.abandon_snapshot();
                    let zab::Recovered { last, window, .. } = recovered.zab;
                    self.replica.input(now, Input::Reloaded(Reloaded { last, window }));
                    if !mutants::on(Mutant::TruncKeepsTree) {
                        self.db.replace(recovered.tree, recovered.sessions);
                    }
                }
                StorageEvent::SnapshotWritten(zxid) => {
                    self.metrics.on_snapshot_written();
                    out.push(Action::Log(Level::Info, format!("snapshot {zxid} is on disk")));
                    self.admin.on_snapshot_written(ctx!(self, now, out), zxid);
                }
                StorageEvent::LogRead { link, part } => {
                    self.peers.on_log_read(peer_ctx!(self, now, out), link, part)
                }
                StorageEvent::Measured(spaces) => {
                    if let Some(room) = self.db.on_spaces(spaces, self.replica.zab().disk_space(), out) {
                        self.replica.input(now, Input::DiskSpace(room));
                    }
                }
                StorageEvent::Failed(_) if mutants::on(Mutant::DiskFailureIgnored) => {}
                StorageEvent::Failed(error) => {
                    let reason = format!(
                        "the disk failed: {error}. This server exits, because a failed write may have reached the disk in \
                         part"
                    );
                    self.exit(EXIT_DISK, reason, out);
                }
            }
        }
        if is_log {
            self.metrics.on_durable(now, self.replica.zab().durable());
        }
    }
}
