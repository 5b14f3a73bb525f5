//! The writes per second of each session, from the end of a txn log. Servers of every kind and release keep that log.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use zkctl_reports::changes::{CHANGES, Change, sample_weight};

/// After a longer time without a request, counting begins anew.
const INTERVAL_MAX: Duration = Duration::from_secs(20);

#[derive(Default)]
pub(super) struct WriteRates {
    /// The last zxid that was counted, and when.
    counted: Option<(u64, Instant)>,
}

impl WriteRates {
    /// The rates since the last call, by session; `None` at first. `changes` are the last ones of the log, oldest first.
    pub(super) fn next(&mut self, changes: &[Change]) -> Option<BTreeMap<String, f64>> {
        let newest = changes.last().map_or(0, Change::zxid_number);
        let (after, then) = self.counted.replace((newest, Instant::now()))?;
        let interval = then.elapsed();
        (interval < INTERVAL_MAX).then(|| rates(changes, after, interval))
    }
}

/// A multi is one write. If the changes do not reach back to the zxid `after`, they are a sample of all txns since then.
fn rates(changes: &[Change], after: u64, interval: Duration) -> BTreeMap<String, f64> {
    let weight = sample_weight(changes, CHANGES, after, interval.as_millis() as u64);
    let txns = changes.chunk_by(|a, b| a.zxid == b.zxid).map(|txn| &txn[0]);
    let mut rates = BTreeMap::new();
    // The servers themselves delete containers, and the ephemerals of a session that has ended.
    for txn in txns.filter(|txn| txn.zxid_number() > after && txn.what != "ended" && txn.session != "0x0") {
        *rates.entry(txn.session.clone()).or_default() += weight / interval.as_secs_f64();
    }
    rates
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(zxid: u64, session: &str) -> Change {
        Change {
            time: 0,
            zxid: format!("{zxid:#x}"),
            session: session.into(),
            what: "changed".into(),
            path: "/a".into(),
            was_ephemeral: None,
        }
    }

    #[test]
    fn the_end_of_a_log_stands_for_the_whole_interval() {
        let changes = [change(38, "0x1"), change(39, "0x1"), change(40, "0x2"), change(40, "0x2")];
        let since = |after| Vec::from_iter(rates(&changes, after, Duration::from_secs(2)).into_values());
        assert_eq!(since(38), [0.5, 0.5]);
        assert_eq!(since(10), [10.0, 5.0]);
        assert!(since(40).is_empty());
    }

    #[test]
    fn an_election_does_not_lower_the_rate() {
        let in_half_a_second =
            |n: u64| Change { time: 500 * i64::from(n > 0), ..change((2 << 32) + 5000 + n, "0x1") };
        let changes = Vec::from_iter((0..CHANGES as u64).map(in_half_a_second));
        assert_eq!(
            Vec::from_iter(rates(&changes, (1 << 32) + 7, Duration::from_secs(2)).into_values()),
            [2000.0]
        );
    }
}
