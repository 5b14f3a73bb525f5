//! The addresses on which a server listens if the inventory names none, where the server's own default would be all addresses.
//!
//! An imported server keeps the addresses that it has. A deployed one gets these with the other `new_defaults`.

use std::collections::BTreeMap;

use super::Plan;
use super::goal::Goal;
use super::new_defaults::may_adopt_defaults;
use crate::hosts::facts::{NodeView, live_members};
use crate::inventory::{Connection, Ensemble, Node, is_wildcard, one_address};
use zkctl_proto::config::is_loopback;
use zkctl_proto::ids::Sid;

const CLIENT: &str = "clientPortAddress";
const SECURE_CLIENT: &str = "secureClientPortAddress";
const DUAL_STACK: &str = "zkctl.dualStackLoopback";
pub(crate) const METRICS: &str = "metricsProvider.httpHost";
pub(crate) const ADMIN: &str = "admin.serverAddress";
pub(crate) const LOOPBACK: &str = "127.0.0.1";

/// The lines of zoo.cfg that the node gets by default.
fn defaults(ensemble: &Ensemble, node: &Node) -> BTreeMap<&'static str, String> {
    let mut lines = BTreeMap::new();
    if node.paths.zoo_cfg.is_some() {
        return lines;
    }
    let is_trial =
        ensemble.connection == Connection::Local && node.bind.is_none() && is_loopback(&node.address);
    let loopback = one_address(Some(&node.address)).map_or(LOOPBACK.to_owned(), |ip| ip.to_string());
    if is_trial {
        lines.insert(client_key(node), loopback.clone());
        if node.config.contains_key("secureClientPort") {
            lines.insert(SECURE_CLIENT, loopback.clone());
        }
        if node.engine.profile().reads_zkctl_settings {
            lines.insert(DUAL_STACK, "true".into());
        }
    }
    let bind = node.bind.clone().filter(|bind| !is_wildcard(bind)).or(is_trial.then_some(loopback));
    if let Some(bind) = bind.filter(|_| node.metrics_port().is_some()) {
        lines.insert(METRICS, bind);
    }
    // Apache's admin server gives its snapshots to any user, unless the root has an ACL.
    if node.needs_archive() && !node.has_setting("admin.enableServer", "false") {
        lines.insert(ADMIN, LOOPBACK.into());
    }
    lines.retain(|key, _| !node.config.contains_key(*key));
    lines
}

/// The setting that `bind` stands for.
fn client_key(node: &Node) -> &'static str {
    if node.takes_only_tls() { SECURE_CLIENT } else { CLIENT }
}

fn with_lines(node: &Node, lines: impl IntoIterator<Item = (&'static str, String)>) -> Node {
    let mut node = node.clone();
    for (key, value) in lines {
        if key == client_key(&node) {
            node.bind.get_or_insert(value);
        } else {
            node.config.entry(key.to_owned()).or_insert(value);
        }
    }
    node
}

/// The node as if the inventory named its default addresses.
pub(crate) fn with_defaults(ensemble: &Ensemble, node: &Node) -> Node {
    with_lines(node, defaults(ensemble, node))
}

/// The node with the default addresses for clients and metrics that its zoo.cfg has.
pub(crate) fn as_deployed(view: &NodeView) -> Node {
    let keys = [CLIENT, SECURE_CLIENT, METRICS].into_iter().filter(|_| view.node.paths.zoo_cfg.is_none());
    with_lines(&view.node, keys.filter_map(|key| Some((key, view.setting(key)?.to_owned()))))
}

/// The address of the node's client port after the next step; all addresses if `None`.
pub(super) fn client_address(goal: &Goal, view: &NodeView) -> Option<String> {
    let is_withheld = goal.withheld_lines(view).contains(&client_key(&view.node));
    with_defaults(&goal.ensemble, &view.node).bind.filter(|bind| !is_withheld && !is_wildcard(bind))
}

/// The default lines that would restrict a port which the node has open on all addresses.
fn restrictions(ensemble: &Ensemble, view: &NodeView) -> Vec<&'static str> {
    let is_open = |key: &&str| match *key {
        CLIENT => view.setting("clientPort").is_some(),
        SECURE_CLIENT => view.setting("secureClientPort").is_some(),
        METRICS => view.setting("metricsProvider.className").is_some(),
        ADMIN => view.is_deployed() && view.last_engine() == Some(view.node.engine),
        _ => false,
    };
    defaults(ensemble, &view.node)
        .into_keys()
        .filter(|key| view.setting(key).is_none())
        .filter(is_open)
        .collect()
}

/// The default lines that each node does not get with the next step.
pub(super) fn withheld(goal: &Goal, views: &[NodeView]) -> BTreeMap<Sid, Vec<&'static str>> {
    let may_restrict = may_adopt_defaults(goal, views);
    // A server refuses a zoo.cfg that contradicts the client address which a reconfig has given it.
    let with_clients = live_members(views).filter(|list| list.members.iter().any(|it| it.client.is_some()));
    let of_node = |view: &NodeView| {
        let mut keys = if may_restrict { Vec::new() } else { restrictions(&goal.ensemble, view) };
        if let Some(list) = with_clients.as_ref().filter(|_| view.setting(CLIENT).is_none())
            && let Some(default) = defaults(&goal.ensemble, &view.node).remove(CLIENT)
            && list.get(view.node.sid).and_then(|own| own.client.as_ref()).is_none_or(|at| at.host != default)
        {
            keys.push(CLIENT);
        }
        if keys.contains(&client_key(&view.node)) && !view.node.config.contains_key(DUAL_STACK) {
            keys.push(DUAL_STACK);
        }
        (view.node.sid, keys)
    };
    views.iter().map(of_node).collect()
}

/// Names the ports that the plan closes to other hosts, and the settings that keep them open.
pub(super) fn notes(goal: &Goal, views: &[NodeView], plan: &Plan) -> Vec<String> {
    let touched = plan.touched();
    let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for view in views.iter().filter(|view| view.in_inventory && touched.contains(view.node.name.as_str())) {
        let keys = restrictions(&goal.ensemble, view).into_iter();
        for key in keys.filter(|key| !goal.withheld_lines(view).contains(key)) {
            let key = if key == client_key(&view.node) { CLIENT } else { key };
            nodes.entry(key).or_default().push(&view.node.name);
        }
    }
    let note = |(key, names): (&str, Vec<&str>)| {
        let (port, address) = match key {
            METRICS => ("metrics port", "the address for clients"),
            ADMIN => ("admin port", "loopback"),
            SECURE_CLIENT => ("TLS port", "loopback"),
            _ => ("client port", "loopback"),
        };
        let setting = match key {
            CLIENT => "`bind: 0.0.0.0` for each node".to_owned(),
            _ => format!("`{key}: 0.0.0.0` in `config`"),
        };
        format!(
            "the {port} of {} will listen only on {address}; to keep all addresses, set {setting}",
            names.join(", ")
        )
    };
    nodes.into_iter().map(note).collect()
}

#[cfg(test)]
mod tests {
    use crate::planner::tests::goal;

    /// The lines of the rendered zoo.cfg that say where its ports listen.
    fn addresses(top: &str, node: &str) -> String {
        let goal = goal(&format!("cluster: c\n{top}\nnodes: [{{ name: a, id: 1, {node} }}]\n"));
        let files = goal.renderer.render(&goal.ensemble, &goal.ensemble.nodes[0], &goal.ensemble.members());
        let zoo_cfg = files.unwrap().zoo_cfg;
        let is_address =
            |line: &&str| ["Address=", "Host=", "Loopback="].iter().any(|end| line.contains(end));
        Vec::from_iter(zoo_cfg.lines().filter(is_address)).join(" ")
    }

    #[test]
    fn a_local_node_with_a_loopback_address_listens_there() {
        for (node, address) in
            [("host: localhost", "127.0.0.1"), ("host: 127.0.0.2", "127.0.0.2"), ("host: '::1'", "::1")]
        {
            let expected = format!("zkctl.dualStackLoopback=true clientPortAddress={address}");
            assert_eq!(addresses("connection: local", node), expected);
        }
        let only_tls = addresses("connection: local\ntls: { clients: required }", "host: 127.0.0.1");
        assert_eq!(only_tls, "zkctl.dualStackLoopback=true secureClientPortAddress=127.0.0.1");
        assert_eq!(addresses("connection: local", "host: 10.0.0.1"), "");
        assert_eq!(addresses("connection: local", "bind: 0.0.0.0"), "clientPortAddress=0.0.0.0");
        assert_eq!(addresses("", "host: h, address: 127.0.0.1"), "", "clients reach it by its host's name");
    }

    #[test]
    fn the_metrics_port_follows_bind_unless_it_has_an_address() {
        let metrics = |top: &str, node: &str| {
            let all = addresses(&format!("defaults: {{ metrics_port: 7000 }}\n{top}"), node);
            all.split(' ').find_map(|line| line.strip_prefix("metricsProvider.httpHost=")).map(str::to_owned)
        };
        assert_eq!(metrics("", "host: h"), None);
        assert_eq!(metrics("", "host: h, bind: 10.0.0.1").as_deref(), Some("10.0.0.1"));
        assert_eq!(metrics("connection: local", "host: 127.0.0.1").as_deref(), Some("127.0.0.1"));
        let own = "config: { metricsProvider.httpHost: 0.0.0.0 }";
        assert_eq!(metrics(own, "host: h, bind: 10.0.0.1").as_deref(), Some("0.0.0.0"));
    }

    #[test]
    fn only_an_apache_server_that_zkctl_installs_gets_an_admin_address() {
        let installed = "engine: apache\napache: { archive: a.tar.gz }";
        assert_eq!(addresses(installed, "host: h"), "admin.serverAddress=127.0.0.1");
        assert_eq!(
            addresses(installed, "host: h, config: { admin.serverAddress: h }"),
            "admin.serverAddress=h"
        );
        assert_eq!(addresses(installed, "host: h, config: { admin.enableServer: false }"), "");
        let imported =
            "engine: apache\nconnection: local\nservice: { unit: z }\npaths: { zoo_cfg: /z/zoo.cfg }";
        assert_eq!(addresses(imported, "host: 127.0.0.1, metrics_port: 7000"), "");
    }
}
