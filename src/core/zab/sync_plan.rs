//! The choice between DIFF, TRUNC and SNAP for a learner that joins (Apache ZooKeeper's LearnerHandler.syncFollower).

use super::history::History;
use std::fmt;
use zkctl_proto::mutant;
use zkctl_proto::zxid::Zxid;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncPlan {
    /// The learner has all txns up to this zxid and no others: send the ones after it.
    Diff(Zxid),
    /// The learner must delete its txns after this zxid, which the leader lacks. Then send the leader's.
    Trunc(Zxid),
    /// The learner's last txn is this one, and what follows it is no longer all in memory. Send it from the log on disk if
    /// that is possible and shorter than the tree.
    Log(Zxid),
    Snap,
}

impl fmt::Display for SyncPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SyncPlan::Diff(from) => write!(f, "a DIFF from {from} on"),
            SyncPlan::Trunc(to) => write!(f, "a TRUNC to {to}"),
            SyncPlan::Log(from) => write!(f, "a DIFF from {from} on, read from the log on disk"),
            SyncPlan::Snap => f.write_str("a SNAP"),
        }
    }
}

/// `learner` is its last zxid, or `None` if its database is not trusted. `committed` is the leader's last committed zxid.
pub(crate) fn plan(learner: Option<Zxid>, history: &History, committed: Zxid) -> SyncPlan {
    let Some(learner) = learner else { return SyncPlan::Snap };
    if learner == committed {
        return SyncPlan::Diff(learner);
    }
    // The learner has entered this epoch without a txn of it. It has everything from the epochs before.
    let bare_epoch = learner.counter() == 0;
    if learner > committed && !bare_epoch {
        return mutant!(SyncPlan::Trunc(committed), AheadLearnerGetsDiff => SyncPlan::Diff(committed));
    }
    let Some(before) = history.at_or_before(learner.min(committed)) else { return SyncPlan::Log(learner) };
    if before == learner || bare_epoch {
        return SyncPlan::Diff(before);
    }
    let same_epoch = before.epoch() == learner.epoch();
    let plan = if same_epoch { SyncPlan::Trunc(before) } else { SyncPlan::Snap };
    mutant!(plan, DivergedLearnerGetsDiff => SyncPlan::Diff(before))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zab::history::Proposal;
    use bytes::Bytes;
    use zkctl_proto::zxid::Epoch;

    fn z(epoch: u32, counter: u32) -> Zxid {
        Zxid::new(Epoch(epoch), counter)
    }

    fn history() -> History {
        let all = [(1, 3), (1, 4), (1, 5), (3, 1), (3, 2)];
        let window = all.map(|(e, c)| Proposal { zxid: z(e, c), bytes: Bytes::new() });
        History::recovered(z(3, 2), window.to_vec())
    }

    #[test]
    fn every_case_of_the_original() {
        let cases = [
            ("in step", Some(z(3, 2)), SyncPlan::Diff(z(3, 2))),
            ("behind, in memory", Some(z(1, 4)), SyncPlan::Diff(z(1, 4))),
            ("at the base", Some(z(1, 3)), SyncPlan::Diff(z(1, 3))),
            ("ahead", Some(z(3, 9)), SyncPlan::Trunc(z(3, 2))),
            ("diverged in an old epoch", Some(z(1, 7)), SyncPlan::Trunc(z(1, 5))),
            ("an epoch the leader never had", Some(z(2, 4)), SyncPlan::Snap),
            ("elected, nothing written", Some(z(2, 0)), SyncPlan::Diff(z(1, 5))),
            ("this epoch, nothing written", Some(z(3, 0)), SyncPlan::Diff(z(1, 5))),
            ("behind what is in memory", Some(z(1, 1)), SyncPlan::Log(z(1, 1))),
            ("not trusted", None, SyncPlan::Snap),
        ];
        for (name, learner, want) in cases {
            assert_eq!(plan(learner, &history(), z(3, 2)), want, "{name}");
        }
    }

    #[test]
    fn a_later_bare_epoch_is_a_diff() {
        assert_eq!(plan(Some(z(4, 0)), &history(), z(3, 2)), SyncPlan::Diff(z(3, 2)));
    }

    #[test]
    fn an_uncommitted_txn_of_the_learner_is_deleted_and_sent_again() {
        // The learner has (3,2), the leader has committed only (3,1): (3,2) is deleted and sent again.
        assert_eq!(plan(Some(z(3, 2)), &history(), z(3, 1)), SyncPlan::Trunc(z(3, 1)));
    }
}
