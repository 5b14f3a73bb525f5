//! Enables and disables the cluster's session key, from which servers derive session passwords.
//!
//! Either takes two rolling restarts in one plan. After the first, all servers accept both kinds of password. After the second, they
//! issue the new kind. With only one restart, a client could reach a server that refuses the password from another.

use std::path::Path;

use crate::base::clock::utc_now;
use crate::base::failure::{Failure, exit};
use crate::features::deploy::secret_file::{SecretFile, reference};
use crate::features::deploy::{Deployment, converge};
use crate::hosts::facts::{Fact, NodeView};
use crate::identity::DeployRequest;
use crate::inventory::session_key::{
    KEY, KEY_FILE, KEY_FROM, KEY_OPTIONAL, NEVER, Passwords, switched, with_config,
};
use crate::inventory::{Inventory, Node};
use crate::planner::connections::uses_its_zoo_cfg;
use crate::runner::job::{Context, Outcome};

/// A change of the session key's settings.
pub(super) struct KeyRollout<'a> {
    pub(super) context: &'a Context,
    pub(super) request: &'a DeployRequest,
    /// The inventory's file.
    pub(super) path: &'a Path,
    /// The inventory as that file has it.
    pub(super) current: &'a Inventory,
}

impl KeyRollout<'_> {
    /// Deploys `inventory`, and makes new sessions use passwords that are derived from the key.
    pub(super) async fn enable(&self, mut inventory: Inventory) -> Result<Outcome, Failure> {
        let mut new_key = None;
        if !inventory.ensemble.nodes.iter().all(has_key) {
            let file = self.path.with_extension("session.key");
            inventory =
                with_config(self.path, &inventory.text, &[(KEY, &reference(&file)), (KEY_FROM, NEVER)])?;
            if !file.exists() {
                let digits = random_digits()
                    .map_err(|error| Failure::new(exit::FAILED, format!("no key could be made: {error}")))?;
                new_key = Some(SecretFile::new(file, digits, "the cluster's key")?);
            }
        }
        if is_disabled(&inventory) && all_nodes_have(&inventory, KEY_OPTIONAL, "true") {
            // An earlier return to Apache ZooKeeper has left this. Servers with it would take back keyed passwords.
            inventory = with_config(self.path, &inventory.text, &[(KEY_OPTIONAL, "false")])?;
        }
        let must_switch = is_disabled(&inventory) || all_nodes_have(&inventory, KEY_OPTIONAL, "true");
        self.deploy(inventory, new_key, must_switch.then_some(Passwords::Keyed)).await
    }

    /// Makes new sessions use Apache ZooKeeper's passwords again. The migration cannot follow in the same run, so this fails even
    /// when all servers have switched.
    pub(super) async fn disable(&self) -> Result<Outcome, Failure> {
        let outcome = if is_disabled(self.current) {
            self.deploy(self.current.clone(), None, None).await?
        } else {
            self.context.note(
                "sessions have passwords that Apache's servers refuse. The first step gives \
             new sessions compatible passwords: every server restarts twice",
            );
            let inventory = with_config(self.path, &self.current.text, &[(KEY_OPTIONAL, "true")])?;
            self.deploy(inventory, None, Some(Passwords::Apache)).await?
        };
        if !self.is_complete(&outcome) {
            return Ok(outcome);
        }
        let what = "zkctl's servers keep running for now: Apache's servers would refuse the sessions that have been opened so far";
        let next = "restart your clients, or wait until they have new sessions; then run the command again";
        Err(Failure::new(exit::PARTIAL, what).next(next))
    }

    /// Whether the plan was applied on all servers.
    pub(super) fn is_complete(&self, outcome: &Outcome) -> bool {
        self.has_run(outcome) && outcome.plan.later.is_empty()
    }

    fn has_run(&self, outcome: &Outcome) -> bool {
        outcome.refused.is_none() && !self.request.dry_run
    }

    async fn deploy(
        &self,
        inventory: Inventory,
        new_key: Option<SecretFile>,
        then_passwords: Option<Passwords>,
    ) -> Result<Outcome, Failure> {
        if let Some(passwords) = then_passwords {
            // An inventory that cannot be edited between the restarts is refused before the first one.
            switched(self.path, &inventory.text, passwords, &utc_now())?;
        }
        let is_edited = inventory.text != self.current.text;
        let deployment = Deployment {
            before: is_edited.then(|| self.current.text.clone()),
            secret_files: Vec::from_iter(new_key),
            then_passwords,
            ..Deployment::new("migrate", self.path.to_owned(), inventory)
        };
        let outcome = converge(self.context, self.request, deployment).await?;
        if self.has_run(&outcome) && !outcome.plan.later.is_empty() {
            self.context.note(
                "not every server has completed this step, so the next step cannot begin. Run the command again when \
                 all servers are available",
            );
        }
        Ok(outcome)
    }
}

/// Whether the inventory gives a node a session key.
pub(super) fn has_key(node: &Node) -> bool {
    node.config.contains_key(KEY) || node.config.contains_key(KEY_FILE)
}

/// Whether the inventory gives new sessions the passwords of Apache ZooKeeper, though it has a key.
pub(super) fn is_disabled(inventory: &Inventory) -> bool {
    all_nodes_have(inventory, KEY_FROM, NEVER)
}

/// False only if the facts show that a node's server issues Apache ZooKeeper's passwords, and would do so after a restart.
pub(super) fn may_issue_keyed_passwords(view: &NodeView) -> bool {
    let Ok(facts) = &view.facts else { return true };
    if view.runs(|engine| !engine.reads_zkctl_settings) {
        return false;
    }
    let settings = match &facts.decoded().zoo_cfg {
        Fact::Known(settings) => settings,
        Fact::Absent => return view.is_running(),
        Fact::Unreadable(_) | Fact::Corrupt(_) => return true,
    };
    let has_key = settings.get(KEY).is_some() || settings.get(KEY_FILE).is_some();
    let is_disabled = settings.get(KEY_FROM).is_some_and(|entry| entry.value == NEVER);
    (has_key && !is_disabled) || !uses_its_zoo_cfg(facts)
}

fn all_nodes_have(inventory: &Inventory, key: &str, value: &str) -> bool {
    inventory.ensemble.nodes.iter().all(|node| node.config.get(key).is_some_and(|own| own == value))
}

/// A new secret: 64 hexadecimal digits.
pub fn random_digits() -> std::io::Result<String> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes)?;
    Ok(hex::encode(bytes))
}
