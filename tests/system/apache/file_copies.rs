//! Backups that are made with `cp`: Apache ZooKeeper as the control of `tests/local/server_processes/file_copies.rs`, and as a voter
//! beside zkctl's copies.

use harness::engine::Engine::Apache39;
use harness::file_copies;

#[test]
#[ignore = "starts many JVMs: make gate-slow"]
fn apache_serves_copies_and_after_a_reset() {
    for engines in [&[Apache39][..], &[Apache39; 3]] {
        file_copies::a_nightly_copy_is_served(engines);
        file_copies::logs_and_snapshots_of_a_backup_are_served(engines);
    }
    let mut ensemble = file_copies::reset(Apache39);
    file_copies::start(&mut ensemble);
    file_copies::assert_has(&ensemble, [false, false]);
}

#[test]
#[ignore = "starts a JVM twice: make gate-slow"]
fn two_copies_elect_an_intact_apache_voter() {
    file_copies::copies_elect_the_intact_voter(file_copies::two_waiting_copies(Apache39));
}
