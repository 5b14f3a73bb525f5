//! SASL authentication of a session of the load, without I/O: blocking and polled connections both use it.

use super::requests::framed;
use crate::Sasl;
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::ReplyHeader;

pub(super) const REFUSED: &str =
    "SASL authentication failed: the server did not accept the username and password";

/// An authentication that is under way.
#[derive(Debug, Default)]
pub(super) struct Login {
    /// What the server must send last, once its challenge is answered.
    proof: Option<Vec<u8>>,
}

fn put_token(out: &mut Vec<u8>, token: &[u8]) {
    framed(out, 0, OpCode::Sasl, |out| jute::put_buffer(out, token));
}

impl Login {
    /// Appends the first request to `out`.
    pub(super) fn begin(out: &mut Vec<u8>) -> Login {
        put_token(out, &[]);
        Login::default()
    }

    /// Whether the server has the password. It may then close the connection instead of refusing it.
    pub(super) fn has_answered(&self) -> bool {
        self.proof.is_some()
    }

    /// Takes a reply. Returns true when the session is authenticated, else appends the next request to `out`.
    pub(super) fn on_reply(
        &mut self,
        sasl: &Sasl,
        reply: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<bool, &'static str> {
        let mut reader = Reader::new(reply);
        let is_ok = ReplyHeader::read(&mut reader).is_ok_and(|header| header.err.is_ok());
        let token = reader.buffer().ok().flatten().filter(|_| is_ok).unwrap_or_default();
        if let Some(proof) = &self.proof {
            return if token == proof.as_slice() { Ok(true) } else { Err(REFUSED) };
        }
        let (answer, proof) = sasl
            .respond(token)
            .ok_or("SASL authentication failed: the server has no users with passwords")?;
        put_token(out, &answer);
        self.proof = Some(proof);
        Ok(false)
    }
}
