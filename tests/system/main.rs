//! Tests that need root, or what tests/install-deps installs: Apache ZooKeeper, clients in other languages, hosts with
//! sshd or systemd, loop devices, a browser.
//!
//! Plain `cargo test` does not run them; `make test` and `cargo test --test system` do. A test fails if what it needs is
//! missing.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(clippy::too_many_lines, reason = "a scenario reads best in one piece")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a failing test shows what happened")]

mod apache;
mod applications;
mod clients;
mod containers;
mod kerberos;
mod kubernetes;
mod monitoring;
mod operate;
mod packaging;
mod rigs;
mod security;
mod torture;
mod ui;
