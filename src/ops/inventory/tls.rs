//! The `tls` section of an inventory: who issues the certificates, and which connections must be encrypted. It expands to lines
//! of zoo.cfg.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::ensemble::{Ensemble, Node, Paths};
use super::paths::{local, secret_file};
use super::secrets::is_elsewhere;
use super::walk::At;
use super::yaml::Value;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tls {
    pub certificates: Certificates,
    /// Whether TLS is required for clients, not just accepted.
    pub clients_must: bool,
}

/// Where certificates come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Certificates {
    /// zkctl issues them. `authority` locates the CA key: `file:PATH`, `env:NAME` or `cmd:COMMAND`.
    Made { authority: String },
    /// The operator provides them as local files. `{name}` in a path stands for the node's name.
    Given { cert: String, key: String, ca: String },
}

const KEYS: &[&str] = &["authority", "clients", "cert", "key", "ca"];
const KEY_STORES: [&str; 2] = ["ssl.keyStore.location", "ssl.quorum.keyStore.location"];
const TRUST_STORES: [&str; 2] = ["ssl.trustStore.location", "ssl.quorum.trustStore.location"];
const SWITCHES: [&str; 4] = ["sslQuorum", "portUnification", "client.portUnification", "secureClientPort"];

impl Node {
    /// Whether clients must use TLS at its client port.
    pub(crate) fn takes_only_tls(&self) -> bool {
        self.config.get("secureClientPort").is_some_and(|port| *port == self.client_port.to_string())
    }

    /// Whether each client must present a certificate at its client port.
    pub(crate) fn demands_certificates(&self) -> bool {
        let is_needed = |value: &String| value.is_empty() || value.eq_ignore_ascii_case("need");
        self.takes_only_tls() && self.config.get("ssl.clientAuth").is_none_or(is_needed)
    }

    /// The TLS client port, if it is a separate one.
    pub(super) fn secure_client_port(&self) -> Option<u16> {
        let port = self.config.get("secureClientPort")?.parse().ok()?;
        Some(port).filter(|port| *port > 0 && *port != self.client_port)
    }
}

impl Paths {
    /// The node's key with its certificate.
    pub(crate) fn certificate(&self) -> String {
        format!("{}/tls/node.pem", self.conf())
    }

    /// The CA certificate that the node trusts.
    pub(crate) fn authority(&self) -> String {
        format!("{}/tls/ca.pem", self.conf())
    }
}

impl Ensemble {
    /// Whether zkctl issues the certificates.
    pub(crate) fn makes_certificates(&self) -> bool {
        matches!(&self.tls, Some(Tls { certificates: Certificates::Made { .. }, .. }))
    }

    /// How many days before expiry a certificate is reported. Shorter for provided certificates, which may be valid for only a
    /// month.
    pub(crate) fn renewal_due_days(&self) -> i64 {
        if self.makes_certificates() { 60 } else { 14 }
    }
}

/// Parses `tls`, and adds the lines it stands for to the nodes' settings. `cluster` gives the default name of the CA file.
pub(super) fn read(top: &At<'_>, cluster: &str, base: &Path, nodes: &mut [Node]) -> Option<Tls> {
    let tls = said(top, cluster, base)?;
    let of_nodes = top.get("nodes").map(|nodes| nodes.items()).unwrap_or_default();
    let places = of_nodes.into_iter().chain(top.get("defaults")).chain([top.clone()]);
    places.filter_map(|at| at.get("config")).for_each(|config| refuse_lines(&config));
    nodes.iter_mut().for_each(|node| add_lines(&tls, node));
    Some(tls)
}

fn said(top: &At<'_>, cluster: &str, base: &Path) -> Option<Tls> {
    let at = top.entry("tls")?;
    if matches!(at.value, Value::Null(_)) {
        let help = "write `tls: auto`, `tls: { clients: required }` or `tls: { cert: ..., key: ..., ca: ... }`; without TLS, leave \
                    `tls` out";
        at.key_problem("`tls` says nothing", help);
        return None;
    }
    let expanded = |place: String| match place.strip_prefix("file:").filter(|path| path.starts_with('~')) {
        Some(path) => format!("file:{}", secret_file(base, path).display()),
        None => place,
    };
    let made = |authority: Option<String>| Certificates::Made {
        authority: authority.map_or_else(|| own_authority(cluster), expanded),
    };
    if !matches!(at.value, Value::Map(_)) {
        let is_on = at.word(&[("auto", true), ("true", true), ("false", false)])?;
        return is_on.then(|| Tls { certificates: made(None), clients_must: false });
    }
    if !at.expect_keys(KEYS) {
        return None;
    }
    let clients = at.word_of("clients", &[("accepted", false), ("required", true)]);
    let given = ["cert", "key", "ca"].map(|key| at.text_of(key));
    let certificates = match (at.text_of("authority"), given) {
        (None, [Some(cert), Some(key), Some(ca)]) => Certificates::Given { cert, key, ca },
        (authority, [None, None, None]) => {
            if authority.as_deref().is_some_and(|text| !is_elsewhere(text)) {
                let help = "write `file:PATH`, `env:NAME` or `cmd:COMMAND`";
                at.get("authority")?.problem("the CA key must not be in the inventory", help);
            }
            made(authority)
        }
        _ => {
            let help =
                "to use your own certificates, set all of `cert`, `key` and `ca`; otherwise set none of them";
            at.problem("it is not clear where the certificates come from", help);
            return None;
        }
    };
    Some(Tls { certificates, clients_must: clients.unwrap_or(false) })
}

/// Refuses lines in `config` that `tls` stands for.
fn refuse_lines(config: &At<'_>) {
    let known = KEY_STORES.into_iter().chain(TRUST_STORES).chain(SWITCHES);
    for (key, at) in known.filter_map(|key| Some((key, config.get(key)?))) {
        let help = "configure this with `tls`, or leave `tls` out";
        at.key_problem(format!("`{key}` is written by zkctl"), help);
    }
}

/// Adds the lines that `tls` stands for. The node's own settings take precedence.
fn add_lines(tls: &Tls, node: &mut Node) {
    let mut lines: BTreeMap<String, String> = BTreeMap::new();
    let mut add = |key: &str, value: String| drop(lines.insert(key.to_owned(), value));
    KEY_STORES.iter().for_each(|key| add(key, node.paths.certificate()));
    TRUST_STORES.iter().for_each(|key| add(key, node.paths.authority()));
    add("sslQuorum", "true".into());
    if tls.clients_must {
        add("secureClientPort", node.client_port.to_string());
    } else {
        add("client.portUnification", "true".into());
        add("ssl.clientAuth", "want".into());
    }
    node.engine.profile().tls_settings.iter().for_each(|(key, value)| add(key, (*value).into()));
    lines.append(&mut node.config);
    node.config = lines;
}

/// The default location of a cluster's CA key.
pub(crate) fn own_authority(cluster: &str) -> String {
    format!("file:{cluster}-authority.pem")
}

/// Resolves a local path, with `{name}` replaced by the node's name.
pub(crate) fn for_node(path: &str, node: &str, base: &Path) -> PathBuf {
    local(base, &path.replace("{name}", node))
}
