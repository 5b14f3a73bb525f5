//! `zkctl serve`: hands its options to the runtime.

use std::io;
use std::sync::Arc;

use super::prelude::*;
use zkctl_ops::agent::{Unit, note_members, script_settings, write_state};
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;
use zkctl_runtime::{Record, ServeOptions, Severity, log_line, logs_json, serve};

/// Run a server in the foreground
#[derive(Parser)]
#[command(name = "serve", args = ignores_all())]
#[command(after_help = "\
Examples
  zkctl serve conf/zoo.cfg
  zkctl serve -c conf/zoo.cfg --log-dir logs -D zookeeper.snapCount=50000

Without a file it takes ./conf/zoo.cfg, else ../conf/zoo.cfg beside the binary.")]
pub(super) struct Serve {
    /// The zoo.cfg
    #[arg(value_name = "CONFIG", conflicts_with = "config")]
    file: Option<PathBuf>,
    /// The zoo.cfg
    #[arg(short, long, value_name = "CONFIG")]
    config: Option<PathBuf>,
    /// Log to files in this directory instead of stderr
    #[arg(long, value_name = "DIR")]
    log_dir: Option<PathBuf>,
    /// Set a property, as -Dname=value of Apache ZooKeeper
    #[arg(short = 'D', value_name = "NAME=VALUE", value_parser = define)]
    defines: Vec<(String, String)>,
    /// Write this server's identity into this file
    #[arg(long, value_name = "FILE", hide = true)]
    state_file: Option<PathBuf>,
    /// The systemd unit that runs it
    #[arg(long, value_name = "UNIT", hide = true)]
    unit: Option<String>,
    /// That unit is a user's
    #[arg(long, requires = "unit", hide = true)]
    user_unit: bool,
    /// Leave the session of the parent process
    #[arg(long, hide = true)]
    detached: bool,
}

pub(super) fn define(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.into(), value.into())),
        _ => Err("write NAME=VALUE".into()),
    }
}

impl Run for Serve {
    fn run(self, _: Invocation) -> u8 {
        if self.detached {
            // Fails only for a process that leads its group already, which is as good.
            let _ = rustix::process::setsid();
        }
        let config = self.config.or(self.file);
        let unit = self.unit.map(|name| Unit { name, of_user: self.user_unit });
        let record = StateFile { file: self.state_file.clone().zip(config.clone()), unit };
        let run_dir = self.state_file.as_ref().and_then(|file| file.parent()).map(Path::to_path_buf);
        let defines = match script_settings(self.state_file.as_deref()) {
            Ok(of_script) => {
                for (name, _) in of_script.iter().filter(|_| run_dir.is_some()) {
                    err(&format!("zkctl serve: {name} is set as at the last `zkServer.sh start`\n"));
                }
                [of_script, self.defines].concat()
            }
            Err(why) => return refuse(zkctl_runtime::exit_code::CONFIG, &why),
        };
        run_server(&ServeOptions { config, log_dir: self.log_dir, defines, run_dir }, record)
    }
}

/// Runs a server that has no state file. Returns the exit code.
pub(super) fn serve_unrecorded(options: &ServeOptions) -> u8 {
    run_server(options, StateFile { file: None, unit: None })
}

fn run_server(options: &ServeOptions, record: StateFile) -> u8 {
    let Err(failure) = serve(options, Arc::new(record)) else { return 0 };
    if logs_json() {
        log_line(Severity::Error, &failure.message);
    } else {
        err(&format!("zkctl serve: {}\n", failure.message));
    }
    failure.code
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
