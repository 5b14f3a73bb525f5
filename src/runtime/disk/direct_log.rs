//! Writes log segments with direct IO (O_DIRECT; F_NOCACHE on macOS), without the page cache.
//!
//! Bringing a new page into the cache costs more than writing the bytes in it, and a preallocated log would need each
//! page twice: for the zeros and for the records. Direct IO writes only whole, aligned blocks. So the last block of the
//! log is kept in memory and written again together with the next record, as the page cache would do.
//!
//! If the file system refuses direct IO, the caller writes through the page cache.

use crate::file_system;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Alignment of direct writes, in bytes. All common devices and file systems accept it.
const BLOCK: usize = 4096;
/// The most bytes of one write.
const STAGE: usize = 1 << 20;

fn block_of(offset: u64) -> u64 {
    offset & !(BLOCK as u64 - 1)
}

/// A buffer whose address is a multiple of the block size.
#[derive(Debug)]
struct AlignedBuffer {
    raw: Vec<u8>,
    start: usize,
}

impl AlignedBuffer {
    fn zeroed(len: usize) -> AlignedBuffer {
        let raw = vec![0; len + BLOCK];
        let start = raw.as_ptr().align_offset(BLOCK).min(BLOCK);
        AlignedBuffer { raw, start }
    }

    fn bytes(&mut self, len: usize) -> &mut [u8] {
        &mut self.raw[self.start..self.start + len]
    }
}

fn open(path: &Path, create: bool) -> io::Result<File> {
    let mut options = file_system::options();
    #[cfg(target_os = "linux")]
    std::os::unix::fs::OpenOptionsExt::custom_flags(&mut options, rustix::fs::OFlags::DIRECT.bits() as i32);
    let file = options.read(true).write(true).create(create).open(path)?;
    #[cfg(target_vendor = "apple")]
    rustix::fs::fcntl_nocache(&file, true)?;
    Ok(file)
}

/// Writes `len` zeros at `offset`; creates the file if it is missing. Unaligned values give EINVAL, as a file
/// system without direct IO does.
pub(crate) fn zero(path: &Path, offset: u64, len: u64) -> io::Result<()> {
    if block_of(offset) != offset || block_of(len) != len {
        return Err(rustix::io::Errno::INVAL.into());
    }
    let file = open(path, true)?;
    // A write repeats one small buffer. One of its whole length would stay resident in an idle server.
    const PIECE: usize = 64 << 10;
    let mut zeros = AlignedBuffer::zeroed(PIECE);
    let zeros = &*zeros.bytes(PIECE);
    let mut done = 0;
    while done < len {
        let chunk = STAGE.min((len - done) as usize);
        let piece = |at: usize| io::IoSlice::new(&zeros[..PIECE.min(chunk - at)]);
        let pieces: Vec<_> = (0..chunk).step_by(PIECE).map(piece).collect();
        match rustix::io::retry_on_intr(|| rustix::io::pwritev(&file, &pieces, offset + done))? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => done += written as u64,
        }
    }
    Ok(())
}

/// A log segment that is written with direct IO. The file does not grow.
#[derive(Debug)]
pub(crate) struct DirectLog {
    file: File,
    /// Length of the file in whole blocks, in bytes.
    end: u64,
    stage: AlignedBuffer,
    /// Offset of the file's last written block, if `stage` begins with a copy of it.
    last_block: Option<u64>,
}

impl DirectLog {
    pub(crate) fn open(path: &Path) -> io::Result<DirectLog> {
        let file = open(path, false)?;
        let end = block_of(file.metadata()?.len());
        Ok(DirectLog { file, end, stage: AlignedBuffer::zeroed(STAGE), last_block: None })
    }

    /// Whether `len` bytes at `offset` fit into the file without extending it.
    pub(crate) fn fits(&self, offset: u64, len: usize) -> bool {
        offset + len as u64 <= self.end
    }

    /// Writes at `offset`, which must be the end of the log: the rest of the last block is overwritten with zeros.
    pub(crate) fn append(&mut self, mut offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        let mut left: usize = parts.iter().map(|part| part.len()).sum();
        let (mut parts, mut part) = (parts.iter(), &[][..]);
        while left > 0 {
            let block = block_of(offset);
            let head = (offset - block) as usize;
            if head > 0 && self.last_block != Some(block) {
                self.file.read_exact_at(self.stage.bytes(BLOCK), block)?;
            }
            self.last_block = None;
            let take = left.min(STAGE - head);
            let end = head + take;
            let whole = end.next_multiple_of(BLOCK);
            let staged = self.stage.bytes(whole);
            let mut filled = head;
            while filled < end {
                if part.is_empty() {
                    part = parts.next().expect("the parts have `left` more bytes");
                }
                filled += part.read(&mut staged[filled..end])?;
            }
            staged[end..].fill(0);
            self.file.write_all_at(staged, block)?;
            if end < whole {
                staged.copy_within(whole - BLOCK.., 0);
                self.last_block = Some(block + (whole - BLOCK) as u64);
            }
            offset += take as u64;
            left -= take;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::fs;
    use std::path::PathBuf;

    /// A file beside the test binary. The directory for temporary files may be on a file system without direct IO.
    fn place(name: &str) -> PathBuf {
        let name = format!("zkctl-direct-{name}-{}", std::process::id());
        let path = std::env::current_exe().unwrap().with_file_name(name);
        let _ = fs::remove_file(&path);
        path
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]
        #[test]
        fn what_is_appended_is_what_the_file_holds(
            start in 0_usize..9000,
            sizes in proptest::collection::vec(prop_oneof![1_usize..9000, Just(BLOCK), Just(STAGE + 5)], 1..12),
            reopen in 0_usize..12,
        ) {
            let path = place("append");
            let before = vec![7; start];
            let mut expected = vec![0; 20 << 20];
            expected[..start].copy_from_slice(&before);
            fs::write(&path, &expected).unwrap();
            let mut log = DirectLog::open(&path).expect("this file system takes direct writes");
            let mut at = start;
            for (turn, size) in sizes.iter().enumerate() {
                if turn == reopen {
                    log = DirectLog::open(&path).unwrap();
                }
                let bytes: Vec<u8> = (0..*size).map(|n| (n * 31 + turn) as u8 | 1).collect();
                prop_assert!(log.fits(at as u64, *size));
                log.append(at as u64, &Vec::from_iter(bytes.chunks(size / (1 + turn % 3) + 1))).unwrap();
                expected[at..at + size].copy_from_slice(&bytes);
                at += size;
            }
            prop_assert!(!log.fits(at as u64, 20 << 20));
            prop_assert!(fs::read(&path).unwrap() == expected);
            fs::remove_file(&path).unwrap();
        }
    }

    #[test]
    fn zeros_are_written_in_whole_blocks_only() {
        let path = place("zero");
        assert!(file_system::is_unsupported(&zero(&path, 0, 100).unwrap_err()));
        assert!(file_system::is_unsupported(&zero(&path, 100, 4096).unwrap_err()));
        zero(&path, 0, 3 << 20).expect("this file system takes direct writes");
        assert!(fs::read(&path).unwrap() == vec![0; 3 << 20]);
        fs::remove_file(&path).unwrap();
    }
}
