//! The flags with which the shadow authenticates on the quorum port.

use std::collections::BTreeMap;

use clap::Args;

use zkctl_ops::hosts::agent::read_config;
use zkctl_proto::config::{Draft, MyId, Properties, escaped};
use zkctl_runtime::shadow::Credentials;

type Settings = BTreeMap<String, String>;

/// How the settings begin with which a server connects to its peers.
const FOR_PEERS: [&str; 7] =
    ["sslQuorum", "ssl.quorum.", "zkctl.ssl.", "quorum.auth.", "java.security.", "kerberos.", "user.dir"];

fn is_for_peers(key: &str) -> bool {
    FOR_PEERS.iter().any(|start| key.starts_with(start))
}

#[derive(Args)]
pub(super) struct PeerFlags {
    /// Use TLS on the quorum port, and trust the certificates in this file
    #[arg(long, value_name = "FILE", requires = "peer_cert")]
    peer_ca: Option<String>,
    /// The certificate and key to present on the quorum port
    #[arg(long, value_name = "FILE", requires = "peer_ca")]
    peer_cert: Option<String>,
    /// A file with the password of --peer-ca and --peer-cert
    #[arg(long, value_name = "FILE", requires = "peer_ca")]
    peer_cert_password: Option<String>,
    /// Use SASL on the quorum port, with the section QuorumLearner of this JAAS file
    #[arg(long, value_name = "FILE")]
    peer_jaas: Option<String>,
    /// The servers' quorum.auth.kerberos.servicePrincipal, such as zookeeper/_HOST
    #[arg(long, value_name = "NAME")]
    peer_principal: Option<String>,
    /// Read the quorum connection settings from this zoo.cfg of a member. Also check that all settings in the file can be migrated
    #[arg(long, value_name = "FILE")]
    peer_config: Option<String>,
}

impl PeerFlags {
    pub(super) fn zoo_cfg(&self) -> Result<Option<Settings>, String> {
        let Some(file) = &self.peer_config else { return Ok(None) };
        let text = read_config(file).map_err(|e| format!("--peer-config: cannot read {file}: {e}"))?;
        let lines = Properties::parse(file, text.trim_start_matches('\u{feff}'))
            .map_err(|problem| problem.to_string())?;
        if !lines.entries.iter().any(|line| line.key == "dataDir" || is_for_peers(&line.key)) {
            return Err(format!(
                "--peer-config: {file} has neither dataDir nor any quorum connection setting; name a member's zoo.cfg"
            ));
        }
        Ok(Some(lines.entries.into_iter().map(|line| (line.key, line.value)).collect()))
    }

    /// The flags replace the corresponding settings of `zoo_cfg`.
    pub(super) fn credentials(&self, zoo_cfg: Option<&Settings>) -> Result<Credentials, String> {
        let mut settings = zoo_cfg.cloned().unwrap_or_default();
        settings.retain(|key, _| is_for_peers(key));
        let has_known_type = |file: &&String| [".pem", ".p12", ".jks"].iter().any(|end| file.ends_with(end));
        if let Some(file) = self.peer_ca.iter().chain(&self.peer_cert).find(|file| !has_known_type(file)) {
            return Err(format!(
                "{file}: the name must end with .pem, .p12 or .jks, because the extension determines the format"
            ));
        }
        if self.peer_ca.is_some() {
            settings.retain(|key, _| !key.contains("Store."));
        }
        let switch = |flag: &Option<String>| flag.as_ref().map(|_| "true".to_owned());
        let of_flags = [
            ("sslQuorum", switch(&self.peer_ca)),
            ("ssl.quorum.trustStore.location", self.peer_ca.clone()),
            ("ssl.quorum.trustStore.passwordPath", self.peer_cert_password.clone()),
            ("ssl.quorum.keyStore.location", self.peer_cert.clone()),
            ("ssl.quorum.keyStore.passwordPath", self.peer_cert_password.clone()),
            ("quorum.auth.enableSasl", switch(&self.peer_jaas)),
            ("quorum.auth.learnerRequireSasl", switch(&self.peer_jaas)),
            ("java.security.auth.login.config", self.peer_jaas.clone()),
            ("quorum.auth.kerberos.servicePrincipal", self.peer_principal.clone()),
        ];
        settings.extend(of_flags.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))));
        let source = self.peer_config.as_deref().unwrap_or("the --peer flags");
        let has_sasl =
            settings.get("quorum.auth.enableSasl").is_some_and(|on| on.eq_ignore_ascii_case("true"));
        if has_sasl && !settings.contains_key("java.security.auth.login.config") {
            return Err(format!(
                "{source} enables SASL between servers; name the JAAS file with --peer-jaas"
            ));
        }
        let lines: String =
            settings.iter().map(|(key, value)| format!("{}={}\n", escaped(key), escaped(value))).collect();
        let draft = Draft::read(source, &format!("dataDir=/\nclientPort=1\n{lines}"), &[]);
        let (config, _) = draft.finish(MyId::Unchecked, None).map_err(|mut refused| {
            refused.errors.iter_mut().for_each(|error| error.line = None);
            refused.to_string()
        })?;
        Credentials::load(&config)
    }
}
