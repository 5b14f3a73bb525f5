//! Compressed snapshots (`snapshot.compression.method`), as Apache ZooKeeper writes them: a gzip file, or the format of
//! snappy-java.
//!
//! Inside is an ordinary snapshot. Each part is compressed by itself, so that the disk's thread can do it without any state.

use super::snapshot::END_MARK;
use crate::limits;
use flate2::write::GzDecoder;
use flate2::{Compress, Crc, FlushCompress};
use std::io::Write as _;

/// What a gzip file begins with, without a name and a time.
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
/// What follows the content of a gzip file: its checksum and its length.
const GZIP_END_LEN: usize = 8;
/// The beginning of the format of snappy-java: a magic number, its version, and the oldest version that can read it.
const SNAPPY_HEADER: [u8; 16] = [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1];
/// Bytes that snappy-java compresses at a time.
const SNAPPY_BLOCK: usize = 32 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Compression {
    Gzip,
    Snappy,
}

impl Compression {
    /// The value of `snapshot.compression.method`, and the end of the file names.
    pub fn method(self) -> &'static str {
        match self {
            Compression::Gzip => "gz",
            Compression::Snappy => "snappy",
        }
    }

    pub fn part(self, bytes: &[u8]) -> Vec<u8> {
        match self {
            Compression::Gzip => deflate(bytes),
            Compression::Snappy => {
                let mut out = Vec::with_capacity(bytes.len() / 2);
                for block in bytes.chunks(SNAPPY_BLOCK) {
                    let from = out.len();
                    out.resize(from + 4 + snap::raw::max_compress_len(block.len()), 0);
                    // It only fails for blocks of more than 4 GB or too small a buffer.
                    let len = snap::raw::Encoder::new().compress(block, &mut out[from + 4..]).unwrap_or(0);
                    out[from..from + 4].copy_from_slice(&(len as u32).to_be_bytes());
                    out.truncate(from + 4 + len);
                }
                out
            }
        }
    }

    /// Whether a compressed snapshot was surely written to its end, judged by the last `COMPLETE_LEN` bytes of its file. A
    /// gzip file of Apache's does not show it.
    pub fn is_complete(self, last: &[u8]) -> bool {
        match self {
            Compression::Gzip => last.len() == Compression::COMPLETE_LEN && last.starts_with(&END_MARK),
            Compression::Snappy => last.ends_with(&END_MARK),
        }
    }

    pub const COMPLETE_LEN: usize = END_MARK.len() + GZIP_END_LEN;
}

/// Compresses bytes to whole blocks that refer to nothing before them.
fn deflate(bytes: &[u8]) -> Vec<u8> {
    let mut compress = Compress::new(flate2::Compression::fast(), false);
    let mut out = Vec::with_capacity(bytes.len() / 2 + 64);
    loop {
        let rest = &bytes[compress.total_in() as usize..];
        // It only fails if it is called wrongly.
        let _ = compress.compress_vec(rest, &mut out, FlushCompress::Sync);
        if out.len() < out.capacity() {
            return out;
        }
        out.reserve(bytes.len() / 2 + 64);
    }
}

/// The state of a compressed file that is being written: what its end has to say about the parts.
#[derive(Debug)]
pub struct Compressor {
    pub compression: Compression,
    covered: Crc,
}

impl Compressor {
    /// Appends the beginning of the file to `out`.
    pub fn begin(compression: Compression, out: &mut Vec<u8>) -> Compressor {
        match compression {
            Compression::Gzip => out.extend(GZIP_HEADER),
            Compression::Snappy => out.extend(SNAPPY_HEADER),
        }
        Compressor { compression, covered: Crc::new() }
    }

    /// Notes the next part, which the caller writes as `Compression::part` returns it.
    pub fn cover(&mut self, part: &[u8]) {
        if self.compression == Compression::Gzip {
            self.covered.update(part);
        }
    }

    /// The end of the file. `last` is the last part, of at most 64 KB.
    pub fn end(mut self, last: &[u8]) -> Vec<u8> {
        if self.compression == Compression::Snappy {
            return self.compression.part(last);
        }
        self.covered.update(last);
        // The last block is stored as it is. So the end of the file shows that the snapshot is complete.
        let len = last.len() as u16;
        let mut out = vec![1];
        out.extend([len.to_le_bytes(), (!len).to_le_bytes()].concat());
        out.extend(last);
        out.extend(self.covered.sum().to_le_bytes());
        out.extend(self.covered.amount().to_le_bytes());
        out
    }
}

/// Expands a compressed file, part by part.
#[derive(Debug)]
pub enum Expander {
    Gzip(Box<GzDecoder<Vec<u8>>>),
    /// What was received and is no whole block yet.
    Snappy(Vec<u8>),
}

impl Expander {
    pub fn new(compression: Compression) -> Expander {
        match compression {
            Compression::Gzip => Expander::Gzip(Box::new(GzDecoder::new(Vec::new()))),
            Compression::Snappy => Expander::Snappy(Vec::new()),
        }
    }

    /// Returns what the next bytes of the file expand to. Fails if they are not in this format.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Vec<u8>, String> {
        match self {
            Expander::Gzip(decoder) => {
                decoder.write_all(bytes).map_err(|e| e.to_string())?;
                Ok(std::mem::take(decoder.get_mut()))
            }
            Expander::Snappy(pending) => {
                pending.extend_from_slice(bytes);
                let mut out = Vec::new();
                let mut at = 0;
                while let Some(len) = next_block(&pending[at..], &mut out)? {
                    at += len;
                }
                pending.drain(..at);
                Ok(out)
            }
        }
    }

    /// Returns the rest at the end of the file. Fails if the file is incomplete.
    pub fn end(self) -> Result<Vec<u8>, String> {
        match self {
            Expander::Gzip(decoder) => decoder.finish().map_err(|e| e.to_string()),
            Expander::Snappy(pending) if pending.is_empty() => Ok(Vec::new()),
            Expander::Snappy(_) => Err("the file ends within a block".into()),
        }
    }
}

/// Expands the block or skips the header at the beginning of `bytes`. Returns its length; `None` if it is incomplete.
fn next_block(bytes: &[u8], out: &mut Vec<u8>) -> Result<Option<usize>, String> {
    let Some(first) = bytes.first_chunk::<4>() else { return Ok(None) };
    if *first == SNAPPY_HEADER[..4] {
        return Ok((bytes.len() >= SNAPPY_HEADER.len()).then_some(SNAPPY_HEADER.len()));
    }
    let len = usize::try_from(i32::from_be_bytes(*first)).map_err(|_| "a block has a negative length")?;
    if len > limits::RECORD_BYTES_MAX {
        return Err(format!("a block of {len} bytes is too large"));
    }
    let Some(block) = bytes.get(4..4 + len) else { return Ok(None) };
    if snap::raw::decompress_len(block).map_err(|e| e.to_string())? > limits::RECORD_BYTES_MAX {
        return Err("a block expands to too many bytes".into());
    }
    out.extend(snap::raw::Decoder::new().decompress_vec(block).map_err(|e| e.to_string())?);
    Ok(Some(4 + len))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expand(compression: Compression, file: &[u8], part: usize) -> Result<Vec<u8>, String> {
        let mut expander = Expander::new(compression);
        let mut out = Vec::new();
        for bytes in file.chunks(part) {
            out.extend(expander.push(bytes)?);
        }
        out.extend(expander.end()?);
        Ok(out)
    }

    fn compressed(compression: Compression, content: &[u8], part: usize) -> Vec<u8> {
        let mut file = Vec::new();
        let mut compressor = Compressor::begin(compression, &mut file);
        for bytes in content.chunks(part) {
            compressor.cover(bytes);
            file.extend(compression.part(bytes));
        }
        file.extend(compressor.end(&END_MARK));
        file
    }

    #[test]
    fn files_are_expanded_whatever_parts_they_come_in() {
        let content: Vec<u8> = (0..50_000u32).flat_map(|n| (n / 7 * 77_777).to_be_bytes()).collect();
        let whole = [&content, &END_MARK[..]].concat();
        for compression in [Compression::Gzip, Compression::Snappy] {
            for written in [1000, 70_000, content.len()] {
                let file = compressed(compression, &content, written);
                assert!(file.len() < content.len(), "{compression:?}: {} bytes", file.len());
                for part in [17, 4096, file.len()] {
                    assert_eq!(
                        expand(compression, &file, part).as_ref(),
                        Ok(&whole),
                        "{compression:?} {part}"
                    );
                }
                assert!(
                    expand(compression, &file[..file.len() - 1], 100).is_err(),
                    "{compression:?} cut short"
                );
                let last = |end: usize| &file[end - Compression::COMPLETE_LEN..end];
                assert!(compression.is_complete(last(file.len())), "{compression:?}");
                assert!(!compression.is_complete(last(file.len() - 1)), "{compression:?} cut short");
            }
            assert!(expand(compression, b"\x7f\xff\xff\xffno such file", 100).is_err(), "{compression:?}");
        }
    }

    /// Bytes that cannot be compressed become more.
    #[test]
    fn a_part_may_grow() {
        let mut prng = crate::prng::Prng::new(1);
        let content: Vec<u8> = (0..100_000).map(|_| prng.below(256) as u8).collect();
        for compression in [Compression::Gzip, Compression::Snappy] {
            let file = compressed(compression, &content, content.len());
            assert!(file.len() > content.len());
            let whole = [&content, &END_MARK[..]].concat();
            assert_eq!(expand(compression, &file, file.len()), Ok(whole), "{compression:?}");
        }
    }
}
