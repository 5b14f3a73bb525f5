//! `Client`, the handle through which callers send requests: how long a call waits for a connection, and which calls
//! are repeated after a loss.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout, timeout_at};

use super::driver::{Answer, Driver, Event, Link, Operation, QUEUED_REQUESTS_MAX, Request};
use super::error::ClientError;
use super::sasl::{Authentication, Sasl};
use super::servers::ServerList;
use super::stream::Tls;
use super::watches::SharedWatches;
use zkctl_proto::wire::connect::{PASSWORD_LEN, PROBE_MARK};
use zkctl_proto::wire::opcode::OpCode;

#[derive(Clone, Debug)]
pub struct Options {
    /// The session timeout to ask for.
    pub session: Duration,
    /// How long one attempt to connect may take.
    pub connect: Duration,
    /// The pause between attempts.
    pub retry: Duration,
    /// For `Client::connect`: how long it tries to open the session. For `Client::open`: how long each call waits for a
    /// connection.
    pub open: Duration,
    /// Whether to accept a server that has no connection to a quorum and answers reads only.
    pub read_only: bool,
    /// How to encrypt the connections; `None`: not at all.
    pub tls: Option<Tls>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            session: Duration::from_secs(10),
            connect: Duration::from_secs(2),
            retry: Duration::from_millis(5),
            open: Duration::from_secs(10),
            read_only: false,
            tls: None,
        }
    }
}

/// Receives the events of a client. The channel is unbounded, since waiting for room in it would delay pings.
pub type Events = mpsc::UnboundedReceiver<Event>;

/// A handle to a client. All clones use the same connection and session.
#[derive(Clone, Debug)]
pub struct Client {
    requests: mpsc::Sender<Request>,
    link: watch::Receiver<Link>,
    session: i64,
    /// Prepended to every path.
    pub(super) chroot: Arc<str>,
    pub(super) watches: SharedWatches,
    /// How long a call waits for a connection. `None` for a client that ends with its session.
    connection_wait: Option<Duration>,
    /// The shortest time that an answer has taken, in microseconds; `u64::MAX` before the first.
    round_trip_us: Arc<AtomicU64>,
}

/// Why no session was opened.
#[derive(Debug)]
pub struct ConnectFailure {
    pub error: ClientError,
    /// Whether the last server closed the connection instead of answering the handshake, as a server that takes no clients does.
    pub refuses_sessions: bool,
}

/// `Client::connect_as` for probes: a failure has a cause that `ClientError` has only as text, and zkctl's servers log the
/// session only if it changes a znode.
pub async fn connect_with_cause(
    servers: Vec<(String, u16)>,
    options: Options,
    sasl: Option<Sasl>,
) -> Result<Client, ConnectFailure> {
    open_session(servers, options, sasl, PROBE_MARK).await
}

async fn open_session(
    servers: Vec<(String, u16)>,
    options: Options,
    sasl: Option<Sasl>,
    password: [u8; PASSWORD_LEN],
) -> Result<Client, ConnectFailure> {
    let (state, link) = watch::channel(Link::Connecting("no server was tried yet".into()));
    let watches = SharedWatches::default();
    let open = options.open;
    let mut driver = Driver::new(servers, options, state, watches.clone());
    (driver.sasl, driver.identity.password) = (sasl, password);
    let attached =
        timeout(open, driver.attach()).await.unwrap_or_else(|_| Err(timed_out(open, &link.borrow())));
    let stream =
        attached.map_err(|error| ConnectFailure { error, refuses_sessions: driver.refuses_sessions })?;
    let (requests, queue) = mpsc::channel(QUEUED_REQUESTS_MAX);
    let session = driver.identity.session;
    driver.spawn(Some(stream), queue);
    let round_trip_us = Arc::new(AtomicU64::new(u64::MAX));
    Ok(Client { requests, link, session, chroot: "".into(), watches, connection_wait: None, round_trip_us })
}

/// Like `Client::open`. Each connection is authenticated, and its server is checked, before the first request.
pub fn open_authenticated(
    list: ServerList,
    options: Options,
    authentication: &Authentication,
) -> (Client, Events) {
    let (state, link) = watch::channel(Link::Connecting("no server was tried yet".into()));
    let (report, events) = mpsc::unbounded_channel();
    let watches = SharedWatches::default();
    let connection_wait = Some(options.open);
    let mut driver = Driver::new(list.servers, options, state, watches.clone());
    (driver.events, driver.sasl) = (Some(report), authentication.sasl.clone());
    driver.identities = authentication.auth_bodies().collect();
    driver.check = authentication.ensemble.clone();
    let (requests, queue) = mpsc::channel(QUEUED_REQUESTS_MAX);
    driver.spawn(None, queue);
    let chroot = list.chroot.as_str().into();
    let round_trip_us = Arc::new(AtomicU64::new(u64::MAX));
    (Client { requests, link, session: 0, chroot, watches, connection_wait, round_trip_us }, events)
}

impl Client {
    /// Opens a session on the first server that grants one. This is a write, so it succeeds only if the ensemble has a
    /// quorum. When the connection is lost, calls in flight fail. The client ends with its session.
    pub async fn connect(servers: Vec<(String, u16)>, options: Options) -> Result<Client, ClientError> {
        Client::connect_as(servers, options, None).await
    }

    /// Like `connect`. With `sasl`, each connection is authenticated before its first request.
    pub async fn connect_as(
        servers: Vec<(String, u16)>,
        options: Options,
        sasl: Option<Sasl>,
    ) -> Result<Client, ClientError> {
        open_session(servers, options, sasl, [0; PASSWORD_LEN]).await.map_err(|failure| failure.error)
    }

    /// Returns at once and connects in the background. This client reports events, and opens a new session when one has
    /// expired. Calls wait until there is a connection. Reads are repeated if the connection is lost.
    pub fn open(list: ServerList, options: Options) -> (Client, Events) {
        Client::open_as(list, options, None)
    }

    /// Like `open`. With `sasl`, each connection is authenticated before its first request.
    pub fn open_as(list: ServerList, options: Options, sasl: Option<Sasl>) -> (Client, Events) {
        open_authenticated(list, options, &Authentication { sasl, ..Authentication::default() })
    }

    /// Id of the session that `connect` has opened; 0 for a client from `open`.
    pub fn session(&self) -> i64 {
        self.session
    }

    pub fn link(&self) -> Link {
        self.link.borrow().clone()
    }

    /// Waits until the client is connected, at most for the time `within`.
    pub async fn connected(&self, within: Duration) -> Result<(), ClientError> {
        let mut link = self.link.clone();
        let deadline = Instant::now() + within;
        let result = timeout_at(deadline, link.wait_for(|link| !matches!(link, Link::Connecting(_)))).await;
        match result.map(|changed| changed.map(|link| link.clone())) {
            Ok(Ok(Link::Connected { .. })) => Ok(()),
            Ok(Ok(Link::Refused(why))) => Err(ClientError::Refused(why)),
            Ok(_) => Err(ClientError::Closed),
            Err(_) => Err(timed_out(within, &self.link.borrow())),
        }
    }

    /// Ends the session. The servers delete its ephemerals.
    pub async fn close(self) -> Result<(), ClientError> {
        self.send_once(Operation { op: OpCode::CloseSession, body: Vec::new(), effect: None, batch: None })
            .await
            .map(|_| ())
    }

    pub(super) async fn send(&self, op: OpCode, body: Vec<u8>) -> Answer {
        self.send_operation(Operation { op, body, effect: None, batch: None }).await
    }

    pub(super) async fn send_operation(&self, mut operation: Operation) -> Answer {
        let Some(wait) = self.connection_wait else { return self.send_once(operation).await };
        let mut deadline = Instant::now() + wait;
        loop {
            self.connected(deadline.saturating_duration_since(Instant::now())).await?;
            let again = (!operation.op.is_write()).then(|| operation.clone());
            match (self.send_once(operation).await, again) {
                (Err(ClientError::ConnectionLoss), Some(same)) if Instant::now() < deadline => {
                    operation = same
                }
                // The server was another ensemble's, which may have taken long to find out. `connected` fails if no other answers.
                (Err(ClientError::Refused(_)), Some(same)) => {
                    (operation, deadline) = (same, Instant::now() + wait)
                }
                (answer, _) => return answer,
            }
        }
    }

    async fn send_once(&self, operation: Operation) -> Answer {
        let ((answer, wait), sent) = (oneshot::channel(), Instant::now());
        self.requests.send(Request { operation, answer }).await.map_err(|_| ClientError::Closed)?;
        let answer = wait.await.map_err(|_| ClientError::Closed)?;
        if matches!(answer, Ok(_) | Err(ClientError::Server(_))) {
            self.round_trip_us.fetch_min(sent.elapsed().as_micros() as u64, Ordering::Relaxed);
        }
        answer
    }

    /// How far away the servers are, as far as their answers have shown it.
    pub(super) fn round_trip(&self) -> Option<Duration> {
        Some(self.round_trip_us.load(Ordering::Relaxed))
            .filter(|us| *us < u64::MAX)
            .map(Duration::from_micros)
    }
}

fn timed_out(within: Duration, link: &Link) -> ClientError {
    let last = match link {
        Link::Connecting(last) => last.clone(),
        _ => String::new(),
    };
    ClientError::TimedOut { ms: within.as_millis() as u64, last }
}
