//! Apache ZooKeeper with Kerberos on several hosts: a site's own installation that is imported and migrated, and one that zkctl
//! installs.

use std::path::Path;
use std::process::Command;

use super::operate_site::{
    HOSTS, OPERATOR, client_flags, domain_name, hosts_file, java_writer, nodes, servers,
};
use crate::rigs::load::{Load, Operator as _};
use crate::rigs::manual_apache::{ManualApache, members};
use crate::rigs::ssh_hosts::SshHosts;
use harness::kafka::Brokers;
use harness::kdc::{Kdc, jaas_section};
use harness::run_dir::fresh_dir;
use harness::server::enter;
use harness::wait::{setting, until};
use harness::{apache, dialogue};

const KEYTAB: &str = "/data/zk.service.keytab";

/// Hosts with their keytabs. The calling thread enters the operator's network.
fn site(count: usize) -> (SshHosts, Kdc) {
    let world = SshHosts::new(&HOSTS.map(|(name, ip)| (name, ip, 2000))[..count]);
    enter(&Path::new("/run/netns").join(world.shell("ip netns identify").expect(0).stdout.trim()));
    let kdc = Kdc::start_with(|program| Command::new(program), OPERATOR);
    world.write("hosts", &hosts_file(&HOSTS));
    let aliases = HOSTS.map(|(name, ip)| format!("Host {}\n  HostName {ip}\n", domain_name(name)));
    world.write("ssh/config", &aliases.concat());
    for (name, _) in &HOSTS[..count] {
        let keytab = kdc.keytab(name, &[&format!("zookeeper/{}", domain_name(name))]);
        let (keytab, hosts) = (keytab.display(), world.path("hosts"));
        world.on(name, &format!("install -m 400 {keytab} {KEYTAB} && mount --bind {hosts} /etc/hosts"));
    }
    (world, kdc)
}

/// Three servers as the guides of the Hadoop distributions set them up, and their import.
fn imported() -> (SshHosts, Kdc) {
    let (world, kdc) = site(3);
    let names = HOSTS.map(|(name, _)| domain_name(name));
    let lines = members(&[&names[0], &names[1], &names[2]])
        + "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\njaasLoginRenew=3600000\n\
           kerberos.removeHostFromPrincipal=true\nquorum.auth.enableSasl=true\nquorum.auth.learnerRequireSasl=true\n\
           quorum.auth.serverRequireSasl=true\nquorum.auth.kerberos.servicePrincipal=zookeeper/_HOST\n";
    let flags = format!(
        "export SERVER_JVMFLAGS='-Djava.security.auth.login.config=/data/zookeeper_jaas.conf -Djava.security.krb5.conf={} \
         -Dzookeeper.kerberos.removeRealmFromPrincipal=true -Djavax.security.auth.useSubjectCredsOnly=false \
         -Dzookeeper.security.auth_to_local=RULE:[2:$1@$0](rs@EXAMPLE.TEST)s/.*/hbase/DEFAULT '$SERVER_JVMFLAGS",
        kdc.conf().display()
    );
    for (id, (name, _)) in (1..).zip(&HOSTS[..3]) {
        let principal = format!("zookeeper/{}@EXAMPLE.TEST", domain_name(name));
        let jaas = ["Server", "QuorumServer", "QuorumLearner"]
            .map(|section| jaas_section(section, KEYTAB.as_ref(), &principal));
        // The hosts see each other's processes, which their paths tell apart.
        let commands = ManualApache { id, dir: &format!("/data/{name}"), port: 2181 }.commands(&lines);
        let files = format!(
            "cat >/data/zookeeper_jaas.conf <<'END'\n{}END\ncat >>conf/java.env <<'END'\n{flags}\nEND\nbin/zkServer.sh start",
            jaas.concat()
        );
        world.on(name, &commands.replace("bin/zkServer.sh start", &files));
    }
    let ask = "(exec 3<>/dev/tcp/127.0.0.1/2181 && printf srvr >&3 && timeout 2 cat <&3) 2>/dev/null || true";
    for (name, _) in &HOSTS[..3] {
        until(&format!("{name} serves"), || world.on(name, ask).contains("Mode: "));
    }
    let done = world.zkctl(&format!("import {}", names[0])).expect(0);
    assert!(!done.says("would change nothing either").both().contains("before `zkctl migrate"));
    (world, kdc)
}

#[test]
#[ignore = "restarts JVMs many times: make soak-kerberos"]
fn a_kerberized_apache_ensemble_is_imported_and_migrated_there_and_back() {
    let (world, kdc) = imported();
    let files =
        || HOSTS[..3].iter().map(|(name, _)| world.on(name, "sha256sum /data/z*.*")).collect::<Vec<_>>();
    let before = files();
    assert!(!world.zkctl("check").expect(0).both().contains("keytab"));
    // Its identity needs the rule and both switches.
    let (load, mut java) = (Load::start(&world), java_writer(&kdc, "rs/rs1.example.test", &HOSTS));
    let tickets = kdc.ticket_cache("hbase");
    let (conf, tickets) = (kdc.conf().display().to_string(), tickets.display());
    for step in ["--to zkctl zk2", "--to zkctl", "--to apache"] {
        world.zkctl(&format!("migrate {step} --yes")).expect(0).says("healthy: 3 of 3 voters serve");
        java.writes();
        world.zkctl("deploy --dry-run --exit-code").expect(0);
        let line = format!("KRB5_CONFIG={conf} KRB5CCNAME={tickets} zkctl shell --kerberos getAcl /java");
        world.shell(&line).expect(0).says("'sasl,'hbase\n");
    }
    let writes = load.stop();
    assert!(writes.acknowledged > 0 && writes.lost == 0, "{writes:?}");
    assert_eq!(files(), before);
}

#[test]
#[ignore = "needs Kafka: make soak-kerberos"]
fn a_secured_kafka_loses_no_record_during_migrations() {
    let (world, kdc) = imported();
    let dir = fresh_dir("kafka-brokers");
    let flags = client_flags(&kdc, "kafka/broker.example.test", &HOSTS);
    let brokers = Brokers::start_with(
        &dir,
        &servers(&HOSTS),
        &flags,
        "zookeeper.set.acl=true\nzookeeper.session.timeout.ms=30000\n",
    );
    dialogue::run(brokers.load(setting("KAFKA_ROUNDS", 1)), |line| {
        let engine = match line {
            "kill" => "zkctl",
            "roll" => "apache",
            _ => return line == "start",
        };
        world.zkctl(&format!("migrate --to {engine} --yes")).expect(0);
        true
    });
    world.zkctl("shell getAcl /kafka/brokers/topics/after-kill-0").expect(0).says("'sasl,'kafka\n");
    drop(brokers);
    std::fs::remove_dir_all(dir).unwrap();
}

#[test]
#[ignore = "restarts JVMs many times: make soak-kerberos"]
fn apache_is_deployed_and_operated_with_kerberos_required() {
    let (world, kdc) = site(4);
    let [_, archive] = apache::archives(&world.dir);
    let head = format!(
        "cluster: prod\nengine: apache\napache: {{ archive: {}, heap: 96 }}\n\
         kerberos: {{ keytab: {KEYTAB}, krb5_conf: {}, clients: required, remove_realm: true, super_users: [root, admin] }}\n\
         reconfig_auth: super:x\nconfig:\n  admin.enableServer: false\n  \
         DigestAuthenticationProvider.superDigest: super:eXJov8znpQ4dl1Mi6FnyKh1mSgw=\n",
        archive.display(),
        kdc.conf().display()
    );
    world.write("inventories/prod.yaml", &format!("{head}{}", nodes()));
    world.zkctl("deploy --yes").expect(0).says("healthy: 3 of 3 voters serve");
    let mut java = java_writer(&kdc, "app", &HOSTS);
    let (conf, tickets) = (kdc.conf().display().to_string(), kdc.ticket_cache("admin").display().to_string());
    // The operator's machine cannot resolve the nodes' names, so this goes through ssh.
    world
        .shell(&format!("KRB5_CONFIG={conf} KRB5CCNAME={tickets} zkctl shell getAcl /java"))
        .expect(0)
        .says("'sasl,'app\n");

    let at = |(name, ip): (&str, &str)| format!("--host {ip} --address {} --yes", domain_name(name));
    world.zkctl(&format!("replace zk3 {}", at(HOSTS[3]))).expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl(&format!("add-observer zk5 {}", at(HOSTS[2]))).expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl("backup --to backups").expect(0);
    let text = world.read("inventories/prod.yaml");
    world.write("inventories/prod.yaml", &text.replace("config:\n", "config:\n  reconfigEnabled: true\n"));
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("remove zk5 --yes").expect(0).says("reconfigure the ensemble: zk5 leaves");
    world.zkctl(&format!("add-observer zk6 {}", at(HOSTS[2]))).expect(8).says("would refuse this node");
    world.zkctl("migrate --to zkctl --yes").expect(0).says("healthy: 3 of 3 voters serve");
    java.writes();
    world.zkctl("import 192.168.10.126 -i lost.yaml").expect(0).says("would change nothing either");
    assert!(world.read("lost.yaml").contains("kerberos:\n  keytab: "), "{}", world.read("lost.yaml"));
}
