//! The requests of one connection that were answered with an error.

use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;

/// Where the error is in the frame of a reply: after length, xid and zxid.
const ERROR_AT: usize = 16;

#[inline]
pub(crate) fn error_of(frame: &[u8]) -> ErrorCode {
    let field = frame.get(ERROR_AT..).and_then(|rest| rest.first_chunk());
    field.map_or_else(ErrorCode::default, |bytes| ErrorCode(i32::from_be_bytes(*bytes)))
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Failures {
    /// Failed requests since the last one that succeeded. Pings do not count.
    pub(crate) in_a_row: u32,
    pub(crate) last_error: ErrorCode,
    has_success: bool,
}

impl Failures {
    /// Returns whether the request has failed. For `exists`, a missing znode is an answer like any other.
    #[inline]
    pub(crate) fn on_answer(&mut self, op: OpCode, err: ErrorCode) -> bool {
        let has_failed = !err.is_ok() && (op, err) != (OpCode::Exists, ErrorCode::NONODE);
        if has_failed {
            (self.in_a_row, self.last_error) = (self.in_a_row.saturating_add(1), err);
        } else if op != OpCode::Ping {
            (self.in_a_row, self.has_success) = (0, true);
        }
        has_failed
    }

    /// Adds the answers that an I/O thread has given.
    pub(crate) fn extend(&mut self, later: Failures) {
        if later.has_success {
            *self = later;
        } else if later.in_a_row > 0 {
            (self.in_a_row, self.last_error) =
                (self.in_a_row.saturating_add(later.in_a_row), later.last_error);
        }
    }
}
