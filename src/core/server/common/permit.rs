//! When an I/O thread may answer the reads of a connection. Three rules keep ZooKeeper's order for each client:
//!
//! 1. The core sends a permit after its output, when it has answered every request of the connection.
//! 2. A permit counts only if the I/O thread has forwarded nothing since. So no read overtakes a write.
//! 3. The core revokes the permit when it has a watch event for the connection, or closes it. The I/O threads get the changed tree only
//!    after that. So no answer shows a change before its event.

use crate::tree::shared::Generation;
use std::sync::Arc;
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::wire::quorum::AuthInfo;

/// Which servers know a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionScope {
    /// All: it is in their databases.
    Global,
    /// Only this one.
    Local,
    /// Only this one, until the createSession is committed that makes the session global.
    Upgrading,
}

/// What an I/O thread must know of a connection. All its permits share this, until one of these facts changes.
#[derive(Debug)]
pub(crate) struct Holder {
    pub(crate) conn: ConnId,
    pub(crate) session: SessionId,
    pub(crate) scope: SessionScope,
    pub(crate) timeout_ms: i32,
    pub(crate) identities: Vec<AuthInfo>,
    /// The client has read ClickHouse Keeper's flags, so its multiReads have another form.
    pub(crate) has_read_flags: bool,
    /// Permits of earlier generations are revoked.
    pub(crate) generation: Generation,
}

/// Allows an I/O thread to answer the reads of one connection.
#[derive(Debug)]
pub struct Permit {
    pub(crate) holder: Arc<Holder>,
    pub(crate) generation: u64,
    /// How many forwarded bytes the core had received.
    pub(crate) received: u64,
}

impl Permit {
    /// Must be asked within a batch of reads.
    pub(crate) fn is_valid(&self) -> bool {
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
