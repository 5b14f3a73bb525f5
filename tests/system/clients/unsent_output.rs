//! Clients with very long answers or very many events, with and without TLS and I/O threads.

use crate::apache::client_log::request;
use harness::certificates::{lines, make};
use harness::client::{Client, ephemeral_body};
use harness::ensemble::Ensemble;
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::wait::DEADLINE;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use std::collections::BTreeSet;
use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::reply::put_multi_end;
use zkctl::wire::request::{MultiOp, PathIntRequest, WatchedRequest};

trait Duplex: Read + Write + Send {}
impl<T: Read + Write + Send> Duplex for T {}

/// A connection that reads only when it is told to.
pub(crate) struct Connection {
    stream: BufReader<Box<dyn Duplex>>,
    /// How the server's log names it.
    name: String,
}

impl Connection {
    pub(crate) fn open(port: u16, tls: Option<&Arc<ClientConfig>>) -> Connection {
        let tcp = TcpStream::connect(("127.0.0.1", port)).unwrap();
        tcp.set_read_timeout(Some(DEADLINE)).unwrap();
        // Else the system may take a whole answer for a client that does not read.
        rustix::net::sockopt::set_socket_recv_buffer_size(&tcp, 256 << 10).unwrap();
        let address = tcp.local_addr().unwrap();
        let session =
            |config| ClientConnection::new(Arc::clone(config), "127.0.0.1".try_into().unwrap()).unwrap();
        let stream: Box<dyn Duplex> = match tls {
            Some(config) => Box::new(StreamOwned::new(session(config), tcp)),
            None => Box::new(tcp),
        };
        let mut connection = Connection { stream: BufReader::new(stream), name: String::new() };
        let mut hello = Vec::new();
        harness::memory::cluster::hello(&mut hello);
        connection.send(&hello);
        let session = i64::from_be_bytes(connection.frame()[8..16].try_into().unwrap());
        Connection { name: format!("client {address}, session {session:#x}"), ..connection }
    }

    pub(crate) fn send(&mut self, bytes: &[u8]) {
        self.stream.get_mut().write_all(bytes).unwrap();
    }

    pub(crate) fn frame(&mut self) -> Vec<u8> {
        let mut len = [0; 4];
        self.stream.read_exact(&mut len).unwrap();
        let mut payload = vec![0; u32::from_be_bytes(len) as usize];
        self.stream.read_exact(&mut payload).unwrap();
        payload
    }
}

pub(crate) fn tls_config(made: &Path) -> Arc<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(made.join("ca.pem")).unwrap()).unwrap();
    let certificate = CertificateDer::from_pem_file(made.join("client.crt")).unwrap();
    let key = PrivateKeyDer::from_pem_file(made.join("client.key")).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    Arc::new(
        ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_client_auth_cert(vec![certificate], key)
            .unwrap(),
    )
}

/// Together the watchers get more than the budget, so this also shows that the events are kept once.
fn watchers_get_all_events_of_a_large_session(ensemble: &Ensemble, open: &dyn Fn() -> Connection) {
    let paths: BTreeSet<_> = (0..6000).map(|n| format!("/{n:01000}")).collect();
    let mut owner = Client::of(ensemble.servers[0].address());
    let creates: Vec<_> = paths.iter().map(|path| (OpCode::Create, ephemeral_body(path))).collect();
    for some in creates.chunks(500) {
        assert!(owner.pipeline(some).unwrap().iter().all(|reply| reply.err.is_ok()));
    }
    let (mut watchers, mut recursive): (Vec<_>, _) = ((0..10).map(|_| open()).collect(), Vec::new());
    PathIntRequest { path: "/", value: 1 }.encode(&mut recursive);
    for watcher in &mut watchers {
        watcher.send(&request(1, OpCode::AddWatch.wire(), &recursive));
        watcher.frame();
    }
    owner.close();
    std::thread::scope(|scope| {
        for mut watcher in watchers {
            let paths = &paths;
            scope.spawn(move || {
                watcher.send(&request(-2, OpCode::Ping.wire(), &[]));
                let told = paths.iter().map(|_| String::from_utf8(watcher.frame().split_off(28)).unwrap());
                assert!(told.collect::<BTreeSet<_>>() == *paths);
                assert_eq!(watcher.frame()[..4], (-2i32).to_be_bytes(), "the answer follows the events");
            });
        }
    });
}

/// The budget would hold two of the answers.
fn long_answers_wait_for_their_clients(ensemble: &Ensemble, open: &dyn Fn() -> Connection) {
    let server = &ensemble.servers[0];
    let mut other = Client::of(server.address());
    other.create("/a", &vec![7; 1_000_000]);
    let multi_read = |count| {
        let mut body = Vec::new();
        (0..count)
            .for_each(|_| MultiOp::GetData(WatchedRequest { path: "/a", watch: false }).encode(&mut body));
        put_multi_end(&mut body);
        request(2, OpCode::MultiRead.wire(), &body)
    };
    let mut deaf: Vec<_> = (0..6).map(|_| open()).collect();
    deaf.iter_mut().for_each(|client| client.send(&multi_read(15)));
    let mut reader = open();
    reader.send(&multi_read(8));
    assert_eq!(reader.frame().iter().filter(|byte| **byte == 7).count() / 1_000_000, 8);
    assert!(other.call(OpCode::Exists, harness::client::get_body("/a")).unwrap().err.is_ok());
    assert!(deaf.iter_mut().all(|client| client.frame().len() / 1_000_000 == 15));
}

/// Watch events cannot wait. The budget holds those of two clients.
fn clients_that_do_not_read_are_cut_off(ensemble: &Ensemble, open: &dyn Fn() -> Connection) {
    let server = &ensemble.servers[0];
    let (mut writer, path) = (Client::of(server.address()), format!("/a/{}", "x".repeat(100_000)));
    let (mut deaf, mut recursive): (Vec<_>, _) = ((0..6).map(|_| open()).collect(), Vec::new());
    PathIntRequest { path: "/a", value: 1 }.encode(&mut recursive);
    for client in &mut deaf {
        client.send(&request(1, OpCode::AddWatch.wire(), &recursive));
        client.frame();
    }
    writer.create(&path, b"");
    (0..180).for_each(|_| writer.set(&path, b""));
    let is_cut_off = |log: &str, client: &Connection| {
        log.contains(&format!("Closing the connection of {}: the unsent output", client.name))
    };
    server.log().wait_until("four are cut off", |log| {
        deaf.iter().filter(|client| is_cut_off(log, client)).count() >= 4
    });
    server.wait_for_log("bytes unsent); one of its watches is on /a");
}

#[test]
fn output_is_kept_for_clients_that_read_and_within_the_budget() {
    let made = make(&fresh_dir("unsent-output-certificates"));
    let (config, keys) = (tls_config(&made), lines(&made, "ssl.", "server", "pem"));
    for (fronts, tls) in [(0, None), (2, Some(&config))] {
        let secure = free_port();
        let settings = format!(
            "zkctl.fronts={fronts}\nzkctl.clientOutputMb=32\nminSessionTimeout=120000\nmaxSessionTimeout=120000\n\
             secureClientPort={secure}\n{keys}"
        );
        let ensemble = Ensemble::standalone("unsent-output", &settings);
        let open = || Connection::open(if tls.is_some() { secure } else { ensemble.servers[0].port }, tls);
        watchers_get_all_events_of_a_large_session(&ensemble, &open);
        long_answers_wait_for_their_clients(&ensemble, &open);
        clients_that_do_not_read_are_cut_off(&ensemble, &open);
    }
}
