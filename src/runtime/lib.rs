//! Runs a ZooKeeper server: its sockets, files, threads and clocks. All decisions are made in `zkctl-core`.
//!
//! [`serve`] runs a server in this process. [`Database`] reads files on which no server runs.

mod accounts;
mod addresses;
mod alarm;
mod audit_log;
mod cgroup;
#[doc(hidden)]
pub mod container;
mod control_socket;
mod database;
mod direct_log;
mod directories;
mod exemptions;
mod facts;
mod failure;
mod file_system;
#[cfg(test)]
mod fixtures;
mod fronts;
mod fs_disk;
mod history;
mod hot_loop;
mod http;
mod inspector;
mod kerberos;
mod listeners;
mod logging;
mod mailbox;
mod member_files;
mod oracle;
mod outbox;
mod output_budget;
mod peer_names;
mod ports;
mod preflight;
mod read_ahead;
mod relocation;
mod serve;
mod signals;
mod sockets;
mod startup;
mod streams;
mod sync;
mod threads;
mod tls;
mod top;

pub use database::{Database, Until};
pub use failure::{ServeFailure, exit_code};
#[doc(hidden)]
pub use logging::{Severity, log_line, logs_json};
pub use member_files::Record;
#[doc(hidden)]
pub use preflight::{Preflight, preflight};
pub use serve::serve;
pub use startup::ServeOptions;
#[doc(hidden)]
pub use startup::raise_file_limit;
