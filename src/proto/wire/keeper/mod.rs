//! ClickHouse Keeper's extensions of the client protocol: the znodes that announce them, and their requests.
//!
//! `OpCode` and `MultiOp` are exhaustive enums of the library, so the new operations have types of their own. Deliberately absent: compression, 64-bit
//! xids, and the operations of flags that are not offered.

mod request;

pub use request::{Details, Filter, ListRequest, Operation, Operations, plain_operations};

use super::connect::ConnectRequest;

/// The parent of the znodes by which a client discovers the extensions.
pub const ROOT: &str = "/keeper";
pub const FEATURE_FLAGS: &str = "/keeper/feature_flags";
/// Holds a decimal number of bytes. The client refuses longer requests itself.
pub const MAX_REQUEST_SIZE: &str = "/keeper/max_request_size";

/// The data of `FEATURE_FLAGS`. Flag n has the mask `0x80 >> n % 8` in byte `n / 8`. These are `FILTERED_LIST` (0), `MULTI_READ` (1),
/// `CREATE_IF_NOT_EXISTS` (3), `CHECK_STAT` (6), `LIST_WITH_STAT_AND_DATA` (10) and `MAX_REQUEST_SIZE` (14).
pub const OFFERED_FLAGS: [u8; 2] = [0b1101_0010, 0b0010_0010];

/// The numbers of the operations.
pub mod op {
    pub const FILTERED_LIST: i32 = 500;
    pub const CREATE_IF_NOT_EXISTS: i32 = 502;
    pub const CHECK_STAT: i32 = 504;
    /// Keeper's `FilteredListWithStatsAndData`.
    pub const DETAILED_LIST: i32 = 506;
    /// Only in a learner's REQUEST: a multi that may hold Keeper's operations. In a multi with the usual number they are malformed, as
    /// for Apache ZooKeeper, so the clients of a server without the extensions cannot reach them through the leader.
    pub const FORWARDED_MULTI: i32 = 0x7a6b_000e;
}

/// Whether a path is `ROOT` or below it.
pub fn is_reserved(path: &str) -> bool {
    path.strip_prefix(ROOT).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The setting of ClickHouse that has made this handshake unreadable. Such a client inserts bytes after the version, which shift the
/// other fields: the password then seems to be empty.
pub fn unsupported_setting(request: &ConnectRequest<'_>) -> Option<&'static str> {
    match request.protocol_version {
        11 if request.password.is_empty() => Some("use_xid_64"),
        12 if request.password.is_empty() => Some("pass_opentelemetry_tracing_context"),
        _ => None,
    }
}
