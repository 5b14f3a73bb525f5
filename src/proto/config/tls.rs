//! The settings of TLS: `ssl.*` for clients, `ssl.quorum.*` between servers.
//!
//! Deliberately absent: reading the files that they name (`runtime::tls`).

use super::cause::Cause;
use super::keys::{FROM_1, Setting};

/// The setting that admits SHA-1 signatures and RSA keys of 1024 bits, for clients and servers alike.
pub const ALLOW_WEAK_CERTIFICATES: &str = "zkctl.ssl.allowWeakCertificates";
/// Protocols that Java knows by name, and by default leaves out of a list.
const OLD_PROTOCOLS: [&str; 4] = ["SSLv2Hello", "SSLv3", "TLSv1", "TLSv1.1"];

/// A file with keys and certificates, or with certificates to trust.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Store {
    pub location: String,
    pub password: String,
    /// A file whose text replaces `password`.
    pub password_path: String,
    /// The file's format. `None`: given by its extension.
    pub kind: Option<StoreKind>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreKind {
    Jks,
    Pem,
    Pkcs12,
}

impl StoreKind {
    fn parse(name: &str) -> Option<StoreKind> {
        match name.to_ascii_uppercase().as_str() {
            "JKS" => Some(StoreKind::Jks),
            "PEM" => Some(StoreKind::Pem),
            "PKCS12" => Some(StoreKind::Pkcs12),
            _ => None,
        }
    }

    fn of_file(name: &str) -> Option<StoreKind> {
        let kinds = [(".jks", StoreKind::Jks), (".pem", StoreKind::Pem), (".p12", StoreKind::Pkcs12)];
        kinds.into_iter().find(|(end, _)| name.ends_with(end)).map(|(_, kind)| kind)
    }
}

impl Store {
    /// The file's format; `None` if neither `type` nor the extension gives it.
    pub fn kind(&self) -> Option<StoreKind> {
        self.kind.or_else(|| StoreKind::of_file(&self.location))
    }

    pub(super) fn apply(&mut self, name: &str, s: &mut Setting<'_>) -> bool {
        match name {
            "location" => self.location = s.path(),
            "password" => self.password = s.value.into(),
            "passwordPath" => self.password_path = s.path(),
            "type" => {
                self.kind = StoreKind::parse(s.value);
                if self.kind.is_none() && !s.value.is_empty() {
                    s.refuse("JKS, PEM or PKCS12");
                }
            }
            _ => return false,
        }
        true
    }
}

/// Whether the connecting side must present a certificate (mTLS).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    #[default]
    Need,
    /// A certificate is optional, but must be valid if presented.
    Want,
    None,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    V1_2,
    V1_3,
}

/// The settings for one kind of connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSettings {
    pub key_store: Store,
    pub trust_store: Store,
    pub client_auth: ClientAuth,
    pub versions: Vec<TlsVersion>,
    /// Whether `versions` comes from `enabledProtocols`, which decides over `protocol`.
    pub lists_versions: bool,
    /// `ciphersuites`, by the names of the standard. Empty: all that zkctl has.
    pub ciphers: Vec<String>,
    /// `hostnameVerification`: whether a certificate must name the host that shows it.
    pub checks_names: bool,
    /// `clientHostnameVerification`: whether this also holds for the connecting side. `None`: for servers only.
    pub checks_client_names: Option<bool>,
    /// `handshakeDetectionTimeoutMillis`.
    pub hello_ms: u64,
    /// `crl`. A valid configuration has it if and only if it has `crl_files`.
    pub checks_crls: bool,
    /// `zkctl.ssl.crlFiles`, `zkctl.ssl.quorum.crlFiles`: the files with certificate revocation lists.
    pub crl_files: Vec<String>,
    /// [`ALLOW_WEAK_CERTIFICATES`].
    pub allows_weak: bool,
}

impl Default for TlsSettings {
    fn default() -> TlsSettings {
        TlsSettings {
            key_store: Store::default(),
            trust_store: Store::default(),
            client_auth: ClientAuth::Need,
            versions: vec![TlsVersion::V1_2, TlsVersion::V1_3],
            lists_versions: false,
            ciphers: Vec::new(),
            checks_names: true,
            checks_client_names: None,
            hello_ms: 5000,
            checks_crls: false,
            crl_files: Vec::new(),
            allows_weak: false,
        }
    }
}

/// The cipher suites that zkctl has.
pub const CIPHERS: [&str; 9] = [
    "TLS_AES_256_GCM_SHA384",
    "TLS_AES_128_GCM_SHA256",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
];

/// Where connections are encrypted, and how.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    /// `ssl.*`.
    pub clients: TlsSettings,
    /// `ssl.quorum.*`.
    pub servers: TlsSettings,
    /// `client.portUnification`: whether `clientPort` accepts TLS, too.
    pub client_port_accepts: bool,
    /// `sslQuorum`: whether this server speaks TLS when it connects to another one.
    pub with_servers: bool,
    /// `portUnification`: whether servers may connect with and without TLS.
    pub servers_may_choose: bool,
    /// `X509AuthenticationProvider.superUser`: the certificate subject that has all permissions.
    pub super_user: Option<String>,
}

impl Tls {
    /// Whether other servers may connect with TLS.
    pub fn accepts_servers(&self) -> bool {
        self.with_servers || self.servers_may_choose
    }

    /// Applies a key. Returns whether it is about TLS.
    pub(super) fn apply(&mut self, s: &mut Setting<'_>) -> bool {
        match s.key {
            "sslQuorum" => s.bool(&mut self.with_servers),
            "portUnification" => s.bool(&mut self.servers_may_choose),
            "client.portUnification" => s.bool(&mut self.client_port_accepts),
            "client.certReload" | "sslQuorumReloadCertFiles" => {
                s.always_on("certificates are always reloaded when their files change");
            }
            "X509AuthenticationProvider.superUser" => self.super_user = Some(s.value.into()),
            "zkctl.ssl.crlFiles" => self.clients.crl_files = paths(s),
            "zkctl.ssl.quorum.crlFiles" => self.servers.crl_files = paths(s),
            ALLOW_WEAK_CERTIFICATES => {
                let allows = s.bool_or(false);
                (self.clients.allows_weak, self.servers.allows_weak) = (allows, allows);
                if allows {
                    let fix = "replace any weak certificates, and remove the line";
                    s.warn("SHA-1 signatures and RSA keys of 1024 bits can be forged", Some(fix.into()));
                }
            }
            key => {
                return match (key.strip_prefix("ssl.quorum."), key.strip_prefix("ssl.")) {
                    (Some(name), _) => self.servers.apply(name, s),
                    (None, Some(name)) => self.clients.apply(name, s),
                    _ => false,
                };
            }
        }
        true
    }
}

/// A list of paths, separated by commas.
fn paths(s: &mut Setting<'_>) -> Vec<String> {
    s.path().split(',').map(str::trim).filter(|path| !path.is_empty()).map(str::to_owned).collect()
}

impl TlsSettings {
    /// What is missing to accept connections: the setting, and why it is needed. `prefix` is `ssl.` or `ssl.quorum.`.
    pub(super) fn missing(&self, prefix: &str) -> Option<(String, &'static str)> {
        self.missing_store().map(|(name, why)| (format!("{prefix}{name}"), why)).or_else(|| {
            match (self.checks_crls, self.crl_files.is_empty()) {
                (true, true) => Some((
                    format!("zkctl.{prefix}crlFiles"),
                    "revocation checking is enabled, but zkctl reads CRLs from files, not from distribution points",
                )),
                (false, false) => Some((format!("{prefix}crl"), "the CRL files are used only if this setting is true")),
                _ => None,
            }
        })
    }

    fn missing_store(&self) -> Option<(String, &'static str)> {
        let trusts = self.client_auth != ClientAuth::None;
        let stores = [("keyStore", &self.key_store, true), ("trustStore", &self.trust_store, trusts)];
        stores.into_iter().filter(|(.., needed)| *needed).find_map(|(name, store, _)| {
            let (setting, why) = match (store.location.as_str(), store.kind()) {
                ("", _) => ("location", "is required when TLS is enabled"),
                (_, None) => ("type", "the name of the file does not end with .pem, .p12 or .jks"),
                _ => return None,
            };
            Some((format!("{name}.{setting}"), why))
        })
    }

    /// Applies a key without its prefix `ssl.` or `ssl.quorum.`. Returns whether it is one of these settings.
    pub(super) fn apply(&mut self, name: &str, s: &mut Setting<'_>) -> bool {
        match name {
            "clientAuth" => match s.value.to_ascii_lowercase().as_str() {
                "" | "need" => self.client_auth = ClientAuth::Need,
                "want" => self.client_auth = ClientAuth::Want,
                "none" => self.client_auth = ClientAuth::None,
                _ => s.refuse("need, want or none"),
            },
            "protocol" => self.allow_versions_up_to(s),
            "enabledProtocols" => self.allow_listed_versions(s),
            "ciphersuites" => self.allow_ciphers(s),
            "hostnameVerification" => s.bool(&mut self.checks_names),
            "clientHostnameVerification" => s.bool(self.checks_client_names.insert(false)),
            "handshakeDetectionTimeoutMillis" => {
                s.int(&mut self.hello_ms, FROM_1, "milliseconds, commonly 5000")
            }
            "crl" => s.bool(&mut self.checks_crls),
            "ocsp" => {
                if s.bool_or(false) {
                    let prefix = s.key.trim_end_matches(name);
                    let fix = format!("remove the line, and set {prefix}crl=true and zkctl.{prefix}crlFiles");
                    s.error(
                        "zkctl does not ask an OCSP responder whether a certificate was revoked",
                        Some(fix),
                    );
                }
            }
            "context.supplier.class" if !s.value.is_empty() => {
                s.error("zkctl runs no Java classes", Some("configure a key store and a trust store".into()));
            }
            _ => {
                let (store, name) = match name.split_once('.') {
                    Some(("keyStore", name)) => (&mut self.key_store, name),
                    Some(("trustStore", name)) => (&mut self.trust_store, name),
                    _ => return false,
                };
                return store.apply(name, s);
            }
        }
        true
    }

    /// `protocol` names Java's TLS context, which also has the versions below it.
    fn allow_versions_up_to(&mut self, s: &mut Setting<'_>) {
        let is_any = |names: &[&str]| names.iter().any(|name| name.eq_ignore_ascii_case(s.value));
        if is_any(&OLD_PROTOCOLS) {
            let fix = "write TLSv1.2 or TLSv1.3";
            s.warn(&format!("{} is not safe, so the line has no effect", s.value), Some(fix.into()));
        } else if !is_any(&["TLSv1.2", "TLSv1.3", "TLS", "SSL"]) {
            s.refuse("TLSv1.2 or TLSv1.3");
        } else if !self.lists_versions {
            self.versions =
                if is_any(&["TLSv1.2"]) { vec![TlsVersion::V1_2] } else { Self::default().versions };
        }
    }

    /// Old protocols are left out, as Java leaves them out. One version must remain.
    fn allow_listed_versions(&mut self, s: &mut Setting<'_>) {
        let listed = s.value.split(',').map(str::trim).filter(|name| !name.is_empty());
        let (old, others): (Vec<_>, Vec<_>) = listed.partition(|name| OLD_PROTOCOLS.contains(name));
        let version = |name| match name {
            "TLSv1.2" => Some(TlsVersion::V1_2),
            "TLSv1.3" => Some(TlsVersion::V1_3),
            _ => None,
        };
        let versions: Option<Vec<_>> = others.into_iter().map(version).collect();
        let Some(versions) = versions.filter(|versions| !versions.is_empty()) else {
            return s.refuse("TLSv1.2 or TLSv1.3: older versions are not safe");
        };
        if !old.is_empty() {
            s.warn(&format!("left out, because not safe: {}", old.join(", ")), None);
        }
        (self.versions, self.lists_versions) = (versions, true);
    }

    /// Ciphers that zkctl lacks are left out, as Apache ZooKeeper leaves out those that Java lacks. One must remain.
    fn allow_ciphers(&mut self, s: &mut Setting<'_>) {
        let listed = s.value.split(',').map(str::trim);
        let (known, missing): (Vec<_>, Vec<_>) = listed.partition(|name| CIPHERS.contains(name));
        if known.is_empty() {
            return s.refuse(&format!("one or more of {}", CIPHERS.join(", ")));
        }
        if !missing.is_empty() {
            s.warn_because(
                Cause::OnlyForApache,
                &format!("zkctl does not have {}", missing.join(", ")),
                None,
            );
        }
        self.ciphers = known.into_iter().map(str::to_owned).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::TlsVersion::{V1_2, V1_3};
    use super::*;

    /// The settings after these lines, and the numbers of errors and warnings.
    fn read(lines: &str) -> (Tls, [usize; 2]) {
        let (mut tls, mut errors, mut warnings) = (Tls::default(), Vec::new(), Vec::new());
        for (key, value) in lines.split(' ').filter_map(|line| line.split_once('=')) {
            let (errors, warnings) = (&mut errors, &mut warnings);
            assert!(tls.apply(&mut Setting {
                file: "",
                line: None,
                key,
                value,
                is_property: false,
                errors,
                warnings,
                causes: &mut Default::default()
            }));
        }
        (tls, [errors.len(), warnings.len()])
    }

    #[test]
    fn enabled_protocols_decide_in_any_order_and_old_ones_are_left_out() {
        for (lines, versions, problems) in [
            ("ssl.enabledProtocols=TLSv1.3 ssl.protocol=TLSv1.3", &[V1_3][..], [0, 0]),
            ("ssl.protocol=TLSv1.3 ssl.enabledProtocols=TLSv1.3", &[V1_3], [0, 0]),
            ("ssl.enabledProtocols=TLSv1.2,TLSv1.3, ssl.protocol=TLSv1.2", &[V1_2, V1_3], [0, 0]),
            ("ssl.quorum.enabledProtocols=TLSv1.3 ssl.protocol=tlsv1.2", &[V1_2], [0, 0]),
            ("ssl.protocol=SSL", &[V1_2, V1_3], [0, 0]),
            ("ssl.protocol=TLSv1.1", &[V1_2, V1_3], [0, 1]),
            ("ssl.enabledProtocols=TLSv1.2,TLSv1.1,TLSv1,SSLv3", &[V1_2], [0, 1]),
            ("ssl.enabledProtocols=TLSv1.1,TLSv1", &[V1_2, V1_3], [1, 0]),
            ("ssl.enabledProtocols=TLSv1.2,TLS1.3", &[V1_2, V1_3], [1, 0]),
        ] {
            let (tls, found) = read(lines);
            assert_eq!((&tls.clients.versions[..], found), (versions, problems), "{lines}");
        }
    }

    #[test]
    fn the_switch_for_crls_and_their_files_need_each_other() {
        let missing = |lines: &str| {
            let (tls, _) =
                read(&format!("ssl.quorum.keyStore.location=a.pem ssl.quorum.clientAuth=none {lines}"));
            tls.servers.missing("ssl.quorum.").map(|(key, _)| key)
        };
        assert_eq!(missing("ssl.quorum.crl=true zkctl.ssl.crlFiles=a").unwrap(), "zkctl.ssl.quorum.crlFiles");
        assert_eq!(missing("zkctl.ssl.quorum.crlFiles=a").unwrap(), "ssl.quorum.crl");
        assert_eq!(missing("zkctl.ssl.quorum.crlFiles=a,b ssl.quorum.crl=true"), None);
    }
}
