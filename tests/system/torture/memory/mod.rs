//! Servers under a memory limit that the kernel enforces: a cgroup where the machine allows one, or else an rlimit.

mod cgroup_v2;
mod containers;
mod limited;
mod mixes;
mod other_users;
mod stalled_clients;
mod undersized;
mod workload;
