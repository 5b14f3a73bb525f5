//! An ensemble on this machine without SSH, as README's first command makes it; the client against it;
//! and the same under a recording systemctl.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(clippy::print_stderr, reason = "a test tells what it measured")]

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use zkctl::client::{Client, ClientError, CreateMode, ErrorCode, Options, four_letter_word};

#[path = "common/apache.rs"]
mod apache;
#[path = "common/brokers.rs"]
mod brokers;
#[path = "common/dialogue.rs"]
mod dialogue;
#[path = "operate/engines.rs"]
mod engines;
#[path = "operate/installed.rs"]
mod installed;
#[path = "common/ledger.rs"]
mod ledger;
#[path = "operate/locked.rs"]
mod locked;
#[path = "operate/migrations.rs"]
mod migrations;
#[path = "common/place.rs"]
mod place;
#[path = "operate/reconfigs.rs"]
mod reconfigs;

use place::Place;

impl Place {
    fn servers(&self) -> Vec<(String, u16)> {
        self.ports.iter().map(|p| ("127.0.0.1".to_owned(), *p)).collect()
    }
}

fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

/// What a client saw that wrote all the time.
struct Written {
    count: usize,
    longest: Duration,
}

/// Writes in one session until `stop` is set. Each acknowledged write must be there at the end, and the session must be the
/// same: its ephemeral znode is still there.
async fn write_all_the_time(servers: Vec<(String, u16)>, stop: Arc<AtomicBool>) -> Written {
    write_with(Options::default(), servers, stop).await
}

async fn write_with(options: Options, servers: Vec<(String, u16)>, stop: Arc<AtomicBool>) -> Written {
    let client = Client::connect(servers, options).await.unwrap();
    client.create("/session", b"", CreateMode::Ephemeral).await.unwrap();
    client.create("/written", b"", CreateMode::Persistent).await.unwrap();
    let (mut count, mut longest) = (0, Duration::ZERO);
    while !stop.load(Ordering::Relaxed) {
        let (path, begun) = (format!("/written/{count}"), Instant::now());
        // After a lost connection nobody knows whether the znode was created.
        loop {
            match client.create(&path, b"", CreateMode::Persistent).await {
                Ok(_) | Err(ClientError::Server(ErrorCode::NODEEXISTS)) => break,
                Err(ClientError::Server(error)) => panic!("{path}: {error:?}"),
                Err(_) => {}
            }
        }
        longest = longest.max(begun.elapsed());
        count += 1;
    }
    assert_eq!(client.children("/written").await.unwrap().len(), count);
    assert!(client.exists("/session").await.unwrap().is_some(), "the session is the same");
    Written { count, longest }
}

/// Each of them once kept the operator waiting without a word.
#[test]
fn a_server_that_hangs_and_words_that_are_not_answered_are_named_soon() {
    let place = Place::new("hangs", 24_350, "manager: process");
    place.expect("deploy --yes", 0);
    let state = fs::read_to_string(place.path.join(".zkctl/local/zk2/run/server.json")).unwrap();
    let pid = serde_json::from_str::<serde_json::Value>(&state).unwrap()["pid"].to_string();
    let signal = |name: &str| assert!(Command::new("kill").args([name, &pid]).status().unwrap().success());
    signal("-STOP");
    let begun = Instant::now();
    let said = place.expect("log-level debug", 4);
    let took = begun.elapsed();
    signal("-CONT");
    for text in
        ["zk1: lines from", "zk3: lines from", "waiting for an answer from zk2", "gave no answer within 5 s"]
    {
        assert!(said.contains(text), "{text}: {said}");
    }
    assert!(took < Duration::from_secs(30), "{took:?}");

    let said = place.expect("words wchs", 1);
    assert!(
        said.contains("`4lw.commands.whitelist: \"srvr, stat, ruok, conf, isro, mntr, envi, wchs\"`"),
        "{said}"
    );
    assert!(place.expect("words ruko", 2).contains("did you mean ruok?"));
}

/// Without `zkctl restore`, by hand. Leaders change after the backup, and so do the epochs that the client has seen.
#[test]
fn a_backup_brings_the_ensemble_back_and_clients_go_on() {
    let place = Place::new("backup", 24_000, "manager: process");
    place.expect("deploy --yes", 0);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let options = Options { session: Duration::from_secs(40), ..Options::default() };
    let client = runtime.block_on(Client::connect(place.servers(), options)).unwrap();
    runtime.block_on(client.create("/kept", b"one", CreateMode::Persistent)).unwrap();

    let said = place.expect("snapshot take zk2", 0);
    let file = PathBuf::from(said.lines().find_map(|line| line.strip_prefix("zk2: ")).unwrap());
    let backup = place.path.join(file.file_name().unwrap());
    fs::copy(&file, &backup).unwrap();
    assert!(place.expect("log-level debug zk3", 0).contains("zk3: lines from level debug on are logged"));
    place.expect("restart", 0);
    place.expect("restart", 0);
    runtime.block_on(client.set("/kept", b"two", -1)).unwrap();

    place.expect("stop --yes", 0);
    assert!(place.expect("snapshot take", 4).contains("zk1: the server does not run"));
    for name in ["zk1", "zk2", "zk3"] {
        let line = format!(
            "mv data/version-2 data/version-2.old && mv txlog/version-2 txlog/version-2.old && mkdir data/version-2 && \
             cp data/version-2.old/*Epoch {} data/version-2/",
            backup.display()
        );
        let dir = place.path.join(".zkctl/local").join(name);
        assert!(Command::new("sh").args(["-c", &line]).current_dir(dir).status().unwrap().success());
    }
    place.expect("start", 0);
    assert_eq!(runtime.block_on(client.get("/kept")).unwrap().0, b"one");
}

/// zkctl proves that a server serves, and has no password for it.
#[test]
fn servers_that_demand_authentication_are_deployed_and_restarted() {
    let place = Place::new("enforced", 24_050, "manager: process");
    let file = place.path.join("inventories/local.yaml");
    let config = "config: { enforce.auth.enabled: true, enforce.auth.schemes: digest }\n\npaths:";
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("paths:", config)).unwrap();
    assert!(place.expect("deploy --yes", 0).contains("healthy: 3 of 3 voters serve"));
    assert!(place.expect("restart", 0).contains("healthy"));
    place.expect("shell get /", 1);
}

/// The leader opens no sessions then, and its followers show that writes go on.
#[test]
fn a_leader_that_leaves_clients_to_the_others_is_healthy() {
    let place = Place::new("no-clients", 24_100, "manager: process");
    let file = place.path.join("inventories/local.yaml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace("nodes:", "config: { leaderServes: no }\nnodes:")).unwrap();
    let said = place.expect("deploy --yes -i inventories/local.yaml", 0);
    assert!(said.contains("leader; it leaves clients to the others"), "{said}");
    assert!(said.contains("healthy: 3 of 3 voters serve"), "{said}");
    assert!(place.expect("restart --yes", 0).contains("healthy: 3 of 3 voters serve"));
    place.expect("shell create /a", 0);
}

/// The inventory of these nodes, by their ids.
fn nodes_of(place: &Place, ids: impl IntoIterator<Item = u16>) -> String {
    let shipped = fs::read_to_string(place.path.join("inventories/local.yaml")).unwrap();
    let (head, _) = shipped.split_once("nodes:\n").unwrap();
    let node = |id: u16| {
        let port = place.ports[0] + (id - 1) * 10;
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
fn members_that_a_client_has_changed_are_shown_and_changed_back() {
    let place = Place::new("clients", 23_500, "manager: process");
    let file = place.path.join("inventories/local.yaml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace("nodes:", "config: { reconfigEnabled: true, skipACL: yes }\nnodes:"))
        .unwrap();
    place.expect("deploy inventories/local.yaml --yes", 0);
    place.expect("shell reconfig -remove 3", 0);
    let status = place.expect("status", 10);
    assert!(status.contains("zk3: it is no member any more and has no vote"), "{status}");
    let said = place.expect("deploy --dry-run", 0);
    assert!(said.contains("clients have changed the members since the last deploy"), "{said}");
    assert!(said.contains("to keep what they did, the inventory needs no zk3"), "{said}");
    let said = place.expect("deploy --yes", 0);
    assert!(said.contains("change the members to 3 voters while they run: zk3 votes"), "{said}");
    assert!(said.contains("healthy: 3 of 3 voters serve"), "{said}");
    assert!(place.expect("deploy --yes", 0).contains("nothing to change"));
}

/// With weights, one server can be a quorum and two others none.
#[test]
fn weights_change_while_servers_run_and_decide_which_may_stop() {
    let place = Place::new("weights", 23_600, "manager: process");
    place.expect("deploy inventories/local.yaml --yes", 0);
    let file = place.path.join("inventories/local.yaml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace("nodes:", "config: { group.1: '1:2:3', weight.1: 5 }\nnodes:")).unwrap();
    let said = place.expect("deploy --yes", 0);
    assert!(said.contains("groups or weights change") && said.contains("healthy: 3 of 3 voters"), "{said}");
    assert!(!said.contains("restart"), "{said}");
    assert!(place.expect("deploy --yes", 0).contains("nothing to change"));
    let said = place.expect("stop zk1 --yes", 5);
    assert!(said.contains("2 voters are left, which are no quorum by the groups and weights"), "{said}");
    place.expect("stop zk2 zk3 --yes", 0);
    assert!(place.expect("status", 10).contains("degraded: 1 of 3 voters serve, zk1 leads"));
    place.expect("start", 0);
    place.expect("restart --yes", 0);
    assert!(place.expect("deploy --yes", 0).contains("nothing to change"));
    place.expect("stop zk1 --yes --force", 0);
    let said = place.expect("shell ls /", 4);
    assert!(said.contains("the ensemble has no quorum: ") && said.contains("`zkctl status` shows"), "{said}");
    place.expect("stop --yes", 0);
}

/// Whoever still has the inventory from before a move must not bring the old data back.
#[test]
fn an_inventory_from_before_a_move_begins_no_second_ensemble() {
    let place = Place::new("stale", 23_700, "manager: process");
    for (file, ids) in [("local.yaml", 1..=1), ("new.yaml", 2..=2)] {
        fs::write(place.path.join("inventories").join(file), nodes_of(&place, ids)).unwrap();
    }
    place.expect("deploy inventories/local.yaml --yes", 0);
    place.expect("shell create /a", 0);
    place.expect("move inventories/new.yaml --from inventories/local.yaml --yes", 0);
    let said = place.expect("deploy inventories/local.yaml --yes", 1);
    assert!(said.contains("zk1: it was moved or removed, and its data is of that time"), "{said}");
    place.expect("deploy inventories/local.yaml --allow-move zk1 --yes", 0);
    let said = place.expect("deploy inventories/new.yaml --yes", 0);
    assert!(said.contains("nothing to change"), "{said}");
    place.expect("stop --yes", 0);
}

/// All nodes of an inventory are exchanged for others, and `deploy` is meant to do the rest.
#[test]
fn an_inventory_without_any_of_its_nodes_begins_no_empty_ensemble() {
    let place = Place::new("exchanged", 23_900, "manager: process");
    let file = place.path.join("inventories/local.yaml");
    fs::write(&file, nodes_of(&place, 1..=1)).unwrap();
    place.expect("deploy inventories/local.yaml --yes", 0);
    fs::write(&file, nodes_of(&place, 2..=2)).unwrap();
    let said = place.expect("deploy --yes", 1);
    assert!(said.contains("was deployed to zk1 on 127.0.0.1") && said.contains("zkctl move"), "{said}");
    fs::write(&file, nodes_of(&place, 1..=1)).unwrap();
    assert!(place.expect("deploy --yes", 0).contains("nothing to change"));
}

/// A client has moved the leader to other ports, and the inventory follows.
#[test]
fn an_inventory_that_follows_a_clients_reconfig_restarts_nobody() {
    let place = Place::new("followed", 23_800, "manager: process");
    let file = place.path.join("inventories/local.yaml");
    let config = "config: { reconfigEnabled: true, skipACL: yes }\nnodes:";
    let text = nodes_of(&place, 1..=3).replace("nodes:", config);
    fs::write(&file, &text).unwrap();
    place.expect("deploy inventories/local.yaml --yes", 0);
    let ports = |from: u16| [from, from + 1, from + 2];
    let ([client, quorum, election], [other_client, other_quorum, other_election]) =
        (ports(place.ports[0] + 20), ports(place.ports[0] + 50));
    let line = format!("server.3=127.0.0.1:{other_quorum}:{other_election};127.0.0.1:{other_client}");
    place.expect(&format!("shell reconfig -add {line}"), 0);
    let moved = [(client, other_client), (quorum, other_quorum), (election, other_election)];
    let text = moved.iter().fold(text, |text, (old, new)| text.replace(&old.to_string(), &new.to_string()));
    fs::write(&file, text).unwrap();
    let said = place.expect("deploy --yes", 0);
    assert!(!said.contains("restart"), "{said}");
    // The restarted servers keep the files that they were given.
    place.expect("restart --yes", 0);
    assert!(place.expect("deploy --yes", 0).contains("nothing to change"));
}

/// One server becomes three, then five, then three others. A client writes all the time.
#[test]
fn an_ensemble_grows_and_moves_to_other_nodes_while_a_client_writes() {
    let place = Place::new("moves", 23_400, "manager: process");
    let write = |file: &str, ids: &[u16]| {
        fs::write(place.path.join("inventories").join(file), nodes_of(&place, ids.iter().copied())).unwrap();
    };
    write("local.yaml", &[1]);
    place.expect("deploy inventories/local.yaml --yes", 0);
    let process = || fs::read_to_string(place.path.join(".zkctl/local/zk1/run/server.json")).unwrap();
    let pid = |state: &str| serde_json::from_str::<serde_json::Value>(state).unwrap()["pid"].as_i64();
    let first = pid(&process());
    let stop = Arc::new(AtomicBool::new(false));
    let servers = (0..8).map(|i| ("127.0.0.1".to_owned(), place.ports[0] + i * 10)).collect();
    let writer = std::thread::spawn({
        let stop = Arc::clone(&stop);
        move || block_on(write_all_the_time(servers, stop))
    });
    for ids in [&[1, 2, 3][..], &[1, 2, 3, 4, 5]] {
        write("local.yaml", ids);
        let said = place.expect("deploy --yes", 0);
        assert!(said.contains(&format!("healthy: {0} of {0} voters serve", ids.len())), "{said}");
    }
    write("new.yaml", &[6, 7, 8]);
    let said = place.expect("move inventories/new.yaml --from inventories/local.yaml --keep-old --yes", 0);
    assert!(said.contains("zk1: it serves without a vote and is not in the inventory"), "{said}");
    assert_eq!(pid(&process()), first, "nothing was restarted");
    let said = place.expect("move inventories/new.yaml --from inventories/local.yaml --yes", 0);
    assert!(said.contains("healthy: 3 of 3 voters serve") && !said.contains("\nzk1 "), "{said}");
    assert!(
        place
            .expect("move inventories/new.yaml --from inventories/local.yaml", 0)
            .contains("nothing to change")
    );
    stop.store(true, Ordering::Relaxed);
    let written = writer.join().unwrap();
    eprintln!("{} writes, the longest took {:?}", written.count, written.longest);
    assert!(written.longest < Duration::from_secs(3), "{:?}", written.longest);
    place.expect("stop --yes", 0);
}

#[test]
fn the_first_command_brings_up_three_servers_and_the_client_works() {
    let place = Place::new("local", 23_100, "manager: process");
    for verb in ["start", "restart"] {
        let said = place.expect(verb, 8);
        assert!(said.contains("zk1, zk2, zk3: not deployed yet; run `zkctl deploy`"), "{said}");
    }
    assert!(place.expect("status", 11).contains("nothing is deployed yet; `zkctl deploy` does it"));
    let said = place.expect("deploy inventories/local.yaml --yes", 0);
    assert!(said.contains("healthy: 3 of 3 voters serve"), "{said}");
    assert!(place.path.join(".zkctl/local/zk1/data/myid").is_file());
    let current = fs::read_to_string(place.path.join(".zkctl/current")).unwrap();
    assert!(current.starts_with('/') && current.ends_with("/inventories/local.yaml\n"), "{current}");
    assert!(place.expect("deploy --yes", 0).contains("nothing to change"));

    block_on(client_operations(&place));

    let said = place.expect("restart --dry-run --exit-code", 7);
    assert!(said.contains("steps:\n  1. restart zk") && said.contains("\n  3. restart zk"), "{said}");
    let said = place.expect("restart", 0);
    assert!(said.contains("healthy"), "{said}");
    assert!(place.expect("stop zk1 zk2 zk1 --yes", 5).contains("writes stop without zk1, zk2: "));
    let dry = place.run("stop --dry-run -o json");
    let json: serde_json::Value = serde_json::from_slice(&dry.stdout).unwrap();
    assert_eq!((json["schema"].as_i64(), json["done"].as_bool()), (Some(1), Some(false)), "{json}");
    assert_eq!(json["plan"]["steps"][0]["action"].as_str(), Some("stop"), "{json}");
    assert_eq!(json["plan"]["steps"].as_array().unwrap().len(), 3, "{json}");
    assert!(place.expect("stop zk1 --yes", 0).contains("zk1: stopped"));
    assert!(place.expect("status", 10).contains("degraded: 2 of 3 voters serve"));
    assert!(place.expect("stop zk2 --yes", 5).contains("--force"));
    assert!(place.expect("start", 0).contains("healthy"));
    let words = place.expect("words srvr", 0);
    assert!(words.contains("KEY") && words.contains("zk3") && words.contains("\n   Node count"), "{words}");
    assert!(place.expect("words ruok zk2 zk3", 0).starts_with("zk2: imok\nzk3: imok\ninventory: "));
    let status = place.expect("status zk2", 0);
    assert!(
        status.contains("\nzk2") && !status.contains("\nzk3 ") && status.contains("healthy: 3 of 3"),
        "{status}"
    );
    let logs = place.expect("logs -n 5 zk2", 0);
    assert!(logs.lines().filter(|line| line.contains("Z zk2 ")).count() == 5, "{logs}");
    assert!(place.expect("exec -- echo here", 0).contains("zk1,zk2,zk3: here"));
    assert!(place.expect("exec zk2 -- false", 1).contains("zk2: it ended with exit code 1"));
    let json = place.run("exec zk2 -o json -- echo here");
    let json: serde_json::Value = serde_json::from_slice(&json.stdout).unwrap();
    assert_eq!((json["nodes"][0].as_str(), json["stdout"].as_str()), (Some("zk2"), Some("here\n")));
    // What was written at the beginning has outlived all that.
    block_on(async {
        let client = Client::connect(place.servers(), Options::default()).await.unwrap();
        assert_eq!(client.get("/kept").await.unwrap().0, b"2");
    });
    // All is whatever still runs.
    place.expect("stop zk1 --yes", 0);
    place.expect("stop --yes", 0);
    place.expect("status", 11);
    assert!(place.expect("destroy --data --yes", 9).contains("pass --confirm local"));
    place.expect("destroy --confirm local", 0);
    assert!(place.path.join(".zkctl/local/zk1/data/version-2").is_dir());
    assert!(!place.path.join(".zkctl/local/zk1/conf").exists());
    place.expect("destroy --data --confirm local", 0);
    assert!(!place.path.join(".zkctl/local/zk1").exists());
}

async fn client_operations(place: &Place) {
    let options = Options { session: Duration::from_secs(8), ..Options::default() };
    let client = Client::connect(place.servers(), options).await.unwrap();
    assert_eq!(client.create("/kept", b"1", CreateMode::Persistent).await.unwrap(), "/kept");
    let again = client.create("/kept", b"", CreateMode::Persistent).await;
    assert_eq!(again, Err(ClientError::Server(ErrorCode::NODEEXISTS)));
    let stat = client.set("/kept", b"2", 0).await.unwrap();
    assert_eq!((stat.version, client.get("/kept").await.unwrap().0), (1, b"2".to_vec()));
    assert_eq!(client.set("/kept", b"3", 0).await, Err(ClientError::Server(ErrorCode::BADVERSION)));
    assert_eq!(client.exists("/none").await.unwrap(), None);
    let name = client.create("/kept/s-", b"", CreateMode::EphemeralSequential).await.unwrap();
    assert_eq!(name, "/kept/s-0000000000");
    assert_eq!(client.children("/kept").await.unwrap(), ["s-0000000000"]);
    assert_eq!(client.delete("/kept", -1).await, Err(ClientError::Server(ErrorCode::NOTEMPTY)));
    client.sync("/kept").await.unwrap();

    // Pipelined: all in flight at once, answered in order.
    let many = (0..200).map(|i| {
        let client = client.clone();
        tokio::spawn(async move { client.create(&format!("/kept/n{i}"), b"", CreateMode::Persistent).await })
    });
    for task in many.collect::<Vec<_>>() {
        task.await.unwrap().unwrap();
    }
    assert_eq!(client.children("/kept").await.unwrap().len(), 201);

    // The session outlives the server it is on.
    let session = client.session();
    let stop = place.expect("restart", 0);
    assert!(stop.contains("healthy"));
    let begun = Instant::now();
    let stat = loop {
        match client.exists("/kept/s-0000000000").await {
            Ok(stat) => break stat.unwrap(),
            Err(error) => assert!(begun.elapsed() < Duration::from_secs(8), "{error}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    };
    assert_eq!(stat.ephemeral_owner, session);
    client.close().await.unwrap();
    let other = Client::connect(place.servers(), Options::default()).await.unwrap();
    assert_eq!(other.exists("/kept/s-0000000000").await.unwrap(), None);
    other.close().await.unwrap();

    let answer =
        four_letter_word("127.0.0.1", place.ports[0], None, "srvr", Duration::from_secs(2)).await.unwrap();
    assert!(answer.contains("Mode: "), "{answer}");
    let refused = four_letter_word("127.0.0.1", 1, None, "srvr", Duration::from_secs(2)).await;
    assert!(refused.unwrap_err().to_string().contains("no server listens there"));
}

#[test]
fn an_interrupt_ends_a_verb_between_two_steps() {
    use std::io::BufRead as _;
    let place = Place::new("interrupt", 23_200, "manager: process");
    place.expect("deploy inventories/local.yaml --yes", 0);
    let text = fs::read_to_string(place.path.join("inventories/local.yaml")).unwrap();
    fs::write(place.path.join("inventories/local.yaml"), format!("{text}\nconfig: {{ syncLimit: 7 }}\n"))
        .unwrap();
    let mut child =
        place.command("deploy --yes").stderr(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let mut said = String::new();
    for line in std::io::BufReader::new(child.stderr.take().unwrap()).lines() {
        let line = line.unwrap();
        if line.starts_with("[1/3]") {
            let pid = child.id().to_string();
            assert!(Command::new("kill").args(["-INT", &pid]).status().unwrap().success());
        }
        said.push_str(&line);
        said.push('\n');
    }
    assert_eq!(child.wait().unwrap().code(), Some(130), "{said}");
    assert!(said.contains("interrupted between two steps"), "{said}");
    assert!(said.contains("still acknowledges writes; not yet done: "), "{said}");
    let plan = place.expect("deploy --dry-run --exit-code", 7);
    assert!(plan.contains("2. restart") && !plan.contains("3. restart"), "{plan}");
    assert!(place.expect("deploy --yes", 0).contains("healthy"));
    assert!(place.expect("deploy --yes", 0).contains("nothing to change"));
}

#[test]
fn quorum_ports_of_a_running_ensemble_change_without_stranding_anyone() {
    let place = Place::new("ports", 24_400, "manager: process");
    place.expect("deploy inventories/local.yaml --yes", 0);
    let file = place.path.join("inventories/local.yaml");
    let change = |from: u16, to: u16| {
        let text = fs::read_to_string(&file).unwrap();
        let (old, new) = (format!("_port: {from}"), format!("_port: {to}"));
        assert!(text.contains(&old), "{text}");
        fs::write(&file, text.replace(&old, &new)).unwrap();
    };
    let (first, second) = ((24_421, 24_425), (24_422, 24_426));
    change(first.0, first.1);
    change(second.0, second.1);
    let plan = place.expect("deploy --dry-run", 0);
    assert!(plan.contains("steps:\n  1. change the members while they run: zk3 moves\n"), "{plan}");
    // What was not deployed is neither stopped nor started.
    assert!(place.expect("restart --yes", 8).contains("are not what was deployed; run `zkctl deploy`"));
    let said = place.expect("deploy --yes", 0);
    assert!(said.contains("healthy: 3 of 3 voters serve") && !said.contains("restart"), "{said}");
    // And back: these ports were decided on before.
    change(first.1, first.0);
    change(second.1, second.0);
    change(24_401, 24_405);
    change(24_402, 24_406);
    let said = place.expect("deploy --yes", 0);
    assert!(said.contains("zk1, zk3 move\n") && !said.contains("restart"), "{said}");
    assert!(place.expect("deploy --yes", 0).contains("nothing to change"));
    // Each of them finds the others where they are now.
    assert!(place.expect("restart --yes", 0).contains("healthy: 3 of 3 voters serve"));
    assert!(place.expect("deploy --yes", 0).contains("nothing to change"));
}

#[test]
fn a_server_that_cannot_start_is_shown_with_what_it_said() {
    let place = Place::new("broken", 23_300, "manager: process");
    place.expect("deploy inventories/local.yaml --yes", 0);
    place.expect("stop --yes", 0);
    // A snapshot where the logs belong: refused at start, naming both directories.
    let misplaced = place.path.join(".zkctl/local/zk2/txlog/version-2/snapshot.5");
    fs::write(&misplaced, "").unwrap();
    let said = place.expect("start", 4);
    for part in ["zk2: it did not start", "the server ended at once (exit status: 3)", "dataLogDir", "next: "]
    {
        assert!(said.contains(part), "{part} in\n{said}");
    }
    let begun = Instant::now();
    while place.run("status").status.code() == Some(11) && begun.elapsed() < Duration::from_secs(20) {}
    assert!(place.expect("status", 10).contains("degraded: 2 of 3 voters serve"));
    fs::remove_file(misplaced).unwrap();
    assert!(place.expect("start", 0).contains("healthy"));
}

/// Records what it is told and does what systemd would: units are started from their ExecStart line.
const SYSTEMCTL: &str = r#"#!/bin/bash
dir=$(dirname "$0")
case "$*" in
  *is-active*) exit 3 ;;
  *is-enabled*) echo enabled; exit ;;
esac
echo "$*" >>"$dir/calls"
[ "$1" = --user ] && shift
unit="$HOME/.config/systemd/user/$2"
[ -f "$unit" ] || unit="$dir/gone/$2"
run() {
  command=$(sed -n 's/^ExecStart=//p' "$unit")
  (cd / && INVOCATION_ID=x exec setsid bash -c "exec $command") </dev/null >/dev/null 2>&1 &
}
case "$1" in
  start) run ;;
  disable) mkdir -p "$dir/gone"; cp "$unit" "$dir/gone/" ;;
  stop) kill "$(grep -o '"pid": [0-9]*' "$(sed -n 's/^.*--state-file \([^ ]*\).*/\1/p' "$unit")" | tr -dc 0-9)" ;;
esac
"#;

/// Says that nobody lingers until that is enabled, which works unless `refuses` is there.
const LOGINCTL: &str = r#"#!/bin/bash
dir=$(dirname "$0")
echo "$*" >>"$dir/logins"
case "$1" in
  show-user) [ -e "$dir/lingers" ] && echo Linger=yes || echo Linger=no ;;
  enable-linger)
    [ -e "$dir/refuses" ] && { echo 'Access denied' >&2; exit 1; }
    touch "$dir/lingers" ;;
esac
"#;

/// Runs commands with the two recording programs instead of the host's.
struct Recorded {
    place: Place,
    tools: PathBuf,
    path: String,
}

impl Recorded {
    fn new(name: &str, base: u16) -> Recorded {
        let place = Place::new(name, base, "manager: systemd\n  scope: user");
        let tools = place.path.join("tools");
        fs::create_dir_all(&tools).unwrap();
        for (name, text) in [("systemctl", SYSTEMCTL), ("loginctl", LOGINCTL)] {
            fs::write(tools.join(name), text).unwrap();
            fs::set_permissions(tools.join(name), fs::Permissions::from_mode(0o755)).unwrap();
        }
        let path = format!("{}:{}", tools.display(), std::env::var("PATH").unwrap());
        Recorded { place, tools, path }
    }

    fn output(&self, command: &mut Command) -> (Option<i32>, String) {
        // As below a runner that is a service itself.
        let command = command.env("PATH", &self.path).env("HOME", &self.place.path).env("INVOCATION_ID", "y");
        let output = command.output().unwrap();
        let said =
            format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        (output.status.code(), said)
    }

    fn run(&self, line: &str) -> (Option<i32>, String) {
        self.output(&mut self.place.command(line))
    }

    fn zk_server(&self, node: &str, verb: &str) -> (Option<i32>, String) {
        let script = self.place.path.join(format!(".zkctl/local/{node}/bin/zkServer.sh"));
        self.output(Command::new(script).arg(verb).env_remove("ZOOCFGDIR").env_remove("ZOO_LOG_DIR"))
    }

    /// What systemctl was told since the last time this was asked.
    fn calls(&self) -> Vec<String> {
        let text = fs::read_to_string(self.tools.join("calls")).unwrap_or_default();
        let _ = fs::remove_file(self.tools.join("calls"));
        text.lines().map(str::to_owned).collect()
    }

    fn replace_in_inventory(&self, from: &str, to: &str) {
        let path = self.place.path.join("inventories/local.yaml");
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains(from), "{text}");
        fs::write(path, text.replacen(from, to, 1)).unwrap();
    }
}

impl Drop for Recorded {
    fn drop(&mut self) {
        let _ = self.run("stop --yes --force -i inventories/local.yaml");
    }
}

#[test]
fn under_systemd_units_are_written_enabled_and_started() {
    let world = Recorded::new("systemd", 23_400);
    let (place, tools) = (&world.place, &world.tools);
    let run = |line: &str| world.run(line);
    fs::write(tools.join("refuses"), "").unwrap();
    let (code, said) = run("deploy inventories/local.yaml --yes");
    assert!(code != Some(0) && said.contains("run `loginctl enable-linger "), "{code:?} {said}");
    fs::remove_file(tools.join("refuses")).unwrap();
    let (code, said) = run("deploy inventories/local.yaml --yes");
    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("systemd/user/zkctl-local-*.service"), "{said}");
    let unit = place.path.join(".config/systemd/user/zkctl-local-zk1.service");
    let text = fs::read_to_string(&unit).unwrap();
    assert!(text.contains("WantedBy=default.target") && !text.contains("\nUser="), "{text}");
    let calls = fs::read_to_string(tools.join("calls")).unwrap();
    for node in ["zk1", "zk2", "zk3"] {
        let of_node: Vec<&str> = calls.lines().filter(|l| l.contains(node)).collect();
        let unit = format!("zkctl-local-{node}.service");
        assert_eq!(of_node, [format!("--user enable {unit}"), format!("--user start {unit}")], "{calls}");
    }
    assert_eq!(calls.matches("--user daemon-reload").count(), 3, "{calls}");
    let (code, said) = run("deploy --yes");
    assert!(code == Some(0) && said.contains("nothing to change"), "{said}");
    let (code, said) = run("stop --yes");
    assert_eq!(code, Some(0), "{said}");
}

#[test]
fn what_systemd_started_its_unit_stops_and_starts_under_any_name() {
    let world = Recorded::new("kept", 24_100);
    world.replace_in_inventory("{ name: zk1,", "{ name: zk1, paths: { logs: ./elsewhere/zk1 },");
    let (code, said) = world.run("deploy inventories/local.yaml --yes");
    assert_eq!(code, Some(0), "{said}");
    world.calls();

    // zkServer.sh leaves it to systemd, even after the server has gone.
    let unit = "zkctl-local-zk1.service";
    let (code, said) = world.zk_server("zk1", "stop");
    assert!(code == Some(0) && said.contains("STOPPED"), "{said}");
    let (code, said) = world.zk_server("zk1", "start");
    assert!(code == Some(0) && said.contains("STARTED"), "{said}");
    let (code, said) = world.zk_server("zk1", "restart");
    assert_eq!(code, Some(0), "{said}");
    let (stop, start) = (format!("--user stop {unit}"), format!("--user start {unit}"));
    assert_eq!(world.calls(), [&stop, &start, &stop, &start].map(String::as_str));
    let (_, said) = world.zk_server("zk1", "print-cmd");
    assert!(said.contains("/elsewhere/zk1\"") && !said.contains("/zk1/logs"), "{said}");

    // Another name of the ensemble is another unit; the old one does not stay enabled beside it.
    world.replace_in_inventory("cluster: local", "cluster: other");
    let (code, said) = world.run("deploy --yes");
    assert!(code == Some(1) && said.contains("belongs to cluster `local`, not to `other`"), "{said}");
    let (code, said) = world.run("deploy --yes --allow-move zk1 --allow-move zk2 --allow-move zk3");
    assert!(code == Some(0) && said.contains("systemd/user/zkctl-other-*.service"), "{said}");
    let calls = world.calls();
    let of_node: Vec<&str> = calls.iter().map(String::as_str).filter(|l| l.contains("zk1")).collect();
    let new = "zkctl-other-zk1.service";
    let expected = [
        format!("--user enable {new}"),
        format!("--user disable {unit}"),
        stop,
        format!("--user start {new}"),
    ];
    assert_eq!(of_node, expected, "{calls:?}");
    let units = world.place.path.join(".config/systemd/user");
    assert!(!units.join(unit).exists() && units.join(new).exists());
    let (code, said) = world.run("deploy --yes");
    assert!(code == Some(0) && said.contains("nothing to change"), "{said}");
}

#[test]
fn a_plain_process_belongs_to_no_unit_and_a_second_server_leaves_its_record() {
    let place = Place::new("plain", 24_200, "manager: process");
    let deploy = place.command("deploy inventories/local.yaml --yes").env("INVOCATION_ID", "x").output();
    let deploy = deploy.unwrap();
    assert!(deploy.status.success(), "{}", String::from_utf8_lossy(&deploy.stderr));
    let dir = place.path.join(".zkctl/local/zk1");
    let record = dir.join("run/server.json");
    let before = fs::read_to_string(&record).unwrap();
    assert!(before.contains("\"unit\": null"), "{before}");
    let serve = "serve -c .zkctl/local/zk1/conf/zoo.cfg --state-file .zkctl/local/zk1/run/server.json";
    let output = place.run(serve);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success() && said.contains("another zkctl server uses"), "{said}");
    assert_eq!(fs::read_to_string(&record).unwrap(), before);

    // Of two that start it at once, one does.
    place.expect("stop zk1 --yes", 0);
    let script = dir.join("bin/zkServer.sh");
    let start = || Command::new(&script).arg("start").stdout(Stdio::piped()).spawn().unwrap();
    let said: Vec<String> = [start(), start()]
        .map(|child| child.wait_with_output().unwrap())
        .iter()
        .map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
        .collect();
    let count = |word: &str| said.iter().filter(|text| text.contains(word)).count();
    assert_eq!((count("STARTED"), count("already running as process")), (1, 1), "{said:?}");
    // The script returns when the server runs; it joins the others a little later.
    let deadline = Instant::now() + Duration::from_secs(60);
    while place.run("status").status.code() != Some(0) && Instant::now() < deadline {}
    assert!(place.expect("status", 0).contains("healthy"));
}

#[test]
fn a_user_of_its_own_gets_what_root_left_behind() {
    use std::os::unix::fs::MetadataExt as _;
    assert!(rustix::process::geteuid().is_root(), "only root can give files away: run this as root");
    let place = Place::new("owner", 24_300, "manager: process");
    // Root's own umask is nobody's business but root's.
    let deploy = "umask 077; exec \"$0\" deploy inventories/local.yaml --yes";
    let mut command = Command::new("sh");
    command.args(["-c", deploy, env!("CARGO_BIN_EXE_zkctl")]).current_dir(&place.path);
    let output = command.stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let base = place.path.join(".zkctl/local");
    let shut = |path: PathBuf| fs::set_permissions(path, fs::Permissions::from_mode(0o700)).unwrap();
    shut(base.join("zk2"));
    let path = place.path.join("inventories/local.yaml");
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, text.replace("manager: process", "manager: process\n  user: daemon")).unwrap();
    let said = place.expect("deploy --yes", 0);
    assert!(said.contains("its user, logs or unit change") && said.contains("healthy"), "{said}");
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
    assert!(place.expect("deploy --yes", 0).contains("nothing to change"));
}
