//! zkctl: a complete ZooKeeper server, and the tool that operates ensembles of it.

pub mod cli;
mod compat;

pub use compat::*;
pub use zkctl_client as client;
pub use zkctl_core::{auth, pipeline, server, session, storage, tree, zab};
pub use zkctl_ops as ops;
pub use zkctl_proto::{config, ids, jute, keyed_map, limits, mutants, prng, time, wire, zxid};
pub use zkctl_runtime as runtime;
pub use zkctl_security as tls;
pub use zkctl_web as ui;
pub use zkctl_web_assets as page;
