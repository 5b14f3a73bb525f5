//! Debian hosts that boot systemd, and an operator who reaches them over SSH.
//!
//! Each host is a systemd-nspawn container on a writable overlay of the root that `tests/install-deps` makes. Its
//! processes, mounts and network exist as long as one process, its [`Machine`]. That process ends with the test's
//! thread, also when the test is killed.

use crate::rigs::load::Operator;
use std::fs;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use harness::command::{Finished, must, program, raise_priority, require_root_and};
use harness::wait::until;

/// Directories in /tmp and control groups begin with this, followed by the test's process id.
const PREFIX: &str = "zkctl-booted-";
/// Where control groups are mounted, in machines with one hierarchy, or with both kinds.
const CGROUPS: [&str; 3] = ["/sys/fs/cgroup", "/sys/fs/cgroup/systemd", "/sys/fs/cgroup/unified"];
static WORLDS: AtomicU32 = AtomicU32::new(0);

/// The operator's home directory is a fresh one, with the key that all hosts accept. zkctl records the hosts' keys unasked.
const OPERATOR: &str = r#"
mount -t tmpfs operator /mnt && mkdir /mnt/up /mnt/work
mount -t overlay overlay -o lowerdir=/root,upperdir=/mnt/up,workdir=/mnt/work /root
rm -rf /root/.ssh && mkdir -m 700 /root/.ssh
ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
cp /root/.ssh/id_ed25519.pub "$1/key"
echo 'StrictHostKeyChecking no' >/root/.ssh/config
ip link add br0 type bridge && ip addr add 192.168.10.1/24 dev br0 && ip link set br0 up
"#;

/// The host's disk is an overlay in memory; it outlives reboots and power cuts.
const HOST: &str = r#"
root=/mnt/root
mount -t tmpfs host /mnt && mkdir /mnt/up /mnt/work $root
mount -t overlay overlay -o "lowerdir=$1,upperdir=/mnt/up,workdir=/mnt/work" $root
mount -t tmpfs run /run
echo "$2" >$root/etc/hostname && echo "127.0.1.1 $2" >>$root/etc/hosts
tr -d - </proc/sys/kernel/random/uuid >$root/etc/machine-id
rm -f $root/etc/ssh/ssh_host_*
ssh-keygen -q -t ed25519 -N '' -f $root/etc/ssh/ssh_host_ed25519_key
mkdir -p -m 700 $root/root/.ssh && cp "$3/key" $root/root/.ssh/authorized_keys
mkdir -p $root/var/lib/systemd/linger && touch $root/var/lib/systemd/linger/root
for unit in console-getty.service apt-daily.timer apt-daily-upgrade.timer e2scrub_all.timer dpkg-db-backup.timer; do
  ln -sf /dev/null $root/etc/systemd/system/$unit
done
"#;

/// Boots a host; ends when it is switched off. 133 is how systemd-nspawn asks to be started again. The capabilities are
/// those that units drop on real machines.
const BOOT: &str = r#"
for mounted in /sys/fs/cgroup /sys/fs/cgroup/systemd /sys/fs/cgroup/unified; do
  [ ! -e $mounted/cgroup.procs ] || { mkdir -p $mounted/$1 && echo 0 >$mounted/$1/cgroup.procs; }
done
# Apache ZooKeeper, Java, OpenSSL and the Python of supervisord, as tests/install-deps installs them here.
python=$(readlink -f /usr/bin/python3)
binds=$(for dir in /usr/lib/jvm /etc/java-* /usr/share/java /usr/share/zookeeper /usr/bin/openssl $python:/usr/bin/python3 \
  /usr/lib/${python##*/}; do echo --bind-ro=$dir; done)
while systemd-nspawn -q --register=no --keep-unit -M "$1" --hostname="$2" -D /mnt/root \
  --capability=CAP_SYS_MODULE,CAP_SYSLOG,CAP_SYS_TIME --network-namespace-path=/proc/1/ns/net --console=pipe $binds \
  --bind-ro=/etc/zookeeper/conf:/usr/share/zookeeper-conf --bind-ro="$3:/originals" -b
  [ $? = 133 ]; do :; done
"#;

/// A process with mounts, a network and process ids of its own. When it ends, all in there ends.
struct Machine(Child);

impl Machine {
    /// Runs the script in there first, with arguments.
    fn start(script: &str, arguments: &[&str]) -> Machine {
        let script = format!(
            "set -e\nmount --make-rprivate /\nmount -t proc proc /proc\nip link set lo up\n{script}\necho ready\nexec sleep infinity"
        );
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "unshare", "-m", "-n", "-p", "-f", "--kill-child"]);
        command.args(["sh", "-c", &script, "sh"]).args(arguments);
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let mut said = [0; 6];
        let read = child.stdout.take().unwrap().read_exact(&mut said);
        assert!(read.is_ok() && &said == b"ready\n", "a machine could not be made; why is above");
        Machine(child)
    }

    /// A command in there, which ends with `nsenter`.
    fn command(&self, words: &[&str]) -> Command {
        let pid = self.0.id();
        let mut command = Command::new("nsenter");
        command.args(["-t", &pid.to_string(), "-m", "-n"]);
        command.arg(format!("--pid=/proc/{pid}/ns/pid_for_children"));
        command.args(["setpriv", "--pdeathsig", "KILL"]).args(words).stdin(Stdio::null());
        command
    }

    fn network(&self) -> PathBuf {
        fs::read_link(format!("/proc/{}/ns/net", self.0.id())).unwrap()
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

struct Host {
    name: String,
    address: String,
    machine: Machine,
    /// The running system.
    boot: Option<Child>,
}

/// Hosts and operator.
pub(crate) struct SystemdHosts {
    dir: PathBuf,
    name: String,
    hosts: Vec<Host>,
    operator: Machine,
}

impl SystemdHosts {
    /// Boots hosts, all at once.
    pub(crate) fn boot(hosts: &[(&str, &str)]) -> SystemdHosts {
        require_root_and(&["systemd-nspawn", "unshare", "nsenter", "setpriv", "ip", "ssh", "ssh-keygen"]);
        raise_priority();
        let name = format!("{PREFIX}{}-{}-", std::process::id(), WORLDS.fetch_add(1, Ordering::Relaxed));
        sweep(&name);
        let dir = std::env::temp_dir().join(&name);
        fs::create_dir_all(&dir).unwrap();
        let shown = dir.display().to_string();
        let operator = Machine::start(OPERATOR, &[&shown]);
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/target/booted/root");
        assert!(Path::new(root).exists(), "{root} is missing: run tests/install-deps as root");
        fs::copy(program(), dir.join("zkctl")).unwrap();
        let mut world = SystemdHosts { dir, name, hosts: Vec::new(), operator };
        for (name, address) in hosts {
            let machine = Machine::start(HOST, &[root, name, &shown]);
            world.connect(name, address, &machine);
            world.hosts.push(Host { name: (*name).into(), address: (*address).into(), machine, boot: None });
            world.switch_on(name);
        }
        for (name, _) in hosts {
            world.until_up(name);
        }
        world
    }

    fn connect(&self, name: &str, address: &str, machine: &Machine) {
        let (operator, host) = (self.operator.0.id().to_string(), machine.0.id().to_string());
        let ip = |pid: &str, line: &str| {
            let words: Vec<&str> = ["-t", pid, "-n", "ip"].into_iter().chain(line.split(' ')).collect();
            must("nsenter", &words);
        };
        ip(&operator, &format!("link add {name} type veth peer name eth0 netns {host}"));
        ip(&operator, &format!("link set {name} master br0 up"));
        ip(&host, &format!("addr add {address}/24 dev eth0"));
        ip(&host, "link set eth0 up");
    }

    /// Gives a host another address in the place of its present one.
    pub(crate) fn change_address(&mut self, name: &str, address: &str) {
        let host = self.hosts.iter_mut().find(|h| h.name == name).unwrap();
        let script = format!("ip addr flush dev eth0 && ip addr add {address}/24 dev eth0");
        must("nsenter", &["-t", &host.machine.0.id().to_string(), "-n", "sh", "-c", &script]);
        host.address = address.into();
    }

    /// Copies directories from one host to another. Their paths are relative to the root.
    pub(crate) fn copy(&self, from: &str, to: &str, dirs: &[&str]) {
        let [from, to] = [from, to].map(|name| format!("/proc/{}/root/", self.init(name).unwrap()));
        must("env", &[&["-C", &from, "cp", "-a", "--parents", "-t", &to], dirs].concat());
    }

    /// Moves the calling thread, and all that it starts, into the operator's network.
    pub(crate) fn enter(&self) {
        harness::server::enter(Path::new(&format!("/proc/{}/ns/net", self.operator.0.id())));
    }

    fn host(&self, name: &str) -> &Host {
        self.hosts.iter().find(|h| h.name == name).unwrap()
    }

    /// Switches a host on; it boots.
    pub(crate) fn switch_on(&mut self, name: &str) {
        let group = format!("{}{name}", self.name);
        let console = fs::File::create(self.dir.join(format!("{name}.console"))).unwrap();
        let host = self.hosts.iter_mut().find(|h| h.name == name).unwrap();
        let originals = concat!(env!("CARGO_MANIFEST_DIR"), "/target/originals");
        let mut command = host.machine.command(&["sh", "-c", BOOT, "sh", &group, name, originals]);
        host.boot = Some(command.stdout(console.try_clone().unwrap()).stderr(console).spawn().unwrap());
    }

    /// Kills all processes of a host at once. Its disk keeps also what was not synced.
    pub(crate) fn switch_off(&mut self, name: &str) {
        let init = self.init(name).unwrap().to_string();
        must("kill", &["-9", &init]);
        let host = self.hosts.iter_mut().find(|h| h.name == name).unwrap();
        host.boot.take().unwrap().wait().unwrap();
    }

    /// Waits until sshd listens and logins are allowed.
    #[track_caller]
    pub(crate) fn until_up(&self, name: &str) {
        until(&format!("{name} has booted"), || {
            let closed = |init| Path::new(&format!("/proc/{init}/root/run/nologin")).exists();
            self.listens(name, 22) && self.init(name).is_some_and(|init| !closed(init))
        });
    }

    /// Reboots hosts, all at once, as `reboot` does; returns when they are up again.
    pub(crate) fn reboot(&self, names: &[&str]) {
        let before: Vec<_> = names.iter().map(|name| self.init(name)).collect();
        for name in names {
            self.try_on(name, "systemctl reboot");
        }
        for (name, before) in names.iter().zip(before) {
            until(&format!("{name} has gone down"), || {
                self.init(name).is_some_and(|now| Some(now) != before)
            });
            self.until_up(name);
        }
    }

    /// The host's process 1, as seen from outside.
    fn init(&self, name: &str) -> Option<u32> {
        let network = self.host(name).machine.network();
        fs::read_dir("/proc").unwrap().flatten().find_map(|entry| {
            let pid = entry.file_name().to_str()?.parse().ok()?;
            let status = fs::read_to_string(entry.path().join("status")).ok()?;
            let ids: Vec<&str> =
                status.lines().find_map(|l| l.strip_prefix("NSpid:"))?.split_whitespace().collect();
            let first = ids.len() == 3 && ids[2] == "1";
            (first && fs::read_link(entry.path().join("ns/net")).ok()? == network).then_some(pid)
        })
    }

    /// Whether something listens on a port of a host.
    pub(crate) fn listens(&self, name: &str, port: u16) -> bool {
        let sockets = |file: &str| {
            fs::read_to_string(format!("/proc/{}/net/{file}", self.host(name).machine.0.id())).unwrap()
        };
        let wanted = format!(":{port:04X} ");
        (sockets("tcp") + &sockets("tcp6")).lines().any(|l| l.contains(&wanted) && l.contains(" 0A "))
    }

    /// Runs a script on a host, as root.
    pub(crate) fn try_on(&self, name: &str, script: &str) -> Finished {
        let Some(init) = self.init(name) else { panic!("{name} is switched off") };
        let mut command = Command::new("nsenter");
        command.args(["-t", &init.to_string(), "-a", "bash", "-c", script]).stdin(Stdio::null());
        Finished::of(&mut command, &format!("{name}: {script}"))
    }

    /// Runs a script on a host, as root, which must succeed; answers what it printed.
    #[track_caller]
    pub(crate) fn on(&self, name: &str, script: &str) -> String {
        self.try_on(name, script).expect(0).stdout
    }

    /// Makes a user of a host whom the operator's key lets in.
    pub(crate) fn add_user(&self, name: &str, user: &str) {
        self.on(
            name,
            &format!(
                "useradd -m -s /bin/bash {user} && cp -r /root/.ssh ~{user} && chown -R {user}: ~{user}"
            ),
        );
    }

    /// Runs a script on a host, as a user who logs in.
    pub(crate) fn ssh(&self, user: &str, name: &str, script: &str) -> Finished {
        let target = format!("{user}@{}", self.host(name).address);
        let words =
            ["ssh", "-o", "StrictHostKeyChecking=accept-new", "-o", "LogLevel=ERROR", &target, script];
        Finished::of(&mut self.operator_command(&words), &format!("ssh {target} {script}"))
    }

    /// Runs `zkctl` as the operator types it.
    pub(crate) fn zkctl(&self, line: &str) -> Finished {
        let program = self.path("zkctl");
        let words: Vec<&str> = [program.as_str()].into_iter().chain(line.split(' ')).collect();
        Finished::of(&mut self.operator_command(&words), &format!("zkctl {line}"))
    }

    /// Puts a file into the operator's directory.
    pub(crate) fn write(&self, name: &str, text: &str) {
        let path = self.dir.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
}

impl Operator for SystemdHosts {
    fn path(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }

    fn operator_command(&self, words: &[&str]) -> Command {
        let mut command = self.operator.command(&["sh", "-c", "cd \"$1\" && shift && exec \"$@\"", "sh"]);
        command.arg(&self.dir).args(words);
        command.env_remove("ZKCTL_INVENTORY").env("HOME", "/root").env_remove("SSH_AUTH_SOCK");
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }
}

impl Drop for SystemdHosts {
    fn drop(&mut self) {
        for host in &mut self.hosts {
            let _ = host.machine.0.kill();
            if let Some(boot) = &mut host.boot {
                let _ = boot.wait();
            }
        }
        let _ = fs::remove_dir_all(&self.dir);
        // The last processes may still be ending.
        for _ in 0..50 {
            if !sweep(&self.name) {
                break;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Removes the directories and control groups of the world with this name, and of tests that have ended. Whether some
/// are left, since they hold processes.
fn sweep(own: &str) -> bool {
    let temporary = std::env::temp_dir();
    let mut left = false;
    for place in CGROUPS.iter().map(Path::new).chain([temporary.as_path()]) {
        for entry in fs::read_dir(place).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some(owner) = name.strip_prefix(PREFIX).and_then(|rest| rest.split('-').next()) else {
                continue;
            };
            if name.starts_with(own) || !Path::new("/proc").join(owner).exists() {
                left |= !if place == temporary {
                    fs::remove_dir_all(entry.path()).is_ok()
                } else {
                    remove_group(&entry.path())
                };
            }
        }
    }
    left
}

/// Removes a control group with those below it. One that holds processes stays.
fn remove_group(group: &Path) -> bool {
    for entry in fs::read_dir(group).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove_group(&entry.path());
        }
    }
    fs::remove_dir(group).is_ok()
}
