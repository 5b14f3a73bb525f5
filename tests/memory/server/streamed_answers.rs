//! Answers that are longer than a client's share of the memory.

use crate::client::{connect, create, exists, request, take};
use harness::client::{delete_body, ephemeral_body, get_body, set_body};
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{Event, Server, ServerParts};
use zkctl_proto::ids::ConnId;
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::{OpCode, xid};
use zkctl_proto::wire::reply::{ReplyHeader, Stat, put_multi_end};
use zkctl_proto::wire::request::{MultiOp, PathIntRequest, WatchedRequest};

const READER: u64 = 1;
const WRITER: u64 = 2;

fn with_megabytes<const MB: u64>(mut parts: ServerParts) -> Server {
    (parts.settings.frame_max, parts.settings.txn_max) = (1 << 20, 2 << 20);
    (parts.settings.namespaces_max, parts.memory.capacity) = (4, Some(MB << 20));
    Server::new(parts)
}

fn stage(make: fn(ServerParts) -> Server) -> MemoryCluster {
    let mut stage = MemoryCluster::standalone_made(make);
    for conn in [READER, WRITER] {
        connect(&mut stage, 1, conn);
        take(&mut stage, 1, conn);
    }
    stage.not_reading.insert((1, READER));
    stage.client_says(1, WRITER, &create(1, "/q", b""));
    stage
}

/// The frames that the reader gets. `between` runs after each piece, with its number.
fn read_slowly(
    stage: &mut MemoryCluster,
    mut between: impl FnMut(&mut MemoryCluster, usize),
) -> Vec<Vec<u8>> {
    let mut all = Vec::new();
    for number in 0.. {
        stage.pass(0);
        let piece = take(stage, 1, READER);
        if piece.is_empty() {
            break;
        }
        all.extend(piece);
        between(stage, number);
        stage.give(1, Event::ClientDrained(ConnId(READER)));
    }
    let (mut frames, mut rest) = (Vec::new(), &all[..]);
    while let Ok((payload, len)) = frame::next(rest, i32::MAX as usize) {
        frames.push(payload.to_vec());
        rest = &rest[len..];
    }
    frames
}

fn xid_of(frame: &[u8]) -> i32 {
    Reader::new(frame).i32().unwrap()
}

fn multi_read(paths: &[String]) -> Vec<u8> {
    let mut body = Vec::new();
    paths.iter().for_each(|path| MultiOp::GetData(WatchedRequest { path, watch: false }).encode(&mut body));
    put_multi_end(&mut body);
    request(2, OpCode::MultiRead, &body)
}

#[test]
fn a_list_shows_one_zxid_while_its_znodes_are_deleted_and_their_slots_reused() {
    let mut stage = stage(with_megabytes::<1>);
    let names = Vec::from_iter((0..4000).map(|n| format!("{n:0150}")));
    names.iter().for_each(|name| stage.client_says(1, WRITER, &create(1, &format!("/q/{name}"), b"")));
    let zxid = stage.server(1).tree().last_zxid().wire();
    let mut body = Vec::new();
    WatchedRequest { path: "/q", watch: true }.encode(&mut body);
    stage.client_says(1, READER, &[request(2, OpCode::GetChildren2, &body), exists(3, "/q", false)].concat());
    let mut pieces = 0;
    let frames = read_slowly(&mut stage, |stage, number| {
        pieces += 1;
        for n in number * 10..number * 10 + 10 {
            let path = format!("/q/{}", names[n * 997 % names.len()]);
            stage.client_says(1, WRITER, &request(1, OpCode::Delete, &delete_body(&path)));
            stage.client_says(1, WRITER, &create(1, &format!("/q/new{n}"), b""));
        }
    });
    assert!(pieces > 20, "{pieces}");
    assert_eq!(Vec::from_iter(frames.iter().map(|frame| xid_of(frame))), [2, -1, 3]);
    let mut answer = Reader::new(&frames[0]);
    assert_eq!(ReplyHeader::read(&mut answer).unwrap().zxid, zxid);
    let mut listed = Vec::from_iter(answer.strings().unwrap().iter());
    listed.sort_unstable();
    assert!(listed == names);
    assert_eq!(Stat::read(&mut answer).unwrap().pzxid, zxid);
}

#[test]
fn a_streamed_multi_read_has_the_bytes_and_metrics_of_a_whole_one() {
    let paths = Vec::from_iter((0..60).map(|n| format!("/q/{}", n % 7)));
    let [streamed, whole] = [with_megabytes::<2>, with_megabytes::<2000>].map(|make| {
        let mut stage = stage(make);
        (0..6).for_each(|n| stage.client_says(1, WRITER, &create(1, &paths[n], &vec![n as u8; n * 20_000])));
        stage.client_says(1, READER, &multi_read(&paths));
        let frames = read_slowly(&mut stage, |stage, number| {
            if number == 0 {
                stage.client_says(1, WRITER, &request(1, OpCode::SetData, &set_body("/q/4", b"later")));
                stage.client_says(1, WRITER, &request(1, OpCode::Delete, &delete_body("/q/5")));
            }
        });
        stage.give(1, Event::CollectNotes);
        (frames, format!("{:?}", stage.server(1).namespace_measures(stage.clock())))
    });
    assert!(whole.0[0].len() > 2 << 20 && streamed.0 == whole.0);
    assert_eq!(streamed.1, whole.1);
}

#[test]
fn shared_events_wait_behind_a_streamed_answer() {
    let mut stage = stage(with_megabytes::<48>);
    stage.client_says(1, WRITER, &create(1, "/a", &vec![7; 1_000_000]));
    for n in 0..600 {
        stage.client_says(1, WRITER, &request(1, OpCode::Create, &ephemeral_body(&format!("/q/{n:010000}"))));
    }
    let mut watch = Vec::new();
    PathIntRequest { path: "/q", value: 1 }.encode(&mut watch);
    let (read, ping) = (multi_read(&vec!["/a".into(); 5]), request(xid::PING, OpCode::Ping, b""));
    stage.client_says(1, READER, &[request(1, OpCode::AddWatch, &watch), read, ping].concat());
    stage.pass(0);
    stage.client_says(1, WRITER, &request(1, OpCode::CloseSession, b""));
    let frames = read_slowly(&mut stage, |_, _| {});
    let expected = [1, 2].into_iter().chain([-1; 600]).chain([xid::PING]);
    assert!(frames.iter().map(|frame| xid_of(frame)).eq(expected), "{} frames", frames.len());
}

#[test]
fn a_client_is_closed_when_too_much_has_to_be_kept_for_its_answer() {
    let mut stage = stage(with_megabytes::<1>);
    let paths = Vec::from_iter((0..25).map(|n| format!("/q/{n}")));
    paths.iter().for_each(|path| stage.client_says(1, WRITER, &create(1, path, &[7; 32_000])));
    stage.client_says(1, READER, &multi_read(&paths));
    stage.pass(0);
    for path in &paths {
        stage.client_says(1, WRITER, &request(1, OpCode::SetData, &set_body(path, &[8; 32_000])));
    }
    assert!(read_slowly(&mut stage, |_, _| {}).is_empty() && stage.clients[&(1, READER)].closed);
    let line = stage.log.iter().find(|line| line.contains("Closing the connection of client")).unwrap();
    assert!(line.contains("bytes unsent); its last large response was for /q/0"), "{line}");
    take(&mut stage, 1, WRITER);
    stage.client_says(1, WRITER, &request(2, OpCode::GetData, &get_body("/q/0")));
    stage.pass(0);
    assert!(take(&mut stage, 1, WRITER).len() > 32_000);
}

/// Sends a pipeline in one piece, and reads slowly. Returns the lengths of the answers, which must all come.
fn answer_lengths(stage: &mut MemoryCluster, requests: &[Vec<u8>]) -> Vec<usize> {
    stage.client_says(1, READER, &requests.concat());
    let frames = read_slowly(stage, |_, _| {});
    assert_eq!(frames.len(), requests.len(), "{:#?}", stage.log);
    frames.iter().map(Vec::len).collect()
}

#[test]
fn reads_of_a_value_that_their_session_is_about_to_enlarge_cost_no_connection() {
    for len in [10_000, 400_000] {
        let mut stage = stage(with_megabytes::<8>);
        let set = |len| request(2, OpCode::SetData, &set_body("/q", &vec![7; len]));
        let reads = vec![request(3, OpCode::GetData, &get_body("/q")); 12_000_000 / len];
        let lengths = answer_lengths(&mut stage, &[&[set(len)], &reads[..], &[set(0)]].concat());
        assert!(lengths[1..=reads.len()].iter().all(|answer| *answer > len));
    }
}

#[test]
fn reads_of_a_value_that_another_session_is_about_to_enlarge_cost_no_connection() {
    let mut stage = stage(with_megabytes::<8>);
    let set = |len| request(2, OpCode::SetData, &set_body("/q", &vec![7; len]));
    stage.stalled_disk = Some(1);
    stage.client_says(1, WRITER, &set(10_000));
    let reads = request(3, OpCode::GetData, &get_body("/q")).repeat(1200);
    stage.client_says(1, READER, &[create(2, "/a", b""), reads, set(0)].concat());
    stage.stalled_disk = None;
    while stage.release_bulk() {}
    let frames = read_slowly(&mut stage, |_, _| {});
    assert_eq!(frames.iter().filter(|frame| frame.len() > 10_000).count(), 1200, "{:#?}", stage.log);
}

#[test]
fn a_few_reads_of_large_values_before_their_deletion_cost_no_connection() {
    let mut stage = stage(with_megabytes::<8>);
    let paths = Vec::from_iter((0..30).map(|n| format!("/q/{n}")));
    paths.iter().for_each(|path| stage.client_says(1, WRITER, &create(1, path, &vec![7; 200_000])));
    let mut requests = vec![create(2, "/a", b"")];
    requests.extend(paths.iter().map(|path| request(3, OpCode::GetData, &get_body(path))));
    requests.extend(paths.iter().map(|path| request(4, OpCode::Delete, &delete_body(path))));
    assert!(answer_lengths(&mut stage, &requests)[1..=30].iter().all(|answer| *answer > 200_000));
}

/// The deletes must wait for the reader, or the tree would have to keep all these values for it.
#[test]
fn reads_of_values_that_their_session_is_about_to_create_and_delete_cost_no_connection() {
    let mut stage = stage(|mut parts| {
        parts.settings.output_max = Some(2 << 20);
        with_megabytes::<4096>(parts)
    });
    stage.stalled_disk = Some(1);
    for path in (0..20).map(|n| format!("/q/{n}")) {
        let read = request(3, OpCode::GetData, &get_body(&path));
        let delete = request(4, OpCode::Delete, &delete_body(&path));
        stage.client_says(1, READER, &[create(2, &path, &vec![7; 200_000]), read, delete].concat());
    }
    stage.stalled_disk = None;
    while stage.release_bulk() {}
    let frames = read_slowly(&mut stage, |_, _| {});
    assert_eq!(frames.iter().filter(|frame| frame.len() > 200_000).count(), 20, "{:#?}", stage.log);
}
