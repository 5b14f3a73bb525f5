//! The notes on a server's disk: that it is full or nearly full, and that it is slow.

use super::ExaminedServer;
use crate::base::advice::{Advice, advice};
use crate::base::finding::Finding;
use crate::hosts::agent::Mode;
use crate::planner::status::Row;
use zkctl_proto::vitals::SlowWrite;

/// A write that takes this many milliseconds gets a note even if `status` had its own writes acknowledged.
const VERY_SLOW_MS: u64 = 1000;

pub(super) fn little_space(server: &ExaminedServer) -> Option<Finding> {
    let what = match (server.vitals.is_disk_full, server.vitals.is_disk_low) {
        (true, _) => "its disk is full",
        (false, true) => "its disk is nearly full",
        (false, false) => return None,
    };
    let fix = match &server.purge {
        Some(purge) => {
            advice!("free some space on its host; `{}` deletes old snapshots and logs", purge.clone())
        }
        None => "free some space on its host".into(),
    };
    Some(Finding::warning(what, fix))
}

/// `rows` are those of `all` servers.
pub(super) fn slow_disk(server: &ExaminedServer, all: &[ExaminedServer], rows: &[Row]) -> Option<Finding> {
    let SlowWrite { ms, is_recent } = server.vitals.slow_write?;
    let leads = has_mode(server, Mode::Leader);
    let has_failed = |row: &Row| row.writes == Some(false) && (leads || row.node == server.name);
    let is_noticed = rows.iter().any(has_failed);
    let what = match is_recent {
        true if is_noticed || ms >= VERY_SLOW_MS => {
            format!("its disk is slow: a write to the log has just taken {ms} ms")
        }
        false if is_noticed && ms >= VERY_SLOW_MS => {
            format!(
                "its disk may be slow: the slowest write to the log since the server's start took {ms} ms"
            )
        }
        _ => return None,
    };
    let fix = "find out what else writes to that disk, or give the transaction log a disk of its own";
    let transfer = server.lead.as_ref().filter(|_| leads).and_then(|_| better_leader(all));
    let fix = match transfer {
        Some(lead) => advice!("`{}` moves the leadership away from that disk. Then {fix}", lead),
        None => fix.into(),
    };
    Some(Finding::warning(what, fix))
}

/// The command that transfers the leadership to the follower with the best disk, of those that have room and are not very slow.
fn better_leader(all: &[ExaminedServer]) -> Option<Advice> {
    let write_ms = |server: &ExaminedServer| server.vitals.slow_write.map_or(0, |write| write.ms);
    let is_fit = |server: &&ExaminedServer| {
        let vitals = &server.vitals;
        let has_room = !vitals.is_disk_low && !vitals.is_disk_full && vitals.undersized.is_none();
        server.lead.is_some()
            && has_mode(server, Mode::Follower)
            && has_room
            && write_ms(server) < VERY_SLOW_MS
    };
    all.iter().filter(is_fit).min_by_key(|server| write_ms(server))?.lead.clone()
}

fn has_mode(server: &ExaminedServer, mode: Mode) -> bool {
    server.srvr.as_ref().is_some_and(|srvr| srvr.mode == mode)
}
