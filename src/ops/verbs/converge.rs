//! `deploy`, and all other verbs that make nodes what the inventory says.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use super::certificates::{self, NewAuthority};
use super::gone::refuse_if_alive;
use super::members::Leaving;
use super::{Context, Job, changed_since, replace_file};
use crate::archive;
use crate::event::{Event, Question};
use crate::execute::{Executor, Planner};
use crate::facts::{self, ClusterFile, NodeView};
use crate::failure::{Failure, exit};
use crate::inventory::{Ensemble, Inventory, refuse_second, remember, remember_nodes, secrets};
use crate::named_files;
use crate::plan::converge::{AllowedChanges, Goal, converge as plan_for};
use crate::plan::{Plan, Refusal};
use crate::render::{RenderError, Renderer};
use crate::status::{Status, status};
use crate::transport::Program;

/// How to converge.
#[derive(Clone, Debug, Default)]
pub struct ConvergeOptions {
    /// Only show the plan.
    pub dry_run: bool,
    /// The program for nodes that have none; this one when absent.
    pub binary: Option<PathBuf>,
    /// Templates to use instead of the embedded ones.
    pub template_dir: Option<PathBuf>,
    pub allowed: AllowedChanges,
}

/// What came of it.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub plan: Plan,
    /// Whether it was carried out.
    pub done: bool,
    /// How things are now; absent after `--dry-run` and refusals.
    pub status: Option<Status>,
    /// Why it was not carried out.
    pub refused: Option<Failure>,
}

/// What is to be made true.
pub(super) struct Wish<'a> {
    pub(super) verb: &'static str,
    pub(super) path: PathBuf,
    pub(super) inventory: Inventory,
    /// The inventory's text as it was read, if the inventory itself changes once the operator has agreed.
    pub(super) before: Option<String>,
    pub(super) question: Option<String>,
    /// A node that is only now put on its host: without that host nothing is begun.
    pub(super) new_node: Option<String>,
    pub(super) leaving: Option<Leaving<'a>>,
    /// Settings of the nodes that leave whose values are not shown.
    pub(super) secrets: BTreeSet<String>,
    /// The cluster's new certificate authority, which is kept once the operator has agreed.
    pub(super) authority: Option<NewAuthority>,
}

/// `deploy`.
pub async fn deploy(context: &Context, options: &ConvergeOptions) -> Result<Outcome, Failure> {
    let (path, inventory) = context.load()?;
    context.warn(&inventory.warnings);
    converge(context, options, Wish::new("deploy", path, inventory)).await
}

/// Templates and secrets, read once and checked for every node.
pub(super) fn renderer(
    ensemble: &mut Ensemble,
    templates: Option<&std::path::Path>,
) -> Result<Renderer, Failure> {
    let keys = secrets::look_up(ensemble).map_err(|why| Failure::new(exit::INVALID, why))?;
    let invalid = |e: RenderError| Failure::new(exit::INVALID, e.to_string());
    let renderer = Renderer::new(templates).map_err(invalid)?.hide(keys);
    for node in &ensemble.nodes {
        renderer.render(ensemble, node, &ensemble.members()).map_err(invalid)?;
    }
    Ok(renderer)
}

/// The cluster's id, as its nodes have it.
fn cluster_id(ensemble: &Ensemble, views: &[NodeView]) -> String {
    let files = views.iter().filter_map(|view| view.facts.as_ref().ok()?.cluster_file.as_deref());
    let own = files.filter_map(ClusterFile::read).filter(|file| file.name == ensemble.name);
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    own.for_each(|file| *counts.entry(file.id).or_default() += 1);
    counts.into_iter().max_by_key(|(_, count)| *count).map_or_else(facts::new_id, |(id, _)| id)
}

pub(super) async fn converge(
    context: &Context,
    options: &ConvergeOptions,
    wish: Wish<'_>,
) -> Result<Outcome, Failure> {
    let mut ensemble = wish.inventory.ensemble.clone();
    if let Some(name) = options.allowed.moves.iter().find(|name| ensemble.node(name).is_none()) {
        return Err(Failure::new(exit::USAGE, format!("--allow-move {name}: there is no such node")));
    }
    let renderer = renderer(&mut ensemble, options.template_dir.as_deref())?.hide(wish.secrets.clone());
    context.report_all(renderer.warnings(&ensemble), Event::Warning);
    let program = program(options.binary.as_deref())?;
    let archive = archive(context, &ensemble)?;
    let job = Job::new(context, ensemble);
    let mut views = job.settled_facts().await;
    named_files::look(&job.fleet, &job.ensemble, &mut views).await;
    let goal = goal(&job, renderer, program, options.allowed.clone(), &views);
    let (certificates, authority) = certificates::issue(&job.ensemble, &views)?;
    let goal = Arc::new(Goal { archive, certificates, ..goal });
    let outcome = carry_out(&job, options, &Wish { authority, ..wish }, goal, views).await;
    job.end(outcome).await
}

/// What is to be true of the job's ensemble, of which `views` are the facts.
pub(super) fn goal(
    job: &Job<'_>,
    renderer: Renderer,
    program: Arc<Program>,
    allowed: AllowedChanges,
    views: &[NodeView],
) -> Goal {
    Goal {
        cluster_id: cluster_id(&job.ensemble, views),
        ensemble: Goal::known(&job.ensemble, views),
        renderer: Arc::new(renderer),
        program,
        archive: None,
        allowed,
        certificates: BTreeMap::new(),
        adopted: BTreeMap::new(),
    }
}

/// The archive of Apache ZooKeeper, if nodes of this ensemble get it.
pub(super) fn archive(context: &Context, ensemble: &Ensemble) -> Result<Option<Arc<Program>>, Failure> {
    let Some(node) = ensemble.nodes.iter().find(|node| node.gets_apache()) else { return Ok(None) };
    let downloading = |url: &str| context.reporter.report(&Event::Note(format!("downloading {url}")));
    let program = archive::read(&node.apache, downloading).map_err(|refused| {
        Failure::new(exit::INVALID, refused.what).next(refused.fix).state("nothing was changed")
    })?;
    Ok(Some(Arc::new(program)))
}

/// The program in `file`, or the one that runs now.
pub(super) fn program(file: Option<&std::path::Path>) -> Result<Arc<Program>, Failure> {
    let program = match file {
        Some(file) => Program::of(Some(file)).map(Arc::new),
        None => Program::own(),
    };
    program.map_err(|e| Failure::new(exit::USAGE, e.to_string()))
}

/// What the operator is asked. To agree to a loss, the cluster's name is typed.
fn question(cluster: &str, wish: &Wish<'_>, plan: &Plan) -> Question {
    let question = wish.question.clone().unwrap_or_else(|| format!("Change cluster {cluster} like this?"));
    if plan.may_lose_writes {
        Question::typed(format!("Cluster {cluster} may lose acknowledged writes."), cluster)
    } else if plan.stranded_clients > 0 {
        let text = format!("{question}\nClient connections that this ends: {}.", plan.stranded_clients);
        Question::typed(text, cluster)
    } else {
        Question::plain(question)
    }
}

async fn carry_out(
    job: &Job<'_>,
    options: &ConvergeOptions,
    wish: &Wish<'_>,
    goal: Arc<Goal>,
    views: Vec<NodeView>,
) -> Result<Outcome, Failure> {
    let context = job.context;
    let is_gone = |view: &&NodeView| options.allowed.gone.contains(&view.node.sid);
    for view in views.iter().filter(is_gone) {
        refuse_if_alive(job, &views, &view.node).await?;
    }
    if let Some(view) = views.iter().find(|view| Some(&view.node.name) == wish.new_node.as_ref())
        && let Err(gone) = &view.facts
    {
        let what = format!("{}: {gone}", view.node.name);
        return Err(Failure::new(exit::PARTIAL, what).state("nothing was changed"));
    }
    let mut plan = plan_for(&goal, &views);
    if let Some(message) = refuse_second(&context.directory, &job.ensemble).filter(|_| plan.initialize) {
        plan.refusals.push(Refusal { exit: exit::FAILED, message });
    }
    context.reporter.report(&Event::Plan(&plan));
    if let Some(failure) = Failure::refused(&plan.refusals) {
        return Ok(Outcome { plan, done: false, status: None, refused: Some(failure) });
    }
    if options.dry_run {
        return Ok(Outcome { plan, done: false, status: None, refused: None });
    }
    if plan.is_empty() {
        wish.save_text()?;
        wish.remember(context);
        let status = Some(status(&job.ensemble, &views));
        return Ok(Outcome { plan, done: false, status, refused: None });
    }
    context.agree_to(&question(&job.ensemble.name, wish, &plan))?;
    let locks = job.lock(&views, wish.verb, &plan).await?;
    let views = job.settled_facts().await;
    if !plan.covers(&plan_for(&goal, &views)) {
        return Err(changed_since());
    }
    if let Some(authority) = &wish.authority {
        authority.save(context)?;
    }
    let planner: Planner = {
        let goal = Arc::clone(&goal);
        Arc::new(move |views: &[NodeView]| plan_for(&goal, views))
    };
    let (program, archive) = (Arc::clone(&goal.program), goal.archive.clone());
    let executor = job.executor(planner, Some(Arc::clone(&goal)), Some(program))?;
    let executor = Executor { archive, ..executor };
    let views = begin(job, wish, &executor, &plan, views).await?;
    executor.run(&plan, views).await?;
    drop(locks);
    wish.remember(context);
    let views = job.settled_facts().await;
    // A host may have stopped answering before its turn.
    plan.later = plan_for(&goal, &views).later;
    Ok(Outcome { plan, done: true, status: Some(status(&job.ensemble, &views)), refused: None })
}

/// Writes the inventory, and stops a server that a new one takes the place of. Returns the facts after that.
async fn begin(
    job: &Job<'_>,
    wish: &Wish<'_>,
    executor: &Executor,
    plan: &Plan,
    views: Vec<NodeView>,
) -> Result<Vec<NodeView>, Failure> {
    let Some(leaving) = &wish.leaving else { return wish.save_text().map(|()| views) };
    executor.prepare(plan, &views).await?;
    wish.save_text()?;
    leaving.stop().await?;
    Ok(job.settled_facts().await)
}

impl Wish<'_> {
    pub(super) fn new(verb: &'static str, path: PathBuf, inventory: Inventory) -> Self {
        let secrets = BTreeSet::new();
        Wish {
            verb,
            path,
            inventory,
            before: None,
            question: None,
            new_node: None,
            leaving: None,
            secrets,
            authority: None,
        }
    }

    /// Writes the inventory's new text. From here on it says what is wanted, so any later run completes it.
    fn save_text(&self) -> Result<(), Failure> {
        let Some(before) = &self.before else { return Ok(()) };
        replace_file(&self.path, before, &self.inventory.text)
    }

    /// From here on verbs act on this inventory unless told otherwise.
    fn remember(&self, context: &Context) {
        let remembered = remember(&context.directory, &self.path)
            .and_then(|()| remember_nodes(&context.directory, &self.inventory.ensemble));
        if let Err(error) = remembered {
            let text = format!(
                ".zkctl/current could not be written ({error}); name the inventory with -i next time"
            );
            context.reporter.report(&Event::Warning(text));
        }
    }
}
