//! Exit codes of the operator commands.

pub const FAILED: u8 = 1;
/// Wrong usage, or no inventory.
pub const USAGE: u8 = 2;
/// The inventory or a rendered file is invalid.
pub const INVALID: u8 = 3;
/// Some hosts failed or were unreachable, but not all.
pub const PARTIAL: u8 = 4;
/// Refused because the ensemble would lose its quorum.
pub const QUORUM: u8 = 5;
/// Another operator holds the ensemble's lock.
pub const LOCKED: u8 = 6;
/// Changes are pending (`--dry-run --exit-code`).
pub const PENDING: u8 = 7;
/// A preflight check of a host failed.
pub const PREFLIGHT: u8 = 8;
/// Declined, or `--yes` is needed.
pub const DECLINED: u8 = 9;
/// `status`: too few servers could be asked.
pub(crate) const UNKNOWN: u8 = PARTIAL;
/// `status`: the ensemble serves, but is degraded.
pub const DEGRADED: u8 = 10;
/// `status`: no writes are acknowledged.
pub const NO_QUORUM: u8 = 11;
/// The znode does not exist, or the parent of a new one.
pub const NO_ZNODE: u8 = 12;
/// The znode exists already, or has another version.
pub const CONFLICT: u8 = 13;
/// Interrupted by the operator.
pub const INTERRUPTED: u8 = 130;
