//! The RSA that Java has and the crypto provider lacks: keys below 2048 bits, SHA-224, and PSS with any length of salt.
//!
//! The `rsa` crate does the work. It gets a private key only if the key is short and weak certificates are allowed.

use rsa::sha2::digest::FixedOutputReset;
use rsa::sha2::digest::const_oid::AssociatedOid;
use rsa::sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use rsa::{BoxedUint, Pkcs1v15Sign, PrivateKey, Pss, PublicKey};
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};
use std::fmt;
use std::sync::Arc;
use x509_parser::oid_registry::OID_PKCS1_RSAENCRYPTION;
use x509_parser::prelude::FromDer as _;
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

use super::der::{self, Element, INTEGER, OCTETS, SEQUENCE};
use super::signatures::BadSignature;

/// The shortest key that Java accepts.
pub(super) const WEAK_BITS: usize = 1024;
/// The shortest key that is accepted by default.
pub(super) const STRONG_BITS: usize = 2048;

fn number(element: Element<'_>) -> Option<BoxedUint> {
    let bytes = element.of(INTEGER)?;
    let bytes = &bytes[bytes.iter().take_while(|byte| **byte == 0).count()..];
    BoxedUint::from_be_slice(bytes, u32::try_from(bytes.len().max(1) * 8).ok()?).ok()
}

/// Modulus and exponent; `None` unless it is an RSA key.
fn components(key: &SubjectPublicKeyInfo<'_>) -> Option<(BoxedUint, BoxedUint)> {
    if key.algorithm.algorithm != OID_PKCS1_RSAENCRYPTION {
        return None;
    }
    let [modulus, exponent] = der::sequence(&key.subject_public_key.data)?[..] else { return None };
    Some((number(modulus)?, number(exponent)?))
}

fn public_key(key: &SubjectPublicKeyInfo<'_>) -> Option<PublicKey> {
    components(key).and_then(|(modulus, exponent)| PublicKey::new(modulus, exponent).ok())
}

/// The size of an RSA key; `None` for other keys.
pub(super) fn bits(key: &SubjectPublicKeyInfo<'_>) -> Option<usize> {
    components(key).map(|(modulus, _)| modulus.bit_width_vartime() as usize)
}

/// `algorithm` is the content of an AlgorithmIdentifier.
pub(super) fn verify(
    key: &SubjectPublicKeyInfo<'_>,
    algorithm: &[u8],
    message: &[u8],
    signature: &[u8],
) -> Result<(), BadSignature> {
    let (hash, salt) = hash_and_salt(algorithm).ok_or(BadSignature::Unsupported)?;
    let verify = match hash.as_str() {
        "1.2.840.113549.1.1.14" | "2.16.840.1.101.3.4.2.4" => verify_with::<Sha224>,
        "1.2.840.113549.1.1.11" | "2.16.840.1.101.3.4.2.1" => verify_with::<Sha256>,
        "1.2.840.113549.1.1.12" | "2.16.840.1.101.3.4.2.2" => verify_with::<Sha384>,
        "1.2.840.113549.1.1.13" | "2.16.840.1.101.3.4.2.3" => verify_with::<Sha512>,
        _ => return Err(BadSignature::Unsupported),
    };
    verify(&public_key(key).ok_or(BadSignature::Unsupported)?, salt, message, signature)
        .or(Err(BadSignature::Wrong))
}

/// The OID that names the hash, and for PSS the length of the salt.
fn hash_and_salt(algorithm: &[u8]) -> Option<(String, Option<usize>)> {
    let der = der::encode(SEQUENCE, algorithm);
    let (_, algorithm) = AlgorithmIdentifier::from_der(&der).ok()?;
    let oid = algorithm.algorithm.to_id_string();
    if oid != "1.2.840.113549.1.1.10" {
        return oid.starts_with("1.2.840.113549.1.1.").then_some((oid, None));
    }
    let pss = RsaSsaPssParams::try_from(algorithm.parameters.as_ref()?).ok()?;
    let salt = u16::try_from(pss.salt_length()).ok()?;
    let is_usual = pss.mask_gen_algorithm().ok()?.hash == *pss.hash_algorithm_oid();
    is_usual.then(|| (pss.hash_algorithm_oid().to_id_string(), Some(salt.into())))
}

fn verify_with<D: Digest + FixedOutputReset + AssociatedOid>(
    key: &PublicKey,
    salt: Option<usize>,
    message: &[u8],
    signature: &[u8],
) -> rsa::Result<()> {
    match salt {
        Some(salt) => key.verify(Pss::<D>::new_with_salt(salt), &D::digest(message), signature),
        None => key.verify(Pkcs1v15Sign::new::<D>(), &D::digest(message), signature),
    }
}

/// An own key below [`STRONG_BITS`]. It signs with SHA-256, since a longer hash may not fit.
#[derive(Clone)]
pub(super) struct ShortKey {
    key: Arc<PrivateKey>,
    scheme: SignatureScheme,
}

impl fmt::Debug for ShortKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShortKey").finish_non_exhaustive()
    }
}

impl ShortKey {
    /// `None` unless `key` is the private key of `public`.
    pub(super) fn of(key: &PrivateKeyDer<'_>, public: &SubjectPublicKeyInfo<'_>) -> Option<ShortKey> {
        let pkcs1 = match key {
            PrivateKeyDer::Pkcs8(key) => der::sequence(key.secret_pkcs8_der())?.get(2)?.of(OCTETS)?,
            _ => key.secret_der(),
        };
        let [_, n, e, d, p, q, ..] = der::sequence(pkcs1)?[..] else { return None };
        let (n, e) = components(public).filter(|public| Some(public) == number(n).zip(number(e)).as_ref())?;
        let key = PrivateKey::from_components(n, e, number(d)?, vec![number(p)?, number(q)?]).ok()?;
        Some(ShortKey { key: Arc::new(key), scheme: SignatureScheme::RSA_PSS_SHA256 })
    }
}

impl SigningKey for ShortKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let schemes = [SignatureScheme::RSA_PSS_SHA256, SignatureScheme::RSA_PKCS1_SHA256];
        let scheme = schemes.into_iter().find(|scheme| offered.contains(scheme))?;
        Some(Box::new(ShortKey { scheme, ..self.clone() }))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::RSA
    }
}

impl Signer for ShortKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let (hash, random) = (Sha256::digest(message), &mut rand::rng());
        let signed = match self.scheme {
            SignatureScheme::RSA_PSS_SHA256 => self.key.sign_with_rng(random, Pss::<Sha256>::new(), &hash),
            _ => self.key.sign_with_rng(random, Pkcs1v15Sign::new::<Sha256>(), &hash),
        };
        signed.map_err(|_| Error::General("the RSA key cannot sign".into()))
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}
