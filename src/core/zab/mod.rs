//! Zab, the ZooKeeper atomic broadcast protocol: election, discovery, synchronization, broadcast.
//!
//! `Zab` is the protocol state of one server. It takes inputs and returns actions, and does no IO itself. It alone
//! decides in which order epochs and proposals are written, and it alone sends acknowledgements. Deliberately absent:
//! sockets, files, clocks, packet bytes, and what a txn means.

mod action;
mod agreement;
mod buffers;
mod disk_full;
mod disk_space;
mod divergence;
mod election;
mod file_copy;
mod history;
mod keeper;
mod leader;
mod leader_transfer;
mod learner;
mod learners;
mod members;
mod message;
mod oracle;
mod pre_vote;
mod progress;
mod quorum;
mod reconfig;
mod session_pairs;
mod shared;
mod sync_plan;
mod votes;

pub use crate::failover::Failover;
pub use action::{Action, Exclusion, Input, LearnerPort, Reloaded, Service, Ticket};
pub(crate) use buffers::{Inserts, SHARED_BYTES_MIN, TurnCapacity, TxnBlocks, shared_part};
pub use disk_space::DiskSpace;
pub(crate) use divergence::CommonTxn;
pub(crate) use history::History;
pub use history::Proposal;
pub use members::{Members, MembersDiffer};
pub use message::Message;
pub(crate) use quorum::Majority;
pub use reconfig::reconfigured;
pub(crate) use session_pairs::{encode_session_pairs, session_pairs};
pub use shared::{Config, DatabaseState, Recovered};
pub(crate) use votes::Appointment;

use disk_full::DiskFullBackoff;
use election::{Election, ElectionAction, ElectionCtx, Setup};
use leader::Leader;
use learner::Learner;
pub(crate) use learners::DiffReceiver;
use learners::Learners;
use progress::Stage;
use shared::{Ctx, DiskWrite, NextRole, Shared};
use std::collections::BTreeMap;
use votes::Vote;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::vote::{Notification, PeerState};
use zkctl_proto::zxid::{Epoch, Zxid};

#[derive(Debug)]
enum Role {
    /// Not in an election yet: writes to the disk are pending, or the disk is full and this server backs off.
    WaitingForDisk,
    Looking,
    Leading(Box<Leader>),
    Learning(Box<Learner>),
    /// The only server: a txn is committed once it is on its disk.
    Standalone,
}

impl Role {
    fn learners(&mut self) -> Option<&mut Learners> {
        match self {
            Role::Leading(leader) => Some(&mut leader.learners),
            Role::Learning(learner) => learner.observers.as_mut(),
            Role::WaitingForDisk | Role::Looking | Role::Standalone => None,
        }
    }

    fn on_snapshot_progress(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        match self {
            Role::Leading(leader) => leader.on_snapshot_progress(ctx, link),
            Role::Learning(learner) if learner.has(link) => learner.extend_deadline(ctx),
            Role::Learning(learner) => {
                learner.observers.iter_mut().for_each(|observers| observers.on_snapshot_progress(ctx, link));
            }
            Role::WaitingForDisk | Role::Looking | Role::Standalone => {}
        }
    }
}

/// How a server ceased to lead or follow in broadcast.
#[derive(Debug)]
pub(crate) struct RoleLoss {
    pub(crate) at: Millis,
    pub(crate) was_leader: bool,
    pub(crate) reason: String,
}

/// The protocol state of one server.
///
/// Calls come in this order: [`Zab::new`], [`Zab::start`], and then [`Zab::handle`] for each input. The caller executes the actions of
/// one call in their order, before the next input. An action with a [`Ticket`] is a disk write: the caller completes these in
/// their order, and reports them by `Input::DiskDone`.
///
/// Invariants:
/// - The accepted epoch never falls, and is at least the current epoch.
/// - No promise, acknowledgement or vote leaves before the write on which it rests is done.
/// - Txns are delivered in the order of their zxids, and only when they are committed and on this server's disk.
/// - A database that is not `DatabaseState::Trusted` counts in no quorum, except when a new ensemble is founded, and for a copy by
///   the rules of `election::copies`.
#[derive(Debug)]
pub struct Zab {
    shared: Shared,
    election: Election,
    role: Role,
    is_initialising: bool,
    serving: bool,
    stopped: bool,
    backoff: DiskFullBackoff,
    report_missing_at: Millis,
    /// When to switch between our own member lists and those that other servers have named.
    change_lists_at: Millis,
    /// Who leads next, while this server still waits for its disk.
    appointment: Option<Appointment>,
    take_over_until: Option<Millis>,
    /// The leader that this server has just given up. The election does not wait for its vote.
    silent_leader: Option<Sid>,
    looking_since: Millis,
    pub(crate) last_loss: Option<RoleLoss>,
    /// Until when the oracle lets this server decide without the other voter.
    approved_until: Option<Millis>,
}

/// An election reports the voters it is waiting for: first after this long, then at this interval, in milliseconds.
const REPORT_MISSING_MS: (u64, u64) = (1000, 10_000);

/// How long a server looks for a leader by its own member lists, in milliseconds. If others have named later ones, it
/// may have missed a reconfig, and alternates between both: those peers may be wrong, or unauthenticated.
const LISTS_TURN_MS: u64 = 2000;

/// More than one: two servers that missed the same reconfig may be needed at once, and have begun at any time.
const TURNS_BY_HEARD_LISTS: u64 = 3;

impl Zab {
    /// Whether this learner's database may hold txns that its leader lacks, whatever their zxids are.
    pub(crate) fn has_diverged(&self) -> bool {
        self.shared.has_diverged
    }

    /// The txn after which the leader's snapshot is known to lack this learner's txns.
    pub(crate) fn last_shared(&self) -> Option<Zxid> {
        self.shared.last_shared
    }

    /// What the search of the log for the learner on this link has found so far: a txn that it should have too, and the zxid after
    /// which its txns are not in this server's history.
    pub(crate) fn on_log_found(&mut self, link: LinkId, txn: Option<CommonTxn>, last_shared: Option<Zxid>) {
        if let Some(learner) = self.role.learners().and_then(|learners| learners.by_link.get_mut(&link))
            && learner.trunc_point.is_none()
        {
            (learner.logged_txn, learner.last_shared) = (txn, last_shared);
        }
    }

    /// A DIFF of more bytes than this is refused for a SNAP, if its txns would stay in memory until the synchronization ends.
    /// `window` replaces `Config::window`.
    pub(crate) fn limit_diffs(&mut self, bytes: usize, window: (usize, usize)) {
        self.shared.diff_bytes_max = bytes as u64;
        self.shared.cfg.window = window;
        self.shared.history.set_window(window);
    }

    /// Whether the tree may be dropped, since a snapshot is arriving. If that breaks off, the database is read back from disk.
    pub(crate) fn give_up_tree(&mut self) -> bool {
        matches!(&self.role, Role::Learning(learner) if learner.is_loading())
            && !std::mem::replace(&mut self.shared.lacks_tree, true)
    }

    /// Whether the database is being read back from disk.
    pub(crate) fn is_reloading(&self) -> bool {
        self.shared.pending_writes.iter().any(|p| matches!(p.write, DiskWrite::Truncate { reload: true, .. }))
    }

    /// Nothing happens before `start`.
    pub fn new(config: Config, members: Members, recovered: Recovered) -> Zab {
        let setup = Setup {
            me: config.me,
            finalize_wait_ms: config.finalize_wait_ms,
            resend_ms: config.resend_ms,
            admits_unlisted: config.admits_unlisted,
        };
        Zab {
            shared: Shared::new(config, members, recovered),
            election: Election::new(setup),
            role: Role::WaitingForDisk,
            is_initialising: false,
            serving: false,
            stopped: false,
            backoff: DiskFullBackoff::default(),
            report_missing_at: Millis(0),
            change_lists_at: Millis(0),
            appointment: None,
            take_over_until: None,
            silent_leader: None,
            looking_since: Millis(0),
            last_loss: None,
            approved_until: None,
        }
    }

    pub fn start(&mut self, now: Millis, out: &mut Vec<Action>) {
        self.change_lists_at = now + LISTS_TURN_MS;
        self.shared.failover.on_renewal_sent(now);
        if !self.shared.cfg.standalone {
            self.look(now, "start", out);
            return;
        }
        self.role = Role::Standalone;
        if self.shared.database == DatabaseState::New {
            let ticket = self.shared.begin_write(now, DiskWrite::Initialise);
            out.push(Action::Initialise { ticket });
        } else {
            self.serve(Service::Standalone, out);
        }
    }

    pub fn handle(&mut self, now: Millis, input: Input, out: &mut Vec<Action>) {
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        let next = match input {
            Input::Tick => return self.on_tick(now, out),
            Input::ElectionUp(peer) => {
                return self.run_election(now, out, |election, ctx| election.on_link_up(ctx, peer));
            }
            Input::ElectionUnanswered(_) => return self.election.on_unanswered(now),
            Input::ElectionUnreachable(peer) => {
                self.run_election(now, out, |election, ctx| election.on_unreachable(ctx, peer));
                return self.check_election_result(now, out);
            }
            Input::Notified { from, notification } => return self.on_notified(now, from, &notification, out),
            Input::DiskDone(ticket) => return self.on_disk_done(now, ticket, out),
            Input::Oracle(approves) => return self.on_oracle(now, approves, out),
            Input::DiskSpace(disk_space) => return self.on_disk_space(now, disk_space, out),
            Input::LearnerDiskSpace { link, room } => match &mut self.role {
                Role::Leading(leader) => leader.on_learner_disk_space(&mut ctx, link, room),
                _ => NextRole::Same,
            },
            Input::Dialled { leader, link } => return self.on_dialled(now, leader, link, out),
            Input::DialFailed(leader) => {
                if let Role::Learning(learner) = &mut self.role
                    && learner.is_dialling()
                    && learner.source() == leader
                {
                    learner.on_dial_failed(now);
                }
                NextRole::Same
            }
            Input::Accepted(link) => {
                match self.role.learners() {
                    Some(learners) => learners.on_accepted(&mut ctx, link),
                    None => ctx.close(link, "this server does not lead"),
                }
                NextRole::Same
            }
            Input::LinkDown(link) => return self.on_link_down(now, link, out),
            Input::Received { link, message } => self.on_received(now, link, message, out),
            Input::SnapshotProgress(link) => {
                self.role.on_snapshot_progress(&mut ctx, link);
                NextRole::Same
            }
            Input::LogSearched { link, is_usable } => {
                if let Some(learners) = self.role.learners() {
                    learners.on_log_searched(&mut ctx, link, is_usable);
                }
                NextRole::Same
            }
            Input::SnapshotLoaded { link, members_version: version } => match &mut self.role {
                Role::Learning(learner) if learner.has(link) => learner.on_snapshot_loaded(&mut ctx, version),
                _ => NextRole::Same,
            },
            Input::Reloaded(reloaded) => match &mut self.role {
                Role::Learning(learner) => learner.on_reloaded(&mut ctx, reloaded),
                _ => {
                    ctx.reloaded(reloaded);
                    NextRole::Same
                }
            },
        };
        self.change_role(now, next, out);
    }

    fn on_dialled(&mut self, now: Millis, server: Sid, link: LinkId, out: &mut Vec<Action>) {
        if self.is_inquiring(now) {
            return self.inquire(server, link, out);
        }
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        match &mut self.role {
            Role::Learning(learner) if learner.is_dialling() && learner.source() == server => {
                learner.on_dialled(&mut ctx, link)
            }
            _ => ctx.close(link, "this connection is no longer needed"),
        }
        self.change_role(now, NextRole::Same, out);
    }

    fn on_received(
        &mut self,
        now: Millis,
        link: LinkId,
        message: Message,
        out: &mut Vec<Action>,
    ) -> NextRole {
        if let Some(server) = self.shared.failover.silence.remove_fresh_link(link) {
            self.on_inquiry_answered(now, server, link, &message, out);
            return NextRole::Same;
        }
        if pre_vote::is_inquiry(&message) && self.has_learner(link) {
            if let Some(answer) = self.leadership_message() {
                out.push(Action::Send { link, message: answer });
            }
            self.disconnect_learner(
                now,
                link,
                "the peer connected only to ask which server is the leader",
                out,
            );
            return NextRole::Same;
        }
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        match &mut self.role {
            Role::Leading(leader) if leader.learners.has(link) => leader.on_message(&mut ctx, link, message),
            Role::Learning(learner) if learner.has(link) => {
                let next = learner.on_message(&mut ctx, link, message);
                let is_replaced = learner.replaces_database();
                if is_replaced && self.take_over_deadline().is_some() {
                    // Clients are still connected after a leadership transfer, and could miss events.
                    self.shared.failover.forbid_hold();
                    self.serve(Service::Down, out);
                }
                next
            }
            Role::Learning(learner) => {
                learner.on_observer_message(&mut ctx, link, message);
                NextRole::Same
            }
            _ => NextRole::Same,
        }
    }

    fn change_role(&mut self, now: Millis, next: NextRole, out: &mut Vec<Action>) {
        if self.shared.members.quorum().decides_alone() {
            self.consult_oracle(now, out);
        }
        let next = match (&mut self.role, next) {
            // A leader whose disk is almost full leaves as soon as everything it has proposed is committed.
            (Role::Leading(leader), NextRole::Same) if leader.is_leaving_for_disk_space() => {
                leader.check_disk_space(&mut Ctx { now, shared: &mut self.shared, out })
            }
            (_, next) => next,
        };
        let next = if next == NextRole::Same { self.check_successor(now, out) } else { next };
        match next {
            NextRole::Same => {}
            NextRole::Looking(reason) => self.look(now, &reason, out),
            NextRole::Appointed(appointment) => self.on_appointed(now, appointment, out),
        }
    }

    fn serve(&mut self, service: Service, out: &mut Vec<Action>) {
        self.serving = service == Service::Standalone;
        if service != Service::Changing {
            (self.appointment, self.take_over_until) = (None, None);
        }
        out.push(Action::Serve(service));
    }

    /// Gives up the current role, stops serving clients, and begins an election once the disk is idle.
    fn look(&mut self, now: Millis, reason: &str, out: &mut Vec<Action>) {
        let was_active = matches!(&self.role, Role::Learning(learner) if learner.is_active());
        if !self.stopped {
            out.push(Action::Note(format!("looking for a leader: {reason}")));
        }
        match &self.role {
            Role::Learning(learner) if learner.source() != learner.leader() => {
                self.shared.failover.on_master_lost(now)
            }
            _ => self.shared.failover.on_leader_lost(now),
        }
        self.leave_role(now, reason, out);
        self.serve(Service::Down, out);
        if was_active {
            self.back_off(now, out);
        }
        self.begin_election(now, out);
    }

    fn leave_role(&mut self, now: Millis, reason: &str, out: &mut Vec<Action>) {
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        match &mut self.role {
            Role::Leading(leader) => leader.end(&mut ctx, reason),
            Role::Learning(learner) => learner.end(&mut ctx, reason),
            Role::WaitingForDisk | Role::Looking | Role::Standalone => {}
        }
        // A leader names the next list in NEWLEADER, ahead of the txn itself. If that has not arrived, the next leader may go on
        // without it.
        mutant!(ctx.withdraw_reconfig(ctx.shared.history.last()), LostReconfigKept => ());
        if self.is_in_broadcast() {
            let was_leader = matches!(self.role, Role::Leading(_));
            self.last_loss = Some(RoleLoss { at: now, was_leader, reason: reason.to_owned() });
            self.change_lists_at = now + LISTS_TURN_MS;
            self.shared.members.go_by_own();
        }
        self.role = Role::WaitingForDisk;
    }

    fn begin_election(&mut self, now: Millis, out: &mut Vec<Action>) {
        let disk_is_idle = mutant!(self.shared.pending_writes.is_empty(), ElectionBeforeDisk => true);
        let is_waiting = matches!(self.role, Role::WaitingForDisk);
        if self.stopped || !is_waiting || !disk_is_idle || self.backoff.is_running() {
            return;
        }
        if self.take_appointed(now, out) {
            return;
        }
        self.role = Role::Looking;
        self.looking_since = now;
        self.report_missing_at = self.report_missing_at.max(now + REPORT_MISSING_MS.0);
        let own_state = self.shared.own_state();
        self.run_election(now, out, |election, ctx| election.begin(ctx, own_state));
        if let Some(silent) = self.silent_leader.take()
            && matches!(self.role, Role::Looking)
        {
            self.run_election(now, out, |election, ctx| election.on_unreachable(ctx, silent));
        }
    }

    /// Leaves the ensemble permanently, because the server stops.
    pub fn stop(&mut self, now: Millis, out: &mut Vec<Action>) {
        self.stopped = true;
        self.election.end();
        if !matches!(self.role, Role::Standalone) {
            self.look(now, "this server stops", out);
        }
    }

    fn run_election(
        &mut self,
        now: Millis,
        out: &mut Vec<Action>,
        run: impl FnOnce(&mut Election, &mut ElectionCtx<'_>),
    ) {
        let mut actions = Vec::new();
        let members = &self.shared.members;
        run(&mut self.election, &mut ElectionCtx { now, members, out: &mut actions });
        let looking = matches!(self.role, Role::Looking);
        for action in actions {
            match action {
                ElectionAction::Notify(to, notification) => {
                    let lists = self.shared.members.lists();
                    let config = if self.election.is_zkctl(to) {
                        lists.to_text()
                    } else if !self.shared.cfg.reconfig
                        && let Some(own) = self.election.equivalent_list_of(to, &lists.decided)
                    {
                        own.to_dynamic_text()
                    } else {
                        lists.decided.to_dynamic_text()
                    };
                    out.push(Action::Notify { to, notification: Notification { config, ..notification } });
                }
                ElectionAction::Connect(peer) => out.push(Action::Connect(peer)),
                ElectionAction::Reconnect(peer) => out.push(Action::Reconnect(peer)),
                ElectionAction::AllVotersNew if !self.is_initialising && looking => {
                    self.is_initialising = true;
                    let ticket = self.shared.begin_write(now, DiskWrite::Initialise);
                    out.push(Action::Initialise { ticket });
                }
                ElectionAction::CopyIsLatest(epoch) if looking => self.trust_copy(now, epoch, out),
                ElectionAction::AllVotersNew | ElectionAction::CopyIsLatest(_) => {}
                ElectionAction::Elected(leader) => {
                    assert!(looking, "an election ends only while looking");
                    let round = self.election.round();
                    out.push(Action::Note(format!("server {leader} is elected in round {round}")));
                    self.on_elected(now, leader, out);
                }
            }
        }
    }

    fn on_elected(&mut self, now: Millis, leader: Sid, out: &mut Vec<Action>) {
        if leader != self.shared.cfg.me && self.stays_out() {
            self.role = Role::WaitingForDisk;
            self.back_off(now, out);
            return self.begin_election(now, out);
        }
        self.silent_leader = None;
        self.shared.failover.on_elected();
        if let Some(copy) = &mut self.shared.copy {
            copy.supports_leader = self.election.copy_supports_leader(&self.shared.members);
        }
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        let next = if leader == ctx.shared.cfg.me {
            let (leader, next) = Leader::begin(&mut ctx);
            self.role = Role::Leading(Box::new(leader));
            next
        } else {
            self.role = Role::Learning(Box::new(Learner::begin(&mut ctx, leader)));
            NextRole::Same
        };
        self.change_role(now, next, out);
    }

    /// The state and vote to answer notifications with, once a leader has been elected; `None` during an election.
    fn state_and_vote(&self) -> Option<(PeerState, Vote)> {
        match &self.role {
            Role::Leading(leader) => {
                let epoch = if leader.is_established() { leader.epoch() } else { self.shared.current_epoch };
                let vote = Vote { epoch: epoch.0.into(), ..self.election.vote() };
                Some((PeerState::Leading, vote))
            }
            Role::Learning(learner) => {
                let state = if learner.votes() { PeerState::Following } else { PeerState::Observing };
                let vote = self.election.vote_for(learner.leader(), self.shared.current_epoch.0.into());
                Some((state, vote))
            }
            Role::WaitingForDisk | Role::Looking | Role::Standalone => None,
        }
    }

    fn on_notified(&mut self, now: Millis, from: Sid, n: &Notification, out: &mut Vec<Action>) {
        let state_and_vote = self.state_and_vote();
        if matches!(self.role, Role::Looking) {
            self.shared.members.hear(&n.config);
        }
        self.run_election(now, out, |election, ctx| election.on_notification(ctx, from, n, state_and_vote));
        if n.state == PeerState::Looking {
            self.end_back_off_if_due(now, out);
        }
        self.on_opinion(now, from, n, out);
        self.check_election_result(now, out);
    }

    fn on_link_down(&mut self, now: Millis, link: LinkId, out: &mut Vec<Action>) {
        if self.shared.failover.silence.remove_fresh_link(link).is_some() {
            return;
        }
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        let next = match &mut self.role {
            Role::Leading(leader) => leader.on_link_down(&mut ctx, link),
            Role::Learning(learner) if learner.has(link) => {
                NextRole::looking(format!("the connection to server {} ended", learner.source()))
            }
            Role::Learning(learner) => {
                learner.observers.iter_mut().for_each(|observers| observers.on_link_down(&mut ctx, link));
                NextRole::Same
            }
            _ => NextRole::Same,
        };
        self.change_role(now, next, out);
        // A follower counts as connected while either of its links is up, and the election link may have ended first.
        self.check_election_result(now, out);
    }

    /// Begins another election at once if the last one has failed, instead of waiting for initLimit: this server was
    /// elected and no longer has a quorum of supporters, or it is still connecting to a leader that has left.
    fn check_election_result(&mut self, now: Millis, out: &mut Vec<Action>) {
        let reason = match &self.role {
            Role::Leading(leader)
                if !leader.is_established()
                    && self.election.lost_quorum(&self.shared.members, leader.followers()) =>
            {
                "too few of the voters that elected this server are left"
            }
            Role::Learning(learner) if learner.is_dialling() && self.election.leader_left() => {
                "the elected leader cannot be reached"
            }
            _ => return,
        };
        self.look(now, reason, out);
    }

    fn on_disk_done(&mut self, now: Millis, ticket: Ticket, out: &mut Vec<Action>) {
        let done = self.shared.complete_writes(now, ticket);
        if done.is_empty() {
            return;
        }
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        let next = match &mut self.role {
            Role::Leading(leader) => leader.on_durable(&mut ctx, &done),
            Role::Learning(learner) => learner.on_durable(&mut ctx, &done),
            Role::Standalone => {
                let durable = ctx.shared.durable;
                ctx.deliver(durable);
                // currentEpoch must follow a new epoch: an Apache server does not start in an ensemble if its log is
                // ahead of it.
                let entered = done
                    .iter()
                    .find_map(|w| if let DiskWrite::AcceptedEpoch(e) = w { Some(*e) } else { None });
                if let Some(epoch) = entered {
                    ctx.write_current_epoch(epoch);
                }
                if done.contains(&DiskWrite::Initialise) {
                    self.serve(Service::Standalone, out);
                }
                return;
            }
            Role::Looking => {
                if done.contains(&DiskWrite::Initialise) || done.contains(&DiskWrite::Trust) {
                    let own_state = self.shared.own_state();
                    self.run_election(now, out, |election, ctx| election.trusted(ctx, own_state));
                } else {
                    self.run_election(now, out, |election, ctx| election.review_copy(ctx));
                }
                return;
            }
            Role::WaitingForDisk => return self.begin_election(now, out),
        };
        self.change_role(now, next, out);
    }

    /// When a server in broadcast gives up on its own disk: a leader with a stalled disk would answer PINGs but apply
    /// nothing, and a follower would serve ever older data. It takes part in elections again once the disk has
    /// answered. With `zkctl.leader.silenceMs` this also holds for a leader that is not established yet: the disk of an
    /// idle follower may have hung unnoticed before its election.
    fn disk_deadline(&self) -> Option<Millis> {
        let (_, limit_ms) = self.disk_limit();
        let is_impatient = limit_ms < self.shared.cfg.sync_ms();
        if self.is_in_broadcast() || is_impatient { self.shared.disk_deadline(limit_ms) } else { None }
    }

    /// Whether a write to this server's disk has been pending for this long, and none has completed meanwhile.
    pub(crate) fn has_disk_stalled_for(&self, ms: u64, now: Millis) -> bool {
        self.shared.disk_deadline(ms).is_some_and(|deadline| deadline <= now)
    }

    /// The setting that limits how long a write to the disk may take, and its milliseconds.
    fn disk_limit(&self) -> (&'static str, u64) {
        match self.role {
            Role::Leading(_) => self.shared.cfg.leader_disk_limit(),
            _ => ("syncLimit", self.shared.cfg.sync_ms()),
        }
    }

    pub(crate) fn is_in_broadcast(&self) -> bool {
        match &self.role {
            Role::Leading(leader) => leader.is_established(),
            Role::Learning(learner) => learner.is_active(),
            Role::WaitingForDisk | Role::Looking | Role::Standalone => false,
        }
    }

    /// When a leadership transfer has failed. Clients are answered during it, so it also ends with the lease.
    fn take_over_deadline(&self) -> Option<Millis> {
        if self.is_in_broadcast() {
            return None;
        }
        let until = self.take_over_until?;
        Some(self.shared.failover.service_end().map_or(until, |end| end.min(until)))
    }

    fn on_tick(&mut self, now: Millis, out: &mut Vec<Action>) {
        self.on_role_tick(now, out);
        self.run_round_if_due(now, out);
    }

    fn on_role_tick(&mut self, now: Millis, out: &mut Vec<Action>) {
        if self.disk_deadline().is_some_and(|at| now >= at) {
            let (limit, limit_ms) = self.disk_limit();
            if limit_ms >= self.shared.cfg.sync_ms() {
                self.shared.failover.forbid_hold();
            }
            let reason = format!("this server's disk has not finished a write within {limit}");
            return self.look(now, &reason, out);
        }
        if self.take_over_deadline().is_some_and(|until| now >= until) {
            return self.look(now, "the leadership transfer timed out", out);
        }
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        let next = match &mut self.role {
            Role::Leading(leader) => leader.on_tick(&mut ctx),
            Role::Learning(learner) => {
                learner.observers.iter_mut().for_each(|observers| observers.on_tick(&mut ctx));
                let next = learner.on_tick(&mut ctx);
                if next != NextRole::Same && learner.is_active() {
                    self.silent_leader = Some(learner.source());
                }
                next
            }
            Role::Looking => {
                if self.change_lists_due().is_some_and(|due| now >= due) {
                    self.shared.members.change_turn();
                    let by_heard = self.shared.members.heard_quorum().is_some();
                    let turns = if by_heard { TURNS_BY_HEARD_LISTS } else { 1 };
                    self.change_lists_at = now + LISTS_TURN_MS * turns;
                    self.run_election(now, out, |election, ctx| election.on_other_voters(ctx));
                }
                self.run_election(now, out, |election, ctx| election.on_tick(ctx));
                self.report_missing_voters(now, out);
                return self.check_election_result(now, out);
            }
            Role::WaitingForDisk => return self.end_back_off_if_due(now, out),
            Role::Standalone => NextRole::Same,
        };
        self.change_role(now, next, out);
    }

    fn change_lists_due(&self) -> Option<Millis> {
        self.shared.members.has_heard().then_some(self.change_lists_at)
    }

    /// Whether this server's disk is empty and it may not vote until all voters have reported empty disks.
    fn waits_for_new_voters(&self) -> bool {
        self.shared.database == DatabaseState::New && self.shared.is_voter() && !self.is_initialising
    }

    /// Whether this other voter has shown a complete database in the present election.
    pub(crate) fn can_vote(&self, voter: Sid) -> bool {
        self.election.can_vote(voter)
    }

    fn report_missing_voters(&mut self, now: Millis, out: &mut Vec<Action>) {
        if now < self.report_missing_at {
            return;
        }
        let is_new = self.waits_for_new_voters();
        let members = &self.shared.members;
        let missing = if is_new {
            self.election.voters_not_new(members)
        } else {
            self.election.missing_voters(members)
        };
        let wait_ms = if missing.is_empty() { REPORT_MISSING_MS.0 } else { REPORT_MISSING_MS.1 };
        self.report_missing_at = now + wait_ms;
        if !missing.is_empty() {
            out.push(Action::WaitingForVoters { missing, is_new });
        }
    }

    /// When `Input::Tick` is due next.
    pub fn next_deadline(&self) -> Option<Millis> {
        let role = match &self.role {
            Role::Leading(leader) => Some(leader.next_deadline()),
            Role::Learning(learner) => {
                let observers = learner.observers.iter().map(Learners::next_deadline);
                observers.chain([learner.next_deadline(&self.shared)]).min()
            }
            Role::Looking => {
                let own =
                    [Some(self.report_missing_at), self.change_lists_due(), self.election.next_deadline()];
                own.into_iter().flatten().min()
            }
            Role::WaitingForDisk => self.back_off_deadline(),
            Role::Standalone => None,
        };
        let deadlines = [role, self.disk_deadline(), self.take_over_deadline(), self.next_round_deadline()];
        deadlines.into_iter().flatten().min()
    }

    /// The zxid for the next proposal; `None` when this server cannot propose now.
    pub fn next_zxid(&mut self, now: Millis) -> Option<Zxid> {
        let mut unused = Vec::new();
        let ctx = Ctx { now, shared: &mut self.shared, out: &mut unused };
        match &self.role {
            Role::Leading(leader) if leader.is_established() => leader.next_zxid(&ctx),
            Role::Standalone if self.serving => {
                let last = self.shared.history.last();
                let in_epoch = last.successor().filter(|next| next.counter() <= self.shared.cfg.counter_max);
                // A standalone server begins the next epoch by itself: no other server has to promise it.
                in_epoch.or_else(|| last.epoch().successor()?.first_zxid().successor())
            }
            _ => None,
        }
    }

    /// Proposes a txn, which must carry the zxid that `next_zxid` returned.
    pub fn propose(&mut self, now: Millis, proposal: Proposal, out: &mut Vec<Action>) {
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        match &mut self.role {
            Role::Leading(leader) => leader.propose(&mut ctx, proposal),
            Role::Standalone => {
                let accepted = ctx.shared.history.accept(proposal.clone());
                assert_eq!(accepted, Ok(true), "our own proposals follow each other");
                let epoch = proposal.zxid.epoch();
                if proposal.zxid.counter() == 1 && epoch > ctx.shared.accepted_epoch {
                    ctx.write_accepted_epoch(epoch);
                }
                ctx.append(proposal);
            }
            role => panic!("proposing while {role:?}"),
        }
    }

    /// Ends this leader's epoch because `next_zxid` has no zxid left. A new election begins.
    pub(crate) fn end_epoch(&mut self, now: Millis, out: &mut Vec<Action>) {
        // `next_zxid` is also `None` after this server has stopped leading. An election is under way then.
        if matches!(self.role, Role::Leading(_)) {
            self.look(now, "the zxids of this epoch are used up", out);
        }
    }

    /// Begins a check that this server still leads, which a `sync` needs. `Action::LeadershipConfirmed` with the
    /// returned id follows when a quorum has answered PINGs sent in this turn or later, and everything proposed so far
    /// is delivered. `None` unless this server is an established leader.
    pub fn check_leadership(&mut self, now: Millis, out: &mut Vec<Action>) -> Option<u64> {
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        match &mut self.role {
            Role::Leading(leader) if leader.is_established() => Some(leader.check_leadership(&mut ctx, None)),
            _ => None,
        }
    }

    /// A learner forwards a `sync`. It gets its SYNC after such a check, in order with the commits of its writes. An observer
    /// master sends it with `answer_observer_sync`.
    pub fn on_learner_sync(&mut self, now: Millis, link: LinkId, out: &mut Vec<Action>) {
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        match &mut self.role {
            Role::Leading(leader) if leader.is_established() => {
                leader.check_leadership(&mut ctx, Some(link));
            }
            Role::Learning(learner) => learner.observers.iter_mut().for_each(|all| all.expect_sync(link)),
            _ => {}
        }
    }

    /// The leader has answered the oldest `sync` of the observer on this link. The txns up to `after` were proposed before it.
    pub(crate) fn answer_observer_sync(
        &mut self,
        now: Millis,
        link: LinkId,
        after: Zxid,
        out: &mut Vec<Action>,
    ) {
        if let Some(observers) = self.role.learners() {
            observers.send_sync(&mut Ctx { now, shared: &mut self.shared, out }, link, after);
        }
    }

    pub(crate) fn pending_learner_syncs(&self) -> usize {
        if let Role::Leading(leader) = &self.role { leader.learners.pending_syncs() } else { 0 }
    }

    /// Call this at the end of each turn of the event loop: leadership checks within one turn share their PINGs.
    pub fn on_turn_end(&mut self) {
        if let Role::Leading(leader) = &mut self.role {
            leader.on_turn_end();
        }
    }

    pub fn durable(&self) -> Zxid {
        self.shared.durable
    }

    pub fn history(&self) -> &History {
        &self.shared.history
    }

    pub fn delivered(&self) -> Zxid {
        self.shared.history.delivered()
    }

    /// The last committed zxid that this server knows as leader; in every other role the last delivered one.
    pub fn committed(&self) -> Zxid {
        match &self.role {
            Role::Leading(leader) => leader.learners.committed,
            _ => self.shared.history.delivered(),
        }
    }

    /// `currentEpoch` and `acceptedEpoch`, as on disk.
    pub fn epochs(&self) -> (Epoch, Epoch) {
        (self.shared.current_epoch, self.shared.accepted_epoch)
    }

    /// Records ids that other servers have taken over: earlier holders are refused. This server's own claim stays as it
    /// is, since it may be such a holder.
    pub(crate) fn note_joined(&mut self, servers: &BTreeMap<Sid, i64>) {
        for (sid, at) in servers.iter().filter(|(sid, _)| **sid != self.shared.cfg.me) {
            let known = self.shared.cfg.joined.entry(*sid).or_insert(*at);
            *known = (*known).max(*at);
        }
    }

    /// Whether a quorum of this list is connected and has joined this leader, so that a reconfig can make it the ensemble's.
    pub(crate) fn can_change_to(&self, list: &MemberList) -> bool {
        let Role::Leading(leader) = &self.role else { return false };
        leader.is_established() && leader.has_joined_quorum(self.shared.cfg.me, list)
    }

    pub fn members(&self) -> &Members {
        &self.shared.members
    }

    pub fn trust(&self) -> DatabaseState {
        self.shared.database
    }

    /// The epoch that this server leads; `None` unless it is an established leader.
    pub fn leading_epoch(&self) -> Option<Epoch> {
        match &self.role {
            Role::Leading(leader) if leader.is_established() => Some(leader.epoch()),
            _ => None,
        }
    }

    /// The state that notifications and `srvr` report.
    pub fn state(&self) -> PeerState {
        self.state_and_vote().map_or(PeerState::Looking, |(state, _)| state)
    }

    /// Why a notification does not count in the present election; `None` if it does, or if there is no election.
    pub(crate) fn why_ignored(&self, from: Sid, n: &Notification) -> Option<&'static str> {
        let members = &self.shared.members;
        match self.role {
            Role::Looking if !members.is_elector(from) => {
                Some("that server is not a voter in this server's member list")
            }
            Role::Looking if n.state == PeerState::Looking => self.election.why_ignored(members, n),
            _ => None,
        }
    }

    pub(crate) fn has_apache_voter(&self) -> bool {
        self.election.has_apache_voter(self.members().quorum())
    }

    /// This server was suspended. Until `is_roll_complete`, clients may seem silent only because their servers have not
    /// reported yet.
    pub(crate) fn on_pause(&mut self, now: Millis) {
        if self.shared.cfg.leader_disk_ms.is_some() {
            self.shared.forgive_disk(now);
        }
        if let Role::Leading(leader) = &mut self.role {
            leader.learners.call_roll();
        }
    }

    /// Whether each learner has answered since `on_pause`, or has left.
    pub fn is_roll_complete(&self) -> bool {
        !matches!(&self.role, Role::Leading(leader) if !leader.learners.is_roll_complete())
    }

    /// The observers in broadcast that this server serves as an observer master; `None` if it is none.
    pub(crate) fn observers(&self) -> Option<Vec<LinkId>> {
        let Role::Learning(learner) = &self.role else { return None };
        Some(learner.observers.as_ref()?.links_at(Stage::Active))
    }

    pub fn observer_sids(&self) -> Vec<Sid> {
        self.own_learners().map_or_else(Vec::new, Learners::observers)
    }

    pub(crate) fn source(&self) -> Option<Sid> {
        if let Role::Learning(learner) = &self.role { Some(learner.source()) } else { None }
    }

    /// As leader: the number of followers in broadcast, how many of them vote, and the number of observers.
    pub(crate) fn learner_counts(&self) -> Option<(usize, usize, usize)> {
        match &self.role {
            Role::Leading(leader) => Some(leader.counts(|sid| self.members().quorum().is_voter(sid))),
            _ => None,
        }
    }

    pub(crate) fn diff_receiver(&self, link: LinkId) -> DiffReceiver {
        self.own_learners().map(|learners| learners.diff_receiver(link)).unwrap_or_default()
    }

    /// Whether a search of the log that fails now is followed by another one, from an earlier zxid.
    pub(crate) fn searches_log_again(&self, link: LinkId) -> bool {
        self.own_learners().and_then(|learners| learners.trunc_point_in_log(&self.shared, link)).is_some()
    }
}
