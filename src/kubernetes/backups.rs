//! The CronJob: has a pod take a backup, and keeps it in a claim.

use std::fs::{self, File};
use std::io::{BufReader, BufWriter, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::Duration;

use super::cluster::{Cluster as _, Kubernetes};
use super::founding::unknown;
use super::release::{REPLICAS_MAX, Release};
use super::steps::Log;
use zkctl_ops::base::durable;
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::features::backup::archive::unpack;
use zkctl_ops::features::backup::retention::{Present, purge_beside};
use zkctl_ops::features::backup::store::{Stage, archive_name};

/// A pod sends nothing until it has copied its database and read it back.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(3600);

/// Writes a backup into `dir`, and deletes all but the newest `keep`.
pub fn back_up(release: &Release, dir: &Path, keep: usize, log: Log) -> Result<(), Failure> {
    let failed = |why: String| Failure::new(exit::FAILED, format!("no backup was taken: {why}"));
    let cluster = Kubernetes::of_this_pod(release).map_err(failed)?;
    let pods = cluster.pods(cluster.replicas().map_err(failed)?.unwrap_or(0).min(REPLICAS_MAX));
    let serving = pods
        .iter()
        .enumerate()
        .filter_map(|(ordinal, pod)| Some((pod.as_ref().ok().filter(|pod| pod.serves())?.leads(), ordinal)));
    let none = || failed(unknown(release, &pods).unwrap_or_else(|| "no server serves".into()));
    let (_, ordinal) = serving.min().ok_or_else(none)?;
    let stage = Stage::new(dir)?;
    let part = stage.0.join("part");
    let io = |e: std::io::Error| failed(format!("{}: {e}", dir.display()));
    let file = File::options().write(true).create_new(true).mode(0o600).open(&part).map_err(io)?;
    let mut output = BufWriter::new(&file);
    let taken = cluster.zkctl(ordinal, &["backup", "--to", "-"], (None, &mut output), BACKUP_TIMEOUT);
    taken.map_err(|why| failed(format!("{}: {why}", release.pod(ordinal))))?;
    output.flush().and_then(|()| durable::sync(&file)).map_err(io)?;
    let manifest =
        unpack(BufReader::new(File::open(&part).map_err(io)?), None).map_err(|e| failed(e.to_string()))?;
    let archive = stage.0.join(format!("{}.tar.gz", archive_name(&manifest).replace('/', "-")));
    fs::rename(&part, &archive).map_err(io)?;
    let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let (file, contents) = (stage.publish(&archive, dir)?, &manifest.contents);
    log(&format!("{}: {} znodes, up to zxid {}", name(&file), contents.znodes, contents.last_zxid));
    for old in purge_beside(&file, &manifest.cluster, keep, &Present::All)?.removed {
        log(&format!("removed {}", name(&old)));
    }
    Ok(())
}
