//! Reads a log segment record by record, and finds out how its records end.

use super::disk::{Disk, DiskError, FileRef, read_size};
use super::names;
use bytes::Bytes;
use std::ops::Range;
use zkctl_proto::format::txn_log::{self, EndKind, Step};
use zkctl_proto::jute::Reader;
use zkctl_proto::zxid::Zxid;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    /// Offset after the last valid record.
    pub offset: u64,
    /// What is wrong with the bytes at `offset`. `None`: the file ends there, or only zeros follow.
    pub damage: Option<String>,
    /// Whether a valid record follows somewhere after the invalid one.
    pub record_follows: bool,
    /// A crash cannot have caused this invalid record: the disk has written all of these bytes, or it cannot read this part of the
    /// file, or the records belong to another segment.
    pub cannot_be_torn: bool,
}

impl End {
    fn unreadable(offset: u64, why: &str) -> End {
        let damage = Some(format!("the data at this offset cannot be read from disk ({why})"));
        End { offset, damage, record_follows: true, cannot_be_torn: true }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub zxid: Zxid,
    /// The serialised txn: header, txn, digest.
    pub bytes: Bytes,
    pub checksum: u64,
}

/// A valid record in the reader's buffer.
pub(super) struct Span {
    pub(super) zxid: Zxid,
    /// The serialised txn, in `LogReader::buffer`.
    pub(super) body: Range<usize>,
    pub(super) checksum: u64,
}

/// Reads the records of one segment. Holds only a part of the file in memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogReader {
    file: FileRef,
    /// The zxid in the file name, which the first record must have. `None` after the first record.
    first: Option<Zxid>,
    /// The field of the header that names the last txn before this segment. An Apache server writes 0.
    header: i64,
    buffer: Vec<u8>,
    /// Offset of `buffer` in the file.
    base: u64,
    /// Offset of the next record in `buffer`.
    at: usize,
    /// The most bytes of one read from the file.
    read_max: usize,
    eof: bool,
    end: Option<End>,
}

/// The most bytes after a corrupt record that are searched for a valid one. If more follow, a valid record is assumed.
const SEARCH_MAX: u64 = 512 << 20;

/// The least that a disk writes at once, in bytes.
pub(super) const SECTOR: usize = 512;

/// Whether the disk has written all of `bytes`, which stand at `offset` and whose last byte was written. Before a sector is
/// written, it holds zeros after the end of the log. So if it does not end with a zero, nothing is missing in it.
fn are_written(bytes: &[u8], offset: u64) -> bool {
    let first = SECTOR - (offset % SECTOR as u64) as usize;
    (first..=bytes.len()).step_by(SECTOR).all(|end| bytes[end - 1] != 0)
}

impl LogReader {
    /// Opens a segment. If the file header is corrupt, the segment has no records and `end` reports that.
    pub fn open(disk: &mut dyn Disk, file: FileRef) -> Result<LogReader, DiskError> {
        LogReader::open_for_slices(disk, file, usize::MAX)
    }

    /// Like `open`, for a caller that takes about `slice` bytes at a time. No more is read ahead.
    pub(super) fn open_for_slices(
        disk: &mut dyn Disk,
        file: FileRef,
        slice: usize,
    ) -> Result<LogReader, DiskError> {
        let first = names::parse(&file.name, "log");
        let mut reader = LogReader { first, read_max: slice.max(SECTOR), ..LogReader::resume(file, 0) };
        reader.fill(disk)?;
        if reader.end.is_some() {
            return Ok(reader);
        }
        match txn_log::read_header(&reader.buffer) {
            Ok(header) => {
                reader.header = header;
                reader.at = txn_log::HEADER_LEN;
            }
            Err(_) => {
                let damage = Some("the file does not begin with a log header".to_owned());
                reader.end = Some(reader.end_with(disk, 0, damage, None)?);
            }
        }
        Ok(reader)
    }

    pub(crate) fn resume(file: FileRef, offset: u64) -> LogReader {
        LogReader {
            file,
            first: None,
            header: 0,
            buffer: Vec::new(),
            base: offset,
            at: 0,
            read_max: usize::MAX,
            eof: false,
            end: None,
        }
    }

    /// Goes on with the record that begins at `offset`.
    pub(super) fn skip_to(&mut self, offset: u64) {
        self.buffer.clear();
        (self.first, self.base, self.at, self.eof) = (None, offset, 0, false);
    }

    /// The last txn before this segment; `None` if there is none, or an Apache server began the segment.
    pub(crate) fn after(&self) -> Option<Zxid> {
        Zxid::from_wire(self.header).filter(|after| *after != Zxid::ZERO)
    }

    /// Whether a zkctl server began this segment. The first segment of earlier releases looks like one of Apache's.
    pub(crate) fn is_own(&self) -> bool {
        self.header != 0
    }

    pub fn offset(&self) -> u64 {
        self.base + self.at as u64
    }

    /// How the records end; `None` until `next` has returned `None`.
    pub fn end(&self) -> Option<&End> {
        self.end.as_ref()
    }

    /// Reads the next part of the file. If the disk cannot read it, the records end here.
    fn fill(&mut self, disk: &mut dyn Disk) -> Result<(), DiskError> {
        self.buffer.drain(..self.at);
        self.base += self.at as u64;
        self.at = 0;
        let had = self.buffer.len();
        let offset = self.base + had as u64;
        self.buffer.resize(had + read_size(disk, &self.file, offset)?.min(self.read_max), 0);
        let read = match disk.read(&self.file, offset, &mut self.buffer[had..]) {
            Err(DiskError::Unreadable { why, .. }) => {
                self.end = Some(End::unreadable(self.offset(), &why));
                0
            }
            read => read?,
        };
        self.buffer.truncate(had + read);
        self.eof = read == 0;
        Ok(())
    }

    /// The end of the records at `offset`, where a record is invalid. `len` is the length of that record if its last byte is there.
    fn end_with(
        &self,
        disk: &mut dyn Disk,
        offset: u64,
        damage: Option<String>,
        len: Option<usize>,
    ) -> Result<End, DiskError> {
        if damage.is_none() {
            return Ok(End { offset, damage, record_follows: false, cannot_be_torn: false });
        }
        let Some(bytes) = self.rest(disk, offset)? else {
            return Ok(End { offset, damage, record_follows: true, cannot_be_torn: false });
        };
        let next = txn_log::find_record(&bytes[1..]).map(|at| at + 1);
        // The checksum at the beginning of a record is never zero.
        let written = len.or(next.map(|next| next + 8)).and_then(|len| bytes.get(..len));
        let cannot_be_torn = written.is_some_and(|written| are_written(written, offset));
        Ok(End { offset, damage, record_follows: next.is_some(), cannot_be_torn })
    }

    /// Completes the result of `txn_log::step`, which has seen only the buffer, by what follows in the file.
    fn check_end(&self, disk: &mut dyn Disk, end: txn_log::End) -> Result<End, DiskError> {
        let len = match end.kind {
            EndKind::Checksum { len, .. } => Some(len + txn_log::RECORD_OVERHEAD),
            _ => None,
        };
        let damage = match end.kind {
            // Only zeros follow in the buffer. The same must be true for the rest of the file.
            EndKind::Clean if self.only_zeros_follow(disk)? => None,
            EndKind::Clean => Some(describe(EndKind::Hole)),
            other => Some(describe(other)),
        };
        self.end_with(disk, end.offset, damage, len)
    }

    fn only_zeros_follow(&self, disk: &mut dyn Disk) -> Result<bool, DiskError> {
        let mut offset = self.base + self.buffer.len() as u64;
        let mut chunk = vec![0; read_size(disk, &self.file, offset)?];
        loop {
            let read = disk.read(&self.file, offset, &mut chunk)?;
            if read == 0 || !txn_log::is_zero(&chunk[..read]) {
                return Ok(read == 0);
            }
            offset += read as u64;
        }
    }

    /// An offset after which the file has only zeros, `from` at least. A preallocated file may be larger than the server's memory.
    fn end_of_content(&self, disk: &mut dyn Disk, from: u64) -> Result<u64, DiskError> {
        let (mut offset, mut end) = (from, from);
        let mut chunk = vec![0; read_size(disk, &self.file, offset)?];
        loop {
            let read = disk.read(&self.file, offset, &mut chunk)?;
            if read == 0 {
                return Ok(end);
            }
            offset += read as u64;
            if !txn_log::is_zero(&chunk[..read]) {
                end = offset;
            }
        }
    }

    /// The content from the invalid record at `offset` on. `None` if that is too much, or if the disk cannot read it: a crash does not make
    /// a part of a file unreadable, so the worst is assumed, which is that records follow.
    fn rest(&self, disk: &mut dyn Disk, offset: u64) -> Result<Option<Vec<u8>>, DiskError> {
        let len = match self.end_of_content(disk, offset) {
            Err(DiskError::Unreadable { .. }) => return Ok(None),
            end => end? - offset,
        };
        if len > SEARCH_MAX {
            return Ok(None);
        }
        let mut bytes = vec![0; len.max(1) as usize];
        let mut filled = 0;
        while filled < bytes.len() {
            match disk.read(&self.file, offset + filled as u64, &mut bytes[filled..]) {
                Ok(0) => break,
                Ok(n) => filled += n,
                Err(DiskError::Unreadable { .. }) => return Ok(None),
                Err(other) => return Err(other),
            }
        }
        Ok(Some(bytes))
    }

    pub fn next(&mut self, disk: &mut dyn Disk) -> Result<Option<Record>, DiskError> {
        Ok(self.next_span(disk)?.map(|Span { zxid, body, checksum }| Record {
            zxid,
            bytes: Bytes::copy_from_slice(&self.buffer[body]),
            checksum,
        }))
    }

    /// The part of the file that was read last.
    pub(super) fn buffer(&self) -> &[u8] {
        &self.buffer
    }

    /// Like `next`, without copying the record.
    pub(super) fn next_span(&mut self, disk: &mut dyn Disk) -> Result<Option<Span>, DiskError> {
        loop {
            let span = self.next_in_buffer();
            if span.is_some() || self.end.is_some() {
                return Ok(span);
            }
            let Step::End(end) = txn_log::step(&self.buffer[self.at..], self.offset(), self.eof) else {
                self.fill(disk)?;
                continue;
            };
            self.end = Some(match self.check_end(disk, end) {
                Err(DiskError::Unreadable { why, .. }) => End::unreadable(end.offset, &why),
                end => end?,
            });
        }
    }

    /// The next record, if it is valid and all of it is in the buffer.
    pub(super) fn next_in_buffer(&mut self) -> Option<Span> {
        if self.end.is_some() {
            return None;
        }
        let offset = self.offset();
        let Step::Record { body, used, checksum } = txn_log::step(&self.buffer[self.at..], offset, self.eof)
        else {
            return None;
        };
        let mut header = Reader::new(body);
        let Some(zxid) = header.take(12).and_then(|_| header.i64()).ok().and_then(Zxid::from_wire) else {
            let damage = Some("a record without a txn header".to_owned());
            // The checksum is valid, so a server wrote the record like this, and it is not torn.
            self.end = Some(End { offset, damage, record_follows: true, cannot_be_torn: false });
            return None;
        };
        if self.first.take().is_some_and(|first| first != zxid) {
            let damage =
                Some(format!("the first record has zxid {zxid}, which does not match the file name"));
            self.end = Some(End { offset, damage, record_follows: true, cannot_be_torn: true });
            return None;
        }
        self.at += used;
        // One byte ends the record.
        Some(Span { zxid, body: self.at - 1 - body.len()..self.at - 1, checksum: checksum.into() })
    }
}

fn describe(kind: EndKind) -> String {
    match kind {
        EndKind::Clean => "nothing".into(),
        EndKind::ShortHead => "the file ends in the middle of a record header".into(),
        EndKind::ShortBody { len } => format!("the file ends within a record of {len} bytes"),
        EndKind::BadLength { len } => format!("a record of {len} bytes"),
        EndKind::Hole => "a record without its head".into(),
        EndKind::NoEndByte { len } => format!("a record of {len} bytes has no end-of-record marker"),
        EndKind::Checksum { len, found, computed } => {
            format!(
                "a record of {len} bytes has checksum {computed:#x}, but the stored checksum is {found:#x}"
            )
        }
    }
}
