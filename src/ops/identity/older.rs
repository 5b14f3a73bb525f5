//! Recognises an inventory that lacks changes which were deployed since it was written. Deploying it would undo them.
//!
//! The hosts record each member list that was deployed. If the file's history has the current list, any difference from that list is
//! an edit. If it has only an earlier list, the file is older. That history is git's, or the project's record of its last deploy.

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use super::Inquiry;
use super::records::{DeployedList, MemberHistory};
use crate::base::finding::{Finding, Severity};
use crate::base::git::{self, Versions};
use crate::hosts::agent::sha256;
use crate::hosts::facts::NodeView;
use crate::inventory;
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;

const EDIT_RECORD: &str = "edit";

/// An inventory that is, or may be, older than the ensemble.
pub(crate) struct Outdated {
    /// The lists that were deployed since, oldest first.
    changes: Vec<DeployedList>,
    /// Whether the file's whole history was read.
    is_certain: bool,
    /// False if nothing shows from which list the file stems, and it only lacks members that were added later.
    pub(crate) is_refused: bool,
}

impl Outdated {
    fn statement(&self) -> String {
        format!("this inventory {} older than the ensemble", if self.is_certain { "is" } else { "may be" })
    }

    /// The statement, with the last change.
    pub(crate) fn cause(&self) -> String {
        let last =
            self.changes.last().map(|DeployedList { at, by, change, .. }| format!(" ({at}, {by}: {change})"));
        self.statement() + &last.unwrap_or_default()
    }

    pub(crate) fn finding(&self) -> Finding {
        let line = |list: &DeployedList| format!("\n  {}, {}: {}", list.at, list.by, list.change);
        let lines: String = self.changes.iter().map(line).collect();
        let what = format!(
            "{}. It lacks these changes of the members:{lines}\nA deploy would undo those changes",
            self.statement()
        );
        match self.is_refused {
            true => Finding::error(
                what,
                "get the current inventory; to return to these members on purpose, pass --allow-older",
            ),
            false => {
                Finding::new(Severity::Warning, what, "unless that is intended, get the current inventory")
            }
        }
    }
}

impl Inquiry<'_> {
    /// `origin` is the member list of the inventory that the command started from: a command may return to an earlier list on
    /// purpose, as `promote` does after `add-observer`. `gone` are the members that the operator has declared lost.
    pub(crate) fn outdated(
        self,
        views: &[NodeView],
        origin: &MemberList,
        gone: &BTreeSet<Sid>,
    ) -> Option<Outdated> {
        let (history, wanted) = (MemberHistory::of(&self.ensemble.name, views), self.ensemble.members());
        let current = history.current().filter(|current| !current.is(&wanted) && !current.is(origin))?;
        let members = current.members()?;
        let is_resumed =
            self.project.file(EDIT_RECORD, self.ensemble).and_then(|file| fs::read_to_string(file).ok());
        if loses_only(&members, &wanted, gone) || is_resumed == Some(edit(current, origin)) {
            return None;
        }
        let is_removed =
            |sid: &Sid| origin.get(*sid).is_none() && wanted.get(*sid).is_none() && !gone.contains(sid);
        let removed: Vec<Sid> = members.members.iter().map(|member| member.sid).filter(is_removed).collect();
        let lacks_one = |list: &DeployedList| {
            list.members().is_some_and(|list| removed.iter().any(|sid| list.get(*sid).is_none()))
        };
        let (since_origin, since_added) = (history.since(origin), history.after_last(lacks_one));
        if since_origin.is_empty() && removed.is_empty() {
            return None;
        }
        // The file of a `move` describes the new nodes, so its history says nothing about `origin`.
        let versions = if self.ensemble.leaving.is_empty() {
            git::versions(&self.ensemble.file)
        } else {
            Versions::default()
        };
        let lists = self.lists_of_file(&versions, &members, origin);
        let is_in_file = |deployed: &DeployedList| lists.iter().any(|list| deployed.is(list));
        if is_in_file(current) {
            // The same members may have been added again on another branch.
            let has_it: Vec<bool> = lists.iter().map(|list| current.is(list)).collect();
            let times_in_file = has_it.chunk_by(PartialEq::eq).filter(|run| run[0]).count();
            let is_missed = !removed.is_empty()
                && !versions.texts.is_empty()
                && history.times_deployed(&members) > times_in_file;
            return is_missed.then(|| Outdated {
                changes: vec![current.clone()],
                is_certain: false,
                is_refused: false,
            });
        }
        let is_certain = versions.is_complete;
        if !since_origin.is_empty() {
            return Some(Outdated { changes: since_origin.to_vec(), is_certain, is_refused: true });
        }
        let never_had = |sid: &Sid| lists.iter().all(|list| list.get(*sid).is_none());
        let is_refused = is_certain && removed.iter().any(never_had);
        // The hosts' record may have begun with the current list.
        let changes =
            if since_added.is_empty() && is_refused { vec![current.clone()] } else { since_added.to_vec() };
        (removed.iter().any(never_had) && !changes.is_empty()).then_some(Outdated {
            changes,
            is_certain,
            is_refused,
        })
    }

    /// The member lists that the inventory's file is known to have had.
    fn lists_of_file(
        self,
        versions: &Versions,
        current: &MemberList,
        origin: &MemberList,
    ) -> Vec<MemberList> {
        let base = self.ensemble.file.parent().unwrap_or(Path::new("."));
        let parsed = versions.texts.iter().filter_map(|text| inventory::parse("", text, base).ok());
        let mut lists: Vec<MemberList> = parsed.map(|(ensemble, _)| ensemble.members()).collect();
        if let Some(last) = self.project.last_deploy(self.ensemble) {
            // `.zkctl` stays as it is when the operator checks out another branch.
            let is_committed =
                |sum: &String| versions.texts.iter().any(|text| sha256(text.as_bytes()) == *sum);
            let is_this_branch = last.committed.as_ref().is_none_or(is_committed);
            let is_kept = |member: &Member| {
                current
                    .get(member.sid)
                    .is_some_and(|now| now.votes() == member.votes() && now.address() == member.address())
            };
            let only_lacks_observers = origin.members.iter().all(is_kept)
                && current.voters().all(|voter| origin.get(voter.sid).is_some());
            if is_this_branch && (!last.is_edited_by_command || only_lacks_observers) {
                lists.extend(MemberList::from_dynamic_text("members", &last.members));
            }
        }
        lists
    }

    /// Records in the project that a command gives the inventory this ensemble's member list. If the command ends before a host has
    /// recorded that list, a later one must not take the inventory for an older one.
    pub(crate) fn note_edit(self, views: &[NodeView]) -> io::Result<()> {
        let (history, wanted) = (MemberHistory::of(&self.ensemble.name, views), self.ensemble.members());
        history
            .current()
            .map_or(Ok(()), |current| self.project.write(EDIT_RECORD, self.ensemble, &edit(current, &wanted)))
    }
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
