//! Reads where the histories of the survivors end, after a loss of quorum. Their txn logs are copied to this machine, so this works
//! with servers of any engine and release, running or not.

use std::collections::BTreeSet;

use crate::features::backup::history::History;
use crate::hosts::facts::NodeView;
use crate::hosts::transport::Reply;
use crate::identity::survivors::{DatabaseFiles, Histories, LastTxn, survivors};
use crate::inventory::Node;
use crate::runner::job::Job;
use zkctl_proto::zxid::Zxid;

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

impl DatabaseFiles for Job<'_> {
    fn histories<'a>(&'a self, views: &'a [NodeView]) -> Reply<'a, Histories> {
        Box::pin(read(self, views))
    }

    fn last_zxid<'a>(&'a self, node: &'a Node) -> Reply<'a, Result<Zxid, String>> {
        Box::pin(async move { History::of_host(self, node).await?.end().await.map(|end| end.zxid) })
    }
}
