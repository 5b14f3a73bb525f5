//! The watch of a list with stats or data. Besides the events of any child watch, it gets a ChildrenChanged when the data of a child
//! that passes the list's filter is set, or the ACL of any child.

use crate::tree::{OwnerKind, Tree, path};
use zkctl_proto::wire::keeper::Filter;
use zkctl_proto::wire::txn::Txn;

/// Calls `changed` with the parent's path for each such change in a txn that has succeeded, and with the kind of the changed child. A
/// child that the txn has deleted is left out, since that has fired its parent's watches.
pub(crate) fn changed_details(tree: &Tree, txn: &Txn<'_>, changed: &mut dyn FnMut(&str, Filter)) {
    match *txn {
        Txn::Multi(multi) => multi.iter().for_each(|(_, part)| changed_details(tree, &part, changed)),
        Txn::SetAcl { path: "/", .. } | Txn::SetData { path: "/", .. } => {}
        Txn::SetAcl { path, .. } => changed(path::watched_parent(path), Filter::All),
        Txn::SetData { path, .. } => match tree.find(path).map(|child| child.owner()) {
            Some(OwnerKind::Ephemeral(_)) => changed(path::watched_parent(path), Filter::Ephemeral),
            Some(_) => changed(path::watched_parent(path), Filter::Persistent),
            None => {}
        },
        _ => {}
    }
}
