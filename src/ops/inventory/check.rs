//! Validation across the nodes of an inventory: unique names, ids, ports and directories, and a usable set of voters.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use super::ensemble::{Become, Connection, Ensemble, Node, Scope, may_clash, one_address};
use super::secrets::{is_elsewhere, is_secret};
use super::spans::PathPart;
use super::walk::At;
use zkctl_proto::config::{Draft, MyId, SESSION_KEY_MIN, is_loopback, names_members};

/// Checks the nodes against each other, and records problems in the document.
pub(super) fn check(top: &At<'_>, ensemble: &Ensemble) {
    let place = |index: usize, key: &str| At {
        document: top.document,
        value: top.value,
        path: vec![PathPart::Key("nodes".into()), PathPart::Index(index), PathPart::Key(key.into())],
    };
    let node_place = |index: usize, key: &str| {
        let at = place(index, key);
        let said = at.document.tree.as_ref().is_some_and(|t| t.at(&at.path).is_some());
        if said { at } else { At { path: at.path[..2].to_vec(), ..at } }
    };
    for (i, other) in repeated(ensemble, |n| n.name.clone()) {
        let message = format!("`{other}` is also the name of an earlier node");
        node_place(i, "name").problem(message, "give each node its own name");
    }
    for (i, other) in repeated(ensemble, |n| n.sid.to_string()) {
        let help = "ids are unique, and never change once a node is deployed";
        node_place(i, "id").problem(format!("id {other} is used by an earlier node"), help);
    }
    directories(ensemble, &node_place);
    for (i, other) in repeated(ensemble, |n| format!("{}:{}", n.address, n.quorum_port)) {
        let help = "use another address, or other ports on the same address";
        node_place(i, "address").problem(format!("{other} is also an earlier node's quorum address"), help);
    }
    ports(ensemble, &node_place);
    loopback(ensemble, &node_place);
    sudo_beside_a_user_s_unit(top, ensemble, &node_place);
    engines(ensemble, &node_place);
    votes(top, ensemble);
    settings(top, ensemble);
}

/// Lines that every zoo.cfg gets unless the inventory says otherwise, in this order.
pub(crate) const SETTINGS: &[(&str, &str)] = &[
    ("tickTime", "2000"),
    ("initLimit", "10"),
    ("syncLimit", "5"),
    ("autopurge.snapRetainCount", "3"),
    ("autopurge.purgeInterval", "1"),
    ("4lw.commands.whitelist", "srvr, stat, ruok, conf, isro, mntr, envi"),
];

/// Reports settings that the server would refuse. Secrets are checked later, when files are rendered.
fn settings(top: &At<'_>, ensemble: &Ensemble) {
    let members = ensemble.members().to_dynamic_text();
    let members = members.lines().filter(|line| !line.starts_with("version"));
    let members: String = members.flat_map(|line| [line, "\n"]).collect();
    let nodes = top.get("nodes").map(|nodes| nodes.items()).unwrap_or_default();
    let is_ours = |(node, _): &(&Node, At<'_>)| node.engine.profile().reads_zkctl_settings;
    let mut accepted = BTreeSet::new();
    for (node, at) in ensemble.nodes.iter().zip(nodes).filter(is_ours) {
        let line = |(key, value): (&String, &String)| match key.as_str() {
            // Other settings are refused without a key, so use a placeholder.
            "zkctl.session.key" => format!("{key}={}\n", "0".repeat(SESSION_KEY_MIN)),
            _ if names_members(key) || is_secret(key) || is_elsewhere(value) => String::new(),
            _ => format!("{key}={}\n", value.replace('\\', "\\\\")),
        };
        let own: String = node.config.iter().map(line).collect();
        let fixed = SETTINGS.iter().filter(|(key, _)| !node.config.contains_key(*key));
        let fixed: String = fixed.map(|(key, value)| format!("{key}={value}\n")).collect();
        // `keyFrom` may be meant for the key of the ensemble's secret.
        let key = if super::session_key::has_key(node) { "" } else { "zkctl.session.keyFile=/key\n" };
        let text = format!("dataDir=/\nclientPort={}\n{fixed}{key}{own}", node.client_port);
        if accepted.contains(&text) {
            continue;
        }
        let Err(refused) = Draft::read("", &format!("{text}{members}"), &[]).finish(MyId::Unchecked, None)
        else {
            accepted.insert(text);
            continue;
        };
        for problem in refused.errors {
            let Some(key) = problem.key.filter(|key| node.config.contains_key(key)) else { continue };
            // In order of precedence.
            let places =
                [at.get("config"), top.get("defaults").and_then(|at| at.get("config")), top.get("config")];
            let Some(place) = places.into_iter().flatten().find_map(|config| config.get(&key)) else {
                continue;
            };
            place.problem(format!("{key}: {}", problem.reason), problem.fix.unwrap_or_default());
        }
    }
}

/// The index and value of each node whose value an earlier node has too.
fn repeated(ensemble: &Ensemble, of: impl Fn(&Node) -> String) -> Vec<(usize, String)> {
    let mut seen = BTreeSet::new();
    ensemble.nodes.iter().map(of).enumerate().filter(|(_, value)| !seen.insert(value.clone())).collect()
}

/// What tells a node's host from the others. Machines behind one gateway differ in their ssh port.
fn machine(node: &Node) -> (&str, u16) {
    (&node.host, node.ssh.port.unwrap_or(22))
}

/// Each directory on a host belongs to one node. Snapshots and logs of one node may share theirs.
fn directories<'a>(ensemble: &Ensemble, place: &impl Fn(usize, &str) -> At<'a>) {
    let mut taken: BTreeMap<_, (usize, String)> = BTreeMap::new();
    for (i, node) in ensemble.nodes.iter().enumerate() {
        let paths = &node.paths;
        let all = [
            ("directory", "name", &paths.dir),
            ("data directory", "paths", &paths.data),
            ("txlog directory", "paths", &paths.txlog),
            ("logs directory", "paths", &paths.logs),
        ];
        // Apache's scripts let all servers of a host share one log directory.
        let own = if node.is_foreign() { &all[..3] } else { &all[..] };
        for (what, key, path) in own {
            // `Path` ignores a trailing slash.
            let at = (machine(node), Path::new(*path));
            let (owner, other) =
                taken.entry(at).or_insert_with(|| (i, format!("the {what} of {}", node.name)));
            if *owner != i {
                let message = format!("{path} on {} is {other} and the {what} of {}", node.host, node.name);
                let help =
                    "give each node its own directories; `{name}` in a path stands for the node's name";
                place(i, key).problem(message, help);
                break;
            }
        }
    }
}

/// No two listeners of a host may share a port and an address.
fn ports<'a>(ensemble: &Ensemble, place: &impl Fn(usize, &str) -> At<'a>) {
    let mut taken: Vec<(_, u16, Option<IpAddr>, &str, &str)> = Vec::new();
    for (i, node) in ensemble.nodes.iter().enumerate() {
        let peers = one_address(Some(&node.address)).filter(|_| !node.listens_on_all());
        let monitoring = [("metrics_port", node.metrics_port()), ("admin_port", node.admin_port())];
        let monitoring = monitoring.into_iter().filter_map(|(key, port)| Some((key, port?, None)));
        let secure_address = one_address(node.config.get("secureClientPortAddress").map(String::as_str));
        let secure = node.secure_client_port().map(|port| ("secureClientPort", port, secure_address));
        let ports = [
            ("client_port", node.client_port, one_address(node.bind.as_deref())),
            ("quorum_port", node.quorum_port, peers),
            ("election_port", node.election_port, peers),
        ];
        for (key, port, address) in ports.into_iter().chain(secure).chain(monitoring) {
            let other = taken.iter().rfind(|(host, other, at, ..)| {
                *other == port && *host == machine(node) && may_clash(*at, address)
            });
            let other = other.map(|(.., key, name)| (*key, *name));
            taken.push((machine(node), port, address, key, &node.name));
            // The same quorum address has been reported already.
            if let Some(other) = other.filter(|(other, _)| [key, other] != ["quorum_port"; 2]) {
                let [other, this] = [other, (key, &node.name)]
                    .map(|(key, name)| format!("the {} of {name}", key.replace('_', " ")));
                let message = format!("port {port} on {} is {other} and {this}", node.host);
                let help = "give each listener on a host its own port, or its own address";
                place(i, key).problem(message, help);
            }
        }
    }
}

/// Other hosts cannot reach a node with a loopback address.
fn loopback<'a>(ensemble: &Ensemble, place: &impl Fn(usize, &str) -> At<'a>) {
    let near = ensemble.nodes.iter().filter(|n| is_loopback(&n.address)).count();
    if near == 0 || near == ensemble.nodes.len() {
        return;
    }
    for (i, node) in ensemble.nodes.iter().enumerate().filter(|(_, n)| is_loopback(&n.address)) {
        place(i, "address").problem(
            format!("`{}` is a loopback address, but other nodes are on other hosts", node.address),
            "write the address that the other hosts use",
        );
    }
}

/// User units can only be managed as that user, not through sudo.
fn sudo_beside_a_user_s_unit<'a>(top: &At<'a>, ensemble: &Ensemble, place: &impl Fn(usize, &str) -> At<'a>) {
    let both = |n: &Node| n.service.scope == Scope::User && n.ssh.become_root == Become::Sudo;
    let Some(first) = ensemble.nodes.iter().position(both) else { return };
    let at = top.get("ssh").and_then(|ssh| ssh.get("become")).unwrap_or_else(|| place(first, "ssh"));
    at.problem(
        "commands cannot run with sudo while service.scope is user: the units belong to the user who logs in",
        "leave `become` out, or set service.scope to system",
    );
}

/// Checks the nodes on which zkctl installs Apache ZooKeeper.
fn engines<'a>(ensemble: &Ensemble, place: &impl Fn(usize, &str) -> At<'a>) {
    let installed = || ensemble.nodes.iter().enumerate().filter(|(_, node)| node.needs_archive());
    for (i, node) in installed() {
        // zkctl trusts the files in `conf`, also as root, so the server's user may not write there.
        if let Some(user) = node.service.user.as_ref().filter(|user| node.ssh.user.as_ref() != Some(user))
            && user != "root"
            && node.writes_conf()
        {
            place(i, "config").problem(
                format!("with reconfigEnabled, Apache's server writes into the directory of zoo.cfg, but `{user}` may not write there"),
                "remove either service.user or reconfigEnabled",
            );
        }
    }
    for (i, node) in installed().filter(|(_, node)| node.apache.archive.is_none()) {
        place(i, "engine").problem(
            format!(
                "{} runs Apache ZooKeeper, but the inventory specifies neither a \
             release archive nor an existing zoo.cfg",
                node.name
            ),
            "to have zkctl install Apache ZooKeeper, add `apache: { archive: \
                 apache-zookeeper-VERSION-bin.tar.gz }`. To use an existing installation, add `paths: { \
                 zoo_cfg: /PATH/zoo.cfg }`; `zkctl import` can find that path",
        );
    }
}

fn votes(top: &At<'_>, ensemble: &Ensemble) {
    let voters = ensemble.voters().count();
    let observers = ensemble.nodes.len() - voters;
    let at = top.get("nodes").unwrap_or_else(|| top.clone());
    match voters {
        0 => at.problem("no node votes", "at least one node must not be an observer"),
        1 if observers > 0 => {
            let help = "add voters; an ensemble of three voters tolerates one failure";
            at.problem("an ensemble with only one voter cannot have observers", help);
        }
        1 => {}
        2 => at.warning("two voters tolerate no failure", "use three voters, which tolerate one failure"),
        n if n % 2 == 0 => {
            let message = format!("{n} voters tolerate no more failures than {}", n - 1);
            at.warning(message, "an odd number of voters is better");
        }
        _ => {}
    }
    if let Err(reason) = ensemble.groups() {
        let help = "write each voter's id into one group, and use the same groups on all nodes: `group.1: \"1:2:3\"`";
        top.get("config").unwrap_or_else(|| top.clone()).problem(reason, help);
    }
    // Another port may be forwarded to another machine.
    let is_here = |node: &Node| is_loopback(&node.host) && machine(node).1 == 22;
    if ensemble.connection == Connection::Ssh && ensemble.nodes.iter().all(is_here) {
        at.warning("every host is this machine, reached over ssh", "`connection: local` needs no ssh");
    }
}
