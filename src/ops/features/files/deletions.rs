//! `zkctl recover` without a path: finds the largest deletions of the whole tree among txns.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::subtree_changes::{PAUSE_MS, changes_of};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{CreateKind, Txn, TxnHeader};

/// The number of deletions that are kept. Smaller ones are only counted.
const LISTED: usize = 20;
/// If a session deletes more children of one znode than this, they are one deletion.
const SIBLINGS: usize = 5;

/// The deletion of a znode with its subtree.
#[derive(Clone, Debug)]
pub(crate) struct Deletion {
    pub(crate) path: String,
    /// Many children of `path` were deleted, and the znode itself was not.
    pub(crate) only_children: bool,
    pub(crate) znodes: u64,
    pub(crate) first: TxnHeader,
    pub(crate) is_created_again: bool,
}

impl Deletion {
    fn include(&mut self, part: &Deletion) {
        self.znodes += part.znodes;
        if part.first.zxid < self.first.zxid {
            self.first = part.first;
        }
    }
}

/// The children of one znode that a run has deleted.
struct Siblings {
    all: Deletion,
    /// At most one more than `SIBLINGS`.
    each: Vec<Deletion>,
}

/// Deletes of one session, without a pause and without another write of that session.
#[derive(Default)]
struct Run {
    last_time: i64,
    by_parent: BTreeMap<String, Siblings>,
}

impl Run {
    fn delete(&mut self, header: &TxnHeader, path: &str) {
        self.last_time = header.time;
        let mut deletion = Deletion {
            path: path.into(),
            only_children: false,
            znodes: 1,
            first: *header,
            is_created_again: false,
        };
        // Each child that this run has deleted has included its own children.
        if let Some(children) = self.by_parent.remove(path) {
            deletion.include(&children.all);
        }
        let parent = parent_of(path);
        let siblings = self.by_parent.entry(parent.into()).or_insert_with(|| Siblings {
            all: Deletion { path: parent.into(), only_children: true, znodes: 0, ..deletion.clone() },
            each: Vec::new(),
        });
        siblings.all.include(&deletion);
        if siblings.each.len() <= SIBLINGS {
            siblings.each.push(deletion);
        }
    }
}

pub(crate) fn parent_of(path: &str) -> &str {
    path.rsplit_once('/').map(|(parent, _)| parent).filter(|parent| !parent.is_empty()).unwrap_or("/")
}

#[derive(Default)]
pub(crate) struct Deletions {
    /// Runs that end before this time are left out.
    since: i64,
    /// By session.
    runs: BTreeMap<i64, Run>,
    /// The ephemerals whose creation was seen. They cannot be recovered.
    ephemerals: BTreeSet<String>,
    /// Largest first; of equal ones, the newest first.
    largest: Vec<Deletion>,
    more: u64,
}

impl Deletions {
    /// `since` is in milliseconds since 1970.
    pub(crate) fn since(since: i64) -> Deletions {
        Deletions { since, ..Deletions::default() }
    }

    /// Takes the next txn.
    pub(crate) fn add(&mut self, header: &TxnHeader, txn: Txn<'_>) {
        let session = header.session.0;
        let has_paused = self.runs.get(&session).is_some_and(|run| header.time - run.last_time > PAUSE_MS);
        if has_paused || header.op == OpCode::CloseSession {
            self.end_run(session);
        }
        let is_by_server = matches!(header.op, OpCode::CloseSession | OpCode::DeleteContainer);
        let mut created = BTreeSet::new();
        for (_, part) in changes_of("/", header, txn) {
            match part {
                Txn::Delete { path } => {
                    // No client has seen a znode that one multi creates and deletes.
                    if !self.ephemerals.remove(path) && !is_by_server && !created.contains(path) {
                        self.runs.entry(session).or_default().delete(header, path);
                    }
                }
                Txn::Create(create) => {
                    self.note_creation(create.path);
                    created.insert(create.path);
                    if create.kind == (CreateKind::Plain { ephemeral: true }) {
                        self.ephemerals.insert(create.path.into());
                    } else {
                        self.end_run(session);
                    }
                }
                _ => self.end_run(session),
            }
        }
    }

    fn note_creation(&mut self, path: &str) {
        let siblings = self.runs.values_mut().filter_map(|run| run.by_parent.get_mut(parent_of(path)));
        for deletion in siblings.flat_map(|siblings| &mut siblings.each).chain(&mut self.largest) {
            deletion.is_created_again |= deletion.path == path;
        }
    }

    fn end_run(&mut self, session: i64) {
        let Some(run) = self.runs.remove(&session).filter(|run| run.last_time >= self.since) else { return };
        for Siblings { all, each } in run.by_parent.into_values() {
            self.largest.extend(if each.len() > SIBLINGS { vec![all] } else { each });
        }
        self.largest.sort_by_key(|deletion| Reverse((deletion.znodes, deletion.first.zxid)));
        self.more += self.largest.len().saturating_sub(LISTED) as u64;
        self.largest.truncate(LISTED);
    }

    /// The largest deletions, and the number of the others.
    pub(crate) fn finish(mut self) -> (Vec<Deletion>, u64) {
        while let Some(session) = self.runs.keys().next().copied() {
            self.end_run(session);
        }
        (self.largest, self.more)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::ids::SessionId;
    use zkctl_proto::wire::acl::AclList;
    use zkctl_proto::wire::txn::CreateTxn;
    use zkctl_proto::zxid::Zxid;

    /// Each txn is `SESSION SECOND OPERATION PATH`, and each result `PATH ZNODES FIRST_ZXID`.
    fn listed(since: i64, txns: &str) -> (Vec<String>, u64) {
        let mut deletions = Deletions::since(since * 1000);
        for (zxid, line) in (1..).zip(txns.split(", ")) {
            let [session, second, operation, path] = line.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{line}")
            };
            let kind = CreateKind::Plain { ephemeral: operation == "lock" };
            let (op, txn) = match operation {
                "delete" => (OpCode::Delete, Txn::Delete { path }),
                "expire" => (OpCode::DeleteContainer, Txn::Delete { path }),
                _ => {
                    let create = CreateTxn { path, data: None, acl: AclList::OPEN, kind, parent_cversion: 1 };
                    (OpCode::Create, Txn::Create(create))
                }
            };
            let (session, time) =
                (SessionId(session.parse().unwrap()), second.parse::<i64>().unwrap() * 1000);
            deletions.add(&TxnHeader { session, cxid: 0, zxid: Zxid(zxid), time, op }, txn);
        }
        let text = |it: &Deletion| {
            let mark = if it.only_children {
                "/*"
            } else if it.is_created_again {
                " again"
            } else {
                ""
            };
            format!("{}{mark} {} {}", it.path, it.znodes, it.first.zxid.0)
        };
        let (largest, more) = deletions.finish();
        (largest.iter().map(text).collect(), more)
    }

    #[test]
    fn deletes_are_grouped_by_session_and_subtree() {
        for (txns, expected) in [
            (
                "1 9 delete /a/b/c, 2 9 delete /x, 1 9 delete /a/d, 1 9 delete /a/b, 1 9 delete /a",
                &["/a 4 1", "/x 1 2"][..],
            ),
            ("1 9 delete /a/b, 1 9 delete /ab, 1 9 delete /a", &["/a 2 1", "/ab 1 2"]),
            ("1 9 delete /a/b, 1 70 delete /a", &["/a 1 2", "/a/b 1 1"]),
            ("1 9 delete /a/b, 1 9 create /x, 1 9 delete /a", &["/a 1 3", "/a/b 1 1"]),
            ("1 9 delete /a, 2 9 create /a, 2 9 delete /a", &["/a 1 3", "/a again 1 1"]),
            ("1 9 delete /a, 1 9 create /a", &["/a again 1 1"]),
            ("1 9 lock /c/l, 1 9 delete /c/l, 0 9 expire /c, 2 1 delete /old", &[]),
        ] {
            assert_eq!(listed(5, txns).0, expected, "{txns}");
        }
    }

    #[test]
    fn many_siblings_are_one_deletion_and_the_list_is_bounded() {
        let siblings = (0..=SIBLINGS).map(|n| format!("1 0 delete /q/{n}"));
        let singles = (0..LISTED + 2).map(|n| format!("{} 0 delete /{n}", n + 2));
        let (list, more) = listed(0, &siblings.chain(singles).collect::<Vec<_>>().join(", "));
        assert_eq!(
            (&list[..2], list.len(), more),
            (&["/q/* 6 1".to_owned(), "/21 1 28".into()][..], LISTED, 3)
        );
    }
}
