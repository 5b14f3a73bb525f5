//! An ensemble that begins with one voter, as operators for Kubernetes make it.

use crate::client::{connect, request, take};
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{Server, ServerParts};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::request::ReconfigRequest;

/// `standaloneEnabled=false`
fn growing(mut parts: ServerParts) -> Server {
    parts.settings.voters_min = 1;
    parts.settings.rules.skip_acl = true;
    parts.settings.zab.reconfig = true;
    Server::new(parts)
}

/// The request of a client that adds an observer was once refused.
#[test]
fn a_single_voter_takes_in_an_observer() {
    let mut stage = MemoryCluster::one_voter(growing);
    stage.pass(1000);
    connect(&mut stage, 1, 1);
    let joining = Some("server.2=2:2888:3888:observer;2181");
    let mut body = Vec::new();
    ReconfigRequest { joining, leaving: None, members: None, from_version: -1 }.encode(&mut body);
    stage.client_says(1, 1, &request(1, OpCode::Reconfig, &body));
    let answer = take(&mut stage, 1, 1);
    assert_eq!(answer[16..20], [0; 4], "no error");
    assert!(answer.windows(9).any(|part| part == b"server.2="));
}
