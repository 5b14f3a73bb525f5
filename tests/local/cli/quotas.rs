//! Quotas on servers with and without `enforceQuota`.

use super::other_ensemble::single_node;

#[test]
fn a_hard_quota_needs_its_setting_and_a_soft_one_is_always_logged() {
    let project = single_node("quotas");
    project.expect("deploy --yes", 0);
    project.expect("create /jobs", 0);
    for flag in ["-N", "-B"] {
        assert!(
            project.expect(&format!("shell setquota {flag} 1 /jobs"), 1).contains("`enforceQuota: true`")
        );
    }
    assert_eq!(project.expect("ls /zookeeper/quota", 0), "");

    // A hard limit that another client has set neither counts nor hides the soft one.
    project.expect(&format!("shell --server 127.0.0.1:{} setquota -N 2 /jobs", project.ports[0]), 0);
    project.expect("shell setquota -n 1 /jobs", 0);
    project.expect("create -p /jobs/a/b", 0);
    project.log("zk1").wait_for("quota of /jobs: a write was allowed");

    project.edit("nodes:", "config: { enforceQuota: true }\nnodes:");
    project.expect("deploy --yes", 0);
    assert!(!project.expect("shell setquota -N 3 /jobs", 0).contains("enforceQuota"));
    assert!(project.expect("create /jobs/c", 1).contains("would exceed a hard quota"));
}
