//! Enables and disables the cluster's session key, from which servers derive session passwords.
//!
//! Both take several rolling restarts. Each finishes on all servers before the next begins; otherwise a client could reach a
//! server that refuses the password from another.

use std::path::Path;
use std::sync::Arc;

use super::deploy::{ConvergeOptions, Deployment, converge};
use super::secret_file::{SecretFile, reference};
use crate::clock::utc_now;
use crate::event::{Approval, Approver, Question};
use crate::failure::{Failure, exit};
use crate::inventory::{EditError, Inventory, Node, base_of, of_text, set_config};
use crate::job::{Context, Outcome};

/// The secret from which passwords are made.
const KEY: &str = "zkctl.session.key";
/// The time from which new sessions get such passwords.
const KEY_FROM: &str = "zkctl.session.keyFrom";
/// Whether Apache ZooKeeper's passwords are accepted too.
const KEY_OPTIONAL: &str = "zkctl.session.keyOptional";

/// What every step works with.
pub(super) struct KeyRollout<'a> {
    pub(super) context: &'a Context,
    pub(super) options: &'a ConvergeOptions,
    /// The inventory.
    pub(super) path: &'a Path,
}

impl KeyRollout<'_> {
    /// Deploys a new inventory. `before` is the file's current text.
    async fn take(
        &self,
        context: &Context,
        before: &str,
        new: Inventory,
        key: Option<SecretFile>,
    ) -> Result<Outcome, Failure> {
        let secret_files = Vec::from_iter(key);
        let before = (before != new.text).then(|| before.to_owned());
        let deployment =
            Deployment { before, secret_files, ..Deployment::new("migrate", self.path.to_owned(), new) };
        converge(context, self.options, deployment).await
    }

    /// Deploys further settings, under the consent given for the first step.
    async fn next(&self, settings: &[(&str, &str)]) -> Result<Outcome, Failure> {
        let approver = Arc::new(AlreadyApproved(Arc::clone(&self.context.approver)));
        let context = Context { approver, ..self.context.clone() };
        let inventory = crate::job::read(self.path)?;
        let new = edited(self.path, &inventory, |file, text, base| set_config(file, text, base, settings))?;
        self.take(&context, &inventory.text, new, None).await
    }

    /// Tells the operator that the next step waits for servers that missed this one.
    fn wait(&self, outcome: &Outcome) {
        if outcome.refused.is_none() && !self.options.dry_run {
            self.context.note("not every server has taken this step, and the next one waits for them. Run the command again then");
        }
    }
}

impl Outcome {
    /// Whether the plan was applied on all servers.
    pub(super) fn is_complete(&self, options: &ConvergeOptions) -> bool {
        self.refused.is_none() && !options.dry_run && self.plan.later.is_empty()
    }
}

/// Approves the later steps of a rollout, except questions that need a typed answer.
struct AlreadyApproved(Arc<dyn Approver>);

impl Approver for AlreadyApproved {
    fn approve(&self, question: &Question) -> Approval {
        if question.typed.is_some() { self.0.approve(question) } else { Approval::Yes }
    }

    fn allows_older_inventory(&self) -> bool {
        self.0.allows_older_inventory()
    }
}

/// Whether a node has a session key.
pub(super) fn has_key(node: &Node) -> bool {
    [KEY, "zkctl.session.keyFile"].iter().any(|key| node.config.contains_key(*key))
}

/// Whether all nodes have this value for a setting.
fn says(inventory: &Inventory, key: &str, value: &str) -> bool {
    inventory.ensemble.nodes.iter().all(|node| node.config.get(key).is_some_and(|own| own == value))
}

/// Whether the inventory gives new sessions the passwords of Apache ZooKeeper, though it has a key.
pub(super) fn is_disabled(inventory: &Inventory) -> bool {
    says(inventory, KEY_FROM, "never")
}

/// Makes new sessions use passwords derived from the key. `new` is the inventory to deploy with it.
pub(super) async fn enable_key(
    steps: &KeyRollout<'_>,
    before: &str,
    new: Inventory,
) -> Result<Outcome, Failure> {
    let lacks_key = !new.ensemble.nodes.iter().all(has_key);
    let file = steps.path.with_extension("session.key");
    let is_new = lacks_key && !file.exists();
    let key = is_new.then(|| {
        let digits = random_digits()
            .map_err(|error| Failure::new(exit::FAILED, format!("no key could be made: {error}")))?;
        SecretFile::new(file.clone(), digits, "the cluster's key")
    });
    let value = reference(&file);
    let settings: &[_] = if lacks_key { &[(KEY, value.as_str()), (KEY_FROM, "never")] } else { &[] };
    let inventory = edited(steps.path, &new, |file, text, base| set_config(file, text, base, settings))?;
    let outcome = steps.take(steps.context, before, inventory.clone(), key.transpose()?).await?;
    if !outcome.is_complete(steps.options) {
        steps.wait(&outcome);
        return Ok(outcome);
    }
    if !says(&inventory, KEY_FROM, "never") && !says(&inventory, KEY_OPTIONAL, "true") {
        return Ok(outcome);
    }
    let outcome = steps.next(&[(KEY_FROM, &utc_now()), (KEY_OPTIONAL, "false")]).await?;
    if !outcome.is_complete(steps.options) {
        steps.wait(&outcome);
    }
    Ok(outcome)
}

/// Makes new sessions use Apache ZooKeeper's passwords again. `None` if they already do.
pub(super) async fn disable_key(
    steps: &KeyRollout<'_>,
    inventory: &Inventory,
) -> Result<Option<Outcome>, Failure> {
    let is_last = is_disabled(inventory);
    if !is_last {
        steps.context.note("sessions have passwords that Apache's servers refuse. First new sessions get others: every server restarts twice");
    }
    let settings: &[(&str, &str)] = if is_last { &[] } else { &[(KEY_OPTIONAL, "true")] };
    let new = edited(steps.path, inventory, |file, text, base| set_config(file, text, base, settings))?;
    let mut outcome = steps.take(steps.context, &inventory.text, new, None).await?;
    if !is_last && outcome.is_complete(steps.options) {
        outcome = steps.next(&[(KEY_FROM, "never")]).await?;
    }
    if !outcome.is_complete(steps.options) {
        // A dry run shows only the first step.
        steps.wait(&outcome);
        let goes_on =
            is_last && steps.options.dry_run && outcome.plan.is_empty() && outcome.plan.later.is_empty();
        return Ok((!goes_on).then_some(outcome));
    }
    if is_last && !outcome.done {
        return Ok(None);
    }
    let what = "zkctl's servers go on for now: sessions from before this moment would end with Apache's";
    let next = "restart your clients, or wait until they have new sessions; then run the command again";
    Err(Failure::new(exit::PARTIAL, what).next(next))
}

/// Applies an edit to the inventory's text, and parses the result.
pub(super) fn edited(
    path: &Path,
    inventory: &Inventory,
    edit: impl FnOnce(&str, &str, &Path) -> Result<String, EditError>,
) -> Result<Inventory, Failure> {
    let file = path.display().to_string();
    let base = base_of(path).map_err(|e| Failure::new(exit::USAGE, format!("{file}: {e}")))?;
    let text =
        edit(&file, &inventory.text, &base).map_err(|why| Failure::new(exit::INVALID, why.to_string()))?;
    of_text(path, text, &base).map_err(|e| Failure::new(exit::INVALID, e.to_string()))
}

/// A new secret: 64 hexadecimal digits.
pub fn random_digits() -> std::io::Result<String> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes)?;
    Ok(hex::encode(bytes))
}
