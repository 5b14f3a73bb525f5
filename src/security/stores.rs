//! Reads key stores and trust stores: PEM, PKCS12, and Java's own format.

use p12_keystore::error::Error as Pkcs12Error;
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12ImportPolicy};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use zkctl_proto::config::{Store, StoreKind};
use zkctl_proto::text::{Kind, Text, as_meant, has_private_key};

use super::pem_text::{self, Label, pem_certificates};
use super::revoked_names::{RevokedNames, revoked_names};
use super::{ReadFile, der, encrypted_keys, jks};

/// A certificate chain, its holder's certificate first, and the key of that one.
pub(super) type Identity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

/// What a store is read for. The keys in a trust store are not opened: they may have another password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Keys,
    Trust,
}

#[derive(Debug, Default)]
pub(super) struct Content {
    /// The first private key with its chain.
    pub(super) identity: Option<Identity>,
    /// What is trusted if this is a trust store. As in Java, that includes the certificates of keys: one store may serve as both.
    pub(super) trusted: Vec<CertificateDer<'static>>,
    /// Only a PEM trust store has these.
    pub(super) revoked: RevokedNames,
}

/// Reads a store; it is empty if the settings name none. An error names the file.
pub(super) fn open(store: &Store, role: Role, read: ReadFile<'_>) -> Result<Content, String> {
    if store.location.is_empty() {
        return Ok(Content::default());
    }
    let (password, alternatives) = match store.password_path.as_str() {
        "" => (store.password.clone(), Vec::new()),
        path => passwords(&read_at_most(Kind::Secret, path, read)?),
    };
    let bytes = read_at_most(Kind::KeyStore, &store.location, read)?;
    let with = |password: &String| parse(store.kind(), &bytes, password, role);
    with(&password)
        .or_else(|why| alternatives.iter().find_map(|password| with(password).ok()).ok_or(why))
        .map_err(|why| format!("{}: {why}", store.location))
}

/// Applies the size limit, whether or not the caller's `read` does.
pub(super) fn read_at_most(kind: Kind, path: &str, read: ReadFile<'_>) -> Result<Vec<u8>, String> {
    if has_private_key(path) {
        return Err(
            "a private key is given instead of a file name; save the key in a file, and specify the path of that file"
                .into(),
        );
    }
    kind.read_bytes(&read(path)?[..]).map_err(|e| format!("{path} {e}"))
}

/// A password file as Apache ZooKeeper reads it, and as it looks if that differs: without BOM, CR, blank lines and so on.
fn passwords(bytes: &[u8]) -> (String, Vec<String>) {
    let exact = String::from_utf8_lossy(bytes.strip_suffix(b"\n").unwrap_or(bytes)).into_owned();
    let text = Text::decode(bytes).unwrap_or_default();
    let line = text.one_line().into_iter();
    let mut others: Vec<_> =
        line.flat_map(|line| [line.to_owned(), as_meant(line).trim().to_owned()]).collect();
    others.dedup();
    others.retain(|other| *other != exact);
    (exact, others)
}

/// Java writes PKCS12 also into files that end with .jks, so the bytes decide between the two.
pub(super) fn parse(
    kind: Option<StoreKind>,
    bytes: &[u8],
    password: &str,
    role: Role,
) -> Result<Content, String> {
    const JCEKS: [u8; 4] = [0xce; 4];
    match kind {
        _ if jks::is_jks(bytes) => jks::read(bytes, password, role),
        _ if bytes.starts_with(&JCEKS) => {
            Err("the file is a JCEKS store; convert it with `keytool -importkeystore -deststoretype PKCS12`"
                .into())
        }
        Some(StoreKind::Jks | StoreKind::Pkcs12) => read_pkcs12(bytes, password),
        Some(StoreKind::Pem) | None => read_pem(bytes, password, role),
    }
}

fn read_pem(bytes: &[u8], password: &str, role: Role) -> Result<Content, String> {
    let trusted = pem_certificates(bytes)?;
    let keys = if role == Role::Keys { pem_text::sections(bytes, Label::Key)? } else { Vec::new() };
    if trusted.is_empty() && keys.is_empty() && der::sequence(bytes).is_some() {
        return Err(
            "the file is binary, not PEM; if it is PKCS12, set the store's type to PKCS12; if it is DER, convert it to PEM".into(),
        );
    }
    let key = keys.first().map(|der| encrypted_keys::open(der, password)).transpose()?;
    let revoked = revoked_names(Text::decode(bytes).unwrap_or_default().as_str())?;
    Ok(Content { identity: key.map(|key| (trusted.clone(), key)), trusted, revoked })
}

fn read_pkcs12(bytes: &[u8], password: &str) -> Result<Content, String> {
    let store = KeyStore::from_pkcs12(bytes, password, Pkcs12ImportPolicy::Relaxed).map_err(|e| match e {
        Pkcs12Error::MacError(_) | Pkcs12Error::UnpadError | Pkcs12Error::Pkcs5Error(_) => {
            "the password does not open the store"
        }
        Pkcs12Error::UnsupportedEncryptionScheme
        | Pkcs12Error::UnsupportedMacAlgorithm
        | Pkcs12Error::InvalidParameters => {
            "the store is encrypted with a scheme that zkctl does not support; convert it with `keytool -importkeystore`"
        }
        _ if pem_certificates(bytes).is_ok_and(|found| !found.is_empty()) => {
            "the file is PEM, not JKS or PKCS12; set the store's type to PEM"
        }
        _ => "the file is neither JKS nor PKCS12, or it is corrupt",
    })?;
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
