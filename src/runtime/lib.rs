//! Runs a server: everything that needs sockets, files, threads or clocks is here. All decisions are made in `server`.
//!
//! `Database` is for files on which no server runs.
//!
//! `serve` reads the configuration, recovers the database, opens the ports, and runs the main loop until the server
//! exits.

mod accounts;
mod addresses;
mod audit_log;
mod database;
mod direct_log;
mod facts;
mod fronts;
mod fs_disk;
mod history;
mod hot_loop;
mod http;
mod inspector;
mod logging;
mod mailbox;
mod member_files;
mod oracle;
mod order_socket;
mod places;
mod relocation;
mod signals;
mod sockets;
mod startup;
mod streams;
mod sync;
mod threads;
mod tls;

pub use database::{Database, Until};
pub use startup::raise_file_limit;
pub use startup::{ServeFailure, exit_code};

use audit_log::AuditLog;
use facts::Facts;
use fs_disk::FsDisk;
use history::History;
use hot_loop::{Encryption, Exit, HotLoop, Parts};
use http::Https;
use inspector::Inspector;
use member_files::MemberFiles;
use order_socket::OrderSocket;
use relocation::Relocation;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};
use zkctl_core::server::Server;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;

/// Command-line options of `zkctl serve`.
#[derive(Clone, Debug, Default)]
pub struct ServeOptions {
    /// Path of zoo.cfg. `None`: `conf/zoo.cfg` in the working directory or beside the program's directory.
    pub config: Option<PathBuf>,
    /// Directory for log files. `None`: log to stderr.
    pub log_dir: Option<PathBuf>,
    /// Properties given as `-D name=value`.
    pub defines: Vec<(String, String)>,
    /// Directory for the socket on which the server takes orders. `None`: it takes none.
    pub run_dir: Option<PathBuf>,
}

/// Where it is recorded, for the operator's side, that this server runs.
pub trait Record: Send + Sync {
    /// The directories are locked, and no file of the database has been read yet.
    ///
    /// # Errors
    /// Why the server must not start.
    fn begin(&self) -> Result<(), String>;

    /// A reconfig has changed the members. This is server `me`.
    ///
    /// # Errors
    /// Why that is not recorded.
    fn members(&self, me: Sid, list: &MemberList) -> Result<(), String>;
}

/// Runs a server until it exits; `Ok` if it was stopped as requested.
///
/// # Errors
/// Why the server could not start or go on, with the exit code of the process.
pub fn serve(options: &ServeOptions, record: Arc<dyn Record>) -> Result<(), ServeFailure> {
    let _writers = logging::start(options.log_dir.as_deref())
        .map_err(|e| ServeFailure::new(exit_code::ERROR, format!("cannot write logs: {e}")))?;
    run(options, record).inspect_err(|failure| {
        // The caller prints the reason to stderr. It must also be in the log files.
        if options.log_dir.is_some() {
            tracing::error!("{}", failure.message);
        }
    })
}

fn run(options: &ServeOptions, record: Arc<dyn Record>) -> Result<(), ServeFailure> {
    let zoo_cfg = startup::find_config(options)?;
    let config = startup::load(&zoo_cfg, options)?;
    let audit = AuditLog::start(config.audit, startup::user_name(), options.log_dir.as_deref())
        .map_err(|e| ServeFailure::new(exit_code::ERROR, format!("cannot write the audit log: {e}")))?;
    raise_file_limit();
    let io = |e: std::io::Error| ServeFailure::new(exit_code::ERROR, e.to_string());
    let (poll, waker) = hot_loop::poll_and_waker().map_err(io)?;
    // Wrong certificates are reported before a large database is read.
    let encryption = Encryption::start(&config, &waker)?;
    let https = Https::load(&config)?;
    let dirs = startup::directories(&config)?;
    let _locks = startup::lock(&dirs)?;
    record.begin().map_err(|message| ServeFailure::new(exit_code::ERROR, message))?;
    let loading = Instant::now();
    let (recovered, seed) = startup::recover(&config, &dirs)?;
    let (loaded_in, txns) = (loading.elapsed().as_millis() as u64, recovered.replayed.txns);
    for note in &recovered.notes {
        logging::warn(note);
    }
    let listeners = startup::listen_all(&config)?;
    let began = Instant::now();
    let stop = Arc::new(AtomicBool::new(false));
    signals::stop_on_signals(&stop, &waker).map_err(io)?;
    let dial_timeouts =
        [config.multi_address_ms, config.cnx_timeout_ms].map(|ms| Duration::from_millis(ms.into()));
    let parts = startup::server_parts(&config, recovered, seed, &dirs)?;
    let server = Server::new(parts).with_disk_space_marks(startup::disk_space_marks(&config));
    let server = server.loaded_in(loaded_in, txns);
    let (inspector, looks) = Inspector::new(&waker);
    let is_asked = config.observation.admin().is_some() || options.run_dir.is_some();
    let history = History::start(&inspector, is_asked).map_err(io)?;
    let keys = encryption.client_keys();
    http::start_all(&config, &inspector, &history, &dirs, &zoo_cfg, https, keys).map_err(io)?;
    let member_files = MemberFiles::new(config.my_sid.unwrap_or(Sid(0)), zoo_cfg, record);
    let relocation = Relocation::new(&config, &listeners, &waker);
    let half_tick = Duration::from_millis(u64::from(config.tick_ms).div_ceil(2));
    let oracle = oracle::ask(config.oracle_path.as_deref(), half_tick, &waker).map_err(io)?;
    let orders = OrderSocket::start(options.run_dir.as_deref(), &waker, &inspector, history);
    let make = |disk| {
        let facts = Facts::start(dirs.clone(), Arc::clone(&waker))?;
        let waker = Arc::clone(&waker);
        HotLoop::new(Parts {
            poll,
            waker,
            server,
            disk,
            listeners,
            began,
            stop,
            dial_timeouts,
            facts,
            member_files,
            relocation,
            oracle,
            orders,
            encryption,
            looks,
            fronts: config.zkctl.fronts.map(|fronts| fronts as usize),
        })
    };
    let warning_after = Duration::from_millis(config.fsync_warning_ms);
    // Direct IO only makes syncs faster. Without syncs the page cache is faster.
    let disk = || FsDisk::new(dirs.clone(), config.force_sync);
    audit.iter().for_each(AuditLog::started);
    match threads::run(disk(), disk(), warning_after, &waker, make).map_err(io)? {
        Exit { code: 0, .. } => Ok(()),
        Exit { code, reason } => Err(ServeFailure::new(code, reason)),
    }
}

/// Whether an error means that the process or the machine has no file descriptor left. The operation can be repeated
/// later, when connections have closed.
fn is_out_of_files(error: &std::io::Error) -> bool {
    use rustix::io::Errno;
    [Errno::MFILE, Errno::NFILE].iter().any(|e| error.raw_os_error() == Some(e.raw_os_error()))
}

/// Opens a listening socket. SO_REUSEADDR lets a restarted server bind the port immediately. With `is_one_of_several` the
/// machine may get the address later: one of its networks may be down.
fn listen(address: SocketAddr, backlog: i32, is_one_of_several: bool) -> std::io::Result<TcpListener> {
    use rustix::net::{AddressFamily, SocketType, bind, listen, socket, sockopt};
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let fd = socket(family, SocketType::STREAM, None)?;
    rustix::io::fcntl_setfd(&fd, rustix::io::FdFlags::CLOEXEC)?;
    sockopt::set_socket_reuseaddr(&fd, true)?;
    if address.is_ipv6() {
        // Like Java, accept IPv4 connections on the IPv6 socket as well.
        sockopt::set_ipv6_v6only(&fd, false)?;
    }
    match bind(&fd, &address) {
        Err(rustix::io::Errno::ADDRNOTAVAIL) if is_one_of_several => {
            logging::warn(&format!(
                "{address} is not an address of this machine now; others are used until it is"
            ));
            match address {
                SocketAddr::V4(_) => sockopt::set_ip_freebind(&fd, true)?,
                SocketAddr::V6(_) => sockopt::set_ipv6_freebind(&fd, true)?,
            }
            bind(&fd, &address)?;
        }
        bound => bound?,
    }
    listen(&fd, backlog)?;
    let listener = TcpListener::from(fd);
    listener.set_nonblocking(true)?;
    Ok(listener)
}
