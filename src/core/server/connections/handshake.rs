//! From a client's ConnectRequest to its session: a new one or a resumed one, global or local.
//!
//! The first create of an ephemeral makes a local session global, if `localSessionsUpgradingEnabled` allows that: its
//! createSession is proposed before the create.
//!
//! Only the leader knows which server owns a session, and that server may not notice that the client has left. The leader
//! therefore logs a txn whenever a session moves to another server, so that the move is still known after a failover. While
//! disks are full, the leader stops logging session moves, and notifies its learners that it has stopped.
//!
//! A client that resumes its session gets an answer only after a quorum has confirmed that the leader still leads. The client's
//! server waits for the leader's answer even if the server applies the session's createSession in the meantime, because the
//! session may have moved or expired since its creation.

use super::Connections;
use super::client::{Client, ClientStage};
use crate::server::common::{AfterFrame, Level, SessionScope};
use crate::server::metrics::Counter;
use crate::server::sessions::{SESSION_BEGINS, Sessions};
use crate::server::writes::{Ctx, WritePath};
use crate::zab::Service;
use bytes::Bytes;
use std::net::SocketAddr;
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::mutant;
use zkctl_proto::wire::connect::{ConnectRequest, ConnectResponse, PROBE_MARK};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::keeper;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::request::{CreateRequest, MultiOp, MultiOps};

/// Why a client gets no session.
enum SessionRefusal {
    /// It has seen a later zxid than this server has.
    ClientAhead,
    Other(&'static str),
}

fn refuse_session(
    ctx: &mut Ctx<'_>,
    address: SocketAddr,
    request: &ConnectRequest<'_>,
    refusal: SessionRefusal,
) -> AfterFrame {
    let (is_ahead, reason) = match refusal {
        SessionRefusal::ClientAhead => (true, "client must try another server"),
        SessionRefusal::Other(reason) => (false, reason),
    };
    let (session, seen, last) = (SessionId(request.session), request.last_zxid_seen, ctx.last_zxid());
    ctx.log(Level::Info, reason, || {
        let zxids = if is_ahead {
            format!("it has seen zxid {seen:#x} our last zxid is {last:#x} ")
        } else {
            String::new()
        };
        format!("Refusing session request for client {address}, session {session}, as {zxids}{reason}")
    });
    AfterFrame::Close(reason)
}

/// The scope of the session that a client gets, or why it gets none.
fn admit(ctx: &mut Ctx<'_>, request: &ConnectRequest<'_>) -> Result<SessionScope, SessionRefusal> {
    let resumes = request.session != 0;
    let refuses_clients = matches!(ctx.replica.service(), Service::Leading(_)) && !ctx.settings.leader_serves;
    ctx.metrics.tally().count(Counter::SessionResumed, u64::from(resumes));
    if !ctx.replica.serves() || refuses_clients {
        ctx.metrics.tally().count(Counter::NotServing, 1);
        return Err(SessionRefusal::Other(
            "this server does not serve clients now (ZooKeeperServer not running)",
        ));
    }
    if ctx.replica.is_read_only() && request.read_only != Some(true) {
        return Err(SessionRefusal::Other(
            "there is no quorum, and the client does not accept a read-only server (not-read-only client)",
        ));
    }
    if mutant!(request.last_zxid_seen > ctx.last_zxid(), AheadClientAccepted => false) {
        // Single system image: the client would see a state that is older than what it has seen already.
        return Err(SessionRefusal::ClientAhead);
    }
    let is_local = Sessions::are_new_ones_local(ctx.settings, ctx.replica);
    if !resumes && !is_local && ctx.refuses_writes() {
        return Err(SessionRefusal::Other("no session can be opened while writes are refused"));
    }
    if !resumes && !ctx.db.has_room_for_session(ctx.sessions.local().len()) {
        return Err(SessionRefusal::Other("sessions and the data tree have used up nearly all memory"));
    }
    let scope = if is_local { SessionScope::Local } else { SessionScope::Global };
    if !ctx.sessions.admit(ctx.now, scope, resumes, ctx.metrics.tally()) {
        return Err(SessionRefusal::Other(
            "too many sessions are being opened at the same time (connection_throttle_tokens)",
        ));
    }
    Ok(scope)
}

impl Connections {
    pub(super) fn on_connect(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &mut WritePath,
        conn: ConnId,
        request: &ConnectRequest<'_>,
    ) -> AfterFrame {
        let Some(address) = self.clients.get(&conn).map(Client::address) else { return AfterFrame::KeepOpen };
        let unsupported = keeper::unsupported_setting(request);
        if let Some(setting) = unsupported {
            ctx.log(Level::Warn, "handshake", || {
                format!(
                    "the handshake of client {address} cannot be read: the client is a ClickHouse with {setting}, which this server \
                     does not support; remove that setting from the client's <zookeeper> section"
                )
            });
        }
        let mut is_local = match admit(ctx, request) {
            Ok(scope) => scope == SessionScope::Local,
            Err(refusal) => return refuse_session(ctx, address, request, refusal),
        };
        let (is_read_only, resumes) = (ctx.replica.is_read_only(), request.session != 0);
        let session = if resumes { SessionId(request.session) } else { ctx.sessions.allocate_id() };
        let (min, max) = ctx.settings.session_ms;
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        client.stage = ClientStage::OpeningSession;
        client.opened = ctx.now.mono;
        client.handshake_at = ctx.now.micros;
        client.timeout_ms = request.timeout_ms.clamp(min, max);
        client.read_only = request.read_only.map(|_| is_read_only);
        (client.session, client.resumes) = (session, resumes);
        client.is_probe = !resumes && request.password == PROBE_MARK;
        let passwords = &ctx.settings.passwords;
        client.password =
            if resumes { passwords.of_resumed(session, request.password) } else { passwords.of(session) };
        if resumes {
            if !ctx.settings.passwords.is_valid(session, request.password) {
                // The session's present connection stays open: knowing a session id must not be enough to disconnect its client.
                if unsupported.is_none() {
                    ctx.log(Level::Warn, "password", || {
                        format!("Incorrect password from {address} for session {session}")
                    });
                }
                return self.finish_handshake(ctx, conn, false);
            }
            self.close_session(ctx, session);
            ctx.sessions.departed().remove(session);
            is_local = ctx.sessions.local().is_alive(session);
            if is_read_only && !is_local {
                let refusal = SessionRefusal::Other("there is no quorum to revalidate the client's session");
                return refuse_session(ctx, address, request, refusal);
            }
        }
        self.by_session.insert(session, conn);
        let Some(client) = self.clients.get_mut(&conn).filter(|_| is_local) else {
            return self.open_global_session(ctx, writes, conn);
        };
        client.make_local(ctx);
        self.finish_handshake(ctx, conn, true)
    }

    /// Has the session of a new connection created or confirmed, as soon as there is a leader for that.
    pub(super) fn open_global_session(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &mut WritePath,
        conn: ConnId,
    ) -> AfterFrame {
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        client.waits_for_leader = ctx.replica.holds_writes();
        if client.waits_for_leader {
            return AfterFrame::KeepOpen;
        }
        if client.resumes {
            let valid = writes.revalidate(ctx, conn, client.session, client.timeout_ms);
            return valid.map_or_else(|after| after, |valid| self.finish_handshake(ctx, conn, valid));
        }
        client.propose_session(ctx, writes);
        AfterFrame::KeepOpen
    }

    /// Answers the ConnectRequest. `valid` says whether the client gets the session.
    pub(super) fn finish_handshake(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, valid: bool) -> AfterFrame {
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        if client.stage != ClientStage::OpeningSession {
            return AfterFrame::KeepOpen;
        }
        let response = if valid {
            ConnectResponse {
                timeout_ms: client.timeout_ms,
                session: client.session.0,
                password: client.password,
                read_only: client.read_only,
            }
        } else {
            ConnectResponse::expired(client.read_only)
        };
        let open = frame::begin(&mut client.out);
        response.encode(&mut client.out);
        open.end(&mut client.out);
        client.stage = if valid { ClientStage::Open } else { ClientStage::Closing };
        client.established = ctx.now.wall;
        client.traffic.answered(OpCode::CreateSession, 0, ctx.last_zxid(), client.handshake_at);
        let (session, address) = (client.session, client.address());
        if !valid {
            ctx.log(Level::Info, "invalid", || {
                format!("Invalid session {session} for client {address}, probably expired")
            });
        } else {
            ctx.sessions.set_address(session, address);
            if !client.is_probe {
                client.log_session(ctx);
            }
            ctx.metrics.debug(|| match client.resumes {
                false => format!("{client}: its session begins, with a timeout of {} ms", client.timeout_ms),
                true => format!("{client}: its session is resumed on this server"),
            });
        }
        self.mark_dirty(conn);
        if valid {
            AfterFrame::KeepOpen
        } else {
            AfterFrame::Close("its session has expired, or its password is wrong")
        }
    }
}

impl Client {
    /// Logs the address of the session. Txn logs name only the session of a change.
    fn log_session(&self, ctx: &mut Ctx<'_>) {
        let (kind, timeout_ms) = (SESSION_BEGINS[usize::from(self.resumes)], self.timeout_ms);
        let (session, address) = (self.session, self.address());
        ctx.log(Level::Info, kind, || {
            format!("{kind} session {session} with negotiated timeout {timeout_ms} for client {address}")
        });
    }

    /// Any client can claim to be a probe, so its session is logged after all if this write can change a znode.
    pub(super) fn log_probe_before_change(&mut self, ctx: &mut Ctx<'_>, op: OpCode, body: &[u8]) {
        let only_checks = || MultiOps::new(body).all(|op| matches!(op, Ok(MultiOp::Check(_))));
        if self.is_probe && op != OpCode::CloseSession && !(op == OpCode::Multi && only_checks()) {
            self.is_probe = false;
            self.log_session(ctx);
        }
    }

    fn make_local(&mut self, ctx: &mut Ctx<'_>) {
        self.scope = SessionScope::Local;
        ctx.sessions.open_local(ctx.now, self.session, self.timeout_ms);
    }

    fn propose_session(&self, ctx: &mut Ctx<'_>, writes: &mut WritePath) {
        let body = Bytes::copy_from_slice(&self.timeout_ms.to_be_bytes());
        writes.submit(ctx, (self.session, 0, OpCode::CreateSession), body, self.identities.encoded().clone());
    }

    /// Makes the session global if it is local and the write needs that. Without `localSessionsUpgradingEnabled` the leader
    /// refuses the write.
    pub(super) fn upgrade_session_for(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &mut WritePath,
        op: OpCode,
        body: &[u8],
    ) {
        if ctx.settings.upgrade_local_sessions
            && self.scope == SessionScope::Local
            && creates_ephemeral(op, body)
        {
            self.scope = SessionScope::Upgrading;
            ctx.sessions.remove_local(ctx.now, self.session);
            self.propose_session(ctx, writes);
        }
    }

    /// The leader has not proposed the createSession that would make the session global: it is local again.
    pub(super) fn cancel_upgrade(&mut self, ctx: &mut Ctx<'_>) {
        if self.scope == SessionScope::Upgrading {
            self.make_local(ctx);
        }
    }
}

fn creates_ephemeral(op: OpCode, body: &[u8]) -> bool {
    let is_ephemeral = |create: &CreateRequest<'_>| matches!(create.flags, 1 | 3);
    match op {
        OpCode::Create | OpCode::Create2 => CreateRequest::decode(op, body).is_ok_and(|c| is_ephemeral(&c)),
        OpCode::Multi => keeper::plain_operations(body)
            .any(|op| matches!(op, MultiOp::Create(_, create) if is_ephemeral(&create))),
        _ => false,
    }
}

/// The error that a client gets for its write. An Apache leader refuses an ephemeral of a local session with SESSIONEXPIRED;
/// the client is told what is wrong, as by Apache's followers.
pub(super) fn error_for_client(err: ErrorCode, scope: SessionScope, op: OpCode, body: &[u8]) -> ErrorCode {
    let is_local = err == ErrorCode::SESSIONEXPIRED && scope == SessionScope::Local;
    if is_local && creates_ephemeral(op, body) { ErrorCode::EPHEMERALONLOCALSESSION } else { err }
}
