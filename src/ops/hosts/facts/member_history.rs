//! The format of what a cluster file records beside its nodes. `identity::records` interprets and updates it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Contact;
use super::content_record::ContentRecord;

/// A server that may run although it is not a member: it has yet to join, or it was declared lost and could not be stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RecordedServer {
    pub(crate) id: i64,
    /// Its address for the other servers.
    pub(crate) address: String,
    pub(crate) contact: Contact,
    /// When it took over its id, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) joined: Option<i64>,
}

/// A member list that was deployed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DeployedList {
    /// Counts the cluster's lists. The operators' clocks cannot order them.
    pub(crate) number: u64,
    /// As dynamic configuration.
    pub(crate) members: String,
    /// How it differs from the list before it.
    pub(crate) change: String,
    /// The operator. Empty, like `at`, for the list that the servers had when the record began.
    pub(crate) by: String,
    /// RFC 3339.
    pub(crate) at: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct MemberHistory {
    /// Oldest first.
    pub(crate) deployed: Vec<DeployedList>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) lost: Vec<RecordedServer>,
    /// By id: the servers that an unfinished membership change has started. They receive every write before they are members.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) joining: BTreeMap<i64, RecordedServer>,
    /// A random id for each time that the cluster has gone on without a majority of its voters, oldest first. A count would not tell
    /// apart two recoveries from different survivors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) recoveries: Vec<String>,
    /// The ids that `--gone` named in the last recovery. Unlike `lost`, this keeps the nodes that have joined again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) recovered_without: Vec<i64>,
    /// The `acceptedEpoch` that the last recovery gave its voters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) recovery_epoch: Option<u32>,
    /// A random id for the last time that the cluster began with an empty database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) founding: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) content: Option<ContentRecord>,
}
