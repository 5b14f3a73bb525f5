//! One ZooKeeper server as a deterministic state machine: events in, actions out.
//!
//! | layer | modules | owns |
//! |---|---|---|
//! | state | `tree` `session` `auth` `pipeline` | the replicated state; requests to txns; txns to changes |
//! | extensions | `keeper` | the requests that ClickHouse Keeper adds to the protocol |
//! | failover | `failover` | leases, and when leaders are replaced, clients wait and sessions expire |
//! | replication | `zab` | election, discovery, synchronization, broadcast |
//! | storage policy | `storage` | what to write, sync, keep, recover and purge |
//! | server | `server` `shadow` | the coordinator that joins them, and client connections; the observer of `zkctl shadow` |
//!
//! A layer imports only from the rows above it. There is no socket, file, thread, clock or hidden randomness here
//! (`clippy.toml` lists what is banned), so the simulator runs the same code as `zkctl-runtime`.

pub mod auth;
mod failover;
mod keeper;
pub mod pipeline;
pub mod server;
pub mod session;
pub mod shadow;
pub mod storage;
pub mod tree;
pub mod zab;
