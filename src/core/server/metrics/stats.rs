//! Counters and latencies that four-letter words and metrics show.
//!
//! A latency is measured in microseconds, from the arrival of a request until its answer is handed out at the end of a
//! turn. Four-letter words show milliseconds, as Apache ZooKeeper does.

use super::distribution::Distribution;
use super::failures::Failures;
use super::series::Series;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::opcode::OpCode;

/// Count, sum, minimum and maximum of latencies, in microseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Latencies {
    pub count: u64,
    pub(crate) sum: u64,
    pub(super) min: u64,
    pub(super) max: u64,
}

impl Latencies {
    /// Adds `count` latencies, given by their sum, minimum and maximum.
    pub(super) fn add(&mut self, count: u64, sum: u64, min: u64, max: u64) {
        self.min = if self.count == 0 { min } else { self.min.min(min) };
        self.max = self.max.max(max);
        // A leader's clock may be wrong by any time.
        self.sum = self.sum.saturating_add(sum);
        self.count += count;
    }

    /// The shortest latency in milliseconds, rounded down.
    pub(crate) fn min_ms(&self) -> i64 {
        (self.min / 1000) as i64
    }

    /// The longest latency in milliseconds. It is rounded up, so that the mean, which has decimal places, is never above it.
    pub(crate) fn max_ms(&self) -> i64 {
        self.max.div_ceil(1000) as i64
    }

    /// The mean latency in milliseconds, rounded to four decimal places as in Apache ZooKeeper.
    pub(crate) fn avg_ms(&self) -> f64 {
        let mean = if self.count == 0 { 0.0 } else { self.sum as f64 / self.count as f64 };
        (mean * 10.0).round() / 10_000.0
    }
}

/// Answers written to one connection since its last flush.
#[derive(Clone, Copy, Debug, Default)]
struct Unsent {
    count: u64,
    /// Sum, minimum and maximum of the times at which their requests arrived, in microseconds.
    sum: u64,
    first: u64,
    last: u64,
}

/// The last answer on a connection, as `cons` shows it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastAnswer {
    pub(crate) op: OpCode,
    /// The last xid that the client has chosen. The fixed, negative xids of pings and the like are left out.
    pub(crate) xid: Option<i32>,
    pub(crate) zxid: i64,
    pub(crate) at: Millis,
    /// Until the flush: when the request arrived. From then on: the latency of the answer. In microseconds.
    pub(crate) micros: u64,
}

impl LastAnswer {
    /// Keeps the xid of the answer before, if this one has none.
    pub(crate) fn after(self, before: Option<LastAnswer>) -> LastAnswer {
        LastAnswer { xid: self.xid.or(before.and_then(|before| before.xid)), ..self }
    }
}

/// Counters and latencies of one connection, as `stat` and `cons` show them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) received: u64,
    pub(crate) sent: u64,
    pub(crate) latencies: Latencies,
    pub(crate) last: Option<LastAnswer>,
    pub(crate) failures: Failures,
    reads: Unsent,
    updates: Unsent,
}

impl Traffic {
    /// Counts an answer that was written to the connection's buffer. `since` is when its request arrived, in
    /// microseconds.
    pub(crate) fn answered(&mut self, op: OpCode, xid: i32, zxid: i64, since: u64) {
        self.sent += 1;
        let xid = (xid >= 0).then_some(xid);
        self.last = Some(LastAnswer { op, xid, zxid, at: Millis(0), micros: since }.after(self.last));
        let unsent = if op.is_write() { &mut self.updates } else { &mut self.reads };
        if unsent.count == 0 {
            (unsent.first, unsent.last) = (since, since);
        }
        unsent.count += 1;
        unsent.sum += since;
        unsent.first = unsent.first.min(since);
        unsent.last = unsent.last.max(since);
    }

    /// Records the latencies of all answers since the last flush. Must be called when the buffer is handed out.
    pub(crate) fn flushed(&mut self, stats: &mut Stats) {
        let now = stats.now;
        if self.reads.count + self.updates.count == 0 {
            return;
        }
        if let Some(last) = &mut self.last {
            (last.at, last.micros) = (Millis(now / 1000), now.saturating_sub(last.micros));
        }
        for (unsent, all) in [(&mut self.reads, &mut stats.reads), (&mut self.updates, &mut stats.updates)] {
            let Unsent { count, sum, first, last } = std::mem::take(unsent);
            if count == 0 {
                continue;
            }
            let sum = (now * count).saturating_sub(sum);
            let (least, greatest) = (now.saturating_sub(last), now.saturating_sub(first));
            for latencies in [&mut self.latencies, &mut stats.latencies] {
                latencies.add(count, sum, least, greatest);
            }
            all.add(now, count, sum, least, greatest);
            stats.sent += count;
            stats.highest_latency = stats.highest_latency.max(greatest);
        }
    }
}

/// Sizes in bytes: the last, the smallest and the largest. -1 before the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sizes {
    pub last: i64,
    pub min: i64,
    pub max: i64,
}

impl Default for Sizes {
    fn default() -> Sizes {
        Sizes { last: -1, min: -1, max: -1 }
    }
}

impl Sizes {
    pub(crate) fn record(&mut self, bytes: usize) {
        let bytes = bytes as i64;
        self.add(Sizes { last: bytes, min: bytes, max: bytes });
    }

    /// Adds later sizes, of which there is at least one.
    pub(crate) fn add(&mut self, later: Sizes) {
        let min = if self.min < 0 { later.min } else { self.min.min(later.min) };
        *self = Sizes { last: later.last, min, max: self.max.max(later.max) };
    }

    /// Records the size of a frame without its length field.
    pub(crate) fn record_frame(&mut self, len: usize) {
        self.record(len.saturating_sub(4));
    }
}

/// Counters and latencies of this server since its start, or since `srst`.
#[derive(Clone, Debug, Default)]
pub struct Stats {
    /// The time of the event that is being handled, in microseconds.
    pub(super) now: u64,
    pub received: u64,
    /// Replies and watch events sent.
    pub sent: u64,
    /// Reads and pings that I/O threads have answered.
    pub io_thread_reads: u64,
    pub latencies: Latencies,
    /// In microseconds, since `take_highest_latency`.
    pub(crate) highest_latency: u64,
    /// Requests that were answered with an error.
    pub(crate) failed: u64,
    pub reads: Distribution,
    /// Latencies of requests that become txns.
    pub updates: Distribution,
    /// Time from handing a log batch to the disk until it is durable.
    pub syncs: Distribution,
    pub proposal: Sizes,
    /// Of replies to clients.
    pub reply: Sizes,
    pub(super) series: Series,
    pub proposals: u64,
    /// Proposals that were committed while this server led, or was standalone.
    pub commits: u64,
    /// Txns after which the digest of the tree differed from the leader's.
    pub digest_mismatches: u64,
    /// How often this server has begun to look for a leader.
    pub looking: u64,
    /// Snapshots of its own that this server has written.
    pub snapshots: u64,
    pub snapshots_sent: u64,
    pub expired: u64,
    /// Containers and TTL znodes removed by this server as leader.
    pub expired_znodes: u64,
    /// Writes refused because disks were full.
    pub refused: u64,
    /// Client connections accepted, including those refused afterwards.
    pub connections: u64,
    /// Client connections refused because there were too many, or because the server was stopping.
    pub connections_rejected: u64,
    /// Client connections without TLS: from other hosts, and from this one.
    pub plain: [u64; 2],
    pub failed_handshakes: u64,
    /// Client connections closed because they did not begin a session in time.
    pub sessionless_expired: u64,
    /// Failed `addauth` requests.
    pub auth_failed: u64,
    pub bytes_received: u64,
    pub bytes_sent: u64,
}

impl Stats {
    /// Counts reads that an I/O thread has answered. An I/O thread hands out each answer at once, so their latency is 0.
    pub(crate) fn on_io_thread_reads(&mut self, reads: u64, traffic: Option<&mut Traffic>) {
        self.io_thread_reads += reads;
        self.received += reads;
        self.sent += reads;
        self.latencies.add(reads, 0, 0, 0);
        self.reads.add(self.now, reads, 0, 0, 0);
        if let Some(traffic) = traffic {
            traffic.received += reads;
            traffic.sent += reads;
            traffic.latencies.add(reads, 0, 0, 0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latencies_below_a_millisecond_count() {
        let (mut stats, mut traffic) = (Stats { now: 10_000, ..Stats::default() }, Traffic::default());
        traffic.answered(OpCode::GetData, 1, 5, 9_900);
        traffic.answered(OpCode::SetData, 2, 6, 7_000);
        traffic.answered(OpCode::Ping, -2, 6, 9_800);
        traffic.flushed(&mut stats);
        traffic.flushed(&mut stats);
        let all = stats.latencies;
        assert_eq!((all.count, all.min_ms(), all.max_ms(), all.avg_ms()), (3, 0, 3, 1.1));
        assert_eq!((stats.reads.all.avg_ms(), stats.updates.all.avg_ms()), (0.15, 3.0));
        let last = traffic.last.unwrap();
        assert_eq!((last.xid, last.zxid, last.micros), (Some(2), 6, 200));
    }

    #[test]
    fn the_mean_lies_between_the_minimum_and_the_maximum() {
        let mut latencies = Latencies::default();
        latencies.add(2, 1140, 500, 640);
        assert_eq!((latencies.min_ms(), latencies.avg_ms(), latencies.max_ms()), (0, 0.57, 1));
    }
}
