//! Holds the members back after an install, until their volumes are compared.
//!
//! Another chart may have used some of the claims while this one was uninstalled. The others would then elect a leader, serve
//! stale data, and truncate the newest history. The chart's server notes its last txn when it stops. Where a volume ends
//! with another one, the times of the txns decide.

use super::agent::{PodRequest, PodStatus};
use super::cluster::{Cluster, Pods, Record};
use super::founding::unknown;
use super::history::HistoryEnd;
use super::release::{REPLICAS_MAX, Release};
use super::steps::Halt;
use super::takeover::{ask, logged_end};
use super::volume::{Content, Ticket};
use zkctl_ops::base::failure::exit;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;

/// How much later than its followers' a leader's history may end. No other chart can be installed and start within that time.
const LAG_MS: i64 = 1000;

/// The pods whose volumes hold another chart's database.
pub(super) fn foreign(pods: &Pods) -> impl Iterator<Item = usize> {
    (0..pods.len()).filter(|ordinal| pods[*ordinal].as_ref().is_ok_and(PodStatus::is_foreign))
}

/// Whether a member is allowed to start, or runs already.
pub(super) fn has_begun(pods: &Pods) -> bool {
    pods.iter().flatten().any(|pod| pod.content == Content::Member && !pod.is_held)
}

/// Fails for these pods, whose volumes another chart has used.
pub(super) fn refuse_foreign(
    release: &Release,
    record: &Record,
    pods: impl Iterator<Item = usize>,
) -> Result<(), Halt> {
    let names: Vec<String> = pods.map(|ordinal| release.pod(ordinal)).collect();
    if names.is_empty() {
        return Ok(());
    }
    let what = format!(
        "an ensemble was created here before, but the volumes of {} were written independently of the other members, \
         for example by another chart. Those volumes may have the newest data",
        names.join(", ")
    );
    let next = format!(
        "back up each pod. To keep these data: uninstall the chart, delete the claims of all other pods, and install \
         with generation={} and with replicas set to the number of remaining claims. To discard the data, delete these \
         pods and their claims",
        record.generation + 1
    );
    Err(Halt::fail(exit::FAILED, what, next))
}

/// The decided founding that lost its pods before it was complete, as by an uninstall, unless members have begun since.
fn interrupted<'a>(record: &Record, pods: &'a Pods) -> Option<&'a Ticket> {
    let mut tickets = pods.iter().flatten().filter_map(|pod| pod.stale_ticket.as_ref());
    tickets.find(|ticket| ticket.generation == record.generation && !has_begun(pods))
}

/// Whether an interrupted founding can be decided anew. It cannot if a first voter has lost its volume: that may have served.
pub(super) fn is_repeatable(record: &Record, pods: &Pods) -> bool {
    interrupted(record, pods).is_some_and(|ticket| {
        let votes = |ordinal| {
            ticket.takeover.as_ref().map_or(ordinal < ticket.voters, |it| it.voters.contains(&ordinal))
        };
        let is_lost = |pod: &PodStatus| pod.content == Content::Empty && pod.ticket.is_none();
        !pods.iter().enumerate().any(|(ordinal, pod)| votes(ordinal) && pod.as_ref().is_ok_and(is_lost))
    })
}

/// Withdraws the decision of an interrupted founding, since the volumes may have changed after their comparison.
pub(super) fn withdraw_interrupted(cluster: &dyn Cluster, record: &Record, pods: &Pods) -> Result<(), Halt> {
    if interrupted(record, pods).is_none() {
        return Ok(());
    }
    if let Some(why) = unknown(cluster.release(), pods) {
        return Err(format!("the volumes have not been compared yet: {why}").into());
    }
    let mut withdrawn = Record { ticket: None, ..record.clone() };
    if is_repeatable(record, pods) {
        for (ordinal, _) in pods.iter().flatten().enumerate().filter(|(_, pod)| pod.is_held) {
            disown(cluster, ordinal)?;
        }
        withdrawn.generation = record.generation.saturating_sub(1);
    }
    if withdrawn == *record {
        return Ok(());
    }
    cluster.replace_record(&withdrawn)?;
    Err("an earlier install did not finish creating the ensemble, so the volumes are compared again"
        .to_owned()
        .into())
}

fn disown(cluster: &dyn Cluster, ordinal: usize) -> Result<(), String> {
    let disowned = cluster.ask(ordinal, &PodRequest::Disown, None);
    disowned.map(drop).map_err(|why| format!("{} could not be asked: {why}", cluster.release().pod(ordinal)))
}

/// Lets the members start, unless an election among them could lose another chart's writes.
pub(super) fn admit(cluster: &dyn Cluster, record: &Record, replicas: usize) -> Result<(), Halt> {
    let release = cluster.release();
    if !release.holds_members {
        return Ok(());
    }
    let pods = cluster.pods(cluster.replicas()?.unwrap_or(0).clamp(replicas, REPLICAS_MAX));
    withdraw_interrupted(cluster, record, &pods)?;
    let unknown = unknown(release, &pods);
    if !has_begun(&pods) {
        if let Some(why) = &unknown {
            return Err(format!("the volumes have not been compared yet: {why}").into());
        }
        let mut used: Vec<usize> = foreign(&pods).collect();
        for ordinal in written_apart(cluster, &pods)? {
            disown(cluster, ordinal)?;
            used.push(ordinal);
        }
        refuse_foreign(release, record, used.into_iter()).map_err(Halt::patient)?;
    }
    cluster.mark_compared()?;
    // A running pod sees the new ConfigMap only after a minute or more.
    for ordinal in (0..pods.len()).filter(|ordinal| pods[*ordinal].as_ref().is_ok_and(|pod| pod.is_held)) {
        let admitted = cluster.ask(ordinal, &PodRequest::Admit, None);
        admitted.map_err(|why| format!("{} has not begun: {why}", release.pod(ordinal)))?;
    }
    Ok(unknown.map_or(Ok(()), Err)?)
}

/// The members with a history that their own ensemble has not written, and that an election could lose.
fn written_apart(cluster: &dyn Cluster, pods: &Pods) -> Result<Vec<usize>, Halt> {
    let release = cluster.release();
    let lists = pods.iter().flatten().filter_map(PodStatus::members);
    let Some(list) = lists.max_by_key(|list| list.version) else { return Ok(Vec::new()) };
    // The missing voters would start later, without a comparison.
    if !list.is_quorum(|sid| release.replicas_for(sid) <= pods.len()) {
        let fix = format!("run `{}`", release.scale_back(&list));
        return Err(Halt::wait("the StatefulSet has too few pods for a majority of the voters", fix));
    }
    let mut ends = Vec::new();
    for (ordinal, pod) in pods.iter().flatten().enumerate() {
        // The server repairs or refuses a database that cannot be read.
        let end = pod.is_held.then(|| ask::<HistoryEnd>(cluster, ordinal, &PodRequest::HistoryEnd));
        ends.push(end.transpose()?.and_then(Result::ok));
    }
    let is_apart = |own: &HistoryEnd| !own.is_own && could_be_outvoted(release, &list, own, &ends);
    Ok((0..ends.len()).filter(|ordinal| ends[*ordinal].as_ref().is_some_and(is_apart)).collect())
}

/// Voters that stopped logging well before `own` did lack its last txns. In one ensemble they are a minority, since a leader
/// does not go on without its followers, and they lose an election against it.
fn could_be_outvoted(
    release: &Release,
    list: &MemberList,
    own: &HistoryEnd,
    ends: &[Option<HistoryEnd>],
) -> bool {
    let Some(last) = logged_end(own) else { return false };
    let is_behind = |other: &HistoryEnd| {
        let has_same_snapshot = logged_end(other).is_none() && other.zxid == own.zxid;
        !has_same_snapshot
            && other.last_txn.as_ref().is_none_or(|txn| txn.time.saturating_add(LAG_MS) < last.time)
    };
    let would_win = |other: &HistoryEnd| {
        is_behind(other) && logged_end(other).is_some() && (other.zxid >= own.zxid || other.epoch > own.epoch)
    };
    let end_of = |sid: Sid| ends.get(release.replicas_for(sid).wrapping_sub(1));
    list.is_quorum(|sid| end_of(sid).is_none_or(|end| end.as_ref().is_some_and(is_behind)))
        || list.voters().any(|voter| end_of(voter.sid).and_then(Option::as_ref).is_some_and(would_win))
}
