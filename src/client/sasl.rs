//! SASL authentication of a connection, for a mechanism of one challenge, such as DIGEST-MD5. The caller supplies the mechanism.

use std::io::ErrorKind;
use std::sync::Arc;

use tokio::io::AsyncWriteExt as _;

use super::connection::{framed, read_frame};
use super::stream::Stream;
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::ReplyHeader;
use zkctl_proto::wire::request::RequestHeader;

type Respond = dyn Fn(&[u8]) -> Option<(Vec<u8>, Vec<u8>)> + Send + Sync;

/// A mechanism with a user's credentials.
#[derive(Clone)]
pub struct Sasl(Arc<Respond>);

impl std::fmt::Debug for Sasl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Sasl")
    }
}

pub(super) enum SaslError {
    /// The connection ended before the server had judged the credentials.
    Lost,
    Refused(&'static str),
}

impl Sasl {
    /// `respond` gets the server's challenge. It returns the answer and the proof that the server must then send, or `None` if the
    /// challenge is not of its mechanism.
    pub fn new(respond: impl Fn(&[u8]) -> Option<(Vec<u8>, Vec<u8>)> + Send + Sync + 'static) -> Sasl {
        Sasl(Arc::new(respond))
    }

    pub(super) fn respond(&self, challenge: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
        (self.0)(challenge)
    }

    pub(super) async fn authenticate(&self, stream: &mut Stream) -> Result<(), SaslError> {
        let challenge = exchange(stream, &[]).await.map_err(|_| SaslError::Lost)?;
        let (answer, proof) = challenge
            .and_then(|challenge| self.respond(&challenge))
            .ok_or(SaslError::Refused("the server has no users with passwords"))?;
        match exchange(stream, &answer).await {
            Ok(Some(shown)) if shown == proof => Ok(()),
            Ok(Some(_)) => Err(SaslError::Refused("the server does not know the password")),
            Err(error) if error.kind() != ErrorKind::UnexpectedEof => Err(SaslError::Lost),
            // A server may close the connection instead of answering.
            _ => Err(SaslError::Refused("the server did not accept the username and password")),
        }
    }
}

/// Sends a token. Returns the server's, or `None` if it answers with an error or without one.
async fn exchange(stream: &mut Stream, token: &[u8]) -> std::io::Result<Option<Vec<u8>>> {
    let request = framed(|out| {
        RequestHeader { xid: 0, op: OpCode::Sasl.wire() }.encode(out);
        jute::put_buffer(out, token);
    });
    stream.write_all(&request).await?;
    stream.flush().await?;
    let reply = read_frame(stream).await?;
    let mut reader = Reader::new(&reply);
    let is_ok = ReplyHeader::read(&mut reader).is_ok_and(|header| header.err.is_ok());
    Ok(reader.buffer().ok().flatten().filter(|token| is_ok && !token.is_empty()).map(<[u8]>::to_vec))
}
