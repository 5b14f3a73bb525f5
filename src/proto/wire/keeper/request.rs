//! The bodies of Keeper's requests, and multis that hold them.

use super::op;
use crate::jute::{Error, Reader};
use crate::wire::opcode::OpCode;
use crate::wire::reply::Stat;
use crate::wire::request::{CreateRequest, MultiOp, PathIntRequest, WatchedRequest};

/// Which children a list has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Filter {
    All,
    Persistent,
    Ephemeral,
}

/// What a detailed list has of each child, besides its name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Details {
    pub stats: bool,
    pub data: bool,
}

/// A list of children whose answer includes the parent's stat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListRequest<'a> {
    pub parent: WatchedRequest<'a>,
    pub filter: Filter,
    /// With `Some`, the answer ends with a vector of stats and one of data. A vector that is not asked for is empty.
    pub details: Option<Details>,
}

impl<'a> ListRequest<'a> {
    fn read(number: i32, reader: &mut Reader<'a>) -> Result<ListRequest<'a>, Error> {
        let parent = WatchedRequest::read(reader)?;
        let filter = match if number == OpCode::GetChildren2.wire() { 0 } else { reader.u8()? } {
            0 => Filter::All,
            1 => Filter::Persistent,
            2 => Filter::Ephemeral,
            value => return Err(Error::Value { field: "list_request_type", value: value.into() }),
        };
        let details = match number {
            op::DETAILED_LIST => Some(Details { stats: reader.bool()?, data: reader.bool()? }),
            _ => None,
        };
        Ok(ListRequest { parent, filter, details })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckStatRequest<'a> {
    pub check: PathIntRequest<'a>,
    /// A field that is -1 matches any value.
    pub stat: Stat,
}

impl CheckStatRequest<'_> {
    /// Whether a znode with this stat passes the check.
    pub fn matches(&self, actual: &Stat) -> bool {
        let expected = &self.stat;
        let fields = [
            (self.check.value.into(), actual.version.into()),
            (expected.czxid, actual.czxid),
            (expected.mzxid, actual.mzxid),
            (expected.ctime, actual.ctime),
            (expected.mtime, actual.mtime),
            (expected.version.into(), actual.version.into()),
            (expected.cversion.into(), actual.cversion.into()),
            (expected.aversion.into(), actual.aversion.into()),
            (expected.ephemeral_owner, actual.ephemeral_owner),
            (expected.data_length.into(), actual.data_length.into()),
            (expected.num_children.into(), actual.num_children.into()),
            (expected.pzxid, actual.pzxid),
        ];
        fields.into_iter().all(|(expected, actual): (i64, i64)| expected == -1 || expected == actual)
    }
}

/// An operation that Keeper accepts in a multi or a multiRead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation<'a> {
    /// One that Apache ZooKeeper accepts there too.
    Plain(MultiOp<'a>),
    CreateIfNotExists(CreateRequest<'a>),
    CheckStat(CheckStatRequest<'a>),
    Exists(WatchedRequest<'a>),
    List(ListRequest<'a>),
}

impl<'a> Operation<'a> {
    /// Reads the body of the operation with this number.
    pub fn read(number: i32, reader: &mut Reader<'a>) -> Result<Operation<'a>, Error> {
        Ok(match (number, OpCode::from_wire(number)) {
            (op::CREATE_IF_NOT_EXISTS, _) => {
                Operation::CreateIfNotExists(CreateRequest::read(reader, false)?)
            }
            (op::CHECK_STAT, _) => Operation::CheckStat(CheckStatRequest {
                check: PathIntRequest::read(reader)?,
                stat: Stat::read(reader)?,
            }),
            (op::FILTERED_LIST | op::DETAILED_LIST, _) | (_, Some(OpCode::GetChildren2)) => {
                Operation::List(ListRequest::read(number, reader)?)
            }
            (_, Some(OpCode::Exists)) => Operation::Exists(WatchedRequest::read(reader)?),
            _ => Operation::Plain(MultiOp::read(number, reader)?),
        })
    }

    /// The most similar operation of Apache's multis.
    pub fn as_plain(&self) -> MultiOp<'a> {
        match *self {
            Operation::Plain(plain) => plain,
            Operation::CreateIfNotExists(create) => MultiOp::Create(OpCode::Create, create),
            Operation::CheckStat(request) => MultiOp::Check(request.check),
            Operation::Exists(request) => MultiOp::GetData(request),
            Operation::List(list) => MultiOp::GetChildren(list.parent),
        }
    }

    pub fn path(&self) -> &'a str {
        match self.as_plain() {
            MultiOp::Create(_, create) => create.path,
            MultiOp::Delete(request) | MultiOp::Check(request) => request.path,
            MultiOp::SetData(request) => request.path,
            MultiOp::GetData(request) | MultiOp::GetChildren(request) => request.path,
        }
    }

    /// The type in the header of its result.
    pub fn result_type(&self) -> i32 {
        match self {
            Operation::Plain(plain) => plain.op().wire(),
            Operation::CreateIfNotExists(_) => op::CREATE_IF_NOT_EXISTS,
            Operation::CheckStat(_) => op::CHECK_STAT,
            Operation::Exists(_) => OpCode::Exists.wire(),
            Operation::List(ListRequest { details: None, .. }) => OpCode::GetChildren2.wire(),
            Operation::List(_) => op::DETAILED_LIST,
        }
    }
}

/// The operations of a multi or multiRead, decoded one by one. Ends after the first error.
#[derive(Clone, Debug)]
pub struct Operations<'a> {
    reader: Option<Reader<'a>>,
}

impl<'a> Operations<'a> {
    pub fn new(body: &'a [u8]) -> Operations<'a> {
        Operations { reader: Some(Reader::new(body)) }
    }

    fn step(reader: &mut Reader<'a>) -> Result<Option<Operation<'a>>, Error> {
        let (number, is_end, _error) = (reader.i32()?, reader.bool()?, reader.i32()?);
        if is_end { Ok(None) } else { Operation::read(number, reader).map(Some) }
    }
}

impl<'a> Iterator for Operations<'a> {
    type Item = Result<Operation<'a>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let step = Operations::step(self.reader.as_mut()?);
        if !matches!(step, Ok(Some(_))) {
            self.reader = None;
        }
        step.transpose()
    }
}

/// The readable operations of any multi, for callers that treat Keeper's like the most similar ones of Apache ZooKeeper.
pub fn plain_operations(body: &[u8]) -> impl Iterator<Item = MultiOp<'_>> {
    Operations::new(body).map_while(Result::ok).map(|operation| operation.as_plain())
}
