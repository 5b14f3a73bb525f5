//! Sends the tree, or txns from the log on disk, to learners that lack more than this leader has in memory.
//!
//! Txns are first read once, to find out whether none is missing and whether they are fewer bytes than the tree. Then they are
//! read again and sent. Each slice of the tree or the log is sent when the one before has left.

use super::queued_messages::QueuedMessages;
use super::{PeerCtx, Peers};
use crate::server::common::{Action, Level};
use crate::server::database::SAVED_BYTES_MAX;
use crate::server::metrics::Sample;
use crate::storage::{LogPart, LogPosition};
use crate::tree::{CursorId, Tree};
use crate::zab::{DiffReceiver, Input, Message};
use zkctl_proto::ids::LinkId;
use zkctl_proto::wire::quorum::SNAP_SIGNATURE;
use zkctl_proto::zxid::Zxid;
use zkctl_proto::{jute, limits};

/// The slices in one read of the log. Each read waits for the disk's other bulk work, which comes in parts of this size too.
const LOG_READ_SLICES: usize = 8;

#[derive(Debug)]
enum Source {
    /// A SNAP stream.
    Tree(CursorId),
    /// Txns from the log on disk.
    Log {
        /// Where to read on; `None` while a part is being read.
        next: Option<LogPosition>,
        upto: Zxid,
    },
}

/// The txns up to `upto` are being read, to find out whether they can be sent from the log on disk.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogSearch {
    upto: Zxid,
    /// How many more bytes of them there may be.
    left: u64,
}

/// A stream of the tree or the log that is being sent.
#[derive(Debug)]
pub(super) struct OutgoingStream {
    source: Source,
    /// Messages that follow the stream.
    pub(super) queued: QueuedMessages,
    /// How many bytes of them were there at the start. A learner that joins again would get as many, so they are no backlog.
    queued_at_start: Option<usize>,
    /// Bytes of the stream that were passed to the runtime and may not be written to the socket yet.
    unsent: usize,
}

impl OutgoingStream {
    fn new(source: Source) -> OutgoingStream {
        OutgoingStream { source, queued: QueuedMessages::default(), queued_at_start: None, unsent: 0 }
    }

    fn memory_bytes(&self, tree: &Tree) -> usize {
        self.queued.len() + self.cursor().map_or(0, |cursor| tree.saved_bytes(cursor))
    }

    pub(super) fn cursor(&self) -> Option<CursorId> {
        if let Source::Tree(cursor) = self.source { Some(cursor) } else { None }
    }
}

/// The most bytes of txns that are read from the log for a learner; `None` if it always gets the tree.
fn log_diff_max(ctx: &PeerCtx<'_>, link: LinkId) -> Option<u64> {
    let (tree, receiver) = (ctx.db.snapshot_bytes(), ctx.replica.zab().diff_receiver(link));
    let max = match ctx.settings.snapshot_size_factor {
        None if receiver == DiffReceiver::HoldsClients => u64::MAX,
        None => tree,
        Some(factor) if factor < 0.0 => return None,
        // In Apache ZooKeeper too, 0 means no limit.
        Some(0.0) => u64::MAX,
        Some(factor) => (tree as f64 * factor) as u64,
    };
    Some(if receiver == DiffReceiver::AppliesAtOnce { max.min(limits::LOG_DIFF_BYTES_MAX) } else { max })
}

fn read_log(ctx: &mut PeerCtx<'_>, link: LinkId, from: LogPosition, upto: Zxid) {
    ctx.db.read_log(link, from, upto, LOG_READ_SLICES * ctx.settings.slice);
}

impl Peers {
    /// The memory that is held for the learners that are being synchronized.
    pub(crate) fn transfer_bytes(&self, tree: &Tree) -> usize {
        self.links.links.values().filter_map(|link| Some(link.sending.as_ref()?.memory_bytes(tree))).sum()
    }

    /// Begins to send the current tree to a learner.
    pub(crate) fn send_snapshot(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId) {
        let others = self.links.links.values().filter(|link| link.cursor().is_some()).count();
        ctx.metrics.tally().snapshots_sent += 1;
        ctx.metrics.tally().record(Sample::SnapshotsInFlight, 1 + others as u64);
        if let Some(entry) = self.links.get_mut(link) {
            entry.begin_stream(OutgoingStream::new(Source::Tree(ctx.db.open_cursor())));
        }
    }

    /// Finds out whether the txns after `after` up to `upto` can be sent from the log, followed by those in memory.
    pub(crate) fn search_log(
        &mut self,
        ctx: &mut PeerCtx<'_>,
        link: LinkId,
        after: Zxid,
        upto: Zxid,
        in_memory: u64,
    ) {
        // Even if nothing can be sent, the search finds the txn that the learner compares with its own.
        let max = log_diff_max(ctx, link).map(|max| max.saturating_sub(in_memory));
        let max = max.map(|max| if ctx.db.logged_between(after, upto) > max { 0 } else { max });
        match self.links.get_mut(link).zip(max) {
            Some((entry, left)) => {
                entry.log_search = Some(LogSearch { upto, left });
                read_log(ctx, link, LogPosition::after(after), upto);
            }
            None => ctx.input(Input::LogSearched { link, is_usable: false }),
        }
    }

    pub(crate) fn send_log(&mut self, link: LinkId, after: Zxid, upto: Zxid) {
        let Some(entry) = self.links.get_mut(link) else { return };
        let source = Source::Log { next: Some(LogPosition::after(after)), upto };
        entry.begin_stream(OutgoingStream::new(source));
    }

    /// A part of the log was read for the learner on this link.
    pub(crate) fn on_log_read(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId, part: Result<LogPart, String>) {
        let Some(entry) = self.links.get_mut(link) else { return };
        if let Some(search) = entry.log_search.take() {
            return self.continue_search(ctx, link, search, part);
        }
        let Some(OutgoingStream { source: Source::Log { next, upto }, unsent, .. }) = &mut entry.sending
        else {
            return;
        };
        let part = match part {
            Ok(part) => part,
            // A purge may have deleted a file since the search. The learner keeps what it has, and joins again.
            Err(why) => {
                return self.abort_transfer(ctx, link, &format!("its DIFF cannot be completed: {why}"));
            }
        };
        let from = entry.outbound.len();
        for proposal in part.txns {
            let zxid = proposal.zxid;
            Message::Propose(proposal).encode(&mut entry.outbound);
            Message::Commit(zxid).encode(&mut entry.outbound);
        }
        *unsent += entry.outbound.len() - from;
        if !part.next.has_reached(*upto) {
            *next = Some(part.next);
        } else if let Some(sending) = entry.sending.take() {
            sending.queued.send(link, &mut entry.outbound, ctx.out);
        }
    }

    fn continue_search(
        &mut self,
        ctx: &mut PeerCtx<'_>,
        link: LinkId,
        search: LogSearch,
        part: Result<LogPart, String>,
    ) {
        let left = part.and_then(|part| {
            ctx.replica.drive(|zab, _| zab.on_log_found(link, part.next.common, part.next.last_shared));
            let read = part.txns.iter().map(|txn| txn.bytes.len() as u64).sum();
            let left = search
                .left
                .checked_sub(read)
                .ok_or("sending a snapshot takes fewer bytes, or the log is too long to send")?;
            Ok((left, part.next))
        });
        let is_usable = match left {
            Ok((left, next)) if !next.has_reached(search.upto) => {
                if let Some(entry) = self.links.get_mut(link) {
                    entry.log_search = Some(LogSearch { left, ..search });
                }
                read_log(ctx, link, next, search.upto);
                return ctx.input(Input::SnapshotProgress(link));
            }
            Ok(_) => true,
            Err(_) if ctx.replica.zab().searches_log_again(link) => false,
            Err(why) => {
                let text = format!(
                    "a learner that is far behind cannot be synchronized from the log on disk: {why}"
                );
                ctx.out.push(Action::Log(Level::Info, text));
                false
            }
        };
        ctx.input(Input::LogSearched { link, is_usable });
    }

    pub(crate) fn on_drained(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId) {
        if let Some(sending) = self.links.get_mut(link).and_then(|l| l.sending.as_mut()) {
            sending.unsent = 0;
            ctx.input(Input::SnapshotProgress(link));
        }
    }

    /// Sends the next slice of every SNAP stream, and has the next part of the log read for every learner that gets it. Returns
    /// the links whose learners receive too slowly.
    pub(crate) fn continue_transfers(&mut self, ctx: &mut PeerCtx<'_>) -> Vec<LinkId> {
        let mut too_slow = Vec::new();
        for (&id, link) in &mut self.links.links {
            let Some(sending) = &mut link.sending else { continue };
            let saved = sending.cursor().map_or(0, |cursor| ctx.db.tree().saved_bytes(cursor));
            let backlog = sending.queued.len() - *sending.queued_at_start.get_or_insert(sending.queued.len());
            if saved + backlog > ctx.db.budget().learner_max(sending.memory_bytes(ctx.db.tree())) {
                too_slow.push(id);
                continue;
            }
            let ahead = if saved > SAVED_BYTES_MAX { limits::SNAP_AHEAD_BYTES } else { 1 };
            if sending.unsent >= ahead {
                continue;
            }
            let cursor = match &mut sending.source {
                Source::Tree(cursor) => *cursor,
                Source::Log { next, upto } => {
                    if let Some(next) = next.take() {
                        read_log(ctx, id, next, *upto);
                    }
                    continue;
                }
            };
            let from = link.outbound.len();
            let done = ctx.db.read_cursor(cursor, ctx.settings.slice, &mut link.outbound);
            sending.unsent += link.outbound.len() - from;
            if done {
                jute::put_string(&mut link.outbound, SNAP_SIGNATURE);
                if let Some(sending) = link.sending.take() {
                    ctx.db.close_cursor(cursor);
                    sending.queued.send(id, &mut link.outbound, ctx.out);
                }
            }
        }
        too_slow
    }

    pub(crate) fn abort_transfer(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId, why: &str) {
        let text =
            format!("the synchronization of a learner is aborted, and the learner has to join again: {why}");
        ctx.out.push(Action::Log(Level::Warn, text));
        self.close(ctx, link);
        ctx.input(Input::LinkDown(link));
    }
}
