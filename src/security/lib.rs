//! Builds the TLS configuration of servers and clients from settings and key stores. Callers read the files.

mod jks;
mod names;
mod stores;
mod trust;

#[cfg(test)]
mod tests;

pub use names::{check_names, subject, validity};

use pem::{EncodeConfig, LineEnding, Pem};
use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig, ServerConfig, SupportedProtocolVersion};
use std::ops::Range;
use std::sync::Arc;
use trust::Trust;
use zkctl_proto::config::{ClientAuth, Store, StoreKind, Tls, TlsSettings, TlsVersion};

pub type ReadFile<'a> = &'a dyn Fn(&str) -> Result<Vec<u8>, String>;

/// A certificate chain up to the CA, and its key.
type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// TLS configurations for accepting and for opening connections.
#[derive(Clone, Debug)]
pub struct Secrets {
    /// For connections that are accepted; `None` without a key.
    pub accept: Option<Arc<ServerConfig>>,
    pub dial: Arc<ClientConfig>,
    /// From when to when the own certificate is valid, in seconds since 1970.
    pub valid: Option<Range<u64>>,
}

impl Secrets {
    /// Reads the stores that the settings name. An error names the file.
    pub fn load(settings: &TlsSettings, read: ReadFile<'_>) -> Result<Secrets, String> {
        let identity = open(&settings.key_store, read)?.and_then(|content| content.identity);
        if identity.is_none() && !settings.key_store.location.is_empty() {
            return Err(format!("{} holds no private key", settings.key_store.location));
        }
        let trusted = open(&settings.trust_store, read)?.map(|content| content.trusted);
        // For example a truncated copy. An empty trust store would refuse every peer.
        if trusted.as_ref().is_some_and(Vec::is_empty) {
            return Err(format!("{} holds no certificate", settings.trust_store.location));
        }
        let provider = Arc::new(provider(settings));
        let trust = Trust::new(trusted.unwrap_or_default(), settings.client_auth, &provider)
            .map_err(|e| format!("{}: {e}", settings.trust_store.location))?;
        let valid = identity.as_ref().and_then(|(chain, _)| validity(chain.first()?));
        let (accept, dial) = configs(settings, identity, &provider, Arc::new(trust))
            .map_err(|e| format!("{}: {e}", settings.key_store.location))?;
        Ok(Secrets { accept, dial, valid })
    }
}

/// Whether a server can use this key with its certificate, and whether others that trust `authority` accept it. All are PEM texts.
pub fn check_identity(pem: &str, authority: &str) -> Result<(), String> {
    let store =
        |location: &str| Store { location: location.into(), kind: Some(StoreKind::Pem), ..Store::default() };
    let (own, trusted) = ("its key and certificate", "the CA certificate");
    let settings =
        TlsSettings { key_store: store(own), trust_store: store(trusted), ..TlsSettings::default() };
    let read = |name: &str| Ok(if name == own { pem } else { authority }.as_bytes().to_vec());
    // This check gives the better message.
    check_chain(pem, authority)?;
    Secrets::load(&settings, &read).map(drop)
}

/// Whether others that trust `authority` accept the first certificate in `pem` now.
pub fn check_chain(pem: &str, authority: &str) -> Result<(), String> {
    let read = |text: &str| -> Result<Vec<CertificateDer<'static>>, String> {
        let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
        found
            .ok()
            .filter(|found| !found.is_empty())
            .ok_or_else(|| "there is no certificate, written as PEM".into())
    };
    let (chain, provider) = (read(pem)?, Arc::new(aws_lc_rs::default_provider()));
    let trust = Trust::new(read(authority)?, ClientAuth::Need, &provider)?;
    let (first, others) = chain.split_first().ok_or("there is no certificate")?;
    trust.check(first, others).map_err(|e| match e {
        rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => "another CA has signed it".into(),
        rustls::Error::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. },
        ) => "it has expired".into(),
        e if e.to_string().contains("UnsupportedCertVersion") => {
            "it is of version 1, as openssl makes it without -extfile; it must name its host there".into()
        }
        e => e.to_string(),
    })
}

/// A server's own certificates and those of the CAs that it trusts, as PEM, whatever the format of its stores.
pub fn certificates(settings: &TlsSettings, read: ReadFile<'_>) -> Result<(String, String), String> {
    let own = open(&settings.key_store, read)?.and_then(|content| content.identity);
    let trusted = open(&settings.trust_store, read)?.map(|content| content.trusted);
    let own = own.map(|(chain, _)| chain).unwrap_or_default();
    Ok((to_pem(&own), to_pem(&trusted.unwrap_or_default())))
}

/// Why the other servers will refuse a server that shows the first certificate in `pem`, and what to do. `hosts` are those of
/// its `server.N` line. `None` if the certificate names one of them, if host names are not checked, or if there is no certificate.
pub fn member_name_problem(tls: &Tls, pem: &str, hosts: &[String]) -> Option<String> {
    if !tls.accepts_servers() || !tls.servers.checks_names || hosts.is_empty() {
        return None;
    }
    let why = check_names(&CertificateDer::from_pem_slice(pem.as_bytes()).ok()?, hosts).err()?;
    Some(format!(
        "{why}. zkctl checks host names between servers, which several releases of Apache ZooKeeper 3.9 do not: issue a \
         certificate for this host, or set ssl.quorum.hostnameVerification=false on every server"
    ))
}

fn to_pem(certificates: &[CertificateDer<'_>]) -> String {
    let one = |certificate: &CertificateDer<'_>| Pem::new("CERTIFICATE", certificate.to_vec());
    let lines = EncodeConfig::new().set_line_ending(LineEnding::LF);
    pem::encode_many_config(&certificates.iter().map(one).collect::<Vec<_>>(), lines)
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

fn configs(
    settings: &TlsSettings,
    identity: Option<Identity>,
    provider: &Arc<CryptoProvider>,
    trust: Arc<Trust>,
) -> Result<(Option<Arc<ServerConfig>>, Arc<ClientConfig>), rustls::Error> {
    let version = |version: &TlsVersion| -> &'static SupportedProtocolVersion {
        match version {
            TlsVersion::V1_2 => &TLS12,
            TlsVersion::V1_3 => &TLS13,
        }
    };
    let versions: Vec<_> = settings.versions.iter().map(version).collect();
    let accept = match &identity {
        None => None,
        Some((chain, key)) => {
            let builder = ServerConfig::builder_with_provider(Arc::clone(provider));
            let builder = builder.with_protocol_versions(&versions)?;
            let verified = match settings.client_auth {
                ClientAuth::None => builder.with_no_client_auth(),
                _ => builder.with_client_cert_verifier(Arc::clone(&trust) as _),
            };
            Some(Arc::new(verified.with_single_cert(chain.clone(), key.clone_key())?))
        }
    };
    let builder = ClientConfig::builder_with_provider(Arc::clone(provider));
    let builder = builder.with_protocol_versions(&versions)?;
    let verified = builder.dangerous().with_custom_certificate_verifier(trust);
    let mut dial = match identity {
        Some((chain, key)) => verified.with_client_auth_cert(chain, key)?,
        None => verified.with_no_client_auth(),
    };
    // Each connection shows its certificate anew, so that a changed one counts.
    dial.resumption = Resumption::disabled();
    Ok((accept, Arc::new(dial)))
}

/// Reads a store; `None` if the settings name none.
fn open(store: &Store, read: ReadFile<'_>) -> Result<Option<stores::Content>, String> {
    if store.location.is_empty() {
        return Ok(None);
    }
    let password = match store.password_path.as_str() {
        "" => store.password.clone(),
        path => {
            let text = String::from_utf8(read(path)?).map_err(|_| format!("{path} is no text"))?;
            text.strip_suffix('\n').unwrap_or(&text).to_owned()
        }
    };
    let content = stores::read(store, &read(&store.location)?, &password);
    content.map(Some).map_err(|e| format!("{}: {e}", store.location))
}
