//! Apache's server and ours, and the sessions that ask both the same.

use harness::engine::Engine;
use harness::ensemble::COMMON;
use harness::framed::Framed;
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use zkctl::jute::{self, Reader};
use zkctl::wire::connect::ConnectRequest;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::frame;
use zkctl::wire::opcode::{OpCode, xid};
use zkctl::wire::reply::{REPLY_HEADER_LEN, Stat};
use zkctl::wire::request::RequestHeader;

/// No session and no container ends by itself: its moment would differ.
const LINES: &str = "znode.container.checkIntervalMs=100000000\n\
                     maxSessionTimeout=100000000\nforceSync=no\nextendedTypesEnabled=true\n";
const SESSION_MS: i32 = 100_000_000;
const PATIENCE: Duration = Duration::from_secs(20);
/// Requests that are shown with a difference.
const STORY: usize = 600;

#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) op: OpCode,
    pub(crate) body: Vec<u8>,
}

impl Request {
    pub(crate) fn new(op: OpCode, encode: impl FnOnce(&mut Vec<u8>)) -> Request {
        let mut body = Vec::new();
        encode(&mut body);
        Request { op, body }
    }

    /// The xid of the request and of its answer.
    fn xid(&self, next: i32) -> i32 {
        match self.op {
            OpCode::Ping => xid::PING,
            OpCode::Auth => xid::AUTH,
            OpCode::SetWatches | OpCode::SetWatches2 => xid::SET_WATCHES,
            _ => next,
        }
    }
}

/// Children, ephemerals and identities come in the order of a hash table.
fn sort_names(op: OpCode, frame: &mut Vec<u8>) {
    let Some(body) = frame.get(REPLY_HEADER_LEN..).filter(|body| !body.is_empty()) else { return };
    let mut reader = Reader::new(body);
    let mut out = frame[..REPLY_HEADER_LEN].to_vec();
    let sorted = |reader: &mut Reader<'_>, out: &mut Vec<u8>| {
        let names = reader.strings().unwrap();
        let mut names: Vec<&str> = names.iter().collect();
        names.sort_unstable();
        jute::put_strings(out, names.into_iter());
    };
    match op {
        OpCode::GetChildren | OpCode::GetChildren2 | OpCode::GetEphemerals => sorted(&mut reader, &mut out),
        OpCode::WhoAmI => {
            let mut identities: Vec<_> = (0..reader.i32().unwrap())
                .map(|_| [reader.string().unwrap(), reader.string().unwrap()])
                .collect();
            identities.sort_unstable();
            jute::put_i32(&mut out, identities.len() as i32);
            identities.concat().into_iter().for_each(|text| jute::put_string(&mut out, text));
        }
        OpCode::MultiRead => loop {
            let (kind, is_end, err) = (reader.i32().unwrap(), reader.bool().unwrap(), reader.i32().unwrap());
            jute::put_i32(&mut out, kind);
            out.push(u8::from(is_end));
            jute::put_i32(&mut out, err);
            match OpCode::from_wire(kind) {
                _ if is_end => break,
                Some(OpCode::GetChildren) => sorted(&mut reader, &mut out),
                Some(OpCode::GetData) => {
                    match reader.buffer().unwrap() {
                        Some(data) => jute::put_buffer(&mut out, data),
                        None => jute::put_null(&mut out),
                    }
                    Stat::read(&mut reader).unwrap().write(&mut out);
                }
                _ => jute::put_i32(&mut out, reader.i32().unwrap()),
            }
        },
        _ => return,
    }
    out.extend_from_slice(reader.rest());
    *frame = out;
}

/// One server's side of a session.
struct Side {
    server: Server,
    sessions: Vec<Framed>,
    /// All sessions so far, whose ids ascend: what one has made outlives its connection.
    ids: Vec<i64>,
    began_ms: i64,
}

fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64
}

pub(crate) fn attach(server: &Server) -> (Framed, i64) {
    let mut stream = Framed::dial(server.address(), PATIENCE, PATIENCE).unwrap();
    let hello = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms: SESSION_MS,
        session: 0,
        password: &[0; 16],
        read_only: Some(false),
    };
    let (_, session, _) = stream.shake(&hello).unwrap();
    (stream, session)
}

impl Side {
    fn start(engine: Engine, name: &str, lines: &str, sessions: usize) -> Side {
        let began_ms = now_ms();
        let dir = fresh_dir(name);
        let mut server = Server::new(dir, free_port(), &format!("{COMMON}{LINES}{lines}"));
        server.engine = engine;
        server.start();
        server.wait_serving();
        let mut side = Side { server, sessions: Vec::new(), ids: Vec::new(), began_ms };
        side.sessions = (0..sessions).map(|_| side.attach()).collect();
        side
    }

    fn attach(&mut self) -> Framed {
        let (stream, id) = attach(&self.server);
        assert!(self.ids.last() < Some(&id));
        self.ids.push(id);
        stream
    }

    /// Another session takes the place of one whose connection has ended.
    fn replace(&mut self, session: usize) {
        self.sessions[session] = self.attach();
    }

    /// What a session reads until the last answer has come; `None` where the server ends the connection.
    fn answers(&mut self, session: usize, asked: &[(i32, OpCode)]) -> Vec<Option<Vec<u8>>> {
        let stream = &mut self.sessions[session];
        let mut due: VecDeque<(i32, OpCode)> = asked.iter().copied().collect();
        let mut read = Vec::new();
        while let Some((xid, op)) = due.front().copied() {
            let Ok(mut frame) = stream.frame() else {
                read.push(None);
                break;
            };
            if frame[..4] == xid.to_be_bytes() {
                due.pop_front();
                sort_names(op, &mut frame);
            }
            read.push(Some(frame));
        }
        read.into_iter().map(|frame| frame.map(|f| self.without_accidents(f))).collect()
    }

    /// Times become 0, and a session's id its number: both lie anywhere in a reply, as eight bytes.
    fn without_accidents(&self, mut frame: Vec<u8>) -> Vec<u8> {
        let (now, first, last) = (now_ms(), self.ids[0], self.ids[self.ids.len() - 1]);
        let (bytes, mut value, mut from) = (&mut frame[..], 0, 0);
        for end in 1..=bytes.len() {
            value = value << 8 | i64::from(bytes[end - 1]);
            let put = if end < from + 8 {
                continue;
            } else if self.began_ms <= value && value <= now {
                0
            } else if first <= value
                && value <= last
                && let Ok(nth) = self.ids.binary_search(&value)
            {
                nth as i64 + 1
            } else {
                continue;
            };
            bytes[end - 8..end].copy_from_slice(&put.to_be_bytes());
            from = end;
        }
        frame
    }
}

pub(crate) struct Pair {
    apache: Side,
    ours: Side,
    next_xid: i32,
    compared: u64,
    /// The last zxid that was answered.
    zxid: i64,
    last_error: ErrorCode,
    /// The zxids of all closeSessions.
    closed: BTreeSet<i64>,
    story: VecDeque<String>,
}

impl Pair {
    /// `lines` are added to both zoo.cfg files.
    pub(crate) fn start(name: &str, lines: &str, sessions: usize) -> Pair {
        Pair {
            apache: Side::start(Engine::Apache39, &format!("differential-{name}-apache"), lines, sessions),
            ours: Side::start(Engine::Zkctl, &format!("differential-{name}-zkctl"), lines, sessions),
            next_xid: 1,
            compared: 0,
            zxid: 0,
            last_error: ErrorCode::OK,
            closed: BTreeSet::new(),
            story: VecDeque::new(),
        }
    }

    pub(crate) fn zxid(&self) -> i64 {
        self.zxid
    }

    /// What the last answer said.
    pub(crate) fn last_error(&self) -> ErrorCode {
        self.last_error
    }

    /// Ends both servers by a signal. Returns what Apache's has written to stderr, and what ours has.
    pub(crate) fn stop(mut self) -> [String; 2] {
        [&mut self.apache, &mut self.ours].map(|side| {
            side.server.stop();
            side.server.complete_log()
        })
    }

    pub(crate) fn compared(&self) -> u64 {
        self.compared
    }

    /// Asks both servers for all of these at once, and compares what they say. Returns the answers, without the events.
    pub(crate) fn ask(&mut self, session: usize, batch: &[Request]) -> Vec<Vec<u8>> {
        let (mut bytes, mut asked) = (Vec::new(), Vec::new());
        for request in batch {
            let xid = request.xid(self.next_xid);
            self.next_xid += 1;
            let open = frame::begin(&mut bytes);
            RequestHeader { xid, op: request.op.wire() }.encode(&mut bytes);
            bytes.extend_from_slice(&request.body);
            open.end(&mut bytes);
            asked.push((xid, request.op));
            self.story.push_back(format!(
                "session {session}, xid {xid}: {} {}",
                request.op.name(),
                request.body.escape_ascii()
            ));
            if self.story.len() > STORY {
                self.story.pop_front();
            }
        }
        for side in [&mut self.apache, &mut self.ours] {
            side.sessions[session].send(&bytes).unwrap();
        }
        let mut theirs = self.apache.answers(session, &asked);
        let mut ours = self.ours.answers(session, &asked);
        let close = asked.iter().find(|(_, op)| *op == OpCode::CloseSession);
        self.closed.extend(close.and_then(|(xid, _)| zxid_of(*xid, ours.last()?.as_ref()?)));
        [&mut theirs, &mut ours].into_iter().for_each(|frames| self.sort_closing(frames));
        if let Some((n, (a, b))) = theirs.iter().zip(&ours).enumerate().find(|(_, (a, b))| a != b) {
            let at = differ_at(a, b);
            let (theirs, ours, story) = (show(a, at), show(b, at), self.told());
            panic!("frame {n} differs at {at}\nApache: {theirs}\nzkctl:  {ours}\nafter\n{story}");
        }
        assert_eq!(theirs.len(), ours.len(), "so many frames came, after\n{}", self.told());
        self.compared += ours.len() as u64;
        for frame in ours.iter().flatten() {
            self.zxid = self.zxid.max(i64::from_be_bytes(frame[4..12].try_into().unwrap()));
            self.last_error = ErrorCode(i32::from_be_bytes(frame[12..16].try_into().unwrap()));
        }
        if ours.last().is_some_and(Option::is_none) || batch.iter().any(|r| r.op == OpCode::CloseSession) {
            for side in [&mut self.apache, &mut self.ours] {
                side.replace(session);
            }
        }
        ours.into_iter().flatten().filter(|frame| zxid_of(xid::NOTIFICATION, frame).is_none()).collect()
    }

    /// Sorts the events of each closeSession: the original deletes the ephemerals of a session in the order of a hash set.
    fn sort_closing(&self, frames: &mut [Option<Vec<u8>>]) {
        let end = |frame: &Option<Vec<u8>>| {
            zxid_of(xid::NOTIFICATION, frame.as_ref()?).filter(|zxid| self.closed.contains(zxid))
        };
        frames.chunk_by_mut(|a, b| end(a).is_some() && end(a) == end(b)).for_each(<[_]>::sort);
    }

    fn told(&self) -> String {
        self.story.iter().map(|line| format!("  {line}\n")).collect()
    }
}

/// The zxid in the header of a frame, if the frame has this xid.
fn zxid_of(xid: i32, frame: &[u8]) -> Option<i64> {
    let rest = frame.strip_prefix(&xid.to_be_bytes())?;
    rest.first_chunk().map(|zxid| i64::from_be_bytes(*zxid))
}

fn differ_at(a: &Option<Vec<u8>>, b: &Option<Vec<u8>>) -> usize {
    let (a, b) = (a.as_deref().unwrap_or_default(), b.as_deref().unwrap_or_default());
    a.iter().zip(b).take_while(|(a, b)| a == b).count()
}

/// A frame's header, and its body around one byte.
fn show(frame: &Option<Vec<u8>>, at: usize) -> String {
    let Some(frame) = frame else { return "ends the connection".into() };
    let int = |at: usize| i32::from_be_bytes(frame[at..at + 4].try_into().unwrap());
    let zxid = i64::from_be_bytes(frame[4..12].try_into().unwrap());
    let from = at.saturating_sub(80).clamp(REPLY_HEADER_LEN, frame.len());
    let around = &frame[from..(at + 40).clamp(from, frame.len())];
    format!("xid {}, zxid {zxid:#x}, {}: {}", int(0), ErrorCode(int(12)), around.escape_ascii())
}
