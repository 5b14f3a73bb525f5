//! Implements `Disk` on the file system. Files that are written stay open between operations.

use crate::disk::direct_log::{self, DirectLog};
use crate::disk::{read_ahead, safety_copy};
use crate::file_system::{self, Access};
use crate::logging;
use rustix::fs::FallocateFlags;
use rustix::io::Errno;
use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::thread;
use std::time::Duration;
use zkctl_core::storage::{
    ApplyPart, Dir, Disk, DiskError, FileRef, ReadPart, SafetyCopy, Space, Spaces, TEMPORARY, write_zeros,
};

#[derive(Clone, Debug)]
pub(crate) struct Directories {
    /// `dataDir`.
    pub(crate) base: PathBuf,
    /// `dataDir/version-2`.
    pub(crate) data: PathBuf,
    /// `dataLogDir/version-2`.
    pub(crate) log: PathBuf,
}

/// The files of a server, as one lane uses them. Each lane has its own open files.
#[derive(Debug)]
pub(crate) struct FsDisk {
    dirs: Directories,
    open: HashMap<(Dir, String), File>,
    /// The log segment that was last appended to. Its `DirectLog` is `None` once a record did not fit into the
    /// preallocated file; then the segment is written through the page cache.
    appending: Option<(FileRef, Option<DirectLog>)>,
    /// Do not use direct IO: the file system refuses it, or it was turned off.
    cached_only: bool,
    /// Bytes that `write` has put into the page cache since it last synced.
    unsynced: usize,
    /// `forceSync`: a file system that cannot sync files is an error.
    force_sync: bool,
}

/// `write` syncs after this many bytes. A large snapshot that is synced only at its end keeps the disk busy for seconds, and the syncs of
/// the log wait behind it.
const UNSYNCED_MAX: usize = 4 << 20;

/// The most open files; one more closes all. Usually three are open: a segment, a preallocated one, a snapshot.
const OPEN_MAX: usize = 16;

impl FsDisk {
    /// `direct`: write the log with direct IO, if the file system supports it.
    pub(crate) fn new(dirs: Directories, direct: bool) -> FsDisk {
        FsDisk {
            dirs,
            open: HashMap::new(),
            appending: None,
            cached_only: !direct,
            unsynced: 0,
            force_sync: true,
        }
    }

    pub(crate) fn with_force_sync(self, force_sync: bool) -> FsDisk {
        FsDisk { force_sync, ..self }
    }

    pub(super) fn dir(&self, dir: Dir) -> &Path {
        match dir {
            Dir::Data => &self.dirs.data,
            Dir::Log => &self.dirs.log,
            Dir::Base => &self.dirs.base,
        }
    }

    fn path(&self, file: &FileRef) -> PathBuf {
        self.dir(file.dir).join(&file.name)
    }

    /// Calls `act` with an open file. `what` names the operation in errors; `create` creates a missing file.
    fn with<T>(
        &mut self,
        file: &FileRef,
        what: &str,
        create: bool,
        act: impl FnOnce(&File) -> io::Result<T>,
    ) -> Result<T, DiskError> {
        let path = self.path(file);
        let key = (file.dir, file.name.clone());
        if !self.open.contains_key(&key) {
            if self.open.len() >= OPEN_MAX {
                self.open.clear();
            }
            let open = || opened(|| file_system::options().read(true).write(true).create(create).open(&path));
            let file = match open() {
                Err(e) if e.kind() == io::ErrorKind::PermissionDenied => match take_over(&path) {
                    Ok(()) => open(),
                    // Syncing must work without write permission: a log may have been copied here, and is only read.
                    Err(_) if !create => opened(|| File::open(&path)),
                    Err(_) => Err(e),
                },
                other => other,
            };
            self.open.insert(key.clone(), file.map_err(|e| failed(what, &path, &e))?);
        }
        act(&self.open[&key]).map_err(|e| failed(what, &path, &e))
    }

    fn sync_file(&mut self, file: &FileRef) -> Result<(), DiskError> {
        let force_sync = self.force_sync;
        self.unsynced = 0;
        self.with(file, "fdatasync", false, |file| file_system::sync_file(file, force_sync))
    }

    fn give_up_direct_io(&mut self, why: &io::Error) {
        self.cached_only = true;
        let dir = self.dirs.log.display();
        tracing::info!(
            "no direct I/O in {dir}: {why}. The log is written through the page cache, with the same durability"
        );
    }

    fn forget_appending(&mut self, file: &FileRef) {
        self.appending.take_if(|(name, _)| name == file);
    }

    /// Appends with direct IO. `false`: nothing was written, and the caller must write through the page cache.
    fn append_direct(&mut self, file: &FileRef, offset: u64, parts: &[&[u8]]) -> io::Result<bool> {
        if self.cached_only {
            return Ok(false);
        }
        if self.appending.as_ref().is_none_or(|(name, _)| name != file) {
            match opened(|| DirectLog::open(&self.path(file))) {
                Ok(log) => self.appending = Some((file.clone(), Some(log))),
                Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(false),
                Err(e) => {
                    self.give_up_direct_io(&e);
                    return Ok(false);
                }
            }
        }
        let Some((_, log)) = &mut self.appending else { return Ok(false) };
        match log.as_mut().filter(|log| log.fits(offset, parts.iter().map(|part| part.len()).sum())) {
            Some(log) => log.append(offset, parts).map(|()| true),
            None => {
                *log = None;
                Ok(false)
            }
        }
    }
}

/// How long to wait between attempts to open a file while no file descriptor is left.
const DESCRIPTOR_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Calls `open`, and repeats it while the process or the machine has no file descriptor left. Descriptors become free
/// when connections close. Until then the server only sees a slow disk.
fn opened<T>(open: impl Fn() -> io::Result<T>) -> io::Result<T> {
    loop {
        match open() {
            Err(e) if crate::net::listeners::is_out_of_files(&e) => thread::sleep(DESCRIPTOR_RETRY_INTERVAL),
            other => return other,
        }
    }
}

/// Disk space of a file system, without the blocks that are reserved for root. `None` if it cannot be measured.
fn space_of(dir: &Path) -> Option<Space> {
    static WARNED: Once = Once::new();
    let why = match rustix::fs::statvfs(dir) {
        Ok(stat) if stat.f_blocks > 0 => {
            let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
            return Some(Space { total: bytes(stat.f_blocks), free: bytes(stat.f_bavail) });
        }
        // As ramfs and some FUSE file systems do.
        Ok(_) => "its file system reports no size".to_owned(),
        Err(e) => e.to_string(),
    };
    WARNED.call_once(|| {
        logging::warn(&format!(
            "cannot measure the free space of {}: {why}. The server cannot detect low disk space, and \
             will exit if the disk becomes full",
            dir.display()
        ));
    });
    None
}

/// Replaces a file that this user may not write by a copy of its own. Apache ZooKeeper never writes to a file of an earlier
/// run, so it needs only the directory to be writable when the user changes; zkctl continues the newest log segment.
fn take_over(path: &Path) -> io::Result<()> {
    let mut old = File::open(path)?;
    file_system::replace(path, Access::Mode(file_system::MODE), |copy| io::copy(&mut old, copy).map(drop))
}

/// When a file was created, in nanoseconds since 1970. `None` if its file system does not record that. With musl, the standard library
/// does not ask for the time.
#[cfg(target_os = "linux")]
fn created_ns(path: &Path) -> Option<u64> {
    use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
    let stat = statx(CWD, path, AtFlags::empty(), StatxFlags::BTIME).ok()?;
    let seconds = u64::try_from(stat.stx_btime.tv_sec)
        .ok()
        .filter(|_| stat.stx_mask & StatxFlags::BTIME.bits() != 0)?;
    seconds.checked_mul(1_000_000_000)?.checked_add(stat.stx_btime.tv_nsec.into())
}

#[cfg(not(target_os = "linux"))]
fn created_ns(path: &Path) -> Option<u64> {
    let since = fs::metadata(path).ok()?.created().ok()?.duration_since(std::time::UNIX_EPOCH).ok()?;
    u64::try_from(since.as_nanos()).ok()
}

const READ: &str = "read";

fn failed(what: &str, path: &Path, error: &io::Error) -> DiskError {
    // A bad sector causes EIO. File systems that verify what they read return EUCLEAN or EBADMSG, some already when the
    // file is opened.
    let lost_data = [
        Errno::IO,
        Errno::BADMSG,
        #[cfg(target_os = "linux")]
        Errno::UCLEAN,
    ];
    let is_lost = what == READ && lost_data.iter().any(|e| error.raw_os_error() == Some(e.raw_os_error()));
    let (what, why) = (format!("{what} {}", path.display()), error.to_string());
    if is_lost { DiskError::Unreadable { what, why } } else { DiskError::Io { what, why } }
}

impl Disk for FsDisk {
    fn list(&mut self, dir: Dir) -> Result<Vec<String>, DiskError> {
        let path = self.dir(dir).to_path_buf();
        let entries = opened(|| fs::read_dir(&path)).map_err(|e| failed("list", &path, &e))?;
        let mut names = Vec::new();
        for entry in entries {
            let entry = entry.map_err(|e| failed("list", &path, &e))?;
            names.extend(entry.file_name().into_string().ok());
        }
        Ok(names)
    }

    fn len(&mut self, file: &FileRef) -> Result<Option<u64>, DiskError> {
        let path = self.path(file);
        match fs::metadata(&path) {
            Ok(meta) => Ok(Some(meta.len())),
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(failed("look at", &path, &e)),
        }
    }

    fn read(&mut self, file: &FileRef, offset: u64, buffer: &mut [u8]) -> Result<usize, DiskError> {
        let path = self.path(file);
        // The file does not stay open: if the other lane deleted it, it would go on to use disk space.
        let read = opened(|| File::open(&path)).and_then(|f| {
            loop {
                match f.read_at(buffer, offset) {
                    Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                    other => return other,
                }
            }
        });
        read.map_err(|e| failed(READ, &path, &e))
    }

    /// The inode and the time of its creation, since a new file often gets the inode of a deleted one. The device is left out: its
    /// number may change at a reboot.
    fn file_identity(&mut self, file: &FileRef) -> Option<u128> {
        let path = self.path(file);
        let inode = fs::metadata(&path).ok()?.ino();
        Some(u128::from(inode) << 64 | u128::from(created_ns(&path).unwrap_or(0)))
    }

    fn keep_copy(&mut self, copy: &SafetyCopy) -> Result<(), DiskError> {
        safety_copy::keep(self, copy)
    }

    fn read_ahead(&mut self, read: ReadPart<'_>, apply: ApplyPart<'_>) -> bool {
        read_ahead::run(self, read, apply)
    }

    fn write(&mut self, file: &FileRef, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        self.forget_appending(file);
        self.with(file, "write", true, |f| f.write_all_at(bytes, offset))?;
        self.unsynced += bytes.len();
        if self.unsynced < UNSYNCED_MAX {
            return Ok(());
        }
        self.sync_file(file)
    }

    fn append(&mut self, file: &FileRef, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        self.append_parts(file, offset, &[bytes])
    }

    fn append_parts(&mut self, file: &FileRef, mut offset: u64, parts: &[&[u8]]) -> Result<(), DiskError> {
        match self.append_direct(file, offset, parts) {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(e) if file_system::is_unsupported(&e) => self.give_up_direct_io(&e),
            Err(e) => return Err(failed("append to", &self.path(file), &e)),
        }
        self.with(file, "append to", true, |f| {
            for part in parts {
                f.write_all_at(part, offset)?;
                offset += part.len() as u64;
            }
            Ok(())
        })
    }

    fn zero(&mut self, file: &FileRef, offset: u64, len: u64) -> Result<(), DiskError> {
        if !self.cached_only {
            let path = self.path(file);
            match opened(|| direct_log::zero(&path, offset, len)) {
                Ok(()) => return Ok(()),
                Err(e) if file_system::is_unsupported(&e) => self.cached_only = true,
                Err(e) => return Err(failed("write zeros to", &path, &e)),
            }
        }
        write_zeros(self, file, offset, len)
    }

    fn reserve(&mut self, file: &FileRef, offset: u64, len: u64) -> Result<(), DiskError> {
        // A segment that is being written gets longer.
        self.forget_appending(file);
        // On macOS each call would reserve the file's whole length once more.
        if !cfg!(target_os = "linux") {
            return self.zero(file, offset, len);
        }
        let reserved = self.with(file, "reserve", true, |f| {
            let reserve = || rustix::fs::fallocate(f, FallocateFlags::empty(), offset, len);
            match rustix::io::retry_on_intr(reserve).map_err(io::Error::from) {
                Err(e) if file_system::is_unsupported(&e) => Ok(false),
                other => other.map(|()| true),
            }
        })?;
        if reserved { Ok(()) } else { self.zero(file, offset, len) }
    }

    fn sync(&mut self, file: &FileRef) -> Result<(), DiskError> {
        self.sync_file(file)?;
        if file.name.ends_with(TEMPORARY) {
            // The file is renamed next, maybe by the other lane. Kept open here, it would use disk space after its
            // deletion.
            self.open.remove(&(file.dir, file.name.clone()));
        }
        Ok(())
    }

    fn sync_dir(&mut self, dir: Dir) -> Result<(), DiskError> {
        let path = self.dir(dir).to_path_buf();
        opened(|| file_system::sync_dir(&path)).map_err(|e| failed("fsync directory", &path, &e))
    }

    fn rename(&mut self, dir: Dir, from: &str, to: &str) -> Result<(), DiskError> {
        let (old, new) = (self.dir(dir).join(from), self.dir(dir).join(to));
        fs::rename(&old, &new).map_err(|e| failed("rename", &old, &e))?;
        self.open.remove(&(dir, to.to_owned()));
        self.forget_appending(&FileRef { dir, name: to.to_owned() });
        if let Some((file, _)) = self.appending.as_mut().filter(|(f, _)| f.dir == dir && f.name == from) {
            to.clone_into(&mut file.name);
        }
        if dir == Dir::Log {
            // A new segment begins. If the old one stayed open, it would go on to use disk space after it is purged.
            self.open.retain(|(d, name), _| *d != Dir::Log || !name.starts_with("log."));
        }
        if let Some(file) = self.open.remove(&(dir, from.to_owned())) {
            self.open.insert((dir, to.to_owned()), file);
        }
        Ok(())
    }

    fn remove(&mut self, file: &FileRef) -> Result<(), DiskError> {
        self.open.remove(&(file.dir, file.name.clone()));
        self.forget_appending(file);
        let path = self.path(file);
        match fs::remove_file(&path) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => Err(failed("remove", &path, &e)),
            _ => Ok(()),
        }
    }

    fn set_len(&mut self, file: &FileRef, len: u64) -> Result<(), DiskError> {
        self.forget_appending(file);
        self.with(file, "cut", false, |f| f.set_len(len))
    }

    fn spaces(&mut self) -> Option<Spaces> {
        let (data, log) = (&self.dirs.data, &self.dirs.log);
        let device = |dir: &Path| fs::metadata(dir).map(|m| m.dev()).ok();
        Some(Spaces { data: space_of(data)?, log: space_of(log)?, shared: device(data) == device(log) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file that one lane has read may be deleted by the other. Kept open, it would go on to use disk space.
    #[test]
    fn a_file_that_was_read_does_not_stay_open() {
        let base = crate::fixtures::empty_dir("read");
        let dirs = Directories { data: base.clone(), log: base.clone(), base: base.clone() };
        fs::write(base.join("snapshot.1"), b"tree").unwrap();
        let mut buffer = [0; 9];
        let mut disk = FsDisk::new(dirs, false);
        assert_eq!(disk.read(&FileRef::data("snapshot.1"), 0, &mut buffer), Ok(4));
        let open =
            fs::read_dir("/proc/self/fd").unwrap().filter_map(|fd| fs::read_link(fd.ok()?.path()).ok());
        assert_eq!(open.filter(|path| path.starts_with(&base)).count(), 0);
        fs::remove_dir_all(&base).unwrap();
    }
}
