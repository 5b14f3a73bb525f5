//! Finds the sections of a PEM file, however it was saved or pasted.
//!
//! This takes all that Apache ZooKeeper's `PemReader` takes, and also UTF-16, indentation, look-alike characters, and a
//! file on one line or with `\n` written out. No message quotes the file: any byte of it may belong to a key.

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use pem::{EncodeConfig, LineEnding, Pem};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use zkctl_proto::text::{Text, as_meant};

use super::der::Element;

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Label {
    Certificate,
    Key,
    Crl,
}

impl Label {
    fn parse(label: &str) -> Option<Label> {
        let words: Vec<&str> = label.split_whitespace().collect();
        match words[..] {
            [.., "CRL"] => Some(Label::Crl),
            _ if words.contains(&"CERTIFICATE") && !words.contains(&"REQUEST") => Some(Label::Certificate),
            _ => words.windows(2).any(|pair| pair == ["PRIVATE", "KEY"]).then_some(Label::Key),
        }
    }
}

/// The DER of each section with this label. Other sections are not looked at, so they may be corrupt.
pub(super) fn sections(bytes: &[u8], wanted: Label) -> Result<Vec<Vec<u8>>, String> {
    Ok(scan(bytes, &[wanted])?.into_iter().map(|(_, der)| der).collect())
}

/// The certificates in a PEM file. An error is a clause about the file.
pub fn pem_certificates(bytes: &[u8]) -> Result<Vec<CertificateDer<'static>>, String> {
    Ok(sections(bytes, Label::Certificate)?.into_iter().map(CertificateDer::from).collect())
}

/// The keys and certificates of a PEM file in the form that every program reads. A file that has this form stays as it is.
pub fn plain_pem(bytes: &[u8]) -> Result<String, String> {
    let encoded = scan(bytes, &[Label::Key, Label::Certificate])?.into_iter().map(|(label, der)| {
        let name = match (label, PrivateKeyDer::try_from(&der[..])) {
            (Label::Key, Ok(PrivateKeyDer::Pkcs1(_))) => "RSA PRIVATE KEY",
            (Label::Key, Ok(PrivateKeyDer::Sec1(_))) => "EC PRIVATE KEY",
            (Label::Key, Ok(_)) => "PRIVATE KEY",
            (Label::Key, Err(_)) => "ENCRYPTED PRIVATE KEY",
            _ => "CERTIFICATE",
        };
        encode(name, &der)
    });
    let encoded: Vec<String> = encoded.collect();
    let Ok(original) = str::from_utf8(bytes) else { return Ok(encoded.concat()) };
    let mut lines = original.lines();
    let is_plain =
        encoded.iter().flat_map(|section| section.lines()).all(|line| lines.any(|own| own == line));
    Ok(if is_plain { original.to_owned() } else { encoded.concat() })
}

pub(super) fn encode(name: &str, der: &[u8]) -> String {
    pem::encode_config(&Pem::new(name, der), EncodeConfig::new().set_line_ending(LineEnding::LF))
}

fn scan(bytes: &[u8], wanted: &[Label]) -> Result<Vec<(Label, Vec<u8>)>, String> {
    const BEGIN: &str = "-BEGIN";
    let text = as_meant(Text::decode(bytes).map_err(|e| format!("it {e}"))?.as_str());
    // Escapes of JSON and of shells become blanks of the same length, so that columns stay right.
    let text = ["\\n", "\\r", "\\t"].iter().fold(text, |text, escape| text.replace(escape, "  "));
    let text = text.replace("\\/", " /");
    let upper = text.to_ascii_uppercase();
    let begins: Vec<usize> = upper.match_indices(BEGIN).map(|(at, _)| at).collect();
    let mut found = Vec::new();
    for (index, begin) in begins.iter().enumerate() {
        let next = begins.get(index + 1).copied().unwrap_or(text.len());
        let Some((name, rest)) = upper[begin + BEGIN.len()..next].split_once('-') else { continue };
        let Some(label) = Label::parse(name).filter(|label| wanted.contains(label)) else { continue };
        let start = next - rest.trim_start_matches('-').len();
        let body = upper[start..next].find("-END").map(|len| text[start..start + len].trim_end_matches('-'));
        let before = &text[index.checked_sub(1).map_or(0, |previous| begins[previous])..*begin];
        match body.ok_or(Flaw::NoEnd).and_then(|body| decode(name, body)) {
            Ok(der) => found.push((label, der)),
            Err(_) if ends_in_comment(before) => {}
            Err(flaw) => return Err(flaw.text(label, &text, start)),
        }
    }
    Ok(found)
}

/// Whether the last line is a comment. Operators disable a certificate by putting `#` before its lines.
fn ends_in_comment(text: &str) -> bool {
    text.rsplit('\n').next().is_some_and(|line| line.trim_start().starts_with(['#', ';', '/']))
}

fn decode(name: &str, body: &str) -> Result<Vec<u8>, Flaw> {
    if name.contains("OPENSSH") {
        return Err(Flaw::OpenSsh);
    }
    if body.contains("DEK-Info") {
        return Err(Flaw::TraditionalEncryption);
    }
    let is_foreign = |c: char| !c.is_ascii_alphanumeric() && !c.is_ascii_whitespace() && !"+/=".contains(c);
    if let Some(at) = body.find(is_foreign) {
        return Err(Flaw::Character(at));
    }
    let mut der = BASE64.decode(body.split_ascii_whitespace().collect::<String>()).or(Err(Flaw::Corrupt))?;
    // OpenSSL's trust settings follow the certificate in a section TRUSTED CERTIFICATE.
    der.truncate(Element::first(&der).ok_or(Flaw::Corrupt)?.whole.len());
    Ok(der)
}

/// What is wrong with a section.
enum Flaw {
    NoEnd,
    /// A character that is not base64, at this offset in the body.
    Character(usize),
    Corrupt,
    OpenSsh,
    TraditionalEncryption,
}

impl Flaw {
    /// The message for a section whose body begins at `start`.
    fn text(self, label: Label, text: &str, start: usize) -> String {
        let line_of = |at: usize| text[..at].matches('\n').count() + 1;
        let what = match label {
            Label::Certificate => "certificate",
            Label::Key => "key",
            Label::Crl => "CRL",
        };
        let why = match self {
            Flaw::NoEnd => "has no END line; copy it again".into(),
            Flaw::Character(at) => {
                let column = text[..start + at].chars().rev().take_while(|c| *c != '\n').count() + 1;
                let line = line_of(start + at);
                format!("has a character that is not base64 in line {line}, column {column}; copy it again")
            }
            Flaw::Corrupt => "is truncated or corrupt; copy it again".into(),
            Flaw::OpenSsh => "is an SSH key; use the private key that belongs to the TLS certificate".into(),
            Flaw::TraditionalEncryption => {
                "is encrypted in OpenSSL's traditional format, which Apache ZooKeeper does not read either; convert \
                 it with `openssl pkcs8 -topk8 -in OLD -out NEW`"
                    .into()
            }
        };
        format!("the {what} that begins in line {} {why}", line_of(start))
    }
}
