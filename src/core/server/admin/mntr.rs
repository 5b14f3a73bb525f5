//! All metrics: those of Apache ZooKeeper that apply to this server, and some of zkctl's own.

use super::View;
use crate::server::common::ProcessFacts;
use crate::zab::DiskSpace;
use zkctl_proto::time::Now;
use zkctl_proto::vitals::LargeKind;
use zkctl_proto::wire::measure::{Measure, Value};
use zkctl_proto::wire::quota::{LIMITS, Limit, Quota, ROOT, USAGE};
use zkctl_proto::wire::words::Mode;

/// Quotas of more top-level znodes have no metrics.
const QUOTAS_MAX: usize = 1000;

fn gauge(name: &'static str, n: u64) -> Measure {
    Measure::new(name, Value::Gauge(n as i64))
}

fn counter(name: &'static str, n: u64) -> Measure {
    Measure::new(name, Value::Counter(n))
}

fn text(name: &'static str, text: &str) -> Measure {
    Measure::new(name, Value::Text(text.to_owned()))
}

impl View<'_> {
    /// All metrics, in the order in which `mntr` shows them.
    pub(crate) fn measures(&self, now: Now, facts: &ProcessFacts) -> Vec<Measure> {
        let (mode, stats) = (self.mode(), self.metrics.stats());
        let mut all = vec![
            text("version", &self.settings.version_line),
            text("server_state", mode.map_or("not serving", Mode::text)),
        ];
        if mode != Some(Mode::Standalone) {
            let state = match mode {
                Some(Mode::Leader) => "leading - broadcast",
                Some(Mode::Follower) => "following - broadcast",
                Some(Mode::Observer) => "observing - broadcast",
                Some(Mode::Standalone | Mode::ReadOnly) | None => "looking",
            };
            all.push(text("peer_state", state));
        }
        // As in Apache ZooKeeper, the others are gone while no clients are served.
        if mode.is_some() {
            self.put_gauges(now, facts, &mut all);
            self.put_limits(&mut all);
            self.put_quotas(&mut all);
        }
        if mode == Some(Mode::Leader) {
            self.put_leader(now, &mut all);
        }
        if mode == Some(Mode::Follower) {
            // More than 0 on observer masters.
            all.push(gauge("synced_observers", self.replica.zab().observer_sids().len() as u64));
        }
        if let (Some(Mode::Observer), Some(source)) = (mode, self.replica.zab().source()) {
            all.push(Measure::new("observer_master_id", Value::Gauge(source.0)));
        }
        self.put_disk(mode, &mut all);
        self.put_counters(&mut all);
        let latencies = [
            ("fsynctime", &stats.syncs, false),
            ("readlatency", &stats.reads, true),
            ("updatelatency", &stats.updates, true),
        ];
        all.extend(latencies.map(|(name, latencies, is_detailed)| {
            Measure::new(name, Value::Summary(latencies.summary(now.micros, is_detailed)))
        }));
        all.extend(stats.measures(now.micros));
        all
    }

    fn put_gauges(&self, now: Now, facts: &ProcessFacts, all: &mut Vec<Measure>) {
        let (stats, counts, tree) = (self.metrics.stats(), self.connections.counts(), self.db.tree());
        let fraction = |name, value| Measure::new(name, Value::Fraction(value));
        let size = |name, value| Measure::new(name, Value::Gauge(value));
        all.extend([
            fraction("avg_latency", stats.latencies.avg_ms()),
            size("max_latency", stats.latencies.max_ms()),
            size("min_latency", stats.latencies.min_ms()),
            gauge("packets_received", stats.received),
            gauge("packets_sent", stats.sent),
            gauge("num_alive_connections", counts.connections as u64),
            gauge("outstanding_requests", counts.requests as u64),
            gauge("znode_count", tree.node_count() as u64),
            gauge("watch_count", self.connections.watches().watch_count() as u64),
            gauge("ephemerals_count", tree.ephemeral_count() as u64),
            gauge("approximate_data_size", tree.data_size()),
            gauge("open_file_descriptor_count", facts.open_files),
            gauge("max_file_descriptor_count", facts.max_files),
            gauge("uptime", self.metrics.uptime_ms(now)),
            gauge("global_sessions", self.db.sessions().len() as u64),
            gauge("local_sessions", self.sessions.local().len() as u64),
            gauge("auth_failed_count", stats.auth_failed),
            fraction("connection_drop_probability", self.sessions.drop_probability()),
            gauge("outstanding_tls_handshake", facts.tls_handshakes),
            gauge("non_mtls_remote_conn_count", stats.plain[0]),
            gauge("non_mtls_local_conn_count", stats.plain[1]),
            size("last_client_response_size", stats.reply.last),
            size("min_client_response_size", stats.reply.min),
            size("max_client_response_size", stats.reply.max),
            gauge("resident_bytes", facts.resident_bytes),
            gauge("fronts", facts.io_threads),
            gauge("front_connections", counts.in_io_threads as u64),
            counter("front_reads_total", stats.io_thread_reads),
            Measure::new("main_loop_cpu_seconds_total", Value::Seconds(facts.main_loop_ms as f64 / 1000.0)),
        ]);
        if let Some(limit) = self.db.tree_limit() {
            all.extend([
                gauge("tree_bytes", tree.memory_bytes()),
                gauge("tree_limit_bytes", limit),
                counter("refused_growth_count", self.db.refused_growth()),
            ]);
        }
        all.extend(facts.certificate_left_s.map(|left| gauge("certificate_left_seconds", left)));
        if self.settings.rules.x509 {
            let plain = self.connections.range(..).filter(|(_, client)| !client.is_secure()).count();
            all.push(gauge("connections_without_tls", plain as u64));
            let certificates = self.connections.range(..).filter_map(|(_, client)| client.certificate());
            let least = certificates.map(|certificate| certificate.left_s(now)).min();
            all.extend(least.map(|left| gauge("client_certificate_left_seconds", left)));
        }
    }

    fn put_limits(&self, all: &mut Vec<Measure>) {
        let largest = |wanted| {
            let of_kind = self.db.tree().large_znodes().filter(|(_, kind, _)| *kind == wanted);
            of_kind.map(|(bytes, ..)| bytes).max().unwrap_or(0)
        };
        let highest_counter = self.db.tree().high_counters().map(|(next, _)| next).max().unwrap_or(0);
        let most_connections = self.connections.per_address().map(|(_, count)| count).max().unwrap_or(0);
        all.extend([
            gauge("largest_value_bytes", largest(LargeKind::Value)),
            gauge("largest_child_list_bytes", largest(LargeKind::ChildList)),
            gauge("highest_sequence_number", highest_counter as u64),
            gauge("jute_maxbuffer_bytes", self.settings.frame_max as u64),
            gauge("address_connections_highest", most_connections as u64),
            gauge("address_connections_limit", self.settings.connections_per_ip as u64),
        ]);
    }

    fn put_leader(&self, now: Now, all: &mut Vec<Measure>) {
        let (followers, voting, observers) = self.replica.zab().learner_counts().unwrap_or_default();
        let sizes = self.metrics.stats().proposal;
        let since = self.writes.leading_since().unwrap_or(now.mono);
        all.extend([
            // `learners` since ZooKeeper 3.6; the older name `followers` is still used by monitoring.
            gauge("learners", (followers + observers) as u64),
            gauge("followers", followers as u64),
            gauge("synced_followers", voting as u64),
            gauge("synced_non_voting_followers", (followers - voting) as u64),
            gauge("synced_observers", observers as u64),
            gauge(
                "pending_syncs",
                (self.writes.pending_syncs() + self.replica.zab().pending_learner_syncs()) as u64,
            ),
            gauge("leader_uptime", now.mono - since),
            Measure::new("last_proposal_size", Value::Gauge(sizes.last)),
            Measure::new("min_proposal_size", Value::Gauge(sizes.min)),
            Measure::new("max_proposal_size", Value::Gauge(sizes.max)),
        ]);
    }

    fn put_disk(&self, mode: Option<Mode>, all: &mut Vec<Measure>) {
        if !self.settings.zab.standalone && mode.is_some() {
            all.push(gauge("quorum_size", self.replica.zab().members().quorum().voters().len() as u64));
        }
        let Some(spaces) = self.db.spaces() else { return };
        all.extend([
            gauge("data_dir_free_bytes", spaces.data.free),
            gauge("data_log_dir_free_bytes", spaces.log.free),
            text("disk_room", self.replica.zab().disk_space().text()),
            gauge("disk_full", u64::from(self.replica.zab().disk_space() == DiskSpace::Full)),
            gauge("disk_low", u64::from(self.replica.zab().disk_space() == DiskSpace::Low)),
            gauge("writes_refused", u64::from(self.db.refuses_writes(self.replica.zab()))),
            counter("refused_writes_count", self.metrics.stats().refused),
        ]);
    }

    /// Quotas of top-level znodes: limits and usage. The hard limit if there is one, else the soft one.
    fn put_quotas(&self, all: &mut Vec<Measure>) {
        let Some(root) = self.db.tree().find(ROOT) else { return };
        let (mut limits, mut usages) = ([Vec::new(), Vec::new()], [Vec::new(), Vec::new()]);
        for name in root.children().take(QUOTAS_MAX) {
            let name = String::from_utf8_lossy(name);
            let quota = |of: &str| {
                let znode = self.db.tree().find(&format!("{ROOT}/{name}/{of}"))?;
                Some(Quota::parse(znode.data().unwrap_or_default()))
            };
            let (Some(limit), Some(usage)) = (quota(LIMITS), quota(USAGE)) else { continue };
            for (at, soft, hard) in
                [(0, Limit::Znodes, Limit::ZnodesHard), (1, Limit::Bytes, Limit::BytesHard)]
            {
                let (soft_limit, hard_limit) = (limit.get(soft), limit.get(hard));
                limits[at].push((name.to_string(), if hard_limit > -1 { hard_limit } else { soft_limit }));
                usages[at].push((name.to_string(), usage.get(soft)));
            }
        }
        let ([znode_limits, byte_limits], [znodes, bytes]) = (limits, usages);
        all.extend([
            Measure::new("quota_count_limit_per_namespace", Value::Gauges(znode_limits)),
            Measure::new("quota_bytes_limit_per_namespace", Value::Gauges(byte_limits)),
            Measure::new("quota_count_usage_per_namespace", Value::Gauges(znodes)),
            Measure::new("quota_bytes_usage_per_namespace", Value::Gauges(bytes)),
        ]);
    }

    fn put_counters(&self, all: &mut Vec<Measure>) {
        let stats = self.metrics.stats();
        all.extend([
            counter("looking_count", stats.looking),
            counter("digest_mismatches_count", stats.digest_mismatches),
            counter("digests_compared_count", self.db.digests_compared()),
            counter("failed_requests_count", stats.failed),
            counter("stale_sessions_expired", stats.expired),
            counter("sessionless_connections_expired", stats.sessionless_expired),
            counter("connection_request_count", stats.connections),
            counter("connection_rejected", stats.connections_rejected),
            counter("unsuccessful_handshake", stats.failed_handshakes),
            counter("bytes_received_count", stats.bytes_received),
            counter("response_bytes", stats.bytes_sent),
            counter("proposal_count", stats.proposals),
            counter("commit_count", stats.commits),
            counter("snap_count", stats.snapshots_sent),
            counter("snapshots_written", stats.snapshots),
            counter("expired_znodes_count", stats.expired_znodes),
        ]);
    }
}
