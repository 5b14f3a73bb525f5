//! Warns of an admin port that listens beyond loopback. Its commands need no authentication, and no ACL applies to Apache's.
//!
//! zkctl's admin server is off by default, and listens on loopback unless it is given an address. Apache ZooKeeper's is on by
//! default, on all addresses, but only in an installation that has Jetty. A server that zkctl installs gets a loopback address.

use std::net::IpAddr;
use std::sync::Arc;

use tokio::task::JoinSet;

use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::surface::{self, Ports, in_effect};
use crate::runner::job::{Job, in_order};

const ENABLED: &str = "admin.enableServer";
const ADDRESS: &str = "admin.serverAddress";
const PORT: &str = "admin.serverPort";
const DEFAULT_PORT: u16 = 8080;

/// The warnings about the inventory's nodes.
pub(super) async fn warnings(job: &Job<'_>, views: &[NodeView]) -> Vec<Finding> {
    let mut tasks = JoinSet::new();
    for (place, view) in views.iter().filter(|view| view.in_inventory).cloned().enumerate() {
        let (fleet, ensemble) = (Arc::clone(&job.fleet), Arc::clone(&job.ensemble));
        tasks.spawn(async move {
            let stays_on_jvm =
                view.node.engine.profile().runs_on_jvm && view.runs(|profile| profile.runs_on_jvm);
            let open =
                if stays_on_jvm { surface::ports(&fleet, &ensemble, &view).await } else { Ok(Ports::new()) };
            let found = match open {
                Ok(open) => warning(&view, &open),
                Err(why) => warning(&view, &Ports::new()).or_else(|| {
                    Some(
                        Finding::unchecked("whether its admin port listens beyond loopback", &why)
                            .on(&view.node.name),
                    )
                }),
            };
            (place, found)
        });
    }
    in_order(tasks).await.into_iter().flatten().collect()
}

/// `open` has the ports of the node's Apache ZooKeeper server. It is empty if they are unknown, or no such server runs.
fn warning(view: &NodeView, open: &Ports) -> Option<Finding> {
    let node = &view.node;
    // A foreign server may have settings on its JVM's command line, which the inventory lacks.
    let setting = |key: &str| {
        let of_server = || in_effect(view, key).filter(|_| node.is_foreign());
        node.config.get(key).map(|value| value.trim().to_owned()).or_else(of_server)
    };
    let is_on = |key: &str| setting(key).map(|value| value.eq_ignore_ascii_case("true"));
    let port = setting(PORT).and_then(|port| port.parse().ok()).unwrap_or(DEFAULT_PORT);
    let address = setting(ADDRESS);
    if is_on(ENABLED) == Some(false) || address.as_deref().is_some_and(is_loopback) {
        return None;
    }
    let is_exposed = if !node.engine.profile().runs_on_jvm {
        let needs_certificate =
            is_on("admin.forceHttps") == Some(true) && is_on("admin.needClientAuth") == Some(true);
        address.is_some() && !needs_certificate
    } else if open.is_empty() && node.is_foreign() {
        // Apache's own archives have Jetty; another installation may not.
        [ENABLED, ADDRESS, PORT].iter().any(|key| setting(key).is_some())
    } else if open.is_empty() {
        let lacks_default = view.last_engine() == Some(node.engine) && in_effect(view, ADDRESS).is_none();
        address.is_some() || lacks_default
    } else {
        open.get(&port).is_some_and(|all| all.iter().any(|ip| ip.is_none_or(|ip| !ip.is_loopback())))
    };
    let is_all = |address: &String| ["0.0.0.0", "::", "[::]"].contains(&address.as_str());
    let address = address.filter(|address| !is_all(address)).unwrap_or_else(|| "all addresses".into());
    let shown = match node.engine.profile().runs_on_jvm {
        true => "session ids and the paths of protected znodes",
        false => "session ids and the addresses of clients",
    };
    let what = format!(
        "the admin port {port} listens on {address}: without authentication, its commands show {shown}"
    );
    let fix = advice!(
        "set `{ADDRESS}: 127.0.0.1` in `config` and run `{}`, or let a firewall admit only trusted hosts to that port",
        zkctl!("deploy")
    );
    is_exposed.then(|| Finding::warning(what, fix).on(&node.name))
}

fn is_loopback(address: &str) -> bool {
    let ip = address.trim_matches(['[', ']']).parse::<IpAddr>();
    ip.map_or(address.eq_ignore_ascii_case("localhost"), |ip| ip.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::hosts::agent::protocol::NodeFacts;
    use crate::inventory::parse;

    const ZKCTL: &str = "";
    const WITH_TLS: &str = "tls: auto";
    const APACHE: &str = "engine: apache\napache: { archive: /apache-zookeeper-3.9.5-bin.tar.gz }";
    const FOREIGN: &str =
        "engine: apache\nservice: { script: /zkServer.sh }\npaths: { zoo_cfg: /etc/zoo.cfg, data: /d }";
    const MUTUAL_TLS: &str =
        "admin.serverAddress: 0.0.0.0, admin.forceHttps: true, admin.needClientAuth: true";

    /// Where the warning says that the port listens.
    fn exposed(engine: &str, config: &str, open: &Ports) -> Option<String> {
        let text =
            format!("cluster: c\n{engine}\nconfig: {{ {config} }}\nnodes: [{{ name: a, id: 1, host: h }}]\n");
        let node = parse("f", &text, Path::new("/")).unwrap().0.nodes.remove(0);
        let found = warning(&NodeView::example(&node, NodeFacts::default()), open)?;
        Some(found.what.strip_prefix("the admin port ").unwrap().split(": ").next().unwrap().to_owned())
    }

    #[test]
    fn the_settings_and_the_defaults_of_each_engine_decide() {
        let all = Some("8080 listens on all addresses");
        for (engine, config, expected) in [
            (ZKCTL, "", None),
            (ZKCTL, "admin.enableServer: true, admin.serverPort: 9090", None),
            (ZKCTL, "admin.serverAddress: localhost", None),
            (ZKCTL, "admin.serverAddress: '::1'", None),
            (ZKCTL, "admin.serverAddress: 0.0.0.0", all),
            (ZKCTL, "admin.serverAddress: 0.0.0.0, admin.enableServer: false", None),
            (WITH_TLS, "admin.serverAddress: 0.0.0.0, admin.forceHttps: true", all),
            (WITH_TLS, MUTUAL_TLS, None),
            (
                ZKCTL,
                "admin.serverAddress: 10.0.0.1, admin.serverPort: 9090",
                Some("9090 listens on 10.0.0.1"),
            ),
            (APACHE, "", None),
            (APACHE, "admin.serverAddress: 0.0.0.0", all),
            (APACHE, "admin.enableServer: false", None),
            (APACHE, "admin.serverAddress: 127.0.0.1", None),
            (FOREIGN, "", None),
            (FOREIGN, "admin.enableServer: true", all),
        ] {
            assert_eq!(exposed(engine, config, &Ports::new()).as_deref(), expected, "{engine}: {config}");
        }
    }

    #[test]
    fn the_ports_of_a_running_apache_server_outrank_its_defaults() {
        for (port, address, is_exposed) in
            [(8080, None, true), (8080, Some([127, 0, 0, 1]), false), (2181, None, false)]
        {
            let open = Ports::from([(port, [address.map(IpAddr::from)].into())]);
            for engine in [APACHE, FOREIGN] {
                assert_eq!(exposed(engine, "", &open).is_some(), is_exposed, "{engine}: {open:?}");
            }
        }
    }
}
