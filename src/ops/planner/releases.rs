//! Refuses beforehand what the servers of earlier releases cannot do: `deploy` and the like leave their release as it is.

use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::agent::server_release::{AFTER_FIRST, is_before, is_first, lacks, upgrade_first};
use crate::hosts::facts::NodeView;
use crate::inventory::Engine;

/// Beginnings of the settings that the first release ignores or refuses.
const NOT_IN_FIRST: &[&str] = &[
    "admin.serverPort",
    "audit.",
    "authProvider.",
    "client.portUnification",
    "enforce",
    "ensembleAuthName",
    "java.security.auth.login.config",
    "metricsProvider.",
    "portUnification",
    "quorum.auth.",
    "secureClientPort",
    "sessionRequireClientSASLAuth",
    "ssl",
    "zkctl.session.",
];
/// The four-letter words that the first release answers.
const WORDS_OF_FIRST: &[&str] = &["conf", "envi", "isro", "mntr", "ruok", "srvr", "stat"];
/// Beginnings of the settings that earlier versions ignore, with the version that brought them.
pub(crate) const SINCE: &[(&str, &str)] = &[
    ("multiRead.", "0.4.0"),
    ("ssl.quorum.client.keyStore.", "0.4.0"),
    ("ssl.quorum.server.trustStore.", "0.4.0"),
    ("ssl.server.trustStore.", "0.4.0"),
    ("zkctl.admin.", "0.2.0"),
    ("zkctl.clientOutputMb", "0.2.0"),
    ("zkctl.election.", "0.3.0"),
    ("zkctl.jaas.", "0.2.0"),
    ("zkctl.kerberos.", "0.2.0"),
    ("zkctl.metrics.", "0.2.0"),
    ("zkctl.ssl.", "0.2.0"),
    ("zkctl.treeLimitMb", "0.3.0"),
];

pub(crate) fn is_missing_in_first(key: &str) -> bool {
    NOT_IN_FIRST.iter().any(|start| key.starts_with(start))
}

/// Why a node cannot do what came with `version`, if its server is an earlier zkctl.
pub(crate) fn too_old(view: &NodeView, version: &str) -> Option<String> {
    view.facts
        .as_ref()
        .ok()
        .filter(|facts| is_before(facts, version))
        .map(|f| upgrade_first(f, version).to_string())
}

/// The finding for the first of these nodes that runs the first release.
pub(crate) fn first_release<'a>(views: impl IntoIterator<Item = &'a NodeView>) -> Option<Finding> {
    views.into_iter().filter(|view| view.is_running()).find_map(|view| {
        let facts = view.facts.as_ref().ok().filter(|facts| is_first(facts))?;
        Some(upgrade_first(facts, AFTER_FIRST).on(&view.node.name))
    })
}

/// As `first_release`, if that release would not answer this four-letter word whatever its whitelist says.
pub(crate) fn lacks_word<'a>(views: impl IntoIterator<Item = &'a NodeView>, word: &str) -> Option<Finding> {
    if WORDS_OF_FIRST.contains(&word) { None } else { first_release(views) }
}

/// A new setting that the node's server would not apply.
pub(crate) fn unknown_settings(view: &NodeView) -> Option<Finding> {
    if view.node.engine != Engine::Zkctl {
        return None;
    }
    let facts = view.facts.as_ref().ok()?;
    let deployed = &view.properties()?.entries;
    let needs = |key: &str| {
        let since = SINCE.iter().find(|(start, version)| key.starts_with(start) && is_before(facts, version));
        let in_first = || is_missing_in_first(key) && is_first(facts);
        since.map(|(_, version)| *version).or_else(|| in_first().then_some(AFTER_FIRST))
    };
    let (key, version) = crate::planner::render::settings(&view.node)
        .filter(|(key, value)| *value != "false" && deployed.iter().all(|entry| entry.key != *key))
        .find_map(|(key, _)| Some((key, needs(key)?)))?;
    let is_tls = key.starts_with("ssl") || key.ends_with("Unification") || key.starts_with("secure");
    let subject = if is_tls && version == AFTER_FIRST { "TLS".to_owned() } else { format!("`{key}`") };
    let fix = advice!(
        "run `{}` with the inventory as it was deployed, then deploy the changed inventory",
        zkctl!("upgrade")
    );
    Some(Finding::error(lacks(facts, &subject, version), fix))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::agent::server_release::tests::{FIRST, SECOND, running};

    #[test]
    fn the_first_release_lacks_most_words() {
        let text = "cluster: c\nnodes:\n- {name: a, id: 1, host: h1}\n";
        let ensemble = crate::inventory::parse("f", text, std::path::Path::new("/")).unwrap().0;
        for (release, word, lacks) in [(FIRST, "cons", true), (FIRST, "mntr", false), (SECOND, "cons", false)]
        {
            let view = NodeView::example(&ensemble.nodes[0], running(release));
            assert_eq!(lacks_word([&view], word).is_some(), lacks, "{release} {word}");
        }
    }

    #[test]
    fn new_settings_that_a_server_would_ignore_are_refused() {
        for (release, line, refused) in [
            (FIRST, "tls: auto", Some("TLS")),
            (FIRST, "defaults: { metrics_port: 7000 }", Some("`metricsProvider.")),
            (FIRST, "config: { audit.enable: true, sslQuorum: false, tickTime: 500 }", None),
            (SECOND, "tls: auto", None),
            (SECOND, "config: { zkctl.clientOutputMb: 64 }", Some("`zkctl.clientOutputMb`")),
            ("0.2.0-a", "config: { zkctl.clientOutputMb: 64 }", None),
            ("0.2.0-a", "config: { zkctl.treeLimitMb: 64 }", Some("`zkctl.treeLimitMb`")),
            ("0.3.0-a", "config: { ssl.server.trustStore.location: /t.pem }", Some("`ssl.server.trustStore")),
            ("0.3.0-a", "config: { multiRead.maxOps: 9 }", Some("`multiRead.maxOps`")),
            ("0.4.0-a", "config: { ssl.server.trustStore.location: /t.pem }", None),
        ] {
            let text = format!("cluster: c\n{line}\nnodes:\n- {{name: a, id: 1, host: h1}}\n");
            let ensemble = crate::inventory::parse("f", &text, std::path::Path::new("/")).unwrap().0;
            let found = unknown_settings(&NodeView::example(&ensemble.nodes[0], running(release)));
            assert_eq!(found.is_some(), refused.is_some(), "{release} {line}");
            assert!(found.is_none_or(|finding| finding.what.contains(refused.unwrap())), "{release} {line}");
        }
    }
}
