//! Messages that leader and learners exchange on behalf of clients. An observer master passes those of its observers on to the
//! leader, and the answers back.
//!
//! A write is answered by its txn, unless it is refused because disks are full. zkctl servers use the (session, number)
//! pairs in PINGs, which normally list touched sessions, for more: a learner reports its disk space, the limit of its tree
//! and the times of its lease under the keys of `PingKey`, and a leader lists the writes that it has refused.
//! Both send the limits of all voters (`memory::voters`), and the client ports of all members (`replica::member_ports`).

use super::{Answer, Ctx, Requester, WritePath};
use crate::failover::{Features, Report};
use crate::pipeline::WriteRequest;
use crate::server::common::{Action, Level, SessionScope};
use crate::server::memory::Fit;
use crate::server::metrics::Counter;
use crate::server::sessions::ABANDONED;
use crate::zab::{DiskSpace, Input, Message, Service, encode_session_pairs, session_pairs};
use std::collections::BTreeSet;
use zkctl_proto::ids::{LinkId, SessionId, Sid};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Millis;
use zkctl_proto::wire::keeper;
use zkctl_proto::wire::malformed_text;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::ping_key::PingKey;
use zkctl_proto::wire::quorum;

/// Owns no session, so its writes fail with SESSIONMOVED.
const NO_SERVER: Sid = Sid(i64::MIN);

impl WritePath {
    /// On a learner: answers the leader's PING with this server's disk space and the sessions that were active.
    pub(crate) fn pong(&mut self, ctx: &mut Ctx<'_>, link: LinkId, zxid: i64) {
        let zab = ctx.replica.zab();
        let failover = zab.failover();
        let sessions = ctx.sessions.take_report(ctx.now, zab, ctx.settings.tick_ms);
        let capped = |number: u64| i32::try_from(number).unwrap_or(i32::MAX);
        let mut notices = Vec::new();
        if zab.leader_is_zkctl() {
            notices.push((PingKey::DiskSpace.id(), zab.space_to_lead().wire()));
        }
        // An observer master of an earlier release would pass an observer's limit on as its own. A follower reports its limit
        // while it joins too, or the leader would take it for one without a limit.
        let follows = zab.leader_is_zkctl() && matches!(ctx.replica.service(), Service::Following { .. });
        let votes = zab.leader_is_zkctl() && zab.members().quorum().voters().contains(&ctx.settings.me);
        if votes && let Some(bytes) = ctx.db.budget().tree_max() {
            notices.push((PingKey::TreeLimit.id(), capped(bytes >> 10)));
            notices.extend(ctx.db.fit().wire().map(|fit| (PingKey::TreeLimit.id(), fit)));
        }
        if follows && ctx.db.budget().is_limited() {
            notices.extend(ctx.db.voter_limits().pairs());
        }
        if zab.leader_is_zkctl() {
            notices.extend(ctx.replica.ports.pairs());
        }
        if failover.agreed().has(Features::ANNOUNCES) {
            let service_ms = ctx.settings.zab.sync_ms() + ctx.sessions.expiry_delay().observers_service_ms();
            notices.push((PingKey::ServiceTime.id(), capped(service_ms)));
        }
        if failover.lease.has_receipts() {
            notices.push((PingKey::EarlierRenewal.id(), capped(ctx.now.mono - failover.earlier_renewal())));
        }
        let touched = Some(encode_session_pairs(notices.into_iter().chain(sessions)));
        ctx.peers.links.send(link, &Message::Ping { zxid, touched });
    }

    /// On a learner: handles a message from the leader.
    pub(crate) fn on_leader_message(&mut self, ctx: &mut Ctx<'_>, message: Message) -> Option<Answer> {
        match message {
            Message::Ping { touched, .. } => {
                let body = touched?;
                let is_table = ctx.db.change_voter_limits(|limits| limits.on_leader_ping(&body))
                    || ctx.replica.ports.on_leader_ping(ctx.settings, &body);
                (!is_table).then_some(Answer::Refused(body))
            }
            Message::Revalidate { body, .. } => {
                let mut reader = Reader::new(&body);
                let (session, valid) = (SessionId(reader.i64().ok()?), reader.bool().ok()?);
                let at = self.revalidations.iter().position(|(of, _)| *of == session)?;
                answer_revalidation(ctx, self.revalidations.remove(at)?.1, session, valid)
            }
            Message::Sync(after) => match self.syncs.pop_front()? {
                (Requester::Client(conn), xid) => Some(Answer::Sync(conn, xid)),
                (Requester::Learner(link), _) => {
                    ctx.replica.drive(|zab, out| zab.answer_observer_sync(ctx.now.mono, link, after, out));
                    None
                }
            },
            _ => None,
        }
    }

    /// On a leader or an observer master: handles a message from the learner `sid`.
    pub(crate) fn on_learner_message(&mut self, ctx: &mut Ctx<'_>, link: LinkId, sid: Sid, message: Message) {
        note_sessions(ctx, link, sid, &message);
        if let Message::Ping { touched: Some(ping), .. } = &message {
            ctx.replica.exchange_ports(ctx.now, link, sid, ping);
        }
        if let Some(leader) = ctx.replica.leader_link() {
            return self.relay(ctx, link, sid, message, leader);
        }
        match message {
            Message::Request { opcode, .. } if opcode == OpCode::Sync.wire() => {
                ctx.replica.drive(|zab, out| zab.on_learner_sync(ctx.now.mono, link, out));
            }
            Message::Request { .. } | Message::Revalidate { .. }
                if ctx.replica.zab().is_transferring_leadership() =>
            {
                self.held.push((link, sid, message))
            }
            Message::Request { session, cxid, opcode, body, auth, observer } => {
                let owner = observer.unwrap_or(sid);
                let is_keeper_multi = opcode == keeper::op::FORWARDED_MULTI;
                let op = if is_keeper_multi { Some(OpCode::Multi) } else { OpCode::from_wire(opcode) };
                let op = op.filter(|op| op.is_write() || *op == OpCode::CreateSession);
                let Some(op) = op else {
                    let text = format!(
                        "ignored a request that learner {owner} forwarded: operation {opcode} is not a write"
                    );
                    return ctx.out.push(Action::Log(Level::Warn, text));
                };
                if ctx.refuses_writes() {
                    ctx.metrics.tally().refused += 1;
                    return ctx.replica.send_refusal(ctx.now, link, encode_session_pairs([(session, cxid)]));
                }
                // An observer master that the observer has left may still pass on writes of an earlier connection.
                let is_stale = ctx.sessions.global().is_some_and(|all| all.has_other_route(session, sid));
                let is_stale = is_stale && !mutants::on(Mutant::StaleRouteAccepted);
                let owner = if is_stale && op != OpCode::CreateSession { NO_SERVER } else { owner };
                let (last, mut identities) = std::mem::take(&mut self.last_identities);
                if last != auth {
                    identities = quorum::decode_auth(&auth).unwrap_or_default();
                }
                // An Apache learner forwards strings as its client has sent them.
                let body =
                    malformed_text::repaired(op, &body, ctx.settings.frame_max).map_or(body, Into::into);
                self.propose_as(
                    ctx,
                    &WriteRequest { session, cxid, op, body: &body, identities: &identities, owner },
                    is_keeper_multi,
                );
                self.last_identities = (auth, identities);
            }
            Message::Revalidate { body, observer } => {
                ctx.metrics.tally().count(Counter::RevalidationAsked, 1);
                let Some((session, timeout_ms)) = session_pairs(&body).next() else { return };
                let (requester, owner) = (Requester::Learner(link), observer.unwrap_or(sid));
                self.resume(ctx, requester, owner, (session, timeout_ms));
                ctx.sessions.global_mut().into_iter().for_each(|all| all.set_route(session, sid));
            }
            Message::Ping { touched: Some(touched), .. } => self.on_pong(ctx, link, sid, &touched),
            _ => {}
        }
    }

    /// Handles the disk space, the limit of the tree and the active sessions that the learner `sid` has reported.
    fn on_pong(&self, ctx: &mut Ctx<'_>, link: LinkId, sid: Sid, touched: &[u8]) {
        let space = session_pairs(touched).find(|(session, _)| *session == PingKey::DiskSpace.id());
        if let Some(room) = space.and_then(|(_, value)| DiskSpace::from_wire(value)) {
            ctx.replica.input(ctx.now, Input::LearnerDiskSpace { link, room });
        }
        if self.leader.is_some() {
            note_tree_limits(ctx, link, sid, touched);
            touch_all(ctx, touched);
        }
    }

    /// A leadership transfer has failed: handles the requests that learners forwarded meanwhile.
    pub(crate) fn release_held(&mut self, ctx: &mut Ctx<'_>) {
        for (link, sid, message) in std::mem::take(&mut self.held) {
            self.on_learner_message(ctx, link, sid, message);
        }
    }

    /// Passes on what an observer has sent. Its touched sessions are reported with those of this server's clients.
    fn relay(&mut self, ctx: &mut Ctx<'_>, from: LinkId, sid: Sid, message: Message, leader: LinkId) {
        let message = match message {
            Message::Request { session, cxid, opcode, body, auth, .. } => {
                if opcode == OpCode::Sync.wire() {
                    self.syncs.push_back((Requester::Learner(from), cxid));
                    ctx.replica.drive(|zab, out| zab.on_learner_sync(ctx.now.mono, from, out));
                }
                Message::Request { session, cxid, opcode, body, auth, observer: Some(sid) }
            }
            Message::Revalidate { body, .. } => {
                let Ok(session) = Reader::new(&body).i64() else { return };
                self.revalidations.push_back((SessionId(session), Requester::Learner(from)));
                Message::Revalidate { body, observer: Some(sid) }
            }
            Message::Ping { touched: Some(touched), .. } if !mutants::on(Mutant::ObserversTouchesLost) => {
                return touch_all(ctx, &touched);
            }
            _ => return,
        };
        ctx.peers.links.send(leader, &message);
    }
}

/// On a leader: takes the limits in a learner's PING, and sends it those of all voters if it has others.
fn note_tree_limits(ctx: &mut Ctx<'_>, link: LinkId, sid: Sid, ping: &[u8]) {
    let limit = reported(ping, PingKey::TreeLimit).map(|kb| kb << 10);
    let fit =
        session_pairs(ping).filter(|(key, _)| *key == PingKey::TreeLimit.id()).nth(1).map(|(_, fit)| fit);
    // A follower that is still joining does not know the tree's size, and may run out of memory before it does.
    let fit = Fit::from_wire(fit).judged(ctx.db.tree().memory_bytes(), limit, false);
    let voters = ctx.replica.zab().members().quorum().voters();
    let is_outdated = ctx.db.change_voter_limits(|limits| {
        limits.on_report(ctx.now.mono, sid, limit, fit);
        limits.on_follower_ping(ping, voters)
    });
    ctx.review_tree_limits();
    if is_outdated {
        let table = encode_session_pairs(ctx.db.voter_limits().pairs());
        ctx.replica.drive(|zab, out| zab.ping_with(ctx.now.mono, link, table, out));
    }
}

/// The sessions among the pairs of a PING or a REVALIDATE.
fn sessions_in(body: &[u8]) -> impl Iterator<Item = (SessionId, i32)> {
    session_pairs(body).filter(|(session, _)| !PingKey::is_reserved(*session))
}

/// The number that a learner has reported under this key.
fn reported(body: &[u8], key: PingKey) -> Option<u64> {
    let (_, number) = session_pairs(body).find(|(session, _)| *session == key.id())?;
    u64::try_from(number).ok()
}

/// Notes which sessions a learner serves, in case it falls silent.
fn note_sessions(ctx: &mut Ctx<'_>, link: LinkId, sid: Sid, message: &Message) {
    let now = ctx.now.mono;
    let (named, observer): (Vec<(SessionId, i32)>, _) = match message {
        Message::Ping { touched: Some(body), .. } => {
            note_report(ctx, link, sid, body);
            (sessions_in(body).filter(|(_, timeout_ms)| *timeout_ms != ABANDONED).collect(), None)
        }
        Message::Revalidate { body, observer } => (sessions_in(body).collect(), *observer),
        Message::Request { session, opcode, body, observer, .. }
            if *opcode == OpCode::CreateSession.wire() =>
        {
            (vec![(*session, Reader::new(body).i32().unwrap_or_default())], *observer)
        }
        _ => return,
    };
    let expiry_delay = ctx.sessions.expiry_delay();
    if observer.is_some() {
        expiry_delay.on_observer_request(now, link);
    }
    for (session, timeout_ms) in named {
        expiry_delay.on_named(now, link, session, timeout_ms);
    }
}

fn note_report(ctx: &mut Ctx<'_>, link: LinkId, learner: Sid, body: &[u8]) {
    let now = ctx.now.mono;
    let zab = ctx.replica.zab();
    let Some(last) = zab.last_report(link) else {
        if mutants::on(Mutant::JoiningRenewsSessions) {
            ctx.sessions.renew_global(ctx.now);
        }
        return;
    };
    let since_renewal_ms = reported(body, PingKey::EarlierRenewal).unwrap_or(0);
    let report = Report {
        learner,
        asked_at: last.asked_at,
        has_lease: last.has_lease,
        service_ms: reported(body, PingKey::ServiceTime),
        earlier_renewal: Millis(now.0.saturating_sub(since_renewal_ms)),
    };
    let quorum = zab.members().quorum();
    let is_majority =
        |members: &BTreeSet<Sid>| !quorum.decides_alone() && quorum.is_quorum(members.iter().copied());
    ctx.sessions.expiry_delay().on_report(now, link, &report, is_majority);
}

fn touch_all(ctx: &mut Ctx<'_>, touched: &[u8]) {
    for (session, timeout_ms) in sessions_in(touched) {
        if timeout_ms == ABANDONED {
            ctx.sessions.on_abandoned(ctx.now, session);
        } else {
            ctx.sessions.touch(session, SessionScope::Global, timeout_ms, ctx.now.mono);
        }
    }
}

/// Tells a learner whether a session may be resumed, or returns that for a client of this server.
pub(super) fn answer_revalidation(
    ctx: &mut Ctx<'_>,
    requester: Requester,
    session: SessionId,
    valid: bool,
) -> Option<Answer> {
    let link = match requester {
        Requester::Client(conn) => return Some(Answer::Session(conn, valid)),
        Requester::Learner(link) => link,
    };
    let mut answer = Vec::with_capacity(9);
    jute::put_i64(&mut answer, session.0);
    jute::put_bool(&mut answer, valid);
    ctx.peers.links.send(link, &Message::Revalidate { body: answer.into(), observer: None });
    None
}
