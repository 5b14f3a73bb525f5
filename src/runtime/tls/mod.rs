//! TLS on the server's sockets. Handshakes have their own threads, so that a reconnect storm slows no other client.

mod handshakes;
mod keys;
mod report;
mod revocations;
mod session;

pub(super) use handshakes::{
    FailureKind, HANDSHAKE, HandshakeFailure, HandshakeRole, Handshakes, Outcome, ReadyConnection, pending,
};
pub(super) use keys::{Keys, certificate_left_s};
pub(super) use report::CertificateReporter;
pub(super) use revocations::RevocationWatch;
pub(super) use session::{Session, SocketRead};
