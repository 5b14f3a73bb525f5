//! What `zkServer.sh` passes to the binary, and what it gets back.

use std::path::PathBuf;

use super::flags::{JvmFlags, Settings};
use super::target::Target;

/// The arguments and variables of one call of `zkServer.sh`.
#[derive(Clone, Default)]
pub struct ScriptCall {
    /// The configuration file, which names the server.
    pub config: PathBuf,
    /// The zkctl binary that runs a server that was not deployed.
    pub program: PathBuf,
    /// The directory that holds the script's `bin`.
    pub home: Option<PathBuf>,
    /// `ZOO_LOG_DIR`.
    pub log_dir: Option<PathBuf>,
    /// `ZOO_LOG_FILE`.
    pub log_file: Option<String>,
    /// The name of the file in the log directory that gets the server's stdout and stderr.
    pub out_file: Option<String>,
    /// `ZOOPIDFILE`.
    pub pid_file: Option<PathBuf>,
    /// The JVM's flags. The scripts of earlier releases pass none.
    pub flags: Option<JvmFlags>,
}

impl ScriptCall {
    /// The settings for this server among the JVM's flags, if the script passed any flags.
    pub(super) fn settings(&self, target: &Target) -> Option<Settings> {
        self.flags.as_ref().map(|flags| flags.server_settings(&target.properties))
    }
}

/// What a script prints, and its exit code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScriptOutput {
    pub stdout: String,
    /// Lines that Apache's script does not print begin with `zkctl: `.
    pub stderr: String,
    pub code: u8,
}

impl ScriptOutput {
    pub(super) fn new(stdout: impl Into<String>, code: u8) -> ScriptOutput {
        ScriptOutput { stdout: stdout.into(), stderr: String::new(), code }
    }

    /// Adds an explanation that Apache's script does not give.
    pub(super) fn because(mut self, why: &str) -> ScriptOutput {
        self.stderr.extend(why.lines().map(|line| format!("zkctl: {line}\n")));
        self
    }
}
