//! Opens what `zkctl restore` is given: a backup, a snapshot or a data directory.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use super::archive::unpack;
use super::history::{History, Moment, Rebuild, aside_name, beyond_end, only_one_moment};
use super::manifest::{Manifest, VERSION};
use super::store::{in_background, is_as_backed_up};
use crate::base::failure::{Failure, exit};
use crate::features::files::kind::{FileKind, expanded, name_of, sniff};
use crate::features::files::snapshot_scan::scan;
use zkctl_proto::format::contents::{Contents, Digest};
use zkctl_proto::format::files::SnapshotName;
use zkctl_proto::zxid::Zxid;

/// Reads the database below a directory, to its end or to a moment.
pub type Load<D> = fn(&Path, Option<Moment>) -> Result<(Contents, D), String>;

pub struct Restorable<D> {
    /// Its contents are those of `database`.
    pub manifest: Manifest,
    pub database: D,
    /// What the plan calls a source that is no backup.
    pub name: Option<String>,
}

/// `stage` is an empty directory. `log_dir` is the `dataLogDir` of a data directory.
/// Adds to `warnings` why the database may not be that of the moment.
pub async fn open<D: Send + 'static>(
    (file, log_dir): (&Path, Option<&Path>),
    moment: Option<Moment>,
    stage: &Path,
    (rebuild, load): (Rebuild, Load<D>),
    warnings: &mut Vec<String>,
) -> Result<Restorable<D>, Failure> {
    let name = name_of(file);
    let failed = |why: String| Failure::new(exit::FAILED, format!("{name}: {why}"));
    let load = async |moment| {
        let dir = stage.to_owned();
        in_background(move || Ok(load(&dir, moment))).await?.map_err(failed)
    };
    let (history, backup) = if file.is_dir() {
        let history = History::of_directory(file, log_dir).map_err(failed)?;
        if !history.has_logs() && log_dir.is_none() {
            let has_only_first_snapshot = history.end().await.map_err(failed)?.zxid == Zxid::ZERO;
            if has_only_first_snapshot || aside_name(file).is_some() {
                let what = "the directory contains no txn logs, and its snapshots lack the latest writes";
                let next = "specify the txn log directory with --log-dir; to restore only a snapshot, specify the snapshot file";
                return Err(failed(what.into()).next(next));
            }
        }
        (history, None)
    } else if log_dir.is_some() {
        return Err(Failure::new(
            exit::USAGE,
            format!("--log-dir is for a data directory, and {name} is not a data directory"),
        ));
    } else {
        let ((kind, input), dir) =
            (sniff(file).map_err(|error| failed(error.to_string()))?, stage.to_owned());
        match kind {
            FileKind::Log => {
                return Err(failed("a txn log alone is not enough to rebuild the data tree".into())
                    .next("name its data directory"));
            }
            FileKind::Snapshot if moment.is_some() => return Err(only_one_moment(&name)),
            FileKind::Snapshot => {
                let file = file.to_owned();
                let stage = move || stage_snapshot(expanded(&file, input)?, None, &dir);
                in_background(move || Ok(stage())).await?.map_err(|error| failed(error.to_string()))?;
                let (contents, database) = load(None).await?;
                return Ok(Restorable {
                    manifest: manifest_of(contents),
                    database,
                    name: Some(name.clone()),
                });
            }
            FileKind::Backup | FileKind::Other => {}
        }
        let manifest = in_background(move || Ok(unpack(input, Some(&dir)))).await?;
        let manifest = manifest.map_err(|error| failed(error.to_string()))?;
        if moment.is_none() || manifest.files.keys().filter(|path| path.contains("/snapshot.")).count() < 2 {
            let (contents, database) = load(moment).await?;
            moment.map_or_else(|| is_as_backed_up(&contents, &manifest), |_| Ok(())).map_err(failed)?;
            let has_later_txn = contents.last_zxid < manifest.contents.last_zxid;
            warnings.extend(beyond_end(moment, &contents, has_later_txn, Some(&manifest.taken)));
            return Ok(Restorable { manifest: Manifest { contents, ..manifest }, database, name: None });
        }
        (History::of_directory(stage, None).map_err(failed)?, Some(manifest))
    };
    let rebuilt = history.rebuild(moment, rebuild).await.map_err(failed)?;
    if rebuilt.contents.digest == Digest::Differs && history.has_logs_from_elsewhere {
        let what =
            "its txn logs do not match their digests when replayed, so they may belong to another ensemble";
        let next = "set --log-dir to the dataLogDir of the server that wrote the snapshots. If you already did, the \
                    server had diverged. In that case, preferably restore another server's files. To restore the \
                    diverged data anyway, copy the logs into the snapshot directory";
        return Err(failed(what.into()).next(next));
    }
    let taken = backup.as_ref().map(|manifest| manifest.taken.as_str());
    warnings.extend(beyond_end(moment, &rebuilt.contents, rebuilt.next.is_some(), taken));
    let (dir, contents) = (stage.to_owned(), rebuilt.contents.clone());
    let zxid = Some(contents.last_zxid);
    let staged = in_background(move || Ok(stage_snapshot(&rebuilt.snapshot[..], zxid, &dir))).await?;
    staged.map_err(|error| failed(error.to_string()))?;
    let (database, name) = (load(None).await?.1, backup.is_none().then(|| name.clone()));
    let manifest = Manifest { contents: contents.clone(), ..backup.unwrap_or_else(|| manifest_of(contents)) };
    Ok(Restorable { manifest, database, name })
}

fn manifest_of(contents: Contents) -> Manifest {
    let (cluster, node, taken, files) = Default::default();
    Manifest { version: VERSION, cluster, node, taken, epoch: contents.last_zxid.epoch(), contents, files }
}

/// Makes a snapshot the only file of the stage's database. Without `zxid` it is named for the last one in it: its file may have
/// been renamed, and Apache's hold changes that are later than their names.
fn stage_snapshot(mut content: impl Read, zxid: Option<Zxid>, stage: &Path) -> io::Result<()> {
    let dir = stage.join("version-2");
    let _ = fs::remove_dir_all(&dir);
    let copy = dir.join("snapshot");
    let copied = fs::create_dir(&dir).and_then(|()| io::copy(&mut content, &mut File::create(&copy)?));
    copied.map_err(|error| io::Error::other(format!("copying it to {}: {error}", dir.display())))?;
    let (mut last, mut acl_users) = (0, BTreeMap::new());
    let outline = scan(File::open(&copy)?, |znode| {
        acl_users.entry(znode.acl_id).or_insert_with(|| znode.path.to_owned());
        last = last.max(znode.stat.czxid).max(znode.stat.mzxid).max(znode.stat.pzxid);
        Ok(())
    })?;
    if let Some((_, path)) = acl_users.iter().find(|(id, _)| !outline.acls.contains_key(id)) {
        return Err(io::Error::other(format!(
            "the ACL of {path} is only in the txn log; specify the data directory instead of the snapshot"
        )));
    }
    let last = Zxid(last.max(outline.tail.last_zxid.unwrap_or(0)) as u64);
    fs::rename(copy, dir.join(SnapshotName::plain(zxid.unwrap_or(last)).to_string()))
}
