//! Answers that are longer than a client's share of the memory. Each piece is copied from the tree when the socket has taken
//! the one before (`tree::excerpts`). Meanwhile the connection is paused, and its later output waits here.

use super::Connections;
use crate::server::common::Action;
use crate::server::common::SharedEvents;
use crate::server::database::Database;
use crate::server::memory::Cause;
use crate::server::writes::{Ctx, WritePath};
use crate::tree::{ExcerptId, Gap};
use std::collections::{BTreeMap, VecDeque};
use zkctl_proto::ids::ConnId;

/// The longest piece, in bytes. The allocator keeps several megabytes for each size of buffer that is much larger.
const PIECE_MAX: usize = 64 << 10;
/// A client gets up to this many pieces at once, if its share allows it.
const PIECES_MAX: usize = 8;
/// A byte of a piece costs as much as this many bytes of other answers: names are copied one by one.
const PIECE_WORK: usize = 4;

enum Output {
    Excerpt(ExcerptId),
    Events(SharedEvents),
}

#[derive(Default)]
struct Stream {
    /// `Client::out` follows these.
    queue: VecDeque<Output>,
    /// The bytes of the excerpts that are not sent yet.
    bytes_left: usize,
    /// The socket has not taken the last piece.
    waits: bool,
}

#[derive(Default)]
pub(super) struct Streaming {
    streams: BTreeMap<ConnId, Stream>,
    /// The clients whose sockets have taken their last piece, in the order of their turns.
    drained: VecDeque<ConnId>,
    /// The clients that get a piece at the end of this turn.
    due: Vec<ConnId>,
    excerpts: u64,
}

impl Streaming {
    pub(super) fn contains(&self, conn: ConnId) -> bool {
        self.streams.contains_key(&conn)
    }

    pub(super) fn bytes_left(&self, conn: ConnId) -> usize {
        self.streams.get(&conn).map_or(0, |stream| stream.bytes_left)
    }

    pub(super) fn has_drained(&self) -> bool {
        !self.drained.is_empty()
    }

    /// False if the connection has no stream.
    pub(super) fn on_drained(&mut self, conn: ConnId) -> bool {
        let Some(stream) = self.streams.get_mut(&conn) else { return false };
        if std::mem::take(&mut stream.waits) {
            self.drained.push_back(conn);
        }
        true
    }

    pub(super) fn on_closed(&mut self, db: &mut Database, conn: ConnId) {
        for output in self.streams.remove(&conn).into_iter().flat_map(|stream| stream.queue) {
            if let Output::Excerpt(id) = output {
                db.close_excerpt(id);
            }
        }
    }
}

impl Stream {
    /// About `len` more bytes. `None` if an excerpt was closed for lack of memory.
    fn next_piece(&mut self, db: &mut Database, len: usize) -> Option<Vec<u8>> {
        // The last name or event may exceed the length.
        let mut piece = Vec::with_capacity(len + len / 4);
        let is_done = match self.queue.front_mut()? {
            Output::Excerpt(id) => {
                db.read_excerpt(*id, len, &mut piece).inspect(|_| self.bytes_left -= piece.len())?
            }
            Output::Events(events) => {
                events.write(&mut piece, len);
                events.is_done()
            }
        };
        if is_done {
            self.queue.pop_front();
        }
        Some(piece)
    }

    /// The number and the bytes of each txn's shared events.
    fn shared_events(&self) -> impl Iterator<Item = (u64, usize)> {
        self.queue.iter().filter_map(|output| match output {
            Output::Events(events) => Some(events.shared()),
            Output::Excerpt(_) => None,
        })
    }
}

impl Connections {
    /// Moves a client's output, which has these gaps, to the end of its stream.
    pub(super) fn stream(&mut self, db: &mut Database, conn: ConnId, gaps: Vec<Gap>) {
        let Some(client) = self.clients.get_mut(&conn) else { return };
        let Streaming { streams, due, excerpts, .. } = &mut self.streaming;
        let stream = streams.entry(conn).or_insert_with(|| {
            due.push(conn);
            Stream::default()
        });
        *excerpts += 1;
        stream.queue.push_back(Output::Excerpt(ExcerptId(*excerpts)));
        stream.bytes_left += client.out.len() + gaps.iter().map(|gap| gap.len).sum::<usize>();
        client.events = 0;
        client.out.shrink_to_fit();
        db.open_excerpt(ExcerptId(*excerpts), std::mem::take(&mut client.out), gaps);
        self.pause(conn);
    }

    pub(super) fn stream_events(&mut self, db: &mut Database, conn: ConnId, events: SharedEvents) {
        self.stream(db, conn, Vec::new());
        if let Some(stream) = self.streaming.streams.get_mut(&conn) {
            stream.queue.push_back(Output::Events(events));
        }
    }

    /// Chooses the clients that get their next pieces in this turn.
    pub(super) fn continue_streams(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath) {
        let work = PIECE_WORK * self.budget.client_share().min(PIECES_MAX * PIECE_MAX);
        for _ in 0..=ctx.settings.turn_work / work {
            let Some(conn) = self.streaming.drained.pop_front() else { return };
            if self.streaming.contains(conn) {
                self.streaming.due.push(conn);
            } else {
                self.on_drained(ctx, writes, conn);
            }
        }
    }

    /// Ends a turn: sends the pieces that are due.
    pub(super) fn flush_streams(&mut self, ctx: &mut Ctx<'_>) {
        self.limit_waiting_output(ctx);
        if !self.withholds_output(ctx) {
            for conn in std::mem::take(&mut self.streaming.due) {
                self.send_pieces(ctx, conn);
            }
        }
    }

    fn send_pieces(&mut self, ctx: &mut Ctx<'_>, conn: ConnId) {
        let Some(stream) = self.streaming.streams.get_mut(&conn) else { return };
        if let Some(client) = self.clients.get_mut(&conn) {
            client.traffic.flushed(ctx.metrics.tally());
        }
        let share = self.budget.client_share();
        let mut pieces = Vec::new();
        for _ in 0..(share / PIECE_MAX).clamp(1, PIECES_MAX) {
            let Some(piece) = stream.next_piece(ctx.db, share.min(PIECE_MAX)) else {
                return self.cut_off(ctx, conn, Cause::OldValues);
            };
            pieces.extend(Some(piece).filter(|piece| !piece.is_empty()));
            if stream.queue.is_empty() {
                break;
            }
        }
        let count = pieces.len();
        stream.waits = count > 0;
        if stream.queue.is_empty() {
            self.streaming.streams.remove(&conn);
            self.mark_dirty(conn);
        }
        if count == 0 {
            // They were events that the client may not read. No report of the socket follows.
            self.streaming.drained.push_back(conn);
        }
        for (at, bytes) in pieces.into_iter().enumerate() {
            self.budget.add_output(bytes.len());
            ctx.metrics.tally().bytes_sent += bytes.len() as u64;
            ctx.out.push(Action::ClientSend { conn, bytes, events: 0, reports_drained: at + 1 == count });
        }
    }

    /// Closes the connections with the most watch events and answers behind their streams, until the rest fits.
    fn limit_waiting_output(&mut self, ctx: &mut Ctx<'_>) {
        while !self.streaming.streams.is_empty() {
            let (mut own_bytes, mut shared, mut largest) = (0, BTreeMap::new(), (0, ConnId(0)));
            for (conn, stream) in &self.streaming.streams {
                let own = self.clients.get(conn).map_or(0, |client| client.out.len());
                own_bytes += own;
                shared.extend(stream.shared_events());
                let all = own + stream.shared_events().map(|(_, bytes)| bytes).sum::<usize>();
                largest = largest.max((all, *conn));
            }
            if own_bytes + shared.values().sum::<usize>() <= ctx.db.budget().output_max() / 2 {
                return;
            }
            self.cut_off(ctx, largest.1, Cause::Largest);
        }
    }
}
