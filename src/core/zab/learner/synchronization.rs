//! Synchronization on the learner's side: TRUNC, SNAP, NEWLEADER and UPTODATE, and when to ask for a SNAP instead of a DIFF.

use super::{DIVERGED, Learner, Phase};
use crate::zab::action::{Action, Reloaded};
use crate::zab::message::Message;
use crate::zab::shared::{Ctx, DatabaseState, DiskWrite, NextRole, Shared};
use zkctl_proto::ids::LinkId;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::zxid::Zxid;

impl Learner {
    /// Notes whether this server's history is another than the leader's.
    pub(super) fn compare_txns(&self, shared: &mut Shared) -> bool {
        let differs = self.common_txn.is_some_and(|txn| txn.differs(shared));
        shared.has_diverged |= differs;
        differs
    }

    pub(super) fn on_trunc(&mut self, ctx: &mut Ctx<'_>, to: Zxid) -> NextRole {
        if self.missing_trunc_point(ctx.shared).is_some() {
            return NextRole::looking(format!(
                "the leader sent TRUNC {to} although this server needs a snapshot"
            ));
        }
        // No log record has counter 0. If it is the zxid of an empty tree, the log may hold the only copy of another
        // ensemble's data, which only a SNAP sets aside.
        if to.counter() == 0 {
            return self.rejoin_after_trunc(ctx, to);
        }
        let is_held = ctx.shared.history.at_or_before(to) == Some(to);
        // A txn that is not in memory is looked up in the log, which stays unchanged if it lacks the txn too.
        let reload = !(is_held && ctx.shared.history.truncate(to));
        if reload && ctx.shared.missing_trunc_point.is_some_and(|(_, known)| known == to) {
            // The log was read back for an earlier leader that has left since, and does not hold `to`.
            return self.rejoin_after_trunc(ctx, to);
        }
        let ticket = ctx.shared.begin_write(ctx.now, DiskWrite::Truncate { to, reload });
        ctx.out.push(Action::Truncate { ticket, to, reload });
        if !reload {
            ctx.withdraw_reconfig(to);
        }
        self.committed = to;
        self.phase = if reload { Phase::Reloading } else { Phase::Synchronizing };
        if reload {
            // Set before the log is read back. If the link ends meanwhile, the next leader may send the same TRUNC.
            ctx.shared.missing_trunc_point = Some((self.epoch, to));
        }
        NextRole::Same
    }

    /// The zxid to keep of this leader's TRUNC, if our log may not hold it.
    pub(super) fn missing_trunc_point(&self, shared: &Shared) -> Option<Zxid> {
        shared.missing_trunc_point.filter(|(epoch, _)| *epoch == self.epoch).map(|(_, to)| to)
    }

    /// Asks for a SNAP, because the log does not hold `to`. The log was left unchanged: cut further back, it could lack
    /// txns that we have acknowledged.
    fn rejoin_after_trunc(&mut self, ctx: &mut Ctx<'_>, to: Zxid) -> NextRole {
        ctx.shared.missing_trunc_point = Some((self.epoch, to));
        let last = ctx.shared.history.last();
        self.rejoin_for_snapshot(ctx, &format!("the log cannot be truncated to {to} (it ends at {last})"))
    }

    /// Connects to the same leader again to get a SNAP. There is no election: a leader that needs us to be established
    /// would give up, and its next epoch would begin in the same way.
    pub(super) fn rejoin_for_snapshot(&mut self, ctx: &mut Ctx<'_>, why: &str) -> NextRole {
        self.rejoin(ctx, self.votes, format!("{why}; asking for a snapshot"))
    }

    /// Handles txns that seem to be missing before `got`. Either they are lost, or an Apache leader has skipped counters.
    /// A SNAP is right in both cases.
    pub(super) fn on_gap(&mut self, ctx: &mut Ctx<'_>, why: &str) -> NextRole {
        let has_asked = ctx.shared.gap_in.replace(self.epoch) == Some(self.epoch);
        match self.phase {
            Phase::Synchronizing if !has_asked => self.rejoin_for_snapshot(ctx, why),
            _ => NextRole::looking(why),
        }
    }

    /// Whether more txns have followed a DIFF or TRUNC than this server can keep until UPTODATE.
    pub(super) fn lacks_room_for_diff(&self, shared: &Shared) -> bool {
        let is_diff = self.phase == Phase::Synchronizing && self.snapshot_zxid == Zxid::ZERO;
        let has_asked = shared.gap_in == Some(self.epoch);
        is_diff && !self.leader_is_established && self.diff_bytes > shared.diff_bytes_max && !has_asked
    }

    /// Applies the committed txns that have reached the disk, once more txns have arrived than the history keeps in memory. If all of
    /// them waited for UPTODATE, they would fill the memory, and applying them would keep this server from answering its leader.
    pub(super) fn apply_slice(&self, ctx: &mut Ctx<'_>, done: &[DiskWrite]) {
        let (_, window_bytes) = ctx.shared.cfg.window;
        // Until an append is complete, the durable zxid may be that of a log which a TRUNC or SNAP replaces.
        let has_appended = done.iter().any(|write| matches!(write, DiskWrite::Append(_)));
        if self.leader_is_established && self.diff_bytes > window_bytes as u64 && has_appended {
            ctx.deliver(self.committed);
        }
    }

    pub(crate) fn on_reloaded(&mut self, ctx: &mut Ctx<'_>, reloaded: Reloaded) -> NextRole {
        ctx.reloaded(reloaded);
        if self.phase != Phase::Reloading {
            return NextRole::Same;
        }
        if let Some(to) = self.missing_trunc_point(ctx.shared) {
            return self.rejoin_after_trunc(ctx, to);
        }
        if self.compare_txns(ctx.shared) {
            ctx.shared.gap_in = Some(self.epoch);
            return self.rejoin_for_snapshot(ctx, DIVERGED);
        }
        self.phase = Phase::Synchronizing;
        let Some(link) = self.link else { return NextRole::Same };
        for message in std::mem::take(&mut self.held_messages) {
            match self.on_message(ctx, link, message) {
                // It has connected again to ask for a SNAP.
                NextRole::Same if self.link != Some(link) => break,
                NextRole::Same => {}
                looking => return looking,
            }
        }
        NextRole::Same
    }

    pub(crate) fn on_snapshot_loaded(&mut self, ctx: &mut Ctx<'_>, members_version: u64) -> NextRole {
        let Phase::Loading(zxid) = self.phase else {
            return NextRole::looking(format!(
                "the leader sent a snapshot while this server was {}",
                self.phase.text()
            ));
        };
        self.extend_deadline(ctx);
        let acknowledged = self.missing_trunc_point(ctx.shared).unwrap_or(ctx.shared.history.last());
        if zxid < acknowledged {
            // We may have acknowledged txns after the snapshot. They are still to come.
            ctx.shared.database = DatabaseState::Lost;
        }
        ctx.shared.history.restart_at(zxid);
        ctx.shared.lacks_tree = false;
        ctx.shared.has_diverged = false;
        ctx.shared.ran_alone = None;
        self.committed = zxid;
        self.snapshot_zxid = zxid;
        // The lists are written first. After a crash between the two writes, the server could otherwise not lead with
        // its new database, nor the others without it.
        ctx.adopt_lists(&std::mem::take(&mut self.member_list));
        ctx.skip_reconfigs(members_version);
        let ticket = ctx.shared.begin_write(ctx.now, DiskWrite::Install(zxid));
        let untrusted = ctx.shared.database != DatabaseState::Trusted;
        ctx.out.push(Action::InstallSnapshot { ticket, zxid, untrusted });
        ctx.withdraw_reconfig(Zxid(members_version));
        self.phase = Phase::Synchronizing;
        NextRole::Same
    }

    pub(super) fn on_new_leader(&mut self, ctx: &mut Ctx<'_>, link: LinkId, zxid: Zxid) -> NextRole {
        if zxid != self.epoch.first_zxid() {
            return NextRole::looking(format!(
                "the leader sent NEWLEADER {zxid}, which is not in epoch {}",
                self.epoch
            ));
        }
        self.phase = Phase::WaitingForDisk;
        // The ACK of NEWLEADER will cover these txns. Those that are committed until then are acknowledged after it.
        self.acked = self.committed;
        if self.leader_is_zkctl {
            ctx.adopt_lists(&self.member_list);
            if let looking @ NextRole::Looking(_) = self.review_vote(ctx) {
                return looking;
            }
        }
        ctx.write_current_epoch(self.epoch);
        if ctx.shared.database != DatabaseState::Trusted {
            let ticket = ctx.shared.begin_write(ctx.now, DiskWrite::Trust);
            ctx.out.push(Action::MarkTrusted { ticket });
        }
        if mutants::on(Mutant::NewLeaderAckedEarly) {
            self.ack_new_leader(ctx, link);
        }
        NextRole::Same
    }

    pub(super) fn on_up_to_date(&mut self, ctx: &mut Ctx<'_>, link: LinkId) -> NextRole {
        ctx.adopt_list(&std::mem::take(&mut self.member_list), self.committed);
        ctx.decide_reconfig(self.committed);
        let members = &ctx.shared.members;
        if members.has_reconfig() && !members.quorum().is_voter(self.leader) {
            return NextRole::looking(format!(
                "a reconfig has removed leader {} from the voters",
                self.leader
            ));
        }
        if let looking @ NextRole::Looking(_) = self.review_vote(ctx) {
            return looking;
        }
        ctx.shared.older_voters.on_seen(self.source, self.takes_keeper_writes.is_some());
        self.phase = Phase::Active;
        self.active_since = Some(ctx.now);
        ctx.shared.failover.on_broadcast(ctx.now, self.epoch);
        self.extend_deadline(ctx);
        if !self.leader_is_zkctl {
            ctx.send(link, Message::Ack(self.epoch.first_zxid()));
        }
        ctx.deliver(self.committed);
        ctx.out.push(Action::Serve(self.service(link)));
        if self.source != self.leader {
            ctx.note(format!("connected to the leader through observer master {}", self.source));
        }
        self.review_observers(ctx);
        NextRole::Same
    }

    pub(super) fn ack_new_leader(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        self.phase = Phase::AwaitingUpToDate;
        ctx.shared.missing_trunc_point = None;
        ctx.shared.gap_in = None;
        ctx.shared.alone_in = None;
        ctx.shared.has_diverged = false;
        ctx.shared.failover.lease.on_synchronized(ctx.now);
        ctx.shared.failover.on_renewal_sent(ctx.now);
        self.extend_deadline(ctx);
        ctx.send(link, Message::Ack(self.epoch.first_zxid()));
    }
}
