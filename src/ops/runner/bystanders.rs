//! A plan stops nothing but the ensemble's servers, unless it names the other services and starts them again.

use std::sync::Arc;

use tokio::task::JoinSet;

use crate::base::advice::{advice, zkctl};
use crate::base::failure::exit;
use crate::base::finding::{Finding, Severity, Verdict};
use crate::engine::release_numbers;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::launcher::{Launcher, Query, ask};
use crate::hosts::transport::Target;
use crate::inventory::{Scope, StartMethod, quoted};
use crate::planner::{Plan, Step};
use crate::runner::job::{Job, in_order};

/// What a plan does to a node.
struct Handling<'a> {
    view: &'a NodeView,
    stops: bool,
    starts: bool,
}

impl<'a> Handling<'a> {
    fn of(view: &'a NodeView, plan: &Plan) -> Handling<'a> {
        let steps = || plan.steps.iter().filter(|step| step.nodes.contains(&view.node.name));
        let stops = view.is_running() && steps().any(|step| step.stops() || step.restarts());
        Handling { view, stops, starts: steps().any(|step| step.starts()) }
    }

    /// The process of an Apache ZooKeeper that zkctl did not install.
    fn foreign_pid(&self) -> Option<i32> {
        let is_foreign =
            self.view.node.paths.zoo_cfg.is_some() && self.view.runs(|engine| engine.may_be_foreign);
        self.view.process().filter(|_| is_foreign).map(|process| process.pid)
    }

    /// Whether zkctl's server takes the place of such a one.
    fn takes_over(&self) -> bool {
        self.starts && !self.view.node.is_foreign() && self.view.was_foreign()
    }

    /// The zkServer.sh that the inventory names.
    fn script(&self) -> Option<String> {
        self.view.node.service.apache.as_ref()?.script().map(str::to_owned)
    }

    /// What that script would do if it has not started the running server, and whether the server would suffer. Earlier releases
    /// imported any script near zoo.cfg.
    fn other_script(&self, found: &Launcher) -> Option<(String, bool)> {
        let script = self.script().filter(|script| found.script.as_ref() != Some(script))?;
        let release = found.script_release.as_deref()?;
        let runs = self.view.srvr().and_then(|srvr| release_numbers(&srvr.version));
        let (result, is_harmful) = match release_numbers(release).zip(runs) {
            _ if release.is_empty() => ("has no jar of ZooKeeper".into(), true),
            Some((own, runs)) if own < runs => (format!("would downgrade it to {release}"), true),
            _ => (format!("would run {release}, with JVM flags of its own"), false),
        };
        Some((
            format!(
                "service.script is {script}, but the server was not started by that script. The script {result}"
            ),
            is_harmful,
        ))
    }

    fn query(&self) -> Option<Query> {
        let node = &self.view.node;
        let unit = node.apache_unit().map(str::to_owned);
        let running = self.view.process().and_then(|process| process.unit.clone()).filter(|_| self.stops);
        let is_affected = if node.is_foreign() { self.starts } else { self.takes_over() };
        let stopped = Vec::from_iter(running.into_iter().chain(unit.clone().filter(|_| is_affected)));
        let is_adopted = node.paths.zoo_cfg.is_some();
        // An earlier command may have left a dependant of its unit failed.
        let has_unit = self.view.process().is_some_and(|process| process.unit.is_some());
        (is_adopted || has_unit || !stopped.is_empty()).then(|| Query {
            unit,
            pid: self.foreign_pid(),
            script: self.script(),
            stopped,
            user_units: node.service.scope == Scope::User,
            others: (is_adopted && !node.is_foreign()).then(|| !self.view.was_foreign()),
            dir: node.paths.dir.clone(),
            jobs: is_adopted && !node.is_foreign() && (self.takes_over() || (self.stops && !self.starts)),
            user: node.service.user.clone(),
            zoo_cfg: node.paths.zoo_cfg.clone().filter(|_| self.takes_over()),
        })
    }

    /// Why the inventory's way to start and stop Apache ZooKeeper must not be used, and whether this plan would use it.
    fn wrong_launcher(&self, found: &Launcher) -> Option<(String, bool)> {
        let node = &self.view.node;
        let stops_it = self.takes_over() || (self.stops && self.foreign_pid().is_some());
        let commands = node.service.commands();
        match (node.apache_unit(), &found.shared_with, &found.supervisor) {
            (Some(unit), Some(other), _) => {
                let what = format!(
                    "service.unit is {unit}, but that unit is not dedicated to \
                     the server: it also runs {other}"
                );
                Some((what, stops_it || (self.starts && node.is_foreign())))
            }
            (Some(unit), ..) if found.is_unshown && (stops_it || self.foreign_pid().is_some()) => {
                let unless = if self.view.is_running() { "" } else { " while the server is stopped" };
                Some((
                    format!(
                        "service.unit is {unit}, but zkctl cannot verify that this \
                     unit belongs to the server{unless}"
                    ),
                    stops_it,
                ))
            }
            (unit, _, Some(supervisor))
                if unit != Some(supervisor)
                    && self.view.process().is_some_and(|process| process.unit.is_none())
                    && commands.is_none_or(|commands| commands.stop.is_none()) =>
            {
                let what = format!(
                    "its server runs under {supervisor}, and the inventory does not say how to \
                     stop the server through that supervisor"
                );
                Some((what, stops_it))
            }
            _ => None,
        }
    }

    /// What the inventory's commands cannot do for this plan.
    fn lacking_command(&self) -> Option<Finding> {
        let node = &self.view.node;
        let commands = node.service.commands()?;
        if self.takes_over() && commands.stop.is_some() && commands.disable.is_none() {
            let what = "at boot, the host could still start Apache ZooKeeper in addition to zkctl's server";
            return Some(Finding::error(
                what,
                "add `disable` and `enable` commands below `service`; use `true` where no command is needed",
            ));
        }
        if !self.starts || !node.is_foreign() || self.foreign_pid().is_none() {
            return None;
        }
        let lacking =
            crate::hosts::agent::lacking_flags(self.view.facts.as_ref().ok()?, &node.config).join(", ");
        let what = format!("its JVM lacks {lacking}, which zkctl cannot pass through service.start");
        (!lacking.is_empty()).then_some(Finding::error(
            what,
            "add the missing JVM flags to the launcher that service.start runs, and \
             restart the server with that launcher",
        ))
    }

    /// What is lost, or stays in the way, when the old unit becomes a stand-in.
    fn judge_old_unit(&self, found: &Launcher, verdict: &mut Verdict) {
        let name = &self.view.node.name;
        let Some(unit) = self.view.node.apache_unit() else {
            return;
        };
        if !found.late_drop_ins.is_empty() {
            let what = format!(
                "{unit} would still start Apache ZooKeeper, because of {}",
                found.late_drop_ins.join(", ")
            );
            let finding =
                Finding::error(what, "rename that file so that it sorts before zz-zkctl.conf").on(name);
            if self.takes_over() {
                verdict.refuse(exit::PREFLIGHT, [finding]);
            } else {
                verdict.warn([Finding { severity: Severity::Warning, ..finding }]);
            }
        }
        if self.takes_over() {
            let (hooks, fix) = match found.hooks.join(", ") {
                hooks if hooks.is_empty() => (hooks, ""),
                hooks => {
                    (format!(", nor {hooks}"), "move any commands that you still need into a separate unit")
                }
            };
            let what =
                format!("{unit} will be disabled, and will no longer run its start and stop commands{hooks}");
            verdict.warn([Finding::warning(what, fix).on(name)]);
        }
    }

    /// What becomes of the commands with which Apache ZooKeeper has been stopped and started.
    fn old_commands(&self, found: &Launcher) -> Finding {
        let replacements = advice!(
            "`{}`, `{}` and `{}`",
            zkctl!("stop", "NODE"),
            zkctl!("start", "NODE"),
            zkctl!("restart", "NODE")
        );
        let forwarded = match &self.view.node.service.apache {
            Some(StartMethod::Unit(unit)) if self.view.under_systemd() => unit,
            Some(StartMethod::Script(script)) if found.can_forward => script,
            _ => {
                let what = "the commands that stop and start Apache ZooKeeper will not act on zkctl's server";
                return Finding::warning(what, advice!("replace them with {}", replacements));
            }
        };
        Finding::warning(
            format!(
                "until `zkctl migrate --finish`, {forwarded} stops, starts and restarts zkctl's server, so uninstalling Apache \
                 ZooKeeper may stop that server too"
            ),
            advice!("from then on, and in the place of any other command, use {}", replacements),
        )
    }

    /// A command that has failed at a dependant must neither succeed nor go on to the next host when it is repeated.
    fn judge_failed(&self, found: &Launcher, plan: &Plan, verdict: &mut Verdict) {
        if found.failed.is_empty() || !self.view.is_running() {
            return;
        }
        let units = found.failed.join(" ");
        let what = format!("{units} was restarted together with the ZooKeeper server, and has failed");
        let fix = format!(
            "run `systemctl start {units}` on the host; to leave a unit stopped, run `systemctl \
             stop` and `systemctl reset-failed` for it"
        );
        let finding = Finding::error(what, fix).on(&self.view.node.name);
        let any = |is: fn(&Step) -> bool| plan.steps.iter().any(is);
        let restarts = any(|step| step.stops() || step.restarts()) && any(Step::starts);
        if restarts || plan.is_empty() {
            verdict.refuse(exit::PREFLIGHT, [finding]);
        } else {
            verdict.warn([Finding { severity: Severity::Warning, ..finding }]);
        }
    }

    fn judge(&self, found: &Launcher, verdict: &mut Verdict) {
        let name = &self.view.node.name;
        let warning = |what: String, fix: &str| Finding::warning(what, fix).on(name);
        if let Some((what, is_used)) = self.wrong_launcher(found) {
            let known: Vec<String> =
                found.commands.entries().map(|(key, line)| format!("\n  {key}: {}", quoted(line))).collect();
            let fix = match known.concat() {
                lines if lines.is_empty() => {
                    "under `service`, set `unit` to a unit that runs only the server, or define the \
                     commands `start`, `stop`, `disable` and `enable`"
                        .into()
                }
                lines => format!("under `service`, replace `unit` or `script` with these lines:{lines}"),
            };
            if is_used {
                return verdict.refuse(exit::PREFLIGHT, [Finding::error(what, fix).on(name)]);
            }
            verdict.warn([warning(what, &fix)]);
        }
        if let Some((what, is_harmful)) = self.other_script(found) {
            let fix = "under `service`, set `script` to the script that starts this server, or set \
             `start` to the server's start command";
            if is_harmful && self.stops && self.starts {
                verdict.refuse(exit::PREFLIGHT, [Finding::error(what, fix).on(name)]);
            } else {
                verdict.warn([warning(what, fix)]);
            }
        }
        if self.takes_over() {
            verdict.warn([self.old_commands(found).on(name)]);
        }
        if self.takes_over() && !self.view.node.has_apache() {
            let what = "zkctl cannot roll back, even if zkctl's server fails to start: the inventory \
             does not say how Apache ZooKeeper is started";
            verdict.warn([warning(
                what.into(),
                "first specify Apache ZooKeeper's `unit`, `script` or `start` command under `service`",
            )]);
        }
        if self.takes_over() && !self.view.under_systemd() {
            let what = "zkctl's server will not start after a reboot, because it does not run under systemd";
            let fix = advice!("run `{}` after each reboot", zkctl!("start", name));
            verdict.warn([Finding::warning(what, fix).on(name)]);
        }
        verdict.refuse(exit::PREFLIGHT, self.lacking_command().map(|finding| finding.on(name)));
        let units = found.dependants.join(", ");
        if !units.is_empty() {
            let what = if self.starts {
                format!(
                    "these units will be restarted with the server, and must be \
                 active before the next step: {units}"
                )
            } else {
                format!(
                    "these units will be stopped with the server, and stay stopped until `zkctl start`: {units}"
                )
            };
            verdict.warn([warning(what, "")]);
        }
        if !found.others.is_empty() {
            let what = format!(
                "Apache ZooKeeper may be started in addition to zkctl's server by {}",
                found.others.join(", ")
            );
            verdict.warn([warning(what, "remove ZooKeeper there")]);
        }
        verdict.warn(found.job_warnings().map(|finding| finding.on(name)));
        verdict.warn(self.view.old_unit_problem().map(|finding| finding.on(name)));
    }
}

/// Asks the hosts what else the plan would stop, and what may start Apache ZooKeeper again.
pub(super) async fn check(job: &Job<'_>, plan: &Plan, views: &[NodeView]) -> Verdict {
    let nodes: Vec<_> =
        views.iter().filter(|view| view.facts.is_ok()).map(|view| Handling::of(view, plan)).collect();
    let mut tasks = JoinSet::new();
    for (at, node) in nodes.iter().enumerate() {
        let Some(query) = node.query() else { continue };
        let (fleet, target) = (Arc::clone(&job.fleet), Target::of(&job.ensemble, &node.view.node));
        tasks.spawn(async move { (at, (at, ask(&fleet, &target, query).await)) });
    }
    let mut verdict = Verdict::default();
    for (at, answer) in in_order(tasks).await {
        let node = &nodes[at];
        match answer {
            Ok(found) => {
                node.judge(&found, &mut verdict);
                node.judge_old_unit(&found, &mut verdict);
                node.judge_failed(&found, plan, &mut verdict);
            }
            Err(why) => {
                let finding =
                    Finding::unknown("which other services would stop together with the server", &why);
                verdict.weigh(finding.on(&node.view.node.name), node.stops || node.takes_over());
            }
        }
    }
    verdict
}
