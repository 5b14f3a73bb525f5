//! A command that has an inventory uses only servers of that inventory's ensemble.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc;
use std::thread;

use super::stranger_scenarios::{
    a_standalone_server_on_a_client_port_is_refused, every_command_refuses, stranger,
};
use harness::engine::Engine;
use harness::ports::free_port;
use harness::project::{INVENTORY, Project};
use harness::wait::DEADLINE;

fn inventory_of(project: &Project) -> String {
    fs::read_to_string(project.path.join(INVENTORY)).unwrap()
}

fn first_port(project: &Project) -> SocketAddr {
    ([127, 0, 0, 1], project.ports[0]).into()
}

/// A project whose inventory has only the node zk1.
pub(super) fn single_node(name: &str) -> Project {
    let project = Project::new(name);
    let text = inventory_of(&project);
    let lines = text.split_inclusive('\n').filter(|line| !line.contains("zk2") && !line.contains("zk3"));
    project.write(INVENTORY, &lines.collect::<String>());
    project
}

#[test]
fn a_standalone_server_is_refused() {
    a_standalone_server_on_a_client_port_is_refused(Engine::Zkctl);
}

#[test]
fn a_member_of_another_ensemble_is_passed_over() {
    let project = Project::new("member-stranger");
    project.expect("deploy --yes", 0);
    project.expect("stop zk1 --yes", 0);
    let members = format!("standaloneEnabled=false\nserver.1=127.0.0.1:{}:{}\n", free_port(), free_port());
    let (server, mut client) = stranger(&project, Engine::Zkctl, &members);
    for line in ["shell create /x", "set /x ours", &format!("data copy zk://{}/x /copy -y", server.address())]
    {
        project.expect(line, 0);
    }
    assert_eq!(project.expect("get /x", 0) + &project.expect("get /copy", 0), "ourstheirs");
    assert_eq!(client.get("/x").0, b"theirs");
    assert!(project.expect("bench -y -n 1", 1).contains("its members are 127.0.0.1:"));
}

#[test]
fn the_same_inventory_in_another_project_is_refused_and_an_outdated_one_is_not() {
    let project = single_node("twins");
    project.expect("deploy --yes", 0);
    project.expect("create /x theirs", 0);
    let twin = Project::empty("twins-other");
    twin.write(INVENTORY, &inventory_of(&project));
    every_command_refuses(&twin, "no server runs in");

    // It shares no quorum port with the ensemble, and has a node that is gone.
    let quorum_port = |offset: u16| format!("quorum_port: {}", project.ports[0] + offset);
    let gone = format!("  - {{ name: zk9, id: 9, host: 127.0.0.1, client_port: {} }}\n", project.ports[1]);
    let outdated = inventory_of(&project).replace(&quorum_port(1), &quorum_port(5)) + &gone;
    twin.write(INVENTORY, &outdated.replace("../.zkctl", project.path.join(".zkctl").to_str().unwrap()));
    assert_eq!(twin.expect("get /x", 0), "theirs");
    twin.expect("shell set /x ours", 0);

    the_check_adds_no_round_trip(&project);
}

fn the_check_adds_no_round_trip(project: &Project) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let client_port = |port: u16| format!("client_port: {port}");
    project.edit(&client_port(project.ports[0]), &client_port(listener.local_addr().unwrap().port()));
    let (counted, counts) = mpsc::channel();
    let server = first_port(project);
    thread::spawn(move || {
        listener.incoming().try_for_each(|client| counted.send(count_round_trips(client.unwrap(), server)))
    });
    // Each command opens a session, and closes it. The shell sends no sync, and waits for the member list before it writes.
    for line in ["get /x", "set /x v", "shell set /x w"] {
        project.expect(line, 0);
        assert_eq!(counts.recv_timeout(DEADLINE), Ok(4), "{line}");
    }
}

/// Forwards one connection, and returns how often the client has sent something after an answer, or at the start.
fn count_round_trips(client: TcpStream, server: SocketAddr) -> usize {
    let server = TcpStream::connect(server).unwrap();
    let (is_answered, count) = (AtomicBool::new(true), AtomicUsize::new(0));
    let forward = |mut from: &TcpStream, mut to: &TcpStream, on_bytes: &dyn Fn()| {
        let mut bytes = [0; 4096];
        while let Ok(len @ 1..) = from.read(&mut bytes) {
            on_bytes();
            to.write_all(&bytes[..len]).unwrap();
        }
        let _ = to.shutdown(Shutdown::Both);
    };
    thread::scope(|scope| {
        scope.spawn(|| forward(&server, &client, &|| is_answered.store(true, Ordering::SeqCst)));
        forward(&client, &server, &|| {
            count.fetch_add(usize::from(is_answered.swap(false, Ordering::SeqCst)), Ordering::SeqCst);
        });
    });
    count.into_inner()
}
