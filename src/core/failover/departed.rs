//! The sessions whose clients have left this server, and have not gone to another one.
//!
//! Each new leader gives every session a whole timeout. If leaders were replaced often enough, a dead client would keep its locks for
//! ever. But its last server knows that it is gone, since a move to another server is a txn. So that server tells the leader when the
//! timeout is over.

use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::ids::SessionId;
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;

#[derive(Debug, Default)]
pub(crate) struct DepartedClients {
    /// When each session counts as abandoned.
    deadlines: BTreeMap<SessionId, Millis>,
    by_deadline: BTreeSet<(Millis, SessionId)>,
}

impl DepartedClients {
    pub(crate) fn add(&mut self, session: SessionId, deadline: Millis) {
        self.remove(session);
        self.deadlines.insert(session, deadline);
        self.by_deadline.insert((deadline, session));
    }

    /// The session has ended, or has been resumed on some server.
    pub(crate) fn remove(&mut self, session: SessionId) {
        if let Some(deadline) = self.deadlines.remove(&session) {
            self.by_deadline.remove(&(deadline, session));
        }
    }

    /// Sessions may have moved without this server's knowledge.
    pub(crate) fn clear(&mut self) {
        *self = DepartedClients::default();
    }

    /// No client could return for this many milliseconds, because there was no leader.
    pub(crate) fn postpone(&mut self, ms: u64) {
        for (session, deadline) in std::mem::take(self).deadlines {
            self.add(session, deadline + ms);
        }
    }

    pub(crate) fn abandoned(&self, now: Millis) -> Vec<SessionId> {
        let due = self.by_deadline.iter().take_while(|(deadline, _)| *deadline <= now);
        mutant!(due.map(|(_, session)| *session).collect(), AbandonedSessionsRenewed => Vec::new())
    }
}
