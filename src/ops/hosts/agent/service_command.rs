//! Runs the commands of the inventory's `service`. The inventory is trusted, but the programs that it names may be another user's.

use std::ffi::OsStr;
use std::process::{Child, Command, Stdio};

use rustix::fs::Access;

use super::apply::Done;
use super::owner;
use super::protocol::NodeSpec;
use crate::base::trust::{is_named, is_protected};
use crate::engine::{Program, files_of_program, programs_of_command};

pub(super) struct ServiceCommand<'a> {
    node: &'a NodeSpec,
    /// Its key below `service`.
    key: &'a str,
    pub(super) command: Command,
    /// Why root must not run it.
    exposed: Option<String>,
}

impl<'a> ServiceCommand<'a> {
    pub(super) fn new(node: &'a NodeSpec, key: &'a str, line: &str) -> ServiceCommand<'a> {
        let mut command = Command::new("sh");
        command.args(["-c", line]).stdin(Stdio::null());
        let is_root = rustix::process::geteuid().is_root();
        let path = std::env::var_os("PATH").unwrap_or_default();
        let exposed = is_root.then(|| exposure(line, &node.zoo_cfg(), &path)).flatten();
        ServiceCommand { node, key, command, exposed }
    }

    /// Whether root would run a file that another user can change, because the server has no other account.
    pub(super) fn endangers_root(&self) -> bool {
        self.exposed.is_some() && self.node.user.as_deref().is_none_or(|user| is_named(0, user))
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
        if let Some(why) = self.exposed.as_ref().filter(|_| self.endangers_root()) {
            return Err(format!(
                "service.{key} would run as root, but {why}; `zkctl check` gives the remedy"
            ));
        }
        self.command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let output = self.spawn()?.wait_with_output().map_err(|error| format!("service.{key}: {error}"))?;
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned();
        if output.status.success() {
            return Ok(());
        }
        let demoted = self.exposed.map(|why| format!("; it ran as service.user, because {why}"));
        Err(format!("service.{key} failed ({}): {said}{}", output.status, demoted.unwrap_or_default()))
    }
}

/// Why root must not run a line whose shell has this `PATH`.
fn exposure(line: &str, zoo_cfg: &str, path: &OsStr) -> Option<String> {
    programs_of_command(line).into_iter().find_map(|program| {
        let (file, word) = match program {
            Program::At(file) => (Some(file.clone()), file),
            Program::InPath(name) => (search(&name, path), name),
            Program::Unknown(word) => (None, word),
        };
        let Some(file) = file else { return Some(format!("zkctl cannot tell which file `{word}` is")) };
        let open = files_of_program(&file, zoo_cfg).into_iter().find(|file| !is_protected(file))?;
        Some(format!("other users can change {open}"))
    })
}

/// The file that sh finds for a name. What a relative directory holds depends on where the command runs.
fn search(name: &str, path: &OsStr) -> Option<String> {
    let mut files = std::env::split_paths(path).take_while(|dir| dir.is_absolute()).map(|dir| dir.join(name));
    let file = files.find(|file| file.is_file() && rustix::fs::access(file, Access::EXEC_OK).is_ok())?;
    file.into_os_string().into_string().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::transport::{self, run_here};

    #[test]
    fn root_runs_a_line_only_if_each_of_its_programs_is_known_to_be_protected() {
        const FILES: &str = include_str!("service_command_files.sh");
        let place = crate::base::scratch::dir("service-command");
        let here = place.display().to_string();
        run_here(&transport::Command::script(FILES, [&here])).into_text().unwrap();
        for (line, path, expected) in [
            ("run stop || true", "@/closed:@/open", ""),
            ("run stop", "@/open:@/closed", "other users can change @/open/run"),
            ("timeout 5 @/closed/run", "@/open", "other users can change @/open/timeout"),
            ("zkServer.sh stop", "@/sourcing", "other users can change @/sourcing/zkEnv.sh"),
            ("run stop", ".:@/closed", "zkctl cannot tell which file `run` is"),
            (". @/closed/run; other stop", "@/closed", "zkctl cannot tell which file `other` is"),
            ("$ZK/run stop", "@/closed", "zkctl cannot tell which file `$ZK/run` is"),
        ] {
            let [line, path, expected] = [line, path, expected].map(|text| text.replace('@', &here));
            let found = exposure(&line, &format!("{here}/closed/zoo.cfg"), path.as_ref());
            assert_eq!(found.unwrap_or_default(), expected, "{line}");
        }
    }
}
