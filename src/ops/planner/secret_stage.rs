//! A node's stage, as its zoo.cfg shows it, and the settings for a stage.

use std::collections::{BTreeMap, BTreeSet};

use crate::hosts::agent::secret::{self, ACCEPTED_SECTION, SERVERS_JAAS, USED_SECTION};
use crate::hosts::facts::NodeView;
use crate::inventory::Node;
use crate::inventory::jvm_settings::{self, FIPS_MODE};
use crate::inventory::kerberos::{CLIENTS_JAAS, JAAS};
use crate::inventory::session_key::{KEY, KEY_FILE, KEY_FROM, KEY_OPTIONAL, NEVER};
use crate::planner::protections::{Adoption, SASL};
use zkctl_proto::config::Properties;

/// How far a node has got with the secret.
///
/// | | `password` | `key` |
/// |---|---|---|
/// | `Accepted` | answers other servers' authentication | accepts both kinds of session password, and issues Apache's |
/// | `Used` | authenticates to other servers | accepts both kinds, and issues keyed ones |
/// | `Required` | refuses servers that do not authenticate | accepts Apache's only for sessions from before `keyFrom` |
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Stage {
    /// The number of the password with which the server authenticates. Each rotation has a higher one.
    pub(crate) used: u32,
    /// The numbers of the passwords that it accepts. They include `used`, unless `password` is off.
    pub(crate) accepted: BTreeSet<u32>,
    pub(crate) password: Adoption,
    pub(crate) key: Adoption,
}

impl Stage {
    pub(crate) fn of(lines: &Properties) -> Stage {
        let value = |key: &str| lines.get(key).map(|entry| entry.value.as_str());
        let accepted = secret::passwords_in(lines, ACCEPTED_SECTION);
        let key = match value(KEY).or(value(KEY_FILE)) {
            None => Adoption::Off,
            Some(_) if value(KEY_FROM) == Some(NEVER) => Adoption::Accepted,
            Some(_) if value(KEY_OPTIONAL).is_some_and(|it| it.eq_ignore_ascii_case("true")) => {
                Adoption::Used
            }
            Some(_) => Adoption::Required,
        };
        Stage {
            used: secret::passwords_in(lines, USED_SECTION).pop_first().unwrap_or(0),
            password: if accepted.is_empty() { Adoption::Off } else { SASL.of(value) },
            accepted,
            key,
        }
    }

    /// Whether two servers can connect, and each accepts the session passwords of the other.
    pub(super) fn fits(&self, other: &Stage) -> bool {
        let is_near = |one: Adoption, other: Adoption| (one as u8).abs_diff(other as u8) <= 1;
        let gets_in =
            |from: &Stage, to: &Stage| from.password < Adoption::Used || to.accepted.contains(&from.used);
        is_near(self.password, other.password)
            && is_near(self.key, other.key)
            && gets_in(self, other)
            && gets_in(other, self)
    }

    /// Replaces the node's own authentication between servers, which waits until the password is off.
    pub(super) fn set_password(&self, node: &mut Node) {
        if self.password == Adoption::Off {
            return;
        }
        if forbids_passwords(node) {
            node.config.insert(FIPS_MODE.into(), "false".into());
        }
        node.config.retain(|key, _| !key.starts_with("quorum.auth."));
        SASL.set(node, self.password, None);
        let own_file = node.config.insert(JAAS.into(), secret::path(&node.paths.dir, SERVERS_JAAS));
        node.config
            .extend(own_file.map(|file| (CLIENTS_JAAS.into(), jvm_settings::plain(JAAS, &file).into())));
        for (section, numbers) in
            [(USED_SECTION, &BTreeSet::from([self.used])), (ACCEPTED_SECTION, &self.accepted)]
        {
            node.config.insert(section.0.into(), secret::section_name(section, numbers));
        }
    }
}

/// Whether the node's server would refuse DIGEST-MD5, or would need a setting for it that also changes how it checks certificates.
pub(super) fn forbids_passwords(node: &Node) -> bool {
    let with_jaas =
        || BTreeMap::from_iter(node.config.clone().into_iter().chain([(JAAS.into(), String::new())]));
    node.has_setting(FIPS_MODE, "true")
        || (node.engine.profile().runs_on_jvm && jvm_settings::fips_warning(&with_jaas()).is_some())
}

/// The zoo.cfg with which a node's server starts, or has started.
pub(crate) fn deployed_zoo_cfg(view: &NodeView) -> Option<&str> {
    let moved = view.facts.as_ref().ok()?.secret.as_ref().and_then(|it| it.deployed_zoo_cfg.as_deref());
    moved.or(view.zoo_cfg())
}
