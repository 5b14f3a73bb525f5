//! Disks that fail, fill up, are slow or stall: nothing acknowledged is lost, and the others go on.
//!
//! `DISK_FAULT_ROUNDS` repeats each fault on one ensemble.

use crate::rigs::ballast::fill;
use crate::rigs::disk_ensemble::DiskEnsemble;
use crate::torture::recovery_checks::{check, finish};
use harness::client::{Client, set_body};
use harness::ensemble::Ensemble;
use harness::server::Server;
use harness::strace::Strace;
use harness::wait::{setting, until};
use harness::writer::Writer;
use harness::writers::Writers;
use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};
use zkctl::wire::connect::ConnectRequest;
use zkctl::wire::frame;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::words::Mode;

const WRITERS: u64 = 3;
/// Acknowledged writes that show that an ensemble goes on.
const GOES_ON: u64 = 60;
/// Writes that may be made beyond those that a test waits for.
const SLACK: u64 = 2000;
/// What the core ends a server with whose disk failed.
const DISK_FAILED: i32 = 1;

/// A fault, and what the server says of it.
#[derive(Clone, Copy, Debug)]
struct Fault {
    name: &'static str,
    /// Which system calls fail.
    calls: &'static str,
    how: &'static str,
    words: &'static str,
}

const EIO: Fault =
    Fault { name: "fault: fdatasync EIO", calls: "fdatasync", how: "error=EIO", words: "Input/output error" };
const ENOSPC: Fault = Fault {
    name: "fault: write ENOSPC",
    calls: "pwrite64,pwritev",
    how: "error=ENOSPC",
    words: "No space left on device",
};

fn rounds() -> u64 {
    setting("DISK_FAULT_ROUNDS", 1)
}

/// Where strace writes what it sees of a server.
fn trace_file(server: &Server) -> PathBuf {
    server.data().with_file_name("strace")
}

/// The server ends by itself, saying which file and why.
fn assert_ends(server: &mut Server, writers: &Writers, words: &str) {
    let status = until("the server whose disk failed ends", || {
        // Writers that hold back must go on: a server that finds no room for a snapshot skips it, and only its log fills the disk.
        writers.wait_for(1);
        server.ended()
    });
    let said = server.complete_log();
    assert_eq!(status.code(), Some(DISK_FAILED), "{said}");
    let reason = said.lines().find(|l| l.starts_with("zkctl serve: ")).unwrap_or_else(|| panic!("{said}"));
    let directory = server.data().display().to_string();
    assert!(reason.contains(words) && reason.contains(&directory), "{reason}");
    assert!(reason.contains("may have reached the disk in part"), "{reason}");
}

/// The calls on each file, from its first failed one on. Where the calls of threads overlap, strace splits each into two lines.
fn calls_since_failure(lines: &[String]) -> BTreeMap<&str, u64> {
    let (mut failed, mut file_of_thread) = (BTreeMap::new(), BTreeMap::new());
    for line in lines {
        let thread = line.split(' ').next();
        if let Some(path) = line.split(['<', '>']).nth(1).filter(|text| !text.starts_with("... ")) {
            file_of_thread.insert(thread, (path, false));
        }
        let Some((path, is_counted)) = file_of_thread.get_mut(&thread) else { continue };
        let begins = !line.contains("<... ") && line.contains('<');
        if !*is_counted && (line.contains("(INJECTED)") || begins && failed.contains_key(path)) {
            *failed.entry(*path).or_default() += 1;
            *is_counted = true;
        }
    }
    failed
}

#[test]
fn overlapping_syncs_of_two_files_are_told_from_a_retry() {
    let lines = [
        "60  fdatasync(17</log> <unfinished ...>",
        "53  fdatasync(19</durable> <unfinished ...>",
        "60  <... fdatasync resumed>)          = -1 EIO (Input/output error) (INJECTED)",
        "53  <... fdatasync resumed>)          = -1 EIO (Input/output error) (INJECTED)",
        "53  +++ exited with 0 +++",
        "60  fdatasync(17</log> <unfinished ...>",
    ]
    .map(str::to_owned);
    assert_eq!(calls_since_failure(&lines[..5]), BTreeMap::from([("/durable", 1), ("/log", 1)]));
    assert_eq!(calls_since_failure(&lines), BTreeMap::from([("/durable", 1), ("/log", 2)]));
}

/// After a failure the same file is not tried a second time: the page cache may claim what the disk lacks.
fn assert_not_retried(strace: &Strace) {
    let lines = strace.lines();
    let failed = calls_since_failure(&lines);
    assert!(!failed.is_empty(), "void: nothing failed");
    assert!(failed.values().all(|count| *count == 1), "tried again: {failed:?}");
}

fn strike(ensemble: &mut Ensemble, writers: &Writers, victim: usize, fault: Fault) {
    let server = &mut ensemble.servers[victim];
    let strace = Strace::of_process(server.pid(), fault.calls, fault.how, &trace_file(server));
    assert_ends(server, writers, fault.words);
    assert_not_retried(&strace);
    drop(strace);
    writers.wait_for(GOES_ON);
    ensemble.servers[victim].start();
    check(ensemble, writers);
}

fn failing(name: &str, fault: Fault) {
    let mut ensemble = Ensemble::three(name, "");
    let writers = Writers::start(&ensemble.addresses(), WRITERS);
    for _ in 0..rounds() {
        writers.wait_for(GOES_ON);
        let leader = ensemble.leader();
        strike(&mut ensemble, &writers, leader, fault);
        let follower = ensemble.follower();
        strike(&mut ensemble, &writers, follower, fault);
    }
    finish(&ensemble, writers, fault.name, 2 * rounds());
}

#[test]
fn a_failed_sync_ends_the_server_and_is_never_retried() {
    failing("eio", EIO);
}

#[test]
fn a_write_without_room_ends_the_server() {
    failing("enospc", ENOSPC);
}

#[test]
fn a_follower_with_a_slow_disk_holds_up_nobody() {
    let ensemble = Ensemble::three("slow", "");
    let writers = Writers::start(&ensemble.addresses(), WRITERS);
    let follower = &ensemble.servers[ensemble.follower()];
    let strace = Strace::of_process(follower.pid(), "fdatasync", "delay_enter=300000", &trace_file(follower));
    until("its disk is slow", || strace.lines().first().cloned());
    // Three hundred writes would take it minutes, were each waited for.
    writers.wait_for(300);
    assert_eq!(follower.mode(), Some(Mode::Follower));
    drop(strace);
    finish(&ensemble, writers, "fault: slow sync", 1);
}

/// Short ticks: syncLimit is a second.
const SHORT_TICKS: &str = "tickTime=200\ninitLimit=25\nsyncLimit=5\nmaxSessionTimeout=60000\n";
/// Longer than any test waits.
const FOR_EVER: &str = "delay_enter=600000000";

/// While one thread waits for the disk the other one serves: pings are answered.
#[test]
fn a_leader_whose_disk_stalls_hands_over() {
    let ensemble = Ensemble::three("stall", SHORT_TICKS);
    let writers = Writers::start(&ensemble.addresses(), WRITERS);
    writers.wait_for(GOES_ON);
    for _ in 0..rounds() {
        let leader = ensemble.leader();
        let server = &ensemble.servers[leader];
        let stalls =
            || server.complete_log().matches("disk has not finished a write within syncLimit").count();
        let before = stalls();
        let strace = Strace::of_log(server.pid(), "fdatasync", FOR_EVER, &trace_file(server));
        let others = || (0..3).filter(|i| *i != leader);
        until("another leads", || others().find(|i| ensemble.servers[*i].mode() == Some(Mode::Leader)));
        writers.wait_for(GOES_ON);
        // It answers, and serves nobody what it cannot keep up with.
        assert_eq!(server.mode(), None, "it neither leads nor follows");
        until("the stall is logged", || stalls() > before);
        assert!(server.word("ruok").is_some(), "it lives");
        drop(strace);
        until("it follows when its disk has answered", || {
            (server.mode() == Some(Mode::Follower)).then_some(())
        });
        check(&ensemble, &writers);
    }
    finish(&ensemble, writers, "fault: stalled leader", rounds());
}

/// Every system call that can wait for a disk.
const FILE_CALLS: &str = "fdatasync,fsync,sync_file_range,openat,open,read,pread64,pwrite64,pwritev,write,getdents64,\
                          newfstatat,fstat,statx,rename,renameat2,unlink,unlinkat,ftruncate,fallocate,mkdir";

/// Files that belong to the log. While one thread waits for them, the other one serves.
const LOG_FILES: [&str; 4] =
    ["/version-2/log.", "/version-2/zkctl.", "/version-2>", "/version-2\", O_RDONLY"];

/// What a server that leads does in its ordinary life: writes, snapshots, new segments, words, lines of its log.
#[test]
fn the_threads_that_serve_touch_no_file_but_the_log() {
    let ensemble = Ensemble::three("no-disk-call", "snapCount=200\npreAllocSize=64\n");
    let writers = Writers::start(&ensemble.addresses(), WRITERS);
    let server = &ensemble.servers[ensemble.leader()];
    let snapshots = server.files("snapshot.").len();
    let strace = Strace::of_log(server.pid(), FILE_CALLS, "delay_enter=1", &trace_file(server));
    writers.wait_for(1000);
    until("a snapshot is written", || (server.files("snapshot.").len() > snapshots).then_some(()));
    for word in ["srvr", "stat", "conf", "mntr"] {
        assert!(server.word(word).is_some_and(|answer| !answer.is_empty()), "{word}");
    }
    // Sockets and the waker are read and written too; a file has a path.
    let is_log = |line: &String| LOG_FILES.iter().any(|name| line.contains(name));
    let (log, other): (Vec<_>, Vec<_>) =
        strace.lines().into_iter().filter(|line| line.contains("</")).partition(is_log);
    assert!(!log.is_empty() && other.is_empty(), "{other:#?}");
    drop(strace);
    finish(&ensemble, writers, "fault: traced", 1);
}

/// A leader's disk hangs for ever: until it hands over, after syncLimit, its clients read and its words are answered.
#[test]
fn reads_go_on_while_the_leaders_disk_hangs() {
    reads_beside_a_hanging_disk("hanging-reads");
}

#[test]
#[ignore = "limits times, so it needs an idle machine: make soak"]
fn a_leader_reads_quickly_while_its_disk_hangs() {
    let took = reads_beside_a_hanging_disk("hanging-timed-reads");
    assert!(took.iter().all(|took| *took < Duration::from_millis(100)), "{took:?}");
}

/// The times of 100 reads, each with an `mntr`.
fn reads_beside_a_hanging_disk(name: &str) -> Vec<Duration> {
    let ensemble = Ensemble::three(name, "syncLimit=60\n");
    let server = &ensemble.servers[ensemble.leader()];
    let mut reader = Client::of(server.address());
    reader.create("/read", b"before");
    let mut writer = Client::of(server.address());
    let strace = Strace::of_log(server.pid(), "fdatasync", FOR_EVER, &trace_file(server));
    let stuck = thread::spawn(move || writer.call(OpCode::SetData, set_body("/read", b"after")).is_ok());
    until("the disk hangs", || strace.lines().first().cloned());
    let mut took = Vec::new();
    for _ in 0..100 {
        let began = Instant::now();
        assert_eq!(reader.get("/read").0, b"before");
        assert!(server.word("mntr").is_some_and(|answer| answer.contains("zk_server_state\tleader")));
        took.push(began.elapsed());
    }
    assert!(strace.lines().iter().all(|call| !call.contains(") = ")), "void: a sync has returned");
    drop(strace);
    let _ = stuck.join();
    ensemble.wait_serving();
    took
}

#[test]
fn a_full_disk_ends_the_server_and_room_brings_it_back() {
    // Without marks the server does not leave in time, as when its disk fills up between two measurements.
    let blind = "zkctl.disk.softMb=0\nzkctl.disk.hardMb=0\n";
    let mut disks = DiskEnsemble::three("full", &format!("snapCount=100\npreAllocSize=64\n{blind}"));
    let writers = Writers::start(&disks.ensemble.addresses(), WRITERS).hold_back(SLACK);
    for round in 0..rounds() {
        // The snapshots of earlier rounds would fill a second disk, and the quorum would be lost.
        for server in &disks.ensemble.servers {
            server.files("snapshot.").iter().rev().skip(3).for_each(|old| fs::remove_file(old).unwrap());
        }
        writers.wait_for(GOES_ON);
        let victim = if round % 2 == 0 { disks.ensemble.follower() } else { disks.ensemble.leader() };
        let ballast = fill(&disks.ensemble.servers[victim].data(), 200 << 10);
        assert_ends(&mut disks.ensemble.servers[victim], &writers, "No space left on device");
        writers.wait_for(GOES_ON);
        fs::remove_file(ballast).unwrap();
        disks.ensemble.servers[victim].start();
        disks.wait_serving();
        check(&disks.ensemble, &writers);
    }
    finish(&disks.ensemble, writers, "fault: disk full", rounds());
}

/// Their sessions cannot be written, and the clients have long tried elsewhere.
#[test]
fn connections_that_wait_for_a_hanging_disk_are_let_go() {
    let ensemble = Ensemble::standalone("hanging-sessions", "");
    let server = &ensemble.servers[0];
    let strace = Strace::of_log(server.pid(), "fdatasync", FOR_EVER, &trace_file(server));
    let hello = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms: 4000,
        session: 0,
        password: &[0; 16],
        read_only: Some(false),
    };
    let mut bytes = Vec::new();
    let open = frame::begin(&mut bytes);
    hello.encode(&mut bytes);
    open.end(&mut bytes);
    let begin = |_| {
        let mut stream = TcpStream::connect(server.address()).unwrap();
        stream.write_all(&bytes).unwrap();
        stream
    };
    let waiting: Vec<_> = (0..50).map(begin).collect();
    let connections = || server.report().map(|report| report.connections);
    until("they are all there", || connections().filter(|count| *count > 50));
    // Only whoever asks is left.
    until("they are let go", || connections().filter(|count| *count <= 1));
    drop((waiting, strace));
}

/// The median of a client's reads while another writes, one at a time.
fn median_read(reader: &mut Client) -> Duration {
    let mut took: Vec<Duration> = (0..1000)
        .map(|_| {
            let from = Instant::now();
            reader.get("/beside");
            from.elapsed()
        })
        .collect();
    took.sort();
    took[took.len() / 2]
}

/// An ordinary cloud disk takes 2 to 4 ms for a sync. Once each read waited for half of one.
#[test]
#[ignore = "compares times, so it needs an idle machine: make soak"]
fn reads_beside_a_writer_do_not_wait_for_a_slow_disk() {
    let ensemble = Ensemble::standalone("slow-reads", "");
    let server = &ensemble.servers[0];
    let mut reader = Client::of(server.address());
    reader.create("/beside", b"");
    let mut client = Client::of(server.address());
    let writer = Writer::start(Duration::ZERO, move || move || client.set("/beside", b"on"));
    // Being traced takes time as well, so that both are.
    let mut beside = |sync: &str| {
        let strace = Strace::of_log(server.pid(), "fdatasync", sync, &trace_file(server));
        until("syncs are traced", || strace.lines().first().cloned());
        median_read(&mut reader)
    };
    let (calm, slow) = (beside("delay_enter=1"), beside("delay_enter=3000"));
    writer.end();
    eprintln!("median read: {calm:?} beside a quick disk, {slow:?} beside a slow one");
    // Below a tenth of a millisecond it is the machine that is measured.
    assert!(slow < 2 * calm.max(Duration::from_micros(100)), "{slow:?} instead of {calm:?}");
}
