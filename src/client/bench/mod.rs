//! A load generator: many sessions in one thread. Requests are encoded once and then copied, to save CPU time.

mod app;
mod clickhouse;
mod connection;
mod fan_out;
mod load;
mod null_server;
mod replies;
mod report;
mod requests;
pub mod scaling;
mod script;
mod socket;
mod subtree;
mod timer;
mod usage;

pub use report::{BenchReport, Latency, Opening, ServerUsage};
pub use script::Application;
pub use usage::thread_seconds;

use crate::Authentication;
use crate::routes::dial_any;
use load::Load;
use null_server::NullServer;
use rustix::process::{Resource, getrlimit};
use script::Script;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use subtree::Subtree;
use thiserror::Error;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mix {
    /// setData of random znodes.
    Set,
    /// getData of random znodes.
    Get,
    /// create of new znodes.
    Create,
    /// Nine getData for each setData.
    Mixed,
    /// Sessions that are opened and closed.
    Connect,
    /// One znode that all sessions watch is changed. An operation ends when the last of them has the event.
    Watch,
    /// Nothing: sessions only stay alive.
    Idle,
}

impl Mix {
    pub fn name(self) -> &'static str {
        match self {
            Mix::Set => "set",
            Mix::Get => "get",
            Mix::Create => "create",
            Mix::Mixed => "mixed",
            Mix::Connect => "connect",
            Mix::Watch => "watch",
            Mix::Idle => "idle",
        }
    }

    /// Whether sessions send requests one after the other, so that a rate and a pipeline make sense.
    pub fn is_stream(self) -> bool {
        matches!(self, Mix::Set | Mix::Get | Mix::Create | Mix::Mixed)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    Time(Duration),
    /// Ends after this number of operations.
    Operations(u64),
}

#[derive(Clone, Debug)]
pub struct BenchOptions {
    /// `host:port` of the servers. Sessions are distributed among them evenly. Not used with `null`.
    pub servers: Vec<String>,
    /// How to encrypt connections; `None`: not at all.
    pub tls: Option<Arc<rustls::ClientConfig>>,
    /// Number of sessions, each with its own connection.
    pub connections: usize,
    /// Largest number of requests in flight in each session.
    pub pipeline: usize,
    pub mix: Mix,
    /// Length of the data of each znode.
    pub value_bytes: usize,
    /// Number of znodes that getData and setData choose from.
    pub keys: u64,
    /// Time under load before measuring begins.
    pub warm_up: Duration,
    pub length: Length,
    /// Requests per second of all sessions together. A request is sent at its due time even if earlier ones are not
    /// answered, unless `pipeline` is reached; its latency counts from the due time. `None`: each answer is followed by
    /// the next request at once.
    pub rate: Option<u64>,
    /// Processes whose CPU time is reported.
    pub server_pids: Vec<u32>,
    /// Whether to measure the null server instead of `servers`.
    pub null: bool,
    /// Whether to keep the znodes of the run.
    pub keep: bool,
    /// Seed for choosing znodes at random.
    pub seed: u64,
    /// The caller sets this to end the run early. The znodes are deleted all the same.
    pub stop: Arc<AtomicBool>,
}

impl Default for BenchOptions {
    fn default() -> BenchOptions {
        BenchOptions {
            servers: vec!["127.0.0.1:2181".into()],
            tls: None,
            connections: 16,
            pipeline: 1,
            mix: Mix::Mixed,
            value_bytes: 1024,
            keys: 1000,
            warm_up: Duration::from_secs(1),
            length: Length::Time(Duration::from_secs(10)),
            rate: None,
            server_pids: Vec::new(),
            null: false,
            keep: false,
            seed: 1,
            stop: Arc::default(),
        }
    }
}

#[derive(Debug, Error)]
pub enum BenchError {
    #[error("{0}")]
    Option(String),
    #[error("{server}: {error}")]
    Address { server: String, error: io::Error },
    /// No session could be opened in time.
    #[error("{server}: no session within {seconds} s: {reason}")]
    NoSession {
        /// The server that was tried last.
        server: SocketAddr,
        seconds: u64,
        reason: String,
    },
    /// Servers grant some sessions and refuse the others.
    #[error(
        "only {open} of {all} sessions are open, and {server} refuses more: {reason}. By default each server accepts 60 connections \
         from one address. To lift that limit, set {}",
        zkctl_proto::container::advice(
            "`maxClientCnxns: 0` under `config` in the inventory, then run `zkctl deploy`",
            "maxClientCnxns to 0, as with ZOO_MAX_CLIENT_CNXNS"
        )
    )]
    TooMany {
        /// A server that refuses one.
        server: SocketAddr,
        open: usize,
        all: usize,
        reason: String,
    },
    /// A connection was lost, so a watch event will not arrive.
    #[error("{server}: a session lost its connection while waiting for a watch event: {reason}")]
    Lost { server: SocketAddr, reason: String },
    /// The caller has stopped the run before measuring began.
    #[error("interrupted before all sessions were open")]
    Interrupted,
    /// The znodes of the run could not be created or deleted.
    #[error("{what}: {reason}")]
    Subtree { what: String, reason: String },
    /// The CPU time of a process in `server_pids` cannot be read.
    #[error("--server-pids: cannot look at process {pid} on this host: {error}")]
    Process { pid: u32, error: io::Error },
    /// A server has violated the protocol.
    #[error("{server} does not speak the protocol: {reason}")]
    Protocol { server: SocketAddr, reason: String },
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Largest number of sessions. Each takes a file descriptor.
const CONNECTIONS_MAX: usize = 50_000;
/// File descriptors that a run needs besides those of its sessions.
const OTHER_FILES: usize = 32;
/// A session pings after this much idle time.
const PING_SECONDS: u64 = 8;
/// How long a server may take to accept a connection before the load begins.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest data that a server accepts by default, together with a path.
const VALUE_BYTES_MAX: usize = zkctl_proto::limits::JUTE_MAX_BUFFER - 1024;

fn check(options: &BenchOptions) -> Result<(), BenchError> {
    let refuse = |text: String| Err(BenchError::Option(text));
    if options.connections == 0 || options.connections > CONNECTIONS_MAX {
        return refuse(format!("connections: 1 to {CONNECTIONS_MAX}, not {}", options.connections));
    }
    // The null server's ends of the connections are in this process, too.
    let files = options.connections * (1 + usize::from(options.null)) + OTHER_FILES;
    if let Some(limit) = getrlimit(Resource::Nofile).current.filter(|limit| *limit < files as u64) {
        return refuse(format!(
            "{} connections need {files} open files, but this process is limited to {limit}; raise `ulimit -n`, or lower -c",
            options.connections
        ));
    }
    if options.pipeline == 0 {
        return refuse("a pipeline of 0 requests would send nothing; use 1 or more".into());
    }
    if options.value_bytes > VALUE_BYTES_MAX {
        let got = options.value_bytes;
        return refuse(format!(
            "{got} bytes of data: servers accept at most {VALUE_BYTES_MAX} by default (jute.maxbuffer)"
        ));
    }
    if options.keys == 0 || options.keys > requests::KEYS_MAX {
        return refuse(format!("keys: 1 to {}, not {}", requests::KEYS_MAX, options.keys));
    }
    let mix = options.mix;
    if !mix.is_stream() && (options.pipeline > 1 || options.rate.is_some()) {
        return refuse(format!("the workload {} supports neither --pipeline nor --rate", mix.name()));
    }
    if mix == Mix::Idle && matches!(options.length, Length::Operations(_)) {
        return refuse("idle sessions have no operations to count: set the duration with -t".into());
    }
    if options.rate == Some(0) {
        return refuse("a rate of 0 would send no requests".into());
    }
    if options.servers.is_empty() && !options.null {
        return refuse("no server is named".into());
    }
    Ok(())
}

/// Of several addresses of a name, the one that a client would connect to. The first one if none accepts.
fn resolve(server: &String) -> Result<SocketAddr, BenchError> {
    let address = |error| BenchError::Address { server: server.clone(), error };
    let found: Vec<SocketAddr> = server.to_socket_addrs().map_err(address)?.collect();
    let first = *found.first().ok_or_else(|| address(io::Error::other("the name has no address")))?;
    if found.len() == 1 {
        return Ok(first);
    }
    // The caller's thread may be in a runtime already.
    let dialing = std::thread::spawn(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async { tokio::time::timeout(CONNECT_TIMEOUT, dial_any(found)).await??.peer_addr() })
    });
    Ok(dialing.join().ok().and_then(io::Result::ok).unwrap_or(first))
}

/// Runs a load and returns the results. The znodes of the run are below `/zkctl-bench-<pid>`. They are deleted at the
/// end, unless `keep` is set.
///
/// # Errors
/// See `BenchError`. Error codes in answers, and lost connections under load, are not errors: the report counts them.
pub fn run(options: &BenchOptions) -> Result<BenchReport, BenchError> {
    run_authenticated(options, &Authentication::default(), None)
}

/// Like `run`, for sessions that authenticate. An `application` needs `Mix::Mixed`.
pub fn run_authenticated(
    options: &BenchOptions,
    authentication: &Authentication,
    application: Option<Application>,
) -> Result<BenchReport, BenchError> {
    check(options)?;
    let script = |root: &str| application.map(|application| Script::new(application, root, options));
    if options.null {
        let root = "/zkctl-bench-null";
        let server = NullServer::start(options.value_bytes, options.mix == Mix::Watch)?;
        let servers = [server.address];
        let report =
            Load::new(options, &servers, root, &Authentication::default(), script(root)).and_then(Load::run);
        server.stop();
        return report;
    }
    let servers = options.servers.iter().map(resolve).collect::<Result<Vec<_>, _>>()?;
    let subtree = Subtree::make(options, &servers, authentication)?;
    let script = script(&subtree.root);
    let added = script.iter().try_for_each(|script| subtree.add(script.znodes()));
    let report =
        added.and_then(|()| Load::new(options, &servers, &subtree.root, authentication, script)?.run());
    let removed = if options.keep { Ok(()) } else { subtree.remove() };
    let report = report?;
    removed.map(|()| report)
}
