//! Follows a path one entry at a time, as the kernel does, and keeps what it has reached open. Another user may replace an entry
//! at any moment, so what is examined must be the very file that is then used.

use std::ffi::OsString;
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{CWD, Mode, OFlags};
use rustix::io::Errno;

/// The kernel's limit of links in one path.
const LINKS_MAX: usize = 40;

/// Opens an entry itself, even a link, and needs no permission to read it. Only Linux can do that.
#[cfg(target_os = "linux")]
const ENTRY_FLAGS: Option<OFlags> = Some(OFlags::PATH.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC));
#[cfg(not(target_os = "linux"))]
const ENTRY_FLAGS: Option<OFlags> = None;

/// A file, directory or link.
pub(crate) struct Entry {
    /// `None` on a system without `ENTRY_FLAGS`, where the entry is reached by its `location`.
    file: Option<File>,
    /// Its path without links, at the time when it was opened.
    pub(crate) location: PathBuf,
    pub(crate) meta: Metadata,
}

impl Entry {
    /// Opens the entry at `location`, which is `name` in the directory `parent`. A link is not followed.
    fn open(parent: Option<&File>, name: &Path, location: PathBuf) -> io::Result<Entry> {
        let Some(flags) = ENTRY_FLAGS else {
            return Ok(Entry { file: None, meta: location.symlink_metadata()?, location });
        };
        let open = |flags| rustix::fs::openat(parent.map_or(CWD, File::as_fd), name, flags, Mode::empty());
        // Only the first call lets the automounter mount a directory.
        let file = File::from(open(flags | OFlags::DIRECTORY).or_else(|_| open(flags))?);
        Ok(Entry { meta: file.metadata()?, file: Some(file), location })
    }

    /// Opens a name in this directory. A link is not followed.
    pub(crate) fn child(&self, name: impl AsRef<Path>) -> io::Result<Entry> {
        Entry::open(self.file.as_ref(), name.as_ref(), self.location.join(&name))
    }

    /// A path that leads to this very entry for as long as it is open, whatever is renamed or replaced meanwhile.
    pub(crate) fn path(&self) -> PathBuf {
        let Some(file) = &self.file else { return self.location.clone() };
        format!("/proc/self/fd/{}", file.as_raw_fd()).into()
    }

    fn target(&self) -> io::Result<PathBuf> {
        let Some(file) = &self.file else { return self.location.read_link() };
        Ok(OsString::from_vec(rustix::fs::readlinkat(file, "", Vec::new())?.into_bytes()).into())
    }
}

/// The way along a path, as far as it exists.
pub(crate) struct Walk {
    /// The last entry that exists. It is no link.
    pub(crate) last: Entry,
    /// The directories above `last`, beginning with `/`.
    pub(crate) above: Vec<Entry>,
    /// Every entry on the way, with the links and the directories that they have led away from.
    pub(crate) passed: Vec<(PathBuf, Metadata)>,
    /// The names below `last` that do not exist, in reverse order.
    pub(crate) missing: Vec<OsString>,
}

impl Walk {
    pub(crate) fn along(path: &Path) -> io::Result<Walk> {
        let mut walk = Walk::at_root()?;
        walk.follow(&std::path::absolute(path)?)?;
        Ok(walk)
    }

    pub(crate) fn at_root() -> io::Result<Walk> {
        let root = Entry::open(None, Path::new("/"), "/".into())?;
        let passed = vec![(root.location.clone(), root.meta.clone())];
        Ok(Walk { last: root, above: Vec::new(), passed, missing: Vec::new() })
    }

    /// Goes on along `path`. After an error, `passed` has the entries before the one that has failed.
    pub(crate) fn follow(&mut self, path: &Path) -> io::Result<()> {
        self.put_first(path);
        while let Some(name) = self.missing.pop() {
            if name == ".." {
                self.go_up();
                continue;
            }
            match self.last.child(&name) {
                Ok(entry) => self.pass(entry)?,
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    self.missing.push(name);
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// The path of the last entry that exists.
    pub(crate) fn reached(&self) -> &Path {
        &self.last.location
    }

    /// The links on the way.
    pub(crate) fn links(&self) -> impl Iterator<Item = &(PathBuf, Metadata)> {
        self.passed.iter().filter(|(_, meta)| meta.is_symlink())
    }

    fn pass(&mut self, entry: Entry) -> io::Result<()> {
        self.passed.push((entry.location.clone(), entry.meta.clone()));
        if !entry.meta.is_symlink() {
            self.above.push(std::mem::replace(&mut self.last, entry));
        } else if self.links().count() > LINKS_MAX {
            return Err(Errno::LOOP.into());
        } else {
            self.put_first(&entry.target()?);
        }
        Ok(())
    }

    fn go_up(&mut self) {
        if let Some(parent) = self.above.pop() {
            self.last = parent;
        }
    }

    /// Makes `path` the next part of the way.
    fn put_first(&mut self, path: &Path) {
        while path.has_root() && !self.above.is_empty() {
            self.go_up();
        }
        let is_step = |part: &Component<'_>| matches!(part, Component::Normal(_) | Component::ParentDir);
        let names = path.components().filter(is_step).map(|part| part.as_os_str().to_owned());
        self.missing.extend(names.rev());
    }
}
