//! Sends txns from the log on disk to learners that lack more than this leader has in memory.
//!
//! First all of them are read once, to find out whether none is missing and whether they are fewer bytes than the tree. Then
//! they are read again and sent, each part when the one before has left.

use super::event::{Action, Level};
use super::links::{LogSearch, Sending, Source};
use super::{Input, Message, Server};
use crate::storage::{LogPart, LogPosition};
use zkctl_proto::ids::LinkId;
use zkctl_proto::limits;
use zkctl_proto::time::Now;
use zkctl_proto::zxid::Zxid;

impl Server {
    /// The most bytes of txns that are read from the log for a learner; `None` if it always gets the tree.
    fn log_diff_max(&self) -> Option<u64> {
        let tree = self.snapshot_bytes();
        let max = match self.settings.snapshot_size_factor {
            None => tree,
            Some(factor) if factor < 0.0 => return None,
            // In the original too, 0 means no limit.
            Some(0.0) => u64::MAX,
            Some(factor) => (tree as f64 * factor) as u64,
        };
        Some(max.min(limits::LOG_DIFF_BYTES_MAX))
    }

    /// Finds out whether the txns after `after` up to `upto` can be sent from the log, followed by those in memory.
    pub(super) fn search_log(&mut self, now: Now, link: LinkId, after: Zxid, upto: Zxid, in_memory: u64) {
        let max = self.log_diff_max().and_then(|max| max.checked_sub(in_memory));
        match self.links.get_mut(link).zip(max) {
            Some((entry, left)) => {
                entry.log_search = Some(LogSearch { upto, left });
                self.storage.read_log(link, LogPosition::after(after), upto, self.settings.slice);
            }
            None => self.zab_input(now, Input::LogSearched { link, is_usable: false }),
        }
    }

    /// Begins to send these txns.
    pub(super) fn begin_log_transfer(&mut self, link: LinkId, after: Zxid, upto: Zxid) {
        let Some(entry) = self.links.get_mut(link) else { return };
        let source = Source::Log { next: Some(LogPosition::after(after)), upto };
        entry.sending = Some(Sending { source, queued: Vec::new(), unsent: 0 });
    }

    /// A part of the log was read for the learner on this link.
    pub(super) fn on_log_read(
        &mut self,
        now: Now,
        link: LinkId,
        part: Result<LogPart, String>,
        out: &mut Vec<Action>,
    ) {
        let Some(entry) = self.links.get_mut(link) else { return };
        if let Some(search) = entry.log_search.take() {
            return self.continue_search(now, link, search, part, out);
        }
        let Some(Sending { source: Source::Log { next, upto }, queued, unsent }) = &mut entry.sending else {
            return;
        };
        let part = match part {
            Ok(part) => part,
            // A purge may have deleted a file since the search. The learner keeps what it has, and joins again.
            Err(why) => {
                return self.end_transfer(now, link, &format!("its DIFF cannot be completed: {why}"), out);
            }
        };
        let from = entry.outbound.len();
        for proposal in part.txns {
            let zxid = proposal.zxid;
            Message::Propose(proposal).encode(&mut entry.outbound);
            Message::Commit(zxid).encode(&mut entry.outbound);
        }
        *unsent += entry.outbound.len() - from;
        if part.next.has_reached(*upto) {
            entry.outbound.append(queued);
            entry.sending = None;
        } else {
            *next = Some(part.next);
        }
    }

    fn continue_search(
        &mut self,
        now: Now,
        link: LinkId,
        search: LogSearch,
        part: Result<LogPart, String>,
        out: &mut Vec<Action>,
    ) {
        let left = part.and_then(|part| {
            let read = part.txns.iter().map(|txn| txn.bytes.len() as u64).sum();
            let left = search.left.checked_sub(read).ok_or("the tree is smaller, or the log too long")?;
            Ok((left, part.next))
        });
        let is_usable = match left {
            Ok((left, next)) if !next.has_reached(search.upto) => {
                if let Some(entry) = self.links.get_mut(link) {
                    entry.log_search = Some(LogSearch { left, ..search });
                }
                self.storage.read_log(link, next, search.upto, self.settings.slice);
                return self.zab_input(now, Input::SnapshotProgress(link));
            }
            Ok(_) => true,
            Err(why) => {
                let text = format!("the log on disk is not sent to a learner that is far behind: {why}");
                out.push(Action::Log(Level::Info, text));
                false
            }
        };
        self.zab_input(now, Input::LogSearched { link, is_usable });
    }
}
