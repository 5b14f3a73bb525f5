//! What a Job can see and do in Kubernetes: the StatefulSet, its claims and pods, and the record of the ensemble.

use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;
use std::thread;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::agent::{PodRequest, PodStatus};
use super::api::{Api, SILENCE_TIMEOUT};
use super::exec;
use super::release::Release;
use super::secret::{EnsembleSecret, SECRET_FILE};
use super::volume::{COMPARED, Ticket};
use zkctl_ops::hosts::agent::time_for;
use zkctl_proto::wire::order::Order;

/// How long a pod may read a txn log, which can have gigabytes.
const LOG_READ_TIMEOUT: Duration = Duration::from_secs(600);

/// The ConfigMap `NAME-ensemble`. Helm does not know it, so it outlives an uninstall, as the claims do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    /// The last value of `generation` for which an ensemble has existed; 0 before the first.
    pub(super) generation: u32,
    /// The epoch in which the last restored ensemble began.
    pub(super) epoch: u32,
    /// The founding that is under way. It is decided once `generation` has reached the ticket's.
    pub(super) ticket: Option<Ticket>,
    /// The pod of the hook that started last. Earlier hooks may still run, and must change nothing.
    pub(super) hook: String,
    /// The resourceVersion with which this was read.
    #[serde(skip)]
    pub(super) version: String,
}

impl Record {
    pub(super) fn of(config_map: &Value) -> serde_json::Result<Record> {
        let record = serde_json::from_str(config_map["data"]["ensemble.json"].as_str().unwrap_or("{}"))?;
        Ok(Record { version: resource_version(config_map), ..record })
    }
}

fn resource_version(object: &Value) -> String {
    object["metadata"]["resourceVersion"].as_str().unwrap_or_default().to_owned()
}

/// The Secret `NAME-ensemble`, as it was read.
#[derive(Clone, Debug, Default)]
pub(super) struct StoredSecret {
    pub(super) content: Option<EnsembleSecret>,
    /// Its resourceVersion.
    pub(super) version: String,
}

/// The status of pods by ordinal, or why it is unknown.
pub(super) type Pods = Vec<Result<PodStatus, String>>;

pub(super) trait Cluster: Sync {
    fn release(&self) -> &Release;

    /// An object of the namespace, such as one of the kind `pods`; `None` if it does not exist.
    fn object(&self, kind: &str, name: &str) -> Result<Option<Value>, String>;

    /// The StatefulSet's `spec.replicas`; `None` if it does not exist.
    fn replicas(&self) -> Result<Option<usize>, String> {
        let set = self.object("statefulsets", &self.release().name)?;
        Ok(set.map(|set| set["spec"]["replicas"].as_u64().unwrap_or(1) as usize))
    }

    fn set_replicas(&self, replicas: usize) -> Result<(), String>;

    fn has_claim(&self, ordinal: usize) -> Result<bool, String> {
        Ok(self.object("persistentvolumeclaims", &self.release().claim_of(ordinal))?.is_some())
    }

    /// Deletes this pod, and no later one of its name.
    fn delete_pod(&self, ordinal: usize, uid: &Value) -> Result<(), String>;

    /// Reads the record, which is created empty if it is missing.
    fn record(&self) -> Result<Record, String>;

    /// Fails if the record has changed since it was read.
    fn replace_record(&self, record: &Record) -> Result<(), String>;

    /// Reads the Secret, which is created empty if it is missing.
    fn secret(&self) -> Result<StoredSecret, String>;

    /// Fails unless the Secret still has this resourceVersion.
    fn replace_secret(&self, secret: &EnsembleSecret, version: &str) -> Result<(), String>;

    /// Creates the ConfigMap `NAME-compared`, which an uninstall deletes. Pods that mount it start their members at once.
    fn mark_compared(&self) -> Result<(), String>;

    /// Sends a request to a pod's agent, followed by the content of `file`.
    fn ask(&self, ordinal: usize, request: &PodRequest, file: Option<&Path>) -> Result<String, String>;

    /// Asks the first `count` pods at once.
    fn pods(&self, count: usize) -> Pods {
        let status = |ordinal| {
            let answer = self.ask(ordinal, &PodRequest::Status, None)?;
            serde_json::from_str(&answer).map_err(|_| "its status is not in zkctl's format".to_owned())
        };
        thread::scope(|scope| {
            let asked: Vec<_> = (0..count).map(|ordinal| scope.spawn(move || status(ordinal))).collect();
            asked
                .into_iter()
                .map(|pod| pod.join().unwrap_or_else(|_| Err("asking it failed".into())))
                .collect()
        })
    }
}

/// The cluster in which this Job runs.
pub(super) struct Kubernetes {
    api: Api,
    release: Release,
}

impl Kubernetes {
    pub(super) fn of_this_pod(release: &Release) -> Result<Kubernetes, String> {
        Ok(Kubernetes { api: Api::of_this_pod()?, release: release.clone() })
    }

    fn path(&self, kind: &str, name: &str) -> String {
        let group = if kind == "statefulsets" { "apis/apps" } else { "api" };
        format!("/{group}/v1/namespaces/{}/{kind}/{name}", self.release.namespace)
    }

    fn record_name(&self) -> String {
        format!("{}-ensemble", self.release.name)
    }

    /// An empty object with the record's name. `kind` is `ConfigMap` or `Secret`.
    fn own_object(&self, kind: &str) -> Value {
        let labels = json!({ "app.kubernetes.io/managed-by": "zkctl" });
        json!({ "apiVersion": "v1", "kind": kind, "metadata": { "name": self.record_name(), "labels": labels } })
    }

    fn own_path(&self, kind: &str) -> String {
        self.path(&format!("{}s", kind.to_lowercase()), &self.record_name())
    }

    fn read_or_create(&self, kind: &str) -> Result<Value, String> {
        let path = self.own_path(kind);
        let object = match self.api.call("GET", &path, None)? {
            // A Role can limit creation to one name only if that is in the URL, as with server-side apply.
            None => {
                self.api.call("PATCH", &format!("{path}?fieldManager=zkctl"), Some(&self.own_object(kind)))?
            }
            found => found,
        };
        object.ok_or_else(|| format!("{kind} {} cannot be created", self.record_name()))
    }

    fn replace(&self, kind: &str, version: &str, data: Value) -> Result<(), String> {
        let mut object = self.own_object(kind);
        object["metadata"]["resourceVersion"] = json!(version);
        object["data"] = data;
        let replaced = self.api.call("PUT", &self.own_path(kind), Some(&object))?;
        replaced.map(drop).ok_or_else(|| format!("{kind} {} was deleted", self.record_name()))
    }

    /// Runs `zkctl ARGUMENTS` in a server's pod.
    pub(super) fn zkctl(
        &self,
        ordinal: usize,
        arguments: &[&str],
        streams: (Option<&mut dyn Read>, &mut dyn Write),
        silence: Duration,
    ) -> Result<(), String> {
        exec::zkctl(&self.api, &self.path("pods", &self.release.pod(ordinal)), arguments, streams, silence)
    }
}

impl Cluster for Kubernetes {
    fn release(&self) -> &Release {
        &self.release
    }

    fn object(&self, kind: &str, name: &str) -> Result<Option<Value>, String> {
        self.api.call("GET", &self.path(kind, name), None)
    }

    fn set_replicas(&self, replicas: usize) -> Result<(), String> {
        let name = &self.release.name;
        let scale = json!({
            "apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": { "name": name }, "spec": { "replicas": replicas },
        });
        self.api.call("PUT", &(self.path("statefulsets", name) + "/scale"), Some(&scale)).map(drop)
    }

    fn delete_pod(&self, ordinal: usize, uid: &Value) -> Result<(), String> {
        let options = json!({ "apiVersion": "v1", "kind": "DeleteOptions", "preconditions": { "uid": uid } });
        self.api.call("DELETE", &self.path("pods", &self.release.pod(ordinal)), Some(&options)).map(drop)
    }

    fn record(&self) -> Result<Record, String> {
        let name = self.record_name();
        Record::of(&self.read_or_create("ConfigMap")?)
            .map_err(|e| format!("ConfigMap {name}: ensemble.json: {e}; undo the changes to this ConfigMap"))
    }

    fn replace_record(&self, record: &Record) -> Result<(), String> {
        self.replace("ConfigMap", &record.version, json!({ "ensemble.json": json!(record).to_string() }))
    }

    fn secret(&self) -> Result<StoredSecret, String> {
        let object = self.read_or_create("Secret")?;
        let decode = |text: &str| serde_json::from_slice(&BASE64_STANDARD.decode(text).ok()?).ok();
        let corrupt =
            || format!("Secret {}: {SECRET_FILE} is corrupt; delete this Secret", self.record_name());
        let content = object["data"][SECRET_FILE].as_str().map(|text| decode(text).ok_or_else(corrupt));
        Ok(StoredSecret { content: content.transpose()?, version: resource_version(&object) })
    }

    fn replace_secret(&self, secret: &EnsembleSecret, version: &str) -> Result<(), String> {
        self.replace(
            "Secret",
            version,
            json!({ SECRET_FILE: BASE64_STANDARD.encode(json!(secret).to_string()) }),
        )
    }

    fn mark_compared(&self) -> Result<(), String> {
        let [owner, name] = ["config", COMPARED].map(|suffix| format!("{}-{suffix}", self.release.name));
        let found = self.object("configmaps", &owner)?;
        let uid = &found.ok_or_else(|| format!("ConfigMap {owner} does not exist"))?["metadata"]["uid"];
        let mut object = self.own_object("ConfigMap");
        object["metadata"]["name"] = json!(name);
        object["metadata"]["ownerReferences"] =
            json!([{ "apiVersion": "v1", "kind": "ConfigMap", "name": owner, "uid": uid }]);
        object["data"] = json!({ COMPARED: "yes" });
        let path = self.path("configmaps", &name) + "?fieldManager=zkctl&force=true";
        let made = self.api.call("PATCH", &path, Some(&object))?;
        made.map(drop).ok_or_else(|| format!("ConfigMap {name} cannot be created"))
    }

    fn ask(&self, ordinal: usize, request: &PodRequest, file: Option<&Path>) -> Result<String, String> {
        let line = format!("{}\n", json!(request));
        let open = |path: &Path| File::open(path).map_err(|e| format!("{}: {e}", path.display()));
        let mut input: Box<dyn Read> = match file {
            Some(path) => Box::new(line.as_bytes().chain(open(path)?)),
            None => Box::new(line.as_bytes()),
        };
        let silence = match request {
            PodRequest::Status => SILENCE_TIMEOUT,
            PodRequest::HistoryEnd | PodRequest::TxnUpTo(_) => LOG_READ_TIMEOUT,
            _ => SILENCE_TIMEOUT + time_for(&Order::Members(String::new())),
        };
        let mut answer = Vec::new();
        self.zkctl(ordinal, &["kubernetes", "agent"], (Some(&mut input), &mut answer), silence)?;
        Ok(String::from_utf8_lossy(&answer).trim_end().to_owned())
    }
}
