//! The hidden commands that run on hosts: `probe` and `host`, for the operator (JSON in and out) and for the drop-in scripts.

use std::io::{Read as _, Write as _};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::prelude::*;
use super::shell::zkcli;
use zkctl_ops::base::durable::{self, Access};
use zkctl_ops::hosts::agent::{self, ForwardedCall, JvmFlags, ScriptCall, ScriptOutput};
use zkctl_ops::planner::render::SCRIPTS;
use zkctl_proto::text::{Kind, Text, with_raw_bytes};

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

/// Run operations on this host on behalf of the operator's zkctl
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
    /// Run the shell on behalf of zkCli.sh
    Cli {
        /// The node's zoo.cfg
        #[arg(long)]
        config: PathBuf,
        /// The arguments of zkCli.sh
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// A command of zkServer.sh
    DropIn(ZkServer),
    /// A call of Apache's zkServer.sh on a node that was migrated
    Forward {
        /// The zoo.cfg with which Apache ZooKeeper ran on the node
        #[arg(long)]
        zoo_cfg: PathBuf,
        /// The node's directory
        #[arg(long)]
        node: String,
        /// ZOOCFGDIR
        #[arg(long)]
        config_dir: String,
        /// ZOOCFG
        #[arg(long)]
        config_name: String,
        /// The arguments of zkServer.sh
        arguments: Vec<String>,
    },
    /// Convert a shell file to a form that bash can read. Prints nothing if no conversion is needed
    ShellText {
        /// zookeeper-env.sh or java.env
        file: PathBuf,
    },
}

#[derive(Args)]
pub(super) struct ZkServer {
    /// start, start-foreground, stop, status, print-cmd, version or require-directories
    command: String,
    /// The zoo.cfg
    #[arg(long)]
    config: PathBuf,
    /// Where the server logs; by default the log directory that it was deployed with
    #[arg(long)]
    log_dir: Option<PathBuf>,
    /// ZOO_LOG_FILE
    #[arg(long)]
    log_file: Option<String>,
    /// The name of the file for the server's stdout and stderr
    #[arg(long)]
    out_file: Option<String>,
    /// ZOOPIDFILE
    #[arg(long)]
    pid_file: Option<PathBuf>,
    /// The parent of the script's bin directory
    #[arg(long)]
    home: Option<PathBuf>,
}

impl ZkServer {
    fn run(self) -> Result<ScriptOutput, String> {
        let ZkServer { command, config, log_dir, log_file, out_file, pid_file, home } = self;
        let program =
            std::env::current_exe().map_err(|error| format!("the path of zkctl is unknown: {error}"))?;
        let flags = JvmFlags::of_script()?;
        let call = ScriptCall { config, program, home, log_dir, log_file, out_file, pid_file, flags };
        match command.as_str() {
            "start-foreground" => Ok(call.exec_server()),
            "require-directories" => Ok(call.require_directories()),
            "version" => {
                // Scripts take the fourth word. The version's suffix says that this is zkctl.
                let stdout = format!("Apache ZooKeeper, version {}\n", zkctl_core::server::VERSION);
                Ok(ScriptOutput { stdout, ..ScriptOutput::default() })
            }
            _ => block_on(call.run(&command)).map_err(|error| error.to_string()),
        }
    }
}

impl Run for Host {
    fn run(self, _: Invocation) -> u8 {
        match self {
            Host::Request => {
                let mut text = String::new();
                match std::io::stdin().read_to_string(&mut text) {
                    Ok(_) => answer(&text, agent::answer),
                    Err(error) => reject(&error.to_string()),
                }
            }
            Host::Scripts { directory } => scripts(&directory),
            Host::Cli { config, arguments } => zkcli::run(&config, &arguments),
            Host::DropIn(script) => print(script.run()),
            Host::Forward { zoo_cfg, node, config_dir, config_name, arguments } => {
                let call = ForwardedCall { zoo_cfg, node_dir: node, config_dir, config_name, arguments };
                print(block_on(call.run()).map_err(|error| error.to_string()))
            }
            Host::ShellText { file } => shell_text(&file),
        }
    }
}

/// Prints the output of a script, and returns its exit code.
fn print(output: Result<ScriptOutput, String>) -> u8 {
    match output {
        Ok(ScriptOutput { stdout, stderr, code }) => {
            out(&stdout);
            err(&stderr);
            code
        }
        Err(why) => reject(&why),
    }
}

/// Prints the decoded text of a shell file that has a BOM, UTF-16 or CRLF. Bash reads any other file itself, and reports one that it
/// cannot open.
fn shell_text(file: &Path) -> u8 {
    let Ok(opened) = std::fs::File::open(file) else { return 0 };
    let decoded = Kind::Other.read_bytes(opened).and_then(|bytes| Ok((Text::decode(&bytes)?, bytes)));
    let (text, bytes) = match decoded {
        Ok(decoded) => decoded,
        Err(error) => return reject(&format!("{}: {error}", file.display())),
    };
    // Bytes that are not UTF-8 stay as they are: they may be part of a path.
    let mut plain = with_raw_bytes(text.as_str());
    if plain == bytes {
        return 0;
    }
    // The script tells an empty text from none.
    plain.extend_from_slice(b"\n:\n");
    std::io::stdout().write_all(&plain).map_or_else(|error| reject(&error.to_string()), |()| 0)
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
        if let Err(error) = durable::replace(&path, text, Access::Mode(0o755)) {
            return reject(&format!("{}: {error}", path.display()));
        }
    }
    0
}
