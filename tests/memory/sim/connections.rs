//! The connections of clients: when they are opened, used and given up, and the bytes on them.

use crate::invariants::{Check, Contact};
use crate::world::{Conn, SimEvent, World};
use harness::history::{Arrival, Outcome};
use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr};
use zkctl_core::server::{Event, Server};
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::wire::errcode::ErrorCode;

/// How late the last requests of an abandoned connection may arrive.
const LINGER_MS: u64 = 1500;

impl World {
    /// All clients go away without a word.
    pub(crate) fn clients_go(&mut self) -> Check {
        self.gone = true;
        for conn in self.conns.keys().copied().collect::<Vec<_>>() {
            self.drop_conn(conn, true)?;
        }
        Ok(())
    }

    pub(crate) fn client_turn(&mut self, id: u64) -> Check {
        if self.gone {
            return Ok(());
        }
        let mut pause = self.prng.between(1, 120);
        let client = &self.clients[&id];
        if self.options.naps && !self.healed && self.prng.chance(1, 60) {
            pause = self.prng.between(1, client.timeout_ms() * 3);
            self.count("nap");
        }
        self.after(pause, SimEvent::Client(id));
        let conn = self.current.get(&id).copied().filter(|c| self.conns.get(c).is_some_and(|c| c.open));
        let Some(conn) = conn else { return self.client_connect(id) };
        let is_holder = self.is_holder(id);
        let client = self.clients.get_mut(&id).unwrap();
        if client.is_idle() {
            let bytes = client.act(&mut self.history, self.now, self.quiet || is_holder);
            self.conns.get_mut(&conn).unwrap().said_at = self.now;
            if !is_holder && self.may_linger() && self.prng.chance(1, 20) {
                self.conns.get_mut(&conn).unwrap().to_server.push_back(bytes);
                let late = self.prng.below(LINGER_MS);
                self.after(late, SimEvent::ClientBytes { client: id, conn, to_server: true });
                self.abandon(id, conn);
                return Ok(());
            }
            self.send_to_server(id, conn, bytes);
        } else if self.options.replaces_silent_leaders()
            && self.now > self.conns[&conn].said_at + client.timeout_ms() * 2 / 3
        {
            // As real clients do: others may have replaced a leader that stands still, and would end its clients' sessions.
            self.drop_conn(conn, true)?;
        } else if !is_holder && self.may_linger() && self.prng.chance(1, 20) {
            self.abandon(id, conn);
        } else if !self.healed && self.prng.chance(1, 40) {
            self.drop_conn(conn, true)?;
        }
        Ok(())
    }

    pub(crate) fn is_holder(&self, client: u64) -> bool {
        self.options.holders && client.is_multiple_of(2)
    }

    fn may_linger(&self) -> bool {
        self.options.lingering && !self.healed
    }

    /// The last requests of abandoned connections do most harm if they arrive while their server looks for a leader.
    pub(crate) fn hasten_late_requests(&mut self, sid: u64) {
        let is_late = |id: &u64, c: &Conn| {
            c.node == sid && !c.to_server.is_empty() && self.current.get(&c.client) != Some(id)
        };
        let late: Vec<_> =
            self.conns.iter().filter(|(id, c)| is_late(id, c)).map(|(id, c)| (c.client, *id)).collect();
        for (client, conn) in late {
            self.after(0, SimEvent::ClientBytes { client, conn, to_server: true });
        }
    }

    /// A client gives up a connection, and its server does not notice for a while.
    fn abandon(&mut self, id: u64, conn: u64) {
        self.current.remove(&id);
        self.clients.get_mut(&id).unwrap().lost();
        self.count("abandoned connection");
        let late = self.prng.between(LINGER_MS / 2, 2 * LINGER_MS);
        self.after(late, SimEvent::Abandoned(conn));
    }

    fn client_connect(&mut self, id: u64) -> Check {
        let mut prng = self.prng.split();
        let newcomer = self.options.newcomer.filter(|_| self.is_holder(id) && prng.chance(2, 3));
        let node = newcomer.map_or_else(|| self.any_server(&mut prng), |newcomer| newcomer.sid);
        self.connect_to(id, node)
    }

    /// A client opens a connection, unless this server is down or paused.
    pub(crate) fn connect_to(&mut self, id: u64, node: u64) -> Check {
        if self.nodes[&node].server.is_none() || self.paused(node).is_some() {
            return Ok(());
        }
        let conn = self.new_id();
        let past = self.clients[&id].past_session();
        let may_return = past.is_some_and(|session| self.has_missed_the_end(node, session));
        self.observe_use(id, node, self.clients[&id].session);
        let client = self.clients.get_mut(&id).unwrap();
        client.lost();
        let hello = client.hello(may_return);
        let life = self.nodes[&node].life;
        let to_server = [hello].into();
        let new = Conn {
            client: id,
            node,
            life,
            to_server,
            to_client: VecDeque::new(),
            in_io_thread: None,
            open: true,
            said_at: self.now,
        };
        self.conns.insert(conn, new);
        self.current.insert(id, conn);
        let ip = IpAddr::V4(Ipv4Addr::new(127, 0, 0, id as u8));
        self.give(
            node,
            Event::ClientOpened { conn: ConnId(conn), ip, port: 1, is_secure: false, is_exempt: false },
        )?;
        self.after(1, SimEvent::ClientBytes { client: id, conn, to_server: true });
        Ok(())
    }

    /// A session that this server still has is over on one that is further: a leader that was cut off, or one of its
    /// learners, cannot know.
    fn has_missed_the_end(&self, sid: u64, session: SessionId) -> bool {
        let Some(here) = &self.nodes[&sid].server else { return false };
        let is_further = |there: &Server| {
            there.tree().last_zxid() > here.tree().last_zxid() && !there.sessions().contains(session)
        };
        here.sessions().contains(session)
            && self.nodes.values().filter_map(|node| node.server.as_ref()).any(is_further)
    }

    pub(crate) fn send_to_client(&mut self, conn: u64, bytes: Vec<u8>) {
        self.hash(&bytes);
        let Some(c) = self.conns.get_mut(&conn) else { return };
        c.to_client.push_back(bytes);
        let client = c.client;
        let delay = self.delay();
        self.after(delay, SimEvent::ClientBytes { client, conn, to_server: false });
    }

    pub(crate) fn drop_conn(&mut self, conn: u64, by_client: bool) -> Check {
        self.observe_connection(conn);
        let Some(c) = self.conns.get_mut(&conn) else { return Ok(()) };
        c.open = false;
        let (client, node, life) = (c.client, c.node, c.life);
        if by_client {
            self.conns.remove(&conn);
            if self.current.get(&client) == Some(&conn) {
                self.clients.get_mut(&client).unwrap().lost();
            }
            match self.paused(node) {
                Some(until) => self.at(until, SimEvent::ClientGone { node, life, conn }),
                None => self.client_gone(node, life, conn)?,
            }
        } else if c.to_client.is_empty() {
            self.conns.remove(&conn);
        }
        Ok(())
    }

    /// The server finds that a client has closed its connection.
    pub(crate) fn client_gone(&mut self, node: u64, life: u64, conn: u64) -> Check {
        if self.nodes[&node].life == life {
            self.give(node, Event::ClientClosed(ConnId(conn)))
        } else {
            Ok(())
        }
    }

    pub(crate) fn client_bytes(&mut self, id: u64, conn: u64, to_server: bool) -> Check {
        self.observe_connection(conn);
        let Some(c) = self.conns.get_mut(&conn) else { return Ok(()) };
        if to_server {
            let (node, life, open) = (c.node, c.life, c.open);
            while let Some(bytes) = self.conns.get_mut(&conn).and_then(|c| c.to_server.pop_front()) {
                if open && self.nodes[&node].life == life {
                    self.server_reads(id, node, conn, &bytes)?;
                }
                // With I/O threads, each piece arrives at its own time.
                if self.options.io_threads > 0 {
                    break;
                }
            }
            return Ok(());
        }
        while let Some(bytes) = self.conns.get_mut(&conn).and_then(|c| c.to_client.pop_front()) {
            if self.current.get(&id) == Some(&conn) {
                self.client_receives(id, conn, &bytes)?;
            }
        }
        if self.conns.get(&conn).is_some_and(|c| !c.open) {
            self.conns.remove(&conn);
        }
        Ok(())
    }

    /// A leader hears of a client of its own.
    pub(crate) fn contact(&mut self, client: u64, sid: u64, conn: u64) {
        let is_current = !self.options.lingering || self.current.get(&client) == Some(&conn);
        let node = &self.nodes[&sid];
        let leads = node.server.as_ref().is_some_and(|s| s.zab().leading_epoch().is_some());
        let client = &self.clients[&client];
        if leads && is_current && client.is_connected() {
            let contact =
                Contact { at: self.now - node.began, sid, life: node.life, timeout: client.timeout_ms() };
            self.contacts.insert(client.session, contact);
        }
    }

    fn client_receives(&mut self, id: u64, conn: u64, bytes: &[u8]) -> Check {
        let known = self.history.arrivals.get(&id).map_or(0, Vec::len);
        let client = self.clients.get_mut(&id).unwrap();
        let (expiries, next_xid) = (client.expiries, client.next_xid);
        let was_unserved = self.now > client.served_at + client.timeout_ms() * 2 / 3;
        let more = client.receive(bytes, &mut self.history, self.now)?;
        // Impatient learners leave a leader that stands still, and close their clients. A client that finds no server then has not kept
        // its session alive.
        if !(self.options.replaces_silent_leaders() && was_unserved) {
            self.lost_sessions += client.expiries - expiries;
        }
        if client.is_connected() {
            client.served_at = self.now;
        }
        let (sid, said_at) = (self.conns[&conn].node, self.conns[&conn].said_at);
        for at in known..self.history.arrivals.get(&id).map_or(0, Vec::len) {
            let place = match self.history.arrivals[&id][at] {
                Arrival::Reply(place) => place,
                Arrival::Connected => {
                    self.observe_connected(id, sid, said_at, next_xid)?;
                    continue;
                }
                _ => continue,
            };
            self.check_one_holder(id, sid, self.history.records[place].invoked)?;
            let record = &self.history.records[place];
            if let Some(back) = record.returned.as_ref().filter(|_| record.op.is_write()) {
                self.acknowledged = self.acknowledged.max(back.zxid);
                if back.outcome == Outcome::Failed(ErrorCode::OPERATIONTIMEOUT.0) {
                    self.refused += 1;
                    if self.options.fill_every == 0 {
                        return Err(format!(
                            "Liveness: client {id} is refused a write, and all disks have room"
                        ));
                    }
                }
            }
        }
        if !more.is_empty() {
            self.send_to_server(id, conn, more);
        }
        Ok(())
    }
}
