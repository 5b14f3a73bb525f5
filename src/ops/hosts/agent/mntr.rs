//! Reads a server's answer to `mntr`.
//!
//! With its Prometheus provider, Apache ZooKeeper prints every number as a Java double, such as `3.0000245E7`, and names the
//! parts of a summary as Prometheus does.

use zkctl_proto::wire::words::{Word, refusal};

/// The answer to `mntr`. Metrics are named without the prefix `zk_`.
#[derive(Clone, Copy)]
pub struct Mntr<'a>(pub &'a str);

impl<'a> Mntr<'a> {
    /// Whether the server's whitelist lacks the word.
    pub(crate) fn is_refused(self) -> bool {
        self.0 == refusal(Word::Mntr)
    }

    pub(crate) fn text(self, name: &str) -> Option<&'a str> {
        let value = |line: &'a str| line.strip_prefix("zk_")?.strip_prefix(name)?.strip_prefix('\t');
        self.0.lines().find_map(value).map(str::trim)
    }

    /// A count, size or time. `None` also for -1 and NaN, with which a server says that it has no value yet.
    pub fn number(self, name: &str) -> Option<u64> {
        let of_summary = |prefix, suffix| self.text(&format!("{}{suffix}", name.strip_prefix(prefix)?));
        let text = self
            .text(name)
            .or_else(|| of_summary("cnt_", "_count"))
            .or_else(|| of_summary("sum_", "_sum"))?;
        let double = || text.parse::<f64>().ok().filter(|number| number.is_finite() && *number >= 0.0);
        text.parse().ok().or_else(|| double().map(|number| number as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_of_both_providers_are_read() {
        for (line, name, number) in [
            ("zk_approximate_data_size\t30000245", "approximate_data_size", Some(30_000_245)),
            ("zk_approximate_data_size\t3.0000245E7", "approximate_data_size", Some(30_000_245)),
            ("zk_learners\t2.0\r", "learners", Some(2)),
            ("zk_uptime\t9007199254740993", "uptime", Some(9_007_199_254_740_993)),
            ("zk_cnt_fsynctime\t3", "cnt_fsynctime", Some(3)),
            ("zk_fsynctime_count\t3.0", "cnt_fsynctime", Some(3)),
            ("zk_fsynctime_sum\t24.0", "sum_fsynctime", Some(24)),
            ("zk_max_client_response_size\t-1.0", "max_client_response_size", None),
            ("zk_avg_latency\tNaN", "avg_latency", None),
            ("zk_leader_uptime\t5\nzk_uptime_total\t5", "uptime", None),
        ] {
            assert_eq!(Mntr(&format!("zk_version\t3.9.6\n{line}\n")).number(name), number, "{line}");
        }
    }
}
