//! The actions and events of Kerberos. GSSAPI calls can block, so the caller makes them beside the server.
//!
//! An exchange has one step under way at most, and each step is answered by one `GssEvent::Stepped`, even if its connection has
//! ended meanwhile. The caller frees an exchange after its last step, after a failure, and on `GssAction::Forget`.

use zkctl_proto::config::NameMapping;
use zkctl_proto::ids::{ConnId, LinkId};

/// What a waiting step costs besides its token, in bytes.
const STEP_BYTES: usize = 1 << 10;

/// What uses Kerberos in this server.
#[derive(Clone, Debug, Default)]
pub struct KerberosRoles {
    /// How principals become identities, if clients authenticate by Kerberos.
    pub clients: Option<NameMapping>,
    /// Which principals are servers, if peers authenticate by Kerberos.
    pub peers: Option<PeerPrincipals>,
    /// Whether this server authenticates to its peers by Kerberos.
    pub initiates: bool,
}

/// A peer's principal must have one of these service names, and one of these realms.
#[derive(Clone, Debug)]
pub struct PeerPrincipals {
    pub services: Vec<String>,
    pub realms: Vec<String>,
}

/// The connection on which an exchange takes place.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Party {
    Client(ConnId),
    /// A peer authenticates to this server.
    Caller(LinkId),
    /// This server authenticates to a peer.
    Callee(LinkId),
}

#[derive(Debug, PartialEq, Eq)]
pub enum GssAction {
    /// Make the first token for the server on `host`. This is the first step of `Party::Callee`.
    Initiate { link: LinkId, host: String },
    /// Process the other side's token.
    Step { party: Party, token: Vec<u8> },
    /// Free an unfinished exchange.
    Forget(Party),
    /// Keep tickets for the servers on these hosts, and for no others.
    Prepare(Vec<String>),
    /// The server on this host has refused a ticket, perhaps one for a key that it has replaced. Fetch another.
    Renew(String),
}

#[derive(Debug)]
pub enum GssEvent {
    Stepped(Party, GssOutcome),
    /// With `kerberos.canonicalizeHostNames`: the name that the principal of the server on `host` has.
    CanonicalName {
        host: String,
        name: String,
    },
}

#[derive(Debug)]
pub enum GssOutcome {
    /// Send this token; the other side answers with another.
    Token(Vec<u8>),
    /// Send this token, which is the initiator's last.
    LastToken(Vec<u8>),
    /// The other side has proved that it is `principal`. It has only claimed `authorization_id`.
    Authenticated { principal: String, authorization_id: String },
    /// `text` is for the log, in which each `cause` has its own rate limit.
    Failed { cause: &'static str, text: String },
}

impl GssOutcome {
    /// Whether the caller still has the exchange.
    pub(crate) fn goes_on(&self) -> bool {
        matches!(self, GssOutcome::Token(_))
    }
}

/// Bounds the bytes of the steps that are under way. Those of closed connections count until they are answered.
#[derive(Debug)]
pub(crate) struct GssBacklog {
    room: usize,
}

impl GssBacklog {
    pub(crate) fn new(bytes: usize) -> GssBacklog {
        GssBacklog { room: bytes }
    }

    /// Counts a step. Returns what to `release` after it; `None` if it does not fit.
    pub(crate) fn reserve(&mut self, token: &[u8]) -> Option<usize> {
        let cost = STEP_BYTES + token.len();
        self.room = self.room.checked_sub(cost)?;
        Some(cost)
    }

    pub(crate) fn release(&mut self, cost: usize) {
        self.room += cost;
    }
}
