//! `zkctl data` with Apache ZooKeeper's server and its files.

use super::scenarios::{Setup, run_all};
use harness::engine::Engine;

#[test]
#[ignore = "runs many commands: make soak-data-apache"]
fn the_subtree_commands_work_with_apache() {
    run_all(&Setup::new("data-apache", Engine::Apache39));
}

#[test]
#[ignore = "one more JVM; `make soak` runs it"]
fn the_subtree_commands_work_with_apache_3_8() {
    run_all(&Setup::new("data-apache-3.8", Engine::Apache38));
}
