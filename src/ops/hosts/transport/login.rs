//! Logs in to a host: starts ssh as a master connection, answers its prompts, and attaches to it.
//!
//! A dead host is told from a slow one by ssh's debug output. Only the wait for a host to accept the connection is short.

use std::io::BufRead as _;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openssh::Session;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, ChildStderr, Command};
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::askpass::{Prompt, Prompts};
use super::client::SshClient;
use super::keyring::{Attempt, Topic};
use super::login_log::{LoginLog, Phase};
use super::ssh_config::{Proxy, Settings, private_dir};
use super::ssh_errors::{FailedLogin, LoginError};
use crate::base::support::locked;
use crate::inventory::Ssh;

/// Default timeout for a host to accept the connection, and the least one behind a jump host, which also resolves the name.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout where ssh does not show whether the host has accepted the connection.
const APPROACH_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for each stage of a login after the host has accepted the connection.
const LOGIN_STAGE_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for sshd's first line if the caller is in a hurry: the kernel of a hung host still accepts connections.
const GREETING_TIMEOUT: Duration = Duration::from_secs(3);
/// After this long, the operator is told that a login is being waited for.
pub(super) const LOGIN_NOTICE_DELAY: Duration = Duration::from_millis(1500);
/// Concurrent logins to a jump host. From ten on, sshd drops some (`MaxStartups`).
const JUMP_HOST_LOGINS_MAX: usize = 6;
/// The pauses before a connection that sshd has dropped is tried again.
const PAUSES_AFTER_DROP: [Duration; 3] =
    [Duration::from_millis(200), Duration::from_millis(600), Duration::from_millis(1500)];
/// How long a host that has refused a key is not tried again. Repeated failures get this machine banned.
const DENIAL_RETRY_DELAY: Duration = Duration::from_secs(60);
/// How long the failure of a jump host stands for all hosts behind it.
const JUMP_HOST_RETRY_DELAY: Duration = Duration::from_secs(1);

/// A master connection. It ends when the last `Session` is dropped, or after two idle minutes.
pub(super) struct Master {
    pub(super) session: Arc<Session>,
    /// The user that has logged in.
    pub(super) user: String,
    /// How the host answered the last request to open a channel.
    pub(super) channels: watch::Receiver<Result<(), String>>,
}

/// A failed login that is not repeated for a while: its error, and until when it stands (`None`: permanently).
#[derive(Default)]
pub(super) struct RecentFailure(Mutex<Option<(LoginError, Option<Instant>)>>);

impl RecentFailure {
    fn check(&self) -> Result<(), LoginError> {
        match &*locked(&self.0) {
            Some((why, until)) if until.is_none_or(|until| Instant::now() < until) => Err(why.clone()),
            _ => Ok(()),
        }
    }

    fn set(&self, why: &LoginError, time: Option<Duration>) {
        *locked(&self.0) = Some((why.clone(), time.map(|time| Instant::now() + time)));
    }
}

/// A jump host. The first login there goes alone, so that a wrong key is one failure and not one for each host behind it.
pub(super) struct JumpHostGate {
    turns: Semaphore,
    is_open: AtomicBool,
    failure: RecentFailure,
}

impl Default for JumpHostGate {
    fn default() -> JumpHostGate {
        JumpHostGate {
            turns: Semaphore::new(1),
            is_open: AtomicBool::new(false),
            failure: RecentFailure::default(),
        }
    }
}

impl JumpHostGate {
    fn open(&self) {
        if !self.is_open.swap(true, Ordering::Relaxed) {
            self.turns.add_permits(JUMP_HOST_LOGINS_MAX - 1);
        }
    }
}

/// The timeout of a phase. The inventory's `connect_timeout` overrides the caller's `within`, and extends the others.
pub(super) fn limit(ssh: &Ssh, within: Option<Duration>, phase: Phase) -> Duration {
    let given = ssh.connect_timeout_s.map(|seconds| Duration::from_secs(seconds.into()));
    match phase {
        Phase::Dialing => given.or(within).unwrap_or(ACCEPT_TIMEOUT),
        Phase::Relaying => given.unwrap_or(ACCEPT_TIMEOUT),
        Phase::Approaching => given.unwrap_or_default().max(APPROACH_TIMEOUT),
        Phase::LoggingIn => given.unwrap_or_default().max(LOGIN_STAGE_TIMEOUT),
    }
}

/// Logs in. The host has `within` to accept the connection, unless the inventory sets a timeout for it.
pub(super) async fn log_in(
    client: &SshClient,
    host: &str,
    ssh: &Ssh,
    within: Option<Duration>,
) -> Result<Master, LoginError> {
    let refusal = client.memory.refused_logins.get((host.to_owned(), ssh.clone()));
    refusal.check()?;
    let settings = timeout(LOGIN_STAGE_TIMEOUT, Settings::of(client, host, ssh)).await;
    let mut settings = settings
        .map_err(|_| "`ssh -G` does not finish; does a `Match exec` in your ssh configuration hang?")??;
    let gate = settings.host.proxy.as_ref().map(|proxy| {
        let (Proxy::Jump(text) | Proxy::Command(text)) = proxy;
        let gate = client.memory.gates.get((text.clone(), ssh.clone()));
        // Whether a ProxyCommand fails for itself or for the host behind it cannot be seen.
        if matches!(proxy, Proxy::Command(_)) {
            gate.open();
        }
        gate
    });
    let mut turn = None;
    let mut pauses = PAUSES_AFTER_DROP.into_iter();
    loop {
        if let Some(gate) = &gate {
            if turn.is_none() {
                turn = gate.turns.acquire().await.ok().map(|permit| (&**gate, permit));
            }
            gate.failure.check()?;
        }
        let mut login = Login {
            client,
            host,
            ssh,
            settings: &settings,
            within,
            log: LoginLog::default(),
            attempt: None,
            has_asked_for_password: false,
            has_asked_about_key: false,
            was_signalled: false,
        };
        let why = match login.run(&mut turn).await {
            Ok(master) => return Ok(master),
            Err(why) => why,
        };
        let Login { log, has_asked_for_password, has_asked_about_key, was_signalled, .. } = login;
        let has_declined_key = has_asked_about_key && log.has("Host key verification failed");
        if log.unknown_host().is_some() && settings.admit_new(&log.host) {
            continue;
        }
        if (log.is_dropped() || was_signalled)
            && let Some(pause) = pauses.next()
        {
            sleep(pause).await;
            continue;
        }
        let at_gate = turn.as_ref().filter(|_| log.has_dialed).map(|(gate, _)| &gate.failure);
        // The operator is asked neither for a password nor about a host key again.
        if (has_asked_for_password && !log.host.is_empty()) || has_declined_key {
            at_gate.unwrap_or(&refusal).set(&why, None);
        } else if log.is_denied() {
            at_gate.unwrap_or(&refusal).set(&why, Some(DENIAL_RETRY_DELAY));
        } else if let Some(refusal) = at_gate {
            refusal.set(&why, Some(JUMP_HOST_RETRY_DELAY));
        }
        return Err(why);
    }
}

/// A login's turn at its jump host, until that has let it pass.
type JumpHostTurn<'a> = Option<(&'a JumpHostGate, SemaphorePermit<'a>)>;

/// One run of ssh.
struct Login<'a> {
    client: &'a SshClient,
    host: &'a str,
    ssh: &'a Ssh,
    settings: &'a Settings<'a>,
    within: Option<Duration>,
    log: LoginLog,
    /// The secret that was sent last, until it is known whether it was right.
    attempt: Option<Attempt>,
    /// Whether the host that is being logged in to has asked.
    has_asked_for_password: bool,
    /// Whether ssh has asked about the key of the host that is being logged in to.
    has_asked_about_key: bool,
    /// Whether ssh was terminated before it began, as by a Ctrl-C that reached it in zkctl's process group.
    was_signalled: bool,
}

/// Terminates ssh and its jump hosts when a login fails or is abandoned.
struct ProcessGroup(Option<Pid>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(pid) = self.0 {
            let _ = kill_process_group(pid, Signal::TERM);
        }
    }
}

impl Login<'_> {
    async fn run(&mut self, turn: &mut JumpHostTurn<'_>) -> Result<Master, LoginError> {
        let unstarted = |error: std::io::Error| format!("ssh cannot be started: {error}");
        let dir = private_dir()?;
        // In its own process group, a jump host's ssh outlives the Ctrl-C that lets a step finish.
        let (mut ssh, prompts) = match self.client.terminal.helper() {
            Some(helper) => Prompts::ssh(&helper, dir.path())
                .map(|(ssh, prompts)| (ssh, Some(prompts)))
                .map_err(unstarted)?,
            None => {
                let mut ssh = Command::new("ssh");
                ssh.process_group(0);
                (ssh, None)
            }
        };
        ssh.args(self.settings.master(dir.path())?).kill_on_drop(true);
        let mut child = ssh
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(unstarted)?;
        let mut group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)));
        let mut stderr = BufReader::new(child.stderr.take().ok_or("ssh has no standard error")?);
        let followed = self.follow(&mut child, &mut stderr, prompts.as_ref(), turn).await;
        let attempt = self.attempt.take();
        followed?;
        group.0 = None;
        attempt.into_iter().for_each(Attempt::accepted);
        if self.log.has("Failed to add the host to the list of known hosts") {
            self.client
                .terminal
                .warn("ssh cannot write its known_hosts file, so a changed host key would go unnoticed");
        }
        let session = Arc::new(Session::new_native_mux(dir));
        let channels = watch_channels(stderr.into_inner()).map_err(unstarted)?;
        Ok(Master { session, user: self.settings.host.user.clone(), channels })
    }

    /// Follows ssh until it has gone into the background.
    async fn follow(
        &mut self,
        child: &mut Child,
        stderr: &mut BufReader<ChildStderr>,
        prompts: Option<&Prompts>,
        turn: &mut JumpHostTurn<'_>,
    ) -> Result<(), LoginError> {
        let mut lines = stderr.split(b'\n');
        let (mut advanced, mut slow, mut is_open) =
            (Instant::now(), Some(Instant::now() + LOGIN_NOTICE_DELAY), true);
        let status = loop {
            let limit = match self.within {
                Some(_) if self.log.phase == Phase::LoggingIn && self.log.host.is_empty() => {
                    limit(self.ssh, Some(GREETING_TIMEOUT), Phase::Dialing)
                }
                within => limit(self.ssh, within, self.log.phase),
            };
            // Output comes first: on a busy machine it may have waited for longer than the timeout.
            tokio::select! {
                biased;
                line = lines.next_segment(), if is_open => match line {
                    Ok(Some(line)) if self.read(&line, turn) => advanced = Instant::now(),
                    Ok(Some(_)) => {}
                    _ => is_open = false,
                },
                status = child.wait() => break status.map_err(|e| e.to_string())?,
                Ok(helper) = Prompts::accept(prompts) => {
                    if let Ok(prompt) = Prompt::read(helper).await {
                        self.answer(prompt).await?;
                    }
                    advanced = Instant::now();
                    slow = slow.map(|_| advanced + LOGIN_NOTICE_DELAY);
                }
                () = sleep_until(slow.unwrap_or(advanced)), if slow.is_some() && self.log.phase != Phase::Dialing => {
                    slow = None;
                    self.client.terminal.waiting(&format!("waiting for an answer from {}: logging in", self.host));
                }
                () = sleep_until(advanced + limit) => return Err(self.failed().silence(limit)),
            }
        };
        if status.success() {
            return Ok(());
        }
        // A jump host's ssh may keep the pipe open.
        while let Ok(Ok(Some(line))) = timeout(Duration::from_millis(200), lines.next_segment()).await {
            self.read(&line, turn);
        }
        self.was_signalled = status.code().is_none() && !self.log.has_dialed;
        Err(self.failed().explain().into())
    }

    /// Reads a line of ssh's output. Returns whether the login has advanced.
    fn read(&mut self, line: &[u8], turn: &mut JumpHostTurn<'_>) -> bool {
        let passed = self.log.passed;
        let has_advanced = self.log.read(&String::from_utf8_lossy(line));
        if self.log.passed > passed {
            self.attempt.take().into_iter().for_each(Attempt::accepted);
            (self.has_asked_for_password, self.has_asked_about_key) = (false, false);
        }
        if self.log.passed > 0 || self.log.shares_master {
            turn.take().into_iter().for_each(|(gate, _)| gate.open());
        }
        has_advanced
    }

    async fn answer(&mut self, prompt: Prompt) -> Result<(), String> {
        let terminal = &*self.client.terminal;
        if prompt.is_notice {
            terminal.note(&prompt.text);
            prompt.answer("").await;
            return Ok(());
        }
        let (user, host) = (self.log.user.clone(), self.log.host.clone());
        // After an answer such as `y`, ssh asks about the same host key in other words.
        let is_repeated = !self.log.server_prompts && prompt.text.starts_with("Please type 'yes'");
        let topic = match &self.attempt {
            Some(attempt) if is_repeated => Some(attempt.topic.clone()),
            _ => topic(&prompt.text, &self.log, &self.settings.host.host),
        };
        // ssh repeats a prompt after a wrong answer, so another prompt confirms the last one.
        if let Some(attempt) = self.attempt.take_if(|attempt| Some(&attempt.topic) != topic.as_ref())
            && !attempt.is_last_try()
        {
            attempt.accepted();
        }
        let is_local = matches!(topic, Some(Topic::Local(_)));
        self.has_asked_for_password |= !is_local;
        let text = match &topic {
            Some(Topic::Local(text)) => text.clone(),
            Some(_) => format!("ssh password for {user}@{host}: "),
            None if prompt.text.starts_with('(') => prompt.text.clone(),
            None => format!("({user}@{host}) {}", prompt.text),
        };
        let is_about_key = is_local && text.contains("(yes/no");
        self.has_asked_about_key |= is_about_key;
        let answer = match topic {
            Some(topic) => {
                let attempt =
                    self.attempt.get_or_insert_with(|| self.client.memory.keyring.attempt(topic, &host));
                attempt.next(terminal, &text, is_about_key).await
            }
            None => terminal.ask(&text, false).await,
        };
        if answer.is_none() {
            self.attempt = None;
            if !is_local {
                return Err(format!("the login was refused: no valid password was given for {user}@{host}"));
            }
        }
        // Without a passphrase, ssh goes on to the next key. Without a `yes`, it refuses an unknown host.
        prompt.answer(&answer.unwrap_or_default()).await;
        Ok(())
    }

    fn failed(&self) -> FailedLogin<'_> {
        FailedLogin {
            host: &self.settings.host.host,
            ssh: self.ssh,
            log: &self.log,
            can_ask: self.client.terminal.helper().is_some(),
            sent_password: self.has_asked_for_password,
        }
    }
}

/// What a prompt asks for on the way to `target`. `None` if the answer must not be used again, such as a one-time code.
fn topic(prompt: &str, log: &LoginLog, target: &str) -> Option<Topic> {
    let lower = prompt.trim().to_lowercase();
    let question =
        lower.strip_prefix('(').and_then(|rest| rest.split_once(") ")).map_or(&*lower, |(_, rest)| rest);
    if question == "password:" || question.starts_with("password for ") || question.ends_with("'s password:")
    {
        let jump = Some(log.host.clone()).filter(|host| host != target);
        return Some(Topic::Login { user: log.user.clone(), jump });
    }
    let local = ["Enter passphrase for ", "Enter PIN for ", "The authenticity of host ", "Warning: the "];
    (!log.server_prompts && local.iter().any(|start| prompt.starts_with(start)))
        .then(|| Topic::Local(prompt.to_owned()))
}

/// Drains the output of a master connection, which would block on a full pipe. A thread does that, because the connection may
/// outlive the runtime that opened it.
fn watch_channels(stderr: ChildStderr) -> std::io::Result<watch::Receiver<Result<(), String>>> {
    let (sender, receiver) = watch::channel(Ok(()));
    let lines = std::io::BufReader::new(std::fs::File::from(stderr.into_owned_fd()?)).split(b'\n');
    std::thread::Builder::new().name("ssh-output".into()).spawn(move || {
        for line in lines.map_while(Result::ok) {
            let line = String::from_utf8_lossy(&line);
            if let Some((_, why)) = line.split_once(": open failed: ") {
                let _ = sender.send(Err(why.replace(char::is_control, "")));
            } else if line.contains(": open confirm") {
                let _ = sender.send(Ok(()));
            }
        }
    })?;
    Ok(receiver)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_wait_for_a_host_to_accept_is_short() {
        let limits = |given, within: Option<u64>| {
            let ssh = Ssh { connect_timeout_s: given, ..Ssh::default() };
            let phases = [Phase::Dialing, Phase::Relaying, Phase::Approaching, Phase::LoggingIn];
            phases.map(|phase| limit(&ssh, within.map(Duration::from_secs), phase).as_secs())
        };
        assert_eq!(limits(None, None), [5, 5, 15, 30]);
        assert_eq!(limits(None, Some(2)), [2, 5, 15, 30]);
        assert_eq!(limits(Some(1), Some(2)), [1, 1, 15, 30]);
        assert_eq!(limits(Some(90), Some(2)), [90; 4]);
    }

    #[test]
    fn a_secret_is_reused_only_for_its_own_purpose() {
        let of = |host: &str, method: &str, prompt: &str| {
            let log = format!(
                "debug1: Authenticating to {host}:22 as 'me'\ndebug1: Next authentication method: {method}"
            );
            topic(prompt, &LoginLog::of(&log), "zk1")
        };
        let login =
            |jump: Option<&str>| Some(Topic::Login { user: "me".into(), jump: jump.map(str::to_owned) });
        let (server, key) = ("keyboard-interactive", "Enter passphrase for key '/k': ");
        assert_eq!(of("zk1", "password", "me@zk1's password: "), login(None));
        assert_eq!(of("zk1", server, "(me@zk1) Password: "), login(None));
        assert_eq!(of("gate", server, "Password: "), login(Some("gate")));
        assert_eq!(of("zk1", "publickey", key), Some(Topic::Local(key.into())));
        for prompt in [key, "Verification code: ", "(me@zk1) New password: ", "One-time password: "] {
            assert_eq!(of("zk1", server, prompt), None, "{prompt}");
        }
    }
}
