//! Members that change while clients write: no server restarts, and no client loses its connection.

use harness::client::Client;
use harness::ensemble::Ensemble;
use harness::ports::free_port;
use harness::trees::{assert_equal, members_of};
use harness::wait::{setting, until};
use harness::writer::Writer;
use harness::writers::Writers;
use std::net::{TcpListener, TcpStream};
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::ReconfigRequest;
use zkctl::wire::words::Mode;

/// Three voters, and more servers that have joined and are in no list of the others. Also returns how these are described.
fn three_and(more: usize, name: &str) -> (Ensemble, Vec<String>) {
    let mut ensemble = Ensemble::three(name, "reconfigEnabled=true\nskipACL=yes\n");
    let lines = (0..more).map(|_| {
        let new = ensemble.join_unlisted("participant");
        line_of(&ensemble, new)
    });
    let lines = lines.collect();
    ensemble.wait_serving();
    (ensemble, lines)
}

/// How a server is described: by the line in its own zoo.cfg, with the client port.
pub(super) fn line_of(ensemble: &Ensemble, at: usize) -> String {
    let server = &ensemble.servers[at];
    let configuration = server.configuration();
    let own = configuration.lines().find(|line| line.starts_with(&format!("server.{}=", at + 1)));
    format!("{};{}", own.unwrap(), server.address().port())
}

/// Asks a server for a reconfig.
#[track_caller]
pub(super) fn ask(ensemble: &Ensemble, joining: &[String], leaving: &[usize]) {
    let joining = joining.join(",");
    let leaving = leaving.iter().map(usize::to_string).collect::<Vec<_>>().join(",");
    let mut body = Vec::new();
    let [joining, leaving] = [&joining, &leaving].map(|ids| Some(ids.as_str()).filter(|ids| !ids.is_empty()));
    ReconfigRequest { joining, leaving, members: None, from_version: -1 }.encode(&mut body);
    let asked = ensemble.servers.iter().find(|server| server.is_running()).unwrap();
    let mut client = Client::of(asked.address());
    let reply = client.call(OpCode::Reconfig, body).unwrap();
    assert_eq!(reply.err, ErrorCode::OK, "{joining:?} {leaving:?}");
    client.close();
}

/// Asks a server for a reconfig, and waits until all servers go by it.
#[track_caller]
fn reconfig(ensemble: &Ensemble, joining: &[String], leaving: &[usize], voters: &[i64]) {
    ask(ensemble, joining, leaving);
    for server in &ensemble.servers {
        until("all servers have the new members", || {
            members_of(server).voters().map(|m| m.sid.0).eq(voters.iter().copied()).then_some(())
        });
    }
}

/// Changes members again and again while clients write: one of `watched`, whose longest wait in each round is told, and four of
/// the servers in `written`. None of them loses its connection, and no write is lost. `MEMBER_ROUNDS` says how often.
#[track_caller]
fn under_load(
    ensemble: &mut Ensemble,
    watched: usize,
    written: &[usize],
    mut change: impl FnMut(&mut Ensemble),
) {
    let addresses = ensemble.addresses();
    let writers = Writers::start(&written.iter().map(|at| addresses[*at]).collect::<Vec<_>>(), 4);
    let slowest = Writer::of_one_znode(addresses[watched]);
    let mut waits = Vec::new();
    for _ in 0..setting("MEMBER_ROUNDS", 2) {
        writers.wait_for(200);
        let first = slowest.count();
        change(ensemble);
        writers.wait_for(200);
        waits.push(slowest.since(first).longest_wait().as_micros());
    }
    slowest.end();
    waits.sort_unstable();
    let (median, worst) = (waits[waits.len() / 2], waits[waits.len() - 1]);
    eprintln!("longest wait of a write in {} rounds: median {median} us, worst {worst} us", waits.len());
    let written = writers.end();
    assert!(written.iter().all(|w| w.reconnects == 0), "no client lost its connection: {written:?}");
    let tree = assert_equal(ensemble);
    written.iter().for_each(|w| w.check(&tree));
}

/// The places of the followers among the first three servers.
fn followers(ensemble: &Ensemble) -> Vec<usize> {
    (0..3).filter(|at| ensemble.servers[*at].mode() == Some(Mode::Follower)).collect()
}

/// Three voters become five, then seven, then three again.
#[test]
fn voters_come_and_go_while_clients_write() {
    let (mut ensemble, lines) = three_and(4, "members");
    let watched = followers(&ensemble)[0];
    under_load(&mut ensemble, watched, &[0, 1, 2, 3, 4, 5, 6], |ensemble| {
        reconfig(ensemble, &lines[..2], &[], &[1, 2, 3, 4, 5]);
        reconfig(ensemble, &lines[2..], &[], &[1, 2, 3, 4, 5, 6, 7]);
        reconfig(ensemble, &[], &[4, 5, 6, 7], &[1, 2, 3]);
    });
}

/// All hosts are exchanged for others, and these for the first ones again.
#[test]
fn all_hosts_are_exchanged_while_clients_write() {
    let (mut ensemble, new) = three_and(3, "exchanged");
    let old = [0, 1, 2].map(|at| line_of(&ensemble, at));
    let watched = followers(&ensemble)[0];
    under_load(&mut ensemble, watched, &[0, 1, 2, 3, 4, 5], |ensemble| {
        reconfig(ensemble, &new, &[1, 2, 3], &[4, 5, 6]);
        // The old ones have to be there again to get their votes back.
        ensemble.wait_serving();
        reconfig(ensemble, &old, &[4, 5, 6], &[1, 2, 3]);
    });
}

/// A follower dies, and another host gets its place. The dead one comes back and is the next one's replacement.
#[test]
fn a_dead_host_is_replaced_while_clients_write() {
    let (mut ensemble, spare) = three_and(1, "replaced");
    let [watched, dies] = followers(&ensemble)[..] else { panic!("there are two followers") };
    let leader = 3 - watched - dies;
    let mut places = [(dies, line_of(&ensemble, dies)), (3, spare[0].clone())];
    under_load(&mut ensemble, watched, &[watched, leader], |ensemble| {
        let [(dead, _), (_, replacement)] = &places;
        ensemble.servers[*dead].kill();
        ask(ensemble, std::slice::from_ref(replacement), &[dead + 1]);
        ensemble.servers[*dead].start();
        ensemble.wait_serving();
        places.swap(0, 1);
    });
}

/// Every server gets other ports for its peers and for clients while it runs, and is found there by servers that restart.
#[test]
fn servers_move_to_other_ports_while_clients_write() {
    let mut ensemble = Ensemble::three("ports", "reconfigEnabled=true\nskipACL=yes\n");
    let writers = Writers::start(&ensemble.addresses(), 3);
    writers.wait_for(100);
    for at in 0..3 {
        let (quorum, election, client) = (free_port(), free_port(), free_port());
        let line = format!("server.{}=127.0.0.1:{quorum}:{election};127.0.0.1:{client}", at + 1);
        ask(&ensemble, &[line], &[]);
        until("it takes clients at its new port", || TcpStream::connect(("127.0.0.1", client)).ok());
        ensemble.servers[at].port = client;
    }
    let written = writers.end();
    assert!(written.iter().all(|w| w.reconnects == 0), "no client lost its connection: {written:?}");
    for at in 0..3 {
        ensemble.servers[at].kill();
        ensemble.servers[at].start();
        ensemble.wait_serving();
    }
    let tree = assert_equal(&ensemble);
    written.iter().for_each(|w| w.check(&tree));
}

/// A reconfig gives a follower, and then the leader, ports that another process has. Both go on at their old ones, until another
/// reconfig has corrected that.
#[test]
fn servers_go_on_when_a_reconfig_gives_them_ports_that_they_cannot_open() {
    let ensemble = Ensemble::three("taken-ports", "reconfigEnabled=true\nskipACL=yes\n");
    let (follower, leader) = (ensemble.follower(), ensemble.leader());
    let taken = [(); 3].map(|()| TcpListener::bind(("127.0.0.1", 0)).unwrap());
    let [quorum, election, client] = taken.each_ref().map(|socket| socket.local_addr().unwrap().port());
    // Their zoo.cfg will name another file for these lines.
    for (at, right) in [follower, leader].map(|at| (at, line_of(&ensemble, at))) {
        let server = &ensemble.servers[at];
        let refusals = || server.complete_log().matches("cannot be bound").count();
        let wrong = format!("server.{}=127.0.0.1:{quorum}:{election};127.0.0.1:{client}", at + 1);
        ask(&ensemble, &[wrong], &[]);
        until("it says which ports are taken", || (refusals() == 3).then_some(()));
        ask(&ensemble, &[right], &[]);
        // The moves are made one after the other.
        let next = free_port();
        let moved = format!("server.{}=127.0.0.1:{}:{next};{}", at + 1, free_port(), server.address().port());
        ask(&ensemble, &[moved], &[]);
        until("it has another election port", || TcpStream::connect(("127.0.0.1", next)).ok());
        assert_eq!(refusals(), 3);
    }
    assert_eq!((ensemble.follower(), ensemble.leader()), (follower, leader), "nobody has lost its place");
}

/// All three hosts are exchanged for others. The old ones are switched off, and nothing is lost.
#[test]
fn an_ensemble_moves_to_other_servers() {
    let (mut ensemble, lines) = three_and(3, "moves");
    let writers = Writers::start(&ensemble.addresses()[3..], 4);
    writers.wait_for(200);
    reconfig(&ensemble, &lines, &[1, 2, 3], &[4, 5, 6]);
    writers.wait_for(200);
    ensemble.servers[..3].iter_mut().for_each(|old| _ = old.stop());
    ensemble.wait_serving();
    writers.wait_for(200);
    // A new one restarts with its old zoo.cfg, which names the old ones.
    ensemble.servers[3].kill();
    ensemble.servers[3].start();
    ensemble.wait_serving();
    let written = writers.end();
    let tree = assert_equal(&ensemble);
    written.iter().for_each(|w| w.check(&tree));
    // The directories of one server are enough to look at the data, without an ensemble.
    let alone = &mut ensemble.servers[3];
    alone.stop();
    let configuration = alone.configuration();
    let lines: Vec<_> = configuration
        .lines()
        .filter(|line| !line.starts_with("server.") && !line.starts_with("dynamicConfigFile="))
        .collect();
    // The reconfig has moved the client port into the member list.
    alone.configure(&format!("clientPort={}\n{}", alone.port, lines.join("\n")));
    alone.start();
    until("it serves alone", || (alone.mode() == Some(Mode::Standalone)).then_some(()));
}
