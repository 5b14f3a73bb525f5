//! Reads the log part by part, for a learner that lacks more txns than the leader has in memory.
//!
//! The learner cannot tell whether a txn is missing among those that it is sent. So reading ends with an error wherever one
//! may be missing: after a SNAP, the last txns before the snapshot are in no log, and zxids do not show it, since every epoch
//! begins with counter 1. Only segments of zkctl do, by the txn that they name in their header. An Apache server may even go
//! on writing to the same file after a SNAP, so a later epoch in its files proves nothing.

use super::disk::{Dir, Disk, DiskError, FileRef};
use super::durable_mark::DurableMark;
use super::log_index::LogIndex;
use super::log_reader::LogReader;
use super::names;
use super::needed_files::Listing;
use crate::zab::{CommonTxn, History, Proposal};
use zkctl_proto::mutant;
use zkctl_proto::zxid::Zxid;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogPosition {
    /// The last txn that the learner has.
    after: Zxid,
    /// A record up to `after` begins here, so what stands before it in its segment need not be read.
    start: Option<DurableMark>,
    last: Option<Zxid>,
    /// The segment being read. Its reader keeps the bytes that it has read ahead for the next part.
    segment: Option<(Zxid, Box<LogReader>)>,
    /// That segment is zkctl's.
    is_own: bool,
    /// The last txn up to `after` that this log holds.
    pub(crate) common: Option<CommonTxn>,
    /// The log proves that the learner's txns after this one are not in this server's history.
    pub(crate) last_shared: Option<Zxid>,
    /// Why reading cannot go on. It is reported with the next part, so that `common` and `last_shared` are not lost.
    failure: Option<String>,
    /// If present, a read only fills in this list of the database's files.
    pub(super) listing: Option<Box<Listing>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogPart {
    /// Txns that the learner lacks. There may be none yet while the last one that it has is looked for.
    pub txns: Vec<Proposal>,
    pub next: LogPosition,
}

impl LogPosition {
    pub fn after(zxid: Zxid) -> LogPosition {
        LogPosition { after: zxid, ..LogPosition::default() }
    }

    pub(super) fn with_start_from(self, index: &LogIndex) -> LogPosition {
        LogPosition { start: self.segment.is_none().then(|| index.start_for(self.after)).flatten(), ..self }
    }

    pub(super) fn for_listing() -> LogPosition {
        LogPosition { listing: Some(Box::default()), ..LogPosition::default() }
    }

    pub fn has_reached(&self, upto: Zxid) -> bool {
        self.last >= Some(upto) && self.failure.is_none()
    }

    /// Checks that no txn is missing before `next`. If it is the first record of its segment, `segment_after` is the txn that
    /// the header names.
    fn check(&self, next: Zxid, segment_after: Option<Option<Zxid>>) -> Result<(), String> {
        let last = self.last.ok_or_else(|| {
            format!("the log has no continuous sequence of txns from {} to {next}", self.after)
        })?;
        if mutant!(self.lacks_learners_txn(), DivergedLearnerGetsLog => false) {
            return Err(format!("the log does not hold {}", self.after));
        }
        if self.is_followed_by(next, segment_after) {
            return Ok(());
        }
        Err(format!("txns may be missing in the log between {last} and {next}"))
    }

    /// A learner that has entered an epoch without a txn of it has everything before.
    fn lacks_learners_txn(&self) -> bool {
        self.last < Some(self.after) && self.after.counter() > 0
    }

    /// Whether the log proves that this server's history has no txn between the last one read and `next`.
    fn is_followed_by(&self, next: Zxid, segment_after: Option<Option<Zxid>>) -> bool {
        let Some(last) = self.last else { return false };
        let is_proved = next.epoch() == last.epoch()
            || (self.is_own && segment_after.is_none_or(|after| after == self.last));
        mutant!(is_proved, LogReadOverSnapHole => true) && History::follows(last, next)
    }
}

/// Reads on from `position` until `bytes` are read or the txn `upto` is.
///
/// # Errors
/// Why the log cannot be sent to the learner. That includes a file that was purged meanwhile and what the disk cannot read.
pub(super) fn read(
    disk: &mut dyn Disk,
    mut position: LogPosition,
    upto: Zxid,
    bytes: usize,
) -> Result<LogPart, String> {
    position.failure.take().map_or(Ok(()), Err)?;
    if let Some(listing) = &mut position.listing {
        **listing = Listing::read(disk).map_err(|error| error.to_string())?;
        return Ok(LogPart { txns: Vec::new(), next: position });
    }
    let known = position.common;
    match read_txns(disk, &mut position, upto, bytes) {
        Ok(txns) => Ok(LogPart { txns, next: position }),
        Err(why) if position.common == known && position.last_shared.is_none() => Err(why),
        Err(why) => Ok(LogPart { txns: Vec::new(), next: LogPosition { failure: Some(why), ..position } }),
    }
}

fn read_txns(
    disk: &mut dyn Disk,
    position: &mut LogPosition,
    upto: Zxid,
    bytes: usize,
) -> Result<Vec<Proposal>, String> {
    let text = |error: DiskError| error.to_string();
    let logs = names::all(&disk.list(Dir::Log).map_err(text)?, "log");
    let file = |first: Zxid| FileRef::log(names::log_name(first));
    let mut segment_after = None;
    let (mut txns, mut read) = (Vec::new(), 0);
    while read < bytes && !position.has_reached(upto) {
        let record = match &mut position.segment {
            Some((_, reader)) => reader.next(disk).map_err(text)?,
            None => None,
        };
        let Some(record) = record else {
            if let Some(damage) =
                position.segment.as_ref().and_then(|(_, reader)| reader.end()?.damage.clone())
            {
                return Err(format!(
                    "the log is corrupt after {}: {damage}",
                    position.last.unwrap_or_default()
                ));
            }
            let next = match position.segment {
                Some((current, _)) => logs.iter().find(|first| **first > current),
                None => logs.iter().rfind(|first| **first <= position.after).or(logs.first()),
            };
            let first = *next.ok_or_else(|| {
                format!("the log has no continuous sequence of txns from {} to {upto}", position.after)
            })?;
            let mut opened = LogReader::open_for_slices(disk, file(first), bytes).map_err(text)?;
            if let Some(start) = position.start.take().filter(|start| start.segment == first) {
                opened.skip_to(start.offset);
            }
            position.is_own = opened.is_own();
            segment_after = Some(opened.after());
            position.segment = Some((first, Box::new(opened)));
            continue;
        };
        read += record.bytes.len();
        let after = segment_after.take();
        if record.zxid > position.after {
            if position.lacks_learners_txn() {
                // A segment's header names the txn before it, also if that one came with a snapshot or has been purged.
                let before =
                    if position.is_followed_by(record.zxid, after) { position.last } else { after.flatten() };
                position.last_shared = before.filter(|before| *before < position.after);
            }
            position.check(record.zxid, after)?;
            txns.push(Proposal { zxid: record.zxid, bytes: record.bytes });
        } else {
            position.common = Some(CommonTxn::of(record.zxid, &record.bytes));
        }
        position.last = Some(record.zxid);
    }
    if position.last > Some(upto) {
        return Err(format!("the log does not hold {upto}"));
    }
    Ok(txns)
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::zxid::Epoch;

    fn z(epoch: u32, counter: u32) -> Zxid {
        Zxid::new(Epoch(epoch), counter)
    }

    #[test]
    fn a_txn_is_sent_only_if_none_can_be_missing_before_it() {
        // The learner's last txn, the last record read, whether the segment is zkctl's, the next record, what the segment's
        // header names if this is its first record, and whether it may be sent.
        let cases = [
            (z(1, 4), Some(z(1, 4)), false, z(1, 5), None, true),
            (z(1, 4), Some(z(1, 4)), false, z(1, 5), Some(None), true),
            (z(1, 4), Some(z(1, 4)), true, z(1, 6), None, false),
            (z(1, 4), Some(z(1, 5)), true, z(2, 1), None, true),
            (z(1, 4), Some(z(1, 5)), true, z(2, 1), Some(Some(z(1, 5))), true),
            // A SNAP has brought this server to 5:37.
            (z(1, 4), Some(z(1, 5)), true, z(6, 1), Some(Some(z(5, 37))), false),
            (z(1, 4), Some(z(1, 5)), false, z(6, 1), Some(None), false),
            (z(1, 4), Some(z(1, 5)), false, z(6, 1), None, false),
            // The learner has a txn that is not in this log, or the log begins later.
            (z(1, 4), Some(z(1, 3)), true, z(2, 1), None, false),
            (z(1, 4), None, true, z(1, 5), Some(Some(z(1, 4))), false),
            // It has entered epoch 2 without a txn of it.
            (z(2, 0), Some(z(1, 5)), true, z(2, 1), None, true),
            (z(2, 0), Some(z(1, 5)), true, z(3, 1), None, true),
            (z(2, 0), None, true, z(3, 1), None, false),
        ];
        for (after, last, is_own, next, segment_after, sent) in cases {
            let position = LogPosition { last, is_own, ..LogPosition::after(after) };
            let checked = position.check(next, segment_after);
            assert_eq!(checked.is_ok(), sent, "{position:?} {next} {segment_after:?}: {checked:?}");
        }
    }
}
