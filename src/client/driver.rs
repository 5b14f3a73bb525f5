//! The task behind the handles of a client. It owns the connection and the requests in flight, sends pings, and
//! connects again after a loss.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt, WriteHalf, split};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::batch;
use super::connection::{Handshake, HandshakeCause, HandshakeError, Identity, handshake, packet, read_frame};
use super::ensemble_check::{EnsembleCheck, MEMBERS_ZNODE, ReachedServer};
use super::error::ClientError;
use super::port::mismatch;
use super::sasl::{Sasl, SaslError};
use super::servers::name;
use super::session::Options;
use super::stream::Stream;
use super::watches::{Effect, SharedWatches, WatchKind};
use zkctl_gssapi::Cause;
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::limits;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::{OpCode, xid};
use zkctl_proto::wire::reply::{EventKind, ReplyHeader, WatcherEvent};
use zkctl_proto::wire::request::{AuthPacket, WatchedRequest};

/// Length of the queue of requests; senders wait when it is full.
pub(super) const QUEUED_REQUESTS_MAX: usize = 1024;

/// The least free space in the buffer for received bytes.
const READ_BYTES: usize = 4 << 10;
/// The same while the answers to a batch arrive.
const BATCH_READ_BYTES: usize = 256 << 10;

/// The pause after the client could get no Kerberos ticket.
const TICKET_RETRY_DELAY: Duration = Duration::from_secs(1);

/// How long a server of another ensemble may take to close the session, and the pause before that server is tried again.
const OTHER_ENSEMBLE_DELAY: Duration = Duration::from_secs(1);

/// What a client reports without being asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A server serves the session.
    Connected {
        /// Host and port.
        server: String,
        session: i64,
        /// Whether this server answers reads only.
        read_only: bool,
    },
    /// The connection was lost; the client is trying the next server.
    Disconnected {
        /// Host and port.
        server: String,
    },
    /// The servers have ended the session and deleted its ephemerals. The client is opening a new session.
    Expired {
        session: i64,
        /// Whether only servers that answer reads have served it, so that it had no ephemerals.
        read_only: bool,
    },
    /// A server refused an identity that an earlier one had accepted. The client will not present it again.
    AuthFailed { scheme: String },
    /// A watch has fired.
    Fired {
        kind: EventKind,
        path: String,
        /// Zxid of the change; -1 if the change happened while the client was not connected.
        zxid: i64,
    },
    /// A watch was removed by request.
    Removed { kind: WatchKind, path: String },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Link {
    /// The client is trying one server after the other. The text tells why the last attempt failed.
    Connecting(String),
    /// Every server has rejected this client's TLS mode, SASL authentication has failed, or only a server of another ensemble answers.
    Refused(String),
    /// Requests can be sent.
    Connected {
        /// Host and port.
        server: String,
        /// Whether this server answers reads only.
        read_only: bool,
    },
    /// The session has ended, and the client opens no other.
    Closed,
}

pub(super) type Answer = Result<Vec<u8>, ClientError>;

/// An operation to request. The driver adds the xid.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    pub(super) op: OpCode,
    pub(super) body: Vec<u8>,
    /// How the answer changes the watches on a path.
    pub(super) effect: Option<(Effect, String)>,
    /// For a batch, whose body is a sequence of frames: their number.
    pub(super) batch: Option<i32>,
}

/// An operation in the queue, with the channel for its answer.
pub(super) struct Request {
    pub(super) operation: Operation,
    pub(super) answer: oneshot::Sender<Answer>,
}

/// Sends some of the unsent bytes or, if there are none, flushes the TLS buffer.
async fn send(
    writer: &mut WriteHalf<Stream>,
    unsent: &mut BytesMut,
    is_flushed: &mut bool,
) -> std::io::Result<()> {
    *is_flushed = false;
    if !unsent.is_empty() {
        return writer.write_buf(unsent).await.map(drop);
    }
    writer.flush().await?;
    *is_flushed = true;
    Ok(())
}

enum End {
    Lost,
    Closed,
    /// The server belongs to another ensemble. The text says so to the user.
    OtherEnsemble(String),
}

/// How far the `EnsembleCheck` of a connection has come.
#[derive(Default, PartialEq, Eq)]
enum CheckState {
    /// The member list is asked for with the first request, because a server may demand authentication before any request.
    Due,
    /// The request for the member list is in flight with this xid, ahead of all other requests.
    Asked(i32),
    /// No further answer is handled until this member list is judged.
    Answered(Vec<u8>),
    #[default]
    Passed,
}

struct InFlight {
    xid: i32,
    op: OpCode,
    effect: Option<(Effect, String)>,
    /// For a batch: the xid of its last request, and the answers so far. `xid` is that of the next answer.
    batch: Option<(i32, Vec<u8>)>,
    answer: oneshot::Sender<Answer>,
}

/// Requests in flight. `auth` requests have their own queue, since servers answer them out of order.
#[derive(Default)]
struct Waiting {
    requests: VecDeque<InFlight>,
    identities: VecDeque<(Vec<u8>, Option<oneshot::Sender<Answer>>)>,
    check: CheckState,
}

pub(super) struct Driver {
    pub(super) servers: Vec<(String, u16)>,
    pub(super) options: Options,
    /// Where events are sent. `None` for a client that ends with its first session.
    pub(super) events: Option<mpsc::UnboundedSender<Event>>,
    pub(super) link: watch::Sender<Link>,
    /// Number of servers tried so far. The next one is this number modulo the number of servers.
    pub(super) next: usize,
    pub(super) identity: Identity,
    /// The session timeout that the server has granted.
    pub(super) granted_ms: i32,
    pub(super) xid: i32,
    /// Bodies of accepted `auth` requests, repeated on each new connection.
    pub(super) identities: Vec<Vec<u8>>,
    /// How each connection is authenticated, if by SASL.
    pub(super) sasl: Option<Sasl>,
    /// Whether a server has accepted the client's SASL authentication, and none has refused it since.
    was_authenticated: bool,
    /// Whether the next authentication needs a new Kerberos ticket.
    renews_ticket: bool,
    pub(super) watches: SharedWatches,
    /// A mismatch of TLS mode, which no retry can fix, and how many servers have shown it.
    mismatch: Option<(&'static str, usize)>,
    /// Whether the last server closed the connection instead of opening a session, though the TLS mode fits.
    pub(super) refuses_sessions: bool,
    pub(super) check: Option<EnsembleCheck>,
    /// A write that waits until a server has passed the check.
    held: Option<Request>,
    /// The first server that has failed the check since one has passed it, and the reason.
    foreign_server: Option<((String, u16), String)>,
}

impl Driver {
    pub(super) fn new(
        servers: Vec<(String, u16)>,
        options: Options,
        link: watch::Sender<Link>,
        watches: SharedWatches,
    ) -> Driver {
        Driver {
            servers,
            options,
            events: None,
            link,
            next: 0,
            identity: Identity::default(),
            granted_ms: 0,
            xid: 0,
            identities: Vec::new(),
            sasl: None,
            was_authenticated: false,
            renews_ticket: false,
            watches,
            mismatch: None,
            refuses_sessions: false,
            check: None,
            held: None,
            foreign_server: None,
        }
    }

    fn report(&self, event: Event) {
        if let Some(events) = &self.events {
            let _ = events.send(event);
        }
    }

    /// Tries one server after the other until one serves the session.
    pub(super) async fn attach(&mut self) -> Result<Stream, ClientError> {
        if self.servers.is_empty() {
            return Err(ClientError::Malformed("no servers to connect to".into()));
        }
        loop {
            let server = &self.servers[self.next % self.servers.len()].clone();
            let server_name = name(server);
            let round = self.next / self.servers.len();
            // Every other server has been tried since this one failed the check.
            if let Some((_, why)) =
                self.foreign_server.take_if(|(foreign_server, _)| foreign_server == server)
            {
                self.link.send_replace(Link::Refused(why.clone()));
                self.fail_held(ClientError::Refused(why));
                sleep(OTHER_ENSEMBLE_DELAY).await;
                continue;
            }
            self.next = self.next.wrapping_add(1);
            match handshake(server, &self.identity, &self.options, round).await {
                Ok(Handshake::Attached(mut stream, response)) => {
                    self.mismatch = None;
                    self.refuses_sessions = false;
                    self.identity.session = response.session;
                    self.identity.password = response.password;
                    self.granted_ms = response.timeout_ms;
                    let read_only = response.read_only == Some(true);
                    self.identity.has_written |= !read_only;
                    if !self.authenticate(&mut stream, server).await? {
                        sleep(self.options.retry).await;
                        continue;
                    }
                    self.link.send_replace(Link::Connected { server: server_name.clone(), read_only });
                    self.report(Event::Connected {
                        server: server_name,
                        session: response.session,
                        read_only,
                    });
                    return Ok(stream);
                }
                Ok(Handshake::Expired) => return Err(ClientError::Expired),
                Err(HandshakeError { reason, cause }) => {
                    // Each server is asked once. Later its connections end for other reasons.
                    let is_new = self.identity.session == 0 && self.next <= self.servers.len();
                    if cause != HandshakeCause::Unreachable
                        && is_new
                        && let Some(why) = mismatch(server, self.options.tls.is_some()).await
                    {
                        self.mismatch = Some((why, self.mismatch.map_or(1, |(_, servers)| servers + 1)));
                    }
                    self.refuses_sessions = cause == HandshakeCause::Closed && self.mismatch.is_none();
                    let reason = self.mismatch.map_or(reason, |(why, _)| format!("{server_name}: {why}"));
                    if self.mismatch.is_none_or(|(_, servers)| servers < self.servers.len()) {
                        self.link.send_replace(Link::Connecting(reason));
                    } else if self.events.is_none() {
                        return Err(ClientError::Refused(reason));
                    } else {
                        self.link.send_replace(Link::Refused(reason));
                    }
                }
            };
            sleep(self.options.retry).await;
        }
    }

    fn fail_held(&mut self, error: ClientError) {
        if let Some(request) = self.held.take() {
            let _ = request.answer.send(Err(error));
        }
    }

    /// The server that `attach` has tried last.
    fn server(&self) -> (String, u16) {
        self.servers[self.next.wrapping_sub(1) % self.servers.len()].clone()
    }

    /// Authenticates a new connection by SASL, if that is configured. Returns false if another attempt may succeed. Otherwise it fails,
    /// or never returns if the client reports events: each attempt with a wrong password or key brings a lockout nearer.
    async fn authenticate(
        &mut self,
        stream: &mut Stream,
        server: &(String, u16),
    ) -> Result<bool, ClientError> {
        let Some(sasl) = &self.sasl else { return Ok(true) };
        if sasl.is_kerberos() {
            let waiting = "waiting for a ticket from the KDC, or for the server to accept it";
            self.link.send_replace(Link::Connecting(format!("{}: {waiting}", name(server))));
        }
        let attempt = sasl.authenticate(stream, &server.0, self.renews_ticket);
        let Err(error) = timeout(self.options.session, attempt).await.unwrap_or(Err(SaslError::Lost)) else {
            (self.was_authenticated, self.renews_ticket) = (true, false);
            return Ok(true);
        };
        let why = format!("{}: {error}", name(server));
        let cause = if let SaslError::Kerberos(error) = &error { Some(error.cause) } else { None };
        let link = match (&error, cause) {
            (SaslError::Lost, _) => Link::Connecting(why),
            // The server's key may have been replaced since the ticket was issued.
            (SaslError::Refused(_), _) if sasl.is_kerberos() && self.was_authenticated => {
                (self.was_authenticated, self.renews_ticket) = (false, true);
                Link::Connecting(why)
            }
            (_, Some(Cause::KdcUnreachable)) if self.was_authenticated => Link::Connecting(why),
            _ if self.events.is_none() => return Err(ClientError::Refused(why)),
            (_, None | Some(Cause::WrongKey)) => {
                self.report(Event::AuthFailed { scheme: "sasl".into() });
                self.link.send_replace(Link::Refused(why.clone()));
                self.fail_held(ClientError::Refused(why));
                return std::future::pending().await;
            }
            // The user may run kinit meanwhile.
            _ => Link::Refused(why),
        };
        self.link.send_replace(link);
        if cause.is_some() {
            sleep(TICKET_RETRY_DELAY).await;
        }
        Ok(false)
    }

    /// Connects again after a loss. `None` if the client has to end: its session has expired and it opens no other, or
    /// no server answered within twice the session timeout.
    async fn reattach(&mut self) -> Option<Stream> {
        if self.events.is_none() {
            let limit = Duration::from_millis(self.granted_ms.max(0) as u64 * 2);
            return timeout(limit, self.attach()).await.ok()?.ok();
        }
        loop {
            match self.attach().await {
                Ok(stream) => return Some(stream),
                Err(ClientError::Expired) => {
                    let Identity { session, has_written, .. } = self.identity;
                    self.report(Event::Expired { session, read_only: !has_written });
                    // The last zxid is kept: servers compare it with the watched znodes and report what changed since.
                    let last_zxid = self.identity.last_zxid;
                    self.identity = Identity { last_zxid, ..Identity::default() };
                }
                Err(_) => return None,
            }
        }
    }

    /// Runs the driver as a task. An async function is compiled in each crate that awaits or spawns it. Spawning it here
    /// compiles the driver only once.
    #[inline(never)]
    pub(super) fn spawn(self, stream: Option<Stream>, queue: mpsc::Receiver<Request>) {
        tokio::spawn(self.run(stream, queue));
    }

    /// Runs until the client is closed or ends with its session.
    async fn run(mut self, mut stream: Option<Stream>, mut queue: mpsc::Receiver<Request>) {
        loop {
            if stream.is_none() {
                let link = self.link.clone();
                stream = tokio::select! {
                    attached = self.reattach() => attached,
                    // Completes when the last `Client` is dropped.
                    () = link.closed() => return,
                };
            }
            let Some(connection) = stream.take() else { return self.expire(queue).await };
            let mut waiting = Waiting::default();
            let end = self.serve(connection, &mut queue, &mut waiting).await;
            let server = name(&self.server());
            self.link.send_replace(match &end {
                End::Lost => Link::Connecting(format!("{server}: the connection was lost")),
                End::Closed => Link::Closed,
                End::OtherEnsemble(why) => Link::Connecting(why.clone()),
            });
            if let End::OtherEnsemble(why) = &end {
                waiting.fail_requests(&ClientError::Refused(why.clone()));
            }
            waiting.fail();
            match end {
                End::Closed => return,
                End::Lost => {
                    self.fail_held(ClientError::ConnectionLoss);
                    self.report(Event::Disconnected { server });
                }
                End::OtherEnsemble(why) => {
                    // The session was the other ensemble's.
                    self.identity = Identity { last_zxid: self.identity.last_zxid, ..Identity::default() };
                    self.foreign_server = self.foreign_server.take().or(Some((self.server(), why)));
                }
            }
        }
    }

    /// Answers all further requests with `Expired`.
    async fn expire(self, mut queue: mpsc::Receiver<Request>) {
        self.link.send_replace(Link::Closed);
        while let Some(request) = queue.recv().await {
            let _ = request.answer.send(Err(ClientError::Expired));
        }
    }

    /// Handles requests on one connection until it is lost or the session is closed.
    async fn serve(
        &mut self,
        stream: Stream,
        queue: &mut mpsc::Receiver<Request>,
        waiting: &mut Waiting,
    ) -> End {
        let (mut reader, mut writer) = split(stream);
        let mut received = BytesMut::new();
        let mut unsent = self.set_up(waiting);
        let ping_interval = Duration::from_millis((self.granted_ms.max(3) / 3) as u64);
        // A server that is silent for longer has left a ping unanswered. The last third of the session timeout is for
        // moving the session to another server.
        let silence_max = ping_interval * 2;
        let mut ping_at = Instant::now() + ping_interval;
        let mut lost_at = Instant::now() + silence_max;
        let mut is_flushed = true;
        loop {
            let is_batch = waiting.requests.front().is_some_and(|first| first.batch.is_some());
            received.reserve(if is_batch { BATCH_READ_BYTES } else { READ_BYTES });
            // Requests are sent before answers are read: after a loss, those that were not sent wait for another server.
            tokio::select! {
                biased;
                () = sleep_until(ping_at) => {
                    unsent.extend_from_slice(&packet(xid::PING, OpCode::Ping, &[]));
                    ping_at = Instant::now() + ping_interval;
                }
                sent = send(&mut writer, &mut unsent, &mut is_flushed), if !unsent.is_empty() || !is_flushed => {
                    if sent.is_err() {
                        return End::Lost;
                    }
                }
                request = queue.recv(), if unsent.is_empty() && self.held.is_none() => match request {
                    None => return End::Closed,
                    Some(request) => self.submit(request, waiting, &mut unsent),
                },
                read = reader.read_buf(&mut received) => {
                    lost_at = Instant::now() + silence_max;
                    if !read.is_ok_and(|bytes| bytes > 0) {
                        return End::Lost;
                    }
                    if let Some(end) = self.on_received(&mut received, waiting) {
                        return end;
                    }
                }
                () = sleep_until(lost_at) => return End::Lost,
            }
            if let CheckState::Answered(members) = &mut waiting.check {
                if let Err(why) = self.judge(std::mem::take(members)).await {
                    let xid = self.next_xid(1);
                    unsent.extend_from_slice(&packet(xid, OpCode::CloseSession, &[]));
                    let close = async {
                        writer.write_all(&unsent).await?;
                        writer.flush().await?;
                        let mut answers = AsyncReadExt::chain(&received[..], reader);
                        while !read_frame(&mut answers).await?.starts_with(&xid.to_be_bytes()) {}
                        Ok::<_, std::io::Error>(())
                    };
                    let _ = timeout(OTHER_ENSEMBLE_DELAY, close).await;
                    return End::OtherEnsemble(why);
                }
                (waiting.check, self.foreign_server) = (CheckState::Passed, None);
                lost_at = Instant::now() + silence_max;
                if let Some(request) = self.held.take() {
                    self.submit(request, waiting, &mut unsent);
                }
                if let Some(end) = self.on_received(&mut received, waiting) {
                    return end;
                }
            }
        }
    }

    async fn judge(&self, members: Vec<u8>) -> Result<(), String> {
        let Some(check) = &self.check else { return Ok(()) };
        check.run(ReachedServer { address: self.server(), members, tls: self.options.tls.clone() }).await
    }

    /// Asks for the member list, unless this connection has done so or needs no check.
    fn begin_check(&mut self, waiting: &mut Waiting, unsent: &mut BytesMut) {
        if waiting.check == CheckState::Due {
            let (xid, mut body) = (self.next_xid(1), Vec::new());
            WatchedRequest { path: MEMBERS_ZNODE, watch: false }.encode(&mut body);
            unsent.extend_from_slice(&packet(xid, OpCode::GetData, &body));
            waiting.check = CheckState::Asked(xid);
        }
    }

    /// Adds a request to the bytes to send, or holds it back if it is a write and the server has not passed the check yet.
    fn submit(&mut self, request: Request, waiting: &mut Waiting, unsent: &mut BytesMut) {
        // The caller no longer waits for the answer. It does not expect a write to be executed after that.
        if request.answer.is_closed() {
            return;
        }
        let op = request.operation.op;
        if !matches!(op, OpCode::Auth | OpCode::CloseSession) {
            self.begin_check(waiting, unsent);
            if op.is_write() && waiting.check != CheckState::Passed {
                self.held = Some(request);
                return;
            }
        }
        unsent.extend_from_slice(&self.encode(request, waiting));
    }

    /// Reserves so many xids, and returns the first.
    fn next_xid(&mut self, count: i32) -> i32 {
        self.xid = self.xid.checked_add(count).unwrap_or(count);
        self.xid - count + 1
    }

    /// What a new server is sent first: the client's identities and watches.
    fn set_up(&mut self, waiting: &mut Waiting) -> BytesMut {
        let mut bytes = BytesMut::new();
        for body in &self.identities {
            bytes.extend_from_slice(&packet(xid::AUTH, OpCode::Auth, body));
            waiting.identities.push_back((body.clone(), None));
        }
        if self.check.is_some() {
            waiting.check = CheckState::Due;
        }
        if self.held.is_some() {
            self.begin_check(waiting, &mut bytes);
        }
        let watches = self.watches.lock().replay(self.identity.last_zxid);
        for (op, body) in watches {
            self.begin_check(waiting, &mut bytes);
            bytes.extend_from_slice(&packet(xid::SET_WATCHES, op, &body));
        }
        bytes
    }

    /// Gives a request its xid and adds it to the requests in flight. Returns the frame to send.
    fn encode(&mut self, request: Request, waiting: &mut Waiting) -> Vec<u8> {
        let Request { operation: Operation { op, mut body, effect, batch }, answer } = request;
        if op == OpCode::Auth {
            let bytes = packet(xid::AUTH, op, &body);
            waiting.identities.push_back((body, Some(answer)));
            return bytes;
        }
        let xid = self.next_xid(batch.unwrap_or(1));
        let answers = batch.map(|_| (self.xid, Vec::new()));
        waiting.requests.push_back(InFlight { xid, op, effect, batch: answers, answer });
        if batch.is_none() {
            return packet(xid, op, &body);
        }
        batch::number(&mut body, xid);
        body
    }

    /// Handles all whole frames in `received`, and removes them. A frame may be far longer than `jute.maxbuffer`: the names
    /// of a znode's children can take many megabytes.
    fn on_received(&mut self, received: &mut BytesMut, waiting: &mut Waiting) -> Option<End> {
        while !matches!(waiting.check, CheckState::Answered(_)) {
            match frame::next(received, limits::RECORD_BYTES_MAX) {
                Ok((payload, length)) => {
                    if let Some(end) = self.on_frame(payload, waiting) {
                        return Some(end);
                    }
                    received.advance(length);
                }
                Err(jute::Error::Short(_)) => return None,
                Err(_) => return Some(End::Lost),
            }
        }
        None
    }

    /// Handles a frame from the server. Returns an `End` if the connection is to be given up.
    fn on_frame(&mut self, frame: &[u8], waiting: &mut Waiting) -> Option<End> {
        let mut reader = Reader::new(frame);
        let Ok(header) = ReplyHeader::read(&mut reader) else { return Some(End::Lost) };
        match header.xid {
            xid::PING | xid::SET_WATCHES => return None,
            xid::NOTIFICATION => return self.on_event(&mut reader, header.zxid),
            xid::AUTH => return self.on_auth_answer(header.err, waiting),
            _ => {}
        }
        if waiting.check == CheckState::Asked(header.xid) {
            // The server closes the session after this error, and the caller needs to know why.
            if header.err == ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH {
                self.fail_held(ClientError::Server(header.err));
                waiting.fail_requests(&ClientError::Server(header.err));
                return Some(End::Lost);
            }
            let members = reader.buffer().ok().flatten().filter(|_| header.err.is_ok());
            waiting.check = CheckState::Answered(members.unwrap_or_default().to_vec());
            return None;
        }
        if header.zxid > 0 {
            self.identity.last_zxid = header.zxid;
        }
        if waiting.requests.front().is_none_or(|first| first.xid != header.xid) {
            return Some(End::Lost);
        }
        if let Some(InFlight { xid, batch: Some((last, answers)), .. }) = waiting.requests.front_mut() {
            batch::collect(answers, header.err, reader.rest());
            if xid < last {
                *xid += 1;
                return None;
            }
        }
        let first = waiting.requests.pop_front()?;
        if let Some((effect, path)) = first.effect {
            let removed = self.watches.lock().answered(effect, &path, header.err);
            for kind in removed {
                self.report(Event::Removed { kind, path: path.clone() });
            }
        }
        let answer = match (first.batch, header.err) {
            (Some((_, mut answers)), _) => {
                jute::put_i64(&mut answers, header.zxid);
                Ok(answers)
            }
            (None, ErrorCode::OK) => Ok(reader.rest().to_vec()),
            (None, code) => Err(ClientError::Server(code)),
        };
        let _ = first.answer.send(answer);
        (first.op == OpCode::CloseSession).then_some(End::Closed)
    }

    fn on_event(&mut self, reader: &mut Reader<'_>, zxid: i64) -> Option<End> {
        let Ok(event) = WatcherEvent::read(reader) else { return Some(End::Lost) };
        if let Some(kind) = EventKind::from_wire(event.kind) {
            self.watches.lock().fired(kind, event.path);
            self.report(Event::Fired { kind, path: event.path.to_owned(), zxid });
        }
        None
    }

    /// Handles the answer to the oldest `auth` request. The server closes the connection itself if it refuses.
    fn on_auth_answer(&mut self, err: ErrorCode, waiting: &mut Waiting) -> Option<End> {
        let Some((body, answer)) = waiting.identities.pop_front() else { return Some(End::Lost) };
        let known = self.identities.iter().position(|known| *known == body);
        match (err.is_ok(), known) {
            (true, None) => self.identities.push(body),
            (false, Some(known)) => {
                self.identities.remove(known);
                let scheme = AuthPacket::decode(&body).map(|auth| auth.scheme.to_owned());
                self.report(Event::AuthFailed { scheme: scheme.unwrap_or_default() });
            }
            _ => {}
        }
        if let Some(answer) = answer {
            let _ = answer.send(if err.is_ok() { Ok(Vec::new()) } else { Err(ClientError::Server(err)) });
        }
        None
    }
}

impl Waiting {
    fn fail_requests(&mut self, error: &ClientError) {
        for request in self.requests.drain(..) {
            let _ = request.answer.send(Err(error.clone()));
        }
    }

    /// Answers all requests after the connection was lost. Closing the session counts as done.
    fn fail(self) {
        for lost in self.requests {
            let closing = lost.op == OpCode::CloseSession;
            let _ = lost.answer.send(if closing { Ok(Vec::new()) } else { Err(ClientError::ConnectionLoss) });
        }
        for answer in self.identities.into_iter().filter_map(|(_, answer)| answer) {
            let _ = answer.send(Err(ClientError::ConnectionLoss));
        }
    }
}
