//! `zkctl serve`: hands its options to the runtime.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::arguments::Serve;
use super::err;
use zkctl_ops::agent::{Unit, note_members, write_state};
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;
use zkctl_runtime::{Record, ServeOptions, serve};

/// Runs a server until it ends; answers the exit code.
pub(super) fn run(arguments: &Serve) -> u8 {
    if arguments.detached {
        // Fails only for a process that leads its group already, which is as good.
        let _ = rustix::process::setsid();
    }
    let config: Option<PathBuf> = arguments.config.clone().or_else(|| arguments.file.clone());
    let unit = arguments.unit.clone().map(|name| Unit { name, of_user: arguments.user_unit });
    let record = StateFile { file: arguments.state_file.clone().zip(config.clone()), unit };
    let run_dir = arguments.state_file.as_ref().and_then(|file| file.parent()).map(Path::to_path_buf);
    let (log_dir, defines) = (arguments.log_dir.clone(), arguments.defines.clone());
    let options = ServeOptions { config, log_dir, defines, run_dir };
    match serve(&options, Arc::new(record)) {
        Ok(()) => 0,
        Err(failure) => {
            err(&format!("zkctl serve: {}\n", failure.message));
            failure.code
        }
    }
}

/// The state file, if one is wanted, with the zoo.cfg that the server reads.
struct StateFile {
    file: Option<(PathBuf, PathBuf)>,
    unit: Option<Unit>,
}

impl StateFile {
    fn write(&self, write: impl FnOnce(&Path, &Path) -> io::Result<()>) -> Result<(), String> {
        let Some((file, config)) = &self.file else { return Ok(()) };
        write(file, config).map_err(|error| format!("{} could not be written: {error}", file.display()))
    }
}

impl Record for StateFile {
    fn begin(&self) -> Result<(), String> {
        self.write(|file, config| write_state(file, config, self.unit.clone()))
    }

    fn members(&self, me: Sid, list: &MemberList) -> Result<(), String> {
        self.write(|file, _| note_members(file, me, list))
    }
}
