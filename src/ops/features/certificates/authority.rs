//! The cluster's certificate authority (CA), which issues server and client certificates.
//!
//! The callers store the CA's key and decide which servers need a certificate.

use std::time::Duration;

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, DnValue, Error, IsCa, Issuer, KeyPair, KeyUsagePurpose,
    date_time_ymd,
};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::base::pem::certificates_in;
use crate::hosts::agent::sha256;
use zkctl_security::{check_identity, check_names, plain_pem, subject, validity};

const DAY: u64 = 24 * 60 * 60;
/// Validity period of server certificates, and the longest one of client certificates. A revocation covers the certificates that
/// expire within this period, so a longer one would escape it.
pub const VALID_DAYS: u64 = 365;
/// With fewer days left, a certificate is renewed even if some clients do not trust the new one yet.
const LAST_DAYS: u64 = 30;
const AUTHORITY_VALID_DAYS: u64 = 20 * 365;

/// The subject of a certificate.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Holder<'a> {
    /// A node's name, and the host names and addresses that its certificate must cover.
    Server(&'a str, &'a [String]),
    /// A client's name, and for how many days its certificate is valid.
    Client(&'a str, u64),
}

/// A CA with its private key.
pub(crate) struct Authority {
    cluster: String,
    issuer: Issuer<'static, KeyPair>,
    /// The CA certificate, as PEM.
    certificate: String,
}

impl Authority {
    /// Creates a CA. Also returns its key and certificate as PEM, for the caller to store.
    pub(crate) fn create(cluster: &str, now: u64) -> Result<(Authority, String), Error> {
        let key = KeyPair::generate()?;
        let params = authority_params(cluster, &format!("{cluster} authority"), now)?;
        let certificate = params.self_signed(&key)?.pem();
        let text = format!("{}{certificate}", key.serialize_pem());
        let issuer = Issuer::new(params, key);
        Ok((Authority { cluster: cluster.to_owned(), issuer, certificate }, text))
    }

    /// Creates a CA to replace another, and returns its key and certificate as PEM.
    pub(super) fn successor(cluster: &str, now: u64) -> Result<String, Error> {
        let key = KeyPair::generate()?;
        let certificate =
            authority_params(cluster, &successor_name(cluster, &key), now)?.self_signed(&key)?;
        Ok(format!("{}{}", key.serialize_pem(), certificate.pem()))
    }

    /// A certificate for the name and key of a CA that `successor` has created, signed by this one.
    pub(super) fn cross_sign(&self, new: &Authority, now: u64) -> Result<String, Error> {
        let key = new.issuer.key();
        let mut params = authority_params(&new.cluster, &successor_name(&new.cluster, key), now)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.use_authority_key_identifier_extension = true;
        Ok(params.signed_by(key, &self.issuer)?.pem())
    }

    /// False if this CA is known to be younger than every certificate that expires until then.
    pub(super) fn may_have_issued(&self, expires: u64) -> bool {
        let created = || {
            let own = CertificateDer::from_pem_slice(self.certificate.as_bytes()).ok()?;
            let is_ours = subject(&own)?.contains(&successor_name(&self.cluster, self.issuer.key()));
            validity(&own).filter(|_| is_ours)?.end.checked_sub(AUTHORITY_VALID_DAYS * DAY)
        };
        created().is_none_or(|created| expiry_if_issued(created) <= expires)
    }

    /// Loads a CA from the PEM text that `create` returned.
    pub(crate) fn read(cluster: &str, text: &str) -> Result<Authority, String> {
        let text = &plain_pem(text.as_bytes())?;
        let key = PrivateKeyDer::from_pem_slice(text.as_bytes());
        let key = key.map_err(|_| "it contains no private key in PEM format")?;
        let key = KeyPair::try_from(&key).or(Err("its key is corrupt, or of an unknown kind"))?;
        let certificate = certificates_in(text);
        let issuer = Issuer::from_ca_cert_pem(&certificate, key);
        let issuer = issuer.map_err(|_| "it contains no CA certificate in PEM format")?;
        check_identity(text, &certificate, false)?;
        Ok(Authority { cluster: cluster.to_owned(), issuer, certificate })
    }

    pub(crate) fn certificate(&self) -> &str {
        &self.certificate
    }

    /// Issues a new private key and certificate, as PEM.
    pub(crate) fn issue(&self, holder: Holder<'_>, now: u64) -> Result<String, Error> {
        // Without a subject alternative name, a certificate is valid for the host in its subject, so a client named `zk1`
        // could impersonate that server. A client's subject has only a CN: ZooKeeper shells cannot parse an ACL whose
        // subject contains a comma.
        let (cluster, name, hosts, usages) = match holder {
            Holder::Server(name, hosts) => {
                (Some(self.cluster.as_str()), name, hosts.to_vec(), vec![ServerAuth, ClientAuth])
            }
            Holder::Client(name, _) => (None, name, vec![format!("{name}.client.invalid")], vec![ClientAuth]),
        };
        let key = KeyPair::generate()?;
        let mut params = params(cluster, name, hosts)?;
        valid_for(&mut params, now, if let Holder::Client(_, days) = holder { days } else { VALID_DAYS });
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = usages;
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        Ok(format!("{}{certificate}", key.serialize_pem()))
    }
}

/// When a server or client certificate expires that is issued at this time.
pub(super) fn expiry_if_issued(at: u64) -> u64 {
    at + VALID_DAYS * DAY
}

/// The issue time for a certificate that must expire after `revoked_until`. It is `now`, unless the revocation was made in this
/// second, or on a machine whose clock is ahead by up to a day.
pub(super) fn issue_time_after(revoked_until: u64, now: u64) -> u64 {
    (revoked_until.saturating_sub(VALID_DAYS * DAY) + 1).clamp(now, now + DAY)
}

/// When the first certificate in a PEM text expires.
pub(super) fn expiry(pem: &str) -> Option<u64> {
    Some(validity(&CertificateDer::from_pem_slice(pem.as_bytes()).ok()?)?.end)
}

/// The subject of a node's certificates.
pub(super) fn node_subject(cluster: &str, node: &str) -> String {
    format!("CN={node},O={cluster}")
}

/// Each CA has its own name: Apache ZooKeeper keeps one certificate for each subject of a PEM file.
fn successor_name(cluster: &str, key: &KeyPair) -> String {
    format!("{cluster} authority {}", &sha256(key.public_key_raw())[..8])
}

fn authority_params(cluster: &str, name: &str, now: u64) -> Result<CertificateParams, Error> {
    let mut params = params(Some(cluster), name, Vec::new())?;
    valid_for(&mut params, now, AUTHORITY_VALID_DAYS);
    // The one CA below it is its successor (`cross_sign`).
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

fn params(cluster: Option<&str>, name: &str, hosts: Vec<String>) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = rcgen::DistinguishedName::new();
    if let Some(cluster) = cluster {
        params.distinguished_name.push(DnType::OrganizationName, DnValue::Utf8String(cluster.to_owned()));
    }
    params.distinguished_name.push(DnType::CommonName, DnValue::Utf8String(name.to_owned()));
    Ok(params)
}

fn valid_for(params: &mut CertificateParams, now: u64, days: u64) {
    let at = |seconds| date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds);
    // Backdated, so that it is already valid on servers whose clocks are behind the operator's.
    params.not_before = date_time_ymd(2020, 1, 1);
    params.not_after = at(now + days * DAY);
}

/// Why the first certificate in this PEM file must be renewed; `None` if it is still good.
pub(crate) fn reason_to_renew(pem: &str, hosts: &[String], now: u64) -> Option<String> {
    reason_within(VALID_DAYS * DAY / 2, pem, hosts, now)
}

/// Like `reason_to_renew`, but a certificate that works is kept until its last days.
pub(super) fn urgent_reason_to_renew(pem: &str, hosts: &[String], now: u64) -> Option<String> {
    reason_within(LAST_DAYS * DAY, pem, hosts, now)
}

/// Why the certificate does not serve these hosts for `seconds` more.
fn reason_within(seconds: u64, pem: &str, hosts: &[String], now: u64) -> Option<String> {
    let Ok(certificate) = CertificateDer::from_pem_slice(pem.as_bytes()) else {
        return Some("it has no certificate yet".into());
    };
    if let Some(host) =
        hosts.iter().find(|host| check_names(&certificate, std::slice::from_ref(host)).is_err())
    {
        return Some(format!("its certificate does not name {host}"));
    }
    let left = validity(&certificate)?.end.saturating_sub(now);
    (left < seconds).then(|| match left / DAY {
        0 if left == 0 => "its certificate has expired".into(),
        days => format!("its certificate expires in {days} days"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::pem::seconds_left;

    const NOW: u64 = 1_800_000_000;

    fn certificate(pem: &str) -> CertificateDer<'static> {
        CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()
    }

    #[test]
    fn an_authority_is_kept_as_text() {
        let (authority, text) = Authority::create("prod", NOW).unwrap();
        let again = Authority::read("prod", &text).unwrap();
        assert_eq!(again.certificate(), authority.certificate());
        assert!(!again.certificate().contains("PRIVATE"));
        for (text, why) in [
            ("", "it contains no private key"),
            (authority.certificate(), "it contains no private key"),
            (text.split("-----BEGIN CERT").next().unwrap(), "it contains no CA certificate"),
        ] {
            assert!(Authority::read("prod", text).err().unwrap().starts_with(why));
        }
    }

    #[test]
    fn a_server_is_named_by_its_hosts_and_a_client_by_none() {
        let (authority, _) = Authority::create("prod", NOW).unwrap();
        let hosts = ["zk1.example".to_owned(), "10.0.0.1".to_owned()];
        let server = authority.issue(Holder::Server("zk1", &hosts), NOW).unwrap();
        for host in &hosts {
            assert_eq!(check_names(&certificate(&server), std::slice::from_ref(host)), Ok(()));
        }
        let client = authority.issue(Holder::Client("zk1.example", VALID_DAYS), NOW).unwrap();
        assert!(check_names(&certificate(&client), &hosts).is_err());
        assert_eq!(subject(&certificate(&client)).unwrap(), "CN=zk1.example");
    }

    #[test]
    fn certificates_are_renewed_from_half_of_their_life_on() {
        let (authority, _) = Authority::create("prod", NOW).unwrap();
        let hosts = ["10.0.0.1".to_owned()];
        let pem = authority.issue(Holder::Server("zk1", &hosts), NOW).unwrap();
        let reason = |days: u64, hosts: &[String]| reason_to_renew(&pem, hosts, NOW + days * DAY);
        assert_eq!(reason(0, &hosts), None);
        assert_eq!(reason(180, &hosts), None);
        assert_eq!(reason(184, &hosts).unwrap(), "its certificate expires in 181 days");
        assert_eq!(reason(366, &hosts).unwrap(), "its certificate has expired");
        assert_eq!(reason(0, &["zk2".into()]).unwrap(), "its certificate does not name zk2");
        assert_eq!(reason_to_renew("", &hosts, NOW).unwrap(), "it has no certificate yet");
        let urgent = |days: u64| urgent_reason_to_renew(&pem, &hosts, NOW + days * DAY);
        assert_eq!((urgent(334), urgent(336).unwrap()), (None, "its certificate expires in 29 days".into()));
        assert_eq!(seconds_left(&pem, NOW + 365 * DAY), Some(0));
    }
}
