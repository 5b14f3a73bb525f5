//! Findings about what a server may do on its host: execute its binary, enter and write its directories as the service's user,
//! read its files from within the unit, and open its ports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::Findings;
use super::host::{no_systemd, unwritable};
use super::kerberos_script::KerberosReport;
use crate::hosts::agent::{PathRole, socket_address};
use crate::hosts::facts::NodeView;
use crate::hosts::facts::named_files::named;
use crate::inventory::{Node, Scope};

/// The first port that any user may open, on kernels that have no setting for it.
const OPEN_PORTS: u16 = 1024;

/// A line `condition KIND [NODE [DIRECTORY]] VALUE` of the host's script.
#[derive(Clone, Debug)]
struct Condition {
    kind: String,
    /// Which directory it concerns: `programs`, `dir`, `data`, `txlog` or `logs`.
    role: String,
    value: String,
}

/// A directory of a node that is the target of a link, or holds unrelated files.
pub(super) struct SharedDirectory<'a> {
    /// Its key below `paths`.
    role: &'static str,
    pub(super) path: &'a str,
    /// Whether it has the entry that a server would create first.
    has_server_file: bool,
}

/// The conditions on all hosts, by node.
#[derive(Clone, Debug, Default)]
pub(super) struct Conditions {
    of_node: BTreeMap<String, Vec<Condition>>,
    /// The nodes whose service user the deploy creates.
    pub(super) new_users: Vec<Node>,
    /// Kerberos reports by node name.
    pub(super) kerberos: BTreeMap<String, KerberosReport>,
}

impl Conditions {
    /// Reads the output of the host of these nodes.
    pub(super) fn read(&mut self, here: &[Node], text: &str) {
        for line in text.lines().filter_map(|line| line.strip_prefix("condition ")) {
            let words: Vec<&str> = line.splitn(4, ' ').collect();
            let (kind, name, role, value) = match words[..] {
                [kind] => (kind, None, "", ""),
                [kind @ ("open_ports" | "bound"), value] => (kind, None, "", value),
                [kind, name] => (kind, Some(name), "", ""),
                [kind, name, role, value] => (kind, Some(name), role, value),
                _ => continue,
            };
            let condition = Condition { kind: kind.into(), role: role.into(), value: value.into() };
            for node in here.iter().filter(|node| name.is_none_or(|name| name == node.name)) {
                self.of_node.entry(node.name.clone()).or_default().push(condition.clone());
            }
        }
    }

    fn all<'a>(&'a self, node: &Node, kind: &'a str) -> impl Iterator<Item = &'a Condition> + use<'a> {
        self.of_node.get(&node.name).into_iter().flatten().filter(move |condition| condition.kind == kind)
    }

    pub(super) fn has(&self, node: &Node, kind: &str) -> bool {
        self.all(node, kind).next().is_some()
    }

    /// The addresses on which the node's host listens on a port. `None` stands for all addresses.
    pub(super) fn bound_addresses(&self, node: &Node, port: u16) -> Vec<Option<IpAddr>> {
        let sockets = self.all(node, "bound").filter_map(|condition| socket_address(&condition.value));
        sockets.filter(|(own, _)| *own == port).map(|(_, address)| address).collect()
    }

    pub(super) fn judge(&self, out: &mut Findings<'_>, view: &NodeView) {
        let node = &view.node;
        if view.facts.is_err() {
            return;
        }
        for Condition { role, value, .. } in self.all(node, "noexec") {
            if role == "programs" || !node.is_foreign() {
                let what = format!("{value} is mounted noexec, so zkctl's binary cannot run there");
                let fix = "set paths.base to a directory on another disk (paths.data and paths.txlog may stay where they are), \
                           or mount this disk without noexec";
                out.blocks_files(node, what, fix);
            }
        }
        for condition in self.all(node, "unwritable").filter(|_| view.host.agent.is_none()) {
            unwritable(out, node, Some(view), &condition.value);
        }
        let creates_user = self.new_users.iter().any(|new| new.name == node.name);
        if creates_user && self.has(node, "read_only_users") {
            let what = "/etc/passwd is read-only, so service.user cannot be created".to_owned();
            out.blocks_files(
                node,
                what,
                "set service.user to a user that exists there, or make /etc writable",
            );
        } else if creates_user && self.has(node, "no_useradd") {
            let what = "there is no `useradd`, so service.user cannot be created".to_owned();
            out.blocks_files(node, what, "install passwd or shadow-utils, or create the user");
        }
        // A foreign server's own unit may give it other groups and capabilities.
        if !node.is_foreign() {
            self.unit(out, view);
            self.ports(out, view);
            self.directories(out, node);
        }
    }

    fn unit(&self, out: &mut Findings<'_>, view: &NodeView) {
        let node = &view.node;
        if view.under_systemd() && !view.host.systemd && self.has(node, "no_manager") {
            let finding = no_systemd();
            out.blocks_files(node, finding.what, finding.fix);
        }
        if !view.under_systemd() || !view.host.systemd {
            return;
        }
        if node.service.scope == Scope::User && self.has(node, "no_manager") {
            let what =
                "service.scope is user, and `systemctl --user` cannot connect to systemd there".to_owned();
            out.blocks_files(node, what, "use service.scope: system, or service.manager: process");
        }
        if node.service.scope == Scope::System && self.has(node, "no_chcon") && !view.is_running() {
            let what =
                "SELinux is enforcing, and there is no `chcon` to label the binary for systemd".to_owned();
            out.blocks_start(node, what, "install coreutils");
        }
        // The label is read, not the policy, so this is no reason to refuse a deploy.
        for Condition { value, .. } in self.all(node, "link").filter(|_| node.service.scope == Scope::System)
        {
            let what = format!(
                "SELinux is enforcing, and may forbid systemd to follow the symlink {value}; the server's unit then fails to start"
            );
            let fix = format!(
                "run `chcon -h -t bin_t {}` as root on the host, or name the real directory in `paths` before the first deploy",
                shell_words::quote(value)
            );
            out.warn(node, what, fix);
        }
        for (key, path) in named(node) {
            if out.hides(view, path) {
                let what = format!(
                    "{path}, which `{key}` names, is hidden from the server: its systemd unit has a private /tmp"
                );
                out.blocks_start(node, what, "move the file to another directory");
            }
        }
    }

    /// The node's ports that only root may open, each with the first port that any user may open.
    pub(super) fn privileged_ports(&self, node: &Node) -> impl Iterator<Item = (u16, u16)> + use<> {
        let first =
            self.all(node, "open_ports").next().map_or(0, |it| it.value.parse().unwrap_or(OPEN_PORTS));
        let of_setting = |key| node.config.get(key)?.trim().parse().ok().filter(|port| *port > 0);
        let others = ["secureClientPort", "observerMasterPort", "metricsProvider.httpsPort"].map(of_setting);
        let others = others.into_iter().chain([node.metrics_port(), node.admin_port()]).flatten();
        let all = BTreeSet::from_iter(
            [node.client_port, node.quorum_port, node.election_port].into_iter().chain(others),
        );
        all.into_iter().filter(move |port| *port < first).map(move |port| (port, first))
    }

    fn ports(&self, out: &mut Findings<'_>, view: &NodeView) {
        let node = &view.node;
        let is_root = node.service.user.as_ref().map_or(view.host.uid == 0, |user| user == "root");
        for (port, first) in self.privileged_ports(node).filter(|_| !is_root) {
            // A running server may have the capability from a drop-in.
            let listens = view
                .process()
                .and_then(|process| process.client.as_ref())
                .is_some_and(|(_, port)| *port < first);
            let may_have_drop_in =
                view.under_systemd() && view.is_deployed() && !node.service.has_default_user;
            if !listens && !may_have_drop_in {
                let what = format!("only root may open port {port}, and the server does not run as root");
                let or_root =
                    if node.service.has_default_user { ", or set `service.user: root`" } else { "" };
                out.blocks_start(node, what, format!("give the node a port of {first} or higher{or_root}"));
            }
        }
    }

    /// The directories above the node's own that the service's user may not enter.
    pub(super) fn closed_directories<'a>(&'a self, node: &'a Node) -> impl Iterator<Item = &'a str> {
        let paths = &node.paths;
        let own = [&paths.dir, &paths.data, &paths.txlog, &paths.logs];
        let closed = self.all(node, "closed").map(|closed| &closed.value);
        closed.filter(move |path| !own.contains(path)).map(String::as_str)
    }

    /// The node's directories that the service's user may not write, and that `deploy` does not hand over to it.
    pub(super) fn shared_directories<'a>(&self, node: &'a Node) -> Vec<SharedDirectory<'a>> {
        let paths = &node.paths;
        let directories = [
            ("data", PathRole::Data, &paths.data, "version-2"),
            ("txlog", PathRole::TxnLogs, &paths.txlog, "version-2"),
            ("logs", PathRole::TextLogs, &paths.logs, "zkctl.log"),
        ];
        let if_shared = |(role, _, path, needed): (&'static str, PathRole, &'a String, &str)| {
            let is_server_file =
                |name: &str| directories.iter().any(|(_, role, own, _)| *own == path && role.has(name));
            let entries = || {
                self.all(node, "holds").filter(|entry| entry.role == role).map(|entry| entry.value.as_str())
            };
            let is_shared = entries().any(|name| !is_server_file(name) && name != "lost+found");
            is_shared.then(|| SharedDirectory {
                role,
                path,
                has_server_file: entries().any(|name| name == needed),
            })
        };
        directories.into_iter().filter_map(if_shared).collect()
    }

    /// What the service's user cannot use, and `deploy` does not hand over to it.
    fn directories(&self, out: &mut Findings<'_>, node: &Node) {
        let Some(user) = &node.service.user else { return };
        for value in self.closed_directories(node) {
            let what = format!("the user `{user}` may not enter {value}, which contains the node's files");
            out.blocks_start(
                node,
                what,
                format!("give the user access, for example with `chmod o+x {value}`, or change `paths`"),
            );
        }
        for SharedDirectory { role, path, has_server_file } in self.shared_directories(node) {
            let is_fatal = role != "logs" || !node.engine.profile().runs_on_jvm;
            if is_fatal && !has_server_file {
                let what = format!(
                    "the user `{user}` may not write to {path}. Deploy does not change the owner of a directory that is \
                     the target of a symlink or contains unrelated files"
                );
                out.blocks_start(
                    node,
                    what,
                    format!("make `{user}` the owner of the directory, or set paths.{role} to a dedicated directory"),
                );
            }
        }
    }
}
