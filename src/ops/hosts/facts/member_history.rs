//! The format of what a cluster file records beside its nodes. `identity::records` interprets and updates it.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};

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
    #[serde(deserialize_with = "without_barrier")]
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
    /// The number that the servers' password must have. It rises whenever a host is declared lost.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) password: u32,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// The member of the list that `with_barrier` appends. No inventory has it.
const BARRIER: &str = "server.9223372036854775807=later-zkctl.invalid:1:2:observer\n";

impl MemberHistory {
    /// The record with one more list, which only earlier releases see. They take every inventory for older than that list, and refuse
    /// to deploy it with the text of `change`. Their commands that write no zoo.cfg keep working.
    pub(crate) fn with_barrier(&self) -> MemberHistory {
        let barrier = self.deployed.last().map(|last| DeployedList {
            number: last.number.saturating_add(1),
            members: format!("{BARRIER}{}", last.members),
            change: "a later zkctl gave the ensemble a secret. Use that release: with --allow-older, this one would remove the \
                     secret and end all sessions"
                .into(),
            ..last.clone()
        });
        MemberHistory { deployed: self.deployed.iter().cloned().chain(barrier).collect(), ..self.clone() }
    }
}

fn without_barrier<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<DeployedList>, D::Error> {
    let mut lists = Vec::<DeployedList>::deserialize(deserializer)?;
    lists.retain(|list| !list.members.starts_with(BARRIER));
    Ok(lists)
}
