//! A parsed certificate, with what path validation asks of it.

use std::collections::BTreeSet;
use std::ops::Deref;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{ParsedExtension, X509Extension};
use x509_parser::oid_registry::{OID_X509_EXT_CERT_TYPE, OID_X509_EXT_CERTIFICATE_POLICIES};
use x509_parser::prelude::FromDer as _;
use x509_parser::x509::X509Version;

use super::der;
use super::general_names;
use super::refusal::{ChainError, printable};
use super::x500::{self, Canonical};

/// The last numbers of the extensions under 2.5.29 that are checked: key usage, alternative names, basic constraints,
/// name constraints, policies, their mappings and constraints, extended key usage, and inhibit anyPolicy.
const CHECKED: [u8; 9] = [15, 17, 19, 30, 32, 33, 36, 37, 54];

/// The extension of this kind in a certificate or CRL.
macro_rules! extension {
    ($holder:expr, $kind:ident) => {
        $holder.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            x509_parser::extensions::ParsedExtension::$kind(value) => Some(value),
            _ => None,
        })
    };
}
pub(super) use extension;

pub(super) struct Certificate<'a> {
    parsed: X509Certificate<'a>,
    pub(super) subject_name: Canonical,
    pub(super) issuer_name: Canonical,
    /// It is the peer's own certificate, which messages call "it".
    is_leaf: bool,
}

impl<'a> Deref for Certificate<'a> {
    type Target = X509Certificate<'a>;

    fn deref(&self) -> &X509Certificate<'a> {
        &self.parsed
    }
}

impl<'a> Certificate<'a> {
    pub(super) fn leaf(der: &'a [u8]) -> Result<Certificate<'a>, ChainError> {
        let parsed = Certificate::issuer(der).map(|parsed| Certificate { is_leaf: true, ..parsed });
        parsed.ok_or_else(|| ChainError::Invalid("it is malformed".into()))
    }

    pub(super) fn issuer(der: &'a [u8]) -> Option<Certificate<'a>> {
        let ([], parsed) = X509Certificate::from_der(der).ok()? else { return None };
        let (subject_name, issuer_name) =
            (x500::canonical(parsed.subject()), x500::canonical(parsed.issuer()));
        Some(Certificate { parsed, subject_name, issuer_name, is_leaf: false })
    }

    /// The subject of a sentence about this certificate.
    pub(super) fn called(&self) -> String {
        match self.is_leaf {
            true => "it".into(),
            false => format!("its CA certificate, {},", printable(&x500::text(self.subject()))),
        }
    }

    /// A refusal whose text is this certificate and `predicate`.
    pub(super) fn flaw(&self, predicate: &str) -> ChainError {
        ChainError::Invalid(format!("{} {predicate}", self.called()))
    }

    /// Fails with [`Certificate::flaw`] unless the condition holds.
    pub(super) fn require(&self, holds: bool, otherwise: &str) -> Result<(), ChainError> {
        if holds { Ok(()) } else { Err(self.flaw(otherwise)) }
    }

    pub(super) fn is_self_issued(&self) -> bool {
        self.subject_name == self.issuer_name
    }

    pub(super) fn has_version_3(&self) -> bool {
        self.version() == X509Version::V3
    }

    /// The parser does not tell an empty list from none.
    fn has_extension_list(&self) -> bool {
        const EXTENSIONS: u8 = 0xa3;
        let fields = der::sequence(self.tbs_certificate.as_ref()).unwrap_or_default();
        !self.extensions().is_empty() || fields.into_iter().any(|field| field.of(EXTENSIONS).is_some())
    }

    /// Refuses what Java cannot parse. That ends a handshake wherever in the chain it is, even if the certificate is trusted.
    pub(super) fn check_encoding(&self) -> Result<(), ChainError> {
        let is_old = self.version().0 < X509Version::V3.0 && !self.has_extension_list();
        let has_ids = self.issuer_uid.is_some() || self.subject_uid.is_some();
        let fits = self.has_version_3() || (is_old && !(has_ids && self.version() == X509Version::V1));
        self.require(fits, "has extensions that its version does not allow")?;
        self.require(self.signature == self.signature_algorithm, "names two signature algorithms")?;
        self.require(!self.issuer_name.is_empty(), "names no issuer")?;
        let (mut seen, mut is_named) = (BTreeSet::new(), !self.subject_name.is_empty());
        for extension in self.extensions() {
            let is_malformed = match extension.parsed_extension() {
                _ if !seen.insert(extension.oid.as_bytes()) => {
                    return Err(self.extension_flaw("a duplicate", extension));
                }
                _ if !extension.critical => false,
                ParsedExtension::SubjectAlternativeName(names) => {
                    is_named = true;
                    !general_names::are_valid(&names.general_names)
                }
                ParsedExtension::NameConstraints(constraints) => {
                    let lists = [&constraints.permitted_subtrees, &constraints.excluded_subtrees];
                    !lists
                        .into_iter()
                        .flatten()
                        .flatten()
                        .all(|subtree| general_names::is_base(&subtree.base))
                }
                parsed => matches!(parsed, ParsedExtension::ParseError { .. }),
            };
            if is_malformed {
                return Err(self.extension_flaw("a malformed", extension));
            }
        }
        self.require(is_named, "has an empty subject, and no alternative name that is marked critical")
    }

    /// Refuses a certificate with a restriction that would go unnoticed. Only after this may a missing extension count as absent.
    pub(super) fn check_form(&self) -> Result<(), ChainError> {
        self.check_encoding()?;
        for extension in self.extensions() {
            let is_checked = matches!(extension.oid.as_bytes(), [85, 29, last] if CHECKED.contains(last));
            let restricts = is_checked || (self.is_leaf && extension.oid == OID_X509_EXT_CERT_TYPE);
            let problem = match extension.parsed_extension() {
                // Policies that cannot be read count as none, which grants nothing.
                _ if !extension.critical && extension.oid == OID_X509_EXT_CERTIFICATE_POLICIES => continue,
                ParsedExtension::ParseError { .. } if restricts => "a malformed",
                _ if extension.critical && !is_checked => "an unsupported critical",
                _ => continue,
            };
            return Err(self.extension_flaw(problem, extension));
        }
        Ok(())
    }

    fn extension_flaw(&self, problem: &str, extension: &X509Extension<'_>) -> ChainError {
        self.flaw(&format!("has {problem} extension, {}", printable(&extension.oid.to_id_string())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Seed 77078912 of the generated chains.
    #[test]
    fn an_empty_list_of_extensions_needs_version_3() {
        let der = include_bytes!("../../tests/fixtures/empty-extensions-in-version-2.der");
        assert!(Certificate::issuer(der).unwrap().check_encoding().is_err());
    }
}
