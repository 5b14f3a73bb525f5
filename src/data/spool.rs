//! The requests of a plan, which wait in a temporary file for consent. So exactly what was shown is written, with the versions
//! that the plan saw, and memory does not grow with the values.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Seek as _, Write as _};

use zkctl_ops::base::failure::{Failure, exit};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::opcode::OpCode;

/// The bytes of a request's xid and opcode.
pub(super) const REQUEST_HEADER_BYTES: usize = 8;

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
    /// Sets a final ACL that might lock the importer out.
    Close,
}

/// A phase begins only when all requests of the one before it have succeeded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// Creates znodes, and changes values and counters.
    Copy,
    Prune,
    Close,
}

pub(super) const PHASES: [Phase; 3] = [Phase::Copy, Phase::Prune, Phase::Close];

const STAGES: [Stage; 5] = [Stage::Verify, Stage::Protect, Stage::Write, Stage::Advance, Stage::Close];

pub(super) struct Request {
    pub(super) stage: Stage,
    pub(super) op: OpCode,
    pub(super) path: String,
    pub(super) body: Vec<u8>,
}

#[derive(Default)]
pub(super) struct Spool {
    /// One for each phase; none for a plan that is only shown.
    files: Vec<BufWriter<File>>,
    record: Vec<u8>,
}

impl Spool {
    pub(super) fn new(is_kept: bool) -> Result<Spool, Failure> {
        let files = PHASES
            .iter()
            .filter(|_| is_kept)
            .map(|_| Ok(BufWriter::with_capacity(1 << 16, temporary_file()?)));
        Ok(Spool { files: files.collect::<Result<_, Failure>>()?, record: Vec::new() })
    }

    /// Returns the length of the request, as `jute.maxbuffer` limits it.
    pub(super) fn push(
        &mut self,
        (phase, stage, op): (Phase, Stage, OpCode),
        path: &str,
        body: impl FnOnce(&mut Vec<u8>),
    ) -> Result<usize, Failure> {
        let record = &mut self.record;
        record.clear();
        record.push(stage as u8);
        jute::put_i32(record, op.wire());
        jute::put_string(record, path);
        let head = record.len();
        body(record);
        if let Some(file) = self.files.get_mut(phase as usize) {
            let written =
                file.write_all(&(record.len() as u32).to_be_bytes()).and_then(|()| file.write_all(record));
            written.map_err(temporary_failure)?;
        }
        Ok(REQUEST_HEADER_BYTES + record.len() - head)
    }

    /// The requests of each phase.
    pub(super) fn replay(self) -> Result<Vec<impl Iterator<Item = Result<Request, Failure>>>, Failure> {
        let requests = |file: BufWriter<File>| {
            let mut file = file.into_inner().map_err(|error| temporary_failure(error.into_error()))?;
            file.rewind().map_err(temporary_failure)?;
            let mut file = BufReader::with_capacity(1 << 16, file);
            Ok(std::iter::from_fn(move || next(&mut file).map_err(temporary_failure).transpose()))
        };
        self.files.into_iter().map(requests).collect()
    }
}

fn next(file: &mut BufReader<File>) -> io::Result<Option<Request>> {
    if file.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let mut len = [0; 4];
    file.read_exact(&mut len)?;
    let mut body = vec![0; u32::from_be_bytes(len) as usize];
    file.read_exact(&mut body)?;
    let mut reader = Reader::new(&body);
    let mut head = || {
        let stage = *STAGES.get(usize::from(reader.u8().ok()?))?;
        Some((stage, OpCode::from_wire(reader.i32().ok()?)?, reader.string().ok()?.to_owned()))
    };
    let (stage, op, path) = head().ok_or(io::ErrorKind::InvalidData)?;
    body.drain(..reader.position());
    Ok(Some(Request { stage, op, path, body }))
}
