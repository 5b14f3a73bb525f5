//! Deploys that declare servers lost.

use super::*;

/// Writes that two of three servers acknowledged may be lost with them, so the operator must declare them gone.
#[test]
fn the_last_server_goes_on_alone_when_the_others_are_gone_for_good() {
    let world = World::running("last", "zk1 zk2 zk3");
    world.lose(2..=3);
    world.write(&inventory("zk1", ""));
    assert!(world.run(&Invocation::Deploy).is_err());
    world.run(&Invocation::DeployWithout(&[2, 3])).unwrap();
    assert_eq!(world.shown(), "zk1/1");
}

/// All voters are permanently lost. Their observers have the data, but no vote.
#[test]
fn observers_go_on_when_all_voters_are_gone_for_good() {
    let world = World::running("observers", "zk1 zk2 zk3 zk4o zk5o");
    world.lose(1..=3);
    world.write(&inventory("zk4 zk5", ""));
    assert!(world.run(&Invocation::Deploy).is_err());
    world.run(&Invocation::DeployWithout(&[1, 2, 3])).unwrap();
    assert_eq!(world.shown(), "zk4/2 zk5/2");
    assert!(world.told().contains("Cluster prod may lose acknowledged writes."));
    world.changes_only_the_password();
}

/// The new machines fail while the old ones still serve without a vote.
#[test]
fn the_servers_before_a_move_go_on_when_the_new_ones_are_gone() {
    let world = World::running("moved-back", "zk1 zk2 zk3");
    let old = inventory("zk1 zk2 zk3", "");
    std::fs::write(world.place.join("old.yaml"), &old).unwrap();
    world.write(&inventory("zk4 zk5 zk6", ""));
    world.run(&Invocation::Move(true)).unwrap();
    world.write(&old);
    // The new servers still run, so a move back is enough.
    world.refuses(
        &Invocation::DeployWithout(&[4, 5, 6]),
        "zk4 cannot be treated as permanently lost: 10.0.0.4 answers, and its server runs",
    );
    world.lose(4..=6);
    world.run(&Invocation::DeployWithout(&[4, 5, 6])).unwrap();
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
    world.changes_only_the_password();
}

/// Two machines are reinstalled while the third server waits. The two empty servers must not form a majority.
#[test]
fn hosts_that_were_installed_anew_join_the_server_that_is_left() {
    let world = World::running("anew", "zk1 zk2 zk3");
    ["10.0.0.2", "10.0.0.3"].into_iter().for_each(|host| world.hosts.reinstall(host));
    let outcome = world.run(&Invocation::DeployWithout(&[2, 3])).unwrap();
    let voters = |step: &crate::planner::Step| match &step.action {
        crate::planner::Action::Reconfigure(reconfig) => Some(reconfig.members.voters().count()),
        _ => Some(step.update()?.members.as_ref()?.voters().count()),
    };
    assert_eq!(outcome.plan.steps.iter().map(voters).collect::<Vec<_>>(), [None, Some(1), Some(3), Some(3)]);
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
    world.changes_only_the_password();
}

#[test]
fn stopped_servers_start_without_one_that_is_gone() {
    let world = World::running("stopped-gone", "zk1 zk2 zk3");
    world.hosts.cut("10.0.0.3");
    for name in ["zk1", "zk2", "zk3"] {
        world.hosts.stop(name);
    }
    world.write(&inventory("zk1 zk2", ""));
    world.run(&Invocation::DeployWithout(&[3])).unwrap();
    assert_eq!(world.shown(), "zk1/2 zk2/2");
}

#[test]
fn a_member_that_cannot_be_stopped_is_not_left_out() {
    let world = World::running("unseen", "zk1 zk2 zk3 zk4");
    world.hosts.cut("10.0.0.4");
    world.write(&inventory("zk1 zk2 zk3", ""));
    let failure = world.run(&Invocation::Deploy).unwrap_err();
    assert!(
        failure.what.contains("server 4 (10.0.0.4) is a member") && failure.what.contains("--gone 4"),
        "{failure}"
    );
    assert_eq!(world.shown(), "zk1/4 zk2/4 zk3/4 zk4/4");
    world.hosts.heal();
    world.run(&Invocation::Deploy).unwrap();
    assert_eq!(world.shown(), "zk1/3 zk2/3 zk3/3");
}
