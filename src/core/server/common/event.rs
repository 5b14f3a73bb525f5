//! The events that a server handles.
//!
//! The caller assigns the ids of accepted connections and links; the server assigns those of the links that it dials.

use super::kerberos::GssEvent;
use crate::server::memory::{CutOff, MemoryLimit};
use crate::storage::BatchDone;
use std::net::IpAddr;
use zkctl_proto::ids::{ConnId, LinkId};
use zkctl_proto::wire::order::Order;

/// Identifies an admin command until it is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandId(pub u64);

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
    pub io_threads: u64,
    /// CPU time of the threads that take turns at the main loop, in milliseconds.
    pub main_loop_ms: u64,
    /// Connections whose TLS handshake is not done.
    pub tls_handshakes: u64,
    /// Seconds until the first of the server's certificates expires; 0 after that. `None` without TLS.
    pub certificate_left_s: Option<u64>,
}

/// The bytes that the caller holds because sockets have not taken them.
#[derive(Clone, Copy, Debug, Default)]
pub struct Unsent {
    pub clients: usize,
    pub peers: usize,
}

/// Everything that happens to a server.
#[derive(Debug)]
pub enum Event<'a> {
    /// A client connected.
    ClientOpened {
        conn: ConnId,
        ip: IpAddr,
        port: u16,
        /// Whether it uses TLS.
        is_secure: bool,
        /// `maxClientCnxns` and `maxCnxns` do not apply to this connection.
        is_exempt: bool,
    },
    /// The TLS handshake of a client has failed. No other event names that connection.
    ClientRefused,
    /// A client that has just connected has shown a valid certificate with this subject. It `expires` in seconds since 1970.
    ClientCertificate { conn: ConnId, subject: &'a str, expires: u64 },
    /// A client sent bytes.
    ClientBytes { conn: ConnId, bytes: &'a [u8] },
    /// From now on an I/O thread reads this connection, with a new `IoThreadClient`; or no I/O thread does any more. The server has all
    /// bytes that were read before.
    ClientMoved { conn: ConnId, to_io_thread: bool },
    /// Bring watches and counters up to date with the reads that I/O threads have answered.
    CollectNotes,
    /// A client whose connection is not read at present has sent more bytes, or has read some of its answers. That renews its session.
    ClientAlive(ConnId),
    /// The caller has closed a connection for its unsent output. `ClientClosed` must follow.
    ClientCutOff { conn: ConnId, why: &'a CutOff },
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
    /// Everything sent on this link is written to the socket. Follows a `PeerSend` with `reports_drained`.
    PeerDrained(LinkId),
    /// A peer's link ended, other than by `Action::PeerClose`.
    PeerClosed(LinkId),
    /// Everything sent on this connection is written to the socket. Follows a `ClientSend` with `reports_drained`.
    ClientDrained(ConnId),
    /// A batch of disk operations was executed.
    Disk(BatchDone),
    /// The result of a GSSAPI call.
    Gss(GssEvent),
    /// Servers on these hosts are about to join. Their Kerberos principals are admitted from now on.
    HostsExpected(&'a [String]),
    /// The memory of the process was measured again.
    Memory(MemoryLimit),
    /// The caller has counted its unsent output. It does that at the beginning of each turn.
    Unsent(Unsent),
    /// Whether the caller wants messages of `Level::Debug` from now on. At first it gets them.
    DebugLogging(bool),
    /// The time of `Server::next_deadline` has come.
    Tick,
    /// End of a turn: all readable bytes have been passed in. The server now hands out its output.
    TurnEnd,
    /// The answer to `Action::GatherFacts`.
    Facts(ProcessFacts),
    /// The oracle of two voters was asked: whether this server may decide while the other one is gone.
    Oracle(bool),
    /// An admin command from the control socket.
    Command { id: CommandId, order: &'a Order },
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
