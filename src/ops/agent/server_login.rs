//! Lets the agent authenticate to a node's own server with that server's keytab, which is on this host anyway.

use std::fs::File;
use std::path::{Path, PathBuf};

use super::protocol::NodeSpec;
use super::{apache, read_config, state};
use zkctl_client::Sasl;
use zkctl_gssapi::{Credentials, Initiator, Library};
use zkctl_proto::config::{Draft, Jaas, MyId, names_members, without};
use zkctl_proto::text::Kind;

/// `None` unless the running server is known to require Kerberos of all clients.
pub(super) fn kerberos(node: &NodeSpec) -> Option<Result<Sasl, String>> {
    let text = read_config(node.zoo_cfg()).ok()?;
    let is_dropped =
        |key: &str| names_members(key) || matches!(key, "standaloneEnabled" | "dynamicConfigFile");
    let text = without(&text, is_dropped) + "\nclientPort=1\n";
    let of_jvm = apache::jvm_settings(state::running(node)?.pid);
    let (config, _) = Draft::read("zoo.cfg", &text, &of_jvm).finish(MyId::Unchecked, None).ok()?;
    let logins = &config.logins;
    let is_required = logins.enforced && logins.schemes.iter().any(|scheme| scheme == "sasl");
    let file = logins.jaas_file.as_ref().filter(|_| is_required)?;
    let bytes = File::open(file).and_then(|file| Kind::Jaas.read_bytes(file)).ok()?;
    let section = logins.jaas_section.as_deref().unwrap_or("Server");
    let jaas = Jaas::read(file, &bytes, &[(section, true)], &|_| None).ok()?;
    let login = jaas.section(section).ok()??.kerberos()?;
    let (path, principal) = (login.keytab.as_ref().map(PathBuf::from), login.principal.clone());
    let authenticated = || {
        let library = Library::load(config.kerberos().krb5_conf.as_deref().map(Path::new))?;
        let initiator = Initiator::new(library, Credentials::Keytab { path, principal });
        let own = initiator.principal()?;
        Ok(Sasl::kerberos(initiator, move |_| own.clone()))
    };
    let failed = |why: zkctl_gssapi::Error| {
        format!("the server requires Kerberos, and its keytab gets no ticket: {why}")
    };
    Some(authenticated().map_err(failed))
}
