//! Makes a server appear to its peers as an earlier release, by changing what crosses its links.
//!
//! Servers learn each other's features only from FOLLOWERINFO and OBSERVERINFO. If a flag is cleared in those that a server sends
//! and receives, neither side uses that feature with the other.

use zkctl_core::zab::Message;
use zkctl_proto::wire::keeper::op;
use zkctl_proto::wire::quorum::{self, LearnerInfo, QuorumPacket, kind};

/// The flags in the protocol version that a release lacks (docs/reference/formats.md).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MissingFeatures(i32);

impl MissingFeatures {
    /// A release that does not evaluate ClickHouse Keeper's writes.
    pub const KEEPER_WRITES: MissingFeatures = MissingFeatures(2048);
    /// A release that has no leases, holds no clients and applies a DIFF at once.
    pub const ALL: MissingFeatures = MissingFeatures(0xffff);

    /// Clears the flags if the bytes are the first packet of a learner.
    pub fn hide_in(self, bytes: &mut Vec<u8>) {
        let Ok((packet, len)) = quorum::decode(bytes, 1 << 10) else { return };
        let is_info = len == bytes.len() && [kind::FOLLOWER_INFO, kind::OBSERVER_INFO].contains(&packet.kind);
        let Some(Ok(info)) = packet.data.filter(|_| is_info).map(LearnerInfo::decode) else { return };
        let body = LearnerInfo { protocol: info.protocol & !self.0, ..info }.encode();
        let mut changed = Vec::new();
        quorum::encode(&mut changed, &QuorumPacket { data: Some(&body), ..packet });
        *bytes = changed;
    }
}

/// Whether a learner forwards a write in these bytes that an earlier release would ignore.
pub fn has_keeper_write(mut bytes: &[u8]) -> bool {
    while let Ok((message, len)) = Message::decode(bytes, 4 << 20) {
        if let Message::Request {
            opcode: op::FORWARDED_MULTI | op::CREATE_IF_NOT_EXISTS | op::CHECK_STAT,
            ..
        } = message
        {
            return true;
        }
        bytes = &bytes[len..];
    }
    false
}
