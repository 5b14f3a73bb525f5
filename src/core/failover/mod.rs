//! The rules that make a failover fast, unnoticed and safe. `docs/internals/zab.md` has the state diagram, and argues why a lock
//! has one holder.
//!
//! | part | decides |
//! |---|---|
//! | `features` | which of these rules all members follow |
//! | `lease` | until when a server may answer its clients |
//! | `silence` | when a silent leader is replaced before `syncLimit` |
//! | `hold` | how long clients wait for the next leader, and which of them stay connected |
//! | `expiry` | how long a session outlives its timeout, because a server that is not heard may still serve it |
//! | `departed` | which sessions expire on time, however often the leader changes |
//!
//! Deliberately absent: messages, roles and connections. `zab` and `server` call these types, and act on their answers.

mod departed;
mod expiry;
mod features;
mod hold;
mod lease;
mod limits;
mod silence;
mod state;

pub(crate) use departed::DepartedClients;
pub(crate) use expiry::{ExpiryDelay, Inheritance, Report};
pub(crate) use features::{Features, notice, read_notice};
pub(crate) use hold::{Continuity, HeldClient, HoldLimit};
pub(crate) use lease::{LeaseGrant, read_receipt};
pub use limits::Failover;
pub(crate) use limits::Limits;
pub(crate) use state::FailoverState;
