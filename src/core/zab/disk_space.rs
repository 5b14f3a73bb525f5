//! The free space on the servers' disks, and what a leader does about it.
//!
//! `storage` measures the space, and learners report it to their leader. The leader takes writes while a quorum of
//! voters has space for them. It closes the links of voters with full disks that the quorum does not need, and hands
//! over to a voter with more space than itself. Safety never depends on any of this.
//!
//! A follower with a full disk cannot know whether the other voters still form a quorum, so it is the leader that closes the
//! link. A candidate that is low on space merely waits for a limited time, so that another candidate can be elected first.

use super::quorum::Majority;
use zkctl_proto::ids::{LinkId, Sid};

/// Free space on a disk, ordered from least to most. The numbers are those on the wire.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskSpace {
    /// Only the reserve is left, which is for writes that have begun.
    Full = 0,
    /// Writes go on, but a server with more space should lead.
    Low = 1,
    #[default]
    Ample = 2,
}

impl DiskSpace {
    pub(crate) fn wire(self) -> i32 {
        self as i32
    }

    /// `None` for numbers that this release does not know.
    pub(crate) fn from_wire(value: i32) -> Option<DiskSpace> {
        [DiskSpace::Full, DiskSpace::Low, DiskSpace::Ample].into_iter().find(|r| r.wire() == value)
    }

    pub(crate) fn text(self) -> &'static str {
        match self {
            DiskSpace::Full => "full",
            DiskSpace::Low => "low",
            DiskSpace::Ample => "ample",
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Voter {
    pub(super) link: LinkId,
    pub(super) sid: Sid,
    /// Whether it is a zkctl server. These report their disk space with their answers to PINGs.
    pub(super) reports: bool,
    pub(super) disk_space: Option<DiskSpace>,
    /// Whether everything proposed so far is known to be on its disk.
    pub(super) caught_up: bool,
}

impl Voter {
    /// Whether it should lead instead of a leader with `own` space. An Apache server does not report its space: it
    /// counts as better only when our own disk is full, since no writes are possible then anyway.
    fn is_better_than(&self, own: DiskSpace) -> bool {
        match self.disk_space {
            Some(space) => space > own,
            None => own == DiskSpace::Full && !self.reports,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DiskSpaceDecision {
    /// Our own disk is full, or too few voters have space for another write.
    pub(super) refuses_writes: bool,
    /// The voter that should lead instead, and whether it has caught up: before that, it would not be elected.
    pub(super) better_leader: Option<(Sid, bool)>,
    /// Links of voters with full disks that the quorum does not need.
    pub(super) not_needed: Vec<LinkId>,
}

pub(super) fn decide(me: Sid, own: DiskSpace, voters: &[Voter], quorum: &Majority) -> DiskSpaceDecision {
    let us = || (own > DiskSpace::Full).then_some(me).into_iter();
    let may_have_space = voters.iter().filter(|v| v.disk_space != Some(DiskSpace::Full)).map(|v| v.sid);
    let has_space = voters
        .iter()
        .filter(|v| v.disk_space.is_some_and(|r| r > DiskSpace::Full) || !v.reports)
        .map(|v| v.sid);
    // Without a full disk, a missing quorum is not a matter of space: the leader checks its connections elsewhere.
    let somebody_full =
        own == DiskSpace::Full || voters.iter().any(|v| v.disk_space == Some(DiskSpace::Full));
    let goes_on = !somebody_full || quorum.is_quorum(us().chain(may_have_space));
    let not_needed = match quorum.is_quorum(us().chain(has_space)) {
        true => voters.iter().filter(|v| v.disk_space == Some(DiskSpace::Full)).map(|v| v.link).collect(),
        false => Vec::new(),
    };
    // A leadership transfer is useful only if writes are possible afterwards.
    let better = voters.iter().filter(|v| goes_on && own < DiskSpace::Ample && v.is_better_than(own));
    let best = better.max_by_key(|v| (v.caught_up, v.disk_space, v.sid));
    DiskSpaceDecision {
        refuses_writes: own == DiskSpace::Full || !goes_on,
        better_leader: best.map(|v| (v.sid, v.caught_up)),
        not_needed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Per voter: `A`mple, `L`ow, `F`ull, `?` not reported yet, `J` Apache. Lower case: not caught up.
    fn voters(text: &str) -> Vec<Voter> {
        let voter = |(n, c): (usize, char)| Voter {
            link: LinkId(n as u64 + 2),
            sid: Sid(n as i64 + 2),
            reports: !c.eq_ignore_ascii_case(&'j'),
            disk_space: match c.to_ascii_uppercase() {
                'A' => Some(DiskSpace::Ample),
                'L' => Some(DiskSpace::Low),
                'F' => Some(DiskSpace::Full),
                _ => None,
            },
            caught_up: c.is_uppercase(),
        };
        text.chars().enumerate().map(voter).collect()
    }

    /// Whether writes are refused; the better leader and whether it has caught up; the links that are not needed.
    type Decided = (bool, Option<(i64, bool)>, Vec<u64>);

    fn decided(own: DiskSpace, of: i64, others: &str) -> Decided {
        let quorum = Majority::of([(1..=of).map(Sid).collect::<std::collections::BTreeSet<_>>()]);
        let j = decide(Sid(1), own, &voters(others), &quorum);
        (j.refuses_writes, j.better_leader.map(|(s, c)| (s.0, c)), j.not_needed.iter().map(|l| l.0).collect())
    }

    #[test]
    fn decisions_by_table() {
        use DiskSpace::{Ample, Full, Low};
        let nothing = (false, None, vec![]);
        let table: &[(DiskSpace, i64, &str, Decided)] = &[
            (Ample, 1, "", nothing.clone()),
            (Full, 1, "", (true, None, vec![])),
            (Ample, 3, "AA", nothing.clone()),
            (Ample, 3, "", nothing.clone()),
            (Ample, 3, "LL", nothing.clone()),
            (Ample, 3, "??", nothing.clone()),
            // Transfers leadership to a voter with more space, preferably to one that has caught up.
            (Low, 3, "AA", (false, Some((3, true)), vec![])),
            (Low, 3, "Aa", (false, Some((2, true)), vec![])),
            (Low, 3, "La", (false, Some((3, false)), vec![])),
            (Full, 3, "AL", (true, Some((2, true)), vec![])),
            (Full, 3, "LL", (true, Some((3, true)), vec![])),
            // No other voter is known to have more space.
            (Low, 3, "LL", nothing.clone()),
            (Low, 3, "??", nothing.clone()),
            (Low, 3, "JJ", nothing.clone()),
            (Full, 3, "JJ", (true, Some((3, true)), vec![])),
            (Full, 3, "??", (true, None, vec![])),
            // A voter with a full disk is dropped unless the quorum needs it. Then writes are refused.
            (Ample, 3, "AF", (false, None, vec![3])),
            (Ample, 3, "JF", (false, None, vec![3])),
            (Ample, 3, "?F", (false, None, vec![])),
            (Ample, 3, "FF", (true, None, vec![])),
            (Ample, 3, "F", (true, None, vec![])),
            (Full, 3, "FF", (true, None, vec![])),
            (Full, 3, "AF", (true, None, vec![])),
            (Full, 5, "AAAF", (true, Some((4, true)), vec![5])),
            (Low, 5, "AAFF", (false, Some((3, true)), vec![4, 5])),
            (Full, 5, "AAFF", (true, None, vec![])),
        ];
        for (own, of, others, expected) in table {
            assert_eq!(decided(*own, *of, others), *expected, "{own:?} of {of} beside {others}");
        }
    }

    #[test]
    fn disk_space_survives_the_wire() {
        for room in [DiskSpace::Full, DiskSpace::Low, DiskSpace::Ample] {
            assert_eq!(DiskSpace::from_wire(room.wire()), Some(room));
        }
        assert_eq!(DiskSpace::from_wire(7), None);
        assert!(DiskSpace::Full < DiskSpace::Low && DiskSpace::Low < DiskSpace::Ample);
    }
}
