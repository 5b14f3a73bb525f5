//! On the leader: turns a write request into a txn.
//!
//! The result is always a txn: a request that fails becomes an error txn with its own zxid, as in Apache ZooKeeper. Paths,
//! versions, parents and ACLs are checked against the tree and all outstanding changes, so every txn can be applied
//! when its turn comes. No txn is longer than peers and logs accept. Deliberately absent: choosing zxids, the new
//! member list of a reconfig.
//!
//! A check outside a multi, and a deleteContainer that an Apache learner forwards, become an error txn with UNIMPLEMENTED.

use super::growth::{Growth, TreeLimit};
use super::outstanding::{NodeState, OutstandingChanges};
use super::read::marshalling_error;
use crate::auth::{Access, AuthRules, FixedAcl, SharedAcl};
use crate::session::SessionTracker;
use crate::tree::{
    self, ExceededLimit, ExpiryRule, ExtendedTypes, OwnerKind, TTL_MAX_MS, Tree, new_stat, path,
};
use zkctl_proto::ids::{SessionId, Sid};
use zkctl_proto::jute;
use zkctl_proto::limits;
use zkctl_proto::mutant;
use zkctl_proto::time::Now;
use zkctl_proto::wire::acl::{AclList, perms};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::quorum::AuthInfo;
use zkctl_proto::wire::quota;
use zkctl_proto::wire::reply::Stat;
use zkctl_proto::wire::request::{
    self, CreateRequest, MultiOp, MultiOps, PathIntRequest, SetAclRequest, SetDataRequest,
};
use zkctl_proto::wire::txn::{CreateKind, CreateTxn, Txn, TxnDigest, TxnHeader};
use zkctl_proto::zxid::Zxid;

/// A write request as it reaches the leader: from one of its own clients, or in a learner's REQUEST.
#[derive(Clone, Copy, Debug)]
pub struct WriteRequest<'a> {
    pub session: SessionId,
    pub cxid: i32,
    /// The operation. It must be a write (`OpCode::is_write`) or createSession.
    pub op: OpCode,
    pub body: &'a [u8],
    pub identities: &'a [AuthInfo],
    /// The client's server. If another one owns the session, the request fails with SESSIONMOVED.
    pub owner: Sid,
}

/// Bytes of a closeSession txn beside its paths: header, path count and digest.
const CLOSE_BYTES_BESIDE: usize = 64;

/// The growth of an ACL that is part of the ordinary cost of a request, in bytes.
const ORDINARY_ACL_GROWTH: usize = 512;

pub(crate) type Checked = Result<(), ErrorCode>;

/// Prepares the txns of one leader, or of a standalone server. A new leader begins with a new one.
pub struct Prepare {
    rules: AuthRules,
    outstanding: OutstandingChanges,
    txn_max: usize,
    quotas: QuotaCheck,
    tree_limit: TreeLimit,
    /// What ACLs have cost in the last request, beyond the ordinary; in comparisons of two ids.
    acl_cost: usize,
}

#[derive(Debug, Default)]
struct QuotaCheck {
    /// `enforceQuota`: whether hard limits count. Soft limits always do.
    is_on: bool,
    /// The last limit that a write would have exceeded, until it is reported.
    exceeded: Option<ExceededLimit>,
}

/// The preparation of one request.
pub(crate) struct Job<'a> {
    tree: &'a Tree,
    rules: &'a AuthRules,
    access: Access<'a>,
    /// Bytes by which `auth` entries have made ACLs longer than they are in the request.
    acl_growth: usize,
    growth: Growth,
    outstanding: &'a mut OutstandingChanges,
    sessions: &'a mut SessionTracker,
    request: &'a WriteRequest<'a>,
    zxid: Zxid,
    now: Now,
    txn_max: usize,
    quotas: &'a mut QuotaCheck,
}

impl Prepare {
    /// `tree` must be the one that requests will be prepared against; `seed` is for a hash table.
    pub fn new(rules: AuthRules, seed: u64, tree: &Tree) -> Prepare {
        let outstanding = OutstandingChanges::new(seed, tree.options().extended_types);
        Prepare {
            rules,
            outstanding,
            txn_max: limits::TXN_BYTES_MAX,
            quotas: QuotaCheck::default(),
            tree_limit: TreeLimit::default(),
            acl_cost: 0,
        }
    }

    /// Sets the largest txn in bytes: `jute.maxbuffer` and its extra size, and whether hard quotas are enforced.
    #[must_use]
    pub(crate) fn with_limits(self, txn_max: usize, enforces: bool) -> Prepare {
        Prepare { txn_max, quotas: QuotaCheck { is_on: enforces, exceeded: None }, ..self }
    }

    /// The last limit of a quota that a write would have exceeded since the last call.
    pub(crate) fn take_exceeded_limit(&mut self) -> Option<ExceededLimit> {
        self.quotas.exceeded.take()
    }

    /// From now on, writes that would grow the tree beyond this many bytes fail.
    pub(crate) fn limit_tree(&mut self, limit: Option<u64>, tree: &Tree) {
        self.tree_limit.set(limit, || tree.memory_bytes());
    }

    /// Whether the last request has failed for the limit of the tree.
    pub(crate) fn take_refused_growth(&mut self) -> bool {
        std::mem::take(&mut self.tree_limit.has_refused)
    }

    pub(crate) fn take_acl_cost(&mut self) -> usize {
        std::mem::take(&mut self.acl_cost)
    }

    /// Turns a request into a serialised txn: header, change, and the digest of the tree after it. Error txns have no
    /// digest, as in Apache ZooKeeper. `zxid` must be the next after the last proposal's.
    pub fn prepare(
        &mut self,
        tree: &Tree,
        sessions: &mut SessionTracker,
        request: &WriteRequest<'_>,
        zxid: Zxid,
        now: Now,
    ) -> Vec<u8> {
        self.run(tree, sessions, request, zxid, now, |job, out| job.dispatch(out))
    }

    /// Like `prepare`, for a reconfig. `config` is the new member list as text, or the error for the client. The
    /// session and the ACL of `/zookeeper/config` are checked here.
    pub fn prepare_reconfig(
        &mut self,
        tree: &Tree,
        sessions: &mut SessionTracker,
        request: &WriteRequest<'_>,
        zxid: Zxid,
        now: Now,
        config: Result<&str, ErrorCode>,
    ) -> Vec<u8> {
        self.run(tree, sessions, request, zxid, now, |job, out| job.reconfig(out, config))
    }

    /// The txn of a reconfig by the operator, who has no session. `config` is the new member list as text.
    pub(crate) fn prepare_members(
        &mut self,
        tree: &Tree,
        sessions: &mut SessionTracker,
        zxid: Zxid,
        now: Now,
        config: &str,
    ) -> Vec<u8> {
        let request = by_server(OpCode::Reconfig);
        self.run(tree, sessions, &request, zxid, now, |job, out| job.change_members(out, config))
    }

    /// The txn that removes an unused container or an expired TTL znode. `None` if outstanding changes forbid it: the
    /// znode gets a child or new data, or is already being removed.
    pub(crate) fn prepare_removal(
        &mut self,
        tree: &Tree,
        sessions: &mut SessionTracker,
        path: &str,
        zxid: Zxid,
        now: Now,
        rule: &ExpiryRule,
    ) -> Option<Vec<u8>> {
        let node = self.outstanding.get(tree, path)?;
        let has_child = mutant!(node.children > 0, ContainerWithChildRemoved => false);
        if has_child || !rule.allows(&node.stat, tree.options().extended_types) {
            return None;
        }
        let request = by_server(OpCode::DeleteContainer);
        Some(self.run(tree, sessions, &request, zxid, now, |job, out| job.remove_expired(out, path, &node)))
    }

    /// Like `prepare`, with `write` to append the txn's change.
    pub(crate) fn run(
        &mut self,
        tree: &Tree,
        sessions: &mut SessionTracker,
        request: &WriteRequest<'_>,
        zxid: Zxid,
        now: Now,
        write: impl FnOnce(&mut Job<'_>, &mut Vec<u8>) -> Checked,
    ) -> Vec<u8> {
        let header = TxnHeader {
            session: request.session,
            cxid: request.cxid,
            zxid,
            time: now.wall.0,
            op: request.op,
        };
        let mut out = Vec::with_capacity(TxnHeader::LEN + request.body.len() + 96);
        header.write(&mut out);
        self.outstanding.begin();
        let (rules, outstanding, txn_max) = (&self.rules, &mut self.outstanding, self.txn_max);
        let quotas = &mut self.quotas;
        let (access, acl_growth) = (Access::new(rules, request.identities), 0);
        let mut job = Job {
            tree,
            rules,
            access,
            acl_growth,
            growth: Growth::default(),
            outstanding,
            sessions,
            request,
            zxid,
            now,
            txn_max,
            quotas,
        };
        let mut result = write(&mut job, &mut out);
        let growth = job.growth;
        self.acl_cost = job.access.cost() + job.acl_growth;
        TxnDigest::new(self.outstanding.tree_digest(tree)).write(&mut out);
        if result.is_ok() && out.len() > self.txn_max {
            result = Err(ErrorCode::MARSHALLINGERROR);
        }
        if result.is_ok() && !self.tree_limit.admit(zxid, growth, || tree.memory_bytes()) {
            // All clients know this error. QUOTAEXCEEDED kills the thread of old ones, and OPERATIONTIMEOUT invites retries.
            result = Err(ErrorCode::BADARGUMENTS);
        }
        if let Err(err) = result {
            self.outstanding.roll_back();
            out.clear();
            TxnHeader { op: OpCode::Error, ..header }.write(&mut out);
            Txn::Error { err }.write(&mut out);
        }
        out
    }

    /// Drops the outstanding changes up to `zxid`, which are applied. Must be called before the next `prepare`.
    pub fn committed(&mut self, zxid: Zxid) {
        self.outstanding.committed(zxid);
        self.tree_limit.committed(zxid);
    }

    pub fn clear(&mut self) {
        self.outstanding.clear();
        self.tree_limit.committed(Zxid(u64::MAX));
    }

    pub fn pending(&self) -> usize {
        self.outstanding.len()
    }
}

/// A request of the leader itself, without a client.
fn by_server(op: OpCode) -> WriteRequest<'static> {
    WriteRequest { session: SessionId(0), cxid: 0, op, body: &[], identities: &[], owner: Sid(0) }
}

fn shared(acl: &FixedAcl) -> Option<SharedAcl> {
    matches!(acl, FixedAcl::Listed(_)).then(|| SharedAcl::new(acl.list()))
}

/// Checks a znode's `current` version against the `expected` one (-1 stands for any), and returns the next version.
/// That is never -1, which clients could not ask for (ZOOKEEPER-4743).
fn next_version(current: i32, expected: i32) -> Result<i32, ErrorCode> {
    if !mutant!(expected == -1 || expected == current, ExpectedVersionIgnored => true) {
        return Err(ErrorCode::BADVERSION);
    }
    Ok(match current.wrapping_add(1) {
        -1 => 0,
        next => next,
    })
}

/// The kind of znode that a create makes. As in Apache ZooKeeper, the operation decides: a plain create with the container
/// flag makes a persistent znode. A time to live is required with the TTL flags and refused with all others.
fn create_kind(
    op: OpCode,
    create: &CreateRequest<'_>,
    types: ExtendedTypes,
) -> Result<CreateKind, ErrorCode> {
    match (create.flags, create.ttl_ms) {
        (5 | 6, _) if types == ExtendedTypes::Off => Err(ErrorCode::UNIMPLEMENTED),
        (5 | 6, Some(ms @ 1..=TTL_MAX_MS)) => Ok(CreateKind::Ttl { ms }),
        (0..=4, None) if op == OpCode::CreateContainer => Ok(CreateKind::Container),
        (flags @ 0..=4, None) => Ok(CreateKind::Plain { ephemeral: matches!(flags, 1 | 3) }),
        _ => Err(ErrorCode::BADARGUMENTS),
    }
}

/// The operation as which a multi's txn holds this part.
///
/// The flag of a create decides what is created, not the operation, as in Apache ZooKeeper: some clients send every kind as
/// a plain create. create2 becomes create, which differs in the reply only: Apache's 3.8 followers drop a whole multi
/// that holds a create2.
fn as_in_txn(op: MultiOp<'_>) -> MultiOp<'_> {
    match op {
        MultiOp::Create(_, create) if create.flags == 4 => {
            MultiOp::Create(OpCode::CreateContainer, CreateRequest { ttl_ms: None, ..create })
        }
        MultiOp::Create(OpCode::CreateTtl, create) if create.flags < 4 => {
            MultiOp::Create(OpCode::Create, CreateRequest { ttl_ms: None, ..create })
        }
        MultiOp::Create(OpCode::Create2, create) => MultiOp::Create(OpCode::Create, create),
        other => other,
    }
}

impl Job<'_> {
    fn dispatch(&mut self, out: &mut Vec<u8>) -> Checked {
        let body = self.request.body;
        match self.request.op {
            op @ (OpCode::Create | OpCode::Create2 | OpCode::CreateContainer | OpCode::CreateTtl) => {
                self.create(out, op, &CreateRequest::decode(op, body).map_err(marshalling_error)?)
            }
            OpCode::Delete => self.delete(out, &PathIntRequest::decode(body).map_err(marshalling_error)?),
            OpCode::SetData => self.set_data(out, &SetDataRequest::decode(body).map_err(marshalling_error)?),
            OpCode::SetAcl => self.set_acl(out, &SetAclRequest::decode(body).map_err(marshalling_error)?),
            OpCode::Multi => self.multi(out),
            OpCode::CreateSession => {
                self.create_session(out, request::decode_create_session(body).map_err(marshalling_error)?)
            }
            OpCode::CloseSession => self.close_session(out),
            _ => Err(ErrorCode::UNIMPLEMENTED),
        }
    }

    fn check_session(&mut self) -> Checked {
        self.sessions.check(self.request.session, self.request.owner)
    }

    fn check_acl(&self, node: &NodeState, wanted: i32) -> Checked {
        if self.access.allows(node.acl.as_ref(), wanted) { Ok(()) } else { Err(ErrorCode::NOAUTH) }
    }

    fn fix_up(&mut self, acl: AclList<'_>) -> Result<FixedAcl, ErrorCode> {
        let fixed = self.rules.fix_up(acl, self.request.identities);
        let len = match &fixed {
            Ok(fixed) => fixed.list().raw().len(),
            // It may have been refused for growing too long.
            Err(_) => {
                let ids: usize = self.request.identities.iter().map(|identity| identity.id.len()).sum();
                (acl.len() * ids).min(limits::ACL_BYTES_MAX)
            }
        };
        self.acl_growth += len.saturating_sub(acl.raw().len() + ORDINARY_ACL_GROWTH);
        fixed
    }

    fn check_quota(&mut self, path: &str, znodes: i64, bytes: i64) -> Checked {
        let exceeded = self.tree.exceeded_limit(path, znodes, bytes, self.quotas.is_on);
        let Some(exceeded) = exceeded else { return Ok(()) };
        let is_hard = exceeded.limit.is_hard();
        self.quotas.exceeded = Some(exceeded);
        if is_hard { Err(ErrorCode::QUOTAEXCEEDED) } else { Ok(()) }
    }

    fn node(&self, path: &str) -> Result<NodeState, ErrorCode> {
        self.outstanding.get(self.tree, path).ok_or(ErrorCode::NONODE)
    }

    fn update(&mut self, path: &str, mut state: NodeState) {
        let before = state.digest;
        state.refresh(tree::is_outside_digest(path));
        self.outstanding.put(self.tree, path, self.zxid, Some(state), before);
    }

    fn create(&mut self, out: &mut Vec<u8>, op: OpCode, create: &CreateRequest<'_>) -> Checked {
        let types = self.tree.options().extended_types;
        let kind = create_kind(op, create, types)?;
        if kind == (CreateKind::Plain { ephemeral: true }) {
            self.sessions.check_global(self.request.session, self.request.owner)?;
        } else {
            self.check_session()?;
        }
        let parent_path = match path::split(create.path) {
            Some((parent_path, _)) if !create.path.contains('\0') => parent_path,
            _ => return Err(ErrorCode::BADARGUMENTS),
        };
        let acl = self.fix_up(create.acl)?;
        let mut parent = self.node(parent_path)?;
        self.check_acl(&parent, perms::CREATE)?;
        let mut sequenced = String::new();
        let path = if matches!(create.flags, 2 | 3 | 6) {
            sequenced.reserve_exact(create.path.len() + 11);
            sequenced.push_str(create.path);
            let number = mutant!(parent.stat.cversion, SequenceNameReused => parent.children as i32);
            path::push_sequence(&mut sequenced, number);
            sequenced.as_str()
        } else {
            create.path
        };
        if !path::is_valid(path) {
            return Err(ErrorCode::BADARGUMENTS);
        }
        if self.outstanding.get(self.tree, path).is_some() {
            return Err(ErrorCode::NODEEXISTS);
        }
        if matches!(OwnerKind::of(parent.stat.owner, types), OwnerKind::Ephemeral(_)) {
            return Err(ErrorCode::NOCHILDRENFOREPHEMERALS);
        }
        if quota::is_limit_of_no_path(path) {
            return Err(ErrorCode::BADARGUMENTS);
        }
        let data_len = create.data.map_or(0, <[u8]>::len);
        self.check_quota(path, 1, data_len as i64)?;
        let is_lasting = !matches!(kind, CreateKind::Plain { ephemeral: true } | CreateKind::Container);
        self.growth
            .add(tree::memory_of_znode(path, data_len) + self.tree.memory_of_acl(acl.list()), is_lasting);
        let owner = tree::owner_of(kind, self.request.session);
        let parent_cversion = parent.stat.cversion.wrapping_add(1);
        Txn::Create(CreateTxn { path, data: create.data, acl: acl.list(), kind, parent_cversion }).write(out);

        // `Tree::apply` does the same: the parent's cversion and pzxid never decrease.
        if parent_cversion > parent.stat.cversion {
            parent.stat.cversion = parent_cversion;
            parent.stat.pzxid = self.zxid.wire();
        }
        parent.children += 1;
        self.update(parent_path, parent);
        let hidden = tree::is_outside_digest(path);
        let mut state = NodeState {
            stat: new_stat(self.zxid, self.now.wall.0, owner),
            children: 0,
            data_len,
            acl: shared(&acl),
            content_crc: if hidden { 0 } else { tree::content_crc(path.as_bytes(), create.data) },
            digest: 0,
        };
        state.refresh(hidden);
        self.outstanding.put(self.tree, path, self.zxid, Some(state), 0);
        Ok(())
    }

    fn delete(&mut self, out: &mut Vec<u8>, delete: &PathIntRequest<'_>) -> Checked {
        self.check_session()?;
        let path = delete.path;
        let parent_path = match path::split(path) {
            Some((parent_path, _)) if !path.contains('\0') && !path::is_undeletable(path) => parent_path,
            _ => return Err(ErrorCode::BADARGUMENTS),
        };
        let parent = self.node(parent_path)?;
        self.check_acl(&parent, perms::DELETE)?;
        let node = self.node(path)?;
        next_version(node.stat.version, delete.value)?;
        if node.children > 0 {
            return Err(ErrorCode::NOTEMPTY);
        }
        Txn::Delete { path }.write(out);
        self.remove(parent_path, parent, path, &node);
        Ok(())
    }

    fn remove_expired(&mut self, out: &mut Vec<u8>, path: &str, node: &NodeState) -> Checked {
        let (parent_path, _) = path::split(path).ok_or(ErrorCode::BADARGUMENTS)?;
        let parent = self.node(parent_path)?;
        Txn::Delete { path }.write(out);
        self.remove(parent_path, parent, path, node);
        Ok(())
    }

    /// Proposes the deletion of a znode. `parent` is the state of its parent.
    fn remove(&mut self, parent_path: &str, mut parent: NodeState, path: &str, node: &NodeState) {
        self.growth.add(-tree::memory_of_znode(path, node.data_len), false);
        parent.children = parent.children.saturating_sub(1);
        parent.stat.pzxid = parent.stat.pzxid.max(self.zxid.wire());
        self.update(parent_path, parent);
        self.outstanding.put(self.tree, path, self.zxid, None, node.digest);
    }

    fn set_data(&mut self, out: &mut Vec<u8>, set: &SetDataRequest<'_>) -> Checked {
        self.check_session()?;
        if !path::is_valid(set.path) {
            return Err(ErrorCode::BADARGUMENTS);
        }
        let mut node = self.node(set.path)?;
        self.check_acl(&node, perms::WRITE)?;
        let data_len = set.data.map_or(0, <[u8]>::len);
        self.check_quota(set.path, 0, data_len as i64 - node.data_len as i64)?;
        let version = next_version(node.stat.version, set.version)?;
        let is_lasting = !matches!(
            OwnerKind::of(node.stat.owner, self.tree.options().extended_types),
            OwnerKind::Ephemeral(_)
        );
        self.growth.add(data_len as i64 - node.data_len as i64, is_lasting);
        Txn::SetData { path: set.path, data: set.data, version }.write(out);
        self.change_data(set.path, &mut node, set.data, version);
        self.update(set.path, node);
        Ok(())
    }

    fn change_data(&self, path: &str, node: &mut NodeState, data: Option<&[u8]>, version: i32) {
        node.stat.version = version;
        node.stat.mtime = self.now.wall.0;
        node.stat.mzxid = self.zxid.wire();
        node.data_len = data.map_or(0, <[u8]>::len);
        if !tree::is_outside_digest(path) {
            let digested = if path == "/" { "" } else { path };
            node.content_crc = tree::content_crc(digested.as_bytes(), data);
        }
    }

    fn set_acl(&mut self, out: &mut Vec<u8>, set: &SetAclRequest<'_>) -> Checked {
        self.check_session()?;
        if !path::is_valid(set.path) {
            return Err(ErrorCode::BADARGUMENTS);
        }
        let acl = self.fix_up(set.acl)?;
        let mut node = self.node(set.path)?;
        self.check_acl(&node, perms::ADMIN)?;
        let version = next_version(node.stat.aversion, set.version)?;
        // A full tree must not keep an operator from closing a znode to others.
        self.growth.add(self.tree.memory_of_acl(acl.list()), false);
        Txn::SetAcl { path: set.path, acl: acl.list(), version }.write(out);
        node.stat.aversion = version;
        node.acl = shared(&acl);
        self.update(set.path, node);
        Ok(())
    }

    fn check(&mut self, out: &mut Vec<u8>, check: &PathIntRequest<'_>) -> Checked {
        self.check_session()?;
        if !path::is_valid(check.path) {
            return Err(ErrorCode::BADARGUMENTS);
        }
        let node = self.node(check.path)?;
        self.check_acl(&node, perms::READ)?;
        let version = next_version(node.stat.version, check.value)?;
        Txn::Check { path: check.path, version }.write(out);
        Ok(())
    }

    /// The stat that a znode will have when this request is applied up to here.
    pub(crate) fn stat(&self, path: &str) -> Result<Stat, ErrorCode> {
        let node = self.node(path)?;
        Ok(tree::client_stat(&node.stat, node.data_len, node.children as u32, self.tree.options()))
    }

    fn multi(&mut self, out: &mut Vec<u8>) -> Checked {
        let ops = MultiOps::new(self.request.body);
        let mut count = 0;
        for op in ops.clone() {
            if op.map_err(marshalling_error)?.is_read() {
                return Err(ErrorCode::MARSHALLINGERROR);
            }
            count += 1;
        }
        self.parts(out, count, ops.map_while(Result::ok), Job::part)
    }

    /// Writes the change of one operation of a multi. Returns the type that it has in the txn.
    pub(crate) fn part(&mut self, out: &mut Vec<u8>, op: MultiOp<'_>) -> Result<OpCode, ErrorCode> {
        let op = as_in_txn(op);
        match &op {
            MultiOp::Create(op, create) => self.create(out, *op, create)?,
            MultiOp::Delete(delete) => self.delete(out, delete)?,
            MultiOp::SetData(set) => self.set_data(out, set)?,
            MultiOp::Check(check) => self.check(out, check)?,
            MultiOp::GetData(_) | MultiOp::GetChildren(_) => return Err(ErrorCode::MARSHALLINGERROR),
        }
        Ok(op.op())
    }

    /// Writes a result for each of the `count` operations of a multi, by `write`. When one fails, the changes of those before it are
    /// rolled back, and those after it get RUNTIMEINCONSISTENCY.
    pub(crate) fn parts<T>(
        &mut self,
        out: &mut Vec<u8>,
        count: usize,
        ops: impl Iterator<Item = T>,
        write: impl Fn(&mut Self, &mut Vec<u8>, T) -> Result<OpCode, ErrorCode>,
    ) -> Checked {
        jute::put_vec_len(out, count);
        let mut failed = false;
        for op in ops {
            // The type and the length are filled in last.
            let at = out.len();
            out.extend_from_slice(&[0; 8]);
            let result = if failed { Err(ErrorCode::RUNTIMEINCONSISTENCY) } else { write(self, out, op) };
            if let Err(err) = result {
                if !failed {
                    self.outstanding.roll_back();
                    self.growth = Growth::default();
                }
                failed = true;
                out.truncate(at + 8);
                Txn::Error { err }.write(out);
            }
            let len = (out.len() - at - 8) as i32;
            out[at..at + 4].copy_from_slice(&result.unwrap_or(OpCode::Error).wire().to_be_bytes());
            out[at + 4..at + 8].copy_from_slice(&len.to_be_bytes());
            // Not only at the end: each part can be much larger than its request, by the ACL `auth`.
            if out.len() > self.txn_max || self.access.cost() > limits::READ_ACL_COST_MAX {
                return Err(ErrorCode::MARSHALLINGERROR);
            }
        }
        Ok(())
    }

    fn create_session(&mut self, out: &mut Vec<u8>, timeout_ms: i32) -> Checked {
        self.sessions.track(self.request.session, timeout_ms, self.now.mono);
        self.sessions.set_owner(self.request.session, self.request.owner)?;
        Txn::CreateSession { timeout_ms }.write(out);
        Ok(())
    }

    /// Closes a session. The txn lists the session's ephemerals, as many as fit (ZOOKEEPER-4306); applying it removes
    /// all of them in any case. Owner and state of the session are not checked: the leader itself closes expired
    /// sessions, and closing twice does no harm.
    fn close_session(&mut self, out: &mut Vec<u8>) -> Checked {
        let session = self.request.session;
        let (mut bytes, mut listed) = (CLOSE_BYTES_BESIDE, Vec::new());
        self.outstanding.close_session(self.tree, session, self.zxid, |path| {
            bytes += path.len() + 4;
            listed.extend((bytes <= self.txn_max).then(|| path.to_owned()));
        });
        jute::put_strings(out, listed.iter().map(String::as_str));
        self.sessions.set_closing(session);
        Ok(())
    }

    fn reconfig(&mut self, out: &mut Vec<u8>, config: Result<&str, ErrorCode>) -> Checked {
        if config != Err(ErrorCode::RECONFIGDISABLED) {
            self.check_session()?;
        }
        let text = config?;
        self.check_acl(&self.node(path::CONFIG)?, perms::WRITE)?;
        self.change_members(out, text)
    }

    fn change_members(&mut self, out: &mut Vec<u8>, text: &str) -> Checked {
        let mut node = self.node(path::CONFIG)?;
        let data = Some(text.as_bytes());
        Txn::SetData { path: path::CONFIG, data, version: -1 }.write(out);
        self.change_data(path::CONFIG, &mut node, data, -1);
        self.update(path::CONFIG, node);
        Ok(())
    }
}
