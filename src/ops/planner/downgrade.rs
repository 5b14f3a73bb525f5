//! Finds what a server enforces now and would ignore after a downgrade. What decides who can connect refuses the downgrade, and
//! any other setting gets a warning.

use super::releases::SINCE;
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::failure::exit;
use crate::base::finding::{Finding, Verdict};
use crate::hosts::agent::protocol::NodeFacts;
use crate::hosts::agent::server_release::{is_before, precedes};
use crate::hosts::facts::NodeView;
use crate::inventory::jvm_settings::DIRECTED_STORES;
use zkctl_proto::config::Properties;
use zkctl_security::revoked_names;

const REVOCATION_LISTS: [&str; 2] = ["zkctl.ssl.crlFiles", "zkctl.ssl.quorum.crlFiles"];
/// The version that brought `tls revoke`.
const REVOCATIONS_SINCE: &str = "0.2.0";

/// Judges a change of the node's server to `release`. `now` is in seconds since 1970.
pub(crate) fn verdict(view: &NodeView, release: &str, now: u64) -> Verdict {
    let mut verdict = Verdict::default();
    let Ok(facts) = &view.facts else { return verdict };
    let name = &view.node.name;
    let loses = |version: &str| !is_before(facts, version) && precedes(release, version);

    for (key, removal) in settings(facts, &view.extra.script_settings) {
        if !SINCE.iter().any(|(start, version)| key.starts_with(start) && loses(version)) {
            continue;
        }
        let ignores = format!("release {release} ignores `{key}`");
        if DIRECTED_STORES.contains(&key.as_str()) || REVOCATION_LISTS.contains(&key.as_str()) {
            let what = format!("{ignores}, so the downgrade would change who can connect");
            verdict.refuse(exit::PREFLIGHT, [Finding::error(what, removal).on(name)]);
        } else {
            verdict.warn([Finding::warning(ignores, "").on(name)]);
        }
    }
    if loses(REVOCATIONS_SINCE)
        && let Some(subject) = revoked_subject(facts, now)
    {
        let what = format!("{subject} is revoked, but release {release} would still accept the certificate");
        let fix = advice!(
            "first replace the CA that signed the revoked certificate: `{}`",
            zkctl!("tls", "rotate")
        );
        verdict.refuse(exit::PREFLIGHT, [Finding::error(what, fix).on(name)]);
    }
    verdict
}

/// The keys that have a value in zoo.cfg or in a `-D` flag, each with the way to remove it.
fn settings(facts: &NodeFacts, flags: &[String]) -> Vec<(String, Advice)> {
    let zoo_cfg =
        Properties::parse("zoo.cfg", facts.zoo_cfg.as_deref().unwrap_or_default()).unwrap_or_default();
    let of_file = zoo_cfg.entries.into_iter().filter(|entry| !entry.value.is_empty()).map(|entry| {
        (entry.key, advice!("first remove the setting from the inventory, and run `{}`", zkctl!("deploy")))
    });
    let of_flags = flags.iter().map(|flag| {
        let removal =
            format!("first remove -D{flag} from the flags of zkServer.sh, and run `zkServer.sh restart`");
        (flag.trim_start_matches("zookeeper.").to_owned(), removal.into())
    });
    of_file.chain(of_flags).collect()
}

/// A subject whose certificate the node has revoked, and that has not expired.
fn revoked_subject(facts: &NodeFacts, now: u64) -> Option<String> {
    let revoked = revoked_names(facts.authority.as_deref()?).ok()?;
    revoked.into_iter().find(|(_, until)| *until >= now).map(|(subject, _)| subject)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::agent::server_release::tests::running;

    const REFUSED: &[Option<u8>] = &[Some(exit::PREFLIGHT)];
    const WARNED: &[Option<u8>] = &[None];
    const SILENT: &[Option<u8>] = &[];

    fn exit_codes(facts: NodeFacts, release: &str) -> Vec<Option<u8>> {
        let text = "cluster: c\nnodes:\n- {name: a, id: 1, host: h1}\n";
        let ensemble = crate::inventory::parse("f", text, std::path::Path::new("/")).unwrap().0;
        let view = NodeView::example(&ensemble.nodes[0], facts);
        verdict(&view, release, 1000).findings().map(|(_, code)| code.to_owned()).collect()
    }

    #[test]
    fn only_settings_that_the_downgrade_loses_are_named() {
        for (from, to, line, expected) in [
            ("0.4.0-a", "0.3.0-a", "ssl.server.trustStore.location=/t.pem", REFUSED),
            ("0.4.0-a", "0.3.0-a", "ssl.server.trustStore.location=", SILENT),
            ("0.4.0-a", "0.4.0-b", "ssl.server.trustStore.location=/t.pem", SILENT),
            ("0.3.0-a", "0.2.0-a", "ssl.server.trustStore.location=/t.pem", SILENT),
            ("0.4.0-a", "0.3.0-a", "multiRead.maxOps=9", WARNED),
            ("0.4.0-a", "0.2.0-a", "zkctl.ssl.crlFiles=/c.pem", SILENT),
            ("0.4.0-a", "0.1.0-a", "zkctl.ssl.crlFiles=/c.pem", REFUSED),
        ] {
            let facts = NodeFacts { zoo_cfg: Some(line.into()), ..running(from) };
            assert_eq!(exit_codes(facts, to), expected, "{from} {to} {line}");
        }
    }

    #[test]
    fn a_revocation_counts_until_its_certificate_expires() {
        for (to, until, expected) in
            [("0.1.0-a", 1000, REFUSED), ("0.1.0-a", 999, SILENT), ("0.2.0-a", 1000, SILENT)]
        {
            let authority = Some(format!("# zkctl: revoked {until} CN=app\n"));
            assert_eq!(
                exit_codes(NodeFacts { authority, ..running("0.4.0-a") }, to),
                expected,
                "{to} {until}"
            );
        }
    }
}
