//! Runs commands on a host through the user's own ssh, or on this machine.

use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use openssh::{ControlPersist, KnownHosts, Session, SessionBuilder};
use thiserror::Error;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::timeout;

use super::command::{Command, Input, Output};
use super::lock::{Hold, HostLock, LockError};
use super::ssh_config::{self, whole_seconds};
use super::ssh_errors::Attempt;
use super::upload::Program;
use super::{Host, Reply, Transport, audit_log, survey};
use crate::agent::ask;
use crate::agent::protocol::{Answer, HostFacts, ProbeRequest, Request, Response};
use crate::inventory::{self, Become, Ensemble, HostKeys, Node, Ssh};

/// Maximum concurrent commands per host; further ones wait. sshd refuses more than ten sessions on a connection.
const COMMANDS_AT_ONCE: usize = 6;
/// Maximum length of the control socket's directory. A Unix socket path has at most 108 bytes, and ssh adds a suffix.
const CONTROL_DIR_MAX: usize = 80;

/// Default connect timeout, and the timeout of a heartbeat reply.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Extra time for the ssh login after the connect timeout. Not added to a timeout that the caller sets.
const LOGIN_GRACE: Duration = Duration::from_millis(500);
/// Timeout for rerunning ssh to get its error message, however short the connect timeout. With a jump host, the library
/// reports only that the connection was closed.
const EXPLAIN_TIMEOUT: Duration = Duration::from_secs(3);

/// A host and its ssh settings. Nodes with the same target share a connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    Local,
    Ssh(String, Ssh),
}

impl Target {
    pub fn of(ensemble: &Ensemble, node: &Node) -> Target {
        match ensemble.connection {
            inventory::Connection::Local => Target::Local,
            inventory::Connection::Ssh => Target::Ssh(node.host.clone(), node.ssh.clone()),
        }
    }

    /// The host's name for messages.
    pub fn name(&self) -> &str {
        match self {
            Target::Local => "this machine",
            Target::Ssh(host, _) => host,
        }
    }
}

/// Why a host could not be used.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RemoteError {
    /// The connection could not be established.
    #[error("{host}: {reason}")]
    Connect { host: String, reason: String },
    /// The connection broke or timed out.
    #[error("{host}: {reason}")]
    Lost { host: String, reason: String },
}

enum Connection {
    Local,
    Ssh { session: Arc<Session>, sudo: bool, _files: PrivateDir },
}

/// A connected host.
pub struct Remote {
    host: String,
    connection: Connection,
    slots: Semaphore,
}

impl Remote {
    /// Connects. `within` is the timeout unless the inventory sets one for this host.
    pub async fn connect(target: &Target, within: Option<Duration>) -> Result<Remote, RemoteError> {
        let host = target.name().to_owned();
        let slots = Semaphore::new(COMMANDS_AT_ONCE);
        let Target::Ssh(name, ssh) = target else {
            return Ok(Remote { host, connection: Connection::Local, slots });
        };
        let fail = |reason: String| RemoteError::Connect { host: name.clone(), reason };
        let (limit, grace) = limit(ssh, within);
        let files = PrivateDir::new().map_err(|e| fail(format!("no private directory for ssh: {e}")))?;
        let config = ssh_config::write(&files.path, ssh, limit)
            .map_err(|e| fail(format!("writing ssh's configuration: {e}")))?;
        let attempt = Attempt { host: name, ssh, config: &config, limit };
        let builder = builder(ssh, limit, &files.path, &config);
        match timeout(limit + grace, builder.connect_mux(name)).await {
            Ok(Ok(session)) => {
                let sudo = ssh.become_root == Become::Sudo;
                let connection = Connection::Ssh { session: Arc::new(session), sudo, _files: files };
                Ok(Remote { host, connection, slots })
            }
            Ok(Err(error)) => Err(fail(attempt.explain(&error, EXPLAIN_TIMEOUT).await)),
            Err(_) => Err(fail(attempt.silence())),
        }
    }

    /// Runs a command to completion.
    pub async fn run(&self, command: Command) -> Result<Output, RemoteError> {
        let lost = |reason: String| RemoteError::Lost { host: self.host.clone(), reason };
        let _slot = self.slots.acquire().await.map_err(|e| lost(e.to_string()))?;
        // The host enforces the command's timeout; this limit covers a host that stops responding.
        let limit = command.timeout + Duration::from_secs(5);
        let run = async {
            match &self.connection {
                Connection::Local => run_local(&command).await,
                Connection::Ssh { session, sudo, .. } => run_ssh(session, &command, *sudo).await,
            }
        };
        match timeout(limit, run).await {
            Ok(Ok(output)) => Ok(output),
            Ok(Err(reason)) => Err(lost(reason)),
            Err(_) => Err(lost(format!("nothing came back within {} s", limit.as_secs()))),
        }
    }

    /// Starts a command that holds a lock while it receives heartbeats on stdin, and reads its reply line.
    pub(super) async fn hold(&self, command: &Command) -> Result<Held, RemoteError> {
        let lost = |reason: String| RemoteError::Lost { host: self.host.clone(), reason };
        let held = async {
            match &self.connection {
                Connection::Local => hold_local(command).await,
                Connection::Ssh { session, sudo, .. } => hold_ssh(session, command, *sudo).await,
            }
        };
        match timeout(command.timeout, held).await {
            Ok(held) => held.map_err(lost),
            Err(_) => Err(lost(format!("nothing came back within {} s", command.timeout.as_secs()))),
        }
    }
}

impl Host for Remote {
    fn survey<'a>(
        &'a self,
        base: &'a str,
        request: &'a ProbeRequest,
    ) -> Reply<'a, Result<HostFacts, String>> {
        Box::pin(survey::gather(self, base, request))
    }

    fn ask<'a>(
        &'a self,
        agent: &'a str,
        request: &'a Request,
        within: Duration,
    ) -> Reply<'a, Result<Response, String>> {
        Box::pin(async move {
            let body = serde_json::to_vec(request).map_err(|e| e.to_string())?;
            let command = Command::new([agent, "host", "request"]).input(Input::Bytes(body)).timeout(within);
            let output = self.run(command).await.map_err(|e| e.to_string())?;
            // The response is the last line: the host's login scripts may print before it.
            let answer =
                output.stdout.trim_ascii_end().rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
            serde_json::from_slice(answer).map_err(|_| output.said())
        })
    }

    fn upload<'a>(&'a self, base: &'a str, program: &'a Program) -> Reply<'a, Result<(), String>> {
        Box::pin(program.upload(self, base))
    }

    fn lock<'a>(
        &'a self,
        dirs: &'a [&'a str],
        who: &'a str,
    ) -> Reply<'a, Result<HostLock, (usize, LockError)>> {
        Box::pin(HostLock::take(self, dirs, who))
    }

    fn note<'a>(&'a self, base: &'a str, line: &'a str) -> Reply<'a, Result<(), String>> {
        Box::pin(audit_log::append(self, base, line))
    }

    fn notes<'a>(&'a self, base: &'a str) -> Reply<'a, Result<String, String>> {
        Box::pin(audit_log::read(self, base))
    }

    fn run(&self, command: Command) -> Reply<'_, Result<Output, String>> {
        Box::pin(async move { Remote::run(self, command).await.map_err(|e| e.to_string()) })
    }

    fn is_connected(&self) -> Reply<'_, bool> {
        Box::pin(async move {
            match &self.connection {
                Connection::Local => true,
                Connection::Ssh { session, .. } => session.check().await.is_ok(),
            }
        })
    }

    fn close(self: Arc<Self>) -> Reply<'static, ()> {
        Box::pin(async move {
            if let Ok(Remote { connection: Connection::Ssh { session, _files, .. }, .. }) =
                Arc::try_unwrap(self)
                && let Ok(session) = Arc::try_unwrap(session)
            {
                let _ = timeout(Duration::from_secs(2), session.close()).await;
            }
        })
    }
}

/// The transport that uses the user's own ssh client and configuration.
pub struct OwnSsh;

impl Transport for OwnSsh {
    fn connect<'a>(
        &'a self,
        target: &'a Target,
        within: Option<Duration>,
    ) -> Reply<'a, Result<Arc<dyn Host>, String>> {
        Box::pin(async move {
            let remote = Remote::connect(target, within).await.map_err(|e| e.to_string())?;
            Ok(Arc::new(remote) as Arc<dyn Host>)
        })
    }

    fn ask_server<'a>(&'a self, host: &'a str, port: u16, within: Duration) -> Reply<'a, Answer> {
        Box::pin(ask(host, port, within))
    }
}

/// The connect timeout and the extra time for the login. The inventory's timeout overrides the caller's.
fn limit(ssh: &Ssh, within: Option<Duration>) -> (Duration, Duration) {
    match (ssh.connect_timeout_s, within) {
        (Some(seconds), _) => (Duration::from_secs(seconds.into()), LOGIN_GRACE),
        (None, Some(within)) => (within, Duration::ZERO),
        (None, None) => (RESPONSE_TIMEOUT, LOGIN_GRACE),
    }
}

fn builder(ssh: &Ssh, limit: Duration, control: &Path, config: &Path) -> SessionBuilder {
    let mut builder = SessionBuilder::default();
    builder
        .known_hosts_check(match ssh.host_keys {
            HostKeys::Strict => KnownHosts::Strict,
            HostKeys::AcceptNew => KnownHosts::Add,
            HostKeys::Off => KnownHosts::Accept,
        })
        .connect_timeout(whole_seconds(limit))
        .server_alive_interval(Duration::from_secs(10))
        .control_directory(control)
        .control_persist(ControlPersist::IdleFor(std::num::NonZeroUsize::MIN.saturating_add(119)))
        .config_file(config);
    if let Some(user) = &ssh.user {
        builder.user(user.clone());
    }
    if let Some(port) = ssh.port {
        builder.port(port);
    }
    if let Some(key) = &ssh.key {
        builder.keyfile(key);
    }
    if let Some(file) = &ssh.known_hosts {
        builder.user_known_hosts_file(file);
    }
    if !ssh.jump.is_empty() {
        builder.jump_hosts(&ssh.jump);
    }
    builder
}

/// A directory for ssh control sockets that only this user can access. Removed on drop.
struct PrivateDir {
    path: PathBuf,
}

impl PrivateDir {
    fn new() -> io::Result<PrivateDir> {
        use std::os::unix::fs::DirBuilderExt as _;
        use std::sync::atomic::{AtomicU64, Ordering};
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
        let fits = |p: &PathBuf| p.is_absolute() && p.is_dir() && p.as_os_str().len() <= CONTROL_DIR_MAX - 40;
        let base = runtime.filter(fits).unwrap_or_else(|| PathBuf::from("/tmp"));
        remove_left_over(&base);
        loop {
            let number = NEXT.fetch_add(1, Ordering::Relaxed);
            let path = base.join(format!("zkctl-{}-{number}", std::process::id()));
            match std::fs::DirBuilder::new().mode(0o700).create(&path) {
                Ok(()) => return Ok(PrivateDir { path }),
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// Removes directories left by killed runs. Those under an hour old stay: they may belong to a process in another
/// container, which is not visible in /proc.
fn remove_left_over(base: &Path) {
    use std::os::unix::fs::MetadataExt as _;
    let me = rustix::process::geteuid().as_raw();
    let is_old = |meta: &std::fs::Metadata| {
        meta.modified().is_ok_and(|at| at.elapsed().is_ok_and(|age| age > Duration::from_secs(3600)))
    };
    for entry in std::fs::read_dir(base).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let numbers = name.strip_prefix("zkctl-").and_then(|rest| rest.split_once('-'));
        let Some((process, number)) = numbers else { continue };
        let ours = process.parse::<u32>().is_ok() && number.parse::<u64>().is_ok();
        if ours
            && !Path::new(&format!("/proc/{process}")).exists()
            && entry.metadata().is_ok_and(|meta| meta.is_dir() && meta.uid() == me && is_old(&meta))
        {
            let _ = std::fs::remove_dir_all(entry.path());
        }
    }
}

impl Drop for PrivateDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.path);
    }
}

async fn feed(mut stdin: impl AsyncWriteExt + Unpin, input: &Input) -> io::Result<()> {
    match input {
        Input::None => {}
        Input::Bytes(bytes) => stdin.write_all(bytes).await?,
        Input::File(path) => {
            let mut file = tokio::fs::File::open(path).await?;
            tokio::io::copy(&mut file, &mut stdin).await?;
        }
    }
    stdin.shutdown().await
}

async fn drain(from: Option<impl AsyncReadExt + Unpin>) -> io::Result<Vec<u8>> {
    let mut out = Vec::new();
    if let Some(mut from) = from {
        from.read_to_end(&mut out).await?;
    }
    Ok(out)
}

/// Reads a command's stdout into memory or into a file. A write error closes the pipe, which terminates the command.
async fn collect(from: Option<impl AsyncReadExt + Unpin>, into: Option<&Path>) -> Result<Vec<u8>, String> {
    let Some(path) = into else { return Ok(drain(from).await.unwrap_or_default()) };
    let Some(mut from) = from else { return Ok(Vec::new()) };
    let copied = async {
        let mut file = tokio::fs::File::create(path).await?;
        tokio::io::copy(&mut from, &mut file).await?;
        file.flush().await
    };
    copied.await.map_err(|e| format!("writing {}: {e}", path.display()))?;
    Ok(Vec::new())
}

/// A local command with all three streams piped. It gets its own process group, so that Ctrl-C reaches only zkctl:
/// running work can finish, and locks stay held meanwhile.
fn local_command(words: &[String]) -> tokio::process::Command {
    let mut command = tokio::process::Command::new(&words[0]);
    command.args(&words[1..]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.process_group(0);
    command
}

/// Spawns a remote command with all three streams piped.
async fn ssh_child(session: &Arc<Session>, words: &[String]) -> Result<openssh::Child<Arc<Session>>, String> {
    let mut command = Arc::clone(session).arc_command(words[0].clone());
    command.args(&words[1..]);
    command.stdin(openssh::Stdio::piped()).stdout(openssh::Stdio::piped()).stderr(openssh::Stdio::piped());
    command.spawn().await.map_err(|e| chain(&e))
}

async fn run_local(command: &Command) -> Result<Output, String> {
    let words = command.wrapped(false, true);
    let mut child =
        local_command(&words).kill_on_drop(true).spawn().map_err(|e| format!("{}: {e}", words[0]))?;
    let stdin = child.stdin.take().ok_or("no standard input")?;
    let (out, err) = (child.stdout.take(), child.stderr.take());
    // A command that exits early closes its stdin. Report its output, not the broken pipe.
    let (_, out, err) =
        tokio::join!(feed(stdin, &command.input), collect(out, command.output_file.as_deref()), drain(err));
    let status = child.wait().await.map_err(|e| e.to_string())?;
    Ok(Output { code: status.code(), stdout: out?, stderr: err.unwrap_or_default() })
}

async fn run_ssh(session: &Arc<Session>, command: &Command, sudo: bool) -> Result<Output, String> {
    let words = command.wrapped(sudo, true);
    let mut child = ssh_child(session, &words).await?;
    let stdin = child.stdin().take().ok_or("no standard input")?;
    let (out, err) = (child.stdout().take(), child.stderr().take());
    let (_, out, err) =
        tokio::join!(feed(stdin, &command.input), collect(out, command.output_file.as_deref()), drain(err));
    let code = match child.wait().await {
        Ok(status) => status.code(),
        Err(openssh::Error::RemoteProcessTerminated) => None,
        // The library turns exit code 127 into this error, but the command's own output is more useful.
        Err(openssh::Error::Remote(error)) if error.kind() == io::ErrorKind::NotFound => Some(127),
        Err(error) => return Err(chain(&error)),
    };
    Ok(Output { code, stdout: out?, stderr: err.unwrap_or_default() })
}

fn chain(error: &dyn std::error::Error) -> String {
    let mut out = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        let _ = write!(out, ": {cause}");
        next = cause.source();
    }
    out
}

/// The result of starting a lock command.
pub(super) enum Held {
    /// The lock is held until this is dropped.
    Until(Heartbeat),
    /// The command exited without the lock: its reply line and its stderr.
    Ended { said: String, err: String },
}

/// Sends heartbeats to a lock command. Dropping it closes the command's stdin, which releases the lock.
pub(super) struct Heartbeat {
    streams: Arc<Mutex<Streams>>,
    task: tokio::task::JoinHandle<()>,
    _child: Box<dyn Send + Sync>,
}

/// The stdin and stdout of a lock command, which echoes each line.
struct Streams {
    stdin: Box<dyn AsyncWrite + Unpin + Send>,
    out: Box<dyn AsyncRead + Unpin + Send>,
    /// Number of heartbeats sent.
    sent: u64,
}

impl Streams {
    /// Sends a heartbeat, and returns whether it was echoed in time.
    async fn ping(&mut self) -> bool {
        self.sent += 1;
        let line = self.sent.to_string();
        let asked = async {
            self.stdin.write_all(format!("{line}\n").as_bytes()).await?;
            self.stdin.flush().await?;
            // Skip late echoes of earlier heartbeats.
            let mut lines = BufReader::new(&mut self.out).lines();
            while let Some(answer) = lines.next_line().await? {
                if answer == line {
                    return Ok(true);
                }
            }
            io::Result::Ok(false)
        };
        matches!(timeout(RESPONSE_TIMEOUT, asked).await, Ok(Ok(true)))
    }
}

impl Heartbeat {
    fn start(
        child: impl Send + Sync + 'static,
        stdin: impl AsyncWrite + Unpin + Send + 'static,
        out: impl AsyncRead + Unpin + Send + 'static,
    ) -> Heartbeat {
        let streams = Streams { stdin: Box::new(stdin), out: Box::new(out), sent: 0 };
        let streams = Arc::new(Mutex::new(streams));
        let shared = Arc::clone(&streams);
        let task = tokio::spawn(async move {
            loop {
                shared.lock().await.ping().await;
                tokio::time::sleep(super::lock::HEARTBEAT_INTERVAL).await;
            }
        });
        Heartbeat { streams, task, _child: Box::new(child) }
    }
}

impl Hold for Heartbeat {
    fn is_held(&self) -> Reply<'_, bool> {
        Box::pin(async move { self.streams.lock().await.ping().await })
    }
}

impl Drop for Heartbeat {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Reads up to the lock script's reply line and returns it, or all output if there is no such line.
async fn answer_line(out: &mut (impl AsyncReadExt + Unpin)) -> String {
    let mut said = Vec::new();
    let mut line = 0;
    while let Ok(byte) = out.read_u8().await {
        if byte != b'\n' {
            said.push(byte);
        } else if said[line..].starts_with(super::lock::ANSWER.as_bytes()) {
            return String::from_utf8_lossy(&said[line..]).into_owned();
        } else {
            said.push(b' ');
            line = said.len();
        }
    }
    String::from_utf8_lossy(&said).into_owned()
}

async fn hold_local(command: &Command) -> Result<Held, String> {
    let words = command.wrapped(false, false);
    let mut child = local_command(&words).spawn().map_err(|e| format!("{}: {e}", words[0]))?;
    let mut out = child.stdout.take().ok_or("no standard output")?;
    let said = answer_line(&mut out).await;
    let stdin = child.stdin.take().ok_or("no standard input")?;
    if said == super::lock::HELD {
        return Ok(Held::Until(Heartbeat::start(child, stdin, out)));
    }
    drop(stdin);
    let err = drain(child.stderr.take()).await.unwrap_or_default();
    Ok(Held::Ended { said, err: String::from_utf8_lossy(&err).into_owned() })
}

async fn hold_ssh(session: &Arc<Session>, command: &Command, sudo: bool) -> Result<Held, String> {
    let words = command.wrapped(sudo, false);
    let mut child = ssh_child(session, &words).await?;
    let stdin = child.stdin().take().ok_or("no standard input")?;
    let mut out = child.stdout().take().ok_or("no standard output")?;
    let said = answer_line(&mut out).await;
    if said == super::lock::HELD {
        return Ok(Held::Until(Heartbeat::start(child, stdin, out)));
    }
    drop(stdin);
    let err = drain(child.stderr().take()).await.unwrap_or_default();
    Ok(Held::Ended { said, err: String::from_utf8_lossy(&err).into_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A host with a slow login must not be reported unreachable if the inventory allows it the time.
    #[test]
    fn the_time_that_the_inventory_gives_a_host_wins_over_a_verb_s() {
        let ms = Duration::from_millis;
        let of = |seconds| Ssh { connect_timeout_s: seconds, ..Ssh::default() };
        assert_eq!(limit(&of(Some(10)), Some(ms(1800))), (ms(10_000), LOGIN_GRACE));
        assert_eq!(limit(&of(None), Some(ms(1800))), (ms(1800), Duration::ZERO));
        assert_eq!(limit(&of(None), None), (ms(5000), LOGIN_GRACE));
    }

    /// Scripts can be dozens of lines long, so the error must not quote them.
    #[tokio::test(start_paused = true)]
    async fn a_command_without_an_end_is_told_without_its_text() {
        let remote = Remote::connect(&Target::Local, None).await.unwrap();
        let command = Command::script("sleep 20 # line 1\n# line 2", [""; 0]).timeout(Duration::from_secs(1));
        let lost = remote.run(command).await.unwrap_err().to_string();
        assert_eq!(lost, "this machine: nothing came back within 6 s");
    }
}
