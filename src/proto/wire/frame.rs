//! Frames on the client port: the length as an int, then the payload.
//!
//! Deliberately absent: what a frame holds (`connect`, `request`, `reply`), and four-letter words, which are sent
//! without a frame (`words`).

use crate::jute::{self, Error, Reader};

/// Reads the first frame of `bytes`. Returns the payload, and the length of the frame with its prefix. `max` is
/// `jute.maxbuffer`: a larger length is refused before the payload has arrived, and so is a negative one. An empty
/// payload is not refused here, as in Apache ZooKeeper; no record can be read from it.
pub fn next(bytes: &[u8], max: usize) -> Result<(&[u8], usize), Error> {
    let mut reader = Reader::new(bytes);
    let len = reader.i32()?;
    match usize::try_from(len) {
        Ok(n) if n <= max => {
            let payload = reader.take(n)?;
            Ok((payload, reader.position()))
        }
        _ => Err(Error::Length(len)),
    }
}

/// A frame under construction, at the end of a buffer.
#[derive(Debug)]
#[must_use = "a frame that is not ended has no length"]
pub struct OpenFrame {
    at: usize,
}

/// Begins a frame at the end of `out`. The caller appends the payload and then calls `end`.
pub fn begin(out: &mut Vec<u8>) -> OpenFrame {
    let at = out.len();
    jute::put_i32(out, 0);
    OpenFrame { at }
}

impl OpenFrame {
    /// Offset of the payload in the buffer.
    pub fn payload_at(&self) -> usize {
        self.at + 4
    }

    /// Writes the length of everything that was appended since `begin`.
    ///
    /// # Panics
    /// If the length does not fit an int, or the buffer has been truncated to before the payload.
    pub fn end(self, out: &mut [u8]) {
        let len = out.len() - self.payload_at();
        assert!(len <= i32::MAX as usize, "a frame's length must fit an int");
        out[self.at..self.at + 4].copy_from_slice(&(len as i32).to_be_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_cut_and_made() {
        let mut out = b"before".to_vec();
        let open = begin(&mut out);
        out.extend_from_slice(b"abc");
        open.end(&mut out);
        assert_eq!(next(&out[6..], 10), Ok((&b"abc"[..], 7)));
        assert_eq!(next(&out[6..9], 10), Err(Error::Short(1)));
        assert_eq!(next(&out[6..12], 10), Err(Error::Short(1)));
    }

    #[test]
    fn bad_lengths_are_refused_before_the_payload() {
        assert_eq!(next(&(-1i32).to_be_bytes(), 10), Err(Error::Length(-1)));
        assert_eq!(next(&11i32.to_be_bytes(), 10), Err(Error::Length(11)));
        assert_eq!(next(&0i32.to_be_bytes(), 10), Ok((&b""[..], 4)));
    }
}
