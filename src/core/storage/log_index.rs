//! Remembers where txns stand in the log that this server has written since its start or the last truncation.
//!
//! A log of large txns has gigabytes, and a busy disk reads them slowly. With the index, a leader reads neither the txns that a
//! learner already has, nor all those that it lacks only to find that a snapshot is shorter.

use super::durable_mark::DurableMark;
use std::collections::VecDeque;
use zkctl_proto::zxid::Zxid;

/// Beyond this number of entries, the oldest is forgotten. Txns before the first entry are searched from the start of their segment.
const ENTRIES_MAX: usize = 8192;

#[derive(Clone, Copy, Debug)]
struct Entry {
    /// The txn that ends at `end`.
    last: Zxid,
    end: DurableMark,
    /// The bytes of all txns up to `last`.
    total: u64,
}

/// Invariant: the entries are in the order of the log, and no txn between two of them has been deleted by a truncation.
#[derive(Debug)]
pub(super) struct LogIndex {
    /// The least bytes of txns between two entries.
    spacing: u64,
    entries: VecDeque<Entry>,
    total: u64,
}

impl LogIndex {
    pub(super) fn new(spacing: u64) -> LogIndex {
        LogIndex { spacing: spacing.max(1), entries: VecDeque::new(), total: 0 }
    }

    /// `bytes` more of txns are on disk. The last one is `last`, and ends at `end`.
    pub(super) fn add(&mut self, bytes: u64, last: Zxid, end: Option<DurableMark>) {
        self.total += bytes;
        let is_due = self.entries.back().is_none_or(|newest| self.total - newest.total >= self.spacing);
        let Some(end) = end.filter(|_| is_due) else { return };
        if self.entries.len() == ENTRIES_MAX {
            self.entries.pop_front();
        }
        self.entries.push_back(Entry { last, end, total: self.total });
    }

    pub(super) fn clear(&mut self) {
        self.entries.clear();
    }

    /// The number of entries up to this txn.
    fn count_upto(&self, zxid: Zxid) -> usize {
        self.entries.partition_point(|entry| entry.last <= zxid)
    }

    /// The start of a record that is not later than `zxid`. The log may lack `zxid` itself, so the record after the nearest entry
    /// could be too late.
    pub(super) fn start_for(&self, zxid: Zxid) -> Option<DurableMark> {
        let before = self.count_upto(zxid).checked_sub(2)?;
        let (start, nearest) = (self.entries[before].end, self.entries[before + 1].end);
        (start.segment == nearest.segment).then_some(start)
    }

    /// The txns after `after` up to `upto` have at least this many bytes.
    pub(super) fn bytes_between(&self, after: Zxid, upto: Zxid) -> u64 {
        let first = self.entries.get(self.count_upto(after));
        let last = self.count_upto(upto).checked_sub(1).map(|at| self.entries[at]);
        first.zip(last).map_or(0, |(first, last)| last.total.saturating_sub(first.total))
    }
}
