//! Tells the digests that Apache ZooKeeper is known to get wrong from a real difference between the trees.
//!
//! Apache's leader computes a txn's digest ahead, from its records of the changes in flight. It keeps the root's record under
//! `/` when the root itself is written, and under the empty path when a child is created or deleted. A txn that uses one record
//! while a change of the other is in flight gets a wrong digest. The txns behind it inherit the error until none is in flight.
//! The leader's tree is not affected (`apache_s_wrong_digests_are_excused`).

use crate::tree::{DigestCheck, path};
use zkctl_proto::wire::txn::Txn;
use zkctl_proto::zxid::Zxid;

#[derive(Clone, Copy, PartialEq, Eq)]
enum RootRecord {
    Itself,
    Parent,
}

/// What a txn has done to the root.
#[derive(Default)]
struct RootChange {
    is_changed: bool,
    /// It has used another record than the change before it.
    has_switched: bool,
}

/// Digests that differ, possibly by Apache's fault.
struct Doubt {
    since: Zxid,
    count: u64,
    difference: u64,
}

#[derive(Default)]
pub(super) struct DigestJudge {
    /// Which record the last change of the root has used.
    last_record: Option<RootRecord>,
    doubt: Option<Doubt>,
    is_leader_idle: bool,
}

pub(super) enum Judgement {
    /// The digests agree, which excuses this many wrong ones before this txn.
    Same {
        excused: u64,
    },
    Undecided,
    /// The trees differ since this txn.
    Differs(Zxid),
}

impl DigestJudge {
    /// The first txn whose digest is neither excused nor known to show a difference.
    pub(super) fn undecided(&self) -> Option<Zxid> {
        self.doubt.as_ref().map(|doubt| doubt.since)
    }

    /// No txn is in flight on the leader, so the next one inherits no error.
    pub(super) fn on_leader_idle(&mut self) {
        self.is_leader_idle = true;
    }

    /// `difference` is the leader's digest minus the own one.
    pub(super) fn judge(
        &mut self,
        zxid: Zxid,
        txn: &Txn<'_>,
        check: DigestCheck,
        difference: u64,
    ) -> Judgement {
        if std::mem::take(&mut self.is_leader_idle) {
            self.last_record = None;
            if let Some(doubt) = &mut self.doubt {
                doubt.difference = 0;
            }
        }
        let mut root = RootChange::default();
        self.follow_root(txn, &mut root);
        match (check, &mut self.doubt) {
            (DigestCheck::Absent, _) => Judgement::Undecided,
            (DigestCheck::Match, doubt) => {
                Judgement::Same { excused: doubt.take().map_or(0, |doubt| doubt.count) }
            }
            (DigestCheck::Mismatch, None) if root.has_switched => {
                self.doubt = Some(Doubt { since: zxid, count: 1, difference });
                Judgement::Undecided
            }
            (DigestCheck::Mismatch, None) => Judgement::Differs(zxid),
            (DigestCheck::Mismatch, Some(doubt)) => {
                let is_inherited =
                    doubt.difference != 0 && (doubt.difference == difference || root.is_changed);
                if !is_inherited && !root.has_switched {
                    return Judgement::Differs(doubt.since);
                }
                (doubt.count, doubt.difference) = (doubt.count + 1, difference);
                Judgement::Undecided
            }
        }
    }

    fn follow_root(&mut self, txn: &Txn<'_>, root: &mut RootChange) {
        let is_below_root = |child: &str| path::split(child).is_some_and(|(parent, _)| parent.is_empty());
        let record = match txn {
            Txn::SetData { path: "/", .. } | Txn::SetAcl { path: "/", .. } => RootRecord::Itself,
            Txn::Create(create) if is_below_root(create.path) => RootRecord::Parent,
            Txn::Delete { path } if is_below_root(path) => RootRecord::Parent,
            Txn::CloseSession { paths } if paths.is_none_or(|paths| paths.iter().any(is_below_root)) => {
                RootRecord::Parent
            }
            Txn::Multi(multi) if !multi.failed() => {
                return multi.iter().for_each(|(_, part)| self.follow_root(&part, root));
            }
            _ => return,
        };
        root.is_changed = true;
        root.has_switched |= self.last_record.replace(record).is_some_and(|last| last != record);
    }
}
