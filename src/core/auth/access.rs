//! The ACL checks of one request, and what they have cost.
//!
//! A multi may check tens of thousands of znodes for a client with a thousand identities. For such a client each distinct ACL
//! is evaluated once, by looking up the shorter of the two lists in the longer one.

use super::{AuthRules, SharedAcl};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::slice;
use zkctl_proto::wire::quorum::AuthInfo;

/// Checks for up to this many identities, of up to this many bytes each, are ordinary work: they are not counted or remembered.
const FEW_IDENTITIES: usize = 4;
const SHORT_ID: usize = 256;
/// Comparing this many bytes of two ids counts as one more comparison.
const BYTES_PER_COMPARISON: usize = 64;

pub(crate) struct Access<'a> {
    rules: &'a AuthRules,
    identities: &'a [AuthInfo],
    /// In comparisons of two ids.
    cost: Cell<usize>,
    /// Made by the second check that is not ordinary. Most requests have only one.
    memo: RefCell<Option<Box<Memo<'a>>>>,
}

struct Memo<'a> {
    /// Sorted by id. Only this scheme lets a client have many identities.
    digests: Vec<&'a AuthInfo>,
    others: Vec<&'a AuthInfo>,
    /// By `SharedAcl::key`. The ACL is kept so that no other one gets its key.
    granted: BTreeMap<usize, (SharedAcl, i32)>,
}

impl<'a> Access<'a> {
    pub(crate) fn new(rules: &'a AuthRules, identities: &'a [AuthInfo]) -> Access<'a> {
        Access { rules, identities, cost: Cell::new(0), memo: RefCell::new(None) }
    }

    /// The comparisons that were made beyond those of ordinary checks.
    pub(crate) fn cost(&self) -> usize {
        self.cost.get()
    }

    /// As `AuthRules::allows`. `None` stands for the open ACL.
    #[inline]
    pub(crate) fn allows(&self, acl: Option<&SharedAcl>, wanted: i32) -> bool {
        acl.is_none_or(|acl| acl.is_open() || self.rules.skip_acl || self.granted(acl) & wanted != 0)
    }

    #[inline(never)]
    fn granted(&self, acl: &SharedAcl) -> i32 {
        let identities = self.identities;
        if identities.len() <= FEW_IDENTITIES && identities.iter().all(|i| i.id.len() <= SHORT_ID) {
            return acl.granted(self.rules, identities);
        }
        if self.cost() == 0 {
            return self.granted_to(acl, identities.iter());
        }
        let mut memo = self.memo.borrow_mut();
        let memo = memo.get_or_insert_with(|| Box::new(self.sort_identities()));
        let Memo { digests, others, granted } = &mut **memo;
        let evaluate = || {
            if acl.list().len() >= digests.len() {
                return self.granted_to(acl, identities.iter());
            }
            let named = acl.list().entries().filter_map(|entry| {
                self.count_search(entry.id.len(), digests.len());
                digests.binary_search_by_key(&entry.id, |i| i.id.as_bytes()).ok().map(|at| digests[at])
            });
            self.granted_to(acl, named.chain(others.iter().copied()))
        };
        granted.entry(acl.key()).or_insert_with(|| (acl.clone(), evaluate())).1
    }

    fn granted_to(&self, acl: &SharedAcl, identities: impl Iterator<Item = &'a AuthInfo>) -> i32 {
        let entries = acl.list().len();
        identities.fold(acl.granted(self.rules, &[]), |all, identity| {
            self.count_search(identity.id.len(), entries);
            all | acl.granted(self.rules, slice::from_ref(identity))
        })
    }

    fn sort_identities(&self) -> Memo<'a> {
        let (mut digests, others): (Vec<_>, _) = self.identities.iter().partition(|i| i.scheme == "digest");
        digests.iter().for_each(|identity| self.count_search(identity.id.len(), digests.len()));
        digests.sort_unstable_by(|a, b| a.id.cmp(&b.id));
        Memo { digests, others, granted: BTreeMap::new() }
    }

    /// Counts a binary search for an id of `len` bytes among `count` others.
    fn count_search(&self, len: usize, count: usize) {
        let steps = 2 + (count + 1).ilog2() as usize;
        self.cost.set(self.cost() + steps * (1 + len / BYTES_PER_COMPARISON));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::config::Logins;
    use zkctl_proto::prng::Prng;
    use zkctl_proto::wire::acl::{AclBuf, AclEntry, perms};

    const SCHEMES: [&str; 8] = ["ip", "ip", "digest", "digest", "digest", "sasl", "x509", "world"];
    const NAMES: [&str; 9] = ["a", "b", "c", "d", "e", "ab", "", "super", "anyone"];
    const ADDRESSES: [&str; 8] = [
        "10.0.0.1",
        "10.0.0.2",
        "10.0.1.0",
        "0.0.0.0",
        "255.255.255.255",
        "0:0:0:0:0:0:a00:1",
        "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff",
        "x",
    ];

    fn draw(prng: &mut Prng) -> AuthInfo {
        let mut of = |all: &[&str]| all[prng.below(all.len() as u64) as usize].to_owned();
        let scheme = of(&SCHEMES);
        AuthInfo { id: of(if scheme == "ip" { &ADDRESSES } else { &NAMES }), scheme }
    }

    fn draw_acl(prng: &mut Prng) -> SharedAcl {
        let mut acl = AclBuf::new();
        for _ in 0..prng.below(12) {
            let AuthInfo { scheme, mut id } = draw(prng);
            if scheme == "ip" {
                id += ["", "/0", "/8", "/24", "/30", "/31", "/32", "/127"][prng.below(8) as usize];
            }
            acl.push(AclEntry { perms: 1 << prng.below(6), scheme: scheme.as_bytes(), id: id.as_bytes() });
        }
        SharedAcl::new(acl.list())
    }

    #[test]
    fn parsed_acls_allow_what_their_entries_allow() {
        let mut prng = Prng::new(1);
        for _ in 0..3000 {
            let any_user = prng.chance(1, 2).then(|| "a".to_owned());
            let logins = Logins { sasl_acls: prng.chance(3, 4), any_user, ..Logins::default() };
            let (digest, x509) = (prng.chance(3, 4), prng.chance(3, 4));
            let rules = AuthRules { digest, x509, logins, ..AuthRules::default() };
            let mut identities: Vec<_> = (0..prng.below(14)).map(|_| draw(&mut prng)).collect();
            if prng.chance(1, 30) {
                identities.push(AuthInfo { scheme: "super".into(), id: String::new() });
            }
            let access = Access::new(&rules, &identities);
            for acl in [(); 4].map(|()| draw_acl(&mut prng)) {
                for wanted in [1, 2, 4, 8, 16, 17] {
                    let expected = rules.allows(acl.list(), wanted, &identities);
                    assert_eq!(access.allows(Some(&acl), wanted), expected, "{acl:?} {identities:?}");
                }
            }
        }
    }

    #[test]
    fn many_identities_cost_once_for_each_acl_and_little_for_short_ones() {
        let rules = AuthRules::default();
        let identity = |n| AuthInfo { scheme: "digest".into(), id: format!("{n}:x") };
        let identities: Vec<_> = (0..1300).map(identity).collect();
        let acl = |ids: std::ops::Range<usize>| {
            let mut acl = AclBuf::new();
            ids.for_each(|n| {
                acl.push(AclEntry { perms: 1, scheme: b"digest", id: identity(n).id.as_bytes() })
            });
            SharedAcl::new(acl.list())
        };
        let (access, long) = (Access::new(&rules, &identities), acl(1299..5395));
        assert!((0..10_000).all(|_| access.allows(Some(&long), perms::READ)));
        assert!(access.cost() < 60_000, "{}", access.cost());
        let allowed = (0..10_000).filter(|n| access.allows(Some(&acl(*n..n + 1)), perms::READ));
        assert_eq!(allowed.count(), 1300);
        assert!(access.cost() < 200_000, "{}", access.cost());
    }
}
