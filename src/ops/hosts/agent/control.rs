//! Starting, stopping and waiting for the server of one node, under systemd or as a plain process.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use rustix::fs::{FlockOperation, OFlags, flock};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};

use super::client_port::ClientPort;
use super::probe::{free_bytes, has_systemd, takes_clients};
use super::process::Identity;
use super::protocol::{Answer, AwaitRequest, Awaited, NodeSpec, Started};
use super::service_command::ServiceCommand;
use super::state::{self, Unit};
use super::{
    Mntr, accounts, apply, dependants, launcher, log_tail, owner, read_config, selinux, sockets, start_watch,
    units,
};
use crate::base::pinned::{self, Name};
use crate::base::trust::is_administrator;

/// How long a server may take to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How many log lines a failed start shows.
pub(super) const SHOWN_LOG_LINES: usize = 10;
/// The file in `dataDir` into which `zkServer.sh` writes the server's pid.
pub(super) const PID_FILE: &str = "zookeeper_server.pid";
/// The flag with which opening a file fails if it is a link.
const NO_LINK: i32 = OFlags::NOFOLLOW.bits() as i32;

pub(super) fn under_systemd(node: &NodeSpec) -> bool {
    node.systemd.unwrap_or_else(has_systemd)
}

/// Locks the node's run directory, which serializes starts and stops.
async fn lock(node: &NodeSpec) -> Result<fs::File, String> {
    lock_directory(&Path::new(&node.dir).join("run")).await
}

/// Creates and locks a directory. On a file system that cannot lock directories, the server's own lock still keeps out a second one.
pub(super) async fn lock_directory(dir: &Path) -> Result<fs::File, String> {
    let opened = pinned::create_dir(dir).and_then(|dir| fs::File::open(dir.path()));
    let file = opened.map_err(|e| format!("opening {}: {e}", dir.display()))?;
    let begun = Instant::now();
    while flock(&file, FlockOperation::NonBlockingLockExclusive) == Err(Errno::WOULDBLOCK) {
        if begun.elapsed() > STOP_TIMEOUT * 3 {
            return Err(format!("another command is starting or stopping the server of {}", dir.display()));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(file)
}

/// Starts the server unless it runs.
pub(super) async fn start(node: &NodeSpec) -> Result<Started, String> {
    start_after(node, || Ok(())).await
}

/// Like `start`. Calls `prepare` under the lock, unless the server runs.
pub(super) async fn start_after(
    node: &NodeSpec,
    prepare: impl FnOnce() -> Result<(), String>,
) -> Result<Started, String> {
    let _lock = lock(node).await?;
    start_locked(node, prepare).await
}

async fn start_locked(
    node: &NodeSpec,
    prepare: impl FnOnce() -> Result<(), String>,
) -> Result<Started, String> {
    if let Some(state) = state::look(node)? {
        // Another unit may have started it after a stop.
        dependants::resume(node);
        return Ok(Started { pid: state.pid, already: true });
    }
    prepare()?;
    launcher::install_stand_in(node)?;
    launcher::follow_stand_in(node)?;
    if let Some(taken) = sockets::taken_ports(node, None).into_iter().next() {
        let by = taken.by.map(|by| format!(" by {by}")).unwrap_or_default();
        return Err(format!(
            "port {} is taken{by}; free the port, or give the node another port",
            taken.port
        ));
    }
    let (engine, layout) = (node.engine.profile(), node.layout());
    engine.driver.check_database(&layout)?;
    engine.driver.before_start(&layout)?;
    super::removed_server::restore_line(node)?;
    apply::restore_log_directory(node);
    // The server must be able to write files that an earlier one created as root since the last deploy.
    owner::settle(node)?;
    // The inventory's JAAS file may have changed. The server's own user may not renew the copy, and starts with the one that is there.
    let _ = super::secret::settle(node);
    selinux::label(node);
    let _ = pinned::remove(node.state_file());
    accounts::forget_previous(node);
    let mut launch = Launch::begin(node)?;
    // A server is up once it listens: it makes all its checks before that. A large database may take longer than the timeout to
    // load.
    loop {
        if let Some(state) = state::running(node) {
            let server = ClientPort::of(node, Some(&state), None);
            let late = launch.begun.elapsed() > engine.start_timeout;
            if late || listens(&server).await {
                dependants::resume(node);
                return Ok(Started { pid: state.pid, already: false });
            }
        }
        if let Some(why) = launch.has_failed() {
            return Err(why + &launch.last_lines());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Whether a starting server has opened its port and keeps it open. One that exits just then resets the first connection.
async fn listens(server: &ClientPort) -> bool {
    let ask = || server.ask(Duration::from_millis(500));
    match ask().await {
        Answer::Refused => false,
        Answer::Serving(_) | Answer::NotServing => true,
        _ => ask().await != Answer::Refused,
    }
}

/// A start in progress.
struct Launch<'a> {
    node: &'a NodeSpec,
    begun: Instant,
    since: SystemTime,
    /// The sizes of the log files before the start.
    log_ends: HashMap<PathBuf, u64>,
    supervisor: Supervisor,
}

enum Supervisor {
    Systemd(Unit),
    Parent(Child),
}

impl Launch<'_> {
    fn begin(node: &NodeSpec) -> Result<Launch<'_>, String> {
        let (begun, since, log_ends) = (Instant::now(), SystemTime::now(), log_tail::log_ends(node));
        let launch = |supervisor| Launch { node, begun, since, log_ends, supervisor };
        if !under_systemd(node) {
            return Ok(launch(Supervisor::Parent(detached(node)?)));
        }
        let unit = units::of_node(node);
        // An init script's unit stays "active (exited)" when its server dies, and would start nothing.
        if node.is_foreign() && units::ask(&unit, "property", "SubState") == "exited" {
            launcher::stop_unit(node, &unit)?;
        }
        let started =
            if start_watch::serves_caller(node) { start_watch::request(node) } else { units::start(&unit) };
        let launch = launch(Supervisor::Systemd(unit));
        started.map_err(|why| why + &launch.last_lines())?;
        Ok(launch)
    }

    /// Why the start has failed, if that is known yet.
    fn has_failed(&mut self) -> Option<String> {
        let engine = self.node.engine.profile();
        if let Supervisor::Parent(child) = &mut self.supervisor
            && let Ok(Some(status)) = child.try_wait()
            && !(engine.launcher_exits && status.success())
        {
            return Some(format!("the server exited at once ({status})"));
        }
        let goes_on = match self.supervisor {
            Supervisor::Systemd(_) => "; systemd goes on trying",
            Supervisor::Parent(_) => "",
        };
        let limit = engine.start_timeout;
        let late = self.begun.elapsed() > limit;
        late.then(|| format!("the server did not come up within {} s{goes_on}", limit.as_secs()))
    }

    /// The lines logged since the start, formatted as the end of an error message.
    fn last_lines(&self) -> String {
        let mut lines = match &self.supervisor {
            Supervisor::Systemd(unit) => units::journal(unit, self.since, SHOWN_LOG_LINES),
            Supervisor::Parent(_) => Vec::new(),
        };
        if lines.is_empty() {
            lines = log_tail::lines_after(self.node, &self.log_ends, SHOWN_LOG_LINES);
        }
        if lines.is_empty() { String::new() } else { format!("; its last lines:\n{}", lines.join("\n")) }
    }
}

/// Spawns the server detached from the agent's session. Root starts a server that runs as root even if other users can change its
/// files; the plan has warned of that.
fn detached(node: &NodeSpec) -> Result<Child, String> {
    let is_linked = accounts::is_behind_untrusted_link(node, &node.logs);
    let logs = if is_linked { format!("{}/run", node.dir) } else { node.logs.clone() };
    let console = Path::new(&logs).join("console.log");
    pinned::create_dir(&logs).map_err(|e| format!("creating {logs}: {e}"))?;
    let failed = |e: io::Error| format!("opening {}: {e}", console.display());
    let out = open_console(&console).map_err(failed)?;
    let err = out.try_clone().map_err(failed)?;
    let detach = |command: &mut Command| {
        if command.get_current_dir().is_none() {
            command.current_dir(&node.dir);
        }
        command.env_remove("INVOCATION_ID").stdin(Stdio::null()).stdout(out).stderr(err);
    };
    match start_line(node) {
        Some(line) => {
            let mut start = ServiceCommand::new(node, "start", &line);
            detach(start.command.process_group(0));
            start.spawn()
        }
        None => {
            let mut command = node.engine.profile().driver.detached_command(&node.layout())?;
            detach(&mut command);
            owner::spawn(node, &mut command)
        }
    }
}

/// Opens the file for the server's output. Anything else than a file, or an administrator's link, is replaced.
fn open_console(path: &Path) -> io::Result<fs::File> {
    let mut options = fs::File::options();
    options.create(true).append(true);
    let name = Name::of(path)?;
    match fs::symlink_metadata(name.path()) {
        Ok(meta) if meta.is_symlink() && is_administrator(meta.uid()) => {
            return match pinned::open(path) {
                Ok(target) => options.open(target.path()),
                Err(_) => options
                    .custom_flags(NO_LINK)
                    .open(Name::of(path.with_file_name(path.read_link()?))?.path()),
            };
        }
        Ok(meta) if !meta.is_file() && !meta.is_dir() => fs::remove_file(name.path())?,
        _ => {}
    }
    options.custom_flags(NO_LINK).open(name.path())
}

/// The inventory's `service.start`, if it starts the node's server.
fn start_line(node: &NodeSpec) -> Option<String> {
    node.commands().filter(|_| node.is_foreign())?.start.clone()
}

/// Stops the server. Returns whether it was running.
pub(super) async fn stop(node: &NodeSpec) -> Result<bool, String> {
    let _lock = lock(node).await?;
    stop_locked(node).await
}

async fn stop_locked(node: &NodeSpec) -> Result<bool, String> {
    // If root must not run the command, the server gets a signal.
    let stop_line = node.commands().and_then(|commands| commands.stop.as_ref());
    let stop_command = stop_line.map(|line| ServiceCommand::new(node, "stop", line));
    let stop_command = stop_command.filter(|command| !command.endangers_root());
    let Some(state) = state::look(node)? else {
        // A supervisor may be between two attempts. Some report an error if there is nothing to stop.
        if node.is_foreign()
            && let Some(command) = stop_command
        {
            let _ = command.run();
        }
        // systemd may be between two restart attempts, or the state file of a running server was deleted.
        let unit = units::of_node(node);
        let active = under_systemd(node) && units::is_active(&unit);
        return if active { launcher::stop_unit(node, &unit).map(|()| true) } else { Ok(false) };
    };
    // Stop the unit that the server runs in, even if the node is to get another one.
    let server = state.process();
    match (state.unit_of(node), stop_command.filter(|_| state.engine.profile().may_be_foreign)) {
        (Some(unit), _) => {
            launcher::stop_unit(node, &unit)?;
            wait_for_exit(server).await?;
        }
        (None, Some(command)) => {
            command.run()?;
            wait_for_exit(server).await?;
        }
        (None, None) => {
            state.engine.profile().driver.before_signal(&node.layout(), state.pid)?;
            terminate(server).await?;
        }
    }
    // Apache's script starts no server while any process has the id in this file.
    remove_pid_file(node);
    // systemd may have started another one meanwhile.
    if state::running(node).is_none() {
        let _ = pinned::remove(node.state_file());
    }
    Ok(true)
}

/// Behind an untrusted user's link, the server's account removes the file, as Apache's script would.
fn remove_pid_file(node: &NodeSpec) {
    let file = Path::new(&node.data).join(PID_FILE);
    if !accounts::is_behind_untrusted_link(node, &node.data) {
        let _ = pinned::remove(file);
    } else if let Ok(mut rm) = owner::spawn(node, Command::new("rm").arg("-f").arg(file)) {
        let _ = rm.wait();
    }
}

/// Sends a server SIGTERM, and waits until it has exited.
pub(super) async fn terminate(server: Identity) -> Result<(), String> {
    signal(server, Signal::TERM)?;
    wait_for_exit(server).await
}

/// Waits for a server that was told to stop, and kills it after `STOP_TIMEOUT`.
async fn wait_for_exit(server: Identity) -> Result<(), String> {
    let begun = Instant::now();
    let mut killed = false;
    while server.is_alive() {
        if begun.elapsed() > STOP_TIMEOUT && !killed {
            killed = true;
            signal(server, Signal::KILL)?;
        }
        if begun.elapsed() > STOP_TIMEOUT * 2 {
            return Err(format!("process {} does not exit, even after SIGKILL", server.pid));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn signal(server: Identity, signal: Signal) -> Result<(), String> {
    let pid = Pid::from_raw(server.pid).ok_or("no process id")?;
    match kill_process(pid, signal) {
        Ok(()) | Err(Errno::SRCH) => Ok(()),
        Err(Errno::PERM) => {
            Err(format!("process {} belongs to another user; do this as that user or as root", server.pid))
        }
        Err(error) => Err(format!("signalling process {}: {error}", server.pid)),
    }
}

/// Stops and starts the server under one lock.
pub(super) async fn restart(node: &NodeSpec) -> Result<Started, String> {
    let _lock = lock(node).await?;
    node.engine.profile().driver.check_database(&node.layout())?;
    if !under_systemd(node) && start_line(node).is_none() {
        if let Some(state) = state::running(node) {
            // The command may need the working directory that this saves.
            state.engine.profile().driver.before_signal(&node.layout(), state.pid)?;
        }
        node.engine.profile().driver.detached_command(&node.layout())?;
    }
    stop_locked(node).await?;
    start_locked(node, || Ok(())).await
}

/// Waits until the server serves, and the units that were stopped with it are active again.
pub(super) async fn wait(wanted: &AwaitRequest) -> Result<Awaited, String> {
    let until = Instant::now() + Duration::from_millis(wanted.timeout_ms);
    let awaited = wait_for_server(wanted).await?;
    if awaited.reason.is_some() {
        return Ok(awaited);
    }
    match dependants::wait(&wanted.node, until).await {
        Ok(()) => Ok(awaited),
        Err(late) => {
            Ok(Awaited { reason: Some(late), session_ms: awaited.session_ms.or(Some(0)), ..awaited })
        }
    }
}

/// The reason of a wait that has ended early.
pub(crate) const FULL_DISKS: &str = "too many voters' disks are full; make room on them";
pub(crate) const FULL_DISK: &str = "its disk is full; it joins by itself when there is room";
pub(crate) const NO_SESSIONS: &str =
    "it refuses every new session; run `zkctl status` to see whether disks or memory are full";
/// Time for a voter with room to join or to lead, while a server refuses writes.
const FULL_DISKS_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for the server to answer one question during a wait.
const QUERY_TIMEOUT: Duration = Duration::from_millis(500);

/// Waits until the server serves and, if it takes clients, a session opens on it.
async fn wait_for_server(wanted: &AwaitRequest) -> Result<Awaited, String> {
    let node = &wanted.node;
    let begun = Instant::now();
    let limit = Duration::from_millis(wanted.timeout_ms);
    let mut blocked_since = None;
    loop {
        let state = state::running(node);
        let zoo_cfg = read_config(node.zoo_cfg()).ok();
        let server = ClientPort::of(node, state.as_ref(), zoo_cfg.as_deref());
        let answer = server.ask(QUERY_TIMEOUT).await;
        let reason = match &answer {
            Answer::Serving(_) if !takes_clients(&answer, zoo_cfg.as_deref()) => {
                return Ok(Awaited { answer, session_ms: None, reason: None, alive: true });
            }
            Answer::Serving(_) => match server.open_session(Duration::from_millis(1000)).await {
                Ok(took) => {
                    let (session_ms, reason) = (Some(took), None);
                    return Ok(Awaited { answer, session_ms, reason, alive: true });
                }
                Err(error) => error,
            },
            Answer::NotServing => "it runs, but has no leader".into(),
            Answer::Refused => "it does not listen yet".into(),
            Answer::Silent(why) => format!("it does not answer: {why}"),
            Answer::Strange(text) => format!("something else answers there: {text}"),
            Answer::None => String::new(),
        };
        let alive = state.is_some();
        let obstacle = obstacle(node, zoo_cfg.as_deref(), &server, &answer).await;
        blocked_since = obstacle.and(blocked_since.or(Some(Instant::now())));
        if let Some(reason) = obstacle
            && blocked_since.is_some_and(|since| since.elapsed() > FULL_DISKS_TIMEOUT)
        {
            return Ok(Awaited { answer, session_ms: None, reason: Some(reason.into()), alive });
        }
        if begun.elapsed() > limit || !alive {
            let reason = if alive { reason } else { "its process has exited".into() };
            return Ok(Awaited { answer, session_ms: None, reason: Some(reason), alive });
        }
        tokio::time::sleep(POLL_INTERVAL * 2).await;
    }
}

/// Why a server acknowledges no write, if more time is unlikely to help.
async fn obstacle(
    node: &NodeSpec,
    zoo_cfg: Option<&str>,
    server: &ClientPort,
    answer: &Answer,
) -> Option<&'static str> {
    match answer {
        Answer::NotServing => has_full_disk(node, zoo_cfg).then_some(FULL_DISK),
        Answer::Serving(_) if !node.engine.profile().runs_on_jvm => {
            if server
                .word("mntr", QUERY_TIMEOUT)
                .await
                .is_ok_and(|text| Mntr(&text).number("writes_refused") == Some(1))
            {
                return Some(FULL_DISKS);
            }
            // Only the leader knows why it refuses writes. Its learners just close the connection.
            let reason = if has_full_disk(node, zoo_cfg) { FULL_DISKS } else { NO_SESSIONS };
            server.refuses_sessions(QUERY_TIMEOUT).await.then_some(reason)
        }
        _ => None,
    }
}

/// Whether a zkctl server has less free space than its hard threshold. It then joins only if the others need it.
fn has_full_disk(node: &NodeSpec, zoo_cfg: Option<&str>) -> bool {
    let configured = super::static_settings(zoo_cfg).and_then(|config| config.zkctl.disk_hard_mb);
    let threshold = configured.map_or(zkctl_proto::limits::DISK_SPACE_HARD_BYTES, |mb| mb << 20);
    !node.engine.profile().runs_on_jvm && free_bytes(node).is_some_and(|free| free < threshold)
}
