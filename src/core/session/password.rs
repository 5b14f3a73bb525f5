//! Session ids and session passwords. By default both follow Apache ZooKeeper's formulas: all members of a mixed
//! ensemble must use the same.
//!
//! Apache ZooKeeper's password is the first 16 bytes of `java.util.Random`, seeded with the session id and a public
//! constant. It protects against mistakes, not against attackers, since session ids are visible. With a secret key
//! (`zkctl.session.key`) only the ensemble's servers can make a password. Deliberately absent: reading the key's file.

use sha2::{Digest, Sha256};
use zkctl_proto::ids::{SessionId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::wire::connect::PASSWORD_LEN;

/// `ZooKeeperServer.superSecret`.
const SECRET: i64 = 0xb341_5c00;
const MULTIPLIER: u64 = 0x5_deec_e66d;
const MASK_48: u64 = (1 << 48) - 1;
/// The part of a session id that holds the time at which its server had started, in milliseconds.
const TIME_SHIFT: u32 = 16;
const TIME_MASK: u64 = (1 << 40) - 1;

type Password = [u8; PASSWORD_LEN];

/// Apache ZooKeeper's password of a session.
pub fn of_apache(session: SessionId) -> Password {
    let mut state = ((session.0 ^ SECRET) as u64 ^ MULTIPLIER) & MASK_48;
    let mut password = [0; PASSWORD_LEN];
    for chunk in password.as_chunks_mut::<4>().0 {
        state = state.wrapping_mul(MULTIPLIER).wrapping_add(0xb) & MASK_48;
        // `Random.next(32)`; `nextBytes` writes the lowest byte first.
        *chunk = ((state >> 16) as u32).to_le_bytes();
    }
    password
}

#[derive(Clone)]
struct Key {
    hash: [u8; 32],
    /// Sessions of servers started before this time keep Apache ZooKeeper's password. `None`: all do, and may show either.
    from_ms: Option<u64>,
    /// Whether every session may also show Apache ZooKeeper's password, which servers are about to hand out again.
    is_optional: bool,
}

#[derive(Clone, Default)]
pub struct Passwords {
    key: Option<Key>,
}

impl std::fmt::Debug for Passwords {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Passwords(keyed: {})", self.key.is_some())
    }
}

impl Key {
    fn password(&self, session: SessionId) -> Password {
        // The input has a fixed length and the hash is truncated, which rules out length extension.
        let hash = Sha256::new().chain_update(self.hash).chain_update(session.0.to_be_bytes()).finalize();
        let mut password = [0; PASSWORD_LEN];
        password.copy_from_slice(&hash[..PASSWORD_LEN]);
        password
    }

    /// Every server must come to the same result, so it depends on the session's id alone. An Apache server puts the time since
    /// the machine's start into its ids, which is earlier than any date.
    fn applies_to(&self, session: SessionId) -> bool {
        let started = (session.0 as u64 >> TIME_SHIFT) & TIME_MASK;
        self.from_ms.is_some_and(|from| started >= from & TIME_MASK)
    }
}

/// Compares in constant time.
fn is_equal(expected: &Password, given: &[u8]) -> bool {
    let difference = expected.iter().zip(given).fold(0, |d, (a, b)| d | (a ^ b));
    given.len() == expected.len() && std::hint::black_box(difference) == 0
}

impl Passwords {
    /// Passwords that need this secret, for the sessions of servers that started at `from_ms` or later. `None`: none do yet, but
    /// they are accepted.
    pub fn keyed(secret: &str, from_ms: Option<u64>) -> Passwords {
        Passwords { key: Some(Key { hash: Sha256::digest(secret).into(), from_ms, is_optional: false }) }
    }

    /// The same, and Apache ZooKeeper's passwords are accepted for every session.
    pub fn or_of_apache(mut self) -> Passwords {
        self.key.iter_mut().for_each(|key| key.is_optional = true);
        self
    }

    pub fn of(&self, session: SessionId) -> Password {
        match self.key.as_ref().filter(|key| key.applies_to(session)) {
            Some(key) => key.password(session),
            None => of_apache(session),
        }
    }

    /// The password for a client that has resumed its session with the valid password `shown`.
    ///
    /// During the switch to keyed passwords, a server that has not switched yet hands a keyed one back. The servers that have
    /// switched would refuse Apache ZooKeeper's.
    pub(crate) fn of_resumed(&self, session: SessionId, shown: &[u8]) -> Password {
        match &self.key {
            Some(key) if !key.is_optional && is_equal(&key.password(session), shown) => key.password(session),
            _ => self.of(session),
        }
    }

    /// Whether `given` is the session's password. Session 0 has none.
    pub fn is_valid(&self, session: SessionId, given: &[u8]) -> bool {
        let either = self.key.as_ref().filter(|key| key.from_ms.is_none() || key.is_optional);
        let is_either =
            |key: &Key| [key.password(session), of_apache(session)].iter().any(|own| is_equal(own, given));
        let is_right = is_equal(&self.of(session), given) || either.is_some_and(is_either);
        session.0 != 0 && mutant!(is_right, PasswordUnchecked => true)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct SessionIds {
    next: i64,
}

impl SessionIds {
    /// Session ids consist of the lowest byte of `sid`, 40 bits of `clock_ms` and a 16-bit counter. `clock_ms` must be
    /// greater than at every earlier start of this server, or ids repeat; the wall clock in milliseconds will do.
    pub(crate) fn new(sid: Sid, clock_ms: u64) -> SessionIds {
        let time = (clock_ms << 24) >> 8;
        let next = (sid.0 << 56) | time as i64;
        // As the owner of a znode, `i64::MIN` marks a container.
        SessionIds { next: if next == i64::MIN { next + 1 } else { next } }
    }

    pub(crate) fn allocate(&mut self) -> SessionId {
        let id = SessionId(self.next);
        self.next = self.next.wrapping_add(1);
        id
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_the_originals() {
        // new Random(0x100000000000001L ^ 0xB3415C00L).nextBytes, run on a JVM; see tests/fixtures/golden/README.md.
        let session = SessionId(0x0100_0000_0000_0001);
        let passwords = Passwords::default();
        let password = passwords.of(session);
        assert_eq!(hex::encode(password), GOLDEN);
        assert!(passwords.is_valid(session, &password));
        assert!(!passwords.is_valid(SessionId(session.0 + 1), &password));
        assert!(!passwords.is_valid(SessionId(0), &passwords.of(SessionId(0))));
        assert!(!passwords.is_valid(session, &password[..15]));
    }

    #[test]
    fn a_key_applies_to_sessions_of_servers_that_started_later() {
        let switched = 1_800_000_000_000;
        let [old, new] = [switched - 1, switched].map(|started| SessionIds::new(Sid(1), started).allocate());
        let apache = SessionId(1 << 56 | 86_400_000 << 16);
        let keyed = Passwords::keyed("a secret", Some(switched));
        for (session, is_keyed) in [(old, false), (new, true), (apache, false)] {
            assert_eq!(keyed.of(session) != of_apache(session), is_keyed, "{session:?}");
            assert_eq!(keyed.is_valid(session, &of_apache(session)), !is_keyed, "{session:?}");
            assert!(keyed.is_valid(session, &keyed.of(session)));
        }
        assert!(!Passwords::keyed("another", Some(switched)).is_valid(new, &keyed.of(new)));
        // Before the switch and after the way back, both are accepted.
        let both = Passwords::keyed("a secret", None);
        assert_eq!(both.of(new), of_apache(new));
        assert!(both.is_valid(new, &keyed.of(new)) && both.is_valid(new, &of_apache(new)));
        // On the way back, no server refuses what another one hands out: neither one before this step nor one after it.
        let leaving = Passwords::keyed("a secret", Some(switched)).or_of_apache();
        for session in [old, new, apache] {
            assert!(
                keyed.is_valid(session, &leaving.of(session))
                    && leaving.is_valid(session, &keyed.of(session))
            );
            assert!(
                leaving.is_valid(session, &both.of(session)) && both.is_valid(session, &leaving.of(session))
            );
        }
    }

    #[test]
    fn a_session_moves_between_servers_during_a_switch_and_back() {
        let switched = 1_800_000_000_000;
        let session = SessionIds::new(Sid(1), switched).allocate();
        let keyed = Passwords::keyed("a secret", Some(switched));
        let not_yet = Passwords::keyed("a secret", None);
        assert!(keyed.is_valid(session, &not_yet.of_resumed(session, &keyed.of(session))));
        assert_eq!(not_yet.of_resumed(session, &of_apache(session)), of_apache(session));
        let back = Passwords::keyed("a secret", None).or_of_apache();
        assert_eq!(back.of_resumed(session, &keyed.of(session)), of_apache(session));
    }

    const GOLDEN: &str = "054cc74a37327db215e702e20c73f005";

    #[test]
    fn ids_carry_the_server_and_count_up() {
        let mut ids = SessionIds::new(Sid(3), 0x12_3456_789a);
        let first = ids.allocate();
        assert_eq!(first.0 as u64, 0x0312_3456_789a_0000);
        assert_eq!(ids.allocate().0, first.0 + 1);
        assert_ne!(SessionIds::new(Sid(128), 0).allocate().0, i64::MIN);
        assert!(SessionIds::new(Sid(200), 1).allocate().0 < 0);
    }
}
