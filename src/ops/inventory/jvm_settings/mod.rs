//! Where each engine reads a setting, and what that means for a server that changes its engine.
//!
//! zkctl's server reads every setting from zoo.cfg. Apache ZooKeeper turns a line `KEY=VALUE` that its parser does not know into
//! the system property `zookeeper.KEY`, so most settings can be given in either place. `SOURCES` lists the exceptions.

mod command_line;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub(crate) use command_line::{
    OPTIONS_FILE, defines, fips_warning, java_env_lines, of_command, option_files, options_file,
};

use super::kerberos::JAAS;
use super::secrets;
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use zkctl_proto::config::{
    Cause, Draft, KerberosSettings, MyId, Properties, ServerConfig, finish_with_causes, names_members,
    without,
};

pub(crate) const KDC: &str = "java.security.krb5.kdc";
pub const FIPS_MODE: &str = "fips-mode";
pub(crate) const WHITELIST: &str = "4lw.commands.whitelist";
/// A setting that Apache ZooKeeper has from 3.10 on, without any flag.
pub(crate) const DEFAULT_FROM_3_10: (&str, &str) = ("znode.container.maxNeverUsedIntervalMs", "300000");
/// These decide who may connect, and Apache ZooKeeper before 3.10 ignores them.
pub(crate) const DIRECTED_STORES: [&str; 3] = [
    "ssl.server.trustStore.location",
    "ssl.quorum.server.trustStore.location",
    "ssl.quorum.client.keyStore.location",
];
/// Stands among a JVM's settings for those in a file of options that could not be read. Its value is the file's name.
const UNREAD_OPTIONS: &str = "zkctl.unreadOptions";

/// A key of zoo.cfg with its value.
pub(crate) type Setting = (String, String);

/// Where Apache ZooKeeper reads a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SettingSource {
    /// zoo.cfg, or else `-Dzookeeper.KEY`.
    Either,
    /// Like `Either`, or else `-DKEY`.
    Anywhere,
    /// Only `-DKEY`.
    Jvm,
    /// One part of the server reads zoo.cfg, and another only `-Dzookeeper.KEY`.
    Both,
    /// Only zoo.cfg. zkctl's parser knows further such keys, and ignores them as properties too.
    File,
    /// `-Dzookeeper.KEY` configures logging or JMX, and is no setting of the server.
    Launcher,
}

/// The settings that are not `SettingSource::Either`, from the sources of Apache ZooKeeper 3.5 to 3.9. A name that ends with a dot stands
/// for all keys that begin with it.
const SOURCES: &[(&str, SettingSource)] = &[
    ("com.sun.net.ssl.checkRevocation", SettingSource::Jvm),
    ("follower.nodelay", SettingSource::Jvm),
    ("fsync.warningthresholdms", SettingSource::Anywhere),
    (JAAS, SettingSource::Jvm),
    ("java.security.krb5.", SettingSource::Jvm),
    ("jdk.tls.", SettingSource::Jvm),
    ("jmx.", SettingSource::Launcher),
    ("jute.maxbuffer", SettingSource::Jvm),
    ("jvm.pause.", SettingSource::File),
    ("leader.nodelay", SettingSource::Jvm),
    ("log.", SettingSource::Launcher),
    ("metricsProvider.", SettingSource::File),
    ("multiAddress.enabled", SettingSource::Both),
    ("quorum.auth.", SettingSource::File),
    ("quorum.cnxn.threads.size", SettingSource::File),
    ("readonlymode.enabled", SettingSource::Jvm),
    ("root.", SettingSource::Launcher),
    ("sun.security.jgss.native", SettingSource::Jvm),
    ("znode.container.", SettingSource::Jvm),
];

fn source_of(key: &str) -> SettingSource {
    let matches = |name: &str| if name.ends_with('.') { key.starts_with(name) } else { key == name };
    SOURCES.iter().find(|(name, _)| matches(name)).map_or(SettingSource::Either, |(_, place)| *place)
}

/// Whether a line of zoo.cfg with this key has no effect on Apache ZooKeeper.
pub(crate) fn is_jvm_only(key: &str) -> bool {
    source_of(key) == SettingSource::Jvm
}

/// A value as the inventory has it. The JVM also takes the JAAS file as a URL, and after a second `=`.
pub(crate) fn plain<'a>(key: &str, value: &'a str) -> &'a str {
    if key != JAAS {
        return value;
    }
    let value = value.strip_prefix('=').unwrap_or(value);
    let path = value.strip_prefix("file://").or_else(|| value.strip_prefix("file:"));
    path.filter(|path| path.starts_with('/') && !path.contains('%')).unwrap_or(value)
}

/// What Apache ZooKeeper reads where its zoo.cfg has this text in UTF-8.
pub(crate) fn misread(text: &str) -> String {
    text.bytes().map(char::from).collect()
}

/// Whether a JVM that was started with `settings` has this value.
pub(crate) fn has(settings: &[Setting], key: &str, value: &str) -> bool {
    let value = plain(key, value.trim());
    // `migrate` makes the relative paths of a JVM absolute.
    let is_same = |own: &str| {
        own == value
            || (!own.is_empty() && value.starts_with('/') && crate::engine::base_of(value, own).is_some())
    };
    settings.iter().any(|(own_key, own)| own_key == key && is_same(own))
}

/// The keys of an inventory's `config` that only the JVM's command line can set, and that `settings` lacks.
pub(crate) fn lacking<'a>(config: &'a BTreeMap<String, String>, settings: &[Setting]) -> Vec<&'a str> {
    let lacks = config.iter().filter(|(key, value)| is_jvm_only(key) && !has(settings, key, value));
    lacks.map(|(key, _)| key.as_str()).collect()
}

/// The settings that an Apache server has from its JVM only, and that matter to zkctl's server.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Hidden {
    /// The settings that zkctl's server has too.
    pub(crate) portable: Vec<Setting>,
    /// The settings of features that zkctl lacks, each described.
    pub(crate) unsupported: Vec<String>,
}

/// Sorts the `settings` of a JVM that neither its zoo.cfg nor the inventory's `config` overrides. Default values are dropped, and
/// so are settings that tune what zkctl does not have.
pub(crate) fn hidden(settings: &[Setting], zoo_cfg: &str, config: &BTreeMap<String, String>) -> Hidden {
    let is_dropped = |key: &str| {
        is_jvm_only(key) || names_members(key) || matches!(key, "standaloneEnabled" | "dynamicConfigFile")
    };
    let file = format!("dataDir=/d\nclientPort=2181\n{}", without(zoo_cfg, is_dropped));
    let lines = Properties::parse("zoo.cfg", &file).unwrap_or_default();
    // Earlier releases of `import` wrote the default whitelist, whatever the JVM had.
    let is_stated =
        |key: &str| config.get(key).is_some_and(|value| (key, value.as_str()) != (WHITELIST, "srvr"));
    let (none, all) = (effect(&file, &[]), effect(&file, settings));
    let mut out = Hidden::default();
    for setting in settings.iter().filter(|(key, _)| lines.get(key).is_none() && !is_stated(key)) {
        let (key, value) = setting;
        let alone = std::slice::from_ref(setting);
        let others: Vec<Setting> = settings.iter().filter(|other| *other != setting).cloned().collect();
        if key == UNREAD_OPTIONS {
            out.unsupported.push(format!("options from {value}, which cannot be read"));
        } else if let Some(reason) = missing_feature(alone) {
            out.unsupported.push(format!("-Dzookeeper.{key}={}: {reason}", shown(key, value)));
        } else if config.get(key) != Some(value)
            // Apache ZooKeeper needs its KDC again after a migration back.
            && (all.is_none() || key == KDC || effect(&file, alone) != none || effect(&file, &others) != all)
        {
            out.portable.push(setting.clone());
        }
    }
    out
}

/// What zkctl's server makes of a zoo.cfg and properties; `None` if it refuses them.
fn effect(zoo_cfg: &str, settings: &[Setting]) -> Option<(ServerConfig, KerberosSettings)> {
    let (mut config, _) = Draft::read("zoo.cfg", zoo_cfg, settings).finish(MyId::Unchecked, None).ok()?;
    let kerberos = config.kerberos();
    // The other keys that are kept as text have no effect.
    config.properties.clear();
    config.unused.clear();
    Some((config, kerberos))
}

/// The parser's warning, if a setting belongs to a feature that zkctl lacks.
fn missing_feature(setting: &[Setting]) -> Option<String> {
    let draft = Draft::read("zoo.cfg", "dataDir=/d\nclientPort=2181\n", setting);
    let (_, causes) = finish_with_causes(draft, MyId::Unchecked, None);
    causes.problems(Cause::AbsentFeature).next().map(|warning| warning.reason.clone())
}

fn shown<'a>(key: &str, value: &'a str) -> &'a str {
    if secrets::is_secret(key) { "..." } else { value }
}

/// Settings as a message shows them, without secrets.
pub(crate) fn listed(settings: &[Setting]) -> String {
    let lines: Vec<String> =
        settings.iter().map(|(key, value)| format!("{key}: {}", shown(key, value))).collect();
    lines.join(", ")
}

/// The JVM settings that would be lost if zkctl took over with this zoo.cfg and inventory `config`.
pub(crate) fn missed(settings: &[Setting], zoo_cfg: &str, config: &BTreeMap<String, String>) -> Vec<Finding> {
    if settings.is_empty() {
        return Vec::new();
    }
    if let Some((_, file)) = settings.iter().find(|(key, _)| key == UNREAD_OPTIONS) {
        let what = format!(
            "Apache's server was started with options from {file}, which cannot be read. Those options \
             might therefore be missing from zkctl's server"
        );
        return vec![Finding::error(what, "let the ssh user read that file, or use sudo")];
    }
    let Hidden { portable, unsupported } = hidden(settings, zoo_cfg, config);
    let fix = "keep running Apache ZooKeeper; or, to migrate without this setting, pass \
     --accept-setting KEY to `zkctl migrate`";
    let refusal = |what| Finding::error(format!("Apache's server was started with {what}"), fix);
    let mut out: Vec<_> = unsupported.into_iter().map(refusal).collect();
    if !portable.is_empty() {
        let what = format!(
            "Apache's server has settings from its command line that are not in the inventory, and zkctl's server would not have them: {}",
            listed(&portable)
        );
        out.push(Finding::error(
            what,
            advice!(
                "`{}` copies these settings into the inventory; you can also \
                 add them by hand under `config:`",
                zkctl!("migrate", "--to", "zkctl")
            ),
        ));
    }
    out
}
