//! The check by which a deployed server refuses another cluster's disks, also when systemd or a script starts it.

use std::fs;
use std::path::Path;

use super::{Owner, configuration, read_config};
use zkctl_proto::format::files::OWNER;

/// Why the server with this zoo.cfg must not start. `None` unless `deploy` has written the files beside it, and a directory
/// holds a database that is marked with another cluster's name and id.
pub fn foreign_database(zoo_cfg: &Path) -> Option<String> {
    let cluster = fs::read(zoo_cfg.with_file_name("zkctl-cluster.json")).ok()?;
    let cluster: serde_json::Value = serde_json::from_slice(&cluster).ok()?;
    let (name, id) = (cluster["name"].as_str()?, cluster["id"].as_str()?);
    let config = configuration(read_config(zoo_cfg).ok().as_deref())?;
    [&config.data_dir, &config.data_log_dir].into_iter().find_map(|dir| {
        let database = Path::new(dir).join("version-2");
        let owner = Owner::read(&fs::read_to_string(database.join(OWNER)).ok()?)?;
        let is_data = |file: fs::DirEntry| {
            let name = file.file_name().to_string_lossy().into_owned();
            name.starts_with("log.") || (name.starts_with("snapshot.") && !name.starts_with("snapshot.0"))
        };
        let has_data = fs::read_dir(&database).ok()?.flatten().any(is_data);
        // An earlier release gives a cluster a new id when it is destroyed and deployed again, and leaves the marks.
        (has_data && owner.cluster != name && owner.cluster_id != id).then(|| {
            format!(
                "{dir} holds the database of {} of cluster `{}`, and this server is of cluster `{name}`; mount the right disk, or \
                 see what `zkctl check` advises",
                owner.node, owner.cluster
            )
        })
    })
}
