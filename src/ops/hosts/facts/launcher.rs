//! What starts a server on its host, and which other services depend on it. It needs no agent, and changes nothing.

use crate::base::finding::Finding;
use crate::base::support::keyed_lines;
use crate::engine::script_of;
use crate::hosts::agent::{UNIT_FUNCTIONS, dependants_list};
use crate::hosts::transport::{Command, Fleet, Target, decoded};
use crate::inventory::Commands;

/// What to ask a host.
#[derive(Debug, Default)]
pub(crate) struct Query {
    /// The unit that the inventory names for Apache ZooKeeper.
    pub(crate) unit: Option<String>,
    /// The process of an Apache ZooKeeper that zkctl did not install.
    pub(crate) pid: Option<i32>,
    /// The zkServer.sh that the inventory names for it.
    pub(crate) script: Option<String>,
    /// The units whose dependants are wanted.
    pub(crate) stopped: Vec<String>,
    pub(crate) user_units: bool,
    /// Whether to look for other launchers, and then whether Apache ZooKeeper has been replaced already.
    pub(crate) others: Option<bool>,
    /// The node's directory.
    pub(crate) dir: String,
    /// Whether to look for `Launcher::jobs`, which reads many files.
    pub(crate) jobs: bool,
    /// The inventory's `service.user`, whose jobs count beside those of the administrators and of the process's user.
    pub(crate) user: Option<String>,
    /// The zoo.cfg of an Apache ZooKeeper that is about to be replaced.
    pub(crate) zoo_cfg: Option<String>,
}

#[derive(Debug, Default)]
pub(crate) struct Launcher {
    /// Another process that the unit runs.
    pub(crate) shared_with: Option<String>,
    /// Whether nothing ties the unit to the server.
    pub(crate) is_unshown: bool,
    /// The zkServer.sh that is shown to have started the server.
    pub(crate) script: Option<String>,
    /// The release that the query's script would run, and empty if it has no jars. `None` for a script that is not Apache's.
    pub(crate) script_release: Option<String>,
    /// Whether the agent can make the query's script act on zkctl's server.
    pub(crate) can_forward: bool,
    /// Active units that systemd stops with those of the query.
    pub(crate) dependants: Vec<String>,
    /// Units that an earlier command has restarted with the server, and that have failed.
    pub(crate) failed: Vec<String>,
    /// The programs that the unit runs before and after the server.
    pub(crate) hooks: Vec<String>,
    /// Drop-ins of the unit that would override zkctl's.
    pub(crate) late_drop_ins: Vec<String>,
    /// The supervisor or unit that reacts when the process exits.
    pub(crate) supervisor: Option<String>,
    /// The commands for that supervisor, as far as they are known.
    pub(crate) commands: Commands,
    /// Files and agents that may start Apache ZooKeeper too.
    pub(crate) others: Vec<String>,
    /// Jobs of cron, monit and the like that start Apache ZooKeeper, or look for its process by name.
    pub(crate) jobs: Vec<String>,
    /// Why `jobs` may be incomplete.
    jobs_unknown: Option<String>,
}

impl Launcher {
    /// Stands for the answer of a host that could not be asked, where only `job_warnings` depend on it.
    pub(crate) fn unknown(why: String) -> Launcher {
        Launcher { jobs_unknown: Some(why), ..Launcher::default() }
    }

    /// The warnings about `jobs`. Such a job takes zkctl's server for a dead Apache ZooKeeper.
    pub(crate) fn job_warnings(&self) -> impl Iterator<Item = Finding> {
        let found = self.jobs.iter().map(|job| {
            Finding::warning(
                format!("{job} may start Apache ZooKeeper in place of zkctl's server, or checks it by its process name"),
                "disable the job, or make it check the client port and start zkctl's server, whose process is not called QuorumPeerMain",
            )
        });
        let question = "whether a job of cron, monit or systemd starts Apache ZooKeeper, or checks it by its process name";
        found.chain(self.jobs_unknown.iter().map(move |why| Finding::unchecked(question, why)))
    }
}

pub(crate) async fn ask(fleet: &Fleet, target: &Target, query: Query) -> Result<Launcher, String> {
    let values = [
        query.unit.unwrap_or_default(),
        query.pid.map(|pid| pid.to_string()).unwrap_or_default(),
        query.stopped.join(" "),
        if query.user_units { "--user" } else { "" }.into(),
        query.others.map_or("", |is_replaced| if is_replaced { "after" } else { "before" }).into(),
        query.script.unwrap_or_default(),
        dependants_list(&query.dir),
        query.user.unwrap_or_default(),
        query.dir,
        if query.jobs { "jobs" } else { "" }.into(),
        query.zoo_cfg.unwrap_or_default(),
    ];
    let scripts = [UNIT_FUNCTIONS, include_str!("watchdogs.sh"), include_str!("launcher.sh")];
    let command = Command::host_scripts(&scripts, values);
    let mut out = Launcher::default();
    for (key, value) in keyed_lines(&fleet.run_on(target, command).await?.into_text()?) {
        let value = value.to_owned();
        match key {
            "shared" => out.shared_with = Some(value),
            "unshown" => out.is_unshown = true,
            "command" => {
                let words = decoded(&value).unwrap_or_default();
                out.script = script_of(&Vec::from_iter(words.split('\0').map(str::to_owned)));
            }
            "can_forward" => out.can_forward = true,
            "release" => out.script_release = Some(value),
            "dependant" if !out.dependants.contains(&value) => out.dependants.push(value),
            "failed" => out.failed.push(value),
            "hook" => out.hooks.push(value),
            "late" => out.late_drop_ins.push(value),
            "supervisor" => out.supervisor = Some(value),
            "start" => out.commands.start = Some(value),
            "stop" => out.commands.stop = Some(value),
            "disable" => out.commands.disable = Some(value),
            "enable" => out.commands.enable = Some(value),
            "job" => out.jobs.push(value),
            "jobs_unknown" => out.jobs_unknown = Some(value),
            "other" => out.others.push(value),
            _ => {}
        }
    }
    Ok(out)
}
