//! KeptWrites: after copies have replaced the databases of a quorum, each new leader has every committed write that a voter still had.

use super::sequence::Sequence;
use super::{Check, Invariant, Seen};
use std::collections::BTreeSet;
use zkctl_core::zab::Service;
use zkctl_proto::zxid::Zxid;

pub(super) struct KeptWrites {
    /// The last committed txn that a voter had, or that a leader has applied since.
    kept: Zxid,
    /// The ends of histories that lacked that txn, even if their zxids are higher.
    lacking: BTreeSet<Zxid>,
}

impl KeptWrites {
    /// `ends` are the last zxids of all voters.
    pub(super) fn new(sequence: &Sequence, ends: &[Zxid]) -> KeptWrites {
        let committed: BTreeSet<Zxid> = sequence.committed().collect();
        let last_committed = |end: &Zxid| sequence.history(*end).find(|zxid| committed.contains(zxid));
        let kept = ends.iter().filter_map(last_committed).max().unwrap_or_default();
        let lacking = ends.iter().filter(|end| last_committed(end).unwrap_or_default() < kept);
        KeptWrites { kept, lacking: lacking.copied().collect() }
    }
}

impl Invariant for KeptWrites {
    fn name(&self) -> &'static str {
        "KeptWrites"
    }

    fn check(&mut self, seen: &Seen<'_>) -> Check {
        let last = seen.server.tree().last_zxid();
        if let Some(epoch) = seen.begun_epoch
            && (last < self.kept || self.lacking.contains(&last))
        {
            return Err(format!("{} leads epoch {epoch} from {last}; a voter had {}", seen.sid, self.kept));
        }
        if matches!(seen.server.service(), Service::Leading(_)) {
            self.kept = self.kept.max(last);
        }
        Ok(())
    }
}
