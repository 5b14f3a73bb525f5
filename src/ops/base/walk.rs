//! Follows a path one entry at a time, as the kernel does, and keeps what it has reached open. Another user may replace an entry
//! at any moment, so what is examined must be the very file that is then used.

use std::ffi::OsString;
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

/// The kernel's limit of links in one path.
const LINKS_MAX: usize = 40;

/// Opens an entry itself, even a link, and needs no permission to read it.
#[cfg(target_os = "linux")]
const ENTRY: OFlags = OFlags::PATH.union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);
#[cfg(not(target_os = "linux"))]
const ENTRY: OFlags = OFlags::SYMLINK.union(OFlags::NONBLOCK).union(OFlags::CLOEXEC);

/// An open file, directory or link.
pub(crate) struct Entry {
    file: File,
    /// Its path without links, at the time when it was opened.
    pub(crate) location: PathBuf,
    pub(crate) meta: Metadata,
}

impl Entry {
    fn root() -> io::Result<Entry> {
        Entry::new(rustix::fs::open("/", ENTRY, Mode::empty())?.into(), "/".into())
    }

    fn new(file: File, location: PathBuf) -> io::Result<Entry> {
        Ok(Entry { meta: file.metadata()?, file, location })
    }

    /// Opens a name in this directory. A link is not followed.
    pub(crate) fn child(&self, name: impl AsRef<Path>) -> io::Result<Entry> {
        let open = |flags| rustix::fs::openat(&self.file, name.as_ref(), flags, Mode::empty());
        // Only the first call lets the automounter mount a directory.
        let opened = open(ENTRY | OFlags::DIRECTORY).or_else(|_| open(ENTRY))?;
        Entry::new(opened.into(), self.location.join(name))
    }

    /// A path that leads to this very entry for as long as it is open, whatever is renamed or replaced meanwhile.
    pub(crate) fn path(&self) -> PathBuf {
        if cfg!(target_os = "linux") {
            format!("/proc/self/fd/{}", self.file.as_raw_fd()).into()
        } else {
            self.location.clone()
        }
    }

    fn target(&self) -> io::Result<PathBuf> {
        if !cfg!(target_os = "linux") {
            return std::fs::read_link(&self.location);
        }
        Ok(OsString::from_vec(rustix::fs::readlinkat(&self.file, "", Vec::new())?.into_bytes()).into())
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
        let root = Entry::root()?;
        let passed = vec![(root.location.clone(), root.meta.clone())];
        let mut walk = Walk { last: root, above: Vec::new(), passed, missing: Vec::new() };
        walk.put_first(&std::path::absolute(path)?);
        while let Some(name) = walk.missing.pop() {
            if name == ".." {
                walk.go_up();
                continue;
            }
            match walk.last.child(&name) {
                Ok(entry) => walk.pass(entry)?,
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    walk.missing.push(name);
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(walk)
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
