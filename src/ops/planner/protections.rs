//! The ways to protect connections between servers, TLS and SASL authentication, and the settings of a server at each of their stages.

use serde::{Deserialize, Serialize};

use crate::hosts::agent::protocol::NodeFacts;
use crate::hosts::agent::secret::without_secret;
use crate::hosts::agent::{settings_sha256, sha256};
use crate::hosts::facts::NodeView;
use crate::inventory::Node;
use crate::inventory::kerberos::{JAAS, KEYTAB, KRB5_CONF, PRINCIPAL};
use zkctl_proto::config::{Entry, Properties};

/// A server's stage in the rollout of TLS or authentication. Two servers can connect if at most one stage apart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Adoption {
    #[default]
    Off,
    /// Accepts protected and unprotected connections, and opens unprotected ones.
    Accepted,
    /// Accepts both, and opens protected ones.
    Used,
    Required,
}

const STEPS: [Adoption; 4] = [Adoption::Off, Adoption::Accepted, Adoption::Used, Adoption::Required];

impl Adoption {
    fn lower(self) -> Adoption {
        STEPS[(self as usize).saturating_sub(1)]
    }

    fn higher(self) -> Adoption {
        STEPS[(self as usize + 1).min(STEPS.len() - 1)]
    }

    /// The stage nearest to this one that is at most one stage away from all `others`.
    pub fn nearest_that_fits(self, others: impl Iterator<Item = Adoption>) -> Option<Adoption> {
        let (mut low, mut high) = (Adoption::Off, Adoption::Required);
        for other in others {
            (low, high) = (low.max(other.lower()), high.min(other.higher()));
        }
        (low <= high).then(|| self.clamp(low, high))
    }
}

/// A way to protect connections between servers: TLS or SASL authentication.
#[derive(Debug)]
pub struct Protection {
    pub(super) name: &'static str,
    /// The zoo.cfg keys that select the stage, each with its value at the four stages.
    switches: &'static [(&'static str, [bool; 4])],
    /// Prefixes of the other keys that it needs.
    needs: &'static [&'static str],
}

pub const TLS: Protection = Protection {
    name: "TLS",
    switches: &[("sslQuorum", [false, false, true, true]), ("portUnification", [false, true, true, false])],
    needs: &["ssl.quorum."],
};

pub const SASL: Protection = Protection {
    name: "logins",
    switches: &[
        ("quorum.auth.enableSasl", [false, true, true, true]),
        ("quorum.auth.learnerRequireSasl", [false, false, true, true]),
        ("quorum.auth.serverRequireSasl", [false, false, false, true]),
    ],
    needs: &["quorum.auth.", JAAS, KRB5_CONF, KEYTAB, PRINCIPAL, "kerberos.canonicalizeHostNames"],
};

pub(crate) const PROTECTIONS: [Protection; 2] = [TLS, SASL];

/// The index of `SASL` in `PROTECTIONS`.
pub(super) const OF_SASL: usize = 1;

/// A server's stage for each of `PROTECTIONS`.
pub(crate) type Adopted = [Adoption; PROTECTIONS.len()];

impl Protection {
    /// The stage of a server whose settings have these values.
    pub fn of<'a>(&self, value: impl Fn(&str) -> Option<&'a str>) -> Adoption {
        let is_on = |key| value(key).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let is_at = |step: &Adoption| self.switches.iter().all(|(key, on)| is_on(key) == on[*step as usize]);
        STEPS.into_iter().find(is_at).unwrap_or(Adoption::Off)
    }

    /// The keys that are `true` at a stage.
    pub fn switched_on(&self, step: Adoption) -> impl Iterator<Item = &'static str> {
        self.switches.iter().filter(move |(_, is_on)| is_on[step as usize]).map(|(key, _)| *key)
    }

    pub(crate) fn of_node(&self, node: &Node) -> Adoption {
        self.of(|key| node.config.get(key).map(String::as_str))
    }

    /// The stage in the node's zoo.cfg. The password of the ensemble's secret has its own.
    pub(crate) fn as_deployed(&self, view: &NodeView) -> Adoption {
        match self.of(|key| view.setting(key)) {
            Adoption::Off => Adoption::Off,
            _ => self.of_file(&without_secret(view.zoo_cfg().unwrap_or_default())),
        }
    }

    pub(crate) fn of_file(&self, zoo_cfg: &str) -> Adoption {
        let lines = lines(zoo_cfg);
        self.of(|key| value(&lines, key))
    }

    /// Sets a node's config for a stage. Needed keys that the inventory no longer has come from the deployed zoo.cfg,
    /// `found`.
    pub(super) fn set(&self, node: &mut Node, step: Adoption, found: Option<&str>) {
        let is_switch = |key: &str| self.switches.iter().any(|(switch, _)| *switch == key);
        node.config.retain(|key, _| !is_switch(key));
        node.config.extend(self.switched_on(step).map(|key| (key.into(), "true".into())));
        if step == Adoption::Off {
            return;
        }
        let found = lines(&without_secret(found.unwrap_or_default()));
        for start in self.needs {
            let is_needed = |key: &str| key.starts_with(start) && !is_switch(key);
            if !node.config.keys().any(|key| is_needed(key)) {
                let kept = found.iter().filter(|entry| is_needed(&entry.key));
                node.config.extend(kept.map(|entry| (entry.key.clone(), entry.value.clone())));
            }
        }
    }

    /// Describes how servers connect once all have reached a stage.
    pub(super) fn outcome(&self, step: Adoption) -> String {
        let name = self.name;
        match step {
            Adoption::Off => format!("without {name}"),
            Adoption::Accepted => format!("without {name}, and accept both"),
            Adoption::Used => format!("with {name}, and accept both"),
            Adoption::Required => format!("only with {name}"),
        }
    }
}

/// Whether the node's server checks the certificates or the logins of other servers.
pub(super) fn authenticates_peers(node: &Node) -> bool {
    PROTECTIONS.iter().any(|protection| protection.of_node(node) > Adoption::Off)
}

fn lines(zoo_cfg: &str) -> Vec<Entry> {
    Properties::parse("", zoo_cfg).map(|lines| lines.entries).unwrap_or_default()
}

pub(super) fn value<'a>(lines: &'a [Entry], key: &str) -> Option<&'a str> {
    lines.iter().rfind(|entry| entry.key == key).map(|entry| entry.value.as_str())
}

/// Whether no server runs on a node that was started with other settings than these.
pub(crate) fn has_read(facts: &NodeFacts, zoo_cfg: &str) -> bool {
    facts.process.as_ref().is_none_or(|process| match &process.settings_sha256 {
        Some(settings) => *settings == settings_sha256(zoo_cfg),
        None => process.config_sha256 == sha256(zoo_cfg.as_bytes()),
    })
}
