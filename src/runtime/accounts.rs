//! Reads the JAAS file (`java.security.auth.login.config`) with the SASL users: clients and other servers.

use super::failure::{ServeFailure, exit_code};
use super::logging;
use super::startup::user_name;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use uzers::os::unix::UserExt as _;
use zkctl_core::auth::digest_md5::{Accounts, CLIENTS, SERVERS};
use zkctl_core::server::PeerLogins;
use zkctl_proto::config::{Jaas, JaasSection, Problem, ServerConfig};
use zkctl_proto::text::Kind;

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
    let Some(named) = &config.logins.jaas_file else { return Ok((None, None)) };
    let property = |name: &str| java_property(config, name);
    let file = &Jaas::path(&config.file, named, &property).map_err(|problem| refuse(&problem))?;
    let bytes = File::open(file).and_then(|file| Kind::Jaas.read_bytes(file)).map_err(|e| {
        ServeFailure::new(
            exit_code::CONFIG,
            format!("cannot read java.security.auth.login.config {file}: {e}"),
        )
    })?;
    let [clients, users, own] = section_names(config);
    let mut used = vec![(clients, demands_sasl(config))];
    if config.logins.peers.enabled {
        used.extend([(users, true), (own, true)]);
    }
    let jaas = Jaas::read(file, &bytes, &used, &property).map_err(|problem| refuse(&problem))?;
    for warning in jaas.warnings() {
        logging::warn(&warning.to_string());
    }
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

/// The value that a Java system property would have in Apache ZooKeeper's JVM, where each unknown key of zoo.cfg becomes
/// the property `zookeeper.KEY`.
fn java_property(config: &ServerConfig, name: &str) -> Option<String> {
    let set = config.properties.get(name.strip_prefix("zookeeper.").unwrap_or(name)).cloned();
    set.or_else(|| match name {
        "user.name" => Some(user_name()),
        "user.home" => {
            let user = uzers::get_user_by_uid(uzers::get_current_uid());
            Some(
                user.map(|user| user.home_dir().to_owned())
                    .or_else(std::env::home_dir)?
                    .display()
                    .to_string(),
            )
        }
        "user.dir" => Some(std::env::current_dir().ok()?.display().to_string()),
        "java.io.tmpdir" => Some("/tmp".into()),
        "file.separator" => Some("/".into()),
        "path.separator" => Some(":".into()),
        "os.name" => Some("Linux".into()),
        _ => None,
    })
}

/// The sections with the users among clients, with those among servers, and with this server's own credentials.
fn section_names(config: &ServerConfig) -> [&str; 3] {
    let logins = &config.logins;
    [
        logins.jaas_section.as_deref().unwrap_or("Server"),
        logins.peers.users_section.as_deref().unwrap_or("QuorumServer"),
        logins.peers.own_section.as_deref().unwrap_or("QuorumLearner"),
    ]
}

fn demands_sasl(config: &ServerConfig) -> bool {
    config.logins.enforced && config.logins.schemes.iter().any(|scheme| scheme == "sasl")
}

fn section<'a>(jaas: &'a Jaas, name: &str) -> Result<Option<&'a JaasSection>> {
    jaas.section(name).map_err(|problem| refuse(&problem))
}

fn of_clients(config: &ServerConfig, file: &str, jaas: &Jaas) -> Result<Option<Accounts>> {
    let logins = &config.logins;
    let [name, ..] = section_names(config);
    let Some(section) = section(jaas, name)? else {
        let reason = format!("there is no section {name}, so no client could authenticate");
        let problem = Problem::in_file(file, reason).fix("add it, or name another one by sasl.serverconfig");
        if demands_sasl(config) {
            return Err(refuse(&problem));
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
    let [_, users_section, own_section] = section_names(config);
    let named = |name: &str, option: &str| {
        let missing = || refuse(&Problem::in_file(file, format!("there is no section {name} with {option}")));
        Ok((section(jaas, name)?.ok_or_else(missing)?, missing()))
    };
    let (section, no_users) = named(users_section, "user_NAME=\"PASSWORD\"")?;
    let users = Some(section.users()).filter(|users| !users.is_empty() || !peers.demanded).ok_or(no_users)?;
    let (section, no_login) = named(own_section, "username and password")?;
    let own = peers.logs_in.then(|| section.own_login().ok_or(no_login)).transpose()?;
    let own = own.map(|(user, password)| (user.to_owned(), password.to_owned()));
    let accounts = Accounts { service: SERVERS, users, secret: secret()? };
    Ok(Some(PeerLogins { accounts, own, are_demanded: peers.demanded }))
}
