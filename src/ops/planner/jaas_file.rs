//! Renders the JAAS file of a node whose inventory has `kerberos`. Both engines read the same file.

use crate::inventory::Node;
use crate::inventory::kerberos::{CLIENTS, KEYTAB, user_of};

/// The file's text; `None` if zkctl writes none for this node. It holds no secret: passwords are references to zoo.cfg.
///
/// The sections for the quorum are always there, because a rolling restart that disables its authentication still needs them.
pub(crate) fn render(node: &Node) -> Option<String> {
    let (keytab, principal) = (quoted(node.config.get(KEYTAB)?), quoted(&node.principal()?));
    // Apache ZooKeeper asks the KDC at its start for each section that is an initiator.
    let module = |is_initiator: bool| {
        format!(
            "  com.sun.security.auth.module.Krb5LoginModule required\n  useKeyTab=true\n  keyTab={keytab}\n  \
             principal={principal}\n  storeKey=true\n  useTicketCache=false\n  doNotPrompt=true\n  isInitiator={is_initiator};\n"
        )
    };
    let mut out = format!("// Node {}, written by zkctl from `kerberos` in its inventory.\n", node.name);
    if node.config.contains_key(CLIENTS) {
        out += &format!("Server {{\n{}{}}};\n", module(false), digest_module(node));
    }
    Some(format!("{out}QuorumServer {{\n{}}};\nQuorumLearner {{\n{}}};\n", module(false), module(true)))
}

fn digest_module(node: &Node) -> String {
    let user =
        |key: &String| Some(format!("\n  {}=\"${{{key}}}\"", quoted(&format!("user_{}", user_of(key)?))));
    let users: String = node.config.keys().filter_map(user).collect();
    match users.is_empty() {
        true => users,
        false => format!("  org.apache.zookeeper.server.auth.DigestLoginModule required{users};\n"),
    }
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', r"\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::config::Jaas;

    #[test]
    fn the_server_reads_what_the_inventory_says() {
        let text = "cluster: c\nkerberos: { keytab: '/k/a \"b\\ü', digest_users: [{ name: eva@home, password: '${x}\"' }] }\n\
            nodes: [{ name: a, id: 1, host: a.test }]\n";
        let node = crate::inventory::parse("f", text, "/".as_ref()).unwrap().0.nodes.remove(0);
        let file = render(&node).unwrap();
        let jaas = Jaas::read("f", file.as_bytes(), &[], &|key| node.config.get(key).cloned()).unwrap();
        assert_eq!(jaas.warnings(), []);
        let section = |name| jaas.section(name).unwrap().unwrap();
        for name in ["Server", "QuorumServer", "QuorumLearner"] {
            let login = section(name).kerberos().unwrap();
            assert_eq!(login.keytab.as_deref(), Some("/k/a \"b\\ü"));
            assert_eq!(login.principal.as_deref(), Some("zookeeper/a.test"));
        }
        assert_eq!(section("Server").users(), [("eva@home".to_owned(), "${x}\"".to_owned())].into());
        assert!(!file.contains("${x}"), "{file}");
    }
}
