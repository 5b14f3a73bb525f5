//! Certificates for clients: those of `tls client`, and the one with which zkctl's own commands connect.

use super::authority::{Holder, VALID_DAYS, expiry};
use super::keyring::Keyring;
use super::{allows_weak, check_client_name, given, invalid, issue_to, no_authority, own_place, trust};
use crate::base::clock::unix_seconds;
use crate::base::failure::{Failure, exit};
use crate::features::audited::unattended_facts;
use crate::inventory::tls::{Certificates, own_authority};
use crate::inventory::{Ensemble, Inventory};
use crate::planner::goal::Certificate;
use crate::runner::job::Context;
use zkctl_client::Tls;
use zkctl_proto::config::{Store, TlsSettings};
use zkctl_proto::time::rfc3339;

/// The name in the client certificate of zkctl's own commands.
const OWN_NAME: &str = "zkctl";

/// A client's key and certificate, and the CA certificate, as PEM.
pub struct ClientCertificate {
    pub pem: String,
    pub authority: String,
    /// The client's identity in ACLs.
    pub subject: String,
}

impl ClientCertificate {
    /// In seconds since 1970.
    pub fn expires(&self) -> u64 {
        expiry(&self.pem).unwrap_or_default()
    }
}

/// `tls client`: a certificate for a client of the inventory's ensemble, valid for at most `VALID_DAYS`.
pub async fn client_certificate(
    context: &Context,
    name: &str,
    days: u64,
) -> Result<ClientCertificate, Failure> {
    let (_, inventory) = context.inventory()?;
    check_client_name(name)?;
    let made = of_client(&inventory.ensemble, name, days)?;
    if days < VALID_DAYS {
        refuse_if_revoked(context, &inventory, &made).await?;
    }
    Ok(made)
}

/// The servers tell a revoked certificate by its subject and its expiry. A new one with a short lifetime may expire before the revoked
/// ones, and would count as one of them.
async fn refuse_if_revoked(
    context: &Context,
    inventory: &Inventory,
    made: &ClientCertificate,
) -> Result<(), Failure> {
    let (views, subject) = (unattended_facts(context, inventory).await, &made.subject);
    if views.iter().all(|view| view.facts.is_err()) {
        context.warning(format!(
            "no host could be asked whether {subject} was revoked within the last year; if it was, the servers may refuse \
             this certificate, but not one that is made without --days"
        ));
    }
    match trust::revoked(&views, unix_seconds()).get(subject) {
        Some(until) if made.expires() <= *until => {
            let what = format!(
                "{subject} was revoked, so the servers refuse each certificate of that name that expires by {}",
                rfc3339(*until)
            );
            Err(Failure::new(exit::FAILED, what).next("give the client another name, or leave out --days"))
        }
        _ => Ok(()),
    }
}

fn of_client(ensemble: &Ensemble, name: &str, days: u64) -> Result<ClientCertificate, Failure> {
    let place = own_place(ensemble, "issue the client's certificate with the same CA")?;
    for_client(&Keyring::read(ensemble, place)?.ok_or_else(|| no_authority(ensemble, place))?, name, days)
}

/// During a rotation, the files work at each of its stages and after it.
fn for_client(keyring: &Keyring, name: &str, days: u64) -> Result<ClientCertificate, Failure> {
    let pem = issue_to(&keyring.newest, Holder::Client(name, days), unix_seconds())?;
    let pem = pem + &keyring.cross_certificate().unwrap_or_default();
    Ok(ClientCertificate { pem, authority: keyring.certificates(), subject: format!("CN={name}") })
}

/// TLS settings with a certificate for zkctl's own client. `None` if the inventory has no `tls` and no earlier deploy left a CA
/// file.
pub(crate) fn own_tls(ensemble: &Ensemble) -> Result<Option<Tls>, Failure> {
    let certificate = match (ensemble.tls.as_ref().map(|tls| &tls.certificates), ensemble.nodes.first()) {
        (Some(Certificates::Given { cert, key, ca }), Some(node)) => {
            let Certificate { authority, new } = given(ensemble, node, [key, cert, ca])?;
            let pem = new.map(|(pem, _)| pem).unwrap_or_default();
            ClientCertificate { pem, authority, subject: String::new() }
        }
        (Some(_), _) => of_client(ensemble, OWN_NAME, VALID_DAYS)?,
        (None, _) => match Keyring::read(ensemble, &own_authority(&ensemble.name))? {
            Some(keyring) => for_client(&keyring, OWN_NAME, VALID_DAYS)?,
            None => return Ok(None),
        },
    };
    let store = |name: &str| Store { location: name.into(), ..Store::default() };
    let settings = TlsSettings {
        key_store: store("client.pem"),
        trust_store: store("ca.pem"),
        allows_weak: ensemble.nodes.iter().any(allows_weak),
        ..TlsSettings::default()
    };
    let read = |name: &str| {
        let pem = if name == "ca.pem" { &certificate.authority } else { &certificate.pem };
        Ok(pem.clone().into_bytes())
    };
    Tls::load(&settings, &read).map(Some).map_err(|why| invalid(format!("tls: {why}")))
}
