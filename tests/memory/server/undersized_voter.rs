//! A voter that starts with too little memory for the tree.

use crate::client::{connect, create, request, take};
use harness::client::delete_body;
use harness::memory::cluster::MemoryCluster;
use harness::memory::settings::TICK_MS;
use zkctl_core::server::{Event, MemoryLimit, Server, ServerParts};
use zkctl_core::storage::DiskSpaceThresholds;
use zkctl_core::zab::Service;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;

const AMPLE: u64 = 64 << 20;
const SMALL: u64 = 1 << 20;
/// Twenty of these fill the small limit.
static VALUE: [u8; 50_000] = [7; 50_000];
/// Long enough for an election and a leadership transfer.
const SETTLE_MS: u64 = 5000;

fn with_capacity<const BYTES: u64>(mut parts: ServerParts) -> Server {
    parts.settings.storage.disk_space = DiskSpaceThresholds { soft: Some(0), hard: Some(0) };
    parts.memory.capacity = Some(BYTES);
    Server::new(parts)
}

struct Ensemble {
    stage: MemoryCluster,
    connections: u64,
    znodes: usize,
}

impl Ensemble {
    /// Server 3 leads, and the tree takes twice the small limit.
    fn new() -> Ensemble {
        let mut stage = MemoryCluster::ensemble_made(&[1, 2, 3], None, with_capacity::<AMPLE>);
        stage.pass(SETTLE_MS);
        let mut ensemble = Ensemble { stage, connections: 0, znodes: 0 };
        assert!(ensemble.leads(3));
        (0..40).for_each(|_| assert_eq!(ensemble.grow(3), ErrorCode::OK));
        ensemble
    }

    fn leads(&self, sid: i64) -> bool {
        matches!(self.stage.server(sid).service(), Service::Leading(_))
    }

    fn kill(&mut self, sid: i64) {
        self.stage.kill(sid);
        self.stage.pass(SETTLE_MS);
    }

    fn start(&mut self, sid: i64, make: fn(ServerParts) -> Server) {
        self.stage.start_again(sid, make);
        self.stage.pass(SETTLE_MS);
    }

    fn restart(&mut self, sid: i64, make: fn(ServerParts) -> Server) {
        self.kill(sid);
        self.start(sid, make);
    }

    fn ask(&mut self, sid: i64, request: &[u8]) -> ErrorCode {
        self.connections += 1;
        connect(&mut self.stage, sid, self.connections);
        self.stage.client_says(sid, self.connections, request);
        let reply = take(&mut self.stage, sid, self.connections);
        ErrorCode(i32::from_be_bytes(reply[16..20].try_into().unwrap()))
    }

    fn grow(&mut self, sid: i64) -> ErrorCode {
        let error = self.ask(sid, &create(1, &format!("/n{}", self.znodes), &VALUE));
        self.znodes += usize::from(error.is_ok());
        error
    }

    fn shrink_to(&mut self, sid: i64, znodes: usize) {
        while self.znodes > znodes {
            self.znodes -= 1;
            let delete = request(1, OpCode::Delete, &delete_body(&format!("/n{}", self.znodes)));
            assert_eq!(self.ask(sid, &delete), ErrorCode::OK);
        }
        self.stage.pass(SETTLE_MS);
    }

    fn report_headroom(&mut self, sid: i64, bytes: u64) {
        let limit = MemoryLimit { capacity: Some(SMALL), tree_setting: None, headroom: Some(bytes) };
        self.stage.give(sid, Event::Memory(limit));
    }
}

#[test]
fn its_limit_does_not_bind_the_others_while_it_runs_or_afterwards() {
    let mut ensemble = Ensemble::new();
    ensemble.restart(1, with_capacity::<SMALL>);
    assert_eq!(ensemble.grow(1), ErrorCode::OK);
    ensemble.kill(1);
    assert_eq!(ensemble.grow(3), ErrorCode::OK);
    // Each of them learns from the other which limit does not count.
    for sid in [3, 2] {
        ensemble.restart(sid, with_capacity::<AMPLE>);
        assert_eq!(ensemble.grow(sid), ErrorCode::OK);
    }
}

#[test]
fn a_tree_that_has_grown_while_it_was_down_counts() {
    let mut ensemble = Ensemble::new();
    ensemble.shrink_to(3, 5);
    ensemble.kill(1);
    (0..35).for_each(|_| assert_eq!(ensemble.grow(3), ErrorCode::OK));
    ensemble.start(1, with_capacity::<SMALL>);
    assert_eq!(ensemble.grow(3), ErrorCode::OK);
}

#[test]
fn its_limit_binds_while_the_quorum_needs_it() {
    let mut ensemble = Ensemble::new();
    ensemble.restart(1, with_capacity::<SMALL>);
    ensemble.kill(2);
    assert_eq!(ensemble.grow(3), ErrorCode::BADARGUMENTS);
    ensemble.start(2, with_capacity::<AMPLE>);
    assert_eq!(ensemble.grow(3), ErrorCode::OK);
    ensemble.restart(2, with_capacity::<SMALL>);
    assert_eq!(ensemble.grow(3), ErrorCode::BADARGUMENTS);
}

#[test]
fn its_limit_binds_long_before_sync_limit_once_a_larger_voter_is_gone() {
    for (gone, left) in [(2, 3), (3, 2)] {
        let mut ensemble = Ensemble::new();
        ensemble.restart(1, with_capacity::<SMALL>);
        ensemble.stage.kill(gone);
        while !ensemble.leads(left) {
            ensemble.stage.pass(10);
        }
        ensemble.stage.pass(TICK_MS / 2);
        assert_eq!(ensemble.grow(left), ErrorCode::BADARGUMENTS);
    }
}

#[test]
fn its_limit_binds_once_the_tree_has_fitted_and_also_after_a_restart_with_a_full_tree() {
    let mut ensemble = Ensemble::new();
    ensemble.restart(1, with_capacity::<SMALL>);
    ensemble.shrink_to(3, 10);
    assert!((0..15).any(|_| ensemble.grow(3) == ErrorCode::BADARGUMENTS));
    ensemble.restart(1, with_capacity::<SMALL>);
    assert_eq!(ensemble.grow(3), ErrorCode::BADARGUMENTS);
}

#[test]
fn it_is_not_elected_although_it_has_the_highest_id() {
    let mut ensemble = Ensemble::new();
    [1, 2, 3].into_iter().for_each(|sid| ensemble.stage.kill(sid));
    ensemble.stage.start_again(3, with_capacity::<SMALL>);
    ensemble.stage.start_again(2, with_capacity::<AMPLE>);
    ensemble.stage.start_again(1, with_capacity::<AMPLE>);
    ensemble.stage.pass(500);
    assert!(ensemble.leads(2));
    ensemble.stage.pass(SETTLE_MS);
    assert_eq!(ensemble.grow(2), ErrorCode::OK);
    ensemble.stage.give(2, Event::Stop);
    ensemble.stage.pass(100);
    assert!(ensemble.leads(1), "a leadership transfer passes it over too");
}

#[test]
fn it_gives_up_a_leadership_that_it_has_won_with_the_newest_txn() {
    let mut ensemble = Ensemble::new();
    ensemble.restart(1, with_capacity::<SMALL>);
    ensemble.stage.kill(2);
    ensemble.ask(3, &request(1, OpCode::Delete, &delete_body("/n0")));
    ensemble.stage.kill(3);
    ensemble.start(2, with_capacity::<AMPLE>);
    assert!(ensemble.leads(2));
    assert!(ensemble.stage.log.iter().any(|line| line.contains("server 2 can become leader")));
}

#[test]
fn it_exits_before_the_growing_tree_has_used_up_its_memory() {
    let mut ensemble = Ensemble::new();
    ensemble.restart(1, with_capacity::<SMALL>);
    ensemble.report_headroom(1, 0);
    ensemble.stage.pass(SETTLE_MS);
    assert!(ensemble.stage.exits.is_empty(), "a tree that does not grow can be read and deleted");
    ensemble.report_headroom(1, 6 << 20);
    let mut grown = 0;
    while ensemble.stage.exits.is_empty() && grown < 5 << 20 {
        assert_eq!(ensemble.grow(3), ErrorCode::OK);
        grown += VALUE.len();
    }
    assert!(grown > 1 << 20, "{grown}");
    let (code, reason) = &ensemble.stage.exits[&1];
    assert!(*code == 1 && reason.contains("Give this server as much memory as the others"), "{reason}");
    assert_eq!(ensemble.grow(3), ErrorCode::OK);
}
