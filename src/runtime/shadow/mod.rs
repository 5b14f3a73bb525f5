//! Runs `zkctl_core::shadow`: finds the leader, and joins again when the link ends.
//!
//! Only a leader listens on its quorum port, so the shadow tries each voter's. It never connects to an election port.

mod id;
mod link;
mod watchdog;

pub use link::Credentials;
pub use watchdog::{WATCHDOG, watch};

use crate::admin::facts;
use crate::threading::lock;
use id::ShadowId;
use link::{CLOSED, Link};
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use watchdog::{HEARTBEAT_INTERVAL, STALL_TIMEOUT};
use zkctl_core::shadow::{Counts, Limits, LinkEnd, Shadow};
use zkctl_core::storage::SnapshotName;
use zkctl_proto::config::{HostPort, Member, is_loopback};
use zkctl_proto::ids::Sid;
use zkctl_proto::zxid::Zxid;

/// The pause between two rounds of attempts doubles up to this.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(5);
/// How often each voter is tried if no leader has admitted the shadow yet.
const FIRST_ROUNDS: u32 = 4;
/// How long the shadow looks for the next leader.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone, Debug, Default)]
pub struct Status {
    pub state: &'static str,
    pub counts: Counts,
    /// The last zxid and the number of znodes, if the copy is complete.
    pub copy: Option<(Zxid, usize)>,
    /// Of this process; `None` without /proc.
    pub memory_bytes: Option<u64>,
    pub cpu_seconds: Option<f64>,
}

/// What the shadow shares with the thread that prints, so that a blocked terminal does not hold it up.
#[derive(Default)]
pub struct Monitor {
    status: Mutex<Status>,
    events: Mutex<Vec<String>>,
    is_stopped: AtomicBool,
}

impl Monitor {
    pub fn status(&self) -> Status {
        let memory_bytes = facts::resident_bytes();
        let cpu_seconds = memory_bytes.map(|_| facts::process().cpu_seconds);
        Status { memory_bytes, cpu_seconds, ..lock(&self.status).clone() }
    }

    pub fn take_events(&self) -> Vec<String> {
        std::mem::take(&mut lock(&self.events))
    }

    pub fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    fn goes_on(&self) -> bool {
        !self.is_stopped.load(Ordering::Relaxed)
    }
}

pub struct Runner<'a> {
    id: ShadowId,
    shadow: Shadow,
    credentials: Credentials,
    /// The quorum ports that the caller knows. Those in the leader's list are tried after them.
    given: Vec<HostPort>,
    monitor: &'a Monitor,
    begun: Instant,
}

fn random() -> Result<u64, String> {
    getrandom::u64().map_err(|e| format!("cannot get random bytes from the kernel: {e}"))
}

impl<'a> Runner<'a> {
    pub fn new(
        given: Vec<HostPort>,
        credentials: Credentials,
        limits: Limits,
        monitor: &'a Monitor,
    ) -> Result<Runner<'a>, String> {
        let id = ShadowId::take(random()?);
        let shadow = Shadow::new(id.sid, random()?, limits);
        Ok(Runner { id, shadow, credentials, given, monitor, begun: Instant::now() })
    }

    /// Follows the ensemble until the monitor stops it. The error says why it has ended earlier.
    pub fn run(&mut self) -> Result<(), String> {
        // If memory runs out on a server's host, the kernel is to kill the shadow and not the server.
        let _ = fs::write("/proc/self/oom_score_adj", "1000");
        let (mut pause, mut deadline, mut last_leader) =
            (HEARTBEAT_INTERVAL, Instant::now() + REJOIN_TIMEOUT, None);
        for round in (1..).take_while(|_| self.monitor.goes_on()) {
            let mut refusals = String::new();
            for place in self.places() {
                let begun = Instant::now();
                if let Some(why) = self.try_leader(&place)? {
                    refusals += &format!("\n  {place}: {why}");
                    if why == CLOSED {
                        refusals += &format!("; {}", self.credentials.likely_refusal());
                    }
                    continue;
                }
                // A leader that keeps dropping the shadow is asked ever more rarely.
                if last_leader.replace(place.clone()) != Some(place) || begun.elapsed() > REJOIN_TIMEOUT {
                    pause = HEARTBEAT_INTERVAL;
                }
                deadline = Instant::now() + REJOIN_TIMEOUT;
                break;
            }
            let next_round = Instant::now() + pause;
            while self.monitor.goes_on() && Instant::now() < next_round {
                std::thread::sleep(HEARTBEAT_INTERVAL);
            }
            let is_refused = last_leader.is_none() && (round == FIRST_ROUNDS || !self.monitor.goes_on());
            if is_refused || next_round > deadline {
                return Err(format!("no leader has admitted the shadow:{refusals}"));
            }
            pause = (pause * 2).min(RETRY_DELAY_MAX);
        }
        Ok(())
    }

    fn places(&self) -> Vec<HostPort> {
        let is_local = self.given.iter().any(|place| is_loopback(&place.host));
        let mut places = self.given.clone();
        for place in self.shadow.members().voters().flat_map(Member::quorum_places) {
            // These addresses mean the leader's machine, not this one.
            let is_any = place.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
            if !is_any && (is_local || !is_loopback(&place.host)) && !places.contains(&place) {
                places.push(place);
            }
        }
        places
    }

    /// Follows the server at `place` as long as possible. Returns the reason if it has not admitted the shadow.
    fn try_leader(&mut self, place: &HostPort) -> Result<Option<String>, String> {
        self.publish(place);
        let mut link = match Link::open(place, &self.credentials) {
            Ok(link) => link,
            Err(why) => return Ok(Some(why)),
        };
        let ended = self.follow(&mut link, place);
        let (was_admitted, was_stalled) = (self.shadow.is_admitted(), link.guard.was_stalled());
        drop(link);
        self.publish(place);
        let why = match ended {
            Ok(()) => return Ok(None),
            Err(LinkEnd::Final(why)) => return Err(why),
            Err(LinkEnd::Retry(why)) => why,
        };
        if was_admitted {
            lock(&self.monitor.events).push(format!("{place}: the link has ended: {why}"));
        }
        self.shadow.on_disconnected(was_stalled)?;
        self.publish(place);
        Ok((!was_admitted).then_some(why))
    }

    fn follow(&mut self, link: &mut Link, place: &HostPort) -> Result<(), LinkEnd> {
        let (mut buffer, mut out) = (vec![0; 256 << 10], Vec::new());
        self.shadow.on_connected(self.now(), &mut out);
        while self.monitor.goes_on() || !self.shadow.finish() {
            link.send(&std::mem::take(&mut out)).map_err(LinkEnd::Retry)?;
            let (received, now) = (link.receive(&mut buffer), self.now());
            if link.guard.was_stalled() {
                let why = format!(
                    "the shadow made no progress for {} s, so the watchdog has reset its connection to the leader",
                    STALL_TIMEOUT.as_secs()
                );
                return Err(LinkEnd::Retry(why));
            }
            link.guard.beat();
            self.shadow.on_bytes(now, received.map_err(LinkEnd::Retry)?, &mut out)?;
            self.publish(place);
        }
        Ok(())
    }

    fn now(&self) -> u64 {
        self.begun.elapsed().as_millis() as u64
    }

    fn publish(&self, place: &HostPort) {
        let (mut status, state) = (lock(&self.monitor.status), self.shadow.state());
        if status.state != state && self.shadow.is_admitted() {
            lock(&self.monitor.events).push(format!("{place}: {state}"));
        }
        (status.state, status.counts) = (state, self.shadow.counts());
        status.copy = self.shadow.tree().map(|tree| (tree.last_zxid(), tree.node_count()));
    }

    pub fn sid(&self) -> Sid {
        self.id.sid
    }

    pub fn shadow(&self) -> &Shadow {
        &self.shadow
    }

    /// Writes the copy as a snapshot that only this user can read.
    pub fn keep(&mut self, directory: &Path) -> io::Result<PathBuf> {
        let tree = self.shadow.tree().ok_or(io::Error::other("no snapshot has arrived completely"))?;
        let path = directory.join(SnapshotName::plain(tree.last_zxid()).to_string());
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&path)?;
        let written =
            self.shadow.write_snapshot(|bytes| file.write_all(bytes)).and_then(|()| file.sync_all());
        if written.is_err() {
            let _ = fs::remove_file(&path);
        }
        written.map(|()| path)
    }
}
