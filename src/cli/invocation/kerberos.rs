//! The flags with which commands authenticate by Kerberos, and the principals of the servers.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use clap::Args;

use crate::sasl::{HOST, initiator, principal_of};
use zkctl_client::Sasl;
use zkctl_gssapi::{Cause, Error, Initiator, canonical_name};

/// Each flag turns Kerberos on.
#[derive(Args)]
#[group(id = "Kerberos", multiple = true, conflicts_with = "user")]
pub(super) struct Kerberos {
    /// Authenticate with the Kerberos ticket from kinit. This is the default if the inventory sets `kerberos`
    #[arg(long)]
    kerberos: bool,
    /// Authenticate with this Kerberos keytab instead of a ticket from kinit
    #[arg(long, value_name = "FILE")]
    keytab: Option<PathBuf>,
    /// Your Kerberos principal; by default the principal in the ticket cache, or the first one in the keytab
    #[arg(long, value_name = "NAME")]
    principal: Option<String>,
    /// The servers' Kerberos principal; by default the inventory's, or zookeeper/_HOST
    #[arg(long, value_name = "NAME")]
    server_principal: Option<String>,
}

impl Kerberos {
    pub(super) fn is_asked_for(&self) -> bool {
        self.kerberos || self.keytab.is_some() || self.principal.is_some() || self.server_principal.is_some()
    }

    pub(super) fn initiator(&self) -> Result<Initiator, Error> {
        initiator(self.keytab.as_deref(), self.principal.clone())
    }

    /// `known` has the principals of the inventory's hosts. For another host, `_HOST` is its name as given or, if the KDC does not know
    /// that, its canonical name.
    pub(super) fn sasl(&self, initiator: Initiator, known: BTreeMap<String, String>) -> Sasl {
        let known = Mutex::new(if self.server_principal.is_some() { BTreeMap::new() } else { known });
        let pattern = self.server_principal.clone().unwrap_or_else(|| format!("zookeeper/{HOST}"));
        Sasl::kerberos(initiator.clone(), move |host| {
            let known = || known.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(principal) = known().get(host) {
                return principal.clone();
            }
            let of = |host: &str| principal_of(&pattern, host);
            if !pattern.contains(HOST) {
                return pattern.clone();
            }
            // The host's principal is looked for again until the KDC has confirmed it.
            let mut principal = of(host);
            let mut ticket = initiator.renew(&principal);
            if ticket.as_ref().is_err_and(|error| error.cause == Cause::UnknownService)
                && let Some(canonical) =
                    canonical_name(host).ok().map(|name| of(&name)).filter(|name| *name != principal)
            {
                (ticket, principal) = (initiator.renew(&canonical), canonical);
            }
            if ticket.is_ok() {
                known().insert(host.to_owned(), principal.clone());
            }
            principal
        })
    }
}
