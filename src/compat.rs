//! The names that earlier releases had for what has been renamed or replaced. `exports` puts each at its old path.
//!
//! Old names of methods, associated constants and variants can only be defined in the crate of their type, and are in
//! its `compat.rs`. `tests/releases` checks all of them, and lists what no alias can restore.

#![allow(deprecated, reason = "an old function takes an old type")]

/// Hides and deprecates each item.
macro_rules! old {
    ($($item:item)*) => { $(#[doc(hidden)] #[deprecated(note = "renamed or replaced: see its source")] $item)* };
}

pub(crate) mod format {
    use zkctl_proto::format::files::{SnapshotName, files_to_purge};
    use zkctl_proto::zxid::Zxid;
    old! {
        pub fn snapshot_name(zxid: Zxid) -> String {
            SnapshotName::plain(zxid).to_string()
        }
        pub fn superfluous(snapshots: &[(Zxid, bool)], logs: &[Zxid], retain: usize) -> (Vec<Zxid>, Vec<Zxid>) {
            let named: Vec<_> = snapshots.iter().map(|&(zxid, whole)| (SnapshotName::plain(zxid), whole)).collect();
            let (snapshots, logs) = files_to_purge(&named, logs, retain);
            (snapshots.iter().map(|name| name.zxid).collect(), logs)
        }
    }
}

pub(crate) mod client {
    old! { pub use zkctl_client::ErrorCode as Code; }
}

pub(crate) mod wire {
    old! { pub type Open = zkctl_proto::wire::frame::OpenFrame; }
}

pub(crate) mod limits {
    use zkctl_proto::limits;
    old! {
        pub const ELECTION_SILENT_MAX: usize = limits::ELECTION_WITHOUT_HELLO_MAX;
        pub const SNAPSHOT_LOG_MAX: u64 = 1 << 30;
        pub const PEER_OUT_BYTES_PAUSE: usize = limits::SNAP_AHEAD_BYTES;
        pub const ROOM_BYTES_MIN: u64 = limits::DISK_SPACE_BYTES_MIN;
        pub const ROOM_EVERY_MS: u64 = limits::DISK_SPACE_EVERY_MS;
        pub const ROOM_HARD_BYTES: u64 = limits::DISK_SPACE_HARD_BYTES;
        pub const ROOM_HARD_SHARE: u64 = limits::DISK_SPACE_HARD_SHARE;
        pub const ROOM_SEGMENT_BLOCK: u64 = limits::DISK_SPACE_SEGMENT_BLOCK;
        pub const ROOM_SEGMENT_PART: u64 = limits::DISK_SPACE_SEGMENT_PART;
        pub const ROOM_SOFT_SHARE: u64 = limits::DISK_SPACE_SOFT_SHARE;
        pub const ROOM_YIELD_MS: u64 = limits::DISK_SPACE_YIELD_MS;
        /// Apache ZooKeeper's default of `snapCount`.
        pub const SNAP_COUNT: u64 = 100_000;
    }
}

pub(crate) mod auth {
    use zkctl_proto::wire::acl::AclList;
    use zkctl_proto::wire::quorum::AuthInfo;
    old! {
        pub use zkctl_core::auth::may_read as may_hear;
        pub fn check_cost(acl: AclList<'_>, identities: &[AuthInfo]) -> usize {
            (acl.len() * (32 + identities.len())).saturating_sub(1024)
        }
        pub fn user_of(identity: &AuthInfo) -> &str {
            zkctl_core::auth::AuthRules::default().user_of(identity)
        }
    }
}

pub(crate) mod pipeline {
    pub type Reads<'a, W = zkctl_core::tree::WatchTable> = zkctl_core::pipeline::Reads<'a, W>;
}

pub(crate) mod server {
    old! { pub type PeerAddress = zkctl_proto::config::PeerAddress; }
}

pub(crate) mod session {
    use zkctl_core::session::password;
    old! {
        pub use password::of_original as of;
        pub fn is_right(session: zkctl_proto::ids::SessionId, given: &[u8]) -> bool {
            password::Passwords::default().is_valid(session, given)
        }
    }
}

pub(crate) mod storage {
    old! { pub type RoomMarks = zkctl_core::storage::DiskSpaceMarks; }
}

pub(crate) mod tree {
    old! {
        pub type Border = zkctl_core::tree::ImagePoint;
        pub use zkctl_core::tree::{is_outside_digest as is_hidden, path::is_undeletable as is_special};
    }
}

pub(crate) mod zab {
    old! { pub use zkctl_core::zab::{DatabaseState as Trust, DiskSpace as Room}; }
}

pub(crate) mod page {
    old! { pub use zkctl_reports::exit::{DEGRADED as EXIT_DEGRADED, NO_QUORUM as EXIT_NO_QUORUM, UNKNOWN as EXIT_UNKNOWN}; }
}

pub(crate) mod check {
    old! { pub use zkctl_ops::features::check::CheckedDirectory as Place; }
}

pub(crate) mod import {
    old! { pub use zkctl_ops::features::import::ServerDirectory as Place; }
}

pub(crate) mod transport {
    old! { pub use zkctl_ops::hosts::transport::{FactsTimeout as Patience, Program as Release, ProgramError as ReleaseError}; }
}

pub(crate) mod run {
    old! {
        pub use zkctl_ops::compat::execute::Executor as Runner;
        pub fn title(step: &zkctl_ops::planner::view::Step) -> String {
            step.title()
        }
    }
}

pub(crate) mod plan {
    use zkctl_ops::compat::facts::NodeView;
    use zkctl_ops::hosts::facts::Service;
    use zkctl_ops::inventory::Ensemble;
    use zkctl_ops::planner::view::{Plan, Step};
    use zkctl_ops::planner::{control, goal};
    old! {
        pub use control::Verb;
        pub type Goal = goal::Goal;
        pub type Permits = goal::AllowedChanges;
        pub type ControlPlan = Plan;
        pub type ControlStep = Step;
        pub use zkctl_ops::compat::facts::acknowledges_writes as serves_writes;
        pub fn member_list(ensemble: &Ensemble) -> zkctl_proto::config::MemberList {
            ensemble.members()
        }
        pub fn under_systemd(view: &NodeView) -> bool {
            view.under_systemd()
        }
        pub fn is_led(views: &[NodeView]) -> bool {
            serves_writes(views) || views.iter().any(|view| matches!(view.service(), Service::As(_)))
        }
        pub fn is_doubtful(ensemble: &Ensemble, views: &[NodeView]) -> bool {
            let list = ensemble.members();
            let votes = |view: &&NodeView| view.is_running() && list.get(view.node.sid).is_some_and(|m| m.votes());
            !serves_writes(views) && views.iter().filter(votes).count() >= list.majority()
        }
    }
}

pub(crate) mod verbs {
    use zkctl_ops::base::failure::Failure;
    use zkctl_ops::features::{Context, ConvergeOptions, MemberChange, NewMember, Outcome, change_members};
    use zkctl_proto::config::Role;
    old! {
        pub use zkctl_ops::features::NodeReply as Said;
        pub type ControlOutcome = Outcome;
        #[derive(Clone, Debug, Default)]
        pub struct AddObserver {
            pub name: String,
            pub host: Option<String>,
            pub address: Option<String>,
            pub id: Option<i64>,
            pub ports: Option<[u16; 3]>,
        }
        pub async fn add_observer(context: &Context, options: &ConvergeOptions, wanted: &AddObserver) -> Result<Outcome, Failure> {
            let (AddObserver { name, host, address, id, ports }, role) = (wanted.clone(), Role::Observer);
            let ports = ports.map_or([None; 3], |ports| ports.map(Some));
            let change = match host {
                Some(host) => MemberChange::Add { new: NewMember { name, host, address, engine: None, id, ports }, role },
                None => MemberChange::Convert { name, role },
            };
            change_members(context, options, &change).await
        }
        pub async fn promote(context: &Context, options: &ConvergeOptions, name: &str) -> Result<Outcome, Failure> {
            change_members(context, options, &MemberChange::Convert { name: name.into(), role: Role::Participant }).await
        }
    }
}
