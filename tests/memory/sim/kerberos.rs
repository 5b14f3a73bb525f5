//! Kerberos, with a GSSAPI that is slow, fails, names impostors, and answers after its connection has ended.
//!
//! No seed draws it, so that the others keep their runs. Violations begin with `Authentication`.

use crate::invariants::Check;
use crate::world::{Node, SimEvent, World};
use crate::{report, run_in};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use zkctl_core::auth::digest_md5::{Accounts, SERVERS};
use zkctl_core::server::{
    Environment, Event, GssAction, GssEvent, GssOutcome, KerberosRoles, Party, PeerLogins, PeerPrincipals,
};
use zkctl_proto::config::ServerConfig;
use zkctl_proto::ids::LinkId;
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::peer_login::{PeerLoginPacket, Progress};
use zkctl_proto::wire::reply::ReplyHeader;
use zkctl_proto::wire::request::RequestHeader;
use zkctl_proto::wire::vote::Hello;

/// The three tokens. The first is followed by its sender's principal, and begins with GSSAPI's tag.
const TICKET: &str = "\x60";
const OFFER: &[u8] = b"offer";
const CHOICE: &[u8] = b"choice";
const IMPOSTORS: [&str; 4] =
    ["hbase/1@SIM", "zookeeper/1@FOREIGN", "zookeeper/elsewhere@SIM", "zookeeper@SIM"];
/// The xids of a client's two tokens, and of the whoAmI that may follow them.
const XIDS: [i32; 3] = [-101, -102, -103];

/// The GSSAPI library in one life of a server.
#[derive(Default)]
pub(crate) struct Gss {
    /// The unfinished exchanges, each with the principal in its first token.
    open: BTreeMap<Party, String>,
    stepping: BTreeMap<Party, GssOutcome>,
    /// The links on which more than authentication may be sent.
    proven: BTreeSet<LinkId>,
}

/// Enables Kerberos for clients and between servers.
pub(crate) fn enable(config: &mut ServerConfig, environment: &mut Environment) {
    config.logins.sasl_acls = true;
    config.properties.insert("kerberos.removeRealmFromPrincipal".into(), "true".into());
    let accounts = Accounts { service: SERVERS, users: BTreeMap::new(), secret: [0; 32] };
    environment.peer_logins = Some(PeerLogins { accounts, own: None, are_demanded: true });
    let peers = PeerPrincipals { services: vec!["zookeeper".into()], realms: vec!["SIM".into()] };
    environment.kerberos =
        KerberosRoles { clients: config.kerberos().mapping("SIM").ok(), peers: Some(peers), initiates: true };
}

impl World {
    /// Begins a GSSAPI call that a server asks for.
    pub(crate) fn call_gss(&mut self, sid: u64, action: GssAction) -> Check {
        let Node { gss, life, .. } = self.nodes.get_mut(&sid).unwrap();
        let life = *life;
        let (party, token) = match action {
            GssAction::Initiate { link, .. } => (Party::Callee(link), Vec::new()),
            GssAction::Step { party, token } => (party, token),
            GssAction::Forget(party) if gss.open.remove(&party).is_some() => return Ok(()),
            GssAction::Forget(party) => return Err(format!("Authentication: {sid} frees {party:?} twice")),
            GssAction::Prepare(_) | GssAction::Renew(_) => return Ok(()),
        };
        let outcome = self.outcome(sid, party, &token)?;
        if self.nodes.get_mut(&sid).unwrap().gss.stepping.insert(party, outcome).is_some() {
            return Err(format!("Authentication: {sid} asks for two steps of {party:?} at once"));
        }
        let is_slow = !self.healed && self.prng.chance(1, 6);
        let delay = self.prng.below(if is_slow { 400 } else { 3 });
        self.after(delay, SimEvent::Gss(sid, life, party));
        Ok(())
    }

    /// Checks that a server has freed the exchanges of ended connections.
    pub(crate) fn check_gss_freed(&self, sid: u64) -> Check {
        let node = &self.nodes[&sid];
        let has_ended = |party: &&Party| match **party {
            Party::Client(conn) => node.server.as_ref().is_some_and(|s| s.session_of(conn).is_none()),
            Party::Caller(link) | Party::Callee(link) => !self.by_link.contains_key(&(sid, node.life, link)),
        };
        let mut idle = node.gss.open.keys().filter(|party| !node.gss.stepping.contains_key(party));
        let kept = idle.find(has_ended).filter(|_| node.server.is_some());
        kept.map_or(Ok(()), |party| {
            Err(format!("Authentication: {sid} keeps {party:?}, whose connection has ended"))
        })
    }

    fn outcome(&mut self, sid: u64, party: Party, token: &[u8]) -> Result<GssOutcome, String> {
        let fault = if self.healed { None } else { Some(self.prng.below(60)) };
        let open = self.nodes.get_mut(&sid).unwrap().gss.open.remove(&party);
        let (principal, token) = match (party, open, token) {
            _ if fault == Some(0) => {
                self.count("failed GSSAPI call");
                return Ok(GssOutcome::Failed { cause: "fault", text: "a fault".into() });
            }
            (Party::Callee(_), None, []) => {
                (String::new(), format!("{TICKET}zookeeper/{sid}@SIM").into_bytes())
            }
            (Party::Callee(_), Some(_), OFFER) => return Ok(GssOutcome::LastToken(CHOICE.into())),
            (Party::Caller(_), Some(_), CHOICE) if fault == Some(1) => {
                self.count("impostor");
                let principal = IMPOSTORS[self.prng.below(4) as usize].into();
                return Ok(GssOutcome::Authenticated { principal, authorization_id: String::new() });
            }
            (Party::Caller(_), Some(principal), CHOICE) => {
                return Ok(GssOutcome::Authenticated { authorization_id: principal.clone(), principal });
            }
            (Party::Client(_), Some(principal), CHOICE) => {
                return Ok(GssOutcome::Authenticated { principal, authorization_id: "super".into() });
            }
            (Party::Client(_) | Party::Caller(_), None, [0x60, principal @ ..]) => {
                (String::from_utf8_lossy(principal).into_owned(), OFFER.into())
            }
            (_, open, _) => {
                return Err(format!("Authentication: {sid} passes {token:?} to {party:?} after {open:?}"));
            }
        };
        self.nodes.get_mut(&sid).unwrap().gss.open.insert(party, principal);
        Ok(GssOutcome::Token(token))
    }

    /// A GSSAPI call returns.
    pub(crate) fn gss_step(&mut self, sid: u64, life: u64, party: Party) -> Check {
        let (now, hosts) =
            (self.clock(sid), self.options.all().iter().map(u64::to_string).collect::<Vec<_>>());
        let node = self.nodes.get_mut(&sid).unwrap();
        let Some(server) = node.server.as_mut().filter(|_| node.life == life) else { return Ok(()) };
        let outcome = node.gss.stepping.remove(&party).unwrap();
        let is_late = match party {
            Party::Client(conn) => server.session_of(conn).is_none(),
            Party::Caller(link) | Party::Callee(link) => {
                match &outcome {
                    GssOutcome::Authenticated { principal, .. }
                        if IMPOSTORS.contains(&principal.as_str()) => {}
                    GssOutcome::Authenticated { .. } | GssOutcome::LastToken(_) => {
                        node.gss.proven.insert(link);
                    }
                    GssOutcome::Token(_) | GssOutcome::Failed { .. } => {}
                }
                !self.by_link.contains_key(&(sid, life, link))
            }
        };
        let mut actions = Vec::new();
        // Servers that a reconfig has removed go on learning here, and a later one may add them again.
        if self.options.reconfig_every > 0 {
            server.handle(now, Event::HostsExpected(&hosts), &mut actions);
        }
        server.handle(now, Event::Gss(GssEvent::Stepped(party, outcome)), &mut actions);
        if is_late {
            self.count("GSSAPI result after a close");
        }
        self.end_turn(sid, actions)
    }

    /// Until a link is proven, a server sends on it only its hello and packets of authentication, and reports no success.
    pub(crate) fn check_proven(&self, sid: u64, link: LinkId, bytes: &[u8]) -> Check {
        if !self.options.kerberos || self.nodes[&sid].gss.proven.contains(&link) {
            return Ok(());
        }
        let is_packet = |bytes: &[u8]| matches!(PeerLoginPacket::decode(bytes), Ok(Some((p, len))) if len == bytes.len() && p.progress != Progress::Succeeded);
        match is_packet(bytes) || Hello::decode(bytes).is_ok_and(|(_, len)| is_packet(&bytes[len..])) {
            true => Ok(()),
            false => Err(format!("Authentication: {sid} sends {bytes:?} on {link:?}, which is not proven")),
        }
    }
}

/// The replies that a client expects first on a connection.
#[derive(Debug, Default)]
pub(crate) struct ClientLogin {
    due: VecDeque<i32>,
}

impl ClientLogin {
    /// Sends both tokens without waiting, and perhaps a whoAmI. Otherwise its next read can arrive during the last step.
    pub(crate) fn begin(&mut self, client: u64, asks_who: bool) -> Vec<u8> {
        self.due = XIDS[..2 + usize::from(asks_who)].iter().copied().collect();
        let tokens = [Some(format!("{TICKET}user{client}@SIM").into_bytes()), Some(CHOICE.into()), None];
        let mut out = Vec::new();
        for (xid, token) in self.due.iter().copied().zip(tokens) {
            let open = frame::begin(&mut out);
            RequestHeader { xid, op: if token.is_some() { OpCode::Sasl } else { OpCode::WhoAmI }.wire() }
                .encode(&mut out);
            token.inspect(|token| jute::put_buffer(&mut out, token));
            open.end(&mut out);
        }
        out
    }

    /// Checks a reply. False if it is not one of these.
    pub(crate) fn takes(&mut self, client: u64, payload: &[u8]) -> Result<bool, String> {
        let Some(due) = self.due.pop_front() else { return Ok(false) };
        let mut reader = Reader::new(payload);
        let header = ReplyHeader::read(&mut reader).unwrap();
        let is_right = match XIDS.iter().position(|xid| *xid == header.xid && *xid == due) {
            None => false,
            // The server closes the connection, and no further reply may come.
            Some(0 | 1) if !header.err.is_ok() => {
                self.due = [0].into();
                true
            }
            Some(0) => reader.buffer() == Ok(Some(OFFER)),
            Some(1) => reader.buffer() == Ok(None),
            Some(_) => payload.ends_with(format!("sasl\0\0\0\x05user{client}").as_bytes()),
        };
        is_right.then_some(true).ok_or_else(|| {
            format!("Authentication: client {client} expects reply {due}, and gets {payload:?}")
        })
    }
}

/// `SIM_KERBEROS_SEEDS` gives more of them.
#[test]
fn servers_and_clients_with_kerberos_hold_every_invariant() {
    let mut faults = BTreeSet::new();
    for seed in 0..harness::wait::setting("SIM_KERBEROS_SEEDS", 24) {
        // The model of the history knows only `digest` identities.
        match run_in(World::changed(seed, |options| (options.kerberos, options.auth) = (true, false))) {
            Ok(world) => faults.extend(world.faults.into_keys()),
            Err((error, world)) => panic!("with Kerberos: {}", report(seed, &error, &world)),
        }
    }
    for fault in ["failed GSSAPI call", "impostor", "GSSAPI result after a close"] {
        assert!(faults.contains(fault), "no {fault}: the run is void");
    }
}
