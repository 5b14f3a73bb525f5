//! Finds the last deletion of a znode, and the database before it. The txn logs are read from the newest one back, only as far as
//! necessary, and their copies are not kept.

use super::history::{History, Moment, Rebuild, Rebuilt, first_zxid, of_any_node};
use super::scan::Scan;
use crate::base::advice::{advice, zkctl};
use crate::base::failure::Failure;
use crate::features::files::deletions::parent_of;
use crate::features::files::snapshot_scan::scan;
use crate::features::files::subtree_changes::{Removal, RemovalSearch};
use crate::runner::job::Context;
use zkctl_client::subtree::path::relative;
use zkctl_proto::zxid::Zxid;

/// The last deletion that removed `top` itself, and the database before it. The logs must reach from there to `newest` without a gap,
/// in which a later one might be.
pub async fn before_removal(
    history: &History<'_>,
    top: &str,
    newest: Option<Zxid>,
    rebuild: Rebuild,
) -> Result<(Removal, Rebuilt), String> {
    let logs = history.logs();
    let first = logs.first().and_then(|log| first_zxid(log)).ok_or("there are no txn logs")?;
    let (mut scan, mut search) = (Scan::new(history), RemovalSearch::new(top));
    let before =
        async |removal: Removal| history.rebuild(Some(Moment::Zxid(removal.before())), rebuild).await;
    let (mut removal, mut rebuilt) = (None, None);
    for (at, log) in logs.iter().enumerate().rev() {
        let mut steps = Vec::new();
        let start = scan.read(log, |record| steps.extend(search.step(&record.header, record.txn))).await?;
        removal = search.prepend(steps);
        if let Some(found) = removal {
            if at == 0 || start.is_some_and(|start| !found.depends_on_txns_before(start.time)) {
                break;
            }
            if rebuilt.is_none() {
                let (_, database) = rebuilt.insert((found.before(), before(found).await));
                if database.as_ref().is_ok_and(|database| !may_have_earlier_deletes(database, top, found)) {
                    break;
                }
            }
        }
        // This log stays for one more turn: a rebuild reads the log after that of the deletion too.
        logs.get(at + 1).into_iter().for_each(|later| history.discard(later));
    }
    let removal = removal.ok_or_else(|| {
        format!(
            "its txn logs start at zxid {first} and contain no deletion of {top} itself; deletions of znodes below it do not \
             count"
        )
    })?;
    if let Some(why) = scan.gap(removal.before(), newest) {
        return Err(format!("the last deletion of {top} is unknown: {why}"));
    }
    match rebuilt.filter(|(zxid, _)| *zxid == removal.before()) {
        Some((_, database)) => Ok((removal, database?)),
        None => Ok((removal, before(removal).await?)),
    }
}

/// Like `before_removal`, from the inventory's hosts, with the name of the node whose files were read.
pub async fn before_removal_in_ensemble(
    context: &Context,
    top: &str,
    rebuild: Rebuild,
) -> Result<(String, (Removal, Rebuilt)), Failure> {
    let next = advice!(
        "`{}` lists the changes. `zkctl data copy` accepts a point in time with --to-zxid, or a backup as its source",
        zkctl!("txnlog", "dump", "--path"; "/PATH")
    );
    let read = async |history: History<'_>, newest| before_removal(&history, top, newest, rebuild).await;
    of_any_node(context, "the subtree before its deletion", next, read).await
}

/// Whether older logs may have deletes in the subtree that matter for `removal`: its beginning, or a first attempt at it. `database`
/// is from before the deletes that were found so far.
fn may_have_earlier_deletes(database: &Rebuilt, top: &str, removal: Removal) -> bool {
    let parent = parent_of(top);
    let (mut created_at, mut in_subtree, mut siblings) = (None, Children::default(), Children::default());
    let read = scan(&database.snapshot[..], |znode| {
        match relative(top, znode.path) {
            Some("") => created_at = Some(znode.stat.ctime),
            Some(_) => in_subtree.present += 1,
            None if znode.path == parent.trim_end_matches('/') => {
                siblings.created = znode.stat.cversion.into()
            }
            None => {}
        }
        if relative(top, znode.path).is_some() {
            in_subtree.created += i64::from(znode.stat.cversion);
        }
        // The root, whose path in a snapshot is empty, has /zookeeper from the start.
        if parent_of(znode.path) == parent && !["", "/zookeeper"].contains(&znode.path) {
            siblings.present += 1;
        }
        Ok(())
    });
    let Some(created_at) = read.ok().and(created_at) else { return true };
    // A sibling that was deleted may have had the same name.
    in_subtree.has_lost_one() || removal.depends_on_txns_before(created_at) && siblings.has_lost_one()
}

/// The children of some znodes.
#[derive(Default)]
struct Children {
    /// The stored cversion of a znode counts the children that were ever created.
    created: i64,
    present: i64,
}

impl Children {
    fn has_lost_one(&self) -> bool {
        self.created != self.present
    }
}
