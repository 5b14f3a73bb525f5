//! Clients that stop in the middle of a large write.

use crate::client::{connect, create, take};
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{Intake, MemoryLimit, Server, ServerParts, limit_memory};
use zkctl_proto::ids::ConnId;

/// The capacity of a container of 256 MB.
const CAPACITY: u64 = 157 << 20;
/// What the runtime reads at once.
const READ_BYTES: usize = 64 << 10;
const HEALTHY: u64 = 1;

fn in_a_container(mut parts: ServerParts) -> Server {
    (parts.settings.frame_max, parts.settings.txn_max) = (1 << 20, 2 << 20);
    let mut server = Server::new(parts);
    limit_memory(&mut server, MemoryLimit { capacity: Some(CAPACITY), ..MemoryLimit::default() });
    server
}

/// A connection, and the bytes that wait in its socket.
struct Sender<'a> {
    conn: u64,
    unread: &'a [u8],
}

impl Sender<'_> {
    /// Passes on what the server takes now.
    fn send(&mut self, stage: &mut MemoryCluster) {
        while !self.unread.is_empty() && stage.server(1).intake(ConnId(self.conn)) == Intake::Open {
            let (piece, rest) = self.unread.split_at(self.unread.len().min(READ_BYTES));
            stage.client_says(1, self.conn, piece);
            self.unread = rest;
        }
    }
}

/// Connects `count` clients, which send `bytes` as far as the server takes them.
fn senders<'a>(stage: &mut MemoryCluster, count: u64, bytes: &'a [u8]) -> Vec<Sender<'a>> {
    let mut senders = Vec::from_iter((10..10 + count).map(|conn| Sender { conn, unread: bytes }));
    for sender in &mut senders {
        connect(stage, 1, sender.conn);
        sender.send(stage);
    }
    senders
}

/// The milliseconds that a write of 500 KB takes beside `count` stalled ones, and how many of those were closed for it.
fn write_beside_stalled(count: u64) -> (u64, usize) {
    let mut stage = MemoryCluster::standalone_made(in_a_container);
    let (stalled, healthy) = (create(1, "/s", &vec![7; 800_000]), create(1, "/h", &vec![7; 500_000]));
    let mut senders = senders(&mut stage, count, &stalled[..790_000]);
    connect(&mut stage, 1, HEALTHY);
    senders.push(Sender { conn: HEALTHY, unread: &healthy });
    for waited_ms in (0..7000).step_by(100) {
        senders.iter_mut().for_each(|sender| sender.send(&mut stage));
        if !take(&mut stage, 1, HEALTHY).is_empty() {
            return (waited_ms, stage.clients.values().filter(|client| client.closed).count());
        }
        stage.pass(100);
    }
    panic!("the write was not served within the session timeout of the stalled clients");
}

#[test]
fn thirty_stalled_senders_neither_delay_a_write_nor_are_closed() {
    assert_eq!(write_beside_stalled(30), (0, 0));
}

#[test]
fn stalled_senders_that_fill_the_room_give_way_to_those_that_wait() {
    let (waited_ms, closed) = write_beside_stalled(70);
    assert!(waited_ms <= 3000 && (1..40).contains(&closed), "{waited_ms} ms, {closed} closed");
}

#[test]
fn slow_senders_are_not_closed_for_those_that_wait() {
    let mut stage = MemoryCluster::standalone_made(in_a_container);
    let write = create(1, "/s", &vec![7; 800_000]);
    let mut senders = senders(&mut stage, 70, &write[..200_000]);
    for from in (200_000..210_000).step_by(1000) {
        stage.pass(500);
        for sender in senders.iter_mut().filter(|sender| sender.unread.is_empty()) {
            sender.unread = &write[from..from + 1000];
            sender.send(&mut stage);
        }
    }
    assert!(senders.iter().any(|sender| !sender.unread.is_empty()), "some wait");
    assert!(stage.clients.values().all(|client| !client.closed));
}

#[test]
fn senders_are_not_closed_while_the_server_does_not_read_them() {
    let mut stage = MemoryCluster::standalone_made(in_a_container);
    let write = create(1, "/s", &vec![7; 800_000]);
    let mut senders = senders(&mut stage, 100, &write[..200_000]);
    stage.stalled_disk = Some(1);
    for sender in &mut senders {
        sender.unread = &write[200_000 - sender.unread.len()..];
        sender.send(&mut stage);
    }
    stage.pass(5000);
    assert!(stage.clients.values().all(|client| !client.closed));
}
