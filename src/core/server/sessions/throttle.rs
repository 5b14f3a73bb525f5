//! Refuses sessions when too many begin (`connection_throttle_*`), by Apache ZooKeeper's rules: a bucket of tokens, and a share
//! that is refused at random while the bucket tends to be empty.

use crate::server::common::SessionScope;
use zkctl_proto::config::SessionThrottle;
use zkctl_proto::prng::Prng;
use zkctl_proto::time::Millis;

#[derive(Debug)]
pub(super) struct Throttle {
    settings: SessionThrottle,
    tokens: u32,
    filled: Millis,
    /// The share of sessions that are refused at random, from 0 to 1.
    drop: f64,
    drop_changed: Millis,
    prng: Prng,
}

impl Throttle {
    pub(super) fn new(settings: SessionThrottle, seed: u64) -> Throttle {
        let (filled, drop_changed) = (Millis(0), Millis(0));
        Throttle { tokens: settings.tokens, settings, filled, drop: 0.0, drop_changed, prng: Prng::new(seed) }
    }

    /// Whether a session may begin, or be resumed. Takes its tokens.
    pub(super) fn admits(&mut self, now: Millis, scope: SessionScope, resumes: bool) -> bool {
        let s = &self.settings;
        if s.tokens == 0 {
            return true;
        }
        let (every_ms, count) = s.fill;
        let passed = now - self.filled;
        if passed > u64::from(every_ms) {
            let new = passed * u64::from(count) / u64::from(every_ms);
            self.tokens = (u64::from(self.tokens) + new).min(s.tokens.into()) as u32;
            self.filled = now;
        }
        let needed = match (s.is_weighted, resumes, scope) {
            (false, _, _) => 1,
            (true, true, _) => s.weights[1],
            (true, false, SessionScope::Local) => s.weights[2],
            (true, false, _) => s.weights[0],
        };
        if self.is_dropped(now) || self.tokens < needed {
            return false;
        }
        self.tokens -= needed;
        true
    }

    pub(super) fn share_dropped(&self) -> f64 {
        self.drop
    }

    pub(super) fn missing_tokens(&self) -> u64 {
        (self.settings.tokens - self.tokens).into()
    }

    fn is_dropped(&mut self, now: Millis) -> bool {
        let s = &self.settings;
        let Some(freeze_ms) = s.freeze_ms else { return false };
        if now - self.drop_changed > u64::from(freeze_ms) {
            let missing = f64::from(s.tokens - self.tokens);
            if self.tokens == 0 {
                self.drop = (self.drop + s.drop_increase).min(1.0);
            } else if missing <= (f64::from(s.tokens) * s.decrease_ratio).round() {
                self.drop = (self.drop - s.drop_decrease).max(0.0);
            }
            self.drop_changed = now;
        }
        const PARTS: u64 = 1 << 32;
        self.prng.below(PARTS) < (self.drop * PARTS as f64) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::config::Throttles;

    fn admitted(throttle: &mut Throttle, ms: std::ops::Range<u64>) -> usize {
        ms.filter(|ms| throttle.admits(Millis(*ms), SessionScope::Global, false)).count()
    }

    #[test]
    fn sessions_begin_as_fast_as_tokens_come() {
        let base = Throttles::default().sessions;
        assert_eq!(admitted(&mut Throttle::new(base.clone(), 1), 1000..2000), 1000, "off unless set");
        let slow = SessionThrottle { tokens: 10, fill: (100, 1), ..base };
        let mut throttle = Throttle::new(slow.clone(), 1);
        assert_eq!(admitted(&mut throttle, 1000..2011), 10 + 10);
        let weighted = SessionThrottle { is_weighted: true, ..slow };
        assert_eq!(
            admitted(&mut Throttle::new(weighted, 1), 1000..1100),
            3,
            "a global session takes 3 tokens"
        );
    }

    #[test]
    fn a_growing_share_is_refused_at_random_while_the_bucket_is_empty() {
        let base = Throttles::default().sessions;
        let blue =
            SessionThrottle { tokens: 9, fill: (99, 1), freeze_ms: Some(10), drop_increase: 0.5, ..base };
        let mut throttle = Throttle::new(blue, 1);
        assert_eq!(admitted(&mut throttle, 1000..1010), 9);
        // The bucket stays empty for a while, so that every session is refused. With that it fills up again.
        assert_eq!(admitted(&mut throttle, 1040..1900), 0);
        assert_eq!(throttle.tokens, 8);
    }
}
