//! What the tests share.
//!
//! | modules | provide |
//! |---|---|
//! | `memory` | servers over simulated disks and links |
//! | `history` | recorded client histories, and their checkers |
//! | `server` `ensemble` `engine` | `zkctl serve` and Apache ZooKeeper as processes on loopback |
//! | `log` | logs, whose text a test gets by waiting for a line |
//! | `project` | a directory with an inventory, and the operator's commands in it |
//! | `client` `framed` `writer` `writers` `trees` `generate` | blocking clients, loads and their checks |
//! | `script` `dialogue` `kafka` `kdc` `apache` `certificates` `strace` `command` | other programs |
//! | `examples` | the manual's `console` blocks |
//! | `paths` `ports` `run_dir` `wait` `ledger` | the environment of a run |
//!
//! Tests run concurrently, so each takes its directory from `run_dir` and its ports from `ports`. A test waits for a
//! state (`wait::until`), never for a time to pass.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a failing test shows what happened")]

pub mod apache;
pub mod balancer;
pub mod certificates;
pub mod client;
pub mod command;
pub mod dialogue;
pub mod direct;
pub mod engine;
pub mod ensemble;
pub mod examples;
pub mod file_copies;
pub mod framed;
pub mod generate;
pub mod history;
pub mod installation;
pub mod kafka;
pub mod kdc;
pub mod ledger;
pub mod log;
pub mod memory;
pub mod paths;
pub mod ports;
pub mod project;
pub mod run_dir;
pub mod script;
pub mod secret;
pub mod server;
pub mod shown_output;
pub mod strace;
pub mod top;
pub mod trees;
pub mod wait;
pub mod writer;
pub mod writers;
