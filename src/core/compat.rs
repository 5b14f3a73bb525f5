//! Names that methods and variants had in earlier releases.

use std::collections::BTreeSet;

use zkctl_proto::ids::{LinkId, SessionId, Sid};
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::{Epoch, Zxid};

use crate::server::{Intake, Server, Stats};
use crate::storage::{DiskOp, DiskSpaceMarks, LogItem, RecoveryError, SnapshotSink, Spaces, Storage};
use crate::tree::{CursorId, ImagePoint, OwnerKind, Tree};
use crate::zab::{Action, DiskSpace, Input, Majority, Zab};

zkctl_proto::old_names! {
    Intake { pub const Full: Self = Self::Throttled; }
    Server { pub fn watching_room(self, marks: DiskSpaceMarks) -> Self { self.with_disk_space_marks(marks) } }
    Stats { pub fn latency_avg(&self) -> f64 { self.latencies.avg_ms() } }
    DiskOp { pub const Distrust: Self = Self::MarkUntrusted; }
    LogItem { pub const Trust: Self = Self::ClearUntrusted; }
    RecoveryError { pub const NoPromise: Self = Self::NoAcceptedEpoch; }
    SnapshotSink { pub fn zxid(&self) -> Zxid { self.name().zxid } }
    Storage {
        pub fn watch_room(&mut self, marks: DiskSpaceMarks) { self.watch_disk_space(marks) }
        pub fn watches_room(&self) -> bool { self.watches_disk_space() }
        pub fn is_out_of_room(&self) -> bool { self.may_have_reached_reserve() }
        pub fn is_reserve_going(&self) -> bool { self.may_have_used_half_of_reserve() }
        pub fn room(&self) -> DiskSpace { self.disk_space() }
        pub fn judge_room(&mut self, spaces: &Spaces, bytes: u64) -> DiskSpace { self.judge_disk_space(spaces, bytes) }
        pub fn snapshot_has_room(&self) -> bool { self.can_take_snapshot_bytes() }
    }
    OwnerKind {
        pub const Nobody: Self = Self::Persistent;
        pub fn Session(session: SessionId) -> Self { Self::Ephemeral(session) }
    }
    Tree { pub fn cursor_border(&self, id: CursorId) -> Option<ImagePoint> { self.image_point(id) } }
    Action { pub fn BarrierPassed(number: u64) -> Self { Self::LeadershipConfirmed(number) } }
    Input {
        pub fn ElectionGone(peer: Sid) -> Self { Self::ElectionUnreachable(peer) }
        pub fn Room(space: DiskSpace) -> Self { Self::DiskSpace(space) }
    }
    Majority { pub fn new(voters: BTreeSet<Sid>) -> Self { Self::of([voters]) } }
    Zab {
        pub fn room(&self) -> DiskSpace { self.disk_space() }
        pub fn is_away(&self) -> bool { self.is_backing_off() }
        pub fn reign(&self) -> Option<Epoch> { self.leading_epoch() }
        pub fn reserve_is_going(&mut self, now: Millis, out: &mut Vec<Action>) { self.on_reserve_shrinking(now, out) }
        pub fn end_of_counter(&mut self, now: Millis, out: &mut Vec<Action>) { self.end_epoch(now, out) }
        pub fn barrier(&mut self, now: Millis, out: &mut Vec<Action>) -> Option<u64> { self.check_leadership(now, out) }
        pub fn send_away(&mut self, now: Millis, link: LinkId, why: &str, out: &mut Vec<Action>) {
            self.disconnect_learner(now, link, why, out)
        }
    }
}
