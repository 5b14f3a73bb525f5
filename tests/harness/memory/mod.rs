//! Servers over disks and links in memory, with a clock that the test advances.

pub mod cluster;
pub mod disk;
pub mod settings;
