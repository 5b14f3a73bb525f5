//! Whose a node's directories are. No command deletes, replaces or starts a database that is not shown to be the ensemble's.
//!
//! A mark (`zkctl-owner`) says so. A directory without one is the node's if the node is deployed and nothing contradicts that, or
//! if it lies in the node's own directory and there is no ensemble yet that a foreign database could take over.

use std::path::Path;

use crate::base::advice::{Advice, advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::agent::{Directory, DirectoryUser, Owner, Storage};
use crate::hosts::facts::search::FoundNode;
use crate::hosts::facts::{Judgement, Lack, NodeView, Standing};
use zkctl_proto::config::Role;
use zkctl_proto::ids::Sid;

/// The cluster that an inventory means, among the facts of its nodes.
pub(super) struct Ownership<'a> {
    pub(super) name: &'a str,
    /// `None` for a cluster that has never been deployed.
    pub(super) id: Option<String>,
    pub(super) is_pinned: bool,
    pub(super) views: &'a [NodeView],
}

impl Ownership<'_> {
    fn id(&self) -> Option<&str> {
        self.id.as_deref()
    }

    /// `None` if the node's directories are this cluster's, hold nothing, or are unknown.
    pub(super) fn judge(&self, view: &NodeView) -> Option<Judgement> {
        let judgement = |standing, what: String, fix: Advice| {
            let finding = Some(Finding::error(what, fix).on(&view.node.name));
            Judgement { standing, is_in_doubt: false, finding }
        };
        let superseded = self.superseded(view);
        if let Some((file, pin)) =
            view.cluster_file().zip(self.id()).filter(|(file, id)| self.is_pinned && file.id != *id)
            && superseded.is_none()
        {
            let (dir, name, id) = (&view.node.paths.dir, file.name, file.id);
            let what = format!(
                "{dir} belongs to cluster `{name}` with the id {id}, but the inventory pins the id {pin}"
            );
            let fix = "check the hosts in the inventory. If the pinned ensemble is permanently lost, and this one has taken its place, \
                       correct `cluster_id` or remove it";
            return Some(Judgement {
                is_in_doubt: true,
                ..judgement(Standing::OtherCluster, what, fix.into())
            });
        }
        if let Some(what) = self.other_cluster(view).filter(|_| superseded.is_none()) {
            let fix =
                "name that cluster's inventory with -i, or give the node another directory in this inventory";
            return Some(judgement(Standing::OtherCluster, what, fix.into()));
        }
        let storage = view.storage()?;
        let directories = storage.directories(&view.node);
        if let Some(what) =
            directories.iter().find_map(|(path, directory)| self.shared(view, path, directory))
        {
            let fix = "give the node a `paths.data` and a `paths.txlog` of its own";
            return Some(judgement(Standing::SharedDirectory, what, fix.into()));
        }
        if let Some(what) = superseded {
            let fix = advice!(
                "run `{}` to set aside its database under another name, and to let the node join as a new server",
                zkctl!("deploy", "--set-aside", view.node.name)
            );
            return Some(judgement(Standing::ForeignDatabase, what, fix));
        }
        if let Some(fault) = view.cluster_file_fault()
            && let Some((standing, why)) = self.without_cluster_file(view, storage)
        {
            let fix = advice!(
                "correct the inventory, or put the file back from a copy. If this is a node of cluster `{}`, you can also \
                 remove the file, and run `{}`",
                self.name.to_owned().into(),
                zkctl!("deploy")
            );
            return Some(judgement(standing, format!("{fault}, and {why}"), fix));
        }
        let what =
            directories.iter().find_map(|(path, directory)| self.foreign(view, storage, path, directory))?;
        let fix = advice!(
            "mount the right disk, or correct the inventory; or run `{}` to set aside that database under another name",
            zkctl!("deploy", "--set-aside", view.node.name)
        );
        Some(judgement(Standing::ForeignDatabase, what, fix))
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
        let zoo_cfg = &view.node.paths.zoo_cfg;
        let has_its_server = |other: &&FoundNode| {
            zoo_cfg.is_some() && other.spec.zoo_cfg == *zoo_cfg && other.cluster != self.name
        };
        if let Some(FoundNode { spec, cluster, .. }) = view.whereabouts.neighbours.iter().find(has_its_server)
        {
            return Some(format!(
                "{} belongs to {} of cluster `{cluster}`",
                view.node.paths.zoo_cfg(),
                spec.name
            ));
        }
        let file = view.cluster_file()?;
        view.of_other_cluster(self.name).or_else(|| {
            let (dir, name) = (&view.node.paths.dir, self.name);
            (self.id() != Some(&file.id))
                .then(|| format!("{dir} belongs to another cluster that is also called `{name}`"))
        })
    }

    /// The description of a node that is left of an earlier cluster of this name, as a virtual machine that has returned from an old
    /// snapshot. This cluster has taken the directories of a quorum of its voters, so no ensemble needs its database.
    ///
    /// A node of a namesake that lives elsewhere has its voters on other hosts, or in other directories.
    fn superseded(&self, view: &NodeView) -> Option<String> {
        let id = self.id()?;
        let file = view.cluster_file().filter(|file| file.name == self.name && file.id != id)?;
        let successor = |sid: Sid| {
            let contact = file.nodes.get(&sid.0)?;
            self.views.iter().find(|other| {
                (&other.node.host, &other.node.paths.dir) == (&contact.host, &contact.spec.dir)
                    && other.cluster_file().is_some_and(|file| file.id == id)
            })
        };
        // If most machines have returned from snapshots, the one that has not looks the same, but was deployed later.
        let deployed_at = |view: &NodeView| Some(view.history()?.deployed.first()?.at.clone());
        let is_taken = |sid| successor(sid).is_some_and(|other| deployed_at(view) <= deployed_at(other));
        // A leader may have given its database to the others.
        let is_superseded =
            view.members()?.is_quorum(is_taken) && !view.says_it_leads() && view.storage().is_some();
        is_superseded.then(|| {
            format!(
                "{} is from before cluster `{}` was created anew: it has the cluster id {}, and the other nodes have {id}",
                view.node.paths.dir, self.name, file.id
            )
        })
    }

    /// The standing of a node whose cluster file cannot be used, and the reason. `None` if its mark, or else the cluster file of
    /// another node, shows that it is this cluster's.
    fn without_cluster_file(&self, view: &NodeView, storage: &Storage) -> Option<(Standing, String)> {
        let node = &view.node;
        if let Some(owner) = storage.data.owner.as_ref().or(storage.txlog.owner.as_ref()) {
            let why = format!("the node's database is marked as that of {}", self.describe(owner));
            let is_own = self.is_own(owner) || self.is_outdated(view, storage, owner);
            return (!is_own).then_some((Standing::OtherCluster, why));
        }
        let is_listed = self.views.iter().filter_map(NodeView::cluster_file).any(|file| {
            let contact = file.nodes.get(&node.sid.0).filter(|_| self.id() == Some(&file.id));
            contact.is_some_and(|contact| contact.host == node.host && contact.spec.dir == node.paths.dir)
        });
        (!is_listed).then(|| (Standing::ForeignDatabase, "nothing else shows whose node this is".to_owned()))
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
        // A lost disk has lost its marks too.
        let has_path = |other: &&FoundNode| {
            other.cluster != self.name && [&other.spec.data, &other.spec.txlog].iter().any(|it| *it == path)
        };
        if let Some(FoundNode { spec, cluster, .. }) = view.whereabouts.neighbours.iter().find(has_path) {
            return Some(format!(
                "{path} belongs to {} of cluster `{cluster}`, which is deployed in {}",
                spec.name, spec.dir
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
        // Any user of a host can read the cluster's id, and write it into a mark.
        if let Some(user) = &directory.marked_by
            && self.has_own_mark(directory)
            && !self.is_peers_copy(view, directory)
        {
            return Some(format!("{path} holds a database that belongs to the user {user}"));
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
    let path = view.facts.as_ref().ok()?.storage.as_ref()?.unreadable.as_ref()?;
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
