//! Which connections get ClickHouse Keeper's extensions (`crate::keeper`).
//!
//! ClickHouse reads the flags once for each session. So a connection that has read them keeps the extensions, even if the server offers
//! them to no further connection. Only a write that the leader cannot evaluate closes it.

use super::Connections;
use super::client::{Arrival, Client};
use crate::keeper::{self, Extended, Extension};
use crate::pipeline::read::MULTI_READ_UNSIZED;
use crate::pipeline::{After, ReadRequest, Reading};
use crate::server::common::{Level, Settings, shown_path};
use crate::server::writes::Ctx;
use crate::tree::WatchTable;
use zkctl_proto::ids::Sid;
use zkctl_proto::limits;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::keeper::{FEATURE_FLAGS, ROOT};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{ReplyHeader, put_header_only};
use zkctl_proto::wire::request::{REQUEST_HEADER_LEN, WatchedRequest, path_of};

/// Why a server with the setting does not offer the extensions.
#[derive(Clone, Copy)]
enum Obstacle {
    RealZnode,
    OlderVoter(Sid),
}

impl Obstacle {
    fn find(ctx: &Ctx<'_>) -> Option<Obstacle> {
        if has_real_znode(ctx) {
            return Some(Obstacle::RealZnode);
        }
        ctx.replica.zab().older_voter().map(Obstacle::OlderVoter)
    }

    fn log(self, ctx: &mut Ctx<'_>) {
        ctx.log(Level::Warn, "keeper flags", || {
            let reason = match self {
                Obstacle::RealZnode => format!("the tree has a real znode {ROOT}; move its contents elsewhere and delete it"),
                Obstacle::OlderVoter(sid) => {
                    format!("voter {sid} ran Apache ZooKeeper or an earlier zkctl when it was last seen; upgrade or remove it")
                }
            };
            format!("ClickHouse Keeper's extensions are not offered, despite zkctl.keeperExtensions: {reason}")
        });
    }
}

fn has_real_znode(ctx: &Ctx<'_>) -> bool {
    ctx.db.tree().find(ROOT).is_some()
}

/// Whether `keeper::answer_read` answers a read.
pub(super) fn is_keeper_read(op: OpCode, extension: Option<Extension>, has_read_flags: bool) -> bool {
    extension.is_some() || op == OpCode::MultiRead && has_read_flags
}

/// A read that is not answered as by Apache ZooKeeper.
pub(super) enum KeeperRead<'a> {
    Virtual { get: WatchedRequest<'a>, request_max: usize },
    OfTree(Option<Extension>),
}

impl KeeperRead<'_> {
    /// Appends the reply. `None` if that would be long, and `only_short` is set. `exceeded` gets the limit for which it has failed.
    pub(super) fn answer(
        self,
        reads: &mut Reading<'_, WatchTable>,
        request: &ReadRequest<'_>,
        (only_short, memory_max): (bool, usize),
        exceeded: &mut Option<&'static str>,
        out: &mut Vec<u8>,
    ) -> Option<After> {
        match self {
            KeeperRead::Virtual { get, request_max } => {
                keeper::answer_virtual(reads, request, &get, request_max, out)
            }
            KeeperRead::OfTree(extension) => {
                let expected =
                    || keeper::expected_bytes(reads.tree, extension, request.body, MULTI_READ_UNSIZED);
                if only_short && expected() > MULTI_READ_UNSIZED {
                    return None;
                }
                *exceeded = keeper::answer_read(reads, request, extension, memory_max, out);
            }
        }
        Some(After::Keep)
    }
}

impl Connections {
    /// This server has begun to serve.
    pub(crate) fn warn_of_real_keeper_znode(&self, ctx: &mut Ctx<'_>) {
        if ctx.settings.keeper_extensions && has_real_znode(ctx) {
            Obstacle::RealZnode.log(ctx);
        }
    }
}

/// The methods that take a `Ctx` are only for servers with the setting.
impl Client {
    pub(super) fn has_read_flags(&self) -> bool {
        self.keeper_request_max.is_some()
    }

    /// The longest frame that the client may send.
    pub(super) fn frame_max(&self, settings: &Settings) -> usize {
        self.keeper_request_max.map_or(settings.frame_max, |bytes| bytes as usize)
    }

    /// ClickHouse sends some of the new operations without asking, so those do not depend on its having read the flags.
    pub(super) fn extension_of(&self, ctx: &Ctx<'_>, number: i32, body: &[u8]) -> Option<Extended> {
        Extended::of(number, body, self.has_read_flags())
            .filter(|_| self.has_read_flags() || Obstacle::find(ctx).is_none())
    }

    /// Decides how a read is answered, when its turn has come. If it reads the flags, the client has the extensions from then on.
    pub(super) fn keeper_read<'a>(
        &mut self,
        ctx: &mut Ctx<'_>,
        op: OpCode,
        extension: Option<Extension>,
        body: &'a [u8],
    ) -> Option<KeeperRead<'a>> {
        if is_keeper_read(op, extension, self.has_read_flags()) {
            return Some(KeeperRead::OfTree(extension));
        }
        let get = keeper::virtual_read(op, body)?;
        match Obstacle::find(ctx) {
            Some(Obstacle::OlderVoter(_)) if self.has_read_flags() => {}
            Some(obstacle) => {
                obstacle.log(ctx);
                return None;
            }
            None => {}
        }
        // With the flags, ClickHouse joins reads that it would have sent one by one. They are neither forwarded nor logged, so
        // `jute.maxbuffer` need not bound them.
        let affordable = ctx.db.budget().long_requests_max().min(limits::KEEPER_REQUEST_BYTES_MAX);
        let request_max = self.keeper_request_max.unwrap_or(affordable.max(ctx.settings.frame_max) as u32);
        if op == OpCode::GetData && get.path == FEATURE_FLAGS {
            self.keeper_request_max = Some(request_max);
        }
        Some(KeeperRead::Virtual { get, request_max: request_max as usize })
    }

    /// The reply to a write that must not reach the leader. A real `/keeper` would withdraw the flags from the client's next session.
    pub(super) fn refusal_of_write(
        &self,
        ctx: &mut Ctx<'_>,
        Arrival { xid, op, .. }: Arrival,
        body: &[u8],
    ) -> Option<Vec<u8>> {
        let reason = if REQUEST_HEADER_LEN + body.len() > ctx.settings.frame_max {
            "it is longer than jute.maxbuffer; write less at a time, or raise that setting on all servers"
        } else if self.has_read_flags() && keeper::writes_reserved_path(op, body) && !has_real_znode(ctx) {
            "/keeper is reserved for ClickHouse Keeper's extensions; use another path"
        } else {
            return None;
        };
        self.log_refusal(ctx, op, body, reason);
        let mut reply = Vec::new();
        put_header_only(&mut reply, ReplyHeader { xid, zxid: ctx.last_zxid(), err: ErrorCode::BADARGUMENTS });
        Some(reply)
    }

    pub(super) fn log_refusal(&self, ctx: &mut Ctx<'_>, op: OpCode, body: &[u8], reason: &'static str) {
        ctx.log(Level::Warn, reason, || {
            let (name, path, len) = (op.name(), shown_path(path_of(op, body).unwrap_or("/")), body.len());
            format!("refused a {name} of {path} ({len} bytes) from {self}: {reason}")
        });
    }
}
