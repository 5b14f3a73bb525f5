//! The two ends of a connection's permits: the core issues and revokes them, and an I/O thread holds one.

use super::notes::Activity;
use crate::server::common::{Holder, LongRead, Permit, SessionScope};
use crate::server::metrics::SampleSequence;
use crate::tree::shared::Generation;
use std::sync::Arc;
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::wire::quorum::AuthInfo;

/// An I/O thread's state of one connection. It begins with `Event::ClientMoved`, and goes along from one I/O thread to another.
#[derive(Debug, Default)]
pub struct IoThreadClient {
    pub(super) permit: Option<Permit>,
    /// Bytes passed on to the core.
    forwarded: u64,
    /// Bytes that are neither answered nor forwarded: requests that wait for their turn, or the beginning of one.
    pub(super) kept: Vec<u8>,
    /// Whether `kept` holds requests that wait for their turn.
    pub(super) has_more: bool,
    /// Where the connection last stood in the I/O thread's notes.
    pub(super) note: usize,
    /// Bytes of the I/O thread's last answers.
    pub(super) last_out: usize,
    pub(super) draws: SampleSequence,
    pub(super) long_read: LongRead,
}

impl IoThreadClient {
    /// The path of the last long answer that an I/O thread has made for this client.
    pub fn last_long_read(&self) -> Option<String> {
        self.long_read.path().map(str::to_owned)
    }

    /// Executes `Action::ClientPermit`.
    pub fn on_permit(&mut self, permit: Permit) {
        let is_current = mutant!(permit.received == self.forwarded, LatePermitAccepted => true);
        self.permit = is_current.then_some(permit);
    }

    /// Whether `IoThreadReader::on_bytes` must be called again, without new bytes, once the client has room for more answers.
    pub fn has_more(&self) -> bool {
        self.has_more
    }

    /// Whether this state may be dropped while the connection goes on without an I/O thread.
    pub fn keeps_nothing(&self) -> bool {
        self.kept.is_empty()
    }

    /// The connection is lost. Returns the requests that had to wait; the core must get them, since a closeSession may be
    /// among them.
    pub fn into_unanswered(self) -> Vec<u8> {
        self.kept
    }

    pub(super) fn on_forwarded(&mut self, bytes: usize) {
        self.forwarded += bytes as u64;
        if bytes > 0 && !mutants::on(Mutant::PermitOutlivesWrite) {
            self.permit = None;
        }
    }
}

/// The core's state of a connection that is in an I/O thread.
#[derive(Debug, Default)]
pub(crate) struct InIoThread {
    /// Bytes that I/O threads have forwarded.
    received: u64,
    holder: Option<Arc<Holder>>,
}

impl InIoThread {
    pub(crate) fn on_received(&mut self, bytes: usize) {
        self.received += bytes as u64;
    }

    /// Whether the I/O thread has forwarded nothing since it answered the last of these reads.
    pub(crate) fn is_latest(&self, activity: &Activity) -> bool {
        self.received == activity.received
    }

    /// The next permit. If a fact of the `Holder` has changed, earlier ones are revoked.
    pub(crate) fn issue(
        &mut self,
        conn: ConnId,
        (session, scope, timeout_ms): (SessionId, SessionScope, i32),
        identities: &[AuthInfo],
        has_read_flags: bool,
    ) -> Permit {
        let keeps_identities = mutants::on(Mutant::IoThreadKeepsIdentities);
        let has_changed = |old: &mut Arc<Holder>| {
            (old.scope, old.has_read_flags) != (scope, has_read_flags)
                || old.identities != identities && !keeps_identities
        };
        if let Some(old) = self.holder.take_if(has_changed) {
            old.generation.raise();
        }
        let holder = self.holder.get_or_insert_with(|| {
            let (identities, generation) = (identities.to_vec(), Generation::default());
            Arc::new(Holder { conn, session, scope, timeout_ms, identities, has_read_flags, generation })
        });
        Permit { holder: Arc::clone(holder), generation: holder.generation.get(), received: self.received }
    }

    /// Makes the I/O thread forward the connection's reads, until it gets the next permit.
    pub(crate) fn revoke(&self) {
        if let Some(holder) = &self.holder {
            holder.generation.raise();
        }
    }
}
