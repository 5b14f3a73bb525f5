//! Measures how long txns take from their leader to this server, and how long elections and outages take.
//!
//! As in the original, the way of a txn is measured from the leader's clock in its header. While clocks differ so much that a
//! txn seems to come from the future, it is not counted.

use super::Server;
use super::measured::{Counter, Summed};
use super::stats::Stats;
use crate::zab::{Action, Message, Proposal, Service};
use zkctl_proto::ids::LinkId;
use zkctl_proto::time::Now;
use zkctl_proto::wire::txn::TxnHeader;
use zkctl_proto::zxid::Zxid;

/// When things began, in microseconds, for what has not ended yet.
#[derive(Debug, Default)]
pub(super) struct Moments {
    election: Option<u64>,
    /// The leader is known.
    sync: Option<u64>,
    /// No clients are served.
    down: Option<u64>,
    pub(super) snapshot: u64,
    /// As leader: the last txn whose commit was measured.
    committed: Zxid,
    /// Txns for the next write to the log.
    pub(super) appended: u64,
}

impl Stats {
    /// Adds the age of a txn.
    fn sum_up_age(&mut self, now: Now, what: Summed, proposal: &Proposal) {
        let time = TxnHeader::time_in(&proposal.bytes);
        if let Some(age) = time.and_then(|time| u64::try_from(now.wall.0.saturating_sub(time)).ok()) {
            self.sum_up(what, age);
        }
    }
}

impl Server {
    /// Records how long it took to load the database, in milliseconds, and how many txns were read from the log.
    #[must_use]
    pub fn loaded_in(mut self, ms: u64, txns: u64) -> Server {
        self.stats.sum_up(Summed::DatabaseLoaded, ms);
        self.stats.sum_up(Summed::TxnsLoaded, txns);
        self
    }

    fn measure_zxid(&mut self, now: Now, what: Summed, zxid: Zxid) {
        if let Some(proposal) = self.zab.history().get(zxid) {
            self.stats.sum_up_age(now, what, proposal);
        }
    }

    /// A message has arrived on a quorum link.
    pub(super) fn measure_received(&mut self, now: Now, link: LinkId, message: &Message) {
        if self.learner_state.link != Some(link) {
            return;
        }
        match message {
            Message::Propose(proposal) => {
                self.stats.count(Counter::ProposalReceived, 1);
                self.stats.sum_up_age(now, Summed::Proposal, proposal);
            }
            Message::Commit(zxid) => self.measure_zxid(now, Summed::CommitPropagation, *zxid),
            Message::Inform(proposal) => self.stats.sum_up_age(now, Summed::CommitPropagation, proposal),
            _ => {}
        }
    }

    /// A txn is applied.
    pub(super) fn measure_delivered(&mut self, now: Now, proposal: &Proposal) {
        self.stats.sum_up_age(now, Summed::Propagation, proposal);
        self.stats.count(Counter::CommitReceived, u64::from(self.learner_state.link.is_some()));
    }

    /// Zab wants this done.
    pub(super) fn measure_action(&mut self, now: Now, action: &Action) {
        match action {
            // This server is about to lead, or knows its leader.
            Action::Listen(_) | Action::Dial { .. } => {
                if let Some(since) = self.moments.election.take() {
                    self.stats.sum_up_since(Summed::Election, since);
                    self.moments.sync = Some(now.micros);
                }
            }
            Action::Send { link, message: Message::Ack(zxid) } if self.learner_state.link == Some(*link) => {
                self.measure_zxid(now, Summed::AckCreation, *zxid);
            }
            Action::Send { message: Message::Diff(_), .. } => self.stats.count(Counter::DiffSent, 1),
            Action::Append { .. } => self.moments.appended += 1,
            _ => {}
        }
    }

    /// Measures the txns that a quorum has got on disk in this turn.
    pub(super) fn measure_commits(&mut self, now: Now) {
        let committed = self.zab.committed();
        if !matches!(self.service, Service::Leading(_)) || committed <= self.moments.committed {
            return;
        }
        let from = std::mem::replace(&mut self.moments.committed, committed);
        // Some may be out of memory already.
        let history = self.zab.history();
        let new = history.behind(from.max(history.base())).take_while(|p| p.zxid <= committed);
        new.for_each(|proposal| self.stats.sum_up_age(now, Summed::QuorumAck, proposal));
    }

    pub(super) fn measure_service(&mut self, now: Now, service: Service) {
        let moments = &mut self.moments;
        if service == Service::Down {
            moments.election = Some(now.micros);
            moments.down.get_or_insert(now.micros);
            return;
        }
        moments.election = None;
        let (sync, down) = (moments.sync.take(), moments.down.take());
        let synced = match service {
            Service::Following { .. } => Some(Summed::FollowerSync),
            Service::Observing { .. } => Some(Summed::ObserverSync),
            _ => None,
        };
        if let (Some(synced), Some(since)) = (synced, sync) {
            self.stats.sum_up_since(synced, since);
        }
        if let Some(since) = down.filter(|_| service != Service::Standalone) {
            self.stats.sum_up_since(Summed::Unavailable, since);
            if matches!(service, Service::Leading(_)) {
                self.stats.sum_up_since(Summed::LeaderUnavailable, since);
            }
        }
        self.moments.committed = self.zab.committed();
    }
}
