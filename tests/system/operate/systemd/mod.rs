//! The life of an ensemble on hosts that boot systemd: deployed, rebooted, crashed, and operated by hand beside zkctl.

mod account;
mod guide;
mod installations;
mod patching;
mod unit_file;

use crate::rigs::load::Operator;
use harness::apache;
use harness::log::Log;
use std::path::Path;

use crate::rigs::load::Load;
use crate::rigs::systemd_hosts::SystemdHosts;
use harness::wait::until;

const HOSTS: [(&str, &str); 3] =
    [("zk1", "192.168.10.126"), ("zk2", "192.168.10.127"), ("zk3", "192.168.10.128")];

const ALL: [&str; 3] = ["zk1", "zk2", "zk3"];
/// A host that takes the place of another.
const SPARE: (&str, &str) = ("spare", "192.168.10.129");

/// The shipped inventory on three hosts.
fn prod() -> SystemdHosts {
    let world = SystemdHosts::boot(&HOSTS);
    world.write("inventories/prod.yaml", include_str!("../../../../inventories/prod.yaml"));
    world
}

/// One host, and an inventory with one node; `more` are further lines of it.
fn single(more: &str) -> SystemdHosts {
    let world = SystemdHosts::boot(&HOSTS[..1]);
    write_single(&world, more);
    world
}

fn write_single(world: &SystemdHosts, more: &str) {
    let text = format!("cluster: prod\n{more}nodes: [{{ name: zk1, id: 1, host: 192.168.10.126 }}]\n");
    world.write("inventories/prod.yaml", &text);
}

/// Waits until the servers of these hosts serve. They are asked without ssh, whose logins are slow on a busy machine.
fn until_serving(world: &SystemdHosts, names: &[&str]) {
    // An Apache server that is asked while it starts can forget the connection.
    let ask = "exec 3<>/dev/tcp/127.0.0.1/2181 && printf srvr >&3 && timeout 2 grep -q ^Mode: <&3";
    for name in names {
        until(&format!("{name} serves"), || world.try_on(name, ask).code == 0);
    }
}

/// The process that systemd started last for the node's unit; 0 if there is none.
fn main_pid(world: &SystemdHosts, name: &str) -> u32 {
    let script = format!("systemctl show --property=MainPID --value zkctl-prod-{name}");
    world.on(name, &script).trim().parse().unwrap()
}

#[test]
fn writes_survive_reboots_crashes_and_commands_typed_on_the_hosts() {
    let mut world = prod();
    world.zkctl("deploy --yes").expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl("deploy --yes").expect(0).says("nothing to change");
    let load = Load::start(&world);

    world.reboot(&["zk3"]);
    until_serving(&world, &ALL);

    // Six crashes in a row, each as soon as systemd has started the server again.
    let crash = "until [ \"$(systemctl show --property=MainPID --value zkctl-prod-zk1)\" != 0 ]; do sleep 0.1; done; \
                 systemctl kill --signal=KILL zkctl-prod-zk1";
    for _ in 0..6 {
        world.on("zk1", crash);
    }
    until_serving(&world, &ALL);

    world.reboot(&ALL);
    until_serving(&world, &ALL);
    for name in ALL {
        world.switch_off(name);
    }
    for name in ALL {
        world.switch_on(name);
    }
    for name in ALL {
        world.until_up(name);
    }
    until_serving(&world, &ALL);

    world.on("zk2", "systemctl restart zkctl-prod-zk2");
    until_serving(&world, &ALL);
    world.on("zk2", "systemctl stop zkctl-prod-zk2");
    let script = |verb: &str| world.try_on("zk2", &format!("/data/server/zk2/bin/zkServer.sh {verb}"));
    script("start").expect(0).says("Starting zookeeper ... STARTED");
    assert_eq!(world.on("zk2", "systemctl is-active zkctl-prod-zk2"), "active\n");
    script("stop").expect(0).says("Stopping zookeeper ... STOPPED");
    assert_eq!(world.try_on("zk2", "systemctl is-active zkctl-prod-zk2").stdout, "inactive\n");
    world.zkctl("start").expect(0).says("healthy");

    world.on("zk3", "systemctl disable zkctl-prod-zk3");
    world.zkctl("deploy --yes").expect(0).says("systemd would not start the server after a reboot");
    assert_eq!(world.on("zk3", "systemctl is-enabled zkctl-prod-zk3"), "enabled\n");

    let writes = load.stop();
    println!("writes: {writes:?}");
    assert!(writes.acknowledged > 0 && writes.lost == 0, "{writes:?}");
    let journal = Log::of(|| world.on("zk2", "journalctl --boot --output=cat --unit=zkctl-prod-zk2"));
    journal.wait_until("the journal names its role", |text| text.contains("follow") || text.contains("lead"));
}

/// The old server of a replaced node counted as the same voter as the new one: after a power cut there were two leaders.
/// And when the node came back to its first host, it voted with data that missed what had been acknowledged since.
#[test]
#[ignore = "boots hosts: make soak-installations"]
fn a_replaced_server_does_not_return_and_its_old_data_get_no_vote() {
    let [zk1, zk2, zk3] = HOSTS;
    let mut world = SystemdHosts::boot(&[zk1, zk2, zk3, SPARE]);
    world.write("inventories/prod.yaml", include_str!("../../../../inventories/prod.yaml"));
    world.zkctl("deploy --yes").expect(0);
    world.switch_off("zk3");
    world.zkctl(&format!("replace zk3 --host {} --yes", SPARE.1)).expect(0).says("healthy");
    let load = Load::start(&world);

    // Nobody knows what the returned server and server 2 would agree on.
    world.switch_off("zk1");
    world.switch_off("spare");
    world.switch_on("zk3");
    world.until_up("zk3");
    Log::of(|| world.on("zk2", "cat /data/server/zk2/logs/*"))
        .wait_for("a server with id 3 is not allowed to join");
    let asked = world.try_on("zk3", "exec 3<>/dev/tcp/127.0.0.1/2181 && printf srvr >&3 && cat <&3");
    assert!(!asked.stdout.contains("Mode: "), "{}", asked.stdout);
    for name in ["zk1", "spare"] {
        world.switch_on(name);
        world.until_up(name);
    }
    until_serving(&world, &["zk1", "zk2", "spare"]);

    let back = world.zkctl(&format!("replace zk3 --host {} --yes", HOSTS[2].1)).expect(0);
    back.says("healthy: 3 of 3 voters serve");
    Log::of(|| world.on("zk3", "cat /data/server/zk3/logs/*")).wait_for("another one has had it since");
    let writes = load.stop();
    assert!(writes.acknowledged > 0 && writes.lost == 0, "{writes:?}");
}

#[test]
#[ignore = "boots hosts: make soak-installations"]
fn an_ordinary_user_with_sudo_deploys_and_one_without_is_told_why_a_server_does_not_stop() {
    // Below /tmp, where most units see another directory than everybody else.
    let more =
        "ssh: { user: deploy, become: sudo }\nservice: { user: zookeeper }\npaths: { base: /tmp/server }\n";
    let world = single(more);
    for user in ["deploy", "guest"] {
        world.add_user("zk1", user);
    }
    world.on("zk1", "echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy");
    world.zkctl("deploy --yes").expect(8).says("there is no user `zookeeper` on this host");
    world.on("zk1", "useradd --system zookeeper");
    world.zkctl("deploy --yes").expect(0).says("healthy");
    let pid = main_pid(&world, "zk1");
    assert_eq!(world.on("zk1", &format!("ps -o user:20= -p {pid}")).trim(), "zookeeper");

    let said = world.ssh("guest", "zk1", "/tmp/server/zk1/bin/zkServer.sh stop").expect(1);
    said.says("Stopping zookeeper ... ").says("do this as root, or with sudo");
    world.ssh("guest", "zk1", "/tmp/server/zk1/bin/zkServer.sh start").expect(1).says("already running");
    // What cannot be read is not taken for absent.
    world.on("zk1", "chmod 700 /tmp/server/zk1/run");
    let said = world.ssh("guest", "zk1", "/tmp/server/zk1/bin/zkServer.sh stop").expect(1);
    said.says("Permission denied");
    assert_eq!(main_pid(&world, "zk1"), pid);
    world.ssh("deploy", "zk1", "sudo /tmp/server/zk1/bin/zkServer.sh stop").expect(0).says("STOPPED");
    world.zkctl("start").expect(0).says("healthy");
}

#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn a_user_s_own_systemd_keeps_a_server_also_after_a_reboot() {
    let world =
        single("ssh: { user: deploy }\nservice: { scope: user }\npaths: { base: /home/deploy/server }\n");
    world.add_user("zk1", "deploy");
    world.on("zk1", "loginctl enable-linger deploy");
    world.zkctl("deploy --yes").expect(0).says("healthy");
    world.reboot(&["zk1"]);
    until_serving(&world, &["zk1"]);
    world.zkctl("restart --yes").expect(0).says("healthy");
    world.zkctl("stop --yes").expect(0);
}

/// systemd reads some characters of paths otherwise than a shell does.
#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn a_directory_may_have_any_name() {
    let world = single("paths: { base: \"/srv/zoo keeper 100%h $HOME\" }\n");
    world.zkctl("deploy --yes").expect(0).says("healthy");
    world.zkctl("restart --yes").expect(0).says("healthy");
    world.zkctl("destroy --data --confirm prod").expect(0);
}

#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn a_disk_that_is_missing_is_named_and_its_server_starts_when_it_is_mounted() {
    let world = single("paths: { txlog: '/disk/{name}' }\n");
    world.on("zk1", "mkdir /disk /var/disk && mount --bind /var/disk /disk");
    world.zkctl("deploy --yes").expect(0).says("healthy");

    // The server fails once a second for longer than systemd would go on by itself.
    world.zkctl("stop --yes").expect(0);
    world.on("zk1", "umount /disk");
    world
        .zkctl("start")
        .expect(1)
        .says("systemd goes on trying")
        .says("/disk/zk1: No such file or directory");
    world.on("zk1", "mount --bind /var/disk /disk");
    until_serving(&world, &["zk1"]);

    // At boot, the disk takes a while; then the server starts once.
    let late = "[Unit]\nDefaultDependencies=no\n[Service]\nType=oneshot\nExecStart=/bin/sleep 2\n";
    world.on("zk1", &format!("printf '{late}' >/etc/systemd/system/late.service"));
    world.on("zk1", "echo '/var/disk /disk none bind,nofail,x-systemd.requires=late.service' >>/etc/fstab");
    world.reboot(&["zk1"]);
    until_serving(&world, &["zk1"]);
    assert_eq!(world.on("zk1", "systemctl show --property=NRestarts --value zkctl-prod-zk1"), "0\n");
}

#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn a_server_returns_when_its_port_is_free_again() {
    let world = single("");
    world.zkctl("deploy --yes").expect(0);
    // For longer than systemd would go on by itself.
    let holder = "systemd-run --quiet --property=RuntimeMaxSec=8 /usr/sbin/sshd -D -p 2181";
    world.on("zk1", &format!("systemctl kill --signal=KILL zkctl-prod-zk1 && {holder}"));
    until_serving(&world, &["zk1"]);
}

#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn a_unit_that_systemd_has_given_up_starts_again() {
    let world = single("");
    world.zkctl("deploy --yes").expect(0);
    // As units of earlier releases.
    world.on("zk1", "mkdir -p /etc/systemd/system/zkctl-prod-zk1.service.d");
    let limit = "[Unit]\\nStartLimitIntervalSec=60\\nStartLimitBurst=2\\n";
    world.on("zk1", &format!("printf '{limit}' >/etc/systemd/system/zkctl-prod-zk1.service.d/limit.conf"));
    world.on("zk1", "systemctl daemon-reload");
    until("systemd has given up", || {
        world.try_on("zk1", "systemctl kill --signal=KILL zkctl-prod-zk1");
        world.try_on("zk1", "systemctl is-failed zkctl-prod-zk1").code == 0
    });
    world.zkctl("start").expect(0).says("healthy");
}

/// A unit that somebody wrote. It runs what has the arguments of Apache's server, and is none.
const THEIR_UNIT: &str = r#"
useradd -r zookeeper && install -d -o zookeeper /etc/zookeeper /var/lib/zookeeper
printf 'clientPort=2181\ndataDir=/var/lib/zookeeper\n' >/etc/zookeeper/zoo.cfg
chown zookeeper /etc/zookeeper/zoo.cfg && chmod 600 /etc/zookeeper/zoo.cfg
cat >/etc/systemd/system/zookeeper.service <<'END'
[Service]
User=zookeeper
ExecStart=/bin/bash -c 'exec -a java perl -e "sleep 600" org.apache.zookeeper.server.quorum.QuorumPeerMain /etc/zookeeper/zoo.cfg'
[Install]
WantedBy=multi-user.target
END
systemctl start zookeeper"#;

#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn the_unit_of_an_imported_server_is_known() {
    let world = SystemdHosts::boot(&HOSTS[..1]);
    world.on("zk1", THEIR_UNIT);
    let import = |more: &str| world.zkctl(&format!("import 192.168.10.126 {more}-i -"));
    let text = import("").expect(0);
    text.says("zookeeper.service is not enabled").says("nothing answers on port 2181");
    text.says("unit: zookeeper.service")
        .says("user: zookeeper")
        .says("{ name: zk1, id: 1, host: 192.168.10.126 }");
    world.on("zk1", "systemctl enable zookeeper");
    assert!(!import("").expect(0).stderr.contains("reboot"));
    world.write("inventories/theirs.yaml", &text.stdout);
    world.on("zk1", "rm /etc/systemd/system/zookeeper.service && systemctl daemon-reload");
    world.zkctl("restart --yes").expect(8).says("systemd has no unit file for zookeeper.service");
    // Somebody who may not read its files is told who may.
    world.add_user("zk1", "me");
    let refused = import("--user me ").expect(1);
    refused.says(
        "/etc/zookeeper/zoo.cfg cannot be read as me; run the command again with --sudo, or with --user zookeeper",
    );
}

/// An ensemble of Apache ZooKeeper as Debian's packages install it: a unit, a user, and a myid that is a link.
const PACKAGE: &str = r#"
useradd --system --home-dir /var/lib/zookeeper --create-home zookeeper
install -d -o zookeeper /var/log/zookeeper && mkdir /etc/zookeeper && cp -rL /usr/share/zookeeper-conf /etc/zookeeper/conf
cat >/etc/zookeeper/conf/zoo.cfg <<'END'
# http://hadoop.apache.org/zookeeper/docs/current/zookeeperAdmin.html
tickTime=2000
initLimit=10
syncLimit=5
dataDir=/var/lib/zookeeper
clientPort=2181
server.1=192.168.10.126:2888:3888
server.2=192.168.10.127:2888:3888
server.3=192.168.10.128:2888:3888
END
rm -f /etc/zookeeper/conf/myid && hostname | tr -d zk >/etc/zookeeper/conf/myid
ln -sf /etc/zookeeper/conf/myid /var/lib/zookeeper/myid
cat >/etc/systemd/system/zookeeper.service <<'END'
[Unit]
After=network.target
[Service]
User=zookeeper
EnvironmentFile=/etc/zookeeper/conf/environment
ExecStart=/usr/bin/env java -Xmx96m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dzookeeper.admin.enableServer=false -cp \
  ${CLASSPATH} -Dzookeeper.log.dir=${ZOO_LOG_DIR} $ZOOMAIN ${ZOOCFG}
Restart=on-failure
SuccessExitStatus=143
[Install]
WantedBy=multi-user.target
END
ln -s "$(ls /usr/lib/jvm/*/bin/java | head -n 1)" /usr/bin/java
systemctl enable --now zookeeper"#;

/// Sessions and data go on, and after a reboot the server starts that is meant to.
#[test]
#[ignore = "takes minutes of Apache's servers: make soak-installations"]
fn an_installed_apache_ensemble_is_exchanged_and_back_across_reboots() {
    let world = SystemdHosts::boot(&HOSTS);
    for name in ALL {
        world.on(name, PACKAGE);
    }
    until_serving(&world, &ALL);
    world.zkctl("import 192.168.10.126 --name prod").expect(0).says("would change nothing either");
    world.zkctl("deploy --dry-run").expect(0).says("nothing to change");
    let load = Load::start(&world);
    let units = |world: &SystemdHosts| {
        let state = |name| world.try_on(name, "systemctl is-enabled zookeeper zkctl-prod-$(hostname)").stdout;
        ALL.map(state)
    };

    world.zkctl("migrate --to zkctl --yes").expect(0).says("healthy");
    assert_eq!(units(&world), ["disabled\nenabled\n"; 3]);
    world.reboot(&["zk3"]);
    until_serving(&world, &ALL);
    world.zkctl("status").expect(0);
    world.on("zk3", "systemctl is-active zkctl-prod-zk3; ! systemctl is-active zookeeper");

    // The unit knows nothing of this setting, which Apache ZooKeeper reads only from its JVM.
    let inventory = std::fs::read_to_string(world.path("inventories/prod.yaml")).unwrap();
    world.write(
        "inventories/prod.yaml",
        &inventory.replace("\nconfig:\n", "\nconfig:\n  jute.maxbuffer: 4194304\n"),
    );
    world.zkctl("migrate --to apache --yes").expect(0).says("healthy");
    assert!(units(&world).iter().all(|state| state.starts_with("enabled\n")));
    // The directory belongs to this cluster under either engine.
    world.on("zk1", "[ \"$(ls /var/lib/zookeeper/version-2 | grep zkctl)\" = zkctl-owner ]");
    world.on("zk1", "[ -L /var/lib/zookeeper/myid ] && grep -q '^# http' /etc/zookeeper/conf/zoo.cfg");
    world.reboot(&["zk3"]);
    until_serving(&world, &ALL);
    world.on("zk3", "systemctl is-active zookeeper; [ ! -e /etc/systemd/system/zkctl-prod-zk3.service ]");
    world.zkctl("status").expect(0).says("Apache");
    world.on(
        "zk3",
        "grep -qa Djute.maxbuffer=4194304 /proc/$(systemctl show --value -p MainPID zookeeper)/environ",
    );

    // For good. What `apt-get remove` takes away is not needed any more.
    world.zkctl("migrate --to zkctl --yes").expect(0).says("healthy");
    let said = world.zkctl("migrate --finish --yes").expect(0);
    said.says("Apache ZooKeeper can be removed from the hosts. Do not purge Debian's package");
    for name in ALL {
        world.on(
            name,
            "rm -r /etc/zookeeper /etc/systemd/system/zookeeper.service && systemctl daemon-reload",
        );
    }
    world.reboot(&["zk3"]);
    until_serving(&world, &ALL);
    world.zkctl("restart --yes").expect(0).says("healthy");
    world.zkctl("deploy --dry-run").expect(0).says("nothing to change");
    let writes = load.stop();
    println!("writes: {writes:?}");
    assert!(writes.acknowledged > 0 && writes.lost == 0, "{writes:?}");
}

/// The unit keeps from a server what zkctl's does not need; a JVM needs a little more.
#[test]
#[ignore = "restarts a JVM many times: make soak-installations"]
fn an_apache_server_that_zkctl_has_installed_returns_after_a_reboot() {
    let world = SystemdHosts::boot(&HOSTS[..1]);
    apache::archives(Path::new(&world.path("")));
    let archive = "apache: { archive: ../apache-zookeeper-3.9.7-bin.tar.gz, heap: 96 }";
    write_single(&world, &format!("engine: apache\n{archive}\nservice: {{ user: zookeeper }}\n"));
    world.on("zk1", "useradd --system zookeeper");
    world.zkctl("deploy --yes").expect(0).says("Apache 3.9.7").says("healthy");
    world.zkctl("deploy --yes").expect(0).says("nothing to change");
    world.zkctl("shell create /kept here").expect(0);
    world.reboot(&["zk1"]);
    until_serving(&world, &["zk1"]);
    let owner = world.on("zk1", &format!("ps -o user= -p {}", main_pid(&world, "zk1")));
    assert!("zookeeper".starts_with(owner.trim().trim_end_matches('+')), "{owner}");

    world.zkctl("migrate --to zkctl --yes").expect(0).says("healthy");
    world.zkctl("migrate --to apache --yes").expect(0).says("healthy");
    world.on("zk1", "systemctl is-active zkctl-prod-zk1 && systemctl is-enabled zkctl-prod-zk1");
    world.zkctl("shell get /kept").expect(0).says("here");
    world.zkctl("stop --yes").expect(0);
    world.on("zk1", "! systemctl is-failed zkctl-prod-zk1");
}
