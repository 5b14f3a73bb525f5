//! `move`: moves a serving ensemble to the nodes of another inventory.

use std::path::Path;

use crate::base::failure::{Failure, exit};
use crate::base::finding::Finding;
use crate::features::deploy::{Deployment, converge};
use crate::identity::DeployRequest;
use crate::inventory::{Ensemble, Node, secrets};
use crate::runner::job::{Context, Outcome, read, stem};

/// Moves the ensemble of the inventory `from` to the nodes of the present one.
pub async fn move_ensemble(
    context: &Context,
    request: &DeployRequest,
    from: &Path,
) -> Result<Outcome, Failure> {
    let (path, mut inventory) = context.inventory()?;
    context.warn(&inventory.warnings);
    let mut old = read(&context.directory.join(from))?.ensemble;
    let secrets = secrets::look_up(&mut old).map_err(|why| {
        let what = format!("the secrets of the old nodes cannot be compared: {why}");
        Failure::new(exit::INVALID, what).next(format!("correct {}", from.display()))
    })?;
    let new = &inventory.ensemble;
    let leaving = leaving(&old, new).map_err(|finding| {
        finding
            .prefixed(&format!("{}: ", path.display()))
            .into_failure(exit::INVALID)
            .state("nothing was changed")
    })?;
    let names = |nodes: &[Node]| nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
    let mut question = format!("Move cluster {} to {}", new.name, names(&new.nodes));
    if !leaving.is_empty() {
        let old = names(&leaving);
        question += &if request.keep_old {
            format!(", and let {old} continue to serve clients without voting")
        } else {
            format!(", and stop {old} permanently")
        };
    }
    question.push('?');
    inventory.ensemble.leaving = leaving;
    let shown = |file: &Path| file.strip_prefix(&context.directory).unwrap_or(file).display().to_string();
    let move_inventories = (!inventory.ensemble.leaving.is_empty()).then(|| [shown(&path), shown(from)]);
    let request = &DeployRequest { move_inventories, ..request.clone() };
    let deployment = Deployment {
        question: Some(question),
        secrets,
        origin: old.members(),
        ..Deployment::new("move", path, inventory)
    };
    converge(context, request, deployment).await
}

/// The old nodes that are not among the new ones. Fails with a problem of the new inventory and its fix.
fn leaving(old: &Ensemble, new: &Ensemble) -> Result<Vec<Node>, Box<Finding>> {
    if old.name != new.name {
        let what = format!(
            "the new inventory is for cluster `{}`, but the old nodes belong to `{}`",
            new.name, old.name
        );
        return Err(Finding::error(
            what,
            format!("write `cluster: {}`: the ensemble keeps its name", old.name),
        )
        .into());
    }
    if old.connection != new.connection {
        let fix = "use the same `connection` in both inventories";
        return Err(Finding::error("`connection` differs between the old and the new inventory", fix).into());
    }
    let mut leaving = Vec::new();
    for node in &old.nodes {
        let same_place = |other: &&Node| other.host == node.host && other.paths.dir == node.paths.dir;
        let alike = new.nodes.iter().find(|other| other.sid == node.sid || other.name == node.name);
        match alike {
            None => leaving.push(node.clone()),
            Some(other) if other.sid == node.sid && other.name == node.name && same_place(&other) => {}
            Some(other) => {
                let (name, id, host) = (&node.name, node.sid, &node.host);
                let what = format!(
                    "{} on {} has the same name or id as {name} (id {id}) on {host}",
                    other.name, other.host
                );
                let fix = format!(
                    "give the nodes on new machines new names and ids, such as {}",
                    free_name(&other.name, old, new)
                );
                return Err(Finding::error(what, fix).into());
            }
        }
    }
    Ok(leaving)
}

/// Suggests an unused name, similar to `like`, and an unused id.
fn free_name(like: &str, old: &Ensemble, new: &Ensemble) -> String {
    let nodes = || old.nodes.iter().chain(&new.nodes);
    let above = nodes().map(|node| node.sid.0).max().unwrap_or(0) + 1;
    let name = |id: i64| format!("{}{id}", stem(like));
    let id = (above..).find(|id| nodes().all(|node| node.name != name(*id))).unwrap_or(above);
    format!("{} with id {id}", name(id))
}
