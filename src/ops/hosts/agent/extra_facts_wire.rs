//! `ExtraFacts` in the format that released agents, operators and implementations of `Host` exchange: JSON in an entry of
//! `NodeFacts::apache_files`. The entry is removed where the facts become a `NodeView`.

use serde::{Deserialize, Serialize};

use super::extra_facts::{ExtraFacts, FullTree, OldUnit};
use super::storage_facts::Storage;
use super::{Charset, Sibling, Stranger, UnreadableFiles};
use crate::hosts::agent::protocol::NodeFacts;
use zkctl_proto::vitals::Vitals;

const ENTRY: &str = "zkctl-facts.json";

/// Readers ignore the fields that they do not know.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Record {
    truncated: Vec<String>,
    /// The tree's bytes and their limit.
    full_tree: Option<[u64; 2]>,
    is_unlimited: bool,
    old_unit: Option<OldUnit>,
    #[serde(skip_serializing_if = "Option::is_none")]
    storage: Option<Storage>,
    #[serde(skip_serializing_if = "Option::is_none")]
    vitals: Option<Vitals>,
    #[serde(skip_serializing_if = "Option::is_none")]
    charset: Option<Charset>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stranger: Option<Stranger>,
    #[serde(skip_serializing_if = "UnreadableFiles::is_empty")]
    unreadable_files: UnreadableFiles,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    siblings: Vec<Sibling>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_exited_unasked: bool,
}

impl ExtraFacts {
    pub(crate) fn encode_into(self, facts: &mut NodeFacts) {
        if self == ExtraFacts::default() {
            return;
        }
        let record = Record {
            truncated: self.truncated,
            full_tree: self.full_tree.map(|tree| [tree.bytes, tree.limit]),
            is_unlimited: self.full_tree.is_some_and(|tree| !tree.is_enforced),
            old_unit: self.old_unit,
            storage: self.storage,
            vitals: Some(self.vitals).filter(|vitals| *vitals != Vitals::default()),
            charset: self.charset,
            stranger: self.stranger,
            unreadable_files: self.unreadable_files,
            siblings: self.siblings,
            has_exited_unasked: self.has_exited_unasked,
        };
        // Serializing strings, numbers and lists cannot fail.
        facts.apache_files.insert(ENTRY.to_owned(), serde_json::to_string(&record).unwrap_or_default());
    }

    /// Decodes and removes the entry. Fails with the reason why the facts are unknown.
    pub(crate) fn take_from(facts: &mut NodeFacts) -> Result<ExtraFacts, String> {
        let Some(json) = facts.apache_files.remove(ENTRY) else { return Ok(ExtraFacts::default()) };
        let Record {
            truncated,
            full_tree,
            is_unlimited,
            old_unit,
            storage,
            vitals,
            charset,
            stranger,
            unreadable_files,
            siblings,
            has_exited_unasked,
        } = serde_json::from_str(&json)
            .map_err(|error| format!("the host's status report cannot be parsed: {error}"))?;
        let full_tree = full_tree.map(|[bytes, limit]| FullTree { bytes, limit, is_enforced: !is_unlimited });
        Ok(ExtraFacts {
            truncated,
            full_tree,
            old_unit,
            storage,
            charset,
            stranger,
            unreadable_files,
            siblings,
            has_exited_unasked,
            vitals: vitals.unwrap_or_default(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_format_is_read_and_written() {
        let json = r#"{"truncated":["/d/t"],"full_tree":[90,100],"is_unlimited":true,"old_unit":"required"}"#;
        let sent = NodeFacts {
            apache_files: [("zkctl-facts.json".into(), json.into())].into(),
            ..NodeFacts::default()
        };
        let expected = ExtraFacts {
            truncated: vec!["/d/t".into()],
            full_tree: Some(FullTree { bytes: 90, limit: 100, is_enforced: false }),
            old_unit: Some(OldUnit::Required),
            ..ExtraFacts::default()
        };
        let mut facts = sent.clone();
        assert_eq!(ExtraFacts::take_from(&mut facts).unwrap(), expected);
        assert_eq!(facts, NodeFacts::default());
        assert_eq!(ExtraFacts::take_from(&mut facts).unwrap(), ExtraFacts::default());
        expected.encode_into(&mut facts);
        assert_eq!(facts, sent);
    }
}
