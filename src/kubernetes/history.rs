//! Reads how far the history on a volume reaches, while no server runs on it.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::release::Release;
use super::volume::{DATABASE, EPOCH_FILES, LAST_SEGMENT, is_tree, names_in};
use zkctl_ops::base::durable::{self, Access};
use zkctl_ops::features::files::kind::tail;
use zkctl_ops::features::files::txn_log_file::damage;
use zkctl_ops::hosts::agent::read_config;
use zkctl_proto::format::files::{SnapshotName, UNTRUSTED, all, log_name, parse};
use zkctl_proto::format::txn_log::{Follows, HEADER_LEN, Step, is_zero, read_header, step};
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::txn::TxnHeader;
use zkctl_proto::zxid::Zxid;

/// Bytes of a log that are read at once.
const READ_BYTES: usize = 1 << 20;
/// In the data directory: the `TxnMark` with which this chart's server last stopped.
const STOPPED: &str = "zkctl.stopped";

/// Identifies a txn. A zxid does not: a server that goes on alone uses the same ones as the ensemble that it has left.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TxnMark {
    pub(super) zxid: u64,
    /// Milliseconds since 1970.
    pub(super) time: i64,
    /// Of the whole record, which has the session, the time, and since ZooKeeper 3.6 the digest of the tree.
    sha256: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct HistoryEnd {
    /// The zxid of the last txn, or of a later snapshot.
    pub(super) zxid: u64,
    pub(super) last_txn: Option<TxnMark>,
    /// The last epoch that the server has accepted.
    pub(super) epoch: u32,
    /// The last txn is the one with which this chart's server stopped, so no other server has written here since.
    #[serde(default)]
    pub(super) is_own: bool,
}

/// The last txn of a log that is not after `limit`. The log may end with a torn record.
fn last_in(path: &Path, limit: Zxid) -> io::Result<Option<TxnMark>> {
    let (mut file, mut bytes) = (File::open(path)?, Vec::new());
    let mut at_eof = file.by_ref().take(READ_BYTES as u64).read_to_end(&mut bytes)? < READ_BYTES;
    if bytes.len() < HEADER_LEN || (at_eof && is_zero(&bytes)) {
        return Ok(None);
    }
    read_header(&bytes).map_err(|_| io::Error::other("it is not a txn log"))?;
    let (mut at, mut offset, mut last, mut record) = (HEADER_LEN, HEADER_LEN as u64, None, Vec::new());
    loop {
        let wanted = match step(&bytes[at..], offset, at_eof) {
            Step::Record { body, used, .. } => {
                let header = TxnHeader::read(&mut Reader::new(body)).map_err(io::Error::other)?;
                if header.zxid > limit {
                    break;
                }
                body.clone_into(&mut record);
                (last, at, offset) = (Some(header), at + used, offset + used as u64);
                continue;
            }
            Step::More(missing) => missing.max(READ_BYTES) as u64,
            // Only the rest of the file shows whether records follow.
            Step::End(_) if !at_eof => u64::MAX,
            Step::End(end) => match damage(&end).filter(|_| end.follows != Follows::Nothing) {
                Some(why) => return Err(io::Error::other(why)),
                None => break,
            },
        };
        bytes.drain(..std::mem::take(&mut at));
        at_eof = (file.by_ref().take(wanted).read_to_end(&mut bytes)? as u64) < wanted;
    }
    let sha256 = hex::encode(Sha256::digest(&record));
    Ok(last.map(|header| TxnMark { zxid: header.zxid.0, time: header.time, sha256 }))
}

/// The last logged txn that is not after `limit`.
pub(super) fn txn_up_to(release: &Release, limit: Zxid) -> io::Result<Option<TxnMark>> {
    let dir = release.log_dir.join(DATABASE);
    for first in all(&names_in(&dir)?, "log").into_iter().rev().filter(|first| *first <= limit) {
        let name = log_name(first);
        let last = last_in(&dir.join(&name), limit).map_err(|e| io::Error::other(format!("{name}: {e}")))?;
        if last.is_some() {
            return Ok(last);
        }
    }
    Ok(None)
}

/// Whether Apache ZooKeeper has logged txns after zkctl last did, as after a return to another chart.
pub(super) fn is_continued_by_apache(release: &Release) -> io::Result<bool> {
    let dir = release.log_dir.join(DATABASE);
    let own = read_config(dir.join(LAST_SEGMENT)).ok().and_then(|name| parse(name.trim(), "log"));
    let newest = all(&names_in(&dir)?, "log").pop().filter(|newest| own.is_some_and(|own| own < *newest));
    let Some(newest) = newest else { return Ok(false) };
    let mut header = Vec::new();
    File::open(dir.join(log_name(newest)))?.take(HEADER_LEN as u64).read_to_end(&mut header)?;
    // zkctl writes the preceding zxid there, or -1.
    Ok(read_header(&header) == Ok(0))
}

/// Notes the last txn of a server that has stopped. The next install then knows that no other chart wrote it.
pub fn record_stop(release: &Release) -> io::Result<()> {
    let last = serde_json::to_vec(&txn_up_to(release, Zxid(u64::MAX))?)?;
    durable::replace(&release.data_dir.join(STOPPED), &last, Access::Default)
}

pub(super) fn end(release: &Release) -> io::Result<HistoryEnd> {
    let dir = release.data_dir.join(DATABASE);
    let names = names_in(&dir)?;
    let is_unsettled =
        |name: &&String| *name == UNTRUSTED || is_tree(name) && SnapshotName::parse(name).is_none();
    if let Some(name) = names.iter().find(is_unsettled) {
        return Err(io::Error::other(format!("{name} marks the database as incomplete")));
    }
    let last_txn = txn_up_to(release, Zxid(u64::MAX))?;
    let mut zxid = last_txn.as_ref().map_or(Zxid::ZERO, |txn| Zxid(txn.zxid));
    for name in SnapshotName::all(&names) {
        // A compressed snapshot of Apache ZooKeeper does not show whether it is complete.
        if name.compression.is_some() || name.is_complete(&tail(&dir.join(name.to_string()))?.1) {
            zxid = zxid.max(name.zxid);
        }
    }
    let stored = EPOCH_FILES.iter().filter_map(|name| read_config(dir.join(name)).ok()?.trim().parse().ok());
    let stopped = read_config(release.data_dir.join(STOPPED)).unwrap_or_default();
    let is_own = serde_json::from_str::<TxnMark>(&stopped).is_ok_and(|txn| Some(txn) == last_txn);
    Ok(HistoryEnd { zxid: zxid.0, last_txn, epoch: stored.fold(zxid.epoch().0, u32::max), is_own })
}
