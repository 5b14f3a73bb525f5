//! One TCP connection to a server: the handshake, and sending and receiving frames.

use std::io::ErrorKind;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::servers::name;
use super::session::Options;
use super::stream::{Stream, connect};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::limits;
use zkctl_proto::wire::connect::{ConnectRequest, ConnectResponse, PASSWORD_LEN};
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{REPLY_HEADER_LEN, ReplyHeader};
use zkctl_proto::wire::request::RequestHeader;
use zkctl_security::explain_io;

/// What a client sends in the handshake to open a session, or to continue it on another server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) session: i64,
    pub(super) password: [u8; PASSWORD_LEN],
    pub(super) last_zxid: i64,
    /// Whether a server that takes writes has served the session, so that it may have ephemerals.
    pub(super) has_written: bool,
}

impl Identity {
    /// The first frame of a connection.
    pub(super) fn hello(&self, timeout_ms: i32, read_only: bool) -> Vec<u8> {
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: self.last_zxid,
            timeout_ms,
            session: self.session,
            password: &self.password,
            read_only: Some(read_only),
        };
        framed(|out| request.encode(out))
    }
}

pub(super) enum Handshake {
    /// This server now serves the session.
    Attached(Stream, ConnectResponse),
    /// The servers no longer know the session.
    Expired,
}

pub(super) struct HandshakeError {
    pub(super) reason: String,
    pub(super) cause: HandshakeCause,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HandshakeCause {
    /// There was no connection, or no answer in time.
    Unreachable,
    /// The server closed the connection instead of opening a session.
    Closed,
    /// The connection failed in another way, or the server answered something else.
    Other,
}

/// Connects to one server and opens the session, or continues it there. `round` counts the earlier attempts at this server.
pub(super) async fn handshake(
    server: &(String, u16),
    identity: &Identity,
    options: &Options,
    round: usize,
) -> Result<Handshake, HandshakeError> {
    let name = name(server);
    let within = options.connect;
    let session_ms = i32::try_from(options.session.as_millis()).unwrap_or(i32::MAX);
    let hello = identity.hello(session_ms, options.read_only);
    let attempt = async {
        let mut stream = connect(server, options.tls.as_ref(), round).await?;
        stream.write_all(&hello).await?;
        let body = read_frame(&mut stream).await?;
        Ok::<_, std::io::Error>((stream, body))
    };
    let (stream, body) = match timeout(within, attempt).await {
        Err(_) => {
            let reason = format!("{name}: no answer within {} ms", within.as_millis());
            return Err(HandshakeError { reason, cause: HandshakeCause::Unreachable });
        }
        Ok(Err(error)) => {
            let (cause, why) = match error.kind() {
                ErrorKind::ConnectionRefused => {
                    (HandshakeCause::Unreachable, "no server listens there".into())
                }
                ErrorKind::HostUnreachable => (HandshakeCause::Unreachable, explain_io(error).to_string()),
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => {
                    (HandshakeCause::Closed, NO_SESSION.into())
                }
                _ => (HandshakeCause::Other, explain_io(error).to_string()),
            };
            return Err(HandshakeError { reason: format!("{name}: {why}"), cause });
        }
        Ok(Ok(done)) => done,
    };
    let response = ConnectResponse::decode(&body).map_err(|error| HandshakeError {
        reason: format!("{name}: {}", refusal(&body, error)),
        cause: HandshakeCause::Other,
    })?;
    if response.timeout_ms <= 0 {
        return Ok(Handshake::Expired);
    }
    Ok(Handshake::Attached(stream, response))
}

/// Explains an answer to the handshake that cannot be decoded. Apache's read-only servers refuse a session with an
/// ordinary reply, unless they allow local sessions.
fn refusal(body: &[u8], error: jute::Error) -> String {
    match ReplyHeader::read(&mut Reader::new(body)) {
        Ok(header) if body.len() == REPLY_HEADER_LEN => {
            format!("the server refuses a session: {}", header.err)
        }
        _ => error.to_string(),
    }
}

/// What `ClientError::TimedOut` says of a server that takes no clients.
const NO_SESSION: &str = "the server closed the connection instead of opening a session (it may have no leader, its \
 disk may be full, or this client's address may have reached maxClientCnxns)";

/// Makes a frame of the bytes that `body` writes.
pub(super) fn framed(body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    let open = frame::begin(&mut out);
    body(&mut out);
    open.end(&mut out);
    out
}

/// Appends a request as a frame: the header, and the body that `body` writes.
pub(super) fn put_request(out: &mut Vec<u8>, xid: i32, op: OpCode, body: impl FnOnce(&mut Vec<u8>)) {
    let open = frame::begin(out);
    RequestHeader { xid, op: op.wire() }.encode(out);
    body(out);
    open.end(out);
}

/// A request as a frame.
pub(super) fn packet(xid: i32, op: OpCode, body: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_request(&mut out, xid, op, |out| out.extend_from_slice(body));
    out
}

pub(super) async fn read_frame(stream: &mut (impl AsyncReadExt + Unpin)) -> std::io::Result<Vec<u8>> {
    let length = stream.read_i32().await?;
    let length =
        usize::try_from(length).ok().filter(|n| *n <= limits::RECORD_BYTES_MAX).ok_or_else(|| {
            std::io::Error::new(ErrorKind::InvalidData, format!("a packet has the length {length}"))
        })?;
    // Memory is allocated as bytes arrive, not by the announced length.
    let mut body = Vec::new();
    stream.take(length as u64).read_to_end(&mut body).await?;
    if body.len() < length {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    Ok(body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::wire::errcode::ErrorCode;

    #[test]
    fn a_refused_session_is_told_with_its_reason() {
        let mut body = Vec::new();
        ReplyHeader { xid: 0, zxid: 0, err: ErrorCode::NOTREADONLY }.write(&mut body);
        let error = ConnectResponse::decode(&body).unwrap_err();
        assert_eq!(refusal(&body, error), "the server refuses a session: NOTREADONLY");
        let error = ConnectResponse::decode(&body[..4]).unwrap_err();
        assert_eq!(refusal(&body[..4], error), error.to_string());
    }
}
