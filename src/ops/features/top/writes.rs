//! Paths and operations of servers that do not count for `top`: the writes at the end of a txn log.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::view::{NodeLoad, Source};
use super::{NodeAgent, WatchedServer};
use crate::hosts::agent::Change;
use crate::hosts::agent::protocol::{Request, Response};
use zkctl_proto::top::{Counts, PathCounts, Report, busiest_group};
use zkctl_reports::changes::sample_weight;

/// The most changes that are read. If an interval has more, those that were read stand for all of it.
const CHANGES_MAX: usize = 5000;

/// The last change that was counted, and when.
pub(super) struct LogPosition {
    zxid: u64,
    at: Instant,
}

/// Every server's log has the writes of all. The error is that of the last one.
async fn read(remotes: &[&NodeAgent], count: usize) -> Result<Vec<Change>, String> {
    let mut why = String::new();
    for remote in remotes {
        match remote.ask(|node| Request::Changes { node, count }).await {
            Ok(Response::Changes(changes)) => return Ok(changes),
            Ok(_) => why = "the agent sent an unexpected reply".into(),
            Err(error) => why = error,
        }
    }
    Err(why)
}

/// The paths and operations of the servers whose source is `Words`; `None` if there is none. Gives their clients their paths.
pub(super) async fn load(
    nodes: &[WatchedServer],
    loads: &mut [NodeLoad],
    position: &mut Option<LogPosition>,
    depth: usize,
) -> Option<Report> {
    let listed: Vec<_> =
        nodes.iter().filter_map(|server| Some((server.agent()?, server.listed.as_deref()?))).collect();
    let remotes: Vec<&NodeAgent> = listed.iter().map(|(remote, _)| *remote).collect();
    let before = position.take();
    let all_nodes = remotes.first()?.ensemble.nodes.len();
    let has_counters = loads.iter().any(|load| load.source == Ok(Source::Counters));
    let mut loads: Vec<&mut NodeLoad> =
        loads.iter_mut().filter(|load| load.source == Ok(Source::Words)).collect();
    let mut changes = match read(&remotes, if before.is_some() { CHANGES_MAX } else { 1 }).await {
        Ok(changes) => changes,
        Err(why) => {
            loads.iter_mut().for_each(|load| load.notes.push(format!("no txn log can be read: {why}")));
            return None;
        }
    };
    let last = changes.last().map(Change::zxid_number).max(before.as_ref().map(|before| before.zxid));
    *position = Some(LogPosition { zxid: last.unwrap_or(0), at: Instant::now() });
    let before = before?;
    let ms = (before.at.elapsed().as_millis() as u64).max(1);
    let scale = sample_weight(&changes, CHANGES_MAX, before.zxid, ms);
    // Other servers count the writes of their own clients, or were not asked for.
    let is_part = has_counters || nodes.len() < all_nodes;
    let sessions: BTreeSet<&String> = listed.iter().flat_map(|(_, listed)| &listed.sessions).collect();
    changes.retain(|change| {
        change.zxid_number() > before.zxid && (!is_part || sessions.contains(&change.session))
    });
    for client in loads.iter_mut().flat_map(|load| &mut load.report.clients) {
        let own = changes.iter().filter(|change| change.session == client.name.session);
        client.path = busiest_group(own.map(|change| change.path.as_str()), depth);
    }
    let mut report = Report { ms, ..counted(&changes, scale, depth) };
    let mut all = Counts::default();
    loads.iter().for_each(|load| all += load.report.total);
    let writes: u64 = report.operations.iter().map(|(_, counts)| counts.requests).sum();
    let rest = [
        ("other", Counts { requests: all.requests.saturating_sub(writes), ..Counts::default() }),
        ("notification", Counts { events: all.events, ..Counts::default() }),
    ];
    let rest = rest.into_iter().filter(|(_, counts)| *counts != Counts::default());
    report.operations.extend(rest.map(|(name, counts)| (name.to_owned(), counts)));
    Some(report)
}

fn counted(changes: &[Change], scale: f64, depth: usize) -> Report {
    let one = Counts { requests: 1, ..Counts::default() };
    let (mut paths, mut operations) = (PathCounts::default(), BTreeMap::<String, Counts>::new());
    for txn in changes.chunk_by(|a, b| a.zxid == b.zxid) {
        let operation = match (txn[0].what.as_str(), txn.len()) {
            ("ended", _) => "closeSession",
            (_, 2..) => "multi",
            ("created", _) => "create",
            ("deleted", _) => "delete",
            ("acl", _) => "setACL",
            _ => "setData",
        };
        *operations.entry(operation.into()).or_default() += one;
        txn.iter().for_each(|change| paths.add(&change.path, one));
    }
    let scaled = |(name, counts): (String, Counts)| {
        (name, Counts { requests: (counts.requests as f64 * scale).round() as u64, ..counts })
    };
    Report {
        paths: paths.into_rows(depth).into_iter().map(scaled).collect(),
        operations: operations.into_iter().map(scaled).collect(),
        ..Report::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_log_stands_for_the_whole_interval() {
        let change = |zxid: u64, what: &str| Change {
            time: 0,
            zxid: format!("{zxid:#x}"),
            session: "0x1".into(),
            what: what.into(),
            path: "/a".into(),
            was_ephemeral: None,
        };
        let changes = [change(39, "changed"), change(40, "created"), change(40, "deleted")];
        let report = counted(&changes, 10.0, 0);
        let rows =
            report.paths.iter().chain(&report.operations).map(|(name, counts)| (&**name, counts.requests));
        assert_eq!(rows.collect::<Vec<_>>(), [("/a", 30), ("multi", 10), ("setData", 10)]);
    }
}
