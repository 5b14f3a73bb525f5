//! Resolves the host names of the other members, and keeps their last known addresses for when DNS fails.
//!
//! Every dial looks its name up again, to find a peer that has moved (ZOOKEEPER-1506). If that fails or takes long, the
//! last known addresses are dialled. A server may never have dialled its next leader, so all names are also looked up in
//! advance. Each lookup has a thread of its own, and a name has one lookup at a time.

use crate::logging;
use crate::net::addresses;
use crate::threading::{lock, spawn};
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};
use zkctl_proto::config::{HostPort, MemberList};
use zkctl_proto::ids::Sid;

/// How long a lookup may take before the last known addresses are dialled. A name server that drops queries takes 10 s.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(250);
/// The longest time between two lookups in advance. Java keeps an answer for as long.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// The shortest time between them, so that a flood of connections causes no flood of queries.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_millis(500);

type Names = Mutex<BTreeMap<String, Arc<Name>>>;

pub(crate) struct PeerNames {
    me: Option<Sid>,
    names: Arc<Names>,
    refresh: SyncSender<()>,
}

impl PeerNames {
    /// Starts the thread that looks the names of these members up in advance.
    pub(crate) fn start(me: Option<Sid>, members: &MemberList) -> io::Result<PeerNames> {
        let (refresh, requests) = sync_channel(1);
        let peers = PeerNames { me, names: Arc::default(), refresh };
        let names = Arc::clone(&peers.names);
        spawn("names", move || {
            while requests.recv_timeout(REFRESH_INTERVAL) != Err(RecvTimeoutError::Disconnected) {
                let all: Vec<_> = lock(&names).values().cloned().collect();
                all.iter().for_each(Name::look_up);
                thread::sleep(REFRESH_INTERVAL_MIN);
            }
        })?;
        peers.follow(members);
        Ok(peers)
    }

    /// Looks up the names of a new member list, and forgets all others.
    pub(crate) fn follow(&self, list: &MemberList) {
        let others = list.members.iter().filter(|member| Some(member.sid) != self.me);
        let hosts: Vec<_> =
            others.flat_map(|member| &member.addresses).map(|address| &address.host).collect();
        lock(&self.names).retain(|host, _| hosts.contains(&host));
        hosts.into_iter().for_each(|host| drop(self.name(host)));
        self.refresh();
    }

    /// Has all names looked up soon. A peer that connects may be new in DNS, or have moved.
    pub(crate) fn refresh(&self) {
        // Fails if a request is waiting already.
        let _ = self.refresh.try_send(());
    }

    fn name(&self, host: &str) -> Arc<Name> {
        Arc::clone(lock(&self.names).entry(host.into()).or_insert_with(|| Name::new(host)))
    }

    /// A function that returns the addresses to dial for these places. It blocks, so another thread must call it.
    pub(crate) fn resolver(&self, places: &[HostPort]) -> impl FnOnce() -> Vec<SocketAddr> + use<> {
        let places: Vec<_> = places.iter().map(|place| (self.name(&place.host), place.port)).collect();
        move || {
            places.iter().for_each(|(name, _)| name.look_up());
            let has_any = places.iter().any(|(name, _)| !lock(&name.state).known.is_empty());
            places.iter().flat_map(|(name, port)| name.addresses(*port, has_any)).collect()
        }
    }
}

struct Name {
    host: String,
    state: Mutex<State>,
    /// Notified when a lookup has finished.
    finished: Condvar,
}

#[derive(Default)]
struct State {
    /// The result of the last lookup that succeeded, with port 0.
    known: Vec<SocketAddr>,
    /// When the lookup began that has not finished yet.
    pending: Option<Instant>,
    /// What the log has last said to be wrong. It is not repeated until the name has resolved.
    trouble: Option<String>,
}

impl Name {
    fn new(host: &str) -> Arc<Name> {
        let known = host.parse().map(|ip| SocketAddr::new(ip, 0)).into_iter().collect();
        let state = Mutex::new(State { known, ..State::default() });
        Arc::new(Name { host: host.into(), state, finished: Condvar::new() })
    }

    /// Begins a lookup, unless one is pending or the host is an address.
    fn look_up(self: &Arc<Name>) {
        let mut state = lock(&self.state);
        if state.pending.is_none() && self.host.parse::<IpAddr>().is_err() {
            let (name, began) = (Arc::clone(self), Instant::now());
            let look_up = move || name.finish(addresses::of(&name.host, 0), began.elapsed());
            state.pending = spawn("lookup", look_up).ok().map(|_| began);
        }
    }

    fn finish(&self, result: io::Result<Vec<SocketAddr>>, took: Duration) {
        let mut state = lock(&self.state);
        state.pending = None;
        match result {
            Ok(found) => {
                state.known = found;
                if took < LOOKUP_TIMEOUT && state.trouble.take().is_some() {
                    tracing::info!("the name {} resolves again, to {}", self.host, state.known[0].ip());
                }
            }
            Err(error) => state.report(error.to_string()),
        }
        self.finished.notify_all();
    }

    /// Waits for the pending lookup; with `has_fallback` only while it is younger than `LOOKUP_TIMEOUT`.
    fn addresses(&self, port: u16, has_fallback: bool) -> Vec<SocketAddr> {
        let mut state = lock(&self.state);
        if let Some(began) = state.pending {
            let timeout =
                if has_fallback { LOOKUP_TIMEOUT.saturating_sub(began.elapsed()) } else { Duration::MAX };
            let waited =
                self.finished.wait_timeout_while(state, timeout, |state| state.pending == Some(began));
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
            if state.pending == Some(began) && state.trouble.is_none() {
                state.report(format!(
                    "the name {} does not resolve within {} ms",
                    self.host,
                    LOOKUP_TIMEOUT.as_millis()
                ));
            }
        }
        let mut addresses = state.known.clone();
        addresses.iter_mut().for_each(|address| address.set_port(port));
        addresses
    }
}

impl State {
    fn report(&mut self, trouble: String) {
        if self.trouble.as_ref() == Some(&trouble) {
            return;
        }
        logging::warn(&match self.known.first() {
            Some(last) => format!("{trouble}; its last known address {} is used", last.ip()),
            None => format!("{trouble}; this server cannot connect to that address until the name resolves"),
        });
        self.trouble = Some(trouble);
    }
}
