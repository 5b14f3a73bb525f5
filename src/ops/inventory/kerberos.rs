//! The `kerberos` section of an inventory. It expands to lines of zoo.cfg, and the JAAS file is made of these lines alone. So
//! every change of that file is a change of zoo.cfg, which restarts the server.

use std::collections::BTreeMap;
use std::path::Path;

use super::ensemble::{Connection, Node, Paths};
use super::paths::{local, normal};
use super::walk::At;
use super::yaml::Value;
use zkctl_proto::config::{Draft, MyId, Principal, escaped};

pub(super) const KEYS: &[&str] = &[
    "keytab",
    "principal",
    "krb5_conf",
    "clients",
    "quorum",
    "rules",
    "remove_host",
    "remove_realm",
    "super_users",
    "digest_users",
];
/// The others decide who a client is, so all servers must agree on them.
pub(super) const NODE_KEYS: &[&str] = &["keytab", "principal", "krb5_conf"];

/// The name of the JAAS file in a node's `conf`.
pub(crate) const JAAS_FILE: &str = "zkctl-jaas.conf";
pub const JAAS: &str = "java.security.auth.login.config";
/// The inventory's JAAS file, while zoo.cfg names that of the ensemble's secret. The secret's file includes a copy, because Apache
/// ZooKeeper and earlier releases read only one file.
pub const CLIENTS_JAAS: &str = "zkctl.jaas.clientFile";
pub(crate) const KRB5_CONF: &str = "java.security.krb5.conf";
/// The start of the settings that the JAAS file is made of. The zoo.cfg of either engine has them.
pub(crate) const OF_JAAS: &str = "zkctl.jaas.";
pub(crate) const KEYTAB: &str = "zkctl.jaas.keytab";
/// The value of this setting keeps `_HOST`, so that a node's settings do not depend on its address.
pub(crate) const PRINCIPAL: &str = "zkctl.jaas.principal";
/// `accepted` or `required`; absent if clients do not use Kerberos.
pub(crate) const CLIENTS: &str = "zkctl.jaas.clients";
pub(crate) const SERVICE_PRINCIPAL: &str = "quorum.auth.kerberos.servicePrincipal";
const RULES: &str = "security.auth_to_local";
const REMOVALS: [(&str, &str); 2] = [
    ("remove_host", "kerberos.removeHostFromPrincipal"),
    ("remove_realm", "kerberos.removeRealmFromPrincipal"),
];
const QUORUM: [&str; 3] =
    ["quorum.auth.enableSasl", "quorum.auth.learnerRequireSasl", "quorum.auth.serverRequireSasl"];
const REQUIRED: &str = "sessionRequireClientSASLAuth";
const PROVIDER: (&str, &str) =
    ("authProvider.sasl", "org.apache.zookeeper.server.auth.SASLAuthenticationProvider");
const ALLOW_DIGEST: &str = "zkctl.kerberos.allowDigest";
/// These settings would choose other sections than the JAAS file has.
const SECTIONS: [&str; 3] =
    ["sasl.serverconfig", "quorum.auth.learner.saslLoginContext", "quorum.auth.server.saslLoginContext"];

type Lines = BTreeMap<String, String>;

impl Paths {
    pub(crate) fn jaas_file(&self) -> String {
        format!("{}/{JAAS_FILE}", self.conf())
    }
}

impl Node {
    /// The principal of its server, if zkctl writes its JAAS file.
    pub(crate) fn principal(&self) -> Option<String> {
        let file = self.config.get(CLIENTS_JAAS).or(self.config.get(JAAS));
        let is_ours = file.is_some_and(|file| *file == self.paths.jaas_file());
        let principal = self.config.get(PRINCIPAL).filter(|_| is_ours)?;
        Some(match Principal::parse(principal) {
            Some(Principal { host: Some("_HOST"), .. }) => {
                principal.replacen("/_HOST", &format!("/{}", self.address.to_lowercase()), 1)
            }
            _ => principal.clone(),
        })
    }
}

/// The DIGEST-MD5 user whose password a setting holds.
pub(crate) fn user_of(key: &str) -> Option<&str> {
    key.strip_prefix("zkctl.jaas.user.")?.strip_suffix(".password")
}

/// Parses `kerberos`, and adds the lines that it stands for to the nodes' settings.
pub(super) fn read(top: &At<'_>, connection: Connection, base: &Path, nodes: &mut [Node]) {
    let places = top.get("nodes").map(|nodes| nodes.items()).unwrap_or_default();
    let Some(shared) = top.entry("kerberos") else {
        for own in places.iter().filter_map(|at| at.entry("kerberos")) {
            let help = "add a `kerberos` section at the top; a node can only override its keytab, principal and krb5_conf";
            own.key_problem("the ensemble does not use Kerberos", help);
        }
        return;
    };
    if !matches!(shared.value, Value::Map(_)) {
        let help = "write `kerberos: { keytab: /PATH }`, with a keytab on the hosts; without Kerberos, leave `kerberos` out";
        return shared.key_problem("`kerberos` names no keytab", help);
    }
    shared.expect_keys(KEYS);
    let has_quorum = shared.word_of("quorum", &[("true", true), ("false", false)]).unwrap_or(true);
    let of_clients = client_lines(&shared, has_quorum);
    let mut service = None;
    for (node, at) in nodes.iter_mut().zip(&places) {
        let own = at.get("kerberos").filter(|own| own.expect_keys(NODE_KEYS));
        let said = |key: &str| own.as_ref().and_then(|own| own.get(key)).or_else(|| shared.get(key));
        let mut lines = of_clients.clone();
        let mut add = |key: &str, value: Option<String>| lines.extend(value.map(|value| (key.into(), value)));
        if said("keytab").is_none() {
            let help =
                "add `keytab: /PATH`; the file must be on the hosts, since zkctl does not copy keytabs";
            shared.key_problem(format!("`kerberos` names no keytab for {}", node.name), help);
        }
        for (key, line) in [("keytab", KEYTAB), ("krb5_conf", KRB5_CONF)] {
            add(line, said(key).and_then(|at| path(&at, &node.name, connection, base)));
        }
        let principal = said("principal").map_or(Some("zookeeper/_HOST".into()), |at| principal(&at));
        if has_quorum {
            let name = principal.as_deref().and_then(|text| text.split('/').next());
            add(SERVICE_PRINCIPAL, name.map(|name| format!("{name}/_HOST")));
            QUORUM.iter().for_each(|key| add(key, Some("true".into())));
        }
        add(PRINCIPAL, principal);
        add(JAAS, Some(node.paths.jaas_file()));
        if node.config.iter().any(|(key, class)| key.starts_with("authProvider.") && class == PROVIDER.1) {
            lines.remove(PROVIDER.0);
        }
        let configs = [at.clone(), top.clone()].into_iter().chain(top.get("defaults"));
        configs.filter_map(|at| at.get("config")).for_each(|config| refuse_lines(&config, node, &lines));
        node.config.append(&mut lines);
        if has_quorum {
            check_peer(&said("principal").unwrap_or_else(|| at.clone()), node, &mut service);
        }
        let users = shared.get("digest_users").filter(|_| node.config.contains_key(ALLOW_DIGEST));
        if let Some(users) = users.filter(|_| !node.engine.profile().reads_zkctl_settings) {
            let message = format!(
                "{} runs Apache ZooKeeper, which cannot accept DIGEST-MD5 together with Kerberos",
                node.name
            );
            users.key_problem(
                message,
                "move these clients to Kerberos first, or run zkctl's server on the node",
            );
        }
    }
}

/// The lines for clients, which all nodes get.
fn client_lines(at: &At<'_>, has_quorum: bool) -> Lines {
    let words = [("accepted", "accepted"), ("required", "required"), ("off", "off")];
    let clients = at.word_of("clients", &words).unwrap_or("accepted");
    let mut lines = Lines::new();
    let mut add = |key: &str, value: &str| drop(lines.insert(key.into(), value.into()));
    if clients == "off" {
        if !has_quorum {
            let help = "leave `kerberos` out, or set `clients` or `quorum`";
            at.key_problem("neither clients nor servers would use Kerberos", help);
        }
        let keys = ["rules", "remove_host", "remove_realm", "super_users", "digest_users"];
        for unused in keys.into_iter().filter_map(|key| at.get(key)) {
            unused.warning("this has no effect with `clients: off`", "");
        }
        return lines;
    }
    add(CLIENTS, clients);
    add(PROVIDER.0, PROVIDER.1);
    if clients == "required" {
        add(REQUIRED, "true");
    }
    for (key, line) in REMOVALS {
        if at.word_of(key, &[("true", true), ("false", false)]) == Some(true) {
            add(line, "true");
        }
    }
    let items = |key| at.get(key).map(|at| at.one_or_more()).unwrap_or_default();
    let rules: Vec<String> = items("rules").iter().filter_map(rule).collect();
    if !rules.is_empty() {
        add(RULES, &rules.join(" "));
    }
    for (index, user) in items("super_users").iter().filter_map(super_user).enumerate() {
        add(&super_user_key(index), &user);
    }
    for user in at.get("digest_users").map(|users| users.items()).unwrap_or_default() {
        let Some((key, password)) = digest_user(&user) else { continue };
        if lines.insert(key, password).is_some() {
            user.problem("this user name is already in the list", "keep one of them");
        }
        lines.insert(ALLOW_DIGEST.into(), "true".into());
    }
    lines
}

/// Releases of Apache ZooKeeper before 3.9 may know only the first.
fn super_user_key(index: usize) -> String {
    if index == 0 { "superUser".into() } else { format!("superUser.{index}") }
}

fn super_user(at: &At<'_>) -> Option<String> {
    let name = at.text()?;
    if name.is_empty() || name.contains(|c: char| c.is_whitespace() || c.is_control() || ",:".contains(c)) {
        let help = "write a list of identities in the form that follows `sasl:` in an ACL, such as [zookeeper, admin@EXAMPLE.COM]";
        at.problem(format!("`{}` is not a valid identity", name.escape_debug()), help);
        return None;
    }
    Some(name)
}

/// One or more rules, which the server's own parser checks.
fn rule(at: &At<'_>) -> Option<String> {
    let text = at.text()?.lines().map(str::trim).collect::<Vec<_>>().join(" ").trim().to_owned();
    let draft = Draft::read("", &format!("dataDir=/\nclientPort=1\n{RULES}={}\n", escaped(&text)), &[]);
    let (config, _) = draft.finish(MyId::Unchecked, None).ok()?;
    if let Err(why) = config.kerberos().mapping("") {
        let help = "a rule is DEFAULT or RULE:[n:format](regex)s/from/to/; in a list with brackets, put it in single quotes";
        at.problem(why, help);
    }
    Some(text).filter(|text| !text.is_empty())
}

/// The setting that holds a user's password.
fn digest_user(at: &At<'_>) -> Option<(String, String)> {
    at.expect_keys(&["name", "password"]).then_some(())?;
    let (Some(name), Some(password)) = (at.text_of("name"), at.text_of("password")) else {
        let help = "write `{ name: NAME, password: \"file:PATH\" }`; `env:NAME` and `cmd:COMMAND` work too";
        at.problem("a user needs a name and a password", help);
        return None;
    };
    if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "-_.@/".contains(c)) {
        at.get("name")?.problem("this is not a valid user name", "letters, digits and `-_.@/`");
    }
    if password.is_empty() || password.contains(['\n', '\r']) {
        at.get("password")?.problem("a password must be a single, non-empty line", "");
    }
    Some((format!("zkctl.jaas.user.{name}.password"), password))
}

/// A file on a node's host.
fn path(at: &At<'_>, node: &str, connection: Connection, base: &Path) -> Option<String> {
    let text = at.text()?.replace("{name}", node);
    let (what, help) = if text.is_empty() || text.contains(|c: char| c.is_control() || "{}".contains(c)) {
        ("is not a valid path", "`{name}` is the only placeholder")
    } else if text.contains(':') {
        // The Kerberos library takes a colon for the end of a type, or for a separator of files.
        ("has a colon", "write the path alone, as in /etc/security/keytabs/zk.service.keytab")
    } else if text.starts_with('/') || connection == Connection::Local {
        return Some(normal(&local(base, &text).to_string_lossy()));
    } else {
        ("is not absolute", "write the path of the file on the hosts; zkctl does not copy the file")
    };
    at.problem(format!("`{}` {what}", text.escape_debug()), help);
    None
}

fn principal(at: &At<'_>) -> Option<String> {
    let text = at.text()?;
    let is_part =
        |part: &str| !part.is_empty() && part.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
    let is_host = |host: &str| is_part(host) && (host == "_HOST" || !host.to_uppercase().contains("_HOST"));
    match Principal::parse(&text) {
        Some(Principal { name, host: Some(host), realm })
            if is_part(name) && is_host(host) && realm.is_none_or(is_part) =>
        {
            Some(text)
        }
        _ => {
            let help = "write SERVICE/HOST@REALM, such as zookeeper/_HOST@EXAMPLE.COM; `_HOST` stands for the node's address";
            at.problem(format!("`{}` is not a service principal", text.escape_debug()), help);
            None
        }
    }
}

/// Servers derive each other's principals from one service name and the member list. `service` is that of earlier nodes.
fn check_peer(at: &At<'_>, node: &Node, service: &mut Option<String>) {
    let Some(text) = node.principal() else { return };
    let Some(Principal { name, host: Some(host), .. }) = Principal::parse(&text) else { return };
    let (address, first) = (&node.address, service.get_or_insert_with(|| name.into()));
    let is_canonicalized =
        node.config.get("kerberos.canonicalizeHostNames").is_some_and(|on| on.eq_ignore_ascii_case("true"));
    if name != first {
        let message =
            format!("{} has the service name `{name}`, but an earlier node has `{first}`", node.name);
        at.problem(message, "give all servers one service name, or set `quorum: false`");
    } else if !is_canonicalized && (host != address || *address != address.to_lowercase()) {
        let message =
            format!("the other servers know {} as {address}, but its principal is {text}", node.name);
        let help = "set the node's `address` to the host name in the principal, in lower case; or set `quorum: false`";
        at.problem(message, help);
    }
}

/// Refuses the lines of a `config` that `kerberos` writes, or that contradict it.
fn refuse_lines(config: &At<'_>, node: &Node, lines: &Lines) {
    let is_ours = |key: &&String| {
        let is_reserved = QUORUM.iter().chain(&SECTIONS).chain(&[REQUIRED]).any(|reserved| reserved == key);
        is_reserved || lines.contains_key(*key) || key.starts_with(OF_JAAS)
    };
    for (key, at) in node.config.keys().filter(is_ours).filter_map(|key| Some((key, config.get(key)?))) {
        let help = "configure this with `kerberos`; to keep a JAAS file of your own, leave `kerberos` out";
        at.key_problem(format!("`{key}` is decided by `kerberos`"), help);
    }
}

/// The reverse of `read`, for `import`: takes the lines of a `kerberos` section out of the settings of the node in `dir`, and
/// returns that section's entries as YAML. `None` if the lines are not those of a section, as during a rolling change.
pub(crate) fn take_section(config: &mut Lines, dir: &str, quote: fn(&str) -> String) -> Option<Vec<String>> {
    (config.remove(JAAS)? == format!("{dir}/conf/{JAAS_FILE}")).then_some(())?;
    let mut out = Vec::new();
    for (key, line) in [("keytab", KEYTAB), ("principal", PRINCIPAL)] {
        out.push(format!("{key}: {}", quote(&config.remove(line)?)));
    }
    out.extend(config.remove(KRB5_CONF).map(|path| format!("krb5_conf: {}", quote(&path))));
    let switches = QUORUM.map(|key| config.remove(key).is_some());
    (switches == [switches[0]; 3]).then_some(())?;
    out.push(format!("quorum: {}", switches[0]));
    config.retain(|key, _| key != REQUIRED && !(switches[0] && key == SERVICE_PRINCIPAL));
    let clients = config.remove(CLIENTS);
    out.push(format!("clients: {}", clients.as_deref().unwrap_or("off")));
    if clients.is_none() {
        return Some(out);
    }
    out.extend(config.remove(RULES).map(|rules| format!("rules: {}", quote(&rules))));
    for (key, line) in REMOVALS {
        if config.get(line).is_some_and(|on| on == "true") {
            config.remove(line);
            out.push(format!("{key}: true"));
        }
    }
    let supers =
        (0..).map_while(|index| config.remove(&super_user_key(index))).map(|name| quote(&name)).collect();
    let user = |(key, password): (&String, &String)| {
        Some(format!("{{ name: {}, password: {} }}", quote(user_of(key)?), quote(password)))
    };
    let users: Vec<String> = config.iter().filter_map(user).collect();
    config.retain(|key, _| {
        key != PROVIDER.0 && (users.is_empty() || (key != ALLOW_DIGEST && user_of(key).is_none()))
    });
    let lists =
        [("super_users", supers), ("digest_users", users)].into_iter().filter(|(_, list)| !list.is_empty());
    out.extend(lists.map(|(key, list)| format!("{key}: [{}]", list.join(", "))));
    Some(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::{parse, quoted};

    fn nodes(head: &str, second: &str) -> Result<Vec<Node>, String> {
        let text = format!(
            "cluster: c\n{head}\nnodes:\n- {{ name: a, id: 1, host: a.test }}\n- {{ name: b, id: 2, host: b.test, {second} }}\n"
        );
        let parsed = parse("f", &text, Path::new("/"));
        parsed
            .map(|(ensemble, _)| ensemble.nodes)
            .map_err(|all| all.iter().map(ToString::to_string).collect())
    }

    const FULL: &str = "kerberos:\n  keytab: /k/zk.keytab\n  principal: zk/_HOST@R\n  krb5_conf: /k/krb5.conf\n  clients: required\n  \
        rules:\n  - RULE:[2:$1@$0](hbase@R)s/.*/hbase/\n  - DEFAULT\n  remove_host: yes\n  super_users: [zk, admin@R]\n  \
        digest_users: [{ name: bob, password: \"file:bob\" }]";

    #[test]
    fn a_section_becomes_settings_and_they_become_the_section() {
        let read = nodes(FULL, "kerberos: { keytab: '/k/{name}.keytab' }").unwrap();
        assert_eq!(read[1].principal().as_deref(), Some("zk/b.test@R"));
        for (key, value) in [
            (KEYTAB, "/k/b.keytab"),
            (JAAS, "/data/server/b/conf/zkctl-jaas.conf"),
            (SERVICE_PRINCIPAL, "zk/_HOST"),
            (RULES, "RULE:[2:$1@$0](hbase@R)s/.*/hbase/ DEFAULT"),
            ("kerberos.removeHostFromPrincipal", "true"),
            ("superUser.1", "admin@R"),
            (REQUIRED, "true"),
            (ALLOW_DIGEST, "true"),
        ] {
            assert_eq!(read[1].config[key], value);
        }
        for section in
            [FULL, "kerberos: { keytab: /k, clients: off }", "kerberos: { keytab: /k, quorum: no }"]
        {
            let node = nodes(section, "").unwrap().remove(0);
            let mut rest = node.config.clone();
            let entries = take_section(&mut rest, &node.paths.dir, quoted).unwrap();
            assert_eq!(rest, Lines::new());
            assert_eq!(nodes(&format!("kerberos:\n  {}", entries.join("\n  ")), "").unwrap()[0], node);
        }
    }

    #[test]
    fn mistakes_are_named() {
        let with = |entries: &str| format!("kerberos: {{ keytab: /k, {entries} }}");
        for (head, second, expected) in [
            ("kerberos: true".to_owned(), "", "names no keytab"),
            ("kerberos: { quorum: true }".into(), "kerberos: { keytab: /k }", "names no keytab for a"),
            ("kerberos: { keytab: zk.keytab }".into(), "", "zkctl does not copy the file"),
            ("kerberos: { keytab: 'FILE:/k' }".into(), "", "has a colon"),
            ("kerberos: { keytab: '/${x}' }".into(), "", "is not a valid path"),
            (String::new(), "kerberos: { keytab: /k }", "does not use Kerberos"),
            (with(""), "kerberos: { clients: off }", "unknown key `clients`"),
            (with("principal: zookeeper@R"), "", "not a service principal"),
            (with("principal: zookeeper/_host"), "", "not a service principal"),
            (with("principal: 'zk/a.test\"'"), "", "not a service principal"),
            (with("principal: zk/a.test"), "", "know b as b.test, but its principal is zk/a.test"),
            (with(""), "address: B.test", "in lower case"),
            (with(""), "kerberos: { principal: zk/_HOST }", "one service name"),
            (with("clients: off, quorum: off"), "", "neither clients nor servers"),
            (with("rules: 'RULE:[1:$1]/L'"), "", "`/L`"),
            (with("super_users: 'a, b'"), "", "is not a valid identity"),
            (with("digest_users: [{ name: bob }]"), "", "needs a name and a password"),
            (with("digest_users: [{ name: 'a b', password: tulip }]"), "", "not a valid user name"),
            (
                with("digest_users: [{ name: b, password: tulip }]"),
                "engine: apache",
                "cannot accept DIGEST-MD5",
            ),
            (with(""), "config: { java.security.auth.login.config: /j }", "JAAS file of your own"),
            (with("quorum: false"), "config: { quorum.auth.enableSasl: true }", "is decided by `kerberos`"),
        ] {
            let said = nodes(&head, second).err().unwrap_or_default();
            assert!(said.contains(expected) && !said.contains("tulip"), "{head} {second}: {said}");
        }
        assert!(nodes(&with("principal: zk/shared.test, quorum: false"), "").is_ok());
    }
}
