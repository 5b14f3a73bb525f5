//! Kerberos in the read-only image, configured by the variables of the official and the Confluent image.

use std::net::SocketAddr;
use std::process::Command;

use super::operate_site::{domain_name, java_writer};
use crate::rigs::name_server::{NameServer, Outage};
use crate::rigs::podman::{Podman, container};
use harness::client::Client;
use harness::command::must;
use harness::kdc::{Kdc, jaas_section};
use harness::trees;
use harness::wait::until;
use harness::writers::Writers;

const HOSTS: [(&str, &str); 3] = [("zk1", "10.89.0.11"), ("zk2", "10.89.0.12"), ("zk3", "10.89.0.13")];
/// Of the KDC and the name server.
const SITE: &str = "10.89.0.2";

/// The variables of a server.
fn variables(id: usize) -> Vec<String> {
    let flags = format!(
        "-Djava.security.auth.login.config=/secrets/zk{id}.jaas -Djava.security.krb5.conf=/secrets/krb5.conf \
         -Dzookeeper.authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider \
         -Dzookeeper.kerberos.removeRealmFromPrincipal=true"
    );
    let names = HOSTS.map(|(name, _)| domain_name(name));
    let lines: String =
        (1..).zip(&names).map(|(id, name)| format!("server.{id}={name}:2888:3888;2181 ")).collect();
    let quorum = "quorum.auth.enableSasl=true quorum.auth.learnerRequireSasl=true quorum.auth.serverRequireSasl=true \
        quorum.auth.kerberos.servicePrincipal=zookeeper/_HOST";
    if id < 3 {
        let extra = format!("ZOO_CFG_EXTRA={quorum}");
        return vec![
            format!("ZOO_MY_ID={id}"),
            format!("ZOO_SERVERS={lines}"),
            extra,
            format!("JVMFLAGS={flags}"),
        ];
    }
    let quorum: String = quorum.split(' ').map(|line| format!(" -Dzookeeper.{line}")).collect();
    vec![
        format!("ZOOKEEPER_SERVER_ID={id}"),
        "ZOOKEEPER_CLIENT_PORT=2181".into(),
        format!("ZOOKEEPER_SERVERS={}", names.map(|name| format!("{name}:2888:3888")).join(";")),
        format!("KAFKA_OPTS={flags}{quorum}"),
    ]
}

#[test]
#[ignore = "builds the image: make soak-kerberos"]
fn a_failover_in_the_read_only_image_needs_neither_kdc_nor_dns() {
    let podman = Podman::start("kerberos-image");
    must("ip", &["address", "add", &format!("{SITE}/24"), "dev", "podman1"]);
    let (kdc, dns) = (Kdc::start_with(|program| Command::new(program), SITE), NameServer::default());
    dns.listen_at(SITE.parse().unwrap());
    let dir = kdc.dir();
    std::fs::write(dir.join("resolv.conf"), format!("nameserver {SITE}\n")).unwrap();
    dns.zone().names.extend(HOSTS.map(|(name, ip)| (domain_name(name), ip.parse().unwrap())));
    let principal = |name: &str| format!("zookeeper/{}@EXAMPLE.TEST", domain_name(name));
    HOSTS.iter().for_each(|(name, _)| drop(kdc.keytab(name, &[&principal(name)])));
    for (id, (name, ip)) in (1..).zip(HOSTS) {
        let principal = principal(name);
        let section = |section| jaas_section(section, format!("/secrets/{name}").as_ref(), &principal);
        let jaas = ["Server", "QuorumServer", "QuorumLearner", "Client"].map(section).concat();
        std::fs::write(dir.join(format!("{name}.jaas")), jaas).unwrap();
        let line = format!(
            "run -d --name {} --hostname {} --network zk_default --ip {ip} --read-only --read-only-tmpfs=false --user 1000:1000 --cap-drop ALL \
             --tmpfs /dev/shm:mode=1777 -v {dir}:/secrets:ro -v {dir}/resolv.conf:/etc/resolv.conf:ro",
            container(name),
            domain_name(name),
            dir = dir.display()
        );
        let variables = variables(id);
        let words = line.split(' ').chain(variables.iter().flat_map(|variable| ["-e", variable]));
        podman.run(&words.chain(["localhost/zkctl"]).collect::<Vec<_>>()).expect(0);
    }
    let names = HOSTS.map(|(name, _)| name);
    podman.wait_ready(&names);
    let mut java = java_writer(&kdc, "app", &HOSTS);
    let shell = format!("zookeeper-shell {}:2181 whoami", domain_name("zk3"));
    podman.exec("zk3", &shell).expect(0).says("sasl: zookeeper/zk3.example.test\n");
    podman.exec("zk3", &format!("cub zk-ready {}:2181 30", domain_name("zk1"))).expect(0);
    java.writes();
    drop(java);

    let servers = HOSTS.map(|(_, ip)| SocketAddr::new(ip.parse().unwrap(), 2181));
    let writers = Writers::start(&servers, 1);
    writers.wait_for(50);
    for (from, to) in
        names.iter().flat_map(|from| names.iter().map(move |to| (from, to))).filter(|(a, b)| a != b)
    {
        let line = format!("zookeeper/{}@EXAMPLE.TEST for zookeeper/{}@", domain_name(from), domain_name(to));
        kdc.log().wait_for(&line);
    }
    kdc.stop();
    dns.zone().outage = Some(Outage::ServFail);
    let leader = podman.leader(&names);
    podman.run(&["kill", &container(leader)]).expect(0);
    let others: Vec<&str> = names.into_iter().filter(|name| *name != leader).collect();
    let next = podman.leader(&others);
    writers.wait_for(50);
    let written = writers.end();
    let mut client = Client::of(podman.address(next));
    // Only its owner may read the Java client's znode.
    until("the Java client's session has expired", || {
        !podman.exec(next, "zkctl shell ls /").stdout.contains("java")
    });
    let tree = trees::dump(&mut client);
    written.iter().for_each(|written| written.check(&tree));
}
