//! Verifies one signature: of a certificate, a CRL or a handshake.
//!
//! The crypto provider verifies all that it can. RSA signatures that it lacks go to `extra_rsa`.

use aws_lc_rs::signature as lc;
use rustls::SignatureScheme;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{SignatureVerificationAlgorithm, alg_id};
use zkctl_proto::config::ALLOW_WEAK_CERTIFICATES;

use super::certificate::Certificate;
use super::der::{self, Element, OID};
use super::extra_rsa::{self, STRONG_BITS, WEAK_BITS};
use super::refusal::ChainError;

const RSA_SHA1: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x05];
const ECDSA_SHA1: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 0x04, 0x01];

/// The algorithms that are accepted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Algorithms {
    pub(super) provided: WebPkiSupportedAlgorithms,
    /// SHA-1, and RSA keys from 1024 bits.
    pub(super) allows_weak: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BadSignature {
    /// The key has not made it.
    Wrong,
    Unsupported,
    Sha1,
}

impl BadSignature {
    /// What a message says of the signed object.
    pub(super) fn predicate(self) -> String {
        match self {
            BadSignature::Wrong => "is not signed by its issuer".into(),
            BadSignature::Unsupported => {
                "is signed with an algorithm or a key that is not accepted, such as MD5, DSA or Ed448".into()
            }
            BadSignature::Sha1 => weak("is signed with SHA-1"),
        }
    }
}

/// Adds the way out to a statement about a weak algorithm.
pub(super) fn weak(statement: &str) -> String {
    format!("{statement}, which is not safe; replace it, or set {ALLOW_WEAK_CERTIFICATES}=true")
}

impl Algorithms {
    /// Refuses an RSA key that is too short.
    pub(super) fn check_key(&self, holder: &Certificate<'_>) -> Result<(), ChainError> {
        let Some(bits) = extra_rsa::bits(holder.public_key()) else { return Ok(()) };
        let has = || format!("has an RSA key of {bits} bits");
        match bits {
            ..WEAK_BITS => Err(holder.flaw(&format!("{}, which Java refuses too; replace it", has()))),
            ..STRONG_BITS if !self.allows_weak => Err(holder.flaw(&weak(&has()))),
            _ => Ok(()),
        }
    }

    /// Verifies a certificate or a CRL, given as DER.
    pub(super) fn verify_signed(&self, signed: &[u8], signer: &Certificate<'_>) -> Result<(), BadSignature> {
        let Some(&[body, algorithm, Element { content: [0, signature @ ..], .. }]) =
            der::sequence(signed).as_deref()
        else {
            return Err(BadSignature::Wrong);
        };
        match Element::first(algorithm.content).and_then(|oid| oid.of(OID)) {
            Some(oid @ (RSA_SHA1 | ECDSA_SHA1)) => {
                verify_sha1(oid, signer, body.whole, signature)?;
                if self.allows_weak { Ok(()) } else { Err(BadSignature::Sha1) }
            }
            _ => self.verify(self.provided.all, algorithm.content, signer, body.whole, signature),
        }
    }

    /// Verifies that the other side of a handshake has the key of its certificate.
    pub(super) fn verify_handshake(
        &self,
        signer: &Certificate<'_>,
        (scheme, is_tls13): (SignatureScheme, bool),
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), BadSignature> {
        use SignatureScheme::{RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512};
        let offered = self.provided.mapping.iter().find(|(offered, _)| *offered == scheme);
        let Some((_, all @ [first, ..])) = offered else { return Err(BadSignature::Unsupported) };
        // TLS 1.3 has no PKCS #1 signatures, and ties each ECDSA scheme to one curve, which is listed first.
        if is_tls13 && matches!(scheme, RSA_PKCS1_SHA256 | RSA_PKCS1_SHA384 | RSA_PKCS1_SHA512) {
            return Err(BadSignature::Unsupported);
        }
        self.verify(
            if is_tls13 { &all[..1] } else { all },
            &first.signature_alg_id(),
            signer,
            message,
            signature,
        )
    }

    /// `algorithm` is the content of an AlgorithmIdentifier.
    fn verify(
        &self,
        candidates: &[&dyn SignatureVerificationAlgorithm],
        algorithm: &[u8],
        signer: &Certificate<'_>,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), BadSignature> {
        self.check_key(signer).or(Err(BadSignature::Unsupported))?;
        let key = signer.public_key();
        let is_short = extra_rsa::bits(key).is_some_and(|bits| bits < STRONG_BITS);
        let of_key =
            candidates.iter().filter(|candidate| Some(&*candidate.public_key_alg_id()) == key_kind(signer));
        let provided = of_key.clone().find(|candidate| *candidate.signature_alg_id() == *algorithm);
        // Both are known and do not fit, as when a CA was made again with the same name and another kind of key.
        let is_known = candidates.iter().any(|candidate| *candidate.signature_alg_id() == *algorithm);
        if provided.is_none() && is_known && of_key.count() > 0 {
            return Err(BadSignature::Wrong);
        }
        match provided.filter(|_| !is_short) {
            Some(provided) => provided
                .verify_signature(&key.subject_public_key.data, message, signature)
                .or(Err(BadSignature::Wrong)),
            None => extra_rsa::verify(key, algorithm, message, signature),
        }
    }
}

/// The content of the AlgorithmIdentifier of a certificate's key.
fn key_kind<'a>(holder: &'a Certificate<'_>) -> Option<&'a [u8]> {
    Some(der::sequence(holder.public_key().raw)?.first()?.content)
}

fn verify_sha1(
    oid: &[u8],
    signer: &Certificate<'_>,
    message: &[u8],
    signature: &[u8],
) -> Result<(), BadSignature> {
    let algorithm: &dyn lc::VerificationAlgorithm = match (oid, key_kind(signer).unwrap_or_default()) {
        (RSA_SHA1, key) if *key == *alg_id::RSA_ENCRYPTION => {
            &lc::RSA_PKCS1_1024_8192_SHA1_FOR_LEGACY_USE_ONLY
        }
        (ECDSA_SHA1, key) if *key == *alg_id::ECDSA_P256 => &lc::ECDSA_P256_SHA1_ASN1,
        (ECDSA_SHA1, key) if *key == *alg_id::ECDSA_P521 => &lc::ECDSA_P521_SHA1_ASN1,
        _ => return Err(BadSignature::Unsupported),
    };
    let key = lc::UnparsedPublicKey::new(algorithm, &signer.public_key().subject_public_key.data);
    key.verify(message, signature).or(Err(BadSignature::Wrong))
}
