//! What is new in Apache ZooKeeper 3.10, on that release and on zkctl.

use harness::client::{Client, create_body, delete_body};
use harness::engine::Engine::{self, Apache38, Apache39, Apache310, Zkctl};
use harness::ensemble::{COMMON, Ensemble};
use harness::ports::free_port;
use harness::server::Server;
use std::collections::BTreeSet;
use std::net::TcpStream;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::reply::put_multi_end;
use zkctl::wire::request::{MultiOp, WatchedRequest};

fn alone(engine: Engine, lines: &str) -> Ensemble {
    Ensemble::start("release-3-10", |dir| {
        let mut server = Server::new(dir.join("1"), free_port(), &format!("{COMMON}{lines}"));
        server.engine = engine;
        server.identify(1);
        vec![server]
    })
}

#[test]
fn multi_reads_and_quotas_are_refused_alike() {
    let (ok, refused) = (ErrorCode::OK, ErrorCode::BADARGUMENTS);
    for (engine, fronts) in [(Apache39, 0), (Apache310, 0), (Zkctl, 0), (Zkctl, 1)] {
        let ensemble = alone(
            engine,
            &format!("multiRead.maxOps=3\nmultiRead.maxResponseBytes=20\nzkctl.fronts={fronts}\n"),
        );
        let mut client = Client::of(ensemble.addresses()[0]);
        client.create("/a", b"0123456789");
        client.create("/a/second", b"");
        let data = |path| MultiOp::GetData(WatchedRequest { path, watch: false });
        let children = |path| MultiOp::GetChildren(WatchedRequest { path, watch: false });
        for (op, most) in [(data("/none"), 3), (data("/a"), 2), (children("/a"), 2)] {
            let results = [most, most + 1].map(|count| {
                let mut body = Vec::new();
                (0..count).for_each(|_| op.encode(&mut body));
                put_multi_end(&mut body);
                client.insist(OpCode::MultiRead, &body).err
            });
            assert_eq!(results, [ok, refused], "{engine:?} {op:?}");
        }
        assert_eq!(
            client.insist(OpCode::Create, &create_body("/zookeeper/quota/zookeeper_limits", b"")).err,
            refused
        );
    }
}

#[test]
#[ignore = "starts Apache ZooKeeper once more: make soak"]
fn no_znode_that_is_named_like_a_quota_closes_the_way_back() {
    let mut ensemble = alone(Zkctl, "snapCount=10\n");
    let server = &mut ensemble.servers[0];
    let parents = [
        "/zookeeper",
        "/zookeeperX",
        "/zookeeper/other",
        "/zookeeper/quota",
        "/zookeeper/quota/zookeeper_limits2",
    ];
    let paths = parents.iter().flat_map(|parent| {
        ["", "/zookeeper_limits", "/zookeeper_stats"].map(|name| format!("{parent}{name}"))
    });
    let mut client = Client::of(server.address());
    paths.clone().for_each(|path| drop(client.insist(OpCode::Create, &create_body(&path, b"x"))));
    harness::wait::until("a snapshot holds them", || {
        client.set_many("/", b"", 10);
        server.files("snapshot.").len() > 3
    });
    server.stop();
    server.configure(&server.configuration().replace("snapCount=10", ""));
    server.start();
    paths.for_each(|path| drop(client.insist(OpCode::Delete, &delete_body(&path))));
    server.kill();
    // 3.9.7 starts with any such znode.
    server.engine = Apache38;
    server.start();
    server.wait_serving();
}

#[test]
fn a_jvm_flag_for_revocation_checks_is_not_ignored() {
    let dir = harness::run_dir::fresh_dir("revocation-flag");
    let stores = harness::certificates::lines(&harness::certificates::make(&dir), "ssl.", "server", "pem");
    let mut server =
        Server::new(dir.join("1"), free_port(), &format!("{COMMON}client.portUnification=true\n{stores}"));
    server.arguments.push("-Dcom.sun.net.ssl.checkRevocation=true".into());
    assert!(server.start_and_fail().said.contains("or ssl.crl=false"));
    server.configure(&(server.configuration() + "ssl.crl=false\n"));
    server.start();
    server.wait_serving();
}

#[test]
fn a_tls_port_in_the_server_line_stays_closed_without_keys() {
    let port = free_port();
    let line =
        format!("standaloneEnabled=false\nserver.1=127.0.0.1:{}:{};;{port}\n", free_port(), free_port());
    let ensemble = alone(Zkctl, &line);
    assert!(TcpStream::connect(("127.0.0.1", port)).is_err());
    ensemble.servers[0].wait_for_log("stays closed");
}

#[test]
#[ignore = "starts both releases: make soak"]
fn the_new_metrics_are_those_that_the_manual_lists() {
    let names = |engine| -> BTreeSet<String> {
        let mntr = alone(engine, "").servers[0].word("mntr").unwrap();
        mntr.lines().map(|line| line.split('\t').next().unwrap().to_owned()).collect()
    };
    let new = &names(Apache310) - &names(Apache39);
    let is_listed = |name: &String| name.starts_with("zk_op_count_") || name.starts_with("zk_ttl_node_");
    assert!(!new.is_empty() && new.iter().all(is_listed), "{new:?}");
}
