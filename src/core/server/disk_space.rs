//! What clients, learners and operators notice of a nearly full disk: refused writes, and reports of the free space.
//!
//! A refused write is not proposed. Its client gets OPERATIONTIMEOUT in the order of its requests, and stays connected.
//! zkctl servers use the (session, number) pairs in PINGs, which normally list touched sessions, for two more things: a
//! learner reports its disk space under a session id that cannot exist, and a leader lists the writes that it has
//! refused.

use super::Server;
use super::client::{ClientStage, RequestState};
use super::event::{Action, Level};
use crate::pipeline::After;
use crate::storage::{DiskSpaceMarks, Space, Spaces};
use crate::zab::{DiskSpace, Input};
use zkctl_proto::ids::{ConnId, LinkId, SessionId};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::time::Now;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{ReplyHeader, put_header_only};

/// Stands for the sender's disk space in place of a session id. No session has this id; a leader that does not know its
/// meaning ignores it.
pub(super) const DISK_SPACE_KEY: SessionId = SessionId(i64::MIN);
/// The number of a createSession. A client may have a write with this number, too.
const CREATE_SESSION_CXID: i32 = 0;
/// Estimated bytes of a znode in a snapshot, beside path and data.
const ZNODE_BYTES: u64 = 96;

impl Server {
    /// Turns on the monitoring of free disk space, with these limits.
    #[must_use]
    pub fn with_disk_space_marks(mut self, marks: DiskSpaceMarks) -> Server {
        self.storage.watch_disk_space(marks);
        self
    }

    /// Estimated size in bytes of a snapshot of the tree.
    pub(super) fn snapshot_bytes(&self) -> u64 {
        self.tree.data_size() + ZNODE_BYTES * self.tree.node_count() as u64
    }

    /// Handles a measurement of the free disk space.
    pub(super) fn on_disk_space_measured(&mut self, now: Now, spaces: Spaces, out: &mut Vec<Action>) {
        self.spaces = Some(spaces);
        let snapshot = self.snapshot_bytes();
        let before = self.zab.disk_space();
        let room = self.storage.judge_disk_space(&spaces, snapshot);
        if !self.storage.is_writing_snapshot() {
            // Storage may have given up the snapshot, because its disk is full.
            self.abandon_snapshot();
        }
        if room == before {
            return;
        }
        let mb = |space: Space| format!("{} of {} MB", space.free >> 20, space.total >> 20);
        let log = if spaces.shared { String::new() } else { format!(", dataLogDir {}", mb(spaces.log)) };
        let text = format!("disk space is {}: free in dataDir {}{log}", room.text(), mb(spaces.data));
        out.push(Action::Log(if room < before { Level::Warn } else { Level::Info }, text));
        self.zab_input(now, Input::DiskSpace(room));
    }

    /// Appends this server's disk space to the touched sessions that are sent to the leader.
    pub(super) fn put_disk_space(&self, body: &mut Vec<u8>) {
        jute::put_i64(body, DISK_SPACE_KEY.0);
        jute::put_i32(body, self.zab.disk_space().wire());
    }

    /// The disk space that a learner has reported among its touched sessions; `None` if it has not.
    pub(super) fn disk_space_in(touched: &[u8]) -> Option<DiskSpace> {
        let mut reader = Reader::new(touched);
        while let (Ok(session), Ok(value)) = (reader.i64(), reader.i32()) {
            if session == DISK_SPACE_KEY.0 {
                return DiskSpace::from_wire(value);
            }
        }
        None
    }

    /// Whether writes must be refused because disks are full.
    pub(super) fn refuses_writes(&self) -> bool {
        self.zab.refuses_writes() || self.storage.may_have_reached_reserve()
    }

    /// Refuses a write of a client of this server: `write_due_replies` sends the error when the requests before it are
    /// answered. The connection stays open, except after a closeSession: the session then expires once writes are
    /// accepted again.
    pub(super) fn refuse_write(&mut self, conn: ConnId, xid: i32, err: ErrorCode) {
        let zxid = self.tree.last_zxid().wire();
        let Some(client) = self.clients.get_mut(&conn) else { return };
        let Some(at) = client.submitted_position(xid) else { return };
        let mut bytes = Vec::new();
        put_header_only(&mut bytes, ReplyHeader { xid, zxid, err });
        let ends = client.pending[at].op == OpCode::CloseSession;
        let after = if ends { After::Close } else { After::Keep };
        client.pending[at].state = RequestState::Answered(bytes, after);
        self.stats.refused += 1;
    }

    /// Informs a learner that a write of its client was refused. An Apache learner cannot be informed, and would answer
    /// no later write of its clients (`CommitProcessor`): it is disconnected when writes are accepted again, and joins
    /// anew.
    pub(super) fn refuse_learner_write(&mut self, now: Now, link: LinkId, session: SessionId, cxid: i32) {
        let mut body = Vec::with_capacity(12);
        jute::put_i64(&mut body, session.0);
        jute::put_i32(&mut body, cxid);
        if !self.zab.ping_with(now.mono, link, body.into(), &mut self.zab_out) {
            self.stuck_learners.insert(link);
        }
        self.stats.refused += 1;
    }

    /// At the end of a turn: disconnects learners that wait for a refused write, and reports to Zab if the disk's
    /// reserve is being used up.
    pub(super) fn act_on_disk_space(&mut self, now: Now) {
        if !self.stuck_learners.is_empty() && !self.refuses_writes() {
            for link in std::mem::take(&mut self.stuck_learners) {
                let why = "it waits for a write that was refused, and cannot be told";
                self.zab.disconnect_learner(now.mono, link, why, &mut self.zab_out);
            }
        }
        if self.storage.may_have_used_half_of_reserve() {
            self.zab.on_reserve_shrinking(now.mono, &mut self.zab_out);
        }
    }

    /// Handles the list of writes that the leader has refused: each as session id and number.
    pub(super) fn on_writes_refused(&mut self, now: Now, refused: &[u8], out: &mut Vec<Action>) {
        let mut reader = Reader::new(refused);
        while let (Ok(session), Ok(cxid)) = (reader.i64(), reader.i32()) {
            let Some(conn) = self.by_session.get(&SessionId(session)).copied() else {
                self.relay_refusal(now, refused);
                continue;
            };
            match self.clients.get(&conn).map(|c| c.stage) {
                Some(ClientStage::OpeningSession) => self.close_client(conn, out),
                _ => {
                    if cxid == CREATE_SESSION_CXID {
                        self.take_back_upgrade(now, conn);
                    }
                    let Some(client) = self.clients.get(&conn) else { continue };
                    self.refuse_write(conn, client.xid_of(cxid), ErrorCode::OPERATIONTIMEOUT);
                    self.write_due_replies(now, conn, out);
                }
            }
        }
    }
}
