//! An ensemble that an ordinary user has unpacked and started, on hosts that are called zk0, zk1 and zk2.

use super::super::until_serving;
use crate::rigs::systemd_hosts::SystemdHosts;

const HOSTS: [(&str, &str); 3] =
    [("zk0", "192.168.10.126"), ("zk1", "192.168.10.127"), ("zk2", "192.168.10.128")];

/// Each host resolves its own name to 127.0.1.1, as Debian's do, so its server's own line has its IP address.
const INSTALL: &str = r#"
for n in 0 1 2; do [ "zk$n" = "$(hostname)" ] || echo "192.168.10.$((126 + n)) zk$n"; done >>/etc/hosts
members=$(for n in 0 1 2; do echo "server.$((n + 1))=zk$n:2888:3888"; done | sed "s/=$(hostname):/=192.168.10.$((125 + id)):/")
archive /opt/module/zookeeper && cd /opt/module/zookeeper && zoo_cfg conf/zoo.cfg "$PWD/zkData" admin.enableServer=false
chown -hR hadoop: /opt/module
systemd-run --quiet --scope runuser -u hadoop bin/zkServer.sh start
"#;

#[test]
#[ignore = "restarts JVMs many times: make soak-installations"]
fn the_user_who_has_set_an_ensemble_up_migrates_it() {
    let world = SystemdHosts::boot(&HOSTS);
    let names = HOSTS.map(|(name, _)| name);
    names.iter().for_each(|name| world.add_user(name, "hadoop"));
    super::install(&world, &HOSTS, INSTALL);
    until_serving(&world, &names);
    let import = "import 192.168.10.126 192.168.10.127 192.168.10.128 --user hadoop";
    world.zkctl(import).expect(0).says("would change nothing either");
    world.zkctl("check").expect(0);

    world.zkctl("stop zk2 --yes").expect(0);
    assert_eq!(names.map(|name| world.listens(name, 2181)), [true, true, false]);
    world.zkctl("start").expect(0).says("healthy");
    world.zkctl("migrate --to zkctl --yes").expect(0).says("healthy: 3 of 3");
    world.zkctl("migrate --to apache zk0 --yes").expect(0).says("healthy: 3 of 3");
}
