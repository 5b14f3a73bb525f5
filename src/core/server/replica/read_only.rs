//! Read-only mode (`readonlymode.enabled`): while there is no quorum, clients that accept it can read.
//!
//! It begins when this server has looked for a leader for a while, as in Apache ZooKeeper, and ends as soon as it has found
//! one: what is read must not change under a client in another way than by txns. The connections are closed then.

use super::Replica;
use crate::server::common::{Action, Level};
use crate::zab::{DatabaseState, Service};
use zkctl_proto::time::{Millis, Now};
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

impl ReadOnly {
    pub(super) fn deadline(self) -> Option<Millis> {
        if let ReadOnly::From(at) = self { Some(at) } else { None }
    }
}

impl Replica {
    pub(crate) fn is_read_only(&self) -> bool {
        self.read_only == ReadOnly::On
    }

    /// Whether clients are served, if only with reads.
    pub(crate) fn serves(&self) -> bool {
        self.service != Service::Down || self.is_read_only()
    }

    /// Begins or ends read-only mode, depending on whether this server looks for a leader. If `is_read_only` has changed,
    /// returns its new value.
    pub(crate) fn review_read_only(&mut self, now: Now, tick_ms: u64, out: &mut Vec<Action>) -> Option<bool> {
        let was_on = self.is_read_only();
        let looks = !self.stopping
            && self.service == Service::Down
            && self.zab.state() == PeerState::Looking
            && !self.zab.is_reloading()
            && self.zab.trust() == DatabaseState::Trusted;
        match self.read_only {
            ReadOnly::Off if looks => {
                self.read_only = ReadOnly::From(now.mono + PATIENCE_MS.max(tick_ms));
            }
            ReadOnly::From(at) if looks && at <= now.mono => {
                self.read_only = ReadOnly::On;
                let text = "there is no quorum: this server serves only reads, and only to clients that accept a read-only server";
                out.push(Action::Log(Level::Warn, text.into()));
            }
            _ if !looks => self.read_only = ReadOnly::Off,
            _ => {}
        }
        (self.is_read_only() != was_on).then_some(!was_on)
    }
}
