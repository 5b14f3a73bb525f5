//! How a server votes whose database is a copy (`storage::file_copy`).
//!
//! A copy may lack writes that its server has acknowledged, so a quorum that includes it need not hold all committed writes. The copy
//! therefore waits until every voter has shown how far its database reaches, which a voter does while it looks for a leader. From
//! then on, no leader counts on what the copy's server acknowledged or promised earlier.
//!
//! - If the copy has the latest history shown, it is as complete as any database, and becomes a trusted one.
//! - Otherwise the copy never leads, and supports only a candidate that has the latest history shown. It repeats the votes of the
//!   present round, and proposes no candidate: a candidate that has died would keep the other voters from electing another one.
//!
//! Voters with empty databases do not elect one of their own while a copy with txns waits.

use super::{Election, ElectionAction, ElectionCtx};
use crate::zab::members::Members;
use crate::zab::votes::Vote;
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::ids::Sid;
use zkctl_proto::wire::vote::{Notification, PeerState};
use zkctl_proto::zxid::{Epoch, Zxid};

/// The epoch and the last zxid of a history, in the order of votes.
type Reach = (i64, i64);

/// A copy counts with the epoch of its last txn.
fn reach_of_copy(last: Zxid) -> Reach {
    (last.epoch().0.into(), last.wire())
}

/// What a copy sends while it supports no candidate. No server counts a vote with zxid -1. The last zxid is sent inverted in the place
/// of the epoch, which is negative then, and so lower than that of any real vote.
pub(super) fn announcement(me: Sid, last: Zxid) -> Vote {
    Vote { epoch: !last.wire(), zxid: -1, leader: me }
}

#[derive(Clone, Copy, Debug)]
struct ShownDatabase {
    reach: Reach,
    /// Otherwise `reach` is that of the voter's candidate, whose history is no earlier than the voter's own.
    is_own: bool,
    /// It is a copy or an empty disk.
    may_lack_writes: bool,
}

impl ShownDatabase {
    /// `None` if the notification shows no intact database, copy or empty disk.
    fn of(from: Sid, n: &Notification) -> Option<ShownDatabase> {
        let is_own = n.leader == from;
        if n.state != PeerState::Looking {
            None
        } else if n.zkctl && n.is_new {
            Some(ShownDatabase { reach: (0, 0), is_own: true, may_lack_writes: true })
        } else if n.zxid >= 0 {
            Some(ShownDatabase { reach: (n.peer_epoch, n.zxid), is_own, may_lack_writes: false })
        } else if n.zkctl && n.zxid == -1 && is_own {
            let reach = reach_of_copy(Zxid::from_wire(!n.peer_epoch)?);
            Some(ShownDatabase { reach, is_own, may_lack_writes: true })
        } else {
            None
        }
    }
}

/// What the other members have shown since this server started. An entry never becomes too old: whatever is committed after it, is
/// committed without the copy.
#[derive(Debug, Default)]
pub(super) struct ShownDatabases {
    by_sender: BTreeMap<Sid, ShownDatabase>,
    /// The members that have sent nothing on their present links.
    pub(super) new_links: BTreeSet<Sid>,
    /// The reachable voters whose last notification in this election has announced a copy with txns.
    pub(super) waiting_copies: BTreeSet<Sid>,
}

impl ShownDatabases {
    fn record(&mut self, from: Sid, n: &Notification) {
        let Some(shown) = ShownDatabase::of(from, n) else { return };
        if shown.is_own || self.by_sender.get(&from).is_none_or(|known| !known.is_own) {
            self.by_sender.insert(from, shown);
        }
    }

    fn reach(&self, voter: Sid) -> Option<Reach> {
        self.by_sender.get(&voter).map(|shown| shown.reach)
    }
}

impl Election {
    /// The last zxid of this server's database, if that is a copy and this server is a voter.
    pub(super) fn voting_copy(&self, members: &Members) -> Option<Zxid> {
        self.own_state.copy.filter(|_| self.is_voter(members))
    }

    /// Notes what a notification shows of its sender's database.
    ///
    /// An Apache server begins a link by repeating its last notification, which may be of an election long ago. So it is asked for
    /// another one: it answers every notification of an earlier round than its own.
    pub(super) fn note_shown(&mut self, ctx: &mut ElectionCtx<'_>, from: Sid, n: &Notification) {
        let has_txns = |shown: ShownDatabase| shown.may_lack_writes && shown.reach.1 > 0;
        if ctx.members.is_elector(from) && ShownDatabase::of(from, n).is_some_and(has_txns) {
            self.shown.waiting_copies.insert(from);
        } else {
            self.shown.waiting_copies.remove(&from);
        }
        let may_be_old = self.shown.new_links.remove(&from) && !n.zkctl;
        let Some(last) = self.own_state.copy.filter(|_| ctx.members.find(from).is_some()) else { return };
        if !may_be_old {
            self.shown.record(from, n);
        } else if self.looking && n.state == PeerState::Looking {
            let question = self.notification(PeerState::Looking, announcement(self.setup.me, last));
            let round = n.round.wrapping_sub(1);
            ctx.out.push(ElectionAction::Notify(from, Notification { round, ..question }));
        }
    }

    /// Whether this server and the candidate are both empty, and a copy with txns has not voted yet. The copy may need longer for that
    /// than an election waits for better votes.
    pub(super) fn waits_for_copy(&self, candidate_zxid: i64) -> bool {
        self.own_state.zxid == 0 && candidate_zxid == 0 && !self.shown.waiting_copies.is_empty()
    }

    /// The other voters whose writes an election can keep. A voter without weight cannot lead, just as an observer.
    fn other_candidates(&self, members: &Members) -> impl Iterator<Item = Sid> {
        let me = self.setup.me;
        members.known_candidates().into_iter().filter(move |sid| *sid != me)
    }

    /// The latest history of all voters, this copy included. `None` until every voter has shown its database.
    ///
    /// A voter that has entered a later epoch without some txns usually proves that those were never committed. But if the voters
    /// that may lack writes are a quorum, they may have committed the txns in a still later epoch, and have forgotten that. The highest
    /// zxid is kept then; its history has the committed txns of all others (`a_later_epoch_without_txns_does_not_outrank_two_copies`).
    fn latest_shown(&self, members: &Members) -> Option<Reach> {
        let mut latest = reach_of_copy(self.voting_copy(members).filter(|_| !members.is_outdated())?);
        let (mut highest_zxid, mut forgetful) = (latest.1, vec![self.setup.me]);
        for sid in self.other_candidates(members) {
            let shown = self.shown.by_sender.get(&sid)?;
            (latest, highest_zxid) = (latest.max(shown.reach), highest_zxid.max(shown.reach.1));
            forgetful.extend(shown.may_lack_writes.then_some(sid));
        }
        Some(if members.quorum().is_quorum(forgetful.into_iter()) {
            (latest.0, highest_zxid)
        } else {
            latest
        })
    }

    fn copy_may_support(&self, members: &Members, vote: Vote) -> bool {
        let has_latest = |latest| (vote.epoch, vote.zxid) >= latest;
        vote.leader != self.setup.me && self.latest_shown(members).is_some_and(has_latest)
    }

    /// Whether the elected leader may count this copy's promise.
    pub(crate) fn copy_supports_leader(&self, members: &Members) -> bool {
        self.copy_may_support(members, self.vote)
    }

    /// The voters that have not shown their databases. If all have: those that have shown a later history, and cannot lead now.
    pub(crate) fn awaited_by_copy(&self, members: &Members) -> Vec<Sid> {
        let others = self.other_candidates(members);
        let Some(latest) = self.latest_shown(members) else {
            return others.filter(|sid| self.shown.reach(*sid).is_none()).collect();
        };
        if self.own_state.copy.is_some_and(|last| last.wire() == latest.1) {
            return Vec::new();
        }
        let is_away = |sid: &Sid| self.unreachable.contains(sid) || self.heard.get(sid) != Some(&true);
        let is_awaited = |sid: &Sid| {
            self.shown
                .reach(*sid)
                .is_some_and(|reach| reach.1 == latest.1 && (reach < latest || is_away(sid)))
        };
        others.filter(is_awaited).collect()
    }

    /// Decides anew how this copy votes, by what the voters have shown and how they vote in this round.
    pub(crate) fn review_copy(&mut self, ctx: &mut ElectionCtx<'_>) {
        let Some(last) = self.voting_copy(ctx.members).filter(|_| self.looking) else { return };
        if let Some((epoch, zxid)) = self.latest_shown(ctx.members)
            && zxid == last.wire()
            && let Ok(epoch) = u32::try_from(epoch)
        {
            ctx.out.push(ElectionAction::CopyIsLatest(Epoch(epoch)));
        }
        let votes = self.votes.values().filter(|received| received.state == PeerState::Looking);
        let supported =
            votes.map(|received| received.vote).filter(|vote| self.copy_may_support(ctx.members, *vote));
        let vote = supported.max().unwrap_or(announcement(self.setup.me, last));
        if vote != self.vote {
            self.vote = vote;
            self.votes.remove(&self.setup.me);
            self.finalize_at = None;
            self.broadcast(ctx);
            self.count(ctx);
        }
    }
}
