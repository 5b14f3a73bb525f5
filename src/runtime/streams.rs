//! The connections of one poller: which can be read, what is unsent, and how they end.
//!
//! The main loop has them for peers and clients, and each front for clients. `W` says whose connection it is. Deliberately absent: what
//! the bytes mean.

use super::logging;
use super::sockets::{Stream, Wrote};
use super::tls::Received;
use foldhash::fast::FixedState;
use mio::event::Event;
use mio::{Events, Interest, Poll, Registry, Token};
use std::collections::{BTreeSet, HashMap, VecDeque};
use std::io;
use std::time::{Duration, Instant};
use zkctl_proto::limits;

/// Lower tokens are free for other things than streams.
pub(super) const FIRST_STREAM: usize = 16;
pub(super) const READ_BYTES: usize = 64 << 10;
/// Bytes read from one stream before the others have their turn.
const READ_SLICE: usize = 256 << 10;
/// Clients that get their watch events in one turn, at least. A change that thousands watch would hold up all others.
const EVENTS_PER_TURN: usize = 64;
/// So many bytes of watch events are worth a write of their own, however many other clients wait.
const EVENT_BYTES_WAITING_MAX: usize = 16 << 10;
/// A turn serves this part of the connections that wait for events or long answers. So none waits for more than a few turns.
const PARTS: usize = 8;
/// A client that was sent this much at once probably asks for as much again.
const LONG_ANSWER: usize = 128 << 10;
/// How long to wait for the peer to close the connection after our last byte.
const CLOSE_WAIT: Duration = Duration::from_secs(2);
/// How long to wait until the last answer on a closed connection is sent.
const FLUSH_WAIT: Duration = Duration::from_secs(10);

/// Result of reading a stream.
#[derive(Debug)]
pub(super) enum Brought<W> {
    Bytes {
        who: W,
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
pub(super) enum News<W> {
    /// All bytes are sent, and the sender asked to be notified.
    Drained(W),
    /// It has ended, and this side did not close it.
    Ended(W),
}

#[derive(Debug)]
pub(super) struct Streams<W> {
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
    next_token: usize,
    /// When closing streams are given up.
    ends: BTreeSet<(Instant, usize)>,
}

impl<W: Copy> Streams<W> {
    pub(super) fn new(poll: Poll) -> Streams<W> {
        Streams {
            poll,
            all: HashMap::default(),
            ready: VecDeque::new(),
            ready_for_long: VecDeque::new(),
            unwritten: VecDeque::new(),
            told: 0,
            next_token: FIRST_STREAM,
            ends: BTreeSet::new(),
        }
    }

    pub(super) fn registry(&self) -> &Registry {
        self.poll.registry()
    }

    pub(super) fn poll(&mut self, events: &mut Events, timeout: Option<Duration>) -> io::Result<()> {
        self.told = 0;
        let timeout = if self.unwritten.is_empty() { timeout } else { Some(Duration::ZERO) };
        match self.poll.poll(events, timeout) {
            Err(e) if e.kind() == io::ErrorKind::Interrupted => Ok(()),
            other => other,
        }
    }

    /// Watches a connection. `None` if the system refuses that.
    pub(super) fn add(&mut self, who: W, mut stream: Stream) -> Option<usize> {
        let token = self.next_token;
        self.next_token += 1;
        // It may have been in another queue.
        (stream.queued, stream.waits_to_write) = (false, false);
        let interest = Interest::READABLE | Interest::WRITABLE;
        if let Err(e) = self.poll.registry().register(&mut stream.tcp, Token(token), interest) {
            logging::warn(&format!("a new connection is lost: its socket cannot be watched: {e}"));
            return None;
        }
        self.all.insert(token, (who, stream));
        Some(token)
    }

    pub(super) fn remove(&mut self, token: usize) -> Option<(W, Stream)> {
        let (who, mut stream) = self.all.remove(&token)?;
        let _ = self.poll.registry().deregister(&mut stream.tcp);
        Some((who, stream))
    }

    pub(super) fn get(&self, token: usize) -> Option<&(W, Stream)> {
        self.all.get(&token)
    }

    pub(super) fn get_mut(&mut self, token: usize) -> Option<&mut (W, Stream)> {
        self.all.get_mut(&token)
    }

    pub(super) fn on_readable(&mut self, event: &Event) {
        if event.is_readable() || event.is_read_closed() || event.is_error() {
            let ended = event.is_read_closed() || event.is_error();
            self.queue(event.token().0, ended, true);
        }
    }

    pub(super) fn mark_readable(&mut self, token: usize, ended: bool) {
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

    pub(super) fn ready(&self) -> usize {
        self.ready.len() + self.ready_for_long.len()
    }

    pub(super) fn next_ready(&mut self) -> Option<usize> {
        self.ready.pop_front()
    }

    /// The client that asks for much and has its turn now.
    pub(super) fn next_for_long(&mut self) -> Option<usize> {
        self.ready_for_long.pop_front()
    }

    /// How many of them are clients that ask for much.
    pub(super) fn ready_for_long(&self) -> usize {
        self.ready_for_long.len()
    }

    /// How many clients that ask for much are read in this turn. Their next request may be a ping, which must not wait for long.
    pub(super) fn long_per_turn(&self) -> usize {
        self.ready_for_long.len().div_ceil(PARTS)
    }

    /// These streams had to wait, and can be read now.
    pub(super) fn are_ready(&mut self, tokens: impl Iterator<Item = usize>) {
        self.ready.extend(tokens);
    }

    /// Reads the next bytes of a stream into `buffer`. `taken` counts what the stream has brought in this turn.
    pub(super) fn read(&mut self, token: usize, taken: &mut usize, buffer: &mut [u8]) -> Brought<W> {
        let Some((who, stream)) = self.all.get_mut(&token) else { return Brought::Nothing };
        stream.queued = false;
        if *taken >= READ_SLICE {
            self.mark_readable(token, false);
            return Brought::Nothing;
        }
        let got = stream.read(buffer);
        match got {
            Received::Bytes(len) | Received::Last(len) => {
                // TLS can make few bytes of many, by padding. Such a peer must not keep the turn.
                *taken += if got == Received::Bytes(len) { len.max(READ_BYTES / 2) } else { len };
                if stream.closing {
                    return Brought::Leftovers;
                }
                // An end that came along with the last bytes brings no event.
                let is_last = matches!(got, Received::Last(_)) && !stream.ended;
                Brought::Bytes { who: *who, len, is_last }
            }
            Received::Nothing => Brought::Nothing,
            // A request that came right before the end (`echo ruok | nc -N`) is answered first.
            Received::End if *taken > 0 => {
                self.mark_readable(token, true);
                Brought::Nothing
            }
            Received::End if stream.closing => {
                // The peer may still read. The stream is read again when everything is sent.
                if stream.backlog() == 0 {
                    self.remove(token);
                }
                Brought::Nothing
            }
            Received::End => Brought::End(*who),
        }
    }

    /// Sends `bytes`, of which `events` are watch events. `tell`: it has to be told when everything is sent.
    pub(super) fn send(
        &mut self,
        token: usize,
        bytes: Vec<u8>,
        events: usize,
        tell: bool,
    ) -> Option<News<W>> {
        let (_, stream) = self.all.get_mut(&token).filter(|(_, stream)| !stream.closing)?;
        stream.events = stream.events.min(stream.backlog()) + events;
        if stream.events > limits::CLIENT_EVENTS_BYTES_MAX {
            // The client sets its watches again when it reconnects.
            let peer = stream.tcp.peer_addr().map_or_else(|_| String::new(), |peer| format!(" from {peer}"));
            logging::warn(&format!(
                "closed the client connection{peer}: the client does not read its watch events"
            ));
            return self.lose(token);
        }
        stream.tell |= tell;
        let is_event = events > 0 && events == bytes.len();
        if !is_event {
            stream.asks_for_much = bytes.len() > LONG_ANSWER && !stream.comes_first;
        }
        self.told += usize::from(is_event);
        let is_one_of_many = is_event && (self.told > EVENTS_PER_TURN || !self.unwritten.is_empty());
        if !stream.add(bytes) {
            return self.lose(token);
        }
        if is_one_of_many && stream.backlog() <= EVENT_BYTES_WAITING_MAX {
            // It may wait already.
            if !std::mem::replace(&mut stream.waits_to_write, true) {
                self.unwritten.push_back(token);
            }
            return None;
        }
        let wrote = stream.go_on();
        self.after_write(token, wrote)
    }

    /// Writes the watch events that are due in this turn.
    pub(super) fn write_events(&mut self) -> Vec<News<W>> {
        let mut news = Vec::new();
        for _ in 0..(self.unwritten.len() / PARTS).max(EVENTS_PER_TURN) {
            let Some(token) = self.unwritten.pop_front() else { break };
            let Some((_, stream)) = self.all.get_mut(&token) else { continue };
            stream.waits_to_write = false;
            // They may have been written already, together with an answer.
            if stream.backlog() > 0 {
                let wrote = stream.go_on();
                news.extend(self.after_write(token, wrote));
            }
        }
        news
    }

    pub(super) fn on_writable(&mut self, token: usize) -> Option<News<W>> {
        let (_, stream) = self.all.get_mut(&token)?;
        let wrote = stream.on_writable();
        self.after_write(token, wrote)
    }

    fn after_write(&mut self, token: usize, wrote: Wrote) -> Option<News<W>> {
        let (who, stream) = self.all.get_mut(&token)?;
        match wrote {
            Wrote::Waits => None,
            Wrote::Broken => self.lose(token),
            Wrote::All => {
                let (who, closing) = (*who, stream.closing);
                let tell = std::mem::take(&mut stream.tell) && !closing;
                let held = std::mem::take(&mut stream.held);
                if closing {
                    self.finish(token);
                } else if held {
                    self.mark_readable(token, false);
                }
                tell.then_some(News::Drained(who))
            }
        }
    }

    pub(super) fn lose(&mut self, token: usize) -> Option<News<W>> {
        let (who, stream) = self.remove(token)?;
        (!stream.closing).then_some(News::Ended(who))
    }

    /// Ends a connection after `Brought::End`. What is unsent is still written, since the peer may read on.
    pub(super) fn on_end(&mut self, token: usize) {
        match self.all.get(&token) {
            Some((_, stream)) if stream.backlog() > 0 => self.close(token),
            _ => drop(self.remove(token)),
        }
    }

    /// Ends a connection after its last answer. Closing it now could cause a reset that destroys the answer, if the peer
    /// has sent more. So this side is shut down, and the peer has to close.
    fn finish(&mut self, token: usize) {
        if let Some((_, stream)) = self.all.get_mut(&token) {
            stream.end();
            stream.closing = true;
            self.ends.insert((Instant::now() + CLOSE_WAIT, token));
            self.mark_readable(token, false);
        }
    }

    /// Closes a connection after everything sent on it is written. Nothing more is told of it.
    pub(super) fn close(&mut self, token: usize) {
        let Some((_, stream)) = self.all.get_mut(&token) else { return };
        stream.closing = true;
        if stream.unused {
            // No answer could be lost, and silent links of unauthenticated peers must not hold descriptors any longer.
            self.remove(token);
        } else if stream.backlog() == 0 {
            self.finish(token);
        } else {
            // If the answer is not sent in time, the connection is closed without it.
            self.ends.insert((Instant::now() + FLUSH_WAIT, token));
        }
    }

    /// When `give_up_closing` has something to do.
    pub(super) fn next_end(&self) -> Option<Instant> {
        self.ends.first().map(|(at, _)| *at)
    }

    /// Forgets closed connections whose peers have not closed them in time.
    pub(super) fn give_up_closing(&mut self) {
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

    fn streams(count: usize) -> (Streams<usize>, Vec<usize>, Vec<std::net::TcpStream>) {
        let mut streams = Streams::new(Poll::new().unwrap());
        let (mut tokens, mut others) = (Vec::new(), Vec::new());
        for who in 0..count {
            let (own, other) = crate::fixtures::connection();
            other.set_nonblocking(true).unwrap();
            tokens.push(streams.add(who, Stream::new(own, None)).unwrap());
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
        while !matches!(read(&mut streams), Brought::End(_)) {}
        streams.on_end(token);
        let mut got = Vec::new();
        while other.read_to_end(&mut got).is_err() {
            // Each event of such a socket also says that it can be read.
            read(&mut streams);
            streams.on_writable(token);
        }
        assert_eq!(got.len(), ANSWER);
        read(&mut streams);
        assert!(streams.get(token).is_none());
    }

    /// Otherwise a front with many orders at once would never write, and close clients for not reading their events.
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
}
