//! What other threads and the operator ask of the server, and the process facts that it asks for in turn.

use super::ctx::Ctx;
use super::encryption::Encryption;
use crate::admin::control_socket::ControlSocket;
use crate::admin::facts::{self, Facts};
use crate::admin::inspector::Inspection;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::mpsc::Receiver;
use std::time::Instant;
use zkctl_core::server::{CommandId, Event};
use zkctl_proto::wire::order::{Order, Outcome};

pub(crate) struct AdminRequests {
    commands: ControlSocket,
    inspections: Receiver<Inspection>,
    facts: Facts,
    /// When `conf` and `mntr` are answered with older values, the earliest first.
    facts_due: VecDeque<Instant>,
}

impl AdminRequests {
    pub(crate) fn new(
        commands: ControlSocket,
        inspections: Receiver<Inspection>,
        facts: Facts,
    ) -> AdminRequests {
        AdminRequests { commands, inspections, facts, facts_due: VecDeque::new() }
    }

    pub(super) fn on_wake(&mut self, ctx: &mut Ctx, encryption: &mut Encryption) {
        if let Some(facts) = self.facts.take() {
            ctx.handle(Event::Facts(facts));
        }
        while let Ok(inspect) = self.inspections.try_recv() {
            ctx.handle(Event::CollectNotes);
            let now = ctx.now();
            inspect(&mut ctx.server, now);
        }
        while let Some((id, order)) = self.commands.take() {
            if let Order::Expect(hosts) = order {
                ctx.handle(Event::HostsExpected(&hosts));
                encryption.expect(hosts);
                self.answer(id, Ok("expected".into()));
            } else {
                ctx.handle(Event::Command { id, order: &order });
            }
        }
    }

    pub(super) fn answer(&mut self, id: CommandId, outcome: Outcome) {
        self.commands.answer(id, outcome);
    }

    /// Whether the limits of connections do not apply to this one. True once for each exemption.
    pub(super) fn take_exemption(&mut self, from: SocketAddr) -> bool {
        self.commands.exemptions.take(from)
    }

    pub(super) fn gather_facts(&mut self) {
        self.facts.ask();
        self.facts_due.push_back(Instant::now() + facts::REFRESH_TIMEOUT);
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.facts_due.front().copied()
    }

    pub(super) fn expire(&mut self, ctx: &mut Ctx, now: Instant) {
        while self.next_deadline().is_some_and(|at| at <= now) {
            self.facts_due.pop_front();
            ctx.handle(Event::Facts(self.facts.last()));
        }
    }
}
