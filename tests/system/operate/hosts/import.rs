//! `zkctl import` of ensembles that run, and what it leaves on their hosts: nothing.

mod layouts;
mod own_lines;

use crate::operate::hosts::{HOSTS, prod};
use crate::rigs::manual_apache::{ManualApache, members};
use crate::rigs::ssh_hosts::SshHosts;
use harness::wait::until;

/// An Apache ensemble on three hosts, set up as the article tells it.
fn typed_by_hand() -> SshHosts {
    let world = SshHosts::new(&HOSTS);
    let list = members(&HOSTS.map(|(_, address, _)| address));
    let start = |at: usize| {
        let (name, _, _) = HOSTS[at];
        let dir = format!("/data/server/{name}");
        world.on(name, &ManualApache { id: at + 1, dir: &dir, port: 2181 }.commands(&list));
    };
    let ask = "(exec 3<>/dev/tcp/127.0.0.1/2181 && printf srvr >&3 && cat <&3) 2>/dev/null || true";
    let serves = |name: &str| until(&format!("{name} serves"), || world.on(name, ask).contains("Mode: "));
    // The third leads, since it is there when the first looks for a leader.
    start(0);
    start(2);
    serves("zk3");
    start(1);
    serves("zk1");
    serves("zk2");
    world
}

/// All files of the hosts' own, with what is in those that a server does not write.
fn files(world: &SshHosts) -> Vec<String> {
    let script = "find /data /run /var/lib/zkctl ! -type d 2>/dev/null | sort; \
                  find /data -path '*/conf/*' -type f | sort | xargs sha256sum";
    HOSTS.iter().map(|(name, _, _)| world.on(name, script)).collect()
}

#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn an_apache_ensemble_is_imported_from_one_host() {
    let world = typed_by_hand();
    let before = files(&world);
    let imported = world.zkctl("import 192.168.10.126").expect(0);
    imported.says("/data/server/zk3/conf/zoo.cfg").says("would change nothing either");
    assert_eq!(files(&world), before);
    // An inventory with other content would be refused.
    world.zkctl("import 192.168.10.126 192.168.10.127 192.168.10.128").expect(0);
    world.zkctl("migrate --to zkctl --yes").expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl("migrate --to apache --yes").expect(0).says("healthy: 3 of 3 voters serve");

    // With one of zkctl's servers among them it is imported, too.
    world.zkctl("migrate --to zkctl zk2 --yes").expect(0).says("run `zkctl start zk2` after each reboot");
    let done = world.zkctl("import 192.168.10.126 -i inventories/mixed.yaml").expect(0);
    let text = world.read("inventories/mixed.yaml");
    assert!(text.contains("{ name: zk2, id: 2, host: 192.168.10.127, engine: zkctl }"), "{text}");
    done.says("would change nothing either");
    names_a_shared_certificate(&world);
}

/// Gives zk3 a certificate that names no host. Its server need not restart: the files are read.
fn names_a_shared_certificate(world: &SshHosts) {
    let script = r#"cd /data/server/zk3/conf && printf '# caf\351\n' >>zoo.cfg
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=shared -keyout key.pem -out ca.pem 2>&1
cat ca.pem >>key.pem
printf 'portUnification=true\nssl.quorum.keyStore.location=%s/key.pem\nssl.quorum.trustStore.location=%s/ca.pem\n' "$PWD" "$PWD" >>zoo.cfg"#;
    world.on("zk3", script);
    let setting = "set ssl.quorum.hostnameVerification=false";
    world.zkctl("import 192.168.10.126 -i inventories/shared.yaml").expect(0).says("CN=shared").says(setting);
    world.zkctl("migrate --to zkctl zk3 -i inventories/shared.yaml --yes").expect(8).says(setting);
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn what_zkctl_has_deployed_is_imported_as_it_was() {
    let world = prod();
    world.zkctl("deploy --yes").expect(0);
    world
        .zkctl("import 192.168.10.127 --user root -i inventories/lost.yaml")
        .expect(0)
        .says("wrote inventories/lost.yaml");
    let text = world.read("inventories/lost.yaml");
    assert!(text.contains("cluster: prod\n") && !text.contains("engine: "), "{text}");
    world.zkctl("deploy inventories/lost.yaml --dry-run --exit-code").expect(0).says("nothing to change");
    // It is not written over.
    world.write("inventories/lost.yaml", "cluster: mine\n");
    world
        .zkctl("import 192.168.10.127 -i inventories/lost.yaml")
        .expect(1)
        .says("the file already exists with different content");
    assert_eq!(world.read("inventories/lost.yaml"), "cluster: mine\n");
    world.zkctl("stop --yes").expect(0);
    // While no server runs, TLS is enabled in one step.
    let plain = world.read("inventories/prod.yaml");
    for (name, tls) in [("auto", "tls: auto\n"), ("required", "tls: { clients: required }\n")] {
        world.write("inventories/prod.yaml", &format!("{plain}\n{tls}"));
        world.zkctl("deploy inventories/prod.yaml --yes").expect(0);
        let file = format!("inventories/{name}.yaml");
        world.zkctl(&format!("import 192.168.10.127 --user root -i {file}")).expect(0);
        let text = world.read(&file);
        assert!(text.contains(tls) && !text.contains("ssl"), "{text}");
        world.zkctl(&format!("deploy {file} --dry-run --exit-code")).expect(0).says("nothing to change");
        world.zkctl("stop --yes").expect(0);
    }
    world
        .zkctl("import 192.168.10.127")
        .expect(1)
        .says("no ZooKeeper server runs there")
        .says("/data/server/zk2/conf/zoo.cfg is there");
}
