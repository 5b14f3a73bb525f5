//! The connections to all hosts of an ensemble. Hosts are connected and queried in parallel, and each failure stays with its
//! host.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::agents::Agents;
use super::lock::{HostLock, LockError};
use super::ssh::Target;
use super::upload::Program;
use super::{Command, Host, Output, Transport};
use crate::base::stragglers::{Requests, STRAGGLER_TIMEOUT};
use crate::base::support::locked;
use crate::hosts::agent::protocol::{HostFacts, NodeSpec, ProbeRequest, SCHEMA};
use crate::inventory::{Ensemble, Node};

/// Concurrent ssh logins per local core. A login costs CPU here too: of fifty at once, many would time out.
const LOGINS_PER_CORE: usize = 4;
/// A server has at least this long to answer.
const ANSWER_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// Allowance for a command's round trip.
const ROUND_TRIP_TIME: Duration = Duration::from_millis(300);
/// Timeout for taking a host's locks.
const LOCK_TIMEOUT: Duration = Duration::from_secs(20);
/// A lag that no request reaches before its own timeout.
const UNLIMITED_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

type Connected = Result<Arc<dyn Host>, NoFacts>;

/// The time limit for gathering facts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FactsTimeout {
    /// For a host to accept the connection, and again for its answers once the login is complete.
    InAll(Duration),
    /// For each answer. Connecting has the inventory's own timeout.
    ForAnswers(Duration),
}

impl FactsTimeout {
    /// The time that a server has for an answer.
    fn for_answer(self) -> Duration {
        match self {
            FactsTimeout::ForAnswers(within) => within,
            FactsTimeout::InAll(within) => within.saturating_sub(ROUND_TRIP_TIME).max(ANSWER_TIMEOUT_MIN),
        }
    }
}

fn logins_at_once() -> usize {
    LOGINS_PER_CORE * std::thread::available_parallelism().map_or(1, usize::from)
}

/// Each host's facts, or why there are none.
pub type Found = BTreeMap<Target, Result<HostFacts, NoFacts>>;

/// Why a host gave no facts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoFacts {
    /// There is no connection.
    Unreachable(String),
    /// The host has accepted the connection, but the login timed out, or the query did or failed.
    Unanswered(String),
}

impl NoFacts {
    pub(crate) fn into_reason(self) -> String {
        let (NoFacts::Unreachable(reason) | NoFacts::Unanswered(reason)) = self;
        reason
    }
}

/// A host's lock, and what it takes to lock that host again. Dropping it releases the lock.
pub(crate) struct TakenLock {
    dirs: Vec<String>,
    who: String,
    held: tokio::sync::Mutex<HostLock>,
}

/// The hosts of an ensemble. Each is connected when it is first needed.
pub struct Fleet {
    pub(super) transport: Arc<dyn Transport>,
    connecting: Semaphore,
    hosts: Mutex<BTreeMap<Target, Connected>>,
    pub(super) agents: Agents,
    /// The locks that were taken, as long as the caller keeps them.
    locks: Mutex<BTreeMap<Target, Weak<TakenLock>>>,
}

impl Fleet {
    pub fn new(transport: Arc<dyn Transport>) -> Fleet {
        let connecting = Semaphore::new(logins_at_once());
        let (hosts, agents, locks) = Default::default();
        Fleet { transport, connecting, hosts, agents, locks }
    }

    pub(crate) fn transport(&self) -> &Arc<dyn Transport> {
        &self.transport
    }

    /// Returns the connection to a host, connecting if needed. An unreachable host is not tried again.
    pub(super) async fn host(&self, target: &Target) -> Result<Arc<dyn Host>, String> {
        self.connect(target, None).await.map_err(NoFacts::into_reason)
    }

    async fn connect(&self, target: &Target, within: Option<Duration>) -> Connected {
        let known = locked(&self.hosts).get(target).cloned();
        match known {
            Some(Ok(host)) if !host.is_connected().await => self.forget(target, &host),
            Some(known) => return known,
            None => {}
        }
        let _place = self.connecting.acquire().await;
        let host = self.transport.connect(target, within).await;
        let mut hosts = locked(&self.hosts);
        hosts.entry(target.clone()).or_insert(host).clone()
    }

    /// Connects a host, which has `within` to accept the connection.
    pub(crate) async fn reach_within(&self, target: &Target, within: Duration) -> Result<(), String> {
        self.connect(target, Some(within)).await.map(drop).map_err(NoFacts::into_reason)
    }

    /// Forgets a connection that has ended, unless there is a newer one.
    fn forget(&self, target: &Target, ended: &Arc<dyn Host>) {
        let mut hosts = locked(&self.hosts);
        if matches!(hosts.get(target), Some(Ok(known)) if Arc::ptr_eq(known, ended)) {
            hosts.remove(target);
        }
    }

    /// Lets the next request try a host again that could not be connected.
    pub(crate) fn forget_failure(&self, target: &Target) {
        locked(&self.hosts).retain(|known, connected| known != target || connected.is_ok());
    }

    /// Asks every host about its nodes, all at once.
    pub(crate) async fn survey(
        self: &Arc<Self>,
        ensemble: &Ensemble,
        nodes: &[Node],
        session: bool,
        timeout: FactsTimeout,
    ) -> Found {
        let (mut requests, hosts) = (Requests::default(), by_host(ensemble, nodes));
        for (at, (target, here)) in hosts.iter().cloned().enumerate() {
            let with_java = here.iter().find(|node| node.needs_java());
            let request = ProbeRequest {
                schema: SCHEMA,
                nodes: here.iter().map(|node| NodeSpec::for_request(ensemble, node)).collect(),
                session,
                timeout_ms: timeout.for_answer().as_millis() as u64,
                java: with_java.map(|node| node.apache.java.clone().unwrap_or_default()),
                certificates: ensemble.tls.is_some(),
            };
            let fleet = Arc::clone(self);
            let within = match timeout {
                FactsTimeout::InAll(within) => Some(within),
                FactsTimeout::ForAnswers(_) => None,
            };
            // An open connection does not notice that its host has gone. A login has its own timeouts, and may prompt.
            let is_open = locked(&self.hosts).get(&target).is_some_and(Result::is_ok);
            let lag =
                within.filter(|_| is_open).map_or(UNLIMITED_TIMEOUT, |within| within + STRAGGLER_TIMEOUT);
            requests.send(at, lag, async move {
                Ok(match fleet.connect(&target, within).await {
                    Ok(host) => host.survey(&request).await.map_err(NoFacts::Unanswered),
                    Err(why) => Err(why),
                })
            });
        }
        let results = requests.answers().await.into_values();
        let results = results.map(|result| result.unwrap_or_else(|why| Err(NoFacts::Unanswered(why))));
        let mut found: Found = hosts.into_iter().map(|(target, _)| target).zip(results).collect();
        for (target, facts) in &mut found {
            self.agents.note(target, facts);
            // Plans then begin with an upload.
            if let Some(host) = facts.as_mut().ok().filter(|host| host.schema < SCHEMA) {
                host.agent = None;
            }
        }
        found
    }

    /// Connects a node's host, if it is not yet.
    pub(crate) async fn reach(&self, ensemble: &Ensemble, node: &Node) -> Result<(), String> {
        self.host(&Target::of(ensemble, node)).await.map(|_| ())
    }

    /// The hosts that have neither answered nor failed yet.
    pub(crate) fn awaited(&self, ensemble: &Ensemble) -> Vec<String> {
        let known = locked(&self.hosts);
        let hosts = by_host(ensemble, &ensemble.nodes).into_iter().map(|(target, _)| target);
        hosts.filter(|target| !known.contains_key(target)).map(|target| target.name().to_owned()).collect()
    }

    /// Uploads a binary or archive to a node's host. The operator's own binary becomes the host's agent.
    pub(crate) async fn upload(
        &self,
        ensemble: &Ensemble,
        node: &Node,
        program: &Program,
    ) -> Result<(), String> {
        let target = Target::of(ensemble, node);
        let base = node.paths.base();
        self.host(&target).await?.upload(&base, program).await?;
        if program.is_own {
            self.agents.set(target, program.path_below(&base));
        }
        Ok(())
    }

    /// Runs a command on a node's host.
    pub(crate) async fn run(
        &self,
        ensemble: &Ensemble,
        node: &Node,
        command: Command,
    ) -> Result<Output, String> {
        self.run_on(&Target::of(ensemble, node), command).await
    }

    /// Runs a command on a host that no inventory names yet.
    pub(crate) async fn run_on(&self, target: &Target, command: Command) -> Result<Output, String> {
        self.host(target).await?.run(command).await
    }

    /// Adds a line to the audit log of a host, below `base`.
    pub(crate) async fn note(&self, target: &Target, base: &str, line: &str) -> Result<(), String> {
        self.host(target).await?.note(base, line).await
    }

    /// The audit log of a host.
    pub(crate) async fn notes(&self, target: &Target, base: &str) -> Result<String, String> {
        self.host(target).await?.notes(base).await
    }

    /// Ends all connections.
    pub(crate) async fn close(&self) {
        let hosts = std::mem::take(&mut *locked(&self.hosts));
        let mut tasks = JoinSet::new();
        for host in hosts.into_values().flatten() {
            tasks.spawn(host.close());
        }
        tasks.join_all().await;
    }

    /// Locks these nodes host by host, all or none. An error comes with its node's name.
    pub(crate) async fn lock(
        &self,
        ensemble: &Ensemble,
        nodes: &[Node],
        who: &str,
    ) -> Result<Vec<Arc<TakenLock>>, (String, LockError)> {
        let mut locks = Vec::new();
        for (target, here) in by_host(ensemble, nodes) {
            let name = |at: usize| here.get(at).map(|n| n.name.clone()).unwrap_or_default();
            let dirs: Vec<String> = here.iter().map(|n| n.paths.dir.clone()).collect();
            let held = self.lock_host(&target, &dirs, who).await.map_err(|(at, error)| (name(at), error))?;
            let lock = Arc::new(TakenLock { dirs, who: who.to_owned(), held: held.into() });
            let mut known = locked(&self.locks);
            known.insert(target, Arc::downgrade(&lock));
            locks.push(lock);
        }
        Ok(locks)
    }

    /// Takes the lock again that a host has released by rebooting. The caller of `lock` holds the new one.
    pub(crate) async fn lock_again(&self, target: &Target) -> Result<(), LockError> {
        let Some(lock) = locked(&self.locks).get(target).and_then(Weak::upgrade) else { return Ok(()) };
        let held = self.lock_host(target, &lock.dirs, &lock.who).await.map_err(|(_, error)| error)?;
        *lock.held.lock().await = held;
        Ok(())
    }

    async fn lock_host(
        &self,
        target: &Target,
        dirs: &[String],
        who: &str,
    ) -> Result<HostLock, (usize, LockError)> {
        let host = self.host(target).await.map_err(|e| (0, LockError::Failed(e)))?;
        let dirs: Vec<&str> = dirs.iter().map(String::as_str).collect();
        let taken = tokio::time::timeout(LOCK_TIMEOUT, host.lock(&dirs, who)).await;
        taken.unwrap_or_else(|_| {
            Err((0, LockError::Failed(format!("nothing came back within {} s", LOCK_TIMEOUT.as_secs()))))
        })
    }

    /// The hosts that have released a lock which the caller still holds. Another operator may be working there.
    pub(crate) async fn lost_locks(&self, ensemble: &Ensemble, nodes: &[Node]) -> Vec<String> {
        let mut tasks = JoinSet::new();
        for (target, _) in by_host(ensemble, nodes) {
            let known = locked(&self.locks).get(&target).cloned();
            if let Some(lock) = known.and_then(|lock| lock.upgrade()) {
                tasks.spawn(async move {
                    let is_held = lock.held.lock().await.is_held().await;
                    (!is_held).then(|| target.name().to_owned())
                });
            }
        }
        let mut lost: Vec<String> = tasks.join_all().await.into_iter().flatten().collect();
        lost.sort();
        lost
    }
}

/// The nodes on each host, in the order of the first of them.
pub(crate) fn by_host<'a>(ensemble: &Ensemble, nodes: &'a [Node]) -> Vec<(Target, Vec<&'a Node>)> {
    let mut out: Vec<(Target, Vec<&Node>)> = Vec::new();
    for node in nodes {
        let target = Target::of(ensemble, node);
        match out.iter_mut().find(|(known, _)| *known == target) {
            Some((_, here)) => here.push(node),
            None => out.push((target, vec![node])),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::hosts::agent::protocol::Answer;
    use crate::hosts::transport::Reply;
    use crate::inventory::Ssh;

    /// Counts how many hosts are being connected, and how many have been at most.
    #[derive(Default)]
    struct Counting {
        now: AtomicUsize,
        most: AtomicUsize,
    }

    impl Transport for Counting {
        fn connect<'a>(
            &'a self,
            target: &'a Target,
            _: Option<Duration>,
        ) -> Reply<'a, Result<Arc<dyn Host>, NoFacts>> {
            Box::pin(async move {
                self.most.fetch_max(self.now.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                tokio::time::sleep(Duration::from_millis(1)).await;
                self.now.fetch_sub(1, Ordering::SeqCst);
                Err(NoFacts::Unreachable(target.name().to_owned()))
            })
        }

        fn ask_server<'a>(&'a self, _: &'a str, _: u16, _: Duration) -> Reply<'a, Answer> {
            Box::pin(async { Answer::None })
        }
    }

    /// Logging in to fifty hosts at once would exceed their timeouts.
    #[tokio::test(start_paused = true)]
    async fn many_hosts_are_connected_some_at_a_time() {
        let transport = Arc::new(Counting::default());
        let fleet = Arc::new(Fleet::new(transport.clone()));
        let mut tasks = JoinSet::new();
        for n in 0..50 {
            let fleet = Arc::clone(&fleet);
            let target = Target::Ssh(format!("host{n}"), Ssh::default());
            tasks.spawn(async move { fleet.host(&target).await });
        }
        let all = tasks.join_all().await;
        let tried: std::collections::BTreeSet<_> =
            all.iter().filter_map(|host| host.as_ref().err()).collect();
        assert_eq!(tried.len(), 50);
        assert_eq!(transport.most.load(Ordering::SeqCst), logins_at_once().min(50));
    }
}
