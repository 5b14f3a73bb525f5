//! The names and paths of one Helm release. None of them depends on `replicas`.

use std::path::PathBuf;

use serde::Deserialize;

use zkctl_proto::config::{Member, MemberList, PeerAddress, Role};
use zkctl_proto::ids::Sid;

/// The chart's largest `replicas`. Its Role names that many pods and claims.
pub(super) const REPLICAS_MAX: usize = 15;
const VARIABLE: &str = "ZKCTL_HELM_RELEASE";

/// A release, as the chart describes it to each of its containers.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Release {
    /// The name of the StatefulSet and of the client service.
    pub name: String,
    pub(super) namespace: String,
    /// The DNS name of the headless service.
    pub(super) domain: String,
    /// The server id of pod 0.
    pub(super) first_id: i64,
    /// The name of the claim template for the data.
    pub(super) claim: String,
    /// Where that claim is mounted.
    pub(super) volume: PathBuf,
    pub(super) data_dir: PathBuf,
    pub(super) log_dir: PathBuf,
    /// Holds the chart's zoo.cfg, and its Secrets in `tls`, `sasl` and `ensemble`.
    pub(super) mounts: PathBuf,
    /// In memory, and kept while the pod exists.
    pub run_dir: PathBuf,
    /// Whether members wait for the ConfigMap `NAME-compared`. The first release of the chart does not mount it.
    #[serde(default)]
    pub(super) holds_members: bool,
    /// Whether the hooks may read the Secret `NAME-ensemble`.
    #[serde(default)]
    pub(super) has_secret: bool,
}

impl Release {
    /// Reads the variable that the chart sets.
    pub fn of_this_pod() -> Result<Release, String> {
        let text = std::env::var(VARIABLE).map_err(|_| {
            format!("{VARIABLE} is not set; this command is for the pods of zkctl's Helm chart")
        })?;
        serde_json::from_str(&text)
            .map_err(|e| format!("{VARIABLE}: {e}; use a chart and an image of the same version of zkctl"))
    }

    pub(super) fn pod(&self, ordinal: usize) -> String {
        format!("{}-{ordinal}", self.name)
    }

    pub(super) fn claim_of(&self, ordinal: usize) -> String {
        format!("{}-{}", self.claim, self.pod(ordinal))
    }

    pub(super) fn sid(&self, ordinal: usize) -> Sid {
        Sid(self.first_id + ordinal as i64)
    }

    /// The number of pods that the StatefulSet needs for this server to run.
    pub(super) fn replicas_for(&self, sid: Sid) -> usize {
        usize::try_from(sid.0 - self.first_id + 1).unwrap_or(0)
    }

    /// A pod as a member. It has no client address: Curator would adopt that in the place of the service's.
    pub(super) fn member(&self, ordinal: usize, role: Role) -> Member {
        let host = format!("{}.{}", self.pod(ordinal), self.domain);
        let addresses = vec![PeerAddress { host, quorum_port: 2888, election_port: 3888 }];
        Member { sid: self.sid(ordinal), addresses, role, client: None, secure_client: None }
    }

    /// The list in which the first `count` pods vote.
    pub(super) fn voters(&self, count: usize) -> MemberList {
        let members = (0..count).map(|ordinal| self.member(ordinal, Role::Participant)).collect();
        MemberList { members, version: 0, groups: None }
    }

    /// The first member that is not a pod of this release, with the id that this release gives it.
    pub(super) fn foreign_member<'a>(&self, list: &'a MemberList) -> Option<&'a Member> {
        list.members.iter().find(|member| {
            let ordinal = self.replicas_for(member.sid).checked_sub(1);
            ordinal.is_none_or(|ordinal| self.member(ordinal, member.role).addresses != member.addresses)
        })
    }

    /// The command that brings back the pods of all these voters.
    pub(super) fn scale_back(&self, list: &MemberList) -> String {
        self.scale_to(list.voters().map(|voter| self.replicas_for(voter.sid)).max().unwrap_or(1))
    }

    pub(super) fn scale_to(&self, replicas: usize) -> String {
        format!("kubectl -n {} scale statefulset/{} --replicas={replicas}", self.namespace, self.name)
    }

    pub(super) fn state_file(&self) -> PathBuf {
        self.run_dir.join("server.json")
    }
}

/// The name of the pod in which this process runs.
pub(super) fn own_pod() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
