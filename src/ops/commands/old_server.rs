//! The step of `replace` that stops a node's old server, since no two servers may have one id. Its host is not in the new
//! inventory, so the step runs the pipeline on the old one.

use std::sync::Arc;

use crate::event::{Event, Question, Reporter};
use crate::execute::AGAIN;
use crate::facts::NodeView;
use crate::failure::{Failure, exit};
use crate::inventory::{Ensemble, Node};
use crate::job::{Context, Job};
use crate::pipeline::{self, Operation};
use crate::plan::control::leave;
use crate::plan::model::Effect;
use crate::plan::{Action, Plan, Step};

pub(super) struct OldServer {
    /// The ensemble with the node on its old host.
    pub(super) ensemble: Ensemble,
    pub(super) node: Node,
    pub(super) writes: Effect,
}

impl OldServer {
    pub(super) fn step(&self) -> Step {
        let Node { name, host, .. } = &self.node;
        let title = format!("stop the server of {name} on {host} permanently; its data stays there");
        Step { writes: self.writes, ..Step::titled(Action::Retire, vec![name.clone()], title) }
    }

    pub(super) async fn retire(self, context: &Context) -> Result<(), Failure> {
        let context =
            Context { reporter: Arc::new(WithinStep(Arc::clone(&context.reporter))), ..context.clone() };
        let job = Job::new(&context, self.ensemble.clone());
        let outcome = pipeline::run(&job, "replace", false, |_| Ok(self)).await?;
        outcome
            .refused
            .map_or(Ok(()), |failure| Err(failure.state("the old server was not stopped").next(AGAIN)))
    }
}

impl Operation for OldServer {
    type Facts = Vec<NodeView>;

    fn plan(&self, views: &Vec<NodeView>) -> Plan {
        leave(&self.ensemble.name, &self.node.name, views)
    }

    /// The step is part of a plan that the operator has agreed to.
    fn question(&self, _: &Plan, _: &Vec<NodeView>) -> Option<Question> {
        None
    }

    /// The command holds the locks of the others.
    fn locks(&self, view: &NodeView) -> bool {
        view.node.sid == self.node.sid
    }

    fn verify(&self, views: &Vec<NodeView>) -> Result<(), Failure> {
        let unknown = views.iter().filter(|view| self.locks(view)).find_map(NodeView::why_unknown);
        unknown.map_or(Ok(()), |why| {
            Err(Failure::new(exit::PARTIAL, why).state("the old server may still run").next(AGAIN))
        })
    }
}

/// Reports the work of an inner plan, but not the plan and its steps.
struct WithinStep(Arc<dyn Reporter>);

impl Reporter for WithinStep {
    fn report(&self, event: &Event<'_>) {
        if !matches!(event, Event::Plan(_) | Event::Step { .. }) {
            self.0.report(event);
        }
    }
}
