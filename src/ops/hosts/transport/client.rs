//! The user's own ssh client as a transport, and what its logins share: passwords, refusals, and turns at jump hosts.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::OnceCell;

use super::fleet::NoFacts;
use super::keyring::Keyring;
use super::login::{JumpHostGate, RecentFailure};
use super::ssh::{Remote, Target};
use super::{Host, Reply, Transport};
use crate::base::support::locked;
use crate::hosts::agent::ask;
use crate::hosts::agent::protocol::Answer;
use crate::inventory::Ssh;

/// The operator's side of a login: messages and prompts.
pub trait Terminal: Send + Sync {
    /// Shows progress.
    fn note(&self, text: &str);

    /// Says what a login is waiting for. That is of no interest once the wait is over.
    fn waiting(&self, text: &str) {
        self.note(text);
    }

    fn warn(&self, text: &str);

    /// The binary that ssh runs for its prompts, whose `main` calls `run_as_helper`. `None` if the operator cannot be asked.
    fn helper(&self) -> Option<PathBuf>;

    /// Asks for one line. `None` if there is no answer.
    fn ask<'a>(&'a self, prompt: &'a str, echo: bool) -> Reply<'a, Option<String>>;
}

/// Shows and asks nothing.
struct NoTerminal;

impl Terminal for NoTerminal {
    fn note(&self, _: &str) {}

    fn warn(&self, _: &str) {}

    fn helper(&self) -> Option<PathBuf> {
        None
    }

    fn ask<'a>(&'a self, _: &'a str, _: bool) -> Reply<'a, Option<String>> {
        Box::pin(async { None })
    }
}

/// Values that are created when their key is first used.
pub(super) struct Table<K, V>(Mutex<BTreeMap<K, Arc<V>>>);

impl<K, V> Default for Table<K, V> {
    fn default() -> Table<K, V> {
        Table(Mutex::default())
    }
}

impl<K: Ord, V: Default> Table<K, V> {
    pub(super) fn get(&self, key: K) -> Arc<V> {
        Arc::clone(locked(&self.0).entry(key).or_default())
    }
}

/// What outlasts a connection. `ui` and `status --watch` connect again and again.
#[derive(Default)]
pub(super) struct LoginMemory {
    pub(super) keyring: Keyring,
    /// Whether this machine's ssh knows `StrictHostKeyChecking accept-new`.
    pub(super) has_accept_new: OnceCell<bool>,
    /// By ProxyJump or ProxyCommand.
    pub(super) gates: Table<(String, Ssh), JumpHostGate>,
    /// By host.
    pub(super) refused_logins: Table<(String, Ssh), RecentFailure>,
    /// Why sudo cannot be used, by host.
    pub(super) refused_sudo: Table<(String, Ssh), OnceCell<String>>,
    /// By the value of `ssh.become_password`.
    pub(super) sudo_passwords: Table<String, OnceCell<Result<String, String>>>,
}

/// The transport that uses the user's own ssh client and configuration, and asks for each password once.
#[derive(Clone)]
pub struct SshClient {
    pub(super) terminal: Arc<dyn Terminal>,
    pub(super) memory: Arc<LoginMemory>,
}

impl SshClient {
    pub fn new(terminal: Arc<dyn Terminal>) -> SshClient {
        SshClient { terminal, memory: Arc::default() }
    }
}

impl Default for SshClient {
    /// A client that neither prompts nor reports.
    fn default() -> SshClient {
        SshClient::new(Arc::new(NoTerminal))
    }
}

impl Transport for SshClient {
    fn connect<'a>(
        &'a self,
        target: &'a Target,
        within: Option<Duration>,
    ) -> Reply<'a, Result<Arc<dyn Host>, NoFacts>> {
        Box::pin(async move {
            let remote = Remote::connect(self, target, within).await.map_err(|error| {
                let reason = format!("{}: {}", target.name(), error.reason);
                if error.is_slow { NoFacts::Unanswered(reason) } else { NoFacts::Unreachable(reason) }
            })?;
            Ok(Arc::new(remote) as Arc<dyn Host>)
        })
    }

    fn ask_server<'a>(&'a self, host: &'a str, port: u16, within: Duration) -> Reply<'a, Answer> {
        Box::pin(ask(host, port, within))
    }

    fn ssh_client(&self) -> Option<SshClient> {
        Some(self.clone())
    }
}
