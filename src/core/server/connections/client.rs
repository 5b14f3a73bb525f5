//! One client connection: buffers, session, and unanswered requests in order.

use super::front::AtFront;
use super::listings::Listing;
use super::stats::Traffic;
use crate::auth::digest_md5::Login;
use crate::pipeline::After;
use bytes::Bytes;
use std::collections::VecDeque;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use zkctl_proto::ids::SessionId;
use zkctl_proto::limits;
use zkctl_proto::prng::Prng;
use zkctl_proto::time::{Millis, Now, WallMillis};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::quorum::{self, AuthInfo};

/// When more reads than this wait for a write to be committed, further writes of the connection are held back.
const WAITING_READS_MAX: usize = 64;

/// How far a connection has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientStage {
    /// A four-letter word or a ConnectRequest is expected.
    AwaitingHandshake,
    /// The session is being created, or checked with the leader.
    OpeningSession,
    /// The session is open: requests are handled.
    Open,
    /// Nothing more is read. The last answer may still be written.
    Closing,
}

/// Which servers know a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionScope {
    /// All: it is in their databases.
    Global,
    /// Only this one.
    Local,
    /// Only this one, until the createSession is committed that makes the session global.
    Upgrading,
}

#[derive(Clone, Debug)]
pub(super) enum RequestState {
    /// A write or sync that has been passed on and is not answered yet.
    Submitted,
    /// A read, with its body. It waits for the requests before it.
    WaitingRead(Vec<u8>),
    /// A write, with its body, that must not be proposed yet: see `Client::must_hold_write`.
    HeldWrite(Vec<u8>),
    /// The reply, which waits for the replies to the requests before it.
    Answered(Vec<u8>, After),
}

/// A request whose reply has not been written to `Client::out`.
#[derive(Clone, Debug)]
pub(super) struct PendingRequest {
    pub(super) xid: i32,
    pub(super) op: OpCode,
    /// When the request arrived, in microseconds.
    pub(super) since: u64,
    pub(super) state: RequestState,
    /// Its size, if it is a large one (`largeRequestThreshold`).
    pub(super) large: usize,
    /// The request's body, kept for syncs, for multis, and for writes that a learner has forwarded.
    pub(super) body: Bytes,
}

#[derive(Debug)]
pub(super) struct Client {
    pub(super) ip: IpAddr,
    pub(super) port: u16,
    /// Whether it uses TLS.
    pub(super) is_secure: bool,
    /// `None` while the core reads the connection itself.
    pub(super) at_front: Option<AtFront>,
    pub(super) stage: ClientStage,
    /// When the client connected; from its ConnectRequest on, when that arrived.
    pub(super) opened: Millis,
    /// When the ConnectRequest arrived, in microseconds.
    pub(super) handshake_at: u64,
    /// When the client last sent something, or read a piece of a long answer.
    pub(super) last_active: Millis,
    /// Nothing is read or answered until `out` is written to the socket, because the client has too much to read or
    /// waits for the answer to a four-letter word.
    pub(super) paused: bool,
    /// Its requests have to wait for the next turn (`turn_work`).
    pub(super) postponed: bool,
    pub(super) inbound: Vec<u8>,
    pub(super) out: Vec<u8>,
    /// How many bytes were sent in the last turn that sent any.
    pub(super) last_out: u32,
    /// Bytes of watch events in `out`.
    pub(super) events: usize,
    pub(super) dirty: bool,
    pub(super) session: SessionId,
    pub(super) scope: SessionScope,
    pub(super) timeout_ms: i32,
    /// Whether the client wants to go on with a session that it had.
    pub(super) resumes: bool,
    /// What is added to the xids of its requests for the txns that come of them.
    cxid_offset: i32,
    /// The session is created or confirmed when there is a leader for that.
    pub(super) waits_for_leader: bool,
    /// The response's field `readOnly`; `None` if the ConnectRequest does not have it.
    pub(super) read_only: Option<bool>,
    pub(super) identities: Vec<AuthInfo>,
    /// The login by SASL.
    pub(super) login: Login,
    /// The identities as they are sent in a REQUEST to the leader.
    pub(super) identities_wire: Bytes,
    pub(super) pending: VecDeque<PendingRequest>,
    /// How many of `pending` count as requests in flight; 0 while the connection is paused.
    pub(super) counted: usize,
    /// When the session was created or resumed, by the wall clock.
    pub(super) established: WallMillis,
    pub(super) traffic: Traffic,
    /// Progress of a long answer to a four-letter word.
    pub(super) listing: Option<Listing>,
}

/// For the log.
impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client {}", SocketAddr::new(self.ip, self.port))?;
        if self.session == SessionId(0) { Ok(()) } else { write!(f, ", session {}", self.session) }
    }
}

impl Client {
    pub(super) fn new(ip: IpAddr, port: u16, is_secure: bool, opened: Millis) -> Client {
        // A client that comes by IPv4 to an IPv6 socket has an IPv4 address.
        let ip = ip.to_canonical();
        let mut client = Client {
            ip,
            port,
            is_secure,
            at_front: None,
            stage: ClientStage::AwaitingHandshake,
            opened,
            handshake_at: 0,
            last_active: opened,
            paused: false,
            postponed: false,
            inbound: Vec::new(),
            out: Vec::new(),
            last_out: 0,
            events: 0,
            dirty: false,
            session: SessionId(0),
            scope: SessionScope::Global,
            timeout_ms: 0,
            resumes: false,
            cxid_offset: 0,
            waits_for_leader: false,
            read_only: None,
            identities: crate::auth::identities_of(ip),
            login: Login::default(),
            identities_wire: Bytes::new(),
            pending: VecDeque::new(),
            counted: 0,
            established: WallMillis(0),
            traffic: Traffic::default(),
            listing: None,
        };
        client.encode_identities();
        client
    }

    /// So many bytes have arrived.
    pub(super) fn on_bytes(&mut self, now: Now, len: usize) {
        self.last_active = now.mono;
        if let Some(at_front) = &mut self.at_front {
            at_front.received += len as u64;
        }
    }

    /// Prepares `out` for as many bytes as last time. A buffer that grows copies its bytes each time, and an idle client keeps none.
    pub(super) fn make_room(&mut self) {
        if self.out.capacity() == 0 {
            self.out.reserve((self.last_out as usize).min(limits::CLIENT_BUFFER_EXPECTED));
        }
    }

    /// Keeps what is not handled yet: `held` without its first `used` bytes, or `bytes` without them if nothing was held.
    pub(super) fn keep_rest(&mut self, mut held: Vec<u8>, bytes: &[u8], used: usize) {
        if !held.is_empty() {
            held.drain(..used);
            self.inbound = held;
        } else if used < bytes.len() {
            self.inbound = bytes[used..].to_vec();
        }
    }

    /// Must be called when `identities` has changed.
    pub(super) fn encode_identities(&mut self) {
        self.identities_wire = quorum::encode_auth(&self.identities).into();
    }

    /// Whether a new write must be held back. It must not be proposed while a sync is unanswered, or reads after the
    /// sync could already show it. And reads must be answered before a write that follows them is applied, so not too
    /// many may wait, and none that visits many znodes.
    pub(super) fn must_hold_write(&self) -> bool {
        let mut reads = 0;
        self.pending.iter().any(|p| {
            reads += usize::from(matches!(p.state, RequestState::WaitingRead(_)));
            matches!(p.op, OpCode::Sync | OpCode::GetAllChildrenNumber | OpCode::GetEphemerals)
                || matches!(p.state, RequestState::HeldWrite(_))
                || reads > WAITING_READS_MAX
        })
    }

    /// Whether the first request can be answered: it does not wait for the leader or for a request before it.
    pub(super) fn is_reply_due(&self) -> bool {
        let waits =
            |p: &PendingRequest| matches!(p.state, RequestState::Submitted | RequestState::HeldWrite(_));
        self.pending.front().is_some_and(|first| !waits(first))
    }

    /// Whether the first request is a read that is not answered.
    pub(super) fn is_read_next(&self) -> bool {
        self.pending.front().is_some_and(|first| matches!(first.state, RequestState::WaitingRead(_)))
    }

    /// Whether a write has been proposed and not yet applied. The reads before it must be answered until then.
    pub(super) fn has_submitted_write(&self) -> bool {
        self.pending.iter().any(|p| p.op.is_write() && matches!(p.state, RequestState::Submitted))
    }

    /// Takes the next held write, if no unanswered sync or read is before it, and marks it as submitted. Returns its
    /// xid, operation and body.
    pub(super) fn submit_next_held(&mut self) -> Option<(i32, OpCode, Vec<u8>)> {
        let stops = |p: &PendingRequest| {
            p.op == OpCode::Sync
                || matches!(p.state, RequestState::HeldWrite(_) | RequestState::WaitingRead(_))
        };
        let at = self.pending.iter().position(stops)?;
        let pending = &mut self.pending[at];
        let RequestState::HeldWrite(body) = &mut pending.state else { return None };
        let body = std::mem::take(body);
        pending.state = RequestState::Submitted;
        Some((pending.xid, pending.op, body))
    }

    /// Keeps the body of the latest request with this xid.
    pub(super) fn keep_body(&mut self, xid: i32, body: Bytes) {
        if let Some(pending) = self.pending.iter_mut().rev().find(|p| p.xid == xid) {
            pending.body = body;
        }
    }

    /// Some clients, such as kazoo, number their requests from 1 again on every connection. A txn only tells the session and the
    /// number of its request. So this connection's txns get other numbers, or the txn of a request on an earlier connection could
    /// be taken for the answer to a request on this one.
    pub(super) fn on_request_number(&mut self, now: Now, xid: i32) {
        if self.resumes && self.cxid_offset == 0 && matches!(xid, 0 | 1) {
            let random = Prng::new(now.micros ^ self.session.0 as u64).next_u64();
            self.cxid_offset = 1 << 30 | (random as i32 & 0x3fff_ffff);
        }
    }

    /// The number that a request has in its txn.
    pub(super) fn cxid_of(&self, xid: i32) -> i32 {
        xid.wrapping_add(self.cxid_offset)
    }

    /// The number that the client gave to the request of a txn.
    pub(super) fn xid_of(&self, cxid: i32) -> i32 {
        cxid.wrapping_sub(self.cxid_offset)
    }

    /// Position in `pending` of the first submitted request with this xid.
    pub(super) fn submitted_position(&self, xid: i32) -> Option<usize> {
        self.pending.iter().position(|p| p.xid == xid && matches!(p.state, RequestState::Submitted))
    }
}
