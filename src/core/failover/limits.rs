//! The settings from which all timers of a failover follow.

use zkctl_proto::config::ServerConfig;
use zkctl_proto::mutant;

/// The settings `zkctl.election.holdMs` and `zkctl.leader.silenceMs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Failover {
    /// How long a server keeps its clients after its leader's connection has ended, in milliseconds; 0: not at all.
    pub hold_ms: u64,
    /// How long a leader may be silent before the voters replace it, in milliseconds; `None`: for `syncLimit`.
    pub silence_ms: Option<u64>,
}

impl Failover {
    pub(crate) fn of(config: &ServerConfig) -> Failover {
        if config.is_standalone() {
            return Failover { hold_ms: 0, silence_ms: None };
        }
        let (zkctl, tick_ms) = (&config.zkctl, u64::from(config.tick_ms));
        let hold_ms = zkctl.election_hold_ms.unwrap_or(tick_ms);
        // The default needs the hold: without it, an early replacement would disconnect clients that Apache's servers keep.
        let has_default = hold_ms > 0 && !zkctl.leader_silence_is_off;
        let default_ms = has_default.then_some((tick_ms / 2).max(1000));
        Failover { hold_ms, silence_ms: zkctl.leader_silence_ms.or(default_ms) }
    }
}

/// The ensemble's time limits. They must be equal on all servers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Limits {
    pub(crate) tick_ms: u64,
    /// `syncLimit` in milliseconds, which is the length of a lease.
    pub(crate) sync_ms: u64,
    /// How many learners can lie between a leader and a client: two with observer masters, else one.
    pub(crate) depth: u64,
}

impl Limits {
    /// How long a learner and its observers can serve after its leader last heard from it, in milliseconds. The second lease is
    /// needed for an observer master that has passed on an observer's new session, and is cut off before it reports that observer.
    pub(crate) fn learner_service_ms(self) -> u64 {
        mutant!(self.depth, NoUnreportedObservers => 1) * self.sync_ms
    }

    /// How long this many members can serve without a quorum, in milliseconds. A leader's lease ends after `syncLimit`, or a tick
    /// later in earlier releases. It may renew its follower's lease at the last moment, and that follower its observer's. The tick
    /// is also a margin for clocks that differ.
    pub(crate) fn longest_service_ms(self, members: usize) -> u64 {
        if members == 0 {
            return 0;
        }
        let of_leader = mutant!(1, NoOldLeaderLease => 0);
        let of_learner = mutant!(u64::from(members > 1), NoSecondMemberLease => 0);
        // Needed when an observer master is cut off together with the old leader, and has the holder on one of its observers.
        let of_observer = mutant!(self.depth - 1, NoObserverMasterLease => 0);
        let margin_ms = mutant!(self.tick_ms, NoTickAfterLeases => 0);
        (of_leader + of_learner + of_observer) * self.sync_ms + margin_ms
    }
}

/// How long a client relies on its connection after the last answer, in milliseconds. Then it suspends its locks.
pub(super) fn reliance_ms(timeout_ms: i32) -> u64 {
    timeout_ms.max(0) as u64 * 2 / 3
}
