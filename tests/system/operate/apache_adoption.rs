//! zkctl finds, operates and migrates an Apache ZooKeeper ensemble that was set up by hand from Debian's package.

use std::fs;
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::process::Command;
use std::time::Duration;

use super::apache_settings::{authenticates_bob, holds_a_large_znode, jaas_file};
use crate::rigs::library_client::write_in_one_session;
use crate::rigs::manual_apache::install;
use harness::paths::jars_of;
use harness::project::Project;
use harness::secret::accepts_a_forged_password;
use harness::wait::until;
use zkctl::client::Options;

const SCRIPT: &str = "/usr/share/zookeeper/bin/zkServer.sh";
pub(super) const SMALL: &str =
    "-Xmx96m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dzookeeper.admin.enableServer=false";
/// Settings that the servers have only on their command lines.
const FLAGS: &str =
    "-Djute.maxbuffer=4194304 -Dzookeeper.DigestAuthenticationProvider.superDigest=super:c2VjcmV0";

/// Three servers, each with its zoo.cfg and myid, started by Apache's script; and an inventory that names them.
pub(crate) fn manual_ensemble(name: &str) -> Project {
    manual_ensemble_with(name, SMALL)
}

/// With these settings of the JVM.
pub(super) fn manual_ensemble_with(name: &str, settings: &str) -> Project {
    let release = std::env::var("APACHE_RELEASE").ok();
    manual_ensemble_of(Project::empty(name), release.as_deref(), settings, |text| text)
}

/// With another release than Debian's, and with each zoo.cfg edited.
pub(super) fn manual_ensemble_of(
    project: Project,
    release: Option<&str>,
    settings: &str,
    edit: impl Fn(String) -> String,
) -> Project {
    let script =
        release.map_or(SCRIPT.into(), |release| install(&project.path.join("apache"), &jars_of(release)));
    let (path, ports) = (&project.path, project.ports);
    let line = |(i, port): (usize, &u16)| format!("server.{}=127.0.0.1:{}:{}\n", i + 1, port + 1, port + 2);
    let members: String = ports.iter().enumerate().map(line).collect();
    let mut inventory =
        "version: 1\ncluster: found\n# Apache's, for now\nengine: apache\nconnection: local\n\
        config: { autopurge.purgeInterval: 0, 4lw.commands.whitelist: srvr, maxClientCnxns: 0 }\n"
            .to_owned();
    inventory += &format!("service: {{ script: {script} }}\nnodes:\n");
    for (i, port) in ports.iter().enumerate() {
        let dir = path.join(format!("zk{}", i + 1));
        let at = dir.display();
        fs::create_dir_all(dir.join("conf")).unwrap();
        fs::create_dir_all(dir.join("data")).unwrap();
        fs::write(dir.join("data/myid"), format!("{}\n", i + 1)).unwrap();
        let zoo_cfg = format!(
            "# typed by hand\ntickTime = 2000\ninitLimit=10\nsyncLimit=5\ndataDir={at}/data/\ndataLogDir={at}/log\n\
             clientPort={port}\nmaxClientCnxns=0\n{members}"
        );
        fs::write(dir.join("conf/zoo.cfg"), edit(zoo_cfg)).unwrap();
        inventory += &format!(
            "- name: zk{id}\n  id: {id}\n  client_port: {port}\n  quorum_port: {}\n  election_port: {}\n  paths: {{ dir: \
             {own}/zk{id}, zoo_cfg: {at}/conf/zoo.cfg, data: {at}/data, txlog: {at}/log }}\n",
            port + 1,
            port + 2,
            id = i + 1,
            own = path.join("own").display()
        );
    }
    project.write("inventories/local.yaml", &inventory);
    for id in 1..=3 {
        let started = Command::new(&script)
            .args(["start", &zoo_cfg(&project, id)])
            .env("SERVER_JVMFLAGS", settings)
            .output();
        let started = started.expect("tests/install-deps installs Apache ZooKeeper");
        assert!(started.status.success(), "{started:?}");
    }
    project
}

fn zoo_cfg(project: &Project, id: usize) -> String {
    project.path.join(format!("zk{id}/conf/zoo.cfg")).display().to_string()
}

/// All files below a directory of each server.
fn files(project: &Project, below: &str) -> Vec<String> {
    let arguments = ["zk1", "zk2", "zk3", "-type", "f", "-path", below];
    let found = Command::new("find").current_dir(&project.path).args(arguments).output().unwrap();
    String::from_utf8(found.stdout).unwrap().lines().map(str::to_owned).collect()
}

/// The file in which `migrate` keeps the secret of `FLAGS`.
const SECRET: &str = "local.DigestAuthenticationProvider.superDigest";

/// One byte of the first txn in zk3's newest log is wrong for a moment.
fn refuses_a_corrupt_log(project: &Project) {
    const AT: u64 = 16 + 12;
    let (log, first) = until("zk3 has logged a txn", || {
        let zxid = |path: &String| u64::from_str_radix(path.rsplit('.').next().unwrap(), 16).unwrap();
        let newest = files(project, "zk3/*/version-2/log.*").into_iter().max_by_key(zxid)?;
        let log = fs::File::options().read(true).write(true).open(project.path.join(newest)).ok()?;
        let mut first = [0; 32];
        log.read_exact_at(&mut first, AT).ok().filter(|()| first != [0; 32])?;
        Some((log, first[0]))
    });
    log.write_all_at(&[!first], AT).unwrap();
    let said = project.expect("migrate --to zkctl zk3 --yes", 8);
    log.write_all_at(&[first], AT).unwrap();
    assert!(
        said.contains("zk3: a server could not load its database") && said.contains("checksum"),
        "{said}"
    );
    assert!(!project.path.join("inventories").join(SECRET).exists(), "a refusal leaves no file");
}

fn carried_the_flags(project: &Project, said: &str) {
    let text = fs::read_to_string(project.path.join("inventories/local.yaml")).unwrap();
    assert!(said.contains("`config` gets jute.maxbuffer: 4194304") && text.contains(SECRET), "{said}{text}");
    assert!(!said.contains("c2VjcmV0") && !text.contains("c2VjcmV0"), "{said}{text}");
    let secret = fs::metadata(project.path.join("inventories").join(SECRET)).unwrap();
    assert_eq!(secret.permissions().mode() & 0o777, 0o600);
    let settings = fs::read_to_string(zoo_cfg(project, 3)).unwrap();
    assert!(
        settings.contains("superDigest=super:c2VjcmV0\n") && settings.contains("\njute.maxbuffer=4194304\n")
    );
}

/// Nothing of Apache's is used any more: its files can go, as `apt-get remove` takes them.
fn finishes_the_migration(project: &Project) {
    let said = project.expect("migrate --finish --yes", 0);
    assert!(said.contains("Apache ZooKeeper can be removed from the hosts"), "{said}");
    let text = fs::read_to_string(project.path.join("inventories/local.yaml")).unwrap();
    assert!(
        !text.contains("zoo_cfg") && !text.contains("script") && !text.contains("zkctl.session"),
        "{text}"
    );
    assert!(project.ports.iter().all(|port| !accepts_a_forged_password(([127, 0, 0, 1], *port).into())));
    let conf = |id: usize| project.path.join(format!("zk{id}/conf"));
    for id in 1..=3 {
        fs::rename(conf(id), conf(id).with_extension("away")).unwrap();
    }
    project.expect("restart --yes", 0);
    assert!(project.expect("deploy --dry-run", 0).contains("nothing to change"));
    for id in 1..=3 {
        fs::rename(conf(id).with_extension("away"), conf(id)).unwrap();
    }
}

/// As after `nohup java ...`, for which `import` finds neither a unit nor a script; and with a script that is gone.
fn is_not_restarted_without_a_way_to_start_it(project: &Project) {
    let text = fs::read_to_string(project.path.join("inventories/local.yaml")).unwrap();
    let pids = || {
        (1..=3).map(|id| Command::new("pgrep").args(["-f", &zoo_cfg(project, id)]).output().unwrap().stdout)
    };
    let before: Vec<_> = pids().collect();
    for (service, why) in [
        ("", "does not say how the server is started"),
        ("service: { script: /no/zkServer.sh }\n", "no file /no/"),
    ] {
        project.write(
            "inventories/local.yaml",
            &text.replace(&format!("service: {{ script: {SCRIPT} }}\n"), service),
        );
        let said = project.expect("restart --yes", 8);
        assert!(said.contains("could not be started again") && said.contains(why), "{said}");
        assert!(project.expect("stop zk1", 9).contains("warning: zk1: zkctl cannot start its server again"));
    }
    assert!(pids().eq(before));
    project.write("inventories/local.yaml", &text);
}

/// The same sessions and the same znodes, through every exchange.
#[test]
#[ignore = "restarts JVMs many times: make soak-installations"]
fn an_ensemble_of_apache_is_operated_and_exchanged_while_clients_write() {
    let project = manual_ensemble_with("engines", &format!("{SMALL} {FLAGS}"));
    project.wait_until_healthy();
    // Copied from a host whose clock was ahead.
    let tomorrow = std::time::SystemTime::now() + Duration::from_secs(86_400);
    fs::File::options().append(true).open(zoo_cfg(&project, 2)).unwrap().set_modified(tomorrow).unwrap();
    let own = project.path.join("own");
    assert!(project.expect("deploy --dry-run", 0).contains("nothing to change"));
    is_not_restarted_without_a_way_to_start_it(&project);
    assert!(!own.exists(), "looking changes nothing");

    let writer = write_in_one_session(project.servers(), Options::default());
    project.expect("restart --yes", 0);
    let serving = Command::new("pgrep").args(["-af", &zoo_cfg(&project, 1)]).output().unwrap().stdout;
    let serving = String::from_utf8_lossy(&serving);
    assert!(serving.contains("-Xmx96m"), "the settings of the first start are kept: {serving}");
    let before = fs::read_to_string(zoo_cfg(&project, 1)).unwrap();
    let inventory = project.path.join("inventories/local.yaml");
    let text = fs::read_to_string(&inventory).unwrap();
    let jaas = jaas_file(&project);
    let more = format!("purgeInterval: 24, java.security.auth.login.config: {jaas}");
    fs::write(&inventory, text.replace("purgeInterval: 0", &more)).unwrap();
    project.expect("deploy --yes", 0);
    let after = fs::read_to_string(zoo_cfg(&project, 1)).unwrap();
    assert_eq!(
        after,
        format!("{before}autopurge.purgeInterval=24\njava.security.auth.login.config={jaas}\n")
    );
    authenticates_bob(project.ports[0]);
    holds_a_large_znode(project.ports[0]);

    refuses_a_corrupt_log(&project);
    let said = project.expect("migrate --to zkctl zk3 --yes", 0);
    carried_the_flags(&project, &said);
    assert_eq!(said.matches(concat!("zkctl.", env!("CARGO_PKG_VERSION"))).count(), 1, "{said}");
    let said = project.expect("migrate --to zkctl --yes", 0);
    assert_eq!(said.matches(concat!("zkctl.", env!("CARGO_PKG_VERSION"))).count(), 3, "{said}");
    assert!(fs::read_to_string(&inventory).unwrap().contains("# Apache's, for now\nengine: zkctl\n"));
    assert!(!files(&project, "*/version-2/zkctl.*").is_empty());
    assert!(project.expect("deploy --dry-run", 0).contains("nothing to change"));

    let found = fs::read_to_string(&inventory).unwrap();
    finishes_the_migration(&project);
    fs::write(&inventory, found).unwrap();
    let said = project.expect("migrate --to apache --yes", 4);
    assert!(said.contains("run the command again"), "{said}");
    assert_eq!(project.expect("status", 0).matches(concat!("zkctl.", env!("CARGO_PKG_VERSION"))).count(), 3);
    let said = project.expect("migrate --to apache --yes", 0);
    assert_eq!(said.matches(concat!("zkctl.", env!("CARGO_PKG_VERSION"))).count(), 0, "{said}");
    assert_eq!(files(&project, "*/version-2/zkctl.*"), [""; 0], "Apache's server gets no marks of zkctl");
    assert!(fs::read_to_string(zoo_cfg(&project, 1)).unwrap().starts_with(&after));
    holds_a_large_znode(project.ports[0]);
    let written = writer.end();
    eprintln!("{} writes, the longest took {:?}", written.count(), written.longest_wait());
    assert!(written.count() > 100);
    project.expect("destroy --confirm found", 0);
    assert!(fs::read_to_string(zoo_cfg(&project, 1)).unwrap().starts_with(&after));
    assert_eq!(project.json("destroy --dry-run")["plan"]["steps"], serde_json::json!([]));
}
