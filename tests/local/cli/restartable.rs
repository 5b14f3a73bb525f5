//! A server whose files have changed under it is not restarted, and the advice repairs it.

use harness::project::Project;
use std::process::Command;

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn a_server_that_could_not_start_again_is_not_stopped() {
    let project = Project::new("restartable");
    project.edit("nodes:", "tls: auto\nnodes:");
    project.expect("deploy --yes", 0);
    let shell = |line: &str| {
        assert!(
            Command::new("sh")
                .args(["-c", line])
                .current_dir(project.node("zk1"))
                .status()
                .unwrap()
                .success()
        );
    };
    // Without a repair, the advice is to deploy.
    for (damage, why, repair) in [
        ("mv conf/tls/node.pem .", "node.pem", "mv node.pem conf/tls"),
        ("mv conf/tls/ca.pem .", "ca.pem", "mv ca.pem conf/tls"),
        ("echo 7 >data/myid", "; correct the inventory", "echo 1 >data/myid"),
        ("mv logs logs.old && touch logs", "; move that file away", "rm logs && mv logs.old logs"),
        ("mv bin/zkctl .", "bin/zkctl", ""),
    ] {
        shell(damage);
        for line in ["restart zk1 --dry-run", "restart zk1"] {
            let said = project.expect(line, 8);
            assert!(said.contains("could not be started again") && said.contains(why), "{said}");
        }
        if repair.is_empty() { drop(project.expect("deploy --yes", 0)) } else { shell(repair) }
    }
    project.expect("restart zk1", 0);
}
