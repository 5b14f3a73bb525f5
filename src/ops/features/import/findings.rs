//! Problems of an ensemble that was set up by hand, each with its fix. Pure.
//!
//! An error can lose data or stop the service. With a warning the ensemble works, and could be better.

use std::collections::BTreeSet;

use super::host_checks::Checked;
use super::{Found, Imported, ImportedServer, member_lines, most_frequent};
use crate::base::advice::{advice, zkctl};
use crate::base::finding::{Finding, Verdict};
use crate::engine::{Engine, release_numbers};
use crate::hosts::agent::Srvr;
use crate::hosts::agent::protocol::Answer;
use crate::hosts::facts::own_line::with_host;
use crate::inventory::jvm_settings;
use zkctl_proto::config::{DEFAULTS, Problem};

/// An open-file limit below this is reported: each client needs a descriptor.
const FILES_MIN: u64 = 10_000;
/// Free space below this is reported as a danger.
const FREE_MIN: u64 = 1 << 30;
/// The oldest Apache ZooKeeper release line that still gets fixes.
const MAINTAINED: [u32; 3] = [3, 8, 0];
/// A tree in memory takes about this multiple of its snapshot's size.
const HEAP_PER_SNAPSHOT: u64 = 4;
/// Seconds by which zoo.cfg may seem newer than the server that read it.
const CLOCK_SKEW_S: u64 = 2;

/// All findings, merged across nodes, most severe first.
pub(super) fn findings(imported: &Imported, checked: Checked) -> Vec<Finding> {
    let mut all = Verdict::default();
    for (found, server) in imported.servers() {
        let is_supervised = checked.supervised.contains_key(&found.name);
        let of_server = [of_settings(server), of_directories(server), of_process(server, is_supervised)];
        all.warn(of_server.into_iter().flatten().map(|finding| finding.on(&found.name)));
    }
    all.warn(unequal(imported));
    all.warn(checked.findings);
    all.warn(of_all(imported));
    let mut merged = Vec::from_iter(all.into_findings());
    for finding in &mut merged {
        finding.name_hosts(|name| Some(&imported.members.iter().find(|found| found.name == name)?.host));
    }
    merged.sort_by_key(|finding| finding.severity);
    merged
}

fn of_settings(server: &ImportedServer) -> Vec<Finding> {
    let config = &server.config;
    let mut out = Vec::new();
    // forceSync is reported below.
    for warning in server.warnings.iter().filter(|warning| warning.key.as_deref() != Some("forceSync")) {
        let Problem { file, line, key, reason, fix } = warning.clone();
        let file = if file == server.zoo_cfg { "zoo.cfg".to_owned() } else { file };
        let what = Problem { file, line, key, reason, fix: None };
        out.push(Finding::warning(what.to_string(), fix.unwrap_or_default()));
    }
    if config.autopurge.interval_ms == 0 {
        let fix = advice!("set `autopurge.purgeInterval: 1` in the inventory, then `{}`", zkctl!("deploy"));
        out.push(Finding::error("old snapshots and txn logs are never deleted: the disk fills up", fix));
    }
    if !config.force_sync {
        let fix = advice!("remove `forceSync` from the inventory, then run `{}`", zkctl!("deploy"));
        out.push(Finding::error("writes are acknowledged before they are on disk (forceSync=no)", fix));
    }
    if config.whitelist.all {
        let fix = "in the inventory, list only the four-letter words that your monitoring needs, such as `srvr, ruok, mntr`";
        out.push(Finding::warning(
            "everybody may use every four-letter word (4lw.commands.whitelist=*)",
            fix,
        ));
    }
    let defines = super::defines(&server.process);
    let ignored = server.settings.iter().filter(|(key, _)| server.ignores(key));
    for (key, _) in ignored.filter(|(key, value)| !jvm_settings::has(&defines, key, value)) {
        let what = format!(
            "{key} in zoo.cfg has no effect: Apache ZooKeeper reads it only from the JVM's command line"
        );
        out.push(Finding::warning(
            what,
            advice!(
                "to use that value, write it below `config:` in the inventory, then run `{}`",
                zkctl!("deploy")
            ),
        ));
    }
    for what in server.hidden().unsupported {
        let fix = "zkctl can operate this server, but `zkctl migrate` refuses to replace it";
        out.push(Finding::warning(format!("the server was started with {what}"), fix));
    }
    out
}

fn of_directories(server: &ImportedServer) -> Vec<Finding> {
    let mut out = Vec::new();
    let in_tmp = |path: &str| path.starts_with("/tmp/") || path.starts_with("/var/tmp/");
    if let Some(place) = server.files.places.iter().find(|place| in_tmp(&place.path)) {
        let fix = "move the data while the server is stopped, and write the new path into zoo.cfg and the inventory";
        out.push(Finding::error(format!("the data are in {}, which a reboot may empty", place.path), fix));
    }
    let free = server.files.places.iter().filter_map(|place| Some((place.free_bytes?, place)));
    if let Some((free, place)) = free.min_by_key(|(free, _)| *free).filter(|(free, _)| *free < FREE_MIN) {
        let what = format!("only {} MB are free in {}", free >> 20, place.path);
        out.push(Finding::error(what, "free some disk space: a server stops when its disk is full"));
    }
    if let [data, txlog] = &server.files.places[..]
        && data.device == txlog.device
    {
        let what = "txn logs are on the same disk as snapshots: writes wait while a snapshot is written";
        let fix = "give the txn logs a disk of their own (dataLogDir), if one is available";
        out.push(Finding::warning(what, fix));
    }
    out
}

fn of_process(server: &ImportedServer, is_supervised: bool) -> Vec<Finding> {
    let (process, files) = (&server.process, &server.files);
    let keeps_own_unit = process.engine().profile().may_be_foreign;
    let mut out = Vec::new();
    match (&process.unit, files.enabled) {
        (None, _) if !is_supervised => {
            let fix = match (keeps_own_unit, process.systemd) {
                (true, true) => {
                    "write a systemd unit that starts the server, and name the unit in the inventory: `service: { unit: \
                     NAME }`".into()
                }
                (false, true) => advice!("`{}` writes a systemd unit for the server", zkctl!("deploy")),
                (_, false) => "make sure that a boot script starts the server, for example with `zkServer.sh start`".into(),
            };
            out.push(Finding::error("no systemd unit or supervisor starts the server after a reboot", fix));
        }
        (Some(unit), Some(false)) if !process.user_unit => {
            let what = format!("the server does not start after a reboot: {unit} is not enabled");
            out.push(Finding::error(what, advice!("`{}` enables the unit", zkctl!("deploy"))));
        }
        _ => {}
    }
    if process.changed > process.started + CLOCK_SKEW_S {
        let what =
            "zoo.cfg was changed after the server had started, and takes effect only at the next start";
        out.push(Finding::error(
            what,
            advice!("check that the file is correct, then run `{}`", zkctl!("restart")),
        ));
    }
    if server.answer == Answer::NotServing {
        out.push(Finding::error(
            "the server is running but has no leader",
            advice!("`{}` says more", zkctl!("status")),
        ));
    } else if !matches!(server.answer, Answer::Serving(_)) && server.config.client.is_some() {
        // A port that requires TLS is not asked.
        let what =
            format!("nothing answers on port {}, where clients should connect", super::client_port(server));
        out.push(Finding::error(
            what,
            "compare clientPort with the port that your clients use; the server's log may have details",
        ));
    }
    if process.user == "root" {
        let fix = if keeps_own_unit {
            "make a dedicated user the owner of the server's files, and set that user in its unit".into()
        } else {
            advice!("add `service: {{ user: NAME }}` to the inventory, then run `{}`", zkctl!("deploy"))
        };
        out.push(Finding::warning("the server runs as root", fix));
    }
    if let Some(limit) = process.max_files.filter(|limit| *limit < FILES_MIN) {
        let what = format!("the server may open only {limit} files, and each client needs one");
        out.push(Finding::warning(
            what,
            "set `LimitNOFILE=65536` in the server's systemd unit, or raise `ulimit -n` in the script that starts the server",
        ));
    }
    if let Some(heap) = process.heap_mb().filter(|heap| files.snapshot_bytes * HEAP_PER_SNAPSHOT > heap << 20)
    {
        let what =
            format!("a heap of {heap} MB is small for a snapshot of {} MB", files.snapshot_bytes >> 20);
        out.push(Finding::error(what, advice!("raise -Xmx in conf/java.env, then `{}`", zkctl!("restart"))));
    }
    if process.is_apache()
        && let Some(version) = version(server)
        && release_numbers(version).is_some_and(|release| release < MAINTAINED)
    {
        let what = format!("Apache ZooKeeper {version} no longer gets fixes");
        out.push(Finding::warning(
            what,
            advice!(
                "install a later release in place of the current release, then run `{}`",
                zkctl!("restart")
            ),
        ));
    }
    out
}

/// The version that a server reports, without the build suffix.
pub fn version(server: &ImportedServer) -> Option<&str> {
    let Answer::Serving(Srvr { version, .. }) = &server.answer else { return None };
    if server.process.is_apache() { version.split('-').next() } else { Some(version) }
}

/// Settings that must be equal on all servers, reported for each node that differs from the majority.
fn unequal(imported: &Imported) -> Vec<Finding> {
    let servers: Vec<_> = imported.servers().collect();
    let mut out = Vec::new();
    let mut compare = |text: &dyn Fn(&Found, &ImportedServer) -> String,
                       tell: &dyn Fn(&str, &str) -> Finding| {
        let Some(usual) = most_frequent(&servers, |(found, server)| text(found, server)) else { return };
        let usual = text(usual.0, usual.1);
        let own = servers.iter().map(|(found, server)| (&found.name, text(found, server)));
        out.extend(own.filter(|(_, own)| *own != usual).map(|(name, own)| tell(&own, &usual).on(name)));
    };
    // A server's own line may only say where it listens.
    let members = |found: &Found, server: &ImportedServer| {
        member_lines(&with_host(&server.config.members, found.member.sid, &found.member.address().host))
    };
    compare(&members, &|own, usual| {
        let what = format!("its member list is {own}; most servers have {usual}");
        Finding::error(what, advice!("`{}` gives all servers the inventory's list", zkctl!("deploy")))
    });
    let times = |_: &Found, server: &ImportedServer| {
        let config = &server.config;
        format!(
            "tickTime={}, initLimit={}, syncLimit={}",
            config.tick_ms, config.init_limit, config.sync_limit
        )
    };
    compare(&times, &|own, usual| {
        let what = format!("it has {own}; most servers have {usual}");
        Finding::warning(
            what,
            advice!("give all servers the same values in the inventory, then run `{}`", zkctl!("deploy")),
        )
    });
    out
}

/// Findings about the ensemble as a whole.
fn of_all(imported: &Imported) -> Vec<Finding> {
    let mut out = Vec::new();
    let hosts: BTreeSet<&String> = imported.members.iter().map(|found| &found.host).collect();
    if hosts.len() == 1 && imported.members.len() > 1 {
        let fix = advice!(
            "use `{}` and `{}` to move the servers to other hosts, one at a time",
            zkctl!("add"; "NAME", "--host", "HOST"),
            zkctl!("remove"; "NODE")
        );
        out.push(Finding::error("all servers are on one host: the service stops if that host fails", fix));
    }
    for engine in Engine::ALL.into_iter().rev() {
        let alike = imported.servers().filter(|(_, server)| server.process.engine() == engine);
        let versions: BTreeSet<&str> = alike.filter_map(|(_, server)| version(server)).collect();
        if versions.len() < 2 {
            continue;
        }
        let versions = versions.into_iter().collect::<Vec<_>>().join(", ");
        let what = format!("the servers run different releases: {versions}");
        out.push(Finding::warning(what, "complete the upgrade, or undo it"));
    }
    for (host, file) in &imported.cron {
        let what = format!("{file} on {host} defines a cron job that may modify ZooKeeper's files");
        let keep = DEFAULTS.snap_retain_count;
        let fix = format!(
            "if the cron job deletes txn logs by age, it can delete logs that a snapshot needs. In that case, remove \
             the job, and let the server keep {keep} snapshots (autopurge)"
        );
        out.push(Finding::error(what, fix));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::super::assemble;
    use super::super::tests::{THREE, apache, host};
    use super::*;
    use crate::base::finding::Severity::{self, Error, Warning};

    /// What is found for three servers, of which this is the second.
    fn found_for(second: ImportedServer) -> Vec<(Severity, String, String)> {
        let asked = [
            host(1, "a", vec![apache(1, THREE)]),
            host(2, "b", vec![second]),
            host(3, "c", vec![apache(3, THREE)]),
        ];
        let findings = findings(&assemble(&asked, None).unwrap().0, Checked::default());
        findings
            .into_iter()
            .map(|finding| (finding.severity, finding.nodes.join(" "), finding.what))
            .collect()
    }

    #[test]
    fn settings_that_are_dangerous_or_unequal_are_found() {
        // Lines of the second server's zoo.cfg; the node, and a part of the finding.
        let purge = "autopurge.purgeInterval=1\n";
        let cases = [
            ("", Error, "a b c", "old snapshots and txn logs are never deleted"),
            (purge, Error, "a c", "old snapshots and txn logs are never deleted"),
            ("forceSync=no\n", Error, "b", "before they are on disk"),
            ("4lw.commands.whitelist=*\n", Warning, "b", "every four-letter word"),
            ("4lw.commands.whitelist=stat, rouk\n", Warning, "b", "`rouk` is not a four-letter word"),
            ("jute.maxbuffer=9\n", Warning, "b", "jute.maxbuffer in zoo.cfg has no effect"),
            (
                "syncLimit=9\n",
                Warning,
                "b",
                "syncLimit=9; most servers have tickTime=2000, initLimit=10, syncLimit=5",
            ),
            (
                "server.3=10.0.0.8:2182:2183\n",
                Error,
                "b",
                "3=10.0.0.8:participant; most servers have 1=10.0.0.1",
            ),
            ("server.1=localhost:2182:2183\n", Warning, "b", "`localhost` is a loopback address"),
            ("peerType=observer\n", Warning, "b", "peerType says observer; the server line wins"),
            ("server.2=10.0.0.2:2182:2183\n", Warning, "b", "the last one wins"),
        ];
        for (lines, severity, nodes, what) in cases {
            let all = found_for(apache(2, &format!("{THREE}{lines}")));
            let one = all.iter().find(|(_, _, said)| said.contains(what));
            let one = one.unwrap_or_else(|| panic!("{lines}: {all:#?}"));
            assert_eq!((one.0, one.1.as_str()), (severity, nodes), "{lines}");
        }
    }

    #[test]
    fn processes_and_directories_that_are_dangerous_are_found() {
        type Change = fn(&mut ImportedServer);
        let cases: [(Change, &str); 10] = [
            (|s| s.process.user = "root".into(), "runs as root"),
            (|s| s.process.changed = s.process.started + 60, "zoo.cfg was changed after"),
            (|s| s.process.max_files = Some(256), "only 256 files"),
            (|s| s.answer = Answer::None, "nothing answers on port 2181"),
            (|s| s.answer = Answer::NotServing, "has no leader"),
            (|s| s.files.snapshot_bytes = 400 << 20, "1000 MB is small for a snapshot of 400 MB"),
            (|s| s.files.places[0].free_bytes = Some(5 << 20), "only 5 MB are free in /data/server/zk2/data"),
            (|s| s.files.places[1].device = "1".into(), "on the same disk"),
            (|s| s.files.places[0].path = "/tmp/zookeeper".into(), "a reboot may empty"),
            (
                |s| {
                    s.process.unit = Some("zookeeper.service".into());
                    s.files.enabled = Some(false);
                },
                "zookeeper.service is not enabled",
            ),
        ];
        for (change, what) in cases {
            let mut second = apache(2, THREE);
            change(&mut second);
            let all = found_for(second);
            assert!(all.iter().any(|(_, node, said)| node == "b" && said.contains(what)), "{what}: {all:#?}");
        }
    }

    #[test]
    fn a_finding_names_the_hosts_of_its_nodes() {
        let asked = [
            host(1, "a", vec![apache(1, THREE)]),
            host(2, "b", vec![apache(2, THREE)]),
            host(3, "c", vec![apache(3, THREE)]),
        ];
        let imported = assemble(&asked, None).unwrap().0;
        let hosts = Vec::from_iter(imported.members.iter().map(|found| found.host.clone()));
        let all = findings(&imported, Checked::default());
        assert_eq!(all.iter().find(|finding| finding.what.contains("never deleted")).unwrap().hosts, hosts);
    }

    #[test]
    fn releases_without_corrections_are_named() {
        let mut old = apache(2, THREE);
        let Answer::Serving(srvr) = &mut old.answer else { panic!("it serves") };
        srvr.version = "3.7.0-e3704b3".into();
        let all = found_for(old);
        let said = |what: &str| all.iter().any(|(_, _, said)| said.contains(what));
        assert!(said("3.7.0 no longer gets fixes") && said("different releases: 3.7.0, 3.9.4"), "{all:#?}");
    }
}
