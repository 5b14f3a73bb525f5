//! The write path: a leader turns requests into txns and proposes them, and a learner forwards them to its leader. Syncs and
//! session checks take the same way.
//!
//! It knows connections only by id. What a client must be told is returned as an `Answer`.

mod expiry;
mod forwarded;
mod moves;
mod reconfig;

pub(crate) use moves::SessionMove;

use crate::keeper;
use crate::pipeline::prepare::Job;
use crate::pipeline::{Prepare, WriteRequest};
use crate::server::common::{Action, AfterFrame, Level, SessionScope, Settings, shown_path};
use crate::server::database::Database;
use crate::server::metrics::Metrics;
use crate::server::peers::Peers;
use crate::server::replica::Replica;
use crate::server::sessions::Sessions;
use crate::tree::ExceededLimit;
use crate::zab::{Message, Proposal, Service, encode_session_pairs};
use bytes::Bytes;
use expiry::Expiry;
use std::collections::{BTreeMap, VecDeque};
use zkctl_proto::ids::{ConnId, LinkId, SessionId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::time::{Millis, Now};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::quorum::AuthInfo;
use zkctl_proto::wire::request::path_of;
use zkctl_proto::zxid::Zxid;

/// How often exceeded quotas are reported, in milliseconds.
const QUOTA_REPORT_MS: u64 = 60 * 1000;

const NO_LEADER: &str = "this server has no leader";

/// The parts that the write path and its callers work with, borrowed for one call.
pub(crate) struct Ctx<'a> {
    pub(crate) now: Now,
    pub(crate) out: &'a mut Vec<Action>,
    pub(crate) settings: &'a Settings,
    pub(crate) metrics: &'a mut Metrics,
    pub(crate) replica: &'a mut Replica,
    pub(crate) db: &'a mut Database,
    pub(crate) peers: &'a mut Peers,
    pub(crate) sessions: &'a mut Sessions,
}

impl Ctx<'_> {
    /// Whether writes must be refused because disks are full.
    pub(crate) fn refuses_writes(&self) -> bool {
        self.db.refuses_writes(self.replica.zab())
    }

    /// Logs a line about a client. Beyond the rate limit of its `kind` it is a debug line.
    pub(crate) fn log(&mut self, level: Level, kind: &'static str, text: impl Fn() -> String) {
        match self.sessions.log().line(self.now.mono, level, kind, &text) {
            Some(line) => self.out.push(line),
            None => self.metrics.debug(text),
        }
    }

    /// On a leader: finds out which voter's limit applies to the tree.
    pub(crate) fn review_tree_limits(&mut self) {
        let (now, quorum) = (self.now.mono, self.replica.zab().members().quorum());
        let (limit, fit) = (self.db.budget().tree_max(), self.db.fit());
        self.db.change_voter_limits(|limits| {
            limits.on_report(now, self.settings.me, limit, fit);
            limits.retain(quorum.voters());
        });
        let is_connected = |sid| sid == self.settings.me || self.replica.zab().has_follower(sid);
        self.db.review_undersized(now, quorum, is_connected, self.settings.tick_ms);
    }

    fn report_refused_growth(&mut self, request: &WriteRequest<'_>) {
        self.db.warn_of_memory(self.now.mono, true, self.out);
        let WriteRequest { session, op, body, identities, .. } = *request;
        let limit = self.db.describe_tree_limit();
        self.log(Level::Warn, "growth", || {
            let address =
                identities.iter().find(|it| it.scheme == "ip").map_or("of unknown address", |it| &it.id);
            let (path, len) = (shown_path(path_of(op, body).unwrap_or("/")), body.len());
            format!(
                "refused a {} of {path} ({len} bytes) from client {address}, session {session}: {limit}",
                op.name()
            )
        });
    }

    /// On a learner: sends a request to the leader.
    pub(crate) fn forward(
        &mut self,
        (session, cxid, opcode): (SessionId, i32, i32),
        body: Bytes,
        auth: Bytes,
    ) -> AfterFrame {
        let Some(link) = self.replica.leader_link() else { return AfterFrame::Close(NO_LEADER) };
        self.peers.links.send(link, &Message::Request { session, cxid, opcode, body, auth, observer: None });
        AfterFrame::KeepOpen
    }

    /// The zxid for the header of a reply.
    pub(crate) fn last_zxid(&self) -> i64 {
        self.db.tree().last_zxid().wire()
    }

    /// The zxid of the next txn. If the epoch has none left, it ends.
    fn next_zxid(&mut self) -> Option<Zxid> {
        self.replica.drive(|zab, out| {
            let next = zab.next_zxid(self.now.mono);
            if next.is_none() {
                zab.end_epoch(self.now.mono, out);
            }
            next
        })
    }

    /// Proposes a prepared txn, which must carry the zxid that Zab gave for it.
    fn broadcast(&mut self, zxid: Zxid, bytes: Vec<u8>) {
        self.metrics.tally().proposal.record(bytes.len());
        self.metrics.tally().proposals += 1;
        let bytes = self.replica.txn_blocks().store(bytes);
        self.replica.drive(|zab, out| zab.propose(self.now.mono, Proposal { zxid, bytes }, out));
    }
}

/// The outcome of a request that is not answered by a txn.
pub(crate) enum Answer {
    /// The sync with this xid is complete.
    Sync(ConnId, i32),
    /// Whether the client may resume its session.
    Session(ConnId, bool),
    /// The leader has refused these writes: pairs of session and cxid.
    Refused(Bytes),
}

/// Who waits for the outcome of a sync or a session check.
#[derive(Clone, Copy)]
enum Requester {
    Client(ConnId),
    /// A learner of this server, for one of its clients.
    Learner(LinkId),
}

/// A reply that is sent only after a quorum has confirmed that this server still leads.
enum PendingReply {
    /// To a sync of one of this server's clients.
    Sync(ConnId, i32),
    /// To a request to resume, at server `owner`, a session that is unknown here or closing.
    Session { requester: Requester, owner: Sid, session: SessionId, timeout_ms: i32 },
    /// To a request to resume a session that has been given to the requester's server.
    Resumed { requester: Requester, session: SessionId },
}

/// State that only a leader or a standalone server has.
struct Leader {
    prepare: Prepare,
    expiry: Expiry,
    began: Millis,
    /// Exceeded quotas are not reported before this time.
    next_quota_report: Millis,
    /// The last limit that a write has exceeded, until it is reported.
    exceeded: Option<ExceededLimit>,
    /// By leadership check (`Zab::check_leadership`): the replies that are sent once it has succeeded.
    pending_replies: BTreeMap<u64, PendingReply>,
}

/// Requests that wait for the present leader. The state is dropped when the leader changes.
#[derive(Default)]
pub(crate) struct WritePath {
    leader: Option<Leader>,
    /// Syncs sent to the leader. Its answers carry no id; they come in the same order.
    syncs: VecDeque<(Requester, i32)>,
    /// Sessions about which the leader was asked (REVALIDATE), in this order.
    revalidations: VecDeque<(SessionId, Requester)>,
    /// Requests that learners have forwarded during a leadership transfer.
    held: Vec<(LinkId, Sid, Message)>,
    /// The identities of the last forwarded write, encoded and decoded. Most writes have those of the one before.
    last_identities: (Bytes, Vec<AuthInfo>),
}

impl WritePath {
    /// This server has become the leader, or serves standalone.
    pub(crate) fn lead(&mut self, now: Now, settings: &Settings, db: &Database) {
        assert_eq!(self.waiting(), [0; 3], "no request waits for an earlier leader");
        self.leader = Some(Leader {
            prepare: Prepare::new(settings.rules.clone(), settings.seed, db.tree())
                .with_limits(settings.txn_max, settings.enforce_quota),
            exceeded: None,
            expiry: Expiry::new(now.mono, &settings.expiry),
            began: now.mono,
            next_quota_report: now.mono,
            pending_replies: BTreeMap::new(),
        });
    }

    pub(crate) fn leading_since(&self) -> Option<Millis> {
        self.leader.as_ref().map(|leader| leader.began)
    }

    /// How many requests wait: for a leadership check, as syncs for the leader, and as session checks for the leader.
    pub(crate) fn waiting(&self) -> [usize; 3] {
        [self.pending_replies().count(), self.syncs.len(), self.revalidations.len()]
    }

    /// The number of syncs of this server's clients that wait for a leadership check.
    pub(crate) fn pending_syncs(&self) -> usize {
        self.pending_replies().filter(|reply| matches!(reply, PendingReply::Sync(..))).count()
    }

    fn pending_replies(&self) -> impl Iterator<Item = &PendingReply> {
        self.leader.iter().flat_map(|leader| leader.pending_replies.values())
    }

    /// On a leader: turns a write request into a txn and proposes it.
    pub(crate) fn propose(&mut self, ctx: &mut Ctx<'_>, request: &WriteRequest<'_>) -> AfterFrame {
        self.propose_as(ctx, request, false)
    }

    /// Like `propose`. With `is_keeper_multi`, the request is a multi that may hold ClickHouse Keeper's writes.
    pub(crate) fn propose_as(
        &mut self,
        ctx: &mut Ctx<'_>,
        request: &WriteRequest<'_>,
        is_keeper_multi: bool,
    ) -> AfterFrame {
        let Some(zxid) = ctx.next_zxid() else {
            return AfterFrame::Close("the zxids of this epoch are used up, and a new epoch begins");
        };
        let members =
            (request.op == OpCode::Reconfig).then(|| reconfig::requested_members(ctx, request, zxid));
        let (Some(Leader { prepare, exceeded, .. }), Some(tracker)) =
            (&mut self.leader, ctx.sessions.global_mut())
        else {
            return AfterFrame::Close("this server does not lead");
        };
        prepare.limit_tree(ctx.db.tree_limit(), ctx.db.tree());
        let bytes = match members {
            None if is_keeper_multi => {
                let write =
                    |job: &mut Job<'_>, out: &mut Vec<u8>| keeper::prepare_multi(job, request.body, out);
                prepare.run(ctx.db.tree(), tracker, request, zxid, ctx.now, write)
            }
            None => prepare.prepare(ctx.db.tree(), tracker, request, zxid, ctx.now),
            Some(members) => {
                let members = members.as_deref().map_err(|error| *error);
                prepare.prepare_reconfig(ctx.db.tree(), tracker, request, zxid, ctx.now, members)
            }
        };
        if let Some(limit) = prepare.take_exceeded_limit() {
            if let Some(namespaces) = ctx.metrics.namespaces().filter(|_| limit.limit.is_hard()) {
                namespaces.on_quota_error(&limit.path);
            }
            *exceeded = Some(limit);
        }
        if prepare.take_refused_growth() {
            ctx.report_refused_growth(request);
        }
        ctx.broadcast(zxid, bytes);
        AfterFrame::KeepOpen
    }

    /// What the ACLs of the last proposed request have cost beyond the ordinary, in comparisons of two ids.
    pub(crate) fn take_acl_cost(&mut self) -> usize {
        self.leader.as_mut().map_or(0, |leader| leader.prepare.take_acl_cost())
    }

    /// On a learner: forwards a request. On a leader: proposes it without identities, as suits the requests of a session
    /// itself.
    pub(crate) fn submit(
        &mut self,
        ctx: &mut Ctx<'_>,
        (session, cxid, op): (SessionId, i32, OpCode),
        body: Bytes,
        auth: Bytes,
    ) -> AfterFrame {
        if self.leader.is_some() {
            let owner = ctx.settings.me;
            return self
                .propose(ctx, &WriteRequest { session, cxid, op, body: &body, identities: &[], owner });
        }
        ctx.forward((session, cxid, op.wire()), body, auth)
    }

    /// Submits a client's sync. `Answer::Sync` follows.
    pub(crate) fn sync(
        &mut self,
        ctx: &mut Ctx<'_>,
        (conn, session, xid): (ConnId, SessionId, i32),
        body: &[u8],
        auth: &Bytes,
    ) -> AfterFrame {
        if self.leader.is_some() {
            return self.check_leadership(ctx, PendingReply::Sync(conn, xid));
        }
        if ctx.replica.service() == Service::Changing {
            return AfterFrame::KeepOpen;
        }
        if ctx.replica.has_leader() {
            self.syncs.push_back((Requester::Client(conn), xid));
        }
        self.submit(ctx, (session, xid, OpCode::Sync), Bytes::copy_from_slice(body), auth.clone())
    }

    /// Checks whether a client may resume its session on this server. `Err` if that is not known at once: unless the connection
    /// is to be closed, `Answer::Session` or the session's closeSession follows.
    pub(crate) fn revalidate(
        &mut self,
        ctx: &mut Ctx<'_>,
        conn: ConnId,
        session: SessionId,
        timeout_ms: i32,
    ) -> Result<bool, AfterFrame> {
        let (requester, owner) = (Requester::Client(conn), ctx.settings.me);
        if self.leader.is_none() {
            let link = ctx.replica.leader_link().ok_or(AfterFrame::Close(NO_LEADER))?;
            self.revalidations.push_back((session, requester));
            let body = encode_session_pairs([(session, timeout_ms)]);
            ctx.peers.links.send(link, &Message::Revalidate { body, observer: None });
            Err(AfterFrame::KeepOpen)
        } else if ctx.replica.service() != Service::Standalone {
            ctx.sessions.expiry_delay().on_own_session(session);
            Err(self.resume(ctx, requester, owner, (session, timeout_ms)))
        } else if ctx.sessions.claim(ctx.now, session, timeout_ms, owner) {
            Ok(true)
        } else if ctx.sessions.global().is_some_and(|tracker| tracker.is_tracked(session)) {
            // The session is closing. The client is answered when its closeSession is applied.
            Err(AfterFrame::KeepOpen)
        } else {
            Ok(false)
        }
    }

    /// Keeps a reply until a quorum has confirmed that this server still leads, and everything proposed so far is applied.
    fn check_leadership(&mut self, ctx: &mut Ctx<'_>, reply: PendingReply) -> AfterFrame {
        if let Some(leader) = &mut self.leader
            && let Some(id) = ctx.replica.drive(|zab, out| zab.check_leadership(ctx.now.mono, out))
        {
            leader.pending_replies.insert(id, reply);
            return AfterFrame::KeepOpen;
        }
        AfterFrame::Close("this server no longer leads")
    }

    pub(crate) fn on_leadership_confirmed(&mut self, ctx: &mut Ctx<'_>, id: u64) -> Option<Answer> {
        match self.leader.as_mut()?.pending_replies.remove(&id)? {
            PendingReply::Sync(conn, xid) => Some(Answer::Sync(conn, xid)),
            PendingReply::Session { requester, owner, session, timeout_ms } => {
                let valid = ctx.sessions.claim(ctx.now, session, timeout_ms, owner);
                forwarded::answer_revalidation(ctx, requester, session, valid)
            }
            PendingReply::Resumed { requester, session } => {
                let timeout_ms = ctx.db.sessions().timeout_ms(session);
                let is_closing = ctx.sessions.global().is_some_and(|all| !all.is_alive(session));
                if timeout_ms.is_some() && mutant!(is_closing, ExpiredResumeConfirmed => false) {
                    // It has expired meanwhile. That is certain only when its closeSession is committed.
                    self.check_leadership(ctx, PendingReply::Resumed { requester, session });
                    return None;
                }
                // The client could not ping while it waited.
                timeout_ms
                    .iter()
                    .for_each(|ms| ctx.sessions.touch(session, SessionScope::Global, *ms, ctx.now.mono));
                let is_valid = mutant!(timeout_ms.is_some(), ExpiredSessionTakenUp => true);
                forwarded::answer_revalidation(ctx, requester, session, is_valid)
            }
        }
    }

    /// A txn is applied. Warns if a write has exceeded a quota, at most every `QUOTA_REPORT_MS`.
    pub(crate) fn on_applied(&mut self, ctx: &mut Ctx<'_>, zxid: Zxid) {
        let Some(leader) = &mut self.leader else { return };
        leader.prepare.committed(zxid);
        if ctx.now.mono >= leader.next_quota_report
            && let Some(exceeded) = leader.exceeded.take()
        {
            leader.next_quota_report = ctx.now.mono + QUOTA_REPORT_MS;
            ctx.out.push(Action::Log(Level::Warn, exceeded.to_string()));
        }
    }

    /// Has the sessions closed whose clients left before their closeSession was decided, once a leader accepts writes.
    pub(crate) fn submit_pending_closes(&mut self, ctx: &mut Ctx<'_>) {
        let is_due = ctx.sessions.pending_close_count() > 0 && ctx.replica.has_leader();
        if is_due && !ctx.replica.holds_writes() && !ctx.refuses_writes() {
            for (session, cxid) in ctx.sessions.take_unsubmitted_closes(ctx.db.sessions()) {
                self.submit(ctx, (session, cxid, OpCode::CloseSession), Bytes::new(), Bytes::new());
            }
        }
    }

    pub(crate) fn expire_sessions(&mut self, ctx: &mut Ctx<'_>) {
        for session in ctx.sessions.expire_global(ctx.now, ctx.db.tree(), ctx.replica, ctx.metrics, ctx.out) {
            self.submit(ctx, (session, 0, OpCode::CloseSession), Bytes::new(), Bytes::new());
        }
    }
}
