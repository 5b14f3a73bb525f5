//! Discovery, synchronization and broadcast on the leader's side.
//!
//! Holds the progress of each learner, and commits txns. The leader's own acknowledgement is the completion of its
//! write to disk. Deliberately absent: clients, and what a txn means.
//!
//! At a low write rate, the largest cost is waking the other servers. The leader nevertheless sends each commit at once, because
//! reads and watch events on the followers would otherwise lag.

mod checks;
mod promises;
mod reconfig;
mod space;
mod successor;

use super::action::{Action, LearnerPort, Service};
use super::history::Proposal;
use super::learners::Learners;
use super::message::Message;
use super::progress::{Kind, LearnerProgress, Stage};
use super::shared::{Ctx, DatabaseState, DiskWrite, NextRole};
use checks::LeadershipCheck;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use successor::Successor;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::{Epoch, Zxid};

/// When only this fraction of an epoch's counters is left, the leader ends the epoch as soon as no proposal is
/// outstanding, so that writes are not interrupted later (ZOOKEEPER-1277).
const COUNTER_RESERVE_SHARE: u32 = 16;

/// How long a server leads before it may step down for lack of disk space, in ticks: an election may choose a server
/// with little space, and the next one must not follow at once.
const LEADING_TICKS_MIN: u64 = 4;

/// How far a new leader's epoch follows the promises that voters claim, beyond its own promise. Each failed election
/// raises the promises of the servers that took part by one, and a server that missed a few elections may lead next. If
/// it missed more, the next elections close the gap in steps of this size. Without the limit, a forged
/// message could use up the epochs.
const EPOCH_CLAIM_MAX: u32 = 4;

const NO_QUORUM: &str = "too few followers are connected for a quorum";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// Waiting for a quorum of FOLLOWERINFOs.
    #[default]
    Discovery,
    /// Writing acceptedEpoch.
    Promising,
    /// Waiting for a quorum of ACKEPOCHs.
    Promises,
    /// Waiting for a quorum of ACKs of NEWLEADER.
    Synchronization,
    /// Established: clients are served.
    Broadcast,
}

impl Phase {
    fn text(self) -> &'static str {
        match self {
            Phase::Discovery => "waiting for followers",
            Phase::Promising => "writing its epoch",
            Phase::Promises => "waiting for followers to accept its epoch",
            Phase::Synchronization => "synchronising followers",
            Phase::Broadcast => "serving",
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Leader {
    phase: Phase,
    pub(super) learners: Learners,
    /// Whether currentEpoch of this epoch is on our disk.
    epoch_entered: bool,
    phase_deadline: Millis,
    next_quorum_check: Millis,
    checks: VecDeque<LeadershipCheck>,
    next_check_id: u64,
    pinged_this_turn: bool,
    /// Too few voters have disk space for more writes, or leadership is being transferred.
    refuses_writes: bool,
    /// Our disk has little space, and another voter has more: we step down as soon as everything proposed is committed.
    is_transferring: bool,
    /// No leadership transfer for disk space begins before this time.
    transfer_from: Millis,
    better_candidate_since: Option<Millis>,
    successor: Option<Successor>,
}

impl Leader {
    pub(super) fn begin(ctx: &mut Ctx<'_>) -> (Leader, NextRole) {
        assert_eq!(ctx.shared.database, DatabaseState::Trusted, "only a trusted database may lead");
        ctx.out.push(Action::Listen(LearnerPort::Quorum));
        let cfg = &ctx.shared.cfg;
        let mut leader = Leader {
            phase: Phase::Discovery,
            // This server's whole history becomes committed when it is established.
            learners: Learners::new(ctx, Epoch(0), ctx.shared.history.last()),
            phase_deadline: ctx.now + cfg.init_ms(),
            next_quorum_check: ctx.now + cfg.tick_ms,
            next_check_id: 1,
            ..Leader::default()
        };
        let next = leader.discover(ctx);
        (leader, next)
    }

    /// With a quorum of FOLLOWERINFOs, chooses the new epoch: one above the highest promise of the voters, as far as
    /// their claims are believed.
    fn discover(&mut self, ctx: &mut Ctx<'_>) -> NextRole {
        let quorum = ctx.shared.members.quorum();
        if !quorum.is_quorum(self.us_and_followers(ctx, |s| s != Stage::Silent)) {
            return NextRole::Same;
        }
        let own = ctx.shared.accepted_epoch;
        let believed = Epoch(own.0.saturating_add(EPOCH_CLAIM_MAX));
        let voters = self.learners.by_link.values().filter(|l| l.votes(quorum));
        let claimed = mutant!(voters.map(|l| l.accepted_epoch).max(), PromiseCountedTwice => None);
        let promised = claimed.map_or(own, |claimed| claimed.min(believed).max(own));
        let Some(epoch) = promised.successor() else {
            return NextRole::looking("no new epoch can start: the epoch number has reached its maximum");
        };
        self.learners.epoch = if quorum.decides_alone() {
            promises::epoch_alone(epoch, ctx.shared.cfg.me, quorum.voters().iter().copied())
        } else {
            epoch
        };
        self.phase = Phase::Promising;
        self.phase_deadline = ctx.now + ctx.shared.cfg.init_ms();
        ctx.write_accepted_epoch(self.learners.epoch);
        NextRole::Same
    }

    pub(super) fn epoch(&self) -> Epoch {
        self.learners.epoch
    }

    pub(super) fn is_established(&self) -> bool {
        self.phase == Phase::Broadcast
    }

    /// The number of followers in broadcast, how many of them vote, and the number of observers.
    pub(super) fn counts(&self, is_voter: impl Fn(Sid) -> bool) -> (usize, usize, usize) {
        let followers = self.learners.active().filter(|l| l.kind == Kind::Follower);
        let voting = followers.clone().filter(|l| is_voter(l.sid));
        let observers = self.learners.active().filter(|l| l.kind == Kind::Observer);
        (followers.count(), voting.count(), observers.count())
    }

    pub(super) fn end(&self, ctx: &mut Ctx<'_>, reason: &str) {
        // A quorum has elected this server, and has had a tick to connect. Its quorum port may be unreachable.
        let cfg = &ctx.shared.cfg;
        if self.phase == Phase::Discovery && ctx.now + cfg.init_ms() >= self.phase_deadline + cfg.tick_ms {
            ctx.shared.failover.on_unreachable_as_leader();
        }
        self.learners.end(ctx, reason);
        ctx.out.push(Action::StopListening);
    }

    /// Begins an election at once if the quorum is lost: the followers that have left may be waiting for one already.
    pub(super) fn on_link_down(&mut self, ctx: &mut Ctx<'_>, link: LinkId) -> NextRole {
        self.learners.on_link_down(ctx, link);
        let quorum = ctx.shared.members.quorum();
        let is_quorum = quorum
            .is_quorum(self.us_and_followers(ctx, |s| matches!(s, Stage::Synchronized | Stage::Active)));
        if self.phase == Phase::Broadcast && !mutant!(is_quorum, LeaderWithoutQuorumStays => true) {
            return NextRole::looking(NO_QUORUM);
        }
        self.check_disk_space(ctx)
    }

    pub(super) fn followers(&self) -> impl Iterator<Item = Sid> {
        let known =
            self.learners.by_link.values().filter(|l| l.stage != Stage::Silent && l.kind == Kind::Follower);
        known.map(|l| l.sid)
    }

    /// A learner is receiving a SNAP. The leader may need it for a quorum, so the deadlines of both move.
    pub(super) fn on_snapshot_progress(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        self.learners.on_snapshot_progress(ctx, link);
        let votes = |l: &LearnerProgress| l.votes(ctx.shared.members.quorum());
        if self.phase == Phase::Synchronization && self.learners.by_link.get(&link).is_some_and(votes) {
            self.phase_deadline = ctx.now + ctx.shared.cfg.init_ms();
        }
    }

    fn us_and_followers<'a>(
        &'a self,
        ctx: &Ctx<'_>,
        has_stage: fn(Stage) -> bool,
    ) -> impl Iterator<Item = Sid> + 'a {
        let me = ctx.shared.cfg.me;
        let counted =
            mutant!([Kind::Follower].as_slice(), ObserversCounted => &[Kind::Follower, Kind::Observer]);
        let others =
            self.learners.by_link.values().filter(move |l| counted.contains(&l.kind) && has_stage(l.stage));
        std::iter::once(me).chain(others.map(|l| l.sid))
    }

    pub(super) fn on_message(&mut self, ctx: &mut Ctx<'_>, link: LinkId, message: Message) -> NextRole {
        let epoch = self.learners.epoch;
        let Some(learner) = self.learners.hear(ctx, link) else { return NextRole::Same };
        match (learner.stage, message) {
            (Stage::Silent, Message::Info { accepted_epoch, info, observer }) => {
                if !self.learners.identify(ctx, link, accepted_epoch, &info, observer) {
                    return NextRole::Same;
                }
                match self.phase {
                    Phase::Discovery => return self.discover(ctx),
                    Phase::Promising => {}
                    _ => self.learners.answer_info(ctx, link),
                }
                NextRole::Same
            }
            (Stage::Asked, Message::AckEpoch { last, current_epoch }) => {
                self.on_ack_epoch(ctx, link, last, current_epoch)
            }
            (Stage::Synchronizing, Message::Ack(zxid)) if zxid == epoch.first_zxid() => {
                self.on_new_leader_ack(ctx, link)
            }
            (Stage::Synchronizing | Stage::Synchronized | Stage::Active, Message::Ack(zxid)) => {
                // Counter 0 is an Apache follower's second ACK of NEWLEADER, sent after UPTODATE. Apache 3.8 may also
                // acknowledge proposals before NEWLEADER (ZOOKEEPER-4685): they count from the next `commit` on.
                if zxid.counter() != 0 {
                    learner.acked = learner.acked.max(zxid);
                    self.commit(ctx);
                }
                NextRole::Same
            }
            (Stage::Synchronized, Message::Ping { .. }) => {
                let asked_at = learner.on_pong(ctx);
                if self.is_established() {
                    self.admit(ctx, link, asked_at);
                }
                NextRole::Same
            }
            (Stage::Active, message @ Message::Ping { .. }) => {
                self.learners.on_client_message(ctx, link, message);
                self.confirm_checks(ctx);
                NextRole::Same
            }
            (_, message) => {
                self.learners.on_client_message(ctx, link, message);
                NextRole::Same
            }
        }
    }

    fn on_ack_epoch(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        last: Option<Zxid>,
        current_epoch: Option<Epoch>,
    ) -> NextRole {
        let Some(learner) = self.learners.by_link.get_mut(&link) else { return NextRole::Same };
        learner.promise(self.learners.epoch, last, current_epoch);
        match self.phase {
            Phase::Promises => return self.count_promises(ctx),
            Phase::Synchronization | Phase::Broadcast => self.learners.synchronize(ctx, link),
            Phase::Discovery | Phase::Promising => {}
        }
        NextRole::Same
    }

    fn on_new_leader_ack(&mut self, ctx: &mut Ctx<'_>, link: LinkId) -> NextRole {
        let asked_at = self.learners.on_synchronized(ctx, link);
        if self.phase == Phase::Broadcast {
            self.admit(ctx, link, asked_at);
            // It may have acknowledged more than NEWLEADER already.
            self.commit(ctx);
        } else {
            self.establish(ctx);
        }
        NextRole::Same
    }

    /// Lets a synchronized learner into the broadcast, if its answer to what was queued at `asked_at` shows that it has caught up.
    fn admit(&mut self, ctx: &mut Ctx<'_>, link: LinkId, asked_at: Option<Millis>) {
        if self.learners.activate_if_caught_up(ctx, link, asked_at) {
            self.learners.agree(ctx);
        }
    }

    /// Begins broadcast if a quorum, including this server, has the whole history and the new epoch on disk.
    fn establish(&mut self, ctx: &mut Ctx<'_>) {
        let synchronized = self.us_and_followers(ctx, |s| s == Stage::Synchronized);
        let is_quorum = ctx.shared.members.quorum().is_quorum(synchronized);
        let is_quorum = mutant!(is_quorum, NewLeaderAcksNotAwaited => true);
        if self.phase != Phase::Synchronization || !self.epoch_entered || !is_quorum {
            return;
        }
        self.phase = Phase::Broadcast;
        self.learners.is_established = true;
        ctx.number_members(self.learners.members_version(ctx.shared));
        ctx.decide_reconfig(self.learners.committed);
        self.next_quorum_check = ctx.now + ctx.shared.cfg.tick_ms;
        self.transfer_from = ctx.now + LEADING_TICKS_MIN * ctx.shared.cfg.tick_ms;
        ctx.deliver(self.learners.committed);
        assert_eq!(
            ctx.shared.history.delivered(),
            self.learners.committed,
            "a leader has delivered its history"
        );
        for link in self.learners.links_at(Stage::Synchronized) {
            self.learners.activate(ctx, link);
        }
        ctx.shared.failover.on_broadcast(ctx.now, self.learners.epoch);
        self.renew_lease(ctx);
        self.learners.agree(ctx);
        ctx.out.push(Action::Serve(Service::Leading(self.learners.epoch)));
    }

    /// The zxid for the next proposal; `None` if the epoch has no counter left.
    pub(super) fn next_zxid(&self, ctx: &Ctx<'_>) -> Option<Zxid> {
        let last = ctx.shared.history.last();
        if last.epoch() != self.learners.epoch {
            return self.learners.epoch.first_zxid().successor();
        }
        let next = last.successor().filter(|next| next.counter() <= ctx.shared.cfg.counter_max);
        mutant!(next, CounterWrapsIntoEpoch => next.or(self.learners.epoch.successor().map(Epoch::first_zxid)))
    }

    pub(super) fn propose(&mut self, ctx: &mut Ctx<'_>, proposal: Proposal) {
        assert_eq!(self.phase, Phase::Broadcast, "only an established leader proposes");
        assert_eq!(Some(proposal.zxid), self.next_zxid(ctx));
        if ctx.accept_reconfig(&proposal) {
            self.admit_new_voters(ctx);
        }
        let accepted = ctx.shared.history.accept(proposal.clone());
        assert_eq!(accepted, Ok(true), "our own proposals follow each other");
        for (link, learner) in &self.learners.by_link {
            if learner.is_forwarding() && learner.kind == Kind::Follower {
                ctx.out.push(Action::Send { link: *link, message: Message::Propose(proposal.clone()) });
            }
        }
        ctx.append(proposal);
    }

    /// Commits the txns that a quorum has on disk. A reconfig changes who decides about the txns after it.
    fn commit(&mut self, ctx: &mut Ctx<'_>) {
        if self.phase != Phase::Broadcast {
            return;
        }
        while let Some(upto) = self.reached(ctx) {
            self.commit_to(ctx, upto);
            if !ctx.decide_reconfig(upto) {
                break;
            }
        }
        ctx.deliver(self.learners.committed);
        self.confirm_checks(ctx);
    }

    /// The last txn that a quorum has on disk, or the reconfig before it. `None` if it is committed already.
    fn reached(&self, ctx: &Ctx<'_>) -> Option<Zxid> {
        let durable = mutant!(ctx.shared.durable, LeaderCountsUnsynced => ctx.shared.history.last());
        let me = (ctx.shared.cfg.me, durable);
        let followers =
            self.learners.by_link.values().filter(|l| {
                l.kind == Kind::Follower && matches!(l.stage, Stage::Synchronized | Stage::Active)
            });
        let acked: BTreeMap<Sid, Zxid> = followers.map(|l| (l.sid, l.acked)).chain([me]).collect();
        let members = &ctx.shared.members;
        let reached = members.quorum().reached(acked.into_iter())?.min(ctx.shared.history.last());
        let upto = members.proposed().map_or(reached, |list| reached.min(Zxid(list.version)));
        (upto > self.learners.committed).then_some(upto)
    }

    fn commit_to(&mut self, ctx: &mut Ctx<'_>, upto: Zxid) {
        let next_leader = self.leader_after(ctx.shared, upto);
        self.learners.commit_to(ctx, upto, |proposal| if proposal.zxid == upto { next_leader } else { None });
    }

    pub(super) fn on_durable(&mut self, ctx: &mut Ctx<'_>, done: &[DiskWrite]) -> NextRole {
        if self.phase == Phase::Promising && done.contains(&DiskWrite::AcceptedEpoch(self.learners.epoch)) {
            self.phase = Phase::Promises;
            self.phase_deadline = ctx.now + ctx.shared.cfg.init_ms();
            for link in self.learners.links_at(Stage::Waiting) {
                self.learners.send_leader_info(ctx, link);
            }
            return self.count_promises(ctx);
        }
        if done.contains(&DiskWrite::CurrentEpoch(self.learners.epoch)) {
            self.epoch_entered = true;
            self.establish(ctx);
        }
        if done.iter().any(|w| matches!(w, DiskWrite::Append(_))) {
            self.commit(ctx);
        }
        NextRole::Same
    }

    pub(super) fn on_tick(&mut self, ctx: &mut Ctx<'_>) -> NextRole {
        if !self.is_established() && ctx.now >= self.phase_deadline {
            return NextRole::looking(format!(
                "no quorum of followers within initLimit, while this server was {}",
                self.phase.text()
            ));
        }
        self.learners.on_tick(ctx);
        if !self.is_established() {
            return NextRole::Same;
        }
        self.learners.agree(ctx);
        self.renew_lease(ctx);
        let is_lease_over = ctx.shared.failover.service_end().is_some_and(|end| ctx.now >= end);
        if ctx.now < self.next_quorum_check && !is_lease_over {
            return NextRole::Same;
        }
        self.next_quorum_check = ctx.now + ctx.shared.cfg.tick_ms;
        // A follower that is still catching up renews no lease, but has the rest of the lease to become active.
        let counts: fn(Stage) -> bool =
            if is_lease_over { |s| s == Stage::Active } else { |s| s >= Stage::Synchronized };
        let is_quorum = ctx.shared.members.quorum().is_quorum(self.us_and_followers(ctx, counts));
        if !mutant!(is_quorum, LeaderWithoutQuorumStays => true) {
            return NextRole::looking(NO_QUORUM);
        }
        if self.should_end_epoch(ctx) {
            return NextRole::looking(
                "the zxids of this epoch are nearly used up, so an election is held to start the next epoch",
            );
        }
        self.check_disk_space(ctx)
    }

    /// This server's lease lasts while the deadlines of a quorum do. Without a quorum it stays as it is.
    fn renew_lease(&self, ctx: &mut Ctx<'_>) {
        let sync_ms = ctx.shared.cfg.sync_ms();
        let followers = self.learners.active().filter(|l| l.kind == Kind::Follower);
        let mut deadlines: Vec<(Millis, Sid)> = followers.map(|l| (l.deadline, l.sid)).collect();
        deadlines.push((ctx.now + sync_ms, ctx.shared.cfg.me));
        deadlines.sort_unstable_by_key(|(deadline, _)| Reverse(*deadline));
        for count in 1..=deadlines.len() {
            if ctx.shared.members.quorum().is_quorum(deadlines[..count].iter().map(|(_, sid)| *sid)) {
                let (end, _) = deadlines[count - 1];
                ctx.shared.failover.lease.set_end(end);
                ctx.shared.failover.silence.on_heard(Millis(end.0.saturating_sub(sync_ms)));
                return;
            }
        }
    }

    fn should_end_epoch(&self, ctx: &Ctx<'_>) -> bool {
        let last = ctx.shared.history.last();
        let is_quiet = last == self.learners.committed && last.epoch() == self.learners.epoch;
        let counter_max = ctx.shared.cfg.counter_max;
        is_quiet && last.counter() >= counter_max - counter_max / COUNTER_RESERVE_SHARE
    }

    pub(super) fn next_deadline(&self) -> Millis {
        let phase = if self.phase < Phase::Broadcast { self.phase_deadline } else { self.next_quorum_check };
        self.successor_deadline().into_iter().fold(self.learners.next_deadline().min(phase), Millis::min)
    }
}
