//! Long answers to four-letter words.

use crate::client::{connect, exists, take};
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::Event;
use zkctl_proto::ids::ConnId;

/// The lines of a long answer, piece by piece.
fn pieces(stage: &mut MemoryCluster, word: &str) -> Vec<Vec<String>> {
    stage.open_client(1, 1);
    stage.not_reading.insert((1, 1));
    stage.client_says(1, 1, word.as_bytes());
    let mut pieces = Vec::new();
    loop {
        stage.pass(0);
        let text = String::from_utf8(take(stage, 1, 1)).unwrap();
        pieces.push(text.lines().map(str::to_owned).collect());
        if stage.clients[&(1, 1)].closed {
            return pieces;
        }
        stage.give(1, Event::ClientDrained(ConnId(1)));
    }
}

/// Thousands of sessions, or of watches of one client, once were written in one turn, and all clients waited.
#[test]
fn long_answers_come_in_pieces() {
    let mut stage = MemoryCluster::standalone();
    for conn in 10..5010 {
        connect(&mut stage, 1, conn);
    }
    for xid in 0..5000 {
        stage.client_says(1, 10, &exists(xid, &format!("/{xid}"), true));
    }
    for (word, line, count) in [
        ("stat", " /", 5001),
        ("cons", " /", 5001),
        ("dump", "\t0x", 5000),
        ("dump", "\tip: ", 5001),
        ("wchc", "\t/", 5000),
    ] {
        let pieces = pieces(&mut stage, word);
        let longest = pieces.iter().map(Vec::len).max();
        assert!(longest < Some(2100), "{word}: {longest:?} lines in a piece");
        assert_eq!(pieces.concat().iter().filter(|l| l.starts_with(line)).count(), count, "{word}, {line:?}");
    }
}
