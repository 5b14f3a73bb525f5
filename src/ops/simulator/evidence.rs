//! Situations in which the inventory's path, zkctl's records and the running servers disagree. What runs is believed first.

use super::checkout::{MAIN, MOVED};
use super::commands::{Line, Ran};
use super::edits::{Edit, Level};
use super::events::Event;
use super::moves::Move::{
    Copies, Deploys, Edits, FreshClone, Happens, Relocates, Reverts, Runs, StaleBranch,
};
use super::moves::{MOVE, PINNED_COPY, REPLACE, Start, set};
use super::samples::after;
use super::scripts::INDEX;
use super::world::World;
use crate::base::failure::exit;

/// Runs a command that must keep the rules.
#[track_caller]
fn run(world: &mut World, line: &str) -> Ran {
    world.run(&Line::parse(line)).unwrap()
}

/// Runs a command that must fail without a step. Returns what it has printed.
#[track_caller]
fn refuses(world: &mut World, line: &str) -> String {
    let ran = run(world, line);
    assert!(ran.code != Some(0) && ran.steps.is_empty(), "{}", world.transcript());
    ran.said
}

/// Asserts that this number of voters serve every write that was ever acknowledged.
#[track_caller]
fn assert_serves_all_writes(world: &World, voters: usize) {
    let network = &world.network;
    let Some(leader) = network.rightful_leader() else { panic!("no leader\n{}", world.transcript()) };
    assert!(network.kept.is_subset(&network.writes_of(leader)), "{}", world.transcript());
    let serving = network.ensemble_of(leader.1.pid).filter(|(_, server)| server.votes());
    assert_eq!(serving.count(), voters, "{}", world.transcript());
}

fn pids(world: &World) -> Vec<i32> {
    world.network.servers().map(|(_, server)| server.pid).collect()
}

#[test]
fn a_reverted_relocation_does_not_start_the_stale_copies() {
    let mut world = after(Start::Healthy, &[Relocates, Reverts]);
    assert_serves_all_writes(&world, 3);
    let said = refuses(&mut world, "deploy");
    assert!(said.contains("/srv/copy/"), "{said}");

    let mut stopped = world.clone();
    stopped.expect("stop", 0);
    for line in ["deploy --allow-move zk1,zk2,zk3", "deploy", "start"] {
        run(&mut stopped, line);
        let mut servers = stopped.network.servers().filter(|(_, server)| server.cluster == "prod");
        assert!(servers.all(|(_, it)| it.spec.data.starts_with("/srv/copy/")), "{}", stopped.transcript());
    }

    // The operator follows the advice.
    world.finish().unwrap();
    assert_serves_all_writes(&world, 3);
}

#[test]
fn a_stale_copy_does_not_start_after_the_new_directory_was_destroyed() {
    let mut world = after(Start::Healthy, &[Relocates, Runs("destroy"), FreshClone, StaleBranch]);
    for line in ["deploy", "start"] {
        assert!(refuses(&mut world, line).contains("/srv/copy/disk1/zk1"), "{}", world.transcript());
    }
}

#[test]
fn a_stale_copy_is_known_without_a_unit_an_index_or_the_projects_record() {
    let mut world = after(
        Start::Healthy,
        &[Deploys(set("service/manager", "process")), Relocates, Runs("stop"), Reverts, FreshClone],
    );
    world.network.machines.iter_mut().for_each(|machine| drop(machine.take_below(INDEX)));
    assert!(refuses(&mut world, "deploy").contains("outdated copy"), "{}", world.transcript());
    world.expect("start", 0);
    assert_serves_all_writes(&world, 3);
}

#[test]
fn destroy_with_data_succeeds_beside_the_directories_that_a_move_has_left() {
    after(Start::Healthy, &[Relocates]).expect("destroy --data", 0);
}

#[test]
fn a_pinned_copy_stops_nothing_in_a_fresh_clone_either() {
    let mut world = after(Start::Healthy, &[Deploys(Edit::Pin), FreshClone, Copies(PINNED_COPY)]);
    assert!(refuses(&mut world, "stop").contains(MAIN), "{}", world.transcript());
}

#[test]
fn an_old_checkout_sees_the_servers_that_run_in_other_directories() {
    let mut world = after(Start::Healthy, &[Relocates, StaleBranch]);
    let running = pids(&world);
    assert_ne!(run(&mut world, "status").code, Some(exit::NO_QUORUM), "{}", world.transcript());
    refuses(&mut world, "stop zk1 zk2");
    assert_eq!(pids(&world), running);
}

#[test]
fn nodes_move_to_new_addresses_while_their_units_crash_loop() {
    let mut world =
        after(Start::Healthy, &[Happens(Event::CrashLoop(&[1, 2, 3])), Edits(Edit::FollowMachines)]);
    // The command may begin at any moment of the loops.
    for second in 0..4 {
        let mut world = world.clone();
        for at in 0..3 {
            (0..second).for_each(|_| world.network.pass_second(at));
        }
        world.expect("deploy --allow-move zk1,zk2,zk3", 0);
        assert_serves_all_writes(&world, 3);
    }
    world.finish().unwrap();
}

#[test]
fn a_node_is_replaced_onto_its_clone_whose_unit_crash_loops() {
    let mut world = after(Start::Healthy, &[Happens(Event::CloneWithUnits(3)), Runs(REPLACE)]);
    assert_serves_all_writes(&world, 3);
    assert!(world.network.host(5).server_in("/data/server/zk3").is_some(), "{}", world.transcript());
    assert!(world.network.host(3).servers.is_empty(), "{}", world.transcript());
}

#[test]
fn the_leftover_unit_of_a_clone_is_reported() {
    let mut world = after(Start::Healthy, &[Happens(Event::CloneWithUnits(1))]);
    let said = run(&mut world, REPLACE).said + &run(&mut world, "check").said;
    assert!(said.contains("zkctl-prod-zk1") || said.contains("/data/server/zk1"), "{}", world.transcript());
}

#[test]
fn a_pinned_copy_of_the_inventory_stops_nothing_and_names_the_original() {
    let mut world = after(Start::Healthy, &[Deploys(Edit::Pin), Copies(PINNED_COPY)]);
    let running = pids(&world);
    for line in ["stop", "destroy"] {
        let said = refuses(&mut world, line);
        assert!(said.contains(MAIN), "{said}");
    }
    assert_eq!(pids(&world), running);
}

#[test]
fn stop_and_destroy_do_not_succeed_while_a_nodes_former_host_is_unreachable() {
    for mishap in [Event::BlockSsh(3), Event::Away(&[3])] {
        let world = after(Start::Healthy, &[Happens(mishap), Edits(Edit::SpareHosts(&[2]))]);
        for line in ["stop", "destroy"] {
            let ran = run(&mut world.clone(), line);
            assert!(ran.code != Some(0) && ran.said.contains("10.0.0.3"), "{}", ran.said);
        }
    }
}

#[test]
fn data_that_the_ssh_user_cannot_read_is_not_taken_for_absent() {
    let mut stopped = after(Start::Healthy, &[Deploys(Edit::Pin), Runs("stop")]);
    let mut destroyed = after(Start::Healthy, &[Deploys(Edit::Pin), Runs("destroy")]);
    for world in [&mut stopped, &mut destroyed] {
        world.play(Happens(Event::Unreadable(&[1, 2, 3]))).unwrap();
        for line in ["check", "deploy", "backup"] {
            let said = refuses(world, line);
            assert!(said.contains("/data/disk") && !said.contains("remove `cluster_id`"), "{said}");
        }
    }
}

#[test]
fn the_old_inventory_of_a_finished_move_founds_no_ensemble() {
    let mut world = after(Start::Healthy, &[Runs(MOVE)]);
    assert_eq!(world.checkout.inventory, MOVED);
    world.expect(&format!("destroy -i {MAIN} --data"), 0);
    refuses(&mut world, &format!("deploy -i {MAIN}"));
    assert_serves_all_writes(&world, 3);
}

#[test]
fn the_project_that_deployed_an_ensemble_does_not_accept_an_empty_namesake() {
    let mut world = after(Start::Healthy, &[Edits(Edit::SpareHosts(&[0, 1, 2]))]);
    let laptop = world.checkout.clone();
    world.checkout = laptop.fresh_clone();
    world.expect("deploy", 0);
    world.checkout = laptop;
    assert_ne!(run(&mut world, "status").code, Some(0), "{}", world.transcript());
    refuses(&mut world, "backup");
    assert_eq!(world.backups.len(), 1);
}

/// zk1 keeps its own `server` line, because a modelled server needs a member list.
#[test]
fn a_voter_that_was_made_to_serve_alone_gets_its_peers_back() {
    let mut world = after(Start::Healthy, &[Happens(Event::Away(&[2, 3]))]);
    let (path, machine) = ("/data/server/zk1/conf/zoo.cfg", world.network.host(1));
    let is_kept = |line: &&str| !line.starts_with("server.2=") && !line.starts_with("server.3=");
    let alone: String = machine.text(path).unwrap().split_inclusive('\n').filter(is_kept).collect();
    machine.write(path, &alone);
    world.play(Happens(Event::Crash(&[1]))).unwrap();
    assert_serves_all_writes(&world, 1);

    world.play(Happens(Event::Mend)).unwrap();
    world.expect("stop zk2 zk3 --force", 0);
    world.expect("deploy", 0);
    assert_serves_all_writes(&world, 3);
}

#[test]
fn check_and_deploy_agree_on_a_rebuilt_host_whose_node_gets_a_new_id() {
    let new_id = Edit::Set(Level::Node(2), "id", "9");
    for edits in [&[new_id][..], &[new_id, Edit::Set(Level::Node(2), "name", "zk9")]] {
        let mut world = after(Start::Healthy, &[Happens(Event::Reinstall(&[3]))]);
        edits.iter().for_each(|edit| world.play(Edits(*edit)).unwrap());
        if run(&mut world, "check").code == Some(0) {
            world.expect("deploy", 0);
            assert_serves_all_writes(&world, 3);
        } else {
            refuses(&mut world, "deploy");
        }
    }
}
