//! What other threads and the operator ask of the server, and the process facts that it asks for in turn.

use super::ctx::Ctx;
use super::encryption::Encryption;
use crate::admin::control_socket::ControlSocket;
use crate::admin::facts::{self, Facts};
use crate::admin::inspector::Inspection;
use std::collections::VecDeque;
use std::sync::mpsc::Receiver;
use std::time::Instant;
use zkctl_core::server::Event;
use zkctl_proto::wire::order::Order;

pub(crate) struct AdminRequests {
    pub(super) commands: ControlSocket,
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
                self.commands.answer(id, Ok("expected".into()));
            } else {
                ctx.handle(Event::Command { id, order: &order });
            }
        }
    }

    pub(super) fn gather_facts(&mut self) {
        self.facts.ask();
        self.facts_due.push_back(Instant::now() + facts::REFRESH_TIMEOUT);
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.facts_due.front().copied()
    }

    pub(super) fn expire(&mut self, ctx: &mut Ctx, now: Instant) {
        while self.facts_due.pop_front_if(|at| *at <= now).is_some() {
            ctx.handle(Event::Facts(self.facts.last()));
        }
    }
}
