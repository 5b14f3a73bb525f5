//! Warnings about keys and passwords that every user can read, on the hosts and on the operator's machine, or that git tracks.
//!
//! A file's group may read it: a server reads its key through its group, and a team may share a checkout. A directory that others
//! cannot enter protects the files below it.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::task::JoinSet;

use crate::base::finding::Finding;
use crate::base::support::keyed_lines;
use crate::base::{durable, git};
use crate::hosts::facts::NodeView;
use crate::hosts::facts::named_files::named;
use crate::hosts::transport::{Command, Output, by_host};
use crate::inventory::kerberos::{JAAS, KEYTAB};
use crate::inventory::tls::{Certificates, for_node};
use crate::inventory::{Ensemble, secret_file};
use crate::planner::render::Renderer;
use crate::runner::job::{Job, in_order};

/// A file of a node that only its server and root should read.
#[derive(Clone, Debug)]
struct HostFile {
    node: String,
    /// The server's user; empty for the user that runs zkctl's commands on the host.
    user: String,
    path: String,
    /// What the file holds, for the message.
    holds: String,
    /// The script looks whether a JAAS file has a password.
    is_jaas: bool,
}

/// The warnings about the files of the inventory's nodes.
pub(super) async fn on_hosts(job: &Job<'_>, renderer: &Renderer, views: &[NodeView]) -> Vec<Finding> {
    let mut tasks = JoinSet::new();
    for (place, (_, here)) in by_host(&job.ensemble, &job.ensemble.nodes).into_iter().enumerate() {
        let is_here = |view: &&NodeView| here.iter().any(|node| node.name == view.node.name);
        let known = views.iter().filter(is_here).filter(|view| view.facts.is_ok());
        let files: Vec<HostFile> = known.flat_map(|view| host_files(view, renderer)).collect();
        if files.is_empty() {
            continue;
        }
        let (fleet, ensemble, node) = (Arc::clone(&job.fleet), Arc::clone(&job.ensemble), here[0].clone());
        tasks.spawn(async move {
            let said = fleet.run(&ensemble, &node, command(&files)).await;
            let found = match said.and_then(Output::into_text) {
                Ok(said) => warnings(&files, said.as_bytes()),
                Err(why) => vec![
                    Finding::unchecked("whether other users can read its secrets", &why).on(&files[0].node),
                ],
            };
            (place, found)
        });
    }
    in_order(tasks).await.concat()
}

/// The node's files that may hold a secret. A file of `zkctl.session.keyFile` is left to `named_files`, since the server refuses it.
fn host_files(view: &NodeView, renderer: &Renderer) -> Vec<HostFile> {
    let node = &view.node;
    let mut holds = BTreeMap::new();
    let mut entries = view.properties().into_iter().flat_map(|lines| &lines.entries);
    if let Some(entry) = entries.find(|entry| renderer.hides(&entry.key) && !entry.value.is_empty()) {
        holds.insert(node.paths.zoo_cfg(), format!("the secret `{}`", entry.key));
    }
    if view.facts.as_ref().is_ok_and(|facts| facts.certificate_sha256.is_some()) {
        holds.insert(node.paths.certificate(), "the node's TLS key".into());
    }
    for (key, path) in named(node) {
        if key.ends_with("keyStore.location") {
            holds.insert(path.into(), "a TLS key".into());
        } else if key.ends_with("keyStore.passwordPath") {
            holds.insert(path.into(), "the password of a key store".into());
        }
    }
    let absolute = |key: &str| node.config.get(key).filter(|path| path.starts_with('/'));
    holds.extend(absolute(KEYTAB).map(|path| (path.clone(), "Kerberos keys".into())));
    holds.extend(absolute(JAAS).map(|path| (path.clone(), "SASL passwords".into())));
    let file = |(path, holds)| HostFile {
        node: node.name.clone(),
        user: node.service.user.clone().unwrap_or_default(),
        is_jaas: absolute(JAAS) == Some(&path),
        path,
        holds,
    };
    holds.into_iter().map(file).collect()
}

fn command(files: &[HostFile]) -> Command {
    let values = files.iter().flat_map(|file| {
        [file.user.as_str(), if file.is_jaas { "jaas" } else { "secret" }, file.path.as_str()]
    });
    Command::host_script(include_str!("readable_secrets.sh"), values)
}

/// Parses the script's output.
fn warnings(files: &[HostFile], said: &[u8]) -> Vec<Finding> {
    let warning = |value: &str| {
        let (index, group) = value.split_once(' ').unwrap_or((value, ""));
        let file = files.get(index.parse::<usize>().ok()?)?;
        let path = shell_words::quote(&file.path);
        let commands = match group.trim() {
            "" => format!("chmod o-rwx {path}"),
            group => format!("chgrp {} {path} && chmod g+r,o-rwx {path}", shell_words::quote(group)),
        };
        let what = format!("every user of the host can read {}, which holds {}", file.path, file.holds);
        Some(Finding::warning(what, format!("run `{commands}` on the host; {REPLACE}")).on(&file.node))
    };
    let said = String::from_utf8_lossy(said);
    keyed_lines(&said).filter(|(key, _)| *key == "readable").filter_map(|(_, value)| warning(value)).collect()
}

const REPLACE: &str = "replace the secret if an untrusted user may have read it";

/// The warnings about the files on this machine that an inventory names. Its references to secrets must not be resolved yet.
pub(super) fn on_this_machine(ensemble: &Ensemble) -> Vec<Finding> {
    let files = local_files(ensemble);
    let readable = |(path, holds): (&PathBuf, &String)| {
        let path = path.display().to_string();
        let what = format!("every user of this machine can read {path}, which holds {holds}");
        Finding::warning(what, format!("run `chmod o-rwx {}`; {REPLACE}", shell_words::quote(&path)))
    };
    let readable = files.iter().filter(|(path, _)| is_readable_by_all(path)).map(readable);
    readable.chain(files.iter().filter_map(|(path, holds)| tracked(path, holds))).collect()
}

/// The warning if git tracks a file with a secret. The file may lie in another repository than the inventory.
fn tracked(path: &Path, holds: &str) -> Option<Finding> {
    let file = Some(durable::followed(path)).filter(|file| git::tracks_in_plaintext(file))?;
    let (dir, name) = (file.parent()?.to_string_lossy(), file.file_name()?.to_string_lossy());
    let command = shell_words::join(["git", "-C", &dir, "rm", "--cached", "--", &name]);
    Some(Finding::warning(
        format!("git tracks {}, which holds {holds}", file.display()),
        format!(
            "run `{command}`, and list the file in .gitignore; other checkouts then lose their copy. Earlier commits keep \
             the secret, so {REPLACE}"
        ),
    ))
}

/// The files with secrets that an inventory names, with what each file holds.
fn local_files(ensemble: &Ensemble) -> BTreeMap<PathBuf, String> {
    let base = ensemble.file.parent().unwrap_or(Path::new(""));
    let file = |value: &String| Some(secret_file(base, value.strip_prefix("file:")?));
    let mut holds = BTreeMap::new();
    for node in &ensemble.nodes {
        for (key, value) in &node.config {
            holds.extend(file(value).map(|path| (path, format!("the secret `{key}`"))));
        }
        let sudo = node.ssh.become_password.as_ref().and_then(file);
        holds.extend(sudo.map(|path| (path, "the password for sudo".into())));
    }
    let reconfig = ensemble.reconfig_auth.as_ref().and_then(file);
    holds.extend(reconfig.map(|path| (path, "the secret `reconfig_auth`".into())));
    match ensemble.tls.as_ref().map(|tls| &tls.certificates) {
        Some(Certificates::Made { authority }) => {
            holds.extend(file(authority).map(|path| (path, "the key of the cluster's CA".into())));
        }
        Some(Certificates::Given { key, .. }) => {
            let keys = ensemble.nodes.iter().map(|node| for_node(key, &node.name, base));
            holds.extend(keys.map(|path| (path, "a TLS key".into())));
        }
        None => {}
    }
    holds
}

/// Whether every user can read the file, and can enter all directories above it.
fn is_readable_by_all(file: &Path) -> bool {
    let allows = |path: &Path, bit: u32| fs::metadata(path).is_ok_and(|meta| meta.mode() & bit != 0);
    fs::canonicalize(file).is_ok_and(|file| {
        file.is_file() && allows(&file, 0o004) && file.ancestors().skip(1).all(|dir| allows(dir, 0o001))
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::hosts::agent::protocol::NodeFacts;
    use crate::hosts::transport::run_here;
    use crate::inventory::parse;
    use crate::planner::tests::goal;

    fn set_mode(path: &Path, mode: u32) {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }

    /// A directory that every user can enter, with files that every user can read. `TMPDIR` may be a private directory.
    fn open_directory(files: &[(&str, &str)]) -> tempfile::TempDir {
        let dir = tempfile::tempdir_in("/tmp").unwrap();
        set_mode(dir.path(), 0o755);
        for (name, text) in files {
            fs::write(dir.path().join(name), text).unwrap();
            set_mode(&dir.path().join(name), 0o644);
        }
        dir
    }

    /// Runs the command that each warning advises.
    fn follow(warnings: &[Finding]) {
        for warning in warnings {
            let advice = warning.fix.to_string();
            let command = advice.split('`').nth(1).unwrap();
            assert!(std::process::Command::new("sh").args(["-c", command]).status().unwrap().success());
        }
    }

    fn contents(warnings: &[Finding]) -> Vec<&str> {
        warnings.iter().map(|warning| warning.what.split_once(", which holds ").unwrap().1).collect()
    }

    /// The warnings about a node with these lines of an inventory, and this zoo.cfg.
    fn of_node(lines: &str, zoo_cfg: &str) -> Vec<Finding> {
        let goal = goal(&format!("cluster: c\n{lines}\nnodes: [{{ name: a, id: 1, host: h }}]\n"));
        let facts = NodeFacts { zoo_cfg: Some(zoo_cfg.into()), ..NodeFacts::default() };
        let files = host_files(&NodeView::example(&goal.ensemble.nodes[0], facts), &goal.renderer);
        warnings(&files, &run_here(&command(&files)).stdout)
    }

    #[test]
    fn secrets_on_a_host_are_reported_until_the_advice_is_followed() {
        let jaas = "Server { Module required\n  user_bob=\"tulip\"; };";
        let names = [("jaas", jaas), ("my key", ""), ("password", ""), ("trust", ""), ("zoo.cfg", "")];
        let dir = open_directory(&names);
        let lines = "paths: { zoo_cfg: @/zoo.cfg }\nconfig: { java.security.auth.login.config: @/jaas, \
                     ssl.keyStore.location: @/my key, ssl.keyStore.passwordPath: @/password, ssl.trustStore.location: @/trust }"
            .replace('@', dir.path().to_str().unwrap());
        let zoo_cfg = "tickTime=2000\nzkctl.session.key=0123456789abcdef\n";
        let found = of_node(&lines, zoo_cfg);
        let all =
            ["SASL passwords", "a TLS key", "the password of a key store", "the secret `zkctl.session.key`"];
        assert_eq!(contents(&found), all);

        set_mode(dir.path(), 0o750);
        assert_eq!(of_node(&lines, zoo_cfg), [], "others cannot enter the directory");
        set_mode(dir.path(), 0o755);

        fs::write(dir.path().join("jaas"), "Server { Module required useKeyTab=true; };").unwrap();
        assert_eq!(contents(&of_node(&lines, "# ssl.keyStore.password=old\n")), all[1..3]);

        follow(&found);
        assert_eq!(of_node(&lines, zoo_cfg), []);
    }

    #[test]
    fn the_advice_keeps_a_file_readable_for_a_server_of_another_user() {
        let dir = open_directory(&[("keytab", "")]);
        let keytab = dir.path().join("keytab");
        let lines = format!("service: {{ user: nobody }}\nkerberos: {{ keytab: {} }}", keytab.display());
        let found = of_node(&lines, "");
        assert_eq!(contents(&found), ["Kerberos keys"]);
        let advice = found[0].fix.to_string();
        assert!(advice.starts_with("run `chgrp no") && advice.contains(" && chmod g+r,o-rwx /"), "{advice}");
    }

    #[test]
    fn a_secret_that_git_tracks_is_reported_until_the_advice_is_followed() {
        use crate::base::git::tests::git;
        let attributes = (".gitattributes", "encrypted filter=git-crypt\n");
        let dir =
            open_directory(&[("my key", "a"), ("new", "b"), ("encrypted", "c"), ("target", "d"), attributes]);
        set_mode(dir.path(), 0o700);
        std::os::unix::fs::symlink("target", dir.path().join("link")).unwrap();
        let text = "cluster: c\nconfig: { a: 'file:my key', b: 'file:new', c: 'file:encrypted', d: 'file:link' }\n\
                    nodes: [{ name: a, id: 1, host: h }]\n";
        let mut ensemble = parse("f", text, dir.path()).unwrap().0;
        ensemble.file = dir.path().join("c.yaml");
        assert_eq!(on_this_machine(&ensemble), [], "there is no repository");

        for line in ["init -q", "add my* encrypted target", "commit -q -m secrets"] {
            git(dir.path(), line);
        }
        let found = on_this_machine(&ensemble);
        assert_eq!(contents(&found), ["the secret `d`", "the secret `a`"]);
        follow(&found);
        assert_eq!(on_this_machine(&ensemble), []);
    }

    #[test]
    fn secrets_on_this_machine_are_reported_until_the_advice_is_followed() {
        let dir = open_directory(
            &["a.key", "c-authority.pem", "reconfig", "session", "sudo"].map(|name| (name, "")),
        );
        let found = |lines: &str| {
            let text = format!("cluster: c\n{lines}\nnodes: [{{ name: a, id: 1, host: h }}]\n");
            let mut ensemble = parse("f", &text, dir.path()).unwrap().0;
            ensemble.file = dir.path().join("c.yaml");
            on_this_machine(&ensemble)
        };
        assert_eq!(contents(&found("tls: { cert: a.crt, key: '{name}.key', ca: ca.crt }")), ["a TLS key"]);
        let lines = "tls: auto\nreconfig_auth: file:reconfig\nconfig: { zkctl.session.key: 'file:session' }\n\
                     ssh: { become: sudo, become_password: 'file:sudo' }";
        let all = [
            "the key of the cluster's CA",
            "the secret `reconfig_auth`",
            "the secret `zkctl.session.key`",
            "the password for sudo",
        ];
        assert_eq!(contents(&found(lines)), all);

        set_mode(dir.path(), 0o750);
        assert_eq!(found(lines), [], "others cannot enter the directory");
        set_mode(dir.path(), 0o755);

        follow(&found(lines));
        assert_eq!(found(lines), []);
    }
}
