//! Apache ensembles in which each server's own `server.N` line has `0.0.0.0` or a private address.

use crate::operate::hosts::HOSTS;
use crate::rigs::manual_apache::{ManualApache, members};
use crate::rigs::ssh_hosts::SshHosts;
use harness::command::Finished;
use harness::log::Log;
use harness::wait::until;

const INVENTORY: &str = "inventories/zookeeper.yaml";
const HEALTHY: &str = "healthy: 3 of 3 voters serve";

fn private_address(id: usize) -> String {
    format!("10.0.{id}.5")
}

/// Hosts that know only their private addresses. Each has a gateway of its own, which has the address in `HOSTS`.
fn behind_nat() -> SshHosts {
    let mut world = SshHosts::new(&[]);
    for (id, (name, public, data_mb)) in (1..).zip(HOSTS) {
        let (gate, private) = (format!("gate{id}"), private_address(id));
        world.add_host(&gate, public, 1);
        world.add_hosts_behind(&gate, &format!("10.0.{id}.1/24"), &[(name, &private, data_mb)]);
        world.on(name, &format!("ip route add 192.168.10.0/24 via 10.0.{id}.1"));
        let rules = format!(
            "add table ip nat
             add chain ip nat in {{ type nat hook prerouting priority -100; }}
             add chain ip nat out {{ type nat hook postrouting priority 100; }}
             add rule ip nat in iifname eth0 dnat to {private}
             add rule ip nat out oifname eth0 masquerade"
        );
        world.on(&gate, &format!("echo 1 >/proc/sys/net/ipv4/ip_forward && nft '{rules}'"));
    }
    world
}

/// Starts Apache's servers, each with the host that `own` gives for its id in its own line.
fn start(world: &SshHosts, own: impl Fn(usize) -> String) {
    let list = members(&HOSTS.map(|(_, address, _)| address));
    for (id, (name, address, _)) in (1..).zip(HOSTS) {
        let lines = list.replace(address, &own(id));
        // The database lies outside of the installation, as `migrate --finish` requires.
        let commands = ManualApache { id, dir: &format!("/data/{name}"), port: 2181 }.commands(&lines);
        let commands = commands.replace(&format!("Dir=/data/{name}/"), "Dir=/data/database/");
        world.on(name, &format!("mkdir -p /data/database/data && echo {id} >/data/database/data/myid"));
        world.on(name, &commands);
        // Apache ZooKeeper answers a lower id by calling the address in that server's own line, so the higher id must call first.
        until(&format!("{name} takes part in elections"), || world.listens(name, 2183));
    }
    let ask = "(exec 3<>/dev/tcp/127.0.0.1/2181 && printf srvr >&3 && cat <&3) 2>/dev/null || true";
    for (name, ..) in HOSTS {
        until(&format!("{name} serves"), || world.on(name, ask).contains("Mode: "));
    }
}

/// Imports the ensemble, which `deploy` then leaves as it is.
fn import(world: &SshHosts) -> Finished {
    let imported = world.zkctl("import 192.168.10.126").expect(0);
    imported.says("would change nothing either");
    assert!(!imported.both().contains("member list") && !world.read(INVENTORY).contains("address:"));
    world.zkctl("deploy --dry-run --exit-code").expect(0).says("nothing to change");
    world.zkctl("check").expect(0);
    world.zkctl("create /kept before").expect(0);
    imported
}

fn migrate(world: &SshHosts, arguments: &str) {
    world.zkctl(&format!("migrate {arguments} --yes")).expect(0).says(HEALTHY);
    world.zkctl("get /kept").expect(0).says("before");
}

#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn servers_that_listen_on_the_wildcard_are_taken_over() {
    let world = SshHosts::new(&HOSTS);
    start(&world, |_| "0.0.0.0".into());
    import(&world);
    // An earlier release has imported the address of the own line.
    let earlier =
        world.read(INVENTORY).replace("host: 192.168.10.126", "host: 192.168.10.126, address: 0.0.0.0");
    world.write("earlier.yaml", &earlier);
    world.zkctl("deploy earlier.yaml --yes").expect(1).says("address: 192.168.10.126");

    world.zkctl("restart zk1 --yes").expect(0).says(HEALTHY);
    migrate(&world, "--to zkctl zk1");
    world.zkctl("deploy --dry-run --exit-code").expect(0).says("nothing to change");
    migrate(&world, "--to zkctl");
    migrate(&world, "--to apache");
}

#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn servers_behind_nat_are_taken_over() {
    let world = behind_nat();
    start(&world, private_address);
    let cannot_call = "cannot connect to 10.0.1.5, which is in its own `server.1` line";
    import(&world).says(cannot_call);
    world.zkctl("restart zk1 --yes").expect(8).says(cannot_call);

    // The control: Apache's server does not get back in when it is restarted by hand.
    world.on("zk1", "cd /data/zk1 && bin/zkServer.sh restart");
    Log::of(|| world.on("zk2", "cat /data/zk2/logs/*")).wait_for("at election address /10.0.1.5:2183");
    world.zkctl("status").says("2 of 3 voters serve");
    let text = world.read(INVENTORY);
    world.write(INVENTORY, &text.replace("id: 1,", "id: 1, config: { snapCount: 5000 },"));
    world.zkctl("deploy --yes").expect(0).says(HEALTHY);

    migrate(&world, "--to zkctl");
    migrate(&world, "--to apache");
}

#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn a_migration_behind_nat_is_taken_back_or_finished() {
    let world = behind_nat();
    start(&world, |id| if id == 1 { private_address(id) } else { "0.0.0.0".into() });
    import(&world);
    // zkctl's server cannot open its log.
    world.on("zk1", "mkdir /data/zk1/logs/zkctl.log");
    let failed = world.zkctl("migrate --to zkctl zk1 --yes").expect(1);
    failed.says("Apache ZooKeeper was restored on zk1 and acknowledges writes");
    world.on("zk1", "rmdir /data/zk1/logs/zkctl.log");

    migrate(&world, "--to zkctl");
    migrate(&world, "--finish");
}
