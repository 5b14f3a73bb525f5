//! Parses YAML into the typed ensemble and fills in defaults. All problems are reported at once, each with its position.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_yaml::Value;

use super::check;
use super::ensemble::{
    Apache, ApacheStart, Become, Connection, Ensemble, HostKeys, Manager, Node, Paths, Scope, Service, Ssh,
};
use super::problem::InventoryProblem;
use super::spans::{self, line_and_column};
use super::tls;
use super::walk::{At, Document};
use crate::engine::Engine;
use zkctl_proto::config::Role;
use zkctl_proto::ids::Sid;

/// The ensemble with its warnings, or all errors.
pub type Parsed = Result<(Ensemble, Vec<InventoryProblem>), Vec<InventoryProblem>>;

pub(super) const TOP: &[&str] = &[
    "version",
    "cluster",
    "engine",
    "apache",
    "reconfig_auth",
    "tls",
    "connection",
    "ssh",
    "service",
    "paths",
    "defaults",
    "config",
    "nodes",
];
pub(super) const PORTS: &[&str] = &["client_port", "quorum_port", "election_port"];
/// Ports for monitoring, each with the lines that zoo.cfg gets for it. The port itself is the value of the first.
pub(super) const MONITORING: [(&str, &str, (&str, &str)); 2] = [
    (
        "metrics_port",
        "metricsProvider.httpPort",
        ("metricsProvider.className", "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"),
    ),
    ("admin_port", "admin.serverPort", ("admin.enableServer", "true")),
];
pub(super) const NODE: &[&str] = &[
    "name",
    "id",
    "engine",
    "host",
    "address",
    "bind",
    "role",
    "client_port",
    "quorum_port",
    "election_port",
    "metrics_port",
    "admin_port",
    "joined",
    "paths",
    "ssh",
    "service",
    "apache",
    "config",
];
pub(super) const SSH: &[&str] =
    &["user", "port", "key", "config", "known_hosts", "host_keys", "jump", "become", "connect_timeout"];
pub(super) const PATHS: &[&str] = &["base", "data", "txlog", "logs", "zoo_cfg"];
pub(super) const SERVICE: &[&str] = &["manager", "scope", "user", "unit", "script"];
pub(super) const APACHE: &[&str] = &["archive", "sha512", "java", "heap"];
/// The archive is the same for all nodes.
pub(super) const NODE_APACHE: &[&str] = &["java", "heap"];

/// Descriptions of what `is_name` and `is_host` accept, for messages.
pub(super) const NAME_FORM: &str =
    "letters, digits, `-`, `_` and `.`, beginning with a letter or digit, at most 63";
pub(super) const HOST_FORM: &str = "a name, an ssh alias or an address";

/// zoo.cfg keys that are refused in `config`, each with the inventory key to use instead.
const RESERVED: &[(&str, &str)] = &[
    ("dataDir", "paths: { data: ... }"),
    ("dataLogDir", "paths: { txlog: ... }"),
    ("clientPort", "client_port"),
    ("clientPortAddress", "bind"),
    ("peerType", "role"),
    ("dynamicConfigFile", "the list of nodes"),
];

/// Parses an inventory. `file` is its name in messages, and relative paths are resolved against `base`.
pub fn parse(file: &str, text: &str, base: &Path) -> Parsed {
    let tree = spans::parse(text);
    let document = Document { file, text, tree, problems: RefCell::default(), warnings: RefCell::default() };
    report_duplicates(&document);
    let value: Value = match serde_yaml::from_str(text) {
        Ok(value) => value,
        Err(error) => {
            let mut problems = document.problems.into_inner();
            if problems.is_empty() {
                let span = error.location().map(|l| l.index()..l.index()).filter(|s| s.end <= text.len());
                let message = format!("this is no YAML: {error}");
                problems.push(InventoryProblem::new(file, text, span, message, None));
            }
            return Err(problems);
        }
    };
    let top = At { document: &document, value: &value, path: Vec::new() };
    let ensemble = read(&top, base);
    if let Some(ensemble) = &ensemble {
        check::check(&top, ensemble);
    }
    let mut problems = document.problems.into_inner();
    problems.sort_by_key(|p| p.place);
    // A problem with a shared setting is found once per node.
    problems.dedup();
    match ensemble {
        Some(ensemble) if problems.is_empty() => Ok((ensemble, document.warnings.into_inner())),
        _ => Err(problems),
    }
}

fn report_duplicates(document: &Document<'_>) {
    let Some(tree) = &document.tree else { return };
    for found in tree.duplicates() {
        let (line, _) = line_and_column(document.text, found.first);
        document.problems.borrow_mut().push(InventoryProblem::new(
            document.file,
            document.text,
            Some(found.again),
            format!("`{}` is said twice here, first in line {line}", found.key),
            Some("keep one of them".into()),
        ));
    }
}

fn read(top: &At<'_>, base: &Path) -> Option<Ensemble> {
    if !top.expect_keys(TOP) {
        return None;
    }
    if let Some(version) = top.get("version")
        && version.value.as_i64() != Some(1)
    {
        version.problem("this inventory is of another version", Some("this zkctl reads version 1".into()));
    }
    let name = mandatory(top, "cluster", "the ensemble has no name", "add a line `cluster: NAME`");
    let name = name.and_then(|at| at.text().filter(|name| valid_name(&at, name)));
    let words = [("ssh", Connection::Ssh), ("local", Connection::Local)];
    let connection = top.word_of("connection", &words).unwrap_or(Connection::Ssh);
    let engine = top.get("engine").and_then(|at| read_engine(&at)).unwrap_or_default();
    let defaults = top.get("defaults");
    if let Some(at) = &defaults {
        let monitoring = MONITORING.map(|(key, ..)| key);
        let known: Vec<&str> = PORTS.iter().copied().chain(monitoring).chain(["config"]).collect();
        at.expect_keys(&known);
    }
    let mut config = BTreeMap::new();
    read_monitoring(defaults.as_ref(), &mut config);
    for at in [top.get("config"), defaults.as_ref().and_then(|d| d.get("config"))].into_iter().flatten() {
        read_config(&at, &mut config);
    }
    let shared = Shared {
        connection,
        engine,
        base,
        ssh: read_ssh(top.get("ssh").as_ref(), base, &Ssh::default()),
        service: read_service(top.get("service").as_ref(), &Service::default()),
        apache: read_apache(top.get("apache").as_ref(), APACHE, base, &Apache::default()),
        paths: top.get("paths"),
        ports: read_ports(defaults.as_ref(), [2181, 2182, 2183]),
        config,
    };
    if let Some(paths) = &shared.paths {
        paths.expect_keys(PATHS);
    }
    let list =
        mandatory(top, "nodes", "there are no nodes", "add a list `nodes:` with name, id and host of each")?;
    let nodes: Vec<Option<Node>> = list.items().iter().map(|item| read_node(item, &shared)).collect();
    if nodes.is_empty() {
        list.problem("there are no nodes", Some("list at least one".into()));
    }
    let mut nodes = nodes.into_iter().collect::<Option<Vec<Node>>>()?;
    separate_logs(&mut nodes);
    let name = name?;
    let tls = tls::read(top, &name, &mut nodes);
    let (file, leaving, removed) = (PathBuf::new(), Vec::new(), Vec::new());
    let reconfig_auth = top.get("reconfig_auth").and_then(|at| at.text().filter(|text| is_auth(&at, text)));
    Some(Ensemble { name, file, connection, nodes, leaving, removed, reconfig_auth, tls })
}

/// Accepts `USER:PASSWORD`, as for `addauth digest`, or a reference to a secret.
fn is_auth(at: &At<'_>, text: &str) -> bool {
    let help = "write USER:PASSWORD, or where that is: `file:PATH`, `env:NAME` or `cmd:COMMAND`";
    require(at, text.contains(':'), "this names no user".into(), help)
}

/// Records a problem unless a value is `good`, and returns `good`.
fn require(at: &At<'_>, good: bool, problem: String, help: &str) -> bool {
    if !good {
        at.problem(problem, Some(help.into()));
    }
    good
}

/// The value of a mandatory key. Records a problem if it is missing.
fn mandatory<'a>(at: &At<'a>, key: &str, problem: &str, help: &str) -> Option<At<'a>> {
    let found = at.get(key);
    require(at, found.is_some(), problem.into(), help);
    found
}

/// The top-level values that every node inherits.
struct Shared<'a> {
    connection: Connection,
    engine: Engine,
    base: &'a Path,
    ssh: Ssh,
    service: Service,
    apache: Apache,
    paths: Option<At<'a>>,
    ports: [u16; 3],
    config: BTreeMap<String, String>,
}

/// Names go into unit names, directories and messages.
pub(super) fn is_name(name: &str) -> bool {
    name.len() <= 63
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
}

fn valid_name(at: &At<'_>, name: &str) -> bool {
    require(at, is_name(name), format!("`{name}` is no good name"), NAME_FORM)
}

/// Hosts and addresses: what a shell or a zoo.cfg line could misread is refused.
pub(super) fn is_host(host: &str) -> bool {
    !host.is_empty()
        && !host.starts_with('-')
        && host.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | ':' | '%'))
}

fn valid_host(at: &At<'_>, host: &str) -> bool {
    require(at, is_host(host), format!("`{host}` is no host"), HOST_FORM)
}

/// `[USER@]HOST[:PORT]`.
fn valid_jump(at: &At<'_>, jump: &str) -> bool {
    let good = !jump.is_empty()
        && jump.split('@').count() <= 2
        && jump.split('@').all(|part| !part.is_empty() && !part.starts_with('-'))
        && jump
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | ':' | '%' | '@' | '[' | ']'));
    require(at, good, format!("`{jump}` is no jump host"), "[USER@]HOST[:PORT], or a list of such")
}

fn read_ports(at: Option<&At<'_>>, otherwise: [u16; 3]) -> [u16; 3] {
    std::array::from_fn(|i| at.and_then(|at| at.get(PORTS[i])?.port()).unwrap_or(otherwise[i]))
}

fn read_monitoring(at: Option<&At<'_>>, config: &mut BTreeMap<String, String>) {
    for (key, port_line, (line, value)) in MONITORING {
        if let Some(port) = at.and_then(|at| at.get(key)?.port()) {
            config.insert(port_line.into(), port.to_string());
            config.insert(line.into(), value.into());
        }
    }
}

/// Apache's scripts let the servers of a host share a log directory. Servers that zkctl runs get a subdirectory each.
fn separate_logs(nodes: &mut [Node]) {
    let place = |node: &Node| (node.host.clone(), node.paths.logs.clone());
    let places: Vec<_> = nodes.iter().map(place).collect();
    // A directory inside one node's own does not count as shared.
    let owners: Vec<String> = nodes.iter().map(|node| node.paths.dir.clone()).collect();
    let is_owned = |node: &Node| owners.iter().any(|dir| Path::new(&node.paths.logs).starts_with(dir));
    let is_shared =
        |node: &Node| !is_owned(node) && places.iter().filter(|other| **other == place(node)).count() > 1;
    for node in nodes.iter_mut().filter(|node| !node.is_foreign() && is_shared(node)) {
        node.paths.logs = format!("{}/{}", node.paths.logs, node.name);
    }
}

fn read_engine(at: &At<'_>) -> Option<Engine> {
    at.word(&Engine::ALL.map(|engine| (engine.word(), engine)))
}

fn read_node(at: &At<'_>, shared: &Shared<'_>) -> Option<Node> {
    if !at.expect_keys(NODE) {
        return None;
    }
    let name = mandatory(at, "name", "this node has no name", "add `name: zk1` or the like");
    let name = name.and_then(|found| found.text().filter(|name| valid_name(&found, name)));
    let sid = mandatory(at, "id", "this node has no id", "add `id: N`, the number of its myid file");
    let sid = sid.and_then(|found| found.number(1..=255, "id").map(Sid));
    let read_host = |found: At<'_>| found.text().filter(|host| valid_host(&found, host));
    let host = if shared.connection == Connection::Local && at.get("host").is_none() {
        Some("127.0.0.1".into())
    } else {
        let help = "add `host:` with a name or address that ssh reaches";
        mandatory(at, "host", "this node has no host", help).and_then(read_host)
    };
    let address = at.get("address").map_or_else(|| host.clone(), read_host);
    let bind = at.get("bind").and_then(read_host);
    let role = at.word_of("role", &[("participant", Role::Participant), ("observer", Role::Observer)]);
    let [client_port, quorum_port, election_port] = read_ports(Some(at), shared.ports);
    let mut config = shared.config.clone();
    read_monitoring(Some(at), &mut config);
    if let Some(found) = at.get("config") {
        read_config(&found, &mut config);
    }
    let paths = name.as_deref().and_then(|name| read_paths(at, name, shared));
    let ssh = read_ssh(at.get("ssh").as_ref(), shared.base, &shared.ssh);
    let mut service = read_service(at.get("service").as_ref(), &shared.service);
    if let (Some(ApacheStart::Script(script)), Some(name)) = (&mut service.apache, &name) {
        *script = script.replace("{name}", name);
    }
    Some(Node {
        name: name?,
        sid: sid?,
        engine: at.get("engine").and_then(|found| read_engine(&found)).unwrap_or(shared.engine),
        host: host?,
        address: address?,
        bind,
        role: role.unwrap_or_default(),
        client_port,
        quorum_port,
        election_port,
        joined: at.get("joined").and_then(|found| found.number(0..=i64::MAX, "time such as 20261231235959")),
        paths: paths?,
        ssh,
        service,
        apache: read_apache(at.get("apache").as_ref(), NODE_APACHE, shared.base, &shared.apache),
        config,
    })
}

/// The node's paths: its own, else the ensemble's with `{name}` replaced, else below the node's directory.
fn read_paths(at: &At<'_>, name: &str, shared: &Shared<'_>) -> Option<Paths> {
    let own = at.get("paths");
    if let Some(own) = &own {
        own.expect_keys(&["dir", "data", "txlog", "logs", "zoo_cfg"]);
    }
    let resolve = |found: At<'_>| -> Option<String> {
        let text = found.text()?.replace("{name}", name);
        if text.chars().any(char::is_control) || text.contains(['{', '}']) {
            found.problem(format!("`{text}` is no path"), Some("`{name}` is the only placeholder".into()));
            return None;
        }
        if text.starts_with('/') {
            return Some(normal(&text));
        }
        if shared.connection == Connection::Local {
            return Some(normal(&shared.base.join(&text).to_string_lossy()));
        }
        found.problem(format!("`{text}` is not absolute"), Some("paths on hosts begin with /".into()));
        None
    };
    let find = |key: &str| {
        own.as_ref().and_then(|own| own.get(key)).or_else(|| shared.paths.as_ref().and_then(|p| p.get(key)))
    };
    let dir = match own.as_ref().and_then(|own| own.get("dir")) {
        Some(found) => resolve(found)?,
        None => match shared.paths.as_ref().and_then(|p| p.get("base")) {
            Some(found) => format!("{}/{name}", resolve(found)?),
            None if shared.connection == Connection::Local => {
                normal(&shared.base.join(format!(".zkctl/{name}")).to_string_lossy())
            }
            None => format!("/data/server/{name}"),
        },
    };
    if shared.connection == Connection::Ssh && dir.contains(['"', '\'', '\\']) {
        let fix = "systemd starts no binary whose path has a quote or a backslash";
        at.problem(format!("`{dir}` cannot be a node's directory"), Some(fix.into()));
        return None;
    }
    let below = |key: &str| match find(key) {
        Some(found) => resolve(found),
        None => Some(format!("{dir}/{key}")),
    };
    let zoo_cfg = match find("zoo_cfg") {
        Some(found) => Some(resolve(found)?),
        None => None,
    };
    Some(Paths { data: below("data")?, txlog: below("txlog")?, logs: below("logs")?, zoo_cfg, dir })
}

/// Normalizes a path lexically: no `.`, `..`, doubled or trailing slashes. Symlinks are not resolved.
pub(crate) fn normal(path: &str) -> String {
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop();
            }
            other => parts.push(other),
        }
    }
    format!("/{}", parts.join("/"))
}

fn read_config(at: &At<'_>, into: &mut BTreeMap<String, String>) {
    for (key, value) in at.entries() {
        let own_word = RESERVED.iter().find(|(reserved, _)| *reserved == key).map(|(_, word)| *word);
        let own_word = own_word.or_else(|| key.starts_with("server.").then_some("the list of nodes"));
        if let Some(word) = own_word {
            value.key_problem(format!("`{key}` is written by zkctl"), Some(format!("say it with `{word}`")));
            continue;
        }
        let Some(text) = value.text() else { continue };
        if text.contains(['\n', '\r'])
            || key.chars().any(|c| c.is_whitespace() || matches!(c, '=' | ':' | '\\'))
        {
            value.problem("this does not fit on a line of zoo.cfg", None);
            continue;
        }
        into.insert(key, text);
    }
}

fn read_ssh(at: Option<&At<'_>>, base: &Path, otherwise: &Ssh) -> Ssh {
    let mut ssh = otherwise.clone();
    let Some(at) = at.filter(|at| at.expect_keys(SSH)) else { return ssh };
    ssh.user = at.get("user").and_then(|at| at.text().filter(|user| valid_host(&at, user))).or(ssh.user);
    ssh.port = at.get("port").and_then(|at| at.port()).or(ssh.port);
    let file = |key: &str, otherwise: Option<PathBuf>| at.text_of(key).map(|p| local(base, &p)).or(otherwise);
    ssh.key = file("key", ssh.key);
    ssh.config = file("config", ssh.config);
    ssh.known_hosts = file("known_hosts", ssh.known_hosts);
    missing_files(at, base);
    let words = [("strict", HostKeys::Strict), ("accept-new", HostKeys::AcceptNew), ("off", HostKeys::Off)];
    ssh.host_keys = at.word_of("host_keys", &words).unwrap_or(ssh.host_keys);
    if let Some(found) = at.get("jump") {
        let one = found.value.is_string();
        let items = if one { vec![found] } else { found.items() };
        let jumps = items.iter().filter_map(|item| item.text().filter(|jump| valid_jump(item, jump)));
        ssh.jump = jumps.collect();
    }
    let words = [("sudo", Become::Sudo), ("none", Become::No)];
    ssh.become_root = at.word_of("become", &words).unwrap_or(ssh.become_root);
    if let Some(found) = at.get("connect_timeout") {
        let seconds = found.number(1..=300, "number of seconds").and_then(|n| u16::try_from(n).ok());
        ssh.connect_timeout_s = seconds.or(ssh.connect_timeout_s);
    }
    ssh
}

/// Reports missing local files that ssh would silently ignore. The first connection may create `known_hosts`, unless host keys
/// are strict.
fn missing_files(at: &At<'_>, base: &Path) {
    let strict = at.text_of("host_keys").is_some_and(|word| word == "strict");
    for (key, needed) in [("key", true), ("config", true), ("known_hosts", strict)] {
        let Some(found) = at.get(key).filter(|_| needed) else { continue };
        if let Some(path) = found.text().map(|path| local(base, &path))
            && !path.exists()
        {
            found.problem(format!("there is no file {}", path.display()), None);
        }
    }
}

/// Resolves a path on the operator's machine: `~/` against the home directory, a relative one against the inventory's.
pub(super) fn local(base: &Path, path: &str) -> PathBuf {
    match (path.strip_prefix("~/"), std::env::var_os("HOME")) {
        (Some(rest), Some(home)) => PathBuf::from(home).join(rest),
        _ => base.join(path),
    }
}

fn is_absolute(at: &At<'_>, path: &str) -> bool {
    let is_path = path.starts_with('/') && !path.chars().any(char::is_control);
    require(at, is_path, format!("`{path}` is no absolute path"), "paths on hosts begin with /")
}

fn read_apache(at: Option<&At<'_>>, keys: &[&str], base: &Path, otherwise: &Apache) -> Apache {
    let mut apache = otherwise.clone();
    let Some(at) = at.filter(|at| at.expect_keys(keys)) else { return apache };
    if let Some(archive) = at.text_of("archive") {
        let is_url = archive.contains("://");
        apache.archive =
            Some(if is_url { archive } else { local(base, &archive).to_string_lossy().into_owned() });
    }
    if let Some(found) = at.get("sha512") {
        let is_sum = |text: &String| text.len() == 128 && text.chars().all(|c| c.is_ascii_hexdigit());
        let sum = found.text();
        if !sum.as_ref().is_some_and(is_sum) {
            found.problem("this is no SHA-512", Some("128 hexadecimal digits".into()));
        }
        apache.sha512 = sum.map(|sum| sum.to_lowercase());
    }
    if let Some(found) = at.get("java") {
        let fits = |path: &String| is_absolute(&found, path) && !path.contains(['\'', '"', '\\', '$', '`']);
        apache.java = found.text().filter(fits).map(|path| normal(&path)).or(apache.java);
    }
    if let Some(found) = at.get("heap") {
        let mb = found.number(32..=1 << 20, "number of MB").and_then(|mb| u32::try_from(mb).ok());
        apache.heap_mb = mb.unwrap_or(apache.heap_mb);
    }
    apache
}

fn read_service(at: Option<&At<'_>>, otherwise: &Service) -> Service {
    let mut service = otherwise.clone();
    let Some(at) = at.filter(|at| at.expect_keys(SERVICE)) else { return service };
    let words = [("auto", Manager::Auto), ("systemd", Manager::Systemd), ("process", Manager::Process)];
    service.manager = at.word_of("manager", &words).unwrap_or(service.manager);
    let words = [("system", Scope::System), ("user", Scope::User)];
    service.scope = at.word_of("scope", &words).unwrap_or(service.scope);
    if let Some(found) = at.get("user") {
        service.user = found.text().filter(|user| valid_name(&found, user)).or(service.user);
    }
    if let Some(found) = at.get("unit") {
        // Allow an instance of a template unit, such as zookeeper@1.service.
        let unit = found.text().filter(|unit| valid_host(&found, &unit.replacen('@', "-", 1)));
        let named = |unit: String| if unit.contains(".service") { unit } else { unit + ".service" };
        service.apache = unit.map(|unit| ApacheStart::Unit(named(unit))).or(service.apache);
    } else if let Some(found) = at.get("script") {
        let script = found.text().filter(|path| is_absolute(&found, path));
        service.apache = script.map(ApacheStart::Script).or(service.apache);
    }
    service
}
