//! ClickHouse on zkctl, and zkctl beside ClickHouse Keeper: `make platform-applications-clickhouse`.
//!
//! Each test runs in a network namespace without a route out.

mod chdb;
mod comparison;
mod current_client;
mod replicas;
mod requests;

use harness::paths::{installed, root};
use std::path::PathBuf;

const SETTING: &str = "zkctl.keeperExtensions=true\n";

/// A file of `tests/applications/clickhouse/install`.
fn installed_file(path: &str) -> PathBuf {
    installed(root().join("target/applications/clickhouse").join(path))
}
