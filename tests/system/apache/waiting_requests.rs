//! Requests that wait, behind others or for their own bytes, fare alike on Apache's server and on zkctl's.

use harness::client::{Client, set_body};
use harness::engine::Engine;
use harness::ensemble::COMMON;
use harness::framed::Framed;
use harness::history::acl::Acl;
use harness::history::{Op, codec};
use harness::memory::client::request;
use harness::memory::cluster::hello;
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::DEADLINE;
use std::thread;
use std::time::Duration;
use zkctl::jute::Reader;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::reply::ReplyHeader;

fn start(engine: Engine, name: &str) -> Server {
    // Apache does not count a part of a request as a sign of life, so short sessions would expire on a busy machine.
    let lines = format!("{COMMON}minSessionTimeout=300000\nmaxSessionTimeout=300000\n");
    let mut server = Server::new(fresh_dir(name), free_port(), &lines);
    server.engine = engine;
    server.start();
    server.wait_serving();
    server
}

fn session(server: &Server) -> Framed {
    let (mut client, mut bytes) = (Framed::dial(server.address(), DEADLINE, DEADLINE).unwrap(), Vec::new());
    hello(&mut bytes);
    client.send(&bytes).and_then(|()| client.frame()).unwrap();
    client
}

/// The error of the reply with this xid. Other replies before it are skipped.
fn error_of(client: &mut Framed, xid: i32) -> ErrorCode {
    loop {
        let header = ReplyHeader::read(&mut Reader::new(&client.frame().unwrap())).unwrap();
        if header.xid == xid {
            return header.err;
        }
    }
}

#[test]
#[ignore = "starts a JVM: make gate-slow"]
fn an_identity_does_not_count_for_earlier_requests() {
    let add_auth = |proof: &str| Op::AddAuth { scheme: "digest".into(), proof: proof.into() };
    let acl = Acl::of(31, "auth", "");
    let create =
        Op::Create { path: "/a".into(), data: Vec::new(), flags: 0, ttl_ms: None, acl, with_stat: false };
    let set = Op::SetData { path: "/".into(), data: Vec::new(), version: -1 };
    let read = Op::GetData { path: "/a".into(), watch: false };
    let pipeline = |ops: &[Op]| Vec::from_iter((2..).zip(ops).flat_map(|(xid, op)| codec::request(op, xid)));
    for engine in [Engine::Apache39, Engine::Zkctl] {
        let server = start(engine, "later-identity");
        let (mut owner, list) = (session(&server), Op::GetEphemerals { prefix: "/".into() });
        owner
            .send(&pipeline(&[add_auth("alice:a"), set.clone(), list, create.clone(), add_auth("bob:b")]))
            .unwrap();
        assert_eq!(error_of(&mut owner, 5), ErrorCode::OK, "{engine:?}");

        let mut other = session(&server);
        let ops = [add_auth("bob:b"), set.clone(), read.clone(), add_auth("alice:a"), read.clone()];
        other.send(&pipeline(&ops)).unwrap();
        assert_eq!(
            [4, 6].map(|xid| error_of(&mut other, xid)),
            [ErrorCode::NOAUTH, ErrorCode::OK],
            "{engine:?}"
        );
    }
}

/// `torture::memory::mixes` puts small zkctl servers through this.
#[test]
#[ignore = "starts a JVM: make gate-slow"]
fn apache_serves_a_write_beside_slow_uploads_and_closes_none_in_an_outage() {
    const OUTAGE: Duration = Duration::from_millis(2500);
    let server = start(Engine::Apache39, "slow-uploads");
    let mut writer = Client::of(server.address());
    let write = request(2, OpCode::SetData, &set_body("/", &vec![7; 800_000]));
    let mut senders = Vec::from_iter((0..70).map(|_| session(&server)));
    senders.iter_mut().for_each(|sender| sender.send(&write[..200_000]).unwrap());
    writer.create("/a", &vec![7; 500_000]);
    thread::sleep(OUTAGE);
    for sender in &mut senders {
        sender.send(&write[200_000..]).unwrap();
        assert_eq!(error_of(sender, 2), ErrorCode::OK);
    }
}
