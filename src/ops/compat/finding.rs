//! The library's views of a finding of `check` or of the planner. Their advice is only text.

use serde::Serialize;

use super::facts::{NodeView, decode};
use crate::base::failure::Failure;
use crate::base::finding::{self, Severity};
use crate::features::check::{self, CheckedHost};
use crate::planner::fitness;
use crate::planner::goal::Goal;
use crate::rules::plans;
use crate::runner::job::Context;

/// The result of a check that has found something: its cause, and its fix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub severity: Severity,
    /// The affected nodes.
    pub nodes: Vec<String>,
    /// The hosts of these nodes.
    pub hosts: Vec<String>,
    /// For network problems, the nodes from whose hosts the problem was observed.
    pub from: Vec<String>,
    pub what: String,
    pub fix: String,
}

impl Finding {
    fn of(finding::Finding { severity, nodes, hosts, from, what, fix }: finding::Finding) -> Finding {
        Finding { severity, nodes, hosts, from, what, fix: fix.to_string() }
    }

    /// An error that prevents any deploy and concerns no particular host.
    pub fn of_ensemble(why: &Failure) -> Finding {
        Finding::of(finding::Finding::of_ensemble(why))
    }
}

#[derive(Clone, Debug)]
pub struct Checked {
    pub cluster: String,
    /// How many hosts were asked.
    pub hosts: usize,
    /// Most severe first.
    pub findings: Vec<Finding>,
}

pub async fn check(context: &Context, names: &[String]) -> Result<Checked, Failure> {
    let check::Checked { cluster, hosts, findings } = check::check(context, names).await?;
    Ok(Checked { cluster, hosts, findings: findings.into_iter().map(Finding::of).collect() })
}

pub fn findings(goal: &Goal, views: &[NodeView], hosts: &[CheckedHost]) -> Vec<Finding> {
    check::findings(goal, &decode(views), hosts).into_iter().map(Finding::of).collect()
}

pub fn exit_code(findings: &[Finding]) -> u8 {
    findings.iter().map(|finding| finding.severity).min().map_or(0, Severity::exit_code)
}

/// An error that the planner finds in the facts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// Absent if the error is about a member that the inventory does not name.
    pub node: Option<String>,
    pub what: String,
    pub fix: String,
}

impl From<Obstacle> for Finding {
    fn from(Obstacle { node, what, fix }: Obstacle) -> Finding {
        Finding { nodes: Vec::from_iter(node), ..Finding::of(finding::Finding::error(what, fix)) }
    }
}

pub fn obstacles(goal: &Goal, views: &[NodeView]) -> Vec<Obstacle> {
    let obstacle = |finding::Finding { nodes, what, fix, .. }| Obstacle {
        node: nodes.into_iter().next(),
        what,
        fix: fix.to_string(),
    };
    let views = super::facts::judged(&goal.ensemble.name, views);
    plans::obstacles(goal, &views).into_iter().map(obstacle).collect()
}

pub fn needs_root(view: &NodeView) -> Option<(String, String)> {
    fitness::needs_root(&view.decode()).map(|finding| (finding.what, finding.fix.to_string()))
}

#[cfg(test)]
mod tests {
    use serde_json::to_string;

    use super::*;
    use crate::base::advice::Advice;

    #[test]
    fn the_private_finding_has_the_json_of_the_released_one() {
        let finding = finding::Finding::error("it has moved", Advice::allow_move("zk1")).on("zk1");
        assert_eq!(to_string(&finding).unwrap(), to_string(&Finding::of(finding.clone())).unwrap());
    }
}
