//! An operator who runs the command that `zkctl status` advises gets on.

use harness::project::Project;
use serde_json::Value;

/// Runs the commands that a text of the status quotes, and expects a healthy ensemble.
fn follow(project: &Project, text: &Value) {
    let quoted = text.as_str().unwrap().split('`').skip(1).step_by(2);
    let commands = Vec::from_iter(quoted.filter_map(|quoted| quoted.strip_prefix("zkctl ")));
    assert!(!commands.is_empty(), "{text}");
    for command in commands {
        project.expect(&format!("{command} --yes"), 0);
    }
    project.wait_until_healthy();
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn the_advice_of_status_leads_to_a_healthy_ensemble() {
    let project = Project::new("advice");
    follow(&project, &project.json("status")["summary"]);

    project.expect("stop --yes", 0);
    follow(&project, &project.json("status")["summary"]);

    project.edit("name: zk3,", "name: zk3, role: observer,");
    follow(&project, &project.json("status")["nodes"][2]["remark"]);
}
