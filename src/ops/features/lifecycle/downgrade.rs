//! Finds what a server enforces now and would ignore after a downgrade. What decides who can connect refuses the downgrade, and
//! any other setting gets a warning.

use memchr::memmem;

use crate::base::advice::{Advice, advice, zkctl};
use crate::base::clock::unix_seconds;
use crate::base::failure::exit;
use crate::base::finding::{Finding, Severity, Verdict};
use crate::base::support::keyed_lines;
use crate::hosts::agent::protocol::NodeFacts;
use crate::hosts::agent::saved_flags;
use crate::hosts::agent::server_release::{AFTER_FIRST, is_before, is_downgrade, is_first, precedes};
use crate::hosts::facts::NodeView;
use crate::hosts::transport::{Command, Program};
use crate::inventory::jvm_settings::DIRECTED_STORES;
use crate::planner::releases::{SINCE, is_missing_in_first};
use crate::runner::job::Job;
use zkctl_proto::config::Properties;
use zkctl_security::revoked_names;

const REVOCATION_LISTS: [&str; 2] = ["zkctl.ssl.crlFiles", "zkctl.ssl.quorum.crlFiles"];
/// Beginnings of the settings that the first release lacks, and that do not decide who can connect.
const HARMLESS_IN_FIRST: [&str; 4] = ["admin.", "audit.", "enforceQuota", "metricsProvider."];
/// The version that brought `tls revoke`.
const REVOCATIONS_SINCE: &str = "0.2.0";
/// The version since which a server starts with the `-D` flags of the last `zkServer.sh start`.
const SAVED_FLAGS_SINCE: &str = "0.2.0";
/// A text that is in the binary of every release but the first. The first two releases have the same version.
const LATER_THAN_FIRST: &str = "settings_sha256";

/// Judges a change of the node's server to `release`. `program` is that release's binary, if the command brings one.
pub(super) async fn check(
    job: &Job<'_>,
    view: &NodeView,
    release: &str,
    program: Option<&Program>,
) -> Verdict {
    let Some(facts) = view.facts.as_ref().ok().filter(|facts| is_downgrade(facts, release)) else {
        return Verdict::default();
    };
    let losses = async {
        let paths = &view.node.paths;
        let flags_file = format!("{}/run/{}", paths.dir, saved_flags::FILE);
        let binary = format!("{}/zkctl", paths.release(release));
        let command =
            Command::host_script(include_str!("downgrade.sh"), [&flags_file, &binary, LATER_THAN_FIRST]);
        let said = job.fleet.run(&job.ensemble, &view.node, command).await?.into_text()?;
        let answer =
            |wanted: &str| keyed_lines(&said).find(|(key, _)| *key == wanted).map(|(_, value)| value);

        let flags =
            saved_flags::parse(flags_file.as_ref(), answer("zkctl-flags").unwrap_or("[]").as_bytes())?;
        let is_to_first = precedes(release, AFTER_FIRST)
            && match program {
                Some(program) => is_first_release(program)?,
                None => answer("zkctl-mark").is_none(),
            };
        Downgrade { facts, flags, release, is_to_first }.losses(unix_seconds())
    };
    let findings = losses.await.unwrap_or_else(|why| {
        let what = format!("cannot tell which settings release {release} would ignore: {why}");
        vec![Finding::error(what, "correct this, and run the command again")]
    });
    let findings = findings.into_iter().map(|finding| finding.on(&view.node.name));
    let (errors, warnings): (Vec<_>, Vec<_>) =
        findings.partition(|finding| finding.severity == Severity::Error);
    let mut verdict = Verdict::refusing(exit::PREFLIGHT, errors);
    verdict.warn(warnings);
    verdict
}

fn is_first_release(program: &Program) -> Result<bool, String> {
    let content = program.content().map_err(|error| error.to_string())?;
    Ok(memmem::find(&content, LATER_THAN_FIRST.as_bytes()).is_none())
}

struct Downgrade<'a> {
    facts: &'a NodeFacts,
    /// The names and values of the server's saved `-D` flags.
    flags: Vec<(String, String)>,
    release: &'a str,
    is_to_first: bool,
}

impl Downgrade<'_> {
    /// Whether the server loses what came with `version`.
    fn loses(&self, version: &str) -> bool {
        !is_before(self.facts, version) && precedes(self.release, version)
    }

    /// `now` is in seconds since 1970. Fails if a file of the node cannot be parsed.
    fn losses(&self, now: u64) -> Result<Vec<Finding>, String> {
        let mut findings = Vec::new();
        let zoo_cfg = Properties::parse("zoo.cfg", self.facts.zoo_cfg.as_deref().unwrap_or_default())
            .map_err(|problem| problem.to_string())?;
        for entry in zoo_cfg.entries {
            let fix = advice!(
                "first remove the setting, or the feature that generates it, from the inventory, and run `{}`",
                zkctl!("deploy")
            );
            findings.extend(self.of_setting(&entry.key, &entry.value, fix));
        }
        findings.extend(self.flags.iter().filter_map(|(name, value)| self.of_flag(name, value)));
        findings.extend(self.of_revocations(now)?);
        Ok(findings)
    }

    /// The finding if the older release ignores a setting.
    fn of_setting(&self, key: &str, value: &str, fix: Advice) -> Option<Finding> {
        let controls_access = if value.is_empty() {
            return None;
        } else if self.is_to_first && !is_first(self.facts) && is_missing_in_first(key) && value != "false" {
            !HARMLESS_IN_FIRST.iter().any(|start| key.starts_with(start))
        } else if SINCE.iter().any(|(start, version)| key.starts_with(start) && self.loses(version)) {
            DIRECTED_STORES.contains(&key) || REVOCATION_LISTS.contains(&key)
        } else {
            return None;
        };
        let ignores = format!("release {} ignores `{key}`", self.release);
        Some(if controls_access {
            Finding::error(format!("{ignores}, so the downgrade would change who can connect"), fix)
        } else {
            Finding::warning(ignores, "")
        })
    }

    fn of_flag(&self, name: &str, value: &str) -> Option<Finding> {
        let fix =
            format!("first remove -D{name} from the flags of zkServer.sh, and run `zkServer.sh restart`");
        if self.loses(SAVED_FLAGS_SINCE) {
            let what = format!("release {} would start without the flag -D{name}", self.release);
            return Some(Finding::error(
                what,
                format!("{fix}; to keep the setting, add it to the inventory"),
            ));
        }
        self.of_setting(name.trim_start_matches("zookeeper."), value, fix.into())
    }

    fn of_revocations(&self, now: u64) -> Result<Option<Finding>, String> {
        let Some(store) = self.facts.authority.as_deref().filter(|_| self.loses(REVOCATIONS_SINCE)) else {
            return Ok(None);
        };
        let revoked = revoked_names(store).map_err(|why| format!("the trust store is corrupt: {why}"))?;
        let Some((subject, _)) = revoked.iter().find(|(_, until)| **until >= now) else { return Ok(None) };
        let what =
            format!("{subject} is revoked, but release {} would still accept the certificate", self.release);
        let fix = advice!(
            "first replace the CA that signed the revoked certificate: `{}`",
            zkctl!("tls", "rotate")
        );
        Ok(Some(Finding::error(what, fix)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::agent::server_release::tests::{FIRST, SECOND, running};

    const REFUSED: &[Severity] = &[Severity::Error];
    const WARNED: &[Severity] = &[Severity::Warning];
    const SILENT: &[Severity] = &[];

    fn severities(facts: &NodeFacts, flag: Option<&str>, release: &str) -> Result<Vec<Severity>, String> {
        let flags = Vec::from_iter(flag.map(|name| (name.to_owned(), "1".to_owned())));
        let losses = Downgrade { facts, flags, release, is_to_first: release == FIRST }.losses(1000)?;
        Ok(losses.iter().map(|finding| finding.severity).collect())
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
            ("0.4.0-a", SECOND, "zkctl.ssl.crlFiles=/c.pem", REFUSED),
            ("0.4.0-a", SECOND, "enforce.auth.enabled=true", SILENT),
            ("0.4.0-a", FIRST, "enforce.auth.enabled=true", REFUSED),
            ("0.4.0-a", FIRST, "enforce.auth.enabled=false", SILENT),
            ("0.4.0-a", FIRST, "ensembleAuthName=prod", REFUSED),
            (
                "0.4.0-a",
                FIRST,
                "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
                REFUSED,
            ),
            ("0.4.0-a", FIRST, "enforceQuota=true", WARNED),
            (SECOND, FIRST, "sessionRequireClientSASLAuth=true", REFUSED),
            (FIRST, FIRST, "sessionRequireClientSASLAuth=true", SILENT),
        ] {
            let facts = NodeFacts { zoo_cfg: Some(line.into()), ..running(from) };
            assert_eq!(severities(&facts, None, to).unwrap(), expected, "{from} {to} {line}");
        }
    }

    #[test]
    fn saved_flags_are_settings_too() {
        for (to, flag, expected) in [
            ("0.3.0-a", "zookeeper.ssl.server.trustStore.location", REFUSED),
            ("0.3.0-a", "jute.maxbuffer", SILENT),
            (SECOND, "jute.maxbuffer", REFUSED),
        ] {
            assert_eq!(severities(&running("0.4.0-a"), Some(flag), to).unwrap(), expected, "{to} {flag}");
        }
    }

    #[test]
    fn a_revocation_counts_until_its_certificate_expires() {
        for (to, until, expected) in
            [(SECOND, 1000, REFUSED), (SECOND, 999, SILENT), ("0.2.0-a", 1000, SILENT)]
        {
            let authority = Some(format!("# zkctl: revoked {until} CN=app\n"));
            let facts = NodeFacts { authority, ..running("0.4.0-a") };
            assert_eq!(severities(&facts, None, to).unwrap(), expected, "{to} {until}");
        }
    }

    #[test]
    fn a_corrupt_file_does_not_pass_as_empty() {
        for facts in [
            NodeFacts { authority: Some("# zkctl: revoked soon CN=app\n".into()), ..running("0.4.0-a") },
            NodeFacts { zoo_cfg: Some("a=\\uZZ\n".into()), ..running("0.4.0-a") },
        ] {
            assert!(severities(&facts, None, SECOND).is_err(), "{facts:?}");
        }
    }
}
