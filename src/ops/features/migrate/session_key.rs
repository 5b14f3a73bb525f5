//! The first run of the way back to Apache ZooKeeper, whose servers refuse keyed session passwords.

use std::path::Path;

use crate::base::failure::{Failure, exit};
use crate::features::deploy::{Deployment, converge};
use crate::hosts::facts::NodeView;
use crate::identity::DeployRequest;
use crate::inventory::Inventory;
use crate::inventory::session_key::{KEY_FROM, KEY_OPTIONAL, NEVER, has_key, with_config};
use crate::planner::protections::{Adoption, has_read};
use crate::planner::secret_stage::{Stage, deployed_zoo_cfg};
use crate::runner::job::{Context, Outcome};
use zkctl_proto::config::Properties;

/// Whether the inventory gives new sessions the passwords of Apache ZooKeeper.
pub(super) fn is_disabled(inventory: &Inventory) -> bool {
    inventory.ensemble.nodes.iter().all(|node| node.has_setting(KEY_FROM, NEVER))
}

/// Whether a server may issue keyed passwords, now or after a restart.
pub(super) fn may_be_in_use(inventory: &Inventory, views: &[NodeView]) -> bool {
    let key = |view: &NodeView| Some(Stage::of(&Properties::parse("", deployed_zoo_cfg(view)?).ok()?).key);
    let may_issue = |view: &NodeView| {
        let Ok(facts) = &view.facts else { return true };
        match deployed_zoo_cfg(view) {
            _ if view.runs(|engine| !engine.reads_zkctl_settings) => false,
            Some(zoo_cfg) => key(view).is_none_or(|key| key >= Adoption::Used) || !has_read(facts, zoo_cfg),
            None => view.is_running() || !facts.unreadable_files.is_empty(),
        }
    };
    if inventory.ensemble.nodes.iter().any(has_key) {
        return !is_disabled(inventory) || views.iter().any(may_issue);
    }
    views.iter().any(|view| key(view) > Some(Adoption::Off)) && views.iter().any(may_issue)
}

/// Makes new sessions use Apache ZooKeeper's passwords again. The migration cannot follow in the same run, so this fails even when all
/// servers have switched.
pub(super) async fn disable(
    context: &Context,
    request: &DeployRequest,
    path: &Path,
    current: Inventory,
) -> Result<Outcome, Failure> {
    context.note(
        "sessions have passwords that Apache's servers refuse. The first step gives new sessions compatible passwords",
    );
    let (inventory, before) = match is_disabled(&current) {
        true => (current, None),
        false => (
            with_config(path, &current.text, &[(KEY_OPTIONAL, "true"), (KEY_FROM, NEVER)])?,
            Some(current.text),
        ),
    };
    let deployment = Deployment { before, ..Deployment::new("migrate", path.to_owned(), inventory) };
    let outcome = converge(context, request, deployment).await?;
    if outcome.refused.is_some() || request.dry_run || !outcome.plan.later.is_empty() {
        return Ok(outcome);
    }
    let what = "zkctl's servers keep running for now: Apache's servers would refuse the sessions that have been opened so far";
    let next = "restart your clients, or wait until they have new sessions; then run the command again";
    Err(Failure::new(exit::PARTIAL, what).next(next))
}
