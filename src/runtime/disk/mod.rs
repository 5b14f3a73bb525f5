//! The files of a server: its directories, its database and its member lists.

pub(crate) mod database;
mod direct_log;
pub(crate) mod directories;
pub(crate) mod fs_disk;
pub(crate) mod member_files;
pub(crate) mod memory_guard;
pub(crate) mod other_servers;
mod read_ahead;
mod safety_copy;
