//! The rollout of the ensemble's secret, on pods that Kubernetes replaces at once.

use std::path::Path;
use std::sync::Mutex;

use serde_json::{Value, json};

use super::super::agent::{PodRequest, PodStatus};
use super::super::cluster::{Cluster, Record, StoredSecret};
use super::super::release::Release;
use super::super::secret::{EnsembleSecret, Stage};
use super::super::secret_rollout::{prepare_upgrade, provide, step};
use super::super::steps::{Halt, Progress};
use super::super::volume::Content;
use super::{Simulated, with_every_kill};
use zkctl_ops::hosts::agent::configuration;
use zkctl_ops::planner::protections::Adoption::{self, Accepted, Off, Required, Used};

#[derive(Clone, Debug)]
enum Pod {
    /// Of release 0.6.0.
    Earlier,
    Waiting,
    With(EnsembleSecret),
}

#[derive(Default)]
struct State {
    pods: Vec<Pod>,
    stored: StoredSecret,
    is_off: bool,
    zoo_cfg: &'static str,
    down: Option<usize>,
    restarts: usize,
    calls_left: Option<usize>,
}

struct Pods {
    release: Release,
    state: Mutex<State>,
}

impl State {
    fn stages(&self) -> Vec<Stage> {
        let stage = |pod: &Pod| match pod {
            Pod::Earlier => Some(Stage::default()),
            Pod::Waiting => None,
            Pod::With(secret) => Some(secret.stage),
        };
        self.pods.iter().filter_map(stage).collect()
    }

    /// Whether a pod fits most of the others.
    fn serves(&self, ordinal: usize) -> bool {
        match &self.pods[ordinal] {
            Pod::Earlier => true,
            Pod::Waiting => false,
            Pod::With(own) => {
                let fits = |other: &&Stage| own.stage.nearest_that_fits(&[**other]) == Some(own.stage);
                self.stages().iter().filter(fits).count() * 2 > self.stages().len()
            }
        }
    }

    fn replace(&mut self, ordinal: usize) {
        self.pods[ordinal] = self.stored.content.clone().map_or(Pod::Waiting, Pod::With);
    }

    #[track_caller]
    fn assert_all_fit(&self) {
        let stages = self.stages();
        assert!(stages.iter().all(|own| own.nearest_that_fits(&stages) == Some(*own)), "{stages:?}");
    }
}

impl Pods {
    fn new(pods: Vec<Pod>, zoo_cfg: &'static str) -> Pods {
        let release = Release { has_secret: true, ..Simulated::without_volumes("secret", 1).pods[0].clone() };
        Pods { release, state: Mutex::new(State { pods, zoo_cfg, ..State::default() }) }
    }

    fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        change(&mut self.state.lock().unwrap())
    }

    fn call<T>(&self, work: impl FnOnce(&mut State) -> T) -> Result<T, String> {
        self.with(|state| {
            if let Some(left) = &mut state.calls_left {
                *left = left.checked_sub(1).ok_or("killed")?;
            }
            Ok(work(state))
        })
    }

    /// Runs the Job, while Kubernetes replaces the earlier pods. The pods must fit each other after every step.
    fn run(&self) -> Result<(), String> {
        for _ in 0..100 {
            let progress = step(self);
            let is_rolling = self.with(|state| {
                let all_serve = (0..state.pods.len()).all(|ordinal| state.serves(ordinal));
                let earlier = state.pods.iter().rposition(|pod| matches!(pod, Pod::Earlier));
                let next = earlier.filter(|_| all_serve && state.calls_left != Some(0));
                next.inspect(|ordinal| state.replace(*ordinal));
                state.assert_all_fit();
                next.is_some()
            });
            match progress {
                Ok(Progress::Finished(_)) => return Ok(()),
                Err(Halt::Wait(finding) | Halt::Fail(_, finding)) if !is_rolling => {
                    return Err(finding.to_string());
                }
                _ => {}
            }
        }
        panic!("it does not finish");
    }

    /// The stage that all pods have, and the restarts since the last look.
    #[track_caller]
    fn outcome(&self) -> (Adoption, Adoption, usize) {
        self.with(|state| {
            let secret = state.stored.content.clone().unwrap();
            assert!(state.pods.iter().all(|pod| matches!(pod, Pod::With(own) if *own == secret)));
            (secret.stage.password, secret.stage.key, std::mem::take(&mut state.restarts))
        })
    }
}

impl Cluster for Pods {
    fn release(&self) -> &Release {
        &self.release
    }

    fn object(&self, kind: &str, _: &str) -> Result<Option<Value>, String> {
        self.with(|state| {
            let (all, earlier) = (state.pods.len(), state.pods.iter().filter(|pod| matches!(pod, Pod::Earlier)));
            let status = json!({ "replicas": all, "availableReplicas": all, "updatedReplicas": all - earlier.count() });
            Ok(Some(match kind {
                "configmaps" => {
                    json!({ "data": { "ensembleSecret": (!state.is_off).to_string(), "zoo.cfg": state.zoo_cfg } })
                }
                _ => json!({ "spec": { "replicas": all }, "status": status }),
            }))
        })
    }

    fn delete_pod(&self, ordinal: usize, _: &Value) -> Result<(), String> {
        self.call(|state| {
            assert!((0..state.pods.len()).all(|other| other == ordinal || state.serves(other)));
            assert_eq!(state.down, None);
            state.restarts += 1;
            state.replace(ordinal);
        })
    }

    fn record(&self) -> Result<Record, String> {
        let has_existed = self.with(|state| !state.stages().is_empty());
        Ok(Record { generation: has_existed.into(), ..Record::default() })
    }

    fn secret(&self) -> Result<StoredSecret, String> {
        Ok(self.with(|state| state.stored.clone()))
    }

    fn replace_secret(&self, secret: &EnsembleSecret, version: &str) -> Result<(), String> {
        self.call(|state| {
            assert_eq!(version, state.stored.version);
            state.stored = StoredSecret { content: Some(secret.clone()), version: format!("{version}+") };
        })
    }

    fn ask(&self, ordinal: usize, request: &PodRequest, _: Option<&Path>) -> Result<String, String> {
        if self.with(|state| state.down == Some(ordinal)) {
            return Err("it does not run".into());
        }
        let copy = self.with(|state| match &state.pods[ordinal] {
            Pod::With(secret) => Some(secret.clone()),
            _ => None,
        });
        let answer = match request {
            PodRequest::KeepSecret(secret) => {
                json!(self.call(|state| state.pods[ordinal] = Pod::With(secret.clone()))?)
            }
            PodRequest::ReadSecret => json!(copy),
            _ => self.with(|state| {
                json!(PodStatus {
                    content: Content::Member,
                    ticket: None,
                    mode: state.serves(ordinal).then(|| "follower".into()),
                    members: None,
                    is_held: false,
                    stale_ticket: None,
                    secret: copy.map(|copy| copy.stage),
                    awaits_secret: matches!(state.pods[ordinal], Pod::Waiting),
                })
            }),
        };
        Ok(answer.to_string())
    }

    fn set_replicas(&self, _: usize) -> Result<(), String> {
        unreachable!("the rollout does not scale")
    }

    fn replace_record(&self, _: &Record) -> Result<(), String> {
        unreachable!("the rollout only reads the record")
    }

    fn mark_compared(&self) -> Result<(), String> {
        unreachable!("the rollout compares no volumes")
    }
}

fn founded(zoo_cfg: &'static str) -> Pods {
    let cluster = Pods::new(vec![Pod::Waiting; 3], zoo_cfg);
    provide(&cluster).unwrap();
    cluster.run().unwrap();
    cluster
}

#[test]
fn a_new_ensemble_begins_with_what_its_values_lack() {
    for (zoo_cfg, password, key) in [
        ("", Required, Required),
        ("sslQuorum=true", Off, Required),
        ("sslQuorum=true\nportUnification=true", Required, Required),
        ("quorum.auth.enableSasl=true", Off, Required),
        ("zookeeper.fips-mode=true", Off, Required),
        ("zkctl.session.key=own", Required, Off),
    ] {
        assert_eq!(founded(zoo_cfg).outcome(), (password, key, 0), "{zoo_cfg}");
    }
}

#[test]
fn an_upgrade_adds_two_rolling_restarts_wherever_the_job_is_killed() {
    with_every_kill(|calls| {
        let cluster = Pods::new(vec![Pod::Earlier, Pod::Earlier, Pod::Waiting], "");
        cluster.with(|state| state.calls_left = Some(calls));
        let is_complete = cluster.run().is_ok();
        cluster.with(|state| state.calls_left = None);
        cluster.run().unwrap();
        assert_eq!(cluster.outcome(), (Required, Required, 6), "{calls}");
        is_complete
    });
    let single = Pods::new(vec![Pod::Earlier], "");
    single.run().unwrap();
    assert_eq!(single.outcome(), (Required, Required, 0));
}

#[test]
fn a_pod_that_does_not_answer_holds_up_the_stages_but_not_the_other_pods() {
    let cluster = Pods::new(vec![Pod::Earlier, Pod::Waiting, Pod::Waiting], "");
    cluster.with(|state| state.down = Some(0));
    assert!(step(&cluster).is_err());
    let accepted = Stage { password: Accepted, key: Accepted };
    assert_eq!(cluster.with(|state| state.stages()), [Stage::default(), accepted, accepted]);
}

#[test]
fn later_values_take_the_password_away_in_stages() {
    let cluster = founded("");
    cluster.with(|state| state.zoo_cfg = "sslQuorum=true\nzkctl.session.key=own");
    cluster.run().unwrap();
    assert_eq!(cluster.outcome(), (Required, Required, 0));
    cluster.with(|state| state.zoo_cfg = "quorum.auth.enableSasl=true");
    cluster.run().unwrap();
    assert_eq!(cluster.outcome(), (Off, Required, 9));
    cluster.with(|state| state.is_off = true);
    cluster.run().unwrap();
    assert_eq!(cluster.outcome(), (Off, Accepted, 6));
}

#[test]
fn after_a_rollback_the_next_upgrade_begins_at_the_first_stage() {
    for has_hooks in [true, false] {
        let cluster = founded("");
        cluster.with(|state| state.pods = vec![Pod::Earlier; 3]);
        if has_hooks {
            prepare_upgrade(&cluster, &cluster.pods(3)).unwrap();
        }
        cluster.with(|state| state.replace(2));
        cluster.run().unwrap();
        assert_eq!(cluster.outcome(), (Required, Required, if has_hooks { 6 } else { 7 }));
    }
}

#[test]
fn a_deleted_secret_is_restored_from_a_pod() {
    let cluster = founded("");
    let before = cluster.with(|state| std::mem::take(&mut state.stored).content);
    cluster.with(|state| state.replace(2));
    provide(&cluster).unwrap();
    assert_eq!(cluster.outcome(), (Required, Required, 0));
    assert_eq!(cluster.with(|state| state.stored.content.clone()), before);
}

#[test]
fn the_servers_settings_follow_the_stage_and_keep_the_clients_jaas_file() {
    let cluster = Simulated::without_volumes("secret-settings", 1);
    let own = "dataDir=/data\nclientPort=2181\nserver.1=a:1:2\njava.security.auth.login.config=/own\n\
               quorum.auth.serverRequireSasl=true\nquorum.auth.enableSasl=true\nquorum.auth.learnerRequireSasl=true\n";
    let secret = EnsembleSecret::draw().unwrap();
    assert_eq!(secret.add_to(&cluster.pods[0], own).unwrap(), own);
    for stage in [Accepted, Used, Required] {
        let text =
            secret.at_stage(Stage { password: stage, key: stage }).add_to(&cluster.pods[0], own).unwrap();
        assert_eq!(text.contains("serverRequireSasl"), stage == Required, "{text}");
        assert_eq!(text.contains("keyFrom=never"), stage == Accepted, "{text}");
        let config = configuration(Some(&text)).unwrap();
        assert_eq!(config.zkctl.session_key_optional, stage != Required);
        assert_eq!(config.properties.get("zkctl.jaas.clientFile").map(|file| &**file), Some("/own"));
        assert!(config.logins.jaas_file.unwrap().ends_with("servers.jaas"));
    }
}
