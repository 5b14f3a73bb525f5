//! A container's mounts: which of them its user has made, and whether what is stored there outlives the container.

use std::path::{Path, PathBuf};

/// The log directories for which the image declares volumes.
const DECLARED_LOG_DIRS: [&str; 2] = ["/datalog", "/var/lib/zookeeper/log"];

/// What a directory is stored on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Storage {
    /// A named volume, a directory of the host or a claim.
    Named,
    /// A volume that the runtime has made for a `VOLUME` of the image.
    Anonymous,
    /// A tmpfs or an `emptyDir`.
    Temporary,
    /// The container's own file system.
    Container,
}

/// Mount points, in the order in which they were mounted.
#[derive(Clone, Debug, Default)]
pub struct Mounts(Vec<(PathBuf, Storage)>);

impl Mounts {
    /// Parses `/proc/self/mountinfo`.
    pub fn parse(mountinfo: &str) -> Mounts {
        let mount = |line: &str| {
            let (fields, kind) = line.split_once(" - ")?;
            let mut fields = fields.split(' ').skip(3);
            let (source, point) = (fields.next()?, fields.next()?);
            // Docker, podman and containerd name such a volume with 64 hex digits.
            let name = source.trim_end_matches("/_data").rsplit('/').next()?;
            let storage = match point {
                "/" => Storage::Container,
                _ if kind.starts_with("tmpfs ") && source == "/"
                    || source.contains("/kubernetes.io~empty-dir/") =>
                {
                    Storage::Temporary
                }
                _ if name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit()) => {
                    Storage::Anonymous
                }
                _ => Storage::Named,
            };
            Some((point.replace(r"\040", " ").into(), storage))
        };
        Mounts(mountinfo.lines().filter_map(mount).collect())
    }

    /// Whether the user has mounted something at or below `dir`.
    pub(super) fn has_own_in(&self, dir: &str) -> bool {
        self.0.iter().any(|(point, storage)| point.starts_with(dir) && *storage != Storage::Anonymous)
    }

    /// What an absolute path without links is stored on.
    pub fn storage_of(&self, path: &Path) -> Storage {
        let above = self.0.iter().filter(|(point, _)| path.starts_with(point));
        above
            .max_by_key(|(point, _)| point.as_os_str().len())
            .map_or(Storage::Container, |(_, storage)| *storage)
    }

    /// Whether the user has given `dataDir` a volume, and has left `dataLogDir` where the image has it, without one. The next
    /// container would then find the snapshots and no log.
    pub fn lacks_log_volume(&self, data: &Path, log: &Path) -> bool {
        let is_users = |dir: &Path| {
            matches!(self.storage_of(&dir.join("version-2")), Storage::Named | Storage::Temporary)
        };
        DECLARED_LOG_DIRS.iter().any(|declared| log == Path::new(declared))
            && is_users(data)
            && !is_users(log)
    }

    /// Whether something is mounted at exactly this path.
    pub fn is_mount_point(&self, path: &Path) -> bool {
        self.0.iter().any(|(point, _)| point == path)
    }

    /// The refusal to begin a database in the directory of this setting, if an anonymous volume there hides a part of a named one.
    pub fn refusal_if_hidden(&self, setting: &str, dir: &Path) -> Option<String> {
        let innermost = |wanted: Storage| {
            let above = self.0.iter().filter(|(point, storage)| *storage == wanted && dir.starts_with(point));
            above.map(|(point, _)| point).max_by_key(|point| point.as_os_str().len())
        };
        let (anonymous, named) = (innermost(Storage::Anonymous)?, innermost(Storage::Named)?);
        let part =
            anonymous.strip_prefix(named).ok().filter(|_| self.storage_of(dir) == Storage::Anonymous)?;
        let (dir, anonymous, named, part) =
            (dir.display(), anonymous.display(), named.display(), part.display());
        Some(format!(
            "{setting} {dir} holds no database, and lies on an anonymous volume that hides the directory `{part}` of your \
             volume at {named}; the image declares a volume at {anonymous}. Keep your mount, and also mount that \
             subdirectory, not the whole volume, at {anonymous}: with `subPath: {part}` in Kubernetes, with \
             `volume: {{ subpath: {part} }}` in a compose file, or with `-v HOST_DIRECTORY/{part}:{anonymous}`"
        ))
    }

    /// Warns if the directory of this setting is outside a named volume.
    pub fn warning(&self, setting: &str, dir: &Path) -> Option<String> {
        let parent =
            self.0.iter().find(|(point, storage)| *storage == Storage::Named && dir.starts_with(point));
        let place = match (self.storage_of(dir), parent) {
            (Storage::Named, _) => return None,
            (Storage::Anonymous, Some((point, _))) => {
                format!(
                    "on an anonymous volume that is mounted over part of the named volume at {}",
                    point.display()
                )
            }
            (Storage::Anonymous, None) => "on an anonymous volume".into(),
            (Storage::Temporary, _) => "on a temporary volume".into(),
            (Storage::Container, _) => "on no volume".into(),
        };
        let dir = dir.display();
        Some(format!(
            "{setting} {dir} is {place}, so its data is lost when the container is removed (for example \
             by `compose down`); copy the data to a named volume, and mount that volume at {dir}"
        ))
    }
}
