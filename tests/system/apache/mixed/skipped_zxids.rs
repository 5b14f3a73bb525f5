//! Zxids that an Apache 3.8 leader skips: a `multi` with a `setData` without a path makes it use a zxid and propose
//! nothing. From then on it answers no reads of its own clients any more, so the clients here are those of the others.

use crate::apache::mixed::setup::{elections, start};
use harness::client::Client;
use harness::engine::Engine::{Apache38, Zkctl};
use harness::framed::Framed;
use harness::server::Server;
use harness::trees::assert_equal;
use harness::wait::until;
use std::net::SocketAddr;
use std::time::Duration;
use zkctl::jute;
use zkctl::wire::connect::ConnectRequest;
use zkctl::wire::frame;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::RequestHeader;

const ZNODE: &str = "/znode";

/// Opens a session for one `skip_one`.
#[track_caller]
fn session(leader: SocketAddr) -> Framed {
    let patience = Duration::from_secs(20);
    let mut stream = Framed::dial(leader, patience, patience).unwrap();
    let request = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms: 40_000,
        session: 0,
        password: &[0; 16],
        read_only: Some(false),
    };
    stream.shake(&request).unwrap();
    stream
}

/// Makes the leader skip the next zxid. The request is never answered, and blocks all later ones of its session.
#[track_caller]
fn skip_one(client: &mut Client, mut session: Framed) {
    let mut out = Vec::new();
    let open = frame::begin(&mut out);
    RequestHeader { xid: 1, op: OpCode::Multi.wire() }.encode(&mut out);
    for (op, is_end) in [(OpCode::SetData.wire(), false), (-1, true)] {
        jute::put_i32(&mut out, op);
        out.push(is_end.into());
        jute::put_i32(&mut out, -1);
        if !is_end {
            // No path, no data, any version.
            [-1, -1, -1].into_iter().for_each(|n| jute::put_i32(&mut out, n));
        }
    }
    open.end(&mut out);
    session.send(&out).unwrap();
    let mut last = client.get(ZNODE).1.mzxid;
    until("the leader skips a zxid", || {
        client.set(ZNODE, b"more");
        let before = std::mem::replace(&mut last, client.get(ZNODE).1.mzxid);
        (last == before + 2).then_some(())
    });
}

/// Stops an Apache server and starts zkctl on its directory.
#[track_caller]
fn take_over(server: &mut Server) {
    server.stop();
    server.engine = Zkctl;
    server.start();
    until("zkctl serves from Apache's directory", || server.mode());
    assert_eq!(server.files("zkctl.damaged.log."), [] as [std::path::PathBuf; 0]);
}

#[test]
fn a_zxid_that_an_apache_leader_skips_shuts_no_zkctl_server_out() {
    let mut ensemble = start("skipped-zxid", [Zkctl, Apache38, Apache38], "");
    let addresses = ensemble.addresses();
    let [first, second, third] = [(); 3].map(|()| session(addresses[2]));
    let mut client = Client::connect(&addresses[..2], 0);
    client.create(ZNODE, b"");
    let before = elections(&ensemble.servers[0]);
    skip_one(&mut client, first);
    assert_eq!(elections(&ensemble.servers[0]), before, "the zkctl follower has stayed");

    // Each follower misses one. It is in the leader's memory, and between two segments of Apache's log.
    for (follower, session) in [(0, second), (1, third)] {
        ensemble.servers[follower].stop();
        skip_one(&mut client, session);
        ensemble.servers[follower].start();
        ensemble.wait_serving();
    }
    for server in 1..3 {
        take_over(&mut ensemble.servers[server]);
        ensemble.wait_serving();
    }
    assert_equal(&ensemble);
}
