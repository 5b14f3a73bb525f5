//! Hosts that were changed by hand, or reinstalled.

use std::fs;

use harness::wait::until;

use super::{Hosts as _, INVENTORY, fails, inventory, with_sshd};
use crate::rigs::load::Operator as _;
use crate::rigs::ssh_hosts::SshHosts;

fn run_script(world: &SshHosts, node: &str, command: &str) {
    world.on(node, &format!("/data/server/{node}/bin/zkServer.sh {command} </dev/null"));
}

fn until_in_mode(world: &SshHosts, node: &str, modes: &[&str]) {
    until(&format!("{node} is {modes:?}"), || {
        world.listens(node, 2181) && modes.iter().any(|mode| world.word(node, "srvr").contains(mode))
    });
}

fn reinstall(world: &SshHosts, node: &str) {
    run_script(world, node, "stop");
    world.on(node, "rm -rf /data/server /var/lib/zkctl/*");
}

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn data_that_the_ssh_user_cannot_read_is_not_taken_for_absent() {
    let world = with_sshd(1, "ssh: { user: deploy }\n");
    world.add_operator("zk1", "/bin/sh", "unused", "");
    world.edit("base: /data/server", "base: /data/server, data: /data/disk/data, txlog: /data/disk/txlog");
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("shell create /kept value").expect(0);
    world.pin();
    for ending in ["stop --yes", "destroy --confirm prod"] {
        world.zkctl(ending).expect(0);
        world.on("zk1", "chown root /data/disk && chmod 700 /data/disk");
        for line in ["check", "deploy --yes", "backup --to ."] {
            let said = fails(&world, line).says("may not read /data/disk").both();
            assert!(!said.contains("remove `cluster_id`") && !said.contains("no node has data"), "{said}");
        }
        world.on("zk1", "chown deploy /data/disk");
        world.zkctl("deploy --yes").expect(0);
        world.zkctl("shell get /kept").expect(0).says("value");
    }
    world.on("zk1", "chown root /data/server/zk1 /data/disk && chmod 700 /data/server/zk1 /data/disk");
    fails(&world, "check").says("ssh.become: sudo");
}

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn a_voter_that_was_made_standalone_gets_its_peers_back() {
    let world = with_sshd(3, "");
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("shell create /before earlier").expect(0);
    until("zk1 has the write", || world.zkctl("shell --server 192.168.10.126:2181 get /before").code == 0);
    for node in ["zk2", "zk3", "zk1"] {
        run_script(&world, node, "stop");
    }
    world.on("zk1", "sed -i '/^server[.]/d' /data/server/zk1/conf/zoo.cfg");
    run_script(&world, "zk1", "start");
    until_in_mode(&world, "zk1", &["Mode: standalone"]);
    world.zkctl("shell --server 192.168.10.126:2181 create /alone later").expect(0);
    for node in ["zk2", "zk3"] {
        run_script(&world, node, "start");
    }
    until_in_mode(&world, "zk2", &["Mode: leader", "Mode: follower"]);

    fails(&world, "status");
    fails(&world, "deploy --yes").says("zkctl stop NODE --force");
    world.zkctl("stop zk2 zk3 --force --yes").expect(0);
    world.zkctl("deploy --yes").expect(0).says("healthy: 3 of 3 voters serve");
    for (_, address) in super::HOSTS {
        world.zkctl(&format!("shell --server {address}:2181 get /alone")).expect(0).says("later");
    }
}

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn check_and_deploy_agree_on_a_rebuilt_host_whose_node_gets_a_new_id() {
    let world = with_sshd(3, "");
    world.zkctl("deploy --yes").expect(0);
    reinstall(&world, "zk3");
    world.edit("id: 3", "id: 9");
    let before = [world.servers_on("zk1"), world.servers_on("zk2")];
    for line in ["check", "deploy --yes"] {
        fails(&world, line).says("while server 3 is still a member with the same ports");
    }
    assert_eq!([world.servers_on("zk1"), world.servers_on("zk2")], before);

    // The operator follows the advice.
    let with_new_id = world.read(INVENTORY);
    world.write(INVENTORY, &inventory(2, "service: { manager: process }\n"));
    world.zkctl("deploy --yes").expect(0);
    world.write(INVENTORY, &with_new_id);
    world.zkctl("check").expect(0);
    world.zkctl("deploy --yes").expect(0).says("healthy: 3 of 3 voters serve");
}

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn a_host_is_reinstalled_after_the_key_of_the_ca_was_lost() {
    let world = with_sshd(3, "tls: { clients: required }\n");
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("shell create /kept value").expect(0);
    fs::remove_file(world.path("inventories/prod-authority.pem")).unwrap();
    reinstall(&world, "zk3");
    let before = [world.servers_on("zk1"), world.servers_on("zk2")];

    world.zkctl("deploy --yes").expect(3).says("`zkctl tls rotate --force` replaces the CA");
    world.zkctl("tls rotate --force --yes").expect(0);
    world.zkctl("deploy --yes").expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl("deploy --yes").expect(0).says("nothing to change");
    world.zkctl("tls rotate --finish --yes").expect(0).says("the CA rotation is complete");
    world.zkctl("status").expect(0);
    world.zkctl("shell get /kept").expect(0).says("value");
    assert_eq!([world.servers_on("zk1"), world.servers_on("zk2")], before);
}
