//! Kerberos between servers: the exchanges on links, which principals are peers, and for which hosts tickets are needed.
//!
//! The two sides take turns, so a peer that sends while a step is under way is refused. An unfinished exchange ends with its link,
//! which has the time limits of any link that has not identified itself.

use super::authentication::{AuthenticationError, PeerLogin, send, send_verdict};
use super::links::LinkKind;
use super::{PeerCtx, Peers};
use crate::server::common::{
    Action, GssAction, GssBacklog, GssOutcome, KerberosRoles, Level, Party, PeerPrincipals, RareWarning,
    closed_text,
};
use crate::zab::{Input, Members};
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::config::Principal;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::limits;
use zkctl_proto::wire::peer_login::{PeerLoginPacket, Progress};

/// Bytes of the steps that wait for the acceptor. Beyond that, a link is closed.
const BACKLOG_BYTES: usize = 4 << 20;
/// How many failures of one cause are logged in `LINK_WARNING_MS`: one for each peer and port of a usual ensemble.
const WARNINGS: u32 = 8;

/// One link's authentication.
#[derive(Default)]
struct Exchange {
    /// The host that this server has dialled. `None` if the peer has opened the link.
    host: Option<String>,
    /// The hello of an election link, which leaves together with the first token. Without a token, it could pass for that of a
    /// server that does not authenticate.
    hello: Vec<u8>,
    stage: Stage,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    NotBegun,
    /// A step is under way, with this part of the backlog.
    Stepping(usize),
    AwaitingToken,
    /// This server has sent its last token.
    AwaitingVerdict,
}

impl Exchange {
    fn party(&self, link: LinkId) -> Party {
        if self.host.is_some() { Party::Callee(link) } else { Party::Caller(link) }
    }
}

pub(super) struct PeerKerberos {
    /// `None` if peers authenticate by DIGEST-MD5.
    principals: Option<PeerPrincipals>,
    pub(super) initiates: bool,
    exchanges: BTreeMap<LinkId, Exchange>,
    backlog: GssBacklog,
    /// Hosts that were announced as joining, and are no members yet.
    expected: BTreeSet<String>,
    /// The hosts of the last `GssAction::Prepare`.
    prepared: Vec<String>,
    canonical_names: BTreeMap<String, String>,
    warnings: BTreeMap<&'static str, RareWarning>,
    actions: Vec<GssAction>,
}

impl PeerKerberos {
    /// `None` if servers do not use Kerberos among each other.
    pub(super) fn new(roles: &KerberosRoles) -> Option<PeerKerberos> {
        (roles.peers.is_some() || roles.initiates).then(|| PeerKerberos {
            principals: roles.peers.clone(),
            initiates: roles.initiates,
            exchanges: BTreeMap::new(),
            backlog: GssBacklog::new(BACKLOG_BYTES),
            expected: BTreeSet::new(),
            prepared: Vec::new(),
            canonical_names: BTreeMap::new(),
            warnings: BTreeMap::new(),
            actions: Vec::new(),
        })
    }

    pub(super) fn accepts(&self) -> bool {
        self.principals.is_some()
    }

    pub(super) fn on_dial(&mut self, link: LinkId, host: &str) {
        if self.initiates {
            self.exchanges.insert(link, Exchange { host: Some(host.into()), ..Exchange::default() });
        }
    }

    /// Asks for the first token on a link that this server has opened.
    pub(super) fn initiate(&mut self, link: LinkId, hello: Vec<u8>) {
        if let Some(exchange) = self.exchanges.get_mut(&link) {
            (exchange.hello, exchange.stage) = (hello, Stage::Stepping(0));
            self.actions.extend(exchange.host.clone().map(|host| GssAction::Initiate { link, host }));
        }
    }

    pub(super) fn is_stepping(&self, link: LinkId) -> bool {
        self.exchanges.get(&link).is_some_and(|exchange| matches!(exchange.stage, Stage::Stepping(_)))
    }

    /// Handles a packet of the peer. Returns the link's next state.
    pub(super) fn on_packet(
        &mut self,
        link: LinkId,
        packet: PeerLoginPacket,
    ) -> Result<PeerLogin, AuthenticationError> {
        let exchange = self.exchanges.entry(link).or_default();
        let (cost, login) = match (&exchange.host, exchange.stage, packet.progress) {
            (None, Stage::NotBegun, _) if packet.token.is_empty() => {
                return Err("the peer uses DIGEST-MD5, but this server uses Kerberos (section QuorumServer)");
            }
            (None, _, Progress::GoesOn) => {
                let cost = self.backlog.reserve(&packet.token);
                (
                    cost.ok_or("too many connections are waiting for Kerberos authentication")?,
                    PeerLogin::KerberosOfPeer,
                )
            }
            (None, ..) => return Err("the peer aborted Kerberos authentication"),
            (Some(_), Stage::AwaitingToken, Progress::GoesOn) => (0, PeerLogin::KerberosOwn),
            (Some(_), Stage::AwaitingVerdict, Progress::Succeeded) => return Ok(PeerLogin::Over),
            (Some(host), stage, Progress::Failed) => {
                if stage == Stage::AwaitingToken {
                    self.actions.push(GssAction::Renew(host.clone()));
                }
                return Err("the peer does not accept this server's Kerberos principal or ticket (section \
                     QuorumLearner); the peer's log says why");
            }
            (Some(_), ..) => {
                return Err("the peer did not prove that it has the key of its Kerberos principal");
            }
        };
        exchange.stage = Stage::Stepping(cost);
        self.actions.push(GssAction::Step { party: exchange.party(link), token: packet.token });
        Ok(login)
    }

    /// Why a principal is no server of this ensemble. Apache ZooKeeper checks only the host, so any service on a member's host can
    /// pose as a server there.
    fn refusal_of(&self, members: &Members, principal: &str, authorization_id: &str) -> Option<&'static str> {
        let (Some(admitted), Some(Principal { name, host: Some(host), realm: Some(realm) })) =
            (&self.principals, Principal::parse(principal))
        else {
            return Some("it is not of the form service/host@REALM");
        };
        let listed = members.known().flat_map(|member| &member.addresses).map(|address| &address.host);
        let mut names =
            listed.chain(&self.expected).map(|host| self.canonical_names.get(host).unwrap_or(host));
        if !authorization_id.is_empty() && authorization_id != principal {
            Some("the peer asks to act as another principal")
        } else if !admitted.realms.iter().any(|known| known == realm) {
            Some("its realm differs from this server's realm and is not listed in zkctl.kerberos.peerRealms")
        } else if !admitted.services.iter().any(|known| known == name) {
            Some(
                "its service name differs from this server's service name and is not listed in zkctl.kerberos.peerServices",
            )
        } else if !names.any(|known| known == host || known.to_lowercase() == host) {
            Some(
                "its host does not appear in any server.N line, and has not been announced as a joining server",
            )
        } else {
            None
        }
    }

    /// Asks for tickets if the hosts of the other servers have changed.
    fn prepare(&mut self, me: Sid, members: &Members) {
        // A host that has become a member is no longer expected, so it is refused after it leaves.
        let mut decided = members.list().members.iter().flat_map(|member| &member.addresses);
        while !self.expected.is_empty()
            && let Some(address) = decided.next()
        {
            self.expected.remove(&address.host);
        }
        // Of several addresses, Apache ZooKeeper takes the last for the principal.
        let others = members.known().filter(|member| member.sid != me);
        let hosts = others.filter_map(|member| Some(&member.addresses.last()?.host)).chain(&self.expected);
        if !hosts.clone().eq(&self.prepared) {
            self.prepared = hosts.cloned().collect();
            self.canonical_names.retain(|host, _| self.prepared.contains(host));
            self.actions.push(GssAction::Prepare(self.prepared.clone()));
        }
    }
}

impl Peers {
    pub(crate) fn expect(&mut self, hosts: &[String]) {
        if let Some(kerberos) = &mut self.links.kerberos {
            kerberos.expected.extend(hosts.iter().cloned());
        }
    }

    pub(crate) fn on_canonical_name(&mut self, host: String, name: String) {
        if let Some(kerberos) = self.links.kerberos.as_mut().filter(|all| all.prepared.contains(&host)) {
            kerberos.canonical_names.insert(host, name);
        }
    }

    /// Hands out the actions, with those for exchanges whose link has ended or gone on without them.
    pub(crate) fn flush_gss(&mut self, me: Sid, members: &Members, out: &mut Vec<Action>) {
        let Some(kerberos) = &mut self.links.kerberos else { return };
        kerberos.prepare(me, members);
        out.extend(kerberos.actions.drain(..).map(Action::Gss));
        kerberos.exchanges.retain(|link, exchange| {
            let entry = self.links.links.get(link);
            let is_needed = match exchange.stage {
                Stage::NotBegun => entry.is_some(),
                Stage::Stepping(_) => true,
                Stage::AwaitingToken | Stage::AwaitingVerdict => entry.is_some_and(|l| !l.login.is_over()),
            };
            if !is_needed && exchange.stage == Stage::AwaitingToken {
                out.push(Action::Gss(GssAction::Forget(exchange.party(*link))));
            }
            is_needed
        });
    }

    /// Sends what a step has made. True if the peer is admitted, so that what it has sent before can be handled.
    pub(crate) fn on_gss_step(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId, outcome: GssOutcome) -> bool {
        let Some(kerberos) = &mut self.links.kerberos else { return false };
        let Some(exchange) = kerberos.exchanges.get_mut(&link) else { return false };
        let Stage::Stepping(cost) = exchange.stage else { return false };
        kerberos.backlog.release(cost);
        exchange.stage = if outcome.goes_on() { Stage::AwaitingToken } else { Stage::AwaitingVerdict };
        let Some(entry) = self.links.links.get_mut(&link) else { return false };
        let (cause, reason) = match (outcome, &exchange.host) {
            (GssOutcome::Token(token) | GssOutcome::LastToken(token), _) => {
                let packet = PeerLoginPacket { progress: Progress::GoesOn, token };
                send(link, std::mem::take(&mut exchange.hello), &packet, ctx.out);
                return false;
            }
            (GssOutcome::Failed { cause, text }, Some(host)) => (
                cause,
                format!("this server cannot authenticate to {} by Kerberos: {text}", host.escape_debug()),
            ),
            (GssOutcome::Failed { cause, text }, None) => {
                (cause, format!("its Kerberos authentication has failed: {text}"))
            }
            (GssOutcome::Authenticated { principal, authorization_id }, _) => {
                let Some(why) =
                    kerberos.refusal_of(ctx.replica.zab().members(), &principal, &authorization_id)
                else {
                    entry.login = PeerLogin::Over;
                    send_verdict(link, Progress::Succeeded, ctx.out);
                    return true;
                };
                (
                    why,
                    format!("the principal {} is not authorized to connect: {why}", principal.escape_debug()),
                )
            }
        };
        let (is_quorum, from) = (entry.kind == LinkKind::Quorum, entry.from);
        let warning = kerberos
            .warnings
            .entry(cause)
            .or_insert_with(|| RareWarning::with_lines(WARNINGS, limits::LINK_WARNING_MS));
        if let Some(more) = warning.admit(ctx.now.mono) {
            let port = if is_quorum { "quorum" } else { "election" };
            ctx.out.push(Action::Log(Level::Warn, closed_text(from, port, &reason, more)));
        }
        if from.is_some() {
            send_verdict(link, Progress::Failed, ctx.out);
        }
        self.close(ctx, link);
        ctx.input(is_quorum.then_some(Input::LinkDown(link)));
        false
    }
}
