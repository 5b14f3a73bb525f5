//! `backup.json`, the manifest at the start of a backup's archive.

use serde::{Deserialize, Serialize};

pub use crate::base::checksum::FileSum;
use std::collections::BTreeMap;
use zkctl_proto::format::contents::Contents;
use zkctl_proto::zxid::Epoch;

/// The version of these types.
pub const VERSION: u32 = 1;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub version: u32,
    pub cluster: String,
    /// The node whose files these are.
    pub node: String,
    /// When the backup began (RFC 3339). It holds every write that was acknowledged before then.
    pub taken: String,
    /// The latest epoch that the node's server had accepted.
    #[serde(with = "EpochNumber")]
    pub epoch: Epoch,
    pub contents: Contents,
    /// The files in the archive, by their paths.
    pub files: BTreeMap<String, FileSum>,
}

/// The keys of `backup.json`.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredManifest {
    #[serde(flatten)]
    pub(super) manifest: Manifest,
    #[serde(flatten)]
    pub(super) provenance: Provenance,
}

/// Where a backup came from. One from a container records none of this.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Provenance {
    /// The node's host in the inventory. Releases up to 0.3.0 did not record it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    #[serde(flatten)]
    pub lineage: Lineage,
}

/// A later backup has the writes of an earlier one only if both have the same lineage. Releases up to 0.4.0 recorded none.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Lineage {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Changes when the cluster is recovered from a quorum loss, or begins again with an empty database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lineage: Option<String>,
}

/// An epoch as a number.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Epoch", transparent)]
struct EpochNumber(u32);

#[cfg(test)]
impl Manifest {
    pub(crate) fn example() -> Manifest {
        use zkctl_proto::format::contents::Digest;
        use zkctl_proto::zxid::Zxid;
        Manifest {
            version: VERSION,
            cluster: "prod".into(),
            node: "zk2".into(),
            taken: "2026-12-22T05:15:00Z".into(),
            epoch: Epoch(5),
            contents: Contents {
                first_zxid: Zxid(0x5_0000_0001),
                last_zxid: Zxid(0x5_0000_0123),
                last_time: Some("2026-12-22T05:14:58Z".into()),
                znodes: 7,
                bytes: 100,
                ephemerals: 1,
                sessions: 2,
                digest: Digest::Same,
            },
            files: BTreeMap::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manifest_is_read_back_and_its_numbers_are_those_of_the_field() {
        let manifest = Manifest::example();
        let text = serde_json::to_string(&manifest).unwrap();
        assert!(text.contains(r#""last_zxid":"0x500000123""#) && text.contains(r#""epoch":5"#), "{text}");
        assert_eq!(serde_json::from_str::<Manifest>(&text).unwrap(), manifest);
        assert!(serde_json::from_str::<Manifest>(&text.replace("0x5", "five")).is_err());
    }
}
