//! QuorumDurability: what a leader decides is on the disks of a majority of the voters. (Item 9.)
//!
//! A reconfig needs a majority of the voters before it and of those after it; what follows needs the new ones.
//! What each server knows of its disk's end is compared at every step. Of some decisions the disks themselves are
//! read back, as a power cut would leave them: what a server said it has must be there.

use super::{Check, Invariant, SAMPLE, Seen};
use crate::votes;
use std::collections::BTreeMap;
use zkctl_core::zab::{DatabaseState, Service};
use zkctl_proto::config::MemberList;
use zkctl_proto::zxid::Zxid;

#[derive(Default)]
pub(super) struct QuorumDurability {
    /// How far each server's disk reached when it was last seen. One that is stopped keeps it, and one that is wiped
    /// behind its acknowledgement too: that is what a majority is for, and `budget` sees to it.
    durable: BTreeMap<u64, Zxid>,
    /// What each leader had decided when it was last seen.
    decided: BTreeMap<(u64, u64), Zxid>,
    decisions: u64,
    /// The members before and after each reconfig.
    reconfigs: BTreeMap<u64, (MemberList, MemberList)>,
    /// The last reconfig that was decided.
    reconfigured: u64,
}

impl QuorumDurability {
    /// What must be on whose disks: the last decision, and the reconfig that came with it.
    fn due(&mut self, seen: &Seen<'_>, committed: Zxid) -> Vec<(Zxid, MemberList)> {
        let version = seen.server.zab().members().list().version;
        let Some((before, after)) = self.reconfigs.get(&version).cloned() else {
            return vec![(committed, seen.configured.clone())];
        };
        let reconfig = (version > self.reconfigured).then_some((Zxid(version), before));
        self.reconfigured = version.max(self.reconfigured);
        reconfig.into_iter().chain([(committed, after)]).collect()
    }

    /// Remembers a reconfig when it is first seen, on the server that proposes it.
    fn note_reconfig(&mut self, seen: &Seen<'_>) {
        let members = seen.server.zab().members();
        let Some(new) = members.proposed() else { return };
        self.reconfigs.entry(new.version).or_insert_with(|| (members.list().clone(), new.clone()));
    }

    /// A batch that cuts behind this is on its way to its disk.
    pub(super) fn cut(&mut self, sid: u64, to: Zxid) {
        if let Some(durable) = self.durable.get_mut(&sid) {
            *durable = to.min(*durable);
        }
    }
}

impl Invariant for QuorumDurability {
    fn name(&self) -> &'static str {
        "QuorumDurability"
    }

    fn check(&mut self, seen: &Seen<'_>) -> Check {
        let zab = seen.server.zab();
        // Who has lost what it acknowledged, or was wiped, acknowledges nothing until it is whole again; what it said
        // before may still be on its way.
        if zab.trust() == DatabaseState::Trusted {
            let durable = seen.cutting.map_or(zab.durable(), |to| zab.durable().min(to));
            self.durable.insert(seen.sid, durable);
        }
        self.note_reconfig(seen);
        let Service::Leading(epoch) = seen.server.service() else { return Ok(()) };
        let committed = zab.committed();
        if self.decided.insert((seen.sid, seen.life), committed) == Some(committed) {
            return Ok(());
        }
        for (zxid, list) in self.due(seen, committed) {
            let holds = |voter: u64| self.durable.get(&voter).is_some_and(|d| *d >= zxid);
            if !votes::decide(&list, holds) && !seen.oracle.is_some_and(holds) {
                let (members, disks) = (list.to_dynamic_text(), &self.durable);
                return Err(format!(
                    "{} leads epoch {epoch} and has decided {zxid}; disks reach {disks:?}, members are\n{members}",
                    seen.sid
                ));
            }
            self.decisions += 1;
            let voters = list.voters().map(|m| m.sid.0 as u64).filter(|voter| holds(*voter));
            let sampled = voters.filter(|_| self.decisions % SAMPLE == 1);
            for (voter, end) in sampled.filter_map(|voter| (seen.surviving)(voter).map(|end| (voter, end))) {
                if end < zxid {
                    return Err(format!("{zxid} is decided; {voter}'s disk, which held it, ends at {end}"));
                }
            }
        }
        Ok(())
    }
}
