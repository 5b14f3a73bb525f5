//! Encoding and decoding of what servers and clients exchange: requests and replies, txns, quorum packets, election
//! messages, four-letter words, metrics, quotas, orders of operators.
//!
//! Deliberately absent: sockets, state, and any decision.

pub mod acl;
pub mod connect;
pub mod errcode;
pub mod frame;
pub mod measure;
pub mod opcode;
pub mod order;
pub mod peer_login;
pub mod quorum;
pub mod quota;
pub mod reply;
pub mod request;
pub mod txn;
pub mod vote;
pub mod words;
