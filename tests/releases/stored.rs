//! What each release stored still opens: data directories, member lists, host state, the inventory, backups, exports,
//! copies of truncated transactions, owner files and recovery records.

use std::fs;
use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use harness::command::must;
use harness::project::{INVENTORY, Project};
use harness::run_dir::fresh_dir;
use harness::{paths, wait};
use zkctl::client::{Client, Options, Stat};

use crate::record::Record;

/// zk1's client port in every record. Checksums in the stored files cover the ports, so they cannot be changed.
const FIRST_PORT: u16 = 11811;

/// Waits until no other test uses the recorded ports. Only the wait for another process has a deadline.
fn reserve_ports() -> (UnixListener, MutexGuard<'static, ()>) {
    static TURN: Mutex<()> = Mutex::new(());
    let turn = TURN.lock().unwrap_or_else(PoisonError::into_inner);
    let name = SocketAddr::from_abstract_name("zkctl-test-ports-of-records").unwrap();
    (wait::until("another run has released the ports", || UnixListener::bind_addr(&name).ok()), turn)
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap().flatten();
    entries
        .flat_map(|entry| match entry.file_type().unwrap() {
            kind if kind.is_dir() => files_below(&entry.path()),
            kind if kind.is_file() => vec![entry.path()],
            _ => Vec::new(),
        })
        .collect()
}

/// The project as the release left it, with this build in place of the release's binary.
fn unpack(record: &Record, archive: &str) -> Project {
    let project = Project::at(fresh_dir("stored"), FIRST_PORT);
    for port in project.ports {
        let is_free = || TcpListener::bind(("127.0.0.1", port)).is_ok();
        wait::until(&format!("port {port}, which the records need, is free"), is_free);
    }
    let (archive, directory) = (record.directory.join(archive), project.path.to_str().unwrap());
    must("tar", &["-xzmf", archive.to_str().unwrap(), "-C", directory]);
    let mut binary: Option<PathBuf> = None;
    for file in files_below(&project.path) {
        if file.ends_with("zkctl") {
            fs::remove_file(&file).unwrap();
            match &binary {
                Some(first) => fs::hard_link(first, &file).unwrap(),
                // A process that another thread starts would inherit a file that this one has open for writing.
                None => drop(must("cp", &[paths::zkctl().to_str().unwrap(), file.to_str().unwrap()])),
            }
            binary = Some(file);
        } else if let Some(text) = fs::read_to_string(&file).ok().filter(|text| text.contains("{project}")) {
            fs::write(&file, text.replace("{project}", directory)).unwrap();
        }
    }
    project
}

/// One line of `znodes.txt`.
async fn describe(client: &Client, path: &str) -> String {
    let (data, stat) = client.get_data(path, false).await.unwrap();
    let data: String = data.map_or("null".into(), |bytes| bytes.iter().map(|b| format!("{b:02x}")).collect());
    let acl = client.acl(path).await.unwrap().0;
    let acl: Vec<String> =
        acl.iter().map(|item| format!("{}:{}:{}", item.perms, item.scheme, item.id)).collect();
    let Stat { czxid, mzxid, ctime, mtime, version, cversion, aversion, pzxid, .. } = stat;
    let sizes = format!("{} {} {}", stat.ephemeral_owner, stat.data_length, stat.num_children);
    let stat = format!("{czxid} {mzxid} {ctime} {mtime} {version} {cversion} {aversion} {sizes} {pzxid}");
    [path, &data, &acl.join(","), &stat].join("\t")
}

/// All znodes of one server but `/zookeeper/config`.
async fn znodes(server: (String, u16)) -> Vec<String> {
    let client = Client::connect(vec![server], Options::default()).await.unwrap();
    let (mut lines, mut paths) = (Vec::new(), vec!["/".to_owned()]);
    while let Some(path) = paths.pop() {
        lines.push(describe(&client, &path).await);
        let mut names = client.children(&path).await.unwrap();
        names.sort();
        let children = names.iter().rev().map(|name| format!("{}/{name}", path.trim_end_matches('/')));
        paths.extend(children.filter(|child| child != "/zookeeper/config"));
    }
    client.close().await.unwrap();
    lines
}

pub(crate) fn znodes_of(server: (String, u16)) -> Vec<String> {
    wait::block_on(znodes(server))
}

#[track_caller]
fn assert_recorded_znodes(project: &Project, record: &Record) {
    for server in project.servers() {
        let about = format!("znodes of {} on port {}", record.commit, server.1);
        assert_eq!(znodes_of(server), record.lines("znodes.txt"), "{about}");
    }
}

/// Lines of `znodes.txt` without zxids, times and versions, which `data import` and `data copy` do not keep.
fn without_stat(lines: Vec<String>) -> Vec<String> {
    lines.iter().map(|line| line.rsplit_once('\t').unwrap().0.to_owned()).collect()
}

/// Files that a takeover must leave as they are, or only append to.
fn lasting_files(project: &Project) -> Vec<(PathBuf, String)> {
    let names = [INVENTORY, "myid", "zkctl.database", "zkctl-owner", "audit.log"];
    let files = files_below(&project.path).into_iter().filter(|file| names.iter().any(|n| file.ends_with(n)));
    files.map(|file| (file.clone(), fs::read_to_string(file).unwrap())).collect()
}

#[test]
fn a_stopped_ensemble_is_taken_over_with_all_its_znodes() {
    let _ports = reserve_ports();
    for record in Record::sample_having("project.tar.gz") {
        let project = unpack(&record, "project.tar.gz");
        let before = lasting_files(&project);
        let status = project.json("status");
        let states: Vec<_> = status["nodes"].as_array().unwrap().iter().map(|node| &node["state"]).collect();
        assert_eq!(states, ["stopped"; 3], "{}: {status}", record.commit);

        let deployed = project.json("deploy --yes");
        assert_eq!(deployed["plan"]["initialize"], false, "{}: {deployed}", record.commit);
        assert_eq!(deployed["done"], true, "{}: {deployed}", record.commit);
        project.wait_until_healthy();
        assert_recorded_znodes(&project, &record);
        // Only a healthy ensemble gets the new defaults.
        project.expect("deploy --yes", 0);
        assert_recorded_znodes(&project, &record);
        project.expect("deploy --dry-run --exit-code", 0);
        for (file, text) in before {
            assert!(fs::read_to_string(&file).unwrap().starts_with(&text), "{} has changed", file.display());
        }
    }
}

#[test]
fn owner_files_keep_another_cluster_from_the_databases() {
    let _ports = reserve_ports();
    // The release that added recovery records also added owner files.
    for record in Record::having("recovered.tar.gz") {
        let project = unpack(&record, "project.tar.gz");
        for node in ["zk1", "zk2", "zk3"] {
            fs::remove_dir_all(project.node(node).join("conf")).unwrap();
        }
        project.edit("cluster: local", "cluster: other");
        let refusal = project.expect("deploy --dry-run", 1);
        assert!(refusal.contains("`local`"), "{}: {refusal}", record.commit);
    }
}

#[test]
fn a_recovery_record_keeps_the_lost_nodes_from_starting() {
    let _ports = reserve_ports();
    for record in Record::having("recovered.tar.gz") {
        let project = unpack(&record, "recovered.tar.gz");
        // Without the survivor, only the project knows of the recovery.
        fs::remove_dir_all(project.node("zk1")).unwrap();
        let refusal = project.expect("start zk2 zk3", 8);
        // An unreadable record is refused too, but then zkctl cannot name the survivor.
        let names_both = refusal.contains("recovery-of-local") && refusal.contains("zk1 on 127.0.0.1");
        assert!(names_both, "{}: {refusal}", record.commit);
    }
}

#[test]
fn a_backup_verifies_and_restores() {
    for record in &Record::sample_having("backup.tar.gz") {
        let project = Project::new("restored");
        fs::copy(record.directory.join("backup.tar.gz"), project.path.join("backup.tar.gz")).unwrap();
        project.expect("backup verify backup.tar.gz", 0);
        project.expect("deploy --yes", 0);
        project.expect("restore backup.tar.gz --yes --confirm local", 0);
        project.wait_until_healthy();
        assert_recorded_znodes(&project, record);
    }
}

#[test]
fn a_backup_with_history_restores_and_reaches_back_before_its_newest_snapshot() {
    for record in &Record::sample_having("history.tar.gz") {
        let project = Project::new("history");
        for archive in ["history.tar.gz", "backup.tar.gz"] {
            fs::copy(record.directory.join(archive), project.path.join(archive)).unwrap();
        }
        project.expect("backup verify history.tar.gz", 0);
        project.expect("deploy --yes", 0);
        project.expect("restore history.tar.gz --yes --confirm local", 0);
        project.wait_until_healthy();
        assert_recorded_znodes(&project, record);

        // This znode was deleted before the newest snapshot, so a backup without history cannot bring it back.
        let deleted = "/in-snapshot/deleted";
        project.expect(&format!("data copy backup.tar.gz {deleted} --before-delete --yes"), 1);
        project.expect(&format!("data copy history.tar.gz {deleted} --before-delete --yes"), 0);
        project.expect(&format!("shell stat {deleted}"), 0);
    }
}

#[test]
fn a_copy_of_truncated_transactions_is_reported_and_can_be_copied_back() {
    for record in Record::sample_having("truncated.tar.gz") {
        let project = Project::new("truncated");
        project.expect("deploy --yes", 0);
        let archive = record.directory.join("truncated.tar.gz");
        let database = project.node("zk1").join("data/version-2");
        must("tar", &["-xzmf", archive.to_str().unwrap(), "-C", database.to_str().unwrap()]);
        let status = project.expect("status", 10);
        assert!(status.contains("zkctl.truncated.1"), "{}: {status}", record.commit);

        fs::rename(database.join("zkctl.truncated.1"), project.path.join("zkctl.truncated.1")).unwrap();
        project.expect("txnlog verify zkctl.truncated.1", 0);
        project.expect("data copy ./zkctl.truncated.1 / --only-missing --yes", 0);
        let copied = znodes_of(project.servers().remove(0));
        assert_eq!(without_stat(copied), without_stat(record.lines("truncated.txt")), "{}", record.commit);
    }
}

#[test]
fn an_export_is_imported_with_all_values_acls_and_modes() {
    for record in Record::sample_having("export.zk") {
        let project = Project::new("imported");
        fs::copy(record.directory.join("export.zk"), project.path.join("export.zk")).unwrap();
        project.expect("deploy --yes", 0);
        project.expect("data import export.zk --yes", 0);
        let imported = znodes_of(project.servers().remove(0));
        assert_eq!(without_stat(imported), without_stat(record.lines("znodes.txt")), "{}", record.commit);
        // Only the export of a file shows the modes.
        project.expect("backup --to backups", 0);
        let backup = files_below(&project.path.join("backups")).remove(0);
        project.expect(&format!("data export {} --to again.zk", backup.display()), 0);
        let again = fs::read_to_string(project.path.join("again.zk")).unwrap();
        let again: Vec<&str> =
            again.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).collect();
        assert_eq!(again, record.lines("export.zk"), "{}", record.commit);
    }
}
