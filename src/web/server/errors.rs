//! The client's errors as messages for the user.

use axum::http::StatusCode;

use super::HttpError;
use zkctl_client::{ClientError, ErrorCode};
use zkctl_proto::limits::JUTE_MAX_BUFFER;

/// About as many bytes as a request to write a znode has besides the path and the value.
const REQUEST_OVERHEAD_BYTES: usize = 64;

/// Says for people why a request failed.
pub(super) fn explain(error: &ClientError, path: &str) -> HttpError {
    let (status, what) = match error {
        ClientError::Server(ErrorCode::NONODE) => (StatusCode::NOT_FOUND, format!("{path} does not exist")),
        ClientError::Server(ErrorCode::NOAUTH) => (
            StatusCode::FORBIDDEN,
            format!("The ACL does not permit this operation on {path}. Authenticate as a user who has the required permission."),
        ),
        ClientError::Server(ErrorCode::BADVERSION) => {
            (StatusCode::CONFLICT, format!("Another client has changed {path} meanwhile. Nothing was done."))
        }
        ClientError::Server(ErrorCode::NODEEXISTS) => {
            (StatusCode::CONFLICT, format!("{path} exists already"))
        }
        ClientError::Server(ErrorCode::NOTEMPTY) => (
            StatusCode::CONFLICT,
            format!("{path} has children now. Nothing was deleted."),
        ),
        ClientError::Server(ErrorCode::NOCHILDRENFOREPHEMERALS) => {
            (StatusCode::CONFLICT, "Ephemeral znodes cannot have children".into())
        }
        ClientError::Server(ErrorCode::SESSIONCLOSEDREQUIRESASLAUTH) => (
            StatusCode::FORBIDDEN,
            "These servers answer only authenticated clients; use `zkctl ui --auth`, `--user` or `--kerberos`".into(),
        ),
        ClientError::Path(why) => (StatusCode::BAD_REQUEST, why.clone()),
        ClientError::ConnectionLoss => (
            StatusCode::BAD_GATEWAY,
            "The connection was lost before the answer came. A change may or may not have been made.".into(),
        ),
        ClientError::TimedOut { last, .. } => {
            (StatusCode::BAD_GATEWAY, format!("No server answers clients; the Ensemble view shows whether there is a quorum. Last attempt: {last}"))
        }
        other => (StatusCode::BAD_GATEWAY, other.to_string()),
    };
    HttpError(status, what)
}

/// Like `explain`, for a request that carries a value. Servers refuse one that is too long by closing the connection, and do not
/// tell their limit.
pub(super) fn explain_write(error: &ClientError, path: &str, value: &str) -> HttpError {
    let is_long = REQUEST_OVERHEAD_BYTES + path.len() + value.len() > JUTE_MAX_BUFFER;
    if !is_long || !matches!(error, ClientError::ConnectionLoss) {
        return explain(error, path);
    }
    let why = format!(
        "The value is too large: it has {} bytes, and the server has closed the connection. Servers do not store a request above \
         `jute.maxbuffer`, which is {JUTE_MAX_BUFFER} bytes by default, path included. Shorten the value, or raise that limit on \
         the servers and in all clients.",
        value.len()
    );
    HttpError(StatusCode::PAYLOAD_TOO_LARGE, why)
}

/// The result of a read; `None` if the znode is gone or its ACL does not permit the read. Any other error leaves the answer unknown.
pub(super) fn if_readable<T>(result: Result<T, ClientError>, path: &str) -> Result<Option<T>, HttpError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(ClientError::Server(ErrorCode::NONODE | ErrorCode::NOAUTH)) => Ok(None),
        Err(error) => Err(explain(&error, path)),
    }
}
