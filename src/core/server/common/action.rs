//! The actions that a server asks its caller to execute.

use super::event::CommandId;
use super::kerberos::GssAction;
use super::permit::Permit;
use super::shared_events::SharedEvents;
use crate::storage::Batch;
use crate::zab::LearnerPort;
use bytes::Bytes;
use zkctl_proto::config::{HostPort, MemberList};
use zkctl_proto::ids::{ConnId, LinkId};
use zkctl_proto::wire::order::Outcome;

/// One line of the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditLine {
    pub text: String,
    /// The operation had no effect.
    pub failed: bool,
}

/// The severity of a message in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// For debugging.
    Debug,
    /// Events that operators look for later.
    Info,
    /// Something is wrong.
    Warn,
}

/// What the caller has to do.
#[derive(Debug)]
pub enum Action {
    /// Send bytes to a client.
    ClientSend {
        conn: ConnId,
        bytes: Vec<u8>,
        /// How many of these bytes are watch events. A client that leaves too many bytes of events unread is
        /// disconnected.
        events: usize,
        /// Report by `Event::ClientDrained` when everything is written to the socket.
        reports_drained: bool,
    },
    /// Like `ClientSend`, for watch events that many clients share. The caller copies them only as the client reads.
    ClientSendEvents { conn: ConnId, events: Box<SharedEvents>, reports_drained: bool },
    /// Pass this to the connection's `IoThreadClient`, after everything that was sent to the client before.
    ClientPermit { conn: ConnId, permit: Permit },
    /// Close a client connection after everything sent to it is written.
    ClientClose(ConnId),
    /// Connect to a peer.
    PeerDial {
        link: LinkId,
        /// The host names or addresses from the member list; one of them is enough.
        places: Vec<HostPort>,
    },
    /// Send bytes to a peer.
    PeerSend {
        link: LinkId,
        bytes: Vec<u8>,
        /// Report by `Event::PeerDrained` when everything is written to the socket.
        reports_drained: bool,
    },
    /// Like `PeerSend`, for output with long txns or requests, which are not copied for each link.
    PeerSendParts { link: LinkId, parts: Vec<Bytes>, reports_drained: bool },
    /// Close a link after everything sent on it is written.
    PeerClose(LinkId),
    /// Open this port for learners.
    Listen(LearnerPort),
    /// Close the port for learners.
    StopListening,
    /// Execute a batch of disk operations; `Event::Disk` reports the result.
    Disk(Batch),
    /// Make a GSSAPI call in another thread; `Event::Gss` reports the result.
    Gss(GssAction),
    /// Measure the `ProcessFacts`; `Event::Facts` brings them.
    GatherFacts,
    /// Answer an admin command.
    Answer { id: CommandId, outcome: Outcome },
    /// Record the members that a reconfig has made.
    SaveMembers {
        list: MemberList,
        /// Whether they go into the configuration files, too.
        to_config: bool,
    },
    /// Write these lines to the audit log.
    Audit(Vec<AuditLine>),
    /// Write a message to the log.
    Log(Level, String),
    /// End the process.
    Exit {
        code: u8,
        /// Empty after an orderly stop.
        reason: String,
    },
}
