//! The recent deletions and overwritten values in the txn logs on the hosts, each with the `recover` command that undoes it.

use std::collections::VecDeque;

use super::history::{History, first_zxid, longest_first, no_log, of_any_node, with_current_nodes};
use super::scan::Scan;
use super::source::{Listed, last_txn};
use crate::base::advice::Advice;
use crate::base::clock::unix_seconds;
use crate::base::failure::Failure;
use crate::features::files::deletions::{Deletion, Deletions};
use crate::features::files::subtree_changes::{before, changes_of};
use crate::runner::job::Context;
use serde::Serialize;
use zkctl_proto::time::time_text;
use zkctl_proto::wire::txn::Txn;
use zkctl_proto::zxid::Zxid;

/// The seconds that the list covers unless the operator names a time. It covers less if their logs have more than `LOG_BYTES`.
const RECENT: u64 = 24 * 3600;
const LOG_BYTES: u64 = 1 << 30;
/// The number of overwritten values that are named, and of the newest logs in which they are looked for.
const OVERWRITES: usize = 5;
const OVERWRITE_LOGS: usize = 3;

#[derive(Serialize)]
pub struct RecentDeletions {
    /// The node whose logs were read.
    pub node: String,
    /// The time from which the list is complete.
    pub since: String,
    /// The largest ones, largest first.
    pub deletions: Vec<RecentDeletion>,
    /// The number of those that are not listed.
    pub more: u64,
}

#[derive(Serialize)]
pub struct RecentDeletion {
    pub path: String,
    /// Whether children of `path` were deleted, and not the znode itself.
    pub only_children: bool,
    pub znodes: u64,
    pub time: String,
    pub session: String,
    pub command: Advice,
}

impl RecentDeletion {
    fn new(context: &Context, deletion: &Deletion) -> RecentDeletion {
        let Deletion { path, only_children, znodes, first, is_created_again } = deletion;
        let zxid = before(first.zxid).to_string();
        // The short command would find another deletion or none, or overwrite what was written since.
        let exact: &[&str] =
            if *only_children || *is_created_again { &["--to-zxid", &zxid, "--only-missing"] } else { &[] };
        RecentDeletion {
            path: path.clone(),
            only_children: *only_children,
            znodes: *znodes,
            time: time_text(first.time),
            session: format!("{:#x}", first.session.0),
            command: Advice::pasteable(&[&["recover", path], exact].concat(), context.argument.as_deref()),
        }
    }
}

/// The deletions since a time, in milliseconds since 1970. If the logs of every node have a gap, there is a warning.
pub async fn recent_deletions(context: &Context, since: Option<i64>) -> Result<RecentDeletions, Failure> {
    with_current_nodes(context, async |job, views| {
        let (mut partial, mut reasons) = (None, String::new());
        for (node, history) in longest_first(job, views).await? {
            match deletions_of(context, &node.name, &history, since, last_txn(views)).await {
                Ok((list, None)) => return Ok(list),
                Ok((list, Some(gap))) => _ = partial.get_or_insert((list, gap)),
                Err(why) => reasons += &format!("\n  {}: {why}", node.name),
            }
        }
        let (list, gap) = partial.ok_or_else(|| no_log(&reasons))?;
        context.warning(format!("deletions may be missing from the list: {}: {gap}", list.node));
        Ok(list)
    })
    .await
}

/// The list from one node, and why it may be incomplete. `newest` is the last txn of the ensemble.
async fn deletions_of(
    context: &Context,
    node: &str,
    history: &History<'_>,
    since: Option<i64>,
    newest: Option<Zxid>,
) -> Result<(RecentDeletions, Option<String>), String> {
    let wanted = since.unwrap_or_else(|| unix_seconds().saturating_sub(RECENT) as i64 * 1000);
    let (mut logs, starts) = (history.logs(), history.starts().await?);
    let is_older = |log: &&Listed| starts.get(log.name()).is_some_and(|time| *time < wanted);
    logs.drain(..logs.iter().rposition(is_older).unwrap_or(0));
    let mut bytes: u64 = logs.iter().map(|log| log.bytes).sum();
    while since.is_none() && bytes > LOG_BYTES && logs.len() > 2 {
        bytes -= logs.remove(0).bytes;
    }
    let (mut scan, mut deletions, mut start) = (Scan::new(history), Deletions::since(wanted), None);
    for log in &logs {
        let first = scan.read(log, |record| deletions.add(&record.header, record.txn)).await?;
        start = start.or(first);
        history.discard(log);
    }
    let (largest, more) = deletions.finish();
    let list = RecentDeletions {
        node: node.into(),
        since: time_text(start.map_or(wanted, |start| start.time.max(wanted))),
        deletions: largest.iter().map(|deletion| RecentDeletion::new(context, deletion)).collect(),
        more,
    };
    Ok((list, scan.gap(logs.first().and_then(|log| first_zxid(log)).unwrap_or(Zxid::ZERO), newest)))
}

/// The last writes of a value in a subtree, newest first: the time of each, and the command that undoes it.
pub async fn last_overwrites(context: &Context, top: &str) -> Result<Vec<(String, Advice)>, Failure> {
    let read = async |history: History<'_>, _| {
        let (mut scan, mut found) = (Scan::new(&history), Vec::new());
        for log in history.logs().into_iter().rev().take(OVERWRITE_LOGS) {
            let mut last = VecDeque::new();
            scan.read(log, |record| {
                for (_, part) in changes_of(top, &record.header, record.txn) {
                    if let Txn::SetData { path, .. } = part {
                        last.push_front((record.header, path.to_owned()));
                        last.truncate(OVERWRITES - found.len());
                    }
                }
            })
            .await?;
            history.discard(log);
            found.extend(last);
            if found.len() == OVERWRITES {
                break;
            }
        }
        Ok(found)
    };
    let (_, found) = of_any_node(context, "the txn logs", Advice::default(), read).await?;
    let undo = |path: &str, zxid| {
        Advice::pasteable(
            &["recover", path, "--to-zxid", &before(zxid).to_string()],
            context.argument.as_deref(),
        )
    };
    Ok(found.iter().map(|(header, path)| (time_text(header.time), undo(path, header.zxid))).collect())
}
