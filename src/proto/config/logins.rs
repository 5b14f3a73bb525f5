//! Authentication settings: SASL users, ensemble names, and how passwords in ACLs are hashed.

use std::collections::BTreeMap;

use super::java_properties;
use super::keys::Setting;

/// How the id of a `digest` ACL is made from a password. These are the algorithms of Java.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say it all")]
pub enum DigestAlgorithm {
    Md2,
    Md5,
    #[default]
    Sha1,
    Sha224,
    Sha256,
    Sha384,
    Sha512,
    Sha512_224,
    Sha512_256,
    Sha3_224,
    Sha3_256,
    Sha3_384,
    Sha3_512,
}

impl DigestAlgorithm {
    /// By any of the names that Java knows.
    fn named(name: &str) -> Option<DigestAlgorithm> {
        use DigestAlgorithm::*;
        Some(match name.to_ascii_uppercase().as_str() {
            "MD2" => Md2,
            "MD5" => Md5,
            "SHA" | "SHA1" | "SHA-1" => Sha1,
            "SHA224" | "SHA-224" => Sha224,
            "SHA256" | "SHA-256" => Sha256,
            "SHA384" | "SHA-384" => Sha384,
            "SHA512" | "SHA-512" => Sha512,
            "SHA512/224" | "SHA-512/224" => Sha512_224,
            "SHA512/256" | "SHA-512/256" => Sha512_256,
            "SHA3-224" => Sha3_224,
            "SHA3-256" => Sha3_256,
            "SHA3-384" => Sha3_384,
            "SHA3-512" => Sha3_512,
            _ => return None,
        })
    }
}

/// Settings of quorum authentication. The sections are those of the JAAS file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerLoginSettings {
    /// `quorum.auth.enableSasl`.
    pub enabled: bool,
    /// `quorum.auth.learnerRequireSasl`: whether this server authenticates to its peers.
    pub logs_in: bool,
    /// `quorum.auth.serverRequireSasl`: whether peers must authenticate to this server.
    pub demanded: bool,
    /// `quorum.auth.learner.saslLoginContext`: the section with this server's name and password. `None`: `QuorumLearner`.
    pub own_section: Option<String>,
    /// `quorum.auth.server.saslLoginContext`: the section with the names and passwords of others. `None`: `QuorumServer`.
    pub users_section: Option<String>,
}

/// Authentication settings. The SASL users are in `jaas_file`, which the caller reads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Logins {
    /// `enforce.auth.enabled`: whether clients must authenticate by one of `schemes`.
    pub enforced: bool,
    pub schemes: Vec<String>,
    /// `DigestAuthenticationProvider.digestAlg`.
    pub digest_algorithm: DigestAlgorithm,
    /// `java.security.auth.login.config`, as a path. It may hold `${property}`.
    pub jaas_file: Option<String>,
    /// `sasl.serverconfig`: the section of that file with the users. `None`: `Server`, if there is one.
    pub jaas_section: Option<String>,
    /// Whether ACLs can name SASL users: an `authProvider.N` is the `SASLAuthenticationProvider`.
    pub sasl_acls: bool,
    /// `sessionRequireClientSASLAuth`.
    pub requires_sasl: bool,
    /// `allowSaslFailedClients`: whether a client whose authentication has failed may stay, without an identity.
    pub keeps_failed: bool,
    /// `SASLAuthenticationProvider.superPassword`: the password of the user `super`, in the place of that in the file.
    pub super_password: Option<String>,
    /// `superUser` and `superUser.N`: SASL users who may do everything.
    pub super_users: BTreeMap<String, String>,
    /// `letAnySaslUserDoX`: an ACL for this user is for all SASL users.
    pub any_user: Option<String>,
    /// Whether clients can name the ensemble that they look for: an `authProvider.N` is the `EnsembleAuthenticationProvider`.
    pub checks_ensemble: bool,
    pub peers: PeerLoginSettings,
    /// `ensembleAuthName`: the names of this ensemble. `None`: any is right.
    pub ensemble_names: Option<Vec<String>>,
}

const PROVIDERS: &str = "org.apache.zookeeper.server.auth.";

/// Applies a property of client authentication. Returns whether the key is one.
pub(super) fn apply(l: &mut Logins, s: &mut Setting<'_>) -> bool {
    let text = || Some(s.value.to_owned());
    match s.key {
        "java.security.auth.login.config" => l.jaas_file = Some(java_properties::jaas_path(s.value)),
        "sasl.serverconfig" => l.jaas_section = text(),
        "letAnySaslUserDoX" => l.any_user = text(),
        "SASLAuthenticationProvider.superPassword" => l.super_password = text(),
        "ensembleAuthName" => {
            l.ensemble_names = Some(s.value.split(',').map(|name| name.trim().to_owned()).collect());
        }
        "sessionRequireClientSASLAuth" => s.bool(&mut l.requires_sasl),
        "allowSaslFailedClients" => s.bool(&mut l.keeps_failed),
        "DigestAuthenticationProvider.digestAlg" => match DigestAlgorithm::named(s.value) {
            Some(algorithm) => l.digest_algorithm = algorithm,
            None => s.error(
                &format!("`{}` is not an algorithm that Java supports", s.value),
                Some("write SHA-256, or the algorithm that the other servers use".into()),
            ),
        },
        key if key == "superUser" || key.starts_with("superUser.") => {
            l.super_users.insert(key.into(), s.value.into());
        }
        key if key.starts_with("authProvider.") => match s.value.strip_prefix(PROVIDERS) {
            Some("SASLAuthenticationProvider") => l.sasl_acls = true,
            Some("EnsembleAuthenticationProvider") => l.checks_ensemble = true,
            // These providers are built in.
            Some(
                "DigestAuthenticationProvider" | "IPAuthenticationProvider" | "X509AuthenticationProvider",
            ) => {}
            _ => return false,
        },
        _ => return false,
    }
    true
}

/// Applies a setting of quorum authentication. Returns whether the key is one.
pub(super) fn apply_to_peers(p: &mut PeerLoginSettings, s: &mut Setting<'_>) -> bool {
    match s.key {
        "quorum.auth.enableSasl" => s.bool(&mut p.enabled),
        "quorum.auth.learnerRequireSasl" => s.bool(&mut p.logs_in),
        "quorum.auth.serverRequireSasl" => s.bool(&mut p.demanded),
        "quorum.auth.learner.saslLoginContext" => p.own_section = Some(s.value.into()),
        "quorum.auth.server.saslLoginContext" => p.users_section = Some(s.value.into()),
        _ => return false,
    }
    true
}
