//! The limits of the voters' trees. A leader applies the lowest, so that every voter can hold the tree.
//!
//! The limit of a voter that is down counts too, or it could not start again. So the leader sends its table to the followers,
//! which repeat it in their PINGs, and the next leader has it.

use crate::server::common::session_pairs;
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::ids::{SessionId, Sid};
use zkctl_proto::wire::ping_key::PingKey;

const NO_LIMIT: i32 = i32::MAX;

#[derive(Debug, Default)]
pub(crate) struct VoterLimits {
    /// In kilobytes.
    table: BTreeMap<Sid, i32>,
    /// The voters that have reported to this leader. The limits of the others are remembered.
    heard: BTreeSet<Sid>,
}

/// The table among the pairs of a PING. `None` if the sender knows no such tables.
fn decode(ping: &[u8]) -> Option<BTreeMap<Sid, i32>> {
    let mut numbers =
        session_pairs(ping).filter(|(key, _)| *key == PingKey::VoterLimits.id()).map(|(_, number)| number);
    let count = numbers.next()?;
    let entry = |_| {
        let (high, low, kilobytes) =
            (numbers.next()?, numbers.next()?, numbers.next().filter(|kb| *kb >= 0)?);
        Some((Sid(i64::from(high) << 32 | i64::from(low as u32)), kilobytes))
    };
    (0..count).map(entry).collect()
}

impl VoterLimits {
    /// The table as pairs for a PING.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (SessionId, i32)> {
        let entries = self.table.iter().flat_map(|(sid, kb)| [(sid.0 >> 32) as i32, sid.0 as i32, *kb]);
        [self.table.len() as i32].into_iter().chain(entries).map(|number| (PingKey::VoterLimits.id(), number))
    }

    /// On a follower: takes the table in a leader's PING. False if there is none.
    pub(crate) fn on_leader_ping(&mut self, ping: &[u8]) -> bool {
        decode(ping).map(|table| self.table = table).is_some()
    }

    /// On a leader: a voter has this limit in bytes, or none.
    pub(crate) fn on_report(&mut self, sid: Sid, limit: Option<u64>) {
        self.table.insert(sid, limit.and_then(|bytes| i32::try_from(bytes >> 10).ok()).unwrap_or(NO_LIMIT));
        self.heard.insert(sid);
    }

    /// On a leader: learns from a follower's table, and forgets all but the `voters`. True if the follower must be sent the result.
    pub(crate) fn on_follower_ping(&mut self, ping: &[u8], voters: &BTreeSet<Sid>) -> bool {
        let theirs = decode(ping);
        for (sid, kilobytes) in theirs.iter().flatten() {
            self.table.entry(*sid).or_insert(*kilobytes);
        }
        self.retain(voters);
        theirs.is_some_and(|theirs| theirs != self.table)
    }

    pub(crate) fn retain(&mut self, voters: &BTreeSet<Sid>) {
        self.table.retain(|sid, _| voters.contains(sid));
        self.heard.retain(|sid| voters.contains(sid));
    }

    pub(crate) fn on_leader_changed(&mut self) {
        self.heard.clear();
    }

    pub(crate) fn is_remembered(&self, sid: Sid) -> bool {
        !self.heard.contains(&sid)
    }

    /// The voters that have a limit, with that limit in bytes.
    pub(crate) fn limits(&self) -> impl Iterator<Item = (u64, Sid)> {
        self.table.iter().filter(|(_, kb)| **kb != NO_LIMIT).map(|(sid, kb)| ((*kb as u64) << 10, *sid))
    }
}

#[test]
fn a_restarted_leader_learns_the_limit_of_an_absent_voter_until_that_leaves() {
    let ping = |limits: &VoterLimits| crate::server::common::encode_session_pairs(limits.pairs());
    let absent = Sid((5 << 32) - 1);
    let [mut old, mut follower, mut leader] = std::array::from_fn(|_| VoterLimits::default());
    old.on_report(absent, Some(4096));
    assert!(follower.on_leader_ping(&ping(&old)));
    assert!(!leader.on_follower_ping(&ping(&follower), &[Sid(1), absent].into()));
    assert!(leader.limits().eq([(4096, absent)]) && leader.is_remembered(absent));
    assert!(!leader.on_follower_ping(&[], &[Sid(1), absent].into()), "an earlier release is sent no table");
    assert!(leader.on_follower_ping(&ping(&follower), &[Sid(1)].into()));
    assert_eq!(leader.limits().count(), 0);
}
