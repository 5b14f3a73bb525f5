//! Open TCP connections and their unsent output, for the main loop and the I/O threads alike.

mod outbox;
pub(crate) mod shared_ledger;
pub(crate) mod sockets;
pub(crate) mod streams;
