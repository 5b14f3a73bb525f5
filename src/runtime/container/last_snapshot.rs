//! The snapshot that a server with an inner log (`inner_log`) writes when it has stopped. Another image that gets only the data volume
//! does not find that log, and serves the newest snapshot.

use std::io::Write;
use zkctl_core::storage::{self, RecoveryOptions, SnapshotName};
use zkctl_core::zab::DatabaseState;
use zkctl_proto::config::ServerConfig;

use super::inner_log::is_inner;
use crate::disk::fs_disk::{Directories, FsDisk};
use crate::file_system::{self, Access};
use crate::logging;

/// Writes a snapshot of the whole log, if the log is the inner one. The directories must still be locked.
pub(crate) fn write_last_snapshot(config: &ServerConfig, dirs: &Directories, seed: u64) {
    if is_inner(&dirs.log)
        && let Err(why) = write(config, dirs, seed)
    {
        logging::warn(&format!(
            "cannot write a snapshot: {why}. The transaction log has every write; before you change to \
             another image, correct the cause, and start and stop this container again"
        ));
    }
}

/// The database is read back, because a follower's tree lacks the txns that it has acknowledged and not seen committed.
fn write(config: &ServerConfig, dirs: &Directories, seed: u64) -> Result<(), String> {
    let mut disk = FsDisk::new(dirs.clone(), false).with_force_sync(config.force_sync);
    let options = RecoveryOptions::of(config, seed);
    let mut database = storage::recover(&mut disk, &options).map_err(|e| e.to_string())?;
    if database.replayed.txns == 0 || database.zab.trust != DatabaseState::Trusted {
        return Ok(());
    }
    let path = dirs.data.join(SnapshotName::plain(database.zab.last).to_string());
    file_system::replace(&path, Access::Mode(file_system::MODE), |file| {
        database.tree.write_snapshot(database.sessions.iter(), |piece| file.write_all(piece))
    })
    .map_err(|e| format!("{}: {e}", path.display()))?;
    tracing::info!("wrote {}", path.display());
    Ok(())
}
