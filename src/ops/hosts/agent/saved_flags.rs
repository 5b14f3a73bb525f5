//! Reads the `-D` flags that a deployed server keeps from the last `zkServer.sh start`.

use std::fs;
use std::io;
use std::path::Path;

/// The file in the node's run directory with the flags' names and values, as JSON.
pub(crate) const FILE: &str = "script-settings.json";

/// The flags of the server with this state file.
pub(super) fn read(state_file: &Path) -> Result<Vec<(String, String)>, String> {
    let file = state_file.with_file_name(FILE);
    match fs::read(&file) {
        Ok(bytes) => parse(&file, &bytes),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(unusable(&file, &error.to_string())),
    }
}

pub(crate) fn parse(file: &Path, content: &[u8]) -> Result<Vec<(String, String)>, String> {
    serde_json::from_slice(content).map_err(|_| unusable(file, "the file is corrupt"))
}

fn unusable(file: &Path, why: &str) -> String {
    format!("{}: {why}; `zkServer.sh start` writes it again", file.display())
}
