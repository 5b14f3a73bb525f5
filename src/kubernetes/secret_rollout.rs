//! Makes the ensemble's secret, and takes the pods through its stages.
//!
//! The Secret has the stage with which a new pod begins. Invariant: that stage fits the stages of all pods. So it advances only when
//! all pods have reached it, and any pod may be replaced at any time.

use serde_json::Value;

use super::agent::{PodRequest, PodStatus};
use super::cluster::{Cluster, Pods, StoredSecret};
use super::founding::unknown;
use super::release::REPLICAS_MAX;
use super::secret::{EnsembleSecret, Stage, WANTED, bare, configures_peers};
use super::steps::{Halt, Progress};
use super::volume::Content;
use zkctl_ops::inventory::jvm_settings::FIPS_MODE;
use zkctl_ops::inventory::session_key::{KEY, KEY_FILE};
use zkctl_ops::planner::protections::{Adoption, TLS};
use zkctl_proto::config::Properties;

/// What the Helm values ask for. Each step reads them anew, so that the Job of an earlier revision pursues the same goal.
struct Values {
    is_wanted: bool,
    zoo_cfg: Properties,
}

impl Values {
    /// `None` if the chart or the image is of a release without the secret.
    fn read(cluster: &dyn Cluster) -> Result<Option<Values>, String> {
        let name = format!("{}-config", cluster.release().name);
        let config = cluster.object("configmaps", &name)?;
        let data = &config.ok_or_else(|| format!("ConfigMap {name} does not exist"))?["data"];
        let Some(wanted) = data[WANTED].as_str() else { return Ok(None) };
        let zoo_cfg = Properties::parse("zoo.cfg", data["zoo.cfg"].as_str().unwrap_or_default());
        Ok(Some(Values { is_wanted: wanted == "true", zoo_cfg: zoo_cfg.map_err(|why| why.to_string())? }))
    }

    /// The goal of an ensemble that is at the stage `now`.
    fn goal(&self, now: Stage) -> Stage {
        let lines = || self.zoo_cfg.entries.iter();
        let excludes_password = lines().any(|line| {
            configures_peers(&line.key)
                || (bare(&line.key) == FIPS_MODE && line.value.eq_ignore_ascii_case("true"))
        });
        let tls = TLS.of(|key| Some(self.zoo_cfg.get(key)?.value.as_str()));
        let has_tls_instead = tls == Adoption::Required && now.password == Adoption::Off;
        let has_own_key = lines().any(|line| [KEY, KEY_FILE].contains(&bare(&line.key)));
        Stage {
            password: match self.is_wanted && !excludes_password && !has_tls_instead {
                true => Adoption::Required,
                false => Adoption::Off,
            },
            key: match now.key {
                Adoption::Off if has_own_key || !self.is_wanted => Adoption::Off,
                _ if self.is_wanted => Adoption::Required,
                // Sessions with keyed passwords may live on.
                _ => Adoption::Accepted,
            },
        }
    }
}

fn all_pods(cluster: &dyn Cluster) -> Result<Pods, String> {
    let replicas = cluster.replicas()?.ok_or("the StatefulSet does not exist")?;
    Ok(cluster.pods(replicas.min(REPLICAS_MAX)))
}

/// The stage at which a pod's server runs, or will start. `None` if the pod will get the Secret's.
fn stage_of(pod: &PodStatus) -> Option<Stage> {
    pod.secret.or((pod.content == Content::Member && !pod.awaits_secret).then(Stage::default))
}

/// The stages that a new pod must fit. A single pod is replaced before its successor starts.
fn stages(pods: &Pods) -> Vec<Stage> {
    if pods.len() == 1 { Vec::new() } else { pods.iter().flatten().filter_map(stage_of).collect() }
}

/// The stage nearest to `stage` that fits the pods without the secret, which a rollback has brought back.
fn beside_earlier_pods(stage: Stage, pods: &Pods) -> Stage {
    let lower = |own: Adoption, of: fn(&Stage) -> Adoption| match stages(pods).iter().map(of).min() {
        Some(Adoption::Off) => own.min(Adoption::Accepted),
        _ => own,
    };
    Stage { password: lower(stage.password, |it| it.password), key: lower(stage.key, |it| it.key) }
}

/// Before an upgrade: lets its first new pod fit those that run.
pub(super) fn prepare_upgrade(cluster: &dyn Cluster, pods: &Pods) -> Result<(), String> {
    if !cluster.release().has_secret {
        return Ok(());
    }
    let StoredSecret { content: Some(secret), version } = cluster.secret()? else { return Ok(()) };
    match beside_earlier_pods(secret.stage, pods) {
        stage if stage == secret.stage => Ok(()),
        stage => cluster.replace_secret(&secret.at_stage(stage), &version),
    }
}

/// The content for a Secret that has none.
fn first_content(cluster: &dyn Cluster, values: &Values, pods: &Pods) -> Result<EnsembleSecret, String> {
    let release = cluster.release();
    // The Secret was deleted, and the pods still have their copies.
    if let Some(ordinal) = pods.iter().position(|pod| pod.as_ref().is_ok_and(|pod| pod.secret.is_some())) {
        let answer = cluster.ask(ordinal, &PodRequest::ReadSecret, None)?;
        let unreadable = |_| format!("{} did not tell the ensemble's secret", release.pod(ordinal));
        return serde_json::from_str(&answer).map_err(unreadable);
    }
    let may_serve = cluster.record()?.generation > 0 && pods.len() > 1;
    if let Some(why) = unknown(release, pods).filter(|_| may_serve && pods.iter().all(Result::is_err)) {
        return Err(format!("a pod may have the ensemble's secret: {why}"));
    }
    let mut others = stages(pods);
    if may_serve && pods.iter().any(Result::is_err) {
        others.push(Stage::default());
    }
    let stage = values.goal(Stage::default()).nearest_that_fits(&others).unwrap_or_default();
    Ok(EnsembleSecret::draw().map_err(|e| format!("no secret could be made: {e}"))?.at_stage(stage))
}

/// Makes the secret if it is missing, and gives it to the pods that have begun without it. They would see the new Secret only after
/// a minute or more.
fn provide_to(cluster: &dyn Cluster, values: &Values, pods: &Pods) -> Result<EnsembleSecret, String> {
    let stored = cluster.secret()?;
    let secret = stored.content.clone().map_or_else(|| first_content(cluster, values, pods), Ok)?;
    let secret = secret.at_stage(beside_earlier_pods(secret.stage, pods));
    if stored.content.as_ref() != Some(&secret) {
        cluster.replace_secret(&secret, &stored.version)?;
    }
    for ordinal in
        (0..pods.len()).filter(|ordinal| pods[*ordinal].as_ref().is_ok_and(|pod| pod.awaits_secret))
    {
        let given = cluster.ask(ordinal, &PodRequest::KeepSecret(secret.clone()), None);
        given.map_err(|why| format!("{} did not get the secret: {why}", cluster.release().pod(ordinal)))?;
    }
    Ok(secret)
}

/// Lets the servers start while the Job still founds the ensemble, or waits for a pod.
pub(super) fn provide(cluster: &dyn Cluster) -> Result<(), String> {
    let Some(values) = Values::read(cluster)? else { return Ok(()) };
    provide_to(cluster, &values, &all_pods(cluster)?).map(drop)
}

/// Replaces one pod, or advances the stage.
pub(super) fn step(cluster: &dyn Cluster) -> Result<Progress, Halt> {
    let release = cluster.release();
    let Some(values) = Values::read(cluster)? else {
        return Ok(Progress::Finished("this chart or image gives the ensemble no secret".into()));
    };
    // The objects are read first, so that a pod is deleted only if the status is its own.
    let set = cluster.object("statefulsets", &release.name)?.unwrap_or_default();
    let replicas = set["spec"]["replicas"].as_u64().unwrap_or(1).min(REPLICAS_MAX as u64) as usize;
    let object = |ordinal| Ok(cluster.object("pods", &release.pod(ordinal))?.unwrap_or_default());
    let objects = (0..replicas).map(object).collect::<Result<Vec<Value>, String>>()?;
    let pods = cluster.pods(replicas);
    let secret = provide_to(cluster, &values, &pods)?;
    let restart = |ordinal: usize| {
        cluster.delete_pod(ordinal, &objects[ordinal]["metadata"]["uid"])?;
        Ok(Progress::Changed(format!("restarting {} for the ensemble's secret", release.pod(ordinal))))
    };

    let known = || pods.iter().enumerate().filter_map(|(ordinal, pod)| Some((ordinal, pod.as_ref().ok()?)));
    let is_stopping = |ordinal: usize| !objects[ordinal]["metadata"]["deletionTimestamp"].is_null();
    // Such a pod has begun before the stage was lowered. It would hold up the upgrade forever.
    let is_locked_out = |pod: &PodStatus| {
        pod.secret.is_some_and(|own| beside_earlier_pods(own, &pods).password != own.password)
            && !pod.serves()
    };
    if let Some((ordinal, _)) = known().find(|(ordinal, pod)| is_locked_out(pod) && !is_stopping(*ordinal)) {
        return restart(ordinal);
    }
    if let Some(why) = unknown(release, &pods) {
        return Err(why.into());
    }
    let goal = values.goal(secret.stage);
    let behind = known().filter(|(_, pod)| stage_of(pod).is_some_and(|own| own != secret.stage));
    let behind = behind.min_by_key(|(_, pod)| pod.leads()).map(|(ordinal, _)| ordinal);
    if behind.is_none() && secret.stage == goal {
        return Ok(Progress::Finished(outcome(goal)));
    }
    if !is_rolled_out(&set) || known().any(|(ordinal, pod)| !pod.serves() || is_stopping(ordinal)) {
        return Err("the ensemble's secret takes another restart, once all pods are ready".to_owned().into());
    }
    if let Some(ordinal) = behind {
        return restart(ordinal);
    }
    let stored = cluster.secret()?;
    let next = goal.nearest_that_fits(&stages(&pods)).filter(|_| stored.content.as_ref() == Some(&secret));
    let next = next.ok_or_else(|| "another Job has changed the ensemble's secret".to_owned())?;
    cluster.replace_secret(&secret.at_stage(next), &stored.version)?;
    Ok(Progress::Changed("the ensemble's secret goes to its next stage".into()))
}

/// Whether Kubernetes has replaced all pods, and each has been ready for `minReadySeconds`.
fn is_rolled_out(set: &Value) -> bool {
    let status = &set["status"];
    status["observedGeneration"] == set["metadata"]["generation"]
        && ["replicas", "updatedReplicas", "availableReplicas"]
            .iter()
            .all(|count| status[count] == set["spec"]["replicas"])
}

fn outcome(stage: Stage) -> String {
    let verb = |adoption| if adoption == Adoption::Required { "require" } else { "do not require" };
    format!(
        "all servers {} the ensemble's password, and {} its session key",
        verb(stage.password),
        verb(stage.key)
    )
}
