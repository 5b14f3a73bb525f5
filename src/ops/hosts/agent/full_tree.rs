//! Detects a tree that is near its memory limit.

use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::protocol::NodeFacts;
use super::{Mntr, static_settings};
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::inventory::Engine;
use zkctl_proto::memory;

/// The memory of a znode beside its path and data, for servers that do not report the size of their tree.
const ZNODE_BYTES: u64 = 64;

/// A tree that takes 80 % of its limit or more.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct FullTree {
    pub(super) bytes: u64,
    pub(super) limit: u64,
    /// False for a server of an earlier release, which gets the limit only by an upgrade.
    pub(super) is_enforced: bool,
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
            assert_eq!(NodeFacts { full_tree, ..facts }.database_warnings(), []);
            full_tree.map(|tree| tree.finding().what)
        };
        assert_eq!(warning(1000), None);
        assert_eq!(
            warning(1 << 19).unwrap(),
            "its tree takes about 82 MB, and this release limits it to 100 MB"
        );
    }
}
