//! Fronts: they answer reads beside the core, and both get each other's messages late.
//!
//! Each connection has a queue in each direction. That allows more orders than the runtime has, where a front's connections share them.

use crate::invariants::Check;
use crate::world::{SimEvent, World};
use harness::memory::cluster::all_bytes;
use std::collections::VecDeque;
use zkctl_core::server::{Action, Event, FrontClient};
use zkctl_proto::ids::ConnId;

/// A connection that a front reads.
#[derive(Default)]
pub(crate) struct AtFront {
    front: usize,
    state: FrontClient,
    to_core: VecDeque<Vec<u8>>,
    from_core: VecDeque<Action>,
}

impl AtFront {
    fn is_quiet(&self) -> bool {
        self.to_core.is_empty() && self.from_core.is_empty() && self.state.keeps_nothing()
    }
}

impl World {
    /// `None` also if the connection or its server has ended.
    fn at_front(&mut self, conn: u64) -> Option<&mut AtFront> {
        self.conns.get_mut(&conn).filter(|c| c.open)?.at_front.as_mut()
    }

    /// Threads mostly get their messages at once. Now and then one waits for a core for longer than a client pauses.
    fn front_step_later(&mut self, conn: u64, to_core: bool) {
        let is_late = !self.healed && self.prng.chance(1, 6);
        let delay = self.prng.below(if is_late { 150 } else { 2 });
        self.after(delay, SimEvent::Front { conn, to_core });
    }

    /// Sends a client's requests. With fronts they may come in two pieces, so that a read arrives while a write is under way.
    pub(crate) fn send_to_server(&mut self, client: u64, conn: u64, mut bytes: Vec<u8>) {
        let mut rest = Vec::new();
        if self.options.fronts > 0 && !self.healed && self.prng.chance(1, 3) {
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
        let at_front = self.conns.get_mut(&conn).filter(|c| c.open).and_then(|c| c.at_front.as_mut());
        let Some(at_front) = at_front else {
            self.contact(client, sid, conn);
            return self.give(sid, Event::ClientBytes { conn: ConnId(conn), bytes });
        };
        let (front, mut forward) = (&self.nodes[&sid].fronts[at_front.front], Vec::new());
        let mut output = front.on_bytes(now, &mut at_front.state, bytes, &mut forward);
        while at_front.state.has_more() {
            output.answers.extend(front.on_bytes(now, &mut at_front.state, &[], &mut forward).answers);
        }
        if !forward.is_empty() {
            at_front.to_core.push_back(forward);
            self.front_step_later(conn, true);
        }
        if !output.answers.is_empty() {
            self.front_answers += 1;
            self.check_may_answer(sid, conn)?;
            self.contact(client, sid, conn);
            self.send_to_client(conn, output.answers);
        }
        Ok(())
    }

    /// Now and then a connection goes to a front, to another one, or back to the core.
    fn maybe_move(&mut self, sid: u64, conn: u64) -> Check {
        let every = if self.at_front(conn).is_some() { 20 } else { 2 };
        if self.options.fronts == 0 || !self.prng.chance(1, every) {
            return Ok(());
        }
        let (front, returns) = (self.prng.below(self.options.fronts) as usize, self.prng.chance(1, 3));
        let place = &mut self.conns.get_mut(&conn).unwrap().at_front;
        match place {
            None => *place = Some(AtFront { front, ..AtFront::default() }),
            Some(at) if returns && at.is_quiet() => *place = None,
            Some(at) => {
                at.front = front;
                return Ok(());
            }
        }
        let to_front = place.is_some();
        self.give(sid, Event::ClientMoved { conn: ConnId(conn), to_front })
    }

    /// Executes what the core wants done with a connection, or sends that to the connection's front.
    pub(crate) fn for_client(&mut self, sid: u64, conn: u64, action: Action) -> Check {
        let Some(at_front) = self.at_front(conn) else { return self.execute(sid, conn, action) };
        let closes = matches!(action, Action::ClientClose(_));
        at_front.from_core.push_back(action);
        let is_first = at_front.from_core.len() == 1;
        if is_first && closes && !self.healed {
            // Long enough for the server to find the next leader and to apply its txns.
            let delay = self.prng.below(400);
            self.after(delay, SimEvent::Front { conn, to_core: false });
        } else if is_first {
            self.front_step_later(conn, false);
        }
        Ok(())
    }

    fn execute(&mut self, sid: u64, conn: u64, action: Action) -> Check {
        match action {
            Action::ClientSend { bytes, tell, .. } => {
                self.send_to_client(conn, bytes);
                if tell {
                    self.drain(sid, conn)?;
                }
            }
            Action::ClientSendEvents { conn: id, events, tell } => {
                let bytes = all_bytes(*events);
                self.execute(sid, conn, Action::ClientSend { conn: id, events: bytes.len(), bytes, tell })?;
            }
            Action::ClientPermit { permit, .. } => {
                if let Some(at_front) = self.at_front(conn) {
                    at_front.state.on_permit(permit);
                }
            }
            Action::ClientClose(_) => self.drop_conn(conn, false)?,
            other => unreachable!("{other:?} is not for a client"),
        }
        Ok(())
    }

    /// The core gets the next bytes that a front has forwarded, or the front gets some of the core's actions.
    pub(crate) fn front_step(&mut self, conn: u64, to_core: bool) -> Check {
        let Some((client, sid)) = self.conns.get(&conn).map(|c| (c.client, c.node)) else { return Ok(()) };
        if to_core {
            let Some(at_front) = self.at_front(conn) else { return Ok(()) };
            let Some(bytes) = at_front.to_core.pop_front() else { return Ok(()) };
            // The core does not listen to a connection that it has closed.
            if !matches!(at_front.from_core.back(), Some(Action::ClientClose(_))) {
                self.contact(client, sid, conn);
            }
            return self.give(sid, Event::ClientBytes { conn: ConnId(conn), bytes: &bytes });
        }
        while let Some(action) = self.at_front(conn).and_then(|at_front| at_front.from_core.pop_front()) {
            self.execute(sid, conn, action)?;
            if self.prng.chance(1, 8) {
                self.front_step_later(conn, false);
                break;
            }
        }
        Ok(())
    }
}
