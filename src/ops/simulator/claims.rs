//! What messages state about the hosts, and whether the model agrees.

use super::network::{CLUSTER, Network};
use super::rules::Run;
use super::world::Relation;

type Holds = fn(&Run<'_>, &Network) -> bool;

/// Phrases of messages, each with the fact that it states.
const CLAIMS: &[(&[&str], Holds)] = &[
    (&["no node has data", "no node has any data", "no reachable node has data"], |run, network| {
        // A plan is about the state after databases are set aside.
        run.line.has("--set-aside") || run.available(network).is_disjoint(&network.kept)
    }),
    (
        &["nothing is deployed", "none of these nodes is deployed", "none of these nodes runs"],
        |run, network| {
            let is_about_processes = run.ran.said.contains("none of these nodes runs");
            let is_named = |dir: &str| run.line.operands.iter().any(|name| dir.ends_with(name));
            run.deployed(network)
                .iter()
                .filter(|(_, dir)| run.line.operands.is_empty() || is_named(dir))
                .all(|(machine, dir)| is_about_processes && machine.server_in(dir).is_none())
        },
    ),
    (&["leads a second ensemble", "formed a second ensemble"], |_, network| {
        let rightful = network.rightful_leader().map(|(_, leader)| leader.pid);
        network.leaders().any(|(_, leader)| leader.cluster == CLUSTER && Some(leader.pid) != rightful)
    }),
    (&["no writes are served now", "NO QUORUM", "the ensemble has no quorum"], |run, network| {
        let is_about_old_nodes = run.line.verb == "status" && run.ran.said.contains("a move of cluster");
        is_about_old_nodes || !network.leaders().any(|(_, leader)| run.lists_member_of(network, leader.pid))
    }),
    (&["it does not stay up"], |run, network| {
        run.reachable(network).iter().any(|machine| machine.crash_loops().next().is_some())
    }),
    // In the model, nothing but a command changes the hosts while it runs.
    (&["something changed on the hosts since the plan was made"], |run, _| run.ran.was_interrupted),
    (&["this inventory is older than the ensemble"], |run, _| {
        run.before.relation != Relation::Current || run.before.checkout.has_record("move-of-prod")
    }),
    // An error of the operating system does not say what a file is for.
    (&["(os error"], |_, _| false),
];

/// Fails with the phrase that was true neither before the command nor after it.
pub(super) fn check(run: &Run<'_>, after: &Network) -> Result<(), String> {
    for (phrases, holds) in CLAIMS {
        if let Some(phrase) = phrases.iter().find(|phrase| run.ran.said.contains(**phrase))
            && !holds(run, &run.before.network)
            && !holds(run, after)
        {
            return Err(format!("it says \"{phrase}\""));
        }
    }
    Ok(())
}
