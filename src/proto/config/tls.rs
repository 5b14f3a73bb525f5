//! The settings of TLS: `ssl.*` for clients, `ssl.quorum.*` between servers.
//!
//! Deliberately absent: reading the files that they name (`runtime::tls`).

use super::keys::{FROM_1, Setting};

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

    fn apply(&mut self, name: &str, s: &mut Setting<'_>) -> bool {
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
    /// `ciphersuites`, by the names of the standard. Empty: all that zkctl has.
    pub ciphers: Vec<String>,
    /// `hostnameVerification`: whether a certificate must name the host that shows it.
    pub checks_names: bool,
    /// `clientHostnameVerification`: whether this also holds for the connecting side. `None`: for servers only.
    pub checks_client_names: Option<bool>,
    /// `handshakeDetectionTimeoutMillis`.
    pub hello_ms: u64,
}

impl Default for TlsSettings {
    fn default() -> TlsSettings {
        TlsSettings {
            key_store: Store::default(),
            trust_store: Store::default(),
            client_auth: ClientAuth::Need,
            versions: vec![TlsVersion::V1_2, TlsVersion::V1_3],
            ciphers: Vec::new(),
            checks_names: true,
            checks_client_names: None,
            hello_ms: 5000,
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
                s.always_on("certificates are always read again when their files change");
            }
            "X509AuthenticationProvider.superUser" => self.super_user = Some(s.value.into()),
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

impl TlsSettings {
    /// What is missing to accept connections: the setting, without its prefix, and why it is needed.
    pub(super) fn missing(&self) -> Option<(String, &'static str)> {
        let trusts = self.client_auth != ClientAuth::None;
        let stores = [("keyStore", &self.key_store, true), ("trustStore", &self.trust_store, trusts)];
        stores.into_iter().filter(|(.., needed)| *needed).find_map(|(name, store, _)| {
            let (setting, why) = match (store.location.as_str(), store.kind()) {
                ("", _) => ("location", "TLS is on, and needs this file"),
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
            // Apache ZooKeeper enables the versions up to this one, too.
            "protocol" => self.allow_versions(s, |wanted| match wanted {
                "TLS" | "TLSv1.3" => Some(vec![TlsVersion::V1_2, TlsVersion::V1_3]),
                "TLSv1.2" => Some(vec![TlsVersion::V1_2]),
                _ => None,
            }),
            "enabledProtocols" => self.allow_versions(s, |wanted| match wanted {
                "TLSv1.2" => Some(vec![TlsVersion::V1_2]),
                "TLSv1.3" => Some(vec![TlsVersion::V1_3]),
                _ => None,
            }),
            "ciphersuites" => self.allow_ciphers(s),
            "hostnameVerification" => s.bool(&mut self.checks_names),
            "clientHostnameVerification" => s.bool(self.checks_client_names.insert(false)),
            "handshakeDetectionTimeoutMillis" => {
                s.int(&mut self.hello_ms, FROM_1, "milliseconds, commonly 5000")
            }
            "crl" | "ocsp" => {
                if s.bool_or(false) {
                    let fix = "remove the line, and let certificates live for a short time";
                    s.error("zkctl does not ask whether a certificate was revoked", Some(fix.into()));
                }
            }
            "context.supplier.class" if !s.value.is_empty() => {
                s.error("zkctl runs no Java classes", Some("name a key store and a trust store".into()));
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

    fn allow_versions(&mut self, s: &mut Setting<'_>, versions: fn(&str) -> Option<Vec<TlsVersion>>) {
        let wanted: Option<Vec<_>> = s.value.split(',').map(|name| versions(name.trim())).collect();
        match wanted {
            Some(wanted) => self.versions = wanted.concat(),
            None => s.refuse("TLSv1.2 or TLSv1.3: older versions are not safe"),
        }
    }

    /// Ciphers that zkctl lacks are left out, as Apache ZooKeeper leaves out those that Java lacks. One must remain.
    fn allow_ciphers(&mut self, s: &mut Setting<'_>) {
        let listed = s.value.split(',').map(str::trim);
        let (known, missing): (Vec<_>, Vec<_>) = listed.partition(|name| CIPHERS.contains(name));
        if known.is_empty() {
            return s.refuse(&format!("one or more of {}", CIPHERS.join(", ")));
        }
        if !missing.is_empty() {
            s.warn(&format!("zkctl does not have {}", missing.join(", ")), None);
        }
        self.ciphers = known.into_iter().map(str::to_owned).collect();
    }
}
