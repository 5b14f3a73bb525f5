//! Certificate policies (RFC 5280, 6.1). The server asks for none, so they matter only where a CA requires an explicit one.

use std::collections::BTreeSet;
use x509_parser::oid_registry::OID_X509_EXT_CERTIFICATE_POLICIES;

use super::certificate::{Certificate, extension};
use super::refusal::ChainError;

/// anyPolicy, 2.5.29.32.0.
const ANY: &[u8] = &[85, 29, 32, 0];

/// Checks the certificates of a path without its anchor, the peer's first.
pub(super) fn check(issued: &[&Certificate<'_>]) -> Result<(), ChainError> {
    // The policies that the next certificate may continue: the leaves of the RFC's tree.
    let mut expected = BTreeSet::from([ANY]);
    // Certificates until a policy is required, until mappings are forbidden, and until anyPolicy no longer counts.
    let [mut explicit, mut mapping, mut any] = [u32::MAX; 3];
    for (level, certificate) in issued.iter().enumerate().rev() {
        let is_rollover = level > 0 && certificate.is_self_issued();
        let named = named_by(certificate)?;
        let continued =
            named.iter().filter(|id| **id != ANY && (expected.contains(*id) || expected.contains(ANY)));
        let mut valid: BTreeSet<&[u8]> = continued.copied().collect();
        if named.contains(ANY) && (any > 0 || is_rollover) {
            valid.append(&mut expected);
        }
        let constraints = extension!(certificate, PolicyConstraints);
        let requires = constraints.and_then(|constraints| constraints.require_explicit_policy);
        let is_required = explicit == 0 || (level == 0 && (explicit == 1 || requires == Some(0)));
        certificate
            .require(!is_required || !valid.is_empty(), "lacks a certificate policy that its CA requires")?;
        expected = mapped(certificate, &valid, mapping > 0)?;
        let count_down = |left: u32, limit: Option<u32>| {
            left.saturating_sub(u32::from(!is_rollover)).min(limit.unwrap_or(u32::MAX))
        };
        explicit = count_down(explicit, requires);
        mapping = count_down(mapping, constraints.and_then(|constraints| constraints.inhibit_policy_mapping));
        any = count_down(any, extension!(certificate, InhibitAnyPolicy).map(|inhibit| inhibit.skip_certs));
    }
    Ok(())
}

fn named_by<'a>(certificate: &'a Certificate<'_>) -> Result<BTreeSet<&'a [u8]>, ChainError> {
    let policies = extension!(certificate, CertificatePolicies).into_iter().flatten();
    let is_critical =
        certificate.iter_extensions().any(|raw| raw.critical && raw.oid == OID_X509_EXT_CERTIFICATE_POLICIES);
    let is_qualified = policies.clone().any(|policy| policy.policy_qualifiers.is_some());
    certificate
        .require(!(is_critical && is_qualified), "has critical policy qualifiers, which Java refuses too")?;
    Ok(policies.map(|policy| policy.policy_id.as_bytes()).collect())
}

/// The names that the `valid` policies have below this certificate.
fn mapped<'a>(
    certificate: &'a Certificate<'_>,
    valid: &BTreeSet<&'a [u8]>,
    may_map: bool,
) -> Result<BTreeSet<&'a [u8]>, ChainError> {
    let (mut kept, mut renamed) = (valid.clone(), BTreeSet::new());
    for mapping in extension!(certificate, PolicyMappings).into_iter().flat_map(|all| &all.mappings) {
        let (from, to) = (mapping.issuer_domain_policy.as_bytes(), mapping.subject_domain_policy.as_bytes());
        certificate.require(from != ANY && to != ANY, "maps anyPolicy, which is not allowed")?;
        kept.remove(from);
        if may_map && (valid.contains(from) || valid.contains(ANY)) {
            renamed.insert(to);
        }
    }
    Ok(&kept | &renamed)
}
