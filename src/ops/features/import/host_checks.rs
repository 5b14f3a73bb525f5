//! What `import` learns in a second look at a server: what supervises it, what the ssh user may do with it, where it listens, who
//! issued its certificate, and whether zkctl's server could use the files that its settings name.

use std::collections::{BTreeMap, BTreeSet};

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::{Asked, Found, Imported, ImportedServer};
use crate::base::finding::{Finding, Severity};
use crate::base::support::keyed_lines;
use crate::engine::Engine;
use crate::features::check::other_engine::host_files::HostFiles;
use crate::features::check::other_engine::named_files::{of_jaas, of_stores};
use crate::hosts::facts::launcher::{self, Launcher, Query};
use crate::hosts::facts::own_line::OwnLine;
use crate::hosts::facts::search::{self, SearchReport};
use crate::hosts::transport::{Command, Fleet, Output, Target};
use crate::inventory::{Commands, is_wildcard, normal};

#[derive(Debug, Default)]
pub(super) struct Checked {
    /// Whether all known servers have certificates of `tls: auto`.
    pub(super) has_own_authority: bool,
    pub(super) findings: Vec<Finding>,
    /// The nodes whose servers run under a supervisor, with its commands as far as they are known.
    pub(super) supervised: BTreeMap<String, Commands>,
    /// The nodes whose servers run as neither root nor the ssh user, with their users.
    pub(super) accounts: BTreeMap<String, String>,
    /// The nodes whose servers run as the ssh user, who is not root, with the directory for zkctl's files.
    pub(super) unprivileged: BTreeMap<String, String>,
    /// The nodes that zkctl cannot restart, for a reason that is among the findings.
    pub(super) inoperable: BTreeSet<String>,
    /// The nodes whose own `server.N` line stands for `quorumListenOnAllIPs`.
    pub(super) listening_on_all: BTreeSet<String>,
}

impl Checked {
    fn add_obstacle(&mut self, found: &Found, finding: Finding) {
        self.inoperable.insert(found.name.clone());
        self.findings.push(finding.on(&found.name));
    }
}

pub(super) async fn check(
    fleet: &Fleet,
    imported: &Imported,
    asked: &[Asked],
    target: impl Fn(&str) -> Target,
) -> Checked {
    let mut out = Checked { has_own_authority: true, ..Checked::default() };
    out.findings.extend(of_users(imported));
    for (found, server) in imported.servers() {
        let user = &server.process.user;
        let mut hosts = asked.iter().filter_map(|host| host.answer.as_ref().ok());
        if user != "root" && !hosts.any(|seen| seen.report.login == *user) {
            out.accounts.insert(found.name.clone(), user.clone());
        }
        let login = login_at(found, server, asked).filter(|login| *login != "root");
        if let Some(login) = login {
            match base_without_root(fleet, &target(&found.host), server, login).await {
                Ok(base) => drop(out.unprivileged.insert(found.name.clone(), base)),
                Err(why) => {
                    let what = format!("zkctl cannot stop, start or migrate the server as {login}: {why}");
                    out.add_obstacle(found, Finding::error(what, WITH_ROOT));
                }
            }
        }
        if listens_on_all(fleet, &target(&found.host), found, server).await {
            out.listening_on_all.insert(found.name.clone());
        }
        let mut files = HostFiles::new(fleet, target(&found.host));
        files.directory = Some(server.process.cwd.clone());
        let mut jobs = Vec::new();
        if server.process.is_apache() {
            let query = Query { pid: Some(server.process.pid), jobs: true, ..Query::default() };
            let launcher =
                launcher::ask(fleet, &target(&found.host), query).await.unwrap_or_else(Launcher::unknown);
            jobs.extend(launcher.job_warnings());
            if server.process.unit.is_none() {
                if let Some(finding) = of_launcher(server, &launcher) {
                    out.add_obstacle(found, finding);
                }
                out.supervised.extend(launcher.supervisor.map(|_| (found.name.clone(), launcher.commands)));
            }
        }
        out.has_own_authority &= has_own_authority(&mut files, server).await;
        let unread = |why| {
            vec![Finding::error(
                format!("its certificates and JAAS file could not be read: {why}"),
                "import again",
            )]
        };
        for finding in
            obstacles(&mut files, found, server).await.unwrap_or_else(unread).into_iter().chain(jobs)
        {
            let finding = finding.prefixed("before `zkctl migrate --to zkctl`: ").on(&found.name);
            out.findings.push(Finding { severity: Severity::Warning, ..finding });
        }
    }
    out
}

const WITH_ROOT: &str = "import again with --sudo, or with --user root";

/// The user as whom commands run on a server's host. `None` if zkctl has deployed the node, and has recorded how to log in.
fn login_at<'a>(found: &Found, server: &ImportedServer, asked: &'a [Asked]) -> Option<&'a str> {
    let host = asked.iter().find(|host| host.host == found.host).filter(|_| server.contact().is_none())?;
    Some(&host.answer.as_ref().ok()?.report.login)
}

/// The directory for zkctl's files if `login`, who is not root, can operate the server. Otherwise, why that user cannot.
async fn base_without_root(
    fleet: &Fleet,
    target: &Target,
    server: &ImportedServer,
    login: &str,
) -> Result<String, String> {
    let process = &server.process;
    if process.user != login {
        return Err(format!("the server runs as {}", process.user));
    }
    if let Some(unit) = process.unit.as_ref().filter(|_| !process.user_unit) {
        return Err(format!("only root may stop and start {unit}"));
    }
    let said =
        fleet.run_on(target, Command::host_script(include_str!("login.sh"), [""; 0])).await?.into_text()?;
    let base = keyed_lines(&said).find(|(key, _)| *key == "base").map(|(_, base)| normal(base));
    base.ok_or_else(|| "that user has no home directory in which zkctl can keep its files".to_owned())
}

/// Whether a server's own `server.N` line stands for `quorumListenOnAllIPs`. A wildcard needs no look at the host.
async fn listens_on_all(fleet: &Fleet, target: &Target, found: &Found, server: &ImportedServer) -> bool {
    let called = &found.member.address().host;
    let Some(own) = server.listens_at().filter(|own| own != called && !is_wildcard(own)) else {
        return false;
    };
    let names = BTreeSet::from([own.to_owned(), called.clone()]);
    let said = fleet.run_on(target, search::command(false, &names, &[], &BTreeSet::new())).await;
    let lookup =
        SearchReport::read(&found.host, &said.and_then(Output::into_text).unwrap_or_default()).lookup;
    OwnLine::of(own, called, &lookup).is_some_and(|line| line.stands_for_all_addresses(&lookup))
}

/// The finding if the servers run as different users. One of them may be an imitation, which would get the ensemble's secrets.
fn of_users(imported: &Imported) -> Option<Finding> {
    let users: BTreeSet<&String> = imported.servers().map(|(_, server)| &server.process.user).collect();
    let each = imported.servers().map(|(found, server)| format!("{} as {}", found.name, server.process.user));
    let what = format!("the servers run as different users: {}", Vec::from_iter(each).join(", "));
    let fix =
        "check each node's `service` in the inventory, since zkctl trusts these users with the ensemble";
    (users.len() > 1).then(|| Finding::warning(what, fix))
}

/// The finding if zkctl would not know how to start a server that has no unit of its own.
fn of_launcher(server: &ImportedServer, launcher: &Launcher) -> Option<Finding> {
    let what = match &launcher.supervisor {
        Some(name) if launcher.commands.start.is_none() => {
            format!("zkctl cannot stop or start the server, which runs under {name}")
        }
        None if server.files.script.is_none() => "zkctl does not know how the server is started".into(),
        _ => return None,
    };
    Some(Finding::warning(
        what,
        "write the commands that start and stop the server below `service` in the inventory, as `start` and `stop`",
    ))
}

/// Whether the server trusts a CA that zkctl has created for its cluster.
async fn has_own_authority(files: &mut HostFiles<'_>, server: &ImportedServer) -> bool {
    let (Some(dir), Some(cluster)) = (server.own_dir(), server.deployed()) else { return false };
    let path = format!("{dir}/conf/tls/ca.pem");
    if server.config.tls.servers.trust_store.location != path {
        return false;
    }
    let Ok(Ok(pem)) = files.read(&path).await else { return false };
    let subject = CertificateDer::from_pem_slice(&pem).ok().and_then(|ca| zkctl_security::subject(&ca));
    subject.is_some_and(|subject| {
        subject.split(',').any(|part| part == format!("CN={} authority", cluster.name))
    })
}

/// What would keep zkctl's server from replacing an Apache server.
async fn obstacles(
    files: &mut HostFiles<'_>,
    found: &Found,
    server: &ImportedServer,
) -> Result<Vec<Finding>, String> {
    if !server.process.is_apache() {
        return Ok(Vec::new());
    }
    let mut out = of_stores(files, Engine::Zkctl, &server.config, &found.member.address().host).await?;
    out.extend(of_jaas(files, Engine::Zkctl, &server.config, false).await?);
    Ok(out)
}
