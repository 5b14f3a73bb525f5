//! What Java's PKIX validator demands of a certification path, besides signatures and revocation.
//!
//! A path begins with the peer's certificate and ends with a trusted one, the anchor. As in Java, the anchor's dates, path
//! length and unknown extensions do not count. Unlike in Java, its name constraints do.

use zkctl_proto::time::rfc3339;

use super::certificate::{Certificate, extension};
use super::refusal::ChainError;
use super::{name_constraints, names, policies};

/// The side of the connection that shows a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    Server,
    Client,
}

/// Checks a path whose signatures are right. `now` is in seconds since 1970.
pub(super) fn check(path: &[&Certificate<'_>], usage: Usage, now: u64) -> Result<(), ChainError> {
    let [leaf, intermediates @ .., anchor] = path else { return Err(ChainError::Untrusted) };
    let issued = &path[..path.len() - 1];
    for certificate in issued {
        certificate.check_form()?;
        check_dates(certificate, now)?;
    }
    // An anchor of version 1 cannot say that it is a CA; the operator has said so.
    if anchor.has_version_3() {
        check_issuer(anchor)?;
    }
    check_anchor_id(issued[issued.len() - 1], anchor)?;
    let mut below = 0;
    for issuer in intermediates {
        check_issuer(issuer)?;
        let most = extension!(issuer, BasicConstraints).and_then(|basic| basic.path_len_constraint);
        issuer.require(
            most.is_none_or(|most| below <= most),
            "has a path length constraint that this chain exceeds",
        )?;
        below += u32::from(!issuer.is_self_issued());
    }
    check_usage(leaf, usage)?;
    name_constraints::check(path)?;
    policies::check(issued)
}

/// Java chooses the anchor by the authority key identifier: by the key's id, and by the serial number of the CA's certificate.
fn check_anchor_id(issued: &Certificate<'_>, anchor: &Certificate<'_>) -> Result<(), ChainError> {
    let Some(wanted) = extension!(issued, AuthorityKeyIdentifier) else { return Ok(()) };
    let ids = wanted.key_identifier.as_ref().zip(extension!(anchor, SubjectKeyIdentifier));
    let serial = wanted.authority_cert_serial.filter(|_| anchor.has_version_3());
    issued.require(
        ids.is_none_or(|(wanted, own)| wanted == own)
            && serial.is_none_or(|serial| serial == anchor.raw_serial()),
        "has an authority key identifier that does not match the trusted certificate of its CA",
    )
}

fn check_dates(certificate: &Certificate<'_>, now: u64) -> Result<(), ChainError> {
    let from = names::period(certificate).start;
    if now < from {
        let [from, now] = [from, now].map(rfc3339);
        return Err(
            certificate.flaw(&format!("is not valid before {from}, but this host's clock reads {now}"))
        );
    }
    check_expiry(certificate, now)
}

pub(super) fn check_expiry(certificate: &Certificate<'_>, now: u64) -> Result<(), ChainError> {
    let until = names::period(certificate).end;
    if now > until { Err(certificate.flaw(&format!("has expired, at {}", rfc3339(until)))) } else { Ok(()) }
}

fn check_issuer(issuer: &Certificate<'_>) -> Result<(), ChainError> {
    issuer.require(issuer.is_ca(), "may not issue certificates: it lacks the basic constraint CA:TRUE")?;
    let may_sign = extension!(issuer, KeyUsage).is_none_or(|usage| usage.key_cert_sign());
    issuer.require(may_sign, "may not issue certificates: its key usage lacks keyCertSign")
}

fn check_usage(leaf: &Certificate<'_>, usage: Usage) -> Result<(), ChainError> {
    /// Netscape's and Microsoft's Server Gated Cryptography, which Java takes for serverAuth.
    const GATED: [&str; 2] = ["2.16.840.1.113730.4.1", "1.3.6.1.4.1.311.10.3.3"];
    let may_sign = extension!(leaf, KeyUsage).is_none_or(|usage| usage.digital_signature());
    leaf.require(may_sign, "has a key usage without digitalSignature")?;
    let (extended, netscape) = (extension!(leaf, ExtendedKeyUsage), extension!(leaf, NSCertType));
    let extended = extended.filter(|extended| !extended.any);
    match usage {
        Usage::Server => {
            let is_listed = extended.is_none_or(|extended| {
                extended.server_auth || extended.other.iter().any(|oid| GATED.contains(&&*oid.to_id_string()))
            });
            leaf.require(is_listed, "has an extended key usage without serverAuth")?;
            leaf.require(netscape.is_none_or(|kind| kind.ssl_server()), "has an nsCertType without server")
        }
        Usage::Client => {
            let is_listed = extended.is_none_or(|extended| extended.client_auth);
            leaf.require(is_listed, "has an extended key usage without clientAuth")?;
            leaf.require(netscape.is_none_or(|kind| kind.ssl_client()), "has an nsCertType without client")
        }
    }
}
