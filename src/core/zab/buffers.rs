//! Memory for the bytes that every write passes through.
//!
//! Under load these cost more in cache misses than in instructions, so they are laid out to be reused, or read in order.

use bytes::{Bytes, BytesMut};
use zkctl_proto::limits;

const BLOCK_BYTES: usize = 64 << 10;
/// A longer txn gets its own allocation, so that little of a block stays unused.
const PACKED_BYTES_MAX: usize = BLOCK_BYTES / 16;

/// Packs txns one after the other into shared blocks. They leave the history in the same order, and a block is freed with
/// its last txn.
#[derive(Debug, Default)]
pub(crate) struct TxnBlocks {
    rest: BytesMut,
}

impl TxnBlocks {
    pub(crate) fn store(&mut self, txn: impl AsRef<[u8]> + Into<Vec<u8>>) -> Bytes {
        let len = txn.as_ref().len();
        if len > PACKED_BYTES_MAX {
            return txn.into().into();
        }
        if self.rest.capacity() < len {
            self.rest = BytesMut::with_capacity(BLOCK_BYTES);
        }
        self.rest.extend_from_slice(txn.as_ref());
        self.rest.split().freeze()
    }
}

/// The capacity for a buffer that is filled and handed out in each turn.
///
/// A buffer that grows copies its bytes, and one of a new size lies in cold memory. So the capacity is a power of two that
/// covers the recent turns, and shrinks slowly.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TurnCapacity(usize);

impl TurnCapacity {
    /// An empty buffer for the turn after one that has used `len` bytes.
    pub(crate) fn next_buffer(&mut self, len: usize) -> Vec<u8> {
        self.0 = len.max(self.0 - self.0 / 32).min(limits::BUFFER_KEPT);
        Vec::with_capacity(self.0.next_power_of_two())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_txns_keep_their_bytes_across_blocks() {
        let txn = |n: usize| vec![n as u8; n * 37 % (2 * PACKED_BYTES_MAX)];
        let mut blocks = TxnBlocks::default();
        let stored: Vec<_> = (0..1000).map(|n| blocks.store(txn(n))).collect();
        assert!(stored.iter().enumerate().all(|(n, bytes)| *bytes == txn(n)));
        assert_eq!(stored[1].as_ptr_range().end, stored[2].as_ptr());
    }

    #[test]
    fn a_capacity_outlasts_short_turns_but_not_many() {
        let mut capacity = TurnCapacity::default();
        assert_eq!(capacity.next_buffer(100_000).capacity(), 128 << 10);
        assert_eq!(capacity.next_buffer(20).capacity(), 128 << 10);
        assert_eq!((0..500).map(|_| capacity.next_buffer(20).capacity()).last(), Some(32));
        assert_eq!(capacity.next_buffer(usize::MAX).capacity(), limits::BUFFER_KEPT);
    }
}
