//! zkctl: a complete ZooKeeper server, and the tool that operates ensembles of it.
//!
//! | to | use |
//! |---|---|
//! | read, write and watch znodes on zkctl or Apache ZooKeeper | [`client`] |
//! | parse and check a zoo.cfg | [`config`] |
//! | read snapshots, txn logs and backups | [`tools`], and [`format`](mod@format) for their records |
//! | run a server in this process | [`runtime::serve`] |
//!
//! # Examples
//!
//! `docs/examples` has three programs: a watch, a lock, and reading a snapshot. This is the first. Start a server with
//! `zkctl serve --dev`, and run `cargo run --example watch localhost:2181 /config`.
//!
//! ```no_run
#![doc = include_str!("../docs/examples/watch.rs")]
//! ```

#[doc(hidden)]
pub mod cli;
mod library;
mod sasl;

pub use library::{client, config, format, ids, jute, runtime, time, tools, wire, zxid};
