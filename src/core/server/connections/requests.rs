//! Client connections: four-letter words, handshakes, requests and their replies, and the end of a connection.
//!
//! Replies are written in the order of the requests on the same connection. So a read waits for the writes before it;
//! other connections do not.

use super::client::{Client, ClientStage, PendingRequest, RequestState, SessionScope};
use super::event::{Action, Intake, Level};
use super::front::AtFront;
use super::measured::{Counter, Summed};
use super::rare_warning::not_logged;
use super::read_only::needs_quorum;
use super::{Server, Service};
use crate::pipeline::{After, ReadRequest, Reads};
use bytes::Bytes;
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::jute::Error;
use zkctl_proto::limits;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::{Millis, Now};
use zkctl_proto::wire::connect::{ConnectRequest, ConnectResponse};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{ReplyHeader, put_header_only};
use zkctl_proto::wire::request::RequestHeader;
use zkctl_proto::wire::words;

/// Whether a connection stays open after a frame was handled.
pub(super) enum AfterFrame {
    KeepOpen,
    /// Close it, for this reason.
    Close(&'static str),
}

impl Server {
    pub(super) fn on_client_certificate(&mut self, conn: ConnId, subject: &str) {
        if let Some(client) = self.clients.get_mut(&conn) {
            self.settings.rules.add_certificate(&mut client.identities, subject);
            client.encode_identities();
        }
    }

    pub(super) fn on_client_opened(&mut self, now: Now, conn: ConnId, client: Client, out: &mut Vec<Action>) {
        self.stats.connections += 1;
        if !client.is_secure {
            self.stats.plain[usize::from(client.ip.is_loopback())] += 1;
        }
        let count = self.per_ip.entry(client.ip).or_default();
        *count += 1;
        let (per_ip, all) = (self.settings.connections_per_ip, self.settings.connections);
        let refusal = if self.stopping {
            Some("this server is stopping".to_owned())
        } else if per_ip > 0 && *count > per_ip {
            Some(format!("this address has {per_ip} already (maxClientCnxns)"))
        } else if all > 0 && self.clients.len() >= all {
            Some(format!("there are {all} already (maxCnxns)"))
        } else {
            None
        };
        let ip = client.ip;
        self.clients.insert(conn, client);
        if let Some(reason) = refusal {
            self.stats.connections_rejected += 1;
            if let Some(more) = self.refused_client_warning.admit(now.mono) {
                let text = format!("refused a client connection from {ip}: {reason}{}", not_logged(more));
                out.push(Action::Log(Level::Warn, text));
            }
            self.close_client(conn, out);
        }
    }

    pub(super) fn on_client_moved(&mut self, conn: ConnId, to_front: bool) {
        if let Some(client) = self.clients.get_mut(&conn) {
            self.front_clients -= usize::from(client.at_front.is_some());
            self.front_clients += usize::from(to_front);
            client.at_front = to_front.then(AtFront::default);
            // For its first permit.
            self.mark_dirty(conn);
        }
    }

    /// Removes a connection that has ended, and its watches.
    pub(super) fn forget_client(&mut self, conn: ConnId) {
        let Some(client) = self.clients.remove(&conn) else { return };
        if !mutants::on(Mutant::PermitOutlivesConnection) {
            client.revoke_permit();
        }
        self.front_clients -= usize::from(client.at_front.is_some());
        self.keep_farewell(&client);
        self.outstanding -= client.counted;
        self.large_bytes -= client.pending.iter().map(|p| p.large).sum::<usize>();
        self.watches.remove_conn(conn);
        if self.by_session.get(&client.session) == Some(&conn) {
            self.by_session.remove(&client.session);
        }
        if let Some(count) = self.per_ip.get_mut(&client.ip) {
            *count -= 1;
            if *count == 0 {
                self.per_ip.remove(&client.ip);
            }
        }
    }

    /// Closes a connection after everything in its buffer is sent.
    pub(super) fn close_client(&mut self, conn: ConnId, out: &mut Vec<Action>) {
        if let Some(client) = self.clients.get_mut(&conn) {
            client.traffic.flushed(&mut self.stats);
            if !client.out.is_empty() {
                self.stats.bytes_sent += client.out.len() as u64;
                let bytes = std::mem::take(&mut client.out);
                out.push(Action::ClientSend { conn, bytes, events: 0, tell: false });
            }
            self.closed.push(conn);
            self.forget_client(conn);
        }
    }

    /// Closes all connections with a session. Others may wait for the answer to a four-letter word, or be about to ask;
    /// they are closed only when the server stops.
    pub(super) fn close_clients(&mut self, out: &mut Vec<Action>) {
        let in_session = |c: &Client| matches!(c.stage, ClientStage::OpeningSession | ClientStage::Open);
        let ended = self.clients.iter().filter(|(_, c)| in_session(c) || self.stopping);
        for conn in ended.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.close_client(conn, out);
        }
    }

    /// Closes connections that have not begun a session in time or do not read a long answer, and those that were idle for
    /// a whole session timeout: the client has died or has moved to another server, and the end of the connection was
    /// lost.
    pub(super) fn close_idle_clients(&mut self, now: Now, out: &mut Vec<Action>) {
        let limit = self.settings.sessionless_ms;
        let silent = self.clients.iter().filter(|(_, c)| match c.stage {
            ClientStage::AwaitingHandshake => now.mono - c.opened > limit,
            // The client may have sent something that is not read at the moment.
            ClientStage::Open if c.paused || !c.pending.is_empty() => false,
            ClientStage::Open => now.mono - c.last_active > c.timeout_ms as u64,
            // The session cannot be created, because the disk hangs or there is no quorum. The client has given up by
            // now.
            ClientStage::OpeningSession => now.mono - c.opened > c.timeout_ms as u64,
            ClientStage::Closing => now.mono - c.last_active > limit,
        });
        for conn in silent.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            let never_began =
                self.clients.get(&conn).is_some_and(|c| c.stage == ClientStage::AwaitingHandshake);
            self.stats.sessionless_expired += u64::from(never_began);
            self.tell_of_client(conn, |_| "closed its connection: nothing has come for too long".into());
            self.close_client(conn, out);
        }
    }

    pub(super) fn mark_dirty(&mut self, conn: ConnId) {
        if let Some(client) = self.clients.get_mut(&conn)
            && !client.dirty
        {
            client.dirty = true;
            self.dirty.push(conn);
        }
    }

    pub(super) fn flush_clients(&mut self, out: &mut Vec<Action>) {
        for conn in self.dirty.drain(..) {
            let Some(client) = self.clients.get_mut(&conn) else { continue };
            client.dirty = false;
            client.traffic.flushed(&mut self.stats);
            if !client.out.is_empty() {
                self.stats.bytes_sent += client.out.len() as u64;
                let bytes = std::mem::take(&mut client.out);
                client.last_out = bytes.len() as u32;
                let events = std::mem::take(&mut client.events);
                out.push(Action::ClientSend { conn, bytes, events, tell: client.paused });
            }
            if let Some(permit) = client.next_permit(conn, &self.settings.rules) {
                out.push(Action::ClientPermit { conn, permit });
            }
        }
        out.extend(self.closed.drain(..).map(Action::ClientClose));
    }

    pub(super) fn on_client_bytes(&mut self, now: Now, conn: ConnId, bytes: &[u8], out: &mut Vec<Action>) {
        // The connection may end with these bytes, for instance when the end of its session is refused.
        self.touch(now, conn);
        let is_open = |client: &&mut Client| client.stage != ClientStage::Closing;
        let Some(client) = self.clients.get_mut(&conn).filter(is_open) else { return };
        client.on_bytes(now, bytes.len());
        self.stats.bytes_received += bytes.len() as u64;
        // Whole frames are handled in place. Only an incomplete one is copied to `client.inbound`.
        let mut held = std::mem::take(&mut client.inbound);
        let input = if held.is_empty() {
            bytes
        } else {
            held.extend_from_slice(bytes);
            &held[..]
        };
        let mut used = 0;
        let after = loop {
            let Some(client) = self.clients.get_mut(&conn) else { return };
            let (stage, postponed) = (client.stage, client.postponed);
            if client.paused || client.out.len() > limits::CLIENT_OUT_BYTES_MAX {
                self.pause(conn);
                break AfterFrame::KeepOpen;
            }
            let rest = &input[used..];
            if stage == ClientStage::AwaitingHandshake && words::is_unfinished(rest) {
                break AfterFrame::KeepOpen;
            }
            if stage == ClientStage::AwaitingHandshake
                && rest.len() >= 4
                && self.on_word(now, conn, rest, out)
            {
                return;
            }
            if stage == ClientStage::OpeningSession || rest.is_empty() {
                break AfterFrame::KeepOpen;
            }
            if postponed || self.turn_work.is_enough() {
                self.postpone(conn);
                break AfterFrame::KeepOpen;
            }
            match frame::next(rest, self.settings.frame_max) {
                Ok((payload, n)) => {
                    used += n;
                    self.frame_len = payload.len();
                    match self.on_frame(now, conn, payload, out) {
                        AfterFrame::KeepOpen => {}
                        close => break close,
                    }
                }
                Err(Error::Short(_)) => break AfterFrame::KeepOpen,
                Err(_) => break AfterFrame::Close("its request has an invalid length"),
            }
        };
        self.mark_dirty(conn);
        match after {
            AfterFrame::Close(reason) => {
                self.tell_of_client(conn, |_| format!("closed its connection: {reason}"));
                self.close_client(conn, out);
            }
            AfterFrame::KeepOpen => {
                let Some(client) = self.clients.get_mut(&conn) else { return };
                client.keep_rest(held, bytes, used);
                // A write that was refused is answered now.
                if client.is_reply_due() {
                    self.write_due_replies(now, conn, out);
                }
            }
        }
    }

    fn touch(&mut self, now: Now, conn: ConnId) {
        if let Some(client) = self.clients.get(&conn).filter(|c| c.stage == ClientStage::Open) {
            self.touch_session(client.session, client.scope, client.timeout_ms, now.mono);
        }
    }

    /// Renews the session's deadline: on a leader at once, on a learner with the next answer to a PING.
    pub(super) fn touch_session(
        &mut self,
        session: SessionId,
        scope: SessionScope,
        timeout_ms: i32,
        at: Millis,
    ) {
        match &mut self.leader_state {
            _ if scope == SessionScope::Local => {
                self.local_sessions.touch(session, timeout_ms, at);
            }
            Some(leader_state) => {
                leader_state.tracker.touch(session, timeout_ms, at);
            }
            None => self.learner_state.touches.touch(session, timeout_ms),
        }
    }

    fn on_frame(&mut self, now: Now, conn: ConnId, payload: &[u8], out: &mut Vec<Action>) -> AfterFrame {
        self.turn_work.add_request(payload.len());
        match self.clients.get(&conn).map(|c| c.stage) {
            Some(ClientStage::AwaitingHandshake) => match ConnectRequest::decode(payload) {
                Ok(request) => self.on_connect(now, conn, &request, out),
                Err(_) => AfterFrame::Close("its first packet is not a ConnectRequest"),
            },
            Some(ClientStage::Open) => match RequestHeader::split(payload) {
                Ok((header, body)) => self.on_request(now, conn, header, body),
                Err(_) => AfterFrame::Close("its request is too short to have a header"),
            },
            _ => AfterFrame::KeepOpen,
        }
    }

    fn on_connect(
        &mut self,
        now: Now,
        conn: ConnId,
        request: &ConnectRequest<'_>,
        out: &mut Vec<Action>,
    ) -> AfterFrame {
        let refuses_clients = matches!(self.service, Service::Leading(_)) && !self.settings.leader_serves;
        self.stats.count(Counter::SessionResumed, u64::from(request.session != 0));
        if !self.serves() || refuses_clients {
            self.stats.count(Counter::NotServing, 1);
            return AfterFrame::Close("this server does not serve clients now");
        }
        let is_read_only = self.is_read_only();
        if is_read_only && request.read_only != Some(true) {
            return AfterFrame::Close(
                "there is no quorum, and the client does not accept a read-only server",
            );
        }
        let mut is_ahead = request.last_zxid_seen > self.tree.last_zxid().wire();
        mutants::replace(Mutant::AheadClientAccepted, &mut is_ahead, false);
        if is_ahead {
            // Single system image: the client would see a state that is older than what it has seen already.
            return AfterFrame::Close("the client has seen a later zxid than this server's last one");
        }
        let is_local = self.opens_local_sessions();
        if request.session == 0 && !is_local && self.refuses_writes() {
            return AfterFrame::Close("no session can be opened while writes are refused");
        }
        let scope = if is_local { SessionScope::Local } else { SessionScope::Global };
        let is_admitted = self.throttle.admits(now.mono, scope, request.session != 0);
        self.stats.sum_up(Summed::TokenDeficit, self.throttle.missing_tokens());
        if !is_admitted {
            self.stats.connections_rejected += 1;
            return AfterFrame::Close(
                "too many sessions begin at the same time (connection_throttle_tokens)",
            );
        }
        let (min, max) = self.settings.session_ms;
        let timeout_ms = request.timeout_ms.clamp(min, max);
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        client.stage = ClientStage::OpeningSession;
        client.opened = now.mono;
        client.handshake_at = now.micros;
        client.timeout_ms = timeout_ms;
        client.read_only = request.read_only.map(|_| is_read_only);
        client.resumes = request.session != 0;
        if !client.resumes {
            let session = self.session_ids.allocate();
            client.session = session;
            self.by_session.insert(session, conn);
            return if is_local { self.open_local_session(now, conn) } else { self.open_session(now, conn) };
        }
        let session = SessionId(request.session);
        let is_right = self.settings.passwords.is_valid(session, request.password);
        if let Some(old) = self.by_session.get(&session).copied().filter(|old| *old != conn && is_right) {
            self.close_client(old, out);
        }
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        client.session = session;
        if !is_right {
            return self.finish_handshake(now, conn, false);
        }
        let is_known_here = self.local_sessions.is_alive(session);
        if is_read_only && !is_known_here {
            return AfterFrame::Close("there is no quorum that knows whether its session goes on");
        }
        self.by_session.insert(session, conn);
        if is_known_here { self.open_local_session(now, conn) } else { self.open_session(now, conn) }
    }

    /// Answers the ConnectRequest. `valid` says whether the client gets the session.
    pub(super) fn finish_handshake(&mut self, now: Now, conn: ConnId, valid: bool) -> AfterFrame {
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        if client.stage != ClientStage::OpeningSession {
            return AfterFrame::KeepOpen;
        }
        let response = if valid {
            ConnectResponse {
                timeout_ms: client.timeout_ms,
                session: client.session.0,
                password: self.settings.passwords.of(client.session),
                read_only: client.read_only,
            }
        } else {
            ConnectResponse::expired(client.read_only)
        };
        let open = frame::begin(&mut client.out);
        response.encode(&mut client.out);
        open.end(&mut client.out);
        client.stage = if valid { ClientStage::Open } else { ClientStage::Closing };
        let zxid = self.tree.last_zxid().wire();
        client.established = now.wall;
        client.traffic.answered(OpCode::CreateSession, 0, zxid, client.handshake_at);
        self.tell_of_client(conn, |client| match (valid, client.resumes) {
            (true, false) => format!("its session begins, with a timeout of {} ms", client.timeout_ms),
            (true, true) => "its session goes on at this server".into(),
            (false, _) => "it has come with a session that is over, or with a wrong password".into(),
        });
        self.mark_dirty(conn);
        if valid {
            AfterFrame::KeepOpen
        } else {
            AfterFrame::Close("its session has expired, or its password is wrong")
        }
    }

    /// Whether the runtime should read from a client connection now.
    pub fn intake(&self, conn: ConnId) -> Intake {
        // The server has closed the connection, and the runtime still has to write the last answer. To read the
        // client's end (`nc -N`) before that would drop the answer.
        let Some(client) = self.clients.get(&conn) else { return Intake::Paused };
        let held_back =
            client.stage == ClientStage::OpeningSession && client.inbound.len() > self.settings.frame_max;
        if client.paused || held_back {
            Intake::Paused
        } else if client.postponed || self.turn_work.is_enough() {
            Intake::Throttled
        } else if self.is_full() && !client.pending.is_empty() {
            // Other connections are still read: their pings keep sessions alive (`shouldThrottle` in the original).
            Intake::Throttled
        } else {
            Intake::Open
        }
    }

    /// Everything sent to this client is written to the socket: continues its long answer, or goes on with its
    /// requests.
    pub(super) fn on_client_drained(&mut self, now: Now, conn: ConnId, out: &mut Vec<Action>) {
        let Some(client) = self.clients.get_mut(&conn) else { return };
        if client.listing.is_some() {
            client.last_active = now.mono;
            return self.listings_due.push(conn);
        }
        if std::mem::take(&mut client.paused) {
            client.counted = client.pending.len();
            self.outstanding += client.counted;
            self.write_due_replies(now, conn, out);
            self.handle_buffered(now, conn, out);
        }
    }

    /// Answers nothing more until the buffered output is written to the socket. Until then the client's requests do not
    /// count as in flight, so that a client that does not read cannot use up the server's limit.
    fn pause(&mut self, conn: ConnId) {
        if let Some(client) = self.clients.get_mut(&conn) {
            client.paused = true;
            self.outstanding -= std::mem::take(&mut client.counted);
        }
    }

    /// Removes the first unanswered request.
    pub(super) fn pop_request(&mut self, conn: ConnId) -> Option<PendingRequest> {
        let client = self.clients.get_mut(&conn)?;
        let pending = client.pending.pop_front()?;
        self.large_bytes -= pending.large;
        if client.counted > 0 {
            client.counted -= 1;
            self.outstanding -= 1;
        }
        Some(pending)
    }

    /// Handles requests that arrived during the handshake or while the connection was paused.
    pub(super) fn handle_buffered(&mut self, now: Now, conn: ConnId, out: &mut Vec<Action>) {
        if self.clients.get(&conn).is_some_and(|c| !c.inbound.is_empty()) {
            self.on_client_bytes(now, conn, &[], out);
        }
    }

    fn on_request(&mut self, now: Now, conn: ConnId, header: RequestHeader, body: &[u8]) -> AfterFrame {
        self.stats.received += 1;
        if self.has_too_many_large_requests() {
            self.stats.count(Counter::LargeRequestRejected, 1);
            return AfterFrame::Close(
                "too many bytes of large requests are in flight (largeRequestMaxBytes)",
            );
        }
        let (holds_writes, is_read_only) = (self.holds_writes(), self.is_read_only());
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        client.traffic.received += 1;
        client.on_request_number(now, header.xid);
        let Some(op) = OpCode::from_wire(header.op) else {
            let zxid = self.tree.last_zxid().wire();
            put_header_only(
                &mut client.out,
                ReplyHeader { xid: header.xid, zxid, err: ErrorCode::UNIMPLEMENTED },
            );
            return AfterFrame::Close("it asked for an unknown operation");
        };
        match op {
            OpCode::Auth => self.on_auth(conn, header.xid, body),
            OpCode::Sasl => self.on_sasl(conn, header.xid, body),
            _ if !self.settings.rules.admits(&client.identities) => {
                let err = ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH;
                put_header_only(&mut client.out, ReplyHeader { xid: header.xid, zxid: 0, err });
                AfterFrame::Close("it has not authenticated itself (enforce.auth.schemes)")
            }
            op if is_read_only && needs_quorum(op) => self.refuse_without_quorum(conn, header.xid),
            OpCode::CloseSession if client.scope == SessionScope::Local => {
                self.local_sessions.remove(client.session, now.mono);
                self.tell_of_client(conn, |_| "its local session is closed".into());
                self.read_in_order(now, conn, header.xid, op, body)
            }
            OpCode::Notification | OpCode::CreateSession | OpCode::Error => {
                AfterFrame::Close("it asked for an operation that only servers use")
            }
            OpCode::DeleteContainer => {
                let failure = ReplyHeader {
                    xid: header.xid,
                    zxid: self.tree.last_zxid().wire(),
                    err: ErrorCode::UNIMPLEMENTED,
                };
                put_header_only(&mut client.out, failure);
                AfterFrame::Close("it asked for an operation that this server does not support")
            }
            op if op.is_write() && (holds_writes || client.must_hold_write()) => {
                self.push_request(now, conn, header.xid, op, RequestState::HeldWrite(body.to_vec()));
                AfterFrame::KeepOpen
            }
            op if op.is_write() => {
                self.push_request(now, conn, header.xid, op, RequestState::Submitted);
                self.submit(now, conn, header.xid, op, body)
            }
            OpCode::Sync if self.service != Service::Standalone => {
                self.push_request(now, conn, header.xid, op, RequestState::Submitted);
                // The reply repeats the path in the request's body.
                if let Some(pending) = self.clients.get_mut(&conn).and_then(|c| c.pending.back_mut()) {
                    pending.body = Bytes::copy_from_slice(body);
                }
                self.submit_sync(now, conn, header.xid, body)
            }
            op => self.read_in_order(now, conn, header.xid, op, body),
        }
    }

    /// Answers a read when the requests before it are answered.
    fn read_in_order(&mut self, now: Now, conn: ConnId, xid: i32, op: OpCode, body: &[u8]) -> AfterFrame {
        let mut is_next = self.clients.get(&conn).is_some_and(|client| client.pending.is_empty());
        mutants::replace(Mutant::ReadOvertakesWrite, &mut is_next, true);
        if is_next {
            return after_read(self.answer_read(conn, (xid, now.micros), op, body));
        }
        self.push_request(now, conn, xid, op, RequestState::WaitingRead(body.to_vec()));
        AfterFrame::KeepOpen
    }

    /// Whether the request that is being handled is a large one too many.
    fn has_too_many_large_requests(&self) -> bool {
        let size = self.large_size();
        size > 0 && self.large_bytes + size > self.settings.throttles.large_bytes_max as usize
    }

    /// The size of the request that is being handled, if it is a large one; else 0.
    fn large_size(&self) -> usize {
        let is_large = |from: u32| self.frame_len > from as usize;
        if self.settings.throttles.large_from.is_some_and(is_large) { self.frame_len } else { 0 }
    }

    fn push_request(&mut self, now: Now, conn: ConnId, xid: i32, op: OpCode, state: RequestState) {
        let large = self.large_size();
        if let Some(client) = self.clients.get_mut(&conn) {
            self.large_bytes += large;
            let (since, body) = (now.micros, Bytes::new());
            client.pending.push_back(PendingRequest { xid, op, since, state, large, body });
            if !client.paused {
                client.counted += 1;
                self.outstanding += 1;
            }
        }
    }

    /// Answers a read from the tree. `since` is when the request arrived, in microseconds.
    fn answer_read(
        &mut self,
        conn: ConnId,
        (request_xid, since): (i32, u64),
        op: OpCode,
        body: &[u8],
    ) -> After {
        if matches!(op, OpCode::CheckWatches | OpCode::RemoveWatches)
            && !mutants::on(Mutant::NotedWatchNotRemoved)
        {
            self.collect_watches();
        }
        let Some(client) = self.clients.get_mut(&conn) else { return After::Keep };
        client.traffic.answered(op, request_xid, self.tree.last_zxid().wire(), since);
        client.make_room();
        let mut reads = Reads::new(&self.tree, &mut self.watches, &self.settings.rules);
        let request = ReadRequest {
            xid: request_xid,
            op,
            body,
            session: client.session,
            conn,
            identities: &client.identities,
        };
        let before = client.out.len();
        let after = reads.answer(&request, &mut client.out);
        let len = client.out.len() - before;
        self.turn_work.add_answer(len, &reads);
        self.stats.reply.record_frame(len);
        after
    }

    /// Writes all replies that are due, in the order of the requests, and submits held writes that may be proposed now.
    pub(super) fn write_due_replies(&mut self, now: Now, conn: ConnId, out: &mut Vec<Action>) {
        loop {
            while let Some(request) = self.take_due_request(conn) {
                if self.write_reply(conn, request) == After::Close {
                    return self.close_client(conn, out);
                }
            }
            let may_submit = !self.holds_writes();
            let client = self.clients.get_mut(&conn).filter(|_| may_submit);
            let held = client.and_then(Client::submit_next_held);
            let Some((xid, op, body)) = held else { break };
            if self.has_waited_too_long(now, conn, xid) {
                self.stats.count(Counter::Throttled, 1);
                self.refuse_write(conn, xid, ErrorCode::THROTTLEDOP);
                continue;
            }
            // If the write is refused, its reply is due at once.
            if let AfterFrame::Close(_) = self.submit(now, conn, xid, op, &body) {
                return self.close_client(conn, out);
            }
        }
        self.mark_dirty(conn);
    }

    /// Whether a write was held for longer than `throttled_op_wait_time`. The end of a session never is.
    fn has_waited_too_long(&self, now: Now, conn: ConnId, xid: i32) -> bool {
        let limit_ms = self.settings.throttles.write_wait_ms;
        let client = self.clients.get(&conn).filter(|_| limit_ms > 0);
        let request = client.and_then(|c| c.pending.get(c.submitted_position(xid)?));
        request.is_some_and(|r| {
            r.op != OpCode::CloseSession && now.micros.saturating_sub(r.since) > limit_ms * 1000
        })
    }

    /// Removes the first unanswered request if its reply is due, unless the client has too much to read already or this turn has
    /// cost enough.
    fn take_due_request(&mut self, conn: ConnId) -> Option<PendingRequest> {
        let client = self.clients.get(&conn).filter(|client| client.is_reply_due())?;
        let is_full = client.paused || client.out.len() > limits::CLIENT_OUT_BYTES_MAX;
        let waits = is_full || self.turn_work.is_enough() && client.is_read_next();
        if waits && !client.has_submitted_write() {
            if is_full {
                self.pause(conn)
            } else {
                self.postpone(conn)
            }
            return None;
        }
        self.pop_request(conn)
    }

    fn write_reply(&mut self, conn: ConnId, request: PendingRequest) -> After {
        match request.state {
            RequestState::Submitted | RequestState::HeldWrite(_) => After::Keep,
            RequestState::WaitingRead(body) => {
                self.answer_read(conn, (request.xid, request.since), request.op, &body)
            }
            RequestState::Answered(mut bytes, after) => {
                // Replies before this one may have a later zxid. A client must never see the zxid decrease.
                let zxid = self.tree.last_zxid().wire();
                if let Some(field) = bytes.get_mut(8..16) {
                    field.copy_from_slice(&zxid.to_be_bytes());
                }
                self.stats.reply.record_frame(bytes.len());
                if let Some(client) = self.clients.get_mut(&conn) {
                    client.traffic.answered(request.op, request.xid, zxid, request.since);
                    client.out.extend_from_slice(&bytes);
                }
                after
            }
        }
    }
}

fn after_read(after: After) -> AfterFrame {
    match after {
        After::Keep => AfterFrame::KeepOpen,
        After::Close => AfterFrame::Close("it gets no more answers after this one"),
    }
}
