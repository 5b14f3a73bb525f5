//! `upgrade` and `rollback`: a rolling change of the servers' release. The configuration stays as it is.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use super::control::are_up;
use super::downgrade;
use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::base::finding::{Finding, Verdict};
use crate::engine::Installation;
use crate::hosts::agent::protocol::NodeFacts;
use crate::hosts::facts::NodeView;
use crate::hosts::transport::{Program, binaries};
use crate::inventory::{Engine, Inventory, Node};
use crate::planner::Plan;
use crate::planner::control::{Control, Verb, control as plan_for};
use crate::rules::Situation;
use crate::runner::event::{Event, Question};
use crate::runner::executor::Executor;
use crate::runner::job::{Context, Job, Outcome, archive, chosen, program};
use crate::runner::{self, Operation};

/// Upgrades the named nodes, or all: zkctl's servers to the inventory's `binary` or else the running one, Apache ZooKeeper to
/// the inventory's archive. With `file` (a binary, a release archive or a directory of them), only zkctl's servers change.
pub async fn upgrade(
    context: &Context,
    file: Option<&Path>,
    nodes: &[String],
    dry_run: bool,
) -> Result<Outcome, Failure> {
    let (_, mut inventory) = context.inventory()?;
    inventory.ensemble.binary = file.map(Path::to_owned).or(inventory.ensemble.binary);
    let program = program(inventory.ensemble.binary.as_deref())?;
    if file.is_some() && chosen(&inventory.ensemble, nodes)?.iter().all(Node::needs_archive) {
        let what = "--binary names a zkctl binary, but these nodes run Apache ZooKeeper";
        let fix = "name the archive as `apache: { archive: ... }` in the inventory, and leave --binary out";
        return Err(Failure::new(exit::USAGE, what).next(fix));
    }
    if inventory.ensemble.nodes.iter().any(|node| node.engine == Engine::Zkctl) {
        crate::hosts::transport::unoptimized(&program).into_iter().for_each(|text| context.warning(text));
    }
    let archive = if file.is_none() { archive(context, &inventory.ensemble)? } else { None };
    crate::features::certificates::check_upgrade(context, &inventory, archive.as_deref()).await?;
    let of_archive = archive.as_ref().map(|archive| archive.release.clone());
    let (ensemble, first) = (inventory.ensemble.clone(), Arc::clone(&program));
    let to = move |_: &[NodeView], view: &NodeView| match view.node.installation() {
        // A host that none fits is refused with the plan.
        Installation::Binary => {
            Ok(Some(binaries::server_for(&ensemble, &first, &view.host).unwrap_or(&first).release.clone()))
        }
        Installation::Archive | Installation::Foreign => Ok(of_archive.clone()),
    };
    change(context, &inventory, nodes, dry_run, Programs { program: Some(program), archive }, &to).await
}

/// Gives nodes the release that they had before.
pub async fn rollback(context: &Context, nodes: &[String], dry_run: bool) -> Result<Outcome, Failure> {
    let (_, inventory) = context.inventory()?;
    let named = chosen(&inventory.ensemble, nodes)?;
    let to = |views: &[NodeView], view: &NodeView| {
        let Some(release) = rollback_target(views, view) else { return Ok(None) };
        let mut others = views.iter().filter(|other| named.iter().any(|node| node.name == other.node.name));
        if let Some(why) = others.clone().find_map(NodeView::why_unknown) {
            let what = format!(
                "{why}\nIf that node was upgraded alone as a canary, this rollback would undo an earlier \
                         upgrade on the other nodes"
            );
            let next = "name only the nodes to roll back, or run the command again when that node answers";
            return Err(Failure::new(exit::PARTIAL, what).state("nothing was changed").next(next));
        }
        let Some(other) = others.find(|other| may_have_changed_without(views, other, view)) else {
            return Ok(Some(release.clone()));
        };
        let what = format!(
            "{} may have been upgraded or rolled back separately from {}, so this rollback could undo an earlier upgrade",
            other.node.name, view.node.name
        );
        let next = advice!(
            "name only the nodes to roll back, or bring all nodes to the same release with `{}`",
            zkctl!("upgrade", "--binary", "FILE")
        );
        Err(Failure::new(exit::FAILED, what).state("nothing was changed").advise(next))
    };
    change(context, &inventory, nodes, dry_run, Programs::default(), &to).await
}

/// The release to which a rollback returns a node, if it changes the node.
fn rollback_target<'a>(views: &[NodeView], view: &'a NodeView) -> Option<&'a String> {
    // After an interrupted upgrade, this node may still have the release that the others roll back to.
    let stays =
        views.iter().any(|other| !has(view, other, |it| &it.release) && has(view, other, |it| &it.previous));
    // After a migration, the previous release is the other engine's.
    let previous = view.facts.as_ref().ok()?.previous.as_ref();
    previous.filter(|previous| !stays && Engine::of_release(previous) == view.node.engine)
}

/// A warning for each of the `named` nodes that keeps the release from which the others are rolled back to their `targets`.
fn left_behind(
    views: &[NodeView],
    named: &BTreeSet<String>,
    targets: &BTreeMap<String, String>,
) -> Vec<String> {
    let rolled_back = || views.iter().filter(|view| targets.contains_key(&view.node.name));
    let warning = |view: &NodeView| {
        let (name, release) = (&view.node.name, view.facts.as_ref().ok()?.release.as_ref()?);
        let target = &targets[&rolled_back().find(|other| has(view, other, |it| &it.release))?.node.name];
        let what = format!("the node stays on release {release}, because it has never had another release");
        let fix = advice!(
            "run `{}` with the binary of {target} to install that release",
            zkctl!("upgrade", name, "--binary", "FILE")
        );
        Some(Finding::warning(what, fix).on(name).to_string())
    };
    let stays = |view: &&NodeView| named.contains(&view.node.name) && !targets.contains_key(&view.node.name);
    views.iter().filter(stays).filter_map(warning).collect()
}

/// Whether the last change of `other` may belong to another upgrade than the one that a rollback of `view` would undo.
fn may_have_changed_without(views: &[NodeView], other: &NodeView, view: &NodeView) -> bool {
    let Ok(facts) = &other.facts else { return false };
    // A node that was never upgraded has one release.
    let installed = facts.releases.iter().filter(|release| Engine::of_release(release) == view.node.engine);
    let is_rolled_back = facts.release.is_some() && facts.previous.is_none() && installed.count() != 1;
    let is_ambiguous =
        view.host.arch != other.host.arch && (kept_its_version(view) || kept_its_version(other));
    other.node.engine == view.node.engine
        && match rollback_target(views, other) {
            Some(_) => is_ambiguous || !has(other, view, |it| &it.release),
            None => is_rolled_back && (is_ambiguous || !has(other, view, |it| &it.previous)),
        }
}

/// Whether the node's last upgrade installed another build of the same version.
fn kept_its_version(view: &NodeView) -> bool {
    let Ok(NodeFacts { release: Some(a), previous: Some(b), .. }) = view.facts.as_deref() else {
        return false;
    };
    is_same_version(a, b)
}

fn is_same_version(a: &str, b: &str) -> bool {
    a.rsplit_once('-').zip(b.rsplit_once('-')).is_some_and(|(a, b)| a.0 == b.0)
}

/// Whether `view` has a given release of `other`. The binaries of two architectures share only their version.
fn has(view: &NodeView, other: &NodeView, release: fn(&NodeFacts) -> &Option<String>) -> bool {
    let (Ok(facts), Ok(other_facts)) = (&view.facts, &other.facts) else { return false };
    let (Some(a), Some(b)) = (&facts.release, release(other_facts)) else { return false };
    a == b || view.host.arch != other.host.arch && is_same_version(a, b)
}

/// Chooses the new release of one node among all; `None` leaves the node as it is.
type Target<'a> = dyn Fn(&[NodeView], &NodeView) -> Result<Option<String>, Failure> + Sync + 'a;

/// The files to upload to hosts that lack them.
#[derive(Clone, Default)]
struct Programs {
    program: Option<Arc<Program>>,
    archive: Option<Arc<Program>>,
}

async fn change(
    context: &Context,
    inventory: &Inventory,
    nodes: &[String],
    dry_run: bool,
    programs: Programs,
    to: &Target<'_>,
) -> Result<Outcome, Failure> {
    let ensemble = &inventory.ensemble;
    let nodes: BTreeSet<String> = chosen(ensemble, nodes)?.into_iter().map(|node| node.name).collect();
    if let Some(node) = ensemble.nodes.iter().find(|n| n.is_foreign() && nodes.contains(&n.name)) {
        let what = format!("{} runs an Apache ZooKeeper that was not installed by zkctl", node.name);
        return Err(Failure::new(exit::USAGE, what).advise(advice!(
            "install the other release there, then run `{}`; or name the nodes that run zkctl",
            zkctl!("restart")
        )));
    }
    let job = Job::new(context, inventory);
    let goal = |views: &Vec<NodeView>| {
        let named = || views.iter().filter(|view| nodes.contains(&view.node.name));
        let mut releases = BTreeMap::new();
        for view in named() {
            releases.extend(to(views, view)?.map(|release| (view.node.name.clone(), release)));
        }
        let unknown: Vec<String> = named().filter_map(NodeView::why_unknown).collect();
        if releases.is_empty() && !unknown.is_empty() {
            let next = "run the same command again when these nodes answer";
            return Err(Failure::new(exit::PARTIAL, unknown.join("\n"))
                .state("nothing was changed")
                .next(next));
        } else if releases.is_empty() {
            let named = if nodes.len() < views.len() { "named " } else { "" };
            let what =
                format!("no {named}node has a previous release; a rollback undoes only the last upgrade");
            return Err(Failure::new(exit::FAILED, what)
                .advise(advice!("`{}` installs any binary", zkctl!("upgrade", "--binary", "FILE"))));
        }
        if programs.program.is_none() {
            context.report_all(left_behind(views, &nodes, &releases), Event::Warning);
        }
        let wanted =
            Control { nodes: nodes.clone(), releases, ..Control::new(&job.ensemble, Verb::Upgrade, &[]) };
        Ok(Upgrade { job: &job, wanted, programs, before: BTreeMap::new() })
    };
    runner::run(&job, "upgrade", dry_run, goal).await
}

struct Upgrade<'a> {
    job: &'a Job<'a>,
    wanted: Control,
    programs: Programs,
    /// Each node's release when the first step began.
    before: BTreeMap<String, String>,
}

/// The servers at which the upgrade would fail halfway: with a full disk, a server joins only if the others need it for a quorum.
fn full_disks(wanted: &Control, views: &[NodeView]) -> Vec<Finding> {
    if !views.iter().any(NodeView::says_it_leads) {
        return Vec::new();
    }
    let what = "its disk is full, so the server would not rejoin the ensemble with another release";
    let fix = "free some space on the host, or name only the other nodes in the command";
    let full = views.iter().filter(|view| wanted.is_due(view) && view.waits_for_room());
    full.map(|view| Finding::error(what, fix).on(&view.node.name)).collect()
}

impl Operation for Upgrade<'_> {
    type Facts = Vec<NodeView>;

    fn situation<'a>(&'a self, views: &'a Vec<NodeView>) -> Situation<'a> {
        Situation::of_control(self.job.inquiry(), &self.wanted, views).with_files(self.job)
    }

    fn plan(&self, views: &Vec<NodeView>) -> Plan {
        plan_for(&self.wanted, views)
    }

    async fn check(&self, _: &Plan, views: &Vec<NodeView>) -> Verdict {
        let chosen =
            views.iter().filter(|view| view.facts.is_ok() && self.wanted.nodes.contains(&view.node.name));
        let unfit = chosen.filter_map(|view| {
            let is_zkctl = view.node.installation() == Installation::Binary;
            let unfit = binaries::obstacle(
                &self.wanted.ensemble,
                self.programs.program.as_ref()?,
                &view.host,
                is_zkctl,
            )?;
            Some(unfit.prefixed(&format!("{} ", view.node.host)).on(&view.node.name))
        });
        let mut verdict = Verdict::refusing(exit::PREFLIGHT, unfit);
        // Scripts know this case by the exit code of the step that would fail.
        verdict.refuse(exit::FAILED, full_disks(&self.wanted, views));
        for view in views {
            if let Some(release) = self.wanted.releases.get(&view.node.name) {
                let ensemble = &self.wanted.ensemble;
                let named = self.programs.program.as_ref();
                let program =
                    named.map(|named| &**binaries::server_for(ensemble, named, &view.host).unwrap_or(named));
                verdict.append(downgrade::check(self.job, view, release, program).await);
            }
        }
        verdict.warn(
            views
                .iter()
                .filter_map(|view| Some(view.facts.as_ref().ok()?.full_tree?.finding().on(&view.node.name))),
        );
        verdict
    }

    fn question(&self, plan: &Plan, _: &Vec<NodeView>) -> Option<Question> {
        let text = format!("Change the release of cluster {} as shown?", self.wanted.ensemble.name);
        (!plan.is_empty()).then(|| Question::plain(text))
    }

    fn equip(&self, executor: Executor) -> Executor {
        let Programs { program, archive } = self.programs.clone();
        Executor { program: program.unwrap_or(executor.program), archive, ..executor }
    }

    fn begin(&mut self, _: &mut Plan, views: &Vec<NodeView>) -> Result<(), Failure> {
        let release =
            |view: &NodeView| Some((view.node.name.clone(), view.facts.as_ref().ok()?.release.clone()?));
        self.before = views.iter().filter_map(release).collect();
        Ok(())
    }

    /// The plan has a step for as long as a server runs another release.
    fn verify(&self, views: &Vec<NodeView>) -> Result<(), Failure> {
        are_up(views, |name| self.wanted.releases.contains_key(name))
    }

    /// Gives a server that did not come back its previous release, even if the operator has interrupted. The other nodes stay as
    /// they are.
    async fn recover(&mut self, executor: Executor, failure: Failure) -> Failure {
        let failed = failure.at.as_ref().filter(|_| failure.exit != exit::INTERRUPTED);
        let Some((node, release)) = failed.and_then(|(node, _)| self.before.remove_entry(node)) else {
            return failure;
        };
        self.wanted.nodes = BTreeSet::from([node.clone()]);
        self.wanted.releases = BTreeMap::from([(node.clone(), release.clone())]);
        let executor = Executor { interrupted: Arc::default(), ..executor };
        let views = executor.facts().await;
        let plan = self.plan(&views);
        // It still runs its previous release, or its host does not respond.
        if plan.is_empty() {
            return failure;
        }
        let text =
            format!("{node} did not come back with the new release: rolling it back to release {release}");
        executor.reporter.report(&Event::Warning(text));
        let checked = runner::plan(self, &views);
        failure.state(match runner::execute(&executor, self, &plan, views, checked).await {
            Ok(_) => {
                format!(
                    "{node} is back on release {release} and serves clients; no further nodes were changed"
                )
            }
            Err(again) => format!("{node} does not come back with release {release} either: {}", again.what),
        })
    }
}
