//! Finds learners that have other txns than the leader under the same zxids. Zab excludes that, but a server that has run alone
//! may have used the epoch of the others.
//!
//! Before DIFF, TRUNC or SNAP the leader sends a PING with the fingerprint of the last txn that both seem to have. A learner whose
//! own txn differs asks for a SNAP, and copies its database before that replaces it.
//!
//! A SNAP does not show which of the learner's txns the leader lacks. A leader that knows it sends another PING first, and the
//! learner keeps a copy of those txns as it does before a TRUNC.

use super::message::Message;
use super::shared::Shared;
use crate::failover::{notice, read_notice};
use zkctl_proto::wire::ping_key::PingKey;
use zkctl_proto::zxid::Zxid;

/// In place of a fingerprint: the leader does not have that txn in memory, and has been the only voter at that zxid or later.
const OF_SOLE_VOTER: i32 = 0;

/// The fingerprint of the leader's txn with this zxid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CommonTxn(Zxid, i32);

impl CommonTxn {
    /// The fingerprint is above 0, and is of the txn's session, cxid and time.
    pub(crate) fn of(zxid: Zxid, txn: &[u8]) -> CommonTxn {
        CommonTxn(zxid, (crc32fast::hash(&txn[..txn.len().min(28)]) >> 1).max(1) as i32)
    }

    fn in_memory(shared: &Shared, zxid: Zxid) -> Option<CommonTxn> {
        Some(CommonTxn::of(zxid, &shared.history.remembered(zxid)?.bytes))
    }

    pub(super) fn of_leader(shared: &Shared, zxid: Zxid) -> Option<CommonTxn> {
        let was_alone = shared.ran_alone.as_ref().is_some_and(|all| all.contains(&zxid));
        CommonTxn::in_memory(shared, zxid).or(was_alone.then_some(CommonTxn(zxid, OF_SOLE_VOTER)))
    }

    /// For a learner whose last txn this leader may lack. If the leader has begun a later epoch alone, that txn may be committed.
    pub(super) fn before_sole_voter(shared: &Shared, last: Zxid) -> Option<CommonTxn> {
        let is_later = shared.ran_alone.as_ref().is_some_and(|all| all.start().epoch() > last.epoch());
        let is_known = last == Zxid::ZERO || shared.history.remembered(last).is_some();
        (is_later && !is_known).then_some(CommonTxn(last, OF_SOLE_VOTER))
    }

    pub(super) fn message(self) -> Message {
        Message::Ping { zxid: self.0.wire(), touched: Some(notice(PingKey::Fingerprint, self.1)) }
    }

    pub(super) fn of_ping(zxid: i64, body: &[u8]) -> Option<CommonTxn> {
        Some(CommonTxn(Zxid(zxid as u64), read_notice(PingKey::Fingerprint, body)?))
    }

    /// On a learner. False if it does not have that txn in memory.
    pub(super) fn differs(self, shared: &Shared) -> bool {
        self.1 == OF_SOLE_VOTER || CommonTxn::in_memory(shared, self.0).is_some_and(|own| own != self)
    }
}

/// The leader's last txn before the learner's `last`, if the txns in memory prove that the leader lacks that one.
pub(super) fn last_shared_in_memory(shared: &Shared, last: Zxid) -> Option<Zxid> {
    shared.history.at_or_before(last).filter(|before| *before < last && last.counter() > 0)
}

pub(super) fn last_shared_message(zxid: Zxid) -> Message {
    Message::Ping { zxid: zxid.wire(), touched: Some(notice(PingKey::LastShared, 0)) }
}

pub(super) fn last_shared_of_ping(zxid: i64, body: &[u8]) -> Option<Zxid> {
    read_notice(PingKey::LastShared, body).and(Zxid::from_wire(zxid))
}
