//! Checks that files named in settings, such as key stores, exist on the hosts and are readable by the server.
//!
//! Without them a server cannot start or join its peers, so `check` and `deploy` verify them before any change.

use std::path::Path;
use std::sync::Arc;

use tokio::task::JoinSet;

use crate::base::finding::Finding;
use crate::hosts::transport::{Command, Fleet, Output, by_host};
use crate::inventory::kerberos::{JAAS, KRB5_CONF};
use crate::inventory::{Ensemble, Node};
use zkctl_proto::config::Jaas;

fn command(values: impl IntoIterator<Item = String>) -> Command {
    Command::host_script(include_str!("named_files.sh"), values)
}

pub(super) const KEY_FILE: &str = "zkctl.session.keyFile";

/// Keys whose value is the path of a file that the server reads.
pub(crate) fn names_file(key: &str) -> bool {
    let ends = ["Store.location", "Store.passwordPath", ".crlFiles"];
    let whole = [JAAS, KRB5_CONF, KEY_FILE];
    ends.iter().any(|end| key.ends_with(end)) || whole.contains(&key)
}

/// The path that the value of such a key stands for, given the server's other settings. It may be relative to the server's working
/// directory. `None` if there is none, or if only the server can tell.
pub(crate) fn path_in(key: &str, value: &str, setting: &dyn Fn(&str) -> Option<String>) -> Option<String> {
    let path = if key == JAAS { Jaas::path("zoo.cfg", value, setting).ok()? } else { value.to_owned() };
    let base = setting("user.dir").filter(|_| [JAAS, KRB5_CONF].contains(&key)).unwrap_or_default();
    (!path.is_empty()).then(|| Path::new(&base).join(path).display().to_string())
}

/// The (key, path) of each file that a node's settings name, except those that `deploy` installs.
pub(crate) fn named(node: &Node) -> Vec<(&str, &str)> {
    let jaas = node.principal().map(|_| node.paths.jaas_file());
    let brought: Vec<String> =
        [node.paths.certificate(), node.paths.authority()].into_iter().chain(jaas).collect();
    let paths = node.config.iter().filter(|(key, _)| names_file(key)).flat_map(|(key, value)| {
        let is_list = key.ends_with(".crlFiles");
        value.split(move |c| is_list && c == ',').map(|path| (key.as_str(), path.trim_start()))
    });
    paths.filter(|(_, path)| path.starts_with('/') && !brought.iter().any(|own| own == path)).collect()
}

/// The problems with these nodes' files.
pub(crate) async fn look(fleet: &Arc<Fleet>, ensemble: &Arc<Ensemble>, nodes: &[Node]) -> Vec<Finding> {
    let nodes: Vec<Node> = nodes.iter().filter(|node| !named(node).is_empty()).cloned().collect();
    let mut tasks = JoinSet::new();
    for (_, here) in by_host(ensemble, &nodes) {
        let nodes: Vec<Node> = here.into_iter().cloned().collect();
        let (fleet, ensemble) = (Arc::clone(fleet), Arc::clone(ensemble));
        tasks.spawn(async move {
            let user = |node: &Node| node.service.user.clone().unwrap_or_default();
            let values = nodes
                .iter()
                .flat_map(|node| named(node).into_iter().map(|(_, path)| [user(node), path.to_owned()]));
            let said = fleet.run(&ensemble, &nodes[0], command(values.flatten())).await;
            match said.and_then(Output::into_text) {
                Ok(said) => problems(&nodes, said.as_bytes()),
                Err(why) => {
                    let unknown = Finding::unknown(
                        "whether its server can read the files that its settings name",
                        &why,
                    );
                    nodes.iter().map(|node| unknown.clone().on(&node.name)).collect()
                }
            }
        });
    }
    let mut found = tasks.join_all().await.concat();
    found.sort_by(|a, b| a.nodes.cmp(&b.nodes));
    found
}

/// Parses the script's output.
fn problems(nodes: &[Node], said: &[u8]) -> Vec<Finding> {
    let files: Vec<(&Node, &str, &str)> = nodes
        .iter()
        .flat_map(|node| named(node).into_iter().map(move |(key, path)| (node, key, path)))
        .collect();
    let said = String::from_utf8_lossy(said);
    let problem = |line: &str| {
        let (word, number) = line.split_once(' ')?;
        let (node, key, path) = files.get(number.parse::<usize>().ok()?)?;
        let host = &node.host;
        let (what, fix) = match (word, &node.service.user) {
            ("missing", _) => ("is not there", format!("copy it to {host}, or change `{key}`")),
            ("unreadable", Some(user)) if node.service.has_default_user => (
                "is not readable by its server",
                format!(
                    "give the user `{user}` read access to the file and search access to its parent directories; `useradd -r {user}` \
                     creates that user. Or set `service.user: root`"
                ),
            ),
            ("unreadable", Some(user)) => (
                "is not readable by its server",
                format!(
                    "give the user `{user}` read access to the file and search access to its parent directories"
                ),
            ),
            ("unreadable", None) => ("is not readable by its server", "change its permissions".into()),
            ("open", _) if *key == KEY_FILE && node.engine.profile().reads_zkctl_settings => (
                "can be read or written by other users, so its server would refuse it",
                "`chown` the file to the server's user, and `chmod 600` it".into(),
            ),
            _ => return None,
        };
        Some(Finding::error(format!("{path} on {host}, which `{key}` names, {what}"), fix).on(&node.name))
    };
    said.lines().filter_map(problem).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::parse;

    /// Root checks access as the user of the service, and any other user as itself.
    #[test]
    fn files_that_are_missing_or_not_readable_are_told() {
        let place = crate::base::scratch::dir("named");
        let dir = place.display().to_string();
        let text = format!(
            "cluster: c\ntls: auto\nservice: {{ user: nobody }}\nconfig: {{ java.security.auth.login.config: '{dir}/jaas', \
             ssl.keyStore.passwordPath: '{dir}/secret', a: /b }}\nnodes: [{{ name: a, id: 1, host: h }}]\n"
        );
        let nodes = parse("f", &text, Path::new("/")).unwrap().0.nodes;
        std::fs::write(place.join("secret"), "").unwrap();
        let set_mode = |mode| {
            use std::os::unix::fs::PermissionsExt as _;
            std::fs::set_permissions(place.join("secret"), std::fs::Permissions::from_mode(mode)).unwrap();
        };
        let ask = || {
            let values =
                named(&nodes[0]).into_iter().flat_map(|(_, path)| ["nobody".to_owned(), path.to_owned()]);
            let said = crate::hosts::transport::run_here(&command(values));
            problems(&nodes, &said.stdout).into_iter().map(|finding| finding.what).collect::<Vec<_>>()
        };
        set_mode(if rustix::process::geteuid().is_root() { 0o600 } else { 0o200 });
        let missing = format!("{dir}/jaas on h, which `java.security.auth.login.config` names, is not there");
        let secret = format!(
            "{dir}/secret on h, which `ssl.keyStore.passwordPath` names, is not readable by its server"
        );
        assert_eq!(ask(), [missing.clone(), secret]);
        set_mode(0o644);
        assert_eq!(ask(), [missing]);
    }
}
