//! `zkctl data` with zkctl's servers, and the manual's recovery of a deleted subtree.

use std::fs;
use std::process::Command;
use std::time::Duration;

use super::scenarios::{Setup, run_all};
use harness::client::{Client, ephemeral_body};
use harness::command::Finished;
use harness::engine::Engine;
use harness::ensemble::Ensemble;
use harness::examples::{blocks, commands, fits};
use harness::paths;
use harness::project::Project;
use harness::run_dir::freeze;
use harness::wait::until;
use zkctl::wire::opcode::OpCode;

const TOPIC: &str = "/kafka/brokers/topics/orders";

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn the_subtree_commands_work_with_zkctl() {
    run_all(&Setup::new("data", Engine::Zkctl));
}

/// A line of the manual with `…` for its zxids, sessions, times and node names.
fn generalized(line: &str) -> String {
    let varies =
        |word: &str| ["0x", "2026-", "zk1", "127.0.0.1:"].iter().any(|start| word.starts_with(start));
    line.split(' ').map(|word| if varies(word) { "…" } else { word }).collect::<Vec<_>>().join(" ")
}

/// Runs the page's transcript. Returns the zxid that it found in the log.
fn follow_the_manual(project: &Project) -> String {
    let page = fs::read_to_string(paths::root().join("docs/operating/subtrees.md")).unwrap();
    let (mut zxid, mut session) = (String::new(), String::new());
    for example in blocks(&page).iter().flat_map(|block| commands(block)) {
        let line = generalized(example.command.strip_prefix("$ zkctl ").unwrap()).replace('…', &session);
        let done = Finished::of(&mut project.command(&line), &line).expect(0);
        // Progress appears only on a slow machine.
        let said = done.stderr.lines().filter(|line| !line.starts_with(&format!("  {TOPIC}: ")));
        let expected: Vec<String> = example.expected.iter().map(|line| generalized(line)).collect();
        assert!(
            fits(&expected, &said.chain(done.stdout.lines()).collect::<Vec<_>>()),
            "{}",
            expected.join("\n")
        );
        if let Some((_, found)) = done.stdout.split_once("the preceding zxid is ") {
            zxid = found.trim().into();
            session = done.stdout.rsplit_once("by session ").unwrap().1.split(' ').next().unwrap().into();
        }
    }
    zxid
}

#[test]
fn a_deleted_topic_comes_back_while_sessions_go_on() {
    let project = Project::new("data-recovery");
    // Logs are copied whole, at a low priority.
    project.edit("\nnodes:", "\nconfig: { preAllocSize: 64 }\nnodes:");
    project.expect("deploy -y", 0);
    let address = ([127, 0, 0, 1], project.ports[0]).into();
    let mut broker = Client::with_session(&[address], Duration::from_secs(600));
    ["", "/brokers", "/brokers/ids", "/brokers/topics"]
        .iter()
        .for_each(|path| broker.create(&format!("/kafka{path}"), b""));
    broker.insist(OpCode::Create, &ephemeral_body("/kafka/brokers/ids/1"));
    broker.create(TOPIC, br#"{"version":3,"partitions":{"0":[1],"1":[1]}}"#);
    broker.create(&format!("{TOPIC}/partitions"), b"");
    for partition in 0..2 {
        broker.create(&format!("{TOPIC}/partitions/{partition}"), b"");
        broker.create(&format!("{TOPIC}/partitions/{partition}/state"), br#"{"leader":1,"isr":[1]}"#);
    }
    let registration = broker.get("/kafka/brokers/ids/1").1;

    // The harness's client sends no pings.
    let (backup, zxid) = std::thread::scope(|scope| {
        let manual = scope.spawn(|| {
            project.expect(&format!("data export {TOPIC} --to before.zk"), 0);
            let backup = project.json("backup --to backups")["file"].as_str().unwrap().to_owned();
            let zxid = follow_the_manual(&project);
            // The deletion is then older than the newest snapshot.
            project.expect("snapshot take", 0);
            let said = project.expect(&format!("recover {TOPIC} --yes"), 0);
            assert!(said.contains(&format!("{TOPIC}: 6 created, 0 changed, 0 deleted")), "{said}");
            (backup, zxid)
        });
        harness::wait::within(Duration::from_secs(600), || {
            broker.sync();
            manual.is_finished().then_some(())
        });
        manual.join().unwrap()
    });
    assert_eq!((broker.get("/kafka/brokers/ids/1").1, broker.expired), (registration, 0));

    project.expect(&format!("data diff before.zk {TOPIC}"), 0);
    project.expect(&format!("data diff {backup} {TOPIC}"), 0);
    project.expect(&format!("data diff {backup} before.zk"), 0);
    let said = project.expect(&format!("data du {TOPIC} --to-time 2001-01-01T00:00:00Z"), 1);
    assert!(
        said.contains(
            "zk3: 2001-01-01T00:00:00Z is out of range: its snapshots and logs cover the range from zxid"
        ),
        "{said}"
    );
    let said = project.expect(&format!("data du {backup} --to-zxid {zxid}"), 1);
    assert!(said.contains(&format!("zxid {zxid} is out of range")), "{said}");
    assert_eq!(project.json(&format!("snapshot summary {backup} {TOPIC}"))["paths"][0]["znodes"], 6);
    assert!(project.expect(&format!("txnlog dump {backup} --path {TOPIC}"), 0).contains("6 txns change"));
    assert_eq!(project.json(&format!("data du {TOPIC} --to-time now"))["paths"][0]["znodes"], 6);

    // The undo command names the inventory, so it works in any directory.
    let done = project.json(&format!("data copy /kafka/brokers/ids {TOPIC} --prune -y"));
    let undo = format!("{} -y", done["undo"]["command"].as_str().unwrap().strip_prefix("zkctl ").unwrap());
    Project::empty("data-elsewhere").expect(&undo, 0);
    project.expect(&format!("data diff before.zk {TOPIC}"), 0);

    a_later_backup_reaches_back(&project, &zxid);
}

/// `zxid` is before the deletion, which is before the last snapshot.
fn a_later_backup_reaches_back(project: &Project, zxid: &str) {
    let [plain, long] = ["plain", "long --history"]
        .map(|to| project.json(&format!("backup --to {to}"))["file"].as_str().unwrap().to_owned());
    assert!(
        project
            .expect(&format!("restore {plain} --to-zxid {zxid} --dry-run"), 1)
            .contains("after the requested point")
    );
    assert!(
        project.expect(&format!("backup verify {long}"), 0).contains("older snapshots and logs reach back")
    );
    project.expect(&format!("data diff {long} before.zk --before-delete"), 0);
    project.expect(&format!("shell set {TOPIC} later"), 0);
    let mistyped = format!("restore {long} --to-zxid {zxid} --confirm locale");
    assert!(project.expect(&mistyped, 9).contains("the exact name `local`"));
    project.expect(&format!("restore {long} --to-zxid {zxid} --confirm local"), 0);
    project.expect(&format!("data diff before.zk {TOPIC}"), 0);
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn apache_s_snapshots_and_data_directories_are_restored() {
    let project = Project::new("data-restore");
    let golden = paths::root().join("tests/fixtures/golden");
    for (dir, name) in [
        ("data", "snapshot.0"),
        ("data", "snapshot.100000035"),
        ("wal", "log.100000001"),
        ("wal", "log.200000001"),
    ] {
        fs::create_dir_all(project.path.join(dir).join("version-2")).unwrap();
        fs::copy(golden.join(name), project.path.join(dir).join("version-2").join(name)).unwrap();
    }
    fs::copy(golden.join("snapshot.100000035"), project.path.join("renamed")).unwrap();
    project.expect("deploy -y", 0);
    for (source, flags, lacks_logs) in [
        ("data/version-2/snapshot.100000035", "--dry-run", true),
        ("data", "--dry-run", true),
        ("data --log-dir wal --to-zxid 0x100000010", "--dry-run", false),
        ("renamed", "-y", true),
        ("data --log-dir wal", "--confirm local", false),
    ] {
        let said = project.expect(&format!("restore {source} {flags}"), 0);
        assert_eq!(said.contains("may contain a partial transaction"), lacks_logs, "{said}");
        if flags != "--dry-run" {
            // The ensemble's own files show what no client may read.
            let restored = project.expect("data export / --to-time now -q --to restored.zk", 0);
            assert_eq!(project.expect(&format!("data diff restored.zk {source} -q"), 0), "", "{restored}");
        }
    }
    assert!(project.expect("restore wal/version-2/log.100000001", 1).contains("name its data directory"));
    project.expect("restore renamed --to-zxid 0x100000010", 2);
    assert!(Command::new("gzip").arg(project.path.join("renamed")).status().unwrap().success());
    assert!(project.expect("restore renamed.gz --dry-run", 0).contains("may contain a partial transaction"));
    for line in ["restore data --log-dir wal --dry-run", "data du data --log-dir wal"] {
        assert!(project.expect(&format!("{line} --to-zxid 0x100000fff"), 0).contains("a log is missing"));
    }
}

#[test]
fn another_ensemble_s_logs_are_not_restored() {
    let project = Project::new("data-other-logs");
    let mut writes = 0;
    let [own, other] = ["own", "other"].map(|name| {
        let mut ensemble = Ensemble::standalone(&format!("data-logs-{name}"), "snapCount=2\n");
        let mut client = Client::of(ensemble.servers[0].address());
        let mut write = |n: usize| client.create(&format!("/{name}-{n}"), b"");
        // The other's logs go beyond all own snapshots. The first two of these may hold no znode.
        (0..writes).for_each(&mut write);
        until("a snapshot with a znode", || {
            write(writes);
            writes += 1;
            ensemble.servers[0].files("snapshot.").len() > 2
        });
        ensemble.servers[0].stop();
        ensemble
    });
    let [data, logs] = [&own, &other].map(|ensemble| ensemble.servers[0].data().display().to_string());
    let said = project.expect(&format!("restore {data} --log-dir {logs} --dry-run"), 1);
    assert!(said.contains("may belong to another ensemble"), "{said}");
}

#[test]
fn a_paused_server_is_passed_over_and_another_ensemble_is_told_apart() {
    let project = Project::empty("data-paused");
    let ensembles = ["data-paused-a", "data-paused-b"].map(|name| Ensemble::standalone(name, ""));
    let [a, b] = [0, 1].map(|at| ensembles[at].servers[0].address());
    // Both have the same paths and zxids.
    for address in [a, b] {
        let mut client = Client::of(address);
        ["/m", "/m/a", "/m/a/1"].iter().for_each(|path| client.create(path, b""));
    }
    assert!(
        project
            .expect(&format!("data copy zk://{a}/m/a zk://{b}/m --prune -y"), 0)
            .contains("1 created, 0 changed, 2 deleted")
    );
    freeze(ensembles[0].servers[0].pid());
    let said = project.expect(&format!("data find zk://{a},{b}/m"), 0);
    assert!(
        said.starts_with("/m\n/m/1\n")
            && said.contains(&format!("note: {a} did not answer in time or did not serve; using {b}")),
        "{said}"
    );
}

/// A server that got a snapshot from its leader has no log of the txns before it.
#[test]
fn a_moment_in_a_gap_of_the_logs_is_refused() {
    let project = Project::empty("data-gap");
    for name in ["snapshot.0", "log.100000001", "snapshot.200000008"] {
        fs::copy(paths::root().join("tests/fixtures/golden").join(name), project.path.join(name)).unwrap();
    }
    project.expect("data du . --to-zxid 0x100000010", 0);
    project.expect("data diff . snapshot.200000008 --all", 0);
    let said = project.expect("data du . --to-time now", 1);
    assert!(said.contains("cover the range from zxid 0x0 (") && said.contains("to 0x200000008"), "{said}");
}
