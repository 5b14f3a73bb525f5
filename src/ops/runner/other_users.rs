//! Refuses a plan that would run a file of an untrusted user, or write through such a user's link. Warns of directories that other
//! users can change, and refuses them for a new server that would run as root.

use std::path::Path;
use std::sync::Arc;

use tokio::task::JoinSet;

use crate::base::failure::exit;
use crate::base::finding::{Finding, Severity, Verdict};
use crate::hosts::facts::NodeView;
use crate::hosts::facts::other_users::{self, Held, Opening, OtherUsers, Position, SpotsOf, WeakSpot};
use crate::hosts::transport::Output;
use crate::inventory::Paths;
use crate::planner::{Action, Plan};
use crate::runner::job::{Job, in_order};

/// The nodes that are examined.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    /// Those that the plan changes. Open directories get a warning only at a first deploy, and if a server starts as root.
    Plan,
    /// All, with every warning.
    Everything,
}

/// What a plan does to one node.
#[derive(Default)]
struct Work {
    stops: bool,
    starts: bool,
    /// It gets configuration files or a release.
    installs: bool,
    /// Its files change in another way, as by a restore or `destroy`.
    changes_files: bool,
}

impl Work {
    fn of(plan: &Plan, view: &NodeView) -> Work {
        let mut work = Work::default();
        for step in plan.steps.iter().filter(|step| step.nodes.contains(&view.node.name)) {
            match &step.action {
                Action::Upload | Action::Lead | Action::Reconfigure(_) | Action::Exec { .. } => {}
                Action::Stop => work.stops = true,
                Action::Configure(_) => work.installs = true,
                Action::Start(update) | Action::Restart(update) => {
                    work.starts = true;
                    work.installs |= update.members.is_some() || update.release.is_some();
                }
                _ => work.changes_files = true,
            }
        }
        work
    }

    /// Whether the node's files are used. A server can always be stopped.
    fn uses_files(&self) -> bool {
        self.starts || self.installs || self.changes_files
    }
}

pub(crate) async fn check(job: &Job<'_>, plan: &Plan, views: &[NodeView], extent: Extent) -> Verdict {
    let mut tasks = JoinSet::new();
    for (at, view) in views.iter().enumerate().filter(|(_, view)| view.facts.is_ok()) {
        let work = Work::of(plan, view);
        if work.stops || work.uses_files() || (extent == Extent::Everything && view.in_inventory) {
            let command = other_users::command(
                view,
                &view.node.unit(&job.ensemble.name),
                spots_of(view, &work, extent),
            );
            let (fleet, ensemble, node) =
                (Arc::clone(&job.fleet), Arc::clone(&job.ensemble), view.node.clone());
            tasks.spawn(async move {
                (at, (at, work, fleet.run(&ensemble, &node, command).await.and_then(Output::into_text)))
            });
        }
    }
    let mut verdict = Verdict::default();
    for (at, work, answer) in in_order(tasks).await {
        let view = &views[at];
        match answer {
            Ok(text) => verdict.append(judge(view, &work, &OtherUsers::read(&text), extent)),
            Err(why) => {
                let finding =
                    Finding::unknown("whether other users have put files into its directories", &why);
                verdict.weigh(finding.on(&view.node.name), work.uses_files());
            }
        }
    }
    verdict
}

fn spots_of(view: &NodeView, work: &Work, extent: Extent) -> SpotsOf {
    if extent == Extent::Everything || ((work.starts || work.installs) && other_users::is_new(view)) {
        SpotsOf::All
    } else if work.starts {
        SpotsOf::Root
    } else {
        SpotsOf::None
    }
}

fn judge(view: &NodeView, work: &Work, found: &OtherUsers, extent: Extent) -> Verdict {
    let mut verdict = Verdict::default();
    let mut report = |finding: Option<Finding>, refuses: bool| {
        let finding = finding.map(|finding| finding.on(&view.node.name));
        if refuses {
            verdict.refuse(exit::PREFLIGHT, finding);
        } else {
            verdict.warn(finding.map(|finding| Finding { severity: Severity::Warning, ..finding }));
        }
    };
    let (paths, runs_files) = (&view.node.paths, work.starts || work.installs);
    report(untrusted_files(found), runs_files);
    report(link(found, &found.links), work.uses_files());
    if work.installs || work.changes_files || extent == Extent::Everything {
        report(link(found, &found.links_of_installation), work.installs || work.changes_files);
    }
    report(needs_root(found, paths), work.starts);
    report(unknown_program(found), false);
    if found.untrusted_files.is_empty() && found.needs_root.is_empty() {
        // A deployed server goes on, because refusing its start would be an outage.
        let is_new = work.starts && !view.is_deployed() && !view.node.is_foreign();
        report(weak_spots(found, paths), is_new && found.runs_as == "root");
    }
    verdict
}

/// The findings about the nodes in whose place an untrusted user has records or a server. They have no facts, and so get no step.
pub(crate) fn occupied<'a>(views: impl Iterator<Item = &'a NodeView>) -> impl Iterator<Item = Finding> {
    let nodes = views.filter(|view| view.in_inventory);
    nodes.filter_map(|view| Some(view.untrusted_user()?.finding().on(&view.node.name)))
}

fn untrusted_files(found: &OtherUsers) -> Option<Finding> {
    let Held { by, path } = found.untrusted_files.first()?;
    Some(Finding::error(
        format!("{path} belongs to the user {by}, who could take over the server with it"),
        format!(
            "remove it, or give the node another `paths.base`. If {by} is the server's own account, set `service.user: {by}`. \
             If you know that it is meant for this server, run `chown -h {} {}` on the host",
            found.login,
            shell_words::quote(path)
        ),
    ))
}

fn link(found: &OtherUsers, links: &[Held]) -> Option<Finding> {
    let Held { by, path } = links.first()?;
    let chown = format!("chown -h {} {}", found.login, shell_words::quote(path));
    Some(Finding::error(
        format!("{path} is a link of the user {by}, so zkctl does not write through it"),
        format!("if it leads to the right place, run `{chown}` on the host; otherwise remove it"),
    ))
}

fn needs_root(found: &OtherUsers, paths: &Paths) -> Option<Finding> {
    let Held { by: account, path } = found.needs_root.first()?;
    Some(Finding::error(
        format!(
            "other users can change {path}, so zkctl runs it as {account} and not as root, but it uses su, runuser or systemctl"
        ),
        format!("run `{}` on the host, or let `service` name a script of root's", protection(found, paths)),
    ))
}

fn unknown_program(found: &OtherUsers) -> Option<Finding> {
    let word = found.unknown_programs.first()?;
    let effect = match found.runs_as.as_str() {
        "root" => "root runs that command only to start the server".to_owned(),
        account => format!("that command runs as {account} and not as root"),
    };
    Some(Finding::warning(
        format!("zkctl cannot tell which file `{word}` in a `service` command is, so {effect}"),
        "name the program by its absolute path in the inventory",
    ))
}

fn weak_spots(found: &OtherUsers, paths: &Paths) -> Option<Finding> {
    let WeakSpot { opening, entry: Held { by, path }, position } = found.weak_spots.first()?;
    let (who, unless) = match opening {
        Opening::Owner => (format!("the user {by}"), format!(", unless {by} needs to write there")),
        Opening::Group => (format!("the group {by}"), String::new()),
        Opening::Everybody => ("every user".to_owned(), String::new()),
    };
    let what = if *position == Position::Jars { format!("the jars in {path}") } else { path.clone() };
    let risk = match found.runs_as.as_str() {
        "root" => "and can become root through the server, which runs as root",
        _ => "and with it the files of the server",
    };
    Some(Finding::error(
        format!("{who} can change {what}, {risk}"),
        format!("run `{}` on the host{unless}; or move the node's files", protection(found, paths)),
    ))
}

/// The command line that closes all weak spots.
fn protection(found: &OtherUsers, paths: &Paths) -> String {
    // The server must be able to write its database and its log, and Apache ZooKeeper rewrites its zoo.cfg.
    let zoo_cfg_dir = paths.zoo_cfg.as_deref().and_then(|file| Path::new(file).parent());
    let written = || [&paths.data, &paths.txlog, &paths.logs].map(Path::new).into_iter().chain(zoo_cfg_dir);
    let mut commands: Vec<(String, Vec<String>)> = Vec::new();
    for WeakSpot { opening, entry: Held { path, .. }, position } in &found.weak_spots {
        let command = match (opening, position) {
            (Opening::Owner, _) if written().any(|dir| Path::new(path).starts_with(dir)) => {
                format!("chown -h {}", found.runs_as)
            }
            (Opening::Owner, _) => format!("chown -h {}", found.login),
            // Others can go on creating their own files there.
            (_, Position::Above) => "chmod +t".to_owned(),
            _ => "chmod go-w".to_owned(),
        };
        let end = if *position == Position::Jars { "/*.jar" } else { "" };
        let word = format!("{}{end}", shell_words::quote(path));
        match commands.iter_mut().find(|(known, _)| *known == command) {
            Some((_, words)) if words.contains(&word) => {}
            Some((_, words)) => words.push(word),
            None => commands.push((command, vec![word])),
        }
    }
    let lines = commands.into_iter().map(|(command, words)| format!("{command} {}", words.join(" ")));
    Vec::from_iter(lines).join(" && ")
}
