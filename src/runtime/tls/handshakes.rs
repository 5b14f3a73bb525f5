//! Connections until they are encrypted. Threads take them through the handshake.

use super::{Keys, Session};
use crate::threading::spawn;
use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token, Waker};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConnection, Connection};
use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::thread;
use std::time::{Duration, Instant};
use zkctl_proto::limits;
use zkctl_security::{check_names, explain, subject, validity};

const WAKER: Token = Token(usize::MAX);
/// The first byte of a TLS connection. No other protocol on these ports begins with it.
pub(crate) const HANDSHAKE: u8 = 0x16;
/// Handshakes that a thread begins before it goes on with those that it has begun. The other sides of these wait already.
const BEGUN_PER_TURN: usize = 8;
/// How often connections are looked for that take too long.
const TIMEOUT_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How many connections of this process are in their handshake.
static PENDING: AtomicU64 = AtomicU64::new(0);

pub(crate) fn pending() -> u64 {
    PENDING.load(Ordering::Relaxed)
}

#[derive(Debug)]
pub(crate) enum HandshakeRole {
    /// An incoming connection from this address.
    Accept {
        from: IpAddr,
        /// Plaintext is accepted, too.
        or_plain: bool,
        /// The certificate must name one of these hosts; without hosts, the address that the connection comes from. `None`: it need
        /// name neither.
        hosts: Option<Arc<[String]>>,
    },
    /// We have connected to one of these hosts.
    Dial { hosts: Arc<[String]> },
}

/// A connection that is ready for use.
#[derive(Debug)]
pub(crate) struct ReadyConnection {
    pub(crate) tcp: TcpStream,
    /// `None`: it is not encrypted.
    pub(crate) session: Option<Session>,
    /// The subject of the certificate that the peer has shown, and its expiry in seconds since 1970.
    pub(crate) certificate: Option<(String, u64)>,
}

/// Why a handshake has failed.
#[derive(Debug)]
pub(crate) struct HandshakeFailure {
    pub(crate) why: String,
    pub(crate) kind: FailureKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailureKind {
    /// One side has refused the other, mostly for its certificate.
    Refusal,
    /// The connection was reset, as when the other process exits before it has accepted the connection.
    Reset,
    /// The other side has closed the connection without sending a byte, as probes and health checks do.
    Unused,
    Other,
}

impl From<String> for HandshakeFailure {
    fn from(why: String) -> HandshakeFailure {
        HandshakeFailure { why, kind: FailureKind::Other }
    }
}

impl From<&str> for HandshakeFailure {
    fn from(why: &str) -> HandshakeFailure {
        why.to_owned().into()
    }
}

impl From<io::Error> for HandshakeFailure {
    fn from(error: io::Error) -> HandshakeFailure {
        let kind = match error.kind() {
            ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => FailureKind::Reset,
            _ => FailureKind::Other,
        };
        HandshakeFailure { why: error.to_string(), kind }
    }
}

impl From<rustls::Error> for HandshakeFailure {
    fn from(error: rustls::Error) -> HandshakeFailure {
        use rustls::Error::{AlertReceived, InvalidCertificate, NoCertificatesPresented};
        let kind = match error {
            InvalidCertificate(_) | NoCertificatesPresented | AlertReceived(_) => FailureKind::Refusal,
            _ => FailureKind::Other,
        };
        HandshakeFailure { why: explain(&error), kind }
    }
}

pub(crate) type Outcome = Result<ReadyConnection, HandshakeFailure>;

struct Task<T> {
    owner: T,
    tcp: TcpStream,
    keys: Arc<Keys>,
    ask: HandshakeRole,
}

/// The threads. `T` says whose connection it is.
#[derive(Debug)]
pub(crate) struct Handshakes<T> {
    threads: Vec<(Sender<Task<T>>, Arc<Waker>)>,
    next: usize,
    done: Receiver<(T, Outcome)>,
    has_failed: Arc<AtomicBool>,
}

impl<T: Send + 'static> Handshakes<T> {
    /// Starts `count` threads, `nice` levels below the caller's priority. They wake the main loop through `waker`.
    pub(crate) fn start(
        name: &str,
        count: usize,
        nice: i32,
        waker: &Arc<Waker>,
    ) -> io::Result<Handshakes<T>> {
        let (ended, done) = channel();
        let mut all = Handshakes { threads: Vec::new(), next: 0, done, has_failed: Arc::default() };
        for _ in 0..count {
            let mut thread = all.thread(ended.clone(), waker)?;
            spawn(name, move || {
                // Elsewhere the priority is the whole process's.
                if cfg!(target_os = "linux") {
                    let _ = rustix::process::nice(nice);
                }
                thread.run();
            })?;
        }
        Ok(all)
    }

    /// Adds a thread, which is still to be run.
    fn thread(&mut self, ended: Sender<(T, Outcome)>, waker: &Arc<Waker>) -> io::Result<Thread<T>> {
        let poll = Poll::new()?;
        let (tasks, new) = channel();
        self.threads.push((tasks, Arc::new(Waker::new(poll.registry(), WAKER)?)));
        Ok(Thread {
            poll,
            new,
            has_new: false,
            ended,
            waker: Arc::clone(waker),
            pending: HashMap::new(),
            next: 0,
            looked_at: Instant::now(),
            has_failed: Arc::clone(&self.has_failed),
        })
    }

    /// Whether a thread has ended unexpectedly, and its handshakes with it.
    pub(crate) fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Relaxed)
    }

    /// Begins a handshake. The connection must not be registered with another poll.
    pub(crate) fn begin(&mut self, owner: T, tcp: TcpStream, keys: Arc<Keys>, ask: HandshakeRole) {
        self.next = (self.next + 1) % self.threads.len();
        let (tasks, waker) = &self.threads[self.next];
        if tasks.send(Task { owner, tcp, keys, ask }).is_ok() {
            PENDING.fetch_add(1, Ordering::Relaxed);
            let _ = waker.wake();
        }
    }

    /// The next connection whose handshake has ended.
    pub(crate) fn take(&mut self) -> Option<(T, Outcome)> {
        let done = self.done.try_recv().ok()?;
        PENDING.fetch_sub(1, Ordering::Relaxed);
        Some(done)
    }
}

struct Thread<T> {
    poll: Poll,
    new: Receiver<Task<T>>,
    /// There may be more in `new`.
    has_new: bool,
    ended: Sender<(T, Outcome)>,
    waker: Arc<Waker>,
    pending: HashMap<usize, Handshake<T>>,
    next: usize,
    looked_at: Instant,
    has_failed: Arc<AtomicBool>,
}

impl<T> Drop for Thread<T> {
    /// A server must not live on without one of its threads (ZOOKEEPER-2247).
    fn drop(&mut self) {
        if thread::panicking() {
            self.has_failed.store(true, Ordering::Relaxed);
            let _ = self.waker.wake();
        }
    }
}

struct Handshake<T> {
    task: Task<T>,
    /// `None` until the first byte shows whether it is TLS.
    connection: Option<Connection>,
    until: Instant,
}

enum HandshakeProgress {
    Waits,
    /// With plaintext there is no `Handshake::connection`.
    Done,
}

impl<T> Thread<T> {
    fn run(&mut self) {
        let mut events = Events::with_capacity(1024);
        while self.turn(&mut events) {}
    }

    /// Goes on with what has been begun, and begins some more. False when the server has ended.
    fn turn(&mut self, events: &mut Events) -> bool {
        let timeout = match self.has_new {
            true => Some(Duration::ZERO),
            false => (!self.pending.is_empty()).then_some(TIMEOUT_CHECK_INTERVAL),
        };
        match self.poll.poll(events, timeout) {
            Err(e) if e.kind() == ErrorKind::Interrupted => {}
            Err(_) => return false,
            Ok(()) => {}
        }
        for event in &*events {
            match event.token() {
                WAKER => self.has_new = true,
                Token(token) => self.go_on(token),
            }
        }
        if self.looked_at.elapsed() >= TIMEOUT_CHECK_INTERVAL {
            self.end_late();
        }
        !self.has_new || self.take_new()
    }

    fn end_late(&mut self) {
        self.looked_at = Instant::now();
        let is_late = |handshake: &Handshake<T>| handshake.until <= self.looked_at;
        let late = self.pending.iter().filter(|(_, handshake)| is_late(handshake));
        for token in late.map(|(token, _)| *token).collect::<Vec<_>>() {
            self.end(token, Err("the other side did not finish the handshake in time".into()));
        }
    }

    /// Takes some new connections over. False when the server has ended.
    fn take_new(&mut self) -> bool {
        for _ in 0..BEGUN_PER_TURN {
            match self.new.try_recv() {
                Ok(task) => self.begin(task),
                Err(TryRecvError::Empty) => {
                    self.has_new = false;
                    break;
                }
                Err(TryRecvError::Disconnected) => return false,
            }
        }
        true
    }

    fn begin(&mut self, mut task: Task<T>) {
        self.next += 1;
        let token = self.next;
        let interest = Interest::READABLE | Interest::WRITABLE;
        let registered = self.poll.registry().register(&mut task.tcp, Token(token), interest);
        let wait = match task.ask {
            HandshakeRole::Accept { .. } => Duration::from_millis(task.keys.settings.hello_ms),
            HandshakeRole::Dial { .. } => Duration::from_millis(limits::TLS_HANDSHAKE_MS),
        };
        self.pending.insert(token, Handshake { task, connection: None, until: Instant::now() + wait });
        match registered {
            Ok(()) => self.go_on(token),
            Err(e) => self.end(token, Err(e.into())),
        }
    }

    fn go_on(&mut self, token: usize) {
        let Some(handshake) = self.pending.get_mut(&token) else { return };
        match handshake.step() {
            Ok(HandshakeProgress::Waits) => {}
            Ok(HandshakeProgress::Done) => self.end(token, Ok(())),
            Err(why) => self.end(token, Err(why)),
        }
    }

    fn end(&mut self, token: usize, result: Result<(), HandshakeFailure>) {
        let Some(Handshake { mut task, connection, .. }) = self.pending.remove(&token) else { return };
        let _ = self.poll.registry().deregister(&mut task.tcp);
        let Task { owner, tcp, .. } = task;
        let outcome = result.map(|()| {
            let shown = connection.as_ref().and_then(certificate);
            let certificate = shown.and_then(|shown| Some((subject(shown)?, validity(shown)?.end)));
            ReadyConnection { tcp, session: connection.map(Session::new), certificate }
        });
        let _ = self.ended.send((owner, outcome));
        let _ = self.waker.wake();
    }
}

fn certificate(connection: &Connection) -> Option<&CertificateDer<'static>> {
    connection.peer_certificates()?.first()
}

impl<T> Handshake<T> {
    fn step(&mut self) -> Result<HandshakeProgress, HandshakeFailure> {
        if self.connection.is_none() {
            let connection = match &self.task.ask {
                HandshakeRole::Dial { hosts } => self.dial(hosts)?,
                HandshakeRole::Accept { or_plain, .. } => match first_byte(&self.task.tcp)? {
                    None => return Ok(HandshakeProgress::Waits),
                    Some(HANDSHAKE) => self.task.keys.accept()?.into(),
                    Some(_) if *or_plain => return Ok(HandshakeProgress::Done),
                    Some(_) => return Err("the other side does not speak TLS".into()),
                },
            };
            self.connection = Some(connection);
            self.until = Instant::now() + Duration::from_millis(limits::TLS_HANDSHAKE_MS);
        }
        let Some(connection) = &mut self.connection else { return Ok(HandshakeProgress::Waits) };
        if !exchange(connection, &mut self.task.tcp)? {
            return Ok(HandshakeProgress::Waits);
        }
        self.check_name()
            .map(|()| HandshakeProgress::Done)
            .map_err(|why| HandshakeFailure { why, kind: FailureKind::Refusal })
    }

    fn dial(&self, hosts: &[String]) -> Result<Connection, HandshakeFailure> {
        let name = hosts.first().and_then(|host| ServerName::try_from(host.clone()).ok());
        let name = name.ok_or("the peer's address is not a valid TLS server name")?;
        let connection = ClientConnection::new(self.task.keys.secrets().dial, name);
        Ok(connection?.into())
    }

    /// Whether the certificate belongs to the host that it is shown by. One that a client need not show may be missing.
    fn check_name(&self) -> Result<(), String> {
        let Some(certificate) = self.connection.as_ref().and_then(certificate) else { return Ok(()) };
        match &self.task.ask {
            HandshakeRole::Accept { hosts: Some(hosts), from, .. } if hosts.is_empty() => {
                check_names(certificate, &[from.to_string()])
            }
            // Neither DNS nor the holder of an address may decide who is a member.
            HandshakeRole::Accept { hosts: Some(hosts), .. } => {
                check_names(certificate, hosts).map_err(|why| {
                    why + zkctl_proto::container::advice(". To let a new server join, run `zkctl add`", "")
                })
            }
            HandshakeRole::Dial { hosts } if self.task.keys.settings.checks_names => {
                check_names(certificate, hosts)
            }
            _ => Ok(()),
        }
    }
}

/// The first byte that waits; `None` if there is none yet.
fn first_byte(tcp: &TcpStream) -> Result<Option<u8>, HandshakeFailure> {
    let mut first = [0];
    match tcp.peek(&mut first) {
        Ok(1..) => Ok(Some(first[0])),
        Err(e) if e.kind() == ErrorKind::WouldBlock => Ok(None),
        Ok(0) | Err(_) => {
            let why = "the other side has closed the connection".to_owned();
            Err(HandshakeFailure { why, kind: FailureKind::Unused })
        }
    }
}

/// Sends and receives until the handshake is done, or has to wait. True when it is done.
fn exchange(connection: &mut Connection, tcp: &mut TcpStream) -> Result<bool, HandshakeFailure> {
    loop {
        while connection.wants_write() {
            match connection.write_tls(tcp) {
                Ok(_) => {}
                Err(e) if e.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(e) => return Err(e.into()),
            }
        }
        if !connection.is_handshaking() {
            return Ok(true);
        }
        match connection.read_tls(tcp) {
            Ok(0) => return Err("the other side has closed the connection during the handshake".into()),
            Ok(_) => {}
            Err(e) if e.kind() == ErrorKind::WouldBlock => return Ok(false),
            Err(e) => return Err(e.into()),
        }
        if let Err(e) = connection.process_new_packets() {
            // Tells the other side why.
            let _ = connection.write_tls(tcp);
            return Err(e.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use zkctl_proto::config::TlsSettings;

    /// Handshakes that are begun by `begin`, the thread for them, and who has connected.
    struct Storm {
        handshakes: Handshakes<usize>,
        thread: Thread<usize>,
        keys: Arc<Keys>,
        clients: Vec<std::net::TcpStream>,
    }

    impl Storm {
        fn new() -> Storm {
            let waker = Poll::new().and_then(|poll| Waker::new(poll.registry(), WAKER)).unwrap();
            let (ended, done) = channel();
            let mut handshakes =
                Handshakes { threads: Vec::new(), next: 0, done, has_failed: Arc::default() };
            let thread = handshakes.thread(ended, &Arc::new(waker)).unwrap();
            let keys = Keys::load("", "", &TlsSettings::default(), "tests").unwrap();
            Storm { handshakes, thread, keys, clients: Vec::new() }
        }

        fn connect(&mut self) {
            let (own, client) = crate::fixtures::connection();
            self.clients.push(client);
            let ask =
                HandshakeRole::Accept { from: own.peer_addr().unwrap().ip(), or_plain: true, hosts: None };
            let owner = self.clients.len();
            self.handshakes.begin(owner, own, Arc::clone(&self.keys), ask);
        }
    }

    /// If a thread began thousands of handshakes at once, the earlier ones would time out meanwhile.
    #[test]
    fn handshakes_that_are_begun_end_before_others_begin() {
        let (mut storm, mut events) = (Storm::new(), Events::with_capacity(8));
        storm.connect();
        while storm.thread.pending.is_empty() {
            storm.thread.turn(&mut events);
        }
        storm.clients[0].write_all(b"ruok").unwrap();
        (0..5 * BEGUN_PER_TURN).for_each(|_| storm.connect());
        storm.thread.turn(&mut events);
        assert!(storm.thread.pending.len() <= 1 + BEGUN_PER_TURN);
        while storm.thread.pending.len() < 5 * BEGUN_PER_TURN || storm.thread.has_new {
            storm.thread.turn(&mut events);
        }
        assert!(matches!(storm.handshakes.take(), Some((1, Ok(_)))) && storm.handshakes.take().is_none());
    }

    #[test]
    fn a_thread_that_ends_unexpectedly_is_noticed() {
        let Storm { handshakes, thread, .. } = Storm::new();
        assert!(!handshakes.has_failed());
        let failed = thread::spawn(move || {
            let _thread = thread;
            panic!("a bug");
        });
        assert!(failed.join().is_err() && handshakes.has_failed());
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_priority_of_handshakes_is_relative_to_the_servers() {
        use rustix::process::{Pid, getpriority_process, nice};

        // A thread of its own, because a priority cannot be raised again.
        let server = thread::spawn(|| {
            let own = nice(3).unwrap();
            let mut poll = Poll::new().unwrap();
            let waker = Arc::new(Waker::new(poll.registry(), WAKER).unwrap());
            let mut storm = Storm::new();
            storm.handshakes = Handshakes::start("tls-priority", 1, 5, &waker).unwrap();
            storm.connect();
            storm.clients.clear();
            poll.poll(&mut Events::with_capacity(1), Some(Duration::from_secs(60))).unwrap();
            assert!(storm.handshakes.take().is_some());
            let task = std::fs::read_dir("/proc/self/task").unwrap().flatten().find(|task| {
                std::fs::read(task.path().join("comm")).is_ok_and(|name| name == b"tls-priority\n")
            });
            let id = task.unwrap().file_name().to_string_lossy().parse().unwrap();
            assert_eq!(getpriority_process(Pid::from_raw(id)), Ok((own + 5).min(19)));
        });
        server.join().unwrap();
    }
}
