//! The ensemble's secret in a pod: a password for SASL between the servers, the key for session passwords, and how far the servers
//! use them. A pod keeps the stage with which it has begun. `secret_rollout` changes the stage, and replaces the pods.

use std::fmt::Write as _;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::release::Release;
use super::settings::{at, line, replace};
use super::volume::{Volume, if_found};
use zkctl_ops::hosts::agent::secret::SecretValue;
use zkctl_ops::inventory::jvm_settings::FIPS_MODE;
use zkctl_ops::inventory::kerberos::{CLIENTS_JAAS, JAAS};
use zkctl_ops::inventory::session_key::{KEY, KEY_FILE, KEY_FROM, KEY_OPTIONAL, NEVER};
use zkctl_ops::planner::protections::{Adoption, SASL};
use zkctl_proto::config::{Properties, without};

/// The only key of the Secret `NAME-ensemble`, and the name of a pod's copy in its run directory.
pub(super) const SECRET_FILE: &str = "secret.json";
/// The key of the ConfigMap `NAME-config` that has the Helm value `ensembleSecret`. It is absent if the chart or the image is of
/// release 0.6.0 or earlier.
pub(super) const WANTED: &str = "ensembleSecret";
/// Longest wait for this node's clock to reach `key_from`. A server that starts earlier issues Apache ZooKeeper's passwords.
const CLOCK_TIMEOUT: Duration = Duration::from_secs(30);

/// The default is the stage of a server without the secret.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Stage {
    pub(super) password: Adoption,
    pub(super) key: Adoption,
}

impl Stage {
    /// The stage nearest to this one at which a server can connect to all `others`, and no server refuses a session.
    pub(super) fn nearest_that_fits(self, others: &[Stage]) -> Option<Stage> {
        Some(Stage {
            password: self.password.nearest_that_fits(others.iter().map(|other| other.password))?,
            key: self.key.nearest_that_fits(others.iter().map(|other| other.key))?,
        })
    }
}

/// The content of the Secret `NAME-ensemble`. Helm does not know that Secret, so it outlives a rollback and an uninstall.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct EnsembleSecret {
    password: SecretValue,
    session_key: SecretValue,
    /// The stage with which a new pod begins.
    pub(super) stage: Stage,
    /// When servers began to issue keyed passwords. It is set whenever the key's stage is `Used` or `Required`.
    key_from: Option<Timestamp>,
}

impl EnsembleSecret {
    pub(super) fn draw() -> io::Result<EnsembleSecret> {
        let (password, session_key) = (SecretValue::draw()?, SecretValue::draw()?);
        Ok(EnsembleSecret { password, session_key, stage: Stage::default(), key_from: None })
    }

    /// The same values at another stage.
    pub(super) fn at_stage(&self, stage: Stage) -> EnsembleSecret {
        let key_from = (stage.key >= Adoption::Used).then(|| self.key_from.unwrap_or_else(Timestamp::now));
        EnsembleSecret { stage, key_from, ..self.clone() }
    }

    /// Writes the files that the server needs at this stage, and returns `settings` with the lines that name them.
    pub(super) fn add_to(&self, release: &Release, settings: &str) -> Result<String, String> {
        let mut text = settings.to_owned();
        if self.stage.password > Adoption::Off {
            text = self.with_password(&release.run_dir.join("servers.jaas"), &text)?;
        }
        if self.stage.key > Adoption::Off {
            let file = release.run_dir.join("session.key");
            replace(&file, self.session_key.digits().as_bytes())?;
            text = without(&text, |key| [KEY, KEY_FILE, KEY_FROM, KEY_OPTIONAL].contains(&bare(key)));
            text += &line(KEY_FILE, &file);
            let from = self.key_from.map_or(NEVER.to_owned(), |time| time.to_string());
            let _ =
                writeln!(text, "{KEY_FROM}={from}\n{KEY_OPTIONAL}={}", self.stage.key < Adoption::Required);
        }
        Ok(text)
    }

    /// The values' own authentication between servers, and their `fips-mode`, wait until the password is off.
    fn with_password(&self, jaas_file: &Path, settings: &str) -> Result<String, String> {
        let (module, password) =
            ("org.apache.zookeeper.server.auth.DigestLoginModule required", self.password.digits());
        let jaas = format!(
            "QuorumServer {{ {module} user_zkctl=\"{password}\"; }};\n\
             QuorumLearner {{ {module} username=\"zkctl\" password=\"{password}\"; }};\n"
        );
        replace(jaas_file, jaas.as_bytes())?;
        let mut text =
            without(settings, |key| key == JAAS || configures_peers(key) || bare(key) == FIPS_MODE);
        text += &line(JAAS, jaas_file);
        let lines = Properties::parse("zoo.cfg", settings).map_err(|problem| problem.to_string())?;
        if let Some(own_file) = lines.get(JAAS) {
            text += &line(CLIENTS_JAAS, Path::new(&own_file.value));
        }
        for switch in SASL.switched_on(self.stage.password) {
            let _ = writeln!(text, "{switch}=true");
        }
        Ok(text)
    }

    /// The Job's clock has chosen `key_from`, and this node's may be behind it.
    pub(super) fn await_key_from(&self) {
        let ahead =
            self.key_from.and_then(|from| Duration::try_from(Timestamp::now().duration_until(from)).ok());
        thread::sleep(ahead.unwrap_or_default().min(CLOCK_TIMEOUT));
    }
}

/// A key of zoo.cfg without the prefix that it may have.
pub(super) fn bare(key: &str) -> &str {
    key.trim_start_matches("zookeeper.")
}

pub(super) fn configures_peers(key: &str) -> bool {
    bare(key).starts_with("quorum.auth.")
}

fn read(path: &Path) -> io::Result<Option<EnsembleSecret>> {
    let Some(bytes) = if_found(fs::read(path))? else { return Ok(None) };
    // The parser's message could quote a value.
    serde_json::from_slice(&bytes).map(Some).map_err(|_| io::Error::other("the ensemble's secret is corrupt"))
}

fn copy_path(release: &Release) -> PathBuf {
    release.run_dir.join(SECRET_FILE)
}

fn write_copy(release: &Release, secret: &EnsembleSecret) -> io::Result<()> {
    replace(&copy_path(release), &serde_json::to_vec(secret)?).map_err(io::Error::other)
}

/// The secret with which this pod's server runs, or will start.
pub(super) fn pods_copy(release: &Release) -> io::Result<Option<EnsembleSecret>> {
    read(&copy_path(release))
}

/// Makes `secret` the pod's copy, unless the pod has one.
pub(super) fn keep(release: &Release, secret: &EnsembleSecret) -> io::Result<()> {
    let _lock = Volume::lock(release)?;
    if copy_path(release).try_exists()? { Ok(()) } else { write_copy(release, secret) }
}

/// Whether the other pods are, or are about to be, of a release without the secret. After a `helm rollback` to such a release, nothing
/// of this one runs any more but the pods that have yet to be replaced.
pub(super) fn is_abandoned(release: &Release) -> bool {
    matches!(release.mounts.join("config").join(WANTED).try_exists(), Ok(false))
}

/// Whether the pod has no copy, and needs one. One whose server has begun under an earlier chart needs none.
pub(super) fn is_awaited(release: &Release) -> io::Result<bool> {
    Ok(!is_abandoned(release) && !copy_path(release).try_exists()? && !release.state_file().try_exists()?)
}

/// What a pod's server starts with.
pub(super) enum Start {
    With(EnsembleSecret),
    Without,
    /// The Job has not made the secret yet.
    Later,
}

pub(super) fn for_start(release: &Release) -> Result<Start, String> {
    let mounted = release.mounts.join("ensemble").join(SECRET_FILE);
    if let Some(secret) = at(&mounted, read(&mounted))? {
        at(&copy_path(release), keep(release, &secret))?;
    }
    Ok(match (at(&copy_path(release), pods_copy(release))?, is_abandoned(release)) {
        (Some(secret), false) => Start::With(secret),
        (None, false) => Start::Later,
        (None, true) => Start::Without,
        (Some(secret), true) => {
            // At `Accepted`, a pod that still requires the password could be elected, and would then refuse this one.
            let stage = Stage { password: Adoption::Off, key: secret.stage.key.min(Adoption::Accepted) };
            let secret = secret.at_stage(stage);
            at(&copy_path(release), write_copy(release, &secret))?;
            Start::With(secret)
        }
    })
}
