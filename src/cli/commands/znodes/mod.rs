//! The commands for single znodes. Unlike `shell`, which copies zkCli.sh, they are made for scripts and pipes.

mod parents;
mod read;
mod session;
mod value;
mod watch;
mod write;

pub(super) use read::{Get, Ls};
pub(super) use watch::Watch;
pub(super) use write::{Create, Delete, Set};
