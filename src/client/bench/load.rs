//! The main loop of a run: sends requests and measures the answers.
//!
//! To save CPU time, all replies that arrive in one read share one reading of the clock, and all requests of one turn
//! of the loop are sent with one write per connection.

use super::connection::{Connection, InFlight, Kind, Received};
use super::fan_out::{FanOut, Next};
use super::replies::Head;
use super::report::{Counted, Opening, Usage};
use super::requests::{Templates, close, ping};
use super::script::Script;
use super::timer::Timer;
use super::{BenchError, BenchOptions, BenchReport, Length, Mix};
use mio::event::Event;
use mio::{Events, Poll, Token};
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use zkctl_proto::prng::Prng;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::xid;

const TIMER: Token = Token(usize::MAX);
const BUFFER_BYTES: usize = 256 << 10;
/// Pause between two attempts to connect.
const RETRY_NS: u64 = 5_000_000;
/// The same while the first sessions are opened, so that a server that refuses thousands is not kept busy.
const OPEN_RETRY_NS: u64 = 200_000_000;
/// Time in which all sessions must be open.
const OPEN_SECONDS: u64 = 30;
/// If some sessions are open and no other is granted for this long, the run gives up.
const STUCK_NS: u64 = 5_000_000_000;
/// How long to wait for the last answers at the end.
const DRAIN_NS: u64 = 10_000_000_000;
/// Longest time between two rounds of connecting and pinging.
const SWEEP_NS: u64 = 1_000_000_000;
/// A session pings if it has sent nothing for this long.
const QUIET_NS: u64 = super::PING_SECONDS * 1_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Opening,
    /// There is load, but nothing is measured.
    WarmUp,
    Measuring,
    /// Only answers are awaited; no requests are sent.
    Draining,
}

pub(super) struct Load<'a> {
    options: &'a BenchOptions,
    templates: Templates,
    /// Chooses the requests instead of `options.mix`.
    script: Option<Script>,
    poll: Poll,
    timer: Timer,
    connections: Vec<Connection>,
    /// All servers. A session that loses its connection tries the next one.
    servers: Vec<SocketAddr>,
    began: Instant,
    phase: Phase,
    phase_until: u64,
    measuring_since: u64,
    next_sweep: u64,
    /// Number of open sessions at the last check, and when it last changed.
    open: (usize, u64),
    /// Number of requests that may still be sent in this phase.
    left: u64,
    /// With a fixed rate: when the next request is due, and which connection sends it.
    next_due: u64,
    next_connection: usize,
    prng: Prng,
    counted: Counted,
    fan_out: FanOut,
    /// Read before the first session was opened.
    first_usage: Usage,
    opening: Opening,
    /// Read when measuring began, or with the change that is under way.
    usage: Usage,
    /// Used while changes were under way.
    used: Usage,
    buffer: Vec<u8>,
}

impl<'a> Load<'a> {
    /// `root` is the path below which the znodes of the run are.
    pub(super) fn new(
        options: &'a BenchOptions,
        servers: &[SocketAddr],
        root: &str,
        authentication: &crate::Authentication,
        script: Option<Script>,
    ) -> Result<Load<'a>, BenchError> {
        let poll = Poll::new()?;
        let timer = Timer::new(&poll, TIMER)?;
        let connections = (0..options.connections).map(|n| {
            Connection::new(servers[n % servers.len()], options.tls.clone(), authentication.clone())
        });
        Ok(Load {
            options,
            templates: Templates::new(options, root),
            script,
            poll,
            timer,
            connections: connections.collect(),
            servers: servers.to_vec(),
            began: Instant::now(),
            phase: Phase::Opening,
            phase_until: OPEN_SECONDS * 1_000_000_000,
            measuring_since: 0,
            next_sweep: 0,
            open: (0, 0),
            left: 0,
            next_due: 0,
            next_connection: 0,
            prng: Prng::new(options.seed),
            counted: Counted::new(),
            fan_out: FanOut::new(options.connections),
            first_usage: Usage::read(options)?,
            opening: Opening::default(),
            usage: Usage::default(),
            used: Usage::default(),
            buffer: vec![0; BUFFER_BYTES],
        })
    }

    /// Whether a session has asked to be closed, so that it sends nothing more and a new one follows it.
    fn is_leaving(&self, n: usize) -> bool {
        match &self.script {
            Some(Script::Workers(app)) => app.is_leaving(n, &self.connections[n]),
            _ => self.options.mix == Mix::Connect,
        }
    }

    fn now(&self) -> u64 {
        self.began.elapsed().as_nanos() as u64
    }

    pub(super) fn run(mut self) -> Result<BenchReport, BenchError> {
        let mut events = Events::with_capacity(1024);
        let mut touched = Vec::new();
        let report = loop {
            let now = self.now();
            if now >= self.next_sweep {
                self.sweep(now)?;
                touched.extend(0..self.connections.len());
            }
            if let Some(report) = self.turn_phase(now, &mut touched)? {
                break report;
            }
            self.schedule(now, &mut touched);
            for n in touched.drain(..) {
                self.fill(n, now)?;
            }
            self.watch(now)?;
            self.wait(&mut events)?;
            for event in events.iter().filter(|event| event.token() != TIMER) {
                self.on_event(event)?;
                touched.push(event.token().0);
            }
        };
        self.close_sessions();
        Ok(report)
    }

    /// Sleeps until a socket is ready, a request is due, or a phase ends.
    fn wait(&mut self, events: &mut Events) -> Result<(), BenchError> {
        let mut until = self.phase_until.min(self.next_sweep);
        if self.options.rate.is_some() && self.is_loading() {
            until = until.min(self.next_due);
        }
        let rest = until.saturating_sub(self.now());
        let timeout = if rest < 20_000_000 {
            self.timer.timeout(Duration::from_nanos(rest))?
        } else {
            Some(Duration::from_millis(10))
        };
        match self.poll.poll(events, timeout) {
            Err(e) if e.kind() != std::io::ErrorKind::Interrupted => Err(e.into()),
            _ => Ok(()),
        }
    }

    fn is_loading(&self) -> bool {
        matches!(self.phase, Phase::WarmUp | Phase::Measuring)
    }

    /// Begins the next phase if this one is over. Returns the report at the end of the run.
    fn turn_phase(&mut self, now: u64, touched: &mut Vec<usize>) -> Result<Option<BenchReport>, BenchError> {
        let stopped = self.options.stop.load(Ordering::Relaxed);
        match self.phase {
            Phase::Opening => {
                let waiting = self.connections.iter().find(|c| !c.is_open());
                match waiting {
                    None => {
                        let used = Usage::read(self.options)?.since(&self.first_usage);
                        self.opening =
                            Opening { seconds: now as f64 / 1e9, servers_seconds: used.of_servers() };
                        self.enter(Phase::WarmUp, now, now + self.options.warm_up.as_nanos() as u64);
                        self.left = u64::MAX;
                        self.next_due = now;
                        touched.extend(0..self.connections.len());
                    }
                    Some(_) if stopped => return Err(BenchError::Interrupted),
                    Some(c) if self.is_stuck() => {
                        return Err(BenchError::TooMany {
                            server: c.server,
                            open: self.open.0,
                            all: self.connections.len(),
                            reason: c.last_error.clone(),
                        });
                    }
                    Some(c) if now >= self.phase_until => {
                        return Err(BenchError::NoSession {
                            server: c.server,
                            seconds: OPEN_SECONDS,
                            reason: c.last_error.clone(),
                        });
                    }
                    Some(_) => {}
                }
            }
            Phase::WarmUp if now >= self.phase_until || stopped => {
                let end = match self.options.length {
                    Length::Time(time) => now + time.as_nanos() as u64,
                    Length::Operations(count) => {
                        self.left = count;
                        u64::MAX
                    }
                };
                self.usage = Usage::read(self.options)?;
                self.counted.begin(now);
                self.measuring_since = now;
                self.enter(Phase::Measuring, now, end);
            }
            Phase::Measuring => {
                let is_idle = !self.fan_out.is_busy() && self.connections.iter().all(Connection::is_idle);
                let all = self.left == 0 && is_idle;
                if now >= self.phase_until || stopped || all {
                    let report = self.report(now)?;
                    self.enter(Phase::Draining, now, now + DRAIN_NS);
                    self.drain()?;
                    return Ok(Some(report));
                }
            }
            Phase::WarmUp | Phase::Draining => {}
        }
        Ok(None)
    }

    /// Whether the servers have granted some sessions, and grant no more.
    fn is_stuck(&self) -> bool {
        self.open.0 > 0 && self.now() > self.open.1 + STUCK_NS
    }

    fn retry_ns(&self) -> u64 {
        if self.phase == Phase::Opening { OPEN_RETRY_NS } else { RETRY_NS }
    }

    fn enter(&mut self, phase: Phase, now: u64, until: u64) {
        self.phase = phase;
        self.phase_until = until;
        self.next_sweep = self.next_sweep.min(now + SWEEP_NS);
    }

    fn report(&mut self, now: u64) -> Result<BenchReport, BenchError> {
        let mut used = match self.options.mix {
            Mix::Watch => std::mem::take(&mut self.used),
            _ => Usage::read(self.options)?.since(&self.usage),
        };
        used.count_memory(&self.first_usage)?;
        let seconds = (now - self.measuring_since) as f64 / 1e9;
        self.counted.end(now);
        let report = BenchReport::new(self.options, &self.counted, self.opening, seconds, &used);
        Ok(BenchReport { mix: self.script.as_ref().map_or(report.mix, Script::name), ..report })
    }

    /// Waits for the answers to all requests in flight, so that the servers are idle when the run ends.
    fn drain(&mut self) -> Result<(), BenchError> {
        let mut events = Events::with_capacity(1024);
        while self.connections.iter().any(|c| !c.in_flight.is_empty()) && self.now() < self.phase_until {
            self.poll.poll(&mut events, Some(Duration::from_millis(10)))?;
            for event in events.iter().filter(|event| event.token() != TIMER) {
                self.on_event(event)?;
            }
        }
        Ok(())
    }

    /// Closes the sessions without waiting for the answers.
    fn close_sessions(&mut self) {
        for connection in self.connections.iter_mut().filter(|c| c.is_open()) {
            let request_xid = connection.begin(Kind::Write, 0);
            close(&mut connection.out, request_xid);
            let _ = connection.flush();
        }
    }

    /// Connects the sessions that are down, and pings for those that have sent nothing for a while.
    fn sweep(&mut self, now: u64) -> Result<(), BenchError> {
        self.next_sweep = now + SWEEP_NS;
        let (retry_ns, open) = (self.retry_ns(), self.connections.iter().filter(|c| c.is_open()).count());
        if open != self.open.0 {
            self.open = (open, now);
        }
        for n in 0..self.connections.len() {
            let connection = &mut self.connections[n];
            match connection.down_until() {
                Some(until) if until <= now => {
                    if let Err(error) = connection.connect(self.poll.registry(), Token(n), now) {
                        connection.disconnect(now + retry_ns, error.to_string());
                    }
                }
                Some(_) => {}
                None if connection.is_open() && now > connection.last_sent + QUIET_NS => {
                    ping(&mut connection.out);
                    connection.last_sent = now;
                }
                None => {}
            }
            if let Some(until) = self.connections[n].down_until() {
                self.next_sweep = self.next_sweep.min(until.max(now + retry_ns));
            }
        }
        Ok(())
    }

    fn on_event(&mut self, event: &Event) -> Result<(), BenchError> {
        let Token(n) = event.token();
        if event.is_writable()
            && let Err(error) = self.connections[n].on_writable()
        {
            return self.lost(n, error.to_string());
        }
        let now = self.now();
        let connection = &mut self.connections[n];
        let mut in_flight = std::mem::take(&mut connection.in_flight);
        let watches = self.options.mix == Mix::Watch;
        let (counted, measuring) = (&mut self.counted, self.phase == Phase::Measuring && !watches);
        let (mut is_watching, mut has_event, mut out_of_order) = (false, false, None);
        let mut refused = None;
        let got = connection.read(&mut self.buffer, event.is_read_closed(), |head: Head| {
            if head.xid == xid::PING || head.xid == xid::NOTIFICATION {
                has_event |= head.xid == xid::NOTIFICATION;
                return;
            }
            match in_flight.pop_front() {
                Some(issued) if issued.xid == head.xid => {
                    is_watching |= watches && issued.kind == Kind::Read;
                    refused = refused.or((watches && !head.err.is_ok()).then_some(head.err));
                    if measuring {
                        counted.answer(issued, head.err, now);
                    }
                }
                other => out_of_order = Some((head.xid, other.map(|i| i.xid))),
            }
        });
        connection.in_flight = in_flight;
        let server = connection.server;
        let invalid = |reason| Err(BenchError::Protocol { server, reason });
        if let Some((got, wanted)) = out_of_order {
            return invalid(format!("the server answered xid {got}, but {wanted:?} was expected"));
        }
        if let Some(err) = refused {
            return Err(BenchError::Lost { server, reason: err.to_string() });
        }
        if is_watching {
            let next = self.fan_out.on_watching(now);
            self.go_on_with_changes(next, now)?;
        }
        if has_event {
            let next = self.fan_out.on_event();
            self.go_on_with_changes(next, now)?;
        }
        match got {
            Received::All => Ok(()),
            Received::Invalid(reason) => invalid(reason),
            Received::End(reason) => self.lost(n, reason),
        }
    }

    fn go_on_with_changes(&mut self, next: Next, now: u64) -> Result<(), BenchError> {
        match next {
            Next::Wait => {}
            Next::Change => {
                if self.phase == Phase::Measuring {
                    self.left = self.left.saturating_sub(1);
                    self.usage = Usage::read(self.options)?;
                }
                let connection = &mut self.connections[0];
                let request_xid = connection.begin(Kind::Write, now);
                self.templates.set.put(&mut connection.out, request_xid, 0);
                self.flush(0, now)?;
            }
            Next::Heard(since) => {
                // A change that began earlier is still measured from its own start.
                if self.phase == Phase::Measuring && since >= self.measuring_since {
                    self.used.add(&Usage::read(self.options)?.since(&self.usage));
                    let change = InFlight { kind: Kind::Write, at: since, xid: 0 };
                    self.counted.answer(change, ErrorCode::OK, now);
                }
            }
        }
        Ok(())
    }

    /// Handles the end of a connection. Its requests in flight count as errors, and the session tries the next server.
    fn lost(&mut self, n: usize, reason: String) -> Result<(), BenchError> {
        let (now, is_loading, retry_ns) = (self.now(), self.is_loading(), self.retry_ns());
        let is_leaving = self.is_leaving(n);
        let connection = &mut self.connections[n];
        if is_leaving && connection.is_closed() {
            connection.disconnect(now, reason);
            if is_loading {
                connection.connect(self.poll.registry(), Token(n), now)?;
            }
            return Ok(());
        }
        if self.options.mix == Mix::Watch && is_loading {
            return Err(BenchError::Lost { server: connection.server, reason });
        }
        let lost = connection.disconnect(now + retry_ns, reason);
        let at = self.servers.iter().position(|s| *s == connection.server).unwrap_or(0);
        connection.server = self.servers[(at + 1) % self.servers.len()];
        if self.phase == Phase::Measuring {
            self.counted.lost(lost as u64);
        }
        self.next_sweep = self.next_sweep.min(now + retry_ns);
        Ok(())
    }

    /// With a fixed rate: assigns the requests that are due to the connections, one after the other.
    fn schedule(&mut self, now: u64, touched: &mut Vec<usize>) {
        let Some(rate) = self.options.rate.filter(|_| self.is_loading()) else { return };
        while self.next_due <= now && self.left > 0 {
            let n = self.next_connection;
            self.next_connection = (n + 1) % self.connections.len();
            self.connections[n].due.push_back(self.next_due);
            if self.phase == Phase::Measuring {
                self.left -= 1;
            }
            touched.push(n);
            self.next_due += (1_000_000_000 / rate).max(1);
        }
    }

    /// Adds the requests that a session may send now, and sends them.
    fn fill(&mut self, n: usize, now: u64) -> Result<(), BenchError> {
        let is_loading = self.is_loading();
        let connection = &mut self.connections[n];
        if is_loading && connection.is_open() {
            match self.options.mix {
                Mix::Set | Mix::Get | Mix::Create | Mix::Mixed => self.fill_pipeline(n, now),
                Mix::Connect if connection.is_new() && self.left > 0 => {
                    if self.phase == Phase::Measuring {
                        self.left -= 1;
                    }
                    let request_xid = connection.begin(Kind::Write, connection.began);
                    close(&mut connection.out, request_xid);
                }
                Mix::Connect | Mix::Watch | Mix::Idle => {}
            }
        }
        self.flush(n, now)
    }

    /// Lets sessions set their watches before the next change.
    fn watch(&mut self, now: u64) -> Result<(), BenchError> {
        while self.options.mix == Mix::Watch
            && self.is_loading()
            && self.left > 0
            && let Some(n) = self.fan_out.next_to_watch()
        {
            let connection = &mut self.connections[n];
            let request_xid = connection.begin(Kind::Read, now);
            self.templates.watch.put(&mut connection.out, request_xid, 0);
            self.flush(n, now)?;
        }
        Ok(())
    }

    fn fill_pipeline(&mut self, n: usize, now: u64) {
        while self.connections[n].in_flight.len() < self.options.pipeline && !self.is_leaving(n) {
            let at = if self.options.rate.is_some() {
                let Some(due) = self.connections[n].due.pop_front() else { break };
                due
            } else if self.left > 0 {
                if self.phase == Phase::Measuring {
                    self.left -= 1;
                }
                now
            } else {
                break;
            };
            self.issue(n, at);
        }
    }

    fn flush(&mut self, n: usize, now: u64) -> Result<(), BenchError> {
        let connection = &mut self.connections[n];
        if !connection.out.is_empty() {
            connection.last_sent = now;
            if let Err(error) = connection.flush() {
                return self.lost(n, error.to_string());
            }
        }
        Ok(())
    }

    fn issue(&mut self, n: usize, at: u64) {
        let connection = &mut self.connections[n];
        match &mut self.script {
            Some(Script::Workers(app)) => {
                return app.issue(n, connection, at, &self.templates, self.prng.below(self.options.keys));
            }
            Some(Script::ClickHouse(clickhouse)) => {
                return clickhouse.issue(n, connection, at, &self.templates, &mut self.prng);
            }
            None => {}
        }
        let reads = match self.options.mix {
            Mix::Get => true,
            Mix::Mixed => self.prng.chance(9, 10),
            _ => false,
        };
        let request_xid = connection.begin(if reads { Kind::Read } else { Kind::Write }, at);
        if self.options.mix == Mix::Create {
            self.templates.create[n].put(&mut connection.out, request_xid, connection.created);
            connection.created += 1;
        } else {
            let template = if reads { &self.templates.get } else { &self.templates.set };
            template.put(&mut connection.out, request_xid, self.prng.below(self.options.keys));
        }
    }
}
