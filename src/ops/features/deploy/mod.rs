//! `deploy`, and the part that all commands share which edit the inventory and then apply it.

pub(crate) mod gone_names;
mod histories;
pub(crate) mod old_server;
pub(crate) mod secret_file;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use self::old_server::OldServer;
use self::secret_file::SecretFile;
use crate::base::advice::advice;
use crate::base::failure::{Failure, exit};
use crate::base::finding::Verdict;
use crate::features::certificates::{self, RetiredKeys};
use crate::features::check::{AccountMove, Preflight, name_port_holders};
use crate::features::deploy_goal::{DeployGoal, GoalInputs};
use crate::hosts::agent::Mode;
use crate::hosts::facts::{NodeView, Service, start_files};
use crate::hosts::transport::unoptimized;
use crate::identity::{DeployRequest, founding, unfinished_move};
use crate::inventory::{Engine, Inventory, Node, deployed_host, remember, replace_file};
use crate::planner::new_defaults::may_adopt_defaults;
use crate::planner::preparation::prepare;
use crate::planner::secret::Rollout;
use crate::planner::{Action, Plan, Step};
use crate::rules::{Deploy, Situation};
use crate::runner::event::{Event, Question};
use crate::runner::executor::{AGAIN, Executor, keeps_locks};
use crate::runner::job::{Context, Job, Outcome, read};
use crate::runner::{self, Operation, reachable_nodes};
use zkctl_proto::config::{MemberList, Role};

/// An inventory to apply, and what the calling command adds to a plain `deploy`.
pub(super) struct Deployment {
    pub(super) verb: &'static str,
    pub(super) path: PathBuf,
    pub(super) inventory: Inventory,
    /// The inventory's original text, as long as the file is still to be rewritten.
    pub(super) before: Option<String>,
    /// The member list before the command's own change.
    pub(super) origin: MemberList,
    pub(super) question: Option<String>,
    /// A node that is new on its host. Nothing begins unless that host is reachable.
    pub(super) new_node: Option<String>,
    /// The nodes that the command is about. If absent, all are.
    pub(super) subject: Option<Vec<String>>,
    pub(super) old_server: Option<OldServer>,
    /// Secret settings of the leaving nodes.
    pub(super) secrets: BTreeSet<String>,
    /// Files that the new inventory names, and that are written with it.
    pub(super) secret_files: Vec<SecretFile>,
    pub(super) after_engine_rollback: Option<EngineCorrection>,
}

/// Given the inventory and the facts after a failed step, returns the text of the inventory that names the engines which run.
/// Returns `None` unless the step has restored a node's previous engine.
pub(super) type EngineCorrection =
    Box<dyn Fn(&Inventory, &[NodeView]) -> Result<Option<String>, Failure> + Send + Sync>;

pub async fn deploy(context: &Context, request: &DeployRequest) -> Result<Outcome, Failure> {
    let (path, inventory) = context.inventory()?;
    context.warn(&inventory.warnings);
    converge(context, &request.of_deploy(), Deployment::new("deploy", path, inventory)).await
}

pub(super) async fn converge(
    context: &Context,
    request: &DeployRequest,
    deployment: Deployment,
) -> Result<Outcome, Failure> {
    let mut ensemble = deployment.inventory.ensemble.clone();
    if let Some(name) = request.moves.iter().find(|name| ensemble.node(name).is_none()) {
        return Err(Failure::new(exit::USAGE, format!("--allow-move {name}: there is no such node")));
    }
    if let Some(name) = request.set_aside.iter().flatten().find(|name| ensemble.node(name).is_none()) {
        return Err(Failure::new(exit::USAGE, format!("--set-aside {name}: there is no such node")));
    }
    deployment.secret_files.iter().for_each(|file| file.resolve(&mut ensemble));
    let inputs =
        GoalInputs::load(context, &deployment.inventory, ensemble, request, deployment.secrets.clone())
            .await?;
    let (is_edited, mut cluster_id) = (deployment.before.is_some(), String::new());
    let job = &inputs.job;
    let path = deployment.path.clone();
    let mut retired = None;
    let outcome = runner::run(job, deployment.verb, request.dry_run, |views: &Vec<NodeView>| {
        let goal = inputs.goal(views);
        if let Some(failure) = goal.certificate_failure {
            return Err(failure);
        }
        cluster_id.clone_from(&goal.state.cluster_id);
        let replaced = on_new_hosts(job, &deployment, request);
        retired = Some(RetiredKeys::of(&job.ensemble, views, replaced, request.keep_old));
        Ok(Converge { job, deployment, goal, account: AccountMove::default(), has_begun: false })
    });
    let outcome = outcome.await;
    // After a failure too: the next run may not know the nodes that have left.
    let has_run = match &outcome {
        Ok(outcome) => !request.dry_run && outcome.refused.is_none(),
        Err(_) => context.changes.load(Ordering::Relaxed),
    };
    if let Some(retired) = retired.filter(|_| has_run) {
        retired.findings(&job.ensemble).iter().for_each(|finding| context.warning(finding.to_string()));
        // Without the record, `tls revoke` only warns that it does not know the name.
        let _ = retired.remember(&context.directory, &job.ensemble.name);
    }
    let outcome = outcome?;
    if !request.dry_run && outcome.refused.is_none() {
        make_default(job, &path, &cluster_id, is_edited);
        if outcome.plan.later.is_empty() {
            unfinished_move::end(&job.project, &job.ensemble);
        }
        if outcome.plan.initialize && outcome.done {
            context.note(founding::pin_advice(&cluster_id));
        }
    }
    Ok(outcome)
}

/// The names of the nodes that may move, without those that are known to stay on their host.
fn on_new_hosts(job: &Job<'_>, deployment: &Deployment, request: &DeployRequest) -> Vec<String> {
    let stays = |node: &Node| {
        deployment.new_node.as_ref() != Some(&node.name)
            && deployed_host(&job.context.directory, &job.ensemble.name, node).as_ref() == Some(&node.host)
    };
    let moved = job.ensemble.nodes.iter().filter(|node| request.moves.contains(&node.name) && !stays(node));
    moved.map(|node| node.name.clone()).collect()
}

/// Makes this inventory the default for later commands, and keeps its CA file out of git.
fn make_default(job: &Job<'_>, path: &Path, cluster_id: &str, is_edited: bool) {
    let Job { context, ensemble, .. } = job;
    certificates::ignore_authority(context, ensemble);
    let remembered = remember(&context.directory, path)
        .and_then(|()| job.project.note_deploy(ensemble, cluster_id, is_edited));
    if let Err(error) = remembered {
        context.warning(format!(
            ".zkctl/current could not be written ({error}); name the inventory with -i next time"
        ));
    }
}

impl Deployment {
    pub(super) fn new(verb: &'static str, path: PathBuf, inventory: Inventory) -> Self {
        Deployment {
            verb,
            path,
            origin: inventory.ensemble.members(),
            inventory,
            before: None,
            question: None,
            new_node: None,
            subject: None,
            old_server: None,
            secrets: BTreeSet::new(),
            secret_files: Vec::new(),
            after_engine_rollback: None,
        }
    }
}

/// Whether a node is about to get its first zkctl binary.
fn lacks_server(view: &NodeView) -> bool {
    view.node.engine == Engine::Zkctl && view.facts.as_ref().is_ok_and(|facts| facts.release.is_none())
}

/// A deployment under way.
struct Converge<'a> {
    job: &'a Job<'a>,
    deployment: Deployment,
    goal: DeployGoal,
    account: AccountMove,
    has_begun: bool,
}

impl Converge<'_> {
    async fn find_changed_files(&self, views: &mut [NodeView]) {
        let unknown = start_files::add(&self.job.fleet, &self.job.ensemble, views).await;
        self.job.context.report_all(unknown, Event::Warning);
    }

    /// A deploy that declares servers lost may have to choose among the survivors' databases.
    async fn read_histories(&mut self, views: &[NodeView]) {
        if !self.goal.state.request.gone.is_empty() {
            self.goal.histories = histories::read(self.job, &prepare(&self.goal.state, views).views).await;
        }
    }

    /// Writes the inventory's new text, unless that is done. From here on, any later `deploy` completes the change.
    fn save_inventory(&mut self, views: &[NodeView]) -> Result<(), Failure> {
        let Deployment { path, inventory, before: Some(before), secret_files, .. } = &self.deployment else {
            return Ok(());
        };
        let context = self.job.context;
        secret_files.iter().try_for_each(|file| file.save(context))?;
        if let Err(error) = self.job.inquiry().note_edit(views) {
            context.warning(format!(
                ".zkctl could not be written ({error}); resuming this change may need --allow-older"
            ));
        }
        replace_file(path, before, &inventory.text)?;
        self.deployment.before = None;
        Ok(())
    }

    /// Lets the inventory name the engines that run after a failed step, so that no later command repeats the failed start.
    async fn correct_engines(&self, correction: &EngineCorrection) -> Result<(), Failure> {
        let path = &self.deployment.path;
        let inventory = read(path)?;
        let views = self.job.facts().await;
        let Some(text) = correction(&inventory, &views)? else { return Ok(()) };
        keeps_locks(&self.job.fleet, &self.job.ensemble, &reachable_nodes(&views)).await?;
        replace_file(path, &inventory.text, &text)?;
        self.job
            .note_undo("after the failure, update the inventory to match the running engines".into())
            .await;
        self.job.context.note(format!("{} was updated to match the running engines", path.display()));
        Ok(())
    }
}

impl Operation for Converge<'_> {
    type Facts = Vec<NodeView>;

    fn situation<'a>(&'a self, views: &'a Vec<NodeView>) -> Situation<'a> {
        let Deployment { verb, inventory, origin, new_node, old_server, .. } = &self.deployment;
        let deploy = Deploy {
            verb,
            goal: &self.goal.state,
            inventory,
            origin: origin.clone(),
            new_node: new_node.as_deref(),
            stops_old_server: old_server.is_some(),
        };
        Situation::of_deploy(self.job.inquiry(), deploy, views).with_files(self.job)
    }

    fn plan(&self, views: &Vec<NodeView>) -> Plan {
        let old_server = self.deployment.old_server.as_ref();
        let mut on_old_host = old_server.map(|server| server.plan(self.job)).unwrap_or_default();
        let mut plan = self.goal.plan(views, on_old_host.steps.pop());
        plan.verdict.append(on_old_host.verdict);
        plan
    }

    async fn observe(&mut self, executor: &Executor) -> Vec<NodeView> {
        if let Some(old_server) = &mut self.deployment.old_server {
            old_server.observe(self.job).await;
            if old_server.has_left() {
                self.deployment.old_server = None;
            }
        }
        let mut views = executor.facts().await;
        self.account.apply(&self.goal.state, &mut views);
        self.find_changed_files(&mut views).await;
        self.read_histories(&views).await;
        views
    }

    async fn look_closer(&mut self, views: &mut Vec<NodeView>) {
        name_port_holders(self.job, views).await;
        if may_adopt_defaults(&self.goal.state, views) {
            self.account = AccountMove::examine(self.job, views).await;
            self.account.apply(&self.goal.state, views);
        }
        self.find_changed_files(views).await;
        self.read_histories(views).await;
    }

    fn nodes_to_lock(&self, views: &Vec<NodeView>) -> Vec<Node> {
        let mut nodes = reachable_nodes(views);
        nodes.extend(self.deployment.old_server.as_ref().map(|old_server| old_server.node().clone()));
        nodes
    }

    async fn check(&self, plan: &Plan, views: &Vec<NodeView>) -> Verdict {
        let job = self.job;
        let old_server = &self.deployment.old_server;
        if views.iter().any(|view| view.in_inventory && lacks_server(view))
            && let Some(text) = unoptimized(&self.goal.state.program)
        {
            job.context.warning(text);
        }
        let preflight = Preflight { job, goal: &self.goal.state, is_check: false };
        let mut verdict = preflight.verdict(plan, views).await;
        verdict.warn(self.account.obstacles.iter().cloned());
        if let Some(old_server) = old_server {
            verdict.append(old_server.check(job).await);
        }
        verdict
    }

    /// A possible loss requires typing the cluster's name.
    fn question(&self, plan: &Plan, _: &Vec<NodeView>) -> Option<Question> {
        let cluster = &self.job.ensemble.name;
        let Deployment { question, before, path, .. } = &self.deployment;
        let question = question.clone().unwrap_or_else(|| format!("Change cluster {cluster} like this?"));
        Some(if plan.is_empty() {
            before.as_ref()?;
            Question::plain(format!("No host changes now, only {}.\n{question}", path.display()))
        } else if plan.steps.iter().any(|step| matches!(step.action, Action::Adopt)) {
            Question::certain(format!("Cluster {cluster} takes over the data of another ensemble."), cluster)
        } else if plan.may_lose_writes {
            Question::typed(format!("Cluster {cluster} may lose acknowledged writes."), cluster)
        } else if plan.stranded_clients > 0 {
            let text = format!("{question}\nClient connections that this closes: {}.", plan.stranded_clients);
            Question::typed(text, cluster)
        } else {
            Question::plain(question)
        })
    }

    fn equip(&self, executor: Executor) -> Executor {
        Executor {
            goal: Some(Arc::clone(&self.goal.state)),
            program: Arc::clone(&self.goal.state.program),
            archive: self.goal.state.archive.clone(),
            ..executor
        }
    }

    fn begin(&mut self, _: &mut Plan, views: &Vec<NodeView>) -> Result<(), Failure> {
        self.has_begun = true;
        if let Err(error) = self.job.project.note_cluster_id(&self.job.ensemble, &self.goal.state.cluster_id)
        {
            self.job.context.warning(format!(
                ".zkctl could not be written ({error}), so this project still records the id of an earlier ensemble"
            ));
        }
        if let Some(arguments) = &self.goal.state.request.move_arguments()
            && let Err(error) = unfinished_move::begin(&self.job.project, &self.job.ensemble, arguments)
        {
            self.job.context.warning(format!(
                ".zkctl could not be written ({error}); if the move is interrupted, run it again"
            ));
        }
        if self.deployment.old_server.is_none() {
            self.save_inventory(views)?;
        }
        Ok(())
    }

    /// `replace` leaves the old host in the inventory for as long as it can: until the old server is about to stop, or has left.
    fn before_step(&mut self, step: &Step, views: &Vec<NodeView>) -> Result<(), Failure> {
        if matches!(step.action, Action::RetireReplaced(_)) || self.deployment.old_server.is_none() {
            self.save_inventory(views)?;
        }
        Ok(())
    }

    fn after_step(&mut self, step: &Step) -> Result<(), Failure> {
        if matches!(step.action, Action::CreateAuthority(_)) {
            self.goal.new_authority = None;
        }
        Ok(())
    }

    async fn recover(&mut self, _: Executor, failure: Failure) -> Failure {
        if failure.step.is_some()
            && let Some(correction) = &self.deployment.after_engine_rollback
            && let Err(why) = self.correct_engines(correction).await
        {
            self.job.context.warning(format!("the inventory still names the new engine: {}", why.what));
        }
        failure
    }

    /// The nodes serve in their roles. If there was nothing to do for a whole ensemble, its status is the result.
    fn verify(&self, views: &Vec<NodeView>) -> Result<(), Failure> {
        let subject = self.deployment.subject.as_ref();
        let is_subject =
            |view: &&NodeView| subject.map_or(self.has_begun, |names| names.contains(&view.node.name));
        for view in views.iter().filter(|view| view.in_inventory).filter(is_subject) {
            runner::serves(view, views)?;
            if let Service::As(mode) = view.service()
                && (mode == Mode::Observer) != (view.node.role == Role::Observer)
            {
                let what = format!(
                    "{} serves as {}, but the inventory lists it as a {}",
                    view.node.name,
                    mode.text(),
                    view.node.role
                );
                return Err(Failure::new(exit::FAILED, what).next(AGAIN));
            }
        }
        if self.goal.state.request.keep_old {
            for kept in views.iter().filter(|view| !view.in_inventory && view.is_running()) {
                runner::serves(kept, views).map_err(|failure| {
                    let without = self.goal.state.request.command_without_keep_old();
                    let next = advice!("{}, or stop the old servers with `{}`", failure.advice(), without);
                    failure.advise(next)
                })?;
            }
        }
        for warning in Rollout::new(&self.goal.state, views).warnings(&self.goal.state, views) {
            self.job.context.warning(warning.to_string());
        }
        Ok(())
    }
}
