//! Installations and inventories that must be refused, or need more than the common life shows.

use std::process::Command;

use super::{INVENTORY, Site};
use crate::rigs::load::Operator as _;
use crate::rigs::systemd_hosts::SystemdHosts;
use harness::command::must;
use harness::kdc::{Kdc, jaas_section};
use harness::log::Log;

const MIGRATE: &str = "migrate --to zkctl --yes";

/// Apache's archive of a release in a unit. `more` runs before its start.
fn in_unit(release: &str, more: &str) -> String {
    format!(
        "archive /opt/zk {release} && cd /opt/zk && zoo_cfg conf/zoo.cfg /var/lib/zookeeper admin.enableServer=false\n{more}\n\
         printf '[Service]\\nUser=zookeeper\\nWorkingDirectory=/opt/zk\\nExecStart=/opt/zk/bin/zkServer.sh start-foreground\\n' | unit zookeeper\n\
         systemctl enable --now zookeeper\nbystander_unit"
    )
}

#[test]
#[ignore = "starts JVMs: make soak-installations"]
fn the_unit_of_a_supervisor_in_an_earlier_inventory_is_left_alone() {
    let mut site = Site::set_up(include_str!("supervisord.sh"), 1);
    site.import();
    let imported = site.inventory();
    let is_command = |line: &&str| {
        ["start:", "stop:", "disable:", "enable:"].iter().any(|key| line.trim().starts_with(key))
    };
    let rest: String = imported.split_inclusive('\n').filter(|line| !is_command(line)).collect();
    for (launcher, why) in [
        ("unit: supervisor.service", "supervisor.service, but that unit is not dedicated"),
        ("script: /opt/zookeeper/bin/zkServer.sh", "runs under supervisord"),
    ] {
        site.world.write(INVENTORY, &rest.replace("\nservice:\n", &format!("\nservice:\n  {launcher}\n")));
        for line in ["restart --yes", "stop --yes", MIGRATE] {
            site.refused(line, why).says("supervisord.conf stop zookeeper");
        }
    }
    // The state in which an earlier release has migrated it, after the operator has started the supervisor again.
    site.world.write(INVENTORY, &imported);
    site.run(MIGRATE, 0);
    let migrated: String = site.inventory().split_inclusive('\n').filter(|line| !is_command(line)).collect();
    site.world
        .write(INVENTORY, &migrated.replace("\nservice:\n", "\nservice:\n  unit: supervisor.service\n"));
    site.edit("\nconfig:\n", "\nconfig:\n  snapCount: 5000\n");
    site.run("deploy --yes", 0).says("healthy");
    site.on_all("systemctl is-enabled supervisor && [ ! -e /etc/systemd/system/supervisor.service.d ]");
    site.refused("migrate --to apache --yes", "not dedicated to the server");
}

#[test]
#[ignore = "starts JVMs: make soak-installations"]
fn failed_starts_leave_the_previous_engine_unless_it_must_not_start() {
    let mut site = Site::set_up(include_str!("kafka.sh"), 1);
    site.import();
    site.run(MIGRATE, 0);
    // As an earlier release has left it.
    site.on_all("systemctl stop --job-mode=ignore-dependencies zookeeper && rm -r /etc/systemd/system/zookeeper.service.d && systemctl daemon-reload");
    site.world.zkctl("status").says("would be started by a unit that depends on it");
    site.run("deploy --yes", 0).says("healthy");
    site.reboot("zkctl");

    site.on_all("sed -i 's/^exec java/exec false/' /opt/kafka/bin/zookeeper-server-start.sh");
    site.run("migrate --to apache --yes", 1).says("zkctl was restored on zk1");
    site.reboot("zkctl");
    site.on_all("sed -i 's/^exec false/exec java/' /opt/kafka/bin/zookeeper-server-start.sh");
    site.run("migrate --to apache --yes", 0);

    site.on_all("sed -i 's|^ExecStart=|ExecStartPre=/bin/false\\n&|' /etc/systemd/system/broker.service && systemctl daemon-reload");
    site.world.zkctl("restart --yes").expect(1).says("broker.service is failed");
    for line in ["restart --yes", "migrate --to apache --yes"] {
        site.world.zkctl(line).expect(8).says("systemctl start broker.service");
    }
    site.on_all("systemctl reset-failed broker");

    site.break_zkctl("touch /var/lib/zookeeper/version-2/zkctl.installing.1");
    site.world.zkctl(MIGRATE).expect(1).says("the node stays stopped").says("zkctl.installing.1");
    site.on_all("! pgrep -x 'java|zkctl' && ! systemctl is-enabled zookeeper");
}

/// The server was upgraded by typing a command with other jars. Its zoo.cfg is still in the old installation.
#[test]
#[ignore = "starts JVMs: make soak-installations"]
fn a_script_that_did_not_start_the_server_is_not_taken_for_its_own() {
    let typed = "archive /opt/zk 3.4.6 && zoo_cfg /opt/zk/conf/zoo.cfg /var/lib/zookeeper admin.enableServer=false\n\
        systemd-run --quiet --scope setsid -f java $flags -cp '/originals/zookeeper-3.9/*' $main /opt/zk/conf/zoo.cfg >/dev/null 2>&1\n\
        bystander_unit";
    let mut site = Site::set_up(typed, 1);
    site.run("import 192.168.10.126 --name prod", 0).says("does not know how the server is started");
    site.refused("restart --yes", "does not say how the server is started");
    site.run("migrate --to zkctl --dry-run", 0).says("zkctl cannot roll back");
    // As an earlier release has imported it.
    site.edit("\npaths:\n", "\nservice:\n  script: /opt/zk/bin/zkServer.sh\npaths:\n");
    for line in ["restart --yes", MIGRATE] {
        site.refused(line, "would downgrade it to 3.4.6");
    }
    site.on_all("rm /opt/zk/lib");
    site.refused("restart --yes", "has no jar");
    site.on_all("ln -s /originals/zookeeper-3.9 /opt/zk/lib");
    site.run("restart --yes", 0).says("with JVM flags of its own");
    assert!(!site.run("restart --dry-run", 0).both().contains("service.script"));
}

#[test]
#[ignore = "starts JVMs: make soak-installations"]
fn what_the_old_unit_holds_is_carried_over_named_or_refused() {
    let mut site = Site::set_up(include_str!("intricate.sh"), 1);
    site.import();
    site.refused(MIGRATE, "zzz.conf");
    site.on_all("rm /etc/systemd/system/zookeeper.service.d/zzz.conf && systemctl daemon-reload && mv /opt/zk/options /opt/zk/kept");
    site.refused(MIGRATE, "options, which cannot be read");
    // The file has been edited since the server read it.
    site.on_all("touch /opt/zk/options");
    let imported = site.inventory();
    site.edit("enforce.auth.enabled: true", "enforce.auth.enabled: false");
    site.refused(MIGRATE, "zkctl's server would admit them");
    site.on_all("mv /opt/zk/kept /opt/zk/options");
    site.world.write(INVENTORY, &imported);

    site.run(MIGRATE, 0).says("ExecStartPre=/bin/date");
    assert_ne!(site.world.zkctl("shell ls /").code, 0);
    site.on_all("systemctl is-enabled bystander && ! systemctl is-enabled zookeeper");
    let unit = site.world.on("zk1", "systemctl cat 'zkctl-*.service'");
    assert!(unit.contains("IPAddressDeny=203.0.113.0/24") && unit.contains("Wants=backup.timer"), "{unit}");
    site.on_all("systemctl disable bystander");
    site.run("migrate --to apache --yes", 0);
    site.on_all("! systemctl is-enabled bystander && systemctl is-enabled zookeeper");
}

#[test]
#[ignore = "starts JVMs: make soak-installations"]
fn a_unit_whose_script_does_more_is_not_the_servers() {
    let script = include_str!("forking.sh").replace("\\nexec ", "\\ncd / && touch /tmp/firewall; exec ");
    let mut site = Site::set_up(&script, 1);
    site.import();
    assert!(!site.inventory().contains("\n  unit: "), "{}", site.inventory());
    site.refused(MIGRATE, "runs under coord.service");
}

/// Its name says ZooKeeper, and the other program is not in its control group.
#[test]
#[ignore = "starts JVMs: make soak-installations"]
fn an_init_script_that_also_starts_another_program_is_not_the_servers() {
    let mut site = Site::set_up(include_str!("bigtop.sh"), 1);
    site.import();
    site.on_all("cp /etc/init.d/zookeeper-server /root/script && useradd --system kafka");
    site.on_all(
        "useradd --system solr && echo other=solr >/root/users\n\
         printf '#!/bin/sh\\nsystemctl start --no-block zookeeper-server bystander\\n' >/root/more && chmod +x /root/more",
    );
    let detached = |user| format!("su -s /bin/sh {user} -c 'setsid -f sleep 600 >/dev/null 2>&1'");
    for (line, why) in [
        (detached("kafka"), "(sleep)"),
        (detached("zookeeper"), "(sleep)"),
        (format!(". /root/users; {}", detached("$other")), "(sleep)"),
        ("systemctl start --no-block bystander".into(), "`systemctl start --no-block bystander`"),
        ("/root/more".into(), "`systemctl start --no-block zookeeper-server bystander`"),
        ("docker run -e KAFKA_ZOOKEEPER_CONNECT=zk1 kafka || true".into(), "`docker run -e"),
    ] {
        site.on_all(&format!(
            "systemctl stop zookeeper-server && pkill -fx 'sleep 600'\n\
             cat /root/script - >/etc/init.d/zookeeper-server <<'END'\n{line}\nEND\nsystemctl start zookeeper-server"
        ));
        site.look();
        site.refused(MIGRATE, "not dedicated to the server").says(why);
    }
    // The same user's program is another unit's if that has started it.
    site.on_all(&format!(
        "cp /root/script /etc/init.d/zookeeper-server && systemd-run --wait {}",
        detached("zookeeper")
    ));
    site.run(MIGRATE, 0);
    site.on_all("pgrep -fx 'sleep 600'");
}

#[test]
#[ignore = "starts JVMs: make soak-installations"]
fn releases_that_zkctl_cannot_join_or_read_are_refused_with_the_way_on() {
    let mut site = Site::set_up(&in_unit("3.4.5", ""), 3);
    site.import();
    site.refused(MIGRATE, "older than 3.4.6");
    drop(site);
    // A standalone server of 3.4 may not have written a snapshot yet.
    let mut site = Site::set_up(&in_unit("3.4.6", ""), 1);
    site.import();
    site.run("shell create /kept here", 0);
    site.on_all("rm -f /var/lib/zookeeper/version-2/snapshot.*");
    site.refused(MIGRATE, "snapshot.trust.empty: true");
    site.edit("\nconfig:\n", "\nconfig:\n  snapshot.trust.empty: true\n");
    site.run(MIGRATE, 0);
    site.run("shell get /kept", 0).says("here");
}

#[test]
#[ignore = "starts JVMs: make soak-installations"]
fn a_relative_jaas_file_and_keytab_keep_their_meaning() {
    let mut site = Site::set_up(&in_unit("3.9", ""), 1);
    site.world.enter();
    let kdc = Kdc::start_with(|program| Command::new(program), "192.168.10.1");
    let principal = "zookeeper/zk1.example.test";
    for (file, to) in [
        (kdc.keytab("zk1", &[principal]), "/opt/zk/zookeeper.keytab"),
        (kdc.conf(), "/opt/zk/conf/krb5.conf"),
    ] {
        site.on_all(&format!("echo {} | base64 -d >{to}", must("base64", &["-w0", file.to_str().unwrap()])));
    }
    let jaas = jaas_section("Server", "zookeeper.keytab".as_ref(), &format!("{principal}@EXAMPLE.TEST"));
    site.on_all(&format!(
        "cd /opt/zk/conf && cat >jaas.conf <<'END'\n{jaas}END\n\
         echo authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider >>zoo.cfg\n\
         echo 'SERVER_JVMFLAGS=\"-Djava.security.auth.login.config=conf/jaas.conf -Djava.security.krb5.conf=conf/krb5.conf\"' >java.env\n\
         systemctl restart zookeeper"
    ));
    site.look();
    site.import();
    let tickets = kdc.ticket_cache("alice");
    let (conf, tickets) =
        (format!("KRB5_CONFIG={}", kdc.conf().display()), format!("KRB5CCNAME={}", tickets.display()));
    let identity = |site: &Site| {
        let zkctl = site.world.path("zkctl");
        let words = [
            "env",
            &conf,
            &tickets,
            &zkctl,
            "shell",
            "--kerberos",
            "--server-principal",
            principal,
            "whoami",
        ];
        let done = harness::command::Finished::of(&mut site.world.operator_command(&words), "whoami");
        assert!(done.stdout.contains("alice@EXAMPLE.TEST"), "{}", done.both());
    };
    identity(&site);
    for line in [MIGRATE, "migrate --to apache --yes"] {
        site.run(line, 0);
        identity(&site);
        site.run("deploy --dry-run", 0).says("nothing to change");
    }
}

/// Its stores are named on the JVM's command line, by relative paths.
#[test]
#[ignore = "starts JVMs: make soak-installations"]
fn a_server_with_only_tls_on_port_2182_has_a_status_at_once() {
    let tls = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=zk1 -config /dev/null -keyout k -out ca.pem\n\
        cat k ca.pem >node.pem\n\
        sed -i s/^clientPort=2181/secureClientPort=2182/ conf/zoo.cfg\n\
        echo serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory >>conf/zoo.cfg\n\
        echo 'SERVER_JVMFLAGS=\"-Dzookeeper.ssl.keyStore.location=node.pem -Dzookeeper.ssl.trustStore.location=ca.pem\"' >conf/java.env";
    let world = SystemdHosts::boot(&super::HOSTS[..1]);
    world.on("zk1", &format!("id=1\n{}{}", include_str!("common.sh"), in_unit("3.9", tls)));
    Log::of(|| world.on("zk1", "journalctl -u zookeeper")).wait_for("Using checkIntervalMs");
    world.zkctl("import 192.168.10.126 --name prod").expect(0).says("would change nothing either");
    world.zkctl("status").expect(0).says("healthy");
    let imported = std::fs::read_to_string(world.path(INVENTORY)).unwrap();
    world.write(INVENTORY, &imported.replace("\nconfig:\n", "\nconfig:\n  ssl.clientAuth: none\n"));
    world.zkctl(MIGRATE).expect(8).says("on port 2182 its server refuses clients");
    world.write(INVENTORY, &imported);
    world.zkctl(MIGRATE).expect(0).says("ssl.keyStore.location: /opt/zk/node.pem").says("healthy");
}

#[test]
#[ignore = "starts JVMs: make soak-installations"]
fn a_failed_dependant_of_zkctls_own_unit_is_not_forgotten() {
    let mut site = Site::set_up(&in_unit("3.9", ""), 1);
    site.import();
    site.run(MIGRATE, 0);
    site.run("migrate --finish --yes", 0);
    site.on_all(
        "printf '[Unit]\\nRequires=zkctl-prod-zk1.service\\n[Service]\\nExecStartPre=mkdir /run/once\\nExecStart=sleep infinity\\n' \
         >/etc/systemd/system/app.service && systemctl start app",
    );
    site.edit("\nconfig:\n", "\nconfig:\n  snapCount: 5000\n");
    site.run("deploy --yes", 1).says("app.service is failed");
    site.run("deploy --yes", 8).says("systemctl start app.service");
    // This one restarts nothing.
    site.on_all("systemctl disable zkctl-prod-zk1");
    site.run("deploy --yes", 0).says("systemctl start app.service");
    site.run("deploy --yes", 8).says("systemctl start app.service");
    site.on_all("rmdir /run/once && systemctl start app");
    site.run("deploy --yes", 0).says("nothing to change");
}
