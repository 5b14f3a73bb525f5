//! Servers that run as a user of their own. Needs root.

use harness::project::Project;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn a_user_of_its_own_gets_what_root_left_behind() {
    use std::os::unix::fs::MetadataExt as _;
    assert!(rustix::process::geteuid().is_root(), "only root can give files away: run this as root");
    let project = Project::new("owner");
    // Root's own umask is nobody's business but root's.
    let deploy = "umask 077; exec \"$0\" deploy inventories/local.yaml --yes";
    let mut command = Command::new("sh");
    command.args(["-c", deploy, env!("CARGO_BIN_EXE_zkctl")]).current_dir(&project.path);
    let output = command.stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let base = project.path.join(".zkctl/local");
    let shut = |path: PathBuf| fs::set_permissions(path, fs::Permissions::from_mode(0o700)).unwrap();
    shut(base.join("zk2"));
    let path = project.path.join("inventories/local.yaml");
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, text.replace("manager: process", "manager: process\n  user: daemon")).unwrap();
    let said = project.expect("deploy --yes", 0);
    assert!(said.contains("its user, log or unit settings change") && said.contains("healthy"), "{said}");
    let owner = |path: &str| fs::metadata(base.join(path)).unwrap().uid();
    let daemon = owner("zk2/run");
    assert_ne!(daemon, 0);
    for path in
        ["zk1/data/version-2", "zk1/data/myid", "zk1/txlog/version-2", "zk1/logs/zkctl.log", "zk1/run"]
    {
        assert_eq!(owner(path), daemon, "{path}");
    }
    // What root executes and believes stays root's.
    for path in ["zk1", "zk1/releases", "zk1/conf/zoo.cfg", "zk1/conf/zkctl-node.json"] {
        assert_eq!(owner(path), 0, "{path}");
    }
    assert_eq!(fs::metadata(base.join("zk2")).unwrap().mode() & 0o777, 0o755);
    let state = fs::read_to_string(base.join("zk1/run/server.json")).unwrap();
    let pid = state.lines().find_map(|l| l.trim().strip_prefix("\"pid\": ")).unwrap().trim_end_matches(',');
    assert_eq!(fs::metadata(format!("/proc/{pid}")).unwrap().uid(), daemon);
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));
}
