//! The shipped inventory, unedited, as a host sees it that is no member.

use std::net::SocketAddr;

use super::{HOSTS, prod};
use harness::log::Log;
use harness::run_dir::fresh_dir;
use harness::secret::{accepts_a_forged_password, unlisted_observer};

#[test]
#[ignore = "deploys over ssh: make gate-slow"]
fn the_shipped_inventory_refuses_another_hosts_observer_and_forged_session_passwords() {
    let world = prod();
    world.zkctl("deploy inventories/prod.yaml --yes").expect(0);
    world.join_operators_network();
    for (_, address, _) in HOSTS {
        assert!(!accepts_a_forged_password(SocketAddr::new(address.parse().unwrap(), 2181)));
    }
    let members = world.on("zk1", "grep ^server /data/server/zk1/conf/zoo.cfg");
    let observer = unlisted_observer(fresh_dir("observer"), "192.168.10.1", &format!("{}\n", members.trim()));
    Log::of(|| world.zkctl("logs").both()).wait_for("it does not authenticate");
    assert_eq!(observer.mode(), None);

    // The files follow the server's user.
    world.write(
        "inventories/prod.yaml",
        &(world.read("inventories/prod.yaml") + "service: { user: nobody }\n"),
    );
    world.zkctl("deploy --yes").expect(0);
    let owners = world.on("zk2", "cd /data/server/zk2/conf/zkctl-secret && stat -c '%n %U %a' *");
    assert_eq!(owners.trim(), "jaas.conf nobody 600\npassword.0 root 600\nsession.key nobody 600");
}
