//! The session of a client that has more to read than the server keeps for it, so that its requests are not read.

use harness::client::{Client, ephemeral_body, get_body};
use harness::ensemble::Ensemble;
use harness::memory::client::request;
use harness::memory::cluster::hello;
use harness::wait::until;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};
use zkctl::wire::opcode::OpCode;

const TIMEOUT: Duration = Duration::from_secs(3);

/// Holds an ephemeral, and has asked for 40 MB.
fn greedy_client(ensemble: &Ensemble, ephemeral: &str) -> TcpStream {
    let mut stream = TcpStream::connect(ensemble.servers[0].address()).unwrap();
    let mut bytes = Vec::new();
    hello(&mut bytes);
    bytes.extend(request(2, OpCode::Create, &ephemeral_body(ephemeral)));
    (3..43).for_each(|xid| bytes.extend(request(xid, OpCode::GetData, &get_body("/large"))));
    stream.write_all(&bytes).unwrap();
    stream
}

fn sessions_of_slow_readers(fronts: usize) {
    let lines = format!("tickTime=250\nmaxSessionTimeout={}\nzkctl.fronts={fronts}\n", TIMEOUT.as_millis());
    let ensemble = Ensemble::standalone(&format!("slow-readers-{fronts}"), &lines);
    let mut onlooker = Client::of(ensemble.servers[0].address());
    onlooker.create("/large", &vec![7; 1_000_000]);
    let mut exists = |path: &str| onlooker.insist(OpCode::Exists, &get_body(path)).err.is_ok();
    let paths = ["/pings", "/reads", "/hangs"];
    let [mut pings, mut reads, _hangs] = paths.map(|path| greedy_client(&ensemble, path));
    until("all three have their ephemerals", || paths.into_iter().all(&mut exists));

    let began = Instant::now();
    let mut buffer = vec![0; 16 << 10];
    until("two timeouts have passed, and the session of the client that hangs has expired", || {
        pings.write_all(&request(-2, OpCode::Ping, b"")).unwrap();
        reads.read_exact(&mut buffer).unwrap();
        !exists("/hangs") && began.elapsed() > 2 * TIMEOUT
    });
    assert!(exists("/pings"), "its bytes have kept arriving");
    assert!(exists("/reads"), "its backlog has kept shrinking");
}

#[test]
fn a_session_lives_while_its_client_sends_or_reads() {
    std::thread::scope(|scope| {
        for fronts in [0, 1] {
            scope.spawn(move || sessions_of_slow_readers(fronts));
        }
    });
}
