//! Compares, on a host, the marks in a node's directories with the node's cluster file. A deployed server refuses another
//! cluster's disks by this, also when systemd or a script starts it.

use std::fs;
use std::path::Path;

use serde::Deserialize;

use super::probe::has_data;
use super::protocol::NodeSpec;
use super::{Owner, read_config, static_settings};
use zkctl_proto::format::files::OWNER;

/// The file beside the cluster file that holds the cluster id which was last written into the node's marks.
pub(super) const MARKED: &str = "zkctl-marked";

/// The cluster to which a node was deployed.
#[derive(Deserialize)]
struct Cluster {
    name: String,
    id: String,
    #[serde(skip)]
    marked_as: Option<String>,
}

impl Cluster {
    fn read(cluster_file: &Path) -> Option<Cluster> {
        let cluster = serde_json::from_slice(&fs::read(cluster_file).ok()?).ok()?;
        let marked_as = fs::read_to_string(cluster_file.with_file_name(MARKED)).ok();
        Some(Cluster { marked_as: marked_as.map(|id| id.trim().to_owned()), ..cluster })
    }

    fn owns(&self, mark: &Owner) -> bool {
        mark.cluster_id == self.id || mark.may_be_outdated(&self.name, &self.id, self.marked_as.as_deref())
    }
}

fn mark_in(dir: &str) -> Option<Owner> {
    Owner::read(&fs::read_to_string(format!("{dir}/version-2/{OWNER}")).ok()?)
}

/// Why the server with this zoo.cfg must not start. `None` unless `deploy` has written the files beside it, and a directory
/// holds a database that is marked as another cluster's.
pub fn foreign_database(zoo_cfg: &Path) -> Option<String> {
    let cluster = Cluster::read(&zoo_cfg.with_file_name("zkctl-cluster.json"))?;
    let config = static_settings(read_config(zoo_cfg).ok().as_deref())?;
    [&config.data_dir, &config.data_log_dir].into_iter().find_map(|dir| {
        let owner = mark_in(dir).filter(|mark| !cluster.owns(mark) && has_data(dir))?;
        Some(format!(
            "{dir} holds the database of {}, but this server belongs to cluster `{}`; mount the \
             right disk, or see what `zkctl check` advises",
            owner.describe_beside(&cluster.name),
            cluster.name
        ))
    })
}

/// Whether the node's data directory has a mark that the first readable one of these cluster files does not show to be its own.
pub(super) fn has_foreign_mark(node: &NodeSpec, cluster_files: &[String]) -> bool {
    let cluster = cluster_files.iter().find_map(|file| Cluster::read(Path::new(file)));
    mark_in(&node.data).is_some_and(|mark| cluster.is_none_or(|cluster| !cluster.owns(&mark)))
}

/// The cluster's id, if both of the node's directories are marked with it.
pub(super) fn marked_id(node: &NodeSpec) -> Option<String> {
    let id = Cluster::read(Path::new(&node.cluster_file()))?.id;
    let is_marked = |dir: &str| mark_in(dir).is_some_and(|mark| mark.cluster_id == id);
    (is_marked(&node.data) && is_marked(&node.txlog)).then_some(id)
}
