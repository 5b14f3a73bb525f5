//! Read-only mode (`readonlymode.enabled`): while there is no quorum, clients that accept it can read.
//!
//! It begins when this server has looked for a leader for a while, as in the original, and ends as soon as it has found one: what
//! is read must not change under a client in another way than by txns. The connections are closed then.

use super::clients::AfterFrame;
use super::event::{Action, Level};
use super::{Server, Service};
use crate::session::{SessionTable, SessionTracker};
use crate::zab::DatabaseState;
use zkctl_proto::ids::ConnId;
use zkctl_proto::time::{Millis, Now};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{ReplyHeader, put_header_only};
use zkctl_proto::wire::vote::PeerState;

/// How long this server looks for a leader first, in milliseconds; at least one tick.
const PATIENCE_MS: u64 = 2000;

/// Whether reads are served without a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadOnly {
    Off,
    /// This server looks for a leader. If it has none by then, reads are served.
    From(Millis),
    On,
}

impl Server {
    pub(super) fn is_read_only(&self) -> bool {
        self.read_only == ReadOnly::On
    }

    /// Whether clients are served, if only with reads.
    pub(super) fn serves(&self) -> bool {
        self.service != Service::Down || self.is_read_only()
    }

    pub(super) fn read_only_deadline(&self) -> Option<Millis> {
        match self.read_only {
            ReadOnly::From(at) => Some(at),
            ReadOnly::Off | ReadOnly::On => None,
        }
    }

    /// Begins or ends read-only mode, depending on whether this server looks for a leader. Only for servers with this mode.
    pub(super) fn review_read_only(&mut self, now: Now, out: &mut Vec<Action>) {
        let looks = !self.stopping
            && self.service == Service::Down
            && self.zab.state() == PeerState::Looking
            && self.zab.trust() == DatabaseState::Trusted;
        match self.read_only {
            ReadOnly::Off if looks => {
                self.read_only = ReadOnly::From(now.mono + PATIENCE_MS.max(self.settings.tick_ms));
            }
            ReadOnly::From(at) if looks && at <= now.mono => {
                self.read_only = ReadOnly::On;
                self.local_sessions.renew_all(now.mono);
                let text = "there is no quorum: reads are served to clients that accept a read-only server";
                out.push(Action::Log(Level::Warn, text.into()));
            }
            ReadOnly::From(_) if !looks => self.read_only = ReadOnly::Off,
            ReadOnly::On if !looks => {
                self.read_only = ReadOnly::Off;
                self.close_clients(out);
                if !self.settings.local_sessions {
                    // No server accepts writes of these sessions.
                    let none = SessionTable::new();
                    self.local_sessions =
                        SessionTracker::new(self.settings.tick_ms, self.settings.seed, &none, now.mono);
                }
            }
            _ => {}
        }
    }

    pub(super) fn refuse_without_quorum(&mut self, conn: ConnId, xid: i32) -> AfterFrame {
        let refusal = ReplyHeader { xid, zxid: self.tree.last_zxid().wire(), err: ErrorCode::NOTREADONLY };
        if let Some(client) = self.clients.get_mut(&conn) {
            put_header_only(&mut client.out, refusal);
        }
        AfterFrame::KeepOpen
    }
}

/// Whether a server in read-only mode cannot do this.
pub(super) fn needs_quorum(op: OpCode) -> bool {
    op == OpCode::Sync || (op.is_write() && op != OpCode::CloseSession)
}
