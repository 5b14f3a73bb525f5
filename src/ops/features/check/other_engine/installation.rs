//! Settings that need a Java class or a release that a node's Apache ZooKeeper lacks. Apache's server would exit, or ignore them.

use super::release::{Contents, Release};
use super::settings::{Settings, in_effect};
use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
use crate::inventory::StartMethod;
use crate::runner::job::Job;

const METRICS: &str = "metricsProvider.className";
/// The key of the inventory that says how Apache ZooKeeper is started.
const SERVICE: &str = "service";
const PROMETHEUS: &str = "PrometheusMetricsProvider";

/// Features by the first release that has them. Settings that only tune a server are left out.
const SINCE: [([u32; 3], &[&str]); 11] = [
    ([3, 4, 10], &["quorum.auth.enableSasl"]),
    ([3, 5, 0], &["admin.enableServer", "localSessionsEnabled", "reconfigEnabled"]),
    ([3, 5, 1], &["secureClientPort"]),
    ([3, 5, 4], &["extendedTypesEnabled"]),
    ([3, 5, 5], &["portUnification", "sslQuorum"]),
    ([3, 5, 7], &["client.portUnification"]),
    ([3, 5, 9], &["sessionRequireClientSASLAuth"]),
    (
        [3, 6, 0],
        &[
            "admin.portUnification",
            "audit.enable",
            "ensembleAuthName",
            METRICS,
            "multiAddress.enabled",
            "observerMasterPort",
            "snapshot.compression.method",
        ],
    ),
    ([3, 6, 3], &["admin.forceHttps"]),
    ([3, 7, 0], &["DigestAuthenticationProvider.digestAlg", "enforce.auth.enabled", "enforceQuota"]),
    (
        [3, 8, 0],
        &[
            "oraclePath",
            "ssl.keyStore.passwordPath",
            "ssl.quorum.keyStore.passwordPath",
            "ssl.quorum.trustStore.passwordPath",
            "ssl.trustStore.passwordPath",
        ],
    ),
];

/// The first release that has the feature which this setting turns on.
fn since(key: &str, value: &str) -> Option<[u32; 3]> {
    let is_default = ["", "false", "0", "SHA1"].iter().any(|off| value.eq_ignore_ascii_case(off))
        || value.ends_with(".DefaultMetricsProvider");
    SINCE.iter().find(|(_, keys)| keys.contains(&key) && !is_default).map(|(release, _)| *release)
}

/// Parts of the names of the entries that some jar must have for this setting.
pub(super) fn entries(key: &str, value: &str, all: &Settings) -> Vec<String> {
    let names_class = match key {
        METRICS | "serverCnxnFactory" | "watchManagerName" => true,
        "audit.impl.class" => {
            all.get("audit.enable").is_some_and(|on| on.trim().eq_ignore_ascii_case("true"))
        }
        _ => key.starts_with("authProvider.") || key.ends_with(".context.supplier.class"),
    };
    let class = (names_class && !value.is_empty()).then(|| format!("{}.class", value.replace('.', "/")));
    let libraries: &[&str] = match key {
        METRICS if value.ends_with(PROMETHEUS) => {
            &["io/prometheus/", "org/eclipse/jetty/server/Server.class"]
        }
        "serverCnxnFactory" if value.contains("Netty") => &["netty/channel/", "netty/handler/codec/"],
        "snapshot.compression.method" if value.eq_ignore_ascii_case("snappy") => &["org/xerial/snappy/"],
        _ => &[],
    };
    class.into_iter().chain(libraries.iter().map(|entry| (*entry).to_owned())).collect()
}

fn dotted([major, minor, patch]: [u32; 3]) -> String {
    format!("{major}.{minor}.{patch}")
}

/// The settings that need a release or a class, if the node is to run Apache ZooKeeper. If Apache's server runs there already, only
/// new settings count.
pub(super) fn demanding_settings<'v>(job: &Job<'_>, view: &'v NodeView) -> Vec<(&'v str, &'v str)> {
    let all = &view.node.config;
    let is_migration = super::changes_engine(view);
    // Only a running server shows which of its settings are new.
    if !view.node.engine.profile().runs_on_jvm || !(is_migration || view.runs_apache()) {
        return Vec::new();
    }
    let known = if is_migration { Settings::new() } else { in_effect(view) };
    let is_new = |(key, value): &(&str, &str)| {
        known.get(*key).is_none_or(|old| old.trim() != *value) && !job.context.approver.accepts_setting(key)
    };
    let has_needs =
        |(key, value): &(&str, &str)| since(key, value).is_some() || !entries(key, value, all).is_empty();
    let settings = all.iter().map(|(key, value)| (key.as_str(), value.trim()));
    settings.filter(has_needs).filter(is_new).collect()
}

/// The errors for those `settings` whose needs the installation does not meet.
pub(super) fn findings(
    view: &NodeView,
    settings: &[(&str, &str)],
    Contents { release, lacking, .. }: &Contents,
) -> Vec<Finding> {
    let (all, is_migration) = (&view.node.config, super::changes_engine(view));
    let finding = |&(key, value): &(&str, &str)| {
        let missing = entries(key, value, all).into_iter().find(|entry| lacking.contains(entry));
        let (why, install) =
            too_new(key, value, *release).or_else(|| missing.map(|entry| not_installed(&entry)))?;
        let name = match key {
            METRICS if value.ends_with(PROMETHEUS) => format!("`metrics_port` (or `{key}` below `config:`)"),
            "admin.enableServer" => format!("`admin_port` (or `{key}` below `config:`)"),
            _ => format!("`{key}`"),
        };
        let anyway =
            format!("; to change the engine anyway, run `zkctl migrate` with --accept-setting {key}");
        let fix = format!(
            "remove {name} from the inventory, or {install}{}",
            if is_migration { &anyway } else { "" }
        );
        Some(Finding::error(format!("{key}: {why}"), fix))
    };
    settings.iter().filter_map(finding).collect()
}

/// The finding if the node is to run an Apache ZooKeeper whose jars were not found, and does not run it yet or gets `settings`.
pub(super) fn unseen_jars(job: &Job<'_>, view: &NodeView, settings: &[(&str, &str)]) -> Option<Finding> {
    let node = &view.node;
    if !node.engine.profile().runs_on_jvm {
        return None;
    }
    let (launcher, can_be_followed) = match node.service.apache.as_ref()? {
        StartMethod::Unit(name) | StartMethod::Script(name) => (name.as_str(), true),
        // A command such as `supervisorctl start zookeeper` has no path that leads to the jars.
        StartMethod::Commands(_) => ("service.start", false),
    };
    let why = format!("zkctl has found no jar with the server from the paths in {launcher}");
    if !super::changes_engine(view) {
        let key = settings.iter().find(|(key, value)| !entries(key, value, &node.config).is_empty())?.0;
        return Some(Finding::unchecked(
            &format!("whether Apache ZooKeeper has the classes for {key}"),
            &why,
        ));
    }
    let finding = Finding::unchecked("whether Apache ZooKeeper is still installed", &why);
    if !can_be_followed || !view.is_running() || job.context.approver.accepts_setting(SERVICE) {
        return Some(finding);
    }
    let fix = format!(
        "restore that installation, or correct `{SERVICE}` in the inventory; if the jars are there, run `zkctl migrate` with \
         --accept-setting {SERVICE}"
    );
    Some(Finding::error(finding.what, fix))
}

/// The problem and what to install, if the release is older than the setting.
fn too_new(key: &str, value: &str, release: Release) -> Option<(String, &'static str)> {
    let (first, installed) = since(key, value).zip(release).filter(|(first, installed)| installed < first)?;
    let why = format!(
        "this setting needs Apache ZooKeeper {}, and this node has {}",
        dotted(first),
        dotted(installed)
    );
    Some((why, "upgrade Apache ZooKeeper first"))
}

fn not_installed(entry: &str) -> (String, &'static str) {
    let name = entry.trim_end_matches(".class").trim_end_matches('/').replace('/', ".");
    (
        format!(
            "this setting needs {name}, which is in none of the jars that zkctl has found in this node's Apache ZooKeeper"
        ),
        "add the missing jars to that installation",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_feature_that_is_turned_on_needs_its_release() {
        let releases = [Some([3, 4, 6]), Some([3, 5, 10]), Some([3, 6, 4]), Some([3, 8, 0]), None];
        for (key, value, expected) in [
            ("sslQuorum", "true", 1),
            ("sslQuorum", "false", 0),
            ("audit.enable", "true", 2),
            ("enforce.auth.enabled", "true", 3),
            ("DigestAuthenticationProvider.digestAlg", "SHA1", 0),
            ("4lw.commands.whitelist", "srvr", 0),
        ] {
            assert_eq!(
                releases.iter().filter_map(|it| too_new(key, value, *it)).count(),
                expected,
                "{key}={value}"
            );
        }
    }

    #[test]
    fn a_setting_needs_its_class_and_that_class_s_libraries() {
        let needs = |key, value| entries(key, value, &Settings::new()).join(" ");
        assert_eq!(needs("authProvider.1", "com.example.Own"), "com/example/Own.class");
        assert_eq!(
            needs("serverCnxnFactory", "a.NettyFactory"),
            "a/NettyFactory.class netty/channel/ netty/handler/codec/"
        );
        assert_eq!(needs("snapshot.compression.method", "snappy"), "org/xerial/snappy/");
        assert_eq!(needs("snapshot.compression.method", "gz") + &needs("audit.impl.class", "a.Unused"), "");
    }
}
