//! What the leader learns of a client that showed a certificate to a follower.

use crate::client::{connect_to_learner, create};
use crate::scripted_leader::{LEARNER, Leader};
use zkctl_core::server::{Event, Server};
use zkctl_core::zab::Message;
use zkctl_proto::ids::ConnId;
use zkctl_proto::wire::quorum::{AuthInfo, encode_auth};

/// The leader checks ACLs with the identities that come with a write. The certificate's subject was once missing there.
#[test]
fn a_forwarded_write_carries_the_subject_of_the_certificate() {
    let (mut stage, mut leader) = Leader::of(Server::new);
    connect_to_learner(&mut stage, &mut leader, 1);
    stage.give(LEARNER, Event::ClientCertificate { conn: ConnId(1), subject: "CN=anna", expires: u64::MAX });
    stage.client_says(LEARNER, 1, &create(1, "/a", b""));
    let heard = leader.hear(&mut stage);
    let auth = heard.iter().find_map(|m| match m {
        Message::Request { auth, .. } => Some(auth),
        _ => None,
    });
    let subject = encode_auth(&[AuthInfo { scheme: "x509".into(), id: "CN=anna".into() }]);
    let carried = auth.unwrap().windows(subject.len() - 4).any(|part| part == &subject[4..]);
    assert!(carried, "{auth:?}");
}
