//! An ensemble on this machine without SSH, as README's first command makes it, and the client against it.

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use zkctl::client::{Client, ClientError, CreateMode, ErrorCode, Options, four_letter_word};

use harness::command::Finished;
use harness::log::Log;
use harness::project::Project;
use harness::wait::block_on;

/// Each of them once kept the operator waiting without a word.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn a_server_that_hangs_and_words_that_are_not_answered_are_named_soon() {
    let project = Project::new("hangs");
    project.expect("deploy --yes", 0);
    let state = fs::read_to_string(project.path.join(".zkctl/local/zk2/run/server.json")).unwrap();
    let pid = serde_json::from_str::<serde_json::Value>(&state).unwrap()["pid"].to_string();
    let signal = |name: &str| assert!(Command::new("kill").args([name, &pid]).status().unwrap().success());
    signal("-STOP");
    let begun = Instant::now();
    let said = project.expect("log-level debug", 4);
    let took = begun.elapsed();
    signal("-CONT");
    for text in [
        "zk1: the log level is now debug",
        "zk3: the log level is now debug",
        "waiting for an answer from zk2",
        "gave no answer within 5 s",
    ] {
        assert!(said.contains(text), "{text}: {said}");
    }
    assert!(took < Duration::from_secs(30), "{took:?}");

    let said = project.expect("words wchs", 1);
    assert!(
        said.contains("`4lw.commands.whitelist: \"srvr, stat, ruok, conf, isro, mntr, envi, wchs\"`"),
        "{said}"
    );
    assert!(project.expect("words ruko", 2).contains("did you mean ruok?"));
}

/// Without `zkctl restore`, by hand. Leaders change after the backup, and so do the epochs that the client has seen.
#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn a_backup_brings_the_ensemble_back_and_clients_go_on() {
    let project = Project::new("backup");
    project.expect("deploy --yes", 0);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let options = Options { session: Duration::from_secs(40), ..Options::default() };
    let client = runtime.block_on(Client::connect(project.servers(), options)).unwrap();
    runtime.block_on(client.create("/kept", b"one", CreateMode::Persistent)).unwrap();

    let said = project.expect("snapshot take zk2", 0);
    let file = PathBuf::from(said.lines().find_map(|line| line.strip_prefix("zk2: ")).unwrap());
    let backup = project.path.join(file.file_name().unwrap());
    fs::copy(&file, &backup).unwrap();
    assert!(project.expect("log-level debug zk3", 0).contains("zk3: the log level is now debug"));
    project.expect("restart", 0);
    project.expect("restart", 0);
    runtime.block_on(client.set("/kept", b"two", -1)).unwrap();

    project.expect("stop --yes", 0);
    assert!(project.expect("snapshot take", 4).contains("zk1: the server does not run"));
    for name in ["zk1", "zk2", "zk3"] {
        let line = format!(
            "mv data/version-2 data/version-2.old && mv txlog/version-2 txlog/version-2.old && mkdir data/version-2 && \
             cp data/version-2.old/*Epoch {} data/version-2/",
            backup.display()
        );
        let dir = project.path.join(".zkctl/local").join(name);
        assert!(Command::new("sh").args(["-c", &line]).current_dir(dir).status().unwrap().success());
    }
    project.expect("start", 0);
    assert_eq!(runtime.block_on(client.get("/kept")).unwrap().0, b"one");
}

/// zkctl proves that a server serves, and has no password for it.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn servers_that_demand_authentication_are_deployed_and_restarted() {
    let project = Project::new("enforced");
    let file = project.path.join("inventories/local.yaml");
    let config = "config: { enforce.auth.enabled: true, enforce.auth.schemes: digest }\n\npaths:";
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("paths:", config)).unwrap();
    assert!(project.expect("deploy --yes", 0).contains("healthy: 3 of 3 voters serve"));
    assert!(project.expect("restart", 0).contains("healthy"));
    project.expect("shell get /", 1);
}

/// The leader opens no sessions then, and its followers show that writes go on.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn a_leader_that_leaves_clients_to_the_others_is_healthy() {
    let project = Project::new("no-clients");
    let file = project.path.join("inventories/local.yaml");
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace("nodes:", "config: { leaderServes: no }\nnodes:")).unwrap();
    let said = project.expect("deploy --yes -i inventories/local.yaml", 0);
    assert!(said.contains("leader; only the other servers serve clients"), "{said}");
    assert!(said.contains("healthy: 3 of 3 voters serve"), "{said}");
    assert!(project.expect("restart --yes", 0).contains("healthy: 3 of 3 voters serve"));
    project.expect("shell create /a", 0);
}

#[test]
fn the_first_command_brings_up_three_servers_and_the_client_works() {
    let project = Project::new("local");
    for verb in ["start", "restart"] {
        let said = project.expect(verb, 8);
        assert!(said.contains("zk1, zk2, zk3: not deployed yet; run `zkctl deploy`"), "{said}");
    }
    assert!(project.expect("status", 11).contains("nothing is deployed yet; run `zkctl deploy`"));
    let said = project.expect("deploy inventories/local.yaml --yes", 0);
    assert!(said.contains("healthy: 3 of 3 voters serve"), "{said}");
    assert!(project.path.join(".zkctl/local/zk1/data/myid").is_file());
    let current = fs::read_to_string(project.path.join(".zkctl/current")).unwrap();
    assert!(current.starts_with('/') && current.ends_with("/inventories/local.yaml\n"), "{current}");
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));

    block_on(client_operations(&project));

    let said = project.expect("restart --dry-run --exit-code", 7);
    assert!(said.contains("steps:\n  1. restart zk") && said.contains("\n  3. restart zk"), "{said}");
    let said = project.expect("restart", 0);
    assert!(said.contains("healthy"), "{said}");
    assert!(project.expect("stop zk1 zk2 zk1 --yes", 5).contains("writes stop without zk1, zk2: "));
    let dry = project.run("stop --dry-run -o json");
    let json: serde_json::Value = serde_json::from_slice(&dry.stdout).unwrap();
    assert_eq!((json["schema"].as_i64(), json["done"].as_bool()), (Some(1), Some(false)), "{json}");
    assert_eq!(json["plan"]["steps"][0]["action"].as_str(), Some("stop"), "{json}");
    assert_eq!(json["plan"]["steps"].as_array().unwrap().len(), 3, "{json}");
    assert!(project.expect("stop zk1 --yes", 0).contains("zk1: stopped"));
    assert!(project.expect("status", 10).contains("degraded: 2 of 3 voters serve"));
    assert!(project.expect("stop zk2 --yes", 5).contains("--force"));
    assert!(project.expect("start", 0).contains("healthy"));
    let words = project.expect("words srvr", 0);
    assert!(words.contains("KEY") && words.contains("zk3") && words.contains("\n   Node count"), "{words}");
    assert!(project.expect("words ruok zk2 zk3", 0).starts_with("zk2: imok\nzk3: imok\ninventory: "));
    let status = project.expect("status zk2", 0);
    assert!(
        status.contains("\nzk2") && !status.contains("\nzk3 ") && status.contains("healthy: 3 of 3"),
        "{status}"
    );
    let has_five = |log: &str| log.lines().filter(|line| line.contains("Z zk2 ")).count() == 5;
    Log::of(|| project.expect("logs -n 5 zk2", 0)).wait_until("five lines are shown", has_five);
    assert!(project.expect("exec -- echo here", 0).contains("zk1,zk2,zk3: here"));
    assert!(project.expect("exec zk2 -- false", 1).contains("zk2: the command exited with code 1"));
    let json = project.run("exec zk2 -o json -- echo here");
    let json: serde_json::Value = serde_json::from_slice(&json.stdout).unwrap();
    assert_eq!((json["nodes"][0].as_str(), json["stdout"].as_str()), (Some("zk2"), Some("here\n")));
    // What was written at the beginning has outlived all that.
    block_on(async {
        let client = Client::connect(project.servers(), Options::default()).await.unwrap();
        assert_eq!(client.get("/kept").await.unwrap().0, b"2");
    });
    // All is whatever still runs.
    project.expect("stop zk1 --yes", 0);
    project.expect("stop --yes", 0);
    project.expect("status", 11);
    assert!(project.expect("destroy --data --yes", 9).contains("pass --confirm local"));
    assert!(project.expect("destroy --data --confirm prod", 9).contains("--confirm names `prod`"));
    project.expect("destroy --confirm local", 0);
    assert!(project.path.join(".zkctl/local/zk1/data/version-2").is_dir());
    assert!(!project.path.join(".zkctl/local/zk1/conf").exists());
    project.expect("destroy --data --confirm local", 0);
    assert!(!project.path.join(".zkctl/local/zk1").exists());
}

async fn client_operations(project: &Project) {
    let options = Options { session: Duration::from_secs(8), ..Options::default() };
    let client = Client::connect(project.servers(), options).await.unwrap();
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
    // The client sends its pings from this thread, so the command must not block it.
    let mut restart = project.command("restart");
    let restarted = tokio::task::spawn_blocking(move || Finished::of(&mut restart, "restart")).await.unwrap();
    restarted.expect(0).says("healthy");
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
    let other = Client::connect(project.servers(), Options::default()).await.unwrap();
    assert_eq!(other.exists("/kept/s-0000000000").await.unwrap(), None);
    other.close().await.unwrap();

    let answer =
        four_letter_word("127.0.0.1", project.ports[0], None, "srvr", Duration::from_secs(2)).await.unwrap();
    assert!(answer.contains("Mode: "), "{answer}");
    let refused = four_letter_word("127.0.0.1", 1, None, "srvr", Duration::from_secs(2)).await;
    assert!(refused.unwrap_err().to_string().contains("no server listens there"));
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn an_interrupt_ends_a_verb_between_two_steps() {
    use std::io::BufRead as _;
    let project = Project::new("interrupt");
    project.expect("deploy inventories/local.yaml --yes", 0);
    let text = fs::read_to_string(project.path.join("inventories/local.yaml")).unwrap();
    fs::write(project.path.join("inventories/local.yaml"), format!("{text}\nconfig: {{ syncLimit: 7 }}\n"))
        .unwrap();
    let mut child =
        project.command("deploy --yes").stderr(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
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
    let plan = project.expect("deploy --dry-run --exit-code", 7);
    assert!(plan.contains("2. restart") && !plan.contains("3. restart"), "{plan}");
    assert!(project.expect("deploy --yes", 0).contains("healthy"));
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));
}

#[test]
#[ignore = "restarts servers many times: make gate-slow"]
fn quorum_ports_of_a_running_ensemble_change_without_stranding_anyone() {
    let project = Project::new("ports");
    project.expect("deploy inventories/local.yaml --yes", 0);
    let file = project.path.join("inventories/local.yaml");
    let change = |from: u16, to: u16| {
        let text = fs::read_to_string(&file).unwrap();
        let (old, new) = (format!("_port: {from}"), format!("_port: {to}"));
        assert!(text.contains(&old), "{text}");
        fs::write(&file, text.replace(&old, &new)).unwrap();
    };
    let [zk1, _, zk3] = project.ports;
    let (first, second) = ((zk3 + 1, zk3 + 5), (zk3 + 2, zk3 + 6));
    change(first.0, first.1);
    change(second.0, second.1);
    let plan = project.expect("deploy --dry-run", 0);
    assert!(plan.contains("steps:\n  1. reconfigure the ensemble: zk3 gets a new address\n"), "{plan}");
    // What was not deployed is neither stopped nor started.
    assert!(project.expect("restart --yes", 8).contains("differ from what was deployed; run `zkctl deploy`"));
    let said = project.expect("deploy --yes", 0);
    assert!(said.contains("healthy: 3 of 3 voters serve") && !said.contains("restart"), "{said}");
    // And back: these ports were decided on before.
    change(first.1, first.0);
    change(second.1, second.0);
    change(zk1 + 1, zk1 + 5);
    change(zk1 + 2, zk1 + 6);
    let said = project.expect("deploy --yes", 0);
    assert!(said.contains("zk1, zk3 get new addresses\n") && !said.contains("restart"), "{said}");
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));
    // Each of them finds the others where they are now.
    assert!(project.expect("restart --yes", 0).contains("healthy: 3 of 3 voters serve"));
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn a_server_that_cannot_start_is_shown_with_what_it_said() {
    let project = Project::new("broken");
    project.expect("deploy inventories/local.yaml --yes", 0);
    project.expect("stop --yes", 0);
    // A snapshot where the logs belong: refused at start, naming both directories.
    let misplaced = project.path.join(".zkctl/local/zk2/txlog/version-2/snapshot.5");
    fs::write(&misplaced, "").unwrap();
    let said = project.expect("start", 4);
    for part in
        ["zk2: it did not start", "the server exited at once (exit status: 3)", "dataLogDir", "next: "]
    {
        assert!(said.contains(part), "{part} in\n{said}");
    }
    let begun = Instant::now();
    while project.run("status").status.code() == Some(11) && begun.elapsed() < Duration::from_secs(20) {}
    assert!(project.expect("status", 10).contains("degraded: 2 of 3 voters serve"));
    fs::remove_file(misplaced).unwrap();
    assert!(project.expect("start", 0).contains("healthy"));
}

/// Clients on the servers' own host hold every connection that `maxClientCnxns` allows for 127.0.0.1.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn servers_restart_while_local_clients_hold_all_connections() {
    let project = Project::new("crowded");
    project.edit("nodes:", "config: { maxClientCnxns: 2 }\nnodes:");
    project.expect("deploy inventories/local.yaml --yes", 0);
    let mut held = Vec::new();
    for server in project.servers() {
        // Connections that send nothing count too. Those beyond the limit are closed.
        held.extend((0..4).map(|_| std::net::TcpStream::connect(&server).unwrap()));
    }
    project.wait_until_healthy();
    let said = project.expect("restart --yes", 0);
    assert!(said.contains("healthy: 3 of 3 voters serve"), "{said}");
    drop(held);
    project.expect("stop --yes", 0);
}

/// No other source address helps against `maxCnxns`, or on `::1`.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn a_write_is_proven_while_clients_hold_all_connections_of_any_address() {
    for (host, setting) in [("127.0.0.1", "maxCnxns"), ("::1", "maxClientCnxns")] {
        let project = Project::empty("full");
        let port = project.ports[0];
        let ports = format!("client_port: {port}, quorum_port: {}, election_port: {}", port + 1, port + 2);
        let inventory = format!(
            "cluster: local\nconnection: local\nservice: {{ manager: process }}\npaths: {{ base: ../.zkctl/local }}\n\
             config: {{ {setting}: 2, nio.sessionlessCnxnTimeout: 600000 }}\n\
             nodes: [{{ name: zk1, id: 1, host: 127.0.0.1, bind: '{host}', {ports} }}]\n"
        );
        project.write("inventories/local.yaml", &inventory);
        project.expect("deploy inventories/local.yaml --yes", 0);
        let mut held = Vec::new();
        project.log("zk1").wait_until("the server refuses clients", |log| {
            held.push(std::net::TcpStream::connect((host, port)).unwrap());
            held.len() > 2 && log.contains(&format!("({setting})"))
        });
        project.wait_until_healthy();
    }
}

/// Servers list their members in Java's long form.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn an_ipv6_address_is_the_same_in_any_spelling() {
    let project = Project::new("ipv6");
    let shipped = fs::read_to_string(project.path.join("inventories/local.yaml")).unwrap();
    for (address, expected) in
        [("::1", "healthy: 3 of 3"), ("::1", "nothing to change"), ("0:0::0001", "nothing to change")]
    {
        let text = shipped.replace("host: 127.0.0.1", &format!("host: 127.0.0.1, address: '{address}'"));
        project.write("inventories/local.yaml", &text);
        let said = project.expect("deploy inventories/local.yaml --yes", 0);
        assert!(said.contains(expected), "{address}: {said}");
    }
}

#[test]
fn init_inside_the_inventories_nests_no_other_directory() {
    let project = Project::new("nested");
    let inside = project.path.join("inventories");
    let output = project.command("init try --local").current_dir(&inside).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    assert!(fs::read_to_string(inside.join("try.yaml")).unwrap().contains("../.zkctl/try"));
    assert!(!inside.join("inventories").exists());
}
