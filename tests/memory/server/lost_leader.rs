//! What remains when a learner has lost its leader.

use crate::client::connect_to_learner;
use crate::scripted_leader::{LEARNER, Leader};
use zkctl_core::server::{Event, Server};
use zkctl_core::zab::Service;
use zkctl_proto::ids::ConnId;

/// A client that has asked for a word is no client of the session service, and is answered whatever becomes of that.
/// It once got an empty answer.
#[test]
fn words_are_answered_when_the_leader_is_lost_meanwhile() {
    for word in ["mntr", "conf", "cons"] {
        let (mut stage, leader) = Leader::of(Server::new);
        stage.open_client(LEARNER, 1);
        // The facts that `mntr` and `conf` need come after the end of the link.
        stage.hand(LEARNER, Event::ClientBytes { conn: ConnId(1), bytes: word.as_bytes() });
        stage.give(LEARNER, Event::PeerClosed(leader.link));
        assert_eq!(stage.server(LEARNER).service(), Service::Down);
        stage.pass(1);
        let heard = &stage.clients[&(LEARNER, 1)];
        assert!(heard.closed && !heard.bytes.is_empty(), "{word}: {heard:?}");
    }
}

/// Votes once left after thousands of clients were closed.
#[test]
fn a_server_votes_before_it_closes_its_clients() {
    let (mut stage, mut leader) = Leader::of(Server::new);
    connect_to_learner(&mut stage, &mut leader, 1);
    stage.outside.values_mut().for_each(|heard| heard.bytes.clear());
    stage.hand(LEARNER, Event::PeerClosed(leader.link));
    // The stage looks at the order.
    assert!(stage.clients[&(LEARNER, 1)].closed);
    assert!(stage.outside.values().any(|heard| !heard.bytes.is_empty()), "it has voted");
}
