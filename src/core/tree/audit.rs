//! Checks all invariants of a tree by visiting every znode. Tests only.

#![cfg(test)]

use super::arena::ROOT;
use super::{OwnerKind, Tree, content_crc};
use std::collections::BTreeMap;

impl Tree {
    /// Panics if links, counts, index, owners, users of ACLs, data size or digest do not match the znodes.
    pub(crate) fn audit(&self) {
        let mut digest = 0u64;
        let mut bytes = 1u64;
        let mut live = 0;
        let mut expiring = 0;
        let mut owned = BTreeMap::new();
        let mut acl_users = BTreeMap::new();
        for index in 0..self.arena.end() {
            if !self.arena.is_live(index) {
                continue;
            }
            let node = self.arena.node(index);
            live += 1;
            let path = self.path_of(index);
            assert_eq!(self.arena.find(path.as_bytes()), Some(index), "{path} is found");
            if index != ROOT {
                assert!(node.parent() < index, "{path} stands behind its parent");
                assert!(self.arena.is_live(node.parent()));
            }
            let children: Vec<u32> = self.arena.children(index).collect();
            assert_eq!(children.len(), node.child_count() as usize, "children of {path}");
            assert!(children.iter().all(|&c| self.arena.node(c).parent() == index));
            bytes += (path.len() + node.data_len()) as u64;
            if super::is_outside_digest(&path) {
                assert!(node.is_outside_digest() && node.digest() == 0);
            } else {
                let crc = content_crc(path.as_bytes(), node.data());
                assert_eq!(node.content_crc(), crc, "content of {path}");
                let whole =
                    [path.as_bytes(), node.data().unwrap_or_default(), &node.stat().digest_bytes()].concat();
                assert_eq!(node.digest(), crc32fast::hash(&whole), "digest of {path}");
                digest = digest.wrapping_add(node.digest().into());
            }
            let owner = OwnerKind::of(node.owner(), self.options.extended_types);
            if let OwnerKind::Ephemeral(session) = owner {
                owned.entry(session).or_insert_with(Vec::new).push(index);
            }
            let expires = matches!(owner, OwnerKind::Container | OwnerKind::Ttl(_));
            assert_eq!(self.expiring.contains(&index), expires, "{path} is listed as {owner:?}");
            expiring += usize::from(expires);
            *acl_users.entry(self.acls.id(node.acl())).or_insert(0u32) += 1;
        }
        assert_eq!((digest, bytes, live), (self.digest, self.data_bytes, self.arena.live()));
        let listed: BTreeMap<_, Vec<u32>> =
            self.owners.iter().map(|(s, nodes)| (*s, nodes.iter().copied().collect())).collect();
        assert_eq!(owned, listed);
        assert_eq!(expiring, self.expiring.len());
        self.arena.audit();
        self.audit_usages();
        acl_users.remove(&-1);
        assert_eq!(acl_users, self.acls.users(), "users of ACL lists");
    }
}
