//! A migration keeps what protects an ensemble of Apache ZooKeeper, or is refused.

use super::apache_adoption::{SMALL, manual_ensemble_of};
use crate::apache::shadow::Shadow;
use harness::certificates::{make, with_own_authority};
use harness::ports::free_port;
use harness::project::Project;
use harness::run_dir::fresh_dir;
use std::fs;
use std::path::Path;

/// Three servers with these settings in zoo.cfg and in the inventory.
fn ensemble(name: &str, release: &str, lines: &str, flags: &str, edit: impl Fn(String) -> String) -> Project {
    let project =
        manual_ensemble_of(Project::empty(name), Some(release), &format!("{SMALL} {flags}"), |text| {
            edit(text) + lines
        });
    let config = lines.replace('=', ": ").replace('\n', ", ");
    project.edit("autopurge.purgeInterval: 0, 4lw.commands.whitelist: srvr, ", &config);
    project.wait_until_healthy();
    project
}

#[test]
#[ignore = "migrates twice: make soak"]
fn the_same_certificates_get_sessions_after_a_migration_from_3_10_and_back() {
    let (public, private) = (make(&fresh_dir("public-ca")), with_own_authority(&fresh_dir("private-ca")));
    let (own, incoming) = (public.display(), private.display());
    let lines = format!(
        "autopurge.purgeInterval=30m\n4lw.commands.whitelist=srvr\nsslQuorum=true\n\
         ssl.keyStore.location={own}/server.pem\nssl.trustStore.location={own}/ca.pem\n\
         ssl.server.trustStore.location={incoming}/ca.pem\n\
         ssl.quorum.keyStore.location={own}/server.pem\nssl.quorum.trustStore.location={own}/ca.pem\n\
         ssl.quorum.server.trustStore.location={incoming}/ca.pem\nssl.quorum.client.keyStore.location={incoming}/server.pem\n"
    );
    // Only the line of the first server has a port for TLS.
    let port = free_port();
    let with_port = |text: String| text.replace("\nserver.2", &format!(";;{port}\nserver.2"));
    let project = ensemble("protections", "3.10", &lines, "", with_port);
    let has_session = |flags: &str| {
        project.run(&format!("shell --timeout 8000 --server 127.0.0.1:{port}{flags} ls /")).status.success()
    };
    let of = |authority: &Path| format!(" --ca {own}/ca.pem --cert {}/client.pem", authority.display());
    let admitted = || [has_session(&of(&private)), has_session(&of(&public)), has_session("")];
    assert_eq!(admitted(), [true, false, false]);
    for engine in ["zkctl", "apache"] {
        project.expect(&format!("migrate --to {engine} --yes"), 0);
        assert_eq!(admitted(), [true, false, false], "{engine}");
    }
    let inventory = fs::read_to_string(project.path.join("inventories/local.yaml")).unwrap();
    assert!(inventory.contains("znode.container.maxNeverUsedIntervalMs"), "{inventory}");
}

#[test]
#[ignore = "starts three JVMs: make soak"]
fn a_protection_that_would_change_needs_its_flag_and_the_shadow_names_it() {
    let provider = "org.apache.zookeeper.server.auth.KeyAuthenticationProvider";
    let lines =
        format!("autopurge.purgeInterval=0\n4lw.commands.whitelist=mntr\nauthProvider.1={provider}\n");
    let project =
        ensemble("accepted", "3.9", &lines, &format!("-Dzookeeper.authProvider.2={provider}"), |text| text);
    let shadow = Shadow::start(&project, "");
    shadow.wait_for(": following", 1);
    project.expect("shell create /locked x key:123:r", 0);
    project.expect("status", 0);
    let report = shadow.end(0)["not_migratable"].to_string();
    assert!(report.contains("authProvider.1") && report.contains("`key`"), "{report}");

    let line = "migrate --to zkctl zk1 --yes --accept-setting authProvider.2";
    let said = project.expect(line, 8);
    assert!(said.contains("--accept-setting authProvider.1"), "{said}");
    project.expect(&format!("{line} --accept-setting authProvider.1"), 0);
    let trust = make(&project.path).join("ca.pem");
    project.edit(
        "purgeInterval: 0",
        &format!("purgeInterval: 30m, ssl.server.trustStore.location: {}", trust.display()),
    );
    let said = project.expect("migrate --to apache zk1 --yes", 8);
    assert!(
        said.contains("does not accept a unit") && said.contains("who can connect, and this node has 3.9.7"),
        "{said}"
    );

    // A jar's name can promise a newer release than the one that starts.
    let lib = project.path.join("apache/lib");
    fs::remove_file(&lib).unwrap();
    fs::create_dir(&lib).unwrap();
    for jar in fs::read_dir(harness::paths::jars_of("3.9")).unwrap().flatten() {
        let name = jar.file_name().to_str().unwrap().replace("zookeeper-3.9.7", "zookeeper-3.10.0");
        std::os::unix::fs::symlink(jar.path(), lib.join(name)).unwrap();
    }
    project.edit("purgeInterval: 30m", "purgeInterval: 0");
    let said = project.expect("migrate --to apache zk1 --yes", 1);
    assert!(said.contains("3.9, which ignores ssl.server") && said.contains("zkctl was restored"), "{said}");
}

#[test]
#[ignore = "migrates twice: make soak"]
fn servers_that_take_only_tls_of_another_ca_migrate_once_zkctl_has_a_certificate() {
    let (public, private) = (make(&fresh_dir("public-ca")), with_own_authority(&fresh_dir("private-ca")));
    let (own, incoming) = (public.display(), private.display());
    let identity = format!("ssl.client.keyStore.location={incoming}/client.pem");
    let lines = format!(
        "autopurge.purgeInterval=0\n4lw.commands.whitelist=srvr\n{identity}\nssl.keyStore.location={own}/server.pem\n\
         ssl.trustStore.location={own}/ca.pem\nssl.server.trustStore.location={incoming}/ca.pem\n"
    );
    // Each client port is two below the election port.
    let only_tls = |line: &str| match line.rsplit_once(':').filter(|_| line.starts_with("server.")) {
        Some((_, election)) => format!("{line};;{}\n", election.parse::<u16>().unwrap() - 2),
        None if line.starts_with("clientPort=") => String::new(),
        None => format!("{line}\n"),
    };
    let project = ensemble("only-tls", "3.10", &lines, "", |text| text.lines().map(only_tls).collect());
    project.edit(&identity.replace('=', ": "), "snapCount: 100000");
    let said = project.expect("migrate --to zkctl --yes", 8);
    assert!(said.contains("`ssl.client.keyStore.location`"), "{said}");
    project.edit("snapCount: 100000", &identity.replace('=', ": "));
    project.expect("migrate --to zkctl --yes", 0);
    project.expect("migrate --to apache --yes", 0);
}
