//! Groups and weights of voters, for hierarchical quorums: the lines `group.G=1:2:3` and `weight.N=2`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::members::java_order;
use crate::ids::Sid;

/// Whether servers are a quorum: they have the majority of the weight in a majority of the groups. Groups without weight do not
/// count. `weights` has two numbers for each group: the weight of these servers, and of all its servers. Where every voter counts
/// once, all are one group.
pub fn is_quorum(weights: impl IntoIterator<Item = (u64, u64)>) -> bool {
    let won = weights.into_iter().filter(|(_, all)| *all > 0).map(|(have, all)| have * 2 > all);
    won.fold(0, |ahead, won| if won { ahead + 1 } else { ahead - 1 }) > 0
}

/// For each of these groups the weight of the servers that `has` names, and of all its servers.
pub fn weights_of<'a>(
    groups: &'a [BTreeMap<Sid, u64>],
    has: impl Fn(Sid) -> bool + 'a,
) -> impl Iterator<Item = (u64, u64)> + 'a {
    groups.iter().map(move |group| {
        let named = group.iter().filter(|(sid, _)| has(**sid));
        (named.map(|(_, weight)| weight).sum(), group.values().sum())
    })
}

/// In which group each server is, and how much its vote counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Groups {
    group_of: BTreeMap<Sid, i64>,
    weights: BTreeMap<Sid, u64>,
}

impl Groups {
    /// Parses one `group.G` or `weight.N` entry.
    pub(super) fn read(&mut self, key: &str, value: &str) -> Result<(), String> {
        let id = |text: &str| text.trim_ascii().parse().map_err(|_| format!("`{text}` is not a number"));
        let (kind, number) =
            key.split_once('.').ok_or("the key must end with a number, as in group.1 or weight.1")?;
        let number = id(number)?;
        match kind {
            // Apache ZooKeeper also takes `groups.1` and `weights.1`.
            _ if kind.starts_with("group") => {
                for sid in value.trim_end_matches(':').split(':') {
                    if self.group_of.insert(Sid(id(sid)?), number).is_some() {
                        return Err(format!("server {sid} is in several groups"));
                    }
                }
            }
            _ if kind.starts_with("weight") => {
                let weight = value
                    .trim_ascii()
                    .parse()
                    .map_err(|_| format!("`{value}` is not a weight: 0, 1, 2 ..."))?;
                self.weights.insert(Sid(number), weight);
            }
            _ => return Err("unknown key; write group.N or weight.N".into()),
        }
        Ok(())
    }

    /// Gives every voter that has none the weight 1. The error names a server that is missing in a group, or in the list.
    pub(super) fn complete(&mut self, voters: impl Iterator<Item = Sid>) -> Result<(), String> {
        for sid in voters {
            if !self.group_of.contains_key(&sid) {
                return Err(format!(
                    "server {sid} is in no group; when groups are used, every voter must belong to a group"
                ));
            }
            self.weights.entry(sid).or_insert(1);
        }
        match self.group_of.keys().find(|sid| !self.weights.contains_key(sid)) {
            Some(sid) => Err(format!("server {sid} is in a group, but is not a voter")),
            None => Ok(()),
        }
    }

    /// The groups that the settings of an inventory or a zoo.cfg define for these voters; `None` if there are none. Lines may name
    /// servers that are no voters yet, or any more.
    pub fn of_settings<'a>(
        settings: impl Iterator<Item = (&'a str, &'a str)>,
        voters: &BTreeSet<Sid>,
    ) -> Result<Option<Groups>, String> {
        let mut groups = Groups::default();
        for (key, value) in settings.filter(|(key, _)| key.starts_with("group") || key.starts_with("weight"))
        {
            groups.read(key, value).map_err(|why| format!("{key}: {why}"))?;
        }
        if groups == Groups::default() {
            return Ok(None);
        }
        groups.group_of.retain(|sid, _| voters.contains(sid));
        groups.weights.retain(|sid, _| voters.contains(sid));
        groups.complete(voters.iter().copied()).map(|()| Some(groups))
    }

    pub fn vote_of(&self, sid: Sid) -> Option<(i64, u64)> {
        Some((*self.group_of.get(&sid)?, self.weights.get(&sid).copied().unwrap_or(1)))
    }

    /// For each group the weights of its servers.
    pub fn weights(&self) -> Vec<BTreeMap<Sid, u64>> {
        let mut groups: BTreeMap<i64, BTreeMap<Sid, u64>> = BTreeMap::new();
        for (sid, group) in &self.group_of {
            let weight = self.weights.get(sid).copied().unwrap_or(1);
            groups.entry(*group).or_default().insert(*sid, weight);
        }
        groups.into_values().collect()
    }
}

/// The lines in Apache ZooKeeper's order (`QuorumHierarchical.toString`).
impl fmt::Display for Groups {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut groups: BTreeMap<i64, Vec<String>> = BTreeMap::new();
        for sid in java_order(self.group_of.keys().map(|sid| sid.0)) {
            groups.entry(self.group_of[&Sid(sid)]).or_default().push(sid.to_string());
        }
        for group in java_order(groups.keys().copied()) {
            writeln!(f, "group.{group}={}", groups[&group].join(":"))?;
        }
        for sid in java_order(self.weights.keys().map(|sid| sid.0)) {
            writeln!(f, "weight.{sid}={}", self.weights[&Sid(sid)])?;
        }
        Ok(())
    }
}

impl FromIterator<(Sid, (i64, u64))> for Groups {
    fn from_iter<I: IntoIterator<Item = (Sid, (i64, u64))>>(votes: I) -> Groups {
        let mut groups = Groups::default();
        for (sid, (group, weight)) in votes {
            groups.group_of.insert(sid, group);
            groups.weights.insert(sid, weight);
        }
        groups
    }
}
