//! The ensemble's secret, with real servers. `tests/releases/secret.rs` has the last release.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use harness::client::Client;
use harness::command::must;
use harness::project::Project;
use harness::secret::{accepts_a_forged_password, unlisted_observer};
use harness::writer::{Writer, Znodes};
use zkctl::wire::words::Mode;

fn addresses(project: &Project) -> [SocketAddr; 3] {
    project.ports.map(|port| ([127, 0, 0, 1], port).into())
}

fn server_lines(project: &Project) -> String {
    let zoo_cfg = fs::read_to_string(project.node("zk1").join("conf/zoo.cfg")).unwrap();
    zoo_cfg.split_inclusive('\n').filter(|line| line.starts_with("server.")).collect()
}

fn file(project: &Project, node: &str, name: &str) -> PathBuf {
    project.node(node).join("conf/zkctl-secret").join(name)
}

fn value(project: &Project, name: &str) -> String {
    fs::read_to_string(file(project, "zk1", name)).unwrap().trim().to_owned()
}

fn writer(project: &Project) -> Writer {
    let servers = addresses(project);
    let writer = Writer::start(Duration::from_millis(5), move || {
        Znodes::in_one_session("/load", Client::with_session(&servers, Duration::from_secs(30)))
    });
    writer.wait_for(1);
    writer
}

#[test]
fn a_fresh_deploy_refuses_an_observer_and_a_forged_session_password_and_shows_its_secret_nowhere() {
    let project = Project::new("secret");
    let mut said = project.expect("deploy inventories/local.yaml --yes", 0);
    assert!(!accepts_a_forged_password(addresses(&project)[0]));
    let observer = unlisted_observer(project.path.join("observer"), "127.0.0.1", &server_lines(&project));
    project.log("zk1").wait_for("it does not authenticate");
    assert_eq!(observer.mode(), None);

    let values = ["password.0", "session.key"].map(|name| value(&project, name));
    assert!(values[0].len() == 64 && values[0] != values[1]);
    project.edit("nodes:", "config: { syncLimit: 7 }\nnodes:");
    for line in [
        "deploy --dry-run",
        "deploy --dry-run -o json",
        "render",
        "status -o json",
        "words conf",
        "audit",
        "backup --to backups",
    ] {
        said += &project.expect(line, 0);
    }
    let checked = project.expect("check", 0);
    assert!(
        checked.contains("\nhardening: lacks mandatory TLS for clients, mandatory authentication")
            || checked.starts_with("hardening: lacks mandatory TLS"),
        "{checked}"
    );
    let backup = fs::read_dir(project.path.join("backups"))
        .unwrap()
        .flatten()
        .find(|it| it.path().extension().is_some_and(|end| end == "gz"));
    must(
        "tar",
        &[
            "xf",
            backup.unwrap().path().to_str().unwrap(),
            "-C",
            project.path.join("backups").to_str().unwrap(),
        ],
    );
    for value in &values {
        assert!(!said.contains(value));
        let holders =
            must("grep", &["-rlF", "-D", "skip", "--exclude=zkctl", value, project.path.to_str().unwrap()]);
        for holder in holders.lines().map(Path::new) {
            assert!(holder.parent().unwrap().ends_with("conf/zkctl-secret"), "{}", holder.display());
            assert_eq!(fs::metadata(holder).unwrap().permissions().mode() & 0o777, 0o600);
        }
    }
}

#[test]
#[ignore = "restarts each server six times: make gate-slow"]
fn the_secret_goes_and_comes_back_under_load() {
    let project = Project::new("secret-off");
    project.expect("deploy inventories/local.yaml --yes", 0);
    let writer = writer(&project);
    project.edit("nodes:", "ensemble_secret: false\nnodes:");
    project.expect("deploy --yes", 0);
    assert!(
        project.expect("check", 0).contains("lacks authentication between servers, keyed session passwords")
    );
    assert!(accepts_a_forged_password(addresses(&project)[0]));
    let mut observer = unlisted_observer(project.path.join("observer"), "127.0.0.1", &server_lines(&project));
    assert_eq!(observer.wait_serving(), Mode::Observer);
    observer.stop();

    project.edit("ensemble_secret: false\n", "");
    project.expect("deploy --yes", 0);
    assert!(addresses(&project).iter().all(|server| !accepts_a_forged_password(*server)));
    project.expect("deploy --dry-run --exit-code", 0);
    writer.end();
}

#[test]
#[ignore = "restarts each server three times: make gate-slow"]
fn the_password_changes_under_load_after_a_loss_and_a_removed_node_keeps_nothing() {
    let project = Project::new("secret-loss");
    project.expect("deploy inventories/local.yaml --yes", 0);
    let (writer, key, port) = (writer(&project), value(&project, "session.key"), project.ports[0] + 30);
    let ports = format!("--client-port {port} --quorum-port {} --election-port {}", port + 1, port + 2);
    project.expect(&format!("add zk4 --host 127.0.0.1 {ports} --yes"), 0);
    assert_eq!(fs::read_to_string(file(&project, "zk4", "session.key")).unwrap().trim(), key);

    project.expect("stop zk3 --yes", 0);
    fs::remove_dir_all(project.node("zk3")).unwrap();
    for line in ["remove zk3 --gone --yes", "check"] {
        assert!(project.expect(line, 0).contains("a password that the servers still accept"), "{line}");
    }
    assert!(project.expect("deploy --yes", 0).contains("the servers' password changes"));
    assert!(file(&project, "zk4", "password.1").exists() && !file(&project, "zk4", "password.0").exists());
    assert_eq!(value(&project, "session.key"), key);

    fs::remove_file(file(&project, "zk2", "session.key")).unwrap();
    assert!(project.expect("check", 0).contains("its copy of the ensemble's secret is incomplete"));
    assert!(
        project.expect("restart zk2 --yes", 8).contains("its copy of the ensemble's secret is incomplete")
    );
    project.expect("deploy --yes", 0);

    project.expect("remove zk4 --yes", 0);
    assert!(!file(&project, "zk4", "").exists());
    writer.end();
}

#[test]
#[ignore = "runs many commands on a real server: make gate-slow"]
fn the_inventorys_jaas_file_is_read_at_each_start() {
    let project = Project::new("secret-jaas");
    let users = |users: &str| {
        project.write("jaas", &format!("Server {{ a.DigestLoginModule required {users}; }};"));
    };
    users("user_bob=\"b\" user_eve=\"e\"");
    let jaas = project.path.join("jaas");
    let text = fs::read_to_string(project.path.join("inventories/local.yaml")).unwrap();
    let config = format!("config: {{ java.security.auth.login.config: {} }}\nnodes:", jaas.display());
    project.write(
        "inventories/local.yaml",
        &text.split_once("  - { name: zk2").unwrap().0.replace("nodes:", &config),
    );
    project.expect("deploy inventories/local.yaml --yes", 0);
    let gets_in = |user: &str| {
        project.write("password", &user[..1]);
        let server = addresses(&project)[0];
        project
            .run(&format!("shell --server {server} --user {user} --password-file password ls /"))
            .status
            .success()
    };
    assert!(gets_in("bob") && gets_in("eve"));
    assert!(value(&project, "jaas.conf").contains("ZkctlServer_0"));

    // As systemd starts it, without zkctl's agent.
    project.expect("stop --yes", 0);
    users("user_bob=\"b\"");
    let mut server = project.command_of(&project.node("zk1").join("bin/zkctl"), "serve");
    let mut server = server.arg(project.node("zk1").join("conf/zoo.cfg")).spawn().unwrap();
    harness::wait::until("the server serves", || gets_in("bob"));
    assert!(!gets_in("eve"));
    server.kill().and_then(|()| server.wait()).unwrap();
}
