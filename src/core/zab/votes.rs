//! Votes in elections, and which of them agree. `election` counts them.

use super::members::MemberLists;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;
use zkctl_proto::wire::vote::{Notification, PeerState};
use zkctl_proto::zxid::Zxid;

/// A vote for a candidate. Votes are compared by epoch, then zxid, then sid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Vote {
    pub(super) epoch: i64,
    /// The candidate's last zxid on disk; -1 if its database is not trusted.
    pub(super) zxid: i64,
    pub(super) leader: Sid,
}

/// The vote of a server that is not a voter.
pub(super) const NO_VOTE: Vote = Vote { epoch: i64::MIN, zxid: i64::MIN, leader: Sid(i64::MIN) };

#[derive(Clone, Copy, Debug)]
pub(super) struct ReceivedVote {
    pub(super) vote: Vote,
    pub(super) round: i64,
    pub(super) state: PeerState,
    pub(super) version: i32,
}

impl ReceivedVote {
    pub(super) fn of(n: &Notification) -> ReceivedVote {
        let vote = Vote { epoch: n.peer_epoch, zxid: n.zxid, leader: n.leader };
        ReceivedVote { vote, round: n.round, state: n.state, version: n.version }
    }

    /// Whether both are votes for the same leader (Apache ZooKeeper's `Vote.equals`). Once a server has found its leader,
    /// its zxid and round may differ, and very old servers agree on the leader's id only.
    pub(super) fn agrees(&self, other: &ReceivedVote) -> bool {
        if self.state == PeerState::Looking && other.state == PeerState::Looking {
            return self.vote == other.vote && self.round == other.round;
        }
        let same_leader = self.vote.leader == other.vote.leader;
        if self.version > 0 && other.version > 0 {
            return same_leader && self.vote.epoch == other.vote.epoch;
        }
        same_leader
    }
}

/// Whether the sender is an observer by the member list in its notification. If our list is from zoo.cfg, it may be older: with
/// this vote we could elect a leader that never gets a quorum of acknowledgements. After a reconfig there is no such danger:
/// the leader names its lists to its learners.
pub(super) fn observes_by_its_own_list(from: Sid, config: &str) -> bool {
    MemberList::from_dynamic_text("", config).is_ok_and(|list| list.get(from).is_some_and(|m| !m.votes()))
}

/// Whether a zkctl server is voting although the member list in its notification gives it no vote. A reconfig may have
/// given it one: it sends that list only to servers that it knows to run zkctl.
pub(super) fn votes_by_unnamed_list(from: Sid, n: &Notification) -> bool {
    let has_no_vote = |lists: MemberLists| {
        lists.proposed.is_none() && lists.decided.get(from).is_none_or(|member| !member.votes())
    };
    n.zkctl && n.leader != NO_VOTE.leader && MemberLists::from_text(&n.config).is_some_and(has_no_vote)
}

/// A leader's choice of its successor. It takes the place of an election's result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appointment {
    pub leader: Sid,
    /// The election round that this takes the place of.
    pub round: i64,
    /// The last txn. It is committed, and on the disk of the next leader.
    pub last: Zxid,
    /// The epoch of the outgoing leader.
    pub epoch: i64,
}

impl Appointment {
    /// The vote that all servers would have agreed on.
    pub(super) fn vote(&self) -> Vote {
        Vote { epoch: self.epoch, zxid: self.last.wire(), leader: self.leader }
    }
}
