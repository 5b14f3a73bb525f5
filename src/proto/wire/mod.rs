//! Encoding and decoding of what servers and clients exchange. Nothing here has state or makes a decision.

pub mod acl;
pub mod connect;
pub mod errcode;
pub mod frame;
pub mod keeper;
pub mod malformed_text;
pub mod measure;
pub mod opcode;
pub mod order;
pub mod peer_login;
pub mod ping_key;
pub mod quorum;
pub mod quota;
pub mod reply;
pub mod request;
pub mod txn;
pub mod vote;
pub mod words;
