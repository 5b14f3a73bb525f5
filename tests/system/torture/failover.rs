//! What real clients notice when the leader is killed, hangs, or is cut off.
//!
//! A probe is a program in Java (with Curator), Go or Python (kazoo) that writes to one znode all the time. Each write names the
//! version that the one before has made, so a write that is applied twice or lost makes the next one fail. It prints its session,
//! and for each line of input what it has seen since the last one: answers, its longest pause in ms, disconnects, and errors.

use super::histories::network::{Network, Proxies};
use harness::client::{Client, get_body};
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble, three_servers};
use harness::paths::{installed, root, zkctl};
use harness::ports::free_port;
use harness::run_dir::{freeze, signal};
use harness::server::Server;
use harness::strace::Strace;
use harness::trees;
use harness::wait::{SetWhenDropped, setting, until};
use rustix::process::Signal;
use std::cell::RefCell;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};
use zkctl::wire::opcode::OpCode;
use zkctl::wire::words::Mode;

/// Long enough for a hold of a whole tick.
const SESSION_MS: u32 = 30_000;

#[derive(Clone, Copy, Debug)]
enum Language {
    Java,
    Go,
    Kazoo,
}

const LANGUAGES: [Language; 3] = [Language::Java, Language::Go, Language::Kazoo];

static GO_PROBE: LazyLock<PathBuf> = LazyLock::new(|| go_program("probe"));

/// Builds a program of `tests/processes/clients/go`.
pub(super) fn go_program(name: &str) -> PathBuf {
    let binary = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("go-{name}"));
    let mut go = Command::new("go");
    go.args(["build", "-o"]).arg(&binary).arg(format!("./{name}"));
    assert!(go.current_dir(root().join("tests/processes/clients/go")).status().unwrap().success(), "{go:?}");
    binary
}

/// Runs a Java program of `tests/processes/clients`, with Curator and the Java client.
pub(super) fn java_program(name: &str) -> Command {
    let mut java = Command::new("java");
    java.args(["-Xmx128m", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off"]);
    java.arg("-cp").arg(installed(root().join("target/originals/curator-5.9")).join("*"));
    java.arg(root().join(format!("tests/processes/clients/{name}.java")));
    java
}

/// A program that answers each line of input with one of output. It is killed when this is dropped.
pub(super) struct Dialogue {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl Dialogue {
    pub(super) fn start(command: &mut Command) -> Dialogue {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        Dialogue { output: BufReader::new(child.stdout.take().unwrap()), child }
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        assert!(self.output.read_line(&mut line).unwrap() > 0, "the program has exited");
        line.trim().to_owned()
    }

    pub(super) fn ask(&mut self) -> String {
        writeln!(self.child.stdin.as_mut().unwrap()).unwrap();
        self.line()
    }

    /// Ends its input, and returns its last line.
    pub(super) fn finish(mut self) -> String {
        drop(self.child.stdin.take());
        self.line()
    }
}

impl Drop for Dialogue {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Language {
    fn command(self) -> Command {
        let sources = root().join("tests/processes/clients");
        match self {
            Language::Java => java_program("FailoverProbe"),
            Language::Go => Command::new(&*GO_PROBE),
            Language::Kazoo => {
                let mut python = Command::new(installed(root().join("target/test-venv/bin/python")));
                python.arg(sources.join("failover_probe.py"));
                python
            }
        }
    }
}

#[derive(Debug, Default)]
struct Noticed {
    answers: u64,
    longest_ms: u64,
    disconnects: u64,
    errors: u64,
}

struct Probe {
    program: Dialogue,
    path: String,
}

impl Probe {
    /// `work` is `write`, or for Java also `read`.
    fn start(language: Language, servers: &str, session_ms: u32, work: &str) -> Probe {
        static STARTED: AtomicU32 = AtomicU32::new(0);
        let path = format!("/probe-{}", STARTED.fetch_add(1, Ordering::Relaxed));
        let mut program =
            Dialogue::start(language.command().args([servers, &path, &session_ms.to_string(), work]));
        // Its session, once it works.
        program.line();
        Probe { program, path }
    }

    fn add_news(&mut self, to: &mut Noticed) {
        let numbers: Vec<u64> = self.program.ask().split(' ').map(|number| number.parse().unwrap()).collect();
        to.answers += numbers[0];
        to.longest_ms = to.longest_ms.max(numbers[1]);
        to.disconnects += numbers[2];
        to.errors += numbers[3];
    }

    /// What it has noticed since the last call, up to a request that it begins after this one.
    fn noticed(&mut self) -> Noticed {
        let mut noticed = Noticed::default();
        self.add_news(&mut noticed);
        noticed.answers = 0;
        until("the probe is answered", || {
            self.add_news(&mut noticed);
            (noticed.answers >= 2).then_some(())
        });
        noticed
    }
}

/// Kills or freezes the leader, waits for the next one, calls `then`, and brings the old one back.
pub(super) fn fail_over(ensemble: &mut Ensemble, freezes: bool, then: impl FnOnce()) {
    let leader = ensemble.leader();
    if freezes {
        freeze(ensemble.servers[leader].pid())
    } else {
        ensemble.servers[leader].kill()
    }
    let others = || ensemble.servers.iter().enumerate().filter(|(at, _)| *at != leader);
    until("another server leads", || others().find(|(_, server)| server.mode() == Some(Mode::Leader)));
    then();
    if freezes {
        signal(ensemble.servers[leader].pid(), Signal::CONT)
    } else {
        ensemble.servers[leader].start()
    }
    ensemble.wait_serving();
}

/// The clients' server follows when the leader fails, and may be elected itself.
#[test]
fn clients_of_a_follower_notice_no_failover() {
    let mut ensemble = Ensemble::start("unnoticed", |dir| {
        let mut servers = three_servers(dir, "");
        servers.iter_mut().for_each(Server::enable_control_socket);
        servers
    });
    let address = ensemble.servers[1].address().to_string();
    let mut probes =
        LANGUAGES.map(|language| (language, Probe::start(language, &address, SESSION_MS, "write")));
    let kills = setting("FAILOVER_KILLS", 2);
    for round in 0..=kills {
        until("another server than the clients' leads", || {
            let leads = ensemble.leader() == 1;
            (!leads || ensemble.servers[1].admin_command("lead").is_ok()).then_some(())
        });
        ensemble.wait_serving();
        let freezes = round == kills;
        fail_over(&mut ensemble, freezes, || {
            for (language, probe) in &mut probes {
                let noticed = probe.noticed();
                eprintln!("round {round}, frozen: {freezes}, {language:?}: {noticed:?}");
                assert_eq!((noticed.disconnects, noticed.errors), (0, 0), "{language:?} in round {round}");
            }
        });
    }
    // The follower has not waited for syncLimit.
    ensemble.servers[1].wait_for_log("(zkctl.leader.silenceMs)");
    drop(probes);
    trees::assert_equal(&ensemble);
}

/// Three servers whose links to each other go through a network. With `hides`, no other server reaches the third's quorum port.
fn behind_proxies(name: &str, engine: Engine, lines: &str, hides: bool) -> (Ensemble, Network) {
    let network = RefCell::new(None);
    let ensemble = Ensemble::start(name, |dir| {
        let mut proxies = Proxies::default();
        let (ports, closed) = ([(); 3].map(|()| (free_port(), free_port())), free_port());
        let mut make = |me: usize| {
            let mut members = String::new();
            for (other, (mut quorum, mut election)) in (1..).zip(ports) {
                if other != me {
                    quorum = if hides && other == 3 { closed } else { proxies.open(me, other, quorum) };
                    election = proxies.open(me, other, election);
                }
                members += &format!("server.{other}=127.0.0.1:{quorum}:{election}\n");
            }
            let mut server =
                Server::new(dir.join(me.to_string()), free_port(), &format!("{COMMON}{lines}{members}"));
            server.identify(me);
            server.engine = engine;
            server
        };
        let servers = (1..=3).map(&mut make).collect();
        network.replace(Some(Network::begin(proxies)));
        servers
    });
    (ensemble, network.into_inner().unwrap())
}

fn isolate(network: &Network, server: usize) {
    for other in (0..3).filter(|at| *at != server) {
        network.hold(server + 1, other + 1);
        network.hold(other + 1, server + 1);
    }
}

/// A holder of Curator's lock with a session of 4 s is cut off together with its server, which goes on answering it.
fn holder_is_suspended_before_its_lock_is_free(name: &str, lines: &str, at_leader: bool) {
    let (ensemble, network) = behind_proxies(name, Engine::Zkctl, lines, false);
    let cut_off = if at_leader { ensemble.leader() } else { ensemble.follower() };
    let others = || (0..3).filter(|at| *at != cut_off);
    let mut holder =
        Probe::start(Language::Java, &ensemble.servers[cut_off].address().to_string(), 4000, "read");
    let mut rival =
        Client::connect(&others().map(|at| ensemble.servers[at].address()).collect::<Vec<_>>(), 0);
    rival.sync();
    let lock = format!("{}/lock", holder.path);
    assert_eq!(rival.get(&lock).1.num_children, 1);
    assert_eq!(holder.noticed().disconnects, 0);
    isolate(&network, cut_off);
    until("the lock is free", || {
        let children = rival.call(OpCode::GetChildren, get_body(&lock)).ok()?;
        (!children.err.is_ok() || children.body == [0; 4]).then_some(())
    });
    let mut noticed = Noticed::default();
    holder.add_news(&mut noticed);
    assert!(noticed.disconnects > 0, "the lock is free while its holder is connected: {noticed:?}");
}

#[test]
#[ignore = "waits for syncLimit: make soak-failover"]
fn a_lock_is_not_free_while_a_replaced_leader_serves_its_holder() {
    holder_is_suspended_before_its_lock_is_free("old-leader", "zkctl.leader.silenceMs=1500\n", true);
    holder_is_suspended_before_its_lock_is_free("old-leader", "", true);
}

#[test]
#[ignore = "waits for syncLimit: make soak-failover"]
fn a_lock_is_not_free_while_a_lone_follower_serves_its_holder() {
    holder_is_suspended_before_its_lock_is_free("lone-follower", "zkctl.leader.silenceMs=off\n", false);
    holder_is_suspended_before_its_lock_is_free("lone-follower", "", false);
}

/// Among equal servers the third is elected.
#[test]
fn two_servers_serve_beside_a_candidate_whose_quorum_port_is_unreachable() {
    let (ensemble, _network) = behind_proxies("unreachable", Engine::Zkctl, "initLimit=2\n", true);
    assert_ne!(ensemble.leader(), 2);
    Client::of(ensemble.servers[2].address()).create("/served", b"");
}

/// How long Curator stays connected to a follower that is cut off, or whose peers are killed.
fn time_until_suspended(engine: Engine, kills: bool) -> Duration {
    let (mut ensemble, network) = behind_proxies("minority", engine, "", false);
    let (leader, alone) = (ensemble.leader(), ensemble.follower());
    let mut probe =
        Probe::start(Language::Java, &ensemble.servers[alone].address().to_string(), SESSION_MS, "read");
    let mut noticed = probe.noticed();
    assert_eq!(noticed.disconnects, 0);
    if kills {
        ensemble.servers[3 - leader - alone].kill();
    }
    let began = Instant::now();
    if kills {
        ensemble.servers[leader].kill()
    } else {
        isolate(&network, alone)
    }
    until("Curator is suspended", || {
        probe.add_news(&mut noticed);
        noticed.disconnects > 0
    });
    began.elapsed()
}

#[test]
#[ignore = "limits times, so it needs an idle machine: make soak-failover"]
fn curator_in_a_minority_is_suspended_at_most_one_hold_later_than_with_apache() {
    // One tick, and the imprecision of the measurement.
    const HOLD: Duration = Duration::from_millis(2000 + 250);
    for kills in [true, false] {
        let [ours, apache] =
            [Engine::Zkctl, Engine::Apache39].map(|engine| time_until_suspended(engine, kills));
        eprintln!(
            "the others are killed: {kills}; suspended after {ours:.2?}, with Apache after {apache:.2?}"
        );
        assert!(ours <= apache + HOLD);
    }
}

fn assert_no_election_during(ensemble: &Ensemble, work: impl FnOnce()) {
    let elections = || {
        ensemble.servers.iter().map(|server| server.complete_log().matches("looking for a leader").count())
    };
    let before: Vec<usize> = elections().collect();
    work();
    assert_eq!(elections().collect::<Vec<_>>(), before, "elections that each server has begun");
}

#[test]
#[ignore = "takes all cores for LOAD_SECONDS: make soak-failover"]
fn there_is_no_election_under_full_load_beside_four_busy_loops() {
    let ensemble = Ensemble::three("loaded", "");
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let _ends_the_loops = SetWhenDropped(&is_over);
        for _ in 0..4 {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    std::hint::spin_loop()
                }
            });
        }
        assert_no_election_during(&ensemble, || {
            for mix in ["set", "app", "mixed", "create"]
                .iter()
                .cycle()
                .take(setting("LOAD_SECONDS", 600).div_ceil(10) as usize)
            {
                let mut bench = Command::new(zkctl());
                bench.args(["bench", "-m", mix, "-c", "32", "-p", "16", "-t", "10", "--warm-up", "0"]);
                assert!(bench.arg(ensemble.connect_string()).status().unwrap().success());
                // Ten minutes of logs would fill the disk.
                for server in &ensemble.servers {
                    let mut purge = Command::new(zkctl());
                    purge.args(["purge", "-n", "3", "-c"]).arg(server.data().with_file_name("zoo.cfg"));
                    assert!(purge.output().unwrap().status.success(), "{purge:?}");
                }
            }
        });
    });
}

#[test]
#[ignore = "waits for slow syncs: make soak-failover"]
fn there_is_no_election_while_syncs_take_three_seconds() {
    let ensemble = Ensemble::three("slow-syncs", "");
    let mut clients: Vec<_> = ensemble.servers.iter().map(|server| Client::of(server.address())).collect();
    clients[0].create("/a", b"");
    let slowed = |server: &Server| {
        Strace::of_process(
            server.pid(),
            "fdatasync,fsync",
            "delay_enter=3000000",
            &server.data().with_file_name("strace"),
        )
    };
    assert_no_election_during(&ensemble, || {
        let _straces: Vec<_> = ensemble.servers.iter().map(slowed).collect();
        for at in (0..3).cycle().take(9) {
            let began = Instant::now();
            clients[at].set("/a", b"slow");
            assert!(began.elapsed() >= Duration::from_secs(3), "void: the syncs are not slow");
        }
    });
}
