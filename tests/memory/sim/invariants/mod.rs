//! What must hold, one idea per file, named after the paper's and the TLA+ specification's properties.
//!
//! After every step of a server each of `every_step` looks at it; `client_fifo` looks at every reply;
//! `convergence` and `nothing_lost` judge the healed world and the whole history. A violation begins with
//! the invariant's name.

mod acknowledged;
mod agreement;
mod applied_is_durable;
pub(crate) mod client_fifo;
pub(crate) mod convergence;
pub(crate) mod dead_clients;
mod digests;
mod durable_memory;
mod ephemerals;
mod epochs;
pub(crate) mod failover;
mod initial_history;
mod kept_writes;
mod leadership;
mod members;
pub(crate) mod no_false_alarm;
pub(crate) mod no_growth;
pub(crate) mod nothing_lost;
mod quorum_durability;
mod reports;
mod sequence;
mod sessions;
mod tree_limit;

use durable_memory::DurableMemory;
use quorum_durability::QuorumDurability;
use sequence::Sequence;
use std::collections::BTreeMap;
use zkctl_core::server::Server;
use zkctl_proto::config::MemberList;
use zkctl_proto::zxid::{Epoch, Zxid};

pub(crate) type Check = Result<(), String>;

/// What an invariant is shown: a server that has just moved.
pub(crate) struct Seen<'a> {
    pub(crate) sid: u64,
    /// Its incarnation.
    pub(crate) life: u64,
    pub(crate) server: &'a Server,
    /// The epoch that it has begun to lead in this step. Held writes can use up a short epoch in the same step.
    pub(crate) begun_epoch: Option<Epoch>,
    /// Its disk is dropping what lies behind this.
    pub(crate) cutting: Option<Zxid>,
    /// How far a server's history would reach behind a power cut now, by the bytes of its disk; `None` if that
    /// cannot be asked: it is being cut, or was corrupt.
    pub(crate) surviving: &'a dyn Fn(u64) -> Option<Zxid>,
    /// The member list in its configuration.
    pub(crate) configured: &'a MemberList,
    /// Time since it started, by ours, and its clock's milliseconds in a thousand of ours.
    pub(crate) now: (u64, u64),
    pub(crate) contacts: &'a BTreeMap<i64, Contact>,
    /// The last zxid of a write that any client was told of.
    pub(crate) acknowledged: i64,
    pub(crate) tree_limit: Option<u64>,
    /// The voter that an oracle lets decide alone.
    pub(crate) oracle: Option<u64>,
}

/// When a leader last heard of a session whose client is connected to itself.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Contact {
    /// Since that server's start.
    pub(crate) at: u64,
    pub(crate) sid: u64,
    pub(crate) life: u64,
    /// What the session was promised, in milliseconds.
    pub(crate) timeout: u64,
}

/// One in so many decisions and deliveries is looked for in the bytes of the disks: reading them back is dear.
const SAMPLE: u64 = 40;

pub(crate) trait Invariant {
    /// What a violation is called.
    fn name(&self) -> &'static str;
    fn check(&mut self, seen: &Seen<'_>) -> Check;
    /// A wiped server has lost its past.
    fn forget(&mut self, _sid: u64) {}
    /// No server has a txn after `last` any more, so later zxids may be used again. Returns whether this invariant still holds.
    fn outlives_loss(&mut self, _last: Zxid) -> bool {
        false
    }
}

/// All invariants of a step.
pub(crate) struct Invariants {
    every_step: Vec<Box<dyn Invariant>>,
    pub(crate) sequence: Sequence,
    memory: DurableMemory,
    quorum: QuorumDurability,
    members: members::Members,
    /// Committed writes may be gone, so only the invariants in `every_step` hold.
    pub(crate) has_lost_writes: bool,
    pub(crate) checks: u64,
}

impl Invariants {
    pub(crate) fn new() -> Invariants {
        let every_step: Vec<Box<dyn Invariant>> = vec![
            Box::<leadership::Leadership>::default(),
            Box::<epochs::Epochs>::default(),
            Box::<agreement::Agreement>::default(),
            Box::<acknowledged::Acknowledged>::default(),
            Box::<applied_is_durable::AppliedIsDurable>::default(),
            Box::<ephemerals::Ephemerals>::default(),
            Box::<digests::Digests>::default(),
            Box::<initial_history::InitialHistory>::default(),
            Box::<reports::Reports>::default(),
            Box::<tree_limit::TreeLimit>::default(),
        ];
        Invariants {
            every_step,
            sequence: Sequence::default(),
            memory: DurableMemory::default(),
            quorum: QuorumDurability::default(),
            members: members::Members::default(),
            has_lost_writes: false,
            checks: 0,
        }
    }

    pub(crate) fn after_step(&mut self, seen: &Seen<'_>) -> Check {
        self.checks += 1;
        let kept: [&mut dyn Invariant; 3] = [&mut self.sequence, &mut self.memory, &mut self.quorum];
        let kept = kept.into_iter().filter(|_| !self.has_lost_writes);
        for invariant in kept.chain(self.every_step.iter_mut().map(|i| &mut **i)) {
            invariant.check(seen).map_err(|what| format!("{}: {what}", invariant.name()))?;
        }
        if self.has_lost_writes {
            return Ok(());
        }
        self.members.check(seen, &self.sequence)?;
        sessions::check(seen, self.sequence.fresh())
    }

    /// Copies have replaced the databases of a quorum. `ends` are the last zxids that the voters have now.
    pub(crate) fn lose_writes(&mut self, ends: &[Zxid]) {
        let last = ends.iter().copied().max().unwrap_or_default();
        self.every_step.retain_mut(|invariant| invariant.outlives_loss(last));
        self.every_step.push(Box::new(kept_writes::KeptWrites::new(&self.sequence, ends)));
        (self.sequence, self.has_lost_writes) = (Sequence::default(), true);
    }

    /// A batch that cuts behind this is on its way to a server's disk, and may be done when its server ends.
    pub(crate) fn cut(&mut self, sid: u64, to: Zxid) {
        self.memory.cut(sid, to);
        self.quorum.cut(sid, to);
    }

    pub(crate) fn forget(&mut self, sid: u64) {
        self.sequence.forget(sid);
        for invariant in &mut self.every_step {
            invariant.forget(sid);
        }
    }
}
