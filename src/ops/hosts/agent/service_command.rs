//! Runs the commands of the inventory's `service`. The inventory is trusted, but the programs that it names may be another user's.

use std::process::{Child, Command, Stdio};

use super::apply::Done;
use super::owner;
use super::protocol::NodeSpec;
use crate::base::trust::is_protected;
use crate::engine::files_of_command;

pub(super) struct ServiceCommand<'a> {
    node: &'a NodeSpec,
    /// Its key below `service`.
    key: &'a str,
    pub(super) command: Command,
    /// A file that it runs, and that root must not run.
    exposed: Option<String>,
}

impl<'a> ServiceCommand<'a> {
    pub(super) fn new(node: &'a NodeSpec, key: &'a str, line: &str) -> ServiceCommand<'a> {
        let mut command = Command::new("sh");
        command.args(["-c", line]).stdin(Stdio::null());
        let is_root = rustix::process::geteuid().is_root();
        let exposed =
            files_of_command(line, &node.zoo_cfg()).into_iter().find(|file| is_root && !is_protected(file));
        ServiceCommand { node, key, command, exposed }
    }

    /// Whether root would run a file that another user can change, because the server has no other account.
    pub(super) fn endangers_root(&self) -> bool {
        self.exposed.is_some() && self.node.user.as_deref().is_none_or(|user| user == "root")
    }

    /// Starts the command, as the server's account if another user can change its program.
    pub(super) fn spawn(&mut self) -> Done<Child> {
        let spawned = match self.exposed {
            Some(_) => owner::spawn(self.node, &mut self.command),
            None => self.command.spawn().map_err(|error| error.to_string()),
        };
        spawned.map_err(|why| format!("service.{}: {why}", self.key))
    }

    /// Runs a command that does not start the server.
    pub(super) fn run(mut self) -> Done<()> {
        let key = self.key;
        if let Some(file) = self.exposed.as_ref().filter(|_| self.endangers_root()) {
            return Err(format!(
                "service.{key} would run {file} as root, but other users can change that file; `zkctl check` says how to \
                 protect it"
            ));
        }
        self.command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let output = self.spawn()?.wait_with_output().map_err(|error| format!("service.{key}: {error}"))?;
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned();
        if output.status.success() {
            return Ok(());
        }
        let demoted = self
            .exposed
            .map(|file| format!("; it ran as service.user, because other users can change {file}"));
        Err(format!("service.{key} failed ({}): {said}{}", output.status, demoted.unwrap_or_default()))
    }
}
