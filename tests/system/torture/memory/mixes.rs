//! Loads that need memory, alone and in random mixes. No server aborts, and no write is refused below 90 % of the limit.
//!
//! `MEMORY_SEED` is the first seed, and `MEMORY_SECONDS` says for how long further ones are tried.
//! `MEMORY_ROUNDS` and `MEMORY_ZNODES_LEFT` are the other arguments of `mix`.

use super::limited::{Limit, Limited, metric, status_mb};
use super::undersized::outgrow_a_follower;
use super::workload::Workload;
use harness::client::Client;
use harness::run_dir::{freeze, signal};
use harness::wait::setting;
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// Clients that do not read keep their sessions, and a paused follower its link.
pub(super) const PATIENT: &str =
    "minSessionTimeout=300000\nmaxSessionTimeout=300000\nsyncLimit=60\ninitLimit=60\n";

fn fill_at_random(load: &mut Workload<'_>, percent: u64) {
    let longest = [300, 2000, 5000, 20_000, 65_000, 130_000, 500_000, 1_000_000][load.prng.below(8) as usize];
    let (name_len, lengths) = match load.prng.below(6) {
        0 => (load.prng.between(16, 250) as usize, (0, 40)),
        1 | 2 => (10, (0, longest)),
        _ => (10, (longest, longest)),
    };
    eprintln!("  fill to {percent} % with names of {name_len} and values of {lengths:?} bytes");
    load.fill(percent, name_len, lengths);
}

/// The seed chooses the memory of each server, the kind of limit and the steps. `deleteall` takes a round trip for each znode, so at most
/// `znodes_left` are left to it.
fn mix(seed: u64, rounds: u64, znodes_left: u64) {
    let (mb, limit) = (128 << (seed % 3), if seed % 4 == 3 { Limit::Rlimit } else { Limit::Cgroup });
    let others_mb = if seed % 5 >= 3 { 2 * mb } else { mb };
    eprintln!("MEMORY_SEED={seed}: {mb} MB in one server and {others_mb} MB in the others, {limit:?}");
    let mut limited = Limited::start(3, limit, others_mb, &format!("{PATIENT}maxClientCnxns=0\n"));
    if others_mb > mb {
        outgrow_a_follower(&mut limited, mb);
    }
    let ensemble = &limited.ensemble;
    let (mut load, follower) = (Workload::new(ensemble, seed), &ensemble.servers[ensemble.follower()]);
    for _ in 0..rounds {
        let (server, count) = (&ensemble.servers[load.prng.below(3) as usize], load.prng.below(20));
        let _watchers = load.deaf_watchers(server, count as usize);
        let (slow, outage_ms) = (load.prng.below(80), load.prng.below(3001));
        eprintln!("  {slow} senders are slow, with an outage of {outage_ms} ms");
        load.upload_slowly(slow as usize, Duration::from_millis(outage_ms));
        let stalled = if seed % 5 == 1 { 0 } else { load.prng.below(100) };
        eprintln!("  {stalled} senders stall");
        let _senders = load.stalled_senders(stalled as usize);
        let lags = load.prng.chance(1, 2);
        if lags {
            eprintln!("  a follower lags");
            freeze(follower.pid());
        }
        let eighths = load.prng.between(2, 7);
        load.thin_out(eighths);
        fill_at_random(&mut load, 70);
        fill_at_random(&mut load, 100);
        load.read_slowly(30, 8);
        if lags {
            signal(follower.pid(), Signal::CONT);
        }
        load.overwrite(30);
        load.list();
        Client::of(follower.address()).sync();
        let peaks = Vec::from_iter(ensemble.servers.iter().map(|server| status_mb(server, "VmHWM:")));
        let now = Vec::from_iter(ensemble.servers.iter().map(|server| status_mb(server, "RssAnon:")));
        eprintln!("  resident MB: {now:?}, and with the binary at most {peaks:?}");
    }
    while metric(load.leader, "zk_znode_count") > znodes_left {
        load.thin_out(6);
    }
    load.clear_with_zkctl();
    ensemble.wait_serving();
    for server in &ensemble.servers {
        Client::of(server.address()).sync();
        assert!(metric(server, "zk_tree_bytes") < 1 << 20);
    }
}

#[test]
#[ignore = "is a long search: make gate-slow"]
fn a_mix_of_loads_fits_into_128_mb() {
    mix(0, 2, 5000);
}

#[test]
#[ignore = "is a long search: make gate-slow"]
fn a_mix_of_loads_fits_into_the_smallest_of_unequal_servers() {
    mix(9, 1, 5000);
}

#[test]
#[ignore = "is a long search: make gate-slow"]
fn freed_pages_are_filled_again_under_an_rlimit() {
    mix(507_771_523, 3, 1000);
}

#[test]
#[ignore = "puts load on real servers: make gate-slow"]
fn large_writes_go_on_beside_stalled_senders() {
    for fronts in [0, 2] {
        let lines = format!("{PATIENT}maxClientCnxns=0\nzkctl.fronts={fronts}\n");
        let limited = Limited::start(1, Limit::Cgroup, 256, &lines);
        let mut load = Workload::new(&limited.ensemble, 1);
        let _senders = load.stalled_senders(100);
        load.fill(100, 10, (500_000, 500_000));
        load.leader.wait_for_log("in the middle of a request");
    }
}

#[test]
#[ignore = "puts load on real servers: make gate-slow"]
fn slow_senders_and_an_outage_cost_no_connection_beside_an_empty_and_a_full_tree() {
    for (percent, fronts) in [(0, 0), (100, 0), (100, 2)] {
        let lines = format!("{PATIENT}maxClientCnxns=0\nzkctl.fronts={fronts}\n");
        let limited = Limited::start(1, Limit::Cgroup, 256, &lines);
        let mut load = Workload::new(&limited.ensemble, 1);
        load.fill(percent, 10, (500_000, 500_000));
        load.upload_slowly(70, Duration::from_millis(2500));
    }
}

#[test]
#[ignore = "writes gigabytes: make soak-memory"]
fn many_mixes_of_loads_fit() {
    let began = Instant::now();
    for seed in setting("MEMORY_SEED", 1).. {
        mix(seed, setting("MEMORY_ROUNDS", 6), setting("MEMORY_ZNODES_LEFT", 500_000));
        if began.elapsed().as_secs() >= setting("MEMORY_SECONDS", 0) {
            return;
        }
    }
}

#[test]
#[ignore = "writes gigabytes: make soak-memory"]
fn a_snapshot_and_watchers_give_way_to_the_tree_after_deletes() {
    mix(120_283_201, 2, 1000);
}

#[test]
#[ignore = "puts load on real servers: make gate-slow"]
fn a_queue_that_fills_the_tree_can_be_listed_and_deleted() {
    let limited = Limited::start(1, Limit::Rlimit, 128, PATIENT);
    let mut load = Workload::new(&limited.ensemble, 1);
    load.fill(100, 190, (0, 0));
    load.list();
    load.clear_with_zkctl();
}

#[test]
#[ignore = "writes gigabytes: make gate-slow"]
fn values_of_other_sizes_replace_each_other() {
    for (limit, mb) in [(Limit::Rlimit, 384), (Limit::Cgroup, 256)] {
        let limited = Limited::start(1, limit, mb, PATIENT);
        let mut load = Workload::new(&limited.ensemble, 1);
        for len in [20_000, 5000, 50_000, 0, 1000, 1_000_000, 300, 9000] {
            load.fill(100, 10, (len, len));
            eprintln!(
                "{mb} MB, {limit:?}, values of {len} bytes: {} MB resident",
                status_mb(load.leader, "RssAnon:")
            );
            load.thin_out(7);
        }
        load.list();
    }
}

#[test]
#[ignore = "puts load on real servers: make gate-slow"]
fn slow_readers_stay_connected_beside_an_empty_and_a_full_tree() {
    for (percent, fronts) in [(0, 0), (100, 2)] {
        let limited = Limited::start(1, Limit::Rlimit, 256, &format!("{PATIENT}zkctl.fronts={fronts}\n"));
        let mut load = Workload::new(&limited.ensemble, 1);
        load.fill(percent.max(1), 10, (500_000, 500_000));
        load.read_slowly(100, 10);
    }
}
