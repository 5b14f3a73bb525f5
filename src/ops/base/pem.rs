//! Reads certificates from PEM text.

use rustls::pki_types::CertificateDer;
use zkctl_security::{pem_certificates, subject, validity};

/// The line between the old and the new CA of a rotation, in the CA file and in the nodes' `ca.pem`.
pub(crate) const NEXT_AUTHORITY: &str = "# zkctl: next CA";

/// The certificates in a PEM file of the plain form (`plain_pem`), without any private key.
pub(crate) fn certificates_in(text: &str) -> String {
    let mut inside = false;
    let lines = text.lines().filter(|line| {
        let begins = line.starts_with("-----BEGIN CERTIFICATE");
        let was_inside = inside || begins;
        inside = was_inside && !line.starts_with("-----END");
        was_inside
    });
    lines.flat_map(|line| [line, "\n"]).collect()
}

/// Whether a CA rotation can lead from the certificates in the file `old` to those in `new`: it appends one CA, or drops the first.
pub fn is_update_of(new: &str, old: &[u8]) -> bool {
    let (Ok(new), Ok(old)) = (pem_certificates(new.as_bytes()), pem_certificates(old)) else { return false };
    let is_replaced = |certificate| new.contains(certificate) || is_authority_of_zkctl(certificate);
    old.last().is_some_and(|last| new.contains(last)) && old.iter().all(is_replaced)
}

/// Whether `Authority` has named this CA.
fn is_authority_of_zkctl(certificate: &CertificateDer<'_>) -> bool {
    subject(certificate).is_some_and(|subject| subject.contains(" authority"))
}

/// Seconds until the first certificate in a PEM file expires; negative once it has expired.
pub(crate) fn seconds_left(pem: &str, now: u64) -> Option<i64> {
    Some(validity(pem_certificates(pem.as_bytes()).ok()?.first()?)?.end as i64 - now as i64)
}
