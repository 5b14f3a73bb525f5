//! Decides with which of another chart's volumes an ensemble begins.
//!
//! An election cannot decide that. The volumes need not be those of one ensemble's last members, and the first majority that
//! has loaded its data elects without the others. So only volumes with the newest history vote at first.
//!
//! One server may also have left the old ensemble and continued to accept writes on its own. That server has the newest data,
//! but its zxids belong to an older epoch than those of the other voters, so it would lose an election to voters with stale
//! data.

use serde::de::DeserializeOwned;

use super::agent::PodRequest;
use super::cluster::Cluster;
use super::history::{HistoryEnd, TxnMark};
use super::steps::Halt;
use super::volume::{Content, Takeover};
use zkctl_ops::base::advice::{advice, zkctl};
use zkctl_ops::base::failure::exit;
use zkctl_proto::time::rfc3339;
use zkctl_proto::zxid::Zxid;

/// What is known of a volume: nothing if it is empty, or why it cannot be read.
type Found = Option<Result<HistoryEnd, String>>;

/// What the Helm values say about a takeover. The chart gives it to the Jobs.
#[derive(Default)]
pub(super) struct TakeoverValues {
    /// The value `takeOverFrom`.
    pub(super) choice: Option<String>,
    /// Those of `tls` and `authentication` that the values neither enable nor list in `takeOverWithout`, joined by commas.
    pub(super) unconfirmed: Option<String>,
}

impl TakeoverValues {
    pub(super) fn of_this_pod() -> TakeoverValues {
        let [choice, unconfirmed] =
            ["ZKCTL_HELM_TAKE_OVER_FROM", "ZKCTL_HELM_UNCONFIRMED"].map(|name| std::env::var(name).ok());
        TakeoverValues { choice, unconfirmed }
    }

    /// The volumes do not show how the other chart has protected their data, so only the user can tell that nothing is dropped.
    pub(super) fn refuse_unconfirmed(&self) -> Result<(), Halt> {
        let Some(unconfirmed) = &self.unconfirmed else { return Ok(()) };
        let what = format!(
            "the volumes hold another chart's data, which these values would serve without {}",
            unconfirmed.replace("tls", "TLS").replace(',', " and ")
        );
        let fix = format!(
            "if that chart had TLS, set tls.secretName; if its clients authenticated, set sasl.secretName or \
             kerberos.secretName. List what you do not want in takeOverWithout, as in --set 'takeOverWithout={{{unconfirmed}}}'"
        );
        Err(Halt::fail(exit::INVALID, what, fix))
    }
}

/// The inner error is the pod's own: its files cannot be read.
pub(super) fn ask<T: DeserializeOwned>(
    cluster: &dyn Cluster,
    ordinal: usize,
    request: &PodRequest,
) -> Result<Result<T, String>, String> {
    let answer = cluster.ask(ordinal, request, None).and_then(|answer| {
        serde_json::from_str(&answer).map_err(|_| "its answer is not in zkctl's format".to_owned())
    });
    answer.map_err(|why| format!("{} could not be asked: {why}", cluster.release().pod(ordinal)))
}

/// Compares the volumes. `choice` is the value `takeOverFrom`.
pub(super) fn decide(
    cluster: &dyn Cluster,
    contents: &[Content],
    choice: Option<&str>,
) -> Result<Takeover, Halt> {
    let release = cluster.release();
    let mut found: Vec<Found> = Vec::new();
    for (ordinal, content) in contents.iter().enumerate() {
        let end = (*content != Content::Empty).then(|| ask(cluster, ordinal, &PodRequest::HistoryEnd));
        found.push(end.transpose()?);
    }
    let ends = || {
        found.iter().enumerate().filter_map(|(ordinal, end)| Some((ordinal, end.as_ref()?.as_ref().ok()?)))
    };
    let name = |ordinal: usize, end: &HistoryEnd| format!("{}:{}", release.pod(ordinal), Zxid(end.zxid));
    let source = match choice {
        Some(choice) => ends()
            .find(|(ordinal, end)| name(*ordinal, end) == choice)
            .ok_or_else(|| format!("takeOverFrom is {choice}, which does not match any of the volumes")),
        None => match ends().rev().max_by_key(|(_, end)| end.zxid) {
            Some(newest) => doubt(cluster, &found, newest)?.map_or(Ok(newest), Err),
            None => Err("no volume can be read".into()),
        },
    };
    let (source, end) = source.map_err(|why| {
        let describe = |(ordinal, found): (usize, &Found)| match found {
            None => format!("{} is empty", release.pod(ordinal)),
            Some(Err(why)) => format!("{} cannot be read ({why})", release.pod(ordinal)),
            Some(Ok(end)) => match &end.last_txn {
                Some(txn) => {
                    let time = rfc3339(u64::try_from(txn.time / 1000).unwrap_or(0));
                    format!("{} has its last txn at {time}", name(ordinal, end))
                }
                None => format!("{} has no txn log", name(ordinal, end)),
            },
        };
        let volumes: Vec<String> = found.iter().enumerate().map(describe).collect();
        let namespace = &release.namespace;
        let fix = advice!(
            "back up each volume with `kubectl -n {namespace} exec POD -- zkctl backup --to - >POD.tar.gz`, then set \
             the Helm value takeOverFrom to the POD:ZXID of the volume whose data you want to keep. A stale volume can \
             have the highest zxid; `{}` compares the backups",
            zkctl!("data", "diff"; "FIRST", "SECOND")
        );
        Halt::fail(exit::FAILED, format!("{why}. The volumes: {}", volumes.join(", ")), fix)
    })?;
    let is_same = |(ordinal, other): &(usize, &HistoryEnd)| {
        *ordinal == source || logged_end(end).is_some_and(|txn| logged_end(other) == Some(txn))
    };
    Ok(Takeover {
        voters: ends().filter(is_same).map(|(ordinal, _)| ordinal).collect(),
        epoch: ends().map(|(_, end)| end.epoch).max().unwrap_or(0),
    })
}

/// The txn with which a history ends; `None` if it ends with a snapshot from a leader.
pub(super) fn logged_end(end: &HistoryEnd) -> Option<&TxnMark> {
    end.last_txn.as_ref().filter(|txn| txn.zxid == end.zxid)
}

/// Why the volume with the highest zxid may lack an acknowledged write; `None` if it has them all.
fn doubt(
    cluster: &dyn Cluster,
    found: &[Found],
    (newest, _): (usize, &HistoryEnd),
) -> Result<Option<String>, String> {
    // The last ensemble had the first pods, but its size is unknown. A majority of it may have had a write alone.
    for size in 1..=found.len() {
        if found[..size].iter().filter(|found| found.is_none()).count() * 2 > size {
            return Ok(Some(format!(
                "if the ensemble's last size was {size}, the volumes that are now empty may have held writes that are \
                 missing from the other volumes"
            )));
        }
    }
    let name = cluster.release().pod(newest);
    for (ordinal, found) in found.iter().enumerate().filter(|(ordinal, _)| *ordinal != newest) {
        let Some(end) = found else { continue };
        let pod = cluster.release().pod(ordinal);
        let unknown =
            |why: &str| Ok(Some(format!("the histories of {name} and {pod} cannot be compared: {why}")));
        let Ok(end) = end else { return unknown("one of the histories cannot be read") };
        let Some(last) = logged_end(end) else {
            return unknown(&format!("the history of {pod} ends with a snapshot"));
        };
        let zxid = Zxid(last.zxid);
        match ask::<Option<TxnMark>>(cluster, newest, &PodRequest::TxnUpTo(last.zxid))? {
            Ok(Some(txn)) if txn == *last => {}
            Ok(Some(txn)) if txn.zxid == last.zxid => {
                return Ok(Some(format!(
                    "the histories of {name} and {pod} diverge: they have different txns at zxid {zxid}"
                )));
            }
            Ok(Some(_)) => {
                return Ok(Some(format!(
                    "the histories of {name} and {pod} diverge, or cannot be compared: the logs of {name} lack txn {zxid}"
                )));
            }
            Ok(None) => return unknown(&format!("the logs of {name} begin after txn {zxid}")),
            Err(why) => return unknown(&why),
        }
    }
    Ok(None)
}
