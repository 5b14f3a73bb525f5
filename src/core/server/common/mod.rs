//! Types that the parts of a server share with each other and with the caller. Nothing here knows any part.

mod action;
mod event;
mod kerberos;
mod logged_path;
mod permit;
mod rare_warning;
mod settings;
mod shared_events;

pub use action::{Action, AuditLine, Level};
pub use event::{CommandId, Event, Intake, PeerPort, ProcessFacts, Unsent};
pub(crate) use kerberos::GssBacklog;
pub use kerberos::{GssAction, GssEvent, GssOutcome, KerberosRoles, Party, PeerPrincipals};
pub(crate) use logged_path::{LongRead, shown_path};
pub use permit::Permit;
pub(crate) use permit::{Holder, SessionScope};
pub use rare_warning::{RareWarning, closed_text, not_logged};
pub use settings::{ConfFacts, PeerLogins, Settings};
pub use shared_events::SharedEvents;
pub(crate) use shared_events::{COMPARISON_WORK, Recorder};

use zkctl_proto::ids::SessionId;
use zkctl_proto::jute::{self, Reader};

/// Whether a client connection stays open after a frame was handled.
pub(crate) enum AfterFrame {
    KeepOpen,
    /// Close it, for this reason.
    Close(&'static str),
}

/// Decodes the (session, number) pairs that are the body of a PING or a REVALIDATE.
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
