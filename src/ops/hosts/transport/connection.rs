//! Starts commands on a host over ssh, within the number of sessions that its sshd allows.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use openssh::Session;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout};

use super::client::SshClient;
use super::login::{LOGIN_NOTICE_DELAY, limit, log_in};
use super::login_log::Phase;
use super::shell::{Mark, Privilege, Process, line, within};
use super::ssh_errors::LoginError;
use super::sudo::Sudo;
use crate::base::support::locked;
use crate::hosts::command::{Command, Output};
use crate::inventory::{Become, Ssh};

/// Maximum concurrent commands per host; further ones wait. By default sshd allows ten sessions on a connection.
pub(super) const COMMANDS_AT_ONCE: usize = 6;
/// The pauses before a refused session is asked for again. sshd counts the last one until its channel has closed.
const PAUSES_AFTER_REFUSAL: [Duration; 3] =
    [Duration::from_millis(20), Duration::from_millis(60), Duration::from_millis(200)];

pub(super) enum Started {
    Running(Box<Process>),
    /// The login shell or sudo ended without running the command.
    Refused(Output),
}

pub(super) struct Connection {
    client: SshClient,
    host: String,
    ssh: Ssh,
    session: Mutex<Arc<Session>>,
    /// Whether sshd has refused a session (`MaxSessions`). From then on, commands run one after the other.
    is_narrow: AtomicBool,
    /// The longest time that the login shell has taken to start; `None` before the first command.
    start_up: Mutex<Option<Duration>>,
    sudo: Option<Sudo>,
}

impl Connection {
    pub(super) async fn open(
        client: &SshClient,
        host: &str,
        ssh: &Ssh,
        within: Option<Duration>,
    ) -> Result<Connection, LoginError> {
        let master = log_in(client, host, ssh, within).await?;
        let sudo = match ssh.become_root {
            Become::Sudo => Some(Sudo::new(client, host, ssh, master.user).await),
            Become::No => None,
        };
        Ok(Connection {
            client: client.clone(),
            host: host.to_owned(),
            ssh: ssh.clone(),
            session: Mutex::new(master.session),
            is_narrow: AtomicBool::new(false),
            start_up: Mutex::default(),
            sudo,
        })
    }

    fn session(&self) -> Arc<Session> {
        Arc::clone(&locked(&self.session))
    }

    pub(super) async fn is_open(&self) -> bool {
        self.session().check().await.is_ok()
    }

    /// Ends the connection, unless a lock still uses it.
    pub(super) async fn close(self) {
        if let Ok(session) =
            Arc::try_unwrap(self.session.into_inner().unwrap_or_else(PoisonError::into_inner))
        {
            let _ = timeout(Duration::from_secs(2), session.close()).await;
        }
    }

    /// Starts a command, and returns it with its share of `slots`. A host that was quick before has about `start_limit` for that.
    pub(super) async fn start<'a>(
        &self,
        slots: &'a Semaphore,
        command: &Command,
        limited: bool,
        start_limit: Duration,
    ) -> Result<(Started, SemaphorePermit<'a>), String> {
        let mut sudo = match &self.sudo {
            Some(sudo) => Some(sudo.turn().await),
            None => None,
        };
        if let Some(output) = sudo.as_ref().and_then(|sudo| sudo.refusal()) {
            return Ok((Started::Refused(output), slots.acquire().await.map_err(|e| e.to_string())?));
        }
        let line = line(command, sudo.as_ref().map_or(Privilege::User, |sudo| sudo.privilege()), limited)?;
        // The first session includes the rest of the login: PAM, the home directory, the start-up files.
        let start_limit = match *locked(&self.start_up) {
            Some(longest) => start_limit + longest * 2,
            None => limit(&self.ssh, None, Phase::LoggingIn),
        };
        let (mut process, slot) = self.open_session(slots, start_limit).await?;
        let begun = Instant::now();
        let first = async {
            process.send(&line).await;
            process.next_mark().await
        };
        let mut mark = within(start_limit, self.with_progress(first)).await?;
        self.record_start_up(begun.elapsed());
        let started = match (mark, &mut sudo) {
            (Some(Mark::Sudo), Some(sudo)) => {
                mark = sudo.pass(&mut process, start_limit).await?;
                match mark {
                    Some(Mark::Begin) => Started::Running(Box::new(process)),
                    _ => Started::Refused(sudo.explain(mark, &process)),
                }
            }
            (Some(_), _) => Started::Running(Box::new(process)),
            (None, _) => Started::Refused(without_shell(within(start_limit, process.not_begun()).await??)),
        };
        Ok((started, slot))
    }

    fn record_start_up(&self, took: Duration) {
        let mut longest = locked(&self.start_up);
        *longest = Some(took).max(*longest);
    }

    async fn with_progress<T>(&self, work: impl Future<Output = T>) -> T {
        tokio::pin!(work);
        if let Ok(done) = timeout(LOGIN_NOTICE_DELAY, &mut work).await {
            return done;
        }
        self.client
            .terminal
            .waiting(&format!("waiting for an answer from {}: starting the login shell", self.host));
        work.await
    }

    /// Opens a session. If a lock or an abandoned command occupies the only one, it logs in again, and goes on with that
    /// connection. The earlier one ends with its session.
    async fn open_session<'a>(
        &self,
        slots: &'a Semaphore,
        start_limit: Duration,
    ) -> Result<(Process, SemaphorePermit<'a>), String> {
        let open = async || within(start_limit, self.with_progress(Process::remote(&self.session()))).await?;
        if !self.is_narrow.load(Ordering::Relaxed) {
            let slot = slots.acquire().await.map_err(|e| e.to_string())?;
            if let Some(process) = open().await? {
                return Ok((process, slot));
            }
            self.is_narrow.store(true, Ordering::Relaxed);
        }
        let all = slots.acquire_many(COMMANDS_AT_ONCE as u32).await.map_err(|e| e.to_string())?;
        for pause in PAUSES_AFTER_REFUSAL {
            if let Some(process) = open().await? {
                return Ok((process, all));
            }
            sleep(pause).await;
        }
        let master = log_in(&self.client, &self.host, &self.ssh, None).await.map_err(|error| error.reason)?;
        *locked(&self.session) = master.session;
        let process =
            open().await?.ok_or("sshd accepts the login, but allows no session there (MaxSessions 0)")?;
        Ok((process, all))
    }
}

/// The result of a command that the login shell did not run. It is a failure, whatever that shell's exit code.
fn without_shell(output: Output) -> Output {
    let said =
        [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text).into_owned()).join("\n");
    let last = said.lines().map(str::trim).rfind(|line| !line.is_empty()).unwrap_or("it printed nothing");
    let why = format!("the login shell ended without running the command: {last}\n");
    Output { code: output.code.map(|code| code.max(1)), stdout: Vec::new(), stderr: why.into_bytes() }
}
