//! The hidden commands that run on hosts: `probe` and `host`, for the operator (JSON in and out) and for the drop-in scripts.

use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::prelude::*;
use super::shell::zkcli;
use zkctl_ops::agent::{self, DropIn};
use zkctl_ops::render::SCRIPTS;

/// Print this host's facts as JSON
#[derive(Parser)]
#[command(name = "probe", hide = true)]
pub(super) struct Probe {
    /// The request, as JSON
    request: String,
}

impl Run for Probe {
    fn run(self, _: Invocation) -> u8 {
        answer(&self.request, async |request| agent::probe(&request).await)
    }
}

/// Work on this host for the operator
#[derive(Parser)]
#[command(name = "host", hide = true)]
pub(super) enum Host {
    /// Answer a request on stdin
    Request,
    /// Write the drop-in scripts into a directory
    Scripts {
        /// The directory
        directory: PathBuf,
    },
    /// What zkCli.sh does
    Cli {
        /// The node's zoo.cfg
        #[arg(long)]
        config: PathBuf,
        /// The arguments of zkCli.sh
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// A command of zkServer.sh
    DropIn {
        /// start, stop, status or print-cmd
        verb: String,
        /// The zoo.cfg
        #[arg(long)]
        config: PathBuf,
        /// Where the server logs; where it was deployed to log, unless given
        #[arg(long)]
        log_dir: Option<PathBuf>,
    },
}

impl Run for Host {
    fn run(self, _: Invocation) -> u8 {
        match &self {
            Host::Request => {
                let mut text = String::new();
                match std::io::stdin().read_to_string(&mut text) {
                    Ok(_) => answer(&text, agent::answer),
                    Err(error) => reject(&error.to_string()),
                }
            }
            Host::Scripts { directory } => scripts(directory),
            Host::Cli { config, arguments } => zkcli::run(config, arguments),
            Host::DropIn { verb, config, log_dir } => {
                let verb = match verb.as_str() {
                    "start" => DropIn::Start,
                    "stop" => DropIn::Stop,
                    "status" => DropIn::Status,
                    "print-cmd" => DropIn::PrintCmd,
                    other => return reject(&format!("{other} is no command of zkServer.sh")),
                };
                match block_on(agent::drop_in(verb, config, log_dir.as_deref())) {
                    Ok((text, code)) => {
                        out(&text);
                        code
                    }
                    Err(error) => reject(&error.to_string()),
                }
            }
        }
    }
}

/// Prints the answer of `work` to a request, both as JSON.
fn answer<R: DeserializeOwned, A: Serialize>(request: &str, work: impl AsyncFnOnce(R) -> A) -> u8 {
    let request = match serde_json::from_str(request) {
        Ok(request) => request,
        Err(error) => return reject(&format!("the request is not understood: {error}")),
    };
    match block_on(work(request)).and_then(|answer| Ok(serde_json::to_string(&answer)?)) {
        Ok(text) => {
            out(&format!("{text}\n"));
            0
        }
        Err(error) => reject(&error.to_string()),
    }
}

fn reject(why: &str) -> u8 {
    err(&format!("zkctl: {why}\n"));
    2
}

fn scripts(directory: &Path) -> u8 {
    for (name, text) in SCRIPTS {
        let path = directory.join(name);
        let mode = std::fs::Permissions::from_mode(0o755);
        let written = std::fs::write(&path, text).and_then(|()| std::fs::set_permissions(&path, mode));
        if let Err(error) = written {
            return reject(&format!("{}: {error}", path.display()));
        }
    }
    0
}
