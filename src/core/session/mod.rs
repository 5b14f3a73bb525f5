//! Client sessions: which exist, which server owns each, when they expire; their ids and passwords.
//!
//! A local session is known only to its own server, which has a `SessionTracker` for these. The leader's tracker admits
//! their writes, unless they need a global session. Deliberately absent: connections.

mod closed;
pub mod password;
mod table;
mod tracker;

pub use table::SessionTable;
pub use tracker::SessionTracker;
pub(crate) use tracker::Touches;
