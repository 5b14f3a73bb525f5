//! The key `content` of the cluster file: the content of the inventory that was deployed last, its commit, and who has changed TLS and
//! authentication. Earlier releases ignore the key, and drop it from each file that they write. `identity::older` interprets it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The names of the enabled kinds of TLS and authentication. No value of a setting is part of a name, so no secret can be.
pub(crate) type Protections = BTreeSet<String>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContentRecord {
    /// Counts the contents. The operators' clocks cannot order them.
    pub(crate) number: u64,
    /// The number of the member list that was deployed with it.
    pub(crate) list: u64,
    #[serde(flatten)]
    pub(crate) content: Content,
    /// Absent if the inventory was not in git, or git could not be asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) commit: Option<Commit>,
    /// Oldest first. The changes of the members are in the record of member lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) changes: Vec<ProtectionChange>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Content {
    pub(crate) cluster: String,
    /// As dynamic configuration.
    pub(crate) members: String,
    /// The protections that any node has.
    pub(crate) protections: Protections,
}

/// The inventory's commit at the time of a deploy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Commit {
    pub(crate) id: String,
    /// Seconds since 1970.
    pub(crate) date: u64,
    /// False if the content was an uncommitted edit of this commit.
    pub(crate) has_content: bool,
    /// The earliest date of a version that counts as the deployed one. It is `date`, unless a shallow clone has hidden which commit
    /// brought the content.
    pub(crate) not_before: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProtectionChange {
    /// The operator.
    pub(crate) by: String,
    /// RFC 3339.
    pub(crate) at: String,
    pub(crate) enabled: Protections,
    pub(crate) disabled: Protections,
}
