//! Reads where the histories of the survivors end, after a loss of quorum. Their txn logs are copied to this machine, so this works
//! with servers of any engine and release, running or not.

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::features::backup::history::History;
use crate::hosts::facts::NodeView;
use crate::identity::survivors::{Histories, LastTxn, survivors};
use crate::inventory::{Node, Paths};
use crate::runner::job::Job;

/// Empty while there is a leader. A learner proves nothing by serving, because it may not have noticed yet that its leader is gone.
pub(super) async fn read(job: &Job<'_>, views: &[NodeView]) -> Histories {
    let mut histories = Histories::new();
    if views.iter().any(|view| view.says_it_leads() || view.acknowledges_writes()) {
        return histories;
    }
    let mut read = Vec::new();
    for view in survivors(views).filter(|view| view.storage().is_some()) {
        let end = async {
            let history = History::of_host(job, &view.node).await?;
            Ok((history.end().await?, history))
        };
        match end.await {
            Ok((end, history)) => read.push((view.node.sid, end, history)),
            Err(why) => drop(histories.insert(view.node.sid, Err(why))),
        }
    }
    for (sid, end, history) in &read {
        let mut lacks_that_of = BTreeSet::new();
        for (other, other_end, _) in read.iter().filter(|(other, it, _)| other != sid && it.zxid <= end.zxid)
        {
            if history.lacks(other_end).await {
                lacks_that_of.insert(*other);
            }
        }
        histories.insert(*sid, Ok(LastTxn { zxid: end.zxid, lacks_that_of }));
    }
    histories
}

/// The findings about nodes that would start from an outdated copy of their database, while no leader can bring it up to date.
pub(super) async fn stale_copies(job: &Job<'_>, views: &[NodeView]) -> Vec<Finding> {
    let mut findings = Vec::new();
    if views.iter().any(NodeView::acknowledges_writes) {
        return findings;
    }
    let end = async |node: &Node| History::of_host(job, node).await?.end().await.map(|end| end.zxid);
    for view in survivors(views) {
        let Some(paths) = view.whereabouts.left_behind.clone() else { continue };
        let original = Node { paths, ..view.node.clone() };
        let (new, Paths { data, txlog, .. }) = (view.database_dirs(), &original.paths);
        let what = match (end(&original).await, end(&view.node).await) {
            (Ok(old), Ok(copy)) if old <= copy => continue,
            (Ok(old), Ok(copy)) => format!(
                "its database in {data} and {txlog} ends with zxid {old}, but the copy in {new} ends with {copy}"
            ),
            (Err(why), _) | (_, Err(why)) => {
                format!("its database in {data} and {txlog} cannot be compared with the copy in {new}: {why}")
            }
        };
        let fix = format!(
            "copy the files again while the server is stopped. To go on with the present copy instead, rename {data}/version-2"
        );
        findings.push(Finding::error(what, fix).on(&view.node.name));
    }
    findings
}
