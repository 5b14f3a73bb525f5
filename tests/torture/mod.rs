//! Real processes, real faults: power cuts, failing and full disks, corrupt files; and histories of clients under
//! kills, pauses and a broken network, judged.
//!
//! Needs root, for loop devices and mounts, and strace; fails where these are lacking. As in
//! `tests/processes`, everything waits for a state, and what an aborted run left behind is ended by the
//! next one. Seeds are fixed; the environment asks for other and longer runs.

mod ballast;
mod byte_flips;
mod disk_ensemble;
mod images;
pub(crate) mod name_server;
mod power_switch;
mod recovery_checks;

mod corruption;
mod disk_faults;
mod dns;
mod file_systems;
mod full_disk;
pub(crate) mod histories;
mod multi_address;
mod power;
mod slow_operations;
