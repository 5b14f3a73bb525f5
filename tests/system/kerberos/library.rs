//! Both sides of `zkctl-gssapi` against each other. The library has one krb5.conf per process, so the test runs in a process of its own.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use harness::command::Finished;
use harness::kdc::Kdc;
use zkctl_gssapi::{Acceptor, Authenticated, Cause, Credentials, Error, Initiator, Library, ServerStep};

const SERVICE: &str = "zookeeper/zk1.example.test";

/// Whether this is the process that was started for `test` alone. Otherwise starts that process, and checks that the test passes in it.
pub(super) fn is_own_process(test: &str) -> bool {
    if std::env::var_os("ZKCTL_TEST_ALONE").is_some() {
        return true;
    }
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([test, "--exact", "--include-ignored", "--nocapture"]).env("ZKCTL_TEST_ALONE", "1");
    Finished::of(&mut command, test).expect(0).says("1 passed");
    false
}

/// The result, and the number of round trips.
fn authenticate(
    client: &Initiator,
    server: &Acceptor,
    is_mutual: bool,
) -> Result<(Authenticated, u32), Error> {
    let (mut exchange, mut token) = client.start(SERVICE, is_mutual)?;
    let mut accepted = server.start();
    for rounds in 1.. {
        match accepted.step(&token)? {
            ServerStep::Challenge(challenge) => token = exchange.step(&challenge)?,
            ServerStep::Done(who) => {
                assert!(exchange.is_complete());
                return Ok((who, rounds));
            }
        }
    }
    unreachable!()
}

#[track_caller]
fn cause<T: std::fmt::Debug>(result: Result<T, Error>) -> Cause {
    let error = result.unwrap_err();
    println!("{error}");
    error.cause
}

#[test]
fn tickets_are_fetched_kept_and_accepted() {
    if !is_own_process("kerberos::library::tickets_are_fetched_kept_and_accepted") {
        return;
    }
    let kdc = Kdc::start();
    let file = |name: &str| kdc.dir().join(name);
    assert_eq!(cause(Library::load(Some(&file("missing.conf")))), Cause::Configuration);
    let library = Library::load(Some(&kdc.conf())).unwrap();
    assert_eq!(library.default_realm().unwrap(), "EXAMPLE.TEST");

    let keytab = kdc.keytab("server.keytab", &[SERVICE]);
    let users = kdc.keytab("users.keytab", &["alice", "bob@OTHER.TEST", "gone", "stale"]);
    let check = |keytab: &Path, principal| library.checked_keytab(Some(keytab), principal).map(drop);
    assert_eq!(check(&keytab, Some(SERVICE)), Ok(()));
    assert_eq!(cause(check(&keytab, Some("alice"))), Cause::NotInKeytab);
    for unreadable in [&file("missing"), &kdc.conf(), kdc.dir()] {
        assert_eq!(cause(check(unreadable, None)), Cause::KeytabUnreadable);
    }
    let acceptor =
        |replay_cache: &str| Acceptor::new(library, Some(&keytab), Some(SERVICE), &file(replay_cache));
    assert_eq!(cause(acceptor("missing/replays")), Cause::ReplayCache);
    let server = acceptor("replays").unwrap();

    let from_keytab = |principal: Option<&str>| {
        Initiator::new(
            library,
            Credentials::Keytab { path: Some(users.clone()), principal: principal.map(str::to_owned) },
        )
    };
    let from_cache = |cache: &Path| {
        Initiator::new(
            library,
            Credentials::TicketCache { name: Some(cache.display().to_string()), principal: None },
        )
    };
    let alice = from_keytab(Some("alice"));
    for (client, principal) in [
        (&alice, "alice@EXAMPLE.TEST"),
        (&from_keytab(None), "alice@EXAMPLE.TEST"),
        (&from_cache(&kdc.ticket_cache("carol")), "carol@EXAMPLE.TEST"),
    ] {
        assert_eq!(client.principal().unwrap(), principal);
        let service = format!("{SERVICE}@EXAMPLE.TEST");
        let who = Authenticated { principal: principal.into(), service, authorization_id: principal.into() };
        assert_eq!(authenticate(client, &server, true), Ok((who.clone(), 3)));
        assert_eq!(authenticate(client, &server, false), Ok((who, 2)));
    }
    assert!(alice.remaining(SERVICE).unwrap() > Duration::from_secs(3600));
    assert!(fs::metadata(file("replays")).unwrap().len() > 0);

    // A target without a realm is in the default realm, or else in the client's, unless krb5.conf maps its host.
    let bob = from_keytab(Some("bob@OTHER.TEST"));
    assert_eq!(authenticate(&bob, &server, true).unwrap().0.principal, "bob@OTHER.TEST");
    kdc.keytab("other.keytab", &["zookeeper/zk.other.test@OTHER.TEST"]);
    bob.renew("zookeeper/zk.other.test").unwrap();
    assert_eq!(cause(alice.renew("zookeeper/zk.other.test")), Cause::UnknownService);
    let conf = fs::read_to_string(kdc.conf()).unwrap();
    fs::write(kdc.conf(), conf + "[domain_realm]\n  .other.test = OTHER.TEST\n").unwrap();
    // The library looks for changes of the file once a second.
    harness::wait::until("the mapping holds", || alice.renew("zookeeper/zk.other.test").ok());

    // Another process with the same replay cache, as after a restart, refuses the token too.
    let (_, token) = alice.start(SERVICE, false).unwrap();
    server.start().step(&token).unwrap();
    assert_eq!(cause(acceptor("replays").unwrap().start().step(&token)), Cause::Replay);

    kdc.admin(&["delprinc -force gone", "cpw -randkey stale"]);
    assert_eq!(cause(from_keytab(Some("gone")).principal()), Cause::UnknownPrincipal);
    assert_eq!(cause(from_keytab(Some("stale")).principal()), Cause::WrongKey);
    assert_eq!(cause(from_keytab(Some("carol")).principal()), Cause::NotInKeytab);
    assert_eq!(cause(from_cache(&file("missing")).principal()), Cause::NoTicket);

    // A failed renewal leaves the ticket.
    assert!(alice.renew(SERVICE).unwrap() > Duration::from_secs(3600));
    kdc.stop();
    assert_eq!(cause(alice.renew(SERVICE)), Cause::KdcUnreachable);
    assert!(alice.remaining(SERVICE).unwrap() > Duration::from_secs(3600));
    authenticate(&alice, &server, false).unwrap();
    kdc.restart();

    // A renewal gets a ticket for the new key, which the acceptor has as soon as the keytab does.
    kdc.rotate(&file("next.keytab"), SERVICE);
    authenticate(&alice, &server, false).unwrap();
    alice.renew(SERVICE).unwrap();
    assert_eq!(cause(authenticate(&alice, &server, false)), Cause::UnknownKeyVersion);
    fs::rename(file("next.keytab"), &keytab).unwrap();
    authenticate(&alice, &server, false).unwrap();
}
