//! The secret that `tls.authority` names. It holds one CA, and during a rotation the old one, a marker line and the new one.

use std::path::PathBuf;

use super::authority::{Authority, Holder};
use super::{base, invalid, issue_to};
use crate::base::clock::unix_seconds;
use crate::base::failure::Failure;
use crate::base::pem::{NEXT_AUTHORITY, certificates_in};
use crate::base::planted::{self, Planted};
use crate::inventory::tls::own_authority;
use crate::inventory::{Ensemble, secrets};
use zkctl_security::{allows_intermediates, check_chain, pem_certificates, plain_pem};

/// The last two CAs of the secret. It has no `Debug`, because it holds keys.
pub(super) struct Keyring {
    pub(super) newest: Authority,
    /// The key and certificate of `newest`.
    pub(super) newest_text: String,
    /// The certificates of the CA before it.
    pub(super) previous: Option<String>,
    /// Absent also if its key was lost.
    previous_key: Option<Authority>,
}

impl Keyring {
    pub(super) fn parse(cluster: &str, text: &str) -> Result<Keyring, String> {
        let mut parts = text.rsplit(NEXT_AUTHORITY).filter(|part| part.contains("-BEGIN"));
        let (last, before) = (parts.next().unwrap_or(text), parts.next());
        let previous = before.map(|text| plain_pem(text.as_bytes())).transpose()?;
        Ok(Keyring {
            newest: Authority::read(cluster, last)?,
            newest_text: format!("{}\n", last.trim()),
            previous: previous.as_deref().map(certificates_in),
            previous_key: before.and_then(|text| Authority::read(cluster, text).ok()),
        })
    }

    /// Loads the secret at `place`. `None` if its file does not exist.
    pub(super) fn read(ensemble: &Ensemble, place: &str) -> Result<Option<Keyring>, Failure> {
        if file_of(ensemble, place).is_some_and(|file| matches!(file.try_exists(), Ok(false))) {
            return Ok(None);
        }
        let failed = |why: String| {
            invalid(format!("tls: the certificate authority in `{place}` cannot be used: {why}"))
        };
        if let Some(planted) = planted_default(ensemble, place) {
            return Err(failed(planted.to_string())
                .next("remove that file, or keep the inventory in a directory of your own"));
        }
        let text = secrets::text_at(place, &base(ensemble)).map_err(failed)?.unwrap_or_default();
        Keyring::parse(&ensemble.name, &text).map(Some).map_err(failed)
    }

    /// Whether one of its CAs has these certificates.
    pub(super) fn knows(&self, certificates: &str) -> bool {
        self.newest.certificate() == certificates || self.previous.as_deref() == Some(certificates)
    }

    /// The CA with these certificates, if its key is here.
    pub(super) fn signer(&self, certificates: &str) -> Option<&Authority> {
        [&self.newest].into_iter().chain(&self.previous_key).find(|ca| ca.certificate() == certificates)
    }

    /// What a client must trust.
    pub(super) fn certificates(&self) -> String {
        format!("{}{}", self.previous.as_deref().unwrap_or_default(), self.newest.certificate())
    }

    /// The new CA's certificate, signed by the old CA. With it, zkctl's and Apache's servers accept the new CA's certificates
    /// before they trust it.
    pub(super) fn cross_certificate(&self) -> Option<String> {
        let (old, now) = (self.previous_key.as_ref()?, unix_seconds());
        let cross = old.cross_sign(&self.newest, now).ok()?;
        // It is of no use for a new CA that zkctl has not named.
        let sample = issue_to(&self.newest, Holder::Server("sample", &[]), now).ok()?;
        check_chain(&(sample + &cross), old.certificate()).is_ok().then_some(cross)
    }

    /// The cross certificate, if all clients accept it. OpenSSL does not if the old CA has the path length 0, as those of
    /// release 0.1.0 have.
    pub(super) fn bridge(&self) -> Option<String> {
        let old = pem_certificates(self.previous.as_ref()?.as_bytes()).ok()?;
        self.cross_certificate().filter(|_| old.iter().all(allows_intermediates))
    }
}

/// The inventory does not name the default CA file, so another user could put one beside it, and then issue certificates.
fn planted_default(ensemble: &Ensemble, place: &str) -> Option<Planted> {
    let name = place.strip_prefix("file:").filter(|_| place == own_authority(&ensemble.name))?;
    planted::beside(&ensemble.file, &base(ensemble), name.as_ref())
}

/// The file of a `file:` reference.
pub(super) fn file_of(ensemble: &Ensemble, place: &str) -> Option<PathBuf> {
    place.strip_prefix("file:").map(|file| base(ensemble).join(file))
}
