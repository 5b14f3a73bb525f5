//! Writes a snapshot to a temporary file, part by part, and syncs it at the end.
//!
//! Deliberately absent: the rename to `snapshot.<hex>`. The bulk lane renames a snapshot of this server's tree as soon
//! as it is complete; the log lane renames one that was received from the leader.

use super::disk::FileRef;
use super::names::SnapshotName;
use super::operation::DiskOp;
use zkctl_proto::format::compressed::{Compression, Compressor};
use zkctl_proto::format::snapshot::Writer;
use zkctl_proto::mutants::{self, Mutant};

/// Temporary file of a snapshot of this server's tree.
pub(super) const OUTGOING: &str = "zkctl.snapshot.zkctl-tmp";
/// Temporary file of a snapshot that is received from the leader.
pub(super) const INCOMING: &str = "zkctl.incoming.zkctl-tmp";

pub(crate) struct SnapshotSink {
    name: SnapshotName,
    file: FileRef,
    compressor: Option<Compressor>,
    writer: Option<Writer>,
}

impl std::fmt::Debug for SnapshotSink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SnapshotSink({})", self.name)
    }
}

impl SnapshotSink {
    /// Begins the snapshot `name` in the file `temporary` of the data directory. Like the other methods, returns the disk
    /// operations to execute.
    pub(crate) fn begin(name: SnapshotName, temporary: &str) -> (SnapshotSink, Vec<DiskOp>) {
        let file = FileRef::data(temporary);
        let mut ops = vec![DiskOp::Remove(file.clone())];
        let mut beginning = Vec::new();
        let compressor = name.compression.map(|how| Compressor::begin(how, &mut beginning));
        let mut header = Vec::new();
        let writer = Some(Writer::begin(&mut header));
        let mut sink = SnapshotSink { name, file, compressor, writer };
        if !beginning.is_empty() {
            ops.push(sink.write(beginning, None));
        }
        ops.push(sink.part(header));
        (sink, ops)
    }

    pub(crate) fn name(&self) -> SnapshotName {
        self.name
    }

    pub(crate) fn is_ended(&self) -> bool {
        self.writer.is_none()
    }

    fn write(&self, bytes: Vec<u8>, compression: Option<Compression>) -> DiskOp {
        DiskOp::Extend { file: self.file.clone(), bytes: bytes.into(), compression }
    }

    fn part(&mut self, bytes: Vec<u8>) -> DiskOp {
        if let Some(compressor) = &mut self.compressor {
            compressor.cover(&bytes);
        }
        self.write(bytes, self.name.compression)
    }

    pub(crate) fn body(&mut self, bytes: Vec<u8>) -> Vec<DiskOp> {
        if let Some(writer) = &mut self.writer {
            writer.cover(&bytes);
        }
        if bytes.is_empty() { Vec::new() } else { vec![self.part(bytes)] }
    }

    /// Writes what follows the body, and syncs the file. `digest` is the tree's digest at the snapshot's zxid.
    pub(crate) fn end(&mut self, digest: u64) -> Vec<DiskOp> {
        let mut trailer = Vec::new();
        if let Some(writer) = self.writer.take() {
            writer.finish(&mut trailer, self.name.zxid, digest);
        }
        let trailer = match self.compressor.take() {
            Some(compressor) => compressor.end(&trailer),
            None => trailer,
        };
        let mut ops = vec![self.write(trailer, None), DiskOp::Sync(self.file.clone())];
        if mutants::on(Mutant::SnapshotNotSynced) {
            ops.pop();
        }
        ops
    }
}
