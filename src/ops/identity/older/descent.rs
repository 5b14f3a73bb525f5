//! Answers one question: does this inventory descend from the one that was deployed?
//!
//! The history includes the file's earlier names, but no version of another cluster. A shallow clone cannot see which commit
//! brought the content. After its deploy, every version counts that is newer than the commit of the previous record.

use std::{fs, io};

use super::versions::Versions;
use crate::base::git::{self, Gap};
use crate::hosts::facts::content_record::{Commit, ContentRecord};
use crate::identity::Project;
use crate::inventory::Ensemble;
use zkctl_proto::config::{Member, MemberList};

/// `.zkctl/content-of-NAME`: the hosts' record after the last deploy from this project, and the branch of that deploy.
const PROJECT_RECORD: &str = "content";

pub(super) enum Descent {
    Yes,
    /// Holds the commit of the deployed inventory.
    No(Commit),
    Unknown(Doubt),
}

/// Why it is unknown whether an inventory descends from the deployed one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Doubt {
    Git(Gap),
    /// The hosts have no record, or the live ensemble contradicts it.
    NoRecord,
    /// The deployed content was in no commit, as far as the deploy could tell.
    Uncommitted,
    /// A command of this checkout wrote the deployed members into the file. Git may have discarded that edit.
    EditOfCommand,
    /// The file describes the new nodes of a move, so its history says nothing about the old nodes.
    Move,
}

/// What the project knows of its last deploy of this inventory.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OwnDeploy {
    /// It had other members than the ensemble has, or its commit is not in the file's history, or there was none.
    Other,
    /// The file has had the current members only through a command's edit, which the operator may never have seen.
    EditOfCommand,
    CurrentMembers,
}

impl OwnDeploy {
    /// `origin` are the file's members now.
    pub(super) fn of(
        project: &Project,
        ensemble: &Ensemble,
        versions: &Versions,
        current: &MemberList,
        origin: &MemberList,
    ) -> OwnDeploy {
        let Some(last) = project.last_deploy(ensemble) else { return OwnDeploy::Other };
        let members = MemberList::from_dynamic_text("members", &last.members);
        // `.zkctl` stays as it is when the operator checks out another commit.
        let is_in_history = last.committed.as_ref().is_none_or(|checksum| versions.has_text(checksum));
        if !is_in_history || !members.is_ok_and(|members| members.is_same_but_for_clients(current)) {
            return OwnDeploy::Other;
        }
        let is_kept = |member: &Member| {
            current
                .get(member.sid)
                .is_some_and(|now| now.votes() == member.votes() && now.address() == member.address())
        };
        let lacks_only_observers = origin.members.iter().all(is_kept)
            && current.voters().all(|voter| origin.get(voter.sid).is_some());
        if last.is_edited_by_command && !lacks_only_observers {
            OwnDeploy::EditOfCommand
        } else {
            OwnDeploy::CurrentMembers
        }
    }
}

impl Descent {
    pub(super) fn of(
        project: &Project,
        ensemble: &Ensemble,
        record: &ContentRecord,
        versions: &Versions,
        own: OwnDeploy,
    ) -> Descent {
        let with_content = versions.of_cluster.iter().filter(|version| version.content.is(&record.content));
        let newest = with_content.map(|version| version.date).max();
        if record.commit.as_ref().zip(newest).is_some_and(|(commit, date)| date >= commit.not_before) {
            return Descent::Yes;
        }

        // An amended commit is newer than the one that it replaces. After a reset to an older commit, the branch is another one.
        let is_newer = |commit: &Commit| versions.of_cluster.first().is_some_and(|it| it.date > commit.date);
        let has_moved_on =
            project.last_deploy(ensemble).is_some() && record.commit.as_ref().is_some_and(is_newer);
        let noted = project.file(PROJECT_RECORD, ensemble).and_then(|file| fs::read_to_string(file).ok());
        if noted.is_some_and(|noted| noted == note(ensemble, record)) {
            match own {
                OwnDeploy::EditOfCommand => return Descent::Unknown(Doubt::EditOfCommand),
                OwnDeploy::CurrentMembers => return Descent::Yes,
                OwnDeploy::Other if has_moved_on => return Descent::Yes,
                OwnDeploy::Other => {}
            }
        }

        match (versions.gap(), &record.commit) {
            (Some(gap), _) => Descent::Unknown(Doubt::Git(gap)),
            (None, Some(commit)) if commit.has_content || newest.is_some() => Descent::No(commit.clone()),
            (None, _) => Descent::Unknown(Doubt::Uncommitted),
        }
    }
}

/// Records in the project that this checkout has deployed the recorded content, on the branch that it has now.
pub(super) fn note_deploy(project: &Project, ensemble: &Ensemble, record: &ContentRecord) -> io::Result<()> {
    project.write(PROJECT_RECORD, ensemble, &note(ensemble, record))
}

/// The numbers begin again after an earlier release has dropped the record, so the note has the protections too.
fn note(ensemble: &Ensemble, record: &ContentRecord) -> String {
    let protections = Vec::from_iter(record.content.protections.iter().map(String::as_str)).join(" ");
    let branch = git::branch(&ensemble.file).unwrap_or_default();
    format!(
        "content {} with list {}\nprotections {protections}\nbranch {branch}\n",
        record.number, record.list
    )
}
