//! The output of one connection that its socket has not taken yet.
//!
//! Long output is encrypted, and shared watch events are copied, one piece at a time as the socket takes them. So neither
//! makes a turn long, and a client that does not read has no second copy.

use crate::tls::Session;
use bytes::{Buf, Bytes};
use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice, Write};
use zkctl_core::server::SharedEvents;
use zkctl_proto::limits;
use zkctl_proto::memory::SHARED_ALLOCATION_MAX;

/// The most bytes that are prepared for the socket at a time.
const PIECE: usize = 256 << 10;
/// A backlog of more than `LONG_BACKLOG` bytes, or of short outputs, grows in full blocks of this size. Buffers as they come
/// would take up to twice their length, and the allocator reserves 4 MB at a time for each of their sizes.
const BLOCK: usize = 64 << 10;
const LONG_BACKLOG: usize = 2 << 20;
/// Beyond this backlog, parts are copied into blocks too. The server keeps as many bytes of recent txns anyway.
const PARTS_BACKLOG_MAX: usize = limits::COMMITTED_WINDOW_BYTES;
/// The most parts of one system call.
const PARTS_PER_WRITE: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteResult {
    /// The operating system has taken all bytes.
    All,
    /// The socket takes no more bytes now. The rest is sent when it is writable again.
    Waits,
    /// The socket takes more, but other connections have their turn.
    Yields,
    Broken,
}

#[derive(Debug)]
enum Chunk {
    /// `bytes` from position `from` on, of which `events` belong to watch events.
    Bytes {
        bytes: Vec<u8>,
        from: usize,
        events: usize,
    },
    Shared(SharedEvents),
    /// Bytes that the log and other links may hold too.
    Part(Bytes),
}

#[derive(Debug, Default)]
pub(crate) struct Outbox {
    /// The next bytes as they go over the wire, how many of them are sent, and how many belong to watch events.
    pub(crate) wire: Vec<u8>,
    sent: usize,
    wire_events: usize,
    queue: VecDeque<Chunk>,
    /// Of the queue: its bytes, the watch events among them, and the memory that only this connection holds. Shared events
    /// count as the bytes of all their watchers' events, each once.
    bytes: usize,
    events: usize,
    memory: usize,
    /// The number of `Chunk::Shared`.
    shared: usize,
    /// Whether the socket has taken bytes, and whether it has refused some, since the caller last cleared these.
    pub(crate) was_taken: bool,
    pub(crate) was_refused: bool,
}

impl Outbox {
    pub(crate) fn len(&self) -> usize {
        self.wire.len() - self.sent + self.bytes
    }

    /// How many of the unsent bytes belong to watch events, at most.
    pub(crate) fn events(&self) -> usize {
        self.wire_events.min(self.wire.len() - self.sent) + self.events
    }

    /// The bytes of memory that only this connection holds.
    pub(crate) fn memory(&self) -> usize {
        self.wire.len() + self.memory
    }

    /// The number of txns whose shared events it holds.
    pub(crate) fn shared(&self) -> usize {
        self.shared
    }

    /// Whether writing it can take much time.
    pub(crate) fn is_long(&self) -> bool {
        self.shared > 0 || self.len() > PIECE
    }

    /// Adds `bytes`, of which `events` belong to watch events. False if they cannot be encrypted.
    pub(crate) fn add(&mut self, bytes: Vec<u8>, events: usize, tls: Option<&mut Session>) -> bool {
        let is_short = self.wire.len() + bytes.len() <= PIECE;
        if self.queue.is_empty() && (is_short || self.wire.is_empty() && tls.is_none()) {
            self.wire_events += events;
            match tls {
                Some(tls) => return tls.encrypt(&bytes, &mut self.wire).is_ok(),
                None if self.wire.is_empty() => self.wire = bytes,
                None => self.wire.extend_from_slice(&bytes),
            }
            return true;
        }
        self.bytes += bytes.len();
        self.memory += bytes.len();
        self.events += events;
        let packed_max = if self.bytes > LONG_BACKLOG { LONG_BACKLOG } else { BLOCK };
        match self.queue.back_mut() {
            _ if bytes.len() <= packed_max && self.shared == 0 => self.pack(&bytes, events),
            Some(Chunk::Bytes { bytes: last, events: before, .. }) if last.len() + bytes.len() <= BLOCK => {
                last.extend_from_slice(&bytes);
                *before += events;
            }
            // An rlimit counts the unused capacity too, and the allocator does not shrink it in place.
            _ if bytes.capacity() > bytes.len() + PIECE => {
                self.queue.push_back(Chunk::Bytes { bytes: bytes.as_slice().into(), from: 0, events })
            }
            _ => self.queue.push_back(Chunk::Bytes { bytes, from: 0, events }),
        }
        if self.events > SHARED_ALLOCATION_MAX {
            self.merge_last_chunks();
        }
        true
    }

    /// Moves the short chunks at the end of the queue into one allocation, once that is too large to share a page. The backlogs
    /// of watchers grow side by side, so otherwise one watcher's blocks would pin the memory of all that were cut off.
    fn merge_last_chunks(&mut self) {
        let short = || {
            self.queue.iter().rev().map_while(|chunk| match chunk {
                Chunk::Bytes { bytes, from: 0, .. } if bytes.len() <= SHARED_ALLOCATION_MAX => {
                    Some(bytes.len())
                }
                _ => None,
            })
        };
        let (count, len) = (short().count(), short().sum::<usize>());
        if len <= SHARED_ALLOCATION_MAX {
            return;
        }
        let (mut merged, mut all_events) = (Vec::with_capacity(len), 0);
        for chunk in self.queue.drain(self.queue.len() - count..) {
            if let Chunk::Bytes { bytes, events, .. } = chunk {
                merged.extend_from_slice(&bytes);
                all_events += events;
            }
        }
        self.queue.push_back(Chunk::Bytes { bytes: merged, from: 0, events: all_events });
    }

    fn pack(&mut self, mut rest: &[u8], mut events_left: usize) {
        while !rest.is_empty() {
            match self.queue.back_mut() {
                Some(Chunk::Bytes { bytes, events, .. }) if bytes.len() < bytes.capacity() => {
                    let (part, more) = rest.split_at(rest.len().min(bytes.capacity() - bytes.len()));
                    bytes.extend_from_slice(part);
                    *events += events_left.min(part.len());
                    (rest, events_left) = (more, events_left.saturating_sub(part.len()));
                }
                _ => self.queue.push_back(Chunk::Bytes {
                    bytes: Vec::with_capacity(BLOCK),
                    from: 0,
                    events: 0,
                }),
            }
        }
    }

    pub(crate) fn add_parts(&mut self, parts: Vec<Bytes>) {
        for part in parts {
            self.bytes += part.len();
            self.memory += part.len();
            if self.bytes > PARTS_BACKLOG_MAX {
                self.pack(&part, 0);
            } else {
                self.queue.push_back(Chunk::Part(part));
            }
        }
    }

    /// Writes the parts in the I/O thread of the queue from where they are.
    fn write_parts(&mut self, tcp: &mut impl Write) -> io::Result<usize> {
        let parts = self.queue.iter().map_while(|chunk| match chunk {
            Chunk::Part(part) => Some(IoSlice::new(part)),
            _ => None,
        });
        let written = tcp.write_vectored(&Vec::from_iter(parts.take(PARTS_PER_WRITE)))?;
        self.drop_from_parts(written);
        Ok(written)
    }

    /// Removes `len` bytes from the parts in the I/O thread of the queue.
    fn drop_from_parts(&mut self, mut len: usize) {
        self.bytes -= len;
        self.memory -= len;
        while let Some(Chunk::Part(part)) = self.queue.front_mut() {
            if len < part.len() {
                return part.advance(len);
            }
            len -= part.len();
            self.queue.pop_front();
        }
    }

    pub(crate) fn add_shared(&mut self, shared: SharedEvents) {
        let (_, size) = shared.shared();
        self.bytes += size;
        self.events += size;
        self.memory += shared.own_bytes();
        self.shared += 1;
        self.queue.push_back(Chunk::Shared(shared));
    }

    /// Writes what the socket takes, until that has cost as much as `enough` bytes. Also returns what it has cost.
    pub(crate) fn write(
        &mut self,
        tcp: &mut impl Write,
        mut tls: Option<&mut Session>,
        enough: usize,
    ) -> (WriteResult, usize) {
        let mut work = 0;
        loop {
            if self.sent == self.wire.len() {
                // An idle connection keeps no buffer.
                (self.wire, self.sent, self.wire_events) = (Vec::new(), 0, 0);
                if self.queue.is_empty() {
                    self.queue.shrink_to_fit();
                    return (WriteResult::All, work);
                }
            }
            if work >= enough {
                return (WriteResult::Yields, work);
            }
            let written = if !self.wire.is_empty() {
                tcp.write(&self.wire[self.sent..]).inspect(|n| self.sent += n)
            } else if tls.is_none() && matches!(self.queue.front(), Some(Chunk::Part(_))) {
                self.write_parts(tcp)
            } else {
                let Some(cost) = self.prepare(tls.as_deref_mut()) else { return (WriteResult::Broken, work) };
                work += cost;
                continue;
            };
            match written {
                Ok(0) => return (WriteResult::Broken, work),
                Ok(n) => (work, self.was_taken) = (work + n, true),
                Err(e) if e.kind() == ErrorKind::WouldBlock => {
                    self.was_refused = true;
                    return (WriteResult::Waits, work);
                }
                Err(e) if e.kind() == ErrorKind::Interrupted => {}
                Err(_) => return (WriteResult::Broken, work),
            }
        }
    }

    /// Moves the next piece from the queue to the empty `wire`, and returns what that has cost. `None` if it cannot be encrypted.
    fn prepare(&mut self, tls: Option<&mut Session>) -> Option<usize> {
        match self.queue.front_mut()? {
            Chunk::Bytes { bytes, from, events } => {
                let (whole, start) = (bytes.len(), *from);
                *from = if tls.is_some() { whole.min(start + PIECE) } else { whole };
                self.wire_events = (*events).min(*from - start);
                *events -= self.wire_events;
                self.events -= self.wire_events;
                self.bytes -= *from - start;
                let work = match tls {
                    Some(tls) => {
                        tls.encrypt(&bytes[start..*from], &mut self.wire).ok().map(|()| *from - start)
                    }
                    None => {
                        self.wire = std::mem::take(bytes);
                        Some(0)
                    }
                };
                if *from == whole {
                    self.memory -= whole;
                    self.queue.pop_front();
                }
                work
            }
            Chunk::Part(_) => {
                let (tls, mut work) = (tls?, 0);
                while let Some(Chunk::Part(part)) = self.queue.front().filter(|_| work < PIECE) {
                    let len = part.len().min(PIECE - work);
                    tls.encrypt(&part[..len], &mut self.wire).ok()?;
                    self.drop_from_parts(len);
                    work += len;
                }
                Some(work)
            }
            Chunk::Shared(shared) => {
                let work = shared.write(&mut self.wire, PIECE);
                if shared.is_done() {
                    let (_, size) = shared.shared();
                    self.bytes -= size;
                    self.events -= size;
                    self.memory -= shared.own_bytes();
                    self.shared -= 1;
                    self.queue.pop_front();
                }
                if let Some(tls) = tls {
                    tls.encrypt(&std::mem::take(&mut self.wire), &mut self.wire).ok()?;
                }
                self.wire_events = self.wire.len();
                Some(work)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::prng::Prng;

    /// A socket that takes `room` more bytes.
    struct Socket {
        got: Vec<u8>,
        room: usize,
    }

    impl Write for Socket {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let n = bytes.len().min(self.room);
            self.room -= n;
            self.got.extend_from_slice(&bytes[..n]);
            if n == 0 { Err(ErrorKind::WouldBlock.into()) } else { Ok(n) }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_long_backlog_takes_little_more_than_its_length() {
        let mut outbox = Outbox::default();
        for _ in 0..100 {
            let mut bytes = Vec::with_capacity(2 * PIECE);
            bytes.resize(300_000, 7);
            assert!(outbox.add(bytes, 0, None));
        }
        let capacity =
            |chunk: &Chunk| if let Chunk::Bytes { bytes, .. } = chunk { bytes.capacity() } else { 0 };
        assert!(outbox.queue.iter().map(capacity).sum::<usize>() < outbox.len() + LONG_BACKLOG);
    }

    #[test]
    fn a_backlog_of_events_leaves_the_pages_that_it_would_share() {
        let (mut outbox, mut socket) = (Outbox::default(), Socket { got: Vec::new(), room: usize::MAX });
        let all = Vec::from_iter((0..5_000_000).map(|at| (at % 251) as u8));
        assert!(all.chunks(4000).all(|event| outbox.add(event.to_vec(), event.len(), None)));
        let is_short = |chunk: &&Chunk| matches!(chunk, Chunk::Bytes { bytes, .. } if bytes.len() <= SHARED_ALLOCATION_MAX);
        assert!(outbox.queue.iter().filter(is_short).count() <= SHARED_ALLOCATION_MAX / BLOCK);
        assert_eq!(outbox.events(), all.len());
        outbox.write(&mut socket, None, usize::MAX);
        assert!(socket.got == all);
        assert_eq!((outbox.events(), outbox.memory()), (0, 0));
    }

    #[test]
    fn parts_leave_in_order_with_other_bytes_also_from_a_long_backlog() {
        let (mut prng, mut outbox, mut all) = (Prng::new(1), Outbox::default(), Vec::new());
        let mut socket = Socket { got: Vec::new(), room: 0 };
        for round in 0..30 {
            let parts = [20, 900_000, 5].map(|len| Bytes::from(vec![round + len as u8 % 100; len]));
            all.extend(parts.concat());
            outbox.add_parts(parts.into());
            all.push(round);
            assert!(outbox.add(vec![round], 0, None));
            socket.room = prng.below(400_000) as usize;
            outbox.write(&mut socket, None, usize::MAX);
            assert_eq!(outbox.len(), all.len() - socket.got.len());
        }
        let parts =
            outbox.queue.iter().map(|chunk| if let Chunk::Part(part) = chunk { part.len() } else { 0 });
        assert!(outbox.len() > PARTS_BACKLOG_MAX && parts.sum::<usize>() <= PARTS_BACKLOG_MAX);
        socket.room = usize::MAX;
        assert_eq!(outbox.write(&mut socket, None, usize::MAX).0, WriteResult::All);
        assert!(socket.got == all);
        assert_eq!((outbox.len(), outbox.memory()), (0, 0));
    }

    #[test]
    fn bytes_leave_in_order_and_are_counted_until_then() {
        let (mut prng, mut outbox, mut all) = (Prng::new(1), Outbox::default(), Vec::new());
        let mut socket = Socket { got: Vec::new(), room: 0 };
        for round in 0..200 {
            let most = if prng.chance(1, 4) { 2 * PIECE } else { 1000 };
            let bytes = vec![round; 1 + prng.below(most as u64) as usize];
            all.extend_from_slice(&bytes);
            let events = if round % 2 == 0 { bytes.len() } else { 0 };
            assert!(outbox.add(bytes, events, None));
            socket.room = prng.below(PIECE as u64 / 2) as usize;
            outbox.write(&mut socket, None, PIECE / 4);
            assert_eq!(outbox.len(), all.len() - socket.got.len());
            assert!(outbox.events() <= outbox.len() && outbox.len() <= outbox.memory());
        }
        socket.room = usize::MAX;
        assert_eq!(outbox.write(&mut socket, None, usize::MAX).0, WriteResult::All);
        assert!(socket.got == all);
        assert_eq!((outbox.len(), outbox.events(), outbox.memory()), (0, 0, 0));
    }
}
