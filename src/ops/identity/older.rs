//! Recognises an inventory that lacks changes which were deployed since it was written. Deploying it would undo them.
//!
//! | file | owns |
//! |---|---|
//! | `content`, `record` | what the hosts record of a deployed inventory |
//! | `undone` | which recorded changes an inventory undoes |
//! | `versions`, `descent` | whether the inventory descends from the deployed one, so that an undoing is the operator's edit |
//! | `outdated` | the messages |
//!
//! This file decides between a refusal and a warning.

mod content;
mod descent;
mod outdated;
mod record;
mod undone;
mod versions;

pub(crate) use outdated::Outdated;

use std::collections::BTreeSet;
use std::{fs, io};

use self::content::titles;
use self::descent::{Descent, Doubt, OwnDeploy};
use self::outdated::Reason;
use self::record::Deployed;
use self::undone::{Aspect, Change};
use self::versions::Versions;
use super::Inquiry;
use super::records::{DeployedList, MemberHistory};
use crate::hosts::facts::NodeView;
use crate::hosts::facts::content_record::{Content, Protections};
use crate::inventory::Ensemble;
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;

const EDIT_RECORD: &str = "edit";

/// The names of the kinds of TLS and authentication that an inventory enables.
pub(crate) fn protections(ensemble: &Ensemble) -> Protections {
    Content::of(ensemble).protections
}

/// The lines of a plan that name the recorded changes which it undoes.
pub(crate) fn notes(ensemble: &Ensemble, views: &[NodeView]) -> Vec<String> {
    let Some(state) = DeployedState::of(&ensemble.name, views) else { return Vec::new() };
    let wanted = Content::of(ensemble);
    let members = wanted.members();
    let changes = state.undone(&members, &Aspect::differing(&state.members, &members), &wanted.protections);
    changes.iter().map(|change| format!("this undoes the change of {change}")).collect()
}

/// The deployed content, with the changes that have led to it.
struct DeployedState {
    history: MemberHistory,
    /// The last member list that was deployed.
    members: MemberList,
    deployed: Deployed,
}

impl DeployedState {
    /// `None` if no reachable host has recorded a member list.
    fn of(cluster: &str, views: &[NodeView]) -> Option<DeployedState> {
        let history = MemberHistory::of(cluster, views);
        let current = history.current()?;
        let (members, deployed) = (current.members()?, Deployed::of(cluster, views, current.number));
        Some(DeployedState { history, members, deployed })
    }

    /// The recorded changes that these aspects of a member list, and these protections, would undo. Oldest first.
    fn undone(
        &self,
        members: &MemberList,
        aspects: &BTreeSet<Aspect>,
        protections: &Protections,
    ) -> Vec<Change> {
        let mut changes = undone::of_members(self.history.lists(), members, aspects);
        changes.extend(
            self.deployed.record().into_iter().flat_map(|it| undone::of_protections(it, protections)),
        );
        changes.sort_by(|one, other| one.at.cmp(&other.at));
        changes
    }

    /// The deployed protections that a file lacks, and that no recorded change has enabled.
    fn unrecorded_protections(&self, file: &Protections) -> Protections {
        let is_recorded = |name: &&String| {
            self.deployed.record().is_some_and(|it| undone::last_change_of(it, name).is_some())
        };
        self.deployed.protections().difference(file).filter(|name| !is_recorded(name)).cloned().collect()
    }

    /// Whether the server has been a member since the record began.
    fn is_original(&self, sid: Sid) -> bool {
        self.history.lists().iter().filter_map(DeployedList::members).all(|list| list.get(sid).is_some())
    }

    /// Whether a version of the file has had this member. A file of another ensemble may have had its id at another address.
    fn has_had(&self, versions: &Versions, sid: Sid) -> bool {
        let lists: Vec<MemberList> = self.history.lists().iter().filter_map(DeployedList::members).collect();
        versions.any(|content| {
            let members = content.members();
            members.get(sid).is_some()
                && lists.iter().any(|list| Aspect::Place(sid).is_equal_in(list, &members))
        })
    }
}

impl Inquiry<'_> {
    /// `origin` is the member list of the inventory that the command started from: a command may undo a change on purpose, as
    /// `remove` does after `add`. `gone` are the members that the operator has declared lost. Git is asked only if the inventory
    /// would undo or remove something.
    pub(crate) fn outdated(
        self,
        views: &[NodeView],
        origin: &MemberList,
        gone: &BTreeSet<Sid>,
    ) -> Option<Outdated> {
        let state = DeployedState::of(&self.ensemble.name, views)?;
        let wanted = Content::of(self.ensemble);
        let origin = &as_recorded(origin);
        let aspects = self.unexplained_aspects(&state, origin, gone);
        let changes = state.undone(origin, &aspects, &wanted.protections);
        let is_removed = |sid: &Sid| {
            aspects.contains(&Aspect::Place(*sid))
                && origin.get(*sid).is_none()
                && self.ensemble.node_of(*sid).is_none()
        };
        let removed: Vec<Sid> =
            state.members.members.iter().map(|member| member.sid).filter(is_removed).collect();
        let mut unprotected = state.unrecorded_protections(&wanted.protections);
        if changes.is_empty() && removed.is_empty() && unprotected.is_empty() {
            return None;
        }

        let is_move = !self.ensemble.leaving.is_empty();
        let versions = if is_move { Versions::default() } else { Versions::of(self.ensemble) };
        let own = OwnDeploy::of(self.project, self.ensemble, &versions, &state.members, origin);
        let descent = match state.deployed.record() {
            _ if is_move => Descent::Unknown(Doubt::Move),
            Some(record) => Descent::of(self.project, self.ensemble, record, &versions, own),
            None => Descent::Unknown(versions.gap().map_or(Doubt::NoRecord, Doubt::Git)),
        };
        let reason = match descent {
            Descent::Yes => return None,
            Descent::No(commit) => Reason::Lacks(commit),
            Descent::Unknown(doubt) => Reason::Doubt(doubt),
        };

        // The member lists alone refuse a file that is not known to have had the current members, if it equals an earlier list or its
        // whole history lacks a member that it removes. This protects ensembles without a record, and files outside git.
        let is_complete = versions.gap().is_none();
        let has_had_members = own == OwnDeploy::CurrentMembers
            || versions.any(|content| content.members().is_same_but_for_clients(&state.members));
        let never_had: Vec<Sid> = removed
            .into_iter()
            .filter(|sid| is_complete && !has_had_members && !state.has_had(&versions, *sid))
            .collect();
        let is_earlier_list = !aspects.is_empty()
            && state.history.has_had(origin)
            && !loses_only(&state.members, &self.ensemble.members(), gone);
        let has_older_members = !never_had.is_empty() || (is_earlier_list && !has_had_members);

        // Without a recorded change, only what the file never had can be another operator's.
        unprotected.retain(|name| !versions.any(|content| content.protections.contains(name)));
        let originals = never_had.into_iter().filter(|sid| state.is_original(*sid));
        let mut lacking: Vec<String> = originals.map(|sid| name_of(sid, views)).collect();
        lacking.extend((!unprotected.is_empty()).then(|| titles(&unprotected)));

        let is_no_descendant = matches!(reason, Reason::Lacks(_));
        (!changes.is_empty() || !lacking.is_empty()).then_some(Outdated {
            changes,
            lacking,
            reason,
            is_certain: is_no_descendant || (has_older_members && is_complete),
            is_refused: is_no_descendant || has_older_members,
            has_other_members: !aspects.is_empty(),
        })
    }

    /// The reason why `deploy` would refuse this inventory as older. Git is not asked if its answer could only lead to a warning.
    pub(crate) fn refused_as_older(self, views: &[NodeView]) -> Option<Outdated> {
        let (state, members) = (DeployedState::of(&self.ensemble.name, views)?, self.ensemble.members());
        let has_commit = state.deployed.record().is_some_and(|record| record.commit.is_some());
        if !has_commit && state.history.current()?.is(&members) {
            return None;
        }
        self.outdated(views, &members, &BTreeSet::new()).filter(|older| older.is_refused)
    }

    /// The aspects of the members in which the file differs from the deployed list, and which neither the command's own edit nor a loss
    /// of servers explains.
    fn unexplained_aspects(
        self,
        state: &DeployedState,
        origin: &MemberList,
        gone: &BTreeSet<Sid>,
    ) -> BTreeSet<Aspect> {
        let wanted = as_recorded(&self.ensemble.members());
        let mut aspects = Aspect::differing(&state.members, origin);
        if aspects.is_empty() {
            return aspects;
        }
        let noted =
            self.project.file(EDIT_RECORD, self.ensemble).and_then(|file| fs::read_to_string(file).ok());
        if noted.is_some() && noted == state.history.current().map(|current| edit(current, origin)) {
            return BTreeSet::new();
        }
        let is_loss = loses_only(&state.members, &wanted, gone);
        aspects.retain(|aspect| match aspect {
            _ if aspect.is_equal_in(&state.members, &wanted) => false,
            Aspect::Place(sid) => !gone.contains(sid),
            Aspect::Role(_) | Aspect::Groups => !is_loss,
        });
        aspects
    }

    /// Records in the project that a command gives the inventory this ensemble's member list. If the command ends before a host has
    /// recorded that list, a later one must not take the inventory for an older one.
    pub(crate) fn note_edit(self, views: &[NodeView]) -> io::Result<()> {
        let (history, wanted) =
            (MemberHistory::of(&self.ensemble.name, views), as_recorded(&self.ensemble.members()));
        history
            .current()
            .map_or(Ok(()), |current| self.project.write(EDIT_RECORD, self.ensemble, &edit(current, &wanted)))
    }

    /// Records in the project that this checkout has deployed the content which these facts show. If that fails, a later undoing gets a
    /// warning.
    pub(crate) fn note_content(self, views: &[NodeView]) {
        let state = DeployedState::of(&self.ensemble.name, views);
        let record = state.as_ref().and_then(|state| state.deployed.record());
        if let Some(record) = record.filter(|record| record.content.is(&Content::of(self.ensemble))) {
            let _ = descent::note_deploy(self.project, self.ensemble, record);
        }
    }
}

/// The list as it is spelled after it was read from a record.
fn as_recorded(list: &MemberList) -> MemberList {
    MemberList::from_dynamic_text("members", &list.to_dynamic_text()).unwrap_or_else(|_| list.clone())
}

fn name_of(sid: Sid, views: &[NodeView]) -> String {
    let view = views.iter().find(|view| view.node.sid == sid);
    view.map_or_else(|| format!("server {sid}"), |view| view.node.name.clone())
}

/// Whether `wanted` keeps every current member as it is, except for some that are `gone`.
fn loses_only(current: &MemberList, wanted: &MemberList, gone: &BTreeSet<Sid>) -> bool {
    let is_gone = |member: &Member| gone.contains(&member.sid);
    // Observers get votes when the voters are lost.
    let stays =
        |member: &Member| wanted.get(member.sid).is_some_and(|same| same.addresses == member.addresses);
    current.members.iter().any(is_gone)
        && current.members.iter().all(|member| is_gone(member) || stays(member))
}

/// The note of an edit. It stops matching as soon as another list is deployed.
fn edit(current: &DeployedList, wanted: &MemberList) -> String {
    format!("after list {} of {}\n{}\n", current.number, current.at, wanted.to_dynamic_text())
}
