//! Facts that need an operator, and for which `NodeFacts` has no field: a tree near its limit, copies of truncated writes, and an old
//! unit that is still in use.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::configuration;
use super::protocol::{NodeFacts, NodeSpec};
use crate::inventory::Engine;
use crate::support::names_in;
use zkctl_proto::format::files::TRUNCATED;
use zkctl_proto::memory;

/// `NodeFacts` is released and gets no more fields. So these facts travel as JSON among its files, under this name.
const NAME: &str = "zkctl-facts.json";
/// The memory of a znode beside its path and data, for servers that do not report that of their tree.
const ZNODE_BYTES: u64 = 64;

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ExtraFacts {
    /// The directories with writes that a leader lacked.
    truncated: Vec<String>,
    /// The tree's bytes and their limit, from 80 % of it on.
    full_tree: Option<(u64, u64)>,
    /// Whether the server is of an earlier release, which gets that limit only by an upgrade.
    is_unlimited: bool,
    /// Why the unit of a replaced Apache ZooKeeper may start it again: `enabled` or `required`. The operator's side adds it.
    pub(crate) old_unit: Option<String>,
}

impl ExtraFacts {
    pub(crate) fn of(facts: &NodeFacts) -> ExtraFacts {
        facts.apache_files.get(NAME).and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    /// The entries of `NodeFacts::apache_files` that are files on the host.
    pub(crate) fn files(facts: &NodeFacts) -> impl Iterator<Item = (&String, &String)> {
        facts.apache_files.iter().filter(|(name, _)| *name != NAME)
    }

    pub(crate) fn change(facts: &mut NodeFacts, change: impl FnOnce(&mut ExtraFacts)) {
        let mut all = ExtraFacts::of(facts);
        change(&mut all);
        if let Some(json) = serde_json::to_string(&all).ok().filter(|_| all != ExtraFacts::default()) {
            facts.apache_files.insert(NAME.to_owned(), json);
        }
    }

    /// What is wrong with the size of the tree, and the fix.
    pub(crate) fn full_tree(&self) -> Option<(String, &'static str)> {
        let (bytes, limit) = self.full_tree?;
        let (bytes, limit) = (bytes >> 20, limit >> 20);
        let what = match self.is_unlimited {
            true => format!("its tree takes about {bytes} MB, and this release limits it to {limit} MB"),
            false => format!(
                "its tree takes {bytes} MB, and cannot grow beyond {limit} MB: writes that would exceed that fail"
            ),
        };
        Some((what, "`zkctl data du` shows the largest subtrees, and zkctl.treeLimitMb sets the limit"))
    }

    /// The facts that a server's `mntr` has, which `metric` reads.
    pub(crate) fn reported(metric: impl Fn(&str) -> Option<u64>) -> ExtraFacts {
        ExtraFacts { full_tree: reported_tree(metric).filter(is_near_limit), ..ExtraFacts::default() }
    }

    pub(crate) fn remarks(&self) -> impl Iterator<Item = String> {
        let see = "see docs/operating/disaster-recovery.md";
        let copies =
            self.truncated.iter().map(move |dir| format!("{dir} holds writes that a leader lacked; {see}"));
        copies.chain(
            self.full_tree().filter(|_| !self.is_unlimited).map(|(what, fix)| format!("{what}; {fix}")),
        )
    }
}

pub(super) fn add_copies(facts: &mut NodeFacts, node: &NodeSpec) {
    let dir = format!("{}/version-2", node.data);
    let names = names_in(&dir).unwrap_or_default().into_iter().filter(|name| name.starts_with(TRUNCATED));
    ExtraFacts::change(facts, |all| all.truncated = names.map(|name| format!("{dir}/{name}")).collect());
}

fn reported_tree(metric: impl Fn(&str) -> Option<u64>) -> Option<(u64, u64)> {
    metric("zk_tree_bytes").zip(metric("zk_tree_limit_bytes"))
}

fn is_near_limit(&(bytes, limit): &(u64, u64)) -> bool {
    bytes >= limit / 5 * 4
}

/// `metric` reads the server's `mntr`. For an earlier release of zkctl, the limit is the one that it gets by an upgrade.
pub(super) fn add_tree(facts: &mut NodeFacts, metric: impl Fn(&str) -> Option<u64>) {
    let estimated = || {
        let process = facts.process.as_ref().filter(|process| process.engine == Engine::Zkctl)?;
        let capacity =
            memory::capacity(&process.pid.to_string(), |file: &Path| fs::read_to_string(file).ok());
        let limit = memory::tree_limit(&configuration(facts.zoo_cfg.as_deref())?, capacity)?;
        Some((metric("zk_approximate_data_size")? + metric("zk_znode_count")? * ZNODE_BYTES, limit))
    };
    let reported = reported_tree(&metric);
    if let Some(tree) = reported.or_else(estimated).filter(is_near_limit) {
        ExtraFacts::change(facts, |all| (all.full_tree, all.is_unlimited) = (Some(tree), reported.is_none()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::protocol::ProcessFacts;

    #[test]
    fn the_tree_of_an_earlier_release_is_estimated_only_for_an_upgrade() {
        let warning = |znodes: u64| {
            let zoo_cfg = Some("dataDir=/d\nclientPort=1\nzkctl.treeLimitMb=100\n".to_owned());
            let mut facts =
                NodeFacts { zoo_cfg, process: Some(ProcessFacts::example()), ..NodeFacts::default() };
            let mntr = [("zk_approximate_data_size", 50 << 20), ("zk_znode_count", znodes)];
            add_tree(&mut facts, |name| Some(mntr.iter().find(|(known, _)| *known == name)?.1));
            assert_eq!((ExtraFacts::of(&facts).remarks().count(), ExtraFacts::files(&facts).count()), (0, 0));
            ExtraFacts::of(&facts).full_tree().map(|(what, _)| what)
        };
        assert_eq!(warning(1000), None);
        assert_eq!(
            warning(1 << 19).unwrap(),
            "its tree takes about 82 MB, and this release limits it to 100 MB"
        );
    }
}
