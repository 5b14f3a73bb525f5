//! SASL authentication with common clients, the JAAS file, and the audit log's file.

use crate::clients::kazoo;
use harness::client::Client;
use harness::ensemble::{COMMON, Ensemble};
use harness::log::Log;
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use zkctl::runtime::exit_code;

pub(crate) const PROVIDER: &str =
    "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n";
pub(crate) const MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";

pub(crate) fn jaas_file(name: &str, text: &str) -> PathBuf {
    let file = fresh_dir(name).join("jaas.conf");
    fs::write(&file, text).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
    file
}

/// Servers that know bob and eva.
pub(crate) fn with_users(name: &str) -> String {
    let users = format!("Server {{ {MODULE} user_bob=\"bobsecret\" user_eva=\"evasecret\"; }};");
    let file = jaas_file(name, &users);
    format!("{PROVIDER}java.security.auth.login.config={}\n", file.display())
}

#[test]
fn kazoo_logs_in_by_sasl() {
    let lines = with_users("sasl-kazoo-users");
    kazoo::run(&mut Ensemble::three("sasl-kazoo", &lines), "kazoo_sasl.py", &[]);
}

/// The Java client, as `zkCli.sh` starts it. Returns its output.
fn zk_cli(ensemble: &Ensemble, password: &str, command: &[&str]) -> String {
    let login = format!("Client {{ {MODULE} username=\"bob\" password=\"{password}\"; }};");
    let file = jaas_file("sasl-java-client", &login);
    let jars = harness::paths::apache_jars();
    let mut java = Command::new("java");
    java.args(["-Xmx128m", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off"])
        .args(["-Dzookeeper.fips-mode=false"])
        .arg(format!("-Djava.security.auth.login.config={}", file.display()))
        .arg("-cp")
        .arg(jars.join("*"))
        .args(["org.apache.zookeeper.ZooKeeperMain", "-server", &ensemble.connect_string()])
        .args(command);
    let output = java.output().unwrap();
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[test]
fn the_java_client_logs_in_by_sasl() {
    let lines = with_users("sasl-java-users") + "sessionRequireClientSASLAuth=true\n";
    let ensemble = Ensemble::three("sasl-java", &lines);
    let made = zk_cli(&ensemble, "bobsecret", &["create", "/java", "x", "sasl:bob:cdrwa"]);
    assert!(made.contains("Created /java"), "{made}");
    let who = zk_cli(&ensemble, "bobsecret", &["whoami"]);
    assert!(who.contains("sasl") && who.contains("bob"), "{who}");
    let refused = zk_cli(&ensemble, "wrong", &["get", "/java"]);
    assert!(refused.contains("AuthFailed") || refused.contains("SessionClosedRequireSaslAuth"), "{refused}");
}

#[test]
fn users_that_cannot_log_in_are_refused_at_the_start() {
    let ldap = "com.sun.security.auth.module.LdapLoginModule required useSSL=true;";
    for (users, named) in [
        (format!("Server {{ {ldap} }};"), "LdapLoginModule, which zkctl cannot run"),
        (format!("Client {{ {MODULE} username=bob password=x; }};"), "there is no section Server"),
        ("Server {".into(), "jaas.conf:1: the file ends"),
    ] {
        let file = jaas_file("sasl-refused-users", &users);
        let lines = format!(
            "{COMMON}{PROVIDER}sessionRequireClientSASLAuth=true\njava.security.auth.login.config={}\n",
            file.display()
        );
        let ended = Server::new(fresh_dir("sasl-refused"), free_port(), &lines).start_and_fail();
        assert_eq!(ended.code, Some(exit_code::CONFIG.into()));
        assert!(ended.refusal().contains(named), "{}", ended.refusal());
    }
}

#[test]
fn the_audit_log_is_a_file_beside_the_servers_log() {
    let dir = fresh_dir("audit-file");
    let mut server = Server::new(dir.clone(), free_port(), &format!("{COMMON}audit.enable=true\n"));
    server.arguments = vec!["--log-dir".into(), dir.join("logs").display().to_string()];
    server.start();
    server.wait_serving();
    let mut client = Client::of(server.address());
    client.create("/a", b"");
    client.close();
    server.stop();
    let log = Log::file(dir.join("logs/zookeeper_audit.log")).wait_for("operation=serverStop");
    let lines: Vec<_> =
        log.lines().map(|line| line.split_once(" audit.Slf4jAuditLogger: ").unwrap()).collect();
    let ends =
        ["operation=serverStart\tresult=success", "znode_type=persistent\tresult=success", "result=invoked"];
    assert!(lines.len() == 3 && lines.iter().zip(ends).all(|((_, text), end)| text.ends_with(end)), "{log}");
    // As Apache's logging writes it: 2026-12-31 18:00:00,123 INFO
    let (time, level) = lines[1].0.rsplit_once(' ').unwrap();
    assert!(level == "INFO" && time.len() == 23 && time.as_bytes()[19] == b',', "{log}");
    let own = Log::file(dir.join("logs/zkctl.log")).wait_for("stopping: received SIGTERM");
    assert!(own.contains("zookeeper_audit.log") && !own.contains("znode=/a"), "{own}");
}
