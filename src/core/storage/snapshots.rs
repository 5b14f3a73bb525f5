//! Finds and loads the snapshot from which the database is read back, and writes its first one.

use super::disk::{Dir, Disk, DiskError, FileRef, Part, replace};
use super::names::{self, SnapshotName};
use super::operation::RecoveryOptions;
use super::read_ahead::in_parts;
use super::received;
use super::recovery_error::RecoveryError;
use super::snapshot_reader::SnapshotReader;
use crate::session::SessionTable;
use crate::tree::{Loader, Scanner, Tree, TreeOptions};
use zkctl_proto::format::snapshot::{HEADER_LEN, TAIL_MAX, Verifier, Writer};
use zkctl_proto::mutant;
use zkctl_proto::zxid::Zxid;

pub(super) struct LoadedSnapshot {
    pub(super) tree: Tree,
    pub(super) sessions: SessionTable,
    /// The tree is known to contain exactly the txns up to the snapshot's zxid: the stored digest confirms it, or the
    /// tree is the empty one at zxid 0. A snapshot written by an Apache server or received from a leader may already
    /// contain later txns.
    pub(super) is_exact: bool,
}

pub(super) struct NewestSnapshot {
    /// The newest usable snapshot, or an empty tree.
    pub(super) loaded: LoadedSnapshot,
    /// The newer snapshots, which cannot be used. The oldest is last.
    pub(super) corrupt: Vec<SnapshotName>,
}

/// Loads the newest snapshot that can be used; adds to `notes` what is wrong with newer ones.
///
/// # Errors
/// `NoSnapshot` if there are logs or snapshots but no snapshot can be used, unless `trust_empty` is set.
pub(super) fn load_newest(
    disk: &mut dyn Disk,
    options: &RecoveryOptions,
    has_logs: bool,
    notes: &mut Vec<String>,
) -> Result<NewestSnapshot, DiskError> {
    let tree_options = TreeOptions { seed: options.seed, extended_types: options.extended_types };
    let mut why = "there is none".to_owned();
    let mut corrupt = Vec::new();
    let received = received::read(disk)?;
    let bound = received.unwrap_or(Zxid::ZERO);
    let files = disk.list(Dir::Data)?;
    for name in SnapshotName::all(&files).into_iter().rev() {
        if name.zxid < bound {
            corrupt.push(name);
            why = format!(
                "{name} is older than the database that a leader sent at {bound}, and no txn log connects \
                 the two; if you restored this snapshot from a backup on purpose, remove {}",
                names::RECEIVED
            );
            notes.push(why.clone());
            continue;
        }
        let loaded = match load(disk, name, tree_options, received) {
            Err(DiskError::Unreadable { why, .. }) => Err(why),
            other => other?,
        };
        match loaded {
            Ok(loaded) => return Ok(NewestSnapshot { loaded, corrupt }),
            Err(reason) => {
                corrupt.push(name);
                why = format!("{name}: {reason}");
                notes.push(format!("{why}; trying an older snapshot"));
            }
        }
    }
    // After a SNAP there is a snapshot and no log. So corrupt snapshots alone prove that there was a database.
    let had_database = has_logs || !corrupt.is_empty();
    let is_refused = mutant!(had_database && !options.trust_empty, EmptyTreeWithLogs => false);
    if is_refused {
        return Err(RecoveryError::NoSnapshot { why }.into());
    }
    let loaded =
        LoadedSnapshot { tree: Tree::new(tree_options), sessions: SessionTable::new(), is_exact: true };
    Ok(NewestSnapshot { loaded, corrupt })
}

/// Why the body of a snapshot was not loaded.
enum Failure {
    Disk(DiskError),
    Invalid(String),
}

/// Loads one snapshot. `received` is the zxid of the last snapshot that a leader sent.
///
/// # Errors
/// The outer error is the disk's; the inner one says why the file is not a valid snapshot.
pub(super) fn load(
    disk: &mut dyn Disk,
    name: SnapshotName,
    options: TreeOptions,
    received: Option<Zxid>,
) -> Result<Result<LoadedSnapshot, String>, DiskError> {
    let zxid = name.zxid;
    let mut reader = SnapshotReader::open(name);
    let mut buffer = Vec::new();
    while buffer.len() < HEADER_LEN && reader.read(disk, &mut buffer)? {}
    let mut verifier = match Verifier::begin(&buffer) {
        Ok(verifier) => verifier,
        Err(e) => return Ok(Err(e.to_string())),
    };
    buffer.drain(..HEADER_LEN);
    let size = disk.len(&FileRef::data(name.to_string()))?.unwrap_or(0);
    let mut loader = Loader::new(options, size);
    let mut scanner = Scanner::new(options);
    let read = |disk: &mut dyn Disk| loop {
        let mut hints = Vec::new();
        let progress = scanner.push(&buffer, &mut hints).map_err(|e| Failure::Invalid(e.to_string()))?;
        if progress.consumed > 0 {
            let rest = buffer.split_off(progress.consumed);
            let bytes = std::mem::replace(&mut buffer, rest);
            verifier.cover(&bytes);
            return Ok(Some(Part { bytes, txns: Vec::new(), hints }));
        }
        if progress.done {
            return Ok(None);
        }
        if !reader.read(disk, &mut buffer).map_err(Failure::Disk)? {
            return Err(Failure::Invalid("the file ends before the data tree is complete".into()));
        }
    };
    let apply = |part: Part| {
        loader.push_hinted(&part.bytes, &part.hints).map(drop).map_err(|e| Failure::Invalid(e.to_string()))
    };
    match in_parts(disk, read, apply) {
        Ok(()) => {}
        Err(Failure::Disk(error)) => return Err(error),
        Err(Failure::Invalid(why)) => return Ok(Err(why)),
    }
    while buffer.len() <= TAIL_MAX && reader.read(disk, &mut buffer)? {}
    let tail = verifier.tail(&buffer);
    let tail = match mutant!(tail, SnapshotChecksumIgnored => Ok(tail.unwrap_or_default())) {
        Ok(tail) => tail,
        Err(e) => return Ok(Err(e.to_string())),
    };
    // The tree in an Apache server's snapshot may be newer than the file name says, but never older.
    if let Some(last) = tail.last_zxid.filter(|last| *last < zxid.wire()) {
        return Ok(Err(format!(
            "the snapshot contains the tree as of zxid {last:#x}, which is older than the zxid in the file name"
        )));
    }
    Ok(loader.finish(zxid).map_err(|e| e.to_string()).map(|(mut tree, alive)| {
        let is_own = |(at, digest)| at == zxid.wire() && crate::tree::charsets::has_digest(&mut tree, digest);
        let is_confirmed = zxid == Zxid::ZERO || tail.digest.is_some_and(is_own);
        let is_exact = is_confirmed && received != Some(zxid);
        LoadedSnapshot { tree, sessions: SessionTable::from_loaded(alive), is_exact }
    }))
}

/// Writes the snapshot of a database that has none, in one piece: its tree is empty, or comes from a short log.
pub(super) fn write(
    disk: &mut dyn Disk,
    tree: &mut Tree,
    sessions: &SessionTable,
) -> Result<SnapshotName, DiskError> {
    let name = SnapshotName::plain(tree.last_zxid());
    let mut file = Vec::new();
    let mut writer = Writer::begin(&mut file);
    let from = file.len();
    let cursor = tree.open_cursor(sessions.iter());
    while !tree.read_cursor(cursor, usize::MAX >> 8, &mut file) {}
    tree.close_cursor(cursor);
    writer.cover(&file[from..]);
    writer.finish(&mut file, name.zxid, tree.digest());
    replace(disk, &FileRef::data(name.to_string()), &file)?;
    Ok(name)
}
