//! Many requests that are sent, and answered, as one: without a system call, channel or allocation for each.

use super::connection::put_request;
use super::driver::Operation;
use super::error::ClientError;
use super::session::Client;
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;

/// Requests in the order in which the server executes them. It is no transaction: each succeeds or fails alone.
#[derive(Default)]
pub struct Batch {
    /// The requests as frames; the driver fills in their xids.
    frames: Vec<u8>,
    count: usize,
    /// A write if there is one, so that the batch is not repeated after a connection loss.
    op: Option<OpCode>,
}

impl Batch {
    /// Appends a request. Its paths are absolute: a client's chroot does not apply.
    pub fn push(&mut self, op: OpCode, body: impl FnOnce(&mut Vec<u8>)) {
        put_request(&mut self.frames, 0, op, body);
        self.count += 1;
        self.op = self.op.filter(|earlier| earlier.is_write()).or(Some(op));
    }
}

/// Numbers the frames of a batch from `first` on.
pub(super) fn number(mut frames: &mut [u8], first: i32) {
    let mut xid = first;
    while let Ok((_, length)) = frame::next(frames, usize::MAX) {
        frames[4..8].copy_from_slice(&xid.to_be_bytes());
        (frames, xid) = (&mut frames[length..], xid.wrapping_add(1));
    }
}

/// Appends an answer to those of a batch.
pub(super) fn collect(answers: &mut Vec<u8>, err: ErrorCode, body: &[u8]) {
    jute::put_i32(answers, err.0);
    jute::put_buffer(answers, body);
}

/// The answers to a batch.
#[derive(Default)]
pub struct Answers {
    bytes: Vec<u8>,
    /// The last zxid that the server had applied when it gave the last answer.
    pub(super) zxid: i64,
}

impl Answers {
    /// The body or the error of each answer, in the order of the requests.
    pub fn iter(&self) -> impl Iterator<Item = Result<Reader<'_>, ErrorCode>> {
        let mut reader = Reader::new(&self.bytes);
        std::iter::from_fn(move || {
            let (err, body) = (ErrorCode(reader.i32().ok()?), reader.buffer().ok()??);
            Some(if err.is_ok() { Ok(Reader::new(body)) } else { Err(err) })
        })
    }
}

impl Client {
    /// Sends a batch and waits for all its answers. After `ConnectionLoss` any of its writes may have been executed.
    #[doc(hidden)]
    pub async fn send_batch(&self, batch: Batch) -> Result<Answers, ClientError> {
        let Some(op) = batch.op else { return Ok(Answers::default()) };
        let operation = Operation { op, body: batch.frames, effect: None, batch: Some(batch.count as i32) };
        let mut answers = self.send_operation(operation).await?;
        let zxid = Reader::new(&answers.split_off(answers.len().saturating_sub(8))).i64()?;
        Ok(Answers { bytes: answers, zxid })
    }
}
