//! TLS on the server's sockets. Handshakes have threads of their own, so that thousands of clients that return at once do not slow
//! the others down.
//!
//! | file | owns |
//! |---|---|
//! | `keys` | keys and certificates, read again when their files change |
//! | `handshakes` | the threads, and connections until they are encrypted |
//! | `session` | the bytes of a connection from then on |

mod handshakes;
mod keys;
mod session;

pub(super) use handshakes::{Ask, HANDSHAKE, Handshakes, Outcome, Secured, pending};
pub(super) use keys::{Keys, certificate_left_s};
pub(super) use session::{Received, Session};
