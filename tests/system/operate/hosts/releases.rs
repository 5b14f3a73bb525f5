//! Hosts that an earlier release has deployed, operated over ssh. `tests/releases/operated.rs` tries the other commands.

use harness::engine::build_of;
use harness::log::Log;
use harness::paths;

use super::prod;

#[test]
#[ignore = "needs an earlier release: ZKCTL_BEFORE"]
fn hosts_of_an_earlier_release_are_operated() {
    let earlier = std::env::var("ZKCTL_BEFORE").expect("ZKCTL_BEFORE names an earlier release");
    let (before, own) = (build_of(earlier.as_ref()), build_of(&paths::zkctl()));
    let mut world = prod();
    world.shell(&format!("'{earlier}' deploy inventories/prod.yaml --yes")).expect(0);
    world.zkctl("status").expect(0).says(&before);
    world.zkctl("import 192.168.10.126 --user root -i -").expect(0).says("192.168.10.128");
    Log::of(|| world.zkctl("logs").expect(0).stdout).wait_for(" zk3 ");
    world.zkctl("shell create /kept value").expect(0);

    world.add_host("zk4", "192.168.10.129", 2000);
    world.zkctl("replace zk3 --host 192.168.10.129 --yes").expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl("status").expect(0).says(&before).says(&own);
    world.zkctl("words srvr").expect(0).says("zk3");
    world.zkctl("upgrade --yes").expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl("shell get /kept").expect(0).says("value");
}
