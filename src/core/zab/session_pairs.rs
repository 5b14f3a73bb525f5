//! The body of a PING or a REVALIDATE: a list of (session, number) pairs.

use zkctl_proto::ids::SessionId;
use zkctl_proto::jute::{self, Reader};

/// Decodes the pairs, up to the first incomplete one.
pub(crate) fn session_pairs(body: &[u8]) -> impl Iterator<Item = (SessionId, i32)> {
    let mut reader = Reader::new(body);
    std::iter::from_fn(move || Some((SessionId(reader.i64().ok()?), reader.i32().ok()?)))
}

/// The inverse of `session_pairs`.
pub(crate) fn encode_session_pairs(pairs: impl IntoIterator<Item = (SessionId, i32)>) -> bytes::Bytes {
    let pairs = pairs.into_iter();
    let mut body = Vec::with_capacity(12 * pairs.size_hint().0);
    for (session, number) in pairs {
        jute::put_i64(&mut body, session.0);
        jute::put_i32(&mut body, number);
    }
    body.into()
}
