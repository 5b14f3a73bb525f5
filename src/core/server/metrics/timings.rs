//! Measures how long txns take from their leader to this server, and how long disk writes, elections and outages take.
//!
//! As in Apache ZooKeeper, the age of a txn is measured from the leader's clock in its header. While clocks differ so much
//! that a txn seems to come from the future, it is not counted.

use super::{Counter, Metrics, Sample, Stats};
use crate::server::common;
use crate::zab::{Action, Message, Proposal, Service, Zab};
use zkctl_proto::ids::LinkId;
use zkctl_proto::time::{Millis, Now};
use zkctl_proto::vitals::SLOW_WRITE_FROM_MS;
use zkctl_proto::wire::txn::TxnHeader;
use zkctl_proto::zxid::Zxid;

/// A write to the log that takes longer gets a debug line, in microseconds. `fsync.warningthresholdms` gives a warning.
const SLOW_SYNC: u64 = SLOW_WRITE_FROM_MS * 1000;
/// `zkctl status` is told of a slow write for this many microseconds after its end.
const SLOW_SYNC_KEPT: u64 = 5_000_000;

/// Start times, in microseconds, of what has not ended yet.
#[derive(Debug, Default)]
pub(super) struct Timings {
    /// When this server started, in milliseconds.
    started: Millis,
    election: Option<u64>,
    /// Since when the leader is known.
    sync: Option<u64>,
    /// Since when no clients are served.
    down: Option<u64>,
    snapshot: u64,
    /// When the current log batch was handed to the disk.
    log_write: u64,
    is_writing_log: bool,
    /// When the last slow write to the log ended, and how long it took.
    slow_write: Option<(u64, u64)>,
    /// As leader: the last txn whose commit was measured.
    committed: Zxid,
    /// The number of txns in the next log batch.
    appended: u64,
}

impl Stats {
    /// Adds the age of a txn.
    fn record_age(&mut self, now: Now, what: Sample, proposal: &Proposal) {
        let time = TxnHeader::time_in(&proposal.bytes);
        if let Some(age) = time.and_then(|time| u64::try_from(now.wall.0.saturating_sub(time)).ok()) {
            self.record(what, age);
        }
    }

    fn record_age_of(&mut self, now: Now, what: Sample, zab: &Zab, zxid: Zxid) {
        if let Some(proposal) = zab.history().get(zxid) {
            self.record_age(now, what, proposal);
        }
    }
}

impl Metrics {
    pub(crate) fn on_start(&mut self, now: Now) {
        self.timings.started = now.mono;
        self.on_service(now, Service::Down, Zxid::ZERO);
    }

    pub(crate) fn uptime_ms(&self, now: Now) -> u64 {
        now.mono - self.timings.started
    }

    pub(crate) fn on_leader_message(&mut self, now: Now, zab: &Zab, message: &Message) {
        match message {
            Message::Propose(proposal) => {
                self.stats.count(Counter::ProposalReceived, 1);
                self.stats.record_age(now, Sample::Proposal, proposal);
            }
            Message::Commit(zxid) => self.stats.record_age_of(now, Sample::CommitPropagation, zab, *zxid),
            Message::Inform(proposal) => self.stats.record_age(now, Sample::CommitPropagation, proposal),
            _ => {}
        }
    }

    pub(crate) fn on_applied(&mut self, now: Now, proposal: &Proposal, leads: bool, learns: bool) {
        self.stats.record_age(now, Sample::Propagation, proposal);
        self.stats.commits += u64::from(leads);
        self.stats.count(Counter::CommitReceived, u64::from(learns));
    }

    /// An action of Zab is about to be executed. `leader` is the link to this learner's leader.
    pub(crate) fn on_zab_action(&mut self, now: Now, zab: &Zab, leader: Option<LinkId>, action: &Action) {
        match action {
            // This server is about to lead, or knows its leader.
            Action::Listen(_) | Action::Dial { .. } => {
                if let Some(since) = self.timings.election.take() {
                    self.stats.record_since(Sample::Election, since);
                    self.timings.sync = Some(now.micros);
                }
            }
            Action::Send { link, message: Message::Ack(zxid) } if leader == Some(*link) => {
                self.stats.record_age_of(now, Sample::AckCreation, zab, *zxid);
            }
            Action::Send { message: Message::Diff(_), .. } => self.stats.count(Counter::DiffSent, 1),
            Action::Append { .. } => self.timings.appended += 1,
            _ => {}
        }
    }

    /// On a leader: measures the txns that a quorum has got on disk in this turn.
    pub(crate) fn on_commits(&mut self, now: Now, zab: &Zab) {
        let committed = zab.committed();
        if committed <= self.timings.committed {
            return;
        }
        let from = std::mem::replace(&mut self.timings.committed, committed);
        // Some may be out of memory already.
        let history = zab.history();
        let new = history.behind(from.max(history.base())).take_while(|p| p.zxid <= committed);
        new.for_each(|proposal| self.stats.record_age(now, Sample::QuorumAck, proposal));
    }

    pub(crate) fn on_service(&mut self, now: Now, service: Service, committed: Zxid) {
        let timings = &mut self.timings;
        if service == Service::Down {
            timings.election = Some(now.micros);
            timings.down.get_or_insert(now.micros);
            return;
        }
        timings.election = None;
        let (sync, down) = (timings.sync.take(), timings.down.take());
        let synced = match service {
            Service::Following { .. } => Some(Sample::FollowerSync),
            Service::Observing { .. } => Some(Sample::ObserverSync),
            _ => None,
        };
        if let (Some(synced), Some(since)) = (synced, sync) {
            self.stats.record_since(synced, since);
        }
        if let Some(since) = down.filter(|_| service != Service::Standalone) {
            self.stats.record_since(Sample::Unavailable, since);
            if matches!(service, Service::Leading(_)) {
                self.stats.record_since(Sample::LeaderUnavailable, since);
            }
        }
        self.timings.committed = committed;
    }

    pub(crate) fn on_log_write_begun(&mut self, now: Now) {
        self.timings.log_write = now.micros;
        self.timings.is_writing_log = true;
        if let txns @ 1.. = std::mem::take(&mut self.timings.appended) {
            self.stats.record(Sample::LogBatch, txns);
        }
    }

    pub(crate) fn on_log_write_done(&mut self, now: Now, out: &mut Vec<common::Action>) {
        let took = now.micros.saturating_sub(self.timings.log_write);
        self.stats.syncs.record(now.micros, took);
        self.timings.is_writing_log = false;
        if took > SLOW_SYNC {
            self.timings.slow_write = Some((now.micros, took));
            self.debug_now(out, || format!("the disk took {} ms for a write to the log", took / 1000));
        }
    }

    /// How long the present write to the log has taken so far, or the last slow one if that is recent and took longer.
    pub(crate) fn recent_slow_write_ms(&self, now: Now) -> Option<u64> {
        let timings = &self.timings;
        let present = timings.is_writing_log.then(|| now.micros.saturating_sub(timings.log_write));
        let recent = timings.slow_write.filter(|(ended, _)| now.micros < ended + SLOW_SYNC_KEPT);
        let longest = present.max(recent.map(|(_, took)| took))?;
        (longest > SLOW_SYNC).then_some(longest / 1000)
    }

    /// With the last write to the log, all txns up to `durable` are on disk.
    pub(crate) fn on_durable(&mut self, now: Now, durable: Zxid) {
        self.slow_operations.on_logged(durable, self.timings.log_write, now.micros);
    }

    pub(crate) fn on_snapshot_begun(&mut self, zxid: Zxid) {
        self.timings.snapshot = self.stats.now;
        self.debug(|| format!("snapshot {zxid} begins"));
    }

    pub(crate) fn on_snapshot_written(&mut self) {
        self.stats.snapshots += 1;
        self.stats.record_since(Sample::SnapshotWritten, self.timings.snapshot);
    }
}
