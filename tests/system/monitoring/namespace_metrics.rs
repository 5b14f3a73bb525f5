//! The metrics by namespace (`zkctl.metrics.namespaces`), beside those of Apache ZooKeeper after the same requests.

use super::http::{ask, metrics, monitored};
use harness::client::{Client, create_body, ephemeral_body, get_body, multi_body, set_body};
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble};
use harness::ports::free_port;
use harness::server::Server;
use harness::wait::{DEADLINE, until, within};
use std::collections::BTreeSet;
use std::time::Duration;
use zkctl::wire::acl::AclList;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::{CreateRequest, MultiOp, PathIntRequest, SetDataRequest, WatchedRequest};

fn start(name: &str, engine: Engine, lines: &str) -> Ensemble {
    let lines = format!("{COMMON}enforceQuota=true\nmaxSessionTimeout=600000\n{lines}");
    Ensemble::start(name, |dir| monitored(vec![Server::new(dir.join("1"), free_port(), &lines)], engine))
}

fn load(server: &Server) {
    let mut client = Client::with_session(&[server.address()], Duration::from_secs(600));
    for path in ["/app", "/app/größe", "/app/b", "/q", "/zookeeper/quota/q"] {
        client.create(path, b"12345");
    }
    client.create(
        "/zookeeper/quota/q/zookeeper_limits",
        b"count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=2",
    );
    client.create("/zookeeper/quota/q/zookeeper_stats", b"count=0,bytes=0");
    client.create("/q/1", b"");
    assert_eq!(client.call(OpCode::Create, create_body("/q/2", b"")).unwrap().err, ErrorCode::QUOTAEXCEEDED);
    let get = |path| WatchedRequest { path, watch: false };
    let create = CreateRequest { path: "/app/c", data: None, acl: AclList::OPEN, flags: 0, ttl_ms: None };
    let set = MultiOp::SetData(SetDataRequest { path: "/q", data: Some(b"x"), version: -1 });
    let delete = MultiOp::Delete(PathIntRequest { path: "/app/b", value: -1 });
    let reads =
        [MultiOp::GetData(get("/app/b")), MultiOp::GetData(get("/absent")), MultiOp::GetChildren(get("/q"))];
    let mut requests = vec![
        (OpCode::SetData, set_body("/app/größe", &[0; 300])),
        (OpCode::SetData, set_body("/absent", b"")),
        (OpCode::Create, ephemeral_body("/app/worker")),
        (OpCode::MultiRead, multi_body(&reads)),
        (OpCode::Multi, multi_body(&[MultiOp::Create(OpCode::Create, create), set, delete])),
        (OpCode::Multi, multi_body(&[set, delete])),
    ];
    use OpCode::{Exists, GetAcl, GetAllChildrenNumber, GetChildren, GetChildren2, GetData};
    for op in [GetData, Exists, GetChildren, GetChildren2, GetAcl, GetAllChildrenNumber] {
        requests.extend(["/", "/app", "/app/größe", "/absent"].map(|path| (op, get_body(path))));
    }
    requests.into_iter().for_each(|(op, body)| drop(client.call(op, body).unwrap()));
    client.close();
}

/// The lines of the three metrics. Medians are estimates, and Apache's server counts its own reads of `/zookeeper`.
fn lines(page: &str) -> BTreeSet<String> {
    let is_ours = |line: &&str| {
        ["read", "write", "error"].iter().any(|of| line.contains(&format!("{of}_per_namespace")))
    };
    let lines = page
        .lines()
        .filter(is_ours)
        .filter(|line| !line.starts_with("# HELP") && !line.contains("zookeeper"));
    let line = |line: &str| {
        let kept = if line.contains("quantile") { line.rsplit_once(' ').unwrap().0 } else { line };
        kept.replace(",}", "}")
    };
    lines.map(line).collect()
}

#[test]
fn namespaces_have_apaches_metrics_with_the_same_values() {
    let theirs = start("namespaces-theirs", Engine::Apache39, "");
    let ours = [0, 2].map(|fronts| {
        start(
            "namespaces-ours",
            Engine::Zkctl,
            &format!("zkctl.metrics.namespaces=3\nzkctl.fronts={fronts}\n"),
        )
    });
    ours.iter().chain([&theirs]).for_each(|ensemble| load(&ensemble.servers[0]));
    for ours in ours.iter().map(|ensemble| &ensemble.servers[0]) {
        let own = lines(&metrics(ours));
        // Apache's provider adds to its summaries in other threads.
        let apaches = || lines(&metrics(&theirs.servers[0]));
        within(DEADLINE, || (apaches() == own).then_some(()));
        assert_eq!(own, apaches());
        assert!(own.contains("quota_exceeded_error_per_namespace{key=\"q\"} 1.0"), "{own:#?}");
        assert_eq!(ask(ours, "monitor")["cnt_app_read_per_namespace"], 9);

        Client::of(ours.address()).create("/fourth", b"");
        let mntr = until("mntr is answered", || ours.word("mntr"));
        assert!(
            mntr.contains("\nzk_max_app_write_per_namespace\t310\n") && !mntr.contains("fourth"),
            "{mntr}"
        );
        assert!(mntr.contains("\nzk_q_quota_exceeded_error_per_namespace\t1\n"), "{mntr}");
    }
}
