//! What the start of a container asks of its files, and how it writes them for the server's user.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown, lchown};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use zkctl_proto::config::{Properties, is_secret, text_of};
use zkctl_proto::container::{Database, Files, JAAS};
use zkctl_proto::text::Kind;

use crate::file_system::{self, Access};

/// The modification time of a `myid` that was written for a custom command. Writing to the file changes it.
const PROVISIONAL_MTIME: Duration = Duration::from_secs(1_000_002_888);

pub(super) fn mark_provisional(my_id: &Path) -> io::Result<()> {
    File::open(my_id)?.set_modified(UNIX_EPOCH + PROVISIONAL_MTIME)
}

/// Whether a `myid` was written for a custom command, and neither that nor a server has used it.
pub(super) fn is_provisional(my_id: &Path) -> bool {
    let modified = my_id.metadata().and_then(|file| file.modified());
    modified.is_ok_and(|time| time == UNIX_EPOCH + PROVISIONAL_MTIME)
        && !my_id.parent().is_some_and(has_database)
}

/// The container's files, as this process sees them.
pub(super) struct OnDisk;

impl Files for OnDisk {
    fn text(&self, file: &Path) -> Option<Result<String, String>> {
        let read = || File::open(file).and_then(|file| Kind::ZooCfg.read_bytes(file));
        (file.is_file() && !is_provisional(file)).then(|| read().map(text_of).map_err(|e| e.to_string()))
    }

    fn secret(&self, file: &str) -> Result<String, String> {
        let text = File::open(file).and_then(|file| Kind::Secret.read(file));
        text.and_then(|text| text.as_value().map(str::to_owned))
            .map_err(|e| denial(file.as_ref()).unwrap_or(e.to_string()))
    }

    fn database(&self, dir: &Path) -> Option<Database> {
        let dir = fs::canonicalize(dir).ok().filter(|dir| has_database(dir))?;
        Some(Database { is_standalone: !holds(&dir, "currentEpoch"), dir })
    }
}

/// Says whose permission is missing and what to do, if this process may not read a file.
fn denial(file: &Path) -> Option<String> {
    let uid = rustix::process::geteuid().as_raw();
    (rustix::fs::access(file, rustix::fs::Access::READ_OK) == Err(rustix::io::Errno::ACCESS)).then(|| {
        format!(
            "the server runs as uid {uid} even if the container starts as root, and that user cannot read \
             the file; run `chown {uid}` on the mounted file, and give that user execute permission on \
             the file's directory"
        )
    })
}

/// A message for each file that the server is told to read and may not: zoo.cfg, what it and the `defines` name, and the keytabs.
pub fn unreadable_files(
    zoo_cfg: &Path,
    properties: &Properties,
    defines: &[(String, String)],
) -> Vec<String> {
    let entries = properties.entries.iter().map(|entry| (&entry.key, &entry.value));
    let mut files = vec![zoo_cfg.to_string_lossy().into_owned()];
    for (key, value) in
        entries.chain(defines.iter().map(|(key, value)| (key, value))).filter(|(key, _)| !is_secret(key))
    {
        let file = value.trim().trim_start_matches('=').trim_start_matches("file:");
        files.push(file.into());
        if key == JAAS
            && let Some(Ok(jaas)) = OnDisk.text(file.as_ref())
        {
            files.extend(
                jaas.split("keyTab").skip(1).filter_map(|rest| rest.split('"').nth(1)).map(Into::into),
            );
        }
    }
    files.retain(|file| file.starts_with('/') && !Path::new(file).is_dir());
    files.dedup();
    files.iter().filter_map(|file| Some(format!("{file}: {}", denial(file.as_ref())?))).collect()
}

/// Whether a `dataDir` or `dataLogDir` holds a file whose name begins like this.
pub(super) fn holds(dir: &Path, prefix: &str) -> bool {
    has_file(&dir.join("version-2"), prefix)
}

pub(super) fn has_file(dir: &Path, prefix: &str) -> bool {
    let mut entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().to_string_lossy().starts_with(prefix))
}

pub(super) fn has_database(data_dir: &Path) -> bool {
    holds(data_dir, "snapshot.") || holds(data_dir, "log.")
}

/// Creates a directory durably. Its new parents stay root's, so every user may pass through them.
pub(super) fn create_dir(dir: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = dir.ancestors().take_while(|dir| !dir.exists()).collect();
    fs::create_dir_all(dir)?;
    missing.into_iter().filter_map(Path::parent).try_for_each(file_system::sync_dir)
}

/// The uid and gid that the server will have; `None` if it keeps those of this process.
#[derive(Clone, Copy)]
pub(super) struct Owner(pub(super) Option<(u32, u32)>);

impl Owner {
    /// Changes the owner of one file, and not of what a link leads to. Some volumes refuse that and are writable all the same; the
    /// server reports the others.
    pub(super) fn take(self, path: &Path) {
        if let Some((uid, _)) = self.0
            && path.symlink_metadata().is_ok_and(|file| file.uid() != uid)
        {
            let _ = lchown(path, Some(uid), None);
        }
    }

    /// Takes a directory, the files in it, and all of its `version-2`. Other directories in it are not the server's.
    pub(super) fn take_directory(self, dir: &Path) {
        let is_database = dir.iter().any(|name| name == "version-2");
        for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
            if !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                self.take(&entry.path());
            } else if is_database || entry.file_name() == "version-2" {
                self.take_directory(&entry.path());
            }
        }
        // Last, since root without CAP_DAC_OVERRIDE cannot enter another user's private directory.
        self.take(dir);
    }

    /// Replaces a file atomically and durably. Other users cannot read it, since it may hold passwords.
    pub(super) fn write(self, path: &Path, text: &str) -> io::Result<()> {
        path.parent().map_or(Ok(()), create_dir)?;
        file_system::replace(path, Access::Mode(0o640), |file| {
            // A volume may refuse, as in `take`.
            let _ = self.0.map(|(uid, _)| fchown(&*file, Some(uid), None));
            file.write_all(text.as_bytes())
        })
    }
}
