//! zkctl installs Apache ZooKeeper from an archive, upgrades it, and migrates the ensemble to its own server.

use std::fs;
use std::process::Command;

use super::apache_settings::{authenticates_bob, deletes_containers_soon, holds_a_large_znode, jaas_file};
use crate::rigs::library_client::write_in_one_session;
use harness::apache;
use harness::log::Log;
use harness::project::Project;
use harness::wait::{DEADLINE, block_on, until};
use zkctl::client::Options;
use zkctl::client::four_letter_word;

const OLD: &str = "apache-zookeeper-3.8.0-bin.tar.gz";
const NEW: &str = "apache-zookeeper-3.9.7-bin.tar.gz";

#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn apache_is_installed_upgraded_and_exchanged_while_clients_write() {
    let project = Project::new("installed");
    apache::archives(&project.path);
    let file = project.path.join("inventories/local.yaml");
    let apache = |archive: &str, more: &str| {
        let text = fs::read_to_string(&file).unwrap();
        let (head, _) = text.split_once("# ours\n").unwrap_or((&text, ""));
        let more = format!("# ours\napache: {{ archive: ../{archive}, heap: 96{more} }}\n");
        fs::write(&file, format!("{head}{more}")).unwrap();
    };
    let text = fs::read_to_string(&file).unwrap();
    let config = format!(
        "config:\n  admin.enableServer: false\n  jute.maxbuffer: 4194304\n  readonlymode.enabled: true\n  \
         znode.container.checkIntervalMs: 200\n  java.security.auth.login.config: {}\n",
        jaas_file(&project)
    );
    let text = text.replace("nodes:", &format!("engine: apache\n{config}nodes:"));
    fs::write(&file, text).unwrap();

    apache(OLD, ", java: /nowhere");
    assert!(
        project
            .expect("check inventories/local.yaml", 8)
            .contains("there is no /nowhere/bin/java on 127.0.0.1")
    );
    assert!(
        project.expect("deploy inventories/local.yaml --yes", 8).contains("there is no /nowhere/bin/java")
    );
    // A download is kept, and compared with the SHA-512 beside it.
    let (text, url) =
        (fs::read_to_string(&file).unwrap(), format!("archive: file://{}/", project.path.display()));
    fs::write(&file, text.replace("archive: ../", &url).replace(", java: /nowhere", "")).unwrap();
    for downloads in [true, false] {
        let mut command = project.command("deploy inventories/local.yaml --dry-run");
        let output = command.env("XDG_CACHE_HOME", &project.path).output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && said.contains("downloading file://") == downloads, "{said}");
    }
    apache(OLD, "");
    let said = project.expect("deploy inventories/local.yaml --yes", 0);
    assert_eq!(said.matches("Apache 3.8.0").count(), 3, "{said}");
    assert!(project.expect("deploy", 0).contains("nothing to change"));
    // Apache's scripts are where their users look for them, and work by hand.
    let script = project.path.join(".zkctl/local/zk1/bin/zkServer.sh");
    let status = Command::new(script).arg("status").output().unwrap();
    assert!(String::from_utf8_lossy(&status.stdout).contains("Mode: "), "{status:?}");
    authenticates_bob(project.ports[0]);
    holds_a_large_znode(project.ports[0]);
    deletes_containers_soon(project.ports[0]);

    let writer = write_in_one_session(project.servers(), Options::default());
    apache(NEW, "");
    let said = project.expect("deploy", 0);
    assert!(
        said.contains("nothing to change") && said.contains("the inventory's archive is apache-3.9.7-"),
        "{said}"
    );
    let said = project.expect("upgrade --yes", 0);
    assert_eq!(said.matches("Apache 3.9.7").count(), 3, "{said}");
    authenticates_bob(project.ports[0]);
    // Each release logs through its own library.
    Log::of(|| project.expect("logs zk1 -n 1000", 0)).wait_for("Server environment:zookeeper.version=3.9.7");
    let said = project.expect("rollback --yes", 0);
    assert_eq!(said.matches("Apache 3.8.0").count(), 3, "{said}");
    let said = project.expect("migrate --to zkctl --yes", 0);
    assert_eq!(said.matches(concat!("zkctl.", env!("CARGO_PKG_VERSION"))).count(), 3, "{said}");
    assert!(project.expect("rollback --yes", 1).contains("no node has a previous release"));
    project.edit("jute.maxbuffer: 4194304", "# the default limit");
    let before = fs::read_to_string(&file).unwrap();
    let said = project.expect("migrate --to apache zk3 --yes", 8);
    assert!(said.contains("`Unreasonable length`; write `jute.maxbuffer: 3145728`"), "{said}");
    assert_eq!(fs::read_to_string(&file).unwrap(), before);
    project.edit("# the default limit", "jute.maxbuffer: 4194304");
    let said = project.expect("migrate --to apache zk3 --yes", 0);
    holds_a_large_znode(project.ports[2]);
    assert_eq!(said.matches("Apache 3.9.7").count(), 1, "{said}");
    assert!(project.expect("deploy", 0).contains("nothing to change"));
    let written = writer.end();
    eprintln!("{} writes, the longest took {:?}", written.count(), written.longest_wait());
    assert!(written.count() > 100);
    project.expect("stop zk1 zk2 --force --yes", 0);
    until("Apache ZooKeeper serves reads without a quorum", || {
        let answer = block_on(four_letter_word("127.0.0.1", project.ports[2], None, "isro", DEADLINE));
        answer.is_ok_and(|answer| answer == "ro")
    });
}
