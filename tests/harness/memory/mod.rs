//! Servers over disks and links in memory, with a clock that the test advances.

pub mod client;
pub mod cluster;
pub mod disk;
pub mod earlier_release;
pub mod scripted_leader;
pub mod settings;
