//! What servers, agents and the operator tell each other and the user: status, sessions, changes, znodes, exit codes.
//!
//! Deliberately absent: gathering the data. `ops` asks servers and agents, `runtime` looks at its own server.

pub mod certificates;
pub mod changes;
pub mod ensemble;
pub mod exit;
pub mod http;
pub mod names;
pub mod sessions;
pub mod znode;

/// Sessions and zxids have more digits than a number in JavaScript.
pub fn hex(number: i64) -> String {
    format!("0x{number:x}")
}
