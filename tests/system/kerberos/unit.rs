//! Kerberos under the systemd unit that `deploy` writes, with a service user and names from DNS.

use std::path::Path;
use std::process::Command;

use super::operate_site::{HOSTS, OPERATOR, domain_name, java_writer, nodes};
use crate::rigs::load::Load;
use crate::rigs::name_server::{NameServer, Outage};
use crate::rigs::systemd_hosts::SystemdHosts;
use harness::command::must;
use harness::kdc::Kdc;
use harness::wait::until;

const HEAD: &str = "cluster: prod\nservice: { user: zookeeper }\n\
    kerberos: { keytab: /etc/zk.keytab, principal: zookeeper/_HOST@EXAMPLE.TEST }\n";

#[test]
#[ignore = "boots four hosts: make soak-kerberos"]
fn members_change_under_the_unit_and_a_failover_needs_neither_kdc_nor_dns() {
    let world = SystemdHosts::boot(&HOSTS);
    world.enter();
    let (kdc, dns) = (Kdc::start_with(|program| Command::new(program), OPERATOR), NameServer::default());
    dns.listen_at(OPERATOR.parse().unwrap());
    let put = |host: &str, file: &Path, to: &str| {
        world.on(
            host,
            &format!("echo {} | base64 -d >{to}", must("base64", &["-w0", file.to_str().unwrap()]).trim()),
        );
    };
    for (host, ip) in HOSTS {
        dns.zone().names.insert(domain_name(host), ip.parse().unwrap());
        put(host, &kdc.conf(), "/etc/krb5.conf");
        put(host, &kdc.keytab(host, &[&format!("zookeeper/{}", domain_name(host))]), "/etc/zk.keytab");
        let resolver = format!("rm -f /etc/resolv.conf; echo nameserver {OPERATOR} >/etc/resolv.conf");
        world.on(
            host,
            &format!(
                "{resolver}; useradd -r zookeeper; chown zookeeper /etc/zk.keytab; chmod 400 /etc/zk.keytab"
            ),
        );
    }

    // The hosts have no kinit, so their clocks are compared with each other.
    world.write("inventories/prod.yaml", &format!("{}{}", HEAD.replace("/etc/zk", "/tmp/zk"), nodes()));
    world.on("zk1", "cp -p /etc/zk.keytab /tmp");
    world.on("zk2", r#"printf '#!/bin/sh\nexec /usr/bin/date -d "20 minutes" "$@"\n' >/usr/local/bin/date; chmod +x /usr/local/bin/date"#);
    let found = world.zkctl("deploy --yes").expect(8);
    found.says("zk1: the keytab /tmp/zk.keytab is hidden").says("zk2: clock skew");
    assert!(!found.both().contains("zk1: clock skew"));
    world.on("zk2", "rm /usr/local/bin/date");
    world.write("inventories/prod.yaml", &format!("{HEAD}{}", nodes()));
    world.zkctl("check").expect(0).says("not checked with the KDC: there is no `kinit`");

    world.zkctl("deploy --yes").expect(0).says("healthy: 3 of 3 voters serve");
    let (load, mut java) = (Load::start(&world), java_writer(&kdc, "app", &HOSTS));
    let spare = format!("--host {} --address {} --yes", HOSTS[3].1, domain_name("zk4"));
    world.zkctl(&format!("add zk4 {spare}")).expect(0).says("healthy: 4 of 4 voters serve");
    world.zkctl("remove zk4 --yes").expect(0);
    world.zkctl(&format!("replace zk3 {spare}")).expect(0).says("healthy: 3 of 3 voters serve");
    java.writes();
    // Apache's client asks the KDC whenever it connects.
    drop(java);

    let hosts = [("zk1", "zk1"), ("zk2", "zk2"), ("zk3", "zk4")];
    for (from, to) in
        hosts.iter().flat_map(|from| hosts.iter().map(move |to| (from.1, to.1))).filter(|(a, b)| a != b)
    {
        let line = format!("zookeeper/{}@EXAMPLE.TEST for zookeeper/{}@", domain_name(from), domain_name(to));
        kdc.log().wait_for(&line);
    }
    kdc.stop();
    dns.zone().outage = Some(Outage::ServFail);
    let ask = "exec 3<>/dev/tcp/127.0.0.1/2181 && printf srvr >&3 && timeout 2 cat <&3";
    let leads = |(_, host): &(&str, &str)| world.try_on(host, ask).stdout.contains("Mode: leader");
    let (node, host) = until("a server leads", || hosts.into_iter().find(leads));
    world.on(host, &format!("systemctl kill --signal=KILL zkctl-prod-{node}"));
    until("another server leads", || hosts.iter().any(|other| other.0 != node && leads(other)));
    until("writes are acknowledged", || {
        world.zkctl("status").both().contains("degraded: 2 of 3 voters serve")
    });

    dns.zone().outage = None;
    kdc.restart();
    until("the killed server has joined", || world.zkctl("status").code == 0);
    let writes = load.stop();
    assert!(writes.acknowledged > 0 && writes.lost == 0, "{writes:?}");
}
