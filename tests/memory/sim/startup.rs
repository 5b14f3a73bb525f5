//! Starts a server as the runtime does: from a configuration that the seed has drawn, and from what its disk holds.

use crate::invariants::{Check, no_false_alarm};
use crate::kerberos::{self, Gss};
use crate::world::{SimEvent, World};
use harness::history::model::NEVER_USED_MS;
use harness::memory::settings::{self, OBSERVERS, TICK_MS};
use std::collections::VecDeque;
use zkctl_core::server::{Environment, Server, ServerParts, Settings, StartError, StoredState};
use zkctl_core::storage::{Dir, Disk, DiskSpaceThresholds, Lane};
use zkctl_proto::config::{Autopurge, ServerConfig};

impl World {
    /// What the server's zoo.cfg says.
    fn config(&self, sid: u64) -> ServerConfig {
        let (options, node) = (&self.options, &self.nodes[&sid]);
        let mut config = settings::config(sid as i64, node.configured.clone());
        config.standalone_enabled = config.members.members.len() > 1;
        (config.init_limit, config.sync_limit) = (options.limits.0 as u32, options.limits.1 as u32);
        config.reconfig_enabled = options.reconfig_enabled;
        config.observer_master_port = options.observer_masters.then_some(OBSERVERS);
        config.oracle_path = options.oracle.map(|_| "oracle".into());
        config.enforce_quota = options.quotas;
        (config.local_sessions, config.upgrade_local_sessions) = (options.local_sessions, true);
        config.read_only_mode = options.read_only;
        config.extended_types = options.expiring;
        config.containers.never_used_ms = NEVER_USED_MS;
        config.multi_read = options.multi_read;
        config.snap_count = (!options.long_segments || sid.is_multiple_of(2)).then_some(options.snap_count);
        config.snapshot_size_factor = options.snapshot_size_factor;
        config.snapshot_compression = options.compression;
        config.prealloc_bytes = options.prealloc;
        config.autopurge = Autopurge { retain: 3, interval_ms: 400 };
        config.zkctl.election_hold_ms = Some(options.failover.hold_ms);
        config.zkctl.leader_silence_ms = options.impatient.then_some(TICK_MS * 3 / 4);
        config.zkctl.leader_silence_is_off = options.failover.silence_ms.is_none();
        config.zkctl.keeper_extensions =
            options.keeper.is_some_and(|servers| servers.off != Some(sid)) && !node.is_earlier_release;
        config
    }

    fn settings(&self, sid: u64) -> Settings {
        let (options, mut config) = (&self.options, self.config(sid));
        let mut environment =
            Environment { wall_ms: 1_000_000 + self.now as i64, ..settings::environment(sid) };
        if options.kerberos {
            kerberos::enable(&mut config, &mut environment);
        }
        let mut settings = settings::settings(&config, environment);
        // Sizes and times that are smaller than zoo.cfg can make them, so that their borders are reached often.
        (settings.slice, settings.turn_work) = (options.slice, options.turn_work);
        settings.storage.index_spacing = options.slice as u64;
        (settings.zab.window, settings.zab.counter_max) = (options.window, options.counter_max);
        if !options.impatient {
            settings.zab.failover.silence_ms =
                settings.zab.failover.silence_ms.and(options.failover.silence_ms);
        }
        let (soft, hard) = options.marks;
        settings.storage.disk_space = DiskSpaceThresholds { soft: Some(soft), hard: Some(hard) };
        (settings.storage.log_bytes, settings.storage.seed) = (options.log_bytes, sid + self.now);
        settings.namespaces_max = usize::from(options.namespace_metrics);
        settings
    }

    pub(crate) fn start(&mut self, sid: u64) -> Check {
        if self.nodes[&sid].server.is_some() {
            return Ok(());
        }
        let configured = self.members(sid, self.nodes[&sid].knows);
        let is_older = self.options.keeper.is_some_and(|servers| servers.older == Some(sid));
        let node = self.nodes.get_mut(&sid).unwrap();
        (node.stopping, node.paused_until, node.configured) = (false, 0, configured);
        node.is_earlier_release = self.options.hides_keeper_writes || is_older && self.prng.chance(1, 2);
        let (settings, memory) = (self.settings(sid), self.memory_limit(sid));
        let node = self.nodes.get_mut(&sid).unwrap();
        let stored = match StoredState::read(&mut node.disk, &settings) {
            Ok(stored) => stored,
            Err(error) => return self.on_start_failed(sid, &error),
        };
        let database = &stored.database;
        no_false_alarm::check(sid, node.corrupt, &mut node.disk, &database.notes)?;
        node.life += 1;
        (node.began, node.gss) = (self.now, Gss::default());
        node.lanes = [(Lane::Log, VecDeque::new()), (Lane::Bulk, VecDeque::new())].into();
        (node.tick_at, node.learner_port) = (None, None);
        let note = format!(
            "{sid} starts at {}, {:?} {}",
            database.zab.last,
            database.zab.trust,
            database.notes.join("; ")
        );
        if database.zab.is_copy {
            // Its currentEpoch may have been lowered.
            self.invariants.forget(sid);
        }
        let mut server = Server::new(ServerParts { settings, stored, load_ms: 0, memory });
        node.io_threads = (0..self.options.io_threads).map(|_| server.add_reader()).collect();
        let mut actions = Vec::new();
        server.start(self.clock(sid), &mut actions);
        self.nodes.get_mut(&sid).unwrap().server = Some(server);
        self.note(note);
        self.carry_out(sid, actions)?;
        self.settle(sid)
    }

    /// Only a fault of the disk may keep a server from starting. It then starts again.
    fn on_start_failed(&mut self, sid: u64, error: &StartError) -> Check {
        let disk = &mut self.nodes.get_mut(&sid).unwrap().disk;
        let reason = match error {
            StartError::Disk(error) => error.to_string(),
            other => format!("{other:?}"),
        };
        if disk.explains(&reason) {
            disk.kill();
            self.count("disk failed while starting");
        } else if disk.dead {
            disk.crash(&mut self.prng.split());
            self.count("power cut while starting");
        } else {
            let files: Vec<_> = [Dir::Data, Dir::Log].map(|dir| disk.list(dir).unwrap_or_default()).concat();
            return Err(format!("server {sid} cannot start: {reason}\nfiles: {files:?}"));
        }
        self.after(50, SimEvent::Start(sid));
        Ok(())
    }
}
