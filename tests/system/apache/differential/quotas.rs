//! Quotas: what both servers show as usage, after every kind of write and after a restart, and which writes they refuse.

use harness::client::{Client, create_body, ephemeral_body, get_body, set_body};
use harness::engine::Engine::{self, Apache39, Zkctl};
use harness::ensemble::COMMON;
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use zkctl::jute::Reader;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::PathIntRequest;

const LIMITS: &str = "/zookeeper/quota/a/zookeeper_limits";
const USAGE: &str = "/zookeeper/quota/a/zookeeper_stats";

fn delete_body(path: &str) -> Vec<u8> {
    let mut body = Vec::new();
    PathIntRequest { path, value: -1 }.encode(&mut body);
    body
}

fn usage(client: &mut Client) -> String {
    String::from_utf8(client.get(USAGE).0).unwrap()
}

/// The result of each write, with the usage after it.
fn writes(client: &mut Client) -> Vec<(ErrorCode, String)> {
    let limits = b"count=3,bytes=-1=;byteHardLimit=20;countHardLimit=4";
    let writes = [
        (OpCode::Create, create_body("/a", b"12345")),
        (OpCode::Create, create_body("/a/early", b"")),
        (OpCode::Create, create_body("/zookeeper/quota/a", b"")),
        (OpCode::Create, create_body(LIMITS, limits)),
        (OpCode::Create, create_body(USAGE, b"count=0,bytes=0")),
        (OpCode::Create, create_body("/a/b", b"123")),
        (OpCode::Create, create_body("/beside", b"not counted")),
        (OpCode::SetData, set_body("/a/b", b"1234567")),
        (OpCode::SetData, set_body("/a/b", b"123456789012345678901")),
        (OpCode::Create, ephemeral_body("/a/b-session")),
        (OpCode::Create, create_body("/a/b/one-too-many", b"")),
        (OpCode::SetData, set_body("/a", b"")),
        (OpCode::Delete, delete_body("/a/early")),
        (OpCode::Create, create_body("/a/b/fits-again", b"1234567890")),
        (OpCode::Create, create_body("/a/b/not-this", b"")),
    ];
    let write = |(op, body): (OpCode, Vec<u8>)| {
        let err = client.insist(op, &body).err;
        let shown = client.insist(OpCode::GetData, &get_body(USAGE));
        let shown = Reader::new(&shown.body).buffer().ok().flatten().unwrap_or_default().to_vec();
        (err, String::from_utf8(shown).unwrap())
    };
    writes.into_iter().map(write).collect()
}

/// What a server shows and refuses, and the usage after its restart.
fn run(engine: Engine, name: &str) -> (Vec<(ErrorCode, String)>, [String; 2]) {
    let mut server = Server::new(fresh_dir(name), free_port(), &format!("{COMMON}enforceQuota=true\n"));
    server.engine = engine;
    server.start();
    server.wait_serving();
    let mut client = Client::of(server.address());
    let written = writes(&mut client);
    client.close();
    let before = usage(&mut Client::of(server.address()));
    server.stop();
    server.start();
    server.wait_serving();
    (written, [before, usage(&mut Client::of(server.address()))])
}

#[test]
fn usage_is_counted_and_limits_are_kept_as_by_apache() {
    let theirs = run(Apache39, "quotas-apache");
    let ours = run(Zkctl, "quotas-zkctl");
    assert_eq!(ours, theirs);
    let refused = ours.0.iter().filter(|(err, _)| *err == ErrorCode::QUOTAEXCEEDED).count();
    assert_eq!((refused, ours.1[1].as_str()), (3, "count=3,bytes=17"), "{ours:?}");
}

/// Whether a server logs a write that exceeds a soft quota.
fn logs_a_soft_quota(engine: Engine, lines: &str) -> bool {
    let mut server = Server::new(fresh_dir("soft-quota"), free_port(), &format!("{COMMON}{lines}"));
    server.engine = engine;
    server.start();
    server.wait_serving();
    let mut client = Client::of(server.address());
    client.create("/jobs", b"");
    client.create("/zookeeper/quota/jobs", b"");
    client.create("/zookeeper/quota/jobs/zookeeper_limits", b"count=1,bytes=-1");
    client.create("/zookeeper/quota/jobs/zookeeper_stats", b"count=0,bytes=0");
    client.create("/jobs/a", b"");
    client.close();
    server.stop();
    let log = server.complete_log();
    log.contains("Quota exceeded: /jobs") || log.contains("quota of /jobs")
}

#[test]
fn only_apache_needs_enforce_quota_to_log_a_soft_quota() {
    assert!(logs_a_soft_quota(Apache39, "enforceQuota=true\n"));
    assert!(!logs_a_soft_quota(Apache39, ""));
    assert!(logs_a_soft_quota(Zkctl, ""));
}
