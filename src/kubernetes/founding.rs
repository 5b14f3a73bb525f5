//! Founds an ensemble, once for each value of `generation`.
//!
//! This is a two-phase commit. A ticket goes into the record, and then onto the volume of every first voter. Raising the
//! record's generation decides it. Only then are the pods told to begin, and only those whose volume still has the ticket.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::admission::{admit, withdraw_interrupted};
use super::agent::{PodRequest, PodStatus};
use super::cluster::{Cluster, Kubernetes, Pods, Record};
use super::release::{REPLICAS_MAX, Release};
use super::secret_rollout;
use super::steps::{Halt, Log, Progress, repeat};
use super::takeover::{self, TakeoverValues};
use super::volume::{Content, Origin, Snapshot, Takeover, Ticket};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::base::finding::Finding;
use zkctl_ops::hosts::database::{epoch_after, sha256};
use zkctl_ops::hosts::facts::new_id;
use zkctl_proto::format::files::SnapshotName;
use zkctl_proto::zxid::Epoch;

/// Gives the epoch in which a restored ensemble begins; `None` if epochs are used up.
type NextEpoch<'a> = &'a dyn Fn(Epoch) -> Option<Epoch>;

/// The backup in `restoreFrom`.
pub struct Restore<'a> {
    pub file: &'a Path,
    /// Reads the backup, and writes the snapshot that begins the epoch which its argument gives for the backup's last one.
    pub write: &'a dyn Fn(NextEpoch<'_>) -> Result<PathBuf, String>,
}

pub(super) struct Founding<'a> {
    pub(super) replicas: usize,
    pub(super) generation: u32,
    pub(super) restore: Option<Restore<'a>>,
    pub(super) takeover: TakeoverValues,
}

/// Runs until an ensemble of this generation has existed, and its servers use the secret as the values say.
pub fn found(
    release: &Release,
    (replicas, generation): (usize, u32),
    restore: Option<Restore<'_>>,
    log: Log,
) -> Result<(), Failure> {
    let cluster = Kubernetes::of_this_pod(release).map_err(|why| Failure::new(exit::FAILED, why))?;
    let founding = Founding { replicas, generation, restore, takeover: TakeoverValues::of_this_pod() };
    let step = || {
        secret_rollout::provide(&cluster)?;
        founding.step(&cluster)
    };
    repeat(Duration::MAX, log, step).map_err(|failure| failure.state("no ensemble was founded"))?;
    repeat(Duration::MAX, log, || secret_rollout::step(&cluster))
}

/// The pods that could not be asked, each with the reason.
pub(super) fn unknown(release: &Release, pods: &Pods) -> Option<String> {
    let why = |(ordinal, pod): (usize, &Result<_, String>)| {
        Some(format!("{} could not be asked: {}", release.pod(ordinal), pod.as_ref().err()?))
    };
    let all: Vec<String> = pods.iter().enumerate().filter_map(why).collect();
    (!all.is_empty()).then(|| all.join("; "))
}

/// Deletes the waiting pods that have earlier values. The StatefulSet would replace only the last one, and then wait until
/// that is ready.
fn replace_outdated(cluster: &dyn Cluster, pods: &Pods) -> Result<(), Halt> {
    let release = cluster.release();
    let set = cluster.object("statefulsets", &release.name)?;
    let set = set.ok_or_else(|| "the StatefulSet does not exist".to_owned())?;
    if set["status"]["observedGeneration"] != set["metadata"]["generation"] {
        return Err("Kubernetes has not acted on the StatefulSet yet".to_owned().into());
    }
    let mut outdated = Vec::new();
    for (ordinal, status) in pods.iter().enumerate() {
        let Some(pod) = cluster.object("pods", &release.pod(ordinal))? else { continue };
        let mut containers = pod["status"]["containerStatuses"].as_array().into_iter().flatten();
        let may_serve = containers
            .any(|container| container["name"] == "zookeeper" && container["ready"] == true)
            || status.as_ref().is_ok_and(|status| status.content == Content::Member);
        if !may_serve
            && pod["metadata"]["labels"]["controller-revision-hash"] != set["status"]["updateRevision"]
        {
            cluster.delete_pod(ordinal, &pod["metadata"]["uid"])?;
            outdated.push(release.pod(ordinal));
        }
    }
    match outdated.is_empty() {
        true => Ok(()),
        false => {
            Err(format!("pods with outdated Helm values are being replaced: {}", outdated.join(", ")).into())
        }
    }
}

/// What these pods begin with, unless that is a backup. An error says why they cannot begin.
pub(super) fn beginning(
    cluster: &dyn Cluster,
    pods: &Pods,
    values: &TakeoverValues,
) -> Result<(Origin, Option<Takeover>), Halt> {
    let release = cluster.release();
    if let Some(why) = unknown(release, pods) {
        return Err(why.into());
    }
    let contents: Vec<Content> = pods.iter().flatten().map(|pod| pod.content).collect();
    if let Some(ordinal) = contents.iter().position(|content| *content == Content::Member) {
        let what = "this pod holds the data of an existing ensemble, but that ensemble has no leader";
        let fix = "bring a majority of the ensemble's servers back; a new ensemble is created only on empty volumes";
        return Err(Halt::Wait(Box::new(Finding::error(what, fix).on(&release.pod(ordinal)))));
    }
    // Their servers could return with a later `replicas`, and be a majority of the earlier ensemble.
    let (mut others, mut needed) = (Vec::new(), 0);
    for ordinal in pods.len()..REPLICAS_MAX {
        if cluster.has_claim(ordinal)? {
            others.push(release.claim_of(ordinal));
            needed = ordinal + 1;
        }
    }
    if !others.is_empty() {
        let fix = format!(
            "set replicas to {}, so that all volumes are compared, or discard the data of the extra claims: kubectl -n \
             {} delete pvc {}",
            needed,
            release.namespace,
            others.join(" ")
        );
        return Err(Halt::wait(
            "there are more claims than replicas, and the extra claims may hold the newest data",
            fix,
        ));
    }
    // The members' names can never be changed.
    for ordinal in 0..pods.len() {
        let resolved = cluster.ask(ordinal, &PodRequest::CheckName, None);
        resolved.map_err(|why| format!("{}: {why}", release.pod(ordinal)))?;
    }
    match (contents.iter().all(|content| *content == Content::Empty), &values.choice) {
        (true, None) => Ok((Origin::Empty, None)),
        (true, Some(_)) => Err(Halt::wait(
            "takeOverFrom is set, but all volumes are empty",
            "check fullnameOverride and persistence.claimName, or unset takeOverFrom",
        )),
        _ if !contents.contains(&Content::Foreign { has_log: true }) => Err(Halt::wait(
            "the volumes hold snapshots but no transaction log",
            "if the logs have claims of their own, set persistence.logClaimName; if nothing was ever written, delete the claims",
        )),
        (false, choice) => {
            let decided =
                (contents.len() > 1).then(|| takeover::decide(cluster, &contents, choice.as_deref()));
            let decided = decided.transpose()?;
            values.refuse_unconfirmed()?;
            Ok((Origin::Volumes, decided))
        }
    }
}

impl Founding<'_> {
    pub(super) fn step(&self, cluster: &dyn Cluster) -> Result<Progress, Halt> {
        let record = cluster.record()?;
        if record.generation >= self.generation {
            return match record.ticket.as_ref().filter(|ticket| ticket.generation == record.generation) {
                Some(ticket) => begin(cluster, ticket, &record),
                None => admit(cluster, &record, self.replicas)
                    .map(|()| Progress::Finished(format!("generation {} is founded", record.generation))),
            };
        }
        let pods = cluster.pods(self.replicas);
        // The generation is used up by a serving ensemble too, or it would found one after a later loss of the volumes.
        let is_unrecorded = |content| record.generation == 0 && content == Content::Member;
        if pods.iter().flatten().any(|pod| pod.leads() || is_unrecorded(pod.content)) {
            cluster.replace_record(&Record { generation: self.generation, ticket: None, ..record })?;
            return Ok(Progress::Changed("the ensemble exists, and keeps its data".into()));
        }
        if pods.iter().flatten().any(|pod| pod.is_held) {
            admit(cluster, &record, self.replicas)?;
        }
        replace_outdated(cluster, &pods)?;
        if pods.iter().flatten().any(PodStatus::is_foreign) && self.restore.is_some() {
            let fix = "delete the data and log claims of these volumes, or unset restoreFrom";
            return Err(Halt::wait("restoreFrom is set, but the volumes are not empty", fix));
        }
        let (origin, takeover) = beginning(cluster, &pods, &self.takeover).map_err(Halt::patient)?;
        let origin = self
            .restore
            .as_ref()
            .map_or(origin, |restore| Origin::Backup(restore.file.display().to_string()));
        let id = record.ticket.as_ref().map(|ticket| ticket.id.clone()).unwrap_or_default();
        let ticket = Ticket { id, generation: self.generation, voters: self.replicas, origin, takeover };
        if record.ticket.as_ref() != Some(&ticket) {
            let text = match &ticket.origin {
                Origin::Empty => "founding an empty ensemble".to_owned(),
                Origin::Backup(file) => format!("creating an ensemble from the backup {file}"),
                Origin::Volumes | Origin::OtherVolumes => {
                    let voters = ticket.takeover.as_ref().map_or(&[0][..], |takeover| &takeover.voters);
                    let names: Vec<String> =
                        voters.iter().map(|ordinal| cluster.release().pod(*ordinal)).collect();
                    format!("taking over the database of {}", names.join(", "))
                }
            };
            cluster.replace_record(&Record { ticket: Some(Ticket { id: new_id(), ..ticket }), ..record })?;
            return Ok(Progress::Changed(text));
        }
        let epoch = self.prepare(cluster, &ticket, &pods, Epoch(record.epoch))?;
        // A hook may have written its name meanwhile.
        let record = cluster.record()?;
        if record.ticket.as_ref() != Some(&ticket) {
            return Err("another Job has changed the ensemble's ConfigMap".to_owned().into());
        }
        cluster.replace_record(&Record { generation: self.generation, epoch: epoch.0, ..record })?;
        Ok(Progress::Changed(format!("all {} pods are prepared", self.replicas)))
    }

    /// Puts the ticket onto the volumes. Returns the epoch for the record.
    fn prepare(
        &self,
        cluster: &dyn Cluster,
        ticket: &Ticket,
        pods: &Pods,
        epoch: Epoch,
    ) -> Result<Epoch, Halt> {
        let written = self.restore.as_ref().map(|restore| restored(restore, epoch)).transpose()?;
        let (file, snapshot) = written.unzip();
        for (ordinal, pod) in pods.iter().flatten().enumerate() {
            // In a takeover, an empty pod may have lost acknowledged writes. It joins without a vote.
            if ticket.origin != Origin::Volumes || pod.content != Content::Empty {
                let mut ticket = ticket.clone();
                if ticket.takeover.as_ref().is_some_and(|takeover| !takeover.voters.contains(&ordinal)) {
                    ticket.origin = Origin::OtherVolumes;
                }
                let request = PodRequest::Prepare { ticket, snapshot: snapshot.clone() };
                let prepared = cluster.ask(ordinal, &request, file.as_deref());
                prepared
                    .map_err(|why| format!("{} was not prepared: {why}", cluster.release().pod(ordinal)))?;
            }
        }
        let name = snapshot.and_then(|snapshot| SnapshotName::parse(&snapshot.name));
        Ok(name.map_or(epoch, |name| name.zxid.epoch()))
    }
}

/// Writes the first snapshot, in an epoch above those of the backup and of the last restore: clients may have seen these.
fn restored(restore: &Restore<'_>, last: Epoch) -> Result<(PathBuf, Snapshot), Halt> {
    let failed = |why: String| {
        Halt::fail(exit::FAILED, format!("restoreFrom: {why}"), "correct the value with helm upgrade")
    };
    let path = (restore.write)(&|in_backup| epoch_after(in_backup.max(last))).map_err(failed)?;
    let described = path.metadata().and_then(|file| Ok((file.len(), sha256(&path)?)));
    let (bytes, sha256) = described.map_err(|e| failed(format!("{}: {e}", path.display())))?;
    let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    Ok((path, Snapshot { name, bytes, sha256 }))
}

/// Tells the prepared pods that the founding is decided. When none is left, removes the ticket from the record.
fn begin(cluster: &dyn Cluster, ticket: &Ticket, record: &Record) -> Result<Progress, Halt> {
    let (release, pods) = (cluster.release(), cluster.pods(ticket.voters));
    withdraw_interrupted(cluster, record, &pods)?;
    let mut problem = unknown(release, &pods);
    // A first voter may restart before the others have joined it.
    if release.holds_members && pods.iter().flatten().any(|pod| pod.ticket.as_ref() == Some(&ticket.id)) {
        cluster.mark_compared()?;
    }
    for (ordinal, pod) in pods.iter().enumerate() {
        if pod.as_ref().is_ok_and(|pod| pod.ticket.as_ref() == Some(&ticket.id))
            && let Err(why) = cluster.ask(ordinal, &PodRequest::Begin(ticket.id.clone()), None)
        {
            problem = Some(format!("{} has not begun: {why}", release.pod(ordinal)));
        }
    }
    problem.map_or_else(|| cluster.replace_record(&Record { ticket: None, ..record.clone() }), Err)?;
    Ok(Progress::Changed("the first voters have begun".into()))
}
