//! Measures how long the leader's messages wait for the shadow, which is what fills the leader's heap.
//!
//! A txn carries the time at which the leader prepared it, but is sent to an observer only when it is committed. Pings go through
//! the same queue, and name the last proposed txn. So a txn counts as late only as far as the first ping that named it was late.

use std::collections::VecDeque;
use zkctl_proto::zxid::Zxid;

/// The link is reset when txns have arrived this late for `LATE_MAX_MS`. A single late one may come from a pause of the leader.
const LAG_MAX_MS: u64 = 5000;
const LATE_MAX_MS: u64 = 1000;

/// Times are milliseconds of the shadow's clock. No common clock with the leader is needed.
#[derive(Default)]
pub(super) struct Lag {
    /// The least difference between hearing of a txn and its time on the leader.
    least_delay: Option<i64>,
    /// The zxids that pings have named and that have not arrived, each with the time of the first such ping.
    announced: VecDeque<(Zxid, u64)>,
    last_ping: u64,
    late_since: Option<u64>,
}

impl Lag {
    pub(super) fn on_ping(&mut self, now: u64, proposed: Zxid) {
        self.last_ping = now;
        if self.announced.back().is_none_or(|(last, _)| *last < proposed) {
            self.announced.push_back((proposed, now));
        }
    }

    /// Returns how much later the shadow has heard of this txn than of the fastest one.
    pub(super) fn on_txn(&mut self, now: u64, zxid: Zxid, leader_time: i64) -> u64 {
        while self.announced.pop_front_if(|(proposed, _)| *proposed < zxid).is_some() {}
        // The own clock is slowed by a thousandth, so that a drift between the two clocks does not add up to a lag.
        let delay_at = |own: u64| ((own - own / 1000) as i64).saturating_sub(leader_time);
        let heard = self.announced.front().map_or(now, |(_, at)| *at);
        let least = self.least_delay.map_or(delay_at(heard), |least| least.min(delay_at(heard)));
        self.least_delay = Some(least);
        // An early ping does not excuse a link that has become so slow since that no further ping gets through.
        let unexplained = delay_at(now).abs_diff(least).min(now - self.last_ping);
        let lag = delay_at(heard).abs_diff(least).max(unexplained);
        self.late_since = (lag > LAG_MAX_MS).then(|| self.late_since.unwrap_or(now));
        lag
    }

    pub(super) fn is_late(&self) -> bool {
        self.late_since.is_some()
    }

    pub(super) fn is_too_late(&self, now: u64) -> bool {
        self.late_since.is_some_and(|since| now - since > LATE_MAX_MS)
    }
}
