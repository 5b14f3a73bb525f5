//! What the servers of earlier releases cannot do, and the message that names the release that they need.
//!
//! Version 0.1.0 has two releases. The first has no control socket, TLS, SASL or HTTP port, and lacks most four-letter words.

use crate::agent::protocol::NodeFacts;
use crate::facts::NodeView;
use crate::inventory::Engine;
use crate::plan::Obstacle;
use zkctl_proto::config::Properties;

/// The version that followed the first release.
const AFTER_FIRST: &str = "0.2.0";
/// This build's version, which serves whatever this build asks for.
const OWN: &str = env!("CARGO_PKG_VERSION");

/// Beginnings of the settings that the first release ignores or refuses.
const NOT_IN_FIRST: &[&str] = &[
    "admin.serverPort",
    "audit.",
    "client.portUnification",
    "enforce",
    "java.security.auth.login.config",
    "metricsProvider.",
    "portUnification",
    "quorum.auth.",
    "secureClientPort",
    "sessionRequireClientSASLAuth",
    "ssl",
    "zkctl.session.",
];
/// Beginnings of the settings that earlier versions ignore, with the version that brought them.
const SINCE: &[(&str, &str)] =
    &[("zkctl.admin.", "0.2.0"), ("zkctl.clientOutputMb", "0.2.0"), ("zkctl.ssl.", "0.2.0")];

/// The numbers of a version, or of a release such as `0.1.0-27bcd093b120`.
fn numbers(release: &str) -> Option<Vec<u32>> {
    release.split(['-', '+']).next()?.split('.').map(|number| number.parse().ok()).collect()
}

/// The release that the node's server runs, or would start with.
pub(crate) fn of(facts: &NodeFacts) -> Option<&str> {
    facts.process.as_ref().map_or(&facts.release, |process| &process.release).as_deref()
}

fn is_before(facts: &NodeFacts, version: &str) -> bool {
    of(facts).and_then(numbers).is_some_and(|own| Some(own) < numbers(version))
}

/// Whether the server is the first release, which notes no checksum of its settings and deploys no cluster file.
fn is_first(facts: &NodeFacts) -> bool {
    let process = facts.process.as_ref();
    is_before(facts, AFTER_FIRST)
        && process.map_or(facts.cluster_file.is_none(), |process| process.settings_sha256.is_none())
}

fn lacks(facts: &NodeFacts, subject: &str, version: &str) -> String {
    let release = of(facts).map_or("an earlier release".to_owned(), |release| format!("release {release}"));
    format!("its server is {release}, and {subject} needs release {version} or later")
}

fn upgrade_first(facts: &NodeFacts, version: &str) -> String {
    format!("{}; `zkctl upgrade` installs it", lacks(facts, "this", version))
}

/// Why a node cannot do what came with `version`, if its server is an earlier zkctl.
pub(crate) fn too_old(view: &NodeView, version: &str) -> Option<String> {
    view.facts.as_ref().ok().filter(|facts| is_before(facts, version)).map(|f| upgrade_first(f, version))
}

/// Why the node's running server takes no admin commands, if it has no control socket.
pub(crate) fn without_control_socket(facts: &NodeFacts) -> Option<String> {
    let engine = facts.process.as_ref()?.engine.profile();
    if !engine.takes_admin_commands {
        return Some(format!("{} takes no admin commands; this needs zkctl's server", engine.title));
    }
    is_first(facts).then(|| upgrade_first(facts, AFTER_FIRST))
}

/// The message for a server that has said that it does not know an admin command or a four-letter word.
pub(crate) fn not_known(facts: &NodeFacts, said: &str) -> Option<String> {
    let is_unknown = said.starts_with("this server does not know the ")
        || said.get(4..) == Some(" is not answered by this server yet.\n");
    is_unknown.then(|| match of(facts).filter(|_| !is_before(facts, OWN)) {
        Some(release) => format!(
            "its server is release {release}, an earlier build that cannot do this; `zkctl upgrade` installs this one"
        ),
        None => upgrade_first(facts, OWN),
    })
}

/// Refuses to deploy new settings that the node's server would not apply: `deploy` leaves its release as it is.
pub(crate) fn unknown_settings(view: &NodeView) -> Option<Obstacle> {
    let facts = view.facts.as_ref().ok().filter(|_| view.node.engine == Engine::Zkctl)?;
    let deployed = Properties::parse("zoo.cfg", facts.zoo_cfg.as_deref()?).ok()?.entries;
    let needs = |key: &str| {
        let since = SINCE.iter().find(|(start, version)| key.starts_with(start) && is_before(facts, version));
        let in_first = || NOT_IN_FIRST.iter().any(|start| key.starts_with(start)) && is_first(facts);
        since.map(|(_, version)| *version).or_else(|| in_first().then_some(AFTER_FIRST))
    };
    let (key, version) = crate::render::settings(&view.node)
        .filter(|(key, value)| *value != "false" && deployed.iter().all(|entry| entry.key != *key))
        .find_map(|(key, _)| Some((key, needs(key)?)))?;
    let is_tls = key.starts_with("ssl") || key.ends_with("Unification") || key.starts_with("secure");
    let subject = if is_tls { "TLS".to_owned() } else { format!("`{key}`") };
    let fix = "run `zkctl upgrade` with the inventory as it was deployed, then deploy this one";
    Some(Obstacle::new(&view.node.name, lacks(facts, &subject, version), fix))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::protocol::ProcessFacts;

    const FIRST: &str = "0.1.0-first";
    const SECOND: &str = "0.1.0-second";

    fn running(release: &str) -> NodeFacts {
        let settings_sha256 = (release != FIRST).then(String::new);
        let process =
            ProcessFacts { release: Some(release.into()), settings_sha256, ..ProcessFacts::example() };
        NodeFacts {
            process: Some(process),
            zoo_cfg: Some("audit.enable=true\n".into()),
            ..NodeFacts::default()
        }
    }

    #[test]
    fn versions_are_compared_by_their_numbers() {
        for (release, is_older) in
            [(SECOND, true), ("0.2.0-a", false), ("0.10.0-a", false), ("apache-3.9.3-a", false)]
        {
            assert_eq!(is_before(&running(release), "0.2.0"), is_older, "{release}");
        }
    }

    #[test]
    fn a_refusal_of_an_earlier_server_names_the_release_that_is_needed() {
        let needed = format!("its server is release {SECOND}, and this needs release {OWN} or later");
        for said in [
            "this server does not know the order `x`; it may be an earlier release",
            &zkctl_proto::wire::order::Order::parse("x").unwrap_err(),
            "cons is not answered by this server yet.\n",
        ] {
            assert!(not_known(&running(SECOND), said).unwrap().starts_with(&needed), "{said}");
            assert!(not_known(&running(&format!("{OWN}-a")), said).unwrap().contains("an earlier build"));
        }
        assert_eq!(not_known(&running(SECOND), "the server is busy"), None);
        assert!(without_control_socket(&running(FIRST)).unwrap().contains("needs release 0.2.0"));
        assert_eq!(without_control_socket(&running(SECOND)), None);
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
        ] {
            let text = format!("cluster: c\n{line}\nnodes:\n- {{name: a, id: 1, host: h1}}\n");
            let ensemble = crate::inventory::parse("f", &text, std::path::Path::new("/")).unwrap().0;
            let found = unknown_settings(&NodeView::example(&ensemble.nodes[0], running(release)));
            assert_eq!(found.is_some(), refused.is_some(), "{release} {line}");
            assert!(found.is_none_or(|found| found.what.contains(refused.unwrap())), "{release} {line}");
        }
    }
}
