//! Creates the znodes of a run before it, and deletes them after it, through a blocking connection.

use super::requests::{creates_dir, handshake, key_path, keys_dir, value};
use super::socket::{Encryption, Socket};
use super::{BenchError, BenchOptions, CONNECT_TIMEOUT, Mix};
use crate::connection::put_request;
use crate::operations::body;
use crate::sasl::{Authentication, SaslError};
use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::connect::ConnectResponse;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::ReplyHeader;
use zkctl_proto::wire::request::{CreateRequest, PathIntRequest, WatchedRequest};

/// Most requests that are sent together before their answers are read.
const BATCH_REQUESTS_MAX: usize = 200;
/// Approximate upper limit for the bytes of requests sent together.
const BATCH_BYTES: usize = 1 << 20;
/// Largest length of an answer: the names of a znode's children can take much space.
const FRAME_BYTES_MAX: usize = 1 << 30;
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// How long to try to open the first session.
const FIRST_SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to try again before the run fails.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// How a session is encrypted and authenticated.
type Access = (Encryption, Authentication);

/// A session for creating and deleting znodes.
#[derive(Debug)]
struct SetupSession {
    stream: Socket<TcpStream>,
    inbound: Vec<u8>,
    next_xid: i32,
}

impl SetupSession {
    fn open(server: SocketAddr, (encryption, authentication): &Access) -> io::Result<SetupSession> {
        let stream = TcpStream::connect_timeout(&server, CONNECT_TIMEOUT)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        let stream = Socket::new(stream, server, encryption)?;
        let mut session = SetupSession { stream, inbound: Vec::new(), next_xid: 1 };
        session.stream.write_all(&handshake())?;
        let response = ConnectResponse::decode(&session.frame()?).map_err(io::Error::other)?;
        if response.timeout_ms <= 0 {
            return Err(io::Error::other("the server opened no session"));
        }
        session.authenticate(authentication, server)?;
        Ok(session)
    }

    /// Fails with `PermissionDenied` if the server refuses, or there is no ticket for it.
    fn authenticate(&mut self, authentication: &Authentication, server: SocketAddr) -> io::Result<()> {
        let failed = |error: SaslError| match error {
            SaslError::Lost => io::Error::other(error.to_string()),
            _ => io::Error::new(io::ErrorKind::PermissionDenied, error.to_string()),
        };
        let mut done = 0;
        while let Some((mut login, first)) = authentication.begin(done, server).map_err(failed)? {
            let mut next = Some(first);
            while let Some(request) = next {
                self.stream.write_all(&request)?;
                let is_closed = |e: &io::Error| e.kind() == io::ErrorKind::UnexpectedEof;
                let reply =
                    self.frame().map_err(|e| if is_closed(&e) { failed(login.on_close()) } else { e })?;
                next = login.on_reply(&reply).map_err(failed)?;
            }
            done += 1;
        }
        Ok(())
    }

    fn frame(&mut self) -> io::Result<Vec<u8>> {
        let mut buffer = [0; 64 << 10];
        loop {
            match frame::next(&self.inbound, FRAME_BYTES_MAX) {
                Ok((payload, used)) => {
                    let payload = payload.to_vec();
                    self.inbound.drain(..used);
                    return Ok(payload);
                }
                Err(jute::Error::Short(_)) => match self.stream.read(&mut buffer) {
                    Ok(0) => {
                        let reason = "the server closed the connection (it is not serving, or it has too many connections)";
                        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, reason));
                    }
                    Ok(n) => self.inbound.extend_from_slice(&buffer[..n]),
                    Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                    Err(e) => return Err(e),
                },
                Err(e) => return Err(io::Error::other(e)),
            }
        }
    }

    /// Sends requests together. Returns the error code and the body of each answer.
    fn send(&mut self, requests: &[(OpCode, Vec<u8>)]) -> io::Result<Vec<(ErrorCode, Vec<u8>)>> {
        let mut out = Vec::new();
        for (op, body) in requests {
            put_request(&mut out, self.next_xid, *op, |out| out.extend_from_slice(body));
            self.next_xid += 1;
        }
        self.stream.write_all(&out)?;
        let answer = |_| {
            let payload = self.frame()?;
            let mut reader = Reader::new(&payload);
            let header = ReplyHeader::read(&mut reader).map_err(io::Error::other)?;
            Ok((header.err, reader.rest().to_vec()))
        };
        (0..requests.len()).map(answer).collect()
    }

    fn close(mut self) {
        let _ = self.send(&[(OpCode::CloseSession, Vec::new())]);
    }
}

/// Opens a session on the first server that grants one. Gives up after `patience`, or when `stop` is set.
fn open_any(
    servers: &[SocketAddr],
    access: &Access,
    patience: Duration,
    stop: Option<&AtomicBool>,
) -> Result<SetupSession, BenchError> {
    let began = Instant::now();
    let mut attempts = 0;
    loop {
        let server = servers[attempts % servers.len()];
        attempts += 1;
        match SetupSession::open(server, access) {
            Ok(session) => return Ok(session),
            Err(_) if stop.is_some_and(|stop| stop.load(Ordering::Relaxed)) => {
                return Err(BenchError::Interrupted);
            }
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                return Err(BenchError::Address { server: server.to_string(), error });
            }
            Err(error) if began.elapsed() >= patience => {
                return Err(BenchError::NoSession {
                    server,
                    seconds: patience.as_secs(),
                    reason: error.to_string(),
                });
            }
            Err(_) => std::thread::sleep(Duration::from_millis(20)),
        }
    }
}

fn create(path: &str, data: &[u8]) -> (OpCode, Vec<u8>) {
    let request = CreateRequest { path, data: Some(data), acl: AclList::OPEN, flags: 0, ttl_ms: None };
    (OpCode::Create, body(|out| request.encode(out)))
}

fn delete(path: &str) -> (OpCode, Vec<u8>) {
    (OpCode::Delete, body(|out| PathIntRequest { path, value: -1 }.encode(out)))
}

fn sync() -> (OpCode, Vec<u8>) {
    (OpCode::Sync, body(|out| jute::put_string(out, "/")))
}

/// The znodes of a run: a root, below it the parents, and below these the znodes for the load.
pub(super) struct Subtree {
    pub(super) root: String,
    servers: Vec<SocketAddr>,
    access: Access,
}

impl Subtree {
    /// Creates the znodes, and waits until every server has them.
    pub(super) fn make(
        options: &BenchOptions,
        servers: &[SocketAddr],
        authentication: &Authentication,
    ) -> Result<Subtree, BenchError> {
        let root = format!("/zkctl-bench-{}", std::process::id());
        let subtree = Subtree {
            root,
            servers: servers.to_vec(),
            access: (options.tls.clone(), authentication.clone()),
        };
        let session = open_any(servers, &subtree.access, FIRST_SESSION_TIMEOUT, Some(&options.stop))?;
        let made = subtree.fill(options, session);
        if made.is_err() {
            let _ = subtree.remove();
        }
        made.map(|()| subtree)
    }

    /// Creates more znodes, at most two levels below the root.
    pub(super) fn add(&self, paths: impl Iterator<Item = String>) -> Result<(), BenchError> {
        let mut session = open_any(&self.servers, &self.access, RETRY_TIMEOUT, None)?;
        self.create_all(&mut session, paths, b"")?;
        session.close();
        self.sync_all()
    }

    fn failed(&self, what: &str, reason: impl ToString) -> BenchError {
        BenchError::Subtree { what: format!("{what} {}", self.root), reason: reason.to_string() }
    }

    fn fill(&self, options: &BenchOptions, mut session: SetupSession) -> Result<(), BenchError> {
        let keys = keys_dir(&self.root);
        self.create_all(&mut session, [self.root.clone(), keys.clone()].into_iter(), b"")?;
        let data = value(options.value_bytes);
        let count = match options.mix {
            Mix::Set | Mix::Get | Mix::Mixed => options.keys,
            Mix::Watch => 1,
            Mix::Create | Mix::Connect | Mix::Idle => 0,
        };
        self.create_all(&mut session, (0..count).map(|k| key_path(&keys, k)), &data)?;
        if options.mix == Mix::Create {
            let dirs = (0..options.connections).map(|c| creates_dir(&self.root, c));
            self.create_all(&mut session, dirs, b"")?;
        }
        session.close();
        self.sync_all()
    }

    /// Followers may lag behind. After a sync, no read can miss a znode.
    fn sync_all(&self) -> Result<(), BenchError> {
        for &server in BTreeSet::from_iter(&self.servers) {
            let mut session = open_any(&[server], &self.access, RETRY_TIMEOUT, None)?;
            session.send(&[sync()]).map_err(|e| self.failed("cannot sync", e))?;
            session.close();
        }
        Ok(())
    }

    fn create_all(
        &self,
        session: &mut SetupSession,
        mut paths: impl Iterator<Item = String>,
        data: &[u8],
    ) -> Result<(), BenchError> {
        let batch = (BATCH_BYTES / (data.len() + 100)).clamp(1, BATCH_REQUESTS_MAX);
        loop {
            let requests: Vec<_> = paths.by_ref().take(batch).map(|p| create(&p, data)).collect();
            if requests.is_empty() {
                return Ok(());
            }
            let answers = session.send(&requests).map_err(|e| self.failed("cannot make", e))?;
            if let Some((err, _)) = answers.iter().find(|(e, _)| !e.is_ok()) {
                return Err(self.failed("cannot make", err));
            }
        }
    }

    /// Deletes the znodes. Begins again, perhaps on another server, if the connection is lost or a delete fails.
    pub(super) fn remove(&self) -> Result<(), BenchError> {
        let began = Instant::now();
        loop {
            let mut session = open_any(&self.servers, &self.access, RETRY_TIMEOUT, None)?;
            match self.delete_all(&mut session) {
                Ok(()) => {
                    session.close();
                    return Ok(());
                }
                Err(error) if began.elapsed() >= RETRY_TIMEOUT => {
                    return Err(self.failed("cannot remove", error));
                }
                Err(_) => {}
            }
        }
    }

    fn delete_all(&self, session: &mut SetupSession) -> io::Result<()> {
        session.send(&[sync()])?;
        // Lists parents before their children. They are deleted in the opposite order.
        let mut all = vec![self.root.clone()];
        let mut unread = vec![self.root.clone()];
        while let Some(path) = unread.pop() {
            let request = body(|out| WatchedRequest { path: &path, watch: false }.encode(out));
            let (err, children) = session.send(&[(OpCode::GetChildren, request)])?.remove(0);
            if err == ErrorCode::NONODE {
                continue;
            }
            let children_are_leaves = path != self.root;
            for child in Reader::new(&children).strings().map_err(io::Error::other)?.iter() {
                let child = format!("{path}/{child}");
                if !children_are_leaves {
                    unread.push(child.clone());
                }
                all.push(child);
            }
        }
        for batch in all.rchunks(BATCH_REQUESTS_MAX) {
            let requests: Vec<_> = batch.iter().rev().map(|p| delete(p)).collect();
            let answers = session.send(&requests)?;
            let bad = answers.iter().find(|(e, _)| !e.is_ok() && *e != ErrorCode::NONODE);
            if let Some((err, _)) = bad {
                return Err(io::Error::other(err.to_string()));
            }
        }
        Ok(())
    }
}
