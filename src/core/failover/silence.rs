//! When a silent leader is replaced before `syncLimit`, as by Raft's pre-vote.
//!
//! A server that misses its leader keeps its link and its clients, and acts in rounds. In each round it opens a fresh connection to
//! the leader, because after an outage the old one may wait in TCP's back-off. A voter also sends its doubt to the other voters. It
//! leaves the leader only when a majority has heard one another's doubts without a break, while no fresh connection was answered.

use std::collections::{BTreeMap, VecDeque};
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;

/// How many fresh connections may wait for an answer. One more closes the oldest.
const FRESH_LINKS_MAX: usize = 8;

/// The timers that follow from `zkctl.leader.silenceMs`, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SilenceTimers {
    pub(crate) silence_ms: u64,
}

impl SilenceTimers {
    pub(super) fn ping_ms(self) -> u64 {
        (self.silence_ms / 4).max(1)
    }

    pub(crate) fn round_ms(self) -> u64 {
        (self.silence_ms / 8).max(1)
    }

    /// A learner begins its rounds when a PING is half an interval late.
    pub(crate) fn first_round_ms(self) -> u64 {
        self.ping_ms() + self.round_ms()
    }

    /// A longer gap between two doubts of a voter is a break.
    fn gap_ms(self) -> u64 {
        2 * self.round_ms()
    }

    /// How long a majority must have heard one another.
    fn contact_ms(self) -> u64 {
        self.silence_ms / 2
    }
}

/// An unbroken series of one voter's doubts, by the times at which they were sent or received here.
#[derive(Clone, Copy, Debug)]
struct Doubts {
    first: Millis,
    last: Millis,
}

#[derive(Debug, Default)]
pub(crate) struct SilenceDetector {
    /// When a learner last heard its leader, or a leader its quorum.
    heard_at: Millis,
    next_round: Millis,
    /// By voter, including this server.
    doubts: BTreeMap<Sid, Doubts>,
    /// The fresh connections that wait for an answer, oldest first, each with the server that was dialled.
    fresh_links: VecDeque<(LinkId, Sid)>,
}

impl SilenceDetector {
    pub(crate) fn heard_at(&self) -> Millis {
        self.heard_at
    }

    pub(crate) fn on_heard(&mut self, at: Millis) {
        self.heard_at = at;
    }

    pub(super) fn on_new_leader(&mut self, now: Millis) {
        self.heard_at = now;
        self.doubts.clear();
    }

    /// Whether a connection that ends now may have ended because of a silence. The other side may have counted from earlier.
    pub(super) fn is_silent(&self, now: Millis, timers: SilenceTimers) -> bool {
        now >= self.heard_at + (timers.silence_ms - timers.ping_ms())
    }

    /// When the next round is due, if rounds are needed from `from` on.
    pub(crate) fn next_round(&self, from: Millis) -> Millis {
        self.next_round.max(from)
    }

    pub(crate) fn on_round(&mut self, now: Millis, timers: SilenceTimers) {
        self.next_round = now + timers.round_ms();
    }

    pub(crate) fn on_doubt(&mut self, now: Millis, voter: Sid, timers: SilenceTimers) {
        let doubts = self.doubts.entry(voter).or_insert(Doubts { first: now, last: now });
        if now > doubts.last + timers.gap_ms() {
            doubts.first = now;
        }
        doubts.last = now;
    }

    /// The voters that are ready to replace the leader. Empty until the whole silence is over.
    pub(crate) fn steady_doubters(&self, now: Millis, timers: SilenceTimers) -> Vec<Sid> {
        if now < self.heard_at + timers.silence_ms {
            return Vec::new();
        }
        let is_steady = |doubts: &Doubts| {
            let is_long = mutant!(now >= doubts.first + timers.contact_ms(), PausedFollowerLeaves => true);
            is_long && now <= doubts.last + timers.gap_ms()
        };
        self.doubts.iter().filter(|(_, doubts)| is_steady(doubts)).map(|(voter, _)| *voter).collect()
    }

    /// The voters on whose doubts another one may have acted just now.
    pub(crate) fn recent_doubters(&self, now: Millis, timers: SilenceTimers) -> Vec<Sid> {
        let is_recent = |doubts: &Doubts| now <= doubts.last + timers.contact_ms();
        self.doubts.iter().filter(|(_, doubts)| is_recent(doubts)).map(|(voter, _)| *voter).collect()
    }

    /// Returns the link to close, if there are too many.
    pub(crate) fn add_fresh_link(&mut self, link: LinkId, server: Sid) -> Option<LinkId> {
        self.fresh_links.push_back((link, server));
        if self.fresh_links.len() <= FRESH_LINKS_MAX {
            return None;
        }
        self.fresh_links.pop_front().map(|(oldest, _)| oldest)
    }

    /// Returns the server that was dialled, if this is one of the fresh connections.
    pub(crate) fn remove_fresh_link(&mut self, link: LinkId) -> Option<Sid> {
        let at = self.fresh_links.iter().position(|(fresh, _)| *fresh == link)?;
        self.fresh_links.remove(at).map(|(_, server)| server)
    }

    pub(crate) fn take_fresh_links(&mut self) -> Vec<LinkId> {
        self.fresh_links.drain(..).map(|(link, _)| link).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMERS: SilenceTimers = SilenceTimers { silence_ms: 1000 };

    fn doubting(times: impl IntoIterator<Item = u64>) -> SilenceDetector {
        let mut detector = SilenceDetector::default();
        for at in times {
            detector.on_doubt(Millis(at), Sid(1), TIMERS);
        }
        detector
    }

    #[test]
    fn doubts_count_only_after_the_whole_silence() {
        let detector = doubting((375..=875).step_by(125));
        assert_eq!(detector.steady_doubters(Millis(999), TIMERS), []);
        assert_eq!(detector.steady_doubters(Millis(1000), TIMERS), [Sid(1)]);
        assert_eq!(detector.steady_doubters(Millis(1126), TIMERS), [], "the voter has fallen silent too");
    }

    #[test]
    fn doubts_that_arrive_at_once_after_an_outage_are_not_steady() {
        let detector = doubting([375, 3000, 3000, 3000, 3125]);
        assert_eq!(detector.steady_doubters(Millis(3125), TIMERS), []);
        assert_eq!(detector.recent_doubters(Millis(3125), TIMERS), [Sid(1)]);
    }
}
