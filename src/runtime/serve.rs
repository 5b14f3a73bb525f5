//! Reads the configuration, recovers the database, opens the ports, and runs the main loop until the server exits.

use crate::admin::audit_log::AuditLog;
use crate::admin::control_socket::ControlSocket;
use crate::admin::facts::Facts;
use crate::admin::history::History;
use crate::admin::inspector::Inspector;
use crate::disk::fs_disk::FsDisk;
use crate::disk::member_files::{MemberFiles, Record};
use crate::disk::{directories, other_servers};
use crate::failure::{ServeFailure, fail};
use crate::hot_loop::{AdminRequests, Encryption, HotLoop, Parts, Peers};
use crate::hot_loop::{oracle, threads};
use crate::http::Https;
use crate::net::relocation::Relocation;
use crate::net::{ports, ready_lines};
use crate::startup::signals::Stop;
use crate::startup::{self, ServeOptions, raise_file_limit};
use crate::startup::{accounts, memory, signals};
use crate::{container, hot_loop, http, logging};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::{Duration, Instant};
use zkctl_core::server::{Server, ServerParts};
use zkctl_gssapi::jaas::user_name;
use zkctl_proto::ids::Sid;

/// Runs a server until it exits; `Ok` if it was stopped as requested. The process should exit then: a server that was
/// stopped while it was starting, or while its disk hung, leaves threads behind.
///
/// # Errors
/// Why the server could not start or go on, with the exit code of the process.
pub fn serve(options: &ServeOptions, record: Arc<dyn Record>) -> Result<(), ServeFailure> {
    supervised(options, record, None)
}

/// Like `serve`, for a server whose data is deleted afterwards, so that it needs no warning about durability. `announce` gets
/// the address of the client port when that is open, and must not block.
///
/// # Errors
/// As for `serve`.
pub fn serve_throwaway(
    options: &ServeOptions,
    record: Arc<dyn Record>,
    announce: fn(SocketAddr),
) -> Result<(), ServeFailure> {
    supervised(options, record, Some(announce))
}

/// Only a throwaway server has `announce`.
fn supervised(
    options: &ServeOptions,
    record: Arc<dyn Record>,
    announce: Option<fn(SocketAddr)>,
) -> Result<(), ServeFailure> {
    memory::refuse_huge_pages();
    // Dropping the writers flushes the log, so this thread owns them: the server's thread may never return.
    let (keep, kept) = channel();
    let its_options = options.clone();
    let outcome = signals::supervise(move |stop| {
        let writers = logging::start(its_options.log_dir.as_deref())
            .map_err(|e| fail(format!("cannot write logs: {e}")))?;
        let _ = keep.send(writers);
        if !logging::logs_json()
            && std::env::var("ZKCTL_LOG_FORMAT").is_ok_and(|f| !matches!(&*f, "" | "text"))
        {
            logging::warn(
                "ZKCTL_LOG_FORMAT has no effect because its value is unknown; set it to text or json",
            );
        }
        run(&its_options, record, stop, announce)
    });
    let _writers = kept.try_recv();
    let outcome = outcome.map_err(fail)?;
    outcome.unwrap_or(Ok(())).inspect_err(|failure| {
        // The caller prints the reason to stderr. It must also be in the log files.
        if options.log_dir.is_some() {
            tracing::error!("{}", failure.message);
        }
    })
}

/// The directory of the control socket: the given one, else that of the container.
fn run_dir(options: &ServeOptions, zoo_cfg: &Path) -> Result<Option<PathBuf>, ServeFailure> {
    let is_used = |dir: &PathBuf| options.run_dir.as_ref().is_none_or(|given| given == dir);
    let Some(dir) = zkctl_proto::container::run_dir().filter(is_used) else {
        return Ok(options.run_dir.clone());
    };
    container::occupy(&dir, zoo_cfg).map_err(fail)?;
    Ok(Some(dir))
}

fn run(
    options: &ServeOptions,
    record: Arc<dyn Record>,
    stop: &Stop,
    announce: Option<fn(SocketAddr)>,
) -> Result<(), ServeFailure> {
    let zoo_cfg = startup::find_config(options)?;
    let run_dir = run_dir(options, &zoo_cfg)?;
    let config = startup::load(&zoo_cfg, options, announce.map(|_| "forceSync"))?;
    // Before other threads start, since it may set the environment variable that names krb5.conf.
    let authentication = accounts::read(&config)?;
    let audit = AuditLog::start(config.audit, user_name(), options.log_dir.as_deref())
        .map_err(|e| fail(format!("cannot write the audit log: {e}")))?;
    raise_file_limit();
    let (poll, waker) = hot_loop::poll_and_waker().map_err(fail)?;
    // Wrong certificates are reported before a large database is read.
    let encryption = Encryption::start(&config, &waker)?;
    let https = Https::load(&config)?;
    let dirs = directories::create(&config)?;
    let _locks = directories::lock(&dirs)?;
    // Apache ZooKeeper takes no lock, and recovery would cut off the record that it is writing.
    ports::check_client_ports(&config)?;
    other_servers::check(&dirs)?;
    record.begin().map_err(fail)?;
    let kerberos = authentication.start_kerberos(run_dir.as_deref(), &config, &waker)?;
    let settings = startup::settings(&config, authentication, &dirs)?;
    let (seed, loading) = (settings.seed, Instant::now());
    let stored = startup::recover(&config, &settings, &dirs)?;
    let load_ms = loading.elapsed().as_millis() as u64;
    let peers = Peers::start(&config, &waker).map_err(fail)?;
    let (listeners, ports_left) = ports::listen_all(&config)?;
    if let Some(announce) = announce {
        listeners.client.iter().filter_map(|(_, socket)| socket.local_addr().ok()).for_each(announce);
    }
    let began = Instant::now();
    let server = Server::new(ServerParts { settings, stored, load_ms, memory: memory::limit(&config) });
    let (inspector, inspections) = Inspector::new(&waker);
    let is_asked = config.observation.admin().is_some() || run_dir.is_some();
    let history = History::start(&inspector, &dirs, is_asked).map_err(fail)?;
    let keys = encryption.client_keys();
    http::start_all(&config, &inspector, &history, &dirs, &zoo_cfg, https, keys).map_err(fail)?;
    ready_lines::of_server(&config, &listeners);
    let member_files = MemberFiles::new(config.my_sid.unwrap_or(Sid(0)), zoo_cfg, dirs.data.clone(), record);
    let relocation = Relocation::new(&config, &listeners, ports_left, &waker).map_err(fail)?;
    let half_tick = Duration::from_millis(u64::from(config.tick_ms).div_ceil(2));
    let oracle = oracle::ask(config.oracle_path.as_deref(), half_tick, &waker).map_err(fail)?;
    let commands =
        ControlSocket::start(run_dir.as_deref(), &waker, &inspector, history, encryption.reporter());
    let make = |disk| {
        let facts = Facts::start(dirs.clone(), Arc::clone(&waker))?;
        HotLoop::new(Parts {
            poll,
            waker: Arc::clone(&waker),
            stop: stop.in_order(&waker),
            server,
            disk,
            listeners,
            began,
            peers,
            admin: AdminRequests::new(commands, inspections, facts),
            member_files: Arc::clone(&member_files),
            relocation,
            oracle,
            encryption,
            kerberos,
            io_threads: config.zkctl.fronts.map(|io_threads| io_threads as usize),
            memory: memory::watch(&config, &waker)?,
        })
    };
    let warning_after = Duration::from_millis(config.fsync_warning_ms);
    // Direct IO only makes syncs faster. Without syncs the page cache is faster.
    let disk = || FsDisk::new(dirs.clone(), config.force_sync).with_force_sync(config.force_sync);
    audit.iter().for_each(AuditLog::started);
    threads::run(disk(), disk(), warning_after, &waker, make).map_err(fail)??;
    member_files.finish();
    container::write_last_snapshot(&config, &dirs, seed);
    Ok(())
}
