//! Leadership2: acceptedEpoch and currentEpoch never go down on a server's disk. (Item 1.)
//! currentEpoch goes down only to the epoch of the last txn: in a database that has lost data, and in an empty database that is
//! created beside the epoch files of an earlier one.

use super::{Check, Invariant, Seen};
use std::collections::BTreeMap;
use zkctl_core::zab::DatabaseState;
use zkctl_proto::zxid::{Epoch, Zxid};

/// currentEpoch, acceptedEpoch and the state of the database as each disk had them.
#[derive(Default)]
pub(super) struct Epochs(BTreeMap<u64, (Epoch, Epoch, DatabaseState)>);

impl Invariant for Epochs {
    fn name(&self) -> &'static str {
        "Leadership2"
    }

    fn check(&mut self, seen: &Seen<'_>) -> Check {
        let (current, accepted) = seen.server.zab().epochs();
        let state = seen.server.zab().trust();
        let Some((old_current, old_accepted, old_state)) =
            self.0.insert(seen.sid, (current, accepted, state))
        else {
            return Ok(());
        };
        let last = seen.server.tree().last_zxid();
        let is_created =
            old_state == DatabaseState::New && state == DatabaseState::Trusted && last == Zxid::ZERO;
        let may_be_lower = (state == DatabaseState::Lost || is_created) && current == last.epoch();
        if (current < old_current && !may_be_lower) || accepted < old_accepted {
            let sid = seen.sid;
            return Err(format!("{sid} went from {old_current}/{old_accepted} to {current}/{accepted}"));
        }
        Ok(())
    }

    fn forget(&mut self, sid: u64) {
        self.0.remove(&sid);
    }
}
