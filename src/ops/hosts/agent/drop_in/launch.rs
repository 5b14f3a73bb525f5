//! Starts a server that was not deployed. One installation may run several, so each has only what Apache's script gives it: a pid
//! file, and a log directory.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use super::super::control::{POLL_INTERVAL, SHOWN_LOG_LINES};
use super::super::{log_tail, sockets};
use super::call::ScriptCall;
use super::flags;
use super::target::{Target, absolute, canonical};
use crate::engine::Engine;
use zkctl_client::four_letter_word;

/// How long a server that listens but cannot be asked must stay alive to count as started. Apache's script waits as long.
const SETTLE_PERIOD: Duration = Duration::from_secs(1);

/// Where a server's output goes.
pub(super) struct Logs {
    /// The directory of `zkctl.log`.
    pub(super) dir: PathBuf,
    /// The file for stdout and stderr.
    pub(super) out: PathBuf,
}

impl Logs {
    pub(super) fn of(call: &ScriptCall, target: &Target) -> Logs {
        let by_flag = call.flags.as_ref().and_then(|flags| flags.get("zookeeper.log.dir")).map(Path::new);
        let above_conf = || canonical(&target.config.with_file_name(".."));
        let home = call.home.as_deref().map_or_else(above_conf, canonical);
        let default = target.node.as_ref().map_or_else(|| home.join("logs"), |node| node.logs.clone().into());
        let shared = call.log_dir.as_deref().map_or(default, absolute);
        let out = shared.join(call.out_file.as_deref().unwrap_or("console.log"));
        let dir = by_flag.map_or(shared, absolute);
        // Two servers must not rotate the same files.
        let is_given = call.log_dir.is_some() || by_flag.is_some();
        let is_only = target.config.ends_with("zoo.cfg") && (is_given || above_conf() == home);
        if is_only || target.node.is_some() {
            return Logs { dir, out };
        }
        let port = target.endpoint(&mut String::new()).map(|endpoint| endpoint.port).unwrap_or_default();
        let name = target.config.file_stem().unwrap_or_default().to_string_lossy();
        Logs { dir: dir.join(format!("{name}-{port}")), out }
    }

    /// Makes `ZOO_LOG_FILE` a link to the server's log, unless a file has that name.
    pub(super) fn link(&self, call: &ScriptCall) {
        let by_flag = call.flags.as_ref().and_then(|flags| flags.get("zookeeper.log.file"));
        let Some(name) = by_flag.or(call.log_file.as_deref()) else { return };
        let (link, log) = (self.out.with_file_name(name), self.dir.join("zkctl.log"));
        if link != log {
            // The server logs without the link too.
            let _ = symlink(log, link);
        }
    }
}

/// The command that runs the server in the foreground.
pub(super) fn command(call: &ScriptCall, target: &Target) -> Command {
    let mut command = Command::new(&call.program);
    command.args(["serve", "-c"]).arg(&target.config);
    flags::pass(call.settings(target).unwrap_or_default(), &mut command);
    command
}

/// A server that is starting.
pub(super) struct Launch {
    child: Child,
    out: PathBuf,
    /// The length of `out` before the start.
    out_end: u64,
}

impl Launch {
    pub(super) fn begin(call: &ScriptCall, target: &Target) -> Result<Launch, String> {
        let logs = Logs::of(call, target);
        let open = || {
            logs.out.parent().map_or(Ok(()), fs::create_dir_all)?;
            let out = fs::OpenOptions::new().create(true).append(true).open(&logs.out)?;
            Ok((out.metadata()?.len(), out.try_clone()?, out))
        };
        let (out_end, out, err) = open().map_err(|error: std::io::Error| {
            format!("opening {}: {error}; set ZOO_LOG_DIR to a writable directory", logs.out.display())
        })?;
        logs.link(call);
        let mut command = command(call, target);
        command
            .current_dir(&target.base)
            .arg("--log-dir")
            .arg(&logs.dir)
            .arg("--detached")
            .stdin(Stdio::null())
            .stdout(out)
            .stderr(err);
        let child =
            command.spawn().map_err(|error| format!("starting {}: {error}", call.program.display()))?;
        Ok(Launch { child, out: logs.out, out_end })
    }

    pub(super) fn pid(&self) -> i32 {
        self.child.id() as i32
    }

    /// Ends a server that could not be stopped later.
    pub(super) fn abort(mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }

    /// Waits until the server answers. A large database may take longer to load; a server that
    /// is still loading counts as started.
    pub(super) async fn finish(mut self, target: &Target) -> Result<(), String> {
        let endpoint = target.endpoint(&mut String::new());
        let plain = endpoint.as_ref().filter(|endpoint| !endpoint.is_tls).and_then(|endpoint| {
            Some((endpoint.host(), endpoint.port.parse::<u16>().ok().filter(|port| *port != 0)?))
        });
        let mut limit = Instant::now() + Engine::Zkctl.profile().start_timeout;
        loop {
            if let Ok(Some(status)) = self.child.try_wait() {
                let lines = log_tail::lines_of(&self.out, self.out_end, SHOWN_LOG_LINES).join("\n");
                return Err(format!("the server exited at once ({status}); its last lines:\n{lines}"));
            }
            if Instant::now() > limit {
                return Ok(());
            }
            let ports = sockets::listening_ports(self.pid());
            // It may still fail to open another port, or to read its JAAS file. Once it answers, it is past that.
            match plain {
                Some((host, port)) if ports.contains(&port) => {
                    let answer = four_letter_word(host, port, None, "srvr", SETTLE_PERIOD).await;
                    if answer.is_ok_and(|text| !text.is_empty()) {
                        return Ok(());
                    }
                }
                None if !ports.is_empty() => limit = limit.min(Instant::now() + SETTLE_PERIOD),
                _ => {}
            }
            tokio::time::sleep(POLL_INTERVAL * 2).await;
        }
    }
}
