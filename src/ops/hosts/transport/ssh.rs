//! Runs commands on a host through the user's own ssh, or on this machine.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use tokio::sync::{Semaphore, SemaphorePermit};

use super::client::SshClient;
use super::connection::{COMMANDS_AT_ONCE, Connection, Started};
use super::heartbeat::LockStart;
use super::lock::{self, HostLock, LockError, TAKE_TIMEOUT};
use super::shell::{Privilege, Process, line, within};
use super::ssh_errors::LoginError;
use super::upload::Program;
use super::{Host, Reply, audit_log, survey};
use crate::hosts::agent::protocol::{HostFacts, ProbeRequest, Request, Response};
use crate::hosts::command::{Command, Input, Output, PROTECTED_PATHS, without_comments};
use crate::inventory::{self, Ensemble, Node, Ssh};

/// The host enforces a command's timeout. This much later, the host counts as unresponsive.
const UNRESPONSIVE_DELAY: Duration = Duration::from_secs(5);
/// How often a local sh is started that a signal terminates before its command begins.
const LOCAL_STARTS_MAX: usize = 3;

/// A host and its ssh settings. Nodes with the same target share a connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    Local,
    Ssh(String, Ssh),
}

impl Target {
    pub(crate) fn of(ensemble: &Ensemble, node: &Node) -> Target {
        match ensemble.connection {
            inventory::Connection::Local => Target::Local,
            inventory::Connection::Ssh => Target::Ssh(node.host.clone(), node.ssh.clone()),
        }
    }

    /// The host's name for messages.
    pub(crate) fn name(&self) -> &str {
        match self {
            Target::Local => crate::base::failure::THIS_MACHINE,
            Target::Ssh(host, _) => host,
        }
    }
}

/// A connected host.
pub(crate) struct Remote {
    host: String,
    /// `None` for this machine.
    connection: Option<Connection>,
    slots: Semaphore,
    /// Whether the last survey has found no agent of the current schema. The next survey then needs only one command.
    pub(super) lacks_current_agent: AtomicBool,
}

impl Remote {
    /// The host has `within` to accept the connection, unless the inventory sets a timeout for it.
    pub(super) async fn connect(
        client: &SshClient,
        target: &Target,
        within: Option<Duration>,
    ) -> Result<Remote, LoginError> {
        let connection = match target {
            Target::Local if !cfg!(target_os = "linux") && !has_gnu_tools() => {
                let reason =
                    "a local ensemble needs timeout, sha256sum and flock; run `brew install coreutils flock`";
                return Err(reason.into());
            }
            Target::Local => None,
            Target::Ssh(host, ssh) => {
                // The first question to a host names this release.
                Program::read_own_ahead();
                Some(Connection::open(client, host, ssh, within).await?)
            }
        };
        Ok(Remote::new(target, connection))
    }

    fn new(target: &Target, connection: Option<Connection>) -> Remote {
        let (host, slots) = (target.name().to_owned(), Semaphore::new(COMMANDS_AT_ONCE));
        Remote { host, connection, slots, lacks_current_agent: AtomicBool::new(false) }
    }

    #[cfg(test)]
    pub(super) fn local() -> Remote {
        Remote::new(&Target::Local, None)
    }

    /// Runs a command to completion.
    pub(crate) async fn run(&self, command: Command) -> Result<Output, String> {
        let limit = command.timeout + UNRESPONSIVE_DELAY;
        let run = async {
            let (started, _slot) = self.start(&command, true, limit).await?;
            match started {
                Started::Running(process) => {
                    within(limit, process.finish(&command.input, command.output_file.as_deref())).await?
                }
                Started::Refused(output) => Ok(output),
            }
        };
        run.await.map_err(|reason| format!("{}: {reason}", self.host))
    }

    /// Starts a command that holds a lock while it receives heartbeats on stdin, and reads its reply line.
    pub(super) async fn hold(&self, command: &Command) -> Result<LockStart, String> {
        let held = async {
            match self.start(command, false, command.timeout).await?.0 {
                Started::Running(process) => within(command.timeout, LockStart::of(*process)).await?,
                Started::Refused(output) => {
                    Ok(LockStart::Ended { reply: String::new(), stderr: output.said() })
                }
            }
        };
        held.await.map_err(|reason| format!("{}: {reason}", self.host))
    }

    /// Starts a command, which takes at most `limit`. A `limited` command is terminated after its timeout.
    async fn start(
        &self,
        command: &Command,
        limited: bool,
        limit: Duration,
    ) -> Result<(Started, SemaphorePermit<'_>), String> {
        if let Some(connection) = &self.connection {
            return connection.start(&self.slots, command, limited, limit).await;
        }
        let slot = self.slots.acquire().await.map_err(|e| e.to_string())?;
        Ok((within(limit, start_local(command, limited)).await??, slot))
    }
}

/// Whether the commands that the scripts use, and macOS lacks, are in the PATH.
fn has_gnu_tools() -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let has = |tool| std::env::split_paths(&path).any(|dir| dir.join(tool).is_file());
    ["timeout", "sha256sum", "flock"].into_iter().all(has)
}

/// A child is in zkctl's process group for a moment, where Ctrl-C terminates it too. Its command has not begun then, so it is
/// started again: the interrupt is zkctl's to handle, and no failure of the step.
async fn start_local(command: &Command, limited: bool) -> Result<Started, String> {
    let line = line(command, Privilege::User, limited)?;
    let mut starts = 0;
    loop {
        let mut process = Process::local(limited)?;
        starts += 1;
        process.send(&line).await;
        if process.next_mark().await.is_some() {
            return Ok(Started::Running(Box::new(process)));
        }
        let output = process.not_begun().await?;
        if output.code.is_some() || starts == LOCAL_STARTS_MAX {
            return Ok(Started::Refused(output));
        }
    }
}

impl Host for Remote {
    fn survey<'a>(&'a self, request: &'a ProbeRequest) -> Reply<'a, Result<HostFacts, String>> {
        Box::pin(survey::gather(self, request))
    }

    fn ask<'a>(
        &'a self,
        agent: &'a str,
        request: &'a Request,
        within: Duration,
    ) -> Reply<'a, Result<Response, String>> {
        Box::pin(async move {
            let body = serde_json::to_vec(request).map_err(|e| e.to_string())?;
            let script = without_comments(&[PROTECTED_PATHS, include_str!("run_agent.sh")]);
            let command = Command::script(&script, [agent]).input(Input::Bytes(body)).timeout(within);
            let output = self.run(command).await?;
            // The response is the last line: a script that the agent runs may print before it.
            let answer =
                output.stdout.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
            serde_json::from_slice(answer).map_err(|_| output.said())
        })
    }

    fn upload<'a>(&'a self, base: &'a str, program: &'a Program) -> Reply<'a, Result<(), String>> {
        Box::pin(program.upload(self, base))
    }

    fn lock<'a>(
        &'a self,
        dirs: &'a [&'a str],
        who: &'a str,
    ) -> Reply<'a, Result<HostLock, (usize, LockError)>> {
        Box::pin(lock::take(self, dirs, who, TAKE_TIMEOUT))
    }

    fn note<'a>(&'a self, base: &'a str, line: &'a str) -> Reply<'a, Result<(), String>> {
        Box::pin(audit_log::append(self, base, line))
    }

    fn notes<'a>(&'a self, base: &'a str) -> Reply<'a, Result<String, String>> {
        Box::pin(audit_log::read(self, base))
    }

    fn run(&self, command: Command) -> Reply<'_, Result<Output, String>> {
        Box::pin(Remote::run(self, command))
    }

    fn is_connected(&self) -> Reply<'_, bool> {
        Box::pin(async move {
            match &self.connection {
                None => true,
                Some(connection) => connection.is_open().await,
            }
        })
    }

    fn close(self: Arc<Self>) -> Reply<'static, ()> {
        Box::pin(async move {
            if let Ok(Remote { connection: Some(connection), .. }) = Arc::try_unwrap(self) {
                connection.close().await;
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Scripts can be dozens of lines long, so the error must not quote them.
    #[tokio::test(start_paused = true)]
    async fn a_command_without_an_end_is_told_without_its_text() {
        let remote = Remote::local();
        let command = Command::script("sleep 20 # line 1\n# line 2", [""; 0]).timeout(Duration::from_secs(1));
        let lost = remote.run(command).await.unwrap_err();
        assert_eq!(lost, "this machine: nothing came back within 6 s");
    }
}
