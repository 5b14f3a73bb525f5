//! Whether the model agrees with what messages state about the hosts.

use super::checkout::MAIN;
use super::machine::Machine;
use super::network::{CLUSTER, Network};
use super::rules::Run;
use super::world::Relation;
use crate::base::claim::Claim;

fn holds(claim: Claim, run: &Run<'_>, network: &Network) -> bool {
    let deployed_subjects = || {
        let is_named = |dir: &str| run.line.operands.iter().any(|name| dir.ends_with(name));
        run.deployed(network)
            .into_iter()
            .filter(move |(_, dir)| run.line.operands.is_empty() || is_named(dir))
    };
    match claim {
        // A plan is about the state after databases are set aside.
        Claim::NoData if run.line.has("--set-aside") => true,
        // After `destroy --data`, a clone may still have writes that the operator has given up.
        Claim::NoData if network.owed.is_empty() && run.ran.steps.is_empty() => true,
        Claim::NoData => run.available(network).is_disjoint(&network.kept),
        Claim::NotDeployed => deployed_subjects()
            .all(|(machine, dir)| machine.is_left_behind(&dir) || run.is_clone(network, machine, &dir)),
        Claim::NotRunning => deployed_subjects().all(|(machine, dir)| machine.server_in(&dir).is_none()),
        Claim::SecondEnsemble => {
            let rightful = network.rightful_leader().map(|(_, leader)| leader.pid);
            let is_second = |pid: i32| Some(pid) != rightful || !run.lists_member_of(network, pid);
            network.leaders().any(|(_, leader)| leader.cluster == CLUSTER && is_second(leader.pid))
        }
        Claim::NoQuorum => {
            let is_about_old_nodes = run.line.verb == "status" && run.ran.said.contains("a move of cluster");
            is_about_old_nodes
                || !network.leaders().any(|(_, leader)| run.lists_member_of(network, leader.pid))
        }
        Claim::CrashLoop => network.machines.iter().any(|machine| machine.crash_loops().next().is_some()),
        // In the model, nothing but an interruption changes the hosts beside a command.
        Claim::HostsHaveChanged => run.ran.was_interrupted,
        // `check_efficiency` counts these.
        Claim::PlanIsIncomplete => true,
        Claim::OlderInventory => {
            let has_moved_node = |machine: &Machine| {
                machine
                    .node_dirs()
                    .iter()
                    .any(|dir| ["/zk15", "/zk16", "/zk17"].iter().any(|it| dir.ends_with(it)))
            };
            let is_before_a_move = run.before.checkout.has_record("move-of-prod")
                || (run.line.inventory(&run.before.checkout) == MAIN
                    && network.machines.iter().any(has_moved_node));
            run.before.relation != Relation::Current || is_before_a_move
        }
    }
}

/// Fails with a claim that was true neither before the command nor after it.
pub(super) fn check(run: &Run<'_>, after: &Network) -> Result<(), String> {
    // An error of the operating system does not say what a file is for.
    if run.ran.said.contains("(os error") {
        return Err("it shows a raw error of the operating system".into());
    }
    let is_false = |claim: &&Claim| !holds(**claim, run, &run.before.network) && !holds(**claim, run, after);
    run.ran.claims.iter().find(is_false).map_or(Ok(()), |claim| Err(format!("it claims {claim:?}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulator::commands::{Line, Ran};
    use crate::simulator::edits::Edit;
    use crate::simulator::events::Event;
    use crate::simulator::moves::Move::{Deploys, Edits, Happens, Runs, StaleBranch};
    use crate::simulator::moves::Start::{Healthy, Recovered};
    use crate::simulator::samples::after;

    #[test]
    fn commands_make_their_claims() {
        for (claim, start, story, command) in [
            (Claim::NoData, Healthy, &[Happens(Event::Reinstall(&[1, 2, 3]))][..], "deploy"),
            (Claim::NotDeployed, Healthy, &[Runs("destroy")], "status"),
            (Claim::NotRunning, Healthy, &[Runs("stop")], "stop"),
            (Claim::SecondEnsemble, Recovered, &[Happens(Event::Reboot(&[2, 3]))], "check"),
            (Claim::NoQuorum, Healthy, &[Runs("stop")], "status"),
            (
                Claim::CrashLoop,
                Healthy,
                &[Happens(Event::SwapAddresses(2, 3)), Edits(Edit::FollowMachines)],
                "status",
            ),
            (Claim::OlderInventory, Healthy, &[Deploys(Edit::AddObserver), StaleBranch], "deploy"),
        ] {
            let mut world = after(start, story);
            let ran = world.run(&Line::parse(command)).unwrap();
            assert!(ran.claims.contains(&claim), "{claim:?} in\n{}", world.transcript());
        }
    }

    #[test]
    fn a_false_claim_is_found_in_any_wording_if_it_is_shown() {
        let (before, line) = (&Healthy.world(), &Line::parse("status"));
        for claim in [Claim::NoData, Claim::NoQuorum, Claim::HostsHaveChanged] {
            for (output, is_found) in [("note: some new words.", true), ("healthy", false)] {
                claim.worded("some new words");
                let ran = &Ran { claims: Claim::take_shown_in(output), ..Ran::default() };
                let run = Run { before, line, ran, ensemble: before.checkout.ensemble(MAIN).unwrap() };
                assert_eq!(check(&run, &before.network).is_err(), is_found, "{claim:?}");
            }
        }
    }
}
