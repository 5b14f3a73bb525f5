//! `status` and `top` with `--server`, on three servers of any engine with the default whitelist.

use crate::balancer::Balancer;
use crate::client::{Client, get_body};
use crate::engine::Engine;
use crate::ensemble::Ensemble;
use crate::ports::free_port;
use crate::project::Project;
use crate::run_dir::{freeze, signal};
use crate::server::Server;
use crate::top::Top;
use crate::wait::until;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::Path;
use zkctl_proto::wire::opcode::OpCode;

/// Three voters. With `lists_ports` the member list has their client ports.
pub fn three(name: &str, engine: Engine, lists_ports: bool) -> Ensemble {
    Ensemble::start(name, |dir| servers(dir, engine, lists_ports, ""))
}

/// A leader that takes no clients is no fault.
pub fn an_exclusive_leader_is_healthy(engine: Engine) {
    let project = Project::empty("direct-exclusive");
    let mut servers = servers(&project.path, engine, true, "leaderServes=no\n");
    servers.iter_mut().for_each(|server| server.start());
    let all = Vec::from_iter(servers.iter().map(|server| server.address().to_string()));
    let found = status(&project, &all.join(","), 0, "perhaps because of leaderServes=no");
    assert_eq!(
        column(&found, "writes").as_array().unwrap().iter().filter(|writes| writes.is_null()).count(),
        1
    );
}

/// The servers of `three`, not yet started, with further lines of zoo.cfg.
pub fn servers(dir: &Path, engine: Engine, lists_ports: bool, config: &str) -> Vec<Server> {
    let ports = [(); 3].map(|()| free_port());
    let line = |(sid, port): (usize, u16)| {
        let client = if lists_ports { format!(";{port}") } else { String::new() };
        format!("server.{sid}=127.0.0.1:{}:{}{client}\n", free_port(), free_port())
    };
    let members: String = (1..).zip(ports).map(line).collect();
    let lines = format!("tickTime=2000\ninitLimit=30\nsyncLimit=30\npreAllocSize=1024\n{config}{members}");
    let make = |(sid, port): (usize, u16)| {
        let mut server = Server::new(dir.join(sid.to_string()), port, &lines);
        server.engine = engine;
        server.identify(sid);
        server
    };
    (1..).zip(ports).map(make).collect()
}

/// Repeats `status --server` until it exits with `code` and its summary has `text`.
#[track_caller]
pub fn status(project: &Project, servers: &str, code: i32, text: &str) -> Value {
    until(&format!("status exits with {code}: {text}"), || {
        let output = project.run(&format!("status --server {servers} -o json"));
        println!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        let status: Value = serde_json::from_slice(&output.stdout).unwrap();
        (output.status.code() == Some(code) && status["summary"].as_str().unwrap().contains(text))
            .then_some(status)
    })
}

fn column(status: &Value, key: &str) -> Value {
    status["nodes"].as_array().unwrap().iter().map(|node| node[key].clone()).collect()
}

/// One server leads to the others, whose load is shown, also while one hangs. No znode changes.
pub fn members_are_found(ensemble: &mut Ensemble) {
    let project = Project::empty("direct");
    let (leader, follower) = (ensemble.leader(), ensemble.follower());
    let seed = format!("localhost:{}", ensemble.servers[leader].port);
    let mut client = Client::of(ensemble.servers[leader].address());
    let root = client.get("/").1;

    let found = status(&project, &seed, 0, &format!("healthy: 3 of 3 voters serve, {seed} leads"));
    assert_eq!(
        (column(&found, "id"), column(&found, "writes")),
        (json!([1, 2, 3]), json!([true, true, true]))
    );
    assert_eq!(
        column(&found, "client_port"),
        ensemble.servers.iter().map(|server| server.port).collect::<Value>()
    );
    assert!(found["summary"].as_str().unwrap().ends_with("add mntr to `4lw.commands.whitelist`"), "{found}");

    let mut top = Top::start(project.command(&format!("top --server {seed}")));
    let view = top.until("the reads are counted", |view| {
        client.pipeline(&vec![(OpCode::Exists, get_body("/")); 100]).unwrap();
        view["nodes"][leader]["requests"].as_u64() >= Some(100)
    });
    let notes = view["nodes"][leader]["notes"].to_string();
    assert!(notes.contains("for clients, sessions") && notes.contains("needs cons, wchc, dump"), "{notes}");

    freeze(ensemble.servers[follower].pid());
    top.until("the hung server is named", |view| {
        view["nodes"][follower]["error"].is_string() && view["nodes"][leader]["seconds"].as_f64() > Some(0.0)
    });
    let hung = ensemble.servers[follower].address();
    let ends = format!("writes are acknowledged; {hung} could not be asked");
    assert_eq!(status(&project, &seed, 10, &ends)["nodes"][follower]["state"], "silent");
    status(&project, &hung.to_string(), 4, "the member list could not be read from any server");
    signal(ensemble.servers[follower].pid(), Signal::CONT);
    top.until("it counts again", |view| view["nodes"][follower]["seconds"].as_f64() > Some(0.0));
    assert_eq!(Client::of(ensemble.servers[leader].address()).get("/").1, root);

    (0..3).filter(|at| *at != leader).for_each(|at| ensemble.servers[at].kill());
    status(&project, &seed, 4, "none of the queried servers acknowledges a write");
}

/// Every run at a load balancer shows each member with its own mode.
pub fn a_load_balancer_leads_to_the_members(ensemble: &Ensemble) {
    let (project, leader, all) = (Project::empty("direct-balanced"), ensemble.leader(), ensemble.addresses());
    let balancer = Balancer::start(all.clone());
    let modes: Value = (0..3).map(|at| if at == leader { "leader" } else { "follower" }).collect();
    for _ in 0..10 {
        let found = project.json(&format!("status --server {}", balancer.address));
        assert_eq!(column(&found, "node"), all.iter().map(SocketAddr::to_string).collect::<Value>());
        assert_eq!(column(&found, "mode"), modes, "{found}");
    }
}

/// If no member can be asked at an address of its own, the load balancer is not taken for one of them.
pub fn a_load_balancer_is_no_member(ensemble: &Ensemble) {
    let (project, balancer) = (Project::empty("direct-only-balanced"), Balancer::start(ensemble.addresses()));
    let summary = "unknown: at least 0 of 3 voters serve; writes are acknowledged";
    let found = status(&project, &balancer.address.to_string(), 4, summary);
    assert_eq!(column(&found, "id"), json!([1, 2, 3, 0]));
    assert!(found["nodes"][3]["remark"].as_str().unwrap().contains("leads to several servers"), "{found}");
    // A forwarded port leads to one server.
    let forwarded =
        Vec::from_iter(ensemble.addresses().into_iter().map(|server| Balancer::start(vec![server])));
    let named = Vec::from_iter(forwarded.iter().map(|port| port.address.to_string()));
    let found = status(&project, &named.join(","), 0, "healthy: 3 of 3 voters serve");
    assert_eq!(column(&found, "node"), json!(named));
}

/// Servers on one host whose client ports are in no list must all be named.
pub fn unlisted_ports_are_asked_for(ensemble: &Ensemble) {
    let (project, all) = (Project::empty("direct-unlisted"), ensemble.addresses());
    let found = status(&project, &all[1].to_string(), 4, "unknown: at least 1 of 3 voters serve");
    assert_eq!(column(&found, "state"), json!(["unknown", "serving", "unknown"]));
    assert!(
        found["nodes"][0]["remark"].as_str().unwrap().ends_with("add its address to --server"),
        "{found}"
    );
    let named = format!("{},{},{},localhost:{}/chroot", all[2], all[0], all[1], all[0].port());
    let found = status(&project, &named, 0, "healthy: 3 of 3 voters serve");
    assert_eq!(column(&found, "node"), all.iter().map(ToString::to_string).collect::<Value>());
}

/// Repeats a command until it exits with `code` and prints all `texts`. Returns its stdout.
#[track_caller]
pub fn shows(project: &Project, line: &str, code: i32, texts: &[&str]) -> String {
    until(&format!("{line} exits with {code}: {texts:?}"), || {
        let output = project.run(line);
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        println!("{said}");
        (output.status.code() == Some(code) && texts.iter().all(|text| said.contains(text))).then_some(said)
    })
}

/// Production runs its servers 1 and 3. Staging has the same ids and peer ports, and runs 1 and 2.
pub fn a_stranger_is_not_counted(engine: Engine) {
    let project = Project::empty("direct-stranger");
    let ports = [(); 3].map(|()| format!("{}:{}", free_port(), free_port()));
    let mut servers = [(1, 1), (2, 2), (1, 3), (2, 1)].map(|(host, sid)| {
        let members: String =
            (1..).zip(&ports).map(|(sid, ports)| format!("server.{sid}=127.0.0.{host}:{ports}\n")).collect();
        let lines = format!("tickTime=2000\ninitLimit=30\nsyncLimit=30\npreAllocSize=1024\n{members}");
        let mut server = Server::new(project.path.join(format!("{host}-{sid}")), free_port(), &lines);
        server.engine = engine;
        server.identify(sid);
        std::fs::write(server.data().join("initialize"), "").unwrap();
        server.start();
        server
    });
    let [one, stranger, three, _] = servers.each_mut().map(|server| {
        server.wait_serving();
        server.address()
    });
    for named in [format!("{one},{stranger},{three}"), format!("{stranger},{three},{one}")] {
        let found = status(&project, &named, 10, "degraded: 2 of 3 voters serve");
        assert_eq!(found["nodes"][3]["node"], stranger.to_string());
        assert!(found["nodes"][3]["remark"].as_str().unwrap().contains("another ensemble"), "{found}");
    }
}
