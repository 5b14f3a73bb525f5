//! How each kind of txn changes the tree, both when it is new and when it is replayed from the log.
//!
//! Apache's snapshots are fuzzy: they may already hold changes of txns that are then replayed over them. So every txn
//! can be applied a second time, by Apache ZooKeeper's rules:
//! - create: if the znode exists, it gets the txn's ACL. The parent's cversion and pzxid are raised, never lowered.
//! - delete: if the znode does not exist, the parent's pzxid is raised all the same.
//!
//! One rule is our own: delete also removes the znode's children, which only replay can find there. Later txns of the
//! log create them again. Apache ZooKeeper leaves them without a parent.

use super::acl_table::AclSlot;
use super::arena::{NewNode, ROOT};
use super::{Hint, Hints, OwnerKind, Tree, client_stat, path};
use crate::auth::SharedAcl;
use zkctl_proto::format::snapshot::StoredStat;
use zkctl_proto::ids::SessionId;
use zkctl_proto::jute::Strings;
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{EventKind, Stat};
use zkctl_proto::wire::txn::{CreateKind, CreateTxn, DIGEST_VERSION, MultiTxn, Txn, TxnDigest, TxnHeader};
use zkctl_proto::zxid::Zxid;

/// A change that fires watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trigger<'a> {
    pub kind: EventKind,
    /// The znode whose watches fire; the root is `/`.
    pub path: &'a str,
    pub zxid: Zxid,
    /// The znode's ACL, or its last one if it is deleted. Clients without READ are not notified.
    pub acl: AclList<'a>,
}

/// Result of comparing the tree's digest with the one that the txn carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DigestCheck {
    /// The txn carries no digest, or one of another version.
    Absent,
    Match,
    /// Expected in replay over a fuzzy snapshot. Otherwise this tree differs from that of the txn's author.
    Mismatch,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The error of an error txn, or of the operation that made a multi fail. Any other error comes from replay, such
    /// as NODEEXISTS for a znode that the snapshot already holds.
    pub err: ErrorCode,
    /// The znode's stat after create, setData and setACL; zeros after other txns.
    pub stat: Stat,
    /// One result for each operation of a multi; empty for other txns.
    pub subs: Vec<SubOutcome>,
    pub digest: DigestCheck,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubOutcome {
    /// The type of the operation; `Error` for all operations of a failed multi.
    pub op: OpCode,
    /// In a failed multi: the error of the operation that failed, OK for those before it, RUNTIMEINCONSISTENCY for
    /// those after it.
    pub err: ErrorCode,
    pub stat: Stat,
}

impl SubOutcome {
    fn of_failed_multi(err: ErrorCode) -> SubOutcome {
        SubOutcome { op: OpCode::Error, err, stat: Stat::default() }
    }
}

/// Gets each change that fires watches, and the parsed form of its ACL.
pub(crate) type Events<'e> = &'e mut dyn FnMut(Trigger<'_>, Option<&SharedAcl>);
type Change = Result<Stat, ErrorCode>;

impl Tree {
    /// Applies a txn. Calls `events` for every change that fires watches, in the same order as Apache ZooKeeper. Sets the
    /// last zxid at the end, also for a request that failed.
    pub fn apply(
        &mut self,
        header: &TxnHeader,
        txn: &Txn<'_>,
        digest: Option<TxnDigest>,
        events: &mut dyn FnMut(Trigger<'_>),
    ) -> Outcome {
        self.apply_with_acls(header, txn, digest, &mut |trigger, _| events(trigger))
    }

    pub(crate) fn apply_with_acls(
        &mut self,
        header: &TxnHeader,
        txn: &Txn<'_>,
        digest: Option<TxnDigest>,
        events: Events<'_>,
    ) -> Outcome {
        self.apply_hinted(header, txn, digest, &mut Hints::default(), events)
    }

    /// `hints` begin with those of this txn (`Hint::push_all`), or there are none.
    pub(crate) fn apply_hinted(
        &mut self,
        header: &TxnHeader,
        txn: &Txn<'_>,
        digest: Option<TxnDigest>,
        hints: &mut Hints<'_>,
        events: Events<'_>,
    ) -> Outcome {
        let mut outcome = Outcome {
            err: ErrorCode::OK,
            stat: Stat::default(),
            subs: Vec::new(),
            digest: DigestCheck::Absent,
        };
        match txn {
            Txn::Multi(multi) => {
                outcome.subs = self.apply_multi(header, *multi, hints, events);
                if let Some(failed) = outcome.subs.iter().find(|s| !s.err.is_ok()) {
                    outcome.err = failed.err;
                }
            }
            single => match self.apply_one(header, single, hints.next(self), events) {
                Ok(stat) => outcome.stat = stat,
                Err(err) => outcome.err = err,
            },
        }
        self.arena.order_children(Some(header.zxid.wire()));
        self.last_zxid = self.last_zxid.max(header.zxid);
        if let Some(digest) = digest
            && digest.version == DIGEST_VERSION
        {
            let same = super::charsets::has_digest(self, digest.tree);
            outcome.digest = if same { DigestCheck::Match } else { DigestCheck::Mismatch };
        }
        outcome
    }

    fn apply_multi(
        &mut self,
        header: &TxnHeader,
        multi: MultiTxn<'_>,
        hints: &mut Hints<'_>,
        events: Events<'_>,
    ) -> Vec<SubOutcome> {
        let mut subs = Vec::with_capacity(multi.len());
        let mut after_failure = false;
        for (op, txn) in multi.iter() {
            let hint = hints.next(self);
            let sub = match (multi.failed(), &txn) {
                (true, Txn::Error { err }) => {
                    after_failure = true;
                    SubOutcome::of_failed_multi(*err)
                }
                (true, _) if after_failure => SubOutcome::of_failed_multi(ErrorCode::RUNTIMEINCONSISTENCY),
                (true, txn) => {
                    if mutants::on(Mutant::FailedMultiHalfApplied) {
                        let _ = self.apply_one(header, txn, hint, events);
                    }
                    SubOutcome::of_failed_multi(ErrorCode::OK)
                }
                (false, txn) => {
                    let change = self.apply_one(header, txn, hint, events);
                    let err = change.err().unwrap_or_default();
                    SubOutcome { op, err, stat: change.unwrap_or_default() }
                }
            };
            subs.push(sub);
        }
        subs
    }

    fn apply_one(
        &mut self,
        header: &TxnHeader,
        txn: &Txn<'_>,
        hint: Option<Hint>,
        events: Events<'_>,
    ) -> Change {
        let hint = hint.unwrap_or_else(|| Hint::of(&self.arena.hasher, header, txn));
        match txn {
            Txn::Create(create) => self.apply_create(header, create, hint, events),
            Txn::Delete { path } => self.apply_delete(path, header.zxid, hint, events),
            Txn::SetData { path, data, version } => {
                self.apply_set_data(header, path, *data, *version, hint, events)
            }
            Txn::SetAcl { path, acl, version } => self.apply_set_acl(path, *acl, *version),
            Txn::CloseSession { paths } => {
                self.apply_close(header.session, header.zxid, *paths, events);
                Ok(Stat::default())
            }
            Txn::Error { err } => Err(*err),
            Txn::Check { .. } | Txn::CreateSession { .. } => Ok(Stat::default()),
            // Not reached: decoding a txn refuses a multi within a multi.
            Txn::Multi(_) => Err(ErrorCode::MARSHALLINGERROR),
        }
    }

    fn apply_create(
        &mut self,
        header: &TxnHeader,
        create: &CreateTxn<'_>,
        hint: Hint,
        events: Events<'_>,
    ) -> Change {
        let (parent_path, name) = path::split(create.path).ok_or(ErrorCode::NONODE)?;
        let parent =
            self.arena.find_parent(parent_path.as_bytes(), hint.parent_hash).ok_or(ErrorCode::NONODE)?;
        let existing = match name {
            "" if create.path == "/" => Some(ROOT),
            "" => return Err(ErrorCode::BADARGUMENTS),
            _ => self.arena.child(parent, name.as_bytes(), hint.hash),
        };
        let acl = self.acls.intern(create.acl);
        if let Some(existing) = existing {
            self.save_for_cursors(existing);
            let old = self.arena.replace_acl(existing, acl);
            self.acls.release(old);
            self.raise_cversion(parent, create.parent_cversion, header.zxid);
            return Err(ErrorCode::NODEEXISTS);
        }
        self.raise_cversion(parent, create.parent_cversion, header.zxid);

        let stat = new_stat(header.zxid, header.time, owner_of(create.kind, header.session));
        let parent_node = self.arena.node(parent);
        let parent_acl = parent_node.acl();
        let new = NewNode {
            parent,
            name: name.as_bytes(),
            hash: hint.hash,
            data: create.data,
            content_crc: hint.content_crc,
            stat: &stat,
            acl,
            is_outside_digest: parent_node.is_outside_digest() || parent_path == path::ZOOKEEPER,
        };
        let index = self.insert(create.path, &new, hint.digest);
        self.mark_slot_empty(index);
        self.begin_usage(index, create.path);

        let zxid = header.zxid;
        self.fire(EventKind::Created, create.path, zxid, acl, events);
        self.fire_child_watches(parent_path, zxid, parent_acl, events);
        Ok(client_stat(&stat, create.data.map_or(0, <[u8]>::len), 0, self.options))
    }

    /// Raises a parent's cversion and sets its pzxid, unless its cversion is at least as high: so `i32::MAX` stays, as
    /// in Apache ZooKeeper. -1 stands for the present cversion plus one.
    fn raise_cversion(&mut self, parent: u32, cversion: i32, zxid: Zxid) {
        let stat = self.arena.node(parent).stat();
        let cversion = if cversion == -1 { stat.cversion.wrapping_add(1) } else { cversion };
        if cversion > stat.cversion {
            self.save_for_cursors(parent);
            self.change_stat(parent, &StoredStat { cversion, pzxid: zxid.wire(), ..stat });
        }
    }

    /// Reports that a child of `parent` was created or deleted. `parent` is empty for the root.
    fn fire_child_watches(&mut self, parent: &str, zxid: Zxid, acl: AclSlot, events: Events<'_>) {
        self.fire(
            EventKind::ChildrenChanged,
            if parent.is_empty() { "/" } else { parent },
            zxid,
            acl,
            events,
        );
    }

    fn fire(&self, kind: EventKind, path: &str, zxid: Zxid, acl: AclSlot, events: Events<'_>) {
        let acl = self.acls.shared(acl);
        events(Trigger { kind, path, zxid, acl: acl.map_or(AclList::OPEN, SharedAcl::list) }, acl);
    }

    fn apply_delete(&mut self, path: &str, zxid: Zxid, hint: Hint, events: Events<'_>) -> Change {
        let (parent_path, name) = path::split(path).ok_or(ErrorCode::NONODE)?;
        let parent =
            self.arena.find_parent(parent_path.as_bytes(), hint.parent_hash).ok_or(ErrorCode::NONODE)?;
        let stat = self.arena.node(parent).stat();
        if mutant!(zxid.wire() > stat.pzxid, DeleteKeepsPzxid => false) {
            self.save_for_cursors(parent);
            self.change_stat(parent, &StoredStat { pzxid: zxid.wire(), ..stat });
        }
        let index = self.arena.child(parent, name.as_bytes(), hint.hash).ok_or(ErrorCode::NONODE)?;
        self.remove_descendants(index);
        let acl = self.remove_leaf(index, path.len(), hint.hash);
        self.fire(EventKind::Deleted, path, zxid, acl, events);
        self.acls.release(acl);
        let parent_acl = self.arena.node(parent).acl();
        if mutants::on(Mutant::ChildWatchMissesDelete) {
            return Ok(Stat::default());
        }
        self.fire_child_watches(parent_path, zxid, parent_acl, events);
        Ok(Stat::default())
    }

    /// Removes a znode without children. Returns its ACL, which the caller must release.
    fn remove_leaf(&mut self, index: u32, path_len: usize, hash: u32) -> AclSlot {
        self.save_before_image(index);
        self.excerpts.save_name(&self.arena, index);
        self.remove_from_totals(index, path_len);
        let acl = self.arena.node(index).acl();
        self.arena.remove(index, hash);
        acl
    }

    /// Removes everything below a znode. There is nothing, except while replaying over a fuzzy snapshot.
    fn remove_descendants(&mut self, top: u32) {
        let mut at = top;
        loop {
            let child = self.arena.children(at).next();
            at = match child {
                Some(child) => child,
                None if at == top => return,
                None => {
                    let (parent, path) = (self.arena.node(at).parent(), self.path_of(at));
                    let acl = self.remove_leaf(at, path.len(), self.arena.hasher.hash(path.as_bytes()));
                    self.acls.release(acl);
                    parent
                }
            };
        }
    }

    fn apply_set_data(
        &mut self,
        header: &TxnHeader,
        path: &str,
        data: Option<&[u8]>,
        version: i32,
        hint: Hint,
        events: Events<'_>,
    ) -> Change {
        let index = self.arena.find_hashed(path.as_bytes(), hint.hash).ok_or(ErrorCode::NONODE)?;
        self.save_before_image(index);
        self.remove_from_charsets(index);
        let node = self.arena.node(index);
        let (digest, len_before) = (node.digest(), node.data_len() as u64);
        let stat = StoredStat { version, mzxid: header.zxid.wire(), mtime: header.time, ..node.stat() };
        let (acl, children, len) = (node.acl(), node.child_count(), data.map_or(0, <[u8]>::len));
        self.arena.set_data(index, data, hint.content_crc);
        self.arena.set_stat(index, &stat);
        self.replace_in_digest(digest, self.arena.node(index).digest());
        self.add_to_charsets(index);
        self.data_bytes = self.data_bytes - len_before + len as u64;
        self.change_usage(path, 0, len as i64 - len_before as i64);
        self.restore_usage(path);
        self.fire(EventKind::DataChanged, path, header.zxid, acl, events);
        Ok(client_stat(&stat, len, children, self.options))
    }

    fn apply_set_acl(&mut self, path: &str, acl: AclList<'_>, version: i32) -> Change {
        let index = self.arena.find(path.as_bytes()).ok_or(ErrorCode::NONODE)?;
        self.save_for_cursors(index);
        let slot = self.acls.intern(acl);
        let old = self.arena.replace_acl(index, slot);
        let node = self.arena.node(index);
        let stat = StoredStat { aversion: version, ..node.stat() };
        let (children, len) = (node.child_count(), node.data_len());
        self.acls.release(old);
        self.change_stat(index, &stat);
        Ok(client_stat(&stat, len, children, self.options))
    }

    /// Deletes the ephemerals of a closed session: first the paths that the txn lists, then all others that the session
    /// owns. A listed path is deleted even if another session owns it. This happens only in replay over a fuzzy
    /// snapshot, and a later txn of the log creates the znode again.
    fn apply_close(
        &mut self,
        session: SessionId,
        zxid: Zxid,
        listed: Option<Strings<'_>>,
        events: Events<'_>,
    ) {
        if mutants::on(Mutant::CloseKeepsEphemerals) {
            return;
        }
        for path in listed.unwrap_or_default().iter() {
            // NONODE is no error here: the path may be deleted already. The parent's pzxid is set all the same.
            let _ = self.apply_delete(path, zxid, Hint::of_path(&self.arena.hasher, path), events);
        }
        // One path at a time: all of them can be longer than the tree.
        for index in Vec::from_iter(self.owners.get(&session).into_iter().flatten().copied()) {
            let path = self.path_of(index);
            let _ = self.apply_delete(&path, zxid, Hint::of_path(&self.arena.hasher, &path), events);
        }
    }
}

pub(crate) fn owner_of(kind: CreateKind, session: SessionId) -> OwnerKind {
    match kind {
        CreateKind::Plain { ephemeral: false } => OwnerKind::Persistent,
        CreateKind::Plain { ephemeral: true } => OwnerKind::Ephemeral(session),
        CreateKind::Container => OwnerKind::Container,
        CreateKind::Ttl { ms } => OwnerKind::Ttl(ms),
    }
}

pub(crate) fn new_stat(zxid: Zxid, time: i64, owner: OwnerKind) -> StoredStat {
    StoredStat {
        czxid: zxid.wire(),
        mzxid: zxid.wire(),
        pzxid: zxid.wire(),
        ctime: time,
        mtime: time,
        owner: owner.stored(),
        ..StoredStat::default()
    }
}
