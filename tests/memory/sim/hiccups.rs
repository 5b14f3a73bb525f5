//! Short outages, pauses and slow links, with the default limits: a tick of 2 s, and a `syncLimit` of 10 s. Server 3 leads at first.

use harness::client::{ephemeral_body, set_body};
use harness::memory::client::{connect, connect_to_learner, create, exists, hello_of, request, take};
use harness::memory::cluster::MemoryCluster;
use harness::memory::scripted_leader::{LEARNER, Leader};
use zkctl_core::server::{Event, Server, ServerParts};
use zkctl_core::session::password;
use zkctl_core::zab::{Failover, Message, Service};
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::wire::opcode::{OpCode, xid};
use zkctl_proto::wire::request::PathIntRequest;
use zkctl_proto::wire::txn::Txn;
use zkctl_proto::zxid::Epoch;

const TICK_MS: u64 = 2000;
const SYNC_MS: u64 = 10_000;
const SERVERS: [i64; 3] = [1, 2, 3];
/// Each server's client is on this connection.
const CONN: u64 = 1;

fn server(mut parts: ServerParts, timeout_ms: i32, failover: Failover) -> Server {
    parts.settings.tick_ms = TICK_MS;
    parts.settings.zab.tick_ms = TICK_MS;
    parts.settings.session_ms = (timeout_ms, timeout_ms);
    parts.settings.zab.failover = failover;
    Server::new(parts)
}

fn by_default<const TIMEOUT_MS: i32>(parts: ServerParts) -> Server {
    server(parts, TIMEOUT_MS, Failover { hold_ms: TICK_MS, silence_ms: Some(TICK_MS / 2) })
}

fn turned_off<const TIMEOUT_MS: i32>(parts: ServerParts) -> Server {
    server(parts, TIMEOUT_MS, Failover { hold_ms: 0, silence_ms: None })
}

fn lock_of(sid: i64) -> String {
    format!("/lock-{sid}")
}

/// Three servers, each with a client that holds a lock.
fn ensemble(make: fn(ServerParts) -> Server) -> MemoryCluster {
    let mut stage = MemoryCluster::ensemble_made(&SERVERS, None, make);
    stage.pass(3000);
    assert_eq!(leader(&stage), 3);
    for sid in SERVERS {
        connect(&mut stage, sid, CONN);
        stage.client_says(sid, CONN, &request(2, OpCode::Create, &ephemeral_body(&lock_of(sid))));
    }
    stage.pass(500);
    stage.log.clear();
    stage
}

/// The leader of the latest epoch.
fn leader(stage: &MemoryCluster) -> i64 {
    SERVERS.into_iter().max_by_key(|sid| stage.server(*sid).zab().leading_epoch()).unwrap()
}

fn is_locked(stage: &MemoryCluster, sid: i64) -> bool {
    stage.server(leader(stage)).tree().find(&lock_of(sid)).is_some()
}

fn is_connected(stage: &MemoryCluster, sid: i64) -> bool {
    !stage.clients[&(sid, CONN)].closed
}

/// Time passes, and the clients of these servers show that they are alive.
fn live(stage: &mut MemoryCluster, servers: &[i64], ms: u64) {
    for passed in (0..ms).step_by(500) {
        for sid in servers {
            stage.client_says(*sid, CONN, &exists(9, "/", false));
        }
        stage.pass(500.min(ms - passed));
    }
}

fn write(stage: &mut MemoryCluster, sid: i64) {
    stage.client_says(sid, CONN, &create(3, &format!("/written-{sid}"), b""));
}

/// The reply to a create has the path only if it has succeeded, which a second application would not.
#[track_caller]
fn assert_written_once(stage: &mut MemoryCluster, sid: i64) {
    let replies = take(stage, sid, CONN);
    let path = format!("/written-{sid}");
    assert_eq!(memchr::memmem::find_iter(&replies, &path).count(), 1, "{path}: {:#?}", stage.log);
}

#[track_caller]
fn assert_all_connected(stage: &MemoryCluster) {
    for sid in SERVERS {
        assert!(is_connected(stage, sid) && is_locked(stage, sid), "server {sid}: {:#?}", stage.log);
    }
}

#[track_caller]
fn assert_no_election(stage: &MemoryCluster) {
    assert!(!stage.log.iter().any(|line| line.contains("looking for a leader")), "{:#?}", stage.log);
}

#[test]
fn an_outage_of_all_links_goes_unnoticed() {
    for outage_ms in [500, 2000, 8000] {
        let mut stage = ensemble(by_default::<10_000>);
        for (a, b) in [(1, 2), (1, 3), (2, 3)] {
            stage.cut(a, b);
        }
        SERVERS.into_iter().for_each(|sid| write(&mut stage, sid));
        live(&mut stage, &SERVERS, outage_ms);
        stage.end_cuts();
        live(&mut stage, &SERVERS, 1000);
        stage.heal();
        live(&mut stage, &SERVERS, 2 * SYNC_MS);
        assert_no_election(&stage);
        assert_all_connected(&stage);
        SERVERS.into_iter().for_each(|sid| assert_written_once(&mut stage, sid));
    }
}

#[test]
fn a_writer_hears_from_a_server_whose_disk_stalls() {
    let ping = request(xid::PING, OpCode::Ping, &[]);
    // A client that keeps sending requests sends no pings.
    let read = exists(9, "/", false);
    for (sid, sent) in [(1, &ping), (3, &ping), (1, &read), (3, &read)] {
        let mut stage = ensemble(by_default::<10_000>);
        take(&mut stage, sid, CONN);
        stage.stalled_disk = Some(sid);
        write(&mut stage, sid);
        for _ in 0..4 {
            stage.pass(2000);
            stage.client_says(sid, CONN, sent);
            assert_eq!(take(&mut stage, sid, CONN)[4..8], xid::PING.to_be_bytes());
        }
        while stage.release_bulk() {}
        assert_no_election(&stage);
        assert_written_once(&mut stage, sid);
    }
}

#[test]
pub(crate) fn a_follower_that_alone_misses_its_leader_stays() {
    let mut stage = ensemble(by_default::<10_000>);
    stage.cut(1, 3);
    write(&mut stage, 1);
    live(&mut stage, &SERVERS, 8000);
    stage.heal();
    assert_no_election(&stage);
    assert_all_connected(&stage);
    assert_written_once(&mut stage, 1);
}

#[test]
pub(crate) fn a_leader_that_answers_fresh_connections_stays() {
    let mut stage = ensemble(by_default::<10_000>);
    stage.stall(3, 1);
    stage.stall(3, 2);
    live(&mut stage, &SERVERS, 5000);
    stage.heal();
    assert_no_election(&stage);
}

#[test]
pub(crate) fn a_leader_whose_long_message_arrives_slowly_is_not_silent() {
    let mut stage = ensemble(by_default::<10_000>);
    stage.cut(3, 1);
    stage.cut(3, 2);
    for _ in 0..5 {
        stage.pass(700);
        stage.trickle(1, 4);
        stage.trickle(2, 4);
    }
    assert_no_election(&stage);
}

/// All three servers were suspended, and the leader is the last to run again.
#[test]
pub(crate) fn followers_that_were_paused_wait_for_their_leader() {
    let mut stage = ensemble(by_default::<10_000>);
    stage.pause(3);
    stage.suspend(3000);
    stage.pass(400);
    stage.resume(3);
    live(&mut stage, &SERVERS, 2000);
    assert_no_election(&stage);
}

/// The leader is replaced, while the client of each server writes.
fn pause_leader(stage: &mut MemoryCluster, pause_ms: u64) {
    let paused = leader(stage);
    let others: Vec<i64> = SERVERS.into_iter().filter(|sid| *sid != paused).collect();
    stage.pause(paused);
    others.iter().for_each(|sid| write(stage, *sid));
    stage.pass(1100);
    others.iter().for_each(|sid| assert_written_once(stage, *sid));
    live(stage, &others, pause_ms - 1100);
    // It proposes its client's write before it reads its links.
    write(stage, paused);
    stage.resume(paused);
    stage.pass(300);
    assert_ne!(leader(stage), paused);
    assert_written_once(stage, paused);
}

#[test]
fn observers_behind_masters_keep_their_clients_when_the_leader_is_cut_off() {
    const OBSERVERS: [i64; 2] = [4, 5];
    let make = |mut parts: ServerParts| {
        parts.settings.zab.observer_master_port = Some(2191);
        by_default::<10_000>(parts)
    };
    // The second time, one observer needs longer than a tick to join.
    for stall_ms in [0, 2500] {
        let mut stage = MemoryCluster::ensemble_observed(&OBSERVERS, make);
        stage.pass(3000);
        OBSERVERS.into_iter().for_each(|sid| connect(&mut stage, sid, CONN));
        [1, 2, 4, 5].into_iter().for_each(|sid| stage.cut(3, sid));
        OBSERVERS.into_iter().for_each(|sid| write(&mut stage, sid));
        stage.stalled_disk = (stall_ms > 0).then_some(4);
        stage.pass(1400 + stall_ms);
        while stage.release_bulk() {}
        for sid in OBSERVERS {
            assert!(is_connected(&stage, sid), "{:#?}", stage.log);
            assert_written_once(&mut stage, sid);
        }
    }
}

#[test]
fn a_paused_leader_is_replaced_and_keeps_its_clients() {
    for pause_ms in [1500, 3000] {
        let mut stage = ensemble(by_default::<10_000>);
        pause_leader(&mut stage, pause_ms);
        live(&mut stage, &SERVERS, 3 * SYNC_MS);
        assert_all_connected(&stage);
    }
}

fn with_little_memory(mut parts: ServerParts) -> Server {
    parts.memory.capacity = Some(16 << 20);
    by_default::<10_000>(parts)
}

/// The events are withheld over all the turns in which the DIFF is applied.
#[test]
fn the_events_of_a_long_diff_do_not_outgrow_the_budget() {
    let mut stage = ensemble(with_little_memory);
    let (path, mut watch) = (format!("/{:050000}", 0), Vec::new());
    PathIntRequest { path: &path, value: 0 }.encode(&mut watch);
    stage.client_says(3, CONN, &[create(3, &path, b""), request(4, OpCode::AddWatch, &watch)].concat());
    stage.pause(3);
    stage.pass(1100);
    for xid in 100..400 {
        stage.client_says(1, CONN, &request(xid, OpCode::SetData, &set_body(&path, b"")));
    }
    stage.resume(3);
    stage.pass(300);
    assert!(!is_connected(&stage, 3));
    assert!(stage.log.iter().any(|line| line.contains("zkctl.clientOutputMb")), "{:#?}", stage.log);
}

/// The txns are more than the next leader has in memory, more than its tree, and more than a small server can hold unapplied.
#[test]
fn a_paused_leader_that_has_missed_many_writes_keeps_its_clients() {
    for make in [by_default::<10_000>, with_little_memory] {
        for has_lost_write in [false, true] {
            let mut stage = ensemble(make);
            stage.client_says(3, CONN, &exists(4, "/last", true));
            stage.pause(3);
            stage.pass(1100);
            for xid in 100..160 {
                stage.client_says(1, CONN, &request(xid, OpCode::SetData, &set_body("/", &[7; 60_000])));
            }
            stage.client_says(1, CONN, &create(160, "/last", b""));
            live(&mut stage, &[1, 2], 1700);
            if has_lost_write {
                write(&mut stage, 3);
            }
            stage.resume(3);
            stage.pass(300);
            assert_all_connected(&stage);
            let received = &stage.clients[&(3, CONN)].bytes;
            assert_eq!(memchr::memmem::find_iter(received, "/last").count(), 1, "the watch has fired");
            if has_lost_write {
                assert_written_once(&mut stage, 3);
            }
            assert_eq!(stage.server(3).tree().digest(), stage.server(1).tree().digest());
        }
    }
}

/// Half a second passes, in which the link to server 1 carries up to 20 KB.
fn use_slow_link(stage: &mut MemoryCluster) {
    (0..20).for_each(|_| stage.trickle(1, 1000));
    live(stage, &[2, 3], 500);
}

/// Server 1 has got its history over a slow link, which writes have filled to 70 %. They wait for longer than `syncLimit`.
fn follower_with_long_backlog() -> MemoryCluster {
    let mut stage = ensemble(by_default::<30_000>);
    stage.pause(1);
    live(&mut stage, &[2, 3], 2 * SYNC_MS);
    (100..220).for_each(|xid| stage.client_says(3, CONN, &create(xid, &format!("/{xid}"), &[7; 6000])));
    // The search of the leader's log waits until the new link is slow.
    stage.holds_bulk = true;
    stage.resume(1);
    stage.pass(1000);
    stage.stall(3, 1);
    while stage.release_bulk() {}
    stage.holds_bulk = false;
    stage.log.clear();
    let missed = stage.server(3).zab().durable();
    while stage.server(1).zab().durable() <= missed {
        stage.client_says(3, CONN, &request(3, OpCode::SetData, &set_body("/", &[7; 10_000])));
        use_slow_link(&mut stage);
        assert_no_election(&stage);
    }
    stage
}

#[test]
fn a_follower_on_a_slow_link_catches_up_in_one_attempt() {
    let mut stage = follower_with_long_backlog();
    for _ in 0..120 {
        stage.client_says(3, CONN, &request(3, OpCode::SetData, &set_body("/", &[7; 10_000])));
        use_slow_link(&mut stage);
    }
    assert!(!stage.log.iter().any(|line| line.contains("has left")), "{:#?}", stage.log);
    assert!(matches!(stage.server(1).service(), Service::Following { .. }), "{:#?}", stage.log);
}

#[test]
fn a_follower_that_is_catching_up_keeps_its_leader_until_the_lease_ends() {
    for catches_up in [true, false] {
        let mut stage = follower_with_long_backlog();
        stage.pause(2);
        stage.reset(2, 3);
        live(&mut stage, &[3], SYNC_MS / 2);
        if catches_up {
            stage.heal();
        }
        live(&mut stage, &[3], SYNC_MS / 2 + 500);
        assert_eq!(is_connected(&stage, 3), catches_up, "{:#?}", stage.log);
    }
}

#[test]
fn a_replaced_leader_keeps_its_clients_if_its_epoch_has_only_its_lost_write() {
    let mut stage = ensemble(by_default::<10_000>);
    stage.pause(3);
    stage.pass(1500);
    stage.resume(3);
    live(&mut stage, &SERVERS, 1000);
    pause_leader(&mut stage, 1500);
    assert_all_connected(&stage);
}

#[test]
fn a_leader_that_was_cut_off_finds_its_successor_while_its_old_links_are_in_back_off() {
    let mut stage = ensemble(by_default::<10_000>);
    stage.cut(3, 1);
    stage.cut(3, 2);
    write(&mut stage, 3);
    live(&mut stage, &SERVERS, 3000);
    stage.end_cuts();
    stage.pass(200);
    assert_written_once(&mut stage, 3);
    stage.heal();
    live(&mut stage, &SERVERS, 3 * SYNC_MS);
    assert_all_connected(&stage);
}

#[test]
fn with_both_settings_off_a_paused_leader_closes_no_client() {
    let mut stage = ensemble(turned_off::<6000>);
    stage.pause(3);
    live(&mut stage, &[1, 2], 2500);
    stage.give(3, Event::Tick);
    stage.resume(3);
    live(&mut stage, &SERVERS, SYNC_MS);
    assert_no_election(&stage);
    assert_all_connected(&stage);
}

/// Calls `disturb` and lets all clients live, until the lock of `sid` is free. Returns when its client was closed.
fn closed_before_its_lock_is_free(
    stage: &mut MemoryCluster,
    sid: i64,
    disturb: fn(&mut MemoryCluster),
) -> u64 {
    let mut closed_ms = None;
    for passed_ms in (1000..60_000).step_by(1000) {
        disturb(stage);
        live(stage, &SERVERS, 1000);
        if !is_connected(stage, sid) {
            closed_ms.get_or_insert(passed_ms);
        }
        if !is_locked(stage, sid) {
            let closed_ms = closed_ms.expect("the lock is free while its holder is connected");
            assert!(closed_ms < passed_ms, "the holder was closed by the expiry of its session");
            return closed_ms;
        }
    }
    panic!("the lock is never free");
}

#[test]
fn old_bytes_from_the_leader_renew_no_lease() {
    let mut stage = ensemble(by_default::<4000>);
    stage.cut(3, 1);
    stage.client_says(2, CONN, &create(3, "/large", &[0; 60_000]));
    let closed_ms = closed_before_its_lock_is_free(&mut stage, 1, |stage| stage.trickle(1, 1000));
    assert!(closed_ms <= SYNC_MS, "{closed_ms}");
}

#[test]
pub(crate) fn old_bytes_from_its_followers_renew_no_leader() {
    let mut stage = ensemble(turned_off::<4000>);
    stage.stall(1, 3);
    stage.stall(2, 3);
    for xid in 100..160 {
        stage.client_says(1, CONN, &create(xid, "/waiting", b""));
    }
    stage.cut(1, 3);
    stage.cut(2, 3);
    let closed_ms = closed_before_its_lock_is_free(&mut stage, 3, |stage| stage.trickle(3, usize::MAX));
    assert!(closed_ms <= SYNC_MS, "{closed_ms}");
}

/// The reports of server 1 arrive ever later, so its client seems silent for longer than its timeout.
#[test]
pub(crate) fn a_late_report_expires_no_session() {
    let mut stage = ensemble(by_default::<4000>);
    stage.stall(1, 3);
    live(&mut stage, &[2, 3], 1300);
    for _ in 0..4 {
        stage.trickle(3, usize::MAX);
        live(&mut stage, &SERVERS, 1800);
    }
    assert_all_connected(&stage);
}

#[test]
fn a_server_that_was_paused_beyond_its_lease_answers_nothing() {
    for sid in [1, 3] {
        let mut stage = ensemble(by_default::<30_000>);
        take(&mut stage, sid, CONN);
        stage.pause(sid);
        stage.pass(SYNC_MS);
        stage.client_says(sid, CONN, &exists(9, "/", false));
        assert_eq!(take(&mut stage, sid, CONN), b"");
        assert!(!is_connected(&stage, sid));
    }
}

fn notice(key: i64, value: i32) -> Message {
    let body = [&key.to_be_bytes()[..], &value.to_be_bytes()].concat();
    Message::Ping { zxid: 0, touched: Some(body.into()) }
}

/// A learner with a client, whose leader grants leases and has announced that clients are held.
fn holding_learner() -> (MemoryCluster, Leader, SessionId) {
    let mut stage = MemoryCluster::ensemble_made(&[LEARNER], Some(3), by_default::<30_000>);
    let mut leader = admit_with_lease(&mut stage, Epoch(1));
    leader.say(&mut stage, &[notice(i64::MIN + 16, 3)]);
    let session = connect_to_learner(&mut stage, &mut leader, CONN);
    (stage, leader, session)
}

fn admit_with_lease(stage: &mut MemoryCluster, epoch: Epoch) -> Leader {
    let leader = Leader::synchronize(stage, epoch, true);
    leader.say(stage, &[notice(i64::MIN + 18, 0), Message::UpToDate]);
    assert!(matches!(stage.server(LEARNER).service(), Service::Following { .. }));
    leader
}

#[test]
pub(crate) fn held_clients_get_no_new_lease_until_the_leader_knows_of_them() {
    let (mut stage, leader, _) = holding_learner();
    stage.pass(SYNC_MS / 2);
    stage.give(LEARNER, Event::PeerClosed(leader.link));
    admit_with_lease(&mut stage, Epoch(2));
    assert!(is_connected(&stage, LEARNER));
    stage.pass(SYNC_MS / 2);
    assert!(!is_connected(&stage, LEARNER));
}

#[test]
fn a_close_that_is_sent_during_a_hold_takes_effect() {
    let (mut stage, leader, session) = holding_learner();
    stage.give(LEARNER, Event::PeerClosed(leader.link));
    stage.client_says(
        LEARNER,
        CONN,
        &[exists(4, "/", false), request(5, OpCode::CloseSession, b"")].concat(),
    );
    stage.give(LEARNER, Event::ClientClosed(ConnId(CONN)));
    let next = admit_with_lease(&mut stage, Epoch(2));
    assert_eq!(next.forwarded(&mut stage), [(session, 5)]);
}

#[test]
fn a_txn_above_this_servers_limit_is_accepted_from_its_leader() {
    let (mut stage, mut leader, session) = holding_learner();
    let txn = Txn::SetData { path: "/", data: Some(&[0; 3 << 20]), version: 1 };
    leader.decide(&mut stage, (session, 7), OpCode::SetData, txn, None);
    assert_eq!(stage.server(LEARNER).zab().delivered().counter(), 2);
    assert!(stage.log.iter().any(|line| line.contains("jute.maxbuffer=65536")), "{:#?}", stage.log);
}

/// The client of `sid` dies. Returns how long its lock stays, while `disturb` is called every 5 s.
fn lock_stays_ms(stage: &mut MemoryCluster, sid: i64, disturb: fn(&mut MemoryCluster)) -> u64 {
    let others: Vec<i64> = SERVERS.into_iter().filter(|other| *other != sid).collect();
    let died = stage.clock().mono;
    stage.give(sid, Event::ClientClosed(ConnId(CONN)));
    for step in 0..200 {
        if !is_locked(stage, sid) {
            return stage.clock().mono - died;
        }
        if step % 10 == 0 {
            disturb(stage);
        }
        live(stage, &others, 500);
    }
    panic!("the lock is never free");
}

#[test]
pub(crate) fn a_flapping_member_delays_no_session_of_another_server() {
    let flap = |stage: &mut MemoryCluster| stage.reset(1, 3);
    for sid in [2, 3] {
        let mut stage = ensemble(by_default::<20_000>);
        let stays_ms = lock_stays_ms(&mut stage, sid, flap);
        assert!((19_000..=20_000 + TICK_MS + 500).contains(&stays_ms), "{stays_ms}");
    }
}

#[test]
fn a_client_that_dies_with_its_server_keeps_its_lock_for_another_sync_limit_at_most() {
    let isolate_follower =
        |stage: &mut MemoryCluster| [2, 3].into_iter().for_each(|other| stage.cut(1, other));
    let isolate_leader = |stage: &mut MemoryCluster| [1, 2].into_iter().for_each(|other| stage.cut(3, other));
    for make in [by_default::<10_000>, turned_off::<10_000>] {
        for (sid, isolate) in [(1, isolate_follower as fn(&mut MemoryCluster)), (3, isolate_leader)] {
            let mut stage = ensemble(make);
            let stays_ms = lock_stays_ms(&mut stage, sid, isolate);
            assert!((SYNC_MS..=10_000 + SYNC_MS + TICK_MS).contains(&stays_ms), "server {sid}: {stays_ms}");
        }
    }
}

#[test]
fn a_handshake_that_its_client_has_given_up_does_not_end_the_session() {
    let mut stage = ensemble(by_default::<10_000>);
    let session = stage.server(1).session_of(ConnId(CONN)).unwrap();
    let (in_use, given_up) = (7, 8);
    for (sid, conn) in [(2, in_use), (1, given_up)] {
        stage.open_client(sid, conn);
        stage.client_says(sid, conn, &hello_of(session, &password::of_apache(session)));
        stage.pass(100);
    }
    stage.give(1, Event::ClientClosed(ConnId(given_up)));
    for _ in 0..15 {
        stage.client_says(2, in_use, &exists(9, "/", false));
        live(&mut stage, &[2, 3], 1000);
    }
    stage.pause(3);
    stage.pass(4000);
    assert_eq!(leader(&stage), 2);
    assert!(is_locked(&stage, 1), "{:#?}", stage.log);
}

#[test]
pub(crate) fn a_dead_clients_lock_is_freed_although_leaders_keep_changing() {
    let replace_leader = |stage: &mut MemoryCluster| {
        let replaced = leader(stage);
        stage.pause(replaced);
        SERVERS.into_iter().for_each(|other| stage.reset(replaced, other));
        stage.pass(500);
        stage.resume(replaced);
        assert_ne!(leader(stage), replaced);
    };
    let mut stage = ensemble(by_default::<20_000>);
    let stays_ms = lock_stays_ms(&mut stage, 1, replace_leader);
    assert!((20_000..=20_000 + SYNC_MS).contains(&stays_ms), "{stays_ms}");
    assert!(is_locked(&stage, 2) && is_locked(&stage, 3));
}

/// Pauses the leader for 2 s, and returns whether it was replaced.
fn stall_leader(stage: &mut MemoryCluster) -> bool {
    let paused = leader(stage);
    let others: Vec<i64> = SERVERS.into_iter().filter(|sid| *sid != paused).collect();
    stage.pause(paused);
    live(stage, &others, 2000);
    stage.resume(paused);
    leader(stage) != paused
}

/// No server can report the session as abandoned. Apache's servers keep their leader, and free the lock after the timeout.
#[test]
fn the_lock_of_a_client_that_dies_with_its_server_is_freed_although_each_leader_stalls() {
    const OBSERVER: i64 = 4;
    let mut stage = MemoryCluster::ensemble_observed(&[OBSERVER], by_default::<20_000>);
    stage.pass(3000);
    for sid in [1, 2, 3, OBSERVER] {
        connect(&mut stage, sid, CONN);
        stage.client_says(sid, CONN, &request(2, OpCode::Create, &ephemeral_body(&lock_of(sid))));
    }
    stage.pause(OBSERVER);
    for round in 0..3 {
        assert!(is_locked(&stage, OBSERVER), "the observer may still serve, or its client rely on it");
        assert_eq!(stall_leader(&mut stage), round == 0);
        live(&mut stage, &SERVERS, 8000);
    }
    assert!(!is_locked(&stage, OBSERVER), "{:#?}", stage.log);
    assert!(stall_leader(&mut stage), "a silent leader is replaced early again");
    live(&mut stage, &SERVERS, 1000);
    assert_all_connected(&stage);
}

#[test]
fn each_stalling_leader_is_replaced_while_no_dead_client_has_a_lock() {
    let mut stage = ensemble(by_default::<20_000>);
    let without_lock = 2;
    connect(&mut stage, 1, without_lock);
    stage.give(1, Event::ClientClosed(ConnId(without_lock)));
    for _ in 0..3 {
        assert!(stall_leader(&mut stage));
        live(&mut stage, &SERVERS, 1000);
    }
    assert_all_connected(&stage);
}

/// The leader still has its lease, and cannot know whether the others have elected another one.
#[test]
pub(crate) fn a_sync_waits_until_a_quorum_confirms_the_leader() {
    let mut stage = ensemble(by_default::<20_000>);
    take(&mut stage, 3, CONN);
    [1, 2].into_iter().for_each(|follower| stage.stall(follower, 3));
    let mut path = Vec::new();
    zkctl_proto::jute::put_string(&mut path, "/");
    stage.client_says(3, CONN, &request(3, OpCode::Sync, &path));
    stage.pass(100);
    assert!(take(&mut stage, 3, CONN).is_empty());
    stage.heal();
    assert!(!take(&mut stage, 3, CONN).is_empty());
}
