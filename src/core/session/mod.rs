//! Client sessions: which exist, which server owns each, when they expire; their ids and passwords.
//!
//! `SessionTable` is replicated and changes only by txns. `SessionTracker` exists on the leader: deadlines, owners, and
//! sessions whose closeSession is proposed. `Touches` exists on learners: sessions whose clients have sent something
//! since the last PING. Deliberately absent: connections.
//!
//! A local session is known to its own server only, which tracks it in a `SessionTracker` of its own. The leader's tracker admits
//! the writes of such sessions, as far as they need no global one.

mod closed;
pub mod password;
mod table;
mod tracker;

pub use table::SessionTable;
pub use tracker::{SessionTracker, Touches};
