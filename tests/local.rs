//! The binary as users run it, in processes on loopback. These tests need no root and no installed package.
//!
//! `system.rs` declares the tests that need more, or that are too slow for `cargo test`.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a failing test shows what happened")]

mod cli {
    mod commands;
    mod compat;
    mod exec;
    mod inventories;
    mod reference;
    mod saved_files;
    mod screens;
}

mod data {
    mod recovery;
    mod scenarios;
}

mod docs;

mod processes {
    mod bench;
    mod catch_up;
    mod clickhouse;
    mod corruption;
    mod drop_in_scripts;
    mod health;
    mod io_threads;
    mod joining;
    mod kills;
    mod leadership_transfer;
    mod non_ascii_paths;
    mod pauses;
    mod reconfig;
    mod resource_limits;
    mod rust_client;
    mod sessions;
    mod shutdown;
    mod startup_errors;
    mod throttles;
    mod top;
}

mod shell {
    mod commands;
    mod interactive;
    mod reconnect;
}
