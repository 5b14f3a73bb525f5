//! Reads the JAAS file (`java.security.auth.login.config`) with the SASL users: clients and other servers.

use super::failure::{ServeFailure, exit_code};
use super::logging;
use super::startup::read_text;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use zkctl_core::auth::digest_md5::{Accounts, CLIENTS, SERVERS};
use zkctl_core::server::PeerLogins;
use zkctl_proto::config::{Jaas, JaasSection, Problem, ServerConfig};

type Result<T> = std::result::Result<T, ServeFailure>;

fn refuse(problem: &Problem) -> ServeFailure {
    ServeFailure::new(exit_code::CONFIG, problem.to_string())
}

/// Unpredictable bytes.
fn secret() -> Result<[u8; 32]> {
    let mut secret = [0; 32];
    getrandom::fill(&mut secret)
        .map_err(|e| ServeFailure::new(exit_code::ERROR, format!("the kernel gives no random bytes: {e}")))?;
    Ok(secret)
}

/// The accounts for client authentication and for quorum authentication. `None`: that kind is off.
pub(super) fn read(config: &ServerConfig) -> Result<(Option<Accounts>, Option<PeerLogins>)> {
    let Some(file) = &config.logins.jaas_file else { return Ok((None, None)) };
    let text = read_text(Path::new(file), "java.security.auth.login.config")?;
    let jaas = Jaas::parse(file, &text).map_err(|problem| refuse(&problem))?;
    let (clients, peers) = (of_clients(config, file, &jaas)?, of_peers(config, file, &jaas)?);
    if clients.is_none() && peers.is_none() {
        return Ok((None, None));
    }
    if config.properties.get("fips-mode").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        let problem = Problem::in_file(&config.file, "forbids DIGEST-MD5, the only SASL mechanism in zkctl");
        let fix = "remove the line, or java.security.auth.login.config";
        return Err(refuse(&problem.key("fips-mode").fix(fix)));
    }
    if fs::metadata(file).is_ok_and(|meta| meta.mode() & 0o004 != 0) {
        logging::warn(&format!("every user of this host can read the passwords in {file}; chmod 640 it"));
    }
    Ok((clients, peers))
}

fn section<'a>(jaas: &'a Jaas, name: &str) -> Result<Option<&'a JaasSection>> {
    jaas.section(name).map_err(|problem| refuse(&problem))
}

fn of_clients(config: &ServerConfig, file: &str, jaas: &Jaas) -> Result<Option<Accounts>> {
    let logins = &config.logins;
    let name = logins.jaas_section.as_deref().unwrap_or("Server");
    let Some(section) = section(jaas, name)? else {
        // The file may be there for other programs, or for servers only.
        if logins.jaas_section.is_some() || logins.schemes.iter().any(|scheme| scheme == "sasl") {
            let problem = Problem::in_file(
                file,
                format!("there is no section {name}, so no client could authenticate"),
            );
            return Err(refuse(&problem.fix("add it, or name another one by sasl.serverconfig")));
        }
        return Ok(None);
    };
    let mut users = section.users();
    if let (Some(password), Some(own)) = (&logins.super_password, users.get_mut("super")) {
        own.clone_from(password);
    }
    if !logins.sasl_acls {
        logging::warn(
            "clients can authenticate by SASL, but no ACL can name them; set \
             authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
        );
    }
    tracing::info!("clients can authenticate by SASL; {file} has {} users for them", users.len());
    Ok(Some(Accounts { service: CLIENTS, users, secret: secret()? }))
}

fn of_peers(config: &ServerConfig, file: &str, jaas: &Jaas) -> Result<Option<PeerLogins>> {
    let peers = &config.logins.peers;
    if !peers.enabled {
        return Ok(None);
    }
    let named = |name: &Option<String>, default: &str, option: &str| {
        let name = name.as_deref().unwrap_or(default);
        let missing = || refuse(&Problem::in_file(file, format!("there is no section {name} with {option}")));
        Ok((section(jaas, name)?.ok_or_else(missing)?, missing()))
    };
    let (section, no_users) = named(&peers.users_section, "QuorumServer", "user_NAME=\"PASSWORD\"")?;
    let users = Some(section.users()).filter(|users| !users.is_empty()).ok_or(no_users)?;
    let (section, no_login) = named(&peers.own_section, "QuorumLearner", "username and password")?;
    let (user, password) = section.own_login().ok_or(no_login)?;
    let own = peers.logs_in.then(|| (user.to_owned(), password.to_owned()));
    let accounts = Accounts { service: SERVERS, users, secret: secret()? };
    Ok(Some(PeerLogins { accounts, own, are_demanded: peers.demanded }))
}
