//! What clients do to servers with little memory. Every step checks its answers.

use super::limited::{metric, status_mb};
use harness::client::{Client, create_body, delete_body, get_body, set_body};
use harness::command::{must, program};
use harness::ensemble::Ensemble;
use harness::framed::Framed;
use harness::memory::client::request;
use harness::memory::cluster::hello;
use harness::server::Server;
use harness::wait::{DEADLINE, until};
use std::io::Write;
use std::net::TcpStream;
use std::thread;
use std::time::Duration;
use zkctl::jute::Reader;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::reply::{put_multi_end, put_multi_header};
use zkctl_proto::prng::Prng;

/// The bytes of the requests that are sent at once.
const BATCH_BYTES: usize = 2 << 20;

/// A znode below `/m`. Each byte of its value is the low byte of its number.
#[derive(Clone, Copy)]
struct Znode {
    number: usize,
    name_len: usize,
    len: usize,
}

impl Znode {
    fn path(self) -> String {
        format!("/m/{:0width$}", self.number, width = self.name_len)
    }

    fn value(self) -> Vec<u8> {
        vec![self.number as u8; self.len]
    }
}

pub(super) struct Workload<'a> {
    ensemble: &'a Ensemble,
    pub(super) leader: &'a Server,
    client: Client,
    pub(super) prng: Prng,
    znodes: Vec<Znode>,
    created: usize,
    limit: u64,
}

/// A session whose answers are read only when the test says so.
pub(super) fn raw_client(server: &Server) -> Framed {
    let mut bytes = Vec::new();
    hello(&mut bytes);
    until("a session is opened", || {
        let mut client = Framed::dial(server.address(), DEADLINE, DEADLINE).ok()?;
        client.send(&bytes).and_then(|()| client.frame()).ok().map(|_| client)
    })
}

fn as_one(requests: &[(OpCode, Vec<u8>)]) -> (OpCode, Vec<u8>) {
    if let [only] = requests {
        return only.clone();
    }
    let mut multi = Vec::new();
    for (op, body) in requests {
        put_multi_header(&mut multi, op.wire(), false, ErrorCode::OK);
        multi.extend_from_slice(body);
    }
    put_multi_end(&mut multi);
    (OpCode::Multi, multi)
}

impl Workload<'_> {
    pub(super) fn new(ensemble: &Ensemble, seed: u64) -> Workload<'_> {
        let leader = &ensemble.servers[ensemble.leader_or_alone()];
        let (mut client, limit) = (Client::of(leader.address()), metric(leader, "zk_tree_limit_bytes"));
        client.create("/m", b"");
        Workload { ensemble, leader, client, prng: Prng::new(seed), znodes: Vec::new(), created: 0, limit }
    }

    fn send(&mut self, requests: impl Iterator<Item = (OpCode, Vec<u8>)>) -> Vec<ErrorCode> {
        let requests = Vec::from_iter(requests);
        // Single requests would take minutes for millions of small znodes.
        let together = if requests.len() > 2000 { 100 } else { 1 };
        let replies = self.client.pipeline(&Vec::from_iter(requests.chunks(together).map(as_one)));
        for server in &self.ensemble.servers {
            status_mb(server, "VmRSS:");
        }
        let replies = replies.expect("the writer keeps its connection");
        (0..requests.len()).map(|at| replies[at / together].err).collect()
    }

    /// Creates znodes with values of these lengths, until the tree takes `percent` of its limit or is full.
    pub(super) fn fill(&mut self, percent: u64, name_len: usize, (shortest, longest): (u64, u64)) {
        while metric(self.leader, "zk_tree_bytes") <= self.limit * percent / 100 {
            let count = BATCH_BYTES / (longest as usize + name_len + 200);
            let batch = Vec::from_iter((self.created..self.created + count).map(|number| Znode {
                number,
                name_len,
                len: self.prng.between(shortest, longest) as usize,
            }));
            self.created += count;
            let errors =
                self.send(batch.iter().map(|it| (OpCode::Create, create_body(&it.path(), &it.value()))));
            self.znodes.extend(batch.iter().zip(&errors).filter(|(_, err)| err.is_ok()).map(|(it, _)| it));
            if let Some(err) = errors.into_iter().find(|err| !err.is_ok()) {
                let bytes = metric(self.leader, "zk_tree_bytes") + longest;
                assert_eq!(err, ErrorCode::BADARGUMENTS);
                assert!(bytes >= self.limit * 9 / 10, "refused at {bytes} of {} bytes", self.limit);
                return;
            }
        }
    }

    /// Deletes about so many of every eight znodes.
    pub(super) fn thin_out(&mut self, eighths: u64) {
        let gone = Vec::from_iter(self.znodes.extract_if(.., |_| self.prng.chance(eighths, 8)));
        for batch in gone.chunks(5000) {
            let errors = self.send(batch.iter().map(|it| (OpCode::Delete, delete_body(&it.path()))));
            assert!(errors.iter().all(|err| err.is_ok()));
        }
    }

    /// Writes values again, about `percent` of the limit in bytes.
    pub(super) fn overwrite(&mut self, percent: u64) {
        for _ in 0..=self.limit * percent / 100 / BATCH_BYTES as u64 {
            let (mut batch, mut bytes) = (Vec::new(), 0);
            while bytes < BATCH_BYTES && !self.znodes.is_empty() {
                let znode = self.znodes[self.prng.below(self.znodes.len() as u64) as usize];
                bytes += znode.len + 1000;
                batch.push((OpCode::SetData, set_body(&znode.path(), &znode.value())));
            }
            assert!(self.send(batch.into_iter()).iter().all(|err| err.is_ok()));
        }
    }

    pub(super) fn list(&mut self) {
        let reply = self.client.call(OpCode::GetChildren, get_body("/m")).unwrap();
        assert_eq!(reply.err, ErrorCode::OK);
        let names = Reader::new(&reply.body).strings().unwrap();
        let mut numbers = Vec::from_iter(names.iter().map(|name| name.parse::<usize>().unwrap()));
        numbers.sort_unstable();
        assert!(numbers.into_iter().eq(self.znodes.iter().map(|it| it.number)));
    }

    /// Clients ask for the largest value `times` times, which is more than their sockets hold. Then one after the other reads.
    pub(super) fn read_slowly(&mut self, clients: usize, times: i32) {
        let Some(&znode) = self.znodes.iter().max_by_key(|it| it.len) else { return };
        let read = |xid| request(xid, OpCode::GetData, &get_body(&znode.path()));
        let (reads, value) = (Vec::from_iter((2..2 + times).flat_map(read)), znode.value());
        let mut readers = Vec::from_iter((0..clients).map(|_| raw_client(self.leader)));
        readers.iter_mut().for_each(|reader| reader.send(&reads).unwrap());
        for reader in &mut readers {
            for _ in 0..times {
                assert!(
                    reader.frame().expect("a slow reader keeps its connection")[20..][..znode.len] == value
                );
            }
        }
    }

    /// Clients that divide the znodes among them, ask for the values, and never read. The server may close them.
    pub(super) fn stalled_readers(&self, clients: usize, as_multi: bool) -> Vec<Framed> {
        let mut readers = Vec::from_iter((0..clients).map(|_| raw_client(self.leader)));
        for (number, reader) in readers.iter_mut().enumerate() {
            let own = self.znodes.iter().skip(number).step_by(clients);
            let reads = Vec::from_iter(own.map(|it| (OpCode::GetData, get_body(&it.path()))));
            let bytes = if as_multi {
                request(2, OpCode::MultiRead, &as_one(&reads).1)
            } else {
                reads.iter().cycle().take(1000).flat_map(|(op, body)| request(2, *op, body)).collect()
            };
            reader.send(&bytes).and_then(|()| reader.wait_for_bytes()).unwrap();
        }
        readers
    }

    /// Clients that stop shortly before the end of a write of 800 KB. The server may close them.
    pub(super) fn stalled_senders(&self, clients: usize) -> Vec<TcpStream> {
        let write = request(2, OpCode::SetData, &set_body("/m", &vec![7; 800_000]));
        let sender = |_| {
            let mut socket = raw_client(self.leader).into_socket();
            // A sender that the server does not read yet stops earlier.
            socket.set_write_timeout(Some(Duration::from_millis(20))).unwrap();
            let _ = socket.write_all(&write[..790_000]);
            socket
        };
        (0..clients).map(sender).collect()
    }

    /// Clients send writes of 800 KB slowly, fall silent for `outage` as in a network outage, and then send the rest at once. A write
    /// of 500 KB from another client goes on meanwhile. All of them must keep their connections.
    pub(super) fn upload_slowly(&mut self, clients: usize, outage: Duration) {
        const PIECE_BYTES: usize = 20_000;
        const SLOW_PIECES: usize = 10;
        // The znode does not exist, so the writes need no room in the tree.
        let write = request(2, OpCode::SetData, &set_body("/none", &vec![7; 800_000]));
        let (slow, rest) = write.split_at(SLOW_PIECES * PIECE_BYTES);
        let mut senders = Vec::from_iter((0..clients).map(|_| raw_client(self.leader)));
        for piece in slow.chunks(PIECE_BYTES) {
            senders
                .iter_mut()
                .for_each(|sender| sender.send(piece).expect("a slow sender keeps its connection"));
            let reply = self.client.call(OpCode::SetData, set_body("/none", &vec![7; 500_000]));
            assert_eq!(reply.expect("the writer keeps its connection").err, ErrorCode::NONODE);
        }
        thread::sleep(outage);
        thread::scope(|scope| {
            for mut sender in senders {
                scope.spawn(move || {
                    sender.send(rest).expect("an outage closes no sender");
                    // A sender that waits for room gets answers to pings.
                    while Reader::new(&sender.frame().expect("an outage closes no sender")).i32() != Ok(2) {}
                });
            }
        });
    }

    /// Clients that set watches, ask for the list, and never read. The server may close them.
    pub(super) fn deaf_watchers(&mut self, server: &Server, clients: usize) -> Vec<Framed> {
        let mut bytes = request(2, OpCode::AddWatch, &[0, 0, 0, 2, b'/', b'm', 0, 0, 0, 1]);
        for znode in self.znodes.iter().take(5000) {
            bytes.extend(harness::memory::client::exists(3, &znode.path(), true));
        }
        bytes.truncate(64 << 10);
        let mut watchers = Vec::from_iter((0..clients).map(|_| raw_client(server)));
        for (number, watcher) in watchers.iter_mut().enumerate() {
            let list = request(4, OpCode::GetChildren, &get_body("/m")).repeat(number % 2);
            let _ = watcher.send(&[&list[..], &bytes].concat());
        }
        watchers
    }

    /// The manual's way out of a full tree.
    pub(super) fn clear_with_zkctl(&mut self) {
        let server = self.leader.address().to_string();
        let usage = must(&program(), &["data", "du", &format!("zk://{server}/m"), "--rate", "0"]);
        assert!(usage.replace(',', "").contains(&(self.znodes.len() + 1).to_string()), "{usage}");
        must(&program(), &["shell", "--server", &server, "deleteall", "/m"]);
        self.znodes.clear();
        assert!(metric(self.leader, "zk_tree_bytes") < 10_000);
        self.client.create("/m", &[7; 100_000]);
    }
}
