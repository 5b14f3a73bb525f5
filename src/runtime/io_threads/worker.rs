//! One I/O thread: reads and writes the sockets of its clients, and lets `server::IoThreadReader` answer their reads.

use super::balance::Meter;
use super::{ClientEvent, Instruction, Message, MovedClient, Report};
use crate::connections::shared_ledger::SharedLedger;
use crate::connections::streams::{READ_BYTES, ReadResult, StreamChange, Streams};
use crate::io_threads::mailbox::{Mailbox, Unhandled};
use foldhash::fast::FixedState;
use mio::{Events, Poll, Token, Waker};
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use zkctl_core::server::{IoThreadClient, IoThreadReader};
use zkctl_proto::ids::ConnId;
use zkctl_proto::limits;
use zkctl_proto::time::Millis;

const WAKER: Token = Token(0);
/// Streams read in one turn before the main loop gets what they have brought.
const STREAMS_PER_TURN: usize = 64;

#[derive(Debug)]
struct Client {
    token: usize,
    /// Reading is paused, or has stopped permanently.
    waits: bool,
    state: IoThreadClient,
}

pub(super) struct Worker {
    io_thread: IoThreadReader,
    began: Instant,
    streams: Streams<ConnId>,
    clients: HashMap<ConnId, Client, FixedState>,
    pub(super) instructions: Arc<Mailbox<Message>>,
    reports: Arc<Mailbox<Report>>,
    pub(super) unhandled: Arc<Unhandled>,
    /// Counts reports with clients that ask for much. The main loop gets the next one when it has handled the last one.
    pub(super) unhandled_long: Arc<Unhandled>,
    report: Report,
    /// Bytes of the answers that this I/O thread has made in this `read_some`.
    answered: usize,
    meter: Meter,
    buffer: Vec<u8>,
}

impl Worker {
    pub(super) fn new(
        index: usize,
        io_thread: IoThreadReader,
        began: Instant,
        reports: &Arc<Mailbox<Report>>,
        ledger: &Arc<SharedLedger>,
    ) -> io::Result<Worker> {
        let poll = Poll::new()?;
        let waker = Arc::new(Waker::new(poll.registry(), WAKER)?);
        Ok(Worker {
            io_thread,
            began,
            streams: Streams::new(poll, Arc::clone(ledger)),
            clients: HashMap::default(),
            instructions: Arc::new(Mailbox::new(waker)),
            reports: Arc::clone(reports),
            unhandled: Arc::new(Unhandled::new(limits::IO_THREAD_BYTES_MAX)),
            unhandled_long: Arc::new(Unhandled::new(0)),
            report: Report { io_thread: index, ..Report::default() },
            answered: 0,
            meter: Meter::default(),
            buffer: vec![0; READ_BYTES],
        })
    }

    pub(super) fn run(&mut self) -> io::Result<()> {
        let (mut events, mut instructions) = (Events::with_capacity(1024), Vec::new());
        loop {
            let timeout = self.sleep();
            self.streams.poll(&mut events, timeout)?;
            for event in events.iter().filter(|event| event.token() != WAKER) {
                if event.is_writable() {
                    let change = self.streams.on_writable(event.token().0);
                    self.tell(change);
                }
                self.streams.on_readable(event);
            }
            self.instructions.take(&mut instructions);
            for message in instructions.drain(..) {
                match message {
                    Message::Instruction(conn, instruction) => self.carry_out(conn, instruction),
                    Message::End => return Ok(()),
                }
            }
            self.streams.give_up_closing();
            for change in self.streams.write_events() {
                self.tell(Some(change));
            }
            self.read_all();
            for conn in self.streams.take_signs_of_life() {
                self.report.events.push((conn, ClientEvent::SignOfLife));
            }
            self.report.workload = self.meter.take(Instant::now());
            self.pass_on();
        }
    }

    fn sleep(&self) -> Option<Duration> {
        let long = self.streams.ready_for_long();
        let may_sleep = self.unhandled.may_sleep(&self.instructions, self.streams.ready() > long);
        if !may_sleep || long > 0 && !self.unhandled_long.is_full() {
            return Some(Duration::ZERO);
        }
        let next = self.streams.next_end().into_iter().chain(self.meter.next_report()).min();
        next.map(|at| at.saturating_duration_since(Instant::now()))
    }

    fn carry_out(&mut self, conn: ConnId, instruction: Instruction) {
        match (instruction, self.clients.get_mut(&conn)) {
            (Instruction::Take(moved), _) => self.take(conn, *moved),
            (Instruction::GiveBack, _) => {
                let moved = self.give_back(conn);
                self.report.returned.push((conn, moved));
            }
            (_, None) => {}
            (Instruction::Send { bytes, events, reports_drained }, Some(client)) => {
                self.meter.add(conn, bytes.len());
                let change = self.streams.send(client.token, bytes, events, reports_drained);
                self.tell(change);
            }
            (Instruction::Share { events, reports_drained }, Some(client)) => {
                let change = self.streams.send_shared(client.token, *events, reports_drained);
                self.tell(change);
            }
            (Instruction::Permit(permit), Some(client)) => client.state.on_permit(permit),
            (Instruction::Close, Some(client)) => {
                self.streams.close(client.token);
                self.clients.remove(&conn);
            }
            (Instruction::Wait, Some(client)) => client.waits = true,
            (Instruction::GoOn, Some(client)) => {
                client.waits = false;
                self.streams.mark_readable(client.token, false);
            }
        }
    }

    fn take(&mut self, conn: ConnId, MovedClient { stream, state }: MovedClient) {
        let Some(token) = self.streams.add(conn, stream) else {
            return self.report.events.push((conn, ClientEvent::Lost));
        };
        self.clients.insert(conn, Client { token, waits: false, state });
        // Bytes that arrived before the move cause no event.
        self.streams.mark_readable(token, false);
    }

    fn give_back(&mut self, conn: ConnId) -> Option<Box<MovedClient>> {
        let token = self.clients.get(&conn).filter(|client| !client.waits)?.token;
        self.streams.get(token).filter(|(_, stream)| stream.is_quiet())?;
        let (_, stream) = self.streams.remove(token)?;
        Some(Box::new(MovedClient { stream, state: self.clients.remove(&conn)?.state }))
    }

    fn tell(&mut self, change: Option<StreamChange<ConnId>>) {
        match change {
            None => {}
            Some(StreamChange::Drained(conn)) => self.report.events.push((conn, ClientEvent::Drained)),
            Some(StreamChange::CutOff(conn, mut why)) => {
                why.path = self.clients.get(&conn).and_then(|client| client.state.last_long_read());
                self.report.events.push((conn, ClientEvent::CutOff(Box::new(why))));
                self.tell(Some(StreamChange::Ended(conn)));
            }
            Some(StreamChange::Ended(conn)) => {
                let left = self.clients.remove(&conn).map(|client| client.state.into_unanswered());
                if let Some(left) = left.filter(|left| !left.is_empty()) {
                    self.report.bytes.extend_from_slice(&left);
                    self.report.events.push((conn, ClientEvent::Read(left.len())));
                }
                self.report.events.push((conn, ClientEvent::Lost));
            }
        }
    }

    fn read_all(&mut self) {
        self.read_some(self.streams.ready().min(STREAMS_PER_TURN), |io_thread| {
            if io_thread.unhandled.is_full() { None } else { io_thread.streams.next_ready() }
        });
        if self.streams.ready_for_long() > 0 && !self.unhandled_long.is_full() {
            let before = self.report.events.len();
            self.read_some(self.streams.long_per_turn(), |io_thread| io_thread.streams.next_for_long());
            self.report.has_long = self.report.events.len() > before;
        }
    }

    /// Reads up to `count` streams, until their requests and answers are enough for a turn.
    fn read_some(&mut self, count: usize, next: impl Fn(&mut Worker) -> Option<usize>) {
        let enough = self.report.bytes.len() + limits::IO_THREAD_BYTES_MAX;
        self.answered = 0;
        for _ in 0..count {
            if self.report.bytes.len() + self.answered > enough {
                break;
            }
            let Some(token) = next(self) else { break };
            self.read(token);
        }
    }

    fn read(&mut self, token: usize) {
        let mut taken = 0;
        loop {
            let Some((conn, stream)) = self.streams.get_mut(token) else { return };
            let (conn, client) = (*conn, self.clients.get(conn));
            let (waits, has_more) =
                client.map_or((false, false), |client| (client.waits, client.state.has_more()));
            stream.queued = false;
            if !stream.closing && (waits || stream.has_too_much_unread()) {
                // It is read again when everything is sent, or when it may go on.
                stream.held = !waits;
                if !stream.ended {
                    self.streams.note_sign_of_life(token);
                }
                return;
            }
            let read = if has_more {
                ReadResult::Bytes { owner: conn, len: 0, is_last: false }
            } else {
                let len = self.streams.ledger().read_max();
                self.streams.read(token, &mut taken, &mut self.buffer[..len])
            };
            match read {
                ReadResult::Bytes { owner, len, is_last } => {
                    let has_more = self.on_bytes(owner, len);
                    if is_last && !has_more {
                        return;
                    }
                    if self.answered > limits::IO_THREAD_BYTES_MAX {
                        return self.streams.mark_readable(token, false);
                    }
                }
                ReadResult::Leftovers => {}
                ReadResult::Nothing => return,
                ReadResult::End(conn) => {
                    if let Some(client) = self.clients.get_mut(&conn) {
                        client.waits = true;
                    }
                    return self.report.events.push((conn, ClientEvent::Finished));
                }
            }
        }
    }

    /// Answers the reads among the first `len` bytes of the buffer, and reports what is for the core. True if requests are left over.
    fn on_bytes(&mut self, conn: ConnId, len: usize) -> bool {
        let Some(client) = self.clients.get_mut(&conn) else { return false };
        let (now, before) = (Millis(self.began.elapsed().as_millis() as u64), self.report.bytes.len());
        self.io_thread.limit_answers(self.streams.ledger().client_share());
        let output =
            self.io_thread.on_bytes(now, &mut client.state, &self.buffer[..len], &mut self.report.bytes);
        let has_more = client.state.has_more();
        self.meter.add(conn, len);
        self.report.has_many_notes |= output.has_many_notes;
        if let forwarded @ 1.. = self.report.bytes.len() - before {
            self.report.events.push((conn, ClientEvent::Read(forwarded)));
            let read_max = self.streams.ledger().read_max();
            if read_max < READ_BYTES && forwarded >= read_max {
                client.waits = true;
                self.report.events.push((conn, ClientEvent::Waits));
            }
        }
        if !output.answers.is_empty() {
            self.answered += output.answers.len();
            self.carry_out(
                conn,
                Instruction::Send { bytes: output.answers, events: 0, reports_drained: false },
            );
        }
        has_more
    }

    pub(super) fn fail(&mut self, why: String) {
        let failure = Some(why);
        self.reports.put(&mut vec![Report {
            io_thread: self.report.io_thread,
            failure,
            ..Report::default()
        }]);
    }

    /// Sends this turn's report to the main loop.
    fn pass_on(&mut self) {
        let Report { events, returned, has_many_notes, workload, .. } = &self.report;
        if events.is_empty() && returned.is_empty() && !has_many_notes && workload.is_none() {
            return;
        }
        let next = Report { io_thread: self.report.io_thread, ..Report::default() };
        let report = std::mem::replace(&mut self.report, next);
        self.unhandled.add(report.bytes.len());
        if report.has_long {
            self.unhandled_long.add(1);
        }
        self.reports.put(&mut vec![report]);
    }
}

impl Drop for Worker {
    /// A server must not live on without one of its threads (ZOOKEEPER-2247).
    fn drop(&mut self) {
        if thread::panicking() {
            self.fail("an I/O thread terminated unexpectedly".into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connections::sockets::Stream;

    /// An I/O thread that read all of them during a long turn of the main loop would make the next turn even longer.
    #[test]
    fn clients_with_long_answers_come_one_at_a_time() {
        let waker = Poll::new().and_then(|poll| Waker::new(poll.registry(), WAKER)).unwrap();
        let reports = Arc::new(Mailbox::new(Arc::new(waker)));
        let mut io_thread = Worker::new(
            0,
            IoThreadReader::without_core(),
            Instant::now(),
            &reports,
            &SharedLedger::new(usize::MAX),
        )
        .unwrap();
        let mut others = Vec::new();
        for conn in [ConnId(1), ConnId(2)] {
            let (own, other) = crate::fixtures::connection();
            others.push(other);
            let stream = Stream::new(own, None);
            io_thread.carry_out(
                conn,
                Instruction::Take(Box::new(MovedClient { stream, state: IoThreadClient::default() })),
            );
            io_thread.read_all();
            io_thread.carry_out(
                conn,
                Instruction::Send { bytes: vec![0; 1 << 20], events: 0, reports_drained: false },
            );
        }
        others.iter_mut().for_each(|mut other| io::Write::write_all(&mut other, b"request").unwrap());
        let mut events = Events::with_capacity(8);
        while io_thread.streams.ready_for_long() < 2 {
            io_thread.streams.poll(&mut events, Some(Duration::from_secs(10))).unwrap();
            assert!(!events.is_empty(), "nothing has arrived");
            events.iter().for_each(|event| io_thread.streams.on_readable(event));
        }
        let read = |io_thread: &mut Worker| {
            for _ in 0..2 {
                io_thread.read_all();
                io_thread.pass_on();
            }
            let mut new = Vec::new();
            reports.take(&mut new);
            new.iter().map(|report| report.events.len()).sum::<usize>()
        };
        assert_eq!([read(&mut io_thread), read(&mut io_thread)], [1, 0]);
        io_thread.unhandled_long.handled(1, &io_thread.instructions);
        assert_eq!(read(&mut io_thread), 1);
    }

    /// Two threads answer each other, and each sleeps in between. Without a wake-up that was due, it takes forever.
    #[test]
    fn no_message_is_slept_through() {
        const ROUNDS: u32 = 20_000;
        let side = || {
            let poll = Poll::new().unwrap();
            let waker = Arc::new(Waker::new(poll.registry(), Token(0)).unwrap());
            (poll, Arc::new(Mailbox::new(waker)))
        };
        let answer = |mut poll: Poll, own: Arc<Mailbox<u32>>, other: Arc<Mailbox<u32>>| {
            let (mut events, mut messages) = (Events::with_capacity(8), Vec::new());
            loop {
                if own.may_sleep() {
                    poll.poll(&mut events, Some(Duration::from_secs(20))).unwrap();
                    assert!(!events.is_empty(), "nobody has woken this thread");
                }
                own.take(&mut messages);
                for n in messages.drain(..) {
                    other.put(&mut vec![n + 1]);
                    if n + 1 >= ROUNDS {
                        return;
                    }
                }
            }
        };
        let ((poll_a, a), (poll_b, b)) = (side(), side());
        a.put(&mut vec![0]);
        thread::scope(|scope| {
            let (first, second) = ((Arc::clone(&a), Arc::clone(&b)), (Arc::clone(&b), Arc::clone(&a)));
            scope.spawn(move || answer(poll_a, first.0, first.1));
            scope.spawn(move || answer(poll_b, second.0, second.1));
        });
    }
}
