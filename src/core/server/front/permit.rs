//! When a front may answer the reads of a connection. Three rules keep ZooKeeper's order for each client:
//!
//! 1. The core sends a permit after its output, when it has answered every request of the connection.
//! 2. A permit counts only if the front has forwarded nothing since. So no read overtakes a write.
//! 3. The core revokes the permit when it has a watch event for the connection, or closes it. The fronts get the changed tree only
//!    after that. So no answer shows a change before its event.

use crate::auth::AuthRules;
use crate::server::client::{Client, ClientStage, SessionScope};
use crate::tree::shared::Generation;
use std::sync::Arc;
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::wire::quorum::AuthInfo;

/// What a front must know of a connection. All its permits share this, until one of these facts changes.
#[derive(Debug)]
pub(super) struct Holder {
    pub(super) conn: ConnId,
    pub(super) session: SessionId,
    pub(super) scope: SessionScope,
    pub(super) timeout_ms: i32,
    pub(super) identities: Vec<AuthInfo>,
    /// Permits of earlier generations are revoked.
    generation: Generation,
}

/// Allows a front to answer the reads of one connection.
#[derive(Debug)]
pub struct Permit {
    pub(super) holder: Arc<Holder>,
    generation: u64,
    /// How many forwarded bytes the core had received.
    pub(super) received: u64,
}

impl Permit {
    /// Must be asked within a batch of reads.
    pub(super) fn is_valid(&self) -> bool {
        self.generation == self.holder.generation.get()
    }
}

impl PartialEq for Permit {
    fn eq(&self, other: &Permit) -> bool {
        let facts = |permit: &Permit| (permit.holder.conn, permit.generation, permit.received);
        facts(self) == facts(other)
    }
}

impl Eq for Permit {}

/// A front's state of one connection. It begins with `Event::ClientMoved`, and goes along from one front to another.
#[derive(Debug, Default)]
pub struct FrontClient {
    pub(super) permit: Option<Permit>,
    /// Bytes passed on to the core.
    forwarded: u64,
    /// Bytes that are neither answered nor forwarded: requests that wait for their turn, or the beginning of one.
    pub(super) kept: Vec<u8>,
    /// Whether `kept` holds requests that wait for their turn.
    pub(super) has_more: bool,
    /// Where the connection last stood in the front's notes.
    pub(super) note: usize,
    /// Bytes of the front's last answers.
    pub(super) last_out: usize,
}

impl FrontClient {
    /// Executes `Action::ClientPermit`.
    pub fn on_permit(&mut self, permit: Permit) {
        let mut is_current = permit.received == self.forwarded;
        mutants::replace(Mutant::LatePermitAccepted, &mut is_current, true);
        self.permit = is_current.then_some(permit);
    }

    /// Whether `Front::on_bytes` must be called again, without new bytes, once the client has room for more answers.
    pub fn has_more(&self) -> bool {
        self.has_more
    }

    /// Whether this state may be dropped while the connection goes on without a front.
    pub fn keeps_nothing(&self) -> bool {
        self.kept.is_empty()
    }

    /// The connection is lost. Returns the requests that had to wait; the core must get them, since a closeSession may be among them.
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

/// The core's state of a connection that is at a front.
#[derive(Debug, Default)]
pub(in crate::server) struct AtFront {
    /// Bytes that fronts have forwarded.
    pub(in crate::server) received: u64,
    holder: Option<Arc<Holder>>,
}

impl Client {
    /// A permit, if the connection is at a front and everything that it has sent is answered.
    pub(in crate::server) fn next_permit(&mut self, conn: ConnId, rules: &AuthRules) -> Option<Permit> {
        let at_front = self.at_front.as_mut()?;
        let mut is_answered = self.pending.is_empty();
        mutants::replace(Mutant::PermitBeforeAnswer, &mut is_answered, true);
        let is_ready = self.stage == ClientStage::Open && !self.paused && self.inbound.is_empty();
        if !is_answered || !is_ready || !rules.admits(&self.identities) {
            return None;
        }
        let keeps_identities = mutants::on(Mutant::FrontKeepsIdentities);
        let has_changed = |old: &mut Arc<Holder>| {
            old.scope != self.scope || old.identities != self.identities && !keeps_identities
        };
        if let Some(old) = at_front.holder.take_if(has_changed) {
            old.generation.raise();
        }
        let holder = at_front.holder.get_or_insert_with(|| {
            Arc::new(Holder {
                conn,
                session: self.session,
                scope: self.scope,
                timeout_ms: self.timeout_ms,
                identities: self.identities.clone(),
                generation: Generation::default(),
            })
        });
        Some(Permit {
            holder: Arc::clone(holder),
            generation: holder.generation.get(),
            received: at_front.received,
        })
    }

    /// Makes the front forward the connection's reads, until it gets the next permit.
    pub(in crate::server) fn revoke_permit(&self) {
        if let Some(AtFront { holder: Some(holder), .. }) = &self.at_front {
            holder.generation.raise();
        }
    }
}
