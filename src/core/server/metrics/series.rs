//! Apache ZooKeeper's metrics that are one counter or one summary. Each has one line here, and one where it is measured.

use super::distribution::Distribution;
use super::stats::Stats;
use zkctl_proto::wire::measure::{Measure, Value};

macro_rules! metrics {
    ($(#[$doc:meta])* $kind:ident: $($(#[$of:meta])* $name:ident = $text:literal;)*) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug)]
        pub(crate) enum $kind { $($(#[$of])* $name,)* }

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
    Sample:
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

/// Summaries up to this one have all quantiles, as in Apache ZooKeeper.
const LAST_DETAILED: Sample = Sample::CommitPropagation;

#[derive(Clone, Debug)]
pub(super) struct Series {
    counters: [u64; Counter::NAMES.len()],
    summaries: Vec<Distribution>,
}

impl Default for Series {
    fn default() -> Series {
        Series {
            counters: [0; Counter::NAMES.len()],
            summaries: vec![Distribution::default(); Sample::NAMES.len()],
        }
    }
}

impl Stats {
    pub(crate) fn measures(&self, now: u64) -> impl Iterator<Item = Measure> {
        let counters = Counter::NAMES.iter().zip(self.series.counters);
        let counters = counters.map(|(name, count)| Measure::new(name, Value::Counter(count)));
        let summaries = Sample::NAMES.iter().zip(&self.series.summaries).enumerate();
        counters.chain(summaries.map(move |(at, (name, all))| {
            let mut summary = all.summary(now, at <= LAST_DETAILED as usize);
            summary.quantiles = summary.quantiles.map(f64::floor);
            Measure::new(name, Value::Summary(summary))
        }))
    }

    pub(crate) fn count(&mut self, what: Counter, more: u64) {
        self.series.counters[what as usize] += more;
    }

    /// Adds a time in milliseconds, or a number.
    pub(crate) fn record(&mut self, what: Sample, value: u64) {
        self.series.summaries[what as usize].record(self.now, value.saturating_mul(1000));
    }

    /// Adds the time that has passed since `since`, in microseconds.
    pub(crate) fn record_since(&mut self, what: Sample, since: u64) {
        self.series.summaries[what as usize].record(self.now, self.now.saturating_sub(since));
    }
}
