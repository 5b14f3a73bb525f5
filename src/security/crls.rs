//! Certificate revocation lists from files. As in Java, a certificate is refused unless a current CRL of its issuer covers it.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use x509_parser::extensions::{CRLDistributionPoint, DistributionPointName, X509Extension};
use x509_parser::prelude::FromDer as _;
use x509_parser::revocation_list::{CertificateRevocationList, RevokedCertificate};
use x509_parser::x509::{ReasonCode, X509Version};
use zkctl_proto::text::Kind;
use zkctl_proto::time::rfc3339;

use super::certificate::{Certificate, extension};
use super::pem_text::{self, Label};
use super::refusal::{ChainError, printable};
use super::signatures::{Algorithms, BadSignature};
use super::x500::{self, Canonical};
use super::{ReadFile, der, stores};

/// How far the clock may be outside a CRL's period, as in Java.
const CLOCK_SKEW_S: u64 = 15 * 60;
/// The extensions deltaCRLIndicator and issuingDistributionPoint.
const DELTA: &[u8] = &[85, 29, 27];
const SCOPE: &[u8] = &[85, 29, 28];

/// All CRLs of one kind of connections. Without any, revocation is not checked.
#[derive(Debug, Default)]
pub(super) struct Crls(Vec<Crl>);

#[derive(Debug)]
struct Crl {
    file: String,
    der: Vec<u8>,
    issuer: Canonical,
    /// Serial numbers.
    revoked: BTreeSet<Vec<u8>>,
    this_update: u64,
    next_update: Option<u64>,
    /// The id of the issuer's key.
    key_id: Option<Vec<u8>>,
    scope: Scope,
    /// The public key that has signed it, once that is verified: a long list is hashed only once.
    signer: OnceLock<Vec<u8>>,
}

/// The certificates of its issuer that a CRL would list if they were revoked.
#[derive(Debug)]
struct Scope {
    leaves: bool,
    authorities: bool,
    /// For one part of a partitioned CRL: a certificate must name one of these distribution points.
    points: Option<Vec<String>>,
}

impl Crls {
    /// Reads files with one CRL as DER, or any number as PEM. An error names the file.
    pub(super) fn load(files: &[String], read: ReadFile<'_>) -> Result<Crls, String> {
        let mut all = Vec::new();
        for file in files {
            let bytes = stores::read_at_most(Kind::KeyStore, file, read)?;
            let lists = match der::sequence(&bytes) {
                Some(_) => vec![bytes],
                None => pem_text::sections(&bytes, Label::Crl).map_err(|why| format!("{file}: {why}"))?,
            };
            if lists.is_empty() {
                return Err(format!("{file} holds no CRL"));
            }
            for der in lists {
                all.push(Crl::parse(file, &der).map_err(|why| format!("{file}: {why}"))?);
            }
        }
        Ok(Crls(all))
    }

    /// The file with a CRL that lists this certificate. Signatures are not verified.
    pub(super) fn listing(&self, certificate: &Certificate<'_>) -> Option<&str> {
        self.of(certificate).find(|crl| crl.lists(certificate)).map(|crl| crl.file.as_str())
    }

    fn of(&self, certificate: &Certificate<'_>) -> impl Iterator<Item = &Crl> {
        self.0.iter().filter(|crl| crl.issuer == certificate.issuer_name)
    }

    /// Checks every certificate of a path but its anchor.
    pub(super) fn check(
        &self,
        path: &[&Certificate<'_>],
        algorithms: &Algorithms,
        now: u64,
    ) -> Result<(), ChainError> {
        if self.0.is_empty() {
            return Ok(());
        }
        let refusals =
            path.windows(2).filter_map(|pair| self.check_one(pair[0], pair[1], algorithms, now).err());
        refusals.max().map_or(Ok(()), Err)
    }

    fn check_one(
        &self,
        certificate: &Certificate<'_>,
        issuer: &Certificate<'_>,
        algorithms: &Algorithms,
        now: u64,
    ) -> Result<(), ChainError> {
        let (mut is_covered, mut problem) = (false, None);
        for crl in self.of(certificate) {
            let usable = crl.check_signer(issuer, algorithms);
            if usable.is_ok() && crl.lists(certificate) {
                return Err(revoked(certificate, &crl.file));
            }
            match usable.and_then(|()| crl.check_dates(now)) {
                Ok(()) => is_covered |= crl.scope.covers(certificate) && crl.names_key_of(certificate),
                Err(why) => problem = Some(format!("the CRL in {} {why}", crl.file)),
            }
        }
        if is_covered {
            return Ok(());
        }
        let missing =
            || format!("add the full CRL of {} to crlFiles", printable(&x500::text(issuer.subject())));
        Err(certificate
            .flaw(&format!("has an unknown revocation status: {}", problem.unwrap_or_else(missing))))
    }
}

pub(super) fn revoked(certificate: &Certificate<'_>, file: &str) -> ChainError {
    ChainError::Revoked(format!("{} is revoked by the CRL in {file}", certificate.called()))
}

impl Crl {
    fn parse(file: &str, der: &[u8]) -> Result<Crl, &'static str> {
        let (_, list) =
            CertificateRevocationList::from_der(der).or(Err("the file is not a CRL, or is corrupt"))?;
        let ids: BTreeSet<_> = list.extensions().iter().map(|raw| raw.oid.as_bytes()).collect();
        if list.tbs_cert_list.signature != list.signature_algorithm
            || list.version().is_some_and(|version| version != X509Version::V2)
            || ids.len() < list.extensions().len()
        {
            return Err("the CRL is malformed; get a new CRL from the CA");
        }
        let point = extension!(list, IssuingDistributionPoint);
        let is_unknown = |raw: &X509Extension<'_>| match raw.oid.as_bytes() {
            SCOPE => point.is_none_or(|point| point.indirect_crl),
            oid => raw.critical && oid != DELTA,
        };
        let entries = list.iter_revoked_certificates();
        if list.extensions().iter().any(is_unknown)
            || list.iter_revoked_certificates().flat_map(|entry| entry.extensions()).any(|raw| raw.critical)
        {
            return Err(
                "the CRL is indirect, or has an unsupported critical extension; use the CA's full CRL",
            );
        }
        let is_delta = ids.contains(DELTA);
        let is_partial = is_delta
            || point.is_some_and(|point| {
                point.only_some_reasons.is_some() || point.only_contains_attribute_certs
            });
        let scope = Scope {
            leaves: !is_partial && point.is_none_or(|point| !point.only_contains_ca_certs),
            authorities: !is_partial && point.is_none_or(|point| !point.only_contains_user_certs),
            points: point.and_then(|point| point.distribution_point.as_ref()).map(point_names),
        };
        // Only a delta CRL can take an entry back.
        let is_revoked = |entry: &&RevokedCertificate<'_>| {
            !is_delta || entry.reason_code().is_none_or(|(_, reason)| reason != ReasonCode::RemoveFromCRL)
        };
        Ok(Crl {
            file: file.into(),
            der: der.into(),
            issuer: x500::canonical(list.issuer()),
            revoked: entries.filter(is_revoked).map(|entry| entry.serial().to_bytes_be()).collect(),
            this_update: list.last_update().timestamp().max(0).unsigned_abs(),
            next_update: list.next_update().map(|at| at.timestamp().max(0).unsigned_abs()),
            key_id: extension!(list, AuthorityKeyIdentifier)
                .and_then(|id| Some(id.key_identifier.as_ref()?.0.into())),
            scope,
            signer: OnceLock::new(),
        })
    }

    fn lists(&self, certificate: &Certificate<'_>) -> bool {
        self.revoked.contains(&certificate.serial.to_bytes_be())
    }

    /// False if the CRL has another key id than the certificate's authority.
    fn names_key_of(&self, certificate: &Certificate<'_>) -> bool {
        let wanted =
            extension!(certificate, AuthorityKeyIdentifier).and_then(|id| id.key_identifier.as_ref());
        self.key_id.as_ref().zip(wanted).is_none_or(|(own, wanted)| own == wanted.0)
    }

    fn check_signer(&self, issuer: &Certificate<'_>, algorithms: &Algorithms) -> Result<(), String> {
        if !extension!(issuer, KeyUsage).is_none_or(|usage| usage.crl_sign()) {
            return Err("is signed by a CA whose key usage lacks cRLSign".into());
        }
        let key = issuer.public_key().raw;
        if self.signer.get().is_none_or(|signer| signer != key) {
            algorithms.verify_signed(&self.der, issuer).map_err(BadSignature::predicate)?;
            self.signer.get_or_init(|| key.into());
        }
        Ok(())
    }

    fn check_dates(&self, now: u64) -> Result<(), String> {
        let until =
            self.next_update.ok_or("has no nextUpdate, so zkctl cannot tell whether it is current")?;
        if now > until.saturating_add(CLOCK_SKEW_S) {
            return Err(format!("has expired, at {}; replace it", rfc3339(until)));
        }
        if now + CLOCK_SKEW_S < self.this_update {
            return Err(format!("is not valid before {}; check the clock", rfc3339(self.this_update)));
        }
        Ok(())
    }
}

impl Scope {
    fn covers(&self, certificate: &Certificate<'_>) -> bool {
        let serves = |own: &CRLDistributionPoint<'_>| {
            let names = || own.distribution_point.iter().flat_map(point_names);
            // A point for some reasons only, or of another issuer, is not served by a full CRL.
            own.reasons.is_none()
                && own.crl_issuer.is_none()
                && self.points.as_ref().is_none_or(|points| names().any(|name| points.contains(&name)))
        };
        let own = extension!(certificate, CRLDistributionPoints);
        (if certificate.is_ca() { self.authorities } else { self.leaves })
            && own.map_or(self.points.is_none(), |own| own.points.iter().any(serves))
    }
}

fn point_names(point: &DistributionPointName<'_>) -> Vec<String> {
    match point {
        DistributionPointName::FullName(names) => names.iter().map(ToString::to_string).collect(),
        DistributionPointName::NameRelativeToCRLIssuer(_) => Vec::new(),
    }
}
