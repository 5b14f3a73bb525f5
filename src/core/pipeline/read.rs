//! Answers reads: from the tree directly into a connection's buffer. Registers the watches that the reads ask for.
//!
//! Permissions are those of Apache ZooKeeper's FinalRequestProcessor: reading data, children or their number needs READ;
//! exists needs it only if the znode exists (ZOOKEEPER-2590); getACL needs READ or ADMIN. One rule is zkctl's own:
//! setWatches sends no event for a znode that the client may not READ, and registers the watch instead. Deliberately
//! absent: waiting for earlier writes of the session, and for the leader in a sync (`server`).

use super::reply::After;
use crate::auth::{self, Access, AuthRules};
use crate::tree::{Gap, Tree, WatchMode, WatchTable, WatcherType, Znode};
use std::cell::Cell;
use std::ops::Deref;
use zkctl_proto::config::MultiReadLimits;
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::jute;
use zkctl_proto::limits;
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::wire::acl::perms;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::{OpCode, xid};
use zkctl_proto::wire::quorum::AuthInfo;
use zkctl_proto::wire::reply::{self, EventKind, ReplyFrame, Stat};
use zkctl_proto::wire::request::{self, MultiOp, MultiOps, PathIntRequest, SetWatches, WatchedRequest};

/// Beyond this many bytes of a multiRead's answer, the size of the rest is checked before it is copied.
pub(crate) const MULTI_READ_UNSIZED: usize = 1 << 20;
/// Likewise for a list of children.
pub(crate) const LIST_UNSIZED: usize = limits::CLIENT_OUT_BYTES_MAX;
/// A multiRead fails if it goes on after listing this many children. Each costs a cache miss, however short its name is.
pub(crate) const MULTI_READ_CHILDREN_MAX: usize = 1_000_000;
/// Type, end flag and error of one result.
const MULTI_HEADER_LEN: usize = 9;

#[derive(Clone, Copy, Debug)]
pub struct ReadRequest<'a> {
    pub xid: i32,
    pub op: OpCode,
    pub body: &'a [u8],
    pub session: SessionId,
    pub conn: ConnId,
    pub identities: &'a [AuthInfo],
}

/// A request with the state of its ACL checks.
pub(crate) struct ReadJob<'a> {
    request: &'a ReadRequest<'a>,
    access: Access<'a>,
}

impl<'a> ReadJob<'a> {
    pub(crate) fn new(request: &'a ReadRequest<'a>, rules: &'a AuthRules) -> ReadJob<'a> {
        ReadJob { request, access: Access::new(rules, request.identities) }
    }
}

impl<'a> Deref for ReadJob<'a> {
    type Target = ReadRequest<'a>;

    fn deref(&self) -> &ReadRequest<'a> {
        self.request
    }
}

pub struct Reading<'a, W> {
    pub(crate) tree: &'a Tree,
    pub(crate) watches: &'a mut W,
    pub(crate) rules: &'a AuthRules,
    /// How many znodes were visited to count, filter or measure them. The length of the answers does not show that work.
    pub visited: usize,
    /// How many bytes were copied or measured for multiReads and lists, and are not in the answer's buffer.
    pub(crate) discarded: usize,
    /// A multiRead fails when its answer has grown beyond this many bytes.
    pub(crate) multi_max: usize,
    pub(crate) multi_limits: MultiReadLimits,
    /// What the checks of ACLs have cost beyond the ordinary, in comparisons of two ids.
    pub(crate) acl_cost: Cell<usize>,
    /// A multiRead or setWatches fails when `acl_cost` has grown beyond this.
    pub(crate) acl_cost_max: usize,
    /// Data and lists are not copied if the answer's buffer would then have more bytes than this.
    pub(crate) buffer_max: usize,
    /// What was not copied, for an excerpt of the tree. With `None` such a request fails.
    pub(crate) gaps: Option<Vec<Gap>>,
    /// The bytes of the gaps.
    pub(crate) gap_bytes: usize,
    /// A request has failed because its answer has at least this many bytes.
    pub(crate) too_long: Option<usize>,
}

impl<'a, W> Reading<'a, W> {
    pub fn new(tree: &'a Tree, watches: &'a mut W, rules: &'a AuthRules) -> Reading<'a, W> {
        Reading {
            tree,
            watches,
            rules,
            visited: 0,
            discarded: 0,
            multi_max: limits::MULTI_READ_BYTES_MAX,
            multi_limits: MultiReadLimits::default(),
            acl_cost: Cell::new(0),
            acl_cost_max: limits::READ_ACL_COST_MAX,
            buffer_max: usize::MAX,
            gaps: None,
            gap_bytes: 0,
            too_long: None,
        }
    }

    pub(crate) fn are_acls_too_costly(&self) -> bool {
        self.acl_cost.get() > self.acl_cost_max
    }

    pub(crate) fn room(&self, out: &[u8]) -> usize {
        self.buffer_max.saturating_sub(out.len())
    }

    fn refuse_length(&mut self, len: usize) -> ErrorCode {
        self.too_long = Some(len);
        ErrorCode::MARSHALLINGERROR
    }

    pub(crate) fn leave_gap(&mut self, make: impl FnOnce() -> Gap) -> Answered {
        let Some(gaps) = &mut self.gaps else { return Err(self.refuse_length(self.buffer_max)) };
        let gap = make();
        self.gap_bytes += gap.len;
        gaps.push(gap);
        Ok(())
    }

    /// Appends a reply whose body `write` appends. Its length includes the gaps.
    #[inline]
    pub(crate) fn reply(
        &mut self,
        xid: i32,
        out: &mut Vec<u8>,
        write: impl FnOnce(&mut Self, &mut Vec<u8>) -> Answered,
    ) -> ErrorCode {
        let (from, frame) = (out.len(), ReplyFrame::begin(out, xid));
        let mut err = write(self, out).err().unwrap_or_default();
        let len = out.len() - from - 4 + self.gap_bytes;
        if len > i32::MAX as usize {
            err = self.refuse_length(len);
        }
        frame.end(out, self.tree.last_zxid().wire(), err);
        if !err.is_ok() {
            self.gaps.iter_mut().for_each(Vec::clear);
            self.gap_bytes = 0;
        } else if self.gap_bytes > 0 {
            out[from..][..4].copy_from_slice(&(len as i32).to_be_bytes());
        }
        err
    }

    pub(crate) fn allows(&self, request: &ReadJob<'_>, node: Znode<'_>, wanted: i32) -> bool {
        let before = request.access.cost();
        let is_allowed = request.access.allows(node.shared_acl(), wanted);
        self.acl_cost.set(self.acl_cost.get() + request.access.cost() - before);
        is_allowed
    }
}

pub trait AddWatch {
    fn add(&mut self, conn: ConnId, path: &str, mode: WatchMode);
}

impl AddWatch for WatchTable {
    fn add(&mut self, conn: ConnId, path: &str, mode: WatchMode) {
        WatchTable::add(self, conn, path, mode);
    }
}

/// Whether `Reads::answer_plain` answers this operation: it looks only at the znodes that it names, and at no watch.
pub(crate) fn is_plain_read(op: OpCode) -> bool {
    use OpCode::{Exists, GetAcl, GetChildren, GetChildren2, GetData, MultiRead, Ping};
    matches!(op, GetData | Exists | GetChildren | GetChildren2 | GetAcl | MultiRead | Ping)
}

pub(crate) type Answered = Result<(), ErrorCode>;

pub(super) fn marshalling_error(_: jute::Error) -> ErrorCode {
    ErrorCode::MARSHALLINGERROR
}

impl Reading<'_, WatchTable> {
    /// Appends the reply to `out` as one frame; events that setWatches causes come before it, each in a frame of its
    /// own. An operation that is no read is answered with UNIMPLEMENTED, and the connection must be closed; so it must after the
    /// closeSession of a local session.
    pub fn answer(&mut self, request: &ReadRequest<'_>, out: &mut Vec<u8>) -> After {
        if is_plain_read(request.op) {
            self.answer_plain(request, out);
            return After::Keep;
        }
        let request = &ReadJob::new(request, self.rules);
        if matches!(request.op, OpCode::SetWatches | OpCode::SetWatches2) {
            let result = self.set_watches(request, out);
            ReplyFrame::begin(out, request.xid).end(
                out,
                self.tree.last_zxid().wire(),
                result.err().unwrap_or_default(),
            );
            // Clients ignore errors here, and would wait for events in vain.
            return if self.are_acls_too_costly() { After::Close } else { After::Keep };
        }
        let err = self.reply(request.xid, out, |reads, out| reads.body(request, out));
        let ends = err == ErrorCode::UNIMPLEMENTED || request.op == OpCode::CloseSession;
        if ends { After::Close } else { After::Keep }
    }

    fn body(&mut self, request: &ReadJob<'_>, out: &mut Vec<u8>) -> Answered {
        match request.op {
            OpCode::GetEphemerals => self.get_ephemerals(request, out),
            OpCode::GetAllChildrenNumber => {
                let path = request::decode_path(request.body).map_err(marshalling_error)?;
                let node = self.readable(request, path)?;
                jute::put_i32(out, self.tree.descendants(node) as i32);
                Ok(())
            }
            OpCode::Sync => {
                let path = request::decode_path_or_null(request.body).map_err(marshalling_error)?;
                jute::put_buffer_or_null(out, path.map(str::as_bytes));
                Ok(())
            }
            OpCode::WhoAmI => {
                jute::put_vec_len(out, request.identities.len());
                for identity in request.identities {
                    jute::put_string(out, &identity.scheme);
                    jute::put_string(out, self.rules.user_of(identity));
                }
                Ok(())
            }
            OpCode::CheckWatches | OpCode::RemoveWatches => self.check_or_remove_watch(request),
            OpCode::AddWatch => self.add_watch(request, out),
            OpCode::CloseSession => Ok(()),
            _ => Err(ErrorCode::UNIMPLEMENTED),
        }
    }

    fn get_ephemerals(&mut self, request: &ReadJob<'_>, out: &mut Vec<u8>) -> Answered {
        let prefix = request::decode_path_or_null(request.body).map_err(marshalling_error)?.unwrap_or("");
        let (tree, prefix) = (self.tree, if matches!(prefix.trim(), "" | "/") { "" } else { prefix });
        let owned = tree.ephemeral_count_of(request.session);
        // Whole paths can take far more memory than their znodes, so they are measured first. A buffer that grew as they are
        // written would take up to twice their length.
        let (mut count, mut len) = (0, 0);
        tree.visit_ephemerals(request.session, prefix, |path| {
            (count, len) = (count + 1, len + path.len() + 4)
        });
        self.visited += owned;
        if len > i32::MAX as usize {
            self.discarded += len;
            return Err(self.refuse_length(len));
        }
        jute::put_vec_len(out, count);
        if len > self.room(out) {
            let asked = tree.ephemeral_znodes(request.session).filter(|(path, _)| path.starts_with(prefix));
            self.discarded += len;
            return self.leave_gap(|| Gap::of_paths(out.len(), asked));
        }
        if count > 0 {
            out.reserve(len);
            tree.visit_ephemerals(request.session, prefix, |path| jute::put_buffer(out, path));
            self.visited += owned;
        }
        Ok(())
    }

    fn check_or_remove_watch(&mut self, request: &ReadJob<'_>) -> Answered {
        let asked = PathIntRequest::decode(request.body).map_err(marshalling_error)?;
        let kind = WatcherType::from_wire(asked.value).ok_or(ErrorCode::MARSHALLINGERROR)?;
        let found = if request.op == OpCode::CheckWatches {
            self.watches.contains(request.conn, asked.path, kind)
        } else {
            self.watches.remove(request.conn, asked.path, kind)
        };
        if found { Ok(()) } else { Err(ErrorCode::NOWATCHER) }
    }

    fn add_watch(&mut self, request: &ReadJob<'_>, out: &mut Vec<u8>) -> Answered {
        let asked = PathIntRequest::decode(request.body).map_err(marshalling_error)?;
        let mode = match asked.value {
            0 => WatchMode::Persistent,
            1 => WatchMode::Recursive,
            _ => return Err(ErrorCode::MARSHALLINGERROR),
        };
        self.watches.add(request.conn, asked.path, mode);
        jute::put_i32(out, 0);
        Ok(())
    }

    /// Restores a reconnected client's watches. A one-shot watch whose event has happened meanwhile fires at once.
    fn set_watches(&mut self, request: &ReadJob<'_>, out: &mut Vec<u8>) -> Answered {
        let set = SetWatches::decode(request.op, request.body).map_err(marshalling_error)?;
        let since = mutant!(set.relative_zxid, SetWatchesMissesChange => i64::MAX);
        let lists =
            [(set.data, WatchMode::Data), (set.exist, WatchMode::Data), (set.child, WatchMode::Child)];
        for (which, (paths, mode)) in lists.into_iter().enumerate() {
            for path in paths.iter() {
                if self.are_acls_too_costly() {
                    return Err(ErrorCode::MARSHALLINGERROR);
                }
                let node = self.tree.find(path);
                let event = match (which, node.map(Znode::stored)) {
                    (0 | 2, None) => Some(EventKind::Deleted),
                    (0, Some(stat)) if stat.mzxid > since => Some(EventKind::DataChanged),
                    (1, Some(_)) => Some(EventKind::Created),
                    (2, Some(stat)) if stat.pzxid > since => Some(EventKind::ChildrenChanged),
                    _ => None,
                };
                let may_read = |n: Znode<'_>| {
                    self.allows(request, n, perms::READ) || mutants::on(Mutant::HiddenChangeTold)
                };
                match event {
                    Some(kind) if node.is_none_or(may_read) => reply::put_event(out, kind, path, -1),
                    _ => self.watches.add(request.conn, path, mode),
                }
            }
        }
        for path in set.persistent.iter() {
            self.watches.add(request.conn, path, WatchMode::Persistent);
        }
        for path in set.recursive.iter() {
            self.watches.add(request.conn, path, WatchMode::Recursive);
        }
        Ok(())
    }
}

impl<'a, W: AddWatch> Reading<'a, W> {
    /// Appends the reply to `out` as one frame. Only for operations that `is_plain_read` accepts.
    pub(crate) fn answer_plain(&mut self, request: &ReadRequest<'_>, out: &mut Vec<u8>) {
        let request = &ReadJob::new(request, self.rules);
        let xid = if request.op == OpCode::Ping { xid::PING } else { request.xid };
        self.reply(xid, out, |reads, out| reads.plain_body(request, out));
    }

    fn plain_body(&mut self, request: &ReadJob<'_>, out: &mut Vec<u8>) -> Answered {
        let watched = || WatchedRequest::decode(request.body).map_err(marshalling_error);
        match request.op {
            OpCode::GetData => self.get_data(request, &watched()?, out),
            OpCode::Exists => self.exists(request, &watched()?, out),
            OpCode::GetChildren => self.get_children(request, &watched()?, false, out),
            OpCode::GetChildren2 => self.get_children(request, &watched()?, true, out),
            OpCode::GetAcl => self.get_acl(request, out),
            OpCode::MultiRead => {
                let from = out.len();
                self.multi_read(request, out).inspect_err(|_| self.discarded += out.len() - from)
            }
            OpCode::Ping => Ok(()),
            _ => Err(ErrorCode::UNIMPLEMENTED),
        }
    }

    /// The znode at `path`. Fails with NONODE if there is none, and with NOAUTH if the client may not READ it.
    pub(crate) fn readable(&self, request: &ReadJob<'_>, path: &str) -> Result<Znode<'a>, ErrorCode> {
        let node = self.tree.find(path).ok_or(ErrorCode::NONODE)?;
        if !self.allows(request, node, perms::READ) {
            return Err(ErrorCode::NOAUTH);
        }
        Ok(node)
    }

    pub(crate) fn get_data(
        &mut self,
        request: &ReadJob<'_>,
        get: &WatchedRequest<'_>,
        out: &mut Vec<u8>,
    ) -> Answered {
        let node = self.readable(request, get.path)?;
        self.put_data(out, node)?;
        if get.watch {
            self.watches.add(request.conn, get.path, WatchMode::Data);
        }
        Ok(())
    }

    pub(crate) fn exists(
        &mut self,
        request: &ReadJob<'_>,
        get: &WatchedRequest<'_>,
        out: &mut Vec<u8>,
    ) -> Answered {
        if get.path.contains('\0') {
            return Err(ErrorCode::BADARGUMENTS);
        }
        let found = match self.readable(request, get.path) {
            Ok(node) => {
                node.stat().write(out);
                Ok(())
            }
            // The watch is registered all the same: it fires when the znode is created.
            Err(ErrorCode::NONODE) => Err(ErrorCode::NONODE),
            Err(err) => return Err(err),
        };
        if get.watch {
            self.watches.add(request.conn, get.path, WatchMode::Data);
        }
        found
    }

    pub(crate) fn get_children(
        &mut self,
        request: &ReadJob<'_>,
        get: &WatchedRequest<'_>,
        with_stat: bool,
        out: &mut Vec<u8>,
    ) -> Answered {
        let node = self.readable(request, get.path)?;
        self.put_children(out, node)?;
        if with_stat {
            node.stat().write(out);
        }
        if get.watch {
            self.watches.add(request.conn, get.path, WatchMode::Child);
        }
        Ok(())
    }

    fn get_acl(&self, request: &ReadJob<'_>, out: &mut Vec<u8>) -> Answered {
        let path = request::decode_path(request.body).map_err(marshalling_error)?;
        let node = self.tree.find(path).ok_or(ErrorCode::NONODE)?;
        let acl = node.acl();
        if !self.allows(request, node, perms::READ | perms::ADMIN) {
            return Err(ErrorCode::NOAUTH);
        }
        if self.allows(request, node, perms::ADMIN) {
            out.extend_from_slice(acl.raw());
        } else {
            out.extend_from_slice(auth::masked(acl).list().raw());
        }
        node.stat().write(out);
        Ok(())
    }

    /// Like `answer_plain` for a multiRead, unless its answer is long: then nothing is appended, and the result is false.
    pub(crate) fn answer_short_multi_read(&mut self, request: &ReadRequest<'_>, out: &mut Vec<u8>) -> bool {
        let (from, most) = (out.len(), std::mem::replace(&mut self.multi_max, MULTI_READ_UNSIZED));
        let (gaps, buffer_max) = (self.gaps.take(), self.buffer_max);
        self.buffer_max = buffer_max.min(from + LIST_UNSIZED);
        self.answer_plain(request, out);
        (self.multi_max, self.gaps, self.buffer_max) = (most, gaps, buffer_max);
        let is_long = self.too_long.take().is_some();
        if is_long {
            out.truncate(from);
            // Its whole answer counts later. If a few such attempts used up this turn, short requests would wait for those answers.
            self.discarded /= 8;
        }
        !is_long
    }

    /// The bytes of a multiRead's answer, found without copying anything. Fails if the request is beyond a limit.
    fn size_of_multi_read(&mut self, request: &ReadJob<'_>) -> Result<usize, ErrorCode> {
        let (mut len, mut children) = (0, 0);
        for op in MultiOps::new(request.body).map_while(Result::ok) {
            if self.are_acls_too_costly() {
                return Err(ErrorCode::MARSHALLINGERROR);
            }
            if len > self.multi_max || children > MULTI_READ_CHILDREN_MAX {
                return Err(self.refuse_length(len));
            }
            len += MULTI_HEADER_LEN + 4;
            let (MultiOp::GetData(get) | MultiOp::GetChildren(get)) = &op else { break };
            let Ok(node) = self.readable(request, get.path) else { continue };
            if op.op() == OpCode::GetData {
                len += node.data().map_or(0, <[u8]>::len) + Stat::LEN;
            } else {
                children += node.child_count();
                len += node.listed_bytes();
                self.visited += node.child_count();
            }
        }
        Ok(len + MULTI_HEADER_LEN)
    }

    /// Applies the limits of zoo.cfg, counted as by Apache ZooKeeper 3.10. It stops where `multi_read` refuses the request anyway.
    fn check_multi_limits(&mut self, request: &ReadJob<'_>) -> Answered {
        let MultiReadLimits { operations, bytes } = self.multi_limits;
        let all = || MultiOps::new(request.body).map_while(Result::ok);
        if operations > 0 && all().nth(operations).is_some() {
            return Err(ErrorCode::BADARGUMENTS);
        }
        if bytes == 0 {
            return Ok(());
        }
        let (mut len, mut children) = (0, 0);
        for op in all() {
            if len > self.multi_max || children > MULTI_READ_CHILDREN_MAX || self.are_acls_too_costly() {
                break;
            }
            let (MultiOp::GetData(get) | MultiOp::GetChildren(get)) = &op else { break };
            let Ok(node) = self.readable(request, get.path) else { continue };
            if op.op() == OpCode::GetData {
                len += node.data().map_or(0, <[u8]>::len);
            } else {
                children += node.child_count();
                len += node
                    .children()
                    .map(|name| String::from_utf8_lossy(name).chars().count() + 4)
                    .sum::<usize>();
                self.visited += node.child_count();
            }
            if len > bytes {
                return Err(ErrorCode::BADARGUMENTS);
            }
        }
        Ok(())
    }

    fn multi_read(&mut self, request: &ReadJob<'_>, out: &mut Vec<u8>) -> Answered {
        self.check_multi_limits(request)?;
        let (from, mut is_sized) = (out.len(), false);
        for op in MultiOps::new(request.body) {
            let op = op.map_err(marshalling_error)?;
            let len = out.len() - from + self.gap_bytes;
            if len > self.multi_max {
                return Err(self.refuse_length(len));
            }
            if self.are_acls_too_costly() {
                return Err(ErrorCode::MARSHALLINGERROR);
            }
            if len > MULTI_READ_UNSIZED && !std::mem::replace(&mut is_sized, true) {
                let rest = self.size_of_multi_read(request)?.saturating_sub(len);
                if rest > self.room(out) {
                    self.buffer_max = 0;
                } else {
                    // Growing step by step would copy the answer twice, and touch twice its memory.
                    out.reserve_exact(rest + Stat::LEN);
                }
            }
            let (MultiOp::GetData(get) | MultiOp::GetChildren(get)) = &op else {
                return Err(ErrorCode::MARSHALLINGERROR);
            };
            match self.readable(request, get.path) {
                Ok(node) => {
                    reply::put_multi_header(out, op.op().wire(), false, ErrorCode::OK);
                    if op.op() == OpCode::GetData {
                        self.put_data(out, node)?;
                    } else {
                        self.put_children(out, node)?;
                    }
                }
                Err(err) => {
                    reply::put_multi_header(out, OpCode::Error.wire(), false, err);
                    jute::put_i32(out, err.0);
                }
            }
        }
        reply::put_multi_end(out);
        Ok(())
    }

    /// The bytes that the names of the children take. `None` if they take more than `room`, which the turn is then charged.
    fn size_of_names(&mut self, node: Znode<'_>, room: usize) -> Option<usize> {
        let size = Some(node.listed_bytes()).filter(|size| *size <= room);
        if size.is_none() {
            self.discarded += room;
        }
        size
    }

    /// Appends the data and the stat.
    #[inline]
    fn put_data(&mut self, out: &mut Vec<u8>, node: Znode<'_>) -> Answered {
        let data = node.data();
        let len = data.map_or(0, <[u8]>::len);
        if len > self.room(out) {
            jute::put_i32(out, len as i32);
            self.leave_gap(|| Gap::of_data(out.len(), node))?;
        } else {
            // Growing while it is written would copy the data again.
            out.reserve(4 + len + Stat::LEN);
            jute::put_buffer_or_null(out, data);
        }
        node.stat().write(out);
        Ok(())
    }

    pub(crate) fn put_children(&mut self, out: &mut Vec<u8>, node: Znode<'_>) -> Answered {
        jute::put_vec_len(out, node.child_count());
        let (from, room) = (out.len(), self.room(out));
        let mut checked_upto = from + room.min(LIST_UNSIZED);
        for name in node.children() {
            jute::put_buffer(out, name);
            if out.len() > checked_upto {
                let Some(size) = self.size_of_names(node, room) else {
                    out.truncate(from);
                    self.visited += node.child_count();
                    return self.leave_gap(|| Gap::of_children(from, node));
                };
                checked_upto = from + size;
                out.reserve(checked_upto - out.len() + Stat::LEN);
            }
        }
        Ok(())
    }
}
