//! Operands and flags that can mean two things.

use std::fs;

use harness::project::{INVENTORY, Project};

#[test]
fn an_inventory_argument_may_have_any_file_name() {
    let project = Project::new("any-name");
    let other =
        fs::read_to_string(project.path.join(INVENTORY)).unwrap().replace("cluster: local", "cluster: other");
    let other = other.replace("../.zkctl/local", ".zkctl/other");
    for file in ["staging", "inventories/staging", "zk1"] {
        project.write(file, &other);
    }
    for (argument, cluster) in [("staging", "other"), ("inventories/staging", "other"), ("zk1", "local")] {
        assert_eq!(project.json(&format!("status {argument}"))["cluster"], cluster, "{argument}");
    }
    assert!(project.expect("stop staging --dry-run", 0).contains("inventory: staging"));
    project.write("broken", "nodes: [");
    assert!(project.expect("status broken", 3).contains("broken"));
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn add_observer_converts_a_voter_that_is_named_with_its_host() {
    let project = Project::new("convert-with-host");
    project.expect("deploy --yes", 0);
    project.expect("lead zk1", 0);
    project.expect("add-observer zk3 --host 127.0.0.1 --yes", 0);
    let status = project.json("status");
    let modes: Vec<_> = status["nodes"].as_array().unwrap().iter().map(|node| &node["mode"]).collect();
    assert_eq!(modes, ["leader", "follower", "observer"]);
}
