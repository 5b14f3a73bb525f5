//! What a node's data and log directories hold, and whose they are.
//! `storage.sh` reports these facts.

use serde::{Deserialize, Serialize};

use crate::base::support::keyed_lines;
use crate::hosts::prelude::decoded;
use crate::inventory::{Node, Paths};
use zkctl_proto::format::files::COPY_REASON;

/// The content of `zkctl-owner`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) cluster: String,
    pub(crate) cluster_id: String,
    pub(crate) node: String,
    /// The node's own directory, whose configuration shows whether the node still uses the marked one.
    pub(crate) node_dir: String,
}

impl Owner {
    pub(crate) fn new(cluster: &str, cluster_id: &str, node: &Node) -> Owner {
        Owner {
            cluster: cluster.to_owned(),
            cluster_id: cluster_id.to_owned(),
            node: node.name.clone(),
            node_dir: node.paths.dir.clone(),
        }
    }

    /// `None` unless the text names a cluster.
    pub(crate) fn read(text: &str) -> Option<Owner> {
        let value =
            |name: &str| keyed_lines(text).find(|(key, _)| *key == name).map(|(_, value)| value.to_owned());
        Some(Owner {
            cluster: value("cluster")?,
            cluster_id: value("cluster-id")?,
            node: value("node").unwrap_or_default(),
            node_dir: value("node-dir").unwrap_or_default(),
        })
    }

    /// Whether this mark may have an earlier id of the deployed cluster `name`. An earlier release gives a cluster a new `id` when
    /// it destroys and deploys it, and leaves the marks. That cannot be so once the node was marked with the new id.
    pub(crate) fn may_be_outdated(&self, name: &str, id: &str, marked_as: Option<&str>) -> bool {
        self.cluster == name && self.cluster_id != id && marked_as != Some(id)
    }

    /// The owner, in a message about the other cluster `name`.
    pub(crate) fn describe_beside(&self, name: &str) -> String {
        let Owner { cluster, node, .. } = self;
        if cluster == name {
            format!("{node} of another cluster that is also called `{cluster}`")
        } else {
            format!("{node} of cluster `{cluster}`")
        }
    }

    pub(crate) fn to_text(&self) -> String {
        let Owner { cluster, cluster_id, node, node_dir } = self;
        format!("cluster {cluster}\ncluster-id {cluster_id}\nnode {node}\nnode-dir {node_dir}\n")
    }
}

/// A server that has a directory's lock, or one of its files open.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct DirectoryUser {
    pub(crate) pid: i32,
    /// The configuration file on its command line. Empty if there is none.
    pub(crate) config: String,
    /// The cluster that the files beside that one name.
    pub(crate) cluster: Option<String>,
}

/// The `version-2` below `dataDir` or `dataLogDir`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Directory {
    pub(crate) has_files: bool,
    /// Whether it has any snapshot, also that of the empty tree.
    pub(crate) has_snapshot: bool,
    /// Whether it has a txn log, or a snapshot after the first.
    pub(crate) has_txns: bool,
    /// The content of `currentEpoch`, or 0.
    pub(crate) epoch: u32,
    pub(crate) is_untrusted: bool,
    /// Whether it is untrusted only until its log directory returns.
    pub(crate) awaits_log: bool,
    /// Whether it is untrusted only because it was put back from a copy of its files.
    #[serde(default)]
    pub(crate) is_copy: bool,
    /// Whether it keeps another ensemble's database, which a leader's has replaced.
    pub(crate) has_replaced_files: bool,
    /// The highest version of a member list in `zkctl.members`, or 0.
    #[serde(default)]
    pub(crate) members_version: u64,
    /// The number in `zkctl.database`.
    pub(crate) database: Option<String>,
    pub(crate) owner: Option<Owner>,
    /// The user who has written `owner`, if that is an untrusted user and the node is not deployed.
    #[serde(default)]
    pub(crate) marked_by: Option<String>,
    /// Whether the owner is another node on this host, whose configuration names this directory.
    pub(crate) is_used_by_owner: bool,
    /// Left out if it is the server in the node's state file.
    pub(crate) user: Option<DirectoryUser>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Storage {
    pub(crate) data: Directory,
    pub(crate) txlog: Directory,
    /// A path that the ssh user may not read. What the directories hold is then unknown.
    pub(crate) unreadable: Option<String>,
    /// The cluster id that was last written into the node's marks (`conf/zkctl-marked`).
    pub(crate) marked_as: Option<String>,
    /// The id of the cluster that the node has left, if it has left one that had an id.
    pub(crate) left_cluster: Option<String>,
    /// The id of that cluster's last recovery before the node left, if there was one.
    pub(crate) left_after_recovery: Option<String>,
    /// The ids and `joined` times that the running server was told before a reconfig. Its zoo.cfg gets them later.
    pub(crate) told_joined: Vec<(i64, i64)>,
    /// The text of `conf/zkctl-moved`.
    #[serde(default)]
    pub(crate) moved: String,
    /// Whether `run` belongs to another user than the one who asks. Without the node file, only this shows a server's account.
    #[serde(default)]
    pub(crate) has_account: bool,
}

impl Storage {
    /// Reads the script's lines about one node. `None` if there are none.
    pub(crate) fn read(output: &str, node: &str) -> Option<Storage> {
        let mut storage = None;
        let mut marks = [String::new(), String::new()];
        for (_, line) in keyed_lines(output).filter(|(key, _)| *key == "storage") {
            let mut words = line.splitn(4, ' ');
            if words.next() != Some(node) {
                continue;
            }
            let (kind, key, value) = (words.next()?, words.next()?, words.next().unwrap_or_default());
            let found: &mut Storage = storage.get_or_insert_default();
            let (directory, mark) = if kind == "data" {
                (&mut found.data, &mut marks[0])
            } else {
                (&mut found.txlog, &mut marks[1])
            };
            match key {
                "unreadable" => found.unreadable = Some(value.to_owned()),
                "has_account" => found.has_account = true,
                "marked_as" => found.marked_as = Some(value.to_owned()),
                "left_cluster" => found.left_cluster = Some(value.to_owned()),
                "left_after" => {
                    found.left_after_recovery = Some(value.to_owned()).filter(|id| !id.is_empty())
                }
                "joined" => {
                    let (sid, time) = value.split_once(' ')?;
                    found.told_joined.extend(sid.parse().ok().zip(time.parse().ok()));
                }
                "moved" => found.moved += &format!("{value}\n"),
                "owner" => {
                    *mark += &format!("{value}\n");
                    directory.owner = Owner::read(mark);
                }
                _ => directory.read(key, value),
            }
        }
        storage
    }

    /// The paths to which a deploy has moved the node from its `own`. A copy of the directory has the original's record.
    pub(crate) fn moved_to(&self, own: &Paths) -> Option<Paths> {
        let path = |name: &str| {
            let (_, value) = keyed_lines(&self.moved).find(|(key, _)| *key == name)?;
            value.starts_with('/').then(|| value.to_owned())
        };
        path("from").filter(|from| *from == own.dir)?;
        Some(Paths { dir: path("dir")?, data: path("data")?, txlog: path("txlog")?, ..own.clone() })
    }

    /// Whether the logs can be those of the snapshots. A database of Apache ZooKeeper 3.4 may have an epoch and no snapshot.
    pub(crate) fn belongs_together(&self) -> bool {
        let Storage { data, txlog, .. } = self;
        let has_other_number =
            data.database.is_some() && txlog.database.is_some() && data.database != txlog.database;
        let lacks_snapshots = txlog.has_txns && !(data.has_snapshot || data.has_txns || data.has_epoch());
        !has_other_number && !lacks_snapshots
    }

    /// Both directories of a node, each with its path.
    pub(crate) fn directories<'a>(&'a self, node: &'a Node) -> [(&'a str, &'a Directory); 2] {
        [(&node.paths.data, &self.data), (&node.paths.txlog, &self.txlog)]
    }
}

impl Directory {
    /// Whether its server has ever had a leader.
    pub(crate) fn has_epoch(&self) -> bool {
        self.epoch > 0
    }

    fn read(&mut self, key: &str, value: &str) {
        match key {
            "files" => self.has_files = true,
            "snapshot" => self.has_snapshot = true,
            "txns" => self.has_txns = true,
            "epoch" => self.epoch = value.parse().unwrap_or(0),
            "members_version" => {
                self.members_version = self.members_version.max(u64::from_str_radix(value, 16).unwrap_or(0));
            }
            "untrusted" => {
                self.is_untrusted = true;
                self.is_copy = decoded(value).is_some_and(|reasons| reasons.as_bytes() == COPY_REASON);
            }
            "replaced" => self.has_replaced_files = true,
            "awaits_log" => self.awaits_log = true,
            "database" => self.database = Some(value.to_owned()),
            "marked_by" => self.marked_by = Some(value.to_owned()),
            "used_by_owner" => self.is_used_by_owner = true,
            "user" => {
                let (pid, config) = value.split_once(' ').unwrap_or((value, ""));
                let (pid, config) = (pid.parse().unwrap_or(0), config.to_owned());
                self.user = Some(DirectoryUser { pid, config, cluster: None });
            }
            "user_cluster" => self.user.iter_mut().for_each(|user| user.cluster = Some(value.to_owned())),
            _ => {}
        }
    }
}
