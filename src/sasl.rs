//! The SASL mechanisms of the client. They are put together here, since the client's crate may not use the server's.

use std::hash::{BuildHasher as _, RandomState};
use std::path::Path;

use zkctl_client::{ClientError, Sasl};
use zkctl_core::auth::digest_md5::{CLIENTS, respond};
use zkctl_gssapi::{Credentials, Initiator, Library};

/// DIGEST-MD5, for a user in the `Server` section of the servers' JAAS file.
pub fn digest_md5(user: &str, password: &str) -> Sasl {
    let (user, password) = (user.to_owned(), password.to_owned());
    Sasl::new(move |challenge| {
        // The keys of these hashers come from the kernel's random source.
        let cnonce = [0, 1].map(|part| format!("{:016x}", RandomState::new().hash_one(part))).concat();
        respond(CLIENTS, (&user, &password), &cnonce, challenge)
    })
}

/// Kerberos, with a keytab's first principal, or else with the ticket from kinit. In `server_principal`, such as `zookeeper/_HOST`,
/// `_HOST` stands for a server's name in the server list.
pub fn kerberos(keytab: Option<&Path>, server_principal: &str) -> Result<Sasl, ClientError> {
    let initiator = initiator(keytab, None).map_err(|error| ClientError::Refused(error.to_string()))?;
    let pattern = server_principal.to_owned();
    Ok(Sasl::kerberos(initiator, move |host| principal_of(&pattern, host)))
}

pub(crate) const HOST: &str = "_HOST";

pub(crate) fn principal_of(pattern: &str, host: &str) -> String {
    pattern.replace(HOST, &host.trim_end_matches('.').to_lowercase())
}

/// Loads the library and checks the keytab. Asks no KDC.
pub(crate) fn initiator(
    keytab: Option<&Path>,
    principal: Option<String>,
) -> Result<Initiator, zkctl_gssapi::Error> {
    let library = Library::load(None)?;
    let credentials = match keytab {
        Some(path) => {
            library.checked_keytab(Some(path), principal.as_deref())?;
            Credentials::Keytab { path: Some(path.to_owned()), principal }
        }
        None => Credentials::TicketCache { name: None, principal },
    };
    Ok(Initiator::new(library, credentials))
}
