//! Builds the goal and the plan of a deploy. `check` uses the same code, so it judges exactly what `deploy` would do.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use crate::base::failure::Failure;
use crate::features::certificates::{self, Addresses};
use crate::hosts::facts::NodeView;
use crate::hosts::transport::Program;
use crate::inventory::{Ensemble, Inventory};
use crate::planner::converge::{JudgedPlan, OtherSteps, Recovery, judged};
use crate::planner::goal::{AllowedChanges, Goal};
use crate::planner::preparation::{Preparation, prepare};
use crate::planner::render::Renderer;
use crate::planner::step::{AuthorityFile, PasswordSwitch};
use crate::planner::{Action, Step, service_user};
use crate::rules::{Deploy, Invocation, Situation};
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
        templates: Option<&Path>,
        more_secrets: BTreeSet<String>,
    ) -> Result<GoalInputs<'a>, Failure> {
        let renderer = Arc::new(job::renderer(&mut ensemble, templates)?.hide(more_secrets));
        context.report_all(renderer.warnings(&ensemble), Event::Warning);
        let program = job::program(ensemble.binary.as_deref())?;
        let archive = job::archive(context, &ensemble)?;
        let job = Job::for_ensemble(context, inventory, ensemble);
        let addresses = Addresses::find(&job, archive.as_deref()).await;
        Ok(GoalInputs { job, renderer, program, archive, addresses })
    }

    /// The goal for these facts. Nothing is written.
    pub(crate) fn goal(&self, allowed: AllowedChanges, views: &[NodeView]) -> DeployGoal {
        let issued = certificates::issue(&self.job.ensemble, views, &self.addresses);
        let certificate_failure = issued.as_ref().err().cloned();
        let issued = issued.unwrap_or_default();

        let mut state =
            job::goal(&self.job, Arc::clone(&self.renderer), Arc::clone(&self.program), allowed, views);
        state.archive.clone_from(&self.archive);
        state.certificates = issued.certificates;
        DeployGoal {
            state: Arc::new(state),
            new_authority: issued.new_authority,
            password_switch: None,
            certificate_failure,
            recovery: Recovery::default(),
        }
    }
}

/// All that a deploy is to achieve.
pub(crate) struct DeployGoal {
    /// The desired state of the hosts.
    pub(crate) state: Arc<Goal>,
    /// A new CA, until it is saved.
    pub(crate) new_authority: Option<AuthorityFile>,
    /// The switch of session passwords that follows once all hosts have the desired state.
    pub(crate) password_switch: Option<PasswordSwitch>,
    /// Why the nodes cannot get their certificates. `deploy` fails with it; `check` reports it, and goes on.
    pub(crate) certificate_failure: Option<Failure>,
    pub(crate) recovery: Recovery,
}

impl DeployGoal {
    pub(crate) fn situation<'a>(
        &'a self,
        invocation: Invocation<'a>,
        views: &'a [NodeView],
    ) -> Situation<'a> {
        let deploy = Deploy { goal: &self.state, recovery: &self.recovery, invocation: Some(invocation) };
        Situation::of_deploy(deploy, views)
    }

    /// The steps that are left. `old_server_stop` stops a server that is being replaced, before any other server changes.
    pub(crate) fn plan(
        &self,
        inventory: &Inventory,
        views: &[NodeView],
        old_server_stop: Option<Step>,
    ) -> JudgedPlan {
        let mut new_users = service_user::to_create(inventory, views);
        let views = service_user::as_if_created(inventory, views);
        let Preparation { steps: of_databases, notes, views } =
            prepare(&self.state, &self.recovery.choices, &views);
        let other =
            OtherSteps { stops_old_server: old_server_stop.is_some(), switch: self.password_switch.as_ref() };
        let JudgedPlan { mut plan, verdict } = judged(&self.state, other, &self.recovery, &views);
        if plan.dead_end.is_some() {
            return JudgedPlan { plan, verdict };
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
        JudgedPlan { plan, verdict }
    }
}
