//! I/O threads: they answer reads beside the core, and both get each other's messages late.
//!
//! Each connection has a queue in each direction. That allows more orders than the runtime has, where an I/O thread's connections share them.

use crate::invariants::Check;
use crate::world::{SimEvent, World};
use harness::memory::cluster::all_bytes;
use std::collections::VecDeque;
use zkctl_core::server::{Action, Event, IoThreadClient};
use zkctl_proto::ids::ConnId;

/// A connection that an I/O thread reads.
#[derive(Default)]
pub(crate) struct InIoThread {
    io_thread: usize,
    state: IoThreadClient,
    to_core: VecDeque<Vec<u8>>,
    from_core: VecDeque<Action>,
}

impl InIoThread {
    fn is_quiet(&self) -> bool {
        self.to_core.is_empty() && self.from_core.is_empty() && self.state.keeps_nothing()
    }
}

impl World {
    /// `None` also if the connection or its server has ended.
    fn in_io_thread(&mut self, conn: u64) -> Option<&mut InIoThread> {
        self.conns.get_mut(&conn).filter(|c| c.open)?.in_io_thread.as_mut()
    }

    /// Threads mostly get their messages at once. Now and then one waits for a core for longer than a client pauses.
    fn io_thread_step_later(&mut self, conn: u64, to_core: bool) {
        let is_late = !self.healed && self.prng.chance(1, 6);
        let delay = self.prng.below(if is_late { 150 } else { 2 });
        self.after(delay, SimEvent::IoThreadReader { conn, to_core });
    }

    /// Sends a client's requests. With I/O threads they may come in two pieces, so that a read arrives while a write is under way.
    pub(crate) fn send_to_server(&mut self, client: u64, conn: u64, mut bytes: Vec<u8>) {
        let mut rest = Vec::new();
        if self.options.io_threads > 0 && !self.healed && self.prng.chance(1, 3) {
            let first = 4 + u32::from_be_bytes(bytes[..4].try_into().unwrap()) as u64;
            let at = if self.prng.chance(1, 4) { 1 + self.prng.below(bytes.len() as u64) } else { first };
            rest = bytes.split_off(at as usize);
        }
        for piece in [bytes, rest].into_iter().filter(|piece| !piece.is_empty()) {
            self.conns.get_mut(&conn).unwrap().to_server.push_back(piece);
            let delay = self.delay();
            self.after(delay, SimEvent::ClientBytes { client, conn, to_server: true });
        }
    }

    /// A client's bytes arrive at its server.
    pub(crate) fn server_reads(&mut self, client: u64, sid: u64, conn: u64, bytes: &[u8]) -> Check {
        self.maybe_move(sid, conn)?;
        let now = self.clock(sid).mono;
        let in_io_thread = self.conns.get_mut(&conn).filter(|c| c.open).and_then(|c| c.in_io_thread.as_mut());
        let Some(in_io_thread) = in_io_thread else {
            self.contact(client, sid, conn);
            return self.give(sid, Event::ClientBytes { conn: ConnId(conn), bytes });
        };
        let (io_thread, mut forward) = (&self.nodes[&sid].io_threads[in_io_thread.io_thread], Vec::new());
        let mut output = io_thread.on_bytes(now, &mut in_io_thread.state, bytes, &mut forward);
        while in_io_thread.state.has_more() {
            output
                .answers
                .extend(io_thread.on_bytes(now, &mut in_io_thread.state, &[], &mut forward).answers);
        }
        if !forward.is_empty() {
            in_io_thread.to_core.push_back(forward);
            self.io_thread_step_later(conn, true);
        }
        if !output.answers.is_empty() {
            self.io_thread_answers += 1;
            self.check_may_answer(sid, conn)?;
            self.contact(client, sid, conn);
            self.send_to_client(conn, output.answers);
        }
        Ok(())
    }

    /// Now and then a connection goes to an I/O thread, to another one, or back to the core.
    fn maybe_move(&mut self, sid: u64, conn: u64) -> Check {
        let every = if self.in_io_thread(conn).is_some() { 20 } else { 2 };
        if self.options.io_threads == 0 || !self.prng.chance(1, every) {
            return Ok(());
        }
        let (io_thread, returns) =
            (self.prng.below(self.options.io_threads) as usize, self.prng.chance(1, 3));
        let place = &mut self.conns.get_mut(&conn).unwrap().in_io_thread;
        match place {
            None => *place = Some(InIoThread { io_thread, ..InIoThread::default() }),
            Some(at) if returns && at.is_quiet() => *place = None,
            Some(at) => {
                at.io_thread = io_thread;
                return Ok(());
            }
        }
        let to_io_thread = place.is_some();
        self.give(sid, Event::ClientMoved { conn: ConnId(conn), to_io_thread })
    }

    /// Executes what the core wants done with a connection, or sends that to the connection's I/O thread.
    pub(crate) fn for_client(&mut self, sid: u64, conn: u64, action: Action) -> Check {
        let Some(in_io_thread) = self.in_io_thread(conn) else { return self.execute(sid, conn, action) };
        let closes = matches!(action, Action::ClientClose(_));
        in_io_thread.from_core.push_back(action);
        let is_first = in_io_thread.from_core.len() == 1;
        if is_first && closes && !self.healed {
            // Long enough for the server to find the next leader and to apply its txns.
            let delay = self.prng.below(400);
            self.after(delay, SimEvent::IoThreadReader { conn, to_core: false });
        } else if is_first {
            self.io_thread_step_later(conn, false);
        }
        Ok(())
    }

    fn execute(&mut self, sid: u64, conn: u64, action: Action) -> Check {
        match action {
            Action::ClientSend { bytes, reports_drained, .. } => {
                self.send_to_client(conn, bytes);
                if reports_drained {
                    self.drain(sid, conn)?;
                }
            }
            Action::ClientSendEvents { conn: id, events, reports_drained } => {
                let bytes = all_bytes(*events);
                self.execute(
                    sid,
                    conn,
                    Action::ClientSend { conn: id, events: bytes.len(), bytes, reports_drained },
                )?;
            }
            Action::ClientPermit { permit, .. } => {
                if let Some(in_io_thread) = self.in_io_thread(conn) {
                    in_io_thread.state.on_permit(permit);
                }
            }
            Action::ClientClose(_) => self.drop_conn(conn, false)?,
            other => unreachable!("{other:?} is not for a client"),
        }
        Ok(())
    }

    /// The core gets the next bytes that an I/O thread has forwarded, or the I/O thread gets some of the core's actions.
    pub(crate) fn io_thread_step(&mut self, conn: u64, to_core: bool) -> Check {
        let Some((client, sid)) = self.conns.get(&conn).map(|c| (c.client, c.node)) else { return Ok(()) };
        if to_core {
            let Some(in_io_thread) = self.in_io_thread(conn) else { return Ok(()) };
            let Some(bytes) = in_io_thread.to_core.pop_front() else { return Ok(()) };
            // The core does not listen to a connection that it has closed.
            if !matches!(in_io_thread.from_core.back(), Some(Action::ClientClose(_))) {
                self.contact(client, sid, conn);
            }
            return self.give(sid, Event::ClientBytes { conn: ConnId(conn), bytes: &bytes });
        }
        while let Some(action) =
            self.in_io_thread(conn).and_then(|in_io_thread| in_io_thread.from_core.pop_front())
        {
            self.execute(sid, conn, action)?;
            if self.prng.chance(1, 8) {
                self.io_thread_step_later(conn, false);
                break;
            }
        }
        Ok(())
    }
}
