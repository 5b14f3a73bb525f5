//! Shares the memory for large requests that are still arriving.
//!
//! A request takes room for the bytes that have arrived, and is read while its rest fits. So a slow sender costs only what it has
//! sent. When the room is used up, senders wait, with two exceptions:
//!
//! - The oldest request is always read, so some request can always complete.
//! - A small reserve is for requests that arrive quickly. A sender that turns out to be slow is not read from the reserve any more.
//!
//! Connections are closed only when that is not enough, and only after `STALLED_MS`. The server cannot tell whether a sender that it does
//! not read is alive, so it keeps that sender's session for one timeout, and then closes the connection.

use super::client::{Client, ClientStage};
use super::{Connections, IDLE_CHECK_MS};
use crate::server::common::Level;
use crate::server::memory::Budget;
use crate::server::writes::Ctx;
use crate::zab::SHARED_BYTES_MIN;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::ids::ConnId;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::xid;

/// A longer request is read only while there is memory for it, and its buffer is not kept.
pub(super) const LARGE_FRAME_BYTES: usize = 128 << 10;
/// A sender is slow if the server could read from it for this many milliseconds, and its request is still incomplete.
const SLOW_MS: u64 = 1000;
/// After this many milliseconds, a sender that is silent or keeps others waiting may be closed. TCP doubles its pauses, so an outage of
/// 3 s can silence a sender for 6.2 s (`an_outage_closes_no_sender`).
const STALLED_MS: u64 = 6500;
/// Buffers get the whole length of their requests at once while that takes at most this part of the room. They then never move.
const WHOLE_BUFFERS_PART: usize = 4;

/// Numbers the large requests in the order of their beginnings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct UploadId(u64);

/// A large request that is arriving. Its times count only while the server reads large requests.
#[derive(Debug)]
struct Upload {
    conn: ConnId,
    began: Millis,
    len: usize,
    /// 0 while it has no more bytes than every connection may have.
    arrived: usize,
    /// Its rest did not fit after its last bytes. Any other sender is read once more, so its silence is known to be its own.
    is_stopped: bool,
    age_ms: u64,
    /// For how long the server was ready to read it: in all, and since its last bytes.
    readable_ms: u64,
    silent_ms: u64,
    /// For how long it has waited for room since its last bytes.
    waited_ms: u64,
}

impl Upload {
    /// How many bytes the reserve may hold, for the rest of this request to be read from it.
    fn reserve_max(&self, budget: &Budget) -> Option<usize> {
        // A request that has waited may be one of many that stall, so it leaves room for new requests.
        let reserve =
            if self.age_ms < SLOW_MS { budget.arriving_reserve() } else { budget.arriving_reserve() / 3 * 2 };
        // Senders that stall in requests of a megabyte must not block those of a few kilobytes.
        let left_free = if self.len > LARGE_FRAME_BYTES { LARGE_FRAME_BYTES } else { 0 };
        reserve.checked_sub(self.len - self.arrived + left_free)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Room {
    Shared,
    Reserve,
}

#[derive(Debug, Default)]
pub(super) struct Uploads {
    all: BTreeMap<UploadId, Upload>,
    /// Those whose senders are not known to be slow.
    quick: BTreeSet<UploadId>,
    last_id: UploadId,
    /// The sums of `Upload::len` and `Upload::arrived`.
    announced: usize,
    arrived: usize,
    /// How many of the arrived bytes are charged to the reserve. Every request that ends pays back the reserve first.
    in_reserve: usize,
    /// When a request last ended that left room for those that wait.
    last_end: Millis,
}

impl Uploads {
    fn begin(&mut self, conn: ConnId, len: usize, now: Millis) -> UploadId {
        self.last_id.0 += 1;
        let upload = Upload {
            conn,
            began: now,
            len,
            arrived: 0,
            is_stopped: false,
            age_ms: 0,
            readable_ms: 0,
            silent_ms: 0,
            waited_ms: 0,
        };
        self.announced += len;
        self.all.insert(self.last_id, upload);
        self.quick.insert(self.last_id);
        self.last_id
    }

    pub(super) fn end(&mut self, id: UploadId, now: Millis) {
        let Some(upload) = self.all.remove(&id) else { return };
        self.quick.remove(&id);
        self.announced -= upload.len;
        self.arrived -= upload.arrived;
        self.in_reserve = self.in_reserve.saturating_sub(upload.arrived);
        // A request that has passed a waiting one returns only what it has just taken.
        if self.quick.last().is_none_or(|newest| *newest > id || !self.all[newest].is_stopped) {
            self.last_end = now;
        }
    }

    /// The room into which the rest of a request may be read.
    fn room_for(&self, id: UploadId, budget: &Budget) -> Option<Room> {
        let upload = self.all.get(&id)?;
        let missing = upload.len - upload.arrived;
        let is_oldest = self.all.keys().next() == Some(&id);
        if is_oldest || self.arrived - self.in_reserve + missing <= budget.arriving_max() {
            return Some(Room::Shared);
        }
        // Of the requests that have waited, only the newest is tried.
        let may_be_quick = upload.age_ms < SLOW_MS || self.quick.last() == Some(&id);
        (may_be_quick && self.in_reserve <= upload.reserve_max(budget)?).then_some(Room::Reserve)
    }

    fn waits(&self, id: UploadId, budget: &Budget) -> bool {
        self.all.get(&id).is_some_and(|upload| upload.is_stopped) && self.room_for(id, budget).is_none()
    }

    fn on_arrived(&mut self, id: UploadId, arrived: usize, budget: &Budget) {
        let room = self.room_for(id, budget);
        let Some(upload) = self.all.get_mut(&id) else { return };
        let more = arrived.min(upload.len).saturating_sub(upload.arrived);
        upload.arrived += more;
        upload.is_stopped = room.is_none();
        upload.silent_ms = 0;
        upload.waited_ms = 0;
        self.arrived += more;
        if room == Some(Room::Reserve) {
            self.in_reserve += more;
        }
    }

    /// Counts the time since the last check. `read_since` is when the sender's last bytes came, if the server is ready for more.
    fn count_time(&mut self, id: UploadId, now: Millis, read_since: Option<Millis>) {
        let Some(upload) = self.all.get_mut(&id) else { return };
        let elapsed_ms = IDLE_CHECK_MS.min(now - upload.began);
        upload.age_ms += elapsed_ms;
        if let Some(since) = read_since {
            upload.readable_ms += elapsed_ms;
            upload.silent_ms += elapsed_ms.min(now - since);
        }
        if upload.readable_ms >= SLOW_MS {
            self.quick.remove(&id);
        }
    }

    /// The senders that must give their memory back, if those in `waiting` are to go on.
    fn stalled(&self, now: Millis, waiting: &[UploadId], budget: &Budget) -> Vec<UploadId> {
        // The room shrinks as the tree grows.
        if waiting.is_empty() && self.arrived - self.in_reserve <= budget.arriving_max() {
            return Vec::new();
        }
        let silent = self.all.iter().filter(|(_, upload)| upload.silent_ms >= STALLED_MS);
        let mut stalled = Vec::from_iter(silent.map(|(id, _)| *id));
        if now - self.last_end >= STALLED_MS
            && let Some(newest) = self.quick.last().filter(|id| waiting.contains(id))
        {
            self.free_reserve_for(*newest, &mut stalled, budget);
        }
        stalled
    }

    /// No request has completed for a long time. Adds the largest old ones to `stalled`, until `newest` fits into the reserve.
    fn free_reserve_for(&self, newest: UploadId, stalled: &mut Vec<UploadId>, budget: &Budget) {
        let Some(reserve_max) = self.all[&newest].reserve_max(budget) else { return };
        // Senders that began together are probably equally slow. Unless some are silent, closing one for another gains nothing.
        let may_go =
            |upload: &Upload| !stalled.is_empty() || upload.began + SLOW_MS <= self.all[&newest].began;
        let mut old = Vec::from_iter(self.all.iter().filter(|(id, upload)| {
            **id != newest && upload.age_ms >= STALLED_MS && upload.silent_ms < STALLED_MS && may_go(upload)
        }));
        old.sort_by_key(|(_, upload)| Reverse(upload.arrived));
        let mut freed: usize = stalled.iter().map(|id| self.all[id].arrived).sum();
        for (id, upload) in old {
            if self.in_reserve <= reserve_max + freed {
                return;
            }
            freed += upload.arrived;
            stalled.push(*id);
        }
    }
}

impl Client {
    /// The length of the next request with its prefix, if that has arrived.
    fn next_frame_len(&self) -> Option<usize> {
        Some(4 + u32::from_be_bytes(*self.inbound.first_chunk()?) as usize)
    }

    /// How many bytes are missing of the next request, if that is long and incomplete.
    pub(super) fn missing_of_long_frame(&self) -> Option<usize> {
        let len = self
            .next_frame_len()
            .filter(|len| *len >= SHARED_BYTES_MIN && self.stage == ClientStage::Open)?;
        len.checked_sub(self.inbound.len()).filter(|missing| *missing > 0)
    }
}

impl Connections {
    /// The memory of the large requests that are arriving, in bytes.
    pub(crate) fn arriving_bytes(&self) -> usize {
        self.uploads.arrived
    }

    /// A longer request counts as large.
    fn short_frame_max(&self) -> usize {
        self.budget.input_share.min(LARGE_FRAME_BYTES)
    }

    /// Whether a client has begun a large request, which must wait for those that are arriving or unanswered.
    pub(super) fn lacks_room_for_frame(&self, client: &Client, budget: &Budget) -> bool {
        client.upload.is_some_and(|id| {
            self.outstanding_bytes >= budget.long_requests_max() || self.uploads.waits(id, budget)
        })
    }

    /// How many bytes of a client's large request are missing, if there is room for them.
    pub(super) fn admitted_bytes(&self, client: &Client, budget: &Budget) -> Option<usize> {
        self.uploads.room_for(client.upload?, budget)?;
        Some(client.next_frame_len()?.saturating_sub(client.inbound.len()))
    }

    /// Counts what `Client::inbound` holds of a large request, and prepares that buffer for the rest. `is_new`: the request that was
    /// next before these bytes has been handled.
    pub(super) fn count_arrived(&mut self, ctx: &Ctx<'_>, conn: ConnId, is_new: bool) {
        let (short_max, budget) = (self.short_frame_max(), ctx.db.budget());
        let Some(client) = self.clients.get_mut(&conn) else { return };
        if let Some(id) = client.upload.take_if(|_| is_new) {
            self.uploads.end(id, ctx.now.mono);
        }
        // The length is not checked while the connection waits, and before the handshake it may be a four-letter word.
        let Some(len) = client.next_frame_len().filter(|len| len - 4 <= client.frame_max(ctx.settings))
        else {
            return;
        };
        let arrived = client.inbound.len();
        if len > short_max || client.upload.is_some() {
            let id = *client.upload.get_or_insert_with(|| self.uploads.begin(conn, len, ctx.now.mono));
            self.uploads.on_arrived(id, if arrived > short_max { arrived } else { 0 }, budget);
        }
        let has_plenty = self.uploads.announced <= budget.arriving_max() / WHOLE_BUFFERS_PART;
        if client.stage == ClientStage::Open && (client.upload.is_none() || has_plenty) {
            client.inbound.reserve_exact(len.saturating_sub(arrived));
        }
    }

    /// Finds out which senders are slow or silent, and closes those that keep others waiting. Must be called every `IDLE_CHECK_MS`.
    pub(super) fn review_uploads(&mut self, ctx: &mut Ctx<'_>) {
        let (now, budget) = (ctx.now.mono, *ctx.db.budget());
        // While the server does not read large requests, their senders only seem slow.
        if self.outstanding_bytes >= budget.long_requests_max() {
            return;
        }
        let senders = Vec::from_iter(self.uploads.all.iter().map(|(id, upload)| (*id, upload.conn)));
        let waiting =
            Vec::from_iter(senders.iter().map(|(id, _)| *id).filter(|id| self.uploads.waits(*id, &budget)));
        for (id, conn) in senders {
            let Some(client) = self.clients.get_mut(&conn) else { continue };
            let waits = waiting.binary_search(&id).is_ok();
            let is_read = !waits && !client.paused && !client.postponed && client.pending.is_empty();
            self.uploads.count_time(id, now, is_read.then_some(client.last_active));
            if waits && client.stage == ClientStage::Open {
                self.keep_sender_waiting(ctx, id);
            }
        }
        let waiting = Vec::from_iter(waiting.into_iter().filter(|id| self.uploads.all.contains_key(id)));
        for id in self.uploads.stalled(now, &waiting, &budget) {
            self.close_stalled(ctx, id);
        }
    }

    /// The client's pings wait behind its request. If it heard nothing, it would give up the connection. An answer tells a client that
    /// its session lasts for another timeout, so it must renew the session, or a lock could have two holders
    /// (`a_sender_that_gets_ping_responses_keeps_its_session_for_a_timeout_after_the_last`).
    fn keep_sender_waiting(&mut self, ctx: &mut Ctx<'_>, id: UploadId) {
        let Some(upload) = self.uploads.all.get_mut(&id) else { return };
        let Some(client) = self.clients.get_mut(&upload.conn) else { return };
        upload.waited_ms += IDLE_CHECK_MS;
        let Upload { conn, len, waited_ms, .. } = *upload;
        if waited_ms >= client.timeout_ms as u64 {
            ctx.log(Level::Warn, "waiting sender", || {
                format!(
                    "closed the connection of {client}: its request of {len} bytes has waited for a whole session timeout, and \
                     the memory for arriving requests is used up"
                )
            });
            return self.close(ctx, conn);
        }
        if client.out.is_empty() {
            client.last_active = ctx.now.mono;
            ctx.sessions.touch(client.session, client.scope, client.timeout_ms, ctx.now.mono);
            client.put_header(xid::PING, ctx.last_zxid(), ErrorCode::OK);
            self.mark_dirty(conn);
        }
    }

    fn close_stalled(&mut self, ctx: &mut Ctx<'_>, id: UploadId) {
        let Some(&Upload { conn, began, len, .. }) = self.uploads.all.get(&id) else { return };
        let Some(client) = self.clients.get(&conn) else { return };
        let (arrived, ms) = (client.inbound.len(), ctx.now.mono - began);
        ctx.log(Level::Warn, "stalled sender", || {
            format!(
                "closed the connection of {client}: it is silent or slow in the middle of a request, after {arrived} of \
                 {len} bytes in {ms} ms, and the memory for arriving requests is used up"
            )
        });
        self.close(ctx, conn);
    }
}
