//! What the shadow concludes, and what its report says.

use super::{Shadow, one_voter, relay, server_flag};
use crate::apache::mixed::setup::start;
use harness::client::{Client, create_body, delete_body, ephemeral_body, multi_body, set_body};
use harness::command::{must, program};
use harness::engine::Engine::{Apache39, Apache310};
use harness::ensemble::Ensemble;
use harness::log::Log;
use harness::project::Project;
use harness::run_dir::{freeze, signal};
use harness::wait::{until, within};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::process::Stdio;
use std::time::Duration;
use zkctl::wire::acl::AclList;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::{CreateRequest, MultiOp, SetDataRequest};

fn follow(project: &Project, flags: &str) -> Shadow {
    let shadow = Shadow::start(project, flags);
    shadow.wait_for(": following", 1);
    shadow
}

/// The ensemble's JVM has no UTF-8 locale.
pub(super) fn apache_s_wrong_digests_are_excused(ensemble: &Ensemble, project: &Project) {
    let mut client = Client::of(ensemble.addresses()[0]);
    client.create("/größe", b"in the snapshot");
    let shadow = follow(project, &server_flag(ensemble));
    let create = |path, flags, ttl_ms| CreateRequest { path, data: None, acl: AclList::OPEN, flags, ttl_ms };
    let set_root = MultiOp::SetData(SetDataRequest { path: "/", data: Some(b"root"), version: -1 });
    let multi = multi_body(&[set_root, MultiOp::Create(OpCode::Create, create("/app", 0, None))]);
    assert!(client.call(OpCode::Multi, multi).unwrap().err.is_ok());
    let mut with_ttl = Vec::new();
    create("/größe/ttl", 5, Some(600_000)).encode(&mut with_ttl);
    for (op, body) in [
        (OpCode::SetData, set_body("/größe", &[7; 3_000_000])),
        (OpCode::Create, create_body("/größe/名", b"")),
        (OpCode::Create, ephemeral_body("/größe/é")),
        (OpCode::CreateTtl, with_ttl),
        (OpCode::Delete, delete_body("/größe/名")),
    ] {
        assert!(client.call(op, body).unwrap().err.is_ok());
    }
    client.close();
    let report = shadow.end(0);
    assert_eq!((&report["digests_excused"], &report["digest_charset"]), (&json!(1), &json!("ASCII")));
    let writes = json!({
        "multi": 1, "setData": 2, "create": 2, "createEphemeral": 1, "createTTL": 1, "delete": 1, "closeSession": 1
    });
    assert_eq!(report["writes"], writes);
    let needed = report["needed_settings"].as_array().unwrap().iter();
    let needed: Vec<_> = needed.map(|setting| format!("{}={}", setting["key"], setting["value"])).collect();
    assert_eq!(needed, [r#""jute.maxbuffer"="3145728""#, r#""extendedTypesEnabled"="true""#]);

    // `recover` replays the logs as this command does.
    let (data, server) = (ensemble.servers[0].data(), ensemble.addresses()[0]);
    let said = project
        .expect(&format!("data copy {} zk://{server}/größe/名 --before-delete --yes", data.display()), 0);
    assert!(said.contains("1 created") && said.contains("without a UTF-8 locale"), "{said}");
}

pub(super) fn a_lost_link_is_inconclusive(ensemble: &Ensemble, project: &Project) {
    let mut client = Client::of(ensemble.addresses()[0]);
    // The leader is frozen before the link ends, so that the shadow cannot join again.
    let (leader, (send_seen, seen)) = (ensemble.servers[0].pid(), std::sync::mpsc::channel());
    relay(project, ensemble, move |bytes| {
        if memchr::memmem::find(bytes, b"/seen").is_some() {
            let _ = send_seen.send(());
        }
        let is_last = memchr::memmem::find(bytes, b"/missed").is_some();
        if is_last {
            freeze(leader);
        }
        !is_last
    });
    let shadow = follow(project, "");
    client.create("/seen", b"");
    seen.recv().unwrap();
    let write = std::thread::spawn(move || client.call(OpCode::Create, create_body("/missed", b"")).is_ok());
    shadow.wait_for("the link has ended", 1);
    let report = shadow.end(1);
    signal(leader, Signal::CONT);
    write.join().unwrap();
    assert!(report["error"]["what"].as_str().unwrap().starts_with("inconclusive: "), "{report}");
}

#[test]
#[ignore = "starts a JVM: make gate-slow"]
fn a_machine_keeps_its_id_and_a_lost_terminal_leaves_the_report() {
    let (ensemble, project) = (one_voter(Apache310, ""), Project::empty("shadow-hang-up"));
    let (flags, other) = (server_flag(&ensemble), Project::empty("shadow-simultaneous"));
    let log = project.path.join("hang-up.log");
    let mut command = project.command(&format!("shadow --yes -o json {flags}"));
    let mut first = command.stdout(Stdio::piped()).stderr(File::create(&log).unwrap()).spawn().unwrap();
    Log::file(log).wait_for(": following");
    let second = follow(&other, &flags);
    Client::of(ensemble.addresses()[0]).close();
    drop(first.stdout.take());
    signal(first.id(), Signal::HUP);
    assert!(first.wait().unwrap().success());
    let saved = fs::read_dir(&project.path).unwrap().map(|entry| entry.unwrap().path());
    let saved = saved.into_iter().find(|path| path.to_string_lossy().contains("/zkctl-shadow-")).unwrap();
    let first: Value = serde_json::from_slice(&fs::read(saved).unwrap()).unwrap();
    // The second shadow has opened and closed a session too.
    assert_eq!(first["digests_compared"], 4);
    assert_ne!(second.end(0)["id"], first["id"]);
    // The shadow of another test may hold the id for a while.
    until("a later run has the id of the first", || follow(&project, &flags).end(1)["id"] == first["id"]);
}

#[test]
#[ignore = "holds up commits for half a minute: make soak"]
fn slow_commits_cause_no_new_snapshot() {
    let ensemble = start("shadow-slow-commits", [Apache39; 3], "initLimit=100\nsyncLimit=100\n");
    let project = Project::empty("shadow-slow-commits-operator");
    let leader = ensemble.leader();
    let mut client = Client::with_session(&[ensemble.servers[leader].address()], Duration::from_secs(40));
    client.create("/slow", b"");
    let shadow = follow(&project, &server_flag(&ensemble));
    client.set("/slow", b"fast");
    let followers = || (0..3).filter(|n| *n != leader).map(|n| ensemble.servers[n].pid());
    for _ in 0..3 {
        followers().for_each(freeze);
        std::thread::scope(|scope| {
            let write = scope.spawn(|| client.set("/slow", b"slow"));
            assert!(within(Duration::from_secs(7), || write.is_finished().then_some(())).is_none());
            followers().for_each(|pid| signal(pid, Signal::CONT));
        });
    }
    let report = shadow.end(0);
    assert_eq!((&report["snapshots"], &report["writes"]["setData"]), (&json!(1), &json!(4)));
}

#[test]
#[ignore = "starts a JVM twice: make gate-slow"]
fn it_rejoins_after_an_upgrade_has_replaced_its_binary() {
    let (mut ensemble, project) = (one_voter(Apache310, ""), Project::empty("shadow-upgraded"));
    let binary = project.path.join("zkctl");
    // A file that this process has written could still be open in the child of another test, and could then not be executed.
    must("cp", &[&program(), binary.to_str().unwrap()]);
    let shadow = Shadow::start_binary(&binary, &project, &server_flag(&ensemble));
    shadow.wait_for(": following", 1);

    project.write("zkctl.new", "another release");
    fs::rename(project.path.join("zkctl.new"), &binary).unwrap();
    ensemble.servers[0].kill();
    ensemble.servers[0].start();
    ensemble.wait_serving();
    shadow.wait_for(": following", 2);
    Client::of(ensemble.addresses()[0]).create("/after", b"");
    shadow.end(0);
}
