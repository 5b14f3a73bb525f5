//! Refuses an inventory whose member list the ensemble has had before. Deploying it would undo what others changed since.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::Job;
use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::member_history::{DeployedList, MemberHistory};
use crate::inventory::{Ensemble, create_state_dir, state_dir};
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;

/// The finding if the job's ensemble stems from an older inventory. `origin` is the member list of the inventory that the
/// command started from: a command may return to an earlier list on purpose, as `promote` does after `add-observer`. `gone`
/// are the members that the operator has declared lost.
pub(crate) fn finding(
    job: &Job<'_>,
    views: &[NodeView],
    origin: &MemberList,
    gone: &BTreeSet<Sid>,
) -> Option<Finding> {
    let (history, wanted) = (MemberHistory::of(&job.ensemble.name, views), job.ensemble.members());
    let (current, since) = (history.current()?, history.since(origin));
    let is_resumed = || is_noted(&job.context.directory, &job.ensemble, &edit(current, origin));
    if since.is_empty() || current.is(&wanted) || loses_only(current, &wanted, gone) || is_resumed() {
        return None;
    }
    let line = |list: &DeployedList| format!("\n  {}, {}: {}", list.at, list.by, list.change);
    let what = format!(
        "this inventory is older than the ensemble. The members have changed since it was \
         written:{}\nA deploy would undo those changes",
        since.iter().map(line).collect::<String>()
    );
    let fix = "get the current inventory; to return to these members on purpose, pass --allow-older";
    Some(Finding::error(what, fix))
}

/// For `status`, whose remarks would otherwise advise a deploy: a line that says so if the inventory is older.
pub(crate) fn remark(directory: &Path, ensemble: &Ensemble, views: &[NodeView]) -> Option<String> {
    Some(format!(
        "{}; get the current inventory, and do not deploy this one",
        cause(directory, ensemble, views)?
    ))
}

/// Says that the inventory is older, and what was changed last, if it is.
pub(crate) fn cause(directory: &Path, ensemble: &Ensemble, views: &[NodeView]) -> Option<String> {
    let (history, members) = (MemberHistory::of(&ensemble.name, views), ensemble.members());
    let last @ DeployedList { at, by, change, .. } = history.since(&members).last()?;
    let is_edited = is_noted(directory, ensemble, &edit(last, &members));
    (!is_edited).then(|| format!("this inventory is older than the ensemble ({at}, {by}: {change})"))
}

/// Whether `wanted` keeps every current member as it is, except for some that are `gone`.
fn loses_only(current: &DeployedList, wanted: &MemberList, gone: &BTreeSet<Sid>) -> bool {
    let Some(current) = current.members() else { return false };
    let is_gone = |member: &Member| gone.contains(&member.sid);
    // Observers get votes when the voters are lost.
    let stays =
        |member: &Member| wanted.get(member.sid).is_some_and(|same| same.addresses == member.addresses);
    current.members.iter().any(is_gone)
        && current.members.iter().all(|member| is_gone(member) || stays(member))
}

/// Records in the project that a command gives the inventory the job's member list. If the command ends before a host has
/// recorded that list, a later one must not take the inventory for an older one.
pub(crate) fn note_edit(job: &Job<'_>, views: &[NodeView]) -> io::Result<()> {
    let (history, wanted) = (MemberHistory::of(&job.ensemble.name, views), job.ensemble.members());
    let Some(current) = history.current().filter(|_| !history.since(&wanted).is_empty()) else {
        return Ok(());
    };
    create_state_dir(&job.context.directory)?;
    crate::base::durable::rewrite(&edit_file(&job.context.directory, &job.ensemble), edit(current, &wanted))
}

fn is_noted(directory: &Path, ensemble: &Ensemble, edit: &str) -> bool {
    fs::read_to_string(edit_file(directory, ensemble)).is_ok_and(|text| text == edit)
}

fn edit_file(directory: &Path, ensemble: &Ensemble) -> PathBuf {
    state_dir(directory).join(format!("edit-of-{}", ensemble.name))
}

/// The note of an edit. It stops matching as soon as another list is deployed.
fn edit(current: &DeployedList, wanted: &MemberList) -> String {
    format!("after list {} of {}\n{}\n", current.number, current.at, wanted.to_dynamic_text())
}
