//! Runs one schedule in the world of the random seeds, whose checks see every step.
//!
//! The holder takes the lock, the moves are made, and the servers come to rest. Then all faults end, and the ensemble must recover.

use super::bounds::SYNC_LIMIT;
use super::clients::Contender;
use super::faults::LastingFaults;
use super::moments::{MomentFinder, running_deadlines};
use super::schedule::{Deadline, Fault, LEADER, Moment, Move, Schedule, Setup};
use crate::invariants::{Check, convergence};
use crate::options::Options;
use crate::text_of;
use crate::world::World;
use harness::memory::settings::TICK_MS;
use std::panic::{self, AssertUnwindSafe};
use zkctl_core::server::Server;
use zkctl_core::zab::Failover;
use zkctl_proto::ids::SessionId;
use zkctl_proto::limits;

const SYNC_MS: u64 = SYNC_LIMIT * TICK_MS;
/// How often the clients act, and the servers' deadlines are read.
const TURN_MS: u64 = 10;
/// The interval between PINGs.
const PING_MS: u64 = TICK_MS / 4;
/// The longest wait for a moment, or for the servers' rest. `DeadClient` allows less time after an election.
const WAIT_MS: u64 = 8 * SYNC_MS;
/// The longest time that an ensemble without faults may need to serve everybody.
const RECOVERY_MS: u64 = 20 * SYNC_MS;

/// What a schedule that holds has shown.
pub(super) struct Passed {
    /// The moments that came after the last move.
    pub(super) moments: Vec<Moment>,
    /// The holder has lost its first session.
    pub(super) has_expired: bool,
    /// A server has kept its clients through an election.
    pub(super) has_held: bool,
}

pub(super) struct Violation {
    /// Begins with the name of the check.
    pub(super) error: String,
    /// The schedule, its last events, and the error.
    pub(super) story: String,
}

pub(super) fn run(schedule: &Schedule) -> Result<Passed, Violation> {
    let mut world = new_world(schedule.setup);
    let played =
        panic::catch_unwind(AssertUnwindSafe(|| Run::begin(&mut world, schedule.setup)?.play(schedule)));
    played.unwrap_or_else(|panic| Err(format!("Assertion: {}", text_of(&*panic)))).map_err(|error| {
        let log = Vec::from(world.log).join("\n");
        Violation { story: format!("{log}\n{:>8} {error}\n{schedule}", world.now), error }
    })
}

/// Turns off all that a seed draws beside the faults, which only `World::fault` would cause.
fn make_plain(options: &mut Options) {
    (options.groups, options.converted, options.tree_limit, options.compression) = (None, None, None, None);
    (options.skew, options.lingering, options.unreachable, options.backs_off) = (false, false, false, false);
    (options.auth, options.intruders, options.quotas, options.expiring) = (false, false, false, false);
    (options.local_sessions, options.observer_masters, options.read_only) = (false, false, false);
    (options.impatient, options.half_open) = (false, false);
    (options.slow_disk, options.reset_bytes, options.io_threads, options.clients) = (0, 0, 0, 0);
    (options.snap_count, options.prealloc, options.log_bytes) = (1000, 0, None);
    (options.slice, options.turn_work, options.window) = (512 << 10, limits::TURN_WORK, (100, 1 << 20));
    (options.counter_max, options.snapshot_size_factor) = (u32::MAX, None);
    (options.initialised, options.scheduled) = (true, true);
}

fn new_world(setup: Setup) -> World {
    let mut world = World::changed(setup.seed, |options| {
        make_plain(options);
        (options.voters, options.observers) = (LEADER, setup.servers - LEADER);
        options.limits = (2 * SYNC_LIMIT, SYNC_LIMIT);
        options.failover = Failover { hold_ms: TICK_MS, silence_ms: setup.silence_ms };
    });
    for (sid, rate) in (1..=setup.servers).zip(setup.rates) {
        world.nodes.get_mut(&sid).unwrap().rate = rate;
    }
    world
}

/// The running server that leads the latest epoch.
fn leader(world: &World) -> Option<&Server> {
    let running = world.nodes.values().filter(|node| world.paused(node.sid).is_none());
    let leaders =
        running.filter_map(|node| node.server.as_ref()).filter(|s| s.zab().leading_epoch().is_some());
    leaders.max_by_key(|server| server.zab().leading_epoch())
}

struct Run<'a> {
    world: &'a mut World,
    /// The holder, and then its rival.
    contenders: Vec<Contender>,
    /// The session with which the holder has taken the lock.
    session: SessionId,
    faults: LastingFaults,
    finder: MomentFinder,
    running: Vec<(Deadline, u64)>,
    last_move_at: u64,
}

impl Run<'_> {
    /// Brings the world to where the holder has the lock, and the rival waits for it.
    fn begin(world: &mut World, setup: Setup) -> Result<Run<'_>, String> {
        let mut run = Run {
            world,
            contenders: Vec::new(),
            session: SessionId(0),
            faults: LastingFaults::default(),
            finder: MomentFinder::default(),
            running: Vec::new(),
            last_move_at: 0,
        };
        run.until("the ensemble does not begin to serve", |run| convergence::is_equal(run.world))?;
        assert_eq!(leader(run.world).map(|server| server.sid().0 as u64), Some(LEADER));
        for mut contender in [Contender::holder(setup), Contender::rival(setup)] {
            contender.enter(run.world, setup.timeout_ms)?;
            run.contenders.push(contender);
            run.until("a client is not served before the first fault", Run::is_well)?;
        }
        run.session = run.contenders[0].session(run.world);
        run.world.run_until(run.world.now + PING_MS + setup.seed % PING_MS)?;
        Ok(run)
    }

    fn play(mut self, schedule: &Schedule) -> Result<Passed, String> {
        for &(moment, next) in &schedule.moves {
            self.wait_for(moment)?;
            self.make(moment, next)?;
        }
        let moments = self.come_to_rest()?;
        self.world.note("all faults end".into());
        self.faults.end_all(self.world)?;
        self.until(
            "a healed ensemble does not serve its clients, or the lock has no live holder",
            Run::is_well,
        )?;
        let has_expired = leader(self.world).is_some_and(|leader| !leader.sessions().contains(self.session));
        Ok(Passed { moments, has_expired, has_held: self.world.observed.holds > 0 })
    }

    /// Goes on to the clients' next turn or to the next moment. Returns the moments that have come.
    fn advance(&mut self) -> Result<Vec<Moment>, String> {
        let now = self.world.now;
        let next_moment_at = self.finder.next_at(&self.running).unwrap_or(u64::MAX);
        self.world.run_until(next_moment_at.clamp(now + 1, now + TURN_MS))?;
        for contender in &mut self.contenders {
            contender.take_turn(self.world)?;
        }
        self.running = running_deadlines(self.world, self.session);
        Ok(self.finder.take_due(self.world.now, &self.running))
    }

    fn until(&mut self, failure: &str, is_reached: fn(&Self) -> bool) -> Check {
        let limit = self.world.now + RECOVERY_MS;
        while !is_reached(self) {
            self.advance()?;
            if self.world.now > limit {
                return Err(format!("Liveness: {failure}"));
            }
        }
        Ok(())
    }

    fn wait_for(&mut self, moment: Moment) -> Check {
        while moment != Moment::AtOnce && !self.advance()?.contains(&moment) {
            if self.world.now > self.last_move_at + WAIT_MS {
                return Err(format!("Schedule: the moment {moment:?} does not come"));
            }
        }
        Ok(())
    }

    fn make(&mut self, moment: Moment, next: Move) -> Check {
        self.world.note(format!("{moment:?}: {next:?}"));
        self.last_move_at = self.world.now;
        match next {
            Move::Begin(Fault::HolderDies) => self.contenders[0].die(self.world),
            Move::Begin(fault) => self.faults.begin(self.world, fault),
            Move::End(fault) => self.faults.end(self.world, fault),
        }
    }

    /// Returns the moments on the way.
    fn come_to_rest(&mut self) -> Result<Vec<Moment>, String> {
        let mut moments = Vec::new();
        loop {
            for moment in self.advance()? {
                if !moments.contains(&moment) {
                    moments.push(moment);
                }
            }
            if self.is_at_rest() || self.world.now >= self.last_move_at + WAIT_MS {
                return Ok(moments);
            }
        }
    }

    /// Whether no further deadline is to be expected: each lease has been renewed since the last move or deadline, no client is held,
    /// and the holder is served or its session is over. Without a leader, the servers get the time of a lease to elect one.
    fn is_at_rest(&self) -> bool {
        let changed_at = self.last_move_at.max(self.finder.last_deadline_at());
        let Some(leader) = leader(self.world) else {
            return self.running.is_empty() && self.world.now > changed_at + SYNC_MS;
        };
        let is_renewed =
            |sid: u64, end: u64| end > changed_at + TURN_MS + SYNC_MS * 1000 / self.world.nodes[&sid].rate;
        let is_running_out = |&(deadline, at): &(Deadline, u64)| match deadline {
            Deadline::Lease(sid) | Deadline::Grant(sid) => !is_renewed(sid, at),
            Deadline::Hold(_) => true,
            Deadline::Silence(_) | Deadline::Expiry(_) => false,
        };
        let has_lease = |sid: u64| self.running.iter().any(|(deadline, _)| *deadline == Deadline::Lease(sid));
        let is_holder_served = self.contenders[0].served_by(self.world).is_some_and(has_lease);
        !self.running.iter().any(is_running_out)
            && (is_holder_served || !leader.sessions().contains(self.session))
    }

    /// Whether all servers serve the same tree, all live clients are served, and one of them has the lock.
    fn is_well(&self) -> bool {
        let world = &*self.world;
        let live = || self.contenders.iter().filter(|contender| !contender.is_dead);
        live().all(|contender| contender.served_by(world).is_some())
            && leader(world)
                .is_some_and(|leader| live().any(|contender| contender.has_lock_at(world, leader)))
            && world.nodes.values().all(|node| !node.stopping)
            && convergence::is_equal(world)
    }
}
