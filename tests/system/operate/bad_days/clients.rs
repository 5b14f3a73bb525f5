//! The writers, and what the servers and the disks have of their writes.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use super::world::files_below;
use harness::client::{create_body, get_body};
use harness::framed::Framed;
use harness::memory::client::request;
use zkctl::jute::Reader;
use zkctl::wire::connect::ConnectRequest;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::reply::ReplyHeader;

/// A server that holds its clients during an election counts as not serving.
const PATIENCE: Duration = Duration::from_millis(700);
/// What the name of each write begins with. Six digits follow.
const WRITE: &str = "/acknowledged-";

pub(super) type Writes = BTreeSet<u32>;

/// One session on one server.
pub(super) struct Session(Framed);

impl Session {
    /// `None` unless the server serves.
    pub(super) fn open(server: SocketAddr) -> Option<Session> {
        Session::open_after(server, 0)
    }

    /// As a client that has seen this zxid.
    pub(super) fn open_after(server: SocketAddr, last_zxid_seen: i64) -> Option<Session> {
        let mut stream = Framed::dial(server, PATIENCE, PATIENCE).ok()?;
        let hello = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen,
            timeout_ms: 10_000,
            session: 0,
            password: &[0; 16],
            read_only: Some(false),
        };
        (stream.shake(&hello).ok()?.0 > 0).then_some(Session(stream))
    }

    /// The answer's body, if the request has succeeded.
    fn call(&mut self, op: OpCode, body: &[u8]) -> io::Result<Option<Vec<u8>>> {
        self.0.send(&request(1, op, body))?;
        loop {
            let payload = self.0.frame()?;
            let mut reader = Reader::new(&payload);
            let header = ReplyHeader::read(&mut reader).map_err(io::Error::other)?;
            if header.xid == 1 {
                return Ok(header.err.is_ok().then(|| reader.rest().to_vec()));
            }
        }
    }

    /// Whether the write was acknowledged.
    pub(super) fn write(&mut self, number: u32) -> bool {
        let body = create_body(&format!("{WRITE}{number:06}"), b"");
        self.call(OpCode::Create, &body).is_ok_and(|answer| answer.is_some())
    }

    /// The writes that the server has. The session's creation has made it catch up.
    pub(super) fn served(&mut self) -> Option<Writes> {
        let children = self.call(OpCode::GetChildren, &get_body("/")).ok()??;
        Some(writes_in(&children, &WRITE[1..]))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let _ = self.0.send(&request(2, OpCode::CloseSession, b""));
    }
}

/// Whether the server says that it leads.
pub(super) fn leads(server: SocketAddr) -> bool {
    let ask = || -> io::Result<String> {
        let mut stream = std::net::TcpStream::connect_timeout(&server, PATIENCE)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        io::Write::write_all(&mut stream, b"srvr")?;
        io::read_to_string(stream)
    };
    ask().is_ok_and(|answer| answer.contains("Mode: leader") || answer.contains("Mode: standalone"))
}

fn writes_in(bytes: &[u8], prefix: &str) -> Writes {
    let number = |at: usize| {
        std::str::from_utf8(bytes.get(at + prefix.len()..at + prefix.len() + 6)?).ok()?.parse().ok()
    };
    memchr::memmem::find_iter(bytes, prefix).filter_map(number).collect()
}

/// The writes in the snapshots and logs below a directory, under whatever name they are kept.
pub(super) fn stored_below(dir: &Path) -> Writes {
    files_below(dir)
        .into_iter()
        .flat_map(|file| writes_in(&fs::read(file).unwrap_or_default(), WRITE))
        .collect()
}
