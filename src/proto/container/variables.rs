//! A container's environment: `*_FILE` secrets, Kubernetes' service links, and warnings about variables that have no effect.

use std::collections::BTreeMap;

use super::{Dialect, bitnami, official, whitelist};
use crate::config::nearest;

/// The variables that every dialect has.
const OWN: [&str; 7] = [
    DEFAULTS,
    "ZKCTL_DIALECT",
    "ZKCTL_INVENTORY",
    "ZKCTL_LOG",
    "ZKCTL_LOG_FORMAT",
    "ZKCTL_PASSWORD",
    "ZKCTL_RUN_DIR",
];
/// Lists, as `NAME=VALUE` with `|` between them, the variables that the image has set for custom commands. They are not the user's,
/// and say nothing about the dialect.
const DEFAULTS: &str = "ZKCTL_DEFAULTS";
/// Those of them that are in the Containerfile.
const OF_THE_IMAGE: &str = "ZOOCFGDIR=/conf|ZOO_CONF_DIR=/conf|ZOO_DATA_DIR=/data|ZOO_LOG_DIR=/logs";
/// A variable that begins with one of these is meant for this server.
const PREFIXES: [&str; 4] = ["ZOO_", "ZOOKEEPER_", "ZKCTL_", "ALLOW_ANON"];

/// The variables that have a value. It has no `Debug`: some are passwords.
#[derive(Clone)]
pub struct Variables {
    values: BTreeMap<String, String>,
    /// The variables whose whitelist was copied into the dialect's own variable.
    whitelist_sources: Vec<String>,
}

/// Whether Kubernetes has made this variable for a service. One named `zookeeper-client` gives `ZOOKEEPER_CLIENT_PORT=tcp://…`.
fn is_service_link(name: &str, value: &str) -> bool {
    let words: Vec<&str> = name.split('_').collect();
    let is_port = |three: &[&str]| {
        three[0] == "PORT" && three[1].parse::<u16>().is_ok() && matches!(three[2], "TCP" | "UDP" | "SCTP")
    };
    name.ends_with("_PORT") && value.contains("://")
        || words.windows(2).any(|two| matches!(two, ["SERVICE", "HOST" | "PORT"]))
        || words.windows(3).any(is_port)
}

/// The variables that the dialect's image adds to the user's for a custom command.
pub fn command_environment(dialect: Dialect, variables: &Variables) -> Vec<(&'static str, String)> {
    let mut all = match dialect {
        Dialect::Official => official::environment(),
        Dialect::Confluent => vec![("COMPONENT", "zookeeper")],
        Dialect::Bitnami => bitnami::environment(),
    };
    all.retain(|(name, value)| !value.is_empty() && variables.get(name).is_none());
    let pairs = all.iter().map(|(name, value)| format!("{name}={value}"));
    let list: Vec<String> = pairs.chain(variables.get(DEFAULTS).map(Into::into)).collect();
    all.into_iter().map(|(name, value)| (name, value.into())).chain([(DEFAULTS, list.join("|"))]).collect()
}

impl Variables {
    /// Leaves out empty variables, service links and the image's defaults.
    pub fn new(all: impl IntoIterator<Item = (String, String)>) -> Variables {
        let mut all: BTreeMap<String, String> = all.into_iter().collect();
        let defaults = format!("{OF_THE_IMAGE}|{}", all.get(DEFAULTS).map_or("", String::as_str));
        let defaults: Vec<_> = defaults.split('|').filter_map(|pair| pair.split_once('=')).collect();
        all.retain(|name, value| {
            !value.trim().is_empty() && !is_service_link(name, value) && !defaults.contains(&(name, value))
        });
        Variables { values: all, whitelist_sources: Vec::new() }
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.values.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    pub(super) fn set_whitelist(&mut self, name: &str, words: String, sources: Vec<String>) {
        self.values.insert(name.into(), words);
        self.whitelist_sources = sources;
    }

    /// Gives each variable `NAME` of the dialect the text of the file that `NAME_FILE` names, without the last line end.
    ///
    /// # Errors
    /// A file cannot be read. Bitnami's image goes on then, possibly without a password.
    pub(crate) fn read_files(
        &mut self,
        dialect: Dialect,
        read: impl Fn(&str) -> Result<String, String>,
    ) -> Result<(), String> {
        for name in dialect.names() {
            let Some(file) = self.values.remove(&format!("{name}_FILE")) else { continue };
            let text = read(&file).map_err(|why| {
                format!(
                    "{name}_FILE: cannot read {file}: {why}; mount the secret there, or set {name} instead"
                )
            })?;
            match text.trim_end_matches(['\r', '\n']) {
                "" => self.values.remove(name),
                value => self.values.insert(name.clone(), value.into()),
            };
        }
        Ok(())
    }

    /// A warning for each variable that seems to be meant for the server, and that this dialect does not read.
    pub fn without_effect(&self, dialect: Dialect) -> Vec<String> {
        let known = dialect.names();
        let is_ours = |name: &&str| {
            PREFIXES.iter().any(|start| name.starts_with(start))
                || ["KAFKA_OPTS", "JVMFLAGS", "SERVER_JVMFLAGS"].contains(name)
        };
        let is_adopted = |name: &str| self.whitelist_sources.iter().any(|source| source == name);
        let warn = |name: &str| {
            let exception = if is_adopted(name) { ", except for its whitelist" } else { "" };
            let mut text =
                format!("{name} has no effect{exception}: the {} image has no such variable", dialect.name());
            if let Some(near) = nearest(name, known.iter().map(String::as_str).chain(OWN)) {
                text += &format!("; did you mean {near}?");
            }
            if let Some(other) = Dialect::ALL.iter().find(|other| other.reads(name)) {
                let stop = if text.ends_with('?') { "" } else { "." };
                text += &format!("{stop} It belongs to ZKCTL_DIALECT={}", other.name());
            }
            text
        };
        self.names()
            .filter(is_ours)
            .filter(|name| !OWN.contains(name) && !dialect.reads(name))
            .filter(|name| !(is_adopted(name) && whitelist::is_whitelist(name)))
            .map(warn)
            .collect()
    }
}
