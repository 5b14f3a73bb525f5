//! `zkctl shell` for scripts: one command as arguments, JSON, commands on standard input, and `zkCli.sh`.

use harness::ensemble::Ensemble;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::process::{Command, Output, Stdio};
use zkctl::wire::opcode::OpCode;

fn shell(server: &str, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_zkctl"));
    command.args(["shell", "--server", server]).args(arguments).stdin(Stdio::null()).output().unwrap()
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

#[test]
fn a_refused_delquota_leaves_the_quota() {
    let ensemble = Ensemble::standalone("shell-delquota", "");
    let run =
        |line: &str| shell(&ensemble.servers[0].address().to_string(), &line.split(' ').collect::<Vec<_>>());
    let must = |line: &str| assert!(run(line).status.success(), "{line}");
    ["create /a", "create /a/b", "create /a/c", "setquota -N 3 /a/b", "setquota -N 4 /a/c"]
        .into_iter()
        .for_each(must);
    must("setAcl /zookeeper/quota world:anyone:ra");
    must("delquota /a/c");
    let refused = run("delquota /a/b");
    assert!(!refused.status.success() && text(&refused.stderr).contains("/zookeeper/quota"), "{refused:?}");
    assert!(text(&run("listquota /a/b").stdout).contains("countHardLimit=3"));
    must("setAcl /zookeeper/quota world:anyone:cdrwa");
    must("delquota /a/b");
    assert_eq!(text(&run("ls /zookeeper/quota").stdout), "[]\n");
}

#[test]
fn a_command_has_its_answer_and_exit_code() {
    let ensemble = Ensemble::standalone("shell-commands", "");
    let server = ensemble.servers[0].address().to_string();
    for (arguments, code, out, err) in [
        (&["create", "-s", "/a-", "x"][..], 0, "Created /a-0000000000\n", ""),
        (&["get", "/a-0000000000"], 0, "x\n", ""),
        (&["get", "/none"], 1, "", "Node does not exist: /none\n"),
        (&["get"], 2, "", "get: arguments are missing\nget [-s] [-w] [-b] [-x] path\n"),
        (
            &["gte", "/"],
            2,
            "",
            "Command not found: gte\n  next: did you mean get? `help` lists the commands\n",
        ),
        (&["delete", "/a-0000000000"], 0, "", ""),
        (&["ls", "/"], 0, "[zookeeper]\n", ""),
    ] {
        let output = shell(&server, arguments);
        let got = (output.status.code().unwrap(), text(&output.stdout), text(&output.stderr));
        assert_eq!(got, (code, out, err), "{arguments:?}");
    }
}

#[test]
fn json_is_one_value_also_for_errors() {
    let ensemble = Ensemble::standalone("shell-json", "");
    let server = ensemble.servers[0].address().to_string();
    let json =
        |arguments: &[&str]| -> Value { serde_json::from_slice(&shell(&server, arguments).stdout).unwrap() };
    assert_eq!(json(&["create", "/a", "x", "-o", "json"]), json!({ "schema": 1, "path": "/a" }));
    let got = json(&["get", "/a", "-o", "json"]);
    assert_eq!((&got["data"], &got["stat"]["version"]), (&json!("x"), &json!(0)));
    assert_eq!(json(&["-o", "json", "ls", "/"])["children"], json!(["a", "zookeeper"]));
    assert_eq!(json(&["ls", "-R", "/a", "--output", "json"])["paths"], json!(["/a"]));
    let error = &json(&["get", "/none", "-o", "json"])["error"];
    assert_eq!((&error["exit"], &error["what"]), (&json!(1), &json!("Node does not exist: /none")));
}

/// The words in backticks.
fn quoted(text: &str) -> BTreeSet<&str> {
    text.split('`').skip(1).step_by(2).collect()
}

/// All keys of a value, without those within `stat`.
fn keys(value: &Value, found: &mut BTreeSet<String>) {
    match value {
        Value::Object(fields) => {
            for (key, value) in fields {
                found.insert(key.clone());
                if key != "stat" {
                    keys(value, found);
                }
            }
        }
        Value::Array(items) => items.iter().for_each(|item| keys(item, found)),
        _ => {}
    }
}

/// Commands in the order in which they are run, each below its row of the documentation.
const DOCUMENTED: &[(&str, &[&str])] = &[
    ("create", &["create", "/a", "x"]),
    ("get", &["get", "/a"]),
    ("set", &["set", "-b", "/a", "/w=="]),
    ("get", &["get", "/a"]),
    ("ls", &["ls", "/"]),
    ("ls -R", &["ls", "-R", "/"]),
    ("getEphemerals", &["getEphemerals"]),
    ("setAcl", &["setAcl", "/a", "world:anyone:cdrwa"]),
    ("stat", &["stat", "/a"]),
    ("getAcl", &["getAcl", "/a"]),
    ("getAllChildrenNumber", &["getAllChildrenNumber", "/"]),
    ("du", &["du"]),
    ("config", &["config"]),
    ("setquota", &["setquota", "-b", "0", "/a"]),
    ("listquota", &["listquota", "/a"]),
    ("delquota", &["delquota", "/a"]),
    ("whoami", &["whoami"]),
    ("help", &["help"]),
    ("history", &["history"]),
    ("sync", &["sync", "/"]),
    ("version", &["version"]),
    ("addauth", &["addauth", "digest", "u:p"]),
    ("addWatch", &["addWatch", "/a"]),
    ("close", &["close"]),
    ("connect", &["connect"]),
    ("printwatches", &["printwatches", "off"]),
    ("delete", &["delete", "/a"]),
    ("create", &["create", "/a"]),
    ("deleteall", &["deleteall", "/a"]),
];

#[test]
fn json_has_the_keys_that_the_documentation_lists() {
    let ensemble = Ensemble::standalone("shell-keys", "");
    let server = ensemble.servers[0].address().to_string();
    let page = include_str!("../../../docs/reference/json.md");
    let (_, table) = page.split_once("## Shell commands\n").unwrap();
    let (table, after) = table.trim_start().split_once("\n\n").unwrap();
    let rows: Vec<(BTreeSet<&str>, BTreeSet<&str>)> = table
        .lines()
        .filter_map(|row| row.trim_matches('|').split_once('|'))
        .map(|(commands, keys)| (quoted(commands), quoted(keys)))
        .collect();
    let mut found = vec![BTreeSet::new(); rows.len()];
    let mut stats = BTreeSet::new();
    for (name, arguments) in DOCUMENTED {
        let row = rows.iter().position(|(commands, _)| commands.contains(name));
        let row = row.unwrap_or_else(|| panic!("{name} is not documented"));
        let output = shell(&server, &[arguments, &["-o", "json"][..]].concat());
        let value: Value = serde_json::from_slice(&output.stdout).unwrap();
        keys(&value, &mut found[row]);
        if let Some(stat) = value["stat"].as_object() {
            stats.extend(stat.keys().cloned());
        }
    }
    let failed = shell(&server, &["get", "/none", "-o", "json"]);
    keys(&serde_json::from_slice(&failed.stdout).unwrap(), found.last_mut().unwrap());
    for ((commands, documented), mut found) in rows.into_iter().zip(found) {
        found.remove("schema");
        assert!(found.iter().eq(documented.iter()), "{commands:?}: {found:?}, documented: {documented:?}");
    }
    let documented = quoted(after);
    assert!(documented.iter().filter(|key| **key != "stat").eq(stats.iter()), "{stats:?}, {documented:?}");
    let listed = shell(&server, &["help"]);
    for name in text(&listed.stdout).lines().filter_map(|line| line.split_whitespace().next()) {
        let has_answer = !["quit", "redo"].contains(&name);
        assert!(!has_answer || table.contains(&format!("`{name}`")), "{name} is not documented");
    }
}

#[test]
fn the_root_of_a_server_list_is_in_front_of_every_path() {
    let ensemble = Ensemble::standalone("shell-root", "");
    let server = ensemble.servers[0].address().to_string();
    for path in ["/app", "/app/a", "/apple"] {
        assert!(shell(&server, &["create", path, path]).status.success());
    }
    let below = format!("{server}/app");
    let lines =
        "ls -R /\nget -w /a\nset /a new\ncreate -e /e 1\ngetEphemerals\nsetquota -n 9 /a\nlistquota /a\n";
    let file = std::env::temp_dir().join(format!("zkctl-shell-root-{}", std::process::id()));
    fs::write(&file, lines).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_zkctl"))
        .args(["shell", "--server", &below])
        .stdin(fs::File::open(&file).unwrap())
        .output()
        .unwrap();
    fs::remove_file(&file).unwrap();
    let out = text(&output.stdout);
    assert!(out.starts_with("/\n/a\n/app/a\n\nWATCHER::\n"), "{out}");
    assert!(out.contains("type:NodeDataChanged path:/a zxid: "), "{out}");
    assert!(out.contains("Created /e\n[/e]\nOutput quota for /a count=9,"), "{out}");
    assert_eq!(text(&shell(&server, &["ls", "/zookeeper/quota/app"]).stdout), "[a]\n");
}

#[test]
fn a_command_for_a_subtree_names_the_znode_that_refused_and_what_it_has_changed() {
    let ensemble = Ensemble::standalone("shell-subtree", "");
    let server = ensemble.servers[0].address().to_string();
    let run = |line: &str| shell(&server, &Vec::from_iter(line.split(' ')));
    for line in ["create /a", "create /a/b", "create /a/b/c", "create /a/d", "create /a/d/e"] {
        assert!(run(line).status.success());
    }
    let refused = |line: &str, wanted: &[&str]| {
        let output = run(line);
        let said = text(&output.stderr);
        assert!(output.status.code() == Some(1) && wanted.iter().all(|part| said.contains(part)), "{said}");
    };
    assert!(run("setAcl /a/b world:anyone:r").status.success());
    refused("setAcl -R /a world:anyone:cdrwa", &["permission : /a/b\n", "changed the ACL of 1 znode\n"]);
    refused("deleteall /a -b 1", &["permission : /a\n", "deleted 1 znode\n", "each znode of the subtree"]);
    assert!(run("setAcl /a/d world:anyone:a").status.success());
    for line in ["ls -R /a", "deleteall /a", "setAcl -R /a world:anyone:cdrwa"] {
        refused(line, &["permission : /a/d\n", "`getAcl /a/d` shows"]);
    }
}

/// Relays one connection, and closes it in place of the answer to its second write.
fn lose_the_second_writes_answer(listener: TcpListener, server: SocketAddr) {
    let (mut client, mut server) = (listener.accept().unwrap().0, TcpStream::connect(server).unwrap());
    let frame = |from: &mut TcpStream| {
        let mut len = [0; 4];
        from.read_exact(&mut len).unwrap();
        let mut body = vec![0; u32::from_be_bytes(len) as usize];
        from.read_exact(&mut body).unwrap();
        [&len[..], &body].concat()
    };
    let mut writes = 0;
    loop {
        let request = frame(&mut client);
        server.write_all(&request).unwrap();
        let answer = frame(&mut server);
        let op = OpCode::from_wire(i32::from_be_bytes(request[8..12].try_into().unwrap()));
        writes += usize::from(matches!(op, Some(OpCode::Multi | OpCode::SetAcl)));
        if writes == 2 {
            return;
        }
        client.write_all(&answer).unwrap();
    }
}

#[test]
fn a_command_for_a_subtree_says_that_an_unanswered_request_may_have_changed_more() {
    let ensemble = Ensemble::standalone("shell-subtree-lost", "");
    let server = ensemble.servers[0].address();
    let run = |at: SocketAddr, line: &str| shell(&at.to_string(), &Vec::from_iter(line.split(' ')));
    for line in ["create /a", "create /a/b", "create /a/c"] {
        assert!(run(server, line).status.success());
    }
    for line in ["setAcl -R /a world:anyone:cdra", "deleteall /a -b 1"] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let relay = listener.local_addr().unwrap();
        std::thread::spawn(move || lose_the_second_writes_answer(listener, server));
        let output = run(relay, line);
        let said = text(&output.stderr);
        assert!(output.status.code() == Some(4) && said.contains(" 1 znode, and possibly more"), "{said}");
    }
    assert_eq!(text(&run(server, "ls /a").stdout), "[]\n");
}

#[test]
fn a_server_that_cannot_be_reached_is_named() {
    let port = harness::ports::free_port();
    let output = shell(&format!("127.0.0.1:{port}"), &["ls", "/"]);
    let wanted = format!(
        "no server could be reached within 10 s (127.0.0.1:{port}: no server listens there)\n  state: no request was \
         sent to any server\n"
    );
    assert_eq!((output.status.code(), text(&output.stderr)), (Some(4), wanted.as_str()));
}

/// The script finds its node's server by the zoo.cfg beside it.
#[test]
fn zk_cli_sh_asks_its_own_node() {
    let ensemble = Ensemble::standalone("shell-script", "");
    let node = ensemble.servers[0].data().parent().unwrap().to_owned();
    for directory in ["bin", "conf"] {
        fs::create_dir(node.join(directory)).unwrap();
    }
    symlink(node.join("zoo.cfg"), node.join("conf/zoo.cfg")).unwrap();
    symlink(env!("CARGO_BIN_EXE_zkctl"), node.join("bin/zkctl")).unwrap();
    let run = |program: &str, arguments: &[&str]| {
        Command::new(program).args(arguments).current_dir("/").stdin(Stdio::null()).output().unwrap()
    };
    let bin = node.join("bin").display().to_string();
    assert!(run(&format!("{bin}/zkctl"), &["host", "scripts", &bin]).status.success());
    let script = format!("{bin}/zkCli.sh");
    let created = run(&script, &["create", "/from-the-script", "x y"]);
    assert_eq!(text(&created.stderr), "Created /from-the-script\n");
    let got = run(&script, &["get", "/from-the-script"]);
    assert_eq!(text(&got.stdout).lines().last(), Some("x y"));
    let refused = run(&script, &["-client-configuration", "f", "ls", "/"]);
    assert_eq!(refused.status.code(), Some(2));
    assert!(text(&refused.stderr).starts_with("Error: f: No such file"), "{}", text(&refused.stderr));
}
