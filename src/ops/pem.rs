//! Reads certificates from PEM text.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use zkctl_security::validity;

/// The certificates in a PEM file, without any private key.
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
    let certificate = CertificateDer::from_pem_slice(pem.as_bytes()).ok()?;
    Some(validity(&certificate)?.end as i64 - now as i64)
}
