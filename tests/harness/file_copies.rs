//! Backups that are made with `cp`, and put back. The scenarios run on zkctl, and on Apache ZooKeeper as the control.

use crate::client::{Client, get_body};
use crate::engine::Engine;
use crate::ensemble::{COMMON, Ensemble, three_servers};
use crate::ports::free_port;
use crate::server::Server;
use crate::wait::until;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use zkctl_core::storage::{DurableMark, parse_name};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;

/// A znode that is in every backup, and one that is written after the backup's log.
pub const BEFORE: &str = "/before";
pub const AFTER: &str = "/after";

/// One standalone server or three voters, which have `BEFORE`.
pub fn written(name: &str, engines: &[Engine]) -> Ensemble {
    let ensemble = Ensemble::start(name, |dir| {
        let mut servers = match engines {
            [_] => vec![Server::new(dir.join("1"), free_port(), COMMON)],
            _ => three_servers(dir, ""),
        };
        for (server, engine) in servers.iter_mut().zip(engines) {
            server.engine = *engine;
            fs::write(server.data().join("initialize"), "").unwrap();
        }
        servers
    });
    write_everywhere(&ensemble.addresses(), BEFORE);
    ensemble
}

/// Creates a znode, and returns when all these servers have logged it.
pub fn write_everywhere(servers: &[SocketAddr], path: &str) {
    let mut client = Client::of(servers[0]);
    client.create(path, b"kept");
    client.close();
    servers.iter().for_each(|server| assert!(has(*server, path)));
}

pub fn has(server: SocketAddr, path: &str) -> bool {
    let mut client = Client::of(server);
    client.sync();
    let is_there = client.insist(OpCode::GetData, &get_body(path)).err == ErrorCode::OK;
    client.close();
    is_there
}

fn files(dir: &Path, is_wanted: fn(&str) -> bool) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| is_wanted(path.file_name().unwrap().to_str().unwrap())).collect()
}

fn is_zkctl_file(name: &str) -> bool {
    name.starts_with("zkctl") && !name.ends_with("-tmp")
}

pub fn is_log_or_snapshot(name: &str) -> bool {
    name.starts_with("log.") || name.starts_with("snapshot.")
}

/// Copies files as `cp` does. That program fails on a file that is renamed over while it opens it.
pub fn cp(from: &Path, to: &Path, is_wanted: fn(&str) -> bool) {
    fs::create_dir_all(to).unwrap();
    for file in files(from, is_wanted) {
        fs::copy(&file, to.join(file.file_name().unwrap())).unwrap();
    }
}

pub fn rm(dir: &Path, is_wanted: fn(&str) -> bool) {
    files(dir, is_wanted).iter().for_each(|file| fs::remove_file(file).unwrap());
}

/// Where the backup of a `version-2` is.
pub fn backup_of(database: &Path) -> PathBuf {
    database.with_file_name("backup")
}

/// Whether the server's durable mark is beyond all logs in its backup. True for a server that writes no mark.
fn is_mark_beyond_backup(database: &Path) -> bool {
    if !database.join("zkctl.segment").exists() {
        return true;
    }
    let mark = fs::read(database.join("zkctl.durable")).ok().and_then(|bytes| DurableMark::decode(&bytes));
    let end = |file: &PathBuf| {
        let last_byte = fs::read(file).unwrap().iter().rposition(|byte| *byte != 0).unwrap();
        (parse_name(file.file_name().unwrap().to_str().unwrap(), "log").unwrap(), last_byte as u64 + 1)
    };
    let copied = files(&backup_of(database), |name| name.starts_with("log.")).iter().map(end).max();
    mark.map(|mark| (mark.segment, mark.offset)) > copied
}

/// Copies the directories of running servers in the order of the names, as rsync does. `AFTER` is written between the logs and zkctl's
/// own files.
pub fn copy_nightly(servers: &[SocketAddr], databases: &[PathBuf]) {
    for database in databases {
        cp(database, &backup_of(database), |name| name.ends_with("Epoch") || is_log_or_snapshot(name));
    }
    write_everywhere(servers, AFTER);
    for database in databases {
        until("the mark passes the copied log", || is_mark_beyond_backup(database).then_some(()));
        cp(database, &backup_of(database), is_zkctl_file);
    }
}

/// Replaces all files of a stopped server by its backup.
pub fn put_back(database: &Path) {
    rm(database, |_| true);
    cp(&backup_of(database), database, |_| true);
}

pub fn databases(ensemble: &Ensemble) -> Vec<PathBuf> {
    ensemble.servers.iter().map(Server::database).collect()
}

pub fn stop(ensemble: &mut Ensemble) {
    for server in &mut ensemble.servers {
        server.stop();
    }
}

pub fn start(ensemble: &mut Ensemble) {
    ensemble.servers.iter_mut().for_each(Server::start);
    for server in &mut ensemble.servers {
        server.wait_serving();
    }
    ensemble.wait_serving();
}

/// Asserts which of `BEFORE` and `AFTER` all running servers have.
#[track_caller]
pub fn assert_has(ensemble: &Ensemble, expected: [bool; 2]) {
    for server in ensemble.servers.iter().filter(|server| server.is_running()) {
        assert_eq!(
            [BEFORE, AFTER].map(|path| has(server.address(), path)),
            expected,
            "{}",
            server.log().peek()
        );
    }
}

pub fn a_nightly_copy_is_served(engines: &[Engine]) -> Ensemble {
    let mut ensemble = written("nightly-copy", engines);
    copy_nightly(&ensemble.addresses(), &databases(&ensemble));
    ensemble.servers.iter_mut().for_each(Server::kill);
    databases(&ensemble).iter().for_each(|database| put_back(database));
    start(&mut ensemble);
    assert_has(&ensemble, [true, false]);
    ensemble
}

/// Stopped servers, with a backup that was taken while they were stopped before. They have run since, and have written `AFTER`.
pub fn with_intact_backup(name: &str, engines: &[Engine]) -> Ensemble {
    let mut ensemble = written(name, engines);
    stop(&mut ensemble);
    databases(&ensemble).iter().for_each(|database| cp(database, &backup_of(database), is_log_or_snapshot));
    start(&mut ensemble);
    write_everywhere(&ensemble.addresses(), AFTER);
    stop(&mut ensemble);
    ensemble
}

pub fn logs_and_snapshots_of_a_backup_are_served(engines: &[Engine]) {
    let mut ensemble = with_intact_backup("intact-backup", engines);
    for database in databases(&ensemble) {
        rm(&database, is_log_or_snapshot);
        cp(&backup_of(&database), &database, is_log_or_snapshot);
    }
    start(&mut ensemble);
    assert_has(&ensemble, [true, false]);
}

/// Three stopped voters after `rm log.* snapshot.*`.
pub fn reset(engine: Engine) -> Ensemble {
    let mut ensemble = written("reset", &[engine; 3]);
    stop(&mut ensemble);
    databases(&ensemble).iter().for_each(|database| rm(database, is_log_or_snapshot));
    ensemble
}

/// The first voter runs `intact` and is down. The two others have nightly copies, and wait for it.
pub fn two_waiting_copies(intact: Engine) -> Ensemble {
    let mut ensemble = written("waiting-copies", &[intact, Engine::Zkctl, Engine::Zkctl]);
    copy_nightly(&ensemble.addresses(), &databases(&ensemble));
    ensemble.servers.iter_mut().for_each(Server::kill);
    for server in &mut ensemble.servers[1..] {
        put_back(&server.database());
        server.start();
    }
    ensemble.servers[1..].iter().for_each(|server| server.wait_for_log("It waits for server 1,"));
    ensemble
}

/// The two copies would win an election by their ids, and are a quorum.
pub fn copies_elect_the_intact_voter(mut ensemble: Ensemble) {
    ensemble.servers[0].start();
    ensemble.wait_serving();
    assert_eq!(ensemble.leader(), 0);
    assert_has(&ensemble, [true, true]);
}
