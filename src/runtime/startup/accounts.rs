//! Reads the JAAS file (`java.security.auth.login.config`) with the SASL users, or the Kerberos principals: for clients and other servers.

use crate::failure::{ServeFailure, fail, refuse};
use crate::kerberos::{Kerberos, KerberosSetup, Sections};
use crate::logging;
use mio::Waker;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use zkctl_core::auth::digest_md5::{Accounts, CLIENTS, SERVERS};
use zkctl_core::server::PeerLogins;
use zkctl_gssapi::jaas::{JavaProperties, section_for_clients, server_property};
use zkctl_proto::config::{Jaas, JaasSection, Problem, ServerConfig};

type Result<T> = std::result::Result<T, ServeFailure>;

/// Unpredictable bytes.
fn secret() -> Result<[u8; 32]> {
    let mut secret = [0; 32];
    getrandom::fill(&mut secret)
        .map_err(|e| fail(format!("cannot get random bytes from the kernel: {e}")))?;
    Ok(secret)
}

/// What the JAAS file says. `None`: that kind is off.
#[derive(Default)]
pub(crate) struct Authentication {
    /// The DIGEST-MD5 users among clients.
    pub(super) clients: Option<Accounts>,
    pub(super) peers: Option<PeerLogins>,
    pub(super) kerberos: Option<KerberosSetup>,
}

impl Authentication {
    /// Starts the threads for Kerberos, if it is used. The replay cache goes into the run directory, or else into `dataDir`.
    pub(crate) fn start_kerberos(
        &self,
        run_dir: Option<&Path>,
        config: &ServerConfig,
        waker: &Arc<Waker>,
    ) -> Result<Option<Kerberos>> {
        let dir = run_dir.unwrap_or(config.data_dir.as_ref());
        self.kerberos.as_ref().map(|setup| Kerberos::start(setup, dir, waker)).transpose()
    }
}

pub(crate) fn read(config: &ServerConfig) -> Result<Authentication> {
    let Some(named) = &config.logins.jaas_file else { return Ok(Authentication::default()) };
    let java = JavaProperties(&|name| server_property(config, name));
    let [clients, users, own] = section_names(config);
    // With the ensemble's secret, `named` has only a copy of the sections for clients, which may be outdated.
    let for_clients = config.properties.get("zkctl.jaas.clientFile");
    let for_peers = if config.logins.peers.enabled { vec![(users, true), (own, true)] } else { Vec::new() };
    let read = |named: &str, used: &[(&str, bool)]| java.read(&config.file, named, used).map_err(refuse);
    let ((file, jaas), (peers_file, peers_jaas)) = &match for_clients {
        Some(original) => (read(original, &[section_for_clients(config)])?, read(named, &for_peers)?),
        None => {
            let both = read(named, &[&[section_for_clients(config)], &for_peers[..]].concat())?;
            (both.clone(), both)
        }
    };
    for warning in jaas.warnings() {
        logging::warn(&warning.to_string());
    }
    let kerberos_of = |name| Some((name, jaas.section(name).ok()??.kerberos()?));
    let between_servers =
        |name| kerberos_of(name).filter(|_| config.logins.peers.enabled && !config.is_standalone());
    let sections = Sections {
        file,
        clients: kerberos_of(clients),
        peers: between_servers(users),
        own: between_servers(own),
    };
    let peers_use_digest = kerberos_of(users).is_none() || kerberos_of(own).is_none();
    let (clients, peers) = (of_clients(config, file, jaas)?, of_peers(config, peers_file, peers_jaas)?);
    if clients.is_some() || peers.is_some() && peers_use_digest {
        check_digest_md5(config, file)?;
    }
    Ok(Authentication { clients, peers, kerberos: KerberosSetup::check(config, java, &sections)? })
}

fn check_digest_md5(config: &ServerConfig, file: &str) -> Result<()> {
    if config.forbids_digest_md5 {
        let problem = Problem::in_file(&config.file, format!("forbids DIGEST-MD5, which {file} asks for"));
        return Err(refuse(problem.key("fips-mode").fix("remove the line, or use Kerberos")));
    }
    if fs::metadata(file).is_ok_and(|meta| meta.mode() & 0o004 != 0) {
        logging::warn(&format!(
            "every user of this host can read the passwords in {file}; run `chmod 640` on the file"
        ));
    }
    Ok(())
}

/// The sections with the users among clients, with those among servers, and with this server's own credentials.
fn section_names(config: &ServerConfig) -> [&str; 3] {
    let logins = &config.logins;
    [
        section_for_clients(config).0,
        logins.peers.users_section.as_deref().unwrap_or("QuorumServer"),
        logins.peers.own_section.as_deref().unwrap_or("QuorumLearner"),
    ]
}

fn section<'a>(jaas: &'a Jaas, name: &str) -> Result<Option<&'a JaasSection>> {
    jaas.section(name).map_err(refuse)
}

fn of_clients(config: &ServerConfig, file: &str, jaas: &Jaas) -> Result<Option<Accounts>> {
    let logins = &config.logins;
    let (name, is_required) = section_for_clients(config);
    let Some(section) = section(jaas, name)? else {
        let reason = format!("there is no section {name}, so no client could authenticate");
        let problem = Problem::in_file(file, reason)
            .fix("add the section, or set sasl.serverconfig to the name of an existing section");
        if is_required {
            return Err(refuse(problem));
        }
        // Otherwise the file may be there for other programs, or for servers only.
        if logins.jaas_section.is_some() || (logins.sasl_acls && !logins.peers.enabled) {
            logging::warn(&problem.to_string());
        }
        return Ok(None);
    };
    let mut users = section.users();
    if let (Some(password), Some(own)) = (&logins.super_password, users.get_mut("super")) {
        own.clone_from(password);
    }
    if !logins.sasl_acls {
        logging::warn(
            "clients can authenticate by SASL, but ACLs cannot refer to SASL identities; set \
             authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
        );
    }
    if section.kerberos().is_some() && !config.kerberos().allows_digest {
        if !users.is_empty() {
            let reason = format!(
                "section {name} uses Kerberos, so the password-based users in that section cannot authenticate"
            );
            logging::warn(
                &Problem::in_file(file, reason)
                    .fix("set zkctl.kerberos.allowDigest=true to accept both Kerberos and passwords")
                    .to_string(),
            );
        }
        return Ok(None);
    }
    tracing::info!("clients can authenticate by SASL; {file} defines {} users", users.len());
    Ok(Some(Accounts { service: CLIENTS, users, secret: secret()? }))
}

fn of_peers(config: &ServerConfig, file: &str, jaas: &Jaas) -> Result<Option<PeerLogins>> {
    let peers = &config.logins.peers;
    if !peers.enabled {
        return Ok(None);
    }
    let [_, users_section, own_section] = section_names(config);
    let named = |name: &str, option: &str| {
        let missing = || refuse(Problem::in_file(file, format!("there is no section {name} with {option}")));
        Ok((section(jaas, name)?.ok_or_else(missing)?, missing()))
    };
    let (section, no_users) = named(users_section, "user_NAME=\"PASSWORD\" or a Krb5LoginModule")?;
    let needs_users = peers.demanded && section.kerberos().is_none();
    let users = Some(section.users()).filter(|users| !users.is_empty() || !needs_users).ok_or(no_users)?;
    let (section, no_login) = named(own_section, "username and password, or a Krb5LoginModule")?;
    let own = (peers.logs_in && section.kerberos().is_none())
        .then(|| section.own_login().ok_or(no_login))
        .transpose()?;
    let own = own.map(|(user, password)| (user.to_owned(), password.to_owned()));
    let accounts = Accounts { service: SERVERS, users, secret: secret()? };
    Ok(Some(PeerLogins { accounts, own, are_demanded: peers.demanded }))
}
