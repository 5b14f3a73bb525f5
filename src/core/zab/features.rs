//! The features that make a failover quick and unnoticed: which members have them, and how the last leader was lost.
//!
//! A learner names its features in the protocol version of its FOLLOWERINFO, which other leaders only compare with the
//! lowest one. The leader announces those that all members have in a PING, which an observer master passes on.

use bytes::Bytes;
use std::collections::BTreeMap;
use zkctl_proto::ids::Sid;
use zkctl_proto::jute::Reader;
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::quorum::{LearnerInfo, PROTOCOL_VERSION};

/// Stands for an announcement among the (session, number) pairs of a leader's PING. No session has this id.
const ANNOUNCEMENT_KEY: i64 = i64::MIN + 16;

/// The body of a leader's PING that has this key in place of a session.
pub(super) fn notice(key: i64, value: i32) -> Bytes {
    [&key.to_be_bytes()[..], &value.to_be_bytes()].concat().into()
}

pub(super) fn read_notice(key: i64, body: &[u8]) -> Option<i32> {
    let mut reader = Reader::new(body);
    (reader.i64().ok()? == key).then(|| reader.i32().ok())?
}

/// The settings `zkctl.election.holdMs` and `zkctl.leader.silenceMs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Failover {
    /// How long a server without a leader keeps its clients, in milliseconds; 0: not at all.
    pub hold_ms: u64,
    /// When a leader from which nothing arrives is given up, in milliseconds, if all members have such a limit.
    pub silence_ms: Option<u64>,
}

impl Failover {
    pub fn by_default(tick_ms: u64) -> Failover {
        Failover { hold_ms: tick_ms, silence_ms: Some((tick_ms / 2).max(1000)) }
    }
}

/// A set of flags, as it is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Features(pub(super) i32);

impl Features {
    pub(super) const NONE: Features = Features(0);
    /// The server reads announcements. As leader it lets no session expire that another server may still serve.
    pub(super) const ANNOUNCES: Features = Features(1);
    /// It holds clients. As leader it records which sessions move.
    pub(super) const HOLDS: Features = Features(2);
    /// It gives up a silent leader early. As leader it pings often enough for that.
    pub(super) const GIVES_UP_EARLY: Features = Features(4);
    /// No feature, and in FOLLOWERINFO only: the server has left its last leader because that was silent.
    pub(super) const AFTER_SILENCE: Features = Features(8);
    /// No feature: a server that is not in the member list may serve clients.
    pub(super) const OUTSIDERS: Features = Features(16);
    /// No feature: the leader does not record every move of a session any more.
    pub(super) const MISSES_MOVES: Features = Features(32);

    pub(super) fn of(info: &LearnerInfo) -> Features {
        Features(info.protocol & 0xffff).only_if(info.zkctl)
    }

    pub(super) fn has(self, other: Features) -> bool {
        self.0 & other.0 != 0
    }

    pub(super) fn only_if(self, condition: bool) -> Features {
        if condition { self } else { Features::NONE }
    }

    /// The features that the body of a leader's PING announces, if it is an announcement.
    pub(super) fn announced_in(body: &[u8]) -> Option<Features> {
        read_notice(ANNOUNCEMENT_KEY, body).map(Features)
    }

    pub(super) fn announcement(self) -> Bytes {
        notice(ANNOUNCEMENT_KEY, self.0)
    }
}

#[derive(Debug, Default)]
pub(super) struct FailoverState {
    /// `None` for a server that behaves as Apache's does.
    pub(super) settings: Option<Failover>,
    /// The features of other members, as of when they last joined this server or its leader.
    pub(super) members: BTreeMap<Sid, Features>,
    /// What the present or last leader has announced.
    pub(super) agreed: Features,
    /// This leader does not record every move of a session any more.
    pub(super) misses_moves: bool,
    /// The leader before the present one has announced that of itself.
    pub(super) last_leader_missed_moves: bool,
    /// This server, or one of its learners, has left the last leader because of a silence.
    pub(super) after_silence: bool,
    /// Until then a server that is not in the member list may serve clients: one that is about to be added, or was removed.
    pub(super) outsiders_until: Millis,
    /// Under whom this server has last served since its start, and under whom before that.
    pub(super) leaders: [Option<Sid>; 2],
    /// The server that this one has just given up. The election does not wait for its vote.
    silent: Option<Sid>,
    /// How often this server was elected since it last served, and no quorum connected to it. It lets other candidates go first.
    pub(super) times_unreachable: u8,
}

impl FailoverState {
    pub(super) fn own(&self) -> Features {
        let Some(Failover { hold_ms, silence_ms }) = self.settings else { return Features::NONE };
        let (holds, early) =
            (Features::HOLDS.only_if(hold_ms > 0), Features::GIVES_UP_EARLY.only_if(silence_ms.is_some()));
        Features(Features::ANNOUNCES.0 | holds.0 | early.0)
    }

    /// The protocol version for FOLLOWERINFO and OBSERVERINFO.
    pub(super) fn protocol(&self, now: Millis) -> i32 {
        let after_silence = Features::AFTER_SILENCE.only_if(self.after_silence);
        PROTOCOL_VERSION | self.own().0 | after_silence.0 | self.outsiders(now).0
    }

    pub(super) fn outsiders(&self, now: Millis) -> Features {
        Features::OUTSIDERS.only_if(self.settings.is_some() && now < self.outsiders_until)
    }

    /// This server has begun to serve. A learner has no agreement until its leader announces one.
    pub(super) fn on_broadcast(&mut self, leader: Sid, leads: bool) {
        self.leaders = [Some(leader), self.leaders[0]];
        self.last_leader_missed_moves = self.agreed.has(Features::MISSES_MOVES);
        (self.agreed, self.misses_moves, self.times_unreachable) = (Features::NONE, false, 0);
        self.after_silence &= leads;
    }

    /// A learner gives up its leader or observer master, before `syncLimit` has run out.
    pub(super) fn on_silence(&mut self, source: Sid) {
        if self.settings.is_some() {
            (self.after_silence, self.silent) = (true, Some(source));
        }
    }

    /// Clients are not held after this loss of the leader: they have waited for `syncLimit` already, or would miss events.
    pub(super) fn forbid_hold(&mut self) {
        self.agreed = Features::NONE;
    }

    pub(super) fn take_silent(&mut self) -> Option<Sid> {
        self.silent.take()
    }

    pub(super) fn on_unreachable_as_leader(&mut self) {
        let yields = mutant!(self.settings.is_some(), UnreachableCandidateStays => false);
        self.times_unreachable = self.times_unreachable.saturating_add(yields.into());
    }
}
