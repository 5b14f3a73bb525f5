//! An init script that `systemctl` can neither enable nor disable.

use super::Site;

const LINKS: &str = "cd /etc && echo rc?.d/*zookeeper";

#[test]
#[ignore = "restarts JVMs many times: make soak-installations"]
fn an_init_script_with_only_a_chkconfig_header_is_migrated_and_back() {
    let mut site = Site::set_up(include_str!("chkconfig.sh"), 1);
    site.world.try_on("zk1", "systemctl disable zookeeper").expect(1).says("contains no runlevels");
    let links = site.on_all(LINKS);
    site.import();
    site.run("migrate --to zkctl --dry-run", 0);
    site.run("migrate --to zkctl --yes", 0).says("healthy");
    site.world.try_on("zk1", "systemctl is-enabled zookeeper").says("disabled");
    site.reboot("zkctl");
    site.run("migrate --to apache --yes", 0).says("healthy");
    assert_eq!(site.on_all(LINKS), links);

    // The script of another tutorial is only ever started by hand.
    site.on_all("rm /etc/rc?.d/*zookeeper && systemctl daemon-reload");
    site.run("import 192.168.10.126 --name prod", 0).says("`zkctl deploy` enables the unit");
    site.run("deploy --yes", 0).says("healthy");
    site.reboot("java");
}
