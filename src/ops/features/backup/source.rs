//! Chooses the node and the files that a backup copies.

use crate::hosts::agent::Mode;
use crate::hosts::facts::{NodeView, Service};
use zkctl_proto::format::files::{SnapshotName, parse};
use zkctl_proto::zxid::Zxid;

/// The node whose files are copied: a follower or an observer that serves, the most up to date and then the one with the
/// fewest clients; the leader only if there is no other.
pub(crate) fn choose(views: &[NodeView]) -> Option<&NodeView> {
    let rank = |view: &&NodeView| {
        let follows = match view.service() {
            Service::As(Mode::Follower | Mode::Observer) => true,
            Service::As(Mode::Leader | Mode::Standalone) => false,
            _ => return None,
        };
        Some((follows, view.zxid()?, std::cmp::Reverse(view.clients())))
    };
    let here = views.iter().filter(|view| view.in_inventory && rank(view).is_some());
    // `max_by_key` takes the last of equals; prefer the first.
    here.rev().max_by_key(rank)
}

/// Whether a node's server serves, so that its files have every acknowledged write.
pub(super) fn serves(view: &NodeView) -> bool {
    choose(std::slice::from_ref(view)).is_some()
}

/// The highest zxid among the serving servers. `None` if its counter is 0: that marks the start of an epoch, and a server that
/// serves in it has all earlier txns.
pub(crate) fn last_txn(views: &[NodeView]) -> Option<Zxid> {
    views.iter().filter_map(NodeView::zxid).max().filter(|zxid| zxid.counter() > 0)
}

/// A file on a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    pub path: String,
    pub bytes: u64,
    /// The last bytes, enough to tell whether a snapshot is complete.
    pub end: Vec<u8>,
}

impl Listed {
    pub fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }
}

/// The files of a complete database: first the newest snapshot, ignoring `skipped` and those known to be incomplete; then every
/// log that may hold a later txn.
pub(crate) fn needed(files: &[Listed], skipped: usize) -> Vec<&Listed> {
    let mut snapshots: Vec<(SnapshotName, &Listed)> = files
        .iter()
        .filter_map(|file| Some((SnapshotName::parse(file.name())?, file)))
        // A compressed snapshot of Apache ZooKeeper does not show whether it is complete.
        .filter(|(name, file)| name.is_complete(&file.end) || name.compression.is_some())
        .collect();
    snapshots.sort_by_key(|(name, _)| *name);
    let Some((name, snapshot)) = snapshots.into_iter().rev().nth(skipped) else { return Vec::new() };
    let logs = logs(files);
    // The last log that begins at or before the snapshot may reach beyond it.
    let from = logs.partition_point(|log| parse(log.name(), "log") <= Some(name.zxid)).saturating_sub(1);
    std::iter::once(snapshot).chain(logs[from..].iter().copied()).collect()
}

/// The txn logs among these files, oldest first.
pub(crate) fn logs(files: &[Listed]) -> Vec<&Listed> {
    let mut logs: Vec<&Listed> = files.iter().filter(|file| parse(file.name(), "log").is_some()).collect();
    logs.sort_by_key(|file| parse(file.name(), "log"));
    logs
}

/// The snapshots and logs that reach further back than a copy that begins with the snapshot `first`.
pub(super) fn older(files: &[Listed], first: Zxid, is_copied: impl Fn(&str) -> bool) -> Vec<&Listed> {
    let is_older = |file: &&Listed| match SnapshotName::parse(file.name()) {
        Some(name) => name.zxid < first && (name.is_complete(&file.end) || name.compression.is_some()),
        None => parse(file.name(), "log").is_some_and(|zxid| zxid <= first),
    };
    files.iter().filter(is_older).filter(|file| !is_copied(file.name())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::agent::Srvr;
    use crate::hosts::agent::protocol::{Answer, NodeFacts, ProcessFacts};
    use crate::inventory::parse as parse_inventory;
    use zkctl_proto::format::snapshot::END_MARK;

    fn view(name: &str, mode: Mode, zxid: &str, connections: u64) -> NodeView {
        let answer = Answer::Serving(Srvr { zxid: zxid.into(), connections, ..Srvr::example(mode) });
        let process = Some(ProcessFacts::example());
        let text = format!("cluster: c\nnodes: [{{ name: {name}, id: 1, host: h }}]");
        let (ensemble, _) = parse_inventory("inv", &text, std::path::Path::new("/")).unwrap();
        NodeView::example(&ensemble.nodes[0], NodeFacts { answer, process, ..NodeFacts::default() })
    }

    #[test]
    fn the_newest_server_that_does_not_lead_is_read() {
        let leader = || view("leader", Mode::Leader, "0x500000009", 1);
        let follower = |name, zxid, connections| view(name, Mode::Follower, zxid, connections);
        for (others, expected) in [
            (vec![], "leader"),
            (vec![follower("a", "0x500000008", 1)], "a"),
            (vec![follower("a", "0x500000007", 1), view("b", Mode::Observer, "0x500000008", 9)], "b"),
            (vec![follower("a", "0x500000008", 5), follower("b", "0x500000008", 2)], "b"),
            (vec![follower("a", "0x500000008", 2), follower("b", "0x500000008", 2)], "a"),
            (vec![view("a", Mode::ReadOnly, "0x500000008", 2)], "leader"),
        ] {
            let views: Vec<NodeView> = others.into_iter().chain([leader()]).collect();
            assert_eq!(choose(&views).unwrap().node.name, expected);
            assert_eq!(last_txn(&views), Some(Zxid(0x5_0000_0009)));
        }
        assert_eq!(last_txn(&[view("a", Mode::Leader, "0x600000000", 1)]), None);
    }

    #[test]
    fn a_snapshot_comes_with_every_log_that_may_reach_beyond_it() {
        let file = |path: &str, end: &[u8]| Listed { path: path.into(), bytes: 1, end: end.into() };
        let files: Vec<Listed> = ["log.1", "log.9", "log.f", "log.19", "log.23", "snapshot.a", "snapshot.14"]
            .iter()
            .map(|name| file(&format!("/d/version-2/{name}"), &END_MARK))
            // Still being written.
            .chain([file("/d/version-2/snapshot.24", b"half"), file("/d/version-2/acceptedEpoch", b"5")])
            .collect();
        let names = |files: &[Listed], skipped| -> Vec<String> {
            needed(files, skipped).iter().map(|file| file.name().to_owned()).collect()
        };
        assert_eq!(names(&files, 0), ["snapshot.14", "log.f", "log.19", "log.23"]);
        assert_eq!(names(&files, 1), ["snapshot.a", "log.9", "log.f", "log.19", "log.23"]);
        assert_eq!(names(&files, 2), [""; 0]);
        // After a SNAP there may be no log, or only older ones.
        assert_eq!(names(&files[4..7], 0), ["snapshot.14", "log.23"]);
        assert_eq!(names(&files[5..7], 0), ["snapshot.14"]);
        let compressed = [file("snapshot.14", &END_MARK), file("snapshot.20.gz", b"unknown")];
        assert_eq!(names(&compressed, 0), ["snapshot.20.gz"]);
    }
}
