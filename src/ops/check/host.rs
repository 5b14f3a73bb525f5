//! Findings about one host: its clock, programs, disks, limits and service manager.

use super::{CheckedHost, Findings, HostReport, Place, Severity};
use crate::facts::NodeView;
use crate::inventory::{Manager, Node, Scope};
use crate::plan::converge::{bytes_for_deploy, needs_root};

/// Clock skew above this, in ms, gets a warning: it makes the servers' logs hard to correlate.
const CLOCK_SKEW_MAX_MS: i64 = 1000;
/// Median fsync latency above this, in ms, gets a warning: every write waits for an fsync on a majority of servers.
const SYNC_MAX_MS: f64 = 10.0;
/// Less free space gets a warning: a busy server's txn logs and snapshots may need this much between hourly purges.
const FREE_BYTES_MIN: u64 = 1 << 30;
/// Fewer free inodes are an error. This covers a deploy and the few files that a server adds each hour.
const FREE_INODES_MIN: u64 = 1000;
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
        out.add(Severity::Warning, &nodes, what, "synchronise both, as with `timedatectl set-ntp true`");
    }
    programs(out, &nodes, report);
    if report.finished < SCRIPT_COUNT {
        let what = "it did not answer all questions in time, so some things were not checked";
        let fix = "look whether `df` hangs there: a disk or a network file system may not answer";
        out.add(Severity::Warning, &nodes, what.into(), fix);
    }
    for node in &here.nodes {
        disks(out, node, report, views);
        if let Some(view) = views.iter().find(|view| view.node.name == node.name) {
            service(out, view, report);
        }
    }
}

fn programs(out: &mut Findings<'_>, nodes: &[String], report: &HostReport) {
    for program in &report.missing {
        let (severity, for_what, package) = match program.as_str() {
            "flock" => (Severity::Error, "deploy needs it", "util-linux"),
            "sha256sum" => (Severity::Error, "deploy needs it", "coreutils"),
            "getent" => (Severity::Warning, "names were not checked there", "libc-bin or glibc-common"),
            _ => (Severity::Warning, "ports of other hosts were not tried from there", "bash"),
        };
        let what = format!("there is no `{program}`: {for_what}");
        out.add(severity, nodes, what, format!("install {package}"));
    }
}

fn disks(out: &mut Findings<'_>, node: &Node, report: &HostReport, views: &[NodeView]) {
    let name = std::slice::from_ref(&node.name);
    let view = views.iter().find(|view| view.node.name == node.name);
    // Less space than a deploy needs is already reported as an obstacle.
    let enough = view.map_or(0, |view| bytes_for_deploy(out.goal, view));
    for place in report.places.iter().filter(|place| place.node == node.name) {
        let path = &place.path;
        if !place.is_dir {
            let what = format!("{path} is in the way: it is a file, and a directory is needed there");
            out.add(Severity::Error, name, what, "move it away, or change `paths` in the inventory");
            continue;
        }
        // If the deploy needs root anyway, that is the finding to report: root can write here.
        if !place.writable && view.is_none_or(|view| needs_root(view).is_none()) {
            let what = format!("nothing can be written to {path}, where the node's files go");
            let fix = "let the user that ssh logs in as write there, set ssh.become: sudo, or change `paths`";
            out.add(Severity::Error, name, what, fix);
        }
        if let Some(free) = place.free_bytes.filter(|free| (enough..FREE_BYTES_MIN).contains(free)) {
            let what = format!("only {} MB are free in {path}", free >> 20);
            out.add(Severity::Warning, name, what, "make room for txn logs and snapshots: 1 GB or more");
        }
        if let Some(free) = place.free_files.filter(|free| *free < FREE_INODES_MIN) {
            let what = format!("only {free} more files can be created in {path}: its inodes are used up");
            out.add(Severity::Error, name, what, "delete files there, or change `paths`");
        }
        file_system(out, name, place);
        if place.txlog {
            latency(out, name, place, report);
        }
    }
}

fn file_system(out: &mut Findings<'_>, name: &[String], place: &Place) {
    let (path, kind) = (&place.path, &place.kind);
    if IN_MEMORY.contains(&kind.as_str()) {
        let what = format!("{path} is in memory only ({kind}): a reboot deletes the node's data");
        out.add(Severity::Warning, name, what, "set `paths` to a directory on a disk");
    } else if REMOTE.contains(&kind.as_str()) {
        let what = format!("{path} is on another machine ({kind}): each write waits for the network");
        out.add(Severity::Warning, name, what, "set `paths` to a directory on a local disk");
    }
}

fn latency(out: &mut Findings<'_>, name: &[String], place: &Place, report: &HostReport) {
    let path = &place.path;
    let mut times = report.sync_ms.get(&place.device).cloned().unwrap_or_default();
    times.sort_by(f64::total_cmp);
    match times.get(times.len() / 2) {
        Some(median) if *median > SYNC_MAX_MS => {
            let what = format!(
                "a synced write to {path} takes {median:.0} ms, and each change of a znode waits for one"
            );
            out.add(Severity::Warning, name, what, "set paths.txlog to a directory on a faster disk");
        }
        None if place.writable && report.finished == SCRIPT_COUNT => {
            let what = format!("how fast {path} writes was not checked: `dd` there cannot sync");
            out.add(Severity::Warning, name, what, "install coreutils");
        }
        _ => {}
    }
}

fn service(out: &mut Findings<'_>, view: &NodeView, report: &HostReport) {
    let (node, service) = (&view.node, &view.node.service);
    let name = std::slice::from_ref(&node.name);
    if let Err(unknown) = &view.facts {
        let what = format!("what its directories hold was not checked: {}", unknown.reason);
        return out.add(Severity::Warning, name, what, "check again");
    }
    if service.manager == Manager::Systemd && !view.host.systemd {
        let what = "service.manager is systemd, and this host does not run it".to_owned();
        out.add(Severity::Error, name, what, "set service.manager: auto");
    }
    if !view.under_systemd() {
        if let Some(limit) = report.max_files.filter(|limit| *limit < OPEN_FILES_MIN) {
            let what = format!("its server may open only {limit} files, and each client needs one");
            let fix = "raise `nofile` in /etc/security/limits.conf there, or set service.manager: systemd";
            out.add(Severity::Warning, name, what, fix);
        }
    } else if service.scope == Scope::User && !report.lingers {
        let user = node.ssh.user.as_deref().unwrap_or("USER");
        let fix = format!("run `loginctl enable-linger {user}` there as root");
        let what = "systemd ends the server when its user logs out: the user does not linger";
        // With polkit or as root, `deploy` enables lingering itself.
        if report.no_polkit && view.host.uid != 0 {
            let what = format!("{what}, and may not change that");
            out.add(Severity::Error, name, what, fix);
        } else if view.is_deployed() {
            out.add(Severity::Warning, name, what.to_owned(), fix);
        }
    }
}
