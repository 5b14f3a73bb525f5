//! The `-D` flags that Apache's scripts give to the JVM, and how they reach a zkctl server.
//!
//! A server that the script starts itself gets them as arguments, and secrets in its environment. A deployed server may be started by
//! systemd, so its settings are saved in its run directory.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::super::{read_config, saved_flags};
use crate::base::durable::{self, Access};
use zkctl_client::Tls;
use zkctl_gssapi::jaas::JavaProperties;
use zkctl_proto::config::{Draft, JaasSection, MyId, Properties, TlsSettings, TlsUse, is_secret, text_of};
use zkctl_proto::text::Kind;

/// The variable in which the scripts pass the flags. Unlike arguments, it is hidden from other users.
const FLAGS_VARIABLE: &str = "ZKCTL_JVM_FLAGS";
/// The variable with a server's secret settings, as JSON.
const SECRETS_VARIABLE: &str = "ZKCTL_SECRET_SETTINGS";

const JAAS: &str = "java.security.auth.login.config";
/// Prefixes of the properties that configure a server.
const SETTINGS: [&str; 9] = [
    "zookeeper.",
    "zkctl.",
    "jute.",
    "znode.",
    "readonlymode.",
    "fsync.warningthresholdms",
    JAAS,
    "java.security.krb5.",
    "com.sun.net.ssl.checkRevocation",
];
/// Prefixes, after `zookeeper.`, of the properties that only the JVM's logging and monitoring read.
const OF_THE_JVM: [&str; 7] =
    ["log.", "root.logger", "console.", "jmx.", "tracelog.", "auditlog.", "audit.log"];

/// Names and values of properties.
pub(super) type Settings = Vec<(String, String)>;

/// The system properties on a JVM's command line. It has no `Debug`: some are passwords.
#[derive(Clone, Default)]
pub struct JvmFlags {
    /// Each name once, with the last value given.
    properties: Settings,
}

impl JvmFlags {
    /// The flags that the calling script has passed, if it passed any.
    ///
    /// # Errors
    /// An argument file (`@FILE`) cannot be read.
    pub fn of_script() -> Result<Option<JvmFlags>, String> {
        std::env::var_os(FLAGS_VARIABLE).map(|text| JvmFlags::parse(&text.to_string_lossy())).transpose()
    }

    /// Splits at white space and ignores quotes, as the shell does with an unquoted variable.
    fn parse(text: &str) -> Result<JvmFlags, String> {
        let mut flags = JvmFlags::default();
        for word in text.split_ascii_whitespace() {
            match word.strip_prefix('@') {
                Some(file) => argument_file(file)?.iter().for_each(|word| flags.add(word)),
                None => flags.add(word),
            }
        }
        Ok(flags)
    }

    fn add(&mut self, word: &str) {
        if let Some(define) = word.strip_prefix("-D") {
            let (name, value) = define.split_once('=').unwrap_or((define, ""));
            self.set(name, value);
        }
    }

    fn set(&mut self, name: &str, value: &str) {
        self.properties.retain(|(known, _)| known != name);
        self.properties.push((name.to_owned(), value.to_owned()));
    }

    /// The value of a property.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.properties.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Adds the entries of a properties file, such as that of `zkCli.sh -client-configuration`. They take precedence.
    ///
    /// # Errors
    /// The file cannot be read or parsed.
    pub fn add_file(&mut self, file: &str) -> Result<(), String> {
        let text = read_config(file).map_err(|error| format!("{file}: {error}"))?;
        for entry in Properties::parse(file, text.trim_start_matches('\u{feff}'))
            .map_err(|problem| problem.to_string())?
            .entries
        {
            self.set(&entry.key, entry.value.trim());
        }
        Ok(())
    }

    /// Calls `read` with these flags as the properties for a JAAS file.
    pub(super) fn for_jaas<T>(&self, read: impl FnOnce(JavaProperties<'_>) -> T) -> T {
        read(JavaProperties(&|name| self.get(name).map(str::to_owned)))
    }

    /// The user and the password with which a client authenticates by SASL, if the flags ask for that.
    ///
    /// # Errors
    /// Why the JAAS file cannot be used.
    pub fn client_credentials(&self) -> Result<Option<(String, String)>, String> {
        let Some((place, section)) = self.client_section()? else { return Ok(None) };
        let (user, password) =
            section.own_login().ok_or_else(|| format!("{place} has no username and password"))?;
        Ok(Some((user.to_owned(), password.to_owned())))
    }

    /// The client's JAAS section, and the words that name it in a message.
    pub(super) fn client_section(&self) -> Result<Option<(String, JaasSection)>, String> {
        let is_on = self.get("zookeeper.sasl.client").is_none_or(|on| on.eq_ignore_ascii_case("true"));
        let Some(named) = self.get(JAAS).filter(|_| is_on) else { return Ok(None) };
        let chosen = self.get("zookeeper.sasl.clientconfig");
        let name = chosen.unwrap_or("Client");
        let (file, jaas) = self.for_jaas(|java| java.read("-D", named, &[(name, chosen.is_some())]))?;
        let Some(section) = jaas.section(name).map_err(|problem| problem.to_string())? else {
            return chosen.map_or(Ok(None), |_| Err(format!("{file} has no section {name}")));
        };
        Ok(Some((format!("{file}: section {name}"), section.clone())))
    }

    /// Loads the stores that `zookeeper.ssl.*` names, for a client.
    ///
    /// # Errors
    /// Which setting or file cannot be used.
    pub fn client_tls(&self) -> Result<Tls, String> {
        load_tls(&tls_settings(&self.properties)?)
    }

    /// The properties that matter to a server: its settings, and those to which its JAAS file refers as `${NAME}`.
    pub fn server_settings(&self, zoo_cfg: &Properties) -> Settings {
        let named =
            zoo_cfg.get(JAAS).map(|entry| entry.value.as_str()).or(self.get(JAAS)).unwrap_or_default();
        let read = self.for_jaas(|java| java.read_bytes("-D", named));
        let jaas = read.map(|(_, bytes)| text_of(bytes)).unwrap_or_default() + named;
        let is_setting = |name: &str| {
            let is_of_jvm = |key: &str| OF_THE_JVM.iter().any(|start| key.starts_with(start));
            SETTINGS.iter().any(|start| name.starts_with(start))
                && !name.strip_prefix("zookeeper.").is_some_and(is_of_jvm)
        };
        let matters =
            |(name, _): &&(String, String)| is_setting(name) || jaas.contains(&format!("${{{name}}}"));
        self.properties.iter().filter(matters).cloned().collect()
    }
}

/// The arguments in a file that `java` is given as `@FILE`.
fn argument_file(file: &str) -> Result<Vec<String>, String> {
    let text = fs::File::open(file).and_then(|opened| Kind::Other.read(opened));
    let text = text.map_err(|error| format!("cannot read the JVM argument file {file}: {error}"))?;
    let lines = text.as_str().lines().filter(|line| !line.trim_start().starts_with('#'));
    let words: Result<Vec<_>, _> = lines.map(zkctl_client::shell::split).collect();
    Ok(words.map_err(|_| format!("the argument file {file} lacks a closing quote"))?.concat())
}

/// The TLS settings for the client port among these properties.
pub(super) fn tls_settings(properties: &[(String, String)]) -> Result<TlsSettings, String> {
    let is_tls = |(name, _): &&(String, String)| name.starts_with("zookeeper.ssl.");
    let defines: Settings = properties.iter().filter(is_tls).cloned().collect();
    let read = Draft::read("-D", "dataDir=/\nclientPort=2181\n", &defines).finish(MyId::Unchecked, None);
    Ok(TlsUse::AsClient.settings(&read.map_err(|errors| errors.to_string())?.0))
}

pub(super) fn load_tls(settings: &TlsSettings) -> Result<Tls, String> {
    if settings.trust_store.location.is_empty() {
        return Err("TLS needs a trust store; set zookeeper.ssl.trustStore.location".into());
    }
    Tls::load(settings, &|path| {
        let bytes = fs::File::open(path).and_then(|file| Kind::KeyStore.read_bytes(file));
        bytes.map_err(|error| format!("cannot read {path}: {error}"))
    })
}

/// Gives the settings to a `zkctl serve` command.
pub(super) fn pass(settings: Settings, command: &mut Command) {
    // A property that is no setting is there for the JAAS file, and may be a password under any name.
    let is_public = |(name, _): &(String, String)| {
        SETTINGS.iter().any(|start| name.starts_with(start))
            && !is_secret(name.trim_start_matches("zookeeper."))
    };
    let (public, secret): (Settings, Settings) = settings.into_iter().partition(is_public);
    command.args(public.iter().map(|(name, value)| format!("-D{name}={value}")));
    command.env_remove(FLAGS_VARIABLE).env(SECRETS_VARIABLE, json(&secret));
}

fn json(settings: &Settings) -> String {
    // Serializing strings cannot fail.
    serde_json::to_string(settings).unwrap_or_default()
}

/// Replaces the saved settings of a deployed node. Its server has another working directory, so file names are made absolute.
pub(super) fn save(mut settings: Settings, run_dir: &Path) -> Result<(), String> {
    for (name, value) in &mut settings {
        let is_file = name == JAAS
            || [".location", ".passwordPath", ".krb5.conf"].iter().any(|end| name.ends_with(end));
        if is_file && let Some(path) = std::path::absolute(&*value).ok().filter(|path| path.exists()) {
            *value = path.display().to_string();
        }
    }
    let file = run_dir.join(saved_flags::FILE);
    let saved = match settings.is_empty() {
        true if file.symlink_metadata().is_err() => Ok(()),
        true => fs::remove_file(&file),
        false => durable::replace(&file, json(&settings), Access::PRIVATE),
    };
    saved.map_err(|error| {
        format!(
            "the -D settings cannot be saved in {}: {error}; do this as the server's user or as root",
            file.display()
        )
    })
}

/// The settings that `zkServer.sh` has left for this server process, beside its arguments. `state_file` is that of `zkctl serve`.
///
/// # Errors
/// They cannot be read. The server must not start then: they may restrict access.
pub fn script_settings(state_file: Option<&Path>) -> Result<Vec<(String, String)>, String> {
    if let Some(state_file) = state_file {
        return saved_flags::read(state_file);
    }
    let Ok(text) = std::env::var(SECRETS_VARIABLE) else { return Ok(Vec::new()) };
    serde_json::from_str(&text).map_err(|_| format!("{SECRETS_VARIABLE} is corrupt; unset it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(settings: &Settings) -> String {
        settings.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_server_gets_the_last_value_of_each_property_that_it_reads() {
        let place = crate::base::scratch::dir("flags");
        let (jaas, more) = (place.join("jaas.conf"), place.join("more"));
        fs::write(&jaas, "Server { M required user_a=\"${pw}\"; };").unwrap();
        fs::write(&more, "\u{feff}# a comment\r\n-Xss1m \"-Dzookeeper.ensembleAuthName=a b\"\r\n").unwrap();
        let (jaas, more) = (jaas.display(), more.display());
        let text = format!(
            "-Xmx1g -Djute.maxbuffer=x -Dzookeeper.log.dir=/l\n\t-DskipACL=yes -Dpw=a=b -Dother=1 -Dzookeeper.forceSync \
             -D{JAAS}==file:{jaas} @{more} -Djute.maxbuffer=2"
        );
        let expected = format!(
            "pw=a=b zookeeper.forceSync= {JAAS}==file:{jaas} zookeeper.ensembleAuthName=a b jute.maxbuffer=2"
        );
        assert_eq!(shown(&JvmFlags::parse(&text).unwrap().server_settings(&Properties::default())), expected);
        assert!(JvmFlags::parse("@/nowhere").err().unwrap().contains("argument file /nowhere"));
    }

    #[test]
    fn secrets_are_no_arguments() {
        let names = ["jute.maxbuffer", "zookeeper.ssl.keyStore.password", "zkctl.session.key", "pw"];
        let mut command = Command::new("zkctl");
        pass(names.map(|name| (name.to_owned(), "1".to_owned())).into(), &mut command);
        assert_eq!(command.get_args().collect::<Vec<_>>(), ["-Djute.maxbuffer=1"]);
    }

    #[test]
    fn saved_settings_are_replaced_and_never_ignored() {
        let run = crate::base::scratch::dir("saved");
        let read = || script_settings(Some(&run.join("server.json")));
        save(vec![("jute.maxbuffer".into(), "2".into())], &run).unwrap();
        assert_eq!(shown(&read().unwrap()), "jute.maxbuffer=2");
        fs::write(run.join(saved_flags::FILE), "[[").unwrap();
        assert!(read().unwrap_err().contains("is corrupt"));
        save(Vec::new(), &run).unwrap();
        assert_eq!(read(), Ok(Vec::new()));
    }
}
