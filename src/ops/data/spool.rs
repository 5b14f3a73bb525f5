//! The requests of a plan, which wait in a temporary file for consent. So exactly what was shown is written, with the versions
//! that the plan saw, and memory does not grow with the values.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Seek as _, Write as _};

use crate::failure::{Failure, exit};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::opcode::OpCode;

/// A file without a name, which only this process can read.
pub(super) fn temporary_file() -> Result<File, Failure> {
    tempfile::tempfile().map_err(temporary_failure)
}

pub(super) fn temporary_failure(error: io::Error) -> Failure {
    Failure::new(exit::FAILED, format!("a temporary file in {}: {error}", std::env::temp_dir().display()))
        .next("set TMPDIR to a directory with room for the subtree's values")
}

/// When a request is sent. Within a batch, a stage begins only when the one before it has succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Checks that a znode is the one that the plan saw; a version does not show that it was deleted and created again. The body
    /// is `czxid`, `mzxid` and `aversion`.
    Verify,
    /// Sets an ACL before the value and the children that it protects are written.
    Protect,
    /// Creates, deletes or sets a value.
    Write,
    /// Raises a sequence counter. The body is by how much.
    Advance,
    /// Sets the final ACL, after all descendants are written.
    Close,
}

const STAGES: [Stage; 5] = [Stage::Verify, Stage::Protect, Stage::Write, Stage::Advance, Stage::Close];

pub(super) struct Request {
    pub(super) stage: Stage,
    pub(super) op: OpCode,
    pub(super) path: String,
    pub(super) body: Vec<u8>,
}

pub(super) struct Spool {
    /// `None` for a plan that is only shown.
    file: Option<BufWriter<File>>,
    record: Vec<u8>,
}

impl Spool {
    pub(super) fn new(is_kept: bool) -> Result<Spool, Failure> {
        let file = is_kept.then(temporary_file).transpose()?;
        Ok(Spool { file: file.map(|file| BufWriter::with_capacity(1 << 16, file)), record: Vec::new() })
    }

    /// With `only_if`, the request counts only if `replay` is given the same value.
    pub(super) fn push(
        &mut self,
        (stage, op): (Stage, OpCode),
        only_if: Option<bool>,
        path: &str,
        body: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), Failure> {
        let Some(file) = &mut self.file else { return Ok(()) };
        let record = &mut self.record;
        record.clear();
        record.extend([stage as u8, only_if.map_or(2, u8::from)]);
        jute::put_i32(record, op.wire());
        jute::put_string(record, path);
        body(record);
        let written =
            file.write_all(&(record.len() as u32).to_be_bytes()).and_then(|()| file.write_all(record));
        written.map_err(temporary_failure)
    }

    pub(super) fn replay(
        self,
        condition: bool,
    ) -> Result<impl Iterator<Item = Result<Request, Failure>>, Failure> {
        let file =
            self.file.map(|file| file.into_inner().map_err(|error| temporary_failure(error.into_error())));
        let mut file = file.unwrap_or_else(temporary_file)?;
        file.rewind().map_err(temporary_failure)?;
        let mut file = BufReader::with_capacity(1 << 16, file);
        Ok(std::iter::from_fn(move || next(&mut file, condition).map_err(temporary_failure).transpose()))
    }
}

fn next(file: &mut BufReader<File>, condition: bool) -> io::Result<Option<Request>> {
    while !file.fill_buf()?.is_empty() {
        let mut len = [0; 4];
        file.read_exact(&mut len)?;
        let mut body = vec![0; u32::from_be_bytes(len) as usize];
        file.read_exact(&mut body)?;
        let mut reader = Reader::new(&body);
        let mut head = || {
            let (stage, only_if) = (*STAGES.get(usize::from(reader.u8().ok()?))?, reader.u8().ok()?);
            Some((stage, only_if, OpCode::from_wire(reader.i32().ok()?)?, reader.string().ok()?.to_owned()))
        };
        let (stage, only_if, op, path) = head().ok_or(io::ErrorKind::InvalidData)?;
        if only_if != u8::from(!condition) {
            body.drain(..reader.position());
            return Ok(Some(Request { stage, op, path, body }));
        }
    }
    Ok(None)
}
