//! Servers of both engines authenticate each other by SASL (`quorum.auth.enableSasl`).

use crate::apache::mixed::setup::start;
use harness::engine::Engine::{Apache38, Apache39, Zkctl};
use harness::ensemble::Ensemble;
use harness::run_dir::fresh_dir;
use harness::trees::assert_equal;
use harness::wait::until;
use harness::writers::Writers;
use std::fs;
use std::path::PathBuf;

const STEPS: [&str; 3] = [
    "quorum.auth.enableSasl=true\n",
    "quorum.auth.learnerRequireSasl=true\n",
    "quorum.auth.serverRequireSasl=true\n",
];

fn users(name: &str, password: &str) -> PathBuf {
    let file = fresh_dir(name).join("jaas.conf");
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let text = format!(
        "QuorumServer {{ {module} user_ensemble=\"secret\"; }};\n\
         QuorumLearner {{ {module} username=\"ensemble\" password=\"{password}\"; }};\n"
    );
    fs::write(&file, text).unwrap();
    file
}

/// Without `fips-mode`, Apache's servers do not use MD5.
fn settings(name: &str) -> String {
    format!("fips-mode=false\njava.security.auth.login.config={}\n", users(name, "secret").display())
}

fn finish(ensemble: &Ensemble, writers: Writers) {
    writers.wait_for(200);
    let written = writers.end();
    let tree = assert_equal(ensemble);
    written.iter().for_each(|w| w.check(&tree));
}

#[test]
#[ignore = "starts several JVMs: make gate-slow"]
fn servers_of_all_kinds_log_in_at_each_other() {
    let lines = settings("logins-users") + &STEPS.concat();
    let mut ensemble = start("logins", [Apache39, Zkctl, Apache38], &lines);
    let writers = Writers::start(&ensemble.addresses(), 2);
    // Each of the others leads once: Apache's servers log in at the zkctl server, and it at them.
    for gone in [2, 1, 0] {
        writers.wait_for(200);
        ensemble.servers[gone].stop();
        until("the other two serve", || ensemble.all_serve().then_some(()));
        writers.wait_for(200);
        ensemble.servers[gone].start();
        ensemble.wait_serving();
    }
    finish(&ensemble, writers);
}

#[test]
fn a_server_with_a_wrong_password_is_kept_out() {
    let lines = settings("logins-right") + &STEPS.concat();
    let mut ensemble = start("logins-wrong", [Zkctl, Zkctl, Apache39], &lines);
    let wrong = users("logins-wrong-users", "guess").display().to_string();
    ensemble.servers[0].stop();
    let right = ensemble.servers[0].configuration();
    let key = "java.security.auth.login.config=";
    let changed =
        right.lines().map(|line| if line.starts_with(key) { format!("{key}{wrong}") } else { line.into() });
    ensemble.servers[0].configure(&changed.collect::<Vec<_>>().join("\n"));
    ensemble.servers[0].start();
    ensemble.servers[0].wait_for_log("does not accept this server's password");
    ensemble.servers[1].wait_for_log("there is no such user, or its password is wrong");
    assert_eq!(ensemble.servers[0].mode(), None);
    ensemble.servers[0].stop();
    ensemble.servers[0].configure(&right);
    ensemble.servers[0].start();
    ensemble.wait_serving();
}

/// As Apache's guide says: three steps, each on one server after the other.
#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn logins_are_introduced_server_by_server() {
    let mut ensemble =
        start("logins-introduced", [Zkctl, Zkctl, Apache39], &settings("logins-introduced-users"));
    let writers = Writers::start(&ensemble.addresses(), 2);
    for step in STEPS {
        for n in 0..3 {
            writers.wait_for(100);
            let server = &mut ensemble.servers[n];
            server.stop();
            server.configure(&(server.configuration() + step));
            server.start();
            ensemble.wait_serving();
        }
    }
    finish(&ensemble, writers);
}
