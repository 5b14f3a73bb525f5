//! A catalogue of the ways in which Apache ZooKeeper is installed. Each goes through the same life, with the same assertions after
//! every command. The script of each says which of its launchers are imitations; the servers are Apache's.

mod init_scripts;
mod obstacles;
mod old_installation;
mod without_root;

use std::collections::BTreeSet;

use super::{HOSTS, until_serving};
use crate::rigs::load::{Load, Operator as _};
use crate::rigs::systemd_hosts::SystemdHosts;
use harness::command::Finished;
use harness::log::Log;
use harness::wait::{setting, until};

struct Installation {
    name: &'static str,
    script: &'static str,
    /// The server's own unit.
    unit: Option<&'static str>,
    /// Whether the host starts Apache ZooKeeper at boot.
    boots: bool,
    /// Why `migrate` is refused.
    refusal: Option<&'static str>,
}

macro_rules! installation {
    ($name:literal, $unit:expr, $boots:expr, $refusal:expr) => {
        Installation {
            name: $name,
            script: include_str!(concat!($name, ".sh")),
            unit: $unit,
            boots: $boots,
            refusal: $refusal,
        }
    };
}

const CATALOGUE: [Installation; 10] = [
    installation!("kafka", Some("zookeeper"), true, None),
    installation!("supervisord", None, true, None),
    installation!("debian", Some("zookeeper"), true, None),
    installation!("forking", Some("coord"), true, None),
    installation!("confluent", Some("confluent-zookeeper"), true, None),
    installation!("ambari", None, false, None),
    installation!(
        "cloudera",
        None,
        false,
        Some("would not start after a reboot, because a reboot removes /run/")
    ),
    installation!("bigtop", Some("zookeeper-server"), true, None),
    installation!("pulsar", Some("pulsar-zookeeper"), true, None),
    installation!("nohup", None, false, None),
];

const INVENTORY: &str = "inventories/prod.yaml";
/// Prints the ports that are neither for peers nor random, and the four-letter words that answer.
const VISIBLE: &str = r#"
ss -Hltn | awk '{ port = $4; sub(/.*:/, "", port) }
  port + 0 < 32768 && port !~ /^(22|2888|3888)$/ { print "port " port, ($4 ~ /^(\*|0.0.0.0|\[::\]):/ ? "open" : "local") }'
for word in ruok mntr stat conf; do
  exec 3<>/dev/tcp/127.0.0.1/2181 && printf $word >&3 && { grep -q 'not in the whitelist' <&3 || echo $word; }
done"#;
const KILL: &str = "kill -9 $(pgrep -x java)";

/// Runs the script of an installation on these hosts. A single host gets a standalone server.
pub(super) fn install(world: &SystemdHosts, hosts: &[(&str, &str)], script: &str) {
    let lines = (1..)
        .zip(hosts)
        .filter(|_| hosts.len() > 1)
        .map(|(id, (_, ip))| format!("server.{id}={ip}:2888:3888\n"));
    let members: String = lines.collect();
    for (id, (name, _)) in (1..).zip(hosts) {
        world.on(
            name,
            &format!("id={id} members='{}'\n{}{script}", members.trim(), include_str!("common.sh")),
        );
    }
}

/// Hosts with an installation, and what they looked like after the last command.
struct Site {
    world: SystemdHosts,
    names: Vec<&'static str>,
    bystanders: Vec<String>,
    visible: Vec<BTreeSet<String>>,
}

impl Site {
    fn set_up(script: &str, count: usize) -> Site {
        let hosts = &HOSTS[..count];
        let world = SystemdHosts::boot(hosts);
        install(&world, hosts, script);
        let names = hosts.iter().map(|(name, _)| *name).collect();
        let mut site = Site { world, names, bystanders: Vec::new(), visible: Vec::new() };
        site.look();
        site
    }

    fn on_all(&self, script: &str) -> Vec<String> {
        self.names.iter().map(|name| self.world.on(name, script)).collect()
    }

    /// Waits for the services of hosts that have booted, and notes what is there.
    fn look(&mut self) {
        until_serving(&self.world, &self.names);
        self.on_all("systemctl is-system-running --wait; for _ in $(seq 600); do pgrep -f ^bystander && break; sleep 0.1; done");
        self.bystanders = self.on_all("pgrep -f ^bystander");
        self.visible = self.now_visible();
    }

    fn now_visible(&self) -> Vec<BTreeSet<String>> {
        self.on_all(VISIBLE).iter().map(|text| text.lines().map(str::to_owned).collect()).collect()
    }

    /// Runs a command, after which the servers serve, other services run, and every visible change has been named.
    #[track_caller]
    fn run(&mut self, line: &str, code: i32) -> Finished {
        let done = self.world.zkctl(line).expect(code);
        let said = done.both();
        assert_eq!(self.on_all("pgrep -f ^bystander"), self.bystanders, "{line}");
        self.on_all("[ ! -e /etc/systemd/system/broker.service ] || systemctl is-active broker");
        until_serving(&self.world, &self.names);
        let is_named = |item: &String| said.contains(item.trim_end_matches("open").trim_end_matches("local"));
        // Apache's AdminServer may open its port after the one for clients.
        self.visible = until(&format!("`{line}` has named every change of {:?}", self.visible), || {
            let now = self.now_visible();
            now.iter()
                .zip(&self.visible)
                .all(|(now, was)| now.symmetric_difference(was).all(is_named))
                .then_some(now)
        });
        done
    }

    /// Runs a command that must be refused, and change nothing.
    #[track_caller]
    fn refused(&mut self, line: &str, why: &str) -> Finished {
        let state = |site: &Site| {
            (
                site.inventory(),
                site.on_all("pgrep -x 'java|zkctl'; find /etc -newer /etc/hostname -printf '%p %T@\\n'"),
            )
        };
        let before = state(self);
        let done = self.run(line, 8);
        done.says(why);
        assert_eq!(state(self), before, "{line}");
        done
    }

    fn inventory(&self) -> String {
        std::fs::read_to_string(self.world.path(INVENTORY)).unwrap()
    }

    fn edit(&self, from: &str, to: &str) {
        assert!(self.inventory().contains(from), "{}", self.inventory());
        self.world.write(INVENTORY, &self.inventory().replace(from, to));
    }

    fn import(&mut self) {
        self.run("import 192.168.10.126 --name prod", 0).says("would change nothing either");
    }

    /// Reboots the first host, which must then run `server` alone, and have started each service once.
    fn reboot(&mut self, server: &str) {
        let visible = self.visible.clone();
        self.world.reboot(&["zk1"]);
        self.look();
        until("the same is visible as before the reboot", || self.now_visible() == visible);
        self.visible = visible;
        assert_eq!(self.world.on("zk1", "ps -eo comm | grep -x 'java\\|zkctl'").trim(), server);
        self.world.on("zk1", "echo the test reads the journal | systemd-cat");
        let journal = Log::of(|| self.world.on("zk1", "journalctl --boot --output=cat"))
            .wait_for("the test reads the journal");
        assert!(journal.matches("Started broker").count() <= 1, "{journal}");
        assert!(
            server == "java"
                || !journal.contains("org.apache.zookeeper") && !journal.contains("spawned: 'zookeeper"),
            "{journal}"
        );
        self.until_healthy();
    }

    /// A JVM that has just started may not open its first session within the time limit of `status`.
    fn until_healthy(&mut self) {
        until("`status` exits with 0", || self.world.zkctl("status").code == 0);
    }

    /// Lets every start of zkctl's servers fail, after running `command`.
    fn break_zkctl(&self, command: &str) {
        let dir = "/etc/systemd/system/zkctl-.service.d";
        self.on_all(&format!("mkdir -p {dir} && printf '[Service]\\nExecStartPre=/bin/sh -c \"{command}; echo out of luck; false\"\\n' >{dir}/a.conf"));
    }
}

fn life(installation: &Installation, count: usize) {
    println!("=== {} on {count} hosts", installation.name);
    let mut site = Site::set_up(installation.script, count);
    let load = Load::start(&site.world);
    let has_broker = installation.script.contains("\nbroker ");
    site.import();
    assert_eq!(site.inventory().contains("\n  unit: "), installation.unit.is_some(), "{}", site.inventory());
    site.until_healthy();
    Log::of(|| site.world.zkctl("logs zk1").expect(0).stdout)
        .wait_until("lines are shown", |log| log.lines().count() > 1);
    assert_eq!(site.run("restart --yes", 0).both().contains("broker.service"), has_broker);
    site.world.on("zk1", &format!("{KILL} && while pgrep -x java -O 2; do sleep 0.1; done"));
    if installation.script.contains("BindsTo") || installation.script.contains("Restart=on-abnormal") {
        // Here systemd itself restarts the server, and with it the broker.
        until_serving(&site.world, &site.names);
        site.world.on("zk1", "systemctl start broker");
    } else if installation.name == "supervisord" {
        // The supervisor restarts the server, which leaves `start` only the status to report.
        until_serving(&site.world, &site.names);
        site.until_healthy();
    }
    site.run("start", 0);
    if let Some(why) = installation.refusal {
        site.refused("migrate --to zkctl --yes", why);
    } else {
        migrations(&mut site, installation);
    }
    let writes = load.stop();
    assert!(writes.acknowledged > 0 && writes.lost == 0, "{writes:?}");
}

fn migrations(site: &mut Site, installation: &Installation) {
    let inventory = site.inventory();
    site.break_zkctl("true");
    site.run("migrate --to zkctl --yes", 1).says("out of luck").says("Apache ZooKeeper was restored on");
    assert_eq!(site.inventory(), inventory);
    site.on_all("rm -r /etc/systemd/system/zkctl-.service.d && ! ls /etc/systemd/system/zkctl-*");

    site.run("migrate --to zkctl --yes", 0).says("healthy");
    // An admin port that other hosts reach has its commands, and no web UI.
    for port in
        ["8080", "9990"].into_iter().filter(|port| site.visible[0].contains(&format!("port {port} open")))
    {
        let get = |path| {
            format!(
                "exec 3<>/dev/tcp/::1/{port} && printf 'GET {path} HTTP/1.0\\r\\nHost: localhost\\r\\n\\r\\n' >&3 && cat <&3"
            )
        };
        assert!(site.world.on("zk1", &get("/commands/ruok")).contains("\"ruok\""));
        assert!(!site.world.on("zk1", &get("/")).contains("<script"));
    }
    if let Some(unit) = installation.unit {
        site.world
            .on("zk1", &format!("systemctl enable {unit} && systemctl restart {unit} && ! pgrep -x java"));
        let again = format!("{unit}.service, the unit of Apache ZooKeeper, is enabled again");
        assert!(
            site.world.zkctl("status").both().contains(&again)
                && site.world.zkctl("check").both().contains(&again)
        );
        site.run("deploy --yes", 0).says("healthy");
    }
    site.reboot("zkctl");
    site.run("migrate --to apache --yes", 0).says("healthy");
    site.on_all("! grep -rs zkctl /etc/supervisor && ! ls /etc/systemd/system/*.d/zz-zkctl.conf");
    if installation.boots {
        site.reboot("java");
    }
    site.run("migrate --to zkctl --yes", 0).says("healthy");
    if site.inventory().contains(": /opt/zookeeper/data\n") {
        site.refused("migrate --finish --yes", "/opt/zookeeper/data/version-2 would be lost");
        site.world.zkctl("stop --force --yes").expect(0);
        site.on_all("mkdir /srv/data && mv /opt/zookeeper/data/version-2 /srv/data");
        site.edit(": /opt/zookeeper/data\n", ": /srv/data\n");
        site.run(&format!("deploy --allow-move {} --yes", site.names.join(",")), 0);
    }
    site.run("migrate --finish --yes", 0).says("can be removed");
    site.run("deploy --dry-run", 0).says("nothing to change");
}

#[test]
#[ignore = "restarts JVMs many times: make soak-installations"]
fn kafka_s_bundle_is_taken_over_and_its_broker_runs() {
    life(&CATALOGUE[0], 1);
}

#[test]
#[ignore = "restarts JVMs many times: make soak-installations"]
fn a_program_of_supervisord_is_taken_over_and_the_others_run() {
    life(&CATALOGUE[1], 1);
}

/// `INSTALLATION=name` chooses rows. The row that `INSTALLATION_SEED` picks has three hosts, and the others have a standalone
/// server. `INSTALLATION_HOSTS` sets the number of hosts for all rows.
#[test]
#[ignore = "restarts JVMs many times: make soak-installations"]
fn every_installation_is_taken_over_without_harm() {
    let chosen = std::env::var("INSTALLATION").unwrap_or_default();
    let rows: Vec<_> =
        CATALOGUE.iter().filter(|row| chosen.is_empty() || chosen.contains(row.name)).collect();
    assert!(!rows.is_empty(), "INSTALLATION={chosen} names no row of the catalogue");
    let ensemble = setting("INSTALLATION_SEED", 0) as usize % rows.len();
    for (at, installation) in rows.into_iter().enumerate() {
        let hosts = if at == ensemble { 3 } else { 1 };
        life(installation, setting("INSTALLATION_HOSTS", hosts) as usize);
    }
}
