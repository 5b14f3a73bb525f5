//! The limits of the voters' trees. A leader applies the lowest, so that every voter can hold the tree. It leaves out those of
//! undersized voters (`fit`), as long as the other voters form a quorum.
//!
//! The limit of a voter that is down counts too, or it could not start again. So the leader sends its table to the followers,
//! which repeat it in their PINGs, and the next leader has it.

use super::Fit;
use crate::zab::session_pairs;
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::ids::{SessionId, Sid};
use zkctl_proto::time::Millis;
use zkctl_proto::wire::ping_key::PingKey;

const NO_LIMIT: i32 = i32::MAX;

#[derive(Debug, Default)]
pub(crate) struct VoterLimits {
    /// In kilobytes.
    table: BTreeMap<Sid, i32>,
    undersized: BTreeSet<Sid>,
    /// When voters have last reported to this leader. The limits of the others are remembered.
    heard: BTreeMap<Sid, Millis>,
}

/// A table as another server has sent it.
struct SentTable {
    table: BTreeMap<Sid, i32>,
    /// `None` from a release that knows no undersized voters.
    undersized: Option<BTreeSet<Sid>>,
}

/// The table among the pairs of a PING. `None` if the sender knows no such tables.
fn decode(ping: &[u8]) -> Option<SentTable> {
    let mut numbers =
        session_pairs(ping).filter(|(key, _)| *key == PingKey::VoterLimits.id()).map(|(_, number)| number);
    let count = numbers.next()?;
    let entry = |_| {
        let (high, low, kilobytes) =
            (numbers.next()?, numbers.next()?, numbers.next().filter(|kb| *kb >= 0)?);
        Some((Sid(i64::from(high) << 32 | i64::from(low as u32)), kilobytes))
    };
    let table: BTreeMap<Sid, i32> = (0..count).map(entry).collect::<Option<_>>()?;
    let marks: Option<Vec<_>> = table.keys().map(|sid| Some((*sid, numbers.next()? != 0))).collect();
    let undersized = marks
        .map(|marks| marks.into_iter().filter_map(|(sid, is_marked)| is_marked.then_some(sid)).collect());
    Some(SentTable { table, undersized })
}

impl VoterLimits {
    /// The table as pairs for a PING. Earlier releases ignore the marks of undersized voters, which come last.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (SessionId, i32)> {
        let entries = self.table.iter().flat_map(|(sid, kb)| [(sid.0 >> 32) as i32, sid.0 as i32, *kb]);
        let marks = self.table.keys().map(|sid| i32::from(self.is_undersized(*sid)));
        let numbers = [self.table.len() as i32].into_iter().chain(entries).chain(marks);
        numbers.map(|number| (PingKey::VoterLimits.id(), number))
    }

    /// On a follower: takes the table in a leader's PING. False if there is none.
    pub(crate) fn on_leader_ping(&mut self, ping: &[u8]) -> bool {
        let Some(sent) = decode(ping) else { return false };
        (self.table, self.undersized) = (sent.table, sent.undersized.unwrap_or_default());
        true
    }

    /// On a leader: a voter has this limit in bytes, or none.
    pub(crate) fn on_report(&mut self, now: Millis, sid: Sid, limit: Option<u64>, fit: Fit) {
        self.table.insert(sid, limit.and_then(|bytes| i32::try_from(bytes >> 10).ok()).unwrap_or(NO_LIMIT));
        self.heard.insert(sid, now);
        if fit == Fit::Undersized {
            self.undersized.insert(sid);
        } else {
            self.undersized.remove(&sid);
        }
    }

    /// On a leader: learns from a follower's table, and forgets all but the `voters`. True if the follower must be sent the result.
    pub(crate) fn on_follower_ping(&mut self, ping: &[u8], voters: &BTreeSet<Sid>) -> bool {
        let theirs = decode(ping);
        theirs.iter().for_each(|theirs| self.learn(theirs));
        self.retain(voters);
        theirs.is_some_and(|theirs| {
            theirs.table != self.table || theirs.undersized.is_some_and(|theirs| theirs != self.undersized)
        })
    }

    fn learn(&mut self, theirs: &SentTable) {
        for (sid, kilobytes) in &theirs.table {
            let is_same = *self.table.entry(*sid).or_insert(*kilobytes) == *kilobytes;
            // The entry may have come from a follower that knows no marks.
            let is_marked = theirs.undersized.as_ref().is_some_and(|marked| marked.contains(sid));
            if is_same && is_marked && self.is_remembered(*sid) {
                self.undersized.insert(*sid);
            }
        }
    }

    pub(crate) fn retain(&mut self, voters: &BTreeSet<Sid>) {
        self.table.retain(|sid, _| voters.contains(sid));
        self.undersized.retain(|sid| voters.contains(sid));
        self.heard.retain(|sid, _| voters.contains(sid));
    }

    pub(crate) fn on_leader_changed(&mut self) {
        self.heard.clear();
    }

    pub(crate) fn is_remembered(&self, sid: Sid) -> bool {
        !self.heard.contains_key(&sid)
    }

    pub(crate) fn is_undersized(&self, sid: Sid) -> bool {
        self.undersized.contains(&sid)
    }

    /// The voters that are not undersized, with the time of their last report to this leader.
    pub(crate) fn well_sized(&self) -> impl Iterator<Item = (Sid, Option<Millis>)> {
        let voters = self.table.keys().filter(|sid| !self.is_undersized(**sid));
        voters.map(|sid| (*sid, self.heard.get(sid).copied()))
    }

    /// The voters that have a limit, with that limit in bytes.
    pub(crate) fn limits(&self) -> impl Iterator<Item = (u64, Sid)> {
        self.table.iter().filter(|(_, kb)| **kb != NO_LIMIT).map(|(sid, kb)| ((*kb as u64) << 10, *sid))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zab::encode_session_pairs;

    const ABSENT: Sid = Sid((5 << 32) - 1);

    fn ping(limits: &VoterLimits) -> bytes::Bytes {
        encode_session_pairs(limits.pairs())
    }

    #[test]
    fn a_restarted_leader_learns_the_limit_of_an_absent_voter_until_that_leaves() {
        let [mut old, mut follower, mut leader] = std::array::from_fn(|_| VoterLimits::default());
        old.on_report(Millis(0), ABSENT, Some(4096), Fit::Fits);
        assert!(follower.on_leader_ping(&ping(&old)));
        assert!(!leader.on_follower_ping(&ping(&follower), &[Sid(1), ABSENT].into()));
        assert!(leader.limits().eq([(4096, ABSENT)]) && leader.is_remembered(ABSENT));
        assert!(
            !leader.on_follower_ping(&[], &[Sid(1), ABSENT].into()),
            "an earlier release is sent no table"
        );
        assert!(leader.on_follower_ping(&ping(&follower), &[Sid(1)].into()));
        assert_eq!(leader.limits().count(), 0);
    }

    /// A follower answers each table with a PING, so a table that it cannot repeat would be sent without end.
    #[test]
    fn a_follower_that_knows_no_marks_neither_erases_them_nor_is_sent_them() {
        let [mut follower, mut leader] = std::array::from_fn(|_| VoterLimits::default());
        follower.on_report(Millis(0), ABSENT, Some(4096), Fit::Undersized);
        let (unmarked, voters) = (encode_session_pairs(follower.pairs().take(4)), [ABSENT].into());
        assert!(!leader.on_follower_ping(&unmarked, &voters) && !leader.is_undersized(ABSENT));
        assert!(!leader.on_follower_ping(&ping(&follower), &voters) && leader.is_undersized(ABSENT));
        assert!(!leader.on_follower_ping(&unmarked, &voters) && leader.is_undersized(ABSENT));
    }
}
