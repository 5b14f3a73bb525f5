//! The binary as users run it, in processes on loopback. These tests need no root and no installed package.
//!
//! `tests/system` has the tests that need more, or that are too slow for `cargo test`.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a failing test shows what happened")]

mod cli;
mod data;
mod docs;
mod server_processes;
mod shell;
mod test_client;
mod test_log;
