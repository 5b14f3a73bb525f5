//! Settings that make the next server do what the running one does without any: its defaults, and its working directory.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use super::carry::Carried;
use crate::features::check::other_engine::host_files::HostFiles;
use crate::features::check::other_engine::named_files::has_relative_paths;
use crate::features::check::other_engine::release::{self, Release, is_from_3_10};
use crate::features::check::other_engine::settings::settings_of;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::named_files::names_file;
use crate::hosts::facts::surface::{self, Surface, in_effect};
use crate::hosts::transport::Target;
use crate::inventory::jvm_settings::Setting;
use crate::inventory::jvm_settings::{DEFAULT_FROM_3_10, WHITELIST};
use crate::inventory::kerberos::JAAS;
use crate::inventory::{Engine, Ensemble, Node, normal};
use crate::planner::listening::{ADMIN, LOOPBACK};
use crate::runner::job::Job;

/// The settings for the `moving` nodes of `ensemble`. One that all nodes need is carried once.
pub(crate) async fn settings(
    job: &Job<'_>,
    ensemble: &Ensemble,
    views: &[NodeView],
    moving: &[&str],
) -> Vec<Carried> {
    let mut holders: BTreeMap<Setting, Vec<&str>> = BTreeMap::new();
    for view in views.iter().filter(|view| view.runs(|engine| engine.runs_on_jvm)) {
        let node = ensemble.node(&view.node.name).filter(|node| moving.contains(&node.name.as_str()));
        let Some(node) = node else { continue };
        // Without an answer nothing is carried, and the plan says what that changes.
        let Ok(seen) = surface::ask(&job.fleet, &job.ensemble, view).await else { continue };
        let mut found = of_monitoring(node, view, &seen);
        // The checks of the plan ask again, and refuse it without an answer.
        let release = release::of_apache(job, view, &[]).await.map_or(None, |installed| installed.release);
        found.extend(of_release(node, view, release));
        if let Some(directory) = &seen.directory {
            found.extend(of_paths(node, directory));
            found.extend(of_jaas(job, node, directory).await);
        }
        found.into_iter().for_each(|setting| holders.entry(setting).or_default().push(&node.name));
    }
    carried(ensemble, holders)
}

/// The settings for the `moving` nodes that return to an imported Apache server. Without an address, the admin port that zkctl's
/// server has on loopback would be opened on all addresses. If the imported server had it there, `settings` has named that address.
pub(crate) fn settings_for_return(ensemble: &Ensemble, moving: &[&str]) -> Vec<Carried> {
    let returns = |node: &&Node| {
        moving.contains(&node.name.as_str()) && node.engine == Engine::Zkctl && node.paths.zoo_cfg.is_some()
    };
    let lacks_address = |node: &&Node| {
        !node.config.contains_key(ADMIN)
            && settings_of(node).is_some_and(|config| config.observation.admin().is_some())
    };
    let names = ensemble.nodes.iter().filter(returns).filter(lacks_address).map(|node| node.name.as_str());
    carried(ensemble, [((ADMIN.to_owned(), LOOPBACK.to_owned()), names.collect())].into())
}

/// `holders` has the nodes that need each setting.
fn carried(ensemble: &Ensemble, holders: BTreeMap<Setting, Vec<&str>>) -> Vec<Carried> {
    let carried = |(setting, nodes): (Setting, Vec<&str>)| match nodes.len() == ensemble.nodes.len() {
        true => vec![Carried { setting, node: None }],
        false => nodes
            .iter()
            .map(|name| Carried { setting: setting.clone(), node: Some((*name).into()) })
            .collect(),
    };
    holders.into_iter().flat_map(carried).collect()
}

fn of_monitoring(node: &Node, view: &NodeView, seen: &Surface) -> Vec<Setting> {
    let mut out = Vec::new();
    let is_disabled =
        node.config.get("admin.enableServer").is_some_and(|on| !on.eq_ignore_ascii_case("true"));
    if let Some(addresses) = seen.admin_port.and_then(|port| seen.ports.get(&port)).filter(|_| !is_disabled) {
        // A server that an earlier release has installed is on all addresses, although its inventory has not asked for that.
        let has_default = node.paths.zoo_cfg.is_none() && !node.config.contains_key(ADMIN);
        let address =
            if has_default { Some(Ipv4Addr::LOCALHOST.into()) } else { addresses.first().copied().flatten() };
        out.push((ADMIN, address.map_or("0.0.0.0".into(), |ip| ip.to_string())));
        // Apache's admin server shows no znodes.
        out.extend(address.is_none_or(|ip| !ip.is_loopback()).then(|| ("zkctl.admin.webUi", "false".into())));
    }
    out.retain(|(key, _)| !node.config.contains_key(*key));
    // Before 3.5.3, words answer without being listed. `import` writes the later default.
    let is_default = in_effect(view, WHITELIST).is_none()
        && node.config.get(WHITELIST).is_some_and(|words| words == "srvr");
    if is_default && seen.words.len() > 1 {
        out.push((WHITELIST, seen.words.iter().map(String::as_str).collect::<Vec<_>>().join(", ")));
    }
    out.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

/// What Apache ZooKeeper 3.10 does without a line of zoo.cfg: it deletes containers that were never used, and opens the TLS port
/// of its `server.N` line.
fn of_release(node: &Node, view: &NodeView, release: Release) -> Vec<Setting> {
    let (never_used, default) = DEFAULT_FROM_3_10;
    let mut out = Vec::new();
    if is_from_3_10(release) && in_effect(view, never_used).is_none() {
        out.push((never_used, default.into()));
    }
    if let Some(secure) = view.members().and_then(|list| list.get(node.sid)?.secure_client.clone()) {
        out.push(("secureClientPort", secure.port.to_string()));
        // The address of the only client port is the node's `bind`.
        let is_own_address = secure.host != "0.0.0.0" && secure.port != node.client_port;
        out.extend(is_own_address.then_some(("secureClientPortAddress", secure.host)));
    }
    out.retain(|(key, _)| !node.config.contains_key(*key));
    out.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

fn absolute(directory: &str, path: &str) -> String {
    let is_relative = !path.is_empty() && !path.starts_with(['/', '$']) && !path.contains(":/");
    let path = if is_relative { path.strip_prefix("file:").unwrap_or(path) } else { return path.to_owned() };
    // `..` after a link is not the directory above it.
    if path.contains("..") { format!("{directory}/{path}") } else { normal(&format!("{directory}/{path}")) }
}

/// The settings that name a file by a relative path, with the absolute one.
fn of_paths(node: &Node, directory: &str) -> Vec<Setting> {
    let files = node.config.iter().filter(|(key, _)| names_file(key));
    let resolved = files.map(|(key, path)| (key.clone(), absolute(directory, path.trim()), path.trim()));
    resolved.filter(|(_, new, old)| new != old).map(|(key, new, _)| (key, new)).collect()
}

/// `user.dir`, if the JAAS file has relative paths. That file stays as it is.
async fn of_jaas(job: &Job<'_>, node: &Node, directory: &str) -> Option<Setting> {
    let file = absolute(directory, node.config.get(JAAS).filter(|_| node.principal().is_none())?.trim());
    let bytes = HostFiles::new(&job.fleet, Target::of(&job.ensemble, node)).read(&file).await.ok()?.ok()?;
    let config = settings_of(node)?;
    has_relative_paths(&file, &bytes, &config).then(|| ("user.dir".into(), directory.into()))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn relative_paths_begin_in_the_working_directory() {
        let text = "cluster: c\nengine: apache\napache: { archive: a.tar.gz }\nnodes: [{ name: a, id: 1, host: h }]\nconfig:\n  \
            ssl.keyStore.location: ./conf/k.jks\n  ssl.trustStore.location: /t.jks\n  java.security.krb5.conf: ../krb5.conf\n  \
            java.security.auth.login.config: file:jaas.conf\n  superUser: a/b\n";
        let node = &crate::inventory::parse("f", text, Path::new("/")).unwrap().0.nodes[0];
        let paths: Vec<String> = of_paths(node, "/opt/zk").into_iter().map(|(_, path)| path).collect();
        assert_eq!(paths, ["/opt/zk/jaas.conf", "/opt/zk/../krb5.conf", "/opt/zk/conf/k.jks"]);
    }
}
