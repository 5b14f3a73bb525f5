//! Snapshots, in slices: writing this server's own to disk, sending SNAP streams to learners, receiving one from the
//! leader.

use super::event::{Action, Level};
use super::links::{self, Receiving, Sending, Source};
use super::measured::Summed;
use super::{Input, Message, Server, exit};
use crate::session::SessionTable;
use crate::tree::{Loader, TreeOptions};
use zkctl_proto::ids::LinkId;
use zkctl_proto::jute::{self, Error, Reader};
use zkctl_proto::limits;
use zkctl_proto::time::Now;
use zkctl_proto::wire::quorum::SNAP_SIGNATURE;
use zkctl_proto::zxid::Zxid;

/// If more than `SAVED_BYTES_MAX` of before-images are held, one turn reads up to this many slices of this server's own
/// snapshot without waiting for the disk.
const HURRY_SLICES: usize = 4;
/// Bytes of before-images held for a cursor, above which the cursor is read faster.
const SAVED_BYTES_MAX: usize = 64 << 20;

impl Server {
    /// Handles bytes received on a quorum link: messages, or the stream that follows a SNAP message.
    pub(super) fn on_quorum_bytes(&mut self, now: Now, link: LinkId, out: &mut Vec<Action>) {
        let Some(entry) = self.links.get_mut(link) else { return };
        let mut inbound = std::mem::take(&mut entry.inbound);
        let mut used = 0;
        let result = loop {
            let Some(entry) = self.links.get_mut(link) else { return };
            let rest = &inbound[used..];
            let step = if entry.receiving.is_some() {
                self.on_snapshot_bytes(now, link, rest, out)
            } else {
                Message::decode(rest, self.settings.txn_max.max(limits::PEER_MESSAGE_BYTES_MIN))
                    .map_err(|e| (matches!(e, Error::Short(_)), e.to_string()))
                    .map(|(message, n)| {
                        self.measure_received(now, link, &message);
                        self.zab_input(now, Input::Received { link, message });
                        self.drain(now, out);
                        n
                    })
            };
            match step {
                Ok(n) => used += n,
                Err((true, _)) => break None,
                Err((false, reason)) => break Some(reason),
            }
        };
        if let Some(reason) = result {
            self.refuse_quorum_link(now, link, &reason, out);
        } else if let Some(entry) = self.links.get_mut(link) {
            // A large incomplete message stays where it is: moving it each time more of it arrives would take too long.
            if used > 0 {
                inbound.drain(..used);
            }
            entry.inbound = inbound;
        }
    }

    /// Closes a quorum link because of what has arrived on it, with a warning.
    pub(super) fn refuse_quorum_link(&mut self, now: Now, link: LinkId, reason: &str, out: &mut Vec<Action>) {
        let Some(entry) = self.links.get_mut(link) else { return };
        let from = entry.from;
        if let Some(more) = self.quorum_link_warning.admit(now.mono) {
            out.push(Action::Log(Level::Warn, links::closed_text(from, "quorum", reason, more)));
        }
        if let Some(cursor) = self.links.close(link, out) {
            self.tree.change().close_cursor(cursor);
        }
        self.zab_input(now, Input::LinkDown(link));
    }

    /// Prepares for the SNAP stream that follows on this link. Only Zab may ask for that: a stranger may send SNAP too.
    pub(super) fn begin_receiving(&mut self, link: LinkId, zxid: Zxid) {
        let Some(entry) = self.links.get_mut(link) else { return };
        let options = TreeOptions { seed: self.settings.seed, ..self.tree.options() };
        let loader = Some(Box::new(Loader::new(options, 0)));
        entry.receiving = Some(Receiving { zxid, loader, loaded: None });
        self.abandon_snapshot();
        self.storage.begin_incoming(zxid);
    }

    /// Handles a piece of a SNAP stream, and returns how many bytes were used. An error is `(true, _)` if only more
    /// bytes are needed, and `(false, reason)` if the stream is invalid.
    fn on_snapshot_bytes(
        &mut self,
        now: Now,
        link: LinkId,
        bytes: &[u8],
        out: &mut Vec<Action>,
    ) -> Result<usize, (bool, String)> {
        let Some(entry) = self.links.get_mut(link) else { return Err((false, "no such link".into())) };
        let Some(receiving) = &mut entry.receiving else { return Err((false, "no stream".into())) };
        if let Some(loader) = &mut receiving.loader {
            let progress = loader.push(bytes).map_err(|e| (false, format!("SNAP: {e}")))?;
            if !progress.done {
                if progress.consumed == 0 {
                    return Err((true, String::new()));
                }
                self.storage.incoming_bytes(bytes[..progress.consumed].to_vec(), None);
                self.zab_input(now, Input::SnapshotProgress(link));
                return Ok(progress.consumed);
            }
            let zxid = receiving.zxid;
            let Some(loader) = receiving.loader.take() else { return Ok(0) };
            let (tree, sessions) = loader.finish(zxid).map_err(|e| (false, format!("SNAP: {e}")))?;
            self.storage.incoming_bytes(bytes[..progress.consumed].to_vec(), Some(tree.digest()));
            receiving.loaded = Some(Box::new((tree, SessionTable::from_loaded(sessions))));
            return Ok(progress.consumed);
        }
        let mut reader = Reader::new(bytes);
        let signature = reader.string().map_err(|e| (matches!(e, Error::Short(_)), format!("SNAP: {e}")))?;
        if signature != SNAP_SIGNATURE {
            return Err((
                false,
                format!("SNAP: the stream ends with `{signature}` instead of its signature"),
            ));
        }
        let loaded = entry.receiving.take().and_then(|r| r.loaded);
        self.abandon_snapshot();
        if let Some(loaded) = loaded {
            if !self.tree.can_become(&loaded.0) {
                self.keep_other_database(out);
            }
            (*self.tree.change(), self.sessions) = *loaded;
            self.is_tree_exact = self.zab.leader_is_zkctl();
        }
        let members_version = self.tree.config_version();
        self.zab_input(now, Input::SnapshotLoaded { link, members_version });
        Ok(reader.position())
    }

    /// This server has data of its own, and nothing of it is in the leader's database. The server has joined another
    /// ensemble, so nobody else may have the data: its files are not deleted.
    fn keep_other_database(&mut self, out: &mut Vec<Action>) {
        self.storage.set_database_aside();
        let conf = &self.settings.conf;
        let mut dirs = vec![conf.data_dir.as_str(), &conf.data_log_dir];
        dirs.dedup();
        let text = format!(
            "this server's database has nothing in common with the leader's, which replaces it. Its log and snapshots \
             (last zxid {}) are kept as zkctl.replaced.* in {}. If this server should have brought its data into the \
             ensemble, stop all servers and see \"Grow a standalone server by hand\" in docs/operating/membership.md; \
             otherwise delete the files",
            self.tree.last_zxid(),
            dirs.join(" and ")
        );
        out.push(Action::Log(Level::Warn, text));
    }

    /// Begins to send the current tree to a learner.
    pub(super) fn begin_snapshot_transfer(&mut self, link: LinkId) {
        self.stats.snapshots_sent += 1;
        self.stats.sum_up(Summed::SnapshotsInFlight, 1 + self.links.trees_being_sent() as u64);
        let cursor = self.tree.change().open_cursor(self.sessions.iter());
        match self.links.get_mut(link) {
            Some(entry) => {
                entry.sending = Some(Sending { source: Source::Tree(cursor), queued: Vec::new(), unsent: 0 });
            }
            None => self.tree.change().close_cursor(cursor),
        }
    }

    pub(super) fn on_drained(&mut self, now: Now, link: LinkId) {
        if let Some(sending) = self.links.get_mut(link).and_then(|l| l.sending.as_mut()) {
            sending.unsent = 0;
            self.zab_input(now, Input::SnapshotProgress(link));
        }
    }

    /// Sends the next slice of every SNAP stream, reads the next part of the log for every learner that gets it, and writes
    /// the next slice of this server's own snapshot.
    pub(super) fn pump_transfers(&mut self, now: Now, out: &mut Vec<Action>) {
        let mut too_slow = Vec::new();
        for id in self.links.sending() {
            let Some(link) = self.links.get_mut(id) else { continue };
            let Some(sending) = &mut link.sending else { continue };
            let saved = match sending.source {
                Source::Tree(cursor) => self.tree.saved_bytes(cursor),
                Source::Log { .. } => 0,
            };
            if saved + sending.queued.len() > limits::PEER_OUT_BYTES_MAX {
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
                        self.storage.read_log(id, next, *upto, self.settings.slice);
                    }
                    continue;
                }
            };
            let from = link.outbound.len();
            let done = self.tree.change().read_cursor(cursor, self.settings.slice, &mut link.outbound);
            sending.unsent += link.outbound.len() - from;
            if done {
                jute::put_string(&mut link.outbound, SNAP_SIGNATURE);
                if let Some(sending) = link.sending.take() {
                    self.tree.change().close_cursor(cursor);
                    link.outbound.extend_from_slice(&sending.queued);
                }
            }
        }
        for id in too_slow {
            self.end_transfer(now, id, "it receives too slowly", out);
            self.drain(now, out);
        }
        self.pump_snapshot();
    }

    /// Gives up sending the tree or the log to a learner.
    pub(super) fn end_transfer(&mut self, now: Now, link: LinkId, why: &str, out: &mut Vec<Action>) {
        let text = format!("the synchronization of a learner ends, and it has to join again: {why}");
        out.push(Action::Log(Level::Warn, text));
        if let Some(cursor) = self.links.close(link, out) {
            self.tree.change().close_cursor(cursor);
        }
        self.zab_input(now, Input::LinkDown(link));
    }

    fn pump_snapshot(&mut self) {
        if self.snapshot_cursor.is_none()
            && !self.stopping
            && self.tree.last_zxid().0 > 0
            && self.storage.wants_snapshot(self.snapshot_bytes())
        {
            // The snapshot is named after the last applied zxid: recovery replays the log from there.
            self.storage.begin_snapshot(self.tree.last_zxid());
            self.moments.snapshot = self.stats.now;
            self.details.add(|| format!("snapshot {} begins", self.tree.last_zxid()));
            self.snapshot_cursor = Some(self.tree.change().open_cursor(self.sessions.iter()));
        }
        let Some(cursor) = self.snapshot_cursor else { return };
        for slice in 0.. {
            let hurry = slice < HURRY_SLICES && self.tree.saved_bytes(cursor) > SAVED_BYTES_MAX;
            if !hurry && !self.storage.can_take_snapshot_bytes() {
                return;
            }
            let mut body = Vec::with_capacity(self.settings.slice + 4096);
            let border = self.tree.image_point(cursor);
            let done = self.tree.change().read_cursor(cursor, self.settings.slice, &mut body);
            let end = if done { border.map(|b| b.digest) } else { None };
            self.storage.snapshot_bytes(body, end);
            if done {
                self.tree.change().close_cursor(cursor);
                self.snapshot_cursor = None;
                return;
            }
        }
    }

    /// Stops writing this server's own snapshot: the tree is about to be replaced, the disk is full, or the server stops.
    pub(super) fn abandon_snapshot(&mut self) {
        if let Some(cursor) = self.snapshot_cursor.take() {
            self.tree.change().close_cursor(cursor);
            self.storage.abandon_snapshot();
            self.repeat_ordered_snapshot();
        }
    }

    /// Ends the process: a quorum has committed a txn that cannot be applied here. To go on would let the databases
    /// diverge.
    pub(super) fn cannot_apply(&mut self, why: &str, out: &mut Vec<Action>) {
        self.exit(exit::UNMATCHED, format!("a committed txn cannot be applied: {why}"), out);
    }
}
