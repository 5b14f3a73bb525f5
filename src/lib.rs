//! zkctl: a complete ZooKeeper server, and the tool that operates ensembles of it.
//!
//! | to | use |
//! |---|---|
//! | read, write and watch znodes on zkctl or Apache ZooKeeper | [`client`] |
//! | parse and check a zoo.cfg | [`config`] |
//! | read snapshots, txn logs and backups | [`tools`], and [`format`](mod@format) for their records |
//! | run a server in this process | [`runtime::serve`] |
//!
//! Modules that these docs do not show are public for zkctl's own tests. They keep working from release to release too.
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
mod compat;
mod exports;
mod sasl;

pub use exports::documented::{client, config, format, ids, jute, runtime, time, tools, wire, zxid};
#[doc(hidden)]
pub use exports::operator_half::{ops, page, ui};
#[doc(hidden)]
pub use exports::server_half::{
    auth, keyed_map, limits, mutants, pipeline, prng, server, session, storage, tls, tree, zab,
};
