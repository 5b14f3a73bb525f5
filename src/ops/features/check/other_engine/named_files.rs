//! Checks the contents of a node's key stores and JAAS file for the engine that is to read them.

use super::host_files::HostFiles;
use crate::base::clock::unix_seconds;
use crate::base::finding::Finding;
use crate::engine::Engine;
use zkctl_proto::config::{
    ClientAuth, Jaas, KerberosLogin, ServerConfig, StoreKind, TlsSettings, TlsUse, refusal_by_java, text_of,
};
use zkctl_proto::time::rfc3339;
use zkctl_security::{ReadFile, Secrets, certificates, check_client_chain, member_name_problem};

/// Why an engine could not use the stores of a server that its peers reach at `address`.
pub(crate) async fn of_stores(
    files: &mut HostFiles<'_>,
    engine: Engine,
    config: &ServerConfig,
    address: &str,
) -> Result<Vec<Finding>, String> {
    let tls = &config.tls;
    let mut out = Vec::new();
    for settings in TlsUse::needed(config).into_iter().map(|purpose| purpose.settings(config)) {
        out.extend(files.with(|read| of_store(engine, &settings, read).err()).await?.map(|finding| *finding));
    }
    out.dedup();
    out.extend(files.with(|read| shuts_out_zkctl(config, read)).await?);
    if engine.profile().reads_zkctl_settings && tls.accepts_servers() {
        let own = files.with(|read| certificates(&tls.servers, read)).await?;
        let problem = own.ok().and_then(|(pem, _)| member_name_problem(tls, &pem, &[address.to_owned()]));
        out.extend(problem.map(|what| Finding::error(what, "")));
    }
    Ok(out)
}

/// The finding if the only client port would refuse the certificate with which zkctl checks that the server serves.
fn shuts_out_zkctl(config: &ServerConfig, read: ReadFile<'_>) -> Option<Finding> {
    let (server, client) = (TlsUse::FromClients.settings(config), TlsUse::AsClient.settings(config));
    if config.client.is_some() || server.client_auth == ClientAuth::None || server == client {
        return None;
    }
    let (shown, trusted) =
        certificates(&TlsSettings { key_store: client.key_store.clone(), ..server }, read).ok()?;
    let why = check_client_chain(&shown, &trusted).err()?;
    Some(Finding::error(
        format!(
            "zkctl would be unable to check this server, because the server's only client port refuses the certificate \
             in {}: {why}",
            client.key_store.location
        ),
        "set `ssl.client.keyStore.location` to a client key store on the host, both in the server's zoo.cfg and below `config:`",
    ))
}

fn of_store(engine: Engine, settings: &TlsSettings, read: ReadFile<'_>) -> Result<(), Box<Finding>> {
    let (store, title) = (&settings.key_store, engine.profile().title);
    let unusable = |why| Finding::error(format!("{title} could not use its certificates: {why}"), "");
    let secrets = Secrets::load(settings, read).map_err(unusable)?;
    if let Some(valid) = secrets.valid.filter(|valid| valid.end <= unix_seconds()) {
        let what = format!("the certificate in {} expired at {}", store.location, rfc3339(valid.end));
        return Err(Finding::error(what, "renew it first").into());
    }
    if engine.profile().runs_on_jvm && store.kind() == Some(StoreKind::Pem) {
        let pem = text_of(read(&store.location).map_err(unusable)?);
        if ["BEGIN RSA PRIVATE KEY", "BEGIN EC PRIVATE KEY"].iter().any(|label| pem.contains(label)) {
            let what = format!(
                "the key in {} is not in PKCS #8 format, the only one that {title} reads",
                store.location
            );
            return Err(Finding::error(what, "convert it with `openssl pkcs8 -topk8 -nocrypt`").into());
        }
    }
    Ok(())
}

/// Why an engine could not use the JAAS file. `has_only_own_jars`: an Apache ZooKeeper has only the classes of its archive.
pub(crate) async fn of_jaas(
    files: &mut HostFiles<'_>,
    engine: Engine,
    config: &ServerConfig,
    has_only_own_jars: bool,
) -> Result<Option<Finding>, String> {
    // Only the server can fill in the properties of a path.
    let Some(file) = config.logins.jaas_file.as_ref().filter(|file| !file.contains("${")) else {
        return Ok(None);
    };
    let checked = files.read(file).await?.and_then(|bytes| {
        if engine.profile().runs_on_jvm {
            for_java(file, &bytes, config, has_only_own_jars)
        } else {
            for_zkctl(file, &bytes, config)
        }
    });
    let title = engine.profile().title;
    Ok(checked.err().map(|why| Finding::error(format!("{title} could not use its JAAS file: {why}"), "")))
}

/// The sections of the JAAS file that a server reads, each with whether it must exist.
fn sections(config: &ServerConfig) -> Vec<(&str, bool)> {
    let (logins, peers) = (&config.logins, &config.logins.peers);
    let is_required = logins.enforced && logins.schemes.iter().any(|scheme| scheme == "sasl");
    let mut out = vec![(logins.jaas_section.as_deref().unwrap_or("Server"), is_required)];
    if peers.enabled {
        out.push((peers.users_section.as_deref().unwrap_or("QuorumServer"), true));
        out.push((peers.own_section.as_deref().unwrap_or("QuorumLearner"), true));
    }
    out
}

/// What a section of the JAAS file is for, in the order of `sections`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Section {
    Clients,
    Peers,
    /// The server's own credentials for its peers.
    Own,
}

/// The sections that a server reads and that use Kerberos. Empty if the file cannot be parsed.
pub(crate) fn kerberos_logins(
    file: &str,
    bytes: &[u8],
    config: &ServerConfig,
) -> Vec<(Section, KerberosLogin)> {
    let Ok(jaas) = parse(file, bytes, config) else { return Vec::new() };
    let login = |(of, (name, _)): (Section, (&str, bool))| {
        let mut login = jaas.section(name).ok()??.kerberos()?.clone();
        let paths = login.keytab.iter_mut().chain(&mut login.ticket_cache);
        for (path, base) in
            paths.filter(|path| is_relative(path)).zip(config.properties.get("user.dir").iter().cycle())
        {
            *path = format!("{base}/{path}");
        }
        Some((of, login))
    };
    [Section::Clients, Section::Peers, Section::Own]
        .into_iter()
        .zip(sections(config))
        .filter_map(login)
        .collect()
}

/// Whether a path from `parse` begins in the server's working directory.
fn is_relative(path: &str) -> bool {
    !["/", "user.home", "java.io.tmpdir"].iter().any(|start| path.starts_with(start)) && !path.contains(':')
}

/// Whether the server would look for a keytab or ticket cache in its working directory, since `user.dir` is not set.
pub(crate) fn has_relative_paths(file: &str, bytes: &[u8], config: &ServerConfig) -> bool {
    let logins = kerberos_logins(file, bytes, config).into_iter();
    logins.flat_map(|(_, login)| [login.keytab, login.ticket_cache]).flatten().any(|path| is_relative(&path))
}

/// Parses the file as zkctl's server does. The properties that it takes from its host get a placeholder.
fn parse(file: &str, bytes: &[u8], config: &ServerConfig) -> Result<Jaas, String> {
    let of_host = [
        "user.name",
        "user.home",
        "user.dir",
        "java.io.tmpdir",
        "file.separator",
        "path.separator",
        "os.name",
    ];
    let property = |name: &str| {
        let set = config.properties.get(name.strip_prefix("zookeeper.").unwrap_or(name)).cloned();
        set.or_else(|| of_host.contains(&name).then(|| name.to_owned()))
    };
    Jaas::read(file, bytes, &sections(config), &property).map_err(|problem| problem.to_string())
}

fn for_zkctl(file: &str, bytes: &[u8], config: &ServerConfig) -> Result<(), String> {
    let jaas = parse(file, bytes, config)?;
    for (name, is_required) in sections(config) {
        if jaas.section(name).map_err(|problem| problem.to_string())?.is_none() && is_required {
            return Err(format!("{file} has no section {name}; add it"));
        }
    }
    Ok(())
}

/// Finds what zkctl's server reads and Java does not.
fn for_java(file: &str, bytes: &[u8], config: &ServerConfig, has_only_own_jars: bool) -> Result<(), String> {
    let jaas = parse(file, bytes, config)?;
    if let Some(warning) = refusal_by_java(&jaas) {
        return Err(warning.to_string());
    }
    if bytes.starts_with("\u{feff}".as_bytes()) {
        return Err(format!("{file} begins with a byte order mark; save it as UTF-8 without one"));
    }
    let text = String::from_utf8_lossy(bytes);
    let needs_kafka = |(name, _): &(&str, bool)| {
        let mut entries = text.split('}').filter_map(|entry| entry.split_once('{'));
        entries.any(|(head, body)| {
            head.split([' ', '\t', '\r', '\n', ';']).rfind(|word| !word.is_empty()) == Some(name)
                && body.contains("org.apache.kafka.")
        })
    };
    match sections(config).into_iter().find(needs_kafka).filter(|_| has_only_own_jars) {
        Some((name, _)) => Err(format!(
            "section {name} of {file} names a Kafka class that is not in the Apache ZooKeeper archive; use \
             org.apache.zookeeper.server.auth.DigestLoginModule instead"
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::features::certificates::authority::{Authority, Holder};
    use crate::hosts::agent::configuration;
    use zkctl_proto::config::Store;

    #[test]
    fn jaas_files_that_only_one_engine_reads_are_named() {
        let config = |more: &str| configuration(Some(&format!("dataDir=/d\nclientPort=1\n{more}"))).unwrap();
        let file =
            |section: &str, module: &str| format!("{section} {{ {module} required user_bob=\"tulip\"; }};\n");
        let required = "sasl.serverconfig=Zk\nsessionRequireClientSASLAuth=true\njava.security.auth.login.config=f\n\
            authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
        let good = file("Server", "org.apache.zookeeper.server.auth.DigestLoginModule");
        let kafka = |section| file(section, "org.apache.kafka.common.security.plain.PlainLoginModule");
        assert_eq!(for_zkctl("f", good.as_bytes(), &config("")), Ok(()));
        assert!(for_zkctl("f", good.as_bytes(), &config(required)).unwrap_err().contains("no section Zk"));
        let ldap = file("Server", "com.sun.security.auth.module.LdapLoginModule");
        assert!(for_zkctl("f", ldap.as_bytes(), &config("")).unwrap_err().contains("cannot run"));
        for (text, is_archive, expected) in [
            (kafka("KafkaServer") + &good, true, None),
            (kafka("Server"), false, None),
            (good.replace("required ", "required\u{a0}"), false, Some("cannot use the file")),
            (kafka("Server"), true, Some("a Kafka class")),
            (format!("\u{feff}{good}"), false, Some("byte order mark")),
        ] {
            let found = for_java("f", text.as_bytes(), &config(""), is_archive).err();
            assert_eq!(found.is_some(), expected.is_some(), "{text}: {found:?}");
            assert!(found.unwrap_or_default().contains(expected.unwrap_or_default()), "{text}");
        }
    }

    #[test]
    fn expired_and_broken_stores_are_named() {
        let now = unix_seconds();
        let (authority, _) = Authority::create("c", now).unwrap();
        let issued = |at| authority.issue(Holder::Server("a", &["h".into()]), at).unwrap();
        let key_store = Store { location: "/k.pem".into(), ..Store::default() };
        let settings = TlsSettings { key_store, ..TlsSettings::default() };
        let check = |pem: String| of_store(Engine::Zkctl, &settings, &|_| Ok(pem.clone().into_bytes()));
        assert_eq!(check(issued(now)), Ok(()));
        assert!(check(issued(now - 400 * 86_400)).unwrap_err().what.contains("/k.pem expired at"));
        assert!(check(authority.certificate().into()).unwrap_err().what.contains("holds no private key"));
    }
}
