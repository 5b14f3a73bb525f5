//! The session handshake: the first frame of a client, and the server's answer.
//!
//! Clients before 3.4 do not know the last field, `readOnly`. If the request lacks it, the response must lack it too
//! (ZOOKEEPER-4814). Deliberately absent: opening the session.

use crate::jute::{self, Error, Reader};

pub const PASSWORD_LEN: usize = 16;
/// What zkctl's probes send as the password of a new session, where Apache ZooKeeper ignores it. It affects only the server's log.
pub const PROBE_MARK: [u8; PASSWORD_LEN] = *b"zkctl probe\0\0\0\0\0";

/// The first frame that a client sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectRequest<'a> {
    /// Always 0; servers ignore it.
    pub protocol_version: i32,
    /// The last zxid that the client has seen. A server that has not reached this zxid closes the connection.
    pub last_zxid_seen: i64,
    /// The session timeout that the client asks for, in milliseconds.
    pub timeout_ms: i32,
    /// The session to continue; 0 asks for a new one.
    pub session: i64,
    /// Password of this session; ignored for a new one.
    pub password: &'a [u8],
    /// Whether the client also accepts a read-only server; `None` if the client does not know this field.
    pub read_only: Option<bool>,
}

impl<'a> ConnectRequest<'a> {
    /// Reads a frame's payload. Ignores bytes after the record, as Apache ZooKeeper does.
    pub fn decode(payload: &'a [u8]) -> Result<ConnectRequest<'a>, Error> {
        let mut reader = Reader::new(payload);
        Ok(ConnectRequest {
            protocol_version: reader.i32()?,
            last_zxid_seen: reader.i64()?,
            timeout_ms: reader.i32()?,
            session: reader.i64()?,
            password: reader.buffer()?.unwrap_or_default(),
            read_only: reader.bool().ok(),
        })
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        jute::put_i32(out, self.protocol_version);
        jute::put_i64(out, self.last_zxid_seen);
        jute::put_i32(out, self.timeout_ms);
        jute::put_i64(out, self.session);
        jute::put_buffer(out, self.password);
        if let Some(read_only) = self.read_only {
            jute::put_bool(out, read_only);
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectResponse {
    /// The session timeout in milliseconds; 0 if the session has expired.
    pub timeout_ms: i32,
    /// The session's id; 0 if the session has expired.
    pub session: i64,
    /// The session's password; zeros if the session has expired.
    pub password: [u8; PASSWORD_LEN],
    /// Whether this server is read-only; `None` if the client's request lacked the field.
    pub read_only: Option<bool>,
}

impl ConnectResponse {
    /// The answer for an expired session or a wrong password. The server closes the connection after it.
    pub fn expired(read_only: Option<bool>) -> ConnectResponse {
        ConnectResponse { timeout_ms: 0, session: 0, password: [0; PASSWORD_LEN], read_only }
    }

    pub fn decode(payload: &[u8]) -> Result<ConnectResponse, Error> {
        let mut reader = Reader::new(payload);
        reader.i32()?;
        let timeout_ms = reader.i32()?;
        let session = reader.i64()?;
        let raw = reader.buffer()?.unwrap_or_default();
        let password = raw.try_into().map_err(|_| Error::Length(raw.len() as i32))?;
        Ok(ConnectResponse { timeout_ms, session, password, read_only: reader.bool().ok() })
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        jute::put_i32(out, 0);
        jute::put_i32(out, self.timeout_ms);
        jute::put_i64(out, self.session);
        jute::put_buffer(out, &self.password);
        if let Some(read_only) = self.read_only {
            jute::put_bool(out, read_only);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_survive_with_and_without_read_only() {
        for read_only in [None, Some(false), Some(true)] {
            let request = ConnectRequest {
                protocol_version: 0,
                last_zxid_seen: 5,
                timeout_ms: 4000,
                session: 7,
                password: &[1; 16],
                read_only,
            };
            let mut bytes = Vec::new();
            request.encode(&mut bytes);
            assert_eq!(bytes.len(), 44 + usize::from(read_only.is_some()));
            assert_eq!(ConnectRequest::decode(&bytes), Ok(request));

            let response = ConnectResponse { read_only, ..ConnectResponse::expired(None) };
            let mut bytes = Vec::new();
            response.encode(&mut bytes);
            assert_eq!(ConnectResponse::decode(&bytes), Ok(response));
        }
    }
}
