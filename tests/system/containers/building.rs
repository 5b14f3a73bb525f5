//! The Containerfile as a user builds it, and the minimal image.

use crate::rigs::podman::{Podman, container};
use harness::command::must;
use harness::kdc::{Kdc, jaas_section};
use harness::paths::{root, zkctl};
use harness::wait::until;
use std::fs;
use std::process::Command;

/// Makes `localhost/stand-in`, for the images of Rust and of Debian. It has the packages already, and its cargo copies the binary under test.
fn make_stand_in(podman: &Podman) {
    let dir = podman.dir.join("stand-in");
    fs::create_dir(&dir).unwrap();
    let cargo = r#"[ "$*" = "build --profile dist --locked --bin zkctl" ] && [ -f Cargo.lock ] && install -D /built target/dist/zkctl"#;
    let idle = ["apt-get", "groupadd", "useradd", "python3"].map(|program| (program, ""));
    for (program, script) in idle.into_iter().chain([("cargo", cargo)]) {
        fs::write(dir.join(program), format!("#!/bin/sh\n{script}\n")).unwrap();
    }
    must("chmod", &["-R", "755", dir.to_str().unwrap()]);
    must("cp", &[zkctl().to_str().unwrap(), dir.join("built").to_str().unwrap()]);
    let base = must(root().join("packaging/image-base").to_str().unwrap(), &[]);
    podman.run(&["import", "-q", base.trim(), "localhost/base"]).expect(0);
    let file = "FROM localhost/base\nCOPY built /\nCOPY cargo apt-get groupadd useradd python3 /usr/bin/\nENV PATH=/usr/bin\n";
    fs::write(dir.join("Containerfile"), file).unwrap();
    podman.run(&["build", "-q", "--layers=false", "-t", "stand-in", dir.to_str().unwrap()]).expect(0);
}

#[test]
#[ignore = "builds the image: make platform-containers"]
fn both_targets_build_from_the_repository_and_serve() {
    let podman = Podman::start("containerfile");
    make_stand_in(&podman);
    let top = root().display().to_string();
    for (name, target) in [("full", ""), ("minimal", "--target minimal")] {
        let images = "--build-arg BUILDER=localhost/stand-in --build-arg BASE=localhost/stand-in";
        let line = format!(
            "build --pull-never --network none {images} -f {top}/packaging/Containerfile -t {name} {target} {top}"
        );
        podman.run(&line.split_whitespace().collect::<Vec<_>>()).expect(0);
        podman.detach(name, &format!("-e ALLOW_ANONYMOUS_LOGIN=yes localhost/{name}"), &[]);
        until("it serves", || podman.run(&["exec", &container(name), "zkctl", "shell", "ls", "/"]).code == 0);
        podman
            .run(&["exec", &container(name), "/bin/sh", "-c", "zkServer.sh status"])
            .expect(if name == "full" { 0 } else { 127 });
        podman.stop(name);
    }
}

#[test]
#[ignore = "builds the image: make platform-containers"]
fn the_minimal_image_has_one_program_and_authenticates_by_kerberos() {
    let podman = Podman::start_with("minimal", &["--minimal"]);
    let kdc = Kdc::start_with(|program| Command::new(program), "10.89.0.1");
    kdc.keytab("keytab", &["zookeeper/localhost"]);
    kdc.keytab("ann.keytab", &["ann"]);
    fs::write(
        kdc.dir().join("jaas"),
        jaas_section("Server", "/secrets/keytab".as_ref(), "zookeeper/localhost"),
    )
    .unwrap();
    let options = format!(
        "--read-only --user 1000:1000 --cap-drop ALL -v {}:/secrets:ro -e KRB5_CONFIG=/secrets/krb5.conf \
         -e JVMFLAGS=-Djava.security.auth.login.config=/secrets/jaas \
         -e ZOO_CFG_EXTRA=authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider localhost/zkctl",
        kdc.dir().display()
    );
    podman.detach("zk", &options, &[]);
    let whoami =
        format!("exec {} zkctl shell -s localhost:2181 --keytab /secrets/ann.keytab whoami", container("zk"));
    until("ann is authenticated", || {
        podman.run(&whoami.split(' ').collect::<Vec<_>>()).stdout.contains("sasl: ann@")
    });

    let archive = podman.dir.join("files.tar").display().to_string();
    podman.run(&["export", "-o", &archive, &container("zk")]).expect(0);
    let list = must("tar", &["-tvf", &archive]);
    let executables = list.lines().filter(|line| line.starts_with("-rwxr-xr-x") && !line.contains(".so."));
    assert_eq!(
        Vec::from_iter(executables.filter_map(|line| line.rsplit(' ').next())),
        ["opt/zkctl/libexec/zkctl"]
    );

    let script = podman.dir.join("java.env");
    fs::write(&script, "JVMFLAGS=-Dzookeeper.skipACL=yes\n").unwrap();
    let mount = format!("{}:/conf/java.env", script.display());
    podman.run(&["run", "--rm", "--network", "none", "-v", &mount, "zkctl"]).expect(2).says("needs a shell");
}
