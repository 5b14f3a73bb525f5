//! Kerberos for SASL (RFC 4752), through MIT's GSSAPI library. The library is loaded on first use, so the binary also runs on hosts
//! without it.
//!
//! Start with [`Library::load`]. An [`Acceptor`] authenticates clients with a keytab, and an [`Initiator`] authenticates to servers.
//! Calls block on files, and an initiator's also on the KDC. All unsafe code of zkctl is in `ffi.rs`.

mod acceptor;
mod error;
#[allow(unsafe_code, reason = "calls a C library")]
mod ffi;
mod host_names;
mod initiator;
pub mod jaas;
mod key_version;
pub mod krb5_conf;
mod library;

pub use acceptor::{Acceptor, Authenticated, ServerStep};
pub use error::{Cause, Error};
pub use host_names::canonical_name;
pub use initiator::{ClientExchange, Credentials, Initiator};
pub use library::Library;
