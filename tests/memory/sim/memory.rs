//! The memory budget, driven as the runtime does: limits that change, sockets that take bytes late, and clients that are cut off.

use crate::invariants::Check;
use crate::world::{SimEvent, World};
use std::collections::BTreeMap;
use std::time::Duration;
use zkctl_core::server::{
    AccountId, Action, Cause, CutOff, Event, MemoryLimit, OutputLedger, Unsent, Usage, client_share,
};
use zkctl_proto::ids::ConnId;

/// For so long a server keeps one limit.
const PHASE_MS: u64 = 700;

/// What a server's runtime knows of its clients' unsent output.
#[derive(Default)]
pub(crate) struct Output {
    ledger: OutputLedger,
    accounts: BTreeMap<u64, AccountId>,
}

impl World {
    /// Then even a small tree is dropped before another one is loaded, and ordinary answers are sent in pieces.
    pub(crate) fn has_little_memory(&self) -> bool {
        self.options.tree_limit.is_some_and(|bytes| bytes < 8 << 10)
    }

    pub(crate) fn memory_limit(&self, sid: u64) -> MemoryLimit {
        let phase = if self.healed { 0 } else { (self.now / PHASE_MS + sid) % 3 };
        let capacity = self.has_little_memory().then_some((12 << 10) >> phase);
        MemoryLimit { capacity, tree_setting: self.options.tree_limit, headroom: None }
    }

    /// Begins a server's turn. Bytes that have not arrived count as unsent.
    pub(crate) fn report_memory(&mut self, sid: u64, actions: &mut Vec<Action>) {
        if !self.has_little_memory() {
            return;
        }
        let (limit, peers) = (self.memory_limit(sid), self.unsent_to_peers(sid));
        let now = self.clock(sid);
        let node = self.nodes.get_mut(&sid).unwrap();
        let (Some(server), Output { ledger, accounts }) = (&mut node.server, &mut node.output) else {
            return;
        };
        server.handle(now, Event::Memory(limit), actions);
        // For half of the time, further clients that read slowly have used up all shares, and most of the room.
        let others = if !self.healed && (self.now / PHASE_MS).is_multiple_of(2) { 4 << 10 } else { 0 };
        server.handle(now, Event::Unsent(Unsent { clients: ledger.total() + others, peers }), actions);
        let room = server.output_room();
        let left = room.saturating_sub(others).max(room / 16);
        let (mut earlier, mut cut) = (std::mem::take(accounts), Vec::new());
        for (&conn, c) in
            self.conns.iter().filter(|(_, c)| c.node == sid && c.open && !c.to_client.is_empty())
        {
            let account = earlier.remove(&conn).unwrap_or_else(|| ledger.open());
            accounts.insert(conn, account);
            let (own, stalled) =
                (c.to_client.iter().map(Vec::len).sum(), Duration::from_millis(self.now - c.said_at));
            let cause = ledger.update(account, Usage { own, stalled, ..Usage::default() }, left);
            cut.extend(cause.map(|cause| SimEvent::CutOff { conn, cause }));
        }
        earlier.into_values().for_each(|account| ledger.close(account));
        node.io_threads
            .iter_mut()
            .for_each(|io_thread| io_thread.limit_answers(client_share(room, ledger.total() + others)));
        cut.into_iter().for_each(|event| self.after(0, event));
    }

    /// The server has asked to be told when a connection's output is sent.
    pub(crate) fn drain(&mut self, sid: u64, conn: u64) -> Check {
        if !self.has_little_memory() {
            return self.give(sid, Event::ClientDrained(ConnId(conn)));
        }
        self.count("answer that waits for memory");
        let delay = self.delay();
        self.after(delay, SimEvent::Drained { conn });
        Ok(())
    }

    pub(crate) fn drained(&mut self, conn: u64) -> Check {
        let Some(c) = self.conns.get(&conn).filter(|c| c.open) else { return Ok(()) };
        self.give(c.node, Event::ClientDrained(ConnId(conn)))
    }

    pub(crate) fn cut_off(&mut self, conn: u64, cause: Cause) -> Check {
        let Some(c) = self.conns.get(&conn).filter(|c| c.open) else { return Ok(()) };
        let (sid, why) =
            (c.node, CutOff { bytes: c.to_client.iter().map(Vec::len).sum(), cause, path: None });
        let (now, mut actions) = (self.clock(sid), Vec::new());
        let Some(server) = &mut self.nodes.get_mut(&sid).unwrap().server else { return Ok(()) };
        server.handle(now, Event::ClientCutOff { conn: ConnId(conn), why: &why }, &mut actions);
        self.count("client cut off for its output");
        self.carry_out(sid, actions)?;
        self.drop_conn(conn, true)
    }
}
