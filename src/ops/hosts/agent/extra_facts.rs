//! Facts that the released `NodeFacts` has no field for: a tree near its limit, copies of truncated writes, an old unit that
//! is still in use, and what the database's directories hold. A new fact of a node gets its field here, and in `extra_facts_wire`.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::control::PID_FILE;
use super::protocol::{NodeFacts, NodeSpec};
use super::storage_facts::Storage;
use super::{Charset, Mntr, Sibling, Stranger, UnreadableFiles, static_settings};
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::base::support::names_in;
use crate::inventory::Engine;
use zkctl_proto::format::files::TRUNCATED;
use zkctl_proto::memory;
use zkctl_proto::vitals::Vitals;

/// The memory of a znode beside its path and data, for servers that do not report the size of their tree.
const ZNODE_BYTES: u64 = 64;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ExtraFacts {
    /// The directories with writes that a leader lacked.
    pub(crate) truncated: Vec<String>,
    pub(crate) full_tree: Option<FullTree>,
    pub(crate) vitals: Vitals,
    /// No server runs, and the last one has left a file or a unit's state that a stop would have removed.
    pub(crate) has_exited_unasked: bool,
    /// Known only if the server is Apache's, and reports digests or mismatches.
    pub(crate) charset: Option<Charset>,
    /// The operator's side adds this fact.
    pub(crate) old_unit: Option<OldUnit>,
    /// The operator's side adds this fact too. `None` if it is unknown.
    pub(crate) storage: Option<Storage>,
    /// The operator's side adds this fact too. With it, no other fact of the node is known.
    pub(crate) stranger: Option<Stranger>,
    /// The operator's side adds this fact too.
    pub(crate) unreadable_files: UnreadableFiles,
    /// The operator's side adds this fact too.
    pub(crate) siblings: Vec<Sibling>,
}

/// A tree that takes 80 % of its limit or more.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct FullTree {
    pub(super) bytes: u64,
    pub(super) limit: u64,
    /// False for a server of an earlier release, which gets the limit only by an upgrade.
    pub(super) is_enforced: bool,
}

/// Why the unit of a replaced Apache ZooKeeper may start that server again.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum OldUnit {
    Enabled,
    /// Another unit depends on the old unit.
    Required,
}

impl ExtraFacts {
    /// The findings that `status` shows.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let fix = "see docs/operating/disaster-recovery.md";
        let copy = |dir| {
            Finding::warning(
                format!(
                    "{dir} contains writes that this server discarded because the leader did not have them"
                ),
                fix,
            )
        };
        // The limit of an undersized server need not stop the tree, and has a finding of its own.
        let tree = self.full_tree.filter(|tree| tree.is_enforced && self.vitals.undersized.is_none());
        self.truncated.iter().map(copy).chain(tree.map(FullTree::finding)).collect()
    }
}

impl FullTree {
    /// The tree by the server's own figures.
    pub(crate) fn reported(mntr: Mntr<'_>) -> Option<FullTree> {
        FullTree {
            bytes: mntr.number("tree_bytes")?,
            limit: mntr.number("tree_limit_bytes")?,
            is_enforced: true,
        }
        .if_near_limit()
    }

    /// Like `reported`, with an estimate for an earlier release of zkctl. Runs on the server's host.
    pub(super) fn find(facts: &NodeFacts, mntr: Mntr<'_>) -> Option<FullTree> {
        if mntr.number("tree_bytes").is_some() && mntr.number("tree_limit_bytes").is_some() {
            return FullTree::reported(mntr);
        }
        let process = facts.process.as_ref().filter(|process| process.engine == Engine::Zkctl)?;
        let capacity =
            memory::capacity(&process.pid.to_string(), |file: &Path| fs::read_to_string(file).ok());
        let limit = memory::tree_limit(&static_settings(facts.zoo_cfg.as_deref())?, capacity)?;
        let bytes = mntr.number("approximate_data_size")? + mntr.number("znode_count")? * ZNODE_BYTES;
        FullTree { bytes, limit, is_enforced: false }.if_near_limit()
    }

    fn if_near_limit(self) -> Option<FullTree> {
        (self.bytes >= self.limit / 5 * 4).then_some(self)
    }

    pub(crate) fn finding(self) -> Finding {
        let (bytes, limit) = (self.bytes >> 20, self.limit >> 20);
        let what = if self.is_enforced {
            format!(
                "its tree uses {bytes} MB, and cannot grow beyond {limit} MB: a write \
                 fails if it would exceed this limit"
            )
        } else {
            format!("its tree takes about {bytes} MB, and this release limits it to {limit} MB")
        };
        let fix = advice!(
            "`{}` shows the largest subtrees, and zkctl.treeLimitMb sets the limit",
            zkctl!("data", "du")
        );
        Finding::warning(what, fix)
    }
}

/// Whether the node has a state file, or the pid file of Apache's `zkServer.sh`.
pub(super) fn has_process_file(node: &NodeSpec) -> bool {
    Path::new(&node.state_file()).exists() || Path::new(&node.data).join(PID_FILE).exists()
}

/// The node's directories with writes that a leader lacked.
pub(super) fn truncated_copies(node: &NodeSpec) -> Vec<String> {
    let dir = format!("{}/version-2", node.data);
    let names = names_in(&dir).unwrap_or_default().into_iter().filter(|name| name.starts_with(TRUNCATED));
    names.map(|name| format!("{dir}/{name}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::agent::protocol::ProcessFacts;

    #[test]
    fn the_tree_of_an_earlier_release_is_estimated_only_for_an_upgrade() {
        let warning = |znodes: u64| {
            let zoo_cfg = Some("dataDir=/d\nclientPort=1\nzkctl.treeLimitMb=100\n".to_owned());
            let facts = NodeFacts { zoo_cfg, process: Some(ProcessFacts::example()), ..NodeFacts::default() };
            let mntr = format!("zk_approximate_data_size\t{}\nzk_znode_count\t{znodes}\n", 50 << 20);
            let full_tree = FullTree::find(&facts, Mntr(&mntr));
            assert_eq!(ExtraFacts { full_tree, ..ExtraFacts::default() }.findings(), []);
            full_tree.map(|tree| tree.finding().what)
        };
        assert_eq!(warning(1000), None);
        assert_eq!(
            warning(1 << 19).unwrap(),
            "its tree takes about 82 MB, and this release limits it to 100 MB"
        );
    }
}
