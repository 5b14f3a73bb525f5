//! Carries the values of the ensemble's secret from a member to the nodes that lack them. They exist only in this process's memory, and
//! on the standard streams of the agents.

use std::collections::BTreeMap;

use super::{AGAIN, CONTROL_TIMEOUT, Executor};
use crate::base::failure::{Failure, exit};
use crate::hosts::agent::protocol::{NodeSpec, Request, Response};
use crate::hosts::agent::secret::{SecretValue, SecretValues};
use crate::hosts::facts::NodeView;
use crate::planner::secret::Rollout;
use crate::planner::secret_values::Source;
use zkctl_proto::ids::Sid;

impl Executor {
    /// The values that each of `nodes` needs at its next stage, and does not have.
    pub(super) async fn missing_values(
        &self,
        rollout: &Rollout,
        nodes: &[NodeView],
        views: &[NodeView],
    ) -> Result<BTreeMap<Sid, SecretValues>, Failure> {
        let (mut known, mut missing) = (SecretValues::new(), BTreeMap::<Sid, SecretValues>::new());
        for view in nodes.iter().filter(|view| view.in_inventory) {
            let facts = view.facts.as_ref().ok().and_then(|facts| facts.secret.as_ref());
            for name in rollout.needed(view) {
                let own = facts.and_then(|facts| facts.fingerprints.get(&name));
                let source =
                    rollout.source(&name, views).map_err(|it| Failure::listing(exit::FAILED, [&*it]))?;
                let value = match source {
                    Source::Node(_, print) if own.is_some_and(|own| own == print) => continue,
                    _ if let Some(value) = known.get(&name) => value.clone(),
                    Source::Node(holder, print) => self.read_value(holder, &name, print).await?,
                    Source::Draw => SecretValue::draw().map_err(|error| {
                        Failure::new(exit::FAILED, format!("no secret could be made: {error}"))
                    })?,
                    Source::Unknown => {
                        let what =
                            format!("cannot tell whether a host has `{name}` of the ensemble's secret");
                        let next = "let the ssh user read conf/zkctl-secret on each host, as with `ssh.become: sudo`";
                        return Err(Failure::new(exit::FAILED, what).next(next));
                    }
                };
                known.insert(name.clone(), value.clone());
                missing.entry(view.node.sid).or_default().insert(name, value);
            }
        }
        Ok(missing)
    }

    async fn read_value(
        &self,
        holder: &NodeView,
        name: &str,
        fingerprint: &str,
    ) -> Result<SecretValue, Failure> {
        let request = Request::ReadSecret(NodeSpec::of(&self.ensemble, &holder.node));
        let value = match self.fleet.ask(&self.ensemble, &holder.node, &request, CONTROL_TIMEOUT).await {
            Ok(Response::Secret(mut values)) => {
                values.remove(name).filter(|it| it.fingerprint() == fingerprint)
            }
            Ok(_) => None,
            Err(why) => {
                return Err(self.failure_on(&holder.node, "the ensemble's secret could not be read", why));
            }
        };
        let what = || format!("{}: `{name}` of the ensemble's secret has just changed", holder.node.name);
        value.ok_or_else(|| Failure::new(exit::FAILED, what()).next(AGAIN))
    }
}
