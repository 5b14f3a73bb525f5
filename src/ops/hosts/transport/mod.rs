//! Reaches hosts over the user's own ssh, or locally: gathers facts, calls the agent, uploads binaries and holds locks.
//!
//! The transport quotes every argument. Scripts are `.sh` files, and take values as positional parameters.

mod agents;
mod askpass;
mod audit_log;
pub(crate) mod binaries;
mod client;
mod connection;
mod fleet;
mod heartbeat;
mod keyring;
mod lock;
mod login;
mod login_log;
mod plain_facts;
mod release_archive;
mod shell;
mod ssh;
mod ssh_config;
mod ssh_errors;
mod ssh_includes;
mod sudo;
mod survey;
mod tunnel;
mod upload;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

pub use super::command::Output;
#[cfg(test)]
pub(crate) use super::command::run_here;
pub(crate) use super::command::{Command, Input};
pub(crate) use super::prelude::{decoded, host_address};
pub use askpass::run_as_helper;
pub use client::{SshClient, Terminal};
pub(crate) use fleet::{FactsTimeout, NoFacts, TakenLock, by_host};
pub use fleet::{Fleet, Found};
#[cfg(test)]
pub(crate) use lock::Hold;
pub(crate) use lock::{HostLock, LockError};
pub(crate) use ssh::Target;
pub(crate) use ssh_config::fits_command_line;
pub(crate) use sudo::fix as sudo_fix;
pub(crate) use tunnel::Tunnel;
pub(crate) use upload::{Program, unoptimized};

use super::agent::protocol::{Answer, HostFacts, ProbeRequest, Request, Response};

/// A boxed future, which keeps `Host` and `Transport` usable as trait objects.
pub type Reply<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A connected host.
pub trait Host: Send + Sync {
    /// Gathers facts. Without an agent it returns fewer.
    fn survey<'a>(&'a self, request: &'a ProbeRequest) -> Reply<'a, Result<HostFacts, String>>;

    /// Sends a request to the agent.
    fn ask<'a>(
        &'a self,
        agent: &'a str,
        request: &'a Request,
        within: Duration,
    ) -> Reply<'a, Result<Response, String>>;

    /// Uploads a binary or archive below `base`.
    fn upload<'a>(&'a self, base: &'a str, program: &'a Program) -> Reply<'a, Result<(), String>>;

    /// Locks the directories of nodes, all or none. A failure comes with the index of its directory.
    fn lock<'a>(
        &'a self,
        dirs: &'a [&'a str],
        who: &'a str,
    ) -> Reply<'a, Result<HostLock, (usize, LockError)>>;

    /// Adds a line to the host's audit log, below `base`.
    fn note<'a>(&'a self, base: &'a str, line: &'a str) -> Reply<'a, Result<(), String>>;

    /// The host's audit log. Empty if there is none.
    fn notes<'a>(&'a self, base: &'a str) -> Reply<'a, Result<String, String>>;

    /// Runs a command.
    fn run(&self, command: Command) -> Reply<'_, Result<Output, String>>;

    /// Whether the connection is still open. ssh closes idle ones.
    fn is_connected(&self) -> Reply<'_, bool>;

    /// Ends the connection, unless something still uses it.
    fn close(self: Arc<Self>) -> Reply<'static, ()>;
}

/// Connects to hosts.
pub trait Transport: Send + Sync {
    /// The host has `within` to accept the connection, unless the inventory sets a timeout for it.
    fn connect<'a>(
        &'a self,
        target: &'a Target,
        within: Option<Duration>,
    ) -> Reply<'a, Result<Arc<dyn Host>, NoFacts>>;

    /// Sends `srvr` to a server directly from this machine.
    fn ask_server<'a>(&'a self, host: &'a str, port: u16, within: Duration) -> Reply<'a, Answer>;

    /// The ssh client that forwards ports for this transport, if it has one.
    fn ssh_client(&self) -> Option<SshClient> {
        None
    }
}
