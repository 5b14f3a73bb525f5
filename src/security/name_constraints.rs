//! Name constraints (RFC 5280, 4.2.1.10): the names for which a CA may issue certificates.
//!
//! DNS names, addresses, e-mail addresses, URIs and directory names are compared. A constraint of another kind refuses every
//! certificate that has a name of that kind.

use std::mem::discriminant;
use x509_parser::extensions::{GeneralName, GeneralSubtree, NameConstraints};
use x509_parser::oid_registry::OID_X509_EXT_NAME_CONSTRAINTS;

use super::certificate::{Certificate, extension};
use super::refusal::{Refusal, printable};
use super::{der, names, x500};

/// Checks each certificate of a path against the constraints of all above it.
pub(super) fn check(path: &[&Certificate<'_>]) -> Result<(), Refusal> {
    for (level, issuer) in path.iter().enumerate().skip(1) {
        let Some(constraints) = constraints_of(issuer)? else { continue };
        // Java ignores the anchor's constraints, and under them a client may have any CN.
        let checks_common_name = level + 1 < path.len();
        for (below, certificate) in path[..level].iter().enumerate() {
            if below == 0 || !certificate.is_self_issued() {
                check_certificate(certificate, constraints, checks_common_name)?;
            }
        }
    }
    Ok(())
}

fn constraints_of<'a>(issuer: &'a Certificate<'_>) -> Result<Option<&'a NameConstraints<'a>>, Refusal> {
    let Some(raw) = issuer.iter_extensions().find(|raw| raw.oid == OID_X509_EXT_NAME_CONSTRAINTS) else {
        return Ok(None);
    };
    // The parser drops a list that it cannot read, which would lift the constraint.
    let is_whole = |parsed: &&NameConstraints<'_>| {
        let lists = [&parsed.permitted_subtrees, &parsed.excluded_subtrees].into_iter().flatten();
        der::sequence(raw.value).is_some_and(|raw| raw.len() == lists.clone().count())
            && !lists.flatten().any(|subtree| matches!(subtree.base, GeneralName::Invalid(..)))
    };
    let parsed = extension!(issuer, NameConstraints).filter(is_whole);
    parsed.map(Some).ok_or_else(|| issuer.flaw("has malformed name constraints"))
}

fn check_certificate(
    certificate: &Certificate<'_>,
    constraints: &NameConstraints<'_>,
    checks_common_name: bool,
) -> Result<(), Refusal> {
    let subject = certificate.subject();
    let common = x500::common_name(subject).filter(|_| checks_common_name).unwrap_or_default();
    let address = common.parse().ok().map(names::octets);
    let mut all = match extension!(certificate, SubjectAlternativeName) {
        Some(alternatives) => alternatives.general_names.clone(),
        None => {
            subject.iter_email().filter_map(|mail| mail.as_str().ok()).map(GeneralName::RFC822Name).collect()
        }
    };
    // Without an alternative name of its kind, the CN names the host.
    let host = match &address {
        Some(address) => Some(GeneralName::IPAddress(address)),
        None => looks_like_host(&common).then_some(GeneralName::DNSName(&common)),
    };
    all.extend(host.filter(|host| !all.iter().any(|name| discriminant(name) == discriminant(host))));
    all.extend(subject.iter().next().map(|_| GeneralName::DirectoryName(subject.clone())));
    match all.iter().find(|name| !is_allowed(name, constraints)) {
        Some(name) => {
            let name = match name {
                GeneralName::DNSName(text) | GeneralName::RFC822Name(text) | GeneralName::URI(text) => text,
                GeneralName::IPAddress(_) => "an IP address",
                GeneralName::DirectoryName(_) => "a distinguished name",
                _ => "a name",
            };
            Err(certificate
                .flaw(&format!("has {}, which the name constraints of its CA forbid", printable(name))))
        }
        None => Ok(()),
    }
}

fn looks_like_host(name: &str) -> bool {
    let others = if name.contains('.') { ".-_*" } else { "-*" };
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
}

fn is_allowed(name: &GeneralName<'_>, constraints: &NameConstraints<'_>) -> bool {
    let verdicts = |subtrees: &Option<Vec<GeneralSubtree<'_>>>, is_excluding| -> Vec<Option<bool>> {
        let of_kind =
            subtrees.iter().flatten().filter(|subtree| discriminant(&subtree.base) == discriminant(name));
        of_kind.map(|subtree| is_within(name, &subtree.base, is_excluding)).collect()
    };
    let permitted = verdicts(&constraints.permitted_subtrees, false);
    !matches!(name, GeneralName::Invalid(..))
        && (permitted.is_empty() || permitted.contains(&Some(true)))
        && verdicts(&constraints.excluded_subtrees, true)
            .iter()
            .all(|is_excluded| *is_excluded == Some(false))
}

/// `None` if the two cannot be compared. With `is_excluding`, a wildcard is within a subtree if any of its hosts may be.
fn is_within(name: &GeneralName<'_>, base: &GeneralName<'_>, is_excluding: bool) -> Option<bool> {
    use GeneralName::{DNSName, DirectoryName, IPAddress, RFC822Name, URI};
    Some(match (name, base) {
        (DNSName(name), DNSName(base)) => {
            let mut labels = name.trim_end_matches('.').rsplit('.');
            let matches = |label: &str, wanted: &str| {
                label.eq_ignore_ascii_case(wanted) || (is_excluding && names::covers(label, wanted))
            };
            // An empty label, as in `.example.com`, stands for any label.
            let is_next =
                |wanted: &str| labels.next().is_some_and(|label| wanted.is_empty() || matches(label, wanted));
            base.trim_end_matches('.').rsplit('.').all(is_next)
        }
        (RFC822Name(name), RFC822Name(base)) if base.contains('@') => name.eq_ignore_ascii_case(base),
        (RFC822Name(name), RFC822Name(base)) => is_host_within(name.rsplit_once('@')?.1, base),
        (URI(name), URI(base)) => {
            let authority = name.split_once("://")?.1.split(['/', '?', '#']).next()?;
            is_host_within(authority.rsplit('@').next()?.split(':').next()?, base)
        }
        (IPAddress(address), IPAddress(base)) if [8, 32].contains(&base.len()) => {
            let (network, mask) = base.split_at(base.len() / 2);
            address.len() == mask.len()
                && address
                    .iter()
                    .zip(network)
                    .zip(mask)
                    .all(|((own, network), mask)| (own ^ network) & mask == 0)
        }
        (DirectoryName(name), DirectoryName(base)) => {
            x500::canonical(name).starts_with(&x500::canonical(base))
        }
        _ => return None,
    })
}

/// `example.com` is that host only, and `.example.com` every host below it.
fn is_host_within(host: &str, base: &str) -> bool {
    let (host, base) = (host.to_ascii_lowercase(), base.to_ascii_lowercase());
    if base.starts_with('.') || base.is_empty() { host.ends_with(&base) } else { host == base }
}
