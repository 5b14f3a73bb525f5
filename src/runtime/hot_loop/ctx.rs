//! What every part of the main loop borrows for a call: the server, and the connections of the poller.

use crate::clock;
use crate::connections::sockets::Stream;
use crate::connections::streams::{StreamChange, Streams};
use crate::failure::ServeFailure;
use crate::tls::Session;
use mio::net::TcpStream;
use std::time::{Duration, Instant};
use zkctl_core::server::{Action, Event, Server};
use zkctl_proto::ids::{ConnId, LinkId};
use zkctl_proto::time::{Millis, Now};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StreamOwner {
    Client(ConnId),
    Peer(LinkId),
    Dialling(LinkId),
}

pub(super) type Change = StreamChange<StreamOwner>;

/// `Ok` after a requested stop.
pub(crate) type Exit = Result<(), ServeFailure>;

pub(super) struct Ctx {
    /// Events go through [`Ctx::handle`], which keeps the actions.
    pub(super) server: Server,
    pub(super) streams: Streams<StreamOwner>,
    began: Instant,
    /// What the server wants done, until the end of a turn executes it.
    actions: Vec<Action>,
    /// The server was told that a connection's output is sent. It may have more to send in this turn.
    drained: bool,
    pub(super) exit: Option<Exit>,
}

impl Ctx {
    /// Starts the server, whose clock counts from `began`.
    pub(super) fn start(server: Server, streams: Streams<StreamOwner>, began: Instant) -> Ctx {
        let mut ctx = Ctx { server, streams, began, actions: Vec::new(), drained: false, exit: None };
        ctx.server.start(ctx.now(), &mut ctx.actions);
        ctx
    }

    pub(super) fn now(&self) -> Now {
        let micros = self.began.elapsed().as_micros() as u64;
        Now { mono: Millis(micros / 1000), micros, wall: clock::wall_millis() }
    }

    /// The time until the server's next deadline.
    pub(super) fn until_tick(&self) -> Option<Duration> {
        // A whole millisecond later, so that the deadline has passed when it is looked at.
        let until = |at: Millis| Duration::from_millis(at.0 + 1).saturating_sub(self.began.elapsed());
        self.server.next_deadline().map(until)
    }

    #[inline]
    pub(super) fn handle(&mut self, event: Event<'_>) {
        self.handle_at(self.now(), event);
    }

    /// Saves the look at the clock.
    #[inline]
    pub(super) fn handle_at(&mut self, now: Now, event: Event<'_>) {
        self.server.handle(now, event, &mut self.actions);
    }

    /// For an event that says that a connection's output is sent.
    pub(super) fn handle_drained(&mut self, event: Event<'_>) {
        self.drained = true;
        self.handle(event);
    }

    pub(super) fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    /// Takes the emptied list of actions back, for its memory. True if executing them has given the server more to do.
    pub(super) fn actions_done(&mut self, mut emptied: Vec<Action>) -> bool {
        emptied.append(&mut self.actions);
        self.actions = emptied;
        !self.actions.is_empty() || std::mem::take(&mut self.drained)
    }

    /// Ends the loop after this turn, with the exit code of the process.
    pub(super) fn exit(&mut self, code: u8, reason: impl Into<String>) {
        self.exit = Some(if code == 0 { Ok(()) } else { Err(ServeFailure::new(code, reason)) });
    }

    /// Watches a new connection, and returns its token. `None` if the system refuses that.
    pub(super) fn add_stream(
        &mut self,
        owner: StreamOwner,
        tcp: TcpStream,
        tls: Option<Session>,
    ) -> Option<usize> {
        let is_encrypted = tls.is_some();
        let mut stream = Stream::new(tcp, tls);
        // Writes of all clients wait for what peers say.
        stream.comes_first = !matches!(owner, StreamOwner::Client(_));
        let token = self.streams.add(owner, stream)?;
        if is_encrypted {
            // The first request may have come with the end of the handshake, and then brings no event.
            self.streams.mark_readable(token, false);
        }
        Some(token)
    }
}
