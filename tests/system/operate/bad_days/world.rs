//! Five hosts, each with a data disk and a log disk, the bystander ensemble, and the events that befall the target ensemble.
//!
//! An event spares the bystander, so that only a command can harm it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use super::clients::Session;
use super::story::{Disks, Event};
use crate::rigs::load::Operator as _;
use crate::rigs::ssh_hosts::SshHosts;
use harness::command::{must, program};
use harness::run_dir::{freeze, signal};
use harness::wait::until;
use rustix::process::Signal;

pub(super) const BLOCK_SSH: &str = "nft 'add table inet off; add chain inet off input { type filter hook input priority 0; }; \
                                    add rule inet off input tcp dport 22 reject with tcp reset'";

pub(super) const HOSTS: [usize; 5] = [1, 2, 3, 4, 5];
/// The client port of the target's nodes, and of those to which it is moved.
pub(super) const PORTS: [u16; 2] = [2181, 2281];
pub(super) const MAIN: &str = "inventories/prod.yaml";
const BYSTANDER_PORT: u16 = 3181;
/// The bystander numbers its writes from here on. It shares disks with the target, so equal numbers would hide a lost write.
const BYSTANDER_NUMBERS: u32 = 500_000;

const SETTINGS: &str = "service: { manager: process }\nconfig: { preAllocSize: 64, tickTime: 500, admin.enableServer: false, zkctl.disk.softMb: 8, zkctl.disk.hardMb: 4 }\n";
const PATHS: &str =
    "paths: { base: /data/server, data: '/data/disk1/{name}', txlog: '/data/disk2/{name}' }\n";

const MAKE_ROOM: &str = "mount -o remount,size=200m /data/volume1; mount -o remount,size=200m /data/volume2";

pub(super) fn address(host: usize) -> String {
    format!("192.168.10.1{host}")
}

fn name(host: usize) -> String {
    format!("h{host}")
}

pub(super) fn socket(host: usize, port: u16) -> SocketAddr {
    format!("{}:{port}", address(host)).parse().unwrap()
}

fn node(name: &str, id: usize, host: usize, port: u16, more: &str) -> String {
    let (host, quorum, election) = (address(host), port + 1, port + 2);
    format!(
        "  - {{ name: {name}, id: {id}, host: {host}, client_port: {port}, quorum_port: {quorum}, election_port: {election}{more} }}\n"
    )
}

/// An inventory of nodes by their ids and hosts.
pub(super) fn inventory(cluster: &str, nodes: &[(usize, usize)], port: u16) -> String {
    let nodes: String =
        nodes.iter().map(|(id, host)| node(&format!("zk{id}"), *id, *host, port, "")).collect();
    format!("cluster: {cluster}\n{SETTINGS}{PATHS}nodes:\n{nodes}")
}

pub(super) fn morning_inventory() -> String {
    inventory("prod", &[(1, 1), (2, 2), (3, 3)], PORTS[0])
}

fn numbers(disks: Disks) -> &'static [usize] {
    match disks {
        Disks::Data => &[1],
        Disks::Log => &[2],
        Disks::Both => &[1, 2],
    }
}

fn is_zkctls_server(words: &[String]) -> bool {
    words.get(1).is_some_and(|word| word == "serve")
}

fn is_apaches_server(words: &[String]) -> bool {
    words.iter().any(|word| word.starts_with("org.apache.zookeeper.server."))
}

pub(super) fn files_below(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let below = |entry: fs::DirEntry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => files_below(&entry.path()),
        _ => vec![entry.path()],
    };
    entries.flat_map(below).collect()
}

pub(super) struct World {
    pub(super) hosts: SshHosts,
    /// The hosts that are switched off, with the servers that start when they return.
    pub(super) away: BTreeMap<usize, Vec<Vec<String>>>,
    /// By host and disk.
    pub(super) unmounted: BTreeSet<(usize, usize)>,
    pub(super) full: BTreeSet<usize>,
    /// The servers that did not come up at their host's last boot.
    enabled: BTreeMap<usize, Vec<Vec<String>>>,
    /// The commands of the target's first servers.
    morning: Vec<Vec<Vec<String>>>,
    apache_archives: OnceLock<[PathBuf; 2]>,
    /// The bystander's processes and files when it was deployed.
    bystander: String,
    /// The number of the bystander's last write, and the writes that were acknowledged.
    pub(super) bystanders_writes: u32,
    pub(super) bystander_owes: BTreeSet<u32>,
}

impl World {
    /// The calling thread joins the operator's network.
    pub(super) fn new() -> World {
        let hosts = HOSTS.map(|host| (name(host), address(host)));
        let hosts: Vec<_> =
            hosts.iter().map(|(name, address)| (name.as_str(), address.as_str(), 1000)).collect();
        let hosts = SshHosts::new(&hosts);
        hosts.join_operators_network();
        let (away, unmounted, full, enabled, bystander, bystander_owes) = Default::default();
        let mut world = World {
            hosts,
            away,
            unmounted,
            full,
            enabled,
            bystander,
            morning: Vec::new(),
            apache_archives: OnceLock::new(),
            bystanders_writes: BYSTANDER_NUMBERS,
            bystander_owes,
        };
        let disks = "for n in 1 2; do mkdir -p /data/volume$n /data/disk$n; mount -t tmpfs -o size=200m disk /data/volume$n; \
                     mount --bind /data/volume$n /data/disk$n; done; mkdir -p /data/server";
        HOSTS.into_iter().for_each(|host| drop(world.on(host, disks)));
        fs::write(world.hosts.dir.join("next-release"), [fs::read(program()).unwrap(), vec![0]].concat())
            .unwrap();
        world.make_leftovers();
        world.deploy_bystander();
        world.make_morning();
        world
    }

    pub(super) fn on(&self, host: usize, script: &str) -> String {
        self.hosts.on(&name(host), script)
    }

    /// A path of a host, as this process reaches it.
    pub(super) fn path(&self, host: usize, path: &str) -> PathBuf {
        self.hosts.root_of(&name(host)).join(path.trim_start_matches('/'))
    }

    pub(super) fn command(&self, checkout: &str, words: &[&str]) -> std::process::Command {
        let (dir, program) = (self.hosts.path(checkout), program());
        self.hosts.operator_command(&[&["env", "-C", &dir, &program], words].concat())
    }

    /// Runs a command that sets the scene.
    #[track_caller]
    pub(super) fn prepare(&self, checkout: &str, line: &str) {
        let output = self.command(checkout, &line.split(' ').collect::<Vec<_>>()).output().unwrap();
        assert!(output.status.success(), "zkctl {line}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// The disks of a destroyed test cluster, whose epoch is high, in the operator's directory.
    fn make_leftovers(&self) {
        self.hosts.write("test/inventories/test.yaml", &inventory("test", &[(1, 3), (2, 5)], PORTS[0]));
        for line in ["deploy --yes", "shell create /test", "data export /test --to test.zk", "backup --to ."]
        {
            self.prepare("test", line);
        }
        self.prepare("test", &format!("restore {} --confirm test", self.newest_backup("test").unwrap()));
        self.prepare("test", "destroy --confirm test");
        let to = self.hosts.path("leftovers");
        self.on(3, &format!("mkdir {to} && cp -a /data/disk1/zk1 {to}/1 && cp -a /data/disk2/zk1 {to}/2"));
    }

    pub(super) fn apache_archive(&self) -> &Path {
        let [_, newest] = self.apache_archives.get_or_init(|| harness::apache::archives(&self.hosts.dir));
        newest
    }

    pub(super) fn newest_backup(&self, checkout: &str) -> Option<String> {
        let files = fs::read_dir(self.hosts.dir.join(checkout)).unwrap().map(|file| file.unwrap().path());
        files.map(|path| path.display().to_string()).filter(|path| path.ends_with(".tar.gz")).max()
    }

    /// Deploys the target, gives it its first write, and keeps a copy of its files, from which each day begins.
    fn make_morning(&mut self) {
        self.hosts.write(&format!("main/{MAIN}"), &morning_inventory());
        self.prepare("main", "deploy --yes");
        fs::rename(self.hosts.dir.join("main"), self.hosts.dir.join("morning")).unwrap();
        assert!(Session::open(socket(1, PORTS[0])).unwrap().write(0));
        for host in 1..=3 {
            until("it has the write", || Session::open(socket(host, PORTS[0])).is_some());
        }
        for host in 1..=3 {
            let servers = self.switch_off(host);
            self.morning.push(servers);
            // No file below /data/server is changed in place, but for logs.
            let copy = "mkdir -p /data/morning/server; cp -a /data/volume[12] /data/morning/; \
                        cp -al /data/server/zk* /data/server/.zkctl /data/morning/server/";
            self.on(host, copy);
        }
    }

    /// Removes all that the last day has left, deploys the bystander unless it is unharmed, and starts the target.
    pub(super) fn begin_day(&mut self) {
        let is_unharmed = self.is_bystander_unharmed();
        HOSTS.into_iter().for_each(|host| self.reinstall(host));
        if !is_unharmed {
            self.deploy_bystander();
        }
        for host in 1..=3 {
            self.on(host, "cp -a /data/morning/volume[12] /data/; cp -aln /data/morning/server /data/");
            self.boot(host, self.morning[host - 1].clone());
        }
        let (morning, main) = (self.hosts.path("morning"), self.hosts.path("main"));
        let _ = fs::remove_dir_all(&main);
        must("cp", &["-a", &morning, &main]);
    }

    fn deploy_bystander(&mut self) {
        for host in HOSTS {
            self.kill(host, |_| true);
            self.on(host, "rm -rf /data/server/* /data/bystander /data/disk[12]/*");
        }
        let own = ", paths: { data: '/data/bystander/{name}/data', txlog: '/data/bystander/{name}/txlog' }";
        let nodes = node("by1", 1, 1, BYSTANDER_PORT, own) + &node("by2", 2, 2, BYSTANDER_PORT, own);
        let _ = fs::remove_dir_all(self.hosts.dir.join("bystander"));
        self.hosts.write(
            "bystander/inventories/it.yaml",
            &(inventory("bystander", &[(3, 4)], BYSTANDER_PORT) + &nodes),
        );
        self.prepare("bystander", "deploy --yes");
        self.bystander = self.state_of_bystander();
        self.bystander_owes.clear();
    }

    pub(super) fn bystanders_servers() -> [SocketAddr; 3] {
        [1, 2, 4].map(|host| socket(host, BYSTANDER_PORT))
    }

    pub(super) fn is_bystander_unharmed(&self) -> bool {
        self.bystander == self.state_of_bystander()
    }

    fn state_of_bystander(&self) -> String {
        let own = |name: &str| ["data", "txlog"].map(|dir| format!("/data/bystander/{name}/{dir}"));
        let on_disks = [1, 2].map(|disk| format!("/data/disk{disk}/zk3"));
        let nodes = [(1, "by1", own("by1")), (2, "by2", own("by2")), (4, "zk3", on_disks)];
        nodes.iter().map(|(host, node, dirs)| self.state_of(*host, node, dirs)).collect()
    }

    /// A node's processes, its configuration, and the files of its database that a server never changes or deletes.
    pub(super) fn state_of(&self, host: usize, node: &str, database: &[String]) -> String {
        let dir = format!("/data/server/{node}");
        let servers =
            self.servers(host).into_iter().filter(|(_, words)| words[0].starts_with(&format!("{dir}/")));
        let mut state = format!("{:?}\n", servers.map(|(pid, _)| pid).collect::<Vec<_>>());
        let dirs = [format!("{dir}/conf")].into_iter().chain(database.iter().cloned());
        let mut files: Vec<PathBuf> = dirs.flat_map(|dir| files_below(&self.path(host, &dir))).collect();
        files.sort();
        for file in files {
            let is_lasting = ["myid", "zkctl-owner", "zkctl.database", "snapshot.0"]
                .iter()
                .any(|name| file.ends_with(name));
            if is_lasting || file.parent().unwrap().ends_with("conf") {
                state += &format!("{}: {:?}\n", file.display(), fs::read(&file).unwrap_or_default());
            }
        }
        state
    }

    fn servers(&self, host: usize) -> Vec<(u32, Vec<String>)> {
        let mut all = self.hosts.processes_on(&name(host));
        all.retain(|(_, words)| is_zkctls_server(words) || is_apaches_server(words));
        all
    }

    /// Returns the commands of the servers that were killed.
    fn kill(&self, host: usize, which: impl Fn(&str) -> bool) -> Vec<Vec<String>> {
        let chosen = || self.servers(host).into_iter().filter(|(_, words)| which(&words[0]));
        let killed: Vec<_> = chosen().inspect(|(pid, _)| signal(*pid, Signal::KILL)).collect();
        until("the servers have exited", || {
            killed.iter().all(|(pid, _)| !Path::new(&format!("/proc/{pid}")).exists())
        });
        killed.into_iter().map(|(_, words)| words).collect()
    }

    /// Kills all servers but the bystander's, and returns those that start at the next boot.
    fn switch_off(&mut self, host: usize) -> Vec<Vec<String>> {
        let of_bystander = if host == 4 { "/data/server/zk3/" } else { "/data/server/by" };
        let mut servers = self.kill(host, |binary| !binary.starts_with(of_bystander));
        // Apache's server would vote with whatever its disks hold, and could lose writes without any command.
        servers.retain(|words| is_zkctls_server(words));
        servers.extend(self.enabled.remove(&host).unwrap_or_default());
        servers.sort();
        servers.dedup();
        servers
    }

    /// Starts servers as systemd would, and waits until each listens or has exited.
    fn boot(&mut self, host: usize, servers: Vec<Vec<String>>) {
        for words in servers {
            let Some(port) = self.client_port(host, &words[3]) else { continue };
            // The script ends when its child has become the server, or has exited.
            let script = "</dev/null >/dev/null 2>&1 & while [ /proc/$!/exe -ef /proc/$$/exe ]; do :; done";
            self.on(host, &format!("{} {script}", words.join(" ")));
            let runs = || self.servers(host).iter().any(|(_, running)| *running == words);
            until("the server listens, or has exited", || !runs() || self.hosts.listens(&name(host), port));
            if !runs() {
                self.enabled.entry(host).or_default().push(words);
            }
        }
    }

    fn client_port(&self, host: usize, zoo_cfg: &str) -> Option<u16> {
        let text = fs::read_to_string(self.path(host, zoo_cfg)).ok()?;
        text.lines().find_map(|line| line.strip_prefix("clientPort="))?.parse().ok()
    }

    /// Runs a script on each of these hosts while the servers of all of them are down.
    pub(super) fn reboot(&mut self, hosts: &[usize], script: &str) {
        let servers: Vec<_> = hosts.iter().map(|host| self.switch_off(*host)).collect();
        for (&host, servers) in hosts.iter().zip(servers) {
            self.on(host, script);
            self.boot(host, servers);
        }
    }

    fn mount(&mut self, host: usize) {
        for disk in [1, 2] {
            if self.unmounted.remove(&(host, disk)) {
                self.on(host, &format!("mount --bind /data/volume{disk} /data/disk{disk}"));
            }
        }
    }

    /// The script that removes all nodes but the bystander's, also from below the mount points.
    fn wipe(&self, host: usize) -> String {
        let spared = if host == 4 { "zk3" } else { "by*" };
        format!(
            "{MAKE_ROOM}; rm -rf /data/copy; mkdir -p /run/below; mount --bind /data /run/below; rm -rf /run/below/disk[12]/*; \
             umount /run/below; for dir in /data/server/* /data/volume[12]/*; do case ${{dir##*/}} in {spared}) ;; *) rm -rf $dir ;; esac; done"
        )
    }

    fn reinstall(&mut self, host: usize) {
        self.switch_off(host);
        self.away.remove(&host);
        self.full.remove(&host);
        self.mount(host);
        self.on(host, &format!("nft flush ruleset; {}", self.wipe(host)));
    }

    pub(super) fn happen(&mut self, event: Event) {
        match event {
            Event::Unmount(hosts, disks) => {
                let script: String = numbers(disks)
                    .iter()
                    .map(|disk| format!("! mountpoint -q /data/disk{disk} || umount -l /data/disk{disk}; "))
                    .collect();
                for &host in hosts {
                    self.unmounted.extend(numbers(disks).iter().map(|disk| (host, *disk)));
                }
                self.reboot(hosts, &script);
            }
            Event::Lose(hosts, disks) => {
                let script: String =
                    numbers(disks).iter().map(|disk| format!("rm -rf /data/volume{disk}/*; ")).collect();
                self.reboot(hosts, &script);
            }
            Event::Revert(host) => self.reboot(
                &[host],
                &format!("{MAKE_ROOM}; rm -rf /data/volume[12]/*; cp -a /data/morning/volume[12] /data/"),
            ),
            Event::Fill(host, disks) => {
                for disk in numbers(disks) {
                    let used = format!("$(df -k --output=used /data/volume{disk} | tail -n 1 | tr -d ' ')");
                    self.on(
                        host,
                        &format!("mount -o remount,size=$(({used} + 4))k /data/volume{disk} || true"),
                    );
                }
                self.full.insert(host);
            }
            Event::Away(hosts) => {
                for &host in hosts {
                    let servers = self.switch_off(host);
                    self.away.entry(host).or_default().extend(servers);
                    self.on(host, BLOCK_SSH);
                }
            }
            Event::Mend => {
                self.mend_disks();
                HOSTS.into_iter().for_each(|host| self.bring_back(host));
            }
            Event::Reinstall(host) => self.reinstall(host),
            Event::Clone(host) => {
                self.reinstall(5);
                let archive = self.hosts.path("clone.tar");
                self.on(
                    host,
                    &format!("cd /data; tar cf {archive} server/zk* volume[12]/zk* 2>/dev/null || true"),
                );
                self.on(5, &format!("tar xf {archive} -C /data; rm {archive}"));
            }
            Event::Leftovers { host, marked } => {
                self.reinstall(host);
                let from = self.hosts.path("leftovers");
                let unmark = if marked { "" } else { "rm -f /data/disk[12]/*/version-2/zkctl-owner" };
                // Whichever node comes to this host finds its own id.
                let script = format!(
                    "for id in 1 2 3 4; do for n in 1 2; do cp -a {from}/$n /data/disk$n/zk$id; done; \
                     echo $id >/data/disk1/zk$id/myid; done; {unmark}"
                );
                self.on(host, &script);
            }
        }
    }

    /// Switches a host on, if it is away.
    pub(super) fn bring_back(&mut self, host: usize) {
        if let Some(servers) = self.away.remove(&host) {
            self.on(host, "nft flush ruleset");
            self.boot(host, servers);
        }
    }

    /// Lets the leader log a txn that its followers never get, and kills all of them.
    pub(super) fn log_alone(&mut self, leader: usize, followers: &[usize]) {
        let mut session = Session::open(socket(leader, PORTS[0])).unwrap();
        let servers = followers.iter().flat_map(|host| self.servers(*host));
        servers.filter(|(_, words)| words[0].starts_with("/data/server/zk")).for_each(|(pid, _)| freeze(pid));
        assert!(!session.write(999_999));
        [leader].iter().chain(followers).for_each(|host| drop(self.switch_off(*host)));
    }

    /// Reboots the hosts that lack a disk with all of theirs, and makes room.
    pub(super) fn mend_disks(&mut self) {
        for host in self.unmounted.iter().map(|(host, _)| *host).collect::<BTreeSet<_>>() {
            let servers = self.switch_off(host);
            self.mount(host);
            self.boot(host, servers);
        }
        for host in std::mem::take(&mut self.full) {
            self.on(host, MAKE_ROOM);
        }
    }
}
