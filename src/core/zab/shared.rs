//! The state that all roles share: configuration, history, epochs, and what is known to be on disk.

use super::action::{Action, Reloaded, Ticket};
use super::disk_space::DiskSpace;
use super::election::OwnState;
use super::history::{History, Proposal};
use super::members::Members;
use super::message::Message;
use super::votes::Appointment;
use crate::failover::{Failover, FailoverState, Limits};
use crate::keeper::OlderVoters;
use std::collections::{BTreeMap, VecDeque};
use zkctl_proto::config::SyncsMax;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::limits;
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::{Epoch, Zxid};

/// Settings that do not change while the server runs.
#[derive(Clone, Debug)]
pub struct Config {
    pub me: Sid,
    pub standalone: bool,
    /// When members got their ids, for those that took the id over from a server on another host (`zkctl.joined.N`).
    pub joined: BTreeMap<Sid, i64>,
    /// `reconfigEnabled`: a leader gives a version to a member list without one, and learners adopt it.
    pub reconfig: bool,
    /// Whether a leader or an observer master admits a learner that is not in its member list.
    pub admits_unlisted: bool,
    /// `observerMasterPort`: where followers let observers in, and where observers look for them.
    pub observer_master_port: Option<u16>,
    pub tick_ms: u64,
    /// How long a learner may take to join, in ticks.
    pub init_limit: u64,
    /// How long a learner may take to connect to its leader, in ticks.
    pub connect_limit: u64,
    /// How long a peer in broadcast may be silent, in ticks.
    pub sync_limit: u64,
    pub failover: Failover,
    /// How long a leader may wait for its disk, in milliseconds: a number in `zkctl.leader.silenceMs`. `None`: as `sync_limit`.
    pub leader_disk_ms: Option<u64>,
    /// To how many learners the history may be sent at once before further observers have to wait.
    pub syncs_max: SyncsMax,
    /// How long to wait for better votes at the end of an election (Apache ZooKeeper's `finalizeWait`), in milliseconds.
    pub finalize_wait_ms: u64,
    /// Shortest and longest interval for repeating notifications, in milliseconds.
    pub resend_ms: (u64, u64),
    /// How many delivered txns stay in memory for DIFFs, and how many bytes of them.
    pub window: (usize, usize),
    /// The last counter that an epoch may use. Always `Zxid::COUNTER_MAX`, except in tests of what happens there.
    pub counter_max: u32,
}

impl Config {
    pub(super) fn init_ms(&self) -> u64 {
        self.tick_ms * self.init_limit
    }

    pub(super) fn connect_ms(&self) -> u64 {
        self.tick_ms * self.connect_limit
    }

    pub(crate) fn sync_ms(&self) -> u64 {
        self.tick_ms * self.sync_limit
    }

    /// How long a leader may wait for its disk: the setting that counts, and its milliseconds.
    pub(super) fn leader_disk_limit(&self) -> (&'static str, u64) {
        match self.leader_disk_ms {
            Some(ms) if ms < self.sync_ms() => ("zkctl.leader.silenceMs", ms),
            _ => ("syncLimit", self.sync_ms()),
        }
    }

    pub(crate) fn limits(&self) -> Limits {
        let depth = if self.observer_master_port.is_some() { 2 } else { 1 };
        Limits { tick_ms: self.tick_ms, sync_ms: self.sync_ms(), depth }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseState {
    /// It holds everything that this server has acknowledged.
    Trusted,
    /// There is none, and it is not known whether this is a new server or one that has lost its disk.
    New,
    /// Some of what this server has acknowledged is missing.
    Lost,
}

impl DatabaseState {
    pub fn text(self) -> &'static str {
        match self {
            DatabaseState::Trusted => "complete",
            DatabaseState::New => "new",
            DatabaseState::Lost => "incomplete until a leader has sent its database",
        }
    }
}

/// An untrusted database that is a copy of the server's files (`election::copies`).
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FileCopy {
    /// The present leader has the latest history of all voters, and may count this server's promise.
    pub(super) supports_leader: bool,
}

#[derive(Clone, Debug)]
pub struct Recovered {
    pub accepted_epoch: Epoch,
    pub current_epoch: Epoch,
    pub last: Zxid,
    /// The most recent txns, ending at `last`.
    pub window: Vec<Proposal>,
    pub trust: DatabaseState,
    /// The database is `Lost` only because it is a copy of the server's files. It votes once all voters have shown their databases.
    pub is_copy: bool,
    /// The server has logged its txns from this one to `last` as the only voter. Other servers may have given the same zxids to
    /// other txns, which neither DIFF nor TRUNC would notice, so this server takes only a SNAP from a leader.
    pub alone_since: Option<Zxid>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiskWrite {
    Append(Zxid),
    AcceptedEpoch(Epoch),
    CurrentEpoch(Epoch),
    Truncate { to: Zxid, reload: bool },
    Install(Zxid),
    Initialise,
    Trust,
    Members,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct PendingWrite {
    ticket: Ticket,
    pub(super) write: DiskWrite,
    since: Millis,
}

/// A leader whose epoch is below the one that this server has promised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RefusedLeader {
    pub(super) leader: Sid,
    pub(super) epoch: Epoch,
}

/// How long to wait after each failed attempt to join the same leader, in milliseconds. The first one is repeated at once:
/// in an ordinary election the leader may have begun another round.
const JOIN_RETRY_MS: [u64; 7] = [0, 20, 50, 100, 200, 500, 1000];

/// Failed attempts to join one leader. It is not dialled again before `until`. Reset after following it for a while.
#[derive(Clone, Copy, Debug)]
pub(super) struct FailedJoins {
    pub(super) leader: Sid,
    count: usize,
    pub(super) until: Millis,
}

impl FailedJoins {
    pub(super) fn none(leader: Sid) -> FailedJoins {
        FailedJoins { leader, count: 0, until: Millis(0) }
    }

    pub(super) fn add(self, now: Millis, wait_ms: u64) -> FailedJoins {
        let wait_ms = wait_ms.max(JOIN_RETRY_MS[self.count]);
        let count = (self.count + 1).min(JOIN_RETRY_MS.len() - 1);
        FailedJoins { count, until: self.until.max(now + wait_ms), ..self }
    }
}

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) cfg: Config,
    pub(super) members: Members,
    pub(super) history: History,
    pub(super) accepted_epoch: Epoch,
    pub(super) current_epoch: Epoch,
    pub(super) durable: Zxid,
    pub(super) database: DatabaseState,
    pub(super) copy: Option<FileCopy>,
    /// A leader's epoch and the zxid it has sent in a TRUNC, if our log may not hold this zxid. Set while the log is
    /// read back, and kept if the zxid is not found: then we ask for a SNAP, also when a later leader sends the same
    /// TRUNC.
    pub(super) missing_trunc_point: Option<(Epoch, Zxid)>,
    /// The epoch of a leader whose txns left out a counter, or committed one that we do not have: it is asked for a SNAP.
    pub(super) gap_in: Option<Epoch>,
    /// The epoch whose txns this server has logged as the only voter. While its log ends with one, it takes only a SNAP.
    pub(super) alone_in: Option<Epoch>,
    /// The zxids that this server may have given out as the only voter before its start.
    pub(super) ran_alone: Option<std::ops::RangeInclusive<Zxid>>,
    /// A leader has other txns under the zxids of this server's.
    pub(super) has_diverged: bool,
    /// The leader of the last SNAP is known to lack the txns that this server had after this one.
    pub(super) last_shared: Option<Zxid>,
    /// The tree was dropped to make room for a snapshot that is still arriving.
    pub(super) lacks_tree: bool,
    pub(super) diff_bytes_max: u64,
    pub(super) refused: Option<RefusedLeader>,
    pub(super) failed_joins: FailedJoins,
    pub(super) masters_tried: u64,
    /// The leader under which this learner has last served.
    pub(super) last_leader: Option<Sid>,
    pub(super) pending_writes: VecDeque<PendingWrite>,
    pub(super) disk_space: DiskSpace,
    /// This server has too little memory for the tree.
    pub(super) is_undersized: bool,
    pub(super) failover: FailoverState,
    pub(super) older_voters: OlderVoters,
    /// When the disk last completed a write.
    last_completion: Millis,
    /// The write for which the disk got more time, after this server was suspended.
    forgiven_write: Option<Ticket>,
    next_ticket: u64,
}

impl Shared {
    pub(super) fn new(cfg: Config, members: Members, recovered: Recovered) -> Shared {
        assert!(recovered.accepted_epoch >= recovered.current_epoch, "recovery settles the epochs");
        assert!(!recovered.is_copy || recovered.trust == DatabaseState::Lost, "a copy is not trusted");
        let epoch = recovered.last.epoch();
        Shared {
            history: History::recovered(recovered.last, recovered.window).with_window(cfg.window),
            failover: FailoverState::new(cfg.failover, cfg.limits()),
            older_voters: OlderVoters::default(),
            members,
            cfg,
            accepted_epoch: recovered.accepted_epoch,
            current_epoch: recovered.current_epoch,
            durable: recovered.last,
            database: recovered.trust,
            copy: recovered.is_copy.then(FileCopy::default),
            missing_trunc_point: None,
            gap_in: None,
            alone_in: recovered.alone_since.map(|_| epoch),
            ran_alone: recovered.alone_since.map(|first| first..=Zxid::new(epoch, u32::MAX)),
            has_diverged: false,
            last_shared: None,
            lacks_tree: false,
            diff_bytes_max: u64::MAX,
            refused: None,
            failed_joins: FailedJoins::none(Sid(-1)),
            masters_tried: 0,
            last_leader: None,
            pending_writes: VecDeque::new(),
            disk_space: DiskSpace::Ample,
            is_undersized: false,
            last_completion: Millis(0),
            forgiven_write: None,
            next_ticket: 1,
        }
    }

    pub(super) fn is_voter(&self) -> bool {
        self.members.quorum().is_voter(self.cfg.me)
    }

    pub(super) fn may_lead(&self) -> bool {
        self.members.quorum().may_lead(self.cfg.me)
    }

    /// The space by which this server is compared with other candidates for the leadership. Too little memory counts like a
    /// disk that is nearly full, so leaders of earlier releases pass such a server over too.
    pub(super) fn space_to_lead(&self) -> DiskSpace {
        if self.is_undersized { self.disk_space.min(DiskSpace::Low) } else { self.disk_space }
    }

    /// Whether this server joins leaders as a follower: as a voter, or because no list names it and its zoo.cfg does not make it
    /// an observer. As in Apache, a server can then get its vote by a reconfig.
    pub(super) fn is_follower(&self) -> bool {
        let me = self.cfg.me;
        let observes = self.members.find(me).is_some_and(|own| !own.votes());
        self.is_voter() || (!self.members.lists().names(me) && !observes)
    }

    fn reloaded(&mut self, reloaded: Reloaded) {
        self.history = History::recovered(reloaded.last, reloaded.window).with_window(self.cfg.window);
        self.durable = reloaded.last;
        self.missing_trunc_point = self.missing_trunc_point.filter(|(_, to)| *to != reloaded.last);
    }

    /// What this server's vote is based on: only what is on its disk.
    pub(super) fn own_state(&self) -> OwnState {
        assert_eq!(self.durable, self.history.last(), "an election waits for the disk");
        let zxid = if self.database == DatabaseState::Trusted { self.durable.wire() } else { -1 };
        // A log with txns of an epoch proves that this server has entered the epoch.
        let epoch = self.current_epoch.max(self.durable.epoch());
        // A server that has entered no epoch has acknowledged nothing, even if its first snapshot is written and it has
        // promised an epoch. If new voters crash while some have written theirs, they must all still count as new, or they
        // wait for each other for ever.
        let holds_nothing = self.durable == Zxid::ZERO && self.current_epoch == Epoch(0);
        let holds_nothing = mutant!(holds_nothing, FirstSnapshotEndsNew => false);
        let is_new = match self.database {
            DatabaseState::New => true,
            DatabaseState::Trusted => holds_nothing,
            DatabaseState::Lost => false,
        };
        let yields_ms = match self.space_to_lead() {
            DiskSpace::Ample => 0,
            DiskSpace::Low => limits::DISK_SPACE_YIELD_MS,
            DiskSpace::Full => 2 * limits::DISK_SPACE_YIELD_MS,
        };
        let yields_ms = yields_ms.max(self.failover.yield_ms());
        OwnState { epoch: epoch.0.into(), zxid, is_new, copy: self.copy.map(|_| self.durable), yields_ms }
    }

    /// The disk is stalled after `limit_ms` without any completion while a write is pending. A slow disk is not.
    pub(super) fn disk_deadline(&self, limit_ms: u64) -> Option<Millis> {
        self.pending_writes.front().map(|oldest| oldest.since.max(self.last_completion) + limit_ms)
    }

    /// The disk gets more time for its present write, though only once.
    pub(super) fn forgive_disk(&mut self, now: Millis) {
        let present = self.pending_writes.front().map(|write| write.ticket);
        if present.is_some() && present != self.forgiven_write {
            (self.forgiven_write, self.last_completion) = (present, now);
        }
    }

    pub(super) fn begin_write(&mut self, since: Millis, write: DiskWrite) -> Ticket {
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        self.pending_writes.push_back(PendingWrite { ticket, write, since });
        ticket
    }

    pub(super) fn complete_writes(&mut self, now: Millis, ticket: Ticket) -> Vec<DiskWrite> {
        self.last_completion = now;
        let mut out = Vec::new();
        while let Some(PendingWrite { write, .. }) = self.pending_writes.pop_front_if(|p| p.ticket <= ticket)
        {
            match write {
                // This may be after the end of `history`, if a pending truncation has dropped the txn from memory.
                DiskWrite::Append(zxid) => self.durable = zxid,
                DiskWrite::AcceptedEpoch(epoch) => self.accepted_epoch = epoch,
                DiskWrite::CurrentEpoch(epoch) => self.current_epoch = epoch,
                DiskWrite::Truncate { to, reload: false } => self.durable = self.durable.min(to),
                DiskWrite::Truncate { reload: true, .. } => {}
                DiskWrite::Install(zxid) => self.durable = zxid,
                DiskWrite::Initialise => {
                    (self.database, self.current_epoch) = (DatabaseState::Trusted, Epoch(0))
                }
                DiskWrite::Trust => (self.database, self.copy) = (DatabaseState::Trusted, None),
                DiskWrite::Members => {}
            }
            out.push(write);
        }
        out
    }
}

pub(super) struct Ctx<'a> {
    pub(super) now: Millis,
    pub(super) shared: &'a mut Shared,
    pub(super) out: &'a mut Vec<Action>,
}

impl Ctx<'_> {
    pub(super) fn send(&mut self, link: LinkId, message: Message) {
        self.out.push(Action::Send { link, message });
    }

    pub(super) fn close(&mut self, link: LinkId, reason: impl Into<String>) {
        self.out.push(Action::CloseLink { link, reason: reason.into() });
    }

    pub(super) fn note(&mut self, text: String) {
        self.out.push(Action::Note(text));
    }

    pub(super) fn append(&mut self, proposal: Proposal) {
        let ticket = self.shared.begin_write(self.now, DiskWrite::Append(proposal.zxid));
        self.out.push(Action::Append { ticket, proposal });
    }

    pub(super) fn write_accepted_epoch(&mut self, epoch: Epoch) {
        assert!(epoch > self.shared.accepted_epoch, "acceptedEpoch only grows");
        let ticket = self.shared.begin_write(self.now, DiskWrite::AcceptedEpoch(epoch));
        self.out.push(Action::WriteAcceptedEpoch { ticket, epoch });
    }

    pub(super) fn write_current_epoch(&mut self, epoch: Epoch) {
        assert!(epoch >= self.shared.current_epoch, "currentEpoch only grows");
        assert!(epoch <= self.shared.accepted_epoch, "an epoch is promised before it is entered");
        let ticket = self.shared.begin_write(self.now, DiskWrite::CurrentEpoch(epoch));
        self.out.push(Action::WriteCurrentEpoch { ticket, epoch });
    }

    pub(super) fn reloaded(&mut self, reloaded: Reloaded) {
        let last = reloaded.last;
        self.shared.reloaded(reloaded);
        self.withdraw_reconfig(last);
    }

    /// Delivers the txns that are both committed and on our own disk (ZOOKEEPER-4882).
    pub(super) fn deliver(&mut self, committed: Zxid) {
        let durable = self.shared.durable;
        let upto = mutant!(
            committed.min(durable),
            AppliedAheadOfDisk => committed,
            AppliedAheadOfDecision => durable,
        );
        for proposal in self.shared.history.deliver(upto) {
            self.out.push(Action::Deliver(proposal));
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum NextRole {
    Same,
    /// Begin an election, for this reason.
    Looking(String),
    /// Take up the role that the last leader has given this server.
    Appointed(Appointment),
}

impl NextRole {
    pub(super) fn looking(reason: impl Into<String>) -> NextRole {
        NextRole::Looking(reason.into())
    }
}
