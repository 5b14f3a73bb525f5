//! Real processes, real faults: power cuts, failing and full disks, corrupt files; and histories of clients under
//! kills, pauses and a broken network, judged.
//!
//! Needs root, for loop devices and mounts, and strace; fails where these are lacking. As in
//! `tests/local`, everything waits for a state, and what an aborted run left behind is ended by the
//! next one. Seeds are fixed; the environment asks for other and longer runs.

mod byte_flips;
mod corruption;
mod disk_faults;
mod disturbances;
mod dns;
mod failover;
mod file_systems;
mod full_disk;
mod histories;
mod memory;
mod multi_address;
mod power;
mod recovery_checks;
mod slow_leader;
mod slow_operations;
