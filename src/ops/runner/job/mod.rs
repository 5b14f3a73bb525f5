//! What all commands share: their context, the connections of one run, and its outcome.

pub(crate) mod apache_archive;
mod audit_log;
mod goal;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub(crate) use goal::{archive, goal, program, renderer};

use super::event::{Approval, Approver, Event, Question, Reporter};
use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::hosts::facts::{ANSWER_TIMEOUT, NodeView, Standing};
use crate::hosts::transport::{FactsTimeout, Fleet, Transport};
use crate::identity::{self, Inquiry, Intent, MemberHistory, Project};
use crate::inventory::{self, Ensemble, Inventory, InventoryError, InventoryProblem, Node, locate};
use crate::planner::Plan;
use crate::planner::status::Status;
use crate::rules::{self, Depth, Situation, plans};
use zkctl_proto::config::nearest;

/// The environment of a command.
#[derive(Clone)]
pub struct Context {
    /// The operator's working directory.
    pub directory: PathBuf,
    /// The inventory named on the command line.
    pub argument: Option<PathBuf>,
    /// `ZKCTL_INVENTORY`.
    pub environment: Option<PathBuf>,
    pub transport: Arc<dyn Transport>,
    /// Receives progress and warnings.
    pub reporter: Arc<dyn Reporter>,
    /// Asks for consent.
    pub approver: Arc<dyn Approver>,
    /// Set when the operator interrupts: the current step finishes, and no other begins.
    pub interrupted: Arc<AtomicBool>,
    /// Whether anything may have been changed yet.
    pub changes: Arc<AtomicBool>,
    /// The command as it was typed.
    pub command: String,
}

struct Filtered(Arc<dyn Reporter>, fn(&Event<'_>) -> bool);

impl Reporter for Filtered {
    fn report(&self, event: &Event<'_>) {
        let Filtered(reporter, passes) = self;
        if passes(event) {
            reporter.report(event);
        }
    }
}

/// The result of a command that changes an ensemble.
#[derive(Clone, Debug)]
pub struct Outcome {
    pub plan: Plan,
    /// Whether the plan was executed.
    pub done: bool,
    /// The status afterwards; absent after `--dry-run` and refusals.
    pub status: Option<Status>,
    pub refused: Option<Failure>,
}

impl Outcome {
    /// The outcome of a plan that was refused, or only shown.
    pub(crate) fn not_run(plan: &Plan) -> Outcome {
        Outcome { refused: plan.verdict.result().err(), plan: plan.clone(), done: false, status: None }
    }
}

/// The result from one node, or from the host of several.
#[derive(Clone, Debug)]
pub struct NodeReply<T> {
    pub node: String,
    pub result: Result<T, String>,
}

pub(crate) fn read(path: &Path) -> Result<Inventory, Failure> {
    inventory::load(path).map_err(|error| load_failure(path, &error))
}

/// The failure of a command whose inventory cannot be loaded from `path`.
pub(crate) fn load_failure(path: &Path, error: &InventoryError) -> Failure {
    let InventoryError::Unreadable { file, error: cause } = error else {
        return Failure::new(exit::INVALID, error.to_string());
    };
    let is_missing = cause.kind() == ErrorKind::NotFound;
    let what = if is_missing { format!("{file} does not exist") } else { error.to_string() };
    let failure = Failure::new(exit::USAGE, what);
    let is_yaml = path
        .extension()
        .is_some_and(|end| end.eq_ignore_ascii_case("yaml") || end.eq_ignore_ascii_case("yml"));
    let create = advice!(
        "`{}` writes an inventory for a new ensemble, and `{}` writes one for a running ensemble",
        zkctl!("init"),
        zkctl!("import"; "HOST")
    );
    match (is_yaml, is_missing) {
        (true, true) => failure.advise(advice!("correct the path, or create the file: {}", create)),
        (true, false) => failure,
        // `zkctl deploy zk1`, say.
        (false, _) => failure.advise(advice!("name an inventory, such as inventories/prod.yaml. {}", create)),
    }
}

/// The message when the operator interrupts before the first change.
pub const NOT_BEGUN: &str = "interrupted; nothing was changed";

impl Context {
    /// Locates and reads the inventory, and reports which one it is.
    pub fn inventory(&self) -> Result<(PathBuf, Inventory), Failure> {
        let (path, why) = locate(&self.directory, self.argument.as_deref(), self.environment.as_deref())
            .map_err(|e| Failure::new(exit::USAGE, e.to_string()))?;
        self.reporter.report(&Event::Inventory { file: path.display().to_string(), why: why.remark() });
        let full = self.directory.join(&path);
        let inventory = read(&full)?;
        Ok((full, inventory))
    }

    /// This context, pinned to the inventory that it finds now. Another may be deployed while a live view is open.
    pub fn settled(&self) -> Result<Context, Failure> {
        let (file, _) = self.inventory()?;
        Ok(Context { argument: Some(file), ..self.clone() })
    }

    pub(crate) fn warn(&self, warnings: &[InventoryProblem]) {
        self.report_all(warnings.iter().map(ToString::to_string), Event::Warning);
    }

    /// A context that reports only the events which `passes` selects.
    pub fn reporting_only(&self, passes: fn(&Event<'_>) -> bool) -> Context {
        Context { reporter: Arc::new(Filtered(Arc::clone(&self.reporter), passes)), ..self.clone() }
    }

    pub fn note(&self, text: impl Into<String>) {
        self.reporter.report(&Event::Note(text.into()));
    }

    pub fn warning(&self, text: String) {
        self.reporter.report(&Event::Warning(text));
    }

    pub(crate) fn report_all(
        &self,
        texts: impl IntoIterator<Item = String>,
        event: fn(String) -> Event<'static>,
    ) {
        texts.into_iter().for_each(|text| self.reporter.report(&event(text)));
    }
}

/// Asks the operator, and turns any answer but yes into a failure.
pub fn confirm(context: &Context, question: &Question) -> Result<(), Failure> {
    match context.approver.approve(question) {
        Approval::Yes => Ok(()),
        Approval::Interrupted => Err(Failure::new(exit::INTERRUPTED, NOT_BEGUN)),
        Approval::No => Err(Failure::new(exit::DECLINED, "declined; nothing was changed")),
        Approval::CannotAsk => {
            let (needed, flag) = match &question.typed {
                Some(name) if question.certain => {
                    (format!(" with the exact name `{name}`"), format!("--confirm {name}"))
                }
                _ => (String::new(), "--yes".into()),
            };
            let what = format!("this command needs confirmation{needed}, but there is no terminal");
            Err(Failure::new(exit::DECLINED, what).next(format!("pass {flag} to agree beforehand")))
        }
    }
}

/// One run of a command on an ensemble: its connections and audit entry.
pub(crate) struct Job<'a> {
    pub(crate) context: &'a Context,
    /// As it was parsed.
    pub(crate) inventory: Arc<Inventory>,
    /// The inventory's ensemble, with what the command has added or looked up.
    pub(crate) ensemble: Arc<Ensemble>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) project: Arc<Project>,
    noted: tokio::sync::Mutex<Option<audit_log::OpenEntry>>,
}

impl Job<'_> {
    pub(crate) fn new<'a>(context: &'a Context, inventory: &Inventory) -> Job<'a> {
        Job::for_ensemble(context, inventory, inventory.ensemble.clone())
    }

    /// A job for an ensemble that was derived from the inventory's.
    pub(crate) fn for_ensemble<'a>(
        context: &'a Context,
        inventory: &Inventory,
        ensemble: Ensemble,
    ) -> Job<'a> {
        let fleet = Arc::new(Fleet::new(Arc::clone(&context.transport)));
        let project = Arc::new(Project::open(&context.directory, inventory));
        let (inventory, ensemble) = (Arc::new(inventory.clone()), Arc::new(ensemble));
        Job { context, inventory, ensemble, fleet, project, noted: tokio::sync::Mutex::default() }
    }

    /// A job for another state of the same ensemble. It shares this job's connections.
    pub(crate) fn with_ensemble(&self, ensemble: Ensemble) -> Job<'_> {
        Job { fleet: Arc::clone(&self.fleet), ..Job::for_ensemble(self.context, &self.inventory, ensemble) }
    }

    /// A job for the context's inventory, and the nodes with these names (all if none is named).
    pub(crate) fn open<'a>(context: &'a Context, names: &[String]) -> Result<(Job<'a>, Vec<Node>), Failure> {
        let (_, inventory) = context.inventory()?;
        let nodes = chosen(&inventory.ensemble, names)?;
        Ok((Job::new(context, &inventory), nodes))
    }

    pub(crate) fn inquiry(&self) -> Inquiry<'_> {
        Inquiry { fleet: &self.fleet, ensemble: &self.ensemble, project: &self.project }
    }

    /// The current facts, without a test write.
    pub(crate) async fn facts(&self) -> Vec<NodeView> {
        self.inquiry().gather(false, FactsTimeout::ForAnswers(ANSWER_TIMEOUT)).await
    }

    /// The facts, after waiting some seconds for a running election.
    pub(crate) async fn settled_facts(&self) -> Vec<NodeView> {
        let interrupted = || self.context.interrupted.load(Ordering::Relaxed);
        self.inquiry().gather_settled(interrupted, |text| self.context.reporter.waiting(text)).await
    }

    /// For a command that uses data, and so has no runner: the nodes whose data it may use. The others are left out with a warning.
    /// Fails, and closes the connections, if no deployed node is left, or if the command cannot avoid one of the others.
    pub(crate) async fn usable_nodes(
        &self,
        views: &[NodeView],
        is_needed: impl Fn(&NodeView) -> bool,
    ) -> Result<Vec<NodeView>, Failure> {
        let history = MemberHistory::of(&self.ensemble.name, views);
        // A lost host may only be slow, and still deliver its files.
        let is_lost =
            |view: &NodeView| view.facts.is_err() && !history.recoveries.is_empty() && history.has_lost(view);
        let (usable, others): (Vec<NodeView>, Vec<NodeView>) = views
            .iter()
            .cloned()
            .partition(|view| identity::permits(Intent::UseData, view) && !is_lost(view));
        let is_any_left = usable.iter().any(|view| view.in_inventory && view.is_deployed());
        let is_fatal = |view: &NodeView| {
            !is_any_left || is_needed(view) || view.judgement.standing == Standing::OtherCluster
        };
        let situation = Situation::new(self.inquiry(), Intent::UseData, views)
            .acting_on(|view| view.in_inventory && is_fatal(view));
        if let Err(failure) = plans::of(situation).verdict.result() {
            return self.end(Err(failure)).await;
        }
        for view in others.iter().filter(|view| view.in_inventory) {
            let why = match (view.judgement.standing, &view.judgement.finding) {
                (Standing::DeclaredLost | Standing::Forked, _) | (_, None) => {
                    "the ensemble was recovered without that node"
                }
                (_, Some(finding)) => &finding.what,
            };
            let name = &view.node.name;
            self.context.warning(format!(
                "the data of {name} is not used, because {why}; check that the inventory is current"
            ));
        }
        Ok(usable)
    }

    /// Fails, and closes the connections, if a node that ssh cannot reach answers on its client port as a second leader.
    pub(crate) async fn refuse_second_leader(&self, views: &[NodeView]) -> Result<(), Failure> {
        let situation = Situation::new(self.inquiry(), Intent::UseData, views).acting_on(|_| false);
        match self.permitted_plan(situation).await {
            Err(failure) => self.end(Err(failure)).await,
            Ok(_) => Ok(()),
        }
    }

    /// For a situation outside the runner: its plan, unless the planner or a rule refuses it.
    pub(crate) async fn permitted_plan(&self, situation: Situation<'_>) -> Result<Plan, Failure> {
        let plan = rules::apply(situation, Depth::Probes).await?.plan;
        plan.verdict.result().map(|()| plan)
    }

    /// Gives the project the record of the last recovery that these facts show.
    pub(crate) fn remember_recovery(&self, views: &[NodeView]) {
        self.context.report_all(self.project.update_recovery(&self.ensemble, views), Event::Warning);
    }
}

/// The nodes with these names; all when none is named.
pub(crate) fn chosen(ensemble: &Ensemble, names: &[String]) -> Result<Vec<Node>, Failure> {
    if let Some(name) = names.iter().find(|name| ensemble.node(name).is_none()) {
        return Err(no_such_node(ensemble, name));
    }
    let named = |node: &&Node| names.is_empty() || names.contains(&node.name);
    Ok(ensemble.nodes.iter().filter(named).cloned().collect())
}

/// The failure for an unknown node, with a suggestion. A name that differs only in its number is not suggested: zk4 is no typo
/// of zk1.
pub(crate) fn no_such_node(ensemble: &Ensemble, name: &str) -> Failure {
    let names: Vec<&str> = ensemble.nodes.iter().map(|n| n.name.as_str()).collect();
    let near = nearest(name, names.iter().copied().filter(|n| stem(n) != stem(name)));
    let near = near.map(|n| format!("did you mean {n}? ")).unwrap_or_default();
    let next = format!("{near}nodes: {}", names.join(", "));
    Failure::new(exit::USAGE, format!("there is no node {name} in the inventory")).next(next)
}

pub(crate) fn stem(name: &str) -> &str {
    name.trim_end_matches(|c: char| c.is_ascii_digit())
}

/// The results of numbered tasks, in the order of their numbers.
pub(crate) async fn in_order<T: Send + 'static>(tasks: tokio::task::JoinSet<(usize, T)>) -> Vec<T> {
    let mut out = tasks.join_all().await;
    out.sort_by_key(|(place, _)| *place);
    out.into_iter().map(|(_, result)| result).collect()
}
