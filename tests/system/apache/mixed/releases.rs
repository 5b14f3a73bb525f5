//! An earlier release and this one in one ensemble, in every role, and over one data directory, forth and back.
//!
//! `ZKCTL_BEFORE=PROGRAM cargo test --test system mixed::releases -- --ignored`, as `make gate-releases` does.

use crate::apache::mixed::rejoin::come_back;
use crate::apache::mixed::rolling_migration::there_and_back;
use harness::engine::Engine::{Before, Zkctl};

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
