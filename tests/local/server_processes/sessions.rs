//! Sessions whose end is proposed, and not decided: nobody is told that they are over.

use harness::ensemble::Ensemble;
use harness::framed::Framed;
use harness::run_dir::signal;
use harness::wait::until;
use rustix::process::Signal;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};
use zkctl::ids::SessionId;
use zkctl::wire::connect::ConnectRequest;
use zkctl::wire::frame;
use zkctl_core::session::password;

const PATIENCE: Duration = Duration::from_secs(60);
/// How long a server is listened to that should say nothing.
const SILENCE: Duration = Duration::from_millis(300);
const SESSION_MS: i32 = 4000;
/// Sessions end soon, and a leader is patient with followers that are silent.
const LINES: &str = "tickTime=200\nsyncLimit=600\n";

/// A session's id and password.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Session(i64, [u8; 16]);

/// What a client shows that has no session yet.
pub(crate) const NEW: Session = Session(0, [0; 16]);

fn hello(session: &Session) -> ConnectRequest<'_> {
    ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms: SESSION_MS,
        session: session.0,
        password: &session.1,
        read_only: Some(false),
    }
}

/// What a server answers to a session that is shown; 0: it is over.
pub(crate) fn attach(server: SocketAddr, session: &Session) -> io::Result<Session> {
    let mut stream = Framed::dial(server, PATIENCE, PATIENCE)?;
    let (_, id, password) = stream.shake(&hello(session))?;
    Ok(Session(id, password))
}

/// A leader that has proposed a session's end, and whose followers do not answer: ensemble, leader, session.
fn undecided(name: &str) -> (Ensemble, usize, Session) {
    let ensemble = Ensemble::three(name, LINES);
    let leader = ensemble.leader();
    let server = &ensemble.servers[leader];
    let expired = || server.metric("zk_stale_sessions_expired").unwrap();
    // No session expires before each follower has said once which ones it serves.
    attach(server.address(), &NEW).unwrap();
    until("a first session expires", || expired() == "1");
    let session = until("a session's end is proposed", || {
        let (before, session) = (expired(), attach(server.address(), &NEW).unwrap());
        followers(leader).for_each(|f| signal(ensemble.servers[f].pid(), Signal::STOP));
        let overdue = Instant::now() + Duration::from_secs(8);
        until("the session expires or is overdue", || expired() != before || Instant::now() > overdue);
        if expired() != before {
            return Some(session);
        }
        // If the machine holds the leader up for half a tick, no session expires until the followers have reported again.
        followers(leader).for_each(|f| signal(ensemble.servers[f].pid(), Signal::CONT));
        until("the overdue session expires", || expired() != before);
        None
    });
    (ensemble, leader, session)
}

fn followers(leader: usize) -> impl Iterator<Item = usize> {
    (0..3).filter(move |i| *i != leader)
}

/// Shows the session to a leader that does not know whether it is over: it says nothing.
fn asks_in_vain(ensemble: &Ensemble, leader: usize, session: &Session) -> Framed {
    let mut stream = Framed::dial(ensemble.servers[leader].address(), PATIENCE, SILENCE).unwrap();
    let mut out = Vec::new();
    let open = frame::begin(&mut out);
    hello(session).encode(&mut out);
    open.end(&mut out);
    stream.send(&out).unwrap();
    let error = stream.frame().unwrap_err();
    assert!(matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut), "{error}");
    stream
}

#[test]
fn a_session_is_over_once_its_end_is_decided() {
    let (ensemble, leader, session) = undecided("session-decided");
    let mut waiting = asks_in_vain(&ensemble, leader, &session);
    followers(leader).for_each(|f| signal(ensemble.servers[f].pid(), Signal::CONT));
    let payload = until("the handshake is answered", || waiting.frame().ok());
    let answer = zkctl::wire::connect::ConnectResponse::decode(&payload).unwrap();
    assert_eq!((answer.session, answer.timeout_ms), (0, 0), "the session is over");
}

#[test]
fn a_server_alone_says_at_once_what_is_over() {
    let ensemble = Ensemble::standalone("session-alone", "tickTime=200\n");
    let server = &ensemble.servers[0];
    let session = attach(server.address(), &NEW).unwrap();
    assert_eq!(attach(server.address(), &session).unwrap().0, session.0, "it goes on");
    until("it expires", || (server.metric("zk_stale_sessions_expired")? == "1").then_some(()));
    assert_eq!(attach(server.address(), &session).unwrap().0, 0, "it is over");
}

/// Seed 22901 of the simulator: a leader without its quorum said that a session was over whose end it had only
/// proposed, and its successor gave the session back.
#[test]
fn a_session_whose_end_was_only_proposed_goes_on() {
    let (mut ensemble, leader, session) = undecided("session-undecided");
    asks_in_vain(&ensemble, leader, &session);
    // With them dies what the leader has sent and they have not read.
    ensemble.servers.iter_mut().for_each(harness::server::Server::kill);
    followers(leader).for_each(|f| ensemble.servers[f].start());
    let again = until("a successor answers", || {
        followers(leader).find_map(|f| attach(ensemble.servers[f].address(), &session).ok())
    });
    assert_eq!(again.0, session.0, "the session goes on");
}

#[test]
fn only_the_servers_can_make_a_password_from_a_secret_key() {
    let ensemble = Ensemble::three("session-key", "zkctl.session.key=a secret that nobody guesses\n");
    let servers = ensemble.addresses();
    let session = attach(servers[0], &NEW).unwrap();
    assert_eq!(attach(servers[1], &session).unwrap().0, session.0, "another server accepts its password");
    let guessed = Session(session.0, password::of_apache(SessionId(session.0)));
    assert_eq!(attach(servers[2], &guessed).unwrap().0, 0, "everybody knows the original's formula");
}

#[test]
fn a_key_that_others_can_read_is_refused() {
    let mut ensemble = Ensemble::standalone("session-key-file", "");
    let server = &mut ensemble.servers[0];
    server.stop();
    let file = server.data().join("session.key");
    fs::write(&file, "0123456789abcdef0123456789abcdef\n").unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
    server.configure(&format!("{}\nzkctl.session.keyFile={}\n", server.configuration(), file.display()));
    let ended = server.start_and_fail();
    assert!(ended.refusal().contains("chmod 600"), "{}", ended.said);
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
    server.start();
    server.wait_serving();
    let session = attach(server.address(), &NEW).unwrap();
    assert_ne!(session.1, password::of_apache(SessionId(session.0)));
}

#[test]
fn a_key_file_counts_byte_for_byte() {
    let text = "\u{feff}0123456789abcdef\r\n0123456789abcdef";
    let binary = (
        &b"0123456789abcdef\xe9\x800123456789abcdef"[..],
        "0123456789abcdef\u{10fee9}\u{10fe80}0123456789abcdef",
    );
    let mut ensemble = Ensemble::standalone("session-key-bytes", "");
    let server = &mut ensemble.servers[0];
    let file = server.data().join("session.key");
    server.configure(&format!("{}\nzkctl.session.keyFile={}\n", server.configuration(), file.display()));
    for (bytes, key) in [(text.as_bytes(), text), binary] {
        server.stop();
        fs::write(&file, [bytes, b"\r\n"].concat()).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        server.start();
        server.wait_serving();
        let session = attach(server.address(), &NEW).unwrap();
        assert_eq!(session.1, password::Passwords::keyed(key, Some(0)).of(SessionId(session.0)));
    }
}
