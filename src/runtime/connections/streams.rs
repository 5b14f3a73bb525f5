//! The connections of one poller: which can be read, what is unsent, and how they end.
//!
//! The main loop has them for peers and clients, and each I/O thread for clients. `W` says whose connection it is. Deliberately absent: what
//! the bytes mean.

use crate::connections::outbox::WriteResult;
use crate::connections::shared_ledger::{Account, SharedLedger};
use crate::connections::sockets::Stream;
use crate::logging;
use crate::tls::SocketRead;
use bytes::Bytes;
use foldhash::fast::FixedState;
use mio::event::Event;
use mio::{Events, Interest, Poll, Registry, Token};
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use zkctl_core::server::{CutOff, SharedEvents, Usage};
use zkctl_proto::limits;

/// Lower tokens are free for other things than streams.
const FIRST_STREAM: usize = 16;
pub(crate) const READ_BYTES: usize = 64 << 10;
/// Bytes read from one stream before the others have their turn.
const READ_SLICE: usize = 256 << 10;
/// Clients that get their watch events in one turn, at least. A change that thousands watch would hold up all others.
const EVENTS_PER_TURN: usize = 64;
/// A client with this many bytes of watch events gets a write of its own, however many other clients wait.
const EVENT_BYTES_WAITING_MAX: usize = 16 << 10;
/// A turn serves this part of the connections that wait for events or long answers. So none waits for more than a few turns.
/// If a turn read from only one such client, the sessions of the others would expire.
const PARTS: usize = 8;
/// A client that was sent this much at once probably asks for as much again.
const LONG_ANSWER: usize = 128 << 10;
/// How long to wait for the peer to close the connection after our last byte.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait until the last answer on a closed connection is sent.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of long output that are written to one client, and to all clients in one turn, before other work is done.
const WRITE_SLICE: usize = 1 << 20;
const WRITTEN_PER_TURN: usize = 4 << 20;
/// How often full sockets are tried. The poller reports one only when a third of its buffer is free, which takes a slow
/// reader seconds. With many of them the interval grows by `PROBE_TIME_PER_STREAM` each, so that trying takes little of the time.
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
const PROBE_TIME_PER_STREAM: Duration = Duration::from_micros(50);
/// The shortest interval between two signs of life of one client.
const SIGN_OF_LIFE_INTERVAL: Duration = Duration::from_millis(100);

/// Result of reading a stream.
#[derive(Debug)]
pub(crate) enum ReadResult<W> {
    Bytes {
        owner: W,
        len: usize,
        /// More bytes bring an event.
        is_last: bool,
    },
    /// Bytes that are discarded, since this side has closed the connection.
    Leftovers,
    /// Nothing for now, or the others have their turn.
    Nothing,
    /// The peer sends nothing more. It may still read.
    End(W),
}

#[derive(Debug)]
pub(crate) enum StreamChange<W> {
    /// All bytes are sent, and the sender asked to be notified.
    Drained(W),
    /// It has ended, and this side did not close it.
    Ended(W),
    /// It was closed for its unsent output.
    CutOff(W, CutOff),
}

/// A client whose socket has not taken all its output.
#[derive(Debug)]
struct SlowClient {
    account: Account,
    /// When its socket last took bytes, and how much later it last refused some.
    progress: Instant,
    stalled: Duration,
    /// It is in `Streams::unfinished`.
    is_queued: bool,
}

#[derive(Debug)]
pub(crate) struct Streams<W> {
    poll: Poll,
    all: HashMap<usize, (W, Stream), FixedState>,
    /// Those that can be read, in the order of their turns.
    ready: VecDeque<usize>,
    /// Likewise, those of clients that ask for much. A turn has only some of them.
    ready_for_long: VecDeque<usize>,
    /// Those whose watch events wait for one of the next turns.
    unwritten: VecDeque<usize>,
    /// How many were given watch events in this turn.
    told: usize,
    /// Those with long output that their sockets would take, in the order of their turns.
    unfinished: VecDeque<usize>,
    /// What writing long output has cost in this turn, in bytes.
    written: usize,
    ledger: Arc<SharedLedger>,
    behind: BTreeMap<usize, SlowClient>,
    next_probe: Instant,
    /// `SharedLedger::markings` when the accounts were last looked at.
    markings: u64,
    next_token: usize,
    /// When closing streams are given up.
    ends: BTreeSet<(Instant, usize)>,
    /// Clients that are not read at present, and have sent more bytes or read some of their answers.
    signs_of_life: Vec<W>,
}

impl<W: Copy> Streams<W> {
    pub(crate) fn new(poll: Poll, ledger: Arc<SharedLedger>) -> Streams<W> {
        Streams {
            poll,
            all: HashMap::default(),
            ready: VecDeque::new(),
            ready_for_long: VecDeque::new(),
            unwritten: VecDeque::new(),
            told: 0,
            unfinished: VecDeque::new(),
            written: 0,
            ledger,
            behind: BTreeMap::new(),
            next_probe: Instant::now(),
            markings: 0,
            next_token: FIRST_STREAM,
            ends: BTreeSet::new(),
            signs_of_life: Vec::new(),
        }
    }

    pub(crate) fn ledger(&self) -> &SharedLedger {
        &self.ledger
    }

    pub(crate) fn registry(&self) -> &Registry {
        self.poll.registry()
    }

    pub(crate) fn poll(&mut self, events: &mut Events, timeout: Option<Duration>) -> io::Result<()> {
        (self.told, self.written) = (0, 0);
        let timeout = if !self.unwritten.is_empty() || !self.unfinished.is_empty() {
            Some(Duration::ZERO)
        } else if self.behind.is_empty() {
            timeout
        } else if self.markings != self.ledger.markings() {
            Some(Duration::ZERO)
        } else {
            timeout.into_iter().chain([self.next_probe.saturating_duration_since(Instant::now())]).min()
        };
        match self.poll.poll(events, timeout) {
            Err(e) if e.kind() == io::ErrorKind::Interrupted => Ok(()),
            other => other,
        }
    }

    /// Watches a connection. `None` if the system refuses that.
    pub(crate) fn add(&mut self, owner: W, mut stream: Stream) -> Option<usize> {
        let token = self.next_token;
        self.next_token += 1;
        // It may have been in another queue.
        (stream.queued, stream.waits_to_write) = (false, false);
        let interest = Interest::READABLE | Interest::WRITABLE;
        if let Err(e) = self.poll.registry().register(&mut stream.tcp, Token(token), interest) {
            logging::warn(&format!("a new connection was dropped: its socket cannot be polled: {e}"));
            return None;
        }
        self.all.insert(token, (owner, stream));
        Some(token)
    }

    pub(crate) fn remove(&mut self, token: usize) -> Option<(W, Stream)> {
        let (owner, mut stream) = self.all.remove(&token)?;
        self.behind.remove(&token);
        let _ = self.poll.registry().deregister(&mut stream.tcp);
        Some((owner, stream))
    }

    pub(crate) fn get(&self, token: usize) -> Option<&(W, Stream)> {
        self.all.get(&token)
    }

    pub(crate) fn get_mut(&mut self, token: usize) -> Option<&mut (W, Stream)> {
        self.all.get_mut(&token)
    }

    pub(crate) fn on_readable(&mut self, event: &Event) {
        if event.is_readable() || event.is_read_closed() || event.is_error() {
            let ended = event.is_read_closed() || event.is_error();
            let token = event.token().0;
            let is_unread = |(_, stream): &(W, Stream)| stream.queued || stream.waits_for_reader();
            if !ended && self.all.get(&token).is_some_and(is_unread) {
                self.note_sign_of_life(token);
            }
            self.queue(token, ended, true);
        }
    }

    pub(crate) fn note_sign_of_life(&mut self, token: usize) {
        let Some((owner, stream)) = self.all.get_mut(&token) else { return };
        if stream.comes_first || stream.closing {
            return;
        }
        let now = Instant::now();
        if stream.last_sign_of_life.is_none_or(|last| now >= last + SIGN_OF_LIFE_INTERVAL) {
            stream.last_sign_of_life = Some(now);
            self.signs_of_life.push(*owner);
        }
    }

    pub(crate) fn take_signs_of_life(&mut self) -> Vec<W> {
        std::mem::take(&mut self.signs_of_life)
    }

    pub(crate) fn mark_readable(&mut self, token: usize, ended: bool) {
        self.queue(token, ended, false);
    }

    /// `is_new`: it has not had its turn since its bytes came.
    fn queue(&mut self, token: usize, ended: bool, is_new: bool) {
        if let Some((_, stream)) = self.all.get_mut(&token) {
            stream.ended |= ended;
            if std::mem::replace(&mut stream.queued, true) {
                return;
            }
            if stream.asks_for_much {
                self.ready_for_long.push_back(token);
            } else if is_new && stream.comes_first {
                self.ready.push_front(token);
            } else {
                self.ready.push_back(token);
            }
        }
    }

    pub(crate) fn ready(&self) -> usize {
        self.ready.len() + self.ready_for_long.len()
    }

    pub(crate) fn next_ready(&mut self) -> Option<usize> {
        self.ready.pop_front()
    }

    /// The client that asks for much and has its turn now.
    pub(crate) fn next_for_long(&mut self) -> Option<usize> {
        self.ready_for_long.pop_front()
    }

    /// How many of them are clients that ask for much.
    pub(crate) fn ready_for_long(&self) -> usize {
        self.ready_for_long.len()
    }

    /// How many clients that ask for much are read in this turn. Their next request may be a ping, which must not wait for long.
    pub(crate) fn long_per_turn(&self) -> usize {
        self.ready_for_long.len().div_ceil(PARTS)
    }

    /// Puts streams that had to wait back into the queue of readable streams.
    pub(crate) fn mark_readable_again(&mut self, tokens: impl Iterator<Item = usize>) {
        self.ready.extend(tokens);
    }

    /// Reads the next bytes of a stream into `buffer`. `taken` counts what the stream has brought in this turn.
    pub(crate) fn read(&mut self, token: usize, taken: &mut usize, buffer: &mut [u8]) -> ReadResult<W> {
        let Some((owner, stream)) = self.all.get_mut(&token) else { return ReadResult::Nothing };
        stream.queued = false;
        if *taken >= READ_SLICE {
            self.mark_readable(token, false);
            return ReadResult::Nothing;
        }
        let got = stream.read(buffer);
        match got {
            SocketRead::Bytes(len) | SocketRead::Last(len) => {
                // TLS can make few bytes of many, by padding. Such a peer must not keep the turn.
                *taken += if got == SocketRead::Bytes(len) { len.max(READ_BYTES / 2) } else { len };
                if stream.closing {
                    return ReadResult::Leftovers;
                }
                // An end that came along with the last bytes brings no event.
                let is_last = matches!(got, SocketRead::Last(_)) && !stream.ended;
                ReadResult::Bytes { owner: *owner, len, is_last }
            }
            SocketRead::Nothing => ReadResult::Nothing,
            // A request that came right before the end (`echo ruok | nc -N`) is answered first.
            SocketRead::End if *taken > 0 => {
                self.mark_readable(token, true);
                ReadResult::Nothing
            }
            SocketRead::End if stream.closing => {
                // The peer may still read. The stream is read again when everything is sent.
                if stream.backlog() == 0 {
                    self.remove(token);
                }
                ReadResult::Nothing
            }
            SocketRead::End => ReadResult::End(*owner),
        }
    }

    /// Sends `bytes`, of which `events` are watch events. `reports_drained`: it has to be told when everything is sent.
    pub(crate) fn send(
        &mut self,
        token: usize,
        bytes: Vec<u8>,
        events: usize,
        reports_drained: bool,
    ) -> Option<StreamChange<W>> {
        let (_, stream) = self.all.get_mut(&token).filter(|(_, stream)| !stream.closing)?;
        stream.reports_drained |= reports_drained;
        let is_event = events > 0 && events == bytes.len();
        if !is_event {
            stream.asks_for_much = bytes.len() > LONG_ANSWER && !stream.comes_first;
        }
        self.told += usize::from(is_event);
        let is_one_of_many = is_event && (self.told > EVENTS_PER_TURN || !self.unwritten.is_empty());
        if !stream.add(bytes, events) {
            return self.lose(token);
        }
        if is_one_of_many && stream.backlog() <= EVENT_BYTES_WAITING_MAX {
            // It may wait already.
            if !std::mem::replace(&mut stream.waits_to_write, true) {
                self.unwritten.push_back(token);
            }
            return None;
        }
        self.write(token, None)
    }

    /// Like `send`, for bytes that other links get too.
    pub(crate) fn send_parts(
        &mut self,
        token: usize,
        parts: Vec<Bytes>,
        reports_drained: bool,
    ) -> Option<StreamChange<W>> {
        let (_, stream) = self.all.get_mut(&token).filter(|(_, stream)| !stream.closing)?;
        stream.reports_drained |= reports_drained;
        stream.unused = false;
        stream.outbox.add_parts(parts);
        self.write(token, None)
    }

    /// Like `send`, for watch events that other clients get too.
    pub(crate) fn send_shared(
        &mut self,
        token: usize,
        events: SharedEvents,
        reports_drained: bool,
    ) -> Option<StreamChange<W>> {
        let (_, stream) = self.all.get_mut(&token).filter(|(_, stream)| !stream.closing)?;
        stream.reports_drained |= reports_drained;
        let shared = events.shared();
        stream.outbox.add_shared(events);
        self.write(token, Some(shared))
    }

    /// Writes the watch events and the long output that are due in this turn, and closes clients that are to be cut off.
    pub(crate) fn write_events(&mut self) -> Vec<StreamChange<W>> {
        let mut changes = Vec::new();
        for _ in 0..(self.unwritten.len() / PARTS).max(EVENTS_PER_TURN) {
            let Some(token) = self.unwritten.pop_front() else { break };
            let Some((_, stream)) = self.all.get_mut(&token) else { continue };
            stream.waits_to_write = false;
            // They may have been written already, together with an answer.
            if stream.backlog() > 0 {
                changes.extend(self.write(token, None));
            }
        }
        while self.written < WRITTEN_PER_TURN
            && let Some(token) = self.unfinished.pop_front()
        {
            let Some(behind) = self.behind.get_mut(&token) else { continue };
            behind.is_queued = false;
            changes.extend(self.write(token, None));
        }
        if !self.behind.is_empty() {
            self.review(Instant::now(), &mut changes);
        }
        changes
    }

    /// Finds out which clients make progress, if that is due, and which ones the ledger has marked.
    fn review(&mut self, now: Instant, changes: &mut Vec<StreamChange<W>>) {
        let (probes, markings) = (now >= self.next_probe, self.ledger.markings());
        if std::mem::replace(&mut self.markings, markings) == markings && !probes {
            return;
        }
        if probes {
            self.next_probe = now + PROBE_INTERVAL.max(PROBE_TIME_PER_STREAM * self.behind.len() as u32);
        }
        for token in self.behind.keys().copied().collect::<Vec<_>>() {
            changes.extend(if probes { self.on_writable(token) } else { self.account(token, None, false) });
        }
    }

    pub(crate) fn on_writable(&mut self, token: usize) -> Option<StreamChange<W>> {
        self.all.get_mut(&token)?.1.blocked = false;
        self.write(token, None)
    }

    /// Writes what a stream may write in this turn. `new_shared` is the number and size of shared events that were just added.
    fn write(&mut self, token: usize, new_shared: Option<(u64, usize)>) -> Option<StreamChange<W>> {
        let (owner, stream) = self.all.get_mut(&token)?;
        let wrote = if stream.comes_first || !stream.outbox.is_long() {
            stream.write(usize::MAX).0
        } else {
            // Those that wait already have their turn first.
            let is_queued = self.behind.get(&token).is_some_and(|behind| behind.is_queued);
            let (wrote, work) =
                stream.write(if is_queued || self.written >= WRITTEN_PER_TURN { 0 } else { WRITE_SLICE });
            self.written += work;
            wrote
        };
        match wrote {
            // Links to peers have their own limit.
            WriteResult::Waits if stream.comes_first => None,
            WriteResult::Waits | WriteResult::Yields => {
                self.account(token, new_shared, wrote == WriteResult::Yields)
            }
            WriteResult::Broken => self.lose(token),
            WriteResult::All => {
                self.behind.remove(&token);
                let (owner, closing) = (*owner, stream.closing);
                let reports_drained = std::mem::take(&mut stream.reports_drained) && !closing;
                let held = std::mem::take(&mut stream.held);
                if closing {
                    self.finish(token);
                } else if held {
                    self.mark_readable(token, false);
                }
                reports_drained.then_some(StreamChange::Drained(owner))
            }
        }
    }

    /// Charges a client's unsent output to the ledger, and closes the connection if it has to go. `yields`: its socket takes more.
    fn account(
        &mut self,
        token: usize,
        new_shared: Option<(u64, usize)>,
        yields: bool,
    ) -> Option<StreamChange<W>> {
        let (_, stream) = self.all.get_mut(&token)?;
        stream.unread_max = self.ledger.client_share().min(limits::CLIENT_OUT_BYTES_MAX);
        let in_socket = if stream.blocked { stream.full_socket_bytes } else { 0 };
        if stream.outbox.was_taken && stream.waits_for_reader() {
            self.note_sign_of_life(token);
        }
        let (now, outbox) = (Instant::now(), &mut self.all.get_mut(&token)?.1.outbox);
        let behind = self.behind.entry(token).or_insert_with(|| SlowClient {
            account: self.ledger.open(),
            progress: now,
            stalled: Duration::ZERO,
            is_queued: false,
        });
        if yields && !std::mem::replace(&mut behind.is_queued, true) {
            self.unfinished.push_back(token);
        }
        // Time in which this thread did not try the socket says nothing about the client.
        match (std::mem::take(&mut outbox.was_taken), std::mem::take(&mut outbox.was_refused)) {
            (true, _) => (behind.progress, behind.stalled) = (now, Duration::ZERO),
            (false, true) => behind.stalled = now - behind.progress,
            (false, false) => {}
        }
        let (stalled, events) = (behind.stalled, outbox.events());
        let usage =
            Usage { own: outbox.memory() + in_socket, new_shared, shared: outbox.shared(), events, stalled };
        let cause = behind.account.update(usage)?;
        let (owner, stream) = self.remove(token)?;
        // A reset frees the socket's buffers, too. The client sets its watches again when it reconnects.
        let _ = rustix::net::sockopt::set_socket_linger(&stream.tcp, Some(Duration::ZERO));
        let why = CutOff { bytes: stream.backlog(), cause, path: None };
        (!stream.closing).then_some(StreamChange::CutOff(owner, why))
    }

    pub(crate) fn lose(&mut self, token: usize) -> Option<StreamChange<W>> {
        let (owner, stream) = self.remove(token)?;
        (!stream.closing).then_some(StreamChange::Ended(owner))
    }

    /// Ends a connection after `ReadResult::End`. What is unsent is still written, since the peer may read on.
    pub(crate) fn on_end(&mut self, token: usize) {
        match self.all.get(&token) {
            Some((_, stream)) if stream.backlog() > 0 => self.close(token),
            _ => drop(self.remove(token)),
        }
    }

    /// Ends a connection after its last answer. Closing it now could cause a reset that destroys the answer, if the peer
    /// has sent more. So this side is shut down, and the peer has to close.
    fn finish(&mut self, token: usize) {
        // Each shutdown makes the socket report an event, which would lead here again.
        if let Some((_, stream)) = self.all.get_mut(&token).filter(|(_, stream)| !stream.is_shut_down) {
            stream.end();
            stream.closing = true;
            self.ends.insert((Instant::now() + CLOSE_TIMEOUT, token));
            self.mark_readable(token, false);
        }
    }

    /// Closes a connection after everything sent on it is written. Nothing more is told of it.
    pub(crate) fn close(&mut self, token: usize) {
        let Some((_, stream)) = self.all.get_mut(&token) else { return };
        stream.closing = true;
        if stream.unused {
            // No answer could be lost, and silent links of unauthenticated peers must not hold descriptors any longer.
            self.remove(token);
        } else if stream.backlog() == 0 {
            self.finish(token);
        } else {
            // If the answer is not sent in time, the connection is closed without it.
            self.ends.insert((Instant::now() + FLUSH_TIMEOUT, token));
        }
    }

    /// When `give_up_closing` has something to do.
    pub(crate) fn next_end(&self) -> Option<Instant> {
        self.ends.first().map(|(at, _)| *at)
    }

    /// Forgets closed connections whose peers have not closed them in time.
    pub(crate) fn give_up_closing(&mut self) {
        let now = Instant::now();
        while self.ends.first().is_some_and(|(at, _)| *at <= now) {
            if let Some((_, token)) = self.ends.pop_first() {
                self.remove(token);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{ErrorKind, Read};
    use zkctl_core::server::Cause;

    const BUDGET: usize = 100 << 20;

    fn streams(count: usize) -> (Streams<usize>, Vec<usize>, Vec<std::net::TcpStream>) {
        let mut streams = Streams::new(Poll::new().unwrap(), SharedLedger::new(BUDGET));
        let (mut tokens, mut others) = (Vec::new(), Vec::new());
        for owner in 0..count {
            let (own, other) = crate::fixtures::connection();
            other.set_nonblocking(true).unwrap();
            tokens.push(streams.add(owner, Stream::new(own, None)).unwrap());
            others.push(other);
        }
        (streams, tokens, others)
    }

    /// What has arrived. On the loopback interface that is everything sent.
    fn arrived(other: &mut std::net::TcpStream) -> Vec<u8> {
        let mut all = Vec::new();
        match other.read_to_end(&mut all) {
            Err(e) if e.kind() == ErrorKind::WouldBlock => all,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_change_that_many_watch_is_told_in_several_turns() {
        const WATCHERS: usize = 3 * EVENTS_PER_TURN;
        let (mut streams, tokens, mut others) = streams(WATCHERS);
        for token in &tokens {
            assert!(streams.send(*token, b"event".to_vec(), 5, false).is_none());
        }
        // An answer takes along what came before it.
        assert!(streams.send(tokens[WATCHERS - 1], b"answer".to_vec(), 0, false).is_none());
        let mut told = |from: usize, to: usize| {
            for (n, other) in others.iter_mut().enumerate().take(to).skip(from) {
                let expected: &[u8] = if n == WATCHERS - 1 { b"eventanswer" } else { b"event" };
                assert_eq!(arrived(other), expected, "client {n}");
            }
            let later = others.iter_mut().take(WATCHERS - 1).skip(to);
            later.map(arrived).all(|bytes| bytes.is_empty())
        };
        assert!(told(0, EVENTS_PER_TURN), "the first turn tells more");
        // There is something to do: polling must not wait.
        streams.poll(&mut Events::with_capacity(8), None).unwrap();
        assert!(streams.write_events().is_empty());
        assert!(told(EVENTS_PER_TURN, 2 * EVENTS_PER_TURN), "the second turn tells more");
        streams.write_events();
        told(2 * EVENTS_PER_TURN, WATCHERS);
    }

    /// Clients with persistent watches get events all the time.
    #[test]
    fn who_waits_for_events_waits_once() {
        const WATCHERS: usize = 2 * EVENTS_PER_TURN;
        let (mut streams, tokens, mut others) = streams(WATCHERS);
        for _ in 0..50 {
            for token in &tokens {
                assert!(streams.send(*token, b"event".to_vec(), 5, false).is_none());
            }
        }
        assert!(streams.unwritten.len() <= WATCHERS, "{}", streams.unwritten.len());
        while !streams.unwritten.is_empty() {
            streams.write_events();
        }
        assert!(others.iter_mut().all(|other| arrived(other) == b"event".repeat(50)));
    }

    #[test]
    fn peers_come_first_and_clients_with_long_answers_one_at_a_time() {
        let (mut streams, tokens, others) = streams(4);
        for token in &tokens[..2] {
            streams.send(*token, vec![0; LONG_ANSWER + 1], 0, false);
            // A change of what they have listed: they list it again.
            streams.send(*token, b"event".to_vec(), 5, false);
        }
        streams.get_mut(tokens[3]).unwrap().1.comes_first = true;
        for mut other in &others {
            io::Write::write_all(&mut other, b"request").unwrap();
        }
        let mut events = Events::with_capacity(8);
        while streams.ready() < 4 {
            streams.poll(&mut events, Some(Duration::from_secs(10))).unwrap();
            assert!(!events.is_empty(), "nothing has arrived");
            events.iter().for_each(|event| streams.on_readable(event));
        }
        assert_eq!([streams.next_ready(), streams.next_ready()], [Some(tokens[3]), Some(tokens[2])]);
        assert_eq!(streams.next_ready(), None);
        assert!(streams.next_for_long().is_some() && streams.ready() == 1);
    }

    /// Reading only one of them in each turn lets the sessions of thousands expire under an ordinary load.
    #[test]
    fn many_clients_that_had_long_answers_are_all_read_in_few_turns() {
        let (mut streams, tokens, _others) = streams(300);
        for token in tokens {
            streams.get_mut(token).unwrap().1.asks_for_much = true;
            streams.mark_readable(token, false);
        }
        let mut shares = Vec::new();
        while streams.ready() > 0 {
            shares.push((0..streams.long_per_turn()).filter_map(|_| streams.next_for_long()).count());
        }
        assert!(shares.len() < 40 && shares[0] < 40 && shares.ends_with(&[1; PARTS - 1]), "{shares:?}");
    }

    /// As `echo wchc | nc -N` does. The answer must not be cut off where the socket was full.
    #[test]
    fn a_peer_that_sends_nothing_more_gets_all_that_is_unsent() {
        const ANSWER: usize = 16 << 20;
        let (mut streams, tokens, mut others) = streams(1);
        let (token, other) = (tokens[0], &mut others[0]);
        streams.send(token, vec![7; ANSWER], 0, false);
        other.shutdown(std::net::Shutdown::Write).unwrap();
        let read = |streams: &mut Streams<usize>| streams.read(token, &mut 0, &mut [0; 64]);
        while !matches!(read(&mut streams), ReadResult::End(_)) {}
        streams.on_end(token);
        let mut got = Vec::new();
        while other.read_to_end(&mut got).is_err() {
            // Each event of such a socket also says that it can be read.
            read(&mut streams);
            streams.poll(&mut Events::with_capacity(8), Some(Duration::ZERO)).unwrap();
            streams.on_writable(token);
            streams.write_events();
        }
        assert_eq!(got.len(), ANSWER);
        read(&mut streams);
        assert!(streams.get(token).is_none());
    }

    /// Serves the streams as the loops do, and counts the turns until one would sleep.
    fn turns_until_idle(streams: &mut Streams<usize>) -> usize {
        let mut events = Events::with_capacity(8);
        let has_work = |_: &usize| {
            streams.poll(&mut events, Some(Duration::ZERO)).unwrap();
            for event in &events {
                if event.is_writable() {
                    streams.on_writable(event.token().0);
                }
                streams.on_readable(event);
            }
            let is_busy = !events.is_empty() || streams.ready() > 0 || !streams.unfinished.is_empty();
            while let Some(token) = streams.next_ready().or_else(|| streams.next_for_long()) {
                if let ReadResult::End(_) = streams.read(token, &mut 0, &mut [0; 64]) {
                    streams.on_end(token);
                }
            }
            streams.write_events();
            is_busy
        };
        (0..1000).take_while(has_work).count()
    }

    #[test]
    fn a_connection_that_waits_takes_no_turns() {
        // The length of an answer, and whether the server and the client have closed their sides.
        for answer in [0, 4, 16 << 20] {
            for (server_closes, client_closes) in [(false, false), (true, false), (false, true), (true, true)]
            {
                let (mut streams, tokens, others) = streams(1);
                io::Write::write_all(&mut &others[0], b"ruok").unwrap();
                turns_until_idle(&mut streams);
                streams.send(tokens[0], vec![7; answer], 0, false);
                if server_closes {
                    streams.close(tokens[0]);
                }
                if client_closes {
                    others[0].shutdown(std::net::Shutdown::Write).unwrap();
                }
                let turns = turns_until_idle(&mut streams);
                assert!(turns < 100, "{turns} turns with {:?}", (answer, server_closes, client_closes));
            }
        }
    }

    /// Otherwise an I/O thread with many orders at once would keep all their events in memory.
    #[test]
    fn events_that_pile_up_within_a_turn_are_written() {
        const EVENT: usize = 1000;
        let (mut streams, tokens, mut others) = streams(1);
        let (mut sent, mut got) = (0, 0);
        while sent <= 2 * limits::CLIENT_EVENTS_BYTES_MAX {
            assert!(
                streams.send(tokens[0], vec![7; EVENT], EVENT, false).is_none(),
                "closed after {sent} bytes"
            );
            sent += EVENT;
            got += arrived(&mut others[0]).len();
        }
        assert!(sent - got <= EVENT_BYTES_WAITING_MAX, "{got} of {sent}");
    }

    fn turn(streams: &mut Streams<usize>) -> Vec<StreamChange<usize>> {
        streams.poll(&mut Events::with_capacity(8), Some(PROBE_INTERVAL)).unwrap();
        streams.write_events()
    }

    /// Lets a client's socket refuse bytes `time` after it last took some.
    fn stall(streams: &mut Streams<usize>, token: usize, time: Duration) -> Option<StreamChange<usize>> {
        loop {
            let behind = streams.behind.get_mut(&token)?;
            if behind.stalled >= time {
                return None;
            }
            behind.progress = Instant::now() - time;
            if let Some(change) = turn(streams).pop() {
                return Some(change);
            }
        }
    }

    #[test]
    fn a_watcher_is_cut_off_only_if_it_reads_nothing() {
        const EVENTS: usize = 40 << 20;
        let (mut streams, tokens, mut others) = streams(1);
        assert!(streams.send(tokens[0], vec![7; EVENTS], EVENTS, false).is_none());
        assert!(!streams.get(tokens[0]).unwrap().1.has_too_much_unread(), "its pings are read");
        let mut got = 0;
        while got < EVENTS {
            got += others[0].read(&mut vec![0; 4 << 20]).unwrap_or(0);
            assert!(streams.on_writable(tokens[0]).is_none() && turn(&mut streams).is_empty());
        }
        assert_eq!(streams.ledger.total(), 0);
        assert!(streams.send(tokens[0], vec![7; 2 * EVENTS], 2 * EVENTS, false).is_none());
        let change = stall(&mut streams, tokens[0], Duration::from_secs(10));
        assert!(
            matches!(change, Some(StreamChange::CutOff(0, CutOff { cause: Cause::IgnoresEvents(_), .. }))),
            "{change:?}"
        );
        assert_eq!(streams.ledger.total(), 0);
    }

    #[test]
    fn output_in_one_thread_cuts_off_a_stalled_client_of_another() {
        let (mut first, tokens, _others) = streams(1);
        let (mut second, _, _more) = streams(2);
        second.ledger = Arc::clone(&first.ledger);
        assert!(first.send(tokens[0], vec![0; 30 << 20], 0, false).is_none());
        assert!(stall(&mut first, tokens[0], Duration::from_secs(2)).is_none());
        // Peers do not count.
        second.get_mut(FIRST_STREAM).unwrap().1.comes_first = true;
        assert!(second.send(FIRST_STREAM, vec![0; BUDGET], 0, false).is_none());
        assert_eq!(first.ledger.total(), 30 << 20);
        assert!(second.send(FIRST_STREAM + 1, vec![0; 80 << 20], 0, false).is_none());
        assert!(matches!(
            turn(&mut first)[..],
            [StreamChange::CutOff(0, CutOff { cause: Cause::Stalled(_), .. })]
        ));
        assert_eq!(first.ledger.total(), 80 << 20);
    }

    #[test]
    fn long_output_for_many_clients_is_written_in_several_turns() {
        let (mut streams, tokens, _others) = streams(4);
        streams.written = WRITTEN_PER_TURN;
        for token in &tokens {
            assert!(streams.send(*token, vec![0; 1 << 20], 0, false).is_none());
            assert_eq!(streams.get(*token).unwrap().1.backlog(), 1 << 20);
        }
        assert!(turn(&mut streams).is_empty());
        assert!(tokens.iter().all(|token| streams.get(*token).unwrap().1.backlog() < 1 << 20));
    }
}
