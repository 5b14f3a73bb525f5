//! One `zkctl serve` process: its directory, its configuration, its life.

use crate::engine::Engine;
use crate::log::{Log, whole_lines};
use crate::run_dir::signal;
use crate::wait::{until, within};
use rustix::process::Signal;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;
use std::time::Duration;
use zkctl_proto::wire::order::{self, Outcome};
use zkctl_proto::wire::words::{Mode, ServerReport};

/// What a zkctl server logs when it receives SIGQUIT.
const QUIT_LINE: &str = "received SIGQUIT";

/// A server that may or may not run.
#[derive(Debug)]
pub struct Server {
    dir: PathBuf,
    pub port: u16,
    /// What its next life runs.
    pub engine: Engine,
    /// Its network namespace and its address there, when it is not on this machine's loopback.
    namespace: Option<(PathBuf, IpAddr)>,
    /// A command that is put before its own, such as `unshare`.
    wrapper: Vec<String>,
    has_control_socket: bool,
    /// More arguments of `zkctl serve`.
    pub arguments: Vec<String>,
    /// More variables of its environment.
    pub environment: Vec<(&'static str, PathBuf)>,
    child: Option<Child>,
    last_start: Option<Start>,
}

/// One start of a server's process.
#[derive(Clone, Copy, Debug)]
struct Start {
    engine: Engine,
    /// Where the lines of this process begin in the log file.
    log_offset: u64,
    /// Whether the process has exited with an exit code, and so has written its queued lines.
    has_exit_code: bool,
}

/// Moves the calling thread to a network namespace: what it connects and what it starts is there.
#[track_caller]
pub fn enter(namespace: &Path) {
    let file = File::open(namespace).unwrap_or_else(|e| panic!("{}: {e}", namespace.display()));
    move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network)).expect("root may do this");
}

/// What a process that ended by itself left.
#[derive(Debug)]
pub struct Exit {
    pub code: Option<i32>,
    /// Everything it wrote to stderr.
    pub said: String,
}

impl Exit {
    /// The one line with which `serve` refuses, without the log lines before it.
    #[track_caller]
    pub fn refusal(&self) -> &str {
        match self.said.find("zkctl serve: ") {
            Some(at) => self.said[at..].trim_end(),
            None => panic!("exit code {:?} without a refusal: {}", self.code, self.said),
        }
    }
}

impl Server {
    /// A server in `dir`, which is made, with these lines in its zoo.cfg beside `dataDir`. The setting `FRONTS` gives so many fronts to
    /// all servers that have none.
    pub fn new(dir: PathBuf, port: u16, lines: &str) -> Server {
        fs::create_dir_all(dir.join("data")).unwrap();
        let engine = Engine::Zkctl;
        let server = Server {
            dir,
            port,
            engine,
            namespace: None,
            wrapper: Vec::new(),
            has_control_socket: false,
            arguments: Vec::new(),
            environment: Vec::new(),
            child: None,
            last_start: None,
        };
        let fronts = std::env::var("FRONTS").ok().filter(|_| !lines.contains("zkctl.fronts="));
        let fronts = fronts.map_or(String::new(), |fronts| format!("zkctl.fronts={fronts}\n"));
        server.configure(&format!("clientPort={port}\ndataDir={}\n{fronts}{lines}", server.data().display()));
        server
    }

    /// It runs in another network namespace, at this address.
    pub fn move_to(&mut self, namespace: PathBuf, address: IpAddr) {
        self.namespace = Some((namespace, address));
    }

    /// It resolves names by this file; needs root.
    pub fn knows(&mut self, hosts: PathBuf) {
        let script = "mount --bind \"$0\" /etc/hosts && exec \"$@\"";
        self.run_under(&["unshare", "--mount", "sh", "-c", script, hosts.to_str().unwrap()]);
    }

    /// From its next start on, its command is appended to this one. Signals go to the process that is started.
    pub fn run_under(&mut self, wrapper: &[&str]) {
        self.wrapper = wrapper.iter().map(ToString::to_string).collect();
    }

    /// From its next start on it has a control socket.
    pub fn enable_control_socket(&mut self) {
        self.has_control_socket = true;
    }

    fn run_dir(&self) -> PathBuf {
        self.dir.join("run")
    }

    /// Sends an admin command to its control socket, and returns the answer.
    #[track_caller]
    pub fn admin_command(&self, line: &str) -> Outcome {
        let dir = File::open(self.run_dir()).unwrap();
        let mut stream = UnixStream::connect(order::socket_through(dir.as_raw_fd())).unwrap();
        stream.write_all(format!("{line}\n").as_bytes()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        order::outcome(&answer).unwrap()
    }

    /// Writes zoo.cfg anew, whole.
    pub fn configure(&self, text: &str) {
        fs::write(self.dir.join("zoo.cfg"), text).unwrap();
    }

    /// Its zoo.cfg.
    pub fn configuration(&self) -> String {
        fs::read_to_string(self.dir.join("zoo.cfg")).unwrap()
    }

    /// Writes myid.
    pub fn identify(&self, sid: usize) {
        fs::write(self.data().join("myid"), format!("{sid}\n")).unwrap();
    }

    /// `dataDir`.
    pub fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Where logs and snapshots are.
    pub fn database(&self) -> PathBuf {
        self.data().join("version-2")
    }

    fn log_path(&self) -> PathBuf {
        self.dir.join("stderr")
    }

    /// What it writes to stderr in all its lives.
    pub fn log(&self) -> Log<'static> {
        Log::file(self.log_path())
    }

    /// Every line that its process has logged since the last start, for counting lines and for showing that a line is absent.
    /// To find a line, wait for it with `log`: a server may log an event after clients have seen the event.
    ///
    /// Fails if the process was killed, because its queued lines are lost.
    #[track_caller]
    pub fn complete_log(&self) -> String {
        let start = self.last_start.expect("the server was started");
        let log = Log::of(|| whole_lines(&self.log_path(), start.log_offset));
        if !self.is_running() {
            assert!(start.has_exit_code, "{} was killed, and its log may lack lines", self.dir.display());
            return log.peek();
        }
        match start.engine {
            Engine::Zkctl => {
                // The server handles signals before it logs its first line. The line about SIGQUIT is queued behind all others.
                let before = log.wait_for("\n").matches(QUIT_LINE).count();
                signal(self.pid(), Signal::QUIT);
                log.wait_until("the server logs SIGQUIT", |text| text.matches(QUIT_LINE).count() > before)
            }
            Engine::Before => panic!("stop the server first: SIGQUIT may terminate an earlier release"),
            // The thread that logs a line also writes it.
            Engine::Apache34 | Engine::Apache38 | Engine::Apache39 | Engine::Apache310 => log.peek(),
        }
    }

    /// Waits until it has written this. A thread of its own writes, which may come to it only after the server serves.
    #[track_caller]
    pub fn wait_for_log(&self, text: &str) {
        self.log().wait_for(text);
    }

    /// Starts the process and waits for nothing.
    pub fn start(&mut self) {
        assert!(self.child.is_none(), "{} runs already", self.dir.display());
        let said = File::options().create(true).append(true).open(self.log_path()).unwrap();
        let log_offset = said.metadata().unwrap().len();
        self.last_start = Some(Start { engine: self.engine, log_offset, has_exit_code: false });
        let mut command = self.engine.command(&self.dir.join("zoo.cfg"));
        command.args(&self.arguments);
        if self.has_control_socket {
            command.arg("--state-file").arg(self.run_dir().join("server.json"));
        }
        if let [program, arguments @ ..] = &self.wrapper[..] {
            let own = std::mem::replace(&mut command, Command::new(program));
            command.args(arguments).arg(own.get_program()).args(own.get_args());
        }
        command.envs(self.environment.clone());
        command.current_dir(&self.dir).stdin(Stdio::null()).stdout(Stdio::null()).stderr(said);
        let namespace = self.namespace.as_ref();
        let there = || {
            namespace.into_iter().for_each(|(namespace, _)| enter(namespace));
            command.spawn().unwrap()
        };
        let child = thread::scope(|scope| scope.spawn(there).join().unwrap());
        self.child = Some(child);
    }

    /// Starts it and waits for it to end by itself.
    #[track_caller]
    pub fn start_and_fail(&mut self) -> Exit {
        self.start();
        let code = until("the server ends by itself", || self.ended()).code();
        Exit { code, said: self.complete_log() }
    }

    /// Its exit status, if it has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        let status = self.child.as_mut()?.try_wait().unwrap()?;
        self.child = None;
        self.last_start.as_mut()?.has_exit_code = status.code().is_some();
        Some(status)
    }

    /// Whether the process was started and not ended by us.
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// Its process id.
    pub fn pid(&self) -> u32 {
        self.child.as_ref().unwrap().id()
    }

    /// kill -9; the process is gone when this returns.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// SIGTERM; returns how long the process took to end, and how it ended.
    #[track_caller]
    pub fn stop(&mut self) -> (Duration, ExitStatus) {
        self.stop_by(Signal::TERM)
    }

    /// The same by another signal.
    #[track_caller]
    pub fn stop_by(&mut self, by: Signal) -> (Duration, ExitStatus) {
        let began = std::time::Instant::now();
        signal(self.pid(), by);
        let status = until("a signal ends the server", || self.ended());
        (began.elapsed(), status)
    }

    /// Removes logs, snapshots and epochs, as a lost disk would.
    pub fn wipe(&self) {
        fs::remove_dir_all(self.database()).unwrap();
    }

    /// Where it serves clients.
    pub fn address(&self) -> SocketAddr {
        let ip = self.namespace.as_ref().map_or(IpAddr::from([127, 0, 0, 1]), |(_, ip)| *ip);
        SocketAddr::new(ip, self.port)
    }

    /// Its answer to a word; `None` when it gives none.
    pub fn word(&self, word: &str) -> Option<String> {
        let limit = Duration::from_secs(5);
        let mut stream = TcpStream::connect_timeout(&self.address(), limit).ok()?;
        stream.set_read_timeout(Some(limit)).ok()?;
        stream.write_all(word.as_bytes()).ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok()?;
        Some(answer)
    }

    /// What `srvr` reports, when it serves.
    pub fn report(&self) -> Option<ServerReport> {
        ServerReport::parse(&self.word("srvr")?).ok()
    }

    /// Its mode, when it serves.
    pub fn mode(&self) -> Option<Mode> {
        self.report().map(|r| r.mode)
    }

    /// A value of `mntr`.
    pub fn metric(&self, key: &str) -> Option<String> {
        let answer = self.word("mntr")?;
        answer.lines().find_map(|l| l.strip_prefix(key)?.strip_prefix('\t')).map(str::to_owned)
    }

    /// Waits until it serves; fails early when it ends instead.
    #[track_caller]
    pub fn wait_serving(&mut self) -> Mode {
        let found = within(crate::wait::DEADLINE, || match self.ended() {
            Some(status) => Some(Err(status)),
            None => self.mode().map(Ok),
        });
        match found {
            Some(Ok(mode)) => mode,
            Some(Err(status)) => panic!("{} ended: {status}\n{}", self.dir.display(), self.log().peek()),
            None => panic!("{} does not serve\n{}", self.dir.display(), self.log().peek()),
        }
    }

    /// The files of the database that are named so and by a zxid, the newest last.
    pub fn files(&self, prefix: &str) -> Vec<PathBuf> {
        let zxid = |p: &Path| {
            let name = p.file_name()?.to_string_lossy().into_owned();
            u64::from_str_radix(name.strip_prefix(prefix)?.split('.').next()?, 16).ok()
        };
        let entries = fs::read_dir(self.database()).into_iter().flatten();
        let paths = entries.filter_map(|e| Some(e.ok()?.path()));
        let mut files: Vec<_> = paths.filter_map(|p| Some((zxid(&p)?, p))).collect();
        files.sort();
        files.into_iter().map(|(_, path)| path).collect()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
        if thread::panicking() {
            let said = self.log().peek();
            let lines: Vec<_> = said.lines().collect();
            eprintln!("--- {}, its last words:", self.dir.display());
            for line in &lines[lines.len().saturating_sub(25)..] {
                eprintln!("    {line}");
            }
        }
    }
}
