//! Fast leader election: the voters agree on a leader by sending each other notifications.
//!
//! Holds one server's election: its round, its vote, and the votes received. Deliberately absent: links, the clock, and
//! what happens after the election (see `leader` and `learner`).
//!
//! The rules are those of Apache ZooKeeper's FastLeaderElection, with one exception: its fixed wait of 200 ms for better
//! votes ends early when all voters are known to run zkctl and no vote is missing. A vote is not missing if the voter
//! was unreachable in this round, or is an observer by its own member list.
//!
//! A follower can receive votes before it has noticed that the leader has failed. The follower keeps these votes for the coming
//! election, because waiting for the retransmission would add 200 ms to a failover.

mod copies;

use super::members::{MemberLists, Members};
use super::quorum::Majority;
use super::votes::{
    Appointment, NO_VOTE, ReceivedVote, Vote, observes_by_its_own_list, votes_by_unnamed_list,
};
use copies::ShownDatabases;
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;
use zkctl_proto::limits;
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::vote::{NOTIFICATION_VERSION, Notification, PeerState};
use zkctl_proto::zxid::{Epoch, Zxid};

/// How long to wait for a server to connect to us after it has closed the link that we opened, in milliseconds.
const UNANSWERED_MS: u64 = 10;

/// How soon a server without a vote gets another answer to the same notification, in milliseconds: less than the shortest
/// interval at which servers repeat theirs.
const ANSWER_AGAIN_MS: u64 = 100;

/// After this many elections in a row whose leader was still looking for a better one, the next waits for better votes.
const HASTY_ENDS_MAX: u32 = 2;

/// Whether `on_unanswered` has asked for an extra connection attempt in this interval, and whether it was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EarlyRedial {
    None,
    Due,
    Done,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ElectionAction {
    /// Send a notification to one server.
    Notify(Sid, Notification),
    /// Open a link to one server, unless there is one or an attempt is under way.
    Connect(Sid),
    /// Close the link to one server, on which nothing is received, and open another.
    Reconnect(Sid),
    /// The election is over, with this leader.
    Elected(Sid),
    /// All voters have reported empty disks, so an empty database may be trusted.
    AllVotersNew,
    /// No voter has a later history than this server's copy, so the copy may be trusted. Holds the latest epoch that a voter has entered.
    CopyIsLatest(Epoch),
}

#[derive(Clone, Debug)]
pub(super) struct Setup {
    pub(super) me: Sid,
    /// How long to wait for better votes at the end of an election (Apache ZooKeeper's `finalizeWait`), in milliseconds.
    pub(super) finalize_wait_ms: u64,
    /// Shortest and longest interval for repeating notifications, in milliseconds.
    pub(super) resend_ms: (u64, u64),
    /// As in `Config`. The leader is taken to have the same setting.
    pub(super) admits_unlisted: bool,
}

pub(super) struct ElectionCtx<'a> {
    pub(super) now: Millis,
    pub(super) members: &'a Members,
    pub(super) out: &'a mut Vec<ElectionAction>,
}

/// What this server's own vote is based on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OwnState {
    /// `currentEpoch`, or a later epoch of which there are txns in the log.
    pub(super) epoch: i64,
    /// The last zxid on disk; -1 if the database is not trusted.
    pub(super) zxid: i64,
    /// Whether this server has never had any data.
    pub(super) is_new: bool,
    /// The last zxid on disk, if the untrusted database is a copy (`copies`).
    pub(super) copy: Option<Zxid>,
    /// How long to let other candidates go first, in milliseconds: our disk has little space, or followers could not reach us.
    pub(super) yields_ms: u64,
}

#[derive(Debug)]
pub(super) struct Election {
    setup: Setup,
    round: i64,
    own_state: OwnState,
    vote: Vote,
    looking: bool,
    votes: BTreeMap<Sid, ReceivedVote>,
    established: BTreeMap<Sid, ReceivedVote>,
    unreachable: BTreeSet<Sid>,
    /// Voters by our member list that are observers by their own.
    known_observers: BTreeSet<Sid>,
    new_voters: BTreeSet<Sid>,
    shown: ShownDatabases,
    /// The voters heard from in this election, and whether each one has a complete database.
    heard: BTreeMap<Sid, bool>,
    /// Voters that have not answered, and when to give up their links: an unauthenticated peer can open a link in a
    /// voter's name, which displaces the voter's own.
    unanswered: BTreeMap<Sid, Millis>,
    zkctl: BTreeMap<Sid, bool>,
    /// The member lists that members with Apache ZooKeeper have sent.
    apache_lists: BTreeMap<Sid, MemberList>,
    /// The last notifications of voters that began to look for a leader before we did. They do not repeat them soon, so
    /// they are counted when our election begins.
    early_notifications: BTreeMap<Sid, Notification>,
    /// What servers without a vote have been answered, by sender and round, and when.
    answered: BTreeMap<(Sid, i64), (Vote, Millis)>,
    /// The leader that was elected last, and the voters that still support it, as far as we know.
    elected: Option<(Sid, BTreeSet<Sid>)>,
    ended_at: Millis,
    /// How many elections in a row have ended too early: the elected leader left at once.
    hasty_ends: u32,
    finalize_at: Option<Millis>,
    /// Until then this server does not propose itself (`OwnState::yields_ms`).
    yields_until: Option<Millis>,
    resend_at: Millis,
    /// When to try missing links again. This is separate from `resend_at`, which moves with every new vote: a server
    /// that begins rounds in quick succession would keep the others from connecting to each other.
    connect_at: Millis,
    early_redial: EarlyRedial,
    resend_every: u64,
}

/// Rounds wrap around, as in Apache ZooKeeper: any peer on the election port can name the last number.
pub(super) fn next_round(round: i64) -> i64 {
    round.wrapping_add(1)
}

impl Election {
    pub(super) fn new(setup: Setup) -> Election {
        let resend_every = setup.resend_ms.0;
        Election {
            setup,
            round: 0,
            own_state: OwnState { epoch: 0, zxid: 0, is_new: false, copy: None, yields_ms: 0 },
            yields_until: None,
            vote: NO_VOTE,
            looking: false,
            votes: BTreeMap::new(),
            established: BTreeMap::new(),
            unreachable: BTreeSet::new(),
            known_observers: BTreeSet::new(),
            new_voters: BTreeSet::new(),
            shown: ShownDatabases::default(),
            heard: BTreeMap::new(),
            unanswered: BTreeMap::new(),
            zkctl: BTreeMap::new(),
            apache_lists: BTreeMap::new(),
            early_notifications: BTreeMap::new(),
            answered: BTreeMap::new(),
            elected: None,
            ended_at: Millis(0),
            hasty_ends: 0,
            finalize_at: None,
            resend_at: Millis(0),
            connect_at: Millis(0),
            early_redial: EarlyRedial::None,
            resend_every,
        }
    }

    /// The round of the current or last election (Apache ZooKeeper's `logicalclock`).
    pub(super) fn round(&self) -> i64 {
        self.round
    }

    pub(super) fn has_apache_voter(&self, quorum: &Majority) -> bool {
        quorum.voters().iter().any(|sid| self.zkctl.get(sid) == Some(&false))
    }

    /// The list of an Apache server, if it differs from the `decided` one of a reconfig only by its version and client addresses.
    /// Without `reconfigEnabled`, that server cannot adopt a later version, and would restart its election whenever it hears of one.
    pub(super) fn equivalent_list_of(&self, sid: Sid, decided: &MemberList) -> Option<&MemberList> {
        self.apache_lists
            .get(&sid)
            .filter(|list| decided.is_from_reconfig() && list.is_same_but_for_clients(decided))
    }

    pub(super) fn is_zkctl(&self, sid: Sid) -> bool {
        self.zkctl.get(&sid) == Some(&true)
    }

    fn is_voter(&self, members: &Members) -> bool {
        members.is_elector(self.setup.me)
    }

    /// Whether `leader` is a voter by our member list and, as far as we know, by its own (Apache ZooKeeper's `validVoter`).
    /// While a voter is being converted to an observer, old votes for it still circulate, and could elect it.
    fn may_lead(&self, members: &Members, leader: Sid) -> bool {
        let is_us = leader == self.setup.me;
        let is_candidate = members.heard_quorum().unwrap_or(members.quorum()).may_lead(leader);
        // We cannot lead by lists that we have only heard of.
        let can_lead = !is_us || (members.quorum().may_lead(leader) && !members.is_outdated());
        is_candidate && can_lead && !self.known_observers.contains(&leader)
    }

    /// Whether we join this server if the others say that it leads. It may have lost its weight by a reconfig of which it does
    /// not know yet that it is decided. As in Apache, weight only matters for candidates.
    fn may_be_followed(&self, members: &Members, leader: Sid) -> bool {
        if leader == self.setup.me {
            return self.may_lead(members, leader);
        }
        let quorum = members.heard_quorum().unwrap_or(members.quorum());
        quorum.is_voter(leader) && !self.known_observers.contains(&leader)
    }

    /// Whether our candidate is another server that has not voted in this round. With equal member lists a majority
    /// elects it anyway, and looks again if it does not lead. With different ones the election could wait for it for
    /// ever.
    fn candidate_is_silent(&self, members: &Members) -> bool {
        self.is_voter(members)
            && self.vote.leader != self.setup.me
            && !self.votes.contains_key(&self.vote.leader)
    }

    /// Withdraws our vote and begins a new round. In the same round, servers that have taken over the vote would send
    /// it back to us.
    fn begin_round(&mut self, ctx: &mut ElectionCtx<'_>) {
        self.round = next_round(self.round);
        self.votes.clear();
        self.vote = self.own_vote(ctx.members);
        self.finalize_at = None;
        self.broadcast(ctx);
    }

    fn own_vote(&self, members: &Members) -> Vote {
        if let Some(last) = self.voting_copy(members) {
            return copies::announcement(self.setup.me, last);
        }
        if !self.may_lead(members, self.setup.me) {
            return NO_VOTE;
        }
        let epoch = mutant!(self.own_state.epoch, VoteIgnoresEpoch => 0);
        Vote { epoch, zxid: self.own_state.zxid, leader: self.setup.me }
    }

    /// The vote to begin a round with: for ourselves, or with zxid -1 while other candidates go first. No server counts
    /// zxid -1, not even Apache's.
    fn initial_vote(&self, members: &Members) -> Vote {
        let own = self.own_vote(members);
        if self.yields_until.is_some() { Vote { zxid: -1, ..own } } else { own }
    }

    /// The better of our vote and a received one. While other candidates go first and we have not voted for any, every
    /// candidate that has all our txns is better than none, whatever its id. A copy chooses in `review_copy`.
    fn better_vote(&self, members: &Members, mine: Vote, received: Vote) -> Vote {
        if self.voting_copy(members).is_some() {
            return mine;
        }
        let own = self.own_vote(members);
        if self.yields_until.is_some() && mine.zxid < 0 {
            let holds_all = (received.epoch, received.zxid) >= (own.epoch, own.zxid);
            return if holds_all { received } else { mine };
        }
        mine.max(received)
    }

    /// Proposes ourselves if the time for other candidates is over and we have not voted for any.
    fn stop_yielding(&mut self, ctx: &mut ElectionCtx<'_>) {
        if self.yields_until.is_none_or(|until| ctx.now < until) {
            return;
        }
        self.yields_until = None;
        if self.vote.zxid < 0 {
            self.vote = self.own_vote(ctx.members);
            self.broadcast(ctx);
        }
    }

    /// Whether this voter, in its last notification, was looking for a leader while we were not.
    pub(super) fn has_sent_looking(&self, voter: Sid) -> bool {
        self.early_notifications.contains_key(&voter)
    }

    pub(super) fn elected_already_leads(&self) -> bool {
        let Some((leader, _)) = &self.elected else { return false };
        let received = self.votes.get(leader).or(self.established.get(leader));
        received.is_some_and(|h| h.state == PeerState::Leading)
    }

    pub(super) fn begin(&mut self, ctx: &mut ElectionCtx<'_>, own_state: OwnState) {
        self.looking = true;
        let was_hasty = self.leader_left() && ctx.now < self.ended_at + self.setup.finalize_wait_ms;
        self.hasty_ends = if was_hasty { self.hasty_ends + 1 } else { 0 };
        self.round = next_round(self.round);
        self.own_state = own_state;
        let yields = own_state.yields_ms > 0 && self.is_voter(ctx.members) && own_state.zxid >= 0;
        self.yields_until = yields.then(|| ctx.now + own_state.yields_ms);
        self.vote = self.initial_vote(ctx.members);
        self.votes.clear();
        self.established.clear();
        self.unreachable.clear();
        self.new_voters.clear();
        self.heard.clear();
        self.shown.waiting_copies.clear();
        self.unanswered = self
            .others(ctx.members)
            .into_iter()
            .map(|sid| (sid, ctx.now + limits::ELECTION_ANSWER_MS))
            .collect();
        self.elected = None;
        self.finalize_at = None;
        self.resend_every = self.setup.resend_ms.0;
        self.early_redial = EarlyRedial::None;
        self.connect(ctx);
        self.broadcast(ctx);
        self.check_all_new(ctx);
        for (from, n) in std::mem::take(&mut self.early_notifications) {
            if self.looking && n.round >= self.round {
                self.on_looking(ctx, from, &n);
            }
        }
        self.review_copy(ctx);
        self.count(ctx);
    }

    /// Adopts the successor that a leader has named as the election's result. All voters are taken to support it.
    pub(super) fn appoint(&mut self, members: &Members, appointment: &Appointment) {
        self.end();
        self.round = appointment.round;
        self.vote = appointment.vote();
        self.votes.clear();
        self.established.clear();
        self.unreachable.clear();
        self.early_notifications.clear();
        self.elected = Some((appointment.leader, members.electors()));
    }

    pub(super) fn end(&mut self) {
        self.looking = false;
        self.finalize_at = None;
    }

    /// Our database has become trusted during the election, so we can vote for ourselves.
    pub(super) fn trusted(&mut self, ctx: &mut ElectionCtx<'_>, own_state: OwnState) {
        let before = std::mem::replace(&mut self.own_state, own_state);
        if self.looking {
            // The vote of a new server proposes no candidate, but may have the epoch of a deleted database.
            let so_far = if before.is_new && self.vote.zxid < 0 { NO_VOTE } else { self.vote };
            self.vote = so_far.max(self.own_vote(ctx.members));
            self.broadcast(ctx);
            self.count(ctx);
        }
    }

    fn others(&self, members: &Members) -> Vec<Sid> {
        members.electors().into_iter().filter(|s| *s != self.setup.me).collect()
    }

    fn asked(&self, members: &Members) -> impl Iterator<Item = Sid> {
        let me = self.setup.me;
        members.asked().into_iter().filter(move |sid| *sid != me)
    }

    fn notification(&self, state: PeerState, vote: Vote) -> Notification {
        Notification {
            state,
            leader: vote.leader,
            zxid: vote.zxid,
            round: self.round,
            peer_epoch: vote.epoch,
            version: NOTIFICATION_VERSION,
            // `Zab` fills in the member list.
            config: String::new(),
            zkctl: true,
            is_new: self.own_state.is_new,
        }
    }

    /// Tells a voter unasked which leader this server follows.
    pub(super) fn tell(&self, ctx: &mut ElectionCtx<'_>, voter: Sid, state: PeerState, vote: Vote) {
        ctx.out.push(ElectionAction::Connect(voter));
        ctx.out.push(ElectionAction::Notify(voter, self.notification(state, vote)));
    }

    /// Switches this election to other member lists.
    pub(super) fn on_other_voters(&mut self, ctx: &mut ElectionCtx<'_>) {
        for sid in self.others(ctx.members).into_iter().filter(|sid| !self.heard.contains_key(sid)) {
            self.unanswered.entry(sid).or_insert(ctx.now + limits::ELECTION_ANSWER_MS);
        }
        self.connect(ctx);
        match self.vote == NO_VOTE || self.may_lead(ctx.members, self.vote.leader) {
            true => self.broadcast(ctx),
            false => self.begin_round(ctx),
        }
    }

    fn connect(&mut self, ctx: &mut ElectionCtx<'_>) {
        ctx.out.extend(self.asked(ctx.members).map(ElectionAction::Connect));
        self.connect_at = ctx.now + self.resend_every;
    }

    fn broadcast(&mut self, ctx: &mut ElectionCtx<'_>) {
        let notification = self.notification(PeerState::Looking, self.vote);
        if self.is_voter(ctx.members) && self.vote.zxid >= 0 {
            self.votes.insert(self.setup.me, ReceivedVote::of(&notification));
        }
        for to in self.asked(ctx.members) {
            ctx.out.push(ElectionAction::Notify(to, notification.clone()));
        }
        self.resend_at = ctx.now + self.resend_every;
    }

    pub(super) fn on_unreachable(&mut self, ctx: &mut ElectionCtx<'_>, peer: Sid) {
        self.early_notifications.remove(&peer);
        self.shown.waiting_copies.remove(&peer);
        if !ctx.members.is_elector(peer) {
            return;
        }
        if self.looking {
            self.unreachable.insert(peer);
            self.count(ctx);
        } else if let Some((_, followers)) = &mut self.elected {
            followers.remove(&peer);
        }
    }

    /// A server with a larger id has closed our link and must connect to us, which a live one does at once. Otherwise
    /// redial soon, once per interval: a dead server's port then refuses the connection.
    pub(super) fn on_unanswered(&mut self, now: Millis) {
        if self.looking && self.early_redial == EarlyRedial::None {
            self.early_redial = EarlyRedial::Due;
            self.connect_at = self.connect_at.min(now + UNANSWERED_MS);
        }
    }

    fn update_followers(&mut self, from: Sid, n: &Notification) {
        let Some((leader, followers)) = &mut self.elected else { return };
        // A voter that is still looking supports the leader only with a vote of this round. With zxid -1 it has lost
        // its database since it voted: it neither leads nor follows.
        let still_counting = n.round == self.round && n.zxid != -1;
        if n.leader == *leader && (n.state != PeerState::Looking || still_counting) {
            followers.insert(from);
        } else {
            followers.remove(&from);
        }
    }

    /// Whether the elected leader is unreachable, or has begun to look for another one.
    pub(super) fn leader_left(&self) -> bool {
        self.elected.as_ref().is_some_and(|(leader, followers)| !followers.contains(leader))
    }

    /// Whether we were elected and too few voters still support us. Those that are `connected` as learners count.
    pub(super) fn lost_quorum(&self, members: &Members, connected: impl Iterator<Item = Sid>) -> bool {
        let Some((_, followers)) = &self.elected else { return false };
        let all = followers.iter().copied().chain(connected).chain([self.setup.me]);
        !members.quorum().is_quorum(all)
    }

    /// A link to a peer is up. The peer has not received our vote yet.
    pub(super) fn on_link_up(&mut self, ctx: &mut ElectionCtx<'_>, peer: Sid) {
        if self.own_state.copy.is_some() && ctx.members.find(peer).is_some() {
            self.shown.new_links.insert(peer);
        }
        if !self.looking {
            return;
        }
        if ctx.members.is_elector(peer) {
            self.unanswered.insert(peer, ctx.now + limits::ELECTION_ANSWER_MS);
        } else {
            // If it becomes an elector by other lists, it has to answer on this link.
            self.heard.remove(&peer);
        }
        if ctx.members.asked().contains(&peer) {
            ctx.out.push(ElectionAction::Notify(peer, self.notification(PeerState::Looking, self.vote)));
        }
    }

    /// `state_and_vote` is what to answer with when we are not looking for a leader.
    pub(super) fn on_notification(
        &mut self,
        ctx: &mut ElectionCtx<'_>,
        from: Sid,
        n: &Notification,
        state_and_vote: Option<(PeerState, Vote)>,
    ) {
        let answer = match state_and_vote {
            Some((state, vote)) => self.notification(state, vote),
            None => self.notification(PeerState::Looking, self.vote),
        };
        self.apache_lists.remove(&from);
        if !n.zkctl
            && ctx.members.list().get(from).is_some()
            && let Ok(list) = MemberList::from_dynamic_text("members", &n.config)
        {
            self.apache_lists.insert(from, list);
        }
        self.note_shown(ctx, from, n);
        let listed = ctx.members.is_elector(from);
        if listed {
            self.unreachable.remove(&from);
            self.unanswered.remove(&from);
            self.zkctl.insert(from, n.zkctl);
            self.heard.insert(from, n.zxid != -1);
        }
        let has_no_vote = !ctx.members.needs_every_vote() && observes_by_its_own_list(from, &n.config);
        if !listed || has_no_vote {
            // A server without a vote may learn the leader from our answer; its own vote does not count. If both of us
            // are looking and its round is later, we do not answer: a voter by its own list would answer in turn, and
            // so on without end. But it may need our answer before it names the reconfig that gives it a vote.
            let needs_answer = n.round <= self.round || votes_by_unnamed_list(from, n);
            let answers = state_and_vote.is_some()
                || (self.looking && needs_answer && !self.has_just_answered(ctx, from, n));
            if n.state == PeerState::Looking && answers {
                ctx.out.push(ElectionAction::Notify(from, answer));
            }
            if listed {
                self.on_observer(ctx, from);
            }
            return;
        }
        self.known_observers.remove(&from);
        if !self.looking {
            self.update_followers(from, n);
            self.early_notifications.remove(&from);
            if n.state == PeerState::Looking {
                self.early_notifications.insert(from, n.clone());
                // While we wait for our disk, we have no vote to answer with.
                if state_and_vote.is_some() {
                    ctx.out.push(ElectionAction::Notify(from, answer));
                }
            }
            return;
        }
        match n.state {
            PeerState::Looking => {
                // Only a voter answers: Apache's servers answer every notification of a server without a vote, and the
                // two would go on without end.
                if n.round < self.round && self.is_voter(ctx.members) {
                    ctx.out.push(ElectionAction::Notify(from, answer));
                }
                self.on_looking(ctx, from, n);
                self.review_copy(ctx);
            }
            PeerState::Following | PeerState::Leading => self.on_elected_elsewhere(ctx, from, n),
            // A voter by our lists that has missed the reconfig: the leader will count it.
            PeerState::Observing if ctx.members.needs_every_vote() => self.on_elected_elsewhere(ctx, from, n),
            PeerState::Observing => {}
        }
    }

    /// Whether a non-voter repeats what we have just answered. Two servers that are missing in each other's lists after
    /// a reconfig, or two observers of which one lacks the lists and asks all servers, would answer each other without
    /// end.
    fn has_just_answered(&mut self, ctx: &ElectionCtx<'_>, from: Sid, n: &Notification) -> bool {
        let now = ctx.now;
        self.answered.retain(|_, (_, at)| now < *at + ANSWER_AGAIN_MS);
        let vote = ReceivedVote::of(n).vote;
        self.answered.insert((from, n.round), (vote, now)).is_some_and(|(before, _)| before == vote)
    }

    /// A voter by our list is an observer by its own: count neither on its vote nor on it as a follower.
    fn on_observer(&mut self, ctx: &mut ElectionCtx<'_>, from: Sid) {
        if let Some((_, followers)) = &mut self.elected {
            followers.remove(&from);
        }
        self.early_notifications.remove(&from);
        if self.known_observers.insert(from) {
            self.votes.remove(&from);
            if self.looking && self.is_voter(ctx.members) && self.vote.leader == from {
                self.begin_round(ctx);
            }
            self.count(ctx);
        }
    }

    /// The other voters that have not reported an empty disk, and whether each one is reachable.
    pub(super) fn voters_not_new(&self, members: &Members) -> Vec<(Sid, bool)> {
        let has_answered = |sid: &Sid| self.zkctl.contains_key(sid) && !self.unreachable.contains(sid);
        let others = self.others(members).into_iter().filter(|sid| !self.new_voters.contains(sid));
        others.map(|sid| (sid, has_answered(&sid))).collect()
    }

    /// Whether this voter has shown a complete database in this election.
    pub(super) fn can_vote(&self, voter: Sid) -> bool {
        !self.unreachable.contains(&voter) && self.heard.get(&voter) == Some(&true)
    }

    /// The voters that keep this election from ending, and whether each one is reachable. Empty if enough voters with
    /// complete databases are there.
    pub(super) fn missing_voters(&self, members: &Members) -> Vec<(Sid, bool)> {
        let is_complete = |sid: &Sid| match *sid == self.setup.me {
            true => self.own_state.zxid >= 0,
            false => self.can_vote(*sid),
        };
        let quorum = members.quorum();
        let (complete, missing): (Vec<_>, Vec<_>) = quorum.voters().iter().copied().partition(is_complete);
        if quorum.is_quorum(complete.into_iter()) {
            return Vec::new();
        }
        let is_reachable = |sid: &Sid| {
            *sid == self.setup.me || (!self.unreachable.contains(sid) && self.heard.contains_key(sid))
        };
        missing.into_iter().map(|sid| (sid, is_reachable(&sid))).collect()
    }

    /// If all voters have empty disks, no data can have been lost.
    fn check_all_new(&self, ctx: &mut ElectionCtx<'_>) {
        let undecided = self.is_voter(ctx.members) && self.own_state.is_new && self.own_state.zxid < 0;
        if undecided && self.others(ctx.members).iter().all(|s| self.new_voters.contains(s)) {
            ctx.out.push(ElectionAction::AllVotersNew);
        }
    }

    /// Whether we adopt this notification's round. During a reconfig the others may need our vote although we have no
    /// candidate, and may be in an earlier round. The same holds for a copy, whose rounds no server adopts.
    fn is_of_other_round(&self, members: &Members, n: &Notification) -> bool {
        let is_waiting_copy = self.voting_copy(members).is_some() && self.vote.zxid < 0;
        match is_waiting_copy || (self.vote == NO_VOTE && members.needs_every_vote()) {
            true => n.round != self.round,
            false => n.round > self.round,
        }
    }

    pub(super) fn why_ignored(&self, members: &Members, n: &Notification) -> Option<&'static str> {
        // Without a trusted database we do not vote, but wait until the other voters have an established leader.
        if self.is_voter(members) && self.own_state.zxid < 0 && self.own_state.copy.is_none() {
            Some(
                "this server's own database is incomplete, so it waits until the other servers have elected a leader",
            )
        } else if n.zxid == -1 {
            Some(
                "the sender proposes no candidate, because its database is incomplete or it is yielding to other candidates",
            )
        } else if n.round < self.round && !self.is_of_other_round(members, n) {
            Some("this server is in a later election round")
        } else if !self.may_lead(members, n.leader) {
            Some("according to this server's member list, that server cannot lead")
        } else {
            None
        }
    }

    fn on_looking(&mut self, ctx: &mut ElectionCtx<'_>, from: Sid, n: &Notification) {
        if n.is_new && n.zkctl {
            self.new_voters.insert(from);
        }
        self.check_all_new(ctx);
        if self.why_ignored(ctx.members, n).is_some() {
            return;
        }
        let vote = ReceivedVote::of(n).vote;
        if self.is_of_other_round(ctx.members, n) {
            self.round = n.round;
            self.votes.clear();
            self.unreachable.clear();
            self.vote = self.better_vote(ctx.members, self.initial_vote(ctx.members), vote);
            self.finalize_at = None;
            self.broadcast(ctx);
        } else if self.better_vote(ctx.members, self.vote, vote) != self.vote {
            self.vote = vote;
            self.finalize_at = None;
            self.broadcast(ctx);
        }
        self.votes.insert(from, ReceivedVote::of(n));
        self.count(ctx);
    }

    /// Handles the vote of a server that has a leader. We join it if a quorum supports it and it confirms that it leads.
    fn on_elected_elsewhere(&mut self, ctx: &mut ElectionCtx<'_>, from: Sid, n: &Notification) {
        if !self.may_be_followed(ctx.members, n.leader) || self.waits_for_copy(n.zxid) {
            return;
        }
        let received = ReceivedVote::of(n);
        if n.round == self.round {
            self.votes.insert(from, received);
            let followers = Election::servers_agreeing(&self.votes, &received);
            if self.is_led(ctx.members, received.vote.leader, &followers)
                && self.is_confirmed(&self.votes, &received)
            {
                self.vote = received.vote;
                self.finish(ctx, received.vote.leader, followers);
                return;
            }
        }
        self.established.insert(from, received);
        let followers = Election::servers_agreeing(&self.established, &received);
        if (self.is_led(ctx.members, received.vote.leader, &followers)
            || self.keeps_voters_out(ctx.members, n))
            && self.is_confirmed(&self.established, &received)
        {
            self.round = n.round;
            self.vote = received.vote;
            self.finish(ctx, received.vote.leader, followers);
        }
    }

    fn servers_agreeing(votes: &BTreeMap<Sid, ReceivedVote>, with: &ReceivedVote) -> BTreeSet<Sid> {
        votes.iter().filter(|(_, h)| with.agrees(h)).map(|(sid, _)| *sid).collect()
    }

    /// Whether these servers suffice to follow an established leader: a majority by any list, since a mistake is harmless.
    fn is_led(&self, members: &Members, leader: Sid, followers: &BTreeSet<Sid>) -> bool {
        if leader == self.setup.me {
            return members.quorum().is_quorum(followers.iter().copied());
        }
        let heard = members.heard_quorum();
        members.believes_leader()
            || members.quorum().is_majority_of_any(followers)
            || heard.is_some_and(|h| h.is_majority_of_any(followers))
    }

    /// Whether the sender leads, and admits only some of our voters: the ensemble is growing by edits of zoo.cfg. That leader
    /// may never have a majority by our list, and a server that waited for one would be missing in the rolling restart.
    fn keeps_voters_out(&self, members: &Members, n: &Notification) -> bool {
        let lacks_voter = |lists: MemberLists| members.quorum().voters().iter().any(|sid| !lists.names(*sid));
        !self.setup.admits_unlisted
            && n.state == PeerState::Leading
            && MemberLists::from_text(&n.config).is_some_and(lacks_voter)
    }

    /// Whether these servers elect a leader. By lists that we have only heard of, they never elect us.
    fn is_elected(&self, members: &Members, leader: Sid, voters: &BTreeSet<Sid>) -> bool {
        let heard = members.heard_quorum().filter(|_| leader != self.setup.me);
        let all = || voters.iter().copied();
        members.quorum().is_quorum(all()) || heard.is_some_and(|heard| heard.is_quorum(all()))
    }

    /// Whether the leader of this vote really leads (Apache ZooKeeper's `checkLeader`). Another server must have said so
    /// itself. We lead only in our own round and with a trusted database: servers may still follow us from before we
    /// lost our disk and restarted.
    fn is_confirmed(&self, votes: &BTreeMap<Sid, ReceivedVote>, received: &ReceivedVote) -> bool {
        let leader = received.vote.leader;
        if leader == self.setup.me {
            return self.round == received.round && self.own_state.zxid >= 0;
        }
        votes.get(&leader).is_some_and(|h| h.state == PeerState::Leading)
    }

    /// Ends the election if a quorum shares our vote, and the wait for better votes is over or no vote is missing.
    fn count(&mut self, ctx: &mut ElectionCtx<'_>) {
        if !self.looking || self.vote.zxid < 0 {
            return;
        }
        let mine = ReceivedVote {
            vote: self.vote,
            round: self.round,
            state: PeerState::Looking,
            version: NOTIFICATION_VERSION,
        };
        let followers = Election::servers_agreeing(&self.votes, &mine);
        if !self.is_elected(ctx.members, self.vote.leader, &followers) || self.waits_for_copy(self.vote.zxid)
        {
            self.finalize_at = None;
            return;
        }
        let until = *self.finalize_at.get_or_insert(ctx.now + self.setup.finalize_wait_ms);
        let has_voted = |s: &Sid| self.votes.get(s).is_some_and(|v| v.round == self.round);
        let cannot_vote = |s: &Sid| self.unreachable.contains(s) || self.known_observers.contains(s);
        let all_votes_in = self.others(ctx.members).iter().all(|s| cannot_vote(s) || has_voted(s));
        let has_apache_voter = self.others(ctx.members).iter().any(|s| !self.is_zkctl(*s));
        let may_end_early = all_votes_in && !has_apache_voter && self.hasty_ends < HASTY_ENDS_MAX;
        if ctx.now >= until || may_end_early {
            self.ended_at = ctx.now;
            self.finish(ctx, self.vote.leader, followers);
        }
    }

    fn finish(&mut self, ctx: &mut ElectionCtx<'_>, leader: Sid, mut followers: BTreeSet<Sid>) {
        // The leader's own vote may not have reached us. It supports itself.
        followers.insert(leader);
        // A voter may have died after its vote.
        followers.retain(|sid| !self.unreachable.contains(sid));
        self.looking = false;
        self.elected = Some((leader, followers));
        self.finalize_at = None;
        ctx.out.push(ElectionAction::Elected(leader));
    }

    pub(super) fn on_tick(&mut self, ctx: &mut ElectionCtx<'_>) {
        if !self.looking {
            return;
        }
        self.stop_yielding(ctx);
        self.review_copy(ctx);
        self.count(ctx);
        if self.looking && ctx.now >= self.resend_at {
            if self.resend_every == self.setup.resend_ms.1 && self.candidate_is_silent(ctx.members) {
                self.begin_round(ctx);
            }
            self.resend_every = (self.resend_every * 2).min(self.setup.resend_ms.1);
            self.broadcast(ctx);
        }
        if self.looking && ctx.now >= self.connect_at {
            let was_early = self.early_redial == EarlyRedial::Due;
            self.early_redial = if was_early { EarlyRedial::Done } else { EarlyRedial::None };
            self.connect(ctx);
        }
        if self.looking {
            let silent = self.unanswered.iter().filter(|(_, until)| **until <= ctx.now);
            ctx.out.extend(silent.map(|(sid, _)| ElectionAction::Reconnect(*sid)));
            self.unanswered.retain(|_, until| *until > ctx.now);
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Millis> {
        if !self.looking {
            return None;
        }
        let answer = self.unanswered.values().min().copied();
        let times = [self.finalize_at, self.yields_until, Some(self.connect_at), answer];
        Some(times.into_iter().flatten().fold(self.resend_at, Millis::min))
    }

    pub(super) fn vote(&self) -> Vote {
        self.vote
    }

    /// The vote to answer with as a learner of `leader` that has entered `epoch`. The leader may have entered a later one before:
    /// only equal votes help others to find it.
    pub(super) fn vote_for(&self, leader: Sid, epoch: i64) -> Vote {
        let received =
            self.votes.get(&leader).or(self.established.get(&leader)).map(|received| received.vote);
        let zxid = received.map_or(self.vote.zxid, |vote| vote.zxid);
        Vote { epoch: received.map_or(epoch, |vote| epoch.max(vote.epoch)), zxid, leader }
    }
}

#[cfg(test)]
mod tests;
