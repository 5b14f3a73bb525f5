//! Reads key stores and trust stores: PEM, PKCS12, and Java's own format.

use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::pem::{PemObject, SectionKind};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use zkctl_proto::config::{Store, StoreKind};

use super::jks;

#[derive(Debug, Default)]
pub(super) struct Content {
    /// The first private key, and the certificates that belong to it, its own first.
    pub(super) identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
    /// What is trusted if this is a trust store. As in Java, that includes the certificates of keys: one store may serve as both.
    pub(super) trusted: Vec<CertificateDer<'static>>,
}

/// Reads the bytes of `store`. Java writes PKCS12 also into files that end with .jks, so the bytes decide between the two.
pub(super) fn read(store: &Store, bytes: &[u8], password: &str) -> Result<Content, String> {
    match store.kind() {
        Some(StoreKind::Pem) | None => read_pem(bytes, password),
        Some(StoreKind::Jks | StoreKind::Pkcs12) if jks::is_jks(bytes) => jks::read(bytes, password),
        Some(StoreKind::Jks | StoreKind::Pkcs12) => read_pkcs12(bytes, password),
    }
}

fn read_pem(bytes: &[u8], password: &str) -> Result<Content, String> {
    let mut key = None;
    let mut certificates = Vec::new();
    for section in <(SectionKind, Vec<u8>)>::pem_slice_iter(bytes) {
        let (kind, der) = section.map_err(|e| format!("it is no PEM file: {e}"))?;
        match kind {
            SectionKind::Certificate => certificates.push(CertificateDer::from(der)),
            kind => key = key.or(PrivateKeyDer::from_pem(kind, der)),
        }
    }
    if key.is_none() {
        key = encrypted_key(bytes, password)?;
    }
    Ok(Content { identity: key.map(|key| (certificates.clone(), key)), trusted: certificates })
}

/// The key in a section `ENCRYPTED PRIVATE KEY`, which the PEM reader skips.
fn encrypted_key(bytes: &[u8], password: &str) -> Result<Option<PrivateKeyDer<'static>>, String> {
    const NAME: &str = "ENCRYPTED PRIVATE KEY-----";
    let text = String::from_utf8_lossy(bytes);
    let Some((_, rest)) = text.split_once(&format!("-----BEGIN {NAME}")) else { return Ok(None) };
    let body = rest.split_once(&format!("-----END {NAME}")).map_or(rest, |(body, _)| body);
    let plain = format!("-----BEGIN PRIVATE KEY-----{body}-----END PRIVATE KEY-----\n");
    let der =
        PrivateKeyDer::from_pem_slice(plain.as_bytes()).map_err(|e| format!("its key is corrupt: {e}"))?;
    decrypt(der.secret_der(), password).map(Some)
}

fn decrypt(der: &[u8], password: &str) -> Result<PrivateKeyDer<'static>, String> {
    let encrypted =
        EncryptedPrivateKeyInfoRef::try_from(der).map_err(|e| format!("its key is corrupt: {e}"))?;
    let key = encrypted.decrypt(password).map_err(|_| "the password does not open its key".to_owned())?;
    Ok(PrivatePkcs8KeyDer::from(key.as_bytes().to_vec()).into())
}

fn read_pkcs12(bytes: &[u8], password: &str) -> Result<Content, String> {
    let store = KeyStore::from_pkcs12(bytes, password, Pkcs12ImportPolicy::Relaxed)
        .map_err(|e| format!("the password does not open it, or it is no PKCS12 file: {e}"))?;
    let mut content = Content::default();
    for (_, entry) in store.entries() {
        match entry {
            KeyStoreEntry::PrivateKeyChain(chain) => {
                let certificates = chain.certs().iter().map(|c| CertificateDer::from(c.as_der().to_vec()));
                let certificates: Vec<_> = certificates.collect();
                content.trusted.extend(certificates.first().cloned());
                let key = PrivatePkcs8KeyDer::from(chain.key().as_der().to_vec());
                content.identity.get_or_insert((certificates, key.into()));
            }
            KeyStoreEntry::Certificate(certificate) => {
                content.trusted.push(CertificateDer::from(certificate.as_der().to_vec()));
            }
            _ => {}
        }
    }
    Ok(content)
}
