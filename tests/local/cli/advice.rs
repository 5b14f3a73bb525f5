//! An operator who runs the advised command gets on. The library supplies the command's arguments, and the binary runs them.

use std::sync::Arc;

use harness::project::Project;
use zkctl_ops::base::advice::Advice;
use zkctl_ops::features::facts_without_project;
use zkctl_ops::hosts::transport::{Fleet, SshClient};
use zkctl_ops::inventory;
use zkctl_ops::planner::status::{Diagnosis, diagnose};

fn diagnosis(project: &Project) -> Diagnosis {
    let ensemble = inventory::load(&project.path.join("inventories/local.yaml")).unwrap().ensemble;
    let fleet = Arc::new(Fleet::new(Arc::new(SshClient::default())));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let views = runtime.block_on(facts_without_project(&fleet, &ensemble));
    diagnose(&ensemble, &views)
}

/// Runs the commands of advice that `zkctl status` prints, and expects a healthy ensemble.
fn follow(project: &Project, advice: &Advice) {
    let printed = project.json("status").to_string();
    assert!(printed.contains(advice.text()), "{advice}: {printed}");
    assert!(!advice.commands().is_empty(), "{advice}");
    for command in advice.commands() {
        let arguments: Vec<&str> = command.iter().map(String::as_str).chain(["--yes"]).collect();
        let output = project.run_args(&arguments);
        assert!(output.status.success(), "{advice}: {}", String::from_utf8_lossy(&output.stderr));
    }
    project.wait_until_healthy();
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn the_advice_of_status_leads_to_a_healthy_ensemble() {
    let project = Project::new("advice");
    follow(&project, &diagnosis(&project).summary);

    project.expect("stop --yes", 0);
    follow(&project, &diagnosis(&project).summary);

    project.edit("name: zk3,", "name: zk3, role: observer,");
    let findings = diagnosis(&project).findings;
    follow(&project, &findings.iter().find(|finding| finding.nodes == ["zk3"]).unwrap().fix);
}
