//! Restores on simulated servers whose directories are real ones, on this machine.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::restore;
use crate::base::failure::Failure;
use crate::features::backup::manifest::Manifest;
use crate::features::tests::{World, deployed, inventory};
use crate::hosts::agent::protocol::TakenPort;
use crate::hosts::transport::{Command, Output, run_here};
use crate::runner::job::Outcome;
use crate::simulator::Hosts;

const NODES: [&str; 3] = ["zk1", "zk2", "zk3"];

/// Whether a command is one of the scripts of a restore. These run on the real directories, and then on the modelled ones.
fn is_of_restore(command: &Command) -> bool {
    let scripts = [
        include_str!("../../hosts/database/epochs.sh"),
        include_str!("../../hosts/database/copy.sh"),
        include_str!("../../hosts/database/bar.sh"),
        include_str!("../../hosts/database/swap.sh"),
        include_str!("../../hosts/database/admit.sh"),
    ];
    command.words.iter().any(|word| scripts.iter().any(|script| word.ends_with(script)))
}

/// Runs a command on this machine, and returns its output if it has failed.
fn failure_here(command: &Command) -> Option<Output> {
    Some(run_here(command)).filter(|output| output.code != Some(0))
}

/// An ensemble with data, and a counter of commands. Command number `fails` fails: after doing its work if the number is odd.
fn place(fails: usize) -> (World, Arc<AtomicUsize>) {
    let world = World::new(&format!("restore-{fails}"), "zk1 zk2 zk3");
    let base = world.place.join("hosts");
    world.write(&inventory("zk1 zk2 zk3", &format!("paths: {{ base: {} }}\n", base.display())));
    deployed(&world);
    for name in NODES {
        let dir = base.join(name);
        fs::create_dir_all(dir.join("data/version-2")).unwrap();
        fs::create_dir_all(dir.join("txlog/version-2")).unwrap();
        fs::write(dir.join("data/myid"), &name[2..]).unwrap();
        fs::write(dir.join("data/version-2/snapshot.5"), "old").unwrap();
    }
    let counter = Arc::new(AtomicUsize::new(0));
    let calls = Arc::clone(&counter);
    world.hosts.answer_commands(move |_, command| {
        if !is_of_restore(command) {
            return None;
        }
        let is_fault = calls.fetch_add(1, Ordering::Relaxed) == fails;
        let is_done = !is_fault || fails & 1 == 1;
        let failure = is_done.then(|| failure_here(command)).flatten();
        if is_fault { Some(Output::example(255, "", "the connection was lost")) } else { failure }
    });
    (world, counter)
}

fn restored(world: &World) -> Result<Outcome, Failure> {
    let snapshot = world.place.join("snapshot.1000500000001");
    let write = Box::new(move |_| {
        fs::write(&snapshot, Hosts::empty_snapshot()).map(|()| snapshot).map_err(|e| e.to_string())
    });
    world.block_on(restore(&world.context(), (&Manifest::example(), None), false, write))
}

/// For each server that can start, whether it would start with the restored data.
fn startable(world: &World) -> BTreeSet<bool> {
    let dir = |name: &&&str| world.place.join("hosts").join(name).join("data");
    let admitted =
        NODES.iter().filter(|name| fs::read_to_string(dir(name).join("myid")).unwrap().trim() == &name[2..]);
    admitted.map(|name| dir(&name).join("version-2/snapshot.1000500000001").exists()).collect()
}

#[test]
fn whatever_fails_no_ensemble_can_start_that_was_restored_in_part() {
    for call in 0.. {
        let (world, calls) = place(call);
        let first = restored(&world);
        let states = startable(&world);
        assert!(
            states.len() < 2,
            "some would start with the old data and some with the new, after call {call}"
        );
        let runs = |name: &&str| world.hosts.node(name).is_some_and(|node| node.process.is_some());
        if calls.load(Ordering::Relaxed) <= call {
            first.unwrap();
            assert!(call >= 15 && NODES.iter().all(runs) && states == BTreeSet::from([true]));
            return;
        }
        let failure = first.unwrap_err();
        assert!(failure.next.is_some() && failure.state.is_some(), "{failure}");
        restored(&world).unwrap();
        assert!(NODES.iter().all(runs) && startable(&world) == BTreeSet::from([true]), "after call {call}");
    }
}

/// A host that returns no facts when the servers are stopped may still run its server.
#[test]
fn no_database_is_replaced_while_a_server_may_run() {
    let (world, _) = place(usize::MAX);
    let hosts = world.hosts.clone();
    world.hosts.answer_commands(move |host, command| {
        if host == "10.0.0.1" && command.input != crate::hosts::transport::Input::None {
            hosts.mute(host);
        }
        is_of_restore(command).then(|| failure_here(command)).flatten()
    });
    let failure = restored(&world).unwrap_err();
    assert!(failure.what.contains("its host did not report its state"), "{failure}");
    assert_eq!(startable(&world), BTreeSet::from([false]));
}

#[test]
fn a_restore_needs_deployed_nodes_and_most_voters() {
    let world = World::new("restore-refused", "zk1 zk2 zk3");
    let refused = |world: &World| restored(world).unwrap().refused.unwrap().what.clone();
    assert!(refused(&world).contains("run `zkctl deploy`"), "{}", refused(&world));
    deployed(&world);
    world.hosts.stop("zk1");
    world.hosts.distort("zk1", |facts| facts.taken_ports = vec![TakenPort { port: 2181, by: None }]);
    assert!(refused(&world).contains("port 2181 is in use by a process"), "{}", refused(&world));
    world.hosts.distort("zk1", |_| {});
    world.hosts.cut("10.0.0.1");
    world.hosts.cut("10.0.0.2");
    assert!(refused(&world).contains("too few voters can be reached"), "{}", refused(&world));
}

#[test]
fn stages_of_processes_with_one_id_do_not_remove_each_other() {
    let dir = crate::base::scratch::dir("stages");
    let [first, second] = [(); 2].map(|()| super::store::Stage::new(&dir).unwrap());
    drop(second);
    assert!(first.0.is_dir());
}
