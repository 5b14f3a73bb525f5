//! The keys under which zkctl servers tell each other numbers in a PING.
//!
//! The body of a PING is a list of (session id, int) pairs. A key takes the place of the session id. No session has such an id, so a
//! server that does not know a key ignores its pair. `docs/reference/formats.md` describes each number.

use crate::ids::SessionId;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PingKey {
    /// From a learner: its free disk space.
    DiskSpace,
    /// In both directions: one number of the table of the members' client ports.
    MemberPorts,
    /// In both directions: one number of the table of the voters' tree limits.
    VoterLimits,
    /// From a learner: the milliseconds since it last renewed a lease under an earlier leader.
    EarlierRenewal,
    /// From a follower: the limit of its tree, in kilobytes.
    TreeLimit,
    /// From a learner: the milliseconds for which it, and its observers, serve without contact with the leader.
    ServiceTime,
    /// From a leader: the features that all members have. It has the same id as `ServiceTime`, which only learners send.
    Announcement,
    /// From a leader: the fingerprint of the txn that has the PING's zxid.
    Fingerprint,
    /// From a leader: how many PINGs it has received from the learner.
    Receipt,
    /// On a fresh connection: the question which epoch is led there, and its answer.
    Inquiry,
    /// From a leader: the PING's zxid is the last one that its history and the learner's can have in common.
    LastShared,
    /// From a leader, before it sends its history: it is established, so whatever it commits during the synchronization is final.
    Established,
    /// From a leader: one number of the list of voters that do not know ClickHouse Keeper's writes.
    OlderVoters,
}

impl PingKey {
    /// The session id that stands for this key on the wire.
    pub const fn id(self) -> SessionId {
        let offset: u8 = match self {
            PingKey::DiskSpace => 0,
            PingKey::MemberPorts => 12,
            PingKey::VoterLimits => 13,
            PingKey::EarlierRenewal => 14,
            PingKey::TreeLimit => 15,
            PingKey::ServiceTime | PingKey::Announcement => 16,
            PingKey::Fingerprint => 17,
            PingKey::Receipt => 18,
            PingKey::Inquiry => 19,
            PingKey::LastShared => 24,
            PingKey::Established => 32,
            PingKey::OlderVoters => 33,
        };
        SessionId(i64::MIN + offset as i64)
    }

    /// Whether an id is reserved for keys, including those of later releases.
    pub const fn is_reserved(id: SessionId) -> bool {
        id.0 <= i64::MIN + u8::MAX as i64
    }
}

#[test]
fn keys_have_the_ids_that_earlier_releases_send() {
    let released = [
        (PingKey::DiskSpace, 0x8000_0000_0000_0000_u64),
        (PingKey::MemberPorts, 0x8000_0000_0000_000c),
        (PingKey::VoterLimits, 0x8000_0000_0000_000d),
        (PingKey::EarlierRenewal, 0x8000_0000_0000_000e),
        (PingKey::TreeLimit, 0x8000_0000_0000_000f),
        (PingKey::ServiceTime, 0x8000_0000_0000_0010),
        (PingKey::Announcement, 0x8000_0000_0000_0010),
        (PingKey::Fingerprint, 0x8000_0000_0000_0011),
        (PingKey::Receipt, 0x8000_0000_0000_0012),
        (PingKey::Inquiry, 0x8000_0000_0000_0013),
        (PingKey::LastShared, 0x8000_0000_0000_0018),
    ];
    for (key, id) in released {
        assert_eq!(key.id().0 as u64, id, "{key:?}");
        assert!(PingKey::is_reserved(key.id()));
    }
}
