//! Writes, syncs and session checks: on a learner, forwarding them to the leader; on the leader, handling them.

use super::client::RequestState;
use super::clients::AfterFrame;
use super::event::{Action, Level};
use super::measured::Counter;
use super::relay::Asker;
use super::{LeaderState, PendingReply, Server, Service};
use crate::pipeline::{After, WriteRequest};
use crate::zab::{Input, Message, Proposal};
use bytes::Bytes;
use zkctl_proto::ids::{ConnId, LinkId, SessionId, Sid};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Now;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::quorum::{self, AuthInfo};
use zkctl_proto::zxid::Zxid;

/// Expired sessions that are closed in one tick, so that many at once do not block the server (ZOOKEEPER-1049).
const EXPIRIES_PER_TURN: usize = 200;

impl Server {
    /// Proposes a client's write, or forwards it to the leader.
    pub(super) fn submit(&mut self, now: Now, conn: ConnId, xid: i32, op: OpCode, body: &[u8]) -> AfterFrame {
        if self.leader_state.is_some() && self.refuses_writes() {
            self.refuse_write(conn, xid, ErrorCode::OPERATIONTIMEOUT);
            return AfterFrame::KeepOpen;
        }
        self.upgrade_session_for(now, conn, op, body);
        let Some(client) = self.clients.get_mut(&conn) else { return AfterFrame::KeepOpen };
        let (session, cxid) = (client.session, client.cxid_of(xid));
        if self.leader_state.is_some() {
            if op == OpCode::Multi || self.audit.is_on() {
                client.keep_body(xid, Bytes::copy_from_slice(body));
            }
            // Moved out for the call: cloning them for every write would cause most of its allocations.
            let identities = std::mem::take(&mut client.identities);
            let owner = self.settings.me;
            let request = WriteRequest { session, cxid, op, body, identities: &identities, owner };
            let after = self.propose(now, &request);
            if let Some(client) = self.clients.get_mut(&conn) {
                client.identities = identities;
            }
            return after;
        }
        let Some(link) = self.learner_state.link else {
            return AfterFrame::Close("this server has no leader");
        };
        let body = Bytes::copy_from_slice(body);
        client.keep_body(xid, body.clone());
        let auth = client.identities_wire.clone();
        self.links
            .send(link, &Message::Request { session, cxid, opcode: op.wire(), body, auth, observer: None });
        AfterFrame::KeepOpen
    }

    /// Turns a write request into a txn and proposes it.
    fn propose(&mut self, now: Now, request: &WriteRequest<'_>) -> AfterFrame {
        let Some(zxid) = self.zab.next_zxid(now.mono) else {
            self.zab.end_epoch(now.mono, &mut self.zab_out);
            return AfterFrame::Close("the zxids of this epoch are used up, and a new epoch begins");
        };
        let members = (request.op == OpCode::Reconfig).then(|| self.requested_members(request, zxid));
        let Some(LeaderState { prepare, tracker, .. }) = &mut self.leader_state else {
            return AfterFrame::Close("this server does not lead");
        };
        let bytes = match members {
            None => prepare.prepare(&self.tree, tracker, request, zxid, now),
            Some(members) => {
                let members = members.as_deref().map_err(|error| *error);
                prepare.prepare_reconfig(&self.tree, tracker, request, zxid, now, members)
            }
        };
        self.broadcast(now, zxid, bytes);
        AfterFrame::KeepOpen
    }

    /// Proposes a prepared txn, which must carry the zxid that Zab gave for it.
    pub(super) fn broadcast(&mut self, now: Now, zxid: Zxid, bytes: Vec<u8>) {
        self.stats.on_proposal(bytes.len());
        self.zab.propose(now.mono, Proposal { zxid, bytes: bytes.into() }, &mut self.zab_out);
    }

    pub(super) fn propose_session(&mut self, now: Now, conn: ConnId, session: SessionId, timeout_ms: i32) {
        let mut body = Vec::with_capacity(4);
        jute::put_i32(&mut body, timeout_ms);
        let Some(client) = self.clients.get(&conn) else { return };
        let auth = client.identities_wire.clone();
        self.submit_for_session(now, (session, 0, OpCode::CreateSession), body.into(), auth);
    }

    /// Has a session created or closed: proposes that, or forwards it to the leader.
    pub(super) fn submit_for_session(
        &mut self,
        now: Now,
        (session, cxid, op): (SessionId, i32, OpCode),
        body: Bytes,
        auth: Bytes,
    ) {
        if self.leader_state.is_some() {
            let owner = self.settings.me;
            self.propose(now, &WriteRequest { session, cxid, op, body: &body, identities: &[], owner });
        } else if let Some(link) = self.learner_state.link {
            let opcode = op.wire();
            self.links.send(link, &Message::Request { session, cxid, opcode, body, auth, observer: None });
        }
    }

    /// Checks whether a client may resume its session on this server: on a leader at once, else by asking the leader.
    pub(super) fn revalidate(
        &mut self,
        now: Now,
        conn: ConnId,
        session: SessionId,
        timeout_ms: i32,
    ) -> AfterFrame {
        if self.leader_state.is_some() {
            if self.claim_session(now, session, timeout_ms, self.settings.me) {
                return self.finish_handshake(now, conn, true);
            }
            if self.service == Service::Standalone {
                return self.refuse_when_standalone(now, conn, session);
            }
            return match self
                .reply_after_leadership_check(now, PendingReply::Handshake { conn, session, timeout_ms })
            {
                true => AfterFrame::KeepOpen,
                false => AfterFrame::Close("this server no longer leads"),
            };
        }
        let Some(link) = self.learner_state.link else {
            return AfterFrame::Close("this server has no leader");
        };
        let mut body = Vec::with_capacity(12);
        jute::put_i64(&mut body, session.0);
        jute::put_i32(&mut body, timeout_ms);
        self.learner_state.revalidations.push_back((session, Asker::Client(conn)));
        self.links.send(link, &Message::Revalidate { body: body.into(), observer: None });
        AfterFrame::KeepOpen
    }

    /// Renews a session and makes `owner` the server that it belongs to. False if the session is unknown or closing.
    ///
    /// A client may be refused only after a leadership check. A leader that was cut off does not know the sessions that
    /// its successor has created, nor whether a closeSession that it has proposed will be committed. (The original
    /// answers at once, from the leader's memory.)
    fn claim_session(&mut self, now: Now, session: SessionId, timeout_ms: i32, owner: Sid) -> bool {
        let Some(leader_state) = &mut self.leader_state else { return false };
        let alive = leader_state.tracker.touch(session, timeout_ms, now.mono);
        if mutants::on(Mutant::ExpiredSessionTakenUp) {
            return true;
        }
        alive && leader_state.tracker.set_owner(session, owner).is_ok()
    }

    /// Answers a client whose session is unknown or closing on a standalone server, which needs no leadership check. If
    /// the session is closing, the answer comes when its closeSession is applied (`deliver`).
    fn refuse_when_standalone(&mut self, now: Now, conn: ConnId, session: SessionId) -> AfterFrame {
        match self.leader_state.as_ref().is_some_and(|r| r.tracker.is_tracked(session)) {
            true => AfterFrame::KeepOpen,
            false => self.finish_handshake(now, conn, false),
        }
    }

    /// Keeps a reply until a quorum has confirmed that this server still leads, and everything proposed so far is
    /// applied. False if this server does not lead.
    fn reply_after_leadership_check(&mut self, now: Now, reply: PendingReply) -> bool {
        let Some(leader_state) = &mut self.leader_state else { return false };
        let Some(id) = self.zab.check_leadership(now.mono, &mut self.zab_out) else { return false };
        leader_state.pending_replies.insert(id, reply);
        true
    }

    pub(super) fn submit_sync(&mut self, now: Now, conn: ConnId, xid: i32, body: &[u8]) -> AfterFrame {
        if self.leader_state.is_some() {
            return match self.reply_after_leadership_check(now, PendingReply::Sync(conn, xid)) {
                true => AfterFrame::KeepOpen,
                false => AfterFrame::Close("this server no longer leads"),
            };
        }
        if self.service == Service::Changing {
            return AfterFrame::KeepOpen;
        }
        let (Some(link), Some(client)) = (self.learner_state.link, self.clients.get(&conn)) else {
            return AfterFrame::Close("this server has no leader");
        };
        let message = Message::Request {
            session: client.session,
            cxid: xid,
            opcode: OpCode::Sync.wire(),
            body: Bytes::copy_from_slice(body),
            auth: client.identities_wire.clone(),
            observer: None,
        };
        self.learner_state.syncs.push_back((Asker::Client(conn), xid));
        self.links.send(link, &message);
        AfterFrame::KeepOpen
    }

    pub(super) fn on_leadership_confirmed(&mut self, now: Now, id: u64, out: &mut Vec<Action>) {
        match self.leader_state.as_mut().and_then(|r| r.pending_replies.remove(&id)) {
            Some(PendingReply::Sync(conn, xid)) => self.answer_sync(now, conn, xid, out),
            Some(PendingReply::Handshake { conn, session, timeout_ms }) => {
                let valid = self.claim_session(now, session, timeout_ms, self.settings.me);
                self.on_revalidated(now, conn, valid, out);
            }
            Some(PendingReply::Revalidation { link, sid, session, timeout_ms }) => {
                let valid = self.claim_session(now, session, timeout_ms, sid);
                self.answer_revalidation(link, session, valid);
            }
            None => {}
        }
    }

    /// The number of syncs that wait for a leadership check.
    pub(super) fn pending_syncs(&self) -> u64 {
        let is_sync = |reply: &&PendingReply| matches!(reply, PendingReply::Sync(..));
        let own =
            self.leader_state.as_ref().map_or(0, |r| r.pending_replies.values().filter(is_sync).count());
        (own + self.zab.pending_learner_syncs()) as u64
    }

    /// Answers a client that wants to resume its session, and handles the requests that it has sent meanwhile.
    fn on_revalidated(&mut self, now: Now, conn: ConnId, valid: bool, out: &mut Vec<Action>) {
        if let AfterFrame::Close(_) = self.finish_handshake(now, conn, valid) {
            self.close_client(conn, out);
        }
        self.handle_buffered(now, conn, out);
    }

    fn answer_revalidation(&mut self, link: LinkId, session: SessionId, valid: bool) {
        let mut answer = Vec::with_capacity(9);
        jute::put_i64(&mut answer, session.0);
        jute::put_bool(&mut answer, valid);
        self.links.send(link, &Message::Revalidate { body: answer.into(), observer: None });
    }

    fn answer_sync(&mut self, now: Now, conn: ConnId, xid: i32, out: &mut Vec<Action>) {
        let Some(client) = self.clients.get_mut(&conn) else { return };
        let Some(at) = client
            .pending
            .iter()
            .position(|p| p.xid == xid && p.op == OpCode::Sync && matches!(p.state, RequestState::Submitted))
        else {
            return;
        };
        self.slow_operations.on_synced(client, client.pending[at].since, now.micros);
        // The sync is answered like a read, when the requests before it are answered.
        let body = std::mem::take(&mut client.pending[at].body);
        client.pending[at].state = RequestState::WaitingRead(body.to_vec());
        self.write_due_replies(now, conn, out);
    }

    /// Handles messages that leader and learners exchange on behalf of clients. `learner` sent the message; `None`
    /// stands for the leader.
    pub(super) fn on_forwarded(
        &mut self,
        now: Now,
        link: LinkId,
        learner: Option<Sid>,
        message: Message,
        out: &mut Vec<Action>,
    ) {
        if let (Some(sid), Some(leader)) = (learner, self.learner_state.link) {
            return self.relay(now, link, sid, message, leader);
        }
        match (learner, message) {
            (Some(sid), message @ Message::Request { opcode, .. })
                if self.zab.is_handing_over() && opcode != OpCode::Sync.wire() =>
            {
                self.held_forwards.push((link, sid, message));
            }
            (Some(sid), Message::Request { session, cxid, opcode, body, auth, observer }) => {
                let owner = observer.unwrap_or(sid);
                self.on_learner_request(now, link, owner, (session, cxid, opcode), &body, &auth, out);
            }
            (Some(sid), Message::Revalidate { body, observer }) => {
                self.stats.count(Counter::RevalidationAsked, 1);
                let sid = observer.unwrap_or(sid);
                let mut reader = Reader::new(&body);
                let (Ok(session), Ok(timeout_ms)) = (reader.i64(), reader.i32()) else { return };
                let session = SessionId(session);
                if self.claim_session(now, session, timeout_ms, sid) {
                    self.answer_revalidation(link, session, true);
                } else {
                    self.reply_after_leadership_check(
                        now,
                        PendingReply::Revalidation { link, sid, session, timeout_ms },
                    );
                }
            }
            (Some(_), Message::Ping { touched, .. }) => {
                self.on_touches(now, link, &touched.unwrap_or_default());
            }
            (None, Message::Ping { touched, .. }) => {
                self.on_writes_refused(now, &touched.unwrap_or_default(), out)
            }
            (None, Message::Revalidate { body, .. }) => {
                let mut reader = Reader::new(&body);
                let (Ok(session), Ok(valid)) = (reader.i64(), reader.bool()) else { return };
                let asked = &mut self.learner_state.revalidations;
                let Some(at) = asked.iter().position(|(of, _)| *of == SessionId(session)) else { return };
                match asked.remove(at) {
                    Some((_, Asker::Client(conn))) => self.on_revalidated(now, conn, valid, out),
                    Some((session, Asker::Observer(link))) => self.answer_revalidation(link, session, valid),
                    None => {}
                }
            }
            (None, Message::Sync(after)) => match self.learner_state.syncs.pop_front() {
                Some((Asker::Client(conn), xid)) => self.answer_sync(now, conn, xid, out),
                Some((Asker::Observer(link), _)) => {
                    self.zab.answer_observer_sync(now.mono, link, after, &mut self.zab_out);
                }
                None => {}
            },
            _ => {}
        }
    }

    #[allow(clippy::too_many_arguments, reason = "the parts of one packet")]
    fn on_learner_request(
        &mut self,
        now: Now,
        link: LinkId,
        sid: Sid,
        (session, cxid, opcode): (SessionId, i32, i32),
        body: &[u8],
        auth: &[u8],
        out: &mut Vec<Action>,
    ) {
        let identities: Vec<AuthInfo> = quorum::decode_auth(auth).unwrap_or_default();
        match OpCode::from_wire(opcode) {
            Some(OpCode::Sync) => {
                self.zab.on_learner_sync(now.mono, link, &mut self.zab_out);
            }
            Some(op) if self.refuses_writes() && (op.is_write() || op == OpCode::CreateSession) => {
                self.refuse_learner_write(now, link, session, cxid);
            }
            Some(op) if op.is_write() || op == OpCode::CreateSession => {
                let request = WriteRequest { session, cxid, op, body, identities: &identities, owner: sid };
                self.propose(now, &request);
            }
            _ => {
                let text = format!(
                    "ignored a request that learner {sid} forwarded: operation {opcode} is not a write"
                );
                out.push(Action::Log(Level::Warn, text));
            }
        }
    }

    fn on_touches(&mut self, now: Now, link: LinkId, touched: &[u8]) {
        if let Some(room) = Server::disk_space_in(touched) {
            self.zab_input(now, Input::LearnerDiskSpace { link, room });
        }
        let Some(leader_state) = &mut self.leader_state else { return };
        let mut reader = Reader::new(touched);
        while let (Ok(session), Ok(timeout_ms)) = (reader.i64(), reader.i32()) {
            leader_state.tracker.touch(SessionId(session), timeout_ms, now.mono);
        }
    }

    /// While writes are refused, no session can be closed. After a pause, clients may only seem silent.
    pub(super) fn may_expire_sessions(&self) -> bool {
        self.service != Service::Down && self.may_propose() && self.zab.is_roll_complete()
    }

    /// Proposes a closeSession for each expired session.
    pub(super) fn expire_sessions(&mut self, now: Now) {
        if !self.may_expire_sessions() || now.mono < self.sessions_expire_from {
            return;
        }
        let Some(leader_state) = &mut self.leader_state else { return };
        for session in leader_state.tracker.expired(now.mono, EXPIRIES_PER_TURN) {
            self.stats.expired += 1;
            self.details.add(|| format!("session {session} expires: its client was silent for its timeout"));
            let request = WriteRequest {
                session,
                cxid: 0,
                op: OpCode::CloseSession,
                body: &[],
                identities: &[],
                owner: self.settings.me,
            };
            self.propose(now, &request);
        }
    }

    /// Keeps the reply to the request at position `at` until the requests before it are answered.
    pub(super) fn keep_reply(&mut self, conn: ConnId, at: usize, bytes: Vec<u8>, after: After) {
        if let Some(pending) = self.clients.get_mut(&conn).and_then(|c| c.pending.get_mut(at)) {
            pending.state = RequestState::Answered(bytes, after);
        }
    }
}
