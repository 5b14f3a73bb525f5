//! Commands that change nothing: `status`, `render`, and `lint` of inventories.

pub(crate) mod audit;
mod causes;
pub(crate) mod fan_out;
mod monitoring;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::base::durable::{self, Access};
use crate::base::failure::{Failure, exit};
use crate::base::{git_ignore, planted};
use crate::hosts::agent::earlier_wording::Silence;
use crate::hosts::agent::has_systemd;
use crate::hosts::agent::protocol::NodeFacts;
use crate::hosts::facts::{self, ClientPorts, NodeView};
use crate::hosts::transport::{FactsTimeout, Fleet};
use crate::identity::{Inquiry, Project, unfinished_move};
use crate::inventory::{self, Connection, InventoryError, Manager, Node};
use crate::planner::causes::add_danger;
use crate::planner::render::Renderer;
use crate::planner::status::{Health, Status, status, status_without_deploy};
use crate::runner::event::Event;
use crate::runner::job::{Context, chosen, load_failure, renderer};

/// Timeout of each query when busy hosts are asked again, because the health would be unknown without them.
const BUSY_HOST_TIMEOUT: Duration = Duration::from_secs(10);

/// The release that each running server was installed as, such as `0.2.0-27bcd093b120`, by node.
pub type Builds = BTreeMap<String, String>;

/// All that `status` shows.
pub struct Examination {
    pub status: Status,
    pub builds: Builds,
    /// Causes and warnings that do not change the health.
    pub notes: Vec<String>,
}

/// `status`: everything is asked in parallel.
///
/// With names, only these nodes are listed; the summary is about all.
pub async fn examine(context: &Context, names: &[String]) -> Result<Examination, Failure> {
    let fleet = Arc::new(Fleet::new(Arc::clone(&context.transport)));
    let status = survey(context, &fleet, names).await;
    fleet.close().await;
    status
}

/// The status of `examine`, over connections that stay open.
pub async fn show_through(
    context: &Context,
    fleet: &Arc<Fleet>,
    names: &[String],
) -> Result<Status, Failure> {
    Ok(survey(context, fleet, names).await?.status)
}

async fn survey(context: &Context, fleet: &Arc<Fleet>, names: &[String]) -> Result<Examination, Failure> {
    let (_, inventory) = context.inventory()?;
    let named = chosen(&inventory.ensemble, names)?;
    let ensemble = &inventory.ensemble;
    // A server that takes only TLS would not answer in plaintext, and would log a warning.
    let is_asked = |node: &&Node| ensemble.connection != Connection::Local && !node.takes_only_tls();
    let remote = ensemble.nodes.iter().filter(is_asked).cloned().collect();
    let project = &Project::open(&context.directory, &inventory);
    let inquiry = Inquiry { fleet, ensemble, project };
    let (mut views, client_ports) = tokio::join!(
        inquiry.gather(true, FactsTimeout::InAll(facts::STATUS_TIMEOUT)),
        ClientPorts::ask(&context.transport, remote),
    );
    let is_slow = |view: &NodeView| view.facts.as_ref().is_err_and(|why| why.is_connected);
    let is_unknown = status(ensemble, &views).health == Health::Unknown;
    let crowded: Vec<&NodeView> = views.iter().filter(|view| is_unknown && needs_newer_agent(view)).collect();
    for view in &crowded {
        if let Err(why) = fleet.bring_agent(ensemble, &view.node).await {
            context.warning(format!("{}: {why}", view.node.name));
        }
    }
    if !crowded.is_empty() || (is_unknown && views.iter().any(is_slow)) {
        views = inquiry.gather(true, FactsTimeout::ForAnswers(BUSY_HOST_TIMEOUT)).await;
    }
    client_ports.add_to(&mut views);
    let older = || Some(inquiry.refused_as_older(&views)?.for_status());
    let mut status = match unfinished_move::finding(project, ensemble).map(|it| it.to_string()).or_else(older)
    {
        Some(reason) => status_without_deploy(ensemble, &views, &reason),
        None => status(ensemble, &views),
    };
    add_danger(&mut status, inquiry.second_ensemble(&views).await);
    let notes = causes::explain(&mut status, fleet, ensemble, &views, context.argument.as_deref()).await;
    status.nodes.retain(|row| names.is_empty() || named.iter().any(|node| node.name == row.node));
    let build = |view: &NodeView| Some((view.node.name.clone(), view.process()?.release.clone()?));
    Ok(Examination { status, builds: views.iter().filter_map(build).collect(), notes })
}

/// Whether a server has closed the connection of an earlier release's agent, which cannot get past `maxClientCnxns`, or takes
/// only TLS on a host without an agent.
fn needs_newer_agent(view: &NodeView) -> bool {
    let is_closed = |facts: &NodeFacts| facts.answer.silence() == Some(Silence::Closed);
    let is_crowded =
        view.runs(|engine| engine.takes_admin_commands) && view.facts.as_deref().is_ok_and(is_closed);
    let (members, my_id) = (view.members().unwrap_or_default().to_dynamic_text(), view.node.sid.to_string());
    let client =
        view.zoo_cfg().and_then(|text| crate::hosts::agent::client_of_member(text, &members, Some(&my_id)));
    let has_only_tls = client.is_some_and(|(_, only_tls)| only_tls);
    view.host.agent.is_none() && (is_crowded || (view.is_running() && has_only_tls && view.srvr().is_none()))
}

/// The errors and warnings of an inventory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Linted {
    pub errors: Vec<String>,
    pub warnings: Vec<String>,
}

/// `lint` of an inventory. No host is asked, and no secret is looked up.
pub fn lint(file: &Path) -> Result<Linted, Failure> {
    let inventory = match inventory::load(file) {
        Ok(inventory) => inventory,
        Err(InventoryError::Invalid(problems)) => {
            let errors = problems.iter().map(ToString::to_string).collect();
            return Ok(Linted { errors, ..Linted::default() });
        }
        Err(unreadable) => return Err(load_failure(file, &unreadable)),
    };
    let ensemble = &inventory.ensemble;
    let renderer = Renderer::new(None).map_err(|e| Failure::new(exit::FAILED, e.to_string()))?;
    let (errors, warnings) = renderer.examine(ensemble);
    let warnings = inventory.warnings.iter().map(ToString::to_string).chain(warnings);
    Ok(Linted { errors: errors.iter().map(ToString::to_string).collect(), warnings: warnings.collect() })
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rendering {
    /// Node and file name, as a relative path.
    pub name: PathBuf,
    /// Its content; secrets are hidden unless it was written to a file.
    pub content: String,
}

/// `render`: every file of every node, written below a directory if one is named.
pub fn render(
    context: &Context,
    templates: Option<&Path>,
    to: Option<&Path>,
) -> Result<Vec<Rendering>, Failure> {
    let (_, inventory) = context.inventory()?;
    context.warn(&inventory.warnings);
    let mut ensemble = inventory.ensemble;
    let renderer = renderer(&mut ensemble, templates)?;
    context.report_all(renderer.warnings(&ensemble), Event::Warning);
    let invalid = |e: crate::planner::render::RenderError| Failure::new(exit::INVALID, e.to_string());
    let mut out = Vec::new();
    for node in &ensemble.nodes {
        let files = renderer.render(&ensemble, node, &ensemble.members()).map_err(invalid)?;
        let unit = node.unit(&ensemble.name);
        // zkctl does not write the unit of a foreign server, and a plain process has none.
        let has_unit = match node.service.manager {
            Manager::Auto => ensemble.connection != Connection::Local || has_systemd(),
            manager => manager == Manager::Systemd,
        };
        let unit = (has_unit && !node.is_foreign()).then_some((unit.as_str(), files.unit));
        let files =
            [("zoo.cfg", files.zoo_cfg), ("myid", files.my_id)].into_iter().chain(unit).chain(files.apache);
        for (name, content) in files {
            let name = Path::new(&node.name).join(name);
            if let Some(to) = to {
                let path = to.join(&name);
                let secret = renderer.is_secret(&content);
                write(&path, &content, secret)
                    .map_err(|e| Failure::new(exit::FAILED, format!("{}: {e}", path.display())))?;
                context.report_all(
                    secret.then(|| git_ignore::warning(&path, "a secret")).flatten(),
                    Event::Warning,
                );
            }
            out.push(Rendering { name, content: renderer.mask(&content) });
        }
    }
    Ok(out)
}

/// `render --monitoring`: the files for Prometheus and Grafana, written into a directory if one is named.
pub fn render_monitoring(context: &Context, to: Option<&Path>) -> Result<Vec<Rendering>, Failure> {
    let (file, inventory) = context.inventory()?;
    let file = file.strip_prefix(&context.directory).unwrap_or(&file);
    let Some(files) = monitoring::files(&inventory.ensemble, file) else {
        let text = "no server has a port for its metrics; add `metrics_port: 7000` to the inventory's `defaults`, and deploy. \
                    Nodes that share a host each need their own `metrics_port`";
        return Err(Failure::new(exit::INVALID, text));
    };
    for node in inventory.ensemble.nodes.iter().filter(|node| node.metrics_port().is_none()) {
        context.warning(format!(
            "{} is not monitored, because it has no `metrics_port`; add one to the inventory, deploy, and render again",
            node.name
        ));
    }
    let mut out = Vec::new();
    for (name, content) in files {
        if let Some(path) = to.map(|to| to.join(name)) {
            write(&path, &content, false)
                .map_err(|e| Failure::new(exit::FAILED, format!("{}: {e}", path.display())))?;
        }
        out.push(Rendering { name: name.into(), content });
    }
    Ok(out)
}

/// Writes a file. One that holds secrets is for its owner only.
fn write(path: &Path, content: &str, secret: bool) -> std::io::Result<()> {
    planted::refuse_redirection(path)?;
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    durable::replace(&durable::followed(path), content, Access::Mode(if secret { 0o600 } else { 0o644 }))
}
