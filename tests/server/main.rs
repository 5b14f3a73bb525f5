//! One server at a time, event by event: what it answers, writes and keeps when something happens in an unusual order.
//!
//! Servers have disks and links in memory (`tests/common/stage.rs`). A test may hold back a disk, let a client not read,
//! or be the leader itself (`leader.rs`).

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(dead_code, reason = "the stage and the simulator's disk can do more")]

#[path = "../sim/disk.rs"]
mod disk;
#[path = "../common/settings.rs"]
mod settings;
#[path = "../common/stage.rs"]
mod stage;

mod client;
mod leader;

mod certificates;
mod digests;
mod far_behind;
mod fronts;
mod full_disk;
mod long_answers;
mod lost_leader;
mod one_voter;
mod pauses;
mod refused_writes;
mod returning;
mod snapshots;
mod turns;
mod unread_answers;
