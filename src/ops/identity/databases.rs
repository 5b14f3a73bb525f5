//! Which nodes have a database that can vote, and what the operator can do when too few have one.

use super::survivors::has_database;
use super::{DeployRequest, gone_flags};
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::agent::Storage;
use crate::hosts::facts::{Lack, NodeView, Service};
use crate::inventory::Engine;
use zkctl_proto::config::MemberList;
use zkctl_proto::format::files::UNTRUSTED;
use zkctl_proto::ids::Sid;

/// A server cannot tell these causes apart.
pub(crate) const INCOMPLETE_CAUSES: &str = "A database is incomplete if its files are corrupt or were deleted, or if an older copy was written over them";

/// Whether the node's server would refuse to start, because its logs are there without their snapshots.
pub(crate) fn has_stray_logs(view: &NodeView) -> bool {
    !view.is_running() && view.storage().is_some_and(|storage| !storage.belongs_together())
}

pub(crate) fn stray_logs(view: &NodeView, set_aside: Advice) -> Option<Finding> {
    let lack = Lack::of(view).filter(|_| has_stray_logs(view))?;
    let fix = advice!(
        "mount the disk; if it is permanently lost, {}, so that the server \
         receives the database from the leader",
        set_aside
    );
    Some(Finding::error(lack.describe(view), fix).on(&view.node.name))
}

/// Whether the voters with a complete database, among those for which `counts` holds, are a quorum. A node that could not be
/// asked may have one. Copies count if every voter shows them a database, a copy or an empty disk.
pub(crate) fn can_elect(list: &MemberList, views: &[NodeView], counts: impl Fn(Sid) -> bool) -> bool {
    let lack = |sid| views.iter().filter(|view| view.node.sid == sid).find_map(Lack::of);
    let is_shown = |sid| {
        counts(sid) && matches!(lack(sid), None | Some(Lack::Copy | Lack::NeverHadOne | Lack::DataDirectory))
    };
    let copies_vote = list.voters().all(|voter| is_shown(voter.sid));
    list.is_quorum(|sid| counts(sid) && lack(sid).is_none_or(|lack| lack == Lack::Copy && copies_vote))
}

/// Whether the reachable voters beside this half restored node can elect a leader, from which it takes the database.
pub(crate) fn can_rejoin(view: &NodeView, list: &MemberList, views: &[NodeView]) -> bool {
    let is_reachable = |sid| views.iter().any(|view| view.node.sid == sid && view.is_deployed());
    view.is_half_restored() && !view.is_running() && can_elect(list, views, is_reachable)
}

/// The finding if no server serves, and the voters of `list` can elect no leader because too many have lost their databases.
pub(crate) fn shortage(list: &MemberList, views: &[NodeView], request: &DeployRequest) -> Option<Finding> {
    let serves = views.iter().any(|view| matches!(view.service(), Service::As(_)));
    let is_new = views
        .iter()
        .all(|view| view.facts.is_err() || Lack::of(view) == Some(Lack::NeverHadOne) || is_unused(view));
    if serves || is_new || can_elect(list, views, |sid| !request.gone.contains(&sid)) {
        return None;
    }
    let voters = || views.iter().filter(|view| list.get(view.node.sid).is_some_and(|member| member.votes()));
    let lacking: Vec<(&NodeView, Lack)> = voters().filter_map(|view| Some((view, Lack::of(view)?))).collect();
    if lacking.is_empty() {
        return None;
    }
    let line = |(view, lack): &(&NodeView, Lack)| format!("\n  {}: {}", view.place(), lack.describe(view));
    let lines: String = lacking.iter().map(line).collect();
    let (what, mount) = if lacking.iter().any(|(_, lack)| *lack == Lack::HalfRestored) {
        let again = zkctl!("restore"; "FILE");
        let fix = advice!(
            "run the same `{}` again to complete the restore. Go on as follows only if that is refused",
            again
        );
        ("no leader can be elected: a restore was interrupted".to_owned(), fix)
    } else {
        let what =
            format!("no leader can be elected, because too few voters have a complete database:{lines}\n");
        (what, advice!("If disks are not mounted, mount them and run `{}`", zkctl!("restart")))
    };
    let survivors = views.iter().filter(|view| has_database(view));
    let are_all_old = survivors.clone().all(|view| !view.in_inventory && view.is_deployed());
    let survivors = survivors.map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(", ");
    if survivors.is_empty() {
        return Some(Finding::error(what, advice!("{}. {}", mount, without_survivors(views, request))));
    }
    let is_lost = |sid: &Sid| {
        !views.iter().any(|view| view.node.sid == *sid && view.facts.is_ok() && Lack::of(view).is_none())
    };
    let lost = list.voters().map(|voter| voter.sid).filter(is_lost);
    let (command, then) = match request.deploy_of_old_nodes() {
        Some(deploy) if are_all_old => (deploy, "; then run the move again"),
        _ => (request.command(), ""),
    };
    let deploy = command.args(gone_flags(lost));
    let is_any_incomplete = lacking.iter().any(|(_, lack)| *lack == Lack::Incomplete);
    let causes = if is_any_incomplete { format!(". {INCOMPLETE_CAUSES}") } else { String::new() };
    let fix = advice!(
        "{}. If those databases are permanently lost, `{}` continues with the database of {survivors}{then}. \
         Writes that existed only in the lost databases are not recovered{causes}",
        mount,
        deploy
    );
    Some(Finding::error(what, fix))
}

/// The finding if no leader can be elected until stopped voters have shown their databases to the copies.
pub(crate) fn waiting_copies(list: &MemberList, views: &[NodeView]) -> Option<Finding> {
    let is_stopped = |view: &&NodeView| {
        view.facts.is_ok()
            && !view.is_running()
            && list.get(view.node.sid).is_some_and(|member| member.votes())
    };
    let stopped: Vec<&NodeView> = views.iter().filter(is_stopped).collect();
    let has_copy = views.iter().any(|view| view.is_running() && Lack::of(view) == Some(Lack::Copy));
    let may_run = |sid| stopped.iter().all(|view| view.node.sid != sid);
    if !has_copy || stopped.is_empty() || can_elect(list, views, may_run) {
        return None;
    }
    let names: Vec<&str> = stopped.iter().map(|view| view.node.name.as_str()).collect();
    let what = format!("no leader can be elected: databases that are copies wait for {}", names.join(", "));
    let fix = advice!(
        "run `{}`; `{}` shows how to accept the loss of later writes instead",
        zkctl!("start").args(names),
        zkctl!("status")
    );
    Some(Finding::error(what, fix))
}

/// What to do if no reachable node has a complete database, and no disk comes back.
pub(crate) fn without_survivors(views: &[NodeView], request: &DeployRequest) -> Advice {
    let names = |is_wanted: fn(&&NodeView) -> bool, separator| {
        views.iter().filter(is_wanted).map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(separator)
    };
    let away = names(|view| view.facts.is_err(), ", ");
    if !away.is_empty() {
        return format!("Otherwise bring back {away}, which may have the last remaining database").into();
    }
    if request.move_inventories.is_some() {
        return "If the data is permanently lost, there is nothing to move: destroy the nodes of both inventories, deploy the new \
                one, and restore a backup".into();
    }
    let lacking =
        names(|view| view.in_inventory && Lack::of(view).is_some_and(|lack| lack != Lack::NeverHadOne), ",");
    let unlisted = names(|view| !view.in_inventory && Lack::of(view).is_some(), ", ");
    if lacking.is_empty() && !unlisted.is_empty() {
        return format!(
            "If the data is permanently lost, keep {unlisted} in the inventory until a new ensemble serves"
        )
        .into();
    }
    advice!(
        "If the data is permanently lost, `{}` renames the remaining files and creates an empty \
         ensemble, into which you can restore a backup. {}",
        request.command().args(["--set-aside", &lacking]),
        with_incomplete_databases(views)
    )
}

/// How to go on with what the nodes still have.
fn with_incomplete_databases(views: &[NodeView]) -> Advice {
    const DETAILS: &str = "see docs/operating/disaster-recovery.md";
    let is_marked = |view: &&NodeView| matches!(Lack::of(view), Some(Lack::Incomplete | Lack::Copy));
    let mark =
        |view: &NodeView| format!("{}/version-2/{UNTRUSTED} on {}", view.node.paths.data, view.node.name);
    let marks = views.iter().filter(is_marked).map(mark).collect::<Vec<_>>().join(", ");
    if marks.is_empty() {
        return format!("To continue with the incomplete databases instead, {DETAILS}").into();
    }
    format!(
        "{INCOMPLETE_CAUSES}. To continue with the writes that are left, and lose the others, remove {marks}, and restart the \
         servers; {DETAILS}"
    )
    .into()
}

/// Whether the node has the empty database with which an ensemble begins.
fn is_unused(view: &NodeView) -> bool {
    Lack::of(view).is_none() && !view.has_data()
}

/// What `status` says about a node's database.
pub(crate) fn remark(view: &NodeView) -> Option<Finding> {
    let Storage { data, txlog, .. } = view.storage()?;
    if view.is_running() && data.awaits_log && txlog.database.is_some() {
        let fix = advice!("`{}` makes the server use those logs", zkctl!("restart", view.node.name));
        return Some(Finding::warning(
            "it has started without its txn logs, which are now available again",
            fix,
        ));
    }
    if !matches!(view.service(), Service::As(_)) {
        let lack = Lack::of(view).filter(|lack| lack.is_loss())?;
        return view.is_deployed().then(|| Finding::warning(lack.describe(view), ""));
    }
    // The directories were looked at before the server was asked. Its lock files are there from its start.
    let process =
        view.process().filter(|process| process.engine == Engine::Zkctl && process.up_ms > SURVEY_MS)?;
    let (config, paths) = (view.configuration()?, &view.node.paths);
    let is_as_configured = config.data_dir == paths.data && config.data_log_dir == paths.txlog;
    let gone = [(&paths.data, data), (&paths.txlog, txlog)]
        .into_iter()
        .find(|(_, directory)| !directory.has_files)?
        .0;
    let what = format!("its files in {gone} are missing, and process {} is serving from memory", process.pid);
    let fix = advice!(
        "mount the disk again, or restart the server while other servers with intact files are serving. \
         If no server has its files, first save the znodes with `{}`",
        zkctl!("data", "export", "/", "--to", "FILE")
    );
    is_as_configured.then(|| Finding::warning(what, fix))
}

/// The finding if a leader's database has replaced one with which it had nothing in common. Either may be the wrong one.
pub(crate) fn replaced(view: &NodeView) -> Option<Finding> {
    let what = format!(
        "its database had nothing in common with the leader's and was replaced; the old database is kept as {}/version-2/zkctl.replaced.*",
        view.node.paths.data
    );
    let fix = "delete those files if the ensemble serves the right data; otherwise see docs/operating/disaster-recovery.md";
    view.storage()?.data.has_replaced_files.then(|| Finding::warning(what, fix))
}

/// Longest time between the first and the last fact of one survey on a host that is not overloaded, in milliseconds.
const SURVEY_MS: u64 = 2000;
