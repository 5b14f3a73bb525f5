//! The commands behind `bin/zkServer.sh`, with Apache ZooKeeper's messages and exit codes.
//!
//! The configuration file names the server. If it is a deployed node's zoo.cfg, the server is started and stopped as by `zkctl start`
//! and `zkctl stop`. Any other is a plain process with a pid file.

mod call;
mod client_kerberos;
mod flags;
mod forwarded;
mod launch;
mod pid_file;
mod status;
mod target;

use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};

use super::protocol::NodeSpec;
use super::{control, process};
use launch::{Launch, Logs};
use pid_file::PidFileContent;
use target::{Target, absolute, canonical};

pub use call::{ScriptCall, ScriptOutput};
pub use flags::{JvmFlags, script_settings};
pub use forwarded::ForwardedCall;
pub use target::{client_address_of, data_directories, secure_client_address_of};

const STARTING: &str = "Starting zookeeper ... ";
const STOPPING: &str = "Stopping zookeeper ... ";

impl ScriptCall {
    /// Runs `start`, `stop`, `status` or `print-cmd`.
    pub async fn run(&self, command: &str) -> ScriptOutput {
        let (target, complaint) = match self.target() {
            Ok(found) => found,
            Err(output) => return output,
        };
        let output = match command {
            "start" => self.start(&target).await.unwrap_or_else(|why| {
                ScriptOutput::new(format!("{STARTING}FAILED TO START\n"), 1).because(&why)
            }),
            "stop" => self.stop(&target).await.unwrap_or_else(|why| {
                ScriptOutput::new(format!("{STOPPING}FAILED TO STOP\n"), 1).because(&why)
            }),
            "status" => status::status(self, &target).await,
            "print-cmd" => ScriptOutput::new(self.print_cmd(&target), 0),
            other => {
                return ScriptOutput::new("", 2).because(&format!("{other} is not a command of zkServer.sh"));
            }
        };
        ScriptOutput { stderr: complaint + &output.stderr, ..output }
    }

    /// `start-foreground`: replaces this process by the server. Returns only if that fails.
    pub fn exec_server(&self) -> ScriptOutput {
        let error = match self.target() {
            Ok((target, _)) => launch::command(self, &target).exec(),
            Err(output) => return output,
        };
        ScriptOutput::new("", 1).because(&format!("starting {}: {error}", self.program.display()))
    }

    /// The check of `ZOO_DATADIR_AUTOCREATE_DISABLE`: both directories must hold a database.
    pub fn require_directories(&self) -> ScriptOutput {
        let (target, stderr) = match self.target() {
            Ok(found) => found,
            Err(output) => return output,
        };
        for ((what, written), path) in ["data", "txnlog"].iter().zip(&target.directories).zip(target.paths())
        {
            if written.is_empty() || !path.join("version-2").is_dir() {
                let stdout = format!(
                    "ZooKeeper {what} directory is missing at {written} fix the path or run initialize\n"
                );
                return ScriptOutput { stdout, stderr, code: 1 };
            }
        }
        ScriptOutput::default()
    }

    /// Reads the configuration file. A missing one counts as empty, with the complaint of the grep in Apache's script.
    fn target(&self) -> Result<(Target, String), ScriptOutput> {
        let config = self.config.display();
        match Target::read(&self.config) {
            Ok(target) => Ok((target, String::new())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Ok((Target::of(&self.config, &[]), format!("grep: {config}: No such file or directory\n")))
            }
            Err(error) => Err(ScriptOutput::new("", 1).because(&format!("{config}: {error}"))),
        }
    }

    /// The pid file, as Apache's script shows it and as an absolute path.
    fn pid_file(&self, target: &Target) -> (String, PathBuf) {
        match &self.pid_file {
            Some(given) => (given.display().to_string(), absolute(given)),
            None => {
                let shown = format!("{}/{}", target.directories[0], control::PID_FILE);
                (shown.clone(), target.base.join(shown))
            }
        }
    }

    async fn start(&self, target: &Target) -> Result<ScriptOutput, String> {
        if target.directories[0].is_empty() {
            return Err(format!("{} names no dataDir", self.config.display()));
        }
        if let Some(node) = &target.node {
            return self.start_node(target, node).await;
        }
        let (_, file) = self.pid_file(target);
        let unwritten =
            |why: String| Ok(ScriptOutput::new(format!("{STARTING}FAILED TO WRITE PID\n"), 1).because(&why));
        let _lock = match control::lock_directory(file.parent().unwrap_or(Path::new("/"))).await {
            Ok(lock) => lock,
            Err(why) => return unwritten(why),
        };
        if let PidFileContent::Server { pid, .. } = pid_file::read(&file)? {
            return Ok(already_running(pid));
        }
        if let Some(state) = target.state() {
            return Ok(already_running(state.pid));
        }
        let launch = Launch::begin(self, target)?;
        if let Err(why) = pid_file::write(&file, launch.pid()) {
            launch.abort();
            return unwritten(why);
        }
        launch.finish(target).await.inspect_err(|_| pid_file::remove(&file))?;
        Ok(ScriptOutput::new(format!("{STARTING}STARTED\n"), 0))
    }

    async fn start_node(&self, target: &Target, node: &NodeSpec) -> Result<ScriptOutput, String> {
        let (_, file) = self.pid_file(target);
        if let Ok(PidFileContent::Server { pid, config }) = pid_file::read(&file)
            && (self.pid_file.is_some() || config == canonical(&target.config))
        {
            return Ok(already_running(pid));
        }
        let logs = Logs::of(self, target);
        let mut output = ScriptOutput::new(format!("{STARTING}STARTED\n"), 0);
        let mut node = node.clone();
        if !control::under_systemd(&node) {
            node.logs = logs.dir.display().to_string();
        } else if canonical(&logs.dir) != canonical(Path::new(&node.logs)) {
            let (unit, own) = (&node.unit, &node.logs);
            output = output.because(&format!(
                "{unit} may write only to its own directories, and logs to {own}; to move the logs, set paths.logs in the inventory"
            ));
        }
        let settings = self.settings(target);
        let run_dir = Path::new(&node.dir).join("run");
        let started =
            control::start_after(&node, || settings.map_or(Ok(()), |all| flags::save(all, &run_dir))).await?;
        if started.already {
            return Ok(already_running(started.pid));
        }
        Logs { dir: node.logs.clone().into(), out: Path::new(&node.logs).join("console.log") }.link(self);
        Ok(match pid_file::write(&file, started.pid) {
            Err(why) if self.pid_file.is_some() => {
                ScriptOutput::new(format!("{STARTING}FAILED TO WRITE PID\n"), 1).because(&why)
            }
            // A user who may start the unit need not have access to dataDir, and `stop` does without the file.
            _ => output,
        })
    }

    async fn stop(&self, target: &Target) -> Result<ScriptOutput, String> {
        let (shown, file) = self.pid_file(target);
        let recorded = match pid_file::read(&file) {
            Err(_) if target.node.is_some() && self.pid_file.is_none() => PidFileContent::Missing,
            read => read?,
        };
        let pid = match &recorded {
            PidFileContent::Server { pid, config } if *config == canonical(&target.config) => Some(*pid),
            // A deployed node's own pid file outlives a reboot, and its number may have gone to the node beside it.
            PidFileContent::Server { pid, config } if target.node.is_none() || self.pid_file.is_some() => {
                return Err(format!(
                    "{shown} names process {pid}, which runs with {}, not {}; nothing was stopped. Pass \
                     that process's configuration file to `stop`, or correct the pid file",
                    config.display(),
                    self.config.display()
                ));
            }
            _ => None,
        };
        let mut was_running = match &target.node {
            Some(node) => control::stop(node).await?,
            None => false,
        };
        let pid = pid.or_else(|| target.state().filter(|_| target.node.is_none()).map(|state| state.pid));
        if let Some(running) = pid.filter(|_| !was_running).and_then(process::Identity::of) {
            control::terminate(running).await?;
            was_running = true;
        }
        pid_file::remove(&file);
        let stopped = ScriptOutput::new(format!("{STOPPING}STOPPED\n"), 0);
        Ok(match recorded {
            _ if was_running => stopped,
            PidFileContent::Missing => ScriptOutput::new(
                format!("{STOPPING}no zookeeper to stop (could not find file {shown})\n"),
                0,
            ),
            _ => {
                stopped.because(&format!("{shown} was removed, because it did not refer to a running server"))
            }
        })
    }

    /// A shell command that runs the server.
    fn print_cmd(&self, target: &Target) -> String {
        let quoted = |text: &str| {
            let escaped: String = text
                .chars()
                .flat_map(|c| "\"\\$`".contains(c).then_some('\\').into_iter().chain([c]))
                .collect();
            format!("\"{escaped}\"")
        };
        let path = |path: &Path| quoted(&path.display().to_string());
        let of_node = |node: &NodeSpec| Path::new(&node.dir).join("bin/zkctl");
        let program = path(&target.node.as_ref().map_or_else(|| self.program.clone(), of_node));
        let settings = self.settings(target).into_iter().flatten();
        let defines: String =
            settings.map(|(name, value)| format!(" {}", quoted(&format!("-D{name}={value}")))).collect();
        format!(
            "{program} serve -c {} --log-dir {}{defines}\n",
            path(&self.config),
            path(&Logs::of(self, target).dir)
        )
    }
}

fn already_running(pid: i32) -> ScriptOutput {
    ScriptOutput::new(format!("{STARTING}already running as process {pid}.\n"), 1)
}
