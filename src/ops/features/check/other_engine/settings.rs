//! Settings that the two engines treat differently. One that protects something is never dropped without the operator's word.

use std::collections::BTreeMap;

use super::release::{LATE_2026, Release, has_late_2026_fixes, is_from_3_10};
use crate::base::finding::Finding;
use crate::hosts::agent::configuration;
use crate::hosts::facts::NodeView;
use crate::inventory::Node;
use crate::inventory::jvm_settings::{DIRECTED_STORES, is_jvm_only};
use crate::runner::job::Job;
use zkctl_proto::config::{
    Cause, Draft, MyId, ServerConfig, TlsUse, escaped, finish_with_causes, names_members,
};

/// The newest minor release of Apache ZooKeeper whose settings zkctl knows.
const NEWEST: [u32; 2] = [3, 10];

pub(super) type Settings = BTreeMap<String, String>;

/// A setting that would not have its present effect on the other engine.
#[derive(Debug)]
pub(crate) struct Difference {
    pub(crate) key: String,
    pub(crate) why: String,
}

pub(super) fn findings(
    job: &Job<'_>,
    view: &NodeView,
    config: &ServerConfig,
    release: Release,
) -> Vec<Finding> {
    let (mut findings, differences) = if view.node.engine.profile().runs_on_jvm {
        (refused_by_apache(&view.node.config, config, release), on_apache(&view.node.config, release))
    } else {
        (Vec::new(), on_zkctl(&in_effect(view), release))
    };
    for Difference { key, why } in differences {
        if !job.context.approver.accepts_setting(&key) {
            let fix = format!("to change the engine anyway, run `zkctl migrate` with --accept-setting {key}");
            findings.push(Finding::error(format!("{key}: {why}"), fix));
        }
    }
    findings
}

/// What the node's Apache server has from zoo.cfg and its JVM. The JVM of a stopped server is taken to be as in the inventory.
pub(super) fn in_effect(view: &NodeView) -> Settings {
    let mut settings = match view.process() {
        Some(process) => process.jvm_settings.iter().cloned().collect(),
        None => view.node.config.clone(),
    };
    let lines = view.properties().cloned().unwrap_or_default().entries;
    settings
        .extend(lines.into_iter().filter(|line| !is_jvm_only(&line.key)).map(|line| (line.key, line.value)));
    settings
}

/// The node's `config`, as a server reads it. It has no members, and placeholders for the directory and the port.
pub(crate) fn settings_of(node: &Node) -> Option<ServerConfig> {
    let lines = node.config.iter().filter(|(key, _)| !names_members(key));
    let lines: String = lines.map(|(key, value)| format!("{}={}\n", escaped(key), escaped(value))).collect();
    configuration(Some(&format!("{lines}dataDir=/\nclientPort=1\nstandaloneEnabled=true\n")))
}

/// Whether zkctl's server gives a warning of this kind for the setting.
fn is_warned_of(key: &str, value: &str, cause: Cause) -> bool {
    let draft = Draft::read("zoo.cfg", &format!("{}={}\n", escaped(key), escaped(value)), &[]);
    finish_with_causes(draft, MyId::Unchecked, None).1.problems(cause).next().is_some()
}

/// The protections of an Apache server with these settings that zkctl's server would lack or change.
pub(crate) fn on_zkctl(settings: &Settings, release: Release) -> Vec<Difference> {
    let is_true =
        |key: &str| settings.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
    let has_tls = |prefix: &str| settings.contains_key(&format!("{prefix}keyStore.location"));
    let may_be_3_10 = release.is_none() || is_from_3_10(release);
    let why = |key: &str, value: &str| match key {
        _ if key.starts_with("authProvider.") && is_warned_of(key, value, Cause::AbsentFeature) => {
            Some("zkctl does not load Java classes, so this authentication provider would have no effect")
        }
        "ssl.authProvider" if value != "x509" => {
            Some("zkctl does not load Java classes, so it would admit every certificate of a trusted CA")
        }
        "audit.impl.class"
            if is_true("audit.enable") && !value.starts_with("org.apache.zookeeper.audit.") =>
        {
            Some("zkctl does not load Java classes, so audit events would go only to its own audit log")
        }
        "metricsProvider.httpsPort" if may_be_3_10 && value != "-1" => {
            Some("zkctl does not serve metrics over HTTPS, so this port would be closed")
        }
        "com.sun.net.ssl.checkRevocation" if may_be_3_10 && is_true(key) => {
            let relies_on_it = |prefix| has_tls(prefix) && !settings.contains_key(&format!("{prefix}crl"));
            (relies_on_it("ssl.") || relies_on_it("ssl.quorum.")).then_some(
                "zkctl would admit revoked certificates: its revocation check needs CRL files and either ssl.crl or ssl.quorum.crl",
            )
        }
        "jdk.tls.server.protocols"
        | "jdk.tls.server.cipherSuites"
        | "jdk.tls.server.SignatureSchemes"
        | "jdk.tls.namedGroups"
            if has_tls("ssl.") || has_tls("ssl.quorum.") =>
        {
            Some(
                "zkctl has no JVM, so only the enabledProtocols and ciphersuites of zoo.cfg would restrict TLS",
            )
        }
        _ if DIRECTED_STORES.contains(&key) && !value.is_empty() && !is_from_3_10(release) => Some(
            "Apache ZooKeeper before 3.10 ignores this setting, but zkctl would use it, which changes who can connect",
        ),
        _ if release.is_some_and(|[major, minor, _]| [major, minor] > NEWEST) => {
            let is_unknown = [Cause::UnknownKey, Cause::AbsentFeature]
                .into_iter()
                .any(|cause| is_warned_of(key, value, cause));
            // Some tuning keys are known only by a prefix such as `leader.`, which a new setting may have too.
            let is_known_by_prefix = is_warned_of(key, value, Cause::OnlyForApache)
                && is_warned_of(&format!("{key}.any"), value, Cause::OnlyForApache);
            (is_unknown || is_known_by_prefix).then_some(
                "zkctl would ignore this unknown setting, which may affect security: this release of Apache ZooKeeper \
                 is newer than any that zkctl knows",
            )
        }
        _ => None,
    };
    differences(settings, |key, value| why(key, value).map(str::to_owned))
}

/// The settings of zkctl's server that need a newer release of Apache ZooKeeper.
fn on_apache(settings: &Settings, release: Release) -> Vec<Difference> {
    let installed = match release {
        _ if is_from_3_10(release) => return Vec::new(),
        Some([major, minor, patch]) => format!("this node has {major}.{minor}.{patch}"),
        None => "this node's release could not be determined".into(),
    };
    differences(settings, |key, value| {
        let (since, effect) = match key {
            PURGE_INTERVAL if release.is_none() && has_unit(value) => {
                ("3.10", "accepts only a number of hours for this setting, without a unit")
            }
            "multiRead.maxOps" | "multiRead.maxResponseBytes"
                if !has_late_2026_fixes(release) && value.parse().is_ok_and(|limit: u64| limit > 0) =>
            {
                (LATE_2026, "does not enforce this limit")
            }
            _ if DIRECTED_STORES.contains(&key) && !value.is_empty() => {
                ("3.10", "ignores this setting although it controls who can connect")
            }
            _ => return None,
        };
        Some(format!("Apache ZooKeeper before {since} {effect}, and {installed}"))
    })
}

fn differences(settings: &Settings, why: impl Fn(&str, &str) -> Option<String>) -> Vec<Difference> {
    let difference = |(key, value): (&String, &String)| {
        Some(Difference { key: key.clone(), why: why(key, value.trim())? })
    };
    settings.iter().filter_map(difference).collect()
}

const PURGE_INTERVAL: &str = "autopurge.purgeInterval";

fn has_unit(interval: &str) -> bool {
    interval.trim().parse::<i32>().is_err()
}

/// Settings with which zkctl's server starts and Apache ZooKeeper does not. Rendering finds those of the other direction.
fn refused_by_apache(settings: &Settings, config: &ServerConfig, release: Release) -> Vec<Finding> {
    let mut out = Vec::new();
    let has_netty = match settings.get("serverCnxnFactory") {
        Some(class) => class.contains("Netty"),
        // From 3.10, Netty is the default of the secure port.
        None => is_from_3_10(release) && !config.tls.client_port_accepts,
    };
    if TlsUse::needed(config).contains(&TlsUse::FromClients) && !has_netty {
        out.push(Finding::error(
            "clients may use TLS, which Apache ZooKeeper offers only with Netty",
            "add `serverCnxnFactory: org.apache.zookeeper.server.NettyServerCnxnFactory` below `config:`",
        ));
    }
    let is_older = release.is_some() && !is_from_3_10(release);
    if let Some(value) = settings.get(PURGE_INTERVAL).filter(|value| is_older && has_unit(value)) {
        out.push(Finding::error(
            format!("{PURGE_INTERVAL} is `{value}`, but Apache ZooKeeper up to 3.9 does not accept a unit in this setting"),
            "write a number of hours",
        ));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::agent::configuration;

    const RELEASES: [Release; 4] = [Some([3, 9, 6]), Some([3, 10, 2]), Some([3, 11, 0]), None];

    fn settings(lines: &str) -> Settings {
        lines
            .split(' ')
            .filter_map(|line| line.split_once('='))
            .map(|(key, value)| (key.into(), value.into()))
            .collect()
    }

    #[test]
    fn a_protection_counts_if_the_running_release_has_it() {
        for (lines, expected) in [
            (
                "tickTime=2000 server.1=a:1:2 commitLogCount=9 multiRead.maxOps=5 dynamicConfigFile=/d",
                [0, 0, 0, 0],
            ),
            ("authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider", [0, 0, 0, 0]),
            ("authProvider.1=com.example.Provider", [1, 1, 1, 1]),
            ("ssl.authProvider=own", [1, 1, 1, 1]),
            ("audit.enable=true audit.impl.class=com.example.Audit", [1, 1, 1, 1]),
            ("metricsProvider.httpsPort=7443", [0, 1, 1, 1]),
            ("ssl.keyStore.location=k com.sun.net.ssl.checkRevocation=true", [0, 1, 1, 1]),
            ("ssl.keyStore.location=k jdk.tls.server.protocols=TLSv1.3", [1, 1, 1, 1]),
            ("ssl.server.trustStore.location=t", [1, 0, 0, 1]),
            ("requireClientAuthScheme=sasl", [0, 0, 1, 0]),
            ("leader.allowedAddresses=10.0.0.0/8 leader.maxConcurrentSnapSyncs=5", [0, 0, 1, 0]),
        ] {
            assert_eq!(
                RELEASES.map(|release| on_zkctl(&settings(lines), release).len()),
                expected,
                "{lines}"
            );
        }
    }

    #[test]
    fn the_limits_of_multi_reads_are_kept_by_3_8_8_and_3_9_7() {
        let limits = settings("multiRead.maxOps=5 multiRead.maxResponseBytes=9");
        let releases = [[3, 7, 9], [3, 8, 7], [3, 8, 8], [3, 9, 0], [3, 9, 6], [3, 9, 7], [3, 10, 0]];
        assert_eq!(releases.map(|release| on_apache(&limits, Some(release)).len()), [2, 2, 0, 2, 2, 0, 0]);
    }

    #[test]
    fn settings_that_apache_does_not_start_with_are_named() {
        let tls = "secureClientPort=2281 ssl.keyStore.location=/k.pem ssl.trustStore.location=/t.pem";
        for (lines, expected) in [
            ("autopurge.purgeInterval=2", [0, 0, 0, 0]),
            ("autopurge.purgeInterval=30M", [1, 0, 0, 1]),
            ("ssl.quorum.server.trustStore.location=/t.pem", [1, 0, 0, 1]),
            ("multiRead.maxOps=5 multiRead.maxResponseBytes=0", [1, 0, 0, 1]),
            (tls, [1, 0, 0, 1]),
            (&format!("{tls} client.portUnification=true"), [1, 1, 1, 1]),
            (
                &format!("{tls} serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory"),
                [0, 0, 0, 0],
            ),
        ] {
            let config =
                configuration(Some(&format!("dataDir=/d clientPort=1 {lines}").replace(' ', "\n"))).unwrap();
            let settings = settings(lines);
            let count = |release| {
                refused_by_apache(&settings, &config, release).len() + on_apache(&settings, release).len()
            };
            assert_eq!(RELEASES.map(count), expected, "{lines}");
        }
    }
}
