//! Clients that send a large write slowly, or stop in the middle of it.

use crate::client::{connect, request};
use harness::client::set_body;
use harness::memory::cluster::MemoryCluster;
use std::rc::Rc;
use zkctl_core::server::{Event, Intake, MemoryLimit, Server, ServerParts};
use zkctl_proto::ids::ConnId;
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::{OpCode, xid};

/// The capacity of a container of 256 MB. A quarter of it is for arriving requests.
const CAPACITY: u64 = 157 << 20;
/// What the runtime reads at once.
const READ_BYTES: usize = 64 << 10;
const STEP_MS: u64 = 100;
const UPLOAD_BYTES: usize = 800_000;

fn with_capacity(stage: &mut MemoryCluster, bytes: u64) {
    stage.give(1, Event::Memory(MemoryLimit { capacity: Some(bytes), ..MemoryLimit::default() }));
}

fn in_a_container(mut parts: ServerParts) -> Server {
    (parts.settings.frame_max, parts.settings.txn_max) = (1 << 20, 2 << 20);
    parts.settings.session_ms = (40_000, 40_000);
    // The disk in memory copies a whole file at each sync.
    parts.settings.storage.force_sync = false;
    parts.memory.capacity = Some(CAPACITY);
    Server::new(parts)
}

/// A connection with one write, of which `sent` bytes have reached its socket, and the server has `read` some.
struct Sender {
    conn: u64,
    write: Rc<[u8]>,
    sent: usize,
    read: usize,
    bytes_per_second: usize,
}

/// A server, and the clients that upload to it.
struct Uploads {
    stage: MemoryCluster,
    senders: Vec<Sender>,
}

impl Uploads {
    fn new() -> Uploads {
        Uploads { stage: MemoryCluster::standalone_made(in_a_container), senders: Vec::new() }
    }

    /// Connects `count` clients that write a value of `len` bytes. Each sends up to `at_once` bytes, and then goes on at this rate.
    fn add(&mut self, count: usize, len: usize, at_once: usize, bytes_per_second: usize) {
        // The znode does not exist, so the disk gets only an error txn.
        let write: Rc<[u8]> = request(2, OpCode::SetData, &set_body("/s", &vec![7; len])).into();
        for _ in 0..count {
            let (conn, sent) = (10 + self.senders.len() as u64, at_once.min(write.len()));
            connect(&mut self.stage, 1, conn);
            self.senders.push(Sender { conn, write: write.clone(), sent, read: 0, bytes_per_second });
        }
        self.read();
    }

    /// Reads the sockets in rotation, as far as the server takes their bytes.
    fn read(&mut self) {
        let mut has_read = true;
        while std::mem::take(&mut has_read) {
            for sender in self.senders.iter_mut().filter(|sender| sender.read < sender.sent) {
                let (server, conn) = (self.stage.server(1), ConnId(sender.conn));
                if server.intake(conn) == Intake::Open {
                    let end = sender.sent.min(sender.read + server.read_max(Some(conn)).min(READ_BYTES));
                    self.stage.client_says(1, sender.conn, &sender.write[sender.read..end]);
                    (sender.read, has_read) = (end, true);
                }
            }
        }
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / STEP_MS {
            self.stage.pass(STEP_MS);
            for sender in &mut self.senders {
                let more = sender.bytes_per_second * STEP_MS as usize / 1000;
                sender.sent = sender.write.len().min(sender.sent + more);
            }
            self.read();
        }
    }

    fn set_rate(&mut self, bytes_per_second: usize) {
        self.senders.iter_mut().for_each(|sender| sender.bytes_per_second = bytes_per_second);
    }

    /// The xids of the replies that a sender has got.
    fn replies(&self, sender: &Sender) -> Vec<i32> {
        let (mut rest, mut xids) = (&self.stage.clients[&(1, sender.conn)].bytes[..], Vec::new());
        while let Ok((payload, len)) = frame::next(rest, rest.len()) {
            xids.push(Reader::new(payload).i32().unwrap());
            rest = &rest[len..];
        }
        xids
    }

    fn answered(&self) -> usize {
        self.senders.iter().filter(|sender| self.replies(sender).contains(&2)).count()
    }

    fn closed(&self) -> usize {
        self.stage.clients.values().filter(|client| client.closed).count()
    }

    /// The bytes that the server holds of incomplete writes.
    fn held_bytes(&self) -> usize {
        let is_held = |it: &&Sender| it.read < it.write.len() && !self.stage.clients[&(1, it.conn)].closed;
        self.senders.iter().filter(is_held).map(|sender| sender.read).sum()
    }

    /// The milliseconds that a write of 500 KB takes, from a new client with a fast link.
    fn healthy_write_ms(&mut self) -> u64 {
        self.add(1, 500_000, usize::MAX, 0);
        for waited_ms in (0..10_000).step_by(STEP_MS as usize) {
            if self.replies(self.senders.last().unwrap()).contains(&2) {
                return waited_ms;
            }
            self.pass(STEP_MS);
        }
        panic!("the write was not served within a usual session timeout");
    }
}

#[test]
fn thirty_stalled_senders_neither_delay_a_write_nor_are_closed() {
    let mut uploads = Uploads::new();
    uploads.add(30, UPLOAD_BYTES, 790_000, 0);
    uploads.pass(20_000);
    assert_eq!((uploads.healthy_write_ms(), uploads.closed()), (0, 0));
}

#[test]
fn slow_senders_take_room_only_for_what_has_arrived() {
    let mut uploads = Uploads::new();
    uploads.add(70, UPLOAD_BYTES, 200_000, 2000);
    for _ in 0..3 {
        assert_eq!((uploads.healthy_write_ms(), uploads.closed()), (0, 0));
        uploads.pass(4000);
    }
    assert!(uploads.senders.iter().all(|sender| sender.read == sender.sent), "no sender waits");
}

#[test]
fn slow_senders_that_fill_the_room_leave_the_last_of_it_and_all_complete() {
    let mut uploads = Uploads::new();
    uploads.add(100, UPLOAD_BYTES, 0, 40_000);
    let mut has_waited = false;
    for _ in 0..35 {
        uploads.pass(1000);
        has_waited |= uploads.senders.iter().any(|sender| sender.read < sender.sent);
        assert!(uploads.held_bytes() < CAPACITY as usize / 3, "{}", uploads.held_bytes());
        assert_eq!(uploads.healthy_write_ms(), 0);
    }
    assert!(has_waited);
    assert_eq!((uploads.answered(), uploads.closed()), (135, 0));
}

/// After an outage of 3 s, TCP may take as long again to send the lost segments.
#[test]
fn an_outage_closes_no_sender() {
    for (at_once, outage_ms) in [(200_000, 2500), (790_000, 2500), (790_000, 6200)] {
        let mut uploads = Uploads::new();
        uploads.add(70, UPLOAD_BYTES, at_once, 2000);
        uploads.pass(1000);
        uploads.set_rate(0);
        uploads.pass(outage_ms);
        uploads.set_rate(10 * UPLOAD_BYTES);
        uploads.pass(STEP_MS);
        assert_eq!((uploads.answered(), uploads.closed()), (70, 0), "{at_once} bytes, {outage_ms} ms");
    }
}

#[test]
fn senders_that_use_up_all_room_and_stall_are_closed_for_a_write_that_waits() {
    let mut uploads = Uploads::new();
    uploads.add(200, UPLOAD_BYTES, 790_000, 0);
    assert!(uploads.held_bytes() < CAPACITY as usize * 2 / 5, "{}", uploads.held_bytes());
    let waited_ms = uploads.healthy_write_ms();
    assert!(waited_ms <= 8000 && uploads.closed() > 0, "{waited_ms} ms, {} closed", uploads.closed());
    let replies = uploads.replies(uploads.senders.last().unwrap());
    assert_eq!(replies[0], xid::PING, "its client must not give up the connection meanwhile");
    assert!(uploads.stage.log.iter().any(|line| line.contains("in the middle of a request")));
    for _ in 0..10 {
        uploads.pass(1000);
        assert_eq!(uploads.healthy_write_ms(), 0, "the stalled senders that wait leave the last room");
    }
}

#[test]
fn senders_that_slow_down_in_the_last_room_are_closed_only_for_a_later_write() {
    let mut uploads = Uploads::new();
    uploads.add(100, UPLOAD_BYTES, 700_000, 1000);
    uploads.pass(10_000);
    assert_eq!(uploads.closed(), 0);
    let waited_ms = uploads.healthy_write_ms();
    assert!(waited_ms <= 1000 && uploads.closed() < 20, "{waited_ms} ms, {} closed", uploads.closed());
}

#[test]
fn a_sender_that_gets_ping_responses_keeps_its_session_for_a_timeout_after_the_last() {
    let mut uploads = Uploads::new();
    uploads.add(100, UPLOAD_BYTES, 700_000, 1000);
    let logged = |uploads: &Uploads, text: &str| uploads.stage.log.iter().any(|line| line.contains(text));
    let pings = |uploads: &Uploads| uploads.senders.iter().map(|it| uploads.replies(it).len()).sum::<usize>();
    uploads.pass(36_000);
    let before = pings(&uploads);
    uploads.pass(2000);
    assert!(pings(&uploads) > before && uploads.closed() == 0);

    uploads.pass(38_000);
    assert!(logged(&uploads, "has waited for a whole session timeout"));
    assert!(!logged(&uploads, "Expiring session"));
    // These clients may have died long ago.
    uploads.pass(8000);
    assert!(logged(&uploads, "Expiring session"));
}

#[test]
fn shorter_writes_that_pass_a_waiting_one_do_not_starve_it() {
    let mut uploads = Uploads::new();
    uploads.add(100, UPLOAD_BYTES, 700_000, 1000);
    uploads.pass(2000);
    uploads.add(1, 1_000_000, usize::MAX, 0);
    for _ in 0..14 {
        uploads.add(1, 150_000, usize::MAX, 0);
        uploads.pass(1000);
    }
    assert_eq!(uploads.answered(), 15);
}

#[test]
fn short_requests_are_not_blocked_by_stalled_large_ones() {
    let mut uploads = Uploads::new();
    // With little memory and many connections, a request of 50 KB needs room too.
    with_capacity(&mut uploads.stage, 8 << 20);
    uploads.add(100, UPLOAD_BYTES, 790_000, 0);
    uploads.add(1, 50_000, usize::MAX, 0);
    assert_eq!(uploads.answered(), 1);
}

#[test]
fn requests_that_are_larger_than_the_room_complete_one_after_the_other() {
    let mut uploads = Uploads::new();
    uploads.add(40, UPLOAD_BYTES, 300_000, 0);
    with_capacity(&mut uploads.stage, 1 << 20);
    uploads.pass(3000);
    uploads.set_rate(10 * UPLOAD_BYTES);
    uploads.pass(STEP_MS);
    assert_eq!((uploads.answered(), uploads.closed()), (40, 0));
}

#[test]
fn senders_are_not_closed_while_the_server_does_not_read_them() {
    let mut uploads = Uploads::new();
    uploads.add(100, UPLOAD_BYTES, 200_000, 0);
    uploads.stage.stalled_disk = Some(1);
    uploads.set_rate(10 * UPLOAD_BYTES);
    uploads.pass(15_000);
    assert!(uploads.senders.iter().any(|sender| sender.read < sender.sent), "some wait");
    assert_eq!(uploads.closed(), 0);
}
