//! Runs a ZooKeeper server: its sockets, files, threads and clocks. All decisions are made in `zkctl-core`.
//!
//! [`serve`] runs a server in this process. [`Database`] reads files on which no server runs.
//!
//! | folder | owns |
//! |---|---|
//! | `startup`, `container` | what comes before the main loop: configuration, JAAS file, recovery, signals |
//! | `hot_loop` | the main loop and its two threads |
//! | `io_threads` | the threads that take clients off the main loop |
//! | `net` | host names and listening ports |
//! | `connections` | open sockets and their output |
//! | `tls`, `kerberos` | keys, handshakes and GSSAPI calls, with their threads |
//! | `disk` | the data directories |
//! | `admin`, `http` | the control socket, the admin port and the metrics port |
//! | `shadow` | the link and the watchdog of `zkctl shadow` |

mod admin;
mod clock;
mod connections;
pub mod container;
mod disk;
mod failure;
mod file_system;
#[cfg(test)]
mod fixtures;
mod hot_loop;
mod http;
mod io_threads;
mod kerberos;
mod logging;
mod net;
mod own_binary;
mod preflight;
mod serve;
pub mod shadow;
mod startup;
mod threading;
mod tls;

pub use disk::database::{Database, Until};
pub use disk::member_files::Record;
pub use failure::{ServeFailure, exit_code};
pub use logging::{Severity, log_line, logs_json};
pub use net::ready_lines::enable_ready_lines;
pub use own_binary::own_binary;
pub use preflight::preflight;
pub use serve::{serve, serve_throwaway};
pub use startup::ServeOptions;
pub use startup::{allocator::fit_allocator, raise_file_limit, signals::is_ignored};
