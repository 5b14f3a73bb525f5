//! The steps that come before a deploy's own: setting databases aside, and adopting copied ones.

use std::collections::BTreeSet;

use super::goal::Goal;
use super::{Action, Step};
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::failure::exit;
use crate::base::finding::{Finding, Refusal};
use crate::hosts::agent::protocol::{Answer, NodeFacts};
use crate::hosts::agent::{Directory, Owner, Storage};
use crate::hosts::facts::{Judgement, Lack, NodeView, Service, Standing};
use crate::identity::databases::{self, can_rejoin, has_stray_logs};
use crate::identity::{self, Evidence, Intent};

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
    let adopts = choices.adopt && why_not_adoptable(views).is_none();
    let mut preparation = Preparation { steps: Vec::new(), notes: Vec::new(), views: views.to_vec() };
    let (mut stopped, mut set_aside, mut adopted) = (Vec::new(), Vec::new(), Vec::new());
    // A copied zoo.cfg may name a port on which the original answers.
    let is_idle = |view: &NodeView| !view.is_running() || view.service() == Service::No;
    let may_stop = |view: &NodeView| is_idle(view) || is_given_up(view);
    for view in preparation.views.iter_mut().filter(|view| view.in_inventory && may_stop(view)) {
        let owner = Owner::new(&goal.ensemble.name, &goal.cluster_id, &view.node);
        let is_named = choices.set_aside.iter().flatten().any(|name| *name == view.node.name);
        let is_gone = goal.allowed.gone.contains(&view.node.sid);
        let was_given_up = is_given_up(view);
        let is_set_aside = match view.judgement.standing {
            _ if was_given_up => is_named,
            Standing::ForeignDatabase => is_named,
            _ if !identity::permits(Intent::Deploy, view) => false,
            _ if is_named && Lack::of(view).is_some_and(|lack| lack != Lack::NeverHadOne) => true,
            _ => {
                (is_gone && (has_stray_logs(view) || view.is_half_restored()))
                    || can_rejoin(view, &goal.ensemble.members(), views)
            }
        };
        if is_set_aside && was_given_up {
            preparation.notes.push(format!(
                "{} was declared lost when the ensemble was recovered. If it has since accepted writes as part of a second \
                 ensemble, clients will no longer see those writes",
                view.place()
            ));
        }
        if is_set_aside {
            preparation.notes.push(note_on_setting_aside(view));
            // systemd would start the server as soon as its database is out of the way.
            let is_retried = view.facts.as_ref().is_ok_and(|facts| facts.unit_alone);
            stopped.extend((view.is_running() || is_retried).then(|| view.node.name.clone()));
            set_aside.push(view.node.name.clone());
            as_if_set_aside(view, owner);
            if was_given_up {
                as_if_unconfigured(view);
            }
        } else if adopts && is_adoptable(view) {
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
    if !preparation.steps.is_empty() {
        judge_again(&goal.ensemble.name, &mut preparation.views);
    }
    preparation
}

/// A node that is set aside no longer testifies against the others. What rests on the project's evidence stays.
fn judge_again(cluster: &str, views: &mut [NodeView]) {
    let before: Vec<Judgement> = views.iter().map(|view| view.judgement.clone()).collect();
    identity::judge(cluster, &Evidence::default(), views);
    for (view, judgement) in views.iter_mut().zip(before).filter(|(_, judgement)| judgement.is_in_doubt) {
        view.judgement = judgement;
    }
}

/// Whether a reachable survivor has given the node up.
pub(crate) fn is_given_up(view: &NodeView) -> bool {
    matches!(view.judgement.standing, Standing::GivenUp | Standing::Forked) && !view.judgement.is_in_doubt
}

pub(super) fn note_on_setting_aside(view: &NodeView) -> String {
    format!(
        "{} starts without a database; any old database in {} is kept there as version-2.set-aside-TIME",
        view.place(),
        view.database_dirs()
    )
}

fn is_adoptable(view: &NodeView) -> bool {
    matches!(view.judgement.standing, Standing::OtherCluster | Standing::ForeignDatabase)
        && !view.judgement.is_in_doubt
}

/// A copied database would compete with the ensemble's own, or with a copy of a third ensemble, and the highest epoch would win.
fn why_not_adoptable(views: &[NodeView]) -> Option<&'static str> {
    let foreign = || views.iter().filter(|view| is_adoptable(view));
    let origin = |view: &NodeView| Some(view.storage()?.data.owner.as_ref()?.cluster_id.clone());
    let is_own = |view: &NodeView| view.is_deployed() && view.has_data() && !is_adoptable(view);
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

/// The refusals of the table of intents, each with what a deploy can do about its node.
pub(super) fn conflicts(goal: &Goal, choices: &DatabaseChoices, views: &[NodeView]) -> Vec<Refusal> {
    let mut refused: Vec<NodeView> =
        subjects(views).filter(|view| !identity::permits(Intent::Deploy, view)).cloned().collect();
    if refused.is_empty() {
        return Vec::new();
    }
    let adoption = match why_not_adoptable(views) {
        None => "; to start this cluster with that data, for example from copied disks or after a `destroy`, pass --adopt".to_owned(),
        Some(why) if choices.adopt => format!("; --adopt cannot be used for these databases, because {why}"),
        Some(_) => String::new(),
    };
    let of_inventory = |is_wanted: fn(&NodeView) -> bool| {
        Vec::from_iter(views.iter().filter(|view| view.in_inventory && is_wanted(view)))
    };
    for view in refused.iter_mut().filter(|view| !view.judgement.is_in_doubt) {
        let Some(finding) = &mut view.judgement.finding else { continue };
        finding.fix = match view.judgement.standing {
            Standing::OtherCluster => format!("give the node another directory, or correct the inventory{adoption}").into(),
            Standing::Forked => {
                "two groups of nodes were recovered separately, and each may have writes that the other lacks. Decide which \
                 group's data to keep, and name only the nodes of the other group with --set-aside".into()
            }
            Standing::GivenUp if view.in_inventory => advice!(
                "that database may have writes that the recovered ensemble lacks. To rename it and let the node join as a \
                 new server, {}",
                again_with_set_aside(choices, &of_inventory(is_given_up))
            ),
            Standing::GivenUp => format!(
                "power its host off, and add --gone {}. To use the host again, list the node in the inventory",
                view.node.sid
            ).into(),
            Standing::ForeignDatabase => advice!(
                "if the wrong disk is mounted, mount the right one. If the directory belongs to another ensemble that is \
                 stopped, give this node a different directory in the inventory. To rename that database and start \
                 without it, {}{adoption}",
                with_set_aside(choices, &of_inventory(|view| view.judgement.standing == Standing::ForeignDatabase))
            ),
            _ => continue,
        };
    }
    let mut refusals = identity::refusals(Intent::Deploy, &refused);
    // Scripts know a refused recovery by this exit code.
    let is_recovery =
        |refusal: &&mut Refusal| refusal.exit == exit::PREFLIGHT && !goal.allowed.gone.is_empty();
    refusals.iter_mut().filter(is_recovery).for_each(|refusal| refusal.exit = exit::QUORUM);
    refusals
}

/// The nodes on which a deploy may act. The planner would start a node outside the inventory too, if its member list were the newest.
pub(crate) fn subjects(views: &[NodeView]) -> impl Iterator<Item = &NodeView> {
    views.iter().filter(|view| view.in_inventory || (is_given_up(view) && Lack::of(view).is_none()))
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
        (facts.has_data, facts.process, facts.answer, facts.unit_alone) =
            (false, None, Answer::Refused, false);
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
        let sent = NodeFacts {
            zoo_cfg: None,
            node_file: None,
            cluster_file: None,
            unit: None,
            enabled: None,
            last_members: None,
            retired: false,
            answer: Answer::Refused,
            my_id: facts.my_id.as_ref().map(|_| view.node.sid.to_string()),
            ..NodeFacts::clone(facts)
        };
        *facts = sent.into();
    }
}
