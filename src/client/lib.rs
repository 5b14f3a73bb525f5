//! An async ZooKeeper client: sessions, operations, watches, four-letter words.
//!
//! Requests are pipelined over one connection. When the connection is lost, the client connects to the next server, and
//! restores session, identities and watches there. Requests that were in flight fail with `ConnectionLoss`: the client
//! cannot know whether they were executed.
//!
//! Start with [`Client`]. `bench` is the load generator, `shell` holds the commands of `zkctl shell`, and `subtree` reads
//! whole subtrees.

mod acl;
mod batch;
pub mod bench;
mod connection;
mod driver;
mod ensemble_check;
mod error;
mod multi;
mod operations;
mod path;
mod port;
mod routes;
mod sasl;
mod servers;
mod session;
pub mod shell;
mod stream;
pub mod subtree;
#[cfg(test)]
mod tests;
mod watches;
mod word;

pub use driver::{Event, Link};
pub use ensemble_check::{EnsembleCheck, MEMBERS_ZNODE, ReachedServer};
pub use error::ClientError;
pub use multi::{MultiError, Op, OpResult, advance_zxid};
pub use operations::{AclItem, CreateMode, NewZnode, WatchMode};
pub use port::{mismatch, takes_only_tls};
pub use routes::{Route, dial_directly};
pub use sasl::{Authentication, Sasl};
pub use servers::ServerList;
pub use session::{Client, ConnectFailure, Events, Options, connect_with_cause, open_authenticated};
pub use stream::Tls;
pub use watches::WatchKind;
pub use word::{WordError, four_letter_word};
pub use zkctl_proto::wire::errcode::ErrorCode;
pub use zkctl_proto::wire::reply::Stat;
pub use zkctl_proto::wire::request::ReconfigRequest;
