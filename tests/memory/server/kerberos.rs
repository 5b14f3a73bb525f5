//! Kerberos, with the test in the place of GSSAPI. `tests/system/kerberos` has the real library.

use crate::client::{connect, exists, request, take};
use harness::memory::cluster::MemoryCluster;
use zkctl_core::auth::digest_md5::{Accounts, CLIENTS, SERVERS};
use zkctl_core::server::{
    Event, GssAction, GssEvent, GssOutcome, Intake, KerberosRoles, Party, PeerLogins, PeerPort,
    PeerPrincipals, Server, ServerParts,
};
use zkctl_proto::config::{Draft, MyId};
use zkctl_proto::ids::{ConnId, LinkId, Sid};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::peer_login::{PeerLoginPacket, Progress};
use zkctl_proto::wire::reply::ReplyHeader;
use zkctl_proto::wire::vote::Hello;

const CLIENT: Party = Party::Client(ConnId(1));
const TICKET: &[u8] = b"\x60ticket";

fn for_clients(mut parts: ServerParts) -> Server {
    let text = "dataDir=/d\nclientPort=1\nkerberos.removeHostFromPrincipal=true\nkerberos.removeRealmFromPrincipal=true\n";
    let (config, _) = Draft::read("zoo.cfg", text, &[]).finish(MyId::Missing, None).unwrap();
    parts.settings.rules.logins.super_users.insert("superUser".into(), "root".into());
    parts.settings.rules.logins.sasl_acls = true;
    parts.settings.kerberos.clients = config.kerberos().mapping("A").ok();
    Server::new(parts)
}

/// The GSSAPI calls that were asked for since the last call.
fn gss_actions(stage: &mut MemoryCluster) -> Vec<GssAction> {
    std::mem::take(&mut stage.gss_actions)
}

fn sasl(xid: i32, token: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    jute::put_buffer(&mut body, token);
    request(xid, OpCode::Sasl, &body)
}

/// The xid, error code and body of each reply to client 1 since the last call.
fn replies(stage: &mut MemoryCluster) -> Vec<(i32, i32, Vec<u8>)> {
    let (bytes, mut at, mut replies) = (take(stage, 1, 1), 0, Vec::new());
    while let Ok((payload, used)) = frame::next(&bytes[at..], 1 << 20) {
        let mut reader = Reader::new(payload);
        let header = ReplyHeader::read(&mut reader).unwrap();
        replies.push((header.xid, header.err.0, reader.rest().to_vec()));
        at += used;
    }
    replies
}

/// Answers the one step that server 1 has asked for.
#[track_caller]
fn step(stage: &mut MemoryCluster, party: Party, outcome: GssOutcome) {
    let mut asked = gss_actions(stage);
    asked.retain(|action| matches!(action, GssAction::Step { .. } | GssAction::Initiate { .. }));
    assert_eq!(asked.len(), 1, "{asked:?}");
    stage.give(1, Event::Gss(GssEvent::Stepped(party, outcome)));
    stage.pass(0);
}

fn authenticated(principal: &str, claim: &str) -> GssOutcome {
    GssOutcome::Authenticated { principal: principal.into(), authorization_id: claim.into() }
}

fn failed() -> GssOutcome {
    GssOutcome::Failed { cause: "clock skew", text: "clock skew: 400 s".into() }
}

/// Each client asks to act as the super user. No rule maps the last principal, as in CVE-2026-100252.
#[test]
fn requests_behind_the_last_token_wait_for_the_identity_of_the_principal() {
    for (principal, identity, is_super) in
        [("hbase/rs1@A", "hbase", false), ("root@A", "root", true), ("root@FOREIGN", "root@FOREIGN", false)]
    {
        let mut stage = MemoryCluster::standalone_made(for_clients);
        connect(&mut stage, 1, 1);
        stage.client_says(
            1,
            1,
            &[sasl(1, TICKET), sasl(2, b"choice"), request(3, OpCode::WhoAmI, &[])].concat(),
        );
        stage.pass(100);
        assert_eq!((replies(&mut stage), stage.server(1).intake(ConnId(1))), (Vec::new(), Intake::Throttled));
        step(&mut stage, CLIENT, GssOutcome::Token(b"x".into()));
        assert_eq!(replies(&mut stage), [(1, 0, b"\0\0\0\x01x".into())]);
        step(&mut stage, CLIENT, authenticated(principal, "root"));
        let [last, (3, 0, who)] = &replies(&mut stage)[..] else { panic!("two replies are due") };
        assert_eq!(*last, (2, 0, vec![0xff; 4]), "the null buffer");
        let who = String::from_utf8_lossy(who);
        assert!(who.contains(&format!("sasl\0\0\0{}{identity}", identity.len() as u8 as char)), "{who}");
        assert_eq!(who.contains("super"), is_super, "{who}");
        assert_eq!(stage.log.iter().any(|line| line.contains("no rule")), identity == principal);
    }
}

#[test]
fn a_failure_ends_as_the_settings_say() {
    let requires: fn(ServerParts) -> Server = |mut parts| {
        parts.settings.rules.required = Some(vec!["sasl".into()]);
        parts.settings.rules.logins.keeps_failed = true;
        for_clients(parts)
    };
    let keeps: fn(ServerParts) -> Server = |mut parts| {
        parts.settings.rules.logins.keeps_failed = true;
        for_clients(parts)
    };
    let too_long = [0x60; 65_537];
    for (make, err) in [(for_clients as fn(ServerParts) -> Server, -115), (requires, -124), (keeps, 0)] {
        for (token, cause) in
            [(TICKET, "clock skew: 400 s"), (b"", "the client uses DIGEST-MD5"), (b"x", "malformed token")]
        {
            let mut stage = MemoryCluster::standalone_made(make);
            connect(&mut stage, 1, 1);
            stage.client_says(1, 1, &sasl(1, token));
            if token == TICKET {
                step(&mut stage, CLIENT, failed());
            }
            assert_eq!(replies(&mut stage), [(1, err, vec![0xff; 4])], "{cause}");
            assert_eq!((stage.clients[&(1, 1)].closed, stage.server(1).stats().auth_failed), (err != 0, 1));
            let line = format!("failed to SASL authenticate: {cause}");
            assert!(
                stage.log.iter().any(|l| l.starts_with("client 127.0.0.1:1") && l.contains(&line)),
                "{:?}",
                stage.log
            );
            // A connection tries once.
            stage.client_says(1, 1, &sasl(2, TICKET));
            assert_eq!(gss_actions(&mut stage), []);
        }
    }
    let mut stage = MemoryCluster::standalone_made(|mut parts| {
        parts.settings.frame_max = 1 << 20;
        for_clients(parts)
    });
    connect(&mut stage, 1, 1);
    stage.client_says(1, 1, &sasl(1, &too_long));
    assert_eq!((replies(&mut stage)[0].1, gss_actions(&mut stage)), (-115, Vec::new()));
}

#[test]
fn with_users_the_first_token_chooses_the_mechanism() {
    let mut stage = MemoryCluster::standalone_made(|mut parts| {
        parts.settings.accounts =
            Some(Accounts { service: CLIENTS, users: Default::default(), secret: [0; 32] });
        for_clients(parts)
    });
    (1..=2).for_each(|conn| connect(&mut stage, 1, conn));
    stage.client_says(1, 1, &sasl(1, b""));
    assert!(String::from_utf8_lossy(&replies(&mut stage)[0].2).contains("nonce="));
    stage.client_says(1, 2, &sasl(1, TICKET));
    let party = Party::Client(ConnId(2));
    assert_eq!(gss_actions(&mut stage), [GssAction::Step { party, token: TICKET.into() }]);
}

#[test]
fn a_connection_gets_no_permit_during_a_step() {
    let mut stage = MemoryCluster::standalone_made(for_clients);
    let io_thread = stage.add_reader(1);
    connect(&mut stage, 1, 1);
    stage.give(1, Event::ClientMoved { conn: ConnId(1), to_io_thread: true });
    let is_answered_there = |stage: &mut MemoryCluster, bytes: &[u8]| {
        let (now, mut forward) = (stage.clock().mono, Vec::new());
        let output = io_thread.on_bytes(
            now,
            &mut stage.clients.get_mut(&(1, 1)).unwrap().in_io_thread,
            bytes,
            &mut forward,
        );
        stage.client_says(1, 1, &forward);
        !output.answers.is_empty()
    };
    assert!(is_answered_there(&mut stage, &exists(2, "/", false)));
    assert!(!is_answered_there(&mut stage, &sasl(3, TICKET)));
    assert!(!is_answered_there(&mut stage, &exists(4, "/", false)));
    step(&mut stage, CLIENT, authenticated("bob@A", ""));
    assert!(replies(&mut stage).iter().map(|reply| reply.0).eq([3, 4]));
    assert!(is_answered_there(&mut stage, &exists(5, "/", false)));
}

/// Clients that send a token and disconnect must not fill the queue of a slow GSSAPI.
#[test]
fn steps_of_closed_connections_are_bounded_and_freed() {
    let mut stage = MemoryCluster::standalone_made(for_clients);
    let request = sasl(1, &[0x60; 63 << 10]);
    for conn in 1..=600 {
        connect(&mut stage, 1, conn);
        stage.client_says(1, conn, &request);
        assert_eq!(stage.clients[&(1, conn)].closed, conn > 512, "32 MB are 512 of these");
        stage.give(1, Event::ClientClosed(ConnId(conn)));
    }
    assert_eq!(gss_actions(&mut stage).len(), 512);
    stage.give(1, Event::Gss(GssEvent::Stepped(CLIENT, GssOutcome::Token(b"x".into()))));
    assert_eq!((gss_actions(&mut stage), replies(&mut stage)), (vec![GssAction::Forget(CLIENT)], Vec::new()));
    connect(&mut stage, 1, 601);
    stage.client_says(1, 601, &request);
    assert_eq!(gss_actions(&mut stage).len(), 1);
}

/// Server 1 of three, whose hosts are named 1, 2 and 3. The test plays server 3.
fn among_peers() -> MemoryCluster {
    MemoryCluster::ensemble_made(&[1], Some(3), |mut parts| {
        let accounts = Accounts { service: SERVERS, users: Default::default(), secret: [0; 32] };
        parts.settings.peer_logins = Some(PeerLogins { accounts, own: None, are_demanded: true });
        let peers = Some(PeerPrincipals { services: vec!["zookeeper".into()], realms: vec!["A".into()] });
        parts.settings.kerberos = KerberosRoles { clients: None, peers, initiates: true };
        Server::new(parts)
    })
}

fn packet(progress: Progress, token: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    PeerLoginPacket { progress, token: token.into() }.encode(&mut bytes);
    bytes
}

/// Server 3 opens an election link, and sends its first token.
fn call(stage: &mut MemoryCluster) -> LinkId {
    let link = stage.open_peer(1, PeerPort::Election);
    let hello = Hello { sid: Sid(3), addresses: vec!["3:3888".into()] }.encode();
    stage.peer_says(1, link, &[hello, packet(Progress::GoesOn, TICKET)].concat());
    link
}

#[test]
fn a_peer_needs_the_host_service_and_realm_of_a_server() {
    for (principal, claim, refusal) in [
        ("zookeeper/3@A", "zookeeper/3@A", None),
        ("zookeeper/3@A", "", None),
        ("zookeeper/joining@A", "", None),
        ("zookeeper/canonical@A", "", None),
        ("zookeeper/2@A", "", Some("its host")),
        ("zookeeper/4@A", "", Some("its host")),
        ("hbase/3@A", "", Some("its service name")),
        ("zookeeper/3@B", "", Some("its realm")),
        ("zookeeper@A", "", Some("it is not of the form")),
        ("zookeeper/3/x@A", "", Some("it is not of the form")),
        ("zookeeper/4@A", "zookeeper/3@A", Some("the peer asks to act as another")),
    ] {
        let mut stage = among_peers();
        gss_actions(&mut stage);
        stage.give(1, Event::HostsExpected(&["Joining".into()]));
        let hosts = ["2", "3", "Joining"].map(String::from).into();
        assert_eq!(gss_actions(&mut stage), [GssAction::Prepare(hosts)]);
        stage.give(1, Event::Gss(GssEvent::CanonicalName { host: "2".into(), name: "canonical".into() }));
        let link = call(&mut stage);
        step(&mut stage, Party::Caller(link), authenticated(principal, claim));
        let got = &stage.outside[&(1, link)];
        let Some(refusal) = refusal else {
            let success = packet(Progress::Succeeded, b"");
            assert!(
                got.bytes.starts_with(&success) && got.bytes.len() > success.len() && !got.closed,
                "{principal} gets a vote"
            );
            continue;
        };
        assert_eq!((&got.bytes, got.closed), (&packet(Progress::Failed, b""), true), "{principal}");
        let line = format!(
            "from 127.0.0.1 to the election port: the principal {principal} is not authorized to connect: {refusal}"
        );
        assert!(stage.log.iter().any(|logged| logged.contains(&line)), "{:?}", stage.log);
    }
}

#[test]
fn a_peer_that_talks_out_of_turn_or_stalls_is_closed_and_freed() {
    let mut stage = among_peers();
    let (hasty, stalled) = (call(&mut stage), call(&mut stage));
    stage.peer_says(1, hasty, &packet(Progress::GoesOn, b"choice"));
    assert!(stage.outside[&(1, hasty)].closed);
    gss_actions(&mut stage);
    for link in [hasty, stalled] {
        stage.give(1, Event::Gss(GssEvent::Stepped(Party::Caller(link), GssOutcome::Token(b"offer".into()))));
    }
    assert_eq!(gss_actions(&mut stage), [GssAction::Forget(Party::Caller(hasty))]);
    stage.pass(zkctl_proto::limits::ELECTION_HELLO_MS);
    assert!(stage.outside[&(1, stalled)].closed);
    assert_eq!(gss_actions(&mut stage), [GssAction::Forget(Party::Caller(stalled))]);
}

/// A host that has taken over a member's address has no key, and could only claim success.
#[test]
fn a_dialled_peer_must_take_the_ticket_and_prove_its_key() {
    for (answer, renews) in [(Progress::Succeeded, false), (Progress::Failed, true)] {
        let mut stage = among_peers();
        let link = stage.dialling[0].1;
        stage.give(1, Event::PeerDialled(link));
        assert!(!stage.outside.contains_key(&(1, link)), "the hello waits for the token");
        step(&mut stage, Party::Callee(link), GssOutcome::Token(TICKET.into()));
        assert!(stage.outside[&(1, link)].bytes.ends_with(&packet(Progress::GoesOn, TICKET)));
        stage.peer_says(1, link, &packet(answer, b""));
        assert!(stage.outside[&(1, link)].closed);
        let asked = gss_actions(&mut stage);
        assert!(asked.contains(&GssAction::Forget(Party::Callee(link))));
        assert_eq!(asked.contains(&GssAction::Renew("3".into())), renews);
    }
}
