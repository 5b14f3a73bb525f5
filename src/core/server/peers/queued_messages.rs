//! The messages for a learner that wait behind the tree or the log that it is being sent.

use crate::server::common::Action;
use crate::zab::Message;
use zkctl_proto::ids::LinkId;

/// The messages can take gigabytes. In one buffer, each growth would copy all of them, and pause the server.
const BLOCK_BYTES: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct QueuedMessages {
    blocks: Vec<Vec<u8>>,
    block_bytes: usize,
    /// What follows the blocks.
    rest: Vec<u8>,
}

impl QueuedMessages {
    pub(super) fn len(&self) -> usize {
        self.block_bytes + self.rest.len()
    }

    pub(super) fn push(&mut self, message: &Message) {
        message.encode(&mut self.rest);
        if self.rest.len() >= BLOCK_BYTES {
            self.block_bytes += self.rest.len();
            self.blocks.push(self.rest.clone());
            self.rest.clear();
        }
    }

    /// Sends the messages after `outbound`, the link's unsent bytes.
    pub(super) fn send(self, link: LinkId, outbound: &mut Vec<u8>, out: &mut Vec<Action>) {
        if !self.blocks.is_empty() {
            let buffers = [std::mem::take(outbound)].into_iter().chain(self.blocks);
            let buffers = buffers.filter(|bytes| !bytes.is_empty());
            out.extend(buffers.map(|bytes| Action::PeerSend { link, bytes, reports_drained: false }));
        }
        outbound.extend_from_slice(&self.rest);
    }
}
