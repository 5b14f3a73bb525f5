//! Which files belong to each of a node's paths.
//!
//! Paths may coincide, nest or be linked, also with those of another server. So the agent removes a file, or changes its owner, only if
//! the file has the role of the path in which it lies.

use crate::base::durable::TEMPORARY;
use crate::inventory::Apache;
use zkctl_proto::format::files::OWNER;

/// The prefix of a database that `restore` has set aside.
const BEFORE_RESTORE: &str = "version-2.before-restore-";

/// What a node keeps in a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathRole {
    /// `paths.data`.
    Data,
    /// `paths.txlog`.
    TxnLogs,
    /// `paths.logs`.
    TextLogs,
}

impl PathRole {
    /// Whether the server, its script or `restore` keeps an entry of this name in a directory with this role.
    pub(crate) fn has(self, name: &str) -> bool {
        match self {
            PathRole::Data => {
                is_database(name)
                    || matches!(name, "myid" | "myid.part" | "initialize" | "initialize.part")
                    || name.starts_with("zookeeper_server.pid")
                    || name.ends_with(TEMPORARY)
            }
            PathRole::TxnLogs => is_database(name),
            PathRole::TextLogs => name == "console.log" || name.starts_with("zkctl.log"),
        }
    }
}

/// Whether an entry of dataDir or dataLogDir is the directory of a database.
pub(super) fn is_database(name: &str) -> bool {
    matches!(name, "version-2" | "zkctl.restore") || name.starts_with(BEFORE_RESTORE)
}

/// Whether a server or `restore` keeps an entry of this name in `version-2`.
pub(super) fn is_database_file(name: &str) -> bool {
    let prefixes = [
        "log.",
        "snapshot.",
        "zkctl.",
        OWNER,
        BEFORE_RESTORE,
        "acceptedEpoch",
        "currentEpoch",
        "updatingEpoch",
    ];
    prefixes.iter().any(|prefix| name.starts_with(prefix)) || name.ends_with(TEMPORARY)
}

/// Whether `deploy` writes a file of this name into `conf` only for a server that zkctl has installed.
pub(super) fn is_server_configuration(name: &str) -> bool {
    name.starts_with("zoo.cfg") || Apache::FILES.contains(&name)
}

/// Whether `deploy` writes a file of this name into the `conf` of any node.
pub(super) fn is_record(name: &str) -> bool {
    name.starts_with("zkctl-") || name.ends_with(TEMPORARY)
}

/// Whether this is a log of Apache ZooKeeper or of its tools.
pub(super) fn is_apache_log(name: &str) -> bool {
    name.starts_with("zookeeper") && (name.contains(".log") || name.ends_with(".out"))
}
