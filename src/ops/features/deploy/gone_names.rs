//! The values of `--gone`: ids, or names of nodes that the inventory may no longer have.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::base::failure::{Failure, exit};
use crate::identity::MemberHistory;
use crate::inventory::locate;
use crate::runner::job::{Context, Job, read};
use zkctl_proto::ids::Sid;

/// The ids that these words stand for. A number is always an id. `old_inventory` is that of `move --from`.
pub async fn gone_ids(
    context: &Context,
    words: &[String],
    old_inventory: Option<&Path>,
) -> Result<BTreeSet<Sid>, Failure> {
    let words: Vec<String> = words.iter().map(|word| word.trim().to_owned()).collect();
    let (numbers, names): (Vec<&String>, Vec<&String>) =
        words.iter().partition(|word| word.parse::<i64>().is_ok());
    let mut ids: BTreeSet<Sid> = numbers.iter().filter_map(|word| word.parse().ok()).map(Sid).collect();
    if names.is_empty() {
        return Ok(ids);
    }
    let (path, _) = locate(&context.directory, context.argument.as_deref(), context.environment.as_deref())
        .map_err(|error| Failure::new(exit::USAGE, error.to_string()))?;
    let job = Job::new(context, &read(&context.directory.join(path))?);
    let old = old_inventory.map(|file| read(&context.directory.join(file))).transpose()?;
    let listed = old.iter().flat_map(|old| &old.ensemble.nodes).chain(&job.ensemble.nodes);
    let mut known: BTreeMap<String, Sid> = listed.map(|node| (node.name.clone(), node.sid)).collect();
    if names.iter().any(|name| !known.contains_key(*name)) {
        let views = job.facts().await;
        job.fleet.close().await;
        let history = MemberHistory::of(&job.ensemble.name, &views);
        // The latest holder of a name counts. A repeated recovery names servers that have left.
        let recorded = history.joining.values().chain(history.lost.iter().rev());
        let recorded = recorded.map(|server| (server.contact.spec.name.clone(), Sid(server.id)));
        for (name, sid) in views.into_iter().map(|view| (view.node.name, view.node.sid)).chain(recorded) {
            known.entry(name).or_insert(sid);
        }
    }
    for name in names {
        let unknown = || {
            let all: Vec<String> = known.iter().map(|(name, sid)| format!("{name} (id {sid})")).collect();
            let what = format!(
                "--gone {name}: neither the inventory nor a reachable host knows a node of this name"
            );
            Failure::new(exit::USAGE, what)
                .next(format!("pass the server's id, or one of {}", all.join(", ")))
        };
        ids.insert(*known.get(name).ok_or_else(unknown)?);
    }
    Ok(ids)
}
