//! Backups of ensembles on this machine, and restores with clients that stay up; of zkctl's servers and of Apache's.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::rigs::library_client::LibraryClient;
use harness::engine::Engine;
use harness::project::Project;
use harness::writer::{PACE, Writer, Znodes};
use tokio::runtime::Runtime;
use zkctl::client::{Client, ClientError, CreateMode, ErrorCode, Options, ServerList};
use zkctl_ops::hosts::database as replace;

/// A client that goes on whatever happens to its sessions.
fn client(project: &Project) -> Client {
    let servers = project.ports.iter().map(|p| ("127.0.0.1".to_owned(), *p)).collect();
    let options = Options { open: Duration::from_secs(60), ..Options::default() };
    let (client, mut events) = Client::open(ServerList { servers, chroot: String::new() }, options);
    tokio::spawn(async move { while events.recv().await.is_some() {} });
    client
}

/// The files that a command has left in a directory.
fn files(project: &Project, dir: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(project.path.join(dir)).into_iter().flatten();
    let mut all: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    all.sort();
    all
}

fn runtime() -> Arc<Runtime> {
    Arc::new(tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap())
}

/// Creates a znode, whatever happens to the connection and the session.
async fn create(client: &Client, path: &str) {
    loop {
        match client.create(path, b"", CreateMode::Persistent).await {
            Ok(_) | Err(ClientError::Server(ErrorCode::NODEEXISTS)) => return,
            Err(ClientError::Server(ErrorCode::SESSIONEXPIRED)) => {}
            Err(ClientError::Server(error)) => panic!("{path}: {error:?}"),
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

/// Creates znodes below `parent`, whatever happens to the connection and the session.
fn write_below(parent: &'static str, runtime: &Arc<Runtime>, client: &Client) -> Writer {
    let session = LibraryClient { client: client.clone(), runtime: Arc::clone(runtime) };
    Writer::start(PACE, move || Znodes::below(parent, session, |error| error == ErrorCode::SESSIONEXPIRED))
}

/// A client writes before, during and after the backup, and stays up over the restore. Its servers have had other epochs since.
#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn a_backup_has_every_write_acknowledged_before_it_and_clients_go_on_after_a_restore() {
    let project = Project::new("writes");
    project.expect("deploy inventories/local.yaml --yes", 0);
    let runtime = runtime();
    let client = runtime.block_on(async { client(&project) });
    let writer = write_below("/written", &runtime, &client);
    writer.wait_for(500);
    let before = writer.count();
    let backup = project.json("backup --to backups");
    let after = writer.count();
    let file = fs::metadata(project.path.join(backup["file"].as_str().unwrap())).unwrap();
    assert_eq!(file.mode() & 0o777, 0o600, "it holds what ACLs hide");
    let holds = &backup["backup"]["contents"];
    // Six are there from the beginning, or made by this test.
    let znodes = holds["znodes"].as_u64().unwrap();
    assert!((before + 5..=after + 8).contains(&znodes), "{before} to {after} were written: {backup}");
    assert_eq!(holds["digest"], "same", "{backup}");
    let source = backup["backup"]["node"].as_str().unwrap();
    let leader = project.leader();
    assert_ne!(source, leader);

    // Two leaders later, clients have seen later epochs.
    project.expect(&format!("lead {source}"), 0);
    project.expect(&format!("lead {leader}"), 0);
    assert_eq!(writer.end().lost, 0);
    let file = backup["file"].as_str().unwrap().to_owned();
    let said = project.expect(&format!("restore {file} --yes"), 9);
    assert!(said.contains("pass --confirm local"), "{said}");
    let said = project.expect(&format!("restore {file} --confirm local"), 0);
    assert!(said.contains("healthy: 3 of 3 voters serve"), "{said}");
    let left = runtime.block_on(client.children("/written")).unwrap();
    assert!((before..=after + 1).contains(&(left.len() as u64)), "{} of {before}..{after}", left.len());
    assert!((0..before).all(|n| left.contains(&n.to_string())));
    runtime.block_on(create(&client, "/goes-on"));

    // As of an earlier moment.
    let half = client_zxid(&runtime, &client, &format!("/written/{}", before / 2));
    let said = project.expect(&format!("restore {file} --to-zxid {half:#x} --confirm local"), 0);
    assert!(said.contains("healthy"), "{said}");
    let left = runtime.block_on(client.children("/written")).unwrap();
    assert_eq!(left.len() as u64, before / 2 + 1);
    assert!(runtime.block_on(client.exists("/goes-on")).unwrap().is_none());
    for (flag, why) in [
        ("--to-zxid 0x9000000000000", "before the requested point"),
        ("--to-time 1999-01-01T00:00:00Z", "after the requested point"),
    ] {
        let said = project.expect(&format!("restore {file} {flag} --dry-run"), 1);
        assert!(said.contains(why), "{said}");
    }
}

/// The ids of its sessions begin as the owner of a znode with a TTL does.
#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn ephemerals_of_server_255_end_with_a_restore() {
    let project = Project::new("last-id");
    let inventory = project.path.join("inventories/local.yaml");
    let text = fs::read_to_string(&inventory).unwrap();
    fs::write(&inventory, text.replace("id: 3,", "id: 255,")).unwrap();
    project.expect("deploy inventories/local.yaml --yes", 0);
    let runtime = runtime();
    let server = vec![("127.0.0.1".to_owned(), project.ports[2])];
    let client = runtime.block_on(Client::connect(server, Options::default())).unwrap();
    runtime.block_on(client.create("/lock", b"", CreateMode::Ephemeral)).unwrap();
    let backup = project.json("backup --to backups");
    assert_eq!(backup["backup"]["contents"]["ephemerals"], 1, "{backup}");
    drop((client, runtime));
    let file = backup["file"].as_str().unwrap();
    project.expect(&format!("restore {file} --confirm local"), 0);
    assert!(project.expect("shell ls /", 0).contains("[zookeeper]"));
}

fn client_zxid(runtime: &Runtime, client: &Client, path: &str) -> i64 {
    runtime.block_on(client.get(path)).unwrap().1.czxid
}

/// What cron and pipes need: only the archive on standard output, old backups go, a failed one leaves nothing.
#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn backups_go_to_any_store_and_damage_in_them_is_found() {
    let project = Project::new("stores");
    project.expect("deploy inventories/local.yaml --yes", 0);
    // A cluster without data needs no typed name.
    let empty = project.json("backup --to .");
    project.expect(&format!("restore {} --yes", empty["file"].as_str().unwrap()), 0);
    project.expect("shell create /a hello", 0);
    let piped = project.run("backup --to -");
    assert!(piped.status.success(), "{}", String::from_utf8_lossy(&piped.stderr));
    fs::write(project.path.join("piped.tar.gz"), &piped.stdout).unwrap();
    assert!(project.expect("backup verify piped.tar.gz", 0).contains("piped.tar.gz: the backup is valid"));
    // Without zkctl.
    let listed = Command::new("tar").arg("tzf").arg(project.path.join("piped.tar.gz")).output().unwrap();
    let listed = String::from_utf8(listed.stdout).unwrap();
    assert!(listed.lines().next().unwrap().ends_with("/backup.json"), "{listed}");
    assert!(listed.contains("/version-2/snapshot."), "{listed}");

    let mut damaged = piped.stdout;
    let middle = damaged.len() / 2;
    damaged[middle] ^= 0x10;
    fs::write(project.path.join("damaged.tar.gz"), damaged).unwrap();
    let said = project.expect("backup verify piped.tar.gz damaged.tar.gz", 1);
    assert!(said.contains("damaged.tar.gz: the backup is corrupt"), "{said}");
    project.expect("restore damaged.tar.gz --confirm local", 1);

    let begun = Instant::now();
    for _ in 0..3 {
        // Their names have seconds.
        project.expect("backup zk1 --to kept --keep 2", 0);
        while begun.elapsed().subsec_millis() > 100 {
            std::thread::sleep(Duration::from_millis(20));
        }
    }
    assert!(files(&project, "kept").len() <= 2, "{:?}", files(&project, "kept"));
    let before = files(&project, "kept");
    project.expect("stop --yes", 0);
    assert!(project.expect("backup --to kept", 11).contains("no server is serving clients"));
    assert_eq!(files(&project, "kept"), before);
    assert!(
        project
            .expect("backup zk3 --to -", 0)
            .contains("zk3 is not serving clients; the backup contains the data on that node's disk")
    );
}

/// The operator's machine dies at each step; then somebody starts the servers, and the restore is run again.
#[test]
#[ignore = "restores many times: make soak-apache"]
fn an_interrupted_restore_is_completed_and_nothing_serves_before() {
    let project = Project::new("interrupted");
    project.expect("deploy inventories/local.yaml --yes", 0);
    project.expect("shell create /kept", 0);
    let backup = project.json("backup --to .");
    let line = format!("restore {} --confirm local", backup["file"].as_str().unwrap());
    project.expect("shell create /later", 0);
    for step in ["stop zk1", "replace the databases"] {
        let mut child = project.command(&line).stderr(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
        let mut said = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
        let begun = said.find(|line| line.starts_with('[') && line.contains(step));
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(begun.is_some(), "{step}");
    }
    project.expect("stop --yes", 0);
    let (zk1, zk2) = (project.node("zk1"), project.node("zk2"));
    // As it is when the databases of some nodes are exchanged, and those of others not.
    let inventory = fs::read_to_string(project.path.join("inventories/local.yaml")).unwrap();
    let (ensemble, _) =
        zkctl_ops::inventory::parse("local.yaml", &inventory, &project.path.join("inventories")).unwrap();
    for node in &ensemble.nodes {
        let bar = replace::bar(node);
        assert!(Command::new(&bar.words[0]).args(&bar.words[1..]).status().unwrap().success());
    }
    fs::rename(zk1.join("data/version-2"), zk1.join("data/version-2.before-restore-1")).unwrap();
    let said = project.expect("start", 8);
    assert!(said.contains("zk1, zk2, zk3: a restore was interrupted there"), "{said}");
    let said = project.expect("deploy --yes", 1);
    assert!(said.contains("run the same `zkctl restore` again"), "{said}");
    let said = project.expect(&line, 0);
    assert!(said.contains("healthy: 3 of 3 voters serve"), "{said}");
    assert!(project.expect("shell ls /", 0).contains("[kept, zookeeper]"));
    assert_eq!(fs::read_to_string(zk2.join("data/myid")).unwrap().trim(), "2");
    assert!(project.expect("deploy --dry-run", 0).contains("nothing to change"));

    // A server whose host could not be reached comes back with its old data, and takes the others'.
    project.expect("stop zk3 --yes", 0);
    let zk3 = project.node("zk3");
    for dir in ["data", "txlog"] {
        let old = files(&project, &format!(".zkctl/local/zk3/{dir}"));
        let old = old.iter().find(|path| path.to_string_lossy().contains("before-restore")).unwrap();
        fs::rename(zk3.join(dir).join("version-2"), zk3.join(dir).join("restored")).unwrap();
        fs::rename(old, zk3.join(dir).join("version-2")).unwrap();
    }
    project.expect("start zk3", 0);
    let said = project.expect(&format!("shell --server 127.0.0.1:{} ls /", project.ports[2]), 0);
    assert!(said.contains("[kept, zookeeper]"), "{said}");
}

/// Servers of Apache on the directories of an inventory; they end with the value.
struct Apache(Vec<Child>);

impl Apache {
    fn start(project: &Project) -> Apache {
        let start = |name: &str| {
            let log = fs::File::create(project.path.join(format!("{name}.log"))).unwrap();
            let mut command = Engine::Apache39.command(&project.node(name).join("conf/zoo.cfg"));
            command.current_dir(project.node(name)).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
            command.spawn().unwrap()
        };
        Apache(["zk1", "zk2", "zk3"].map(start).into())
    }
}

impl Drop for Apache {
    fn drop(&mut self) {
        for child in &mut self.0 {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// An ensemble of Apache's servers is backed up while a client writes and they take snapshots, and restored to servers of zkctl; and
/// theirs go on with what zkctl has restored.
#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn a_backup_of_one_engine_is_restored_into_the_other() {
    let project = Project::new("engines");
    let inventory = project.path.join("inventories/local.yaml");
    let text = fs::read_to_string(&inventory).unwrap();
    fs::write(&inventory, text.replace("nodes:", "config: { snapCount: 300 }\nnodes:")).unwrap();
    project.expect("deploy inventories/local.yaml --yes", 0);
    project.expect("stop --yes", 0);
    let runtime = runtime();
    let client = runtime.block_on(async { client(&project) });
    let apache = Apache::start(&project);
    let writer = write_below("/apache", &runtime, &client);
    let mut backups = Vec::new();
    for _ in 0..3 {
        writer.wait_for(400);
        let before = writer.count() as usize;
        let backup = project.json("backup --to backups");
        assert_eq!(backup["backup"]["contents"]["digest"], "same", "{backup}");
        backups.push((backup["file"].as_str().unwrap().to_owned(), before));
    }
    assert_eq!(writer.end().lost, 0);
    runtime.block_on(create(&client, "/later"));
    let (file, before) = backups.pop().unwrap();
    let said = project.expect(&format!("restore {file} --confirm local"), 8);
    assert!(said.contains("a process that zkctl did not start"), "{said}");
    drop(apache);

    project.expect(&format!("restore {file} --confirm local"), 0);
    let restored = runtime.block_on(client.children("/apache")).unwrap();
    assert!((0..before).all(|n| restored.contains(&n.to_string())), "{} of {before}", restored.len());
    assert!(runtime.block_on(client.exists("/later")).unwrap().is_none());

    project.expect("stop --yes", 0);
    let _apache = Apache::start(&project);
    runtime.block_on(create(&client, "/zkctl"));
    assert_eq!(runtime.block_on(client.children("/apache")).unwrap().len(), restored.len());
}
