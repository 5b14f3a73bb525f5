//! A node whose cluster file or node file is corrupt.

use super::machine::Entry;
use super::moves::Start;
use super::world::World;

const CLUSTER_FILE: &str = "zkctl-cluster.json";
const NODE_FILE: &str = "zkctl-node.json";

/// Cuts a record of node `number` in half, and returns what zkctl is to say of it.
fn corrupt(world: &mut World, number: usize, name: &str) -> String {
    let path = format!("/data/server/zk{number}/conf/{name}");
    let machine = &mut world.network.machines[number - 1];
    let text = machine.text(&path).unwrap();
    let half = Entry::Text(text[..text.len() / 2].into());
    machine.files.insert(path.clone(), half);
    format!("{path} on 10.0.0.{number} is corrupt (it is cut short)")
}

fn remove_marks(world: &mut World, number: usize) {
    for entry in world.network.machines[number - 1].files.values_mut() {
        if let Entry::Directory(directory) = entry {
            std::sync::Arc::make_mut(directory).owner = None;
        }
    }
}

#[track_caller]
fn assert_says(world: &mut World, line: &str, code: u8, part: &str) {
    assert!(world.expect(line, code).contains(part), "{part} in\n{}", world.transcript());
}

#[test]
fn a_corrupt_record_is_named_and_written_anew() {
    for name in [CLUSTER_FILE, NODE_FILE] {
        let mut world = Start::Healthy.world();
        let fault = corrupt(&mut world, 2, name);
        assert_says(&mut world, "status", 10, &fault);
        assert_says(&mut world, "check", 0, &fault);
        world.clone().expect("stop zk2", 0);
        assert_says(&mut world, "deploy", 0, &fault);
        assert!(!world.expect("status", 0).contains("corrupt"));
    }
}

#[test]
fn the_marks_keep_the_clusters_id_if_all_cluster_files_are_corrupt() {
    let mut world = Start::Healthy.world();
    let id = |world: &World| world.network.machines[0].cluster_file("/data/server/zk1").unwrap().id;
    let before = id(&world);
    for number in 1..=3 {
        corrupt(&mut world, number, CLUSTER_FILE);
    }
    world.expect("deploy", 0);
    assert_eq!(id(&world), before);
}

#[test]
fn without_a_mark_the_other_nodes_show_whose_node_it_is() {
    let mut world = Start::Healthy.world();
    remove_marks(&mut world, 2);
    corrupt(&mut world, 2, CLUSTER_FILE);
    world.expect("deploy", 0);
    assert!(world.network.machines[1].cluster_file("/data/server/zk2").is_some());
}

#[test]
fn a_node_of_unknown_origin_is_stopped_but_not_deployed() {
    let mut world = Start::Healthy.world();
    for number in 1..=3 {
        remove_marks(&mut world, number);
        corrupt(&mut world, number, CLUSTER_FILE);
    }
    assert_says(&mut world, "deploy", 1, "nothing else shows whose node this is");
    world.expect("stop", 0);
}

#[test]
fn a_corrupt_cluster_file_does_not_open_a_node_to_another_cluster() {
    let mut world = Start::Healthy.world();
    for number in 1..=3 {
        corrupt(&mut world, number, CLUSTER_FILE);
    }
    world.checkout.edit(|inventory| inventory["cluster"] = "test".into());
    assert_says(&mut world, "stop", 8, "is marked as that of zk1 of cluster `prod`");
}
