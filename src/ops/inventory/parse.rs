//! Parses YAML into the typed ensemble and fills in defaults. All problems are reported at once, each with its position.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::check;
use super::deployed::was_deployed;
use super::destination::{Destination, HOST_FORM, canonical, is_address, is_host, is_user};
use super::earlier::Rereading;
use super::ensemble::{Apache, Become, Connection, Ensemble, HostKeys, Manager, Node, Scope, Service, Ssh};
use super::kerberos;
use super::limits::{JUMPS_MAX, NODES_MAX, PROBLEMS_MAX, SETTINGS_BYTES_MAX, SETTINGS_MAX};
use super::loaded::Inventory;
use super::pasted;
use super::paths::{PathContext, local, normal, separate_logs};
use super::pin;
use super::problem::InventoryProblem;
use super::settings::read_config;
use super::spans::{self, line_and_column};
use super::start_method::{Commands, StartMethod};
use super::syntax::{Cause, explain};
use super::tls;
use super::walk::{At, Document, Findings};
use super::yaml::{self, Fault, Value};
use crate::base::finding::Severity;
use crate::engine::Engine;
use zkctl_proto::config::Role;
use zkctl_proto::ids::Sid;
use zkctl_proto::text::as_meant;

/// The ensemble with its warnings, or all errors.
pub(crate) type Parsed = Result<(Ensemble, Vec<InventoryProblem>), Vec<InventoryProblem>>;

pub(super) const TOP: &[&str] = &[
    "version",
    "cluster",
    "cluster_id",
    "engine",
    "binary",
    "apache",
    "reconfig_auth",
    "ensemble_secret",
    "tls",
    "kerberos",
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
    "kerberos",
    "config",
];
pub(super) const SSH: &[&str] = &[
    "user",
    "port",
    "key",
    "config",
    "known_hosts",
    "host_keys",
    "jump",
    "become",
    "become_password",
    "connect_timeout",
];
pub(super) const PATHS: &[&str] = &["base", "data", "txlog", "logs", "zoo_cfg"];
pub(super) const SERVICE: &[&str] =
    &["manager", "scope", "user", "create_user", "unit", "script", "start", "stop", "disable", "enable"];
pub(super) const APACHE: &[&str] = &["archive", "sha512", "java", "heap"];
/// The archive is the same for all nodes.
pub(super) const NODE_APACHE: &[&str] = &["java", "heap"];

/// Describes what `is_name` accepts, for messages.
pub(super) const NAME_FORM: &str =
    "letters, digits, `-`, `_` and `.`, beginning with a letter or digit, at most 63 characters";

/// Parses an inventory. `file` is its name in messages, and relative paths are resolved against `base`.
pub fn parse(file: &str, text: &str, base: &Path) -> Parsed {
    parse_whole(file, text, base).map(|inventory| (inventory.ensemble, inventory.warnings))
}

pub(super) fn parse_whole(file: &str, whole: &str, base: &Path) -> Result<Inventory, Vec<InventoryProblem>> {
    let text = whole.strip_prefix('\u{feff}').unwrap_or(whole);
    let (document, read) = examine(text, base);
    let problems = document.problems.take(file, text);
    let pasted = pasted::find(text);
    let is_readable = problems.is_empty() && !pasted.iter().any(|found| found.is_undecoded);
    let (is_clean, findings) =
        (pasted.is_empty(), if is_readable { &document.warnings } else { &document.problems });
    pasted.into_iter().for_each(|found| findings.add(Some(found.span), found.message, found.help));
    let mut findings = findings.take(file, text);
    match read {
        Some((ensemble, pin)) if is_readable => Ok(Inventory {
            ensemble,
            pin,
            text: whole.to_owned(),
            warnings: findings,
            rereadings: document.rereadings.take(),
        }),
        _ if is_clean => Err(problems),
        _ => {
            // Problems that come from pasted characters would only hide them.
            let meant = as_meant(text);
            findings.extend(examine(&meant, base).0.problems.take(file, &meant));
            Err(findings)
        }
    }
}

/// Returns the findings, and the ensemble with its `cluster_id` if they could be read.
fn examine<'a>(text: &'a str, base: &Path) -> (Document<'a>, Option<(Ensemble, Option<String>)>) {
    let (problems, warnings) = (Findings::new(Severity::Error), Findings::new(Severity::Warning));
    let mut document = Document { text, tree: None, problems, warnings, rereadings: RefCell::default() };
    let value = spans::parse(text).map_err(Cause::from).map(|tree| {
        document.tree = tree;
        yaml::read(text)
    });
    let cause = match value {
        Ok(Ok(value)) => {
            report_anchors(&document);
            let top = At { document: &document, value: &value, path: Vec::new() };
            let ensemble = read(&top, base).inspect(|ensemble| check::check(&top, ensemble));
            let pin = pin::read(&top);
            return (document, ensemble.map(|ensemble| (ensemble, pin)));
        }
        Ok(Err(error)) if error.fault == Fault::DuplicateKey && report_duplicates(&document) => {
            return (document, None);
        }
        Ok(Err(error)) => explain(text, &error),
        Err(cause) => cause,
    };
    document.problems.add(cause.at.map(|at| at..at), cause.message, cause.help);
    (document, None)
}

/// Warns of anchors that are defined again: serde_yaml then lets their aliases stand for the next new anchor's value.
/// Also of a text's first word that YAML takes for an anchor.
fn report_anchors(document: &Document<'_>) {
    let (mut anchors, mut seen) = (Vec::new(), BTreeSet::new());
    document.tree.iter().for_each(|tree| tree.anchors(document.text, &mut anchors));
    let is_end = |c: char| c.is_whitespace() || ",]}".contains(c);
    let aliases: BTreeSet<&str> =
        document.text.split('*').skip(1).filter_map(|rest| rest.split(is_end).next()).collect();
    for span in anchors.iter().filter(|span| !aliases.contains(&document.text[span.start + 1..span.end])) {
        let rest = document.text[span.end..].trim_start_matches(' ');
        if rest.starts_with(|c: char| !c.is_whitespace() && !"[{#\"'".contains(c)) {
            let message = "this word is a YAML anchor that nothing uses; it is not part of the value";
            let help = "if it belongs to the value, put the whole value in single quotes";
            document.warnings.add(Some(span.clone()), message.into(), help);
        }
    }
    for span in anchors.into_iter().filter(|span| !seen.insert(&document.text[span.clone()])) {
        let message = "this anchor is defined twice, so its aliases may resolve to the wrong value";
        document.warnings.add(Some(span), message.into(), "give each anchor its own name");
    }
}

/// Returns whether any were found.
fn report_duplicates(document: &Document<'_>) -> bool {
    for found in document.tree.iter().flat_map(spans::Tree::duplicates).take(PROBLEMS_MAX + 1) {
        let (line, _) = line_and_column(document.text, found.first);
        let message = format!("`{}` appears twice, first in line {line}", found.key);
        let help = if found.can_merge {
            format!("merge them: move these entries into the `{}` in line {line}", found.key)
        } else {
            "keep one of them".to_owned()
        };
        document.problems.add(Some(found.again), message, help);
    }
    !document.problems.is_empty()
}

fn read(top: &At<'_>, base: &Path) -> Option<Ensemble> {
    if matches!(top.value, Value::Null(_)) {
        top.problem("this inventory is empty", "`zkctl init` writes one");
        return None;
    }
    if !top.expect_keys(TOP) {
        return None;
    }
    if let Some(version) = top.get("version")
        && version.integer() != Some(1)
    {
        version.problem("this inventory has an unsupported version", "this zkctl reads version 1");
    }
    let name = mandatory(top, "cluster", "the ensemble has no name", "add a line `cluster: NAME`");
    let name = name.and_then(|at| read_name(&at, true, |earlier| was_deployed(base, earlier, None)));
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
        read_config(&at, connection, &mut config);
    }
    let shared = Shared {
        cluster: name.as_deref().unwrap_or_default(),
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
    let list = mandatory(
        top,
        "nodes",
        "there are no nodes",
        "add a list `nodes:` with the name, id and host of each node",
    )?;
    let mut nodes = read_nodes(&list, &shared)?;
    separate_logs(&mut nodes);
    let name = name?;
    let tls = tls::read(top, &name, base, &mut nodes);
    kerberos::read(top, connection, base, &mut nodes);
    super::account::read(top, connection, &mut nodes);
    let (file, leaving, removed) = (PathBuf::new(), Vec::new(), Vec::new());
    let reconfig_auth = top.get("reconfig_auth").and_then(|at| at.text().filter(|text| is_auth(&at, text)));
    let has_secret = top.word_of("ensemble_secret", &[("true", true), ("false", false)]).unwrap_or(true);
    let binary = top.get("binary").and_then(|at| read_binary(&at, base));
    Some(Ensemble { binary, name, file, connection, nodes, leaving, removed, reconfig_auth, has_secret, tls })
}

fn read_nodes(list: &At<'_>, shared: &Shared<'_>) -> Option<Vec<Node>> {
    let items = list.items();
    require(list, !items.is_empty(), "there are no nodes".into(), "list at least one");
    let within = |is_within: bool, what: String| {
        if !is_within {
            let message = format!("there are more than {what}, which is the limit for an inventory");
            list.key_problem(message, "check that it is the right file");
        }
        is_within.then_some(())
    };
    within(items.len() <= NODES_MAX, format!("{NODES_MAX} nodes"))?;
    let (mut nodes, mut settings, mut bytes) = (Vec::new(), 0, 0);
    for item in &items {
        let node = read_node(item, shared);
        let config = node.as_ref().map_or(&shared.config, |node| &node.config);
        settings += config.len();
        bytes += config.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        within(settings <= SETTINGS_MAX, format!("{SETTINGS_MAX} settings on all nodes together"))?;
        within(
            bytes <= SETTINGS_BYTES_MAX,
            format!("{} MiB of settings on all nodes together", SETTINGS_BYTES_MAX >> 20),
        )?;
        nodes.push(node);
    }
    nodes.into_iter().collect()
}

/// Accepts `USER:PASSWORD`, as for `addauth digest`, or a reference to a secret.
fn is_auth(at: &At<'_>, text: &str) -> bool {
    let help = "write USER:PASSWORD, or a reference to it: `file:PATH`, `env:NAME` or `cmd:COMMAND`";
    require(at, text.contains(':'), "this names no user".into(), help)
}

/// Records a problem unless a value is `good`, and returns `good`.
fn require(at: &At<'_>, good: bool, problem: String, help: &str) -> bool {
    if !good {
        at.problem(problem, help);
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
    cluster: &'a str,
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
    require(at, is_name(name), format!("`{name}` is not a valid name"), NAME_FORM)
}

/// The name of the cluster or of a node. One that YAML takes for a number keeps the spelling of earlier releases if it
/// `is_deployed` so, or is a name only then: unit names and directories depend on it.
fn read_name(at: &At<'_>, of_cluster: bool, is_deployed: impl Fn(&str) -> bool) -> Option<String> {
    let typed = at.text()?;
    if let Some(earlier) = at.value.resolved().filter(|earlier| is_name(earlier)) {
        if !is_name(&typed) || is_deployed(earlier) {
            let message = format!(
                "`{typed}` is read as the name `{earlier}`, because an earlier zkctl read it that way"
            );
            at.warning(message, format!("write \"{earlier}\""));
            return Some(earlier.to_owned());
        }
        at.document.note(Rereading::Name { of_cluster, now: typed.clone(), earlier: earlier.to_owned() });
    }
    valid_name(at, &typed).then_some(typed)
}

/// A node's `host`. Its user and port take the place of those in the ensemble's `ssh`.
fn read_host(node: &At<'_>, connection: Connection, ssh: &mut Ssh) -> Option<String> {
    if connection == Connection::Local && node.get("host").is_none() {
        return Some("127.0.0.1".into());
    }
    let help = "add `host:` with a name or address that ssh reaches";
    let at = mandatory(node, "host", "this node has no host", help)?;
    let text = at.text()?;
    let Some(Destination { user, host, port }) = Destination::parse(&text) else {
        at.problem(format!("`{text}` is not a valid host"), HOST_FORM);
        return None;
    };
    let is_plain = connection == Connection::Ssh || user.is_none() && port.is_none();
    let help = "write the host alone; the port for clients is `client_port`";
    require(
        &at,
        is_plain,
        format!("`{text}` has a user or port for ssh, which `connection: local` does not use"),
        help,
    );
    let own = |key: &str| node.get("ssh").and_then(|ssh| ssh.get(key)).is_some();
    let differing =
        [("user", user.is_some() && user != ssh.user), ("port", port.is_some() && port != ssh.port)];
    for (key, _) in differing.into_iter().filter(|(key, differs)| *differs && own(key)) {
        at.problem(format!("`{text}` and this node's `ssh.{key}` disagree"), "keep one of them");
    }
    (ssh.user, ssh.port) = (user.or(ssh.user.take()), port.or(ssh.port));
    let help = "write HOST or HOST:PORT; for an ssh alias, add `address`";
    let fits = node.get("address").is_some() || is_address(&host);
    require(&at, fits, format!("`{host}` is not an address that the other servers can connect to"), help)
        .then_some(host)
}

/// A node's `address` or `bind`. `ports` are the keys for the ports that go with it.
fn read_address(at: &At<'_>, ports: &str) -> Option<String> {
    let text = at.text()?;
    let (what, help) = match Destination::parse(&text) {
        Some(Destination { port: Some(_), .. }) => (
            "has a port",
            format!("write the address alone, and the port as {ports}; the ssh port is `ssh.port`"),
        ),
        Some(Destination { user: Some(_), .. }) => {
            ("has a user", "write the user name in `host`, or as `ssh.user`".into())
        }
        Some(Destination { host, .. }) if is_address(&host) => return Some(host),
        _ => ("is not a valid address", format!("write a name or an IP address, and ports as {ports}")),
    };
    at.problem(format!("`{text}` {what}"), help);
    None
}

fn valid_jump(at: &At<'_>, jump: &str) -> bool {
    let good = Destination::parse(jump).is_some() && jump == jump.trim() && !jump.starts_with("ssh://");
    require(at, good, format!("`{jump}` is not a valid jump host"), "[USER@]HOST[:PORT], or a list of such")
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

fn read_engine(at: &At<'_>) -> Option<Engine> {
    at.word(&Engine::ALL.map(|engine| (engine.word(), engine)))
}

fn read_node(at: &At<'_>, shared: &Shared<'_>) -> Option<Node> {
    if !at.expect_keys(NODE) {
        return None;
    }
    let name = mandatory(at, "name", "this node has no name", "add `name: zk1` or the like");
    let is_deployed = |earlier: &str| was_deployed(shared.base, shared.cluster, Some(earlier));
    let name = name.and_then(|found| read_name(&found, false, is_deployed));
    let sid = mandatory(
        at,
        "id",
        "this node has no id",
        "add `id: N`, where N is the number in the node's myid file",
    );
    let sid = sid.and_then(|found| found.number(0..=255, "id").map(Sid));
    let mut ssh = read_ssh(at.get("ssh").as_ref(), shared.base, &shared.ssh);
    let host = read_host(at, shared.connection, &mut ssh);
    let peer_ports = "`quorum_port` or `election_port`";
    let address = at.get("address").map_or_else(|| host.clone(), |found| read_address(&found, peer_ports));
    let bind = at.get("bind").and_then(|found| read_address(&found, "`client_port`")).map(canonical);
    let roles =
        [("participant", Role::Participant), ("voter", Role::Participant), ("observer", Role::Observer)];
    let role = at.word_of("role", &roles);
    let [client_port, quorum_port, election_port] = read_ports(Some(at), shared.ports);
    if let Some(host) = at.get("host").filter(|_| ssh.port == Some(client_port)) {
        let message = format!("ssh would connect to port {client_port}, which is the port for clients");
        host.warning(message, "a port in `host` is the ssh port");
    }
    let mut config = shared.config.clone();
    read_monitoring(Some(at), &mut config);
    if let Some(found) = at.get("config") {
        read_config(&found, shared.connection, &mut config);
    }
    let paths = name.as_deref().and_then(|node| {
        PathContext { connection: shared.connection, base: shared.base, node }.read(at, shared.paths.as_ref())
    });
    let mut service = read_service(at.get("service").as_ref(), &shared.service);
    if let Some(name) = &name {
        service.apache = service.apache.map(|method| method.for_node(name));
    }
    if service.commands().is_some_and(|commands| commands.start.is_none()) {
        at.problem("its `service` defines commands, but no `start` command", "add `start`");
    }
    Some(Node {
        name: name?,
        sid: sid?,
        engine: at.get("engine").and_then(|found| read_engine(&found)).unwrap_or(shared.engine),
        host: host?,
        address: canonical(address?),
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

fn read_ssh(at: Option<&At<'_>>, base: &Path, otherwise: &Ssh) -> Ssh {
    let mut ssh = otherwise.clone();
    let Some(at) = at.filter(|at| at.expect_keys(SSH)) else { return ssh };
    if let Some(found) = at.get("user") {
        let help = "write it as NAME, NAME@DOMAIN or DOMAIN\\NAME";
        let fits = |user: &String| {
            require(&found, is_user(user), format!("`{user}` is not a valid login name"), help)
        };
        ssh.user = found.text().filter(fits).or(ssh.user);
    }
    ssh.port = at.get("port").and_then(|at| at.port()).or(ssh.port);
    let file = |key: &str, otherwise: Option<PathBuf>| at.text_of(key).map(|p| local(base, &p)).or(otherwise);
    ssh.key = file("key", ssh.key);
    ssh.config = file("config", ssh.config);
    ssh.known_hosts = file("known_hosts", ssh.known_hosts);
    let words = [
        ("strict", HostKeys::Strict),
        ("accept-new", HostKeys::AcceptNew),
        ("off", HostKeys::Off),
        ("yes", HostKeys::Strict),
    ];
    let host_keys = at.word_of("host_keys", &words);
    ssh.host_keys = host_keys.unwrap_or(ssh.host_keys);
    missing_files(at, base, host_keys == Some(HostKeys::Strict));
    if let Some(found) = at.get("jump") {
        let items = found.one_or_more();
        let message =
            format!("there are more than {JUMPS_MAX} jump hosts, which is the limit for an inventory");
        require(
            &found,
            items.len() <= JUMPS_MAX,
            message,
            "list only the jump hosts that are needed to reach the host",
        );
        let jump = |item: &At<'_>| item.text().filter(|jump| valid_jump(item, jump));
        ssh.jump = items.iter().take(JUMPS_MAX).filter_map(jump).collect();
    }
    let words = [("sudo", Become::Sudo), ("none", Become::No), ("true", Become::Sudo), ("false", Become::No)];
    ssh.become_root = at.word_of("become", &words).unwrap_or(ssh.become_root);
    ssh.host_keys_set |= at.get("host_keys").is_some();
    if let Some(found) = at.get("become_password") {
        let (message, help) = (
            "the sudo password must not be in the inventory",
            "write `env:NAME`, `file:PATH` or `cmd:COMMAND`",
        );
        let place = found
            .text()
            .filter(|text| require(&found, super::secrets::is_elsewhere(text), message.to_owned(), help));
        let file = place.as_ref().and_then(|place| place.strip_prefix("file:"));
        ssh.become_password = file.map(|path| format!("file:{}", local(base, path).display())).or(place);
    }
    if let Some(found) = at.get("connect_timeout") {
        let seconds = found.number(1..=300, "number of seconds").and_then(|n| u16::try_from(n).ok());
        ssh.connect_timeout_s = seconds.or(ssh.connect_timeout_s);
    }
    ssh
}

/// Reports missing local files that ssh would silently ignore. The first connection may create `known_hosts`, unless host keys
/// are strict.
fn missing_files(at: &At<'_>, base: &Path, strict: bool) {
    for (key, needed) in [("key", true), ("config", true), ("known_hosts", strict)] {
        let Some(found) = at.get(key).filter(|_| needed) else { continue };
        if let Some(path) = found.text().map(|path| local(base, &path))
            && !path.exists()
        {
            found.problem(format!("there is no file {}", path.display()), "");
        }
    }
}

fn is_absolute(at: &At<'_>, path: &str) -> bool {
    let is_path = path.starts_with('/') && !path.chars().any(char::is_control);
    require(at, is_path, format!("`{path}` is not an absolute path"), "paths on hosts begin with /")
}

fn read_binary(at: &At<'_>, base: &Path) -> Option<PathBuf> {
    let path = at.text()?;
    let is_path = !path.is_empty() && !path.contains("://");
    let help = "download the release archives into a directory, and name that directory";
    require(at, is_path, "this is not a valid path on this machine".into(), help);
    Some(local(base, &path))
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
            found.problem("this is not a SHA-512 checksum", "128 hexadecimal digits");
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
    let words = [("true", true), ("false", false)];
    service.creates_user = at.word_of("create_user", &words).unwrap_or(service.creates_user);
    let mut method = None;
    if let Some(found) = at.get("unit") {
        // Allow an instance of a template unit, such as zookeeper@1.service.
        let fits = |unit: &String| {
            let is_unit = is_host(&unit.replacen('@', "-", 1));
            require(
                &found,
                is_unit,
                format!("`{unit}` is not a valid unit name"),
                "write a name such as zookeeper.service",
            )
        };
        let unit = found.text().filter(fits);
        let named = |unit: String| if unit.contains(".service") { unit } else { unit + ".service" };
        method = unit.map(named).map(StartMethod::Unit);
    } else if let Some(found) = at.get("script") {
        let script = found.text().filter(|path| is_absolute(&found, path));
        method = script.map(StartMethod::Script);
    }
    let commands = Commands::read(at, otherwise.commands()).map(StartMethod::Commands);
    service.apache = commands.or(method).or(service.apache);
    service
}
