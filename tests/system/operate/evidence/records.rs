//! Inventories that the project's own records contradict.

use std::fs;

use super::{HOSTS, Hosts as _, INVENTORY, fails, inventory, with_sshd};
use crate::rigs::load::Operator as _;
use crate::rigs::ssh_hosts::SshHosts;

const FIRST: &str = HOSTS[0].1;
const SECOND: &str = HOSTS[1].1;

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn the_project_s_records_tell_the_deployed_ensemble_from_others() {
    let mut world = with_sshd(2, "");
    world.write(INVENTORY, &inventory(1, "service: { manager: process }\n"));
    world.zkctl("deploy --yes").expect(0);
    let server = world.servers_on("zk1");
    a_pinned_copy_stops_nothing(&world);
    an_unreachable_former_host_is_no_success(&mut world);
    a_namesake_is_not_accepted(&world);
    assert_eq!(world.servers_on("zk1"), server);
    the_old_inventory_of_a_move_founds_nothing(&world);
}

fn a_pinned_copy_stops_nothing(world: &SshHosts) {
    let original = world.read(INVENTORY);
    world.pin();
    let ports = "defaults: { client_port: 3181, quorum_port: 3182, election_port: 3183 }\n";
    world.write(
        "inventories/test.yaml",
        &(world.read(INVENTORY).replace("/data/server", "/data/test") + ports),
    );
    for line in ["stop --yes", "destroy --confirm prod"] {
        fails(world, &format!("{line} -i inventories/test.yaml")).says("prod.yaml describes it");
    }
    fs::remove_file(world.path("inventories/test.yaml")).unwrap();
    world.write(INVENTORY, &original);
}

fn an_unreachable_former_host_is_no_success(world: &mut SshHosts) {
    world.stop_sshd("zk1");
    world.end_connections();
    world.edit(FIRST, SECOND);
    for line in ["stop --yes", "destroy --confirm prod"] {
        fails(world, line).says(FIRST);
    }
    world.edit(SECOND, FIRST);
    world.start_sshd("zk1");
}

fn a_namesake_is_not_accepted(world: &SshHosts) {
    world.edit(FIRST, SECOND);
    world.write("ci/inventories/prod.yaml", &world.read(INVENTORY));
    world.shell("cd ci && zkctl deploy --yes").expect(0);
    for line in ["status", "backup --to ."] {
        fails(world, line).says("another ensemble than the one that this project has deployed");
    }
    world.shell("cd ci && zkctl destroy --data --confirm prod").expect(0);
    world.edit(SECOND, FIRST);
}

fn the_old_inventory_of_a_move_founds_nothing(world: &SshHosts) {
    let new = world.read(INVENTORY).replace(FIRST, SECOND).replace("zk1, id: 1", "zk2, id: 2");
    world.write("inventories/new.yaml", &new);
    world.zkctl(&format!("move inventories/new.yaml --from {INVENTORY} --yes")).expect(0);
    world.zkctl(&format!("destroy -i {INVENTORY} --data --confirm prod")).expect(0);
    fails(world, &format!("deploy -i {INVENTORY} --yes"));
    assert_eq!(world.servers_on("zk1"), "");
    world.zkctl("status -i inventories/new.yaml").expect(0);
}
