//! The replicated sessions: ids and timeouts, changed by createSession and closeSession txns, part of every snapshot.

use std::collections::BTreeMap;
use zkctl_proto::ids::SessionId;
use zkctl_proto::wire::txn::{Txn, TxnHeader};

/// All sessions of the ensemble, as of the last applied txn.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionTable {
    timeouts: BTreeMap<SessionId, i32>,
}

impl SessionTable {
    pub fn new() -> SessionTable {
        SessionTable::default()
    }

    pub fn from_loaded(sessions: impl IntoIterator<Item = (SessionId, i32)>) -> SessionTable {
        SessionTable { timeouts: sessions.into_iter().collect() }
    }

    /// Applies a txn. Only createSession and closeSession change the table; applying them twice does no harm.
    pub fn apply(&mut self, header: &TxnHeader, txn: &Txn<'_>) {
        match txn {
            Txn::CreateSession { timeout_ms } => {
                self.timeouts.insert(header.session, *timeout_ms);
            }
            Txn::CloseSession { .. } => {
                self.timeouts.remove(&header.session);
            }
            _ => {}
        }
    }

    pub fn timeout_ms(&self, session: SessionId) -> Option<i32> {
        self.timeouts.get(&session).copied()
    }

    pub fn contains(&self, session: SessionId) -> bool {
        self.timeouts.contains_key(&session)
    }

    pub fn len(&self) -> usize {
        self.timeouts.len()
    }

    pub fn is_empty(&self) -> bool {
        self.timeouts.is_empty()
    }

    /// All sessions with their timeouts in milliseconds, ordered by id, as `Tree::open_cursor` takes them.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (SessionId, i32)> {
        self.timeouts.iter().map(|(&id, &timeout_ms)| (id, timeout_ms))
    }
}
