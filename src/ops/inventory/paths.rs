//! The paths in an inventory: a node's directories, and files on the operator's machine.

use std::path::{Path, PathBuf};

use uzers::os::unix::UserExt as _;

use super::earlier::Rereading;
use super::ensemble::{Connection, Node, Paths};
use super::walk::At;
use super::yaml::Value;

/// What the paths of one node are resolved against.
pub(super) struct PathContext<'a> {
    pub(super) connection: Connection,
    /// The inventory's directory.
    pub(super) base: &'a Path,
    pub(super) node: &'a str,
}

impl PathContext<'_> {
    /// The node's paths: its own, else the ensemble's with `{name}` replaced, else below the node's directory.
    pub(super) fn read<'a>(&self, node: &At<'a>, shared: Option<&At<'a>>) -> Option<Paths> {
        let own = node.get("paths");
        if let Some(own) = &own {
            own.expect_keys(&["dir", "data", "txlog", "logs", "zoo_cfg"]);
        }
        let is_local = self.connection == Connection::Local;
        let of = |paths: Option<&At<'a>>, key: &str| said(paths?, key, is_local);
        let name = self.node;
        let dir = match (of(own.as_ref(), "dir"), of(shared, "base")) {
            (Some(dir), _) => self.resolve(&dir, "dir")?,
            (None, Some(base)) => format!("{}/{name}", self.resolve(&base, "base")?),
            (None, None) if is_local => self.beside(&format!(".zkctl/{name}")),
            (None, None) => format!("/data/server/{name}"),
        };
        if !is_local && dir.contains(['"', '\'', '\\']) {
            let fix = "systemd cannot start a binary whose path has a quote or a backslash";
            node.problem(format!("`{dir}` cannot be a node's directory"), fix);
            return None;
        }
        let find = |key: &str| of(own.as_ref(), key).or_else(|| of(shared, key));
        let below = |key: &str| match find(key) {
            Some(found) => self.resolve(&found, key),
            None => Some(format!("{dir}/{key}")),
        };
        let zoo_cfg = match find("zoo_cfg") {
            Some(found) => Some(self.resolve(&found, "zoo_cfg")?),
            None => None,
        };
        Some(Paths { data: below("data")?, txlog: below("txlog")?, logs: below("logs")?, zoo_cfg, dir })
    }

    fn beside(&self, path: &str) -> String {
        normal(&self.base.join(path).to_string_lossy())
    }

    fn resolve(&self, at: &At<'_>, key: &str) -> Option<String> {
        let (typed, earlier) = match at.value {
            Value::Null(tilde) => (tilde.clone(), Some(".zkctl")),
            value => (at.text()?, value.resolved()),
        };
        let text = typed.replace("{name}", self.node);
        let refuse = |message: String, help: &str| {
            at.problem(message, help);
            None
        };
        if text.chars().any(char::is_control) || text.contains(['{', '}']) {
            return refuse(format!("`{text}` is not a valid path"), "`{name}` is the only placeholder");
        }
        if text.starts_with('/') {
            return Some(normal(&text));
        }
        if self.connection == Connection::Ssh && text.starts_with('~') {
            let message = format!(
                "`{text}` is in a home directory on the host, and zkctl does not know that directory's path"
            );
            return refuse(message, "write it out, as in /home/USER/zookeeper");
        }
        if self.connection == Connection::Ssh {
            return refuse(format!("`{text}` is not absolute"), "paths on hosts begin with /");
        }
        if text.starts_with('$') {
            at.warning("variables are not expanded in paths", "`~/` is the home directory");
        }
        let meant = if text.starts_with('~') { in_home(&text) } else { Some(text.clone().into()) };
        let meant = meant.map(|path| self.beside(&path.to_string_lossy()));
        let before = self.beside(earlier.unwrap_or(&text));
        let own = |path: &str| if key == "base" { format!("{path}/{}", self.node) } else { path.to_owned() };
        if meant.as_ref() != Some(&before) && is_in_use(Path::new(&own(&before))) {
            // Commands such as `status` and `stop` must still find the servers there.
            let keep = format!("./{}", earlier.unwrap_or(&typed));
            let message = format!("`{typed}` still refers to {before}, where an earlier zkctl has put files");
            at.warning(
                message,
                format!("write `{keep}` to keep that directory; `zkctl check` says how to move the files"),
            );
            let (node, key, now) = (self.node.to_owned(), key.to_owned(), meant.as_deref().map(own));
            at.document.note(Rereading::Path { node, key, earlier: own(&before), now, keep });
            return Some(before);
        }
        meant.or_else(|| {
            let message = format!("`{text}` starts with the home directory of a user who does not exist");
            refuse(
                message,
                "write `~/` for your own home directory, or `./~` for a name that starts with a tilde",
            )
        })
    }
}

/// The path under a key. YAML takes a lone `~` for no value; that stands, except for `base` on this machine.
fn said<'a>(paths: &At<'a>, key: &str, is_local: bool) -> Option<At<'a>> {
    let at = paths.entry(key)?;
    match at.value {
        Value::Null(text) if text == "~" && is_local && key == "base" => Some(at),
        Value::Null(text) if text == "~" => {
            at.warning(
                "a lone `~` is not a value in YAML, so the default is used",
                "write the path, or remove the key",
            );
            None
        }
        Value::Null(_) => None,
        _ => Some(at),
    }
}

/// Whether there is a file, or a directory that is not empty.
fn is_in_use(path: &Path) -> bool {
    path.read_dir().map_or_else(|_| path.is_file(), |mut entries| entries.next().is_some())
}

/// Apache's scripts let the servers of a host share a log directory. Servers that zkctl runs get a subdirectory each.
pub(super) fn separate_logs(nodes: &mut [Node]) {
    let places: Vec<_> = nodes.iter().map(|node| (node.host.clone(), node.paths.logs.clone())).collect();
    // A directory inside one node's own does not count as shared.
    let owners: Vec<String> = nodes.iter().map(|node| node.paths.dir.clone()).collect();
    let is_owned = |node: &Node| owners.iter().any(|dir| Path::new(&node.paths.logs).starts_with(dir));
    let is_shared = |node: &Node| {
        let sharing = places.iter().filter(|(host, logs)| *host == node.host && *logs == node.paths.logs);
        !is_owned(node) && sharing.count() > 1
    };
    for node in nodes.iter_mut().filter(|node| !node.is_foreign() && is_shared(node)) {
        node.paths.logs = format!("{}/{}", node.paths.logs, node.name);
    }
}

/// Normalizes a path lexically: no `.`, `..`, doubled or trailing slashes. Symlinks are not resolved.
pub(crate) fn normal(path: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop();
            }
            other => parts.push(other),
        }
    }
    format!("/{}", parts.join("/"))
}

/// Expands `~` or `~USER` at the start of a path. `None` if it has neither, or the user is unknown.
pub(super) fn in_home(path: &str) -> Option<PathBuf> {
    let path = path.strip_prefix('~')?;
    let (user, rest) = path.split_once('/').unwrap_or((path, ""));
    let home = match user {
        "" => std::env::home_dir()?,
        user => uzers::get_user_by_name(user)?.home_dir().to_owned(),
    };
    Some(home.join(rest.trim_start_matches('/')))
}

/// Resolves a path on the operator's machine: `~` against the home directory, a relative one against the inventory's.
pub(super) fn local(base: &Path, path: &str) -> PathBuf {
    in_home(path).unwrap_or_else(|| base.join(path))
}

/// Resolves the path of a `file:` reference. Earlier releases took `~` for a directory's name, so a file there wins.
pub(crate) fn secret_file(base: &Path, path: &str) -> PathBuf {
    Some(base.join(path)).filter(|file| file.exists()).unwrap_or_else(|| local(base, path))
}
