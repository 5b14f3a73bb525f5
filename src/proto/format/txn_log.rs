//! The txn log format: file header, records with checksums, and why a log's records end where they end.
//!
//! A log file consists of a header, records, and zeros up to its preallocated length. A record consists of the Adler-32
//! of its body (long), the body's length (int), the body, and the byte `B`.
//!
//! Deliberately absent: which corruption may be cut off (`storage` knows how far the log was durable), and the format of
//! the body (`wire::txn`).

use crate::jute::{self, Error, Reader};
use crate::limits;
use crate::mutant;
use crate::wire::txn::TxnHeader;

/// `ZKLG`.
pub const MAGIC: i32 = 0x5a4b_4c47;
pub const VERSION: i32 = 2;
/// Length of the file header, in bytes.
pub const HEADER_LEN: usize = 16;
/// Length of a record without its body, in bytes.
pub const RECORD_OVERHEAD: usize = RECORD_HEAD + 1;
/// The last byte of every record.
pub const RECORD_END: u8 = b'B';

/// Length of a record's checksum and length fields, in bytes.
const RECORD_HEAD: usize = 12;

/// Appends the file header to `out`. `after` is the zxid of the last txn before this file, or -1 if there is none.
///
/// Apache calls this field the database id. It writes 0 and does not read it.
pub fn write_header(out: &mut Vec<u8>, after: i64) {
    jute::put_i32(out, MAGIC);
    jute::put_i32(out, VERSION);
    jute::put_i64(out, after);
}

/// Checks the file header; returns the zxid that is stored in it (see `write_header`).
pub fn read_header(bytes: &[u8]) -> Result<i64, Error> {
    let mut reader = Reader::new(bytes);
    for (field, expected) in [("magic", MAGIC), ("version", VERSION)] {
        let value = reader.i32()?;
        if value != expected {
            return Err(Error::Value { field, value: value.into() });
        }
    }
    reader.i64()
}

fn checksum(body: &[u8]) -> u32 {
    simd_adler32::adler32(&body)
}

/// Appends a record with this body (a serialised txn) to `out`; returns the body's checksum.
///
/// # Panics
/// If the body is empty (the record would read as the end of the log) or longer than `limits::RECORD_BYTES_MAX`.
pub fn write_record(out: &mut Vec<u8>, body: &[u8]) -> u32 {
    out.reserve(body.len() + RECORD_OVERHEAD);
    write_record_with(out, body, |out| out.extend_from_slice(body))
}

/// Like `write_record`, with `put_body` to append the body.
#[inline]
pub fn write_record_with(out: &mut Vec<u8>, body: &[u8], put_body: impl FnOnce(&mut Vec<u8>)) -> u32 {
    assert!(!body.is_empty() && body.len() <= limits::RECORD_BYTES_MAX, "a txn of {} bytes", body.len());
    let checksum = checksum(body);
    jute::put_i64(out, i64::from(checksum));
    jute::put_vec_len(out, body.len());
    put_body(out);
    out.push(RECORD_END);
    checksum
}

/// Why the records of a log end at some offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EndKind {
    /// The file ends here, or only zeros follow. A log that was written completely ends like this.
    Clean,
    /// The file ends within a record's checksum and length fields.
    ShortHead,
    /// The file ends within a record's body or before its end byte.
    ShortBody {
        /// Length of the body according to the record.
        len: usize,
    },
    /// The length field is negative or larger than `limits::RECORD_BYTES_MAX`.
    BadLength { len: i32 },
    /// The length field is 0, but other bytes follow: a crash kept the record's beginning from the disk.
    Hole,
    /// The body is not followed by the end byte.
    NoEndByte { len: usize },
    /// The stored checksum is not that of the body.
    Checksum { len: usize, found: i64, computed: u32 },
}

/// What follows the place where the records end, as far as the bytes were passed to `step`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Follows {
    /// Only zeros, or nothing.
    Nothing,
    /// A valid record, directly after the corrupt one. So the corruption is not at the end of the log.
    ValidRecord {
        /// Offset of the valid record in the file.
        offset: u64,
    },
    Bytes,
}

/// Where and why the records of a log end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct End {
    /// Offset in the file after the last valid record, where the next record would be appended.
    pub offset: u64,
    pub kind: EndKind,
    /// What follows the corrupt record.
    pub follows: Follows,
}

impl End {
    /// Whether the log ends without corruption.
    pub fn is_clean(&self) -> bool {
        self.kind == EndKind::Clean
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step<'a> {
    Record {
        /// The serialised txn.
        body: &'a [u8],
        /// Length of the whole record, in bytes.
        used: usize,
        checksum: u32,
    },
    /// The record is not complete yet: pass at least this many more bytes.
    More(usize),
    /// There is no valid record here.
    End(End),
}

/// Reads the record at the beginning of `bytes`, which stand at `offset` in the file. With `at_eof` the file ends where
/// `bytes` end; without it, an incomplete record returns `Step::More`.
pub fn step(bytes: &[u8], offset: u64, at_eof: bool) -> Step<'_> {
    let Some(head) = bytes.get(..RECORD_HEAD) else {
        return match at_eof {
            false => Step::More(RECORD_HEAD - bytes.len()),
            true if is_zero(bytes) => end(bytes, offset, EndKind::Clean, bytes.len()),
            true => end(bytes, offset, EndKind::ShortHead, bytes.len()),
        };
    };
    let mut reader = Reader::new(head);
    let (Ok(found), Ok(len)) = (reader.i64(), reader.i32()) else {
        return end(bytes, offset, EndKind::ShortHead, bytes.len());
    };
    if len == 0 {
        let kind = if is_zero(bytes) { EndKind::Clean } else { EndKind::Hole };
        return end(bytes, offset, kind, RECORD_HEAD);
    }
    let body_len = match usize::try_from(len) {
        Ok(n) if n <= limits::RECORD_BYTES_MAX => n,
        _ => return end(bytes, offset, EndKind::BadLength { len }, RECORD_HEAD),
    };
    let used = body_len + RECORD_OVERHEAD;
    if bytes.len() < used {
        return match at_eof {
            false => Step::More(used - bytes.len()),
            true => end(bytes, offset, EndKind::ShortBody { len: body_len }, bytes.len()),
        };
    }
    let body = &bytes[RECORD_HEAD..RECORD_HEAD + body_len];
    let computed = checksum(body);
    if bytes[used - 1] != RECORD_END {
        return end(bytes, offset, EndKind::NoEndByte { len: body_len }, used);
    }
    if mutant!(found != i64::from(computed), LogChecksumIgnored => false) {
        return end(bytes, offset, EndKind::Checksum { len: body_len, found, computed }, used);
    }
    Step::Record { body, used, checksum: computed }
}

/// The end of the records at `offset`. The corrupt record, if any, takes the first `next` of `bytes`.
fn end(bytes: &[u8], offset: u64, kind: EndKind, next: usize) -> Step<'static> {
    let rest = bytes.get(next..).unwrap_or_default();
    let follows = if is_zero(rest) {
        Follows::Nothing
    } else if is_record(rest) {
        Follows::ValidRecord { offset: offset + next as u64 }
    } else {
        Follows::Bytes
    };
    Step::End(End { offset, kind, follows })
}

/// Whether `bytes` begin with a valid record.
fn is_record(bytes: &[u8]) -> bool {
    let mut reader = Reader::with_field_max(bytes, limits::RECORD_BYTES_MAX);
    let (Ok(found), Ok(Some(body))) = (reader.i64(), reader.buffer()) else { return false };
    !body.is_empty() && reader.u8() == Ok(RECORD_END) && found == i64::from(checksum(body))
}

/// Position of the first valid record in `bytes`, which may begin in the middle of a record. If one is found after a
/// corrupt place, the corruption is not at the end of the log.
pub fn find_record(bytes: &[u8]) -> Option<usize> {
    let at_least = RECORD_OVERHEAD + TxnHeader::LEN;
    let candidates = 0..(bytes.len() + 1).saturating_sub(at_least);
    // A record begins with its checksum as a long: four zero bytes, then four that are never all zero. This quick test
    // rules out most positions.
    candidates.filter(|&at| bytes[at..at + 4] == [0; 4] && bytes[at + 4..at + 8] != [0; 4]).find(|&at| {
        let len = u32::from_be_bytes([bytes[at + 8], bytes[at + 9], bytes[at + 10], bytes[at + 11]]) as usize;
        let end = at + RECORD_HEAD + len;
        len >= TxnHeader::LEN && bytes.get(end) == Some(&RECORD_END) && is_record(&bytes[at..=end])
    })
}

pub fn is_zero(bytes: &[u8]) -> bool {
    let (blocks, rest) = bytes.as_chunks::<64>();
    blocks.iter().all(|b| b == &[0; 64]) && rest.iter().all(|&b| b == 0)
}

/// Iterates over the records of a log that is completely in memory.
#[derive(Clone, Debug)]
pub struct Records<'a> {
    bytes: &'a [u8],
    at: usize,
    base: u64,
    end: Option<End>,
}

impl<'a> Records<'a> {
    /// `bytes` begin with a record, at `offset` in the file, and reach to the end of the file.
    pub fn new(bytes: &'a [u8], offset: u64) -> Records<'a> {
        Records { bytes, at: 0, base: offset, end: None }
    }

    /// Where and why the records end; `None` until the iterator has returned `None`.
    pub fn end(&self) -> Option<End> {
        self.end
    }
}

impl<'a> Iterator for Records<'a> {
    /// The record's offset in the file, and its body.
    type Item = (u64, &'a [u8]);

    fn next(&mut self) -> Option<(u64, &'a [u8])> {
        if self.end.is_some() {
            return None;
        }
        let offset = self.base + self.at as u64;
        match step(&self.bytes[self.at..], offset, true) {
            Step::Record { body, used, .. } => {
                self.at += used;
                Some((offset, body))
            }
            Step::End(end) => {
                self.end = Some(end);
                None
            }
            Step::More(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(bodies: &[&[u8]]) -> Vec<u8> {
        let mut out = Vec::new();
        for body in bodies {
            write_record(&mut out, body);
        }
        out
    }

    fn scan(bytes: &[u8]) -> (usize, End) {
        let mut records = Records::new(bytes, 16);
        let count = records.by_ref().count();
        (count, records.end().unwrap())
    }

    #[test]
    fn the_header_is_read_and_others_refused() {
        let mut out = Vec::new();
        write_header(&mut out, 0);
        assert_eq!(out.len(), HEADER_LEN);
        assert_eq!(read_header(&out), Ok(0));
        assert!(read_header(&out[..15]).is_err());
        out[7] = 3;
        assert!(matches!(read_header(&out), Err(Error::Value { field: "version", .. })));
    }

    #[test]
    fn clean_ends() {
        let mut bytes = log(&[b"one", b"three"]);
        let end = 16 + bytes.len() as u64;
        assert_eq!(scan(&bytes), (2, End { offset: end, kind: EndKind::Clean, follows: Follows::Nothing }));
        for zeros in [1, 11, 12, 500] {
            bytes.resize(end as usize - 16 + zeros, 0);
            assert_eq!(scan(&bytes).1.kind, EndKind::Clean, "{zeros} zeros");
        }
    }

    #[test]
    fn every_cut_is_a_torn_tail() {
        let first = log(&[b"one"]).len();
        let bytes = log(&[b"one", b"three"]);
        for cut in first + 1..bytes.len() {
            let (count, end) = scan(&bytes[..cut]);
            assert_eq!((count, end.offset), (1, 16 + first as u64), "cut at {cut}");
            // The checksum's leading zeros alone look like padding.
            if cut - first > 4 {
                assert!(matches!(end.kind, EndKind::ShortHead | EndKind::ShortBody { .. }), "cut at {cut}");
            }
            assert!(matches!(step(&bytes[first..cut], 0, false), Step::More(_)));
        }
    }

    #[test]
    fn damage_before_a_valid_record_is_told_from_damage_at_the_end() {
        let first = log(&[b"one"]).len();
        let mut bytes = log(&[b"one", b"three", b"four"]);
        bytes[first + 13] ^= 1;
        let (count, end) = scan(&bytes);
        let third = 16 + log(&[b"one", b"three"]).len() as u64;
        assert_eq!(count, 1);
        assert!(matches!(end.kind, EndKind::Checksum { len: 5, .. }));
        assert_eq!(end.follows, Follows::ValidRecord { offset: third });

        bytes.truncate(third as usize - 16);
        assert_eq!(scan(&bytes).1.follows, Follows::Nothing);
        let end_byte = bytes.len() - 1;
        bytes[end_byte] = 0;
        assert_eq!(scan(&bytes).1.kind, EndKind::NoEndByte { len: 5 });
    }

    #[test]
    fn holes_and_absurd_lengths() {
        let first = log(&[b"one"]).len();
        let mut bytes = log(&[b"one", b"three"]);
        bytes[first..first + 12].fill(0);
        assert_eq!(scan(&bytes).1.kind, EndKind::Hole);
        bytes[first + 8..first + 12].copy_from_slice(&(-5i32).to_be_bytes());
        assert_eq!(scan(&bytes).1.kind, EndKind::BadLength { len: -5 });
        bytes[first + 8..first + 12].copy_from_slice(&i32::MAX.to_be_bytes());
        assert_eq!(scan(&bytes).1.kind, EndKind::BadLength { len: i32::MAX });
    }
}
