//! The commands that new users type first, and the library's example programs.

use harness::client::Client;
use harness::engine::Engine;
use harness::project::Project;
use harness::wait::block_on;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::{fs, thread};
use zkctl::client::{self, ClientError, CreateMode, ErrorCode, NewZnode, Op, OpResult};

#[expect(dead_code, reason = "the test takes the place of `main`")]
#[path = "../../../docs/examples"]
mod examples {
    pub(super) mod lock;
    pub(super) mod snapshot;
    pub(super) mod watch;
}

#[test]
fn znodes_are_read_and_changed_from_scripts() {
    super::znode_scenarios::run_all(Engine::Zkctl);
}

#[test]
fn suggestions_go_by_meaning_and_spelling_never_leads_to_a_removal() {
    let project = Project::empty("tips");
    for (word, tip) in [
        ("demote", "'zkctl add-observer'"),
        ("du", "'zkctl data du'"),
        ("export", "'zkctl data export'"),
        ("mntr", "'zkctl words mntr'"),
        ("version", "'zkctl --version'"),
        ("doctor", "'zkctl check'"),
        ("acl", "'zkctl shell getAcl PATH'"),
        ("stauts", "'status'"),
        ("data exprot", "'export'"),
    ] {
        assert!(project.expect(word, 2).contains(tip), "{word}");
    }
    assert!(!project.expect("edit", 2).contains("tip"));
    for word in ["rename", "remote", "destory", "select", "merge", "tls invoke", "xyzzy"] {
        let said = project.expect(word, 2);
        assert!(
            !["'remove'", "'destroy'", "'delete'", "'purge'", "'revoke'", "''"]
                .iter()
                .any(|tip| said.contains(tip)),
            "{said}"
        );
    }
}

#[test]
fn the_options_of_other_tools_are_answered_with_ours() {
    let project = Project::empty("option-tips");
    for (line, tip) in [
        ("status --json", "'--output json'"),
        ("data du --format=json", "'--output json'"),
        ("logs --tail 5", "'--lines'"),
        ("ls -l /", "'zkctl data du PATH'"),
        ("get -s /a", "'-o json'"),
        ("create -e /a", "'zkctl shell'"),
        ("create -s /a", "'--sequential'"),
        ("set /a b -v 3", "'--if-version'"),
        ("get -server zk1:2181 /a", "is '--server'"),
        ("top -server zk1:2181", "is '--server'"),
        ("-server zk1:2181 ls /", "'--server' after the command"),
        ("--server zk1:2181 ls /", "'--server' after the command"),
    ] {
        let said = project.expect(line, 2);
        assert!(said.contains(tip) && said.matches("tip:").count() == 1, "{line}: {said}");
    }
    for line in ["status --xyzzy", "restart --json-x", "txnlog dump --json", "deploy -server"] {
        assert!(!project.expect(line, 2).contains("tip:"), "{line}");
    }
    assert!(project.expect("set /a -x", 2).contains("use '-- -x'"));
}

#[test]
fn short_help_fits_a_screen_and_the_first_example_works_in_the_checkout() {
    let project = Project::new("short-help");
    let overview = project.run_args(&[]);
    let text = String::from_utf8(overview.stderr).unwrap();
    assert_eq!((overview.status.code(), overview.stdout.len()), (Some(2), 0));
    assert!(text.lines().count() < 24 && text.lines().all(|line| line.len() <= 80), "{text}");
    assert_eq!(text.lines().filter(|line| line.starts_with("  ")).count(), 12, "{text}");

    for (command, own) in [("create", "--parents"), ("data du", "--rate"), ("recover", "--rate")] {
        let (short, long) =
            (project.expect(&format!("{command} -h"), 0), project.expect(&format!("{command} --help"), 0));
        let (options, rest) = short.split_once("\nConnection options: ").unwrap();
        assert!(
            options.contains(own) && !options.contains("--keytab") && !rest.contains("--keytab"),
            "{short}"
        );
        assert!(long.contains("--keytab <FILE>") && !long.contains("Connection options"), "{long}");
    }

    project.write("inventories/prod.yaml", &harness::paths::shipped("prod.yaml"));
    let help = project.expect("--help", 0);
    let mut examples = help.lines().filter_map(|line| line.strip_prefix("  zkctl "));
    let (first, second) = (examples.next().unwrap(), examples.next().unwrap());
    assert!(project.expect(first, 0).contains(&format!("next: zkctl {second}")));
}

#[test]
fn inventories_and_directories_are_understood_as_users_name_them() {
    let project = Project::new("names");
    let rendered = project.expect("render -i local", 0);
    assert!(rendered.contains("zoo.cfg") && !rendered.contains("[Service]"), "{rendered}");
    project.write("local", "nodes: 5");
    project.expect("render -i local", 3);
    fs::copy(project.path.join("inventories/local.yaml"), project.path.join("inv.YAML")).unwrap();
    project.expect("lint inv.YAML", 0);
    project.write("zoo.cfg", "tickTime=2000\nclientPort=2181\ndataDir=/var/lib/zookeeper/version-2/\n");
    assert!(project.expect("lint zoo.cfg", 0).contains("version-2/version-2"));
}

#[test]
fn the_examples_run_against_a_throwaway_server() {
    let project = Project::empty("examples");
    let mut command = project.command("serve --dev --port 0 -DsnapCount=10");
    let mut server = command.env("TMPDIR", &project.path).stdout(Stdio::piped()).spawn().unwrap();
    let address = &BufReader::new(server.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let mut writer = Client::of(address.parse().unwrap());
    writer.create("/large", &[0; 999]);
    writer.create("/config", b"one");

    let (output, input) = std::io::pipe().unwrap();
    let watched = address.clone();
    thread::spawn(move || block_on(examples::watch::watch(&watched, "/config", input)).unwrap());
    let mut lines = BufReader::new(output).lines().map(Result::unwrap);
    assert_eq!(lines.next().unwrap(), "one");
    writer.set("/config", b"two");
    assert_eq!(lines.next().unwrap(), "two");
    project.expect(&format!("delete /config --server {address}"), 0);
    assert_eq!(Vec::from_iter(lines), ["/config does not exist"]);

    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| block_on(examples::lock::count(address, "/counter")).unwrap());
        }
    });
    assert_eq!(writer.get("/counter").0, b"8");
    block_on(a_multi_is_atomic(&format!("{address}/counter")));

    harness::wait::until("a snapshot has the large value", || {
        let files = harness::command::must(
            "find",
            &[project.path.to_str().unwrap(), "-ignore_readdir_race", "-name", "snapshot.*"],
        );
        files.lines().any(|file| {
            let mut listed = Vec::new();
            examples::snapshot::list_largest(file.as_ref(), &mut listed).is_ok()
                && listed.starts_with(b"999 /large\n")
        })
    });
    server.kill().unwrap();
    server.wait().unwrap();
}

async fn a_multi_is_atomic(servers: &str) {
    let (client, _) = client::Client::open(servers.parse().unwrap(), client::Options::default());
    let create = |path, mode| Op::Create(NewZnode { path, data: None, acl: None, mode, ttl_ms: 0 });
    let ops = |version| {
        [
            create("/a", CreateMode::Container),
            create("/a/", CreateMode::PersistentSequential),
            Op::Check { path: "/a", version },
        ]
    };
    let failed = client.multi(&ops(1)).await.unwrap_err();
    assert_eq!((failed.index, failed.error), (Some(2), ClientError::Server(ErrorCode::BADVERSION)));
    let expected =
        [OpResult::Created("/a".into()), OpResult::Created("/a/0000000000".into()), OpResult::Checked];
    assert_eq!(client.multi(&ops(0)).await.unwrap(), expected);
}
