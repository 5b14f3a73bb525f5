//! Names of txn logs, snapshots and the marks beside them, and which of these files a purge may delete. Used by the server and
//! by `zkctl`'s own tools.

use super::compressed::Compression;
use super::snapshot;
use crate::zxid::Zxid;
use std::fmt;

/// The member lists of the ensemble. In the data directory.
pub const MEMBERS: &str = "zkctl.members";
/// Marks a database that lost data, and holds the reasons: its server does not vote until it has taken a leader's database. In
/// the data directory.
pub const UNTRUSTED: &str = "zkctl.untrusted";
/// The whole content of `UNTRUSTED` in a database that is a copy. It is part of the format, and must not be reworded.
pub const COPY_REASON: &[u8] = b"this database is a copy that may lack the server's last writes\n";
/// Shows that `UNTRUSTED` is there only because the log directory is missing, which may still be mounted. In the data directory.
pub const AWAITING_LOG: &str = "zkctl.awaiting-log";
/// Names the ensemble and the node that a directory belongs to. In both directories. It does not begin with `zkctl.`, because
/// such files are removed before Apache ZooKeeper starts.
pub const OWNER: &str = "zkctl-owner";
/// Prefix of a directory with the database as it was before a leader replaced writes that may have been acknowledged. In the data
/// directory.
pub const TRUNCATED: &str = "zkctl.truncated.";
/// Prefix of a directory with proposals that were never committed. In the data directory.
pub const TAIL: &str = "zkctl.tail.";
/// The directory that holds the log of a container without a volume for `dataLogDir`. In the data directory.
pub const INNER_LOG: &str = "zkctl.txlog";

/// Content of `myid` while `zkctl restore` replaces databases. Servers then refuse to start, and print it.
pub const RESTORING: &str = "an unfinished zkctl restore";

/// `log.<hex>`: the file name of the segment whose first record has this zxid.
pub fn log_name(first: Zxid) -> String {
    format!("log.{:x}", first.0)
}

/// The name of a snapshot file: `snapshot.<hex>`, with `.gz` or `.snappy` if it is compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SnapshotName {
    /// The log is replayed after this zxid.
    pub zxid: Zxid,
    pub compression: Option<Compression>,
}

impl SnapshotName {
    pub fn plain(zxid: Zxid) -> SnapshotName {
        SnapshotName { zxid, compression: None }
    }

    /// `None` if this is no snapshot's name.
    pub fn parse(name: &str) -> Option<SnapshotName> {
        let compressed = [Compression::Gzip, Compression::Snappy]
            .into_iter()
            .find_map(|how| Some((name.strip_suffix(how.method())?.strip_suffix('.')?, how)));
        let (plain, compression) = compressed.map_or((name, None), |(plain, how)| (plain, Some(how)));
        Some(SnapshotName { zxid: parse(plain, "snapshot")?, compression })
    }

    /// How many bytes at the end of a snapshot file `is_complete` looks at.
    pub const COMPLETE_LEN: usize = Compression::COMPLETE_LEN;

    /// Whether the snapshot was surely written to its end, judged by the last `COMPLETE_LEN` bytes of its file. A gzip file of
    /// Apache's does not show it, so it does not count.
    pub fn is_complete(self, last: &[u8]) -> bool {
        match self.compression {
            None => snapshot::is_complete(last),
            Some(compression) => compression.is_complete(last),
        }
    }

    /// All snapshots among these file names, the newest last.
    pub fn all(names: &[String]) -> Vec<SnapshotName> {
        let mut all: Vec<_> = names.iter().filter_map(|name| SnapshotName::parse(name)).collect();
        all.sort_unstable();
        all
    }
}

impl fmt::Display for SnapshotName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "snapshot.{:x}", self.zxid.0)?;
        self.compression.map_or(Ok(()), |how| write!(f, ".{}", how.method()))
    }
}

/// The zxid in `prefix.<hex>`; `None` for any other name.
pub fn parse(name: &str, prefix: &str) -> Option<Zxid> {
    let hex = name.strip_prefix(prefix)?.strip_prefix('.')?;
    let plain = !hex.is_empty() && hex.len() <= 16 && hex.bytes().all(|b| b.is_ascii_hexdigit());
    plain.then(|| u64::from_str_radix(hex, 16).ok().map(Zxid)).flatten()
}

/// The zxids of all file names of the form `prefix.<hex>`, ascending.
pub fn all(names: &[String], prefix: &str) -> Vec<Zxid> {
    let mut zxids: Vec<_> = names.iter().filter_map(|n| parse(n, prefix)).collect();
    zxids.sort_unstable();
    zxids
}

/// A purge keeps at least this many snapshots, as Apache ZooKeeper does.
pub const RETAIN_MIN: usize = 3;

/// The snapshots and log segments that a purge deletes. It keeps the newest `retain` complete snapshots, all newer
/// ones, and every segment that may hold a txn after the oldest kept snapshot. Both lists are empty if no snapshot can
/// be deleted.
///
/// `snapshots` and `logs` are ascending; the flag says whether a snapshot is complete.
pub fn files_to_purge(
    snapshots: &[(SnapshotName, bool)],
    logs: &[Zxid],
    retain: usize,
) -> (Vec<SnapshotName>, Vec<Zxid>) {
    let retain = retain.max(RETAIN_MIN);
    let mut complete = snapshots.iter().rev().filter(|(_, complete)| *complete).map(|(name, _)| name.zxid);
    let Some(oldest) = complete.nth(retain - 1) else { return (Vec::new(), Vec::new()) };
    let old: Vec<_> = snapshots.iter().map(|(name, _)| *name).filter(|name| name.zxid < oldest).collect();
    if old.is_empty() {
        return (Vec::new(), Vec::new());
    }
    // The last segment that begins at or before the oldest kept snapshot may also hold txns after it.
    let needed_from = logs.partition_point(|first| *first <= oldest).saturating_sub(1);
    (old, logs[..needed_from].to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_names_are_taken() {
        assert_eq!(parse("log.500000001", "log"), Some(Zxid(0x5_0000_0001)));
        for other in ["log.", "log.5.zkctl-tmp", "snapshot.5", "log.xyz", "log.11112222333344445", "logs.5"] {
            assert_eq!(parse(other, "log"), None, "{other}");
        }
        assert_eq!(all(&["log.b".into(), "log.1".into(), "x".into()], "log"), [Zxid(1), Zxid(0xb)]);
    }

    fn z(all: &[u64]) -> Vec<Zxid> {
        all.iter().copied().map(Zxid).collect()
    }

    fn plain(all: &[u64]) -> Vec<SnapshotName> {
        all.iter().map(|zxid| SnapshotName::plain(Zxid(*zxid))).collect()
    }

    fn whole(all: &[u64]) -> Vec<(SnapshotName, bool)> {
        plain(all).into_iter().map(|name| (name, true)).collect()
    }

    #[test]
    fn names_say_how_a_snapshot_is_compressed() {
        let read = |name: &str| SnapshotName::parse(name).map(|found| (found.zxid.0, found.compression));
        assert_eq!(read("snapshot.2a"), Some((42, None)));
        assert_eq!(read("snapshot.2a.gz"), Some((42, Some(Compression::Gzip))));
        assert_eq!(read("snapshot.2a.snappy"), Some((42, Some(Compression::Snappy))));
        for other in ["snapshot.gz", "snapshot.2agz", "log.2a.gz", "snapshot.2a.gz.zkctl-tmp"] {
            assert_eq!(read(other), None, "{other}");
        }
        let names = ["snapshot.1f.snappy", "snapshot.a0.gz", "snapshot.b"].map(str::to_owned);
        let sorted: Vec<_> = SnapshotName::all(&names).iter().map(SnapshotName::to_string).collect();
        assert_eq!(sorted, ["snapshot.b", "snapshot.1f.snappy", "snapshot.a0.gz"]);
    }

    #[test]
    fn every_log_that_a_kept_snapshot_needs_stays() {
        let (snapshots, logs) = files_to_purge(&whole(&[10, 20, 30, 40]), &z(&[1, 9, 15, 25, 35]), 3);
        assert_eq!(snapshots, plain(&[10]));
        assert_eq!(logs, z(&[1, 9]), "log.15 may reach beyond snapshot.20");
    }

    #[test]
    fn fewer_than_three_are_never_left() {
        assert_eq!(files_to_purge(&whole(&[1, 2, 3]), &z(&[1]), 1), (vec![], vec![]));
        assert_eq!(files_to_purge(&whole(&[1, 2, 3, 4]), &z(&[1]), 1), (plain(&[1]), vec![]));
    }

    #[test]
    fn one_that_is_not_whole_does_not_count_and_goes_when_it_is_older_than_those_kept() {
        let mut snapshots = whole(&[5, 10, 20, 30, 40]);
        (snapshots[0].1, snapshots[3].1) = (false, false);
        assert_eq!(files_to_purge(&snapshots, &[], 3), (plain(&[5]), vec![]));
        snapshots[1].1 = false;
        assert_eq!(
            files_to_purge(&snapshots, &[], 3),
            (vec![], vec![]),
            "two whole ones are too few to drop any"
        );
    }
}
