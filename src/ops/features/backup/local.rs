//! `zkctl backup` in a container: copies the database of the server there, without an inventory.

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use super::history::list;
use super::manifest::{Manifest, VERSION};
use super::source::{Listed, needed, older};
use super::take::{FIRST_RETRY_DELAY, Read, TRIES, no_history, read_back, reads_the_same};
use crate::base::clock::utc_now;
use crate::base::failure::{Failure, exit};
use crate::hosts::agent::{ClientPort, client_address_of, read_config, static_settings};
use zkctl_proto::config::ClientAddress;
use zkctl_proto::format::contents::ReadError;
use zkctl_proto::format::files::SnapshotName;
use zkctl_proto::zxid::{Epoch, Zxid};

/// How long the server may take for the write that brings it up to date. An election fits into it.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// The client port in the server's own `server.N` line, where the official image has it.
fn port_in_own_line(zoo_cfg: &Path) -> Option<ClientAddress> {
    let address = client_address_of(zoo_cfg)?;
    let (host, port) = address.rsplit_once(':')?;
    Some(ClientAddress { address: Some(host.trim_matches(['[', ']']).to_owned()), port: port.parse().ok()? })
}

/// Copies the database of the server with this zoo.cfg into `stage`, and verifies it with `read`. Also returns why the copy
/// may lack acknowledged writes, if it may.
/// `with_history` adds the older snapshots and logs that the server keeps.
pub async fn backup_here(
    zoo_cfg: &Path,
    cluster: &str,
    (stage, read): (&Path, Read),
    with_history: bool,
) -> Result<(Manifest, Option<String>), Failure> {
    let failed = |why: String| Failure::new(exit::FAILED, format!("the database could not be copied: {why}"));
    let text = read_config(zoo_cfg).map_err(|e| {
        failed(format!("{}: {e}; no server has started in this container", zoo_cfg.display()))
    })?;
    let config = static_settings(Some(&text));
    let mut config = config.ok_or_else(|| failed(format!("{} is not valid", zoo_cfg.display())))?;
    if config.client.is_none() && config.secure_client.is_none() {
        config.client = port_in_own_line(zoo_cfg);
    }
    let (taken, node) = (utc_now(), rustix::system::uname().nodename().to_string_lossy().into_owned());
    // After a write through this server, its log has every txn that was acknowledged earlier.
    let bound =
        config.client.as_ref().or(config.secure_client.as_ref()).and_then(|port| port.address.clone());
    let written = match ClientPort::at(bound.unwrap_or_else(|| "127.0.0.1".into()), &config) {
        Some(port) => port.open_session(WRITE_TIMEOUT).await.map(drop),
        None => Err("zoo.cfg names no client port".into()),
    };
    let doubt = written.err().map(|why| {
        format!("the backup contains what is on this server's disk, which may not be the newest data: {why}")
    });
    let dirs = [&config.data_dir, &config.data_log_dir].map(|dir| Path::new(dir).join("version-2"));
    let (mut skipped, mut problem) = (0, String::new());
    for tried in 0..TRIES {
        // A purge may delete a file meanwhile, and the newest snapshot may be unreadable.
        problem = match copy(&dirs[0], &dirs[1], &stage.join("version-2"), skipped) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error.to_string())),
            Err(error) if std::mem::take(&mut skipped) == 0 => error.to_string(),
            Err(_) => problem,
            Ok(epoch) => match read_back(stage, read).await {
                Ok(contents) => {
                    if with_history {
                        let added =
                            add_history(&dirs[0], &dirs[1], &stage.join("version-2"), contents.first_zxid);
                        added.map_err(|error| no_history(&error.to_string()))?;
                        reads_the_same(stage, read, &contents).await.map_err(|why| no_history(&why))?;
                    }
                    let (cluster, files) = (cluster.to_owned(), Default::default());
                    return Ok((
                        Manifest { version: VERSION, cluster, node, taken, epoch, contents, files },
                        doubt,
                    ));
                }
                Err(error @ ReadError::TooLittleMemory) => return Err(failed(error.to_string())),
                Err(ReadError::Invalid(why)) => {
                    skipped += 1;
                    why
                }
            },
        };
        tokio::time::sleep(FIRST_RETRY_DELAY * (1 << tried)).await;
    }
    Err(failed(problem))
}

fn files(data: &Path, log: &Path) -> io::Result<Vec<Listed>> {
    let is_snapshot = |file: &Listed| SnapshotName::parse(file.name()).is_some();
    let mut files: Vec<Listed> = list(data)?.into_iter().filter(is_snapshot).collect();
    files.extend(list(log)?.into_iter().filter(|file| !is_snapshot(file)));
    Ok(files)
}

fn add_history(data: &Path, log: &Path, to: &Path, first: Zxid) -> io::Result<()> {
    let files = files(data, log)?;
    let older = older(&files, first, |name| to.join(name).exists());
    older.iter().try_for_each(|file| fs::copy(&file.path, to.join(file.name())).map(drop))
}

/// Copies a snapshot, the logs after it and the epoch files. Returns the last epoch that the server has accepted.
fn copy(data: &Path, log: &Path, to: &Path, skipped: usize) -> io::Result<Epoch> {
    let files = files(data, log)?;
    let wanted = needed(&files, skipped);
    if wanted.is_empty() {
        return Err(io::Error::new(io::ErrorKind::NotFound, "there is no complete snapshot"));
    }
    let _ = fs::remove_dir_all(to);
    fs::create_dir(to)?;
    for file in wanted {
        fs::copy(&file.path, to.join(file.name()))?;
    }
    let mut last = Epoch(0);
    for name in ["acceptedEpoch", "currentEpoch"] {
        if let Ok(text) = fs::read_to_string(data.join(name)) {
            fs::write(to.join(name), text.trim())?;
            last = last.max(Epoch(text.trim().parse().unwrap_or(0)));
        }
    }
    Ok(last)
}
