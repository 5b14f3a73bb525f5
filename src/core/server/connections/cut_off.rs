//! Closes connections for the memory that they take, and logs the client, a path and the size.

use super::Connections;
use crate::server::common::{Level, shown_path};
use crate::server::memory::{Cause, CutOff};
use crate::server::writes::Ctx;
use zkctl_proto::ids::ConnId;

/// Milliseconds between two searches for the connection with the largest watches. Each visits all watches.
const WATCH_CHECK_MS: u64 = 50;

impl Connections {
    /// Closes a connection that has too much output, and drops that output.
    pub(super) fn cut_off(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, cause: Cause) {
        let Some(client) = self.clients.get_mut(&conn) else { return };
        let bytes = std::mem::take(&mut client.out).len();
        self.log_cut_off(ctx, conn, &CutOff { bytes, cause, path: None });
        self.close(ctx, conn);
    }

    pub(crate) fn log_cut_off(&self, ctx: &mut Ctx<'_>, conn: ConnId, why: &CutOff) {
        let Some(client) = self.clients.get(&conn) else { return };
        ctx.log(Level::Warn, "output", || {
            let bytes = why.bytes + self.streaming.bytes_left(conn);
            let read = why.path.as_deref().or(client.long_read.path());
            let read = read.map_or(String::new(), |path| {
                format!("; its last large response was for {}", shown_path(path))
            });
            let watch = self.example_watch(conn);
            format!("Closing the connection of {client}: {} ({bytes} bytes unsent){read}{watch}", why.cause)
        });
    }

    fn example_watch(&self, conn: ConnId) -> String {
        let path =
            self.watches.slots(conn, true).pop().and_then(|slot| self.watches.path_in(conn, slot, true));
        path.map_or(String::new(), |path| format!("; one of its watches is on {}", shown_path(path)))
    }

    /// Closes the connection whose watches take the most memory, if all watches together exhaust it. The memory of removed watches
    /// is freed first.
    pub(crate) fn limit_watches(&mut self, ctx: &mut Ctx<'_>) {
        let budget = ctx.db.budget();
        if self
            .watches
            .reclaimable_bytes()
            .is_some_and(|unused| budget.is_exhausted_by(self.watches.memory_bytes() + unused))
        {
            self.watches.compact(ctx.settings.seed);
        }
        if !budget.is_exhausted_by(self.watches.memory_bytes()) || ctx.now.mono < self.next_watch_check {
            return;
        }
        self.next_watch_check = ctx.now.mono + WATCH_CHECK_MS;
        // Those of closed connections are still being removed.
        let held: Vec<_> =
            self.range(..).map(|(conn, _)| (self.watches.memory_bytes_of(*conn), *conn)).collect();
        let all = self.watches.memory_bytes().min(held.iter().map(|(bytes, _)| bytes).sum());
        let Some((bytes, conn)) = held.into_iter().max().filter(|_| budget.is_exhausted_by(all)) else {
            return;
        };
        let Some(client) = self.clients.get(&conn) else { return };
        ctx.log(Level::Warn, "watches", || {
            format!(
                "Closing the connection of {client}: memory is nearly exhausted, and this client's \
                 watches use the most memory ({} KB){}",
                bytes >> 10,
                self.example_watch(conn)
            )
        });
        self.close(ctx, conn);
    }
}
