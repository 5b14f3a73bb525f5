//! Many migrations in both directions, interrupted at any moment, under clients that account for everything.
//!
//! `MIGRATIONS=20 cargo test --test system operate::migrations -- --ignored --nocapture`

use std::process::Child;

use super::apache_adoption::{manual_ensemble, manual_ensemble_with};
use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::rigs::library_client::write_in_one_session;
use harness::dialogue;
use harness::kafka::Brokers;
use harness::ledger;
use harness::project::Project;
use harness::wait::setting;
use zkctl::client::Options;
use zkctl_proto::prng::Prng;

/// Longer than a migration takes when nothing else runs.
const LONGEST_MS: u64 = 12_000;

/// Begins a migration and ends the operator's program after this time, by Ctrl-C or by force. Returns whether it was still under way.
fn interrupted(project: &Project, line: &str, after: Duration, signal: &str) -> bool {
    let begun = Instant::now();
    let mut migration: Child =
        project.command(line).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    while begun.elapsed() < after {
        if migration.try_wait().unwrap().is_some() {
            return false;
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    Command::new("kill").args([signal, &migration.id().to_string()]).status().unwrap();
    migration.wait().unwrap();
    true
}

#[test]
#[ignore = "takes minutes: make soak"]
fn migrations_that_are_interrupted_lose_nothing() {
    let project = manual_ensemble("migrations");
    project.wait_until_healthy();
    let writer = write_in_one_session(project.servers(), Options::default());
    let mut prng = Prng::new(setting("MIGRATIONS_SEED", 1));
    let (rounds, mut interruptions) = (setting("MIGRATIONS", 20), 0);
    for round in 0..rounds {
        for engine in ["zkctl", "apache"] {
            let line = format!("migrate --to {engine} --yes");
            // Every other one goes through at once.
            while prng.chance(1, 2) {
                let after = Duration::from_millis(prng.below(LONGEST_MS));
                let signal = if prng.chance(1, 2) { "-INT" } else { "-KILL" };
                let was_under_way = interrupted(&project, &line, after, signal);
                interruptions += u64::from(was_under_way);
                eprintln!("round {round}, to {engine}: {signal} after {after:?}, under way: {was_under_way}");
            }
            let said = project.expect(&line, 0);
            let ours = if engine == "zkctl" { 3 } else { 0 };
            assert_eq!(said.matches(concat!("zkctl.", env!("CARGO_PKG_VERSION"))).count(), ours, "{said}");
        }
    }
    let written = writer.end();
    eprintln!("{} writes, the longest took {:?}", written.count(), written.longest_wait());
    let writes = written.count();
    let counts =
        [("migrations", 2 * rounds), ("fault: interruption", interruptions), ("writes", writes), ("lost", 0)];
    ledger::record("migrations", "", counts);
}

/// What the load takes for kills and restarts of servers are migrations.
#[test]
#[ignore = "needs Kafka: make platform-applications-kafka"]
fn kafka_loses_no_record_through_migrations() {
    let project = manual_ensemble("kafka");
    project.wait_until_healthy();
    let servers: Vec<String> =
        project.servers().iter().map(|(host, port)| format!("{host}:{port}")).collect();
    let brokers = Brokers::start(&project.path.join("brokers"), &servers.join(","));
    let rounds = setting("KAFKA_ROUNDS", 3);
    dialogue::run(brokers.load(rounds), |line| {
        let migration = match line {
            "kill" => "migrate --to zkctl zk1 --yes",
            "start" => "migrate --to zkctl --yes",
            "roll" => "migrate --to apache --yes",
            _ => return false,
        };
        project.expect(migration, 0);
        true
    });
    drop(brokers);
    fs::remove_dir_all(project.path.join("brokers")).unwrap();
    ledger::record("migrations", "with Kafka", [("migrations", 2 * rounds), ("lost", 0)]);
}

/// How long an exchange of all servers takes, and for how long a client cannot write meanwhile.
#[test]
#[ignore = "measures: make bench-operator"]
fn migrations_beside_rolling_restarts() {
    const NAMES: [(&str, &str); 4] = [
        ("rolling restart of Apache's servers", "restart --yes"),
        ("from Apache's servers to zkctl's", "migrate --to zkctl --yes"),
        ("rolling restart of zkctl's servers", "restart --yes"),
        ("from zkctl's servers to Apache's", "migrate --to apache --yes"),
    ];
    let project = manual_ensemble_with("measured", "-Dzookeeper.admin.enableServer=false");
    project.wait_until_healthy();
    let servers: Vec<String> =
        project.servers().iter().map(|(host, port)| format!("{host}:{port}")).collect();
    let servers = servers.join(",");
    project.expect(&format!("bench -m create -s 100 -c 64 -p 16 -n 100000 --warm-up 0 --keep {servers}"), 0);
    let mut seen: [Vec<(f64, f64)>; 4] = Default::default();
    for _ in 0..setting("ROUNDS", 3) {
        for ((_, line), seen) in NAMES.iter().zip(&mut seen) {
            let mut client =
                project.command(&format!("bench -o json -m set -c 1 -p 1 -t 300 --warm-up 0 {servers}"));
            let client = client.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
            let begun = Instant::now();
            project.expect(line, 0);
            let took = begun.elapsed().as_secs_f64();
            Command::new("kill").args(["-INT", &client.id().to_string()]).status().unwrap();
            let said = client.wait_with_output().unwrap().stdout;
            let report: serde_json::Value = serde_json::from_slice(&said).unwrap();
            seen.push((took, report["longest_pause"].as_f64().unwrap() / 1000.0));
        }
    }
    eprintln!(
        "| 3 servers, 100,000 znodes | seconds | longest time without a write, in seconds |\n|---|--:|--:|"
    );
    for ((name, _), seen) in NAMES.iter().zip(seen) {
        let all = |of: fn(&(f64, f64)) -> f64| {
            let mut all: Vec<f64> = seen.iter().map(of).collect();
            all.sort_by(f64::total_cmp);
            all.iter().map(|value| format!("{value:.1}")).collect::<Vec<_>>().join(", ")
        };
        eprintln!("| {name} | {} | {} |", all(|(took, _)| *took), all(|(_, pause)| *pause));
    }
}
