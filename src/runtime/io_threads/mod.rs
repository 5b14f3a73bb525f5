//! I/O threads (*fronts* in settings and in the core) read and write the sockets of clients, and answer their reads.
//! That is most of a server's work.
//!
//! This is the main loop's side of them, and the messages in both directions. Deliberately absent: when a front may answer
//! (`server::front`), and when the main loop gives clients away (`hot_loop::clients`).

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
use zkctl_core::server::{CutOff, Front, FrontClient, Permit, SharedEvents};
use zkctl_proto::ids::ConnId;

/// The longest that the main loop waits for a front at a time. The front may hang.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// After this many bytes for a front's clients, the main loop waits until the front has taken its earlier orders. Otherwise
/// watch events could pile up without limit: a write costs the main loop less than its events cost the front.
const ORDER_BYTES_MAX: usize = 4 << 20;
/// A front hangs if it has not taken its orders at this many checks, a second or more apart. Checks are counted instead of
/// time, because the whole process may be paused.
const HANGS_AFTER_CHECKS: u32 = 20;

/// A connection on its way from one thread to another.
#[derive(Debug)]
pub(super) struct MovedClient {
    stream: Stream,
    state: FrontClient,
}

/// What the main loop wants a front to do with a connection.
#[derive(Debug)]
pub(super) enum Order {
    /// Serve this client from now on.
    Take(Box<MovedClient>),
    /// Give the connection back, unless something is under way on it. `Report::returned` has the answer.
    GiveBack,
    Send {
        bytes: Vec<u8>,
        /// How many of these bytes are watch events.
        events: usize,
        /// Report when everything is sent.
        tell: bool,
    },
    /// Like `Send`, for watch events that other clients get too.
    Share {
        events: Box<SharedEvents>,
        tell: bool,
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
    Order(ConnId, Order),
    /// Carry out the orders before this message, and end.
    End,
}

#[derive(Debug)]
pub(super) enum ClientEvent {
    /// So many bytes of the client are for the core.
    Read(usize),
    /// The client has sent as much as the core has room for. It is not read until `Order::GoOn`.
    Waits,
    /// Everything sent to the client is written to its socket.
    Drained,
    /// The client is not read at present, and has sent more bytes or read some of its answers.
    SignOfLife,
    /// The client sends nothing more, and may wait for an answer. The connection stays until `Order::Close`.
    Finished,
    /// The connection was closed for its unsent output. `Lost` follows.
    CutOff(Box<CutOff>),
    Lost,
}

/// The result of one turn of a front, to be handled in this order.
#[derive(Debug, Default)]
pub(super) struct Report {
    pub(super) front: usize,
    pub(super) events: Vec<(ConnId, ClientEvent)>,
    /// What all of the clients have sent, one after the other.
    pub(super) bytes: Vec<u8>,
    /// The answers to `Order::GiveBack`; `None` if the connection stays, or is gone.
    pub(super) returned: Vec<(ConnId, Option<Box<MovedClient>>)>,
    /// The core should collect the front's notes.
    pub(super) has_many_notes: bool,
    /// Comes once in each `balance::SPAN` while the front works.
    pub(super) workload: Option<Workload>,
    /// Whether one of the clients gets long answers.
    has_long: bool,
    /// Why the front has terminated. Its connections are lost.
    pub(super) failure: Option<String>,
}

/// The main loop's side of one front.
#[derive(Debug)]
struct Handle {
    orders: Arc<Mailbox<Message>>,
    unhandled: Arc<Unhandled>,
    unhandled_long: Arc<Unhandled>,
    /// Orders that leave at the end of the turn.
    new: Vec<Message>,
    /// Bytes to be sent in the orders since the main loop last waited for this front.
    ordered_bytes: usize,
    /// Number of its connections.
    clients: usize,
    /// At how many checks in a row it had not taken its orders.
    missed_checks: u32,
    thread: JoinHandle<()>,
}

/// A connection that its front was asked to give back.
#[derive(Debug)]
struct PendingMove {
    /// The next front; `None` for the main loop.
    to: Option<usize>,
    /// Orders that wait until it is known where the connection is.
    orders: Vec<Order>,
}

/// Where a connection is after a move.
pub(super) enum Arrival {
    AtFront(usize),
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
    /// Starts a thread for each front. They wake the main loop through `waker`. The core's clock counts from `began`.
    pub(super) fn start(
        fronts: Vec<Front>,
        began: Instant,
        waker: &Arc<Waker>,
        ledger: &Arc<SharedLedger>,
    ) -> io::Result<IoThreads> {
        let reports = Arc::new(Mailbox::new(Arc::clone(waker)));
        let mut all = Vec::with_capacity(fronts.len());
        for (index, front) in fronts.into_iter().enumerate() {
            let mut front = Worker::new(index, front, began, &reports, ledger)?;
            let (orders, unhandled) = (Arc::clone(&front.orders), Arc::clone(&front.unhandled));
            let unhandled_long = Arc::clone(&front.unhandled_long);
            let name = format!("front-{}", index + 1);
            let thread = thread::Builder::new().name(name).spawn(move || {
                if let Err(e) = front.run() {
                    front.fail(format!("client sockets cannot be polled: {e}"));
                }
            })?;
            all.push(Handle {
                orders,
                unhandled,
                unhandled_long,
                new: Vec::new(),
                ordered_bytes: 0,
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

    /// Gives a client to the front that has the fewest; returns which one that is.
    pub(super) fn take(&mut self, conn: ConnId, stream: Stream) -> usize {
        let fewest = (0..self.all.len()).min_by_key(|index| self.all[*index].clients).unwrap_or(0);
        self.all[fewest].clients += 1;
        self.order(
            fewest,
            conn,
            Order::Take(Box::new(MovedClient { stream, state: FrontClient::default() })),
        );
        fewest
    }

    pub(super) fn order(&mut self, front: usize, conn: ConnId, order: Order) {
        match self.moving.get_mut(&conn) {
            Some(moving) => moving.orders.push(order),
            None => {
                let front = &mut self.all[front];
                if let Order::Send { bytes, .. } = &order {
                    front.ordered_bytes += bytes.len();
                }
                front.new.push(Message::Order(conn, order));
            }
        }
    }

    /// Closes a connection after everything sent to the client is written.
    pub(super) fn close(&mut self, front: usize, conn: ConnId) {
        self.all[front].clients -= 1;
        self.order(front, conn, Order::Close);
    }

    /// Begins to move clients away from a front that has reported its work. `may_return`: the main loop would take clients back.
    pub(super) fn balance(&mut self, front: usize, workload: &Workload, may_return: bool) {
        for (conn, to) in self.balance.moves(Instant::now(), front, workload, may_return) {
            self.begin_move(front, conn, to);
        }
    }

    fn begin_move(&mut self, from: usize, conn: ConnId, to: Option<usize>) {
        if !self.moving.contains_key(&conn) {
            self.order(from, conn, Order::GiveBack);
            self.moving.insert(conn, PendingMove { to, orders: Vec::new() });
        }
    }

    /// Ends a move with the answer of the front that had the connection. It stays with that front unless `may_move`.
    pub(super) fn end_move(
        &mut self,
        from: usize,
        conn: ConnId,
        moved: Option<Box<MovedClient>>,
        may_move: bool,
    ) -> Arrival {
        let PendingMove { to, orders } =
            self.moving.remove(&conn).expect("a front answers each GiveBack once");
        let mut front = from;
        if let Some(moved) = moved {
            match to {
                Some(to) if may_move => {
                    self.all[from].clients -= 1;
                    self.all[to].clients += 1;
                    front = to;
                }
                None if may_move && orders.is_empty() && moved.state.keeps_nothing() => {
                    self.all[from].clients -= 1;
                    return Arrival::Here(Box::new(moved.stream));
                }
                _ => {}
            }
            self.order(front, conn, Order::Take(moved));
        }
        orders.into_iter().for_each(|order| self.order(front, conn, order));
        Arrival::AtFront(front)
    }

    pub(super) fn flush(&mut self) {
        for front in self.all.iter_mut().filter(|front| !front.new.is_empty()) {
            if front.ordered_bytes > ORDER_BYTES_MAX {
                wait_until(|| front.orders.is_empty());
                front.ordered_bytes = 0;
            }
            front.orders.put(&mut front.new);
        }
    }

    /// Appends what the fronts have reported since the last call.
    pub(super) fn reports(&mut self, into: &mut VecDeque<Report>) {
        self.reports.take(&mut self.new);
        into.extend(self.new.drain(..));
    }

    pub(super) fn handled(&self, report: &Report) {
        let front = &self.all[report.front];
        front.unhandled.handled(report.bytes.len(), &front.orders);
        if report.has_long {
            front.unhandled_long.handled(1, &front.orders);
        }
    }

    /// Fails if a front hangs. The server must then exit: it would seem healthy, and leave some clients unanswered.
    pub(super) fn check(&mut self, now: Instant) -> Result<(), String> {
        if now < self.checked + Duration::from_secs(1) {
            return Ok(());
        }
        self.checked = now;
        for (number, front) in (1..).zip(&mut self.all) {
            front.missed_checks = if front.orders.is_neglected() { front.missed_checks + 1 } else { 0 };
            if front.missed_checks >= HANGS_AFTER_CHECKS {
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

    /// Returns each moving connection to its front, with the orders that waited for it. All else in the reports is dropped.
    fn cancel_moves(&mut self, mut reports: VecDeque<Report>) {
        self.flush();
        wait_until(|| {
            self.reports(&mut reports);
            for report in reports.drain(..) {
                for (conn, moved) in report.returned {
                    self.end_move(report.front, conn, moved, false);
                }
            }
            self.moving.is_empty()
        });
    }

    /// Lets all fronts send what is left, and ends them. `unhandled`: the reports that the main loop has taken and not handled.
    pub(super) fn end(&mut self, unhandled: VecDeque<Report>) {
        self.cancel_moves(unhandled);
        self.all.iter_mut().for_each(|front| front.new.push(Message::End));
        self.flush();
        wait_until(|| self.all.iter().all(|front| front.thread.is_finished()));
    }
}

/// Waits for fronts, for `WAIT_MAX` at most.
fn wait_until(mut is_done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_done() && began.elapsed() < WAIT_MAX {
        thread::sleep(Duration::from_micros(50));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_that_moves_while_the_server_stops_gets_its_last_answers() {
        let (_poll, waker) = crate::hot_loop::poll_and_waker().unwrap();
        let mut fronts = IoThreads::start(
            vec![Front::without_core()],
            Instant::now(),
            &waker,
            &SharedLedger::new(usize::MAX),
        )
        .unwrap();
        let (own, client) = crate::fixtures::connection();
        let conn = ConnId(1);
        let front = fronts.take(conn, Stream::new(own, None));
        fronts.begin_move(front, conn, None);
        fronts.order(front, conn, Order::Send { bytes: b"answer".to_vec(), events: 0, tell: false });
        fronts.close(front, conn);
        fronts.end(VecDeque::new());
        drop(fronts);
        assert_eq!(io::read_to_string(client).unwrap(), "answer");
    }

    /// Its orders go into the returned mailbox, which its thread does not know.
    fn with_a_front_that_hangs(began: Instant) -> (IoThreads, Arc<Mailbox<Message>>) {
        let (_poll, waker) = crate::hot_loop::poll_and_waker().unwrap();
        let mut fronts =
            IoThreads::start(vec![Front::without_core()], began, &waker, &SharedLedger::new(usize::MAX))
                .unwrap();
        let orders = Arc::new(Mailbox::new(waker));
        fronts.all[0].orders = Arc::clone(&orders);
        (fronts, orders)
    }

    /// Otherwise the server would answer `imok`, give new clients to that front, and ignore SIGTERM.
    #[test]
    fn a_front_that_hangs_is_noticed_and_not_waited_for() {
        let began = Instant::now();
        let (mut fronts, orders) = with_a_front_that_hangs(began);
        // An hour between two checks counts as one of them.
        let mut times = (1..).map(|hours| began + Duration::from_secs(3600 * hours));
        let mut first_failure = |fronts: &mut IoThreads, checks: u32| {
            fronts.flush();
            (1..=checks).find(|_| fronts.check(times.next().unwrap()).is_err())
        };
        assert_eq!(first_failure(&mut fronts, 100), None, "an idle front");
        for _ in 0..3 {
            fronts.order(0, ConnId(1), Order::GoOn);
            assert_eq!(first_failure(&mut fronts, HANGS_AFTER_CHECKS - 1), None, "a slow front");
            orders.take(&mut Vec::new());
        }
        fronts.order(0, ConnId(1), Order::GoOn);
        assert_eq!(first_failure(&mut fronts, 100), Some(1 + HANGS_AFTER_CHECKS));
        fronts.end(VecDeque::new());
    }

    /// Without the wait, a burst of writes with 200 watchers piles up 1.5 GB of events.
    #[test]
    fn the_main_loop_waits_for_a_front_that_lags() {
        let (mut fronts, _orders) = with_a_front_that_hangs(Instant::now());
        let mut waits = |bytes: usize| {
            fronts.order(0, ConnId(1), Order::Send { bytes: vec![0; bytes], events: bytes, tell: false });
            let began = Instant::now();
            fronts.flush();
            began.elapsed() >= WAIT_MAX
        };
        assert_eq!([ORDER_BYTES_MAX - 1, 1, 1, 1].map(&mut waits), [false, false, true, false]);
    }
}
