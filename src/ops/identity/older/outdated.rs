//! Tells the operator that an inventory is, or may be, older than the ensemble: what it lacks, why, and how to go on.

use super::descent::Doubt;
use super::undone::Change;
use crate::base::claim::Claim;
use crate::base::finding::Finding;
use crate::base::git::{Gap, VERSIONS_MAX};
use crate::hosts::facts::content_record::Commit;
use zkctl_proto::time::rfc3339;

const GET_CURRENT: &str = "get the current inventory";

/// Why an inventory is not known to descend from the deployed one.
pub(super) enum Reason {
    /// Its history lacks the version that was deployed from this commit.
    Lacks(Commit),
    Doubt(Doubt),
}

/// An inventory that is, or may be, older than the ensemble.
pub(crate) struct Outdated {
    /// The recorded changes that it undoes, oldest first.
    pub(super) changes: Vec<Change>,
    /// The members and protections that it lacks, and whose origin the hosts have not recorded.
    pub(super) lacking: Vec<String>,
    pub(super) reason: Reason,
    /// Whether the file's whole history shows that it is older.
    pub(super) is_certain: bool,
    pub(crate) is_refused: bool,
    /// False if only TLS and authentication differ.
    pub(crate) has_other_members: bool,
}

impl Outdated {
    fn statement(&self) -> &'static str {
        match self.is_certain {
            true => Claim::OlderInventory.worded("this inventory is older than the ensemble"),
            false => "this inventory may be older than the ensemble",
        }
    }

    /// The statement, with the last change.
    pub(crate) fn cause(&self) -> String {
        match self.changes.last() {
            Some(last) => format!("{} ({last})", self.statement()),
            None => format!("{} (it lacks {})", self.statement(), self.lacking.join(", ")),
        }
    }

    /// The line of `status` about an inventory that `deploy` would refuse.
    pub(crate) fn for_status(&self) -> String {
        match self.remedy() {
            GET_CURRENT => format!("{}; {GET_CURRENT}, and do not deploy this one", self.cause()),
            remedy => format!("{}; to find out, {remedy}", self.cause()),
        }
    }

    /// What the operator does to get an inventory that is known to be current.
    pub(crate) fn remedy(&self) -> &'static str {
        let Reason::Doubt(Doubt::Git(gap)) = self.reason else { return GET_CURRENT };
        match gap {
            Gap::Shallow => {
                "fetch the whole history with `git fetch --unshallow`, or with `fetch-depth: 0` in a CI job"
            }
            Gap::MissingObjects => {
                "fetch the file's old versions with `git log -p --follow FILE`, or clone without `--filter`"
            }
            Gap::NotInstalled => "install git",
            Gap::OtherOwner => {
                "run zkctl in a checkout of your own, or list this one in git's `safe.directory`"
            }
            Gap::GitFailed => "run `git log FILE` to see why git fails, and correct that",
            Gap::NoRepository | Gap::NeverCommitted | Gap::TooLong => GET_CURRENT,
        }
    }

    pub(crate) fn finding(&self) -> Finding {
        let changes = self.changes.iter().map(|change| format!("\n  {change}"));
        let lacking =
            self.lacking.iter().map(|what| format!("\n  time and operator not recorded: added {what}"));
        let lines: String = lacking.chain(changes).collect();
        let what = format!(
            "{}. A deploy would undo these changes:{lines}\n{}",
            self.statement(),
            self.explanation()
        );
        if self.is_refused {
            Finding::error(
                what,
                format!("{}; to undo the changes on purpose, pass --allow-older", self.remedy()),
            )
        } else {
            Finding::warning(what, format!("unless you mean to undo the changes, {}", self.remedy()))
        }
    }

    fn explanation(&self) -> String {
        let doubt = match &self.reason {
            Reason::Doubt(doubt) => doubt,
            Reason::Lacks(Commit { id, date, has_content, .. }) => {
                let (id, date) = (id.get(..10).unwrap_or(id), rfc3339(*date));
                let edit = if *has_content { "" } else { "an edit of " };
                return format!(
                    "The file's history lacks the deployed version, which is {edit}commit {id} of {date}"
                );
            }
        };
        if self.is_certain {
            return "No commit of the file has the deployed members".into();
        }
        let why = match doubt {
            Doubt::Git(Gap::NoRepository) => "it is not in a git repository".into(),
            Doubt::Git(Gap::NotInstalled) => "git is not installed".into(),
            Doubt::Git(Gap::OtherOwner) => "its git repository belongs to another user".into(),
            Doubt::Git(Gap::NeverCommitted) => "git has no readable version of it for this cluster".into(),
            Doubt::Git(Gap::Shallow) => "this clone is shallow".into(),
            Doubt::Git(Gap::MissingObjects) => "this clone lacks old versions of the file".into(),
            Doubt::Git(Gap::TooLong) => format!("only its last {VERSIONS_MAX} commits are read"),
            Doubt::Git(Gap::GitFailed) => "git has failed".into(),
            Doubt::NoRecord => {
                "the hosts have no record of the commit from which the running ensemble was deployed".into()
            }
            Doubt::Uncommitted => "the deployed version is not known to have been committed".into(),
            Doubt::EditOfCommand => {
                "a command's edit of the file was deployed, and no commit has that edit".into()
            }
            Doubt::Move => "a move does not read the history of its inventories".into(),
        };
        format!("zkctl cannot tell whether the file descends from the deployed one, because {why}")
    }
}
