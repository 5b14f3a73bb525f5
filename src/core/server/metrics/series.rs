//! The original's metrics that are one counter or one summary. Each has one line here, and one where it is measured.

use super::distribution::Distribution;
use super::stats::Stats;
use zkctl_proto::wire::measure::{Measure, Value};

macro_rules! metrics {
    ($(#[$doc:meta])* $kind:ident: $($(#[$of:meta])* $name:ident = $text:literal;)*) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug)]
        pub(super) enum $kind { $($(#[$of])* $name,)* }

        impl $kind {
            const NAMES: &[&str] = &[$($text),*];
        }
    };
}

metrics! {
    /// Counters.
    Counter:
    /// Client connections that the client has ended, or the network.
    ConnectionDropped = "connection_drop_count";
    /// Client connections that wanted to go on with a session.
    SessionResumed = "connection_revalidate_count";
    /// Sessions about which a learner has asked this leader.
    RevalidationAsked = "revalidate_count";
    /// Clients that came while this server could not serve them.
    NotServing = "cnxn_closed_without_zk_server_running";
    LargeRequestRejected = "large_requests_rejected";
    /// Writes refused because they were held back for too long.
    Throttled = "throttled_ops";
    /// Bytes of watch events.
    WatchBytes = "watch_bytes";
    /// Learners that were sent only the txns that they lacked.
    DiffSent = "diff_count";
    ProposalReceived = "learner_proposal_received_count";
    /// Txns that this learner has applied.
    CommitReceived = "learner_commit_received_count";
}

metrics! {
    /// Summaries: of times in milliseconds, or of numbers.
    Summed:
    /// From the leader's clock in the txn until the txn is applied here.
    Propagation = "propagation_latency";
    /// Likewise, until a quorum has the txn on disk. On leaders.
    QuorumAck = "quorum_ack_latency";
    /// Likewise, until the proposal arrives. On followers.
    Proposal = "proposal_latency";
    /// Likewise, until a follower acknowledges the proposal.
    AckCreation = "proposal_ack_creation_latency";
    /// Likewise, until a learner hears that the txn is committed.
    CommitPropagation = "commit_propagation_latency";
    /// From the begin of an election until this server leads, or has found its leader.
    Election = "election_time";
    /// From then on, until a follower serves clients.
    FollowerSync = "follower_sync_time";
    /// Likewise for an observer.
    ObserverSync = "observer_sync_time";
    /// How long no clients were served.
    Unavailable = "unavailable_time";
    /// Likewise, if this server leads afterwards.
    LeaderUnavailable = "leader_unavailable_time";
    SnapshotWritten = "snapshottime";
    /// How long the database took to load.
    DatabaseLoaded = "dbinittime";
    /// Txns that were read from the log for that.
    TxnsLoaded = "startup_txns_loaded";
    /// Learners that are being sent the tree when another one begins.
    SnapshotsInFlight = "inflight_snap_count";
    /// Txns in one write to the log.
    LogBatch = "sync_processor_batch_size";
    /// Tokens that are missing in the bucket when a session begins (`connection_throttle_tokens`).
    TokenDeficit = "connection_token_deficit";
    /// Watchers that heard that a znode was created.
    CreatedWatchers = "node_created_watch_count";
    DeletedWatchers = "node_deleted_watch_count";
    ChangedWatchers = "node_changed_watch_count";
    ChildrenWatchers = "node_children_watch_count";
}

/// Summaries up to this one have all quantiles, as in the original.
const LAST_DETAILED: Summed = Summed::CommitPropagation;

#[derive(Clone, Debug)]
pub(super) struct Measured {
    counters: [u64; Counter::NAMES.len()],
    summaries: Vec<Distribution>,
}

impl Default for Measured {
    fn default() -> Measured {
        Measured {
            counters: [0; Counter::NAMES.len()],
            summaries: vec![Distribution::default(); Summed::NAMES.len()],
        }
    }
}

impl Measured {
    pub(super) fn measures(&self, now: u64) -> impl Iterator<Item = Measure> {
        let counters = Counter::NAMES.iter().zip(self.counters);
        let counters = counters.map(|(name, count)| Measure::new(name, Value::Counter(count)));
        let summaries = Summed::NAMES.iter().zip(&self.summaries).enumerate();
        counters.chain(summaries.map(move |(at, (name, all))| {
            let mut summary = all.summary(now, at <= LAST_DETAILED as usize);
            summary.quantiles = summary.quantiles.map(f64::floor);
            Measure::new(name, Value::Summary(summary))
        }))
    }
}

impl Stats {
    pub(super) fn count(&mut self, what: Counter, more: u64) {
        self.measured.counters[what as usize] += more;
    }

    /// Adds a time in milliseconds, or a number.
    pub(super) fn sum_up(&mut self, what: Summed, value: u64) {
        self.measured.summaries[what as usize].record(self.now, value.saturating_mul(1000));
    }

    /// Adds the time that has passed since this moment, in microseconds.
    pub(super) fn sum_up_since(&mut self, what: Summed, since: u64) {
        self.measured.summaries[what as usize].record(self.now, self.now.saturating_sub(since));
    }
}
