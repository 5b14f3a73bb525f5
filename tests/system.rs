//! `zkctl shell` and `zkCli.sh` against real servers: beside the original's shell, typed, and when servers go.
//!
//! The original's jars are those of tests/install-deps. The helpers are those of `tests/processes`.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(clippy::print_stderr, reason = "a failing test tells its story")]
#![allow(dead_code, reason = "helpers shared with tests/processes, of which not all are needed here")]

#[path = "../processes/client.rs"]
mod client;
#[path = "../processes/ensemble.rs"]
mod ensemble;
#[path = "../common/framed.rs"]
mod framed;
#[path = "../processes/leftovers.rs"]
mod leftovers;
#[path = "../processes/program.rs"]
mod program;
#[path = "../processes/server.rs"]
mod server;
#[path = "../processes/state.rs"]
mod state;

mod commands;
mod lasting;
mod original;
mod typed;
