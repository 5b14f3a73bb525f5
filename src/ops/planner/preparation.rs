//! The steps that come before a deploy's own: setting databases aside, and adopting copied ones.

use std::collections::BTreeSet;

use super::goal::Goal;
use super::{Action, Step};
use crate::hosts::agent::protocol::{Answer, NodeFacts};
use crate::hosts::agent::{Directory, Owner, Storage};
use crate::hosts::facts::{Judgement, Lack, NodeView, Service, Standing, live_members};
use crate::identity::databases::{can_rejoin, has_stray_logs};
use crate::identity::earlier::was_removed_by_hand;
use crate::identity::{self, Evidence, Intent};

pub(crate) struct Preparation {
    pub(crate) steps: Vec<Step>,
    pub(crate) notes: Vec<String>,
    /// The facts as they will be after the steps.
    pub(crate) views: Vec<NodeView>,
}

pub(crate) fn prepare(goal: &Goal, views: &[NodeView]) -> Preparation {
    let adopts = goal.request.adopt && why_not_adoptable(views).is_none();
    let mut preparation = Preparation { steps: Vec::new(), notes: Vec::new(), views: views.to_vec() };
    let (mut stopped, mut set_aside, mut adopted) = (Vec::new(), Vec::new(), Vec::new());
    // A copied zoo.cfg may name a port on which the original answers.
    let is_idle = |view: &NodeView| !view.is_running() || view.service() == Service::No;
    // Unless the servers authenticate each other, one of an earlier cluster follows the leader.
    let is_spare = |view: &NodeView| is_of_other_cluster(view, &goal.cluster_id) && members_are_quorum(views);
    let may_stop = |view: &NodeView| is_idle(view) || is_declared_lost(view) || is_spare(view);
    for view in preparation.views.iter_mut().filter(|view| view.in_inventory && may_stop(view)) {
        let owner = Owner::new(&goal.ensemble.name, &goal.cluster_id, &view.node);
        let is_named = goal.request.set_aside.iter().flatten().any(|name| *name == view.node.name);
        let is_gone = goal.request.gone.contains(&view.node.sid);
        let was_declared_lost = is_declared_lost(view);
        let is_set_aside = match view.judgement.standing {
            // By stopping these servers, the operator has chosen the leader's data.
            _ if was_declared_lost => is_named || was_removed_by_hand(view, views.iter()),
            Standing::ForeignDatabase => is_named,
            _ if !identity::permits(Intent::Deploy, view) => false,
            _ if is_named && Lack::of(view).is_some_and(|lack| lack != Lack::NeverHadOne) => true,
            _ => {
                (is_gone && (has_stray_logs(view) || view.is_half_restored()))
                    || can_rejoin(view, &goal.ensemble.members(), views)
            }
        };
        if is_set_aside && was_declared_lost {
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
            if has_obsolete_configuration(view, &goal.cluster_id) {
                as_if_unconfigured(view);
            }
            as_if_set_aside(view, owner);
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
pub(crate) fn is_declared_lost(view: &NodeView) -> bool {
    matches!(view.judgement.standing, Standing::DeclaredLost | Standing::Forked)
        && !view.judgement.is_in_doubt
}

/// Whether the node's configuration is set aside with its database: it is that of a lost server, or of an earlier cluster.
pub(crate) fn has_obsolete_configuration(view: &NodeView, cluster_id: &str) -> bool {
    is_declared_lost(view) || is_of_other_cluster(view, cluster_id)
}

pub(crate) fn is_of_other_cluster(view: &NodeView, cluster_id: &str) -> bool {
    view.cluster_file().is_some_and(|file| file.id != cluster_id)
}

/// Whether a quorum of the voters serves, without the nodes that a deploy may not act on.
fn members_are_quorum(views: &[NodeView]) -> bool {
    let serves =
        |view: &NodeView| identity::permits(Intent::Deploy, view) && matches!(view.service(), Service::As(_));
    let is_serving = |sid| views.iter().any(|view| view.node.sid == sid && serves(view));
    live_members(views).is_some_and(|list| list.is_quorum(is_serving))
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
pub(crate) fn why_not_adoptable(views: &[NodeView]) -> Option<&'static str> {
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

/// Whether a deploy may act on the node. The planner would start a node outside the inventory too, if its member list were the newest.
pub(crate) fn is_subject(view: &NodeView) -> bool {
    let may_be_declared_lost = matches!(view.judgement.standing, Standing::DeclaredLost | Standing::Forked);
    view.in_inventory || (may_be_declared_lost && Lack::of(view).is_none())
}

/// The facts of a node after `Action::SetAside`.
pub(super) fn as_if_set_aside(view: &mut NodeView, owner: Owner) {
    let empty = Directory { has_files: true, owner: Some(owner), ..Directory::default() };
    if let Ok(facts) = &mut view.facts {
        facts.storage = Some(Storage { data: empty.clone(), txlog: empty, ..Storage::default() });
        (facts.has_data, facts.process, facts.answer, facts.unit_alone) =
            (false, None, Answer::Refused, false);
        facts.my_id = facts.my_id.as_ref().map(|_| view.node.sid.to_string());
    }
}

fn as_if_adopted(view: &mut NodeView, owner: Owner) {
    if let Ok(facts) = &mut view.facts
        && let Some(Storage { data, txlog, .. }) = &mut facts.storage
    {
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
            unreadable_files: Default::default(),
            answer: Answer::Refused,
            my_id: facts.my_id.as_ref().map(|_| view.node.sid.to_string()),
            ..NodeFacts::clone(facts)
        };
        *facts = sent.into();
    }
}
