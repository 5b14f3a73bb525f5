//! The snapshot format.
//!
//! A snapshot file consists of:
//! - a header;
//! - the body: sessions, the ACL table, the znodes (parents first), and the path `"/"` as the end mark;
//! - a seal: the checksum of all bytes before it, and `"/"`;
//! - two optional sections, each followed by a seal: the tree's digest, and the last processed zxid.
//!
//! A SNAP transfer carries only the body. The checksum is one Adler-32 over the whole file; it is not reset after a
//! seal. Deliberately absent: compression (`compressed`), file names, the tree.

use crate::jute::{self, Error, Reader};
use crate::wire::acl::AclList;
use crate::wire::txn::DIGEST_VERSION;
use crate::zxid::Zxid;
use simd_adler32::Adler32;
use thiserror::Error as ThisError;

/// `ZKSN`.
pub const MAGIC: i32 = 0x5a4b_534e;
pub const VERSION: i32 = 2;
/// Length of the file header, in bytes.
pub const HEADER_LEN: usize = 16;
/// The path that follows the last znode and the checksum of every seal.
pub const END_PATH: &str = "/";
/// The last bytes of every complete, uncompressed snapshot: `"/"` as a string.
pub const END_MARK: [u8; 5] = [0, 0, 0, 1, b'/'];
/// The most bytes that can follow the body.
pub const TAIL_MAX: usize = 3 * SEAL_LEN + 20 + 8;
/// ACL id of `world:anyone` with all permissions. The ACL table does not list it.
pub const OPEN_ACL_ID: i64 = -1;

const SEAL_LEN: usize = 8 + END_MARK.len();

#[derive(Clone, Copy, Debug, PartialEq, Eq, ThisError)]
pub enum SnapshotError {
    /// The file does not begin with the magic number and version of a snapshot.
    #[error("not a snapshot of version 2")]
    Header,
    /// A seal holds another checksum than that of the bytes before it.
    #[error("the stored checksum is {found:#x}, but the computed checksum is {computed:#x}")]
    Checksum { found: i64, computed: i64 },
    /// A record or a seal is malformed or cut short.
    #[error("{0}")]
    Jute(#[from] Error),
}

/// Whether an uncompressed snapshot was written completely, judged by the last bytes of its file.
pub fn is_complete(last: &[u8]) -> bool {
    last.ends_with(&END_MARK)
}

/// A znode's stat as it is stored in snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredStat {
    /// Zxid of the txn that created the znode.
    pub czxid: i64,
    /// Zxid of the txn that last set the data.
    pub mzxid: i64,
    /// Time of creation, in wall-clock milliseconds.
    pub ctime: i64,
    /// Time of the last change of the data, in wall-clock milliseconds.
    pub mtime: i64,
    /// Number of changes of the data.
    pub version: i32,
    /// Number of created children. Unlike the `cversion` that clients see, it does not count deletions.
    pub cversion: i32,
    /// Number of changes of the ACL.
    pub aversion: i32,
    /// The session that owns an ephemeral znode; a special value for containers and TTL znodes; otherwise 0.
    pub owner: i64,
    /// Zxid of the txn that last created or deleted a child.
    pub pzxid: i64,
}

impl StoredStat {
    /// Length of a stored stat, in bytes.
    pub const LEN: usize = 60;

    #[inline]
    pub fn read(reader: &mut Reader<'_>) -> Result<StoredStat, Error> {
        Ok(StoredStat {
            czxid: reader.i64()?,
            mzxid: reader.i64()?,
            ctime: reader.i64()?,
            mtime: reader.i64()?,
            version: reader.i32()?,
            cversion: reader.i32()?,
            aversion: reader.i32()?,
            owner: reader.i64()?,
            pzxid: reader.i64()?,
        })
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        let mut raw = [0; StoredStat::LEN];
        raw[0..8].copy_from_slice(&self.czxid.to_be_bytes());
        raw[8..16].copy_from_slice(&self.mzxid.to_be_bytes());
        raw[16..24].copy_from_slice(&self.ctime.to_be_bytes());
        raw[24..32].copy_from_slice(&self.mtime.to_be_bytes());
        raw[32..36].copy_from_slice(&self.version.to_be_bytes());
        raw[36..40].copy_from_slice(&self.cversion.to_be_bytes());
        raw[40..44].copy_from_slice(&self.aversion.to_be_bytes());
        raw[44..52].copy_from_slice(&self.owner.to_be_bytes());
        raw[52..60].copy_from_slice(&self.pzxid.to_be_bytes());
        out.extend_from_slice(&raw);
    }

    /// The stat as input of the znode's digest. The fields have another order than on disk (`DigestCalculator`).
    #[inline]
    pub fn digest_bytes(&self) -> [u8; StoredStat::LEN] {
        let mut raw = [0; StoredStat::LEN];
        raw[0..8].copy_from_slice(&self.czxid.to_be_bytes());
        raw[8..16].copy_from_slice(&self.mzxid.to_be_bytes());
        raw[16..24].copy_from_slice(&self.pzxid.to_be_bytes());
        raw[24..32].copy_from_slice(&self.ctime.to_be_bytes());
        raw[32..40].copy_from_slice(&self.mtime.to_be_bytes());
        raw[40..44].copy_from_slice(&self.version.to_be_bytes());
        raw[44..48].copy_from_slice(&self.cversion.to_be_bytes());
        raw[48..52].copy_from_slice(&self.aversion.to_be_bytes());
        raw[52..60].copy_from_slice(&self.owner.to_be_bytes());
        raw
    }
}

/// One znode in a snapshot's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeRecord<'a> {
    /// The full path; empty for the root.
    pub path: &'a str,
    /// The data; `None` is stored as null.
    pub data: Option<&'a [u8]>,
    /// Id of the znode's ACL in the ACL table.
    pub acl_id: i64,
    pub stat: StoredStat,
}

impl<'a> NodeRecord<'a> {
    /// Reads the next znode; `None` at the end of the body.
    #[inline]
    pub fn read(reader: &mut Reader<'a>) -> Result<Option<NodeRecord<'a>>, Error> {
        let path = reader.string()?;
        if path == END_PATH {
            return Ok(None);
        }
        let data = reader.buffer()?;
        Ok(Some(NodeRecord { path, data, acl_id: reader.i64()?, stat: StoredStat::read(reader)? }))
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        jute::put_string(out, self.path);
        jute::put_buffer_or_null(out, self.data);
        jute::put_i64(out, self.acl_id);
        self.stat.write(out);
    }
}

/// Reads the number of entries of the session list or the ACL table.
pub fn read_count(reader: &mut Reader<'_>) -> Result<usize, Error> {
    let count = reader.i32()?;
    usize::try_from(count).map_err(|_| Error::Length(count))
}

/// Reads one entry of the session list: session id and timeout in milliseconds.
pub fn read_session(reader: &mut Reader<'_>) -> Result<(i64, i32), Error> {
    Ok((reader.i64()?, reader.i32()?))
}

pub fn write_session(out: &mut Vec<u8>, session: i64, timeout_ms: i32) {
    jute::put_i64(out, session);
    jute::put_i32(out, timeout_ms);
}

/// Reads one entry of the ACL table: id and ACL.
pub fn read_acl<'a>(reader: &mut Reader<'a>) -> Result<(i64, AclList<'a>), Error> {
    Ok((reader.i64()?, AclList::read(reader)?))
}

pub fn write_acl(out: &mut Vec<u8>, id: i64, acl: AclList<'_>) {
    jute::put_i64(out, id);
    out.extend_from_slice(acl.raw());
}

/// Writes what surrounds a snapshot's body, and computes the checksum.
///
/// Call `begin`, pass every byte of the body to `cover` in order, then call `finish`. The caller writes the body.
#[derive(Clone)]
pub struct Writer {
    adler: Adler32,
}

impl Writer {
    pub fn begin(out: &mut Vec<u8>) -> Writer {
        let from = out.len();
        jute::put_i32(out, MAGIC);
        jute::put_i32(out, VERSION);
        jute::put_i64(out, -1);
        let mut writer = Writer { adler: Adler32::new() };
        writer.cover(&out[from..]);
        writer
    }

    /// Includes bytes of the body in the checksum.
    pub fn cover(&mut self, bytes: &[u8]) {
        self.adler.write(bytes);
    }

    /// Appends everything that follows the body: the seals, and the sections with the tree's digest at `zxid` and with
    /// `zxid` itself.
    pub fn finish(mut self, out: &mut Vec<u8>, zxid: Zxid, digest: u64) {
        self.seal(out);
        let from = out.len();
        jute::put_i64(out, zxid.wire());
        jute::put_i32(out, DIGEST_VERSION);
        jute::put_i64(out, digest as i64);
        self.cover(&out[from..]);
        self.seal(out);
        let from = out.len();
        jute::put_i64(out, zxid.wire());
        self.cover(&out[from..]);
        self.seal(out);
    }

    fn seal(&mut self, out: &mut Vec<u8>) {
        let from = out.len();
        jute::put_i64(out, i64::from(self.adler.finish()));
        out.extend_from_slice(&END_MARK);
        self.cover(&out[from..]);
    }
}

/// The optional sections after a snapshot's body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tail {
    /// A zxid, and the tree's digest at that zxid. `None` if the section is absent, has a digest of another version, or
    /// zxid 0. In Apache's snapshots this zxid may be lower or higher than the one in the file name.
    pub digest: Option<(i64, u64)>,
    /// The last processed zxid; `None` if the section is absent. In Apache's snapshots it may be higher than the zxid
    /// in the file name, never lower. Replay begins after the zxid in the file name.
    pub last_zxid: Option<i64>,
}

/// Checks the header and the checksums of a snapshot that is being read.
///
/// Call `begin` with the header, pass every byte of the body to `cover` in order, then call `tail` with the rest.
#[derive(Clone)]
pub struct Verifier {
    adler: Adler32,
}

impl Verifier {
    /// Checks the header. `header` holds the first `HEADER_LEN` bytes of the file.
    pub fn begin(header: &[u8]) -> Result<Verifier, SnapshotError> {
        let mut reader = Reader::new(header);
        if reader.i32()? != MAGIC || reader.i32()? != VERSION {
            return Err(SnapshotError::Header);
        }
        reader.i64()?;
        let mut verifier = Verifier { adler: Adler32::new() };
        verifier.cover(&header[..HEADER_LEN]);
        Ok(verifier)
    }

    /// Includes bytes of the body in the checksum.
    pub fn cover(&mut self, bytes: &[u8]) {
        self.adler.write(bytes);
    }

    /// Reads and checks everything from the end of the body to the end of the file. The two sections are optional; the
    /// seal after the body, and one after each section, are required.
    pub fn tail(mut self, bytes: &[u8]) -> Result<Tail, SnapshotError> {
        let mut reader = Reader::new(bytes);
        let mut tail = Tail::default();
        self.seal(&mut reader)?;
        if reader.is_done() {
            return Ok(tail);
        }
        // A server with digests turned off writes only the last zxid: 8 bytes and a seal.
        if reader.rest().len() != 8 + SEAL_LEN {
            let (zxid, version, digest) = self.covered(&mut reader, |r| {
                let (zxid, version) = (r.i64()?, r.i32()?);
                // Before digest version 2 the digest was a hexadecimal string.
                let digest = if version < DIGEST_VERSION {
                    r.string_or_null()?;
                    0
                } else {
                    r.i64()?
                };
                Ok((zxid, version, digest as u64))
            })?;
            tail.digest = (version == DIGEST_VERSION && zxid > 0).then_some((zxid, digest));
            self.seal(&mut reader)?;
        }
        if !reader.is_done() {
            tail.last_zxid = Some(self.covered(&mut reader, |r| r.i64())?);
            self.seal(&mut reader)?;
        }
        reader.finish()?;
        Ok(tail)
    }

    /// Reads a value and includes its bytes in the checksum.
    fn covered<'a, T>(
        &mut self,
        reader: &mut Reader<'a>,
        read: impl FnOnce(&mut Reader<'a>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let before = reader.rest();
        let from = reader.position();
        let value = read(reader)?;
        self.cover(&before[..reader.position() - from]);
        Ok(value)
    }

    fn seal(&mut self, reader: &mut Reader<'_>) -> Result<(), SnapshotError> {
        let computed = i64::from(self.adler.finish());
        let (found, mark) = self.covered(reader, |r| Ok((r.i64()?, r.string()? == END_PATH)))?;
        if found != computed {
            return Err(SnapshotError::Checksum { found, computed });
        }
        if !mark {
            return Err(SnapshotError::Jute(Error::Value { field: "path", value: 0 }));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file() -> Vec<u8> {
        let mut out = Vec::new();
        let mut writer = Writer::begin(&mut out);
        let from = out.len();
        out.extend_from_slice(b"body");
        writer.cover(&out[from..]);
        writer.finish(&mut out, Zxid(9), 77);
        out
    }

    fn read(file: &[u8]) -> Result<Tail, SnapshotError> {
        let mut verifier = Verifier::begin(&file[..HEADER_LEN])?;
        verifier.cover(&file[HEADER_LEN..HEADER_LEN + 4]);
        verifier.tail(&file[HEADER_LEN + 4..])
    }

    #[test]
    fn a_whole_file_is_verified() {
        let file = file();
        assert!(is_complete(&file[file.len() - 5..]));
        assert_eq!(file.len() - HEADER_LEN - 4, TAIL_MAX);
        assert_eq!(read(&file), Ok(Tail { digest: Some((9, 77)), last_zxid: Some(9) }));
    }

    #[test]
    fn sections_may_be_absent_but_nothing_may_be_cut_or_changed() {
        let file = file();
        let body_end = HEADER_LEN + 4;
        let whole = [body_end + SEAL_LEN, body_end + 2 * SEAL_LEN + 20, file.len()];
        for cut in body_end..=file.len() {
            assert_eq!(read(&file[..cut]).is_ok(), whole.contains(&cut), "cut at {cut}");
        }
        for at in 0..file.len() {
            let mut bad = file.clone();
            bad[at] ^= 1;
            assert!(read(&bad).is_err(), "flipped at {at}");
        }
    }

    #[test]
    fn records_survive() {
        let stat = StoredStat { czxid: 1, mzxid: 2, pzxid: 3, version: 4, ..StoredStat::default() };
        let node = NodeRecord { path: "/a", data: Some(b"x"), acl_id: 5, stat };
        let mut out = Vec::new();
        node.write(&mut out);
        jute::put_string(&mut out, END_PATH);
        let mut reader = Reader::new(&out);
        assert_eq!(NodeRecord::read(&mut reader), Ok(Some(node)));
        assert_eq!(NodeRecord::read(&mut reader), Ok(None));
    }
}
