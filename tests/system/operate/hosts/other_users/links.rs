//! Links of the server's account and of strangers, in the places where root writes, chowns and deletes.

use super::{as_user, follow_advice, shared_host};
use crate::rigs::ssh_hosts::SshHosts;

/// Root's files, with their owners, modes and content.
fn victims(world: &SshHosts) -> String {
    world.on("zk1", "cd /run/victim && find . -printf '%p %u %g %m\\n' -type f -exec cat {} \\; | sort")
}

#[test]
fn root_writes_chowns_and_deletes_through_no_link_of_another_user() {
    let world = shared_host("service: { user: zookeeper }\n");
    world.on("zk1", "mkdir /run/victim && cd /run/victim && echo secret | tee file log.1 zkctl.file");
    let before = victims(&world);
    let link = |user: &str, target: &str, names: &str| {
        let script = format!("cd /data/server/zk1 && for name in {names}; do ln -sfn {target} $name; done");
        as_user(&world, "zk1", user, &script);
    };
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("backup --to backups").expect(0);

    world.on("zk1", "chmod 777 /data/server/zk1 && chown zookeeper /data/server/.zkctl");
    link("mallory", "/run/victim/file", ".zkctl.lock");
    link("zookeeper", "/run/victim/file", "../.zkctl/audit.log logs/console.log data/myid.part");
    link("zookeeper", "/run/victim", "data/zkctl.restore run/joined run/directory");
    world.shell("zkctl restore backups/*.tar.gz --yes --confirm prod").expect(0).says("healthy");
    assert_eq!(victims(&world), before);

    // The account has moved its database to another disk, or `chown -R` has given it such a link.
    world.zkctl("stop --yes").expect(0);
    world.on("zk1", "mv /data/server/zk1/txlog/version-2 /data/disk");
    link("zookeeper", "/run/victim", "txlog/version-2");
    let why = "/data/server/zk1/txlog/version-2 is a link of the user zookeeper";
    world.zkctl("destroy --data --confirm prod").expect(8).says(why);
    assert_eq!(victims(&world), before);
    link("zookeeper", "/data/disk", "txlog/version-2");
    world.zkctl("start").expect(0).says("healthy");

    // The server itself would write through this one.
    world.on("zk1", "chmod 777 /data/server/zk1/logs");
    link("mallory", "/run/victim/file", "logs/zkctl.log");
    world.zkctl("restart --yes").expect(8).says("zkctl.log is a link of the user mallory");
    assert!(!world.zkctl("logs -n 1").both().contains("secret"));

    as_user(&world, "zk1", "mallory", "cd /data/server/zk1 && mv logs old && ln -s /data/mallory logs");
    let refused = world.zkctl("restart --yes").expect(8);
    refused.says("/data/server/zk1/logs is a link of the user mallory").says("nothing was changed");
    assert_eq!(world.on("zk1", "ls -A /data/mallory"), "");
    follow_advice(&world, &refused.both(), "chown");
    assert!(!world.zkctl("check").both().contains("is a link"));
}

/// The checks before a plan cannot see a link that is made afterwards.
#[test]
#[ignore = "deploys to a host with sshd: make gate-slow"]
fn the_agent_itself_follows_no_link_into_roots_files() {
    let world = shared_host("service: { user: zookeeper }\n");
    world.on("zk1", "mkdir /run/victim && cd /run/victim && echo secret | tee file log.1 zkctl.file");
    let before = victims(&world);
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("stop --yes").expect(0);
    as_user(
        &world,
        "zk1",
        "zookeeper",
        "cd /data/server/zk1/data && rm -r version-2 && ln -s /run/victim version-2",
    );
    let node = world.on("zk1", "cat /data/server/zk1/conf/zkctl-node.json");
    let file = r#"{"path":"/data/server/zk1/data/version-2/file","content":"new","mode":420}"#;
    for request in [
        format!(r#"{{"Destroy":{{"node":{node},"data":true}}}}"#),
        format!(r#"{{"Apply":{{"node":{node},"files":[{file}],"programs":"","initialize":false}}}}"#),
    ] {
        let answer =
            world.on("zk1", &format!("echo '{request}' | /data/server/.zkctl/programs/*/zkctl host request"));
        assert!(answer.contains("version-2 is a link of the user zookeeper"), "{answer}");
        assert_eq!(victims(&world), before);
    }
}
