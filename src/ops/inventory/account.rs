//! The account that runs a server whose inventory names no `service.user`.

use super::ensemble::{Become, Connection, Node, Scope};
use super::walk::At;

pub(crate) const ACCOUNT: &str = "zookeeper";

/// Gives the nodes the default account that can have it. What their hosts show may take it away again (`facts::account`).
pub(super) fn read(top: &At<'_>, connection: Connection, nodes: &mut [Node]) {
    let places = top.get("nodes").map(|nodes| nodes.items()).unwrap_or_default();
    for (node, at) in nodes.iter_mut().zip(&places) {
        let is_own = connection == Connection::Ssh && node.paths.zoo_cfg.is_none();
        if !is_own || node.service.user.is_some() || node.service.scope == Scope::User || node.writes_conf() {
            continue;
        }
        let may_be_root =
            node.ssh.become_root == Become::Sudo || node.ssh.user.as_ref().is_none_or(|user| user == "root");
        let has_chosen =
            [at, top].iter().any(|at| at.get("service").is_some_and(|it| it.get("create_user").is_some()));
        node.service.has_default_user = true;
        node.service.user = may_be_root.then(|| ACCOUNT.into());
        node.service.creates_user |= !has_chosen;
    }
}

impl Node {
    /// Whether its server writes into `conf`, whose files zkctl trusts as root. Apache ZooKeeper keeps its dynamic files there.
    pub(crate) fn writes_conf(&self) -> bool {
        self.needs_archive() && self.has_setting("reconfigEnabled", "true")
    }

    /// The node with the default account, if the inventory names no user.
    pub(crate) fn with_account(&self) -> Node {
        let mut node = self.clone();
        if node.service.has_default_user {
            node.service.user = Some(ACCOUNT.into());
        }
        node
    }

    /// The `service.user` that the inventory itself has.
    pub(crate) fn named_user(&self) -> Option<&String> {
        self.service.user.as_ref().filter(|_| !self.service.has_default_user)
    }
}

#[cfg(test)]
mod tests {
    use crate::inventory::parse;

    #[test]
    fn only_own_nodes_that_root_reaches_over_ssh_get_the_account() {
        let apache = "engine: apache\napache: { archive: a.tar.gz }";
        for (lines, user, is_created) in [
            ("", Some("zookeeper"), true),
            ("ssh: { user: deploy, become: sudo }", Some("zookeeper"), true),
            ("ssh: { user: deploy }", None, true),
            ("service: { create_user: false }", Some("zookeeper"), false),
            ("service: { user: root }", Some("root"), false),
            ("service: { scope: user }", None, false),
            ("connection: local", None, false),
            ("service: { unit: z }\npaths: { zoo_cfg: /z/zoo.cfg }", None, false),
            (apache, Some("zookeeper"), true),
            (&format!("{apache}\nconfig: {{ reconfigEnabled: true }}"), None, false),
        ] {
            let text = format!("cluster: c\n{lines}\nnodes: [{{ name: a, id: 1, host: h }}]\n");
            let service = parse("f", &text, "/".as_ref()).unwrap().0.nodes.remove(0).service;
            assert_eq!((service.user.as_deref(), service.creates_user), (user, is_created), "{lines}");
        }
    }
}
