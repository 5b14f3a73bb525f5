//! Whose a node's directories are. No command deletes, replaces or starts a database that is not shown to be the ensemble's.
//!
//! A mark (`zkctl-owner`) says so. A directory without one is the node's if the node is deployed and nothing contradicts that, or
//! if it lies in the node's own directory and there is no ensemble yet that a foreign database could take over.

use std::collections::BTreeSet;
use std::path::Path;

use crate::base::advice::{Advice, advice, zkctl};
use crate::base::failure::exit;
use crate::base::finding::{Finding, Refusal};
use crate::hosts::agent::{Directory, DirectoryUser, Owner, Storage};
use crate::hosts::facts::{Lack, NodeView, cluster_id, given_up};
use zkctl_proto::config::Role;
use zkctl_proto::ids::Sid;

/// Why a node's directories are not the cluster's to use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The node's own directory holds a node of another cluster.
    OtherCluster,
    /// Another server runs on the data or log directory, or is deployed with it.
    SharedDirectory,
    /// The database is another cluster's, or nothing shows whose it is. No server on this host needs it.
    ForeignDatabase,
    /// The node is this cluster's, but a recovery has gone on without it.
    GivenUp,
}

pub(crate) struct Conflict {
    pub(crate) obstacle: Obstacle,
    node: String,
    what: String,
}

impl Conflict {
    pub(crate) fn finding(&self, fix: impl Into<Advice>) -> Finding {
        Finding::error(&self.what, fix).on(&self.node)
    }

    /// What `status` says in the node's row.
    pub(crate) fn remark(&self) -> Finding {
        Finding::warning(&self.what, "")
    }

    /// The finding for a command other than `deploy`.
    pub(crate) fn for_other_commands(&self) -> Finding {
        self.finding(match self.obstacle {
            Obstacle::OtherCluster => {
                "name that cluster's inventory with -i, or give the node another directory in this inventory"
                    .into()
            }
            Obstacle::SharedDirectory => Advice::from(OWN_PATHS),
            Obstacle::GivenUp => advice!(
                "check that the inventory is current. If it is, `{}` explains how the node can join again",
                zkctl!("deploy")
            ),
            Obstacle::ForeignDatabase => advice!(
                "mount the right disk, or correct the inventory; or run `{}` to set \
                 aside that database under another name",
                zkctl!("deploy", "--set-aside", self.node)
            ),
        })
    }
}

pub(crate) const OWN_PATHS: &str = "give the node a `paths.data` and a `paths.txlog` of its own";

/// The cluster that an inventory means, among the facts of its nodes.
pub(crate) struct Ownership<'a> {
    name: &'a str,
    /// `None` for a cluster that has never been deployed.
    id: Option<String>,
    given_up: BTreeSet<Sid>,
    views: &'a [NodeView],
}

impl<'a> Ownership<'a> {
    pub(crate) fn new(name: &'a str, views: &'a [NodeView]) -> Ownership<'a> {
        Ownership { name, id: cluster_id(name, views), given_up: given_up(name, views), views }
    }

    pub(crate) fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// `None` if the node's directories are this cluster's, hold nothing, or are unknown.
    pub(crate) fn conflict(&self, view: &NodeView) -> Option<Conflict> {
        let conflict = |obstacle, what| Conflict { obstacle, node: view.node.name.clone(), what };
        if let Some(what) = self.other_cluster(view) {
            return Some(conflict(Obstacle::OtherCluster, what));
        }
        let storage = view.storage()?;
        let directories = storage.directories(&view.node);
        if let Some(what) =
            directories.iter().find_map(|(path, directory)| self.shared(view, path, directory))
        {
            return Some(conflict(Obstacle::SharedDirectory, what));
        }
        if let Some(what) =
            directories.iter().find_map(|(path, directory)| self.foreign(view, storage, path, directory))
        {
            return Some(conflict(Obstacle::ForeignDatabase, what));
        }
        let what = "the ensemble was recovered without this node. The node still has its old database and member list, so it \
                    could form a second ensemble";
        self.is_given_up(view).then(|| conflict(Obstacle::GivenUp, what.to_owned()))
    }

    pub(crate) fn is_given_up(&self, view: &NodeView) -> bool {
        self.given_up.contains(&view.node.sid)
    }

    /// Refuses these nodes if they have a conflict of a kind for which `matters` holds.
    pub(crate) fn refusals<'v>(
        &self,
        nodes: impl IntoIterator<Item = &'v NodeView>,
        matters: impl Fn(Obstacle) -> bool,
    ) -> Vec<Refusal> {
        let conflicts = nodes.into_iter().filter_map(|view| self.conflict(view));
        let conflicts = conflicts.filter(|conflict| matters(conflict.obstacle));
        super::refusals(conflicts.map(|conflict| conflict.for_other_commands()), exit::PREFLIGHT)
    }

    /// Whether a node that is not `view` has, or has lost, a database that is known to be this cluster's.
    fn exists_beside(&self, view: &NodeView) -> bool {
        let is_own = |other: &&NodeView| {
            let is_marked = other.storage().is_some_and(|storage| self.has_own_mark(&storage.data));
            self.other_cluster(other).is_none() && (other.is_deployed() || is_marked)
        };
        self.views
            .iter()
            .filter(|other| other.node.name != view.node.name)
            .filter(is_own)
            .any(|other| other.has_data() || Lack::of(other).is_some_and(Lack::is_loss))
    }

    fn is_own(&self, owner: &Owner) -> bool {
        self.id() == Some(&owner.cluster_id)
    }

    fn has_own_mark(&self, directory: &Directory) -> bool {
        directory.owner.as_ref().is_some_and(|owner| self.is_own(owner))
    }

    fn other_cluster(&self, view: &NodeView) -> Option<String> {
        let file = view.cluster_file()?;
        view.of_other_cluster(self.name).or_else(|| {
            let (dir, name) = (&view.node.paths.dir, self.name);
            (self.id() != Some(&file.id))
                .then(|| format!("{dir} belongs to another cluster that is also called `{name}`"))
        })
    }

    fn describe(&self, owner: &Owner) -> String {
        if self.is_own(owner) {
            format!("{} of cluster `{}`", owner.node, owner.cluster)
        } else {
            owner.describe_beside(self.name)
        }
    }

    /// Whether the mark has an earlier id of this cluster. Most nodes then have that id too, or have been marked again since.
    fn is_outdated(&self, view: &NodeView, storage: &Storage, owner: &Owner) -> bool {
        let Some(id) = self.id().filter(|_| view.is_deployed()) else { return false };
        let deployed = || self.views.iter().filter(|view| view.is_deployed());
        let marks = deployed().filter_map(|view| view.storage()?.data.owner.as_ref());
        let agreeing = marks.filter(|mark| mark.cluster_id == owner.cluster_id || self.is_own(mark)).count();
        owner.may_be_outdated(self.name, id, storage.marked_as.as_deref())
            && agreeing * 2 > deployed().count()
    }

    fn shared(&self, view: &NodeView, path: &str, directory: &Directory) -> Option<String> {
        let owner = directory.owner.as_ref();
        if let Some(user) = directory.user.as_ref().filter(|user| !is_own_server(view, user)) {
            let DirectoryUser { pid, config, cluster } = user;
            let of_cluster =
                cluster.as_ref().map(|cluster| format!(" of cluster `{cluster}`")).unwrap_or_default();
            let with_config = if config.is_empty() { String::new() } else { format!(" with {config}") };
            return Some(format!(
                "{path} is in use by another server{of_cluster}: process {pid}{with_config}"
            ));
        }
        // The node itself may have got a new directory, and have left its configuration in the old one.
        let other = owner.filter(|owner| !self.is_own(owner) || owner.node != view.node.name)?;
        let (name, dir) = (self.describe(other), &other.node_dir);
        directory.is_used_by_owner.then(|| format!("{path} belongs to {name}, which is deployed in {dir}"))
    }

    fn foreign(
        &self,
        view: &NodeView,
        storage: &Storage,
        path: &str,
        directory: &Directory,
    ) -> Option<String> {
        if !directory.has_txns && !directory.has_epoch() {
            return None;
        }
        if let Some(owner) = directory.owner.as_ref().filter(|owner| !self.is_outdated(view, storage, owner))
        {
            return (!self.is_own(owner))
                .then(|| format!("{path} holds the database of {}", self.describe(owner)));
        }
        if !storage.belongs_together() && !self.has_own_mark(&storage.txlog) {
            let (data, txlog) = (&view.node.paths.data, &view.node.paths.txlog);
            return Some(format!("{txlog} holds txn logs that do not belong to the database in {data}"));
        }
        let name = self.name;
        if view.is_deployed() {
            return self.is_ahead_of_all_leaders(view, storage).then(|| {
                let epoch = storage.data.epoch;
                format!(
                    "{path} holds a database of unknown origin: no leader of cluster `{name}` \
                 has used the database's epoch {epoch}"
                )
            });
        }
        if self.was_member(view, storage) || self.is_peers_copy(view, directory) {
            return None;
        }
        // Elsewhere, a stopped node of any cluster may be deployed with it.
        let is_in_own_directory = Path::new(&view.node.paths.data).starts_with(&view.node.paths.dir);
        (self.exists_beside(view) || !is_in_own_directory).then(|| {
            format!("the node is new to cluster `{name}`, and {path} holds a database of unknown origin")
        })
    }

    /// Whether all other nodes have marked, complete databases of earlier epochs. A leader's epoch is known to a majority.
    fn is_ahead_of_all_leaders(&self, view: &NodeView, storage: &Storage) -> bool {
        let is_behind = |peer: &NodeView| {
            let data = peer.storage().map(|storage| &storage.data);
            Lack::of(peer).is_none()
                && data.is_some_and(|data| {
                    self.has_own_mark(data) && data.has_epoch() && data.epoch < storage.data.epoch
                })
        };
        let peers = || self.views.iter().filter(|peer| peer.node.name != view.node.name);
        // The only voter needs no other server for a new epoch.
        let has_other_voters = peers().any(|peer| peer.node.role == Role::Participant);
        !view.is_running() && !self.has_own_mark(&storage.data) && has_other_voters && peers().all(is_behind)
    }

    fn was_member(&self, view: &NodeView, storage: &Storage) -> bool {
        let is_retired = view.facts.as_ref().is_ok_and(|facts| facts.retired);
        is_retired && storage.left_cluster.as_deref().is_none_or(|id| self.id() == Some(id))
    }

    fn is_peers_copy(&self, view: &NodeView, directory: &Directory) -> bool {
        let peers = self.views.iter().filter(|peer| peer.node.name != view.node.name && peer.is_deployed());
        let mut databases = peers.filter_map(|peer| peer.storage()?.data.database.as_ref());
        databases.any(|number| directory.database.as_ref() == Some(number))
    }
}

/// A server that starts while the facts are gathered, or whose state file is gone, is known by its configuration.
fn is_own_server(view: &NodeView, user: &DirectoryUser) -> bool {
    view.process().is_some_and(|process| process.pid == user.pid) || user.config == view.node.paths.zoo_cfg()
}

/// The finding if nothing shows whose the node's directories are, because they cannot be read.
pub(crate) fn unreadable(view: &NodeView) -> Option<Finding> {
    let path = view.extra.storage.as_ref()?.unreadable.as_ref()?;
    let what = format!(
        "the user that zkctl runs as on {} may not read {path}, so zkctl cannot tell whose data is there",
        view.node.host
    );
    Some(Finding::error(what, "set `ssh.become: sudo`, or give that user access").on(&view.node.name))
}

/// The directories of a node that exist, and lack the mark of `owner`.
pub(crate) fn unmarked<'v>(view: &'v NodeView, owner: &Owner) -> Vec<&'v str> {
    let directories = view.storage().into_iter().flat_map(|storage| storage.directories(&view.node));
    let lacking =
        directories.filter(|(_, directory)| directory.has_files && directory.owner.as_ref() != Some(owner));
    let mut paths: Vec<&str> = lacking.map(|(path, _)| path).collect();
    paths.dedup();
    paths
}
