//! Changes that all sessions watch, one after the other. Each begins when all of them watch the znode again.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Wait for other sessions.
    Wait,
    /// All sessions watch: change the znode.
    Change,
    /// All sessions have heard of the change that was made at this time.
    Heard(u64),
}

/// Sessions that set their watches concurrently. More would only queue, and delay other clients.
const WATCH_REQUESTS_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct FanOut {
    sessions: usize,
    /// How many have asked for their watch, and how many have it.
    asked: usize,
    watching: usize,
    /// The change that is under way, and how many have not heard of it.
    change: Option<(u64, usize)>,
}

impl FanOut {
    pub(super) fn new(sessions: usize) -> FanOut {
        FanOut { sessions, asked: 0, watching: 0, change: None }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.change.is_some()
    }

    /// The session that is to set its watch now.
    pub(super) fn next_to_watch(&mut self) -> Option<usize> {
        let may = self.change.is_none()
            && self.asked < self.sessions
            && self.asked - self.watching < WATCH_REQUESTS_MAX;
        may.then(|| {
            self.asked += 1;
            self.asked - 1
        })
    }

    /// The server has set a watch.
    pub(super) fn on_watching(&mut self, now: u64) -> Next {
        self.watching += 1;
        if self.watching < self.sessions {
            return Next::Wait;
        }
        self.change = Some((now, self.sessions));
        Next::Change
    }

    /// A session has received its event.
    pub(super) fn on_event(&mut self) -> Next {
        match &mut self.change {
            Some((at, 1)) => {
                let at = *at;
                *self = FanOut::new(self.sessions);
                Next::Heard(at)
            }
            Some((_, left)) => {
                *left -= 1;
                Next::Wait
            }
            None => Next::Wait,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_begins_when_all_watch_and_ends_when_all_have_heard() {
        let mut fan_out = FanOut::new(WATCH_REQUESTS_MAX + 1);
        for at in [5, 7] {
            assert!((0..WATCH_REQUESTS_MAX).all(|n| fan_out.next_to_watch() == Some(n)));
            assert_eq!(fan_out.next_to_watch(), None);
            assert_eq!(fan_out.on_watching(at), Next::Wait);
            assert_eq!(fan_out.next_to_watch(), Some(WATCH_REQUESTS_MAX));
            assert!((1..WATCH_REQUESTS_MAX).all(|_| fan_out.on_watching(at) == Next::Wait));
            assert_eq!(fan_out.on_watching(at), Next::Change);
            assert!((0..WATCH_REQUESTS_MAX).all(|_| fan_out.on_event() == Next::Wait));
            assert_eq!(fan_out.next_to_watch(), None, "it would disturb the change that is measured");
            assert_eq!(fan_out.on_event(), Next::Heard(at));
        }
    }
}
