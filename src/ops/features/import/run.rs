//! `zkctl import`: finds an ensemble from one or more of its hosts, and writes its inventory. Nothing is changed on the hosts
//! or uploaded.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::task::JoinSet;

use super::findings::findings;
use super::host_scripts::read_listeners;
use super::inventory_text::inventory_text;
use super::{
    Asked, Imported, ImportedServer, Login, Seen, assemble, client_port, files, host_checks, origins,
    read_files, read_servers, servers, shared_by_all, wanted,
};
use crate::base::failure::{Failure, exit};
use crate::base::finding::Finding;
use crate::features::deploy_goal::DeployGoal;
use crate::hosts::facts::NodeView;
use crate::hosts::transport::{Fleet, Output, Target};
use crate::inventory::{Become, Destination, InventoryError, Ssh, of_text};
use crate::planner::model::Effect;
use crate::planner::step::Update;
use crate::planner::{Action, Plan, Step};
use crate::rules::plans;
use crate::runner::event::Event;
use crate::runner::job::{Context, Job, goal, in_order, program, renderer};
use crate::runner::other_users::{self, Extent};
use crate::runner::restartable;

#[derive(Clone, Debug, Default)]
pub struct ImportOptions {
    /// The ssh hosts; at least one.
    pub hosts: Vec<String>,
    /// The ensemble's name; the one that it was deployed with, else `zookeeper`.
    pub name: Option<String>,
    /// Of several ensembles on a host, the one with a server that has this client port.
    pub port: Option<u16>,
    pub login: Login,
    /// Where the inventory will be saved; `inventories/NAME.yaml` unless given.
    pub file: Option<PathBuf>,
}

#[derive(Clone, Debug)]
pub struct Import {
    pub cluster: String,
    pub imported: Imported,
    pub findings: Vec<Finding>,
    pub file: PathBuf,
    /// The inventory.
    pub text: String,
    /// What `deploy` would do with it; nothing, if all is well.
    pub plan: Plan,
}

/// Reads an ensemble from its hosts.
pub async fn import(context: &Context, options: &ImportOptions) -> Result<Import, Failure> {
    let fleet = Arc::new(Fleet::new(Arc::clone(&context.transport)));
    let working = |text: String| context.reporter.report(&Event::Working { node: "import".into(), text });
    let mut asked: Vec<Asked> = Vec::new();
    let mut next: Vec<String> = options.hosts.clone();
    let mut found = None;
    while !next.is_empty() {
        working(format!("asking {}", next.join(", ")));
        asked.extend(ask_all(&fleet, &next, &options.login).await);
        let known: BTreeSet<String> = asked.iter().map(|host| host.host.clone()).collect();
        next.clear();
        if let Some((imported, unasked)) = assemble(&asked, options.port) {
            let unasked = unasked.into_iter().map(|address| like_named(address, &options.hosts));
            next.extend(unasked.filter(|host| !known.contains(host)));
            found = Some(imported);
        }
    }
    let imported = found.ok_or_else(|| nothing_found(&asked, options))?;
    let cluster = options.name.clone().or(imported.name.clone()).unwrap_or_else(|| "zookeeper".into());
    let dir = if context.directory.ends_with("inventories") { "" } else { "inventories/" };
    let file = options.file.clone().unwrap_or_else(|| format!("{dir}{cluster}.yaml").into());
    let mut checked =
        host_checks::check(&fleet, &imported, &asked, |host| target(host, &options.login)).await;
    let text = inventory_text(&imported, &cluster, &file.display().to_string(), &options.login, &checked);
    working("comparing the inventory with the hosts".into());
    let trial = try_out(context, &fleet, &imported, &file, &text).await;
    fleet.close().await;
    context.reporter.report(&Event::Done { node: "import".into(), text: String::new() });
    let Trial { plan, mut obstacles } = trial?;
    obstacles.retain(|finding| !finding.nodes.iter().all(|node| checked.inoperable.contains(node)));
    checked.findings.extend(obstacles);
    let findings = findings(&imported, checked);
    Ok(Import { cluster, imported, findings, file, text, plan })
}

/// A member's address, with the user and the port that were typed for every named host.
fn like_named(address: String, named: &[String]) -> String {
    let named = || named.iter().map(|host| Destination::of(host));
    let user = shared_by_all(named().map(|to| to.user));
    let port = shared_by_all(named().map(|to| to.port));
    Destination { user, host: address, port }.to_string()
}

/// What the next commands would do with an inventory.
struct Trial {
    /// What `deploy` would do.
    plan: Plan,
    /// Why a command that restarts the servers would refuse.
    obstacles: Vec<Finding>,
}

async fn try_out(
    context: &Context,
    fleet: &Arc<Fleet>,
    imported: &Imported,
    file: &Path,
    text: &str,
) -> Result<Trial, Failure> {
    let inventory = of_text(file, text.to_owned(), &context.directory).map_err(|error| match error {
        InventoryError::Invalid(problems) => origins::failure(imported, text, &problems),
        unreadable => Failure::new(exit::INVALID, unreadable.to_string()),
    })?;
    let mut ensemble = inventory.ensemble.clone();
    let renderer =
        renderer(&mut ensemble, None).map_err(|failure| failure.state("nothing was changed or written"))?;
    let mut job = Job::for_ensemble(context, &inventory, ensemble);
    job.fleet = Arc::clone(fleet);
    let views = job.facts().await;
    let goal = DeployGoal::new(goal(&job, Arc::new(renderer), program(None)?, Arc::default(), &views));
    let plan = plans::of(goal.trial(job.inquiry(), &inventory, &views));
    Ok(Trial { plan, obstacles: obstacles_to_restarts(&job, &views).await })
}

/// The refusals of the checks that every restart goes through.
async fn obstacles_to_restarts(job: &Job<'_>, views: &[NodeView]) -> Vec<Finding> {
    let nodes = views.iter().filter(|view| view.is_running()).map(|view| view.node.name.clone()).collect();
    let step = Step { action: Action::Restart(Update::default()), nodes, writes: Effect::None, serves: true };
    let plan = Plan { steps: vec![step], ..Plan::default() };
    let mut verdict = restartable::check(job, &plan, views).await;
    verdict.append(other_users::check(job, &plan, views, Extent::Plan).await);
    let refusals = verdict.findings().filter(|(_, exit)| exit.is_some());
    refusals.map(|(finding, _)| finding.clone().prefixed("`zkctl restart` would refuse: ")).collect()
}

fn target(host: &str, login: &Login) -> Target {
    let become_root = if login.sudo { Become::Sudo } else { Become::No };
    let to = Destination::of(host);
    let ssh = Ssh { user: to.user.or(login.user.clone()), port: to.port, become_root, ..Ssh::default() };
    Target::Ssh(to.host, ssh)
}

async fn ask_all(fleet: &Arc<Fleet>, hosts: &[String], login: &Login) -> Vec<Asked> {
    let mut tasks = JoinSet::new();
    for (place, host) in hosts.iter().cloned().enumerate() {
        let (fleet, target) = (Arc::clone(fleet), target(&host, login));
        tasks.spawn(async move {
            let answer = ask(&fleet, &target).await;
            (place, Asked { host, answer })
        });
    }
    in_order(tasks).await
}

/// Asks a host for its running servers, then for their files.
async fn ask(fleet: &Fleet, target: &Target) -> Result<Seen, String> {
    let host = target.name();
    let answer = |output: Output| {
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.is_ok() { Ok(text) } else { Err(format!("{host}: {}", output.complaint())) }
    };
    let cut_short = || format!("{host}: its answer is incomplete; try again");
    let said = answer(fleet.run_on(target, servers()).await?)?;
    let mut report = read_servers(&said).ok_or_else(cut_short)?;
    let listeners = read_listeners(&said);
    let processes = std::mem::take(&mut report.processes);
    let found: Vec<_> =
        processes.into_iter().map(|process| (wanted(&process, &report.login), process)).collect();
    let readable: Vec<_> = found.iter().filter_map(|(wanted, _)| wanted.clone().ok()).collect();
    let mut beside = Vec::new();
    if !readable.is_empty() {
        let said = answer(fleet.run_on(target, files(&readable)).await?)?;
        beside = read_files(&said).ok_or_else(cut_short)?;
    }
    let mut beside = beside.into_iter();
    let server = |(wanted, process)| ImportedServer::of(process, wanted?, beside.next().unwrap_or_default());
    let mut servers: Vec<Result<ImportedServer, String>> = found.into_iter().map(server).collect();
    servers.retain(|server| !server.as_ref().is_ok_and(|server| is_displaced(server, &listeners)));
    Ok(Seen { report, servers })
}

/// Whether another server has the client port of this one. Any user can start a process with a server's arguments.
fn is_displaced(server: &ImportedServer, listeners: &[(i32, u16)]) -> bool {
    let port = client_port(server);
    listeners.iter().any(|(_, taken)| *taken == port) && !listeners.contains(&(server.process.pid, port))
}

/// The failure when no server was found, with the reason for each host.
fn nothing_found(asked: &[Asked], options: &ImportOptions) -> Failure {
    let mut next = None;
    let mut lines = Vec::new();
    for Asked { host, answer } in asked {
        let seen = match answer {
            Ok(seen) => seen,
            Err(reason) => {
                lines.push(reason.clone());
                continue;
            }
        };
        let report = &seen.report;
        let errors = seen.servers.iter().filter_map(|server| server.as_ref().err());
        lines.extend(errors.map(|reason| format!("{host}: {reason}")));
        let found = seen.servers.iter().flatten().count();
        if let Some(port) = options.port.filter(|_| found > 0) {
            lines.push(format!("{host}: none of its {found} servers has client port {port}"));
        } else if report.hidden && seen.servers.is_empty() {
            lines.push(format!(
                "{host}: a process listens on port 2181, and {} is not permitted to see which process it is",
                report.login
            ));
            next = Some("run the command again with --sudo, or with --user set to the server's user");
        } else if seen.servers.is_empty() && report.contained > 0 && report.idle.is_empty() {
            lines.push(format!("{host}: ZooKeeper runs there in a container, which zkctl does not operate"));
        } else if seen.servers.is_empty() {
            lines.push(format!("{host}: no ZooKeeper server runs there (neither Apache's nor zkctl's)"));
            lines.extend(
                report.idle.iter().map(|file| format!("{host}: {file} is there; is its server stopped?")),
            );
            next = next.or(Some("start the server, or name a host where one runs"));
        }
    }
    let all_failed = asked.iter().all(|host| host.answer.is_err());
    let exit = if all_failed { exit::PARTIAL } else { exit::FAILED };
    let mut failure = Failure::new(exit, lines.join("\n")).state("nothing was changed or written");
    failure.next = next.map(str::to_owned);
    failure
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_asked_like_the_named_hosts() {
        for (named, address, expected) in [
            ("a", "10.0.0.2", "10.0.0.2"),
            ("me@a:2222", "10.0.0.2", "me@10.0.0.2:2222"),
            ("me@a:2222 me@b:2223", "10.0.0.2", "me@10.0.0.2"),
            ("me@a:2222 b:2222", "2001:db8::2", "[2001:db8::2]:2222"),
        ] {
            let named: Vec<String> = named.split(' ').map(str::to_owned).collect();
            assert_eq!(like_named(address.into(), &named), expected);
        }
    }
}
