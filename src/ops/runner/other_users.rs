//! Refuses a plan that would run a stranger's file or write through a stranger's link, and warns of directories that other users can
//! change.

use std::path::Path;
use std::sync::Arc;

use tokio::task::JoinSet;

use crate::base::failure::exit;
use crate::base::finding::{Finding, Severity, Verdict};
use crate::hosts::facts::NodeView;
use crate::hosts::facts::other_users::{self, Held, Opening, OtherUsers, WeakSpot};
use crate::hosts::transport::Output;
use crate::inventory::Paths;
use crate::planner::{Action, Plan};
use crate::runner::job::{Job, in_order};

/// The nodes that are examined.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    /// Those that the plan changes. Warnings are only for a node's first deploy, and for the start of a server that runs as root.
    Plan,
    /// All, with every warning.
    Everything,
}

pub(crate) async fn check(job: &Job<'_>, plan: &Plan, views: &[NodeView], extent: Extent) -> Verdict {
    let steps = |view: &NodeView| {
        Vec::from_iter(plan.steps.iter().filter(|step| step.nodes.contains(&view.node.name)))
    };
    // A server can always be stopped, and can lead.
    let is_changed = |view: &NodeView| {
        let is_harmless = |action: &Action| {
            matches!(action, Action::Stop | Action::Upload | Action::Lead | Action::Reconfigure(_))
        };
        steps(view).iter().any(|step| !is_harmless(&step.action))
    };
    let mut tasks = JoinSet::new();
    for (at, view) in views.iter().enumerate() {
        if view.facts.is_ok() && (is_changed(view) || (extent == Extent::Everything && view.in_inventory)) {
            let command = other_users::command(view, &view.node.unit(&job.ensemble.name));
            let (fleet, ensemble, node) =
                (Arc::clone(&job.fleet), Arc::clone(&job.ensemble), view.node.clone());
            tasks.spawn(async move {
                (at, (at, fleet.run(&ensemble, &node, command).await.and_then(Output::into_text)))
            });
        }
    }
    let mut verdict = Verdict::default();
    for (at, answer) in in_order(tasks).await {
        let view = &views[at];
        let on_node = |finding: Finding| finding.on(&view.node.name);
        let found = match answer {
            Ok(text) => OtherUsers::read(&text),
            Err(why) => {
                let what =
                    format!("cannot tell whether other users have put files into its directories: {why}");
                let finding = on_node(Finding::new(Severity::Unreachable, what, "run the command again"));
                verdict.refuse(exit::PARTIAL, is_changed(view).then_some(finding));
                continue;
            }
        };
        let runs_files = steps(view).iter().any(|step| step.update().is_some());
        let files = strangers_files(&found).filter(|_| runs_files || extent == Extent::Everything);
        let obstacles = files.into_iter().chain(links(&found)).map(on_node);
        if is_changed(view) {
            verdict.refuse(exit::PREFLIGHT, obstacles);
        } else {
            verdict.warn(obstacles.map(|finding| Finding { severity: Severity::Warning, ..finding }));
        }
        let starts_as_root = found.runs_as == "root" && steps(view).iter().any(|step| step.starts());
        let is_wanted =
            extent == Extent::Everything || starts_as_root || (runs_files && other_users::is_new(view));
        if is_wanted && found.strangers_files.is_empty() {
            verdict.warn(weak_spots(&found, &view.node.paths).map(on_node));
        }
    }
    verdict
}

/// The findings about the nodes in whose place a stranger has records or a server. They have no facts, and so get no step.
pub(crate) fn occupied(views: &[NodeView]) -> impl Iterator<Item = Finding> {
    let strangers = views.iter().filter(|view| view.in_inventory);
    strangers.filter_map(|view| Some(view.extra.stranger.as_ref()?.finding().on(&view.node.name)))
}

fn quoted<'a>(entries: impl IntoIterator<Item = &'a Held>) -> String {
    let mut paths = Vec::from_iter(entries.into_iter().map(|entry| &entry.path));
    paths.dedup();
    shell_words::join(paths)
}

fn strangers_files(found: &OtherUsers) -> Option<Finding> {
    let Held { by, path } = found.strangers_files.first()?;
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

fn links(found: &OtherUsers) -> Option<Finding> {
    let Held { by, path } = found.links.first()?;
    Some(Finding::error(
        format!("{path} is a link of the user {by}, so zkctl does not write through it"),
        format!(
            "if it leads to the right place, run `chown -h {} {}` on the host",
            found.login,
            shell_words::quote(path)
        ),
    ))
}

fn weak_spots(found: &OtherUsers, paths: &Paths) -> Option<Finding> {
    let WeakSpot { opening, entry: Held { by, path }, .. } = found.weak_spots.first()?;
    let who = match opening {
        Opening::Owner => format!("the user {by}"),
        Opening::Group => format!("the group {by}"),
        Opening::Everybody => "every user".to_owned(),
    };
    let risk = match found.runs_as.as_str() {
        "root" => "and can become root through the server, which runs as root",
        _ => "and with it the files of the server",
    };
    // The server must be able to write its database, and Apache ZooKeeper rewrites its zoo.cfg.
    let zoo_cfg_dir = paths.zoo_cfg.as_deref().and_then(|file| Path::new(file).parent());
    let written = || [Path::new(&paths.data), Path::new(&paths.txlog)].into_iter().chain(zoo_cfg_dir);
    let command_for = |spot: &WeakSpot| match spot.opening {
        Opening::Owner if written().any(|dir| Path::new(&spot.entry.path).starts_with(dir)) => {
            format!("chown -h {}", found.runs_as)
        }
        Opening::Owner => format!("chown -h {}", found.login),
        // Others can go on creating their own files there.
        _ if spot.is_above => "chmod +t".to_owned(),
        _ => "chmod go-w".to_owned(),
    };
    let mut commands: Vec<(String, Vec<&Held>)> = Vec::new();
    for spot in &found.weak_spots {
        let command = command_for(spot);
        match commands.iter_mut().find(|(known, _)| *known == command) {
            Some((_, entries)) => entries.push(&spot.entry),
            None => commands.push((command, vec![&spot.entry])),
        }
    }
    let lines = commands.into_iter().map(|(command, entries)| format!("{command} {}", quoted(entries)));
    let unless = match opening {
        Opening::Owner => format!(", unless {by} needs to write there"),
        _ => String::new(),
    };
    Some(Finding::warning(
        format!("{who} can change {path}, {risk}"),
        format!("run `{}` on the host{unless}; or move the node's files", Vec::from_iter(lines).join(" && ")),
    ))
}
