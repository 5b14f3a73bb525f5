//! `migrate --finish`: afterwards nothing that a server needs lies in the installation of Apache ZooKeeper, which can then be removed.

use std::collections::BTreeSet;

use crate::base::advice::{Advice, advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::base::finding::{Finding, Verdict};
use crate::base::support::keyed_lines;
use crate::features::check::other_engine::host_files::HostFiles;
use crate::features::check::other_engine::named_files::kerberos_logins;
use crate::features::check::other_engine::settings::settings_of;
use crate::features::deploy::{Deployment, converge};
use crate::hosts::facts::named_files::named;
use crate::hosts::transport::{Command, Target};
use crate::identity::DeployRequest;
use crate::inventory::edited::edited;
use crate::inventory::kerberos::{JAAS, KEYTAB};
use crate::inventory::session_key::{KEY_FROM, KEY_OPTIONAL, NEVER};
use crate::inventory::{
    ACCOUNT, Connection, Engine, Inventory, Node, StartMethod, forget_apache, keep_root, remove_config,
    reset_logs,
};
use crate::runner::job::{Context, Job, Outcome};

/// The data directory of Debian's package.
const DEBIAN: &str = "/var/lib/zookeeper";

/// Finishes a migration to zkctl: the servers stop using Apache ZooKeeper's files, and get the ensemble's secret.
pub async fn finish_migration(
    context: &Context,
    request: &DeployRequest,
    names: &[String],
) -> Result<Outcome, Failure> {
    if let Some(name) = names.first() {
        let what = format!("--finish is for the whole cluster, not for {name} alone");
        return Err(Failure::new(exit::USAGE, what));
    }
    let (path, inventory) = context.inventory()?;
    context.warn(&inventory.warnings);
    let nodes = &inventory.ensemble.nodes;
    if let Some(node) = nodes.iter().find(|node| node.engine == Engine::Apache) {
        let failure =
            Failure::new(exit::USAGE, format!("{} is still configured to run Apache ZooKeeper", node.name));
        return Err(failure
            .advise(advice!("`{}` comes first", zkctl!("migrate", "--to", "zkctl")))
            .state("nothing was changed"));
    }
    let survey = Survey::of(context, &inventory).await?;
    let mut finished =
        edited(&path, &inventory.text, |file, text, base| keep_root(file, text, base, &survey.with_root))?;
    finished = edited(&path, &finished.text, forget_apache)?;
    if !survey.with_root.is_empty() {
        context.note(format!(
            "the inventory gets `service.user: root` for {}; without that line, a deploy moves them to the user `{ACCOUNT}`",
            survey.with_root.join(", ")
        ));
    }
    if !survey.logging_inside.is_empty() {
        let names = Vec::from_iter(survey.logging_inside.iter().map(|node| node.name.as_str()));
        finished = edited(&path, &finished.text, |file, text, base| reset_logs(file, text, base, &names))?;
    }
    for Node { name, paths, .. } in &survey.logging_inside {
        let (old, dir) = (&paths.logs, &paths.dir);
        context.note(format!("{name} will log to {dir}/logs, because {old} belongs to Apache ZooKeeper"));
    }
    if nodes.iter().any(|node| node.has_setting(KEY_FROM, NEVER) || node.has_setting(KEY_OPTIONAL, "true")) {
        // A return to Apache ZooKeeper has left these.
        let keys = [KEY_FROM, KEY_OPTIONAL];
        finished = edited(&path, &finished.text, |file, text, base| remove_config(file, text, base, &keys))?;
    }
    context.note("the settings that start Apache's servers are removed from the inventory");
    let before = (finished.text != inventory.text).then(|| inventory.text.clone());
    let deployment = Deployment { before, ..Deployment::new("migrate", path, finished) };
    let outcome =
        converge(context, &DeployRequest { finishes_migration: true, ..request.clone() }, deployment).await?;
    if outcome.refused.is_some() || request.dry_run || !outcome.plan.later.is_empty() {
        return Ok(outcome);
    }
    if let Some(why) = survey.unknown {
        return Err(Failure::new(exit::PARTIAL, why).next("keep Apache ZooKeeper, and run the command again"));
    }
    for reason in &survey.reasons_to_keep {
        context.note(reason);
    }
    if survey.reasons_to_keep.is_empty() {
        advise_removal(context, nodes);
    }
    if let Some(unit) = nodes.iter().find_map(Node::apache_unit) {
        context.note(format!(
            "if other units require {unit}, make them require zkctl's unit before you remove {unit}"
        ));
    }
    Ok(outcome)
}

fn advise_removal(context: &Context, nodes: &[Node]) {
    let is_debian = |node: &Node| node.paths.data.starts_with(DEBIAN) || node.paths.txlog.starts_with(DEBIAN);
    let purge = if nodes.iter().any(is_debian) {
        format!(". Do not purge Debian's package: purging deletes {DEBIAN}, which contains the data")
    } else {
        String::new()
    };
    context.note(format!("Apache ZooKeeper can be removed from the hosts{purge}"));
}

/// What the hosts have in the installations of Apache ZooKeeper.
#[derive(Default)]
struct Survey<'a> {
    /// The paths that the operator must move first.
    obstacles: Vec<Finding>,
    /// The nodes whose text logs lie there.
    logging_inside: Vec<&'a Node>,
    /// The imported nodes that run as root, and would otherwise get the default account.
    with_root: Vec<&'a str>,
    /// A sentence about each database or server there that is not the cluster's.
    reasons_to_keep: BTreeSet<String>,
    /// Why a host could not be asked.
    unknown: Option<String>,
}

impl<'a> Survey<'a> {
    /// Fails if a server needs anything there but its text logs.
    async fn of(context: &Context, inventory: &'a Inventory) -> Result<Survey<'a>, Failure> {
        let job = Job::new(context, inventory);
        let mut survey = Survey::default();
        for node in &inventory.ensemble.nodes {
            if let Err(why) = survey.add(&job, node).await {
                let name = &node.name;
                survey.unknown = Some(format!(
                    "{name}: cannot tell whether its server needs files of Apache ZooKeeper: {why}"
                ));
            }
        }
        let is_unnamed = |node: &&Node| node.paths.zoo_cfg.is_some() && node.service.user.is_none();
        let unnamed = Vec::from_iter(inventory.ensemble.nodes.iter().filter(is_unnamed));
        if inventory.ensemble.connection == Connection::Ssh && !unnamed.is_empty() {
            // `import` names every other user than root.
            let views = job.facts().await;
            let lacks_root =
                |node: &Node| views.iter().any(|it| it.node.name == node.name && it.host.uid != 0);
            survey
                .with_root
                .extend(unnamed.into_iter().filter(|it| !lacks_root(it)).map(|it| it.name.as_str()));
        }
        let verdict = Verdict::refusing(exit::PREFLIGHT, survey.obstacles.clone());
        job.end(verdict.result().map(|()| survey)).await
    }

    /// Fails if the node's host does not answer.
    async fn add(&mut self, job: &Job<'_>, node: &'a Node) -> Result<(), String> {
        let needed = needed_paths(job, node).await?;
        let commands = node.service.apache.iter().flat_map(StartMethod::entries).map(|(_, command)| command);
        let launcher = Vec::from_iter(commands.chain(node.paths.zoo_cfg.as_deref())).join("\n");
        let values = [node.apache_unit().unwrap_or_default(), &launcher];
        let values = values.into_iter().chain(needed.iter().map(|needed| needed.path.as_str()));
        let script = Command::host_script(include_str!("installations.sh"), values);
        let said = job.fleet.run(&job.ensemble, node, script).await?.into_text()?;
        let keep = format!("keep Apache ZooKeeper on {}", node.host);
        for (key, value) in keyed_lines(&said) {
            match key {
                "inside" => {
                    let (position, installation) = value.split_once(' ').unwrap_or_default();
                    if let Some(needed) =
                        position.parse().ok().and_then(|position: usize| needed.get(position))
                    {
                        self.add_path(node, needed, installation);
                    }
                }
                "database" => self
                    .reasons_to_keep
                    .extend([format!("{keep}: its installation holds another database, in {value}")]),
                "process" => self
                    .reasons_to_keep
                    .extend([format!("{keep}: another server runs from it, as process {value}")]),
                _ => {}
            }
        }
        Ok(())
    }

    fn add_path(&mut self, node: &'a Node, needed: &NeededPath, installation: &str) {
        let Some(steps) = needed.steps_to_move(&node.name) else { return self.logging_inside.push(node) };
        let what = format!(
            "{} would be lost with the installation of Apache ZooKeeper in {installation}",
            needed.path
        );
        self.obstacles.push(Finding::error(what, steps).on(&node.name));
    }
}

/// A path that a node's server uses.
struct NeededPath {
    kind: PathKind,
    /// The keys of the inventory that name it, in backticks.
    keys: String,
    path: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PathKind {
    NodeDirectory,
    Database,
    TextLogs,
    /// A file or directory that a setting names.
    Named,
    /// A keytab or ticket cache that the JAAS file names.
    OfJaasFile,
}

impl NeededPath {
    /// What the operator must do. `None` if the command does it.
    fn steps_to_move(&self, node: &str) -> Option<Advice> {
        let keys = &self.keys;
        let while_stopped = |what: &str| {
            advice!(
                "run `{}`, move {what} into a directory outside the installation, set {keys} of {node} to that directory, and run `{}`",
                zkctl!("stop", node),
                zkctl!("deploy", "--allow-move", node)
            )
        };
        let copy = |place: &str| {
            advice!(
                "copy it to a directory outside the installation, name the copy in {place}, and run `{}`",
                zkctl!("deploy")
            )
        };
        match self.kind {
            PathKind::TextLogs => None,
            PathKind::NodeDirectory => Some(while_stopped("its files")),
            PathKind::Database => Some(while_stopped("`version-2`")),
            PathKind::Named => Some(copy(keys)),
            PathKind::OfJaasFile => Some(copy(&format!("the file that {keys} names"))),
        }
    }
}

async fn needed_paths(job: &Job<'_>, node: &Node) -> Result<Vec<NeededPath>, String> {
    let needed =
        |kind, key: &str, path: &str| NeededPath { kind, keys: format!("`{key}`"), path: path.into() };
    let database = |key: &str, dir: &str| needed(PathKind::Database, key, &format!("{dir}/version-2"));
    let paths = &node.paths;
    let mut out = match paths.data == paths.txlog {
        true => {
            vec![NeededPath { keys: "`paths.data` and `paths.txlog`".into(), ..database("", &paths.data) }]
        }
        false => vec![database("paths.data", &paths.data), database("paths.txlog", &paths.txlog)],
    };
    out.push(needed(PathKind::NodeDirectory, "paths.dir", &paths.dir));
    out.push(needed(PathKind::TextLogs, "paths.logs", &paths.logs));
    let others = [("kerberos.keytab", KEYTAB), ("oraclePath", "oraclePath")];
    let others =
        others.into_iter().filter_map(|(key, setting)| Some((key, node.config.get(setting)?.as_str())));
    out.extend(named(node).into_iter().chain(others).map(|(key, path)| needed(PathKind::Named, key, path)));
    if let Some((_, file)) = named(node).into_iter().find(|(key, _)| *key == JAAS)
        && let Some(config) = settings_of(node)
        && let Ok(bytes) = HostFiles::new(&job.fleet, Target::of(&job.ensemble, node)).read(file).await?
    {
        let logins = kerberos_logins(file, &bytes, &config).into_iter();
        let mut files =
            Vec::from_iter(logins.flat_map(|(_, login)| [login.keytab, login.ticket_cache]).flatten());
        files.sort();
        files.dedup();
        out.extend(files.iter().map(|path| needed(PathKind::OfJaasFile, JAAS, path)));
    }
    out.retain(|needed| needed.path.starts_with('/'));
    Ok(out)
}
