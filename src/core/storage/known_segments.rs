//! The end of `zkctl.durable`: which files held the log when the mark was written. `file_copy` tells a copy from corruption by it.
//!
//! Earlier releases read only the mark itself, and write nothing after it.

use super::disk::{Dir, Disk, DiskError, FileRef, read_small, replace};
use super::durable_mark::DurableMark;
use super::names;
use zkctl_proto::zxid::Zxid;

/// The mark knows this many segments, from its own one backwards. An older segment counts as a copy.
const SEGMENTS_MAX: usize = 100;

type Fingerprint = [u8; 4];

/// A durable mark, and the files that held the log up to it.
pub(super) struct KnownSegments {
    pub(super) mark: DurableMark,
    /// Empty if an earlier release wrote the mark, or if this part of the file is corrupt.
    fingerprints: Vec<Fingerprint>,
}

impl KnownSegments {
    /// `None` if there is no valid mark.
    pub(super) fn read(disk: &mut dyn Disk) -> Result<Option<KnownSegments>, DiskError> {
        let bytes = read_small(disk, &FileRef::log(names::DURABLE))?;
        Ok(bytes.and_then(|bytes| KnownSegments::decode(&bytes)))
    }

    fn on_disk(disk: &mut dyn Disk, mark: DurableMark) -> Result<KnownSegments, DiskError> {
        let logs = names::all(&disk.list(Dir::Log)?, "log");
        let marked = logs.into_iter().rev().filter(|first| *first <= mark.segment).take(SEGMENTS_MAX);
        let fingerprints = marked.filter_map(|first| fingerprint(disk, first)).collect();
        Ok(KnownSegments { mark, fingerprints })
    }

    /// Whether this segment is known to be another file than any that held the log when the mark was written.
    pub(super) fn is_other_file(&self, disk: &mut dyn Disk, first: Zxid) -> bool {
        let is_unknown = |found| !self.fingerprints.contains(&found);
        !self.fingerprints.is_empty() && fingerprint(disk, first).is_some_and(is_unknown)
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = self.mark.encode();
        if !self.fingerprints.is_empty() {
            out.extend(self.fingerprints.as_flattened());
            let sum = crc32fast::hash(&out);
            out.extend(sum.to_be_bytes());
        }
        out
    }

    fn decode(bytes: &[u8]) -> Option<KnownSegments> {
        let mark = DurableMark::decode(bytes)?;
        let (numbers, _) = bytes.get(mark.encode().len()..)?.as_chunks();
        let fingerprints = numbers.split_last().map(|(_sum, rest)| rest.to_vec()).unwrap_or_default();
        let known = KnownSegments { mark, fingerprints };
        Some(if known.encode() == bytes { known } else { KnownSegments { mark, fingerprints: Vec::new() } })
    }
}

fn fingerprint(disk: &mut dyn Disk, first: Zxid) -> Option<Fingerprint> {
    let identity = disk.file_identity(&FileRef::log(names::log_name(first)))?;
    let bytes = [&first.0.to_be_bytes()[..], &identity.to_be_bytes()].concat();
    Some(crc32fast::hash(&bytes).to_be_bytes())
}

/// The mark in these bytes, if they are to replace `zkctl.durable`.
pub(super) fn mark_in(file: &FileRef, bytes: &[u8]) -> Option<DurableMark> {
    DurableMark::decode(bytes).filter(|_| file.dir == Dir::Log && file.name == names::DURABLE)
}

/// Writes `zkctl.durable`.
pub(super) fn write(disk: &mut dyn Disk, mark: DurableMark) -> Result<(), DiskError> {
    let known = KnownSegments::on_disk(disk, mark)?;
    replace(disk, &FileRef::log(names::DURABLE), &known.encode())
}

/// Lets the mark know the files of a complete log that was moved here, or that an earlier release wrote. Otherwise later corruption
/// of a moved log could pass for a copy.
pub(super) fn renew(disk: &mut dyn Disk) -> Result<(), DiskError> {
    let Some(known) = KnownSegments::read(disk)? else { return Ok(()) };
    let present = KnownSegments::on_disk(disk, known.mark)?;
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
    fn corrupt_fingerprints_leave_the_mark_valid() {
        let mark = DurableMark { segment: Zxid(1), offset: 99, checksum: 7 };
        let fingerprints = vec![[1, 2, 3, 4], [5, 6, 7, 8]];
        let bytes = KnownSegments { mark, fingerprints: fingerprints.clone() }.encode();
        let read = |bytes: &[u8]| KnownSegments::decode(bytes).map(|known| (known.mark, known.fingerprints));
        assert_eq!(read(&bytes), Some((mark, fingerprints)));
        for at in mark.encode().len()..bytes.len() {
            let mut corrupt = bytes.clone();
            corrupt[at] ^= 1;
            assert_eq!(read(&corrupt), Some((mark, Vec::new())), "flip at {at}");
            assert_eq!(read(&bytes[..at]), Some((mark, Vec::new())), "cut at {at}");
        }
    }
}
