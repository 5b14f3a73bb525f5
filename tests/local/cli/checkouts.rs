//! Commands warn when they write a secret into a checkout where git would add it.

use harness::command::must;
use harness::project::Project;

const WARNING: &str = "and git does not ignore it";

#[test]
fn a_secret_that_git_would_add_gets_a_warning() {
    let project = Project::empty("checkout");
    let inventory = |more: &str| {
        let port = project.ports[0];
        let ports = format!("client_port: {port}, quorum_port: {}, election_port: {}", port + 1, port + 2);
        let nodes = format!("nodes: [{{ name: zk1, id: 1, host: 127.0.0.1, {ports} }}]");
        let text = format!("cluster: c\nconnection: local\nconfig: {{ preAllocSize: 64{more} }}\n{nodes}\n");
        project.write("inventories/c.yaml", &text);
    };
    let warns = |line: &str| project.expect(line, 0).contains(WARNING);
    let git = |words: &[&str]| must("git", &[&["-C", project.path.to_str().unwrap()], words].concat());
    inventory("");
    project.expect("deploy -y", 0);
    assert!(!warns("backup --to backups"), "there is no checkout");

    git(&["init", "-q"]);
    project.write(".gitignore", "/ignored\n");
    assert!(warns("backup --to backups --quiet") && !warns("backup --to ignored"));
    assert!(!warns("render --to files"), "there is no secret");

    for (acl, is_secret) in [("world:anyone:r", false), ("sasl:anna:r", true)] {
        project.write("source.zk", &format!("zkctl-export 1\nroot /a\nznode /a\nacl {acl}\nend\n"));
        assert_eq!(warns("data export source.zk --to export.zk"), is_secret, "{acl}");
    }

    inventory(", ssl.keyStore.password: 'cmd:echo tulip'");
    assert!(warns("render --to files") && !warns("render --to ignored"));
    git(&["add", "--force", "ignored/zk1/zoo.cfg"]);
    assert!(warns("render --to ignored"), "git commits the changes of a tracked file");

    inventory(", ssl.keyStore.password: 'file:password'");
    project.write("inventories/password", "tulip\n");
    git(&["add", "inventories/password"]);
    assert!(project.expect("check", 0).contains("git tracks "));
}
