//! Which sets of servers can elect a leader and commit txns.

use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::config::{MemberList, is_quorum, weights_of};
use zkctl_proto::ids::Sid;
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Voters {
    sids: BTreeSet<Sid>,
    /// For each group the weights of its servers, as in Apache ZooKeeper's QuorumHierarchical. Empty: every voter counts
    /// once.
    groups: Vec<BTreeMap<Sid, u64>>,
}

impl From<&MemberList> for Voters {
    fn from(list: &MemberList) -> Voters {
        let groups = list.groups.as_ref().map(|groups| groups.weights()).unwrap_or_default();
        Voters { sids: list.voters().map(|m| m.sid).collect(), groups }
    }
}

impl From<BTreeSet<Sid>> for Voters {
    fn from(sids: BTreeSet<Sid>) -> Voters {
        Voters { sids, groups: Vec::new() }
    }
}

impl Voters {
    fn is_majority(&self, servers: &BTreeSet<Sid>) -> bool {
        if !self.groups.is_empty() && !mutants::on(Mutant::WeightsIgnored) {
            return is_quorum(weights_of(&self.groups, |sid| servers.contains(&sid)));
        }
        let votes = mutant!(servers.intersection(&self.sids).count(), ObserversCounted => servers.len());
        let voters = self.sids.len();
        mutant!(votes * 2 > voters, MinorityIsQuorum => votes > 0 && (votes + 1) * 2 > voters)
    }

    /// The largest value that a majority has reached. `values` are in descending order.
    fn reached<T: Ord + Copy>(&self, values: &[(T, Sid)]) -> Option<T> {
        if !self.groups.is_empty() {
            let mut servers = BTreeSet::new();
            let decides = |(_, sid): &&(T, Sid)| servers.insert(*sid) && self.is_majority(&servers);
            return values.iter().find(decides).map(|(value, _)| *value);
        }
        let needed = mutant!(self.sids.len() / 2 + 1, MinorityDecides => (self.sids.len() / 2).max(1));
        values.iter().filter(|(_, sid)| self.sids.contains(sid)).nth(needed - 1).map(|(value, _)| *value)
    }

    fn has_weight(&self, sid: Sid) -> bool {
        self.groups.is_empty() || self.groups.iter().any(|group| group.get(&sid).is_some_and(|w| *w > 0))
    }
}

/// A quorum is any majority of the voters; during a reconfig, a majority of each of the two lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Majority {
    lists: Vec<Voters>,
    voters: BTreeSet<Sid>,
    /// This server, while an oracle lets it decide alone.
    alone: Option<Sid>,
}

impl Majority {
    pub(crate) fn of<V: Into<Voters>>(lists: impl IntoIterator<Item = V>) -> Majority {
        let lists: Vec<Voters> = lists.into_iter().map(Into::into).collect();
        Majority { voters: lists.iter().flat_map(|list| &list.sids).copied().collect(), lists, alone: None }
    }

    /// The voters; during a reconfig the old ones and the new ones.
    pub(crate) fn voters(&self) -> &BTreeSet<Sid> {
        &self.voters
    }

    pub fn is_voter(&self, sid: Sid) -> bool {
        self.voters.contains(&sid)
    }

    /// Whether this voter may lead. One without weight may not, as in Apache ZooKeeper.
    pub(super) fn may_lead(&self, sid: Sid) -> bool {
        self.lists.iter().any(|list| list.sids.contains(&sid) && list.has_weight(sid))
    }

    pub(crate) fn is_plain(&self) -> bool {
        self.lists.iter().all(|list| list.groups.is_empty())
    }

    /// From now on this server is a quorum by itself; with `None`, none is.
    pub(super) fn decide_alone(&mut self, me: Option<Sid>) {
        self.alone = me;
    }

    pub(crate) fn decides_alone(&self) -> bool {
        self.alone.is_some()
    }

    fn asked(&self) -> &[Voters] {
        match self.lists.as_slice() {
            both @ [_, _] => mutant!(both, OldVotersNotAsked => &both[1..], NewVotersNotAsked => &both[..1]),
            one => one,
        }
    }

    /// Whether these servers form a quorum. Servers without a vote and repeated ones do not count.
    pub fn is_quorum(&self, servers: impl Iterator<Item = Sid>) -> bool {
        let servers: BTreeSet<Sid> = servers.collect();
        if self.alone.is_some_and(|me| servers.contains(&me)) {
            return true;
        }
        self.asked().iter().all(|voters| voters.is_majority(&servers))
    }

    /// Whether the other voters may have decided on something without these servers. During a reconfig the old voters may have,
    /// except about what follows it.
    pub(super) fn can_decide_without(&self, servers: &BTreeSet<Sid>, follows_reconfig: bool) -> bool {
        let others: BTreeSet<Sid> = self.voters.difference(servers).copied().collect();
        let lists = if follows_reconfig { &self.lists[self.lists.len() - 1..] } else { &self.lists };
        lists.iter().any(|voters| voters.is_majority(&others))
    }

    /// Whether these servers are a majority of the old voters or of the new ones. That is enough to find an established
    /// leader: one of the lists may be out of date.
    pub(super) fn is_majority_of_any(&self, servers: &BTreeSet<Sid>) -> bool {
        self.lists.iter().any(|voters| voters.is_majority(servers))
    }

    /// The largest value that a quorum of voters has reached; `None` if too few voters' values are given.
    pub(crate) fn reached<T: Ord + Copy>(&self, values: impl Iterator<Item = (Sid, T)>) -> Option<T> {
        let mut values: Vec<(T, Sid)> =
            values.filter(|(sid, _)| self.is_voter(*sid)).map(|(sid, value)| (value, sid)).collect();
        assert!(values.len() <= self.voters.len(), "a voter was counted twice");
        if let Some((value, _)) = values.iter().find(|(_, sid)| Some(*sid) == self.alone) {
            return Some(*value);
        }
        values.sort_unstable_by(|a, b| b.cmp(a));
        // `None` is the smallest.
        self.asked().iter().map(|voters| voters.reached(&values)).min().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn majority(n: i64) -> Majority {
        Majority::of([(1..=n).map(Sid).collect::<BTreeSet<_>>()])
    }

    #[test]
    fn half_is_not_a_quorum() {
        for (n, have, want) in [(1, 1, true), (2, 1, false), (3, 2, true), (4, 2, false), (5, 3, true)] {
            assert_eq!(majority(n).is_quorum((1..=have).map(Sid)), want, "{have} of {n}");
        }
        assert!(!majority(3).is_quorum([Sid(1), Sid(1), Sid(9)].into_iter()));
    }

    #[test]
    fn reached_is_what_a_quorum_has_at_least() {
        let m = majority(3);
        assert_eq!(m.reached([(Sid(1), 9), (Sid(2), 4), (Sid(3), 2)].into_iter()), Some(4));
        assert_eq!(m.reached([(Sid(1), 9), (Sid(7), 9)].into_iter()), None);
        assert_eq!(m.reached([(Sid(1), 9), (Sid(2), 4)].into_iter()), Some(4));
    }

    /// Three servers become two others and one of them.
    #[test]
    fn a_reconfig_needs_a_majority_of_the_old_voters_and_of_the_new_ones() {
        let set = |sids: &[i64]| -> BTreeSet<Sid> { sids.iter().copied().map(Sid).collect() };
        let both = Majority::of([set(&[1, 2, 3]), set(&[3, 4, 5])]);
        let cases: [(&[i64], bool, bool); 5] = [
            (&[1, 2], false, true),
            (&[4, 5], false, true),
            (&[1, 3, 4], true, true),
            (&[1, 2, 4, 5], true, true),
            (&[1, 4], false, false),
        ];
        for (have, is_quorum, is_any) in cases {
            assert_eq!(both.is_quorum(set(have).into_iter()), is_quorum, "{have:?}");
            assert_eq!(both.is_majority_of_any(&set(have)), is_any, "{have:?}");
        }
        let values = [(1, 9), (2, 7), (3, 5), (4, 3), (5, 1)].map(|(sid, value)| (Sid(sid), value));
        assert_eq!(both.reached(values.into_iter()), Some(3), "the old voters are at 7, the new ones at 3");
        assert_eq!(both.reached(values[..3].iter().copied()), None, "two of the new voters are missing");
    }

    /// The cases are those of Apache ZooKeeper's containsQuorum.
    #[test]
    fn groups_need_a_majority_of_the_weight_in_a_majority_of_the_groups() {
        let of = |lines: &str| {
            let servers: String = (1..=9).map(|n| format!("server.{n}=h{n}:1:2\n")).collect();
            Majority::of([&MemberList::from_dynamic_text("", &format!("{servers}{lines}")).unwrap()])
        };
        let three = of("group.1=1:2:3\ngroup.2=4:5:6\ngroup.3=7:8:9\n");
        let heavy = of("group.1=1:2:3\ngroup.2=4:5:6:7:8:9\nweight.1=5\n");
        let idle = of("group.1=1:2:3:4:5:6\ngroup.2=7:8:9\nweight.7=0\nweight.8=0\nweight.9=0\n");
        let cases: [(&Majority, &[i64], bool); 9] = [
            (&three, &[1, 2, 4, 5], true),
            (&three, &[1, 2, 3, 4, 7], false),
            (&three, &[1, 4, 7], false),
            (&heavy, &[1, 4, 5, 6, 7], true),
            (&heavy, &[2, 3, 4, 5, 6, 7, 8, 9], false),
            (&heavy, &[1, 2, 3], false),
            (&idle, &[1, 2, 3, 4], true),
            (&idle, &[1, 2, 3, 7, 8, 9], false),
            (&idle, &[], false),
        ];
        for (quorum, have, want) in cases {
            let servers = || have.iter().copied().map(Sid);
            assert_eq!(quorum.is_quorum(servers()), want, "{have:?} of {quorum:?}");
            assert_eq!(
                quorum.reached(servers().map(|sid| (sid, 7))),
                want.then_some(7),
                "{have:?} of {quorum:?}"
            );
        }
        assert!(!idle.may_lead(Sid(7)) && idle.may_lead(Sid(1)) && idle.is_voter(Sid(7)));
        let values = [(1, 9), (2, 8), (3, 7), (4, 6), (5, 5)].map(|(sid, value)| (Sid(sid), value));
        assert_eq!(three.reached(values.into_iter()), Some(5));
    }
}
