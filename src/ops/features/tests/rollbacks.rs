//! Rollbacks after upgrades that reached only some nodes.

use super::*;

/// Upgrades these nodes, or all, to a binary that differs by `name`.
pub(super) fn upgrade_to(world: &World, name: &str, nodes: &'static [&'static str]) {
    let file = world.place.join(name);
    std::fs::write(&file, format!("{name}, with /conf/zkctl-node.json in it")).unwrap();
    world.run(&Invocation::UpgradeNodes(Some(file), nodes)).unwrap();
}

fn releases(world: &World) -> [String; 3] {
    ["zk1", "zk2", "zk3"].map(|name| world.hosts.node(name).unwrap().process.unwrap().release.unwrap())
}

#[test]
fn a_repeated_rollback_of_a_canary_undoes_no_earlier_upgrade() {
    let world = World::running("rollback-canary", "zk1 zk2 zk3");
    let first = releases(&world);
    upgrade_to(&world, "b", &[]);
    let second = releases(&world);
    upgrade_to(&world, "c", &["zk3"]);
    world.run(&Invocation::Rollback).unwrap();
    world.refuses(&Invocation::Rollback, "zk3 may have been upgraded or rolled back separately from zk1");
    world.refuses(&Invocation::RollbackNodes(&["zk2", "zk3"]), "separately from zk2");
    assert_eq!(releases(&world), second);
    world.run(&Invocation::RollbackNodes(&["zk1", "zk2"])).unwrap();
    assert_eq!(releases(&world)[..2], first[..2]);
}

#[test]
fn a_canary_that_was_upgraded_twice_takes_no_other_node_back_with_it() {
    let world = World::running("rollback-twice", "zk1 zk2 zk3");
    upgrade_to(&world, "b", &[]);
    upgrade_to(&world, "c", &["zk3"]);
    let before = releases(&world);
    upgrade_to(&world, "d", &["zk3"]);
    world.refuses(&Invocation::Rollback, "an earlier upgrade");
    world.run(&Invocation::RollbackNodes(&["zk3"])).unwrap();
    world.refuses(&Invocation::Rollback, "an earlier upgrade");
    assert_eq!(releases(&world), before);
}

#[test]
fn a_node_that_joined_after_the_upgrade_does_not_prevent_the_rollback() {
    let world = World::running("rollback-joined", "zk1 zk2 zk3");
    let first = releases(&world);
    upgrade_to(&world, "b", &[]);
    world.write(&inventory("zk1 zk2 zk3", "binary: ../b\n"));
    world.run(&add("zk4", 4, Role::Observer)).unwrap();
    world.run(&Invocation::Rollback).unwrap();
    assert_eq!(releases(&world), first);
}

#[test]
fn a_canary_that_does_not_answer_takes_no_other_node_back() {
    let world = World::running("rollback-silent", "zk1 zk2 zk3 zk4 zk5");
    let first = releases(&world);
    upgrade_to(&world, "b", &[]);
    let second = releases(&world);
    upgrade_to(&world, "c", &["zk5"]);
    world.hosts.cut("10.0.0.5");
    world.refuses(&Invocation::Rollback, "If that node was upgraded alone as a canary");
    assert_eq!(releases(&world), second);
    world.run(&Invocation::RollbackNodes(&["zk1"])).unwrap();
    assert_eq!(releases(&world)[0], first[0]);
}
