//! Several writes in one transaction.

use thiserror::Error;

use super::batch::Batch;
use super::error::ClientError;
use super::operations::{NewZnode, acl_buf};
use super::session::Client;
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{Stat, put_multi_end};
use zkctl_proto::wire::request::{MultiOp, PathIntRequest, SetDataRequest};

/// An operation that changes nothing, and appears in no audit log.
const NOTHING: Op<'static> = Op::Check { path: "/zookeeper", version: -1 };

/// One operation of [`Client::multi`]. The version -1 stands for any.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Op<'a> {
    Create(NewZnode<'a>),
    Set {
        path: &'a str,
        data: &'a [u8],
        version: i32,
    },
    Delete {
        path: &'a str,
        version: i32,
    },
    /// Fails the transaction unless the znode has this version.
    Check {
        path: &'a str,
        version: i32,
    },
}

/// The result of one [`Op`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OpResult {
    /// The path of the new znode.
    Created(String),
    Set(Stat),
    Deleted,
    Checked,
}

/// Why a [`Client::multi`] has failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{error}")]
#[non_exhaustive]
pub struct MultiError {
    /// The position of the operation that was refused. `None` if the error concerns all, as a lost connection does.
    pub index: Option<usize>,
    pub error: ClientError,
}

fn of_all(error: impl Into<ClientError>) -> MultiError {
    MultiError { index: None, error: error.into() }
}

impl Client {
    /// Applies all operations in their order, or none. After `ConnectionLoss` it is unknown which of the two has happened.
    pub async fn multi(&self, ops: &[Op<'_>]) -> Result<Vec<OpResult>, MultiError> {
        let answer = self.send(OpCode::Multi, self.multi_request(ops)?).await.map_err(of_all)?;
        let (mut reader, mut results) = (Reader::new(&answer), Vec::new());
        for (index, op) in ops.iter().enumerate() {
            match self.read_result(op, &mut reader) {
                Ok(result) => results.push(result),
                // Those before the failed one are reported with error 0.
                Err(ClientError::Server(code)) if code.is_ok() => {}
                Err(error @ ClientError::Server(_)) => return Err(MultiError { index: Some(index), error }),
                Err(error) => return Err(of_all(error)),
            }
        }
        Ok(results)
    }

    /// Deletes znodes in this order. If one cannot be deleted, none is.
    pub async fn delete_together(&self, paths: &[String]) -> Result<(), ClientError> {
        let ops: Vec<Op<'_>> = paths.iter().map(|path| Op::Delete { path, version: -1 }).collect();
        self.multi(&ops).await.map(drop).map_err(|failed| failed.error)
    }

    /// Commits a write that changes nothing. It appears in no audit log.
    pub async fn write_nothing(&self) -> Result<(), ClientError> {
        self.absolute("/")?.0.multi(&[NOTHING]).await.map(drop).map_err(|failed| failed.error)
    }

    fn multi_request(&self, ops: &[Op<'_>]) -> Result<Vec<u8>, MultiError> {
        let mut request = Vec::new();
        for (index, op) in ops.iter().enumerate() {
            self.encode_op(op, &mut request).map_err(|error| MultiError { index: Some(index), error })?;
        }
        put_multi_end(&mut request);
        Ok(request)
    }

    fn encode_op(&self, op: &Op<'_>, out: &mut Vec<u8>) -> Result<(), ClientError> {
        match *op {
            Op::Create(new) => {
                let (path, acl) = (self.path_to_create(&new)?, new.acl.map(acl_buf));
                MultiOp::Create(new.mode.op(), new.request(&path, acl.as_ref())).encode(out);
            }
            Op::Set { path, data, version } => {
                MultiOp::SetData(SetDataRequest {
                    path: &self.with_chroot(path)?,
                    data: Some(data),
                    version,
                })
                .encode(out);
            }
            Op::Delete { path, version } => {
                MultiOp::Delete(PathIntRequest { path: &self.with_chroot(path)?, value: version })
                    .encode(out);
            }
            Op::Check { path, version } => {
                MultiOp::Check(PathIntRequest { path: &self.with_chroot(path)?, value: version }).encode(out);
            }
        }
        Ok(())
    }

    fn read_result(&self, op: &Op<'_>, reader: &mut Reader<'_>) -> Result<OpResult, ClientError> {
        let (kind, _is_end, _) = (reader.i32()?, reader.bool()?, reader.i32()?);
        if kind == OpCode::Error.wire() {
            return Err(ClientError::Server(ErrorCode(reader.i32()?)));
        }
        Ok(match op {
            Op::Create(_) => {
                let path = self.without_chroot(reader.string()?);
                if kind != OpCode::Create.wire() {
                    Stat::read(reader)?;
                }
                OpResult::Created(path)
            }
            Op::Set { .. } => OpResult::Set(Stat::read(reader)?),
            Op::Delete { .. } => OpResult::Deleted,
            Op::Check { .. } => OpResult::Checked,
        })
    }
}

/// Like `Client::write_nothing`. Returns the server's zxid afterwards, which is above that of every earlier answer of its ensemble.
pub async fn advance_zxid(client: &Client) -> Result<i64, ClientError> {
    let request = client.multi_request(&[NOTHING]).map_err(|failed| failed.error)?;
    let mut batch = Batch::default();
    batch.push(OpCode::Multi, |out| out.extend(request));
    let answers = client.send_batch(batch).await?;
    answers.iter().find_map(Result::err).map_or(Ok(answers.zxid), |code| Err(ClientError::Server(code)))
}
