//! Requests and events whose cost is a product: identities times ACL entries, operations times watchers.

use crate::client::{connect, create, exists, request, take};
use harness::client::get_body;
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{Event, Intake, Server, ServerParts};
use zkctl_proto::ids::ConnId;
use zkctl_proto::jute;
use zkctl_proto::wire::acl::{AclBuf, AclEntry, AclList, perms};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::put_multi_end;
use zkctl_proto::wire::request::{CreateRequest, MultiOp, PathIntRequest, SetDataRequest, WatchedRequest};

fn with_output<const MB: usize>(mut parts: ServerParts) -> Server {
    (parts.settings.frame_max, parts.settings.txn_max) = (1 << 20, 2 << 20);
    parts.settings.output_max = Some(MB << 20);
    Server::new(parts)
}

/// Sends requests, and returns all that the client gets until they are answered.
fn ask(stage: &mut MemoryCluster, conn: u64, bytes: &[u8]) -> Vec<u8> {
    stage.client_says(1, conn, bytes);
    stage.pass(0);
    take(stage, 1, conn)
}

fn error(reply: &[u8]) -> ErrorCode {
    ErrorCode(i32::from_be_bytes(reply[16..20].try_into().unwrap()))
}

fn acl(scheme: &str, ids: impl Iterator<Item = String>) -> AclBuf {
    let mut acl = AclBuf::new();
    ids.for_each(|id| acl.push(AclEntry { perms: perms::ALL, scheme: scheme.as_bytes(), id: id.as_bytes() }));
    acl
}

fn create_with(path: &str, acl: AclList<'_>, flags: i32) -> Vec<u8> {
    let mut body = Vec::new();
    CreateRequest { path, data: None, acl, flags, ttl_ms: None }.encode(&mut body);
    request(2, OpCode::Create, &body)
}

fn multi<'a>(op: OpCode, ops: impl Iterator<Item = MultiOp<'a>>) -> Vec<u8> {
    let mut body = Vec::new();
    ops.for_each(|op| op.encode(&mut body));
    put_multi_end(&mut body);
    request(2, op, &body)
}

fn set(path: &str) -> MultiOp<'_> {
    MultiOp::SetData(SetDataRequest { path, data: None, version: -1 })
}

fn get(path: &str) -> MultiOp<'_> {
    MultiOp::GetData(WatchedRequest { path, watch: false })
}

fn with_path(op: OpCode, path: &str, value: i32) -> Vec<u8> {
    let mut body = Vec::new();
    PathIntRequest { path, value }.encode(&mut body);
    request(2, op, &body)
}

fn watch_children(path: &str) -> Vec<u8> {
    let mut body = Vec::new();
    WatchedRequest { path, watch: true }.encode(&mut body);
    request(2, OpCode::GetChildren, &body)
}

fn add_auth(user: &str) -> Vec<u8> {
    let mut body = vec![0; 4];
    jute::put_string(&mut body, "digest");
    jute::put_string(&mut body, &format!("{user}:password"));
    request(-4, OpCode::Auth, &body)
}

fn with_identities(count: usize) -> MemoryCluster {
    let mut stage = MemoryCluster::standalone_made(with_output::<8>);
    connect(&mut stage, 1, 1);
    ask(&mut stage, 1, &(0..count).flat_map(|n| add_auth(&n.to_string())).collect::<Vec<_>>());
    stage
}

#[test]
fn a_long_acl_costs_a_multi_no_more_than_a_short_one() {
    let addresses = (1..4096).map(|n| format!("10.0.{}.{}", n / 256, n % 256)).chain(["127.0.0.0/8".into()]);
    let users = (1..4096).map(|n| format!("{n}:x")).chain([zkctl_core::auth::digest_id("1299:password")]);
    for (identities, acl) in [(0, acl("ip", addresses)), (1300, acl("digest", users))] {
        let mut stage = with_identities(identities);
        assert!(error(&ask(&mut stage, 1, &create_with("/a", acl.list(), 0))).is_ok());
        for (op, part) in [(OpCode::Multi, set("/a")), (OpCode::MultiRead, get("/a"))] {
            let requests = [multi(op, std::iter::repeat_n(part, 8000)), exists(3, "/a", false)].concat();
            stage.client_says(1, 1, &requests);
            assert_eq!(stage.server(1).intake(ConnId(1)), Intake::Open, "the turn has room for more");
            let replies = take(&mut stage, 1, 1);
            assert!(error(&replies).is_ok() && replies.len() > 8000 * 68, "{op:?}: every part has a stat");
        }
    }
}

/// Each znode has another ACL, in which seven ids of 8 KB are searched.
#[test]
fn a_request_whose_checks_are_too_costly_is_refused() {
    let mut stage = with_identities(0);
    ask(&mut stage, 1, &(0..7).flat_map(|n| add_auth(&format!("{n:08000}"))).collect::<Vec<_>>());
    let paths: Vec<_> = (0..1500).map(|n| format!("/{n}")).collect();
    for path in &paths {
        let mut acl = acl("digest", (0..8).map(|n| format!("{path}{n}:x")));
        acl.push(AclEntry { perms: perms::ALL, scheme: b"world", id: b"anyone" });
        ask(&mut stage, 1, &create_with(path, acl.list(), 0));
    }
    for (count, expected) in [(500, ErrorCode::OK), (1500, ErrorCode::MARSHALLINGERROR)] {
        let paths = || paths[..count].iter().map(String::as_str);
        assert_eq!(error(&ask(&mut stage, 1, &multi(OpCode::MultiRead, paths().map(get)))), expected);
        assert_eq!(error(&ask(&mut stage, 1, &multi(OpCode::Multi, paths().map(set)))), expected);
    }
    let mut watches = vec![0; 8];
    for count in [1500, 0, 0] {
        jute::put_strings(&mut watches, paths[..count].iter().map(String::as_str));
    }
    ask(&mut stage, 1, &request(-8, OpCode::SetWatches, &watches));
    assert!(stage.clients[&(1, 1)].closed, "it must not believe that its watches are set");
}

#[test]
fn short_requests_that_many_identities_make_long_are_spread_over_turns() {
    let mut stage = with_identities(1300);
    let auth = acl("auth", [String::new()].into_iter());
    for (one, most) in [(create_with("/s", auth.list(), 2), 20), (add_auth("0"), 150)] {
        let before = stage.server(1).stats().received;
        stage.hand(1, Event::ClientBytes { conn: ConnId(1), bytes: &one.repeat(200) });
        let handled = stage.server(1).stats().received - before;
        assert!((1..most).contains(&handled), "{handled} in the first turn");
        stage.pass(0);
        assert_eq!(stage.server(1).stats().received - before, 200);
    }
}

/// What ten clients with all kinds of watches and permissions get from a long multi and the end of a large session.
fn events_of(make: fn(ServerParts) -> Server) -> (Vec<Vec<u8>>, usize) {
    let mut stage = MemoryCluster::standalone_made(make);
    (1..=10).for_each(|conn| connect(&mut stage, 1, conn));
    let secret = acl("digest", [zkctl_core::auth::digest_id("anna:password")].into_iter());
    let paths: Vec<_> = (0..2500).map(|n| format!("/a/{n:0900}")).collect();
    ask(&mut stage, 1, &[add_auth("anna"), create(2, "/a", b""), create(2, "/b", b"")].concat());
    for (n, path) in paths.iter().enumerate() {
        ask(&mut stage, 1, &create_with(path, if n % 7 == 0 { secret.list() } else { AclList::OPEN }, 1));
    }
    let persistent = |path: &str| with_path(OpCode::AddWatch, path, 0);
    let recursive = |path: &str| with_path(OpCode::AddWatch, path, 1);
    let each =
        |watch: &dyn Fn(&str) -> Vec<u8>| paths.iter().step_by(3).flat_map(|path| watch(path)).collect();
    let watches: [Vec<u8>; 10] = [
        recursive("/a"),
        [add_auth("anna"), recursive("/")].concat(),
        [recursive("/"), recursive("/a"), persistent("/a"), each(&|path| exists(2, path, true))].concat(),
        [persistent("/a"), persistent("/b")].concat(),
        [each(&|path| exists(2, path, true)), each(&watch_children)].concat(),
        each(&persistent),
        [each(&recursive), each(&watch_children)].concat(),
        [watch_children("/a"), exists(2, "/b", true), exists(2, "/b/new", true), watch_children("/b")]
            .concat(),
        recursive("/b"),
        recursive("/"),
    ];
    (1..).zip(watches).for_each(|(conn, watches)| drop(ask(&mut stage, conn, &watches)));
    let new = CreateRequest { path: "/b/new", data: None, acl: AclList::OPEN, flags: 0, ttl_ms: None };
    let last = [
        set("/b"),
        MultiOp::Create(OpCode::Create, new),
        MultiOp::Delete(PathIntRequest { path: "/b/new", value: -1 }),
    ];
    let ops = paths[1400..].iter().map(|path| set(path)).chain(last).chain(last);
    let changes = [multi(OpCode::Multi, ops), exists(3, "/b", false), request(4, OpCode::CloseSession, &[])];
    stage.client_says(1, 1, &changes.concat());
    stage.pass(0);
    (2..=10).for_each(|conn| stage.client_says(1, conn, &exists(5, "/a", false)));
    let counts = stage.server(1).client_resource_counts().map(|(_, count)| count as u8).to_vec();
    ((1..=10).map(|conn| take(&mut stage, 1, conn)).chain([counts]).collect(), stage.shared_sends)
}

#[test]
fn shared_events_are_those_that_would_be_copied() {
    // The read window must have room for the multi. A close that waits for the multi deletes the ephemerals in another order.
    let copying = |mut parts: ServerParts| {
        parts.settings.event_copy_work = usize::MAX;
        with_output::<256>(parts)
    };
    let ((copied, _), (shared, sends)) = (events_of(copying), events_of(with_output::<32>));
    assert!(sends >= 16 && copied[1].len() > 3600 * 900 && copied[9].len() < copied[1].len(), "{sends}");
    for (n, (copied, shared)) in copied.iter().zip(&shared).enumerate() {
        assert!(copied == shared, "client {}: {} and {} bytes", n + 1, copied.len(), shared.len());
    }
}

#[test]
fn reads_between_two_writes_do_not_outgrow_the_budget() {
    let mut stage = with_identities(0);
    connect(&mut stage, 1, 2);
    ask(&mut stage, 1, &create(2, "/a", &[7; 1_000_000]));
    let reads = request(2, OpCode::GetData, &get_body("/a")).repeat(20);
    stage.not_reading.insert((1, 1));
    let got = ask(&mut stage, 1, &[create(2, "/b", b""), reads, create(2, "/c", b"")].concat());
    assert!(got.len() <= 8 << 20, "{} bytes", got.len());
    stage.not_reading.clear();
    stage.give(1, Event::ClientDrained(ConnId(1)));
    stage.pass(0);
    assert!(got.len() + take(&mut stage, 1, 1).len() > 20_000_000 && !stage.clients[&(1, 1)].closed);
    assert!(error(&ask(&mut stage, 2, &exists(2, "/c", false))).is_ok());
}

#[test]
fn the_events_of_many_txns_in_one_turn_do_not_outgrow_the_budget() {
    let (mut stage, path) = (with_identities(0), format!("/{:0900}", 0));
    ask(&mut stage, 1, &create(2, &path, b""));
    for conn in 2..=30 {
        connect(&mut stage, 1, conn);
        ask(&mut stage, conn, &with_path(OpCode::AddWatch, &path, 0));
    }
    let replies = ask(&mut stage, 1, &multi(OpCode::Multi, [set(&path)].into_iter()).repeat(900));
    assert_eq!(replies.len(), 900 * 106);
    let (closed, open): (Vec<_>, Vec<_>) =
        (2..=30).map(|conn| &stage.clients[&(1, conn)]).partition(|c| c.closed);
    assert!(open.len() <= 9 && open.iter().all(|client| client.bytes.len() == 900 * 933), "{}", open.len());
    assert_eq!(stage.log.iter().filter(|line| line.contains("zkctl.clientOutputMb")).count(), closed.len());
}

#[test]
fn a_short_read_overtakes_the_long_multi_reads_of_other_clients() {
    // With less room for output, the answers would be sent in pieces.
    let mut stage = MemoryCluster::standalone_made(with_output::<256>);
    connect(&mut stage, 1, 1);
    ask(&mut stage, 1, &create(2, "/a", &[7; 1_000_000]));
    (2..=4).for_each(|conn| connect(&mut stage, 1, conn));
    let long = [multi(OpCode::MultiRead, std::iter::repeat_n(get("/a"), 9)), exists(3, "/b", false)].concat();
    (2..=4).for_each(|conn| stage.client_says(1, conn, &long));
    stage.client_says(1, 1, &exists(3, "/a", false));
    let answered =
        |stage: &MemoryCluster| stage.clients.values().filter(|client| !client.bytes.is_empty()).count();
    assert_eq!(answered(&stage), 1);
    stage.hand(1, Event::Tick);
    assert_eq!(answered(&stage), 2, "one long answer in a turn");
    stage.hand(1, Event::Tick);
    assert_eq!(answered(&stage), 2, "and none in the next");
    stage.pass(0);
    for replies in (2..=4).map(|conn| take(&mut stage, 1, conn)) {
        assert!(replies.len() > 9_000_000 && error(&replies[replies.len() - 20..]) == ErrorCode::NONODE);
    }
}

#[test]
fn large_sessions_expire_one_in_a_turn() {
    let mut stage = MemoryCluster::standalone_made(with_output::<8>);
    for conn in 1..=3 {
        connect(&mut stage, 1, conn);
        ask(&mut stage, conn, &create_with("/e", AclList::OPEN, 3).repeat(5000));
    }
    stage.pass(7999);
    let mut left = vec![stage.server(1).tree().ephemeral_count()];
    for _ in 0..1000 {
        stage.suspend(1);
        stage.give(1, Event::Tick);
        left.push(stage.server(1).tree().ephemeral_count());
    }
    left.dedup();
    assert_eq!(left, [15_000, 10_000, 5000, 0]);
}

#[test]
fn the_watches_of_a_closed_connection_are_removed_in_several_turns() {
    let mut stage = with_identities(0);
    ask(&mut stage, 1, &(0..50_000).flat_map(|n| exists(2, &format!("/{n}"), true)).collect::<Vec<_>>());
    let watches = |stage: &MemoryCluster| {
        stage.server(1).client_resource_counts().into_iter().find(|(name, _)| *name == "watches").unwrap().1
    };
    stage.give(1, Event::ClientClosed(ConnId(1)));
    assert_eq!(watches(&stage), 30_000);
    stage.pass(0);
    assert_eq!(watches(&stage), 0);
}

#[test]
fn the_usage_of_a_large_subtree_is_right_when_its_quota_returns() {
    let mut stage = with_identities(0);
    let stats = "/zookeeper/quota/a/zookeeper_stats";
    let paths = ["/a".into(), "/zookeeper/quota/a".into(), stats.into()]
        .into_iter()
        .chain((0..300).map(|n| format!("/a/{n}")));
    ask(&mut stage, 1, &paths.flat_map(|path: String| create(2, &path, b"")).collect::<Vec<_>>());
    ask(
        &mut stage,
        1,
        &[with_path(OpCode::Delete, stats, -1), create(2, "/a/new", b"abc"), create(2, stats, b"")].concat(),
    );
    assert_eq!(stage.server(1).tree().find(stats).unwrap().data().unwrap(), b"count=302,bytes=3");
}
