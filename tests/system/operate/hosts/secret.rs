//! The rows of the threat table in docs/SECURITY.md, tried on the shipped inventory from a host that is no member.

use std::net::{SocketAddr, TcpStream};

use super::{HOSTS, prod};
use crate::rigs::ssh_hosts::SshHosts;
use harness::log::Log;
use harness::run_dir::fresh_dir;
use harness::secret::{accepts_a_forged_password, unlisted_observer};
use harness::server::Server;

const OWN_ADDRESS: &str = "192.168.10.1";
const VALUES: &str = "cd /data/server/zk1/conf/zkctl-secret && cat password.0 session.key";

fn at_the_client_port(world: &SshHosts) {
    let shell = |rest: &str| world.zkctl(&format!("shell --server {}:2181 {rest}", HOSTS[0].1));
    shell("create /open value").expect(0);
    shell("--auth digest:bob:tulip create /protected value auth::cdrwa").expect(0);
    shell("set /open changed").expect(0);
    assert_ne!(shell("get /protected").code, 0);
    for (_, address, _) in HOSTS {
        assert!(!accepts_a_forged_password(SocketAddr::new(address.parse().unwrap(), 2181)));
    }
}

fn at_the_peers_ports(world: &SshHosts) {
    let members = world.on("zk1", "grep ^server /data/server/zk1/conf/zoo.cfg").trim().to_owned() + "\n";
    let observer = unlisted_observer(fresh_dir("observer"), OWN_ADDRESS, &members);
    Log::of(|| world.zkctl("logs -n 1000").both()).wait_for("it does not authenticate");
    assert_eq!(observer.mode(), None);
    drop(observer);

    // In the place of a voter that is down.
    // zk1 restarts, so that no limit on repeated warnings hides the refusal.
    world.zkctl("restart zk1 --yes").expect(0);
    world.zkctl("stop zk3 --yes").expect(0);
    let lines =
        format!("tickTime=2000\ninitLimit=10\nsyncLimit=5\n{}", members.replace(HOSTS[2].1, OWN_ADDRESS));
    let mut impostor = Server::new(fresh_dir("impostor"), 2181, &lines);
    impostor.identify(3);
    impostor.start();
    let log = Log::of(|| world.zkctl("logs zk1 -n 1000").both());
    log.wait_until("zk1 refuses it", |text| {
        text.rsplit_once("configuration: ")
            .is_some_and(|(_, since)| since.contains("it does not authenticate"))
    });
    assert_eq!(impostor.mode(), None);
    drop(impostor);
    world.zkctl("start zk3").expect(0);
}

fn at_all_other_ports(world: &SshHosts) {
    let listening = world.on("zk1", "ss -Hltn");
    let addresses = listening.lines().filter_map(|line| line.split_whitespace().nth(3)?.rsplit_once(':'));
    let is_reachable = |port: &&str| TcpStream::connect(format!("{}:{port}", HOSTS[0].1)).is_ok();
    for port in addresses.map(|(_, port)| port).filter(is_reachable) {
        assert!(["22", "2181", "2182", "2183"].contains(&port), "{listening}");
    }
}

fn as_another_user_of_a_host(world: &SshHosts) {
    let server = super::json(&world.on("zk1", "cat /data/server/zk1/run/server.json"))["pid"].take();
    assert_eq!(world.on("zk1", &format!("stat -c %U /proc/{server}")).trim(), "zookeeper");
    let owners = world.on("zk1", "cd /data/server/zk1/conf/zkctl-secret && stat -c '%n %U %a' *");
    assert_eq!(owners.trim(), "jaas.conf zookeeper 600\npassword.0 root 600\nsession.key zookeeper 600");
    let as_nobody = |command: &str| {
        world.on(
            "zk1",
            &format!("setpriv --reuid=65534 --regid=65534 --clear-groups {command} 2>/dev/null || true"),
        )
    };
    assert_eq!(as_nobody("ls /data/server/zk1/conf/zoo.cfg").trim(), "/data/server/zk1/conf/zoo.cfg");
    assert_eq!(as_nobody("find /data/server -writable ! -type l"), "");
    assert_eq!(as_nobody("grep -rl /protected /data/server/zk1/data /data/server/zk1/txlog"), "");
    for value in world.on("zk1", VALUES).lines() {
        assert_eq!(as_nobody(&format!("grep -rlF {value} /data/server /etc /tmp")), "");
    }
}

fn on_the_operators_machine(world: &SshHosts) {
    world.zkctl("backup --to backups").expect(0);
    let shown = ["render", "deploy --dry-run -o json", "status -o json", "audit"];
    let log = Log::of(|| world.zkctl("logs -n 1000").both()).wait_for("leading epoch");
    let shown = shown.map(|line| world.zkctl(line).expect(0).both()).concat() + &log;
    for value in world.on("zk1", VALUES).lines() {
        assert!(value.len() == 64 && !shown.contains(value));
        world.shell(&format!("grep -rF {value} . || zcat backups/*.tar.gz | grep -aF {value}")).expect(1);
    }
}

fn on_a_retired_host(world: &SshHosts) {
    let values = world.on("zk1", VALUES);
    world.zkctl("remove zk3 --yes").expect(0);
    for value in values.lines() {
        assert_eq!(world.on("zk3", &format!("grep -rlF {value} /data || true")), "");
    }
}

#[test]
#[ignore = "deploys over ssh: make gate-slow"]
fn the_threat_table_holds_for_the_shipped_inventory() {
    let world = prod();
    world.zkctl("deploy inventories/prod.yaml --yes").expect(0);
    world.zkctl("check").expect(0).says("mandatory TLS for clients, mandatory authentication of clients");
    world.join_operators_network();
    at_the_client_port(&world);
    at_the_peers_ports(&world);
    at_all_other_ports(&world);
    as_another_user_of_a_host(&world);
    on_the_operators_machine(&world);
    on_a_retired_host(&world);
}
