//! Proves that the other engine can start on a node, before any deploy changes the node's engine.
//!
//! The proof reads the node's files over ssh, and changes nothing on the host. So it needs no agent, and runs before consent.

mod database;
pub(crate) mod host_files;
mod installation;
pub(crate) mod named_files;
mod quorum_mechanism;
pub(crate) mod release;
pub(crate) mod settings;

use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::base::support::keyed_lines;
use crate::engine::{INCOMPLETE, release_numbers};
use crate::hosts::agent::configuration;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::named_files::named;
use crate::hosts::transport::{Command, Target};
use crate::inventory::secrets;
use crate::planner::render::Renderer;
use crate::runner::event::Event;
use crate::runner::job::Job;
use host_files::HostFiles;
use zkctl_proto::config::{Draft, ServerConfig, TlsUse, without};
use zkctl_security::{ReadFile, Secrets};

/// What would keep the new server from starting on the nodes that are about to change their engine. Of the other nodes, it
/// examines the key stores and JAAS files. `missing` are the findings of `named_files::look`.
pub(crate) async fn prove(
    job: &Job<'_>,
    renderer: &Renderer,
    views: &[NodeView],
    missing: &[Finding],
) -> Vec<Finding> {
    let mut found = too_old(views);
    for view in views.iter().filter(|view| view.in_inventory && view.facts.is_ok()) {
        let name = &view.node.name;
        let has_files = !missing.iter().any(|finding| finding.nodes.contains(name));
        let demanding = installation::demanding_settings(job, view);
        let entries =
            demanding.iter().flat_map(|(key, value)| installation::entries(key, value, &view.node.config));
        let installed = if changes_engine(view) || !demanding.is_empty() {
            release::of_apache(job, view, &Vec::from_iter(entries)).await
        } else {
            Ok(release::Contents::default())
        };
        let installed = installed.unwrap_or_else(|why| {
            found.push(
                Finding::unknown("which release and which jars its Apache ZooKeeper has", &why).on(name),
            );
            release::Contents::default()
        });
        let mut findings = if changes_engine(view) {
            of_new_engine(job, renderer, view, installed.release, has_files).await
        } else if has_files {
            unusable_files(job, renderer, view).await.unwrap_or_else(|why| {
                vec![Finding::unknown("whether its server can use its key stores and its JAAS file", &why)]
            })
        } else {
            Vec::new()
        };
        findings.extend(installation::findings(view, &demanding, &installed));
        if installed.shows_no_server {
            findings.extend(installation::unseen_jars(job, view, &demanding));
        }
        let findings = findings.into_iter().chain(quorum_mechanism::finding(job, view).await);
        found.extend(findings.map(|finding| finding.on(name)));
    }
    found
}

/// Servers before 3.4.6 misread the first message of every later release in an election, so none can join them.
fn too_old(views: &[NodeView]) -> Vec<Finding> {
    let is_old = |view: &&NodeView| {
        let release = view.srvr().and_then(|srvr| release_numbers(&srvr.version));
        let has_peers = view.members().is_some_and(|list| list.members.len() > 1) || views.len() > 1;
        view.runs_apache() && has_peers && release.is_some_and(|release| release < [3, 4, 6])
    };
    let old: Vec<&str> = views.iter().filter(is_old).map(|view| view.node.name.as_str()).collect();
    let what = format!(
        "this node's server would be unable to join {}, whose Apache ZooKeeper is older than 3.4.6",
        old.join(", ")
    );
    let fix = "first upgrade all servers to a release from 3.4.6 to 3.4.14";
    let is_new = |view: &&NodeView| changes_engine(view) || (view.facts.is_ok() && !view.is_deployed());
    let new = views.iter().filter(|view| view.in_inventory && !old.is_empty()).filter(is_new);
    new.map(|view| Finding::error(&what, fix).on(&view.node.name)).collect()
}

/// What zkctl's server would not find, at once or after a reboot: Apache's launcher may create files, and sets a working directory.
async fn of_launcher(job: &Job<'_>, view: &NodeView, config: &ServerConfig) -> Result<Vec<Finding>, String> {
    let (node, mut out) = (&view.node, Vec::new());
    let paths = &node.paths;
    let dynamic =
        Draft::read("", view.zoo_cfg().unwrap_or_default(), &[]).dynamic_config_file().map(str::to_owned);
    if let Some(path) = dynamic.as_ref().filter(|path| !path.starts_with('/')) {
        out.push(Finding::error(
            format!("dynamicConfigFile is the relative path {path}"),
            format!("write the absolute one into {}", paths.zoo_cfg()),
        ));
    }
    let mut needed = vec![paths.data.clone(), paths.zoo_cfg(), paths.txlog.clone(), paths.logs.clone()];
    needed.extend(named(node).into_iter().map(|(_, path)| path.to_owned()).chain(dynamic));
    if let Some(file) = config.logins.jaas_file.as_ref().filter(|_| node.principal().is_none())
        && let Ok(bytes) = HostFiles::new(&job.fleet, Target::of(&job.ensemble, node)).read(file).await?
    {
        needed.extend(
            named_files::kerberos_logins(file, &bytes, config)
                .into_iter()
                .filter_map(|(_, login)| login.keytab),
        );
        if named_files::has_relative_paths(file, &bytes, config) {
            let fix = advice!(
                "set `user.dir` below `config:` to the directory that the path is relative to; `{}` does that for a running server",
                zkctl!("migrate", "--to", "zkctl")
            );
            out.push(Finding::error(
                format!("{file} names a keytab or ticket cache by a relative path"),
                fix,
            ));
        }
    }
    let command = Command::host_script(include_str!("volatile.sh"), needed);
    let said = job.fleet.run(&job.ensemble, node, command).await?.into_text()?;
    let lost: Vec<&str> =
        keyed_lines(&said).filter(|(key, _)| *key == "volatile").map(|(_, path)| path).collect();
    if !lost.is_empty() {
        let fix = "move these files to a disk (zoo.cfg to /etc/zookeeper, for example), restart Apache ZooKeeper, and \
                   import the ensemble again";
        out.push(Finding::error(
            format!(
                "zkctl's server would not start after a reboot, because a reboot removes {}",
                lost.join(", ")
            ),
            fix,
        ));
    }
    Ok(out)
}

async fn of_new_engine(
    job: &Job<'_>,
    renderer: &Renderer,
    view: &NodeView,
    release: release::Release,
    has_files: bool,
) -> Vec<Finding> {
    let Some(config) = future_config(job, renderer, view) else { return Vec::new() };
    let (node, title) = (view.node.name.clone(), view.node.engine.profile().title);
    let text = format!("checking that {title} can start there");
    job.context.reporter.report(&Event::Working { node: node.clone(), text });
    let mut findings = settings::findings(job, view, &config, release);
    match of_files(job, view, &config, has_files).await {
        Ok(found) => findings.extend(found),
        Err(why) => {
            findings.push(Finding::unknown(&format!("whether {title} can use the node's files"), &why))
        }
    }
    findings.extend(database::finding(job, view, &config, release).await);
    job.context.reporter.report(&Event::Done { node, text: String::new() });
    findings
}

/// The key stores and the JAAS file with which zkctl's server would not start, on a node that keeps its engine. Fails if
/// the host does not answer.
async fn unusable_files(job: &Job<'_>, renderer: &Renderer, view: &NodeView) -> Result<Vec<Finding>, String> {
    let (node, named) = (&view.node, named(&view.node));
    if named.is_empty() || node.engine.profile().runs_on_jvm {
        return Ok(Vec::new());
    }
    let Some(config) = future_config(job, renderer, view) else { return Ok(Vec::new()) };
    let mut files = HostFiles::new(&job.fleet, Target::of(&job.ensemble, node));
    let is_named = |file: &str| named.iter().any(|(_, path)| *path == file);
    let mut out = Vec::new();
    if config.logins.jaas_file.as_deref().is_some_and(is_named) {
        out.extend(named_files::of_jaas(&mut files, node.engine, &config, false).await?);
    }
    for settings in TlsUse::needed(&config).into_iter().map(|purpose| purpose.settings(&config)) {
        if is_named(&settings.key_store.location) {
            // Only the server can resolve a relative path, and the deploy brings the files of the `tls` section.
            let load = |read: ReadFile<'_>| {
                let is_known = std::cell::Cell::new(true);
                let noting = |path: &str| {
                    is_known.set(is_known.get() && is_named(path));
                    read(path)
                };
                Secrets::load(&settings, &noting).err().filter(|_| is_known.get())
            };
            let why = files.with(load).await?;
            out.extend(
                why.map(|why| {
                    Finding::error(format!("its server could not use its certificates: {why}"), "")
                }),
            );
        }
    }
    out.dedup();
    Ok(out)
}

/// Whether the node's server is, or last was, of another engine than the inventory names.
fn changes_engine(view: &NodeView) -> bool {
    view.last_engine().is_some_and(|last| last != view.node.engine)
}

/// The settings of the new server. Passwords that the inventory leaves out stay in a zoo.cfg that zkctl did not write.
fn future_config(job: &Job<'_>, renderer: &Renderer, view: &NodeView) -> Option<ServerConfig> {
    let rendered = renderer.render(&job.ensemble, &view.node, &job.ensemble.members()).ok()?;
    let kept = view.zoo_cfg().filter(|_| view.node.paths.zoo_cfg.is_some()).unwrap_or_default();
    let kept = without(kept, |key| !secrets::is_secret(key) || key.starts_with("zkctl."));
    configuration(Some(&format!("{kept}\n{}", rendered.zoo_cfg)))
}

/// Problems with the files that the settings name, and marks of an incomplete database. Fails if the host does not answer.
async fn of_files(
    job: &Job<'_>,
    view: &NodeView,
    config: &ServerConfig,
    has_files: bool,
) -> Result<Vec<Finding>, String> {
    let node = &view.node;
    let mut files = HostFiles::new(&job.fleet, Target::of(&job.ensemble, node));
    let mut out = if view.was_foreign() { of_launcher(job, view, config).await? } else { Vec::new() };
    if has_files {
        // Certificates of the `tls` section are checked, and if necessary issued, where they are deployed.
        let is_pending = job.ensemble.tls.is_some()
            && (node.engine.profile().reads_zkctl_settings
                || files.read(&node.paths.certificate()).await?.is_err());
        if !is_pending {
            out.extend(named_files::of_stores(&mut files, node.engine, config, &node.address).await?);
        }
        // The deploy writes the JAAS file of `kerberos`.
        if node.principal().is_none() {
            out.extend(named_files::of_jaas(&mut files, node.engine, config, node.needs_archive()).await?);
        }
    }
    for mark in INCOMPLETE.iter().filter(|_| !node.engine.profile().reads_zkctl_settings) {
        let path = format!("{}/version-2/{mark}", node.paths.data);
        if files.read(&path).await?.is_ok() {
            let what = format!(
                "{path} marks the database as incomplete, but Apache ZooKeeper would ignore the marker and vote in elections"
            );
            out.push(Finding::error(what, "let zkctl's server run until it serves clients, then try again"));
        }
    }
    Ok(out)
}
