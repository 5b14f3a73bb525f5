//! The Jobs on a simulated cluster with real volumes, killed at one call after the other.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::agent::{PodRequest, PodStatus, answer};
use super::cluster::{Cluster, Record, StoredSecret};
use super::controller;
use super::founding::{Founding, Restore};
use super::release::Release;
use super::scaling::{Hook, Scaling};
use super::secret::EnsembleSecret;
use super::startup::{joining, open_volume};
use super::steps::{Halt, Progress};
use super::takeover::TakeoverValues;
use super::volume::{Content, Volume};
use zkctl_proto::config::MemberList;
use zkctl_proto::zxid::{Epoch, Zxid};

mod admission;
mod secret;
mod takeover;

const PODS: usize = 5;

#[derive(Default)]
struct State {
    replicas: usize,
    claims: usize,
    record: Record,
    /// The decided members, once servers run.
    members: Option<MemberList>,
    /// Pods that do not answer.
    down: BTreeSet<usize>,
    /// Calls that still succeed; `None`: all.
    calls_left: Option<usize>,
    /// The voters after each reconfig.
    reconfigs: Vec<usize>,
    /// Pods that were made with earlier values, whose names do not resolve.
    outdated: BTreeSet<usize>,
    /// The revision of the StatefulSet's values is the one with names that do not resolve.
    has_wrong_domain: bool,
    /// The StatefulSet is deleted, and its pods run on.
    is_orphaned: bool,
}

struct Simulated {
    /// The release as each pod sees it.
    pods: Vec<Release>,
    state: Mutex<State>,
    _dir: TempDir,
}

impl Simulated {
    fn new(name: &str, replicas: usize) -> Simulated {
        let cluster = Simulated::without_volumes(name, replicas);
        assert_eq!(cluster.started(), [0; 0]);
        cluster
    }

    fn without_volumes(name: &str, replicas: usize) -> Simulated {
        let temporary = TempDir::with_prefix(name).unwrap();
        let dir = temporary.path();
        let release = |ordinal: usize| {
            let (volume, run) = (dir.join(format!("volume-{ordinal}")), dir.join(format!("run-{ordinal}")));
            fs::create_dir_all(&run).unwrap();
            let data = volume.join("data");
            serde_json::from_value(json!({
                "name": "zk", "namespace": "prod", "domain": "zk-headless.prod.svc.cluster.local", "firstId": 1, "claim": "data",
                "volume": volume, "dataDir": data, "logDir": data, "mounts": dir.join("mounts"), "runDir": run,
                "holdsMembers": true,
            }))
            .unwrap()
        };
        let state = Mutex::new(State { replicas, claims: replicas, ..State::default() });
        Simulated { pods: (0..PODS).map(release).collect(), state, _dir: temporary }
    }

    fn serving(name: &str, replicas: usize) -> Simulated {
        let cluster = Simulated::without_volumes(name, replicas);
        cluster.with(|state| {
            (state.members, state.record.generation) = (Some(cluster.pods[0].voters(replicas)), 1)
        });
        cluster
    }

    fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        change(&mut self.state.lock().unwrap())
    }

    /// Counts a call. The Job is killed when none is left.
    fn call<T>(&self, work: impl FnOnce(&mut State) -> Result<T, String>) -> Result<T, String> {
        self.with(|state| {
            if let Some(left) = &mut state.calls_left {
                *left = left.checked_sub(1).ok_or("killed")?;
            }
            work(state)
        })
    }

    fn write(&self, ordinal: usize, files: &[&str]) {
        let dir = self.pods[ordinal].data_dir.join("version-2");
        fs::create_dir_all(&dir).unwrap();
        files.iter().for_each(|name| fs::write(dir.join(name), "").unwrap());
    }

    /// Uninstalls the release and installs it again. Only the volumes and the record stay.
    fn reinstall(&self) {
        let _ = fs::remove_dir_all(&self.pods[0].mounts);
        for pod in &self.pods {
            fs::remove_dir_all(&pod.run_dir).and_then(|()| fs::create_dir(&pod.run_dir)).unwrap();
        }
    }

    fn lose_volume(&self, ordinal: usize) {
        fs::remove_dir_all(&self.pods[ordinal].volume).unwrap();
    }

    /// Restarts the containers. Returns the pods whose servers start.
    fn started(&self) -> Vec<usize> {
        let starts = |ordinal: &usize| {
            open_volume(&self.pods[*ordinal], *ordinal).unwrap();
            Volume::lock(&self.pods[*ordinal]).unwrap().members().unwrap().is_some()
        };
        (0..self.with(|state| state.replicas)).filter(starts).collect()
    }

    fn run(&self, mut step: impl FnMut(&Simulated) -> Result<Progress, Halt>) -> Result<(), String> {
        for _ in 0..10 {
            match step(self) {
                Ok(Progress::Changed(_)) => {}
                Ok(Progress::Finished(_)) => return Ok(()),
                Err(Halt::Wait(finding) | Halt::Fail(_, finding)) => return Err(finding.to_string()),
            }
        }
        panic!("it does not finish");
    }

    fn found(&self, generation: u32, restore: Option<Restore<'_>>) -> Result<(), String> {
        let founding = Founding {
            replicas: self.with(|state| state.replicas),
            generation,
            restore,
            takeover: TakeoverValues::default(),
        };
        self.run(|cluster| founding.step(cluster))
    }

    fn hook(&self, hook: Hook, replicas: usize) -> Result<(), String> {
        let mut scaling = scaling(hook, replicas);
        self.run(|cluster| scaling.step(cluster))
    }

    /// As helm does it.
    fn upgrade(&self, replicas: usize) -> Result<(), String> {
        self.hook(Hook::Shrink, replicas)?;
        self.with(|state| state.replicas = replicas);
        self.hook(Hook::Grow, replicas)
    }

    fn voters(&self) -> usize {
        self.with(|state| state.members.as_ref().unwrap().voters().count())
    }
}

fn scaling(hook: Hook, replicas: usize) -> Scaling {
    Scaling { name: zkctl_ops::hosts::facts::new_id(), ..Scaling::of_this_pod(hook, replicas, 1) }
}

impl State {
    fn is_up(&self, ordinal: usize) -> bool {
        ordinal < self.replicas && !self.down.contains(&ordinal)
    }

    fn has_quorum(&self, list: &MemberList) -> bool {
        list.is_quorum(|sid| self.is_up(sid.0 as usize - 1))
    }

    fn leader(&self) -> Option<usize> {
        let list = self.members.as_ref().filter(|list| self.has_quorum(list))?;
        list.voters().map(|voter| voter.sid.0 as usize - 1).filter(|ordinal| self.is_up(*ordinal)).last()
    }
}

impl Cluster for Simulated {
    fn release(&self) -> &Release {
        &self.pods[0]
    }

    fn object(&self, kind: &str, name: &str) -> Result<Option<Value>, String> {
        let ordinal = || name.rsplit('-').next().unwrap().parse::<usize>().unwrap();
        match kind {
            "persistentvolumeclaims" => Ok(self.with(|state| ordinal() < state.claims).then(|| json!({}))),
            "pods" => {
                let revision = self.with(|state| usize::from(!state.outdated.contains(&ordinal())));
                Ok(Some(json!({ "metadata": { "labels": { "controller-revision-hash": revision } } })))
            }
            _ => self.call(|state| {
                let spec = json!({ "replicas": state.replicas, "claim": { "storage": "1536Mi" } });
                Ok((!state.is_orphaned).then(|| json!({ "spec": spec, "status": { "updateRevision": 1 } })))
            }),
        }
    }

    fn set_replicas(&self, replicas: usize) -> Result<(), String> {
        self.call(|state| {
            state.replicas = replicas;
            Ok(())
        })
    }

    fn delete_pod(&self, ordinal: usize, _: &Value) -> Result<(), String> {
        assert!(self.with(|state| state.outdated.remove(&ordinal)));
        Ok(())
    }

    fn record(&self) -> Result<Record, String> {
        self.call(|state| Ok(state.record.clone()))
    }

    fn replace_record(&self, record: &Record) -> Result<(), String> {
        self.call(|state| {
            assert_eq!(record.version, state.record.version);
            state.record = Record { version: format!("{}+", record.version), ..record.clone() };
            Ok(())
        })
    }

    fn secret(&self) -> Result<StoredSecret, String> {
        unreachable!("this release has no secret")
    }

    fn replace_secret(&self, _: &EnsembleSecret, _: &str) -> Result<(), String> {
        unreachable!("this release has no secret")
    }

    fn mark_compared(&self) -> Result<(), String> {
        let dir = self.pods[0].mounts.join("compared");
        self.call(|_| {
            fs::create_dir_all(&dir)
                .and_then(|()| fs::write(dir.join("compared"), ""))
                .map_err(|e| e.to_string())
        })
    }

    fn ask(&self, ordinal: usize, request: &PodRequest, file: Option<&Path>) -> Result<String, String> {
        self.call(|state| match (request, &state.members) {
            _ if !state.is_up(ordinal) => Err("it does not run".into()),
            (PodRequest::CheckName, _) if state.has_wrong_domain || state.outdated.contains(&ordinal) => {
                Err("set the Helm value clusterDomain".into())
            }
            (PodRequest::CheckName, _) => Ok(String::new()),
            (PodRequest::Status, Some(list)) => {
                let mode =
                    state.leader().map(|leader| if leader == ordinal { "leader" } else { "follower" }.into());
                let members = Some(list.to_dynamic_text());
                let status = PodStatus {
                    content: Content::Member,
                    ticket: None,
                    mode,
                    members,
                    is_held: false,
                    stale_ticket: None,
                    secret: None,
                    awaits_secret: false,
                };
                Ok(json!(status).to_string())
            }
            (PodRequest::Reconfigure(text), Some(now)) => {
                let next = MemberList::from_dynamic_text("", text).unwrap();
                assert!(state.leader() == Some(ordinal) && state.has_quorum(&next));
                let is_new = |voter: &&_| !now.voters().any(|old| old == *voter);
                assert!(next.voters().filter(is_new).all(|voter| state.is_up(voter.sid.0 as usize - 1)));
                state.reconfigs.push(next.voters().count());
                state.members = Some(MemberList { version: state.reconfigs.len() as u64, ..next });
                Ok(String::new())
            }
            _ => {
                let (line, bytes) =
                    (format!("{}\n", json!(request)), file.map(|file| fs::read(file).unwrap()));
                answer(
                    &self.pods[ordinal],
                    &mut line.as_bytes().chain(io::Cursor::new(bytes.unwrap_or_default())),
                )
            }
        })
    }
}

/// Runs `scenario` with 0, 1, 2 ... calls allowed, until it returns that they were enough.
fn with_every_kill(mut scenario: impl FnMut(usize) -> bool) {
    let needed = (0..100).find(|calls| scenario(*calls)).expect("it finishes");
    assert!(needed > 4, "{needed}");
}

#[test]
fn a_founding_that_is_killed_at_any_call_is_completed_by_the_next_job() {
    with_every_kill(|calls| {
        let cluster = Simulated::new("found-resumed", 3);
        cluster.with(|state| state.calls_left = Some(calls));
        let is_complete = cluster.found(1, None).is_ok();
        let is_decided = cluster.with(|state| state.record.generation == 1);
        assert!(is_decided || cluster.started().is_empty(), "{calls}");
        cluster.with(|state| state.calls_left = None);
        cluster.found(1, None).unwrap();
        assert_eq!(cluster.started(), [0, 1, 2], "{calls}");
        assert!(cluster.pods[..3].iter().all(|pod| pod.data_dir.join("initialize").exists()));
        is_complete
    });
}

#[test]
fn a_server_that_has_started_never_begins_again_with_an_empty_volume() {
    with_every_kill(|calls| {
        let cluster = Simulated::new("found-once", 1);
        cluster.with(|state| state.calls_left = Some(calls));
        let is_complete = cluster.found(1, None).is_ok();
        if cluster.started() == [0] {
            cluster.lose_volume(0);
            assert_eq!(cluster.started(), [0; 0]);
            cluster.with(|state| state.calls_left = None);
            cluster.found(1, None).unwrap();
            assert_eq!(cluster.started(), [0; 0], "{calls}");
            assert!(cluster.hook(Hook::Grow, 1).unwrap_err().contains("generation=2"));
            cluster.found(2, None).unwrap();
            assert_eq!(cluster.started(), [0]);
        }
        is_complete
    });
}

#[test]
fn a_member_without_its_database_is_empty() {
    let cluster = Simulated::new("found-wiped", 1);
    cluster.found(1, None).unwrap();
    assert_eq!(cluster.started(), [0]);
    let data = &cluster.pods[0].data_dir;
    fs::remove_file(data.join("initialize")).unwrap();
    cluster.write(0, &["snapshot.0", "currentEpoch", "zkctl.members"]);
    assert_eq!(cluster.started(), [0]);
    fs::remove_file(data.join("version-2/snapshot.0")).unwrap();
    assert_eq!(cluster.started(), [0; 0]);
    assert!(!data.join("version-2").exists());
}

#[test]
fn a_generation_is_used_up_by_an_ensemble_that_serves() {
    let cluster = Simulated::serving("found-serving", 3);
    cluster.found(2, None).unwrap();
    cluster.with(|state| state.members = None);
    for generation in [1, 2] {
        cluster.found(generation, None).unwrap();
        assert_eq!(cluster.started(), [0; 0]);
    }
}

#[test]
fn no_ensemble_is_founded_on_names_that_do_not_resolve() {
    let cluster = Simulated::new("found-domain", 3);
    cluster.with(|state| state.has_wrong_domain = true);
    for refused in [cluster.found(1, None), cluster.hook(Hook::Grow, 3)] {
        assert_eq!(refused.unwrap_err(), "zk-0: set the Helm value clusterDomain");
    }
    cluster.with(|state| (state.has_wrong_domain, state.outdated) = (false, [0, 1].into()));
    assert!(cluster.found(1, None).unwrap_err().ends_with("being replaced: zk-0, zk-1"));
    assert_eq!((cluster.started(), cluster.with(|state| state.record.ticket.take())), (vec![], None));
    cluster.found(1, None).unwrap();
    assert_eq!(cluster.started(), [0, 1, 2]);
}

#[test]
fn a_volume_that_the_values_do_not_describe_is_refused() {
    let cluster = Simulated::new("found-values", 1);
    cluster.write(0, &["snapshot.0"]);
    let pod = &cluster.pods[0];
    let other_id = Release { first_id: 0, ..pod.clone() };
    assert!(open_volume(&other_id, 0).unwrap_err().contains("firstId"));
    let other_path =
        Release { data_dir: pod.volume.join("zk"), log_dir: pod.volume.join("zk"), ..pod.clone() };
    assert!(open_volume(&other_path, 0).unwrap_err().contains("dataPath to \"data\""));
    let list = joining(pod, 3, MemberList { version: 7, ..pod.voters(3) });
    assert_eq!((list.voters().count(), list.observers().count(), list.version), (3, 1, 0));
    assert!(pod.foreign_member(&list).is_none() && other_id.foreign_member(&list).is_some());
}

#[test]
fn each_restore_gives_all_voters_the_backup_in_a_later_epoch() {
    let (cluster, dir) = (Simulated::new("found-restore", 3), TempDir::new().unwrap());
    let write = |epoch_after: &dyn Fn(Epoch) -> Option<Epoch>| -> Result<PathBuf, String> {
        let path = dir.path().join(format!("snapshot.{:x}", Zxid::new(epoch_after(Epoch(5)).unwrap(), 1).0));
        fs::write(&path, "restored").unwrap();
        Ok(path)
    };
    for (generation, epoch) in [(1, 0x1_0005), (2, 0x2_0005)] {
        cluster.found(generation, Some(Restore { file: Path::new("b"), write: &write })).unwrap();
        assert_eq!(cluster.started(), [0, 1, 2]);
        for (ordinal, pod) in cluster.pods[..3].iter().enumerate() {
            let read = |name: &str| fs::read_to_string(pod.data_dir.join("version-2").join(name)).unwrap();
            assert_eq!(read(&format!("snapshot.{epoch:x}00000001")), "restored");
            assert_eq!(read("currentEpoch"), epoch.to_string());
            cluster.lose_volume(ordinal);
        }
        assert_eq!(cluster.started(), [0; 0]);
    }
}

#[test]
fn no_voter_loses_its_pod_wherever_an_upgrade_is_killed() {
    for (from, to) in [(1, 3), (3, 5), (5, 3), (3, 1), (5, 1), (2, 4)] {
        with_every_kill(|calls| {
            let mut is_complete = false;
            // The operator repeats the upgrade, or rolls it back.
            for then in [to, from] {
                let cluster = Simulated::serving("scale-killed", from);
                cluster.with(|state| state.calls_left = Some(calls));
                is_complete = cluster.upgrade(to).is_ok();
                assert!(cluster.voters() <= cluster.with(|state| state.replicas), "{from} to {to}: {calls}");
                cluster.with(|state| state.calls_left = None);
                cluster.upgrade(then).unwrap();
                assert_eq!(cluster.voters(), then);
            }
            is_complete
        });
    }
}

#[test]
fn nor_wherever_the_controller_is_killed() {
    for (from, to) in [(1, 3), (5, 3), (3, 1)] {
        with_every_kill(|calls| {
            let mut is_complete = false;
            for then in [to, from] {
                let cluster = Simulated::serving("control-killed", from);
                let control = |replicas| {
                    let mut scaling = scaling(Hook::Shrink, replicas);
                    cluster.run(|cluster| controller::step(&mut scaling, cluster))
                };
                cluster.with(|state| state.calls_left = Some(calls));
                is_complete = control(to).is_ok();
                assert!(cluster.voters() <= cluster.with(|state| state.replicas), "{from} to {to}: {calls}");
                cluster.with(|state| state.calls_left = None);
                control(then).unwrap();
                assert_eq!((cluster.voters(), cluster.with(|state| state.replicas)), (then, then));
            }
            is_complete
        });
    }
}

#[test]
fn a_shrink_keeps_a_voter_and_finds_the_pods_of_a_deleted_stateful_set() {
    let cluster = Simulated::serving("scale-last-voter", 3);
    cluster.with(|state| state.members.as_mut().unwrap().members.retain(|member| member.sid.0 == 3));
    cluster.with(|state| state.is_orphaned = true);
    cluster.hook(Hook::Shrink, 1).unwrap();
    assert_eq!(
        cluster.with(|state| state.members.take()).unwrap().members,
        cluster.pods[0].voters(1).members
    );
}

#[test]
fn a_change_that_kubernetes_will_refuse_removes_no_member() {
    for (size, voters) in [(json!("2Gi"), 3), (json!("1536M"), 3), (Value::Null, 3), (json!("1.5Gi"), 1)] {
        let cluster = Simulated::serving("scale-fixed", 3);
        let field = json!([{
            "value": "persistence.size", "kind": "statefulsets", "name": "zk", "field": "/spec/claim/storage", "wanted": size,
        }]);
        let mut shrink =
            Scaling { fixed: serde_json::from_value(field).unwrap(), ..scaling(Hook::Shrink, 1) };
        let refused = cluster.run(|cluster| shrink.step(cluster)).err();
        assert_eq!((cluster.voters(), refused.is_some()), (voters, voters == 3), "{size}");
        assert!(refused.is_none_or(|why| why.starts_with("persistence.size would change from \"1536Mi\"")));
    }
}

#[test]
fn new_pods_observe_until_all_of_them_serve() {
    let cluster = Simulated::serving("scale-grow", 1);
    cluster.with(|state| state.down.insert(2));
    assert!(cluster.upgrade(3).unwrap_err().contains("zk-2 could not be asked"));
    cluster.with(|state| state.down.clear());
    cluster.upgrade(3).unwrap();
    assert_eq!(cluster.with(|state| state.reconfigs.clone()), [1, 3]);
}

#[test]
fn a_shrink_waits_for_a_majority_of_the_pods_that_stay() {
    let cluster = Simulated::serving("scale-shrink", 3);
    cluster.with(|state| state.down.insert(0));
    assert!(cluster.upgrade(1).unwrap_err().contains("zk-0 could not be asked"));
    assert_eq!((cluster.voters(), cluster.with(|state| state.replicas)), (3, 3));
    // Without a leader, only an upgrade that removes nothing may go on.
    cluster.with(|state| state.down.insert(1));
    assert!(cluster.hook(Hook::Shrink, 2).is_err() && cluster.hook(Hook::Shrink, 3).is_ok());
}

#[test]
fn a_changed_first_id_removes_no_member() {
    let mut cluster = Simulated::serving("scale-ids", 3);
    cluster.pods[0].first_id = 0;
    assert!(cluster.upgrade(3).unwrap_err().contains("set firstId"));
    assert_eq!(cluster.voters(), 3);
}

#[test]
fn both_hooks_name_the_command_that_undoes_kubectl_scale() {
    let cluster = Simulated::serving("scale-bare", 5);
    cluster.with(|state| state.replicas = 2);
    for hook in [Hook::Shrink, Hook::Grow] {
        let refused = cluster.hook(hook, 2).unwrap_err();
        assert!(refused.contains("kubectl -n prod scale statefulset/zk --replicas=5"), "{refused}");
    }
    cluster.upgrade(5).unwrap();
}

#[test]
fn a_hook_of_an_interrupted_helm_does_not_undo_a_later_shrink() {
    let cluster = Simulated::serving("scale-fenced", 3);
    cluster.with(|state| (state.replicas, state.down) = (5, [3, 4].into()));
    let mut earlier = scaling(Hook::Grow, 5);
    assert!(matches!(earlier.step(&cluster), Err(Halt::Wait(_))));
    cluster.hook(Hook::Shrink, 1).unwrap();
    cluster.with(|state| state.down.clear());
    assert!(matches!(earlier.step(&cluster), Err(Halt::Fail(..))));
    assert_eq!(cluster.voters(), 1);
}

#[test]
fn the_config_map_and_the_volumes_of_each_release_continue_its_ensemble() {
    let records = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/releases")).unwrap();
    let charts: Vec<PathBuf> =
        records.map(|e| e.unwrap().path().join("chart")).filter(|d| d.exists()).collect();
    assert!(!charts.is_empty());
    for chart in charts {
        let cluster = Simulated::without_volumes("recorded", 3);
        let states: Vec<Value> =
            serde_json::from_slice(&fs::read(chart.join("configmaps.json")).unwrap()).unwrap();
        for state in &states {
            let record = Record::of(state).unwrap();
            let stored = state["data"]["ensemble.json"].as_str().unwrap_or("{}");
            for (key, value) in serde_json::from_str::<serde_json::Map<_, _>>(stored).unwrap() {
                assert_eq!(json!(record)[&key], value, "{}: {key}", chart.display());
            }
            cluster.with(|state| state.record = record);
        }
        // With the last state, empty volumes found no second ensemble, and the recorded ones start.
        cluster.found(1, None).unwrap();
        assert_eq!(cluster.started(), [0; 0]);
        let unpacked = TempDir::new().unwrap();
        let archive = flate2::read::GzDecoder::new(fs::File::open(chart.join("volumes.tar.gz")).unwrap());
        tar::Archive::new(archive).unpack(&unpacked).unwrap();
        for ordinal in 0..3 {
            cluster.lose_volume(ordinal);
            fs::rename(unpacked.path().join(format!("zk-{ordinal}")), &cluster.pods[ordinal].volume).unwrap();
        }
        cluster.reinstall();
        assert_eq!(cluster.started(), [0; 0]);
        cluster.found(1, None).unwrap();
        assert_eq!(cluster.started(), [0, 1, 2]);
    }
}
