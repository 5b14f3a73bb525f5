//! Java's own key store format, JKS, as `keytool` wrote it before Java 9.
//!
//! Each key is mixed with a stream of SHA-1 sums that begins with the password; a last sum over password and key shows whether the
//! password was right.

use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use sha1::{Digest, Sha1};
use zkctl_proto::jute::Reader;

use super::der;
use super::encrypted_keys::WRONG_PASSWORD;
use super::stores::{Content, Role};

const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const KEY: i32 = 1;
const CERTIFICATE: i32 = 2;
const SUM: usize = 20;

pub(super) fn is_jks(bytes: &[u8]) -> bool {
    bytes.starts_with(&MAGIC)
}

/// Reads a store. The sum at its end is not checked: TLS shows soon enough whether key and certificate belong together.
pub(super) fn read(bytes: &[u8], password: &str, role: Role) -> Result<Content, String> {
    parse(&bytes[MAGIC.len()..], password, role).unwrap_or_else(|| Err("it is truncated or corrupt".into()))
}

fn parse(bytes: &[u8], password: &str, role: Role) -> Option<Result<Content, String>> {
    let mut reader = Reader::new(bytes);
    let (version, count) = (reader.i32().ok()?, reader.i32().ok()?);
    if !matches!((version, count), (1 | 2, 0..)) {
        return None;
    }
    let mut content = Content::default();
    for _ in 0..count {
        let kind = reader.i32().ok()?;
        let _alias = short_field(&mut reader)?;
        let _created = reader.take(8).ok()?;
        match kind {
            KEY => {
                let key = reader.buffer().ok()??;
                let chain = (0..reader.i32().ok()?)
                    .map(|_| certificate(&mut reader, version))
                    .collect::<Option<Vec<_>>>()?;
                content.trusted.extend(chain.first().cloned());
                if role == Role::Keys && content.identity.is_none() {
                    match decrypt(key, password) {
                        Some(key) => content.identity = Some((chain, PrivatePkcs8KeyDer::from(key).into())),
                        None => return Some(Err(WRONG_PASSWORD.into())),
                    }
                }
            }
            CERTIFICATE => content.trusted.push(certificate(&mut reader, version)?),
            _ => return None,
        }
    }
    Some(Ok(content))
}

/// The key as PKCS8. It lies in an EncryptedPrivateKeyInfo, whose last field is salt, mixed key and sum.
fn decrypt(info: &[u8], password: &str) -> Option<Vec<u8>> {
    let protected = der::sequence(info)?.get(1)?.of(der::OCTETS)?;
    let password: Vec<u8> = password.encode_utf16().flat_map(u16::to_be_bytes).collect();
    let (salt, rest) = protected.split_at_checked(SUM)?;
    let (mixed, sum) = rest.split_at_checked(rest.len().checked_sub(SUM)?)?;
    let mut key = Vec::with_capacity(mixed.len());
    let mut stream = salt.to_vec();
    for part in mixed.chunks(SUM) {
        stream = Sha1::new().chain_update(&password).chain_update(&stream).finalize().to_vec();
        key.extend(part.iter().zip(&stream).map(|(byte, with)| byte ^ with));
    }
    let expected = Sha1::new().chain_update(&password).chain_update(&key).finalize();
    (expected.as_slice() == sum).then_some(key)
}

/// A field that follows its length in two bytes.
fn short_field<'a>(reader: &mut Reader<'a>) -> Option<&'a [u8]> {
    let len = reader.take(2).ok()?.try_into().ok().map(u16::from_be_bytes)?;
    reader.take(usize::from(len)).ok()
}

fn certificate(reader: &mut Reader<'_>, version: i32) -> Option<CertificateDer<'static>> {
    if version == 2 {
        let _kind = short_field(reader)?;
    }
    Some(CertificateDer::from(reader.buffer().ok()??.to_vec()))
}
