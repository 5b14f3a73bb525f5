//! Tells from a node's facts which release its server is, and words the message that names the release that a request needs.
//!
//! Version 0.1.0 has two releases. The first has no control socket, TLS, SASL or HTTP port, and lacks most four-letter words.

use super::earlier_wording::is_unknown_command;
use super::protocol::NodeFacts;
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;

/// The version that followed the first release.
pub(crate) const AFTER_FIRST: &str = "0.2.0";
/// This build's version, which serves whatever this build asks for.
const OWN: &str = env!("CARGO_PKG_VERSION");

/// The numbers of a version, or of a release such as `0.1.0-27bcd093b120`.
fn numbers(release: &str) -> Option<Vec<u32>> {
    release.split(['-', '+']).next()?.split('.').map(|number| number.parse().ok()).collect()
}

/// The release that the node's server runs, or would start with.
fn of(facts: &NodeFacts) -> Option<&str> {
    facts.process.as_ref().map_or(&facts.release, |process| &process.release).as_deref()
}

pub(crate) fn is_before(facts: &NodeFacts, version: &str) -> bool {
    of(facts).is_some_and(|release| precedes(release, version))
}

/// Whether `release` is a zkctl of an earlier version.
pub(crate) fn precedes(release: &str, version: &str) -> bool {
    numbers(release).is_some_and(|own| Some(own) < numbers(version))
}

/// Whether `release` may be older than the node's server. The names of the two releases of 0.1.0 do not tell which is older.
pub(crate) fn is_downgrade(facts: &NodeFacts, release: &str) -> bool {
    of(facts).is_some_and(|own| precedes(release, own) || own != release && precedes(release, AFTER_FIRST))
}

/// Whether the server is the first release, which notes no checksum of its settings and deploys no cluster file.
pub(crate) fn is_first(facts: &NodeFacts) -> bool {
    let process = facts.process.as_ref();
    is_before(facts, AFTER_FIRST)
        && process.map_or(facts.cluster_file.is_none(), |process| process.settings_sha256.is_none())
}

/// Says that `subject` needs a later release than the server is.
pub(crate) fn lacks(facts: &NodeFacts, subject: &str, version: &str) -> String {
    let release = of(facts).map_or("an earlier release".to_owned(), |release| format!("release {release}"));
    format!("its server is {release}, and {subject} needs release {version} or later")
}

pub(crate) fn upgrade_first(facts: &NodeFacts, version: &str) -> Finding {
    Finding::error(lacks(facts, "this", version), advice!("`{}` installs it", zkctl!("upgrade")))
}

/// Why the node's running server takes no admin commands, if it has no control socket.
pub(crate) fn without_control_socket(facts: &NodeFacts) -> Option<Finding> {
    let engine = facts.process.as_ref()?.engine.profile();
    if !engine.takes_admin_commands {
        return Some(Finding::error(
            format!("{} takes no admin commands", engine.title),
            "this needs zkctl's server",
        ));
    }
    is_first(facts).then(|| upgrade_first(facts, AFTER_FIRST))
}

/// The message for a server that has said that it does not know an admin command or a four-letter word.
pub(crate) fn not_known(facts: &NodeFacts, said: &str) -> Option<String> {
    is_unknown_command(said).then(|| match of(facts).filter(|_| !is_before(facts, OWN)) {
        Some(release) => format!(
            "its server is release {release}, an earlier build that cannot do this; `zkctl upgrade` installs the current build"
        ),
        None => upgrade_first(facts, if is_first(facts) { AFTER_FIRST } else { OWN }).to_string(),
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::hosts::agent::protocol::ProcessFacts;

    pub(crate) const FIRST: &str = "0.1.0-first";
    pub(crate) const SECOND: &str = "0.1.0-second";

    pub(crate) fn running(release: &str) -> NodeFacts {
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
            assert!(not_known(&running(FIRST), said).unwrap().contains("needs release 0.2.0"), "{said}");
        }
        assert_eq!(not_known(&running(SECOND), "the server is busy"), None);
        assert!(without_control_socket(&running(FIRST)).unwrap().what.contains("needs release 0.2.0"));
        assert_eq!(without_control_socket(&running(SECOND)), None);
    }
}
