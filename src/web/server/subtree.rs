//! Whole subtrees: their export, a search in their values, and their deletion.

use std::io::{self, Write};
use std::time::Duration;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use super::errors::explain;
use super::tree::writer;
use super::{HttpError, Reply, Shared};
use zkctl_client::subtree::path::{absolute, relative};
use zkctl_client::subtree::{DEFAULT_RATE, Detail, Mode, Walk};
use zkctl_client::{Client, ClientError, ErrorCode, MultiError, Op};
use zkctl_data::{Reading, counted};
use zkctl_ops::base::failure::Failure;
use zkctl_reports::znode::{CHILDREN, FindWanted, ZnodeWanted};

/// A longer export is refused: this process and the browser both hold it in memory.
const EXPORT_BYTES_MAX: usize = 256 << 20;
/// The size of one transaction of a deletion, well below `jute.maxbuffer`.
const MULTI_BYTES: usize = 64 << 10;

struct Download(Vec<u8>);

impl Write for Download {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > EXPORT_BYTES_MAX {
            return Err(io::Error::other("the export is larger than 256 MB; use `zkctl data export`"));
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The text of `zkctl data export`. It is sent when it is complete, so a failure leaves no partial file.
pub(super) async fn export(
    State(site): Shared,
    Query(ZnodeWanted { path }): Query<ZnodeWanted>,
) -> Result<Vec<u8>, HttpError> {
    let failed = |failure: Failure| {
        HttpError(StatusCode::BAD_GATEWAY, format!("No export was made: {}", failure.what))
    };
    let access = site.tree.access().await;
    let servers = zkctl_data::connect(&access, site.tree.check.clone()).await.map_err(failed)?;
    let reading = Reading {
        context: &site.context,
        detail: Detail { data: true, acl: true },
        rate: DEFAULT_RATE,
        skips_unreadable: false,
        rebuild: |_, _| Err("the web UI cannot read files".into()),
    };
    let mut download = Download(Vec::new());
    let written = async {
        let mut source = reading.live(&servers, &path)?;
        source.missing().await?.map_or(Ok(()), Err)?;
        zkctl_data::export(&site.context, &mut source, &mut download, "the download").await
    };
    let written = written.await;
    servers.close().await;
    written.map(|_| download.0).map_err(failed)
}

/// The znodes whose values contain a text, as far as the search gets in its time.
pub(super) async fn find_values(State(site): Shared, Query(wanted): Query<FindWanted>) -> Reply {
    let failed = |error| explain(&error, "/");
    let client = site.tree.client().await?;
    let mut walk =
        Walk::new(&client, "/", Detail { data: true, acl: false }, DEFAULT_RATE).map_err(failed)?;
    let until = Instant::now() + Duration::from_millis(wanted.ms());
    let (mut found, mut seen, mut unreadable, mut is_whole) = (Vec::new(), 0, 0, false);
    // What was read already is looked at even when the time is up.
    while found.len() < CHILDREN && (seen < CHILDREN || Instant::now() < until) {
        let Some(znode) = walk.next().await.map_err(failed)? else {
            is_whole = true;
            break;
        };
        seen += 1;
        unreadable += usize::from(znode.hidden.is_some());
        if znode.data.is_some_and(|data| String::from_utf8_lossy(&data).contains(&wanted.find)) {
            found.push(absolute("/", &znode.path));
        }
    }
    Ok(Json(json!({ "found": found, "seen": seen, "is_whole": is_whole, "unreadable": unreadable })))
}

/// What a recursive deletion would remove.
#[derive(Default)]
struct Census {
    /// Paths and versions, parents first.
    znodes: Vec<(String, i32)>,
    bytes: u64,
    ephemerals: u64,
    /// Changes with any znode, value or ACL of the subtree.
    fingerprint: String,
}

async fn census(client: &Client, top: &str) -> Result<Census, HttpError> {
    let refuse = |why: String| Err(HttpError(StatusCode::FORBIDDEN, why));
    if top == "/" || relative("/zookeeper", top).is_some() {
        return refuse(format!("The web UI does not delete {top} recursively: the servers need it."));
    }
    let failed = |error| explain(&error, top);
    client.sync("/").await.map_err(failed)?;
    let mut walk = Walk::new(client, top, Detail::default(), DEFAULT_RATE).map_err(failed)?;
    let (mut census, mut hash) = (Census::default(), Sha256::new());
    while let Some(znode) = walk.next().await.map_err(failed)? {
        let (path, stat) = (absolute(top, &znode.path), znode.stat);
        if znode.hidden.is_some() {
            return refuse(format!(
                "The ACL of {path} does not permit reading it, so zkctl cannot tell what would be deleted. Nothing was deleted."
            ));
        }
        hash.update(format!("{path}\0{} {}\0", stat.mzxid, stat.aversion));
        census.bytes += stat.data_length.max(0) as u64;
        census.ephemerals += u64::from(znode.mode == Mode::Ephemeral);
        census.znodes.push((path, stat.version));
    }
    census.fingerprint = hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect();
    if census.znodes.is_empty() { Err(failed(ClientError::Server(ErrorCode::NONODE))) } else { Ok(census) }
}

pub(super) async fn count(State(site): Shared, Json(ZnodeWanted { path }): Json<ZnodeWanted>) -> Reply {
    let Census { znodes, bytes, ephemerals, fingerprint } = census(&writer(&site).await?, &path).await?;
    Ok(Json(
        json!({ "znodes": znodes.len(), "bytes": bytes, "ephemerals": ephemerals, "fingerprint": fingerprint }),
    ))
}

#[derive(Deserialize)]
pub(super) struct Deletion {
    path: String,
    /// The fingerprint of the count which the user has agreed to.
    fingerprint: String,
}

/// Deletes what was counted, children first. A subtree that fits into one transaction is deleted completely or not at all.
pub(super) async fn delete_all(State(site): Shared, Json(wanted): Json<Deletion>) -> Reply {
    let (client, top) = (writer(&site).await?, &wanted.path);
    let Census { mut znodes, fingerprint, .. } = census(&client, top).await?;
    if fingerprint != wanted.fingerprint {
        let why = format!(
            "Another client has changed {top} or a znode below it since the subtree was counted. Nothing was deleted."
        );
        return Err(HttpError(StatusCode::CONFLICT, why));
    }
    let all = znodes.len();
    while !znodes.is_empty() {
        let (deleted, mut bytes, mut some) = (all - znodes.len(), 0, Vec::new());
        while bytes < MULTI_BYTES
            && let Some(znode) = znodes.pop()
        {
            bytes += znode.0.len() + 20;
            some.push(znode);
        }
        let ops: Vec<Op<'_>> =
            some.iter().map(|(path, version)| Op::Delete { path, version: *version }).collect();
        let Err(MultiError { index, error, .. }) = client.multi(&ops).await else { continue };
        let path = &some[index.unwrap_or(0)].0;
        let why = match error {
            ClientError::Server(ErrorCode::NOAUTH) => {
                format!("The parent znode's ACL does not permit deleting {path}.")
            }
            ClientError::Server(ErrorCode::NONODE | ErrorCode::NOTEMPTY | ErrorCode::BADVERSION) => {
                format!("Another client has changed {path} meanwhile.")
            }
            _ => format!("{}.", explain(&error, path).1.trim_end_matches('.')),
        };
        let state = match (deleted, error) {
            (0, ClientError::Server(_)) => "Nothing was deleted.".to_owned(),
            (_, ClientError::Server(_)) => {
                format!("{deleted} of {} were deleted.", counted(all as u64, "znode"))
            }
            _ => format!("At least {deleted} of {} were deleted.", counted(all as u64, "znode")),
        };
        return Err(HttpError(StatusCode::CONFLICT, format!("{why} {state}")));
    }
    Ok(Json(json!({ "znodes": all })))
}
