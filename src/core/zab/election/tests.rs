//! One server's election, with scripted notifications from the others.

use super::*;
use std::ops::Deref;
use zkctl_proto::config::MemberList;

#[test]
fn a_server_that_does_not_connect_to_us_is_tried_again_soon_but_once() {
    let mut election = election(1);
    election.on_unanswered(Millis(3));
    assert_eq!(election.next_deadline(), Some(Millis(13)));
    let out = election.on_tick(Millis(13));
    assert!(out.contains(&ElectionAction::Connect(Sid(3))), "{out:?}");
    // Its port may accept connections though the server hangs, so the next attempts are made at the usual interval.
    election.on_unanswered(Millis(14));
    assert_eq!((election.next_deadline(), election.connect_at), (Some(Millis(200)), Millis(213)));
    let out = election.on_tick(Millis(200));
    assert!(!out.contains(&ElectionAction::Connect(Sid(3))), "{out:?}");
    let out = election.on_tick(Millis(213));
    assert!(out.contains(&ElectionAction::Connect(Sid(3))), "{out:?}");
    assert_eq!((election.next_deadline(), election.connect_at), (Some(Millis(600)), Millis(613)));
}

/// An unauthenticated peer held a silent link in the name of server 3, which kept server 1 from finding it.
#[test]
fn a_link_without_an_answer_is_replaced() {
    let mut first = election(1);
    receive(&mut first, says(2, 1, 10, 0));
    first.at(Millis(5000), |election, ctx| election.on_link_up(ctx, Sid(3)));
    let mut reconnected = Vec::new();
    while reconnected.is_empty() {
        let now = first.next_deadline().unwrap();
        let out = first.on_tick(now);
        reconnected = out.into_iter().filter(|a| matches!(a, ElectionAction::Reconnect(_))).collect();
        assert_eq!(now >= Millis(5000 + limits::ELECTION_ANSWER_MS), !reconnected.is_empty(), "{now:?}");
    }
    assert_eq!(reconnected, [ElectionAction::Reconnect(Sid(3))]);
}

/// Seed 4077616 of the simulator, Liveness: a server learned from the others that it leads, and went on to vote for
/// another one. Servers that came later did not find the leader.
#[test]
fn who_leads_by_what_others_say_votes_for_itself() {
    let mut first = election(1);
    receive(&mut first, says(2, 3, 30, 1));
    assert_eq!(first.vote().leader, Sid(3));
    let follows = |from| in_state(PeerState::Following, says(from, 1, 10, 1));
    assert_eq!(receive(&mut first, follows(2)), None);
    assert_eq!(receive(&mut first, follows(3)), Some(Sid(1)));
    assert_eq!((first.vote().leader, first.vote().zxid), (Sid(1), 10));
}

/// Seed 8018837 of the simulator, Liveness: only server 4 had the reconfig that gave it a vote, and needed server 1 by it. Server 1 never
/// answered. So server 4 took it for an Apache server, and did not name the new list.
#[test]
fn a_server_that_votes_by_a_list_it_has_not_named_is_answered() {
    for (own_line, answers) in [("", 1), ("server.4=d:1:2:observer\n", 1), ("server.4=d:1:2\n", 0)] {
        let mut first = election(1);
        let (from, n) = says(4, 4, 40, 7);
        let n = Notification { config: format!("server.1=a:1:2\n{own_line}version=100000003"), ..n };
        let mut ask = || first.at(Millis(1), |election, ctx| election.on_notification(ctx, from, &n, None));
        assert_eq!(ask().len(), answers, "{own_line}");
        assert_eq!(ask(), [], "the two would answer each other without end");
    }
}

/// Seed 3003948 of the simulator, Liveness: an unauthenticated peer had opened such a link while server 3 had no vote by
/// our list. Server 3 led by the list that others named, and server 1 never found it.
#[test]
fn a_link_without_an_answer_is_replaced_when_its_server_becomes_an_elector() {
    let list = |role| format!("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2:{role}\n");
    let mut first = election(1);
    first.members = Members::new(MemberList::from_dynamic_text("", &list("observer")).unwrap());
    first.members.hear(&format!("{}version=100000004", list("participant")));
    for unauthenticated_peer in [false, true] {
        first.members.change_turn();
        first.at(Millis(10), |election, ctx| election.on_other_voters(ctx));
        receive(&mut first, says(2, 1, 10, 0));
        if !unauthenticated_peer {
            receive(&mut first, says(3, 1, 10, 0));
            first.members.change_turn();
            first.at(Millis(20), |election, ctx| election.on_link_up(ctx, Sid(3)));
        }
    }
    let out = first.on_tick(Millis(20 + limits::ELECTION_ANSWER_MS));
    assert!(out.contains(&ElectionAction::Reconnect(Sid(3))), "{out:?}");
}

/// Seed 19096002 of the simulator, Liveness: a server elected itself again and again, and began rounds faster than
/// the intervals pass. The other servers had lost their links and never connected to each other.
#[test]
fn missing_links_are_tried_however_often_a_round_begins() {
    let mut first = election_of(4, 1);
    let mut tried = Vec::new();
    for round in 2..60 {
        let now = Millis(100 * (round as u64 - 1));
        let mut out = Vec::new();
        if first.next_deadline().is_some_and(|due| due <= now) {
            out.extend(first.on_tick(now));
        }
        assert!(first.resend_at > now, "the interval must not end");
        let (from, n) = says(4, 4, 40, round);
        out.extend(first.at(now, |election, ctx| election.on_notification(ctx, from, &n, None)));
        tried.extend(out.contains(&ElectionAction::Connect(Sid(2))).then_some(now));
    }
    let every_interval: Vec<_> = (1..=29).map(|n| Millis(200 * n)).collect();
    assert_eq!(tried, every_interval);
}

/// Seed 65000257 of the simulator: two observers, of which one asked everybody, answered each other without end.
#[test]
fn a_server_without_a_vote_gets_one_answer_to_the_same_question() {
    let mut fourth = election(4);
    let mut answers = |now| {
        let (from, n) = says(5, 3, 30, 0);
        let out = fourth.at(Millis(now), |election, ctx| election.on_notification(ctx, from, &n, None));
        out.iter().filter(|action| matches!(action, ElectionAction::Notify(Sid(5), _))).count()
    };
    assert_eq!([answers(1), answers(2), answers(3), answers(200)], [1, 0, 0, 1]);
}

/// Seed 65000031 of the simulator: server 3 had entered an epoch before server 1. A server that looked for a leader took what
/// they said for votes for different ones.
#[test]
fn a_learner_answers_with_the_epoch_of_its_leaders_vote() {
    let mut first = election(1);
    let (from, n) = says(3, 3, 30, 1);
    receive(&mut first, (from, Notification { peer_epoch: 7, ..n }));
    assert_eq!([5, 8].map(|entered| first.vote_for(Sid(3), entered).epoch), [7, 8]);
}

/// A reconfig may have taken its weight, and it does not know yet that this is decided. It needs us for that.
#[test]
fn a_leader_without_weight_is_followed_and_not_voted_for() {
    let weights = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\ngroup.1=1:2:3\nweight.3=0\n";
    let mut first = election(1);
    first.members = Members::new(MemberList::from_dynamic_text("", weights).unwrap());
    receive(&mut first, says(3, 3, 30, 1));
    assert_eq!(first.vote().leader, Sid(1));
    let found = |from, state| in_state(state, says(from, 3, 30, 1));
    assert_eq!(receive(&mut first, found(3, PeerState::Leading)), None);
    receive(&mut first, found(2, PeerState::Following));
    assert_eq!(receive(&mut first, found(1, PeerState::Following)), Some(Sid(3)));
}

struct Among {
    election: Election,
    members: Members,
}

impl Deref for Among {
    type Target = Election;

    fn deref(&self) -> &Election {
        &self.election
    }
}

impl Among {
    fn at(
        &mut self,
        now: Millis,
        run: impl FnOnce(&mut Election, &mut ElectionCtx<'_>),
    ) -> Vec<ElectionAction> {
        let mut out = Vec::new();
        run(&mut self.election, &mut ElectionCtx { now, members: &self.members, out: &mut out });
        out
    }

    fn on_unanswered(&mut self, now: Millis) {
        self.election.on_unanswered(now);
    }

    fn on_tick(&mut self, now: Millis) -> Vec<ElectionAction> {
        self.at(now, |election, ctx| election.on_tick(ctx))
    }

    fn on_unreachable(&mut self, now: Millis, peer: Sid) {
        self.at(now, |election, ctx| election.on_unreachable(ctx, peer));
    }

    fn lost_quorum(&self, connected: &[Sid]) -> bool {
        self.election.lost_quorum(&self.members, connected.iter().copied())
    }
}

fn election(me: i64) -> Among {
    election_of(3, me)
}

fn election_of(voters: i64, me: i64) -> Among {
    let lines: String = (1..=voters).map(|n| format!("server.{n}=zk{n}:2182:2183\n")).collect();
    let members = Members::new(MemberList::from_dynamic_text("", &lines).unwrap());
    let setup =
        Setup { me: Sid(me), finalize_wait_ms: 200, resend_ms: (200, 60_000), admits_unlisted: false };
    let mut election = Among { election: Election::new(setup), members };
    let own_state = OwnState { epoch: 1, zxid: 10 * me, is_new: false, copy: None, yields_ms: 0 };
    election.at(Millis(0), |election, ctx| election.begin(ctx, own_state));
    election
}

fn says(from: i64, leader: i64, zxid: i64, round: i64) -> (Sid, Notification) {
    let notification = Notification {
        state: PeerState::Looking,
        leader: Sid(leader),
        zxid,
        round,
        peer_epoch: 1,
        version: NOTIFICATION_VERSION,
        config: String::new(),
        zkctl: true,
        is_new: false,
    };
    (Sid(from), notification)
}

fn in_state(state: PeerState, (from, n): (Sid, Notification)) -> (Sid, Notification) {
    (from, Notification { state, ..n })
}

fn receive(election: &mut Among, (from, n): (Sid, Notification)) -> Option<Sid> {
    let state_and_vote = (!election.looking).then(|| (PeerState::Leading, election.vote()));
    let out = election.at(Millis(1), |election, ctx| election.on_notification(ctx, from, &n, state_and_vote));
    out.into_iter().find_map(|s| if let ElectionAction::Elected(leader) = s { Some(leader) } else { None })
}

/// Server 2 is elected with the vote of server 1, while server 3, the better candidate, is unreachable.
fn second_elected() -> Among {
    let mut second = election(2);
    receive(&mut second, says(3, 3, 20, 0));
    second.on_unreachable(Millis(1), Sid(3));
    assert_eq!(receive(&mut second, says(1, 2, 20, 1)), Some(Sid(2)));
    assert!(!second.lost_quorum(&[]));
    second
}

#[test]
fn a_leader_has_lost_its_quorum_when_its_voter_votes_for_another() {
    let mut second = second_elected();
    receive(&mut second, says(3, 3, 30, 1));
    assert!(!second.lost_quorum(&[]), "server 3 never voted for us");
    receive(&mut second, says(1, 3, 30, 1));
    assert!(second.lost_quorum(&[]));
    assert!(!second.lost_quorum(&[Sid(1)]), "a connected learner follows, whatever its vote");
    receive(&mut second, says(1, 2, 20, 1));
    assert!(!second.lost_quorum(&[]), "it votes for us again");
}

#[test]
fn a_voter_that_observes_by_its_own_list_is_not_waited_for() {
    let converted = |(from, said): (Sid, Notification), role: &str| {
        let config = format!("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2{role}\n");
        (from, Notification { config, ..said })
    };
    let mut first = election(1);
    assert_eq!(receive(&mut first, converted(says(3, 3, 30, 1), ":observer")), None);
    assert_eq!(receive(&mut first, says(2, 2, 20, 1)), Some(Sid(2)), "at once");
    // The order of the notifications does not matter.
    let mut first = election(1);
    assert_eq!(receive(&mut first, says(2, 2, 20, 1)), None);
    assert_eq!(receive(&mut first, converted(says(3, 3, 30, 1), ":observer")), Some(Sid(2)));
    // Once it is a voter again, its vote is awaited.
    let mut first = election(1);
    receive(&mut first, converted(says(3, 3, 30, 1), ":observer"));
    receive(&mut first, converted(says(3, 3, 5, 0), ""));
    assert_eq!(receive(&mut first, says(2, 2, 20, 1)), None);
}

/// Seed 1000047 of the simulator: old votes for a converted voter elected it. It led without being a voter, and a
/// server that started later could not find it.
#[test]
fn a_server_that_is_no_voter_by_our_list_is_not_elected() {
    let mut first = election(1);
    assert_eq!(receive(&mut first, says(2, 4, 90, 7)), None);
    assert_eq!(receive(&mut first, says(3, 4, 90, 7)), None);
    assert_eq!((first.vote().leader, first.round), (Sid(1), 1), "neither the vote nor the round is adopted");
    for from in [2, 3] {
        let (sid, said) = says(from, 4, 90, 7);
        let said = Notification { state: PeerState::Following, ..said };
        assert_eq!(receive(&mut first, (sid, said)), None);
    }
    // The converted server itself receives such votes, too.
    let mut fourth = election(4);
    for from in [1, 2, 3] {
        assert_eq!(receive(&mut fourth, says(from, 4, 40, 1)), None);
    }
    assert_eq!(receive(&mut fourth, says(1, 3, 30, 1)), None);
    assert_eq!(receive(&mut fourth, says(2, 3, 30, 1)), None);
    assert_eq!(receive(&mut fourth, says(3, 3, 30, 1)), Some(Sid(3)), "it finds the leader of the voters");
}

/// Seed 4023386 of the simulator: a server died when it was elected, lost its disk, and came back in the round in
/// which the others followed it. It would have led with less than it had acknowledged.
#[test]
fn a_server_that_lost_its_disk_is_not_elected_by_earlier_votes() {
    for (zxid, elected) in [(30, Some(Sid(3))), (-1, None)] {
        let mut third = election(3);
        let own_state = OwnState { zxid, ..third.own_state };
        third.election.round = 0;
        third.at(Millis(0), |election, ctx| election.begin(ctx, own_state));
        let mut found = None;
        for from in [1, 2] {
            found = found.or(receive(&mut third, in_state(PeerState::Following, says(from, 3, 30, 1))));
        }
        assert_eq!(found, elected, "zxid {zxid}");
    }
    let mut first = election(1);
    receive(&mut first, says(2, 3, 30, 1));
    assert_eq!(receive(&mut first, says(3, 3, 30, 1)), Some(Sid(3)));
    receive(&mut first, says(3, 3, -1, 1));
    assert!(first.leader_left(), "it does not lead without its database");
}

/// With different member lists, servers ignore each other's rounds. A vote for a converted or dead server would
/// then keep its voters out of every majority.
#[test]
fn a_vote_for_a_server_that_cannot_lead_is_withdrawn() {
    let observes = |(from, said): (Sid, Notification)| {
        let config = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2:observer\n".to_owned();
        (from, Notification { config, ..said })
    };
    let mut first = election(1);
    receive(&mut first, says(2, 3, 30, 4));
    assert_eq!((first.vote().leader, first.round), (Sid(3), 4));
    receive(&mut first, observes(says(3, 3, 30, 1)));
    assert_eq!((first.vote().leader, first.round), (Sid(1), 5), "at once, when its list says so");
    receive(&mut first, says(2, 3, 30, 5));
    assert_eq!(first.vote().leader, Sid(1), "and not again");

    let mut first = election_of(5, 1);
    receive(&mut first, says(2, 3, 30, 4));
    let mut now = Millis(2);
    for _ in 0..30 {
        if first.vote().leader == Sid(1) || !first.looking {
            break;
        }
        now = first.next_deadline().unwrap();
        first.on_tick(now);
    }
    assert_eq!((first.vote().leader, first.round), (Sid(1), 5), "after the longest interval");
    assert!(now > Millis(60_000), "{now:?}");
}

#[test]
fn a_leader_has_lost_its_quorum_when_its_voter_dies_or_begins_another_round() {
    let mut second = second_elected();
    second.on_unreachable(Millis(2), Sid(1));
    assert!(second.lost_quorum(&[]));
    let mut second = second_elected();
    receive(&mut second, says(1, 2, 20, 2));
    assert!(second.lost_quorum(&[]), "a vote of a later round does not support this leader");
}

/// Seed 412 of the simulator: by the lists of a reconfig, server 3 could elect another leader than by those that server 1 knew.
/// Server 1 elected it thousands of times a second, and each time that made server 3 begin anew.
#[test]
fn who_elects_a_leader_too_early_again_and_again_waits_for_better_votes() {
    let mut first = election(1);
    let own_state = first.own_state;
    for _ in 0..2 {
        let round = first.round;
        receive(&mut first, says(2, 3, 30, round));
        assert_eq!(receive(&mut first, says(3, 3, 30, round)), Some(Sid(3)));
        receive(&mut first, says(3, 2, 30, round));
        first.at(Millis(1), |election, ctx| election.begin(ctx, own_state));
    }
    let round = first.round;
    receive(&mut first, says(2, 3, 30, round));
    assert_eq!(receive(&mut first, says(3, 3, 30, round)), None);
    let out = first.on_tick(Millis(201));
    assert!(out.contains(&ElectionAction::Elected(Sid(3))), "{out:?}");
}

#[test]
fn a_leader_that_dies_or_begins_another_round_has_left() {
    let elected = || {
        let mut first = election(1);
        receive(&mut first, says(2, 3, 30, 1));
        assert_eq!(receive(&mut first, says(3, 3, 30, 1)), Some(Sid(3)));
        assert!(!first.leader_left());
        first
    };
    let mut first = elected();
    receive(&mut first, says(3, 3, 30, 1));
    assert!(!first.leader_left(), "it is still counting votes");
    receive(&mut first, says(3, 3, 30, 2));
    assert!(first.leader_left());
    let mut first = elected();
    first.on_unreachable(Millis(2), Sid(3));
    assert!(first.leader_left());
}
