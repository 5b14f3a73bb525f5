//! What the operator's machine knows of a cluster: the inventory's pin, and the records in the project's `.zkctl`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use super::judgement::Evidence;
use super::records::{MemberHistory, cluster_id};
use super::recoveries::{RecoveryRecord, Witness};
use super::{DeployRequest, unfinished_move};
use crate::base::finding::Finding;
use crate::base::{durable, git};
use crate::hosts::agent::sha256;
use crate::hosts::facts::{ClusterFile, NodeView};
use crate::inventory::{
    Connection, Ensemble, Inventory, Node, create_state_dir, current_inventory, deployed_host, forget_nodes,
    remember_nodes, state_dir,
};
use zkctl_proto::zxid::Epoch;

/// The default knows nothing, so that only the hosts are asked.
#[derive(Clone, Default)]
pub(crate) struct Project {
    /// The operator's working directory.
    pub(super) directory: Option<PathBuf>,
    /// The inventory's `cluster_id`.
    pub(crate) pin: Option<String>,
    /// The flags of a deploy, as they were typed. They decide how nodes are located and judged.
    pub(crate) request: Arc<DeployRequest>,
}

/// `.zkctl/deploy-of-NAME`: the last deploy of a cluster from this project.
#[derive(Serialize, Deserialize)]
pub(super) struct DeployRecord {
    /// The inventory's path, relative to the project if it lies there. A copy of the inventory may be meant for another ensemble.
    inventory: PathBuf,
    /// Where this record was written.
    state_dir: Option<PathBuf>,
    cluster_id: String,
    dirs: BTreeSet<String>,
    /// As dynamic configuration.
    pub(super) members: String,
    /// Whether a command wrote these members into the inventory. A checkout may undo such an edit before anyone has seen it.
    pub(super) is_edited_by_command: bool,
    /// The SHA-256 of the inventory in the last commit, if it was in git.
    pub(super) committed: Option<String>,
}

fn inventory_path(directory: &Path, ensemble: &Ensemble) -> PathBuf {
    let file = ensemble.file.canonicalize().unwrap_or_default();
    let project = state_dir(directory).parent().and_then(|project| project.canonicalize().ok());
    project.and_then(|project| Some(file.strip_prefix(project).ok()?.to_owned())).unwrap_or(file)
}

impl Project {
    pub(crate) fn open(directory: &Path, inventory: &Inventory) -> Project {
        Project { directory: Some(directory.to_owned()), pin: inventory.pin.clone(), ..Project::default() }
    }

    /// The path of a record of the cluster.
    pub(super) fn file(&self, kind: &str, ensemble: &Ensemble) -> Option<PathBuf> {
        Some(state_dir(self.directory.as_ref()?).join(format!("{kind}-of-{}", ensemble.name)))
    }

    pub(super) fn write(&self, kind: &str, ensemble: &Ensemble, text: &str) -> io::Result<()> {
        let Some((directory, file)) = self.directory.as_ref().zip(self.file(kind, ensemble)) else {
            return Ok(());
        };
        create_state_dir(directory).and_then(|_| durable::rewrite(&file, text))
    }

    pub(super) fn evidence(&self, ensemble: &Ensemble, views: &[NodeView]) -> Evidence {
        let is_needed = views.iter().any(|view| !view.whereabouts.claims.is_empty());
        let deployed_id = is_needed.then(|| self.deployed_id(ensemble)).flatten();
        let is_misplaced = views.iter().any(|view| view.whereabouts.listed_paths.is_some());
        Evidence {
            pin: self.pin.clone(),
            deployed_id,
            other_inventories: if is_misplaced { self.other_inventories(ensemble) } else { Vec::new() },
            recorded_ensemble: self.pin.is_none().then(|| self.recorded_ensemble(ensemble, views)).flatten(),
            recoveries: self.recoveries(ensemble, views),
            request: Arc::clone(&self.request),
        }
    }

    fn deploy_record(&self, ensemble: &Ensemble) -> Option<DeployRecord> {
        let file = self.file("deploy", ensemble)?;
        let record: DeployRecord = serde_json::from_slice(&fs::read(&file).ok()?).ok()?;
        // A copy of a project must not take the original's local servers for its own.
        let is_copy = ensemble.connection == Connection::Local && record.state_dir != self.own_state_dir();
        (!is_copy).then_some(record)
    }

    fn own_state_dir(&self) -> Option<PathBuf> {
        state_dir(self.directory.as_ref()?).canonicalize().ok()
    }

    /// Whether a path lies in the project.
    pub(super) fn contains(&self, path: &str) -> bool {
        let state = self.directory.as_deref().map(state_dir);
        let root = state.as_deref().and_then(Path::parent);
        root.is_some_and(|root| {
            Path::new(path).starts_with(root)
                || root.canonicalize().is_ok_and(|root| Path::new(path).starts_with(root))
        })
    }

    /// The id of the cluster with this name, whichever inventory it was deployed from. A `move` has two.
    pub(super) fn id_of_any_deploy(&self, ensemble: &Ensemble) -> Option<String> {
        self.deploy_record(ensemble).map(|record| record.cluster_id)
    }

    /// The last deploy, if it was of this inventory.
    pub(super) fn last_deploy(&self, ensemble: &Ensemble) -> Option<DeployRecord> {
        let record = self.deploy_record(ensemble)?;
        (record.inventory == inventory_path(self.directory.as_ref()?, ensemble)).then_some(record)
    }

    /// The file of the last deploy, if that is not this inventory. It may be gone. Earlier releases recorded it only as the project's
    /// current inventory, which may be another cluster's.
    pub(super) fn other_deployed_file(&self, ensemble: &Ensemble) -> Option<PathBuf> {
        let directory = self.directory.as_ref()?;
        let file = match self.deploy_record(ensemble) {
            Some(record) => state_dir(directory).parent()?.join(record.inventory),
            None => current_inventory(directory)?,
        };
        (file.canonicalize().ok() != ensemble.file.canonicalize().ok()).then_some(file)
    }

    pub(super) fn deployed_id(&self, ensemble: &Ensemble) -> Option<String> {
        self.last_deploy(ensemble).map(|record| record.cluster_id)
    }

    /// The node on the host to which this project last deployed it, if the inventory names another one.
    pub(super) fn deployed_elsewhere(&self, ensemble: &Ensemble, node: &Node) -> Option<Node> {
        let host = deployed_host(self.directory.as_ref()?, &ensemble.name, node)?;
        (host != node.host).then(|| Node { address: host.clone(), host, ..node.clone() })
    }

    pub(super) fn deployed_dirs(&self, ensemble: &Ensemble) -> BTreeSet<String> {
        self.deploy_record(ensemble).map(|record| record.dirs).unwrap_or_default()
    }

    /// Records that the inventory was deployed to the cluster with this id.
    pub(crate) fn note_deploy(
        &self,
        ensemble: &Ensemble,
        id: &str,
        is_edited_by_command: bool,
    ) -> io::Result<()> {
        let Some(directory) = &self.directory else { return Ok(()) };
        let members = ensemble.members().to_dynamic_text();
        let was_edited = self
            .last_deploy(ensemble)
            .is_some_and(|last| last.is_edited_by_command && last.members == members);
        let record = DeployRecord {
            inventory: inventory_path(directory, ensemble),
            state_dir: create_state_dir(directory).ok().and_then(|_| self.own_state_dir()),
            cluster_id: id.to_owned(),
            dirs: ensemble.nodes.iter().map(|node| node.paths.dir.clone()).collect(),
            members,
            is_edited_by_command: is_edited_by_command || was_edited,
            committed: git::committed(&ensemble.file).map(|text| sha256(text.as_bytes())),
        };
        self.write("deploy", ensemble, &serde_json::to_string_pretty(&record)?)?;
        remember_nodes(directory, ensemble)
    }

    /// Gives the record of the last deploy the id that a deploy is about to write. Its own nodes would otherwise count as another
    /// ensemble from its second step on.
    pub(crate) fn note_cluster_id(&self, ensemble: &Ensemble, id: &str) -> io::Result<()> {
        let Some(last) = self.last_deploy(ensemble).filter(|last| last.cluster_id != id) else {
            return Ok(());
        };
        let record = DeployRecord { cluster_id: id.to_owned(), ..last };
        self.write("deploy", ensemble, &serde_json::to_string_pretty(&record)?)
    }

    /// Removes the records of the cluster that these facts show, after it was destroyed. The record of a recovery stays for as long as
    /// the hosts keep the recovered data.
    pub(crate) fn forget(&self, ensemble: &Ensemble, views: &[NodeView], keeps_data: bool) {
        if !keeps_data || self.recorded_recovery(ensemble, views).is_none() {
            self.recoveries(ensemble, views).iter().for_each(|record| drop(fs::remove_file(&record.path)));
        }
        self.file("deploy", ensemble).into_iter().for_each(|file| drop(fs::remove_file(file)));
        self.directory.iter().for_each(|directory| forget_nodes(directory, &ensemble.name));
        unfinished_move::end(self, ensemble);
    }

    /// The project's record of the last recovery, if a database among these facts has gone through that recovery.
    fn recorded_recovery(&self, ensemble: &Ensemble, views: &[NodeView]) -> Option<MemberHistory> {
        let epoch = views.iter().filter_map(NodeView::storage).map(|storage| storage.data.epoch).max()?;
        let witnesses = self.recoveries(ensemble, views).into_iter().flat_map(|record| record.content);
        let mut histories = witnesses.map(|witness| witness.history);
        histories.find(|history| history.recovery_epoch.is_some_and(|raised| raised <= epoch))
    }

    /// The record of the last recovery, if the hosts have the recovered data but no cluster file, as after a `destroy`.
    pub(crate) fn recovery_before_destroy(
        &self,
        ensemble: &Ensemble,
        views: &[NodeView],
    ) -> Option<MemberHistory> {
        let is_destroyed = MemberHistory::of_each(&ensemble.name, views).is_empty();
        is_destroyed.then(|| self.recorded_recovery(ensemble, views)).flatten()
    }

    /// The finding if the hosts have no cluster file, and only databases from before the recorded recovery.
    pub(crate) fn against_unrecovered_data(
        &self,
        ensemble: &Ensemble,
        views: &[NodeView],
    ) -> Option<Finding> {
        let has_only_data =
            MemberHistory::of_each(&ensemble.name, views).is_empty() && views.iter().any(NodeView::has_data);
        if !has_only_data || self.recorded_recovery(ensemble, views).is_some() {
            return None;
        }
        let path = self.recoveries(ensemble, views).into_iter().next()?.path;
        let what = "the databases of these nodes have missed the last recovery, so they could form a second ensemble with outdated data";
        let fix =
            format!("use the current inventory. If the recovered ensemble no longer exists, remove {path}");
        Some(Finding::error(what, fix))
    }

    /// Where a recovery is recorded: in the operator's project, and in that of the inventory if that is another one. The names have
    /// the cluster's id, because two inventories may use the same name for different clusters.
    fn recovery_files(&self, ensemble: &Ensemble, id: &str) -> Vec<(PathBuf, PathBuf)> {
        let Some(directory) = self.directory.as_deref() else { return Vec::new() };
        // The id was read from a host, so it must not be able to name another directory.
        let id: String = id.chars().filter(char::is_ascii_alphanumeric).collect();
        let existing_state = |project: &Path| state_dir(project).canonicalize().ok();
        let inventory = ensemble.file.canonicalize().unwrap_or_default();
        let is_other = |project: &&Path| {
            existing_state(project).is_some_and(|state| Some(state) != existing_state(directory))
        };
        let file = |project: &Path| {
            (project.to_owned(), state_dir(project).join(format!("recovery-of-{}-{id}", ensemble.name)))
        };
        std::iter::once(directory).chain(inventory.parent().filter(is_other)).map(file).collect()
    }

    fn recoveries(&self, ensemble: &Ensemble, views: &[NodeView]) -> Vec<RecoveryRecord> {
        let files = cluster_id(&ensemble.name, views).map(|id| self.recovery_files(ensemble, &id));
        // A directory that this user may not enter is no sign of a recovery.
        let files = files.into_iter().flatten().map(|(_, file)| file).filter(|file| file.exists());
        let read = |file: &Path| -> io::Result<Witness> {
            let text = fs::read_to_string(file)?;
            Ok(Witness::new(serde_json::from_str::<ClusterFile>(&text)?, serde_json::from_str(&text)?))
        };
        let record = |file: PathBuf| RecoveryRecord {
            path: file.display().to_string(),
            content: read(&file).map_err(|error| error.to_string()),
        };
        files.map(record).collect()
    }

    /// The highest epoch to which a recorded recovery has raised its voters.
    pub(crate) fn recovery_epoch(&self, ensemble: &Ensemble, views: &[NodeView]) -> Epoch {
        let witnesses = self.recoveries(ensemble, views).into_iter().flat_map(|record| record.content);
        Epoch(witnesses.filter_map(|witness| witness.history.recovery_epoch).max().unwrap_or(0))
    }

    /// Whether the nodes of these facts may be those that a recovery has given up, while the cluster goes on elsewhere.
    pub(crate) fn knows_other_nodes(&self, ensemble: &Ensemble, views: &[NodeView]) -> bool {
        self.recovery_before_destroy(ensemble, views).is_none()
            && self
                .recoveries(ensemble, views)
                .iter()
                .any(|record| record.tells_more_than(&ensemble.name, views, &self.request.gone))
    }

    /// Makes the text of a cluster file the record of the last recovery. Returns a warning if that fails.
    pub(crate) fn note_recovery(&self, ensemble: &Ensemble, id: &str, text: &str) -> Option<String> {
        let write = |(project, file): (PathBuf, PathBuf)| match fs::read_to_string(&file) {
            Ok(old) if old == text => Ok(()),
            _ => create_state_dir(&project).and_then(|_| durable::rewrite(&file, text)),
        };
        let error = self.recovery_files(ensemble, id).into_iter().try_for_each(write).err()?;
        Some(format!(
            ".zkctl could not be written ({error}), so only the surviving nodes have a record of the last recovery"
        ))
    }

    /// Updates the record of the last recovery from the facts with which a command has ended, and returns warnings. A command that may
    /// have seen only lost nodes changes nothing.
    pub(crate) fn update_recovery(&self, ensemble: &Ensemble, views: &[NodeView]) -> Option<String> {
        let (view, newest) = MemberHistory::oldest_first(&ensemble.name, views).pop()?;
        let records = self.recoveries(ensemble, views);
        if let Some((path, why)) = records.iter().find_map(|it| Some((&it.path, it.content.as_ref().err()?)))
        {
            return Some(format!(
                "{path} cannot be read ({why}), so zkctl cannot tell which nodes were declared lost in the last recovery; remove the \
                 file, and the next command that changes the ensemble writes a new one"
            ));
        }
        if records.iter().any(|record| record.tells_more_than(&ensemble.name, views, &self.request.gone)) {
            return None;
        }
        if newest.recoveries.is_empty() {
            // The recovery was interrupted before it changed anything.
            records.iter().for_each(|record| drop(fs::remove_file(&record.path)));
            return None;
        }
        self.note_recovery(
            ensemble,
            &view.cluster_file()?.id,
            view.facts.as_ref().ok()?.cluster_file.as_deref()?,
        )
    }
}
