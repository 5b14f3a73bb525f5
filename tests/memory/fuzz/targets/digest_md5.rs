//! SASL DIGEST-MD5 tokens, as a client's answer and as a server's challenge: only the right hash authenticates, and only once.

use super::Target;
use harness::generate;
use zkctl_core::auth::digest_md5::{Accounts, CLIENTS, Login, Reply, respond};
use zkctl_proto::prng::Prng;

pub(crate) const TARGET: Target =
    Target { name: "digest_md5", run, sample, memory: (256, 1 << 16), runs: 2000 };

/// Samples know bob's password, and not eva's.
fn accounts() -> Accounts {
    let users = [("bob", "tulip"), ("eva", "rose")].map(|(name, password)| (name.into(), password.into()));
    Accounts { service: CLIENTS, users: users.into(), secret: [7; 32] }
}

/// A connection that has got its challenge.
fn challenged(accounts: &Accounts, connection: u64) -> (Login, Vec<u8>) {
    let mut login = Login::default();
    let Ok(Reply::Challenge(challenge)) = login.answer(accounts, connection, b"") else {
        panic!("no challenge")
    };
    (login, challenge)
}

pub(crate) fn run(data: &[u8]) {
    let accounts = accounts();
    let (mut login, challenge) = challenged(&accounts, 1);
    if let Ok(reply) = login.answer(&accounts, 1, data) {
        let (_, expected) = respond(CLIENTS, ("bob", "tulip"), "once", &challenge).unwrap();
        assert_eq!(reply, Reply::Proven { user: "bob".into(), proof: expected });
    }
    assert!(login.answer(&accounts, 1, data).is_err(), "a second try");
    assert!(challenged(&accounts, 2).0.answer(&accounts, 2, data).is_err(), "a replay");
    if let Some((answer, proof)) = respond(CLIENTS, ("bob", "tulip"), "once", data) {
        assert!(answer.ends_with(b",qop=auth") && proof.starts_with(b"rspauth="));
    }
}

fn sample(prng: &mut Prng) -> Vec<u8> {
    let (_, challenge) = challenged(&accounts(), 1);
    if prng.chance(1, 4) {
        return challenge;
    }
    let user = generate::of(prng, &["bob", "bob", "eva", "b\"o\\b"]);
    respond(CLIENTS, (user, "tulip"), "once", &challenge).unwrap().0
}
