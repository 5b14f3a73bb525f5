//! Memory for the bytes that every write passes through.
//!
//! Under load these cost more in cache misses than in instructions, so they are laid out to be reused, or read in order.

use bytes::{Bytes, BytesMut};
use zkctl_proto::limits;

const BLOCK_BYTES: usize = 64 << 10;
/// A longer txn gets its own allocation, so that little of a block stays unused.
const PACKED_BYTES_MAX: usize = BLOCK_BYTES / 16;

/// A value of at least this many bytes is passed on by reference. Copying a shorter one costs less than keeping it apart.
pub(crate) const SHARED_BYTES_MIN: usize = 32 << 10;

/// A reference to `part`, if that is long and lies in `buffer`.
pub(crate) fn shared_part(buffer: &Bytes, part: &[u8]) -> Option<Bytes> {
    let is_shared = part.len() >= SHARED_BYTES_MIN && buffer.as_ptr_range().contains(&part.as_ptr());
    is_shared.then(|| buffer.slice_ref(part))
}

/// The long values that belong into an output buffer, and are not copied there.
#[derive(Debug, Default)]
pub(crate) struct Inserts(Vec<(usize, Bytes)>);

impl Inserts {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Appends `value` to `buffer`, or notes that it belongs there.
    #[inline]
    pub(crate) fn put(&mut self, buffer: &mut Vec<u8>, value: &Bytes) {
        if value.len() < SHARED_BYTES_MIN {
            buffer.extend_from_slice(value);
        } else {
            self.0.push((buffer.len(), value.clone()));
        }
    }

    /// Takes the values, with the bytes of `buffer` around them. No part is empty.
    pub(crate) fn take_parts(&mut self, buffer: Vec<u8>) -> Vec<Bytes> {
        if self.is_empty() {
            return vec![buffer.into()];
        }
        // The buffer may be far larger than its bytes, and a part may wait for long.
        let (buffer, mut parts, mut from) = (Bytes::copy_from_slice(&buffer), Vec::new(), 0);
        for (at, value) in self.0.drain(..) {
            parts.extend([buffer.slice(from..at), value]);
            from = at;
        }
        parts.push(buffer.slice(from..));
        parts.retain(|part| !part.is_empty());
        parts
    }

    /// Copies the values into `buffer` after all.
    pub(crate) fn join(&mut self, buffer: &mut Vec<u8>) {
        if !self.is_empty() {
            *buffer = self.take_parts(std::mem::take(buffer)).concat();
        }
    }
}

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
    fn long_values_are_inserted_without_a_copy() {
        let (long, mut inserts, mut buffer) =
            (Bytes::from(vec![7; SHARED_BYTES_MIN]), Inserts::default(), Vec::new());
        let values = [long.clone(), "a".into(), "b".into(), long.clone(), long.clone()];
        values.iter().for_each(|value| inserts.put(&mut buffer, value));
        let parts = inserts.take_parts(buffer);
        assert!(parts.concat() == values.concat());
        assert_eq!(
            Vec::from_iter(parts.iter().map(|part| part.as_ptr() == long.as_ptr())),
            [true, false, true, true]
        );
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
