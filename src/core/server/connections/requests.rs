//! What clients send: splits their bytes into frames, answers reads, and passes writes and syncs to the write path.

use super::Connections;
use super::client::{Arrival, Client, ClientStage, PendingRequest, RequestState};
use crate::pipeline::{After, ReadRequest, Reading, WriteRequest};
use crate::server::common::{AfterFrame, Level, SessionScope, shown_path};
use crate::server::metrics::{Counter, error_of};
use crate::server::writes::{Ctx, WritePath};
use crate::zab::{Service, shared_part};
use bytes::Bytes;
use zkctl_proto::ids::ConnId;
use zkctl_proto::jute::Error;
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::vitals;
use zkctl_proto::wire::connect::ConnectRequest;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::keeper::op::FORWARDED_MULTI;
use zkctl_proto::wire::malformed_text;
use zkctl_proto::wire::opcode::{OpCode, xid};
use zkctl_proto::wire::request::{REQUEST_HEADER_LEN, RequestHeader, path_of};
use zkctl_proto::wire::words::{self, Word};

/// After the disk has stalled for this many milliseconds, the clients that wait for it get answers to pings (`Client::keep_waiting`).
const STALLED_DISK_MS: u64 = 1000;

/// Behind an answer that is sent in pieces, only answers of up to this many bytes are copied. A gap would take as much memory.
const COPIED_BEHIND_STREAM: usize = 256;

/// A four-letter word that a client has sent instead of a ConnectRequest.
pub(crate) struct WordRequest {
    pub(crate) word: Word,
    /// The argument of `stmk`.
    pub(crate) trace_mask: Option<i64>,
    pub(crate) asks_for_vitals: bool,
}

impl WordRequest {
    /// Whether the argument of `stmk` is still to come. A refusal does not wait for it.
    fn awaits_argument(ctx: &Ctx<'_>, bytes: &[u8]) -> bool {
        words::is_unfinished(bytes) && ctx.settings.whitelist.allows(Word::Stmk.text())
    }

    fn recognise(bytes: &[u8]) -> Option<WordRequest> {
        let (word, used) = words::recognise(bytes)?;
        let mask = bytes[used..].first_chunk().filter(|_| word == Word::Stmk);
        let asks_for_vitals = bytes.starts_with(vitals::REQUEST.as_bytes());
        Some(WordRequest { word, trace_mask: mask.copied().map(i64::from_be_bytes), asks_for_vitals })
    }
}

impl Connections {
    /// Handles bytes from a client. If they are a four-letter word, nothing more is read, and the caller must `answer_word`.
    pub(crate) fn on_bytes(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &mut WritePath,
        conn: ConnId,
        bytes: &[u8],
    ) -> Option<WordRequest> {
        let client = self.clients.get_mut(&conn).filter(|client| client.stage != ClientStage::Closing)?;
        let missing = client.missing_of_long_frame();
        if let Some(missing) = missing.filter(|missing| *missing < bytes.len()) {
            // The request's buffer has no room for more.
            self.on_bytes(ctx, writes, conn, &bytes[..missing]);
            return self.on_bytes(ctx, writes, conn, &bytes[missing..]);
        }
        // The connection may end with these bytes, for instance when the end of its session is refused.
        if client.stage == ClientStage::Open {
            ctx.sessions.touch(client.session, client.scope, client.timeout_ms, ctx.now.mono);
        }
        client.on_bytes(ctx.now, bytes.len());
        ctx.metrics.tally().bytes_received += bytes.len() as u64;
        self.hold.iter_mut().for_each(|hold| hold.bytes += bytes.len());
        // Whole frames are handled in place. Only an incomplete one is copied to `client.inbound`.
        let mut held = std::mem::take(&mut client.inbound);
        let is_completed = missing == Some(bytes.len());
        if !held.is_empty() {
            held.extend_from_slice(bytes);
        }
        // A long write that is kept or forwarded keeps its buffer too.
        let buffer = if is_completed && held.capacity() == held.len() {
            std::mem::take(&mut held).into()
        } else {
            Bytes::new()
        };
        let input = [&buffer[..], &held[..]].into_iter().find(|it| !it.is_empty()).unwrap_or(bytes);
        let mut used = 0;
        let after = loop {
            let client = self.clients.get_mut(&conn)?;
            let (stage, postponed) = (client.stage, client.postponed);
            if client.paused || client.out.len() > self.budget.buffered_max() {
                self.pause(conn);
                break AfterFrame::KeepOpen;
            }
            let rest = &input[used..];
            if stage == ClientStage::AwaitingHandshake && WordRequest::awaits_argument(ctx, rest) {
                break AfterFrame::KeepOpen;
            }
            if stage == ClientStage::AwaitingHandshake
                && let Some(request) = WordRequest::recognise(rest)
            {
                client.stage = ClientStage::Closing;
                client.traffic.received += 1;
                ctx.metrics.tally().received += 1;
                return Some(request);
            }
            if stage == ClientStage::OpeningSession || rest.is_empty() || self.hold.is_some() {
                break AfterFrame::KeepOpen;
            }
            if postponed || self.budget.is_spent() {
                self.postpone(conn);
                break AfterFrame::KeepOpen;
            }
            match frame::next(rest, client.frame_max(ctx.settings)) {
                Ok((payload, n)) => {
                    used += n;
                    match self.on_frame(ctx, writes, conn, payload, &buffer) {
                        AfterFrame::KeepOpen => {}
                        close => break close,
                    }
                }
                Err(Error::Short(_)) => break AfterFrame::KeepOpen,
                Err(_) => break self.refuse_length(ctx, conn, rest),
            }
        };
        self.mark_dirty(conn);
        match after {
            AfterFrame::Close(reason) => {
                self.debug(ctx, conn, |_| format!("closed its connection: {reason}"));
                self.close(ctx, conn);
            }
            AfterFrame::KeepOpen => {
                let client = self.clients.get_mut(&conn)?;
                client.keep_rest(
                    held,
                    if buffer.is_empty() { bytes } else { &buffer },
                    used,
                    self.budget.input_share,
                );
                if !bytes.is_empty() && self.hold.is_none() {
                    client.keep_waiting(ctx);
                }
                let is_reply_due = client.is_reply_due();
                if client.upload.is_some() || !client.inbound.is_empty() {
                    self.count_arrived(ctx, conn, used > 0);
                }
                // A write that was refused is answered now.
                if is_reply_due {
                    self.write_due_replies(ctx, writes, conn);
                }
            }
        }
        None
    }

    /// A client whose connection is not read at present has sent more bytes, or has read some of its answers.
    pub(crate) fn on_sign_of_life(&mut self, ctx: &mut Ctx<'_>, conn: ConnId) {
        if let Some(client) = self.clients.get_mut(&conn)
            && client.stage == ClientStage::Open
        {
            client.last_active = ctx.now.mono;
            ctx.sessions.touch(client.session, client.scope, client.timeout_ms, ctx.now.mono);
            if self.hold.is_none() {
                client.keep_waiting(ctx);
                self.mark_dirty(conn);
            }
        }
    }

    /// Logs why the frame at the start of `bytes` is refused.
    fn refuse_length(&self, ctx: &mut Ctx<'_>, conn: ConnId, bytes: &[u8]) -> AfterFrame {
        if let (Some(client), Some(len)) = (self.clients.get(&conn), bytes.first_chunk()) {
            let (len, max) = (i32::from_be_bytes(*len), ctx.settings.frame_max);
            ctx.log(Level::Warn, "length", || {
                format!(
                    "Len error. A message from {client} with advertised length of {len} is either a malformed message or too \
                     large to process (jute.maxbuffer={max}); the connection is closed"
                )
            });
        }
        AfterFrame::Close("its request has an invalid length")
    }

    /// Handles requests that arrived during the handshake, or while the connection was paused or postponed.
    pub(super) fn handle_buffered(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath, conn: ConnId) {
        if self.clients.get(&conn).is_some_and(|c| !c.inbound.is_empty()) {
            // These bytes are no four-letter word: that was checked when they arrived.
            self.on_bytes(ctx, writes, conn, &[]);
        }
    }

    /// `payload` lies in `buffer`, unless that is empty.
    fn on_frame(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &mut WritePath,
        conn: ConnId,
        payload: &[u8],
        buffer: &Bytes,
    ) -> AfterFrame {
        self.budget.add_request(payload.len());
        match self.clients.get(&conn).map(|c| c.stage) {
            Some(ClientStage::AwaitingHandshake) => match ConnectRequest::decode(payload) {
                Ok(request) => {
                    if let Some(client) = self.clients.get_mut(&conn) {
                        client.sample(ctx, conn, OpCode::CreateSession, payload);
                    }
                    self.on_connect(ctx, writes, conn, &request)
                }
                Err(_) => AfterFrame::Close("its first packet is not a ConnectRequest"),
            },
            Some(ClientStage::Open) => self.on_request(ctx, writes, conn, payload, buffer),
            _ => AfterFrame::KeepOpen,
        }
    }

    fn on_request(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &mut WritePath,
        conn: ConnId,
        payload: &[u8],
        buffer: &Bytes,
    ) -> AfterFrame {
        let Ok((RequestHeader { xid, op }, body)) = RequestHeader::split(payload) else {
            return AfterFrame::Close("its request is too short to have a header");
        };
        let (settings, since, zxid) = (ctx.settings, ctx.now.micros, ctx.last_zxid());
        ctx.metrics.tally().received += 1;
        let is_large = settings.throttles.large_from.is_some_and(|from| payload.len() > from as usize);
        let large = if is_large { payload.len() } else { 0 };
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        self.budget.add_identities(client.identities.encoded().len());
        if is_large && self.large_bytes + large > settings.throttles.large_bytes_max as usize {
            ctx.metrics.tally().count(Counter::LargeRequestRejected, 1);
            return client
                .refuse(ctx, "Rejecting large request: too many are in flight (largeRequestMaxBytes)");
        }
        client.traffic.received += 1;
        client.on_request_number(ctx.now, xid);
        let extended = if ctx.settings.keeper_extensions { client.extension_of(ctx, op, body) } else { None };
        let Some(op) = extended.as_ref().map(|it| it.op).or(OpCode::from_wire(op)) else {
            client.put_header(xid, zxid, ErrorCode::UNIMPLEMENTED);
            return client.refuse(ctx, "Received packet at server of unknown type");
        };
        let extension = extended.as_ref().map(|it| it.extension);
        let body_max = settings.frame_max - REQUEST_HEADER_LEN;
        let body = extended.as_ref().and_then(|it| it.body.as_deref()).unwrap_or(body);
        if body.len() > body_max && !op.is_write() && op != OpCode::MultiRead {
            return client.refuse(ctx, "only a multiRead may be longer than jute.maxbuffer");
        }
        let repaired = malformed_text::repaired(op, body, body_max);
        let body = repaired.as_deref().unwrap_or(body);
        let arrival = Arrival { xid, op, extension, since, identities: client.identities.count() };
        let pending = |state, body| PendingRequest {
            xid,
            op,
            extension,
            since,
            identities: arrival.identities,
            state,
            large,
            bytes: payload.len(),
            expected_bytes: 0,
            body,
        };
        match op {
            OpCode::Auth => return client.on_auth(ctx, conn, xid, body),
            OpCode::Sasl => return self.on_sasl(ctx, conn, xid, body),
            _ if !settings.rules.admits(client.identities.all()) => {
                client.put_header(xid, 0, ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH);
                return client.refuse(
                    ctx,
                    "the client has not authenticated with any of the required schemes (enforce.auth.schemes)",
                );
            }
            _ if ctx.replica.is_read_only() && needs_quorum(op) => {
                client.put_header(xid, zxid, ErrorCode::NOTREADONLY);
                return AfterFrame::KeepOpen;
            }
            OpCode::CloseSession if client.scope == SessionScope::Local => {
                ctx.sessions.remove_local(ctx.now, client.session);
                ctx.metrics.debug(|| format!("{client}: its local session is closed"));
            }
            OpCode::Notification | OpCode::CreateSession | OpCode::Error | OpCode::DeleteContainer => {
                return client.refuse(ctx, "the client requested an operation that is reserved for servers");
            }
            _ if op.is_write() => {
                let request = pending(RequestState::Submitted, Bytes::new());
                return self.on_write(ctx, writes, conn, request, body, buffer);
            }
            OpCode::Sync if ctx.replica.service() != Service::Standalone => {
                // The reply repeats the path in the request's body.
                self.push_request(conn, pending(RequestState::Submitted, Bytes::copy_from_slice(body)));
                return self.sync(ctx, writes, conn, arrival, body);
            }
            _ => {}
        }
        // Everything else is a read, and is answered when the requests before it are.
        if mutant!(!client.pending.is_empty(), ReadOvertakesWrite => false) {
            self.push_request(conn, pending(RequestState::WaitingRead(body.to_vec()), Bytes::new()));
            return AfterFrame::KeepOpen;
        }
        match self.answer_read(ctx, conn, arrival, body, op == OpCode::MultiRead || extension.is_some()) {
            Some(After::Keep) => {}
            Some(After::Close) => {
                return AfterFrame::Close("the server has sent its final response on this connection");
            }
            None => {
                self.push_request(conn, pending(RequestState::WaitingRead(body.to_vec()), Bytes::new()));
                self.postpone_long_read(conn);
            }
        }
        AfterFrame::KeepOpen
    }

    /// Refuses, holds or submits a write.
    #[inline]
    fn on_write(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &mut WritePath,
        conn: ConnId,
        request: PendingRequest,
        body: &[u8],
        buffer: &Bytes,
    ) -> AfterFrame {
        let Some(client) = self.clients.get(&conn) else { return AfterFrame::KeepOpen };
        let arrival = request.arrival();
        if ctx.settings.keeper_extensions
            && let Some(reply) = client.refusal_of_write(ctx, arrival, body)
        {
            self.push_request(
                conn,
                PendingRequest { state: RequestState::Answered(reply, After::Keep), ..request },
            );
            return AfterFrame::KeepOpen;
        }
        let is_held = ctx.replica.holds_writes() || client.window.has_held_writes();
        if is_held || !client.pending.is_empty() && !self.has_room_before_write(ctx.db.tree(), conn) {
            self.push_request(
                conn,
                PendingRequest { state: RequestState::HeldWrite(body.to_vec()), ..request },
            );
            return AfterFrame::KeepOpen;
        }
        self.push_request(conn, request);
        self.submit(ctx, writes, conn, arrival, body, buffer)
    }

    fn push_request(&mut self, conn: ConnId, request: PendingRequest) {
        if let Some(client) = self.clients.get_mut(&conn) {
            self.large_bytes += request.large;
            self.syncs += usize::from(request.op == OpCode::Sync);
            if matches!(request.state, RequestState::HeldWrite(_)) {
                client.window.on_write_held();
            }
            if !client.paused {
                client.counted += 1;
                self.outstanding += 1;
                self.outstanding_bytes += request.bytes;
            }
            client.pending.push_back(request);
        }
    }

    /// Answers a read from the tree. `None` if it is a multiRead or one of Keeper's lists with a long answer, and `only_short` is set.
    pub(super) fn answer_read(
        &mut self,
        ctx: &mut Ctx<'_>,
        conn: ConnId,
        Arrival { xid, op, extension, since, identities }: Arrival,
        body: &[u8],
        only_short: bool,
    ) -> Option<After> {
        if matches!(op, OpCode::CheckWatches | OpCode::RemoveWatches)
            && !mutants::on(Mutant::NotedWatchNotRemoved)
        {
            self.collect_watches(ctx.db);
        }
        let Some(client) = self.clients.get_mut(&conn) else { return Some(After::Keep) };
        let keeper_read =
            if ctx.settings.keeper_extensions { client.keeper_read(ctx, op, extension, body) } else { None };
        client.make_room();
        let mut reads = Reading::new(ctx.db.tree(), &mut self.watches, &ctx.settings.rules);
        let identities = client.identities.at(identities);
        let request = ReadRequest { xid, op, body, session: client.session, conn, identities };
        let before = client.out.len();
        // A read before a submitted write cannot wait for its client. The client has its share already, so the answer stays in the tree.
        let share =
            if self.streaming.contains(conn) { COPIED_BEHIND_STREAM } else { self.budget.client_share() };
        reads.buffer_max = before.min(self.budget.buffered_max()).saturating_add(share);
        reads.gaps = Some(Vec::new());
        reads.multi_limits = ctx.settings.multi_read;
        let mut exceeded = None;
        let after = if let Some(read) = keeper_read {
            let memory_max = ctx.db.budget().excerpts_max();
            read.answer(&mut reads, &request, (only_short, memory_max), &mut exceeded, &mut client.out)
        } else if only_short {
            reads.answer_short_multi_read(&request, &mut client.out).then_some(After::Keep)
        } else {
            Some(reads.answer(&request, &mut client.out))
        };
        if reads.discarded > 0 {
            // The limits for unsent output count bytes, not the capacity of their buffers.
            client.out.shrink_to_fit();
        }
        self.budget.add_answer(client.out.len() - before, &reads);
        let (len, gaps) = (client.out.len() - before + reads.gap_bytes, reads.gaps.unwrap_or_default());
        if let Some(len) = reads.too_long {
            client.out.truncate(before);
            return Some(client.refuse_long_answer(ctx, op, body, len));
        }
        if let Some(limit) = exceeded {
            client.log_refusal(ctx, op, body, limit);
        }
        if after.is_some() {
            client.long_read.on_answer(&request, len);
            client.traffic.answered(op, xid, ctx.last_zxid(), since);
            ctx.metrics.tally().reply.record_frame(len);
            if let Some(meter) = ctx.metrics.meter().if_on() {
                meter.on_read(&mut client.draws, &request, (&client.out, before), &gaps);
            }
            client.count_result(ctx.metrics, conn, op, error_of(&client.out[before..]));
        }
        if !gaps.is_empty() {
            self.stream(ctx.db, conn, gaps);
        }
        after
    }

    pub(super) fn sync(
        &self,
        ctx: &mut Ctx<'_>,
        writes: &mut WritePath,
        conn: ConnId,
        Arrival { xid, identities, .. }: Arrival,
        body: &[u8],
    ) -> AfterFrame {
        let Some(client) = self.clients.get(&conn) else { return AfterFrame::KeepOpen };
        writes.sync(ctx, (conn, client.session, xid), body, &client.identities.encoded_at(identities))
    }

    /// Proposes a client's write, or forwards it to the leader. A long `body` that lies in `buffer` is not copied.
    pub(super) fn submit(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &mut WritePath,
        conn: ConnId,
        Arrival { xid, op, extension, identities, .. }: Arrival,
        body: &[u8],
        buffer: &Bytes,
    ) -> AfterFrame {
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        if extension.is_some() && !ctx.replica.zab().takes_keeper_writes() {
            return client.refuse(ctx, "it has sent one of ClickHouse Keeper's writes, and the leader runs Apache ZooKeeper or an earlier zkctl");
        }
        client.sample(ctx, conn, op, body);
        client.log_probe_before_change(ctx, op, body);
        if ctx.replica.leads() && ctx.refuses_writes() {
            client.refuse_write(ctx, xid, ErrorCode::OPERATIONTIMEOUT);
            return AfterFrame::KeepOpen;
        }
        client.upgrade_session_for(ctx, writes, op, body);
        let (session, cxid) = (client.session, client.cxid_of(xid));
        if op == OpCode::CloseSession {
            self.budget.add_close(ctx.db.tree().ephemeral_count_of(session));
        }
        let mut kept_body = || shared_part(buffer, body).unwrap_or_else(|| self.bodies.store(body));
        if !ctx.replica.leads() {
            let body = kept_body();
            client.keep_body(xid, body.clone());
            let number = if extension.is_some() { FORWARDED_MULTI } else { op.wire() };
            return ctx.forward((session, cxid, number), body, client.identities.encoded_at(identities));
        }
        // If this leader is replaced, the write may have to be submitted to the next one.
        if op == OpCode::Multi || self.audit.is_on() || ctx.replica.zab().failover().may_hold() {
            client.keep_body(xid, kept_body());
        }
        let (identities, owner) = (client.identities.at(identities), ctx.settings.me);
        let after = writes.propose_as(
            ctx,
            &WriteRequest { session, cxid, op, body, identities, owner },
            extension.is_some(),
        );
        self.budget.add_acl_cost(writes.take_acl_cost());
        after
    }
}

impl Client {
    /// Sends the answer to a ping, whatever the client has sent, while its requests wait for a stalled disk. A server applies a write
    /// only when its own disk has it, and Apache's does not wait for that. A client that hears nothing would give up a connection that
    /// it keeps with Apache, and a client that keeps sending requests sends no pings. Clients do not match these answers to their pings.
    fn keep_waiting(&mut self, ctx: &Ctx<'_>) {
        let waits = self.stage == ClientStage::Open && !self.pending.is_empty() && self.out.is_empty();
        if waits && ctx.replica.zab().has_disk_stalled_for(STALLED_DISK_MS, ctx.now.mono) {
            self.put_header(xid::PING, ctx.last_zxid(), ErrorCode::OK);
        }
    }

    /// Has the connection closed without an answer. Apache ZooKeeper sends such an answer, and its clients then drop the
    /// connection. Pulsar relies on that: it falls back from a multiRead to single reads only after a lost connection.
    fn refuse_long_answer(&self, ctx: &mut Ctx<'_>, op: OpCode, body: &[u8], len: usize) -> After {
        ctx.log(Level::Warn, "long answer", || {
            let path = shown_path(path_of(op, body).unwrap_or("/"));
            format!(
                "Closing the connection of {self}: the answer to its {} of {path} is too long, at least {len} bytes; the client \
                 must ask for less at a time",
                op.name()
            )
        });
        After::Close
    }

    /// Has the connection closed for a fault of the client, and logs that.
    pub(super) fn refuse(&self, ctx: &mut Ctx<'_>, reason: &'static str) -> AfterFrame {
        ctx.log(Level::Warn, reason, || format!("Closing the connection of {self}: {reason}"));
        AfterFrame::Close(reason)
    }
}

/// Whether a server in read-only mode cannot do this.
fn needs_quorum(op: OpCode) -> bool {
    op == OpCode::Sync || (op.is_write() && op != OpCode::CloseSession)
}
