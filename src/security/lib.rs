//! Builds the TLS configuration of servers and clients from settings and key stores. Callers read the files.

mod certificate;
mod chains;
mod crls;
mod der;
mod encrypted_keys;
mod extra_rsa;
mod general_names;
mod jks;
mod name_constraints;
mod names;
mod path_rules;
mod pem_text;
mod policies;
mod refusal;
mod revoked_names;
mod signatures;
mod stores;
mod trust;
mod x500;

#[cfg(test)]
mod tests;

pub use names::{addresses, allows_intermediates, check_names, issuer, subject, validity};
pub use pem_text::{pem_certificates, plain_pem};
pub use refusal::{explain, explain_io};
pub use revoked_names::{RevokedNames, revoked_lines, revoked_names};

use certificate::Certificate;
use chains::Validator;
use crls::Crls;
use extra_rsa::ShortKey;
use path_rules::Usage;
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ServerConfig, SupportedProtocolVersion};
use signatures::Algorithms;
use std::ops::Range;
use std::sync::Arc;
use stores::{Content, Identity, Role};
use trust::Trust;
use zkctl_proto::config::{ClientAuth, Store, StoreKind, Tls, TlsSettings, TlsVersion};

pub type ReadFile<'a> = &'a dyn Fn(&str) -> Result<Vec<u8>, String>;

/// TLS configurations for accepting and for opening connections.
#[derive(Clone, Debug)]
pub struct Secrets {
    /// For connections that are accepted; `None` without a key.
    pub accept: Option<Arc<ServerConfig>>,
    pub dial: Arc<ClientConfig>,
    /// From when to when the own certificate is valid, in seconds since 1970.
    pub valid: Option<Range<u64>>,
}

/// The CRLs and revoked names that a [`Secrets`] was loaded with, for connections that are open already.
#[derive(Clone, Debug)]
pub struct Revocations(Arc<Trust>);

impl Revocations {
    /// Fails if a certificate in a peer's chain is revoked. Other flaws, which only stop a new handshake, pass.
    pub fn check(&self, chain: &[CertificateDer<'_>]) -> Result<(), String> {
        self.0.validator.is_revoked(chain).map_or(Ok(()), |why| Err(trust::refused(&chain[0], &why)))
    }
}

impl Secrets {
    /// Reads the stores and CRLs that the settings name. An error names the file.
    pub fn load(settings: &TlsSettings, read: ReadFile<'_>) -> Result<Secrets, String> {
        Secrets::load_with_revocations(settings, read).map(|(secrets, _)| secrets)
    }

    /// Like [`Secrets::load`], for a caller that closes the connections of revoked peers.
    pub fn load_with_revocations(
        settings: &TlsSettings,
        read: ReadFile<'_>,
    ) -> Result<(Secrets, Revocations), String> {
        let (key_file, trust_file) = (&settings.key_store.location, &settings.trust_store.location);
        let identity = stores::open(&settings.key_store, Role::Keys, read)?.identity;
        if identity.is_none() && !key_file.is_empty() {
            return Err(format!("{key_file} holds no private key"));
        }
        let Content { trusted, revoked, .. } = stores::open(&settings.trust_store, Role::Trust, read)?;
        // For example a truncated copy. An empty trust store would refuse every peer.
        if trusted.is_empty() && !trust_file.is_empty() {
            return Err(format!("{trust_file} holds no certificate"));
        }
        let crls = Crls::load(&settings.crl_files, read)?;
        let provider = Arc::new(provider(settings));
        let algorithms = Algorithms {
            provided: provider.signature_verification_algorithms,
            allows_weak: settings.allows_weak,
        };
        let validator =
            Validator::new(&trusted, algorithms, crls).map_err(|why| format!("{trust_file}: {why}"))?;
        let trust = Arc::new(Trust { validator: validator.refusing(revoked), auth: settings.client_auth });
        let own = identity.map(|identity| certified(identity, &provider, &algorithms)).transpose();
        let own = own.map_err(|why| format!("{key_file}: {why}"))?;
        let secrets = configure(settings, own, &provider, &trust).or(Err(
            "none of the suites in ciphersuites works with an enabled TLS version; change ciphersuites or enabledProtocols",
        ))?;
        Ok((secrets, Revocations(trust)))
    }
}

/// Whether a server can use this key with its certificate, and whether others that trust `authority` accept it. All are PEM texts.
/// `allows_weak`: the servers allow SHA-1 and short RSA keys.
pub fn check_identity(pem: &str, authority: &str, allows_weak: bool) -> Result<(), String> {
    let store =
        |location: &str| Store { location: location.into(), kind: Some(StoreKind::Pem), ..Store::default() };
    let (own, trusted) = ("its key and certificate", "the CA certificate");
    let settings = TlsSettings {
        key_store: store(own),
        trust_store: store(trusted),
        allows_weak,
        ..TlsSettings::default()
    };
    let read = |name: &str| Ok(if name == own { pem } else { authority }.as_bytes().to_vec());
    // This check gives the better message.
    check_usages(pem, authority, allows_weak, &OF_SERVERS)?;
    Secrets::load(&settings, &read).map(drop)
}

/// Whether others that trust `authority` accept the first certificate in `pem` now, if they allow its algorithms.
pub fn check_chain(pem: &str, authority: &str) -> Result<(), String> {
    check_usages(pem, authority, true, &OF_SERVERS)
}

/// Like [`check_chain`], for a certificate that only a client shows.
pub fn check_client_chain(pem: &str, authority: &str) -> Result<(), String> {
    check_usages(pem, authority, true, &[Usage::Client])
}

/// A server shows its certificate both when it is connected to and when it connects.
const OF_SERVERS: [Usage; 2] = [Usage::Server, Usage::Client];

fn check_usages(pem: &str, authority: &str, allows_weak: bool, usages: &[Usage]) -> Result<(), String> {
    let (chain, trusted) = (pem_certificates(pem.as_bytes())?, pem_certificates(authority.as_bytes())?);
    let ([first, others @ ..], [_, ..]) = (&chain[..], &trusted[..]) else {
        return Err("there is no certificate in PEM format".into());
    };
    let provided = aws_lc_rs::default_provider().signature_verification_algorithms;
    let validator = Validator::new(&trusted, Algorithms { provided, allows_weak }, Crls::default())?;
    let check = |usage| validator.check(first, others, usage, UnixTime::now()).map_err(|why| why.to_string());
    usages.iter().copied().try_for_each(check)
}

/// A server's own certificates and those of the CAs that it trusts, as PEM, whatever the format of its stores.
pub fn certificates(settings: &TlsSettings, read: ReadFile<'_>) -> Result<(String, String), String> {
    let own = stores::open(&settings.key_store, Role::Keys, read)?.identity;
    let trusted = stores::open(&settings.trust_store, Role::Trust, read)?.trusted;
    Ok((to_pem(&own.map(|(chain, _)| chain).unwrap_or_default()), to_pem(&trusted)))
}

/// Why the other servers will refuse a server that shows the first certificate in `pem`, and what to do. `hosts` are those of
/// its `server.N` line. `None` if the certificate names one of them, if host names are not checked, or if there is no certificate.
pub fn member_name_problem(tls: &Tls, pem: &str, hosts: &[String]) -> Option<String> {
    if !tls.accepts_servers() || !tls.servers.checks_names || hosts.is_empty() {
        return None;
    }
    let why = check_names(pem_certificates(pem.as_bytes()).ok()?.first()?, hosts).err()?;
    Some(format!(
        "{why}. zkctl checks host names between servers, unlike several releases of Apache ZooKeeper 3.9. \
         Issue a certificate for this host, or set ssl.quorum.hostnameVerification=false on every server"
    ))
}

fn to_pem(certificates: &[CertificateDer<'_>]) -> String {
    certificates.iter().map(|der| pem_text::encode("CERTIFICATE", der)).collect::<Vec<_>>().join("\n")
}

/// The cipher suites that the settings allow.
fn provider(settings: &TlsSettings) -> CryptoProvider {
    let mut provider = aws_lc_rs::default_provider();
    // The standard names those of TLS 1.3 without the `13` of this library.
    let name =
        |suite: &rustls::SupportedCipherSuite| format!("{:?}", suite.suite()).replace("TLS13_", "TLS_");
    if !settings.ciphers.is_empty() {
        provider.cipher_suites.retain(|suite| settings.ciphers.contains(&name(suite)));
    }
    provider
}

/// Joins a chain and its key. rustls would compare the two with webpki, which reads only version 3.
fn certified(
    (chain, key): Identity,
    provider: &CryptoProvider,
    algorithms: &Algorithms,
) -> Result<CertifiedKey, String> {
    let first = chain
        .first()
        .ok_or("the file contains a key, but no certificate; put the certificate into the same file")?;
    let own = Certificate::leaf(first).or(Err("its first certificate is corrupt"))?;
    algorithms.check_key(&own).map_err(|why| why.to_string())?;
    let public = own.public_key();
    let signer = if extra_rsa::bits(public).is_some_and(|bits| bits < extra_rsa::STRONG_BITS) {
        ShortKey::of(&key, public).map(|key| Arc::new(key) as Arc<dyn SigningKey>)
    } else {
        let signer = provider.key_provider.load_private_key(key).or(Err(
            "the private key is corrupt, or of a kind that zkctl does not support; use RSA, Ed25519, or \
             ECDSA with P-256, P-384 or P-521",
        ))?;
        signer.public_key().is_some_and(|of_key| *of_key == *public.raw).then_some(signer)
    };
    let mismatch = "the private key does not match the first certificate in the file; put the matching certificate \
        before the CA certificate";
    Ok(CertifiedKey::new(chain.clone(), signer.ok_or(mismatch)?))
}

/// Fails only if versions and cipher suites do not fit together.
fn configure(
    settings: &TlsSettings,
    own: Option<CertifiedKey>,
    provider: &Arc<CryptoProvider>,
    trust: &Arc<Trust>,
) -> Result<Secrets, rustls::Error> {
    let version = |version: &TlsVersion| -> &'static SupportedProtocolVersion {
        match version {
            TlsVersion::V1_2 => &TLS12,
            TlsVersion::V1_3 => &TLS13,
        }
    };
    let versions: Vec<_> = settings.versions.iter().map(version).collect();
    let valid = own.as_ref().and_then(|own| validity(own.cert.first()?));
    let own = own.map(|own| Arc::new(SingleCertAndKey::from(own)));
    let builder =
        ServerConfig::builder_with_provider(Arc::clone(provider)).with_protocol_versions(&versions)?;
    let verified = match settings.client_auth {
        ClientAuth::None => builder.with_no_client_auth(),
        _ => builder.with_client_cert_verifier(Arc::clone(trust) as _),
    };
    let accept = own.clone().map(|own| {
        let mut accept = verified.with_cert_resolver(own);
        // A resumed session shows no certificate, and yields the next one: it would outlast every expiry.
        if settings.client_auth != ClientAuth::None {
            accept.session_storage = Arc::new(rustls::server::NoServerSessionStorage {});
        }
        Arc::new(accept)
    });
    let builder =
        ClientConfig::builder_with_provider(Arc::clone(provider)).with_protocol_versions(&versions)?;
    let verified = builder.dangerous().with_custom_certificate_verifier(Arc::clone(trust) as _);
    let mut dial = match own {
        Some(own) => verified.with_client_cert_resolver(own),
        None => verified.with_no_client_auth(),
    };
    // Each connection shows its certificate anew, so that a changed one counts.
    dial.resumption = Resumption::disabled();
    Ok(Secrets { accept, dial: Arc::new(dial), valid })
}
