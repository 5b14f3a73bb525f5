//! Builds the goal and the plan of a deploy. `check` uses the same code, so it judges exactly what `deploy` would do.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::base::failure::Failure;
use crate::features::certificates::{self, Addresses};
use crate::hosts::facts::NodeView;
use crate::hosts::transport::Program;
use crate::identity::survivors::Histories;
use crate::identity::{DeployRequest, Inquiry, gone};
use crate::inventory::{Ensemble, Inventory, Node};
use crate::planner::converge;
use crate::planner::goal::Goal;
use crate::planner::preparation::{Preparation, prepare};
use crate::planner::render::Renderer;
use crate::planner::step::AuthorityFile;
use crate::planner::{Action, Plan, Step, new_defaults, service_user};
use crate::rules::{Deploy, Situation};
use crate::runner::event::Event;
use crate::runner::job::{self, Context, Job};

/// What a goal is made from, apart from the facts.
pub(crate) struct GoalInputs<'a> {
    /// The job for the ensemble, whose secrets are looked up.
    pub(crate) job: Job<'a>,
    renderer: Arc<Renderer>,
    program: Arc<Program>,
    archive: Option<Arc<Program>>,
    addresses: Addresses,
}

impl<'a> GoalInputs<'a> {
    /// Reads templates, secrets and binaries. Plans will also hide the values of the settings in `more_secrets`.
    pub(crate) async fn load(
        context: &'a Context,
        inventory: &Inventory,
        mut ensemble: Ensemble,
        request: &DeployRequest,
        more_secrets: BTreeSet<String>,
    ) -> Result<GoalInputs<'a>, Failure> {
        ensemble.binary = request.binary.clone().or(ensemble.binary);
        let renderer = job::renderer(&mut ensemble, request.template_dir.as_deref())?;
        let renderer = Arc::new(renderer.hide(more_secrets));
        context.report_all(renderer.warnings(&ensemble), Event::Warning);
        let program = job::program(ensemble.binary.as_deref())?;
        let archive = job::archive(context, &ensemble)?;
        let mut job = Job::for_ensemble(context, inventory, ensemble);
        let addresses = Addresses::find(&job, archive.as_deref()).await;
        Arc::make_mut(&mut job.project).request = Arc::new(request.clone());
        Ok(GoalInputs { job, renderer, program, archive, addresses })
    }

    /// The goal for these facts. Nothing is written.
    pub(crate) fn goal(&self, views: &[NodeView]) -> DeployGoal {
        let Job { context, ensemble, project, .. } = &self.job;
        let mut request = Arc::clone(&project.request);
        for Node { name, sid, .. } in gone::rejoined(&ensemble.name, views, &project.request.gone) {
            context.note(format!("--gone {sid} is ignored, because {name} serves in the recovered ensemble"));
            Arc::make_mut(&mut request).gone.remove(sid);
        }

        // An ensemble that settles during the run must not get steps that the operator has not seen.
        if !new_defaults::is_settled(ensemble, views) {
            Arc::make_mut(&mut request).adopts_defaults = false;
        }

        let issued = certificates::issue(ensemble, views, &self.addresses);
        let certificate_failure = issued.as_ref().err().cloned();
        let issued = issued.unwrap_or_default();

        let mut state =
            job::goal(&self.job, Arc::clone(&self.renderer), Arc::clone(&self.program), request, views);
        state.archive.clone_from(&self.archive);
        state.certificates = issued.certificates;
        DeployGoal { new_authority: issued.new_authority, certificate_failure, ..DeployGoal::new(state) }
    }
}

/// All that a deploy is to achieve.
pub(crate) struct DeployGoal {
    /// The desired state of the hosts.
    pub(crate) state: Arc<Goal>,
    /// A new CA, until it is saved.
    pub(crate) new_authority: Option<AuthorityFile>,
    /// Why the nodes cannot get their certificates. `deploy` fails with it; `check` reports it, and goes on.
    pub(crate) certificate_failure: Option<Failure>,
    /// Where the survivors' txn logs end, after a loss of quorum.
    pub(crate) histories: Histories,
}

impl DeployGoal {
    pub(crate) fn new(state: Goal) -> DeployGoal {
        DeployGoal {
            state: Arc::new(state),
            new_authority: None,
            certificate_failure: None,
            histories: Histories::new(),
        }
    }

    /// The situation of a plain deploy, for a command that only asks what that deploy would do.
    pub(crate) fn trial<'a>(
        &'a self,
        inquiry: Inquiry<'a>,
        inventory: &'a Inventory,
        views: &'a [NodeView],
    ) -> Situation<'a> {
        let (goal, origin) = (&self.state, self.state.ensemble.members());
        let deploy =
            Deploy { verb: "check", goal, inventory, origin, new_node: None, stops_old_server: false };
        Situation::of_deploy(inquiry, deploy, views).planned_by(|| self.plan(views, None))
    }

    /// The steps that are left. `old_server_stop` stops a server that is being replaced, before any other server changes.
    pub(crate) fn plan(&self, views: &[NodeView], old_server_stop: Option<Step>) -> Plan {
        let mut new_users = service_user::to_create(views);
        let views = service_user::as_if_created(views);
        let Preparation { steps: of_databases, notes, views } = prepare(&self.state, &views);
        let mut plan = converge::plan(&self.state, old_server_stop.is_some(), &self.histories, &views);
        if plan.dead_end.is_some() {
            return plan;
        }
        plan.notes.splice(0..0, notes);

        new_users.retain(|node| plan.touched().contains(node.name.as_str()));
        let mut preparations = Vec::from_iter(service_user::step(&new_users));
        if !plan.is_empty()
            && let Some(file) = &self.new_authority
        {
            preparations.push(Step::new(Action::CreateAuthority(file.clone()), Vec::new()));
        }
        preparations.extend(certificates::early_renewal(&self.state, &views, &plan));
        preparations.extend(of_databases);
        preparations.extend(old_server_stop);

        // Uploads stay first: whether the members may be changed at all is known only once the hosts have an agent.
        let uploads = plan.steps.iter().take_while(|step| step.uploads()).count();
        plan.steps.splice(uploads..uploads, preparations);
        plan
    }
}
