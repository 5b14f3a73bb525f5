//! What becomes of Apache's installation and of its commands, from `migrate` until the installation is removed.

use super::{INVENTORY, Site, until_serving};
use harness::log::Log;
use harness::wait::until;

/// As tutorials have it: everything lies in the archive, the txn logs among the text logs, and an account without rights runs the script.
const IN_THE_ARCHIVE: &str = "
archive /opt/zookeeper-3.9 && ln -s zookeeper-3.9 /opt/zookeeper && cd /opt/zookeeper
zoo_cfg conf/zoo.cfg /opt/zookeeper/zkData dataLogDir=/opt/zookeeper/logs admin.enableServer=false
printf 'dataDir=/tmp/other\nclientPort=2199\n' >conf/other.cfg && printf 'export OWN=1' >conf/zookeeper-env.sh
systemd-run --quiet --scope runuser -u zookeeper /opt/zookeeper/bin/zkServer.sh start
bystander_unit";

/// A unit runs the script, which stops the server too.
const IN_A_UNIT: &str = "
archive /opt/zookeeper && zoo_cfg /opt/zookeeper/conf/zoo.cfg /var/lib/zookeeper admin.enableServer=false
script=/opt/zookeeper/bin/zkServer.sh
printf '[Service]\nType=forking\nUser=zookeeper\nExecStart=%s start\nExecStop=%s stop\n' $script $script | unit zookeeper
systemctl enable --now zookeeper
bystander_unit";

const SCRIPT: &str = "/opt/zookeeper/bin/zkServer.sh";
const MIGRATE: &str = "migrate --to zkctl --yes";
const FINISH: &str = "migrate --finish --yes";

impl Site {
    /// The name and the id of the process that listens on the client port.
    fn server(&self) -> Option<String> {
        let found = self
            .world
            .on("zk1", r#"ss -Hltnp sport = 2181 | sed -n 's/.*(("\([a-z]*\)",pid=\([0-9]*\).*/\1 \2/p'"#);
        found.lines().next().map(str::to_owned)
    }

    /// `command` with each verb must act on a server whose process is called `name`.
    #[track_caller]
    fn is_controlled_by(&self, command: impl Fn(&str) -> String, name: &str) {
        let run = |verb: &str| {
            self.world.on("zk1", &command(verb));
            until_serving(&self.world, &self.names);
            self.server().unwrap()
        };
        let first = self.server().unwrap();
        let restarted = run("restart");
        assert!(restarted.starts_with(name) && restarted != first, "{first}, then {restarted}");
        self.world.on("zk1", &command("stop"));
        until("the server has stopped", || self.server().is_none());
        assert!(run("start").starts_with(name));
    }

    #[track_caller]
    fn has_the_znode(&self) {
        self.world.zkctl("get /kept").expect(0).says("here");
    }
}

#[test]
fn databases_in_the_archive_outlive_destroy_and_the_archive() {
    let mut site = Site::set_up(IN_THE_ARCHIVE, 1);
    site.import();
    site.run(MIGRATE, 0).says("zkServer.sh stops, starts and restarts zkctl's server").says("uninstalling");
    site.world.zkctl("create /kept here").expect(0);
    site.is_controlled_by(|verb| format!("runuser -u zookeeper {SCRIPT} {verb}"), "zkctl");
    site.is_controlled_by(|verb| format!("{SCRIPT} {verb}"), "zkctl");
    site.world.on("zk1", "systemctl is-active zkctl-prod-zk1");
    let server = site.server();
    site.world
        .try_on("zk1", &format!("{SCRIPT} stop other.cfg"))
        .expect(0)
        .says("no zookeeper to stop (could not find");
    site.world.on("zk1", "cd /opt/zookeeper/bin && cp zkServer.sh zkCli.sh && ./zkCli.sh stop");
    assert_eq!(site.server(), server);

    site.world.zkctl("destroy --confirm prod").expect(0);
    assert_eq!(site.world.on("zk1", "cat /opt/zookeeper/conf/zookeeper-env.sh"), "export OWN=1\n");
    site.run("deploy --yes", 0);
    site.has_the_znode();

    site.refused(FINISH, "/opt/zookeeper/zkData/version-2 would be lost")
        .says("`paths.txlog` of zk1")
        .says("zkctl deploy --allow-move zk1");
    site.world.zkctl("stop zk1 --force --yes").expect(0);
    site.world.on("zk1", "cd /opt/zookeeper && mkdir /srv/data /srv/txlog && mv zkData/version-2 /srv/data && mv logs/version-2 /srv/txlog");
    site.edit("data: /opt/zookeeper/zkData", "data: /srv/data");
    site.edit("txlog: /opt/zookeeper/logs", "txlog: /srv/txlog");
    site.run("deploy --allow-move zk1 --yes", 0);
    site.run(FINISH, 0).says("zk1 will log to /var/lib/zkctl/zk1/logs").says("can be removed");
    assert!(!site.inventory().contains("/opt/zookeeper"), "{INVENTORY}: {}", site.inventory());

    site.world.try_on("zk1", &format!("{SCRIPT} stop")).expect(1).says("zkctl stop zk1");
    site.world.on("zk1", "systemctl stop zkctl-prod-zk1");
    site.world.try_on("zk1", &format!("{SCRIPT} start")).expect(1).says("zkctl start zk1");
    site.world.on("zk1", "! pgrep -x java && rm -r /opt/zookeeper* /var/lib/zkctl/zk1/logs");
    site.reboot("zkctl");
    site.has_the_znode();
    Log::of(|| site.world.on("zk1", "cat /var/lib/zkctl/zk1/logs/zkctl.log"))
        .wait_until("the server has logged a line", |log| !log.is_empty());
}

fn systemctl(verb: &str) -> String {
    format!("systemctl {verb} zookeeper")
}

#[test]
fn the_old_unit_controls_the_server_until_the_migration_is_finished() {
    let mut site = Site::set_up(IN_A_UNIT, 1);
    site.import();
    site.run(MIGRATE, 0).says("zookeeper.service stops, starts and restarts zkctl's server");
    site.world.on("zk1", "! systemctl is-active zookeeper && systemctl stop zookeeper");
    until("an inactive unit has stopped the server", || site.server().is_none());
    // Neither the server's account nor its sandbox may write to the directory above this one.
    site.world.on("zk1", "rm -r /opt/zookeeper/logs && systemctl start zookeeper");
    until_serving(&site.world, &site.names);
    site.is_controlled_by(systemctl, "zkctl");

    site.run(FINISH, 0).says("can be removed");
    let server = site.server();
    site.world.on("zk1", "systemctl stop zookeeper && systemctl restart zookeeper && ! pgrep -x java");
    assert_eq!(site.server(), server);
}

/// The database is a link to another disk, which the unit's sandbox must allow.
#[test]
#[ignore = "restarts JVMs many times: make soak-installations"]
fn the_old_unit_controls_a_server_that_its_account_has_started() {
    let link = "install -d -o zookeeper /srv/disk && ln -s /srv/disk /var/lib/zookeeper/version-2\nscript=";
    let mut site = Site::set_up(&IN_A_UNIT.replace("script=", link), 1);
    site.import();
    site.run(MIGRATE, 0);
    for _ in 0..2 {
        site.is_controlled_by(|verb| format!("runuser -u zookeeper {SCRIPT} {verb}"), "zkctl");
        site.world.on("zk1", "systemctl is-active zkctl-prod-zk1");
        site.is_controlled_by(systemctl, "zkctl");
        site.reboot("zkctl");
    }
    site.world.zkctl("stop --force --yes").expect(0);
    site.run("start --yes", 0);
    site.run(FINISH, 0);
    site.world.on("zk1", "! ls /etc/systemd/system/*.path && ! systemctl is-active zkctl-prod-zk1.path");
}

#[test]
#[ignore = "restarts JVMs many times: make soak-installations"]
fn the_way_back_gives_the_old_commands_to_apache_again() {
    let as_account = |verb: &str| format!("systemd-run --quiet --scope runuser -u zookeeper {SCRIPT} {verb}");
    for (script, command) in
        [(IN_A_UNIT, &systemctl as &dyn Fn(&str) -> String), (IN_THE_ARCHIVE, &as_account)]
    {
        let mut site = Site::set_up(script, 1);
        site.is_controlled_by(command, "java");
        site.import();
        site.run(MIGRATE, 0);
        site.is_controlled_by(command, "zkctl");
        let said = site.run("migrate --to apache --yes", 0).both();
        assert!(!said.contains("will be restarted with the server"), "{said}");
        site.world
            .on("zk1", "! grep -rs 'host forward' /opt/zookeeper/conf/ && ! ls /etc/systemd/system/zkctl-*");
        site.is_controlled_by(command, "java");
    }
}
