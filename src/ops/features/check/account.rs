//! Which servers can move from root to the default account. One that could not read a file, write a directory or open a port as that
//! user stays as it is, and gets a warning with the remedy.

use std::collections::BTreeSet;
use std::path::Path;
use std::slice;
use std::sync::Arc;

use tokio::task::JoinSet;

use super::conditions::Conditions;
use super::other_engine::host_files::HostFiles;
use super::other_engine::named_files::kerberos_logins;
use super::other_engine::settings::settings_of;
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::base::support::keyed_lines;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::host_report::inspect;
use crate::hosts::facts::named_files::{names_file, path_in};
use crate::hosts::transport::{Command, Fleet, Target};
use crate::inventory::kerberos::{JAAS, KEYTAB};
use crate::inventory::{ACCOUNT, Connection, Ensemble, Node};
use crate::planner::goal::Goal;
use crate::planner::new_defaults::may_adopt_defaults;
use crate::runner::job::{Job, in_order};

const KEEP_ROOT: &str = "To keep root, set `service.user: root`";

/// What the hosts have said about the nodes that await the account.
#[derive(Default)]
pub(crate) struct AccountMove {
    /// The nodes that can move.
    movable: BTreeSet<String>,
    /// Why the others stay.
    pub(crate) obstacles: Vec<Finding>,
}

/// What keeps a server from the account, and the remedy.
type Obstacle = (String, String);

impl AccountMove {
    pub(crate) async fn examine(job: &Job<'_>, views: &[NodeView]) -> AccountMove {
        let mut tasks = JoinSet::new();
        for (at, view) in views.iter().filter(|view| view.in_inventory && view.awaits_account()).enumerate() {
            let (fleet, ensemble, view) = (Arc::clone(&job.fleet), Arc::clone(&job.ensemble), view.clone());
            tasks.spawn(async move { (at, (obstacles(&fleet, &ensemble, &view).await, view)) });
        }
        let mut found = AccountMove::default();
        for (obstacles, view) in in_order(tasks).await {
            let unknown =
                |why| vec![(format!("it is not known whether it could: {why}"), "mend that".into())];
            match obstacles.unwrap_or_else(|why| Some(unknown(why))) {
                Some(none) if none.is_empty() => drop(found.movable.insert(view.node.name)),
                all => found.obstacles.extend(all.into_iter().flatten().map(|it| warning(&view, it))),
            }
        }
        found
    }

    /// Gives the account to the nodes that can move, if the next step may move them.
    pub(crate) fn apply(&self, goal: &Goal, views: &mut [NodeView]) {
        if !self.movable.is_empty() && may_adopt_defaults(goal, views) {
            let moves =
                |view: &&mut NodeView| view.awaits_account() && self.movable.contains(&view.node.name);
            views.iter_mut().filter(moves).for_each(|view| view.node = view.node.with_account());
        }
    }

    /// A warning for each server that runs as root, or would, although its inventory does not ask for that.
    pub(super) fn warnings(self, ensemble: &Ensemble, views: &[NodeView]) -> Vec<Finding> {
        let movable = self.movable.iter().map(|name| {
            let fix = advice!(
                "`{}` moves it to the user `{ACCOUNT}` while the ensemble is healthy. {KEEP_ROOT}",
                zkctl!("deploy")
            );
            Finding::warning("its server runs as root", fix).on(name)
        });
        let writes_conf = |view: &&NodeView| {
            let is_root = view.facts.is_ok() && view.host.uid == 0 && ensemble.connection == Connection::Ssh;
            view.in_inventory && is_root && view.node.service.user.is_none() && view.node.writes_conf()
        };
        let of_apache = views.iter().filter(writes_conf).map(|view| {
            let what = "its server runs as root, because with reconfigEnabled it writes into the directory of zoo.cfg";
            let fix = format!("remove `reconfigEnabled`, or migrate to zkctl's server. {KEEP_ROOT}");
            Finding::warning(what, fix).on(&view.node.name)
        });
        movable.chain(self.obstacles).chain(of_apache).collect()
    }
}

fn warning(view: &NodeView, (why, remedy): Obstacle) -> Finding {
    let is_missing = view.facts.as_ref().is_ok_and(|facts| facts.lacks_account);
    let create =
        if is_missing { format!("create the user with `useradd -r {ACCOUNT}`; ") } else { String::new() };
    let what = format!("its server stays with root, and does not move to the user `{ACCOUNT}`: {why}");
    let fix = advice!("{create}{remedy}, and run `{}`. {KEEP_ROOT}", zkctl!("deploy"));
    Finding::warning(what, fix).on(&view.node.name)
}

/// `None` if the server does not run as root, because an administrator has given its unit a user. Fails if the host does not answer.
async fn obstacles(
    fleet: &Fleet,
    ensemble: &Ensemble,
    view: &NodeView,
) -> Result<Option<Vec<Obstacle>>, String> {
    let node = &view.node.with_account();
    let ask = async |command| {
        let said = fleet.run(ensemble, node, command).await?.into_text()?;
        if said.ends_with("end\n") { Ok(said) } else { Err("its host has not answered in full".to_owned()) }
    };
    let files = files_to_read(fleet, ensemble, node).await?;
    let (of_host, of_server) =
        tokio::try_join!(ask(inspect(slice::from_ref(node), false)), ask(command(view, files)))?;

    let mut conditions = Conditions::default();
    conditions.read(slice::from_ref(node), &of_host);
    let mut out = Vec::new();
    let unwritable = |path: &str| {
        (
            format!("that user could not write to {path}"),
            format!("make `{ACCOUNT}` its owner, with the server's files in it"),
        )
    };
    for (key, path) in keyed_lines(&of_server) {
        out.push(match key {
            "runs_as" => return Ok(None),
            "unreadable" => (
                format!("that user could not read {path}"),
                format!("give `{ACCOUNT}` access to it and to the directories above it"),
            ),
            "unwritable" => unwritable(path),
            "fixed_owner" => (
                format!("the file system of {path} may not let root change owners"),
                format!("if `chown` works there, set `service.user: {ACCOUNT}`"),
            ),
            _ => continue,
        });
    }
    out.extend(conditions.closed_directories(node).map(|path| {
        (format!("that user could not enter {path}"), format!("run `chmod o+x {}`", shell_words::quote(path)))
    }));
    out.extend(conditions.shared_directories(node).iter().map(|shared| unwritable(shared.path)));
    out.extend(conditions.privileged_ports(node).map(|(port, first)| {
        (format!("only root may open port {port}"), format!("give the node a port of {first} or higher"))
    }));
    let is_missing = view.facts.as_ref().is_ok_and(|facts| facts.lacks_account);
    let can_create = node.service.creates_user
        && !conditions.has(node, "read_only_users")
        && !conditions.has(node, "no_useradd");
    if is_missing && !can_create {
        out.push(("zkctl cannot create that user".into(), "or add it in another way".into()));
    }
    Ok(Some(out))
}

fn command(view: &NodeView, files: BTreeSet<String>) -> Command {
    let (node, paths) = (&view.node, &view.node.paths);
    let mut values =
        vec![ACCOUNT.to_owned(), view.process().map(|it| it.pid.to_string()).unwrap_or_default()];
    let mut ask = |question: &str, path: String| values.extend([question.to_owned(), path]);
    files.into_iter().for_each(|file| ask("read", file));
    if view.last_engine() == Some(node.engine) {
        ask("run", format!("{}/{}", paths.bin(), if node.needs_java() { "zkServer.sh" } else { "zkctl" }));
    }
    if let Some(java) = view.host.java.as_ref().filter(|_| node.needs_java()) {
        ask("run", format!("{}/bin/java", java.home));
    }
    for dir in BTreeSet::from([&paths.data, &paths.txlog]) {
        ask("link", format!("{dir}/version-2"));
    }
    for dir in BTreeSet::from([&paths.dir, &paths.data, &paths.txlog, &paths.logs]) {
        ask("own", dir.clone());
    }
    Command::host_script(include_str!("account.sh"), values)
}

/// The files that the node's settings and its JAAS file name, except those that a deploy writes.
async fn files_to_read(fleet: &Fleet, ensemble: &Ensemble, node: &Node) -> Result<BTreeSet<String>, String> {
    let setting = |key: &str| node.config.get(key).map(|value| value.trim().to_owned());
    let absolute = |path: String| Path::new(&node.paths.dir).join(path).display().to_string();
    let mut files = BTreeSet::new();
    for (key, value) in node
        .config
        .iter()
        .filter(|(key, _)| names_file(key) || [KEYTAB, "oraclePath"].contains(&key.as_str()))
    {
        let values = value.split(|c| c == ',' && key.ends_with(".crlFiles")).map(str::trim);
        // A path that only the server can complete counts as unreadable.
        let path = |value: &str| path_in(key, value, &setting).unwrap_or_else(|| value.to_owned());
        files.extend(values.filter(|value| !value.is_empty()).map(path).map(absolute));
    }
    let jaas = setting(JAAS).and_then(|value| path_in(JAAS, &value, &setting)).map(absolute);
    if let Some(file) = jaas.filter(|file| *file != node.paths.jaas_file())
        && let Some(config) = settings_of(node)
        && let Ok(bytes) = HostFiles::new(fleet, Target::of(ensemble, node)).read(&file).await?
    {
        for (_, login) in kerberos_logins(&file, &bytes, &config) {
            // Without a path, a login takes the system's keytab or root's ticket cache.
            files.insert(absolute(match login.uses_keytab || !login.uses_ticket_cache {
                true => login.keytab.unwrap_or_else(|| "/etc/krb5.keytab".into()),
                false => login.ticket_cache.unwrap_or_else(|| "/tmp/krb5cc_0".into()),
            }));
        }
    }
    for written in [node.paths.certificate(), node.paths.authority(), node.paths.jaas_file()] {
        files.remove(&written);
    }
    Ok(files)
}
