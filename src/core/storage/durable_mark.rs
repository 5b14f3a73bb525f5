//! `zkctl.durable`: how far the log was known to be durable. An invalid record after this point is a torn tail, and one before it
//! is corruption. Apache servers ignore the file; it is no longer valid if one of them has written to the log since.

use zkctl_proto::jute::{self, Reader};
use zkctl_proto::zxid::Zxid;

const MAGIC: &[u8; 8] = b"zkctldm1";

/// The durable mark: everything before this point of the log was synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurableMark {
    /// The segment, by the zxid in its name.
    pub segment: Zxid,
    /// Offset after its last durable record.
    pub offset: u64,
    /// Checksum of that record; 0 if there is none.
    pub checksum: u64,
}

impl DurableMark {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        jute::put_i64(&mut out, self.segment.wire());
        jute::put_i64(&mut out, self.offset as i64);
        jute::put_i64(&mut out, self.checksum as i64);
        let sum = crc32fast::hash(&out);
        jute::put_i64(&mut out, sum.into());
        out
    }

    pub fn decode(bytes: &[u8]) -> Option<DurableMark> {
        let mut reader = Reader::new(bytes);
        if reader.take(MAGIC.len()).ok()? != MAGIC {
            return None;
        }
        let segment = Zxid::from_wire(reader.i64().ok()?)?;
        let offset = u64::try_from(reader.i64().ok()?).ok()?;
        let checksum = reader.i64().ok()? as u64;
        let sum = crc32fast::hash(&bytes[..reader.position()]);
        (reader.i64().ok()? == i64::from(sum)).then_some(DurableMark { segment, offset, checksum })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_mark_is_void() {
        let mark = DurableMark { segment: Zxid(1), offset: 99, checksum: 7 };
        let bytes = mark.encode();
        assert_eq!(DurableMark::decode(&bytes), Some(mark));
        for at in 0..bytes.len() {
            let mut corrupt = bytes.clone();
            corrupt[at] ^= 1;
            assert_eq!(DurableMark::decode(&corrupt), None, "flip at {at}");
        }
        assert_eq!(DurableMark::decode(&bytes[..20]), None);
    }
}
