//! I/O threads (`zkctl.fronts`) serve the connections and reads of clients, who must notice no difference.

use crate::server_processes::resource_limits::{attach, read_frame};
use harness::certificates;
use harness::client::{Client, ephemeral_body, get_body, set_body};
use harness::command::must;
use harness::ensemble::{COMMON, Ensemble};
use harness::ports::free_port;
use harness::server::Server;
use harness::wait::until;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use zkctl::tools::bench::thread_seconds;
use zkctl::wire::frame;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::{RequestHeader, WatchedRequest};

/// With so few requests in flight, clients have to wait all the time.
const LINES: &str = "zkctl.fronts=3\nglobalOutstandingLimit=20\n";
const REQUESTS: usize = 2000;

fn request(xid: i32, op: OpCode, body: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let open = frame::begin(&mut bytes);
    RequestHeader { xid, op: op.wire() }.encode(&mut bytes);
    bytes.extend_from_slice(body);
    open.end(&mut bytes);
    bytes
}

fn number(server: &Server, key: &str) -> u64 {
    until(key, || server.metric(key)).parse().unwrap()
}

/// Lets each client repeat `work` in a thread of its own, until `meanwhile` has returned or failed.
fn while_clients_work(
    clients: &mut [Client],
    work: impl Fn(usize, &mut Client) + Sync,
    meanwhile: impl FnOnce(),
) {
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let (stops, work) = (&AtomicBool::new(false), &work);
    thread::scope(|scope| {
        let _stop = Stop(stops);
        for (n, client) in clients.iter_mut().enumerate() {
            scope.spawn(move || {
                while !stops.load(Ordering::Relaxed) {
                    work(n, client);
                }
            });
        }
        meanwhile();
    });
}

/// Writes the client's own znode and reads it back many times. Fails if the connection is lost.
fn write_and_read(n: usize, client: &mut Client) {
    let path = format!("/{n}");
    let stat = client.call(OpCode::SetData, set_body(&path, b"x")).unwrap().body;
    assert!(!stat.is_empty(), "{path} is missing");
    for _ in 0..100 {
        assert!(client.call(OpCode::GetData, get_body(&path)).unwrap().body.ends_with(&stat));
    }
}

#[test]
fn a_front_shows_no_change_before_its_event() {
    let ensemble = Ensemble::standalone("fronts-events", "zkctl.fronts=4\n");
    let server = &ensemble.servers[0];
    let mut writer = Client::of(server.address());
    writer.create("/a", b"");
    let mut body = Vec::new();
    WatchedRequest { path: "/a", watch: true }.encode(&mut body);
    let watched = request(7, OpCode::Exists, &body);
    let watch = || {
        let (mut stream, _) = attach(server.address(), 0, [0; 16]);
        let (mut last, mut changes) = (None, 0);
        while changes < 500 {
            stream.write_all(&watched).unwrap();
            let mut reply = read_frame(&mut stream).unwrap();
            let is_told = reply[..4] == [0xff; 4];
            if is_told {
                reply = read_frame(&mut stream).unwrap();
                changes += 1;
            }
            assert_eq!(reply[..4], [0, 0, 0, 7], "one watch has fired twice");
            let stat = reply[16..].to_vec();
            assert_eq!(last.replace(stat.clone()).is_some_and(|last| last != stat), is_told);
        }
    };
    let watchers = || thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(watch))));
    while_clients_work(&mut [writer], |_, writer| writer.set("/a", b"x"), watchers);
    assert!(number(server, "zk_front_reads_total") > 100);
}

#[test]
fn busy_clients_of_one_front_are_spread() {
    let ensemble = Ensemble::standalone("fronts-spread", "zkctl.fronts=2\n");
    let server = &ensemble.servers[0];
    // New connections go to the fronts in turn, so every second one has the same front.
    let (mut busy, mut idle) = (Vec::new(), Vec::new());
    for n in 0..4 {
        for clients in [&mut busy, &mut idle] {
            clients.push(Client::of(server.address()));
        }
        busy[n].create(&format!("/{n}"), b"");
    }
    let both_work = || {
        let threads = thread_seconds(server.pid()).unwrap();
        let (one, other) = (threads["front-1"], threads["front-2"]);
        (one.min(other) > (one.max(other) / 3.0).max(0.1)).then_some(())
    };
    while_clients_work(&mut busy, write_and_read, || until("both fronts work", both_work));
}

fn pretend_cores(server: &mut Server, dir: &Path, cores: usize) {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/eight_cores.c");
    let library = dir.join("cores.so");
    must("gcc", &["-shared", "-fPIC", &format!("-DCORES={cores}"), source, "-o", library.to_str().unwrap()]);
    server.environment.push(("LD_PRELOAD", library));
}

#[test]
#[ignore = "makes certificates: make gate-slow"]
fn with_192_cores_and_tls_a_server_has_few_threads_and_starts_under_an_rlimit() {
    for (data_limit, threads_max) in [("unlimited", 50), ("134217728", 20)] {
        let ensemble = Ensemble::start("many-cores", |dir| {
            let tls = certificates::lines(&certificates::make(dir), "ssl.", "server", "pem");
            let lines = format!("{COMMON}# zkctl.fronts=\nsecureClientPort={}\n{tls}", free_port());
            let mut server = Server::new(dir.join("1"), free_port(), &lines);
            pretend_cores(&mut server, dir, 192);
            server.run_under(&["prlimit", &format!("--data={data_limit}")]);
            vec![server]
        });
        let server = &ensemble.servers[0];
        Client::of(server.address()).create("/a", b"");
        let threads = std::fs::read_dir(format!("/proc/{}/task", server.pid())).unwrap().count();
        assert!(threads <= threads_max, "{threads} threads with the limit {data_limit}");
    }
}

/// Without `zkctl.fronts`, as most servers run.
#[test]
fn with_eight_cores_fronts_take_clients_over_and_give_them_back() {
    let ensemble = Ensemble::start("fronts-default", |dir| {
        let mut server = Server::new(dir.join("1"), free_port(), &format!("{COMMON}# zkctl.fronts=\n"));
        pretend_cores(&mut server, dir, 8);
        vec![server]
    });
    let server = &ensemble.servers[0];
    let mut clients: Vec<_> = (0..4).map(|_| Client::of(server.address())).collect();
    clients.iter_mut().enumerate().for_each(|(n, client)| client.create(&format!("/{n}"), b""));
    for (parent, client) in clients.iter_mut().enumerate() {
        let create = |n| (OpCode::Create, ephemeral_body(&format!("/{parent}/{n}")));
        client.pipeline(&Vec::from_iter((0..1000).map(create))).unwrap();
    }
    until("four fronts are counted", || number(server, "zk_fronts") == 4);

    // Much work for the main loop, and little for its clients.
    let mut path = Vec::new();
    zkctl::jute::put_string(&mut path, "/none");
    let searches = vec![(OpCode::GetEphemerals, path); 500];
    let at_fronts = || number(server, "zk_front_connections");
    let search = |_, client: &mut Client| drop(client.pipeline(&searches).unwrap());
    while_clients_work(&mut clients, search, || {
        until("fronts have the clients", || (at_fronts() >= 4).then_some(()))
    });
    until("the main loop has the clients again", || {
        clients.iter_mut().for_each(|client| drop(client.call(OpCode::GetData, get_body("/")).unwrap()));
        (at_fronts() == 0).then_some(())
    });
    clients.iter_mut().enumerate().for_each(|(n, client)| write_and_read(n, client));
}

#[test]
fn requests_that_have_to_wait_come_in_their_order() {
    let ensemble = Ensemble::standalone("fronts", LINES);
    let address = ensemble.servers[0].address();
    let one = |n: usize| {
        let path = format!("/client-{n}");
        let mut client = Client::of(address);
        client.create(&path, &vec![7; 100_000]);
        // Every read shows the write before it.
        let value = |at: usize| at.to_string().into_bytes();
        let pair = |at| [(OpCode::SetData, set_body(&path, &value(at))), (OpCode::GetData, get_body(&path))];
        let answers = client.pipeline(&(0..REQUESTS).flat_map(pair).collect::<Vec<_>>()).unwrap();
        for (at, read) in answers.iter().skip(1).step_by(2).enumerate() {
            let length = value(at).len();
            assert_eq!(read.body[4..4 + length], value(at), "{path}");
        }
    };
    thread::scope(|scope| {
        let one = &one;
        (0..6).for_each(|n| drop(scope.spawn(move || one(n))));
    });
    let metric = |key: &str| ensemble.servers[0].metric(key)?.parse::<f64>().ok();
    // On a busy machine, `mntr` answers with the threads that it has counted before.
    until("three fronts are counted", || metric("zk_fronts") == Some(3.0));
    ensemble.servers[0].wait_for_log("zkctl.fronts=3, as configured");
    assert!(metric("zk_main_loop_cpu_seconds_total") > Some(0.0));
}

/// As `echo ruok | nc -N` does.
#[test]
fn a_client_that_has_said_everything_is_answered() {
    let ensemble = Ensemble::standalone("fronts-end", LINES);
    for _ in 0..50 {
        let mut stream = TcpStream::connect(ensemble.servers[0].address()).unwrap();
        stream.write_all(b"ruok").unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        assert_eq!(answer, "imok");
    }
}

/// It once lost the answer to its last request.
#[test]
fn a_session_that_asks_for_nothing_more_is_answered() {
    let ensemble = Ensemble::standalone("fronts-last", LINES);
    let asked = request(1, OpCode::GetData, &get_body("/"));
    for _ in 0..50 {
        let (mut stream, _) = attach(ensemble.servers[0].address(), 0, [0; 16]);
        stream.write_all(&asked).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        assert_eq!(read_frame(&mut stream).unwrap()[..4], [0, 0, 0, 1]);
    }
}

/// What clients had sent while they had to wait was once done in one turn, which could take seconds.
#[test]
fn what_many_clients_have_sent_is_done_in_several_turns() {
    let ensemble = Ensemble::standalone("fronts-turns", LINES);
    let server = &ensemble.servers[0];
    Client::of(server.address()).create("/a", b"");
    let writes = vec![(OpCode::SetData, set_body("/a", b"x")); 9000];
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| Client::of(server.address()).pipeline(&writes).unwrap());
        }
    });
    let most: f64 = server.metric("zk_max_sync_processor_batch_size").unwrap().parse().unwrap();
    assert!(most < 20_000.0, "{most} writes in one turn");
}

/// Its ephemerals once stayed until the session expired: the closeSession waited at the front, and was dropped with the connection.
#[test]
fn a_client_that_leaves_before_its_long_answers_still_ends_its_session() {
    let ensemble = Ensemble::standalone(
        "fronts-farewell",
        "zkctl.fronts=1\nminSessionTimeout=600000\nmaxSessionTimeout=600000\n",
    );
    let server = &ensemble.servers[0];
    let mut stays = Client::of(server.address());
    stays.create("/a", &vec![7; 1_000_000]);
    let read = request(2, OpCode::GetData, &get_body("/a"));
    let last = [read.repeat(2), request(3, OpCode::CloseSession, &[])].concat();
    for _ in 0..10 {
        let (mut stream, _) = attach(server.address(), 0, [0; 16]);
        stream.write_all(&last).unwrap();
        drop(stream);
        until("its session has ended", || (number(server, "zk_global_sessions") == 1).then_some(()));
    }
}
