//! What uses the default ports, in a network namespace of its own.

use harness::paths::zkctl;
use harness::project::Project;
use std::process::Command;

#[test]
fn init_local_deploys_and_bench_without_an_inventory_loads_it() {
    let project = Project::empty("default-ports");
    let script = r#"
        ip link set lo up
        mkdir ensemble elsewhere
        (cd elsewhere; "$0" bench -n 100 || echo "without a server: $?")
        (cd ensemble; "$0" init --local; "$0" deploy --yes)
        (cd elsewhere; "$0" bench -n 100 --warm-up 0)
        mkdir -p broken/.zkctl
        echo /missing.yaml >broken/.zkctl/current
        (cd broken; "$0" bench -n 100 || echo "without the deployed inventory: $?")"#;
    let mut command = Command::new("unshare");
    command.args(["-n", "sh", "-ec", script]).arg(zkctl()).current_dir(&project.path);
    let output = command.env_remove("ZKCTL_INVENTORY").output().unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{said}");
    for part in ["without a server: 2", "healthy: 3 of 3", "so the load goes to 127.0.0.1:2181"] {
        assert!(said.contains(part), "{part} in\n{said}");
    }
    for part in ["names /missing.yaml, which does not exist", "without the deployed inventory: 2"] {
        assert!(said.contains(part), "{part} in\n{said}");
    }
}
