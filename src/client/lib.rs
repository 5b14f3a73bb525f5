//! An async ZooKeeper client for the operator's commands: sessions, operations, watches, four-letter words.
//!
//! All requests go through one connection, without waiting for each other's answers. When the connection is lost, the
//! client connects to the next server, and sets up session, identities and watches again there. Requests that were in
//! flight fail with `ConnectionLoss`: the client cannot know whether they were executed.
//!
//! | file | owns |
//! |---|---|
//! | `servers` | server lists as users write them, chroot included |
//! | `path` | checks znode paths |
//! | `session` | the handle `Client`: options, how long a call waits for a connection, which calls are repeated |
//! | `operations` | a method of `Client` for each operation |
//! | `driver` | the task behind the handles: connecting, requests in flight, pings |
//! | `connection` | handshake and frames |
//! | `stream` | the connection itself, encrypted or not |
//! | `watches` | the watches that servers hold for this client |
//! | `word` | four-letter words |
//! | `port` | whether a server takes connections with or without TLS |
//! | `bench`, `shell` | the load generator and the commands of `zkctl shell` |
//!
//! Deliberately absent: SASL.

pub mod bench;
mod connection;
mod driver;
mod error;
mod operations;
mod path;
mod port;
mod servers;
mod session;
#[doc(hidden)]
pub mod shell;
mod stream;
#[cfg(test)]
mod tests;
mod watches;
mod word;

pub use driver::{Event, Link};
pub use error::ClientError;
pub use operations::{AclItem, CreateMode, NewZnode, WatchMode};
pub use port::{mismatch, takes_only_tls};
pub use servers::ServerList;
pub use session::{Client, Events, Options};
pub use stream::Tls;
pub use watches::WatchKind;
pub use word::{WordError, four_letter_word};
pub use zkctl_proto::wire::errcode::ErrorCode;
pub use zkctl_proto::wire::reply::Stat;
pub use zkctl_proto::wire::request::ReconfigRequest;
