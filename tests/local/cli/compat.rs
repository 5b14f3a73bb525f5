//! Flags and JSON keys that scripts written for release 29a6d4f use.

use harness::project::{INVENTORY, Project};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::symlink;

fn deployed(name: &str) -> Project {
    let project = Project::new(name);
    project.expect("deploy --yes", 0);
    project.expect("lead zk1", 0);
    project
}

/// The values of these keys in each element of a list.
fn pick(list: &Value, keys: &[&str]) -> Value {
    let values = |item: &Value| keys.iter().map(|key| item[key].clone()).collect::<Value>();
    list.as_array().unwrap().iter().map(values).collect()
}

fn states(project: &Project) -> Value {
    pick(&project.json("status")["nodes"], &["state"])
}

fn drop_from_inventory(project: &Project, node: &str) {
    let text = fs::read_to_string(project.path.join(INVENTORY)).unwrap();
    let line = text.lines().find(|line| line.contains(&format!("name: {node},"))).unwrap();
    project.edit(&format!("{line}\n"), "");
}

/// Hosts that 29a6d4f deployed have no record of the other nodes, so a member outside the inventory cannot be found.
fn lose_track_of_members(project: &Project) {
    for node in ["zk1", "zk2", "zk3"] {
        fs::remove_file(project.node(node).join("conf/zkctl-cluster.json")).unwrap();
    }
}

/// The ids in the member list of the running ensemble.
fn members(project: &Project) -> Vec<String> {
    let config = project.expect(&format!("shell --server 127.0.0.1:{} config", project.ports[0]), 0);
    config
        .lines()
        .filter_map(|line| Some(line.strip_prefix("server.")?.split_once('=')?.0.to_owned()))
        .collect()
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn limit_chooses_the_nodes() {
    let project = deployed("limit");
    project.expect("stop -l zk2 --yes", 0);
    assert_eq!(states(&project), json!([["serving"], ["stopped"], ["serving"]]));
    project.expect("stop --limit zk3 --yes", 5);
    project.expect("start --limit=zk2", 0);
    project.expect("status", 0);
    let restarted = project.json("restart -l zk2,zk3 -l zk2");
    assert_eq!(pick(&restarted["plan"]["steps"], &["node"]), json!([["zk2"], ["zk3"]]));
    assert_eq!(restarted["done"], true);
    project.expect("restart -l zk9", 2);
    project.expect("stop --yes", 0);
    // One server is no quorum, and the script goes on to the next.
    project.expect(&format!("start {INVENTORY} -l zk1"), 0);
    assert_eq!(states(&project), json!([["no-quorum"], ["stopped"], ["stopped"]]));
}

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
fn plans_have_the_earlier_keys() {
    const STEP: [&str; 4] = ["step", "node", "cost", "gap"];
    const NODE: [&str; 3] = ["action", "upload", "replaces"];
    let project = Project::new("plan-keys");
    let plan = |line: &str| project.json(&format!("{line} --dry-run"))["plan"].clone();
    let new = plan("deploy");
    assert_eq!(pick(&new["nodes"], &NODE), json!(vec![json!(["start", true, null]); 3]));
    assert!(new["nodes"][0].as_object().unwrap().contains_key("replaces"));
    assert_eq!(pick(&new["steps"], &["step"]), json!([["upload"], ["start-together"]]));
    project.expect("deploy --yes", 0);
    project.expect("lead zk1", 0);
    assert_eq!(pick(&plan("deploy")["nodes"], &NODE), json!(vec![json!(["none", false, null]); 3]));

    project.edit("nodes:", "config: { maxClientCnxns: 77 }\nnodes:");
    let changed = plan("deploy");
    assert_eq!(pick(&changed["nodes"], &["action"]), json!(vec![["restart"]; 3]));
    let rolling = json!([
        ["restart", "zk2", "writes go on", false],
        ["restart", "zk3", "writes go on", false],
        ["restart", "zk1", "the others elect a new leader", false],
    ]);
    assert_eq!(pick(&changed["steps"], &STEP), rolling);
    project.edit("config: { maxClientCnxns: 77 }\n", "");

    let converted = pick(&plan("add-observer zk3")["steps"], &STEP);
    assert_eq!(converted[0], json!(["reconfigure", "zk3", "writes go on", false]));

    let stop = project.json("stop -l zk3 --yes")["plan"].clone();
    assert_eq!((&stop["verb"], pick(&stop["steps"], &STEP[..2])), (&json!("stop"), json!([["stop", "zk3"]])));
    assert_eq!(pick(&plan("deploy")["steps"], &STEP[..2]), json!([["start", "zk3"]]));
    assert_eq!(pick(&plan("start")["steps"], &["step", "nodes"]), json!([["start-together", ["zk3"]]]));
    let gap = json!([["restart", "zk2", "no majority while it is down: writes stop until it is back", true]]);
    assert_eq!(pick(&plan("restart -l zk2")["steps"], &STEP), gap);
    project.expect("stop --yes", 0);
    assert_eq!(
        pick(&plan("restart -l zk2")["steps"], &["step", "nodes"]),
        json!([["restart-together", ["zk2"]]])
    );
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn forget_removes_a_member_that_gone_refuses() {
    let project = deployed("forget-reachable");
    drop_from_inventory(&project, "zk3");
    assert!(project.expect("deploy --gone 3 --yes", 1).contains("its server runs"));
    // The id of a node in the inventory has no effect.
    project.expect("deploy --forget 3 --forget 2 --yes", 0);
    assert_eq!(members(&project), ["1", "2"]);
    project.expect("status", 0);
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn forget_removes_a_running_member_that_cannot_be_found() {
    let project = deployed("forget-unknown");
    lose_track_of_members(&project);
    drop_from_inventory(&project, "zk3");
    for command in ["deploy", "add-observer zk4 --host 127.0.0.1", "promote zk2"] {
        assert!(project.expect(&format!("{command} --dry-run"), 1).contains("server 3"), "{command}");
        project.expect(&format!("{command} --dry-run --forget 3"), 0);
    }
    project.expect("deploy --forget 3 --yes", 0);
    assert_eq!(members(&project), ["1", "2"]);
    project.expect("deploy --dry-run --exit-code", 0);
}

#[test]
fn forget_never_lets_a_minority_go_on_alone() {
    let project = deployed("forget-majority");
    project.expect("stop --yes", 0);
    lose_track_of_members(&project);
    drop_from_inventory(&project, "zk2");
    drop_from_inventory(&project, "zk3");
    let said = project.expect("deploy --forget 2 --forget 3 --yes", 5);
    assert!(said.contains("--gone") && said.contains("nothing was changed"), "{said}");
    assert_eq!(states(&project), json!([["stopped"]]));
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn add_observer_converts_a_voter_that_is_named_with_its_host() {
    let project = deployed("convert-with-host");
    project.expect("add-observer zk3 --host 127.0.0.1 --yes", 0);
    assert_eq!(
        pick(&project.json("status")["nodes"], &["mode"]),
        json!([["leader"], ["follower"], ["observer"]])
    );
}

/// Hosts that 29a6d4f deployed have no agent that a later release can use.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn status_proves_writes_without_an_agent() {
    let project = deployed("no-agent");
    fs::rename(project.node(".zkctl/programs"), project.node(".zkctl/away")).unwrap();
    project.wait_until_healthy();
    assert!(project.expect("stop zk2 --dry-run", 0).contains("copy zkctl"));
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn without_an_agent_a_rollback_tells_a_new_node_from_a_canary() {
    let project = deployed("no-agent-rollback");
    fs::rename(project.node(".zkctl/programs"), project.node(".zkctl/away")).unwrap();
    let add_release = |node: &str, release: &str| {
        let dir = project.node(node).join("releases").join(release);
        fs::create_dir(&dir).unwrap();
        symlink(env!("CARGO_BIN_EXE_zkctl"), dir.join("zkctl")).unwrap();
    };
    for node in ["zk1", "zk2"] {
        add_release(node, "0.2.0-000000000000");
        symlink("releases/0.2.0-000000000000", project.node(node).join("previous")).unwrap();
    }
    assert!(project.expect("rollback --dry-run", 0).contains("0.2.0-000000000000"));
    add_release("zk3", "9.0.0-000000000000");
    assert!(project.expect("rollback --dry-run", 1).contains("an earlier upgrade"));
}

#[test]
fn earlier_flags_are_not_offered() {
    let project = Project::empty("not-offered");
    project.expect("man pages", 0);
    for command in ["start", "stop", "restart", "deploy", "add-observer", "promote"] {
        let mut complete = project.command(&format!("-- zkctl {command} --"));
        let completions =
            String::from_utf8(complete.env("ZKCTL_COMPLETE", "fish").output().unwrap().stdout).unwrap();
        let page = fs::read_to_string(project.path.join(format!("pages/zkctl-{command}.1"))).unwrap();
        for text in [project.expect(&format!("{command} --help"), 0), completions, page] {
            assert!(text.contains("dry") && !text.contains("limit") && !text.contains("forget"), "{text}");
        }
    }
}
