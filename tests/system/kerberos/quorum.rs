//! Servers authenticate each other by Kerberos. Each test has a network namespace of its own, with a name server and a KDC.

use super::library::is_own_process;
use crate::rigs::lan::Lan;
use crate::rigs::name_server::{NameServer, Outage};
use harness::client::Client;
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble};
use harness::kdc::{Kdc, REALM, jaas_section};
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::trees::{assert_equal, members_of};
use harness::wait::{DEADLINE, uninterrupted, until};
use harness::writers::Writers;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use zkctl::ids::Sid;
use zkctl::runtime::exit_code;
use zkctl::wire::peer_login::{PeerLoginPacket, Progress};
use zkctl::wire::vote::Hello;
use zkctl_gssapi::{Credentials, Initiator, Library};

const STEPS: [&str; 3] = [
    "quorum.auth.enableSasl=true\nquorum.auth.kerberos.servicePrincipal=zookeeper/_HOST\n",
    "quorum.auth.learnerRequireSasl=true\n",
    "quorum.auth.serverRequireSasl=true\n",
];

/// Server N is on the host zkN.test. The fields are dropped in this order.
struct Site {
    ensemble: Ensemble,
    kdc: Kdc,
    dns: NameServer,
    dir: PathBuf,
    _lan: Lan,
}

fn member(n: u8) -> String {
    format!("server.{n}=zk{n}.test:2888:3888")
}

fn principal(n: usize) -> String {
    format!("zookeeper/zk{n}.test")
}

impl Site {
    /// Three voters that are not started. The calling thread enters their network.
    fn new(name: &str, lines: &str) -> Site {
        let (lan, dir) = (Lan::begin(0), fresh_dir(name));
        let (ensemble, dns) = (Ensemble::of(dir.clone(), Vec::new()), NameServer::default());
        let mut site = Site { ensemble, kdc: Kdc::start(), dns, dir, _lan: lan };
        for _ in 0..3 {
            fs::write(site.add(lines).data().join("initialize"), "").unwrap();
        }
        site
    }

    /// Makes the next server, with its name, keytab and JAAS file.
    fn add(&mut self, lines: &str) -> &mut Server {
        let n = self.ensemble.servers.len() as u8 + 1;
        let (jaas, conf) = (self.dir.join(format!("{n}.jaas")), self.kdc.conf());
        let lines = format!(
            "{COMMON}java.security.auth.login.config={}\njava.security.krb5.conf={}\n{lines}{}\n",
            jaas.display(),
            conf.display(),
            [1, 2, 3].map(member).join("\n")
        );
        let mut server = Server::new(self.dir.join(n.to_string()), 2180 + u16::from(n), &lines);
        server.identify(n.into());
        self.dns.serve(&mut server, Ipv4Addr::new(127, 0, 53, n));
        self.dns.zone().names.insert(format!("zk{n}.test"), Ipv4Addr::new(127, 0, 1, n));
        self.give_principal(n.into(), &principal(n.into()));
        self.ensemble.servers.push(server);
        self.ensemble.servers.last_mut().unwrap()
    }

    fn give_principal(&self, n: usize, principal: &str) {
        let keytab = self.kdc.keytab(&format!("{n}.keytab"), &[principal]);
        let sections =
            ["Server", "QuorumServer", "QuorumLearner"].map(|name| jaas_section(name, &keytab, principal));
        fs::write(self.dir.join(format!("{n}.jaas")), sections.concat()).unwrap();
    }

    fn start(&mut self) {
        self.ensemble.servers.iter_mut().for_each(Server::start);
        self.ensemble.wait_serving();
    }

    /// Waits until each server has a ticket for each other one.
    fn wait_for_tickets(&self) {
        let servers = &self.ensemble.servers;
        for (at, server) in servers.iter().enumerate() {
            for other in (0..servers.len()).filter(|other| *other != at) {
                server.wait_for_log(&format!("got a Kerberos ticket for {}", principal(other + 1)));
            }
        }
    }

    fn kill_leader(&mut self) -> usize {
        let leader = self.ensemble.leader();
        self.ensemble.servers[leader].kill();
        self.ensemble.wait_serving();
        leader
    }

    fn write(&self, path: &str) {
        Client::connect(&self.ensemble.addresses(), 0).create(path, b"");
    }
}

#[test]
fn a_failover_needs_neither_kdc_nor_dns_and_a_restart_waits_for_the_kdc() {
    let mut site = Site::new("kerberos-outage", &STEPS.concat());
    site.start();
    site.wait_for_tickets();
    until("each server has resolved all three names", || site.dns.zone().resolved.len() == 9);
    site.kdc.stop();
    let silent_kdc =
        until("the KDC's port is free", || TcpListener::bind(("127.0.0.1", site.kdc.port())).ok());
    site.dns.zone().outage = Some(Outage::Silence);
    let killed = site.kill_leader();
    site.write("/without-both");
    silent_kdc.set_nonblocking(true).unwrap();
    assert!(silent_kdc.accept().is_err(), "a server has asked the KDC");
    drop(silent_kdc);

    site.dns.zone().outage = None;
    let server = &mut site.ensemble.servers[killed];
    server.start();
    server.wait_for_log("KDC unreachable");
    server.wait_for_log(
        "this server cannot connect to that peer until it has a ticket. The server keeps trying",
    );
    assert_eq!(server.mode(), None);
    site.kdc.restart();
    site.ensemble.wait_serving();
    assert!(harness::trees::data_of(&assert_equal(&site.ensemble), "/without-both").is_some());
}

#[test]
fn apache_leads_and_follows_zkctl() {
    let mut site = Site::new("kerberos-mixed", &STEPS.concat());
    // It dials server 1 for elections, and server 3 dials it.
    site.ensemble.servers[1].engine = Engine::Apache39;
    site.start();
    let mut has_led = [false; 2];
    for round in 0.. {
        site.write(&format!("/{round}"));
        has_led[usize::from(site.ensemble.leader() == 1)] = true;
        if has_led == [true; 2] {
            break;
        }
        assert!(round < 10, "the lead does not change between Apache and zkctl");
        // Among equal databases the largest id wins.
        assert_equal(&site.ensemble);
        let killed = site.kill_leader();
        site.ensemble.servers[killed].start();
        site.ensemble.wait_serving();
    }
    assert_equal(&site.ensemble);
}

#[test]
#[ignore = "starts Apache ZooKeeper four times; `make soak` runs it"]
fn kerberos_is_introduced_server_by_server() {
    let mut site = Site::new("kerberos-introduced", "");
    site.ensemble.servers[2].engine = Engine::Apache39;
    site.start();
    let writers = Writers::start(&site.ensemble.addresses(), 2);
    for (step, at) in STEPS.iter().flat_map(|step| [0, 1, 2].map(|at| (step, at))) {
        writers.wait_for(100);
        let server = &mut site.ensemble.servers[at];
        server.stop();
        server.configure(&(server.configuration() + step));
        server.start();
        site.ensemble.wait_serving();
    }
    writers.wait_for(100);
    let written = writers.end();
    let tree = assert_equal(&site.ensemble);
    written.iter().for_each(|written| written.check(&tree));
}

#[test]
#[ignore = "starts Apache ZooKeeper: make soak"]
fn a_shadow_joins_with_a_members_keytab() {
    let mut site = Site::new("kerberos-shadow", &STEPS.concat());
    site.ensemble.servers.iter_mut().for_each(|server| server.engine = Engine::Apache39);
    site.start();
    // The shadow's machine does not know the members' names.
    let leader = site.ensemble.leader() + 1;
    let project = harness::project::Project::empty("kerberos-shadow-operator");
    let node = format!(
        "name: a, id: 1, host: 127.0.1.{leader}, client_port: 218{leader}, quorum_port: 2888, election_port: 3888"
    );
    project.write("inventories/local.yaml", &format!("cluster: c\nnodes: [{{ {node} }}]\n"));
    let flags =
        format!("--peer-config {}/1/zoo.cfg --peer-principal {}", site.dir.display(), principal(leader));
    let shadow = crate::apache::shadow::Shadow::start(&project, &flags);
    shadow.wait_for(": following", 1);
    site.write("/seen");
    shadow.end(0);
}

#[test]
fn a_new_server_is_admitted_once_it_is_announced_and_until_it_is_removed() {
    let mut site = Site::new("kerberos-reconfig", &STEPS.concat());
    site.ensemble.servers.iter_mut().for_each(Server::enable_control_socket);
    site.start();
    let refusal = "the principal zookeeper/zk4.test@EXAMPLE.TEST is not authorized to connect: its host";
    let refusals = |site: &Site| {
        site.ensemble.servers[..3].iter().map(|s| s.complete_log().matches(refusal).count()).sum::<usize>()
    };
    let new = site.add(&format!("{}{}:observer\npeerType=observer\n", STEPS.concat(), member(4)));
    new.enable_control_socket();
    new.start();
    until("the new server is refused", || refusals(&site) > 0);
    for server in &site.ensemble.servers[..3] {
        server.admin_command("expect zk4.test").unwrap();
    }
    site.ensemble.wait_serving();
    site.wait_for_tickets();

    let reconfigure = |site: &Site, members: &[u8]| {
        let order = format!("members {}", members.iter().map(|n| member(*n)).collect::<Vec<_>>().join(","));
        until("all servers have the new members", || {
            let _ = site.ensemble.servers[site.ensemble.leader()].admin_command(&order);
            site.ensemble.all_serve()
                && site.ensemble.servers[..3]
                    .iter()
                    .all(|server| members_of(server).members.len() == members.len())
        });
    };
    reconfigure(&site, &[1, 2, 3, 4]);
    // An announcement ends with the process; the member list does not.
    for server in &mut site.ensemble.servers[..3] {
        server.stop();
        server.start();
    }
    site.ensemble.wait_serving();
    site.ensemble.servers[3].stop();
    site.ensemble.wait_serving();
    reconfigure(&site, &[1, 2, 3]);
    let before = refusals(&site);
    site.ensemble.servers[3].start();
    until("the removed server is refused", || refusals(&site) > before);
}

#[test]
fn members_may_have_aliases_and_a_ticket_cache() {
    let mut site =
        Site::new("kerberos-aliases", &format!("{}kerberos.canonicalizeHostNames=true\n", STEPS.concat()));
    let hosts = site.dir.join("hosts");
    fs::write(&hosts, (1..=3).map(|n| format!("127.0.1.{n} real{n}.test zk{n}.test\n")).collect::<String>())
        .unwrap();
    for n in 1..=3 {
        site.give_principal(n, &format!("zookeeper/real{n}.test"));
        site.ensemble.servers[n - 1].knows(hosts.clone());
    }
    // Server 3 dials both others.
    let (own, keytab) = ("zookeeper/real3.test", site.kdc.dir().join("3.keytab"));
    let learner = format!(
        "QuorumLearner {{ com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true ticketCache=\"{}\"; }};",
        site.kdc.ticket_cache(own).display()
    );
    fs::write(site.dir.join("3.jaas"), jaas_section("QuorumServer", &keytab, own) + &learner).unwrap();
    // Server 2 dials server 1: with its keytab, since its cache is empty.
    let section = |name| jaas_section(name, &site.kdc.dir().join("2.keytab"), "zookeeper/real2.test");
    let learner = section("QuorumLearner")
        .replace("useTicketCache=false", "useTicketCache=true ticketCache=\"/no/cache\"");
    assert!(learner.contains("/no/cache"));
    fs::write(site.dir.join("2.jaas"), section("QuorumServer") + &learner).unwrap();
    site.start();
    site.write("/a");
    site.ensemble.servers[1].wait_for_log("got a Kerberos ticket");
}

#[test]
#[ignore = "waits for tickets to expire; `make soak` runs it"]
fn tickets_are_renewed_before_they_expire_and_when_a_key_is_replaced() {
    let mut site = Site::new("kerberos-renewal", &STEPS.concat());
    let set_lifetime = |kdc: &Kdc, time: &str| {
        kdc.admin(
            &[1, 2, 3]
                .map(|n| format!("modprinc -maxlife {time} {}", principal(n)))
                .each_ref()
                .map(String::as_str),
        )
    };
    let issued = |log: &str, from: usize, to: usize| {
        log.matches(&format!("{}@EXAMPLE.TEST for {}@", principal(from), principal(to))).count()
    };
    let pairs = [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)];
    set_lifetime(&site.kdc, "8s");
    site.start();
    // A ticket is renewed after a quarter of its time, so the first ones have expired by then.
    site.kdc.log().wait_until("each ticket is renewed several times", |log| {
        pairs.iter().all(|(from, to)| issued(log, *from, *to) > 8)
    });
    set_lifetime(&site.kdc, "1h");
    let (mut length, mut grown_at) = (0, std::time::Instant::now());
    site.kdc.log().wait_until("the renewals end", |log| {
        if log.len() > length {
            (length, grown_at) = (log.len(), std::time::Instant::now());
        }
        grown_at.elapsed() >= std::time::Duration::from_secs(4)
    });
    site.kdc.stop();
    let killed = site.kill_leader();
    site.write("/a");

    // The others have valid tickets for the key that this server no longer has.
    site.kdc.restart();
    let keytab = site.kdc.dir().join(format!("{}.keytab", killed + 1));
    fs::remove_file(&keytab).unwrap();
    site.kdc.rotate(&keytab, &principal(killed + 1));
    site.ensemble.servers[killed].start();
    site.ensemble.wait_serving();
    site.kill_leader();
    site.write("/b");
}

/// A connection to one of a server's ports for peers.
struct Caller(TcpStream);

impl Caller {
    fn new(at: usize, port: u16) -> Caller {
        let mut stream = until("the port is open", || {
            TcpStream::connect((Ipv4Addr::new(127, 0, 1, at as u8 + 1), port)).ok()
        });
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        if port == 3888 {
            stream
                .write_all(&Hello { sid: Sid(9), addresses: vec!["127.0.1.9:3888".into()] }.encode())
                .unwrap();
        }
        Caller(stream)
    }

    /// Sends a token. `None` if the connection ends without an answer, as after a pause of this process.
    fn send(&mut self, token: &[u8]) -> Option<PeerLoginPacket> {
        let mut bytes = Vec::new();
        PeerLoginPacket { progress: Progress::GoesOn, token: token.into() }.encode(&mut bytes);
        self.0.write_all(&bytes).ok()?;
        bytes.clear();
        loop {
            let mut buffer = [0; 4096];
            let len = uninterrupted(|| self.0.read(&mut buffer)).ok().filter(|len| *len > 0)?;
            bytes.extend_from_slice(&buffer[..len]);
            if let Ok(packet) = PeerLoginPacket::decode(&bytes) {
                return Some(packet.unwrap().0);
            }
        }
    }
}

/// The server's verdict. `change` may alter each token, by its number.
fn authenticate(
    initiator: &Initiator,
    (at, port): (usize, u16),
    change: impl Fn(usize, &mut Vec<u8>),
) -> Progress {
    until("the server answers", || {
        let (mut exchange, mut token) =
            initiator.start(&format!("{}@{REALM}", principal(at + 1)), false).unwrap();
        let mut caller = Caller::new(at, port);
        for number in 0.. {
            change(number, &mut token);
            match caller.send(&token)? {
                PeerLoginPacket { progress: Progress::GoesOn, token: challenge } => {
                    token = exchange.step(&challenge).unwrap()
                }
                PeerLoginPacket { progress, .. } => return Some(progress),
            }
        }
        None
    })
}

#[test]
fn only_the_principals_of_servers_pass_the_ports_for_peers() {
    if !is_own_process("kerberos::quorum::only_the_principals_of_servers_pass_the_ports_for_peers") {
        return;
    }
    // With this limit no pause changes the roles.
    let lines = "observerMasterPort=2889\nzkctl.kerberos.peerServices=zk\nsyncLimit=100\n";
    let mut site = Site::new("kerberos-strangers", &format!("{}{lines}", STEPS.concat()));
    site.start();
    site.write("/before");
    let library = Library::load(Some(&site.kdc.conf())).unwrap();
    let initiator = |principal: &str| {
        let path = Some(site.kdc.keytab("callers.keytab", &[principal]));
        Initiator::new(library, Credentials::Keytab { path, principal: Some(principal.into()) })
    };
    let (leader, follower) = (site.ensemble.leader(), site.ensemble.follower());
    for (principal, refusal) in [
        ("zookeeper/zk2.test@EXAMPLE.TEST", None),
        ("zk/zk2.test@EXAMPLE.TEST", None),
        ("hbase/zk2.test@EXAMPLE.TEST", Some("its service name")),
        ("zookeeper/zk2.test@OTHER.TEST", Some("its realm")),
        ("zookeeper/elsewhere.test@EXAMPLE.TEST", Some("its host")),
        ("zookeeper@EXAMPLE.TEST", Some("it is not of the form")),
    ] {
        let initiator = initiator(principal);
        for (at, port, name) in
            [(leader, 2888, "quorum"), (leader, 3888, "election"), (follower, 2889, "quorum")]
        {
            let verdict = if refusal.is_some() { Progress::Failed } else { Progress::Succeeded };
            assert_eq!(authenticate(&initiator, (at, port), |_, _| {}), verdict, "{principal} at {port}");
            if let Some(why) = refusal {
                let line = format!(
                    "127.0.0.1 to the {name} port: the principal {principal} is not authorized to connect: {why}"
                );
                site.ensemble.servers[at].wait_for_log(&line);
            }
        }
    }

    let (member, quorum_port) = (initiator("zookeeper/zk2.test"), (leader, 2888));
    let sent = std::cell::RefCell::new(Vec::new());
    authenticate(&member, quorum_port, |_, token| sent.borrow_mut().push(token.clone()));
    let sent = sent.into_inner();
    let [first, last] = sent.last_chunk().unwrap();
    assert_eq!(authenticate(&member, quorum_port, |_, token| token.clone_from(first)), Progress::Failed);
    site.ensemble.servers[leader].wait_for_log("its Kerberos authentication has failed: replayed token");
    // Both ports have one principal, so a token that a client has sent would be valid here.
    let (_, of_client) = member.start(&principal(leader + 1), false).unwrap();
    let mut client = Client::of(site.ensemble.servers[leader].address());
    assert!(super::refusals::send(&mut client, &of_client).err.is_ok());
    let answer = until("the server answers", || Caller::new(leader, 2888).send(&of_client));
    assert_eq!(answer.progress, Progress::Failed);
    for (cut, token) in [first, last].into_iter().enumerate() {
        for length in 0..token.len() {
            let shorten = |number, token: &mut Vec<u8>| {
                token.truncate(if number == cut { length.min(token.len() - 1) } else { usize::MAX })
            };
            assert_eq!(
                authenticate(&member, quorum_port, shorten),
                Progress::Failed,
                "token {cut} cut at {length}"
            );
        }
    }
    site.write("/after");
    assert_eq!(site.ensemble.leader(), leader);
}

#[test]
fn a_server_says_at_its_start_what_kerberos_lacks() {
    let (kdc, dir) = (Kdc::start(), fresh_dir("kerberos-start"));
    let keytab = kdc.keytab("zk.keytab", &["zookeeper/zk1.test"]);
    kdc.stop();
    let server = |section: &str, line: &str| {
        fs::write(dir.join("jaas.conf"), section).unwrap();
        let (jaas, conf) = (dir.join("jaas.conf"), kdc.conf());
        let lines = format!(
            "{COMMON}java.security.auth.login.config={}\njava.security.krb5.conf={}\n{line}\n",
            jaas.display(),
            conf.display()
        );
        Server::new(dir.join("server"), harness::ports::free_port(), &lines)
    };
    let right = jaas_section("Server", &keytab, "zookeeper/zk1.test");
    fs::write(dir.join("broken.conf"), "[libdefaults]\ndefault_realm\n").unwrap();
    let broken = format!("java.security.krb5.conf={}", dir.join("broken.conf").display());
    for (section, line, refusal) in [
        (
            jaas_section("Server", Path::new("/no/keytab"), "zookeeper/zk1.test"),
            "",
            "section Server: unreadable keytab: /no/keytab",
        ),
        (jaas_section("Server", &keytab, "zookeeper/zk2.test"), "", "principal not in the keytab"),
        (jaas_section("Server", &keytab, "zookeeper/_HOST"), "", "_HOST is not replaced in a JAAS file"),
        (jaas_section("Server", &keytab, ""), "", "it names no principal"),
        (right.replace("keyTab", "keytab"), "", "the default keytab was used"),
        (right.clone(), "java.security.krb5.conf=/no/krb5.conf", "/no/krb5.conf: No such file"),
        (right.clone(), &broken, "/broken.conf: Improper format"),
        (right.clone(), "security.auth_to_local=RULE:[1:$1]s/(?=a)//", "look-around"),
    ] {
        let exit = server(&section, line).start_and_fail();
        assert!(
            exit.code == Some(exit_code::CONFIG.into()) && exit.refusal().contains(refusal),
            "{refusal}: {}",
            exit.said
        );
    }

    let hide =
        "for file in /usr/lib/*/libgssapi_krb5.so.2; do mount --bind /dev/null $file; done; exec \"$@\"";
    let without_library = |mut server: Server| {
        server.run_under(&["unshare", "--mount", "sh", "-ec", hide, "sh"]);
        server
    };
    let exit = without_library(server(&right, "")).start_and_fail();
    assert!(
        exit.refusal().contains("section Server: the Kerberos library cannot be loaded"),
        "{}",
        exit.said
    );
    // It needs no library for a section that it does not use, and no KDC for its clients. FIPS mode forbids only DIGEST-MD5.
    let mut plain = without_library(server(&right.replace("Server", "Client"), ""));
    plain.start();
    plain.wait_serving();
    plain.kill();
    // Java and the library skip a first section that follows a byte order mark.
    let marked = dir.join("marked.conf");
    fs::write(&marked, format!("\u{feff}{}", fs::read_to_string(kdc.conf()).unwrap())).unwrap();
    let with_realm = jaas_section("Server", &keytab, &format!("zookeeper/zk1.test@{REALM}"));
    let mut server =
        server(&with_realm, &format!("fips-mode=true\njava.security.krb5.conf={}", marked.display()));
    server.start();
    server.wait_serving();
    server.wait_for_log("krb5.conf defines no default realm");
    assert!(server.data().join("kerberos.rcache").exists());
}
