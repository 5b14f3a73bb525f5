//! Name constraints (RFC 5280, 4.2.1.10): the names for which a CA may issue certificates.
//!
//! DNS names, addresses, e-mail addresses, URIs and directory names are compared. A constraint of another kind refuses every
//! certificate that has a name of that kind.

use std::mem::discriminant;
use std::net::Ipv4Addr;
use x509_parser::asn1_rs::Any;
use x509_parser::extensions::{GeneralName, GeneralSubtree, NameConstraints};
use x509_parser::oid_registry::OID_X509_EXT_NAME_CONSTRAINTS;

use super::certificate::{Certificate, extension};
use super::refusal::{ChainError, printable};
use super::{der, general_names, names, x500};

/// How an IPv4 address begins when it is written as one of IPv6.
const IPV4_MAPPED: [u8; 12] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff];

/// Checks each certificate of a path against the constraints of all above it.
pub(super) fn check(path: &[&Certificate<'_>]) -> Result<(), ChainError> {
    for (level, issuer) in path.iter().enumerate().skip(1) {
        let Some(constraints) = constraints_of(issuer)? else { continue };
        // Java ignores the anchor's constraints, and under them a client may have any CN.
        let checks_common_name = level + 1 < path.len();
        for (below, certificate) in path[..level].iter().enumerate() {
            if below == 0 || !certificate.is_self_issued() {
                check_certificate(certificate, constraints, checks_common_name)?;
            }
            if let Some(own) =
                constraints_of(certificate).ok().flatten().filter(|_| below > 0 && checks_common_name)
            {
                let flaw = "permits only names that the name constraints of its CA forbid";
                certificate.require(!are_disjoint(own, constraints), flaw)?;
            }
        }
    }
    Ok(())
}

/// Whether both permit e-mail addresses, URIs or IP addresses, and none in common. Java fails on such a chain.
fn are_disjoint(one: &NameConstraints<'_>, other: &NameConstraints<'_>) -> bool {
    use GeneralName::{IPAddress, RFC822Name, URI};
    let narrows = |narrow: &GeneralName<'_>, wide: &GeneralName<'_>| match (narrow, wide) {
        (RFC822Name(narrow), RFC822Name(wide)) | (URI(narrow), URI(wide)) => {
            narrow.eq_ignore_ascii_case(wide)
                || is_host_within(narrow.rsplit('@').next().unwrap_or_default(), wide)
        }
        (IPAddress(range), _) => is_within(&IPAddress(&range[..range.len() / 2]), wide, false) == Some(true),
        _ => true,
    };
    let of_kind =
        |all: &NameConstraints<'_>, kind: &GeneralName<'_>, test: &dyn Fn(&GeneralName<'_>) -> bool| {
            let mut bases = all.permitted_subtrees.iter().flatten().map(|subtree| &subtree.base);
            bases.any(|base| discriminant(base) == discriminant(kind) && test(base))
        };
    one.permitted_subtrees.iter().flatten().any(|GeneralSubtree { base: kind }| {
        let meets = |a: &GeneralName<'_>| of_kind(other, kind, &|b| narrows(a, b) || narrows(b, a));
        of_kind(other, kind, &|_| true) && !of_kind(one, kind, &meets)
    })
}

fn constraints_of<'a>(issuer: &'a Certificate<'_>) -> Result<Option<&'a NameConstraints<'a>>, ChainError> {
    let Some(raw) = issuer.iter_extensions().find(|raw| raw.oid == OID_X509_EXT_NAME_CONSTRAINTS) else {
        return Ok(None);
    };
    // The parser drops a list that it cannot read, which would lift the constraint.
    let is_whole = |parsed: &&NameConstraints<'_>| {
        let lists = [&parsed.permitted_subtrees, &parsed.excluded_subtrees].into_iter().flatten();
        der::sequence(raw.value).is_some_and(|raw| raw.len() == lists.clone().count())
            && !lists.flatten().any(|subtree| matches!(subtree.base, GeneralName::Invalid(..)))
    };
    let lists = der::sequence(raw.value).unwrap_or_default();
    let subtrees = lists.iter().filter_map(|list| der::elements(list.content)).flatten();
    let mut distances =
        subtrees.filter_map(|subtree| der::sequence(subtree.whole)).flat_map(|all| all.into_iter().skip(1));
    // Only the default, a minimum of 0, is supported.
    let is_plain = distances.all(|distance| distance.whole == [0x80, 1, 0]);
    issuer.require(is_plain, "has a name constraint with a minimum or maximum, which Java refuses too")?;
    let parsed = extension!(issuer, NameConstraints).filter(is_whole);
    parsed.map(Some).ok_or_else(|| issuer.flaw("has malformed name constraints"))
}

fn check_certificate(
    certificate: &Certificate<'_>,
    constraints: &NameConstraints<'_>,
    checks_common_name: bool,
) -> Result<(), ChainError> {
    let subject = certificate.subject();
    let common = subject.iter_common_name().last().filter(|_| checks_common_name);
    let common = common.map(|name| text_of(name.attr_value())).unwrap_or_default();
    let address = general_names::address_in(&common).map(names::octets);
    let mails: Vec<String> = subject.iter_email().map(|mail| text_of(mail.attr_value())).collect();
    let mut all = extension!(certificate, SubjectAlternativeName)
        .map_or(Vec::new(), |names| names.general_names.clone());
    // Java skips an extension in which one name is malformed.
    let has_alternatives = general_names::are_valid(&all);
    // Without an alternative name of its kind, the CN names the host.
    let host = match &address {
        Some(address) => Some(GeneralName::IPAddress(address)),
        None => looks_like_host(&common).then_some(GeneralName::DNSName(&common)),
    };
    all.extend(host.filter(|host| {
        !has_alternatives || !all.iter().any(|name| discriminant(name) == discriminant(host))
    }));
    all.extend(mails.iter().filter(|_| !has_alternatives).map(|mail| GeneralName::RFC822Name(mail)));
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

/// The text of a string of any type. Of a UniversalString, only what is ASCII comes out right, which is enough for a host.
fn text_of(value: &Any<'_>) -> String {
    x500::string(value).unwrap_or_else(|| {
        value.data.iter().filter(|byte| **byte != 0).map(|byte| char::from(*byte)).collect()
    })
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

/// `None` if the two cannot be compared. With `is_excluding`, a name is within a subtree if any reading of the two says so.
fn is_within(name: &GeneralName<'_>, base: &GeneralName<'_>, is_excluding: bool) -> Option<bool> {
    use GeneralName::{DNSName, DirectoryName, IPAddress, RFC822Name, URI};
    Some(match (name, base) {
        (DNSName(""), _) => return None,
        (_, DNSName("") | RFC822Name("") | URI("")) => is_excluding,
        (DNSName(name), DNSName(base)) if !is_excluding => {
            is_host_within(name, base) || is_host_within(name, &format!(".{base}"))
        }
        (DNSName(name), DNSName(base)) => {
            let mut labels = name.trim_end_matches('.').rsplit('.');
            let matches = |label: &str, wanted: &str| {
                label.eq_ignore_ascii_case(wanted) || names::covers(label, wanted)
            };
            // An empty label, as in `.example.com`, stands for any label.
            let is_next =
                |wanted: &str| labels.next().is_some_and(|label| wanted.is_empty() || matches(label, wanted));
            base.trim_end_matches('.').rsplit('.').all(is_next)
        }
        (RFC822Name(name), RFC822Name(base)) if base.contains('@') => name.eq_ignore_ascii_case(base),
        (RFC822Name(name), RFC822Name(base)) => is_host_within(name.rsplit_once('@')?.1, base),
        (URI(name), URI(base)) => {
            is_host_within(general_names::host_of(name).filter(|host| is_uri_host(host))?, base)
        }
        (IPAddress(address), IPAddress(base))
            if [4, 16].contains(&address.len()) && [8, 32].contains(&base.len()) =>
        {
            let (network, mask) = base.split_at(base.len() / 2);
            let fits = |address: &[u8]| {
                let mut bytes = address.iter().zip(network).zip(mask);
                // Java 17.0.15 excludes an IPv6 address that begins like an excluded IPv4 network. Every Java lets a network with
                // bits outside its mask match nothing.
                (address.len() == mask.len() || is_excluding && address.len() > mask.len())
                    && bytes.all(|((own, network), mask)| {
                        own & mask == if is_excluding { network & mask } else { *network }
                    })
            };
            match address.strip_prefix(&IPV4_MAPPED) {
                Some(short) if is_excluding => fits(address) || fits(short),
                _ => fits(address),
            }
        }
        (DirectoryName(name), DirectoryName(base)) => {
            x500::canonical(name).starts_with(&x500::canonical(base))
        }
        _ => return None,
    })
}

/// Java finds no host in a URI where a label ends with a hyphen, or where the last of several begins with a digit.
fn is_uri_host(host: &str) -> bool {
    let is_numbered =
        host.rsplit_once('.').is_some_and(|(_, last)| last.starts_with(|c: char| c.is_ascii_digit()));
    general_names::is_host(host)
        && !host.split('.').any(|label| label.ends_with('-'))
        && (!is_numbered || host.parse::<Ipv4Addr>().is_ok())
}

/// `example.com` is that host only, and `.example.com` every host below it.
fn is_host_within(host: &str, base: &str) -> bool {
    let (host, base) = (host.to_ascii_lowercase(), base.to_ascii_lowercase());
    if base.starts_with('.') { host.ends_with(&base) } else { host == base }
}
