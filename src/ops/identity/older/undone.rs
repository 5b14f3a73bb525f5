//! Finds the recorded changes that an inventory would undo. Git has no part in this.

use std::collections::BTreeSet;
use std::fmt;

use crate::hosts::facts::content_record::{ContentRecord, Protections};
use crate::identity::records::DeployedList;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;

/// A change that was deployed.
#[derive(Clone)]
pub(super) struct Change {
    /// RFC 3339.
    pub(super) at: String,
    by: String,
    what: String,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}: {}", self.at, self.by, self.what)
    }
}

/// A part of a member list that can change without the others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Aspect {
    /// Whether a server is a member, and at which peer addresses.
    Place(Sid),
    Role(Sid),
    Groups,
}

impl Aspect {
    /// The aspects in which two lists differ.
    pub(super) fn differing(one: &MemberList, other: &MemberList) -> BTreeSet<Aspect> {
        let places = one.members.iter().chain(&other.members).map(|member| Aspect::Place(member.sid));
        let in_both = one.members.iter().filter(|member| other.get(member.sid).is_some());
        let all = places.chain(in_both.map(|member| Aspect::Role(member.sid))).chain([Aspect::Groups]);
        all.filter(|aspect| !aspect.is_equal_in(one, other)).collect()
    }

    pub(super) fn is_equal_in(self, one: &MemberList, other: &MemberList) -> bool {
        match self {
            Aspect::Place(sid) => {
                one.get(sid).map(|it| &it.addresses) == other.get(sid).map(|it| &it.addresses)
            }
            Aspect::Role(sid) => one.get(sid).map(|it| it.role) == other.get(sid).map(|it| it.role),
            Aspect::Groups => one.groups == other.groups,
        }
    }
}

/// The changes of these aspects since each was last as `file` has it, oldest first. An aspect that never was so is new, and undoes
/// nothing.
pub(super) fn of_members(
    deployed: &[DeployedList],
    file: &MemberList,
    aspects: &BTreeSet<Aspect>,
) -> Vec<Change> {
    if aspects.is_empty() {
        return Vec::new();
    }
    let lists: Vec<MemberList> = deployed.iter().map(|list| list.members().unwrap_or_default()).collect();
    let mut undone = BTreeSet::new();
    for aspect in aspects {
        if let Some(last_equal) = lists.iter().rposition(|list| aspect.is_equal_in(list, file)) {
            let changes_it = |at: &usize| !aspect.is_equal_in(&lists[at - 1], &lists[*at]);
            undone.extend((last_equal + 1..lists.len()).filter(changes_it));
        }
    }
    let change =
        |list: &DeployedList| Change { at: list.at.clone(), by: list.by.clone(), what: list.change.clone() };
    undone.into_iter().map(|at| change(&deployed[at])).collect()
}

/// The last change of each protection in which `file` differs from the record, oldest first.
pub(super) fn of_protections(record: &ContentRecord, file: &Protections) -> Vec<Change> {
    let differing = record.content.protections.symmetric_difference(file);
    let undone: BTreeSet<usize> = differing.filter_map(|name| last_change_of(record, name)).collect();
    let changes = undone.into_iter().map(|at| &record.changes[at]);
    changes
        .map(|change| Change { at: change.at.clone(), by: change.by.clone(), what: change.describe() })
        .collect()
}

/// An index into the record's changes.
pub(super) fn last_change_of(record: &ContentRecord, name: &String) -> Option<usize> {
    record.changes.iter().rposition(|change| change.enabled.contains(name) || change.disabled.contains(name))
}
