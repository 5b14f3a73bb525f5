//! The command line as people and programs meet it: help, errors, exit codes, rendered files, lint.

use harness::paths::shipped;
use harness::project::Project;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

fn code(output: &Output) -> i32 {
    output.status.code().unwrap()
}

fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

#[test]
fn an_unoptimized_build_is_named_before_servers_get_it() {
    let project = Project::empty("unoptimized").with_local_inventory();
    let binary = env!("CARGO_BIN_EXE_zkctl");
    for line in [&["--version"][..], &["deploy"], &["deploy", "--binary", binary], &["upgrade", "--dry-run"]]
    {
        let output = project.run_args(line);
        let said = stdout(&output) + &String::from_utf8_lossy(&output.stderr);
        let expected = usize::from(cfg!(debug_assertions));
        assert_eq!(said.matches("unoptimized build").count(), expected, "{line:?}: {said}");
    }
}

#[test]
fn versions_and_help() {
    let project = Project::empty("help");
    let output = project.run_args(&["--version"]);
    assert_eq!(code(&output), 0);
    let text = stdout(&output);
    assert!(text.starts_with(&format!("zkctl {}\n", env!("CARGO_PKG_VERSION"))), "{text}");
    assert!(text.contains("ZooKeeper 3.9 and 3.10: client protocol 0, quorum protocol 0x10000"), "{text}");
    assert_eq!(project.expect("-V", 0), format!("zkctl {}\n", env!("CARGO_PKG_VERSION")));
    let commit = text.lines().find_map(|line| line.strip_prefix("commit ")).unwrap();
    if harness::paths::root().join(".git").exists() {
        assert!(commit.len() >= 7 && commit.bytes().all(|byte| byte.is_ascii_hexdigit()), "{text}");
    }
    for arguments in [&["--help"][..], &["help", "deploy"], &["status", "--help"], &["shell", "-h"]] {
        let output = project.run_args(arguments);
        assert_eq!(code(&output), 0, "{arguments:?}");
        assert!(stdout(&output).contains("Examples\n"), "{arguments:?}");
        assert!(stdout(&output).lines().all(|l| l.chars().count() <= 80), "{arguments:?}");
    }
    let output = project.run_args(&["statsu"]);
    assert_eq!(code(&output), 2);
    assert!(stderr(&output).contains("'status'"), "{}", stderr(&output));
    assert_eq!(code(&project.run_args(&[])), 2);
}

#[test]
fn completions_and_man_pages_are_made_of_the_command_line() {
    let project = Project::empty("generated");
    for shell in ["bash", "zsh", "fish"] {
        let output = project.run_args(&["completions", shell]);
        assert!(code(&output) == 0 && stdout(&output).contains("ZKCTL_COMPLETE"), "{shell}");
    }
    assert_eq!(code(&project.run_args(&["man", "pages"])), 0);
    let page = fs::read_to_string(project.path.join("pages/zkctl-deploy.1")).unwrap();
    assert!(page.contains("inventory"), "{page}");
}

/// Asks bash itself, with the script that it would load.
#[test]
fn bash_completes_verbs_nodes_and_inventories() {
    let project = Project::empty("complete");
    project.write("inventories/prod.yaml", &shipped("prod.yaml"));
    project.write("notes.txt", "");
    let program = Path::new(env!("CARGO_BIN_EXE_zkctl")).parent().unwrap();
    let script = r#"
        PATH=$1:$PATH; shift
        . <(zkctl completions bash)
        COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); COMP_TYPE=9
        _clap_complete_zkctl zkctl "${@: -1}" "${@: -2:1}"
        printf '%s\n' "${COMPREPLY[@]}""#;
    let completed = |line: &str| {
        let output = Command::new("bash")
            .args(["-c", script, "bash"])
            .arg(program)
            .args(line.split(' '))
            .current_dir(&project.path)
            .output()
            .unwrap();
        stdout(&output).split_whitespace().map(str::to_owned).collect::<Vec<_>>().join(" ")
    };
    for (line, expected) in [
        ("zkctl resta", "restart"),
        ("zkctl restart z", "zk1 zk2 zk3"),
        ("zkctl stop zk1,zk", "zk1,zk1 zk1,zk2 zk1,zk3"),
        ("zkctl add-observer zk3", "zk3"),
        ("zkctl deploy inventories/", "inventories/prod.yaml"),
        ("zkctl status -i inventories/prod.yaml zk", "zk1 zk2 zk3"),
        ("zkctl words mn", "mntr"),
        ("zkctl deploy no", ""),
    ] {
        assert_eq!(completed(line), expected, "{line}");
    }
}

#[test]
fn which_inventory() {
    let project = Project::empty("which");
    let output = project.run_args(&["status"]);
    assert_eq!(code(&output), 2);
    assert!(stderr(&output).contains("no inventory: name one with -i FILE"), "{}", stderr(&output));
    project.write("inventories/a.yaml", "cluster: a\n");
    let output = project.run_args(&["render"]);
    assert_eq!(code(&output), 3);
    let text = stderr(&output);
    assert!(text.contains("inventory: inventories/a.yaml (the only one in inventories/)"), "{text}");
    assert!(text.contains("there are no nodes"), "{text}");
    project.write("inventories/b.yaml", "cluster: b\n");
    let output = project.run_args(&["render"]);
    assert_eq!(code(&output), 2);
    assert!(stderr(&output).contains("inventories/a.yaml, inventories/b.yaml"), "{}", stderr(&output));
    let output = project.run_args(&["render", "inventories/a.yaml", "-i", "inventories/b.yaml"]);
    assert!(stderr(&output).contains("two inventories are named"), "{}", stderr(&output));
}

#[test]
fn a_new_inventory_is_written_once_and_can_be_deployed() {
    let project = Project::empty("init");
    let output = project.run_args(&["init", "prod"]);
    assert_eq!(code(&output), 2);
    assert!(stderr(&output).contains("Give --hosts HOST,HOST,HOST, or --local"), "{}", stderr(&output));
    let made = ["init", "prod", "--hosts", "zk1.example,zk2.example,zk3.example", "--user", "ops", "--sudo"];
    let output = project.run_args(&made);
    assert_eq!(code(&output), 0, "{}", stderr(&output));
    assert!(stdout(&output).contains("zkctl deploy inventories/prod.yaml"), "{}", stdout(&output));
    let output = project.run_args(&["render"]);
    assert!(stdout(&output).contains("server.3=zk3.example:2182:2183"), "{}", stderr(&output));
    let before = fs::read_to_string(project.path.join("inventories/prod.yaml")).unwrap();
    let output = project.run_args(&["init", "prod", "--local"]);
    assert_eq!(code(&output), 1);
    assert!(stderr(&output).contains("the file already exists"), "{}", stderr(&output));
    assert_eq!(fs::read_to_string(project.path.join("inventories/prod.yaml")).unwrap(), before);
    let output = project.run_args(&["init", "twice", "--hosts", "a,a"]);
    assert_eq!(code(&output), 3);
    assert!(!project.path.join("inventories/twice.yaml").exists());
}

#[test]
fn init_with_safe_enables_tls_and_names_a_service_user_where_there_is_root() {
    let project = Project::empty("init-safe");
    let read =
        |name: &str| fs::read_to_string(project.path.join("inventories").join(name)).unwrap_or_default();
    for (name, flags, user, has_tls) in [
        ("plain", "--hosts a --user root", None, false),
        ("root", "--hosts root@a,b --user root --safe", Some("zookeeper"), true),
        ("sudo", "--hosts a --user ops --sudo --safe", Some("zookeeper"), true),
        ("user", "--hosts a,ops@b --user root --safe", None, true),
        ("named", "--hosts a --service-user zk", Some("zk"), false),
        ("local", "--local --safe", None, true),
    ] {
        project.expect(&format!("init {name} {flags}"), 0);
        let file = project.path.join(format!("inventories/{name}.yaml"));
        let node = zkctl_ops::inventory::load(&file).unwrap().ensemble.nodes.remove(0);
        let named = node.service.user.as_deref().filter(|_| !node.service.has_default_user);
        assert_eq!(named, user, "{name}");
        assert_eq!(read(&format!("{name}.yaml")).contains("create_user: true"), user.is_some(), "{name}");
        assert_eq!(node.config.contains_key("sslQuorum"), has_tls, "{name}");
    }
}

#[test]
fn init_local_writes_what_the_shipped_inventory_says() {
    let (project, checkout) = (Project::empty("init-local"), Project::empty("init-shipped"));
    checkout.write("inventories/local.yaml", &shipped("local.yaml"));
    assert!(project.expect("init --local", 0).contains("next: zkctl deploy inventories/local.yaml"));
    let rendered =
        |project: &Project| project.expect("render", 0).replace(project.path.to_str().unwrap(), "");
    let lines = |text: String| {
        let keys = ["server.", "clientPort", "dataDir", "==>"];
        text.lines()
            .filter(|line| keys.iter().any(|key| line.starts_with(key)))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    assert!(rendered(&project).contains("server.3=127.0.0.1:2382:2383"));
    assert_eq!(lines(rendered(&project)), lines(rendered(&checkout)));
    assert!(project.expect("init --local", 1).contains("the file already exists"));
    assert!(project.expect("init --local -i -", 2).contains("-i FILE"));
    assert!(
        project.expect("init --local -i /dev/null/x", 1).contains("cannot create the directory /dev/null")
    );
    assert!(project.expect("init --local -i a$b.yaml", 0).contains("next: zkctl deploy 'a$b.yaml',"));
    // The data stays in the project wherever the file is.
    project.expect("init try --local -i try.yaml", 0);
    let data = format!("dataDir={}/.zkctl/try/zk1/data", project.path.display());
    assert!(project.expect("render try.yaml", 0).contains(&data));
}

#[test]
fn a_wrong_inventory_is_shown_with_every_problem() {
    let project = Project::empty("wrong");
    project.write("inv.yaml", "cluster: c\nnods: []\nnodes:\n  - { name: zk1, id: 1, hots: h }\n");
    let output = project.run_args(&["deploy", "inv.yaml", "--yes"]);
    assert_eq!(code(&output), 3);
    let text = stderr(&output);
    for part in [
        "inv.yaml:2:1: unknown key `nods`",
        " 2 | nods: []",
        "   | ^^^^",
        "   = did you mean `nodes`?",
        "inv.yaml:4:5: this node has no host",
        "inv.yaml:4:25: unknown key `hots`",
        "   = did you mean `host`?",
    ] {
        assert!(text.contains(part), "{part} in\n{text}");
    }
    let output = project.run_args(&["-o", "json", "status", "-i", "inv.yaml"]);
    assert_eq!(code(&output), 3);
    let json: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((json["schema"].as_i64(), json["error"]["exit"].as_i64()), (Some(1), Some(3)));
}

#[test]
fn rendered_files_are_written_and_pass_lint() {
    let project = Project::empty("render");
    project.write("inventories/prod.yaml", &shipped("prod.yaml"));
    let output = project.run_args(&["render", "--to", "files"]);
    assert_eq!(code(&output), 0, "{}", stderr(&output));
    let written = stdout(&output);
    let names: Vec<&str> = written.lines().collect();
    assert_eq!(names.len(), 9);
    assert_eq!(names[..2], ["files/zk1/zoo.cfg", "files/zk1/myid"]);
    assert_eq!(fs::read_to_string(project.path.join("files/zk3/myid")).unwrap(), "3\n");
    let output = project.run_args(&["lint", "files/zk1/zoo.cfg", "files/zk2/zoo.cfg", "files/zk3/zoo.cfg"]);
    assert_eq!((code(&output), stdout(&output).as_str()), (0, "3 files: 0 errors, 0 warnings\n"));
    let shown = stdout(&project.run_args(&["render"]));
    assert!(shown.contains("==> zk2/zoo.cfg <==") && shown.contains("server.2=192.168.10.127:2182:2183"));
}

#[test]
fn render_names_the_nodes_that_prometheus_would_not_scrape() {
    let project = Project::empty("render-monitoring");
    let nodes = "[{name: a, id: 1, host: h, metrics_port: 7001}, {name: b, id: 2, host: i}]";
    project.write("inventories/c.yaml", &format!("cluster: c\nnodes: {nodes}\n"));
    let said = project.expect("render --monitoring --to files", 0);
    assert!(said.contains("b is not monitored") && !said.contains("a is not monitored"), "{said}");
}

#[test]
fn lint_finds_what_a_file_and_what_an_ensemble_has_wrong() {
    let project = Project::empty("lint");
    let base = "tickTime=2000\ninitLimit=10\nsyncLimit=5\nclientPort=2181\n";
    project.write(
        "1.cfg",
        &format!("{base}dataDir=/d/1\nserver.1=a:2182:2183\nserver.2=b:2182:2183\nserver.3=c:2182:2183\n"),
    );
    project.write(
        "2.cfg",
        &format!("{base}dataDir=/d/2\nserver.1=a:2182:2183\nserver.2=b:2182:2183\nserver.n:c:2182:2183\n"),
    );
    project.write(
        "3.cfg",
        &format!("{base}dataDir=/d/3\nserver.1=a:2182:2183\nserver.2=b:2282:2183\nserver.3=c:2182:2183\n"),
    );
    let output = project.run_args(&["lint", "1.cfg"]);
    assert_eq!((code(&output), stdout(&output).as_str()), (0, "1 file: 0 errors, 0 warnings\n"));
    let output = project.run_args(&["lint", "1.cfg", "2.cfg", "3.cfg"]);
    assert_eq!(code(&output), 3);
    let text = stdout(&output);
    assert!(text.contains("error: 2.cfg:8: server.n: `n` is not a server id"), "{text}");
    assert!(
        text.contains("error: 3.cfg: server.2: is `b:2282:2183:participant` here, but `b:2182"),
        "{text}"
    );
    assert_eq!(code(&project.run_args(&["lint", "missing.cfg"])), 2);

    // Inventories are no zoo.cfg files.
    project.write("prod.yaml", &shipped("prod.yaml").replace("syncLimit: 5", "syncLimit: 5\n  snapcount: 7"));
    let output = project.run_args(&["lint", "prod.yaml"]);
    assert_eq!(code(&output), 0);
    assert!(stdout(&output).contains("warning: config: snapcount"), "{}", stdout(&output));
    project.write("prod.yaml", &shipped("prod.yaml").replace("id: 2", "id: 1"));
    let output = project.run_args(&["lint", "prod.yaml", "1.cfg"]);
    let text = stdout(&output);
    assert!(code(&output) == 3 && text.contains("error: prod.yaml:") && text.contains("2 files: "), "{text}");
}

#[test]
fn a_plan_changes_nothing_and_nothing_prompts_without_a_terminal() {
    let project = Project::empty("plan");
    let text = "cluster: t\nconnection: local\nservice: { manager: process }\npaths: { base: ../run }\nnodes:\n\
        - { name: zk1, id: 1, client_port: 41181, quorum_port: 41182, election_port: 41183 }\n";
    project.write("inventories/t.yaml", text);
    let output = project.run_args(&["deploy", "--dry-run", "--exit-code"]);
    assert_eq!(code(&output), 7, "{}", stderr(&output));
    let plan = stdout(&output);
    assert!(plan.contains("zk1: start (not deployed yet)"), "{plan}");
    assert!(plan.contains("steps:\n  1. copy zkctl to zk1\n  2. start zk1\n"), "{plan}");
    let output = project.run_args(&["deploy", "--dry-run", "-o", "json"]);
    let json: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(json["plan"]["steps"][1]["action"], "start");
    assert_eq!(json["done"], false);
    assert!(stderr(&output).ends_with("dry run: nothing was changed\n"), "{}", stderr(&output));
    let output = project.run_args(&["deploy", "-o", "json"]);
    assert_eq!(code(&output), 9);
    assert!(stderr(&output).contains("steps:\n  1. copy"), "{}", stderr(&output));
    let output = project.run_args(&["deploy"]);
    assert_eq!(code(&output), 9);
    assert!(stderr(&output).contains("pass --yes"), "{}", stderr(&output));
    assert!(!project.path.join("run").exists());
    assert!(!stderr(&output).contains('\x1b'));
}

#[test]
fn a_refused_plan_is_shown_and_in_json() {
    let project = Project::empty("refused");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let text = format!(
        "cluster: t\nconnection: local\nservice: {{ manager: process }}\npaths: {{ base: ../run }}\nnodes:\n\
         - {{ name: zk1, id: 1, client_port: {port}, quorum_port: 41185, election_port: 41186 }}\n"
    );
    project.write("inventories/t.yaml", &text);
    let output = project.run_args(&["deploy", "--dry-run"]);
    assert_eq!(code(&output), 8, "{}", stderr(&output));
    assert!(stdout(&output).contains("zk1: start (not deployed yet)"), "{}", stdout(&output));
    assert!(stderr(&output).contains(&format!("port {port}")), "{}", stderr(&output));
    for verb in ["deploy", "start"] {
        let output = project.run_args(&[verb, "--dry-run", "-o", "json"]);
        let json: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!((code(&output), json["error"]["exit"].as_i64()), (8, Some(8)), "{json}");
        assert_eq!(json["plan"]["refusals"][0]["exit"], 8, "{json}");
    }
}

#[test]
fn render_and_lint_keep_the_form_that_was_asked_for() {
    let project = Project::empty("forms");
    project.write("inventories/prod.yaml", &shipped("prod.yaml"));
    let of = |arguments: &[&str]| -> serde_json::Value {
        serde_json::from_slice(&project.run_args(arguments).stdout).unwrap()
    };
    let json = of(&["render", "-o", "json"]);
    assert_eq!(json["files"].as_array().unwrap().len(), 9);
    assert!(json["files"][0]["content"].as_str().unwrap().contains("server.1="), "{json}");
    project.write("zoo.cfg", "tickTime=0\n");
    let json = of(&["lint", "zoo.cfg", "-o", "json"]);
    assert!(!json["errors"].as_array().unwrap().is_empty() && json["schema"] == 1, "{json}");
}

#[test]
fn unknown_nodes_come_with_a_suggestion() {
    let project = Project::empty("nodes");
    project.write("inventories/prod.yaml", &shipped("prod.yaml"));
    for arguments in [&["stop", "kz2", "--yes"][..], &["promote", "kz2"], &["add-observer", "kz2"]] {
        let output = project.run_args(arguments);
        assert_eq!(code(&output), 2, "{arguments:?}");
        assert!(stderr(&output).contains("did you mean zk2?"), "{}", stderr(&output));
    }
    // Another number is no slip: it is a node that is not there yet.
    let said = stderr(&project.run_args(&["add-observer", "zk4"]));
    assert!(said.contains("nodes: zk1, zk2, zk3; to add it: zkctl add-observer zk4 --host HOST"), "{said}");
    assert!(!said.contains("did you mean"), "{said}");
    let said = stderr(&project.run_args(&["promote", "zk4"]));
    assert!(said.contains("nodes: zk1, zk2, zk3; to add it: zkctl add zk4 --host HOST"), "{said}");
}

#[test]
fn the_shell_asks_the_inventory_s_nodes_unless_others_are_named() {
    let project = Project::empty("shell");
    let output = project.run_args(&["shell", "ls", "/"]);
    assert_eq!(code(&output), 2);
    assert!(stderr(&output).contains("name the servers with --server HOST:PORT"), "{}", stderr(&output));
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    drop(taken);
    let text = format!(
        "cluster: t\nconnection: local\nnodes:\n  - {{ name: zk1, id: 1, client_port: {port}, quorum_port: 41185, \
         election_port: 41186 }}\n"
    );
    project.write("inventories/t.yaml", &text);
    let output = project.run_args(&["shell", "ls", "/"]);
    assert_eq!(code(&output), 4, "{}", stderr(&output));
    assert!(
        stderr(&output).contains(&format!("127.0.0.1:{port}: no server listens there")),
        "{}",
        stderr(&output)
    );
    // What asks no server needs no inventory.
    let nowhere = Project::empty("shell-nowhere");
    let output = nowhere.run_args(&["shell", "help", "create"]);
    assert!(
        stdout(&output).starts_with("create [-s] [-e] [-c] [-t ttl] path [data] [acl]\n"),
        "{}",
        stdout(&output)
    );
    let output = nowhere.run_args(&["shell", "--server", "a:b", "ls", "/"]);
    assert_eq!(code(&output), 2);
    assert!(stderr(&output).contains("`a:b`: `b` is not a port number"), "{}", stderr(&output));
}

#[test]
fn serve_says_what_is_missing() {
    let project = Project::empty("serve");
    let output = project.run_args(&["serve", "none.cfg"]);
    assert_ne!(code(&output), 0);
    assert!(stderr(&output).contains("none.cfg"), "{}", stderr(&output));
    let output = project.run_args(&["serve", "-D", "novalue"]);
    assert_eq!(code(&output), 2);
}

/// A user who may not read what a server says of itself was told that it is stopped.
#[test]
fn a_server_of_which_nothing_can_be_read_is_not_called_stopped() {
    let project = Project::empty("unknown");
    project.write("inventories/local.yaml", &shipped("local.yaml"));
    // A file where the directory belongs keeps root out too.
    project.write(".zkctl/local/zk1/run", "");
    let text = stdout(&project.run_args(&["status"]));
    let row = text.lines().find(|line| line.starts_with("zk1 ")).unwrap();
    assert!(!row.contains("stopped") && !row.contains("not deployed"), "{text}");
    assert!(text.contains("zk1: cannot tell whether a server runs: reading "), "{text}");
}

/// The files were written by Apache ZooKeeper.
#[test]
fn snapshots_and_logs_are_shown_compared_and_checked() {
    let golden = |name: &str| format!("{}/tests/fixtures/golden/{name}", env!("CARGO_MANIFEST_DIR"));
    let (old, new, log) =
        (golden("snapshot.100000035"), golden("snapshot.200000008"), golden("log.100000001"));
    let project = Project::empty("files");
    let said = |arguments: &[&str], expected: i32| {
        let output = project.run_args(arguments);
        assert_eq!(code(&output), expected, "{}", stderr(&output));
        stdout(&output)
    };
    let summary = said(&["snapshot", "summary", &new], 0);
    assert!(summary.starts_with("23 znodes and 2 sessions at zxid 0x200000008\n"), "{summary}");
    assert!(summary.contains("\n         4         1068  /a\n"), "{summary}");
    let deeper = said(&["snapshot", "summary", &new, "/a", "-n", "0"], 0);
    assert_eq!(deeper.lines().nth(2), Some("         4         1068  /a"));
    let dump = said(&["snapshot", "dump", &new, "/zookeeper/quota/mine", "--data"], 0);
    let stat = "czxid 0x10000000f mzxid 0x10000000f version 0 cversion 0 aversion 0 1 bytes";
    assert_eq!(dump, format!("/zookeeper/quota/mine {stat} \"q\"\n"));
    assert_eq!(said(&["snapshot", "diff", &new, &new], 0), "");
    let diff = said(&["snapshot", "diff", &old, &new], 1);
    assert!(diff.starts_with("~ / (stat)\n+ /container\n+ /container/c\n"), "{diff}");
    assert_eq!(
        said(&["txnlog", "verify", &log], 0),
        format!("{log}: valid; 53 txns, 0x100000001 to 0x100000035\n")
    );
    let txns = said(&["txnlog", "dump", &log], 0);
    assert_eq!(txns.lines().count(), 53);
    assert!(
        txns.contains(" 0x10000000c session 0x100003e5e060000 cxid 10 create /e ephemeral 3 bytes\n"),
        "{txns}"
    );
    assert!(
        txns.contains(" cxid 33 multi [create /m2 1 bytes; error BADVERSION; error RUNTIMEINCONSISTENCY]\n"),
        "{txns}"
    );
    for (arguments, why) in [
        (["snapshot", "summary", log.as_str()].as_slice(), "not a complete snapshot"),
        (&["snapshot", "dump", &new, "/no"], "has no znode /no"),
        (&["txnlog", "verify", &new], "is not a log file"),
        (&["txnlog", "repair", &log], "is intact: there is nothing to repair; nothing was changed"),
    ] {
        let refused = project.run_args(arguments);
        assert!(code(&refused) == 1 && stderr(&refused).contains(why), "{}", stderr(&refused));
    }
}

/// `-o json` was ignored.
#[test]
fn snapshots_are_shown_as_json_and_logs_refuse_it() {
    let golden = |name: &str| format!("{}/tests/fixtures/golden/{name}", env!("CARGO_MANIFEST_DIR"));
    let (old, new) = (golden("snapshot.100000035"), golden("snapshot.200000008"));
    let project = Project::empty("files-json");
    let said = |arguments: &[&str]| -> serde_json::Value {
        serde_json::from_slice(&project.run_args(arguments).stdout).unwrap()
    };
    let summary = said(&["snapshot", "summary", &new, "/a", "-n", "0", "-o", "json"]);
    assert_eq!((summary["znodes"].as_u64(), summary["zxid"].as_str()), (Some(23), Some("0x200000008")));
    assert_eq!(
        (summary["paths"][0]["path"].as_str(), summary["paths"][0]["bytes"].as_u64()),
        (Some("/a"), Some(1068))
    );
    let znode = said(&["snapshot", "dump", &new, "/zookeeper/quota/mine", "--data", "-o", "json"]);
    assert_eq!(
        (znode["czxid"].as_u64(), znode["data"].as_str()),
        (Some(0x1_0000_000f), Some("q")),
        "{znode}"
    );
    let diff = said(&["snapshot", "diff", &old, &new, "-o", "json"]);
    assert_eq!(
        (diff["paths"][0]["path"].as_str(), diff["paths"][0]["differs"].as_str()),
        (Some("/"), Some("stat"))
    );
    let refused = project.run_args(&["txnlog", "verify", &golden("log.100000001"), "-o", "json"]);
    assert!(code(&refused) == 2 && stderr(&refused).contains("prints text only"), "{}", stderr(&refused));
}
