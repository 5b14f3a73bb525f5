//! An earlier release and this one in one ensemble, in every role, and over one data directory, forth and back.
//!
//! `ZKCTL_BEFORE=PROGRAM cargo test --test system mixed::releases -- --ignored`, as `make gate-releases` does.

use crate::apache::mixed::rejoin::come_back;
use crate::apache::mixed::rolling_migration::there_and_back;
use harness::engine::Engine::{Before, Zkctl};
use harness::file_copies;
use harness::wait::within;
use std::time::Duration;

#[test]
#[ignore = "needs an earlier release: ZKCTL_BEFORE"]
fn an_earlier_release_and_this_one_serve_together() {
    come_back("release-leads", [Zkctl, Zkctl, Before], "");
    come_back("release-follows", [Before, Before, Zkctl], "");
}

#[test]
#[ignore = "needs an earlier release: ZKCTL_BEFORE"]
fn an_ensemble_is_upgraded_and_goes_back() {
    there_and_back("release-rolled", Before, "");
}

#[test]
#[ignore = "needs an earlier release: ZKCTL_BEFORE"]
fn an_earlier_release_does_not_vote_with_a_recorded_copy() {
    let mut ensemble = file_copies::two_waiting_copies(Before);
    for server in &mut ensemble.servers[1..] {
        server.kill();
        server.engine = Before;
        server.start();
        // 0.6.0 recognizes the copy itself. Earlier releases print the reason that is recorded beside it.
        server.log().wait_for_line(&["this database", "a copy"]);
    }
    // Two voters elect a leader in a fraction of this time.
    let serves = || ensemble.servers[1..].iter().find_map(|server| server.mode());
    assert_eq!(within(Duration::from_secs(2), serves), None);
    for server in &mut ensemble.servers[1..] {
        server.kill();
        server.engine = Zkctl;
        server.start();
    }
    file_copies::copies_elect_the_intact_voter(ensemble);
}
