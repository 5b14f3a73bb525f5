//! I/O threads (*I/O threads* in settings and in the core) read and write the sockets of clients, and answer their reads.
//! That is most of a server's work.
//!
//! This is the main loop's side of them, and the messages in both directions. Deliberately absent: when an I/O thread may answer
//! (`server::io_thread`), and when the main loop gives clients away (`hot_loop::clients`).

mod balance;
mod mailbox;
mod sync;
mod worker;

use crate::connections::shared_ledger::SharedLedger;
use crate::connections::sockets::Stream;
use crate::io_threads::mailbox::{Mailbox, Unhandled};
use balance::{Balance, Workload};
use mio::Waker;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use worker::Worker;
use zkctl_core::server::{CutOff, IoThreadClient, IoThreadReader, Permit, SharedEvents};
use zkctl_proto::ids::ConnId;

/// The longest that the main loop waits for an I/O thread at a time. The I/O thread may hang.
const IO_THREAD_TIMEOUT: Duration = Duration::from_secs(1);
/// After this many bytes for an I/O thread's clients, the main loop waits until the I/O thread has taken its earlier instructions. Otherwise
/// watch events could pile up without limit: a write costs the main loop less than its events cost the I/O thread.
const INSTRUCTION_BYTES_MAX: usize = 4 << 20;
/// An I/O thread hangs if it has not taken its instructions at this many checks, a second or more apart. Checks are counted instead of
/// time, because the whole process may be paused.
const HANGS_AFTER_CHECKS: u32 = 20;

/// A connection on its way from one thread to another.
#[derive(Debug)]
pub(super) struct MovedClient {
    stream: Stream,
    state: IoThreadClient,
}

/// What the main loop wants an I/O thread to do with a connection.
#[derive(Debug)]
pub(super) enum Instruction {
    /// Serve this client from now on.
    Take(Box<MovedClient>),
    /// Give the connection back, unless something is under way on it. `Report::returned` has the answer.
    GiveBack,
    Send {
        bytes: Vec<u8>,
        /// How many of these bytes are watch events.
        events: usize,
        /// Report when everything is sent.
        reports_drained: bool,
    },
    /// Like `Send`, for watch events that other clients get too.
    Share {
        events: Box<SharedEvents>,
        reports_drained: bool,
    },
    Permit(Permit),
    /// Close the connection after everything sent to the client is written.
    Close,
    /// Do not read this client until `GoOn`: the server cannot take its requests now.
    Wait,
    GoOn,
}

#[derive(Debug)]
enum Message {
    Instruction(ConnId, Instruction),
    /// Carry out the instructions before this message, and end.
    End,
}

#[derive(Debug)]
pub(super) enum ClientEvent {
    /// The I/O thread forwards requests of the client: the next bytes of `Report::bytes`, with this length.
    Read(usize),
    /// The client has sent as much as the core has room for. It is not read until `Instruction::GoOn`.
    Waits,
    /// Everything sent to the client is written to its socket.
    Drained,
    /// The client is not read at present, and has sent more bytes or read some of its answers.
    SignOfLife,
    /// The client sends nothing more, and may wait for an answer. The connection stays until `Instruction::Close`.
    Finished,
    /// The connection was closed for its unsent output. `Lost` follows.
    CutOff(Box<CutOff>),
    Lost,
}

/// The result of one turn of an I/O thread, to be handled in this order.
#[derive(Debug, Default)]
pub(super) struct Report {
    pub(super) io_thread: usize,
    pub(super) events: Vec<(ConnId, ClientEvent)>,
    /// What all of the clients have sent, one after the other.
    pub(super) bytes: Vec<u8>,
    /// The answers to `Instruction::GiveBack`; `None` if the connection stays, or is gone.
    pub(super) returned: Vec<(ConnId, Option<Box<MovedClient>>)>,
    /// The core should collect the I/O thread's notes.
    pub(super) has_many_notes: bool,
    /// Comes once in each `balance::SPAN` while the I/O thread works.
    pub(super) workload: Option<Workload>,
    /// Whether one of the clients gets long answers.
    has_long: bool,
    /// Why the I/O thread has terminated. Its connections are lost.
    pub(super) failure: Option<String>,
}

/// The main loop's side of one I/O thread.
#[derive(Debug)]
struct Handle {
    instructions: Arc<Mailbox<Message>>,
    unhandled: Arc<Unhandled>,
    unhandled_long: Arc<Unhandled>,
    /// Instructions that leave at the end of the turn.
    new: Vec<Message>,
    /// Bytes to be sent in the instructions since the main loop last waited for this I/O thread.
    instruction_bytes: usize,
    /// Number of its connections.
    clients: usize,
    /// At how many checks in a row it had not taken its instructions.
    missed_checks: u32,
    thread: JoinHandle<()>,
}

/// A connection that its I/O thread was asked to give back.
#[derive(Debug)]
struct PendingMove {
    /// The next I/O thread; `None` for the main loop.
    to: Option<usize>,
    /// Instructions that wait until it is known where the connection is.
    instructions: Vec<Instruction>,
}

/// Where a connection is after a move.
pub(super) enum Arrival {
    InIoThread(usize),
    Here(Box<Stream>),
}

#[derive(Debug)]
pub(super) struct IoThreads {
    all: Vec<Handle>,
    balance: Balance,
    moving: BTreeMap<ConnId, PendingMove>,
    reports: Arc<Mailbox<Report>>,
    /// Kept between turns for its memory.
    new: Vec<Report>,
    checked: Instant,
}

impl IoThreads {
    /// Starts a thread for each I/O thread. They wake the main loop through `waker`. The core's clock counts from `began`.
    pub(super) fn start(
        io_threads: Vec<IoThreadReader>,
        began: Instant,
        waker: &Arc<Waker>,
        ledger: &Arc<SharedLedger>,
    ) -> io::Result<IoThreads> {
        let reports = Arc::new(Mailbox::new(Arc::clone(waker)));
        let mut all = Vec::with_capacity(io_threads.len());
        for (index, io_thread) in io_threads.into_iter().enumerate() {
            let mut io_thread = Worker::new(index, io_thread, began, &reports, ledger)?;
            let (instructions, unhandled) =
                (Arc::clone(&io_thread.instructions), Arc::clone(&io_thread.unhandled));
            let unhandled_long = Arc::clone(&io_thread.unhandled_long);
            let name = format!("front-{}", index + 1);
            let thread = thread::Builder::new().name(name).spawn(move || {
                if let Err(e) = io_thread.run() {
                    io_thread.fail(format!("client sockets cannot be polled: {e}"));
                }
            })?;
            all.push(Handle {
                instructions,
                unhandled,
                unhandled_long,
                new: Vec::new(),
                instruction_bytes: 0,
                clients: 0,
                missed_checks: 0,
                thread,
            });
        }
        Ok(IoThreads {
            balance: Balance::new(all.len(), began),
            all,
            moving: BTreeMap::new(),
            reports,
            new: Vec::new(),
            checked: began,
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Gives a client to the I/O thread that has the fewest; returns which one that is.
    pub(super) fn take(&mut self, conn: ConnId, stream: Stream) -> usize {
        let fewest = (0..self.all.len()).min_by_key(|index| self.all[*index].clients).unwrap_or(0);
        self.all[fewest].clients += 1;
        self.instruct(
            fewest,
            conn,
            Instruction::Take(Box::new(MovedClient { stream, state: IoThreadClient::default() })),
        );
        fewest
    }

    pub(super) fn instruct(&mut self, io_thread: usize, conn: ConnId, instruction: Instruction) {
        match self.moving.get_mut(&conn) {
            Some(moving) => moving.instructions.push(instruction),
            None => {
                let io_thread = &mut self.all[io_thread];
                if let Instruction::Send { bytes, .. } = &instruction {
                    io_thread.instruction_bytes += bytes.len();
                }
                io_thread.new.push(Message::Instruction(conn, instruction));
            }
        }
    }

    /// Closes a connection after everything sent to the client is written.
    pub(super) fn close(&mut self, io_thread: usize, conn: ConnId) {
        self.all[io_thread].clients -= 1;
        self.instruct(io_thread, conn, Instruction::Close);
    }

    /// Begins to move clients away from an I/O thread that has reported its work. `may_return`: the main loop would take clients back.
    pub(super) fn balance(&mut self, io_thread: usize, workload: &Workload, may_return: bool) {
        for (conn, to) in self.balance.moves(Instant::now(), io_thread, workload, may_return) {
            self.begin_move(io_thread, conn, to);
        }
    }

    fn begin_move(&mut self, from: usize, conn: ConnId, to: Option<usize>) {
        if !self.moving.contains_key(&conn) {
            self.instruct(from, conn, Instruction::GiveBack);
            self.moving.insert(conn, PendingMove { to, instructions: Vec::new() });
        }
    }

    /// Ends a move with the answer of the I/O thread that had the connection. It stays with that I/O thread unless `may_move`.
    pub(super) fn end_move(
        &mut self,
        from: usize,
        conn: ConnId,
        moved: Option<Box<MovedClient>>,
        may_move: bool,
    ) -> Arrival {
        let PendingMove { to, instructions } =
            self.moving.remove(&conn).expect("a front answers each GiveBack once");
        let mut io_thread = from;
        if let Some(moved) = moved {
            match to {
                Some(to) if may_move => {
                    self.all[from].clients -= 1;
                    self.all[to].clients += 1;
                    io_thread = to;
                }
                None if may_move && instructions.is_empty() && moved.state.keeps_nothing() => {
                    self.all[from].clients -= 1;
                    return Arrival::Here(Box::new(moved.stream));
                }
                _ => {}
            }
            self.instruct(io_thread, conn, Instruction::Take(moved));
        }
        instructions.into_iter().for_each(|instruction| self.instruct(io_thread, conn, instruction));
        Arrival::InIoThread(io_thread)
    }

    pub(super) fn flush(&mut self) {
        for io_thread in self.all.iter_mut().filter(|io_thread| !io_thread.new.is_empty()) {
            if io_thread.instruction_bytes > INSTRUCTION_BYTES_MAX {
                wait_until(|| io_thread.instructions.is_empty());
                io_thread.instruction_bytes = 0;
            }
            io_thread.instructions.put(&mut io_thread.new);
        }
    }

    /// Appends what the I/O threads have reported since the last call.
    pub(super) fn reports(&mut self, into: &mut VecDeque<Report>) {
        self.reports.take(&mut self.new);
        into.extend(self.new.drain(..));
    }

    pub(super) fn handled(&self, report: &Report) {
        let io_thread = &self.all[report.io_thread];
        io_thread.unhandled.handled(report.bytes.len(), &io_thread.instructions);
        if report.has_long {
            io_thread.unhandled_long.handled(1, &io_thread.instructions);
        }
    }

    /// Fails if an I/O thread hangs. The server must then exit: it would seem healthy, and leave some clients unanswered.
    pub(super) fn check(&mut self, now: Instant) -> Result<(), String> {
        if now < self.checked + Duration::from_secs(1) {
            return Ok(());
        }
        self.checked = now;
        for (number, io_thread) in (1..).zip(&mut self.all) {
            io_thread.missed_checks =
                if io_thread.instructions.is_neglected() { io_thread.missed_checks + 1 } else { 0 };
            if io_thread.missed_checks >= HANGS_AFTER_CHECKS {
                return Err(format!(
                    "thread front-{number} has not served its clients for {HANGS_AFTER_CHECKS} s. Restart \
                     the server. To run without these I/O threads, set zkctl.fronts=0"
                ));
            }
        }
        Ok(())
    }

    /// Whether the main loop may sleep. Reports wake it from now on.
    pub(super) fn may_sleep(&self) -> bool {
        self.all.is_empty() || self.reports.may_sleep()
    }

    /// Returns each moving connection to its I/O thread, with the instructions that waited for it. All else in the reports is dropped.
    fn cancel_moves(&mut self, mut reports: VecDeque<Report>) {
        self.flush();
        wait_until(|| {
            self.reports(&mut reports);
            for report in reports.drain(..) {
                for (conn, moved) in report.returned {
                    self.end_move(report.io_thread, conn, moved, false);
                }
            }
            self.moving.is_empty()
        });
    }

    /// Lets all I/O threads send what is left, and ends them. `unhandled`: the reports that the main loop has taken and not handled.
    pub(super) fn end(&mut self, unhandled: VecDeque<Report>) {
        self.cancel_moves(unhandled);
        self.all.iter_mut().for_each(|io_thread| io_thread.new.push(Message::End));
        self.flush();
        wait_until(|| self.all.iter().all(|io_thread| io_thread.thread.is_finished()));
    }
}

/// Waits for I/O threads, for `IO_THREAD_TIMEOUT` at most.
fn wait_until(mut is_done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_done() && began.elapsed() < IO_THREAD_TIMEOUT {
        thread::sleep(Duration::from_micros(50));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_that_moves_while_the_server_stops_gets_its_last_answers() {
        let (_poll, waker) = crate::hot_loop::poll_and_waker().unwrap();
        let mut io_threads = IoThreads::start(
            vec![IoThreadReader::without_core()],
            Instant::now(),
            &waker,
            &SharedLedger::new(usize::MAX),
        )
        .unwrap();
        let (own, client) = crate::fixtures::connection();
        let conn = ConnId(1);
        let io_thread = io_threads.take(conn, Stream::new(own, None));
        io_threads.begin_move(io_thread, conn, None);
        io_threads.instruct(
            io_thread,
            conn,
            Instruction::Send { bytes: b"answer".to_vec(), events: 0, reports_drained: false },
        );
        io_threads.close(io_thread, conn);
        io_threads.end(VecDeque::new());
        drop(io_threads);
        assert_eq!(io::read_to_string(client).unwrap(), "answer");
    }

    /// Its instructions go into the returned mailbox, which its thread does not know.
    fn with_an_io_thread_that_hangs(began: Instant) -> (IoThreads, Arc<Mailbox<Message>>) {
        let (_poll, waker) = crate::hot_loop::poll_and_waker().unwrap();
        let mut io_threads = IoThreads::start(
            vec![IoThreadReader::without_core()],
            began,
            &waker,
            &SharedLedger::new(usize::MAX),
        )
        .unwrap();
        let instructions = Arc::new(Mailbox::new(waker));
        io_threads.all[0].instructions = Arc::clone(&instructions);
        (io_threads, instructions)
    }

    /// Otherwise the server would answer `imok`, give new clients to that I/O thread, and ignore SIGTERM.
    #[test]
    fn an_io_thread_that_hangs_is_noticed_and_not_waited_for() {
        let began = Instant::now();
        let (mut io_threads, instructions) = with_an_io_thread_that_hangs(began);
        // An hour between two checks counts as one of them.
        let mut times = (1..).map(|hours| began + Duration::from_secs(3600 * hours));
        let mut first_failure = |io_threads: &mut IoThreads, checks: u32| {
            io_threads.flush();
            (1..=checks).find(|_| io_threads.check(times.next().unwrap()).is_err())
        };
        assert_eq!(first_failure(&mut io_threads, 100), None, "an idle front");
        for _ in 0..3 {
            io_threads.instruct(0, ConnId(1), Instruction::GoOn);
            assert_eq!(first_failure(&mut io_threads, HANGS_AFTER_CHECKS - 1), None, "a slow front");
            instructions.take(&mut Vec::new());
        }
        io_threads.instruct(0, ConnId(1), Instruction::GoOn);
        assert_eq!(first_failure(&mut io_threads, 100), Some(1 + HANGS_AFTER_CHECKS));
        io_threads.end(VecDeque::new());
    }

    /// Without the wait, a burst of writes with 200 watchers piles up 1.5 GB of events.
    #[test]
    fn the_main_loop_waits_for_an_io_thread_that_lags() {
        let (mut io_threads, _instructions) = with_an_io_thread_that_hangs(Instant::now());
        let mut waits = |bytes: usize| {
            io_threads.instruct(
                0,
                ConnId(1),
                Instruction::Send { bytes: vec![0; bytes], events: bytes, reports_drained: false },
            );
            let began = Instant::now();
            io_threads.flush();
            began.elapsed() >= IO_THREAD_TIMEOUT
        };
        assert_eq!([INSTRUCTION_BYTES_MAX - 1, 1, 1, 1].map(&mut waits), [false, false, true, false]);
    }
}
