//! Hosts for tests: network namespaces that have no way out, each with its own sshd, host key, /data,
//! /run and /var/lib/zkctl; and an operator in a namespace of its own, with its own ~/.ssh.
//!
//! Everything is named after this process, so that a later run finds and removes what a killed one left.

use crate::rigs::load::Operator;
use harness::run_dir::fresh_dir;
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use harness::command::{Finished, must, program, raise_priority, require_root_and, run};
use harness::wait::{DEADLINE, until, within};

const PREFIX: &str = "zkt";
/// Accounts of a host's own count from here.
const FIRST_UID: u32 = 4242;
/// The default key exchange and cipher take most of the CPU of a test.
const CHEAP_ALGORITHMS: &str = "KexAlgorithms curve25519-sha256\nCiphers aes128-gcm@openssh.com\n";
static COUNT: AtomicU32 = AtomicU32::new(0);
/// The mount points that this process had to create. They are removed with the last hosts.
static MOUNT_POINTS: Mutex<Vec<&str>> = Mutex::new(Vec::new());

/// The directory with the `ssh` and `sshd` that `tests/soak/openssh` tries instead of this machine's. It may lack `sshd`.
fn other_openssh() -> Option<PathBuf> {
    std::env::var_os("ZKCTL_TEST_OPENSSH").map(PathBuf::from)
}

/// Hosts and operator.
pub(crate) struct SshHosts {
    pub(crate) dir: PathBuf,
    hosts: Vec<Host>,
    /// What the names of its namespaces begin with.
    prefix: String,
    /// Keeps the PID namespace of the hosts. The hosts of other tests have the same paths, and must not see these processes.
    init: Child,
}

struct Host {
    name: String,
    address: String,
    namespace: String,
    /// The namespace whose bridge it is on.
    lan: String,
    data_mb: u32,
    /// What sshd is started under.
    tracer: Vec<String>,
    sshd: Option<Child>,
    others: Vec<Child>,
}

fn pids_in(namespace: &str) -> Vec<u32> {
    let output = run("ip", &["netns", "pids", namespace]);
    String::from_utf8_lossy(&output.stdout).lines().filter_map(|l| l.trim().parse().ok()).collect()
}

fn end(namespace: &str) {
    for _ in 0..50 {
        let pids = pids_in(namespace);
        if pids.is_empty() {
            break;
        }
        for pid in pids {
            run("kill", &["-9", &pid.to_string()]);
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    run("ip", &["netns", "del", namespace]);
}

/// Removes what killed runs left: namespaces named after processes that are gone.
fn sweep() {
    let listed = must("ip", &["netns", "list"]);
    for namespace in listed.lines().filter_map(|l| l.split_whitespace().next()) {
        let Some(owner) = namespace.strip_prefix(&format!("{PREFIX}-")).and_then(|r| r.split('-').next())
        else {
            continue;
        };
        let gone = owner.parse::<u32>().is_ok_and(|pid| !Path::new(&format!("/proc/{pid}")).exists());
        if gone {
            end(namespace);
        }
    }
}

/// Starts process 1 of a new PID namespace. It reaps orphans, and ends with the calling thread.
fn start_init() -> Child {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare", "-pf", "--kill-child"]);
    command.args(["bash", "-c", "echo; sleep infinity & wait"]);
    let mut init = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    init.stdout
        .take()
        .unwrap()
        .read_exact(&mut [0])
        .expect("a PID namespace could not be made; why is above");
    init
}

impl SshHosts {
    /// Hosts by name and address; `data_mb` bounds /data.
    pub(crate) fn new(hosts: &[(&str, &str, u32)]) -> SshHosts {
        require_root_and(&["ip", "ssh", "ssh-keygen", "unshare", "setpriv", "sshd", "sudo"]);
        raise_priority();
        let dir = fresh_dir("hosts");
        fs::create_dir(dir.join("ssh")).unwrap();
        // zkctl then records the hosts' keys unasked, and still refuses a changed one. OpenSSH 7.4 has no `accept-new`.
        let system = fs::read_to_string("/etc/ssh/ssh_config").unwrap();
        fs::write(dir.join("system_ssh_config"), format!("StrictHostKeyChecking no\n{system}")).unwrap();
        fs::create_dir(dir.join("bin")).unwrap();
        std::os::unix::fs::symlink(program(), dir.join("bin/zkctl")).unwrap();
        let prefix = format!("{PREFIX}-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let mut world = SshHosts { dir, hosts: Vec::new(), prefix, init: start_init() };
        let mut made = MOUNT_POINTS.lock().unwrap();
        sweep();
        // An sshd that is not Debian's confines its unauthenticated processes to /var/empty.
        let empty = other_openssh().map(|_| "/var/empty");
        for point in ["/data", "/root/.ssh", "/var/lib/zkctl"].into_iter().chain(empty) {
            if !Path::new(point).exists() {
                fs::create_dir_all(point).unwrap();
                made.push(point);
            }
        }
        must("ip", &["netns", "add", &world.operator()]);
        drop(made);
        world.ip(&world.operator(), &["link", "set", "lo", "up"]);
        world.add_bridge(&world.operator(), "192.168.10.1/24");
        must("ssh-keygen", &["-q", "-t", "ed25519", "-N", "", "-f", &world.path("ssh/id_ed25519")]);
        for (name, address, data_mb) in hosts {
            world.add_host(name, address, *data_mb);
        }
        world
    }

    /// Starts a command in the PID namespace of the hosts. A thread that has joined one can start no threads any more.
    fn spawn(&self, command: &mut Command) -> Child {
        let namespace = fs::File::open(format!("/proc/{}/ns/pid_for_children", self.init.id())).unwrap();
        let there = || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::ProcessID)).unwrap();
            command.spawn().unwrap()
        };
        std::thread::scope(|scope| scope.spawn(there).join().unwrap())
    }

    fn ip(&self, namespace: &str, arguments: &[&str]) {
        must("ip", &[&["-n", namespace], arguments].concat());
    }

    fn operator(&self) -> String {
        format!("{}-op", self.prefix)
    }

    fn host(&self, name: &str) -> &Host {
        self.hosts.iter().find(|h| h.name == name).unwrap()
    }

    fn add_bridge(&self, namespace: &str, address: &str) {
        self.ip(namespace, &["link", "add", "br0", "type", "bridge"]);
        self.ip(namespace, &["addr", "add", address, "dev", "br0"]);
        self.ip(namespace, &["link", "set", "br0", "up"]);
    }

    /// Adds a host to the operator's network and starts its sshd.
    pub(crate) fn add_host(&mut self, name: &str, address: &str, data_mb: u32) {
        self.add_host_on(self.operator(), name, address, data_mb);
    }

    /// Gives a host a network of its own, where it has `address`, and others behind it.
    pub(crate) fn add_hosts_behind(&mut self, gate: &str, address: &str, hosts: &[(&str, &str, u32)]) {
        let lan = self.host(gate).namespace.clone();
        self.add_bridge(&lan, address);
        for (name, address, data_mb) in hosts {
            self.add_host_on(lan.clone(), name, address, *data_mb);
        }
    }

    fn add_host_on(&mut self, lan: String, name: &str, address: &str, data_mb: u32) {
        let namespace = format!("{}-{name}", self.prefix);
        must("ip", &["netns", "add", &namespace]);
        must(
            "ip",
            &[
                "link", "add", name, "netns", &lan, "type", "veth", "peer", "name", "eth0", "netns",
                &namespace,
            ],
        );
        self.ip(&lan, &["link", "set", name, "master", "br0"]);
        self.ip(&lan, &["link", "set", name, "up"]);
        self.ip(&namespace, &["link", "set", "lo", "up"]);
        self.ip(&namespace, &["addr", "add", &format!("{address}/24"), "dev", "eth0"]);
        self.ip(&namespace, &["link", "set", "eth0", "up"]);
        self.hosts.push(Host {
            name: name.into(),
            address: address.into(),
            namespace,
            lan,
            data_mb,
            tracer: Vec::new(),
            sshd: None,
            others: Vec::new(),
        });
        self.new_host_key(name);
        self.start_sshd(name);
    }

    /// Gives a host another key; its sshd takes it at its next start.
    pub(crate) fn new_host_key(&self, name: &str) {
        let key = self.path(&format!("{name}.key"));
        let _ = fs::remove_file(&key);
        let _ = fs::remove_file(format!("{key}.pub"));
        must("ssh-keygen", &["-q", "-t", "ed25519", "-N", "", "-f", &key]);
        // The PATH of conda-forge's sshd lacks /usr/local/bin, where tests put their stand-ins.
        let path =
            other_openssh().map_or("", |_| "SetEnv PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin\n");
        let config = format!(
            "{path}HostKey {key}\nAuthorizedKeysFile {}\nPidFile none\nUsePAM no\nPermitRootLogin prohibit-password\n\
             PasswordAuthentication no\nStrictModes no\nMaxStartups 100\n{CHEAP_ALGORITHMS}",
            self.path(&format!("{name}.authorized"))
        );
        fs::write(self.path(&format!("{name}.sshd")), config).unwrap();
        fs::copy(self.path("ssh/id_ed25519.pub"), self.path(&format!("{name}.authorized"))).unwrap();
    }

    /// Gives a host accounts of its own: who logs in as `operator` may become root without a password.
    pub(crate) fn add_accounts(&self, name: &str, operator: &str, others: &[&str]) {
        let users = || [operator].into_iter().chain(others.iter().copied()).zip(FIRST_UID..);
        let lines =
            |line: &dyn Fn(&str, u32) -> String| users().map(|(u, id)| line(u, id)).collect::<String>();
        let passwd = lines(&|user, id| format!("{user}:x:{id}:{id}::/tmp:/bin/sh\n"));
        let added = [
            ("/etc/passwd", passwd),
            ("/etc/group", lines(&|user, id| format!("{user}:x:{id}:\n"))),
            ("/etc/shadow", lines(&|user, _| format!("{user}:*:19000:0:99999:7:::\n"))),
            ("/etc/sudoers", format!("{operator} ALL=(ALL) NOPASSWD: ALL\n")),
        ];
        for (file, text) in added {
            let own = self.path(&format!("{name}{}", file.replace('/', "-")));
            self.on(name, &format!("cp -p {file} {own} && chmod u+w {own} && printf %s '{text}' >>{own}"));
            let mode = if file == "/etc/sudoers" { "440" } else { "644" };
            self.on(name, &format!("chmod {mode} {own} && mount --bind {own} {file}"));
        }
    }

    /// Restarts a host's sshd with these settings before its own. A host without servers loses its accounts and files by that.
    pub(crate) fn configure_sshd(&mut self, name: &str, lines: &str) {
        let file = format!("{name}.sshd");
        self.write(&file, &format!("{lines}\n{}", self.read(&file)));
        self.stop_sshd(name);
        self.start_sshd(name);
    }

    /// Gives a host the account `deploy`, with its home in /data/home. `sudoers` is all that sudo allows there.
    pub(crate) fn add_operator(&self, name: &str, shell: &str, password: &str, sudoers: &str) {
        self.add_accounts(name, "deploy", &[]);
        let hash = must("perl", &["-e", "print crypt($ARGV[0], '$6$rounds=1000$salt')", password]);
        let edit = |file: &str, from: &str, to: &str| {
            let own = format!("{name}-etc-{file}");
            self.write(&own, &self.read(&own).replace(from, to));
        };
        let ids = format!("deploy:x:{FIRST_UID}:{FIRST_UID}:");
        edit("passwd", &format!("{ids}:/tmp:/bin/sh"), &format!("{ids}:/data/home:{shell}"));
        edit("shadow", "deploy:*:", &format!("deploy:{hash}:"));
        let defaults = "Defaults !fqdn, lecture_status_dir=/run/lectured, timestamp_timeout=0";
        self.write(&format!("{name}-etc-sudoers"), &format!("{defaults}\n{sudoers}\n"));
        // sshd records failed logins in /var/log.
        self.on(name, "mount -t tmpfs log /var/log && mkdir /data/home && chown deploy /data /data/home");
    }

    /// Moves the operator's key away from where ssh looks by itself; answers where it is then.
    pub(crate) fn move_key(&self) -> String {
        fs::create_dir_all(self.dir.join("keys")).unwrap();
        fs::rename(self.dir.join("ssh/id_ed25519"), self.dir.join("keys/deploy")).unwrap();
        fs::remove_file(self.dir.join("ssh/id_ed25519.pub")).unwrap();
        self.path("keys/deploy")
    }

    /// Lets nobody in any more.
    pub(crate) fn forget_key(&self, name: &str) {
        fs::write(self.path(&format!("{name}.authorized")), "").unwrap();
    }

    /// A host's own view of the file system, kept by its sshd; a later sshd joins the first one's. It lacks this
    /// machine's `.bashrc`, which bash would read for each command over ssh.
    pub(crate) fn start_sshd(&mut self, name: &str) {
        let (namespace, data_mb, earlier) = {
            let host = self.host(name);
            (host.namespace.clone(), host.data_mb, pids_in(&host.namespace).first().copied())
        };
        let (config, log) = (self.path(&format!("{name}.sshd")), self.path(&format!("{name}.sshd.log")));
        let log = fs::OpenOptions::new().create(true).append(true).open(log).unwrap();
        let sshd = other_openssh().map(|dir| dir.join("sshd")).filter(|sshd| sshd.exists());
        let sshd = sshd.map_or("/usr/sbin/sshd".to_owned(), |sshd| sshd.display().to_string());
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &namespace]);
        if let Some(pid) = earlier {
            command.args(["nsenter", "-m", "-t", &pid.to_string(), "--"]);
            command.args(&self.host(name).tracer).args([&sshd, "-D", "-e", "-f", &config]);
        } else {
            let script = format!(
                "mount --make-rprivate / && mount -t tmpfs -o size={data_mb}m data /data && mount -t tmpfs run /run && \
                 mount -t tmpfs own /var/lib/zkctl && mount -t proc proc /proc && \
                 {{ [ ! -e /root/.bashrc ] || mount --bind /dev/null /root/.bashrc; }} && \
                 mkdir -p /run/sshd && exec {sshd} -D -e -f \"$1\""
            );
            command.args(["unshare", "-m", "--", "sh", "-c", &script, "sh", &config]);
        }
        let child = self.spawn(command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log));
        until(&format!("sshd of {name} listens"), || self.listens(name, 22));
        self.hosts.iter_mut().find(|h| h.name == name).unwrap().sshd = Some(child);
    }

    /// Restarts a host's sshd under strace, which writes these system calls to NAME.trace. The host must have a process that keeps
    /// its files meanwhile.
    pub(crate) fn trace_sshd(&mut self, name: &str, calls: &str) {
        let (trace, calls) = (self.path(&format!("{name}.trace")), format!("trace={calls}"));
        let tracer =
            ["strace", "-f", "--seccomp-bpf", "-qqy", "-e", &calls, "-e", "signal=none", "-o", &trace];
        self.hosts.iter_mut().find(|h| h.name == name).unwrap().tracer = tracer.map(String::from).into();
        self.stop_sshd(name);
        self.start_sshd(name);
    }

    /// The files that commands over ssh have executed on a host, or tried to, since `trace_sshd`.
    pub(crate) fn executed_on(&self, name: &str) -> BTreeSet<String> {
        let path_in = |line: &str| Some(line.split_once("execve(\"")?.1.split_once('"')?.0.to_owned());
        self.read(&format!("{name}.trace")).lines().filter_map(path_in).collect()
    }

    /// Stops a host's sshd; its servers go on.
    pub(crate) fn stop_sshd(&mut self, name: &str) {
        let host = self.hosts.iter_mut().find(|h| h.name == name).unwrap();
        if let Some(mut sshd) = host.sshd.take() {
            sshd.kill().unwrap();
            sshd.wait().unwrap();
        }
    }

    /// Pauses a host's sshd: connections are accepted, and get no answer.
    pub(crate) fn freeze_sshd(&self, name: &str) {
        harness::run_dir::freeze(self.host(name).sshd.as_ref().unwrap().id());
    }

    /// Whether something listens on a port of a host.
    pub(crate) fn listens(&self, name: &str, port: u16) -> bool {
        let port = format!(":{port}");
        let output =
            run("ip", &["netns", "exec", &self.host(name).namespace, "ss", "-ltn", "sport", "=", &port]);
        // An `ss` that cannot ask the kernel may still exit with 0. It complains then, or lacks its heading.
        let text = String::from_utf8_lossy(&output.stdout);
        let has_answered = output.status.success() && output.stderr.is_empty() && text.starts_with("State");
        assert!(has_answered, "ss on {name} failed: {}", String::from_utf8_lossy(&output.stderr));
        text.lines().count() > 1
    }

    /// Cuts a host off, or connects it again and waits until its sshd is reached: others look for its hardware
    /// address anew, which can take a second.
    pub(crate) fn cut(&self, name: &str, cut: bool) {
        let host = self.host(name);
        self.ip(&host.lan, &["link", "set", name, if cut { "down" } else { "up" }]);
        if !cut {
            let reach = format!("exec 3<>/dev/tcp/{}/22", host.address);
            let reach = ["netns", "exec", &self.operator(), "timeout", "1", "bash", "-c", &reach];
            until(&format!("{name} is reached"), || run("ip", &reach).status.success());
        }
    }

    fn enter(&self, name: &str, script: &str) -> Command {
        let host = self.host(name);
        let pid = host.sshd.as_ref().unwrap().id();
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &host.namespace, "nsenter", "-m", "-t", &pid.to_string(), "--"]);
        command.args(["bash", "-c", script]);
        command.stdin(Stdio::null());
        command
    }

    /// Runs a script on a host; answers what it printed.
    #[track_caller]
    pub(crate) fn on(&self, name: &str, script: &str) -> String {
        let child = self.spawn(self.enter(name, script).stdout(Stdio::piped()).stderr(Stdio::piped()));
        let output = child.wait_with_output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{name}: {script}: {said}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// A host's root directory, as this process can reach it.
    pub(crate) fn root_of(&self, name: &str) -> PathBuf {
        format!("/proc/{}/root", self.host(name).sshd.as_ref().unwrap().id()).into()
    }

    /// The processes of a host, with their ids on this machine and their arguments.
    pub(crate) fn processes_on(&self, name: &str) -> Vec<(u32, Vec<String>)> {
        let namespace = |process: &Path| fs::read_link(process.join("ns/net")).ok();
        let own = namespace(self.root_of(name).parent().unwrap());
        let describe = |process: fs::DirEntry| {
            let pid =
                process.file_name().to_str()?.parse().ok().filter(|_| namespace(&process.path()) == own)?;
            let line = fs::read_to_string(process.path().join("cmdline")).ok()?;
            Some((pid, line.split_terminator('\0').map(str::to_owned).collect()))
        };
        fs::read_dir("/proc").unwrap().flatten().filter_map(describe).collect()
    }

    /// Lets the calling thread, and the threads that it starts, reach the hosts as the operator does.
    pub(crate) fn join_operators_network(&self) {
        let namespace = fs::File::open(format!("/run/netns/{}", self.operator())).unwrap();
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();
    }

    /// Starts something on a host that ends with the host.
    pub(crate) fn start_on(&mut self, name: &str, script: &str) {
        let child = self.spawn(self.enter(name, script).stdout(Stdio::null()).stderr(Stdio::null()));
        self.hosts.iter_mut().find(|h| h.name == name).unwrap().others.push(child);
    }

    /// What a host's server says to a four-letter word.
    pub(crate) fn word(&self, name: &str, word: &str) -> String {
        self.on(name, &format!("exec 3<>/dev/tcp/127.0.0.1/2181; printf {word} >&3; cat <&3"))
    }

    /// Ends the processes that keep the operator's connections over ssh; answers how many there were.
    pub(crate) fn end_connections(&self) -> usize {
        let is_ssh = |pid: &u32| fs::read(format!("/proc/{pid}/comm")).is_ok_and(|name| name == b"ssh\n");
        let found: Vec<u32> = pids_in(&self.operator()).into_iter().filter(is_ssh).collect();
        found.iter().for_each(|pid| drop(must("kill", &[&pid.to_string()])));
        until("the connections have ended", || {
            found.iter().all(|pid| !Path::new(&format!("/proc/{pid}")).exists())
        });
        found.len()
    }

    /// Runs `zkctl` as the operator types it.
    pub(crate) fn zkctl(&self, line: &str) -> Finished {
        let program = program();
        let words: Vec<&str> = [program.as_str()].into_iter().chain(line.split(' ')).collect();
        Finished::of(&mut self.operator_command(&words), &format!("zkctl {line}"))
    }

    /// Runs a line of sh as the operator, without a terminal.
    pub(crate) fn shell(&self, line: &str) -> Finished {
        Finished::of(&mut self.operator_command(&["sh", "-c", line]), line)
    }

    /// Runs a line of sh at a terminal, and types each answer when its prompt has appeared. All output counts as stdout.
    pub(crate) fn at_terminal(&self, line: &str, dialogue: &[(&str, &str)]) -> Finished {
        let begun = Instant::now();
        let screen = self.dir.join("screen");
        let mut command = self.operator_command(&["script", "-qec", line, "/dev/null"]);
        command.env("SHELL", "/bin/sh").env("TERM", "xterm").env_remove("DISPLAY");
        let mut child =
            command.stdin(Stdio::piped()).stdout(fs::File::create(&screen).unwrap()).spawn().unwrap();
        let shown = || String::from_utf8_lossy(&fs::read(&screen).unwrap()).into_owned();
        let (mut keys, mut seen) = (child.stdin.take().unwrap(), 0);
        for (prompt, answer) in dialogue {
            let at = within(DEADLINE, || {
                let has_ended = child.try_wait().unwrap().is_some();
                let at = shown()[seen..].find(prompt);
                (has_ended || at.is_some()).then_some(at)
            });
            seen += at.flatten().unwrap_or_else(|| panic!("{line}: no `{prompt}` in\n{}", shown()))
                + prompt.len();
            keys.write_all(format!("{answer}\r").as_bytes()).unwrap();
        }
        let status = within(DEADLINE * 3, || child.try_wait().unwrap());
        let code = status.unwrap_or_else(|| panic!("{line} does not end:\n{}", shown())).code().unwrap_or(-1);
        let done = Finished { code, stdout: shown(), stderr: String::new(), took: begun.elapsed() };
        println!("$ {line}   ({} ms)\n{}", done.took.as_millis(), done.both());
        done
    }

    /// Puts a file into the operator's directory.
    pub(crate) fn write(&self, name: &str, text: &str) {
        let path = self.dir.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.dir.join(name)).unwrap()
    }
}

impl Operator for SshHosts {
    fn path(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }

    fn operator_command(&self, words: &[&str]) -> Command {
        let script = "mount --make-rprivate / && mount --bind \"$1\" /root/.ssh && cd \"$2\" && shift 2 &&
            mount --bind system_ssh_config /etc/ssh/ssh_config && exec \"$@\"";
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.operator(), "unshare", "-m", "--", "sh", "-c", script, "sh"]);
        command.args([&self.path("ssh"), &self.path("")]);
        command.args(words);
        command.env_remove("ZKCTL_INVENTORY").env("HOME", "/root").env_remove("SSH_AUTH_SOCK");
        let path = std::env::var_os("PATH").unwrap();
        let first = [self.dir.join("bin")].into_iter().chain(other_openssh());
        command.env("PATH", std::env::join_paths(first.chain(std::env::split_paths(&path))).unwrap());
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }
}

impl Drop for SshHosts {
    fn drop(&mut self) {
        for host in &mut self.hosts {
            end(&host.namespace);
            for child in host.sshd.iter_mut().chain(&mut host.others) {
                let _ = child.wait();
            }
        }
        end(&self.operator());
        let _ = self.init.kill();
        let _ = self.init.wait();
        let _ = fs::remove_dir_all(&self.dir);
        let mut made = MOUNT_POINTS.lock().unwrap();
        // Removing a directory takes away what other runs have mounted there.
        if !must("ip", &["netns", "list"]).lines().any(|l| l.starts_with(&format!("{PREFIX}-"))) {
            for point in made.drain(..) {
                let _ = fs::remove_dir(point);
            }
        }
    }
}
