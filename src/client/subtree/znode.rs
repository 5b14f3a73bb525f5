//! One znode of a stream, whether it comes from servers or from a file.

use std::sync::Arc;

use crate::operations::AclItem;
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::reply::Stat;

/// When the servers delete a znode. Clients see containers and TTL znodes as persistent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    #[default]
    Persistent,
    Ephemeral,
    Container,
    /// The time to live, in milliseconds.
    Ttl(i64),
}

/// What the servers withhold of a znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hidden {
    /// Everything but its name: the client lacks the permission READ.
    Unreadable,
    /// The hashes of its `digest` entries: the client lacks the permission ADMIN.
    Masked,
}

/// This type has no `Debug`, because data and ACL may hold secrets.
#[derive(Clone, Default)]
pub struct Znode {
    /// Relative to the top of the subtree.
    pub path: String,
    /// `None` if the value is null, or was not asked for.
    pub data: Option<Vec<u8>>,
    /// Empty if it was not asked for.
    pub acl: Arc<[AclItem]>,
    pub mode: Mode,
    pub stat: Stat,
    pub hidden: Option<Hidden>,
}

/// Decodes an ACL. An empty one permits everything, so it becomes `world:anyone:cdrwa`.
pub fn acl_items(list: AclList<'_>) -> Arc<[AclItem]> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let entries = if list.is_empty() { AclList::OPEN } else { list }.entries();
    entries
        .map(|entry| AclItem { perms: entry.perms, scheme: text(entry.scheme), id: text(entry.id) })
        .collect()
}
