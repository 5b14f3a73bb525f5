//! One server at a time, event by event: what it answers, writes and keeps when something happens in an unusual order.
//!
//! Servers have disks and links in memory (`harness::memory`). A test may hold back a disk, let a client not read,
//! or be the leader itself (`scripted_leader`).

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(clippy::too_many_lines, reason = "a scenario reads best in one piece")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "measurements are printed")]

use harness::memory::{client, scripted_leader};

mod certificates;
mod client_log;
mod costly_requests;
mod deep_sessions;
mod digests;
mod far_behind;
mod file_copies;
mod formats;
mod full_disk;
mod identities;
mod io_threads;
mod keeper;
mod kerberos;
mod long_answers;
mod long_lists;
mod lost_leader;
mod one_voter;
mod pauses;
mod reconnects;
mod refused_writes;
mod repair;
mod scale;
mod sequence_counters;
mod snapshots;
mod stalled_senders;
mod streamed_answers;
mod undersized_voter;
mod unread_answers;
mod work_per_turn;
