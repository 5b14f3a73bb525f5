//! Finds the messages in the bytes of a quorum link. Whole messages are decoded in place. Only an incomplete one is copied, and
//! a long txn then keeps that buffer.

use crate::zab::{Message, SHARED_BYTES_MIN, TxnBlocks};
use bytes::Bytes;
use zkctl_proto::ids::LinkId;
use zkctl_proto::jute::Error;
use zkctl_proto::limits;
use zkctl_proto::wire::quorum;

/// The bytes that are expected after the missing field of a message. The usual identities of a REQUEST fit.
const TRAILER_BYTES: usize = 256;

/// The bytes of a quorum link, while `Peers::receive_next` works through them: `held` from `held_used` on, and then `new` from
/// `new_used` on.
pub(crate) struct Inbound<'a> {
    pub(super) link: LinkId,
    held: Vec<u8>,
    held_used: usize,
    new: &'a [u8],
    new_used: usize,
}

impl<'a> Inbound<'a> {
    pub(super) fn new(link: LinkId, held: Vec<u8>, new: &'a [u8]) -> Inbound<'a> {
        Inbound { link, held, held_used: 0, new, new_used: 0 }
    }

    /// All unused bytes in one piece, for a SNAP stream.
    pub(super) fn joined(&mut self) -> &[u8] {
        self.hold(usize::MAX);
        &self.held[self.held_used..]
    }

    /// Must follow `joined`.
    pub(super) fn advance(&mut self, len: usize) {
        self.held_used += len;
    }

    /// The bytes to keep until more arrive.
    pub(super) fn take_rest(&mut self) -> Vec<u8> {
        self.hold(usize::MAX);
        // A long incomplete message stays where it is: moving it each time more of it arrives would take too long.
        if self.held_used > 0 {
            self.held.drain(..std::mem::take(&mut self.held_used));
        }
        std::mem::take(&mut self.held)
    }

    /// Moves up to `len` of the new bytes to the held ones.
    fn hold(&mut self, len: usize) {
        let rest = &self.new[self.new_used..];
        let taken = &rest[..len.min(rest.len())];
        self.held.extend_from_slice(taken);
        self.new_used += taken.len();
    }

    /// The next message and its length. `Error::Short` if it has not arrived completely.
    pub(super) fn next(
        &mut self,
        body_max: usize,
        blocks: &mut TxnBlocks,
    ) -> Result<(Message, usize), Error> {
        if self.held_used < self.held.len() {
            return self.next_held(body_max, blocks);
        }
        let rest = &self.new[self.new_used..];
        let decoded = Message::decode_into(rest, body_max, &Bytes::new(), blocks);
        match decoded {
            Ok((_, len)) => self.new_used += len,
            Err(Error::Short(missing)) if !rest.is_empty() => {
                (self.held, self.held_used) = (Vec::with_capacity(rest.len() + room_for(missing)), 0);
            }
            Err(_) => {}
        }
        decoded
    }

    fn next_held(&mut self, body_max: usize, blocks: &mut TxnBlocks) -> Result<(Message, usize), Error> {
        let len = loop {
            match quorum::decode(&self.held[self.held_used..], body_max) {
                Err(Error::Short(missing)) if self.new_used < self.new.len() => {
                    if self.held.capacity() - self.held.len() < missing && missing <= limits::TXN_BYTES_MAX {
                        self.held.reserve_exact(room_for(missing));
                    }
                    self.hold(missing + TRAILER_BYTES);
                }
                decoded => break decoded?.1,
            }
        };
        let (from, end) = (self.held_used, self.held_used + len);
        let beyond = self.held.len() - end;
        if beyond > self.new_used {
            self.held_used = end;
            return Message::decode_into(&self.held[from..end], body_max, &Bytes::new(), blocks);
        }
        // What follows the message is among the new bytes too.
        self.new_used -= beyond;
        self.held_used = 0;
        let held = std::mem::take(&mut self.held);
        if len >= SHARED_BYTES_MIN && held.capacity() <= len + 2 * TRAILER_BYTES {
            let buffer = Bytes::from(held);
            return Message::decode_into(&buffer[from..end], body_max, &buffer, blocks);
        }
        Message::decode_into(&held[from..end], body_max, &Bytes::new(), blocks)
    }
}

/// The bytes to allocate for the rest of a message. A corrupt length must not take much memory.
fn room_for(missing: usize) -> usize {
    missing.min(limits::TXN_BYTES_MAX) + TRAILER_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::ids::SessionId;
    use zkctl_proto::prng::Prng;
    use zkctl_proto::wire::quorum::AuthInfo;

    fn request(len: usize, identities: usize) -> Message {
        let auth = vec![AuthInfo { scheme: "digest".into(), id: "x".repeat(40) }; identities];
        let body = Vec::from_iter((0..len).map(|at| (at % 251) as u8)).into();
        let auth = quorum::encode_auth(&auth).into();
        Message::Request { session: SessionId(1), cxid: 2, opcode: 5, body, auth, observer: None }
    }

    /// Decodes `messages` from pieces of these lengths. Also returns the addresses of the buffers that were held in between.
    fn decode(messages: &[Message], mut piece_len: impl FnMut() -> usize) -> (Vec<Message>, Vec<usize>) {
        let mut bytes = Vec::new();
        messages.iter().for_each(|message| message.encode(&mut bytes));
        let (mut rest, mut held, mut decoded, mut addresses) =
            (&bytes[..], Vec::new(), Vec::new(), Vec::new());
        while !rest.is_empty() {
            let piece = rest.split_off(..piece_len().min(rest.len())).unwrap();
            let mut inbound = Inbound::new(LinkId(1), held, piece);
            while let Ok((message, _)) = inbound.next(1 << 20, &mut TxnBlocks::default()) {
                decoded.push(message);
            }
            held = inbound.take_rest();
            addresses.extend(held.first().map(|byte| std::ptr::from_ref(byte).addr()));
        }
        assert!(held.is_empty());
        (decoded, addresses)
    }

    #[test]
    fn messages_are_found_however_their_bytes_are_split() {
        let mut prng = Prng::new(1);
        for longest_piece in [3, 300, 100_000] {
            let mut draw = || request([0, 100, 40_000][prng.below(3) as usize], 1 + prng.below(20) as usize);
            let messages = Vec::from_iter((0..20).map(|_| draw()));
            assert!(decode(&messages, || prng.between(1, longest_piece) as usize).0 == messages);
        }
    }

    #[test]
    fn a_long_body_stays_in_the_buffer_in_which_it_arrived() {
        let (decoded, addresses) = decode(&[request(900_000, 1), request(0, 1)], || 64 << 10);
        let Message::Request { body, .. } = &decoded[0] else { panic!("{decoded:?}") };
        assert!(addresses.len() > 10 && addresses.iter().all(|at| body.as_ptr().addr() - at == 32));
    }
}
