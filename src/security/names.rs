//! The subject, host names and validity of a certificate.

use rustls::pki_types::CertificateDer;
use std::net::IpAddr;
use std::ops::Range;
use x509_parser::asn1_rs::Tag;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// The subject as Java writes it, which is the id of the ACL scheme `x509`: `CN=anna,O=Example`.
pub fn subject(certificate: &CertificateDer<'_>) -> Option<String> {
    Some(text_of(parse(certificate)?.subject()))
}

/// Fails if the certificate names none of these hosts, with a text that shows both.
pub fn check_names(certificate: &CertificateDer<'_>, hosts: &[String]) -> Result<(), String> {
    if names_any(certificate, hosts) {
        return Ok(());
    }
    let whose = subject(certificate).unwrap_or_default();
    Err(format!("its certificate, {whose}, does not name {}", hosts.join(" or ")))
}

/// Whether the certificate names one of these hosts: by name, by address, or if it has no alternative names, as its subject.
fn names_any(certificate: &CertificateDer<'_>, hosts: &[String]) -> bool {
    let Some(certificate) = parse(certificate) else { return false };
    let alternatives = certificate.subject_alternative_name().ok().flatten();
    let names = alternatives.as_ref().map_or(&[][..], |names| &names.value.general_names);
    let has_dns = names.iter().any(|name| matches!(name, GeneralName::DNSName(_)));
    let common = certificate.subject().iter_common_name().last().and_then(|name| name.as_str().ok());
    hosts.iter().any(|host| match host.parse::<IpAddr>() {
        Ok(address) => names.iter().any(|name| is_address(name, address)),
        Err(_) if has_dns => {
            names.iter().any(|name| matches!(name, GeneralName::DNSName(name) if covers(name, host)))
        }
        Err(_) => common.is_some_and(|name| covers(name, host)),
    })
}

/// From when to when the certificate is valid, in seconds since 1970.
pub fn validity(certificate: &CertificateDer<'_>) -> Option<Range<u64>> {
    let parsed = parse(certificate)?;
    let valid = parsed.validity();
    Some(valid.not_before.timestamp().try_into().ok()?..valid.not_after.timestamp().try_into().ok()?)
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    X509Certificate::from_der(certificate).ok().map(|(_, parsed)| parsed)
}

fn is_address(name: &GeneralName<'_>, address: IpAddr) -> bool {
    match (name, address) {
        (GeneralName::IPAddress(octets), IpAddr::V4(address)) => **octets == address.octets(),
        (GeneralName::IPAddress(octets), IpAddr::V6(address)) => **octets == address.octets(),
        _ => false,
    }
}

/// Whether a name covers a host. `*` stands for its whole first part.
fn covers(name: &str, host: &str) -> bool {
    match name.strip_prefix("*.") {
        Some(domain) => host.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(domain)),
        None => name.eq_ignore_ascii_case(host),
    }
}

/// RFC 2253, as `X500Principal.getName` writes it: the last part first.
fn text_of(name: &X509Name<'_>) -> String {
    let parts: Vec<String> =
        name.iter_rdn().map(|part| part.iter().map(attribute).collect::<Vec<_>>().join("+")).collect();
    parts.into_iter().rev().collect::<Vec<_>>().join(",")
}

/// The attributes that RFC 2253 gives a name. Others are written as numbers, with the bytes of their value.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("0.9.2342.19200300.100.1.1", "UID"),
];

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> String {
    let oid = attribute.attr_type().to_id_string();
    let keyword = KEYWORDS.iter().find(|(id, _)| *id == oid).map(|(_, keyword)| keyword);
    let value = attribute.attr_value();
    match (keyword, attribute.as_str()) {
        (Some(keyword), Ok(text)) => format!("{keyword}={}", escaped(text)),
        _ => {
            let tag = if value.tag() == Tag::Sequence { 0x30 } else { value.tag().0 as u8 };
            let bytes = [&der_head(tag, value.data.len())[..], value.data].concat();
            format!("{oid}=#{}", hex::encode(bytes))
        }
    }
}

/// Tag and length of a DER element.
fn der_head(tag: u8, len: usize) -> Vec<u8> {
    match len {
        0..=0x7f => vec![tag, len as u8],
        0x80..=0xff => vec![tag, 0x81, len as u8],
        _ => vec![tag, 0x82, (len >> 8) as u8, len as u8],
    }
}

fn escaped(text: &str) -> String {
    let first = text.len() - text.trim_start_matches(' ').len();
    let last = text.trim_end_matches(' ').len();
    let mut out = String::new();
    for (at, c) in text.char_indices() {
        if ",=+<>#;\"\\".contains(c) || (c == ' ' && (at < first || at >= last)) {
            out.push('\\');
        }
        out.push(c);
    }
    out
}
