//! The inventory that a command uses if none is named, and what depends on whether there is one.

use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

use zkctl_ops::inventory::{NotLocated, load, locate_if_any};

/// Whether the only argument of `status`, `start`, `stop` or `restart` is an inventory, which could have any file name.
/// The name of a node of the default inventory is that node, even if there is such a file.
pub(crate) fn is_inventory(argument: &str) -> bool {
    let is_node = || {
        default_inventory()
            .and_then(|file| load(&file).ok())
            .is_some_and(|it| it.ensemble.node(argument).is_some())
    };
    argument.contains('/') || (Path::new(argument).is_file() && !is_node())
}

/// The server that `bench` loads if there is neither an argument nor an inventory, provided that it listens.
pub(crate) fn local_server() -> Option<String> {
    let server = SocketAddr::from((Ipv4Addr::LOCALHOST, 2181));
    let listens = || TcpStream::connect_timeout(&server, Duration::from_secs(1)).is_ok();
    (lacks_default_inventory() && listens()).then(|| server.to_string())
}

pub(crate) fn default_inventory() -> Option<PathBuf> {
    locate_default().ok().flatten()
}

/// False also if there should be a default inventory, but it cannot be used. The command must then report that error.
pub(crate) fn lacks_default_inventory() -> bool {
    locate_default() == Ok(None)
}

fn locate_default() -> Result<Option<PathBuf>, NotLocated> {
    let Ok(directory) = std::env::current_dir() else { return Ok(None) };
    let environment = std::env::var_os("ZKCTL_INVENTORY").map(PathBuf::from);
    locate_if_any(&directory, None, environment.as_deref())
}
