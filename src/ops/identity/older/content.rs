//! The content of an inventory that the hosts record: the cluster's name, its members, and its TLS and authentication.

use std::collections::BTreeMap;

use crate::hosts::agent::secret::without_secret;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::content_record::{Content, Protections};
use crate::inventory::kerberos::{KEYTAB, user_of};
use crate::inventory::{Ensemble, session_key};
use zkctl_proto::config::{MemberList, Properties};

/// With a user's name, the protection that stands for a DIGEST-MD5 user of the `kerberos` section.
const USER_PREFIX: &str = "digest-user:";

/// A kind of TLS or authentication.
struct Kind {
    /// Stored on the hosts, so it must not change.
    name: &'static str,
    title: &'static str,
    is_enabled: fn(&Settings<'_>) -> bool,
}

const KINDS: [Kind; 11] = [
    Kind {
        name: "quorum-tls",
        title: "TLS between servers",
        is_enabled: |it| it.is("sslQuorum", "true") || it.is("portUnification", "true"),
    },
    Kind {
        name: "quorum-tls-required",
        title: "mandatory TLS between servers",
        is_enabled: |it| it.is("sslQuorum", "true") && !it.is("portUnification", "true"),
    },
    Kind { name: "client-tls", title: "TLS for clients", is_enabled: |it| it.has_client_tls() },
    Kind {
        name: "client-tls-required",
        title: "mandatory TLS for clients",
        is_enabled: |it| it.is("secureClientPort", &it.client_port.to_string()),
    },
    Kind {
        name: "client-certificates",
        title: "mandatory client certificates",
        is_enabled: |it| {
            it.has_client_tls() && !it.is("ssl.clientAuth", "want") && !it.is("ssl.clientAuth", "none")
        },
    },
    Kind {
        name: "quorum-sasl",
        title: "SASL between servers",
        is_enabled: |it| it.is("quorum.auth.enableSasl", "true"),
    },
    Kind {
        name: "quorum-sasl-required",
        title: "mandatory SASL between servers",
        is_enabled: |it| it.is("quorum.auth.serverRequireSasl", "true"),
    },
    Kind { name: "client-sasl", title: "SASL for clients", is_enabled: |it| it.has_sasl_provider() },
    Kind {
        name: "client-auth-required",
        title: "mandatory authentication of clients",
        is_enabled: |it| {
            it.is("sessionRequireClientSASLAuth", "true") || it.is("enforce.auth.enabled", "true")
        },
    },
    Kind { name: "kerberos", title: "Kerberos", is_enabled: |it| it.has(KEYTAB) },
    Kind {
        name: "session-key",
        title: "the session key",
        is_enabled: |it| it.has(session_key::KEY) || it.has(session_key::KEY_FILE),
    },
];

/// A node's settings, from an inventory or from its zoo.cfg.
struct Settings<'a> {
    lines: &'a BTreeMap<String, String>,
    client_port: u16,
}

impl Settings<'_> {
    fn has(&self, key: &str) -> bool {
        self.lines.contains_key(key)
    }

    fn is(&self, key: &str, value: &str) -> bool {
        self.lines.get(key).is_some_and(|found| found.trim().eq_ignore_ascii_case(value))
    }

    fn has_client_tls(&self) -> bool {
        self.has("secureClientPort") || self.is("client.portUnification", "true")
    }

    fn has_sasl_provider(&self) -> bool {
        let mut providers = self.lines.iter().filter(|(key, _)| key.starts_with("authProvider."));
        providers.any(|(_, class)| class.trim().ends_with(".SASLAuthenticationProvider"))
    }

    fn protections(&self) -> Protections {
        let kinds = KINDS.iter().filter(|kind| (kind.is_enabled)(self)).map(|kind| kind.name.to_owned());
        let users = self.lines.keys().filter_map(|key| Some(format!("{USER_PREFIX}{}", user_of(key)?)));
        kinds.chain(users).collect()
    }
}

/// The protections in a node's zoo.cfg. `None` if that file is unknown.
pub(super) fn protections_of(view: &NodeView) -> Option<Protections> {
    // No inventory has the ensemble's secret. An inventory's own session key counts, though the secret's may take its place.
    let entries = Properties::parse("", &without_secret(view.zoo_cfg()?)).ok()?.entries;
    let key = view.setting(session_key::KEY_FILE).filter(|_| session_key::has_key(&view.node));
    let key = key.map(|file| (session_key::KEY_FILE.to_owned(), file.to_owned()));
    let lines = entries.into_iter().map(|entry| (entry.key, entry.value)).chain(key).collect();
    Some(Settings { lines: &lines, client_port: view.node.client_port }.protections())
}

/// Names protections for the operator, such as `TLS for clients, Kerberos`.
pub(super) fn titles(protections: &Protections) -> String {
    let title = |name: &String| match name.strip_prefix(USER_PREFIX) {
        Some(user) => format!("the DIGEST-MD5 user {user}"),
        None => {
            KINDS.iter().find(|kind| kind.name == name).map_or(name.as_str(), |kind| kind.title).to_owned()
        }
    };
    let is_implied = |name: &&String| protections.contains(&format!("{name}-required"));
    protections.iter().filter(|name| !is_implied(name)).map(title).collect::<Vec<_>>().join(", ")
}

impl Content {
    pub(super) fn of(ensemble: &Ensemble) -> Content {
        let settings =
            ensemble.nodes.iter().map(|node| Settings { lines: &node.config, client_port: node.client_port });
        Content {
            cluster: ensemble.name.clone(),
            members: ensemble.members().to_dynamic_text(),
            protections: settings.flat_map(|settings| settings.protections()).collect(),
        }
    }

    pub(super) fn members(&self) -> MemberList {
        MemberList::from_dynamic_text("members", &self.members).unwrap_or_default()
    }

    /// Whether the contents are equal, however their member lists are spelled.
    pub(super) fn is(&self, other: &Content) -> bool {
        self.cluster == other.cluster
            && self.protections == other.protections
            && (self.members == other.members || self.members().is_same_but_for_clients(&other.members()))
    }
}
