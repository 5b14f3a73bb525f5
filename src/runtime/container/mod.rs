//! A server in the zkctl image: its run directory, and the files that a dialect of `proto::container` needs before the start.

mod config_dir;
mod files;
mod inner_log;
mod last_snapshot;
mod prepare;

pub use files::unreadable_files;
pub(crate) use last_snapshot::write_last_snapshot;
pub use prepare::{ROOT_ACL_PENDING, Start, configure, prepare, prepare_log};

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, symlink};
use std::path::Path;
use std::sync::OnceLock;

use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::process::{Flock, FlockType, fcntl_getlk};

const LOCK: &str = "server.lock";

/// Creates the run directory, and locks it until this process ends.
///
/// # Errors
/// It cannot be written, or another server uses it.
pub fn claim(run_dir: &Path) -> Result<(), String> {
    // Closing any descriptor of the file would end the lock.
    static HELD: OnceLock<File> = OnceLock::new();
    if HELD.get().is_some() {
        return Ok(());
    }
    let shown = run_dir.display();
    let made = DirBuilder::new().recursive(true).mode(0o700).create(run_dir);
    let file = made.and_then(|()| File::create(run_dir.join(LOCK))).map_err(|e| {
        format!("cannot write {shown}: {e}; set ZKCTL_RUN_DIR to a directory that this user can write")
    })?;
    fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|_| {
        format!(
            "another server uses {shown}, in this container or in a container that shares the directory; \
             stop that server, or give each server its own ZKCTL_RUN_DIR"
        )
    })?;
    HELD.get_or_init(|| file);
    Ok(())
}

/// Whether another process has claimed the run directory.
pub fn is_claimed(run_dir: &Path) -> bool {
    let holder = |file| fcntl_getlk(file, &Flock::from(FlockType::WriteLock)).ok().flatten();
    File::open(run_dir.join(LOCK)).ok().and_then(holder).is_some()
}

/// Claims the run directory, and lets its `zoo.cfg` lead to the server's configuration.
pub(super) fn occupy(run_dir: &Path, zoo_cfg: &Path) -> Result<(), String> {
    claim(run_dir)?;
    let name = run_dir.join("zoo.cfg");
    match fs::canonicalize(&name) {
        Ok(known) if fs::canonicalize(zoo_cfg).is_ok_and(|own| own == known) => Ok(()),
        _ => link(zoo_cfg, &name).map_err(|e| format!("cannot write {}: {e}", name.display())),
    }
}

/// Makes `name` a symbolic link to `target`, whatever it was.
fn link(target: &Path, name: &Path) -> io::Result<()> {
    let _ = fs::remove_file(name);
    symlink(std::path::absolute(target)?, name)
}
