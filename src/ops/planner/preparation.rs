//! The steps that come before a deploy's own: setting databases aside, and adopting copied ones.

use std::collections::BTreeSet;

use super::databases::{self, can_rejoin, has_stray_logs};
use super::goal::Goal;
use super::ownership::{Conflict, OWN_PATHS, Obstacle, Ownership};
use super::{Action, Step};
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::agent::protocol::{Answer, NodeFacts};
use crate::hosts::agent::{Directory, Owner, Storage};
use crate::hosts::facts::{Lack, NodeView, Service, recovered_separately};

/// What the operator has decided about the databases that a deploy finds.
#[derive(Clone, Debug, Default)]
pub struct DatabaseChoices {
    /// `--set-aside`: the nodes that begin without the database in their directories, if they cannot use it. `None` for a
    /// command that has no such flag.
    pub set_aside: Option<BTreeSet<String>>,
    /// `--adopt`: the ensemble begins with the stopped databases of another one.
    pub adopt: bool,
    /// `--survivor`: the node whose database goes on after a loss of quorum.
    pub survivor: Option<String>,
}

impl DatabaseChoices {
    /// The flags, for advice that repeats the command.
    pub(super) fn flags(&self) -> Vec<String> {
        let set_aside =
            self.set_aside.iter().flatten().flat_map(|node| ["--set-aside".to_owned(), node.clone()]);
        set_aside.chain(self.adopt.then(|| "--adopt".to_owned())).collect()
    }
}

pub(crate) struct Preparation {
    pub(crate) steps: Vec<Step>,
    pub(crate) notes: Vec<String>,
    /// The facts as they will be after the steps.
    pub(crate) views: Vec<NodeView>,
}

pub(crate) fn prepare(goal: &Goal, choices: &DatabaseChoices, views: &[NodeView]) -> Preparation {
    let ownership = Ownership::new(&goal.ensemble.name, views);
    let adopts = choices.adopt && why_not_adoptable(&ownership, views).is_none();
    let mut preparation = Preparation { steps: Vec::new(), notes: Vec::new(), views: views.to_vec() };
    let (mut stopped, mut set_aside, mut adopted) = (Vec::new(), Vec::new(), Vec::new());
    // A copied zoo.cfg may name a port on which the original answers.
    let is_idle = |view: &NodeView| !view.is_running() || view.service() == Service::No;
    let may_stop = |view: &NodeView| is_idle(view) || ownership.is_given_up(view);
    for view in preparation.views.iter_mut().filter(|view| view.in_inventory && may_stop(view)) {
        let owner = Owner::new(&goal.ensemble.name, &goal.cluster_id, &view.node);
        let is_named = choices.set_aside.iter().flatten().any(|name| *name == view.node.name);
        let is_gone = goal.allowed.gone.contains(&view.node.sid);
        let obstacle = ownership.conflict(view).map(|conflict| conflict.obstacle);
        let is_set_aside = match obstacle {
            Some(obstacle) => matches!(obstacle, Obstacle::ForeignDatabase | Obstacle::GivenUp) && is_named,
            None if is_named && Lack::of(view).is_some_and(Lack::is_loss) => true,
            None => (is_gone && has_stray_logs(view)) || can_rejoin(view, &goal.ensemble.members(), views),
        };
        if is_set_aside && obstacle == Some(Obstacle::GivenUp) {
            preparation.notes.push(format!(
                "{} was declared lost when the ensemble was recovered. If it has since accepted writes as part of a second \
                 ensemble, clients will no longer see those writes",
                view.place()
            ));
        }
        if is_set_aside {
            preparation.notes.push(note_on_setting_aside(view));
            stopped.extend(view.is_running().then(|| view.node.name.clone()));
            set_aside.push(view.node.name.clone());
            as_if_set_aside(view, owner);
            if ownership.is_given_up(view) {
                as_if_unconfigured(view);
            }
        } else if adopts && is_adoptable(obstacle) {
            preparation.notes.push(format!(
                "{} takes over the database in {}",
                view.place(),
                view.database_dirs()
            ));
            adopted.push(view.node.name.clone());
            as_if_adopted(view, owner);
        }
    }
    let steps = [
        Step::new(Action::Stop, stopped),
        Step::new(Action::SetAside, set_aside),
        Step::new(Action::Adopt, adopted),
    ];
    preparation.steps.extend(steps.into_iter().filter(|step| !step.nodes.is_empty()));
    preparation
}

pub(super) fn note_on_setting_aside(view: &NodeView) -> String {
    format!(
        "{} starts without a database; any old database in {} is kept there as version-2.set-aside-TIME",
        view.place(),
        view.database_dirs()
    )
}

fn is_adoptable(obstacle: Option<Obstacle>) -> bool {
    matches!(obstacle, Some(Obstacle::OtherCluster | Obstacle::ForeignDatabase))
}

/// A copied database would compete with the ensemble's own, or with a copy of a third ensemble, and the highest epoch would win.
fn why_not_adoptable(ownership: &Ownership<'_>, views: &[NodeView]) -> Option<&'static str> {
    let is_foreign =
        |view: &&NodeView| is_adoptable(ownership.conflict(view).map(|conflict| conflict.obstacle));
    let foreign = || views.iter().filter(is_foreign);
    let origin = |view: &NodeView| Some(view.storage()?.data.owner.as_ref()?.cluster_id.clone());
    let is_own = |view: &NodeView| view.is_deployed() && view.has_data() && !is_foreign(&view);
    if views.iter().any(|view| view.facts.is_err()) {
        Some("not all hosts can be asked")
    } else if views.iter().any(is_own) {
        Some("this cluster has a database of its own")
    } else if foreign().any(NodeView::is_running) {
        Some("servers run on them")
    } else if foreign().any(|view| has_stray_logs(view) || view.is_half_restored()) {
        Some("they are not complete")
    } else if foreign().filter(|view| view.has_data()).map(origin).collect::<BTreeSet<_>>().len() > 1 {
        Some("they are of different ensembles")
    } else {
        None
    }
}

/// The nodes whose directories are not the cluster's, each with what a deploy can do about it.
pub(super) fn conflicts(goal: &Goal, choices: &DatabaseChoices, views: &[NodeView]) -> Vec<Finding> {
    let ownership = Ownership::new(&goal.ensemble.name, views);
    let adoption = match why_not_adoptable(&ownership, views) {
        None => "; to start this cluster with that data, for example from copied disks or after a `destroy`, pass --adopt".to_owned(),
        Some(why) if choices.adopt => format!("; --adopt cannot be used for these databases, because {why}"),
        Some(_) => String::new(),
    };
    // The planner would start a node outside the inventory too, if its member list were the newest.
    let matters =
        |view: &&NodeView| view.in_inventory || (ownership.is_given_up(view) && Lack::of(view).is_none());
    let conflicts: Vec<(&NodeView, Conflict)> =
        views.iter().filter(matters).filter_map(|view| Some((view, ownership.conflict(view)?))).collect();
    let foreign = conflicts.iter().filter(|(_, conflict)| conflict.obstacle == Obstacle::ForeignDatabase);
    let foreign: Vec<&NodeView> = foreign.map(|(view, _)| *view).collect();
    let given_up: Vec<&NodeView> =
        views.iter().filter(|view| view.in_inventory && ownership.is_given_up(view)).collect();
    let is_mutual = recovered_separately(&goal.ensemble.name, views);
    let finding = |(view, conflict): &(&NodeView, Conflict)| {
        conflict.finding(match conflict.obstacle {
            Obstacle::OtherCluster => {
                format!("give the node another directory, or correct the inventory{adoption}").into()
            }
            Obstacle::SharedDirectory => OWN_PATHS.into(),
            Obstacle::GivenUp if is_mutual => {
                "two groups of nodes were recovered separately, and each may have writes that the other lacks. Decide which \
                 group's data to keep, and name only the nodes of the other group with --set-aside".into()
            }
            Obstacle::GivenUp if view.in_inventory => advice!(
                "that database may have writes that the recovered ensemble lacks. To rename it and let the node join as a \
                 new server, {}",
                again_with_set_aside(choices, &given_up)
            ),
            Obstacle::GivenUp => format!(
                "power its host off, and add --gone {}. To use the host again, list the node in the inventory",
                view.node.sid
            ).into(),
            Obstacle::ForeignDatabase => advice!(
                "if the wrong disk is mounted, mount the right one. If the directory belongs to another ensemble that is \
                 stopped, give this node a different directory in the inventory. To rename that database and start \
                 without it, {}{adoption}",
                with_set_aside(choices, &foreign)
            ),
        })
    };
    conflicts.iter().map(finding).collect()
}

/// The nodes whose servers would refuse to start.
pub(super) fn stray_logs(choices: &DatabaseChoices, views: &[NodeView]) -> Vec<Finding> {
    let nodes: Vec<&NodeView> =
        views.iter().filter(|view| view.in_inventory && has_stray_logs(view)).collect();
    nodes.iter().filter_map(|view| databases::stray_logs(view, with_set_aside(choices, &nodes))).collect()
}

/// The advice to set the databases of these nodes aside.
fn again_with_set_aside(choices: &DatabaseChoices, nodes: &[&NodeView]) -> Advice {
    let names = nodes.iter().map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(",");
    let deploy = zkctl!("deploy", "--set-aside", names);
    match choices.set_aside {
        Some(_) => deploy.worded(format!("run the command again with --set-aside {names}")),
        None => advice!("run `{}`", deploy),
    }
}

/// Like `again_with_set_aside`, but the servers that serve must be stopped first.
fn with_set_aside(choices: &DatabaseChoices, nodes: &[&NodeView]) -> Advice {
    let again = again_with_set_aside(choices, nodes);
    let running: Vec<&str> = nodes
        .iter()
        .filter(|view| view.service() != Service::No)
        .map(|view| view.node.name.as_str())
        .collect();
    if running.is_empty() { again } else { advice!("`{}`, then {}", zkctl!("stop").args(running), again) }
}

/// The facts of a node after `Action::SetAside`.
pub(super) fn as_if_set_aside(view: &mut NodeView, owner: Owner) {
    let empty = Directory { has_files: true, owner: Some(owner), ..Directory::default() };
    view.extra.storage = Some(Storage { data: empty.clone(), txlog: empty, ..Storage::default() });
    if let Ok(facts) = &mut view.facts {
        (facts.has_data, facts.process, facts.answer) = (false, None, Answer::Refused);
        facts.my_id = facts.my_id.as_ref().map(|_| view.node.sid.to_string());
    }
}

fn as_if_adopted(view: &mut NodeView, owner: Owner) {
    if let Some(Storage { data, txlog, .. }) = &mut view.extra.storage {
        data.owner = Some(owner.clone());
        txlog.owner = Some(owner);
    }
    as_if_unconfigured(view);
}

fn as_if_unconfigured(view: &mut NodeView) {
    if let Ok(facts) = &mut view.facts {
        *facts = NodeFacts {
            zoo_cfg: None,
            node_file: None,
            cluster_file: None,
            unit: None,
            enabled: None,
            last_members: None,
            retired: false,
            answer: Answer::Refused,
            my_id: facts.my_id.as_ref().map(|_| view.node.sid.to_string()),
            ..facts.clone()
        };
    }
}
