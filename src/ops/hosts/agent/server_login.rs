//! Lets the agent authenticate to a node's own server with that server's keytab, which is on this host anyway.

use std::fs;

use super::protocol::NodeSpec;
use super::{apache, read_config, state};
use crate::inventory::jvm_settings;
use crate::inventory::kerberos::JAAS;
use zkctl_client::Sasl;
use zkctl_gssapi::jaas::{JavaProperties, section_for_clients, server_property};
use zkctl_proto::config::{Draft, KerberosLogin, MyId};

/// `None` if the server does not run, or does not require Kerberos of all clients.
///
/// # Errors
/// That cannot be found out, or the server's keytab gets no ticket.
pub(super) fn kerberos(node: &NodeSpec) -> Result<Option<Sasl>, String> {
    let Some(server) = state::running(node) else { return Ok(None) };
    let file = node.zoo_cfg();
    let text = read_config(&file).map_err(|error| format!("cannot read {file}: {error}"))?;
    let mut words = apache::jvm_words(server.pid);
    if let Ok(dir) = fs::read_link(format!("/proc/{}/cwd", server.pid)) {
        words += &format!("\0-Duser.dir={}", dir.display());
    }
    of_server(&text, &words)
}

/// `words` are the arguments and the environment of the server's process, separated by NUL bytes.
fn of_server(zoo_cfg: &str, words: &str) -> Result<Option<Sasl>, String> {
    // Apache ZooKeeper runs with settings that the parser refuses. They matter only if SASL may be required.
    let names = |key: &str| zoo_cfg.contains(key) || words.contains(key);
    if !names(JAAS) || !(names("sessionRequireClientSASLAuth") || names("enforce.auth.enabled")) {
        return Ok(None);
    }
    let text = apache::as_standalone(zoo_cfg) + "\nclientPort=1\n";
    let (config, _) = Draft::read("zoo.cfg", &text, &jvm_settings::of_command(words.split('\0')))
        .finish(MyId::Unchecked, None)
        .map_err(|errors| format!("cannot tell whether the server requires SASL: {errors}"))?;
    let (name, is_required) = section_for_clients(&config);
    let Some(named) = config.logins.jaas_file.as_ref().filter(|_| is_required) else { return Ok(None) };
    let defines = jvm_settings::defines(words.split('\0'));
    let defined = |name: &str| defines.iter().rfind(|(key, _)| key == name).map(|(_, value)| value.clone());
    let properties = JavaProperties(&|name| defined(name).or_else(|| server_property(&config, name)));
    let unusable = |why: String| format!("the server requires SASL, and its JAAS file cannot be used: {why}");
    let (file, jaas) = properties.read("zoo.cfg", named, &[(name, true)]).map_err(unusable)?;
    let section = jaas.section(name).map_err(|problem| unusable(problem.to_string()))?;
    let section = section.ok_or_else(|| unusable(format!("{file} has no section {name}")))?;
    let Some(login) = section.kerberos() else { return Ok(None) };
    let authenticated = || {
        // A server that takes clients has a keytab, whatever else the section says.
        let login = KerberosLogin { uses_keytab: true, ..login.clone() };
        let initiator = properties.initiator(properties.library()?, &login)?;
        let own = initiator.principal()?;
        Ok(Some(Sasl::kerberos(initiator, move |_| own.clone())))
    };
    authenticated().map_err(|why: zkctl_gssapi::Error| {
        format!("the server requires Kerberos, and no ticket can be obtained with its keytab: {why}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jaas_file_that_cannot_be_used_is_an_error_where_sasl_is_required() {
        let dir = std::env::temp_dir().join(format!("zkctl-server-login-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        fs::write(dir.join("digest"), "Server { a.DigestLoginModule required user_a=\"${pw}\"; };").unwrap();
        fs::write(dir.join("broken"), "Server {").unwrap();
        let login = |line: &str, flags: &str| {
            let words = format!("java -Duser.dir={} -D{JAAS}={flags}", dir.display()).replace(" -D", "\0-D");
            of_server(&format!("dataDir=/d\n{line}\n"), &words).map(|sasl| sasl.is_some())
        };
        let required = "sessionRequireClientSASLAuth=true\n\
            authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
        assert_eq!(login("", "missing"), Ok(false));
        assert_eq!(login("authProvider.1=com.example.Provider\ntickTime=x", "missing"), Ok(false));
        assert_eq!(login(required, "${name} -Dname=digest -Dpw=secret"), Ok(false));
        for (flags, why) in [
            ("missing", "cannot read java.security.auth.login.config missing: No such file"),
            ("broken", "the file ends"),
            ("digest", "user_a"),
            ("digest -Dzookeeper.sasl.serverconfig=Other", "digest has no section Other"),
        ] {
            let error = login(required, flags).unwrap_err();
            assert!(error.starts_with("the server requires SASL") && error.contains(why), "{error}");
        }
        fs::remove_dir_all(&dir).unwrap();
    }
}
