//! Checks what the JAAS file asks of Kerberos, before the server starts. Nothing here needs the KDC, or changes a file.

use crate::failure::{ServeFailure, refuse};
use crate::logging;
use std::path::{Path, PathBuf};
use zkctl_core::server::{KerberosRoles, PeerPrincipals};
use zkctl_gssapi::jaas::JavaProperties;
use zkctl_gssapi::{Acceptor, Initiator, Library};
use zkctl_proto::config::{KerberosLogin, KerberosSettings, Principal, Problem, ServerConfig};

/// The file in which tokens are remembered, so that none is accepted twice. All ports share it: they commonly have one principal,
/// so the tokens that were sent to one are valid at the others.
const REPLAY_CACHE: &str = "kerberos.rcache";

/// Java and the library both skip a first section that follows a byte order mark.
const NO_DEFAULT_REALM: &str = "krb5.conf defines no default realm, so the rule DEFAULT of security.auth_to_local matches no principal; \
    set default_realm under [libdefaults], and make sure that no byte order mark precedes that section \
    header";

/// The name of a section, and its `Krb5LoginModule`.
type Section<'a> = Option<(&'a str, &'a KerberosLogin)>;

/// The sections of the JAAS file that this server uses, and that ask for Kerberos.
pub(crate) struct Sections<'a> {
    pub(crate) file: &'a str,
    pub(crate) clients: Section<'a>,
    pub(crate) peers: Section<'a>,
    pub(crate) own: Section<'a>,
}

/// A principal with its realm, and the keytab with its keys. `None`: the system's keytab.
type Key = (String, Option<PathBuf>);

pub(crate) struct KerberosSetup {
    pub(crate) roles: KerberosRoles,
    pub(super) settings: KerberosSettings,
    pub(super) initiator: Option<Initiator>,
    library: Library,
    /// For clients, and for peers.
    keys: [Option<Key>; 2],
}

impl KerberosSetup {
    /// Loads the library, and looks into the keytabs. `None` if no section asks for Kerberos.
    pub(crate) fn check(
        config: &ServerConfig,
        java: JavaProperties<'_>,
        sections: &Sections<'_>,
    ) -> Result<Option<KerberosSetup>, ServeFailure> {
        let Some((first, _)) = sections.clients.or(sections.peers).or(sections.own) else { return Ok(None) };
        let in_section = |name: &str, why: &dyn std::fmt::Display| {
            Problem::in_file(sections.file, format!("section {name}: {why}"))
        };
        let settings = config.kerberos();
        let library = java.library().map_err(|e| refuse(in_section(first, &e)))?;
        // Without one, principals must name their realm, and the rule DEFAULT matches nothing.
        let default_realm = settings.default_realm.clone().map_or_else(|| library.default_realm(), Ok);
        let key = |(name, login): (&str, &KerberosLogin)| -> Result<Key, ServeFailure> {
            let fix = "write useKeyTab=true keyTab=\"PATH\" principal=\"zookeeper/HOST@REALM\"";
            let written = login
                .principal
                .as_ref()
                .ok_or_else(|| refuse(in_section(name, &"it names no principal").fix(fix)))?;
            let principal = match &default_realm {
                _ if written.contains('@') => written.clone(),
                Ok(realm) => format!("{written}@{realm}"),
                Err(error) => {
                    return Err(refuse(
                        in_section(name, error).fix(format!("write principal=\"{written}@REALM\"")),
                    ));
                }
            };
            let keytab = java.keytab(library, login);
            if let Err(error) = library.checked_keytab(keytab.as_deref(), Some(&principal)) {
                let fix = match keytab {
                    _ if written.contains("_HOST") => {
                        Some("write the host's name: _HOST is not replaced in a JAAS file")
                    }
                    None => {
                        Some("the default keytab was used; specify a different keytab with keyTab=\"PATH\"")
                    }
                    Some(_) => None,
                };
                return Err(refuse(Problem { fix: fix.map(Into::into), ..in_section(name, &error) }));
            }
            Ok((principal, keytab))
        };
        let keys = [sections.clients.map(key).transpose()?, sections.peers.map(key).transpose()?];
        let initiator = sections.own.filter(|_| config.logins.peers.logs_in).map(|(name, login)| {
            let initiator = java.initiator(library, login).map_err(|e| refuse(in_section(name, &e)));
            let has_keytab = login.uses_keytab && login.principal.is_some();
            // A ticket cache may be filled later. Beside one with a ticket, Java does not look at the keytab.
            let has_ticket = || initiator.as_ref().is_ok_and(|initiator| initiator.principal().is_ok());
            match key((name, login)) {
                Err(failure) if !login.uses_ticket_cache || has_keytab && !has_ticket() => Err(failure),
                _ => initiator,
            }
        });
        let initiator = initiator.transpose()?;
        if default_realm.is_err() && sections.clients.is_some() && settings.auth_to_local.contains("DEFAULT")
        {
            logging::warn(NO_DEFAULT_REALM);
        }
        let default_realm = default_realm.unwrap_or_default();
        let mapping = sections.clients.map(|_| settings.mapping(&default_realm)).transpose();
        let clients = mapping
            .map_err(|why| refuse(Problem::in_file(&config.file, why).key("security.auth_to_local")))?;
        let peers = keys[1].as_ref().map(|(principal, _)| {
            peer_principals(
                &settings,
                [Some(principal), sections.own.and_then(|(_, login)| login.principal.as_ref())],
                &default_realm,
            )
        });
        let roles = KerberosRoles { clients, peers, initiates: initiator.is_some() };
        Ok(Some(KerberosSetup { roles, settings, initiator, library, keys }))
    }

    /// The acceptors for clients and for peers, with their replay cache in `dir`.
    pub(super) fn acceptors(&self, dir: &Path) -> Result<[Option<Acceptor>; 2], ServeFailure> {
        let acceptor = |at: usize, whom: &str| {
            let Some((principal, keytab)) = &self.keys[at] else { return Ok(None) };
            // If this fails, the acceptor says that it cannot write its file.
            let _ = std::fs::create_dir_all(dir);
            let acceptor =
                Acceptor::new(self.library, keytab.as_deref(), Some(principal), &dir.join(REPLAY_CACHE))
                    .map_err(|error| refuse(format!("{whom} cannot authenticate by Kerberos: {error}")))?;
            tracing::info!("{whom} can authenticate by Kerberos, to {principal}");
            Ok(Some(acceptor))
        };
        Ok([acceptor(0, "clients")?, acceptor(1, "servers")?])
    }
}

/// The service names and realms of this server's `own` principals, and those of the settings.
fn peer_principals(
    settings: &KerberosSettings,
    own: [Option<&String>; 2],
    default_realm: &str,
) -> PeerPrincipals {
    let (mut services, mut realms) = (settings.peer_services.clone(), settings.peer_realms.clone());
    for principal in own.into_iter().flatten().filter_map(|text| Principal::parse(text)) {
        services.push(principal.name.into());
        realms.push(principal.realm.unwrap_or(default_realm).into());
    }
    PeerPrincipals { services, realms }
}
