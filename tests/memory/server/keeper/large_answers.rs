//! Long lists, and the multiReads that the flags make ClickHouse send.

use super::*;
use zkctl_core::server::Event;
use zkctl_proto::ids::ConnId;
use zkctl_proto::wire::errcode::ErrorCode;

fn with_megabytes<const MB: u64>(mut parts: ServerParts) -> Server {
    parts.memory.capacity = Some(MB << 20);
    with_setting::<true>(parts)
}

/// Reads the answer piece by piece. `between` runs after each piece, with its number.
fn ask_slowly(
    stage: &mut MemoryCluster,
    session: Session,
    op: Op,
    mut between: impl FnMut(&mut MemoryCluster, usize),
) -> Outcome {
    let (ops, mut bytes) = ([op], Vec::new());
    stage.not_reading.insert((1, session.conn));
    session.send(stage, &ops);
    for number in 0.. {
        stage.pass(0);
        let piece = take(stage, 1, session.conn);
        if piece.is_empty() {
            break;
        }
        bytes.extend(piece);
        between(stage, number);
        stage.give(1, Event::ClientDrained(ConnId(session.conn)));
    }
    assert!(!session.is_closed(stage), "{:#?}", stage.log);
    outcomes_in(&bytes, &ops).remove(0)
}

#[test]
fn a_detailed_list_above_the_memory_for_answers_shows_one_zxid_while_its_children_change() {
    let path = |n: usize| format!("/q/{:040}", n * 997 % 3000);
    let [streamed, whole] = [with_megabytes::<4>, with_megabytes::<4000>].map(|make| {
        let mut stage = MemoryCluster::standalone_made(make);
        let (reader, writer) = (Session::with_flags(&mut stage, 1), Session::open(&mut stage, 1));
        writer.ask(&mut stage, create("/q", b""));
        for n in 0..3000 {
            let data = vec![n as u8; if n % 500 == 0 { 100_000 } else { n % 1000 }];
            assert_eq!(writer.ask(&mut stage, create(&path(n), &data)).error(), 0);
        }
        let mut pieces = 0;
        let lists = Op::Keeper(KeeperOp::MultiRead(vec![detailed_list("/q"), get(&path(1))]));
        let outcome = ask_slowly(&mut stage, reader, lists, |stage, number| {
            pieces += 1;
            let changes = [
                Op::Delete { path: path(4 * number), version: -1 },
                create(&format!("/q/new{number}"), b"in a slot that is used again"),
                Op::SetData { path: path(4 * number + 1), data: b"later".into(), version: -1 },
                create(&format!("{}/below", path(4 * number + 2)), b""),
                Op::SetAcl { path: path(4 * number + 3), acl: Acl::anyone(17), version: -1 },
            ];
            changes.into_iter().for_each(|op| assert_eq!(writer.ask(stage, op).error(), 0));
        });
        stage.give(1, Event::CollectNotes);
        let metrics = stage.server(1).namespace_measures(stage.clock());
        (outcome, format!("{:?}", metrics.iter().find(|it| it.name == "read_per_namespace").unwrap()), pieces)
    });
    assert!(streamed.2 > 20 && whole.2 == 1, "{} and {} pieces", streamed.2, whole.2);
    assert!(
        matches!(&whole.0, Outcome::Many(parts) if matches!(&parts[0], Outcome::List { children, .. } if children.len() == 3000))
    );
    assert!(streamed.0 == whole.0);
    assert_eq!(streamed.1, whole.1);
}

/// ClickHouse puts all paths into one request: `ZooKeeper::multiRead` in its source has no limit.
#[test]
#[ignore = "moves 300 MB: make gate-slow"]
fn the_multi_reads_for_ten_thousand_tables_or_parts_are_answered() {
    const COUNT: usize = 10_000;
    let uuid = "0f8fad5b-d9cb-469f-a165-70867728950e";
    let metadata = format!("/clickhouse/databases/{uuid}/metadata");
    let parts = format!("/clickhouse/tables/{uuid}/shard_01/replicas/clickhouse-0-1.example.com/parts");
    let mut stage = MemoryCluster::standalone_made(with_megabytes::<256>);
    let session = Session::with_flags(&mut stage, 1);
    // With a definition of 7 KB for each table, the answer is longer than Apache's form of multiRead may be.
    for (parent, name, len) in
        [(&metadata, "events_by_customer_and_day_", 7000), (&parts, "202601_10000_20000_", 100)]
    {
        let ancestors = parent.match_indices('/').skip(1).map(|(at, _)| &parent[..at]).chain([&parent[..]]);
        session.ask(&mut stage, Op::Multi(ancestors.map(create_if_absent).collect()));
        let paths = Vec::from_iter((0..COUNT).map(|n| format!("{parent}/{name}{n:05}")));
        for some in paths.chunks(100) {
            let creates = some.iter().map(|path| create(path, &vec![7; len]));
            assert_eq!(session.ask(&mut stage, Op::Multi(creates.collect())).error(), 0);
        }
        let exists = |path: &str| Op::Exists { path: path.into(), watch: false };
        for read in [get, exists, detailed_list] {
            let op = Op::Keeper(KeeperOp::MultiRead(paths.iter().map(|path| read(path)).collect()));
            assert!(codec::request(&op, 2).len() > 1 << 20, "it is above jute.maxbuffer");
            let outcome = ask_slowly(&mut stage, session, op, |_, _| {});
            assert_eq!(outcome.error(), 0, "{:#?}", stage.log);
            assert!(matches!(outcome, Outcome::Many(results) if results.len() == COUNT));
        }
        stage.not_reading.clear();
    }
}

#[test]
fn a_multi_read_beyond_a_limit_fails_and_costs_no_session() {
    let mut stage = MemoryCluster::standalone_made(with_megabytes::<2>);
    let session = Session::with_flags(&mut stage, 1);
    let many = Op::Keeper(KeeperOp::MultiRead(vec![detailed_list("/"); 20_000]));
    assert_eq!(ask_slowly(&mut stage, session, many, |_, _| {}), Outcome::Failed(ErrorCode::BADARGUMENTS.0));
    assert!(has_logged(&stage, "its answer needs more memory"), "{:#?}", stage.log);
    assert_eq!(ask_slowly(&mut stage, session, detailed_list("/"), |_, _| {}).error(), 0);
}
