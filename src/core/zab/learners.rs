//! The learners of this server, and what they are sent: the history that they lack, then what is committed.
//!
//! A leader has such learners, and so has an observer master. How far their claims are trusted: `joining`. Deliberately absent:
//! quorums, and what a txn means.

mod joining;
mod log_diffs;

pub(crate) use log_diffs::DiffReceiver;

use super::action::Action;
use super::divergence::{CommonTxn, last_shared_in_memory, last_shared_message};
use super::history::Proposal;
use super::members::MemberLists;
use super::message::Message;
use super::progress::{Kind, LearnerProgress, Stage};
use super::shared::{Ctx, Shared};
use super::sync_plan::{SyncPlan, plan};
use crate::failover::Features;
use bytes::Bytes;
use log_diffs::shares_history_upto;
use std::collections::BTreeMap;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::{Epoch, Zxid};

#[derive(Debug, Default)]
pub(super) struct Learners {
    pub(super) epoch: Epoch,
    /// The last txn announced to learners as committed.
    pub(super) committed: Zxid,
    pub(super) is_established: bool,
    /// False on an observer master whose leader does not know ClickHouse Keeper's writes.
    pub(super) takes_keeper_writes: bool,
    pub(super) by_link: BTreeMap<LinkId, LearnerProgress>,
    next_ping: Millis,
}

/// The txn by which a learner finds out whether its history has diverged from this server's; `None` if it cannot compare any.
fn txn_to_compare(shared: &Shared, learner: &LearnerProgress, chosen: SyncPlan) -> Option<CommonTxn> {
    if !learner.features.has(Features::ANNOUNCES) {
        return None;
    }
    let may_lose_txns = matches!(chosen, SyncPlan::Trunc(_) | SyncPlan::Snap) && learner.logged_txn.is_none();
    if may_lose_txns
        && let Some(lost) = learner.last.and_then(|last| CommonTxn::before_sole_voter(shared, last))
    {
        return Some(lost);
    }
    let last_common = if let SyncPlan::Trunc(to) = chosen { Some(to) } else { learner.last };
    last_common.and_then(|zxid| CommonTxn::of_leader(shared, zxid)).or(learner.logged_txn)
}

/// For a learner that gets a SNAP: the last txn that it can share with this server, if this server is known to lack its later ones.
fn last_shared(shared: &Shared, learner: &LearnerProgress, chosen: SyncPlan) -> Option<Zxid> {
    if chosen != SyncPlan::Snap || !learner.features.has(Features::ANNOUNCES) {
        return None;
    }
    learner.last_shared.or_else(|| last_shared_in_memory(shared, learner.last?))
}

impl Learners {
    pub(super) fn new(ctx: &Ctx<'_>, epoch: Epoch, committed: Zxid) -> Learners {
        let next_ping = ctx.now + ctx.shared.failover.ping_ms();
        Learners { epoch, committed, takes_keeper_writes: true, next_ping, ..Learners::default() }
    }

    pub(super) fn end(&self, ctx: &mut Ctx<'_>, reason: &str) {
        for link in self.by_link.keys() {
            ctx.close(*link, reason);
        }
    }

    pub(super) fn on_link_down(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        self.forget(ctx, link, "its connection has ended");
        self.admit_conflicting(ctx, link);
    }

    pub(super) fn expect_sync(&mut self, link: LinkId) {
        if let Some(learner) = self.by_link.get_mut(&link) {
            learner.syncs.push_back(Zxid::ZERO);
        }
    }

    /// The learner that has sent a message. In broadcast, one without a lease may then be silent for another syncLimit.
    pub(super) fn hear(&mut self, ctx: &Ctx<'_>, link: LinkId) -> Option<&mut LearnerProgress> {
        let learner = self.by_link.get_mut(&link)?;
        // On a slow link, old messages still arrive after the learner has left (`old_bytes_from_its_followers_renew_no_leader`).
        let any_message_counts = mutant!(!learner.has_lease, CutOffLeaderKeepsClients => true);
        if learner.stage == Stage::Active && any_message_counts {
            learner.deadline = ctx.now + ctx.shared.cfg.sync_ms();
        }
        Some(learner)
    }

    /// Handles what a learner in broadcast sends on behalf of its clients. Any other message ends its link.
    pub(super) fn on_client_message(&mut self, ctx: &mut Ctx<'_>, link: LinkId, message: Message) {
        let Some(learner) = self.by_link.get_mut(&link) else { return };
        let sid = learner.sid;
        match (learner.stage, &message) {
            (Stage::Active, Message::Ping { .. }) => {
                learner.on_pong(ctx);
                self.refuse_conflicting(ctx, link);
            }
            (Stage::Active, Message::Request { .. } | Message::Revalidate { .. }) => {}
            (stage, _) => {
                let reason = format!("learner {sid} sent {} while it was {}", message.name(), stage.text());
                return self.drop(ctx, link, reason);
            }
        }
        ctx.out.push(Action::ForClients { link, learner: Some(sid), message });
    }

    /// A learner is receiving a SNAP. A large tree may take longer than the limits, so its deadline moves.
    pub(super) fn on_snapshot_progress(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        self.allow_slices(ctx, link);
        let cfg = &ctx.shared.cfg;
        if let Some(learner) = self.by_link.get_mut(&link) {
            learner.deadline = learner.deadline.max(ctx.now + cfg.init_ms() + cfg.sync_ms());
        }
    }

    /// The learner has acknowledged NEWLEADER. Returns when that was queued.
    pub(super) fn on_synchronized(&mut self, ctx: &mut Ctx<'_>, link: LinkId) -> Option<Millis> {
        let learner = self.by_link.get_mut(&link)?;
        learner.stage = Stage::Synchronized;
        let (sid, asked_at) = (learner.sid, learner.new_leader_at);
        self.drop_other_links(ctx, link, sid);
        Some(asked_at)
    }

    /// A synchronized learner has answered the NEWLEADER or PING that was queued at `asked_at`. Sends it UPTODATE if it has caught up,
    /// and returns whether it has.
    ///
    /// The writes that have queued up behind a long transfer can delay each PING by more than `syncLimit`. In broadcast, the learner
    /// would be dropped for that, and begin the next transfer (`a_follower_on_a_slow_link_catches_up_in_one_attempt`).
    pub(super) fn activate_if_caught_up(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        asked_at: Option<Millis>,
    ) -> bool {
        let (Some(learner), Some(asked_at)) = (self.by_link.get_mut(&link), asked_at) else { return false };
        let (cfg, lag_ms) = (&ctx.shared.cfg, ctx.now - asked_at);
        let can_wait = learner.has_lease && learner.features.has(Features::APPLIES_IN_SLICES);
        if can_wait && lag_ms > cfg.sync_ms() / 4 * 3 {
            // On a link that is faster than the writes, the next answer lags less.
            learner.deadline = ctx.now + lag_ms + cfg.init_ms();
            return false;
        }
        self.activate(ctx, link);
        true
    }

    pub(super) fn on_tick(&mut self, ctx: &mut Ctx<'_>) {
        let silent = self.by_link.iter().filter(|(_, l)| ctx.now >= l.deadline).map(|(link, _)| *link);
        for link in silent.collect::<Vec<_>>() {
            self.drop(ctx, link, "the learner did not answer in time");
        }
        if ctx.now >= self.next_ping {
            self.next_ping = ctx.now + ctx.shared.failover.ping_ms();
            self.look_for_outsiders(ctx);
            self.ping(ctx);
        }
    }

    pub(super) fn next_deadline(&self) -> Millis {
        self.by_link.values().map(|l| l.deadline).fold(self.next_ping, Millis::min)
    }

    pub(super) fn has(&self, link: LinkId) -> bool {
        self.by_link.contains_key(&link)
    }

    pub(super) fn drop(&mut self, ctx: &mut Ctx<'_>, link: LinkId, reason: impl Into<String>) {
        let reason = reason.into();
        self.forget(ctx, link, &reason);
        ctx.close(link, reason);
        self.admit_conflicting(ctx, link);
    }

    fn forget(&mut self, ctx: &mut Ctx<'_>, link: LinkId, reason: &str) {
        if let Some(learner) = self.by_link.remove(&link).filter(|l| l.stage == Stage::Active) {
            ctx.note(format!("server {} has left: {reason}", learner.sid));
        }
    }

    pub(super) fn send_leader_info(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let epoch = self.epoch;
        if let Some(learner) = self.by_link.get_mut(&link) {
            learner.stage = Stage::Asked;
            let zkctl = learner.zkctl;
            ctx.send(link, Message::LeaderInfo { epoch, zkctl });
        }
    }

    /// The learners in broadcast.
    pub(super) fn active(&self) -> impl Iterator<Item = &LearnerProgress> + Clone {
        self.by_link.values().filter(|learner| learner.stage == Stage::Active)
    }

    pub(super) fn links_at(&self, stage: Stage) -> Vec<LinkId> {
        self.by_link.iter().filter(|(_, l)| l.stage == stage).map(|(link, _)| *link).collect()
    }

    fn plan_for(&self, shared: &Shared, learner: &LearnerProgress) -> SyncPlan {
        let chosen = plan(learner.last, &shared.history, self.committed);
        match chosen {
            SyncPlan::Snap => {
                let before = learner.last.and_then(|last| shared.history.at_or_before(last));
                before
                    .filter(|before| shares_history_upto(shared, learner, *before))
                    .map_or(chosen, SyncPlan::Trunc)
            }
            SyncPlan::Log(last) => SyncPlan::Log(learner.trunc_point.unwrap_or(last)),
            SyncPlan::Diff(_) | SyncPlan::Trunc(_) => chosen,
        }
    }

    /// Chooses how a learner gets the history that it lacks. `None`: the log on disk is searched first.
    pub(super) fn choose_sync(&self, ctx: &mut Ctx<'_>, link: LinkId) -> Option<SyncPlan> {
        let learner = self.by_link.get(&link)?;
        let history = &ctx.shared.history;
        let base = history.base();
        let chosen = self.plan_for(ctx.shared, learner);
        let from = match chosen {
            SyncPlan::Diff(from) | SyncPlan::Trunc(from) => from,
            SyncPlan::Log(_) => base,
            SyncPlan::Snap => return Some(SyncPlan::Snap),
        };
        // No log record has counter 0. An Apache learner would keep a record too many.
        let is_misread = matches!(chosen, SyncPlan::Trunc(_)) && from.counter() == 0 && !learner.zkctl;
        if is_misread || from < base || history.has_gap_after(from) {
            return Some(SyncPlan::Snap);
        }
        match (chosen, learner.log_is_usable) {
            (SyncPlan::Log(Zxid::ZERO), _) | (SyncPlan::Log(_), Some(false)) => Some(SyncPlan::Snap),
            (SyncPlan::Log(after), None) => {
                let in_memory = history.window_bytes() as u64;
                ctx.out.push(Action::SearchLog { link, after, upto: base, in_memory });
                None
            }
            _ => Some(chosen),
        }
    }

    /// Why this learner has to come back later: a new leader cannot send it the right tree yet, or too many others are being
    /// synchronized in the same way. The ensemble may need a follower, so only observers wait for others.
    fn must_come_back(&self, ctx: &Ctx<'_>, link: LinkId, gets_snap: bool) -> Option<&'static str> {
        if gets_snap && !self.is_established && self.keeps_log_behind_snap(ctx, link) {
            return Some(
                "the learner's log is longer than the new leader's log, and the new leader is not established yet",
            );
        }
        let cfg = &ctx.shared.cfg;
        let (max, reason) = if gets_snap {
            (
                cfg.syncs_max.snap,
                "too many other learners are receiving a snapshot (leader.maxConcurrentSnapSyncs)",
            )
        } else {
            (
                cfg.syncs_max.diff,
                "too many other learners are receiving a DIFF (leader.maxConcurrentDiffSyncs)",
            )
        };
        let is_under_way = |l: &&LearnerProgress| l.gets_snap == gets_snap && l.stage == Stage::Synchronizing;
        let is_observer = self.by_link.get(&link).is_some_and(|learner| learner.kind == Kind::Observer);
        (is_observer && self.by_link.values().filter(is_under_way).count() >= max as usize).then_some(reason)
    }

    /// Whether an Apache learner has txns after the tree that it would get. It would keep them and replay them at its
    /// next start.
    fn keeps_log_behind_snap(&self, ctx: &Ctx<'_>, link: LinkId) -> bool {
        // Everything that is committed is delivered before the tree is sent.
        let tree = ctx.shared.history.delivered().max(self.committed);
        self.by_link.get(&link).is_some_and(|l| !l.zkctl && l.last.is_some_and(|last| last > tree))
    }

    /// The zxid of a SNAP: the tree is sent as it is now, so the txns to send after it begin at the last delivered one.
    fn tree_zxid(&self, ctx: &Ctx<'_>, link: LinkId) -> Zxid {
        // Nothing has been written in this epoch then, so the tree is that of its beginning.
        let is_of_beginning = self.keeps_log_behind_snap(ctx, link);
        if is_of_beginning { self.epoch.first_zxid() } else { ctx.shared.history.delivered() }
    }

    /// Sends the learner the history that it lacks, then NEWLEADER. From here on it also gets all new proposals, so
    /// that none can be missed in between (ZOOKEEPER-3104).
    pub(super) fn synchronize(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let for_zkctl = self.by_link.get(&link).is_some_and(|l| l.zkctl);
        let config = Bytes::from(self.member_lists(ctx.shared, for_zkctl));
        let Some(chosen) = self.choose_sync(ctx, link) else { return };
        if let Some(reason) = self.must_come_back(ctx, link, chosen == SyncPlan::Snap) {
            return self.drop(ctx, link, reason);
        }
        // What the learner is told. It cannot see whether the txns after a TRUNC come from memory or from the log.
        let told = match (chosen, self.by_link.get(&link).and_then(|learner| learner.trunc_point)) {
            (SyncPlan::Log(_), Some(to)) => SyncPlan::Trunc(to),
            _ => chosen,
        };
        if matches!(told, SyncPlan::Trunc(_) | SyncPlan::Snap) {
            self.drop_earlier_attempts(ctx, link);
        }
        self.introduce_older_voters(ctx, link);
        self.allow_slices(ctx, link);
        // Without the end of our history, the snapshot could replace a longer database: until the rest has arrived, the
        // learner could not vote. The tree may be ahead of what is committed, as it is after a restart.
        if chosen == SyncPlan::Snap {
            ctx.deliver(self.committed);
        }
        let tree_zxid = mutant!(self.tree_zxid(ctx, link), SnapPointAheadOfTree => self.committed);
        let Some(learner) = self.by_link.get_mut(&link) else { return };
        let history = &ctx.shared.history;
        let from = match chosen {
            SyncPlan::Diff(from) | SyncPlan::Trunc(from) => from,
            SyncPlan::Log(_) => history.base(),
            SyncPlan::Snap => tree_zxid,
        };
        let first = match told {
            SyncPlan::Diff(_) | SyncPlan::Log(_) => Message::Diff(self.committed),
            SyncPlan::Trunc(to) => Message::Trunc(to),
            SyncPlan::Snap => {
                // Without a reconfig, the learner has the list in its zoo.cfg.
                let lists = (for_zkctl && ctx.shared.members.has_reconfig()).then_some(&config);
                Message::Snap { zxid: from, lists: lists.cloned().unwrap_or_default() }
            }
        };
        let last = learner
            .last
            .map_or("whose database is incomplete".into(), |last| format!("whose last txn is {last}"));
        let note = format!("server {}, {last}, is sent {told}", learner.sid);
        let common = txn_to_compare(ctx.shared, learner, told);
        let last_shared = last_shared(ctx.shared, learner, chosen);
        let observer = learner.kind == Kind::Observer;
        learner.stage = Stage::Synchronizing;
        learner.gets_snap = chosen == SyncPlan::Snap;
        learner.acked = Zxid::ZERO;
        learner.new_leader_covers = self.committed;
        learner.new_leader_at = ctx.now;
        let mut missing = history.behind(from);
        if mutants::on(Mutant::DiffWithHole) {
            missing.next();
        }
        let (committed, outstanding): (Vec<_>, Vec<_>) =
            missing.cloned().partition(|p| p.zxid <= self.committed);
        let mut messages = Vec::new();
        for proposal in committed {
            let zxid = proposal.zxid;
            messages.extend([Message::Propose(proposal), Message::Commit(zxid)]);
        }
        messages.push(Message::NewLeader { zxid: self.epoch.first_zxid(), config });
        // Uncommitted proposals follow NEWLEADER: an Apache 3.8.0 follower forgets those before it, and fails when they
        // are committed (ZOOKEEPER-4394).
        if !observer {
            messages.extend(outstanding.into_iter().map(Message::Propose));
        }
        ctx.out.push(Action::Note(note));
        // A learner remembers a fingerprint only from the last PING.
        if let Some(zxid) = last_shared {
            ctx.send(link, last_shared_message(zxid));
        }
        if let Some(txn) = common {
            ctx.send(link, txn.message());
        }
        ctx.send(link, first);
        match chosen {
            SyncPlan::Diff(_) | SyncPlan::Trunc(_) => {}
            SyncPlan::Log(after) => ctx.out.push(Action::SendLog { link, after, upto: from }),
            SyncPlan::Snap => ctx.out.push(Action::SendSnapshot(link)),
        }
        for message in messages {
            ctx.send(link, message);
        }
    }

    pub(super) fn activate(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        if let Some(learner) = self.by_link.get_mut(&link) {
            if learner.has_lease {
                // This receipt tells the learner that it gets a lease.
                learner.ping(ctx, link);
            }
            learner.grant.on_up_to_date();
            learner.stage = Stage::Active;
            learner.deadline = ctx.now + ctx.shared.cfg.sync_ms();
            let role = if learner.kind == Kind::Follower { "follows" } else { "observes" };
            let note = format!("server {} {role} this server", learner.sid);
            ctx.send(link, Message::UpToDate);
            ctx.note(note);
        }
    }

    /// Sends the oldest SYNC that a learner waits for, and the commits that had to wait for it. `after` is the last txn that the
    /// leader had proposed before the sync.
    pub(super) fn send_sync(&mut self, ctx: &mut Ctx<'_>, link: LinkId, after: Zxid) {
        let Some(learner) = self.by_link.get_mut(&link) else { return };
        if let Some(oldest) = learner.syncs.front_mut() {
            *oldest = after;
        }
        learner.release_commits(ctx, link);
        learner.syncs.pop_front();
        ctx.send(link, Message::Sync(after));
        learner.release_commits(ctx, link);
    }

    pub(super) fn observers(&self) -> Vec<Sid> {
        self.active().filter(|l| l.kind == Kind::Observer).map(|l| l.sid).collect()
    }

    pub(super) fn pending_syncs(&self) -> usize {
        self.by_link.values().map(|l| l.syncs.len()).sum()
    }

    pub(super) fn ping(&mut self, ctx: &mut Ctx<'_>) {
        // A learner that waits for UPTODATE would leave if it heard nothing while another one receives a SNAP.
        for (link, learner) in self.by_link.iter_mut().filter(|(_, l)| l.stage >= Stage::Synchronized) {
            if learner.stage == Stage::Synchronized && !self.is_established {
                learner.deadline = ctx.now + ctx.shared.cfg.sync_ms();
            }
            learner.ping(ctx, *link);
        }
    }

    /// After this server was suspended: a learner's answer to the next PING tells which clients were active meanwhile.
    pub(super) fn call_roll(&mut self) {
        for learner in self.by_link.values_mut().filter(|l| l.stage == Stage::Active) {
            learner.roll_call = learner.grant.pings() + 1;
        }
    }

    pub(super) fn is_roll_complete(&self) -> bool {
        self.by_link.values().all(|l| l.grant.pongs() >= l.roll_call)
    }

    pub(super) fn ping_with(&mut self, ctx: &mut Ctx<'_>, link: LinkId, touched: Bytes) -> bool {
        let Some(learner) = self.by_link.get_mut(&link).filter(|l| l.zkctl && l.stage == Stage::Active)
        else {
            return false;
        };
        learner.ping_with(ctx, link, touched);
        true
    }

    /// Announces the commit of everything up to `upto`. `next_leader` names the one to follow after a reconfig.
    pub(super) fn commit_to(
        &mut self,
        ctx: &mut Ctx<'_>,
        upto: Zxid,
        next_leader: impl Fn(&Proposal) -> Option<Sid>,
    ) {
        let before = std::mem::replace(&mut self.committed, upto);
        for (link, learner) in self.by_link.iter_mut().filter(|(_, l)| l.is_forwarding()) {
            if learner.kind == Kind::Follower && learner.zkctl {
                ctx.send(*link, Message::Commit(self.committed));
                continue;
            }
            for proposal in ctx.shared.history.behind(before).take_while(|p| p.zxid <= upto) {
                let message = learner.commit_message(proposal, next_leader(proposal));
                if learner.must_wait_for_sync(proposal.zxid) {
                    learner.held_commits.push_back((proposal.zxid, message));
                } else {
                    ctx.out.push(Action::Send { link: *link, message });
                }
            }
        }
    }

    /// The version of our member list. If it has none yet, it gets one from this epoch, so that learners prefer it to the
    /// list of a server that has not joined (ZOOKEEPER-1783).
    pub(super) fn members_version(&self, shared: &Shared) -> u64 {
        match shared.members.list().version {
            // A version of this epoch would outrank a reconfig of an earlier one, and learners would drop that.
            0 if shared.cfg.reconfig && shared.members.proposed().is_none() => self.epoch.first_zxid().0,
            known => known,
        }
    }

    /// The text of our member lists for NEWLEADER. An Apache learner takes one list, which is in effect from UPTODATE on.
    /// By then this leader is established, and a reconfig in its first history is decided.
    pub(super) fn member_lists(&self, shared: &Shared, for_zkctl: bool) -> String {
        let MemberLists { decided, proposed } = shared.members.lists();
        let decided = MemberList { version: self.members_version(shared), ..decided.clone() };
        match proposed {
            Some(list) if !for_zkctl && !self.is_established => list.to_dynamic_text(),
            proposed => {
                let proposed = if for_zkctl { proposed.clone() } else { None };
                MemberLists { decided, proposed }.to_text()
            }
        }
    }
}
