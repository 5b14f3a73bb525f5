//! A client that wants the lock. It looks at the lock as often as Apache's client pings, and creates the lock if it is free.

use super::schedule::{LEADER, Setup};
use crate::client::SimClient;
use crate::invariants::Check;
use crate::world::World;
use harness::history::Op;
use harness::history::acl::Acl;
use zkctl_core::server::Server;
use zkctl_proto::ids::SessionId;
use zkctl_proto::wire::errcode::ErrorCode;

const LOCK: &str = "/lock";
const EPHEMERAL: i32 = 1;
/// The shortest time between two attempts to connect.
const RECONNECT_MS: u64 = 50;

pub(super) struct Contender {
    id: u64,
    /// The server that it is connected to, or has tried last.
    server: u64,
    moves: bool,
    dialled_at: u64,
    /// The place of its last request in the history.
    last_request: Option<usize>,
    /// The last session in which it has asked at once, because some server had ended that session.
    probed_session: i64,
    pub(super) is_dead: bool,
}

impl Contender {
    fn new(id: u64, server: u64, moves: bool) -> Contender {
        Contender { id, server, moves, dialled_at: 0, last_request: None, probed_session: 0, is_dead: false }
    }

    pub(super) fn holder(setup: Setup) -> Contender {
        Contender::new(1, setup.holder_at, setup.holder_moves)
    }

    /// The rival begins at another voter, and knows all servers.
    pub(super) fn rival(setup: Setup) -> Contender {
        Contender::new(2, setup.holder_at % LEADER + 1, true)
    }

    pub(super) fn enter(&mut self, world: &mut World, timeout_ms: i32) -> Check {
        let mut client = SimClient::new(self.id, &world.options, world.prng.split());
        client.timeout_ms = timeout_ms;
        world.clients.insert(self.id, client);
        self.dial(world)
    }

    pub(super) fn session(&self, world: &World) -> SessionId {
        SessionId(world.clients[&self.id].session)
    }

    fn connection(&self, world: &World) -> Option<u64> {
        world
            .current
            .get(&self.id)
            .copied()
            .filter(|conn| world.conns.get(conn).is_some_and(|conn| conn.open))
    }

    /// The server that has its session, and owes it no answer.
    pub(super) fn served_by(&self, world: &World) -> Option<u64> {
        self.connection(world).filter(|_| world.clients[&self.id].is_idle()).map(|_| self.server)
    }

    pub(super) fn has_lock_at(&self, world: &World, server: &Server) -> bool {
        !self.is_dead && server.tree().ephemerals(self.session(world)).any(|path| path == LOCK)
    }

    pub(super) fn die(&mut self, world: &mut World) -> Check {
        self.is_dead = true;
        self.connection(world).map_or(Ok(()), |conn| world.drop_conn(conn, true))
    }

    pub(super) fn take_turn(&mut self, world: &mut World) -> Check {
        if self.is_dead {
            return Ok(());
        }
        let Some(conn) = self.connection(world) else { return self.reconnect(world) };
        let client = &world.clients[&self.id];
        if client.is_idle() {
            self.ask_if_due(world, conn);
            return Ok(());
        }
        let gives_up_at = match client.is_connected() {
            true => client.served_at + client.timeout_ms() * 2 / 3,
            false => self.dialled_at + client.timeout_ms() / 3,
        };
        if world.now > gives_up_at { world.drop_conn(conn, true) } else { Ok(()) }
    }

    fn reconnect(&mut self, world: &mut World) -> Check {
        if world.now < self.dialled_at + RECONNECT_MS {
            return Ok(());
        }
        if self.moves {
            self.server = self.server % world.nodes.len() as u64 + 1;
        }
        self.dial(world)
    }

    fn dial(&mut self, world: &mut World) -> Check {
        self.dialled_at = world.now;
        self.last_request = None;
        world.connect_to(self.id, self.server)
    }

    fn ask_if_due(&mut self, world: &mut World, conn: u64) {
        let last = self.last_request.map(|place| &world.history.records[place]);
        let answer = last.and_then(|record| record.returned.as_ref());
        let is_free = answer.is_some_and(|answer| answer.outcome.error() == ErrorCode::NONODE.0);
        let interval_ms = world.clients[&self.id].timeout_ms() / 3;
        let is_due = last.is_none_or(|record| world.now >= record.invoked + interval_ms);
        let op = if is_free {
            Op::Create {
                path: LOCK.into(),
                data: Vec::new(),
                flags: EPHEMERAL,
                ttl_ms: None,
                acl: Acl::anyone(31),
                with_stat: false,
            }
        } else if is_due || self.notices_expiry(world) {
            Op::Exists { path: LOCK.into(), watch: false }
        } else {
            return;
        };
        self.last_request = Some(world.history.records.len());
        let bytes = world.clients.get_mut(&self.id).unwrap().ask(op, &mut world.history, world.now);
        world.send_to_server(self.id, conn, bytes);
    }

    /// A real client may ask at any time, and the worst time is just after its session has expired on another server.
    fn notices_expiry(&mut self, world: &World) -> bool {
        let session = self.session(world);
        let servers = world.nodes.values().filter_map(|node| node.server.as_ref());
        let latest = servers.max_by_key(|server| server.tree().last_zxid());
        let has_expired = latest.is_some_and(|server| !server.sessions().contains(session));
        has_expired && std::mem::replace(&mut self.probed_session, session.0) != session.0
    }
}
