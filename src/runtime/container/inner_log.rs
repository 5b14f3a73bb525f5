//! Keeps the transaction log on the data volume if the container has no volume for `dataLogDir`.
//!
//! The log then lies in `dataDir/version-2/zkctl.txlog`, and `dataLogDir/version-2` is a link to that directory. So zoo.cfg stays as
//! it is, whoever wrote it, and another image that inherits the anonymous volume finds the log too. The directory is inside
//! `version-2` so that it is deleted, copied and replaced together with the snapshots.
//!
//! A log that is in the wrong one of the two places is moved at the start. Its old directory goes only when the copy is durable.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use rustix::fs::{Access as Permission, access};
use zkctl_core::storage::{TEMPORARY, has_log_of_another_database};
use zkctl_proto::format::files::INNER_LOG;

use super::files::has_file;
use crate::disk::directories;
use crate::disk::fs_disk::{Directories, FsDisk};
use crate::failure::{ServeFailure, exit_code};
use crate::file_system::{self, Access, create_dirs, sync_dir};
use crate::logging::{Severity, log_line};

/// Marks a directory into which a log is still being copied.
const MOVING: &str = "zkctl.moving";

/// The directories between which the log moves.
pub(super) struct LogPlaces {
    /// `dataDir/version-2`.
    data: PathBuf,
    /// `dataLogDir/version-2`.
    outer: PathBuf,
    inner: PathBuf,
}

impl LogPlaces {
    pub(super) fn new(data_dir: &Path, log_dir: &Path) -> LogPlaces {
        let data = data_dir.join("version-2");
        LogPlaces { inner: data.join(INNER_LOG), outer: log_dir.join("version-2"), data }
    }

    /// Whether the server will write its log to the inner directory.
    pub(super) fn is_linked(&self) -> bool {
        fs::read_link(&self.outer).is_ok_and(|target| target == self.inner)
    }

    /// Puts the log where it belongs.
    ///
    /// # Errors
    /// Another server uses the database, or the log is not where the server would look for it.
    pub(super) fn arrange(&self, lacks_log_volume: bool) -> Result<(), ServeFailure> {
        let can_link = !self.outer.is_symlink()
            && self.outer.parent().is_some_and(|dir| access(dir, Permission::WRITE_OK).is_ok());
        let belongs_inside = self.is_linked() || (lacks_log_volume && can_link);
        if !belongs_inside && !self.inner.exists() {
            return Ok(());
        }
        // Locking reports a directory that could not be created.
        let _ = create_dirs(&self.data);
        let _locks = directories::lock(&self.with_log_in(&self.data))?;
        let arranged = self
            .set_outdated_log_aside()
            .and_then(|()| if belongs_inside { self.keep_inside() } else { self.bring_outside() });
        arranged.map_err(|e| {
            let message = format!(
                "cannot move the transaction log between {} and {}: {e}. No data was deleted; check that \
                 both volumes have free space and that the server's user can write to them",
                self.outer.display(),
                self.inner.display()
            );
            ServeFailure::new(exit_code::DATA_DIR, message)
        })
    }

    fn with_log_in(&self, log: &Path) -> Directories {
        let base = self.data.parent().unwrap_or(&self.data).to_owned();
        Directories { base, data: self.data.clone(), log: log.to_owned() }
    }

    fn is_of_another_database(&self, log: &Path) -> io::Result<bool> {
        has_log_of_another_database(&mut FsDisk::new(self.with_log_in(log), false)).map_err(io::Error::other)
    }

    /// An image that does not know the inner log may have gone on from the snapshots, as a database with a new id. What an interrupted
    /// move has left is deleted only if the original is still there.
    fn set_outdated_log_aside(&self) -> io::Result<()> {
        let is_partial = self.inner.join(MOVING).exists();
        if is_partial && has_whole_log(&self.outer) {
            fs::remove_dir_all(&self.inner)?;
        } else if is_partial || self.is_of_another_database(&self.inner)? {
            self.set_inner_log_aside()?;
        }
        Ok(())
    }

    fn set_inner_log_aside(&self) -> io::Result<()> {
        let aside = set_aside(&self.inner)?;
        let text = format!(
            "the transaction log in {} is outdated or incomplete; that log is kept in {}",
            self.inner.display(),
            aside.display()
        );
        log_line(Severity::Info, &text);
        Ok(())
    }

    fn keep_inside(&self) -> io::Result<()> {
        if !self.is_linked() && self.outer.exists() && !self.clear_outer()? {
            return Ok(());
        }
        create_dirs(&self.inner)?;
        self.inner.ancestors().skip(1).take(2).try_for_each(sync_dir)?;
        if !self.is_linked() {
            symlink(&self.inner, &self.outer)?;
        }
        let text = format!(
            "dataLogDir has no volume of its own, so the transaction log is kept in {}",
            self.inner.display()
        );
        log_line(Severity::Info, &text);
        Ok(())
    }

    /// Makes room for the link. A log in the outer directory is newer than the inner one, because this start would have replaced it by
    /// the link otherwise. Returns false if that log stays where it is.
    fn clear_outer(&self) -> io::Result<bool> {
        let has_log = has_whole_log(&self.outer);
        if !has_log && self.inner.exists() {
            return set_aside(&self.outer).map(|_| true);
        }
        // The wrong data volume must not take the log away from the right one.
        if (has_log && !has_file(&self.data, "snapshot.")) || self.is_of_another_database(&self.outer)? {
            return Ok(false);
        }
        if self.inner.exists() {
            self.set_inner_log_aside()?;
        }
        match move_log(&self.outer, &self.inner) {
            Ok(()) => Ok(true),
            // The data volume may be too small for the log. The database is still complete, so it is served as before.
            Err(e) if self.outer.exists() => {
                fs::remove_dir_all(&self.inner).ok();
                let (from, to) = (self.outer.display(), self.inner.display());
                log_line(
                    Severity::Warn,
                    &format!("cannot move the transaction log from {from} to {to}: {e}"),
                );
                Ok(false)
            }
            Err(e) => Err(e),
        }
    }

    /// The user has given the log a place since the last start. If that place has a log already, the server judges that one.
    fn bring_outside(&self) -> io::Result<()> {
        if has_whole_log(&self.outer) || !self.inner.exists() {
            return Ok(());
        }
        move_log(&self.inner, &self.outer)
    }
}

fn has_whole_log(dir: &Path) -> bool {
    has_file(dir, "log.") && !dir.join(MOVING).exists()
}

/// Whether this log directory is the inner one.
pub(super) fn is_inner(log: &Path) -> bool {
    fs::read_link(log).is_ok_and(|target| target.ends_with(INNER_LOG))
}

/// Copies the files of `from` into `to`, which may be on another file system, and then deletes `from`.
fn move_log(from: &Path, to: &Path) -> io::Result<()> {
    log_line(
        Severity::Info,
        &format!("moving the transaction log from {} to {}", from.display(), to.display()),
    );
    create_dirs(to)?;
    to.parent().map_or(Ok(()), sync_dir)?;
    let write = |name: &Path, content: &mut dyn io::Read| {
        let copy = |file: &mut File| io::copy(content, file).map(drop);
        file_system::replace(&to.join(name), Access::Mode(file_system::MODE), copy)
    };
    write(MOVING.as_ref(), &mut io::empty())?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        if name != directories::LOCK && !name.to_string_lossy().ends_with(TEMPORARY) {
            write(name.as_ref(), &mut File::open(from.join(&name))?)?;
        }
    }
    fs::remove_file(to.join(MOVING))?;
    sync_dir(to)?;
    // After the rename, no start can take a part of the files for the whole log.
    fs::remove_dir_all(set_aside(from)?).ok();
    Ok(())
}

/// Renames a directory to `NAME.old.N`, and returns that path.
fn set_aside(dir: &Path) -> io::Result<PathBuf> {
    let mut names = (1..u32::MAX).map(|number| dir.with_added_extension(format!("old.{number}")));
    let aside = names.find(|name| !name.exists()).ok_or(io::ErrorKind::AlreadyExists)?;
    fs::rename(dir, &aside)?;
    dir.parent().map_or(Ok(()), sync_dir)?;
    Ok(aside)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::empty_dir;

    /// A data volume with a snapshot, and an empty log volume.
    fn volumes(name: &str) -> (PathBuf, LogPlaces) {
        let dir = empty_dir(name);
        let places = LogPlaces::new(&dir.join("data"), &dir.join("datalog"));
        put(&places.data, "snapshot.0", "");
        fs::create_dir(dir.join("datalog")).unwrap();
        (dir, places)
    }

    fn put(dir: &Path, name: &str, text: &str) {
        fs::create_dir_all(dir).unwrap();
        fs::write(dir.join(name), text).unwrap();
    }

    fn text(dir: &Path, name: &str) -> Option<String> {
        fs::read_to_string(dir.join(name)).ok()
    }

    #[test]
    fn an_interrupted_move_is_repeated_in_either_direction() {
        let (dir, places) = volumes("interrupted-move");
        let LogPlaces { inner, outer, .. } = &places;
        for (from, to, lacks_log_volume) in [(outer, inner, true), (inner, outer, false)] {
            ["log.1", "log.9"].iter().for_each(|name| put(from, name, name));
            [MOVING, "log.1"].iter().for_each(|name| put(to, name, ""));
            places.arrange(lacks_log_volume).unwrap();
            assert_eq!((places.is_linked(), inner.exists()), (lacks_log_volume, lacks_log_volume));
            ["log.1", "log.9"].iter().for_each(|name| assert_eq!(text(outer, name).as_deref(), Some(*name)));
            assert_eq!(text(outer, MOVING), None);
            fs::remove_dir_all(outer).unwrap();
        }
        fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn a_later_log_in_the_anonymous_volume_replaces_the_inner_one_which_is_kept() {
        let (dir, places) = volumes("later-log");
        put(&places.inner, "log.1", "earlier");
        put(&places.outer, "log.1", "later");
        places.arrange(true).unwrap();
        assert_eq!(text(&places.inner, "log.1").as_deref(), Some("later"));
        assert_eq!(text(&places.data, "zkctl.txlog.old.1/log.1").as_deref(), Some("earlier"));
        fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn a_log_stays_if_the_data_volume_is_in_use_or_empty_or_cannot_take_it() {
        let (dir, places) = volumes("log-stays");
        put(&places.outer, "log.1", "kept");
        let assert_stays = |exit_code: Option<u8>| {
            assert_eq!(places.arrange(true).err().map(|failure| failure.code), exit_code);
            assert!(!places.is_linked() && !places.inner.exists());
            assert_eq!(text(&places.outer, "log.1").as_deref(), Some("kept"));
        };
        let locks = directories::lock(&places.with_log_in(&places.data)).unwrap();
        assert_stays(Some(exit_code::IN_USE));
        drop(locks);
        // Copying a directory fails, as copying to a full disk does.
        fs::create_dir(places.outer.join("directory")).unwrap();
        assert_stays(None);
        fs::remove_dir(places.outer.join("directory")).unwrap();
        fs::remove_file(places.data.join("snapshot.0")).unwrap();
        assert_stays(None);
        fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn the_inner_log_joins_the_snapshots_if_there_is_no_log_directory_any_more() {
        let (dir, places) = volumes("one-directory");
        put(&places.inner, "log.1", "kept");
        LogPlaces::new(&dir.join("data"), &dir.join("data")).arrange(false).unwrap();
        assert_eq!(text(&places.data, "log.1").as_deref(), Some("kept"));
        assert!(!places.inner.exists());
        fs::remove_dir_all(&dir).unwrap();
    }
}
