//! Reads certificates from PEM text.

use zkctl_security::{pem_certificates, validity};

/// The certificates in a PEM file of the plain form (`plain_pem`), without any private key.
pub fn certificates_in(text: &str) -> String {
    let mut inside = false;
    let lines = text.lines().filter(|line| {
        let begins = line.starts_with("-----BEGIN CERTIFICATE");
        let was_inside = inside || begins;
        inside = was_inside && !line.starts_with("-----END");
        was_inside
    });
    lines.flat_map(|line| [line, "\n"]).collect()
}

/// Seconds until the first certificate in a PEM file expires; negative once it has expired.
pub fn seconds_left(pem: &str, now: u64) -> Option<i64> {
    Some(validity(pem_certificates(pem.as_bytes()).ok()?.first()?)?.end as i64 - now as i64)
}
