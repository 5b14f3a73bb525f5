//! Reads the `-D` flags that a deployed server keeps from the last `zkServer.sh start`.

use std::fs;
use std::io;
use std::path::Path;

use super::protocol::NodeSpec;

/// The file in the node's run directory with the flags' names and values, as JSON.
pub(super) const FILE: &str = "script-settings.json";

/// The flags of the server with this state file.
pub(super) fn read(state_file: &Path) -> Result<Vec<(String, String)>, String> {
    let file = state_file.with_file_name(FILE);
    let failed = |why: &str| format!("{}: {why}; `zkServer.sh start` writes it again", file.display());
    match fs::read(&file) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|_| failed("the file is corrupt")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(failed(&error.to_string())),
    }
}

/// The names of the node's flags that have a value. The values stay on the host, because some are passwords.
pub(super) fn names(node: &NodeSpec) -> Vec<String> {
    // A server that cannot read its flags refuses to start.
    let flags = read(Path::new(&node.state_file())).unwrap_or_default();
    flags.into_iter().filter(|(_, value)| !value.is_empty()).map(|(name, _)| name).collect()
}
