//! The end of `zkctl.durable`: the zxid of the marked txn, and which files held the log when the mark was written. `file_copy` tells
//! by the zxid whether a database reaches the mark, and by the files whether a shorter one is a copy or corrupt.
//!
//! Releases up to 0.5.0 read and write only the mark itself. 0.6.0 writes no zxid, and reads one as three more fingerprints.

use super::disk::{Dir, Disk, DiskError, FileRef, read_small, replace};
use super::durable_mark::DurableMark;
use super::names;
use zkctl_proto::zxid::Zxid;

/// The mark knows this many segments, from its own one backwards. An older segment counts as a copy.
const SEGMENTS_MAX: usize = 100;

/// Precedes the zxid of the marked txn.
const ZXID_TAG: &[u8; 4] = b"zxid";

type Fingerprint = [u8; 4];

/// A durable mark, and the files that held the log up to it.
pub(super) struct KnownSegments {
    pub(super) mark: DurableMark,
    /// The zxid of the marked txn. `None` if an earlier release wrote the mark, or if this part of the file is corrupt.
    pub(super) last: Option<Zxid>,
    /// Empty if an earlier release wrote the mark, or if this part of the file is corrupt.
    fingerprints: Vec<Fingerprint>,
}

impl KnownSegments {
    /// `None` if there is no valid mark.
    pub(super) fn read(disk: &mut dyn Disk) -> Result<Option<KnownSegments>, DiskError> {
        let bytes = read_small(disk, &FileRef::log(names::DURABLE))?;
        Ok(bytes.and_then(|bytes| KnownSegments::decode(&bytes)))
    }

    /// A mark that knows no files. `write` adds them.
    pub(super) fn new(mark: DurableMark, last: Option<Zxid>) -> KnownSegments {
        KnownSegments { mark, last, fingerprints: Vec::new() }
    }

    fn with_present_files(&self, disk: &mut dyn Disk) -> Result<KnownSegments, DiskError> {
        let logs = names::all(&disk.list(Dir::Log)?, "log");
        let marked = logs.into_iter().rev().filter(|first| *first <= self.mark.segment).take(SEGMENTS_MAX);
        let fingerprints = marked.filter_map(|first| fingerprint(disk, first)).collect();
        Ok(KnownSegments { fingerprints, ..*self })
    }

    /// Whether this segment is known to be another file than any that held the log when the mark was written.
    pub(super) fn is_other_file(&self, disk: &mut dyn Disk, first: Zxid) -> bool {
        let is_unknown = |found| !self.fingerprints.contains(&found);
        !self.fingerprints.is_empty() && fingerprint(disk, first).is_some_and(is_unknown)
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = self.mark.encode();
        if let Some(last) = self.last {
            out.extend(ZXID_TAG);
            out.extend(last.0.to_be_bytes());
        }
        if self.last.is_some() || !self.fingerprints.is_empty() {
            out.extend(self.fingerprints.as_flattened());
            let sum = crc32fast::hash(&out);
            out.extend(sum.to_be_bytes());
        }
        out
    }

    fn decode(bytes: &[u8]) -> Option<KnownSegments> {
        let mark = DurableMark::decode(bytes)?;
        let end = bytes.get(mark.encode().len()..)?;
        let (last, end) = match end.strip_prefix(ZXID_TAG).and_then(<[u8]>::split_first_chunk) {
            Some((zxid, rest)) => (Some(Zxid(u64::from_be_bytes(*zxid))), rest),
            None => (None, end),
        };
        let (numbers, _) = end.as_chunks();
        let fingerprints = numbers.split_last().map(|(_sum, rest)| rest.to_vec()).unwrap_or_default();
        let known = KnownSegments { mark, last, fingerprints };
        Some(if known.encode() == bytes { known } else { KnownSegments::new(mark, None) })
    }
}

fn fingerprint(disk: &mut dyn Disk, first: Zxid) -> Option<Fingerprint> {
    let identity = disk.file_identity(&FileRef::log(names::log_name(first)))?;
    let bytes = [&first.0.to_be_bytes()[..], &identity.to_be_bytes()].concat();
    Some(crc32fast::hash(&bytes).to_be_bytes())
}

/// The mark in these bytes, if they are to replace `zkctl.durable`.
pub(super) fn mark_in(file: &FileRef, bytes: &[u8]) -> Option<KnownSegments> {
    KnownSegments::decode(bytes).filter(|_| file.dir == Dir::Log && file.name == names::DURABLE)
}

/// Writes `zkctl.durable`.
pub(super) fn write(disk: &mut dyn Disk, mark: &KnownSegments) -> Result<(), DiskError> {
    let known = mark.with_present_files(disk)?;
    replace(disk, &FileRef::log(names::DURABLE), &known.encode())
}

/// Lets the mark know the files of a complete log that was moved here, or that an earlier release wrote. Otherwise later corruption
/// of a moved log could pass for a copy.
pub(super) fn renew(disk: &mut dyn Disk) -> Result<(), DiskError> {
    let Some(known) = KnownSegments::read(disk)? else { return Ok(()) };
    let present = known.with_present_files(disk)?;
    if present.fingerprints.iter().any(|found| !known.fingerprints.contains(found)) {
        // The old mark stays valid, so a full disk need not keep the server from starting.
        replace(disk, &FileRef::log(names::DURABLE), &present.encode()).ok();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_corrupt_end_leaves_the_mark_valid() {
        let mark = DurableMark { segment: Zxid(1), offset: 99, checksum: 7 };
        let fingerprints = vec![[1, 2, 3, 4], [5, 6, 7, 8]];
        let read = |bytes: &[u8]| {
            KnownSegments::decode(bytes).map(|known| (known.mark, known.last, known.fingerprints))
        };
        for last in [Some(Zxid(5)), None] {
            let bytes = KnownSegments { mark, last, fingerprints: fingerprints.clone() }.encode();
            assert_eq!(read(&bytes), Some((mark, last, fingerprints.clone())));
            for at in mark.encode().len()..bytes.len() {
                let mut corrupt = bytes.clone();
                corrupt[at] ^= 1;
                assert_eq!(read(&corrupt), Some((mark, None, Vec::new())), "flip at {at}");
                assert_eq!(read(&bytes[..at]), Some((mark, None, Vec::new())), "cut at {at}");
            }
        }
    }
}
