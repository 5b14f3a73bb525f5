//! The field `ephemeralOwner`: it marks a znode as persistent, ephemeral, container, or TTL znode.

use zkctl_proto::ids::SessionId;

pub(crate) const CONTAINER_OWNER: i64 = i64::MIN;
/// The top byte of a TTL znode's `ephemeralOwner`.
const EXTENDED_MASK: i64 = 0xff00_0000_0000_0000_u64 as i64;
/// The longest time to live, in milliseconds: 40 bits.
pub(crate) const TTL_MAX_MS: i64 = 0xff_ffff_ffff;

/// Values of `ephemeralOwner` that hold a time to live instead of a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExtendedTypes {
    #[default]
    Off,
    /// With `extendedTypesEnabled`: values whose top byte is 0xff.
    On,
    /// With `emulate353TTLNodes` as well: every negative value except `CONTAINER_OWNER`, as ZooKeeper 3.5.3 wrote them.
    OnAs353,
}

impl ExtendedTypes {
    /// Combines `extendedTypesEnabled` and `emulate353TTLNodes`, which has no effect without the first.
    pub fn new(enabled: bool, emulate_353: bool) -> ExtendedTypes {
        match (enabled, emulate_353) {
            (false, _) => ExtendedTypes::Off,
            (true, false) => ExtendedTypes::On,
            (true, true) => ExtendedTypes::OnAs353,
        }
    }

    fn has_ttl(self, owner: i64) -> bool {
        match self {
            ExtendedTypes::Off => false,
            ExtendedTypes::On => owner & EXTENDED_MASK == EXTENDED_MASK,
            ExtendedTypes::OnAs353 => owner < 0 && owner != CONTAINER_OWNER,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnerKind {
    Persistent,
    Ephemeral(SessionId),
    Container,
    /// Persistent with a time to live, in milliseconds.
    Ttl(i64),
}

impl OwnerKind {
    pub(crate) fn of(owner: i64, types: ExtendedTypes) -> OwnerKind {
        match owner {
            0 => OwnerKind::Persistent,
            _ if types.has_ttl(owner) => OwnerKind::Ttl(owner & TTL_MAX_MS),
            CONTAINER_OWNER => OwnerKind::Container,
            session => OwnerKind::Ephemeral(SessionId(session)),
        }
    }

    pub(crate) fn stored(self) -> i64 {
        match self {
            OwnerKind::Persistent => 0,
            OwnerKind::Ephemeral(session) => session.0,
            OwnerKind::Container => CONTAINER_OWNER,
            OwnerKind::Ttl(ms) => EXTENDED_MASK | (ms & TTL_MAX_MS),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owners_are_read_as_the_settings_say() {
        use ExtendedTypes::{Off, On, OnAs353};
        let session = |id: i64| OwnerKind::Ephemeral(SessionId(id));
        let ttl = OwnerKind::Ttl(100).stored();
        let as_353 = i64::MIN | 100;
        assert_eq!(ttl as u64, 0xff00_0000_0000_0064);
        for (owner, off, on, emulating) in [
            (0, OwnerKind::Persistent, OwnerKind::Persistent, OwnerKind::Persistent),
            (CONTAINER_OWNER, OwnerKind::Container, OwnerKind::Container, OwnerKind::Container),
            (0x0100_0000_0000_0001, session(1 << 56 | 1), session(1 << 56 | 1), session(1 << 56 | 1)),
            (ttl, session(ttl), OwnerKind::Ttl(100), OwnerKind::Ttl(100)),
            (as_353, session(as_353), session(as_353), OwnerKind::Ttl(100)),
        ] {
            let read = [Off, On, OnAs353].map(|types| OwnerKind::of(owner, types));
            assert_eq!(read, [off, on, emulating], "{owner:#x}");
        }
    }
}
