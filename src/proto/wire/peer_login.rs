//! Packets of quorum authentication (`quorum.auth.enableSasl`). On the quorum port they come before all others, on the
//! election port after the hello.

use crate::jute::{self, Error, Reader};

/// Begins each packet. No other message begins so: the first four bytes would be an unknown type, or a length of a gigabyte.
const MAGIC: i64 = 0x5f24_3501_3501_edcc;
/// Tickets of Active Directory carry group memberships, and reach 64 KB. A longer token ends the link.
const TOKEN_MAX: usize = 1 << 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The other side has to answer.
    GoesOn = 0,
    Succeeded = 1,
    Failed = -1,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerLoginPacket {
    pub progress: Progress,
    pub token: Vec<u8>,
}

impl PeerLoginPacket {
    /// Reads a packet at the beginning of `bytes`. Returns it with its length; `None` if something else begins there.
    pub fn decode(bytes: &[u8]) -> Result<Option<(PeerLoginPacket, usize)>, Error> {
        let magic = MAGIC.to_be_bytes();
        let compared = bytes.len().min(magic.len());
        if compared > 0 && bytes[..compared] != magic[..compared] {
            return Ok(None);
        }
        let mut reader = Reader::with_field_max(bytes, TOKEN_MAX);
        reader.i64()?;
        let progress = match reader.i32()? {
            0 => Progress::GoesOn,
            1 => Progress::Succeeded,
            -1 => Progress::Failed,
            value => return Err(Error::Value { field: "status", value: value.into() }),
        };
        let token = reader.buffer()?.unwrap_or_default().to_vec();
        Ok(Some((PeerLoginPacket { progress, token }, reader.position())))
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        jute::put_i64(out, MAGIC);
        jute::put_i32(out, self.progress as i32);
        jute::put_buffer(out, &self.token);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packets_survive_and_are_told_from_others() {
        let packet = PeerLoginPacket { progress: Progress::Succeeded, token: b"x".to_vec() };
        let mut bytes = Vec::new();
        packet.encode(&mut bytes);
        for length in 0..bytes.len() {
            assert!(matches!(PeerLoginPacket::decode(&bytes[..length]), Err(Error::Short(_))), "{length}");
        }
        bytes.push(7);
        assert_eq!(PeerLoginPacket::decode(&bytes), Ok(Some((packet, bytes.len() - 1))));
        assert_eq!(PeerLoginPacket::decode(&[0, 0, 0, 40]), Ok(None));
    }
}
