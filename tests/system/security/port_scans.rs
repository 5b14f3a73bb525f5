//! A port scanner, random bytes and connections that say nothing, at every port of every server, while clients write.
//!
//! `SCAN_SECONDS` makes it longer.

use crate::monitoring::http::{monitored, port_of};
use crate::security::unauthenticated_peers::{epochs, peer_port};
use harness::certificates;
use harness::engine::Engine;
use harness::ensemble::{Ensemble, three_servers};
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::trees::assert_equal;
use harness::wait::setting;
use harness::writers::Writers;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};
use zkctl_proto::prng::Prng;

/// What nmap tries at each port, besides finding out what serves there. None of these looks at other hosts.
const SCRIPTS: &str = "banner,fingerprint-strings,http-headers,http-methods,rpcinfo,ssl-ccs-injection,ssl-cert,ssl-enum-ciphers,\
                       ssl-heartbleed,ssl-poodle,sslv2,tls-alpn";

/// A server may log so many lines about strangers in a second.
const LINES_PER_SECOND: usize = 10;

/// Client ports with and without TLS, quorum, election, metrics and admin.
fn ports(server: &Server, sid: usize) -> Vec<u16> {
    let peers = [1, 2].map(|field| peer_port(server, sid, field).port());
    let named = ["secureClientPort", "metricsProvider.httpPort", "admin.serverPort"];
    let named = named.map(|key| port_of(server, key));
    [server.port].into_iter().chain(peers).chain(named).collect()
}

/// Connects again and again until `end`, and says something random, or nothing. Returns how often.
fn pester(ports: &[u16], seed: u64, end: Instant) -> u64 {
    let mut prng = Prng::new(seed);
    let mut connected = 0;
    let mut silent = Vec::new();
    while Instant::now() < end {
        let port = ports[prng.below(ports.len() as u64) as usize];
        let Ok(mut stream) = TcpStream::connect(SocketAddr::from(([127, 0, 0, 1], port))) else { continue };
        connected += 1;
        let mut bytes: Vec<u8> = (0..prng.below(300)).map(|_| prng.next_u64() as u8).collect();
        if prng.chance(1, 2) {
            // A frame of a believable length.
            let length = (bytes.len() as u32).to_be_bytes();
            bytes.splice(0..0, length);
        }
        let _ = stream.write_all(&bytes);
        if prng.chance(1, 10) {
            silent.push(stream);
        } else {
            let _ = stream.set_read_timeout(Some(Duration::from_millis(5)));
            let _ = stream.read(&mut [0; 1000]);
        }
        if silent.len() > 200 {
            silent.clear();
        }
    }
    connected
}

/// Scans until `end`. Returns how many scans were completed.
fn scan(ports: &[u16], end: Instant) -> u64 {
    let ports = ports.iter().map(u16::to_string).collect::<Vec<_>>().join(",");
    let mut completed = 0;
    while Instant::now() < end {
        let mut scan = Command::new("nmap")
            .args([
                "-Pn",
                "-n",
                "-sT",
                "-sV",
                "--version-all",
                "--script",
                SCRIPTS,
                "-p",
                &ports,
                "127.0.0.1",
            ])
            .stdout(Stdio::null())
            .spawn()
            .expect("tests/install-deps installs nmap");
        while scan.try_wait().unwrap().is_none() {
            if Instant::now() >= end {
                scan.kill().unwrap();
                scan.wait().unwrap();
                return completed;
            }
            thread::sleep(Duration::from_millis(50));
        }
        let ended = scan.wait().unwrap();
        assert!(ended.success(), "nmap: {ended}");
        completed += 1;
    }
    completed
}

#[test]
#[ignore = "is a long search: make gate-slow"]
fn strangers_at_every_port_are_noticed_by_no_client() {
    let seconds = setting("SCAN_SECONDS", 8);
    let made = certificates::make(&fresh_dir("scanned-certificates"));
    let ensemble = Ensemble::start("scanned", |dir| {
        let servers = monitored(three_servers(dir, ""), Engine::Zkctl);
        for server in &servers {
            let tls = certificates::lines(&made, "ssl.", "server", "pem");
            let text = server.configuration();
            server.configure(&format!("{text}secureClientPort={}\n{tls}", free_port()));
        }
        servers
    });
    let servers = ensemble.servers.iter().enumerate();
    let ports: Vec<u16> = servers.flat_map(|(index, server)| ports(server, index + 1)).collect();
    let (leader, before) = (ensemble.leader(), epochs(&ensemble));
    let writers = Writers::start(&ensemble.addresses(), 6);
    writers.wait_for(10);
    let said =
        || ensemble.servers.iter().map(|server| server.complete_log().lines().count()).collect::<Vec<_>>();
    let (end, quiet) = (Instant::now() + Duration::from_secs(seconds), said());
    let (connected, scans) = thread::scope(|scope| {
        let scans = scope.spawn(|| scan(&ports, end));
        let pestering: Vec<_> = (0..2)
            .map(|seed| {
                scope.spawn({
                    let ports = &ports;
                    move || pester(ports, seed, end)
                })
            })
            .collect();
        (pestering.into_iter().map(|p| p.join().unwrap()).sum::<u64>(), scans.join().unwrap())
    });
    let acknowledged = writers.acknowledged();
    let written = writers.end();
    eprintln!("{connected} connections and {scans} whole scans in {seconds} s beside {acknowledged} writes");
    assert!(connected > 50 * seconds && acknowledged > 50 * seconds, "void: too little happened");
    assert_eq!((ensemble.leader(), epochs(&ensemble)), (leader, before));
    let tree = assert_equal(&ensemble);
    for writer in written {
        assert_eq!(writer.reconnects, 0, "a client lost its connection");
        writer.check(&tree);
    }
    for (lines, before) in said().into_iter().zip(quiet) {
        assert!(
            lines - before <= LINES_PER_SECOND * seconds as usize,
            "{} lines were logged",
            lines - before
        );
    }
}
