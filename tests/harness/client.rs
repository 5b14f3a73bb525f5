//! A small blocking client: one connection, one session that survives it, requests in pieces.

use crate::framed::Framed;
use crate::memory::client::request;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::connect::ConnectRequest;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::{OpCode, xid};
use zkctl_proto::wire::reply::{ReplyHeader, Stat, put_multi_end};
use zkctl_proto::wire::request::{CreateRequest, MultiOp, SetDataRequest, WatchedRequest};

/// How long an answer may take before the connection counts as lost.
const PATIENCE: Duration = Duration::from_secs(20);
/// How long an answer may take before the client pings, as real clients do. Apache ZooKeeper 3.8.0 can miss a commit until the next
/// request wakes it (ZOOKEEPER-4537). Without the ping, the session would expire first.
const PING_AFTER: Duration = Duration::from_secs(2);
/// The session timeout that is asked for, unless a test says otherwise.
const SESSION: Duration = Duration::from_secs(30);

/// One answer.
#[derive(Debug)]
pub struct Reply {
    pub err: ErrorCode,
    pub body: Vec<u8>,
}

/// A client; `None` as stream means that it is between two connections.
#[derive(Debug)]
pub struct Client {
    servers: Vec<SocketAddr>,
    next_server: usize,
    stream: Option<Framed>,
    session: i64,
    password: [u8; 16],
    last_zxid: i64,
    next_xid: i32,
    timeout: Duration,
    /// Sessions that the servers no longer knew.
    pub expired: u64,
}

impl Client {
    /// A client of these servers, beginning with the `first` of them, in session.
    #[track_caller]
    pub fn connect(servers: &[SocketAddr], first: usize) -> Client {
        Client::begin(servers, first, SESSION)
    }

    /// A client of these servers with a session of this length.
    #[track_caller]
    pub fn with_session(servers: &[SocketAddr], timeout: Duration) -> Client {
        Client::begin(servers, 0, timeout)
    }

    #[track_caller]
    fn begin(servers: &[SocketAddr], first: usize, timeout: Duration) -> Client {
        let mut client = Client {
            servers: servers.to_vec(),
            next_server: first,
            stream: None,
            session: 0,
            password: [0; 16],
            last_zxid: 0,
            next_xid: 1,
            timeout,
            expired: 0,
        };
        crate::wait::until("a session is opened", || client.attach().ok());
        client
    }

    /// A client of one server alone.
    #[track_caller]
    pub fn of(server: SocketAddr) -> Client {
        Client::connect(&[server], 0)
    }

    /// Connects to the next server, and opens or re-attaches the session there.
    fn attach(&mut self) -> io::Result<()> {
        if self.stream.is_some() {
            return Ok(());
        }
        let address = self.servers[self.next_server % self.servers.len()];
        self.next_server += 1;
        let mut stream = Framed::dial(address, Duration::from_secs(1), PATIENCE)?;
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: self.last_zxid,
            timeout_ms: self.timeout.as_millis() as i32,
            session: self.session,
            password: &self.password,
            read_only: Some(false),
        };
        let (timeout_ms, session, password) = stream.shake(&request)?;
        if timeout_ms <= 0 {
            self.expired += 1;
            (self.session, self.password) = (0, [0; 16]);
            return Err(io::Error::other("the session is over"));
        }
        (self.session, self.password) = (session, password);
        stream.set_read_timeout(PING_AFTER)?;
        self.stream = Some(stream);
        Ok(())
    }

    fn stream(&mut self) -> io::Result<&mut Framed> {
        Ok(self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?)
    }

    /// The next frame. Pings while it waits, until `deadline`.
    fn frame(&mut self, deadline: Instant) -> io::Result<Vec<u8>> {
        loop {
            match self.stream()?.frame() {
                Err(e) if e.kind() == io::ErrorKind::WouldBlock && Instant::now() < deadline => {
                    self.stream()?.send(&request(xid::PING, OpCode::Ping, b""))?;
                }
                result => return result,
            }
        }
    }

    fn reply(&mut self, xid: i32) -> io::Result<Reply> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let payload = self.frame(deadline)?;
            let mut reader = Reader::new(&payload);
            let header = ReplyHeader::read(&mut reader).map_err(io::Error::other)?;
            if header.xid < 0 {
                continue;
            }
            assert_eq!(header.xid, xid, "answers come in the order of the requests");
            assert!(
                header.zxid >= self.last_zxid,
                "a client never sees an older state: {:#x} after {:#x}",
                header.zxid,
                self.last_zxid
            );
            self.last_zxid = header.zxid;
            return Ok(Reply { err: header.err, body: reader.rest().to_vec() });
        }
    }

    /// Sends all of these at once and reads their answers. An error is a lost connection: which of them
    /// were done is unknown.
    pub fn pipeline(&mut self, requests: &[(OpCode, Vec<u8>)]) -> io::Result<Vec<Reply>> {
        let done = self.attach().and_then(|()| self.exchange(requests));
        if done.is_err() {
            self.stream = None;
        }
        done
    }

    fn exchange(&mut self, requests: &[(OpCode, Vec<u8>)]) -> io::Result<Vec<Reply>> {
        let first = self.next_xid;
        let mut out = Vec::new();
        for (op, body) in requests {
            out.extend(request(self.next_xid, *op, body));
            self.next_xid += 1;
        }
        self.stream()?.send(&out)?;
        (first..self.next_xid).map(|xid| self.reply(xid)).collect()
    }

    /// One request, once.
    pub fn call(&mut self, op: OpCode, body: Vec<u8>) -> io::Result<Reply> {
        let mut replies = self.pipeline(&[(op, body)])?;
        Ok(replies.remove(0))
    }

    /// One request, until it is answered. Whoever sends a write this way must not mind doing it twice.
    #[track_caller]
    pub fn insist(&mut self, op: OpCode, body: &[u8]) -> Reply {
        crate::wait::until(op.name(), || self.call(op, body.to_vec()).ok())
    }

    /// Makes a znode, or finds that it is there.
    #[track_caller]
    pub fn create(&mut self, path: &str, data: &[u8]) {
        let reply = self.insist(OpCode::Create, &create_body(path, data));
        assert!(reply.err.is_ok() || reply.err == ErrorCode::NODEEXISTS, "create {path}: {}", reply.err);
    }

    /// Sets a znode's data.
    #[track_caller]
    pub fn set(&mut self, path: &str, data: &[u8]) {
        let reply = self.insist(OpCode::SetData, &set_body(path, data));
        assert!(reply.err.is_ok(), "set {path}: {}", reply.err);
    }

    /// A znode's data and stat.
    #[track_caller]
    pub fn get(&mut self, path: &str) -> (Vec<u8>, Stat) {
        let reply = self.insist(OpCode::GetData, &get_body(path));
        assert!(reply.err.is_ok(), "get {path}: {}", reply.err);
        let mut reader = Reader::new(&reply.body);
        let data = reader.buffer().unwrap().unwrap_or_default().to_vec();
        (data, Stat::read(&mut reader).unwrap())
    }

    /// Makes the server catch up with the leader.
    #[track_caller]
    pub fn sync(&mut self) {
        let mut body = Vec::new();
        jute::put_string(&mut body, "/");
        assert!(self.insist(OpCode::Sync, &body).err.is_ok());
    }

    /// Ends the session.
    pub fn close(mut self) {
        let _ = self.call(OpCode::CloseSession, Vec::new());
    }

    /// Writes as fast as the pipeline goes, every write acknowledged: `count` sets of `data`.
    #[track_caller]
    pub fn set_many(&mut self, path: &str, data: &[u8], count: usize) {
        let began = Instant::now();
        let mut left = count;
        while left > 0 {
            let batch: Vec<_> = (0..left.min(500)).map(|_| (OpCode::SetData, set_body(path, data))).collect();
            if let Ok(replies) = self.pipeline(&batch) {
                assert!(replies.iter().all(|r| r.err.is_ok()));
                left -= batch.len();
            }
            assert!(began.elapsed() < 4 * crate::wait::DEADLINE, "{left} of {count} sets are left");
        }
    }
}

/// create's body: persistent, open to all.
pub fn create_body(path: &str, data: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    CreateRequest { path, data: Some(data), acl: AclList::OPEN, flags: 0, ttl_ms: None }.encode(&mut body);
    body
}

/// create's body: ephemeral, open to all, without data.
pub fn ephemeral_body(path: &str) -> Vec<u8> {
    let mut body = Vec::new();
    CreateRequest { path, data: None, acl: AclList::OPEN, flags: 1, ttl_ms: None }.encode(&mut body);
    body
}

/// setData's body, any version.
pub fn set_body(path: &str, data: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    SetDataRequest { path, data: Some(data), version: -1 }.encode(&mut body);
    body
}

/// The body of getData and getChildren2, without a watch.
pub fn get_body(path: &str) -> Vec<u8> {
    let mut body = Vec::new();
    WatchedRequest { path, watch: false }.encode(&mut body);
    body
}

pub fn multi_body(operations: &[MultiOp<'_>]) -> Vec<u8> {
    let mut body = Vec::new();
    operations.iter().for_each(|operation| operation.encode(&mut body));
    put_multi_end(&mut body);
    body
}

/// The body of a delete of any version.
pub fn delete_body(path: &str) -> Vec<u8> {
    let mut body = Vec::new();
    jute::put_string(&mut body, path);
    jute::put_i32(&mut body, -1);
    body
}
