//! Turns write requests into txns and applied txns into replies, and answers reads.
//!
//! The leader prepares a write against the tree and the changes proposed before it (`prepare`, `outstanding`). Every
//! server applies the txn with `tree::Tree::apply`; the one that the client is connected to replies (`reply`). Reads
//! are written from the tree directly into the connection's buffer (`read`). Deliberately absent: the order of
//! requests, and batching (`server`).

mod growth;
mod outstanding;
pub(crate) mod prepare;
pub mod read;
pub mod reply;

pub(crate) use growth::RESERVE_PART;
pub use prepare::{Prepare, WriteRequest};
pub(crate) use read::is_plain_read;
pub use read::{AddWatch, ReadRequest, Reading};
pub use reply::{After, AnsweredRequest, answer};

#[cfg(test)]
mod tests;
