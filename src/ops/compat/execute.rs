//! The library's `Executor`, which runs the plans of a program's own planner.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::facts::{NodeView, decode, encode};
use crate::base::failure::Failure;
use crate::hosts::facts;
use crate::hosts::transport::{Fleet, Program};
use crate::identity::{Intent, MemberHistory};
use crate::inventory::Ensemble;
use crate::planner::goal::Goal;
use crate::planner::view::Plan;
use crate::rules::Situation;
use crate::runner::event::{Question, Reporter};
use crate::runner::executor::{self, needs_client_reconfig};
use crate::runner::{self, Operation};

/// Plans the remaining steps from fresh facts.
pub type Planner = Arc<dyn Fn(&[NodeView]) -> Plan + Send + Sync>;

#[derive(Clone)]
pub struct Executor {
    pub ensemble: Arc<Ensemble>,
    pub fleet: Arc<Fleet>,
    pub planner: Planner,
    /// The desired state of the nodes' files; absent for commands that change none.
    pub goal: Option<Arc<Goal>>,
    /// The binary for hosts without an agent.
    pub agent: Arc<Program>,
    /// The binary for servers: `agent`, unless the operator named another.
    pub program: Arc<Program>,
    /// The archive of Apache ZooKeeper, if zkctl installs it somewhere.
    pub archive: Option<Arc<Program>>,
    pub reporter: Arc<dyn Reporter>,
    /// Set when the operator wants to stop after the present step.
    pub interrupted: Arc<AtomicBool>,
}

impl Executor {
    /// Executes a plan that the operator agreed to, given facts gathered since. Succeeds only if, in the end, every host with a
    /// step in the plan responds and has nothing left to do.
    pub async fn run(&self, agreed: &Plan, views: Vec<NodeView>) -> Result<(), Failure> {
        let mut planner = Arc::clone(&self.planner);
        runner::execute(&self.to_executor(), &mut planner, &agreed.to_plan(), decode(&views)).await.map(drop)
    }

    /// Checks that Apache ZooKeeper permits the plan's reconfigs. The check needs an agent, so uploads run first.
    pub async fn prepare(&self, plan: &Plan, views: &[NodeView]) -> Result<(), Failure> {
        let executor = self.to_executor();
        let plan = plan.to_plan();
        let views = &decode(views);
        if let Some(step) = plan.steps.first()
            && step.uploads()
            && needs_client_reconfig(views)
        {
            executor.execute(step, &plan, views, &MemberHistory::default()).await?;
        }
        executor.check_reconfig_permission(&plan, views).await
    }

    fn to_executor(&self) -> executor::Executor {
        let Executor { ensemble, fleet, planner: _, goal, agent, program, archive, reporter, interrupted } =
            self.clone();
        executor::Executor {
            approver: None,
            project: Arc::default(),
            ensemble,
            fleet,
            goal,
            agent,
            program,
            archive,
            reporter,
            interrupted,
        }
    }
}

impl Operation for Planner {
    type Facts = Vec<facts::NodeView>;

    /// The program's planner has judged the nodes, and its intent is unknown, so no rule may bind it.
    fn situation<'a>(&'a self, views: &'a Vec<facts::NodeView>) -> Situation<'a> {
        Situation::new("", Intent::Stop, views).acting_on(|_| false)
    }

    fn plan(&self, views: &Vec<facts::NodeView>) -> crate::planner::Plan {
        self(&encode(views)).to_plan()
    }

    fn question(&self, _: &crate::planner::Plan, _: &Vec<facts::NodeView>) -> Option<Question> {
        None
    }

    fn verify(&self, _: &Vec<facts::NodeView>) -> Result<(), Failure> {
        Ok(())
    }
}
