//! Reaching hosts: gather facts, send the agent a request, copy a program, hold a lock. Over the user's own ssh, on this
//! machine, or simulated in tests.
//!
//! Every argument is quoted by the transport. Scripts are constant and take values as positional parameters.
//! Deliberately absent: what to run when.

mod audit_log;
mod command;
mod fleet;
mod lock;
mod ssh_errors;
mod upload;

mod ssh;
mod ssh_config;
mod survey;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

#[cfg(test)]
pub(crate) use command::run_here;
pub use command::{Command, Input, Output};
pub use fleet::{Fleet, Found, NoFacts, Patience, by_host};
#[cfg(test)]
pub(crate) use lock::Hold;
pub use lock::{HostLock, LockError};
pub use ssh::{OwnSsh, Remote, RemoteError, Target};
pub use upload::{Program, ProgramError};

use super::agent::protocol::{Answer, HostFacts, ProbeRequest, Request, Response};

/// What a host answers, some time later.
pub type Reply<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A host that has been reached.
pub trait Host: Send + Sync {
    /// Gathers facts. Works without an agent too, and says less then.
    fn survey<'a>(&'a self, base: &'a str, request: &'a ProbeRequest)
    -> Reply<'a, Result<HostFacts, String>>;

    /// Sends a request to the agent.
    fn ask<'a>(
        &'a self,
        agent: &'a str,
        request: &'a Request,
        within: Duration,
    ) -> Reply<'a, Result<Response, String>>;

    /// Puts a program below `base`, where the agent and the servers' programs come from.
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

    /// Runs a command of the operator's.
    fn run(&self, command: Command) -> Reply<'_, Result<Output, String>>;

    /// Whether there is still a connection. ssh ends one that was not used for some time.
    fn is_connected(&self) -> Reply<'_, bool>;

    /// Ends the connection, unless something still uses it.
    fn close(self: Arc<Self>) -> Reply<'static, ()>;
}

/// Connects to hosts.
pub trait Transport: Send + Sync {
    /// `within` bounds all of it; without it the time that the inventory allows counts.
    fn connect<'a>(
        &'a self,
        target: &'a Target,
        within: Option<Duration>,
    ) -> Reply<'a, Result<Arc<dyn Host>, String>>;

    /// Asks a server for `srvr` from here, without its host.
    fn ask_server<'a>(&'a self, host: &'a str, port: u16, within: Duration) -> Reply<'a, Answer>;
}
