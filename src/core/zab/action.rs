//! `Input` and `Action`: everything that goes into Zab and comes out of it.
//!
//! Every action that writes to the disk carries a `Ticket`, and its completion comes back as `Input::DiskDone`. Before
//! that, nothing is acknowledged, voted with or counted. Only this module creates acknowledgements, so no other code
//! can break this rule.

use super::disk_space::DiskSpace;
use super::history::Proposal;
use super::message::Message;
use std::fmt;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::wire::vote::Notification;
use zkctl_proto::zxid::{Epoch, Zxid};

/// Identifies a write to the disk. Writes complete in the order of their tickets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(pub u64);

/// The port to which learners connect: the leader's quorum port, or that of an observer master.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LearnerPort {
    Quorum,
    Observers(u16),
}

/// What this server can do for its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// Serves no clients: it is in an election, or joining a leader. They may stay connected for a while.
    Down,
    /// A leadership transfer is under way. Clients stay connected, and their writes wait.
    Changing,
    /// The established leader of this epoch.
    Leading(Epoch),
    /// In broadcast, as a follower.
    Following { leader: Sid, link: LinkId },
    /// In broadcast, as an observer.
    Observing { leader: Sid, link: LinkId },
    /// The only server; there is no ensemble.
    Standalone,
}

impl Service {
    pub(crate) fn link(self) -> Option<LinkId> {
        match self {
            Service::Following { link, .. } | Service::Observing { link, .. } => Some(link),
            Service::Down | Service::Changing | Service::Leading(_) | Service::Standalone => None,
        }
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Service::Down => f.write_str("not serving clients"),
            Service::Changing => f.write_str("writes wait for the next leader"),
            Service::Leading(epoch) => write!(f, "leading epoch {epoch}"),
            Service::Following { leader, .. } => write!(f, "following server {leader}"),
            Service::Observing { leader, .. } => write!(f, "observing server {leader}"),
            Service::Standalone => f.write_str("serving clients as a standalone server"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reloaded {
    pub last: Zxid,
    /// The most recent txns, ending at `last`.
    pub window: Vec<Proposal>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Input {
    /// `Zab::next_deadline` has passed.
    Tick,
    /// The election link to a peer works in both directions.
    ElectionUp(Sid),
    /// The election port of a peer refused our connection, or the link to the peer was reset.
    ElectionUnreachable(Sid),
    /// A peer with a larger id has closed the election link that we opened, and has not yet connected to us.
    ElectionUnanswered(Sid),
    /// A notification arrived on an election link.
    Notified { from: Sid, notification: Notification },
    /// The link that `Action::Dial` asked for is open.
    Dialled {
        /// The leader that was dialled. In the meantime another one may have been elected.
        leader: Sid,
        link: LinkId,
    },
    /// The link to a leader that `Action::Dial` asked for could not be opened.
    DialFailed(Sid),
    /// A learner has connected to our quorum port.
    Accepted(LinkId),
    /// A quorum link has ended.
    LinkDown(LinkId),
    /// A message arrived on a quorum link.
    Received { link: LinkId, message: Message },
    /// A SNAP, or a DIFF from the log on disk, has made progress on this link.
    SnapshotProgress(LinkId),
    /// The result of `Action::SearchLog`.
    LogSearched { link: LinkId, is_usable: bool },
    /// The tree that came with a SNAP is complete and verified. Its bytes are in a file, ready to be installed.
    SnapshotLoaded {
        link: LinkId,
        /// The version of the member list in this tree.
        members_version: u64,
    },
    /// All writes up to this ticket are on disk.
    DiskDone(Ticket),
    /// The oracle of two voters was asked: whether this server may decide while the other one is gone.
    Oracle(bool),
    /// The free space on our own disk, measured again.
    DiskSpace(DiskSpace),
    /// A learner has reported the free space on its disk.
    LearnerDiskSpace { link: LinkId, room: DiskSpace },
    /// The database was read back from disk.
    Reloaded(Reloaded),
}

#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Send a notification on the election link to a peer. It replaces an earlier one that has not been sent yet.
    Notify { to: Sid, notification: Notification },
    /// Open an election link to a peer, unless there is one or an attempt is under way.
    Connect(Sid),
    /// Close the election link to a peer if it is established, and open another.
    Reconnect(Sid),
    /// Open this port for learners.
    Listen(LearnerPort),
    /// Close it.
    StopListening,
    /// Connect to another server, to learn from it.
    Dial { to: Sid, port: LearnerPort },
    /// Send a message on a quorum link.
    Send { link: LinkId, message: Message },
    /// Send the tree as it is now, as the stream of a SNAP. Messages sent afterwards follow the stream.
    SendSnapshot(LinkId),
    /// Find out whether the txns after `after` up to `upto` can be read from the log on disk, and whether a DIFF with them is
    /// shorter than the tree. `Input::LogSearched` reports it.
    SearchLog {
        link: LinkId,
        after: Zxid,
        upto: Zxid,
        /// Size of the txns after `upto`, which are in memory.
        in_memory: u64,
    },
    /// Send these txns from the log on disk, all as committed. Messages sent afterwards follow them.
    SendLog { link: LinkId, after: Zxid, upto: Zxid },
    /// The stream of a SNAP follows on this link. `Input::SnapshotLoaded` reports its end.
    ReceiveSnapshot { link: LinkId, zxid: Zxid },
    /// Answer a PING with the sessions whose clients were active since the last one.
    Pong {
        link: LinkId,
        /// The zxid from the PING, which the answer repeats.
        zxid: i64,
    },
    /// Close a quorum link.
    CloseLink { link: LinkId, reason: String },
    /// Append a proposal to the log.
    Append { ticket: Ticket, proposal: Proposal },
    /// Write `acceptedEpoch`.
    WriteAcceptedEpoch { ticket: Ticket, epoch: Epoch },
    /// Write `currentEpoch`, after all earlier appends are on disk.
    WriteCurrentEpoch { ticket: Ticket, epoch: Epoch },
    /// Delete the log records after `to`.
    Truncate {
        ticket: Ticket,
        to: Zxid,
        /// Also answer with `Input::Reloaded`: the tree has passed `to`, or the log may not hold it.
        reload: bool,
    },
    /// Replace the database on disk by the snapshot that was received, and delete the log records after it.
    InstallSnapshot {
        ticket: Ticket,
        zxid: Zxid,
        /// The snapshot alone is not enough to vote with. Mark the database as untrusted until `MarkTrusted`.
        untrusted: bool,
    },
    /// Write a first, empty snapshot (snapshot.0) into an empty data directory, which makes it a trusted database.
    Initialise { ticket: Ticket },
    /// Delete the mark that the database is untrusted: this server has synchronized with a leader, or no voter has more than its copy.
    MarkTrusted { ticket: Ticket },
    /// Write the member lists to disk.
    WriteMembers {
        ticket: Ticket,
        /// For `Members::recovered`.
        stored: String,
    },
    /// Apply a committed txn to the tree.
    Deliver(Proposal),
    /// What this server can do for its clients has changed.
    Serve(Service),
    /// The leadership check with this id, begun by `Zab::check_leadership`, has succeeded.
    LeadershipConfirmed(u64),
    /// Passed on unread: requests and PING answers from a learner, replies from the leader.
    ForClients {
        link: LinkId,
        /// The learner that sent it; `None` when it came from our leader.
        learner: Option<Sid>,
        message: Message,
    },
    /// Report that no leader can be elected yet.
    WaitingForVoters {
        /// The voters that are missing, and whether each one is reachable.
        missing: Vec<(Sid, bool)>,
        /// The ensemble is new: all voters must report an empty disk. A reachable voter among `missing` holds a
        /// database, or is an Apache server, which does not report this. Otherwise a majority of complete databases is
        /// needed, and a reachable voter among `missing` has none.
        is_new: bool,
    },
    /// The leadership transfer has failed, for this reason. This server stays leader.
    StaysLeader(String),
    /// Warn that a server with this id was not allowed to join.
    KeptOut(Sid, Exclusion),
    /// Write a line to the log.
    Note(String),
}

/// Why a server is kept out of the ensemble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exclusion {
    /// Another server has taken over its id.
    Replaced,
    /// Its id is not in the member list.
    Unlisted,
}
