//! Client requests: the header, and a type for the body of each operation.
//!
//! Servers use `decode`, which reads a body without copying it; clients use `encode`. Bytes after a body are ignored,
//! as in Apache ZooKeeper. Deliberately absent: checking paths, flags and versions (`pipeline`).

use super::acl::AclList;
use super::errcode::ErrorCode;
use super::opcode::OpCode;
use crate::jute::{self, Error, Reader, Strings};

/// The header of every request except the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestHeader {
    /// A number that the client counts up, or a reserved one from `opcode::xid`.
    pub xid: i32,
    /// Number of the operation (see `OpCode::from_wire`).
    pub op: i32,
}

/// The bytes of a `RequestHeader`.
pub const REQUEST_HEADER_LEN: usize = 8;

impl RequestHeader {
    pub fn split(payload: &[u8]) -> Result<(RequestHeader, &[u8]), Error> {
        let mut reader = Reader::new(payload);
        let header = RequestHeader { xid: reader.i32()?, op: reader.i32()? };
        Ok((header, reader.rest()))
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        jute::put_i32(out, self.xid);
        jute::put_i32(out, self.op);
    }
}

/// The body of create, create2, createContainer and createTTL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CreateRequest<'a> {
    pub path: &'a str,
    pub data: Option<&'a [u8]>,
    pub acl: AclList<'a>,
    /// Number of the create mode (`client::CreateMode`).
    pub flags: i32,
    /// The time to live in milliseconds; in createTTL only.
    pub ttl_ms: Option<i64>,
}

impl<'a> CreateRequest<'a> {
    pub(super) fn read(reader: &mut Reader<'a>, with_ttl: bool) -> Result<CreateRequest<'a>, Error> {
        Ok(CreateRequest {
            path: reader.string()?,
            data: reader.buffer()?,
            acl: AclList::read(reader)?,
            flags: reader.i32()?,
            ttl_ms: if with_ttl { Some(reader.i64()?) } else { None },
        })
    }

    pub fn decode(op: OpCode, body: &'a [u8]) -> Result<CreateRequest<'a>, Error> {
        CreateRequest::read(&mut Reader::new(body), op == OpCode::CreateTtl)
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        jute::put_string(out, self.path);
        jute::put_buffer_or_null(out, self.data);
        out.extend_from_slice(self.acl.raw());
        jute::put_i32(out, self.flags);
        if let Some(ttl_ms) = self.ttl_ms {
            jute::put_i64(out, ttl_ms);
        }
    }
}

/// A path and a number: the body of delete and check (expected version, -1 for any), addWatch (mode), checkWatches and
/// removeWatches (type of watch).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PathIntRequest<'a> {
    pub path: &'a str,
    pub value: i32,
}

impl<'a> PathIntRequest<'a> {
    pub(super) fn read(reader: &mut Reader<'a>) -> Result<PathIntRequest<'a>, Error> {
        Ok(PathIntRequest { path: reader.string()?, value: reader.i32()? })
    }

    pub fn decode(body: &'a [u8]) -> Result<PathIntRequest<'a>, Error> {
        PathIntRequest::read(&mut Reader::new(body))
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        jute::put_string(out, self.path);
        jute::put_i32(out, self.value);
    }
}

/// The body of exists, getData, getChildren and getChildren2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatchedRequest<'a> {
    pub path: &'a str,
    pub watch: bool,
}

impl<'a> WatchedRequest<'a> {
    pub(super) fn read(reader: &mut Reader<'a>) -> Result<WatchedRequest<'a>, Error> {
        Ok(WatchedRequest { path: reader.string()?, watch: reader.bool()? })
    }

    pub fn decode(body: &'a [u8]) -> Result<WatchedRequest<'a>, Error> {
        WatchedRequest::read(&mut Reader::new(body))
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        jute::put_string(out, self.path);
        jute::put_bool(out, self.watch);
    }
}

/// Reads a body that begins with a path, which may be null.
pub fn decode_path_or_null(body: &[u8]) -> Result<Option<&str>, Error> {
    Reader::new(body).string_or_null()
}

/// Reads a body that begins with a path, such as those of getACL, sync and getAllChildrenNumber.
pub fn decode_path(body: &[u8]) -> Result<&str, Error> {
    Reader::new(body).string()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetDataRequest<'a> {
    pub path: &'a str,
    pub data: Option<&'a [u8]>,
    /// The expected version; -1 for any.
    pub version: i32,
}

impl<'a> SetDataRequest<'a> {
    fn read(reader: &mut Reader<'a>) -> Result<SetDataRequest<'a>, Error> {
        Ok(SetDataRequest { path: reader.string()?, data: reader.buffer()?, version: reader.i32()? })
    }

    pub fn decode(body: &'a [u8]) -> Result<SetDataRequest<'a>, Error> {
        SetDataRequest::read(&mut Reader::new(body))
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        jute::put_string(out, self.path);
        jute::put_buffer_or_null(out, self.data);
        jute::put_i32(out, self.version);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetAclRequest<'a> {
    pub path: &'a str,
    pub acl: AclList<'a>,
    /// The expected ACL version; -1 for any.
    pub version: i32,
}

impl<'a> SetAclRequest<'a> {
    pub fn decode(body: &'a [u8]) -> Result<SetAclRequest<'a>, Error> {
        let mut reader = Reader::new(body);
        Ok(SetAclRequest { path: reader.string()?, acl: AclList::read(&mut reader)?, version: reader.i32()? })
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        jute::put_string(out, self.path);
        out.extend_from_slice(self.acl.raw());
        jute::put_i32(out, self.version);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReconfigRequest<'a> {
    /// Servers to add: `server.N=...`, separated by commas.
    pub joining: Option<&'a str>,
    /// Ids of servers to remove, separated by commas.
    pub leaving: Option<&'a str>,
    /// The complete new member list. The other two fields must then be null.
    pub members: Option<&'a str>,
    /// The version that the present member list must have; -1 for any.
    pub from_version: i64,
}

impl<'a> ReconfigRequest<'a> {
    pub fn decode(body: &'a [u8]) -> Result<ReconfigRequest<'a>, Error> {
        let mut reader = Reader::new(body);
        Ok(ReconfigRequest {
            joining: reader.string_or_null()?,
            leaving: reader.string_or_null()?,
            members: reader.string_or_null()?,
            from_version: reader.i64()?,
        })
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        for text in [self.joining, self.leaving, self.members] {
            jute::put_buffer_or_null(out, text.map(str::as_bytes));
        }
        jute::put_i64(out, self.from_version);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuthPacket<'a> {
    /// `digest`, `ip` and so on.
    pub scheme: &'a str,
    /// The credentials, in a form that depends on the scheme.
    pub auth: &'a [u8],
}

impl<'a> AuthPacket<'a> {
    pub fn decode(body: &'a [u8]) -> Result<AuthPacket<'a>, Error> {
        let mut reader = Reader::new(body);
        reader.i32()?;
        Ok(AuthPacket { scheme: reader.string()?, auth: reader.buffer()?.unwrap_or_default() })
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        jute::put_i32(out, 0);
        jute::put_string(out, self.scheme);
        jute::put_buffer(out, self.auth);
    }
}

/// The body of setWatches and setWatches2.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SetWatches<'a> {
    /// The last zxid that the client had seen when it lost its connection.
    pub relative_zxid: i64,
    /// Watches set by getData, and by exists on znodes that existed.
    pub data: Strings<'a>,
    /// Watches set by exists on znodes that did not exist.
    pub exist: Strings<'a>,
    /// Watches set by getChildren.
    pub child: Strings<'a>,
    /// Persistent watches; empty in setWatches.
    pub persistent: Strings<'a>,
    /// Persistent recursive watches; empty in setWatches.
    pub recursive: Strings<'a>,
}

impl<'a> SetWatches<'a> {
    /// Reads the body of `op`, which is setWatches or setWatches2.
    pub fn decode(op: OpCode, body: &'a [u8]) -> Result<SetWatches<'a>, Error> {
        let mut reader = Reader::new(body);
        let mut watches = SetWatches {
            relative_zxid: reader.i64()?,
            data: reader.strings()?,
            exist: reader.strings()?,
            child: reader.strings()?,
            ..SetWatches::default()
        };
        if op == OpCode::SetWatches2 {
            watches.persistent = reader.strings()?;
            watches.recursive = reader.strings()?;
        }
        Ok(watches)
    }
}

/// The path in a request's body; in a multi, the path of the first operation. `None` if there is no path.
pub fn path_of(op: OpCode, body: &[u8]) -> Option<&str> {
    /// Length of the header before each operation of a multi.
    const MULTI_HEADER: usize = 9;
    match op {
        OpCode::Multi | OpCode::MultiRead => decode_path(body.get(MULTI_HEADER..)?).ok(),
        OpCode::SetWatches | OpCode::SetWatches2 | OpCode::Reconfig | OpCode::Auth | OpCode::Sasl => None,
        _ => decode_path(body).ok(),
    }
}

/// Reads the body of createSession, as a learner forwards it: the session timeout in milliseconds.
pub fn decode_create_session(body: &[u8]) -> Result<i32, Error> {
    Reader::new(body).i32()
}

/// One operation of a multi or a multiRead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MultiOp<'a> {
    /// create, create2, createContainer or createTTL.
    Create(OpCode, CreateRequest<'a>),
    Delete(PathIntRequest<'a>),
    SetData(SetDataRequest<'a>),
    Check(PathIntRequest<'a>),
    GetData(WatchedRequest<'a>),
    GetChildren(WatchedRequest<'a>),
}

impl<'a> MultiOp<'a> {
    /// Reads the body of the operation with this number.
    #[inline]
    pub(super) fn read(number: i32, reader: &mut Reader<'a>) -> Result<MultiOp<'a>, Error> {
        let op = match OpCode::from_wire(number) {
            Some(op @ (OpCode::Create | OpCode::Create2 | OpCode::CreateContainer)) => {
                MultiOp::Create(op, CreateRequest::read(reader, false)?)
            }
            Some(op @ OpCode::CreateTtl) => MultiOp::Create(op, CreateRequest::read(reader, true)?),
            Some(OpCode::Delete) => MultiOp::Delete(PathIntRequest::read(reader)?),
            Some(OpCode::SetData) => MultiOp::SetData(SetDataRequest::read(reader)?),
            Some(OpCode::Check) => MultiOp::Check(PathIntRequest::read(reader)?),
            Some(OpCode::GetData) => MultiOp::GetData(WatchedRequest::read(reader)?),
            Some(OpCode::GetChildren) => MultiOp::GetChildren(WatchedRequest::read(reader)?),
            _ => return Err(Error::Value { field: "type", value: number.into() }),
        };
        if let MultiOp::Create(op, request) = &op
            && !(0..=if *op == OpCode::CreateTtl { 6 } else { 4 }).contains(&request.flags)
        {
            return Err(Error::Value { field: "flags", value: request.flags.into() });
        }
        Ok(op)
    }

    pub fn op(&self) -> OpCode {
        match self {
            MultiOp::Create(op, _) => *op,
            MultiOp::Delete(_) => OpCode::Delete,
            MultiOp::SetData(_) => OpCode::SetData,
            MultiOp::Check(_) => OpCode::Check,
            MultiOp::GetData(_) => OpCode::GetData,
            MultiOp::GetChildren(_) => OpCode::GetChildren,
        }
    }

    pub fn is_read(&self) -> bool {
        matches!(self, MultiOp::GetData(_) | MultiOp::GetChildren(_))
    }

    /// Writes the operation with its header.
    pub fn encode(&self, out: &mut Vec<u8>) {
        super::reply::put_multi_header(out, self.op().wire(), false, ErrorCode(-1));
        match self {
            MultiOp::Create(_, request) => request.encode(out),
            MultiOp::Delete(request) | MultiOp::Check(request) => request.encode(out),
            MultiOp::SetData(request) => request.encode(out),
            MultiOp::GetData(request) | MultiOp::GetChildren(request) => request.encode(out),
        }
    }
}

/// The operations of a multi or multiRead, decoded one by one. Yields an error and then ends if an operation is not
/// allowed in a multi, if reads and writes are mixed, or if the body is incomplete.
#[derive(Clone, Debug)]
pub struct MultiOps<'a> {
    reader: Reader<'a>,
    reads: Option<bool>,
    ended: bool,
}

impl<'a> MultiOps<'a> {
    pub fn new(body: &'a [u8]) -> MultiOps<'a> {
        MultiOps { reader: Reader::new(body), reads: None, ended: false }
    }

    fn step(&mut self) -> Result<Option<MultiOp<'a>>, Error> {
        let reader = &mut self.reader;
        let number = reader.i32()?;
        let done = reader.bool()?;
        reader.i32()?;
        if done {
            return Ok(None);
        }
        let op = MultiOp::read(number, reader)?;
        if *self.reads.get_or_insert(op.is_read()) != op.is_read() {
            return Err(Error::Value { field: "type", value: number.into() });
        }
        Ok(Some(op))
    }
}

impl<'a> Iterator for MultiOps<'a> {
    type Item = Result<MultiOp<'a>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ended {
            return None;
        }
        let step = self.step();
        self.ended = !matches!(step, Ok(Some(_)));
        step.transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_survive() {
        let create = CreateRequest { path: "/a", data: None, acl: AclList::OPEN, flags: 3, ttl_ms: None };
        let mut bytes = Vec::new();
        create.encode(&mut bytes);
        assert_eq!(CreateRequest::decode(OpCode::Create, &bytes), Ok(create));
        assert!(CreateRequest::decode(OpCode::CreateTtl, &bytes).is_err());

        let set = SetDataRequest { path: "/a", data: Some(b"x"), version: -1 };
        let mut bytes = Vec::new();
        set.encode(&mut bytes);
        assert_eq!(SetDataRequest::decode(&bytes), Ok(set));
        for cut in 0..bytes.len() {
            assert!(SetDataRequest::decode(&bytes[..cut]).is_err());
        }
    }

    #[test]
    fn a_multi_is_read_op_by_op_and_kinds_do_not_mix() {
        let check = MultiOp::Check(PathIntRequest { path: "/a", value: 3 });
        let delete = MultiOp::Delete(PathIntRequest { path: "/a", value: -1 });
        let read = MultiOp::GetData(WatchedRequest { path: "/a", watch: false });
        let mut bytes = Vec::new();
        check.encode(&mut bytes);
        delete.encode(&mut bytes);
        let mut mixed = bytes.clone();
        crate::wire::reply::put_multi_end(&mut bytes);
        let ops: Result<Vec<_>, _> = MultiOps::new(&bytes).collect();
        assert_eq!(ops, Ok(vec![check, delete]));

        read.encode(&mut mixed);
        crate::wire::reply::put_multi_end(&mut mixed);
        assert!(MultiOps::new(&mixed).last().unwrap().is_err());
        assert!(MultiOps::new(&bytes[..20]).last().unwrap().is_err());
    }

    #[test]
    fn watches_of_both_ages() {
        let mut bytes = Vec::new();
        jute::put_i64(&mut bytes, 7);
        jute::put_strings(&mut bytes, ["/a", "/b"].into_iter());
        jute::put_null(&mut bytes);
        jute::put_strings(&mut bytes, std::iter::empty());
        let watches = SetWatches::decode(OpCode::SetWatches, &bytes).unwrap();
        assert_eq!((watches.relative_zxid, watches.data.len(), watches.exist.len()), (7, 2, 0));
        assert!(SetWatches::decode(OpCode::SetWatches2, &bytes).is_err());
    }
}
