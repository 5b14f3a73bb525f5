//! What a server remembers about failovers from one role to the next.

use super::features::Features;
use super::hold::{Continuity, HoldLimit};
use super::lease::Lease;
use super::limits::{Failover, Limits};
use super::silence::{SilenceDetector, SilenceTimers};
use std::collections::BTreeMap;
use zkctl_proto::ids::Sid;
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::Epoch;

/// How long a candidate lets others go first after no follower could reach it, in milliseconds; at least one tick.
const YIELD_MS: u64 = 1000;
/// How often that time doubles when the candidate fails again. Another candidate may yield too, after one failure of its own.
const YIELD_DOUBLINGS: u8 = 3;

/// What this server does with its clients.
#[derive(Clone, Copy, Debug, Default)]
enum Clients {
    /// They are answered until the lease ends: in broadcast, and during a leadership transfer.
    Served,
    /// They wait for the next leader.
    Held(HoldLimit),
    #[default]
    Closed,
}

#[derive(Debug, Default)]
pub(crate) struct FailoverState {
    settings: Failover,
    limits: Limits,
    clients: Clients,
    pub(crate) lease: Lease,
    pub(crate) silence: SilenceDetector,
    /// The features of other members, as of when they last joined this server or its leader.
    members: BTreeMap<Sid, Features>,
    /// What the present or last leader has announced.
    agreed: Features,
    /// The epoch in which this server serves or has last served, and the one before. `None` if there was none since its start.
    epoch: Option<Epoch>,
    previous_epoch: Option<Epoch>,
    /// The latest epoch in which sessions may have moved without a txn, because disks were full.
    unrecorded_moves: Option<Epoch>,
    /// Until then a server that is not in the member list may serve clients: one that is about to be added, or was removed.
    outsiders_until: Millis,
    /// When this server last sent anything that can renew another server's lease; at first, when it started.
    last_renewal: Millis,
    /// `last_renewal` as of the last election. The leases of earlier leaders and their learners count from then at the latest.
    earlier_renewal: Millis,
    /// How often this server was elected since it last served, and no quorum connected to it.
    times_unreachable: u8,
    /// This server's last term as leader or learner ended after a silence.
    follows_silence: bool,
    /// On a leader: see `ExpiryDelay::has_unclaimed_locks`.
    has_unclaimed_locks: bool,
}

impl FailoverState {
    pub(crate) fn new(settings: Failover, limits: Limits) -> FailoverState {
        let silence_ms = settings.silence_ms.filter(|ms| *ms < limits.sync_ms);
        FailoverState { settings: Failover { silence_ms, ..settings }, limits, ..FailoverState::default() }
    }

    // --- features ---

    fn own_features(&self) -> Features {
        Features::ANNOUNCES
            | Features::LEASES
            | Features::HOLDS.only_if(self.settings.hold_ms > 0)
            | Features::PRE_VOTES.only_if(self.settings.silence_ms.is_some())
    }

    /// The protocol version for FOLLOWERINFO and OBSERVERINFO.
    pub(crate) fn protocol(&self, now: Millis) -> i32 {
        let is_holding = self.hold_limit().is_some_and(|limit| now < limit.until);
        let features = self.own_features()
            | Features::OUTSIDERS.only_if(self.expects_outsiders(now))
            | Features::APPLIES_IN_SLICES
            | Features::KNOWS_KEEPER_WRITES
            | Features::HAS_HELD_CLIENTS.only_if(is_holding);
        features.protocol()
    }

    pub(crate) fn agreed(&self) -> Features {
        self.agreed
    }

    pub(crate) fn on_member_joined(&mut self, member: Sid, features: Features) {
        self.members.insert(member, features);
    }

    /// On a leader: finds the features that it shares with all connected learners and all other voters.
    pub(crate) fn agree(&mut self, now: Millis, learners: impl Iterator<Item = Features>, voters: &[Sid]) {
        let of_voters = voters.iter().map(|voter| self.members.get(voter).copied().unwrap_or_default());
        let mut shared = learners.chain(of_voters).fold(self.own_features(), |all, one| all & one);
        if self.misses_moves() {
            shared = (shared & (Features::ANNOUNCES | Features::LEASES)) | Features::MISSES_MOVES;
        }
        self.agreed = shared
            | Features::OUTSIDERS.only_if(self.expects_outsiders(now))
            | Features::LEADER_STAYS.only_if(self.follows_silence && self.has_unclaimed_locks);
    }

    /// Each election restarts the timeouts of sessions, and the wait for missing members. If every leader were replaced for a short
    /// stall, which Apache's servers sit out, a client that has died with its server would keep its locks. So the successor of a
    /// silent leader stays until the locks that it has inherited are claimed or freed
    /// (`the_lock_of_a_client_that_dies_with_its_server_is_freed_although_each_leader_stalls`).
    pub(crate) fn set_unclaimed_locks(&mut self, has_any: bool) {
        self.has_unclaimed_locks = has_any;
    }

    /// On a learner. Should it lead next, it knows this much about the voters, also about those that are down.
    pub(crate) fn on_announcement(&mut self, agreed: Features, voters: impl Iterator<Item = Sid>) {
        self.agreed = agreed;
        self.members = voters.map(|voter| (voter, agreed)).collect();
        if mutant!(agreed.has(Features::MISSES_MOVES), AnnouncedMovesIgnored => false) {
            self.unrecorded_moves = self.unrecorded_moves.max(self.epoch);
        }
    }

    /// A server outside the member list is connected, or was until now. It may go on serving with a leader that is cut off.
    pub(crate) fn expect_outsiders(&mut self, now: Millis) {
        self.outsiders_until = now + self.limits.longest_service_ms(usize::MAX);
    }

    pub(crate) fn expects_outsiders(&self, now: Millis) -> bool {
        now < self.outsiders_until
    }

    // --- timers ---

    /// `None` unless all members have agreed to replace a silent leader early.
    pub(crate) fn silence_timers(&self) -> Option<SilenceTimers> {
        let silence_ms = self.settings.silence_ms?;
        let is_agreed = mutant!(self.agreed.has(Features::PRE_VOTES), SilenceWithoutAgreement => true);
        is_agreed.then_some(SilenceTimers { silence_ms })
    }

    /// The interval between PINGs. A lease is renewed by the PING after a probe, so it takes two to match one of Apache's.
    pub(crate) fn ping_ms(&self) -> u64 {
        let for_leases = (self.limits.tick_ms / 4).max(1);
        match self.settings.silence_ms {
            Some(silence_ms) => for_leases.min(SilenceTimers { silence_ms }.ping_ms()),
            None => for_leases,
        }
    }

    /// When a server that answers clients must stop doing so, unless its lease is renewed.
    pub(crate) fn service_end(&self) -> Option<Millis> {
        matches!(self.clients, Clients::Served).then_some(self.lease.end())
    }

    /// This server has started, or has sent a PING or the ACK of NEWLEADER.
    pub(crate) fn on_renewal_sent(&mut self, now: Millis) {
        self.last_renewal = now;
    }

    /// This learner has answered a PING.
    pub(crate) fn on_probe_sent(&mut self, now: Millis) {
        self.on_renewal_sent(now);
        self.lease.on_probe_sent(now);
    }

    pub(crate) fn earlier_renewal(&self) -> Millis {
        self.earlier_renewal
    }

    /// How long this server lets other candidates go first, in milliseconds.
    pub(crate) fn yield_ms(&self) -> u64 {
        let Some(repeats) = self.times_unreachable.checked_sub(1) else { return 0 };
        YIELD_MS.max(self.limits.tick_ms) << repeats.min(YIELD_DOUBLINGS)
    }

    pub(crate) fn on_unreachable_as_leader(&mut self) {
        if !mutants::on(Mutant::UnreachableCandidateStays) {
            self.times_unreachable = self.times_unreachable.saturating_add(1);
        }
    }

    // --- clients ---

    pub(crate) fn on_elected(&mut self) {
        self.earlier_renewal = self.last_renewal;
        self.lease.on_link_ended();
    }

    /// This server has begun to serve. A learner has no agreement until its leader announces one.
    pub(crate) fn on_broadcast(&mut self, now: Millis, epoch: Epoch) {
        let has_kept_clients = match self.clients {
            Clients::Served => true,
            Clients::Held(limit) => now < limit.until,
            Clients::Closed => false,
        };
        self.lease.on_up_to_date(has_kept_clients, self.limits.sync_ms);
        self.silence.on_new_leader(now);
        self.clients = Clients::Served;
        self.previous_epoch = self.epoch.replace(epoch);
        self.agreed = Features::NONE;
        self.times_unreachable = 0;
    }

    /// This server has no leader, or no longer leads.
    pub(crate) fn on_leader_lost(&mut self, now: Millis) {
        let after_silence = self.silence_timers().is_some_and(|timers| self.silence.is_silent(now, timers));
        self.hold_clients(now, after_silence);
    }

    /// This observer has lost its observer master, which may have left a silent leader.
    pub(crate) fn on_master_lost(&mut self, now: Millis) {
        self.hold_clients(now, self.silence_timers().is_some());
    }

    /// This server is about to leave a leader that is replaced for its silence.
    pub(crate) fn on_leader_replaced(&mut self, now: Millis) {
        self.hold_clients(now, true);
    }

    fn hold_clients(&mut self, now: Millis, after_silence: bool) {
        match self.clients {
            Clients::Served => self.follows_silence = after_silence,
            Clients::Held(_) if mutants::on(Mutant::HoldRestarts) => {}
            Clients::Held(_) | Clients::Closed => return,
        }
        let hold_ms = self.settings.hold_ms;
        let is_agreed = mutant!(self.agreed.has(Features::HOLDS), HeldWithoutAgreement => true);
        let lease_end = mutant!(self.lease.end(), HeldAfterSyncLimit => now + hold_ms);
        let until = if after_silence { lease_end } else { lease_end.min(now + hold_ms) };
        self.clients = if is_agreed && hold_ms > 0 && now < until {
            Clients::Held(HoldLimit { since: now, until, after_silence })
        } else {
            Clients::Closed
        };
    }

    /// Clients are not held after this loss of the leader: they have waited for `syncLimit` already, or would miss events.
    pub(crate) fn forbid_hold(&mut self) {
        self.clients = Clients::Closed;
    }

    pub(crate) fn hold_limit(&self) -> Option<HoldLimit> {
        match self.clients {
            Clients::Held(limit) => Some(limit),
            Clients::Served | Clients::Closed => None,
        }
    }

    pub(crate) fn may_hold(&self) -> bool {
        self.own_features().has(Features::HOLDS)
    }

    pub(crate) fn previous_epoch(&self) -> Option<Epoch> {
        self.previous_epoch
    }

    pub(crate) fn continuity(&self, is_observer: bool) -> Continuity {
        let knows_moves = self.unrecorded_moves.is_none() || self.unrecorded_moves < self.previous_epoch;
        Continuity {
            knows_moves: mutant!(knows_moves, UnrecordedMovesIgnored => true),
            is_later_epoch: self.epoch > self.previous_epoch,
            is_observer,
        }
    }

    // --- moves of sessions ---

    fn misses_moves(&self) -> bool {
        self.unrecorded_moves.is_some() && self.unrecorded_moves == self.epoch
    }

    /// Whether this leader records every move of a session.
    pub(crate) fn records_moves(&self) -> bool {
        self.may_hold() && !self.misses_moves()
    }

    /// For the rest of this epoch, sessions may move without a txn.
    pub(crate) fn on_unrecorded_moves(&mut self, epoch: Epoch) {
        self.unrecorded_moves = self.unrecorded_moves.max(Some(epoch));
    }
}
