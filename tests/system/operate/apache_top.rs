//! `zkctl top` on a server of Apache ZooKeeper: what its four-letter words and its txn log tell.

use std::net::SocketAddr;
use std::time::Duration;

use harness::apache;
use harness::client::{Client, create_body, ephemeral_body, get_body};
use harness::project::{INVENTORY, Project};
use harness::top::Top;
use harness::wait::until;
use serde_json::json;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::WatchedRequest;

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn apaches_clients_writes_and_holdings_are_shown() {
    let project = Project::new("top-apache");
    let [_, archive] = apache::archives(&project.path);
    let text = std::fs::read_to_string(project.path.join(INVENTORY)).unwrap();
    let (one_node, _) = text.split_once("  - { name: zk2").unwrap();
    let config = "{ admin.enableServer: false, maxSessionTimeout: 600000, 4lw.commands.whitelist: 'srvr, stat, cons, wchc' }";
    let engine =
        format!("engine: apache\napache: {{ archive: {}, heap: 96 }}\nconfig: {config}\n", archive.display());
    project.write(INVENTORY, &format!("{one_node}{engine}"));
    project.expect("deploy --yes", 0);
    let server = SocketAddr::from(([127, 0, 0, 1], project.ports[0]));
    let [mut writer, mut reader] =
        [(); 2].map(|()| Client::with_session(&[server], Duration::from_secs(600)));
    writer.create("/jobs", b"");
    writer.call(OpCode::Create, ephemeral_body("/worker")).unwrap();
    let mut watch = Vec::new();
    WatchedRequest { path: "/jobs", watch: true }.encode(&mut watch);
    reader.call(OpCode::GetData, watch).unwrap();

    let mut top = Top::start(project.command("top"));
    let view = top.until("the watch is listed", |view| view["sessions"][0]["watches"] == 1);
    assert_eq!(
        (&view["nodes"][0]["source"], &view["sessions"][0]["ephemerals"]),
        (&json!("words"), &json!(null))
    );
    assert!(view["nodes"][0]["notes"][1].as_str().unwrap().ends_with("needs dump"), "{view}");
    let create = |n: usize| (OpCode::Create, create_body(&format!("/jobs/job-{n:010}"), b""));
    writer.pipeline(&(0..200).map(create).collect::<Vec<_>>()).unwrap();
    reader.pipeline(&vec![(OpCode::GetData, get_body("/worker")); 500]).unwrap();
    top.catch_up("setData", || writer.set("/jobs", b""));

    assert_eq!(top.sums("paths", "path", "requests")["/jobs/job-*"], 200);
    assert_eq!(top.sums("operations", "operation", "requests")["create"], 200);
    let reader_session = view["sessions"][0]["session"].as_str().unwrap();
    assert_eq!(top.sums("clients", "session", "requests")[reader_session], 500);
    assert!(top.sums("clients", "session", "events")[reader_session] >= 1);
    assert!(top.sums("clients", "session", "bytes").is_empty());
    top.until("the writer has its path", |view| {
        writer.set("/jobs", b"");
        view["clients"][0]["path"] == "/jobs"
    });
    drop(top);
    until("the table names the limits", || {
        String::from_utf8_lossy(&project.run("top -n 1 -d 0.1").stdout)
            .contains("byte counts and the paths of reads are not shown")
    });
}
