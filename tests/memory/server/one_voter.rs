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

/// The file was written before the server's last line was on disk, and so kept the server.
#[test]
fn a_removed_server_writes_its_configuration_once_its_disk_has_the_removal() {
    let mut stage = MemoryCluster::ensemble_made(&[1, 2, 3], None, growing);
    stage.pass(3000);
    connect(&mut stage, 3, 1);
    stage.stalled_disk = Some(1);
    let mut body = Vec::new();
    ReconfigRequest { joining: None, leaving: Some("1,2"), members: None, from_version: -1 }
        .encode(&mut body);
    stage.client_says(3, 1, &request(1, OpCode::Reconfig, &body));
    assert_eq!(stage.server(1).zab().members().list().members.len(), 1);
    assert_eq!(stage.reconfigured, [2, 3].into());
    stage.stalled_disk = None;
    while stage.release_bulk() {}
    assert_eq!(stage.reconfigured, [1, 2, 3].into());
}
