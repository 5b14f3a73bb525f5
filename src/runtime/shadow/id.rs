//! Chooses the shadow's server id.
//!
//! An Apache leader keeps metrics for each id that it has seen until it restarts. So each run on a machine takes the same id,
//! unless another shadow there holds it.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::os::unix::net::UnixDatagram;
use zkctl_proto::ids::Sid;

/// More shadows than this on one machine get random ids.
const SLOTS: u64 = 256;

pub(super) struct ShadowId {
    pub(super) sid: Sid,
    _lock: Option<UnixDatagram>,
}

impl ShadowId {
    pub(super) fn take(random: u64) -> ShadowId {
        let free = (0..SLOTS).find_map(|slot| Some((slot, lock(slot).ok()?)));
        let number = free.as_ref().map_or(random, |(slot, _)| machine().wrapping_add(*slot));
        // Far above any member's id, and exact as a number in JSON.
        let sid = Sid(((1 << 52) | (number % (1 << 52))) as i64);
        ShadowId { sid, _lock: free.map(|(_, lock)| lock) }
    }
}

/// The network namespace counts too, because each one has its own locks.
fn machine() -> u64 {
    let mut hasher = DefaultHasher::new();
    rustix::system::uname().nodename().hash(&mut hasher);
    std::fs::read("/etc/machine-id").ok().hash(&mut hasher);
    std::fs::read_link("/proc/self/ns/net").ok().hash(&mut hasher);
    hasher.finish()
}

/// An abstract socket is shared by all users, and vanishes with its process.
#[cfg(target_os = "linux")]
fn lock(slot: u64) -> io::Result<UnixDatagram> {
    use std::os::linux::net::SocketAddrExt as _;
    UnixDatagram::bind_addr(&std::os::unix::net::SocketAddr::from_abstract_name(format!(
        "zkctl-shadow-{slot}"
    ))?)
}

#[cfg(not(target_os = "linux"))]
fn lock(_: u64) -> io::Result<UnixDatagram> {
    Err(io::ErrorKind::Unsupported.into())
}
