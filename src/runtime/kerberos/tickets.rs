//! Fetches and renews a ticket for each other server ahead of need, so that a failover needs neither KDC nor DNS. Only this thread
//! waits for those two.

use super::Results;
use crate::logging;
use crate::threading::lock;
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use zkctl_core::server::{GssAction, GssEvent, Party};
use zkctl_gssapi::{Cause, Error, Initiator, canonical_name};
use zkctl_proto::config::KerberosSettings;
use zkctl_proto::ids::LinkId;

/// A ticket is renewed after this part of its lifetime. The rest is the outage of the KDC that it bridges.
const RENEWAL_DIVISOR: u32 = 4;
/// The shortest time between two attempts for one host. After each failure the time doubles, unless a link waits.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// A ticket with less time left is not used: the library would ask the KDC for another.
const REMAINING_LIFETIME_MIN: Duration = Duration::from_secs(3);
/// How often canonical names are looked up again by a server that fetches no tickets.
const NAME_LOOKUP_INTERVAL: Duration = Duration::from_secs(3600);

/// The principals of the other servers. Clones share the canonical names.
#[derive(Clone)]
pub(super) struct Targets {
    settings: KerberosSettings,
    canonical_names: Arc<Mutex<BTreeMap<String, String>>>,
}

impl Targets {
    pub(super) fn new(settings: KerberosSettings) -> Targets {
        Targets { settings, canonical_names: Arc::default() }
    }

    fn names(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        lock(&self.canonical_names)
    }

    /// The principal of the server on `host`. `None` while its canonical name is needed and not known.
    fn of(&self, host: &str) -> Option<String> {
        match self.settings.canonicalizes_hosts {
            true => self.names().get(host).map(|name| self.settings.target(name)),
            false => Some(self.settings.target(host)),
        }
    }

    /// The same, if a ticket for it is at hand. This call does not block.
    pub(super) fn with_ticket(&self, initiator: &Initiator, host: &str) -> Option<String> {
        self.of(host).filter(|target| initiator.remaining(target) >= Some(REMAINING_LIFETIME_MIN))
    }
}

/// When one host is due.
struct Schedule {
    due: Instant,
    /// No attempt begins before this time.
    earliest: Instant,
    retry: Duration,
    /// Whether the ticket is renewed. Otherwise the host is forgotten when no link waits for it any more.
    is_kept: bool,
    waiting: Vec<LinkId>,
    /// The cause of failure that was logged last. It is not repeated.
    trouble: Option<Cause>,
}

pub(super) struct Tickets {
    /// `None` if this server does not authenticate to others, and needs only their names.
    initiator: Option<Initiator>,
    targets: Targets,
    hosts: BTreeMap<String, Schedule>,
    /// To the thread that begins exchanges.
    callees: Sender<GssAction>,
    results: Results,
}

impl Tickets {
    pub(super) fn new(
        initiator: Option<Initiator>,
        targets: Targets,
        callees: Sender<GssAction>,
        results: Results,
    ) -> Tickets {
        Tickets { initiator, targets, hosts: BTreeMap::new(), callees, results }
    }

    pub(super) fn run(mut self, actions: &Receiver<GssAction>) {
        loop {
            let next = self.hosts.iter().map(|(host, schedule)| (schedule.due, host.clone())).min();
            let wait = next
                .as_ref()
                .map_or(NAME_LOOKUP_INTERVAL, |(due, _)| due.saturating_duration_since(Instant::now()));
            match (actions.recv_timeout(wait), next) {
                (Ok(action), _) => self.on_action(action),
                (Err(RecvTimeoutError::Timeout), Some((_, host))) => self.attempt(&host),
                (Err(RecvTimeoutError::Timeout), None) => {}
                (Err(RecvTimeoutError::Disconnected), _) => return,
            }
        }
    }

    fn schedule(&mut self, host: &str) -> &mut Schedule {
        let now = Instant::now();
        let new = Schedule {
            due: now,
            earliest: now,
            retry: RETRY_DELAY_MIN,
            is_kept: false,
            waiting: Vec::new(),
            trouble: None,
        };
        self.hosts.entry(host.into()).or_insert(new)
    }

    fn on_action(&mut self, action: GssAction) {
        match action {
            GssAction::Prepare(hosts) => {
                self.hosts.retain(|host, schedule| {
                    schedule.is_kept = false;
                    hosts.contains(host) || !schedule.waiting.is_empty()
                });
                self.targets.names().retain(|host, _| self.hosts.contains_key(host));
                for host in &hosts {
                    self.schedule(host).is_kept = true;
                    // Before any ticket: peers are admitted by these names, also while the KDC hangs. `attempt` logs a failure.
                    let known = self.targets.names().get(host).cloned();
                    match known {
                        Some(name) => self.results.send(GssEvent::CanonicalName { host: host.clone(), name }),
                        None => drop(self.look_up(host)),
                    }
                }
            }
            // The ticket has come while the link was on its way here.
            GssAction::Initiate { ref host, .. } if self.has_ticket(host) => drop(self.callees.send(action)),
            GssAction::Initiate { link, host } => {
                let schedule = self.schedule(&host);
                schedule.waiting.push(link);
                schedule.due = schedule.earliest;
            }
            GssAction::Renew(host) => {
                let schedule = self.schedule(&host);
                schedule.due = schedule.earliest;
            }
            GssAction::Step { .. } | GssAction::Forget(_) => {}
        }
    }

    fn has_ticket(&self, host: &str) -> bool {
        self.initiator.as_ref().is_some_and(|initiator| self.targets.with_ticket(initiator, host).is_some())
    }

    /// The principal of the server on `host`, after a lookup if the settings ask for one. If DNS fails, the last name stays.
    fn look_up(&self, host: &str) -> Result<String, Error> {
        if !self.targets.settings.canonicalizes_hosts {
            return Ok(self.targets.settings.target(host));
        }
        let name = match canonical_name(host) {
            Ok(name) => name,
            Err(error) => return self.targets.of(host).ok_or(error),
        };
        if self.targets.names().insert(host.into(), name.clone()).as_ref() != Some(&name) {
            self.results.send(GssEvent::CanonicalName { host: host.into(), name: name.clone() });
        }
        Ok(self.targets.settings.target(&name))
    }

    /// Fetches the ticket for `host`. Returns when to do so again.
    fn fetch(&self, host: &str) -> Result<Duration, Error> {
        let target = self.look_up(host)?;
        let Some(initiator) = &self.initiator else { return Ok(NAME_LOOKUP_INTERVAL) };
        let lifetime = initiator.renew(&target)?;
        if !self.has_ticket(host) {
            return Err(Error {
                cause: Cause::Expired,
                detail: format!("the ticket has only {} s left", lifetime.as_secs()),
            });
        }
        Ok(lifetime / RENEWAL_DIVISOR)
    }

    fn attempt(&mut self, host: &str) {
        let result = self.fetch(host);
        let Some(mut schedule) = self.hosts.remove(host) else { return };
        let target = self.targets.of(host).unwrap_or_else(|| host.into());
        let (now, shown) = (Instant::now(), target.escape_debug());
        let is_first = schedule.retry == RETRY_DELAY_MIN && schedule.due == schedule.earliest;
        match (
            &result,
            std::mem::replace(&mut schedule.trouble, result.as_ref().err().map(|error| error.cause)),
        ) {
            (Ok(_), _) if self.initiator.is_none() => {}
            (Ok(_), logged) if is_first || logged.is_some() => {
                tracing::info!("got a Kerberos ticket for {shown}")
            }
            (Ok(_), _) => tracing::debug!("renewed the Kerberos ticket for {shown}"),
            (Err(error), logged) if logged == Some(error.cause) || !schedule.is_kept => {}
            (Err(error), _) => {
                let left = self.initiator.as_ref().and_then(|initiator| initiator.remaining(&target));
                let effect = left
                    .map_or("this server cannot connect to that peer until it has a ticket".into(), |left| {
                        format!("the current ticket is valid for another {} s", left.as_secs())
                    });
                logging::warn(&format!(
                    "cannot get a Kerberos ticket for {shown}: {error}; {effect}. The server keeps trying"
                ));
            }
        }
        for link in std::mem::take(&mut schedule.waiting) {
            match &result {
                Ok(_) => drop(self.callees.send(GssAction::Initiate { link, host: host.into() })),
                Err(error) => self.results.stepped(Party::Callee(link), Err(error.clone())),
            }
        }
        schedule.earliest = now + RETRY_DELAY_MIN;
        schedule.due = now + result.as_ref().map_or(schedule.retry, |after| RETRY_DELAY_MIN.max(*after));
        schedule.retry =
            if result.is_ok() { RETRY_DELAY_MIN } else { RETRY_DELAY_MAX.min(2 * schedule.retry) };
        if schedule.is_kept {
            self.hosts.insert(host.into(), schedule);
        }
    }
}
