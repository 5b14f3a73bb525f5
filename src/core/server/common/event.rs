//! The events that a server handles, and the actions that it asks its caller to execute.
//!
//! The caller assigns the ids of accepted connections and links; the server assigns those of the links that it dials.

use super::permit::Permit;
use crate::storage::{Batch, BatchDone};
use crate::zab::LearnerPort;
use std::net::IpAddr;
use zkctl_proto::config::{HostPort, MemberList};
use zkctl_proto::ids::{ConnId, LinkId};
use zkctl_proto::wire::order::{Order, Outcome};

/// Identifies an admin command until it is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OrderId(pub u64);

/// One line of the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditLine {
    pub text: String,
    /// The operation had no effect.
    pub failed: bool,
}

/// One of this server's two ports for peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerPort {
    /// For election notifications.
    Election,
    /// For learners, while this server leads or is an observer master.
    Quorum,
}

/// Measurements of the process and the machine, which four-letter words show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessFacts {
    pub open_files: u64,
    /// The limit of open file descriptors.
    pub max_files: u64,
    /// Bytes in the snapshot directory.
    pub data_bytes: u64,
    /// Bytes in the log directory.
    pub log_bytes: u64,
    /// Resident memory in bytes.
    pub resident_bytes: u64,
    /// Memory of the machine that is free or can be freed, in bytes.
    pub free_memory: u64,
    /// Total memory of the machine, in bytes.
    pub memory: u64,
    /// Threads for the connections and reads of clients (`zkctl.fronts`).
    pub fronts: u64,
    /// CPU time of the threads that take turns at the main loop, in milliseconds.
    pub main_loop_ms: u64,
    /// Connections whose TLS handshake is not done.
    pub tls_handshakes: u64,
    /// Seconds until the first of the server's certificates expires; 0 after that. `None` without TLS.
    pub certificate_left_s: Option<u64>,
}

#[derive(Debug)]
pub enum Event<'a> {
    /// A client connected.
    ClientOpened {
        conn: ConnId,
        ip: IpAddr,
        port: u16,
        /// Whether it uses TLS.
        is_secure: bool,
    },
    /// A client has connected, and its TLS handshake has failed. Nothing else is said of it.
    ClientRefused,
    /// A client that has just connected has shown a valid certificate with this subject.
    ClientCertificate { conn: ConnId, subject: &'a str },
    /// A client sent bytes.
    ClientBytes { conn: ConnId, bytes: &'a [u8] },
    /// From now on a front reads this connection, with a new `FrontClient`; or no front does any more. The server has all
    /// bytes that were read before.
    ClientMoved { conn: ConnId, to_front: bool },
    /// Bring watches and counters up to date with the reads that fronts have answered.
    CollectNotes,
    /// A client connection ended, other than by `Action::ClientClose`.
    ClientClosed(ConnId),
    /// A peer connected to one of this server's ports.
    PeerAccepted { link: LinkId, port: PeerPort, from: IpAddr },
    /// The connection that `Action::PeerDial` asked for is established.
    PeerDialled(LinkId),
    /// The connection that `Action::PeerDial` asked for could not be established.
    PeerDialFailed {
        link: LinkId,
        /// The host answered, but refused or reset the connection. False after a timeout.
        refused: bool,
    },
    /// A peer sent bytes.
    PeerBytes { link: LinkId, bytes: &'a [u8] },
    /// Everything sent on this link is written to the socket. Follows a `PeerSend` with `tell`.
    PeerDrained(LinkId),
    /// A peer's link ended, other than by `Action::PeerClose`.
    PeerClosed(LinkId),
    /// Everything sent on this connection is written to the socket. Follows a `ClientSend` with `tell`.
    ClientDrained(ConnId),
    /// A batch of disk operations was executed.
    Disk(BatchDone),
    /// The time of `Server::next_deadline` has come.
    Tick,
    /// End of a turn: all readable bytes have been passed in. The server now hands out its output.
    TurnEnd,
    /// The answer to `Action::GatherFacts`.
    Facts(ProcessFacts),
    /// The oracle of two voters was asked: whether this server may decide while the other one is gone.
    Oracle(bool),
    /// An admin command from the control socket.
    Ordered { id: OrderId, order: &'a Order },
    /// Stop in order, as after SIGTERM.
    Stop,
}

/// Whether the caller should read from a client connection now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intake {
    /// Read.
    Open,
    /// Do not read for now: too many requests are in flight, and some of them are from this connection, or this turn has
    /// cost enough. Ask again in the next turn.
    Throttled,
    /// Do not read until everything sent to this client is written to the socket.
    Paused,
}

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
#[derive(Debug, PartialEq, Eq)]
pub enum Action {
    /// Send bytes to a client.
    ClientSend {
        conn: ConnId,
        bytes: Vec<u8>,
        /// How many of these bytes are watch events. A client that leaves too many bytes of events unread is
        /// disconnected.
        events: usize,
        /// Report by `Event::ClientDrained` when everything is written to the socket.
        tell: bool,
    },
    /// Pass this to the connection's `FrontClient`, after everything that was sent to the client before.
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
        tell: bool,
    },
    /// Close a link after everything sent on it is written.
    PeerClose(LinkId),
    /// Open this port for learners.
    Listen(LearnerPort),
    /// Close it.
    StopListening,
    /// Execute a batch of disk operations; `Event::Disk` reports the result.
    Disk(Batch),
    /// Measure the `ProcessFacts`; `Event::Facts` brings them.
    GatherFacts,
    /// Answer an admin command.
    Answer { id: OrderId, outcome: Outcome },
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
