//! How a JAAS file becomes credentials, by the rules of Java's `Krb5LoginModule`: for the server, the agent and `zkCli.sh` alike.
//!
//! Where Java would fail or ask for a password, a keytab that the section names is used all the same. Deliberately absent: the
//! file's syntax (`zkctl_proto::config::Jaas`).

use std::fs::File;
use std::path::{Path, PathBuf};

use uzers::os::unix::UserExt as _;
use zkctl_proto::config::{Jaas, KerberosLogin, ServerConfig};
use zkctl_proto::text::Kind;

use super::error::{Cause, Error};
use super::initiator::{Credentials, Initiator};
use super::library::Library;

/// The system properties of the JVM for which a JAAS file was written. The function gives those that were set with `-D`.
#[derive(Clone, Copy)]
pub struct JavaProperties<'a>(pub &'a dyn Fn(&str) -> Option<String>);

/// A property that a server's settings give: Apache ZooKeeper turns each unknown key of zoo.cfg into `zookeeper.KEY`.
pub fn server_property(config: &ServerConfig, name: &str) -> Option<String> {
    config.properties.get(name.strip_prefix("zookeeper.").unwrap_or(name)).cloned()
}

/// The section with which a server authenticates its clients, and whether it requires SASL of them.
pub fn section_for_clients(config: &ServerConfig) -> (&str, bool) {
    let logins = &config.logins;
    let is_required = logins.enforced && logins.schemes.iter().any(|scheme| scheme == "sasl");
    (logins.jaas_section.as_deref().unwrap_or("Server"), is_required)
}

/// Name of the user that runs this process. The variable `USER` is only the second choice: services may lack it.
pub fn user_name() -> String {
    let found = uzers::get_current_username().map(|name| name.to_string_lossy().into_owned());
    found.or_else(|| std::env::var("USER").ok()).unwrap_or_else(|| uzers::get_current_uid().to_string())
}

impl JavaProperties<'_> {
    /// The value that was set, or else the one that a JVM in the place of this process would have.
    pub(crate) fn get(self, name: &str) -> Option<String> {
        let home = || uzers::get_user_by_uid(uzers::get_current_uid()).map(|user| user.home_dir().to_owned());
        self.0(name).or_else(|| match name {
            "user.name" => Some(user_name()),
            "user.home" => Some(home().or_else(std::env::home_dir)?.display().to_string()),
            "user.dir" => Some(std::env::current_dir().ok()?.display().to_string()),
            "java.io.tmpdir" => Some("/tmp".into()),
            "file.separator" => Some("/".into()),
            "path.separator" => Some(":".into()),
            "os.name" => Some("Linux".into()),
            _ => None,
        })
    }

    /// A relative path begins in the JVM's working directory.
    fn path(self, path: &str) -> PathBuf {
        Path::new(&self.0("user.dir").unwrap_or_default()).join(path)
    }

    /// The path and content of the file that `java.security.auth.login.config` names. `source` is where that is set.
    pub fn read_bytes(self, source: &str, named: &str) -> Result<(String, Vec<u8>), String> {
        let file =
            Jaas::path(source, named, &|name| self.get(name)).map_err(|problem| problem.to_string())?;
        match File::open(self.path(&file)).and_then(|opened| Kind::Jaas.read_bytes(opened)) {
            Ok(bytes) => Ok((file, bytes)),
            Err(error) => Err(format!("cannot read java.security.auth.login.config {file}: {error}")),
        }
    }

    /// Like `read_bytes`, and parses the file. `used` are the sections that matter, each with whether it is needed.
    pub fn read(self, source: &str, named: &str, used: &[(&str, bool)]) -> Result<(String, Jaas), String> {
        let (file, bytes) = self.read_bytes(source, named)?;
        let jaas = Jaas::read(&file, &bytes, used, &|name| self.get(name));
        Ok((file, jaas.map_err(|problem| problem.to_string())?))
    }

    /// Loads the library, with the file of `java.security.krb5.conf`.
    pub fn library(self) -> Result<Library, Error> {
        let krb5_conf = self.0("java.security.krb5.conf").filter(|path| !path.is_empty());
        Library::load(krb5_conf.map(|path| self.path(&path)).as_deref())
    }

    /// A section's keytab. `None`: the library's default one. Java's default is `krb5.keytab` in the home directory, unless krb5.conf
    /// names another; so that counts if the library's lacks the principal.
    pub fn keytab(self, library: Library, login: &KerberosLogin) -> Option<PathBuf> {
        login.keytab.as_ref().map(|path| self.path(path)).or_else(|| {
            let of_java = Path::new(&self.get("user.home")?).join("krb5.keytab");
            (of_java.exists() && library.checked_keytab(None, login.principal.as_deref()).is_err())
                .then_some(of_java)
        })
    }

    /// Authenticates as a section says: from the ticket cache while that has a current ticket of the principal, else with the
    /// keytab. This call asks no KDC.
    pub fn initiator(self, library: Library, login: &KerberosLogin) -> Result<Initiator, Error> {
        let realm = self.0("java.security.krb5.realm").filter(|realm| !realm.is_empty());
        let with_realm = |name: String| match realm.clone().or_else(|| library.default_realm().ok()) {
            Some(realm) if !name.contains('@') => format!("{name}@{realm}"),
            _ => name,
        };
        let principal = login.principal.clone().map(with_realm);
        // A name such as `KCM:` is no path.
        let located = |name: &String| {
            if name.contains(':') { name.clone() } else { self.path(name).display().to_string() }
        };
        let cache = login.uses_ticket_cache.then(|| Credentials::TicketCache {
            name: login.ticket_cache.as_ref().map(located),
            principal: principal.clone(),
        });
        let keytab = (login.uses_keytab || cache.is_none() && principal.is_some()).then(|| {
            let path = self.keytab(library, login);
            // Java takes the user's name. If the keytab lacks that, its first principal counts.
            let is_there = |user: &String| library.checked_keytab(path.as_deref(), Some(user)).is_ok();
            let principal = principal.or_else(|| self.get("user.name").map(with_realm).filter(is_there));
            Credentials::Keytab { path, principal }
        });
        match (cache, keytab) {
            (Some(cache), Some(keytab)) => Ok(Initiator::new(library, cache).or_else(keytab)),
            (Some(only), None) | (None, Some(only)) => Ok(Initiator::new(library, only)),
            (None, None) => {
                Err(Error::new(Cause::Configuration, "it needs useTicketCache=true or useKeyTab=true"))
            }
        }
    }
}
