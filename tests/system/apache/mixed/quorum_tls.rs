//! TLS between servers, with Apache's servers in the same ensemble.

use crate::apache::mixed::rolling_migration::there_and_back;
use crate::apache::mixed::setup::start;
use harness::certificates::{self, lines};
use harness::engine::Engine::{self, Apache39, Zkctl};
use harness::ensemble::Ensemble;
use harness::run_dir::fresh_dir;
use harness::trees::assert_equal;
use harness::wait::until;
use harness::writers::Writers;
use std::path::PathBuf;

fn certificates(name: &str) -> PathBuf {
    certificates::make(&fresh_dir(&format!("{name}-certificates")))
}

#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn an_apache_ensemble_with_tls_becomes_zkctl_and_goes_back() {
    let made = certificates("locked");
    let settings = lines(&made, "ssl.quorum.", "server", "jks");
    there_and_back("locked", Apache39, &format!("sslQuorum=true\n{settings}"));
}

/// The steps of Apache's manual. `sslQuorum` says how a server connects, `portUnification` that it accepts both.
const LOCK: [(bool, bool); 3] = [(false, true), (true, true), (true, false)];
const UNLOCK: [(bool, bool); 3] = [(true, true), (false, true), (false, false)];

/// Restarts each server with these settings while clients write.
fn lock(ensemble: &mut Ensemble, writers: &Writers, (tls, both): (bool, bool)) {
    for server in &mut ensemble.servers {
        writers.wait_for(50);
        let before = server.configuration();
        let kept =
            before.lines().filter(|line| !line.starts_with("sslQuorum=") && !line.starts_with("portUnif"));
        let kept: String = kept.map(|line| format!("{line}\n")).collect();
        server.configure(&format!("{kept}sslQuorum={tls}\nportUnification={both}\n"));
        server.stop();
        server.start();
        until("the restarted server serves", || server.mode());
    }
    ensemble.wait_serving();
}

fn changes(name: &str, engines: [Engine; 3], steps: &[(bool, bool)]) {
    let made = certificates(name);
    let settings = lines(&made, "ssl.quorum.", "server", "pem");
    let is_locked = steps == UNLOCK;
    let mut ensemble = start(name, engines, &format!("sslQuorum={is_locked}\n{settings}"));
    let writers = Writers::start(&ensemble.addresses(), 2);
    for step in steps {
        lock(&mut ensemble, &writers, *step);
    }
    let written = writers.end();
    let tree = assert_equal(&ensemble);
    written.iter().for_each(|w| w.check(&tree));
}

#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn a_mixed_ensemble_is_locked_under_load() {
    changes("locking", [Zkctl, Apache39, Zkctl], &LOCK);
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn an_ensemble_is_unlocked_under_load() {
    changes("unlocking", [Zkctl; 3], &UNLOCK);
}

/// A certificate of the same authority that names another host opens no port of a member, not in FIPS mode either (CVE-2026-59969).
#[test]
fn a_server_with_the_certificate_of_another_host_stays_outside() {
    let made = certificates("outside");
    let settings = lines(&made, "ssl.quorum.", "server", "p12");
    let checks = "ssl.quorum.hostnameVerification=true\nssl.quorum.clientHostnameVerification=true\n";
    for more in [String::new(), format!("fips-mode=true\n{checks}")] {
        let mut ensemble = start("outside", [Zkctl; 3], &format!("sslQuorum=true\n{settings}{more}"));
        let server = &mut ensemble.servers[0];
        server.stop();
        server.configure(&server.configuration().replace("server.p12", "elsewhere.p12"));
        server.start();
        ensemble.servers[1].wait_for_log("does not name 127.0.0.1");
        assert_eq!(ensemble.servers[0].mode(), None);
    }
}
