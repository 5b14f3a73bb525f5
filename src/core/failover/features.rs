//! The features that members announce to each other.
//!
//! A learner names its features in the protocol version of its FOLLOWERINFO, which other leaders only compare with the
//! lowest one. The leader announces those that all members have in a PING, which an observer master passes on.

use bytes::Bytes;
use std::ops::{BitAnd, BitOr};
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::ping_key::PingKey;
use zkctl_proto::wire::quorum::{LearnerInfo, PROTOCOL_VERSION};

/// The body of a leader's PING that has this key in place of a session.
pub(crate) fn notice(key: PingKey, value: i32) -> Bytes {
    [&key.id().0.to_be_bytes()[..], &value.to_be_bytes()].concat().into()
}

pub(crate) fn read_notice(key: PingKey, body: &[u8]) -> Option<i32> {
    let mut reader = Reader::new(body);
    if reader.i64().ok()? != key.id().0 {
        return None;
    }
    reader.i32().ok()
}

/// A set of flags, as it is sent. Flag 4 is never set: it makes a follower of release 0.3.0 leave a silent leader on its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Features(i32);

impl Features {
    pub(crate) const NONE: Features = Features(0);
    /// The server reads announcements. As leader it lets no session expire that another server may still serve.
    pub(crate) const ANNOUNCES: Features = Features(1);
    /// It holds clients. As leader it records which sessions move.
    pub(crate) const HOLDS: Features = Features(2);
    /// No feature, and in FOLLOWERINFO only. It makes a leader of release 0.3.0 wait for a predecessor whose host refuses
    /// connections, which may still serve behind a firewall.
    const PREDECESSOR_MAY_RUN: Features = Features(8);
    /// No feature: a server that is not in the member list may serve clients.
    pub(crate) const OUTSIDERS: Features = Features(16);
    /// No feature: the leader no longer records every move of a session.
    pub(crate) const MISSES_MOVES: Features = Features(32);
    /// It serves only under a lease, and grants leases to its learners.
    pub(crate) const LEASES: Features = Features(64);
    /// It agrees with the other voters before it leaves a silent leader. As leader it answers fresh connections.
    pub(crate) const PRE_VOTES: Features = Features(128);
    /// No feature, and in announcements only: this leader must not be replaced before `syncLimit`.
    pub(crate) const LEADER_STAYS: Features = Features(256);
    /// In FOLLOWERINFO only: the learner applies a long DIFF of an established leader while it arrives.
    pub(crate) const APPLIES_IN_SLICES: Features = Features(512);
    /// No feature, and in FOLLOWERINFO only: the learner is holding its clients at present.
    pub(crate) const HAS_HELD_CLIENTS: Features = Features(1024);
    /// In FOLLOWERINFO only: as leader, the server evaluates ClickHouse Keeper's writes. It reads the notices of `zab::keeper`.
    pub(crate) const KNOWS_KEEPER_WRITES: Features = Features(2048);

    pub(crate) fn of(info: &LearnerInfo) -> Features {
        Features(info.protocol & 0xffff).only_if(info.zkctl)
    }

    /// The protocol version for FOLLOWERINFO and OBSERVERINFO.
    pub(super) fn protocol(self) -> i32 {
        let predecessor = Features::PREDECESSOR_MAY_RUN.only_if(self.has(Features::ANNOUNCES));
        PROTOCOL_VERSION | (self | predecessor).0
    }

    pub(crate) fn has(self, other: Features) -> bool {
        self.0 & other.0 != 0
    }

    pub(super) fn only_if(self, condition: bool) -> Features {
        if condition { self } else { Features::NONE }
    }

    /// The features that the body of a leader's PING announces, if it is an announcement.
    pub(crate) fn announced_in(body: &[u8]) -> Option<Features> {
        read_notice(PingKey::Announcement, body).map(Features)
    }

    pub(crate) fn announcement(self) -> Bytes {
        notice(PingKey::Announcement, self.0)
    }
}

impl BitOr for Features {
    type Output = Features;

    fn bitor(self, other: Features) -> Features {
        Features(self.0 | other.0)
    }
}

impl BitAnd for Features {
    type Output = Features;

    fn bitand(self, other: Features) -> Features {
        Features(self.0 & other.0)
    }
}
