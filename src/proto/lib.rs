//! What the server and the operator's tool share: ids and limits, the wire and disk formats, and zoo.cfg.
//!
//! This crate converts between bytes and typed values. It opens no file or socket and reads no clock.

pub mod config;
pub mod container;
pub mod format;
pub mod ids;
pub mod jute;
pub mod keyed_map;
pub mod limits;
pub mod memory;
pub mod mutants;
pub mod optional_calls;
pub mod prng;
pub mod text;
pub mod time;
pub mod top;
pub mod vitals;
pub mod wire;
pub mod zxid;
