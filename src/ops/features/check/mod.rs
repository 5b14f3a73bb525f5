//! Preflight checks: finds what would make a deploy fail or a server slow, from facts already gathered. No I/O.
//!
//! `check`, `--dry-run` and the run itself get their findings from `preflight`.

mod account;
mod admin_port;
mod conditions;
mod hardening;
mod host;
mod kerberos;
mod kerberos_script;
mod network;
pub(crate) mod other_engine;
mod preflight;
mod readable_secrets;
mod run;
#[cfg(test)]
mod tests;
mod watchdogs;

use std::path::Path;

pub use crate::hosts::facts::host_report::read;
pub(crate) use crate::hosts::facts::host_report::{CheckedDirectory, Dial, HostReport, Reach, clock, ways};
pub(crate) use account::AccountMove;
pub(crate) use preflight::{Preflight, name_port_holders};
pub use run::{Checked, check};

use conditions::Conditions;

use crate::base::advice::{Advice, advice, zkctl};
use crate::base::finding::Verdict;
pub use crate::base::finding::{Finding, Severity};
use crate::hosts::facts::{NodeView, Service};
use crate::inventory::{Become, Node};
use crate::planner::goal::Goal;

/// Why a host could not be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// The ssh connection failed.
    Unreachable(String),
    /// ssh connected, but a command timed out.
    Slow(String),
    /// ssh connected, but commands fail.
    NoCommands(String),
}

/// A host's nodes and the results of its checks.
#[derive(Clone, Debug)]
pub(crate) struct CheckedHost {
    /// Never empty.
    pub nodes: Vec<Node>,
    pub report: Result<HostReport, Trouble>,
}

impl CheckedHost {
    fn has(&self, node: &Node) -> bool {
        self.nodes.iter().any(|here| here.name == node.name)
    }

    fn names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.name.clone()).collect()
    }
}

/// The part of a deploy that an error makes fail.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Blocks {
    /// Writing this node's files.
    Files(String),
    /// Starting this node's server.
    Start(String),
    /// Opening this node's peer ports, at a start or when a reconfig gives it a new address.
    Listen(String),
    /// Connections from one node to a port of another, or to all its ports.
    Link { from: String, to: String, port: Option<u16> },
}

/// Collects findings, and merges identical ones from several hosts.
struct Findings<'a> {
    goal: &'a Goal,
    all: Verdict,
    /// With the index of the finding in `all`.
    blocked: Vec<(usize, Blocks)>,
}

impl Findings<'_> {
    fn new(goal: &Goal) -> Findings<'_> {
        Findings { goal, all: Verdict::default(), blocked: Vec::new() }
    }

    /// Whether a node's unit hides this file from its server.
    fn hides(&self, view: &NodeView, path: &str) -> bool {
        let is_in_tmp = ["/tmp", "/var/tmp"].iter().any(|tmp| Path::new(path).starts_with(tmp));
        let has_own_tmp = || {
            let files = self.goal.render(view, &self.goal.ensemble.members());
            files.is_ok_and(|files| files.unit.lines().any(|line| line == "PrivateTmp=yes"))
        };
        is_in_tmp && view.under_systemd() && view.host.systemd && !view.node.is_foreign() && has_own_tmp()
    }

    /// Adds an error that keeps a node's files from being written.
    fn blocks_files(&mut self, node: &Node, what: String, fix: impl Into<Advice>) {
        let at = self.merge(std::slice::from_ref(&node.name), Finding::error(what, fix));
        self.blocked.push((at, Blocks::Files(node.name.clone())));
    }

    /// Adds an error that keeps a node's server from starting.
    fn blocks_start(&mut self, node: &Node, what: String, fix: impl Into<Advice>) {
        let at = self.merge(std::slice::from_ref(&node.name), Finding::error(what, fix));
        self.blocked.push((at, Blocks::Start(node.name.clone())));
    }

    fn warn(&mut self, node: &Node, what: impl Into<String>, fix: impl Into<Advice>) {
        self.merge(std::slice::from_ref(&node.name), Finding::warning(what, fix));
    }

    fn add(&mut self, severity: Severity, nodes: &[String], what: String, fix: impl Into<Advice>) {
        self.merge(nodes, Finding::new(severity, what, fix));
    }

    /// Adds a finding about `nodes`, and returns its index. `new` names no nodes itself.
    fn merge(&mut self, nodes: &[String], new: Finding) -> usize {
        let nodes = nodes.iter().filter(|name| self.goal.ensemble.node(name).is_some()).cloned().collect();
        self.all.add(Finding { nodes, ..new }, None)
    }
}

/// Adds the findings that follow from the output of the hosts' scripts.
fn of_hosts(out: &mut Findings<'_>, views: &[NodeView], hosts: &[CheckedHost], conditions: &Conditions) {
    if lacks_quorum(views) {
        let running = views.iter().filter(|view| view.is_running()).map(|view| view.node.name.clone());
        let what =
            "servers are running, but no leader has a majority of the voters: the ensemble serves no clients";
        let fix = advice!(
            "run `{}`, then `{}` to see why the servers cannot find each other",
            zkctl!("status"),
            zkctl!("logs")
        );
        out.add(Severity::Error, &running.collect::<Vec<_>>(), what.into(), fix);
    }
    for here in hosts {
        match &here.report {
            Ok(report) => host::judge(out, here, report, views),
            Err(trouble) => report_unchecked(out, here, trouble),
        }
    }
    views.iter().filter(|view| view.in_inventory).for_each(|view| conditions.judge(out, view));
    kerberos::judge(out, views, hosts, &conditions.kerberos);
    network::names(out, hosts, views);
    network::ports(out, hosts, views, conditions);
}

/// Whether some servers run and all of those report that they are not serving.
pub(crate) fn lacks_quorum(views: &[NodeView]) -> bool {
    let mut running = views.iter().filter(|view| view.is_running()).peekable();
    running.peek().is_some() && running.all(|view| view.service() == Service::No)
}

fn report_unchecked(out: &mut Findings<'_>, here: &CheckedHost, trouble: &Trouble) {
    let node = &here.nodes[0];
    let (login, as_user) = match &node.ssh.user {
        Some(user) if crate::hosts::transport::fits_command_line(user) => (format!("{user}@"), String::new()),
        Some(user) => (String::new(), format!(" (with `User {user}` in your ssh configuration)")),
        None => (String::new(), String::new()),
    };
    let ssh = format!("ssh {login}{}", node.host);
    match trouble {
        Trouble::Unreachable(reason) => {
            let reason = reason.strip_prefix(&format!("{}: ", node.host)).unwrap_or(reason);
            let fix = format!("when `{ssh}` works from here{as_user}, check again");
            out.add(Severity::Unreachable, &here.names(), reason.to_owned(), fix);
        }
        Trouble::Slow(reason) => {
            let reason = reason.strip_prefix(&format!("{}: ", node.host)).unwrap_or(reason);
            let what = format!("the host answers, but too slowly to be checked: {reason}");
            let fix = format!(
                "find out what keeps the host busy, for example with `{ssh} uptime`{as_user}, and check again"
            );
            out.add(Severity::Unreachable, &here.names(), what, fix);
        }
        Trouble::NoCommands(said) if node.ssh.become_root == Become::Sudo => {
            let user = node.ssh.user.as_deref().unwrap_or("USER");
            let fix = crate::hosts::transport::sudo_fix(said, user);
            let said = said.replace(&format!("; {fix}"), "");
            out.add(Severity::Error, &here.names(), format!("commands cannot run as root: {said}"), fix);
        }
        Trouble::NoCommands(said) => {
            let fix = format!("make `{ssh} date` work{as_user}");
            out.add(Severity::Error, &here.names(), format!("commands do not run there: {said}"), fix);
        }
    }
}

/// The exit code for the most severe finding.
pub fn exit_code(findings: &[Finding]) -> u8 {
    findings.iter().map(|finding| finding.severity).min().map_or(0, Severity::exit_code)
}
