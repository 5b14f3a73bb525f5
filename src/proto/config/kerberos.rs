//! Kerberos settings: the keys of zoo.cfg, and the options of a `Krb5LoginModule` in the JAAS file.
//!
//! Deliberately absent: krb5.conf, keytabs and tickets, which the system's GSSAPI library reads.

use std::collections::BTreeMap;

use super::auth_to_local::{NameMapping, Rule};
use super::java_properties::jaas_path;
use super::keys::Setting;
use super::server::ServerConfig;

const KRB5_CONF: &str = "java.security.krb5.conf";
const DEFAULT_REALM: &str = "java.security.krb5.realm";
const AUTH_TO_LOCAL: &str = "security.auth_to_local";
const REMOVE_HOST: &str = "kerberos.removeHostFromPrincipal";
const REMOVE_REALM: &str = "kerberos.removeRealmFromPrincipal";
const CANONICALIZE: &str = "kerberos.canonicalizeHostNames";
const SERVICE_PRINCIPAL: &str = "quorum.auth.kerberos.servicePrincipal";
const ALLOW_DIGEST: &str = "zkctl.kerberos.allowDigest";
const PEER_SERVICES: &str = "zkctl.kerberos.peerServices";
const PEER_REALMS: &str = "zkctl.kerberos.peerRealms";

/// The parts of a principal: `name/host@REALM`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Principal<'a> {
    /// The user or the service.
    pub name: &'a str,
    pub host: Option<&'a str>,
    pub realm: Option<&'a str>,
}

impl<'a> Principal<'a> {
    /// `None` if there are more than two components, or a `/` or `@` in the realm.
    pub fn parse(text: &'a str) -> Option<Principal<'a>> {
        let split = |text: &'a str, at| text.split_once(at).map_or((text, None), |(a, b)| (a, Some(b)));
        let (components, realm) = split(text, '@');
        let (name, host) = split(components, '/');
        let is_simple = [host, realm].iter().flatten().all(|part| !part.contains(['/', '@']));
        is_simple.then_some(Principal { name, host, realm })
    }
}

/// Where a section of the JAAS file gets its Kerberos credentials from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KerberosLogin {
    /// As written. Without a realm, the default realm applies.
    pub principal: Option<String>,
    pub uses_keytab: bool,
    /// A path. `None`: the system's default keytab.
    pub keytab: Option<String>,
    pub uses_ticket_cache: bool,
    /// A path. `None`: the user's default ticket cache.
    pub ticket_cache: Option<String>,
}

impl KerberosLogin {
    /// The options that have a meaning here: those of OpenJDK's module, then those of IBM's.
    pub(super) const OPTIONS: [&str; 9] = [
        "principal",
        "useKeyTab",
        "keyTab",
        "useTicketCache",
        "ticketCache",
        "useKeytab",
        "useDefaultKeytab",
        "useCcache",
        "useDefaultCcache",
    ];

    pub(super) fn of(options: &BTreeMap<String, String>) -> KerberosLogin {
        let is_on = |key| options.get(key).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let path = |key, of_ibm| {
            let is_switch = |value: &&String| value.to_ascii_lowercase().parse::<bool>().is_ok();
            let value = options.get(key).or(options.get(of_ibm).filter(|value| !is_switch(value)))?;
            Some(jaas_path(value.strip_prefix("WRFILE:").unwrap_or(value)))
        };
        let (keytab, ticket_cache) = (path("keyTab", "useKeytab"), path("ticketCache", "useCcache"));
        KerberosLogin {
            principal: options.get("principal").filter(|name| !name.is_empty()).cloned(),
            uses_keytab: keytab.is_some() || is_on("useKeyTab") || is_on("useDefaultKeytab"),
            keytab,
            uses_ticket_cache: ticket_cache.is_some() || is_on("useTicketCache") || is_on("useDefaultCcache"),
            ticket_cache,
        }
    }
}

/// The settings that apply once a section of the JAAS file asks for Kerberos.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KerberosSettings {
    /// `java.security.krb5.conf`. `None`: the system's.
    pub krb5_conf: Option<String>,
    /// `java.security.krb5.realm`: replaces `default_realm` of krb5.conf.
    pub default_realm: Option<String>,
    /// `security.auth_to_local`: the rules that make a short name of a principal.
    pub auth_to_local: String,
    /// `kerberos.removeHostFromPrincipal`.
    pub removes_host: bool,
    /// `kerberos.removeRealmFromPrincipal`.
    pub removes_realm: bool,
    /// `kerberos.canonicalizeHostNames`: whether members are known by the canonical names of their hosts.
    pub canonicalizes_hosts: bool,
    /// `zkctl.kerberos.allowDigest`: whether clients may use DIGEST-MD5, too.
    pub allows_digest: bool,
    /// `quorum.auth.kerberos.servicePrincipal`: the principal of other servers.
    pub service_principal: String,
    /// `zkctl.kerberos.peerServices`: service names that peers may have besides this server's own.
    pub peer_services: Vec<String>,
    /// `zkctl.kerberos.peerRealms`: realms that peers may have besides this server's own.
    pub peer_realms: Vec<String>,
}

impl KerberosSettings {
    /// The principal of the server on `host`. It usually has no realm; that of the caller applies then.
    pub fn target(&self, host: &str) -> String {
        match self.service_principal.split_once('/') {
            Some((service, "_HOST")) => format!("{service}/{}", host.to_lowercase()),
            _ => self.service_principal.clone(),
        }
    }

    /// How the principals of clients become identities.
    ///
    /// # Errors
    /// Which rule of `security.auth_to_local` cannot be used, and why.
    pub fn mapping(&self, default_realm: &str) -> Result<NameMapping, String> {
        Ok(NameMapping {
            rules: Rule::parse_all(&self.auth_to_local)?,
            default_realm: default_realm.into(),
            removes_host: self.removes_host,
            removes_realm: self.removes_realm,
        })
    }
}

impl ServerConfig {
    /// The Kerberos settings among the `properties`.
    pub fn kerberos(&self) -> KerberosSettings {
        let text = |key| self.properties.get(key).map(String::as_str);
        let filled = |key| text(key).filter(|value| !value.is_empty()).map(str::to_owned);
        let is_on = |key| text(key).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        KerberosSettings {
            krb5_conf: filled(KRB5_CONF),
            default_realm: filled(DEFAULT_REALM),
            auth_to_local: text(AUTH_TO_LOCAL).unwrap_or("DEFAULT").into(),
            removes_host: text(REMOVE_HOST) == Some("true"),
            removes_realm: text(REMOVE_REALM) == Some("true"),
            canonicalizes_hosts: is_on(CANONICALIZE),
            allows_digest: is_on(ALLOW_DIGEST),
            service_principal: text(SERVICE_PRINCIPAL).unwrap_or("zkquorum/localhost").into(),
            peer_services: words(text(PEER_SERVICES).unwrap_or_default()).collect(),
            peer_realms: words(text(PEER_REALMS).unwrap_or_default()).collect(),
        }
    }
}

fn words(list: &str) -> impl Iterator<Item = String> {
    list.split([',', ' ', '\t']).filter(|word| !word.is_empty()).map(str::to_owned)
}

/// Checks a Kerberos setting, and keeps it among the `properties`. Returns whether the key is one.
///
/// Apache's keys only cause warnings, since its server starts with any value while it does not use Kerberos.
pub(super) fn apply(properties: &mut BTreeMap<String, String>, s: &mut Setting<'_>) -> bool {
    s.is_property = !s.key.starts_with("zkctl.");
    match s.key {
        KRB5_CONF | DEFAULT_REALM => {}
        // Guides of Hadoop distributions have the first; no code reads it. A server with Kerberos always needs its configuration.
        "jaasLoginRenew" | "requireKerberosConfig" => {}
        REMOVE_HOST | REMOVE_REALM => _ = s.is_exactly("true", ["false", "no"]),
        CANONICALIZE | ALLOW_DIGEST => _ = s.bool_or(false),
        AUTH_TO_LOCAL => {
            if let Err(why) = Rule::parse_all(s.value) {
                s.warn(
                    &why,
                    Some("correct the rule; otherwise the server will not start if it is configured to accept Kerberos clients".into()),
                );
            }
        }
        SERVICE_PRINCIPAL => match Principal::parse(s.value) {
            Some(Principal { host: Some("_HOST"), realm: Some(_), name }) => s.warn(
                "_HOST is not replaced if a realm follows it, as in Apache ZooKeeper",
                Some(format!("write {name}/_HOST")),
            ),
            Some(Principal { host: Some(_), .. }) => {}
            _ => s.warn(
                &format!("`{}` is not a service principal", s.value),
                Some("write zookeeper/_HOST".into()),
            ),
        },
        PEER_SERVICES if s.value.contains(['/', '@', '*']) => s.refuse("service names, such as zookeeper,zk"),
        PEER_REALMS if s.value.contains(['/', '@', '*']) => s.refuse("realms, such as A.EXAMPLE,B.EXAMPLE"),
        PEER_SERVICES | PEER_REALMS => {}
        // Values for `${zkctl.jaas.NAME}` in the JAAS file.
        key if key.starts_with("zkctl.jaas.") => {}
        _ => return false,
    }
    properties.insert(s.key.into(), s.value.into());
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Draft, Jaas, MyId};

    fn read(lines: &str) -> Result<(KerberosSettings, String), String> {
        let draft = Draft::read("zoo.cfg", &format!("dataDir=/d\nclientPort=1\n{lines}\n"), &[]);
        let (config, warnings) = draft.finish(MyId::Missing, None).map_err(|errors| errors.to_string())?;
        Ok((config.kerberos(), warnings.iter().map(ToString::to_string).collect()))
    }

    #[test]
    fn the_lines_of_a_hadoop_site_give_no_warning() {
        let (settings, warnings) = read(
            "jaasLoginRenew=3600000\nkerberos.removeHostFromPrincipal=true\nkerberos.removeRealmFromPrincipal=false\n\
             quorum.auth.kerberos.servicePrincipal=zookeeper/_HOST\nkerberos.canonicalizeHostNames=TRUE\n\
             java.security.krb5.conf=/etc/k.conf\nrequireKerberosConfig=true\nzkctl.kerberos.peerRealms=A, B",
        )
        .unwrap();
        assert_eq!(warnings, "");
        assert!(settings.removes_host && !settings.removes_realm && settings.canonicalizes_hosts);
        assert_eq!(settings.target("ZK1.example"), "zookeeper/zk1.example");
        assert_eq!(settings.krb5_conf.as_deref(), Some("/etc/k.conf"));
        assert_eq!(settings.peer_realms, ["A", "B"]);
        assert_eq!(read("").unwrap().0.target("zk1"), "zkquorum/localhost");
    }

    #[test]
    fn values_that_do_not_do_what_they_seem_to_are_reported() {
        for (line, warning) in [
            ("kerberos.removeHostFromPrincipal=TRUE", "only `true` is recognized"),
            ("quorum.auth.kerberos.servicePrincipal=zk/_HOST@R", "write zk/_HOST"),
            ("quorum.auth.kerberos.servicePrincipal=zookeeper", "is not a service principal"),
            ("security.auth_to_local=RULE:[1:$1]/L", "`/L`"),
        ] {
            let (settings, warnings) = read(line).unwrap();
            assert!(warnings.contains(warning) && !settings.removes_host, "{line}: {warnings}");
        }
        for line in ["allowDigest=yes", "peerServices=zk/host", "peerRealms=*"] {
            assert!(read(&format!("zkctl.kerberos.{line}")).unwrap_err().contains("is not valid"), "{line}");
        }
    }

    #[test]
    fn login_modules_are_read_as_sites_write_them() {
        let (sun, ibm) = ("com.sun.security.auth.module", "com.ibm.security.auth.module");
        let principal = Some("zk/h@R".to_owned());
        let default_keytab = KerberosLogin { principal, uses_keytab: true, ..KerberosLogin::default() };
        let keytab = KerberosLogin { keytab: Some("/etc/z k".into()), ..default_keytab.clone() };
        let default_cache = KerberosLogin { uses_ticket_cache: true, ..KerberosLogin::default() };
        let cache = KerberosLogin { ticket_cache: Some("/tmp/c".into()), ..default_cache.clone() };
        for (package, options, login) in [
            (
                sun,
                r#"useKeyTab=true keyTab="/etc/z k" storeKey=true useTicketCache=false principal="zk/h@R""#,
                &keytab,
            ),
            (
                sun,
                r#"useKeyTab="TRUE" keyTab="FILE:${/}etc/z k" isInitiator=false debug=true principal="zk/h@R""#,
                &keytab,
            ),
            (
                sun,
                r#"useKeyTab=true doNotPrompt=true refreshKrb5Config=true principal="zk/h@R""#,
                &default_keytab,
            ),
            (sun, "useKeyTab=false useTicketCache=true renewTGT=true", &default_cache),
            (sun, r#"useTicketCache=true ticketCache="/tmp/c""#, &cache),
            (ibm, r#"useKeytab="file:///etc/z%20k" credsType=both principal="zk/h@R""#, &keytab),
            (ibm, "useDefaultCcache=true", &default_cache),
        ] {
            let text = format!("Server {{ {package}.Krb5LoginModule required {options}; }};");
            let jaas = Jaas::parse("f", &text).unwrap();
            assert_eq!(jaas.section("Server").unwrap().unwrap().kerberos(), Some(login), "{options}");
            assert_eq!(jaas.warnings(), []);
        }
        let jaas = Jaas::read("f", b"A { a.Krb5LoginModule required principal=option; };", &[], &|_| {
            Some("property".into())
        });
        let login = jaas.unwrap().section("A").unwrap().unwrap().kerberos().cloned();
        assert_eq!(login.unwrap().principal.as_deref(), Some("property"));
        let jaas = Jaas::parse("f", r#"Server { a.Krb5LoginModule required principal="*"; };"#).unwrap();
        assert_eq!(jaas.section("Server").unwrap().unwrap().kerberos(), None);
        assert!(jaas.warnings()[0].reason.contains("DIGEST-MD5"));
    }
}
