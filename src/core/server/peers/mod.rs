//! The other servers: the links to them, what arrives on these, and the data that learners are sent to catch up.
//!
//! Turns events of sockets into inputs of Zab. Deliberately absent: what a message means (`zab`).

mod authentication;
mod inbound;
mod kerberos;
mod links;
mod queued_messages;
mod transfers;

use crate::server::common::{Action, Level, PeerPort, RareWarning, Settings, closed_text};
use crate::server::database::{Database, SnapshotPiece};
use crate::server::metrics::Metrics;
use crate::server::replica::Replica;
use crate::zab::{Input, LearnerPort, Zab};
use inbound::Inbound;
use kerberos::PeerKerberos;
use links::{LinkKind, Links};
use std::net::IpAddr;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::jute::Error;
use zkctl_proto::limits;
use zkctl_proto::time::Now;
use zkctl_proto::wire::vote::Notification;
use zkctl_proto::zxid::Zxid;

/// The parts that `Peers` works with, borrowed for one call.
pub(crate) struct PeerCtx<'a> {
    pub(crate) now: Now,
    pub(crate) out: &'a mut Vec<Action>,
    pub(crate) settings: &'a Settings,
    pub(crate) metrics: &'a mut Metrics,
    pub(crate) replica: &'a mut Replica,
    pub(crate) db: &'a mut Database,
}

impl PeerCtx<'_> {
    fn input(&mut self, input: impl Into<Option<Input>>) {
        if let Some(input) = input.into() {
            self.replica.input(self.now, input);
        }
    }
}

pub(crate) struct Peers {
    pub(crate) links: Links,
    /// About quorum links closed because of what arrived on them.
    quorum_warning: RareWarning,
    /// About txns that are larger than this server's `jute.maxbuffer` allows.
    size_warning: RareWarning,
}

impl Peers {
    pub(crate) fn new(settings: &Settings) -> Peers {
        let mut links = Links::new(settings.me, settings.peer_logins.clone());
        links.kerberos = PeerKerberos::new(&settings.kerberos).map(Box::new);
        Peers {
            links,
            quorum_warning: RareWarning::new(limits::LINK_WARNING_MS),
            size_warning: RareWarning::new(limits::LINK_WARNING_MS),
        }
    }

    pub(crate) fn is_quorum_link(&self, link: LinkId) -> bool {
        self.links.get(link).is_some_and(|entry| matches!(entry.kind, LinkKind::Quorum))
    }

    /// Dials the election port of `peer`. With `replaces`, an established link on which nothing arrives is closed first.
    pub(crate) fn connect(&mut self, ctx: &mut PeerCtx<'_>, peer: Sid, replaces: bool) {
        if replaces {
            self.links.close_unanswered(ctx.now.mono, peer, ctx.out);
        }
        self.links.connect(ctx.replica.zab().members(), peer, ctx.out);
    }

    pub(crate) fn dial(&mut self, ctx: &mut PeerCtx<'_>, source: Sid, port: LearnerPort) {
        if !self.links.dial_source(ctx.replica.zab().members(), source, port, ctx.out) {
            ctx.input(Input::DialFailed(source));
        }
    }

    /// Closes a quorum link after its queued bytes are sent.
    pub(crate) fn close(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId) {
        if let Some(cursor) = self.links.close(link, ctx.out) {
            ctx.db.close_cursor(cursor);
        }
    }

    pub(crate) fn on_accepted(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId, port: PeerPort, from: IpAddr) {
        let input = self.links.on_accepted(ctx.now.mono, link, port, from, ctx.out);
        ctx.input(input);
    }

    pub(crate) fn on_dialled(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId) {
        self.debug(ctx, link, "was established");
        let input = self.links.on_dialled(ctx.replica.zab().members(), link, ctx.out);
        ctx.input(input);
    }

    pub(crate) fn on_dial_failed(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId, refused: bool) {
        self.debug(ctx, link, if refused { "was refused" } else { "failed" });
        let input = self.links.on_dial_failed(link, refused);
        ctx.input(input);
    }

    pub(crate) fn on_closed(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId) {
        self.debug(ctx, link, "ended");
        let (input, cursor) = self.links.on_closed(link);
        if let Some(cursor) = cursor {
            ctx.db.close_cursor(cursor);
        }
        ctx.input(input);
    }

    /// Logs what happened to a link, which helps to explain a slow election.
    fn debug(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId, what: &str) {
        if let Some(entry) = self.links.get_mut(link) {
            ctx.metrics.debug_now(ctx.out, || format!("{} {what}", entry.kind));
        }
    }

    /// Handles bytes from a peer. Those of a quorum link are returned for `receive_next`, because Zab's actions must be
    /// executed between two messages.
    pub(crate) fn on_bytes<'a>(
        &mut self,
        ctx: &mut PeerCtx<'_>,
        link: LinkId,
        mut bytes: &'a [u8],
    ) -> Option<Inbound<'a>> {
        let entry = self.links.get_mut(link)?;
        if entry.kind != LinkKind::Quorum || !entry.login.is_over() {
            entry.inbound.extend_from_slice(std::mem::take(&mut bytes));
        }
        match (entry.kind, self.links.log_in(link, ctx.out)) {
            (LinkKind::Quorum, Err(reason)) => self.refuse_quorum_link(ctx, link, reason),
            (_, Err(reason)) => self.links.refuse(ctx.now.mono, link, reason, ctx.out),
            (_, Ok(false)) | (LinkKind::QuorumDialling(_), _) => {}
            (LinkKind::Quorum, Ok(true)) => {
                ctx.replica.drive(|zab, _| zab.on_bytes(ctx.now.mono, link));
                let held = std::mem::take(&mut self.links.get_mut(link)?.inbound);
                return Some(Inbound::new(link, held, bytes));
            }
            (_, Ok(true)) => {
                let (members, mut inputs) = (ctx.replica.zab().members(), Vec::new());
                self.links.on_election_bytes(ctx.now.mono, members, link, ctx.out, &mut inputs);
                for input in inputs {
                    if let Input::Notified { from, notification } = &input {
                        ctx.metrics.debug_now(ctx.out, || vote_text(ctx.replica.zab(), *from, notification));
                    }
                    ctx.input(input);
                }
            }
        }
        None
    }

    /// Passes the next message to Zab, after the SNAP stream that may precede it. False if there is none, or the link is
    /// closed.
    pub(crate) fn receive_next(&mut self, ctx: &mut PeerCtx<'_>, inbound: &mut Inbound<'_>) -> bool {
        match self.decode_next(ctx, inbound) {
            Ok(true) => return true,
            Err(reason) => self.refuse_quorum_link(ctx, inbound.link, &reason),
            Ok(false) => {
                if let Some(entry) = self.links.get_mut(inbound.link) {
                    entry.inbound = inbound.take_rest();
                }
            }
        }
        false
    }

    fn decode_next(&mut self, ctx: &mut PeerCtx<'_>, inbound: &mut Inbound<'_>) -> Result<bool, String> {
        let link = inbound.link;
        let Some(entry) = self.links.get_mut(link) else { return Ok(false) };
        while let Some(snapshot) = &mut entry.receiving {
            match snapshot.push(ctx.db, inbound.joined()).map_err(|why| format!("SNAP: {why}"))? {
                SnapshotPiece::Nothing => return Ok(false),
                SnapshotPiece::Znodes(n) => {
                    inbound.advance(n);
                    ctx.input(Input::SnapshotProgress(link));
                }
                SnapshotPiece::LastZnodes(n) => inbound.advance(n),
                SnapshotPiece::Signature(n) => {
                    inbound.advance(n);
                    if let Some(snapshot) = entry.receiving.take() {
                        ctx.db.install(snapshot, ctx.replica.zab(), &ctx.settings.conf, ctx.out);
                    }
                    ctx.input(Input::SnapshotLoaded {
                        link,
                        members_version: ctx.db.tree().config_version(),
                    });
                }
            }
        }
        let own_max = ctx.settings.txn_max.max(limits::PEER_MESSAGE_BYTES_MIN);
        // A leader with a higher `jute.maxbuffer` has the txn in its history. A learner that refused it could never join again.
        let is_from_leader = entry.from.is_none();
        let body_max = if is_from_leader { limits::RECORD_BYTES_MAX } else { own_max };
        match inbound.next(body_max, ctx.replica.txn_blocks()) {
            Ok((message, n)) => {
                if n > own_max && is_from_leader {
                    self.warn_of_size(ctx, n);
                }
                if ctx.replica.leader_link() == Some(link) {
                    ctx.metrics.on_leader_message(ctx.now, ctx.replica.zab(), &message);
                }
                ctx.input(Input::Received { link, message });
                Ok(true)
            }
            Err(Error::Short(_)) => Ok(false),
            Err(Error::Length(len)) if len > 0 && !is_from_leader => Err(format!(
                "unreasonable length {len}; if the sender is a server forwarding a large write, set the \
                 same jute.maxbuffer on all servers"
            )),
            Err(e) => Err(e.to_string()),
        }
    }

    fn warn_of_size(&mut self, ctx: &mut PeerCtx<'_>, bytes: usize) {
        if self.size_warning.admit(ctx.now.mono).is_some() {
            let text = format!(
                "the leader has sent a transaction of {bytes} bytes, which is too large for this server's \
                 jute.maxbuffer={}. The transaction is accepted, but this server refuses such writes from \
                 its own clients. Set the same jute.maxbuffer on all servers",
                ctx.settings.frame_max
            );
            ctx.out.push(Action::Log(Level::Warn, text));
        }
    }

    /// Prepares for the SNAP stream that follows on this link. Only Zab may ask for that: an unauthenticated peer may send SNAP
    /// too.
    pub(crate) fn begin_receiving(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId, zxid: Zxid) {
        if let Some(entry) = self.links.get_mut(link) {
            entry.receiving = Some(ctx.db.begin_incoming(zxid, ctx.settings.seed));
        }
    }

    /// Closes a quorum link because of what has arrived on it, with a warning.
    fn refuse_quorum_link(&mut self, ctx: &mut PeerCtx<'_>, link: LinkId, reason: &str) {
        let Some(entry) = self.links.get_mut(link) else { return };
        if let Some(more) = self.quorum_warning.admit(ctx.now.mono) {
            ctx.out.push(Action::Log(Level::Warn, closed_text(entry.from, "quorum", reason, more)));
        }
        self.close(ctx, link);
        ctx.input(Input::LinkDown(link));
    }
}

/// What a server has said in a notification, and why that does not count if so.
fn vote_text(zab: &Zab, sid: Sid, n: &Notification) -> String {
    let ignored = zab.why_ignored(sid, n).map(|why| format!("; the vote is ignored: {why}"));
    format!(
        "server {sid} is {} and votes for server {} with zxid {:#x} in round {}{}",
        n.state.text(),
        n.leader,
        n.zxid,
        n.round,
        ignored.unwrap_or_default()
    )
}
