//! Situations in which the inventory's path, zkctl's records and the running servers disagree, on real hosts. The simulator of hosts
//! has the same situations in `simulator/evidence.rs`, but it only models the facts that hosts report.

mod copies;
mod records;
mod repairs;
mod siblings;
mod units;

use std::fs;

use harness::command::Finished;

use crate::rigs::load::Operator;
use crate::rigs::ssh_hosts::SshHosts;
use crate::rigs::systemd_hosts::SystemdHosts;

const INVENTORY: &str = "inventories/prod.yaml";
const HOSTS: [(&str, &str); 3] =
    [("zk1", "192.168.10.126"), ("zk2", "192.168.10.127"), ("zk3", "192.168.10.128")];

/// Hosts with or without systemd, and their operator.
trait Hosts: Operator {
    fn zkctl(&self, line: &str) -> Finished;
    /// Runs a script on a host as root, and returns what it has printed.
    fn on(&self, host: &str, script: &str) -> String;

    /// Replaces a text in the inventory.
    #[track_caller]
    fn edit(&self, from: &str, to: &str) {
        let text = fs::read_to_string(self.path(INVENTORY)).unwrap();
        assert!(text.contains(from), "no `{from}` in\n{text}");
        fs::write(self.path(INVENTORY), text.replace(from, to)).unwrap();
    }

    /// The process id and the zoo.cfg of each server that runs on a host.
    fn servers_on(&self, host: &str) -> String {
        self.on(host, "pgrep --ns $$ --nslist net -af 'zkctl [s]erve' | cut -d ' ' -f 1,5")
    }

    /// Adds the id of zk1's cluster to the inventory.
    fn pin(&self) {
        let file = self.on("zk1", "cat /data/server/zk1/conf/zkctl-cluster.json");
        let id = &serde_json::from_str::<serde_json::Value>(&file).unwrap()["id"];
        self.edit("cluster: prod\n", &format!("cluster: prod\ncluster_id: {id}\n"));
    }
}

impl Hosts for SshHosts {
    fn zkctl(&self, line: &str) -> Finished {
        SshHosts::zkctl(self, line)
    }

    fn on(&self, host: &str, script: &str) -> String {
        SshHosts::on(self, host, script)
    }
}

impl Hosts for SystemdHosts {
    fn zkctl(&self, line: &str) -> Finished {
        SystemdHosts::zkctl(self, line)
    }

    fn on(&self, host: &str, script: &str) -> String {
        SystemdHosts::on(self, host, script)
    }
}

/// An inventory with a node on each of the first hosts; `more` are further lines of it.
fn inventory(nodes: usize, more: &str) -> String {
    let node = |(name, address): &(&str, &str)| {
        format!("- {{ name: {name}, id: {}, host: {address} }}\n", &name[2..])
    };
    let nodes: String = HOSTS[..nodes].iter().map(node).collect();
    format!("cluster: prod\npaths: {{ base: /data/server }}\n{more}nodes:\n{nodes}")
}

/// The first hosts, without systemd, and an inventory with a node on each.
fn with_sshd(hosts: usize, more: &str) -> SshHosts {
    let world = SshHosts::new(&HOSTS.map(|(name, address)| (name, address, 2000))[..hosts]);
    world.write(INVENTORY, &inventory(hosts, &format!("service: {{ manager: process }}\n{more}")));
    world
}

/// The same with systemd.
fn with_systemd(hosts: usize) -> SystemdHosts {
    let world = SystemdHosts::boot(&HOSTS[..hosts]);
    world.write(INVENTORY, &inventory(hosts, ""));
    world
}

/// Runs a command that must fail.
#[track_caller]
fn fails(world: &impl Hosts, line: &str) -> Finished {
    let done = world.zkctl(line);
    assert_ne!(done.code, 0, "zkctl {line} has succeeded:\n{}", done.both());
    done
}
