//! Shares the memory for large requests that are still arriving.
//!
//! A request gets room for its whole length before more than its beginning is read, so every admitted request can be completed.
//! Senders that stall keep their room only while no other request needs it.

use super::Connections;
use super::client::{Client, LARGE_FRAME_BYTES};
use crate::server::common::Level;
use crate::server::memory::Budget;
use crate::server::writes::Ctx;
use zkctl_proto::ids::ConnId;

/// A sender has stalled if the server could read from it, and has received nothing for so many milliseconds.
const STALLED_MS: u64 = 1000;
/// Stalled senders are closed until this part of the room is free. The room shrinks as the tree grows, so otherwise the next
/// request would wait again.
const MARGIN_PART: usize = 4;

impl Connections {
    /// The room that arriving requests have been given, in bytes.
    pub(crate) fn arriving_bytes(&self) -> usize {
        self.large_senders.values().sum()
    }

    /// Whether a client has begun a large request, which must wait for those that are arriving or unanswered.
    pub(super) fn lacks_room_for_frame(&self, conn: ConnId, client: &Client, budget: &Budget) -> bool {
        let Some(len) = client.large_frame(self.budget.input_share) else { return false };
        self.outstanding_bytes >= budget.long_requests_max() || self.waits_for_senders(conn, len, budget)
    }

    fn waits_for_senders(&self, conn: ConnId, len: usize, budget: &Budget) -> bool {
        // Senders that stall in requests of a megabyte must not block those of a few kilobytes.
        let rivals = self
            .large_senders
            .values()
            .filter(|other| len > LARGE_FRAME_BYTES || **other <= LARGE_FRAME_BYTES);
        !self.large_senders.contains_key(&conn) && rivals.sum::<usize>() >= budget.arriving_max()
    }

    /// By how many bytes the requests that arrive or wait exceed their room. It may have shrunk since they were admitted.
    fn missing_room(&self, budget: &Budget, frame_max: usize) -> usize {
        let (arriving, room) = (self.arriving_bytes(), budget.arriving_max());
        if arriving < room {
            return 0;
        }
        let waiting = self.range(..).filter_map(|(conn, client)| {
            client
                .large_frame(self.budget.input_share)
                .filter(|len| self.waits_for_senders(*conn, *len, budget))
        });
        match waiting.sum::<usize>() {
            // The request that was admitted last may reach beyond the room.
            0 => (arriving - room).saturating_sub(frame_max),
            waiting => arriving + waiting - (room - room / MARGIN_PART),
        }
    }

    /// Closes stalled senders, the longest silent first, until the other requests fit. Must be called at intervals.
    pub(super) fn close_stalled_senders(&mut self, ctx: &mut Ctx<'_>) {
        let (now, budget) = (ctx.now.mono, *ctx.db.budget());
        // While the server does not read large requests, their senders only seem silent.
        let reads = self.outstanding_bytes < budget.long_requests_max();
        if !std::mem::replace(&mut self.read_large_requests, reads) || !reads {
            return;
        }
        let mut missing = self.missing_room(&budget, ctx.settings.frame_max);
        if missing == 0 {
            return;
        }
        let stalled = self.large_senders.iter().filter_map(|(conn, len)| {
            let client = self.get(*conn)?;
            let is_read = !client.paused && !client.postponed && client.pending.is_empty();
            (is_read && now - client.last_active >= STALLED_MS).then_some((client.last_active, *conn, *len))
        });
        let mut stalled: Vec<_> = stalled.collect();
        stalled.sort_unstable();
        for (since, conn, len) in stalled {
            let Some(client) = self.get(conn).filter(|_| missing > 0) else { return };
            ctx.log(Level::Warn, "stalled sender", || {
                format!(
                    "closed the connection of {client}: it has sent nothing for {} ms in the middle of a request of \
                     {len} bytes, and the memory for arriving requests is used up",
                    now - since
                )
            });
            missing = missing.saturating_sub(len);
            self.close(ctx, conn);
        }
    }
}
