//! Findings about one host: its clock, programs, disks, limits and service manager.

use std::net::IpAddr;

use super::{CheckedDirectory, CheckedHost, Findings, HostReport};
use crate::base::finding::{Finding, Severity};
use crate::hosts::facts::NodeView;
use crate::inventory::{Manager, Node, Scope, one_address};
use crate::planner::fitness::{bytes_for_deploy, needs_root};

/// Clock skew above this, in ms, gets a warning: it makes the servers' logs hard to correlate.
const CLOCK_SKEW_MAX_MS: i64 = 1000;
/// Median fsync latency above this, in ms, gets a warning: every write waits for an fsync on a majority of servers.
const SYNC_MAX_MS: f64 = 10.0;
/// Less free space gets a warning: a busy server's txn logs and snapshots may need this much between hourly purges.
const FREE_BYTES_MIN: u64 = 1 << 30;
/// Fewer free inodes are an error. This covers a deploy and the few files that a server adds each hour.
const FREE_INODES_MIN: u64 = 1000;
/// With fewer free inodes, not even the files of a deploy fit.
const DEPLOY_INODES: u64 = 20;
/// A lower open-file limit gets a warning: each client connection needs a file descriptor.
const OPEN_FILES_MIN: u64 = 10_000;
/// In-memory file systems, as `stat -f` names them.
const IN_MEMORY: [&str; 2] = ["tmpfs", "ramfs"];
/// Network file systems.
const REMOTE: [&str; 7] = ["nfs", "cifs", "smb", "smb2", "v9fs", "ceph", "lustre"];
/// Number of scripts that a host must finish: `disks` and `ways`.
const SCRIPT_COUNT: usize = 2;

pub(super) fn judge(out: &mut Findings<'_>, here: &CheckedHost, report: &HostReport, views: &[NodeView]) {
    let nodes = here.names();
    if report.clock_ms.abs() > CLOCK_SKEW_MAX_MS {
        let seconds = report.clock_ms.abs() as f64 / 1000.0;
        let direction = if report.clock_ms > 0 { "ahead of" } else { "behind" };
        let what = format!("its clock is {seconds:.1} s {direction} this machine's");
        out.add(
            Severity::Warning,
            &nodes,
            what,
            "synchronise both clocks, for example with `timedatectl set-ntp true`",
        );
    }
    programs(out, here, report);
    if report.finished < SCRIPT_COUNT {
        let what = "the host did not answer in time, so some checks were skipped";
        let fix = "check whether `df` hangs there: a disk or a network file system may be unresponsive";
        out.add(Severity::Warning, &nodes, what.into(), fix);
    }
    for node in &here.nodes {
        disks(out, node, report, views);
        if let Some(view) = views.iter().find(|view| view.node.name == node.name) {
            service(out, view, report);
            client_ports(out, view, report);
        }
    }
}

fn programs(out: &mut Findings<'_>, here: &CheckedHost, report: &HostReport) {
    for program in &report.missing {
        let (is_needed, for_what, package) = match program.as_str() {
            "flock" => (true, "deploy needs it", "util-linux"),
            "sha256sum" => (true, "deploy needs it", "coreutils"),
            "getent" => (false, "names were not checked there", "libc-bin or glibc-common"),
            _ => (false, "connections from this host to the other hosts' ports were not tested", "bash"),
        };
        let (what, fix) = (format!("there is no `{program}`: {for_what}"), format!("install {package}"));
        if is_needed {
            here.nodes.iter().for_each(|node| out.blocks_files(node, what.clone(), fix.clone()));
        } else {
            out.add(Severity::Warning, &here.names(), what, fix);
        }
    }
}

fn disks(out: &mut Findings<'_>, node: &Node, report: &HostReport, views: &[NodeView]) {
    let view = views.iter().find(|view| view.node.name == node.name);
    // Less space than a deploy needs is already reported as an obstacle.
    let enough = view.map_or(0, |view| bytes_for_deploy(out.goal, view));
    let places = report.places.iter().filter(|place| place.node == node.name);
    // In the order of the script. The logs of a foreign server are not zkctl's.
    let places = ["dir", "data", "txlog", "logs"].into_iter().zip(places);
    for (role, place) in places.filter(|(role, _)| *role != "logs" || !node.is_foreign()) {
        let path = &place.path;
        if !place.is_dir {
            let what = format!(
                "{path} is in the way: it is a file or a broken link, and a directory is needed there"
            );
            out.blocks_files(node, what, "move it away, or change `paths` in the inventory");
            continue;
        }
        if !place.writable {
            unwritable(out, node, view, path);
        }
        if let Some(free) = place.free_files.filter(|free| *free < FREE_INODES_MIN) {
            let what = format!("only {free} more files can be created in {path}: its inodes are used up");
            let fix = "delete files there, or change `paths`";
            if free < DEPLOY_INODES && view.is_none_or(|view| !view.is_deployed()) {
                out.blocks_files(node, what, fix);
            } else {
                out.add(Severity::Error, std::slice::from_ref(&node.name), what, fix);
            }
        }
        if !matches!(role, "data" | "txlog") {
            continue;
        }
        if let Some(free) = place.free_bytes.filter(|free| (enough..FREE_BYTES_MIN).contains(free)) {
            let what = format!("only {} MB are free in {path}", free >> 20);
            out.warn(node, what, "make room for txn logs and snapshots: 1 GB or more");
        }
        let kind = place.kind.as_str();
        if IN_MEMORY.contains(&kind) {
            let what = format!("{path} is in memory only ({kind}): a reboot deletes the node's data");
            out.warn(node, what, "set `paths` to a directory on a disk");
        }
        // With forceSync=no, no write waits for the disk.
        if !place.txlog || node.config.get("forceSync").is_some_and(|value| value == "no") {
            continue;
        }
        if REMOTE.contains(&kind) {
            let what = format!("{path} is on another machine ({kind}): each write waits for the network");
            out.warn(node, what, "set paths.txlog to a directory on a local disk");
        }
        // Only `zkctl check` times a disk, and then names its device.
        if place.device != "-" {
            latency(out, node, place, report);
        }
    }
}

/// Reports a directory that commands cannot write to. If the deploy needs root anyway, that is the finding: root can write there.
pub(super) fn unwritable(out: &mut Findings<'_>, node: &Node, view: Option<&NodeView>, path: &str) {
    if view.is_some_and(|view| needs_root(view).is_some()) {
        return;
    }
    let fix = if view.is_some_and(|view| view.facts.is_ok() && view.host.uid == 0) {
        "mount the file system read-write, or change `paths`"
    } else {
        "give the ssh user write access there, set ssh.become: sudo, or change `paths`"
    };
    out.blocks_files(node, format!("nothing can be written to {path}, where the node's files go"), fix);
}

/// Reports what keeps a server from listening for clients. The planner knows whether the plain client port is taken.
fn client_ports(out: &mut Findings<'_>, view: &NodeView, report: &HostReport) {
    let node = &view.node;
    let is_elsewhere =
        |ip: &IpAddr| !ip.is_loopback() && !report.addresses.is_empty() && !report.addresses.contains(ip);
    if let Some(bind) = one_address(node.bind.as_deref()).filter(is_elsewhere) {
        let what = format!(
            "{bind} is the `bind` address of {}, but the node's host does not have that address",
            node.name
        );
        out.blocks_start(node, what, "correct `bind` in the inventory, or leave it out");
    }
    let on_all = !node.config.contains_key("secureClientPortAddress");
    let secure = node.config.get("secureClientPort").and_then(|port| port.parse::<u16>().ok());
    let secure =
        secure.filter(|port| on_all && *port != node.client_port && view.facts.is_ok() && !view.is_running());
    if let Some(taken) = report.listeners.iter().find(|listener| Some(listener.port) == secure) {
        let what = format!("port {} on {} is taken", taken.port, node.host);
        out.blocks_start(node, what, "free it, or change secureClientPort");
    }
}

fn latency(out: &mut Findings<'_>, node: &Node, place: &CheckedDirectory, report: &HostReport) {
    let path = &place.path;
    let mut times = report.sync_ms.get(&place.device).cloned().unwrap_or_default();
    times.sort_by(f64::total_cmp);
    match times.get(times.len() / 2) {
        Some(median) if *median > SYNC_MAX_MS => {
            let what = format!(
                "a synced write to {path} takes {median:.0} ms, and each change of a znode waits for such a write"
            );
            out.warn(node, what, "set paths.txlog to a directory on a faster disk");
        }
        None if place.writable && report.finished == SCRIPT_COUNT => {
            let what = format!("the write speed of {path} was not checked: `dd` there cannot sync");
            out.warn(node, what, "install coreutils");
        }
        _ => {}
    }
}

pub(super) fn no_systemd() -> Finding {
    Finding::error(
        "service.manager is systemd, but this host does not run systemd",
        "set service.manager: auto",
    )
}

fn service(out: &mut Findings<'_>, view: &NodeView, report: &HostReport) {
    let (node, service) = (&view.node, &view.node.service);
    let name = std::slice::from_ref(&node.name);
    if let Err(unknown) = &view.facts {
        let what = format!("the contents of its directories were not checked: {}", unknown.reason);
        let severity = if unknown.fails_check { Severity::Error } else { Severity::Warning };
        return out.add(severity, name, what, "check again");
    }
    if service.manager == Manager::Systemd && !view.host.systemd {
        // A container may have a substitute for systemctl, so only `Conditions` knows whether a deploy fails.
        out.merge(name, no_systemd());
    }
    if !view.under_systemd() {
        if let Some(limit) = report.max_files.filter(|limit| *limit < OPEN_FILES_MIN) {
            let what = format!("its server may open only {limit} files, and each client needs one");
            let fix = "raise `nofile` in /etc/security/limits.conf there, or set service.manager: systemd";
            out.warn(node, what, fix);
        }
    } else if service.scope == Scope::User && !report.lingers {
        let user = node.ssh.user.as_deref().unwrap_or("USER");
        let fix = format!("run `loginctl enable-linger {user}` there as root");
        let what =
            "systemd stops the server when its user logs out, because lingering is disabled for that user";
        // With polkit or as root, `deploy` enables lingering itself.
        if report.no_polkit && view.host.uid != 0 {
            let what = format!("{what}; the user is not permitted to enable lingering");
            out.blocks_files(node, what, fix);
        } else if view.is_deployed() {
            out.warn(node, what, fix);
        }
    }
}
