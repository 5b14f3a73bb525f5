//! Commands on hosts without an agent, as the first release has left them.

use harness::project::Project;
use std::fs;
use std::os::unix::fs::symlink;

fn deployed(name: &str) -> Project {
    let project = Project::new(name);
    project.expect("deploy --yes", 0);
    project.expect("lead zk1", 0);
    project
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
