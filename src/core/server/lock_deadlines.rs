//! The running timers of the lock rules, at which the simulator places its faults.

use super::Server;
use zkctl_proto::ids::SessionId;
use zkctl_proto::time::Millis;

/// When each timer runs out by the server's clock, unless it is renewed. `None` if it does not run.
#[derive(Clone, Copy, Debug)]
pub struct LockDeadlines {
    /// The server stops answering its clients.
    pub lease: Option<Millis>,
    /// It drops the next of its learners, whose lease it has not renewed for `syncLimit`.
    pub grant: Option<Millis>,
    /// Its leader, or on a leader its quorum, has been silent for `zkctl.leader.silenceMs`.
    pub silence: Option<Millis>,
    /// It closes the next of the clients that wait for a leader.
    pub hold: Option<Millis>,
    /// On a leader: the session expires.
    pub expiry: Option<Millis>,
}

impl LockDeadlines {
    pub fn of(server: &Server, session: SessionId) -> LockDeadlines {
        let failover = server.zab().failover();
        let lease = failover.service_end();
        let silence_timers = lease.and(failover.silence_timers());
        LockDeadlines {
            lease,
            grant: server.zab().next_learner_deadline(),
            silence: silence_timers.map(|timers| failover.silence.heard_at() + timers.silence_ms),
            hold: server.connections.hold_deadline(),
            expiry: server.sessions.expiry_of(session),
        }
    }
}
