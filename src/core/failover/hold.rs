//! How long clients wait for the next leader, and which of them may stay connected when it serves.

use super::limits::reliance_ms;
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HoldLimit {
    pub(crate) since: Millis,
    /// When the hold ends for all clients.
    pub(crate) until: Millis,
    /// The leader was replaced for its silence. Apache's servers would still serve, so no client is closed that still waits.
    pub(super) after_silence: bool,
}

impl HoldLimit {
    /// When the hold ends for a client with this session timeout. If Apache's servers would have closed it at once, it is closed
    /// before it can give up: it may have been idle for a third of its timeout.
    pub(crate) fn end_for(&self, timeout_ms: i32) -> Millis {
        let limit_ms = if self.after_silence { reliance_ms(timeout_ms) } else { reliance_ms(timeout_ms) / 2 };
        mutant!(self.until.min(self.since + limit_ms), HoldIgnoresTimeout => self.until)
    }
}

/// How the leader under which this server serves now relates to the last one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Continuity {
    /// Every move of a session since this server last served is a txn that it has applied.
    pub(crate) knows_moves: bool,
    pub(crate) is_later_epoch: bool,
    pub(crate) is_observer: bool,
}

/// What matters about a client that has stayed connected through a change of the leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldClient {
    /// A txn has recorded that its session was resumed on another server.
    pub(crate) has_moved: bool,
    /// Its connection began with a session that existed already.
    pub(crate) has_resumed: bool,
    /// One of its writes, or its handshake, was sent to the last leader and is not answered.
    pub(crate) is_undecided: bool,
    /// One of its writes is unanswered, although a later one has been decided.
    pub(crate) has_overtaken_write: bool,
}

impl Continuity {
    /// Why a client must be disconnected. `None` if it stays, and its unanswered writes are submitted again.
    pub(crate) fn reason_to_close(self, client: HeldClient) -> Option<&'static str> {
        // The client may have left this connection unnoticed. Its old writes would then follow its new ones.
        if !self.knows_moves {
            return Some("its session may have moved to another server");
        }
        if client.has_moved {
            return Some("its session has moved to another server");
        }
        // A leader takes the writes of a resumed session only through the observer master that passed on the resumption.
        if client.has_resumed && self.is_observer && !self.is_later_epoch {
            return Some(
                "the client resumed its session on this observer, whose route to the leader may have changed",
            );
        }
        // A write that a later epoch's history lacks can never be committed. The same leader may still propose or commit it.
        if client.is_undecided && mutant!(!self.is_later_epoch, ResubmittedToSameLeader => false) {
            return Some("the outcome of its write is unknown");
        }
        // A leader with full disks has refused the earlier write, and the refusal is lost. Now it would be applied out of order.
        if mutant!(client.has_overtaken_write, OvertakenWriteResubmitted => false) {
            return Some(
                "one of the client's writes is still unanswered, although a later write has already been decided",
            );
        }
        None
    }
}
