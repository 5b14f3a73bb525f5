//! The inventory's `kerberos` on this machine: enabled and disabled in a running ensemble, and each finding of `check`.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use harness::client::Client;
use harness::command::{Finished, require_root_and};
use harness::kdc::Kdc;
use harness::project::{INVENTORY, Project};
use harness::trees;
use harness::wait::until;
use harness::writers::Writers;

const PRINCIPAL: &str = "zookeeper/localhost";

/// Writes an inventory with this many nodes at `localhost`.
fn write_inventory(project: &Project, count: usize, head: &str) {
    let node = |(index, port): (usize, &u16)| {
        let (id, quorum, election) = (index + 1, port + 1, port + 2);
        format!(
            "- {{ name: zk{id}, id: {id}, host: localhost, client_port: {port}, quorum_port: {quorum}, election_port: {election} }}\n"
        )
    };
    let nodes: String = project.ports.iter().enumerate().take(count).map(node).collect();
    let text = format!(
        "cluster: local\nconnection: local\npaths: {{ base: ../.zkctl/local }}\n{head}\nnodes:\n{nodes}"
    );
    project.write(INVENTORY, &text);
}

fn section(kdc: &Kdc, keytab: &Path, more: &str) -> String {
    format!("kerberos: {{ keytab: {}, krb5_conf: {}, {more} }}", keytab.display(), kdc.conf().display())
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn kerberos_is_enabled_and_disabled_in_a_running_ensemble() {
    let (project, kdc) = (Project::empty("kerberos"), Kdc::start());
    let keytab = kdc.keytab("zk.keytab", &[PRINCIPAL]);
    let deploy = |section: &str| {
        write_inventory(&project, 3, &format!("service: {{ manager: process }}\n{section}"));
        let said = project.expect("deploy --yes", 0);
        until("nothing is left to deploy", || project.run("deploy --dry-run --exit-code").status.success());
        said
    };
    let zoo_cfg = || fs::read_to_string(project.node("zk1").join("conf/zoo.cfg")).unwrap();
    deploy("");
    let servers = project.ports.map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    let writers = Writers::start(&servers, 1).hold_back(2000);
    writers.wait_for(10);

    let said = deploy(&section(&kdc, &keytab, ""));
    assert!(said.contains("In the end servers connect only with logins"), "{said}");
    assert!(zoo_cfg().contains("\nquorum.auth.serverRequireSasl=true\n"), "{}", zoo_cfg());
    kdc.log().wait_for(&format!("for {PRINCIPAL}@"));
    writers.wait_for(10);
    let written = writers.end();
    let tree = trees::dump(&mut Client::of(servers[0]));
    written.iter().for_each(|written| written.check(&tree));

    project.write("inventories/bob", "tulip\n");
    let users = "clients: required, remove_realm: true, super_users: admin, digest_users: [{ name: bob, password: 'file:bob' }]";
    assert!(!deploy(&section(&kdc, &keytab, users)).contains("tulip"));
    let shell = |tickets: &Path, line: &str| {
        let mut command = project.command(&format!("shell {line}"));
        command.env("KRB5_CONFIG", kdc.conf()).env("KRB5CCNAME", tickets).env("ZKCTL_PASSWORD", "tulip");
        Finished::of(&mut command, line)
    };
    let (alice, admin, none) = (kdc.ticket_cache("alice"), kdc.ticket_cache("admin"), kdc.dir().join("none"));
    // A command fails if its server is paused for longer than it waits.
    let answers =
        |tickets: &Path, line: &str, part: &str| until(line, || shell(tickets, line).both().contains(part));
    until("the super user reads her znode", || {
        shell(&alice, "create /hers secret sasl:alice:cdrwa");
        shell(&admin, "get /hers").stdout.contains("secret")
    });
    answers(&alice, "get /hers", "secret");
    answers(&none, "--user bob whoami", "sasl: bob");
    answers(&none, "--user bob get /hers", "Insufficient permission");
    answers(&none, "ls /", "kinit");

    // The operator needs no ticket.
    let port = project.ports[2] + 10;
    project.expect(&format!("add-observer zk4 --host localhost --client-port {port} --yes"), 0);
    project.expect("backup --to backups", 0);
    project.expect("remove zk4 --yes", 0);
    project.wait_until_healthy();
    write_inventory(
        &project,
        3,
        &format!("service: {{ manager: process }}\n{}", section(&kdc, &keytab, "principal: zk/_HOST")),
    );
    let said = project.expect("deploy --yes", 8);
    assert!(said.contains("would change from zookeeper/_HOST to zk/_HOST"), "{said}");

    deploy(&section(&kdc, &keytab, &format!("{users}, quorum: false")));
    assert!(zoo_cfg().contains("ZkctlServer"), "the servers have the password in its place: {}", zoo_cfg());
    answers(&alice, "get /hers", "secret");

    deploy("");
    assert!(
        ["authProvider", "kerberos.", "krb5", "zkctl.jaas.", "RequireClient"]
            .iter()
            .all(|part| !zoo_cfg().contains(part))
            && !project.node("zk1").join("conf/zkctl-jaas.conf").exists(),
        "{}",
        zoo_cfg()
    );
}

#[test]
#[ignore = "installs Apache ZooKeeper: make soak-installations"]
fn a_krb5_conf_that_the_engines_read_differently_stops_a_migration() {
    let (project, kdc) = (Project::empty("kerberos-conf"), Kdc::start());
    let (keytab, [_, archive]) =
        (kdc.keytab("zk.keytab", &[PRINCIPAL]), harness::apache::archives(&project.path));
    project.write("d/site.conf", &format!("# The site's.\n {}", fs::read_to_string(kdc.conf()).unwrap()));
    project.write("krb5.conf", &format!("includedir {}/d/\n", project.path.display()));
    let head = format!(
        "service: {{ manager: process }}\nengine: apache\napache: {{ archive: {}, heap: 96 }}\nconfig: {{ admin.enableServer: false }}\n\
         kerberos: {{ keytab: {}, krb5_conf: {}/krb5.conf, quorum: false }}",
        archive.display(),
        keytab.display(),
        project.path.display()
    );
    write_inventory(&project, 1, &head);
    project.expect("deploy --yes", 0);
    for (line, code) in [("check", 0), ("migrate --to zkctl --yes", 8)] {
        let said = project.expect(line, code);
        assert!(said.contains("/d/site.conf:2: this section is indented"), "{said}");
    }
    fs::copy(kdc.conf(), project.path.join("d/site.conf")).unwrap();
    assert!(!project.expect("migrate --to zkctl --dry-run", 0).contains("site.conf"));
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn check_finds_what_keeps_kerberos_from_working() {
    require_root_and(&["faketime", "kinit", "unshare"]);
    let (project, kdc) = (Project::empty("kerberos-check"), Kdc::start());
    let good = kdc.keytab("good", &["HTTP/localhost", PRINCIPAL, "zookeeper/other.test"]);
    harness::command::must("chown", &["nobody", good.to_str().unwrap()]);
    fs::set_permissions(&good, fs::Permissions::from_mode(0o400)).unwrap();
    let closed = kdc.keytab("closed", &[PRINCIPAL]);
    fs::set_permissions(&closed, fs::Permissions::from_mode(0o600)).unwrap();
    let outdated = kdc.keytab("outdated", &["old/localhost", "gone/localhost"]);
    kdc.rotate(&kdc.dir().join("renewed"), "old/localhost");
    kdc.admin(&["delprinc -force gone/localhost"]);
    // This leaves holes where the entries were.
    let holes = kdc.keytab("holes", &["a/localhost", "b/localhost"]);
    kdc.admin(&[&format!("ktremove -k {} a/localhost all", holes.display())]);
    project.write("late/kinit", "#!/bin/sh\nexec faketime -f -20m /usr/bin/kinit \"$@\"\n");
    fs::set_permissions(project.path.join("late/kinit"), fs::Permissions::from_mode(0o755)).unwrap();
    let no_library = "for file in $(ldconfig -p | awk '/libgssapi_krb5.so.2/ { print $NF }'); do mount --bind /dev/null $file; done";

    let run = |section: &str, prepare: &str, line: &str| {
        write_inventory(&project, 1, &format!("service: {{ manager: process, user: nobody }}\n{section}"));
        let script = format!("{prepare}\nexec \"$0\" {line}");
        let mut command = kdc.command("unshare");
        command
            .args(["--mount", "sh", "-c", &script])
            .arg(harness::paths::zkctl())
            .current_dir(&project.path);
        Finished::of(command.env_remove("ZKCTL_INVENTORY"), section)
    };
    // What takes too long on a busy machine is reported as not checked.
    let finds = |section: &str, prepare: &str, line: &str, (code, part): (i32, &str)| {
        until(part, || {
            Some(run(section, prepare, line)).filter(|done| done.code == code && done.both().contains(part))
        })
    };
    let with = |keytab: &Path, more: &str| section(&kdc, keytab, more);
    until("a host that is fit has no finding", || {
        let done = run(&with(&good, ""), "", "check");
        done.code == 0 && !["keytab", "canonical", "krb5"].iter().any(|word| done.both().contains(word))
    });
    let site = format!("config: {{ java.security.auth.login.config: {}/jaas }}", project.path.display());
    project.write("jaas", &harness::kdc::jaas_section("Server", &closed, PRINCIPAL));
    let deploy = "deploy --dry-run";
    for (section, prepare, line, expected) in [
        (with(&good, ""), no_library, deploy, (8, "there is no libgssapi_krb5.so.2")),
        (with(&kdc.dir().join("none"), ""), "", deploy, (8, "/none is not there")),
        (with(&closed, ""), "", "check", (8, "may not be read by the user `nobody`")),
        (site, "", deploy, (8, "may not be read by the user `nobody`")),
        (with(&kdc.conf(), ""), "", deploy, (8, "krb5.conf is not a keytab")),
        (
            with(&holes, "principal: a/_HOST"),
            "",
            deploy,
            (8, "no key for a/localhost; it has b/localhost@EXAMPLE.TEST;"),
        ),
        (with(&good, "principal: zookeeper/_HOST@OTHER.TEST"), "", deploy, (8, "has no key for")),
        (with(&outdated, "principal: gone/_HOST"), "", deploy, (8, "the KDC does not know gone/localhost")),
        (
            with(&outdated, "principal: old/_HOST"),
            "",
            deploy,
            (8, "the KDC refuses the key of old/localhost"),
        ),
        (
            with(&good, "principal: zookeeper/other.test, quorum: false"),
            "",
            "check",
            (0, "the canonical name of localhost is"),
        ),
        (with(&good, "quorum: false"), "PATH=$PWD/late:$PATH", "check", (8, "clock skew")),
    ] {
        finds(&section, prepare, line, expected);
    }
    kdc.stop();
    finds(&with(&good, ""), "", deploy, (8, "no KDC can be reached"));
    finds(&with(&good, "quorum: false"), "", deploy, (0, "start zk1"));
}
