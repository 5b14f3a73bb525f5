//! `zkctl serve`: hands its options to the runtime.

use std::fs::DirBuilder;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt as _;
use std::sync::Arc;
use std::time::Duration;

use super::prelude::*;
use zkctl_ops::hosts::agent::protocol::Answer;
use zkctl_ops::hosts::agent::secret::clients_jaas_of;
use zkctl_ops::hosts::agent::{Unit, ask, foreign_database, note_members, script_settings, write_state};
use zkctl_proto::config::{MemberList, escaped};
use zkctl_proto::ids::Sid;
use zkctl_runtime::{
    Record, ServeFailure, ServeOptions, Severity, log_line, logs_json, serve, serve_throwaway,
};

/// The settings of `--dev`: quick, and without the limits that tests would run into.
const THROWAWAY: &str = "clientPortAddress=127.0.0.1\ntickTime=2000\nmaxClientCnxns=0\nforceSync=no\npreAllocSize=1024\n\
                         extendedTypesEnabled=true\n4lw.commands.whitelist=*\n";

/// Run a server in the foreground
#[derive(Parser)]
#[command(name = "serve", args = ignores_all())]
#[command(after_help = "\
Examples
  zkctl serve conf/zoo.cfg
  zkctl serve -c conf/zoo.cfg --log-dir logs -D zookeeper.snapCount=50000
  zkctl serve --dev --port 0

If you name no file, the server reads ./conf/zoo.cfg, or else ../conf/zoo.cfg
relative to the binary. With --dev, the server prints its address on stdout as
soon as it accepts clients.")]
pub(super) struct Serve {
    /// The zoo.cfg
    #[arg(value_name = "CONFIG", conflicts_with = "config")]
    file: Option<PathBuf>,
    /// The zoo.cfg
    #[arg(short, long, value_name = "CONFIG")]
    config: Option<PathBuf>,
    /// Run a throwaway server on 127.0.0.1, without a zoo.cfg; its data is deleted when it exits
    #[arg(long, conflicts_with_all = ["file", "config", "state_file"])]
    dev: bool,
    /// The client port with --dev, by default 2181; 0 for any free port
    #[arg(short, long, value_name = "PORT", requires = "dev", conflicts_with_all = ["file", "config"])]
    port: Option<u16>,
    /// Log to files in this directory instead of stderr
    #[arg(long, value_name = "DIR")]
    log_dir: Option<PathBuf>,
    /// Set a property, as -Dname=value does for Apache ZooKeeper
    #[arg(short = 'D', value_name = "NAME=VALUE", value_parser = define)]
    defines: Vec<(String, String)>,
    /// Write this server's identity into this file
    #[arg(long, value_name = "FILE", hide = true)]
    state_file: Option<PathBuf>,
    /// The systemd unit that runs this server
    #[arg(long, value_name = "UNIT", hide = true)]
    unit: Option<String>,
    /// The unit given with --unit is a systemd user unit
    #[arg(long, requires = "unit", hide = true)]
    user_unit: bool,
    /// Detach from the session of the parent process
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
        if self.dev {
            let options =
                ServeOptions { log_dir: self.log_dir, defines: self.defines, ..ServeOptions::default() };
            return run_throwaway(self.port.unwrap_or(2181), options);
        }
        let config = self.config.or(self.file);
        if let Some(why) = config.as_deref().and_then(foreign_database) {
            return refuse(zkctl_runtime::exit_code::DATA_DIR, &why);
        }
        let unit = self.unit.map(|name| Unit { name, of_user: self.user_unit });
        let record = StateFile { file: self.state_file.clone().zip(config.clone()), unit };
        let run_dir = self.state_file.as_ref().and_then(|file| file.parent()).map(Path::to_path_buf);
        let mut defines: Vec<(String, String)> = match script_settings(self.state_file.as_deref()) {
            Ok(of_script) => {
                for (name, _) in of_script.iter().filter(|_| run_dir.is_some()) {
                    err(&format!("zkctl serve: {name} keeps its value from the last `zkServer.sh start`\n"));
                }
                // `add` and `move` join servers before they are listed. A line in zoo.cfg overrides this.
                let admits = run_dir.is_some().then(|| ("zkctl.admitUnlistedServers".into(), "true".into()));
                admits.into_iter().chain(of_script).chain(self.defines).collect()
            }
            Err(why) => return refuse(zkctl_runtime::exit_code::CONFIG, &why),
        };
        defines.extend(config.as_deref().and_then(|zoo_cfg| clients_jaas_of(&defines, zoo_cfg)));
        exit_code(serve(&ServeOptions { config, log_dir: self.log_dir, defines, run_dir }, Arc::new(record)))
    }
}

/// Runs a server that has no state file. Returns the exit code.
pub(super) fn serve_unrecorded(options: &ServeOptions) -> u8 {
    exit_code(serve(options, Arc::new(StateFile { file: None, unit: None })))
}

/// Runs a server whose zoo.cfg, data and control socket are in a temporary directory.
fn run_throwaway(port: u16, options: ServeOptions) -> u8 {
    let prepare = || {
        let dir = std::env::temp_dir().join(format!("zkctl-dev-{}", &features::random_digits()?[..12]));
        DirBuilder::new().mode(0o700).create(&dir)?;
        let data = escaped(&dir.join("data").to_string_lossy());
        std::fs::write(dir.join("zoo.cfg"), format!("{THROWAWAY}clientPort={port}\ndataDir={data}\n"))?;
        io::Result::Ok(dir)
    };
    let dir = match prepare() {
        Ok(dir) => dir,
        Err(why) => {
            let why = format!("cannot write in {}: {why}; set TMPDIR", std::env::temp_dir().display());
            return refuse(zkctl_runtime::exit_code::DATA_DIR, &why);
        }
    };
    let options = ServeOptions { config: Some(dir.join("zoo.cfg")), run_dir: Some(dir.clone()), ..options };
    let announce = |address: SocketAddr| {
        std::thread::spawn(move || block_on(print_when_serving(address)));
    };
    let code = exit_code(serve_throwaway(&options, Arc::new(StateFile { file: None, unit: None }), announce));
    let _ = std::fs::remove_dir_all(dir);
    code
}

async fn print_when_serving(address: SocketAddr) {
    let host = address.ip().to_string();
    while !matches!(ask(&host, address.port(), Duration::from_secs(5)).await, Answer::Serving(_)) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    out(&format!("{address}\n"));
}

/// Prints why a server has failed.
fn exit_code(outcome: Result<(), ServeFailure>) -> u8 {
    let Err(failure) = outcome else { return 0 };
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
