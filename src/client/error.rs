//! The error type of the client.

use thiserror::Error;

use zkctl_proto::jute;
use zkctl_proto::wire::errcode::ErrorCode;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ClientError {
    #[error("the server answered {0}")]
    Server(ErrorCode),
    /// The connection was lost before the answer came. The request may have been executed or not.
    #[error("the connection was lost before the answer came")]
    ConnectionLoss,
    #[error("the session has expired")]
    Expired,
    /// The client could not connect in time.
    #[error("no answer within {ms} ms ({last})")]
    TimedOut {
        ms: u64,
        /// Why the last attempt failed.
        last: String,
    },
    /// No server accepts this client's TLS mode, SASL authentication has failed, or only a server of another ensemble answers.
    #[error("{0}")]
    Refused(String),
    #[error("the client is closed")]
    Closed,
    #[error("the server's answer cannot be read: {0}")]
    Malformed(String),
    /// The path is not valid, or not allowed in this operation.
    #[error("{0}")]
    Path(String),
}

impl From<jute::Error> for ClientError {
    fn from(error: jute::Error) -> ClientError {
        ClientError::Malformed(error.to_string())
    }
}
