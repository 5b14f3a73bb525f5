//! Apache's servers and zkctl's go through the same disturbances, on real packets between network namespaces. The rules are those of
//! docs/operating/failover.md.
//!
//! Settings: `DISTURBANCE_SEED` chooses the cells, `DISTURBANCE_PART` (1 or 2) half of them, and `DISTURBANCE_CELL` those whose names
//! contain its text. With `ZKCTL_BEFORE`, that earlier release takes the place of this build.

mod cells;
mod clients;
mod trial;

use cells::{Cell, Condition, Kind, Memory, Victim};
use clients::{Noticed, TIMEOUT, Work};
use harness::engine::Engine;
use harness::wait::setting;
use std::env;
use std::sync::Mutex;
use std::thread;
use std::time::Duration;
use trial::{Outcome, Role};

const TICK: Duration = Duration::from_secs(2);
/// A disturbance up to this length must cost no client more than with Apache's servers.
const HICCUP: Duration = Duration::from_secs(3);
/// The interval of reports and of the onlookers' questions, and the time to begin a disturbance.
const IMPRECISION: Duration = Duration::from_secs(1);

fn own_engine() -> Engine {
    if env::var_os("ZKCTL_BEFORE").is_some() { Engine::Before } else { Engine::Zkctl }
}

impl Outcome {
    /// The clients that rule 2 is about.
    fn patient_clients(&self) -> impl Iterator<Item = &Noticed> {
        self.clients.iter().filter(|client| client.work != Work::Hasty)
    }

    /// The roles of the servers, and the work, of the patient clients that have noticed anything.
    fn harmed(&self) -> Vec<(Role, Work)> {
        let is_harmed = |client: &&Noticed| {
            client.disconnects() > 0 || client.failed_requests > 0 || self.expired.contains(&client.lock)
        };
        self.patient_clients()
            .filter(is_harmed)
            .map(|client| (self.roles[client.server], client.work))
            .collect()
    }

    fn columns(&self) -> String {
        let disconnects: usize = self.patient_clients().map(Noticed::disconnects).sum();
        let failed: u64 = self.patient_clients().map(|client| client.failed_requests).sum();
        let expired = self.patient_clients().filter(|client| self.expired.contains(&client.lock)).count();
        let of_followers =
            self.clients.iter().filter(|client| self.roles[client.server] == Role::OtherFollower);
        let wait_s = of_followers.map(|client| client.longest_wait_ms).max().unwrap() as f64 / 1000.0;
        let lock_s = self.dead_locks.iter().max().unwrap().as_secs_f64();
        format!(
            "{disconnects} / {failed} / {expired} / {} | {wait_s:.1} | {lock_s:.0}",
            self.held_twice.len()
        )
    }
}

/// How long the lock of a client may stay that has died at a server with this role.
fn dead_lock_limit(cell: Cell, outcome: &Outcome, role: Role) -> Duration {
    let (usual, sync_limit) = (TIMEOUT + TICK + IMPRECISION, TICK * cell.sync_limit_ticks());
    if cell.has_dead_observer() {
        // Only the first pause may cause an election. Another one may delay the expiry.
        2 * cell.length + usual + sync_limit
    } else if matches!(cell.victim, Victim::Leader | Victim::OneDirection | Victim::All) {
        // Nothing may be committed during the disturbance, and a new leader begins all timeouts again.
        outcome.disturbed_for + usual + sync_limit
    } else if role != Role::Leader && cell.victim.includes_link(role, Role::Leader) {
        // The timeout counts from when the leader hears of the client's last ping, which the disturbance delays.
        cell.length.min(sync_limit) + usual + sync_limit
    } else {
        usual
    }
}

/// The rules that zkctl has broken. `harmed_by_apache` are the clients that have noticed the same disturbance of Apache's servers.
fn violations(cell: Cell, own: &Outcome, harmed_by_apache: &[(Role, Work)]) -> Vec<String> {
    let mut found = Vec::new();
    if !own.held_twice.is_empty() {
        found.push(format!("{cell}: freed while their holders were connected: {:?}", own.held_twice));
    }
    for client @ (role, _) in own.harmed() {
        let is_replaced_leader = role == Role::Leader && own.is_leader_replaced;
        let is_promised =
            cell.length <= HICCUP || (cell.length <= TICK * cell.sync_limit_ticks() && !is_replaced_leader);
        if is_promised && !harmed_by_apache.contains(&client) {
            found.push(format!("{cell}: {client:?} has noticed what it does not notice with Apache"));
        }
    }
    for (role, stayed) in own.roles.into_iter().zip(&own.dead_locks) {
        if *stayed > dead_lock_limit(cell, own, role) {
            found.push(format!(
                "{cell}: the lock of a dead client of the {role:?} has stayed for {stayed:.1?}"
            ));
        }
    }
    found
}

/// Apache's clients notice nothing of these.
fn assert_unnoticed(victim: Victim, kind: Kind) -> Outcome {
    let cell = Cell {
        victim,
        kind,
        length: Duration::from_secs(2),
        memory: Memory::Small,
        condition: Condition::Usual,
    };
    let outcome = trial::run(cell, own_engine());
    assert_eq!(violations(cell, &outcome, &[]), [""; 0], "{outcome:#?}");
    outcome
}

#[test]
fn no_client_notices_a_short_outage_of_all_links() {
    assert_unnoticed(Victim::All, Kind::Outage);
}

#[test]
#[ignore = "puts load on real servers: make gate-slow"]
fn no_client_notices_a_short_outage_of_a_follower() {
    assert!(!assert_unnoticed(Victim::Follower, Kind::Outage).is_leader_replaced);
}

#[test]
#[ignore = "waits for dead clients' locks: make soak-disturbances"]
fn no_client_notices_a_short_pause_of_the_leader() {
    assert!(assert_unnoticed(Victim::Leader, Kind::Pause).is_leader_replaced);
}

/// Prints the rows of the table in results.md. `DISTURBANCE_JOBS` cells run at the same time.
#[test]
#[ignore = "takes a minute for each cell: make soak-disturbances"]
fn zkctl_is_no_worse_than_apache_in_any_cell() {
    let mut cells = cells::covering(setting("DISTURBANCE_SEED", 1));
    if let part @ 1.. = setting("DISTURBANCE_PART", 0) as usize {
        cells = cells.into_iter().skip(part - 1).step_by(2).collect();
    }
    let wanted = env::var("DISTURBANCE_CELL").unwrap_or_default();
    cells.retain(|cell| cell.to_string().contains(&wanted));
    assert!(!cells.is_empty(), "no cell's name contains {wanted:?}");
    let (queue, found) = (Mutex::new(cells.into_iter()), Mutex::new(Vec::new()));
    let next = || queue.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..setting("DISTURBANCE_JOBS", 1) {
            scope.spawn(|| {
                while let Some(cell) = next() {
                    let [apache, own] =
                        [Engine::Apache39, own_engine()].map(|engine| trial::run(cell, engine));
                    eprintln!(
                        "| {} | {} | {} |",
                        cell.columns().join(" | "),
                        apache.columns(),
                        own.columns()
                    );
                    found.lock().unwrap().extend(violations(cell, &own, &apache.harmed()));
                }
            });
        }
    });
    let found = found.into_inner().unwrap();
    assert!(found.is_empty(), "{found:#?}");
}
