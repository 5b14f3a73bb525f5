//! Why a certificate is refused or a handshake fails, in words for the operator.

use rustls::{AlertDescription as Alert, CertificateError, Error, OtherError, PeerIncompatible};
use std::sync::Arc;
use std::{fmt, io};

/// Most characters of a name in a message: unauthenticated peers choose it.
const NAME_MAX: usize = 200;

/// Why a chain is not accepted. Of several paths, the greatest refusal is reported.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub(super) enum ChainError {
    /// No signatures lead to a trusted certificate.
    #[error("the issuing CA is not trusted, or an intermediate certificate is missing")]
    Untrusted,
    /// A clause that names the flaw.
    #[error("{0}")]
    Invalid(String),
    /// A clause that names the revoked certificate.
    #[error("{0}")]
    Revoked(String),
}

/// A name from a certificate, fit for one line of a log.
pub(super) fn printable(name: &str) -> String {
    name.chars().take(NAME_MAX).map(|c| if c.is_control() { '?' } else { c }).collect()
}

/// A message that passes through rustls, which shows it with `Debug`.
#[derive(thiserror::Error)]
#[error("{0}")]
struct Message(String);

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The error that ends a handshake, and that [`explain`] turns back into `message`.
pub(super) fn handshake_error(message: String) -> Error {
    CertificateError::Other(OtherError(Arc::new(Message(message)))).into()
}

/// Why a handshake failed, as a clause about the other side.
pub fn explain(error: &Error) -> String {
    let text = match error {
        Error::InvalidCertificate(CertificateError::Other(OtherError(why))) if why.is::<Message>() => {
            return why.to_string();
        }
        Error::InvalidCertificate(_) => "its certificate is not valid",
        Error::NoCertificatesPresented => {
            "the other side presented no certificate, but one is required. A Java client sends its \
             certificate only if this server trusts the issuing CA"
        }
        Error::AlertReceived(alert) => return explain_alert(*alert),
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "the two sides have no cipher suite in common; compare their ciphersuites settings"
        }
        Error::PeerIncompatible(
            PeerIncompatible::NoSignatureSchemesInCommon | PeerIncompatible::NoKxGroupsInCommon,
        ) => "the two sides have no signature algorithm or key exchange in common",
        Error::PeerIncompatible(_) => {
            "the two sides have no version of TLS in common; compare their enabledProtocols settings"
        }
        Error::InvalidMessage(_) => "the other side does not speak TLS, or has sent a malformed message",
        Error::DecryptError => "a message from the other side cannot be decrypted",
        Error::InappropriateMessage { .. }
        | Error::InappropriateHandshakeMessage { .. }
        | Error::PeerMisbehaved(_)
        | Error::PeerSentOversizedRecord => "the other side violates the TLS protocol",
        _ => "the handshake failed",
    };
    text.into()
}

/// Like [`explain`], for the error of a read or write. With TLS 1.3 a client learns of its refusal only at the first read.
pub fn explain_io(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(tls) => io::Error::new(error.kind(), explain(tls)),
        None => error,
    }
}

fn explain_alert(alert: Alert) -> String {
    let what = match alert {
        Alert::UnknownCA => "does not trust the CA of our certificate",
        Alert::CertificateExpired => "finds our certificate expired",
        Alert::CertificateRevoked => "finds our certificate revoked",
        Alert::CertificateRequired => "requires a certificate",
        Alert::BadCertificate | Alert::UnsupportedCertificate | Alert::CertificateUnknown => {
            "refuses our certificate; its log says why"
        }
        Alert::ProtocolVersion => "accepts none of our versions of TLS",
        _ => "has aborted the handshake; its log says why",
    };
    format!("the other side {what} (TLS alert {})", u8::from(alert))
}
