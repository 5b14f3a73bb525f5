//! Proof that Apache's servers have diverged: another number of znodes, or another digest, at the same zxid.

use std::collections::{BTreeMap, BTreeSet};

use crate::hosts::agent::{Srvr, is_apache};

/// `srvr` is asked at most this often. Under steady writes, two servers are seldom seen at the same zxid.
const ROUNDS_MAX: usize = 12;
/// The same if a server has counted digest mismatches.
const ROUNDS_IN_DOUBT_MAX: usize = 48;

/// What the serving servers have answered at about the same time, by name.
pub(crate) type Round = BTreeMap<String, Srvr>;

/// Two servers, and what shows that their znodes differ.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Divergence {
    pub(crate) servers: [String; 2],
    pub(crate) proof: String,
}

/// Compares the numbers of znodes over several rounds. `srvr` reads zxid and number at two moments, so a difference counts only
/// if it is seen twice.
#[derive(Default)]
pub(crate) struct Census {
    rounds: usize,
    is_in_doubt: bool,
    /// The pairs that need no further round: they agree, or their divergence is proven.
    settled: BTreeSet<[String; 2]>,
    /// The difference that two servers have last shown at the same zxid.
    differences: BTreeMap<[String; 2], i64>,
    pub(crate) proven: Vec<Divergence>,
}

impl Census {
    /// `is_in_doubt` if a server has counted digest mismatches. Equal numbers then count only at equal zxids.
    pub(crate) fn new(is_in_doubt: bool) -> Census {
        Census { is_in_doubt, ..Census::default() }
    }

    /// Returns whether another round may prove something. The caller's own writes may have moved the zxids of the first round.
    pub(crate) fn add(&mut self, round: &Round) -> bool {
        self.rounds += 1;
        let mut is_suspect = false;
        for (at, (name, one)) in round.iter().enumerate() {
            // zkctl's servers compare digests themselves. ZooKeeper 3.4 lacks /zookeeper/config.
            let is_old = |srvr: &Srvr| srvr.version.starts_with("3.4");
            let is_compared =
                |other: &Srvr| (is_apache(one) || is_apache(other)) && is_old(one) == is_old(other);
            for (other_name, other) in round.iter().skip(at + 1).filter(|(_, other)| is_compared(other)) {
                let (servers, difference) =
                    ([name.clone(), other_name.clone()], one.znodes as i64 - other.znodes as i64);
                if self.settled.contains(&servers) {
                    continue;
                }
                let is_simultaneous = one.zxid == other.zxid;
                let earlier = self.differences.get(&servers).copied();
                // A server that lags may have the other's number by chance.
                if difference == 0 && (is_simultaneous || earlier.is_none() && !self.is_in_doubt) {
                    self.settled.insert(servers);
                } else if is_simultaneous && earlier == Some(difference) {
                    let proof = format!(
                        "at zxid {}, {name} has {} znodes and {other_name} has {}",
                        one.zxid, one.znodes, other.znodes
                    );
                    self.settled.insert(servers.clone());
                    self.proven.push(Divergence { servers, proof });
                } else {
                    self.differences.extend(is_simultaneous.then_some((servers, difference)));
                    is_suspect = true;
                }
            }
        }
        is_suspect && self.rounds < if self.is_in_doubt { ROUNDS_IN_DOUBT_MAX } else { ROUNDS_MAX }
    }
}

/// The newest zxid for which both servers have a digest, if those digests differ.
pub(crate) fn differing_digest(one: &BTreeMap<u64, String>, other: &BTreeMap<u64, String>) -> Option<u64> {
    let (zxid, digest) = one.iter().rfind(|(zxid, _)| other.contains_key(zxid))?;
    (other[zxid] != *digest).then_some(*zxid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::agent::Mode;

    /// Each round has the zxid and the znodes of two servers. Returns the rounds that were wanted, and whether they prove it.
    fn census(rounds: &[[(u64, u64); 2]]) -> (usize, bool) {
        let srvr = |(zxid, znodes): (u64, u64)| Srvr {
            zxid: zxid.to_string(),
            znodes,
            ..Srvr::example(Mode::Follower)
        };
        let mut census = Census::default();
        assert!(
            !rounds.iter().all(|[a, b]| census.add(&[("a".into(), srvr(*a)), ("b".into(), srvr(*b))].into()))
        );
        (census.rounds, !census.proven.is_empty())
    }

    #[test]
    fn only_a_difference_that_stays_at_equal_zxids_is_proof() {
        assert_eq!(census(&[[(1, 5), (2, 5)]]), (1, false));
        assert_eq!(census(&[[(1, 5), (2, 6)], [(3, 7), (4, 8)], [(5, 9), (5, 9)]]), (3, false), "one lags");
        assert_eq!(census(&[[(1, 5), (2, 6)]; ROUNDS_MAX]), (ROUNDS_MAX, false), "one stays behind");
        assert_eq!(census(&[[(1, 5), (1, 6)], [(2, 6), (2, 6)]]), (2, false), "one was applying a txn");
        assert_eq!(census(&[[(1, 5), (2, 6)], [(3, 5), (3, 6)], [(4, 6), (4, 7)]]), (3, true));
        let under_writes =
            [[(1, 5), (2, 6)], [(3, 5), (4, 6)], [(5, 5), (5, 6)], [(6, 5), (7, 6)], [(8, 5), (8, 6)]];
        assert_eq!(census(&under_writes), (5, true));
        let under_creates = [[(1, 5), (1, 6)], [(3, 7), (2, 7)], [(4, 8), (5, 10)], [(6, 10), (6, 11)]];
        assert_eq!(census(&under_creates), (4, true));
    }

    #[test]
    fn only_the_newest_common_digest_counts() {
        let log = |digests: &str| (1..).zip(digests.chars().map(String::from)).collect();
        assert_eq!(differing_digest(&log("abc"), &log("ax")), Some(2));
        assert_eq!(differing_digest(&log("abc"), &log("xb")), None);
    }
}
