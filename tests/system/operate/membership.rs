//! Members of a local ensemble change: by the inventory, or by a client.

use std::fs;
use std::process::Command;
use std::time::Duration;

use crate::rigs::library_client::write_in_one_session;
use harness::project::Project;
use harness::wait::until;
use zkctl::client::Options;

/// The inventory of these nodes, by their ids.
fn nodes_of(project: &Project, ids: impl IntoIterator<Item = u16>) -> String {
    let shipped = fs::read_to_string(project.path.join("inventories/local.yaml")).unwrap();
    let (head, _) = shipped.split_once("nodes:\n").unwrap();
    let node = |id: u16| {
        let port = project.ports[0] + (id - 1) * 10;
        let (quorum, election) = (port + 1, port + 2);
        format!(
            "  - {{ name: zk{id}, id: {id}, host: 127.0.0.1, client_port: {port}, quorum_port: {quorum}, election_port: \
             {election} }}\n"
        )
    };
    format!("{head}nodes:\n{}", ids.into_iter().map(node).collect::<String>())
}

/// What a client does with `reconfig` is shown by the next deploy, which undoes it.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn members_that_a_client_has_changed_are_shown_and_changed_back() {
    let project = Project::new("clients");
    let file = project.path.join("inventories/local.yaml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace("nodes:", "config: { reconfigEnabled: true, skipACL: yes }\nnodes:"))
        .unwrap();
    project.expect("deploy inventories/local.yaml --yes", 0);
    project.expect("shell reconfig -remove 3", 0);
    let status = project.expect("status", 10);
    assert!(status.contains("zk3: it is no longer a member and has no vote"), "{status}");
    // The reconfig has moved the members of zk1 to a dynamic file.
    let zoo_cfg = project.node("zk1").join("conf/zoo.cfg");
    until("zk1 has rewritten zoo.cfg", || {
        fs::read_to_string(&zoo_cfg).unwrap().contains("dynamicConfigFile=")
    });
    let moved = format!("name: zk1, paths: {{ txlog: {}/elsewhere }},", project.path.display());
    project.edit("name: zk1,", &moved);
    let said = project.expect("deploy --yes", 1);
    assert!(said.contains("zk1: its txn log directory is "), "{said}");
    project.edit(&moved, "name: zk1,");
    let said = project.expect("deploy --dry-run", 0);
    assert!(said.contains("clients have changed the members since the last deploy"), "{said}");
    assert!(said.contains("to keep the clients' changes, the inventory needs no zk3"), "{said}");
    let said = project.expect("deploy --yes", 0);
    assert!(said.contains("reconfigure the ensemble to 3 voters: zk3 becomes a voter"), "{said}");
    assert!(said.contains("healthy: 3 of 3 voters serve"), "{said}");
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));
}

/// The server's stored member list is that of an earlier reconfig, as if its host had been away during the last one.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn a_server_that_has_missed_a_reconfig_starts_with_the_current_members() {
    let project = Project::new("missed-reconfig");
    let deploy = |ids| {
        project.write("inventories/local.yaml", &nodes_of(&project, ids));
        project.expect("deploy inventories/local.yaml --yes", 0)
    };
    deploy(1..=3);
    deploy(1..=4);
    let stored = project.node("zk1").join("data/version-2/zkctl.members");
    let earlier = fs::read(&stored).unwrap();
    deploy(1..=5);
    project.expect("stop zk1 --yes", 0);
    fs::write(&stored, earlier).unwrap();

    let said = deploy(1..=5);
    assert!(said.contains("healthy: 5 of 5 voters serve"), "{said}");
}

/// With weights, one server can be a quorum and two others none.
#[test]
#[ignore = "restarts servers many times: make gate-slow"]
fn weights_change_while_servers_run_and_decide_which_may_stop() {
    let project = Project::new("weights");
    project.expect("deploy inventories/local.yaml --yes", 0);
    let file = project.path.join("inventories/local.yaml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace("nodes:", "config: { group.1: '1:2:3', weight.1: 5 }\nnodes:")).unwrap();
    let said = project.expect("deploy --yes", 0);
    assert!(said.contains("groups or weights change") && said.contains("healthy: 3 of 3 voters"), "{said}");
    assert!(!said.contains("restart"), "{said}");
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));
    let said = project.expect("stop zk1 --yes", 5);
    assert!(
        said.contains("2 voters are left, which are not a quorum under the configured groups and weights"),
        "{said}"
    );
    project.expect("stop zk2 zk3 --yes", 0);
    assert!(project.expect("status", 10).contains("degraded: 1 of 3 voters serve, zk1 leads"));
    project.expect("start", 0);
    project.expect("restart --yes", 0);
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));
    project.expect("stop zk1 --yes --force", 0);
    let said = project.expect("shell ls /", 4);
    assert!(said.contains("the ensemble has no quorum: ") && said.contains("`zkctl status` shows"), "{said}");
    project.expect("stop --yes", 0);
}

/// Whoever still has the inventory from before a move must not bring the old data back.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn an_inventory_from_before_a_move_begins_no_second_ensemble() {
    let project = Project::new("stale");
    for (file, ids) in [("local.yaml", 1..=1), ("new.yaml", 2..=2)] {
        fs::write(project.path.join("inventories").join(file), nodes_of(&project, ids)).unwrap();
    }
    project.expect("deploy inventories/local.yaml --yes", 0);
    project.expect("shell create /a", 0);
    let said = project.expect("check inventories/new.yaml", 0);
    assert!(said.contains("move the ensemble to the new nodes with `zkctl move"), "{said}");
    project.expect("move inventories/new.yaml --from inventories/local.yaml --yes", 0);
    let said = project.expect("deploy inventories/local.yaml --yes", 1);
    assert!(said.contains("zk1: this node was moved or removed, so its data is out of date"), "{said}");
    assert!(said.contains("local.yaml, but a command without -i uses inventories/new.yaml"), "{said}");
    project.write("inventories/reused.yaml", &nodes_of(&project, [1, 3]));
    let said = project.expect("check inventories/reused.yaml", 8);
    assert!(said.contains("moved or removed") && !said.contains("--gone"), "{said}");
    project.expect("deploy inventories/local.yaml --allow-move zk1 --yes", 0);
    let said = project.expect("deploy inventories/new.yaml --yes", 0);
    assert!(said.contains("nothing to change"), "{said}");
    project.expect("stop --yes", 0);
}

/// All nodes of an inventory are exchanged for others, and `deploy` is meant to do the rest.
#[test]
fn an_inventory_without_any_of_its_nodes_begins_no_empty_ensemble() {
    let project = Project::new("exchanged");
    let file = project.path.join("inventories/local.yaml");
    fs::write(&file, nodes_of(&project, 1..=1)).unwrap();
    project.expect("deploy inventories/local.yaml --yes", 0);
    fs::write(&file, nodes_of(&project, 2..=2)).unwrap();
    let said = project.expect("deploy --yes", 1);
    assert!(said.contains("was deployed to zk1 on 127.0.0.1") && said.contains("zkctl move"), "{said}");
    fs::write(&file, nodes_of(&project, 1..=1)).unwrap();
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));
}

/// A client has moved the leader to other ports, and the inventory follows.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn an_inventory_that_follows_a_clients_reconfig_restarts_nobody() {
    let project = Project::new("followed");
    let file = project.path.join("inventories/local.yaml");
    let config = "config: { reconfigEnabled: true, skipACL: yes }\nnodes:";
    let text = nodes_of(&project, 1..=3).replace("nodes:", config);
    fs::write(&file, &text).unwrap();
    project.expect("deploy inventories/local.yaml --yes", 0);
    let ports = |from: u16| [from, from + 1, from + 2];
    let ([client, quorum, election], [other_client, other_quorum, other_election]) =
        (ports(project.ports[0] + 20), ports(project.ports[0] + 50));
    let line = format!("server.3=127.0.0.1:{other_quorum}:{other_election};127.0.0.1:{other_client}");
    project.expect(&format!("shell reconfig -add {line}"), 0);
    let moved = [(client, other_client), (quorum, other_quorum), (election, other_election)];
    let text = moved.iter().fold(text, |text, (old, new)| text.replace(&old.to_string(), &new.to_string()));
    fs::write(&file, text).unwrap();
    let said = project.expect("deploy --yes", 0);
    assert!(!said.contains("restart"), "{said}");
    // The restarted servers keep the files that they were given.
    project.expect("restart --yes", 0);
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));
}

/// One server becomes three, then five, then three others. A client writes all the time.
#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn an_ensemble_grows_and_moves_to_other_nodes_while_a_client_writes() {
    let project = Project::new("moves");
    let write = |file: &str, ids: &[u16]| {
        fs::write(project.path.join("inventories").join(file), nodes_of(&project, ids.iter().copied()))
            .unwrap();
    };
    write("local.yaml", &[1]);
    project.expect("deploy inventories/local.yaml --yes", 0);
    let process = || fs::read_to_string(project.path.join(".zkctl/local/zk1/run/server.json")).unwrap();
    let pid = |state: &str| serde_json::from_str::<serde_json::Value>(state).unwrap()["pid"].as_i64();
    let first = pid(&process());
    let servers = (0..8).map(|i| ("127.0.0.1".to_owned(), project.ports[0] + i * 10)).collect();
    let writer = write_in_one_session(servers, Options::default());
    for ids in [&[1, 2, 3][..], &[1, 2, 3, 4, 5]] {
        write("local.yaml", ids);
        let said = project.expect("deploy --yes", 0);
        assert!(said.contains(&format!("healthy: {0} of {0} voters serve", ids.len())), "{said}");
    }
    write("new.yaml", &[6, 7, 8]);
    let said = project.expect("move inventories/new.yaml --from inventories/local.yaml --keep-old --yes", 0);
    assert!(said.contains("zk1: it serves without a vote and is not in the inventory"), "{said}");
    assert_eq!(pid(&process()), first, "nothing was restarted");
    let said = project.expect("move inventories/new.yaml --from inventories/local.yaml --yes", 0);
    assert!(said.contains("healthy: 3 of 3 voters serve") && !said.contains("\nzk1 "), "{said}");
    assert!(
        project
            .expect("move inventories/new.yaml --from inventories/local.yaml", 0)
            .contains("nothing to change")
    );
    let written = writer.end();
    eprintln!("{} writes, the longest took {:?}", written.count(), written.longest_wait());
    assert!(written.longest_wait() < Duration::from_secs(3), "{:?}", written.longest_wait());
    project.expect("stop --yes", 0);
}

/// A CI job deploys the commit from before a colleague added a node.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn an_older_commit_is_refused_and_git_takes_no_key() {
    let project = Project::new("older");
    let git = |line: &str| {
        let mut git = Command::new("git");
        git.args(line.split(' ')).current_dir(&project.path).env("GIT_CONFIG_GLOBAL", "/dev/null");
        let output = git.env_remove("GIT_DIR").env_remove("GIT_INDEX_FILE").output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let [old, new] = [1, 2].map(|last| nodes_of(&project, 1..=last).replace("nodes:", "tls: auto\nnodes:"));
    git("init -q");
    for text in [&old, &new] {
        project.write("inventories/local.yaml", text);
        // Earlier releases have left the CA file without an entry.
        project.write("inventories/.gitignore", "");
        project.expect("deploy inventories/local.yaml --yes", 0);
    }
    project.expect("tls client anna", 0);
    let taken = git("ls-files --others --exclude-standard");
    assert_eq!(taken, ".gitignore\nca.pem\ninventories/.gitignore\ninventories/local.yaml\n");

    // The job's checkout has no record of the colleague's deploy.
    fs::remove_file(project.path.join(".zkctl/deploy-of-local")).unwrap();
    project.write("inventories/local.yaml", &old);
    git("add inventories/local.yaml");
    git("-c user.name=test -c user.email=test@example.test commit -q -m old");
    let said = project.expect("deploy --yes", 1);
    assert!(said.contains("this inventory is older than the ensemble"), "{said}");
    assert!(said.contains(": added zk2 on 127.0.0.1\n"), "{said}");
    let said = project.expect("deploy --yes --allow-older", 0);
    assert!(said.contains("healthy: 1 of 1 voters serve"), "{said}");
    project.expect("stop --yes", 0);
}
