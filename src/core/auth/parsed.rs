//! A stored ACL, parsed once into a form in which an identity's permissions are found by binary search.

use super::{AuthRules, ip, is_anyone};
use std::ops::Range;
use std::sync::Arc;
use zkctl_proto::wire::acl::{AclList, perms};
use zkctl_proto::wire::quorum::AuthInfo;

/// A list of up to this many entries, none of them `ip`, is compared as it is stored. Trees can have millions of such lists.
const PLAIN_ENTRIES_MAX: usize = 4;

/// An ACL that znodes, outstanding changes and unsent watch events share.
#[derive(Clone, Debug)]
pub(crate) struct SharedAcl {
    raw: Arc<[u8]>,
    index: Option<Arc<Index>>,
}

#[derive(Debug, Default)]
struct Index {
    anyone: i32,
    /// The permissions of all `sasl` entries together, which the user `super` has.
    all_sasl: i32,
    /// Ids as positions in the raw list, sorted and distinct, with their permissions.
    digest: Vec<(Range<usize>, i32)>,
    sasl: Vec<(Range<usize>, i32)>,
    x509: Vec<(Range<usize>, i32)>,
    addresses: ip::Ranges,
}

impl SharedAcl {
    pub(crate) fn new(list: AclList<'_>) -> SharedAcl {
        let is_plain = list.len() <= PLAIN_ENTRIES_MAX && list.entries().all(|entry| entry.scheme != b"ip");
        SharedAcl { raw: list.raw().into(), index: (!is_plain).then(|| Arc::new(Index::new(list))) }
    }

    /// Moves the list to new memory, unless a clone would keep the old.
    pub(crate) fn reallocate(&mut self) {
        if Arc::strong_count(&self.raw) == 1 {
            *self = SharedAcl::new(self.list());
        }
    }

    pub(crate) fn list(&self) -> AclList<'_> {
        AclList::from_checked(&self.raw)
    }

    /// Whether every client may do everything.
    pub(crate) fn is_open(&self) -> bool {
        self.list() == AclList::OPEN || self.list().is_empty()
    }

    /// The same for all clones, and different from that of every other list that exists at the same time.
    pub(crate) fn key(&self) -> usize {
        self.raw.as_ptr().addr()
    }

    /// The permissions that a list which is not open gives to a client with these identities.
    pub(super) fn granted(&self, rules: &AuthRules, identities: &[AuthInfo]) -> i32 {
        if identities.iter().any(|identity| identity.scheme == "super") {
            return perms::ALL;
        }
        match &self.index {
            Some(index) => identities.iter().fold(index.anyone, |all, i| all | index.of(&self.raw, rules, i)),
            None => {
                let matching = self.list().entries().filter(|entry| rules.matches(*entry, identities));
                matching.fold(0, |all, entry| all | entry.perms)
            }
        }
    }
}

impl Index {
    fn new(list: AclList<'_>) -> Index {
        let (mut index, mut addresses) = (Index::default(), Vec::new());
        // The count, and for each entry the permissions and two lengths, take four bytes each.
        let mut end = 4;
        for entry in list.entries() {
            end += 12 + entry.scheme.len() + entry.id.len();
            let name = (end - entry.id.len()..end, entry.perms);
            match entry.scheme {
                b"digest" => index.digest.push(name),
                b"x509" => index.x509.push(name),
                b"sasl" => {
                    index.all_sasl |= entry.perms;
                    index.sasl.push(name);
                }
                b"ip" => addresses.push((entry.id, entry.perms)),
                _ if is_anyone(entry) => index.anyone |= entry.perms,
                _ => {}
            }
        }
        let id = |at: &Range<usize>| &list.raw()[at.clone()];
        for names in [&mut index.digest, &mut index.sasl, &mut index.x509] {
            names.sort_unstable_by_key(|(at, _)| id(at));
            names.dedup_by(|next, kept| {
                let is_same = id(&next.0) == id(&kept.0);
                if is_same {
                    kept.1 |= next.1;
                }
                is_same
            });
            names.shrink_to_fit();
        }
        Index { addresses: ip::Ranges::new(&addresses), ..index }
    }

    fn of(&self, raw: &[u8], rules: &AuthRules, identity: &AuthInfo) -> i32 {
        let find = |names: &[(Range<usize>, i32)], id: &str| {
            let found = names.binary_search_by(|(at, _)| raw[at.clone()].cmp(id.as_bytes()));
            found.map_or(0, |at| names[at].1)
        };
        match identity.scheme.as_str() {
            "ip" => self.addresses.granted(&identity.id),
            scheme if !rules.is_authenticated(scheme) => 0,
            "digest" => find(&self.digest, &identity.id),
            "x509" => find(&self.x509, &identity.id),
            "sasl" if identity.id == "super" => self.all_sasl,
            "sasl" => {
                let of_any_user = rules.logins.any_user.as_ref().map_or(0, |user| find(&self.sasl, user));
                of_any_user | find(&self.sasl, &identity.id)
            }
            _ => 0,
        }
    }
}
