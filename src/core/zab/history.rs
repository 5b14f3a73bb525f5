//! The accepted txns: the most recent ones in memory, the last zxid, and how far they have been delivered.
//!
//! The log on disk holds all txns; DIFFs are sent from those in memory. Zxids always grow. A skipped counter means that a
//! txn was lost (ZOOKEEPER-4925), or that an Apache leader never used it: it skips one when a request fails in a way that
//! it does not expect. Only the caller can tell which.

use bytes::Bytes;
use std::collections::VecDeque;
use zkctl_proto::limits;
use zkctl_proto::zxid::Zxid;

/// A txn. The same bytes are written to the log, sent to the peers and applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    pub zxid: Zxid,
    /// TxnHeader and txn, and a TxnDigest if there is one.
    pub bytes: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Gap {
    pub after: Zxid,
    pub got: Zxid,
}

#[derive(Clone, Debug)]
pub struct History {
    window: VecDeque<Proposal>,
    window_bytes: usize,
    /// How many delivered txns stay in memory for DIFFs, and how many bytes of them.
    window_max: (usize, usize),
    base: Zxid,
    /// The txn of that zxid, if it has been in memory.
    base_txn: Option<Proposal>,
    last: Zxid,
    delivered: Zxid,
}

impl History {
    /// Starts from what recovery found: all txns up to `last` are applied, and `window` holds the most recent ones.
    pub(crate) fn recovered(last: Zxid, window: Vec<Proposal>) -> History {
        if let Some(end) = window.last() {
            assert_eq!(end.zxid, last, "the window must end at the last zxid");
        }
        // The first txn only serves as the base: we do not know which zxid came before it.
        let mut window: VecDeque<_> = window.into();
        let base_txn = window.pop_front();
        let base = base_txn.as_ref().map_or(last, |p| p.zxid);
        let window_bytes = window.iter().map(|p| p.bytes.len()).sum();
        let window_max = (limits::COMMITTED_WINDOW_TXNS, limits::COMMITTED_WINDOW_BYTES);
        History { window, window_bytes, window_max, base, base_txn, last, delivered: last }
    }

    #[must_use]
    pub(crate) fn with_window(mut self, window_max: (usize, usize)) -> History {
        self.set_window(window_max);
        self
    }

    pub(super) fn set_window(&mut self, window_max: (usize, usize)) {
        self.window_max = window_max;
        self.shrink();
    }

    pub fn last(&self) -> Zxid {
        self.last
    }

    /// The last delivered zxid: the tree has applied everything up to here.
    pub fn delivered(&self) -> Zxid {
        self.delivered
    }

    /// All txns after this zxid are in memory.
    pub fn base(&self) -> Zxid {
        self.base
    }

    pub(crate) fn window_bytes(&self) -> usize {
        self.window_bytes
    }

    /// Whether `next` is the next zxid after `after`: the next counter of the same epoch, or counter 1 of a later one.
    pub(crate) fn follows(after: Zxid, next: Zxid) -> bool {
        if next.epoch() == after.epoch() {
            after.successor() == Some(next)
        } else {
            next.epoch() > after.epoch() && next.counter() == 1
        }
    }

    /// Accepts the next proposal; fails if a counter is skipped. `Ok(false)`, and no change, if it is the last one again.
    pub(crate) fn accept(&mut self, proposal: Proposal) -> Result<bool, Gap> {
        if proposal.zxid != self.last && !Self::follows(self.last, proposal.zxid) {
            return Err(Gap { after: self.last, got: proposal.zxid });
        }
        self.accept_later(proposal)
    }

    /// Like `accept`, but counters may be skipped.
    pub(crate) fn accept_later(&mut self, proposal: Proposal) -> Result<bool, Gap> {
        if proposal.zxid == self.last {
            return Ok(false);
        }
        if proposal.zxid < self.last {
            return Err(Gap { after: self.last, got: proposal.zxid });
        }
        self.last = proposal.zxid;
        self.window_bytes += proposal.bytes.len();
        self.window.push_back(proposal);
        Ok(true)
    }

    /// How many txns in memory are at or below `zxid`. Within an epoch its counter tells, which saves the cache misses of a search.
    fn count_upto(&self, zxid: Zxid) -> usize {
        let later = usize::try_from(self.last.0.saturating_sub(zxid.0)).unwrap_or(usize::MAX);
        match self.window.len().saturating_sub(later) {
            count @ 1.. if self.window[count - 1].zxid == zxid => count,
            _ => self.window.partition_point(|p| p.zxid <= zxid),
        }
    }

    /// The txns after `after`, in order. Panics if `after` is below `base`.
    pub fn behind(&self, after: Zxid) -> impl Iterator<Item = &Proposal> {
        assert!(after >= self.base, "{after} is no longer in memory (base {})", self.base);
        self.window.range(self.count_upto(after)..)
    }

    pub(crate) fn get(&self, zxid: Zxid) -> Option<&Proposal> {
        self.window.get(self.count_upto(zxid).checked_sub(1)?).filter(|p| p.zxid == zxid)
    }

    /// Like `get`, but also finds the base.
    pub(super) fn remembered(&self, zxid: Zxid) -> Option<&Proposal> {
        self.get(zxid).or(self.base_txn.as_ref().filter(|p| p.zxid == zxid))
    }

    /// Whether a counter is skipped among the txns after `after`. They must not be sent as a DIFF: the learner could not
    /// tell whether a txn was lost.
    pub(crate) fn has_gap_after(&self, after: Zxid) -> bool {
        let mut last = after;
        self.behind(after).any(|p| !Self::follows(std::mem::replace(&mut last, p.zxid), p.zxid))
    }

    /// The largest zxid in memory, or the base, that is at or below `zxid`; `None` if `zxid` is below the base.
    pub fn at_or_before(&self, zxid: Zxid) -> Option<Zxid> {
        if zxid < self.base {
            return None;
        }
        match self.count_upto(zxid) {
            0 => Some(self.base),
            n => Some(self.window[n - 1].zxid),
        }
    }

    /// Marks everything up to `upto` as delivered, and returns the txns that were not delivered before.
    pub(crate) fn deliver(&mut self, upto: Zxid) -> Vec<Proposal> {
        assert!(upto <= self.last, "delivering {upto} beyond the accepted {}", self.last);
        if upto <= self.delivered {
            return Vec::new();
        }
        let (from, to) = (self.count_upto(self.delivered), self.count_upto(upto));
        let out: Vec<_> = self.window.range(from..to).cloned().collect();
        if let Some(end) = out.last() {
            self.delivered = end.zxid;
        }
        self.shrink();
        out
    }

    /// Drops the oldest delivered txns while there are more in memory than `window_max` allows.
    fn shrink(&mut self) {
        while let Some(first) = self.window.front() {
            let (txns, bytes) = self.window_max;
            let over = self.window.len() > txns || self.window_bytes > bytes;
            if !over || first.zxid > self.delivered {
                break;
            }
            self.base = first.zxid;
            self.window_bytes -= first.bytes.len();
            self.base_txn = self.window.pop_front();
        }
    }

    /// Drops the txns after `to`. Returns false, and changes nothing, if a txn after `to` has been delivered, or if
    /// `to` is no longer in memory: then the database must be read back from disk.
    pub(crate) fn truncate(&mut self, to: Zxid) -> bool {
        if to < self.delivered || to < self.base {
            return false;
        }
        while let Some(dropped) = self.window.pop_back_if(|p| p.zxid > to) {
            self.window_bytes -= dropped.bytes.len();
        }
        self.last = self.window.back().map_or(self.base, |p| p.zxid);
        assert!(self.delivered <= self.last);
        true
    }

    pub(crate) fn restart_at(&mut self, zxid: Zxid) {
        *self = History::recovered(zxid, Vec::new()).with_window(self.window_max);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::zxid::Epoch;

    pub(super) fn p(epoch: u32, counter: u32) -> Proposal {
        Proposal { zxid: Zxid::new(Epoch(epoch), counter), bytes: Bytes::from_static(b"x") }
    }

    #[test]
    fn a_gap_is_refused_and_a_new_epoch_begins_at_one() {
        let mut h = History::recovered(Zxid::ZERO, Vec::new());
        assert_eq!(h.accept(p(1, 1)), Ok(true));
        assert_eq!(h.accept(p(1, 2)), Ok(true));
        assert_eq!(h.accept(p(1, 2)), Ok(false));
        assert!(h.accept(p(1, 4)).is_err());
        assert!(h.accept(p(2, 2)).is_err());
        assert_eq!(h.accept(p(2, 1)), Ok(true));
        assert!(h.accept(p(1, 3)).is_err());
    }

    #[test]
    fn a_skipped_counter_stays_known() {
        let mut h = History::recovered(Zxid::ZERO, Vec::new());
        h.accept(p(1, 1)).unwrap();
        assert_eq!(h.accept_later(p(1, 3)), Ok(true));
        assert_eq!(h.accept_later(p(1, 3)), Ok(false));
        assert!(h.accept_later(p(1, 2)).is_err());
        h.accept(p(2, 1)).unwrap();
        let gaps = [Zxid::ZERO, p(1, 1).zxid, p(1, 3).zxid].map(|after| h.has_gap_after(after));
        assert_eq!(gaps, [true, true, false]);
    }

    #[test]
    fn txns_are_found_across_skipped_counters_and_epochs() {
        let txns = [p(1, 1), p(1, 2), p(1, 4), p(2, 1), p(2, 2), p(2, 5), p(2, 6)];
        let mut h = History::recovered(Zxid::ZERO, Vec::new());
        txns.iter().for_each(|txn| assert_eq!(h.accept_later(txn.clone()), Ok(true)));
        for zxid in (0..4).flat_map(|epoch| (0..8).map(move |counter| p(epoch, counter).zxid)) {
            assert_eq!(h.get(zxid), txns.iter().find(|txn| txn.zxid == zxid));
            assert!(h.behind(zxid).eq(txns.iter().filter(|txn| txn.zxid > zxid)), "{zxid}");
        }
    }

    #[test]
    fn delivery_is_in_order_and_once() {
        let mut h = History::recovered(Zxid::ZERO, Vec::new());
        for c in 1..=4 {
            h.accept(p(1, c)).unwrap();
        }
        assert_eq!(h.deliver(p(1, 3).zxid).len(), 3);
        assert_eq!(h.deliver(p(1, 3).zxid).len(), 0);
        assert_eq!(h.behind(p(1, 1).zxid).count(), 3);
        assert!(h.truncate(p(1, 3).zxid));
        assert_eq!(h.last(), p(1, 3).zxid);
        assert!(!h.truncate(p(1, 2).zxid), "the tree is ahead");
    }

    #[test]
    fn a_recovered_window_knows_its_base() {
        let h = History::recovered(p(1, 3).zxid, vec![p(1, 1), p(1, 2), p(1, 3)]);
        assert_eq!(h.base(), p(1, 1).zxid);
        assert_eq!(h.at_or_before(p(1, 9).zxid), Some(p(1, 3).zxid));
        assert_eq!(h.at_or_before(Zxid::ZERO), None);
    }
}
