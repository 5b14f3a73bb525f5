//! A follower or observer: its phases, what each message means in each phase, and broadcast.
//!
//! The order of writes is enforced here, because most data-loss bugs of Apache ZooKeeper broke it: first the history is on
//! disk, then currentEpoch, and only then NEWLEADER is acknowledged (ZOOKEEPER-3911, -4643, -4646, -4785).

mod discovery;
mod observer_master;
mod synchronization;
mod timeouts;

use super::action::{Action, LearnerPort, Service};
use super::disk_space::DiskSpace;
use super::divergence::{CommonTxn, last_shared_of_ping};
use super::history::{Gap, Proposal};
use super::learners::Learners;
use super::message::Message;
use super::shared::{Ctx, DatabaseState, DiskWrite, FailedJoins, NextRole, Shared};
use crate::failover::{Features, read_notice, read_receipt};
use crate::keeper::VotersNotice;
use bytes::Bytes;
use observer_master::next_master;
use std::collections::VecDeque;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Millis;
use zkctl_proto::wire::ping_key::PingKey;
use zkctl_proto::wire::quorum::LearnerInfo;
use zkctl_proto::zxid::{Epoch, Zxid};

/// Waits between attempts to connect to the leader's quorum port, in milliseconds. The first ones are short: the leader
/// may be about to open its port.
const DIAL_RETRY_MS: [u64; 5] = [5, 10, 20, 50, 100];

/// The same after a leadership transfer: the next leader is opening its port, and clients wait.
const TRANSFER_RETRY_MS: [u64; 8] = [1, 1, 1, 1, 2, 5, 10, 20];

/// How long an observer looks for an observer master before it joins the leader, in ticks.
const MASTER_SEARCH_TICKS: u64 = 2;

const DIVERGED: &str = "the leader and this server have different txns with the same zxids";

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
    active_since: Option<Millis>,
    committed: Zxid,
    acked: Zxid,
    dialling_since: Millis,
    /// When joining has failed, unless the leader sends something before. In broadcast the lease counts instead.
    join_deadline: Millis,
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
    /// The leader has said that it lacks our txns after this one.
    last_shared: Option<Zxid>,
    /// The bytes of the txns that have arrived before UPTODATE.
    diff_bytes: u64,
    /// The leader has said that it is established: what it commits before UPTODATE is final.
    leader_is_established: bool,
    /// What the server at the other end has said about ClickHouse Keeper's writes; `None` if it does not know them.
    takes_keeper_writes: Option<bool>,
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
            active_since: None,
            committed: ctx.shared.history.delivered(),
            acked: Zxid::ZERO,
            dialling_since: from,
            join_deadline: from + ctx.shared.cfg.connect_ms(),
            attempts: 0,
            dial_retry_ms: &DIAL_RETRY_MS,
            retry_at,
            held_messages: VecDeque::new(),
            syncs: VecDeque::new(),
            snapshot_zxid: Zxid::ZERO,
            member_list: String::new(),
            common_txn: None,
            last_shared: None,
            diff_bytes: 0,
            leader_is_established: false,
            takes_keeper_writes: None,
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
        let is_late = ctx.now + init_ms >= self.join_deadline + MASTER_SEARCH_TICKS * tick_ms;
        let master =
            if is_late { None } else { next_master(ctx.shared, self.leader, ctx.now - self.dialling_since) };
        let (to, port) = master.unwrap_or((self.leader, LearnerPort::Quorum));
        self.source = to;
        ctx.out.push(Action::Dial { to, port });
    }

    pub(super) fn source(&self) -> Sid {
        self.source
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
        if self.is_active() {
            ctx.shared.last_leader = Some(self.leader);
        }
        if std::mem::take(&mut ctx.shared.lacks_tree) {
            let to = ctx.shared.history.last();
            let ticket = ctx.shared.begin_write(ctx.now, DiskWrite::Truncate { to, reload: true });
            ctx.out.push(Action::Truncate { ticket, to, reload: true });
        }
        let Some(link) = self.link else { return };
        ctx.close(link, reason);
        let tick_ms = ctx.shared.cfg.tick_ms;
        let has_joined = self.active_since.is_some_and(|since| ctx.now >= since + tick_ms);
        ctx.shared.failed_joins =
            if has_joined { FailedJoins::none(self.leader) } else { ctx.shared.failed_joins.add(ctx.now, 0) };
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

    pub(super) fn takes_keeper_writes(&self) -> bool {
        self.takes_keeper_writes == Some(true)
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

    pub(super) fn on_dialled(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        assert_eq!(self.phase, Phase::Dialling);
        self.link = Some(link);
        self.retry_at = None;
        self.phase = Phase::Joining;
        self.join_deadline = self.dialling_since + ctx.shared.cfg.init_ms();
        let shared = &ctx.shared;
        let info = LearnerInfo {
            sid: shared.cfg.me,
            protocol: shared.failover.protocol(ctx.now),
            config_version: shared.members.list().version as i64,
            zkctl: true,
            joined: Some(shared.cfg.joined.get(&shared.cfg.me).copied().unwrap_or(0)),
        };
        let accepted_epoch = shared.accepted_epoch;
        ctx.send(link, Message::Info { accepted_epoch, info, observer: !self.votes });
    }

    /// The leader was appointed just now, and may not have opened its port yet.
    pub(super) fn dial_often(&mut self) {
        self.dial_retry_ms = &TRANSFER_RETRY_MS;
    }

    pub(super) fn on_dial_failed(&mut self, now: Millis) {
        let wait = self.dial_retry_ms[self.attempts.min(self.dial_retry_ms.len() - 1)];
        self.attempts += 1;
        self.retry_at = Some(now + wait);
    }

    fn on_ping(&mut self, ctx: &mut Ctx<'_>, link: LinkId, zxid: i64, body: Option<Bytes>) -> NextRole {
        let body = body.filter(|body| !self.on_voters_notice(ctx, body));
        if self.phase == Phase::Promised && self.leader_is_zkctl {
            self.leader_is_established |=
                body.as_deref().and_then(|body| read_notice(PingKey::Established, body)).is_some();
            self.common_txn = body.as_deref().and_then(|body| CommonTxn::of_ping(zxid, body));
            self.compare_txns(ctx.shared);
            self.last_shared =
                body.as_deref().and_then(|body| last_shared_of_ping(zxid, body)).or(self.last_shared);
        }
        if !matches!(self.phase, Phase::AwaitingUpToDate | Phase::Active) {
            return NextRole::Same;
        }
        let refused_writes = body.and_then(|body| self.on_notice(ctx, body));
        if self.is_active() && ctx.shared.failover.agreed().has(Features::OUTSIDERS) {
            ctx.shared.failover.expect_outsiders(ctx.now);
        }
        ctx.shared.failover.on_probe_sent(ctx.now);
        ctx.out.push(Action::Pong { link, zxid });
        if refused_writes.is_some() {
            let message = Message::Ping { zxid, touched: refused_writes };
            ctx.out.push(Action::ForClients { link, learner: None, message });
        }
        self.leave_if_disk_full(ctx.shared)
    }

    /// False if the body of a PING is no notice of `zab::keeper`.
    fn on_voters_notice(&mut self, ctx: &mut Ctx<'_>, body: &[u8]) -> bool {
        let Some(notice) = VotersNotice::decode(body) else { return false };
        self.takes_keeper_writes = Some(notice.takes_writes);
        ctx.shared.older_voters.on_notice(ctx.shared.cfg.me, notice);
        if let Some(observers) = &mut self.observers {
            observers.announce_older_voters(ctx);
        }
        true
    }

    /// Handles the body of a PING that is a receipt or an announcement. Returns any other, which lists refused writes.
    fn on_notice(&mut self, ctx: &mut Ctx<'_>, body: Bytes) -> Option<Bytes> {
        let shared = &mut *ctx.shared;
        if let Some(count) = read_receipt(&body) {
            shared.failover.lease.on_receipt(count, shared.cfg.sync_ms());
            return None;
        }
        if !self.is_active() || !self.leader_is_zkctl {
            return None;
        }
        let Some(agreed) = Features::announced_in(&body) else { return Some(body) };
        shared.failover.on_announcement(agreed, shared.members.quorum().voters().iter().copied());
        if let Some(observers) = &mut self.observers {
            observers.announce(ctx);
        }
        None
    }

    pub(super) fn on_message(&mut self, ctx: &mut Ctx<'_>, link: LinkId, message: Message) -> NextRole {
        let (message, next_leader) = match message {
            Message::CommitAndActivate { zxid, leader } => (Message::Commit(zxid), leader),
            Message::InformAndActivate { reconfig, leader } => (Message::Inform(reconfig), leader),
            Message::LeadershipTransfer(appointment) if self.is_active() => {
                self.pass_on_transfer(ctx, appointment);
                return NextRole::Appointed(appointment);
            }
            other => return self.on_ordinary_message(ctx, link, other),
        };
        match self.on_ordinary_message(ctx, link, message) {
            NextRole::Same if next_leader != self.leader => NextRole::looking(format!(
                "a reconfig ends the term of leader {} and designates server {next_leader} as the next leader",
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
                self.rejoin_for_snapshot(
                    ctx,
                    "this server logged its latest txns while it was the only voter",
                )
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
                ctx.shared.last_shared = self.last_shared.take().or(self.missing_trunc_point(ctx.shared));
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

    fn on_propose(&mut self, ctx: &mut Ctx<'_>, link: LinkId, proposal: Proposal) -> NextRole {
        if proposal.zxid <= self.snapshot_zxid {
            return NextRole::Same;
        }
        if !self.is_active() {
            self.diff_bytes += proposal.bytes.len() as u64;
            if self.lacks_room_for_diff(ctx.shared) {
                return self.on_gap(ctx, "the leader's DIFF is too large for this server's memory");
            }
        }
        let history = &mut ctx.shared.history;
        let accepted = if self.may_skip_counters(history.last()) {
            history.accept_later(proposal.clone())
        } else {
            history.accept(proposal.clone())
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
        let delivered = ctx.shared.history.delivered();
        while let Some((_, message)) = self.syncs.pop_front_if(|(after, _)| *after <= delivered) {
            ctx.out.push(Action::ForClients { link, learner: None, message });
        }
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
        } else {
            self.apply_slice(ctx, done);
        }
        NextRole::Same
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
