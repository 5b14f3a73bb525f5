//! Limits for sessions and requests that are off unless zoo.cfg sets them.

use crate::server_processes::sessions::{NEW, attach};
use harness::client::{Client, set_body};
use harness::ensemble::Ensemble;
use harness::run_dir::{freeze, signal};
use harness::wait::until;
use rustix::process::Signal;
use std::io;
use std::thread;
use std::time::Duration;
use zkctl::jute;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;

#[test]
fn no_more_sessions_begin_than_there_are_tokens() {
    let lines = "connection_throttle_tokens=3\nconnection_throttle_fill_time=3600000\n";
    let ensemble = Ensemble::standalone("throttled-sessions", lines);
    let server = &ensemble.servers[0];
    for _ in 0..3 {
        attach(server.address(), &NEW).unwrap();
    }
    assert_eq!(attach(server.address(), &NEW).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    assert_eq!(server.metric("zk_connection_rejected").as_deref(), Some("1"));
}

#[test]
fn large_requests_beyond_their_limit_end_the_connection() {
    let lines = "largeRequestThreshold=1000\nlargeRequestMaxBytes=3000\n";
    let ensemble = Ensemble::standalone("large-requests", lines);
    let mut client = Client::of(ensemble.servers[0].address());
    client.create("/a", &[7; 2000]);
    client.set("/a", &[7; 2000]);
    assert!(client.call(OpCode::SetData, set_body("/a", &[7; 3000])).is_err());
    client.set("/a", &[7; 900]);
}

/// A write waits until an earlier `getEphemerals` is answered, which waits for a sync. Here that takes longer than a write may wait.
#[test]
fn a_write_that_waited_too_long_is_refused() {
    const WAIT: Duration = Duration::from_millis(50);
    let lines = format!("throttled_op_wait_time={}\n", WAIT.as_millis());
    let ensemble = Ensemble::three("throttled-writes", &lines);
    let leader = &ensemble.servers[ensemble.leader()];
    let mut client = Client::of(leader.address());
    client.create("/a", b"before");
    let followers = || ensemble.servers.iter().filter(|s| s.address() != leader.address());
    followers().for_each(|f| freeze(f.pid()));
    let mut path = Vec::new();
    jute::put_string(&mut path, "/a");
    let requests = [
        (OpCode::Sync, path.clone()),
        (OpCode::GetEphemerals, path),
        (OpCode::SetData, set_body("/a", b"late")),
    ];
    let answers = thread::scope(|scope| {
        let asked = scope.spawn(|| client.pipeline(&requests));
        until("the write waits", || leader.word("reqs").filter(|all| all.contains("setData")));
        thread::sleep(WAIT * 2);
        followers().for_each(|f| signal(f.pid(), Signal::CONT));
        asked.join().unwrap().unwrap()
    });
    let errors: Vec<_> = answers.iter().map(|answer| answer.err).collect();
    assert_eq!(errors, [ErrorCode::OK, ErrorCode::OK, ErrorCode::THROTTLEDOP]);
    assert_eq!(client.get("/a").0, b"before");
}
