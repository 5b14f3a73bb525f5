//! `tls: auto` between hosts that have names and addresses of their own. On 127.0.0.1, which every certificate has, no check of a
//! name can fail. Only the hosts can resolve the names.

use crate::operate::hosts::HOSTS;
use crate::rigs::ssh_hosts::SshHosts;
use harness::apache;

const HEALTHY: &str = "healthy: 3 of 3 voters serve";

/// Hosts, and an inventory that begins with `head`.
fn named(head: &str) -> SshHosts {
    let world = SshHosts::new(&HOSTS);
    let [_, archive] = apache::archives(&world.dir);
    let each = |line: &dyn Fn(&str, &str) -> String| HOSTS.map(|(name, ip, _)| line(name, ip)).concat();
    world.write(
        "hosts",
        &format!("127.0.0.1 localhost\n{}", each(&|name, ip| format!("{ip} {name}.example\n"))),
    );
    world.write("ssh/config", &each(&|name, ip| format!("Host {name}.example\n  HostName {ip}\n")));
    for (name, ..) in HOSTS {
        world.on(name, &format!("mount --bind {} /etc/hosts", world.dir.join("hosts").display()));
    }
    // This host calls from another address than that of its name.
    world.on("zk3", "ip addr add 192.168.10.99/24 dev eth0 && ip route replace 192.168.10.0/24 dev eth0 src 192.168.10.99");
    let nodes = each(&|name, _| format!("- {{ name: {name}, id: {}, host: {name}.example }}\n", &name[2..]));
    let apache = format!(
        "apache: {{ archive: {}, heap: 96 }}\nconfig: {{ admin.enableServer: false }}\n",
        archive.display()
    );
    world.write("inventories/prod.yaml", &format!("cluster: prod\n{head}{apache}nodes:\n{nodes}"));
    world
}

#[test]
#[ignore = "starts JVMs: make soak-clients"]
fn an_ensemble_with_names_is_migrated_to_apache() {
    let world = named("tls: auto\n");
    world.zkctl("deploy --yes").expect(0).says(HEALTHY);
    world.zkctl("migrate --to apache --yes").expect(4).says("keep running for now");
    world
        .zkctl("migrate --to apache --yes")
        .expect(0)
        .says("renew the certificates of zk1, zk2, zk3")
        .says(HEALTHY);
    world.zkctl("deploy --dry-run --exit-code").expect(0);
}

#[test]
#[ignore = "restarts JVMs many times: make soak-clients"]
fn apache_is_deployed_with_names_and_keeps_its_addresses_in_a_rotation() {
    let world = named("engine: apache\ntls: auto\n");
    for line in ["deploy", "migrate --to zkctl zk1 zk3", "tls rotate"] {
        world.zkctl(&format!("{line} --yes")).expect(0);
        world.zkctl("deploy --dry-run --exit-code").expect(0);
    }
    world.zkctl("restart --yes").expect(0).says(HEALTHY);
}

#[test]
fn own_certificates_without_addresses_are_refused_for_apache() {
    let world = named("engine: apache\ntls: { cert: ../own.pem, key: ../own.key, ca: ../ca.pem }\n");
    let new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
    world.shell(&format!("{new} -subj /CN=ca -keyout ca.key -out ca.pem")).expect(0);
    let names = "-addext 'subjectAltName=DNS:*.example'";
    world
        .shell(&format!("{new} -subj /CN=own -CA ca.pem -CAkey ca.key {names} -keyout own.key -out own.pem"))
        .expect(0);
    world
        .zkctl("deploy --yes")
        .expect(3)
        .says("does not name 192.168.10.126; Apache ZooKeeper 3.9.6 and later require");
}
