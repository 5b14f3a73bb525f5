//! Addresses and ports: where a server listens, and where it finds the other members.

pub(crate) mod addresses;
pub(crate) mod listeners;
pub(crate) mod peer_names;
pub(crate) mod ports;
pub(crate) mod ready_lines;
pub(crate) mod relocation;
