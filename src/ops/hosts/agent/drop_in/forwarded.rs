//! A call of Apache's own `zkServer.sh`, which the line of `env_hook` has handed to zkctl.

use std::path::{Path, PathBuf};

use super::super::env_hook::NOT_FORWARDED;
use super::super::protocol::NodeSpec;
use super::super::{accounts, control, start_watch, state, units};
use super::{STARTING, STOPPING, ScriptOutput, already_running};
use crate::base::pinned;
use crate::base::support::is_same_file;

/// The node that the line was written for, and the variables and arguments of `zkServer.sh`.
pub struct ForwardedCall {
    /// The zoo.cfg with which Apache ZooKeeper ran on the node.
    pub zoo_cfg: PathBuf,
    pub node_dir: String,
    /// `ZOOCFGDIR`.
    pub config_dir: String,
    /// `ZOOCFG`.
    pub config_name: String,
    pub arguments: Vec<String>,
}

impl ForwardedCall {
    /// Stops, starts or restarts the node's server, with the messages and exit codes of Apache's script. Leaves any other call to that
    /// script, whose `status` works with both servers.
    pub async fn run(&self) -> ScriptOutput {
        let not_forwarded = ScriptOutput::new("", NOT_FORWARDED);
        let verb = self.arguments.first().map_or("", String::as_str);
        if !["start", "start-foreground", "stop", "restart"].contains(&verb)
            || !is_same_file(self.config(), &self.zoo_cfg)
        {
            return not_forwarded;
        }
        let located = NodeSpec { dir: self.node_dir.clone(), ..NodeSpec::default() };
        let Some(node) = accounts::deployed(&located) else {
            return self.refuse(&format!("its node was removed, or {} cannot be read", located.node_file()));
        };
        let runs_apache = state::running(&node).is_some_and(|server| server.engine.profile().may_be_foreign);
        let is_adopted = node.zoo_cfg.as_ref().is_some_and(|own| is_same_file(own, &self.zoo_cfg));
        if is_adopted && (node.is_foreign() || runs_apache) {
            return not_forwarded;
        }
        if !is_adopted || verb == "start-foreground" {
            let (verb, name) = (verb.trim_end_matches("-foreground"), &node.name);
            return self.refuse(&format!("run `zkctl {verb} {name}` where the inventory is"));
        }
        // The inventory's `service.stop` may be this very script.
        let node = NodeSpec { apache: None, ..node };
        // Apache's script needs no rights over systemd. A caller who lacks them signals the server. Without the path unit, that caller
        // starts a plain process, as Apache's was.
        let lacks_rights = rustix::process::geteuid().is_root() == node.user_unit;
        let to_stop =
            NodeSpec { systemd: if lacks_rights { Some(false) } else { node.systemd }, ..node.clone() };
        let to_start = if start_watch::serves_caller(&node) { &node } else { &to_stop };
        match verb {
            "stop" => stop(&to_stop).await,
            "start" => start(to_start).await,
            _ => restart(&to_stop, to_start).await,
        }
    }

    /// The configuration file of this call, as Apache's script finds it.
    fn config(&self) -> PathBuf {
        match self.arguments.get(1).filter(|given| !given.is_empty()) {
            Some(given) if given.contains('/') => given.into(),
            given => Path::new(&self.config_dir).join(given.unwrap_or(&self.config_name)),
        }
    }

    fn refuse(&self, next: &str) -> ScriptOutput {
        let zoo_cfg = self.zoo_cfg.display();
        ScriptOutput::new("", 1).because(&format!(
            "nothing was done, because zkctl's server has taken over the data of {zoo_cfg}; {next}"
        ))
    }
}

async fn start(node: &NodeSpec) -> ScriptOutput {
    match control::start(node).await {
        Ok(started) if started.already => already_running(started.pid),
        Ok(_) => ScriptOutput::new(format!("{STARTING}STARTED\n"), 0),
        Err(why) => ScriptOutput::new(format!("{STARTING}FAILED TO START\n"), 1).because(&why),
    }
}

async fn stop(node: &NodeSpec) -> ScriptOutput {
    match stop_server(node).await {
        Ok(true) => ScriptOutput::new(format!("{STOPPING}STOPPED\n"), 0),
        Ok(false) => ScriptOutput::new(format!("{STOPPING}no zookeeper to stop\n"), 0),
        Err(why) => ScriptOutput::new(format!("{STOPPING}FAILED TO STOP\n"), 1).because(&why),
    }
}

/// Returns whether the server was running.
async fn stop_server(node: &NodeSpec) -> Result<bool, String> {
    let is_under_systemd = control::under_systemd(node);
    match state::look(node)? {
        // A unit does not restart a server that has exited after SIGTERM.
        Some(server) if !is_under_systemd => {
            control::terminate(server.process()).await?;
            let _ = pinned::remove(node.state_file());
            Ok(true)
        }
        // The agent may hold the node's lock while it stops the old unit, whose `ExecStop` is this script.
        None if !is_under_systemd || !units::is_active(&units::of_node(node)) => Ok(false),
        _ => control::stop(node).await,
    }
}

async fn restart(to_stop: &NodeSpec, to_start: &NodeSpec) -> ScriptOutput {
    let stopped = stop(to_stop).await;
    if stopped.code != 0 {
        return stopped;
    }
    let started = start(to_start).await;
    ScriptOutput { stdout: stopped.stdout + &started.stdout, ..started }
}
