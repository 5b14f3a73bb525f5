//! `migrate`: switches nodes between Apache ZooKeeper and zkctl's server on the same data, in a rolling restart.

pub(crate) mod carry;
pub(super) mod finish;
pub(crate) mod observed;
mod session_key;

use std::path::{Path, PathBuf};

use self::carry::Carried;
use super::deploy::secret_file::{SecretFile, reference};
use super::deploy::{Deployment, converge};
use crate::base::failure::{Failure, exit};
use crate::base::finding::Verdict;
use crate::engine::JVM_OPTIONS;
use crate::features::check::other_engine;
use crate::hosts::agent::protocol::ProcessFacts;
use crate::hosts::facts::NodeView;
use crate::identity::DeployRequest;
use crate::inventory::edited::edited;
use crate::inventory::jvm_settings;
use crate::inventory::{Engine, Inventory, Node, StartMethod, secrets, set_engine};
use crate::runner::job::{Context, Job, Outcome, chosen, renderer};

/// Switches these nodes, or all, to `engine`.
pub async fn migrate(
    context: &Context,
    request: &DeployRequest,
    engine: Engine,
    names: &[String],
) -> Result<Outcome, Failure> {
    let (path, inventory) = context.inventory()?;
    context.warn(&inventory.warnings);
    let nodes = chosen(&inventory.ensemble, names)?;
    refuse(&nodes, engine)?;
    let others_stay = !names.is_empty();
    let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    let job = Job::new(context, &inventory);
    let views = job.facts().await;
    if engine == Engine::Apache && session_key::may_be_in_use(&inventory, &views) {
        job.fleet.close().await;
        if !session_key::is_disabled(&inventory) {
            prove_early(context, request, &with_engine(&path, &inventory, &names, engine)?).await?;
        }
        return session_key::disable(context, request, &path, inventory).await;
    }

    let before = inventory.text.clone();
    let mut inventory = with_running_engines(&path, inventory, &views, &names)?;
    let mut secret_files = Vec::new();
    if engine == Engine::Zkctl {
        let of_jvm =
            carry::settings(&inventory.ensemble, &views, &names, |key| context.approver.accepts_setting(key));
        inventory =
            with_settings(context, &path, inventory, of_jvm, "from the command line of", &mut secret_files)?;
        let seen = observed::settings(&job, &inventory.ensemble, &views, &names).await;
        inventory = with_settings(context, &path, inventory, seen, "to stay like", &mut secret_files)?;
    } else {
        let needed = observed::settings_for_return(&inventory.ensemble, &names);
        let source = "to keep the admin port on loopback with";
        inventory = with_settings(context, &path, inventory, needed, source, &mut secret_files)?;
    }
    job.fleet.close().await;
    if nodes.iter().all(|node| node.engine == engine) {
        let verb = if names.len() == 1 { "is" } else { "are" };
        let text = format!("{} {verb} to run {} already", names.join(", "), engine.profile().title);
        context.note(text);
    } else {
        inventory = with_engine(&path, &inventory, &names, engine)?;
    }
    let is_new = inventory.text != before;
    report_limits(context, &nodes, engine, &views);
    let (cluster, title) = (&inventory.ensemble.name, engine.profile().title);
    let question = format!("Let {} of cluster {cluster} run {title}?", names.join(", "));
    let start = MigrationStart { path: path.clone(), text: before.clone(), views };
    let deployment = Deployment {
        before: is_new.then_some(before),
        question: Some(question),
        subject: others_stay.then(|| nodes.iter().map(|node| node.name.clone()).collect()),
        secret_files,
        after_engine_rollback: Some(Box::new(move |inventory, views| {
            start.after_engine_rollback(inventory, views)
        })),
        ..Deployment::new("migrate", path, inventory)
    };
    converge(context, request, deployment).await
}

/// The inventory with these settings. `source` begins the note about each. Files for secrets are added to `secret_files`.
fn with_settings(
    context: &Context,
    path: &Path,
    mut inventory: Inventory,
    settings: Vec<Carried>,
    source: &str,
    secret_files: &mut Vec<SecretFile>,
) -> Result<Inventory, Failure> {
    for carried in settings {
        let secret = &carried.setting.1;
        let file = if secret.is_empty() { None } else { carried.secret_file(path) };
        let file = file
            .map(|file| SecretFile::new(file, secret.clone(), "a secret of Apache ZooKeeper"))
            .transpose()?;
        let value = file.as_ref().map_or_else(|| secrets::literal(secret), |file| reference(&file.path));
        secret_files.extend(file);
        let write = |file: &str, text: &str, base: &Path| {
            carried.write((file, text, base), &inventory.ensemble, &value)
        };
        inventory = edited(path, &inventory.text, write)?;
        let whose = carried.node.map(|name| format!(" of {name}")).unwrap_or_default();
        let setting = jvm_settings::listed(&[carried.setting]);
        context.note(format!("{source} Apache ZooKeeper, `config`{whose} gets {setting}"));
    }
    Ok(inventory)
}

/// The inventory and the facts when a migration began.
struct MigrationStart {
    path: PathBuf,
    text: String,
    views: Vec<NodeView>,
}

impl MigrationStart {
    /// The text of the inventory that names the engines which run now. `None` unless a node has got its previous engine back.
    fn after_engine_rollback(
        &self,
        inventory: &Inventory,
        views: &[NodeView],
    ) -> Result<Option<String>, Failure> {
        if !views.iter().any(|view| self.is_rolled_back(view)) {
            return Ok(None);
        }
        let has_first_engine =
            |view: &NodeView| view.last_engine() == self.first_process(view).map(|process| process.engine);
        let inventory = if views.iter().all(has_first_engine) {
            // No node has migrated, so the carried settings are taken back too.
            edited(&self.path, &self.text, |_, text, _| Ok(text.to_owned()))?
        } else {
            inventory.clone()
        };
        Ok(Some(with_running_engines(&self.path, inventory, views, &[])?.text))
    }

    /// Whether a node runs a new process of the engine that it was to leave.
    fn is_rolled_back(&self, view: &NodeView) -> bool {
        let (Some(now), Some(first)) = (view.process(), self.first_process(view)) else { return false };
        now.engine != view.node.engine && now.pid != first.pid
    }

    /// The server that ran on a node when the migration began.
    fn first_process(&self, view: &NodeView) -> Option<&ProcessFacts> {
        self.views.iter().find(|first| first.node.name == view.node.name)?.process()
    }
}

/// Tells what the migration of these nodes cannot take along.
fn report_limits(context: &Context, nodes: &[Node], engine: Engine, views: &[NodeView]) {
    let moving = || nodes.iter().filter(|node| node.engine != engine);
    if engine == Engine::Apache {
        let has_script = |node: &&Node| {
            matches!(node.service.apache, Some(StartMethod::Script(_) | StartMethod::Commands(_)))
        };
        let flags = |node: &Node| node.config.keys().any(|key| jvm_settings::is_jvm_only(key));
        if moving().filter(has_script).any(flags) {
            context.note(format!(
                "zkctl gives Apache ZooKeeper the JVM flags in {JVM_OPTIONS}; if a boot script, a supervisor or anything else also \
                 runs zkServer.sh, add these flags to java.env"
            ));
        }
        return;
    }
    if moving().next().is_some() {
        let text = "JMX and Java agents will no longer be available once Apache's servers are replaced";
        context.note(text);
    }
    let is_stopped = |node: &&Node| {
        views.iter().any(|view| view.node.name == node.name && view.is_deployed() && !view.is_running())
    };
    for node in moving().filter(is_stopped) {
        context.warning(format!(
            "{} is not running, so its JVM flags are not known; if those flags include ZooKeeper settings, start the \
             server first",
            node.name
        ));
    }
}

fn with_engine(
    path: &Path,
    inventory: &Inventory,
    names: &[&str],
    engine: Engine,
) -> Result<Inventory, Failure> {
    edited(path, &inventory.text, |file, text, base| set_engine(file, text, base, names, engine))
}

/// Refuses now what would be refused only after the restarts that disable the session key.
async fn prove_early(context: &Context, request: &DeployRequest, wanted: &Inventory) -> Result<(), Failure> {
    let mut ensemble = wanted.ensemble.clone();
    let renderer = renderer(&mut ensemble, request.template_dir.as_deref())?;
    let job = Job::for_ensemble(context, wanted, ensemble);
    let found = other_engine::prove(&job, &renderer, &job.facts().await, &[]).await;
    job.end(Verdict::refusing(exit::PREFLIGHT, found).result()).await
}

/// The inventory with every other node set to the engine that it runs. An interrupted migration of all nodes has already
/// written the new engine for each.
fn with_running_engines(
    path: &Path,
    mut inventory: Inventory,
    views: &[NodeView],
    names: &[&str],
) -> Result<Inventory, Failure> {
    for view in views.iter().filter(|view| view.in_inventory && !names.contains(&view.node.name.as_str())) {
        if let Some(process) = view.process()
            && inventory.ensemble.node(&view.node.name).is_some_and(|node| node.engine != process.engine)
        {
            inventory = with_engine(path, &inventory, &[&view.node.name], process.engine)?;
        }
    }
    Ok(inventory)
}

/// Refuses a migration to Apache ZooKeeper for nodes that have none.
fn refuse(nodes: &[Node], engine: Engine) -> Result<(), Failure> {
    if engine == Engine::Zkctl {
        // Settings that zkctl does not have are found when the files are rendered.
        return Ok(());
    }
    let Some(node) = nodes.iter().find(|node| !node.has_apache()) else { return Ok(()) };
    let what = format!("{}: the inventory does not say how to run Apache ZooKeeper on this node", node.name);
    let fix = "to have zkctl install Apache ZooKeeper, name the archive in the inventory: `apache: { archive: \
               apache-zookeeper-VERSION-bin.tar.gz }`. If Apache ZooKeeper is already installed, set `unit`, `script` or \
               `start` in `service`, and also set `paths: { zoo_cfg: ... }`";
    Err(Failure::new(exit::PREFLIGHT, what).next(fix).state("nothing was changed"))
}
