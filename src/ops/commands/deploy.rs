//! `deploy`, and the part that all commands share which edit the inventory and then apply it.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::liveness::refuse_if_alive;
use super::old_server::OldServer;
use super::secret_file::SecretFile;
use crate::agent::Mode;
use crate::certificates::{self, NewAuthority};
use crate::check::Preflight;
use crate::event::{Event, Question};
use crate::execute::Executor;
use crate::facts::{NodeView, Service};
use crate::failure::{Failure, exit};
use crate::finding::Verdict;
use crate::inventory::{Engine, Inventory, remember, remember_nodes, replace_file};
use crate::job::{Context, Job, Outcome, archive, goal, older_inventory, program, renderer};
use crate::pipeline::{self, Operation};
use crate::plan::converge::{AllowedChanges, Goal, converge as plan_for};
use crate::plan::{Action, Plan, Step};
use crate::service_user;
use crate::transport::unoptimized;
use zkctl_proto::config::{MemberList, Role};

/// Options of `deploy` and the commands built on it.
#[derive(Clone, Debug, Default)]
pub struct ConvergeOptions {
    /// Only show the plan.
    pub dry_run: bool,
    /// The binary, release archive or directory of them for nodes that have none. If absent, the inventory's, or the running one.
    pub binary: Option<PathBuf>,
    /// Templates to use instead of the embedded ones.
    pub template_dir: Option<PathBuf>,
    pub allowed: AllowedChanges,
}

/// An inventory to apply, and what the calling command adds to a plain `deploy`.
pub(super) struct Deployment {
    pub(super) verb: &'static str,
    pub(super) path: PathBuf,
    pub(super) inventory: Inventory,
    /// The inventory's original text, if the file is to be rewritten after consent.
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
}

pub async fn deploy(context: &Context, options: &ConvergeOptions) -> Result<Outcome, Failure> {
    let (path, inventory) = context.inventory()?;
    context.warn(&inventory.warnings);
    converge(context, options, Deployment::new("deploy", path, inventory)).await
}

pub(super) async fn converge(
    context: &Context,
    options: &ConvergeOptions,
    deployment: Deployment,
) -> Result<Outcome, Failure> {
    let mut ensemble = deployment.inventory.ensemble.clone();
    if let Some(name) = options.allowed.moves.iter().find(|name| ensemble.node(name).is_none()) {
        return Err(Failure::new(exit::USAGE, format!("--allow-move {name}: there is no such node")));
    }
    deployment.secret_files.iter().for_each(|file| file.resolve(&mut ensemble));
    let renderer = renderer(&mut ensemble, options.template_dir.as_deref())?.hide(deployment.secrets.clone());
    context.report_all(renderer.warnings(&ensemble), Event::Warning);
    ensemble.binary = options.binary.clone().or(ensemble.binary);
    let program = program(ensemble.binary.as_deref())?;
    let archive = archive(context, &ensemble)?;
    let job = Job::new(context, ensemble);
    let path = deployment.path.clone();
    let addresses = certificates::Addresses::find(&job, archive.as_deref()).await;
    let outcome = pipeline::run(&job, deployment.verb, options.dry_run, |views: &Vec<NodeView>| {
        let mut allowed = options.allowed.clone();
        // A forgotten member that can be reached leaves like any other, and is stopped.
        let is_known =
            |sid| views.iter().any(|view| view.node.sid == sid && (view.in_inventory || view.facts.is_ok()));
        allowed.gone.extend(allowed.forget.iter().filter(|sid| !is_known(**sid)));
        let (certificates, authority) = certificates::issue(&job.ensemble, views, &addresses)?;
        let goal = Arc::new(Goal { archive, certificates, ..goal(&job, renderer, program, allowed, views) });
        Ok(Converge { job: &job, options, deployment, goal, authority, has_begun: false })
    });
    let outcome = outcome.await?;
    if !options.dry_run && outcome.refused.is_none() {
        make_default(&job, &path);
    }
    Ok(outcome)
}

/// Makes this inventory the default for later commands, and keeps its CA file out of git.
fn make_default(job: &Job<'_>, path: &Path) {
    let Job { context, ensemble, .. } = job;
    certificates::ignore_authority(context, ensemble);
    let remembered =
        remember(&context.directory, path).and_then(|()| remember_nodes(&context.directory, ensemble));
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
    options: &'a ConvergeOptions,
    deployment: Deployment,
    goal: Arc<Goal>,
    /// A new CA, until it is saved.
    authority: Option<NewAuthority>,
    has_begun: bool,
}

impl Converge<'_> {
    /// Writes the inventory's new text. From here on, any later `deploy` completes the change.
    fn save_inventory(&self, views: &[NodeView]) -> Result<(), Failure> {
        let Deployment { path, inventory, before: Some(before), secret_files, .. } = &self.deployment else {
            return Ok(());
        };
        let context = self.job.context;
        secret_files.iter().try_for_each(|file| file.save(context))?;
        if let Err(error) = older_inventory::note_edit(self.job, views) {
            context.warning(format!(
                ".zkctl could not be written ({error}); resuming this change may need --allow-older"
            ));
        }
        replace_file(path, before, &inventory.text)
    }
}

impl Operation for Converge<'_> {
    type Facts = Vec<NodeView>;

    fn plan(&self, views: &Vec<NodeView>) -> Plan {
        let (mut new_users, views) = service_user::to_create(&self.deployment.inventory, views);
        let mut plan = plan_for(&self.goal, &views);
        new_users.retain(|node| plan.touched().contains(node.name.as_str()));
        let authority = self.authority.as_ref().filter(|_| !plan.is_empty()).map(NewAuthority::step);
        let old_server = self.deployment.old_server.as_ref().map(OldServer::step);
        // Whether the members may be changed at all is known only once the hosts have an agent.
        let at = plan.steps.iter().take_while(|step| step.action == Action::Upload).count();
        let renewal = certificates::early_renewal(&self.goal, &views, &plan);
        plan.steps.splice(
            at..at,
            [service_user::step(&new_users), authority, renewal, old_server].into_iter().flatten(),
        );
        plan
    }

    async fn check(&self, views: &Vec<NodeView>) -> Result<Verdict, Failure> {
        let (job, Deployment { inventory, origin, new_node, .. }) = (self.job, &self.deployment);
        for view in views.iter().filter(|view| self.options.allowed.gone.contains(&view.node.sid)) {
            refuse_if_alive(job, views, &view.node).await?;
        }
        let new = views.iter().find(|view| Some(&view.node.name) == new_node.as_ref());
        if let Some(why) = new.and_then(NodeView::why_unknown) {
            return Err(Failure::new(exit::PARTIAL, why).state("nothing was changed"));
        }
        if views.iter().any(|view| view.in_inventory && lacks_server(view)) {
            unoptimized(&self.goal.program).into_iter().for_each(|text| job.context.warning(text));
        }
        Ok(Preflight { job, inventory, origin, goal: &self.goal, is_check: false }.verdict(views).await)
    }

    /// A possible loss requires typing the cluster's name.
    fn question(&self, plan: &Plan, _: &Vec<NodeView>) -> Option<Question> {
        let (cluster, Deployment { question, before, path, .. }) =
            (&self.job.ensemble.name, &self.deployment);
        let question = question.clone().unwrap_or_else(|| format!("Change cluster {cluster} like this?"));
        Some(if plan.is_empty() {
            before.as_ref()?;
            Question::plain(format!("No host changes now, only {}.\n{question}", path.display()))
        } else if plan.may_lose_writes {
            Question::typed(format!("Cluster {cluster} may lose acknowledged writes."), cluster)
        } else if plan.stranded_clients > 0 {
            let text = format!("{question}\nClient connections that this ends: {}.", plan.stranded_clients);
            Question::typed(text, cluster)
        } else {
            Question::plain(question)
        })
    }

    fn equip(&self, executor: Executor) -> Executor {
        let (program, archive) = (Arc::clone(&self.goal.program), self.goal.archive.clone());
        Executor { goal: Some(Arc::clone(&self.goal)), program, archive, ..executor }
    }

    fn begin(&mut self, views: &Vec<NodeView>) -> Result<(), Failure> {
        self.has_begun = true;
        if self.deployment.old_server.is_some() { Ok(()) } else { self.save_inventory(views) }
    }

    fn owns(&self, step: &Step, _: &Vec<NodeView>) -> bool {
        step.action != Action::Reconfigure && !step.change.is_empty()
    }

    async fn perform(&mut self, step: &Step, views: &Vec<NodeView>) -> Result<(), Failure> {
        if let Some(authority) = self.authority.take_if(|authority| authority.step() == *step) {
            return authority.save(self.job.context);
        }
        if let Some(old) = self.deployment.old_server.take_if(|old| old.step() == *step) {
            self.save_inventory(views)?;
            return old.retire(self.job.context).await;
        }
        if certificates::renew_early(self.job, &self.goal, views, step).await? {
            return Ok(());
        }
        let nodes = self.job.ensemble.nodes.iter().filter(|node| step.nodes.contains(&node.name));
        service_user::create(self.job, &nodes.cloned().collect::<Vec<_>>()).await
    }

    /// The nodes serve in their roles. If there was nothing to do for a whole ensemble, its status is the result.
    fn verify(&self, views: &Vec<NodeView>) -> Result<(), Failure> {
        let subject = self.deployment.subject.as_ref();
        let is_subject =
            |view: &&NodeView| subject.map_or(self.has_begun, |names| names.contains(&view.node.name));
        for view in views.iter().filter(|view| view.in_inventory).filter(is_subject) {
            pipeline::serves(view, views)?;
            if let Service::As(mode) = view.service()
                && (mode == Mode::Observer) != (view.node.role == Role::Observer)
            {
                let what = format!(
                    "{} serves as {}, and the inventory makes it a {}",
                    view.node.name,
                    mode.text(),
                    view.node.role
                );
                return Err(Failure::new(exit::FAILED, what).next(crate::execute::AGAIN));
            }
        }
        Ok(())
    }
}
