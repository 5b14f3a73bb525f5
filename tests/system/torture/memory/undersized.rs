//! A follower that is restarted with too little memory for the tree.

use super::limited::{Limit, Limited, metric};
use super::mixes::PATIENT;
use harness::client::{Client, delete_body};
use harness::direct::shows;
use harness::project::Project;
use harness::wait::until;
use zkctl::wire::opcode::OpCode;

static VALUE: [u8; 100_000] = [7; 100_000];

/// Restarts a follower with `mb` of memory, which the tree exceeds. Creates must succeed until that follower has exited, or until
/// the others are nearly full. Returns whether it has exited. Afterwards the tree is empty, and the follower serves with `mb`.
pub(super) fn outgrow_a_follower(limited: &mut Limited, mb: u64) -> bool {
    let (leader, small) = (limited.ensemble.leader(), limited.ensemble.follower());
    let metric = |limited: &Limited, name| metric(&limited.ensemble.servers[leader], name);
    let (capacity, others_limit) = (limited.capacity(mb), metric(limited, "zk_tree_limit_bytes"));
    let (mut client, mut created) = (Client::of(limited.ensemble.servers[leader].address()), 0);
    let mut grow = || {
        (created..created + 5).for_each(|number| client.create(&format!("/u{number}"), &VALUE));
        created += 5;
    };
    while metric(limited, "zk_tree_bytes") < capacity * 11 / 10 {
        grow();
    }
    limited.ensemble.servers[small].stop();
    limited.resize(small, mb);
    limited.ensemble.servers[small].start();
    limited.ensemble.wait_serving();
    let status = format!("status --server {}", limited.ensemble.connect_string());
    let said = shows(&Project::empty("undersized"), &status, 10, &["it was started with too little memory"]);
    assert!(!said.contains("cannot grow"), "{said}");

    let mut exit = None;
    while exit.is_none() && metric(limited, "zk_tree_bytes") < others_limit * 85 / 100 {
        grow();
        exit = limited.ensemble.servers[small].ended();
    }
    if let Some(exit) = exit {
        let log = limited.ensemble.servers[small].complete_log();
        assert!(exit.code() == Some(1) && log.contains("its memory is nearly used up"), "{exit}: {log}");
    }
    limited.ensemble.servers[small].kill();
    grow();

    let deletes = (0..created).map(|number| (OpCode::Delete, delete_body(&format!("/u{number}"))));
    client.pipeline(&Vec::from_iter(deletes)).unwrap();
    // Its own database is still too large.
    limited.ensemble.servers[small].wipe();
    limited.ensemble.servers[small].start();
    limited.ensemble.wait_serving();
    until("its limit binds", || metric(limited, "zk_tree_limit_bytes") >> 10 == capacity >> 10);
    exit.is_some()
}

#[test]
#[ignore = "puts load on real servers: make gate-slow"]
fn the_tree_outgrows_a_follower_which_exits_with_advice() {
    assert!(outgrow_a_follower(&mut Limited::start(3, Limit::Cgroup, 512, PATIENT), 128));
}
