//! Finds the files that a running server has read at its start, reads only then, and that have changed since.
//!
//! The host's time stamps decide. So this works for both engines and every release, and nothing about a secret leaves its file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use tokio::task::JoinSet;

use super::NodeView;
use super::named_files::{KEY_FILE, names_file, path_in};
use super::surface::in_effect;
use crate::base::support::keyed_lines;
use crate::hosts::agent::secret::DIRECTORY;
use crate::hosts::command::without_comments;
use crate::hosts::transport::{Command, Fleet, Output};
use crate::inventory::kerberos::{CLIENTS_JAAS, JAAS, KRB5_CONF};
use crate::inventory::{Ensemble, Scope};

/// The start of a process is known to a tick of the kernel, and so is the time of a file.
const TOLERANCE_S: f64 = 0.03;

/// Which time of a file shows a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stamp {
    /// That of its content. zkctl writes its own files only if they differ, and sets their group each time.
    Written,
    /// That of its inode.
    Changed,
    /// As `Written`, if the server runs as another user than the file names.
    WrittenForOtherUser,
}

/// Gives the facts of each running server its `changed_files`. Returns a warning for each that could not be examined.
pub(crate) async fn add(fleet: &Arc<Fleet>, ensemble: &Arc<Ensemble>, views: &mut [NodeView]) -> Vec<String> {
    let mut tasks = JoinSet::new();
    for (at, view) in views.iter().enumerate().filter(|(_, view)| view.in_inventory) {
        let files = files(ensemble, view);
        let Some(process) = view.process().filter(|_| !files.is_empty()) else { continue };
        let user = view.node_file().and_then(|deployed| deployed.user.clone()).unwrap_or_default();
        let pairs = files.iter().flat_map(|(path, stamp)| {
            [if *stamp == Stamp::Changed { "changed" } else { "written" }.to_owned(), path.clone()]
        });
        let values = [process.pid.to_string(), user].into_iter().chain(pairs);
        let command = Command::script(&script(), values);
        let (fleet, ensemble, node) = (Arc::clone(fleet), Arc::clone(ensemble), view.node.clone());
        tasks.spawn(async move {
            let said = fleet.run(&ensemble, &node, command).await.and_then(Output::into_text);
            (at, said.map(|said| changed(&files, &said)))
        });
    }
    let mut warnings = Vec::new();
    for (at, found) in BTreeMap::from_iter(tasks.join_all().await) {
        let NodeView { node, facts, .. } = &mut views[at];
        match (found, facts) {
            (Ok(files), Ok(facts)) if !files.is_empty() => facts.changed_files = files,
            (Err(why), _) => warnings.push(format!(
                "{}: cannot tell whether files have changed that its server reads only at its start: {why}",
                node.name
            )),
            _ => {}
        }
    }
    warnings
}

/// The script as the hosts get it. It needs no prelude.
pub(crate) fn script() -> String {
    without_comments(&[include_str!("start_files.sh")])
}

/// The files that the node's server reads only at its start, apart from those that its agent compares.
fn files(ensemble: &Ensemble, view: &NodeView) -> Vec<(String, Stamp)> {
    let (node, Some(process)) = (&view.node, view.process()) else { return Vec::new() };
    let on_jvm = process.engine.profile().runs_on_jvm;
    let is_on = |key: &str| in_effect(view, key).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let is_read_once = |key: &&str| match *key {
        JAAS | KRB5_CONF => true,
        KEY_FILE => !on_jvm,
        // zkctl's server reloads its stores. Apache's does so if it is told to, and then reads their passwords again too.
        _ if !on_jvm || key.starts_with("zkctl.") => false,
        _ if key.starts_with("ssl.quorum.") => !is_on("sslQuorumReloadCertFiles"),
        _ => !is_on("client.certReload"),
    };
    let of_zoo_cfg = view.properties().into_iter().flat_map(|lines| &lines.entries).map(|entry| &entry.key);
    let keys = of_zoo_cfg.chain(process.jvm_settings.iter().map(|(key, _)| key)).map(String::as_str);
    let keys = keys.filter(|key| names_file(key)).filter(is_read_once);
    let setting = |key: &str| in_effect(view, key);
    let mut paths: BTreeSet<String> = keys.filter_map(|key| path_in(key, &setting(key)?, &setting)).collect();
    paths.extend(setting(CLIENTS_JAAS));
    // zoo.cfg shows each change of the ensemble's secret, whose files are renewed at each start.
    paths.retain(|path| !Path::new(path).parent().is_some_and(|dir| dir.ends_with(DIRECTORY)));
    if node.principal().is_some() && setting(KRB5_CONF).is_none() {
        paths.insert("/etc/krb5.conf".into());
    }
    let conf = node.paths.conf();
    if on_jvm && node.paths.zoo_cfg.is_none() {
        paths.insert(format!("{conf}/zookeeper-env.sh"));
    }
    let is_own = |path: &str| {
        path.strip_prefix(&conf).is_some_and(|name| name.starts_with("/zkctl") || name.starts_with("/tls/"))
    };
    let stamped = |path: String| (path.clone(), if is_own(&path) { Stamp::Written } else { Stamp::Changed });
    let mut files: Vec<_> = paths.into_iter().map(stamped).collect();
    // A deploy may have been interrupted between these files and the restart.
    if !view.was_foreign() && view.facts.as_ref().is_ok_and(|facts| facts.unit.is_some()) {
        let units =
            if node.service.scope == Scope::User { "~/.config/systemd/user" } else { "/etc/systemd/system" };
        files.push((format!("{units}/{}", node.unit(&ensemble.name)), Stamp::Written));
    }
    if let Some(deployed) = view.node_file().filter(|deployed| deployed.user.is_some() && !view.was_foreign())
    {
        files.push((deployed.node_file(), Stamp::WrittenForOtherUser));
    }
    files
}

/// Reads the script's output. A time in the future says nothing, and would ask for a restart after each restart.
fn changed(files: &[(String, Stamp)], said: &str) -> BTreeSet<String> {
    let lines = |wanted| keyed_lines(said).filter(move |(key, _)| *key == wanted).map(|(_, value)| value);
    let Some((started, now)) = lines("age").find_map(start_and_now) else { return BTreeSet::new() };
    let has_other_user = said.lines().any(|line| line == "other_user");
    let if_changed = |line: &str| {
        let (index, time) = line.split_once(' ')?;
        let ((path, stamp), time) = (files.get(index.parse::<usize>().ok()?)?, time.parse::<f64>().ok()?);
        let counts = *stamp != Stamp::WrittenForOtherUser || has_other_user;
        (counts && time > started + TOLERANCE_S && time <= now).then(|| path.clone())
    };
    lines("file").filter_map(if_changed).collect()
}

/// When the server has started, and the host's time, in seconds since 1970. Neither is too early.
fn start_and_now(line: &str) -> Option<(f64, f64)> {
    let [ticks, now, ticks_per_second] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
    let (seconds, fraction) = now.split_once('.')?;
    // BusyBox's date may have whole seconds only.
    let now = match fraction.parse::<u64>() {
        Ok(_) => now.parse::<f64>().ok()?,
        Err(_) => seconds.parse::<f64>().ok()? + 1.0,
    };
    Some((now - ticks.parse::<f64>().ok()? / ticks_per_second.parse::<f64>().ok()?, now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hosts::agent::protocol::{NodeFacts, ProcessFacts};
    use crate::inventory::{Engine, parse};

    #[test]
    fn only_files_that_the_engine_does_not_reload_are_watched() {
        let ensemble =
            parse("f", "cluster: c\nnodes: [{ name: a, id: 1, host: h }]\n", Path::new("/")).unwrap().0;
        let zoo_cfg = "java.security.auth.login.config=file:/jaas\nzkctl.session.keyFile=key\nssl.keyStore.location=/client.jks\n\
            ssl.quorum.keyStore.location=/quorum.jks\nsslQuorumReloadCertFiles=true\nzkctl.ssl.crlFiles=/crl\n";
        let watched = |engine| {
            let jvm_settings = vec![(KRB5_CONF.to_owned(), "/krb5".to_owned())];
            let process = Some(ProcessFacts { engine, jvm_settings, ..ProcessFacts::example() });
            let facts = NodeFacts { zoo_cfg: Some(zoo_cfg.into()), process, ..NodeFacts::default() };
            let files = files(&ensemble, &NodeView::example(&ensemble.nodes[0], facts));
            Vec::from_iter(files.into_iter().map(|(path, _)| path)).join(" ")
        };
        assert_eq!(watched(Engine::Zkctl), "/jaas /krb5 key");
        assert_eq!(watched(Engine::Apache), "/client.jks /data/server/a/conf/zookeeper-env.sh /jaas /krb5");
    }

    #[test]
    fn a_file_has_changed_if_its_time_lies_between_the_start_and_now() {
        let files = [("a".to_owned(), Stamp::Changed), ("node".to_owned(), Stamp::WrittenForOtherUser)];
        for (said, expected) in [
            ("age 1000 110.5 100\nfile 0 100.4\n", ""),
            ("age 1000 110.5 100\nfile 0 100.6\n", "a"),
            ("age 1000 110.5 100\nfile 0 50\nfile 0 105\n", "a"),
            ("age 1000 110.5 100\nfile 0 111\n", ""),
            ("age 1000 110.%N 100\nfile 0 101\n", ""),
            ("age 1000 110. 100\nfile 0 102\n", "a"),
            ("age 1000 110.5 100\nfile 1 105\n", ""),
            ("age 1000 110.5 100\nother_user\nfile 1 105\n", "node"),
            ("file 0 105\n", ""),
        ] {
            assert_eq!(Vec::from_iter(changed(&files, said)).join(" "), expected, "{said}");
        }
    }
}
