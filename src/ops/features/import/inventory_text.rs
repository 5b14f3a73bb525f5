//! Writes the inventory of an imported ensemble. It describes the current state, so that `deploy` has nothing to do.

use std::collections::{BTreeMap, BTreeSet};

use super::host_checks::Checked;
use super::{Found, Imported, ImportedServer, client_port, deployed_login};
use crate::inventory::jvm_settings;
use crate::inventory::secrets::literal;
use crate::inventory::tls::own_authority;
use crate::inventory::{
    ACCOUNT, Destination, LISTEN_ON_ALL, StartMethod, is_wildcard, kerberos, quoted, secrets,
};
use zkctl_proto::config::{DEFAULTS, Role, names_members};
use zkctl_proto::ids::Sid;

/// How the hosts were reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Login {
    /// Login name; `None` leaves it to the ssh configuration.
    pub user: Option<String>,
    /// Commands run as `sudo -n`.
    pub sudo: bool,
}

/// The base directory for zkctl's own files on imported nodes.
const BASE: &str = "/var/lib/zkctl";
const PORTS: [(&str, u16); 3] = [("client_port", 2181), ("quorum_port", 2182), ("election_port", 2183)];
/// Comments begin in this column, where the line leaves room.
const COMMENTS: usize = 40;

type Map = BTreeMap<String, String>;

/// A node as the inventory has it.
struct Node<'a> {
    found: &'a Found,
    /// Empty if nothing is known of the server.
    paths: Map,
    ssh: Map,
    service: Map,
    config: Map,
    ports: Map,
}

/// Writes the inventory. `file` is the path under which it will be saved.
pub(super) fn inventory_text(
    imported: &Imported,
    cluster: &str,
    file: &str,
    login: &Login,
    checked: &Checked,
) -> String {
    let mut nodes: Vec<Node<'_>> = imported.members.iter().map(Node::of).collect();
    for node in &mut nodes {
        // The server's user may have written its record. If that named no account, the user's programs would run as root.
        if let Some(user) = checked.accounts.get(&node.found.name)
            && !node.service.contains_key("scope")
            && (user != ACCOUNT || node.paths.contains_key("zoo_cfg"))
        {
            node.service.insert("user".into(), user.clone());
        }
        if let Some(base) = checked.unprivileged.get(&node.found.name) {
            node.without_root(base);
        }
        if checked.listening_on_all.contains(&node.found.name) {
            node.config.insert(LISTEN_ON_ALL.into(), "true".into());
        }
        let Some(commands) = checked.supervised.get(&node.found.name) else { continue };
        node.service.retain(|key, _| !["unit", "script"].contains(&key.as_str()));
        node.service.extend(commands.entries().map(|(key, line)| (key.into(), line.into())));
    }
    let is_apache = imported.servers().any(|(_, server)| server.process.is_apache());
    let mut out = format!(
        "# The ZooKeeper ensemble {cluster}, as `zkctl import` found it. Nothing on its hosts was changed.\n\
         # A dry run shows whether `zkctl deploy` would change anything. To change a setting, change it here and deploy.\n\
         #\n#   zkctl status {file}\n#   zkctl deploy {file} --dry-run\n\n"
    );
    line(&mut out, 0, &format!("cluster: {}", quoted(cluster)), "");
    if is_apache {
        line(&mut out, 0, "engine: apache", "the server that runs; `zkctl migrate` changes it");
    }
    if imported.servers().any(|(_, server)| needs_reconfig_auth(server)) {
        out.push_str("# To change the members, zkctl needs a user who may do that. Name a file that holds\n");
        out.push_str("# `super:PASSWORD` (DigestAuthenticationProvider.superDigest has the digest of it):\n");
        out.push_str("# reconfig_auth: file:super.auth\n");
    }
    if let Some(tls) = checked.has_own_authority.then(|| take_tls(&mut nodes)).flatten() {
        let place = own_authority(cluster).replace("file:", "");
        out.push_str(&format!(
            "# To issue and renew certificates, zkctl needs the CA key: copy {place} beside this file.\n"
        ));
        line(&mut out, 0, &format!("tls: {tls}"), "");
    }
    if let Some(entries) = take_kerberos(&mut nodes) {
        out.push_str("\nkerberos:\n");
        entries.iter().for_each(|entry| line(&mut out, 1, entry, ""));
    }
    let mut ssh = ssh(imported, login);
    ssh.extend(shared(&mut nodes, Part::Ssh));
    section(&mut out, "", "ssh", &ssh);
    for (key, part) in [("service", Part::Service), ("paths", Part::Paths), ("defaults", Part::Ports)] {
        section(&mut out, "", key, &shared(&mut nodes, part));
    }
    let comment =
        "# Lines of every zoo.cfg. Where a server has no such line, this is Apache ZooKeeper's default.\n";
    section(&mut out, comment, "config", &shared(&mut nodes, Part::Config));
    guess(&mut nodes);
    out.push_str("\nnodes:\n");
    nodes.iter().for_each(|node| node.write(&mut out, is_apache));
    out
}

/// Removes the lines that a `tls` section stands for from the nodes' settings, and returns that section's value. `None` if some
/// server has other lines, as it does while TLS is being enabled.
fn take_tls(nodes: &mut [Node<'_>]) -> Option<&'static str> {
    let is_required =
        nodes.iter().flat_map(|node| &node.found.server).all(|server| server.config.client.is_none());
    let mut rest = Vec::new();
    for node in nodes.iter() {
        let mut config = node.config.clone();
        if let Ok(server) = &node.found.server {
            let file = |name: &str| Some(format!("{}/conf/tls/{name}.pem", server.own_dir()?));
            let when = |is_there: bool, value: String| is_there.then_some(value);
            for (key, expected) in [
                ("ssl.keyStore.location", file("node")),
                ("ssl.quorum.keyStore.location", file("node")),
                ("ssl.trustStore.location", file("ca")),
                ("ssl.quorum.trustStore.location", file("ca")),
                ("sslQuorum", Some("true".into())),
                ("portUnification", None),
                ("client.portUnification", when(!is_required, "true".into())),
                ("secureClientPort", when(is_required, client_port(server).to_string())),
            ] {
                (config.remove(key) == expected).then_some(())?;
            }
            let optional = (!is_required).then_some(&("ssl.clientAuth", "want"));
            let implied = || server.process.engine().profile().tls_settings.iter().chain(optional);
            config.retain(|key, value| !implied().any(|line| *line == (key.as_str(), value.as_str())));
        }
        rest.push(config);
    }
    nodes.iter_mut().zip(rest).for_each(|(node, config)| node.config = config);
    Some(if is_required { "{ clients: required }" } else { "auto" })
}

/// Like `take_tls`, for a `kerberos` section that is the same for all nodes. Otherwise the lines stay, and have the same effect.
fn take_kerberos(nodes: &mut [Node<'_>]) -> Option<Vec<String>> {
    let (mut sections, mut rest) = (BTreeSet::new(), Vec::new());
    for node in nodes.iter() {
        let mut config = node.config.clone();
        if let Ok(server) = &node.found.server {
            let dir = server.own_dir().map_or_else(|| format!("{BASE}/{}", node.found.name), str::to_owned);
            sections.insert(kerberos::take_section(&mut config, &dir, scalar)?);
        }
        rest.push(config);
    }
    let section = sections.pop_first().filter(|_| sections.is_empty())?;
    nodes.iter_mut().zip(rest).for_each(|(node, config)| node.config = config);
    Some(section)
}

/// Whether a reconfig must be requested by an authenticated client.
fn needs_reconfig_auth(server: &ImportedServer) -> bool {
    let settings = in_effect(server);
    let says = |key: &str, value: &str| settings.get(key).is_some_and(|found| found.trim() == value);
    !server.process.engine().profile().takes_admin_commands
        && says("reconfigEnabled", "true")
        && !says("skipACL", "yes")
}

/// The `ssh` section: the import's own login, else the one recorded by `deploy`.
fn ssh(imported: &Imported, login: &Login) -> Map {
    let contact = imported.servers().find_map(|(_, server)| server.contact());
    let (user, port) = deployed_login(&imported.members);
    let (user, port) = (login.user.clone().or(user), port.map(|port| port.to_string()));
    let sudo = login.sudo || contact.is_some_and(|contact| contact.sudo);
    let all = [("user", user), ("port", port), ("become", sudo.then(|| "sudo".to_owned()))];
    all.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

/// Whether the inventory holds secrets, so that only its owner may read the file.
pub fn has_secrets(imported: &Imported) -> bool {
    imported.servers().any(|(_, server)| in_effect(server).keys().any(|key| secrets::is_secret(key)))
}

fn line(out: &mut String, depth: usize, text: &str, comment: &str) {
    let text = format!("{}{text}", "  ".repeat(depth));
    if comment.is_empty() {
        out.push_str(&format!("{text}\n"));
    } else {
        out.push_str(&format!("{text:width$}  # {comment}\n", width = COMMENTS - 2));
    }
}

fn section(out: &mut String, comment: &str, name: &str, values: &Map) {
    if values.is_empty() {
        return;
    }
    out.push_str(&format!("\n{comment}{name}:\n"));
    for (key, value) in values {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "/{}-_.".contains(c);
        let is_path = value.starts_with('/') && value.chars().all(is_plain);
        let text = if is_path { value.clone() } else { scalar(value) };
        line(out, 1, &format!("{}: {text}", key_text(key)), remark(key, value));
    }
}

/// The end-of-line comment for a value.
fn remark(key: &str, value: &str) -> &'static str {
    match (key, value) {
        ("base", _) => "directory for zkctl's own files; created when zkctl first changes the host",
        ("zoo_cfg", _) => "zkctl edits only the settings that you change here",
        ("script" | "unit", _) => "starts the server",
        ("disable", _) => "`zkctl migrate` runs it, so that the host does not start the server at boot",
        ("manager", "process") => "zkctl's server gets no systemd unit, and does not start at boot",
        (LISTEN_ON_ALL, "true") => "a server accepts the other servers on all addresses of its host",
        ("become", _) => "commands run as `sudo -n`",
        ("tickTime", _) => "ms; a session expires after 2 to 20 of these",
        ("autopurge.purgeInterval", "0") => "nothing is ever deleted; set it to 1 to purge every hour",
        ("4lw.commands.whitelist", "*") => "better: srvr, stat, ruok, conf, isro, mntr, envi",
        (key, _) if secrets::is_secret(key) => {
            "this is a secret; use `file:PATH` to keep it out of the inventory"
        }
        _ => "",
    }
}

/// A value as a YAML scalar that parses back to the same text.
fn scalar(value: &str) -> String {
    let is_number = value.len() < 18 && value.parse::<u64>().is_ok_and(|number| number.to_string() == value);
    if is_number || ["true", "false"].contains(&value) {
        return value.to_owned();
    }
    // YAML forbids some characters and takes others for line ends, and invisible ones are lost when the file is edited.
    let escaped = |c: char| match c == ' ' || c.is_ascii_graphic() || c.is_alphanumeric() {
        true => c.to_string(),
        false => format!("\\U{:08x}", u32::from(c)),
    };
    quoted(value).chars().map(escaped).collect()
}

/// A key of a mapping, in quotes if YAML needs them.
fn key_text(key: &str) -> String {
    let is_word = key.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    if is_word && key.contains('.') && key.ends_with(char::is_alphabetic) {
        key.to_owned()
    } else {
        scalar(key)
    }
}

fn map(values: &Map) -> String {
    let values: Vec<String> =
        values.iter().map(|(key, value)| format!("{}: {}", key_text(key), scalar(value))).collect();
    format!("{{ {} }}", values.join(", "))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Ssh,
    Service,
    Paths,
    Ports,
    Config,
}

/// Moves the values that all nodes share into the returned map. In paths, `{name}` stands for the node's name. Unknown nodes
/// are assumed to be like the others.
fn shared(nodes: &mut [Node<'_>], part: Part) -> Map {
    let maps: Vec<(&Found, Map)> =
        nodes.iter_mut().map(|node| (node.found, node.part(part).clone())).collect();
    let Some((first, values)) = maps.iter().find(|(found, _)| found.server.is_ok()) else {
        return Map::new();
    };
    let mut out = Map::new();
    for (key, value) in values.clone() {
        let same = |text: &dyn Fn(&Found, &String) -> String| {
            let expected = text(first, &value);
            let is_same = |(found, own): &(&Found, Map)| {
                own.get(&key).map_or(found.server.is_err(), |own| text(found, own) == expected)
            };
            maps.iter().all(is_same).then_some(expected)
        };
        let by_name = same(&|found, value| value.replace(&found.name, "{name}")).filter(|_| nodes.len() > 1);
        let common = by_name
            .filter(|_| part == Part::Paths || key == "script")
            .or_else(|| same(&|_, value| value.clone()));
        out.extend(common.filter(|_| key != "dir").map(|common| (key, common)));
    }
    for node in nodes {
        let name = &node.found.name;
        node.part(part).retain(|key, _| !out.contains_key(key));
        // `base` exists only at the top level.
        if part == Part::Paths
            && let Some(base) = node.paths.remove("base")
        {
            node.paths.insert("dir".into(), format!("{base}/{name}"));
        }
    }
    // Omit default ports.
    out.retain(|key, value| !PORTS.iter().any(|(port, number)| port == key && number.to_string() == *value));
    out
}

/// Gives unknown nodes the paths and service of a known one, with their own id at the end of directory names.
fn guess(nodes: &mut [Node<'_>]) {
    let Some(known) = nodes.iter().find(|node| node.found.server.is_ok()) else { return };
    let (id, paths, service) = (known.found.member.sid, known.paths.clone(), known.service.clone());
    for node in nodes.iter_mut().filter(|node| node.found.server.is_err()) {
        let own = |value: &String| value.replace(&format!("{id}/"), &format!("{}/", node.found.member.sid));
        let all = |map: &Map| map.iter().map(|(key, value)| (key.clone(), own(value))).collect();
        (node.paths, node.service) = (all(&paths), all(&service));
        node.paths.remove("dir");
    }
}

impl<'a> Node<'a> {
    fn of(found: &'a Found) -> Node<'a> {
        let at = found.member.address();
        let mut node = Node {
            found,
            paths: Map::new(),
            ssh: Map::new(),
            service: Map::new(),
            config: Map::new(),
            ports: Map::new(),
        };
        node.ports.insert("quorum_port".into(), at.quorum_port.to_string());
        node.ports.insert("election_port".into(), at.election_port.to_string());
        let listed = found.member.client.as_ref().map(|client| client.port);
        if let Some(port) = found.server.as_ref().ok().map(client_port).or(listed) {
            node.ports.insert("client_port".into(), port.to_string());
        }
        if let Ok(server) = &found.server {
            node.paths = paths(&found.name, server);
            node.service = service(server);
            node.config = config(server, found.member.sid);
            if server.listens_at().is_some_and(|own| is_wildcard(own) && own != at.host) {
                node.config.insert(LISTEN_ON_ALL.into(), "true".into());
            }
        }
        node
    }

    /// Describes a node so that its server's own user can operate it, with zkctl's files in `base`.
    fn without_root(&mut self, base: &str) {
        let Ok(server) = &self.found.server else { return };
        self.ssh.insert("user".into(), server.process.user.clone());
        if server.own_dir().is_none() {
            self.paths.insert("base".into(), base.to_owned());
        }
        if server.process.systemd && !server.process.user_unit {
            self.service.insert("manager".into(), "process".into());
        }
    }

    fn part(&mut self, part: Part) -> &mut Map {
        match part {
            Part::Ssh => &mut self.ssh,
            Part::Service => &mut self.service,
            Part::Paths => &mut self.paths,
            Part::Ports => &mut self.ports,
            Part::Config => &mut self.config,
        }
    }

    /// Writes the node's entry, on one line if it has no nested maps. `is_mixed`: the inventory's default engine is Apache
    /// ZooKeeper.
    fn write(&self, out: &mut String, is_mixed: bool) {
        let Found { name, host, member, server } = self.found;
        let mut words = vec![("name", quoted(name)), ("id", member.sid.to_string()), ("host", quoted(host))];
        let address = &member.address().host;
        if *address != Destination::of(host).host {
            words.push(("address", quoted(address)));
        }
        if member.role == Role::Observer {
            words.push(("role", "observer".into()));
        }
        if let Ok(server) = server {
            if is_mixed && !server.process.is_apache() {
                words.push(("engine", "zkctl".into()));
            }
            let bind = server.client().and_then(|client| client.address.as_deref());
            words.extend(bind.map(|bind| ("bind", quoted(bind))));
            let joined = server.config.zkctl.joined.get(&member.sid);
            words.extend(joined.map(|joined| ("joined", joined.to_string())));
        }
        for (port, _) in PORTS {
            words.extend(self.ports.get(port).map(|number| (port, number.clone())));
        }
        if let Err(reason) = server {
            let reason = reason.lines().next().unwrap_or_default();
            line(out, 1, &format!("# {name} is not known: {reason}."), "");
            line(out, 1, "# It is taken to be like the others. Import again when it can be asked.", "");
        }
        let maps = [
            ("ssh", &self.ssh),
            ("service", &self.service),
            ("paths", &self.paths),
            ("config", &self.config),
        ];
        let maps: Vec<_> = maps.into_iter().filter(|(_, values)| !values.is_empty()).collect();
        if maps.is_empty() {
            let words: Vec<String> = words.iter().map(|(key, value)| format!("{key}: {value}")).collect();
            line(out, 1, &format!("- {{ {} }}", words.join(", ")), "");
            return;
        }
        for (i, (key, value)) in words.iter().enumerate() {
            line(out, 1, &format!("{} {key}: {value}", if i == 0 { "-" } else { " " }), "");
        }
        maps.iter().for_each(|(key, values)| line(out, 2, &format!("{key}: {}", map(values)), ""));
    }
}

/// The node's `paths`, without those that are `deploy`'s defaults.
fn paths(name: &str, server: &ImportedServer) -> Map {
    let own = server.own_dir();
    let base = own.map_or(Some(BASE), |dir| dir.strip_suffix(name)?.strip_suffix('/'));
    let mut out = Map::new();
    match (base, own) {
        (Some(base), _) => out.insert("base".into(), base.to_owned()),
        (None, dir) => out.insert("dir".into(), dir.unwrap_or_default().to_owned()),
    };
    if own.is_none_or(|dir| server.zoo_cfg != format!("{dir}/conf/zoo.cfg")) {
        out.insert("zoo_cfg".into(), server.zoo_cfg.clone());
    }
    let log = server.process.log_dir();
    let all = [
        ("data", Some(server.config.data_dir.clone())),
        ("txlog", Some(server.config.data_log_dir.clone())),
        ("logs", log),
    ];
    for (key, path) in all {
        let is_usual = |path: &String| own.is_some_and(|dir| *path == format!("{dir}/{key}"));
        out.extend(path.filter(|path| !is_usual(path)).map(|path| (key.to_owned(), path)));
    }
    out
}

/// The node's `service`: what starts the server, and as which user.
fn service(server: &ImportedServer) -> Map {
    let process = &server.process;
    let mut out = Map::new();
    if let Some(spec) = server.contact().map(|contact| contact.spec) {
        let manager = spec.systemd.map(|systemd| if systemd { "systemd" } else { "process" });
        let scope = spec.user_unit.then_some("user");
        let all = [("manager", manager), ("scope", scope), ("user", spec.user.as_deref())];
        let start = spec.apache.iter().flat_map(StartMethod::entries).map(|(key, value)| (key, Some(value)));
        return all
            .into_iter()
            .chain(start)
            .filter_map(|(key, value)| Some((key.into(), value?.into())))
            .collect();
    }
    match (&process.unit, &server.files.script) {
        (Some(unit), _) if process.engine().profile().may_be_foreign => {
            drop(out.insert("unit".into(), unit.clone()))
        }
        (None, Some(script)) => drop(out.insert("script".into(), script.clone())),
        _ => {}
    }
    if process.user_unit {
        out.insert("scope".into(), "user".into());
    } else if process.user != "root" {
        out.insert("user".into(), process.user.clone());
    }
    out
}

/// The settings that a server runs with: the lines of zoo.cfg that it reads, and those of its command line.
fn in_effect(server: &ImportedServer) -> Map {
    let lines = server.settings.iter().filter(|(key, _)| !server.ignores(key));
    let lines = lines.map(|(key, value)| (key.clone(), jvm_settings::plain(key, value).to_owned()));
    lines.chain(server.hidden().portable).collect()
}

/// The node's `config`. Settings for which an inventory has other defaults than ZooKeeper are always written.
fn config(server: &ImportedServer, sid: Sid) -> Map {
    let own_words =
        ["dataDir", "dataLogDir", "clientPort", "clientPortAddress", "peerType", "dynamicConfigFile"];
    let is_own_word = |key: &str| {
        own_words.contains(&key) || key.starts_with("server.") || key.starts_with("zkctl.joined.")
    };
    let mut out = in_effect(server);
    // Without another client port, this address is the node's `bind`.
    let is_bind = |key: &str| key == "secureClientPortAddress" && server.config.client.is_none();
    out.retain(|key, _| !is_own_word(key) && !is_bind(key));
    out.values_mut().for_each(|value| *value = literal(value));
    let mut defaults = vec![
        ("tickTime", DEFAULTS.tick_ms.to_string()),
        ("autopurge.purgeInterval", "0".into()),
        ("4lw.commands.whitelist", "srvr".into()),
    ];
    if server.config.is_standalone() {
        defaults.push(("standaloneEnabled", "true".into()));
    }
    for (key, value) in defaults {
        out.entry(key.into()).or_insert(value);
    }
    // Groups and weights in a dynamic file are settings here.
    let groups = server.config.members.groups.as_ref().filter(|_| server.config.members.get(sid).is_some());
    let groups = groups.map(ToString::to_string).unwrap_or_default();
    let groups: BTreeSet<(&str, &str)> = groups.lines().filter_map(|line| line.split_once('=')).collect();
    for (key, value) in groups.into_iter().filter(|(key, _)| names_members(key)) {
        out.entry(key.into()).or_insert_with(|| value.into());
    }
    out
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::super::tests::{THREE, apache, host};
    use super::super::{Asked, assemble};
    use super::*;
    use crate::inventory::parse;

    fn written(asked: &[Asked], login: &Login) -> String {
        let (imported, _) = assemble(asked, None).unwrap();
        inventory_text(&imported, "prod", "inventories/prod.yaml", login, &Checked::default())
    }

    const THREE_NODES: &str = "\
cluster: prod
engine: apache                          # the server that runs; `zkctl migrate` changes it

ssh:
  become: sudo                          # commands run as `sudo -n`
  user: deploy

service:
  script: /data/server/{name}/bin/zkServer.sh  # starts the server
  user: zk

paths:
  base: /var/lib/zkctl                  # directory for zkctl's own files; created when zkctl first changes the host
  data: /data/server/{name}/data
  logs: /data/server/{name}/logs
  txlog: /data/server/{name}/log
  zoo_cfg: /data/server/{name}/conf/zoo.cfg  # zkctl edits only the settings that you change here

# Lines of every zoo.cfg. Where a server has no such line, this is Apache ZooKeeper's default.
config:
  4lw.commands.whitelist: srvr
  autopurge.purgeInterval: 0            # nothing is ever deleted; set it to 1 to purge every hour
  initLimit: 10
  syncLimit: 5
  tickTime: 2000                        # ms; a session expires after 2 to 20 of these

nodes:
  - { name: zk1, id: 1, host: 10.0.0.1 }
  - name: zk2
    id: 2
    host: 10.0.0.2
    config: { snapCount: 500 }
  # zk3 is not known: 10.0.0.3: no route to host.
  # It is taken to be like the others. Import again when it can be asked.
  - { name: zk3, id: 3, host: 10.0.0.3 }
";

    #[test]
    fn what_nodes_share_stands_on_top() {
        let gone = Asked { host: "10.0.0.3".into(), answer: Err("10.0.0.3: no route to host".into()) };
        let asked = [
            host(1, "x", vec![apache(1, THREE)]),
            host(2, "x", vec![apache(2, &format!("{THREE}snapCount=500\n"))]),
            gone,
        ];
        let text = written(&asked, &Login { user: Some("deploy".into()), sudo: true });
        let (_, text) = text.split_once("\n\n").unwrap();
        assert_eq!(text, THREE_NODES, "{text}");
        let (ensemble, warnings) = parse("prod.yaml", text, Path::new("/")).unwrap();
        assert!(warnings.is_empty(), "{warnings:?}");
        let third = &ensemble.nodes[2];
        assert_eq!(third.paths.zoo_cfg.as_deref(), Some("/data/server/zk3/conf/zoo.cfg"));
        assert_eq!(
            third.service.apache,
            Some(StartMethod::Script("/data/server/zk3/bin/zkServer.sh".into()))
        );
    }

    #[test]
    fn each_node_keeps_its_ssh_user_and_port() {
        let node = |id: u8, login: &str| {
            format!("  - {{ name: zk{id}, id: {id}, address: 10.0.0.{id}, host: '{login}' }}\n")
        };
        let read = |text: &str| parse("f", text, Path::new("/")).unwrap().0;
        for (deployed, typed, expected) in [
            ("a@h1:2201 b@h2 a@h3:2203", "10.0.0.1", "a@h1:2201 b@h2 a@h3:2203"),
            ("a@h1:2222 a@h2:2222 a@h3:2222", "me@10.0.0.1", "me@h1:2222 a@h2:2222 a@h3:2222"),
            ("h1 h2 h3", "me@10.0.0.1:2222", "me@10.0.0.1:2222 h2 h3"),
        ] {
            let nodes: String = (1..).zip(deployed.split(' ')).map(|(id, login)| node(id, login)).collect();
            let before = read(&format!("cluster: prod\nnodes:\n{nodes}"));
            let file = crate::hosts::facts::ClusterFile::of("1", &before, std::iter::empty()).to_text();
            let mut asked = [1_u8, 2, 3].map(|id| {
                let mut server = apache(id.into(), THREE);
                server.files.cluster_file = Some(file.clone());
                host(id, "x", vec![server])
            });
            asked[0].host = typed.into();
            let (imported, _) = assemble(&asked, None).unwrap();
            let text = written(&asked, &Login::default());
            let shared = ssh(&imported, &Login::default());
            let login = |found: &Found| {
                let to = Destination::of(&found.host);
                let user = to.user.or(shared.get("user").cloned());
                let port = to.port.or(shared.get("port").map(|port| port.parse().unwrap()));
                Destination { user, host: to.host, port }.to_string()
            };
            assert_eq!(imported.members.iter().map(login).collect::<Vec<_>>().join(" "), expected, "{text}");
        }
    }

    #[test]
    fn a_standalone_server_may_have_a_default_port_of_peers() {
        for port in [2182, 2183] {
            let text =
                written(&[host(1, "x", vec![apache(1, &format!("clientPort={port}\n"))])], &Login::default());
            let node = parse("f", &text, Path::new("/")).unwrap().0.nodes.remove(0);
            assert_eq!([node.client_port, node.quorum_port, node.election_port], [port, 2888, 2889]);
        }
    }

    /// zkctl cannot know the password.
    #[test]
    fn where_members_change_by_reconfig_the_inventory_says_what_it_lacks() {
        let text = |more: &str| {
            written(&[host(1, "x", vec![apache(1, &format!("{THREE}{more}"))])], &Login::default())
        };
        let with = text("reconfigEnabled=true\n");
        assert!(
            with.contains("\n# reconfig_auth: file:super.auth\n")
                && with.contains("  reconfigEnabled: true\n")
        );
        parse("f", &with.replace("# reconfig_auth", "reconfig_auth"), Path::new("/")).unwrap();
        assert!(!text("").contains("reconfig_auth"));
        assert!(!text("reconfigEnabled=true\nskipACL=yes\n").contains("reconfig_auth"));
    }

    #[test]
    fn values_read_back_as_the_same_text() {
        let values = [
            "4711e2",
            "1.50",
            "0x1F",
            "007",
            "+49",
            "True",
            "no",
            "~",
            "null",
            "a: b #c",
            "*",
            "[x]",
            "{name}",
            "/a,b",
            "\"it's\"",
            "a\u{a0}b\u{85}c\u{7f}\u{2028}d",
            "donn\u{e9}es",
            "file:/x",
            "env:HOME",
            "cmd:echo it's",
        ];
        let keys: Vec<String> =
            (0..values.len()).map(|i| format!("k{i}")).chain(["1.50".into(), "a,b".into()]).collect();
        let settings: Map =
            keys.into_iter().zip(values.iter().cycle().map(|value| (*value).to_owned())).collect();
        // With another server that lacks them, they are written in flow style.
        for others in [vec![], vec![host(2, "y", vec![apache(2, THREE)])]] {
            let mut server = apache(1, THREE);
            server.settings.extend(settings.clone());
            let asked: Vec<Asked> = [host(1, "x", vec![server])].into_iter().chain(others).collect();
            let text = written(&asked, &Login::default());
            let (mut ensemble, _) =
                parse("f", &text, Path::new("/")).unwrap_or_else(|e| panic!("{e:?}\n{text}"));
            secrets::look_up(&mut ensemble).unwrap();
            for (key, value) in &settings {
                assert_eq!(ensemble.nodes[0].config.get(key), Some(value), "{text}");
            }
        }
    }

    #[test]
    fn the_inventory_has_the_settings_that_are_in_effect() {
        let mut server =
            apache(1, &format!("{THREE}jute.maxbuffer=5\nreadonlymode.enabled=true\nsnapCount=7\n"));
        let flags =
            "-Djute.maxbuffer=4194304 -Dzookeeper.snapCount=8 -Dzookeeper.4lw.commands.whitelist=mntr";
        server.process.command.splice(1..1, flags.split(' ').map(str::to_owned));
        let config = config(&server, Sid(1));
        let keys = ["jute.maxbuffer", "readonlymode.enabled", "snapCount", "4lw.commands.whitelist"];
        assert_eq!(
            keys.map(|key| config.get(key).map(String::as_str)),
            [Some("4194304"), None, Some("7"), Some("mntr")]
        );
    }

    #[test]
    fn what_is_special_about_a_node_stands_there() {
        let more = "standaloneEnabled=false\nclientPort=2281\nclientPortAddress=10.0.0.1\nserver.1=zk-a:2282:2283\nserver.2=zk-b:2182:2183:observer\nserver.3=zk-c:2182:2183\n";
        let mut first = apache(1, &format!("{more}4lw.commands.whitelist=*\nssl.keyStore.password=a: b\n"));
        (first.process.unit, first.process.user) = (Some("zookeeper@1.service".into()), "root".into());
        let second =
            apache(2, &more.replace("clientPort=2281", "clientPort=2181").replace("10.0.0.1", "10.0.0.2"));
        let asked = [host(1, "zk-a", vec![first]), host(2, "zk-b", vec![second])];
        let text = written(&asked, &Login::default());
        let (ensemble, _) =
            parse("prod.yaml", &text, Path::new("/")).unwrap_or_else(|e| panic!("{e:?}\n{text}"));
        let [first, second, third] = &ensemble.nodes[..] else { panic!("{text}") };
        assert_eq!(
            (first.name.as_str(), first.host.as_str(), first.address.as_str()),
            ("zk-a", "10.0.0.1", "zk-a")
        );
        assert_eq!(
            (first.client_port, first.quorum_port, first.bind.as_deref()),
            (2281, 2282, Some("10.0.0.1"))
        );
        assert_eq!((second.client_port, second.quorum_port, second.role), (2181, 2182, Role::Observer));
        assert_eq!(first.service.apache, Some(StartMethod::Unit("zookeeper@1.service".into())));
        assert_eq!(first.config["ssl.keyStore.password"], "a: b");
        // Its host was not reached.
        assert_eq!(third.paths.zoo_cfg.as_deref(), Some("/data/server/zk3/conf/zoo.cfg"));
        let words = [first, second].map(|node| node.config["4lw.commands.whitelist"].as_str());
        assert_eq!(
            (words, first.service.user.as_deref(), second.service.user.as_deref()),
            (["*", "srvr"], None, Some("zk"))
        );
    }
}
