//! Local sessions (`localSessionsEnabled`): known to this server only, created and closed without a txn.
//!
//! They write as others do, but own no ephemerals. The first create of one makes the session global, if
//! `localSessionsUpgradingEnabled` allows that: its createSession is proposed before the create. Unlike the original's, local
//! sessions outlive elections.

use super::client::SessionScope;
use super::clients::AfterFrame;
use super::event::Action;
use super::{Server, Service};
use zkctl_proto::ids::ConnId;
use zkctl_proto::time::{Millis, Now};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::request::{CreateRequest, MultiOp, MultiOps};

/// Expired sessions that are closed in one tick.
const EXPIRIES_PER_TURN: usize = 1000;

impl Server {
    /// Whether new sessions are local. While only reads are served there is no other kind.
    pub(super) fn opens_local_sessions(&self) -> bool {
        self.is_read_only() || (self.settings.local_sessions && self.service != Service::Standalone)
    }

    /// Opens or resumes a local session for a client that has sent its ConnectRequest.
    pub(super) fn open_local_session(&mut self, now: Now, conn: ConnId) -> AfterFrame {
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        client.scope = SessionScope::Local;
        self.local_sessions.track(client.session, client.timeout_ms, now.mono);
        self.finish_handshake(now, conn, true)
    }

    /// Makes a client's session global if it is local and the write needs that. Without `localSessionsUpgradingEnabled` the
    /// leader refuses the write.
    pub(super) fn upgrade_session_for(&mut self, now: Now, conn: ConnId, op: OpCode, body: &[u8]) {
        if !self.settings.upgrade_local_sessions {
            return;
        }
        let Some(client) = self.clients.get_mut(&conn) else { return };
        if client.scope == SessionScope::Local && creates_ephemeral(op, body) {
            client.scope = SessionScope::Upgrading;
            let (session, timeout_ms) = (client.session, client.timeout_ms);
            self.local_sessions.remove(session, now.mono);
            self.propose_session(now, conn, session, timeout_ms);
        }
    }

    /// The leader has not proposed the createSession that would make this client's session global: it is local again.
    pub(super) fn take_back_upgrade(&mut self, now: Now, conn: ConnId) {
        let client = self.clients.get_mut(&conn).filter(|c| c.scope == SessionScope::Upgrading);
        if let Some(client) = client {
            client.scope = SessionScope::Local;
            self.local_sessions.track(client.session, client.timeout_ms, now.mono);
        }
    }

    /// When the next local session expires, if clients are served.
    pub(super) fn local_session_deadline(&self) -> Option<Millis> {
        let deadline = self.local_sessions.next_deadline().filter(|_| self.serves());
        deadline.map(|at| at.max(self.sessions_expire_from))
    }

    pub(super) fn expire_local_sessions(&mut self, now: Now, out: &mut Vec<Action>) {
        if self.local_session_deadline().is_none_or(|due| due > now.mono) {
            return;
        }
        for session in self.local_sessions.expired(now.mono, EXPIRIES_PER_TURN) {
            self.stats.expired += 1;
            self.details
                .add(|| format!("local session {session} expires: its client was silent for its timeout"));
            self.local_sessions.remove(session, now.mono);
            if let Some(conn) = self.by_session.get(&session).copied() {
                self.close_client(conn, out);
            }
        }
    }
}

/// Whether a write creates an ephemeral znode.
fn creates_ephemeral(op: OpCode, body: &[u8]) -> bool {
    let is_ephemeral = |create: &CreateRequest<'_>| matches!(create.flags, 1 | 3);
    match op {
        OpCode::Create | OpCode::Create2 => CreateRequest::decode(op, body).is_ok_and(|c| is_ephemeral(&c)),
        OpCode::Multi => MultiOps::new(body)
            .any(|op| matches!(op, Ok(MultiOp::Create(_, create)) if is_ephemeral(&create))),
        _ => false,
    }
}

/// The error that a client gets for its write. An Apache leader refuses an ephemeral of a local session with SESSIONEXPIRED; the
/// client is told what is wrong, as by Apache's followers.
pub(super) fn error_for_client(err: ErrorCode, scope: SessionScope, op: OpCode, body: &[u8]) -> ErrorCode {
    let is_local = err == ErrorCode::SESSIONEXPIRED && scope == SessionScope::Local;
    if is_local && creates_ephemeral(op, body) { ErrorCode::EPHEMERALONLOCALSESSION } else { err }
}
