//! `zkctl purge`: deletes old snapshots, and the logs that none of the kept snapshots needs. The rule is the same as
//! for a server's own purging. A server may run on the same directories meanwhile.
//!
//! Files are never deleted by age: that could delete logs that a snapshot needs.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

use super::kind::tail;
use crate::base::support::names_in;
use zkctl_proto::format::files::{RETAIN_MIN, SnapshotName, files_to_purge, parse};
use zkctl_proto::zxid::Zxid;

/// Why files could not be found or deleted.
#[derive(Debug, Error)]
pub enum PurgeError {
    /// The caller wants to keep fewer snapshots than is safe.
    #[error("{0} snapshots are too few to keep; at least {RETAIN_MIN} are needed")]
    TooFew(usize),
    /// A file or directory cannot be read or deleted.
    #[error("{}: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
    /// Two directories hold files with the same name. Only one of them can belong to the database.
    #[error("{} and {} have the same name; zkctl cannot tell which of them is valid", one.display(), other.display())]
    Twice { one: PathBuf, other: PathBuf },
}

fn at<T>(path: &Path, result: io::Result<T>) -> Result<T, PurgeError> {
    result.map_err(|error| PurgeError::Io { path: path.to_owned(), error })
}

type Files<Name> = BTreeMap<Name, PathBuf>;

/// Finds the files to delete if the newest `retain` snapshots are kept. `directories` are dataDir and dataLogDir in any
/// order, or one directory for both. The files are to be deleted in the order in which they are returned: snapshots
/// first, then logs, each from the oldest on. Then stopping halfway leaves no gap in the history.
pub fn find(directories: &[PathBuf], retain: usize) -> Result<Vec<PathBuf>, PurgeError> {
    if retain < RETAIN_MIN {
        return Err(PurgeError::TooFew(retain));
    }
    let (mut snapshots, mut logs) = (Files::new(), Files::new());
    let mut seen = Vec::new();
    for directory in directories {
        let directory = at(directory, fs::canonicalize(directory.join("version-2")))?;
        if seen.contains(&directory) {
            continue;
        }
        collect(&directory, &mut snapshots, &mut logs)?;
        seen.push(directory);
    }
    let mut found = Vec::new();
    for (name, path) in &snapshots {
        // The server's own purging may delete a snapshot meanwhile. It then does not count as kept.
        match tail(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            end => found.push((*name, name.is_complete(&at(path, end)?.1))),
        }
    }
    let segments: Vec<Zxid> = logs.keys().copied().collect();
    let (old, unneeded) = files_to_purge(&found, &segments, retain);
    let old = old.iter().filter_map(|name| snapshots.get(name));
    Ok(old.chain(unneeded.iter().filter_map(|first| logs.get(first))).cloned().collect())
}

fn collect(
    directory: &Path,
    snapshots: &mut Files<SnapshotName>,
    logs: &mut Files<Zxid>,
) -> Result<(), PurgeError> {
    for name in at(directory, names_in(directory))? {
        let path = directory.join(&name);
        let snapshot = SnapshotName::parse(&name).and_then(|name| snapshots.insert(name, path.clone()));
        let log = parse(&name, "log").and_then(|first| logs.insert(first, path.clone()));
        if let Some(one) = snapshot.or(log) {
            return Err(PurgeError::Twice { one, other: path });
        }
    }
    Ok(())
}

/// Deletes a file. Returns when it was last modified, in seconds since 1970, or 0 if it did not exist any more.
pub fn remove(path: &Path) -> Result<u64, PurgeError> {
    let modified = match fs::metadata(path).and_then(|m| m.modified()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        other => at(path, other)?,
    };
    match fs::remove_file(path) {
        // The server's own purging has deleted it meanwhile.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        other => at(path, other)?,
    }
    Ok(modified.duration_since(std::time::UNIX_EPOCH).map_or(0, |since| since.as_secs()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::format::snapshot;

    /// Creates dataDir and dataLogDir with snapshots, two of them incomplete, and logs.
    fn place(name: &str) -> (crate::base::scratch::Dir, Vec<PathBuf>) {
        let root = crate::base::scratch::dir(&format!("purge-{name}"));
        let directories = vec![root.join("data"), root.join("txlog")];
        for directory in &directories {
            fs::create_dir_all(directory.join("version-2")).unwrap();
        }
        for zxid in ["a", "14", "1e", "28"] {
            fs::write(root.join(format!("data/version-2/snapshot.{zxid}")), snapshot::END_MARK).unwrap();
        }
        for zxid in ["5", "19"] {
            fs::write(root.join(format!("data/version-2/snapshot.{zxid}")), "cut").unwrap();
        }
        for zxid in ["1", "9", "f", "19", "23"] {
            fs::write(root.join(format!("txlog/version-2/log.{zxid}")), "").unwrap();
        }
        (root, directories)
    }

    fn names(found: &[PathBuf]) -> Vec<&str> {
        found.iter().map(|p| p.file_name().unwrap().to_str().unwrap()).collect()
    }

    #[test]
    fn what_a_kept_snapshot_needs_stays_and_one_that_is_not_whole_does_not_count() {
        let (_root, mut directories) = place("rule");
        let found = find(&directories, 3).unwrap();
        let gone = ["snapshot.5", "snapshot.a", "log.1", "log.9"];
        assert_eq!(names(&found), gone, "log.f may reach beyond snapshot.14");
        directories.reverse();
        assert_eq!(find(&directories, 3).unwrap(), found);
        assert_eq!(names(&find(&directories, 4).unwrap()), ["snapshot.5", "log.1"]);
        assert_eq!(find(&directories, 5).unwrap(), Vec::<PathBuf>::new());
        for file in &found {
            assert!(remove(file).unwrap() > 0);
        }
        assert_eq!(find(&directories, 3).unwrap(), Vec::<PathBuf>::new());
    }

    #[test]
    fn nothing_is_deleted_where_it_is_not_clear_what_to_keep() {
        let (root, directories) = place("unclear");
        let text = |directories: &[PathBuf], retain| find(directories, retain).unwrap_err().to_string();
        assert!(text(&directories, 2).starts_with("2 snapshots are too few to keep"));
        assert!(text(&[root.to_path_buf()], 3).contains("No such file"));
        fs::write(root.join("data/version-2/log.9"), "").unwrap();
        assert!(text(&directories, 3).contains("have the same name"));
    }
}
