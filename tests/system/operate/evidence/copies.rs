//! The base directory is moved with `cp -a`, clients write, and then the inventory has the old base again.

use super::{HOSTS, Hosts, fails, with_sshd, with_systemd};
use crate::rigs::load::Operator;

fn names(nodes: usize) -> Vec<&'static str> {
    HOSTS[..nodes].iter().map(|(name, _)| *name).collect()
}

/// Leaves the servers running in /data/copy, with a write that the directories in the inventory lack.
fn move_and_revert(world: &impl Hosts, nodes: &[&str]) {
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("shell create /before earlier").expect(0);
    world.zkctl("stop --yes").expect(0);
    for host in nodes {
        world.on(host, "cp -a /data/server /data/copy");
    }
    world.edit("/data/server", "/data/copy");
    world.zkctl(&format!("deploy --allow-move {} --yes", nodes.join(","))).expect(0).says("healthy");
    world.zkctl("shell create /after later").expect(0);
    world.edit("/data/copy", "/data/server");
}

fn running_servers_are_seen(world: &impl Hosts, nodes: &[&str]) {
    let servers = || Vec::from_iter(nodes.iter().map(|host| world.servers_on(host)));
    let before = servers();
    assert!(before.iter().all(|server| server.contains("/data/copy/")), "{before:?}");
    let status = world.zkctl("status");
    status.says("/data/copy/zk1");
    assert!(!status.both().contains("NO QUORUM") && !status.both().contains("does not stay up"));
    fails(world, "deploy --yes").says("/data/copy/zk1");
    if nodes.len() == 3 {
        world.zkctl("stop zk1 zk2 --yes").expect(5);
    }
    assert_eq!(servers(), before);
}

fn stale_copies_do_not_start(world: &impl Hosts, nodes: &[&str]) {
    let allow_move = format!("deploy --allow-move {} --yes", nodes.join(","));
    let stop = format!("stop {} --force --yes", nodes.join(" "));
    world.zkctl(&stop).expect(0);
    for line in [&allow_move, "deploy --yes"] {
        fails(world, line).says("/data/copy/zk1");
        for host in nodes {
            assert_eq!(world.servers_on(host), "", "after `{line}`");
        }
    }
    // `start` uses the newer directory if the unit or the epoch shows it, and refuses otherwise.
    let start = world.zkctl("start");
    start.says("/data/copy/zk1");
    for server in nodes.iter().map(|host| world.servers_on(host)) {
        assert!(if start.code == 0 { server.contains("/data/copy/") } else { server.is_empty() }, "{server}");
    }
    world.zkctl(&stop).expect(0);

    // The operator moves the files, as advised.
    for host in nodes {
        let script = "for dir in data txlog; do rm -r /data/server/$node/$dir; cp -a /data/copy/$node/$dir /data/server/$node/; done";
        world.on(host, &format!("set -e; node={host}; {script}"));
    }
    world.zkctl(&allow_move).expect(0).says("healthy");
    assert!(world.servers_on("zk1").contains("/data/server/"));
    world.zkctl("shell get /after").expect(0).says("later");
}

fn the_later_write_is_kept(world: &impl Hosts, nodes: usize) {
    let nodes = names(nodes);
    move_and_revert(world, &nodes);
    running_servers_are_seen(world, &nodes);
    stale_copies_do_not_start(world, &nodes);
}

/// A standalone server keeps its epoch, so only the txn logs show which directory is newer.
#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn a_reverted_move_of_a_standalone_server_loses_no_write() {
    let world = with_sshd(1, "config: { standaloneEnabled: true }\n");
    the_later_write_is_kept(&world, 1);
    assert!(world.word("zk1", "srvr").contains("Mode: standalone"));
}

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn a_reverted_move_of_three_processes_loses_no_write() {
    the_later_write_is_kept(&with_sshd(3, ""), 3);
}

#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn a_reverted_move_of_one_unit_loses_no_write() {
    the_later_write_is_kept(&with_systemd(1), 1);
}

#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn a_reverted_move_of_three_units_loses_no_write() {
    the_later_write_is_kept(&with_systemd(3), 3);
}

/// Neither a unit nor an index leads to the new directory then, as with `connection: local`.
#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn the_old_directory_itself_leads_to_the_new_one() {
    let world = with_sshd(1, "");
    move_and_revert(&world, &["zk1"]);
    world.on("zk1", "rm -r /var/lib/zkctl/nodes");
    stale_copies_do_not_start(&world, &["zk1"]);
}

#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn a_stale_copy_does_not_start_after_the_new_directory_was_destroyed() {
    let world = with_systemd(1);
    move_and_revert(&world, &["zk1"]);
    world.edit("/data/server", "/data/copy");
    world.zkctl("destroy --confirm prod").expect(0);
    world.edit("/data/copy", "/data/server");
    for line in ["deploy --yes", "start"] {
        fails(&world, line).says("/data/copy/zk1/data");
    }
    world.edit("/data/server", "/data/copy");
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("shell get /after").expect(0).says("later");
}

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn destroy_fails_if_it_loses_sight_of_a_node_that_only_its_process_has_shown() {
    let world = with_sshd(1, "");
    world.edit("/data/server", "/data/one/base");
    world.zkctl("deploy --yes").expect(0);
    world.on("zk1", "rm -r /var/lib/zkctl/nodes");
    let file = world.on("zk1", "cat /data/one/base/zk1/conf/zkctl-cluster.json");
    let id = &serde_json::from_str::<serde_json::Value>(&file).unwrap()["id"];
    world.edit("cluster: prod\n", &format!("cluster: prod\ncluster_id: {id}\n"));
    world.edit("/data/one/base", "/data/other/base");
    std::fs::remove_file(world.path(".zkctl/deploy-of-prod")).unwrap();
    fails(&world, "destroy --confirm prod").says("its files were not removed");
}

#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn a_node_that_leaves_systemd_and_its_directory_leaves_no_unit() {
    let world = with_systemd(3);
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("stop zk3 --yes").expect(0);
    // The node takes no file along, and copies the database from the others.
    world.edit("name: zk3,", "name: zk3, paths: { dir: /opt/third }, service: { manager: process },");
    world.zkctl("deploy --allow-move zk3 --yes").expect(0).says("healthy");
    assert!(world.servers_on("zk3").contains("/opt/third/"));
    assert!(!world.on("zk3", "ls -R /etc/systemd/system").contains("zkctl-prod-zk3"));
}
