//! Sources and targets as users write them.

use std::path::{Path, PathBuf};
use std::str::FromStr;

use zkctl_client::ServerList;
use zkctl_client::subtree::path;
use zkctl_ops::features::backup::history::database_dir;
use zkctl_ops::features::files::kind::FileKind;

/// Where a subtree is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// `/path`, `zk:///path` or `zk://hosts/path`.
    Ensemble {
        /// `None` for the inventory's.
        servers: Option<Vec<(String, u16)>>,
        path: Option<String>,
    },
    /// A backup, snapshot, data directory or export; `-` is standard input.
    File(PathBuf),
}

/// Checks the path of a znode, and drops a slash at its end.
pub fn znode_path(text: &str) -> Result<String, String> {
    let path = text.strip_suffix('/').filter(|rest| !rest.is_empty()).unwrap_or(text);
    path::check(path).map(|()| path.to_owned())
}

impl Location {
    /// Reads a target, which is never a file.
    pub fn target(text: &str) -> Result<Location, String> {
        let (hosts, path) = match text.strip_prefix("zk://") {
            Some(rest) => rest.split_at(rest.find('/').unwrap_or(rest.len())),
            None if text.starts_with('/') => ("", text),
            None => return Err("write /path for the inventory's ensemble, or zk://HOST:PORT/path".into()),
        };
        let servers = (!hosts.is_empty()).then(|| hosts.parse::<ServerList>()).transpose()?;
        let path = (!path.is_empty()).then(|| znode_path(path)).transpose()?;
        Ok(Location::Ensemble { servers: servers.map(|list| list.servers), path })
    }

    /// The path of the znode, if the location names one.
    pub fn path(&self) -> Option<&str> {
        match self {
            Location::Ensemble { path, .. } => path.as_deref(),
            Location::File(_) => None,
        }
    }

    /// Whether it may be an export, which names its own subtree. A pipe cannot be looked at beforehand.
    pub fn may_be_export(&self) -> bool {
        let Location::File(file) = self else { return false };
        !file.is_dir() && FileKind::of_regular(file).is_none_or(|kind| kind == FileKind::Other)
    }

    /// Whether it names servers instead of the inventory's.
    pub fn names_servers(&self) -> bool {
        matches!(self, Location::Ensemble { servers: Some(_), .. })
    }
}

impl FromStr for Location {
    type Err = String;

    /// An absolute path is a file if this machine has a file or a database there. Other directories do not count, since
    /// `/app` or `/kafka` are common names of both.
    fn from_str(text: &str) -> Result<Location, String> {
        let here = Path::new(text);
        let is_here = || text != "/" && here.exists() && (!here.is_dir() || database_dir(here).is_some());
        match text.starts_with("zk://") || text.starts_with('/') && !is_here() {
            true => Location::target(text),
            false => Ok(Location::File(text.into())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_absolute_path_is_a_file_only_if_there_is_one() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path();
        let (text, file) = (dir.display().to_string(), dir.join("app.zk").display().to_string());
        let ensemble = |port: Option<u16>, path: Option<&str>| {
            let servers = port.map(|port| vec![("h".to_owned(), port)]);
            Ok(Location::Ensemble { servers, path: path.map(str::to_owned) })
        };
        std::fs::write(&file, "").unwrap();
        for (text, location) in [
            ("zk://h:1/a/", ensemble(Some(1), Some("/a"))),
            ("zk://h", ensemble(Some(2181), None)),
            ("zk://h/", ensemble(Some(2181), Some("/"))),
            (&text, ensemble(None, Some(&text))),
            (&file, Ok(Location::File(file.clone().into()))),
            (&format!("zk://{file}"), ensemble(None, Some(&file))),
            ("app.zk", Ok(Location::File("app.zk".into()))),
        ] {
            assert_eq!(text.parse(), location, "{text}");
        }
        std::fs::write(dir.join("snapshot.0"), "").unwrap();
        assert_eq!(text.parse(), Ok(Location::File(dir.to_path_buf())));
    }
}
