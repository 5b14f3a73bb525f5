//! Discovery, synchronization and broadcast on the side of a follower or observer.
//!
//! The order of writes is enforced here, because most data-loss bugs of Apache ZooKeeper broke it: first the history is on
//! disk, then currentEpoch, and only then NEWLEADER is acknowledged (ZOOKEEPER-3911, -4643, -4646, -4785).

use super::action::{Action, LearnerPort, Reloaded, Service};
use super::disk_space::DiskSpace;
use super::divergence::CommonTxn;
use super::features::Features;
use super::history::{Gap, Proposal};
use super::learners::Learners;
use super::message::Message;
use super::observer_master::next_master;
use super::shared::{Ctx, DatabaseState, DiskWrite, FailedJoins, NextRole, RefusedLeader, Shared};
use bytes::Bytes;
use std::collections::VecDeque;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Millis;
use zkctl_proto::wire::quorum::LearnerInfo;
use zkctl_proto::zxid::{Epoch, Zxid};

/// Waits between attempts to connect to the leader's quorum port, in milliseconds. The first ones are short: the leader
/// may be about to open its port.
const DIAL_RETRY_MS: [u64; 5] = [5, 10, 20, 50, 100];

/// The same after a leadership transfer: the next leader is opening its port, and clients wait.
const HANDED_OVER_RETRY_MS: [u64; 8] = [1, 1, 1, 1, 2, 5, 10, 20];

/// How long to wait before connecting again to a leader whose epoch was below our promise, in milliseconds.
const REFUSED_WAIT_MS: u64 = 200;

/// How long an observer looks for an observer master before it joins the leader, in ticks.
const MASTER_SEARCH_TICKS: u64 = 2;

/// When the default limit for silence is over, the link is read for so many more milliseconds. This server may have been busy.
const LAST_LOOK_MS: u64 = 20;

/// If that limit is noticed so many milliseconds late, this server was suspended, and perhaps its leader's machine too.
const SUSPENDED_MS: u64 = 100;

const DIVERGED: &str = "the leader has other txns than this server under the same zxids";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Connecting, or waiting for the next attempt.
    Dialling,
    /// FOLLOWERINFO or OBSERVERINFO sent.
    Joining,
    /// Writing acceptedEpoch, and what an earlier attempt to join has left to be written.
    Promising,
    /// ACKEPOCH sent.
    Promised,
    /// Receiving the snapshot of this zxid.
    Loading(Zxid),
    /// The log is truncated, if it holds the zxid to keep, and the database is read back from disk.
    Reloading,
    /// Receiving the txns that we lack.
    Synchronizing,
    /// NEWLEADER received; writing the history and currentEpoch.
    WaitingForDisk,
    /// NEWLEADER acknowledged.
    AwaitingUpToDate,
    /// UPTODATE received: in broadcast.
    Active,
}

fn unexpected(message: &Message, phase: Phase) -> String {
    format!("the leader sent {} while this server was {}", message.name(), phase.text())
}

impl Phase {
    fn text(self) -> &'static str {
        match self {
            Phase::Dialling => "connecting to it",
            Phase::Joining | Phase::Promising => "joining",
            Phase::Promised => "waiting for its history",
            Phase::Loading(_) => "receiving a snapshot",
            Phase::Reloading => "reading the log back",
            Phase::Synchronizing | Phase::WaitingForDisk => "synchronising",
            Phase::AwaitingUpToDate => "waiting for UPTODATE",
            Phase::Active => "in broadcast",
        }
    }
}

#[derive(Debug)]
pub(super) struct Learner {
    leader: Sid,
    /// The server at the other end of the link: the leader, or an observer master.
    source: Sid,
    /// This server's own learners, if it is an observer master.
    pub(super) observers: Option<Learners>,
    /// Whether this server has joined as a follower, which acknowledges proposals. A voter that has promised a later
    /// epoch to another leader joins as an observer.
    votes: bool,
    link: Option<LinkId>,
    phase: Phase,
    epoch: Epoch,
    /// Whether the epoch was promised to this leader. An earlier promise, perhaps to another one, must not count twice.
    promises_now: bool,
    leader_is_zkctl: bool,
    /// The leader got more time, because this server was suspended.
    is_forgiven: bool,
    active_since: Option<Millis>,
    committed: Zxid,
    acked: Zxid,
    /// When to leave the leader, unless it sends something before.
    deadline: Millis,
    attempts: usize,
    dial_retry_ms: &'static [u64],
    retry_at: Option<Millis>,
    held_messages: VecDeque<Message>,
    /// Replies to syncs, each with the zxid that must be delivered before it is passed on.
    syncs: VecDeque<(Zxid, Message)>,
    /// Zxid of the snapshot received in this synchronization. An Apache leader may resend txns that it contains.
    snapshot_zxid: Zxid,
    /// The leader's member lists from SNAP or NEWLEADER. The list of an Apache leader counts from UPTODATE on.
    member_list: String,
    common_txn: Option<CommonTxn>,
    /// The bytes of the txns that have followed a DIFF or TRUNC, before NEWLEADER.
    diff_bytes: u64,
}

impl Learner {
    pub(super) fn begin(ctx: &mut Ctx<'_>, leader: Sid) -> Learner {
        if ctx.shared.failed_joins.leader != leader {
            ctx.shared.failed_joins = FailedJoins::none(leader);
        }
        let from = ctx.shared.failed_joins.until.max(ctx.now);
        let retry_at = (from > ctx.now).then_some(from);
        let mut learner = Learner {
            leader,
            source: leader,
            observers: None,
            votes: ctx.shared.is_follower(),
            link: None,
            phase: Phase::Dialling,
            epoch: Epoch(0),
            promises_now: false,
            leader_is_zkctl: false,
            is_forgiven: false,
            active_since: None,
            committed: ctx.shared.history.delivered(),
            acked: Zxid::ZERO,
            deadline: from + ctx.shared.cfg.connect_ms(),
            attempts: 0,
            dial_retry_ms: &DIAL_RETRY_MS,
            retry_at,
            held_messages: VecDeque::new(),
            syncs: VecDeque::new(),
            snapshot_zxid: Zxid::ZERO,
            member_list: String::new(),
            common_txn: None,
            diff_bytes: 0,
        };
        if retry_at.is_none() {
            learner.dial(ctx);
        }
        learner
    }

    /// Connects to the leader, or if this is an observer, to an observer master. An observer that finds none in time joins the
    /// leader: it may have missed a reconfig that gave it a vote, and the leader may need it for a majority.
    fn dial(&mut self, ctx: &mut Ctx<'_>) {
        let (tick_ms, init_ms) = (ctx.shared.cfg.tick_ms, ctx.shared.cfg.init_ms());
        let is_late = ctx.now + init_ms >= self.deadline + MASTER_SEARCH_TICKS * tick_ms;
        let master = if is_late { None } else { next_master(ctx.shared, self.leader) };
        let (to, port) = master.unwrap_or((self.leader, LearnerPort::Quorum));
        self.source = to;
        ctx.out.push(Action::Dial { to, port });
    }

    pub(super) fn source(&self) -> Sid {
        self.source
    }

    pub(super) fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub(super) fn leader(&self) -> Sid {
        self.leader
    }

    fn rejoin(&mut self, ctx: &mut Ctx<'_>, votes: bool, reason: String) -> NextRole {
        if let Some(link) = self.link {
            ctx.close(link, reason.as_str());
        }
        ctx.note(reason);
        *self = Learner { votes, ..Learner::begin(ctx, self.leader) };
        NextRole::Same
    }

    pub(super) fn end(&mut self, ctx: &mut Ctx<'_>, reason: &str) {
        self.end_observers(ctx, reason);
        if std::mem::take(&mut ctx.shared.lacks_tree) {
            let to = ctx.shared.history.last();
            let ticket = ctx.shared.begin_write(ctx.now, DiskWrite::Truncate { to, reload: true });
            ctx.out.push(Action::Truncate { ticket, to, reload: true });
        }
        let Some(link) = self.link else { return };
        ctx.close(link, reason);
        let tick_ms = ctx.shared.cfg.tick_ms;
        let has_joined = self.active_since.is_some_and(|since| ctx.now >= since + tick_ms);
        ctx.shared.failed_joins = match has_joined {
            true => FailedJoins::none(self.leader),
            false => ctx.shared.failed_joins.add(ctx.now, 0),
        };
    }

    pub(super) fn votes(&self) -> bool {
        self.votes
    }

    pub(super) fn has(&self, link: LinkId) -> bool {
        self.link == Some(link)
    }

    pub(super) fn is_dialling(&self) -> bool {
        self.phase == Phase::Dialling
    }

    pub(super) fn is_active(&self) -> bool {
        self.phase == Phase::Active
    }

    pub(super) fn is_loading(&self) -> bool {
        matches!(self.phase, Phase::Loading(_))
    }

    pub(super) fn replaces_database(&self) -> bool {
        matches!(self.phase, Phase::Loading(_) | Phase::Reloading)
    }

    pub(super) fn leader_is_zkctl(&self) -> bool {
        self.leader_is_zkctl
    }

    /// Leaves the leader if our disk is full. Only a follower of a zkctl leader stays: that leader knows whether the
    /// quorum needs this server, and closes the link if not.
    pub(super) fn leave_if_disk_full(&self, shared: &Shared) -> NextRole {
        let by_ourselves = !self.votes || !self.leader_is_zkctl;
        if shared.disk_space == DiskSpace::Full && self.is_active() && by_ourselves {
            return NextRole::looking("this server's disk is full");
        }
        NextRole::Same
    }

    pub(super) fn on_dialled(&mut self, ctx: &mut Ctx<'_>, link: LinkId) -> NextRole {
        if self.phase != Phase::Dialling {
            ctx.close(link, "this connection is no longer needed");
            return NextRole::Same;
        }
        self.link = Some(link);
        self.retry_at = None;
        self.phase = Phase::Joining;
        let cfg = &ctx.shared.cfg;
        self.deadline = Millis(self.deadline.0 + cfg.init_ms() - cfg.connect_ms());
        let shared = &ctx.shared;
        let info = LearnerInfo {
            sid: shared.cfg.me,
            protocol: shared.failover.protocol(ctx.now),
            config_version: shared.members.list().version as i64,
            zkctl: true,
            joined: Some(shared.cfg.joined.get(&shared.cfg.me).copied().unwrap_or(0)),
        };
        let (accepted_epoch, observer) = (shared.accepted_epoch, !self.votes);
        ctx.send(link, Message::Info { accepted_epoch, info, observer });
        NextRole::Same
    }

    /// The leader was appointed just now, and may not have opened its port yet.
    pub(super) fn dial_often(&mut self) {
        self.dial_retry_ms = &HANDED_OVER_RETRY_MS;
    }

    pub(super) fn on_dial_failed(&mut self, now: Millis) {
        let wait = self.dial_retry_ms[self.attempts.min(self.dial_retry_ms.len() - 1)];
        self.attempts += 1;
        self.retry_at = Some(now + wait);
    }

    pub(super) fn on_tick(&mut self, ctx: &mut Ctx<'_>) -> NextRole {
        if ctx.now >= self.deadline {
            let ((limit, limit_ms), late_ms) = (self.limit(ctx), ctx.now - self.deadline);
            let is_early = limit_ms + late_ms < ctx.shared.cfg.sync_ms();
            if self.is_active() {
                let is_forgiven = mutant!(self.is_forgiven, PausedFollowerLeaves => true);
                if is_early && ctx.shared.agreed_silence_ms().is_some() && !is_forgiven {
                    self.forgive(ctx.now + if late_ms < SUSPENDED_MS { LAST_LOOK_MS } else { limit_ms });
                    return NextRole::Same;
                }
                ctx.shared.failover.on_silence(self.source);
                if mutant!(!is_early, HeldAfterSyncLimit => false) {
                    ctx.shared.failover.forbid_hold();
                }
            }
            return NextRole::looking(format!(
                "server {} did not answer in time while this server was {} ({limit})",
                self.source,
                self.phase.text(),
            ));
        }
        if self.retry_at.is_some_and(|at| ctx.now >= at) {
            self.retry_at = None;
            self.dial(ctx);
        }
        NextRole::Same
    }

    pub(super) fn next_deadline(&self) -> Millis {
        self.retry_at.map_or(self.deadline, |at| at.min(self.deadline))
    }

    /// The setting that limits the leader's silence in this phase, and its milliseconds.
    fn limit(&self, ctx: &Ctx<'_>) -> (&'static str, u64) {
        let cfg = &ctx.shared.cfg;
        match self.phase {
            Phase::Active if self.leader_is_zkctl => match ctx.shared.agreed_silence_ms() {
                Some(ms) => ("zkctl.leader.silenceMs", ms),
                None => cfg.leader_silence(),
            },
            // Apache leaders send little, and garbage collection may pause them.
            Phase::Active => ("syncLimit", cfg.sync_ms()),
            Phase::Dialling => ("connectToLearnerMasterLimit", cfg.connect_ms()),
            _ => ("initLimit", cfg.init_ms()),
        }
    }

    fn extend_deadline(&mut self, ctx: &Ctx<'_>) {
        (self.deadline, self.is_forgiven) = (ctx.now + self.limit(ctx).1, false);
    }

    pub(super) fn on_bytes(&mut self, now: Millis, shared: &Shared) {
        if let Some(ms) = shared.agreed_silence_ms().filter(|_| self.is_active()) {
            mutant!((self.deadline, self.is_forgiven) = (now + ms, false), SlowMessageIsSilence => ());
        }
    }

    fn on_ping(&mut self, ctx: &mut Ctx<'_>, link: LinkId, zxid: i64, touched: Option<Bytes>) -> NextRole {
        if self.phase == Phase::Promised && self.leader_is_zkctl {
            self.common_txn = touched.as_deref().and_then(|body| CommonTxn::of_ping(zxid, body));
            self.compare_txns(ctx.shared);
        }
        let notice = touched.filter(|_| self.is_active() && self.leader_is_zkctl);
        let announced = notice.as_deref().and_then(Features::announced_in);
        if let Some(agreed) = announced {
            ctx.shared.on_announcement(agreed);
            self.extend_deadline(ctx);
            self.observers.iter_mut().for_each(|observers| observers.announce(ctx));
        }
        if self.is_active() && ctx.shared.failover.agreed.has(Features::OUTSIDERS) {
            ctx.expect_outsiders();
        }
        if matches!(self.phase, Phase::AwaitingUpToDate | Phase::Active) {
            ctx.out.push(Action::Pong { link, zxid });
        }
        if notice.is_some() && announced.is_none() {
            let message = Message::Ping { zxid, touched: notice };
            ctx.out.push(Action::ForClients { link, learner: None, message });
        }
        self.leave_if_disk_full(ctx.shared)
    }

    /// Notes whether this server's history is another than the leader's.
    fn compare_txns(&self, shared: &mut Shared) -> bool {
        let differs = self.common_txn.is_some_and(|txn| txn.differs(shared));
        shared.has_diverged |= differs;
        differs
    }

    /// This server was suspended itself: its leader gets more time, though only once.
    pub(super) fn forgive(&mut self, until: Millis) {
        if !std::mem::replace(&mut self.is_forgiven, true) {
            self.deadline = self.deadline.max(until);
        }
    }

    pub(super) fn on_snapshot_progress(&mut self, ctx: &Ctx<'_>) {
        self.extend_deadline(ctx);
    }

    pub(super) fn on_message(&mut self, ctx: &mut Ctx<'_>, link: LinkId, message: Message) -> NextRole {
        let (message, next_leader) = match message {
            Message::CommitAndActivate { zxid, leader } => (Message::Commit(zxid), leader),
            Message::InformAndActivate { reconfig, leader } => (Message::Inform(reconfig), leader),
            Message::HandOver(appointment) if self.is_active() => {
                self.pass_on_transfer(ctx, appointment);
                return NextRole::Appointed(appointment);
            }
            other => return self.on_ordinary_message(ctx, link, other),
        };
        match self.on_ordinary_message(ctx, link, message) {
            NextRole::Same if next_leader != self.leader => NextRole::looking(format!(
                "a reconfig ends the term of leader {}, which names server {next_leader} as the next one",
                self.leader
            )),
            next => next,
        }
    }

    fn on_ordinary_message(&mut self, ctx: &mut Ctx<'_>, link: LinkId, message: Message) -> NextRole {
        assert_eq!(self.link, Some(link));
        self.extend_deadline(ctx);
        if self.phase == Phase::Reloading {
            self.held_messages.push_back(message);
            return NextRole::Same;
        }
        match (self.phase, message) {
            (Phase::Joining, Message::LeaderInfo { epoch, zkctl }) => {
                self.on_leader_info(ctx, link, epoch, zkctl)
            }
            // Not asked for at once: a promise without a zxid does not count, and the leader may need this one.
            (Phase::Promised, Message::Diff(_) | Message::Trunc(_))
                if ctx.shared.alone_in == Some(ctx.shared.durable.epoch()) =>
            {
                ctx.shared.gap_in = Some(self.epoch);
                self.rejoin_for_snapshot(ctx, "this server has logged its last txns as the only voter")
            }
            (Phase::Promised, Message::Diff(_) | Message::Trunc(_)) if self.compare_txns(ctx.shared) => {
                ctx.shared.gap_in = Some(self.epoch);
                self.rejoin_for_snapshot(ctx, DIVERGED)
            }
            (Phase::Promised, Message::Diff(_)) => {
                // The leader has all our txns and has committed them.
                self.committed = ctx.shared.history.last();
                self.phase = Phase::Synchronizing;
                NextRole::Same
            }
            (Phase::Promised, Message::Trunc(to)) => self.on_trunc(ctx, to),
            (Phase::Promised, Message::Snap { zxid, lists }) => {
                self.phase = Phase::Loading(zxid);
                self.member_list = String::from_utf8_lossy(&lists).into_owned();
                ctx.out.push(Action::ReceiveSnapshot { link, zxid });
                NextRole::Same
            }
            (Phase::Synchronizing | Phase::AwaitingUpToDate | Phase::Active, Message::Propose(p)) => {
                self.on_propose(ctx, link, p)
            }
            (Phase::Synchronizing | Phase::AwaitingUpToDate | Phase::Active, Message::Inform(p)) => {
                let zxid = p.zxid;
                match self.on_propose(ctx, link, p) {
                    NextRole::Same => self.on_commit(ctx, zxid),
                    looking => looking,
                }
            }
            // The leader sends new proposals right after NEWLEADER, without waiting for our ACK.
            (Phase::WaitingForDisk, Message::Propose(p)) => self.on_propose(ctx, link, p),
            (Phase::WaitingForDisk, Message::Inform(p)) => {
                self.committed = self.committed.max(p.zxid);
                self.on_propose(ctx, link, p)
            }
            (
                Phase::Synchronizing | Phase::WaitingForDisk | Phase::AwaitingUpToDate | Phase::Active,
                Message::Commit(zxid),
            ) => self.on_commit(ctx, zxid),
            (Phase::Synchronizing, Message::NewLeader { zxid, config }) => {
                self.member_list = String::from_utf8_lossy(&config).into_owned();
                self.on_new_leader(ctx, link, zxid)
            }
            (Phase::AwaitingUpToDate, Message::UpToDate) => self.on_up_to_date(ctx, link),
            (_, Message::Ping { zxid, touched }) => self.on_ping(ctx, link, zxid, touched),
            (Phase::Active, message @ Message::Revalidate { .. }) => {
                ctx.out.push(Action::ForClients { link, learner: None, message });
                NextRole::Same
            }
            (Phase::Active, Message::Sync(after)) => {
                self.on_sync(ctx, link, after);
                NextRole::Same
            }
            (phase, message) => NextRole::looking(unexpected(&message, phase)),
        }
    }

    fn on_sync(&mut self, ctx: &mut Ctx<'_>, link: LinkId, after: Zxid) {
        // An Apache leader does not say after which txn. It sends the SYNC in its place among the commits.
        let after = if after == Zxid::ZERO { self.committed } else { after };
        self.syncs.push_back((self.committed, Message::Sync(after)));
        self.deliver(ctx, link);
    }

    fn on_leader_info(&mut self, ctx: &mut Ctx<'_>, link: LinkId, epoch: Epoch, zkctl: bool) -> NextRole {
        self.epoch = epoch;
        self.leader_is_zkctl = zkctl;
        // A promise only forbids acknowledgements to earlier leaders. An observer sends none, so it may join any epoch
        // that is not before the last one it has entered.
        let entered = ctx.shared.current_epoch.max(ctx.shared.history.last().epoch());
        let promised = if self.votes { ctx.shared.accepted_epoch } else { entered };
        if epoch < promised {
            return self.refuse(ctx, epoch, promised, entered);
        }
        self.phase = Phase::Promising;
        self.promises_now = epoch > ctx.shared.accepted_epoch;
        if self.promises_now {
            ctx.write_accepted_epoch(epoch);
        }
        self.ack_epoch(ctx, link);
        NextRole::Same
    }

    /// Refuses a leader whose epoch is below our promise. The first time, we go back to an election: if the leader
    /// needs our vote, it has to choose a later epoch. If it is still there with the same epoch, it leads without our
    /// vote, and we join as an observer until the next election.
    fn refuse(&mut self, ctx: &mut Ctx<'_>, epoch: Epoch, promised: Epoch, entered: Epoch) -> NextRole {
        let leader = self.leader;
        let refused = RefusedLeader { leader, epoch };
        let is_established = ctx.shared.refused == Some(refused);
        if self.votes && is_established && entered <= epoch {
            let reason = format!(
                "server {leader} leads epoch {epoch} and this server has promised epoch {promised}: joining without a \
                 vote until the next election"
            );
            ctx.shared.refused = None;
            return self.rejoin(ctx, false, reason);
        }
        // A leader that needs our vote has time to choose a later epoch.
        ctx.shared.refused = Some(refused);
        ctx.shared.failed_joins = ctx.shared.failed_joins.add(ctx.now, REFUSED_WAIT_MS);
        let until = if entered > epoch {
            "; it can join after further elections, as by a restart of the leader"
        } else {
            ""
        };
        NextRole::looking(format!(
            "leader {leader} proposes epoch {epoch}, but this server has promised epoch {promised}{until}"
        ))
    }

    /// Sends ACKEPOCH once everything is on disk.
    fn ack_epoch(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        if !ctx.shared.pending_writes.is_empty() {
            return;
        }
        assert_eq!(ctx.shared.durable, ctx.shared.history.last(), "an ACKEPOCH states durable facts");
        let entered = ctx.shared.current_epoch.max(ctx.shared.durable.epoch());
        let current_epoch =
            mutant!(self.promises_now.then_some(entered), PromiseCountedTwice => Some(entered));
        let needs_snapshot = ctx.shared.database != DatabaseState::Trusted
            || self.missing_trunc_point(ctx.shared).is_some()
            || ctx.shared.gap_in == Some(self.epoch);
        let last = (!needs_snapshot).then_some(ctx.shared.durable);
        self.phase = Phase::Promised;
        ctx.send(link, Message::AckEpoch { last, current_epoch });
    }

    fn on_trunc(&mut self, ctx: &mut Ctx<'_>, to: Zxid) -> NextRole {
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
    fn missing_trunc_point(&self, shared: &Shared) -> Option<Zxid> {
        shared.missing_trunc_point.filter(|(epoch, _)| *epoch == self.epoch).map(|(_, to)| to)
    }

    /// Asks for a SNAP, because the log does not hold `to`. The log was left unchanged: cut further back, it could lack
    /// txns that we have acknowledged.
    fn rejoin_after_trunc(&mut self, ctx: &mut Ctx<'_>, to: Zxid) -> NextRole {
        ctx.shared.missing_trunc_point = Some((self.epoch, to));
        let last = ctx.shared.history.last();
        self.rejoin_for_snapshot(ctx, &format!("the log cannot be cut to {to} (it ends at {last})"))
    }

    /// Connects to the same leader again to get a SNAP. There is no election: a leader that needs us to be established
    /// would give up, and its next epoch would begin in the same way.
    fn rejoin_for_snapshot(&mut self, ctx: &mut Ctx<'_>, why: &str) -> NextRole {
        self.rejoin(ctx, self.votes, format!("{why}; asking for a snapshot"))
    }

    /// Handles txns that seem to be missing before `got`. Either they are lost, or an Apache leader has skipped counters.
    /// A SNAP is right in both cases.
    fn on_gap(&mut self, ctx: &mut Ctx<'_>, why: &str) -> NextRole {
        let has_asked = ctx.shared.gap_in.replace(self.epoch) == Some(self.epoch);
        match self.phase {
            Phase::Synchronizing if !has_asked => self.rejoin_for_snapshot(ctx, why),
            _ => NextRole::looking(why),
        }
    }

    /// Whether the leader may leave out counters. After a SNAP there is nothing better to ask for. In broadcast, only an
    /// Apache leader does it; if one of its proposals were lost instead, the COMMIT would show it. But a log that follows
    /// an empty tree must begin with the first txn of an epoch: nothing else would show that its first segment is missing.
    fn may_skip_counters(&self, last: Zxid) -> bool {
        match self.phase {
            _ if last == Zxid::ZERO => false,
            Phase::Synchronizing => self.snapshot_zxid != Zxid::ZERO,
            _ => !self.leader_is_zkctl,
        }
    }

    pub(super) fn on_reloaded(&mut self, ctx: &mut Ctx<'_>, reloaded: Reloaded) -> NextRole {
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

    pub(super) fn on_snapshot_loaded(&mut self, ctx: &mut Ctx<'_>, members_version: u64) -> NextRole {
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
        (ctx.shared.lacks_tree, ctx.shared.has_diverged, ctx.shared.ran_alone) = (false, false, None);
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

    fn on_propose(&mut self, ctx: &mut Ctx<'_>, link: LinkId, proposal: Proposal) -> NextRole {
        if proposal.zxid <= self.snapshot_zxid {
            return NextRole::Same;
        }
        if self.phase == Phase::Synchronizing && self.snapshot_zxid == Zxid::ZERO {
            self.diff_bytes += proposal.bytes.len() as u64;
            if self.diff_bytes > ctx.shared.diff_bytes_max && ctx.shared.gap_in != Some(self.epoch) {
                return self.on_gap(ctx, "the leader's DIFF is too large for this server's memory");
            }
        }
        let accepted = match self.may_skip_counters(ctx.shared.history.last()) {
            true => ctx.shared.history.accept_later(proposal.clone()),
            false => ctx.shared.history.accept(proposal.clone()),
        };
        match accepted {
            Ok(true) => {
                let is_reconfig = ctx.accept_reconfig(&proposal);
                ctx.append(proposal);
                if is_reconfig {
                    return self.review_vote(ctx);
                }
                if mutants::on(Mutant::AckBeforeFsync) {
                    // Not before UPTODATE: the ACK of NEWLEADER must come first.
                    if self.is_active() {
                        self.acknowledge(ctx, link);
                    }
                }
                NextRole::Same
            }
            Ok(false) => NextRole::Same,
            Err(Gap { after, got }) if got < after => {
                NextRole::looking(format!("the leader sent {got} after {after}"))
            }
            Err(Gap { after, got }) => {
                self.on_gap(ctx, &format!("the leader sent {got} directly after {after}"))
            }
        }
    }

    fn on_commit(&mut self, ctx: &mut Ctx<'_>, zxid: Zxid) -> NextRole {
        if zxid > self.committed && ctx.shared.history.at_or_before(zxid) != Some(zxid) {
            let last = ctx.shared.history.last();
            return self.on_gap(
                ctx,
                &format!(
                    "the leader committed {zxid}, which this server never received (its last txn is {last})"
                ),
            );
        }
        if mutants::on(Mutant::CommitWhileSettlingLost) {
            // Only the commits between NEWLEADER and its ACK are lost.
            if self.phase == Phase::WaitingForDisk {
                return NextRole::Same;
            }
        }
        self.committed = self.committed.max(zxid);
        if let (Phase::Active, Some(link)) = (self.phase, self.link) {
            self.deliver(ctx, link);
            if ctx.decide_reconfig(self.committed) {
                return self.review_vote(ctx);
            }
        }
        NextRole::Same
    }

    /// The member lists have changed, and with them perhaps this server's role. A zkctl leader goes by its own lists, and
    /// the link stays. An Apache leader has to be joined again, and an observer master is left. A server that has promised a later
    /// epoch to another leader gets no vote in this one.
    fn review_vote(&mut self, ctx: &mut Ctx<'_>) -> NextRole {
        let votes = ctx.shared.is_follower() && ctx.shared.accepted_epoch <= self.epoch;
        if std::mem::replace(&mut self.votes, votes) == votes {
            return NextRole::Same;
        }
        if !self.leader_is_zkctl || self.source != self.leader {
            return NextRole::looking("a reconfig has changed this server's role");
        }
        if let (Phase::Active, Some(link)) = (self.phase, self.link) {
            ctx.out.push(Action::Serve(self.service(link)));
        }
        self.review_observers(ctx);
        NextRole::Same
    }

    fn service(&self, link: LinkId) -> Service {
        let leader = self.leader;
        if self.votes { Service::Following { leader, link } } else { Service::Observing { leader, link } }
    }

    /// Delivers what is committed and on our disk, and passes on the replies to syncs that have waited for it: a read
    /// after a sync must see everything that was committed before the sync.
    fn deliver(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        self.inform_observers(ctx, self.committed);
        ctx.deliver(self.committed);
        while self.syncs.front().is_some_and(|(after, _)| *after <= ctx.shared.history.delivered()) {
            let Some((_, message)) = self.syncs.pop_front() else { break };
            ctx.out.push(Action::ForClients { link, learner: None, message });
        }
    }

    fn on_new_leader(&mut self, ctx: &mut Ctx<'_>, link: LinkId, zxid: Zxid) -> NextRole {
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

    fn on_up_to_date(&mut self, ctx: &mut Ctx<'_>, link: LinkId) -> NextRole {
        ctx.adopt_list(&std::mem::take(&mut self.member_list), self.committed);
        ctx.decide_reconfig(self.committed);
        let members = &ctx.shared.members;
        if members.has_reconfig() && !members.quorum().is_voter(self.leader) {
            return NextRole::looking(format!("a reconfig has taken the vote of leader {}", self.leader));
        }
        if let looking @ NextRole::Looking(_) = self.review_vote(ctx) {
            return looking;
        }
        self.phase = Phase::Active;
        self.active_since = Some(ctx.now);
        ctx.shared.failover.on_broadcast(self.source, false);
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

    pub(super) fn on_durable(&mut self, ctx: &mut Ctx<'_>, done: &[DiskWrite]) -> NextRole {
        let Some(link) = self.link else { return NextRole::Same };
        if self.phase == Phase::Promising {
            self.ack_epoch(ctx, link);
        }
        // The writes begun at NEWLEADER, and with them all earlier ones. The value of currentEpoch alone proves
        // nothing: it may have been this epoch before.
        let written = done.contains(&DiskWrite::CurrentEpoch(self.epoch)) || done.contains(&DiskWrite::Trust);
        let entered = written && ctx.shared.database == DatabaseState::Trusted;
        if self.phase == Phase::WaitingForDisk && entered {
            self.ack_new_leader(ctx, link);
        }
        if matches!(self.phase, Phase::AwaitingUpToDate | Phase::Active) {
            self.acknowledge(ctx, link);
        }
        if self.phase == Phase::Active {
            self.deliver(ctx, link);
        }
        NextRole::Same
    }

    fn ack_new_leader(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        self.phase = Phase::AwaitingUpToDate;
        ctx.shared.missing_trunc_point = None;
        (ctx.shared.gap_in, ctx.shared.alone_in, ctx.shared.has_diverged) = (None, None, false);
        self.extend_deadline(ctx);
        ctx.send(link, Message::Ack(self.epoch.first_zxid()));
    }

    /// Acknowledges the txns on disk: by one ACK to a zkctl leader, one by one to an Apache leader.
    fn acknowledge(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let durable = mutant!(ctx.shared.durable, AckBeforeFsync => ctx.shared.history.last());
        if !self.votes || durable <= self.acked {
            return;
        }
        if self.leader_is_zkctl {
            ctx.send(link, Message::Ack(durable));
        } else {
            let due: Vec<Zxid> =
                ctx.shared.history.behind(self.acked).map(|p| p.zxid).take_while(|z| *z <= durable).collect();
            for zxid in due {
                ctx.send(link, Message::Ack(zxid));
            }
        }
        self.acked = durable;
    }
}
