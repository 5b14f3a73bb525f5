//! Leases: a server answers clients for at most `syncLimit` after it sent the last probe that was answered.
//!
//! A leader's probes are its PINGs, and a quorum must answer them. A learner's probes are its answers to these PINGs, which also
//! report its active sessions. The leader answers them with a receipt in its next PING. Each server counts from the time of sending
//! by its own clock, so bytes that have waited in a backlog renew nothing.

use super::features::{notice, read_notice};
use bytes::Bytes;
use std::collections::VecDeque;
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::ping_key::PingKey;

/// The low 32 bits of the number of probes that the leader has received, if this body of a PING is a receipt.
pub(crate) fn read_receipt(body: &[u8]) -> Option<u32> {
    read_notice(PingKey::Receipt, body).map(|count| count as u32)
}

/// The probes that a learner has sent on its present link.
#[derive(Debug)]
struct Probes {
    answered: u64,
    /// When the last answered probe was sent. Before the first one, when NEWLEADER was acknowledged.
    last_answered: Millis,
    /// When each of the later ones was sent.
    unanswered: VecDeque<Millis>,
    /// The lease is renewed once this many probes are answered; `None` before UPTODATE.
    renews_from: Option<u64>,
}

impl Probes {
    fn sent(&self) -> u64 {
        self.answered + self.unanswered.len() as u64
    }
}

/// This server's right to answer clients. It outlasts the link to a leader, since clients may stay connected until the next one.
#[derive(Debug, Default)]
pub(crate) struct Lease {
    end: Millis,
    synchronized_at: Millis,
    /// `None` unless this server learns from a server that sends receipts.
    probes: Option<Probes>,
}

impl Lease {
    pub(crate) fn end(&self) -> Millis {
        self.end
    }

    /// For a leader, and for a learner that gets no receipts. Such a learner counts from any message, as in Apache ZooKeeper.
    pub(crate) fn set_end(&mut self, end: Millis) {
        self.end = end;
    }

    pub(crate) fn has_receipts(&self) -> bool {
        self.probes.is_some()
    }

    /// This learner has acknowledged NEWLEADER, which is its first probe.
    pub(crate) fn on_synchronized(&mut self, now: Millis) {
        self.synchronized_at = now;
        self.probes = None;
    }

    pub(super) fn on_link_ended(&mut self) {
        self.probes = None;
    }

    pub(super) fn on_probe_sent(&mut self, now: Millis) {
        if let Some(probes) = &mut self.probes {
            probes.unanswered.push_back(now);
        }
    }

    pub(crate) fn on_receipt(&mut self, count: u32, sync_ms: u64) {
        let probes = self.probes.get_or_insert_with(|| Probes {
            answered: 0,
            last_answered: self.synchronized_at,
            unanswered: VecDeque::new(),
            renews_from: None,
        });
        let newly_answered = count.wrapping_sub(probes.answered as u32) as usize;
        if newly_answered > probes.unanswered.len() {
            return;
        }
        probes.answered += newly_answered as u64;
        if let Some(sent_at) = probes.unanswered.drain(..newly_answered).next_back() {
            probes.last_answered = sent_at;
        }
        if probes.renews_from.is_some_and(|from| probes.answered >= from) {
            self.end = self.end.max(probes.last_answered + sync_ms);
        }
    }

    /// This learner has received UPTODATE. The leader does not know yet which clients it has kept, so it serves those under its old
    /// lease until its first report is answered. That is needed when the link fails between UPTODATE and that report: the leader
    /// then counts from the old lease (`held_clients_get_no_new_lease_until_the_leader_knows_of_them`).
    pub(super) fn on_up_to_date(&mut self, has_kept_clients: bool, sync_ms: u64) {
        let Some(probes) = &mut self.probes else { return };
        if mutant!(has_kept_clients, KeptClientsGetNewLease => false) {
            probes.renews_from = Some(probes.sent() + 1);
        } else {
            probes.renews_from = Some(0);
            self.end = probes.last_answered + sync_ms;
        }
    }

    fn next_probe(&self) -> u64 {
        self.probes.as_ref().map_or(0, |probes| probes.sent() + 1)
    }

    fn is_answered(&self, probe: u64) -> bool {
        self.probes.as_ref().is_none_or(|probes| probes.answered >= probe)
    }
}

/// The PINGs that a leader or an observer master has sent to one learner, and their answers.
#[derive(Debug, Default)]
pub(crate) struct LeaseGrant {
    answered: u64,
    /// When each of the later PINGs was sent.
    unanswered: VecDeque<Millis>,
    /// The number of the first PING after UPTODATE. From its answer on, the learner reports its sessions.
    first_report: Option<u64>,
    /// When the last PING was sent that such a report has answered. The report covers all that clients did before.
    reported: Option<Millis>,
    /// On an observer master: the number of its own probe that passes the learner's first report on to the leader.
    relayed_in: Option<u64>,
}

impl LeaseGrant {
    pub(crate) fn pings(&self) -> u64 {
        self.answered + self.unanswered.len() as u64
    }

    pub(crate) fn pongs(&self) -> u64 {
        self.answered
    }

    pub(crate) fn reported(&self) -> Option<Millis> {
        self.reported
    }

    pub(crate) fn on_ping(&mut self, now: Millis) {
        self.unanswered.push_back(now);
    }

    pub(crate) fn on_up_to_date(&mut self) {
        self.first_report = Some(self.pings() + 1);
    }

    /// Returns when the answered PING was sent; `None` if none was outstanding. `own` is this server's lease.
    pub(crate) fn on_pong(&mut self, own: &Lease) -> Option<Millis> {
        let sent_at = self.unanswered.pop_front()?;
        self.answered += 1;
        if self.first_report.is_some_and(|first| self.answered >= first) {
            self.reported = Some(sent_at);
            self.relayed_in.get_or_insert(own.next_probe());
        }
        Some(sent_at)
    }

    /// The body of the next PING. An observer master confirms no report before the leader has the first one: until then the leader
    /// may not know where the observer's clients are. That is needed when an observer has kept clients through an election, and
    /// its master is cut off from the new leader before it has passed their sessions on.
    pub(crate) fn receipt(&self, own: &Lease) -> Bytes {
        let count = match (self.first_report, self.relayed_in) {
            (Some(first), Some(probe)) if !own.is_answered(probe) => {
                mutant!(first - 1, NoWaitForRelayedReport => self.answered)
            }
            _ => self.answered,
        };
        notice(PingKey::Receipt, count as i32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SYNC_MS: u64 = 10_000;

    fn joined(at: u64, old_end: u64, has_kept_clients: bool) -> Lease {
        let mut lease = Lease::default();
        lease.set_end(Millis(old_end));
        lease.on_synchronized(Millis(at));
        lease.on_receipt(0, SYNC_MS);
        lease.on_probe_sent(Millis(at + 1));
        lease.on_up_to_date(has_kept_clients, SYNC_MS);
        lease
    }

    #[test]
    fn a_lease_counts_from_when_the_answered_probe_was_sent() {
        let mut lease = joined(100, 0, false);
        assert_eq!(lease.end(), Millis(10_100));
        lease.on_probe_sent(Millis(500));
        lease.on_probe_sent(Millis(900));
        lease.on_receipt(2, SYNC_MS);
        assert_eq!(lease.end(), Millis(10_500));
        for repeated_or_impossible in [2, 1, 9] {
            lease.on_receipt(repeated_or_impossible, SYNC_MS);
            assert_eq!(lease.end(), Millis(10_500));
        }
    }

    #[test]
    fn kept_clients_have_the_old_lease_until_their_report_is_answered() {
        let mut lease = joined(5000, 8000, true);
        lease.on_probe_sent(Millis(5002));
        lease.on_receipt(1, SYNC_MS);
        assert_eq!(lease.end(), Millis(8000));
        lease.on_receipt(2, SYNC_MS);
        assert_eq!(lease.end(), Millis(15_002));
    }

    #[test]
    fn receipts_wrap_around() {
        let mut lease = joined(0, 0, false);
        lease.probes.as_mut().unwrap().answered = u64::from(u32::MAX);
        lease.on_receipt(0, SYNC_MS);
        assert_eq!(lease.end(), Millis(10_001));
    }

    #[test]
    fn an_observer_master_confirms_a_first_report_only_after_its_leader() {
        let mut master = joined(0, 0, false);
        let mut observer = LeaseGrant::default();
        observer.on_up_to_date();
        observer.on_ping(Millis(7));
        assert_eq!(observer.on_pong(&master), Some(Millis(7)));
        master.on_receipt(1, SYNC_MS);
        assert_eq!(read_receipt(&observer.receipt(&master)), Some(0));
        master.on_probe_sent(Millis(9));
        master.on_receipt(2, SYNC_MS);
        assert_eq!(read_receipt(&observer.receipt(&master)), Some(1));
    }
}
