//! One client connection: buffers, session, and unanswered requests in order.

use super::identities::{Identities, IdentityCount};
use super::large_requests::{LARGE_FRAME_BYTES, UploadId};
use super::read_window::ReadWindow;
use crate::auth::AuthRules;
use crate::auth::digest_md5::Login;
use crate::keeper::Extension;
use crate::pipeline::After;
use crate::server::common::{LongRead, Permit, SessionScope};
use crate::server::io_thread::InIoThread;
use crate::server::metrics::{Failures, Metrics, Operation, SampleSequence, Stats, Traffic};
use crate::server::writes::Ctx;
use bytes::Bytes;
use std::collections::VecDeque;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::limits;
use zkctl_proto::mutant;
use zkctl_proto::prng::Prng;
use zkctl_proto::time::{Millis, Now, WallMillis};
use zkctl_proto::top::ClientName;
use zkctl_proto::wire::connect::PASSWORD_LEN;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::quorum::AuthInfo;
use zkctl_proto::wire::reply::{ReplyHeader, put_header_only};
use zkctl_proto::wire::request::{RequestHeader, path_of};
use zkctl_proto::wire::words::{ClientLine, SessionPart};
use zkctl_proto::zxid::Zxid;

/// `zkctl top` shows this many identities of a client, and this many characters of each.
const SHOWN_IDENTITIES: usize = 4;
const SHOWN_CHARS: usize = 128;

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

#[derive(Clone, Debug)]
pub(super) enum RequestState {
    /// A write or sync that has been passed on and is not answered yet.
    Submitted,
    /// A read, with its body. It waits for the requests before it.
    WaitingRead(Vec<u8>),
    /// A write, with its body, that must not be proposed yet: see `read_window`.
    HeldWrite(Vec<u8>),
    /// The reply, which waits for the replies to the requests before it.
    Answered(Vec<u8>, After),
}

/// A request whose reply has not been written to `Client::out`.
#[derive(Clone, Debug)]
pub(super) struct PendingRequest {
    pub(super) xid: i32,
    pub(super) op: OpCode,
    pub(super) extension: Option<Extension>,
    /// When the request arrived, in microseconds.
    pub(super) since: u64,
    pub(super) identities: IdentityCount,
    pub(super) state: RequestState,
    /// Its size, if it is a large one (`largeRequestThreshold`).
    pub(super) large: usize,
    pub(super) bytes: usize,
    /// What it counts for while it is in the connection's `ReadWindow`.
    pub(super) expected_bytes: usize,
    /// The request's body, kept for syncs, for multis, and for writes that may have to be submitted again.
    pub(super) body: Bytes,
}

/// What is fixed about a request when it arrives.
#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    pub(super) xid: i32,
    pub(super) op: OpCode,
    pub(super) extension: Option<Extension>,
    /// In microseconds.
    pub(super) since: u64,
    pub(super) identities: IdentityCount,
}

/// The certificate that a client has shown.
#[derive(Debug)]
pub(crate) struct Certificate {
    pub(crate) subject: String,
    /// In seconds since 1970.
    pub(crate) expires: u64,
}

impl Certificate {
    /// Seconds until it expires; 0 after that.
    pub(crate) fn left_s(&self, now: Now) -> u64 {
        self.expires.saturating_sub_signed(now.wall.0 / 1000)
    }
}

#[derive(Debug)]
pub(crate) struct Client {
    pub(super) ip: IpAddr,
    pub(super) port: u16,
    pub(super) is_secure: bool,
    pub(super) certificate: Option<Box<Certificate>>,
    /// `None` while the core reads the connection itself.
    pub(super) in_io_thread: Option<InIoThread>,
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
    /// Its requests have to wait for the next turn (`TurnBudget`).
    pub(super) postponed: bool,
    /// It is postponed until the caller has processed its Kerberos token.
    pub(super) awaits_gss: bool,
    /// It is postponed because its first request has a long answer.
    pub(super) has_long_read: bool,
    pub(super) inbound: Vec<u8>,
    /// `Some` while `inbound` begins with a large request.
    pub(super) upload: Option<UploadId>,
    pub(super) out: Vec<u8>,
    /// How many bytes were sent in the last turn that sent any.
    pub(super) last_out: u32,
    /// Bytes of watch events in `out`.
    pub(super) events: usize,
    pub(super) long_read: LongRead,
    pub(super) dirty: bool,
    pub(super) session: SessionId,
    pub(super) scope: SessionScope,
    pub(super) timeout_ms: i32,
    /// Whether the client wants to go on with a session that it had.
    pub(super) resumes: bool,
    /// The client has declared itself a probe and has changed nothing, so the log does not have its session yet.
    pub(super) is_probe: bool,
    /// The session's password, for the answer to the ConnectRequest.
    pub(super) password: [u8; PASSWORD_LEN],
    /// A txn has recorded that the session was resumed on another server.
    pub(super) has_moved: bool,
    /// What is added to the xids of its requests for the txns that come of them.
    cxid_offset: i32,
    /// The session is created or confirmed when there is a leader for that.
    pub(super) waits_for_leader: bool,
    /// The response's field `readOnly`; `None` if the ConnectRequest does not have it.
    pub(super) read_only: Option<bool>,
    /// `Some` once the client has read ClickHouse Keeper's flags: the longest request that it was promised, in bytes.
    pub(super) keeper_request_max: Option<u32>,
    pub(super) identities: Identities,
    pub(super) login: Login,
    pub(super) pending: VecDeque<PendingRequest>,
    pub(super) window: ReadWindow,
    /// How many of `pending` count as requests in flight; 0 while the connection is paused.
    pub(super) counted: usize,
    /// When the session was created or resumed, by the wall clock.
    pub(super) established: WallMillis,
    pub(super) traffic: Traffic,
    pub(super) draws: SampleSequence,
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client {}", self.address())?;
        if self.session == SessionId(0) { Ok(()) } else { write!(f, ", session {}", self.session) }
    }
}

impl Client {
    pub(crate) fn new(ip: IpAddr, port: u16, is_secure: bool, opened: Millis) -> Client {
        // A client that comes by IPv4 to an IPv6 socket has an IPv4 address.
        let ip = ip.to_canonical();
        Client {
            ip,
            port,
            is_secure,
            certificate: None,
            in_io_thread: None,
            stage: ClientStage::AwaitingHandshake,
            opened,
            handshake_at: 0,
            last_active: opened,
            paused: false,
            postponed: false,
            awaits_gss: false,
            has_long_read: false,
            inbound: Vec::new(),
            upload: None,
            out: Vec::new(),
            last_out: 0,
            events: 0,
            long_read: LongRead::default(),
            dirty: false,
            session: SessionId(0),
            scope: SessionScope::Global,
            timeout_ms: 0,
            resumes: false,
            is_probe: false,
            password: [0; PASSWORD_LEN],
            has_moved: false,
            cxid_offset: 0,
            waits_for_leader: false,
            read_only: None,
            keeper_request_max: None,
            identities: Identities::of(ip),
            login: Login::default(),
            pending: VecDeque::new(),
            window: ReadWindow::default(),
            counted: 0,
            established: WallMillis(0),
            traffic: Traffic::default(),
            draws: SampleSequence::default(),
        }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        SocketAddr::new(self.ip, self.port)
    }

    /// `SessionId(0)` before the handshake.
    pub(crate) fn session(&self) -> SessionId {
        self.session
    }

    pub(crate) fn name(&self, rules: &AuthRules) -> ClientName {
        let users =
            self.identities().iter().filter(|identity| identity.scheme != "ip").take(SHOWN_IDENTITIES);
        let users = users.map(|identity| {
            let user = if identity.scheme == "sasl" { &identity.id } else { rules.user_of(identity) };
            format!("{}:{user:.SHOWN_CHARS$}", identity.scheme).trim_end_matches(':').to_owned()
        });
        ClientName {
            address: self.address().to_string(),
            session: if self.session.0 == 0 { String::new() } else { self.session.to_string() },
            identity: users.collect::<Vec<_>>().join(", "),
        }
    }

    /// Counts a request that is no read, for `zkctl top`.
    #[inline]
    pub(super) fn sample(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, op: OpCode, body: &[u8]) {
        if let Some(sampler) = ctx.metrics.meter().sampler() {
            sampler.on_unanswered(conn, &mut self.draws, op, body);
        }
    }

    /// Counts whether a request has failed.
    #[inline]
    pub(super) fn count_result(&mut self, metrics: &mut Metrics, conn: ConnId, op: OpCode, err: ErrorCode) {
        if self.traffic.failures.on_answer(op, err) {
            metrics.tally().failed += 1;
            if let Some(sampler) = metrics.meter().sampler() {
                sampler.on_failure(conn, &mut self.draws, op);
            }
        }
    }

    pub(crate) fn failures(&self) -> Failures {
        self.traffic.failures
    }

    pub(crate) fn identities(&self) -> &[AuthInfo] {
        self.identities.all()
    }

    pub(crate) fn is_secure(&self) -> bool {
        self.is_secure
    }

    /// The certificate of a client with a session. Probes have none, although they may show the server's own certificate.
    pub(crate) fn certificate(&self) -> Option<&Certificate> {
        self.certificate.as_deref().filter(|_| self.stage == ClientStage::Open && !self.is_probe)
    }

    /// When the connection counts as idle, if nothing arrives until then.
    pub(crate) fn idle_at(&self, sessionless_ms: u64) -> Millis {
        self.last_active + if self.session.0 == 0 { sessionless_ms } else { self.timeout_ms as u64 }
    }

    pub(super) fn counted_bytes(&self) -> usize {
        self.pending.iter().take(self.counted).map(|request| request.bytes).sum()
    }

    /// The unanswered requests: xid, operation, arrival time in microseconds, and the path if the body was kept.
    pub(crate) fn requests(&self) -> impl Iterator<Item = (i32, OpCode, u64, Option<&str>)> {
        self.pending.iter().map(|pending| {
            let body = match &pending.state {
                RequestState::WaitingRead(body) | RequestState::HeldWrite(body) => body,
                RequestState::Submitted | RequestState::Answered(..) => &pending.body[..],
            };
            (pending.xid, pending.op, pending.since, path_of(pending.op, body))
        })
    }

    /// The part of a connection's line that `stat` and `cons` have in common.
    pub(crate) fn stat_line(&self) -> ClientLine {
        ClientLine {
            peer: self.address(),
            // Nothing more is read after a four-letter word.
            interest: u32::from(self.stage != ClientStage::Closing),
            queued: self.pending.len() as i64,
            received: self.traffic.received as i64,
            sent: self.traffic.sent as i64,
            session: None,
            is_secure: None,
        }
    }

    /// The connection's line in `cons`.
    pub(crate) fn cons_line(&self) -> ClientLine {
        let (traffic, all) = (&self.traffic, &self.traffic.latencies);
        let session = (self.session.0 != 0).then(|| SessionPart {
            session: self.session.0,
            last_operation: traffic.last.map_or("NA", |last| last.op.letters()),
            established: self.established.0,
            timeout: self.timeout_ms,
            last_cxid: traffic.last.and_then(|last| last.xid),
            last_zxid: traffic.last.map_or(-1, |last| last.zxid),
            last_response: traffic.last.map_or(0, |last| last.at.0),
            last_latency: traffic.last.map_or(0, |last| last.micros / 1000),
            latencies: [all.min_ms(), all.avg_ms() as i64, all.max_ms()],
        });
        ClientLine { session, ..self.stat_line() }
    }

    /// A write or sync of this client is complete. It is logged if it turns out to be slow.
    pub(super) fn on_completed(&self, ctx: &mut Ctx<'_>, op: OpCode, zxid: Option<Zxid>, arrived: u64) {
        let (client, session, applied) = (self.address(), self.session, ctx.now.micros);
        ctx.metrics.on_answered(Operation { op, zxid, client, session, arrived, applied });
    }

    pub(super) fn on_bytes(&mut self, now: Now, len: usize) {
        self.last_active = now.mono;
        if let Some(in_io_thread) = &mut self.in_io_thread {
            in_io_thread.on_received(len);
        }
    }

    /// Writes a reply without a body, ahead of the replies that are not written yet.
    pub(super) fn put_header(&mut self, xid: i32, zxid: i64, err: ErrorCode) {
        put_header_only(&mut self.out, ReplyHeader { xid, zxid, err });
    }

    /// Takes the bytes for the socket, if there are any, and counts the answers in them.
    pub(super) fn take_output(&mut self, stats: &mut Stats) -> Option<Vec<u8>> {
        self.traffic.flushed(stats);
        stats.bytes_sent += self.out.len() as u64;
        (!self.out.is_empty()).then(|| std::mem::take(&mut self.out))
    }

    /// A permit, if the connection is in an I/O thread and everything that it has sent is answered.
    pub(super) fn next_permit(&mut self, conn: ConnId, rules: &AuthRules) -> Option<Permit> {
        let has_read_flags = self.has_read_flags();
        let in_io_thread = self.in_io_thread.as_mut()?;
        let is_answered = mutant!(self.pending.is_empty(), PermitBeforeAnswer => true);
        let is_ready =
            self.stage == ClientStage::Open && !self.paused && !self.awaits_gss && self.inbound.is_empty();
        (is_answered && is_ready && rules.admits(self.identities.all())).then(|| {
            in_io_thread.issue(
                conn,
                (self.session, self.scope, self.timeout_ms),
                self.identities.all(),
                has_read_flags,
            )
        })
    }

    pub(super) fn revoke_permit(&self) {
        self.in_io_thread.iter().for_each(InIoThread::revoke);
    }

    /// The cxid of a closeSession that is not decided yet, and whether it was submitted.
    pub(super) fn undecided_close(&self) -> Option<(i32, bool)> {
        if self.has_moved {
            return None;
        }
        match self.pending.iter().find(|request| request.op == OpCode::CloseSession) {
            Some(close) => close.is_undecided().then(|| (self.cxid_of(close.xid), close.is_submitted())),
            None => self.unhandled_close().map(|xid| (self.cxid_of(xid), false)),
        }
    }

    /// The xid of a closeSession among the requests that have arrived and are not handled yet, as during a hold.
    fn unhandled_close(&self) -> Option<i32> {
        let mut rest = if self.stage == ClientStage::Open { &self.inbound[..] } else { &[] };
        while let Ok((payload, len)) = frame::next(rest, rest.len()) {
            let (header, _) = RequestHeader::split(payload).ok()?;
            if header.op == OpCode::CloseSession.wire() {
                return Some(header.xid);
            }
            rest = &rest[len..];
        }
        None
    }

    /// Prepares `out` for as many bytes as last time. A buffer that grows copies its bytes each time, and an idle client
    /// keeps none.
    pub(super) fn make_room(&mut self) {
        if self.out.capacity() == 0 {
            self.out.reserve((self.last_out as usize).min(limits::CLIENT_BUFFER_EXPECTED));
        }
    }

    /// Keeps what is not handled yet: `held` without its first `used` bytes, or `bytes` without them if nothing was held.
    pub(super) fn keep_rest(&mut self, mut held: Vec<u8>, bytes: &[u8], used: usize, share: usize) {
        if !held.is_empty() {
            held.drain(..used);
            let is_oversized = used > 0 && held.capacity() > share.min(LARGE_FRAME_BYTES).max(4 * held.len());
            self.inbound = if is_oversized { held.as_slice().into() } else { held };
        } else if used < bytes.len() {
            self.inbound = bytes[used..].to_vec();
        }
    }

    /// Whether the first request can be answered: it does not wait for the leader or for a request before it.
    pub(super) fn is_reply_due(&self) -> bool {
        self.pending.front().is_some_and(|first| !first.is_undecided())
    }

    /// Whether the first request is a read that is not answered.
    pub(super) fn is_read_next(&self) -> bool {
        self.pending.front().is_some_and(|first| matches!(first.state, RequestState::WaitingRead(_)))
    }

    /// Whether a write has been proposed and not yet applied. The reads before it must be answered until then.
    pub(super) fn has_submitted_write(&self) -> bool {
        self.pending.iter().any(|p| p.op.is_write() && p.is_submitted())
    }

    /// Keeps the body of the latest request with this xid.
    pub(super) fn keep_body(&mut self, xid: i32, body: Bytes) {
        if let Some(pending) = self.pending.iter_mut().rev().find(|p| p.xid == xid) {
            pending.body = body;
        }
    }

    /// Some clients, such as kazoo, number their requests from 1 again on every connection. A txn only tells the session and
    /// the number of its request. So this connection's txns get other numbers, or the txn of a request on an earlier
    /// connection could be taken for the answer to a request on this one.
    pub(super) fn on_request_number(&mut self, now: Now, xid: i32) {
        if self.resumes && self.cxid_offset == 0 && matches!(xid, 0 | 1) {
            let random = Prng::new(now.micros ^ self.session.0 as u64).next_u64();
            self.cxid_offset = 1 << 30 | (random as i32 & 0x3fff_ffff);
        }
    }

    /// The number that a request has in its txn.
    pub(crate) fn cxid_of(&self, xid: i32) -> i32 {
        xid.wrapping_add(self.cxid_offset)
    }

    /// The number that the client gave to the request of a txn.
    pub(super) fn xid_of(&self, cxid: i32) -> i32 {
        cxid.wrapping_sub(self.cxid_offset)
    }

    /// Position in `pending` of the first submitted request with this xid.
    pub(super) fn submitted_position(&self, xid: i32) -> Option<usize> {
        self.pending.iter().position(|p| p.xid == xid && p.is_submitted())
    }
}

impl PendingRequest {
    pub(super) fn arrival(&self) -> Arrival {
        Arrival {
            xid: self.xid,
            op: self.op,
            extension: self.extension,
            since: self.since,
            identities: self.identities,
        }
    }

    pub(super) fn is_submitted(&self) -> bool {
        matches!(self.state, RequestState::Submitted)
    }

    /// Whether the reply depends on the leader.
    fn is_undecided(&self) -> bool {
        matches!(self.state, RequestState::Submitted | RequestState::HeldWrite(_))
    }
}
