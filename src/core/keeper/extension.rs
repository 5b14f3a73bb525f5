//! Recognizes the requests that use an extension. The rest of the server sees each of them as an ordinary operation.

use zkctl_proto::jute::Reader;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::keeper::{self, Operation, Operations, op};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{put_multi_end, put_multi_header};
use zkctl_proto::wire::request::path_of;

/// How a request differs from the ordinary operation that stands for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extension {
    /// A read with this number. Keeper answers a check outside a multi as a read too.
    Read(i32),
    /// A multi that holds one of Keeper's writes.
    Multi,
    /// A createIfNotExists outside a multi. It is evaluated as a multi of one, since only a multi's txn can hold the check that is
    /// logged if the znode exists.
    LoneCreate,
}

pub(crate) struct Extended {
    pub(crate) op: OpCode,
    pub(crate) extension: Extension,
    /// The body that replaces the client's.
    pub(crate) body: Option<Vec<u8>>,
}

impl Extended {
    /// `None` for a request that Keeper and Apache ZooKeeper treat alike, and for a multiRead, whose form depends on the connection.
    pub(crate) fn of(number: i32, body: &[u8], has_read_flags: bool) -> Option<Extended> {
        let extended = |op, extension| Some(Extended { op, extension, body: None });
        match (number, OpCode::from_wire(number)) {
            (op::FILTERED_LIST | op::DETAILED_LIST, _) => {
                extended(OpCode::GetChildren2, Extension::Read(number))
            }
            (op::CHECK_STAT, _) => extended(OpCode::Exists, Extension::Read(number)),
            (_, Some(OpCode::Check)) if has_read_flags => extended(OpCode::Exists, Extension::Read(number)),
            (op::CREATE_IF_NOT_EXISTS, _) => {
                // Bytes after the record must not become further operations.
                let mut reader = Reader::new(body);
                let len = Operation::read(number, &mut reader).map_or(body.len(), |_| reader.position());
                let mut multi = Vec::new();
                put_multi_header(&mut multi, number, false, ErrorCode(-1));
                multi.extend_from_slice(&body[..len]);
                put_multi_end(&mut multi);
                Some(Extended { op: OpCode::Multi, extension: Extension::LoneCreate, body: Some(multi) })
            }
            (_, Some(OpCode::Multi)) if Operations::new(body).flatten().any(is_keeper_write) => {
                extended(OpCode::Multi, Extension::Multi)
            }
            _ => None,
        }
    }
}

fn is_keeper_write(operation: Operation<'_>) -> bool {
    matches!(operation, Operation::CreateIfNotExists(_) | Operation::CheckStat(_))
}

/// Whether a write names `/keeper` or a znode below it.
pub(crate) fn writes_reserved_path(op: OpCode, body: &[u8]) -> bool {
    match op {
        OpCode::Multi => Operations::new(body).flatten().any(|part| keeper::is_reserved(part.path())),
        _ => path_of(op, body).is_some_and(keeper::is_reserved),
    }
}
