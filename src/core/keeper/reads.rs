//! Keeper's reads. As with Apache's, what exceeds the client's share of the memory stays in the tree until the client reads it.

use super::extension::Extension;
use crate::pipeline::read::{Answered, MULTI_READ_CHILDREN_MAX, MULTI_READ_UNSIZED, ReadJob};
use crate::pipeline::{ReadRequest, Reading};
use crate::tree::{ChosenChildren, Column, Gap, OwnerKind, PREFETCHED, Tree, WatchMode, WatchTable, Znode};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::acl::perms;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::keeper::{self, Details, Filter, ListRequest, Operation, Operations};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{Stat, put_multi_end, put_multi_header};
use zkctl_proto::wire::request::{MultiOp, WatchedRequest};

/// What `expected_bytes` counts for the header and stat of a result, and for a child's name, stat or data.
const PART_BYTES: usize = 96;
/// A multiRead fails beyond this many bytes. The rest of what a frame can hold is for its headers.
const ANSWER_BYTES_MAX: usize = i32::MAX as usize - 1024;

/// The znodes of a longer multiRead are unlikely to be in the processor's cache.
const PREFETCHED_REQUEST_BYTES: usize = 256 << 10;

type Reads<'a> = Reading<'a, WatchTable>;

/// The request, if it is a getData or exists of a virtual znode.
pub(crate) fn virtual_read(op: OpCode, body: &[u8]) -> Option<WatchedRequest<'_>> {
    let is_virtual =
        |get: &WatchedRequest<'_>| matches!(get.path, keeper::FEATURE_FLAGS | keeper::MAX_REQUEST_SIZE);
    matches!(op, OpCode::GetData | OpCode::Exists)
        .then(|| WatchedRequest::decode(body).ok().filter(is_virtual))?
}

/// Appends the reply to a `virtual_read`.
pub(crate) fn answer_virtual(
    reads: &mut Reads<'_>,
    request: &ReadRequest<'_>,
    get: &WatchedRequest<'_>,
    request_max: usize,
    out: &mut Vec<u8>,
) {
    let size = request_max.to_string();
    let data = if get.path == keeper::FEATURE_FLAGS { &keeper::OFFERED_FLAGS } else { size.as_bytes() };
    reads.reply(request.xid, out, |reads, out| {
        if request.op == OpCode::GetData {
            jute::put_buffer(out, data);
        }
        Stat { data_length: data.len() as i32, ..Stat::default() }.write(out);
        if get.watch {
            reads.watches.add(request.conn, get.path, WatchMode::Data);
        }
        Ok(())
    });
}

/// About how many bytes it takes to answer `answer_read`'s request, going by the present tree. Counting stops above `enough`.
pub(crate) fn expected_bytes(tree: &Tree, extension: Option<Extension>, body: &[u8], enough: usize) -> usize {
    let bytes_of = |operation: Operation<'_>| {
        let content: fn(Znode<'_>) -> usize = match operation {
            Operation::Plain(MultiOp::GetData(_)) => |node| node.data().map_or(0, <[u8]>::len),
            Operation::List(ListRequest { details: Some(_), .. }) => {
                |node| node.child_count() * 3 * PART_BYTES
            }
            Operation::Plain(MultiOp::GetChildren(_)) | Operation::List(_) => {
                |node| node.child_count() * PART_BYTES
            }
            _ => return PART_BYTES,
        };
        PART_BYTES + tree.find(operation.path()).map_or(0, content)
    };
    if let Some(Extension::Read(number)) = extension {
        return Operation::read(number, &mut Reader::new(body)).map_or(PART_BYTES, bytes_of);
    }
    let mut bytes = PART_BYTES;
    for operation in Operations::new(body).flatten() {
        bytes += bytes_of(operation);
        if bytes > enough {
            break;
        }
    }
    bytes
}

/// Appends the reply to an `Extension::Read`, or else to a multiRead in Keeper's form. A multiRead may keep `memory_max` bytes, or at
/// least a megabyte, until its client has read the answer. If it is beyond a limit, it fails with BADARGUMENTS, and the result says why.
/// ClickHouse would lose its session with the connection.
pub(crate) fn answer_read(
    reads: &mut Reads<'_>,
    request: &ReadRequest<'_>,
    extension: Option<Extension>,
    memory_max: usize,
    out: &mut Vec<u8>,
) -> Option<&'static str> {
    let (job, mut exceeded) = (ReadJob::new(request, reads.rules), None);
    reads.reply(request.xid, out, |reads, out| {
        let mut read = Read { reads, job: &job, listed: 0 };
        let from = out.len();
        let result = match extension {
            Some(Extension::Read(number)) => Operation::read(number, &mut Reader::new(request.body))
                .map_err(|_| ErrorCode::MARSHALLINGERROR)
                .and_then(|operation| read.one(&operation, out)),
            _ => read.multi(memory_max, &mut exceeded, out),
        };
        result.inspect_err(|_| reads.discarded += out.len() - from)
    });
    exceeded
}

struct Read<'r, 'j, 'a> {
    reads: &'r mut Reads<'a>,
    job: &'r ReadJob<'j>,
    /// How many children the lists of this request have had so far.
    listed: usize,
}

impl Read<'_, '_, '_> {
    fn multi(
        &mut self,
        memory_max: usize,
        exceeded: &mut Option<&'static str>,
        out: &mut Vec<u8>,
    ) -> Answered {
        let (from, configured) = (out.len(), self.reads.multi_limits);
        let (mut gaps, mut gap_memory) = (0, 0);
        let is_long = self.job.body.len() > PREFETCHED_REQUEST_BYTES;
        let mut ahead = Operations::new(self.job.body).flatten().map(|operation| operation.path().as_bytes());
        for (done, operation) in Operations::new(self.job.body).enumerate() {
            if is_long && done.is_multiple_of(PREFETCHED) {
                self.reads.tree.prefetch_paths(ahead.by_ref());
            }
            let operation = operation.ok().filter(|it| it.as_plain().is_read());
            let operation = operation.ok_or(ErrorCode::MARSHALLINGERROR)?;
            let is_too_much_work = done + self.listed > MULTI_READ_CHILDREN_MAX;
            if !is_too_much_work {
                self.put_result(&operation, out)?;
            }
            for gap in self.reads.gaps.iter().flat_map(|all| &all[gaps..]) {
                gap_memory += gap.memory_bytes();
            }
            gaps = self.reads.gaps.as_ref().map_or(0, Vec::len);
            let (copied, len) = (out.len() - from, out.len() - from + self.reads.gap_bytes);
            *exceeded = if is_too_much_work {
                Some("it reads more than a million znodes")
            } else if configured.operations > 0 && done >= configured.operations {
                Some("it has more operations than multiRead.maxOps allows")
            } else if configured.bytes > 0 && len > configured.bytes {
                Some("its answer is longer than multiRead.maxResponseBytes allows")
            } else if len > ANSWER_BYTES_MAX {
                Some("its answer is longer than 2 GB")
            } else if copied + gap_memory > memory_max.max(MULTI_READ_UNSIZED) {
                Some("its answer needs more memory than this server has for unsent answers")
            } else {
                continue;
            };
            return Err(ErrorCode::BADARGUMENTS);
        }
        put_multi_end(out);
        Ok(())
    }

    /// Unlike in Apache's form, the result of an operation that fails has that operation's type, and no body.
    fn put_result(&mut self, operation: &Operation<'_>, out: &mut Vec<u8>) -> Answered {
        let at = out.len();
        // An operation that adds little to the answer has cost a lookup all the same.
        self.reads.visited += 1;
        put_multi_header(out, operation.result_type(), false, ErrorCode::OK);
        match self.one(operation, out) {
            _ if self.reads.are_acls_too_costly() => Err(ErrorCode::MARSHALLINGERROR),
            Err(err @ (ErrorCode::NONODE | ErrorCode::NOAUTH)) => {
                out.truncate(at);
                put_multi_header(out, operation.result_type(), false, err);
                Ok(())
            }
            result => result,
        }
    }

    fn one(&mut self, operation: &Operation<'_>, out: &mut Vec<u8>) -> Answered {
        let (reads, job) = (&mut *self.reads, self.job);
        let passes = |is_match: bool| if is_match { Ok(()) } else { Err(ErrorCode::BADVERSION) };
        match operation {
            Operation::Plain(MultiOp::GetData(get)) => reads.get_data(job, get, out),
            Operation::Exists(get) => reads.exists(job, get, out),
            Operation::Plain(MultiOp::GetChildren(get)) => {
                self.listed += reads.readable(job, get.path)?.child_count();
                reads.get_children(job, get, false, out)
            }
            Operation::List(list) => self.list(list, out),
            Operation::Plain(MultiOp::Check(check)) => {
                passes([-1, reads.readable(job, check.path)?.stat().version].contains(&check.value))
            }
            Operation::CheckStat(request) => {
                passes(request.matches(&reads.readable(job, request.check.path)?.stat()))
            }
            Operation::Plain(_) | Operation::CreateIfNotExists(_) => Err(ErrorCode::MARSHALLINGERROR),
        }
    }

    fn list(&mut self, list: &ListRequest<'_>, out: &mut Vec<u8>) -> Answered {
        let parent = self.reads.readable(self.job, list.parent.path)?;
        self.listed += parent.child_count();
        let details = list.details.unwrap_or_default();
        let mut chosen = ChosenChildren::none_of(parent);
        // Like getChildren2, a list of all names tells nothing about the children that their ACLs could hide.
        if list.filter == Filter::All && details == Details::default() {
            self.reads.put_children(out, parent)?;
        } else {
            self.choose(parent, list.filter, &mut chosen)?;
            self.put_column(&chosen, Column::Names, out)?;
        }
        parent.stat().write(out);
        if list.details.is_some() {
            for (column, is_asked) in [(Column::Stats, details.stats), (Column::Data, details.data)] {
                if is_asked { self.put_column(&chosen, column, out)? } else { jute::put_vec_len(out, 0) }
            }
        }
        if list.parent.watch && details == Details::default() {
            self.reads.watches.add(self.job.conn, list.parent.path, WatchMode::Child);
        } else if list.parent.watch {
            self.reads.watches.add_for_details(self.job.conn, list.parent.path, list.filter);
        }
        Ok(())
    }

    /// Fails with NOAUTH if the client may not READ some child. As with Keeper, that includes the children that are filtered out.
    fn choose(&mut self, parent: Znode<'_>, filter: Filter, chosen: &mut ChosenChildren<'_>) -> Answered {
        for child in parent.child_znodes() {
            self.reads.visited += 1;
            if !self.reads.allows(self.job, child, perms::READ) {
                return Err(ErrorCode::NOAUTH);
            }
            if self.reads.are_acls_too_costly() {
                return Err(ErrorCode::MARSHALLINGERROR);
            }
            let is_ephemeral = || matches!(child.owner(), OwnerKind::Ephemeral(_));
            if filter == Filter::All || is_ephemeral() == (filter == Filter::Ephemeral) {
                chosen.add(child);
            }
        }
        Ok(())
    }

    fn put_column(&mut self, chosen: &ChosenChildren<'_>, column: Column, out: &mut Vec<u8>) -> Answered {
        jute::put_vec_len(out, chosen.count());
        if chosen.len_of(column) > self.reads.room(out) {
            return self.reads.leave_gap(|| Gap::of_column(out.len(), chosen, column));
        }
        // Growing while it is written would copy the vector again.
        out.reserve(chosen.len_of(column) + Stat::LEN);
        chosen.put(column, out);
        Ok(())
    }
}
