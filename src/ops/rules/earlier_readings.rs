//! Stops a deploy that would change a secret, a name or a directory only because this release reads the inventory in
//! another way than the release that deployed it.

use super::Situation;
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::failure::Failure;
use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
use crate::hosts::transport::Command;
use crate::identity::Inquiry;
use crate::inventory::Rereading;

/// A finding for each node that holds the earlier reading of a value.
pub(super) async fn findings(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    let mut out = Vec::new();
    for rereading in situation.deploy().inventory.rereadings() {
        for view in situation.gathered.iter().filter(|view| view.in_inventory) {
            if holds(situation.inquiry, view, &rereading).await {
                out.push(describe(&rereading).on(&view.node.name));
            }
        }
    }
    Ok(out)
}

async fn holds(inquiry: Inquiry<'_>, view: &NodeView, rereading: &Rereading) -> bool {
    let node = &view.node;
    match rereading {
        Rereading::Secret { key, now, earlier, .. } => {
            // The server ignores spaces around a value.
            let (earlier, is_meant) = (earlier.trim_ascii(), node.config.get(key) == Some(now));
            is_meant
                && earlier != now.trim_ascii()
                && view.setting(key).is_some_and(|deployed| deployed.trim_ascii() == earlier)
        }
        Rereading::Name { of_cluster: true, earlier, .. } => {
            view.cluster_file().is_some_and(|file| file.name == *earlier)
        }
        Rereading::Name { now, earlier, .. } if node.name == *now && view.facts.is_ok() => {
            if let Some(file) = view.cluster_file() {
                return file.nodes.get(&node.sid.0).is_some_and(|known| known.spec.name == *earlier);
            }
            let Some((head, tail)) = node.paths.dir.rsplit_once(now.as_str()) else { return false };
            let command =
                Command::new(["test".to_owned(), "-d".into(), format!("{head}{earlier}{tail}/conf")]);
            inquiry.fleet.run(inquiry.ensemble, node, command).await.is_ok_and(|output| output.is_ok())
        }
        Rereading::Name { .. } => false,
        Rereading::Path { node: name, .. } => node.name == *name,
    }
}

/// The problem and its fix, without any secret.
fn describe(rereading: &Rereading) -> Finding {
    match rereading {
        Rereading::Secret { key, file: None, .. } => Finding::error(
            format!(
                "the secret `{key}` would change: an earlier zkctl parsed it as a number or a boolean, \
                 and deployed it with a spelling that differs from the inventory's"
            ),
            "to keep the deployed value, copy it from the node's zoo.cfg into the inventory, in quotes; \
             to use the inventory's value as typed, put that value in quotes",
        ),
        Rereading::Secret { key, file: Some(file), .. } => Finding::error(
            format!(
                "the secret `{key}` would change: an earlier zkctl deployed it together with a byte \
                 order mark or other invisible characters from {file}"
            ),
            format!(
                "to keep the deployed value, write \"cmd:cat '{file}'\"; to use only the visible \
                 text, save the file without those characters"
            ),
        ),
        Rereading::Name { of_cluster, now, earlier } => {
            let key = if *of_cluster { "cluster" } else { "name" };
            Finding::error(
                format!(
                    "an earlier zkctl read `{key}: {now}` as `{earlier}`, and deployed it under that name"
                ),
                format!(
                    "to keep that name, write `{key}: \"{earlier}\"`; `{key}: \"{now}\"` is a different \
                     name, under which the existing data would not be used"
                ),
            )
        }
        Rereading::Path { node, key, earlier, now, keep } => {
            let take = now.as_ref().map(|now| {
                advice!(
                    "; to use {now}, run `{}`, move the files there, and {}",
                    zkctl!("stop"),
                    Advice::allow_move(node)
                )
            });
            Finding::error(
                format!(
                    "an earlier zkctl resolved `paths.{key}` to a different directory than the \
                     inventory names, and the node's files are in {earlier}"
                ),
                advice!("to keep that, write `{key}: {keep}`{}", take.unwrap_or_default()),
            )
        }
    }
}
