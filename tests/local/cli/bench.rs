//! `zkctl bench` against real servers: what it counts is what happened, and it leaves nothing behind.

use harness::client::Client;
use harness::ensemble::Ensemble;
use harness::run_dir::freeze;
use harness::trees::dump;
use harness::wait::until;
use std::process::Command;
use std::thread;
use std::time::Duration;
use zkctl::tools::bench::{BenchOptions, BenchReport, Length, Mix, run};
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::reply::Stat;

fn options(ensemble: &Ensemble, mix: Mix) -> BenchOptions {
    BenchOptions {
        servers: ensemble.addresses().iter().map(ToString::to_string).collect(),
        connections: 6,
        pipeline: 8,
        mix,
        value_bytes: 100,
        warm_up: Duration::from_millis(50),
        length: Length::Operations(2000),
        server_pids: ensemble.servers.iter().map(|s| s.pid()).collect(),
        ..BenchOptions::default()
    }
}

#[track_caller]
fn assert_clean(ensemble: &Ensemble) {
    let tree = dump(&mut Client::of(ensemble.servers[0].address()));
    let left: Vec<_> = tree.keys().filter(|p| p.starts_with("/zkctl-bench")).collect();
    assert!(left.is_empty(), "{left:?}");
}

#[test]
fn every_mix_counts_what_happened_and_cleans_up() {
    let ensemble = Ensemble::three("bench", "");
    for mix in [Mix::Set, Mix::Get, Mix::Create, Mix::Mixed] {
        let report = run(&options(&ensemble, mix)).unwrap();
        assert!(report.errors.is_empty(), "{mix:?}: {:?}", report.errors);
        // Those under way when measuring began count too.
        assert!((2000..=2048).contains(&report.operations), "{mix:?}: {}", report.operations);
        let reads = report.reads.count as f64 / report.operations as f64;
        let expected = match mix {
            Mix::Get => 1.0..=1.0,
            Mix::Set | Mix::Create => 0.0..=0.0,
            _ => 0.85..=0.95,
        };
        assert!(expected.contains(&reads), "{mix:?}: {reads} of them are reads");
        assert_eq!(report.servers.len(), 3);
        assert_clean(&ensemble);
    }
    harness::trees::assert_equal(&ensemble);
}

#[test]
fn sessions_that_open_watch_and_idle_are_measured() {
    let ensemble = Ensemble::three("bench-sessions", "");
    let options = |mix, connections, length| BenchOptions {
        connections,
        pipeline: 1,
        length,
        ..options(&ensemble, mix)
    };
    let opened = run(&options(Mix::Connect, 6, Length::Operations(200))).unwrap();
    assert!(opened.errors.is_empty() && (200..=206).contains(&opened.operations), "{opened:?}");

    let changes = run(&options(Mix::Watch, 300, Length::Operations(10))).unwrap();
    assert!(changes.errors.is_empty() && changes.operations == 10, "{changes:?}");
    // Each change comes with 300 events; no answer to a single write takes that little.
    assert!(changes.latency.min > 0.1 && changes.opening.seconds > 0.0, "{changes:?}");

    let idle = run(&options(Mix::Idle, 300, Length::Time(Duration::from_millis(200)))).unwrap();
    assert!(idle.errors.is_empty() && idle.operations == 0, "{idle:?}");
    let grown: u64 = idle.servers.iter().map(|server| server.grown_kib).sum();
    assert!(idle.to_table().contains("memory for each session"), "{grown} KiB for 300 sessions");
    assert!(idle.to_table().contains("too short to measure CPU time"), "no session has pinged in 200 ms");
    assert_clean(&ensemble);
}

/// A failed multi has no error code in its header, so the parents' counts of changes show that every one succeeded.
#[test]
fn the_sessions_of_an_application_fill_and_empty_their_queues() {
    const SESSIONS: i32 = 3;
    let ensemble = Ensemble::standalone("bench-app", "");
    let address = ensemble.servers[0].address();
    let count = (SESSIONS * 253).to_string();
    let arguments =
        ["bench", "-m", "app", "-p", "8", "-k", "5", "--warm-up", "0", "-o", "json", "-n", &count];
    let bench = |more: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_zkctl"));
        let done = command.args(arguments).args(more).arg(address.to_string()).output().unwrap();
        assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
        let report: serde_json::Value = serde_json::from_slice(&done.stdout).unwrap();
        assert_eq!((report["mix"].as_str(), report["errors"].as_object().unwrap().len()), (Some("app"), 0));
    };
    bench(&["-c", "4"]);
    assert_clean(&ensemble);
    bench(&["-c", "1", "--keep"]);
    let tree = dump(&mut Client::of(address));
    let changes = |name: &str| {
        let body = tree.iter().find(|(path, _)| path.ends_with(name)).unwrap().1;
        Stat::read(&mut Reader::new(&body[body.len() - Stat::LEN..])).unwrap().cversion
    };
    // Each session creates and deletes its member and 120 tasks. The warm-up may add the beginning of one more.
    assert!(changes("/members") >= 2 * SESSIONS, "{}", changes("/members"));
    assert!(changes("/made-00000") >= 2 * 120 * SESSIONS, "{}", changes("/made-00000"));
}

/// Only a multi that succeeds changes a key, so the versions of the keys count those.
#[test]
fn the_multis_of_the_clickhouse_load_succeed() {
    let ensemble = Ensemble::standalone("bench-clickhouse", "");
    let address = ensemble.servers[0].address();
    let bench = |more: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_zkctl"));
        command.args("bench -m clickhouse -c 2 -p 4 -k 5 -s 10 --warm-up 0 -o json -n 900".split(' '));
        let done = command.args(more).arg(address.to_string()).output().unwrap();
        assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
        let report: serde_json::Value = serde_json::from_slice(&done.stdout).unwrap();
        assert_eq!(report["mix"], "clickhouse");
        assert_eq!(report["errors"], serde_json::json!({}));
    };
    bench(&[]);
    assert_clean(&ensemble);
    bench(&["--keep"]);
    let tree = dump(&mut Client::of(address));
    let below = |dir: &'static str| tree.iter().filter(move |(path, _)| path.contains(dir));
    let stat = |body: &[u8]| Stat::read(&mut Reader::new(&body[body.len() - Stat::LEN..])).unwrap();
    let multis: i32 = below("/keys/").map(|(_, body)| stat(body).version).sum();
    assert!((250..350).contains(&multis), "{multis} multis");
    assert_eq!((below("/table-0/").count(), below("/made-00001/").count()), (1000, 2));
}

/// It once tried for 30 s, thousands of times a second, and then said only that the connection was reset.
#[test]
fn a_limit_of_connections_is_named() {
    let ensemble = Ensemble::standalone("bench-limit", "maxClientCnxns=4\n");
    let error = run(&options(&ensemble, Mix::Get)).unwrap_err().to_string();
    assert!(error.contains("only 4 of 6 sessions are open") && error.contains("maxClientCnxns"), "{error}");
}

/// It once blamed the server, and advised to set maxClientCnxns.
#[test]
fn a_limit_of_its_own_files_is_named() {
    let script = "ulimit -n 100 && exec \"$0\" bench --null -m idle -c 200";
    let refused = Command::new("sh").args(["-c", script, env!("CARGO_BIN_EXE_zkctl")]).output().unwrap();
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(
        refused.status.code() == Some(2) && said.contains("is limited to 100; raise `ulimit -n`"),
        "{said}"
    );
}

#[test]
fn a_fixed_rate_is_kept() {
    let ensemble = Ensemble::standalone("bench-rate", "");
    let length = Length::Time(Duration::from_secs(1));
    let report = run(&BenchOptions { rate: Some(500), length, ..options(&ensemble, Mix::Get) }).unwrap();
    assert!((400..=600).contains(&report.operations), "{}", report.operations);
}

#[test]
fn a_load_outlives_a_killed_leader() {
    let mut ensemble = Ensemble::three("bench-kill", "");
    let (leader, follower) = (ensemble.leader(), ensemble.follower());
    let length = Length::Operations(100_000);
    let options = BenchOptions { length, server_pids: Vec::new(), ..options(&ensemble, Mix::Set) };
    let bench = thread::spawn(move || run(&options));
    // More txns than making the keys takes: the load itself is under way.
    let txns = || Some(ensemble.servers[leader].report()?.zxid & 0xffff_ffff);
    until("the load runs", || txns() > Some(5000));
    // The leader may have answered all its requests when it dies, and followers keep theirs for the next leader. A frozen server
    // has unanswered requests for certain, once the load has gone on without it.
    freeze(ensemble.servers[follower].pid());
    let before = until("the leader answers", txns);
    until("the load goes on", || txns() > Some(before + 1000));
    ensemble.servers[leader].kill();
    ensemble.servers[follower].kill();
    ensemble.servers[follower].start();
    let report: BenchReport = bench.join().unwrap().unwrap();
    let errors = &report.errors;
    assert!(errors.keys().all(|e| e == "CONNECTIONLOSS"), "{errors:?}");
    let lost: u64 = errors.values().sum();
    assert!(lost > 0 && report.operations + lost >= 100_000, "{} and {lost}", report.operations);
    ensemble.servers[leader].start();
    ensemble.wait_serving();
    assert_clean(&ensemble);
}

#[test]
fn the_program_prints_json_and_refuses_nonsense() {
    let ensemble = Ensemble::standalone("bench-cli", "");
    let bench = |arguments: &[&str]| {
        let address = (!arguments.contains(&"--null")).then(|| ensemble.servers[0].address().to_string());
        let mut command = Command::new(env!("CARGO_BIN_EXE_zkctl"));
        command.args(["bench", "--warm-up", "0", "-n", "100"]).args(arguments).args(address).output().unwrap()
    };
    let done = bench(&["-o", "json", "--mix", "set"]);
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let report: serde_json::Value = serde_json::from_slice(&done.stdout).unwrap();
    assert_eq!((report["mix"].as_str(), report["errors"].as_object().unwrap().len()), (Some("set"), 0));
    assert_eq!(String::from_utf8_lossy(&done.stderr).contains("unoptimized build"), cfg!(debug_assertions));
    let table = bench(&["--null"]);
    assert!(String::from_utf8_lossy(&table.stdout).contains("null server"), "{table:?}");
    let sessions = bench(&["--null", "--mix", "connect", "-o", "json"]);
    let sessions: serde_json::Value = serde_json::from_slice(&sessions.stdout).unwrap();
    assert!(sessions["operations"].as_u64() >= Some(100), "{sessions}");
    let compared = Command::new(env!("CARGO_BIN_EXE_zkctl"))
        .args(["bench", "-o", "json", "--scaling", "-m", "get", "-t", "0.4"])
        .output()
        .unwrap();
    let scaling: serde_json::Value = serde_json::from_slice(&compared.stdout).unwrap();
    let rows = scaling["rows"].as_array().unwrap();
    assert!(rows.len() > 1 && rows.iter().all(|row| row["main_loop"].as_f64().unwrap() > 0.0), "{scaling}");
    assert!(rows[0]["sockets"] == 0.0 && rows[1]["sockets"].as_f64().unwrap() > 0.0, "{scaling}");
    assert!(rows[0]["serial"] == 1.0 && rows[1]["serial"].as_f64().unwrap() < 0.1, "{scaling}");
    let with_tls = Command::new(env!("CARGO_BIN_EXE_zkctl"))
        .args(["bench", "--scaling", "--ca", "ca.pem"])
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&with_tls.stderr).contains("cannot be used with"), "{with_tls:?}");
    // `timeout` sends its signal twice.
    let files = std::env::temp_dir().join(format!("zkctl-bench-interrupted-{}", std::process::id()));
    std::fs::create_dir_all(&files).unwrap();
    let interrupted = Command::new("timeout")
        .args(["-s", "INT", "1", env!("CARGO_BIN_EXE_zkctl"), "bench", "--scaling"])
        .env("TMPDIR", &files)
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&interrupted.stderr).contains("interrupted"), "{interrupted:?}");
    // Fails if the server's files are still there.
    std::fs::remove_dir(&files).unwrap();
    for nonsense in
        [["-c", "0"], ["-p", "0"], ["--keys", "0"], ["--size", "2000000"], ["--rate", "0"], ["-m", "idle"]]
    {
        let refused = bench(&nonsense);
        assert_eq!(refused.status.code(), Some(2), "{nonsense:?}");
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(
            said.lines().any(|l| l.starts_with("zkctl bench: ") && !l.contains("unoptimized")),
            "{nonsense:?}"
        );
    }
    assert_clean(&ensemble);
}
