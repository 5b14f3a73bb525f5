//! Servers that an earlier release has deployed as root move to the user `zookeeper`, with real units, owners and modes.

use super::{ALL, main_pid, prod, single};
use crate::rigs::load::{Load, Operator as _};
use crate::rigs::systemd_hosts::SystemdHosts;
use harness::command::Finished;

fn user_of(world: &SystemdHosts, name: &str) -> String {
    world.on(name, &format!("ps -o user:20= -p {}", main_pid(world, name))).trim().to_owned()
}

fn add_to_inventory(world: &SystemdHosts, line: &str) {
    let mut command = world.operator_command(&["sh", "-c", r#"echo "$0" >>inventories/prod.yaml"#, line]);
    Finished::of(&mut command, line).expect(0);
}

/// Runs a command of the release in `ZKCTL_BEFORE`.
fn earlier(world: &SystemdHosts, line: &str) -> Finished {
    let binary = std::env::var("ZKCTL_BEFORE").expect("ZKCTL_BEFORE names an earlier release");
    let words = Vec::from_iter([binary.as_str()].into_iter().chain(line.split(' ')));
    Finished::of(&mut world.operator_command(&words), &format!("earlier zkctl {line}"))
}

#[test]
#[ignore = "needs an earlier release: ZKCTL_BEFORE"]
fn the_servers_of_an_earlier_release_move_to_the_account_and_roll_back_with_it() {
    let world = prod();
    earlier(&world, "deploy --yes").expect(0);
    let users = || ALL.map(|name| user_of(&world, name));
    let load = Load::start(&world);
    world.zkctl("upgrade --yes").expect(0);
    assert_eq!(users(), ["root"; 3]);
    world.zkctl("check").expect(0).says("its server runs as root");

    world.zkctl("deploy --yes").expect(0).says("will run as the user `zookeeper`").says("healthy");
    assert_eq!(users(), ["zookeeper"; 3]);
    world.zkctl("deploy --yes").expect(0).says("nothing to change");

    // The earlier operator sees the servers, and starts none as root on the account's files.
    earlier(&world, "status").expect(0).says("healthy");
    for line in ["restart --yes", "rollback --yes"] {
        assert_ne!(earlier(&world, line).code, 0);
    }
    world.zkctl("rollback --yes").expect(0).says("healthy");
    assert_eq!(users(), ["zookeeper"; 3]);
    add_to_inventory(&world, "service: { user: zookeeper }");
    for line in ["stop zk1 --yes", "start", "restart --yes"] {
        earlier(&world, line).expect(0);
    }
    assert_eq!(users(), ["zookeeper"; 3]);
    let writes = load.stop();
    assert!(writes.acknowledged > 0 && writes.lost == 0, "{writes:?}");
}

#[test]
#[ignore = "needs an earlier release: ZKCTL_BEFORE"]
fn a_server_of_an_earlier_release_stays_with_root_until_each_remedy_is_applied() {
    let config = "config: { java.security.auth.login.config: /etc/jaas.conf }\n";
    let world = single(&format!("{config}defaults: {{ metrics_port: 700 }}\npaths: {{ logs: /var/log }}\n"));
    world.on(
        "zk1",
        r#"echo 'Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_a="b"; };' >/etc/jaas.conf
        chmod 600 /etc/jaas.conf && echo 1024 >/proc/sys/net/ipv4/ip_unprivileged_port_start || true"#,
    );
    earlier(&world, "deploy --yes").expect(0);
    world.on("zk1", "chmod 700 /data");
    world.zkctl("deploy --yes").expect(0).says("healthy");
    world.zkctl("restart --yes").expect(0);
    assert_eq!(user_of(&world, "zk1"), "root");
    let checked = world.zkctl("check").expect(0);
    checked
        .says("could not read /etc/jaas.conf")
        .says("could not enter /data")
        .says("only root may open port 700");

    world.on("zk1", "useradd -r zookeeper && chown zookeeper /etc/jaas.conf && chmod o+x /data");
    world.zkctl("check").expect(0).says("could not write to /var/log");
    super::write_single(&world, &format!("{config}defaults: {{ metrics_port: 7000 }}\n"));
    world.zkctl("deploy --yes").expect(0).says("healthy");
    assert_eq!(user_of(&world, "zk1"), "zookeeper");
}

#[test]
#[ignore = "needs an earlier release: ZKCTL_BEFORE"]
fn a_server_of_an_earlier_release_keeps_the_user_of_its_drop_in() {
    let world = single("");
    earlier(&world, "deploy --yes").expect(0);
    world.on(
        "zk1",
        r"systemctl stop zkctl-prod-zk1 && mkdir /etc/systemd/system/zkctl-prod-zk1.service.d &&
        printf '[Service]\nUser=daemon\n' >/etc/systemd/system/zkctl-prod-zk1.service.d/user.conf &&
        chown -R daemon /data/server/zk1/data /data/server/zk1/txlog /data/server/zk1/logs /data/server/zk1/run &&
        systemctl daemon-reload",
    );
    world.zkctl("start").expect(0);
    world.zkctl("deploy --yes").expect(0).says("healthy");
    assert_eq!(user_of(&world, "zk1"), "daemon");
    add_to_inventory(&world, "tls: auto");
    world.zkctl("deploy --yes").expect(0).says("healthy");
}

#[test]
#[ignore = "boots a host: make gate-account"]
fn the_account_is_created_and_gets_its_database_back_after_destroy() {
    let world = single("");
    world.zkctl("deploy --yes").expect(0).says("create the system user `zookeeper`");
    assert_eq!(user_of(&world, "zk1"), "zookeeper");
    world.zkctl("create /kept value").expect(0);
    world.zkctl("destroy --confirm prod").expect(0);
    world.zkctl("deploy --yes").expect(0).says("healthy");
    world.zkctl("get /kept").expect(0).says("value");
}
