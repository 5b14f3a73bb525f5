//! Finds the running binary, for a process that starts helpers long after its own start.

use std::path::PathBuf;
use std::{env, fs, io};

/// A path by which this process and its children can execute the running binary. On Linux, there is such a path even after a
/// package upgrade has replaced the binary's file.
pub fn own_binary() -> io::Result<PathBuf> {
    // The name of a replaced file ends in ` (deleted)`, so that name does not lead to the new binary.
    let path = env::current_exe()?;
    if path.exists() || !cfg!(target_os = "linux") {
        return Ok(path);
    }
    Ok(fs::canonicalize("/proc/self")?.join("exe"))
}
