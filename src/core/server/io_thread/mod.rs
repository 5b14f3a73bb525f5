//! An I/O thread answers reads and pings in another thread than the core's, from the same tree. Like the core it does no IO.
//!
//! An I/O thread answers only while its connection has a valid `Permit`. It forwards all other bytes to the core, which is always
//! correct. The core learns of watches, sessions in use and counters from the I/O thread's notes (`notes`).
//!
//! Expensive reads go to the core, so that they cannot starve a thread's other sessions. Watches and authentication state stay
//! in the core, so a connection can move to another thread between two requests.

mod notes;
mod permits;

pub(crate) use notes::Notes;
pub(crate) use permits::InIoThread;
pub use permits::IoThreadClient;

use crate::auth::AuthRules;
use crate::keeper;
use crate::pipeline::read::LIST_UNSIZED;
use crate::pipeline::{ReadRequest, Reading, is_plain_read};
use crate::server::common::Settings;
use crate::server::metrics::error_of;
use crate::tree::shared::{Reader, Shared};
use crate::tree::{Tree, TreeOptions};
use zkctl_proto::config::MultiReadLimits;
use zkctl_proto::jute;
use zkctl_proto::limits;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::request::RequestHeader;

/// A batch of reads ends after this many requests, or bytes of answers. The core may be waiting for the tree.
const BATCH_REQUESTS: usize = 64;
const BATCH_BYTES: usize = 64 << 10;
/// Up to this many bytes of an incomplete request wait in the I/O thread for the rest. To forward them would void the permit.
const INCOMPLETE_MAX: usize = 1 << 10;

pub struct IoThreadReader {
    tree: Reader<Tree, Notes>,
    rules: AuthRules,
    multi_limits: MultiReadLimits,
    /// Longer requests are left to the core, which has the limits for them.
    frame_max: usize,
    /// See `client_share`. Longer answers are left to the core, which sends them in pieces.
    share: usize,
}

/// What an I/O thread has done with the bytes of a client.
#[derive(Debug, Default)]
pub struct IoThreadOutput {
    /// To be sent to the client, before anything that the core sends from now on.
    pub answers: Vec<u8>,
    /// The notes are getting long: the core should get `Event::CollectNotes`.
    pub has_many_notes: bool,
}

/// The plain read with which some bytes begin.
struct NextRead<'a> {
    xid: i32,
    op: OpCode,
    body: &'a [u8],
    /// Bytes of the whole frame.
    len: usize,
}

impl IoThreadReader {
    pub(crate) fn new(tree: Reader<Tree, Notes>, settings: &Settings) -> IoThreadReader {
        let large_from = settings.throttles.large_from.map_or(usize::MAX, |bytes| bytes as usize);
        IoThreadReader {
            tree,
            rules: settings.rules.clone(),
            multi_limits: settings.multi_read,
            frame_max: settings.frame_max.min(large_from),
            share: LIST_UNSIZED,
        }
    }

    /// An I/O thread that forwards everything, for the runtime's tests.
    pub fn without_core() -> IoThreadReader {
        let mut tree = Shared::new(Tree::new(TreeOptions::default()));
        IoThreadReader {
            tree: tree.add_reader(Notes::default()),
            rules: AuthRules::default(),
            multi_limits: MultiReadLimits::default(),
            frame_max: 0,
            share: 0,
        }
    }

    /// Answers the reads with which a client's bytes begin. Appends to `forward` what the core must get, as
    /// `Event::ClientBytes`. `now` is by the core's clock.
    pub fn on_bytes(
        &self,
        now: Millis,
        client: &mut IoThreadClient,
        bytes: &[u8],
        forward: &mut Vec<u8>,
    ) -> IoThreadOutput {
        let mut kept = std::mem::take(&mut client.kept);
        let mut rest = if kept.is_empty() {
            bytes
        } else {
            kept.extend_from_slice(bytes);
            &kept[..]
        };
        let mut output = IoThreadOutput::default();
        client.has_more = false;
        while !client.has_more && client.permit.is_some() && self.next_read(rest).is_some() {
            if output.answers.is_empty() {
                output.answers.reserve(client.last_out.min(limits::CLIENT_BUFFER_EXPECTED));
            }
            let batch = |tree: &Tree, notes: &mut Notes| {
                self.answer_batch(now, tree, notes, client, &mut rest, &mut output)
            };
            if self.tree.read(batch) != Some(true) {
                break;
            }
            client.last_out = output.answers.len();
            client.has_more =
                output.answers.len() > self.share.min(limits::IO_THREAD_ANSWERS_MAX) && !rest.is_empty();
        }
        let is_incomplete = || {
            rest.len() <= INCOMPLETE_MAX
                && matches!(frame::next(rest, self.frame_max), Err(jute::Error::Short(_)))
        };
        if client.has_more || client.permit.is_some() && is_incomplete() {
            client.kept = rest.to_vec();
        } else {
            forward.extend_from_slice(rest);
            client.on_forwarded(rest.len());
        }
        output
    }

    fn next_read<'a>(&self, bytes: &'a [u8]) -> Option<NextRead<'a>> {
        let (payload, len) = frame::next(bytes, self.frame_max).ok()?;
        let (header, body) = RequestHeader::split(payload).ok()?;
        let op = OpCode::from_wire(header.op).filter(|op| is_plain_read(*op))?;
        // The core must see whether a client numbers its requests anew (`Client::on_request_number`).
        (!matches!(header.xid, 0 | 1)).then_some(NextRead { xid: header.xid, op, body, len })
    }

    /// Answers reads and removes them from `rest`. False if the core must answer the next one.
    fn answer_batch(
        &self,
        now: Millis,
        tree: &Tree,
        notes: &mut Notes,
        client: &mut IoThreadClient,
        rest: &mut &[u8],
        output: &mut IoThreadOutput,
    ) -> bool {
        output.has_many_notes |= notes.are_many();
        let Some(permit) = client.permit.as_ref().filter(|p| p.is_valid() && notes.have_room(now, &p.holder))
        else {
            return false;
        };
        let (watches, activity, mut meter) = notes.of(permit, &mut client.note);
        let mut reads = Reading {
            multi_max: limits::IO_THREAD_ANSWERS_MAX,
            multi_limits: self.multi_limits,
            acl_cost_max: limits::IO_THREAD_ACL_COST_MAX,
            ..Reading::new(tree, watches, &self.rules)
        };
        let holder = &*permit.holder;
        let (conn, session, identities) = (holder.conn, holder.session, &holder.identities[..]);
        let enough = output.answers.len() + self.share.min(BATCH_BYTES);
        for _ in 0..BATCH_REQUESTS {
            let Some(read) = self.next_read(rest) else { break };
            let NextRead { xid, op, body, len } = read;
            if op == OpCode::MultiRead && holder.has_read_flags {
                return false;
            }
            let before = output.answers.len();
            let request = ReadRequest { xid, op, body, session, conn, identities };
            reads.buffer_max = before + self.share;
            reads.answer_plain(&request, &mut output.answers);
            let err = error_of(&output.answers[before..]);
            // The core may be able to repair a request that cannot be read, and may offer a virtual znode.
            let is_for_core = err == ErrorCode::MARSHALLINGERROR
                || err == ErrorCode::NONODE && keeper::virtual_read(op, body).is_some();
            if reads.discarded > 0 || reads.too_long.is_some() || is_for_core {
                output.answers.truncate(before);
                output.answers.shrink_to_fit();
                return false;
            }
            activity.count(now, &read, tree.last_zxid(), output.answers.len() - before);
            client.long_read.on_answer(&request, output.answers.len() - before);
            if let Some(meter) = &mut meter {
                meter.on_read(&mut client.draws, &request, (&output.answers, before), &[]);
            }
            if activity.count_result(op, err)
                && let Some(sampler) = meter.as_mut().and_then(|meter| meter.sampler())
            {
                sampler.on_failure(conn, &mut client.draws, op);
            }
            *rest = &rest[len..];
            if reads.are_acls_too_costly() {
                return false;
            }
            if output.answers.len() >= enough {
                break;
            }
        }
        true
    }

    /// Tells an I/O thread the present `client_share`.
    pub fn limit_answers(&mut self, share: usize) {
        self.share = share.min(LIST_UNSIZED);
    }
}
