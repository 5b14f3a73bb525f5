//! `migrate`: switches nodes between Apache ZooKeeper and zkctl's server on the same data, in a rolling restart. After
//! `--finish`, Apache ZooKeeper can be removed from the hosts.

use std::path::Path;

use super::deploy::{ConvergeOptions, Deployment, converge};
use super::session_key::{self, KeyRollout, edited};
use crate::failure::{Failure, exit};
use crate::inventory::{Engine, Inventory, Node, forget_apache, set_engine};
use crate::job::{Context, Job, Outcome, chosen};

/// The data directory of Debian's package.
const DEBIAN: &str = "/var/lib/zookeeper";

/// Switches these nodes, or all, to `engine`.
pub async fn migrate(
    context: &Context,
    options: &ConvergeOptions,
    engine: Engine,
    names: &[String],
) -> Result<Outcome, Failure> {
    let (path, inventory) = context.load()?;
    context.warn(&inventory.warnings);
    let nodes = chosen(&inventory.ensemble, names)?;
    refuse(&nodes, engine)?;
    if engine == Engine::Apache && nodes.iter().any(session_key::has_key) {
        let steps = KeyRollout { context, options, path: &path };
        if let Some(outcome) = session_key::disable_key(&steps, &inventory).await? {
            return Ok(outcome);
        }
    }
    let others_stay = !names.is_empty();
    let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    let before = inventory.text.clone();
    let inventory = match others_stay {
        true => with_running_engines(context, &path, inventory, &names).await?,
        false => inventory,
    };
    let inventory = if nodes.iter().all(|node| node.engine == engine) {
        let verb = if names.len() == 1 { "is" } else { "are" };
        let text = format!("{} {verb} to run {} already", names.join(", "), engine.profile().title);
        context.note(text);
        inventory
    } else {
        edited(&path, &inventory, |file, text, base| set_engine(file, text, base, &names, engine))?
    };
    let is_new = inventory.text != before;
    if engine == Engine::Zkctl && nodes.iter().any(|node| node.engine == Engine::Apache) {
        let text = "JMX ends with Apache's servers. The admin server goes on if zoo.cfg has `admin.*` lines, the metrics for Prometheus if it names their provider";
        context.note(text);
    }
    let (cluster, title) = (&inventory.ensemble.name, engine.profile().title);
    let question = format!("Let {} of cluster {cluster} run {title}?", names.join(", "));
    let deployment = Deployment {
        before: is_new.then_some(before),
        question: Some(question),
        ..Deployment::new("migrate", path, inventory)
    };
    converge(context, options, deployment).await
}

/// The inventory with every other node set to the engine that it runs. An interrupted migration of all nodes has already
/// written the new engine for each.
async fn with_running_engines(
    context: &Context,
    path: &Path,
    mut inventory: Inventory,
    names: &[&str],
) -> Result<Inventory, Failure> {
    let job = Job::new(context, inventory.ensemble.clone());
    let views = job.facts().await;
    job.fleet.close().await;
    for view in views.iter().filter(|view| view.in_inventory && !names.contains(&view.node.name.as_str())) {
        let runs = view.process().map(|process| process.engine);
        if let Some(engine) = runs.filter(|engine| *engine != view.node.engine) {
            let name = [view.node.name.as_str()];
            inventory =
                edited(path, &inventory, |file, text, base| set_engine(file, text, base, &name, engine))?;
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
    let what = format!("{}: the inventory names no Apache ZooKeeper there", node.name);
    let fix = "name its archive in the inventory, `apache: { archive: apache-zookeeper-VERSION-bin.tar.gz }`, and zkctl \
               installs it; or, if it is installed there, `service: { unit: ... }` or `service: { script: ... }`, and \
               `paths: { zoo_cfg: ... }`";
    Err(Failure::new(exit::PREFLIGHT, what).next(fix).state("nothing was changed"))
}

/// Finishes a migration to zkctl: the servers stop using Apache ZooKeeper's files, and session passwords are derived from the
/// cluster's key.
pub async fn finish_migration(
    context: &Context,
    options: &ConvergeOptions,
    names: &[String],
) -> Result<Outcome, Failure> {
    if let Some(name) = names.first() {
        let what = format!("--finish is for the whole cluster, not for {name} alone");
        return Err(Failure::new(exit::USAGE, what));
    }
    let (path, inventory) = context.load()?;
    context.warn(&inventory.warnings);
    let nodes = &inventory.ensemble.nodes;
    if let Some(node) = nodes.iter().find(|node| node.engine == Engine::Apache) {
        let failure = Failure::new(exit::USAGE, format!("{} is still to run Apache ZooKeeper", node.name));
        return Err(failure.next("`zkctl migrate --to zkctl` comes first").state("nothing was changed"));
    }
    let is_debian = |node: &Node| node.paths.data.starts_with(DEBIAN) || node.paths.txlog.starts_with(DEBIAN);
    let purge = match nodes.iter().any(is_debian) {
        true => format!(". Do not purge Debian's package: that deletes {DEBIAN}, where the data are"),
        false => String::new(),
    };
    let forgotten = edited(&path, &inventory, forget_apache)?;
    let steps = KeyRollout { context, options, path: &path };
    context.note(
        "the inventory forgets how Apache's servers are started, and new sessions get passwords that need a key. Every server \
         restarts twice for that",
    );
    let outcome = session_key::enable_key(&steps, &inventory.text, forgotten).await?;
    if outcome.is_complete(options) {
        let text = format!("Apache ZooKeeper can be removed from the hosts{purge}");
        context.note(text);
    }
    Ok(outcome)
}
