//! What a seed draws: the ensemble, small constants that make rare borders common, and which faults there are.
//!
//! Every kind of fault is on or off for a whole seed (swarm testing): a fault is best seen among few others.

use harness::memory::settings::TICK_MS;
use zkctl_core::zab::Failover;
use zkctl_proto::config::MultiReadLimits;
use zkctl_proto::format::compressed::Compression;
use zkctl_proto::limits;
use zkctl_proto::prng::Prng;

/// The most events before everything heals.
pub(crate) const STEPS_MAX: u64 = 8_000;

#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub(crate) voters: u64,
    pub(crate) observers: u64,
    pub(crate) clients: u64,
    /// One client writes and all others read: a server that has no writer can only be wrong about what it shows.
    pub(crate) one_writer: bool,
    /// The first client sometimes sends hundreds of requests at once.
    pub(crate) deep_session: bool,
    /// With `auth`, clients also add identities while their earlier requests are unanswered.
    pub(crate) auth_in_pipelines: bool,
    /// Events before everything heals.
    pub(crate) steps: u64,
    /// Events between two faults of a kind, on average; 0 is none.
    pub(crate) crash_every: u64,
    pub(crate) cut_every: u64,
    pub(crate) pause_every: u64,
    /// Unauthenticated peers claim to be voters on the quorum and election ports, or say nothing there.
    pub(crate) unauthenticated_every: u64,
    pub(crate) disk_fault_every: u64,
    /// Others fill the disks, up to around the marks below which a server has little room or none.
    pub(crate) fill_every: u64,
    /// These marks, the soft one and the hard one, in bytes.
    pub(crate) marks: (u64, u64),
    /// Data and log lie on one file system.
    pub(crate) one_volume: bool,
    pub(crate) restart_every: u64,
    pub(crate) reset_every: u64,
    /// Bytes between two ends of links, on average: what is long is likelier to be cut short; 0 is none.
    pub(crate) reset_bytes: u64,
    /// All servers are restarted, one after the other has come back, in any order.
    pub(crate) rolling: bool,
    /// At last all clients go away, and nothing may be left of them.
    pub(crate) clients_go: bool,
    pub(crate) power_cuts: bool,
    pub(crate) wipes: bool,
    /// Bytes that were durable change on a stopped server.
    pub(crate) rot: bool,
    /// A small file of a stopped server rots.
    pub(crate) rot_small: bool,
    /// A file of a stopped server, or all of its log, is removed.
    pub(crate) deletes: bool,
    /// A dead server's links may end without a word.
    pub(crate) half_open: bool,
    /// One disk operation in so many is slow; 0 is none.
    pub(crate) slow_disk: u64,
    /// Links often end between a SNAP and its signature, and the bulk lane is slow. Never drawn: a mutant needs it.
    pub(crate) torn_snaps: bool,
    /// Clocks run up to a tenth too fast or too slow, and the wall clock jumps by up to a year.
    pub(crate) skew: bool,
    /// Clients are silent for longer than their sessions last.
    pub(crate) naps: bool,
    /// Clients try sessions that are not theirs, or are over.
    pub(crate) intruders: bool,
    /// Data so large that a snapshot takes several turns.
    pub(crate) big: bool,
    /// Bytes of a snapshot that one turn takes.
    pub(crate) slice: usize,
    /// Zxids of an epoch.
    pub(crate) counter_max: u32,
    /// Ticks that joining and silence may last.
    pub(crate) limits: (u64, u64),
    /// Leaders may be silent, or wait for their disks, for less than a tick.
    pub(crate) impatient: bool,
    /// For how long clients are held, and when a silent leader is given up. A number for the silence stands for its default.
    pub(crate) failover: Failover,
    /// A server may learn late that a client has left, and get its last requests late.
    pub(crate) lingering: bool,
    /// Every other client only pings, as the holder of a lock does, and any server may be cut off for long.
    pub(crate) holders: bool,
    /// Holders are cut off by a firewall that refuses connections, and resets those of the other servers.
    pub(crate) rejects: bool,
    /// Events between two times at which a server's links get a low rate, and between two series of short outages; 0 is none.
    pub(crate) throttle_every: u64,
    pub(crate) flap_every: u64,
    /// After an outage, a connection delivers nothing until its sender's next retransmission.
    pub(crate) backs_off: bool,
    /// No learner ever reaches the quorum port of the last voter.
    pub(crate) unreachable: bool,
    /// How much clients may cost in one turn of a server: as usual, or two requests.
    pub(crate) turn_work: usize,
    /// How many I/O threads each server has.
    pub(crate) io_threads: u64,
    pub(crate) snap_count: u64,
    /// The servers with odd ids ignore `snap_count`, so one of their log segments spans many of the others'.
    pub(crate) long_segments: bool,
    pub(crate) prealloc: u64,
    /// How far behind a learner may be to get a DIFF from the log on disk.
    pub(crate) snapshot_size_factor: Option<f64>,
    /// How snapshots are compressed.
    pub(crate) compression: Option<Compression>,
    pub(crate) log_bytes: Option<u64>,
    /// `multiRead.maxOps` and `multiRead.maxResponseBytes`. No answer reaches the second limit.
    pub(crate) multi_read: MultiReadLimits,
    /// Top-level znodes have metrics of their own.
    pub(crate) namespace_metrics: bool,
    /// All servers appear to each other as a release without Keeper's writes. Never drawn: the named seeds were found with those messages.
    pub(crate) hides_keeper_writes: bool,
    /// Proposals and bytes that DIFF is served from.
    pub(crate) window: (usize, usize),
    /// Events between two reconfigs to members that are drawn anew.
    pub(crate) reconfig_every: u64,
    /// The voters are in groups and have weights, which this seed decides.
    pub(crate) groups: Option<u64>,
    pub(crate) transfer_every: u64,
    /// Servers' own lists differ while this one is made an observer, or a voter, by restarts in any order.
    pub(crate) converted: Option<u64>,
    /// A server that only its own member list names.
    pub(crate) newcomer: Option<Newcomer>,
    /// The directories begin with Apache's `initialize`; else the voters must find each other new.
    pub(crate) initialised: bool,
    /// Clients prove who they are, and some znodes are not for everybody.
    pub(crate) auth: bool,
    /// Sessions are known to their own servers only, until they have an ephemeral.
    pub(crate) local_sessions: bool,
    /// Clients set quotas, and hard limits are kept.
    pub(crate) quotas: bool,
    /// The most bytes that the tree may take, on all servers.
    pub(crate) tree_limit: Option<u64>,
    /// Observers learn from followers.
    pub(crate) observer_masters: bool,
    /// Servers without a quorum would serve reads. No client accepts that, so it must not be noticed.
    pub(crate) read_only: bool,
    /// `extendedTypesEnabled`, and clients make containers and TTL znodes.
    pub(crate) expiring: bool,
    /// Clients and servers authenticate by Kerberos. Never drawn: `kerberos.rs` sets it.
    pub(crate) kerberos: bool,
    /// `reconfigEnabled`: leaders number the member list. Never drawn: `World::new` sets it.
    pub(crate) reconfig_enabled: bool,
    /// Links are not read while the server's disk lags, as in the runtime. Never drawn: `World::new` sets it.
    pub(crate) pauses_links: bool,
    /// The one of two voters that its oracle always lets decide alone. Never drawn: `with_oracle` sets it.
    pub(crate) oracle: Option<u64>,
    /// Messages arrive whole within 1 ms, no tick comes early, and a killed server stays down. Never drawn: `locks` sets it.
    pub(crate) scheduled: bool,
    /// Most clients use ClickHouse Keeper's extensions. Never drawn: `World::new` sets it for `KEEPER_SEEDS`.
    pub(crate) keeper: Option<KeeperServers>,
}

/// The servers that do not offer ClickHouse Keeper's extensions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeeperServers {
    /// This one lacks the setting.
    pub(crate) off: Option<u64>,
    /// This one is of an earlier release in about half of its lives.
    pub(crate) older: Option<u64>,
}

/// A server that is about to join: new, and named by its own list only.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Newcomer {
    pub(crate) sid: u64,
    pub(crate) votes: bool,
}

impl Options {
    pub(crate) fn draw(prng: &mut Prng) -> Options {
        let one_of = |prng: &mut Prng, choices: &[u64]| choices[prng.below(choices.len() as u64) as usize];
        let voters = one_of(prng, &[1, 3, 3, 3, 5]);
        let observers = one_of(prng, &[0, 0, 1, 2]);
        let big = prng.chance(1, 40);
        let hard = one_of(prng, &[8 << 10, 32 << 10, 32 << 10]) * if big { 50 } else { 1 };
        let converted = (voters > 1 && prng.chance(1, 8)).then(|| prng.between(1, voters + observers));
        let one_writer = prng.chance(1, 6);
        // Of their own, so that the seeds without go on as they did before.
        let mut unauthenticated_peers = Prng::new(prng.clone().next_u64().rotate_left(7));
        let mut reconfigs = Prng::new(prng.clone().next_u64().rotate_left(19));
        let mut scopes = Prng::new(prng.clone().next_u64().rotate_left(23));
        let mut log_diffs = Prng::new(prng.clone().next_u64().rotate_left(53));
        let mut compressions = Prng::new(prng.clone().next_u64().rotate_left(43));
        let mut masters = Prng::new(prng.clone().next_u64().rotate_left(13));
        let mut transfers = Prng::new(prng.clone().next_u64().rotate_left(31));
        let mut groups = Prng::new(prng.clone().next_u64().rotate_left(29));
        let mut quotas = Prng::new(prng.clone().next_u64().rotate_left(47));
        let mut patience = Prng::new(prng.clone().next_u64().rotate_left(37));
        let mut turns = Prng::new(prng.clone().next_u64().rotate_left(23));
        let mut io_threads = Prng::new(prng.clone().next_u64().rotate_left(59));
        let mut failovers = Prng::new(prng.clone().next_u64().rotate_left(11));
        let mut memory = Prng::new(prng.clone().next_u64().rotate_left(17));
        let mut depths = Prng::new(prng.clone().next_u64().rotate_left(41));
        let mut observation = Prng::new(prng.clone().next_u64().rotate_left(3));
        let hold_ms = one_of(&mut failovers, &[0, TICK_MS, 1000, 1000, 2000, 2000]);
        let silence_ms = [None, Some(300), Some(600)][failovers.below(3) as usize];
        Options {
            voters,
            observers,
            clients: if one_writer { prng.between(2, 4) } else { prng.between(1, 4) },
            one_writer,
            auth_in_pipelines: true,
            deep_session: !big && depths.chance(1, 4),
            steps: prng.between(2_000, if big { STEPS_MAX / 2 } else { STEPS_MAX }),
            crash_every: one_of(prng, &[0, 100, 300, 300, 1000, 1000]),
            cut_every: one_of(prng, &[0, 300, 1000]),
            pause_every: one_of(prng, &[0, 0, 500, 2000]),
            unauthenticated_every: one_of(&mut unauthenticated_peers, &[0, 0, 0, 30, 200]),
            disk_fault_every: one_of(prng, &[0, 0, 500, 2000]),
            fill_every: one_of(prng, &[0, 0, 0, 300, 1000]),
            marks: (3 * hard, hard),
            one_volume: prng.chance(1, 2),
            restart_every: if converted.is_some() { 400 } else { one_of(prng, &[0, 0, 500, 2000]) },
            reset_every: one_of(prng, &[100, 2000, 2000, 2000]),
            reset_bytes: one_of(prng, &[0, 0, 0, 3000, 30_000]),
            rolling: prng.chance(1, 8),
            clients_go: prng.chance(1, 6),
            power_cuts: prng.chance(2, 3),
            wipes: prng.chance(1, 4),
            rot: prng.chance(1, 4),
            rot_small: prng.chance(1, 8),
            deletes: prng.chance(1, 8),
            half_open: prng.chance(1, 3),
            slow_disk: one_of(prng, &[0, 0, 20, 4]),
            torn_snaps: false,
            kerberos: false,
            reconfig_enabled: false,
            pauses_links: false,
            oracle: None,
            scheduled: false,
            keeper: None,
            skew: prng.chance(1, 4),
            naps: prng.chance(1, 3),
            intruders: prng.chance(1, 4),
            big,
            slice: one_of(prng, &[1, 100, 1000, 512 << 10, 512 << 10]) as usize,
            counter_max: one_of(
                prng,
                &[30, 150, u64::from(u32::MAX), u64::from(u32::MAX), u64::from(u32::MAX)],
            ) as u32,
            limits: (one_of(prng, &[10, 10, 40]), one_of(prng, &[5, 5, 20])),
            snap_count: one_of(prng, &[4, 20, 100]),
            long_segments: false,
            prealloc: one_of(prng, &[0, 1 << 10, 16 << 10]),
            snapshot_size_factor: [None, Some(0.0), Some(0.0), Some(-1.0)][log_diffs.below(4) as usize],
            compression: [None, None, Some(Compression::Gzip), Some(Compression::Snappy)]
                [compressions.below(4) as usize],
            log_bytes: prng.chance(1, 3).then_some(3000),
            multi_read: MultiReadLimits {
                operations: one_of(&mut observation, &[0, 0, 0, 1, 3]) as usize,
                bytes: one_of(&mut observation, &[0, 1 << 30]) as usize,
            },
            namespace_metrics: observation.chance(1, 4),
            hides_keeper_writes: false,
            window: [(3, 1 << 20), (20, 1 << 20), (100, 2000), (50_000, 16 << 20)][prng.below(4) as usize],
            transfer_every: one_of(&mut transfers, &[0, 0, 0, 100, 600]),
            reconfig_every: one_of(&mut reconfigs, &[0, 0, 0, 100, 600]),
            groups: (voters > 1 && groups.chance(1, 8)).then(|| groups.next_u64()),
            converted,
            newcomer: None,
            initialised: prng.chance(1, 2),
            auth: prng.chance(1, 3),
            local_sessions: voters > 1 && scopes.chance(1, 6),
            quotas: quotas.chance(1, 3),
            tree_limit: (!big && memory.chance(1, 5)).then(|| memory.between(2, 6) << 10),
            observer_masters: masters.chance(1, 3),
            read_only: scopes.chance(1, 4),
            impatient: patience.chance(1, 5),
            failover: Failover { hold_ms, silence_ms },
            lingering: failovers.chance(1, 2),
            unreachable: failovers.chance(1, 8),
            holders: failovers.chance(1, 4),
            rejects: failovers.chance(1, 2),
            throttle_every: one_of(&mut failovers, &[0, 0, 500, 2000]),
            flap_every: one_of(&mut failovers, &[0, 0, 0, 2000]),
            backs_off: failovers.chance(1, 2),
            io_threads: one_of(&mut io_threads, &[0, 1, 4]),
            turn_work: if turns.chance(1, 4) { 2 << 10 } else { limits::TURN_WORK },
            // Of its own, so that the seeds without go on as they did before.
            expiring: Prng::new(!prng.clone().next_u64()).chance(1, 3),
        }
    }

    /// Without what would leave nothing to prove: beside reconfigs and groups no list changes by restarts. A server still has
    /// a local session that another one called over.
    pub(crate) fn coherent(mut self) -> Options {
        self.intruders &= !self.local_sessions;
        if self.reconfig_every > 0 || self.groups.is_some() {
            self.converted = None;
        }
        if self.impatient {
            self.failover.silence_ms = None;
        }
        // The other voters must be a majority that can lead, and for longer than a few writes.
        let loses_data = self.wipes || self.rot || self.rot_small || self.deletes;
        let is_plain = self.reconfig_every == 0 && self.groups.is_none() && self.converted.is_none();
        self.unreachable &= self.voters >= 3 && is_plain && !loses_data && self.counter_max == u32::MAX;
        self
    }

    /// Makes held clients common: leaders are lost often, and the others can elect the next one at once.
    pub(crate) fn with_many_failovers(&mut self) {
        (self.voters, self.clients, self.one_writer) = (self.voters.max(3), 4, false);
        (self.cut_every, self.crash_every, self.reset_every) = (300, 1000, self.reset_every.max(500));
        (self.wipes, self.rot, self.rot_small, self.deletes) = (false, false, false, false);
        (self.disk_fault_every, self.unauthenticated_every, self.reset_bytes) = (0, 0, 0);
        (self.big, self.skew, self.lingering, self.slice) = (false, false, true, self.slice.max(1000));
        (self.snap_count, self.compression) = (100, None);
        if self.holders {
            // A server that is cut off must serve for longer than a session lasts, and the others go on undisturbed.
            (self.limits.1, self.steps, self.counter_max, self.naps) = (20, STEPS_MAX, u32::MAX, false);
            (self.crash_every, self.reset_every, self.restart_every) = (4000, 4000, 0);
            (self.slow_disk, self.fill_every, self.rolling, self.converted) = (0, 0, false, None);
        }
        self.failover.hold_ms = self.failover.hold_ms.max(1000);
    }

    /// Two voters, whose members never change, and of which `favored` may decide alone. So it may have the only copy of a write.
    pub(crate) fn with_oracle(&mut self, favored: u64) {
        (self.voters, self.oracle) = (2, Some(favored));
        (self.reconfig_every, self.groups, self.converted) = (0, None, None);
        (self.wipes, self.rot, self.rot_small, self.deletes) = (false, false, false, false);
    }

    /// Whether learners may leave a leader before `syncLimit`.
    pub(crate) fn replaces_silent_leaders(&self) -> bool {
        self.impatient || self.failover.silence_ms.is_some()
    }

    /// Whom the ensemble lists.
    pub(crate) fn listed(&self) -> impl Iterator<Item = u64> + use<> {
        1..=self.voters + self.observers
    }

    pub(crate) fn all(&self) -> Vec<u64> {
        let mut all: Vec<u64> = self.listed().chain(self.newcomer.map(|n| n.sid)).collect();
        all.sort_unstable();
        all
    }

    /// Who votes by the list of `sid`, which knows of the conversion or not.
    pub(crate) fn voters_of(&self, sid: u64, converted: bool) -> Vec<u64> {
        let newcomer = self.newcomer.filter(|n| n.sid == sid && n.votes).map(|n| n.sid);
        let changed = self.converted.filter(|_| converted);
        let votes = |sid: &u64| (*sid <= self.voters) != (changed == Some(*sid));
        self.listed().filter(votes).chain(newcomer).collect()
    }
}
