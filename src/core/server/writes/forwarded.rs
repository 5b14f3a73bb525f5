//! What an observer master does for the clients of its observers: passes requests on to the leader, and answers back.
//!
//! Writes need no answer: observers are told what is committed. The leader answers syncs in the order in which it gets them, and
//! session checks by session id.

use super::{Server, disk_space};
use crate::zab::Message;
use bytes::Bytes;
use zkctl_proto::ids::{ConnId, LinkId, SessionId, Sid};
use zkctl_proto::jute::Reader;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Now;
use zkctl_proto::wire::opcode::OpCode;

/// Who waits for an answer of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Asker {
    /// A client of this server.
    Client(ConnId),
    /// An observer, for one of its clients.
    Observer(LinkId),
}

impl Server {
    /// Passes on what an observer has sent.
    pub(super) fn relay(&mut self, now: Now, from: LinkId, sid: Sid, message: Message, leader: LinkId) {
        let message = match message {
            Message::Request { session, cxid, opcode, body, auth, .. } => {
                if opcode == OpCode::Sync.wire() {
                    self.learner_state.syncs.push_back((Asker::Observer(from), cxid));
                    self.zab.on_learner_sync(now.mono, from, &mut self.zab_out);
                }
                Message::Request { session, cxid, opcode, body, auth, observer: Some(sid) }
            }
            Message::Revalidate { body, .. } => {
                let Ok(session) = Reader::new(&body).i64() else { return };
                self.learner_state.revalidations.push_back((SessionId(session), Asker::Observer(from)));
                Message::Revalidate { body, observer: Some(sid) }
            }
            Message::Ping { touched, .. } => return self.relay_touches(&touched.unwrap_or_default()),
            _ => return,
        };
        self.links.send(leader, &message);
    }

    /// The sessions that an observer's clients have touched are reported to the leader with those of this server's clients.
    fn relay_touches(&mut self, touched: &[u8]) {
        let mut reader = Reader::new(touched);
        while let (Ok(session), Ok(timeout_ms)) = (reader.i64(), reader.i32()) {
            if session != disk_space::DISK_SPACE_KEY.0 && !mutants::on(Mutant::ObserversTouchesLost) {
                self.learner_state.touches.touch(SessionId(session), timeout_ms);
            }
        }
    }

    /// The leader has refused a write that is not of this server's clients. An Apache observer cannot be told, and has to join
    /// again.
    pub(super) fn relay_refusal(&mut self, now: Now, refused: &[u8]) {
        for link in self.zab.observers().unwrap_or_default() {
            let body = Bytes::copy_from_slice(refused);
            if !self.zab.ping_with(now.mono, link, body, &mut self.zab_out) {
                self.stuck_learners.insert(link);
            }
        }
    }
}
