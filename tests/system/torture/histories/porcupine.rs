//! Histories that no code of this project records or judges: go-zookeeper's, by the linearizability checker Porcupine.

use super::nemesis::{Field, Nemesis};
use super::{short, start};
use crate::torture::failover::{Dialogue, fail_over, go_program};
use harness::ensemble::Ensemble;
use harness::wait::{setting, until};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;
use std::time::{Duration, Instant};
use zkctl::wire::words::Mode;
use zkctl_proto::prng::Prng;

static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| go_program("linearizable"));

/// `tests/processes/clients/go/linearizable`, which says what it does.
struct Clients(Dialogue);

impl Clients {
    fn start(servers: &[SocketAddr], path: &str, reads: &str) -> Clients {
        let servers = servers.iter().map(SocketAddr::to_string).collect::<Vec<_>>().join(",");
        Clients(Dialogue::start(Command::new(&*PROGRAM).args([&servers, path, reads])))
    }

    fn wait_for(&mut self, answers: u64) {
        let mut answered = || self.0.ask().parse::<u64>().unwrap();
        let before = answered();
        until("the clients are answered", || answered() >= before + answers);
    }

    /// `Ok`, `Illegal`, or `Unknown` if the search took too long.
    fn verdict(self) -> String {
        let line = self.0.finish();
        eprintln!(
            "Porcupine's verdict, answered operations of shallow and of deep sessions, writes with an unknown outcome: {line}"
        );
        line.split(' ').next().unwrap().to_owned()
    }
}

/// Holds back everything between the leader and the other servers, until one of these leads.
fn cut_off_leader(ensemble: &Ensemble, field: &Field) {
    let leader = ensemble.leader();
    let others = || (0..ensemble.servers.len()).filter(|at| *at != leader);
    for other in others() {
        field.hold(leader + 1, other + 1);
        field.hold(other + 1, leader + 1);
    }
    until("another server leads", || others().any(|at| ensemble.servers[at].mode() == Some(Mode::Leader)));
}

#[test]
#[ignore = "slow: make soak-failover"]
fn porcupine_accepts_reads_after_sync_through_failovers_and_rejects_stale_reads() {
    let (mut ensemble, field, servers) = start(&short(3, 0));
    let mut clients = Clients::start(&servers, "/sync", "sync");
    for freezes in [false, true] {
        clients.wait_for(200);
        fail_over(&mut ensemble, freezes, || clients.wait_for(100));
    }
    cut_off_leader(&ensemble, &field);
    clients.wait_for(100);
    field.heal();
    ensemble.wait_serving();
    // The control differs from here on only in its reads.
    let mut control = Clients::start(&servers, "/stale", "stale");
    let Field::Proxies(network) = &field else { unreachable!() };
    network.delay(ensemble.leader() + 1, ensemble.follower() + 1, 20);
    control.wait_for(1500);
    field.heal();
    assert_eq!([clients.verdict(), control.verdict()], ["Ok", "Illegal"]);
}

#[test]
#[ignore = "goes on for PORCUPINE_SECONDS: make soak-failover"]
fn porcupine_accepts_long_histories() {
    let (began, time) = (Instant::now(), Duration::from_secs(setting("PORCUPINE_SECONDS", 1800)));
    let mut prng = Prng::new(setting("HISTORY_SEED", 1));
    let sizes = [(3, 0), (5, 0), (3, 2)].into_iter().cycle();
    for (voters, observers) in sizes.take_while(|_| began.elapsed() < time) {
        let plan = short(voters, observers);
        let (mut ensemble, field, servers) = start(&plan);
        let (mut clients, mut nemesis) =
            (Clients::start(&servers, "/sync", "sync"), Nemesis::new(prng.split(), voters));
        for _ in 0..20 {
            clients.wait_for(500);
            nemesis.strike(&mut ensemble, &field);
        }
        ensemble.wait_serving();
        clients.wait_for(500);
        eprintln!("size {}: {:?}", plan.size(), nemesis.faults);
        assert_eq!(clients.verdict(), "Ok");
    }
}
