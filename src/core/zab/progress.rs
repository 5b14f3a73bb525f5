//! What a leader knows about one of its learners: the state of Apache ZooKeeper's LearnerHandler, without its thread.

use super::disk_space::DiskSpace;
use super::divergence::CommonTxn;
use super::history::Proposal;
use super::message::Message;
use super::quorum::Majority;
use super::shared::Ctx;
use crate::failover::{Features, LeaseGrant};
use crate::keeper::VotersNotice;
use bytes::Bytes;
use std::collections::VecDeque;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::{Epoch, Zxid};

/// The epoch that a server entered last and its last txn. The greater one is the later history.
pub(super) type HistoryEnd = (Epoch, Zxid);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// Connected; it has not sent FOLLOWERINFO or OBSERVERINFO yet.
    Silent,
    /// FOLLOWERINFO or OBSERVERINFO received, LEADERINFO not sent yet.
    Waiting,
    /// LEADERINFO sent.
    Asked,
    /// ACKEPOCH received. Synchronization begins when a quorum has sent it.
    Promised,
    /// The missing txns or a snapshot, and NEWLEADER, are sent.
    Synchronizing,
    /// NEWLEADER acknowledged. UPTODATE follows when a quorum has acknowledged it, and this learner has caught up.
    Synchronized,
    /// UPTODATE sent: in broadcast.
    Active,
}

impl Stage {
    pub(super) fn text(self) -> &'static str {
        match self {
            Stage::Silent => "expected to send its id",
            Stage::Waiting | Stage::Asked => "joining",
            Stage::Promised | Stage::Synchronizing => "synchronising",
            Stage::Synchronized => "waiting for UPTODATE",
            Stage::Active => "in broadcast",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Gets proposals and acknowledges them. This counts if it is a voter by our member list.
    Follower,
    /// Gets committed txns only.
    Observer,
}

/// A learner has joined with the id of a server that is in broadcast on another link. It waits: if that link ends, it
/// may go on; if the server there answers a PING, the new link is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SidConflict {
    pub(super) link: LinkId,
    /// The number of the PING whose answer, on that link, closes the new one.
    pub(super) ping: u64,
}

#[derive(Debug)]
pub(super) struct LearnerProgress {
    pub(super) sid: Sid,
    pub(super) kind: Kind,
    pub(super) zkctl: bool,
    pub(super) features: Features,
    /// The last announcement that it was sent.
    pub(super) announced: Option<Features>,
    /// The last notice of `zab::keeper` that it was sent; `None` if it reads none.
    pub(super) told_older_voters: Option<VotersNotice>,
    pub(super) stage: Stage,
    pub(super) conflict: Option<SidConflict>,
    pub(super) accepted_epoch: Epoch,
    /// The zxid of the last reconfig that it knew to be decided when it joined, or 0.
    pub(super) members_version: u64,
    /// Its history, from ACKEPOCH. `None` if that does not count towards the quorum that the new epoch needs: the server
    /// promised this epoch before, or its database is not trusted.
    pub(super) history: Option<HistoryEnd>,
    /// Its last zxid, from ACKEPOCH; `None` if its database is not trusted.
    pub(super) last: Option<Zxid>,
    /// Whether the log on disk can be sent to it; `None` until it has been searched.
    pub(super) log_is_usable: Option<bool>,
    /// What the search of the log has found of the learner's last txns.
    pub(super) logged_txn: Option<CommonTxn>,
    /// The search has proved that this server lacks the learner's txns after this one.
    pub(super) last_shared: Option<Zxid>,
    /// The log is searched and sent from this zxid on, after a TRUNC to it.
    pub(super) trunc_point: Option<Zxid>,
    pub(super) gets_snap: bool,
    pub(super) acked: Zxid,
    /// Its link is closed at this time, unless it answers before.
    pub(super) deadline: Millis,
    /// It gets receipts, and only its answers to PINGs move its deadline.
    pub(super) has_lease: bool,
    pub(super) grant: LeaseGrant,
    /// With its answer to this PING, we know which clients it has heard from while this server was suspended.
    pub(super) roll_call: u64,
    pub(super) disk_space: Option<DiskSpace>,
    /// The last committed zxid when NEWLEADER was sent. The ACK of NEWLEADER covers everything up to here.
    pub(super) new_leader_covers: Zxid,
    /// When NEWLEADER was queued, behind the history that the learner lacks.
    pub(super) new_leader_at: Millis,
    /// The SYNCs that it waits for: for each, the last txn that was proposed before its request. An observer master knows that
    /// only when the leader answers; until then it is `Zxid::ZERO`.
    pub(super) syncs: VecDeque<Zxid>,
    /// Commit messages that wait for the first of these SYNCs.
    pub(super) held_commits: VecDeque<(Zxid, Message)>,
}

impl LearnerProgress {
    pub(super) fn new(deadline: Millis) -> LearnerProgress {
        LearnerProgress {
            sid: Sid(-1),
            kind: Kind::Follower,
            zkctl: false,
            features: Features::NONE,
            announced: None,
            told_older_voters: None,
            stage: Stage::Silent,
            conflict: None,
            accepted_epoch: Epoch(0),
            members_version: 0,
            history: None,
            last: None,
            log_is_usable: None,
            logged_txn: None,
            last_shared: None,
            trunc_point: None,
            gets_snap: false,
            acked: Zxid::ZERO,
            deadline,
            has_lease: false,
            grant: LeaseGrant::default(),
            roll_call: 0,
            disk_space: None,
            new_leader_covers: Zxid::ZERO,
            new_leader_at: Millis(0),
            syncs: VecDeque::new(),
            held_commits: VecDeque::new(),
        }
    }

    pub(super) fn promise(&mut self, epoch: Epoch, last: Option<Zxid>, current_epoch: Option<Epoch>) {
        self.stage = Stage::Promised;
        if self.accepted_epoch > epoch {
            // It has promised a later epoch to another leader, and joins this one without a vote.
            self.kind = Kind::Observer;
        }
        self.last = last;
        self.history = current_epoch.zip(last);
    }

    /// Sends a PING, which is a receipt if this learner has a lease.
    pub(super) fn ping(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let receipt = self.has_lease.then(|| self.grant.receipt(&ctx.shared.failover.lease));
        self.send_ping(ctx, link, receipt);
    }

    /// Sends a PING with a notice that only zkctl servers read.
    pub(super) fn ping_with(&mut self, ctx: &mut Ctx<'_>, link: LinkId, notice: Bytes) {
        self.send_ping(ctx, link, Some(notice));
    }

    fn send_ping(&mut self, ctx: &mut Ctx<'_>, link: LinkId, body: Option<Bytes>) {
        // An Apache learner does not answer before UPTODATE.
        if self.zkctl || self.stage == Stage::Active {
            self.grant.on_ping(ctx.now);
        }
        ctx.shared.failover.on_renewal_sent(ctx.now);
        let zxid = ctx.shared.history.last().wire();
        ctx.send(link, Message::Ping { zxid, touched: body });
    }

    /// It has answered its oldest unanswered PING. Returns when that was sent.
    pub(super) fn on_pong(&mut self, ctx: &Ctx<'_>) -> Option<Millis> {
        let sent_at = self.grant.on_pong(&ctx.shared.failover.lease)?;
        self.deadline = self.deadline.max(sent_at + ctx.shared.cfg.sync_ms());
        Some(sent_at)
    }

    pub(super) fn votes(&self, quorum: &Majority) -> bool {
        self.kind == Kind::Follower && quorum.is_voter(self.sid)
    }

    /// Whether it can acknowledge proposals in this epoch. A zkctl observer can become a follower without joining again,
    /// unless it has promised a later epoch to another leader.
    pub(super) fn can_follow(&self, epoch: Epoch) -> bool {
        self.kind == Kind::Follower || (self.zkctl && self.accepted_epoch <= epoch)
    }

    /// Whether a commit must not be sent yet. An Apache learner keeps the writes and syncs of its clients in one queue, and
    /// hangs for ever when the commit of a later write arrives before the SYNC of an earlier sync.
    pub(super) fn must_wait_for_sync(&self, zxid: Zxid) -> bool {
        !self.zkctl && self.syncs.front().is_some_and(|after| zxid > *after)
    }

    /// Sends the commits that need not wait for a SYNC any more.
    pub(super) fn release_commits(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        while let Some((zxid, message)) = self.held_commits.pop_front() {
            if self.must_wait_for_sync(zxid) {
                self.held_commits.push_front((zxid, message));
                return;
            }
            ctx.send(link, message);
        }
    }

    /// The message that commits a txn for this learner. After a reconfig, `leader` is the one to follow.
    pub(super) fn commit_message(&self, proposal: &Proposal, leader: Option<Sid>) -> Message {
        let zxid = proposal.zxid;
        match (self.kind, leader) {
            (Kind::Follower, None) => Message::Commit(zxid),
            (Kind::Follower, Some(leader)) => Message::CommitAndActivate { zxid, leader },
            (Kind::Observer, None) => Message::Inform(proposal.clone()),
            (Kind::Observer, Some(leader)) => {
                Message::InformAndActivate { reconfig: proposal.clone(), leader }
            }
        }
    }

    pub(super) fn is_forwarding(&self) -> bool {
        let first = mutant!(Stage::Synchronizing, ForwardedAfterAck => Stage::Synchronized);
        self.stage >= first
    }
}
