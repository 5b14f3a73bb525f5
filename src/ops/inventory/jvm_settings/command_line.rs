//! Reads settings from a JVM's command line and environment, and writes the files that put them there.

use std::collections::BTreeMap;

use super::{FIPS_MODE, JAAS, Setting, SettingSource, UNREAD_OPTIONS, plain, source_of};
use crate::engine::JAVA_ENV_HEADING;
use crate::inventory::kerberos::JAAS_FILE;

/// Extracts the settings of a JVM, under their keys in zoo.cfg. `words` are its arguments, and may include entries of its
/// environment. Properties that Apache ZooKeeper does not read under that name are dropped.
pub(crate) fn of_command<'a>(words: impl Iterator<Item = &'a str>) -> Vec<Setting> {
    let mut settings = BTreeMap::new();
    for (name, value) in &defines(words) {
        let key = name.strip_prefix("zookeeper.").unwrap_or(name);
        let is_read = match source_of(key) {
            SettingSource::Either | SettingSource::Both => key != name,
            SettingSource::Jvm => key == name,
            SettingSource::Anywhere => key != name || !settings.contains_key(key),
            SettingSource::File | SettingSource::Launcher => false,
        };
        if is_read {
            settings.insert(key.to_owned(), plain(key, value).to_owned());
        }
    }
    // The flags for the ensemble's secret are no settings of an inventory.
    if settings.get(JAAS).is_some_and(|file| file.ends_with("/conf/zkctl-secret/jaas.conf")) {
        settings.retain(|key, _| key != JAAS && key != FIPS_MODE);
    }
    settings.into_iter().collect()
}

/// Begins a word that holds the name of a file of options, a line break, and the file's text.
pub(crate) const OPTIONS_FILE: &str = "OPTIONS_FILE=";

/// The options in `words`, in the order in which the JVM applies them: the last one wins.
fn options(words: &[&str]) -> Vec<String> {
    let variable = |name: &str| {
        let value = words.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='));
        split_options(value.unwrap_or_default())
    };
    let arguments = words.iter().map(|word| (*word).to_owned()).collect();
    [variable("JAVA_TOOL_OPTIONS"), variable("JDK_JAVA_OPTIONS"), arguments, variable("_JAVA_OPTIONS")]
        .concat()
}

fn file_in(option: &str) -> Option<&str> {
    option.strip_prefix('@').or_else(|| option.strip_prefix("-XX:VMOptionsFile="))
}

/// The files from which the JVM has read further options.
pub(crate) fn option_files(words: &[&str]) -> Vec<String> {
    options(words).iter().filter_map(|option| file_in(option).map(str::to_owned)).collect()
}

/// All system properties that `words` set, in the order in which the JVM applies them. A file of options whose text is not among
/// the words becomes the property `UNREAD_OPTIONS`.
pub(crate) fn defines<'a>(words: impl Iterator<Item = &'a str>) -> Vec<Setting> {
    let words: Vec<&str> = words.collect();
    let expand = |option: String| {
        let Some(name) = file_in(&option) else { return vec![option] };
        let heading = format!("{OPTIONS_FILE}{name}\n");
        match words.iter().find_map(|word| word.strip_prefix(&heading)) {
            Some(text) if option.starts_with('@') => split_argument_file(text),
            Some(text) => split_options(text),
            None => vec![option],
        }
    };
    let define = |option: String| match file_in(&option) {
        Some(name) => Some((format!("zookeeper.{UNREAD_OPTIONS}"), name.to_owned())),
        None => option.strip_prefix("-D")?.split_once('=').map(|(name, value)| (name.into(), value.into())),
    };
    options(&words).into_iter().flat_map(expand).filter_map(define).collect()
}

/// Splits a file as `java @file` does. `#` begins a comment. Quotes end with the line, and within them a backslash escapes a
/// character or continues the line.
fn split_argument_file(text: &str) -> Vec<String> {
    let (mut out, mut word, mut quote) = (Vec::new(), String::new(), None);
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (_, '\n' | '\r') | (None, ' ' | '\t' | '\x0c') => {
                quote = None;
                out.push(std::mem::take(&mut word));
            }
            (None, '#') => {
                word.clear();
                while chars.next_if(|c| !"\n\r".contains(*c)).is_some() {}
            }
            (None, '"' | '\'') => quote = Some(c),
            (Some(open), _) if c == open => quote = None,
            (Some(_), '\\') => match chars.next() {
                Some('\n' | '\r') => while chars.next_if(char::is_ascii_whitespace).is_some() {},
                Some('n') => word.push('\n'),
                Some('r') => word.push('\r'),
                Some('t') => word.push('\t'),
                Some('f') => word.push('\x0c'),
                other => word.extend(other),
            },
            _ => word.push(c),
        }
    }
    out.push(word);
    out
}

/// Splits the value of an options variable as the JVM does: at white space outside quotes, without escapes.
fn split_options(text: &str) -> Vec<String> {
    let (mut out, mut word, mut quote) = (Vec::new(), String::new(), None);
    for c in text.chars() {
        match quote {
            Some(open) if c == open => quote = None,
            None if c == '"' || c == '\'' => quote = Some(c),
            None if c.is_ascii_whitespace() => out.push(std::mem::take(&mut word)),
            _ => word.push(c),
        }
    }
    out.push(word);
    out
}

/// The JVM flags for the settings of `config` that zoo.cfg cannot give to Apache ZooKeeper.
fn flags(config: &BTreeMap<String, String>) -> Vec<String> {
    let flag = |(key, value): (&String, &String)| match source_of(key) {
        SettingSource::Jvm => Some(format!("-D{key}={}", value.trim())),
        SettingSource::Both => Some(format!("-Dzookeeper.{key}={}", value.trim())),
        _ => None,
    };
    let digest_md5 = blocks_digest_md5(config) && !has_own_certificates(config);
    config
        .iter()
        .filter_map(flag)
        .chain(digest_md5.then(|| format!("-Dzookeeper.{FIPS_MODE}=false")))
        .collect()
}

/// Whether SASL may use passwords, and FIPS mode left at its default. From 3.9 on that is `true`, and forbids DIGEST-MD5.
fn blocks_digest_md5(config: &BTreeMap<String, String>) -> bool {
    config.get(JAAS).is_some_and(|file| !file.ends_with(JAAS_FILE)) && !config.contains_key(FIPS_MODE)
}

/// Whether a server has certificates that are not of the `tls` section. They may name no hosts, which only FIPS mode tolerates.
fn has_own_certificates(config: &BTreeMap<String, String>) -> bool {
    config
        .iter()
        .any(|(key, path)| key.ends_with("keyStore.location") && !path.ends_with("/conf/tls/node.pem"))
}

/// A warning, if Apache ZooKeeper may need `fips-mode=false` and zkctl cannot safely add it.
pub(crate) fn fips_warning(config: &BTreeMap<String, String>) -> Option<String> {
    let text = "config: Apache ZooKeeper 3.9 refuses SASL with passwords unless `fips-mode: false` is set. That \
     setting also enables host name verification for certificates. Set `fips-mode` explicitly to `false` \
     or `true`";
    (blocks_digest_md5(config) && has_own_certificates(config)).then(|| text.to_owned())
}

/// Whether a flag passes a shell's word splitting and the JVM's unchanged.
fn is_plain(flag: &str) -> bool {
    flag.chars().all(|c| c.is_alphanumeric() || "-_.=/:,+@%#".contains(c))
}

/// The assignment of these flags to `_JAVA_OPTIONS`, for a shell or for systemd.
fn java_options(flags: &[String]) -> String {
    let quoted = |flag: &String| match is_plain(flag) {
        true => flag.clone(),
        false => format!("\"{}\"", flag.replace('"', r#""'"'""#)),
    };
    let words: Vec<String> = flags.iter().map(quoted).collect();
    format!("_JAVA_OPTIONS='{}'\n", words.join(" ").replace('\'', r"'\''"))
}

/// The lines that end the java.env of an Apache ZooKeeper that zkctl installs. Empty if zoo.cfg is enough.
pub(crate) fn java_env_lines(config: &BTreeMap<String, String>) -> String {
    // zkServer.sh splits SERVER_JVMFLAGS at blanks, and expands patterns in it.
    let (plain, others): (Vec<String>, Vec<String>) =
        flags(config).into_iter().partition(|flag| is_plain(flag));
    let mut out = String::new();
    if !plain.is_empty() {
        out += &format!("SERVER_JVMFLAGS=\"$SERVER_JVMFLAGS {}\"\n", plain.join(" "));
    }
    if !others.is_empty() {
        out += &format!("export {}", java_options(&others));
    }
    if out.is_empty() { out } else { format!("\n{JAVA_ENV_HEADING}\n{out}") }
}

/// The environment file of an Apache ZooKeeper that zkctl did not install. The JVM itself reads `_JAVA_OPTIONS`, after its
/// arguments, so this works with any start script or unit.
pub(crate) fn options_file(config: &BTreeMap<String, String>) -> String {
    format!(
        "# Settings that Apache ZooKeeper does not read from zoo.cfg, written by zkctl from its inventory.\n\
         # zkctl and the server's systemd unit use this file. Where anything else runs zkServer.sh, add these flags to its java.env.\n{}",
        java_options(&flags(config))
    )
}
